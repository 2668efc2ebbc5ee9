//! The hot path: expands states, and finds out which of their successors are new.
//!
//! A thread reads the rows of a state's cells. Each step gives a candidate: the next state and its fingerprint,
//! computed with a few additions. Candidates are collected, and looked up in batches. Both for cells and for
//! candidates, memory is touched for the whole batch first, so that cache misses overlap instead of adding up.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::api::error::Error;
use crate::compile::machine::{Machine, ReactionResult, Step};
use crate::panics::catch;
use crate::search::cache::{CachedCell, ThreadCache};
use crate::search::candidate::{Candidate, LastStep, StepId};
use crate::search::evaluator::Evaluator;
use crate::search::fingerprint::{OrbitFingerprints, fingerprint, table_key};
use crate::search::known::Known;
use crate::search::partition::{Partition, Queries};
use crate::search::tally::{Tally, Totals};
use crate::store::interner::MixHasher;
use crate::store::records::{Cursor, NONE, State};

/// Number of queued candidates at which a thread looks them up in the table of known states.
const BATCH: usize = 256;
/// Number of states that are expanded as one batch, so that their cache misses overlap.
const BLOCK: u32 = 16;

/// Data that all threads share while they expand one level.
pub(crate) struct Level<'a, const W: usize> {
    pub machine: Machine<'a>,
    pub known: Known<'a, W>,
    pub has_boundary: bool,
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

/// The state that is being expanded.
struct Source<'s, const W: usize> {
    state: &'s State<W>,
    cells: &'s [CachedCell<'s>],
    global_fingerprint: u64,
    fingerprint: u64,
    at: u32,
}

/// State of one thread, kept between levels.
pub(crate) struct Worker<'m, const W: usize> {
    pub cursor: Cursor,
    batch: Vec<Candidate<W>>,
    /// Candidates that other processes must look up.
    pub queries: Queries<W>,
    cache: ThreadCache<'m>,
    evaluator: Evaluator<'m>,
    orbit: OrbitFingerprints,
    /// Number of times that the action counts of each `Summary` still have to be added to the statistics.
    visits: Vec<u64>,
    /// Visits of summaries that depend on the budgets left, by summary and global state.
    special_visits: HashMap<u64, SpecialVisits, BuildHasherDefault<MixHasher>>,
    pub tally: Tally,
    /// Step in this level that violates or reaches each property. Of several, the one with the lowest fingerprint.
    /// One more place after those of the properties holds the step at which the model's code panicked.
    pub found: Vec<Option<LastStep>>,
    /// Result of memory reads that only fill the cache. Storing it keeps the compiler from removing them.
    pub touched: u64,
}

impl<const W: usize> Level<'_, W> {
    /// Returns a thread's next free state number. If none is left, ends the level.
    #[inline]
    fn reserve(&self, cursor: &mut Cursor) -> Option<u32> {
        let at = self.known.records.reserve(cursor);
        if at.is_none() {
            self.is_full.store(true, Ordering::Relaxed);
            self.pause.store(true, Ordering::Relaxed);
        }
        at
    }

    /// Returns the process that owns this fingerprint, if it is another one.
    #[inline]
    fn remote_owner(&self, fingerprint: u64) -> Option<(&Partition<W>, usize)> {
        self.partition.and_then(|partition| Some((partition, partition.remote_owner(fingerprint)?)))
    }
}

/// Size limit of `special_visits`. Above it, the entries are added to the statistics and removed.
const SPECIAL_VISITS_MAX: usize = 1 << 12;

/// Number of expanded states that have one summary and one global state in common.
struct SpecialVisits {
    summary: u32,
    global: u32,
    count: u64,
    /// Reaction in which the actor's code panics in these states.
    panic: Option<u32>,
}

impl<'m, const W: usize> Worker<'m, W> {
    pub fn new(machine: Machine<'m>) -> Self {
        Worker {
            cursor: Cursor::default(),
            batch: Vec::with_capacity(2 * BATCH),
            queries: Queries::default(),
            cache: ThreadCache::new(machine),
            evaluator: Evaluator::new(machine),
            orbit: OrbitFingerprints::new(machine),
            visits: Vec::new(),
            special_visits: HashMap::default(),
            tally: Tally::new(machine.kinds.len()),
            found: vec![None; machine.properties.count + 1],
            touched: 0,
        }
    }

