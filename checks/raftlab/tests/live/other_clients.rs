//! Writes that are not in the history of a run: a correct cluster is not violated, and a stale read is still found.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use raftlab::live::directory;
use raftlab_runner::judge::Check;
use raftlab_runner::{Report, Verdict};
use raftlab_workload::operation::Outcome;

use super::support::{
    FAST, Lab, all_output, changes, fresh_dir, lab, run_lab, verdict_of, wait_until,
};

const PATIENCE: Duration = Duration::from_secs(120);

/// Returns the addresses of a run's servers for clients.
fn endpoints(run: &Path) -> Vec<String> {
    directory::load(run)
        .expect("a record")
        .servers
        .values()
        .flatten()
        .map(ToString::to_string)
        .collect()
}

/// Sends a request as `curl` does, until one of the servers accepts it.
fn post(endpoints: &[String], path: &str, body: &str) {
    let is_accepted = |endpoint: &String| {
        let head = format!(
            "POST {path} HTTP/1.0\r\nHost: {endpoint}\r\nContent-Length: {}",
            body.len()
        );
        let mut response = String::new();
        if let Ok(mut stream) = TcpStream::connect(endpoint)
            && write!(stream, "{head}\r\n\r\n{body}").is_ok()
        {
            let _ = stream.read_to_string(&mut response);
        }
        response.split(' ').nth(1) == Some("200")
    };
    assert!(
        wait_until(PATIENCE, || endpoints.iter().any(is_accepted)),
        "{body}"
    );
}

/// A run's history has only the lab's own operations, such as `raftlab get` and those of a load. If another client
/// writes, these read values that nothing in the history explains. That must not be reported as a violation.
#[test]
#[ignore = "slow"]
fn no_writer_makes_a_correct_cluster_violated() {
    let cluster = Lab::up_with(
        "writers",
        &[&FAST[..], &["--set", "snapshot-count=100"]].concat(),
    );
    let addresses = endpoints(&cluster.dir);
    let other_client = |line: &str| {
        cluster.run_ok(&[&["client"], &line.split(' ').collect::<Vec<_>>()[..]].concat())
    };
    let put_with_endpoints = format!("--endpoints {} put a 1", addresses.join(","));

    // Write with `raftlab client` in several ways, and let the lab read each result.
    for (line, value) in [
        ("put a 1", "1"),
        ("cas a 2 --expected 1", "2"),
        ("put a 3 --no-session", "3"),
        (&put_with_endpoints, "1"),
    ] {
        other_client(line);
        assert_eq!(cluster.run_ok(&["get", "a"]).trim(), value);
    }

    other_client("del a");
    cluster.run_ok(&["get", "a"]);

    // During a load, overwrite one of its two keys over plain HTTP, always with the same value, and delete the other.
    let load = ["do", "load 4 clients for 2s keys 2 rate 300"];
    let mut load_process = lab(cluster.home(), &load)
        .stdout(Stdio::null())
        .spawn()
        .expect("raftlab load starts");
    while load_process.try_wait().expect("a process").is_none() {
        post(
            &addresses,
            "/v1/kv",
            r#"{"op":"put","key":"load/0","value":"same"}"#,
        );
        other_client("del load/1");
    }

    // After a restart, write a value that the key has had before.
    cluster.run_ok(&["kill", "leader"]);
    cluster.run_ok(&["start", "all"]);
    post(
        &addresses,
        "/v1/kv",
        r#"{"op":"put","key":"a","value":"3"}"#,
    );
    assert_eq!(cluster.run_ok(&["get", "a"]).trim(), "3");

    // `down` succeeds only if its checks pass. The events for the viewer must not show a violation either.
    cluster.run_ok(&["down"]);
    let stream = directory::judge(&cluster.dir).expect("a run").stream();
    assert!(stream.events.iter().all(|event| event.violation.is_none()));
}

#[test]
fn without_journals_a_strange_read_is_undecided() {
    let cluster = Lab::up_with("unrecorded", &[&["--no-record"], &FAST[..]].concat());
    for line in [
        &["put", "a", "1"][..],
        &["client", "del", "a"],
        &["get", "a"],
    ] {
        cluster.run_ok(line);
    }
    cluster.run(&["down"]);
    assert_eq!(
        verdict_of(&cluster.dir, &Check::Linearizability),
        Verdict::Incomplete
    );
}

