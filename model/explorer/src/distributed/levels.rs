//! Runs a distributed search, level after level.
//!
//! After each round, all processes exchange their status. Every decision, such as whether to start another level,
//! depends only on these statuses. So all processes decide alike, without a coordinator.

use std::fs;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Instant;

use super::link::Link;
use super::message::{Status, Witness};
use super::round::Member;
use crate::binary::{Reader, Writer};
use crate::error::Error;
use crate::fingerprint::canonical_fingerprint;
use crate::hash::{Domain, content_hash};
use crate::report::{Distribution, Level as Depth, Limit, SharedLevel};
use crate::search::outcome::Numbered;
use crate::search::{Others, Search, split};
use crate::settings::Cluster;
use crate::tally::Tally;

/// All limits that can end a search. A [`Status`] names a limit by its index in this list.
const LIMITS: [Limit; 6] =
    [Limit::States, Limit::Depth, Limit::Time, Limit::Memory, Limit::Interrupt, Limit::Violation];
/// Number of checkpoints that each process keeps. If a process dies while writing one, the previous checkpoint still
/// exists everywhere.
const KEPT: usize = 2;
/// Name of the file next to a checkpoint, with the additional state of a distributed search.
const FILE: &str = "together";

/// State of a distributed search that is equal in all processes, and a few counters of this process.
#[derive(Default)]
pub(crate) struct SharedState {
    /// Number of states of the current level that are not yet expanded, in all processes together.
    left: u64,
    /// Number of states found so far for the next level, in all processes together.
    frontier: u64,
    /// Number of states that this process had found when the current level began.
    own_before: u64,
    /// Index of the process that reports the finding of each property. `None` if there is no finding, or if it is in
    /// the initial state.
    pub winners: Vec<Option<u32>>,
    /// Index of the process that reports a panic of the model's code, if there is one.
    pub panic_winner: Option<u32>,
    /// Number of rounds since the start, including those before a checkpoint was resumed. Checkpoint directories are
    /// named after it.
    rounds: u64,
    /// Number of fingerprints that this process had sent to their owners before the checkpoint that was resumed.
    queries_before: u64,
    /// Counts of all processes together.
    pub tally: Tally,
    pub distribution: Distribution,
    /// True if all processes know about the error that ends the search, so that none waits for this one.
    is_error_announced: bool,
}

