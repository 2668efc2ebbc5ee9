//! Tests of [`Complete`]: states have the same hash if and only if they are equal, and everything else is the same as
//! in the wrapped model.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use crate::protocols::{paxos, raft, single_copy};
use crate::support::complete::{Complete, CompleteState, PROPERTIES_MAX};
use crate::support::lottery::lottery;
use stateright::actor::{ActorModel, ActorModelState, Network, Timers};
use stateright::{Checker, Expectation, Model};

fn hash(state: &impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(state)
}

/// Counts the states within `depth` without any hash, by comparing each with all others.
fn count_by_equality<M: Model<State: Clone + PartialEq>>(model: &M, depth: usize) -> usize {
    let mut seen = model.init_states();
    let mut level = seen.clone();
    for _ in 1..depth {
        let mut next: Vec<M::State> = Vec::new();
        for state in level.iter().flat_map(|state| model.next_states(state)) {
            if model.within_boundary(&state) && !seen.contains(&state) {
                seen.push(state.clone());
                next.push(state);
            }
        }
        level = next;
    }
    seen.len()
}

fn count_by_hash<M>(model: M, depth: usize) -> usize
where
    M: Model<State: Clone + PartialEq + Hash + Send + Sync, Action: Clone + PartialEq>
        + Send
        + Sync
        + 'static,
{
    model
        .checker()
        .target_max_depth(depth)
        .spawn_bfs()
        .join()
        .unique_state_count()
}

macro_rules! assert_counts_agree {
    ($depth:expr, $model:expr) => {{
        let model = Complete($model);
        let by_equality = count_by_equality(&model, $depth);
        assert!(by_equality > 100, "{by_equality} states are too few");
        assert_eq!(count_by_hash(model, $depth), by_equality);
    }};
}

#[test]
fn stateright_counts_the_published_number_of_states() {
    let model = single_copy::single_copy(2, 1, Network::new_unordered_nonduplicating([]));
    let checker = Complete(model).checker().spawn_bfs().join();
    checker.assert_properties();
    assert_eq!(checker.unique_state_count(), 93);
}

#[test]
fn complete_hash_counts_as_many_states_as_equality() {
    // Covers timers and crashes, a history, random choices, the last message, queues, and storage.
    assert_counts_agree!(5, raft::raft(3, Network::new_unordered_nonduplicating([])));
    assert_counts_agree!(
        20,
        paxos::paxos(1, 3, Network::new_unordered_nonduplicating([]))
    );
    assert_counts_agree!(5, lottery(2, false, Network::new_unordered_duplicating([])));
    assert_counts_agree!(6, lottery(2, false, Network::new_ordered([])));
}

/// Returns all combinations of timers on two servers, as states that are otherwise equal.
fn all_timer_combinations() -> Vec<CompleteState<raft::RaftActor, ()>> {
    let model = raft::raft(2, Network::new_unordered_nonduplicating([]));
    let timers = |bits: usize| {
        let mut timers = Timers::new();
        for (index, timer) in [raft::Timer::Election, raft::Timer::Replication]
            .into_iter()
            .enumerate()
        {
            if bits & (1 << index) != 0 {
                timers.set(timer);
            }
        }
        timers
    };

    let state = |bits: usize| {
        let mut state = model.init_states().remove(0);
        state.timers_set = vec![timers(bits & 0b11), timers(bits >> 2)];
        CompleteState(state)
    };
    (0..16).map(state).collect()
}

#[test]
fn moving_a_timer_between_servers_changes_the_hash() {
    let states = all_timer_combinations();
    let complete: BTreeSet<_> = states.iter().map(hash).collect();
    assert_eq!(complete.len(), states.len());
    // stateright's own hash has collisions among these states. This is the reason for [`Complete`].
    let incomplete: BTreeSet<_> = states.iter().map(|state| hash(&state.0)).collect();
    assert!(incomplete.len() < states.len());
}

type RaftModel = ActorModel<raft::RaftActor>;

/// Creates a model with a single state and one property for each name. Properties whose name starts with "not" are
/// false.
fn model_with_properties(names: &[&'static str]) -> Complete<RaftModel> {
    let mut model = RaftModel::new((), ());
    for &name in names {
        let condition: fn(&RaftModel, &ActorModelState<raft::RaftActor>) -> bool =
            if name.starts_with("not") {
                |_, _| false
            } else {
                |_, _| true
            };
        model = model.property(Expectation::Always, name, condition);
    }
    Complete(model)
}

const NAMES: [&str; PROPERTIES_MAX + 1] = [
    "0", "not 1", "2", "3", "not 4", "5", "6", "7", "8", "9", "10", "11", "12", "13", "14",
    "not 15", "16",
];

#[test]
fn each_property_uses_its_own_condition() {
    let checker = model_with_properties(&NAMES[..PROPERTIES_MAX])
        .checker()
        .spawn_bfs()
        .join();
    let found: BTreeSet<_> = checker.discoveries().into_keys().collect();
    assert_eq!(found, BTreeSet::from(["not 1", "not 4", "not 15"]));
}

#[test]
#[should_panic(expected = "at most 16 properties")]
fn too_many_properties_are_rejected() {
    model_with_properties(&NAMES).properties();
}

#[test]
fn wrapper_preserves_steps() {
    let model = lottery(2, false, Network::new_unordered_duplicating([]));
    let wrapped = Complete(model.clone());
    let plain = model.init_states().remove(0);
    let complete = wrapped.init_states().remove(0);
    assert_eq!(complete.0, plain);
    assert_eq!(format!("{complete:?}"), format!("{plain:?}"));

    let steps: Vec<_> = wrapped
        .next_steps(&complete)
        .into_iter()
        .map(|(action, next)| (action, next.0))
        .collect();
    assert_eq!(model.next_steps(&plain), steps);
}
