//! Searches with our own engine.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use raftlab_actors::{Action, Property, RaftModel, Setup, Violation, label};
use raftlab_common::Failure;
use raftlab_common::panics::panic_message;
use raftlab_engine::{
    Discovery, Error, Exploration, Limit, PANIC, Permutation, Reductions, Report, Spill, System,
    explore,
};
use stateright::actor::Envelope;
use tracing::warn;

use crate::{Method, RaftSystem, SearchResult, Watch, confirm, failed};

/// Time between two checkpoints, unless the method has its own.
const CHECKPOINT_EVERY: Duration = Duration::from_mins(5);

/// Maximum number of servers for symmetry reduction. Six servers have 720 permutations, and each costs one addition per
/// step. With seven servers, the reduction costs more than it gains.
pub const SYMMETRIC_SERVERS_MAX: usize = 6;

/// Maximum number of states that are visited to find the shortest counterexample, after a reduced search has found one.
const SHORTENING_STATES_MAX: u64 = 5_000_000;

/// Maximum number of states that are visited if a reduction has failed, unless the method has its own limit. Without that
/// reduction, only a violation is likely to end the search of a large world.
const FALLBACK_STATES_MAX: u64 = 20_000_000;

/// The reasons for which a search can lose a reduction.
const LOST_SYMMETRY: &str = "servers are no longer symmetric";
const LOST_TERM_ORDER: &str = "terms cannot be searched in order";
const LOST_DEAD_MESSAGES: &str = "late messages have an effect";

/// Searches the world of `setup`. If a reduction turns out to be wrong for this core, searches again without it.
///
/// Three reductions assume something about the core, and the engine tests these assumptions as it searches:
///
/// - Symmetry merges the states that differ only in the names of servers.
/// - Term order searches one term after another, and forgets the earlier ones.
/// - Dead messages, which a correct core would ignore forever, are dropped from the network.
pub(crate) fn search(setup: Setup, method: &Method, watch: Watch) -> Result<SearchResult, Failure> {
    let model = RaftModel::new(setup.clone());
    let system = RaftSystem::of(&model);
    let exploration = planned(&system, &setup, method).on_progress(watch);
    let result = catch_unwind(AssertUnwindSafe(|| exploration.run()))
        .map_err(|panic| failed(panic_message(&*panic)))?;

    // A bug in the Raft core can break the symmetry of servers. Search again without it, to find any violation. Other
    // worlds may have the same asymmetry, and a sample could miss it there.
    if let Err(Error::NotSymmetric(why)) = &result
        && !method.without_symmetry
    {
        method.audits.include_all();
        warn!(
            why,
            "the servers are not interchangeable: searching again without symmetry reduction"
        );
        let method = Method {
            without_symmetry: true,
            ..method.clone()
        };
        return search(setup, &method, watch).map(|result| result.without(LOST_SYMMETRY));
    }

    // A bug can also break a premise of term order. Besides, term order adds executions that cannot really happen, so a
    // violation may turn out not to be real. In both cases, search again without term order.
    if let Err(why @ (Error::NotOrdered(_) | Error::Unconfirmed(_))) = &result
        && method.reductions.term_order
    {
        warn!(%why, "searching again without term order");
        let mut method = fallback(method);
        method.reductions.term_order = false;
        return search(setup, &method, watch).map(|result| result.without(LOST_TERM_ORDER));
    }

    // The core may also react to a message that was dropped as dead. Only a search that keeps such messages shows
    // whether that reaction leads to a violation. `must_keep` returns the messages of `setup.kept`, plus any that this
    // search has found to have an effect.
    let kept = model.must_keep();
    let has_dropped_live_message = kept != setup.kept;
    let has_violation = result
        .as_ref()
        .is_ok_and(|report| report.violations().next().is_some());
    // A violation needs no second search here if reductions were used. `conclude` confirms that violation by a replay,
    // and is in charge of looking for a shorter one.
    let will_be_shortened =
        has_violation && result.as_ref().is_ok_and(|report| report.reductions.any());
    if has_dropped_live_message && !will_be_shortened {
        warn!(
            ?kept,
            "the core reacts to dead messages: searching again with them"
        );
        let again = search(Setup { kept, ..setup }, &fallback(method), watch)?;
        // Prefer the new result, unless that would lose a violation that only the first search has found.
        if again.violation.is_some() || !has_violation {
            return Ok(again.without(LOST_DEAD_MESSAGES));
        }
    }

    let report = result.map_err(|error| failure(&error, method))?;
    conclude(&model, report, method, watch)
}

/// Returns the method for searching again, after a reduction has turned out to be wrong for this core.
fn fallback(method: &Method) -> Method {
    Method {
        max_states: method.max_states.or(Some(FALLBACK_STATES_MAX)),
        resume: None,
        ..method.clone()
    }
}

