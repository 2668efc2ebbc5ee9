//! One search of one world, and its result.
//!
//! There are several engines: our own explorer, and those of stateright. They share the types in this file, so that a
//! verdict means the same with each of them.

mod explorer;
mod stateright;

use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use raftlab_explorer::{Cluster, Distribution, Mode, Spilled};
use raftlab_model::{Action, Bounds, Kind, NO_GROWTH, Property, RaftModel, Setup, World};
use raftlab_units::format::grouped;
use raftlab_viewer::Verdict;
use tracing::{info, info_span};

use crate::story::Story;

/// A search engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Engine {
    /// Our own engine: breadth first, on all cores. Finds the shortest counterexample with any number of threads.
    #[default]
    Explorer,
    /// stateright's breadth-first search. Finds the shortest counterexample with one thread.
    StaterightBfs,
    /// stateright's depth-first search.
    StaterightDfs,
    /// stateright's random walks. Never complete; prefer `check random`, which gives the same result on every machine.
    StaterightSimulation,
}

/// Settings of a search.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Engine.
    pub engine: Engine,
    /// Number of threads, at least 1. With more than one, a counterexample of stateright may not be the shortest.
    pub threads: usize,
    /// True to search only one of several states that differ only in the names of the servers (symmetry reduction).
    pub symmetry: bool,
    /// Method by which the explorer compares states.
    pub mode: Mode,
    /// Maximum number of steps from the initial state. States at this depth are tested but not expanded.
    pub max_depth: Option<u32>,
    /// Maximum number of distinct states.
    pub max_states: Option<u64>,
    /// Maximum duration of the search.
    pub timeout: Option<Duration>,
    /// Maximum memory in bytes: of the explorer's tables, or of this process with another engine.
    pub max_memory: Option<u64>,
    /// Directory in which the search is saved, at intervals and when a limit stops it.
    pub checkpoint: Option<PathBuf>,
    /// Directory of a saved search to continue.
    pub resume: Option<PathBuf>,
    /// Directory for data that does not fit into memory.
    pub spill: Option<PathBuf>,
    /// Processes that share the search, if there are several.
    pub cluster: Option<Cluster>,
    /// Seed for [`Engine::StaterightSimulation`]. The other engines ignore it.
    pub seed: u64,
}

/// The reason why a search stopped early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// `--max-states`.
    States,
    /// `--max-depth`.
    Depth,
    /// `--timeout`.
    Time,
    /// `--max-memory`.
    Memory,
    /// Ctrl-C.
    Interrupt,
    /// Random walks never cover all states.
    Sampling,
}

/// Progress of a running search.
#[derive(Clone, Copy, Debug, Default)]
pub struct Progress {
    /// Number of distinct states. Symmetric states count once.
    pub states: u64,
    /// Number of generated states, including duplicates.
    pub generated: u64,
    /// Number of states that are not expanded yet.
    pub frontier: u64,
    /// Number of steps from the initial state to the deepest state so far.
    pub depth: u32,
    /// Time since the start of the search.
    pub elapsed: Duration,
    /// Size of the explorer's tables in bytes. `None` with another engine.
    pub table_bytes: Option<u64>,
}

/// Result of a search.
#[derive(Debug)]
pub struct Outcome {
    /// Engine.
    pub engine: Engine,
    /// Progress at the end.
    pub progress: Progress,
    /// Number of distinct states. Symmetric states count separately.
    pub states_full: u64,
    /// Number of permutations of servers that symmetry reduction uses. 1 means no reduction.
    pub symmetry: usize,
    /// True if states were compared exactly ([`Mode::Exact`]), and not by 64-bit fingerprints.
    pub exact: bool,
    /// Reason why the search stopped early, if it did.
    pub limit: Option<Limit>,
    /// First violation, confirmed by a replay.
    pub violation: Option<Violation>,
    /// Properties that were tested.
    pub judged: Vec<&'static Property>,
    /// Situations that the search must reach, each with the depth at which it first did, or `None`.
    pub witnesses: Vec<(&'static str, Option<u32>)>,
    /// Results for all kinds of action that the bounds allow.
    pub coverage: Vec<Coverage>,
    /// Results for each depth. Only the explorer reports them.
    pub levels: Vec<Level>,
    /// Peak memory in bytes: of the explorer's tables, or of this process with another engine.
    pub peak_bytes: u64,
    /// Expected number of states missed because of hash collisions.
    pub missed_states_expected: f64,
    /// Amount of data moved to disk, if a directory was given.
    pub spilled: Option<Spilled>,
    /// Statistics on how the work was divided, if several processes shared the search.
    pub distribution: Option<Distribution>,
}

/// Results for one kind of action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Coverage {
    /// Kind of action.
    pub kind: Kind,
    /// Number of times that such an action was possible.
    pub enabled: u64,
    /// Number of times that such an action changed the state.
    pub taken: u64,
    /// Depth of the first state that such an action led to. `None` if there is none. Only the explorer reports it.
    pub first_depth: Option<u32>,
}

/// One level of a breadth-first search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Level {
    /// Number of steps from the initial state.
    pub depth: u32,
    /// Number of distinct states that were first reached at this depth.
    pub states: u64,
    /// Number of steps that led to this depth, including those to known states.
    pub generated: u64,
}

/// A violated property, and the execution that violates it.
#[derive(Debug)]
pub struct Violation {
    /// Violated property.
    pub property: &'static Property,
    /// Execution that violates it.
    pub story: Story,
    /// Description of the violation in the last state.
    pub why: String,
    /// True if no shorter execution violates the property.
    pub shortest: bool,
}

