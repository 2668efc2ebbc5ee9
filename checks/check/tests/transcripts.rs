//! What commands print. Each file in `transcripts/` has commands after `$`, each followed by its output and its exit
//! code. Lines with `#` are comments. To add a case, write its command, and regenerate the golden files.

use std::fmt::Write;
use std::fs;
use std::path::Path;

use crate::command::{exit, scratch, stdout};

/// Replaces each number that comes before one of these `units` by `#`.
fn masked(text: &str, units: &[&str]) -> String {
    let mut words: Vec<_> = text
        .split_inclusive([' ', '\n'])
        .map(String::from)
        .collect();
    for next in 1..words.len() {
        let unit = words[next].trim_end_matches([' ', '\n', ',', ')']);
        let number = words[next - 1]
            .trim_start_matches('(')
            .trim_end()
            .to_string();
        if units.contains(&unit) && number.starts_with(|first: char| first.is_ascii_digit()) {
            words[next - 1] = words[next - 1].replace(&number, "#");
        }
    }
    words.concat()
}

/// Hides the numbers that depend on the machine.
pub fn without_times(text: &str) -> String {
    masked(&text.replace("KiB", "MiB"), &["s", "states/s", "MiB"])
}

/// Runs the commands of a transcript, and compares it with what they print now.
fn assert_current(name: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/transcripts/{name}.txt"));
    let dir = scratch(&format!("transcript-{name}"));
    let mut current = String::new();
    for line in fs::read_to_string(&path).expect("a transcript").lines() {
        if line.starts_with("# ") {
            writeln!(current, "{line}").unwrap();
        }
        let Some(arguments) = line.strip_prefix("$ check ") else {
            continue;
        };

        let mut check = crate::check();
        check.args(crate::words(arguments));
        if !arguments.starts_with("replay") {
            check.args(["--dir", "out"]);
        }
        let output = check.current_dir(&dir).env("COLUMNS", "80").output();
        let output = output.expect("check runs");
        let printed = without_times(&stdout(&output)).replace("out\\", "out/");
        writeln!(current, "{line}\n{printed}[exit code {}]\n", exit(&output)).unwrap();
    }
    raftlab_testing::assert_saved(path, &current);
}

#[test]
fn a_verdict_claims_only_what_was_searched() {
    assert_current("claims");
}

#[test]
fn a_violation_is_drawn_and_named() {
    assert_current("violations");
}

#[test]
fn own_invariants_and_fields_are_checked_and_shown() {
    assert_current("own");
}

#[test]
fn verbose_output_has_the_coverage() {
    assert_current("coverage");
}
