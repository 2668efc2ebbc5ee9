//! A running server: the node that real processes use, over the real write-ahead log on a disk in memory.
//!
//! A host does nothing by itself. Its caller decides what happens next: an event, a timer, a write that starts or
//! finishes, a crash.

use std::sync::Arc;

use raftlab_core::{Batch, Config, ConfigError, Index, NodeId, Time, Write};
use raftlab_node::amnesia::{Amnesia, AmnesiaGuard};
use raftlab_node::disk::{Fault, MemoryDisk};
use raftlab_node::kv::RestoreError;
use raftlab_node::node::{Node, NodeInput, Observer, Output, Settings};
use raftlab_node::snapshots::{self, JobError, Snapshots};
use raftlab_node::wal::{Identity, OpenError, Wal, WriteError};

use crate::host_bugs::{HostBugs, NoBugs};

/// A running server.
#[derive(Debug)]
pub struct Host {
    /// Core, state machine and timers.
    pub node: Node,
    /// Guard against lost data. Its clock is the server's own.
    pub amnesia: AmnesiaGuard,
    /// Runner of the jobs on snapshot files.
    pub snapshots: Snapshots<MemoryDisk>,
    wal: Wal<MemoryDisk>,
    disk: MemoryDisk,
    /// Batch that the disk is writing.
    writing: Option<Batch>,
    bugs: Arc<dyn HostBugs>,
}

