//! The part of a state that belongs to no actor: history, used budgets, and bookkeeping about messages.

use serde::{Deserialize, Serialize};
use stateright::actor::Id;

/// Global part of a state, without the history. [`TypedModel`](crate::compile::typed::TypedModel) stores the history under the
/// same number.
#[derive(Default)]
pub(crate) struct Global {
    /// Used amount of each budget. A budget limits how often an event, such as a crash, can happen in an execution.
    pub spent: Box<[u32]>,
    /// Contribution to the fingerprint of a state: see `Tables::fingerprints`.
    pub fingerprints: Box<[u64]>,
    /// Id of the set of causes that the budgets still afford.
    pub affordable: u32,
    /// Number of the last delivered message, if the system remembers it.
    pub last: Option<u32>,
    /// Messages to actors that do not exist. They can only be lost.
    pub undeliverable: Box<[u32]>,
    /// Numbers of the global state and the effect that led to this one, so that a checkpoint can recreate it. `None` in
    /// the initial state.
    pub origin: Option<(u32, u32)>,
    /// Position in the order of creation. Everything that this global state was made from has a lower one.
    pub sequence: u32,
}

/// Change of the [`Global`] by a step. Steps with the same effect share one number. Effect 0 changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Effect {
    /// Budget that the step uses, from [`System::cause`](crate::System::cause). `None` if no budget limits the step.
    pub cause: Option<usize>,
    /// Result of [`System::observation`](crate::System::observation) for the step.
    pub news: Option<u32>,
    /// Delivered message, if the system records a history.
    pub received: Option<u32>,
    /// Sent messages, if the system records a history.
    pub sent: Vec<u32>,
    /// Delivered message, if the system remembers the last one.
    pub last: Option<u32>,
    /// Sent messages whose receiver does not exist.
    pub undeliverable: Vec<u32>,
    /// Undeliverable message that was lost.
    pub lost: Option<u32>,
}

/// Returns the index of the actor with this id, or `None` if there is no such actor.
pub(crate) fn actor_index(id: Id, actors: usize) -> Option<usize> {
    Some(usize::from(id)).filter(|&index| index < actors)
}
