//! A picture of logs, and what follows from it without a search.

use std::collections::BTreeMap;

use raftlab_common::Failure;
use serde::Serialize;

use crate::{Log, Server};

const SERVERS_MAX: usize = 9;
const TERM_MAX: u64 = 50;
const ENTRIES_MAX: usize = 30;

/// Stands in a log for an index without an entry.
const HOLE: u64 = 0;

/// The state about which a user asks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Picture {
    /// The log of each server, or `None` if it is unknown.
    pub logs: Vec<Option<Log>>,
    /// Servers that take no part in the next election. They keep their disks, and may restart later.
    pub down: Vec<Server>,
    /// A server that has won a term, and has not followed or voted for another one since. No later term has had a
    /// leader, unless a log has an entry of one.
    pub leader: Option<(Server, u64)>,
}

/// A log entry. Entries are ordered as a voter compares them: by term, and then by index (§5.4.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Entry {
    /// Term in which it was created.
    pub term: u64,
    /// Position in the log, from 1.
    pub index: usize,
}

/// The reason why logs cannot occur.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// A log lacks this index, but has a later one.
    Hole(Server, usize),
    /// The entry follows one of a later term.
    FallingTerm(Server, Entry),
    /// Two logs have this entry, but differ before it.
    LogMatching([Server; 2], Entry),
    /// Two logs have entries of this term, which begin at different indexes.
    TwoBeginnings([Server; 2], u64),
    /// The named leader lacks this entry of its own term.
    LeaderLacks(Server, Entry),
    /// The named leader has this entry of a later term.
    LeaderIsDeposed(Server, Entry),
    /// No majority could have elected the leader of this term.
    NoMajority(u64, Refusals),
    /// No single election is to blame.
    NoHistory,
}

/// The servers that refuse their vote in an election of the past.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusals {
    /// Servers that refuse in a history in which no further server could vote. They are enough to block the election.
    pub servers: Vec<Server>,
    /// True if each of them refuses in every history. Otherwise, other servers can refuse in their place.
    pub are_certain: bool,
}

/// The votes that a candidate can get in the next election.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ballot {
    /// Running servers whose logs are not more up-to-date than the candidate's, itself included.
    pub granted: Vec<Server>,
    /// Running servers whose votes depend on an unknown log.
    pub unknown: Vec<Server>,
}

impl Entry {
    /// Returns whether a log has this entry.
    pub fn is_in(self, log: &[u64]) -> bool {
        log.get(self.index - 1) == Some(&self.term)
    }
}

/// Returns the entries of a log.
pub fn entries(log: &[u64]) -> impl Iterator<Item = Entry> {
    (1..).zip(log).map(|(index, &term)| Entry { term, index })
}

/// Returns the last entry, by which logs are compared in an election.
pub(crate) fn last(log: &[u64]) -> Option<Entry> {
    entries(log).last()
}

impl Picture {
    /// Parses logs such as `1,1,2`, with `-` for an empty and `?` for an unknown one, names of servers that are down
    /// such as `n3`, and a leader such as `n1@4`.
    ///
    /// # Errors
    ///
    /// Fails at the first invalid entry or name, and points at it.
    pub fn parse(
        logs: &[String],
        down: &[String],
        leader: Option<&str>,
    ) -> Result<Picture, Failure> {
        let count = logs.len();
        if !(1..=SERVERS_MAX).contains(&count) {
            return Err(Failure::usage(format!(
                "there are {count} logs: give one for each of 1 to {SERVERS_MAX} servers"
            )));
        }
        let parse_server = |name: &str| {
            let server = (0..count).find(|server| crate::words::name(*server) == name);
            server.ok_or_else(|| {
                Failure::usage(format!(
                    "there is no server `{name}`: the logs are those of n1 to n{count}"
                ))
            })
        };

        let mut picture = Picture::default();
        for (number, log) in (1..).zip(logs) {
            picture.logs.push(parse_log(number, log)?);
        }
        for name in down {
            picture.down.push(parse_server(name)?);
        }

        if let Some(leader) = leader {
            // Without an `@`, the term is empty, which gives the same error as an invalid term.
            let (name, term) = leader.split_once('@').unwrap_or((leader, ""));
            let term = parse_term(term).ok_or_else(|| {
                Failure::usage(format!(
                    "the leader `{leader}` needs a term from 1 to {TERM_MAX}, as in n1@4"
                ))
            })?;
            picture.leader = Some((parse_server(name)?, term));
        }
        Ok(picture)
    }

