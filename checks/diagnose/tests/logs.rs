//! Logs in every wrapping, causes and their consequences, and logs without a known cause.

use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use raftlab_diagnose::{Diagnosis, Health};
use raftlab_observe::System;
use serde_json::json;

use super::{assert_first, assert_golden, diagnose, fresh, gather, named};

/// One error in the plain and the JSON format of etcd, and in those of HashiCorp's servers.
const LINES: [&str; 4] = [
    r#"{"level":"warn","ts":"2026-01-10T10:00:01.000Z","caller":"wal/wal.go:1","msg":"failed to save","error":"write 0.wal: no space left on device"}"#,
    "2026-01-10 10:00:01.000000 W | wal: failed to save: write 0.wal: no space left on device",
    "2026-01-10T10:00:01.000+0100 [ERROR] agent.server.raft: failed to commit logs: error=\"no space left on device\"",
    r#"{"@level":"error","@message":"failed to commit logs","@module":"nomad.raft","@timestamp":"2026-01-10T10:00:01.0Z","error":"no space left on device"}"#,
];

/// Wrappings of a line, which `{}` stands for, and the server that they name.
const WRAPPINGS: [(&str, &str); 19] = [
    ("{}", "file"),
    ("Jan 10 10:00:01 db7 etcd[12]: {}", "db7"),
    ("Jan  9 10:00:01.123456 db7 k3s: {}", "db7"),
    ("janv. 10 10:00:01 db7 rke2[12]: {}", "db7"),
    ("2026-01-10T10:00:01+0100 db7 consul[12]: {}", "db7"),
    (
        "2026-01-10T10:00:01.123456+01:00 db7 docker/etcd: {}",
        "db7",
    ),
    ("Sat 2026-01-10 10:00:01 CET db7 etcd[12]: {}", "db7"),
    ("[  123.456789] db7 etcd[12]: {}", "db7"),
    ("<30>1 2026-01-10T10:00:01Z db7 etcd 12 - - {}", "db7"),
    (
        "__CURSOR=s=1\n__REALTIME_TIMESTAMP=1768039201000000\n_HOSTNAME=db7\nMESSAGE={}\n",
        "db7",
    ),
    ("2026-01-10T10:00:01.123456789Z stderr F {}", "file"),
    ("2026-01-10T10:00:01.123456789Z {}", "file"),
    ("[pod/etcd-0/etcd] {}", "etcd-0"),
    (
        "[pod/etcd-0/etcd] 2026-01-10T10:00:01.123456789Z {}",
        "etcd-0",
    ),
    ("etcd-1  | {}", "etcd-1"),
    ("\x1b[36mconsul_1  |\x1b[0m {}\r", "consul_1"),
    ("10.5.0.2: {}", "10.5.0.2"),
    (
        "10.5.0.2: user: warning: [2026-01-10T10:00:01.1Z]: {}",
        "10.5.0.2",
    ),
    ("==> db7 <==\n{}", "db7"),
];

pub fn of_log(name: &str, text: impl AsRef<[u8]>) -> Diagnosis {
    let path = fresh(name).join("file.log");
    fs::write(&path, text).unwrap();
    diagnose(&[&path])
}

/// Returns a log in etcd's plain format, with one line in each second.
pub fn etcd(lines: &[&str]) -> String {
    let mut log = String::new();
    for (index, line) in lines.iter().enumerate() {
        let minute = index / 60;
        let second = index % 60;
        writeln!(log, "2026-01-10 10:{minute:02}:{second:02}.000000 {line}").unwrap();
    }
    log
}

