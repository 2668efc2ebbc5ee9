//! `check node`, with the example in Python and with the mistakes that students make in it.

use std::io::Write;
use std::path::PathBuf;
use std::process::Command;

const EXAMPLE: &str = include_str!("../examples/raft.py");
const FIX: (&str, &str) = (
    r#"and m["granted"]:"#,
    r#"and m["granted"] and m["term"] == self.term:"#,
);
/// A statement that runs in the third step of an execution, which is also the third request to its node.
const WINS: &str = r#"self.become("leader")"#;
const SMALL: &str = "--max timeout=2";

/// Explores the example after replacing text in it, and checks the exit code and the output.
#[track_caller]
fn assert_result(edits: &[(&str, &str)], flags: &str, exit: i32, phrases: &[&str]) {
    let name = format!("node-{}", std::panic::Location::caller().line());
    if !Command::new("python3")
        .arg("--version")
        .output()
        .is_ok_and(|output| output.status.success())
    {
        // Unlike `eprintln`, this is shown for a test that passes.
        return writeln!(
            std::io::stderr(),
            "skipped: this test of `check node` needs python3"
        )
        .expect("stderr");
    }

    let mut source = EXAMPLE.to_string();
    for (old, new) in edits {
        assert!(source.contains(old), "not in the example: {old}");
        source = source.replace(old, new);
    }

    let out = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    let mut check = crate::check();
    let _ = std::fs::remove_dir_all(&out);
    check
        .env("COLUMNS", "80")
        .arg("node")
        .args(flags.split_whitespace())
        .arg("--out")
        .arg(&out);
    let output = check
        .args(["--", "python3", "-c", &source])
        .output()
        .expect("the program runs");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
    println!("{text}");

    assert_eq!(output.status.code(), Some(exit));
    let unwrapped = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for phrase in phrases {
        assert!(unwrapped.contains(phrase), "missing: {phrase}");
    }
    assert!(!text.contains("panicked"));
    if exit == 12 {
        assert!(
            text.lines()
                .all(|line| line.chars().count() <= 80 || line.starts_with("page"))
        );
        assert!(out.join("counterexample.html").is_file());
    }
}

#[test]
fn the_example_has_the_bug_that_the_specification_shows() {
    let verdict = "“Election Safety” is violated in step 7";
    assert!(EXAMPLE.lines().count() <= 100 && include_str!("../NODE.md").contains(verdict));
    let flags = "--max timeout=3 --keep-going 1ms";
    assert_result(&[], flags, 12, &[verdict, "Vote term=1 granted=true"]);
    // So short an audit sees no stale vote.
    assert_result(&[], &format!("{flags} --audit 1"), 12, &[verdict]);
}

#[test]
fn the_fixed_example_is_verified_in_term_order_despite_debug_output() {
    let prints =
        format!("{WINS}; print('elected'); print(m); print(json.dumps(m), file=sys.stderr)");
    assert_result(
        &[FIX, (WINS, &prints)],
        SMALL,
        0,
        &[
            "838 states",
            "in term order",
            "never reached within these bounds: two logs conflict; a restart",
        ],
    );
}

#[test]
fn a_broken_premise_of_term_order_leads_to_a_search_without_it() {
    let rule = r#"if m["term"] > self.term:"#;
    for other in [
        r#"if m["term"] > self.term and sender:"#,
        r#"if 1 / sender and m["term"] > self.term:"#,
    ] {
        assert_result(
            &[FIX, (rule, other)],
            SMALL,
            0,
            &["without term order", "1,411 states"],
        );
    }
    let loses_term = ("self.commit = 0", "self.commit = self.term = 0");
    assert_result(
        &[FIX, loses_term],
        "--max restart=1,propose=0,timeout=2",
        12,
        &["without term order", "Election Safety"],
    );
}

#[test]
fn the_audit_finds_a_variable_that_the_view_lacks() {
    assert_result(
        &[FIX, ("vote=self.vote, ", "")],
        "",
        65,
        &["the view lacks a variable"],
    );
}

#[test]
fn a_search_that_does_less_than_asked_is_vacuous() {
    assert_result(
        &[],
        "--max timeout=1,propose=0",
        15,
        &["never reached: an entry is committed"],
    );
    assert_result(
        &[],
        "--max timeout=1,restarts=1",
        15,
        &["no view offers the input `restarts`"],
    );
}

#[test]
fn a_counter_in_the_view_is_named() {
    let rule = r#"if m["term"] > self.term:"#;
    let counts = format!("self.received += 1\n        {rule}");
    let starts = ("self.commit = 0", "self.commit = self.received = 0");
    let edits = [
        starts,
        (rule, &counts),
        ("inputs=inputs", "inputs=inputs, received=self.received"),
    ];
    assert_result(
        &edits,
        "--servers 2 --max timeout=1,propose=0 --timeout 3s --audit 5",
        3,
        &["received"],
    );
}

#[test]
fn a_crash_names_the_step_and_shows_the_last_output() {
    assert_result(
        &[(WINS, "1 / 0")],
        "--max timeout=1",
        65,
        &["in step 3, the program ended", "ZeroDivisionError", "page"],
    );
    assert_result(
        &[("import sys", "import")],
        "",
        65,
        &["in step 1 of n1, the program ended", "SyntaxError"],
    );
}

