//! Runs a distributed search, level after level.
//!
//! After each round, all processes exchange their status. Every decision, such as whether to start another level,
//! depends only on these statuses. So all processes decide alike, without a coordinator.

use std::fs;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Instant;

use super::link::Link;
use super::message::Status;
use super::round::Member;
use crate::api::error::Error;
use crate::api::report::SharedLevel;
use crate::api::settings::Cluster;
use crate::search::result::Numbered;
use crate::search::tally::Tally;
use crate::search::{Others, Search, checkpoint, states};
use crate::store::hash::{Domain, content_hash};

/// Number of checkpoints that each process keeps. If a process dies while writing one, the previous checkpoint still
/// exists everywhere.
const KEPT: usize = 2;

impl<const W: usize> Search<'_, W> {
    /// Runs a distributed search, and returns the report.
    pub fn run_in(mut self, cluster: &Cluster) -> Result<Numbered, Error> {
        let mut member = Member::new(Link::connect(cluster)?);
        self.distribution.processes = cluster.hosts.len();
        self.others.count = u64::from(member.link.processes) - 1;
        let explored = self
            .explore_together(&mut member, cluster)
            .and_then(|()| self.share_discoveries(&mut member));
        if explored.is_ok() || member.agreed.is_error_announced {
            member.link.close();
        }
        let discoveries = explored?;
        self.workers[0].tally = member.agreed.tally;
        Ok(self.report(Numbered {
            discoveries,
            ..Numbered::default()
        }))
    }

    fn explore_together(&mut self, member: &mut Member<W>, cluster: &Cluster) -> Result<(), Error> {
        let mut left = self.start_together(member, cluster)?;
        while self.limit.is_none() {
            if member.agreed.left == 0 {
                let Some(level) = self.next_level(member.agreed.frontier > 0) else {
                    break;
                };
                left = level;
            }
            left = self.round(member, left)?;
            member.agreed.rounds += 1;
            let status = self
                .error()
                .map_or_else(|| Ok(self.status(member, &left)), Err);
            let statuses = self.agree(member, status)?;
            if member.agreed.left == 0 {
                self.end_level();
                self.reported |= statuses
                    .iter()
                    .fold(0, |found, status| found | status.found);
                let most = statuses
                    .iter()
                    .map(|status| status.frontier)
                    .max()
                    .unwrap_or(0);
                self.distribution.levels.push(SharedLevel {
                    depth: self.depth,
                    states: member.agreed.frontier,
                    most,
                });
            }
            if statuses[0].saves && self.limit.is_none() {
                self.save_together(member, &left)?;
            }
        }
        if member.agreed.left == 0 && member.agreed.frontier == 0 && !self.is_full {
            // If nothing was left when the limit was reached, the exploration is complete.
            self.limit = None;
        } else if self.limit.is_some() && self.distribution.split_depth.is_some() {
            self.save_together(member, &left)?;
        }
        Ok(())
    }

    /// Explores the first levels, or loads a checkpoint. Returns the states of the current level that are not yet
    /// expanded.
    fn start_together(
        &mut self,
        member: &mut Member<W>,
        cluster: &Cluster,
    ) -> Result<Vec<Range<u32>>, Error> {
        let settings = self.settings;
        let model = (
            self.space.identity(),
            format!("{:?}", settings.mode),
            settings.max_depth,
        );
        let options = (
            settings.keeps_going,
            settings.resume.is_some(),
            settings.checkpoint.is_some(),
        );
        let identity = content_hash(
            Domain::Summary,
            &(model, options, cluster.split_at, cluster.hosts.len()),
        );
        let resume = settings
            .resume
            .as_deref()
            .map(|base| directory_of(member, base));
        let saved = resume.as_deref().map_or(Ok(Vec::new()), saved);
        let statuses = member.exchange(saved.map(|saved| Status {
            identity,
            saved,
            ..Status::default()
        }))?;
        if statuses.iter().any(|status| status.identity != identity) {
            member.agreed.is_error_announced = true;
            return Err(Error::Cluster(
                "the processes run different models or options".into(),
            ));
        }
        let left = match resume {
            Some(directory) => self.load_common(member, &directory, &statuses),
            None => self
                .explore_first_levels(member, cluster.split_at)
                .map(|()| Vec::new()),
        };
        let status = left.clone().map(|left| self.status(member, &left));
        self.agree(member, status)?;
        left
    }

    /// Explores the first levels, which every process does on its own, until a level is large enough to be divided.
    /// Then drops the states that other processes own.
    fn explore_first_levels(&mut self, member: &Member<W>, split_at: u64) -> Result<(), Error> {
        self.begin();
        while states(&self.frontier) < split_at
            && let Some(level) = self.next_level(!self.frontier.is_empty())
        {
            // If a limit ended the level early, keep its unexpanded states, so the search is not taken for complete.
            let left = self.expand_level(level)?;
            self.frontier.extend(left);
            self.error().map_or(Ok(()), Err)?;
        }
        if self.limit.is_none() && states(&self.frontier) >= split_at {
            self.distribution.split_depth = Some(self.depth);
        }
        let (me, mut fingerprint) = (member.link.process as usize, self.space.fingerprinter());
        let owned = |&at: &u32| member.partition.owner(fingerprint(&self.records.read(at))) == me;
        self.frontier = self
            .frontier
            .iter()
            .cloned()
            .flatten()
            .filter(owned)
            .map(|at| at..at + 1)
            .collect();
        // The first process keeps the counts of the first levels, and all others start again from 0.
        if me != 0 {
            self.gather();
            self.totals.set((0, 0), self.totals.words());
            self.workers[0].tally = Tally::new(self.facts.kinds.len());
        }
        Ok(())
    }

    /// Returns the status of this process. `left` are its states of the current level that are not yet expanded.
    pub fn status(&mut self, member: &mut Member<W>, left: &[Range<u32>]) -> Status {
        self.gather();
        let (worker, (claimed, generated)) = (&self.workers[0], self.totals.counts());
        Status {
            states: claimed,
            generated,
            tally: worker.tally.clone(),
            first_depths: self.first_depths.clone(),
            left: states(left),
            frontier: states(&self.frontier) + states(&worker.cursor.assigned()),
            reported: self.reported,
            found: worker
                .found
                .iter()
                .rfold(0, |found, last| found << 1 | u64::from(last.is_some())),
            limit: self.limit,
            saves: self.is_save_due(member),
            queries: std::mem::take(&mut member.queries_sent),
            bytes: member.link.written(),
            ..Status::default()
        }
    }

    /// Exchanges the status, or an error, with all processes, and updates what they agree on. Returns the statuses of
    /// all processes.
    pub fn agree(
        &mut self,
        member: &mut Member<W>,
        status: Result<Status, Error>,
    ) -> Result<Vec<Status>, Error> {
        let mut statuses = member.exchange(status)?;
        let sum = |of: fn(&Status) -> u64| statuses.iter().map(of).sum::<u64>();
        let (states_here, steps_here) = self.totals.counts();
        let did = (
            sum(|status| status.states) - states_here,
            sum(|status| status.generated) - steps_here,
        );
        self.others = Others {
            did,
            states_here,
            ..self.others
        };
        self.limit = statuses.iter().find_map(|status| status.limit);
        (member.agreed.left, member.agreed.frontier) =
            (sum(|status| status.left), sum(|status| status.frontier));
        self.distribution.queries += sum(|status| status.queries);
        self.distribution.bytes = sum(|status| status.bytes);
        member.agreed.tally = Tally::new(self.facts.kinds.len());
        for status in &mut statuses {
            member.agreed.tally.absorb(&mut status.tally);
            self.reported |= status.reported;
            for (first, other) in self.first_depths.iter_mut().zip(&status.first_depths) {
                *first = first.iter().chain(other).min().copied();
            }
        }
        Ok(statuses)
    }

    /// Writes a checkpoint, as all processes do after this round. The previous one is kept.
    fn save_together(&mut self, member: &mut Member<W>, left: &[Range<u32>]) -> Result<(), Error> {
        let Some((base, _)) = &self.settings.checkpoint else {
            return Ok(());
        };
        let directory = directory_of(member, base);
        let written = self.save(&of_round(&directory, member.agreed.rounds), left);
        let status = written.map(|()| self.status(member, left));
        // Old checkpoints are deleted only when every process has the new one.
        self.agree(member, status)?;
        let mut old = saved(&directory)?.into_iter().rev().skip(KEPT);
        let deleted = old.try_for_each(|round| fs::remove_dir_all(of_round(&directory, round)));
        // Waiting for the others is part of saving. Otherwise a slow disk would leave no time to search.
        self.last_checkpoint = Instant::now();
        deleted.map_err(|error| Error::checkpoint(&directory, error))
    }

    /// Loads the latest checkpoint that exists in every process. Returns the states of the current level that are not
    /// yet expanded.
    fn load_common(
        &mut self,
        member: &mut Member<W>,
        directory: &Path,
        statuses: &[Status],
    ) -> Result<Vec<Range<u32>>, Error> {
        let is_common = |round: &&u64| statuses.iter().all(|status| status.saved.contains(round));
        let latest = statuses[0].saved.iter().filter(is_common).max();
        member.agreed.rounds = *latest.ok_or(Error::checkpoint(
            directory,
            "the processes have none in common",
        ))?;
        self.load(&of_round(directory, member.agreed.rounds))
    }
}

