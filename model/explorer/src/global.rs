//! The part of a state that belongs to no actor: history, used budgets, last message, and undeliverable messages.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;
use std::sync::Mutex;

use stateright::actor::Id;

use crate::interner::MixHasher;

/// Global part of a state, without the history. [`TypedModel`](crate::typed::TypedModel) stores the history under the
/// same number.
pub(crate) struct Global {
    /// Used amount of each budget. A budget limits how often an event, such as a crash, can happen in an execution.
    pub spent: Box<[u32]>,
    /// Number of the last delivered message, if the system remembers it.
    pub last: Option<u32>,
    /// Messages to actors that do not exist. They can only be lost.
    pub undeliverable: Box<[u32]>,
    /// Bit set of the properties that the history violates or reaches.
    pub findings: u32,
    pub origin: GlobalOrigin,
    /// Position in the order of creation. Everything that this global state was made from has a lower one.
    pub sequence: u32,
}

/// Origin of a [`Global`], so that a checkpoint can recreate it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GlobalOrigin {
    /// Part of the initial state.
    Start,
    /// Effect (second number) applied to another global state (first number).
    Effect(u32, u32),
}

/// Change of the [`Global`] by a step. Steps with the same effect share one number. Effect 0 changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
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

/// Map from a pair of numbers, packed into a `u64`, to a value.
type Values<V> = HashMap<u64, V, BuildHasherDefault<MixHasher>>;

/// A concurrent cache of a function of two numbers.
pub(crate) struct Memo<V> {
    shards: Box<[Mutex<Values<V>>]>,
}

impl<V: Clone> Memo<V> {
    pub fn new() -> Memo<V> {
        Memo { shards: (0..32).map(|_| Mutex::default()).collect() }
    }

    /// Returns the value for `(a, b)`. It is computed outside the lock, so two threads may compute it twice.
    pub fn get(&self, a: u32, b: u32, compute: impl FnOnce() -> V) -> V {
        let key = u64::from(a) << 32 | u64::from(b);
        let shard = &self.shards[(a ^ b.rotate_left(7)) as usize % self.shards.len()];
        if let Some(known) = lock(shard).get(&key) {
            return known.clone();
        }
        let value = compute();
        lock(shard).entry(key).or_insert(value).clone()
    }

    pub fn len(&self) -> usize {
        self.shards.iter().map(|shard| lock(shard).len()).sum()
    }
}

/// Locks a mutex, even if a thread panicked while holding it. No critical section leaves its data half updated.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

/// Returns the index of the actor with this id, or `None` if there is no such actor.
pub(crate) fn actor_index(id: Id, actors: usize) -> Option<usize> {
    Some(usize::from(id)).filter(|&index| index < actors)
}
