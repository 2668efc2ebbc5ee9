//! Status of a server at one moment, from `/status` and `/metrics`.
//!
//! It contains what a monitoring system would scrape, and nothing else.

pub use raftlab_api::role::Role;
use raftlab_api::{PeerStatus, StatusDocument};
use serde::{Deserialize, Serialize};

use super::metrics::{count, values};

macro_rules! sample {
    ($($(#[$says:meta])* $field:ident: $of:ty,)*) => {
        /// Status of a server. If it did not answer, only the first three fields are set.
        #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
        pub struct Sample {
            /// Time of the request, in microseconds on the monotonic clock of the process that sent it.
            pub at_us: u64,
            /// Name of the server.
            pub server: String,
            /// True if the server answered.
            pub reachable: bool,
            $($(#[$says])* #[serde(default, skip_serializing_if = "Option::is_none")] pub $field: Option<$of>,)*
        }
    };
}

sample! {
    /// Number of the server's process that has answered, from 1. Absent where the time tells it, as in a simulation.
    process: u64,
    /// Role of the server.
    role: Role,
    /// Current term of the server.
    term: u64,
    /// Leader, as far as the server knows.
    leader: String,
    /// Index of the last entry that the server knows to be committed (commitIndex).
    commit: u64,
    /// Index of the last entry that the server has applied (lastApplied).
    applied: u64,
    /// Index of the last entry in the server's log.
    last: u64,
    /// Number of clients that wait for a response of the server.
    pending: u64,
    /// Duration of the server's slowest fsync in the last second, in microseconds. One in progress counts, too.
    fsync_slowest_us: u64,
    /// CPU time of the server's process since its start, in seconds.
    cpu_seconds: f64,
    /// Resident memory of the server's process, in bytes.
    rss_bytes: u64,
    /// Voters in the server's current configuration.
    voters: Vec<String>,
    /// Time since a leader last heard from a majority of its voters, in milliseconds.
    majority_heard_ms_ago: u64,
    /// Progress of the other servers. Only a leader knows it.
    peers: Vec<PeerSample>,
}

/// A leader's view of another server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct PeerSample {
    /// Name of the other server.
    pub server: String,
    /// Number of entries that the other server is missing, as far as the leader knows.
    pub lag: u64,
    /// Time since the leader last heard from it, in milliseconds, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heard_ms_ago: Option<u64>,
}

impl Sample {
    /// Creates the sample of a server that did not answer.
    pub fn silent(at_us: u64, server: String) -> Sample {
        Sample {
            at_us,
            server,
            ..Sample::default()
        }
    }

    /// Creates a sample from a server's answers to `/status` and `/metrics`. The latter, `page`, may be empty.
    pub fn of(at_us: u64, status: StatusDocument, page: &str) -> Sample {
        // Our servers put a prefix before the names that Prometheus' library for Go gives to the figures of a process.
        let first_of = |names: &[&str]| {
            let (_, value) = names.iter().find_map(|name| values(page, name).next())?;
            Some(value)
        };
        let cpu_seconds = first_of(&[
            "raftlab_process_cpu_seconds_total",
            "process_cpu_seconds_total",
        ]);
        let rss_bytes = first_of(&[
            "raftlab_process_resident_memory_bytes",
            "process_resident_memory_bytes",
        ]);

        let voters = status.members.voters().map(String::from).collect();
        let peer_sample = |peer: PeerStatus| PeerSample {
            server: peer.server,
            lag: peer.lag,
            heard_ms_ago: peer.heard_ms_ago,
        };

        Sample {
            at_us,
            majority_heard_ms_ago: majority_heard_ms_ago(&status),
            server: status.server,
            reachable: true,
            process: None,
            role: Some(status.role),
            term: Some(status.term),
            leader: status.leader,
            commit: Some(status.commit),
            applied: Some(status.applied),
            last: Some(status.last),
            pending: Some(status.waiting),
            fsync_slowest_us: Some(status.fsync_slowest_us),
            cpu_seconds,
            rss_bytes: rss_bytes.map(count),
            voters: Some(voters),
            peers: Some(status.peers.into_iter().map(peer_sample).collect()),
        }
    }

    /// Returns whether the server is the leader, by its own account.
    pub fn is_leader(&self) -> bool {
        self.role == Some(Role::Leader)
    }

    /// Returns when a leader last heard from a majority of its voters, in microseconds on the clock of the sample.
    pub fn majority_heard_us(&self) -> Option<u64> {
        let ago_us = self.majority_heard_ms_ago?.saturating_mul(1000);
        Some(self.at_us.saturating_sub(ago_us))
    }

    /// Returns the state of another server, as far as this one knows.
    pub fn peer(&self, server: &str) -> Option<&PeerSample> {
        self.peers
            .iter()
            .flatten()
            .find(|peer| peer.server == server)
    }
}

/// Returns the time since a leader last heard from a majority of its voters, in milliseconds. It always hears itself.
/// Returns `None` if the server does not lead, or has never heard from a majority.
pub fn majority_heard_ms_ago(leader: &StatusDocument) -> Option<u64> {
    if leader.role != Role::Leader {
        return None;
    }
    let silence_of = |voter: &str| {
        if voter == leader.server {
            return Some(0);
        }
        let peer = leader.peers.iter().find(|peer| peer.server == voter)?;
        peer.heard_ms_ago
    };

    let mut silences: Vec<_> = leader.members.voters().filter_map(silence_of).collect();
    silences.sort_unstable();
    silences.get(leader.members.quorum.checked_sub(1)?).copied()
}
