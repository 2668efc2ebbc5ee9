//! Finds the certificates that expire soon: those that a server presents to clients and to peers, and those with which it is asked.

use std::io::Write;
use std::net::{TcpStream, ToSocketAddrs};
use std::path::Path;
use std::sync::{Arc, LazyLock};

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use regex::bytes::Regex;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore};

use super::client::{TIMEOUT, authority};
use super::credentials::Credentials;
use super::endpoint::Endpoint;
use crate::cluster::Member;
use crate::input::Warning;
use crate::setup::Supervisor;

/// Time before its expiry within which a certificate is reported.
const NOTICE: SignedDuration = SignedDuration::from_hours(30 * 24);

/// The field `validity` of a certificate in DER: two times, each with a year of two or four digits (RFC 5280, 4.1.2.5).
static VALIDITY: LazyLock<Regex> = LazyLock::new(|| {
    let time = r"(?:\x17\x0d|\x18\x0f)([0-9]{12}|[0-9]{14})Z";
    Regex::new(&format!(r"(?-u)\x30[\x1e\x20\x22]{time}{time}")).expect("it is valid")
});

/// The result of checking the certificates of one server.
#[derive(Default)]
pub struct Report {
    /// A warning for each certificate that expires soon, the earliest first.
    pub warnings: Vec<Warning>,
    /// True if the certificate for peers could not be read.
    pub lacks_peer_certificate: bool,
}

/// Finds the certificates that expire soon: those of a server, and those with which it is asked.
pub fn check(server: &Endpoint, member: Option<&Member>) -> Report {
    if !server.answers() {
        return Report::default();
    }

    let expiry_at = |address: &str| expiries_of(&presented(address, &server.tls)?).min();
    let has_tls = server.client.scheme == "https";
    let for_clients = if has_tls {
        expiry_at(&server.client.address)
    } else {
        None
    };

    let peer_url = member
        .into_iter()
        .flat_map(|member| &member.peer_urls)
        .find(|url| url.starts_with("https://"));
    let may_ask = member.is_some_and(|member| accepts_as_peer(member, &server.tls));
    let for_peers = match peer_url {
        Some(url) if may_ask => expiry_at(authority(url)),
        _ => None,
    };
    if !has_tls && for_peers.is_none() {
        return Report {
            warnings: Vec::new(),
            lacks_peer_certificate: peer_url.is_some(),
        };
    }

    let limit = Timestamp::now() + NOTICE;
    let mut expiring = Vec::new();
    let mut consider = |server: String, what: &str, expiry: Option<Timestamp>| {
        if let Some(expiry) = expiry
            && expiry < limit
        {
            let date = expiry.strftime("%F %R");
            let text = format!("{what} expires on {date} UTC, so renew it");
            expiring.push((expiry, Warning { server, text }));
        }
    };

    consider(server.name(), "the certificate", for_clients);
    if for_peers != for_clients {
        consider(server.name(), "the certificate for peers", for_peers);
    }
    if let Some(path) = &server.tls.cacert {
        // While an authority is being replaced, the file has both the old and the new certificate, so the later expiry
        // counts.
        let what = format!("the authority in {}", path.display());
        consider(String::new(), &what, expiries_of(&read(path)).max());
    }
    if let Some(path) = &server.tls.cert {
        let what = format!("the client certificate {}", path.display());
        consider(String::new(), &what, expiries_of(&read(path)).min());
    }

    expiring.sort_by_key(|(expiry, _)| *expiry);
    Report {
        warnings: expiring.into_iter().map(|(_, warning)| warning).collect(),
        lacks_peer_certificate: for_peers.is_none(),
    }
}

/// Returns whether the port for peers may accept our certificate. If not, an attempt would only add an error to its log.
fn accepts_as_peer(member: &Member, tls: &Credentials) -> bool {
    let setup = &member.setup;
    let authorities = setup
        .flag("trusted-ca-file")
        .zip(setup.flag("peer-trusted-ca-file"));
    let has_other_authority = setup.supervisor == Supervisor::K3s
        || authorities.is_some_and(|(clients, peers)| clients != peers);
    tls.cacert.is_some()
        && tls.cert.is_some()
        && !has_other_authority
        && setup.flag("peer-cert-allowed-cn").is_none()
}

fn read(path: &Path) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_file_iter(path)
        .into_iter()
        .flatten()
        .flatten()
        .collect()
}

fn expiries_of(certificates: &[CertificateDer<'_>]) -> impl Iterator<Item = Timestamp> {
    certificates.iter().filter_map(|der| {
        let digits = str::from_utf8(VALIDITY.captures(der)?.get(2)?.as_bytes()).ok()?;
        let century = if digits.len() == 12 { "20" } else { "" };
        let time = DateTime::strptime("%Y%m%d%H%M%S", format!("{century}{digits}")).ok()?;
        TimeZone::UTC.to_timestamp(time).ok()
    })
}

/// Returns the verified chain of a server. The HTTP client does not show it, so this makes a connection of its own.
fn presented(address: &str, tls: &Credentials) -> Option<Vec<CertificateDer<'static>>> {
    let host = address
        .rsplit_once(':')
        .map_or(address, |(host, _)| host)
        .trim_matches(['[', ']']);
    let name = ServerName::try_from(tls.server_name.as_deref().unwrap_or(host).to_string()).ok()?;
    let mut connection = ClientConnection::new(Arc::new(config(tls)?), name).ok()?;

    let mut sockets = address
        .to_socket_addrs()
        .or_else(|_| (host, 443).to_socket_addrs())
        .ok()?;
    let mut stream =
        sockets.find_map(|socket| TcpStream::connect_timeout(&socket, TIMEOUT).ok())?;
    stream.set_read_timeout(Some(TIMEOUT)).ok()?;
    connection.complete_io(&mut stream).ok()?;
    let chain = connection.peer_certificates()?.to_vec();

    // Send a harmless request and ignore its result, because a connection that ends without a request would leave a
    // warning in the server's log.
    let request = format!("GET /version HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    let mut exchange = rustls::Stream::new(&mut connection, &mut stream);
    let _ = exchange.write_all(request.as_bytes());
    let _ = std::io::copy(
        &mut std::io::Read::take(exchange, 4096),
        &mut std::io::sink(),
    );
    Some(chain)
}

fn config(tls: &Credentials) -> Option<ClientConfig> {
    let trusted = tls
        .cacert
        .as_deref()
        .map_or_else(|| rustls_native_certs::load_native_certs().certs, read);
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted);

    #[expect(deprecated, reason = "the same provider as the HTTP client's")]
    let provider = rustls::crypto::ring::default_provider().into();
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .ok()?;
    let builder = builder.with_root_certificates(roots);
    match tls.cert.as_ref().zip(tls.key.as_ref()) {
        Some((cert, key)) => builder
            .with_client_auth_cert(read(cert), PrivateKeyDer::from_pem_file(key).ok()?)
            .ok(),
        None => Some(builder.with_no_client_auth()),
    }
}
