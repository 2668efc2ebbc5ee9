//! A server's log, in memory and on disk, and its state machine.

use std::cell::RefCell;

use raft::prelude::*;
use raft::{Error, GetEntriesContext, Result, StorageError};

/// Term, vote, commitIndex, the last snapshot, and the entries after it.
#[derive(Clone, Default)]
pub struct Log {
    pub state: HardState,
    pub snapshot: SnapshotMetadata,
    pub entries: Vec<Entry>,
}

/// The `Storage` from which the library reads.
pub struct Store {
    /// The log with all writes, also those that are not on disk yet.
    pub log: Log,
    /// The state machine. Commands have no effect here, so it is only the last applied entry and the configuration.
    pub machine: SnapshotMetadata,
    /// True if applied entries must first be fetched from the disk, where the library allows that.
    pub is_slow: bool,
    /// The library's requests that wait for such entries.
    pub fetches: RefCell<Vec<GetEntriesContext>>,
}

impl Log {
    /// Writes what a `Ready` asks for.
    pub fn write(&mut self, ready: &Ready) {
        if !ready.snapshot().is_empty() {
            self.snapshot = ready.snapshot().get_metadata().clone();
            self.entries.clear();
        }
        if let Some(first) = ready.entries().first() {
            self.entries.retain(|entry| entry.index < first.index);
            self.entries.extend_from_slice(ready.entries());
        }
        if let Some(state) = ready.hs() {
            self.state = state.clone();
        }
    }

    /// Replaces the entries that the state machine has applied by a snapshot.
    pub fn compact(&mut self, machine: &SnapshotMetadata) {
        self.snapshot = machine.clone();
        self.entries.retain(|entry| entry.index > machine.index);
    }
}

impl Storage for Store {
    fn initial_state(&self) -> Result<RaftState> {
        let configuration = self.machine.get_conf_state().clone();
        Ok(RaftState::new(self.log.state.clone(), configuration))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        if low <= self.log.snapshot.index {
            return Err(Error::Store(StorageError::Compacted));
        }
        if self.is_slow && low <= self.machine.index && context.can_async() {
            self.fetches.borrow_mut().push(context);
            return Err(Error::Store(StorageError::LogTemporarilyUnavailable));
        }

        let mut entries = self.log.entries.clone();
        entries.retain(|entry| (low..high).contains(&entry.index));
        raft::util::limit_size(&mut entries, max_size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> Result<u64> {
        let Log {
            snapshot, entries, ..
        } = &self.log;
        match entries.iter().find(|entry| entry.index == index) {
            Some(entry) => Ok(entry.term),
            None if index == snapshot.index => Ok(snapshot.term),
            None if index < snapshot.index => Err(Error::Store(StorageError::Compacted)),
            None => Err(Error::Store(StorageError::Unavailable)),
        }
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.log.snapshot.index + 1)
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.log.snapshot.index + self.log.entries.len() as u64)
    }

    /// Returns the present state, and not the last snapshot: a new member refuses one whose configuration lacks it.
    fn snapshot(&self, least_index: u64, _: u64) -> Result<Snapshot> {
        if self.machine.index < least_index {
            return Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        }

        let mut snapshot = Snapshot::default();
        snapshot.set_metadata(self.machine.clone());
        Ok(snapshot)
    }
}
