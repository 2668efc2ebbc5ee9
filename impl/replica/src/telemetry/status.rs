//! Status of a server at one moment: its term, role, log and configuration. Two statuses can be compared to list what
//! changed.

use raftlab_api::event::EventKind;
use raftlab_api::peers::Peers;
use raftlab_api::role::{Role, RoleReason};
use raftlab_core::{Features, Index, Membership, Progress, ServerId, Term, Timing};

use crate::replica::readiness::Evidence;
use crate::replica::{Counters, Replica};
use crate::store::FoundingId;
use crate::store::quota::Quota;

/// Status of a server, taken when its core's thread was last idle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// Name of the server.
    pub server: ServerId,
    /// Current term.
    pub term: Term,
    /// Current role.
    pub role: Role,
    /// Reason for this role.
    pub role_reason: RoleReason,
    /// Leader of this term, if the core knows it. It may be long dead: `evidence` has the leader that clients are told.
    pub leader: Option<ServerId>,
    /// Server to which this leader is transferring leadership, if any.
    pub successor: Option<ServerId>,
    /// commitIndex.
    pub commit: Index,
    /// Index of the last applied entry.
    pub applied: Index,
    /// Index of the last entry in the log.
    pub last: Index,
    /// Index of the last entry covered by a snapshot.
    pub base: Index,
    /// Configuration that this server uses: the latest one in its log, committed or not.
    pub membership: Membership,
    /// Index of the latest configuration in the log. If the log contains none, index of the last compacted entry, or 0.
    pub membership_at: Index,
    /// Replication state of each other server, if this server is the leader.
    pub progress: Vec<(ServerId, Progress)>,
    /// Known addresses of servers: the initial ones, and those recorded in the log.
    pub peers: Peers,
    /// Founding id of the cluster, once this server has applied its entry.
    pub founding_id: Option<FoundingId>,
    /// Number of clients that wait for a command or a membership change.
    pub proposals: usize,
    /// Number of clients that wait for a read.
    pub reads: usize,
    /// Number of keys in the store.
    pub keys: usize,
    /// Size of the store in bytes, as the quota counts it.
    pub store_bytes: u64,
    /// Limit on that size.
    pub quota: Quota,
    /// Evidence that the leader works, and that this server is ready for clients.
    pub evidence: Evidence,
    /// True if the server knows that it was removed from the cluster.
    pub is_removed: bool,
    /// Counters since the start.
    pub counters: Counters,
    /// Durations of the timers.
    pub timing: Timing,
    /// Optional features of the core.
    pub features: Features,
}

impl Status {
    /// Returns the current status of a server.
    pub fn of(replica: &Replica) -> Status {
        let raft = replica.raft();
        let progress = raft
            .membership()
            .servers()
            .filter_map(|peer| Some((peer, raft.progress(peer)?)));
        let log = raft.log();
        let membership_at = match log.membership_at_or_below(log.last().index) {
            Some((index, _)) => index,
            None => log.base().index,
        };

        Status {
            server: raft.id(),
            term: raft.term(),
            role: Role::of(raft),
            role_reason: replica.role_reason(),
            leader: raft.leader(),
            successor: raft.transfer_target(),
            commit: raft.commit(),
            applied: replica.store().applied().index,
            last: log.last().index,
            founding_id: replica.store().founding_id(),
            base: log.base().index,
            membership: raft.membership().clone(),
            membership_at,
            progress: progress.collect(),
            peers: replica.store().peers().clone(),
            proposals: replica.proposals(),
            reads: replica.reads(),
            keys: replica.store().len(),
            store_bytes: replica.store().bytes(),
            quota: replica.quota(),
            evidence: replica.evidence(),
            is_removed: replica.is_removed(),
            counters: replica.counters(),
            timing: replica.timing(),
            features: raft.config().features(),
        }
    }

    /// Returns whether the quota has no room for a command of the largest size.
    pub fn is_full(&self) -> bool {
        self.store_bytes + crate::network::wire::COMMAND_BYTES_MAX as u64 > self.quota.bytes()
    }

    /// Returns whether `replica` has [changes](Status::changes) since this status. That is much cheaper than a new status.
    pub fn is_outdated(&self, replica: &Replica) -> bool {
        let raft = replica.raft();
        let event_counts = |count: Counters| {
            [
                count.snapshots_taken,
                count.snapshots_installed,
                count.snapshots_failed,
                count.snapshots_damaged,
                count.truncated,
            ]
        };

        self.term != raft.term()
            || self.role != Role::of(raft)
            || self.leader != raft.leader()
            || self.successor != raft.transfer_target()
            || event_counts(self.counters) != event_counts(replica.counters())
            || self.is_removed != replica.is_removed()
            || self.membership != *raft.membership()
    }

    /// Returns the events between this status and the later one, `after`.
    pub fn changes(&self, after: &Status) -> Vec<EventKind> {
        let mut changes = Vec::new();

        if self.role != after.role || self.term != after.term {
            changes.push(EventKind::Role {
                from: self.role,
                to: after.role,
                reason: after.role_reason,
            });
        }
        // A leader that wins another term is reported again.
        if let Some(leader) = after.leader
            && (self.leader != Some(leader) || self.term != after.term)
        {
            changes.push(EventKind::Leader {
                leader: leader.to_string(),
            });
        }

        let still_leads = after.role == Role::Leader && self.term == after.term;
        if let Some(successor) = self
            .successor
            .filter(|_| still_leads && after.successor.is_none())
        {
            changes.push(EventKind::TransferFailed {
                successor: successor.to_string(),
            });
        }

        if self.membership != after.membership {
            changes.push(EventKind::Members {
                members: after.membership.clone(),
                since: Some(after.membership_at.0),
            });
        }
        if after.is_removed && !self.is_removed {
            changes.push(EventKind::Removed);
        }

        // Snapshots and truncations are detected by their counters, so several of one kind between the two statuses
        // give only one event.
        if self.counters.snapshots_taken != after.counters.snapshots_taken {
            changes.push(EventKind::Snapshot {
                through: after.base.0,
            });
        }
        if self.counters.snapshots_failed != after.counters.snapshots_failed {
            changes.push(EventKind::SnapshotFailed);
        }
        if self.counters.snapshots_damaged != after.counters.snapshots_damaged {
            changes.push(EventKind::SnapshotDamaged);
        }
        if self.counters.snapshots_installed != after.counters.snapshots_installed {
            changes.push(EventKind::Restored {
                through: Some(after.base.0),
            });
        }

        if self.counters.truncated < after.counters.truncated {
            let count = Some(after.counters.truncated - self.counters.truncated);
            changes.push(EventKind::Truncated { count, from: None });
        }

        changes
    }
}
