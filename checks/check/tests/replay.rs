//! What `check replay` says of stored traces: as they were written, as editors save them, and after the core has changed.

use std::fs;

use raftlab_testing::saved_forms;
use serde_json::json;

use crate::command::{exit, json, stderr};
use crate::files::{check_in, with_stored_files};

const GOOD: &str = include_str!("stored/0.7.0/persist-vote.trace");

#[test]
fn the_traces_of_version_0_7_0_reproduce() {
    let dir = with_stored_files("stored-traces");
    for (file, property, steps) in [
        ("persist-vote.trace", "Election Safety", 7),
        ("random.trace", "Leader Completeness", 18),
        (
            "commit-is-announced.trace",
            "followers learn of a commit",
            0,
        ),
        ("history.trace", "nothing", 5),
        ("results/answer.trace", "nothing", 6),
    ] {
        let report = json(&check_in(&dir, &format!("replay {file} -w json")));
        let found = [&report["reproduced"], &report["property"], &report["steps"]];
        assert_eq!(
            found,
            [&json!(true), &json!(property), &json!(steps)],
            "{file}"
        );
    }
}

#[test]
fn a_trace_looks_the_same_however_it_is_saved() {
    let dir = with_stored_files("saved-traces");
    for file in ["persist-vote.trace", "results/answer.trace"] {
        let replay = || check_in(&dir, &format!("replay {file}"));
        let expected = replay();
        let text = fs::read_to_string(dir.join(file)).unwrap();

        let mut forms = saved_forms(&text);
        forms.push(("tabs", text.replace("  ", "\t").into()));
        for (form, bytes) in forms {
            fs::write(dir.join(file), bytes).unwrap();
            assert_eq!(replay(), expected, "{form}");
        }
    }
}

#[test]
fn commentary_does_not_count() {
    let dir = with_stored_files("commentary");
    let counts = |line: &&str| {
        ["format", "rule  ", "violates", "bounds", ">"]
            .iter()
            .any(|start| line.starts_with(start))
    };
    let bare: Vec<_> = GOOD.lines().filter(counts).collect();

    for text in [
        include_str!("stored/reworded.trace").into(),
        bare.join("\n"),
        GOOD.replace("both led", "have both led")
            .replace("disk:", "stores"),
        GOOD.replace(
            "\nfound ",
            "\nmistake   99  A sentence.\nquestion  what?\nfound ",
        ),
    ] {
        fs::write(dir.join("my.trace"), &text).unwrap();
        assert_eq!(exit(&check_in(&dir, "replay my.trace")), 0, "{text}");
    }
}

#[test]
fn a_replay_says_why_it_does_not_reproduce() {
    let dir = with_stored_files("not-reproduced");
    let answer = include_str!("stored/0.7.0/results/answer.trace");
    let cut: Vec<_> = GOOD.lines().take(24).collect();
    // With its rule on, the core is that of a user who has fixed the bug.
    let fixed = |text: &str, rule| text.replacen(&format!("rule      {rule}"), "rule      none", 1);
    let liveness = include_str!("stored/0.7.0/commit-is-announced.trace");

    for (text, outcome, message) in [
        (
            fixed(liveness, "commit-is-announced"),
            "no longer occurs",
            "violation no longer occurs",
        ),
        (
            fixed(GOOD, "persist-vote"),
            "step not possible",
            "is no longer possible",
        ),
        (
            answer.replace("then      a.restarted", "then      a.term > 1"),
            "no longer occurs",
            "no longer answer",
        ),
        (cut.join("\n"), "no longer occurs", "may be incomplete"),
        (
            GOOD.replace("format    1", "format    9"),
            "invalid",
            "line 2: format 9",
        ),
        (
            GOOD.replacen("persist-vote", "persist-vole", 1),
            "invalid",
            "line 3: `persist-vole`",
        ),
        (
            GOOD.replacen("Election Safety", "Election Safely", 1),
            "invalid",
            "`Election Safety`",
        ),
        (
            GOOD.replacen("crashes <= 1", "crashes <= x", 1),
            "invalid",
            "unknown bound",
        ),
        (String::new(), "invalid", "line 1: this is no trace"),
    ] {
        fs::write(dir.join("my.trace"), text).unwrap();
        let output = check_in(&dir, "replay my.trace -q");
        let said = stderr(&output)
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        assert!(
            exit(&output) == 65 && said.contains(message),
            "{message}: {said}"
        );

        let report = json(&check_in(&dir, "replay my.trace -w json"));
        assert_eq!(
            [&report["reproduced"], &report["outcome"]],
            [&json!(false), &json!(outcome)]
        );
    }

    fs::write(dir.join("my.trace"), [0xff, 0xfe, 0x00]).unwrap();
    assert_eq!(exit(&check_in(&dir, "replay my.trace")), 65);
}

#[test]
fn a_violation_that_comes_earlier_still_occurs() {
    let dir = with_stored_files("earlier");
    fs::write(dir.join("my.trace"), format!("{GOOD}> timeout n9\n")).unwrap();

    let output = check_in(&dir, "replay my.trace");
    assert_eq!(exit(&output), 0);
    assert!(stderr(&output).contains("still occurs, after 7 steps"));
}
