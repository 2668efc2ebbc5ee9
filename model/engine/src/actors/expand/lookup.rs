//! The second half of the hot path: finishes a batch of steps, and finds out which of their candidates are new.
//!
//! Each stage first touches the memory that it needs for the whole batch, so that the cache misses overlap.

use std::hint::black_box;
use std::time::Duration;

use super::{Caches, Taken};
use crate::search::candidate::{Candidate, StepId};
use crate::search::known::table_key;
use crate::search::partition::Partition;
use crate::search::worker::{LevelContext, Worker};
use crate::store::records::State;

/// Number of slots for recent candidates. They must fit into the processor's own cache.
const RECENT_SLOTS: usize = 1 << 14;

/// The latest candidates of one thread. Two steps of different actors lead to the same state in either order, so many
/// candidates come again soon, and then need no lookup.
pub(super) struct Recent<const W: usize>(Box<[State<W>]>);

impl<const W: usize> Recent<W> {
    pub fn new() -> Self {
        Recent(vec![[u32::MAX; W]; RECENT_SLOTS].into())
    }

    #[inline]
    fn slot(&mut self, candidate: &Candidate<W>) -> &mut State<W> {
        &mut self.0[(candidate.fingerprint >> 40) as usize % RECENT_SLOTS]
    }

    /// Adds the candidates of a `batch`, and removes from it those that are here already.
    fn sift(&mut self, batch: &mut Vec<Candidate<W>>) {
        let mut touched = 0;
        for candidate in &*batch {
            touched ^= self.slot(candidate)[0];
        }
        black_box(touched);

        // Every candidate is copied, because the processor could not predict a branch.
        let mut kept = 0;
        for position in 0..batch.len() {
            let candidate = batch[position];
            let earlier = std::mem::replace(self.slot(&candidate), candidate.state);
            batch[kept] = candidate;
            kept += usize::from(earlier != candidate.state);
        }
        batch.truncate(kept);
    }
}

