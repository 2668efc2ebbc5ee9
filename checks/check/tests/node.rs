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
    assert_result(&[], "", 12, &[verdict, "Vote term=1 granted=true"]);
    // So short an audit sees no stale vote.
    assert_result(&[], "--audit 1", 12, &[verdict]);
}

#[test]
fn the_fixed_example_is_verified_in_term_order_despite_debug_output() {
    let prints =
        format!("{WINS}; print('elected'); print(m); print(json.dumps(m), file=sys.stderr)");
    assert_result(
        &[FIX, (WINS, &prints)],
        SMALL,
        0,
        &["838 states", "in term order"],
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
        "--max restart=1",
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
        "--servers 2 --max timeout=1,propose=0 --timeout 3s",
        3,
        &["received"],
    );
}

#[test]
fn a_crash_names_the_step_and_shows_the_last_output() {
    assert_result(
        &[(WINS, "1 / 0")],
        "",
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
            &["in step 3 of n", "answered differently"],
        );
    }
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
