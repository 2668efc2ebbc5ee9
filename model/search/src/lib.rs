//! One search of one world, and its result.
//!
//! There are several methods: our own engine, and those of stateright. All of them fill the same
//! [`Report`], so that a verdict means the same with each of them.
//!
//! A [`Method`] asks for reductions, and a search uses those that are sound for its world and its properties. An
//! [unreduced](Setup::unreduced) world gets none.
//!
//! | reduction | asked for by | ruled out by |
//! |---|---|---|
//! | immediate replies | [`Method::reductions`] | a network that does not duplicate |
//! | term order | [`Method::reductions`] | [`Setup::why_not_in_term_order`] |
//! | symmetry | default, unless [`Method::without_symmetry`] | [`Setup::tolerated`], or more than six servers |
//! | dead messages | default | [`Setup::removes_dead`] |
//! | skipped inputs | default | [`Setup::tolerated`] |
//!
//! If a reduction proves wrong for this core, the world is searched again without it. A violation that was found with one
//! of the first two is followed by a search for a shortest one.

mod cancellation;
mod engine;
mod growth;
mod stateright;
mod system;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use raftlab_actors::budgets::UnreachedBound;
use raftlab_actors::occasion::Occasion;
use raftlab_actors::{
    Action, Disk, Evidence, FeatureSet, Kind, MessageKinds, Property, RaftModel, Seen, Setup,
    Tolerates, Violation, Witness,
};
use raftlab_common::panics::{catch_panic, located_panic_message};
use raftlab_common::{Failure, Verdict};
use raftlab_core::DiskIo;
use raftlab_engine::{
    AuditSample, Cluster, Coverage, Explorable, Exploration, Limit, Mode, Progress, Reductions,
    Report,
};
use serde::Serialize;
use tracing::{info, info_span};

pub use self::cancellation::Cancellation;
pub use self::engine::{SYMMETRIC_SERVERS_MAX, with_servers_in_order};
pub use self::system::RaftSystem;

/// Number of states after which a search stops if it would never end.
const ENDLESS_STATES_MAX: u64 = 100_000;

/// A search engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Engine {
    /// Our own engine: breadth first, on all cores. Its counterexample is equally short with any number of threads.
    #[default]
    Raftlab,
    /// stateright's breadth-first search. It goes level by level only with one thread.
    StaterightBfs,
    /// stateright's depth-first search.
    StaterightDfs,
    /// stateright's random walks. Never complete. The guided search finds far more.
    StaterightSimulation,
}

/// How to search, and within which limits. The default is our own engine on one thread, with symmetry reduction, whole
/// states and no limits.
#[derive(Clone, Debug, Default)]
pub struct Method {
    /// Engine.
    pub engine: Engine,
    /// Number of threads; 0 counts as 1. With more than one, a counterexample of stateright may not be the shortest.
    pub threads: usize,
    /// True to search all states that differ only in the names of the servers, and not just one of them.
    pub without_symmetry: bool,
    /// Reductions that our own engine uses where they are sound. With them, depths are not those of real executions.
    pub reductions: Reductions,
    /// Steps that our own engine tests for determinism and symmetry. All copies of a method share this sample.
    pub audits: Arc<AuditSample>,
    /// True to report a violation as a reduced search has found it, and not to search for the shortest one.
    pub takes_any_violation: bool,
    /// Method by which our own engine compares states.
    pub mode: Mode,
    /// Maximum number of steps from the initial state. States at this depth are tested but not expanded.
    pub max_depth: Option<u32>,
    /// Maximum number of distinct states.
    pub max_states: Option<u64>,
    /// Number of states at which a [`Separate`] search gives up. The search for the other properties goes on.
    pub separate_states_max: Option<u64>,
    /// Maximum duration of the search.
    pub timeout: Option<Duration>,
    /// Maximum memory in bytes: of our own engine's tables, or of this process with stateright's.
    pub max_memory: Option<u64>,
    /// Signal that stops the search.
    pub cancellation: Cancellation,
    /// Directory in which the search is saved, at intervals and when a limit stops it.
    pub checkpoint: Option<PathBuf>,
    /// Time between two checkpoints. `None` for five minutes, because that of a large search takes a while to write.
    pub checkpoint_every: Option<Duration>,
    /// Directory of a saved search to continue.
    pub resume: Option<PathBuf>,
    /// Directory for data that does not fit into memory.
    pub spill: Option<PathBuf>,
    /// Processes that share the search, if there are several.
    pub cluster: Option<Cluster>,
    /// Seed for the guided search, and for [`Engine::StaterightSimulation`]. The other engines ignore it.
    pub seed: u64,
}

