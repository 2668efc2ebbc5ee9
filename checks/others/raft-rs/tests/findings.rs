//! Results of exploring `raft` 0.7.0: two of its bugs, and a check without a violation.

#![cfg(feature = "engine")]

use std::process::Command;

/// Runs a check. Returns what it prints, and its exit code.
fn explore(check: &str) -> (String, Option<i32>) {
    let output = Command::new(env!("CARGO_BIN_EXE_explore"))
        .arg(check)
        .output()
        .expect("the program runs");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    println!("{text}");
    (text, output.status.code())
}

#[test]
fn a_leader_sends_entries_again_that_it_knows_a_follower_to_have() {
    let (text, code) = explore("replication");
    assert!(
        text.contains("nextIndex above matchIndex is violated after 18 steps"),
        "{text}"
    );
    assert_eq!(code, Some(12));
}

#[test]
fn a_removed_leader_panics() {
    let (text, code) = explore("membership");
    assert!(
        text.contains("the model's code does not panic is violated after"),
        "{text}"
    );
    assert_eq!(code, Some(12));
}

#[test]
fn elections_are_safe() {
    let (text, code) = explore("elections");
    assert!(text.contains("VERIFIED 193030 states"), "{text}");
    assert_eq!(code, Some(0));
}
