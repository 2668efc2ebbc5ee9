//! Breadth-first search: expands one level after another, with all threads, until no states are left or a limit is
//! reached.
//!
//! The search knows a model only through the trait [`Space`], and a state only as `W` words. [`Search`] consists of
//! parts that own their data and do not refer back to it. Its own methods say in which order things happen: this file has
//! the loop over the levels, and three others have what happens in between and at the end.
//!
//! | modules | purpose |
//! |---|---|
//! | `capacity`, `checkpoint`, `result` | methods of `Search`: making room, saving and resuming, the report |
//! | `states`, `frontier`, `levels`, `findings`, `pool`, `tally`, `peers`, `limits` | the parts of `Search` |
//! | `space`, `facts` | the interface to a kind of model |
//! | `worker`, `known`, `candidate`, `partition` | what a model uses while its threads expand a level |
//! | `growth`, `path` | fields without a bound, and stored paths |
//! | `spill`, `binary` | the files of a search on disk, and of a checkpoint |
//! | `distributed` | one search by several processes, each of which drives a `Search` |

pub(crate) mod binary;
pub(crate) mod candidate;
mod capacity;
mod checkpoint;
#[cfg(feature = "distributed")]
pub(crate) mod distributed;
pub(crate) mod facts;
mod findings;
mod frontier;
pub(crate) mod growth;
pub(crate) mod known;
mod levels;
mod limits;
// Workers always refer to a partition, but only distributed explorations create one.
#[cfg_attr(not(feature = "distributed"), expect(dead_code))]
pub(crate) mod partition;
pub(crate) mod path;
mod peers;
mod pool;
pub(crate) mod result;
pub(crate) mod space;
mod spill;
mod states;
pub(crate) mod tally;
pub(crate) mod worker;

use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::ScopedJoinHandle;

use parking_lot::Mutex;
use raftlab_common::os::memory;
use raftlab_common::panics::{Print, catch};

use self::capacity::min_slots;
use self::facts::Facts;
use self::findings::Findings;
use self::frontier::{Frontier, count_states, split_into_units};
use self::levels::Levels;
use self::limits::{Clock, Due, Limits};
use self::partition::{Partition, QUERY_BATCH};
use self::peers::Peers;
use self::pool::Pool;
use self::result::Numbered;
use self::space::Space;
use self::states::StateStore;
use self::tally::{Counts, Totals};
use self::worker::{LevelContext, Worker};
use crate::api::error::Error;
use crate::api::report::{Limit, Progress};
use crate::api::settings::Settings;
use crate::platform::{HAS_THREADS, Instant};

/// A running search. It stores `W` words for each state, and a cache of type `C` for each thread.
pub(crate) struct Search<'a, const W: usize, C> {
    settings: &'a Settings<'a>,
    space: &'a dyn Space<W, Cache = C>,
    facts: Facts<'a>,

    states: StateStore<W>,
    frontier: Frontier,
    levels: Levels,
    findings: Findings,
    pool: Pool<C>,
    totals: Totals,
    peers: Peers,
    limits: Limits,
    clock: Clock,
}

/// Function that exchanges messages with other processes while the workers expand states. Returns whether they must pause.
type Pump<'p, S> = &'p mut dyn FnMut(&S) -> Result<bool, Error>;

/// The loop over the levels.
impl<'a, const W: usize, C: Send + Sync> Search<'a, W, C> {
    pub fn new(settings: &'a Settings<'a>, space: &'a dyn Space<W, Cache = C>) -> Self {
        let facts = space.facts();
        let mut slots = min_slots(settings.threads).max(2 * facts.initial_states);
        if settings.cluster.is_some() {
            // At least a fifth of the table is free when a query is answered. That must be enough for a whole batch.
            slots = slots.max(8 * QUERY_BATCH);
        }

        Search {
            settings,
            space,
            facts,
            pool: Pool::new(settings.threads, facts, || space.cache()),
            states: StateStore::new(facts, settings.mode, slots),
            frontier: Frontier::default(),
            levels: Levels::new(facts.kinds),
            findings: Findings::new(facts.properties),
            totals: Totals::default(),
            peers: Peers::default(),
            limits: Limits::default(),
            clock: Clock::new(Instant::now()),
        }
    }