impl Method {
    /// Returns whether states are compared exactly, and not by 64-bit fingerprints.
    pub fn is_exact(&self) -> bool {
        self.engine == Engine::Raftlab && self.mode == Mode::Exact
    }

    /// Returns whether the search has been cancelled.
    pub fn is_interrupted(&self) -> bool {
        self.cancellation.is_cancelled()
    }

    /// Returns whether work that began at `start` is interrupted, or out of time.
    pub fn must_stop(&self, start: Instant) -> bool {
        let is_late = self.timeout.is_some_and(|max| start.elapsed() >= max);
        is_late || self.is_interrupted()
    }

    /// Returns the exploration with the threads and the limits of this method.
    pub fn limit<'a, S: Explorable>(
        &'a self,
        exploration: Exploration<'a, S>,
    ) -> Exploration<'a, S> {
        let mut exploration = exploration
            .threads(self.threads.max(1))
            .interrupt(self.cancellation.flag());

        if let Some(states) = self.max_states {
            exploration = exploration.max_states(states);
        }
        if let Some(depth) = self.max_depth {
            exploration = exploration.max_depth(depth);
        }
        if let Some(timeout) = self.timeout {
            exploration = exploration.timeout(timeout);
        }
        if let Some(bytes) = self.max_memory {
            exploration = exploration.max_memory(usize::try_from(bytes).unwrap_or(usize::MAX));
        }
        exploration
    }
}

/// Result of a search.
pub struct SearchResult {
    /// World that was searched, and properties that were tested.
    pub setup: Setup,
    /// Counts, and the reason why the search stopped early. With stateright's engines, it has no levels and no
    /// discoveries, and its memory is that of the whole process.
    pub report: Report<RaftSystem>,
    /// True if the search was stopped because it would never end. [`Report::growing`] names the fields that grow.
    pub is_endless: bool,
    /// Depth up to which all states were checked. `None` unless the search went level by level.
    pub complete_depth: Option<u32>,
    /// First violation, confirmed by a replay.
    pub violation: Option<Violation>,
    /// Watched situations, each with the depth at which the search first reached it, or `None`.
    pub witnesses: Vec<(&'static str, Option<usize>)>,
    /// Bounds that no execution has reached. Raising only these would not make the world larger.
    pub unreached_bounds: Vec<UnreachedBound>,
    /// Kinds of message that have arrived.
    pub delivered: MessageKinds,
    /// Search for the properties that do not tolerate all reductions, if there was one.
    pub separate: Option<Separate>,
    /// For each reduction that has proved wrong for this core, the reason in a few words.
    pub lost_reductions: Vec<&'static str>,
}

/// A second search of the same world, for the safety properties that are not known to [tolerate](Tolerates) every
/// reduction. It may need far more states, so it must not hold up the other properties.
#[derive(Clone, Debug)]
pub struct Separate {
    /// The properties.
    pub properties: Vec<&'static Property>,
    /// Number of states that were visited.
    pub states: u64,
    /// Limit that has stopped the search, if one has.
    pub limit: Option<Limit>,
}

/// A premise of a search that was not tested in every case. A core that breaks it may have a violation that the search
/// has missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Assumption {
    /// The premises of term order hold. [`Report::premise_pairs`] has the size of the sample.
    TermOrder,
    /// The core treats all names of servers alike. Tested on a sample of the steps and renamings.
    Symmetry,
    /// A follower's events can wait for its disk. Tested for each event, but not for several during one write.
    EventsWait,
}

