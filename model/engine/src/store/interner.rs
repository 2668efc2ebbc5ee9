//! Interning: equal contents get the same number.

use hashbrown::HashTable;

use super::chunks::Chunks;
use super::sync::{AtomicU32, Mutex, OnceLock, Ordering};
use raftlab_common::random::mix;

const SHARDS: usize = 64;

type Numbers = HashTable<(u32, u32)>;

/// A concurrent map from content hashes to numbers, and from numbers to contents. Numbers are assigned in the order
/// of first appearance.
pub(crate) struct Interner<T> {
    /// Map from hash to number, in shards. Each entry has 32 bits of the hash, to reject most mismatches quickly.
    shards: Box<[Mutex<Numbers>]>,
    next: AtomicU32,
    items: Chunks<OnceLock<(u128, T)>>,
}

impl<T> Interner<T> {
    pub fn new() -> Interner<T> {
        Interner {
            shards: (0..SHARDS).map(|_| Mutex::default()).collect(),
            next: AtomicU32::new(0),
            items: Chunks::new(),
        }
    }

    /// Returns the number of the content with this hash, and whether it is new. `make` creates new contents.
    pub fn intern(&self, key: u128, make: impl FnOnce() -> T) -> (u32, bool) {
        self.intern_at(key, |_| make())
    }

    /// Returns the number of the content with this hash, and whether it is new. `make` creates new contents, and is
    /// called with their number.
    #[expect(clippy::cast_possible_truncation, reason = "parts of a hash")]
    pub(crate) fn intern_at(&self, key: u128, make: impl FnOnce(u32) -> T) -> (u32, bool) {
        let part = key as u32;
        let hash = |part: u32| mix(u64::from(part));
        let shard = self.shards[(key >> 64) as usize % SHARDS].lock();
        let mut shard = shard.unwrap_or_else(std::sync::PoisonError::into_inner);

        let is_same = |&(other, number): &(u32, u32)| other == part && self.key(number) == key;
        if let Some(&(_, number)) = shard.find(hash(part), is_same) {
            return (number, false);
        }

        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let item = make(number);
        // The content is stored before any other thread can learn its number.
        let _ = self.items.make(number).set((key, item));
        shard.insert_unique(hash(part), (part, number), |&(part, _)| hash(part));
        (number, true)
    }

    /// Returns the number of the content with this hash, if there is one.
    #[expect(clippy::cast_possible_truncation, reason = "parts of a hash")]
    pub fn find(&self, key: u128) -> Option<u32> {
        let part = key as u32;
        let shard = self.shards[(key >> 64) as usize % SHARDS].lock();
        let shard = shard.unwrap_or_else(std::sync::PoisonError::into_inner);
        let is_same = |&(other, number): &(u32, u32)| other == part && self.key(number) == key;
        shard
            .find(mix(u64::from(part)), is_same)
            .map(|&(_, number)| number)
    }

    #[expect(
        clippy::inline_always,
        reason = "the compiler otherwise makes this a call, several times for each step"
    )]
    #[inline(always)]
    fn item(&self, number: u32) -> &(u128, T) {
        self.items.get(number).get().expect("an assigned number")
    }

    /// Returns the content with this number.
    #[inline]
    pub fn get(&self, number: u32) -> &T {
        &self.item(number).1
    }

    /// Returns the content hash for this number.
    #[inline]
    pub fn key(&self, number: u32) -> u128 {
        self.item(number).0
    }

    /// Sets the next number to assign. Used to restore a checkpoint with its old numbers.
    pub(crate) fn number_from(&self, next: u32) {
        self.next.store(next, Ordering::Relaxed);
    }

    /// Returns how many distinct contents there are.
    pub fn len(&self) -> u32 {
        self.next.load(Ordering::Relaxed)
    }

    /// Returns the memory used, in bytes, without what contents own on the heap.
    pub fn bytes(&self) -> usize {
        // A slot has a control byte besides its entry, and a table that doubles is about two thirds full.
        let of_entry = (size_of::<(u32, u32)>() + 1) * 3 / 2;
        self.items.bytes() + self.len() as usize * of_entry
    }
}
