//! The first half of the hot path for actors: takes the steps of states.
//!
//! A thread reads the rows of a state's cells. Each step gives a candidate: the next state and its fingerprint,
//! computed with a few additions. Steps are collected, and `lookup.rs` finishes them in batches. Here and there, memory
//! is touched for a whole batch first, so that cache misses overlap instead of adding up.

mod lookup;

use std::io;
use std::ops::Range;

use self::lookup::Recent;
use crate::actors::cache::{CachedCell, ThreadCache};
use crate::actors::evaluator::Evaluator;
use crate::api::error::Error;
use crate::compile::fingerprint::{OrbitFingerprints, fingerprint};
use crate::compile::machine::{Machine, ReactionResult, Sending, Successor};
use crate::search::binary::{Reader, Writer};
use crate::search::candidate::{Candidate, LastStep, StepId};
use crate::search::facts::{Facts, PropertySet};
use crate::search::known::Fingerprinter;
use crate::search::partition::Batch;
use crate::search::space::Space;
use crate::search::worker::{LevelContext, Worker};
use crate::store::records::{NONE, State};

/// Number of taken steps at which a thread looks up their candidates in the table of known states.
const BATCH: usize = 256;
/// Number of states that are expanded as one batch, so that their cache misses overlap.
const BLOCK: u32 = 16;

/// The state that is being expanded.
struct Source<'s, const W: usize> {
    state: &'s State<W>,
    cells: &'s [CachedCell<'s>],
    fingerprint: u64,
    number: u32,
}

/// A step whose messages have yet to be added to the cells of their receivers.
struct Taken<'m, const W: usize> {
    candidate: Candidate<W>,
    sends: &'m [Sending],
    /// Bit set of the properties that the step or its actor's new state violates or reaches.
    findings: u32,
}

/// The data that one thread keeps while it expands states of actors.
pub(crate) struct Caches<'m, const W: usize> {
    machine: Machine<'m>,
    taken: Vec<Taken<'m, W>>,
    /// Buffer for the candidates of the taken steps.
    batch: Vec<Candidate<W>>,
    recent: Recent<W>,
    /// Candidates that their owners must look up, in a distributed search.
    queries: Batch<W>,
    tables: ThreadCache<'m>,
    evaluator: Evaluator<'m>,
    orbit: OrbitFingerprints,
    /// Number of times that the action counts of each `Summary` still have to be added to the statistics.
    visits: Vec<u64>,
}

impl<'m, const W: usize> Space<W> for Machine<'m> {
    type Cache = Caches<'m, W>;

    fn cache(&self) -> Caches<'m, W> {
        Caches {
            machine: *self,
            taken: Vec::with_capacity(2 * BATCH),
            batch: Vec::with_capacity(2 * BATCH),
            recent: Recent::new(),
            queries: Batch::new(),
            tables: ThreadCache::new(*self),
            evaluator: Evaluator::new(*self),
            orbit: OrbitFingerprints::new(*self),
            visits: Vec::new(),
        }
    }

    fn facts(&self) -> Facts<'_> {
        Facts {
            properties: &self.properties,
            error: &self.error,
            kinds: self.kinds,
            symmetry: self.group.len(),
            initial_states: 1,
            needs_steps: false,
            parallel_min: 2048,
        }
    }

    fn begin(&self, worker: &mut Worker<Self::Cache>, level: &LevelContext<W>) {
        let initial = self.code.initial();
        let mut state = [0; W];
        state[..initial.len()].copy_from_slice(&initial);

        if !self.has_boundary || worker.cache.evaluator.is_within(&initial) {
            worker.insert_initial(level, &state);
        }

        // A panic in the initial state has no path that could be reported, so it ends the search with an error.
        if let Some(panic) = worker.cache.evaluator.panic.take() {
            level.fail(Error::Panicked(panic));
        }
    }

    fn expand(&self, worker: &mut Worker<Self::Cache>, level: &LevelContext<W>) {
        worker.run(level);
    }

    fn add_deferred(&self, worker: &mut Worker<Self::Cache>, level: &LevelContext<W>, new: &[u32]) {
        for &number in new {
            let state = level.known.records.read(number);
            let (parent, via) = level.known.records.link_of(number);
            let fingerprint = worker.cache.orbit.fingerprint(*self, &state);
            let candidate = Candidate {
                fingerprint,
                check: 0,
                state,
                parent,
                via: StepId(via),
            };
            worker.add_new_state(level, &candidate);
        }
    }

    fn fingerprinter(&self) -> Fingerprinter<'_, W> {
        let mut orbit = OrbitFingerprints::new(*self);
        Box::new(move |state| orbit.fingerprint(*self, state))
    }

    fn identity(&self) -> u128 {
        self.code.identity()
    }

    fn bytes(&self) -> usize {
        Machine::bytes(*self)
    }

    fn save(&self, to: &mut Writer) -> io::Result<()> {
        self.save_tables(to)
    }

    fn restore(&self, from: &mut Reader) -> io::Result<()> {
        self.restore_tables(from)
    }
}

