//! The way from an execution that violates a property to one that is shown: it is shrunk, and then confirmed.

use std::sync::Arc;
use std::time::Duration;

use raftlab_engine::internal::Instant;
use raftlab_engine::walk::{self, Outcome, Walk, Walkable};
use raftlab_engine::{Discovery, PANIC};

use super::execution::{Execution, Flight, Path, Step};
use super::recovery::{self, PROGRESS, Recovery};
use super::{Event, Node, Nodes};

/// Time for shrinking a path during the walks. It is short, because a later walk may find a better path.
pub(super) const SHRINK_BRIEFLY: Duration = Duration::from_secs(1);
/// Time for shrinking a path that is shown.
pub(super) const SHRINK_FULLY: Duration = Duration::from_secs(8);
/// Number of steps that are shown of a recovery that stalls. The rest only repeats them.
const STALLED_STEPS_SHOWN: usize = 24;

/// Steps that violate a property.
pub struct Finding<N: Node> {
    /// Name of the property, or [`PANIC`] if a node panics in the last step.
    pub property: &'static str,
    pub(super) path: Path<N>,
    /// Servers that make no progress after the steps, if that is the violation. Otherwise, this is empty.
    pub stalled: Vec<u64>,
    /// True if no execution within the bounds of its search is shorter.
    pub is_shortest: bool,
}

/// A violation that has been repeated.
pub struct Confirmed<N: Node> {
    /// The violation, in the form that can be shown. After a stall, its path has the first steps that the servers take in vain.
    pub discovery: Discovery<Nodes<N>>,
    /// Number of the step that violates the property, or after which the faults end.
    pub step: usize,
}

impl<N: Node> Finding<N> {
    /// Returns the steps of a violation that a search has found.
    pub fn of(violation: &Discovery<Nodes<N>>) -> Finding<N> {
        Finding {
            property: violation.property,
            path: violation.path.iter().filter_map(Step::of).collect(),
            stalled: Vec::new(),
            is_shortest: violation.is_shortest,
        }
    }

    /// Returns the number of steps, without losses of messages.
    pub fn steps(&self) -> usize {
        self.path.len()
    }

    /// Removes the steps that the violation does not need, as far as `time` allows.
    pub(super) fn shrink(&self, cluster: &Nodes<N>, time: Duration) -> Finding<N> {
        let outcome = match self.property {
            PANIC => Outcome::Panic(String::new()),
            _ => Outcome::Findings(1),
        };
        let mut goal = Goal {
            start: Execution::start(cluster),
            finding: self,
            last_fault: None,
        };
        let mut whole = Walk {
            actions: self.path.iter().cloned().map(Similar).collect(),
            outcome,
        };
        if self.property == PROGRESS {
            let earliest = walk::replay(&goal, &goal.start, 0, &whole.actions);
            if earliest.outcome == whole.outcome {
                whole = earliest;
            }
            goal.last_fault = whole.actions.last().cloned();
        }

        let began = Instant::now();
        let has_time = || began.elapsed() < time;
        let shrunk = walk::shrink(&goal, &goal.start, 0, whole, has_time);

        let mut execution = goal.start;
        for similar in &shrunk.actions {
            // Only the last step can panic, and it is in the path nevertheless.
            let _ = execution.take(&similar.resolve(&execution));
        }
        Finding {
            path: execution.path,
            stalled: self.stalled.clone(),
            ..*self
        }
    }

    /// Repeats the steps in a cluster. Returns `None` if they do not violate the property there.
    pub fn confirm(&self, cluster: &Nodes<N>) -> Option<Confirmed<N>> {
        let mut execution = Execution::start(cluster);
        let mut discovery = Discovery::violation(self.property, Vec::new());
        discovery.is_shortest = self.is_shortest;

        for step in &self.path {
            if discovery.message.is_some() || !execution.offers(step) {
                return None;
            }
            repeat(step, &mut execution, &mut discovery);
        }
        let step = discovery.path.len();

        let is_repeated = if discovery.message.is_some() {
            self.property == PANIC
        } else if self.property == PROGRESS {
            let in_vain = stall(&execution, &self.stalled);
            for step in in_vain.iter().flatten().take(STALLED_STEPS_SHOWN) {
                repeat(step, &mut execution, &mut discovery);
            }
            in_vain.is_some()
        } else {
            execution.violated.contains(&self.property)
        };
        is_repeated.then_some(Confirmed { discovery, step })
    }
}

