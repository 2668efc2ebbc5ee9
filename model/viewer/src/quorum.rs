//! The strength of a cluster over time. Every sentence of a page about a quorum comes from here.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::stream::{ServerState, Status};

/// The reason why a server counts for no quorum. Of several, the first is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Inability {
    /// Its process does not run.
    Down,
    /// Its process is paused.
    Paused,
    /// It does not answer the lab.
    Silent,
    /// Its disk stores neither entries nor votes in time.
    Stalled,
    /// It follows no leader, the leader does not hear it, or it does not store what it is sent.
    OutOfTouch,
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
    /// Number of further voters that can fail. `None` if the cluster cannot work now.
    pub tolerates: Option<usize>,
    /// The leader that the lab has seen to work.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The start of the outage that the lab has seen at this time, and its cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<(u64, String)>,
}

impl Quorum {
    /// Counts the `voters` that are able to work against the size of a majority.
    pub fn new(from: u64, voters: &[String], unable: BTreeMap<String, Inability>) -> Quorum {
        let able = voters.iter().filter(|voter| !unable.contains_key(*voter));
        Quorum {
            from,
            voters: voters.to_vec(),
            tolerates: able.count().checked_sub(voters.len() / 2 + 1),
            unable,
            leader: None,
            outage: None,
        }
    }

    /// Adds it to the list of a stream, unless it says the same as the last one.
    pub fn add_to(self, quorums: &mut Vec<Quorum>) {
        let continued = quorums.last().map(|last| Quorum {
            from: self.from,
            ..last.clone()
        });
        if continued.as_ref() != Some(&self) {
            quorums.push(self);
        }
    }
}

/// Adds the strength of a model's servers, whose states show all faults. The voters are those of the most up-to-date log.
pub(crate) fn add_of_states(
    quorums: &mut Vec<Quorum>,
    from: u64,
    states: &BTreeMap<String, ServerState>,
) {
    let mut unable = BTreeMap::new();
    for (name, state) in states {
        let inability = match state.status {
            Status::Down => Inability::Down,
            Status::Paused => Inability::Paused,
            Status::Running if state.disk_stalled => Inability::Stalled,
            Status::Running => continue,
        };
        unable.insert(name.clone(), inability);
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
        Quorum::new(from, &newest.voters, unable).add_to(quorums);
    }
}