/// Searches a world. `name` is for the log, and `watch` receives the progress.
///
/// # Errors
///
/// Fails if a checkpoint, the disk or another process fails. The failure is internal if the engine or the model has a
/// bug, for example if a replay does not confirm a counterexample.
pub fn search(
    name: &str,
    setup: Setup,
    method: &Method,
    watch: Watch,
) -> Result<SearchResult, Failure> {
    // A reduction makes a search smaller, but hides some things from the properties. A property tolerates a reduction
    // that cannot hide its violation, and a search uses only those that all its properties tolerate. Safety properties
    // that do not tolerate every reduction get a separate search, so that they cannot slow down the others.
    //
    // Liveness properties do not tolerate every reduction either. They stay in the main search all the same, where
    // `separate_states_max` cannot cut them short.
    let (main_properties, separate_properties): (Vec<_>, Vec<_>) = setup
        .judged()
        .partition(|property| property.tolerates == Tolerates::ALL || property.is_liveness());

    // Do not split a search that uses few reductions anyway. Nor can a split search be saved, resumed or shared among
    // processes.
    let is_reduced = method.engine == Engine::Raftlab && !setup.unreduced;
    let is_saved =
        method.checkpoint.is_some() || method.resume.is_some() || method.cluster.is_some();
    let has_both_kinds = !main_properties.is_empty() && !separate_properties.is_empty();
    let should_split = has_both_kinds && is_reduced && !is_saved;
    if !should_split {
        return search_once(name, setup, method, watch);
    }

    // The separate search comes first. A newly written property starts out tolerating no reduction, so it ends up in
    // that search, and it is the most likely to fail. The search stops at the lower of the two limits on states.
    let focused = |focus| Setup {
        focus,
        ..setup.clone()
    };
    let limits = [method.max_states, method.separate_states_max];
    let separate_method = Method {
        max_states: limits.into_iter().flatten().min(),
        ..method.clone()
    };
    let separate_setup = Setup {
        witnesses: Vec::new(),
        situations: Vec::new(),
        ..focused(separate_properties.clone())
    };
    let separate = search_once(name, separate_setup, &separate_method, watch)?;
    if separate.violation.is_some() {
        return Ok(separate);
    }

    // Search for the remaining properties, and report both searches as one result with the original focus.
    let mut result = search_once(name, focused(main_properties), method, watch)?;
    result.setup.focus = setup.focus;
    result.separate = Some(Separate {
        properties: separate_properties,
        states: separate.report.progress.states,
        limit: separate.report.limit,
    });
    if !separate.is_complete() {
        result.complete_depth = separate
            .complete_depth
            .filter(|_| result.report.is_complete());
    }
    Ok(result)
}

/// Searches a world for all its properties at once, with the reductions that all of them tolerate.
fn search_once(
    name: &str,
    setup: Setup,
    method: &Method,
    watch: Watch,
) -> Result<SearchResult, Failure> {
    let _check =
        info_span!("check", name, bounds = %setup.bounds, without = ?setup.weakening).entered();

    // Log each level once, even if several threads report it or a report skips it.
    let logged = AtomicU32::new(0);
    let watch_and_log = |progress: &Progress| {
        watch(progress);
        let Progress {
            states,
            generated,
            frontier,
            ..
        } = progress;
        let last_logged = logged.fetch_max(progress.depth, Ordering::Relaxed);
        for depth in last_logged + 1..=progress.depth {
            info_span!("level", depth).in_scope(|| info!(states, generated, frontier, "entered"));
        }
    };

    let mut result = search_unless_endless(setup, method, &watch_and_log)?;

    // The engine cannot tell whether Ctrl-C or a time limit has cancelled it.
    if result.report.limit == Some(Limit::Interrupt) {
        result.report.limit = Some(method.cancellation.limit());
    }

    // The result lists the bounds that no execution has reached. The model counts events such as crashes for that, but
    // not terms. For those, the search watches for a witness: a state in which a server is in the highest term.
    for witness in result.setup.watched() {
        if let Seen::Term(limit) = witness.seen
            && !result.has_reached(witness)
        {
            result.unreached_bounds.push(UnreachedBound {
                name: "terms",
                limit,
                highest: None,
            });
        }
    }

    for witness in result
        .unreached_witnesses()
        .filter(|_| result.is_complete())
    {
        result.setup.allowed.excuses(witness.name);
    }

    let Progress {
        states, generated, ..
    } = result.report.progress;
    info!(states, generated, ending = result.ending(), "finished");
    Ok(result)
}

/// Runs the engine of `method`, and stops it early if the world has no end.
fn search_unless_endless(
    setup: Setup,
    method: &Method,
    watch: Watch,
) -> Result<SearchResult, Failure> {
    // If the search would never end, it still gets some time to find a violation, which would say more.
    let growing = growth::endless_fields(&setup, method);
    let mut method = method.clone();
    if !growing.is_empty() {
        let limit = method.max_states.unwrap_or(u64::MAX);
        method.max_states = Some(limit.min(ENDLESS_STATES_MAX));
    }

    let watches_depth = method.engine == Engine::Raftlab && method.max_depth.is_none();
    if watches_depth {
        method.max_depth = Some(growth::depth_max(&setup.bounds));
    }

    let mut result = match method.engine {
        Engine::Raftlab => engine::search(setup, &method, watch)?,
        _ => stateright::search(setup, &method, watch)?,
    };
    match result.report.limit {
        Some(Limit::States) if !growing.is_empty() => {
            result.is_endless = true;
            result.report.growing = growing;
        }
        Some(Limit::Depth) => result.is_endless = watches_depth,
        _ => {}
    }
    Ok(result)
}

