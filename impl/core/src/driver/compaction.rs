//! The decision to take a snapshot (dissertation 5.1.2).
//!
//! **Problem.** A snapshot writes the whole state. If one is taken after a fixed number of entries, a large state is
//! rewritten for every few bytes that change.
//!
//! **Idea.** Take one when the log has grown by a share of the last snapshot's size. Then each byte of the log costs a
//! fixed number of snapshot bytes, whatever the size of the state.
//!
//! **Rule.** A leader waits longer while a follower is catching up from its last snapshot, or from the entries that it
//! keeps behind it. A new snapshot would make that follower start over. The wait ends when the follower stalls,
//! or the log has grown by twice the snapshot's size. A link that carries the load sends the snapshot sooner.

use super::{Apply, Driver};
use crate::durable::Snapshot;
use crate::log::Entry;
use crate::rule;
use crate::types::Index;

/// Growth of the log that causes a snapshot, as a fraction of the last snapshot: a third.
const SNAPSHOT_TO_LOG: u64 = 3;

/// Growth in bytes that a leader accepts for a follower that is catching up, however small the snapshot is.
const WAIT_BYTES_MIN: u64 = 64 << 20;

/// Moment at which a [`Driver`] asks for a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Compaction {
    /// Size-based compaction: the log has grown by a third of the last snapshot's size, and by at least this many bytes.
    Bytes(u64),
    /// Count-based compaction: the log has grown by this many entries, whatever their size.
    Entries(u64),
}

/// Entries that the state machine was given since the last snapshot began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Growth {
    pub(crate) compaction: Compaction,
    pub(crate) applied: Index,
    pub(crate) entries: u64,
    pub(crate) bytes: u64,
    /// True while the host takes a snapshot.
    pub(crate) is_saving: bool,
}

impl Growth {
    pub(super) fn new(compaction: Compaction) -> Growth {
        Growth {
            compaction,
            applied: Index(0),
            entries: 0,
            bytes: 0,
            is_saving: false,
        }
    }

    /// Counts what the state machine is given.
    pub(super) fn add(&mut self, restored: Option<&Snapshot>, committed: &[Entry]) {
        if let Some(snapshot) = restored {
            self.applied = snapshot.last.index;
            self.entries = 0;
            self.bytes = 0;
        }
        for entry in committed {
            self.applied = entry.id.index;
            self.entries += 1;
            self.bytes += entry.size();
        }
    }

    pub(super) fn end_snapshot(&mut self) {
        self.is_saving = false;
    }

    /// Returns whether the log has grown enough, if the last snapshot has `length` bytes.
    fn is_enough(&self, length: u64) -> bool {
        match self.compaction {
            Compaction::Bytes(min) => self.bytes >= min.max(length / SNAPSHOT_TO_LOG),
            Compaction::Entries(entries) => self.entries >= entries,
        }
    }
}

impl Driver {
    /// Records that the host could not take the snapshot that it was asked for. It is asked again when the log has
    /// grown as much once more.
    pub fn snapshot_failed(&mut self) {
        if let Some(growth) = &mut self.growth {
            growth.end_snapshot();
        }
    }

    /// Asks for a snapshot in the next output, however little the log has grown, and whatever followers need. A host calls
    /// this when it runs out of space, or when its snapshot is damaged. If nothing was applied since that snapshot, the host
    /// is asked for the same one again.
    ///
    /// Returns false if a snapshot is being taken, there is nothing to compact, or the driver has no [`Compaction`].
    pub fn ask_for_snapshot(&mut self) -> bool {
        let Some(growth) = self.growth else {
            return false;
        };
        let through = growth.applied;

        // A durable state machine may be ahead of the entries that this process has seen committed.
        let is_repeated = self
            .raft
            .snapshot()
            .is_some_and(|last| last.last.index == through);
        let is_possible = !growth.is_saving
            && through >= self.applied_before
            && (is_repeated || self.raft.can_compact(through));
        if is_possible {
            self.growth = Some(Growth {
                entries: 0,
                bytes: 0,
                is_saving: true,
                ..growth
            });
            self.ready.apply.push(Apply::TakeSnapshot(through));
        }
        is_possible
    }

    pub(super) fn ask_for_snapshot_if_due(&mut self) {
        let Some(growth) = self.growth else { return };
        let raft = &self.raft;
        let length = raft.snapshot().map_or(0, |snapshot| snapshot.length);
        if !growth.is_enough(length) || !raft.can_compact(growth.applied) {
            return;
        }

        let may_wait = growth.bytes < length.saturating_mul(2).max(WAIT_BYTES_MIN);
        if !rule!(
            raft,
            CompactionWaitsForTransfer,
            may_wait && self.is_follower_catching_up()
        ) {
            self.ask_for_snapshot();
        }
    }

    /// Returns whether a follower that makes progress still lacks entries that the last snapshot covers.
    fn is_follower_catching_up(&self) -> bool {
        let base = self.raft.log().base().index;
        let advances = |peer| {
            self.timers
                .as_ref()
                .is_none_or(|timers| !timers.is_stalled(peer))
        };
        self.raft
            .all_progress()
            .any(|(peer, progress)| progress.match_index < base && advances(peer))
    }
}
