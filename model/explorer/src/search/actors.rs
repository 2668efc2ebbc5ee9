//! The hot path for actors: expands states, and finds out which of their successors are new.
//!
//! A thread reads the rows of a state's cells. Each step gives a candidate: the next state and its fingerprint,
//! computed with a few additions. Candidates are collected, and looked up in batches. Both for cells and for
//! candidates, memory is touched for the whole batch first, so that cache misses overlap instead of adding up.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;
use std::io;
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::api::error::Error;
use crate::api::report::Progress;
use crate::compile::machine::{Machine, ReactionResult, Step};
use crate::search::cache::{CachedCell, ThreadCache};
use crate::search::candidate::{Candidate, LastStep, StepId};
use crate::search::checkpoint::{Reader, Writer};
use crate::search::evaluator::Evaluator;
use crate::search::fingerprint::{OrbitFingerprints, fingerprint, table_key};
use crate::search::liveness::{Edge, UNFAIR};
use crate::search::partition::{Partition, Queries};
use crate::search::space::{Facts, Fingerprinter, Space};
use crate::search::worker::{Level, Worker};
use crate::store::interner::MixHasher;
use crate::store::records::{NONE, State};

/// Number of queued candidates at which a thread looks them up in the table of known states.
const BATCH: usize = 256;
/// Number of states that are expanded as one batch, so that their cache misses overlap.
const BLOCK: u32 = 16;

/// The state that is being expanded.
struct Source<'s, const W: usize> {
    state: &'s State<W>,
    cells: &'s [CachedCell<'s>],
    global_fingerprint: u64,
    fingerprint: u64,
    at: u32,
}

/// What one thread keeps for the states of actors.
pub(crate) struct Caches<'m, const W: usize> {
    pub machine: Machine<'m>,
    /// True if the steps of the current state belong in the state graph.
    has_edges: bool,
    /// Index of each candidate's edge in the log, if it has one. Empty without a state graph.
    edges: Vec<Option<usize>>,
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
    /// Result of memory reads that only fill the cache. Storing it keeps the compiler from removing them.
    pub touched: u64,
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

impl<'m, const W: usize> Space<W> for Machine<'m> {
    type Cache = Caches<'m, W>;

