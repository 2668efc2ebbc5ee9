//! Pages of raftlab's metrics, and missing, empty and damaged input.

use std::fs;
use std::path::Path;

use raftlab_common::{Failure, exit};
use raftlab_diagnose::{Health, MONITORING};
use raftlab_monitoring::System;

use super::{diagnose, fresh, gather};

const SAMPLE: &str =
    r#"{"at_us":1,"server":"n1","reachable":true,"role":"leader","term":1,"commit":0}"#;

/// Returns the message of the error about a damaged source.
fn damage(path: &Path) -> String {
    match gather(&[path]) {
        Err(Failure {
            exit: exit::DATA,
            message,
        }) => message,
        other => panic!("{}: {:?}", path.display(), other.err()),
    }
}

#[test]
fn a_recording_must_be_complete() {
    let dir = fresh("recording");
    assert!(damage(&dir).contains("no files"));

    let recording = |samples: &str, events: &str| {
        format!("{{\"samples\":[{samples}],\n\"events\":[{events}],\"load\":[]}}")
    };
    for (text, expected) in [
        (String::new(), "monitoring.json: EOF"),
        (recording("", ""), "no server was scraped"),
        (
            recording(SAMPLE, "")[..40].to_string(),
            "monitoring.json: EOF",
        ),
        (recording(SAMPLE, "{\"at_us\":1}"), "line 2"),
        (
            recording(r#"{"at_us":2,"server":"n1","reachable":true}"#, ""),
            "lacks its role or term",
        ),
    ] {
        fs::write(dir.join(MONITORING), text).unwrap();
        assert!(damage(&dir).contains(expected), "{}", damage(&dir));
    }

    fs::write(dir.join(MONITORING), recording(SAMPLE, "")).unwrap();
    assert!(gather(&[&dir]).is_ok(), "events and load may be empty");
}

#[test]
fn damaged_files_are_errors() {
    let dir = fresh("damaged");
    let page = "# HELP\netcd_server_has_leader 1\netcd_server_is_leader 1";
    let range = "{\"status\":\"success\",\"data\":{\"resultType\":\"matrix\",\n\"result\":[{\"metr";
    let computed =
        "{\"status\":\"success\",\"data\":{\"result\":[{\"metric\":{},\"values\":[[1,\"1\"]]}]}}";
    let log = r#"{"level":"info","ts":"2026-01-31T12:00:00Z","msg":"a1 became leader at term 2"}"#;
    for (name, text, expected) in [
        ("n1.prom", "", "n1.prom: empty"),
        (
            "n1.prom",
            "# TYPE raftlab_term gauge\nraftlab_term 1\n",
            "n1.prom: truncated in line 2",
        ),
        ("n1.prom", "up 0\n", "does not mean that a server is down"),
        ("n1.prom", "up 1\n# EOF\n", "no metrics of etcd or raftlab"),
        ("n1.prom", page, "n1.prom: truncated in line 3"),
        ("range.json", range, "range.json: not a complete answer"),
        (
            "rate.json",
            computed,
            "rate.json: a series without __name__",
        ),
        (
            "notes.txt",
            "Buy milk.\n",
            "notes.txt: this is no page of metrics",
        ),
        (
            "n1.log",
            "etcdserver: mvcc: database space exceeded\n",
            "any log but etcd's own",
        ),
        ("n1.log", log, "a log alone is not enough"),
        (
            "n1.prom",
            "consul_raft_apply 1\n",
            "the only systems that are supported",
        ),
    ] {
        let path = dir.join(name);
        fs::write(&path, text).unwrap();
        assert!(damage(&path).contains(expected), "{}", damage(&path));
    }
}

#[test]
fn an_unknown_source_is_an_error() {
    assert!(damage(Path::new("no/such/thing")).contains("no/such/thing"));
    let unreachable = gather(&[Path::new("127.0.0.1:1")]);
    assert!(
        matches!(unreachable, Err(Failure { exit: exit::UNREACHABLE, message }) if message.contains("127.0.0.1:1"))
    );
}

#[test]
fn a_page_of_raftlab_names_its_server_by_its_peers() {
    let path = fresh("page").join("metrics.prom");
    let page = "raftlab_role{role=\"leader\"} 1\nraftlab_term 2\nraftlab_config_index 0\n\
        raftlab_member{server=\"n1\",standing=\"voter\"} 1\nraftlab_member{server=\"n2\",standing=\"voter\"} 1\n\
        raftlab_peer_heard_age_seconds{to=\"n1\"} 0.01\n# EOF\n";
    fs::write(&path, page).unwrap();
    let diagnosis = diagnose(&[&path]);
    assert_eq!(
        (diagnosis.system, diagnosis.health),
        (System::Raftlab, Health::NoFault),
        "{diagnosis}"
    );
    assert!(diagnosis.symptoms[0].text.starts_with("n2 "), "{diagnosis}");
}
