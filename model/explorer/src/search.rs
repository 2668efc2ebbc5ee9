//! Breadth-first search: expands one level after another, with all threads, until no states are left or a limit is
//! reached.
//!
//! | modules | purpose |
//! |---|---|
//! | `space`, `worker` | the interface to a kind of model, and what its threads use |
//! | `actors` | expanding the states of actors, which is the hot path |
//! | `liveness` | properties of the state graph |
//! | `known`, `candidate`, `fingerprint`, `cache`, `evaluator`, `tally` | parts of the hot path |
//! | `capacity`, `spill` | growing the table of known states, and moving it to disk |
//! | `checkpoint` | saving and resuming a search |
//! | `result`, `path` | from numbers back to a report and its paths |
//! | `distributed`, `partition` | one search by several processes |

mod actors;
mod cache;
pub(crate) mod candidate;
mod capacity;
mod checkpoint;
#[cfg(feature = "distributed")]
mod distributed;
mod evaluator;
pub(crate) mod fingerprint;
mod known;
pub(crate) mod liveness;
// Workers always refer to a partition, but only distributed explorations create one.
#[cfg_attr(not(feature = "distributed"), expect(dead_code))]
mod partition;
pub(crate) mod path;
pub(crate) mod result;
pub(crate) mod space;
mod spill;
mod tally;
pub(crate) mod worker;

use std::ops::Range;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use self::actors::Caches;
use self::candidate::LastStep;
use self::capacity::min_slots;
use self::known::Known;
use self::partition::Partition;
use self::result::Numbered;
use self::space::{Facts, Space};
use self::spill::Files;
use self::tally::Totals;
use self::worker::{Level, Worker};
use crate::api::error::Error;
use crate::api::report::{Distribution, Level as Depth, Limit, Progress};
use crate::api::settings::{Mode, Settings, Spill};
use crate::memory;
use crate::panics::{Print, catch};
use crate::platform::{HAS_THREADS, Instant};
use crate::store::chunks::Chunks;
use crate::store::records::Records;
use crate::store::visited::Visited;

/// Maximum number of states that a thread takes at once.
const UNIT_STATES: u32 = 256;
/// Number of states at which liveness is first decided, and the factor from one decision to the next. So a search
/// without end finds its violations too.
const DECIDE_AT: (u64, u64) = (1 << 14, 8);
/// Number of new states that count as a millisecond where there is no clock.
const STATES_PER_MILLI: u64 = 50;
/// Interval between progress reports.
pub(crate) const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