    fn cache(&self) -> Caches<'m, W> {
        Caches {
            machine: *self,
            has_edges: false,
            edges: Vec::new(),
            batch: Vec::with_capacity(2 * BATCH),
            queries: Queries::default(),
            cache: ThreadCache::new(*self),
            evaluator: Evaluator::new(*self),
            orbit: OrbitFingerprints::new(*self),
            visits: Vec::new(),
            special_visits: HashMap::default(),
            touched: 0,
        }
    }

    fn facts(&self) -> Facts<'_> {
        Facts {
            properties: &self.properties,
            error: &self.error,
            kinds: self.kinds,
            symmetry: self.group.len(),
            initial_states: 1,
            system_words: self.actors,
            needs_steps: false,
            parallel_min: 2048,
        }
    }

    fn begin(&self, worker: &mut Worker<Self::Cache>, level: &Level<W>) {
        let (initial, mut state) = (self.code.initial(), [0; W]);
        state[..initial.len()].copy_from_slice(&initial);
        if !self.has_boundary || worker.own.evaluator.is_within(&initial) {
            worker.insert_initial(level, &state);
        }
        // There is no path to report.
        if let Some(panic) = worker.own.evaluator.panic.take() {
            level.fail(Error::Panicked(panic));
        }
    }

    fn expand(&self, worker: &mut Worker<Self::Cache>, level: &Level<W>) {
        worker.run(level);
    }

    fn add_deferred(&self, worker: &mut Worker<Self::Cache>, level: &Level<W>, new: &[u32]) {
        for &at in new {
            let state = level.known.records.read(at);
            let (parent, via) = level.known.records.link_of(at);
            let fingerprint = worker.own.orbit.fingerprint(*self, &state);
            worker.add_new_state(
                level,
                at,
                &Candidate {
                    fingerprint,
                    check: 0,
                    state,
                    parent,
                    via: StepId(via),
                },
            );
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

    fn sizes(&self) -> Progress {
        let (locals, envelopes) = (self.locals.len(), self.envelopes.len());
        Progress {
            locals,
            envelopes,
            cells: self.cells.len(),
            globals: self.globals.len(),
            ..Progress::default()
        }
    }

    fn save(&self, to: &mut Writer) -> io::Result<()> {
        self.save_tables(to)
    }

    fn restore(&self, from: &mut Reader) -> io::Result<()> {
        self.restore_tables(from)
    }
}

impl<'m, const W: usize> Worker<Caches<'m, W>> {
    /// Inserts and checks the initial state.
    fn insert_initial(&mut self, level: &Level<W>, state: &State<W>) {
        let machine = self.own.machine;
        let Some(at) = level.reserve(&mut self.cursor) else {
            return;
        };
        let (fingerprint, mut check) = (self.own.orbit.fingerprint(machine, state), 0);
        if level.known.symmetric {
            self.tally.full += self.own.orbit.orbit_size();
            check = self.own.orbit.check(machine, state);
        }
        level.known.insert(fingerprint, check, state, at);
        self.cursor.advance();
        level.known.records.link(at, NONE, 0);
        self.tally.fresh += 1;
        level.count_words(1, 0);
        level.totals.generated.store(1, Ordering::Relaxed);
        let findings = self.own.evaluator.of_parts(state)
            | self.own.evaluator.of_state(&state[..=machine.actors], 0);
        let messages = state[..machine.actors]
            .iter()
            .flat_map(|&cell| machine.messages(machine.cells.get(cell)));
        let findings = messages
            .fold(findings, |all, at| all | machine.envelopes.get(at).findings)
            .into();
        level.set_goals(at, findings);
        self.record(
            findings,
            &LastStep {
                fingerprint,
                parent: NONE,
                via: StepId(0),
                panic: None,
            },
        );
    }

    /// Expands ranges of states until none are left, or a pause is requested.
    fn run(&mut self, level: &Level<W>) {
        let mut cells = Vec::with_capacity(BLOCK as usize * W);
        self.own.cache.make_room();
        self.cache_bytes = self.own.cache.bytes();
        while let Some(unit) = level.take_unit() {
            let mut at = unit.start;
            while at < unit.end && !level.pause.load(Ordering::Relaxed) {
                let block = at..unit.end.min(at + BLOCK);
                at = block.end;
                self.expand_block(level, block, &mut cells);
                level.look_around();
            }
            if at < unit.end {
                level.left.lock().push(at..unit.end);
            }
            if self.own.special_visits.len() > SPECIAL_VISITS_MAX {
                self.count_visits(level);
            }
            if let Some(partition) = level.partition {
                self.wait_for_answers(level, partition);
            }
        }
        self.flush(level);
        self.count_visits(level);
        if let Some(partition) = level.partition {
            partition.flush_queries(&mut self.own.queries);
        }
    }

    /// Expands a few states. Looks up all their cells first, so that cache misses overlap.
    fn expand_block(
        &mut self,
        level: &Level<W>,
        block: Range<u32>,
        cells: &mut Vec<CachedCell<'m>>,
    ) {
        let (actors, end) = (self.own.machine.actors, block.end);
        let mut states = [[0; W]; BLOCK as usize];
        cells.clear();
        for (state, at) in states.iter_mut().zip(block.clone()) {
            *state = level.known.records.read(at);
            cells.extend(
                state[..actors]
                    .iter()
                    .map(|&cell| self.own.cache.cell(cell)),
            );
        }
        for cell in cells.iter() {
            self.own.touched ^= cell.steps.first().map_or(0, |step| step.delta);
        }
        for ((at, state), cells) in block.zip(&states).zip(cells.chunks(actors.max(1))) {
            let first_edge = self.log.edges.len();
            self.own.has_edges = level.needs_edges(at);
            self.expand(level, at, state, cells);
            if self.own.has_edges {
                self.log.close(at, first_edge);
            }
            if self.own.batch.len() >= BATCH {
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
        let machine = self.own.machine;
        let global_fingerprint = machine.global_fingerprint(state[machine.actors]);
        let fingerprint = cells.iter().fold(global_fingerprint, |sum, cell| {
            sum.wrapping_add(cell.fingerprint)
        });
        let from = Source {
            state,
            cells,
            global_fingerprint,
            fingerprint,
            at,
        };
        let may_crash = machine.max_crashes > 0
            && cells.iter().filter(|cell| cell.is_crashed()).count() < machine.max_crashes;
        for (actor, cell) in cells.iter().enumerate() {
            if cell.is_special() {
                self.visit_special(machine, &from, actor, cell.summary());
            } else {
                self.visit(cell.summary());
            }
            let mut steps = cell.steps;
            if cell.has_send_only() && self.own.cache.is_send_only_redundant(state, cell.send_only)
            {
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
                    let candidate = Candidate {
                        fingerprint,
                        check: 0,
                        state: next,
                        parent: at,
                        via,
                    };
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
        if summary >= self.own.visits.len() {
            self.own.visits.resize(summary + 1, 0);
        }
        self.own.visits[summary] += 1;
    }

    /// Adds the action counts of each `Summary` to the statistics, multiplied by its `visits`, and resets `visits`.
    fn count_visits(&mut self, level: &Level<W>) {
        for (number, visits) in (0..).zip(&mut self.own.visits) {
            let visits = std::mem::take(visits);
            if visits > 0 {
                self.tally
                    .count(self.own.machine.summaries.get(number), visits, |_| true);
            }
        }
        for (
            _,
            SpecialVisits {
                summary,
                global,
                count,
                ..
            },
        ) in self.own.special_visits.drain()
        {
            let affords = |cause| self.own.machine.code.affords(global, cause);
            self.tally
                .count(self.own.machine.summaries.get(summary), count, affords);
        }
        level
            .totals
            .generated
            .fetch_add(std::mem::take(&mut self.tally.generated), Ordering::Relaxed);
    }

    /// Counts a visit of a summary that depends on the budgets left in state `from`. Records a panic if one of the
    /// actor's actions panics.
    fn visit_special(&mut self, machine: Machine, from: &Source<W>, actor: usize, summary: u32) {
        let global = from.state[machine.actors];
        let first = || SpecialVisits {
            summary,
            global,
            count: 0,
            panic: machine.panic(summary, global),
        };
        let visits = self
            .own
            .special_visits
            .entry(u64::from(summary) << 32 | u64::from(global))
            .or_insert_with(first);
        visits.count += 1;
        let Some(panic) = visits.panic else { return };
        self.cut_off(machine.reaction(panic).class);
        if let ReactionResult::Panic(message) = &machine.reaction(panic).result {
            let via = StepId::panic(actor);
            self.record_panic(
                LastStep {
                    fingerprint: from.fingerprint,
                    parent: from.at,
                    via,
                    panic: None,
                },
                message,
            );
        }
    }

    /// Takes a step that affects more than its actor's state and inbox. Computes the next state and its fingerprint.
    #[inline]
    fn take_step(
        &mut self,
        level: &Level<W>,
        from: &Source<W>,
        via: StepId,
        step: Step,
        may_crash: bool,
    ) {
        let machine = self.own.machine;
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
            let Some(after) = self.own.cache.apply_effect(global, reaction.effect) else {
                return self.cut_off(reaction.class);
            };
            self.tally.count_step(reaction.kind);
            findings |= after.findings;
            fingerprint = fingerprint
                .wrapping_add(after.fingerprint)
                .wrapping_sub(from.global_fingerprint);
            next[machine.actors] = after.global;
        }
        for &(to, bundle) in &reaction.sends {
            let to = to as usize;
            let (cell, added) = self.own.cache.add(from.state[to], bundle);
            fingerprint = fingerprint
                .wrapping_add(added)
                .wrapping_sub(from.cells[to].fingerprint);
            next[to] = cell;
        }
        let candidate = Candidate {
            fingerprint,
            check: 0,
            state: next,
            parent: from.at,
            via,
        };
        self.queue_candidate(level, candidate, findings, from.state);
    }

    /// Records a step that cannot be taken, for lack of budget or because it panics. A limit on faults is an assumption of
    /// the model, and cuts nothing off.
    #[inline]
    fn cut_off(&mut self, class: u32) {
        if self.own.has_edges && class != UNFAIR {
            self.log.edges.push(Edge { to: NONE, class });
        }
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
        if self.own.machine.reductions.replies_at_once {
            self.own
                .machine
                .send_replies(&mut candidate.state, from, |cell, bundle| {
                    self.own.cache.add(cell, bundle).0
                });
            candidate.fingerprint = fingerprint(self.own.machine, &candidate.state);
        }
        if u64::from(findings) & !(level.reported | level.facts.properties.goals) != 0 {
            self.record_discovery(findings, &candidate);
        }
        if candidate.state != *from {
            if level.known.symmetric {
                self.own.orbit.compute(self.own.machine, &candidate.state);
                candidate.fingerprint = self.own.orbit.canonical();
                candidate.check = self.own.orbit.check(self.own.machine, &candidate.state);
            }
            if level.facts.properties.goals != 0 {
                self.own
                    .edges
                    .push(self.own.has_edges.then_some(self.log.edges.len()));
                let edge = || Edge {
                    to: NONE,
                    class: self.own.machine.class(from, candidate.via),
                };
                self.log.edges.extend(self.own.has_edges.then(edge));
            }
            self.own.batch.push(candidate);
        }
    }

    /// Takes the step in which all actors enter the next term.
    fn begin_next_term(&mut self, level: &Level<W>, state: &State<W>, parent: u32) {
        let mut next = *state;
        let Some(findings) = self.own.machine.begin_next_term(&mut next) else {
            return;
        };
        let (fingerprint, via) = (fingerprint(self.own.machine, &next), StepId::NEXT_TERM);
        self.queue_candidate(
            level,
            Candidate {
                fingerprint,
                check: 0,
                state: next,
                parent,
                via,
            },
            findings,
            state,
        );
    }

    /// Takes the steps in which the network loses a message to an actor that does not exist.
    #[cold]
    fn lose_undeliverable(
        &mut self,
        level: &Level<W>,
        state: &State<W>,
        fingerprint: u64,
        parent: u32,
    ) {
        let machine = self.own.machine;
        let global = state[machine.actors];
        for (index, (_, effect, kind)) in machine.losses(global).into_iter().enumerate() {
            let Some(after) = self.own.cache.apply_effect(global, effect) else {
                continue;
            };
            self.tally.count_step(kind);
            let mut next = *state;
            next[machine.actors] = after.global;
            let moved = fingerprint.wrapping_add(after.fingerprint);
            let fingerprint = moved.wrapping_sub(machine.global_fingerprint(global));
            let via = StepId::new(machine.actors, index, false);
            let candidate = Candidate {
                fingerprint,
                check: 0,
                state: next,
                parent,
                via,
            };
            self.queue_candidate(level, candidate, after.findings, state);
        }
    }

    /// Looks up all queued candidates, and adds those that are new.
    fn flush(&mut self, level: &Level<W>) {
        let mut batch = std::mem::take(&mut self.own.batch);
        for candidate in &batch {
            self.own.touched ^= level.known.visited.touch(table_key(candidate.fingerprint));
        }
        let (before, mut others) = (self.tally.fresh, 0);
        for (index, candidate) in batch.iter().enumerate() {
            let Candidate {
                fingerprint,
                check,
                ref state,
                ..
            } = *candidate;
            let mut known = None;
            if self.own.machine.has_boundary {
                // Known states were within the boundary.
                known = level.known.find(fingerprint, check, state);
                if known.is_none() && !self.is_within(level, candidate) {
                    continue;
                }
            }
            let Some(at) = level.reserve(&mut self.cursor) else {
                break;
            };
            let known = known.or_else(|| level.known.insert(fingerprint, check, state, at));
            if let Some(&Some(edge)) = self.own.edges.get(index) {
                self.log.edges[edge].to = known.unwrap_or(at);
            }
            if known.is_none() {
                if let Some((partition, owner)) = level.remote_owner(candidate.fingerprint) {
                    partition.query(&mut self.own.queries, owner, candidate);
                    others += 1;
                    continue;
                }
                self.cursor.advance();
                level
                    .known
                    .records
                    .link(at, candidate.parent, candidate.via.0);
                if level.defers {
                    others += 1;
                } else {
                    self.add_new_state(level, at, candidate);
                }
            }
        }
        self.own.edges.clear();
        batch.clear();
        self.own.batch = batch;
        level.count_words(self.tally.fresh - before, others);
        level
            .totals
            .generated
            .fetch_add(std::mem::take(&mut self.tally.generated), Ordering::Relaxed);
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
                let Some(at) = level.reserve(&mut self.cursor) else {
                    break;
                };
                level
                    .known
                    .records
                    .write(at, &candidate.state, candidate.check);
                level
                    .known
                    .records
                    .link(at, candidate.parent, candidate.via.0);
                self.cursor.advance();
                self.add_new_state(level, at, candidate);
            }
            level.totals.confirm(self.tally.fresh - start);
        }
    }

    /// Counts a new state, and evaluates the properties on it.
    fn add_new_state(&mut self, level: &Level<W>, at: u32, candidate: &Candidate<W>) {
        let machine = self.own.machine;
        self.tally.fresh += 1;
        let cells = &candidate.state[..machine.actors];
        if level.known.symmetric {
            self.own.orbit.compute(machine, &candidate.state);
            self.tally.full += self.own.orbit.orbit_size();
        }
        // The parent was evaluated under the same names, because a state is stored as it was first reached.
        let findings = if machine.properties.goals & !machine.properties.of_states != 0 {
            self.own.evaluator.of_parts(&candidate.state)
        } else if candidate.via == StepId::NEXT_TERM {
            self.own.evaluator.of_actors(cells, None)
        } else if candidate.via.changes_actor() {
            self.own
                .evaluator
                .of_actors(cells, Some(candidate.via.actor()))
        } else {
            0
        };
        let findings = findings
            | self
                .own
                .evaluator
                .of_state(&candidate.state[..=machine.actors], level.reported);
        // A goal that panics must not look like one that is missed.
        level.set_goals(
            at,
            if self.own.evaluator.panic.is_some() {
                u64::MAX
            } else {
                findings.into()
            },
        );
        self.record_property_panic(candidate);
        if u64::from(findings) & !(level.reported | level.facts.properties.goals) != 0 {
            self.record_discovery(findings, candidate);
        }
    }

    /// Records a panic in a property, at the candidate that was just evaluated.
    #[inline]
    fn record_property_panic(&mut self, candidate: &Candidate<W>) {
        if let Some(message) = self.own.evaluator.panic.take() {
            self.record_panic(candidate.last_step(), &message);
        }
    }

    #[cold]
    fn record_discovery(&mut self, findings: u32, candidate: &Candidate<W>) {
        // stateright takes no step that leaves the model's boundary, so such a step must not be reported.
        if self.own.machine.has_boundary {
            let within = self
                .own
                .evaluator
                .is_within(&candidate.state[..=self.own.machine.actors]);
            self.record_property_panic(candidate);
            if !within {
                return;
            }
        }
        self.record(findings.into(), &candidate.last_step());
    }

    /// Returns whether the candidate is within the model's boundary. If not, the step is removed from the counts.
    fn is_within(&mut self, level: &Level<W>, candidate: &Candidate<W>) -> bool {
        let machine = self.own.machine;
        let within = self
            .own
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
