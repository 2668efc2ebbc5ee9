//! The table of weakenings in `checks/bench`.

use std::fs;
use std::path::{Path, PathBuf};

use raftlab_testing::{Share, long_test};
use raftlab_traces::gallery;

fn checks_dir() -> PathBuf {
    crate::repository().join("checks")
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// `bench/weakenings.txt` is the saved output of `raftlab random --without all`. For each weakening (a disabled rule or
/// an injected bug), a row has its name, the number of seeds that detecting it took, and the violated property.
fn the_table_of_weakenings_is_complete_and_correct(share: Share) {
    let table = read(&checks_dir().join("bench/weakenings.txt"));
    let row = |name: &str| {
        let found = table
            .lines()
            .find(|line| line.split_whitespace().next() == Some(name));
        found.unwrap_or_else(|| panic!("no row for {name}"))
    };

    // Every weakening must have a row, or `row` panics. It was detected if the row has a number, and not `>100` or `–`.
    let is_detected = |line: &str| {
        line.split_whitespace()
            .nth(1)
            .is_some_and(|seeds| seeds.parse::<u64>().is_ok())
    };
    let detected = gallery::all()
        .filter(|weakening| is_detected(row(weakening.name)))
        .count();
    assert!(detected >= 40, "the simulator detects only {detected}");

    // The total in the last line must agree with the rows. That line and the heading are the 2 lines that are no rows.
    let tried = table
        .lines()
        .filter(|line| !line.contains("not simulated"))
        .count()
        - 2;
    let total = format!(
        "{detected} of {tried} weakenings were detected in the simulator, within 100 seeds"
    );
    assert_eq!(table.lines().last(), Some(total.as_str()));

    // Compute a sample of the rows again, to notice if the table is out of date.
    for rule in share.of([
        "commit-own-term",
        "pre-vote-first",
        "leader-disk-works",
        "rejection-goes-back",
        "lease-within-drift",
        "ack-after-sync",
        "corruption-is-no-torn-tail",
        "prev-entry-known",
        "retry-executes-once",
    ]) {
        let output = crate::lab()
            .args(["random", "--without", rule, "--seeds", "100", "--no-shrink"])
            .env("COLUMNS", "300")
            .output()
            .expect("lab runs");
        let output = String::from_utf8_lossy(&output.stdout);
        assert!(
            output.contains(row(rule)),
            "{output}\ndiffers from the table:\n{}",
            row(rule)
        );
    }
}
long_test!(
    #[ignore = "slow"]
    the_table_of_weakenings_is_complete_and_correct
);

/// The plan of this seed replaces a disk. The bug does not show in the run.
#[test]
fn a_host_bug_is_not_blamed_for_a_lost_disk() {
    let loses = |seed: &u64| {
        let plan =
            raftlab_scenario::plan::Plan::simulated(*seed, std::time::Duration::from_secs(20));
        plan.text().contains("wipe-disk")
    };
    let seed = (1..1000)
        .find(loses)
        .expect("a seed replaces a disk")
        .to_string();
    let arguments = [
        "random",
        "--without",
        "vote-check-with-grant",
        "--seeds",
        "1",
        "--seed",
        &seed,
    ];
    let output = crate::lab().args(arguments).output().expect("lab runs");
    let output = String::from_utf8_lossy(&output.stdout);
    assert!(output.contains("0 of 1 "), "{output}");
}
