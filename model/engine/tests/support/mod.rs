//! Common parts of the tests.

pub mod counter;
pub mod features;
pub mod lottery;
pub mod random_system;
pub mod step;
pub mod survey;
pub mod symmetric;
pub mod walk;

use std::hash::Hash;

use stateright::actor::Network;

/// Returns an unordered network that does not duplicate messages.
pub fn bag<M: Eq + Hash>() -> Network<M> {
    Network::new_unordered_nonduplicating([])
}

/// Returns an unordered network that duplicates messages.
pub fn set<M: Eq + Hash>() -> Network<M> {
    Network::new_unordered_duplicating([])
}

/// Returns an ordered network.
pub fn queues<M: Eq + Hash>() -> Network<M> {
    Network::new_ordered([])
}