    /// Searches from the checkpoint that is to be resumed, or from the initial states, and returns the report.
    pub fn run(mut self) -> Result<Numbered, Error> {
        if let Some(spill) = &self.settings.spill {
            self.states.allow_spill(&spill.directory)?;
        }
        if let Some((directory, _)) = &self.settings.checkpoint {
            checkpoint::check_replaceable(directory)?;
        }
        let remaining = if let Some(directory) = &self.settings.resume {
            self.load(directory)?
        } else {
            self.begin();
            Vec::new()
        };

        let remaining = self.explore(remaining)?;
        if remaining.is_empty() && self.frontier.is_empty() {
            self.limits.note_exhausted();
        }
        if let Some((directory, _)) = &self.settings.checkpoint
            && self.limits.is_reached()
        {
            self.save(directory, &remaining)?;
        }

        // Properties that were violated or reached in an unfinished level are reported too.
        self.resolve_deferred()?;
        self.collect_findings();
        self.check_model()?;

        let found = Numbered {
            deepest: self.deepest_paths()?,
            discoveries: self.discoveries()?,
            ..Numbered::default()
        };
        Ok(self.report(found, &self.pool.gathered().tally))
    }

    /// Inserts and checks the initial states.
    fn begin(&mut self) {
        self.with_level(&[], None, |search, workers, level| {
            search.space.begin(&mut workers[0], level);
        });
        self.end_level();
    }

    /// Expands the `remaining` states of the current level, and then one level after another. Returns the states that
    /// a limit has left unexpanded in the last one.
    fn explore(&mut self, mut remaining: Vec<Range<u32>>) -> Result<Vec<Range<u32>>, Error> {
        loop {
            self.check_model()?;

            if remaining.is_empty() {
                let has_states = !self.frontier.is_empty();
                remaining = self.next_level(has_states).unwrap_or_default();
            }

            if remaining.is_empty() || self.limits.is_reached() {
                return Ok(remaining);
            }
            remaining = self.expand_level(remaining)?;
        }
    }

    /// Starts the next level. `has_states` is true if any process has states to expand in it. Returns the states that
    /// this process must expand, or `None` if the search is over.
    fn next_level(&mut self, has_states: bool) -> Option<Vec<Range<u32>>> {
        let settings = self.settings;
        let is_violated = self
            .facts
            .properties
            .has_violation(self.findings.reported());
        if is_violated && !settings.keeps_going {
            self.limits.reach(Limit::Violation);
        }

        let is_deep_enough = settings
            .max_depth
            .is_some_and(|max| self.levels.depth() >= max);
        if has_states && is_deep_enough {
            self.limits.reach(Limit::Depth);
        }

        if self.limits.is_reached() || !has_states {
            return None;
        }
        self.levels.begin(self.counts());
        Some(self.frontier.advance())
    }

    /// Expands the rest of a level, until it is finished or a limit is reached. Grows the table and writes
    /// checkpoints in between. Returns the states that are left.
    fn expand_level(&mut self, mut remaining: Vec<Range<u32>>) -> Result<Vec<Range<u32>>, Error> {
        while !remaining.is_empty() {
            if !self.limits.is_reached() {
                self.make_room()?;
            }
            if self.limits.is_reached() || self.has_error() {
                return Ok(remaining);
            }

            remaining = self.expand_until_pause(&remaining, None, None)?;

            if self.can_continue_on_disk() {
                self.limits.set(None);
                self.spill_table()?;
            }
            if let Some(directory) = self.due_checkpoint()
                && !self.limits.is_reached()
            {
                self.save(directory, &remaining)?;
            }
        }

        self.resolve_deferred()?;
        self.end_level();
        self.states.spill_links(self.first_needed_state())?;
        if self.can_continue_on_disk() {
            // The memory that only this level needed is free now, so check again whether a limit is still reached.
            self.limits.set(self.current_limit());
        }
        Ok(remaining)
    }

