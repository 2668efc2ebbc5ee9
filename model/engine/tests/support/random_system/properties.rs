//! The boundary and the properties of random systems.

use std::hash::{DefaultHasher, Hash, Hasher};

use stateright::Expectation::{self, Always, Sometimes};
use stateright::actor::Network;

use super::{Cfg, TableModel, TableModelState};

/// Returns whether `state` is within the boundary of `cfg`.
pub fn within_boundary(cfg: &Cfg, state: &TableModelState) -> bool {
    cfg.boundary.as_ref().is_none_or(|boundary| {
        state.network.len() <= boundary.network_max
            && boundary
                .holes
                .is_none_or(|one_in| !digest(state).is_multiple_of(one_in))
    })
}

/// Returns a hash of all fields of a state. An engine that gets one field wrong sees another number.
///
/// Different states may have the same hash, because stateright's hash of a set omits its length. It is enough that
/// equal states have equal hashes.
fn digest(state: &TableModelState) -> u64 {
    let mut hasher = DefaultHasher::new();
    state.hash(&mut hasher);
    hasher.finish()
}

/// A condition, with the signature that stateright uses.
pub type Condition = fn(&TableModel, &TableModelState) -> bool;

/// All properties. Together they read every field of a state.
pub const PROPERTIES: [(Expectation, &str, Condition); 11] = [
    (Always, "always true", |_, _| true),
    (Always, "at most two messages in flight", |_, state| {
        state.network.len() <= 2
    }),
    (Always, "hash is not a multiple of 64", |_, state| {
        !digest(state).is_multiple_of(64)
    }),
    (Always, "short history", |_, state| {
        state.history.log.len() < 2
    }),
    (Always, "at most one timer per actor", |_, state| {
        state
            .timers_set
            .iter()
            .all(|timers| timers.iter().count() < 2)
    }),
    (
        Always,
        "last delivered message is not 2",
        |_, state| match &state.network {
            Network::UnorderedDuplicating(_, last) => last.is_none_or(|last| last.msg != 2),
            _ => true,
        },
    ),
    (Sometimes, "all actors have value 2", |model, state| {
        state
            .actor_states
            .iter()
            .filter(|state| state.value == 2)
            .count()
            == model.actors.len()
    }),
    (Sometimes, "a crashed actor has saved 1", |_, state| {
        state
            .crashed
            .iter()
            .zip(&state.actor_storages)
            .any(|(down, saved)| *down && *saved == Some(1))
    }),
    (
        Sometimes,
        "an actor has notes and a pending choice",
        |_, state| {
            let noted = state
                .actor_states
                .iter()
                .map(|state| !state.notes.is_empty());
            state
                .random_choices
                .iter()
                .zip(noted)
                .any(|(choices, noted)| noted && !choices.map.is_empty())
        },
    ),
    (Sometimes, "network is full", |model, state| {
        model
            .cfg
            .boundary
            .as_ref()
            .is_some_and(|boundary| state.network.len() == boundary.network_max)
    }),
    (Sometimes, "always false", |_, _| false),
];
