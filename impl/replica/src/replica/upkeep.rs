//! Care for the files: a damaged snapshot is written again, and files that are no longer needed are removed.

use std::sync::Arc;

use raftlab_core::{Index, Input, LogId, Span, Stored, Time};

use super::Replica;
use crate::storage::snapshots::Job;

/// Least number of election timeouts between two checks of the files.
const CHECK_TIMEOUTS: u64 = 2;

/// Time between two checks for each byte of the snapshot, in microseconds. So checks read at most 1 MB per second.
const CHECK_MICROS_PER_BYTE: u64 = 1;

/// State of the upkeep.
#[derive(Debug, Default)]
pub(super) struct Upkeep {
    checked_at: Time,
    /// Last entry of the log at that time.
    last: LogId,
    /// Set if the server needs a new snapshot that reaches at least this index, because a file up to there is damaged or
    /// of no use.
    pub needs_snapshot: Option<Index>,
}

impl Replica {
    /// Begins a snapshot now, unless one is being taken. Returns whether it has begun.
    pub fn take_snapshot(&mut self) -> bool {
        self.driver.ask_for_snapshot()
    }

    /// Handles the news that the file of the snapshot up to `last` is damaged.
    pub(super) fn replace_rotten_snapshot(&mut self, now: Time, last: LogId) {
        let is_current = last == self.raft().log().base();
        if is_current && self.upkeep.needs_snapshot.is_none() {
            self.counters.snapshots_damaged += 1;
            self.upkeep.needs_snapshot = Some(last.index);
            self.upkeep.checked_at = now;
            self.take_snapshot();
        }
    }

    /// Checks the snapshot and removes old files, if that is due.
    pub(super) fn keep_up_files(&mut self, now: Time) {
        let snapshot = self.raft().snapshot().map(Arc::clone);
        let length = snapshot.as_ref().map_or(0, |snapshot| snapshot.length);
        let interval =
            (CHECK_TIMEOUTS * self.timing.election().0).max(length * CHECK_MICROS_PER_BYTE);
        if now < self.upkeep.checked_at.after(Span(interval)) {
            return;
        }
        self.upkeep.checked_at = now;

        let applied = self.store.applied().index;
        if self
            .upkeep
            .needs_snapshot
            .is_some_and(|index| index <= applied)
        {
            self.take_snapshot();
        } else {
            self.output.jobs.extend(snapshot.map(Job::Check));
        }

        let last = self.raft().log().last();
        let is_written = self
            .driver
            .unsynced()
            .all(|effects| effects.writes().is_empty());
        let is_idle = self.upkeep.last == last && is_written;
        self.upkeep.last = last;
        if is_idle {
            self.tidy(now);
        }
    }

    /// Removes the files that an idle server does not need. All writes must be on disk.
    fn tidy(&mut self, now: Time) {
        let raft = self.raft();
        let base = raft.log().base().index;
        match raft.incoming() {
            Some(incoming) if incoming.last.index > raft.commit() => return,
            // The entries have arrived in another way.
            Some(incoming) => _ = self.step_core(now, Input::Stored(Stored::Failed(incoming.last))),
            None => {}
        }
        self.output.jobs.extend([Job::Remove(base), Job::Tidy]);
    }
}
