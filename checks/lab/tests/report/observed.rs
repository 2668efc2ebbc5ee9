//! Reports of runs on other systems, which come from the logs on their disks and a few samples.

use std::fs;
use std::path::PathBuf;

use raftlab_lab::report::{judgements, write};
use raftlab_viewer::Verdict;
use serde_json::{Value, json};

use super::scene::{Scene, lines, us};

fn entry(index: u64, term: u64, value: &str) -> Value {
    json!({"entry": {"index": index, "term": term, "value": value, "digest": value.len()}})
}

fn state(term: u64, commit: u64) -> Value {
    json!({"state": {"term": term, "vote": null, "commit": commit}})
}

/// Returns the directory of a run in which n1 and n2 wrote this. Only one sample shows n2 as the leader.
fn run(name: &str, writes: [&[Value]; 2]) -> PathBuf {
    let mut scene = Scene::new(&["n1", "n2"], 3);
    scene.elect(1000, "n2", 2, &["n1"]);
    scene.event(1500, "n1", 2, serde_json::json!({"kind": "truncated", "from": 2}));
    let dir = scene.write(name);
    let sample = |ms: u64, server: &str, role: &str, number: u64| {
        json!({
            "at_us": us(ms), "server": server, "reachable": true, "role": role, "term": number, "commit": number,
            "last": number, "applied": number, "voters": ["n1", "n2"], "peers": [{"server": "n1", "lag": 0, "missing": 0, "restarts": 0}],
        })
    };
    let samples =
        [sample(0, "n1", "follower", 1), sample(0, "n2", "follower", 1), sample(2000, "n2", "leader", 2)];
    fs::write(dir.join("samples.jsonl"), lines(&samples)).unwrap();
    for (server, writes) in ["n1", "n2"].into_iter().zip(writes) {
        fs::write(dir.join(format!("journals/{server}.jsonl")), lines(writes)).unwrap();
    }
    dir
}

fn evidence(name: &str, writes: [&[Value]; 2]) -> String {
    let dir = run(name, writes);
    write(&dir, &judgements::judge(&dir).unwrap()).unwrap();
    fs::read_to_string(dir.join("evidence.txt")).unwrap()
}

#[test]
fn one_sample_of_a_leader_shows_a_commit() {
    let log = [entry(1, 1, "a"), entry(2, 2, "new"), state(2, 2)];
    let text = evidence("one-sample", [&log, &log]);
    assert!(text.contains("n2 in term 2: 1 ⇨ 2") && text.contains("✔ committed on a quorum"), "{text}");
}

#[test]
fn the_log_before_a_truncation_has_the_deleted_entry() {
    let old = [entry(1, 1, "a"), entry(2, 1, "lost"), entry(2, 2, "new"), state(2, 2)];
    let mut new = old.to_vec();
    new.remove(1);
    let text = evidence("before-and-after", [&old, &new]);
    let has = |row: &str, log: &str| text.lines().any(|line| line.contains(row) && line.contains(log));
    assert!(has("n1 before", "2@1 lost") && has("n1 after", "2@2 new; commitIndex 2"), "{text}");
}

#[test]
fn a_log_that_is_missing_or_cut_short_is_an_error() {
    let log = [entry(1, 1, "a"), entry(2, 2, "new"), state(2, 2)];
    let verdict = |dir: &PathBuf| {
        let verdict = write(dir, &judgements::judge(dir).unwrap()).unwrap();
        verdict.reasons.iter().find(|own| own.what == "journals").map(|own| own.verdict)
    };
    let whole = run("whole-logs", [&log, &log]);
    assert_eq!(verdict(&whole), None);
    assert_eq!(verdict(&run("short-log", [&log, &log[..1]])), Some(Verdict::Error));
    fs::remove_file(whole.join("journals/n1.jsonl")).unwrap();
    assert_eq!(verdict(&whole), Some(Verdict::Error));
}

#[test]
fn logs_that_violate_a_property_are_not_verified() {
    let dir = run("differing-logs", [&[entry(1, 1, "a")], &[entry(1, 1, "other"), entry(2, 2, "b")]]);
    assert_eq!(judgements::judge(&dir).unwrap().validation.unwrap().verdict, Verdict::Violated);
}

#[test]
fn a_snapshot_hides_no_difference() {
    let snapshot = |term: u64| json!({"snapshot": {"index": 2, "term": term}});
    let whole = [entry(1, 1, "a"), entry(2, 2, "b"), entry(3, 2, "c"), state(2, 3)];
    let text = evidence("other-snapshot", [&[snapshot(1), entry(3, 2, "c")], &whole]);
    assert!(text.contains("✗ Log Matching") && text.contains("✗ State Machine Safety"), "{text}");
    let text = evidence("replaced-commit", [&[entry(1, 2, "z"), state(2, 1), snapshot(2)], &whole]);
    assert!(text.contains("✗ State Machine Safety"), "{text}");
    let stale = [entry(1, 1, "a"), entry(2, 1, "lost"), snapshot(2), entry(3, 2, "c"), state(2, 3)];
    let text = evidence("same-snapshot", [&stale, &whole]);
    assert!(text.contains("✔ Log Matching") && text.contains("✔ State Machine Safety"), "{text}");
    let digests: Vec<_> = text.lines().filter_map(|line| line.split_once(", digest ")).collect();
    assert_eq!(digests[0].1, digests[1].1);
}
