//! `check replay --fixed`. Enabling the rule of a trace stands for a fix of the core.

use std::fs;

use raftlab_traces::gallery;

use crate::command::{check, exit, json, scratch, stdout};

/// Returns the trace of a rule, as it is replayed on a core that has the rule.
fn with_rule(name: &str) -> String {
    let trace = gallery::trace(name).unwrap();
    let rule = trace
        .lines()
        .find(|line| line.starts_with("rule "))
        .unwrap();
    trace.replace(rule, "rule none")
}

#[test]
fn the_exit_code_tells_a_bug_that_is_back_from_a_file_that_cannot_be_read() {
    let fixed = with_rule("commit-never-falls");
    let (cut, _) = fixed.rsplit_once("\n> ").unwrap();
    for (name, text) in [
        ("fixed", fixed.as_str()),
        ("lost", &with_rule("persist-vote")),
        ("back", gallery::trace("persist-vote").unwrap()),
        ("cut", cut),
        ("garbage", "hello"),
    ] {
        fs::write(scratch("fixed").join(format!("{name}.trace")), text).unwrap();
    }

    for (names, code, outcomes) in [
        ("fixed", 0, "fixed"),
        ("fixed lost", 0, "fixed lost-step"),
        ("fixed back", 12, "fixed back"),
        ("garbage fixed", 65, "unreadable fixed"),
        ("cut", 65, "unreadable"),
        ("missing", 74, "unreadable"),
        ("garbage back", 12, "unreadable back"),
    ] {
        let files: Vec<_> = names
            .split(' ')
            .map(|name| format!("{name}.trace"))
            .collect();
        let mut arguments = vec!["replay", "--fixed", "-w", "json"];
        arguments.extend(files.iter().map(String::as_str));
        let output = check("fixed", &arguments);

        let report = json(&output);
        let rows = report["traces"].as_array().unwrap().iter();
        let found: Vec<_> = rows.map(|row| row["outcome"].as_str().unwrap()).collect();
        assert_eq!(
            (exit(&output), found.join(" ")),
            (code, outcomes.into()),
            "{names}"
        );
    }

    let text = stdout(&check("fixed", &["replay", "--fixed", "lost.trace"]));
    assert!(
        text.contains("possible there") && text.contains("n3@1 → n1 RequestVote"),
        "{text}"
    );
}

#[test]
fn an_own_invariant_is_back_if_it_is_false_after_any_step() {
    let search = ["run", "--always", "a.term < 2", "--dir", "out"];
    assert_eq!(exit(&check("fixed-own", &search)), 12);

    // The trace has two timeouts, and the last expression is false only between them.
    let trace = fs::read_to_string(scratch("fixed-own").join("out/always.trace")).unwrap();
    for (expression, code) in [
        ("a.term < 2", 12),
        ("a.term < 3", 0),
        ("a.term != 1", 12),
        ("a.gone < 2", 65),
    ] {
        let edited = trace.replace("always: a.term < 2", &format!("always: {expression}"));
        fs::write(scratch("fixed-own").join("edited.trace"), edited).unwrap();
        let output = check("fixed-own", &["replay", "--fixed", "edited.trace"]);
        assert_eq!(exit(&output), code, "{expression}");
    }
}
