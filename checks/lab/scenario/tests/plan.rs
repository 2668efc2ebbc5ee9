//! Random scenarios.

use std::collections::BTreeSet;
use std::time::Duration;

use raftlab_scenario::plan::Plan;
use raftlab_scenario::{Command, Fault};

const SOAK: Duration = Duration::from_secs(600);

#[test]
fn on_real_processes_faults_last_for_some_time_before_they_are_healed() {
    let steps = Plan::real(1, SOAK, 3).scenario().statements;
    for (before, step) in steps.iter().zip(&steps[1..]) {
        let is_repair = step.command.fault() == Some(&Fault::Heal);
        assert!(
            !is_repair || matches!(before.command, Command::Wait(_)),
            "line {}",
            step.line
        );
    }
}

#[test]
fn a_seed_always_gives_the_same_scenario_with_every_kind_of_fault() {
    let text = |seed| Plan::real(seed, SOAK, 3).text();
    assert_eq!(text(1), text(1));
    assert_ne!(text(1), text(2));
    let kinds = "kill leader,pause,isolate,partition,link,slow-disk,stall-disk,skew,jump,add n4,remove n4,expect";
    for kind in kinds.split(',') {
        assert!(
            (1..=3).any(|seed| text(seed).contains(kind)),
            "{kind} is missing"
        );
    }
    assert!(
        !text(1).contains("rot-disk") && !text(1).contains("cut-power"),
        "{}",
        text(1)
    );
}

#[test]
fn every_plan_is_a_valid_scenario_with_its_seed_and_stays_one_without_some_faults() {
    for seed in 0..200 {
        let mut plan = Plan::simulated(seed, Duration::from_secs(20));
        assert_eq!(plan.scenario().seed(), Some(seed));
        plan.faults = plan.faults.into_iter().step_by(2).collect();
        assert_eq!(plan.scenario().seed(), Some(seed));
    }
}

#[test]
fn a_hundred_seeds_check_every_property() {
    let properties = (0..100)
        .map(|seed| Plan::simulated(seed, Duration::from_secs(20)))
        .flat_map(|plan| {
            assert_eq!(plan.properties().len(), plan.scenario().statements.len());
            plan.properties()
        });
    // Catching up, recovery, idleness, eighteen checks after it, and three about lost data.
    assert_eq!(properties.collect::<BTreeSet<_>>().len(), 24);
}