    /// Returns the size of the smallest majority.
    pub fn majority(&self) -> usize {
        self.logs.len() / 2 + 1
    }

    /// Returns the logs that are known.
    pub(crate) fn known(&self) -> impl Iterator<Item = (Server, &Log)> {
        let logs = self.logs.iter().enumerate();
        logs.filter_map(|(server, log)| Some((server, log.as_ref()?)))
    }

    pub(crate) fn has_unknown_log(&self) -> bool {
        self.logs.contains(&None)
    }

    /// Returns each entry of the known logs, with the log up to it.
    pub(crate) fn prefixes(&self) -> BTreeMap<Entry, &[u64]> {
        self.known()
            .flat_map(|(_, log)| entries(log).map(|entry| (entry, &log[..entry.index])))
            .collect()
    }

    /// Returns the highest term that the picture names.
    pub(crate) fn last_term(&self) -> u64 {
        let in_logs = self.known().flat_map(|(_, log)| log.iter().copied());
        in_logs
            .chain(self.leader.map(|(_, term)| term))
            .max()
            .unwrap_or(0)
    }

    /// Returns whether the leader of the last term is named. No later term has had a leader then.
    pub(crate) fn names_latest_leader(&self) -> bool {
        self.leader
            .is_some_and(|(_, term)| term == self.last_term())
    }

    /// Returns the last term at whose end a search looks for the picture. Leaders after the last term of the picture may
    /// have copied entries without leaving any of their own, except in an unknown log.
    pub(crate) fn horizon(&self) -> u64 {
        let later_terms = if self.names_latest_leader() {
            0
        } else {
            self.logs.len() as u64
        };
        self.last_term().max(1) + later_terms
    }

    /// Returns a reason why the logs cannot occur, if one shows without a search. If there is none, term and index
    /// identify an entry and all before it.
    pub(crate) fn visible_obstacle(&self) -> Option<Obstacle> {
        self.obstacle_in_one_log()
            .or_else(|| self.obstacle_in_two_logs())
            .or_else(|| self.obstacle_in_leader())
    }

    /// Returns a hole in a log, or an entry whose term is lower than that of the entry before it.
    fn obstacle_in_one_log(&self) -> Option<Obstacle> {
        for (server, log) in self.known() {
            if let Some(hole) = entries(log).find(|entry| entry.term == HOLE) {
                return Some(Obstacle::Hole(server, hole.index));
            }
            let mut neighbours = entries(log).zip(entries(log).skip(1));
            if let Some((_, entry)) = neighbours.find(|(before, entry)| entry.term < before.term) {
                return Some(Obstacle::FallingTerm(server, entry));
            }
        }
        None
    }

    /// Returns a contradiction between two logs.
    fn obstacle_in_two_logs(&self) -> Option<Obstacle> {
        for (first, log) in self.known() {
            for (second, other) in self.known() {
                let pair = [first, second];

                // Two logs that share an entry must agree on all entries before it (Log Matching).
                let differs = |entry: &Entry| log[..entry.index] != other[..entry.index];
                let mut shared_entries = entries(log).filter(|entry| entry.is_in(other));
                if let Some(entry) = shared_entries.find(differs) {
                    return Some(Obstacle::LogMatching(pair, entry));
                }

                // A term has only one leader, so the entries of a term begin at the same index in every log.
                let beginning = |log: &Log, term| log.iter().position(|known| known == term);
                let mut shared_terms = log.iter().filter(|term| other.contains(term));
                if let Some(term) =
                    shared_terms.find(|term| beginning(log, *term) != beginning(other, *term))
                {
                    return Some(Obstacle::TwoBeginnings(pair, *term));
                }
            }
        }
        None
    }

    /// Returns a flaw in the log of the named leader, if that log is known. It must have no entry of a later term, and
    /// every entry of the leader's own term.
    fn obstacle_in_leader(&self) -> Option<Obstacle> {
        let (leader, term) = self.leader?;
        let log = self.logs[leader].as_ref()?;
        if let Some(entry) = entries(log).find(|entry| entry.term > term) {
            return Some(Obstacle::LeaderIsDeposed(leader, entry));
        }
        let missing = self
            .prefixes()
            .into_keys()
            .find(|entry| entry.term == term && !entry.is_in(log))?;
        Some(Obstacle::LeaderLacks(leader, missing))
    }

