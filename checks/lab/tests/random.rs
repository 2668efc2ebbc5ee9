//! Random runs: their plans, their verdicts, and how they are shrunk.

use std::collections::BTreeMap;
use std::time::Duration;

use raftlab_core::Rule;
use raftlab_judge::history::{Action, Operation, Outcome as Response};
use raftlab_lab::random::judge::{check_history, run};
use raftlab_lab::random::plan::Plan;
use raftlab_lab::random::run::{Outcome, Recovery};
use raftlab_lab::random::shrink::shrink;
use raftlab_lab::scenario::{DataFault, Scenario};
use raftlab_model::{HostBug, Weakening};
use raftlab_node::wal::Damage;
use raftlab_units::exit;

fn outcome(operations: Vec<Operation>) -> Outcome {
    Outcome {
        operations_count: operations.len() as u64,
        operations,
        incarnations: BTreeMap::new(),
        fingerprint: 0,
        events: 0,
        passed_us: 0,
        faults: BTreeMap::new(),
        failure: None,
        replaced_disks: std::collections::BTreeSet::new(),
        panicked: None,
        recovery: Recovery::Recovered,
        check: None,
    }
}

fn operation(action: Action, times: (u64, u64), response: Response) -> Operation {
    Operation::new(1, "x".into(), action, times, response)
}

/// False alarms of earlier judges. In seed 73 a replayed core must apply entries in the right order, and in seed 448 a
/// leader commits its own removal.
#[test]
fn correct_runs_have_no_findings() {
    for seed in [73, 448] {
        assert_eq!(run(&Plan::new(seed, Duration::from_secs(20)), None).1, None, "seed {seed}");
    }
}

/// Each kind of loss, in a cluster that gets that far.
#[test]
fn a_server_that_has_lost_data_is_noticed_unless_the_hosts_check_for_it() {
    for loss in [
        DataFault::Wipe,
        DataFault::Restore,
        DataFault::Rot(Damage::Zeros),
        DataFault::Rot(Damage::LastSegment),
    ] {
        let plan = Plan { faults: Vec::new(), loss: Some(loss), ..Plan::new(1, Duration::from_secs(1)) };
        let (outcome, finding) = run(&plan, None);
        assert_eq!(
            (finding, outcome.faults["disk_rot"] + outcome.faults["disk_replaced"]),
            (None, 1),
            "{loss:?}"
        );
        let finding = run(&plan, Some(Weakening::HostBug(HostBug::WipedServerReturns))).1;
        assert!(finding.is_some(), "{loss:?}");
    }
}

#[test]
fn contradicting_responses_are_found() {
    let put = || operation(Action::Put("1".into()), (0, 1), Response::Done);
    let read =
        |value: Option<&str>| operation(Action::Get, (2, 3), Response::Read(value.map(str::to_string)));
    assert_eq!(check_history(&mut outcome(vec![put(), read(Some("1"))])), None);
    let finding = check_history(&mut outcome(vec![put(), read(None)])).unwrap();
    assert_eq!((finding.property.as_str(), finding.exit), ("linearizability", exit::NOT_LINEARIZABLE));
    assert_eq!(check_history(&mut outcome(Vec::new())), None, "an empty history is not a violation");
}

#[test]
fn a_shrunk_run_violates_the_same_property() {
    let rule = Some(Weakening::Rule(Rule::CommitOwnTerm));
    let broken = |seed| {
        Some((
            Plan::new(seed, Duration::from_secs(20)),
            run(&Plan::new(seed, Duration::from_secs(20)), rule).1?,
        ))
    };
    let (plan, broken) = (1..50).find_map(broken).expect("a seed violates a property without the rule");
    let (size, property) = (plan.faults.len(), broken.property.clone());
    let (smaller, same) = shrink(plan, broken, rule);
    assert!(smaller.faults.len() < size.max(1), "{} of {size} are left", smaller.faults.len());
    assert_eq!(same.property, property);
    assert_eq!(run(&smaller, rule).1, Some(same), "the smaller run is deterministic");
    assert_eq!(run(&smaller, None).1, None, "the smaller run violates nothing with the rule");
}

#[test]
fn every_plan_can_be_written_as_a_scenario() {
    for seed in 0..200 {
        let plan = Plan::new(seed, Duration::from_secs(20));
        let text = plan.scenario(format!("Seed {seed}.")).to_string();
        let parsed = Scenario::parse("random.scenario", &text);
        assert!(parsed.is_ok(), "{}\n{text}", parsed.unwrap_err());
    }
}
