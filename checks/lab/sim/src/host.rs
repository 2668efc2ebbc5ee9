//! A running server: the replica that real processes use, over the real write-ahead log on a disk in memory.
//!
//! A host does nothing by itself. Its caller decides what happens next: an event, a timer, a write that starts or
//! finishes, a crash.

use std::num::NonZeroUsize;
use std::sync::Arc;

use raftlab_api::peers::{Address, Peers};
use raftlab_api::protocol::Settings;
use raftlab_core::{Batch, Config, ConfigError, Durable, Entry, Index, ServerId, Time, Write};
use raftlab_replica::audit::{AuditResult, equal_durable};
use raftlab_replica::network::endpoint::{Endpoint, OtherCluster};
use raftlab_replica::replica::{Observer, Output, Replica, ReplicaInput, ReplicaLimits};
use raftlab_replica::storage::amnesia::{Amnesia, AmnesiaGuard, GuardError};
use raftlab_replica::storage::disk::{Disk, Fault, MemoryDisk};
use raftlab_replica::storage::snapshots::{self, JobError, Snapshots};
use raftlab_replica::storage::wal::{Identity, OpenError, Wal, WriteError};
use raftlab_replica::store::{FoundingId, RestoreError, Store};

use crate::audit::{Auditor, CoreSteps};
use crate::host_bugs::{Flaw, HostBugs, NoBugs};
use crate::violation::Violation;

/// Size in bytes below which no record of the log fits.
const RECORD_BYTES_MIN: u64 = 16;

/// A running server.
#[derive(Debug)]
pub struct Host {
    /// Core, state machine and timers.
    pub replica: Replica,
    /// Exchange with the peers. Its clock is the simulator's.
    pub endpoint: Endpoint,
    /// Runner of the jobs on snapshot files.
    pub snapshots: Snapshots<MemoryDisk>,
    wal: Wal<MemoryDisk>,
    disk: MemoryDisk,
    /// Owner of the log.
    identity: Identity,
    /// Size of a log segment in bytes.
    segment_bytes: u64,
    /// `None` after the first mismatch, or if the server has a deliberate defect.
    pub(crate) auditor: Option<Auditor>,
    /// Failed audits and tests of the recovery that the caller has not taken yet.
    pub violations: Vec<Violation>,
    /// Batch that the disk is writing.
    writing: Option<Batch>,
    /// Snapshot file that a fault has damaged while this process ran.
    pub(crate) damaged_snapshot: Option<String>,
    bugs: Arc<dyn HostBugs>,
}

/// Settings of a [`Host`]: those of a real server, and the limits that are constants there.
#[derive(Clone, Debug)]
pub struct HostSettings {
    /// Settings of the replica.
    pub replica: Settings,
    /// Limits of the replica.
    pub limits: ReplicaLimits,
    /// Maximum number of sessions. A store that is loaded from a snapshot keeps its own.
    pub sessions_max: NonZeroUsize,
    /// Size of a log segment in bytes.
    pub segment_bytes: u64,
    /// Addresses that the server advertises.
    pub address: Address,
    /// Servers whose addresses the server is started with.
    pub listed: Vec<ServerId>,
    /// Founding id that the server proposes if it leads a cluster without one. With `None`, it proposes none.
    pub founding_id: Option<FoundingId>,
}

