//! Replays one server.
//!
//! Its core takes the recorded inputs and must produce the recorded outputs. Around it are the parts that a process has
//! (`replica.rs`): a disk, the write in progress, and the effects that wait for the disk.

use std::convert::Infallible;
use std::sync::Arc;

use raftlab_core::{
    Answer, Config, DiskQueue, Durable, Effects, Index, Input, Message, NodeId, Outbox, Part, Raft, Snapshot,
    Write,
};
use raftlab_model::{self as model, AppliedHistory, Ghosts, Observed, panic_message};
use raftlab_node::journal::{CoreStart, Step, StepDigest};

use super::state_machine::StateMachine;

/// A replayed server.
#[derive(Debug)]
pub struct Server {
    /// Core after the last step.
    pub raft: Raft,
    /// Core before the last step.
    pub before: Raft,
    /// Contents of the disk, counting only the writes that it has confirmed as synced.
    pub disk: Durable,
    /// Batch that the disk is writing.
    writing: Option<Effects>,
    /// Effects that wait for the next batch.
    queue: DiskQueue,
    /// Last index that the state machine applied in this incarnation.
    pub applied: Index,
    /// Last index that the state machine applied in any incarnation.
    pub highest_applied: Index,
    /// History that properties read, such as the terms led. The applied entries are not part of it.
    pub ghosts: Ghosts,
    pub(super) state_machine: StateMachine,
}

/// A difference between what a process did and what the core does.
#[derive(Debug)]
pub struct Divergence {
    /// Explanation.
    pub why: String,
    /// True if the core panicked in the replay.
    pub core_panicked: bool,
}

/// The recorded outcome of a step.
#[derive(Clone, Copy, Debug)]
pub enum RecordedOutcome<'a> {
    /// Fingerprint of the output.
    Digest(&'a StepDigest),
    /// No output was recorded: a simulated server runs the same build of the core as the replay.
    Unrecorded,
    /// Panic of the process.
    Panic,
}

/// The effects of a replayed step.
#[derive(Debug, Default)]
pub struct StepResult {
    /// Messages sent.
    pub sent: Vec<(NodeId, Message)>,
    /// Output for the state machine, in order.
    pub released: Vec<Outbox>,
    /// Last index that stayed in the log, if the log changed.
    pub unchanged_to: Option<Index>,
    /// Last index that stayed on disk, if the disk lost entries.
    pub truncated_after: Option<Index>,
    /// Snapshots that replaced entries.
    pub snapshots: Vec<Arc<Snapshot>>,
    /// Answer to the input, if that was a request.
    pub answer: Option<Answer>,
    /// True if the election timer starts again.
    pub restarts_timer: bool,
}

impl<S: Into<String>> From<S> for Divergence {
    fn from(why: S) -> Divergence {
        Divergence { why: why.into(), core_panicked: false }
    }
}

impl Server {
    /// Starts the first incarnation of a server.
    ///
    /// # Errors
    ///
    /// Fails if its core does not do what was recorded.
    pub fn start(config: &Arc<Config>, start: &CoreStart) -> Result<(Server, StepResult), Divergence> {
        let (raft, effects) = recover(config, start)?;
        let mut server = Server {
            before: raft.clone(),
            raft,
            disk: start.durable.clone(),
            writing: None,
            queue: DiskQueue::default(),
            applied: Index(0),
            highest_applied: Index(0),
            ghosts: Ghosts::default(),
            state_machine: StateMachine::default(),
        };
        let result = server.take(effects, StepResult::default());
        Ok((server, result))
    }

    /// Starts the next incarnation. `before` becomes what the core would recover from the confirmed contents of the
    /// disk.
    ///
    /// # Errors
    ///
    /// Fails if its core does not do what was recorded.
    pub fn restart(&mut self, config: Arc<Config>, start: &CoreStart) -> Result<StepResult, Divergence> {
        let (raft, effects) = recover(&config, start)?;
        (self.before, _) = Raft::recover(config, self.disk.clone());
        (self.raft, self.disk) = (raft, start.durable.clone());
        (self.writing, self.queue, self.applied) = (None, DiskQueue::default(), Index(0));
        self.state_machine = StateMachine::default();
        Ok(self.take(effects, StepResult::default()))
    }

