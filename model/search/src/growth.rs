//! Notices that a search would never end.
//!
//! Bounds limit the causes, such as timeouts and commands. Without a further cause, a correct cluster soon runs out of
//! new states. So hundreds of new states in a row mean that some field grows without end, whichever field that is.
//!
//! A search can show that in two ways. Growth that needs a rare state leads it along a few endless paths, so it soon passes
//! [`depth_max`]. Growth that is common makes it too wide to get that deep, but then a random walk finds such a path.

use std::collections::HashSet;

use raftlab_actors::{Action, Bounds, RaftModel, Setup, State, budgets};
use raftlab_common::random::Rng;
use raftlab_engine::{Growth, growing_fields};
use stateright::Model;

use crate::Method;

const WALKS: u64 = 4;

/// Number of steps after which a walk gives up. Only very large bounds allow that many.
const WALK_MAX: usize = 3_000;

/// Number of causes above which no walk is taken, because it would take minutes.
const CAUSES_MAX: u64 = 60;

/// Number of steps without a cause that count as endless, for each server and each term.
const STEPS_MAX: u64 = 60;

/// Number of steps that one cause may need at each server, with a wide margin.
const STEPS_PER_CAUSE: u64 = 20;

/// Returns a depth that only a search without end reaches. It is several times that of any world in the catalogue.
pub(crate) fn depth_max(bounds: &Bounds) -> u32 {
    let steps = STEPS_PER_CAUSE * bounds.servers as u64;
    let depth = steps.saturating_mul(bounds.causes()).max(200);
    depth.try_into().unwrap_or(u32::MAX)
}

/// Returns the fields that a random walk finds to grow without end in this world. Returns none for a world with a
/// disabled rule, whose search is meant to end at a violation, and for one that no search could finish anyway.
pub(crate) fn endless_fields(setup: &Setup, method: &Method) -> Vec<Growth> {
    if setup.weakening.is_some() || setup.bounds.causes() > CAUSES_MAX {
        return Vec::new();
    }

    let model = RaftModel::new(setup.clone());
    let Some(states) = (0..WALKS).find_map(|number| endless_walk(&model, number, method)) else {
        return Vec::new();
    };

    // The servers have the same code, so one of them is enough to name the fields.
    for position in 0..setup.bounds.servers {
        let server = states.iter().map(|state| state.servers()[position]);
        let growing = growing_fields(&format!("n{}", position + 1), server.collect());
        if !growing.is_empty() {
            return growing;
        }
    }
    Vec::new()
}

/// Walks from new state to new state. Returns the states since the last cause if there are too many of them, and `None`
/// if the walk comes to an end, or is interrupted.
fn endless_walk(model: &RaftModel, number: u64, method: &Method) -> Option<Vec<State>> {
    let bounds = &model.setup().bounds;
    let steps_max = STEPS_MAX
        .saturating_mul(bounds.max_term.max(2))
        .saturating_mul(bounds.servers as u64);
    let mut random = Rng::for_walk(0, number);

    let mut state = model.initial();
    let mut visited = HashSet::from([state.clone()]);
    let mut since_cause = Vec::new();
    for _ in 0..WALK_MAX {
        let (action, next) = new_successor(model, &state, &visited, &mut random, method)?;
        if budgets::cause(bounds, &action).is_some() {
            since_cause.clear();
        }
        since_cause.push(next.clone());
        if since_cause.len() as u64 > steps_max {
            return Some(since_cause);
        }

        visited.insert(next.clone());
        state = next;
    }
    None
}

/// Returns a random action that leads to a state which is not among the `visited` ones, with that state.
fn new_successor(
    model: &RaftModel,
    state: &State,
    visited: &HashSet<State>,
    random: &mut Rng,
    method: &Method,
) -> Option<(Action, State)> {
    let mut actions = Vec::new();
    model.actions(state, &mut actions);

    while !actions.is_empty() && !method.is_interrupted() {
        let action = actions.swap_remove(random.below(actions.len()));
        if let Some(next) = model.next(state, action.clone())
            && !visited.contains(&next)
        {
            return Some((action, next));
        }
    }
    None
}
