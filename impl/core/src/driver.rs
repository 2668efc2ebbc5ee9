//! The driver: everything between [`Raft`] and a machine that is the same for every host.
//!
//! **Problem.** [`Raft::step`] says what a server must do, but not in which order, and not when. A host that goes on
//! while its disk writes must hold back some messages and not others, keep timers, and decide when to compact. That is
//! as easy to get wrong as the protocol.
//!
//! **Idea.** One type does it, as purely as the protocol. Real servers, the simulator, the replay of journals and the
//! model checker all run it. A host passes in whatever has arrived ([`Driver::step`]), and then carries out one
//! [`Output`] for all of it: *send these now*, *write this batch*, *apply these entries*.
//!
//! **Rule.** Whatever depends on a write waits until the host has confirmed that write, and all before it. While the
//! disk is busy, further writes are collected as its next batch (group commit). Two things need not wait:
//!
//! - **Messages of a leader** ([`Effects::take_at_once`], dissertation 10.2.1).
//! - **Committed entries and reads**, if their step writes nothing and sends no message that depends on a write. A
//!   committed entry is on the disks of a majority. The leader counts its own disk only after the write. So the state
//!   machine may apply an entry before this server's disk has it.
//!
//! The state machine still receives all entries in order. A follower sends a reply with every commit, so all its
//! commits wait. A leader's commits do not wait, and it was elected only after its disk had finished everything before.
//! Later entries can overtake a read that waits for the disk. The read then sees them, which is still linearizable. A
//! read never overtakes entries, which matters to a design in which followers answer reads.
//!
//! `driver/timers.rs` has the deadlines, `driver/compaction.rs` the decision to take a snapshot, and `driver/output.rs`
//! what the host gets.

mod compaction;
mod output;
pub(crate) mod timers;

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::convert::Infallible;
use core::mem;

use serde::{Deserialize, Serialize};

pub use self::compaction::Compaction;
pub(crate) use self::compaction::Growth;
pub use self::output::{Apply, Batch, Output};
pub(crate) use self::timers::Timers;
pub use self::timers::{Timing, TimingError};
use crate::config::Config;
use crate::durable::{Durable, Write};
use crate::effects::{Answer, Effects, Input, Outbox};
use crate::raft::Raft;
use crate::rule;
use crate::types::{Index, Time};

/// A Raft server with its timers, and the effects that wait for its disk. Like [`Raft`], it does no I/O.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Driver {
    pub(crate) raft: Raft,
    pub(crate) disk_io: DiskIo,
    /// Effects that the host may carry out, and has not taken yet.
    pub(crate) ready: Output,
    /// Effects whose writes the disk is carrying out.
    pub(crate) writing: Option<Effects>,
    /// Effects collected since the disk got its last batch. They form the next batch.
    pub(crate) waiting: Option<Effects>,
    /// Last entry that a durable state machine had applied before this start.
    pub(crate) applied_before: Index,
    /// Growth of the log since the last snapshot; `None` if the host alone decides when to take one.
    pub(crate) growth: Option<Growth>,
    /// Deadlines; `None` if the caller alone decides when a timer fires.
    pub(crate) timers: Option<Box<Timers>>,
}

/// Settings of a [`Driver`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Options {
    /// Durations of the timers. With `None`, no timer is ever [due](Driver::due), and the caller passes in timeouts as
    /// it likes: a model checker tries all orders, and a replay has them in its journal.
    pub timing: Option<Timing>,
    /// Seed from which election timeouts are derived. It must differ between servers, or their elections could be split
    /// again and again.
    pub seed: u64,
    /// Behavior of a leader while its own disk writes.
    pub disk_io: DiskIo,
    /// Moment at which the driver asks for a snapshot. With `None` it never does.
    pub compaction: Option<Compaction>,
    /// Last entry that the state machine has applied, if it is durable by itself; otherwise 0. It gets neither these
    /// entries again, nor a snapshot that has no others (dissertation 3.8).
    pub applied: Index,
}

/// Behavior of a leader while its own disk writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum DiskIo {
    /// The leader sends entries to its followers while it writes them (dissertation 10.2.1).
    #[default]
    Parallel,
    /// The leader sends nothing and accepts no input until the write is finished, as simpler systems do.
    Inline,
}

impl Driver {
    /// Starts a server from the contents of its disk, at the time `now`. If there is a snapshot, the first
    /// [`output`](Driver::output) restores the state machine from it.
    pub fn start(
        config: impl Into<Arc<Config>>,
        durable: Durable,
        options: Options,
        now: Time,
    ) -> Driver {
        Driver::start_observed(config, durable, options, now, |_, _| {})
    }

    /// Starts a server as [`start`](Driver::start) does, and shows `observer` the core and the effects of its recovery.
    pub fn start_observed(
        config: impl Into<Arc<Config>>,
        durable: Durable,
        options: Options,
        now: Time,
        observer: impl FnOnce(&Raft, &Effects),
    ) -> Driver {
        let (raft, effects) = Raft::recover(config, durable);
        observer(&raft, &effects);

        let mut driver = Driver {
            disk_io: options.disk_io,
            ready: Output::default(),
            writing: None,
            waiting: None,
            applied_before: rule!(raft, AppliedEntriesSkipped, options.applied),
            growth: options.compaction.map(Growth::new),
            timers: options
                .timing
                .map(|timing| Box::new(Timers::new(timing, options.seed))),
            raft,
        };
        driver.sort(now, effects);
        driver
    }