    /// Returns the properties that the initial state violates or reaches, as a bit set, or `None` if the state is
    /// outside the model's boundary.
    ///
    /// A panic in a property is an error here, because there is no path to report.
    pub fn evaluate_initial(&mut self, machine: Machine, state: &[u32]) -> Option<u32> {
        let findings = (!machine.has_boundary || self.evaluator.is_within(state)).then(|| {
            let mut findings = machine.globals.get(state[machine.actors]).findings;
            for cell in state[..machine.actors].iter().map(|&cell| machine.cells.get(cell)) {
                findings |= machine.locals.get(cell.local).findings;
                machine.messages(cell).iter().for_each(|&at| findings |= machine.envelopes.get(at).findings);
            }
            findings
                | self.evaluator.of_actors(&state[..machine.actors], None)
                | self.evaluator.of_state(state)
        });
        if let Some(panic) = self.evaluator.panic.take() {
            machine.record_error(Error::Panicked(panic));
        }
        findings
    }

    /// Returns the memory of this thread's cache, in bytes.
    pub fn bytes(&self) -> usize {
        self.cache.bytes()
    }

    /// Adds the results of another thread.
    pub fn absorb(&mut self, other: &mut Worker<'m, W>) {
        self.cursor.add_assigned(other.cursor.take());
        self.tally.absorb(&mut other.tally);
        for (best, found) in self.found.iter_mut().zip(&mut other.found) {
            *best = best.take().into_iter().chain(found.take()).min();
        }
    }