    /// Returns whether the disk can contain `found` after a crash.
    ///
    /// Confirmed writes survive. Of the batch in progress, a first part may survive. All writes between two snapshots
    /// are one record of the log, which survives completely or not at all (`wal.rs`).
    pub fn can_contain_after_crash(&self, found: &Durable) -> bool {
        if self.disk == *found {
            return true;
        }
        let mut disk = self.disk.clone();
        let mut rest = self.writing.as_ref().map_or(&[][..], Effects::writes);
        while !rest.is_empty() {
            let run = rest.iter().take_while(|write| !matches!(write, Write::Snapshot(_))).count().max(1);
            rest[..run].iter().for_each(|write| disk.apply(write));
            if disk == *found {
                return true;
            }
            rest = &rest[run..];
        }
        false
    }

    /// Returns this server in the form of the model, with `raft` as its core and without ghost variables.
    pub fn in_model(&self, raft: &Raft) -> model::Server {
        model::Server {
            raft: raft.clone(),
            disk: self.disk.clone(),
            writing: self.writing.clone(),
            queue: self.queue.clone(),
            // `raft` can be the core before the entries of the last step were applied.
            applied: self.applied.min(raft.commit()),
            machine: None,
            ghosts: Ghosts::default(),
            postponed: None,
            clock: model::Clock::default(),
            proposed: 0,
            violation: None,
        }
    }

    /// Returns the writes that are not synced yet, and what waits for them, such as messages.
    pub fn unsynced(&self) -> Effects {
        let mut effects = self.writing.clone().unwrap_or_default();
        if let Some(waiting) = self.queue.waiting() {
            effects.merge(waiting.clone());
        }
        effects
    }

    /// Gives all waiting effects to the disk. Effects without writes are released at once.
    ///
    /// # Errors
    ///
    /// Fails if the disk is still busy, or nothing is waiting.
    pub fn start_write(&mut self) -> Result<StepResult, &'static str> {
        if self.queue.is_writing() {
            return Err("a disk write starts before the previous one has finished");
        }
        let batch = self.queue.next_batch();
        let batch = batch.ok_or("a disk write starts, but nothing was waiting for the disk")?;
        let mut result = StepResult::default();
        if batch.writes().is_empty() {
            self.queue.finish();
            result.release(batch);
        } else {
            self.writing = Some(batch);
        }
        Ok(result)
    }

    /// Replays one step.
    ///
    /// # Errors
    ///
    /// Fails if the core does something else than was recorded, or panics.
    pub fn step(
        &mut self,
        step: &Step,
        recorded: RecordedOutcome<'_>,
        scratch: &mut Vec<u8>,
    ) -> Result<StepResult, Divergence> {
        let mut finished = StepResult::default();
        if let Input::Persisted(persisted) = step.input {
            let batch = self.writing.take().ok_or("the disk finished a write that never started")?;
            self.queue.finish();
            for write in batch.writes() {
                finished.record_truncation(write, &self.disk);
                self.disk.apply(write);
            }
            if finished.release(batch).persisted != Some(persisted) {
                return Err("the disk finished another write than the one in progress".into());
            }
        }
        let core = || self.raft.step(step.now, step.input.clone());
        let effects = raftlab_model::catch_panic(core).map_err(|panic| Divergence {
            why: format!("the core panics: {}", panic_message(&*panic)),
            core_panicked: true,
        })?;
        match recorded {
            RecordedOutcome::Panic => return Err("the process panicked, but the core does not".into()),
            RecordedOutcome::Digest(recorded) => compare(recorded, &self.raft, &effects, scratch)?,
            RecordedOutcome::Unrecorded => {}
        }
        Ok(self.take(effects, finished))
    }

    /// Repeats the last step on the core in `before`, to prepare for the next step.
    pub fn catch_up(&mut self, step: Step) {
        drop(self.before.step(step.now, step.input));
    }

    /// Adds the `effects` that need not wait for fsync to `result`, and queues the rest for the disk, as a real server
    /// does.
    fn take(&mut self, mut effects: Effects, mut result: StepResult) -> StepResult {
        result.sent.extend(effects.take_at_once());
        result.answer = effects.answer;
        result.restarts_timer = effects.restart.contains(&raftlab_core::Timer::Election);
        for write in effects.writes() {
            match write {
                Write::Log { after, .. } => {
                    result.unchanged_to = Some(result.unchanged_to.map_or(*after, |index| index.min(*after)));
                }
                Write::Snapshot(snapshot) => result.snapshots.push(Arc::clone(snapshot)),
                Write::Vote { .. } | Write::Promise(_) => {}
            }
        }
        result.add(self.queue.release_or_keep(effects));
        self.ghosts.note_leadership(&self.raft);
        self.ghosts.highest_commit = self.ghosts.highest_commit.max(self.raft.commit());
        result
    }

    /// Returns the server as the properties see it, with the log after `after`. `after` must not be before the start of
    /// the log.
    pub fn observed<'a>(&'a self, after: Index, history: &'a dyn AppliedHistory) -> Observed<'a> {
        let (raft, disk, ghosts, applied) = (&self.raft, &self.disk, &self.ghosts, self.applied);
        let is_synced = self.writing.is_none() && self.queue.waiting().is_none();
        Observed { raft, disk, ghosts, applied, machine: None, after, is_synced, history: Some(history) }
    }
}

