//! A part of the store's pairs, which knows its size.

use std::borrow::Borrow;
use std::collections::{BTreeMap, btree_map};

use super::{Bytes, Stored};

/// Upper limit for the bytes around a key and its value in a snapshot: three lengths and the revision.
const PAIR_OVERHEAD_BYTES: u64 = 20;

/// Pairs in the order of their keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Shard {
    pairs: BTreeMap<Bytes, Stored>,
    /// Sum of [`pair_bytes`] over all pairs.
    bytes: u64,
}

impl Shard {
    pub fn new() -> Shard {
        Shard::default()
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.pairs.len()
    }

    #[inline]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Bytes, &Stored)> {
        self.pairs.iter()
    }

    pub fn get(&self, key: &(impl Borrow<[u8]> + ?Sized)) -> Option<&Stored> {
        self.pairs.get::<[u8]>(key.borrow())
    }

    /// Writes a value, and returns the previous one.
    pub fn insert(&mut self, key: Bytes, stored: Stored) -> Option<Stored> {
        let key_len = key.0.len();
        self.bytes += pair_bytes(key_len, stored.value().len());

        let before = self.pairs.insert(key, stored)?;
        self.bytes -= pair_bytes(key_len, before.value().len());
        Some(before)
    }

    /// Removes a key, and returns its value.
    pub fn remove(&mut self, key: &Bytes) -> Option<Stored> {
        let before = self.pairs.remove(key)?;
        self.bytes -= pair_bytes(key.0.len(), before.value().len());
        Some(before)
    }
}

impl IntoIterator for Shard {
    type Item = (Bytes, Stored);
    type IntoIter = btree_map::IntoIter<Bytes, Stored>;

    fn into_iter(self) -> Self::IntoIter {
        self.pairs.into_iter()
    }
}

/// Returns the bytes that a key and a value of these lengths add to the size of the store.
pub(super) fn pair_bytes(key_len: usize, value_len: usize) -> u64 {
    (key_len + value_len) as u64 + PAIR_OVERHEAD_BYTES
}
