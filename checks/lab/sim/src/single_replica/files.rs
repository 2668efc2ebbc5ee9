//! The disk of a single replica: writes, jobs, faults and restarts, and the checks of its files.

use std::ops::ControlFlow;

use raftlab_api::chaos::Damage;
use raftlab_core::{Body, Chunk, Durable, Index, Input, LogId};
use raftlab_replica::audit::{AuditResult, equal, equal_durable};
use raftlab_replica::storage::disk::{Disk, Fault, MemoryDisk};
use raftlab_replica::storage::snapshots::{Done, Job, SnapshotInput};
use raftlab_replica::storage::wal::{self, snapshot_index, snapshot_name};

use super::{SingleReplica, Thread};
use crate::contacts::Contacts;
use crate::pending_requests::PendingRequests;
use crate::violation::Violation;

impl SingleReplica {
    /// Finishes the batch, if there is one.
    pub(super) fn sync(&mut self) -> Result<(), Violation> {
        let possible = self.host.possible_contents();
        if let Err(error) = self.host.finish(self.now) {
            return self.exit(&error, &possible);
        }

        // A write that has met a fault may be confirmed only if it is durable anyway.
        if self.host.disk().has_failed() {
            self.host.test_power_cut(|| false);
        }
        Ok(())
    }

    /// Runs one step of a thread's oldest job, and checks its result. Afterwards, the disk is no longer full.
    pub(super) fn work(&mut self, thread: Thread) -> Result<(), Violation> {
        let queues = &mut self.threads[thread as usize];
        let job = queues.jobs.pop_front();
        let published = match &job {
            Some(Job::Publish(last, _)) => Some(*last),
            _ => None,
        };
        let step = job.map(|job| self.host.snapshots.step(job));
        self.host.disk().set_full(false);

        match step {
            None | Some(Ok(ControlFlow::Break(Done::Nothing))) => {}
            Some(Ok(ControlFlow::Continue(rest))) => queues.jobs.push_front(rest),
            Some(Ok(ControlFlow::Break(Done::Message(_, message)))) => {
                if let Body::InstallSnapshot(chunk) = &message.body {
                    self.note(self.check_sent(chunk));
                }
            }
            Some(Ok(ControlFlow::Break(Done::Input(result)))) => {
                queues.results.push_back(result.clone());
                self.note(self.check_result(&result, published));
            }
            Some(Err(error)) => self.exit(&error, &self.host.possible_contents())?,
        }
        Ok(())
    }

    /// Returns the bytes that the snapshot up to `last` must have.
    fn snapshot_to(&self, last: LogId) -> Vec<u8> {
        self.store_of(&self.path_to(last)).snapshot()
    }

    /// Returns whether `disk` has the correct file for the snapshot up to `last`.
    fn is_intact(&self, disk: &MemoryDisk, last: LogId) -> bool {
        let file = disk.read(&snapshot_name(last), u64::MAX);
        file.is_ok_and(|bytes| bytes == self.snapshot_to(last))
    }

    fn check_sent(&self, chunk: &Chunk) -> AuditResult {
        if self.host.damaged_snapshot == Some(snapshot_name(chunk.last)) {
            return Ok(());
        }
        let bytes = self.snapshot_to(chunk.last);
        equal(
            "the length of a sent snapshot",
            bytes.len() as u64,
            chunk.length,
        )?;

        let rest = bytes
            .into_iter()
            .skip(usize::try_from(chunk.offset).unwrap_or(usize::MAX));
        let expected: Vec<u8> = rest.take(chunk.data.len()).collect();
        equal("the bytes of a sent chunk", &*expected, &*chunk.data)
    }

    /// Checks the result of a job. `published` is the last entry of the server's own snapshot, if the job has named it.
    fn check_result(&self, result: &SnapshotInput, published: Option<LogId>) -> AuditResult {
        let finished = match result {
            SnapshotInput::Finished(_, Some(store)) => Some(store.applied()),
            SnapshotInput::Finished(Input::Compact { .. }, _) => published,
            SnapshotInput::Damaged(chunk) => {
                let is_damaged = self.damaged_transfers.contains(&chunk.last);
                return equal("whether a received snapshot is damaged", is_damaged, true);
            }
            SnapshotInput::Rotten(last) => {
                let is_damaged = !self.is_intact(self.host.disk(), *last);
                return equal("whether its own snapshot is damaged", is_damaged, true);
            }
            _ => None,
        };

        let is_durable =
            finished.is_none_or(|last| self.is_intact(&self.host.disk().crash(|| false), last));
        equal(
            "whether a finished snapshot is correct and durable",
            true,
            is_durable,
        )
    }

