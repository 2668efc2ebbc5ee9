//! Replays the state machine of each server, to check its snapshots.
//!
//! A host takes a snapshot in the background, while its state machine applies more entries. So the replayed one waits,
//! and applies entries only up to the next snapshot. Journals contain only the length and the checksum of a snapshot, so a
//! server that restores one continues from the replayed state of the server that took it.

use std::collections::{BTreeMap, VecDeque};

use raftlab_actors::CheckResult;
use raftlab_core::{Entry, LogId, Membership, ServerId, Snapshot};
use raftlab_replica::store::{Store, Summary};

use super::applied_log::{Digest, fingerprint};

/// Number of snapshots whose states are kept, besides those that a disk holds.
const STATES_MAX: usize = 64;

/// Snapshots that servers took themselves, by their last entry.
#[derive(Debug, Default)]
pub struct TakenSnapshots {
    fingerprints: BTreeMap<LogId, u64>,
    states: BTreeMap<LogId, Store>,
}

/// A replayed state machine, which may lag behind that of its server.
#[derive(Debug)]
pub struct StateMachine {
    /// `None` if it was restored from a snapshot so old that its state is no longer kept.
    store: Option<Store>,
    pending: VecDeque<Entry>,
    /// Digest of everything that the server's state machine has applied, directly or through snapshots.
    pub digest: Digest,
}

impl TakenSnapshots {
    /// Adds the snapshot that a state machine was just [checked](StateMachine::check_snapshot) against. `on_disks` has
    /// the last entry of the snapshot on each server's disk. The states of these snapshots are kept, because a restart
    /// needs them.
    pub fn add(&mut self, snapshot: &Snapshot, machine: &StateMachine, on_disks: &[LogId]) {
        self.fingerprints
            .insert(snapshot.last, fingerprint(snapshot));
        if let Some(store) = &machine.store {
            self.states.insert(snapshot.last, store.clone());
        }

        let newest_first = self.states.keys().rev().copied();
        let mut droppable = newest_first.filter(|last| !on_disks.contains(last));
        if let Some(oldest) = droppable.nth(STATES_MAX) {
            self.states.remove(&oldest);
        }
    }

    /// Returns whether some server took this snapshot.
    pub fn contains(&self, snapshot: &Snapshot) -> bool {
        self.fingerprints.get(&snapshot.last) == Some(&fingerprint(snapshot))
    }
}

impl StateMachine {
    /// Creates a state machine that starts from an empty `store`.
    pub fn new(store: Store) -> StateMachine {
        StateMachine {
            store: Some(store),
            pending: VecDeque::new(),
            digest: Digest::default(),
        }
    }

    /// Queues an entry that the server's state machine applied.
    pub fn enqueue(&mut self, entry: &Entry) {
        self.digest = self.digest.with(entry);
        self.pending.push_back(entry.clone());
    }

    /// Replaces the state by that of a snapshot. `digest` is the digest of the entries that the snapshot covers.
    pub fn restore(&mut self, snapshot: &Snapshot, taken: &TakenSnapshots, digest: Digest) {
        self.store = taken.states.get(&snapshot.last).cloned();
        self.digest = digest;
        self.pending.clear();
    }

    /// Checks that a snapshot equals the state machine at its last index, and contains the configuration in force
    /// there.
    ///
    /// # Errors
    ///
    /// Explains the difference.
    pub fn check_snapshot(
        &mut self,
        id: ServerId,
        snapshot: &Snapshot,
        in_force: &Membership,
    ) -> CheckResult {
        // Apply the queued entries that the snapshot covers, and compare the resulting store with the snapshot.
        let covered_count = self
            .pending
            .iter()
            .take_while(|entry| entry.id.index <= snapshot.last.index)
            .count();
        let covered = self.pending.drain(..covered_count);

        // There is no store after a restore from a snapshot whose state is no longer kept. Then only the configuration
        // can be checked.
        if let Some(store) = &mut self.store {
            // Skip entries that are out of order: they were already reported as misapplied.
            for entry in covered {
                if entry.id.index == store.applied().index.next() {
                    store.apply(&entry);
                }
            }

            if store.applied() != snapshot.last {
                let applied = store.applied();
                return Err(format!(
                    "{id} has a snapshot {snapshot}, but its state machine was at {applied}"
                ));
            }
            let Summary { length, checksum } = store.summary();
            if length != snapshot.length || checksum[..] != *snapshot.reference {
                return Err(format!(
                    "{id} has a snapshot {snapshot} that differs from its state machine"
                ));
            }
        }

        if *snapshot.membership != *in_force {
            return Err(format!(
                "{id} has a snapshot {snapshot}, but the configuration at that index was {in_force}"
            ));
        }
        Ok(())
    }
}