#[test]
fn every_format_in_every_wrapping() {
    for line in LINES {
        let docker =
            json!({"log": format!("{line}\n"), "stream": "stderr", "time": "2026-01-10T10:00:01Z"});
        let journal = json!({"MESSAGE": line, "_HOSTNAME": "db7", "__REALTIME_TIMESTAMP": "1768039201000000"});
        let wrapped = WRAPPINGS.map(|(wrapping, server)| (wrapping.replace("{}", line), server));
        for (text, server) in wrapped
            .into_iter()
            .chain([(docker.to_string(), "file"), (journal.to_string(), "db7")])
        {
            let diagnosis = of_log("wrappings", &text);
            assert_first(&diagnosis, "disk-full", &[server]);
            assert!(
                diagnosis.read[0].ends_with(" 0 not understood"),
                "{text}: {diagnosis}"
            );
            // The level is found only if every wrapping was taken off.
            assert_eq!(diagnosis.errors.len(), 1, "{text}");
        }
    }
}

#[test]
fn gzip_and_a_line_that_a_pager_cut_off() {
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    packed.write_all(LINES[1].as_bytes()).unwrap();
    let packed = packed.finish().unwrap();
    assert_first(&of_log("gzip", &packed), "disk-full", &["file"]);
    assert_first(
        &of_log("cut", &LINES[0][..LINES[0].len() - 2]),
        "disk-full",
        &["file"],
    );
    let path = fresh("gzip").join("n1.log.gz");
    fs::write(&path, &packed[..packed.len() / 2]).unwrap();
    assert!(gather(&[&path]).is_err());
}

#[test]
fn the_lines_of_other_programs_are_no_evidence() {
    let diagnosis = of_log(
        "foreign",
        "Jan 10 10:00:01 n1 k3s[1]: E0110 10:00:01.000000 1 authentication.go:63] x509: certificate has expired\n\
         Jan 10 10:00:01 n1 nginx[2]: bind: address already in use\n\
         Jan 10 10:00:01 n1 kernel: Out of memory: Killed process 7 (java)\n\
         Jan 10 10:00:02 n1 k3s[1]: {\"level\":\"info\",\"ts\":1768039202.5,\"msg\":\"saved snapshot\"}\n\
         what is this\n",
    );
    // Only a log in which nothing at all shows gets this answer.
    assert!(
        diagnosis.conclusion.starts_with("undecided: too few lines"),
        "{diagnosis}"
    );
    assert_eq!(
        diagnosis.read,
        ["file.log: 5 lines, 1 not understood, 3 of other programs"]
    );

    let killed = "Jan 10 10:00:01 n1 kernel: Out of memory: Killed process 7 (vault)\n";
    let diagnosis = of_log("foreign", killed);
    assert_first(&diagnosis, "out-of-memory", &["n1"]);
    assert_eq!(diagnosis.system, Some(System::Vault));
}

#[test]
fn the_words_of_clients_and_jobs_are_no_evidence() {
    for line in [
        "W | etcdserver: request \"put:<key:\"/alarm CORRUPT: crc mismatch\" >\" failed",
        "[ERROR] raft: lease renewal: unexpected EOF",
        "[ERROR] client.alloc_runner.task_runner: listen tcp :8080: bind: address already in use",
        "[WARN]  agent: Check is now critical: x509: certificate has expired",
        "n1 kernel: Out of memory: Killed process 7 (consul-template)",
    ] {
        assert!(named(&of_log("words", etcd(&[line]))).is_empty(), "{line}");
    }
}

#[test]
fn journald_with_colors_and_a_fatal_line_of_any_program() {
    let colored = json!({"MESSAGE": format!("\x1b[31m{}", LINES[1]).as_bytes()});
    assert_eq!(named(&of_log("bytes", colored.to_string())), ["disk-full"]);
    let tagged =
        "Jan 10 10:00:01 n1 0123abcd[1]: panic: tocommit(55) is out of range [lastIndex(0)]";
    assert_eq!(named(&of_log("bytes", tagged)), ["data-lost"]);
}