impl<const W: usize> Member<W> {
    /// Exchanges the status, or an error, with all processes. Returns an error if any process reports one.
    fn exchange(&mut self, status: Result<Status, Error>) -> Result<Vec<Status>, Error> {
        let status = match status {
            Ok(status) => status,
            Err(error) => {
                let announced = self.link.agree(Status {
                    error: Some(error.to_string()),
                    ..Status::default()
                });
                self.agreed.is_error_announced = announced.is_ok();
                return Err(error);
            }
        };
        let statuses = self.link.agree(status)?;
        let failed = statuses
            .iter()
            .find_map(|status| Some((status.from, status.error.as_ref()?)));
        let Some((process, error)) = failed else {
            return Ok(statuses);
        };
        self.agreed.is_error_announced = true;
        Err(Error::Cluster(format!("process {process} failed: {error}")))
    }
}

/// Returns the checkpoint directory of this process. Processes may share one base directory.
fn directory_of<const W: usize>(member: &Member<W>, base: &Path) -> PathBuf {
    base.join(format!(
        "{}-of-{}",
        member.link.process, member.link.processes
    ))
}

/// Returns the directory of the checkpoint that was written after this round.
fn of_round(directory: &Path, round: u64) -> PathBuf {
    directory.join(format!("{round:012}"))
}

/// Returns the numbers of the rounds for which `directory` contains a complete checkpoint, in ascending order.
fn saved(directory: &Path) -> Result<Vec<u64>, Error> {
    let entries = fs::read_dir(directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = entries.map_err(|error| Error::checkpoint(directory, error))?;
    let complete = entries
        .iter()
        .filter(|entry| entry.path().join(checkpoint::FILE).exists());
    let mut rounds: Vec<u64> = complete
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .collect();
    rounds.sort_unstable();
    Ok(rounds)
}
