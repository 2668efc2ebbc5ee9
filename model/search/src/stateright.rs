//! Searches with one of stateright's engines.
//!
//! stateright reports a search as done even if a limit stopped it, and keeps only the last of several violations. The
//! verdict is therefore based on the model's own counters and on the limit.

use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use raftlab_actors::{RaftModel, Setup, Violation};
use raftlab_common::Failure;
use raftlab_common::format::float;
use raftlab_common::os::memory;
use raftlab_common::panics::panic_message;
use raftlab_engine::{Limit, Progress, Reductions, Report};
use stateright::{Checker, HasDiscoveries, Model, UniformChooser};

use crate::{Engine, Method, SearchResult, Watch, confirm, coverage, engine, failed};

/// Maximum time between two checks of the progress and the limits.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Searches the world of `setup`.
pub(crate) fn search(setup: Setup, method: &Method, watch: Watch) -> Result<SearchResult, Failure> {
    let setup = Setup {
        first_only: true,
        ..setup
    };
    if method.engine == Engine::StaterightSimulation {
        let setup = Setup {
            only_changes: true,
            remove_dead: false,
            ..setup
        };
        return spawn(RaftModel::new(setup), method, watch);
    }

    let (setup, dropped_pairs) = with_tested_drops(setup, method)?;
    let mut result = spawn(RaftModel::new(setup), method, watch)?;
    result.report.dropped_pairs = dropped_pairs;
    Ok(result)
}

/// Returns a setup that drops only messages which the core really ignores, and the number of cases that were tested.
/// stateright cannot test that, so our own engine searches the world first, in a small part of the time.
fn with_tested_drops(setup: Setup, method: &Method) -> Result<(Setup, u64), Failure> {
    if !setup.removes_dead() {
        return Ok((setup, 0));
    }

    let method = Method {
        engine: Engine::Raftlab,
        reductions: Reductions::NONE,
        timeout: method.timeout.map(|time| time / 4),
        ..method.clone()
    };
    let tested = engine::search(setup.clone(), &method, &|_| ())?;
    if tested.is_complete() {
        Ok((tested.setup, tested.report.dropped_pairs))
    } else if tested.violation.is_some() {
        Ok((tested.setup, 0))
    } else {
        // A limit has stopped the test, so it is not known which messages can be dropped.
        let setup = Setup {
            remove_dead: false,
            ..setup
        };
        Ok((setup, 0))
    }
}

fn spawn(model: RaftModel, method: &Method, watch: Watch) -> Result<SearchResult, Failure> {
    let builder = model
        .checker()
        .finish_when(HasDiscoveries::AnyFailures)
        .threads(method.threads.max(1));
    match method.engine {
        Engine::StaterightDfs => drive(builder.spawn_dfs(), method, watch),
        Engine::StaterightSimulation => drive(
            builder.spawn_simulation(method.seed, UniformChooser),
            method,
            watch,
        ),
        Engine::Raftlab | Engine::StaterightBfs => drive(builder.spawn_bfs(), method, watch),
    }
}

