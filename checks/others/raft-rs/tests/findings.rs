//! The results of exploring `raft` 0.7.0 that `README.md` reports.

use std::process::Command;

/// Runs a check, and asserts that it prints these texts.
fn assert_prints(check: &str, expected: &[&str]) {
    let output = Command::new(env!("CARGO_BIN_EXE_explore"))
        .arg(check)
        .output()
        .expect("the program runs");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(expected.iter().all(|part| text.contains(part)), "{text}");
}

#[test]
fn each_defect_is_found() {
    for (check, violation) in [
        ("batched-append", "matchIndex” is violated in step 20"),
        ("late-snapshot", "matchIndex” is violated in step 14"),
        ("same-term-twice", "Machine Safety” is violated in step 14"),
        ("duplicated-read", "reads” is violated"),
        ("removed-leader-reads", "reads” is violated in step 12"),
        ("removed-leader-panics", "crashes: in step 11"),
        ("sole-voter-panics", "crashes: in step 23"),
        ("snapshot-panics", "crashes: in step 16"),
        ("next-index", "above matchIndex” is violated in step 18"),
    ] {
        assert_prints(check, &[violation]);
    }
}

#[test]
fn the_smaller_checks_of_one_feature_pass() {
    for (check, states) in [
        ("elections", "40,318"),
        ("pre-vote", "691,241"),
        ("learners", "196,134"),
        ("joint", "13,378"),
        ("transfers", "63,391"),
        ("snapshots", "2,933,261"),
        ("slow-disks", "103,259"),
    ] {
        assert_prints(check, &["VERIFIED", &format!(" {states} states")]);
    }
}
