//! Plays the lines of a scenario, one after another.

use raftlab_common::Failure;
use raftlab_scenario::Command;

use super::{act, expect};
use crate::cluster::Cluster;
use crate::record::Fact;

/// Carries out the steps after `up` of the run's scenario. Stops at the first failure, because later steps were written
/// for another situation. The record says how far it came.
///
/// Returns the failure of a command, if there is one. In the record, its message also names the line. An expectation
/// that is not met is no such failure: it is only recorded, and the run's verdict reports it.
pub async fn play(cluster: &Cluster) -> Option<Failure> {
    let run = &cluster.run;
    let scenario = run.setup.scenario.as_ref()?;

    // The first step is `up`, which has been done before.
    run.add(Fact::StepDone);
    for (index, statement) in scenario.statements.iter().enumerate().skip(1) {
        // A gap is a time in which this process was suspended or got no processor. Read the clock before the step is
        // announced, so that any gap after the announcement counts as part of the step.
        let began_us = run.now();
        run.add(Fact::Step(index));
        match &statement.command {
            // The caller stops the cluster, so `down` is never recorded as done.
            Command::Down => break,
            Command::Expect(expected) => {
                let checked = expect::check_since(cluster, expected, began_us).await;
                // `differs` says why an unmet expectation proves nothing, for example because etcd is known to behave
                // differently. The run then continues. After a gap it does not, as the cluster's state is unknown.
                let proves_nothing = checked.differs.is_some() && run.gap_since(began_us).is_none();
                let continues = checked.holds || proves_nothing;
                run.add(Fact::Checked(checked));
                if !continues {
                    run.add(Fact::StepDone);
                    break;
                }
            }
            // These lines only describe the run, so there is nothing to carry out.
            Command::Violates(_) | Command::Seed(_) | Command::Phase(_) => {}
            command => {
                if let Err(failure) = act::carry_out(cluster, command).await {
                    let message = format!(
                        "{}:{}: `{command}`: {failure}",
                        scenario.name, statement.line
                    );
                    run.add(Fact::Stopped(Failure { message, ..failure }));
                    return Some(failure);
                }
            }
        }
        run.add(Fact::StepDone);
    }
    None
}
