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
fn the_traces_of_version_0_8_0_reproduce() {
    for (file, property) in [
        ("lasting-faults", "the cluster serves despite faults"),
        ("stuck-hides-lost-entry", "the cluster serves"),
    ] {
        let arguments = format!("replay tests/stored/0.8.0/{file}.trace -w json");
        let report = json(&check_in(env!("CARGO_MANIFEST_DIR").as_ref(), &arguments));
        let found = [&report["reproduced"], &report["property"]];
        assert_eq!(found, [&json!(true), &json!(property)], "{file}");
    }
}

/// Replays a trace with this `text`. Returns the exit code, the picture and the conclusion, each on one line.
fn replayed(name: &str, text: &str) -> (i32, String, String) {
    let dir = with_stored_files(name);
    fs::write(dir.join("my.trace"), text).unwrap();
    let output = check_in(&dir, "replay my.trace");
    let on_one_line = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let picture = on_one_line(&String::from_utf8_lossy(&output.stdout));
    (exit(&output), picture, on_one_line(&stderr(&output)))
}

#[test]
fn a_guarantee_that_the_fair_schedule_breaks_comes_before_the_stuck_cluster() {
    let trace = include_str!("stored/0.8.0/stuck-hides-lost-entry.trace");
    let (code, picture, conclusion) = replayed("stuck-and-lost", trace);
    assert_eq!(code, 0);
    for part in [
        "then 1.412 s: a step of n3 violates “Leader Completeness”",
        "✗ “Leader Completeness” is violated: after the last step, n3 leads term 4",
        "“the cluster serves” is violated, too: the follower n4 is stuck",
    ] {
        assert!(picture.contains(part), "{picture}");
    }
    assert!(
        conclusion.starts_with("reproduced: the guarantee “Leader Completeness”"),
        "{conclusion}"
    );
}

#[test]
fn a_replay_that_is_about_another_property_names_a_broken_guarantee() {
    for (property, expected) in [("nothing", 0), ("Log Matching", 65), ("term monotone", 65)] {
        let trace = GOOD.replacen("Election Safety", property, 1);
        let (code, picture, conclusion) = replayed("other-property", &trace);
        assert_eq!(code, expected, "{property}");
        assert!(
            picture.contains("✗ “Election Safety” is violated: in step 7"),
            "{picture}"
        );
        assert!(
            conclusion.contains("“Election Safety” is violated in step 7"),
            "{conclusion}"
        );
    }
}

#[test]
fn a_trace_whose_rule_is_still_disabled_does_not_pass_for_fixed() {
    let redefined =
        include_str!("../../../model/traces/tests/stored/0.7.0/snapshot-up-to-its-end.trace");
    let without_end = redefined.replace("\nend ", "\n# ");
    let other_property = GOOD.replacen("Election Safety", "Log Matching", 1);

    for (trace, change) in [
        (redefined, "Version 0.8.0 has redefined this property"),
        (&without_end, "Version 0.8.0 has redefined this property"),
        (&other_property, "have changed since the trace was written"),
    ] {
        let (code, _, conclusion) = replayed("outdated", trace);
        assert_eq!(code, 65);
        assert!(
            conclusion.contains("is still disabled")
                && conclusion.contains(change)
                && !conclusion.contains("no longer occurs"),
            "{conclusion}"
        );
    }
}

#[test]
fn a_trace_with_too_many_steps_is_refused() {
    let trace = GOOD.to_string() + &"> timeout n1\n".repeat(10_000);
    let (code, picture, conclusion) = replayed("too-long", &trace);
    assert_eq!((code, picture.as_str()), (65, ""));
    assert!(conclusion.contains("at most 10,000 steps"), "{conclusion}");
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
