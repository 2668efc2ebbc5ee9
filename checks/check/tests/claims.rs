//! The sentences beside a verdict claim only what was searched.

use raftlab_traces::gallery;

use crate::command::{exit, json, line, scratch, stdout};

const VIOLATED: i32 = 12;
const VACUOUS: i32 = 15;

/// Returns the exit code of a command, and its output as one line.
fn outcome(command: &str) -> (i32, String) {
    let output = line(command);
    let text = stdout(&output);
    let words: Vec<_> = text.split_whitespace().collect();
    (exit(&output), words.join(" "))
}

#[test]
fn a_crash_is_checked_against_the_proof_obligations() {
    let (exit, text) = outcome(
        "run --without persist-vote --property the-proof-obligations --max-term 1 --max-commands 0 --max-crashes 1 --no-damage-search",
    );
    assert_eq!(exit, VIOLATED, "{text}");
    assert!(text.contains("one-vote-per-term"), "{text}");
}

/// A follower's events wait for its disk, which adds a step to this counterexample.
#[test]
fn only_a_search_that_adds_no_step_speaks_of_lengths() {
    let search = "run --without commit-never-falls --disk buffered --property commitindex-monotone --no-damage-search \
                  --max-term 1 --max-timeouts 1 --max-commands 1";
    let (_, reduced) = outcome(&format!("{search} --max-depth 5"));
    assert!(!reduced.contains("All executions"), "{reduced}");
    let (_, unreduced) = outcome(&format!("{search} --max-depth 5 --unreduced"));
    assert!(unreduced.contains("All executions of up to 5 steps"));

    for (option, is_shortest) in [("", false), (" --unreduced", true)] {
        let command = format!("weaken commit-never-falls --disk buffered -w json{option}");
        let rule = &json(&line(&command))["rules"][0];
        assert_eq!(rule["violated"], true);
        assert_eq!(rule["shortest"], is_shortest, "{command}");
    }
}

#[test]
fn a_liveness_property_is_vacuous_without_its_situation() {
    let removal = "run a-removed-server-cannot-depose-the-leader";
    assert_eq!(outcome(removal).0, 0);

    let (exit, text) = outcome(&format!("{removal} --max-changes 0 --disregard-votes=off"));
    assert_eq!(exit, VACUOUS, "{text}");
    assert!(text.contains("never happened: the removal of n3"), "{text}");

    let (exit, text) = outcome("run a-leader-with-one-working-link-is-replaced --servers 3");
    assert_eq!(exit, VACUOUS, "{text}");
    assert!(text.contains("never happened: n4 led five"), "{text}");
}

/// Returns the command that a JSON report recommends, without the name of the program.
fn recommended(command: &str) -> String {
    let report = json(&line(&format!("{command} -w json")));
    let hint = report["hints"]["try"].as_str().expect("a hint");
    hint.strip_prefix("check ").unwrap().into()
}

#[test]
fn a_world_that_does_not_exercise_a_property_names_one_that_does() {
    let command = "run --property exactly-once";
    assert_eq!(outcome(command).0, VACUOUS);
    assert_eq!(outcome(&recommended(command)).0, 0);

    // Some guarantees are exercised in the default world, and none under a leader that stays.
    let (exit, text) = outcome("run --property guarantees");
    assert_eq!(exit, 0);
    assert!(
        text.contains("Nothing has put Linearizability of reads"),
        "{text}"
    );
    assert_eq!(
        outcome("run growth --world 1 --property guarantees").0,
        VACUOUS
    );
}

#[test]
fn a_world_that_does_not_need_a_rule_names_one_that_does() {
    // Forgetting a vote takes a crash.
    let command = "run --without persist-vote --property guarantees";
    assert_eq!(outcome(command).0, VACUOUS);
    assert_eq!(recommended(command), "weaken persist-vote");

    // Here the rule matters, although not for the named property.
    let (exit, text) = outcome("run --without up-to-date-log --property election-safety");
    assert_eq!(exit, 0);
    assert!(text.contains("Leader Completeness fails"), "{text}");
}

#[test]
fn a_feature_counts_as_covered_only_if_it_was_used() {
    let (_, text) = outcome("run --max-compactions 1 --max-timeouts 2 --max-commands 0");
    assert!(
        text.contains("installed snapshots") && !text.contains("log compaction"),
        "{text}"
    );

    let (_, text) =
        outcome("run --max-compactions 1 --max-retries 1 --max-term 1 --max-commands 0");
    assert!(!text.contains("installed snapshots"), "{text}");
}

#[test]
fn a_random_world_without_changes_has_no_servers_outside_the_cluster() {
    // The world of the given bounds is searched first. It must be small, or the budget would not reach any other.
    let (_, text) = outcome(
        "ask a.voters.size()<5 --servers 5 --max-changes 0 --max-term 1 --max-timeouts 1 --budget 2",
    );
    assert!(text.contains("NOT FOUND"), "{text}");
}

#[test]
fn a_broken_guarantee_overrules_the_checks_that_have_passed() {
    let (exit, text) = outcome("run election --without persist-vote --property election-safety");
    assert_eq!(exit, VIOLATED);

    let (before, ending) = text
        .split_once("✗ Election Safety does not hold")
        .expect(&text);
    assert!(before.contains('✔') && !ending.contains('✔'), "{text}");
}

#[test]
fn the_page_shows_its_limits_without_a_click() {
    assert_eq!(outcome("run --max-term 1 --dir limits").0, 0);
    let page = std::fs::read_to_string(scratch("lines").join("limits/index.html")).unwrap();
    let (visible, _) = page.split_once("<details>").unwrap();
    assert!(visible.contains("Only the Raft core") && visible.contains("crashes, unsynced writes"));
}

/// Without pre-vote, a rejoining server disrupts the leader whether a rule is disabled or not.
#[test]
fn a_missing_feature_is_not_blamed_on_a_rule() {
    let property = "a-rejoining-server-does-not-disrupt-the-leader";
    let (exit, text) = outcome(&format!("run --property {property}"));
    assert_eq!(exit, VIOLATED);
    assert!(
        text.contains(&format!("usual check run {property}")),
        "{text}"
    );

    let rule = gallery::all()
        .find(|rule| rule.property().slug() == property)
        .unwrap();
    assert_eq!(outcome(&format!("run --without {}", rule.name)).0, VACUOUS);
}