/// Returns how often each kind of action was possible and was taken, by the model's own counters.
fn coverage(model: &RaftModel) -> Vec<Coverage> {
    let of_occasion = |position| {
        let [enabled, taken, idle] = model.counters().coverage(position);
        Coverage {
            enabled,
            taken,
            idle,
            first_depth: None,
        }
    };
    (0..Occasion::COUNT).map(of_occasion).collect()
}

/// A function that receives the progress of a search.
pub type Watch<'a> = &'a (dyn Fn(&Progress) + Sync);

/// Returns the failure for a bug in the model or in the engine.
pub fn failed(why: impl std::fmt::Display) -> Failure {
    Failure::internal(format!("the search failed: {why}"))
}

/// Calls a function that runs properties, such as one that the user has just written.
///
/// # Errors
///
/// Returns the function's failure, or an internal one that says where it has panicked.
pub fn catching_panics<T>(function: impl FnOnce() -> Result<T, Failure>) -> Result<T, Failure> {
    catch_panic(function).unwrap_or_else(|panic| {
        let message = located_panic_message(&*panic);
        Err(failed(format!(
            "a panic outside the Raft core, at {message}"
        )))
    })
}

/// Replays the counterexample of an engine. `shortest` says that the engine knows of no shorter one in this model.
///
/// # Errors
///
/// Fails if the replay does not violate the property, which is a bug.
pub fn confirm(
    model: &RaftModel,
    property: &'static Property,
    actions: Vec<Action>,
    shortest: bool,
) -> Result<Violation, Failure> {
    let unconfirmed = || failed(format!("a replay does not violate `{}`", property.name));
    let mut violation = Violation::replay(model, property, actions).ok_or_else(unconfirmed)?;
    violation.shortest = shortest && !model.setup().delays_events();
    Ok(violation)
}

impl SearchResult {
    /// Records that the search had to do without a reduction, for this `reason`.
    fn without(mut self, reason: &'static str) -> SearchResult {
        self.lost_reductions.push(reason);
        self
    }

    /// Returns the verdict.
    pub fn verdict(&self) -> Verdict {
        match &self.violation {
            Some(_) => Verdict::Violated,
            None if !self.is_complete() => Verdict::Incomplete,
            None if self.is_vacuous() => Verdict::Vacuous,
            None => Verdict::Verified,
        }
    }

    /// Returns whether the search has missed a witness, or has never taken a kind of action that the bounds allow. A
    /// world without witnesses, such as a user's own, promises neither.
    fn is_vacuous(&self) -> bool {
        // Under a stable leader, there may be no message to deliver or to resend unless an entry is appended.
        let bounds = &self.setup.bounds;
        let appends = bounds.max_term > 1 || bounds.max_proposals + bounds.max_config_changes > 0;
        let may_be_idle = |kind: Kind| {
            matches!(kind, Kind::Deliver | Kind::Retry) && bounds.has_stable_leader && !appends
        };
        let has_idle_action = self
            .actions()
            .any(|(kind, counts)| counts.taken == 0 && !may_be_idle(kind));
        !self.setup.witnesses.is_empty()
            && (self.missed_witnesses().next().is_some() || has_idle_action)
    }