/// A running search.
pub(crate) struct Search<'a, const W: usize, C = Caches<'a, W>> {
    pub settings: &'a Settings<'a>,
    pub space: &'a dyn Space<W, Cache = C>,
    pub facts: Facts<'a>,
    /// True if the table has the number of each state, and all states are kept.
    pub exact: bool,
    pub visited: Visited,
    pub records: Records<W>,
    pub workers: Vec<Worker<C>>,
    pub frontier: Vec<Range<u32>>,
    /// Ranges of the numbers of all states found so far. Only kept in exact mode.
    pub all: Vec<Range<u32>>,
    pub depth: u32,
    pub levels: Vec<Depth>,
    pub totals: Totals,
    pub first_depths: Vec<Option<u32>>,
    /// Last step to the discovery of each property. One more place after those of the properties is for a panic.
    pub found: Vec<Option<LastStep>>,
    /// Bit set of the properties that have a discovery in any process, by their places in `found`.
    pub reported: u64,
    /// Bit set of the liveness goals that each state meets. Empty if there are none.
    pub goals: Chunks<AtomicU64>,
    /// States of the level that is being expanded.
    pub last_level: Vec<Range<u32>>,
    /// Time at which a thread last looked at the limits, in milliseconds since the start.
    pub last_look: AtomicU64,
    /// Limit that a thread has noticed since the last pause.
    pub noticed: OnceLock<Limit>,
    /// Number of states and steps before the current level.
    pub level_before: (u64, u64),
    /// Time of the last checkpoint, or of the start if there is none.
    pub last_checkpoint: Instant,
    /// Files on disk, if spilling is enabled.
    pub files: Option<Files>,
    /// Progress of the other processes, as of the last synchronization.
    pub others: Others,
    /// Statistics of all processes. Empty unless the exploration is distributed.
    pub distribution: Distribution,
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

/// Function that exchanges messages with other processes while the workers expand states. Returns whether they must pause.
pub(crate) type Pump<'p, S> = &'p mut dyn FnMut(&S) -> Result<bool, Error>;

/// Progress of the other processes in a distributed exploration.
#[derive(Default)]
pub(crate) struct Others {
    pub count: u64,
    /// Number of states and number of steps of all other processes, as of the last synchronization.
    pub did: (u64, u64),
    /// Number of states of this process, as of the last synchronization. Since then, each other process is assumed to
    /// have found as many new states as this one.
    pub states_here: u64,
}

impl<'a, const W: usize, C: Send + Sync> Search<'a, W, C> {
    pub fn new(settings: &'a Settings<'a>, space: &'a dyn Space<W, Cache = C>) -> Self {
        let facts = space.facts();
        let exact =
            facts.properties.goals != 0 || (settings.mode == Mode::Exact && !facts.needs_steps);
        let workers = (0..settings.threads)
            .map(|_| Worker::new(facts, space.cache()))
            .collect();
        Search {
            exact,
            visited: Visited::new(min_slots(settings.threads).max(2 * facts.initial_states)),
            records: Records::new(!exact || facts.needs_steps, exact && facts.symmetry > 1),
            workers,
            frontier: Vec::new(),
            all: Vec::new(),
            depth: 0,
            levels: Vec::new(),
            totals: Totals::default(),
            first_depths: vec![None; facts.kinds.len()],
            found: vec![None; facts.properties.count + 1],
            reported: 0,
            goals: Chunks::new(),
            last_level: Vec::new(),
            last_look: AtomicU64::new(0),
            noticed: OnceLock::new(),
            level_before: (0, 0),
            last_checkpoint: Instant::now(),
            distribution: Distribution::default(),
            files: None,
            others: Others::default(),
            limit: None,
            is_full: false,
            resolved_to: 0,
            peak_bytes: 0,
            bytes_of_threads: 0,
            start: Instant::now(),
            settings,
            space,
            facts,
        }
    }

    /// Runs the search, and returns the report.
    pub fn run(self) -> Result<Numbered, Error> {
        let Search {
            settings,
            space,
            start,
            ..
        } = self;
        let is_unchecked = settings.resume.is_some() && !self.trusts_checkpoint();
        let goals = self.facts.properties.goals;
        let report = self.run_from(settings.resume.as_deref())?;

        // The old states may be those of another model. A path to a violation of safety is replayed on this one. But
        // that no state is left, or that a goal is never reached, depends on all old states.
        let rests_on_old_states = report.limit.is_none()
            || report
                .discoveries
                .iter()
                .any(|found| goals >> found.property & 1 == 1);
        if !is_unchecked || !rests_on_old_states {
            return Ok(report);
        }

        space.free_memory();
        let again = Search {
            start,
            ..Search::new(settings, space)
        };
        Ok(Numbered {
            is_repeated: true,
            ..again.run_from(None)?
        })
    }

