//! HTTP and TLS to one server. Certificates are always verified, and redirects and proxies are never followed.

use std::collections::BTreeMap;
use std::io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
use std::net::{TcpStream, ToSocketAddrs};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raftlab_common::Failure;
use rustls::CertificateError::{Expired, ExpiredContext, NotValidForName, NotValidForNameContext};
use rustls::Error::{InvalidCertificate, InvalidMessage};
use serde_json::Value;
use ureq::config::Config;
use ureq::http::{Request, Uri};
use ureq::tls::{Certificate, ClientCert, PemItem, PrivateKey, RootCerts, TlsConfig};
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{DefaultConnector, NextTimeout};
use ureq::{Agent, Error};

use super::credentials::Credentials;

/// Time that a server may take for a request. A slower one counts as silent.
pub const TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum size of an answer, in bytes.
const ANSWER_BYTES_MAX: u64 = 64 << 20;

/// Number of characters of an error's text that are printed.
const QUOTED_CHARS_MAX: usize = 200;

const NAME_ADVICE: &str = "Use a name that the certificate has, or pass it with --tls-server-name";
const AUTHORITY_ADVICE: &str = "Pass the authority that signed it with --cacert";
const CLIENT_ADVICE: &str = "Pass a valid client certificate with --cert and --key";

/// The reason why a request had no useful answer.
#[derive(Clone, Debug, PartialEq, Eq, strum::Display)]
pub enum Problem {
    #[strum(to_string = "no connection ({0})")]
    Unreachable(String),
    #[strum(to_string = "it accepts connections, but does not answer")]
    Hangs,
    #[strum(to_string = "it hangs up. Check the port and the scheme; it may want --cert and --key")]
    Closes,
    #[strum(to_string = "its certificate has expired")]
    Expired,
    #[strum(to_string = "TLS: {0}. {1}")]
    Tls(String, &'static str),
    #[strum(to_string = "HTTP {0} at {1}: {2}")]
    Status(u16, String, String),
}

/// A client of one server.
pub struct Client {
    agent: Agent,
    /// Scheme of the server, and its host and port.
    pub scheme: String,
    pub address: String,
    /// Start of each URL. Its host is the name in the certificate.
    base: String,
    /// Value of the header `Authorization`.
    pub authorization: Option<String>,
    /// The answers by which the server has reported a failure of its own, by their paths.
    server_errors: Mutex<BTreeMap<String, Problem>>,
}

/// Connects to one address, whatever the host of the URL is.
#[derive(Debug)]
struct Fixed(Uri);

impl Resolver for Fixed {
    fn resolve(
        &self,
        _: &Uri,
        config: &Config,
        until: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, Error> {
        DefaultResolver::default().resolve(&self.0, config, until)
    }
}

impl Client {
    /// Creates a client without a token. The path of the URL is ignored.
    pub fn new(url: &str, tls: &Credentials, timeout: Duration) -> Result<Client, Failure> {
        let has_tls = url.starts_with("https://");
        let scheme = if has_tls { "https" } else { "http" };
        let address = authority(url).rsplit('@').next().unwrap_or_default();

        // The connection always goes to the address, so the URL is free to have the name in the certificate.
        let invalid =
            |error| Failure::data(format!("{address}: not a file, and no address: {error}"));
        let resolver = Fixed(format!("{scheme}://{address}").parse().map_err(invalid)?);
        let host = match &tls.server_name {
            Some(name) if has_tls => name,
            _ => authority(url),
        };

        let mut config = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .proxy(None)
            .timeout_global(Some(timeout));
        if has_tls {
            config = config.tls_config(tls_config(tls)?);
        }

        Ok(Client {
            agent: Agent::with_parts(config.build(), DefaultConnector::new(), resolver),
            scheme: scheme.to_string(),
            address: address.to_string(),
            base: format!("{scheme}://{host}"),
            authorization: None,
            server_errors: Mutex::default(),
        })
    }

