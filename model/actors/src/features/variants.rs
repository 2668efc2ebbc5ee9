//! The smallest form of each feature: how it changes the bounds of a world, and how to see that it is at work.

use raftlab_core::{
    Entry, Flow, Lease, LeaseState, Payload, Progress, QuorumCheck, Raft, ReadMode, Role, Span,
};

use crate::bounds::{Bounds, Disk};
use crate::server::Server;

/// A feature in a form that is small enough for an exhaustive search, even beside another one.
#[derive(Debug)]
pub struct Variant {
    /// Name in reports and witnesses.
    pub name: &'static str,
    /// Place among all variants. It fixes the numbers of a suite's worlds, so a new variant comes last.
    pub(super) rank: usize,
    /// Adds the feature to the bounds of a world.
    pub add: fn(&mut Bounds),
    /// Returns whether the feature is at work in a server.
    pub is_at_work: fn(&Server) -> bool,
    /// True for a way to read. A world has only one.
    pub is_read_mode: bool,
}

/// A lease of one tick. It is just safe if clocks differ by at most one tick.
pub const SHORTEST_LEASE: Lease = Lease {
    promise: Span(3),
    drift: Span(2),
};

pub(super) const RESTARTS: Variant = Variant {
    name: "restarts",
    rank: 0,
    add: |bounds| bounds.max_crashes = 1,
    is_at_work: has_restarted,
    is_read_mode: false,
};

pub(super) const SLOW_DISK: Variant = Variant {
    name: "slow disk",
    rank: 1,
    add: |bounds| bounds.disk = Disk::Buffered,
    is_at_work: |server| !server.is_synced(),
    is_read_mode: false,
};

pub(super) const PRE_VOTE: Variant = Variant {
    name: "pre-vote",
    rank: 2,
    add: |bounds| {
        bounds.features.pre_vote = true;
        // One more timeout starts a pre-vote that leads to no election.
        bounds.max_timeouts = bounds.max_timeouts.map(|timeouts| timeouts + 1);
    },
    is_at_work: |server| matches!(server.raft().role(), Role::PreCandidate { .. }),
    is_read_mode: false,
};

pub(super) const CHECK_QUORUM: Variant = Variant {
    name: "check-quorum",
    rank: 3,
    add: |bounds| bounds.features.check_quorum = true,
    is_at_work: |server| matches!(server.raft().role(), Role::Leader { quorum, .. } if *quorum != QuorumCheck::default()),
    is_read_mode: false,
};

pub(super) const TRANSFERS: Variant = Variant {
    name: "transfers",
    rank: 4,
    add: |bounds| bounds.max_transfers = 1,
    is_at_work: |server| {
        matches!(
            server.raft().role(),
            Role::Leader {
                transfer: Some(_),
                ..
            }
        )
    },
    is_read_mode: false,
};

pub(super) const MEMBERSHIP: Variant = Variant {
    name: "membership",
    rank: 5,
    add: |bounds| bounds.max_config_changes = 1,
    is_at_work: |server| server.raft().log().changes().next().is_some(),
    is_read_mode: false,
};

pub(super) const SNAPSHOTS: Variant = Variant {
    name: "snapshots",
    rank: 6,
    add: |bounds| {
        bounds.max_compactions = 1;
        bounds.max_retries = 1;
    },
    is_at_work: |server| {
        let mut followers = server.raft().all_progress();
        followers.any(|(_, progress)| matches!(progress.flow, Flow::Snapshot { .. }))
    },
    is_read_mode: false,
};

pub(super) const INDEX_READS: Variant = Variant {
    name: "index reads",
    rank: 7,
    add: |bounds| bounds.max_reads = 1,
    is_at_work: |server| is_reading(server, ReadMode::Index),
    is_read_mode: true,
};

pub(super) const LOG_READS: Variant = Variant {
    name: "log reads",
    rank: 8,
    add: |bounds| {
        bounds.max_reads = 1;
        bounds.features.reads = ReadMode::Log;
    },
    is_at_work: |server| is_reading(server, ReadMode::Log),
    is_read_mode: true,
};

pub(super) const LEASE_READS: Variant = Variant {
    name: "lease reads",
    rank: 9,
    add: |bounds| {
        bounds.max_reads = 1;
        bounds.features.reads = ReadMode::Lease(SHORTEST_LEASE);

        // Nobody votes for another leader before its promise to the old one has ended, after three ticks.
        bounds.max_ticks = 3;
        bounds.max_skew = 1;
    },
    is_at_work: |server| {
        let has_had_lease = server
            .raft()
            .reads()
            .is_some_and(|reads| reads.lease != LeaseState::None);
        has_had_lease && server.ghosts.reads_answered > 0
    },
    is_read_mode: true,
};

pub(super) const RETRIES: Variant = Variant {
    name: "retries",
    rank: 10,
    add: |bounds| bounds.max_resends = 1,
    is_at_work: |server| {
        commands(server)
            .windows(2)
            .any(|pair| pair[0].payload == pair[1].payload)
    },
    is_read_mode: false,
};

pub(super) const PIPELINING: Variant = Variant {
    name: "pipelining",
    rank: 11,
    add: |bounds| {
        // Pipelining needs two entries. If the world has a client retry or a membership change, that provides the
        // second entry, and one proposal is enough.
        let other_entries = bounds.max_resends + bounds.max_config_changes;
        bounds.max_proposals = if other_entries > 0 { 1 } else { 2 };
        bounds.max_window = 2;
    },
    is_at_work: |server| has_two_in_flight(server.raft()),
    is_read_mode: false,
};

/// Returns the commands in a server's log, including those that its snapshot has replaced.
fn commands(server: &Server) -> Vec<Entry> {
    let entries = server.observed().entries().into_owned();
    entries
        .into_iter()
        .filter(|entry| matches!(entry.payload, Payload::Command(_)))
        .collect()
}

/// Returns whether a server has forgotten something that only a restart makes it forget: what it had applied, or the
/// leader whose entry it has.
fn has_restarted(server: &Server) -> bool {
    let raft = server.raft();
    let has_followed = raft.log().last().term == raft.term() && raft.log().last().index.0 > 0;
    // Knowing no leader indicates a restart only in a server that has always been a follower. A leader that steps down
    // knows no leader either, and neither does a pre-candidate that gives up.
    let only_follows = server.ghosts.led_terms.is_empty() && !raft.config().features().pre_vote;
    let forgot_applied = server.applied.0 < server.ghosts.applied.len() as u64;
    forgot_applied || (has_followed && only_follows && raft.leader().is_none())
}

/// Returns whether a leader with this read mode has a read that it has not answered yet.
fn is_reading(server: &Server, mode: ReadMode) -> bool {
    let raft = server.raft();
    let Some(reads) = raft.reads() else {
        return false;
    };
    raft.config().features().reads == mode
        && (reads.open.is_some() || !reads.waiting.is_empty() || !reads.logged.is_empty())
}

/// Returns whether a leader has sent a follower at least two entries that are not acknowledged yet.
fn has_two_in_flight(raft: &Raft) -> bool {
    let is_two_ahead = |progress: &Progress| progress.next_index.0 > progress.match_index.0 + 2;
    raft.all_progress().any(|(_, progress)| {
        matches!(progress.flow, Flow::Replicate { .. }) && is_two_ahead(progress)
    })
}
