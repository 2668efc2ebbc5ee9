//! The search for a stuck cluster, and its report.

use std::fs;

use serde_json::{Value, json};

use crate::{json_report, run};

/// Returns the exit code of `check run --random`, and the text of its trace.
fn trace_of(name: &str, options: &str) -> (i32, String) {
    let (exit, report) = json_report(name, &format!("run --random --no-damage-search {options}"));
    let path = report["random"]["violation"]["trace"].as_str();
    (
        exit,
        path.map_or_default(|path| fs::read_to_string(path).unwrap()),
    )
}

fn damage_of(name: &str, command: &str) -> Value {
    let (exit, report) = json_report(name, command);
    assert_eq!(exit, 12, "{command}");
    report["damage"].clone()
}

#[test]
fn the_report_of_a_stuck_follower_says_what_repeats_for_ever() {
    let output = run("progress-chunk", "replay refused-chunk-goes-back");
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(
        text.contains("for ever: n2 sends n1 the same chunk, and n1 refuses it"),
        "{text}"
    );
    assert!(text.contains("the follower n1 is stuck"), "{text}");
}

#[test]
#[ignore = "slow"]
fn a_trace_keeps_the_lasting_faults_and_needs_them() {
    let (exit, trace) = trace_of(
        "progress-lasting",
        "--property progress --without leader-hears-majority",
    );
    assert_eq!(exit, 12);
    assert!(
        trace.contains("violates  the cluster serves despite faults"),
        "{trace}"
    );

    let replays = |text: &str| {
        let path = format!("{}/lasting.trace", env!("CARGO_TARGET_TMPDIR"));
        fs::write(&path, text).unwrap();
        run("progress-replay", &format!("replay '{path}'"))
            .status
            .success()
    };
    assert!(replays(&trace));
    assert!(!replays(&trace.replace("\nlasting ", "\ncomment ")));
}

#[test]
#[ignore = "slow"]
fn lasting_faults_stop_a_cluster_without_one_of_its_defences_but_are_drawn_there_only_on_request() {
    for features in [
        "--pre-vote=off --check-quorum",
        "--pre-vote --check-quorum=off",
    ] {
        let options = format!("--property progress --budget 1 {features}");
        assert_eq!(trace_of("progress-defences", &options).0, 3, "{features}");

        let (exit, trace) = trace_of("progress-defences", &format!("{options} --lasting-faults"));
        assert!(exit == 12 && trace.contains("\nlasting "), "{features}");
    }
}

#[test]
#[ignore = "slow"]
fn a_broken_invariant_is_followed_by_the_search_for_a_stuck_cluster() {
    let damage = damage_of(
        "progress-second",
        "run one-server --without retry-sends-entries --budget 1",
    );
    assert_eq!(damage["ending"], "cluster stuck");
    assert_eq!(damage["stuck"]["property"], "the cluster serves");
}

#[test]
#[ignore = "slow"]
fn a_stuck_cluster_is_followed_by_the_search_for_a_broken_guarantee() {
    let command =
        "run --property the-cluster-serves --max-timeouts 2 --without step-down-on-higher-term";
    let damage = damage_of("progress-first", command);
    assert_eq!(damage["ending"], "guarantee broken");
    assert_eq!(damage["liveness"], json!("the cluster serves"));
}

#[test]
fn a_claim_about_lasting_faults_is_refused_where_none_are_drawn() {
    let output = run("progress-refused", "run the-leader-stays");
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("add --random"));
}