    /// Sends a GET, or a POST if there is a body. Returns the status and the body of the answer.
    pub fn send(&self, path: &str, body: Option<&Value>) -> Result<(u16, String), Problem> {
        let method = if body.is_some() { "POST" } else { "GET" };
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.base));
        if let Some(authorization) = &self.authorization {
            request = request.header("Authorization", authorization);
        }

        let exchange = || {
            let mut answer = match body {
                Some(body) => self.agent.run(request.body(body.to_string())?)?,
                None => self.agent.run(request.body(())?)?,
            };
            let body = answer
                .body_mut()
                .with_config()
                .limit(ANSWER_BYTES_MAX)
                .lossy_utf8(true);
            body.read_to_string()
                .map(|text| (answer.status().as_u16(), text))
        };

        let (status, mut text) = exchange().map_err(|error| self.problem(&error))?;

        // An error may repeat the token, and will be printed.
        if let Some(authorization) = self.authorization.as_ref().filter(|_| status != 200) {
            text = text.replace(authorization.trim_start_matches("Bearer "), "***");
        }
        self.note_status(status, path, &text);
        Ok((status, text))
    }

    /// Remembers if the server reports a failure of its own at a path. A failure that a restart or an election can
    /// explain is forgotten again at the next good answer.
    fn note_status(&self, status: u16, path: &str, text: &str) {
        let mut errors = self.server_errors();
        let problem = (status >= 500).then(|| Problem::status(status, path, text));
        if let Some(problem) = problem.filter(Problem::is_server_error) {
            errors.insert(path.to_string(), problem);
        } else if errors.get(path).is_some_and(Problem::may_pass) {
            errors.remove(path);
        }
    }

    pub fn server_errors(&self) -> MutexGuard<'_, BTreeMap<String, Problem>> {
        self.server_errors
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the body of a successful answer.
    pub fn text(&self, path: &str) -> Result<String, Problem> {
        let (status, text) = self.send(path, None)?;
        if status == 200 {
            Ok(text)
        } else {
            Err(Problem::status(status, path, &text))
        }
    }

    /// Returns the JSON of a successful answer. For a health check, an error status is accepted too, because a failing
    /// check still sends its result.
    pub fn json(&self, path: &str, body: Option<&Value>) -> Result<Value, Problem> {
        let (status, text) = self.send(path, body)?;
        let is_check = path.ends_with("health") && status > 404;
        let is_answer = |json: &Value| status == 200 || is_check && json.get("errors").is_none();
        serde_json::from_str(&text)
            .ok()
            .filter(is_answer)
            .ok_or_else(|| Problem::status(status, path, &text))
    }

    /// Translates an error of the HTTP client into what it means for the user.
    fn problem(&self, error: &Error) -> Problem {
        // An error of TLS may come wrapped in one of I/O.
        let tls_error: Option<&rustls::Error> = match error {
            Error::Rustls(tls_error) => Some(tls_error),
            Error::Io(io) => io.get_ref().and_then(|inner| inner.downcast_ref()),
            _ => None,
        };
        let has_hung_up = match error {
            Error::Io(io) => matches!(io.kind(), BrokenPipe | ConnectionReset | UnexpectedEof),
            _ => false,
        };

        // A problem with the server's certificate is the most specific explanation, so it comes first.
        if let Some(tls_error @ InvalidCertificate(reason)) = tls_error {
            return match reason {
                Expired | ExpiredContext { .. } => Problem::Expired,
                NotValidForName | NotValidForNameContext { .. } => {
                    Problem::Tls(tls_error.to_string(), NAME_ADVICE)
                }
                _ => Problem::Tls(tls_error.to_string(), AUTHORITY_ADVICE),
            };
        }

        let is_not_tls = matches!(tls_error, Some(InvalidMessage(_)));
        if has_hung_up || is_not_tls {
            return Problem::Closes;
        }
        if let Some(tls_error) = tls_error {
            return Problem::Tls(tls_error.to_string(), CLIENT_ADVICE);
        }

        match error {
            Error::Protocol(_) => Problem::Closes,
            // If the port still accepts a TCP connection, the process exists but does not answer.
            Error::Timeout(_) if accepts(&self.address) => Problem::Hangs,
            Error::Http(_) | Error::BadUri(_) => {
                Problem::Unreachable("invalid URL or token".into())
            }
            _ => Problem::Unreachable(error.to_string()),
        }
    }
}

