//! Integration tests of the runner: simulated scenarios, and reports of made-up records.

mod catching_up;
mod causes;
mod coverage;
mod expectations;
mod expected_failures;
mod fired;
mod gaps;
mod library;
mod measured;
mod metrics;
mod observed;
mod outages;
mod parts;
mod promotion;
mod properties;
mod report;
mod scene;
mod slow_disks;
mod small_faults;
mod truth;
mod verdicts;
mod view;

// For its allocator.
use raftlab_testing as _;

use raftlab_runner::{Report, Run, Setup, simulate};
use raftlab_scenario::Scenario;
use raftlab_scenario::library::SCENARIOS;

/// Lines after which n1 leads, and all servers have applied x = 1.
const START: &str = "move-leader n1\nexpect leader n1 within 4s\nput x 1 as one\nexpect one done within 2s\n\
                     expect x = 1 on all within 2s\n";

/// Simulates the text of a scenario.
fn run(script: &str) -> Run {
    simulate(Setup::new(Scenario::parse("test", script).unwrap())).unwrap()
}

fn judge(run: &Run) -> Report {
    Report::new(run.record.clone(), &run.journals)
}

fn built_in(name: &str) -> &'static str {
    SCENARIOS
        .iter()
        .find(|(known, _)| *known == name)
        .unwrap()
        .1
}