/// An error that prevents a server from starting.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The server is already running.
    #[error("{0} is already running")]
    Runs(ServerId),
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The write-ahead log cannot be opened, for example because it is corrupt.
    #[error(transparent)]
    Log(#[from] OpenError),
    /// The state machine cannot be restored from the snapshot on disk.
    #[error(transparent)]
    Snapshot(#[from] RestoreError),
    /// The log's first write failed, or the log was refused before.
    #[error(transparent)]
    Guard(#[from] GuardError),
    /// The server cannot start while its disk is stalled.
    #[error("{0} cannot start because its disk is stalled; heal the disk first")]
    Stalls(ServerId),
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
    /// The log belongs to another cluster than the peers.
    #[error(transparent)]
    OtherCluster(#[from] OtherCluster),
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
        identity: Identity,
        incarnation: u64,
        config: Config,
        settings: HostSettings,
        now: Time,
        observer: impl FnOnce() -> Option<Box<dyn Observer>>,
    ) -> Result<Host, StartError> {
        let segment_bytes = settings.segment_bytes;
        let mut opened = Wal::open(disk.clone(), identity, segment_bytes)?;

        // The guard refuses a log that was found to have lost data.
        let amnesia = AmnesiaGuard::start(
            &mut opened.wal,
            incarnation,
            settings.listed,
            settings.replica.timing,
        )?
        .with_initial_members(config.initial_membership());

        let store = match opened.durable.snapshot.as_deref() {
            None => Store::new(settings.sessions_max, Peers::default()),
            snapshot => snapshots::load(&disk, snapshot)?,
        };

        // The auditor follows the core through `core_steps`, which must be attached before the recovery.
        let core_steps = CoreSteps::default();
        let mut replica = Replica::recover(
            config,
            opened.durable,
            store,
            settings.replica,
            now,
            Some(core_steps.observer(observer())),
        )
        .with_limits(settings.limits);
        // The first leader logs a random id that tells this cluster from all others. Prepare this server's proposal.
        if let Some(candidate) = settings.founding_id {
            replica = replica.with_founding_id(amnesia.new_founding_id(candidate.0));
        }

        let mut host = Host {
            endpoint: Endpoint::new(&replica, amnesia, settings.address),
            replica,
            snapshots: Snapshots::new(disk.clone()),
            wal: opened.wal,
            disk,
            identity,
            segment_bytes,
            auditor: None,
            violations: Vec::new(),
            writing: None,
            damaged_snapshot: None,
            bugs: Arc::new(NoBugs),
        };

        // A mismatch does not prevent the start. It is recorded as a violation, and the server runs without an auditor.
        match Auditor::start(core_steps, &host.replica) {
            Ok(auditor) => host.auditor = Some(auditor),
            Err(mismatch) => host.note_audit(Err(mismatch)),
        }
        Ok(host)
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

    pub(crate) fn wal(&self) -> &Wal<MemoryDisk> {
        &self.wal
    }

    /// Passes an input to the replica, at the time `now` on its clock.
    pub fn step(&mut self, now: Time, input: ReplicaInput) {
        let Some(auditor) = &mut self.auditor else {
            return self.replica.step(now, input);
        };
        let result = auditor.step(&mut self.replica, now, input);
        self.note_audit(result);
    }

    /// Audits the health that the replica has found when it was woken at the time `now` on its clock.
    pub(crate) fn audit_health(&mut self, now: Time) {
        if let Some(auditor) = &mut self.auditor {
            let result = auditor.after_wake(&self.replica, now);
            self.note_audit(result);
        }
    }

    /// Records a mismatch as a violation, and ends the audit: any later one would only be its consequence.
    pub(crate) fn note_audit(&mut self, result: AuditResult) {
        if let Err(mismatch) = result {
            let message = format!("on {}, {mismatch}", self.identity.server);
            self.violations.push(Violation::Audit(message));
            self.auditor = None;
        }
    }

    /// Takes the replica's output with at most `applied_max` applied entries, and starts to write its batch, if it has one.
    pub fn output(&mut self, applied_max: usize) -> Output {
        let mut output = self.replica.output_applying(applied_max);
        if let Some(batch) = output.batch.take() {
            self.writing = Some(batch);
        }
        if let Some(auditor) = &mut self.auditor {
            let result = auditor.after_output(&self.replica, &output, &self.wal);
            self.note_audit(result);
        }
        output
    }

    /// Returns the writes in progress.
    pub fn writing(&self) -> &[Write] {
        self.writing.as_ref().map_or_default(Batch::writes)
    }

    /// Finishes the writes in progress, if there are any.
    ///
    /// # Errors
    ///
    /// If the disk fails. The process must then end.
    pub fn finish(&mut self, now: Time) -> Result<(), WriteError> {
        let Some(batch) = self.writing.take() else {
            return Ok(());
        };
        let confirmation = batch.write(|writes| self.write_with_ids(writes))?;
        self.step(now, ReplicaInput::Core(confirmation));
        Ok(())
    }

    /// Returns whether the writes in progress remove entries, by a snapshot or by a truncation.
    pub(crate) fn removes_entries(&self) -> bool {
        let is_snapshot = |write: &Write| matches!(write, Write::Snapshot(_));
        self.replaces().is_some() || self.writing().iter().any(is_snapshot)
    }

    /// Finishes the writes in progress, and tests on a copy of the disk that the server would have survived a power cut
    /// during them. The cut comes before the disk operation with the number `operation`, counted from 1, or at the end
    /// if there are fewer. `survives` decides for each unsynced change whether the cut keeps it.
    pub(crate) fn finish_with_test_cut(
        &mut self,
        now: Time,
        operation: u64,
        survives: impl FnMut() -> bool,
    ) -> Result<(), WriteError> {
        let possible = self.possible_contents();
        let disk = self.disk.clone();
        let (finished, copy) = disk.copy_during(operation, || self.finish(now));
        finished?;

        if let Some(copy) = copy {
            self.test_recovery(&copy.crash(survives), &possible);
        } else {
            // The batch had fewer operations, so the cut comes after all of them.
            let complete = &possible[possible.len() - 1..];
            self.test_recovery(&self.disk.crash(survives), complete);
        }
        Ok(())
    }

    /// Returns what a crash may leave of the log: its contents now, and after each of the writes in progress.
    pub(crate) fn possible_contents(&self) -> Vec<Durable> {
        let mut possible = vec![self.wal.durable().clone()];
        for write in self.writing() {
            let mut next = possible[possible.len() - 1].clone();
            next.apply(write);
            possible.push(next);
        }
        possible
    }

    /// Tests that the server would survive a power cut now.
    pub(crate) fn test_power_cut(&mut self, survives: impl FnMut() -> bool) {
        let expected = self.wal.durable().clone();
        self.test_recovery(&self.disk.crash(survives), &[expected]);
    }

    /// Returns the files that the server does not need.
    pub(crate) fn unneeded_files(&self) -> Vec<String> {
        self.wal.unneeded_files()
    }

    /// Returns whether the last segment has no room for another record: a case that recovery must get right.
    pub(crate) fn is_segment_full(&self) -> bool {
        self.wal.room() < RECORD_BYTES_MIN
    }

    /// Tests that the server can start from `disk`, and finds one of the `possible` contents there. A start rewrites
    /// files, so its mistakes may show only at the next start. Therefore the server must also find the same contents
    /// after a second power cut, which loses everything that was not synced.
    fn test_recovery(&mut self, disk: &MemoryDisk, possible: &[Durable]) {
        // The server is right to refuse a disk that still has the damaged file.
        if let Some(name) = &self.damaged_snapshot
            && disk.names().unwrap_or_default().contains(name)
        {
            return;
        }

        let id = self.replica.raft().id();
        let recover = |disk: &MemoryDisk| -> Result<Durable, StartError> {
            let durable = Wal::open(disk.clone(), self.identity, self.segment_bytes)?.durable;
            snapshots::load(disk, durable.snapshot.as_deref())?;
            Ok(durable)
        };
        let recovered =
            recover(disk).and_then(|first| Ok((first, recover(&disk.crash(|| false))?)));
        let result = match recovered {
            Err(error) => Err(format!("{id} could not start after a power cut: {error}")),
            Ok((first, _)) if !possible.contains(&first) => equal_durable(&possible[0], &first)
                .map_err(|lost| format!("{id} would lose confirmed writes in a power cut; {lost}")),
            Ok((first, second)) => equal_durable(&first, &second)
                .map_err(|lost| format!("{id} would lose writes in a second power cut; {lost}")),
        };
        self.violations
            .extend(result.err().map(Violation::Recovery));
    }

    /// Finishes the writes in progress without syncing them, but reports them as durable.
    ///
    /// # Errors
    ///
    /// If the disk fails. The process must then end.
    pub(crate) fn finish_unsynced(&mut self, now: Time) -> Result<(), WriteError> {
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
            Err(error) if !self.bugs.has(Flaw::IgnoresWriteErrors) => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Saves the writes that peers have announced, if they have waited long enough for a batch to take them along.
    ///
    /// # Errors
    ///
    /// If the disk fails.
    pub fn save_if_due(&mut self, now: Time) -> Result<(), WriteError> {
        if self.endpoint.guard.is_save_due(now) {
            self.write_with_ids(&[])
        } else {
            Ok(())
        }
    }

    /// Saves the proof that this server has lost data, before the process ends. If that fails, the process still ends.
    pub(crate) fn save_refusal(&mut self) {
        let _ = self.write_with_ids(&[]);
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
        self.interrupt(operations)
    }

    /// Does what [`kill`](Host::kill) does, for a caller that replaces the host afterwards.
    pub(crate) fn interrupt(&mut self, operations: u64) -> MemoryDisk {
        if operations > 0
            && let Some(batch) = self.writing.take()
        {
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
            let _ = self.wal.write(&[Write::Log {
                after: kept,
                entries: Vec::new(),
            }]);
        }
    }

    /// Returns the index after which the batch in progress replaces entries, if it does.
    pub fn replaces(&self) -> Option<Index> {
        let last = self.wal.durable().log.last().index;
        let kept = self.writing().iter().find_map(|write| match write {
            Write::Log { after, .. } => Some(*after),
            Write::Vote { .. } | Write::Snapshot(_) | Write::Promise(_) => None,
        });
        kept.filter(|kept| *kept < last)
    }

    /// Writes a batch with the ids that the guard needs, subject to the bugs of the host.
    fn write_with_ids(&mut self, writes: &[Write]) -> Result<(), WriteError> {
        let known = self.endpoint.guard.begin_write(!writes.is_empty());
        let kept = self.bugs.writes_kept(writes);
        let written = self
            .wal
            .write_with(kept.as_deref().unwrap_or(writes), &known);
        if !self.bugs.has(Flaw::IgnoresWriteErrors) {
            written?;
        }
        self.endpoint.guard.finish_write(&known);
        Ok(())
    }
}

/// Returns the size of these entries in bytes.
pub(crate) fn size_of_entries(entries: &[Entry]) -> u64 {
    entries.iter().map(Entry::size).sum()
}
