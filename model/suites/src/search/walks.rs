//! Searches with random walks, on several threads.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::ScopedJoinHandle;
use std::time::Instant;

use raftlab_actors::{RaftModel, Setup, panic_message};
use raftlab_common::Failure;
use raftlab_engine::{Limit, Progress, Report};

use super::{Plan, SearchResult, Walks, Watch, coverage, failed};
use crate::walk::{shrink, walk};

/// Takes the `walks` through the world of `setup`, until one violates a property.
pub(super) fn search(
    setup: Setup,
    walks: &Walks,
    plan: &Plan,
    watch: Watch,
) -> Result<SearchResult, Failure> {
    // Removing dead messages only pays off in a search that stores states. `first_only`, which ends a search at its
    // first violation, is only for stateright: a walk checks the properties itself.
    let model = RaftModel::new(Setup {
        remove_dead: false,
        first_only: false,
        ..setup
    });

    // Walks do not know which of their states are distinct, so the progress counts every step as a state.
    let start = Instant::now();
    let must_stop = || plan.must_stop(start);
    let count = AtomicU64::new(0);
    let steps = AtomicU64::new(0);
    let progress = || Progress {
        states: steps.load(Ordering::Relaxed),
        generated: steps.load(Ordering::Relaxed),
        depth: model.counters().depth(),
        elapsed: start.elapsed(),
        ..Progress::default()
    };

    // Walks start in the order of their numbers, a failure lets the running walks finish, and the failed walk with the
    // lowest number counts. So the result does not depend on the timing of threads.
    let numbers = Mutex::new(walks.numbers.clone());
    let has_failed = AtomicBool::new(false);
    let walk_until_failure = || {
        while !must_stop() && !has_failed.load(Ordering::Relaxed) {
            let number = numbers.lock().ok()?.next()?;
            let walk = walk(&model, plan.seed, number, walks.max_steps, &must_stop);
            count.fetch_add(1, Ordering::Relaxed);
            steps.fetch_add(walk.actions.len() as u64, Ordering::Relaxed);
            watch(&progress());

            if walk.violated.is_some() {
                has_failed.store(true, Ordering::Relaxed);
                return Some(walk);
            }
        }
        None
    };

    let failures: Result<Vec<_>, _> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..plan.threads.max(1))
            .map(|_| scope.spawn(walk_until_failure))
            .collect();
        threads.into_iter().map(ScopedJoinHandle::join).collect()
    });
    let failures = failures.map_err(|panic| failed(panic_message(&*panic)))?;
    let first_failed = failures
        .into_iter()
        .flatten()
        .min_by_key(|walk| walk.number);

    // Walks never cover all states, so the report names a limit even if all walks were taken.
    let limit = if plan.is_interrupted() {
        Limit::Interrupt
    } else if must_stop() {
        Limit::Time
    } else {
        Limit::States
    };
    let progress = progress();
    let report = Report {
        full_states: progress.states,
        symmetry: 1,
        depth: progress.depth,
        limit: Some(limit),
        coverage: coverage(&model),
        progress,
        ..Report::default()
    };

    // Shrink the failed walk. Shrinking replays the walk, and so also confirms the violation.
    let mut violation = None;
    if let Some(walk) = first_failed
        && let Some(property) = walk.violated
    {
        let unconfirmed = || {
            failed(format!(
                "a replay of walk {} does not violate `{}`",
                walk.number, property.name
            ))
        };
        violation =
            Some(shrink(&model, &walk.actions, property, &must_stop).ok_or_else(unconfirmed)?);
    }

    Ok(SearchResult {
        setup: model.setup().clone(),
        report,
        is_endless: false,
        complete_depth: None,
        violation,
        witnesses: model.seen(),
        unreached_bounds: model.unreached_bounds(),
        walks: Some(count.into_inner()),
        separate: None,
    })
}