impl StepResult {
    /// Releases the effects of a finished write.
    fn release(&mut self, effects: Effects) -> &Outbox {
        let Ok(outbox) = effects.persist(|_| Ok::<(), Infallible>(()));
        self.add(outbox)
    }

    fn add(&mut self, mut outbox: Outbox) -> &Outbox {
        self.sent.append(&mut outbox.messages);
        self.released.push(outbox);
        &self.released[self.released.len() - 1]
    }

    /// Records which entries a write removes from the disk.
    fn record_truncation(&mut self, write: &Write, disk: &Durable) {
        let left = match write {
            Write::Log { after, .. } => *after,
            Write::Snapshot(snapshot) if disk.log.contains(snapshot.last) => return,
            Write::Snapshot(snapshot) => snapshot.last.index,
            Write::Vote { .. } | Write::Promise(_) => return,
        };
        if left < disk.log.last().index {
            self.truncated_after = Some(self.truncated_after.map_or(left, |index| index.min(left)));
        }
    }
}

/// Recovers a core from its disk, and compares the outcome with the recorded one.
fn recover(config: &Arc<Config>, start: &CoreStart) -> Result<(Raft, Effects), Divergence> {
    let (raft, effects) = Raft::recover(Arc::clone(config), start.durable.clone());
    let recorded = start.outcome.as_ref();
    recorded.map_or(Ok(()), |recorded| compare(recorded, &raft, &effects, &mut Vec::new()))?;
    Ok((raft, effects))
}

/// Compares the outcome of a step with the recorded one.
fn compare(
    recorded: &StepDigest,
    raft: &Raft,
    effects: &Effects,
    scratch: &mut Vec<u8>,
) -> Result<(), Divergence> {
    let found = StepDigest::of(raft, effects, scratch);
    if found == *recorded { Ok(()) } else { Err(difference(&found, recorded, raft, effects).into()) }
}

/// Describes how two outcomes differ, and what the core did instead.
fn difference(found: &StepDigest, recorded: &StepDigest, raft: &Raft, effects: &Effects) -> String {
    let parts = Part::ALL.into_iter().zip(found.parts.iter().zip(&recorded.parts));
    let mut differing: Vec<String> = Vec::new();
    for (part, _) in parts.filter(|(_, (found, recorded))| found != recorded) {
        differing.push(format!("the {} differ: the core produced {:?}", part.name(), effects.part(part)));
    }
    let state = |outcome: &StepDigest| (outcome.term, outcome.commit, outcome.last);
    if state(found) != state(recorded) {
        let shown = |(term, commit, last)| format!("term {term}, commitIndex {commit}, a log up to {last}");
        let (core, process) = (shown(state(found)), shown(state(recorded)));
        differing.push(format!("the states differ: the process had {process}, but the core has {core}"));
    }
    format!("{}; state of the core: {raft}", differing.join("; "))
}