    /// Returns the witnesses of the world that the search has not reached, and is not allowed to miss.
    pub fn missed_witnesses(&self) -> impl Iterator<Item = &'static Witness> {
        self.unreached_witnesses()
            .filter(|witness| !self.setup.allowed.has(witness.name))
    }

    /// Returns the witnesses of the world that the search has not reached. If the world has any, those of its liveness
    /// properties count, too.
    fn unreached_witnesses(&self) -> impl Iterator<Item = &'static Witness> {
        let setup = &self.setup;
        let is_of_liveness = move |witness: &&Witness| {
            let mut needed = setup.added.iter().filter_map(|property| property.witness);
            !setup.witnesses.is_empty() && needed.any(|needed| needed.name == witness.name)
        };
        setup
            .watched()
            .filter(move |witness| setup.requires(witness.name) || is_of_liveness(witness))
            .filter(|witness| !self.has_reached(witness))
    }

    /// Returns whether the search has put `property` to the test. Returns `None` if that has no witness to tell.
    pub fn has_exercised(&self, property: &Property) -> Option<bool> {
        property.witness.map(|witness| self.has_reached(witness))
    }

    /// Returns whether `property` is known to hold in every state of the world.
    pub fn has_verified(&self, property: &Property) -> bool {
        let is_it = |other: &Property| other.name == property.name;
        let is_unfinished = self.separate.as_ref().is_some_and(|separate| {
            separate.limit.is_some() && separate.properties.iter().copied().any(is_it)
        });
        let has_ended = self.report.is_complete() && self.violation.is_none();
        has_ended && self.setup.judged().any(is_it) && !is_unfinished
    }

    /// Returns the properties whose separate search has run out of states, if all other properties hold.
    pub fn undecided(&self) -> &[&'static Property] {
        match &self.separate {
            Some(Separate {
                properties,
                limit: Some(Limit::States),
                ..
            }) if self.report.is_complete() => properties,
            _ => &[],
        }
    }

    /// Returns the limit that has stopped this search or its separate search, if one has.
    pub fn limit(&self) -> Option<Limit> {
        let of_separate = self.separate.as_ref().and_then(|separate| separate.limit);
        self.report.limit.or(of_separate)
    }

    /// Returns whether the search has looked for a situation, and has reached it.
    pub fn has_reached(&self, situation: &Witness) -> bool {
        let mut watched = self.witnesses.iter();
        watched.any(|(name, depth)| *name == situation.name && depth.is_some())
    }

    /// Returns whether all states were visited, without a violation.
    pub fn is_complete(&self) -> bool {
        self.limit().is_none() && self.violation.is_none()
    }

    /// Returns the features that some execution has used. If the search is unfinished, these are all that its bounds allow.
    pub fn features(&self) -> FeatureSet {
        let allowed = self.setup.bounds.allowed_features();
        if !self.report.is_complete() {
            return allowed;
        }
        allowed.with_evidence(|evidence| match evidence {
            Evidence::Taken(kind) => self.counts(kind).taken > 0,
            Evidence::Reached(situation) => self.has_reached(situation),
        })
    }

    /// Returns whether the depths of this search are those of real executions, because no reduction has added a step.
    pub fn has_real_depths(&self) -> bool {
        !self.report.reductions.any() && !self.setup.delays_events()
    }

    /// Returns the counts for all kinds of action that the bounds allow.
    pub fn actions(&self) -> impl Iterator<Item = (Kind, Coverage)> {
        let allowed = Kind::ALL
            .into_iter()
            .filter(|kind| kind.is_allowed_by(&self.setup.bounds));
        allowed.map(|kind| (kind, self.counts(kind)))
    }

    /// Returns the counts for one `kind` of action, in all roles together.
    fn counts(&self, kind: Kind) -> Coverage {
        let cells = Occasion::all().zip(&self.report.coverage);
        let of_kind = cells.filter(|(occasion, _)| occasion.kind == kind);
        of_kind.fold(Coverage::default(), |sum, (_, counts)| sum + *counts)
    }

    /// Returns what the search has assumed about the core, and has tested only in part or not at all.
    pub fn assumptions(&self) -> Vec<Assumption> {
        let Report {
            premise_pairs: (tested, all),
            symmetry,
            ..
        } = &self.report;
        let bounds = &self.setup.bounds;
        let followers_wait = bounds.disk == Disk::Buffered
            && bounds.disk_io == DiskIo::Parallel
            && bounds.servers > 1;

        // Each assumption comes with the condition under which this search has relied on it.
        let assumptions = [
            (Assumption::TermOrder, tested < all),
            (Assumption::Symmetry, *symmetry > 1),
            (
                Assumption::EventsWait,
                followers_wait && self.setup.tolerated().skipped_inputs,
            ),
        ];
        assumptions
            .into_iter()
            .filter_map(|(assumption, applies)| applies.then_some(assumption))
            .collect()
    }

    /// Describes how the search ended.
    pub fn ending(&self) -> &'static str {
        let limit = if self.violation.is_some() {
            Some(Limit::Violation)
        } else {
            self.limit()
        };
        match limit {
            None => "complete",
            Some(Limit::Violation) => "stopped at the first violation",
            Some(_) if self.is_endless => "stopped because it would never end",
            Some(Limit::States) => "stopped at the state limit",
            Some(Limit::Depth) => "stopped at --max-depth",
            Some(Limit::Time) => "stopped at the time limit",
            Some(Limit::Memory) => "stopped at the memory limit (see --max-memory)",
            Some(Limit::Interrupt) => "interrupted",
        }
    }
}
