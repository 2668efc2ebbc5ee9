//! Faults of a server: crashes with the restart that follows, and those that only a host bug causes.

use std::convert::Infallible;
use std::sync::Arc;

use raftlab_core::{Body, Driver, Durable, Index, Time, Timer, Write};

use super::host::Reaction;
use crate::event::Fault;
use crate::host_bug::HostBug;
use crate::open_reads::OpenReads;
use crate::property::{self, CoreStep};
use crate::server::Group;
use crate::snapshot::Received;

impl Reaction<'_> {
    /// Injects a fault, and restarts the server if the fault has stopped it.
    pub(super) fn fail(&mut self, fault: Fault) {
        match fault {
            Fault::Crash { keep, .. } => {
                for write in self.interrupted_writes().iter().take(keep) {
                    self.write(write);
                }
            }
            Fault::Tear if self.actor.bug() == Some(HostBug::CompactedBeforeSnapshot) => {
                self.tear_snapshot();
            }
            Fault::Tear => self.tear_append(),
            Fault::Corrupt => {
                let end = self.server.disk.log.last().index.prev();
                self.server.disk_mut().log.replace_after(end, &[]);
            }
            Fault::Wipe => self.server.disk = Arc::default(),
            Fault::FailWrite => self.fail_write(),
            Fault::Pause => self.server.clock.stopped = true,
            Fault::FailApply => {
                if let Some(machine) = &mut self.server.machine {
                    machine.fail();
                }
            }
        }

        if fault.is_restart() {
            self.restart();
        }
    }

    /// Writes what is on disk if the server crashes after it truncated its log, but before it appended the new entries.
    fn tear_append(&mut self) {
        if let Some((_, message)) = &self.server.postponed
            && let Body::AppendEntries { prev, .. } = &message.body
        {
            let end = prev.index;
            self.server.disk_mut().log.replace_after(end, &[]);
        }
    }

    /// Writes what is on disk if the server crashes after it compacted its log, but before it wrote the snapshot that
    /// replaces the compacted entries.
    fn tear_snapshot(&mut self) {
        for write in &self.interrupted_writes() {
            if let Write::Snapshot(snapshot) = write {
                self.server.disk_mut().log.compact(snapshot.last);
                return;
            }
            self.write(write);
        }
    }

    /// Handles a failed write as a faulty host does: it either ignores the error, or drops the entries and reuses
    /// their indexes.
    fn fail_write(&mut self) {
        let Some(batch) = self.server.writing.take() else {
            return;
        };
        if self.actor.bug() == Some(HostBug::RewriteAfterError) {
            self.server.driver.forget_unsynced();
            let last_durable = self.server.disk.log.last().index;
            self.server.driver.raft_mut().forget_after(last_durable);
        } else {
            let Ok(confirmation) = batch.write(|_| Ok::<(), Infallible>(()));
            self.step(confirmation);
        }
    }

    /// Returns the writes of the batch that the disk is writing, and will never finish.
    fn interrupted_writes(&mut self) -> Vec<Write> {
        match self.server.writing.take() {
            Some(batch) => batch.writes().to_vec(),
            None => Vec::new(),
        }
    }

    /// Starts a new process from the server's disk.
    fn restart(&mut self) {
        let actor = self.actor;
        // Only the host bug `CommittedTakenForApplied` uses the old commitIndex.
        let commit_before_crash = self.server.raft().commit();
        // Only a durable state machine keeps the entries that it has applied.
        let applied = if actor.bounds.durable_state_machine {
            self.server.applied
        } else {
            Index(0)
        };

        // Recover the core, and check the crash and the first effects.
        let crashed = property::core_at_crash(&self.server.driver, &self.server.disk);
        let config = Arc::clone(&actor.restart_config);
        let disk = Durable::clone(&self.server.disk);
        let options = actor.bounds.options(applied);
        let mut starts_contact = false;
        self.server.driver =
            Driver::start_observed(config, disk, options, Time(0), |raft, effects| {
                let step = CoreStep {
                    crashed: Some(&crashed),
                    ..CoreStep::new(None, Time(0), raft, effects)
                };
                self.violation = property::broken_interface(
                    &actor.step_properties,
                    &actor.allowed,
                    &step,
                    &mut self.checking,
                );
                starts_contact = effects.restart.contains(&Timer::LeaderContact);
            });

        // The host loses all that it had in memory. A `due` of 0 means that the leader-contact timer is not running.
        let server = &mut *self.server;
        server.writing = None;
        server.saving = None;
        server.postponed = None;
        server.received = Received::default();
        server.group = Group::None;
        server.clock.due = 0;

        // commitIndex is not on disk, so the server forgets which entries are committed. The ghost variables, the
        // history that only properties read, keep the term of a commit only for the entries that were ever applied.
        let ever_applied = server.ghosts.applied.len();
        let ghosts = server.ghosts_mut();
        ghosts.committed_in.truncate(ever_applied);
        ghosts.open_reads = OpenReads::default();

        // Set up the leader-contact timer and the state machine before the first output of the new process is carried
        // out.
        if starts_contact {
            self.restart_contact();
        }
        if !actor.bounds.durable_state_machine {
            self.restart_machine(commit_before_crash);
        }
        self.carry_out();

        // A host with this bug applies its whole log, including the entries that are not committed.
        if actor.bug() == Some(HostBug::RestartAppliesLog) {
            self.server.driver.raft_mut().assume_committed();
            let entries = self.server.raft().log().entries().to_vec();
            self.server.apply(&entries, actor.bug());
        }
    }

    /// Replaces the state machine with an empty one, as a restart does. The core then passes it the committed entries
    /// again. `committed` is the commitIndex before the restart, which one host bug mistakes for lastApplied.
    fn restart_machine(&mut self, committed: Index) {
        let kept = self.server.machine.take();
        let bug = self.actor.bug();
        self.server.machine = if bug == Some(HostBug::EffectsOutliveApplied) {
            kept.map(|machine| machine.effects_alone())
        } else {
            self.actor.machine()
        };
        self.server.applied = if bug == Some(HostBug::CommittedTakenForApplied) {
            committed
        } else {
            Index(0)
        };
    }
}
