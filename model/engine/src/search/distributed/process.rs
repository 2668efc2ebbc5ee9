//! Runs a distributed search, level after level.
//!
//! After each round, all processes exchange their status. Every decision, such as whether to start another level,
//! depends only on these statuses. So all processes decide alike, without a coordinator.

use std::fs;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use super::link::Link;
use super::member::Member;
use super::message::{Status, Witness};
use crate::api::error::Error;
use crate::api::report::{Limit, SharedLevel};
use crate::api::settings::{Cluster, Settings};
use crate::search::facts::PropertySet;
use crate::search::frontier::count_states;
use crate::search::partition::Partition;
use crate::search::result::{Numbered, NumberedDiscovery};
use crate::search::space::Space;
use crate::search::tally::{Counts, Tally, Totals};
use crate::search::worker::{LevelContext, Worker};
use crate::search::{Search, checkpoint};
use crate::store::hash::{Domain, content_hash};

/// Minimum interval between checkpoints, so that there is progress in between.
const CHECKPOINT_INTERVAL_MIN: Duration = Duration::from_millis(20);

/// A state space that several processes can explore together.
pub(crate) trait Distributable<const W: usize>: Space<W> {
    /// Counts and checks the states that their owners have confirmed to be new.
    fn add_confirmed(
        &self,
        worker: &mut Worker<Self::Cache>,
        level: &LevelContext<W>,
        partition: &Partition<W>,
    );

    /// Describes the steps that single actors have taken in this process, for the other processes.
    fn describe_steps(&self) -> Result<Vec<u8>, Error>;

    /// Adds the steps that another process has described to the tables of this one.
    fn learn_steps(&self, description: &[u8]) -> Result<(), Error>;

    /// Describes a discovery so that other processes can find its path.
    fn witness(&self, discovery: NumberedDiscovery) -> Result<Witness, Error>;

    /// Finds the path of a witness in the tables of this process.
    fn discovery(&self, witness: Witness) -> Result<NumberedDiscovery, Error>;
}

/// One process of a distributed search.
struct Process<'a, const W: usize, S: Distributable<W>> {
    member: Member<W>,
    agreed: Agreed,
    /// Directory from which all processes could resume this search now.
    resumable: Option<PathBuf>,
    space: &'a S,
    search: Search<'a, W, S::Cache>,
}

/// State of a distributed search that is equal in all processes.
#[derive(Default)]
struct Agreed {
    /// Number of states of the current level that are not yet expanded, in all processes together.
    remaining: u64,
    /// Number of states found so far for the next level, in all processes together.
    frontier: u64,
    /// Number of the next checkpoint, which is the name of its directory. It starts at the time of the first process, in
    /// nanoseconds, so no two runs use the same number. A search that mixed their checkpoints would lose states.
    next_checkpoint: u64,
    /// Counts of all processes together.
    tally: Tally,
}

/// Runs this process's part of a distributed search, and returns the report of all.
pub(crate) fn run<const W: usize, S: Distributable<W>>(
    settings: &Settings,
    space: &S,
    cluster: &Cluster,
) -> Result<Numbered, Error> {
    let mut search = Search::new(settings, space);
    search.peers.distribution_mut().processes = cluster.hosts.len();
    let mut process = Process {
        member: Member::new(Link::connect(cluster, settings.interrupt)?),
        agreed: Agreed::default(),
        resumable: settings.resume.clone(),
        space,
        search,
    };

    let report = process.explore(cluster).and_then(|()| process.report());

    // The states are no longer needed, and their memory makes room for the steps of the other processes.
    let mut member = process.member;
    drop(process.search);
    let report = report.and_then(|report| share_steps(&mut member, space, report));

    // Closing the link needs all processes to take part. After an error that the others do not know of, the link is
    // only dropped, so that they see a lost connection instead of waiting.
    if report.is_ok() || member.is_error_announced {
        member.link.close();
    }
    report.map_err(|mut error| {
        if let Error::Lost { checkpoint, .. } = &mut error {
            *checkpoint = process.resumable;
        }
        error
    })
}

