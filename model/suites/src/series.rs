//! A search for users who have chosen no world: a series of small worlds, and then random walks in large ones.
//!
//! [`search_series`] shares a limited time among these worlds. If it finds a violation, [`simplify`] looks for lower
//! bounds that still have one.

use std::time::Instant;

use raftlab_actors::{Bounds, RaftModel, Setup};
use raftlab_common::Failure;
use raftlab_engine::Reductions;
use raftlab_traces::execution::Violation;

use crate::catalogue::WALKED;
use crate::search::{Plan, SearchResult, Walks};
use crate::walk::shrink;

/// The series, cheapest first. Each row says whether its world is only sampled, and has the bounds.
///
/// The other worlds are small enough to be searched without term order. A follower learns of a commit only from a later
/// message, so several have a command or a heartbeat.
#[rustfmt::skip]
const SERIES: &[(bool, &str)] = &[
    (false, "3 servers · terms <= 2 · commands <= 1"),
    (false, "3 servers · terms <= 1 · commands <= 2 · heartbeats <= 1 · crashes <= 1"),
    (false, "3 servers · terms <= 1 · commands <= 1 · heartbeats <= 1 · reads <= 1"),
    (false, "3 servers · terms <= 1 · commands <= 1 · crashes <= 1 · buffered disk"),
    (false, "3 servers · terms <= 1 · crashes <= 1 · changes <= 2"),
    (false, "3 servers · terms <= 2 · timeouts <= 2 · changes <= 1"),
    (false, "3 servers · terms <= 2 · timeouts <= 2 · commands <= 1 · crashes <= 1 · compactions <= 1"),
    (false, "3 servers · terms <= 2 · timeouts <= 2 · pre-vote · check-quorum"),
    (false, "3 servers · terms <= 4 · timeouts <= 4"),
    (true, "5 servers · terms <= 5 · commands <= 2 · nonduplicating network"),
    (false, "3 servers · terms <= 2 · heartbeats <= 1 · crashes <= 1"),
    (false, "4 servers · 3 initial voters · terms <= 1 · timeouts <= 1 · changes <= 2"),
    (false, "4 servers · terms <= 2 · timeouts <= 2 · commands <= 1"),
    (false, "5 servers · terms <= 2 · timeouts <= 2"),
    (true, "5 servers · terms <= 8 · commands <= 6 · heartbeats <= 50 · retries <= 50 · crashes <= 5 · nonduplicating network"),
    (true, "3 servers · terms <= 8 · commands <= 6 · heartbeats <= 50 · retries <= 50 · crashes <= 5 · compactions <= 5 · \
            reads <= 3 · buffered disk · pre-vote · check-quorum · nonduplicating network"),
    (true, WALKED.bounds),
];

/// Maximum number of steps in one walk. Longer walks would take too long to shrink.
const WALK_STEPS_MAX: usize = 300;

/// Number of servers below which [`simplify`] does not go. A smaller cluster tolerates no failure, and so shows little.
const SERVERS_MIN: usize = 3;

/// Maximum number of states that [`simplify`] visits in one search.
const SIMPLIFY_STATES_MAX: u64 = 200_000;

/// One world of a series.
#[derive(Clone, Debug)]
pub struct Stage {
    /// Bounds, disabled rule and properties.
    pub setup: Setup,
    /// True to take random walks, and false to search exhaustively.
    pub is_sampled: bool,
}

/// A function that searches one world by a plan.
pub type SearchWorld<'a> = &'a dyn Fn(Setup, &Plan) -> Result<SearchResult, Failure>;

/// A function that tries to find a violation again, in another world.
type Attempt<'a> = &'a dyn Fn(&Simplified, Setup) -> Result<Option<Simplified>, Failure>;

/// A violation, with the world that it needs.
#[derive(Debug)]
pub struct Simplified {
    /// The world.
    pub setup: Setup,
    /// The violation.
    pub violation: Violation,
}

/// Returns the worlds of the series, in the order in which they are searched.
///
/// # Panics
///
/// Panics if the built-in bounds are invalid, which the tests rule out.
pub fn stages() -> impl Iterator<Item = Stage> {
    SERIES.iter().map(|&(is_sampled, bounds)| Stage {
        setup: Setup::new(bounds.parse().expect("the built-in bounds are valid")),
        is_sampled,
    })
}