/// Watches a search until it ends, and stops it at a limit.
fn drive(
    mut checker: impl Checker<RaftModel>,
    method: &Method,
    watch: Watch,
) -> Result<SearchResult, Failure> {
    let start = Instant::now();
    let handles = checker.handles();
    let setup = checker.model().setup().clone();
    let counters = checker.model().counters();

    let mut limit = None;
    let mut peak_bytes = 0;
    while !handles.iter().all(JoinHandle::is_finished) {
        // Poll more often at first, so that a short search does not have to wait.
        std::thread::sleep(POLL_INTERVAL.min(start.elapsed() / 4 + Duration::from_millis(1)));
        let progress = measure_progress(&checker, start, method.engine);
        peak_bytes = progress.bytes.max(peak_bytes);
        watch(&progress);

        // At a limit, stop the model. The model then takes no more steps, so stateright's threads come to an end.
        if !counters.is_stopped() {
            limit = reached(&progress, method);
            if limit.is_some() {
                counters.stop();
            }
        }
    }
    for handle in handles {
        handle
            .join()
            .map_err(|panic| failed(panic_message(&*panic)))?;
    }

    let progress = measure_progress(&checker, start, method.engine);
    let report = Report {
        full_states: progress.states,
        symmetry: 1,
        depth: progress.depth,
        // Random walks never cover all states, so they always count as stopped by a limit.
        limit: limit.or((method.engine == Engine::StaterightSimulation).then_some(Limit::States)),
        coverage: coverage(checker.model()),
        // A state is missed if its fingerprint equals that of another one. There are n(n - 1) / 2 pairs of states, and
        // each pair collides with a probability of 2^-64.
        missed_states_expected: float(progress.states) * float(progress.states.saturating_sub(1))
            / 2f64.powi(65),
        peak_bytes: progress.bytes.max(peak_bytes),
        progress,
        ..Report::default()
    };

    // A stopped model takes no steps, so it must be resumed before a replay can confirm the violation.
    counters.resume();

    // Only breadth-first search on one thread goes level by level. A stopped search still empties its queue, which has
    // states of two levels, so the deepest level does not count as complete.
    let is_by_levels = method.engine == Engine::StaterightBfs && method.threads <= 1;
    Ok(SearchResult {
        complete_depth: is_by_levels.then_some(report.depth.saturating_sub(limit.is_some().into())),
        setup,
        report,
        is_endless: false,
        violation: violation(&checker, method).transpose()?,
        witnesses: checker.model().seen(),
        unreached_bounds: checker.model().unreached_bounds(),
        delivered: checker.model().delivered(),
        separate: None,
        lost_reductions: Vec::new(),
    })
}

/// Returns the progress of a search that began at `start`.
fn measure_progress(checker: &impl Checker<RaftModel>, start: Instant, engine: Engine) -> Progress {
    let counters = checker.model().counters();
    let is_sampling = engine == Engine::StaterightSimulation;
    let generated = checker.state_count() as u64;
    // Random walks do not know which of their states are distinct.
    let states = if is_sampling {
        generated
    } else {
        checker.unique_state_count() as u64
    };
    let frontier = states.saturating_sub(counters.expanded());

    // stateright counts the states of a path, which is one more than its steps. The depth in our own counters is used
    // only for random walks: it includes steps that led to no new state, so it can be one too high.
    let steps = u32::try_from(checker.max_depth())
        .unwrap_or(u32::MAX)
        .saturating_sub(1);
    let depth = if is_sampling { counters.depth() } else { steps };

    let bytes = usize::try_from(memory::current()).unwrap_or(usize::MAX);
    Progress {
        states,
        generated,
        frontier,
        depth,
        bytes,
        elapsed: start.elapsed(),
    }
}

/// Returns the limit at which the search has to stop now, if there is one.
fn reached(progress: &Progress, method: &Method) -> Option<Limit> {
    if method.is_interrupted() {
        Some(Limit::Interrupt)
    } else if method.max_states.is_some_and(|max| progress.states >= max) {
        Some(Limit::States)
    } else if method.timeout.is_some_and(|max| progress.elapsed >= max) {
        Some(Limit::Time)
    } else if method
        .max_memory
        .is_some_and(|max| progress.bytes as u64 >= max)
    {
        Some(Limit::Memory)
    } else {
        None
    }
}

/// Returns the violation with the fewest steps, if there is one.
fn violation(
    checker: &impl Checker<RaftModel>,
    method: &Method,
) -> Option<Result<Violation, Failure>> {
    let counters = checker.model().counters();
    let judged = checker.model().setup().judged().enumerate();
    let violated =
        judged.filter_map(|(index, property)| Some((counters.violated_at(index)?, property)));
    let (_, property) = violated.min_by_key(|(depth, _)| *depth)?;
    let actions = checker
        .discovery(property.name)
        .map_or_default(stateright::Path::into_actions);
    let shortest = method.engine == Engine::StaterightBfs && method.threads <= 1;
    Some(confirm(checker.model(), property, actions, shortest))
}
