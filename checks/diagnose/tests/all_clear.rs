//! No false all-clear: trouble without a known message, the logs of other systems, and healthy logs that stay clean.

use std::fs;

use raftlab_diagnose::evidence::Confidence;
use raftlab_diagnose::{Diagnosis, Health, Page};
use raftlab_units::exit;
use serde_json::json;

use super::logs::{etcd, of_log};
use super::{assert_first, diagnose, fixture, fresh, named};

const STARTED: &str = "I | etcdmain: etcd Version: 3.4.23";
const STOPPED: &str = "N | pkg/osutil: received terminated signal, shutting down...";
const READY: &str = "I | embed: ready to serve client requests";
const QUIET: &str = "I | mvcc: finished compaction";
const ELECTION: &str = "I | raft: aaaaaaaaaaaaaaa1 is starting a new election at term 5";
const ELECTED: &str =
    "I | raft: raft.node: aaaaaaaaaaaaaaa1 elected leader bbbbbbbbbbbbbbb2 at term 5";

fn incident(name: &str) -> Diagnosis {
    diagnose(&[&fixture("incidents").join(name)])
}

/// Diagnoses a whole log of etcd, in which these lines are far from the start and from the end.
fn amid_calm(name: &str, lines: &[&str]) -> Diagnosis {
    let calm = [QUIET; 100];
    of_log(
        name,
        etcd(&[&[STARTED, READY][..], &calm, lines, &calm, &[ELECTED]].concat()),
    )
}

fn has_commands(diagnosis: &Diagnosis) -> bool {
    diagnosis
        .causes
        .iter()
        .flat_map(|cause| &cause.plan.next)
        .any(|step| step.command.is_some())
}

