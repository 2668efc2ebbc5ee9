//! Progress of a running exploration, and the report at its end.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use stateright::Expectation;

use crate::api::exploration::Explorable;
use crate::api::growth::Growth;
use crate::api::notes::{Assumption, Difference};
use crate::api::reductions::Reductions;
use crate::api::system::{Reads, System};

/// Reason why an exploration ended before it had visited every state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Limit {
    /// The search reached [`Exploration::max_states`](crate::Exploration::max_states), or ran out of 32-bit state numbers.
    States,
    /// The search reached [`Exploration::max_depth`](crate::Exploration::max_depth). States at that depth were checked, their
    /// successors were not.
    Depth,
    /// The search reached [`Exploration::timeout`](crate::Exploration::timeout).
    Time,
    /// The search reached [`Exploration::max_memory`](crate::Exploration::max_memory): a table had to grow and could not.
    Memory,
    /// The flag of [`Exploration::interrupt`](crate::Exploration::interrupt) became true.
    Interrupt,
    /// The search found a violation. The level in which it was found was completed.
    Violation,
    /// The search took all [random walks](crate::Exploration::random_walks).
    Walks,
}

/// The claim that a property makes about its condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Claim {
    /// The condition holds in every state.
    Always,
    /// The condition holds in at least one state.
    Sometimes,
    /// Every fair execution reaches the condition.
    Eventually,
    /// The condition can be reached from every state.
    AlwaysReachable,
    /// The condition holds wherever an execution can end.
    NoDeadlock,
}

impl Claim {
    pub(crate) fn of(expectation: &Expectation) -> Claim {
        match expectation {
            Expectation::Always => Claim::Always,
            Expectation::Sometimes => Claim::Sometimes,
            Expectation::Eventually => Claim::Eventually,
        }
    }

    pub(crate) fn needs_graph(self) -> bool {
        !matches!(self, Claim::Always | Claim::Sometimes)
    }
}

/// A property that is violated, or a `sometimes` property that is reached.
#[non_exhaustive]
pub struct Discovery<S: Explorable> {
    /// Name of the property, or [`PANIC`] if the model's code panicked.
    pub property: &'static str,
    /// False for a `sometimes` property.
    pub is_violation: bool,
    /// Index of the path's first state among the model's initial states.
    pub initial: usize,
    /// Actions from the initial state on. Empty if the discovery is in the initial state.
    ///
    /// With [`Reductions`], the path to a `sometimes` property lacks the steps that they take by themselves.
    pub path: Vec<S::Action>,
    /// True if no path is shorter. That is not known for liveness, random walks and reductions.
    pub is_shortest: bool,
    /// The way in which the execution continues after the path.
    pub ending: Ending,
    /// Panic message, if the model's code panicked. `None` for a property.
    pub message: Option<String>,
}

impl<S: Explorable> Discovery<S> {
    /// Returns a violation that the caller has found by itself, so that it can be [shown](Discovery::stream). `path`
    /// must be possible from the first initial state.
    pub fn violation(property: &'static str, path: Vec<S::Action>) -> Discovery<S> {
        Discovery {
            property,
            is_violation: true,
            initial: 0,
            path,
            is_shortest: false,
            ending: Ending::Open,
            message: None,
        }
    }
}

/// The way in which an execution continues after the path to a [`Discovery`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ending {
    /// Anything: the last state or step is the discovery.
    #[default]
    Open,
    /// Nothing: no step is possible, or only steps that need never happen.
    Stop,
    /// Only states from which the condition cannot be reached.
    Trap,
    /// The end of the path, again and again. Such a counterexample is called a *lasso*.
    Loop {
        /// Index of the first action that repeats.
        start: usize,
    },
}

/// Progress of an exploration.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// Number of distinct states found so far. Under symmetry, states that differ only in the names of actors count as
    /// one.
    pub states: u64,
    /// Number of transitions as stateright counts them: one for the initial state, and one for each step taken.
    pub generated: u64,
    /// Depth of the level whose states are being found now: their distance from the initial state, in steps.
    pub depth: u32,
    /// Number of states found so far in the current level. 0 when the level is finished.
    pub frontier: u64,
    /// Memory used by tables, in bytes.
    pub bytes: usize,
    /// Time since the start of the exploration, or since it was resumed.
    pub elapsed: Duration,
    /// Number of distinct actor states.
    pub locals: u32,
    /// Number of distinct messages, including sender and receiver.
    pub envelopes: u32,
    /// Number of distinct cells: an actor state with the messages in flight to it.
    pub cells: u32,
    /// Number of distinct combinations of history, used budgets, last message and undeliverable messages.
    pub globals: u32,
}