    /// Searches from the checkpoint in a directory, or from the initial states.
    fn run_from(mut self, checkpoint: Option<&Path>) -> Result<Numbered, Error> {
        if let Some(Spill { directory, .. }) = &self.settings.spill {
            let files =
                Files::create(directory).map_err(|error| Error::spill(directory, &error))?;
            self.files = Some(files);
        }
        let mut left = if let Some(directory) = checkpoint {
            self.load(directory)?
        } else {
            self.begin();
            Vec::new()
        };
        let mut decide_at = DECIDE_AT.0;
        loop {
            if let Some(error) = self.error() {
                return Err(error);
            }
            if left.is_empty() {
                if self.counts().0 >= decide_at
                    && !self.settings.keeps_going
                    && !self.frontier.is_empty()
                {
                    decide_at = self.counts().0 * DECIDE_AT.1;
                    self.limit =
                        self.limit
                            .or(self.decide()?.discoveries.first().map(|_| Limit::Violation));
                }
                left = self
                    .next_level(!self.frontier.is_empty())
                    .unwrap_or_default();
            }
            if left.is_empty() || self.limit.is_some() {
                break;
            }
            left = self.expand_level(left)?;
        }
        if left.is_empty() && self.frontier.is_empty() && !self.is_full {
            // If nothing was left when the limit was reached, the exploration is complete.
            self.limit = None;
        }
        if let Some(directory) = self
            .settings
            .checkpoint
            .as_ref()
            .filter(|_| self.limit.is_some())
        {
            self.save(&directory.0, &left)?;
        }
        // Properties that were violated or reached in an unfinished level are reported too.
        self.resolve()?;
        self.collect();
        self.error().map_or(Ok(()), Err)?;
        let mut found = Numbered {
            deepest: self.deepest()?,
            ..self.decide()?
        };
        found.discoveries.splice(..0, self.discoveries()?);
        Ok(self.report(found))
    }

    /// Starts the next level, if it `has_states` in any process. Returns the states to expand here, or `None` if the
    /// search is over.
    pub fn next_level(&mut self, has_states: bool) -> Option<Vec<Range<u32>>> {
        let properties = self.facts.properties;
        let is_violated = self.reported & (properties.always | 1 << properties.count) != 0;
        let is_deep = self.settings.max_depth.is_some_and(|max| self.depth >= max)
            || self
                .settings
                .enough_states
                .is_some_and(|enough| self.counts().0 >= enough);
        self.limit = self
            .limit
            .or((is_violated && !self.settings.keeps_going).then_some(Limit::Violation));
        self.limit = self
            .limit
            .or((has_states && is_deep).then_some(Limit::Depth));
        if self.limit.is_some() || !has_states {
            return None;
        }
        self.depth += 1;
        self.level_before = self.counts();
        self.last_level = split(&std::mem::take(&mut self.frontier));
        Some(self.last_level.clone())
    }

    /// Inserts and checks the initial states.
    pub fn begin(&mut self) {
        self.with_level(&[], None, |search, workers, level| {
            search.space.begin(&mut workers[0], level)
        });
        self.end_level();
    }

    /// Returns the first error that was found in the model, if any.
    pub fn error(&self) -> Option<Error> {
        self.facts.error.get().cloned()
    }

    /// Runs a thread's work. A panic that was not caught elsewhere ends the exploration with an error.
    pub fn work(&self, level: &Level<W>, work: impl FnOnce()) {
        if self.settings.timeout.is_some() {
            self.settings.watchdog.add_thread();
        }
        let _printing = HAS_THREADS.then(|| Print::Once.set());
        catch(work).unwrap_or_else(|panic| level.fail(Error::Panicked(panic)));
    }

    pub fn known(&self) -> Known<'_, W> {
        let symmetric = self.facts.symmetry > 1;
        Known {
            visited: &self.visited,
            records: &self.records,
            exact: self.exact,
            symmetric,
        }
    }

    /// Calls `work` with the workers, and with what they share while they expand `units`.
    pub fn with_level<T>(
        &mut self,
        units: &[Range<u32>],
        partition: Option<&Partition<W>>,
        work: impl FnOnce(&Self, &mut [Worker<C>], &Level<W>) -> T,
    ) -> T {
        let mut workers = std::mem::take(&mut self.workers);
        let level = Level {
            facts: self.facts,
            known: self.known(),
            goals: &self.goals,
            reported: self.reported,
            units,
            next_unit: AtomicUsize::new(0),
            left: Mutex::default(),
            pause: AtomicBool::new(false),
            must_pause: &|| self.must_pause(),
            is_last: self.settings.max_depth == Some(self.depth),
            totals: &self.totals,
            max_words: self.max_words(),
            is_full: AtomicBool::new(false),
            defers: self.files.as_ref().is_some_and(Files::defers),
            partition,
        };
        let result = work(self, &mut workers, &level);
        self.is_full |= level.is_full.into_inner();
        self.workers = workers;
        result
    }