#[test]
fn unknown_trouble_is_undecided() {
    for lines in [
        &["E | mvcc: widget 17 is upside down"][..],
        &["E | rafthttp: the peer has sent a widget"],
        &["E | mvcc: widget 17 is upside down", ELECTED],
        &[
            "E | mvcc: widget 17 is upside down",
            STOPPED,
            STARTED,
            READY,
        ],
        &[STARTED, "E | mvcc: widget 17 is upside down", READY],
        &["C | mvcc: widget 17 has exploded", STARTED, READY],
        &["W | mvcc: the moon is full"; 3],
        &[&[STARTED][..], &["W | mvcc: the moon is full"; 9]].concat(),
        &["W | etcdserver: waiting for ReadIndex response took too long, retrying"; 3],
        &[
            "W | mvcc: wobbly node=web-a dc=east",
            "W | mvcc: wobbly node=web-b dc=west",
            "W | mvcc: wobbly node=web-c dc=north",
        ],
        &[
            "W | mvcc: widget alpha is wobbly",
            "W | mvcc: widget beta is wobbly",
            "W | mvcc: widget gamma is wobbly",
        ],
        &[
            "ERROR: [core] grpc: server failed to encode response",
            ELECTED,
        ],
        &[r#"{"level":"dpanic","msg":"odd number of arguments"}"#],
        &["I | traceutil: trace[1] range duration=9.2s"],
        &["sync duration of 4.09s, expected less than 1s"],
        &["W | v3rpc: request stats time spent=1m2.5s"],
        &["I | http: \"GET /health HTTP/1.1\" 500 21"],
        &["I | http: answered status=503"],
        &["n1 systemd[1]: etcd.service: Failed with result 'timeout'."],
    ] {
        let diagnosis = amid_calm("unknown-trouble", lines);
        assert_eq!(
            diagnosis.health,
            Health::Undecided,
            "{lines:?}: {diagnosis}"
        );
        assert!(
            diagnosis
                .impact
                .iter()
                .any(|line| line.contains("file.log:")),
            "{diagnosis}"
        );
    }
}

#[test]
fn the_noise_of_a_healthy_server_is_no_trouble() {
    let setting = "W | auth: simple token is not cryptographically signed";
    for lines in [
        &["W | mvcc: the moon is full"; 2][..],
        &[
            STARTED, setting, setting, READY, STOPPED, STARTED, setting, setting, READY,
        ],
        &["E | rafthttp: the peer has sent a widget", ELECTED],
        &[STOPPED, "E | mvcc: widget 17 is gone", STARTED, READY],
        &["W | etcdserver: request with result \"size:5\" took too long (120.5ms) to execute"],
        &["I | mvcc: finished scheduled compaction took=9.2s"],
        &["I | http: request finished url=/v1/kv/a?index=7 latency=5m0.1s"],
        &["I | http: answered status=200 bytes=500"],
    ] {
        let diagnosis = amid_calm("noise", lines);
        assert_eq!(diagnosis.health, Health::NoFault, "{lines:?}: {diagnosis}");
    }
}

#[test]
fn a_few_lines_without_a_cause_do_not_rule_out_a_fault() {
    let unknown = "I | mvcc: widget 17 has the name of widget 4";
    let excerpt = of_log("excerpt", etcd(&[READY, unknown]));
    assert_eq!(excerpt.health, Health::Undecided, "{excerpt}");
    assert!(excerpt.conclusion.contains("too few"), "{excerpt}");

    assert_eq!(amid_calm("whole", &[unknown]).health, Health::NoFault);
}

/// Each cluster was started and then restarted in turn. All but etcd 3.5 were also stopped and started as a whole.
#[test]
fn the_logs_of_healthy_clusters_are_clean() {
    for system in ["etcd-3.4", "etcd-3.5", "consul", "nomad", "vault"] {
        let diagnosis = diagnose(&[&fixture("healthy").join(system)]);
        assert_eq!(
            diagnosis.health.exit_code(),
            exit::OK,
            "{system}: {diagnosis}"
        );
        let summary = diagnosis.summary(Page {
            width: 80,
            fit: str::to_string,
        });
        assert!(!summary.contains("\nerrors"), "{summary}");
        assert!(
            diagnosis.earlier.is_empty() && !diagnosis.planned.is_empty(),
            "{system}: {diagnosis}"
        );
    }
}

#[test]
fn one_log_tells_a_stopped_leader_from_a_crashed_one() {
    let next = "I | raft: raft.node: aaaaaaaaaaaaaaa1 elected leader ccccccccccccccc3 at term 6";
    let lost = "E | rafthttp: failed to read bbbbbbbbbbbbbbb2 on stream Message (unexpected EOF)";
    let back = "I | rafthttp: peer bbbbbbbbbbbbbbb2 became active";

    for (events, expected) in [
        ([next, lost], Health::NoFault),
        ([lost, next], Health::Undecided),
    ] {
        let lines = [&[ELECTED][..], &[QUIET; 30], &events, &[back]].concat();
        let diagnosis = of_log("one-log", etcd(&lines));
        assert_eq!(diagnosis.health, expected, "{diagnosis}");
    }
}

#[test]
fn a_flood_of_different_warnings_does_not_hide_an_error() {
    let word = |number: u32| -> String {
        number
            .to_string()
            .bytes()
            .map(|digit| char::from(digit + 49))
            .collect()
    };
    let flood: Vec<String> = (0..500)
        .map(|number| format!("W | mvcc: {}", word(number)))
        .collect();
    let mut lines = vec!["E | mvcc: widget 17 is upside down"];
    lines.extend(flood.iter().map(String::as_str));

    assert_eq!(amid_calm("flood", &lines).health, Health::Undecided);
}

#[test]
fn a_restart_loop_is_no_planned_work() {
    let starts_only = of_log("loop", etcd(&[[STARTED, READY, QUIET]; 4].concat()));
    for diagnosis in [incident("sigterm-loop"), starts_only] {
        assert_eq!(diagnosis.health, Health::Undecided, "{diagnosis}");
        assert!(
            diagnosis.impact[0].starts_with("a restart loop") && diagnosis.planned.is_empty(),
            "{diagnosis}"
        );
    }
}

#[test]
fn reports_without_a_known_cause_are_undecided() {
    // https://github.com/siderolabs/talos/issues/10980 is the second.
    for (name, shown) in [
        ("slow-read-timeout", "took 9.10 s"),
        ("talos-runtime-crash", "exit code 255"),
    ] {
        let diagnosis = incident(name);
        assert_eq!(diagnosis.health, Health::Undecided, "{diagnosis}");
        assert!(diagnosis.impact[0].contains(shown), "{diagnosis}");
    }
}

#[test]
fn the_cause_of_a_missing_leader_is_named() {
    assert_first(&incident("bootstrap-expect"), "not-bootstrapped", &["n1"]);
    // https://github.com/hashicorp/nomad/issues/193
    assert_first(
        &incident("loopback-voter"),
        "address-unusable",
        &["127.0.0.1:4647"],
    );
    // https://github.com/hashicorp/consul/issues/3130
    let gone = ["192.0.2.7:8300", "192.0.2.8:8300", "192.0.2.9:8300"];
    assert_first(&incident("consul-info"), "stale-voters", &gone);
}

#[test]
fn late_heartbeats_do_not_choose_between_a_disk_and_a_pause() {
    let late = "W | etcdserver: failed to send out heartbeat on time (exceeded the 100ms timeout for 2.4s, to b2)";
    let slow = "W | etcdserver: request with result \"size:5\" took too long (2.4s) to execute";
    for diagnosis in [
        incident("paused-not-disk"),
        of_log("late", etcd(&[late, late, late, slow])),
    ] {
        let possible = diagnosis
            .causes
            .iter()
            .filter(|cause| cause.confidence == Confidence::Possible);
        let possible: Vec<_> = possible.map(|cause| cause.cause.name.as_str()).collect();
        assert_eq!(
            (named(&diagnosis), possible),
            (vec![], vec!["slow-disk", "server-paused"]),
            "{diagnosis}"
        );
    }

    let fsync = "W | wal: sync duration of 2.4s, expected less than 1s";
    assert_eq!(
        named(&of_log("late", etcd(&[fsync, late, late]))),
        ["slow-disk"]
    );
}

#[test]
fn the_log_of_another_system_is_unsupported() {
    let saved = ["foreign-postgres", "foreign-rqlite", "foreign-tikv"].map(incident);
    let written = [
        "2026-01-10 10:00:00,123 INFO: all is well",
        "2026-01-10T10:00:00.000Z [INFO]  raft: entering leader state: leader=\"Node at a:4002 [Leader]\"",
        "[2026/01/10 10:00:00.100 +00:00] [WARN] [wal.go:1] [\"slow fdatasync\"] [path=/pd/etcd]",
        "I0110 10:00:00.000000 1 log.go:34] 3 is starting a new election at term 5",
        "2026-01-10 10:00:01,000 ERROR: Error communicating with DCS\n\
         etcd.EtcdException: etcdserver: mvcc: database space exceeded\netcd.EtcdException: again",
        "Jan 10 10:00:00 n1 patroni[2]: etcdserver: mvcc: database space exceeded",
        "==> OpenBao server started!\n2026-01-10T10:00:00.000Z [INFO]  core: vault is sealed",
        "Jan 10 10:00:00 n1 bao[2]: 2026-01-10T10:00:00.000Z [INFO]  core: vault is sealed",
        "Jan 10 10:00:00 n1 nginx[2]: bind: address already in use",
        r#"{"level":"error","time":"2026-01-10T10:00:00Z","msg":"failed to heartbeat to","peer":"a:8300"}"#,
    ];

    for diagnosis in saved
        .into_iter()
        .chain(written.map(|log| of_log("other-system", log)))
    {
        assert_eq!(
            (diagnosis.health, diagnosis.system),
            (Health::Unsupported, None),
            "{diagnosis}"
        );
        assert!(
            named(&diagnosis).is_empty() && !has_commands(&diagnosis),
            "{diagnosis}"
        );
    }
}

#[test]
fn a_crash_in_a_shared_library_gets_no_commands() {
    let log = "panic: tocommit(9) is out of range [lastIndex(5)]\n\
               example.org/db/vendor/go.etcd.io/etcd/raft.(*raftLog).commitTo(0xc4, 0x9)\n";
    let diagnosis = of_log("library", log);

    assert_eq!(named(&diagnosis), ["data-lost"]);
    assert!(
        diagnosis.conclusion.contains("unsupported") && !has_commands(&diagnosis),
        "{diagnosis}"
    );
}

#[test]
fn the_log_of_another_system_beside_a_supported_one_is_left_out() {
    let quiet = fresh("beside").join("n2.log");
    fs::write(&quiet, etcd(&[QUIET; 30])).unwrap();
    let diagnosis = diagnose(&[&quiet, &fixture("incidents/foreign-postgres")]);

    assert_eq!(diagnosis.health, Health::NoFault, "{diagnosis}");
    assert!(
        diagnosis
            .missing
            .iter()
            .any(|line| line.contains("unsupported")),
        "{diagnosis}"
    );
}

#[test]
fn secrets_of_any_name_are_masked() {
    let output = json!(incident("secrets")).to_string();
    assert!(
        output.contains("passphrase=***") && !output.contains("SEKRIT"),
        "{output}"
    );
}

#[test]
fn secrets_in_quotes_and_in_lists_of_arguments_are_masked() {
    for text in [
        r#"args=["--user","root:SEKRIT","--password","SEKRIT SEKRIT"]"#,
        r#"args=[\"-u\", \"root:SEKRIT SEKRIT\", \"--token\", \"SEKRIT\"]"#,
        r#"args=["--user=root:SEKRIT SEKRIT","--api-key=SEKRIT SEKRIT"]"#,
        "args=['--user', 'root:SEKRIT SEKRIT', '--password', 'SEKRIT']",
        "--user 'root:SEKRIT SEKRIT' --user=root:'SEKRIT SEKRIT'",
        r#"--user "root:SEKRIT SEKRIT" -u root:SEKRIT\ SEKRIT"#,
    ] {
        let output = json!(of_log("arguments", etcd(&[&format!("E | hook: {text}")]))).to_string();
        assert!(
            output.contains("***") && !output.contains("SEKRIT"),
            "{text}: {output}"
        );
    }
}

#[test]
fn a_healed_isolation_is_no_lost_majority() {
    let dir = fresh("healed");
    let follower = [&[QUIET; 2][..], &[ELECTION; 40], &[ELECTED]].concat();
    fs::write(dir.join("n1.log"), etcd(&follower)).unwrap();
    let earlier = diagnose(&[&dir]).earlier;
    assert!(earlier[0].starts_with("no leader at n1"), "{earlier:?}");

    let missed = "W | rafthttp: health check for peer aaaaaaaaaaaaaaa1 could not connect: EOF";
    let back = "I | rafthttp: peer aaaaaaaaaaaaaaa1 became active";
    let leader = [
        &["I | raft: bbbbbbbbbbbbbbb2 became leader at term 5"][..],
        &[missed; 40],
        &[back],
    ]
    .concat();
    fs::write(dir.join("n2.log"), etcd(&leader)).unwrap();
    let earlier = diagnose(&[&dir]).earlier;
    assert!(
        earlier[0].starts_with("server-cut-off at n1"),
        "{earlier:?}"
    );
}

#[test]
fn a_server_that_is_unreachable_now_is_not_listed_as_earlier() {
    let refused = "W | rafthttp: health check for peer ccccccccccccccc3 could not connect: \
                   dial tcp 192.0.2.3:2380: connect: connection refused";
    let lost = refused.replace("connection refused", "no route to host");
    let lines = [&[refused; 40][..], &[ELECTED], &[lost.as_str(); 3]].concat();
    let diagnosis = of_log("still-away", etcd(&lines));

    assert_first(&diagnosis, "unreachable", &["192.0.2.3:2380"]);
    assert!(diagnosis.earlier.is_empty(), "{diagnosis}");
}
