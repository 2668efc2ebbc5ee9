//! The sentences beside a verdict claim only what was searched.

use raftlab_traces::gallery;

use crate::command::{exit, json, line, stdout};

const VIOLATED: i32 = 12;
const VACUOUS: i32 = 15;

/// Returns the exit code of a command, and its output as one line.
fn outcome(command: &str) -> (i32, String) {
    let output = line(command);
    let text = stdout(&output);
    let words: Vec<_> = text.split_whitespace().collect();
    (exit(&output), words.join(" "))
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
}

#[test]
fn a_world_that_does_not_need_a_rule_names_one_that_does() {
    // Forgetting a vote takes a crash.
    let command = "run --without persist-vote --property guarantees";
    assert_eq!(outcome(command).0, VACUOUS);
    assert_eq!(recommended(command), "weaken persist-vote");
}

#[test]
fn a_random_world_without_changes_has_no_servers_outside_the_cluster() {
    // The world of the given bounds is searched first. It must be small, or the budget would not reach any other.
    let (_, text) = outcome(
        "ask a.voters.size()<5 --servers 5 --max-changes 0 --max-term 1 --max-timeouts 1 --budget 2",
    );
    assert!(text.contains("NOT FOUND"), "{text}");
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
