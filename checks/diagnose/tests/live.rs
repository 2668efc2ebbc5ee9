//! Running servers, played by small web servers: access, the other members, and what "healthy" needs.
//!
//! `real/run.sh` tries the same on the real programs.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use raftlab_diagnose::{Credentials, Diagnosis, Health, Input, Options, Page};
use raftlab_units::{Failure, exit};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use serde_json::json;

use super::repair::{SAME_DATA, etcd_member};
use super::{assert_first, fixture};

/// A path, and the status and the body of its answer.
pub type Pages = Vec<(&'static str, u16, String)>;

/// Status of a page at which the server closes the connection without an answer.
const HANGS_UP: u16 = 0;

/// Stands for a valid chain of certificates, of which one expires soon.
const EXPIRING: &str = "expiring";

/// A web server, and the heads of the requests that it got.
pub struct FakeServer {
    pub address: String,
    requests: Arc<Mutex<String>>,
}

impl FakeServer {
    /// Starts a server on a free port. With a certificate, it speaks TLS and demands one of its clients.
    pub fn start(certificate: Option<&str>, pages: Pages) -> FakeServer {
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

    pub fn has_seen(&self, text: &str) -> bool {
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
    let chain = match certificate {
        EXPIRING => vec![read("server.pem"), expiring(&read("server.pem"))],
        name => vec![read(name)],
    };
    Arc::new(
        config
            .with_client_cert_verifier(clients)
            .with_single_cert(chain, key)
            .unwrap(),
    )
}

/// Returns a copy of a certificate that expires in a week instead of in 2120. Its signature no longer fits.
fn expiring(certificate: &CertificateDer<'_>) -> CertificateDer<'static> {
    let date = (jiff::Timestamp::now() + jiff::SignedDuration::from_hours(7 * 24))
        .strftime("%Y%m%d")
        .to_string();
    let mut bytes = certificate.to_vec();
    let start = bytes
        .windows(8)
        .position(|digits| digits == b"21200101")
        .unwrap();
    bytes[start..start + 8].copy_from_slice(date.as_bytes());
    bytes.into()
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

    // The body of a redirect is also its target.
    let head = format!("HTTP/1.1 {status} X\r\nconnection: close\r\n");
    let location = if status == 307 {
        format!("location: {body:.40}\r\n")
    } else {
        String::new()
    };
    let length = body.len();
    let stream = reader.get_mut();
    write!(
        stream,
        "{head}{location}content-length: {length}\r\n\r\n{body}"
    )?;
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
        ..Options::default()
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

/// Returns the pages of etcd's leader a1, whose peer b2 has this name. Pages in `changes` replace the usual ones.
fn etcd(peer: Option<&str>, is_connected: bool, changes: Pages) -> Pages {
    let metrics = format!(
        "etcd_server_is_leader 1\netcd_server_has_leader 1\netcd_server_id{{server_id=\"a1\"}} 1\n\
         etcd_network_active_peers{{Remote=\"b2\"}} {}\netcd_network_active_peers{{Remote=\"removed\"}} 0\n",
        u8::from(is_connected)
    );
    let follower =
        is_connected.then(|| FakeServer::start(None, etcd_member(0xb2, false, SAME_DATA)));
    let urls = Vec::from_iter(follower.map(|server| format!("http://{}", server.address)));
    let members = json!({"members": [{"ID": "161", "name": "n1"}, {"ID": "178", "name": peer, "clientURLs": urls}]});
    let usual = [
        ("/metrics", 200, metrics),
        ("/v3/cluster/member/list", 200, members.to_string()),
    ];
    changes
        .into_iter()
        .chain(usual)
        .chain(etcd_member(0xa1, true, SAME_DATA))
        .collect()
}

/// Returns the pages of a Vault server. As the leader, it lists one other member with this URL.
fn vault(other: Option<&str>, is_sealed: bool) -> Pages {
    let member =
        |id: &str| json!({"id": id, "address": format!("{id}.invalid:8201"), "healthy": true});
    let leader = json!({"is_self": other.is_some(), "leader_address": "x", "leader_cluster_address": "https://n1.invalid:8201"});
    let nodes =
        json!({"nodes": [{"api_address": other, "cluster_address": "https://n2.invalid:8201"}]});
    let state = json!({"data": {"servers": {"n1": member("n1"), "n2": member("n2")}}});
    vec![
        (
            "/v1/sys/seal-status",
            200,
            json!({"sealed": is_sealed}).to_string(),
        ),
        (
            "/v1/sys/health",
            429,
            json!({"sealed": is_sealed}).to_string(),
        ),
        ("/v1/sys/leader", 200, leader.to_string()),
        ("/v1/sys/metrics?", 307, other.unwrap_or("/").into()),
        ("/v1/sys/ha-status", 200, nodes.to_string()),
        (
            "/v1/sys/storage/raft/autopilot/state",
            200,
            state.to_string(),
        ),
    ]
}

#[test]
fn healthy_needs_the_health_check_the_alarms_and_every_member() {
    let with = |peer, is_connected, changes| {
        diagnose(&FakeServer::start(None, etcd(peer, is_connected, changes)))
    };
    assert_eq!(with(Some("n2"), true, vec![]).health, Health::Healthy);
    assert_first(&with(Some("n2"), false, vec![]), "server-down", &["n2"]);
    assert_first(&with(None, false, vec![]), "stale-voters", &["b2"]);

    let alarm = (
        "/v3/maintenance/status",
        200,
        json!({"errors": ["memberID:161 alarm:NOSPACE "]}).to_string(),
    );
    assert_eq!(
        with(Some("n2"), true, vec![alarm]).causes[0]
            .cause
            .name
            .as_str(),
        "quota-exceeded"
    );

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

    for path in [
        "/v1/agent/metrics?",
        "/v1/agent/self",
        "/v1/operator/autopilot/health",
    ] {
        let pages = [vec![(path, 500, "out of widgets".to_string())], consul(3)].concat();
        let diagnosis = diagnose(&FakeServer::start(None, pages));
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

#[test]
fn a_quiet_log_does_not_hide_a_server_that_is_down_or_fails() {
    let log = super::fresh("quiet-and-down").join("n1.log");
    std::fs::write(
        &log,
        "2026-01-10 10:00:00.000000 I | mvcc: finished compaction\n",
    )
    .unwrap();
    let failing = FakeServer::start(None, vec![("/metrics", 500, "out of widgets".into())]);

    for address in ["127.0.0.1:1", &failing.address] {
        let diagnosis = run(
            &[address, log.to_str().unwrap()],
            Credentials::default(),
            &[],
        )
        .unwrap();
        assert_eq!(diagnosis.health, Health::Undecided, "{diagnosis}");
    }
}

#[test]
fn passed_checks_excuse_only_old_errors() {
    let server = FakeServer::start(None, etcd(Some("n2"), true, vec![]));
    let log = super::fresh("passed-checks").join("n1.log");

    for (hours_ago, expected) in [(0, Health::Undecided), (2, Health::Healthy)] {
        let time = jiff::Timestamp::now() - jiff::SignedDuration::from_hours(hours_ago);
        std::fs::write(&log, format!("{time} E | mvcc: widget 17 is upside down\n")).unwrap();
        let diagnosis = run(
            &[&server.address, log.to_str().unwrap()],
            Credentials::default(),
            &[],
        )
        .unwrap();
        assert_eq!(diagnosis.health, expected, "{diagnosis}");
    }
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
fn a_certificate_that_expires_soon_is_a_warning() {
    for (certificate, warnings) in [("server.pem", 0), (EXPIRING, 1)] {
        let server = FakeServer::start(Some(certificate), etcd(Some("n2"), true, vec![]));
        let diagnosis = run(&[&server.address], certificates("ca.pem"), &[]).unwrap();
        assert_eq!(
            (diagnosis.health, diagnosis.warnings.len()),
            (Health::Healthy, warnings),
            "{diagnosis}"
        );
        assert_eq!(
            diagnosis.conclusion.contains("the certificate expires on"),
            warnings == 1,
            "{diagnosis}"
        );

        // No date is cut out, or ends up with another warning.
        let mut diagnosis = diagnosis;
        diagnosis.warnings = ["a", "b", "c"]
            .map(|name| format!("{} expires on {name}", "word ".repeat(20)))
            .into();
        let summary = diagnosis.summary(Page {
            width: 80,
            fit: str::to_string,
        });
        assert!(
            diagnosis
                .warnings
                .iter()
                .all(|warning| summary.contains(warning)),
            "{summary}"
        );
    }
}

#[test]
fn without_the_list_of_members_a_cluster_is_not_healthy() {
    let mut pages = vault(Some("http://127.0.0.1:1"), false);
    pages.insert(
        0,
        (
            "/v1/sys/storage/raft/autopilot/state",
            403,
            "permission denied".into(),
        ),
    );
    let diagnosis = diagnose(&FakeServer::start(None, pages));
    assert_eq!(diagnosis.health, Health::NoFault, "{diagnosis}");
    assert!(
        diagnosis.unconfirmed[0].contains("VAULT_TOKEN"),
        "{diagnosis}"
    );
}

#[test]
fn a_member_that_was_found_must_answer_its_health_check() {
    for (status, expected) in [(429, Health::Healthy), (HANGS_UP, Health::Undecided)] {
        let mut pages = vault(None, false);
        pages.insert(0, ("/v1/sys/health", status, "{}".into()));
        let found = FakeServer::start(None, pages);
        let diagnosis = diagnose(&FakeServer::start(
            None,
            vault(Some(&format!("http://{}", found.address)), false),
        ));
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
    let diagnosis = run(&[&expired.address], certificates("ca.pem"), &[]).unwrap();
    assert_first(&diagnosis, "certificate-expired", &[&expired.address]);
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
        ("VAULT_TOKEN", "for-vault-only"),
    ];
    assert_eq!(
        run(&[], Credentials::default(), &variables).unwrap().health,
        Health::Healthy
    );
    assert!(!server.has_seen("for-vault-only"));
}

#[test]
fn a_member_that_was_found_gets_the_token_only_over_verified_tls() {
    for (certificate, scheme, gets_token) in
        [(None, "http", false), (Some("server.pem"), "https", true)]
    {
        let found = FakeServer::start(certificate, vault(None, true));
        let named = FakeServer::start(
            Some("server.pem"),
            vault(Some(&format!("{scheme}://{}", found.address)), false),
        );
        let diagnosis = run(
            &[&named.address],
            certificates("ca.pem"),
            &[("VAULT_TOKEN", "the-token")],
        )
        .unwrap();
        assert_first(&diagnosis, "sealed", &[&found.address]);
        assert_eq!(
            (named.has_seen("the-token"), found.has_seen("the-token")),
            (true, gets_token)
        );
    }
}

#[test]
fn no_token_is_sent_in_the_clear_if_tls_was_expected() {
    let server = FakeServer::start(None, vault(Some("http://127.0.0.1:1"), false));
    let variables = [("VAULT_TOKEN", "the-token")];
    run(&[&server.address], certificates("ca.pem"), &variables).unwrap();
    assert!(!server.has_seen("the-token"));
    run(
        &[&format!("http://{}", server.address)],
        certificates("ca.pem"),
        &variables,
    )
    .unwrap();
    assert!(server.has_seen("the-token"));
}

/// Returns the pages of a single Consul server with default settings, whose writes take this long.
fn consul(write_ms: u32) -> Pages {
    let stats =
        json!({"raft": {"state": "Leader", "term": "2"}, "consul": {"leader_addr": "n1:8300"}});
    let timer = json!({"Name": "consul.raft.boltdb.storeLogs", "Count": 9, "Mean": write_ms});
    let servers = json!({"Servers": [{"ID": "a", "Node": "n1", "Address": "n1.invalid:8300", "Healthy": true}]});
    vec![
        (
            "/v1/agent/metrics?",
            415,
            "Prometheus is not enabled".into(),
        ),
        (
            "/v1/agent/metrics",
            200,
            json!({"Gauges": [], "Samples": [timer]}).to_string(),
        ),
        (
            "/v1/agent/self",
            200,
            json!({"Stats": stats, "Member": {"Tags": {"id": "a"}}}).to_string(),
        ),
        ("/v1/status/leader?", 200, "\"n1:8300\"".into()),
        ("/v1/operator/raft/configuration?", 200, servers.to_string()),
        ("/v1/operator/autopilot/health", 200, servers.to_string()),
    ]
}

#[test]
fn metrics_in_json_are_the_fallback() {
    assert_eq!(
        diagnose(&FakeServer::start(None, consul(3))).health,
        Health::Healthy
    );
    let slow = FakeServer::start(None, consul(400));
    assert_first(&diagnose(&slow), "slow-disk", &[&slow.address]);
}

#[test]
fn a_refusal_is_reported_with_its_setting_and_without_the_token() {
    let denied = |(path, status, body): (&'static str, u16, String)| match path {
        "/v1/status/leader?" => (path, status, body),
        _ => (path, 403, "ACL not found: the-token".into()),
    };
    let server = FakeServer::start(None, consul(3).into_iter().map(denied).collect());
    let failure = run(
        &[&server.address],
        Credentials::default(),
        &[("CONSUL_HTTP_TOKEN", "the-token")],
    )
    .unwrap_err();
    assert!(
        ["HTTP 403", "ACL not found: ***", "CONSUL_HTTP_TOKEN"]
            .iter()
            .all(|part| failure.message.contains(part)),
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