    /// Expands the rest of a level, until it is finished or a limit is reached. Grows the table and writes
    /// checkpoints in between. Returns the states that are left.
    pub fn expand_level(&mut self, mut left: Vec<Range<u32>>) -> Result<Vec<Range<u32>>, Error> {
        while !left.is_empty() {
            if self.limit.is_none() {
                self.make_room()?;
            }
            if self.limit.is_some() || self.error().is_some() {
                return Ok(left);
            }
            left = self.expand(&left, None)?;
            if self.limit == Some(Limit::Memory) && self.can_spill() {
                self.limit = None;
                self.spill_table()?;
            }
            if let Some(directory) = self.due_checkpoint().filter(|_| self.limit.is_none()) {
                self.save(directory, &left)?;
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

    /// Returns the directory for checkpoints if one is due, and this process explores alone.
    fn due_checkpoint(&self) -> Option<&'a Path> {
        let (directory, every) = self
            .settings
            .checkpoint
            .as_ref()
            .filter(|_| self.settings.cluster.is_none())?;
        (self.last_checkpoint.elapsed() >= *every).then_some(directory)
    }

    /// Finishes a level: counts it, and makes its new states the frontier.
    pub fn end_level(&mut self) {
        self.collect();
        for (first, taken) in self
            .first_depths
            .iter_mut()
            .zip(&self.workers[0].tally.taken)
        {
            *first = first.or((*taken > 0).then_some(self.depth));
        }
        self.next_frontier();
        let (before, after) = (self.level_before, self.counts());
        let (states, generated) = (after.0 - before.0, after.1 - before.1);
        if generated > 0 {
            self.levels.push(Depth {
                depth: self.depth,
                states,
                generated,
            });
        }
    }

    /// Returns the numbers of states and of steps, in all processes together.
    pub fn counts(&self) -> (u64, u64) {
        let (states, steps) = self.totals.counts();
        (states + self.others.did.0, steps + self.others.did.1)
    }

    /// Replaces the frontier by the new states of this level.
    pub fn next_frontier(&mut self) {
        self.frontier = self.take_confirmed();
        self.frontier.extend(
            self.workers
                .iter_mut()
                .flat_map(|worker| worker.cursor.take()),
        );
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

    /// Moves the results of all threads to the first worker.
    pub fn gather(&mut self) {
        let (first, others) = self.workers.split_at_mut(1);
        for other in others {
            first[0].absorb(other);
        }
    }

    /// Collects the findings of all threads. For each property, the one with the lowest fingerprint is kept.
    pub fn collect(&mut self) {
        self.gather();
        for (at, found) in self.workers[0].found.iter_mut().enumerate() {
            if let Some(last) = found
                .take()
                .filter(|_| (self.reported | self.facts.properties.goals) >> at & 1 == 0)
            {
                self.found[at] = Some(last);
                self.reported |= 1 << at;
            }
        }
    }

    /// Expands these ranges until they are finished, or a pause is requested. Returns what is left.
    pub fn expand(
        &mut self,
        units: &[Range<u32>],
        others: Option<(&Partition<W>, Pump<Self>)>,
    ) -> Result<Vec<Range<u32>>, Error> {
        let (partition, pump) = others.unzip();
        let left = self.with_level(units, partition, |search, workers, level| {
            let threads = if HAS_THREADS && states(units) >= search.facts.parallel_min {
                workers.len()
            } else {
                1
            };
            search.run_threads(&mut workers[..threads.min(units.len())], level, pump)?;
            let next = level.next_unit.load(Ordering::Relaxed).min(units.len());
            Ok([&level.left.lock(), &units[next..]].concat())
        })?;
        let noticed = self.noticed.take();
        self.limit = self
            .is_full
            .then_some(Limit::States)
            .or(noticed)
            .or_else(|| self.reached_limit());
        Ok(split(&left))
    }

    /// Runs each worker on a thread. The current thread is one of them, unless it has to `pump`.
    fn run_threads(
        &self,
        workers: &mut [Worker<C>],
        level: &Level<W>,
        pump: Option<Pump<Self>>,
    ) -> Result<(), Error> {
        let run = |worker| self.work(level, || self.space.expand(worker, level));
        let (here, elsewhere) = workers.split_at_mut(usize::from(pump.is_none()));
        std::thread::scope(|scope| {
            let threads: Vec<_> = elsewhere
                .iter_mut()
                .map(|worker| scope.spawn(|| run(worker)))
                .collect();
            here.iter_mut().for_each(run);
            let Some(pump) = pump else { return Ok(()) };
            while !threads
                .iter()
                .all(std::thread::ScopedJoinHandle::is_finished)
            {
                let pauses = pump(self);
                level
                    .pause
                    .fetch_or(pauses != Ok(false) || self.must_pause(), Ordering::Relaxed);
                pauses?;
            }
            Ok(())
        })
    }

    /// Returns whether there is a reason to pause, and reports the progress. Threads call this after every few states. It
    /// does something only once in a millisecond.
    fn must_pause(&self) -> bool {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let now = if HAS_THREADS {
            millis(self.start.elapsed())
        } else {
            self.counts().0 / STATES_PER_MILLI
        };
        if now <= self.last_look.load(Ordering::Relaxed) {
            return false;
        }
        let (before, mut limit) = (
            self.last_look.fetch_max(now, Ordering::Relaxed),
            self.reached_limit(),
        );
        if now / millis(PROGRESS_INTERVAL) > before / millis(PROGRESS_INTERVAL) {
            self.settings.show(&self.progress());
            // The allocator may keep what was freed when the search moved to disk.
            let max = self
                .settings
                .max_resident
                .filter(|_| !self.files.as_ref().is_some_and(Files::defers));
            limit = limit.or(max
                .filter(|max| memory::current() >= *max)
                .map(|_| Limit::Memory));
        }
        let is_limited = limit
            .map(|limit| self.noticed.get_or_init(|| limit))
            .is_some();
        is_limited || self.due_checkpoint().is_some() || self.facts.error.get().is_some()
    }

    /// Returns the limit that is reached, if any.
    pub fn reached_limit(&self) -> Option<Limit> {
        let settings = self.settings;
        let new = self
            .totals
            .counts()
            .0
            .saturating_sub(self.others.states_here);
        let states = self.counts().0 + new * self.others.count;
        let is_full = || settings.max_memory.is_some_and(|max| self.bytes() >= max);
        settings
            .reached_limit(self.start, states)
            .or_else(|| is_full().then_some(Limit::Memory))
    }

    pub fn progress(&self) -> Progress {
        let (states, generated) = self.counts();
        let is_finished = self
            .levels
            .last()
            .is_some_and(|level| level.depth == self.depth);
        Progress {
            states,
            generated,
            depth: self.depth,
            frontier: if is_finished {
                0
            } else {
                states - self.level_before.0
            },
            bytes: self.bytes(),
            elapsed: self.start.elapsed(),
            ..self.space.sizes()
        }
    }
}

/// Splits ranges into parts of at most [`UNIT_STATES`] states.
pub(crate) fn split(ranges: &[Range<u32>]) -> Vec<Range<u32>> {
    let parts = |&Range { start, end }: &Range<u32>| {
        (start..end)
            .step_by(UNIT_STATES as usize)
            .map(move |start| start..end.min(start.saturating_add(UNIT_STATES)))
    };
    ranges.iter().flat_map(parts).collect()
}

/// Returns the number of states in these ranges.
pub(crate) fn states(ranges: &[Range<u32>]) -> u64 {
    ranges
        .iter()
        .map(|range| u64::from(range.end - range.start))
        .sum()
}