impl<'m, const W: usize> Worker<Caches<'m, W>> {
    /// Stores the initial state, counts it, and records its *findings*: the properties that it violates or reaches.
    fn insert_initial(&mut self, level: &LevelContext<W>, state: &State<W>) {
        let machine = self.cache.machine;
        let Some(number) = level.reserve(&mut self.cursor) else {
            return;
        };

        // Store the state, without a parent. With symmetry, it stands for all its renamings (its orbit), and is
        // compared with other states by a second fingerprint, `check`.
        let fingerprint = self.cache.orbit.fingerprint(machine, state);
        let mut check = 0;
        if level.known.symmetric {
            self.tally.full += self.cache.orbit.orbit_size();
            check = self.cache.orbit.check(machine, state);
        }
        level.known.insert(fingerprint, check, state, number);
        self.cursor.advance();
        level.known.records.link(number, NONE, 0);

        // Count one new state, and one new entry in the table. As in stateright, the initial state also counts as a
        // generated step.
        self.tally.fresh += 1;
        self.tally.generated += 1;
        level.count_words(1, 0);
        level.totals.take_steps(&mut self.tally);

        // Later states only need the properties that their last step can have changed. Here none is skipped (`EMPTY`):
        // first come the properties of actor states, and then the properties of the whole state.
        let mut findings = self.cache.evaluator.of_parts(state);
        findings |= self
            .cache
            .evaluator
            .of_state(&state[..=machine.actors], PropertySet::EMPTY);

        let last = LastStep {
            fingerprint,
            parent: NONE,
            via: StepId(0),
            panic: None,
        };
        self.record(findings.into(), &last);
    }

    /// Expands ranges of states until none are left, or a pause is requested.
    fn run(&mut self, level: &LevelContext<W>) {
        let mut cells = Vec::with_capacity(BLOCK as usize * W);
        self.cache.tables.make_room();
        self.cache_bytes = self.cache.tables.bytes();

        while let Some(unit) = level.take_unit() {
            let mut next = unit.start;
            while next < unit.end && !level.is_paused() {
                let block = next..unit.end.min(next + BLOCK);
                next = block.end;
                self.expand_block(level, block, &mut cells);
                level.check_limits();
            }
            if next < unit.end {
                level.unfinished.lock().push(next..unit.end);
            }

            if let Some(partition) = level.partition {
                self.wait_for_answers(level, partition);
            }
        }

        self.flush(level);
        self.count_visits(level);
        if let Some(partition) = level.partition {
            partition.send(&mut self.cache.queries);
        }
    }

