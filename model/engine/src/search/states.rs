//! The states that a search has found, in memory and on disk.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::binary::{Reader, Writer};
use super::candidate::StepId;
use super::facts::Facts;
use super::frontier::split_into_units;
use super::known::{Fingerprinter, Known, table_key};
use super::path::Hop;
use super::spill::{Deferred, Files};
use crate::api::error::Error;
use crate::api::report::Spilled;
use crate::api::settings::Mode;
use crate::store::records::{NONE, Records, State};
use crate::store::visited::Visited;

/// The table of known states, and what is stored about each of them.
pub(super) struct StateStore<const W: usize> {
    /// True if the table has the number of each state, and all states are kept. Otherwise it has only fingerprints.
    exact: bool,
    symmetric: bool,
    visited: Visited,
    records: Records<W>,
    /// Numbers of the states of all finished levels. Empty unless the store is exact.
    kept: Vec<Range<u32>>,
    /// Files on disk, if spilling is enabled.
    files: Option<Files>,
}

/// Reading states.
impl<const W: usize> StateStore<W> {
    /// Creates an empty store, whose table has this many slots.
    pub fn new(facts: Facts, mode: Mode, slots: usize) -> Self {
        let exact = mode == Mode::Exact && !facts.needs_steps;
        let symmetric = facts.symmetry > 1;
        let keeps_steps = !exact;

        StateStore {
            exact,
            symmetric,
            visited: Visited::new(slots),
            records: Records::new(keeps_steps, exact && symmetric),
            kept: Vec::new(),
            files: None,
        }
    }

    pub fn is_exact(&self) -> bool {
        self.exact
    }

    /// Returns the view through which threads look up and insert states.
    pub fn known(&self) -> Known<'_, W> {
        Known {
            visited: &self.visited,
            records: &self.records,
            exact: self.exact,
            symmetric: self.symmetric,
        }
    }

    pub fn read(&self, number: u32) -> State<W> {
        self.records.read(number)
    }

    /// Returns the numbers of the states of all finished levels, if the store is exact.
    pub fn kept(&self) -> &[Range<u32>] {
        &self.kept
    }

    /// Returns the lowest number that no thread has reserved yet.
    pub fn next_number(&self) -> u32 {
        self.records.numbers()
    }

    /// Returns the path to a state. `depth` is the current depth of the search.
    pub fn path(&self, number: u32, depth: u32) -> Result<Vec<Hop>, Error> {
        let skipped = 0;
        self.path_prefix(number, skipped, depth)
    }

    /// Returns the path to a state, without its last `skipped` hops. `depth` is the current depth of the search.
    pub fn path_prefix(
        &self,
        mut number: u32,
        skipped: u32,
        depth: u32,
    ) -> Result<Vec<Hop>, Error> {
        let mut hops = Vec::new();

        // The loop is bounded, because damaged files could contain a cycle.
        for position in 0..=depth + 1 {
            if number == NONE {
                hops.reverse();
                return Ok(hops);
            }

            let (parent, via) = self.known().predecessor(number)?;
            if position >= skipped {
                hops.push(match via {
                    Some(via) => Hop::Via(StepId(via)),
                    None => Hop::To(self.read(number).to_vec()),
                });
            }
            number = parent;
        }

        Err(Error::Unconfirmed(
            "its stored path is longer than the search was deep".into(),
        ))
    }
}

/// Memory.
impl<const W: usize> StateStore<W> {
    /// Returns the memory of the store, including what it takes to look up states on disk.
    pub fn bytes(&self) -> usize {
        let to_resolve = self
            .files
            .as_ref()
            .map_or(0, |files| files.bytes_to_resolve(self.next_number()));
        Visited::bytes(self.slots()) + self.records.bytes() + to_resolve
    }

    /// Returns the size of the table.
    pub fn slots(&self) -> usize {
        self.visited.slots()
    }

    /// Ends a level that has `found` these states. An exact store keeps all states. Any other frees those below
    /// `first_needed`.
    pub fn end_level(&mut self, found: &[Range<u32>], first_needed: u32) {
        if self.exact {
            self.kept.extend_from_slice(found);
        } else {
            self.records.forget_below(first_needed);
        }
    }

    /// Moves the fingerprints to a table with this many slots. Only for a store that is not exact.
    pub fn rehash(&mut self, slots: usize) {
        let old = std::mem::replace(&mut self.visited, Visited::new(slots));
        old.words()
            .for_each(|word| self.visited.put(table_key(word), word));
    }

    /// Replaces the table by an empty one with this many slots.
    pub fn clear_table(&mut self, slots: usize) {
        self.visited.clear(slots);
    }

