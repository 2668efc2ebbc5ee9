//! The way from an execution that violates a property to one that is shown: it is shrunk, and then confirmed.

use std::sync::Arc;
use std::time::{Duration, Instant};

use raftlab_engine::walk::{self, Outcome, Walk, Walkable};
use raftlab_engine::{Discovery, PANIC};
use stateright::actor::{ActorModelAction, Envelope};

use crate::execution::{Execution, Path, Step};
use crate::findings::Finding;
use crate::process::Fault;
use crate::program::Program;
use crate::properties::PROGRESS;
use crate::recovery::{self, Outcome::Stalled};
use crate::remote::{Cluster, or_panic};

/// Time after which the shrinking of one path stops.
const SHRINK_TIME_MAX: Duration = Duration::from_secs(3);
/// Number of steps that are shown of a recovery that stalls. The rest only repeats them.
const STALLED_STEPS_SHOWN: usize = 16;

/// Removes the steps from a finding that its property does not need.
pub fn shrink(finding: Finding, program: &Program) -> Result<Finding, Fault> {
    let outcome = match finding.property {
        PANIC => Outcome::Panic(String::new()),
        _ => Outcome::Findings(1),
    };
    let whole = Walk {
        actions: finding.path.clone(),
        outcome,
    };
    let goal = Goal {
        start: Execution::start(program)?,
        finding: &finding,
    };

    let began = Instant::now();
    let has_time = || began.elapsed() < SHRINK_TIME_MAX;
    let path = walk::shrink(&goal, &goal.start, 0, whole, has_time).actions;
    Ok(Finding { path, ..finding })
}

/// The violation of one property, as a model whose walks the engine can shrink.
struct Goal<'a> {
    start: Execution<'a>,
    finding: &'a Finding,
}

impl<'a> Walkable for Goal<'a> {
    type State = Execution<'a>;
    type Action = Arc<Step>;

    fn starts(&self) -> Vec<(usize, Execution<'a>)> {
        vec![(0, self.start.clone())]
    }

    fn choices(&self, state: &Execution<'a>) -> Path {
        state.choices()
    }

    fn take(&self, state: &Execution<'a>, step: &Arc<Step>) -> Option<Execution<'a>> {
        let mut next = state.clone();
        or_panic(next.take(step)).then_some(next)
    }

    fn judge(&self, _: &Execution<'a>, after: &Execution<'a>, _: u64) -> u64 {
        let is_violated = match self.finding.property {
            PROGRESS => or_panic(stall(after, &self.finding.stalled)).is_some(),
            property => after.violated.contains(&property),
        };
        is_violated.into()
    }
}

/// Returns the steps that the `connected` servers take once the faults end, if they make no progress.
fn stall(execution: &Execution, connected: &[u64]) -> Result<Option<Path>, Fault> {
    let mut later = execution.clone();
    let outcome = recovery::run(&mut later, connected)?;
    Ok((outcome == Stalled).then(|| later.path.split_off(execution.path.len())))
}

/// Repeats a finding, and returns it in the form that the engine can show. Returns `None` if the program does not
/// repeat it.
pub fn confirm(finding: &Finding, program: &Program) -> Result<Option<Confirmed>, Fault> {
    let mut execution = Execution::start(program)?;
    let mut discovery = Discovery::violation(finding.property, Vec::new());
    discovery.is_shortest = finding.is_shortest;

    for step in &finding.path {
        if discovery.message.is_some() || !execution.choices().contains(step) {
            return Ok(None);
        }
        repeat(step, &mut execution, &mut discovery)?;
    }
    let step = discovery.path.len();

    let is_repeated = if discovery.message.is_some() {
        finding.property == PANIC
    } else if finding.property == PROGRESS {
        let in_vain = stall(&execution, &finding.stalled)?;
        for step in in_vain.iter().flatten().take(STALLED_STEPS_SHOWN) {
            repeat(step, &mut execution, &mut discovery)?;
        }
        in_vain.is_some()
    } else {
        execution.violated.contains(&finding.property)
    };

    Ok(is_repeated.then(|| Confirmed {
        discovery,
        step,
        stalled: finding.stalled.clone(),
    }))
}

/// Takes a step, and adds it to the `discovery`, after the losses of messages that it implies.
fn repeat(
    step: &Arc<Step>,
    execution: &mut Execution,
    discovery: &mut Discovery<Cluster>,
) -> Result<(), Fault> {
    for position in execution.overtaken_by(step) {
        let delivery = execution.flights[position].delivery.action();
        if let ActorModelAction::Deliver { src, dst, msg } = delivery {
            let loss = ActorModelAction::Drop(Envelope { src, dst, msg });
            discovery.path.push(loss);
        }
    }
    discovery.path.push(step.action());

    match execution.take(step) {
        Ok(_) => {}
        Err(Fault::Exit(why)) => discovery.message = Some(why),
        Err(fatal) => return Err(fatal),
    }
    Ok(())
}

/// A violation that new processes have repeated.
pub struct Confirmed {
    pub(crate) discovery: Discovery<Cluster>,
    /// Number of the step that violates the property, or after which the faults end.
    pub step: usize,
    stalled: Vec<u64>,
}

impl Confirmed {
    /// Returns the name of the violated property.
    pub fn property(&self) -> &'static str {
        self.discovery.property
    }

    /// Returns whether the program has crashed in the last step.
    pub fn is_crash(&self) -> bool {
        self.discovery.message.is_some()
    }

    /// Returns a sentence about the violation. For a crash, the last lines that the program has printed follow it.
    pub fn describe(&self) -> String {
        let step = self.step;
        let property = self.discovery.property;
        if let Some(crash) = &self.discovery.message {
            return format!("in step {step}, {crash}");
        }
        if property != PROGRESS {
            return format!("“{property}” is violated in step {step}");
        }

        let names: Vec<_> = self.stalled.iter().map(|id| format!("n{id}")).collect();
        format!(
            "“{property}” is violated: after step {step}, no new message among {} is lost, but they do not all follow one \
             leader and commit a new entry",
            names.join(", ")
        )
    }
}