impl<const W: usize> Search<'_, W> {
    /// Runs a distributed search, and returns the report.
    pub fn run_in(mut self, cluster: &Cluster) -> Result<Numbered, Error> {
        let mut member = Member::new(Link::connect(cluster)?);
        let mut shared = SharedState::default();
        shared.distribution.processes = cluster.hosts.len();
        shared.winners = vec![None; self.found.len()];
        self.others.count = u64::from(member.link.processes) - 1;
        let explored = self
            .explore_together(&mut member, &mut shared, cluster)
            .and_then(|()| self.witness(&mut member, &mut shared));
        if explored.is_ok() || shared.is_error_announced {
            member.link.close();
        }
        self.workers[0].tally = shared.tally;
        Ok(self.report_of(explored?, Some(shared.distribution)))
    }

    fn explore_together(
        &mut self,
        member: &mut Member<W>,
        shared: &mut SharedState,
        cluster: &Cluster,
    ) -> Result<(), Error> {
        let mut left = self.start_together(member, shared, cluster)?;
        while self.limit.is_none() {
            if shared.left == 0 {
                if !self.begins_level(shared) {
                    break;
                }
                left = split(&std::mem::take(&mut self.frontier));
            }
            left = self.round(member, left)?;
            shared.rounds += 1;
            let statuses = self.agree(member, shared, &left, self.machine.error())?;
            if shared.left == 0 {
                self.end_level_together(shared, &statuses);
            }
            if statuses[0].saves && self.limit.is_none() {
                self.save_together(member, shared, &left)?;
            }
        }
        let was_split = shared.distribution.split_depth.is_some();
        if shared.left == 0 && shared.frontier == 0 && !self.is_full {
            // If nothing was left when the limit was reached, the exploration is complete.
            self.limit = None;
        } else if self.limit.is_some() && was_split && self.settings.checkpoint.is_some() {
            self.save_together(member, shared, &left)?;
        }
        Ok(())
    }

    /// Explores the first levels, or loads a checkpoint. Returns the states of the current level that are not yet
    /// expanded.
    fn start_together(
        &mut self,
        member: &mut Member<W>,
        shared: &mut SharedState,
        cluster: &Cluster,
    ) -> Result<Vec<Range<u32>>, Error> {
        let resume = self.settings.resume.as_deref();
        let (saved, error) = match resume.map_or(Ok(Vec::new()), |base| saved(&own_directory(base, member))) {
            Ok(saved) => (saved, None),
            Err(error) => (Vec::new(), Some(error)),
        };
        let status = Status { identity: self.identity_of_all(cluster), saved, ..Status::default() };
        let statuses = exchange_status(member, shared, status, error)?;
        if statuses.iter().any(|status| status.identity != statuses[0].identity) {
            shared.is_error_announced = true;
            return Err(Error::Cluster("the processes run different models or options".into()));
        }
        if let Some(base) = resume {
            let loaded = self.load_common(member, shared, base, &statuses);
            let (left, error) = loaded.map_or_else(|error| (Vec::new(), Some(error)), |left| (left, None));
            self.agree(member, shared, &left, error)?;
            return Ok(left);
        }
        let error = self.explore_first_levels(cluster.split_at).err();
        self.keep_owned_states(member, shared, cluster.split_at);
        let statuses = self.agree(member, shared, &[], error)?;
        self.reported = statuses[0].reported;
        for (at, winner) in shared.winners.iter_mut().enumerate() {
            *winner = ((self.reported & !self.initial) >> at & 1 == 1).then_some(0);
        }
        shared.panic_winner = lowest_process(&statuses, |status| status.panic);
        Ok(Vec::new())
    }

    /// Returns a hash of the model and options, which must be the same in all processes.
    #[expect(clippy::cast_possible_truncation, reason = "both halves are there")]
    fn identity_of_all(&self, cluster: &Cluster) -> (u64, u64) {
        let settings = self.settings;
        let model = (self.machine.code.identity(), format!("{:?}", settings.mode), settings.max_depth);
        let way = (settings.keeps_going, settings.resume.is_some(), settings.checkpoint.is_some());
        let hash = content_hash(Domain::Summary, &(model, way, cluster.split_at, cluster.hosts.len()));
        ((hash >> 64) as u64, hash as u64)
    }

    /// Explores the first levels, which every process does on its own, until a level is large enough to be divided.
    fn explore_first_levels(&mut self, split_at: u64) -> Result<(), Error> {
        self.begin();
        while self.limit.is_none() && states(&self.frontier) < split_at {
            let left = self.next_level();
            if left.is_empty() {
                break;
            }
            let left = self.expand_level(left)?;
            if let Some(error) = self.machine.error() {
                return Err(error);
            }
            // If a limit ended the level early, keep its unexpanded states, so the search is not taken for complete.
            self.frontier.extend(left);
        }
        Ok(())
    }

    /// Drops the states that other processes own. The first process keeps the counts of the first levels, and all
    /// others start again from 0.
    fn keep_owned_states(&mut self, member: &Member<W>, shared: &mut SharedState, split_at: u64) {
        if self.limit.is_none() && states(&self.frontier) >= split_at {
            shared.distribution.split_depth = Some(self.depth);
        }
        let me = member.link.process as usize;
        let owned = |&at: &u32| {
            let state = self.records.read(at);
            member.partition.owner(canonical_fingerprint(self.machine, &state[..=self.machine.actors])) == me
        };
        self.frontier = self.frontier.iter().cloned().flatten().filter(owned).map(|at| at..at + 1).collect();
        if me != 0 {
            let counted = self.claimed.swap(0, Ordering::Relaxed);
            self.other_words.fetch_add(counted, Ordering::Relaxed);
            self.generated.store(0, Ordering::Relaxed);
            for worker in &mut self.workers {
                worker.tally = Tally::new(worker.tally.taken.len());
            }
            self.found.fill(None);
        }
        shared.own_before = self.claimed.load(Ordering::Relaxed);
    }

    /// Starts the next level and returns true, unless there is a reason to stop. All processes decide alike.
    fn begins_level(&mut self, shared: &mut SharedState) -> bool {
        let violated = self.reported & self.machine.properties.always != 0 || shared.panic_winner.is_some();
        let is_deep = self.settings.max_depth.is_some_and(|max| self.depth >= max);
        if violated && !self.settings.keeps_going {
            self.limit = Some(Limit::Violation);
        } else if shared.frontier > 0 && is_deep {
            self.limit = Some(Limit::Depth);
        }
        if self.limit.is_some() || shared.frontier == 0 {
            return false;
        }
        self.depth += 1;
        self.level_before = self.counts();
        shared.own_before = self.claimed.load(Ordering::Relaxed);
        true
    }

    /// Exchanges the status with all processes, and updates the shared state. Returns the statuses of all processes.
    pub fn agree(
        &mut self,
        member: &mut Member<W>,
        shared: &mut SharedState,
        left: &[Range<u32>],
        error: Option<Error>,
    ) -> Result<Vec<Status>, Error> {
        self.agree_on(member, shared, left, error, Vec::new())
    }

    /// Exchanges the status like [`Search::agree`], and with it `witnesses`: the paths to discoveries of this process.
    pub fn agree_on(
        &mut self,
        member: &mut Member<W>,
        shared: &mut SharedState,
        left: &[Range<u32>],
        error: Option<Error>,
        witnesses: Vec<Witness>,
    ) -> Result<Vec<Status>, Error> {
        self.gather();
        let tally = &self.workers[0].tally;
        let own = (self.claimed.load(Ordering::Relaxed), self.generated.load(Ordering::Relaxed));
        let place = |limit| LIMITS.iter().position(|&other| other == limit);
        let status = Status {
            states: own.0,
            generated: own.1,
            full: tally.full,
            no_ops: tally.no_ops.clone(),
            taken: tally.taken.clone(),
            left: states(left),
            frontier: states(&self.frontier) + own.0 - shared.own_before,
            reported: self.reported,
            found: self.workers[0]
                .found
                .iter()
                .map(|found| found.as_ref().map(|found| found.fingerprint))
                .collect(),
            panic: self.panic.as_ref().map(|(found, _)| found.fingerprint),
            limit: self.limit.and_then(place).and_then(|place| u8::try_from(place).ok()),
            saves: self.is_save_due(member),
            queries: shared.queries_before + member.queries_sent,
            bytes: member.link.written(),
            witnesses,
            ..Status::default()
        };
        let statuses = exchange_status(member, shared, status, error)?;
        let sum = |of: fn(&Status) -> u64| statuses.iter().map(of).sum::<u64>();
        let did = (sum(|status| status.states) - own.0, sum(|status| status.generated) - own.1);
        self.others = Others { did, own: own.0, ..self.others };
        self.limit = statuses.iter().find_map(|status| LIMITS.get(usize::from(status.limit?)).copied());
        (shared.left, shared.frontier) = (sum(|status| status.left), sum(|status| status.frontier));
        shared.distribution.queries = sum(|status| status.queries);
        shared.distribution.bytes = sum(|status| status.bytes);
        let mut tally = Tally::new(self.workers[0].tally.taken.len());
        tally.full = sum(|status| status.full);
        for status in &statuses {
            tally.no_ops.iter_mut().zip(&status.no_ops).for_each(|(sum, count)| *sum += count);
            tally.taken.iter_mut().zip(&status.taken).for_each(|(sum, count)| *sum += count);
        }
        shared.tally = tally;
        Ok(statuses)
    }

    /// Finishes a level with the results of all processes.
    fn end_level_together(&mut self, shared: &mut SharedState, statuses: &[Status]) {
        for (first, &taken) in self.first_depths.iter_mut().zip(&shared.tally.taken) {
            *first = first.or((taken > 0).then_some(self.depth));
        }
        self.next_frontier();
        shared.own_before = self.claimed.load(Ordering::Relaxed);
        let (before, after) = (self.level_before, self.counts());
        let (states, generated) = (after.0 - before.0, after.1 - before.1);
        if generated > 0 {
            self.levels.push(Depth { depth: self.depth, states, generated });
        }
        for at in 0..self.found.len() {
            let of_level = self.workers[0].found[at].take();
            let winner = lowest_process(statuses, |status| status.found.get(at).copied().flatten());
            if self.reported >> at & 1 == 0 && winner.is_some() {
                self.found[at] = of_level;
                shared.winners[at] = winner;
                self.reported |= 1 << at;
            }
        }
        shared.panic_winner = lowest_process(statuses, |status| status.panic);
        let most = statuses.iter().map(|status| status.frontier).max().unwrap_or(0);
        let level = SharedLevel { depth: self.depth, states: shared.frontier, most };
        shared.distribution.levels.push(level);
    }

    /// Writes a checkpoint, as all processes do after this round. The previous one is kept.
    fn save_together(
        &mut self,
        member: &mut Member<W>,
        shared: &mut SharedState,
        left: &[Range<u32>],
    ) -> Result<(), Error> {
        let Some((base, _)) = self.settings.checkpoint.clone() else { return Ok(()) };
        let own = own_directory(&base, member);
        let directory = own.join(format!("{:012}", shared.rounds));
        let to_error =
            |error: io::Error| Error::Checkpoint(directory.display().to_string(), error.to_string());
        let queries_sent = shared.queries_before + member.queries_sent;
        let saved = fs::create_dir_all(&directory)
            .and_then(|()| shared.write(&directory.join(FILE), queries_sent))
            .map_err(to_error)
            .and_then(|()| self.save(&directory, left));
        self.last_checkpoint = Instant::now();
        // Old checkpoints are deleted only when every process has the new one.
        self.agree(member, shared, left, saved.err())?;
        forget_old(&own).map_err(to_error)
    }

    /// Loads the latest checkpoint that exists in every process. Returns the states of the current level that are not
    /// yet expanded.
    fn load_common(
        &mut self,
        member: &Member<W>,
        shared: &mut SharedState,
        base: &Path,
        statuses: &[Status],
    ) -> Result<Vec<Range<u32>>, Error> {
        let own = own_directory(base, member);
        let common = statuses[0]
            .saved
            .iter()
            .filter(|&round| statuses.iter().all(|status| status.saved.contains(round)));
        let none =
            || Error::Checkpoint(own.display().to_string(), "the processes have none in common".into());
        let directory = own.join(format!("{:012}", common.max().ok_or_else(none)?));
        let to_error =
            |error: io::Error| Error::Checkpoint(directory.display().to_string(), error.to_string());
        let left = self.load(&directory)?;
        shared.read(&directory.join(FILE)).map_err(to_error)?;
        if shared.winners.len() != self.found.len() {
            return Err(to_error(io::Error::other("made from another model")));
        }
        let (stored, states) = (self.visited.words().count() as u64, self.claimed.load(Ordering::Relaxed));
        self.other_words.store(stored.saturating_sub(states), Ordering::Relaxed);
        Ok(left)
    }
}