    /// Expands the states with the numbers in `block`. Their cells (each actor's state and inbox) are all looked up
    /// first, so that cache misses overlap. `cells` is only a buffer, which the caller keeps to reuse its memory.
    fn expand_block(
        &mut self,
        level: &LevelContext<W>,
        block: Range<u32>,
        cells: &mut Vec<CachedCell<'m>>,
    ) {
        let machine = self.cache.machine;
        let actors = machine.actors;
        let end = block.end;
        let mut states = [[0; W]; BLOCK as usize];
        let states = &mut states[..block.len()];
        let affordable = |state: &State<W>| machine.globals.get(state[actors]).affordable;

        let mut touched = 0;
        for (state, number) in states.iter_mut().zip(block.clone()) {
            *state = level.known.records.read(number);
            let affordable = affordable(state);
            for &cell in &state[..actors] {
                touched ^= self.cache.tables.touch_cell(cell, affordable);
            }
        }
        cells.clear();
        for state in &*states {
            let affordable = affordable(state);
            for &cell in &state[..actors] {
                cells.push(self.cache.tables.cell(cell, affordable));
            }
        }
        for cell in &*cells {
            let ends = [cell.steps.first(), cell.steps.last()];
            touched ^= ends.iter().flatten().fold(0, |all, step| all ^ step.delta);
            touched ^= cell.inbox.first().map_or(0, |word| u64::from(*word));
        }
        std::hint::black_box(touched);

        // Each state has one cell for each actor. A model without actors has none, but its network can still lose messages.
        for (position, (number, state)) in block.zip(&*states).enumerate() {
            let state_cells = &cells[position * actors..][..actors];
            self.expand(number, state, state_cells);

            if self.cache.taken.len() >= BATCH {
                self.flush(level);
                // The flush may have asked for a pause, because the table is too full for more successors. The rest of
                // the block is then handed back, to be expanded after the pause.
                if level.is_paused() {
                    level.unfinished.lock().push(number + 1..end);
                    return;
                }
            }
        }
    }

    /// Takes all steps from the state with this `number`, and queues them for lookup.
    ///
    /// A state consists of one *cell* for each actor (its own state and its inbox), followed by a global part. `cells`
    /// are the state's cells, already looked up. Each of them lists the steps that its actor can take.
    fn expand(&mut self, number: u32, state: &State<W>, cells: &[CachedCell]) {
        let machine = self.cache.machine;

        // The fingerprint of a state is the sum over its parts, so each step below only adjusts it for the parts that
        // change.
        let global_fingerprint = machine.global_fingerprint(state[machine.actors]);
        let from = Source {
            state,
            cells,
            fingerprint: cells.iter().fold(global_fingerprint, |sum, cell| {
                sum.wrapping_add(cell.fingerprint)
            }),
            number,
        };

        for (actor, cell) in cells.iter().enumerate() {
            self.visit(cell.summary);
            if cell.panics {
                self.record_panic_of_actor(&from, actor);
            }
            self.tally.generated += cell.steps.len() as u64;
            for (index, step) in cell.steps.iter().enumerate() {
                self.take_step(&from, actor, index, *step);
            }
        }

        // Two kinds of step belong to no single actor. In a search in term order, the next term can begin once an actor
        // waits for it. And a lossy network can lose the messages to actors that do not exist.
        if cells.iter().any(|cell| cell.waits) {
            self.begin_next_term(&from);
        }
        if machine.lossy {
            self.lose_undeliverable(&from);
        }
    }

    /// Counts a visit of a row's summary, which says how many actions of each kind the row has.
    #[inline]
    fn visit(&mut self, summary: u32) {
        let summary = summary as usize;
        if summary >= self.cache.visits.len() {
            self.cache.visits.resize(summary + 1, 0);
        }
        self.cache.visits[summary] += 1;
    }

    /// Adds the action counts of each `Summary` to the statistics, multiplied by its `visits`, and resets `visits`.
    fn count_visits(&mut self, level: &LevelContext<W>) {
        let tally = &mut self.tally;
        for (summary_id, visits) in (0..).zip(&mut self.cache.visits) {
            let times = std::mem::take(visits);
            if times == 0 {
                continue;
            }

            let summary = self.cache.machine.summaries.get(summary_id);
            tally.generated += times * u64::from(summary.omitted);
            for &(kind, count) in &summary.taken {
                let taken = &mut tally.taken[usize::from(kind)];
                *taken = taken.wrapping_add(times * u64::from(count));
            }
            for &(kind, count) in &summary.idle {
                tally.idle[usize::from(kind)] += times * u64::from(count);
            }
            for &(kind, count) in &summary.no_ops {
                tally.no_ops[usize::from(kind)] += times * u64::from(count);
            }
        }
        level.totals.take_steps(tally);
    }

