//! Carries out a scenario on a cluster, step by step.

pub mod act;
pub mod expect;
pub mod members;
pub mod procedures;

use raftlab_scenario::Command;
use raftlab_units::Failure;

use crate::cluster::Cluster;
use crate::record::Fact;

/// Carries out the steps after `up` of the run's scenario. Stops at the first failure, because later steps were written
/// for another situation. The record says how far it came.
pub async fn play(cluster: &Cluster) {
    let run = &cluster.run;
    let Some(scenario) = &run.setup.scenario else {
        return;
    };

    // The first step is `up`, which has been done before.
    run.add(Fact::StepDone);
    for (index, statement) in scenario.statements.iter().enumerate().skip(1) {
        run.add(Fact::Step(index));
        match &statement.command {
            Command::Down => return,
            Command::Expect(expected) => {
                let checked = expect::check(cluster, expected).await;
                // Another system may be known not to meet an expectation. That does not end the run.
                let continues = checked.holds || checked.differs.is_some();
                run.add(Fact::Checked(checked));
                if !continues {
                    return run.add(Fact::StepDone);
                }
            }
            // `violates` and `seed` describe the whole run, so there is nothing to carry out at their lines.
            Command::Violates(_) | Command::Seed(_) => {}
            command => {
                if let Err(Failure { exit, message }) = act::carry_out(cluster, command).await {
                    let message = format!(
                        "{}:{}: `{command}`: {message}",
                        scenario.name, statement.line
                    );
                    return run.add(Fact::Stopped(Failure { exit, message }));
                }
            }
        }
        run.add(Fact::StepDone);
    }
}