impl<const W: usize> Worker<Caches<'_, W>> {
    /// Finishes all taken steps, and adds the states that are new and within the model's boundary.
    pub(super) fn flush(&mut self, level: &LevelContext<W>) {
        let mut batch = std::mem::take(&mut self.cache.batch);
        self.send_messages(level, &mut batch);
        let replies_at_once = self.cache.machine.reductions.replies_at_once;
        if replies_at_once || level.known.symmetric {
            self.touch_cells(&batch);
        }
        if replies_at_once {
            for candidate in &mut batch {
                self.send_replies(level, candidate);
            }
        }
        if level.known.symmetric {
            self.identify_orbits(level, &mut batch);
        }

        // In a distributed search, only the process that owns a fingerprint can tell whether it is new.
        match level.partition {
            Some(partition) => self.ask_owners(level, partition, &batch),
            None => self.insert_all(level, &mut batch),
        }

        batch.clear();
        self.cache.batch = batch;
        level.totals.take_steps(&mut self.tally);
    }

    /// Adds the messages of the taken steps to the cells of their receivers, and checks these steps. Moves the candidates
    /// that need a lookup to the `batch`.
    fn send_messages(&mut self, level: &LevelContext<W>, batch: &mut Vec<Candidate<W>>) {
        let machine = self.cache.machine;
        let mut taken = std::mem::take(&mut self.cache.taken);

        let mut touched = 0;
        for step in &taken {
            for sending in step.sends {
                let cell = step.candidate.state[sending.to as usize];
                touched ^= self.cache.tables.touch_added(cell, sending.bundle);
            }
        }
        black_box(touched);

        for step in &mut taken {
            let Taken {
                candidate,
                sends,
                findings,
            } = step;
            for sending in *sends {
                let to = sending.to as usize;
                let cell = self.cache.tables.add(candidate.state[to], sending.bundle);
                candidate.replace(to, cell.number, cell.delta);
            }

            // A step can violate a property even if it leads to a known state.
            if machine.properties.reads_transitions || level.has_unreported((*findings).into()) {
                self.check_step(level, *candidate, *findings);
            }
            batch.push(*candidate);
        }

        // Each step that leaves the boundary must be found, to be removed from the counts.
        if !machine.has_boundary {
            self.cache.recent.sift(batch);
        }

        taken.clear();
        self.cache.taken = taken;
    }

    /// Records the properties that the step to a `candidate` violates or reaches. `findings` is the bit set of those
    /// that do not read transitions.
    #[inline(never)]
    fn check_step(
        &mut self,
        level: &LevelContext<W>,
        mut candidate: Candidate<W>,
        mut findings: u32,
    ) {
        let machine = self.cache.machine;
        if machine.reductions.replies_at_once {
            self.send_replies(level, &mut candidate);
        }

        if machine.properties.reads_transitions {
            let from = level.known.records.read(candidate.parent);
            let evaluator = &mut self.cache.evaluator;
            findings |= evaluator.of_transition(&from, candidate.via, &candidate.state);
            self.record_property_panic(&candidate);
        }
        if level.has_unreported(findings.into()) {
            self.record_discovery(findings, &candidate);
        }
    }

    /// Answers the messages that only cause replies, as the reduction `replies_at_once` does within each step.
    #[inline]
    fn send_replies(&mut self, level: &LevelContext<W>, candidate: &mut Candidate<W>) {
        let Caches {
            machine, tables, ..
        } = &mut self.cache;
        let from = level.known.records.read(candidate.parent);

        machine.send_replies(&mut candidate.state, &from, |cell, bundle| {
            let next = tables.add(cell, bundle);
            candidate.fingerprint = candidate.fingerprint.wrapping_add(next.delta);
            next.number
        });
    }

    /// Gives each candidate the fingerprint that all its renamings have in common, because they must count as one state.
    /// Exact mode also needs a second fingerprint, `check`, to detect collisions of the first.
    fn identify_orbits(&mut self, level: &LevelContext<W>, batch: &mut [Candidate<W>]) {
        let Caches { machine, orbit, .. } = &mut self.cache;

        let mut touched = 0;
        for candidate in &*batch {
            for &cell in &candidate.state[..machine.actors] {
                let fingerprints = &machine.cells.get(cell).fingerprints;
                touched ^= fingerprints[0] ^ fingerprints[fingerprints.len() - 1];
            }
        }
        black_box(touched);

        for candidate in batch {
            candidate.fingerprint = orbit.fingerprint(*machine, &candidate.state);
            if level.known.exact {
                candidate.check = orbit.check(*machine, &candidate.state);
            }
        }
    }

    /// Reads the cells of all candidates, to bring them into the processor's cache.
    fn touch_cells(&self, batch: &[Candidate<W>]) {
        let machine = self.cache.machine;
        let mut touched = 0;
        for candidate in batch {
            for &cell in &candidate.state[..machine.actors] {
                touched ^= machine.cells.get(cell).local;
            }
        }
        black_box(touched);
    }

    /// Looks up the candidates in the table of known states, and adds those that are new.
    fn insert_all(&mut self, level: &LevelContext<W>, batch: &mut Vec<Candidate<W>>) {
        let known = level.known;
        let mut touched = 0;
        for candidate in &*batch {
            touched ^= known.visited.touch(table_key(candidate.fingerprint));
        }
        if known.exact {
            for candidate in &*batch {
                touched ^= known.touch_similar(candidate.fingerprint);
            }
        }
        black_box(touched);

        batch.retain(|candidate| self.insert(level, candidate));

        // If the search has moved states to disk, a candidate may still be one of those. Counting and checking it is then
        // deferred until the files have been read.
        if level.defers {
            return level.count_words(0, batch.len() as u64);
        }
        let machine = self.cache.machine;
        let changing = || {
            batch
                .iter()
                .filter(|candidate| candidate.via.changes_actor())
        };
        for candidate in changing() {
            for &cell in &candidate.state[..machine.actors] {
                touched ^= u64::from(machine.local_of(cell));
            }
        }
        for candidate in changing() {
            let cells = &candidate.state[..machine.actors];
            touched ^= u64::from(self.cache.evaluator.touch(cells, candidate.via.actor()));
        }
        black_box(touched);
        for candidate in &*batch {
            self.add_new_state(level, candidate);
        }
        level.count_words(batch.len() as u64, 0);
    }

    /// Adds a candidate to the table of known states, unless it is there already, or is beyond the model's boundary.
    /// Returns whether it was added.
    #[inline]
    fn insert(&mut self, level: &LevelContext<W>, candidate: &Candidate<W>) -> bool {
        let Candidate {
            fingerprint,
            check,
            state,
            parent,
            via,
        } = candidate;

        // The boundary is slow to evaluate, so it is only tested for states that are not in the table. Those in the
        // table have passed it before.
        let is_known = || level.known.find(*fingerprint, *check, state).is_some();
        if self.cache.machine.has_boundary && (is_known() || !self.is_within(level, candidate)) {
            return false;
        }

        // Inserting needs a number for the state, but the number is only used up if the state is new. If no number is
        // left, `reserve` has ended the level.
        let Some(number) = level.reserve(&mut self.cursor) else {
            return false;
        };
        let is_new = level
            .known
            .insert(*fingerprint, *check, state, number)
            .is_none();
        if is_new {
            self.cursor.advance();
            level.known.records.link(number, *parent, via.0);
        }
        is_new
    }

    /// Passes the candidates on to the processes that own them, except those that were recently asked for.
    fn ask_owners(
        &mut self,
        level: &LevelContext<W>,
        partition: &Partition<W>,
        batch: &[Candidate<W>],
    ) {
        let mut touched = false;
        for candidate in batch {
            touched ^= partition.was_asked(candidate.fingerprint);
        }
        black_box(touched);

        for candidate in batch {
            if partition.was_asked(candidate.fingerprint) {
                continue;
            }
            if !self.cache.machine.has_boundary || self.is_within(level, candidate) {
                partition.query(&mut self.cache.queries, candidate);
            }
        }
    }

    /// Adds the states that were confirmed to be new. If too many candidates wait for an answer, waits until there are
    /// fewer.
    pub(super) fn wait_for_answers(&mut self, level: &LevelContext<W>, partition: &Partition<W>) {
        loop {
            self.add_confirmed_states(level, partition);
            if !partition.has_too_many_pending() || level.is_paused() {
                return;
            }
            partition.wake();
            std::thread::park_timeout(Duration::from_micros(200));
        }
    }

    /// Adds the states that were confirmed to be new.
    pub(crate) fn add_confirmed_states(
        &mut self,
        level: &LevelContext<W>,
        partition: &Partition<W>,
    ) {
        let records = level.known.records;
        while let Some(fresh) = partition.take_fresh() {
            let fresh_before = self.tally.fresh;
            for candidate in &fresh {
                let Some(number) = level.reserve(&mut self.cursor) else {
                    break;
                };
                records.write(number, &candidate.state, candidate.check);
                records.link(number, candidate.parent, candidate.via.0);
                self.cursor.advance();
                self.add_new_state(level, candidate);
            }
            level.totals.confirm(self.tally.fresh - fresh_before);
        }
    }

    /// Counts a new state, and evaluates the properties on it.
    pub(super) fn add_new_state(&mut self, level: &LevelContext<W>, candidate: &Candidate<W>) {
        let machine = self.cache.machine;
        self.tally.fresh += 1;
        if level.known.symmetric {
            self.cache.orbit.fingerprint(machine, &candidate.state);
            self.tally.full += self.cache.orbit.orbit_size();
        }

        // Only the properties that read what the step has changed are evaluated again. That is valid under symmetry
        // too: a state is stored as it was first reached, so its parent was evaluated with the same names of actors.
        let evaluator = &mut self.cache.evaluator;
        let cells = &candidate.state[..machine.actors];
        let mut findings = if candidate.via == StepId::NEXT_TERM {
            evaluator.of_actors(cells, None, level.reported)
        } else if candidate.via.changes_actor() {
            evaluator.of_actors(cells, Some(candidate.via.actor()), level.reported)
        } else {
            0
        };
        findings |= evaluator.of_state(&candidate.state[..=machine.actors], level.reported);

        self.record_property_panic(candidate);
        if level.has_unreported(findings.into()) {
            self.record_discovery(findings, candidate);
        }
    }

    /// Records a panic in a property, at the candidate that was just evaluated.
    #[inline]
    fn record_property_panic(&mut self, candidate: &Candidate<W>) {
        if let Some(message) = self.cache.evaluator.panic.take() {
            self.record_panic(candidate.last_step(), &message);
        }
    }

    /// Records the step to a candidate as the one that violates or reaches the properties in `findings`.
    #[cold]
    fn record_discovery(&mut self, findings: u32, candidate: &Candidate<W>) {
        // stateright takes no step that leaves the model's boundary, so such a step must not be reported.
        if self.cache.machine.has_boundary {
            let within = self
                .cache
                .evaluator
                .is_within(&candidate.state[..=self.cache.machine.actors]);
            self.record_property_panic(candidate);
            if !within {
                return;
            }
        }
        self.record(findings.into(), &candidate.last_step());
    }

    /// Returns whether the candidate is within the model's boundary. If not, the step is removed from the counts.
    fn is_within(&mut self, level: &LevelContext<W>, candidate: &Candidate<W>) -> bool {
        let machine = self.cache.machine;
        let within = self
            .cache
            .evaluator
            .is_within(&candidate.state[..=machine.actors]);
        self.record_property_panic(candidate);
        if !within {
            self.tally.generated -= 1;
            let parent = level.known.records.read(candidate.parent);
            let kind = machine.kind(&parent[..=machine.actors], candidate.via);
            self.tally.uncount_step(kind);
        }
        within
    }
}