    /// Returns the votes that a server can get if it starts the next election, or `None` if it is down.
    pub fn ballot(&self, candidate: Server) -> Option<Ballot> {
        if self.down.contains(&candidate) {
            return None;
        }

        let mut ballot = Ballot::default();
        for voter in (0..self.logs.len()).filter(|voter| !self.down.contains(voter)) {
            match (self.logs[voter].as_deref(), self.logs[candidate].as_deref()) {
                _ if voter == candidate => ballot.granted.push(voter),
                (Some(own), Some(theirs)) if last(own) > last(theirs) => {}
                (Some(_), Some(_)) | (Some([]), None) => ballot.granted.push(voter),
                _ => ballot.unknown.push(voter),
            }
        }
        Some(ballot)
    }

    /// Returns the longest log that every future leader provably has, and the servers that guard it.
    ///
    /// The proof is an invariant, so it holds for any number of terms. Choose an entry as a threshold, and call a server
    /// a guard if its last entry is at least as up-to-date. Suppose that every majority contains a guard, and that all
    /// guards have the same entries below the threshold. Each leader needs a guard's vote, so it is a guard itself. It
    /// therefore has no entry below the threshold with which it could overwrite a guard's log, and guards stay guards.
    /// A log that reaches the threshold later is a part of a leader's. If it lacks an entry that the first guards have
    /// in common, it ends before that entry, and none of them votes for it.
    pub(crate) fn safe_log(&self) -> (Log, Vec<Server>) {
        let mut best = (Log::new(), Vec::new());
        for threshold in self.prefixes().into_keys() {
            // An unknown log could be a guard with other entries, unless it would have to come from the latest leader.
            let is_from_latest_leader =
                self.names_latest_leader() && threshold.term == self.last_term();
            if self.has_unknown_log() && !is_from_latest_leader {
                continue;
            }

            let (guards, logs): (Vec<_>, Vec<_>) = self
                .known()
                .filter(|(_, log)| last(log) >= Some(threshold))
                .unzip();
            let common = entries(logs[0])
                .take_while(|entry| logs.iter().all(|log| entry.is_in(log)))
                .count();
            let mut beyond_common = logs.iter().flat_map(|log| entries(log).skip(common));

            let are_needed = self.logs.len() - guards.len() < self.majority();
            if are_needed && beyond_common.all(|entry| entry >= threshold) && common > best.0.len()
            {
                best = (logs[0][..common].to_vec(), guards);
            }
        }
        best
    }
}

fn parse_term(text: &str) -> Option<u64> {
    text.parse()
        .ok()
        .filter(|term| (1..=TERM_MAX).contains(term))
}

/// Parses the log of the server with this `number`, from 1. The text lists the term of each entry, as in `1,1,2`, with
/// `_` for an index without an entry. `-` is an empty log. `?` is an unknown log, for which this returns `None`.
fn parse_log(number: usize, text: &str) -> Result<Option<Log>, Failure> {
    match text {
        "?" => return Ok(None),
        "-" | "" => return Ok(Some(Log::new())),
        _ => {}
    }

    let mut log = Log::new();
    for (index, word) in (1..).zip(text.split(',').map(str::trim)) {
        let error = |problem: String| {
            Failure::usage(format!("entry {index} of n{number} (`{text}`) {problem}"))
        };
        if index > ENTRIES_MAX {
            return Err(error(format!(
                "is beyond the limit of {ENTRIES_MAX} entries: leave out some that all logs share"
            )));
        }

        if word.is_empty() {
            return Err(error(
                "is missing: write each log without spaces, as in 1,1,2".into(),
            ));
        }

        let term = if word == "_" {
            Some(HOLE)
        } else {
            parse_term(word)
        };
        log.push(term.ok_or_else(|| {
            error(format!(
                "must be a term from 1 to {TERM_MAX}, not `{word}`: write a log like 1,1,2"
            ))
        })?);
    }

    // A `_` is a hole only if an entry follows it. At the end of a log, it is just padding.
    while log.last() == Some(&HOLE) {
        log.pop();
    }
    Ok(Some(log))
}
