//! The core, with the effects that must wait for the disk.
//!
//! Each input passes through three steps:
//!
//! - [`Replica::step`] gives the input to the core, and returns the effects that may happen at once.
//! - [`Replica::batch`] returns everything that must be written first, as soon as the disk is free. All inputs that
//!   arrived during the previous write share one write and one sync (group commit).
//! - [`Replica::finish`] takes the confirmation that the batch is on disk. It returns the effects that waited for it,
//!   in their original order, and informs the core.
//!
//! [`DiskQueue`] decides which effects wait. The model checker explores the same queue.
//!
//! This module uses no clock, thread, socket or file. The real process and the simulator provide their own.

use std::sync::Arc;

use raftlab_core::{
    Answer, Config, DiskQueue, Durable, Effects, Entry, Ignored, Input, Message, NodeId, Outbox, Raft,
    ReadAt, ReadId, Snapshot, Time, Timer, Write,
};

use crate::role::{Before, RoleReason};

/// Core of one server, with the effects that wait for its disk.
#[derive(Debug)]
pub struct Replica {
    raft: Raft,
    queue: DiskQueue,
    disk_io: DiskIo,
    observer: Option<Box<dyn Observer>>,
    role_reason: RoleReason,
}

/// Observer of a replica's core. It runs on the core's thread and cannot influence the core.
pub trait Observer: std::fmt::Debug + Send {
    /// Called before the core starts from the contents of its disk. [`after_step`](Observer::after_step) is called when
    /// the core has started.
    fn before_recovery(&mut self, config: &Config, durable: &Durable);
    /// Called before the core processes an input.
    fn before_step(&mut self, now: Time, input: &Input);
    /// Called after a step, with the new state of the core and its effects.
    fn after_step(&mut self, raft: &Raft, effects: &Effects);
    /// Called when all effects that wait for the disk are passed to the disk as a batch.
    fn batch_taken(&mut self);
}

/// Behavior of a leader while its own disk writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
pub enum DiskIo {
    /// The leader sends entries to its followers while it writes them (dissertation 10.2.1).
    #[default]
    Parallel,
    /// The leader sends nothing and accepts no input until the write is finished, as simpler systems do.
    Inline,
}

/// Writes, with the effects that must wait for them.
#[derive(Debug)]
#[must_use = "the replica does not continue until this batch is written and finished"]
pub struct Batch(Effects);

/// Confirmation that a batch is on disk.
#[derive(Debug)]
#[must_use = "the replica does not continue without this confirmation"]
pub struct Written(Outbox);

/// Effects of a step that the host can carry out immediately.
#[derive(Debug, Default)]
#[must_use = "the host must carry out these effects"]
pub struct StepOutput {
    /// Messages to send, in order.
    pub messages: Vec<(NodeId, Message)>,
    /// Inputs for the state machine, in order.
    pub for_state_machine: Vec<StateMachineInput>,
    /// Immediate answer if the input was a client's request, such as `Proposed` or `NotLeader`.
    pub answer: Option<Answer>,
    /// Reads that this server will not answer, because it is no longer the leader.
    pub refused: Vec<ReadId>,
    /// Timers to start or restart.
    pub restart: Vec<Timer>,
    /// Reason why a snapshot chunk was ignored.
    pub ignored: Option<Ignored>,
    /// Number of entries removed because they conflicted with a leader's log.
    pub truncated: u64,
}

/// Input for the state machine.
#[derive(Debug)]
pub enum StateMachineInput {
    /// Snapshot that replaces the current state.
    Restored(Arc<Snapshot>),
    /// Entries to apply, each exactly once.
    Committed(Vec<Entry>),
    /// Reads to answer, after all earlier inputs were applied.
    Readable(Vec<ReadAt>),
}

impl Replica {
    /// Starts a server from the contents of its disk. The output contains the snapshot on disk, if there is one, and
    /// the timers to start.
    ///
    /// `observer` sees every step of the core.
    pub fn recover(
        config: Config,
        durable: Durable,
        disk_io: DiskIo,
        mut observer: Option<Box<dyn Observer>>,
    ) -> (Replica, StepOutput) {
        if let Some(observer) = &mut observer {
            observer.before_recovery(&config, &durable);
        }
        let (raft, effects) = Raft::recover(config, durable);
        if let Some(observer) = &mut observer {
            observer.after_step(&raft, &effects);
        }
        let mut replica = Replica {
            raft,
            queue: DiskQueue::default(),
            disk_io,
            observer,
            role_reason: RoleReason::default(),
        };
        let step_output = replica.release_or_keep(effects);
        (replica, step_output)
    }