impl Problem {
    pub fn status(status: u16, path: &str, text: &str) -> Problem {
        let start: String = text.trim().chars().take(QUOTED_CHARS_MAX).collect();
        Problem::Status(status, path.into(), start.replace('\n', " "))
    }

    /// Returns whether the server reports a failure of its own. Some versions refuse access with such a status, too.
    pub fn is_server_error(&self) -> bool {
        let Problem::Status(500 | 502.., _, text) = self else {
            return false;
        };
        let text = text.to_lowercase();
        !["permission denied", "auth: "]
            .iter()
            .any(|refusal| text.contains(refusal))
    }

    /// Returns whether a server answers like this for a moment while it starts, or while leadership moves.
    fn may_pass(&self) -> bool {
        let Problem::Status(status, _, text) = self else {
            return false;
        };
        *status == 503 || text.contains("leader")
    }

    /// Returns whether the problem may be that the server is down or paused, and not one of access.
    pub fn is_silence(&self) -> bool {
        matches!(
            self,
            Problem::Unreachable(_) | Problem::Hangs | Problem::Closes
        )
    }
}

/// Returns whether anything listens at `host:port`. The kernel accepts connections for a paused process, too.
fn accepts(address: &str) -> bool {
    let mut sockets = address.to_socket_addrs().into_iter().flatten();
    sockets.any(|socket| TcpStream::connect_timeout(&socket, TIMEOUT / 4).is_ok())
}

/// Returns the `host:port` of a URL, after its `user:password@` if it has that.
pub fn authority(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    // A password may contain a slash, so the path starts only after the `@`.
    let before_query = rest.split("/api/").next().unwrap_or(rest);
    let host_start = before_query.rfind('@').unwrap_or(0);
    match rest[host_start..].find('/') {
        Some(host_len) => &rest[..host_start + host_len],
        None => rest,
    }
}

fn tls_config(credentials: &Credentials) -> Result<TlsConfig, Failure> {
    let authorities = if let Some(path) = &credentials.cacert {
        certificates(path)?
    } else {
        let trusted = rustls_native_certs::load_native_certs().certs;
        trusted
            .iter()
            .map(|der| Certificate::from_der(der).to_owned())
            .collect()
    };

    let client_cert = match (&credentials.cert, &credentials.key) {
        (Some(cert_path), Some(key_path)) => {
            let key = PrivateKey::from_pem(&fs_err::read(key_path)?).map_err(|_| {
                let path = key_path.display();
                Failure::data(format!("{path}: no key in PEM without a password"))
            })?;
            Some(ClientCert::new_with_certs(&certificates(cert_path)?, key))
        }
        (None, None) => None,
        _ => {
            return Err(Failure::usage(
                "a client certificate needs its key: pass both --cert and --key",
            ));
        }
    };

    // Use ring. rustls's default provider has post-quantum key exchange, but takes minutes to compile.
    #[expect(deprecated, reason = "a short build")]
    let provider = rustls::crypto::ring::default_provider().into();
    let config = TlsConfig::builder()
        .root_certs(RootCerts::new_with_certs(&authorities))
        .client_cert(client_cert)
        .unversioned_rustls_crypto_provider(provider);
    Ok(config.build())
}

fn certificates(path: &Path) -> Result<Vec<Certificate<'static>>, Failure> {
    let mut certificates = Vec::new();
    for item in ureq::tls::parse_pem(&fs_err::read(path)?) {
        if let Ok(PemItem::Certificate(certificate)) = item {
            certificates.push(certificate);
        }
    }

    if certificates.is_empty() {
        let path = path.display();
        return Err(Failure::data(format!("{path}: no certificate in PEM")));
    }
    Ok(certificates)
}
