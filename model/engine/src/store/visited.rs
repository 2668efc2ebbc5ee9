//! The table of known states: a lock-free hash table of 64-bit words.
//!
//! A bucket is one cache line of eight words. If a bucket is full, a word goes to the next one. Words are never
//! removed, so a search can end at the first empty slot, and two threads that insert the same state meet at the same
//! slot.

use super::sync::{AtomicU64, Ordering};

const WORDS: usize = 8;

/// Part of the table that fills one cache line.
#[derive(Default)]
#[repr(align(64))]
struct Bucket([AtomicU64; WORDS]);

/// Table of known states. The word 0 marks an empty slot.
pub(crate) struct Visited {
    buckets: Box<[Bucket]>,
}

impl Visited {
    /// Creates an empty table with at least this many slots.
    pub fn new(slots: usize) -> Visited {
        let buckets = slots.div_ceil(WORDS).max(1);
        Visited {
            buckets: (0..buckets).map(|_| Bucket::default()).collect(),
        }
    }

    /// Returns the number of slots.
    pub fn slots(&self) -> usize {
        self.buckets.len() * WORDS
    }

    /// Returns the memory of a table with this many slots, in bytes.
    pub fn bytes(slots: usize) -> usize {
        slots * size_of::<u64>()
    }

    /// Returns the bucket where the search for `key` starts. Taking the high half of a product works for any
    /// number of buckets.
    #[inline]
    #[expect(
        clippy::cast_possible_truncation,
        reason = "the high half of the product is below the number of buckets"
    )]
    fn home(&self, key: u64) -> usize {
        ((u128::from(key) * self.buckets.len() as u128) >> 64) as usize
    }

    /// Returns the bucket to try when this one is full.
    #[inline]
    fn after(&self, bucket: usize) -> usize {
        if bucket + 1 == self.buckets.len() {
            0
        } else {
            bucket + 1
        }
    }

    /// Reads the bucket of `key`, to bring it into the cache. Doing this for many fingerprints first lets the
    /// memory accesses overlap.
    #[inline]
    pub fn touch(&self, key: u64) -> u64 {
        self.buckets[self.home(key)].0[0].load(Ordering::Relaxed)
    }

    /// Inserts `word`, unless the table contains a word for which `is_same` holds. Returns that word, if there is
    /// one.
    ///
    /// `write` is called before the word becomes visible, and only if the word seems to be new. It may be called more
    /// than once. Every thread that finds the word also sees what was written before.
    #[inline]
    pub fn insert(
        &self,
        key: u64,
        word: u64,
        write: impl Fn(),
        is_same: impl Fn(u64) -> bool,
    ) -> Option<u64> {
        let home = self.home(key);
        let mut bucket = home;
        loop {
            for slot in &self.buckets[bucket].0 {
                let mut stored = slot.load(Ordering::Acquire);
                if stored == 0 {
                    write();
                    match slot.compare_exchange(0, word, Ordering::AcqRel, Ordering::Acquire) {
                        Ok(_) => return None,
                        // Another thread has taken the slot, perhaps for the same state.
                        Err(other) => stored = other,
                    }
                }
                if is_same(stored) {
                    return Some(stored);
                }
            }

            bucket = self.after(bucket);
            assert!(
                bucket != home,
                "bug: the table of known states filled up before it was grown"
            );
        }
    }

    /// Returns the word for which `is_same` holds, if there is one.
    #[inline]
    pub fn find(&self, key: u64, is_same: impl Fn(u64) -> bool) -> Option<u64> {
        let mut bucket = self.home(key);
        for _ in 0..self.buckets.len() {
            for slot in &self.buckets[bucket].0 {
                match slot.load(Ordering::Acquire) {
                    0 => return None,
                    stored if is_same(stored) => return Some(stored),
                    _ => {}
                }
            }

            bucket = self.after(bucket);
        }
        None
    }

    /// Inserts a word that is not in the table.
    #[inline]
    pub fn put(&self, key: u64, word: u64) {
        self.insert(key, word, || (), |_| false);
    }

    /// Returns all words, sorted by `key`, which must be the key that they were inserted with.
    ///
    /// A word is only ever pushed past full buckets. So buckets can be sorted in stretches that end with a bucket
    /// that is not full: such a stretch contains exactly the words that belong there. The exceptions are words that
    /// were pushed past the end of the table and continue at its start.
    pub fn words_in_order(&self, key: impl Fn(u64) -> u64) -> impl Iterator<Item = u64> {
        // A word in the first stretch whose home bucket lies beyond that stretch has wrapped around from the end of the
        // table. It is sorted together with the last stretch.
        let (first, mut next_bucket) = self.stretch(0);
        let (mut start, mut wrapped): (Vec<_>, Vec<_>) = first
            .into_iter()
            .partition(|&word| self.home(key(word)) < next_bucket);
        start.sort_unstable_by_key(|&word| key(word));

        let buckets = self.buckets.len();
        let rest = std::iter::from_fn(move || {
            if next_bucket == buckets {
                return None;
            }

            let (mut words, end) = self.stretch(next_bucket);
            next_bucket = end;
            if next_bucket == buckets {
                words.append(&mut wrapped);
            }
            words.sort_unstable_by_key(|&word| key(word));
            Some(words)
        });
        start.into_iter().chain(rest.flatten())
    }

    /// Returns the words from the bucket `start` up to the first one that is not full, and the bucket after that.
    fn stretch(&self, start: usize) -> (Vec<u64>, usize) {
        let mut words = Vec::new();
        for bucket in start..self.buckets.len() {
            let before = words.len();
            words.extend(self.words_of(bucket));
            if words.len() - before < WORDS {
                return (words, bucket + 1);
            }
        }
        (words, self.buckets.len())
    }

    fn words_of(&self, bucket: usize) -> impl Iterator<Item = u64> {
        self.buckets[bucket]
            .0
            .iter()
            .map(|slot| slot.load(Ordering::Relaxed))
            .filter(|&word| word != 0)
    }

    /// Removes all words, and changes the number of slots.
    pub fn clear(&mut self, slots: usize) {
        if slots.div_ceil(WORDS) == self.buckets.len() {
            for slot in self.buckets.iter().flat_map(|bucket| &bucket.0) {
                slot.store(0, Ordering::Relaxed);
            }
        } else {
            // Free the old table before the new one is allocated.
            *self = Visited::new(1);
            *self = Visited::new(slots);
        }
    }

    /// Returns all words.
    pub fn words(&self) -> impl Iterator<Item = u64> {
        let words = self.buckets.iter().flat_map(|bucket| &bucket.0);
        words
            .map(|slot| slot.load(Ordering::Relaxed))
            .filter(|&word| word != 0)
    }
}