/// Turns the engine's report into a result. Confirms its first violation by a replay, and tries to find a shorter
/// one.
fn conclude(
    model: &RaftModel,
    report: Report<RaftSystem>,
    method: &Method,
    watch: Watch,
) -> Result<SearchResult, Failure> {
    let setup = model.setup().clone();
    let first = first_violation(model, &report)?;

    // Reductions distort the depths, so a search without them may find a shorter execution.
    if let Some((path, _)) = first
        && report.reductions.any()
        && !method.takes_any_violation
    {
        let unreduced = search(setup.clone(), &shortening(method, path.len()), watch)?;
        if unreduced.violation.is_some() {
            return Ok(unreduced);
        }
    }

    let is_shortest = report.violations().all(|found| found.is_shortest);
    let confirmed =
        first.map(|(path, property)| with_servers_in_order(model, property, path, is_shortest));
    let violation = confirmed.transpose()?;

    // A witness is a situation that the search has watched for. Note the depth at which each was first reached.
    let depth = |name| report.discovery(name).map(|found| found.path.len());
    let witnesses = setup
        .watched()
        .map(|witness| (witness.name, depth(witness.name)))
        .collect();

    // Every limit except that on depth can stop the search in the middle of a level, which then does not count.
    let is_within_level = report.limit.is_some_and(|limit| limit != Limit::Depth);
    Ok(SearchResult {
        complete_depth: Some(report.depth.saturating_sub(is_within_level.into())),
        setup,
        report,
        is_endless: false,
        violation,
        witnesses,
        unreached_bounds: model.unreached_bounds(),
        delivered: model.delivered(),
        separate: None,
        lost_reductions: Vec::new(),
    })
}

/// Returns the shortest path in `report` that violates a property, and that property. If several paths are equally
/// short, the order of the properties decides.
///
/// Fails if the report has only a panic, or only violations that no replay confirms. Both are bugs in the model or in
/// the engine.
fn first_violation<'a>(
    model: &RaftModel,
    report: &'a Report<RaftSystem>,
) -> Result<Option<(&'a [Action], &'static Property)>, Failure> {
    let violations = report
        .violations()
        .filter_map(|found| Some((found.path.as_slice(), violated(model, found)?)));
    let setup = model.setup();
    let position =
        |property: &Property| setup.judged().position(|other| other.name == property.name);
    let first = violations.min_by_key(|(path, property)| (path.len(), position(property)));
    if first.is_some() {
        return Ok(first);
    }

    if let Some(panic) = report.discovery(PANIC) {
        let message = panic.message.as_deref().unwrap_or_default();
        let last_step = panic
            .path
            .last()
            .map_or_else(|| "the initial state".to_string(), label);
        return Err(failed(format!(
            "{message} (after {} steps, in `{last_step}`)",
            panic.path.len()
        )));
    }
    if report.violations().next().is_some() {
        return Err(failed("a replay does not confirm the violation"));
    }
    Ok(None)
}

/// Returns the method of a short search with [`Reductions::NONE`], for a violation that takes at most `steps`.
fn shortening(method: &Method, steps: usize) -> Method {
    Method {
        threads: method.threads,
        without_symmetry: method.without_symmetry,
        mode: method.mode,
        max_depth: steps.try_into().ok(),
        max_states: Some(SHORTENING_STATES_MAX),
        timeout: method.timeout,
        max_memory: method.max_memory,
        cancellation: method.cancellation.clone(),
        ..Method::default()
    }
}

/// Returns the property that a discovery violates, or `None` for a panic. The model may present several properties to
/// the engine under one name. In that case, a replay shows which of them is violated.
fn violated(model: &RaftModel, found: &Discovery<RaftSystem>) -> Option<&'static Property> {
    if found.property == PANIC {
        return None;
    }

    let judged = || model.setup().judged();
    judged()
        .find(|property| property.name == found.property)
        .or_else(|| {
            let mut demanded =
                judged().filter(|property| !model.setup().allowed.has(property.name));
            demanded
                .find(|property| Violation::replay(model, property, found.path.clone()).is_some())
        })
}