    /// Fills the empty table of an exact store from the stored `states`.
    pub fn refill<'f>(
        &self,
        states: &[Range<u32>],
        threads: usize,
        fingerprinter: impl Fn() -> Fingerprinter<'f, W> + Sync,
    ) {
        let units = split_into_units(states);
        let next_unit = AtomicUsize::new(0);
        let work = || {
            let mut fingerprint = fingerprinter();
            while let Some(unit) = units.get(next_unit.fetch_add(1, Ordering::Relaxed)) {
                self.known().refill(&mut fingerprint, unit.clone());
            }
        };

        std::thread::scope(|scope| {
            for _ in 1..threads {
                scope.spawn(work);
            }
            work();
        });
    }
}

/// The disk. The module `spill` explains how it is used.
impl<const W: usize> StateStore<W> {
    /// Allows the store to move to a new directory inside `base`.
    pub fn allow_spill(&mut self, base: &Path) -> Result<(), Error> {
        self.files = Some(Files::create(base).map_err(|error| Error::spill(base, &error))?);
        Ok(())
    }

    pub fn can_spill(&self) -> bool {
        self.files.is_some()
    }

    /// Returns whether fingerprints are on disk. If so, a state that is not in the table may still be known.
    pub fn defers(&self) -> bool {
        self.files.as_ref().is_some_and(Files::defers)
    }

    pub fn spilled(&self) -> Option<Spilled> {
        self.files.as_ref().map(Files::counts)
    }

    /// Writes the table to disk. The states that this level has `found` so far are known to be new.
    pub fn spill_table(&mut self, found: Vec<Range<u32>>) -> Result<(), Error> {
        let files = self.files.as_mut().expect("spilling is allowed");
        files.spill(
            self.visited.words_in_order(table_key),
            found,
            self.records.numbers(),
        )
    }

    /// Looks up on disk the states that were not in the table. Returns the numbers of those that are new.
    pub fn resolve(
        &mut self,
        states: Vec<Range<u32>>,
        mut fingerprint: Fingerprinter<W>,
    ) -> Result<Vec<u32>, Error> {
        let mut deferred = Vec::with_capacity(states.iter().map(Range::len).sum());
        for number in states.into_iter().flatten() {
            let word = fingerprint(&self.records.read(number)).max(1);
            deferred.push(Deferred {
                key: table_key(word),
                number,
            });
        }

        let files = self.files.as_mut().expect("runs exist");
        files.resolve(deferred, self.records.numbers())
    }

    /// Removes and returns the states that `spill_table` and `resolve` have confirmed as new in this level.
    pub fn take_confirmed(&mut self) -> Vec<Range<u32>> {
        self.files.as_mut().map_or_default(Files::take_confirmed)
    }

    /// Moves the parents and steps of the states below `number` to disk, once the table has moved there.
    pub fn spill_links(&mut self, number: u32) -> Result<(), Error> {
        match &mut self.files {
            Some(files) => files.spill_links(&mut self.records, number),
            None => Ok(()),
        }
    }
}

/// Checkpoints.
impl<const W: usize> StateStore<W> {
    /// Writes the `needed` states, the links of all states, and the table.
    pub fn save(&self, to: &mut Writer, needed: &[Range<u32>]) -> io::Result<()> {
        let records = &self.records;
        let needed = needed.iter().cloned().flatten();
        to.put_all(
            needed.map(|number| (number, records.read(number).to_vec(), records.check(number))),
        )?;
        to.put_all((0..records.numbers()).map(|number| records.link_of(number)))?;

        // An exact store writes an empty list here, because its table is rebuilt from the states.
        let words = self.visited.words().take_while(|_| !self.exact);
        to.put_all(words.map(u64::to_le_bytes))
    }

    /// Reads what `save` wrote into a new store. `kept` and `next_number` are the values of the saved store, and
    /// `words` is the number of used slots in its table. An exact store must be [refilled](StateStore::refill)
    /// afterwards.
    pub fn restore(
        &mut self,
        from: &mut Reader,
        kept: Vec<Range<u32>>,
        next_number: u32,
        words: u64,
    ) -> io::Result<()> {
        self.kept = kept;
        self.records.number_from(next_number);
        from.get_all(|(number, state, check): (u32, Vec<u32>, u64)| {
            let state = state[..].try_into().map_err(io::Error::other)?;
            self.records.restore(number, state, check);
            Ok(())
        })?;

        let mut number = 0;
        from.get_each(|(parent, via)| {
            self.records.restore_link(number, parent, via);
            number += 1;
        })?;

        // The new table starts at most half full.
        let slots = usize::try_from(words * 2).map_err(io::Error::other)?;
        self.visited = Visited::new(slots.max(self.slots()));
        from.get_each(|bytes| {
            let word = u64::from_le_bytes(bytes);
            self.visited.put(table_key(word), word);
        })
    }
}
