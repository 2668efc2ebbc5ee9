//! The data that the threads of a search share, and the results that each of them collects.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::api::error::Error;
use crate::search::candidate::LastStep;
use crate::search::facts::{Facts, PropertySet};
use crate::search::known::Known;
use crate::search::partition::Partition;
use crate::search::tally::{Tally, Totals};
use crate::store::records::Cursor;

/// Data that all threads share while they expand one level.
pub(crate) struct LevelContext<'a, const W: usize> {
    pub facts: Facts<'a>,
    pub known: Known<'a, W>,
    /// Properties that were already violated or reached in an earlier level.
    pub reported: PropertySet,
    /// Ranges of states to expand.
    pub units: &'a [Range<u32>],
    /// Index of the next range that no thread has taken yet.
    pub next_unit: AtomicUsize,
    /// Ranges left unfinished by threads that had to pause.
    pub unfinished: Mutex<Vec<Range<u32>>>,
    /// Tells threads to stop after the current state.
    pub pause: AtomicBool,
    pub must_pause: &'a (dyn Fn() -> bool + Sync),
    pub totals: &'a Totals,
    /// Number of words in the table above which threads pause, so that the table can grow.
    pub max_words: u64,
    /// Set when there are no state numbers left.
    pub is_full: AtomicBool,
    /// True if a state that is not in the table may be on disk. It is then counted and checked later.
    pub defers: bool,
    /// Ownership of states, and the queues to the other processes. `None` unless the exploration is distributed.
    pub partition: Option<&'a Partition<W>>,
}

/// State of one thread, kept between levels. It shares no cache line with that of another thread.
#[repr(align(128))]
pub(crate) struct Worker<C> {
    pub cursor: Cursor,
    pub tally: Tally,
    /// Step in this level that violates or reaches each property. Of several, the one with the lowest fingerprint.
    /// One more place after those of the properties holds the step at which the model's code panicked.
    pub found: Vec<Option<LastStep>>,
    /// The [cache](super::space::Space::Cache) for the kind of model.
    pub cache: C,
    /// Memory of `cache`, in bytes.
    pub cache_bytes: usize,
}

impl<const W: usize> LevelContext<'_, W> {
    /// Returns a thread's next free state number. If none is left, ends the level.
    #[inline]
    pub fn reserve(&self, cursor: &mut Cursor) -> Option<u32> {
        let number = self.known.records.reserve(cursor);
        if number.is_none() {
            self.is_full.store(true, Ordering::Relaxed);
            self.pause.store(true, Ordering::Relaxed);
        }
        number
    }

    /// Returns the next range of states to expand, unless a pause is requested.
    pub fn take_unit(&self) -> Option<&Range<u32>> {
        if self.is_paused() {
            return None;
        }
        self.units
            .get(self.next_unit.fetch_add(1, Ordering::Relaxed))
    }

    /// Returns whether a pause is requested.
    #[inline]
    pub fn is_paused(&self) -> bool {
        self.pause.load(Ordering::Relaxed)
    }

    /// Returns the states that were not expanded because of a pause.
    pub fn remaining(&self) -> Vec<Range<u32>> {
        let first_untaken = self.next_unit.load(Ordering::Relaxed).min(self.units.len());
        [&self.unfinished.lock(), &self.units[first_untaken..]].concat()
    }

    /// Returns whether one of these findings was not reported in an earlier level.
    #[inline]
    pub fn has_unreported(&self, findings: PropertySet) -> bool {
        !findings.without(self.reported).is_empty()
    }

    /// Requests a pause if there is a reason. Each thread must call this after every few states.
    pub fn check_limits(&self) {
        if (self.must_pause)() {
            self.pause.store(true, Ordering::Relaxed);
        }
    }

    /// Counts new entries (words) in the table of known states: `states` are known to be new states, and `others` are
    /// not. Requests a pause if the table must grow.
    pub fn count_words(&self, states: u64, others: u64) {
        self.totals.add_words(states, others);
        if self.totals.words() > self.max_words {
            self.pause.store(true, Ordering::Relaxed);
        }
    }

    /// Ends the search with an error.
    pub fn fail(&self, error: Error) {
        self.facts.error.get_or_init(|| error);
        self.pause.store(true, Ordering::Relaxed);
    }
}

impl<C> Worker<C> {
    pub fn new(facts: Facts, cache: C) -> Self {
        Worker {
            cursor: Cursor::default(),
            tally: Tally::new(facts.kinds),
            found: vec![None; facts.properties.count + 1],
            cache,
            cache_bytes: 0,
        }
    }

    /// Adds the results of another thread.
    pub fn absorb(&mut self, other: &mut Self) {
        self.cursor.add_assigned(other.cursor.take());
        self.tally.absorb(&mut other.tally);
        for (best, found) in self.found.iter_mut().zip(&mut other.found) {
            *best = best.take().into_iter().chain(found.take()).min();
        }
    }

    /// Records a step that violates or reaches the given properties.
    #[cold]
    pub fn record(&mut self, findings: PropertySet, last: &LastStep) {
        for (property, best) in self.found.iter_mut().enumerate() {
            if findings.contains(property) && best.as_ref().is_none_or(|best| last < best) {
                *best = Some(last.clone());
            }
        }
    }

    /// Records that the step `last` has panicked with `message`. Of several such steps, the first in their order is kept.
    #[cold]
    pub(crate) fn record_panic(&mut self, mut last: LastStep, message: &str) {
        let Some(best) = self.found.last_mut() else {
            return;
        };
        if best.as_ref().is_none_or(|best| last < *best) {
            last.panic = Some(message.to_owned());
            *best = Some(last);
        }
    }
}