#[test]
#[ignore = "slow"]
fn a_stale_read_is_found_whoever_wrote_the_newer_value() {
    for (name, newer) in [
        ("put", r#"{"op":"put","key":"a","value":"2"}"#),
        ("delete", r#"{"op":"delete","key":"a"}"#),
    ] {
        let cluster = Lab::up_with(&format!("stale-{name}"), &["--set", "read-mode=lease"]);
        let all = endpoints(&cluster.dir);
        cluster.run_ok(&["move-leader", "n1"]);
        cluster.run_ok(&["put", "a", "1"]);
        // The lease begins with a round of heartbeats, which a read waits for.
        cluster.run_ok(&["get", "a"]);
        cluster.run_ok(&["skew", "n1", "1%"]);
        cluster.run_ok(&["isolate", "n1"]);

        let leads = || {
            cluster.status()["servers"].as_array().expect("servers")[1..]
                .iter()
                .any(|server| server["role"].to_string().starts_with("\"leader"))
        };
        assert!(wait_until(PATIENCE, leads));
        post(&all[1..], "/v1/kv", newer);
        assert_eq!(cluster.run_ok(&["get", "a", "to", "n1"]).trim(), "1");

        let down = cluster.run(&["down"]);
        assert_eq!(down.status.code(), Some(12), "{}", all_output(&down));
        let page = directory::judge(&cluster.dir).expect("a run").stream();
        assert!(page.events.iter().any(|event| event.violation.is_some()));
    }
}

/// Checks that on the system `on`, writes of other clients cause no false violation, and hide no stale read.
///
/// The scenario sets a and b to 1. Then `writes`, HTTP requests as a path and a body, must set a to 2, delete b, and
/// set c to 3, in that order. The scenario waits for c, and reads all three keys.
fn check_system(on: &str, writes: [(&str, &str); 3]) {
    let home = fresh_dir(&format!("writers-{on}"));
    let script = "up 3\nput a 1 as a\nput b 1 as b\nexpect a done within 30s\nexpect b done within 30s\nwait 2s\n\
                  pause follower 1ms\nexpect c = 3 on all within 60s\nwait 2s\nget a as a\nget b as b\nget c as c\n\
                  expect a reads 2 within 30s\nexpect b reads nothing within 30s\nexpect c reads 3 within 30s\n";
    fs::create_dir_all(&home).expect("a directory");
    fs::write(home.join("own.scenario"), script).expect("a file");

    let run = home.join("run");
    let arguments = ["run", "own.scenario", "--on", on, "--dir", "run"];
    let output = std::thread::scope(|scope| {
        scope.spawn(|| {
            // The scenario's `pause` is only a signal: it is the first change in the record, after a and b are set.
            let is_ready = || changes(&run) > 0;
            assert!(wait_until(PATIENCE, is_ready));
            for (path, body) in writes {
                post(&endpoints(&run), path, body);
            }
        });
        run_lab(&home, &arguments)
    });
    assert_eq!(
        verdict_of(&run, &Check::Linearizability),
        Verdict::Passed,
        "{}",
        all_output(&output)
    );

    // Forge the read of a, and then that of b, to return the overwritten value 1. Each must be a violation.
    for read in [Outcome::Read(Some("2".into())), Outcome::Read(None)] {
        let mut record = directory::load(&run).expect("a record");
        let forged = record
            .history
            .iter_mut()
            .find(|operation| operation.outcome == read)
            .expect("the read");
        forged.outcome = Outcome::Read(Some("1".into()));
        let journals = directory::journals(&run, &record).expect("journals");
        assert_eq!(
            Report::new(record, &journals)
                .history
                .expect("a result")
                .verdict,
            Verdict::Violated,
            "{read:?}"
        );
    }
}

#[test]
#[ignore = "needs etcd and strace"]
fn other_clients_write_to_etcd() {
    // In base64, a is YQ==, b is Yg==, c is Yw==, 2 is Mg== and 3 is Mw==.
    let put = ("/v3/kv/put", r#"{"key":"YQ==","value":"Mg=="}"#);
    let range = ("/v3/kv/deleterange", r#"{"key":"YWE=","range_end":"Yw=="}"#);
    let transaction = (
        "/v3/kv/txn",
        r#"{"success":[{"request_put":{"key":"eg=="}},{"request_put":{"key":"Yw==","value":"Mw=="}}]}"#,
    );
    check_system("etcd", [put, range, transaction]);
}

#[test]
#[ignore = "needs Go, hashicorp/raft and strace"]
fn other_clients_write_to_hashicorp_raft() {
    let writes = [
        r#"{"op":"put","key":"a","value":"2"}"#,
        r#"{"op":"delete","key":"b"}"#,
        r#"{"op":"cas","key":"c","expected":null,"value":"3"}"#,
    ];
    check_system("hashicorp", writes.map(|body| ("/v1/kv", body)));
}
