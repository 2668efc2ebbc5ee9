//! Numbers from a replay, for reports: the terms of each server, the matchIndex values behind each advance of
//! commitIndex, and the entries that each state machine applied.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_core::{Effects, Index, ServerId, Term, Write};
use serde::Serialize;

use super::applied_log::Digest;
use super::server::ReplayedServer;

/// Number of commitIndex advances at the start of a run that the report lists. Most later ones are only counted.
const FIRST_ADVANCES: usize = 20;

/// Numbers from a replay. The field names are those of the JSON report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Figures {
    /// Numbers by server.
    pub servers: BTreeMap<String, ServerFigures>,
    /// Number of times a leader advanced commitIndex.
    pub advances: u64,
    /// Number of advances that violate §5.3 or §5.4.2: the entry is from an earlier term, or has no majority.
    pub unfounded: u64,
    /// Advances of commitIndex, in order of time: the first ones, those just before and after each fault, and the last
    /// one. The others are only counted in `advances`.
    pub commits: Vec<Commit>,
    /// The first moments at which a leader knew that a majority has an entry of an earlier term, and left its commitIndex
    /// at `from` (§5.4.2). The index of that entry is `to`.
    pub held_back: Vec<Commit>,
    /// Times of the faults that no advance of commitIndex has followed yet.
    #[serde(skip)]
    faults: BTreeSet<u64>,
    /// Current term of each server.
    #[serde(skip)]
    terms: BTreeMap<ServerId, Term>,
    /// Last advance of commitIndex, if it is not in `commits`.
    #[serde(skip)]
    skipped: Option<Commit>,
}

/// Numbers for one server, over all its incarnations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ServerFigures {
    /// Terms in which the server was, in order. A term counts once the server may send messages in it.
    pub terms: Vec<u64>,
    /// Number of times the term decreased.
    pub falls: u64,
    /// Index of the last entry that the state machine applied in the server's last incarnation.
    pub applied: u64,
    /// Digest of the entries up to `applied`, in order.
    pub digest: String,
}

/// One advance of a leader's commitIndex.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Commit {
    /// Time in microseconds, on the clock of the run.
    pub at_us: u64,
    /// Name of the leader.
    pub server: String,
    /// Term of the leader.
    pub term: u64,
    /// commitIndex before the advance.
    pub from: u64,
    /// commitIndex after the advance.
    pub to: u64,
    /// Term of the entry at the new commitIndex.
    pub entry_term: u64,
    /// matchIndex by voter; for the leader, the last index on its own disk.
    pub matched: BTreeMap<String, u64>,
    /// Size of a majority.
    pub quorum: u64,
}

impl Commit {
    /// Returns what a leader knows about the entry at `index` after its last step.
    fn of(at_us: u64, leader: &ReplayedServer, index: Index) -> Commit {
        let raft = leader.raft();
        let voters = raft.membership().voters();
        Commit {
            at_us,
            server: raft.id().to_string(),
            term: raft.term().0,
            from: leader.before.commit().0,
            to: index.0,
            entry_term: raft.log().term_at(index).unwrap_or(Term(0)).0,
            matched: voters
                .iter()
                .map(|voter| (voter.to_string(), matched(leader, voter).0))
                .collect(),
            quorum: voters.majority() as u64,
        }
    }

    /// Returns whether a majority has the entry, and the entry is from the leader's term.
    pub fn follows_commit_rule(&self) -> bool {
        let holders = self
            .matched
            .values()
            .filter(|matched| **matched >= self.to)
            .count() as u64;
        holders >= self.quorum && self.entry_term == self.term
    }
}

impl Figures {
    /// Creates empty figures for a run with faults at these times, in microseconds.
    pub fn new(faults: BTreeSet<u64>) -> Figures {
        Figures {
            faults,
            ..Figures::default()
        }
    }

    /// Updates the numbers after a step or a restart of `server`, at the time `real` in microseconds.
    pub fn update(&mut self, real: u64, server: &ReplayedServer) {
        let raft = server.raft();
        let term = visible_term(server);
        let previous_term = self.terms.insert(raft.id(), term);
        if previous_term != Some(term) {
            let figures = self.servers.entry(raft.id().to_string()).or_default();
            figures.terms.push(term.0);
            if previous_term.is_some_and(|previous| previous > term) {
                figures.falls += 1;
            }
        }

        if !raft.is_leader() {
            return;
        }
        if raft.commit() > server.before.commit() {
            self.add(Commit::of(real, server, raft.commit()));
        } else if raft.log().term_at(raft.commit()) != Some(raft.term()) {
            self.note_old_entry(real, server);
        }
    }

    /// Notes if a leader that has committed nothing in its term knows of a majority for an entry of an earlier term.
    fn note_old_entry(&mut self, at_us: u64, leader: &ReplayedServer) {
        let raft = leader.raft();
        let voters = raft.membership().voters();
        let mut indexes: Vec<_> = voters.iter().map(|voter| matched(leader, voter)).collect();
        indexes.sort_unstable();
        let Some(&on_majority) = indexes.iter().rev().nth(voters.majority() - 1) else {
            return;
        };

        let is_old = raft.log().term_at(on_majority) < Some(raft.term());
        let is_noted = self
            .held_back
            .last()
            .is_some_and(|last| last.term == raft.term().0 && last.to == on_majority.0);
        if on_majority > raft.commit()
            && is_old
            && !is_noted
            && self.held_back.len() < FIRST_ADVANCES
        {
            self.held_back.push(Commit::of(at_us, leader, on_majority));
        }
    }

    /// Adds an advance of a leader's commitIndex. Advances must be added in order of time.
    pub fn add(&mut self, commit: Commit) {
        self.advances += 1;
        self.unfounded += u64::from(!commit.follows_commit_rule());

        let is_after_fault = self
            .faults
            .first()
            .is_some_and(|fault| *fault < commit.at_us);
        if is_after_fault {
            self.faults = self.faults.split_off(&commit.at_us);
        }
        // List the first advances of the run, and the two around each fault. Of the others, remember only the latest.
        if is_after_fault || self.commits.len() < FIRST_ADVANCES {
            self.keep_last_advance();
            self.commits.push(commit);
        } else {
            self.skipped = Some(commit);
        }
    }

    /// Appends the latest advance of commitIndex to `commits`, if [`add`](Self::add) has only counted it.
    pub fn keep_last_advance(&mut self) {
        self.commits.extend(self.skipped.take());
    }

    /// Stores the last index that a server's state machine applied, and the digest of all entries up to it.
    pub(crate) fn set_applied(&mut self, server: ServerId, applied: Index, digest: Digest) {
        let figures = self.servers.entry(server.to_string()).or_default();
        figures.applied = applied.0;
        figures.digest = digest.to_string();
    }
}

/// Returns the term in which a server may send messages. A term that still waits for the disk does not count: no other
/// server has seen it, and a crash may undo it.
fn visible_term(server: &ReplayedServer) -> Term {
    let mut unsynced = server.driver.unsynced().flat_map(Effects::writes);
    if unsynced.any(|write| matches!(write, Write::Vote { .. })) {
        server.disk.term
    } else {
        server.raft().term()
    }
}

/// Returns a leader's matchIndex for a voter. For the leader itself, that is the last index on its disk.
fn matched(leader: &ReplayedServer, voter: ServerId) -> Index {
    if voter == leader.raft().id() {
        return leader.disk.log.last().index;
    }
    let progress = leader.raft().progress(voter);
    progress.map_or(Index(0), |progress| progress.match_index)
}
