//! A naive search that all engines are compared with: breadth first, one thread, and a set that compares whole
//! states with `==`.
//!
//! Its counts are correct even if hashes are incomplete.

use std::collections::{HashSet, VecDeque};
use std::hash::Hash;
use std::rc::Rc;

use stateright::Model;

/// Size of a state space, in the terms of stateright's `Checker`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Number of distinct states (`unique_state_count`).
    pub unique: usize,
    /// Number of initial states, plus transitions within the boundary (`state_count`).
    pub generated: usize,
    /// Number of states on the longest of all shortest paths (`max_depth`).
    pub depth: usize,
}

/// The state space exceeds the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooLarge;

/// Searches `model`, which may have up to `states_max` states.
///
/// # Errors
///
/// Returns [`TooLarge`] if there are more states.
pub fn walk<M>(model: &M, states_max: usize) -> Result<Counts, TooLarge>
where
    M: Model,
    M::State: Eq + Hash,
{
    walk_by(model, states_max, |state, action| {
        model.next_state(state, action)
    })
}

/// Like [`walk`], but calls `next` instead of [`Model::next_state`]. It can observe the steps.
///
/// # Errors
///
/// Returns [`TooLarge`] if there are more than `states_max` states.
pub fn walk_by<M>(
    model: &M,
    states_max: usize,
    mut next: impl FnMut(&M::State, M::Action) -> Option<M::State>,
) -> Result<Counts, TooLarge>
where
    M: Model,
    M::State: Eq + Hash,
{
    let mut counts = Counts::default();
    let mut seen = HashSet::new();
    let mut pending = VecDeque::new();

    let mut reach = |state: M::State, depth: usize, pending: &mut VecDeque<_>| {
        if !model.within_boundary(&state) {
            return Ok(());
        }
        counts.generated += 1;
        let state = Rc::new(state);
        if seen.insert(Rc::clone(&state)) {
            counts.unique += 1;
            counts.depth = depth;
            pending.push_back((state, depth));
        }
        if counts.unique > states_max {
            Err(TooLarge)
        } else {
            Ok(())
        }
    };

    // As in stateright, the depth counts the states on a path, not its steps, so it starts at 1.
    for state in model.init_states() {
        reach(state, 1, &mut pending)?;
    }
    let mut actions = Vec::new();
    while let Some((state, depth)) = pending.pop_front() {
        model.actions(&state, &mut actions);
        for action in actions.drain(..) {
            if let Some(next) = next(&state, action) {
                reach(next, depth + 1, &mut pending)?;
            }
        }
    }
    Ok(counts)
}
