//! Keeps room in the table of known states: grows it, or moves it to disk when memory is limited.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::{Search, split};
use crate::api::error::Error;
use crate::api::report::Limit;
use crate::search::liveness::DECISION_BYTES;
use crate::store::visited::Visited;

/// Initial number of slots in the table of known states. Many threads need more: see [`min_slots`].
const INITIAL_SLOTS: usize = 1 << 15;
/// Maximum number of entries that a thread inserts between two checks of how full the table is.
const THREAD_MARGIN: usize = 1024;

impl<const W: usize, C: Send + Sync> Search<'_, W, C> {
    pub fn bytes(&self) -> usize {
        self.bytes_to_resolve()
            + self.bytes_of_threads
            + self.space.bytes()
            + self.goals.bytes() / size_of::<u64>() * (size_of::<u64>() + DECISION_BYTES)
            + size_of_val(&self.levels[..])
            + self.records.bytes()
            + Visited::bytes(self.visited.slots())
    }

    /// Returns how many words the table may hold before it grows: 4/5 of its slots, minus a margin for each thread.
    pub fn max_words(&self) -> u64 {
        let slots = self
            .settings
            .spill
            .as_ref()
            .map_or(usize::MAX, |spill| spill.slots_max);
        let slots = slots.min(self.visited.slots());
        (slots / 5 * 4).saturating_sub(self.settings.threads * THREAD_MARGIN) as u64
    }

    /// Returns whether the table may take more words before it grows.
    pub fn has_room(&self) -> bool {
        self.totals.words() <= self.max_words()
    }

    /// Makes room for more states if the table is nearly full. Grows the table or moves it to disk. If neither is
    /// possible, stops the search with [`Limit::Memory`].
    pub fn make_room(&mut self) -> Result<(), Error> {
        self.bytes_of_threads = self
            .workers
            .iter()
            .map(|worker| worker.cache_bytes + worker.log.bytes())
            .sum();
        self.peak_bytes = self.peak_bytes.max(self.bytes());
        if self.has_room() {
            return Ok(());
        }
        let (old, slots) = (self.visited.slots(), self.next_slots());
        let extra = Visited::bytes(slots) - if self.exact { Visited::bytes(old) } else { 0 };
        let is_capped = self
            .settings
            .spill
            .as_ref()
            .is_some_and(|spill| slots > spill.slots_max);
        if is_capped
            || self
                .settings
                .max_memory
                .is_some_and(|max| self.bytes() + extra > max)
        {
            if self.can_spill() {
                return self.spill_table();
            }
            self.limit = Some(Limit::Memory);
            return Ok(());
        }
        self.grow();
        Ok(())
    }

    fn next_slots(&self) -> usize {
        // Small tables grow by a larger factor. Large ones grow less, because unused slots cost memory too.
        match self.visited.slots() {
            old @ 0..=0x4_0000 => old * 8,
            old @ 0x4_0001..=0x3f_ffff => old * 4,
            old @ 0x40_0000..=0x3ff_ffff => old * 2,
            old => old / 2 * 3,
        }
    }

    /// Returns the number of slots with which all tables together use 7/8 of the memory limit. The other tables can
    /// grow into the rest. Never more than the current number of slots.
    pub fn slots_that_fit(&self) -> usize {
        let beside = self.bytes() - Visited::bytes(self.visited.slots());
        let most = self.settings.max_memory.unwrap_or(usize::MAX) / 8 * 7;
        let slots = most.saturating_sub(beside) / Visited::bytes(1);
        slots.clamp(min_slots(self.settings.threads), self.visited.slots())
    }

    /// Grows the table of known states.
    pub fn grow(&mut self) {
        let slots = self.next_slots();
        if self.exact {
            // The table can be rebuilt from the states, so the old one is freed first.
            self.visited = Visited::new(1);
            self.visited = Visited::new(slots);
            self.refill();
        } else {
            let old = std::mem::replace(&mut self.visited, Visited::new(slots));
            self.peak_bytes = self
                .peak_bytes
                .max(self.bytes() + Visited::bytes(old.slots()));
            old.words().for_each(|word| {
                self.visited
                    .put(crate::search::fingerprint::table_key(word), word)
            });
        }
    }

    /// Returns the numbers of all states, level by level. Only for exact mode.
    pub fn all_states(&self) -> Vec<Range<u32>> {
        let now = self
            .workers
            .iter()
            .flat_map(|worker| worker.cursor.assigned());
        self.all.iter().cloned().chain(now).collect()
    }

    /// Fills the empty table of known states again, from the states themselves. Only for exact mode, which stores them
    /// all.
    pub fn refill(&self) {
        let units = split(&self.all_states());
        let next = AtomicUsize::new(0);
        let work = || {
            let mut fingerprint = self.space.fingerprinter();
            while let Some(unit) = units.get(next.fetch_add(1, Ordering::Relaxed)) {
                self.known().refill(&mut fingerprint, unit.clone());
            }
        };
        std::thread::scope(|scope| {
            for _ in 1..self.settings.threads {
                scope.spawn(work);
            }
            work();
        });
    }
}

/// Returns the minimum number of slots in the table of known states: enough for the margins of all threads.
pub(crate) fn min_slots(threads: usize) -> usize {
    INITIAL_SLOTS.max(2 * THREAD_MARGIN * threads)
}