/// Tells the other processes the steps of single actors that this one knows, and learns theirs. Returns the `report`
/// with the time and the traffic that this took.
fn share_steps<const W: usize>(
    member: &mut Member<W>,
    space: &impl Distributable<W>,
    mut report: Numbered,
) -> Result<Numbered, Error> {
    if report.must_end() {
        return Ok(report);
    }
    let began = Instant::now();

    let status = space.describe_steps().map(|steps| Status {
        steps,
        ..Status::default()
    });
    let mut statuses = member.exchange(status)?;
    statuses.remove(member.link.process as usize);
    let learned = statuses
        .into_iter()
        .try_for_each(|status| space.learn_steps(&status.steps));

    // No process may report a result before it knows that all others have succeeded too.
    let status = learned.map(|()| Status {
        bytes: member.link.written(),
        ..Status::default()
    });
    let statuses = member.exchange(status)?;

    report.progress.elapsed += began.elapsed();
    if let Some(distribution) = &mut report.distribution {
        distribution.bytes = statuses.iter().map(|status| status.bytes).sum();
    }
    Ok(report)
}

/// Levels and rounds.
impl<const W: usize, S: Distributable<W>> Process<'_, W, S> {
    /// Runs rounds together with the other processes, until no states are left or a limit is reached.
    fn explore(&mut self, cluster: &Cluster) -> Result<(), Error> {
        let mut remaining = self.start(cluster)?;

        while !self.search.limits.is_reached() {
            if self.agreed.remaining == 0 {
                let Some(level) = self.search.next_level(self.agreed.frontier > 0) else {
                    break;
                };
                remaining = level;
            }

            remaining = self.round(remaining)?;
            let status = self.search.check_model().map(|()| self.status(&remaining));
            let statuses = self.agree(status)?;

            if self.agreed.remaining == 0 {
                self.end_level(&statuses);
            }
            // Process 0 decides for all when a checkpoint is due.
            if statuses[0].saves && !self.search.limits.is_reached() {
                self.save(&remaining)?;
            }
        }

        // If no process has states left, the search is complete. Otherwise it has stopped at a limit, and writes a last
        // checkpoint if the states were already divided among the processes.
        let limits = &mut self.search.limits;
        let is_divided = self.search.peers.distribution().split_depth.is_some();
        if self.agreed.remaining == 0 && self.agreed.frontier == 0 && !limits.has_lost_states() {
            limits.note_exhausted();
        } else if limits.is_reached() && is_divided {
            self.save(&remaining)?;
        }
        Ok(())
    }

    /// Explores the first levels, or loads a checkpoint. A checkpoint can be from the middle of a level, and the result
    /// is then the states of that level that are not yet expanded. Otherwise the result is empty.
    fn start(&mut self, cluster: &Cluster) -> Result<Vec<Range<u32>>, Error> {
        let identity = self.identity(cluster);
        let resume = self
            .search
            .settings
            .resume
            .as_deref()
            .map(|base| self.checkpoint_directory(base));
        let saved = match &resume {
            Some(directory) => complete_checkpoints(directory),
            None => Ok(Vec::new()),
        };

        // The processes tell each other which model and options they run, and which checkpoints they have.
        let status = saved.map(|saved| Status {
            identity,
            saved,
            now_ns: now_ns(),
            ..Status::default()
        });
        let statuses = self.member.exchange(status)?;
        if statuses.iter().any(|status| status.identity != identity) {
            // All processes see the same statuses, so each of them finds this error, and none has to be told.
            self.member.is_error_announced = true;
            return Err(Error::Cluster(
                "the processes run different models or options; start all of them alike".into(),
            ));
        }

        // Checkpoints are numbered from the clock of process 0, so that all processes use the same numbers, and no
        // earlier run has used them.
        self.agreed.next_checkpoint = statuses[0].now_ns;

        let remaining = match resume {
            Some(directory) => self.load(&directory, &statuses),
            None => self
                .explore_first_levels(cluster.split_at)
                .map(|()| Vec::new()),
        };

        // An error is not returned at once, but sent in place of the status, so that the other processes stop too.
        let status = remaining.clone().map(|remaining| self.status(&remaining));
        self.agree(status)?;
        remaining
    }

    /// Returns a hash of everything that must be equal in all processes.
    fn identity(&self, cluster: &Cluster) -> u128 {
        let settings = self.search.settings;
        let model = (
            self.space.identity(),
            format!("{:?}", settings.mode),
            settings.max_depth,
            settings.max_states,
        );
        let options = (
            settings.keeps_going,
            settings.resume.is_some(),
            settings.checkpoint.is_some(),
        );
        content_hash(
            Domain::Summary,
            &(model, options, cluster.split_at, cluster.hosts.len()),
        )
    }

    /// Explores the first levels, which every process does on its own, until a level has `split_at` states and is
    /// therefore worth dividing. Then drops those states of that level whose fingerprints other processes own.
    fn explore_first_levels(&mut self, split_at: u64) -> Result<(), Error> {
        let search = &mut self.search;
        search.begin();
        while count_states(search.frontier.next()) < split_at
            && let Some(level) = search.next_level(!search.frontier.is_empty())
        {
            // If a limit ended the level early, keep its unexpanded states, so the search is not taken for complete.
            let remaining = search.expand_level(level)?;
            search
                .frontier
                .set_next([search.frontier.next(), &remaining].concat());
            search.check_model()?;
        }

        // Every process has found the same states so far, so each can keep just its own share. That is not true after a
        // limit, such as a timeout, which may have stopped each process at another place. Dropping states could then
        // leave none at all, and the search would seem complete.
        let this_process = self.member.link.process as usize;
        if !search.limits.is_reached() && !search.frontier.is_empty() {
            search.peers.distribution_mut().split_depth = Some(search.levels.depth());

            let mut fingerprint = self.space.fingerprinter();
            let mut owned = Vec::new();
            for number in search.frontier.next().iter().cloned().flatten() {
                let state = search.states.read(number);
                if self.member.partition.owner(fingerprint(&state)) == this_process {
                    owned.push(number..number + 1);
                }
            }
            search.frontier.set_next(owned);
        }

        // The counts of all processes are added up later. So that the first levels count only once, the first process
        // keeps their counts, and all others start again from 0.
        if this_process != 0 {
            search.totals = Totals::new(Counts::default(), search.totals.words());
            search.pool.gather().tally = Tally::new(search.facts.kinds);
        }
        Ok(())
    }

    /// Expands the `remaining` states until they are finished or there is a reason to stop, then waits for all other
    /// processes. Returns the states that are not yet expanded.
    fn round(&mut self, mut remaining: Vec<Range<u32>>) -> Result<Vec<Range<u32>>, Error> {
        let Process { search, member, .. } = self;
        let partition = Arc::clone(&member.partition);

        while !remaining.is_empty() && !member.link.is_round_end_requested() {
            search.make_room()?;
            if search.limits.is_reached() || search.has_error() || is_save_due(search, &member.link)
            {
                member.link.request_round_end();
                break;
            }

            let mut pump = |search: &Search<W, S::Cache>| {
                member.pump(search)?;
                Ok(member.link.is_round_end_requested()
                    || !search.has_room()
                    || is_save_due(search, &member.link))
            };
            remaining = search.expand_until_pause(&remaining, Some(&partition), Some(&mut pump))?;
        }

        self.settle()?;
        Ok(remaining)
    }

    /// Sends the remaining queries, and answers those of other processes until the round is over.
    fn settle(&mut self) -> Result<(), Error> {
        let Process {
            search,
            member,
            space,
            ..
        } = self;
        member.send_queries();
        member.link.close_round();

        loop {
            if !search.has_room() {
                // Grow the table even beyond the memory limit: every query must be answered, or a state would be lost.
                search.grow();
            }
            member.pump(search)?;

            let partition = &*member.partition;
            search.with_level(&[], Some(partition), |_, workers, level| {
                space.add_confirmed(&mut workers[0], level, partition);
            });
            if member.link.is_settled() {
                break;
            }
        }

        assert!(
            !member.has_unanswered_queries(),
            "a round ended with unanswered queries"
        );
        if search.limits.has_lost_states() {
            search.limits.set(Some(Limit::States));
        }
        Ok(())
    }

    /// Ends a level that all processes have finished.
    fn end_level(&mut self, statuses: &[Status]) {
        self.search.end_level();
        for status in statuses {
            self.search.findings.add_reported(status.found);
        }

        let most = statuses.iter().map(|status| status.frontier).max();
        let level = SharedLevel {
            depth: self.search.levels.depth(),
            states: self.agreed.frontier,
            most: most.unwrap_or(0),
        };
        self.search.peers.distribution_mut().levels.push(level);
    }

    /// Returns the report of all processes together.
    fn report(&mut self) -> Result<Numbered, Error> {
        let found = Numbered {
            discoveries: self.share_discoveries()?,
            ..Numbered::default()
        };
        Ok(self.search.report(found, &self.agreed.tally))
    }

    /// Returns the violations, reached properties and panics that any process found, each with its path.
    fn share_discoveries(&mut self) -> Result<Vec<NumberedDiscovery>, Error> {
        self.search.collect_findings();
        let status = self.witnesses().map(|witnesses| Status {
            witnesses,
            ..self.status(&[])
        });
        let statuses = self.agree(status)?;

        // All processes choose the same path to each discovery: the first of the shortest.
        let mut witnesses: Vec<_> = statuses
            .into_iter()
            .flat_map(|status| status.witnesses)
            .collect();
        witnesses.sort_by_key(|witness| (witness.property, witness.fingerprints.len()));
        witnesses.dedup_by_key(|witness| witness.property);

        witnesses
            .into_iter()
            .map(|witness| self.space.discovery(witness))
            .collect()
    }

    /// Returns the discoveries of this process in the form that the others understand.
    fn witnesses(&self) -> Result<Vec<Witness>, Error> {
        let discoveries = self.search.discoveries()?;
        discoveries
            .into_iter()
            .map(|found| self.space.witness(found))
            .collect()
    }
}

