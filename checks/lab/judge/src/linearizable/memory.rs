//! The dead ends of a search, so that none is explored twice.
//!
//! An optional operation (one with an unknown outcome) can be used only once. So if a state is a dead end, it stays one
//! when more optional operations are already used. Among states that differ only in that, those with the fewest used
//! operations are kept.

use std::collections::HashMap;

use smallvec::SmallVec;

/// One bit for each operation with an unknown outcome: set if the search has placed it in the order.
pub type Used = Box<[u64]>;

/// States of the search that are known to lead to no valid order.
#[derive(Debug, Default)]
pub struct DeadEnds {
    dead: HashMap<u128, SmallVec<Used, 1>>,
    count: usize,
}

impl DeadEnds {
    /// Returns the number of stored states.
    pub fn len(&self) -> usize {
        self.count
    }

    /// Returns whether a state is known to be a dead end. `key` is the hash of the state without its optional
    /// operations, and `used` tells which of those have been used.
    pub fn contains(&self, key: u128, used: &[u64]) -> bool {
        self.dead
            .get(&key)
            .is_some_and(|known| known.iter().any(|subset| is_subset(subset, used)))
    }

    /// Stores a dead end.
    pub fn insert(&mut self, key: u128, used: Used) {
        if self.contains(key, &used) {
            return;
        }
        let known = self.dead.entry(key).or_default();
        self.count -= known.len();
        known.retain(|superset| !is_subset(&used, superset));
        known.push(used);
        self.count += known.len();
    }
}

fn is_subset(subset: &[u64], superset: &[u64]) -> bool {
    subset
        .iter()
        .zip(superset)
        .all(|(subset, superset)| subset & !superset == 0)
}
