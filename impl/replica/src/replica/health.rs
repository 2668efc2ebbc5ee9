//! Reasons why a server cannot store writes, although it runs and has a leader.

use raftlab_core::{Index, Span, Time};

use super::Replica;

/// Number of election timeouts for which a leader may commit nothing while entries wait.
const STALL_TIMEOUTS: u64 = 3;

/// Reason why writes do not get through a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blockage {
    /// The server needs a snapshot to go on, and its disk has no room for one.
    DiskFull,
    /// The server leads, and a majority answers, but does not store its entries.
    NoCommits,
}

/// Latest findings of a server about its writes.
#[derive(Debug, Default)]
pub(super) struct Health {
    blockage: Option<Blockage>,
    /// Set while this server leads and has uncommitted entries.
    waiting: Option<Waiting>,
}

/// A leader's commitIndex, and the time since which entries have waited behind it.
#[derive(Clone, Copy, Debug)]
struct Waiting {
    commit: Index,
    since: Time,
}

impl Replica {
    /// Returns why writes do not get through this server, as of the last [`wake`](Replica::wake).
    pub fn blockage(&self) -> Option<Blockage> {
        self.health.blockage
    }

    /// Updates the [`blockage`](Replica::blockage).
    pub(super) fn check_health(&mut self, now: Time) {
        let commit = self.raft().commit();
        let has_uncommitted = self.raft().is_leader() && commit < self.raft().log().last().index;
        self.health.waiting = match self.health.waiting {
            _ if !has_uncommitted => None,
            Some(waiting) if waiting.commit == commit => Some(waiting),
            _ => Some(Waiting { commit, since: now }),
        };

        let patience = Span(self.timing.election().0 * STALL_TIMEOUTS);
        let is_stalled = self
            .health
            .waiting
            .is_some_and(|waiting| waiting.since.after(patience) <= now);

        self.health.blockage = if self.is_stuck_without_snapshot(now) {
            Some(Blockage::DiskFull)
        } else {
            is_stalled.then_some(Blockage::NoCommits)
        };
    }
}