/// The exchange of statuses.
impl<const W: usize, S: Distributable<W>> Process<'_, W, S> {
    /// Returns the status of this process. `remaining` are its states of the current level that are not yet expanded.
    fn status(&mut self, remaining: &[Range<u32>]) -> Status {
        self.search.pool.gather();
        let search = &self.search;
        let worker = search.pool.gathered();

        Status {
            counts: search.totals.counts(),
            tally: worker.tally.clone(),
            first_depths: search.levels.first_depths().to_vec(),
            remaining: count_states(remaining),
            frontier: count_states(search.frontier.next())
                + count_states(&worker.cursor.assigned()),
            reported: search.findings.reported(),
            found: PropertySet::matching(&worker.found, Option::is_some),
            limit: search.limits.reached(),
            saves: is_save_due(search, &self.member.link),
            queries: self.member.take_queries_sent(),
            bytes: self.member.link.written(),
            ..Status::default()
        }
    }

    /// Exchanges the status, or an error, with all processes, and updates what they agree on. Returns the statuses of
    /// all processes.
    fn agree(&mut self, status: Result<Status, Error>) -> Result<Vec<Status>, Error> {
        let mut statuses = self.member.exchange(status)?;
        let sum = |field: fn(&Status) -> u64| statuses.iter().map(field).sum::<u64>();
        let search = &mut self.search;

        let all = Counts {
            states: sum(|status| status.counts.states),
            steps: sum(|status| status.counts.steps),
        };
        search.peers.synchronize(all, search.totals.counts());
        search
            .limits
            .set(statuses.iter().find_map(|status| status.limit));
        self.agreed.remaining = sum(|status| status.remaining);
        self.agreed.frontier = sum(|status| status.frontier);

        let distribution = search.peers.distribution_mut();
        distribution.queries += sum(|status| status.queries);
        distribution.bytes = sum(|status| status.bytes);

        self.agreed.tally = Tally::new(search.facts.kinds);
        for status in &mut statuses {
            self.agreed.tally.absorb(&mut status.tally);
            search.findings.add_reported(status.reported);
            search.levels.merge_first_depths(&status.first_depths);
        }
        Ok(statuses)
    }
}

