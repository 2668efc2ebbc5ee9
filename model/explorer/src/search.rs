//! Breadth-first search: expands one level after another, with all threads, until no states are left or a limit is
//! reached.

mod checkpoint;
pub(crate) mod outcome;
mod room;
mod spill;

use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use self::outcome::Numbered;
use self::room::min_slots;
use self::spill::Files;
use crate::candidate::LastStep;
use crate::error::Error;
use crate::global::lock;
use crate::known::Known;
use crate::machine::Machine;
use crate::records::Records;
use crate::report::{Level as Depth, Limit, Progress};
use crate::settings::{Mode, Settings, Spill};
use crate::visited::Visited;
use crate::worker::{Level, Worker};

/// Maximum number of states that a thread takes at once.
const UNIT_STATES: u32 = 256;
/// Smallest level that is expanded by several threads. For fewer states, starting threads takes longer than it saves.
const PARALLEL_MIN: u64 = 2048;
/// Interval between progress reports.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

/// A running search.
pub(crate) struct Search<'a, const W: usize> {
    pub settings: &'a Settings<'a>,
    pub machine: Machine<'a>,
    pub exact: bool,
    pub visited: Visited,
    pub records: Records<W>,
    pub workers: Vec<Worker<'a, W>>,
    pub frontier: Vec<Range<u32>>,
    /// Ranges of the numbers of all states found so far. Only kept in exact mode.
    pub all: Vec<Range<u32>>,
    pub depth: u32,
    pub levels: Vec<Depth>,
    pub claimed: AtomicU64,
    pub generated: AtomicU64,
    pub first_depths: Vec<Option<u32>>,
    pub found: Vec<Option<LastStep>>,
    pub panic: Option<(LastStep, String)>,
    pub reported: u32,
    /// Bit set of the properties that the initial state violates or reaches.
    pub initial: u32,
    /// Number of states and steps before the current level.
    pub level_before: (u64, u64),
    /// Time of the last checkpoint, or of the start if there is none.
    pub last_checkpoint: Instant,
    /// Correction to add to this process's state count to get the number of used slots (words) in the table of known
    /// states. It can be negative (modulo 2^64), such as after states were moved to disk.
    ///
    /// Slots are also used by fingerprints that were looked up for or by other processes, and by states that still have
    /// to be compared with those on disk.
    pub other_words: AtomicU64,
    /// Files on disk, if spilling is enabled.
    pub files: Option<Files>,
    /// Progress of the other processes, as of the last synchronization.
    pub others: Others,
    pub limit: Option<Limit>,
    /// True if states were lost because the search ran out of 32-bit state numbers.
    pub is_full: bool,
    /// States below this number were already compared with the fingerprints on disk, to see whether they are new.
    pub resolved_to: u32,
    pub peak_bytes: usize,
    /// Memory of all thread caches, as of the last pause.
    pub bytes_of_threads: usize,
    pub start: Instant,
}

/// Progress of the other processes in a distributed exploration.
#[derive(Default)]
pub(crate) struct Others {
    pub count: u64,
    /// Number of states and number of steps of all other processes, as of the last synchronization.
    pub did: (u64, u64),
    /// Number of states of this process, as of the last synchronization. Since then, each other process is assumed to
    /// have found as many new states as this one.
    pub own: u64,
}

impl<'a, const W: usize> Search<'a, W> {
    pub fn new(settings: &'a Settings<'a>, machine: Machine<'a>) -> Self {
        let exact = settings.mode == Mode::Exact;
        let workers = (0..settings.threads).map(|_| Worker::new(machine)).collect();
        Search {
            exact,
            visited: Visited::new(min_slots(settings.threads)),
            records: Records::new(!exact, exact && machine.group.len() > 1),
            workers,
            frontier: Vec::new(),
            all: Vec::new(),
            depth: 0,
            levels: Vec::new(),
            claimed: AtomicU64::new(0),
            generated: AtomicU64::new(0),
            first_depths: vec![None; machine.kinds.len()],
            found: vec![None; machine.properties.names.len()],
            panic: None,
            reported: 0,
            initial: 0,
            level_before: (0, 0),
            last_checkpoint: Instant::now(),
            other_words: AtomicU64::new(0),
            files: None,
            others: Others::default(),
            limit: None,
            is_full: false,
            resolved_to: 0,
            peak_bytes: 0,
            bytes_of_threads: 0,
            start: Instant::now(),
            settings,
            machine,
        }
    }

