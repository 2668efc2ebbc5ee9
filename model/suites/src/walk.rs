//! A plain random walk, for tests that need ordinary executions. [`raftlab_guided`] is the search for bugs.

use raftlab_actors::{Action, Kind, RaftModel};
use raftlab_common::random::Rng;
use stateright::Model;

/// Takes up to `max_steps` random steps that each change the state, and returns them. The `number` determines the walk.
pub fn walk(model: &RaftModel, number: u64, max_steps: usize) -> Vec<Action> {
    let mut rng = Rng::for_walk(1, number);
    let mut state = model.initial();
    let mut taken = Vec::new();
    let mut possible = Vec::new();
    model.actions(&state, &mut possible);

    // Without many more deliveries and syncs than other steps, a cluster gets nowhere.
    let weight = |action: &Action| match Kind::of(action) {
        Kind::Deliver | Kind::Sync => 16,
        _ => 1,
    };
    while taken.len() < max_steps
        && let Some(index) = rng.weighted_index(possible.iter().map(weight))
    {
        let action = possible.swap_remove(index);
        if let Some(next) = model.next(&state, action.clone())
            && next != state
        {
            state = next;
            taken.push(action);
            possible.clear();
            model.actions(&state, &mut possible);
        }
    }
    taken
}