impl SharedState {
    fn write(&self, path: &Path, queries_sent: u64) -> io::Result<()> {
        let mut to = Writer::create(path)?;
        [self.rounds, self.own_before, queries_sent].into_iter().try_for_each(|count| to.u64(count))?;
        to.list(&self.winners, |to, &winner| to.option(winner, Writer::u32))?;
        to.option(self.panic_winner, Writer::u32)?;
        to.option(self.distribution.split_depth, Writer::u32)?;
        to.list(&self.distribution.levels, |to, level| {
            to.u32(level.depth)?;
            to.u64(level.states)?;
            to.u64(level.most)
        })?;
        to.finish()
    }

    fn read(&mut self, path: &Path) -> io::Result<()> {
        let mut from = Reader::open(path)?;
        (self.rounds, self.own_before, self.queries_before) = (from.u64()?, from.u64()?, from.u64()?);
        self.winners = from.list(|from| from.option(Reader::u32))?;
        self.panic_winner = from.option(Reader::u32)?;
        self.distribution.split_depth = from.option(Reader::u32)?;
        self.distribution.levels =
            from.list(|from| Ok(SharedLevel { depth: from.u32()?, states: from.u64()?, most: from.u64()? }))?;
        from.finish()
    }
}

/// Exchanges the status and errors with all processes. Returns an error if any process reports one.
fn exchange_status<const W: usize>(
    member: &mut Member<W>,
    shared: &mut SharedState,
    status: Status,
    error: Option<Error>,
) -> Result<Vec<Status>, Error> {
    let statuses = member.link.agree(Status { error: error.as_ref().map(ToString::to_string), ..status });
    if statuses.is_ok() {
        shared.is_error_announced |= error.is_some();
    }
    if let Some(error) = error {
        return Err(error);
    }
    let statuses = statuses?;
    let failed = statuses.iter().find_map(|status| Some((status.from, status.error.as_ref()?)));
    match failed {
        None => Ok(statuses),
        Some((process, error)) => {
            shared.is_error_announced = true;
            Err(Error::Cluster(format!("process {process} failed: {error}")))
        }
    }
}