    /// Runs the search, and returns the report.
    pub fn run(mut self) -> Result<Numbered, Error> {
        if let Some(Spill { directory, .. }) = &self.settings.spill {
            let files = Files::create(directory).map_err(|error| Error::spill(directory, &error))?;
            self.files = Some(files);
        }
        let mut left = if let Some(directory) = &self.settings.resume {
            self.load(directory)?
        } else {
            self.begin();
            Vec::new()
        };
        loop {
            if let Some(error) = self.machine.error() {
                return Err(error);
            }
            left = if left.is_empty() { self.next_level() } else { left };
            if left.is_empty() || self.limit.is_some() {
                break;
            }
            left = self.expand_level(left)?;
        }
        if left.is_empty() && self.frontier.is_empty() && !self.is_full {
            // If nothing was left when the limit was reached, the exploration is complete.
            self.limit = None;
        }
        if let Some(directory) = self.settings.checkpoint.as_ref().filter(|_| self.limit.is_some()) {
            self.save(&directory.0, &left)?;
        }
        // Properties that were violated or reached in an unfinished level are reported too.
        self.resolve()?;
        self.collect();
        self.report()
    }

    /// Starts the next level. Returns the states to expand, or nothing if the search is over.
    pub fn next_level(&mut self) -> Vec<Range<u32>> {
        if self.should_stop() || self.frontier.is_empty() {
            return Vec::new();
        }
        if self.settings.max_depth.is_some_and(|max| self.depth >= max) {
            self.limit = Some(Limit::Depth);
            return Vec::new();
        }
        self.depth += 1;
        self.level_before = self.counts();
        split(&std::mem::take(&mut self.frontier))
    }

    /// Inserts and checks the initial state.
    pub fn begin(&mut self) {
        let initial = self.machine.code.initial();
        let mut state = [0; W];
        state[..initial.len()].copy_from_slice(&initial);
        let findings = self.workers[0].judge_initial(self.machine, &initial, self.machine.has_boundary);
        let Some(findings) = findings else { return };
        self.generated.store(1, Ordering::Relaxed);
        let (units, pause) = (Vec::new(), AtomicBool::new(false));
        let mut worker = self.workers.remove(0);
        worker.insert_initial(&self.level(&units, &pause, &AtomicBool::new(false), u64::MAX), &state);
        self.workers.insert(0, worker);
        (self.initial, self.reported) = (findings, findings);
        self.next_frontier();
        self.levels.push(Depth { depth: 0, states: 1, generated: 1 });
    }