/// Searches the `stages` in order, until one has a violation or the `deadline` has come. Returns the results so far.
///
/// # Errors
///
/// Fails if a search fails.
pub fn search_series(
    stages: &[Stage],
    plan: &Plan,
    deadline: Instant,
    search: SearchWorld,
) -> Result<Vec<SearchResult>, Failure> {
    let mut results = Vec::new();
    for (position, stage) in stages.iter().enumerate() {
        let time_left = deadline.saturating_duration_since(Instant::now());
        if time_left.is_zero() || plan.is_interrupted() {
            break;
        }

        // Each stage gets an equal share of the remaining time.
        let mut shares = u32::try_from(stages.len() - position).unwrap_or(u32::MAX);

        // An exhaustive search usually ends long before its limit, so it may have at least a fifth of that time. This
        // exception ends once three such searches have not finished, which shows that the user's bounds have made the
        // worlds too large.
        let is_unfinished =
            |result: &&SearchResult| result.walks.is_none() && !result.is_complete();
        let are_worlds_small = results.iter().filter(is_unfinished).count() < 3;
        if !stage.is_sampled && are_worlds_small {
            shares = shares.min(5);
        }

        // A sampled stage takes random walks until its time is up. `step_by(1)` only gives the range the right type.
        let walks = Walks {
            numbers: (0..u64::MAX).step_by(1),
            max_steps: WALK_STEPS_MAX,
        };
        let plan = Plan {
            walks: stage.is_sampled.then_some(walks),
            timeout: Some(time_left / shares),
            takes_any_violation: true,
            ..plan.clone()
        };
        let result = search(stage.setup.clone(), &plan)?;

        let is_violated = result.violation.is_some();
        results.push(result);
        if is_violated {
            break;
        }
    }
    Ok(results)
}

/// Lowers the bounds of a violation as long as it remains, and shortens it. Stops at the `deadline`.
///
/// Only the bounds that the caller `allows` are tried, and only a result that `is_acceptable` replaces the previous one.
/// The last one need not be the smallest, because lower bounds are tried one at a time, and each search is short.
///
/// # Errors
///
/// Fails if a search fails.
pub fn simplify(
    mut best: Simplified,
    plan: &Plan,
    deadline: Instant,
    search: SearchWorld,
    allows: &dyn Fn(&Bounds) -> bool,
    is_acceptable: &dyn Fn(&Simplified) -> bool,
) -> Result<Simplified, Failure> {
    let must_stop = || Instant::now() >= deadline || plan.is_interrupted();

    // There are two ways to find the violation in a smaller world: replay its actions there, or search that world.
    let by_replay = |best: &Simplified, setup: Setup| {
        let steps = best.violation.execution.steps.iter();
        let actions: Vec<_> = steps.map(|step| step.action.clone()).collect();
        let model = RaftModel::new(setup.clone());
        let violation = shrink(&model, &actions, best.violation.property, &must_stop);
        Ok(violation.map(|violation| Simplified { setup, violation }))
    };
    let by_search = |_: &Simplified, setup: Setup| {
        // Without these reductions, the search finds the shortest execution.
        let plan = Plan {
            reductions: Reductions::NONE,
            max_states: Some(SIMPLIFY_STATES_MAX),
            timeout: Some(deadline.saturating_duration_since(Instant::now())),
            ..plan.clone()
        };
        let violation = search(setup.clone(), &plan)?.violation;
        Ok(violation.map(|violation| Simplified { setup, violation }))
    };

    // A replay takes far less time than a search, so a search is tried only when no replay helps. After each success,
    // start again from the new bounds.
    let methods: [Attempt; 2] = [&by_replay, &by_search];
    'lowering: loop {
        for method in methods {
            let worlds = lower_worlds(&best.setup).into_iter();
            for setup in worlds.filter(|setup| allows(&setup.bounds)) {
                if must_stop() {
                    return Ok(best);
                }
                if let Some(lower) = method(&best, setup)?.filter(is_acceptable) {
                    best = lower;
                    continue 'lowering;
                }
            }
        }
        break;
    }

    // A replay need not give the shortest execution, so search the final world once more.
    let shortest = by_search(&best, best.setup.clone())?;
    Ok(shortest.filter(is_acceptable).unwrap_or(best))
}

/// Returns the worlds that differ from `setup` by one lower bound.
fn lower_worlds(setup: &Setup) -> Vec<Setup> {
    let servers_min = setup.bounds.servers.min(SERVERS_MIN);
    let makes_sense = |bounds: &Bounds| bounds.servers >= servers_min && bounds.trivial().is_none();
    let lower = setup.bounds.lowered().into_iter().filter(makes_sense);
    lower
        .map(|bounds| Setup {
            bounds,
            ..setup.clone()
        })
        .collect()
}
