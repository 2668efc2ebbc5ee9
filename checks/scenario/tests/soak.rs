//! Random soak tests.

use std::time::Duration;

use raftlab_scenario::{Command, Fault, Load, Scenario, soak};

#[test]
fn faults_last_for_some_time_before_they_are_healed() {
    let steps = soak(1, Duration::from_secs(600), 3, Load::default()).steps;
    for (before, step) in steps.iter().zip(&steps[1..]) {
        let is_repair = step.command == Command::Fault(Fault::Heal);
        assert!(!is_repair || matches!(before.command, Command::Wait(_)), "line {}", step.line);
    }
}

#[test]
fn a_seed_always_gives_the_same_scenario_with_every_kind_of_fault() {
    let duration = Duration::from_secs(600);
    let text = |seed| soak(seed, duration, 3, Load::default()).to_string();
    assert_eq!(text(1), text(1));
    assert_ne!(text(1), text(2));
    for word in [
        "kill leader",
        "pause",
        "isolate",
        "partition",
        "link",
        "slow-disk",
        "stall-disk",
        "skew",
        "jump",
        "add n4",
        "remove n4",
    ] {
        assert!(text(1).contains(word), "{word} is missing");
    }
    assert!(!text(1).contains("rot-disk") && !text(1).contains("cut-power"), "{}", text(1));
    let again = Scenario::parse("soak.scenario", &text(1)).unwrap();
    assert_eq!(again.steps.len(), soak(1, duration, 3, Load::default()).steps.len());
}