    /// Records that the code of an `actor` panics at one of its events in the state `from`.
    #[cold]
    fn record_panic_of_actor(&mut self, from: &Source<W>, actor: usize) {
        let machine = self.cache.machine;
        let summary = machine.summaries.get(from.cells[actor].summary);
        if let Some(reaction) = summary.panic
            && let ReactionResult::Panic(message) = &machine.reaction(reaction).result
        {
            let last = LastStep {
                fingerprint: from.fingerprint,
                parent: from.number,
                via: StepId::panic(actor),
                panic: None,
            };
            self.record_panic(last, message);
        }
    }

    /// Takes the `step` at this `index` of an actor's row, except for its messages.
    #[inline]
    fn take_step(&mut self, from: &Source<W>, actor: usize, index: usize, step: Successor) {
        let machine = self.cache.machine;
        let mut taken = from.unchanged(StepId::new(actor, index, step.changes_actor()));
        taken.candidate.replace(actor, step.cell, step.delta);

        // A simple step changes only this cell, and violates or reaches no property.
        if step.is_complex() {
            let reaction = machine.tables.reaction(step.reaction());

            // In a duplicating network, many steps only send what is in flight already, and lead back to this state.
            let is_absorbed = |sending: &Sending| from.cells[sending.to as usize].absorbs(sending);
            if step.only_sends() && reaction.sends.iter().all(is_absorbed) {
                return;
            }

            // If too many actors are down already, a crash is impossible, although it was counted with its row.
            let crashed = || from.cells.iter().filter(|cell| cell.is_crashed).count();
            if reaction.is_crash && crashed() >= machine.max_crashes {
                self.tally.generated -= 1;
                self.tally.uncount_step(reaction.kind);
                return;
            }

            if reaction.effect != 0 {
                self.apply_effect(&mut taken.candidate, reaction.effect);
            }
            taken.sends = &reaction.sends;
            taken.findings = reaction.findings;
        }
        self.cache.taken.push(taken);
    }

    /// Applies the `effect` of a step, such as using a budget, to the global part of its candidate.
    #[inline]
    fn apply_effect(&mut self, candidate: &mut Candidate<W>, effect: u32) {
        let place = self.cache.machine.actors;
        let global = self
            .cache
            .tables
            .apply_effect(candidate.state[place], effect);
        candidate.replace(place, global.number, global.delta);
    }

    /// Takes the step in which all actors enter the next term.
    fn begin_next_term(&mut self, from: &Source<W>) {
        let machine = self.cache.machine;
        let mut taken = from.unchanged(StepId::NEXT_TERM);
        let Some(findings) = machine.begin_next_term(&mut taken.candidate.state) else {
            return;
        };

        taken.candidate.fingerprint = fingerprint(machine, &taken.candidate.state);
        taken.findings = findings;
        self.tally.generated += 1;
        self.cache.taken.push(taken);
    }

    /// Takes the steps in which the network loses a message to an actor that does not exist.
    #[cold]
    fn lose_undeliverable(&mut self, from: &Source<W>) {
        let machine = self.cache.machine;
        let losses = machine.losses(from.state[machine.actors]);

        for (index, loss) in losses.into_iter().enumerate() {
            let mut taken = from.unchanged(StepId::loss(machine.actors, index));
            self.apply_effect(&mut taken.candidate, loss.effect);
            self.tally.generated += 1;
            self.tally.count_step(loss.kind);
            self.cache.taken.push(taken);
        }
    }
}

impl<const W: usize> Source<'_, W> {
    /// Returns the step `via` from this state, before it has changed anything.
    #[inline]
    fn unchanged<'m>(&self, via: StepId) -> Taken<'m, W> {
        Taken {
            candidate: Candidate {
                fingerprint: self.fingerprint,
                check: 0,
                state: *self.state,
                parent: self.number,
                via,
            },
            sends: &[],
            findings: 0,
        }
    }
}
