//! Progress of a running exploration, and the report at its end.

use std::ops::Add;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::api::exploration::Explorable;
use crate::api::growth::Growth;
use crate::api::reductions::Reductions;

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
}

/// A property that is violated, or a `sometimes` property that is reached.
pub struct Discovery<S: Explorable> {
    /// Name of the property, or [`PANIC`] if the model's code panicked.
    pub property: &'static str,
    /// False for a `sometimes` property.
    pub is_violation: bool,
    /// Actions from the initial state on. Empty if the discovery is in the initial state.
    ///
    /// With [`Reductions`], the path to a `sometimes` property lacks the steps that they take by themselves.
    pub path: Vec<S::Action>,
    /// True if no path is shorter. With reductions, that is not known.
    pub is_shortest: bool,
    /// Panic message, if the model's code panicked. `None` for a property.
    pub message: Option<String>,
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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// Number of times that an action of this kind was enabled in an expanded state. Actions that would leave the
    /// model's boundary do not count.
    pub enabled: u64,
    /// Number of times that an action of this kind was taken as a step. Actions that an actor ignores are enabled, but
    /// not taken.
    pub taken: u64,
    /// Number of those steps in which the actor has neither changed nor sent anything, but only used up a message or a budget.
    pub idle: u64,
    /// Depth of the first state that an action of this kind led to, or `None` if none was taken.
    pub first_depth: Option<u32>,
}

impl Add for Coverage {
    type Output = Coverage;

    fn add(self, other: Coverage) -> Coverage {
        Coverage {
            enabled: self.enabled + other.enabled,
            taken: self.taken + other.taken,
            idle: self.idle + other.idle,
            first_depth: self.first_depth.into_iter().chain(other.first_depth).min(),
        }
    }
}

/// Property name under which panics of the model's code are reported.
pub const PANIC: &str = "the model's code does not panic";

/// Disk statistics of an exploration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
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

/// Result of an exploration.
pub struct Report<S: Explorable> {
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
    /// Number of pairs of an actor state and a [dropped message](crate::System::is_dead) that were tested. If several processes
    /// share the search, each tests only the messages and steps that it has seen itself.
    pub dropped_pairs: u64,
    /// Depth of the deepest state, in steps.
    pub depth: u32,
    /// Reason why the exploration ended early, or `None` if it visited every state.
    pub limit: Option<Limit>,
    /// Violated and reached properties, violations first.
    pub discoveries: Vec<Discovery<S>>,
    /// Fields that kept growing, if the exploration ran out of time, memory or states, was interrupted, or reached
    /// a depth limit of 100 or more.
    pub growing: Vec<Growth>,
    /// Counts for each level.
    pub levels: Vec<Level>,
    /// Counts for each [kind](crate::System::kind) of action.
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
