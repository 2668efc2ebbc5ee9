//! `check run --random`.

use std::fs;

use serde_json::json;

use crate::{json_report, run};

#[test]
fn the_default_seed_gives_the_same_trace_with_any_number_of_threads() {
    let traces = [1, 3].map(|threads| {
        let command = format!(
            "run --random --property guarantees --without persist-vote --threads {threads}"
        );
        let (exit, report) = json_report("random-same", &command);
        assert_eq!(exit, 12);

        // The header quotes the command.
        let path = report["random"]["violation"]["trace"].as_str().unwrap();
        let trace = fs::read_to_string(path).unwrap();
        trace.split_once("\n\n").unwrap().1.to_string()
    });
    assert_eq!(traces[0], traces[1]);
}

/// The search checks all properties, but a replay only one. Both must agree.
#[test]
#[ignore = "slow"]
fn its_counterexamples_can_be_replayed() {
    for (rule, bounds) in [
        ("majority-commits", ""),
        ("one-vote-per-term", "--servers 5"),
        ("match-starts-at-zero", "--network ordered"),
        ("stop-on-write-error", "--disk buffered"),
        ("persist-term", "--stable-leader"),
        (
            "snapshot-checked-when-stored",
            "--max-term 1 --max-commands 3 --max-heartbeats 3 --max-retries 3 --max-compactions 1 --disk buffered",
        ),
    ] {
        let command = format!("run --random --no-damage-search --without {rule} {bounds}");
        let (exit, report) = json_report("random-replayed", &command);
        assert_eq!(exit, 12, "{rule}");

        let trace = report["random"]["violation"]["trace"].as_str().unwrap();
        let replayed = run("random-replay", &format!("replay '{trace}'"));
        assert!(replayed.status.success(), "{rule}: {replayed:?}");
    }
}

#[test]
fn given_bounds_limit_the_worlds() {
    // Forgetting a vote takes a crash.
    let command = "run --random --property guarantees --without persist-vote";
    assert_eq!(
        json_report(
            "random-bounds",
            &format!("{command} --max-crashes 0 --budget 1")
        )
        .0,
        3
    );

    let (exit, report) = json_report(
        "random-bounds",
        &format!("{command} --max-crashes 1 --servers 5"),
    );
    assert_eq!(
        (exit, &report["random"]["violation"]["bounds"]["servers"]),
        (12, &json!(5))
    );
}

#[test]
#[ignore = "slow"]
fn a_lease_stays_safe_for_a_given_skew_unless_its_drift_is_given_too() {
    let command = "run --random --property guarantees --max-skew 3 --budget 5";
    assert_eq!(json_report("random-skew", command).0, 3);
    assert_eq!(
        json_report(
            "random-skew",
            &format!("{command} --lease-drift 0 --lease-promise 1")
        )
        .0,
        12
    );
}

#[test]
fn a_sample_is_never_verified_and_says_if_it_was_cut_short() {
    for (option, is_undecided) in [("--budget 1", false), ("--for 100ms", true)] {
        let (exit, report) = json_report("random-ending", &format!("run --random {option}"));
        assert_eq!(
            (exit, &report["random"]["undecided"]),
            (3, &json!(is_undecided))
        );
    }
}
