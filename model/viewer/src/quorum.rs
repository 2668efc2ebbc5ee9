//! Which servers can work together. Every sentence about a quorum comes from here, in reports and on pages.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::stream::{ServerState, Status};

/// What keeps servers from working together at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Obstacles {
    /// The servers that can neither commit nor elect.
    pub unable: BTreeMap<String, Inability>,
    /// The links that carry no messages: sender and receiver.
    pub cut: BTreeSet<(String, String)>,
}

/// The reason why a server counts for no quorum. Of several, the first is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Inability {
    /// Its process does not run.
    Down,
    /// Its process is paused.
    Paused,
    /// Its disk stores neither entries nor votes in time.
    Stalled,
}

/// The strength of a cluster from some time on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Quorum {
    /// Time from which this holds, until the next one.
    pub from: u64,
    /// The voters.
    pub voters: Vec<String>,
    /// The servers that count for no quorum.
    pub unable: BTreeMap<String, Inability>,
    /// Number of further voters that can fail, whichever they are. `None` if no majority can work together.
    pub tolerates: Option<usize>,
}

impl Obstacles {
    /// Returns the `voters` that `server` can work with, including itself. No server passes on the messages of another,
    /// so only direct links count, and they must work in both directions.
    pub fn partners<'a>(&self, server: &str, voters: &'a [String]) -> Vec<&'a str> {
        let is_cut = |from: &str, to: &str| self.cut.contains(&(from.into(), to.into()));
        let is_partner = |voter: &&str| {
            !self.unable.contains_key(server)
                && !self.unable.contains_key(*voter)
                && !is_cut(server, voter)
                && !is_cut(voter, server)
        };
        voters
            .iter()
            .map(String::as_str)
            .filter(is_partner)
            .collect()
    }

    /// Returns how many `voters` can fail, whichever they are, while one of the others still works with a majority.
    /// `None` if none does now.
    pub fn tolerates(&self, voters: &[String]) -> Option<usize> {
        let able = voters
            .iter()
            .filter(|voter| !self.unable.contains_key(*voter));
        let reaches: Vec<_> = able
            .clone()
            .map(|voter| self.partners(voter, voters).len())
            .collect();
        let spare = reaches.iter().max()?.checked_sub(voters.len() / 2 + 1)?;
        if spare == 0 || reaches.iter().all(|reach| *reach == reaches.len()) {
            return Some(spare);
        }

        let after_failure = |failed: &String| {
            let mut worse = self.clone();
            worse.unable.insert(failed.clone(), Inability::Down);
            worse.tolerates(voters).map_or(0, |further| further + 1)
        };
        able.map(after_failure).min()
    }

    /// Adds the strength of these `voters` to the list of a stream, unless it is the same as before.
    pub fn add_quorum(self, quorums: &mut Vec<Quorum>, from: u64, voters: &[String]) {
        let tolerates = self.tolerates(voters);
        let is_same = |last: &Quorum| {
            last.voters == voters && last.unable == self.unable && last.tolerates == tolerates
        };
        if !quorums.last().is_some_and(is_same) {
            quorums.push(Quorum {
                from,
                voters: voters.to_vec(),
                unable: self.unable,
                tolerates,
            });
        }
    }
}

/// Adds the strength of a model's servers, whose states show all faults. The voters are those of the most up-to-date log.
pub(crate) fn add_of_states(
    quorums: &mut Vec<Quorum>,
    from: u64,
    states: &BTreeMap<String, ServerState>,
) {
    let mut obstacles = Obstacles::default();
    for (name, state) in states {
        let inability = match state.status {
            Status::Down => Inability::Down,
            Status::Paused => Inability::Paused,
            Status::Running if state.disk_stalled => Inability::Stalled,
            Status::Running => continue,
        };
        obstacles.unable.insert(name.clone(), inability);
    }

    let log_end = |state: &&ServerState| match state.log.last() {
        Some(entry) => (entry.term, entry.index),
        None => state.snapshot.map_or((0, 0), |index| (state.term, index)),
    };
    let members = states
        .values()
        .rev()
        .filter(|state| !state.voters.is_empty());
    if let Some(newest) = members.max_by_key(log_end) {
        obstacles.add_quorum(quorums, from, &newest.voters);
    }
}
