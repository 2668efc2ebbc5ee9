//! What the threads of a search share, and what each of them collects.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::api::error::Error;
use crate::search::candidate::LastStep;
use crate::search::known::Known;
use crate::search::liveness::EdgeLog;
use crate::search::partition::Partition;
use crate::search::space::Facts;
use crate::search::tally::{Tally, Totals};
use crate::store::chunks::Chunks;
use crate::store::records::Cursor;

/// Data that all threads share while they expand one level.
pub(crate) struct Level<'a, const W: usize> {
    pub facts: Facts<'a>,
    pub known: Known<'a, W>,
    /// Bit set of the liveness goals that each state meets.
    pub goals: &'a Chunks<AtomicU64>,
    /// Bit set of the properties that were already violated or reached in an earlier level.
    pub reported: u64,
    /// Ranges of states to expand.
    pub units: &'a [Range<u32>],
    /// Index of the next range that no thread has taken yet.
    pub next_unit: AtomicUsize,
    /// Ranges left unfinished by threads that had to pause.
    pub left: Mutex<Vec<Range<u32>>>,
    /// Tells threads to stop after the current state.
    pub pause: AtomicBool,
    pub must_pause: &'a (dyn Fn() -> bool + Sync),
    /// True if the new states are too deep to be expanded.
    pub is_last: bool,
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
    pub log: EdgeLog,
    /// The [cache](super::space::Space::Cache) for the kind of model.
    pub own: C,
    /// Memory of `own`, in bytes.
    pub cache_bytes: usize,
}

impl<const W: usize> Level<'_, W> {
    /// Returns a thread's next free state number. If none is left, ends the level.
    #[inline]
    pub fn reserve(&self, cursor: &mut Cursor) -> Option<u32> {
        let at = self.known.records.reserve(cursor);
        if at.is_none() {
            self.is_full.store(true, Ordering::Relaxed);
            self.pause.store(true, Ordering::Relaxed);
        }
        at
    }

    /// Returns the process that owns this fingerprint, if it is another one.
    #[inline]
    pub fn remote_owner(&self, fingerprint: u64) -> Option<(&Partition<W>, usize)> {
        self.partition
            .and_then(|partition| Some((partition, partition.remote_owner(fingerprint)?)))
    }

    /// Returns the next range of states to expand, unless a pause is requested.
    pub fn take_unit(&self) -> Option<&Range<u32>> {
        let goes_on = !self.pause.load(Ordering::Relaxed);
        goes_on.then(|| {
            self.units
                .get(self.next_unit.fetch_add(1, Ordering::Relaxed))
        })?
    }

    /// Requests a pause if there is a reason. Each thread must call this after every few states.
    pub fn look_around(&self) {
        if (self.must_pause)() {
            self.pause.store(true, Ordering::Relaxed);
        }
    }

    /// Counts new states, and other new words in the table. Requests a pause if it must grow.
    pub fn count_words(&self, states: u64, others: u64) {
        self.totals.claimed.fetch_add(states, Ordering::Relaxed);
        self.totals.other_words.fetch_add(others, Ordering::Relaxed);
        if self.totals.words() > self.max_words {
            self.pause.store(true, Ordering::Relaxed);
        }
    }

    /// Stores which goals a new state meets.
    #[inline]
    pub fn set_goals(&self, at: u32, findings: u64) {
        if self.facts.properties.goals != 0 {
            self.goals.make(at).store(findings, Ordering::Relaxed);
        }
    }

    /// Returns whether the steps of a state belong in the state graph. `eventually` needs none after its goal.
    #[inline]
    pub fn needs_edges(&self, at: u32) -> bool {
        let (all, eventually) = (
            self.facts.properties.goals,
            self.facts.properties.eventually,
        );
        all != 0 && all & !(eventually & self.goals.get(at).load(Ordering::Relaxed)) != 0
    }

    /// Ends the search with an error.
    pub fn fail(&self, error: Error) {
        self.facts.error.get_or_init(|| error);
        self.pause.store(true, Ordering::Relaxed);
    }
}

impl<C> Worker<C> {
    pub fn new(facts: Facts, own: C) -> Self {
        let (tally, found) = (
            Tally::new(facts.kinds.len()),
            vec![None; facts.properties.count + 1],
        );
        Worker {
            cursor: Cursor::default(),
            tally,
            found,
            log: EdgeLog::default(),
            own,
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

    /// Records a step that violates or reaches the properties in a bit set.
    #[cold]
    pub fn record(&mut self, findings: u64, last: &LastStep) {
        for (at, best) in self.found.iter_mut().enumerate() {
            if findings >> at & 1 == 1 && best.as_ref().is_none_or(|best| last < best) {
                *best = Some(last.clone());
            }
        }
    }

    #[cold]
    pub fn record_panic(&mut self, mut last: LastStep, message: &str) {
        if let Some(best) = self
            .found
            .last_mut()
            .filter(|best| best.as_ref().is_none_or(|best| last < *best))
        {
            last.panic = Some(message.to_owned());
            *best = Some(last);
        }
    }
}
