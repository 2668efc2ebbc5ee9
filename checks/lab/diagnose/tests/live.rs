//! Running servers, played by small web servers: access, the other members, and what "healthy" needs.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use raftlab_common::{Failure, exit};
use raftlab_diagnose::{Credentials, Diagnosis, Health, Input, Options};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use serde_json::json;

use super::{assert_first, fixture, named};

/// A path, and the status and the body of its answer.
type Pages = Vec<(&'static str, u16, String)>;

/// Status of a page at which the server closes the connection without an answer.
const HANGS_UP: u16 = 0;

/// Path to which etcd's clients send their password.
const LOG_IN: &str = "/v3/auth/authenticate";

/// The variables of a user who has a password.
const USER: [(&str, &str); 1] = [("ETCDCTL_USER", "root:the-password")];

/// A web server, and the heads of the requests that it got.
struct FakeServer {
    address: String,
    requests: Arc<Mutex<String>>,
}

impl FakeServer {
    /// Starts a server on a free port. With a certificate, it speaks TLS and demands one of its clients.
    fn start(certificate: Option<&str>, pages: Pages) -> FakeServer {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let server = FakeServer {
            address: listener.local_addr().unwrap().to_string(),
            requests: Arc::default(),
        };

        let requests = server.requests.clone();
        let tls = certificate.map(tls);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let _ = match tls.clone().map(ServerConnection::new) {
                    Some(tls) => answer(StreamOwned::new(tls.unwrap(), &stream), &pages, &requests),
                    None => answer(&stream, &pages, &requests),
                };
                // Closing with unread bytes would reset the connection, and the client could miss the answer.
                let _ = stream.shutdown(std::net::Shutdown::Write);
                let _ = (&stream).read_to_end(&mut Vec::new());
            }
        });
        server
    }

    fn has_seen(&self, text: &str) -> bool {
        self.requests.lock().unwrap().contains(text)
    }
}

#[expect(deprecated, reason = "the same provider as the client's")]
fn tls(certificate: &str) -> Arc<ServerConfig> {
    let read = |name: &str| CertificateDer::from_pem_file(fixture("tls").join(name)).unwrap();
    let provider = Arc::new(rustls::crypto::ring::default_provider());

    let mut roots = RootCertStore::empty();
    roots.add(read("ca.pem")).unwrap();
    let clients = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone())
        .build()
        .unwrap();
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap();

    let key = PrivateKeyDer::from_pem_file(fixture("tls/server.key")).unwrap();
    let chain = vec![read(certificate)];
    Arc::new(
        config
            .with_client_cert_verifier(clients)
            .with_single_cert(chain, key)
            .unwrap(),
    )
}

fn answer(
    stream: impl Read + Write,
    pages: &Pages,
    requests: &Mutex<String>,
) -> std::io::Result<()> {
    // The head of a request ends with an empty line.
    let mut reader = BufReader::new(stream);
    let mut head = String::new();
    while reader.read_line(&mut head)? > 2 {}
    requests.lock().unwrap().push_str(&head);

    // A path that ends with `?` stands for any query.
    let asked = head.split(' ').nth(1).unwrap_or_default();
    let page = pages
        .iter()
        .find(|(path, ..)| asked == *path || path.ends_with('?') && asked.starts_with(path));
    let (status, body) = page.map_or((404, ""), |(_, status, body)| (*status, body));
    if status == HANGS_UP {
        return Ok(());
    }

    let head = format!("HTTP/1.1 {status} X\r\nconnection: close\r\n");
    let length = body.len();
    let stream = reader.get_mut();
    write!(stream, "{head}content-length: {length}\r\n\r\n{body}")?;
    stream.flush()
}

fn run(
    sources: &[&str],
    credentials: Credentials,
    variables: &[(&str, &str)],
) -> Result<Diagnosis, Failure> {
    let variables: BTreeMap<_, _> = variables
        .iter()
        .map(|(name, value)| ((*name).into(), (*value).into()))
        .collect();
    let options = Options {
        watch: Duration::from_millis(10),
        credentials,
        variables,
    };
    let sources: Vec<String> = sources.iter().map(ToString::to_string).collect();
    Input::gather(&sources, &options, |_| ()).map(Diagnosis::of)
}

fn diagnose(server: &FakeServer) -> Diagnosis {
    run(&[&server.address], Credentials::default(), &[]).unwrap()
}

fn certificates(authority: &str) -> Credentials {
    let file = |name: &str| Some(fixture("tls").join(name));
    Credentials {
        cacert: file(authority),
        cert: file("server.pem"),
        key: file("server.key"),
        ..Credentials::default()
    }
}

