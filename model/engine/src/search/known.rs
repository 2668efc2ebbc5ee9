//! Decides whether a state is new.
//!
//! In exact mode, a word in the table holds the number of a state and half of its fingerprint. If that half matches,
//! the states themselves are compared, or with symmetry their check fingerprints. In fingerprint mode, a word is the
//! fingerprint.

use std::ops::Range;

use crate::api::error::Error;
use crate::store::records::{Predecessor, Records, State};
use crate::store::visited::Visited;

/// Function that returns the fingerprint of a stored state.
pub(crate) type Fingerprinter<'a, const W: usize> = Box<dyn FnMut(&State<W>) -> u64 + 'a>;

/// The table of known states, with what is needed to compare them.
#[derive(Clone, Copy)]
pub(crate) struct Known<'a, const W: usize> {
    pub visited: &'a Visited,
    pub records: &'a Records<W>,
    /// True if states are compared, and not only their fingerprints.
    pub exact: bool,
    pub symmetric: bool,
}

/// Converts a fingerprint to a key for the table. A minimum of several fingerprints is not uniformly distributed;
/// multiplying it by an odd number spreads it over the table.
#[inline]
pub(crate) fn table_key(fingerprint: u64) -> u64 {
    fingerprint.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// Returns the low half of the fingerprint, in the high half of a word. Exact mode stores it, to rule out most of the
/// other states in a bucket without reading them.
#[inline]
fn tag(fingerprint: u64) -> u64 {
    fingerprint << 32
}

/// Returns whether a `word` of exact mode has the tag of this fingerprint.
#[inline]
fn has_tag(word: u64, fingerprint: u64) -> bool {
    (word ^ tag(fingerprint)) >> 32 == 0
}

/// Returns the number of the state in a word of exact mode.
#[inline]
#[expect(
    clippy::cast_possible_truncation,
    reason = "the low half is the number"
)]
fn number_in(word: u64) -> u32 {
    (word as u32).wrapping_sub(1)
}

impl<const W: usize> Known<'_, W> {
    /// Inserts a state under the number `number`, unless it is known. Returns `None` if it was new, and otherwise its
    /// number, which is only meaningful in exact mode.
    #[inline]
    pub fn insert(
        &self,
        fingerprint: u64,
        check: u64,
        state: &State<W>,
        number: u32,
    ) -> Option<u32> {
        // Most candidates are known, so the state is written only when a free slot was found. It is written before
        // its word becomes visible.
        let write = || self.records.write(number, state, check);

        let known = if self.exact {
            // `number` is never NONE, so the word is never 0.
            let word = tag(fingerprint) | u64::from(number + 1);
            self.visited
                .insert(table_key(fingerprint), word, write, |stored| {
                    self.is_same(stored, fingerprint, check, state)
                })
        } else {
            // The word 0 marks an empty slot, so the fingerprint 0 is stored as 1.
            let word = fingerprint.max(1);
            self.visited
                .insert(table_key(fingerprint), word, write, |stored| stored == word)
        };
        known.map(number_in)
    }

    /// Returns the parent of a state, and the step from there if it is stored.
    pub fn predecessor(&self, number: u32) -> Result<Predecessor, Error> {
        self.records
            .predecessor(number)
            .map_err(|(path, error)| Error::spill(path, &error))
    }

    /// Returns the same as `insert`, without inserting.
    #[inline]
    pub fn find(&self, fingerprint: u64, check: u64, state: &State<W>) -> Option<u32> {
        let is_same = |stored| {
            if self.exact {
                self.is_same(stored, fingerprint, check, state)
            } else {
                stored == fingerprint.max(1)
            }
        };
        self.visited
            .find(table_key(fingerprint), is_same)
            .map(number_in)
    }

    /// Reads the stored state that a candidate with this fingerprint will be compared with, if there is one, to bring it
    /// into the cache. Only for exact mode.
    #[inline]
    pub fn touch_similar(&self, fingerprint: u64) -> u64 {
        let is_similar = |stored| has_tag(stored, fingerprint);
        match self.visited.find(table_key(fingerprint), is_similar) {
            Some(word) if self.symmetric => self.records.check(number_in(word)),
            Some(word) => self.records.read(number_in(word))[0].into(),
            None => 0,
        }
    }

    #[inline]
    fn is_same(&self, stored: u64, fingerprint: u64, check: u64, state: &State<W>) -> bool {
        if !has_tag(stored, fingerprint) {
            return false;
        }

        let other = number_in(stored);
        if self.symmetric {
            self.records.check(other) == check
        } else {
            self.records.equals(other, state)
        }
    }

    /// Inserts the stored states with these numbers into the table, without looking for duplicates. Rebuilds the table
    /// in exact mode.
    pub fn refill(&self, fingerprint_of: &mut Fingerprinter<W>, range: Range<u32>) {
        let mut entries = Vec::with_capacity(range.len());
        for number in range {
            let fingerprint = fingerprint_of(&self.records.read(number));
            entries.push((
                table_key(fingerprint),
                tag(fingerprint) | u64::from(number + 1),
            ));
        }

        // Read all buckets first, so that their cache misses overlap.
        let mut touched = 0;
        for &(key, _) in &entries {
            touched ^= self.visited.touch(key);
        }
        std::hint::black_box(touched);

        for (key, word) in entries {
            self.visited.put(key, word);
        }
    }
}