#[test]
fn a_hang_names_the_step() {
    let phrases = [
        "in step 3 of n",
        "did not answer within 3s",
        "| busy",
        r#""type":"Vote""#,
    ];
    assert_result(
        &[(WINS, "while True: print('busy')")],
        "--max timeout=1 --answer-timeout 3s",
        65,
        &phrases,
    );
}

#[test]
fn nonsense_names_the_step() {
    for (nonsense, why) in [
        (
            r#"print('{"send": oops')"#,
            "invalid answer: expected value",
        ),
        ("self.send(0, 'Hello')", "there is no node 0"),
        (
            "self.become('king')",
            "invalid view: unknown variant `king`",
        ),
    ] {
        assert_result(
            &[(WINS, nonsense)],
            "--max timeout=1",
            65,
            &["in step 3 of n", why],
        );
    }
}

#[test]
fn another_answer_the_second_time_names_the_step() {
    for random in [
        "self.send(sender, 'Hello', at=random.random())",
        "self.votes = {random.random()}",
    ] {
        let statement = format!("{WINS}; import random; {random}");
        assert_result(
            &[(WINS, &statement)],
            "--max timeout=1",
            65,
            &["in step", "The requests to n", "answered differently"],
        );
    }
}

#[test]
fn each_property_is_reported_once_and_the_gravest_first() {
    let verdict = "VERDICT VIOLATED “Election Safety” is violated in step 2 “nextIndex above matchIndex” is violated in step 3";
    let elects_itself = (
        "self.become(\"candidate\")",
        "self.become(\"candidate\" if self.me == 1 else \"leader\")",
    );
    let resends = (r#""next": len(self.log) + 1"#, r#""next": 0"#);
    assert_result(
        &[FIX, elects_itself, resends],
        "--max timeout=2,propose=0 --term-order off",
        12,
        &[verdict],
    );
}

#[test]
#[ignore = "takes half a minute"]
fn without_flags_the_fixed_example_is_verified_within_the_finished_bounds() {
    let phrases = [
        "no execution of 3 servers within heartbeat=",
        "random walks found no violation",
    ];
    assert_result(&[FIX], "--timeout 30s", 0, &phrases);
}

/// Plants a bug in the fixed example, and checks that it is found without bounds.
#[track_caller]
fn assert_found(bug: &[(&str, &str)]) {
    let edits = [&[FIX], bug].concat();
    assert_result(&edits, "--seed 1 --keep-going 1ms", 12, &["random walks"]);
}

#[test]
fn finds_a_vote_that_is_not_saved() {
    assert_found(&[("self.commit = 0", "self.commit = 0; self.vote = None")]);
}

#[test]
fn finds_a_majority_that_is_wrong_for_four_servers() {
    assert_found(&[("len(nodes) // 2 + 1", "(len(nodes) + 1) // 2")]);
}

#[test]
#[ignore = "takes several seconds"]
fn finds_a_log_that_is_not_saved() {
    assert_found(&[("self.commit = 0", "self.commit = 0; self.log = []")]);
}

#[test]
#[ignore = "takes several seconds"]
fn finds_figure_8() {
    assert_found(&[(r#" and self.term_at(m["last"]) == self.term"#, "")]);
}

#[test]
#[ignore = "takes several seconds"]
fn finds_a_missing_check_of_the_previous_term() {
    assert_found(&[(r#" or self.term_at(m["prev"]) != m["prev_term"]"#, "")]);
}

#[test]
#[ignore = "takes several seconds"]
fn finds_truncation_without_a_conflict() {
    assert_found(&[(
        "index > len(self.log) or self.term_at(index) != entry[0]",
        "True",
    )]);
}

#[test]
#[ignore = "takes several seconds"]
fn finds_a_vote_restriction_by_length_only() {
    let restriction = r#"m["last"] >= [self.term_at(len(self.log)), len(self.log)]"#;
    assert_found(&[(restriction, r#"m["last"][1] >= len(self.log)"#)]);
}

#[test]
#[ignore = "takes several seconds"]
fn finds_a_commit_beyond_the_last_new_entry() {
    // The bug only shows if a message can end before the leader's log does.
    let entries = r#"[] if request.get("input") == "heartbeat" else self.log[prev:]"#;
    let empty_heartbeats = ("self.log[prev:]", entries);
    let limit = r#"min(m["commit"], m["prev"] + len(m["entries"]))"#;
    assert_found(&[
        empty_heartbeats,
        (limit, r#"min(m["commit"], len(self.log))"#),
    ]);
}

#[test]
#[ignore = "takes several seconds"]
fn finds_an_acknowledgement_from_an_old_term() {
    assert_found(&[(r#""leader" and m["term"] == self.term"#, r#""leader""#)]);
}

#[test]
fn a_missing_program_is_named() {
    let out = concat!(env!("CARGO_TARGET_TMPDIR"), "/node-missing");
    let output = crate::check()
        .args(["node", "--out", out, "--", "no-such-raft"])
        .output()
        .expect("it runs");
    assert_eq!(output.status.code(), Some(65));
    assert!(String::from_utf8_lossy(&output.stderr).contains("`no-such-raft`"));
}
