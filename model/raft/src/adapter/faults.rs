//! Faults of a server: crashes with the restart that follows, and those that only a host bug causes.

use std::convert::Infallible;
use std::sync::Arc;

use raftlab_core::{Body, Driver, Durable, Index, Message, Time, Write};

use super::host::Step;
use crate::event::Fault;
use crate::host_bug::HostBug;
use crate::property::{self, CoreStep};
use crate::server::Group;
use crate::snapshot::Received;
use crate::state_machine::StateMachine;

impl Step<'_> {
    pub(super) fn fail(&mut self, fault: Fault) {
        match fault {
            Fault::Crash { keep, .. } => {
                self.interrupted_writes()
                    .iter()
                    .take(keep)
                    .for_each(|write| self.write(write));
            }
            Fault::Tear if self.actor.bug() == Some(HostBug::CompactedBeforeSnapshot) => {
                self.tear_snapshot()
            }
            Fault::Tear => {
                if let Some((
                    _,
                    Message {
                        body: Body::AppendEntries { prev, .. },
                        ..
                    },
                )) = &self.server.postponed
                {
                    self.server.disk.log.replace_after(prev.index, &[]);
                }
            }
            Fault::Corrupt => {
                let end = self.server.disk.log.last().index.prev();
                self.server.disk.log.replace_after(end, &[]);
            }
            Fault::Wipe => self.server.disk = Durable::default(),
            Fault::FailWrite => return self.fail_write(),
            Fault::Pause => {
                self.server.clock.stopped = true;
                return;
            }
            Fault::FailApply => return self.server.machine.iter_mut().for_each(StateMachine::fail),
        }
        self.restart();
    }

    /// Writes what is on disk if the server crashes after it compacted its log, but before it wrote the snapshot that
    /// replaces the compacted entries.
    fn tear_snapshot(&mut self) {
        for write in &self.interrupted_writes() {
            if let Write::Snapshot(snapshot) = write {
                return self.server.disk.log.compact(snapshot.last);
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
            self.server
                .driver
                .raft_mut()
                .forget_after(self.server.disk.log.last().index);
        } else {
            let Ok(confirmation) = batch.write(|_| Ok::<(), Infallible>(()));
            self.step(confirmation);
        }
    }

    /// Returns the writes of the batch that the disk is writing, and will never finish.
    fn interrupted_writes(&mut self) -> Vec<Write> {
        self.server
            .writing
            .take()
            .map(|batch| batch.writes().to_vec())
            .unwrap_or_default()
    }

    fn restart(&mut self) {
        let (actor, committed) = (self.actor, self.server.raft().commit());
        let applied = if actor.bounds.durable_state_machine {
            self.server.applied
        } else {
            Index(0)
        };
        let (config, disk) = (Arc::clone(&actor.restart_config), self.server.disk.clone());
        let mut restart = Vec::new();
        self.server.driver = Driver::start_observed(
            config,
            disk,
            actor.bounds.options(applied),
            Time(0),
            |raft, effects| {
                self.broken =
                    property::broken_interface(actor.focus, &CoreStep::new(None, raft, effects));
                restart.clone_from(&effects.restart);
            },
        );
        let server = &mut self.server;
        (server.writing, server.saving, server.postponed) = (None, None, None);
        (server.received, server.group, server.clock.due) = (Received::default(), Group::None, 0);
        server
            .ghosts
            .committed_in
            .truncate(server.ghosts.applied.len());
        self.restart_contact(&restart);
        if !actor.bounds.durable_state_machine {
            self.restart_machine(committed);
        }
        self.carry_out();
        if actor.bug() == Some(HostBug::RestartAppliesLog) {
            self.server.driver.raft_mut().assume_committed();
            let all = self.server.raft().log().entries().to_vec();
            self.server.apply(&all, actor.bug());
        }
    }

    /// Replaces the state machine with an empty one, as a restart does. The core then passes it the committed entries
    /// again. `committed` is the commitIndex before the restart, which one host bug mistakes for lastApplied.
    fn restart_machine(&mut self, committed: Index) {
        let kept = self.server.machine.take();
        self.server.machine = match self.actor.bug() {
            Some(HostBug::EffectsOutliveApplied) => kept.map(|machine| machine.effects_alone()),
            _ => self.actor.machine(),
        };
        self.server.applied = match self.actor.bug() {
            Some(HostBug::CommittedTakenForApplied) => committed,
            _ => Index(0),
        };
    }
}
