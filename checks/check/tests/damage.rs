//! The second search of `check run`, after a broken internal invariant. A disabled rule stands for an edit of the core.

use serde_json::json;

use crate::{json_report, run};

/// A world in which a leader discards an entry that a follower needs. That only costs a snapshot.
const HARMLESS: &str = "run needed-entries-are-kept --without needed-entries-kept";

#[test]
fn a_broken_guarantee_is_found_behind_the_invariant() {
    let (exit, report) = json_report("damage-found", "run --without one-vote-per-term");
    let damage = &report["damage"];
    assert_eq!((exit, &report["verdict"]), (12, &json!("VIOLATED")));
    assert_eq!(damage["invariant"], "one vote per term");
    assert_eq!(damage["ending"], "guarantee broken");
    assert_eq!(damage["guarantee"], "Election Safety");

    let trace = damage["trace"].as_str().expect("a path");
    let replay = run("damage-replay", &format!("replay '{trace}'"));
    assert!(replay.status.success());
    assert!(String::from_utf8_lossy(&replay.stdout).contains('⚠'));
}

#[test]
fn own_bounds_are_searched_first_and_limit_the_other_worlds() {
    let bounds = "--max-reads 0 --max-commands 2";
    let (exit, report) = json_report("damage-none", &format!("{HARMLESS} {bounds} --budget 2"));
    let damage = &report["damage"];
    assert_eq!((exit, &damage["ending"]), (12, &json!("none found")));
    assert_eq!(
        damage["search"]["complete_worlds"][0]["bounds"],
        report["checks"][0]["bounds"]
    );

    // The advice is a longer run of the same search.
    assert_eq!(
        damage["longer"],
        "check run --random --without needed-entries-kept --property guarantees --property progress --max-commands 2 --max-reads 0 --for 10m"
    );

    let unexercised = damage["unexercised"].as_array().expect("a list");
    assert!(unexercised.contains(&json!("Linearizability of reads")));
}

#[test]
#[ignore = "slow"]
fn the_first_result_stays_if_the_second_search_is_stopped_or_skipped() {
    for (option, ending) in [("--for 4s", "undecided"), ("--no-damage-search", "skipped")] {
        let (exit, report) = json_report("damage-stopped", &format!("{HARMLESS} {option}"));
        assert_eq!((exit, &report["damage"]["ending"]), (12, &json!(ending)));
        assert_eq!(report["damage"]["invariant"], "needed entries are kept");
    }
}

#[test]
fn a_search_for_the_guarantees_passes_a_broken_invariant() {
    let arguments = "run --without one-vote-per-term --property guarantees";
    let (exit, report) = json_report("damage-guarantees", arguments);
    assert_eq!((exit, &report["damage"]), (12, &json!(null)));

    let text = run("damage-guarantees", arguments).stdout;
    assert!(String::from_utf8_lossy(&text).contains("The guarantee “Election Safety” is violated"));
}

#[test]
fn a_guarantee_that_the_stuck_cluster_breaks_needs_no_second_search() {
    let arguments = "run --property the-cluster-serves --without restart-forgets-commit --max-crashes 1 \
                     --max-commands 0 --max-timeouts 2 --threads 1 --no-damage-search";
    let (exit, report) = json_report("damage-shown", arguments);
    let damage = &report["damage"];
    assert_eq!((exit, &damage["ending"]), (12, &json!("guarantee broken")));
    assert_eq!(damage["guarantee"], "Leader Completeness");

    let text = String::from_utf8(run("damage-shown", arguments).stdout).expect("text");
    assert!(
        text.contains("VIOLATED  Leader Completeness is violated"),
        "{text}"
    );
}