/// An error that prevents a server from starting.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The server is already running.
    #[error("{0} is already running")]
    Runs(NodeId),
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The write-ahead log cannot be opened, for example because it is corrupt.
    #[error(transparent)]
    Log(#[from] OpenError),
    /// The state machine cannot be restored from the snapshot on disk.
    #[error(transparent)]
    Snapshot(#[from] RestoreError),
    /// The server cannot start while its disk is stalled.
    #[error("{0} cannot start because its disk is stalled; heal the disk first")]
    Stalls(NodeId),
}

/// An error that ends a running server.
#[derive(Debug, thiserror::Error)]
pub enum EndError {
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] WriteError),
    /// A job on snapshot files failed.
    #[error(transparent)]
    Snapshot(#[from] JobError),
    /// A peer has proved that the log lacks writes that were synced.
    #[error(transparent)]
    Amnesia(#[from] Amnesia),
}

impl Host {
    /// Starts a server from the contents of its disk. `incarnation` counts its starts, from 1.
    ///
    /// If the log is valid, `observer` is called and returns an observer for the core.
    ///
    /// # Errors
    ///
    /// If the log or its snapshot is rejected.
    pub fn start(
        disk: MemoryDisk,
        (identity, segment_bytes): (Identity, u64),
        incarnation: u64,
        config: Config,
        settings: Settings,
        now: Time,
        observer: impl FnOnce() -> Option<Box<dyn Observer>>,
    ) -> Result<Host, StartError> {
        let mut opened = Wal::open(disk.clone(), identity, segment_bytes)?;
        let amnesia =
            AmnesiaGuard::start(&mut opened.wal, incarnation, settings.timing).map_err(OpenError::from)?;
        let store = snapshots::load(&disk, opened.durable.snapshot.as_deref())?;
        let node = Node::recover(config, opened.durable, store, settings, now, observer());
        let snapshots = Snapshots::new(disk.clone());
        Ok(Host { node, amnesia, snapshots, wal: opened.wal, disk, writing: None, bugs: Arc::new(NoBugs) })
    }

    /// Gives the host these bugs.
    #[must_use]
    pub fn with_host_bugs(self, bugs: Arc<dyn HostBugs>) -> Host {
        Host { bugs, ..self }
    }

    /// Returns the disk.
    pub fn disk(&self) -> &MemoryDisk {
        &self.disk
    }

    /// Takes the node's output, and starts to write its batch, if it has one.
    pub fn output(&mut self) -> Output {
        let mut output = self.node.output();
        self.writing = output.batch.take().or(self.writing.take());
        output
    }

    /// Returns the writes in progress.
    pub fn writing(&self) -> &[Write] {
        self.writing.as_ref().map(Batch::writes).unwrap_or_default()
    }

    /// Finishes the writes in progress, if there are any.
    ///
    /// # Errors
    ///
    /// If the disk fails. The process must then end.
    pub fn finish(&mut self, now: Time) -> Result<(), WriteError> {
        let Some(batch) = self.writing.take() else { return Ok(()) };
        let confirmation = batch.write(|writes| self.write_with_ids(writes))?;
        self.node.step(now, NodeInput::Core(confirmation));
        Ok(())
    }

    /// Finishes the writes in progress without syncing them, but reports them as durable.
    ///
    /// # Errors
    ///
    /// If the disk fails. The process must then end.
    pub fn finish_unsynced(&mut self, now: Time) -> Result<(), WriteError> {
        self.disk.skip_syncs(true);
        let finished = self.finish(now);
        self.disk.skip_syncs(false);
        finished
    }

    /// Does one step of preparing the next file of the write-ahead log, as a real process does when its disk is idle.
    ///
    /// # Errors
    ///
    /// If the disk fails.
    pub fn prepare(&mut self) -> Result<(), EndError> {
        match self.wal.prepare() {
            Err(error) if !self.bugs.ignores_write_errors() => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Saves the writes that peers have announced, if they have waited long enough for a batch to take them along.
    ///
    /// # Errors
    ///
    /// If the disk fails.
    pub fn save_if_due(&mut self, now: Time) -> Result<(), WriteError> {
        if self.amnesia.is_save_due(now) { self.write_with_ids(&[]) } else { Ok(()) }
    }

    /// Stops the process in an orderly way: writes in progress are finished. Returns the disk.
    pub fn stop(mut self) -> MemoryDisk {
        if let Some(batch) = self.writing.take() {
            // The process has stopped, so the result does not reach it.
            let _ = batch.write(|writes| self.write_with_ids(writes));
        }
        let _ = self.write_with_ids(&[]);
        self.disk.process_exit()
    }

    /// Kills the process during a write, of which the first `operations` disk operations take effect. The machine
    /// keeps running, so the returned disk includes the page cache.
    pub fn kill(mut self, operations: u64) -> MemoryDisk {
        if let Some(batch) = self.writing.take().filter(|_| operations > 0) {
            self.disk.inject_fault(operations + 1, Fault::Killed);
            // The process has been killed, so the result does not reach it.
            let _ = batch.write(|writes| self.write_with_ids(writes));
        }
        self.disk.process_exit()
    }

    /// Simulates a power failure between the two writes with which a faulty store replaces entries: the entries after
    /// `kept` are gone, and their replacements were never written. Does nothing if the log has no entries after
    /// `kept`, or has compacted it.
    pub fn tear(&mut self, kept: Index) {
        let log = &self.wal.durable().log;
        if (log.base().index..log.last().index).contains(&kept) {
            self.writing = None;
            // If the disk fails, the log stays as it was.
            let _ = self.wal.write(&[Write::Log { after: kept, entries: Vec::new() }]);
        }
    }

    /// Returns the index after which the batch in progress replaces entries, if it does.
    pub fn replaces(&self) -> Option<Index> {
        let last = self.wal.durable().log.last().index;
        let behind = self.writing().iter().find_map(|write| match write {
            Write::Log { after, .. } => Some(*after),
            Write::Vote { .. } | Write::Snapshot(_) | Write::Promise(_) => None,
        });
        behind.filter(|behind| *behind < last)
    }

    /// Writes a batch with the ids that the guard needs, subject to the bugs of the host.
    fn write_with_ids(&mut self, writes: &[Write]) -> Result<(), WriteError> {
        let known = self.amnesia.begin_write(!writes.is_empty());
        let written = self.wal.write_with(self.bugs.writes_kept(writes).as_deref().unwrap_or(writes), &known);
        if !self.bugs.ignores_write_errors() {
            written?;
        }
        self.amnesia.finish_write(&known);
        Ok(())
    }
}