    /// Finishes a level: counts it, and makes its new states the frontier.
    fn end_level(&mut self) {
        self.collect_findings();
        self.levels
            .finish(self.counts(), &self.pool.gathered().tally);

        let mut found = self.states.take_confirmed();
        found.extend(self.pool.take_found());
        found.sort_unstable_by_key(|range| range.start);
        self.frontier.set_next(found);
        self.states
            .end_level(self.frontier.next(), self.first_needed_state());
    }

    /// Collects the findings of all threads. For each property, the one with the lowest fingerprint is kept.
    fn collect_findings(&mut self) {
        let worker = self.pool.gather();
        self.findings.take_from(&mut worker.found);
    }

    /// Returns the lowest number of a state that will still be expanded or found.
    fn first_needed_state(&self) -> u32 {
        let Some(first) = self.frontier.next().first() else {
            return 0;
        };
        // A thread that found nothing in this level may still assign numbers from an older block.
        self.pool.lowest_free_numbers().fold(first.start, u32::min)
    }

    /// Returns the numbers of all states, level by level. Only for an exact store.
    fn all_states(&self) -> Vec<Range<u32>> {
        let finished_levels = self.states.kept().iter().cloned();
        finished_levels.chain(self.pool.found()).collect()
    }
}

/// The threads.
impl<const W: usize, C: Send + Sync> Search<'_, W, C> {
    /// Expands `units` until they are finished, or a pause is requested. Returns the states that are left. In a
    /// distributed search, `partition` says which process owns a state, and `pump` exchanges messages with the other
    /// processes meanwhile. Otherwise both are `None`.
    fn expand_until_pause(
        &mut self,
        units: &[Range<u32>],
        partition: Option<&Partition<W>>,
        pump: Option<Pump<Self>>,
    ) -> Result<Vec<Range<u32>>, Error> {
        let is_parallel = HAS_THREADS && count_states(units) >= self.facts.parallel_min;
        let threads = if is_parallel {
            self.settings.threads
        } else {
            1
        };

        let remaining = self.with_level(units, partition, |search, workers, level| {
            search.run_threads(&mut workers[..threads.min(units.len())], level, pump)?;
            Ok(level.remaining())
        })?;

        let limit = self.limits.take_noticed().or_else(|| self.current_limit());
        self.limits.set(limit);
        Ok(split_into_units(&remaining))
    }

    /// Calls `work` with the workers, and with what they share while they expand `units`.
    fn with_level<T>(
        &mut self,
        units: &[Range<u32>],
        partition: Option<&Partition<W>>,
        work: impl FnOnce(&Self, &mut [Worker<C>], &LevelContext<W>) -> T,
    ) -> T {
        let mut workers = self.pool.lend();
        let level = LevelContext {
            facts: self.facts,
            known: self.states.known(),
            reported: self.findings.reported(),
            units,
            next_unit: AtomicUsize::new(0),
            unfinished: Mutex::default(),
            pause: AtomicBool::new(false),
            must_pause: &|| self.must_pause(),
            totals: &self.totals,
            max_words: self.max_words(),
            is_full: AtomicBool::new(false),
            defers: self.states.defers(),
            partition,
        };

        let result = work(self, &mut workers, &level);

        if level.is_full.into_inner() {
            self.limits.note_lost_states();
        }
        self.pool.take_back(workers);
        result
    }

    /// Runs each worker on its own thread. Without a `pump`, the current thread runs the first worker. With one, it
    /// calls the pump until all workers have finished.
    fn run_threads(
        &self,
        workers: &mut [Worker<C>],
        level: &LevelContext<W>,
        pump: Option<Pump<Self>>,
    ) -> Result<(), Error> {
        let run = |worker| self.guard(level, || self.space.expand(worker, level));
        let workers_here = usize::from(pump.is_none());
        let (here, elsewhere) = workers.split_at_mut(workers_here);

        std::thread::scope(|scope| {
            let mut threads = Vec::new();
            for worker in elsewhere {
                threads.push(scope.spawn(|| run(worker)));
            }

            let Some(pump) = pump else {
                run(&mut here[0]);
                return Ok(());
            };
            while !threads.iter().all(ScopedJoinHandle::is_finished) {
                // If the pump fails, the threads are told to pause before the error is returned. Otherwise the scope
                // would wait until they have finished the level.
                let asks_for_pause = pump(self);
                if asks_for_pause != Ok(false) || self.must_pause() {
                    level.pause.store(true, Ordering::Relaxed);
                }
                asks_for_pause?;
            }
            Ok(())
        })
    }

    /// Runs a thread's work. A panic that was not caught elsewhere ends the exploration with an error.
    fn guard(&self, level: &LevelContext<W>, work: impl FnOnce()) {
        if self.settings.timeout.is_some() {
            self.settings.watchdog.add_thread();
        }

        let _printing = HAS_THREADS.then(|| Print::Once.set());
        if let Err(panic) = catch(work) {
            level.fail(Error::Panicked(panic));
        }
    }
}