/// Checkpoints.
impl<const W: usize, S: Distributable<W>> Process<'_, W, S> {
    /// Writes a checkpoint, as all processes do after this round.
    fn save(&mut self, remaining: &[Range<u32>]) -> Result<(), Error> {
        let Some((base, _)) = &self.search.settings.checkpoint else {
            return Ok(());
        };
        let directory = self.checkpoint_directory(base);
        let number = self.agreed.next_checkpoint;
        self.agreed.next_checkpoint += 1;

        let written = self.search.save(&numbered(&directory, number), remaining);
        let status = written.map(|()| self.status(remaining));
        self.agree(status)?;
        self.resumable = Some(base.clone());

        // The other checkpoints are deleted only now, when every process has the new one.
        for other in checkpoints(&directory)? {
            if other != number {
                let deleted = checkpoint::remove(&numbered(&directory, other));
                deleted.map_err(|error| Error::checkpoint(&directory, error))?;
            }
        }

        // The interval to the next checkpoint starts only now, after waiting for the other processes. Otherwise a slow
        // disk in one of them would leave no time to search.
        self.search.clock.note_checkpoint();
        Ok(())
    }

    /// Loads the latest checkpoint that exists in every process. Returns the states of the current level that are not
    /// yet expanded.
    fn load(&mut self, directory: &Path, statuses: &[Status]) -> Result<Vec<Range<u32>>, Error> {
        let is_common = |number: &&u64| statuses.iter().all(|status| status.saved.contains(number));
        let Some(&number) = statuses[0].saved.iter().filter(is_common).max() else {
            return Err(Error::checkpoint(
                directory,
                "the processes have none in common: all must resume what the same run has saved",
            ));
        };

        self.search.load(&numbered(directory, number))
    }

    /// Returns the checkpoint directory of this process. Processes may share one base directory.
    fn checkpoint_directory(&self, base: &Path) -> PathBuf {
        let link = &self.member.link;
        base.join(format!("{}-of-{}", link.process, link.processes))
    }
}