#[test]
fn a_file_that_cannot_be_read_does_not_spoil_the_others() {
    let dir = fresh("spoil");
    let mut packed = GzEncoder::new(Vec::new(), Compression::none());
    packed
        .write_all(format!("{}\n", LINES[1]).repeat(200).as_bytes())
        .unwrap();
    fs::write(dir.join("n1.log.gz"), &packed.finish().unwrap()[..15_000]).unwrap();
    fs::write(dir.join("notes.txt"), "Buy milk.\n").unwrap();

    let diagnosis = diagnose(&[&dir]);
    assert_first(&diagnosis, "disk-full", &["n1"]);
    assert!(
        diagnosis.read[0].contains("cut off") && diagnosis.to_string().contains("notes.txt"),
        "{diagnosis}"
    );
}

const ELECTION: &str = "I | raft: aaaaaaaaaaaaaaa1 is starting a new election at term 5";
const ELECTED: &str =
    "I | raft: raft.node: aaaaaaaaaaaaaaa1 elected leader bbbbbbbbbbbbbbb2 at term 6";
const REFUSED: &str = "W | rafthttp: health check for peer ccccccccccccccc3 could not connect: dial tcp 192.0.2.3:2380: connect: connection refused";

#[test]
fn a_cause_comes_before_its_consequence() {
    let expired = "W | rafthttp: health check for peer bbbbbbbbbbbbbbb2 could not connect: x509: certificate has expired";
    let diagnosis = of_log(
        "consequence",
        etcd(&[ELECTION, ELECTION, ELECTION, expired]),
    );
    assert_eq!(
        diagnosis.conclusion,
        "certificate-expired at file (likely), therefore majority-lost"
    );
}

#[test]
fn a_certificate_from_the_future_is_a_wrong_clock() {
    let line = "W | embed: x509: certificate has expired or is not yet valid: current time 2020 is before 2026";
    assert_eq!(named(&of_log("future", etcd(&[line]))), ["wrong-clock"]);
}

#[test]
fn a_cause_that_has_ended_is_not_named() {
    let back = "I | rafthttp: peer ccccccccccccccc3 became active";
    let other = "I | rafthttp: peer bbbbbbbbbbbbbbb2 became active";
    let calm = ["I | mvcc: finished compaction"; 30];
    let after_calm = |lines: &[&str]| of_log("ended", etcd(&[&calm[..], lines].concat()));

    assert_eq!(
        after_calm(&[ELECTION, ELECTION, ELECTION, REFUSED, ELECTED]).conclusion,
        "no fault in this data"
    );
    assert_first(
        &of_log(
            "ended",
            etcd(&[&[ELECTED][..], &[REFUSED; 9], &[other]].concat()),
        ),
        "server-down",
        &["192.0.2.3:2380"],
    );
    assert_eq!(
        after_calm(&[back, REFUSED]).health,
        Health::NoFault,
        "the prober lags"
    );

    let long = [&[REFUSED; 100][..], &[back]].concat();
    let conclusion = "no fault at the end of this data. Earlier: server-down at 192.0.2.3:2380, last at 2026-01-10 10:01:39";
    assert_eq!(of_log("ended", etcd(&long)).conclusion, conclusion);
}

#[test]
fn requests_that_wait_for_a_defragmentation_are_no_slow_disk() {
    let slow = "W | etcdserver: request with result \"size:5\" took too long (4.2s) to execute";
    assert_eq!(named(&of_log("defrag", etcd(&[slow; 3]))), ["slow-disk"]);
    let diagnosis = of_log(
        "defrag",
        etcd(&[
            "N | v3rpc: finished defragmenting the storage backend",
            slow,
            slow,
            slow,
        ]),
    );
    assert_eq!(
        diagnosis.conclusion,
        "no fault in this data. Planned work: a defragmentation of file"
    );
}

#[test]
fn a_message_that_stopped_long_ago_is_not_named() {
    let old = "2026-01-01 10:00:00.000000 W | wal: sync duration of 2s, expected less than 1s\n";
    let diagnosis = of_log(
        "old",
        old.to_string() + &etcd(&vec!["I | mvcc: finished compaction"; 1100]),
    );
    assert_eq!(
        (diagnosis.health, diagnosis.earlier.len()),
        (Health::NoFault, 1),
        "{diagnosis}"
    );
}