/// The reasons to pause or to stop.
impl<'a, const W: usize, C: Send + Sync> Search<'a, W, C> {
    /// Returns whether there is a reason to pause, and reports the progress. Threads call this after every few states,
    /// so it checks only once in a millisecond, and returns false in between.
    fn must_pause(&self) -> bool {
        let due = self.clock.due(|| self.counts().states);
        if due == Due::Nothing {
            return false;
        }

        let mut limit = self.current_limit();
        if due >= Due::Progress {
            self.settings.show(&self.progress());
        }
        if due == Due::Memory && self.is_process_too_large() {
            limit.get_or_insert(Limit::Memory);
        }

        if let Some(limit) = limit {
            self.limits.notice(limit);
            return true;
        }
        self.due_checkpoint().is_some() || self.has_error()
    }

    /// Returns the limit that the search exceeds now, if any.
    fn current_limit(&self) -> Option<Limit> {
        let states = self.peers.estimate_states(self.totals.counts());
        let limit = self.settings.reached_limit(self.clock.start(), states);
        if limit.is_none() && self.is_out_of_memory() {
            return Some(Limit::Memory);
        }
        limit
    }

    /// Returns whether the whole process uses too much memory. Once the search has moved to disk, that cannot be told,
    /// because the allocator may keep what was freed.
    fn is_process_too_large(&self) -> bool {
        !self.states.defers()
            && self
                .settings
                .max_resident
                .is_some_and(|max| memory::current() >= max)
    }

    fn can_continue_on_disk(&self) -> bool {
        self.limits.reached() == Some(Limit::Memory) && self.states.can_spill()
    }

    /// Returns the directory for checkpoints if one is due, and this process explores alone.
    fn due_checkpoint(&self) -> Option<&'a Path> {
        let (directory, interval) = self.settings.checkpoint.as_ref()?;
        let is_due = self.settings.cluster.is_none() && self.clock.since_checkpoint() >= *interval;
        is_due.then_some(directory)
    }

    fn has_error(&self) -> bool {
        self.facts.error.get().is_some()
    }

    /// Returns the first error that was found in the model, if there is one.
    fn check_model(&self) -> Result<(), Error> {
        match self.facts.error.get() {
            Some(error) => Err(error.clone()),
            None => Ok(()),
        }
    }

    /// Returns the counts of all processes together.
    fn counts(&self) -> Counts {
        self.peers.total(self.totals.counts())
    }

    fn progress(&self) -> Progress {
        let counts = self.counts();
        Progress {
            states: counts.states,
            generated: counts.steps,
            depth: self.levels.depth(),
            frontier: self.levels.states_in_progress(counts.states),
            bytes: self.bytes(),
            elapsed: self.clock.start().elapsed(),
        }
    }
}