    /// Handles one input. Returns the immediate answer if it is a request. All other effects are collected for the next
    /// [`output`](Driver::output).
    ///
    /// `now` is the local monotonic time, read after the input has arrived ([`Raft::step`]).
    pub fn step(&mut self, now: Time, input: Input) -> Option<Answer> {
        self.step_observed(now, input, |_, _| {})
    }

    /// Handles one input as [`step`](Driver::step) does, and shows `observer` the core after it, with its effects.
    pub fn step_observed(
        &mut self,
        now: Time,
        input: Input,
        observer: impl FnOnce(&Raft, &Effects),
    ) -> Option<Answer> {
        // If the input confirms the batch that is being written, release the effects that waited for that batch. They
        // must leave before the effects of this step.
        if let Input::Persisted(persisted) = input
            && let Some(batch) = self
                .writing
                .take_if(|batch| batch.confirmation() == Some(persisted))
        {
            self.release(batch);
        }

        if let Some(timers) = &mut self.timers {
            timers.before_step(now, &input);
        }
        if let (Some(growth), Input::Compact { .. }) = (&mut self.growth, &input) {
            growth.end_snapshot();
        }

        let effects = self.raft.step(now, input);
        observer(&self.raft, &effects);
        self.sort(now, effects)
    }

    /// Returns everything that the host must do now. Call it after each group of inputs: the more inputs, the fewer
    /// messages and syncs each of them costs.
    pub fn output(&mut self) -> Output {
        if self.writing.is_none()
            && let Some(batch) = self.waiting.take()
        {
            if let Some(confirmation) = batch.confirmation() {
                self.ready.batch = Some(Batch::new(batch.writes().to_vec(), confirmation));
                self.writing = Some(batch);
            } else {
                self.release(batch);
            }
        }
        self.ask_for_snapshot_if_due();
        mem::take(&mut self.ready)
    }

    /// Passes the effects of a step to the timers, to the output, or to the next batch. Returns the step's answer.
    pub(crate) fn sort(&mut self, now: Time, mut effects: Effects) -> Option<Answer> {
        if let Some(timers) = &mut self.timers {
            timers.after_step(now, &self.raft, &effects);
        }

        // Answers, timers, refusals and chunks never wait for the disk.
        let answer = effects.answer.take();
        effects.ignored = None;
        effects.restart.clear();
        self.ready.refused.append(&mut effects.refused);
        self.ready
            .chunks_to_send
            .append(&mut effects.chunks_to_send);
        self.ready
            .chunks_to_store
            .append(&mut effects.chunks_to_store);

        // A leader's messages may leave while its disk writes (dissertation 10.2.1).
        if self.disk_io == DiskIo::Parallel {
            for (to, message) in effects.take_at_once() {
                self.ready.send(to, message, self.raft.config.limits());
            }
        }

        let would_overtake = !effects.reads.is_empty() && self.unsynced().any(Effects::applies);
        if !effects.waits_for_disk() && !would_overtake {
            self.release(effects);
        } else if let Some(waiting) = &mut self.waiting {
            waiting.merge(effects);
        } else {
            self.waiting = Some(effects);
        }
        answer
    }

    /// Adds `effects` to the output. Their writes, if they have any, must already be on disk.
    fn release(&mut self, effects: Effects) {
        // Nothing is left to write, so `persist` gets a function that does nothing.
        let Ok(Outbox {
            messages,
            restored,
            mut committed,
            reads,
            ..
        }) = effects.persist(|_| Ok::<(), Infallible>(()));
        for (to, message) in messages {
            self.ready.send(to, message, self.raft.config.limits());
        }
        if let Some(growth) = &mut self.growth {
            growth.add(restored.as_deref(), &committed);
        }

        // A state machine that is durable by itself has applied some entries before this start. Do not give it those
        // entries again, or a snapshot that covers no more than them.
        if self.applied_before > Index(0) {
            committed.retain(|entry| entry.id.index > self.applied_before);
        }
        let restored = restored.filter(|snapshot| snapshot.last.index > self.applied_before);
        self.ready.apply.extend(restored.map(Apply::Restore));
        self.ready
            .apply
            .extend(committed.into_iter().map(Apply::Entry));
        self.ready.apply.extend(reads.into_iter().map(Apply::Read));
    }

    /// Returns the core.
    #[inline]
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// Returns whether the host should pass in anything but the confirmation of a batch. With [`DiskIo::Inline`] it
    /// should not during a write.
    pub fn accepts_input(&self) -> bool {
        self.disk_io == DiskIo::Parallel || self.writing.is_none()
    }

    /// Returns the writes of the batch that the host has taken and not confirmed yet, if there is one.
    pub fn writing(&self) -> Option<&[Write]> {
        self.writing.as_ref().map(Effects::writes)
    }

    /// Returns the effects that wait for the disk: those of the current batch, then those of the next.
    #[inline]
    pub fn unsynced(&self) -> impl Iterator<Item = &Effects> {
        self.writing.iter().chain(&self.waiting)
    }
}