#[test]
fn voters_that_gossip_does_not_know_are_stale() {
    let log = |running: u8| {
        format!(
            "2026/01/10 10:00:01 [INFO] consul: Adding LAN server a (Addr: tcp/192.0.2.1:8300) (DC: dc1)\n\
             2026/01/10 10:00:01 [INFO] consul: Adding LAN server b (Addr: tcp/192.0.2.{running}:8300) (DC: dc1)\n\
             2026/01/10 10:00:02 [WARN] raft: Election timeout reached, restarting election\n\
             2026/01/10 10:00:02 [ERR] raft: Failed to make RequestVote RPC to {{Voter x 192.0.2.9:8300}}: connection refused\n"
        )
    };
    assert_first(
        &of_log("stale", log(2)),
        "stale-voters",
        &["192.0.2.9:8300"],
    );
    assert_first(
        &of_log("stale", log(9)),
        "majority-lost",
        &["192.0.2.9:8300"],
    );
}

/// The kinds that the first two rounds of public reports showed to be missing, in words of our own.
#[test]
fn old_addresses_short_elections_and_unfit_storage() {
    let asks = "I | raft: aaaaaaaaaaaaaaa1 [logterm: 7, index: 9] sent MsgPreVote request to bbbbbbbbbbbbbbb2 at term 7";
    let stored = "[INFO] raft: Initial configuration (index=1): [{Suffrage:Voter ID:a Address:192.0.2.1:8300}]";
    let moved =
        "[INFO] raft: Node at 192.0.2.7:8300 [Candidate] entering Candidate state in term 9";
    for (lines, cause) in [
        (
            &["[DEBUG] raft: Failed to contact 192.0.2.9:4647 in 90h2m3s"][..],
            "stale-voters",
        ),
        (
            &[
                "[ERR] raft: Failed to heartbeat to 192.0.2.9:4647: dial tcp 192.0.2.9:4647: no route to host",
            ],
            "stale-voters",
        ),
        (&[ELECTION, asks], "majority-lost"),
        (
            &["==> Error starting agent: Failed to start Raft: mmap too large"],
            "data-damaged",
        ),
        (
            &["Error initializing storage of type raft: failed to create fsm: invalid argument"],
            "unfit-file-system",
        ),
        (
            &["n1 kernel: Task in /docker/a killed as a result of limit of /docker/a"],
            "out-of-memory",
        ),
        (
            &["==> CRITICAL: Permission denied for data folder at /var/lib/consul"],
            "no-permission",
        ),
        (
            &["* cannot use unspecified IP with raft storage: 0.0.0.0:8201"],
            "address-unusable",
        ),
        (
            &["[vault] [ERROR] failed to heartbeat to: peer=192.0.2.9:8201 dial tcp: i/o timeout"],
            "stale-voters",
        ),
        (
            &[stored, moved, "[ERR] agent: No cluster leader"],
            "address-changed",
        ),
    ] {
        assert_eq!(
            named(&of_log("kinds", etcd(lines))).first(),
            Some(&cause),
            "{lines:?}"
        );
    }
}

#[test]
fn one_sign_is_enough_in_an_excerpt_but_not_in_a_whole_log() {
    let sign = "I | embed: rejected connection (error \"remote error: tls: bad certificate\")";
    assert_eq!(
        named(&of_log("excerpt", etcd(&[sign]))),
        ["certificate-wrong"]
    );
    let whole = [&["I | mvcc: finished compaction"; 50][..], &[sign]].concat();
    assert_eq!(of_log("excerpt", etcd(&whole)).health, Health::Undecided);
}

#[test]
fn without_a_known_cause_the_errors_are_summed_up() {
    let lines = [
        "I | raft: aaaaaaaaaaaaaaa1 became leader at term 2",
        "E | mvcc: widget 17 is upside down",
        "W | mvcc: the moon is full",
        "E | mvcc: widget 18 is upside down",
        "I | raft: raft.node: aaaaaaaaaaaaaaa1 changed leader from aaaaaaaaaaaaaaa1 to bbbbbbbbbbbbbbb2 at term 3",
    ];
    let diagnosis = of_log(
        "unknown",
        etcd(&lines) + "panic: runtime error: index out of range\n\tmain.go:12\n",
    );
    assert_eq!(diagnosis.health, Health::Undecided);
    assert_golden(&diagnosis, "no-known-cause");
}