/// A search that failed. This is a bug in the model or in the engine.
#[derive(Debug, thiserror::Error)]
pub enum SearchError {
    /// The engine or the model panicked, outside the Raft core.
    #[error("the search failed: {0}")]
    Engine(String),
    /// The explorer returned an error.
    #[error("the search failed: {0}")]
    Explorer(#[from] raftlab_explorer::Error),
    /// The engine reported a violation that a replay does not confirm.
    #[error("the engine reported a violation of `{0}`, but a replay does not confirm it")]
    Unconfirmed(&'static str),
}

/// Flag that Ctrl-C sets. While it is true, every search stops.
pub static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Searches a world. `name` is for the log, and `watch` receives the progress.
///
/// # Errors
///
/// Fails if the engine fails, or if a replay does not confirm its counterexample.
pub fn search(
    name: &str,
    setup: Setup,
    plan: &Plan,
    watch: &(dyn Fn(&Progress) + Sync),
) -> Result<Outcome, SearchError> {
    let _check = info_span!("check", name, bounds = %setup.bounds, without = ?setup.weakening).entered();
    match plan.engine {
        Engine::Explorer => explorer::search(setup, plan, watch),
        Engine::StaterightBfs | Engine::StaterightDfs | Engine::StaterightSimulation => {
            stateright::search(setup, plan, watch)
        }
    }
}

/// Logs all levels that the search has reached since `level`, and returns the deepest one.
fn log_levels(level: u32, progress: &Progress) -> u32 {
    for depth in level + 1..=progress.depth {
        let Progress { states, generated, frontier, .. } = progress;
        info_span!("level", depth).in_scope(|| info!(states, generated, frontier, "entered"));
    }
    level.max(progress.depth)
}

/// Replays `actions` and returns the violation at their end.
fn violation(
    model: &RaftModel,
    property: &'static Property,
    actions: Vec<Action>,
    shortest: bool,
) -> Result<Violation, SearchError> {
    let story = Story::of(model, actions).ok_or(SearchError::Unconfirmed(property.name))?;
    let why = judge(property, story.last()).ok_or(SearchError::Unconfirmed(property.name))?;
    Ok(Violation { property, story, why, shortest })
}

/// Returns how `world` violates the property, or `None` if it does not.
pub fn judge(property: &Property, world: &World) -> Option<String> {
    property.holds(&world.servers()).err()
}

/// Returns the results for all kinds of action that the bounds allow.
fn coverage(bounds: &Bounds, seen: impl Fn(Kind) -> Coverage) -> Vec<Coverage> {
    Kind::ALL.into_iter().filter(|kind| kind.is_allowed_by(bounds)).map(seen).collect()
}

impl Default for Plan {
    /// Returns a plan for the explorer: one thread, symmetry reduction, whole states, no limits.
    fn default() -> Plan {
        Plan {
            engine: Engine::default(),
            threads: 1,
            symmetry: true,
            mode: Mode::Exact,
            max_depth: None,
            max_states: None,
            timeout: None,
            max_memory: None,
            checkpoint: None,
            resume: None,
            spill: None,
            cluster: None,
            seed: 0,
        }
    }
}

impl Outcome {
    /// Returns the verdict.
    pub fn verdict(&self) -> Verdict {
        if let Some(violation) = &self.violation {
            if violation.property.name == NO_GROWTH { Verdict::Incomplete } else { Verdict::Violated }
        } else if self.limit.is_some() {
            Verdict::Incomplete
        } else if self.missing_witnesses().next().is_some() || self.never_taken().next().is_some() {
            Verdict::Vacuous
        } else {
            Verdict::Verified
        }
    }

    /// Formats the number of states as `391 states (2,311 without symmetry)`.
    pub fn counted(&self) -> String {
        let (states, full) = (self.progress.states, self.states_full);
        let full =
            if full == states { String::new() } else { format!(" ({} without symmetry)", grouped(full)) };
        format!("{} states{full}", grouped(states))
    }

    /// Returns the names of the situations that the search had to reach, but did not.
    pub fn missing_witnesses(&self) -> impl Iterator<Item = &'static str> {
        self.witnesses.iter().filter(|(_, depth)| depth.is_none()).map(|(name, _)| *name)
    }

    /// Returns the kinds of action that the bounds allow but that never led to another state.
    pub fn never_taken(&self) -> impl Iterator<Item = &Coverage> {
        self.coverage.iter().filter(|kind| kind.taken == 0)
    }
}

impl Limit {
    /// Returns the name in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Limit::States => "states",
            Limit::Depth => "depth",
            Limit::Time => "time",
            Limit::Memory => "memory",
            Limit::Interrupt => "interrupt",
            Limit::Sampling => "sampling",
        }
    }

    /// Explains the limit in a few words.
    pub fn description(self) -> &'static str {
        match self {
            Limit::States => "stopped at --max-states",
            Limit::Depth => "stopped at --max-depth",
            Limit::Time => "stopped at --timeout",
            Limit::Memory => "stopped at the memory limit (see --max-memory)",
            Limit::Interrupt => "stopped by Ctrl-C",
            Limit::Sampling => "random walks do not cover all states",
        }
    }
}

impl Engine {
    /// Returns the name on the command line and in tables.
    pub fn name(self) -> &'static str {
        match self {
            Engine::Explorer => "explorer",
            Engine::StaterightBfs => "stateright-bfs",
            Engine::StaterightDfs => "stateright-dfs",
            Engine::StaterightSimulation => "stateright-simulation",
        }
    }
}

impl Progress {
    /// Returns the number of distinct states per second, on average since the start.
    pub fn rate(&self) -> u64 {
        let millis = u64::try_from(self.elapsed.as_millis()).unwrap_or(u64::MAX).max(1);
        self.states.saturating_mul(1000) / millis
    }
}
