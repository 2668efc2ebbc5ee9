//! Correct servers pass the replay, and every property is checked. The tests of `raftlab-judge` show that properties
//! can fail.

use raftlab_judge::journals::{self, When};
use raftlab_runner::judge::replay;
use raftlab_runner::{Journals, Run, Setup, Verdict, simulate};
use raftlab_scenario::Scenario;
use raftlab_testing::{Share, long_test};

use crate::judge;

fn run_with_faults(seed: u64) -> Run {
    let script = include_str!("every-property.scenario");
    let mut setup = Setup::new(Scenario::parse("every-property", script).unwrap());
    setup.seed = seed;
    if seed.is_multiple_of(4) {
        setup
            .flags
            .extend(["--disk-io", "inline"].map(String::from));
    }
    simulate(setup).unwrap()
}

/// Runs a scenario with crashes, lossy links, snapshots and a membership change, which gives every property an occasion
/// to be checked. `share` selects the seeds that this part of the long test runs.
fn correct_servers_pass_and_every_property_is_checked(share: Share) {
    for seed in share.of(1..=12) {
        let run = run_with_faults(seed);
        let verdict = judge(&run).verdict;
        assert_eq!(
            verdict.verdict,
            Verdict::Passed,
            "seed {seed}: {}",
            verdict.summary()
        );

        // The verdict does not show how often each property was checked, so replay the journals for a full report.
        let options = replay::options(&run.record);
        let Journals::Inputs(inputs) = &run.journals else {
            panic!("seed {seed}: the run has no journals")
        };
        let report = journals::judge(inputs, &options);
        assert_eq!(
            (report.verdict, report.worst()),
            (Verdict::Passed, None),
            "seed {seed}: {:#?}",
            report.findings
        );
        // `When::Never` marks the properties that no replay can check, such as those of liveness.
        for checked in &report.properties {
            assert!(
                checked.holds() == Some(true) || matches!(checked.when, When::Never(_)),
                "seed {seed}: {} was never checked",
                checked.property.name
            );
        }

        // The run must have been eventful, or passing it would prove little. Each start of a server is an incarnation.
        let totals = report.totals;
        assert!(
            totals.servers == 4 && totals.incarnations > 8 && totals.steps > 3000,
            "seed {seed}: {totals:?}"
        );
        assert!(
            totals.applied > 60 && totals.leaders > 1 && totals.snapshots > 3,
            "seed {seed}: {totals:?}"
        );
    }
}
long_test!(correct_servers_pass_and_every_property_is_checked);