/// Returns the index of the process with the lowest value, or `None` if no process has a value. If several have the
/// lowest, returns the first of them.
fn lowest_process(statuses: &[Status], of: impl Fn(&Status) -> Option<u64>) -> Option<u32> {
    let lowest = statuses.iter().filter_map(|status| Some((of(status)?, status.from)));
    lowest.min().map(|(_, process)| process)
}

fn states(ranges: &[Range<u32>]) -> u64 {
    ranges.iter().map(|range| u64::from(range.end - range.start)).sum()
}

/// Returns the checkpoint directory of this process. Processes may share one base directory.
fn own_directory<const W: usize>(base: &Path, member: &Member<W>) -> PathBuf {
    base.join(format!("{}-of-{}", member.link.process, member.link.processes))
}

/// Returns the numbers of the rounds for which `directory` contains a complete checkpoint.
fn saved(directory: &Path) -> Result<Vec<u64>, Error> {
    let to_error = |error: io::Error| Error::Checkpoint(directory.display().to_string(), error.to_string());
    let mut rounds = Vec::new();
    for entry in fs::read_dir(directory).map_err(to_error)? {
        let entry = entry.map_err(to_error)?;
        let round = entry.file_name().to_str().and_then(|name| name.parse::<u64>().ok());
        rounds.extend(round.filter(|_| entry.path().join("checkpoint").exists()));
    }
    rounds.sort_unstable();
    Ok(rounds)
}

/// Deletes all but the latest [`KEPT`] checkpoints in `directory`.
fn forget_old(directory: &Path) -> io::Result<()> {
    let rounds = saved(directory).map_err(io::Error::other)?;
    let old = &rounds[..rounds.len().saturating_sub(KEPT)];
    old.iter().try_for_each(|round| fs::remove_dir_all(directory.join(format!("{round:012}"))))
}