    /// Inserts the initial state into the table.
    pub fn insert_initial(&mut self, level: &Level<W>, state: &State<W>) {
        let Some(at) = level.known.records.reserve(&mut self.cursor) else { return };
        let (fingerprint, mut check) = (self.orbit.fingerprint(level.machine, state), 0);
        if level.known.symmetric {
            self.tally.full += self.orbit.orbit_size();
            check = self.orbit.check(level.machine, state);
        }
        if level.known.claim(fingerprint, check, state, at) {
            self.cursor.advance();
            level.known.records.link(at, NONE, 0);
            self.tally.fresh += 1;
            level.totals.claimed.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Expands states until none are left or a pause is requested. A panic that was not caught elsewhere ends the
    /// exploration with an error.
    pub fn run_safely(&mut self, level: &Level<W>) {
        if let Err(panic) = catch(|| self.run(level)) {
            level.machine.record_error(Error::Panicked(panic));
            level.pause.store(true, Ordering::Relaxed);
        }
    }

    /// Expands ranges of states until none are left, or a pause is requested.
    fn run(&mut self, level: &Level<W>) {
        let mut cells = Vec::with_capacity(BLOCK as usize * W);
        self.cache.make_room();
        while !level.pause.load(Ordering::Relaxed) {
            let Some(unit) = level.units.get(level.next_unit.fetch_add(1, Ordering::Relaxed)) else { break };
            let mut at = unit.start;
            while at < unit.end && !level.pause.load(Ordering::Relaxed) {
                let block = at..unit.end.min(at + BLOCK);
                at = block.end;
                self.expand_block(level, block, &mut cells);
            }
            if at < unit.end {
                level.left.lock().push(at..unit.end);
            }
            if self.special_visits.len() > SPECIAL_VISITS_MAX {
                self.count_visits(level);
            }
            if let Some(partition) = level.partition {
                self.wait_for_answers(level, partition);
            }
        }
        self.flush(level);
        self.count_visits(level);
        if let Some(partition) = level.partition {
            partition.flush_queries(&mut self.queries);
        }
    }

    /// Expands a few states. Looks up all their cells first, so that cache misses overlap.
    fn expand_block(&mut self, level: &Level<W>, block: Range<u32>, cells: &mut Vec<CachedCell<'m>>) {
        let (actors, end) = (level.machine.actors, block.end);
        let mut states = [[0; W]; BLOCK as usize];
        cells.clear();
        for (state, at) in states.iter_mut().zip(block.clone()) {
            *state = level.known.records.read(at);
            cells.extend(state[..actors].iter().map(|&cell| self.cache.cell(cell)));
        }
        for cell in cells.iter() {
            self.touched ^= cell.steps.first().map_or(0, |step| step.delta);
        }
        for ((at, state), cells) in block.zip(&states).zip(cells.chunks(actors.max(1))) {
            self.expand(level, at, state, cells);
            if self.batch.len() >= BATCH {
                self.flush(level);
                // The table may be too full for the successors of the remaining states.
                if level.pause.load(Ordering::Relaxed) {
                    level.left.lock().push(at + 1..end);
                    return;
                }
            }
        }
    }

    fn expand(&mut self, level: &Level<W>, at: u32, state: &State<W>, cells: &[CachedCell]) {
        let machine = level.machine;
        let global_fingerprint = machine.global_fingerprint(state[machine.actors]);
        let fingerprint =
            cells.iter().fold(global_fingerprint, |sum, cell| sum.wrapping_add(cell.fingerprint));
        let from = Source { state, cells, global_fingerprint, fingerprint, at };
        let may_crash = machine.max_crashes > 0
            && cells.iter().filter(|cell| cell.is_crashed()).count() < machine.max_crashes;
        for (actor, cell) in cells.iter().enumerate() {
            if cell.is_special() {
                self.visit_special(machine, &from, actor, cell.summary());
            } else {
                self.visit(cell.summary());
            }
            let mut steps = cell.steps;
            if cell.has_send_only() && self.cache.is_send_only_redundant(state, cell.send_only) {
                self.tally.generated += (steps.len() - cell.send_only_from as usize) as u64;
                steps = &steps[..cell.send_only_from as usize];
            }
            for (index, step) in steps.iter().enumerate() {
                let via = StepId::new(actor, index, step.changes_actor());
                if step.has_more() {
                    self.take_step(level, &from, via, *step, may_crash);
                } else {
                    let mut next = *state;
                    next[actor] = step.cell;
                    let fingerprint = fingerprint.wrapping_add(step.delta);
                    let candidate = Candidate { fingerprint, check: 0, state: next, parent: at, via };
                    self.queue_candidate(level, candidate, 0, state);
                }
            }
        }
        if cells.iter().any(CachedCell::waits) {
            self.begin_next_term(level, state, at);
        }
        if machine.lossy {
            self.lose_undeliverable(level, state, fingerprint, at);
        }
    }

    #[inline]
    fn visit(&mut self, summary: u32) {
        let summary = summary as usize;
        if summary >= self.visits.len() {
            self.visits.resize(summary + 1, 0);
        }
        self.visits[summary] += 1;
    }

    /// Adds the action counts of each `Summary` to the statistics, multiplied by its `visits`, and resets `visits`.
    fn count_visits(&mut self, level: &Level<W>) {
        for (number, visits) in (0..).zip(&mut self.visits) {
            let visits = std::mem::take(visits);
            if visits > 0 {
                self.tally.count(level.machine.summaries.get(number), visits, |_| true);
            }
        }
        for (_, SpecialVisits { summary, global, count, .. }) in self.special_visits.drain() {
            let affords = |cause| level.machine.code.affords(global, cause);
            self.tally.count(level.machine.summaries.get(summary), count, affords);
        }
        level.totals.generated.fetch_add(std::mem::take(&mut self.tally.generated), Ordering::Relaxed);
    }

    /// Counts a visit of a summary that depends on the budgets left in state `from`. Records a panic if one of the
    /// actor's actions panics.
    fn visit_special(&mut self, machine: Machine, from: &Source<W>, actor: usize, summary: u32) {
        let global = from.state[machine.actors];
        let first = || SpecialVisits { summary, global, count: 0, panic: machine.panic(summary, global) };
        let visits =
            self.special_visits.entry(u64::from(summary) << 32 | u64::from(global)).or_insert_with(first);
        visits.count += 1;
        let Some(panic) = visits.panic else { return };
        if let ReactionResult::Panic(message) = &machine.reaction(panic).result {
            let via = StepId::panic(actor);
            self.record_panic(
                LastStep { fingerprint: from.fingerprint, parent: from.at, via, panic: None },
                message,
            );
        }
    }

    /// Takes a step that affects more than its actor's state and inbox. Computes the next state and its fingerprint.
    #[inline]
    fn take_step(&mut self, level: &Level<W>, from: &Source<W>, via: StepId, step: Step, may_crash: bool) {
        let machine = level.machine;
        let reaction = machine.reaction(step.reaction());
        if reaction.is_crash && !may_crash {
            if reaction.effect == 0 {
                self.tally.uncount_step(reaction.kind);
            }
            return;
        }
        let mut findings = reaction.findings;
        let mut next = *from.state;
        next[via.actor()] = step.cell;
        let mut fingerprint = from.fingerprint.wrapping_add(step.delta);
        if reaction.effect != 0 {
            let global = next[machine.actors];
            let Some(after) = self.cache.apply_effect(global, reaction.effect) else { return };
            self.tally.count_step(reaction.kind);
            findings |= after.findings;
            fingerprint = fingerprint.wrapping_add(after.fingerprint).wrapping_sub(from.global_fingerprint);
            next[machine.actors] = after.global;
        }
        for &(to, bundle) in &reaction.sends {
            let to = to as usize;
            let (cell, added) = self.cache.add(from.state[to], bundle);
            fingerprint = fingerprint.wrapping_add(added).wrapping_sub(from.cells[to].fingerprint);
            next[to] = cell;
        }
        let candidate = Candidate { fingerprint, check: 0, state: next, parent: from.at, via };
        self.queue_candidate(level, candidate, findings, from.state);
    }

    /// Counts a step, records the properties that it violates or reaches, and queues the next state for lookup.
    #[inline]
    fn queue_candidate(
        &mut self,
        level: &Level<W>,
        mut candidate: Candidate<W>,
        findings: u32,
        from: &State<W>,
    ) {
        self.tally.generated += 1;
        if level.machine.reductions.replies_at_once {
            level
                .machine
                .send_replies(&mut candidate.state, from, |cell, bundle| self.cache.add(cell, bundle).0);
            candidate.fingerprint = fingerprint(level.machine, &candidate.state);
        }
        if u64::from(findings) & !level.reported != 0 {
            self.record_discovery(level, findings, &candidate);
        }
        if candidate.state != *from {
            if level.known.symmetric {
                self.orbit.compute(level.machine, &candidate.state);
                candidate.fingerprint = self.orbit.canonical();
                candidate.check = self.orbit.check(level.machine, &candidate.state);
            }
            self.batch.push(candidate);
        }
    }

    /// Takes the step in which all actors enter the next term.
    fn begin_next_term(&mut self, level: &Level<W>, state: &State<W>, parent: u32) {
        let mut next = *state;
        let Some(findings) = level.machine.begin_next_term(&mut next) else { return };
        let (fingerprint, via) = (fingerprint(level.machine, &next), StepId::NEXT_TERM);
        self.queue_candidate(
            level,
            Candidate { fingerprint, check: 0, state: next, parent, via },
            findings,
            state,
        );
    }

    /// Takes the steps in which the network loses a message to an actor that does not exist.
    #[cold]
    fn lose_undeliverable(&mut self, level: &Level<W>, state: &State<W>, fingerprint: u64, parent: u32) {
        let machine = level.machine;
        let global = state[machine.actors];
        for (index, (_, effect, kind)) in machine.losses(global).into_iter().enumerate() {
            let Some(after) = self.cache.apply_effect(global, effect) else { continue };
            self.tally.count_step(kind);
            let mut next = *state;
            next[machine.actors] = after.global;
            let moved = fingerprint.wrapping_add(after.fingerprint);
            let fingerprint = moved.wrapping_sub(machine.global_fingerprint(global));
            let via = StepId::new(machine.actors, index, false);
            let candidate = Candidate { fingerprint, check: 0, state: next, parent, via };
            self.queue_candidate(level, candidate, after.findings, state);
        }
    }

    /// Looks up all queued candidates, and adds those that are new.
    fn flush(&mut self, level: &Level<W>) {
        let mut batch = std::mem::take(&mut self.batch);
        for candidate in &batch {
            self.touched ^= level.known.visited.touch(table_key(candidate.fingerprint));
        }
        let (before, mut others) = (self.tally.fresh, 0);
        for candidate in &batch {
            if level.has_boundary && !self.is_within(level, candidate) {
                continue;
            }
            let Some(at) = level.reserve(&mut self.cursor) else { break };
            if level.known.claim(candidate.fingerprint, candidate.check, &candidate.state, at) {
                if let Some((partition, owner)) = level.remote_owner(candidate.fingerprint) {
                    partition.query(&mut self.queries, owner, candidate);
                    others += 1;
                    continue;
                }
                self.cursor.advance();
                level.known.records.link(at, candidate.parent, candidate.via.0);
                if level.defers {
                    others += 1;
                } else {
                    self.add_new_state(level, candidate);
                }
            }
        }
        batch.clear();
        self.batch = batch;
        level.totals.claimed.fetch_add(self.tally.fresh - before, Ordering::Relaxed);
        level.totals.other_words.fetch_add(others, Ordering::Relaxed);
        if level.totals.words() > level.max_words {
            level.pause.store(true, Ordering::Relaxed);
        }
        level.totals.generated.fetch_add(std::mem::take(&mut self.tally.generated), Ordering::Relaxed);
    }

    /// Adds the states that were confirmed to be new. If too many candidates wait for an answer, waits until there are
    /// fewer.
    fn wait_for_answers(&mut self, level: &Level<W>, partition: &Partition<W>) {
        loop {
            self.add_confirmed_states(level, partition);
            if !partition.has_too_many_pending() || level.pause.load(Ordering::Relaxed) {
                return;
            }
            partition.wake();
            std::thread::park_timeout(Duration::from_micros(200));
        }
    }

    /// Adds the states that were confirmed to be new.
    pub fn add_confirmed_states(&mut self, level: &Level<W>, partition: &Partition<W>) {
        while let Some(fresh) = partition.take_fresh() {
            let start = self.tally.fresh;
            for candidate in &fresh {
                let Some(at) = level.reserve(&mut self.cursor) else { break };
                level.known.records.write(at, &candidate.state, candidate.check);
                level.known.records.link(at, candidate.parent, candidate.via.0);
                self.cursor.advance();
                self.add_new_state(level, candidate);
            }
            level.totals.confirm(self.tally.fresh - start);
        }
    }

    /// Counts a new state, and evaluates the properties on it.
    pub fn add_new_state(&mut self, level: &Level<W>, candidate: &Candidate<W>) {
        let machine = level.machine;
        self.tally.fresh += 1;
        let cells = &candidate.state[..machine.actors];
        if level.known.symmetric {
            self.orbit.compute(machine, &candidate.state);
            self.tally.full += self.orbit.orbit_size();
        }
        // The parent was evaluated under the same names, because a state is stored as it was first reached.
        let findings = if candidate.via == StepId::NEXT_TERM {
            self.evaluator.of_actors(cells, None)
        } else if candidate.via.changes_actor() {
            self.evaluator.of_actors(cells, Some(candidate.via.actor()))
        } else {
            0
        };
        let findings = findings | self.evaluator.of_state(&candidate.state[..=machine.actors]);
        self.record_property_panic(candidate);
        if u64::from(findings) & !level.reported != 0 {
            self.record_discovery(level, findings, candidate);
        }
    }

    /// Records a panic in a property, at the candidate that was just evaluated.
    #[inline]
    fn record_property_panic(&mut self, candidate: &Candidate<W>) {
        if let Some(message) = self.evaluator.panic.take() {
            self.record_panic(candidate.last_step(), &message);
        }
    }

    #[cold]
    fn record_discovery(&mut self, level: &Level<W>, findings: u32, candidate: &Candidate<W>) {
        // stateright takes no step that leaves the model's boundary, so such a step must not be reported.
        if level.has_boundary {
            let within = self.evaluator.is_within(&candidate.state[..=level.machine.actors]);
            self.record_property_panic(candidate);
            if !within {
                return;
            }
        }
        let last = candidate.last_step();
        for (at, best) in self.found.iter_mut().enumerate() {
            if u64::from(findings) >> at & 1 == 1 && best.as_ref().is_none_or(|best| last < *best) {
                *best = Some(last.clone());
            }
        }
    }

    /// Returns whether the candidate is within the model's boundary. If not, the step is removed from the counts.
    #[cold]
    fn is_within(&mut self, level: &Level<W>, candidate: &Candidate<W>) -> bool {
        let machine = level.machine;
        // Known states were within the boundary.
        if level.known.holds(candidate.fingerprint, candidate.check, &candidate.state) {
            return true;
        }
        let within = self.evaluator.is_within(&candidate.state[..=machine.actors]);
        self.record_property_panic(candidate);
        if !within {
            self.tally.generated -= 1;
            let parent = level.known.records.read(candidate.parent);
            let kind = machine.kind(&parent[..=machine.actors], candidate.via);
            self.tally.uncount_step(kind);
        }
        within
    }

    #[cold]
    fn record_panic(&mut self, mut last: LastStep, message: &str) {
        if let Some(best) = self.found.last_mut().filter(|best| best.as_ref().is_none_or(|best| last < *best))
        {
            last.panic = Some(message.to_owned());
            *best = Some(last);
        }
    }
}