/// Takes a step, and adds it to the `discovery`.
pub(super) fn repeat<N: Node>(
    step: &Arc<Step<N>>,
    execution: &mut Execution<N>,
    discovery: &mut Discovery<Nodes<N>>,
) {
    discovery.path.extend(execution.actions_of(step));
    discovery.message = execution.take(step).err();
}

/// Returns the steps that the `connected` servers take once the faults end, if they make no progress.
fn stall<N: Node>(execution: &Execution<N>, connected: &[u64]) -> Option<Path<N>> {
    // Without some steps, these servers may no longer be a majority of every configuration.
    if recovery::participants(execution, connected).len() != connected.len() {
        return None;
    }

    // The path of an execution lacks the steps without effect. But a message that is ignored may be the very cause.
    let mut steps = Path::new();
    let mut take = |execution: &mut Execution<N>, step: &Arc<Step<N>>| {
        steps.push(Arc::clone(step));
        execution.take(step).map(drop)
    };

    let mut later = execution.clone();
    let outcome = Recovery::new(&mut later, connected, &mut take).run();
    let is_stalled = outcome == Ok(recovery::Outcome::Stalled);
    is_stalled.then_some(steps)
}

/// A step that may deliver another message instead, of the same type and on the same link.
///
/// Without an election or an entry, all later messages have other terms and indexes. So a path would not get shorter if
/// it had to deliver the very same ones.
struct Similar<N: Node>(Arc<Step<N>>);

impl<N: Node> Similar<N> {
    /// Returns the step itself if it is possible. Otherwise, returns the oldest similar delivery that has not happened, or
    /// else the newest one that has.
    fn resolve(&self, execution: &Execution<N>) -> Arc<Step<N>> {
        let Similar(step) = self;
        if execution.offers(step) {
            return Arc::clone(step);
        }

        let mut similar = execution.flights.iter();
        let is_similar = |flight: &&Flight<N>| *self == Similar(Arc::clone(&flight.delivery));
        let fresh = similar
            .clone()
            .filter(is_similar)
            .find(|flight| !flight.has_arrived);
        let flight = fresh.or_else(|| similar.rfind(is_similar));
        Arc::clone(&flight.expect("a possible step").delivery)
    }
}

impl<N: Node> PartialEq for Similar<N> {
    fn eq(&self, other: &Self) -> bool {
        fn outline<N: Node>(step: &Step<N>) -> Option<(u64, u64, &str)> {
            match &step.event {
                Event::Deliver { from, message } => {
                    Some((*from, step.server, message.first_word()))
                }
                _ => None,
            }
        }

        let outline_of_self = outline(&self.0);
        self.0 == other.0 || outline_of_self.is_some() && outline_of_self == outline(&other.0)
    }
}

impl<N: Node> Clone for Similar<N> {
    fn clone(&self) -> Self {
        Similar(Arc::clone(&self.0))
    }
}

/// The violation of one property, as a model whose walks can be shrunk.
struct Goal<'a, N: Node> {
    start: Execution<'a, N>,
    finding: &'a Finding<N>,
    /// The step that causes a stall, once it is known. A recovery is too slow to be tried after every other step.
    last_fault: Option<Similar<N>>,
}

impl<'a, N: Node> Walkable for Goal<'a, N> {
    type State = Execution<'a, N>;
    type Action = Similar<N>;

    fn starts(&self) -> Vec<(usize, Self::State)> {
        vec![(0, self.start.clone())]
    }

    fn choices(&self, state: &Self::State) -> Vec<Similar<N>> {
        state.choices().into_iter().map(Similar).collect()
    }

    fn take(&self, state: &Self::State, step: &Self::Action) -> Option<Self::State> {
        let mut next = state.hand_over();
        match next.take(&step.resolve(state)) {
            Ok(has_effect) => has_effect.then_some(next),
            Err(message) => std::panic::resume_unwind(Box::new(message)),
        }
    }

    fn judge(&self, _: &Self::State, after: &Self::State, _: u64) -> u64 {
        let is_violated = match self.finding.property {
            PROGRESS => {
                let last = after.path.last().cloned().map(Similar);
                let may_stall = self.last_fault.is_none() || self.last_fault == last;
                may_stall && stall(after, &self.finding.stalled).is_some()
            }
            property => after.violated.contains(&property),
        };
        is_violated.into()
    }
}