/// Counts for one level of the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Level {
    /// Distance from the initial state, in steps.
    pub depth: u32,
    /// Number of new states.
    pub states: u64,
    /// Number of steps taken from the previous level, including those that led to known states. 1 for the initial
    /// state.
    pub generated: u64,
}

/// Counts for one kind of action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Coverage {
    /// Name of the kind, from [`System::kinds`].
    pub kind: &'static str,
    /// Number of times that an action of this kind was enabled in an expanded state. Actions that would leave the
    /// model's boundary do not count.
    pub enabled: u64,
    /// Number of times that an action of this kind was taken as a step. Actions that an actor ignores are enabled, but
    /// not taken.
    pub taken: u64,
    /// Depth of the first state that an action of this kind led to, or `None` if none was taken.
    pub first_depth: Option<u32>,
}

/// Property name under which panics of the model's code are reported.
pub const PANIC: &str = "the model's code does not panic";

/// Name of the condition that a restart must meet at least once, if nodes may restart.
pub const RESTART: &str = "a restart changes a node";

/// Disk statistics of an exploration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Spilled {
    /// Number of times that the table of known states was written to disk.
    pub runs: u64,
    /// Number of fingerprints written to disk, without those that are written again when files are merged.
    pub fingerprints: u64,
    /// Bytes written.
    pub written: u64,
    /// Bytes read.
    pub read: u64,
}

/// Statistics of a distributed exploration.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Distribution {
    /// Number of processes.
    pub processes: usize,
    /// Depth of the first level that was divided among the processes, or `None` if no level was large enough.
    pub split_depth: Option<u32>,
    /// Statistics for each level after [`Distribution::split_depth`].
    pub levels: Vec<SharedLevel>,
    /// Number of fingerprints that were sent to another process, to ask whether their states are new.
    pub queries: u64,
    /// Bytes sent between processes, including timely's overhead.
    pub bytes: u64,
}

impl Distribution {
    /// Returns how many times longer the exploration takes than a perfectly balanced one, if all states take the same
    /// time: in each level, all processes wait for the one with the most states.
    #[expect(clippy::cast_precision_loss, reason = "a ratio")]
    pub fn imbalance(&self) -> f64 {
        let most: u64 = self.levels.iter().map(|level| level.most).sum();
        let all: u64 = self.levels.iter().map(|level| level.states).sum();
        if all == 0 {
            1.0
        } else {
            most as f64 * self.processes as f64 / all as f64
        }
    }
}

/// Distribution of one level's new states over the processes that share a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedLevel {
    /// Depth of the level.
    pub depth: u32,
    /// Number of new states in all processes together.
    pub states: u64,
    /// Largest number of new states in one process.
    pub most: u64,
}

impl SharedLevel {
    /// Returns the largest number of new states in one process, divided by the mean. 1 means perfect balance.
    #[expect(clippy::cast_precision_loss, reason = "a ratio")]
    pub fn imbalance(&self, processes: usize) -> f64 {
        self.most as f64 * processes as f64 / self.states.max(1) as f64
    }
}