    /// Returns why the server took its current role.
    pub fn role_reason(&self) -> RoleReason {
        self.role_reason
    }

    /// Returns the core.
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// Processes an input, and returns the effects that may happen at once. Read `now` after the input has arrived
    /// ([`Raft::step`]).
    pub fn step(&mut self, now: Time, input: Input) -> StepOutput {
        if let Some(observer) = &mut self.observer {
            observer.before_step(now, &input);
        }
        let last = self.raft.log().last().index;
        let before = Before::new(&self.raft, &input);
        let effects = self.raft.step(now, input);
        self.role_reason = before.reason(&self.raft).unwrap_or(self.role_reason);
        if let Some(observer) = &mut self.observer {
            observer.after_step(&self.raft, &effects);
        }
        let kept = effects.writes().iter().filter_map(|write| match write {
            Write::Log { after, .. } => Some(*after),
            Write::Vote { .. } | Write::Snapshot(_) | Write::Promise(_) => None,
        });
        let truncated = kept.min().map_or(0, |kept| last.0.saturating_sub(kept.0));
        StepOutput { truncated, ..self.release_or_keep(effects) }
    }

    /// Returns everything that waits for the disk, or `None` if the disk is busy or nothing waits. The caller must
    /// write the batch and pass the result to [`finish`](Replica::finish).
    pub fn batch(&mut self) -> Option<Batch> {
        let batch = self.queue.next_batch()?;
        if let Some(observer) = &mut self.observer {
            observer.batch_taken();
        }
        Some(Batch(batch))
    }

    /// Returns the writes of the next batch, if anything waits for one.
    pub fn waiting(&self) -> Option<&[Write]> {
        self.queue.waiting().map(Effects::writes)
    }

    /// Returns whether the disk is writing a batch.
    pub fn is_writing(&self) -> bool {
        self.queue.is_writing()
    }

    /// Returns whether the replica accepts an input now. With [`DiskIo::Inline`] it does not during a write.
    pub fn accepts_input(&self) -> bool {
        self.disk_io == DiskIo::Parallel || !self.queue.is_writing()
    }

    /// Releases the effects that waited for a batch, and informs the core that the batch is on disk.
    pub fn finish(&mut self, now: Time, Written(outbox): Written) -> StepOutput {
        self.queue.finish();
        let persisted = outbox.persisted;
        let mut step_output = StepOutput::default();
        step_output.release(outbox);
        if let Some(persisted) = persisted {
            step_output.extend(self.step(now, Input::Persisted(persisted)));
        }
        step_output
    }

    /// Returns the effects that may happen now, and keeps the others.
    fn release_or_keep(&mut self, mut effects: Effects) -> StepOutput {
        let mut step_output = StepOutput {
            answer: effects.answer.take(),
            refused: std::mem::take(&mut effects.refused),
            restart: std::mem::take(&mut effects.restart),
            ignored: effects.ignored.take(),
            ..StepOutput::default()
        };
        if self.disk_io == DiskIo::Parallel {
            step_output.messages = effects.take_at_once();
        }
        step_output.release(self.queue.release_or_keep(effects));
        step_output
    }
}

impl Batch {
    /// Writes the batch. `disk` must return only when the writes are durable. It is not called if there are none.
    ///
    /// # Errors
    ///
    /// Returns the error of `disk`. Then the process must end, because it is unknown what the disk contains.
    pub fn write<E>(self, disk: impl FnOnce(&[Write]) -> Result<(), E>) -> Result<Written, E> {
        self.0.persist(disk).map(Written)
    }

    /// Returns the writes.
    pub fn writes(&self) -> &[Write] {
        self.0.writes()
    }
}

impl StepOutput {
    /// Appends the effects of a later step.
    pub fn extend(&mut self, later: StepOutput) {
        self.messages.extend(later.messages);
        self.for_state_machine.extend(later.for_state_machine);
        self.answer = later.answer.or(self.answer);
        self.refused.extend(later.refused);
        self.restart.extend(later.restart);
        self.ignored = later.ignored.or(self.ignored);
        self.truncated += later.truncated;
    }

    fn release(&mut self, outbox: Outbox) {
        let Outbox { messages, restored, committed, reads, persisted: _ } = outbox;
        self.messages.extend(messages);
        self.for_state_machine.extend(restored.map(StateMachineInput::Restored));
        if !committed.is_empty() {
            self.for_state_machine.push(StateMachineInput::Committed(committed));
        }
        if !reads.is_empty() {
            self.for_state_machine.push(StateMachineInput::Readable(reads));
        }
    }
}