    pub fn known(&self) -> Known<'_, W> {
        let symmetric = self.machine.group.len() > 1;
        Known { visited: &self.visited, records: &self.records, exact: self.exact, symmetric }
    }

    pub fn level<'l>(
        &'l self,
        units: &'l [Range<u32>],
        pause: &'l AtomicBool,
        is_full: &'l AtomicBool,
        max_words: u64,
    ) -> Level<'l, W> {
        Level {
            machine: self.machine,
            known: self.known(),
            has_boundary: self.machine.has_boundary,
            reported: self.reported,
            units,
            next_unit: AtomicUsize::new(0),
            left: Mutex::new(Vec::new()),
            pause,
            claimed: &self.claimed,
            max_words,
            generated: &self.generated,
            is_full,
            other_words: &self.other_words,
            defers: self.files.as_ref().is_some_and(Files::defers),
            partition: None,
        }
    }

    /// Expands the rest of a level, until it is finished or a limit is reached. Grows the table and writes
    /// checkpoints in between. Returns the states that are left.
    pub fn expand_level(&mut self, mut left: Vec<Range<u32>>) -> Result<Vec<Range<u32>>, Error> {
        while !left.is_empty() {
            if self.limit.is_none() {
                self.make_room()?;
            }
            if self.limit.is_some() || self.machine.error().is_some() {
                return Ok(left);
            }
            left = self.expand(&left);
            if self.limit == Some(Limit::Memory) && self.can_spill() {
                self.limit = None;
                self.spill_table()?;
            }
            if self.limit.is_none() && self.is_checkpoint_due() {
                let directory = self.settings.checkpoint.as_ref().map(|(directory, _)| directory.clone());
                directory.map_or(Ok(()), |directory| self.save(&directory, &left))?;
                self.last_checkpoint = Instant::now();
            }
        }
        self.resolve()?;
        self.end_level();
        self.spill_links(self.first_needed_state())?;
        if self.limit == Some(Limit::Memory) && self.can_spill() {
            // Memory that only this level needed is free now.
            self.limit = self.reached_limit();
        }
        Ok(left)
    }

    fn is_checkpoint_due(&self) -> bool {
        let is_alone = self.settings.cluster.is_none();
        let checkpoint = self.settings.checkpoint.as_ref().filter(|_| is_alone);
        checkpoint.is_some_and(|(_, every)| self.last_checkpoint.elapsed() >= *every)
    }

    pub fn end_level(&mut self) {
        let taken = |at: usize| self.workers.iter().any(|worker| worker.tally.taken[at] > 0);
        for at in 0..self.first_depths.len() {
            if self.first_depths[at].is_none() && taken(at) {
                self.first_depths[at] = Some(self.depth);
            }
        }
        self.next_frontier();
        let (before, after) = (self.level_before, self.counts());
        let (states, generated) = (after.0 - before.0, after.1 - before.1);
        if generated > 0 {
            self.levels.push(Depth { depth: self.depth, states, generated });
        }
        self.collect();
    }

    pub fn counts(&self) -> (u64, u64) {
        let own = (self.claimed.load(Ordering::Relaxed), self.generated.load(Ordering::Relaxed));
        (own.0 + self.others.did.0, own.1 + self.others.did.1)
    }

    /// Replaces the frontier by the new states of this level.
    pub fn next_frontier(&mut self) {
        self.frontier = self.take_confirmed();
        self.frontier.extend(self.workers.iter_mut().flat_map(|worker| worker.cursor.take()));
        self.frontier.sort_unstable_by_key(|range| range.start);
        if self.exact {
            self.all.extend(self.frontier.iter().cloned());
        } else {
            self.records.forget_below(self.first_needed_state());
        }
    }

    /// Returns the lowest number of a state that will still be expanded or found.
    fn first_needed_state(&self) -> u32 {
        // A thread that found nothing in this level may still assign numbers from an older block.
        let floors = self.workers.iter().map(|worker| worker.cursor.floor());
        let first = self.frontier.first().map(|range| range.start);
        first.map_or(0, |first| floors.fold(first, u32::min))
    }

    /// Collects the findings of all threads. For each property, the one with the lowest fingerprint is kept.
    fn collect(&mut self) {
        let of_panics = self.workers.iter_mut().filter_map(|worker| worker.panic.take());
        self.panic = self.panic.take().into_iter().chain(of_panics).min_by(|a, b| a.0.cmp(&b.0));
        for at in 0..self.found.len() {
            let of_level = self.workers.iter_mut().filter_map(|worker| worker.found[at].take()).min();
            if self.reported >> at & 1 == 0 && of_level.is_some() {
                self.found[at] = of_level;
                self.reported |= 1 << at;
            }
        }
    }

    /// Returns whether the search must stop before the next level.
    pub fn should_stop(&mut self) -> bool {
        let violated = self.reported & self.machine.properties.always != 0 || self.panic.is_some();
        if self.limit.is_none() && violated && !self.settings.keeps_going {
            self.limit = Some(Limit::Violation);
        }
        self.limit.is_some()
    }

    /// Expands these ranges until they are finished, or a pause is requested. Returns what is left.
    fn expand(&mut self, units: &[Range<u32>]) -> Vec<Range<u32>> {
        let (pause, is_full) = (AtomicBool::new(false), AtomicBool::new(false));
        let states: u64 = units.iter().map(|unit| u64::from(unit.end - unit.start)).sum();
        let mut workers = std::mem::take(&mut self.workers);
        let level = self.level(units, &pause, &is_full, self.max_words());
        let mut limit = None;
        if states < PARALLEL_MIN {
            workers[0].run_safely(&level);
            limit = self.reached_limit();
        } else {
            let (finished, watcher) = (AtomicUsize::new(0), std::thread::current());
            std::thread::scope(|scope| {
                for worker in &mut workers {
                    let (level, guard) = (&level, FinishedGuard { finished: &finished, watcher: &watcher });
                    scope.spawn(move || {
                        let _guard = guard;
                        worker.run_safely(level);
                    });
                }
                limit = self.watch(&pause, &finished, self.settings.threads);
            });
        }
        let next = level.next_unit.load(Ordering::Relaxed).min(units.len());
        let mut left = std::mem::take(&mut *lock(&level.left));
        left.extend_from_slice(&units[next..]);
        self.workers = workers;
        if is_full.load(Ordering::Relaxed) {
            limit = Some(Limit::States);
            self.is_full = true;
        }
        self.limit = limit;
        split(&left)
    }

    /// Reports progress until all threads have finished, and tells them to pause if a limit is reached. Returns that
    /// limit.
    fn watch(&self, pause: &AtomicBool, finished: &AtomicUsize, threads: usize) -> Option<Limit> {
        let mut limit = None;
        let mut interval = Duration::from_micros(200);
        while finished.load(Ordering::Acquire) < threads {
            std::thread::park_timeout(interval);
            interval = (interval * 2).min(PROGRESS_INTERVAL);
            if let Some(callback) = &self.settings.on_progress {
                callback(&self.progress());
            }
            limit = limit.or_else(|| self.reached_limit());
            if limit.is_some() || self.machine.error().is_some() || self.is_checkpoint_due() {
                pause.store(true, Ordering::Relaxed);
            }
        }
        limit
    }

    /// Returns the limit that is reached, if any.
    pub fn reached_limit(&self) -> Option<Limit> {
        let settings = self.settings;
        let own = self.claimed.load(Ordering::Relaxed).saturating_sub(self.others.own);
        let states = self.counts().0 + own * self.others.count;
        let limits = [
            (Limit::Interrupt, settings.interrupt.is_some_and(|flag| flag.load(Ordering::Relaxed))),
            (Limit::Time, settings.timeout.is_some_and(|max| self.start.elapsed() >= max)),
            (Limit::States, settings.max_states.is_some_and(|max| states >= max)),
            (Limit::Memory, settings.max_memory.is_some_and(|max| self.bytes() >= max)),
        ];
        limits.into_iter().find_map(|(limit, is_reached)| is_reached.then_some(limit))
    }

    pub fn progress(&self) -> Progress {
        let (states, generated) = self.counts();
        let before: u64 = self.levels.iter().map(|level| level.states).sum();
        Progress {
            states,
            generated,
            depth: self.depth,
            frontier: states - before,
            bytes: self.bytes(),
            elapsed: self.start.elapsed(),
            locals: self.machine.locals.len(),
            envelopes: self.machine.envelopes.len(),
            cells: self.machine.cells.len(),
            globals: self.machine.globals.len(),
        }
    }
}

/// Splits ranges into parts of at most [`UNIT_STATES`] states.
pub(crate) fn split(ranges: &[Range<u32>]) -> Vec<Range<u32>> {
    let step = UNIT_STATES as usize;
    let parts = |range: &Range<u32>| {
        let end = range.end;
        range
            .clone()
            .step_by(step)
            .map(move |start| start..end.min(start.saturating_add(UNIT_STATES)))
            .collect::<Vec<_>>()
    };
    ranges.iter().flat_map(parts).collect()
}

/// Guard that signals the end of a thread when it is dropped, even after a panic.
pub(crate) struct FinishedGuard<'a> {
    pub finished: &'a AtomicUsize,
    pub watcher: &'a std::thread::Thread,
}

impl Drop for FinishedGuard<'_> {
    fn drop(&mut self) {
        self.finished.fetch_add(1, Ordering::Release);
        self.watcher.unpark();
    }
}