/// Result of an exploration.
pub struct Report<S: Explorable> {
    /// Names and kinds of the properties that were checked.
    pub properties: Vec<(&'static str, Claim)>,
    /// Final counts.
    pub progress: Progress,
    /// Number of states that a search without symmetry reduction finds. Equal to [`Progress::states`] if there is no
    /// symmetry.
    pub full_states: u64,
    /// Number of permutations in the symmetry group. 1 if there is no symmetry.
    pub symmetry: usize,
    /// Reductions that were used. All counts and depths are those of the reduced search.
    pub reductions: Reductions,
    /// Number of pairs of an actor state and a message of another term on which the premises of
    /// [term order](crate::Terms) were checked, and the number of all such pairs. 0 unless such a search is complete.
    pub premise_pairs: (u64, u64),
    /// Number of pairs of an actor state and a [dropped message](System::is_dead) that were tested. If several processes
    /// share the search, each tests only the messages and steps that it has seen itself.
    pub dropped_pairs: u64,
    /// Depth of the deepest state, in steps.
    pub depth: u32,
    /// Reason why the exploration ended early, or `None` if it visited every state.
    pub limit: Option<Limit>,
    /// Violated and reached properties, violations first.
    pub discoveries: Vec<Discovery<S>>,
    /// Names of the `always` properties that were given no data, and so could not be violated: their
    /// [precondition](System::preconditions) was not reached, or there was no pair, step or message to read.
    pub unchecked: Vec<&'static str>,
    /// Liveness properties that are neither violated nor proved, because a bound or a limit cut off paths before they
    /// reached the condition. Each has the number of these paths. Paths that end in the same state count as one.
    pub cut_off: Vec<(&'static str, usize)>,
    /// Assumptions on which the verdict rests, unless a property is violated.
    pub assumptions: Vec<Assumption>,
    /// Deliberate differences from stateright that apply to this exploration.
    pub differences: Vec<Difference>,
    /// True if a [resumed](crate::Exploration::resume) search was repeated from the start.
    pub is_repeated: bool,
    /// Fields that kept growing, if the exploration ran out of time, memory or states, was interrupted, or reached
    /// a depth limit of 100 or more.
    pub growing: Vec<Growth>,
    /// Counts for each level.
    pub levels: Vec<Level>,
    /// Counts for each kind of action.
    pub coverage: Vec<Coverage>,
    /// Expected number of states that were missed because another state had the same fingerprint. 0 in exact mode
    /// without symmetry.
    pub missed_states_expected: f64,
    /// Peak memory used by tables, in bytes.
    pub peak_bytes: usize,
    /// Statistics about the disk, if [`Exploration::spill`](crate::Exploration::spill) was used.
    pub spilled: Option<Spilled>,
    /// Statistics about the processes, if `Exploration::distributed` was used.
    pub distribution: Option<Distribution>,
}

impl<S: Explorable> Report<S> {
    /// Returns whether every reachable state was visited.
    pub fn is_complete(&self) -> bool {
        self.limit.is_none()
    }

    /// Returns the counterexample of a property, or the example of a `sometimes` property, if one was found.
    pub fn discovery(&self, property: &str) -> Option<&Discovery<S>> {
        self.discoveries
            .iter()
            .find(|discovery| discovery.property == property)
    }

    /// Returns all violations.
    pub fn violations(&self) -> impl Iterator<Item = &Discovery<S>> {
        self.discoveries
            .iter()
            .filter(|discovery| discovery.is_violation)
    }
}

impl<S: System> Report<S> {
    /// Sets [`Report::unchecked`], and removes the preconditions from the properties and the discoveries.
    pub(crate) fn find_unchecked(&mut self, system: &S) {
        let preconditions = system.preconditions();
        self.properties
            .truncate(self.properties.len() - preconditions.len());

        for property in system.properties() {
            if property.expectation != Expectation::Always {
                continue;
            }

            let name = property.name;
            let has_precondition = preconditions.iter().any(|condition| condition.name == name);
            let has_data = if has_precondition {
                self.remove_example(name)
            } else {
                match property.reads {
                    Reads::Pair(_) => system.model().actors.len() > 1,
                    Reads::Step(_) => self.progress.states > 1,
                    Reads::Message(_) => self.progress.envelopes > 0,
                    Reads::State(_) | Reads::One(_) | Reads::All(_) | Reads::History(_) => true,
                }
            };

            if !has_data && self.discovery(name).is_none() {
                self.unchecked.push(name);
            }
        }
    }

    /// Removes the discovery that the condition with this name was reached. Returns whether there was one.
    fn remove_example(&mut self, name: &str) -> bool {
        let is_example = |found: &Discovery<S>| found.property == name && !found.is_violation;
        let Some(index) = self.discoveries.iter().position(is_example) else {
            return false;
        };
        self.discoveries.remove(index);
        true
    }
}

impl Progress {
    /// Returns the number of states per second.
    pub fn rate(&self) -> u64 {
        let millis = u64::try_from(self.elapsed.as_millis())
            .unwrap_or(u64::MAX)
            .max(1);
        self.states.saturating_mul(1000) / millis
    }

    /// Returns the share of steps that led to a state that was already known.
    #[expect(clippy::cast_precision_loss, reason = "a share")]
    pub fn duplicates(&self) -> f64 {
        1.0 - self.states as f64 / self.generated.max(1) as f64
    }
}