/// Returns whether it is time for a checkpoint. Only the first process decides this; all others return false.
fn is_save_due<const W: usize, C>(search: &Search<W, C>, link: &Link) -> bool {
    let Some((_, interval)) = search.settings.checkpoint else {
        return false;
    };
    link.process == 0 && search.clock.since_checkpoint() >= interval.max(CHECKPOINT_INTERVAL_MIN)
}

/// Returns the directory of the checkpoint with this number.
fn numbered(directory: &Path, number: u64) -> PathBuf {
    directory.join(number.to_string())
}

/// Returns the nanoseconds since 1970.
fn now_ns() -> u64 {
    let elapsed = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(elapsed.as_nanos()).unwrap_or(0)
}

/// Returns the numbers of the checkpoints in `directory`, including those that were not written to their end.
fn checkpoints(directory: &Path) -> Result<Vec<u64>, Error> {
    let entries = fs::read_dir(directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = entries.map_err(|error| Error::checkpoint(directory, error))?;
    let names = entries.iter().map(fs::DirEntry::file_name);
    Ok(names
        .filter_map(|name| name.to_str()?.parse().ok())
        .collect())
}

/// Returns the numbers of the checkpoints in `directory` that can be resumed.
fn complete_checkpoints(directory: &Path) -> Result<Vec<u64>, Error> {
    if !directory.exists() {
        return Err(Error::checkpoint(directory, checkpoint::MISSING));
    }
    let mut numbers = checkpoints(directory)?;
    numbers.retain(|&number| numbered(directory, number).join(checkpoint::FILE).exists());
    Ok(numbers)
}
