//! Carries out a scenario on a cluster that is running, step by step.

pub mod act;
pub mod end;
pub mod expect;
pub mod members;

use raftlab_units::Failure;

use crate::cluster::Cluster;
use crate::run::files::Outcome;
use crate::scenario::{Command, Expect, Expected, ExpectedOutcome, Scenario};

/// Progress of a scenario.
#[derive(Debug, Default)]
pub struct Progress {
    /// Outcomes of the expectations, in order. Only the last one can have failed.
    pub outcomes: Vec<Outcome>,
    /// Time at which each step ended, in microseconds on the clock of the run.
    pub times: Vec<u64>,
    /// Step that could not be carried out, and the reason.
    pub stopped: Option<Failure>,
}

/// Carries out all steps after `up`. Stops at the first failure, because later steps were written for another
/// situation.
pub async fn play(cluster: &Cluster, scenario: &Scenario, progress: &mut Progress) {
    let narrator = &cluster.run.narrator;
    for step in scenario.steps.iter().skip(1) {
        narrator.say("", &format!("» {}", step.command));
        let done = match &step.command {
            Command::Up { .. } | Command::Violates(_) => Ok(()),
            Command::Down => return,
            Command::Wait(time) => {
                cluster.backend.sleep(*time).await;
                Ok(())
            }
            Command::Load(load) => act::start_load(cluster, load, None),
            Command::Expect(expected) => {
                let outcome = expect::await_outcome(cluster, expected).await;
                let continues = outcome.holds || outcome.differs.is_some();
                report(cluster, expected, &outcome);
                progress.outcomes.push(outcome);
                if !continues {
                    return;
                }
                Ok(())
            }
            other => act::carry_out(cluster, other).await,
        };
        if let Err(Failure { exit, message }) = done {
            let message = format!("{}:{}: `{}`: {message}", scenario.name, step.line, step.command);
            progress.stopped = Some(Failure { exit, message });
            return;
        }
        progress.times.push(cluster.run.now().at_us);
    }
}

fn report(cluster: &Cluster, expected: &Expect, outcome: &Outcome) {
    let Outcome { holds, after_ms, evidence, differs, .. } = outcome;
    let told: Option<String> = match &expected.what {
        Expected::Outcome { outcome: ExpectedOutcome::Done, .. } => {
            Some("the client was told that it succeeded".into())
        }
        Expected::Outcome { outcome: ExpectedOutcome::Unknown, .. } => {
            Some("the client got no answer, and cannot know the outcome".into())
        }
        Expected::Outcome { name, outcome: ExpectedOutcome::Failed } => {
            cluster.run.workload.reason(name).map(|reason| format!("it failed: {reason}"))
        }
        _ => None,
    };
    if *holds {
        let told = told.map_or(String::new(), |told| format!(": {told}"));
        cluster.run.narrator.say("", &format!("✔ after {after_ms} ms{told}"));
    } else if let Some(why) = differs {
        cluster.run.narrator.say("", &format!("≠ not within {after_ms} ms: {why}"));
    } else {
        cluster.run.narrator.say("", &format!("✗ NOT within {after_ms} ms"));
        cluster.run.narrator.print(evidence.as_deref().unwrap_or_default());
    }
}