#[test]
fn secrets_in_a_log_are_not_printed() {
    for secret in [
        "token=abcSECRETabc",
        "GET /v1/kv?token=abcSECRETabc&x=1",
        "X-Vault-Token: abcSECRETabc",
        "Authorization: Bearer abcSECRETabc",
        "\"password\":\"abcSECRETabc\"",
        "https://root:abcSECRETabc@db7:2379",
        "\"secret_key\" : \"two SECRET words\"",
        "AWS_SECRET_ACCESS_KEY=SECRET",
        "root:a/SECRET@tcp(db7)",
        "/v1/acl/token/SECRET",
        "api_key=SECRET",
        "apiKey: SECRET",
        "passphrase=\"two SECRET words\"",
        "passphrase='two SECRET words'",
        "password=\"a\\\"SECRET\"",
        "password=a,b&SECRET",
        "password = SECRET",
        "pin=SECRET db_pass=SECRET key=SECRET credentials=SECRET",
        "etcdctl --user root:SECRET",
        "etcdctl --user=root:SECRET",
        "ETCDCTL_USER='root:SECRET'",
        "curl -u root:SECRET",
        "consul members -token SECRET",
        "backup --api-key SECRET",
        "https://root:a@SECRET@db7",
        "unseal_keys_b64=[SECRET SECRET]",
        "-----BEGIN EC PRIVATE KEY----- SECRET",
        "hvs.abcSECRETabcabcabcabcabcabc",
    ] {
        let diagnosis = of_log(
            "secrets",
            etcd(&[&format!("C | etcdmain: cannot do it with {secret} today")]),
        );
        let output = format!("{diagnosis} {}", json!(diagnosis));
        assert!(
            output.contains("cannot do it") && !output.replace("AWS_SECRET", "").contains("SECRET"),
            "{output}"
        );
    }

    let line = json!({"level": "error", "caller": "etcdmain/a.go:1", "msg": "no", "passphrase": "two SECRET words"});
    let output = json!(of_log("secrets", line.to_string())).to_string();
    assert!(
        output.contains("passphrase=***") && !output.contains("SECRET"),
        "{output}"
    );
}

#[test]
fn binary_and_hostile_files_are_errors() {
    let noise: Vec<u8> = (0..9000_u32)
        .map(|index| index.wrapping_mul(2_654_435_761).to_be_bytes()[0])
        .collect();
    for (bytes, expected) in [
        (noise, "binary data"),
        (b"LPKSHHRH\0\0".to_vec(), "journalctl --file"),
        (b"\x28\xb5\x2f\xfd\0".to_vec(), "zstdcat"),
        (vec![b'a'; 17 << 20], "a line is longer than 16 MB"),
        (vec![0; 100_000], "neither metrics nor a log"),
        (
            "{\"log\":".repeat(5000).into_bytes(),
            "neither metrics nor a log",
        ),
    ] {
        let path = fresh("hostile").join("n1.log");
        fs::write(&path, bytes).unwrap();
        let failure = gather(&[&path]).err().expect(expected);
        assert!(failure.message.contains(expected), "{failure}");
    }
}

#[test]
fn absurd_times_and_terms_do_no_harm() {
    let log = "9999-12-30 23:59:59.0 I | raft: a became leader at term 18446744073709551615\n\
               0000-00-00 99:99:99.0 I | raft: b became leader at term 0\n\
               {\"ts\":1e308,\"msg\":\"became leader at term\"}\n\
               {\"ts\":-1,\"msg\":\"é elected leader\"}\n";
    assert!(named(&of_log("absurd", log)).is_empty());
}