    pub(super) fn cancel_fault(&self) {
        self.host.disk().inject_fault(u64::MAX, Fault::Error);
    }

    /// Damages the newest snapshot, unless this process has met such a fault before.
    pub(super) fn rot(&mut self, random: usize) {
        self.cancel_fault();
        if self.host.damaged_snapshot.is_none()
            && let Ok(Some((file, _))) = wal::inject(Damage::Snapshot, self.host.disk(), random)
        {
            self.host.damaged_snapshot = Some(file);
        }
    }

    /// Checks that the files have what the log has confirmed, and that damage to them never goes unnoticed.
    pub(super) fn inspect(&mut self, damage: Damage, random: usize) {
        let base = self.host.wal().durable().log.base();
        if self.host.damaged_snapshot == Some(snapshot_name(base)) {
            return;
        }
        self.note(self.host.wal().audit());
        self.host.test_power_cut(coins(random));

        // Damage may hit bytes that the log does not need. Any other must make the server refuse the log.
        let copy = self.host.disk().crash(|| true);
        if wal::inject(damage, &copy, random).is_ok()
            && let Ok(accepted) = wal::inspect(&copy, &mut |_| {})
        {
            let found = accepted.map_or_default(|log| log.durable);
            self.note(equal_durable(self.host.wal().durable(), &found));
        }
    }

    /// Kills the process after `operations` of its batch, optionally with a power cut, and starts it again.
    pub(super) fn kill(
        &mut self,
        operations: u64,
        power_cut: Option<usize>,
    ) -> Result<(), Violation> {
        let possible = self.host.possible_contents();
        let mut disk = self.host.interrupt(operations);
        if let Some(random) = power_cut {
            disk = disk.crash(coins(random));
        }
        self.restart(disk, &possible)
    }

    /// Starts a new process on `disk`, where it must find one of the `possible` contents.
    pub(super) fn restart(
        &mut self,
        mut disk: MemoryDisk,
        possible: &[Durable],
    ) -> Result<(), Violation> {
        // A server would rightly refuse a damaged snapshot, so mend it first.
        for last in possible.iter().map(|durable| durable.log.base()) {
            let name = snapshot_name(last);
            if self.host.damaged_snapshot.as_ref() == Some(&name) {
                disk = disk.with_changed_file(&name, |bytes| *bytes = self.snapshot_to(last));
            }
        }

        self.incarnation += 1;
        self.host = self.settings.start(disk, self.incarnation, self.now)?;
        self.pending_requests = PendingRequests::default();
        self.contacts = Contacts::default();
        self.threads = Default::default();

        let recovered = self.host.wal().durable();
        // A server that has lost its term can lead the later terms itself, with other entries.
        self.entries
            .forget_after(LogId::new(recovered.term, Index(u64::MAX)));
        if !possible.contains(recovered) {
            self.note(equal_durable(&possible[0], recovered));
        }
        self.note(equal(
            "files left over after a start",
            Vec::new(),
            self.host.unneeded_files(),
        ));
        Ok(())
    }

    /// Checks that an idle replica has mended its snapshot, and has removed the files that it does not need.
    pub(super) fn check_files_of_idle_replica(&self) -> AuditResult {
        let raft = self.replica().raft();
        let base = raft.log().base();

        // Real leaders cannot send two different snapshots for one index, so the replica need not remove the second.
        let mut unneeded = self.host.unneeded_files();
        unneeded.retain(|name| snapshot_index(name) != Some(base.index));

        // A snapshot that the core has called off waits until the server can take a later one.
        let mut called_off = unneeded.iter().filter_map(|name| snapshot_index(name));
        let awaits_entries = called_off.any(|index| index > base.index && !raft.can_compact(index));
        if awaits_entries {
            return Ok(());
        }
        let is_intact = base == LogId::ZERO || self.is_intact(self.host.disk(), base);
        equal("whether the snapshot is intact in the end", true, is_intact)?;

        // An unfinished transfer may go on, and a removal that has failed is repeated only by the next start.
        let awaits_chunks = raft
            .incoming()
            .is_some_and(|incoming| incoming.last.index > raft.commit());
        if awaits_chunks || self.host.disk().has_failed() {
            return Ok(());
        }
        equal("files left over in the end", Vec::new(), unneeded)
    }
}

/// Returns a function that returns the low 32 bits of `random` one after another, again and again.
fn coins(random: usize) -> impl FnMut() -> bool {
    let mut position = 0;
    move || {
        position = (position + 1) % 32;
        (random >> position) & 1 == 1
    }
}
