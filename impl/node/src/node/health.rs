//! Reasons why a server cannot store writes, although it runs and has a leader.

use raftlab_core::{Index, Span, Time};

use super::Node;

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

/// What a server has last found out about its writes.
#[derive(Debug, Default)]
pub(super) struct Health {
    blockage: Option<Blockage>,
    /// commitIndex of a leader that has uncommitted entries, and the time since which they have waited behind it.
    waiting: Option<(Index, Time)>,
}

impl Node {
    /// Returns why writes do not get through this server, as of the last [`wake`](Node::wake).
    pub fn blockage(&self) -> Option<Blockage> {
        self.health.blockage
    }

    /// Updates the [`blockage`](Node::blockage).
    pub(super) fn check_health(&mut self, now: Time) {
        let commit = self.raft().commit();
        let has_uncommitted = self.raft().is_leader() && commit < self.raft().log().last().index;
        let unchanged = self.health.waiting.filter(|(then, _)| *then == commit);
        self.health.waiting = has_uncommitted.then_some(unchanged.unwrap_or((commit, now)));

        let patience = Span(self.timing.election().0 * STALL_TIMEOUTS);
        let is_stalled = self
            .health
            .waiting
            .is_some_and(|(_, since)| since.after(patience) <= now);

        self.health.blockage = if self.is_stuck_without_snapshot(now) {
            Some(Blockage::DiskFull)
        } else {
            is_stalled.then_some(Blockage::NoCommits)
        };
    }
}
