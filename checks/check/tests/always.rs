//! `check run --always`, and the fields of the core.

use serde_json::Value;

use crate::command::{exit, stderr};
use crate::{json_report, run};

const WORLD: &str = "--max-timeouts 2 --max-crashes 1";

/// Options with which a search visits every state of the servers.
const PLAIN: &str = "--reduce dead --symmetry off";

/// Invariants of the TLA+ specifications of Raft by Ongaro and by etcd, under their names there.
const TRUE: [(&str, &str); 11] = [
    (
        "MoreThanOneLeader",
        "!(a.leader && b.leader) || a.term != b.term",
    ),
    (
        "Log",
        "a.log.all(e, e.index > a.commitIndex || e.index > b.commitIndex || e == b.log[e.index])",
    ),
    (
        "CommittedIsDurable",
        "!a.leader || a.commitIndex <= a.disk.lastIndex",
    ),
    (
        "ElectionSafety",
        "!a.leader || b.log.all(e, e.term != a.term || e.index <= a.lastIndex)",
    ),
    (
        "LogMatching",
        "a.log.all(e, !(e in b.log) || a.log.all(f, f.index > e.index || f in b.log))",
    ),
    (
        "QuorumLog",
        "a.committed.all(e, 2 * servers.filter(s, e in s.log).size() > servers.size())",
    ),
    (
        "LeaderCompleteness",
        "!a.leader || a.term < b.term || b.committed.all(e, e in a.log)",
    ),
    (
        "LeaderVotesQuorum",
        "!a.leader || 2 * servers.filter(s, s.term > a.term || s.term == a.term && s.votedFor == a.id).size() > servers.size()",
    ),
    (
        "VotesGranted",
        "!(b.id in a.votes) || a.term != b.term || b.committed.all(e, e in a.log)",
    ),
    (
        "CandidateTermNotInLog",
        "!a.candidate || 2 * a.votes.size() <= servers.size() || b.log.all(e, e.term != a.term)",
    ),
    ("MonotonicTerm", "a.term >= a.before.term"),
];

/// Each of these needs two servers or two terms to fail.
const FALSE: [&str; 10] = [
    "!(a.leader && b.leader)",
    "a.term + 1 >= b.term",
    "!a.leader || b.term <= a.term",
    "!a.leader || a.lastIndex >= b.lastIndex",
    "!a.leader || b.term != a.term || a.commitIndex >= b.commitIndex",
    "a.log.all(e, e.index > b.lastIndex || e == b.log[e.index])",
    "a.lastIndex >= a.before.lastIndex",
    "!a.leader || b.committed.all(e, e in a.log)",
    "a.ledTerms.size() <= 1",
    "!(a.candidate && b.candidate) || a.term != b.term",
];

/// Returns the exit code and the report of a search for these `expressions`.
fn check(name: &str, options: &str, expressions: &[&str]) -> (i32, Value) {
    let quoted: Vec<_> = expressions
        .iter()
        .map(|text| format!("--always '{text}'"))
        .collect();
    json_report(name, &format!("run {options} {}", quoted.join(" ")))
}

#[test]
fn invariants_of_the_specifications_are_verified() {
    for method in ["", PLAIN] {
        let (exit, report) = check(
            "always-true",
            &format!("{WORLD} {method}"),
            &TRUE.map(|(_, text)| text),
        );
        assert_eq!(exit, 0, "{}", report["explanation"]);

        let rows = report["properties"].as_array().unwrap().iter();
        let verified = rows.filter(|row| row["outcome"] == "true in every state");
        assert_eq!(verified.count(), TRUE.len());
    }
}

#[test]
fn false_invariants_get_a_shortest_trace_that_replays() {
    for text in FALSE {
        let steps = [WORLD, &format!("{WORLD} {PLAIN}")].map(|options| {
            let (exit, report) = check("always-false", options, &[text]);
            assert_eq!(exit, 12, "{text}");
            let trace = report["always"][0]["trace"].as_str().unwrap();
            let (exit, replay) = json_report("always-false", &format!("replay '{trace}'"));
            assert_eq!(exit, 0, "{text}");
            replay["steps"].clone()
        });
        assert_eq!(steps[0], steps[1], "{text}");
    }
}

#[test]
fn a_suite_is_checked_in_each_world_that_has_enough_servers() {
    let (exit, report) = check(
        "always-suite",
        "series",
        &["a.term == b.term || a.term != b.term"],
    );
    let count = |field: &str| report[field].as_array().unwrap().len();
    assert_eq!(exit, 0, "{}", report["explanation"]);
    assert!((1..count("checks")).contains(&count("always")));
}

#[test]
fn an_expression_about_messages_is_verified_only_if_its_search_ends() {
    let text = r#"message.kind == "none" || message.term <= 1"#;
    let small = "--servers 2 --max-term 1 --max-commands 0";
    assert_eq!(check("always-messages", small, &[text]).0, 0);
    assert_eq!(
        check("always-messages", "--max-term 1 --max-states 200", &[text]).0,
        3
    );
    assert_eq!(check("always-messages", "--servers 2", &[text]).0, 12);
}

/// Each expression can be true, and reads another kind of field.
#[test]
fn every_kind_of_field_can_be_read() {
    for (text, bounds) in [
        ("a.in_contact && a.role.leader == b.id", "--pre-vote"),
        (
            "a.commit == 1 && a.voted_for == a.id && a.disk.voted_for == a.id",
            "",
        ),
        (
            r#"a.leader && a.flow[b.id] == "Replicate" && a.in_flight[b.id] > 0"#,
            "",
        ),
        (
            "a.reads.open.index == 1 && a.open.reads.size() == 1",
            "--max-reads 1",
        ),
        ("2 in a.logged.index", "--max-reads 1 --read-mode log"),
        (
            r#"a.lease == "Until" && a.lease.Until > 0"#,
            "--max-reads 1 --read-mode lease",
        ),
        (
            "a.snapshot.last.term == 1 && a.snapshot.length > 0 && b.snapshot == null",
            "--max-compactions 1",
        ),
        (
            "a.log.changes.size() == 1 && a.log.base.index == 0",
            "--max-changes 1",
        ),
        (
            "a.before.transfer == null && a.transfer == b.id",
            "--max-transfers 1",
        ),
        ("has(a.writing)", "--disk buffered"),
    ] {
        let output = run(
            "always-fields",
            &format!("ask '{text}' {bounds} --budget 5"),
        );
        assert_eq!(exit(&output), 0, "{text}: {}", stderr(&output));
    }
}

#[test]
fn mistakes_say_what_to_do() {
    for (arguments, advice) in [
        ("run --always 'a.last.index > 0'", "`incoming.last.index`"),
        ("run --always 'a.own_mach > 0'", "did you mean `own_match`"),
        ("run --always 'a.votes == 1'", "a list of ids"),
        ("run --always 'a.term == null'", "a number"),
        (
            "run --servers 1 --always 'a.term == b.term'",
            "raise --servers",
        ),
        ("run --random --always 'a.term >= 0'", "check ask --always"),
        ("replay figure-8 --show b.term", "each server in turn"),
        ("replay figure-8 persist-vote", "add --fixed"),
    ] {
        let output = run("always-mistakes", arguments);
        assert_eq!(exit(&output), 2, "{arguments}");
        assert!(stderr(&output).contains(advice), "{}", stderr(&output));
    }
}