/// Converts an error of the engine to a failure. The error counts as a bug, unless its cause is outside the search: a
/// checkpoint that cannot be read or written, a lost process, or a full disk.
fn failure(error: &Error, method: &Method) -> Failure {
    let is_resumed = |dir: &Path| {
        method
            .resume
            .as_ref()
            .is_some_and(|resume| dir.starts_with(resume))
    };
    match error {
        Error::Checkpoint(dir, _) if is_resumed(Path::new(dir)) => Failure::data(error.to_string()),
        Error::Checkpoint(..) | Error::Cluster(_) | Error::Spill(..) => {
            Failure::io(error.to_string())
        }
        Error::Lost { checkpoint, .. } => {
            let advice = match checkpoint {
                Some(dir) => format!(
                    "to continue from the last checkpoint, start all processes again with --resume {}",
                    dir.display()
                ),
                None if method.checkpoint.is_some() => {
                    "there is no checkpoint yet, so start all processes again".to_string()
                }
                None => "start all processes again, with --checkpoint DIR if you want to be able to resume".to_string(),
            };
            Failure::io(format!("{error}; {advice}"))
        }
        _ => failed(error),
    }
}

/// Returns an exploration with the settings of `method`.
fn planned<'a>(
    system: &'a RaftSystem,
    setup: &Setup,
    method: &'a Method,
) -> Exploration<'a, RaftSystem> {
    let is_unreduced = setup.unreduced;
    let symmetry = !method.without_symmetry && is_symmetric(setup);
    let reductions = if is_unreduced {
        Reductions::default()
    } else {
        method.reductions
    };
    let mut exploration = method
        .limit(explore(system))
        .mode(method.mode)
        .reductions(reductions)
        .symmetry(symmetry)
        .audits(Arc::clone(&method.audits))
        .model_id(model_id(setup));

    if let Some(dir) = &method.checkpoint {
        exploration =
            exploration.checkpoint(dir, method.checkpoint_every.unwrap_or(CHECKPOINT_EVERY));
    }
    if let Some(dir) = &method.resume {
        exploration = exploration.resume(dir);
    }
    if let Some(dir) = &method.spill {
        exploration = exploration.spill(Spill::new(dir));
    }
    #[cfg(feature = "distributed")]
    if let Some(cluster) = &method.cluster {
        exploration = exploration.distributed(cluster.clone());
    }
    exploration
}

/// Returns a text that differs between any two setups, and is the same in every run.
fn model_id(setup: &Setup) -> String {
    // The `Debug` text of properties and witnesses has the addresses of functions, so their names stand for them.
    let properties: Vec<_> = setup.judged().map(|property| property.name).collect();
    let witnesses: Vec<_> = setup.watched().map(|witness| witness.name).collect();
    let rest = Setup {
        focus: Vec::new(),
        added: Vec::new(),
        witnesses: Vec::new(),
        situations: Vec::new(),
        ..setup.clone()
    };
    format!("{properties:?} {witnesses:?} {rest:?}")
}

/// Returns whether the servers are interchangeable, and few enough for symmetry reduction.
fn is_symmetric(setup: &Setup) -> bool {
    !setup.is_under_way() && setup.bounds.servers <= SYMMETRIC_SERVERS_MAX
}

/// Confirms that `path` violates `property`, and renames the servers so that n1 acts first, which is easier to read.
///
/// # Errors
///
/// Fails if the path does not violate the property, which is a bug.
pub fn with_servers_in_order(
    model: &RaftModel,
    property: &'static Property,
    path: &[Action],
    is_shortest: bool,
) -> Result<Violation, Failure> {
    // Renaming can undo the violation of a property that only claims to tolerate symmetry. The names then stay.
    confirm(model, property, first_renaming(model, path), is_shortest)
        .or_else(|_| confirm(model, property, path.to_vec(), is_shortest))
}

/// Returns `path` with the names under which `n1` acts before `n2`, if the servers are interchangeable.
fn first_renaming(model: &RaftModel, path: &[Action]) -> Vec<Action> {
    if !is_symmetric(model.setup()) {
        return path.to_vec();
    }
    // Try every renaming, and keep the path whose labels come first in alphabetical order.
    let system = RaftSystem::of(model);
    let symmetries = system.symmetries().into_iter();
    let paths = symmetries.map(|by| {
        path.iter()
            .map(|action| renamed(&system, action, &by))
            .collect::<Vec<_>>()
    });
    paths
        .min_by_key(|path| path.iter().map(label).collect::<Vec<_>>())
        .unwrap_or_default()
}

fn renamed(system: &RaftSystem, action: &Action, by: &Permutation) -> Action {
    let mut action = action.clone();
    match &mut action {
        Action::Deliver { src, dst, msg } | Action::Drop(Envelope { src, dst, msg }) => {
            *src = by.of(*src);
            *dst = by.of(*dst);
            *msg = system.permute_message(msg, by);
        }
        Action::Timeout(id, timer) => {
            *id = by.of(*id);
            *timer = system.permute_timer(timer, by);
        }
        Action::Crash(id) | Action::Recover(id) | Action::SelectRandom { actor: id, .. } => {
            *id = by.of(*id);
        }
    }
    action
}