/// Returns the pages of a healthy follower of etcd, b2. Pages in `changes` replace the usual ones.
fn follower(changes: Pages) -> Pages {
    let metrics =
        "etcd_server_is_leader 0\netcd_server_has_leader 1\netcd_server_id{server_id=\"b2\"} 1\n";
    let usual = vec![
        ("/metrics", 200, metrics.to_string()),
        ("/health", 200, json!({"health": "true"}).to_string()),
        ("/v3/maintenance/status", 200, "{}".to_string()),
        (LOG_IN, 200, json!({"token": "the-token"}).to_string()),
    ];
    [changes, usual].concat()
}

/// Returns the pages of etcd's leader a1, whose peer b2 has this name. The peer is connected if it has a URL.
fn leader(peer: Option<&str>, url: Option<String>) -> Pages {
    let metrics = format!(
        "etcd_server_is_leader 1\netcd_server_has_leader 1\netcd_server_id{{server_id=\"a1\"}} 1\n\
         etcd_network_active_peers{{Remote=\"b2\"}} {}\netcd_network_active_peers{{Remote=\"removed\"}} 0\n",
        u8::from(url.is_some())
    );
    let urls = Vec::from_iter(url);
    let members = json!({"members": [{"ID": "161", "name": "n1"}, {"ID": "178", "name": peer, "clientURLs": urls}]});
    follower(vec![
        ("/metrics", 200, metrics),
        ("/v3/cluster/member/list", 200, members.to_string()),
    ])
}

/// Returns the pages of that leader, and starts its peer if it `is_connected`. Pages in `changes` replace the usual ones.
fn etcd(peer: Option<&str>, is_connected: bool, changes: Pages) -> Pages {
    let running = is_connected.then(|| FakeServer::start(None, follower(vec![])));
    let url = running.map(|server| format!("http://{}", server.address));
    [changes, leader(peer, url)].concat()
}

#[test]
fn healthy_needs_the_health_check_and_every_member() {
    let with = |peer, is_connected, changes| {
        diagnose(&FakeServer::start(None, etcd(peer, is_connected, changes)))
    };
    assert_eq!(with(Some("n2"), true, vec![]).health, Health::Healthy);
    assert_first(&with(Some("n2"), false, vec![]), "server-down", &["n2"]);
    assert_first(&with(None, false, vec![]), "server-down", &["b2"]);

    let failing = ("/health", 503, json!({"health": "false"}).to_string());
    assert_eq!(
        with(Some("n2"), true, vec![failing]).health,
        Health::Undecided
    );

    let hidden = with(
        Some("n2"),
        true,
        vec![("/v3/cluster/member/list", 404, String::new())],
    );
    assert!(
        hidden.health != Health::Healthy && hidden.unconfirmed[0].contains("HTTP 404"),
        "{hidden}"
    );
}

#[test]
fn a_server_that_reports_its_own_failure_is_not_healthy() {
    for path in [
        "/health",
        "/v3/maintenance/status",
        "/v3/cluster/member/list",
    ] {
        for body in ["{}", "out of widgets"] {
            let diagnosis = diagnose(&FakeServer::start(
                None,
                etcd(Some("n2"), true, vec![(path, 500, body.into())]),
            ));
            assert!(
                diagnosis
                    .impact
                    .iter()
                    .any(|line| line.contains("HTTP 500")),
                "{path}: {diagnosis}"
            );
            assert_ne!(diagnosis.health.exit_code(), exit::OK);
        }
    }
}

#[test]
fn an_alarm_is_never_healthy() {
    let with_alarm = |alarm: &str| {
        let status = json!({"errors": [format!("memberID:161 alarm:{alarm} ")]});
        let changes = vec![("/v3/maintenance/status", 200, status.to_string())];
        diagnose(&FakeServer::start(None, etcd(Some("n2"), true, changes)))
    };

    assert_eq!(named(&with_alarm("NOSPACE")), ["quota-exceeded"]);
    assert_eq!(named(&with_alarm("CORRUPT")), ["data-corrupt"]);
    assert_eq!(with_alarm("OF_A_LATER_VERSION").health, Health::Undecided);
}

#[test]
fn a_nearly_full_quota_is_a_warning() {
    for (used, health, warnings) in [
        (50, Health::Healthy, 0),
        (93, Health::Healthy, 1),
        (100, Health::Explained, 0),
    ] {
        let mut pages = etcd(Some("n2"), true, vec![]);
        pages[0].2 += "etcd_server_quota_backend_bytes 100\netcd_mvcc_db_total_size_in_bytes ";
        pages[0].2 += &(used.to_string() + "\n");

        let diagnosis = diagnose(&FakeServer::start(None, pages));
        assert_eq!(
            (diagnosis.health, diagnosis.warnings.len()),
            (health, warnings),
            "{diagnosis}"
        );
        assert_eq!(
            diagnosis.conclusion.contains("93 % of its quota"),
            warnings == 1,
            "{diagnosis}"
        );
    }
}

