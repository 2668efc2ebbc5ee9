//! The configurations of the cluster, and their quorums.
//!
//! Any two majorities of one configuration overlap. So do a majority of one configuration and a majority of another one,
//! if the two differ by a single server (dissertation 4.1, Figure 4.3). That is why members change one at a time.

use std::fmt;

use raftlab_api::event::{Event, EventKind};
use serde::Serialize;

use crate::monitoring::EventLine;
use crate::record::Record;

/// The members of a cluster, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Members {
    /// Servers that vote.
    pub voters: Vec<String>,
    /// Servers that only receive entries.
    pub learners: Vec<String>,
    /// Log index of the configuration; 0 for the initial one. `None` if the servers do not report it.
    pub since: Option<u64>,
}

/// A configuration of the cluster, and when it was first seen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Configuration {
    /// The members.
    pub members: Members,
    /// Time at which a server was first seen with them, in microseconds on the clock of the run.
    pub at_us: u64,
}

impl Members {
    /// Returns a configuration without learners, and without an index.
    pub fn initial(voters: impl IntoIterator<Item = impl ToString>) -> Members {
        Members {
            voters: voters.into_iter().map(|voter| voter.to_string()).collect(),
            ..Members::default()
        }
    }

    /// Returns the members that an event reports, if it does.
    pub fn of(event: &Event) -> Option<Members> {
        let EventKind::Members { members, since } = &event.kind else {
            return None;
        };
        let learners = members
            .learners()
            .map(|learner| learner.to_string())
            .collect();
        Some(Members {
            learners,
            since: *since,
            ..Members::initial(members.voters().iter())
        })
    }

    /// Returns the size of the smallest majority.
    pub fn quorum(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// Returns how many voters can fail while a majority remains.
    pub fn tolerates(&self) -> usize {
        self.voters.len().saturating_sub(self.quorum())
    }

    /// Returns the smallest number of servers that a majority of `self` and a majority of `other` can share.
    pub fn min_overlap(&self, other: &Members) -> usize {
        let common = self
            .voters
            .iter()
            .filter(|voter| other.voters.contains(voter))
            .count();
        // Each majority first takes the voters that the other configuration does not have, then the common ones.
        let needs = |members: &Members| {
            members
                .quorum()
                .saturating_sub(members.voters.len() - common)
        };
        (needs(self) + needs(other)).saturating_sub(common)
    }

    /// Describes the quorum, the tolerated failures, and the overlap with majorities of the previous configuration.
    pub fn quorums(&self, previous: Option<&Members>) -> String {
        let shares = previous.map_or(String::new(), |previous| {
            format!(
                "; old and new majorities share at least {}",
                previous.min_overlap(self)
            )
        });
        format!(
            "quorum {} of {}, tolerates {}{shares}",
            self.quorum(),
            self.voters.len(),
            self.tolerates()
        )
    }
}

impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bar = if self.learners.is_empty() { "" } else { " | " };
        write!(
            f,
            "{{{}{bar}{}}}",
            self.voters.join(" "),
            self.learners.join(" ")
        )
    }
}

/// Returns all configurations, ordered by index.
pub fn configurations(record: &Record) -> Vec<Configuration> {
    let mut all: Vec<Configuration> = Vec::new();
    for &EventLine {
        at_us, ref event, ..
    } in &record.monitoring.events
    {
        // A server that has yet to join knows no voters.
        let members = Members::of(event).filter(|members| !members.voters.is_empty());
        let new = members.filter(|new| all.iter().all(|known| known.members != *new));
        all.extend(new.map(|members| Configuration { members, at_us }));
    }
    // Initial voters have no event. They differ between servers only after `edit-cluster`.
    for sample in &record.monitoring.samples {
        let voters = sample.voters.clone().unwrap_or_default();
        let is_other = all.iter().all(|known| known.members.voters != voters);
        if !voters.is_empty()
            && (is_other || all.iter().all(|known| known.members.since != Some(0)))
        {
            let members = Members {
                voters,
                learners: Vec::new(),
                since: Some(0),
            };
            all.push(Configuration {
                members,
                at_us: sample.at_us,
            });
        }
    }
    all.sort_by_key(|configuration| (configuration.members.since, configuration.at_us));

    // A snapshot repeats the configuration under its own index, which is no change.
    all.dedup_by(|later, earlier| {
        later.members.voters == earlier.members.voters
            && later.members.learners == earlier.members.learners
    });
    all
}
