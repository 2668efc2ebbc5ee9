//! The results of exploring `raft` 0.7.0 that `README.md` reports.

use std::process::Command;

/// Runs a check, and asserts that it prints this text.
fn assert_prints(check: &str, expected: &str) {
    let output = Command::new(env!("CARGO_BIN_EXE_explore"))
        .arg(check)
        .output()
        .expect("the program runs");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains(expected), "{text}");
}

#[test]
fn each_defect_is_found() {
    let panic = "does not panic";
    for (check, property, steps) in [
        ("same-term-twice", "State Machine Safety", 14),
        ("duplicated-read", "linearizable reads", 21),
        ("removed-leader-reads", "linearizable reads", 12),
        ("removed-leader-panics", panic, 11),
        ("sole-voter-panics", panic, 23),
        ("snapshot-panics", panic, 16),
        ("next-index", "nextIndex above matchIndex", 18),
    ] {
        let violation = format!("{property} is violated after {steps} steps");
        assert_prints(check, &violation);
    }
}

#[test]
fn the_smaller_checks_of_one_feature_pass() {
    for (check, states) in [
        ("elections", 51_406),
        ("pre-vote", 893_497),
        ("learners", 276_852),
        ("joint", 23_040),
        ("transfers", 108_739),
        ("snapshots", 474_775),
        ("slow-disks", 65_921),
    ] {
        assert_prints(check, &format!("VERIFIED {states} states"));
    }
}