#[test]
fn a_member_that_was_found_must_answer_its_health_check() {
    for (status, expected) in [(200, Health::Healthy), (HANGS_UP, Health::Undecided)] {
        let found = FakeServer::start(None, follower(vec![("/health", status, "{}".into())]));
        let url = format!("http://{}", found.address);
        let diagnosis = diagnose(&FakeServer::start(None, leader(Some("n2"), Some(url))));
        assert_eq!(diagnosis.health, expected, "{diagnosis}");
    }
}

#[test]
fn tls_is_verified_and_says_what_is_missing() {
    let server = FakeServer::start(Some("server.pem"), etcd(Some("n2"), true, vec![]));
    assert_eq!(
        run(&[&server.address], certificates("ca.pem"), &[])
            .unwrap()
            .health,
        Health::Healthy
    );

    let misnamed = Credentials {
        server_name: Some("other.invalid".into()),
        ..certificates("ca.pem")
    };
    for (credentials, advice) in [
        (Credentials::default(), "--cacert"),
        (certificates("other-ca.pem"), "--cacert"),
        (
            Credentials {
                cert: None,
                key: None,
                ..certificates("ca.pem")
            },
            "--cert and --key",
        ),
        (misnamed, "--tls-server-name"),
    ] {
        let failure = run(&[&server.address], credentials, &[]).expect_err(advice);
        assert!(
            failure.exit == exit::UNREACHABLE && failure.message.contains(advice),
            "{failure}"
        );
    }

    let expired = FakeServer::start(Some("expired.pem"), Vec::new());
    let failure = run(&[&expired.address], certificates("ca.pem"), &[]).unwrap_err();
    assert!(failure.message.contains("expired"), "{failure}");
}

#[test]
fn the_variables_of_etcdctl_are_enough() {
    let server = FakeServer::start(Some("server.pem"), etcd(Some("n2"), true, vec![]));
    let [ca, cert, key] = ["ca.pem", "server.pem", "server.key"]
        .map(|name| fixture("tls").join(name).display().to_string());
    let variables = [
        ("ETCDCTL_ENDPOINTS", &*format!("https://{}", server.address)),
        ("ETCDCTL_CACERT", &ca),
        ("ETCDCTL_CERT", &cert),
        ("ETCDCTL_KEY", &key),
    ];
    assert_eq!(
        run(&[], Credentials::default(), &variables).unwrap().health,
        Health::Healthy
    );
}

#[test]
fn a_member_that_was_found_gets_the_password_only_over_verified_tls() {
    for (certificate, scheme, gets_password) in
        [(None, "http", false), (Some("server.pem"), "https", true)]
    {
        let found = FakeServer::start(certificate, follower(vec![]));
        let url = format!("{scheme}://{}", found.address);
        let named = FakeServer::start(Some("server.pem"), leader(Some("n2"), Some(url)));

        run(&[&named.address], certificates("ca.pem"), &USER).unwrap();
        assert!(named.has_seen(LOG_IN) && named.has_seen("the-token"));
        assert_eq!(found.has_seen(LOG_IN), gets_password);
    }
}

#[test]
fn no_password_is_sent_in_the_clear_if_tls_was_expected() {
    let server = FakeServer::start(None, etcd(Some("n2"), true, vec![]));
    run(&[&server.address], certificates("ca.pem"), &USER).unwrap();
    assert!(!server.has_seen(LOG_IN));

    let url = format!("http://{}", server.address);
    run(&[&url], certificates("ca.pem"), &USER).unwrap();
    assert!(server.has_seen(LOG_IN));
}

#[test]
fn a_refusal_is_reported_with_its_setting_and_without_the_token() {
    let denied = ("/v3/cluster/member/list", 403, "invalid: the-token".into());
    let server = FakeServer::start(None, follower(vec![denied]));
    let diagnosis = run(&[&server.address], Credentials::default(), &USER).unwrap();

    assert_eq!(diagnosis.health, Health::NoFault, "{diagnosis}");
    for part in ["HTTP 403", "invalid: ***", "ETCDCTL_USER"] {
        assert!(diagnosis.unconfirmed[0].contains(part), "{diagnosis}");
    }
}

#[test]
fn a_server_of_another_system_is_refused() {
    let server = FakeServer::start(None, vec![("/v1/status/leader", 200, "{}".into())]);
    let failure = run(&[&server.address], Credentials::default(), &[]).unwrap_err();
    assert!(
        failure.message.contains("No other system is supported"),
        "{failure}"
    );
}

#[test]
fn a_running_prometheus_server() {
    let range = include_str!("fixtures/etcd/slow-disk/metrics.json").to_string();
    let success = json!({"status": "success"}).to_string();
    let server = FakeServer::start(
        None,
        vec![
            ("/api/v1/query?", 200, success),
            ("/api/v1/query_range?", 200, range),
        ],
    );
    assert_first(&diagnose(&server), "slow-disk", &["n3"]);
}
