//! Replays the state machine of each server, to check its snapshots.
//!
//! A host takes a snapshot in the background, while its state machine applies more entries. So the replayed one waits,
//! and applies entries only up to the next snapshot.

use std::collections::VecDeque;

use raftlab_core::{Entry, Membership, NodeId, Snapshot};
use raftlab_model::CheckResult;
use raftlab_node::kv::Store;

use super::figures::Digest;

/// A replayed state machine, which may lag behind that of its server.
#[derive(Debug, Default)]
pub struct StateMachine {
    store: Store,
    pending: VecDeque<Entry>,
    /// Digest of everything that the server's state machine has applied, directly or through snapshots.
    pub digest: Digest,
}

impl StateMachine {
    /// Queues an entry that the server's state machine applied.
    pub fn enqueue(&mut self, entry: &Entry) {
        self.digest = self.digest.with(entry);
        self.pending.push_back(entry.clone());
    }

    /// Replaces the state by that of a snapshot. `digest` is the digest of the entries that the snapshot covers.
    ///
    /// # Errors
    ///
    /// Fails if the snapshot contains no valid state.
    pub fn restore(&mut self, id: NodeId, snapshot: &Snapshot, digest: Digest) -> CheckResult {
        self.digest = digest;
        let restored = Store::restore(&snapshot.state);
        self.store =
            restored.map_err(|error| format!("{id} cannot restore a snapshot {snapshot}: {error}"))?;
        self.pending.clear();
        Ok(())
    }

    /// Checks that a snapshot equals the state machine at its last index, and contains the configuration in force
    /// there.
    ///
    /// # Errors
    ///
    /// Explains the difference.
    pub fn check_snapshot(&mut self, id: NodeId, snapshot: &Snapshot, in_force: &Membership) -> CheckResult {
        while self.pending.front().is_some_and(|entry| entry.id.index <= snapshot.last.index) {
            // An entry out of order was already reported as misapplied.
            let next =
                self.pending.pop_front().filter(|entry| entry.id.index == self.store.applied().index.next());
            if let Some(entry) = next {
                self.store.apply(&entry);
            }
        }
        if self.store.applied() != snapshot.last {
            let applied = self.store.applied();
            return Err(format!("{id} has a snapshot {snapshot}, but its state machine was at {applied}"));
        }
        if self.store.snapshot() != *snapshot.state {
            return Err(format!("{id} has a snapshot {snapshot} that differs from its state machine"));
        }
        if *snapshot.membership == *in_force {
            return Ok(());
        }
        Err(format!("{id} has a snapshot {snapshot}, but the configuration in force there was {in_force}"))
    }
}
