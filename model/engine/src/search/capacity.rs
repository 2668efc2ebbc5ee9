//! Keeps room in the table of known states: grows it, or moves it to disk when memory is limited.

use super::Search;
use super::frontier::split_into_units;
use super::tally::Totals;
use crate::api::error::Error;
use crate::api::report::Limit;
use crate::store::visited::Visited;

/// Initial number of slots in the table of known states. Many threads need more: see [`min_slots`].
const INITIAL_SLOTS: usize = 1 << 15;
/// Maximum number of entries that a thread inserts between two checks of how full the table is.
const THREAD_MARGIN: usize = 1024;

impl<const W: usize, C: Send + Sync> Search<'_, W, C> {
    /// Returns the memory of the search and of the model's tables, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.states.bytes()
            + self.pool.bytes()
            + self.space.bytes()
            + size_of_val(self.levels.finished())
    }

    pub(super) fn is_out_of_memory(&self) -> bool {
        self.settings
            .max_memory
            .is_some_and(|max| self.bytes() >= max)
    }

    /// Returns how many words the table may hold before it grows: 4/5 of its slots, minus a margin for each thread.
    pub(super) fn max_words(&self) -> u64 {
        let slots = self.states.slots().min(self.max_slots());
        (slots / 5 * 4).saturating_sub(self.settings.threads * THREAD_MARGIN) as u64
    }

    /// Returns the size that the table must not exceed, whatever the memory limit is.
    fn max_slots(&self) -> usize {
        self.settings
            .spill
            .as_ref()
            .map_or(usize::MAX, |spill| spill.slots_max)
    }

    /// Returns whether the table may take more words before it grows.
    pub(super) fn has_room(&self) -> bool {
        self.totals.words() <= self.max_words()
    }

    /// Makes room for more states if the table is nearly full. Grows the table or moves it to disk. If neither is
    /// possible, stops the search with [`Limit::Memory`].
    pub(super) fn make_room(&mut self) -> Result<(), Error> {
        self.pool.measure();
        self.limits.note_bytes(self.bytes());
        if self.has_room() {
            return Ok(());
        }

        if self.can_grow() {
            self.grow();
        } else if self.states.can_spill() {
            self.spill_table()?;
        } else {
            self.limits.set(Some(Limit::Memory));
        }
        Ok(())
    }

    fn can_grow(&self) -> bool {
        let new_slots = self.next_slots();
        new_slots <= self.max_slots() && new_slots <= self.affordable_slots()
    }

    /// Returns the size of the largest new table that the memory limit allows.
    fn affordable_slots(&self) -> usize {
        let limit = self.settings.max_memory.unwrap_or(usize::MAX);
        let mut used = self.bytes();
        // An exact store frees its old table first. Any other needs both for a moment.
        if self.states.is_exact() {
            used -= Visited::bytes(self.states.slots());
        }
        limit.saturating_sub(used) / Visited::bytes(1)
    }

    /// Returns the size to which the table grows next.
    fn next_slots(&self) -> usize {
        let old_slots = self.states.slots();
        let wanted = grown_slots(old_slots);
        if self.states.is_exact() || self.states.can_spill() {
            return wanted;
        }

        // This is the last size that the memory limit allows. Two fifths of the free memory go to additional slots. The
        // states that fill them need the rest: for their links, for the wider levels, and in the model's tables.
        let free = self.affordable_slots();
        let last = free.min(old_slots + free / 5 * 2);
        if last >= 2 * wanted {
            return wanted;
        }

        // Go there in one step, because there would be no room for both tables in a second one. A very small step is
        // not worth its time.
        last.max(old_slots + old_slots / 8)
    }

    /// Grows the table of known states.
    pub(super) fn grow(&mut self) {
        let old_slots = self.states.slots();
        let new_slots = self.next_slots();
        if self.states.is_exact() {
            self.states.clear_table(new_slots);
            self.refill();
        } else {
            self.states.rehash(new_slots);
            self.limits
                .note_bytes(self.bytes() + Visited::bytes(old_slots));
        }
    }

    /// Fills the empty table of an exact store again, from the states themselves.
    pub(super) fn refill(&self) {
        let space = self.space;
        self.states
            .refill(&self.all_states(), self.settings.threads, || {
                space.fingerprinter()
            });
    }

    /// Writes the table to disk, and continues with an empty one.
    pub(super) fn spill_table(&mut self) -> Result<(), Error> {
        self.resolve_deferred()?;
        let found = split_into_units(&self.pool.take_found());
        self.states.spill_table(found)?;
        self.limits.note_bytes(self.bytes());

        self.states.clear_table(self.slots_that_fit());
        self.totals = Totals::new(self.totals.counts(), 0);

        if self.is_out_of_memory() {
            self.limits.reach(Limit::Memory);
        }
        Ok(())
    }

    /// Returns the number of slots with which all tables together use 7/8 of the memory limit. The other tables can
    /// grow into the rest. Never more than the current number of slots.
    fn slots_that_fit(&self) -> usize {
        let other_tables = self.bytes() - Visited::bytes(self.states.slots());
        let budget = self.settings.max_memory.unwrap_or(usize::MAX) / 8 * 7;
        let slots = budget.saturating_sub(other_tables) / Visited::bytes(1);
        slots.clamp(min_slots(self.settings.threads), self.states.slots())
    }

    /// Looks up on disk the states that were not found in memory. Those that are new are counted, checked, and added to
    /// the next level.
    pub(super) fn resolve_deferred(&mut self) -> Result<(), Error> {
        if !self.states.defers() {
            return Ok(());
        }

        self.limits.note_bytes(self.bytes());
        let deferred = self.pool.take_found();
        let new = self.states.resolve(deferred, self.space.fingerprinter())?;

        // Each thread checks an equal part of the new states.
        self.with_level(&[], None, |search, workers, level| {
            let part_size = new.len().div_ceil(workers.len()).max(1);
            std::thread::scope(|scope| {
                for (worker, part) in workers.iter_mut().zip(new.chunks(part_size)) {
                    let check = move || search.space.add_deferred(worker, level, part);
                    scope.spawn(move || search.guard(level, check));
                }
            });
        });
        self.totals.confirm(new.len() as u64);
        Ok(())
    }
}

/// Returns the size to which a table grows. Small tables grow by a larger factor. Large ones grow less, because unused
/// slots cost memory too.
fn grown_slots(slots: usize) -> usize {
    match slots {
        0..=0x4_0000 => slots * 8,
        0x4_0001..=0x3f_ffff => slots * 4,
        0x40_0000..=0x3ff_ffff => slots * 2,
        _ => slots / 2 * 3,
    }
}

/// Returns the minimum number of slots in the table of known states: enough for the margins of all threads.
pub(crate) fn min_slots(threads: usize) -> usize {
    INITIAL_SLOTS.max(2 * THREAD_MARGIN * threads)
}
