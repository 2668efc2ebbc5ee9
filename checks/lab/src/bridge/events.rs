//! Makes the model's events happen to a real node, or explains why that is impossible.

use raftlab_core::{Body, Command, Index, LogId, Message, NodeId, Raft, Role, Time, Timer, Write};
use raftlab_model::{Event, Fault, HostBug, Tick, replaces};
use raftlab_node::disk::{Disk as _, MemoryDisk};
use raftlab_node::node::{self, Reply, Request, RequestId};
use raftlab_node::wal::segment_number;

use super::host_bugs;
use super::stepped_node::{DiskWrite, Effects, Impossible, SteppedNode, written_part};
use super::translation::{self, Translation};

type Outcome = Result<(), Impossible>;

/// Details that a real node needs for an event, and that the model's event leaves out.
#[derive(Clone, Copy, Debug)]
pub struct ModelEvent<'a> {
    pub event: &'a Event,
    /// Message as a real node sent it, if the event delivers one.
    pub message: Option<&'a Message>,
    /// Command, if a client proposes one.
    pub value: Option<&'a Command>,
    /// Last log index whose effect a client has seen.
    pub known: Index,
}

impl SteppedNode {
    /// Makes an event happen, and updates the view of the node.
    ///
    /// # Errors
    ///
    /// Explains why the event is impossible here.
    pub fn act(
        &mut self,
        context: ModelEvent<'_>,
        translation: &mut Translation,
    ) -> Result<Effects, Impossible> {
        let mut effects = Effects::default();
        match context.event {
            Event::Deliver { from, .. } => {
                if let Some(message) = context.message {
                    self.deliver(*from, message.clone(), &mut effects)?;
                }
            }
            Event::Tick(tick) => self.apply_tick(*tick, context, translation, &mut effects)?,
            Event::Fault(fault) => self.inject_fault(*fault, &mut effects)?,
        }
        if *context.event != Event::Tick(Tick::Clock) && self.bug == Some(HostBug::NowSampledBeforeReceive) {
            self.view.clock.sampled = self.view.clock.now;
        }
        self.update_view(translation);
        if effects.stopped.is_some() {
            self.host = None;
        }
        Ok(effects)
    }

    fn apply_tick(
        &mut self,
        tick: Tick,
        context: ModelEvent<'_>,
        translation: &mut Translation,
        effects: &mut Effects,
    ) -> Outcome {
        match tick {
            Tick::Election => self.campaign(effects),
            Tick::Heartbeat => self.fire(Timer::Heartbeat, effects),
            Tick::Retry | Tick::RetryUnsent => self.fire(Timer::Retry, effects),
            Tick::Contact => self.fire(Timer::LeaderContact, effects),
            Tick::Quorum => self.fire(Timer::Quorum, effects),
            Tick::Abandon => self.fire(Timer::Transfer, effects),
            Tick::Transfer(to) => self.request(Request::Transfer(to), effects),
            Tick::Change(change) => self.request(Request::ChangeAsInModel(change.change()), effects),
            Tick::Propose => {
                let value = context.value.ok_or_else(|| Impossible("no client proposes a command".into()))?;
                self.request(Request::Execute(translation::put(value)), effects)
            }
            Tick::Read(_) => {
                self.await_read(RequestId(self.request_id + 1), context.known);
                self.request(Request::Get(translation::key()), effects)
            }
            Tick::Compact => self.compact(translation, effects),
            Tick::Clock => self.advance_clock(effects),
            Tick::Sync => self.sync(effects),
            Tick::Grant => self.answer_postponed(effects),
            // The proposals here have no session, so a state machine cannot recognise a repeated one.
            Tick::Resend(_) => Err(Impossible("retries need a session, and these clients have none".into())),
        }
    }

    fn deliver(&mut self, from: NodeId, mut message: Message, effects: &mut Effects) -> Outcome {
        if let Some(bug) = self.bug {
            bug.corrupt_message(self.raft(), &mut message);
            if bug.postpones(from, self.raft(), &message) {
                self.postponed = Some((from, message));
                return Ok(());
            }
            if bug == HostBug::TruncateAppendTorn {
                let replaces = replaces(&self.view.disk, &message);
                self.postponed = replaces.then(|| (from, message.clone()));
            }
        }
        self.receive(from, message, effects)
    }

    fn receive(&mut self, from: NodeId, message: Message, effects: &mut Effects) -> Outcome {
        self.event(node::Event::Receive { from, message }, effects)
    }

    /// Answers a vote request that was checked earlier.
    fn answer_postponed(&mut self, effects: &mut Effects) -> Outcome {
        let Some((from, mut message)) = self.postponed.take() else {
            let why = "it checks a vote request and grants the vote in one step";
            return Err(Impossible(format!("{} has no postponed vote: {why}", self.id)));
        };
        host_bugs::grants_unchecked(self.raft(), &mut message);
        self.receive(from, message, effects)
    }

    /// Passes an event to the node. After that, a leader with a host bug may receive replies that no server sent.
    fn event(&mut self, event: node::Event, effects: &mut Effects) -> Outcome {
        let before = self.raft().clone();
        let received = match &event {
            node::Event::Receive { from, message } => Some((*from, message.clone())),
            _ => None,
        };
        self.step(event, effects)?;
        self.inject_replies(&before, received.as_ref(), effects)
    }

    /// Delivers the replies that the host bug invents.
    fn inject_replies(
        &mut self,
        before: &Raft,
        received: Option<&(NodeId, Message)>,
        effects: &mut Effects,
    ) -> Outcome {
        let Some(bug) = self.bug else { return Ok(()) };
        let received = received.map(|(from, message)| (*from, message));
        for (from, message) in host_bugs::also_hears(bug, before, self.raft(), received) {
            self.step(node::Event::Receive { from, message }, effects)?;
        }
        Ok(())
    }

    fn step(&mut self, event: node::Event, effects: &mut Effects) -> Outcome {
        let now = self.now();
        let output = self.running()?.node.step(now, event);
        match output {
            Ok(output) => {
                self.collect(output, effects);
                self.finish_automatic_writes(effects)
            }
            Err(error) => {
                effects.stopped = Some(format!("{} stops: {error}", self.id));
                Ok(())
            }
        }
    }

    /// Sends a client request. A reply that rejects it makes the event impossible.
    fn request(&mut self, ask: Request, effects: &mut Effects) -> Outcome {
        self.request_id += 1;
        let (id, request_id) = (self.id, RequestId(self.request_id));
        self.event(node::Event::Request(request_id, ask), effects)?;
        let reply = effects.replies.iter().find(|(to, _)| *to == request_id).map(|(_, reply)| reply);
        Err(Impossible(match reply {
            Some(Reply::NotLeader(leader)) => {
                let hint = leader.map_or(String::new(), |leader| format!(", but {leader} is"));
                format!("{id} replies that it is not the leader{hint}")
            }
            Some(Reply::Refused(refusal)) => format!("{id} rejects the change: {refusal}"),
            Some(Reply::NoPeer(to)) => {
                format!("{id} cannot transfer leadership to {to}, which is not another voter")
            }
            _ => return Ok(()),
        }))
    }

    /// Fires the election timer. A server starts no election while it has promised to respect its leader's lease.
    fn campaign(&mut self, effects: &mut Effects) -> Outcome {
        if !self.raft().may_campaign() {
            return Err(Impossible(format!("{} starts no election: it is not a voter", self.id)));
        }
        self.fire(Timer::Election, effects)?;
        if matches!(self.raft().role(), Role::Follower { in_contact: true, .. }) {
            let (id, due) = (self.id, self.view.clock.due);
            let why = "it has promised its leader to wait";
            return Err(Impossible(format!("{id} starts no election before its clock shows {due}: {why}")));
        }
        Ok(())
    }

    fn fire(&mut self, timer: Timer, effects: &mut Effects) -> Outcome {
        let (id, now) = (self.id, self.now());
        if !self.raft().timers().contains(&timer) {
            return Err(Impossible(format!("{id} has no running timer {timer:?}")));
        }
        self.fire_now(timer, now, effects)
    }

    fn fire_now(&mut self, timer: Timer, now: Time, effects: &mut Effects) -> Outcome {
        let before = self.raft().clone();
        match self.running()?.node.fire_timer(now, timer) {
            Ok(output) => self.collect(output, effects),
            Err(error) => effects.stopped = Some(format!("{} stops: {error}", self.id)),
        }
        self.finish_automatic_writes(effects)?;
        self.inject_replies(&before, None, effects)
    }

    /// Advances the clock by one tick. Ends the server's promise to respect its leader's lease, if that has expired.
    fn advance_clock(&mut self, effects: &mut Effects) -> Outcome {
        if self.view.clock.stopped {
            return Ok(());
        }
        self.view.clock.now += 1;
        if self.view.clock.now == self.view.clock.due {
            self.view.clock.due = 0;
            let now = self.now();
            self.fire_now(Timer::LeaderContact, now, effects)?;
        }
        Ok(())
    }

    /// Takes a snapshot of the state machine, and compacts the log.
    fn compact(&mut self, translation: &mut Translation, effects: &mut Effects) -> Outcome {
        let store = self.running()?.node.store().clone();
        let last = store.applied();
        if !self.raft().can_compact(last.index) {
            return Err(Impossible(format!("{} cannot compact its log up to {last}", self.id)));
        }
        let state = store.snapshot().into();
        let entries = self.view.observed().entries().into_owned();
        let covered = entries.len().min(usize::try_from(last.index.0).unwrap_or(usize::MAX));
        translation.record_snapshot(last, &state, &entries[..covered]);
        self.event(node::Event::Snapshot { through: last.index, state }, effects)
    }

    /// Finishes the batch that the disk is writing.
    fn sync(&mut self, effects: &mut Effects) -> Outcome {
        let late = std::mem::take(&mut self.unsynced);
        if !late.is_empty() {
            let written = self.running()?.write(&late);
            written.map_err(|error| Impossible(error.to_string()))?;
            effects.written.extend(late);
        }
        self.finish_write(DiskWrite::Done, effects)?;
        self.finish_automatic_writes(effects)
    }

    fn inject_fault(&mut self, fault: Fault, effects: &mut Effects) -> Outcome {
        let is_correct = self.bug.is_none();
        match fault {
            Fault::Crash { keep, .. } => self.crash(keep, effects),
            Fault::Tear => {
                let postponed = self.postponed.take().filter(|_| !is_correct);
                let end = postponed.and_then(|(_, message)| match message.body {
                    Body::AppendEntries { prev, .. } => Some(prev),
                    _ => None,
                });
                self.truncate_log(end)?;
                self.crash(0, effects)
            }
            Fault::Corrupt if is_correct => self.flip_bit(effects),
            Fault::Corrupt => {
                let end = self.view.disk.log.last().index.prev();
                self.truncate_log(Some(LogId::new(self.view.disk.term, end)))?;
                self.crash(0, effects)
            }
            Fault::Wipe => {
                let disk = self.stop_process(effects)?;
                self.restart(if is_correct { disk } else { MemoryDisk::default() }, effects)
            }
            Fault::FailWrite => self.fail_write(is_correct, effects),
            Fault::Pause => {
                (self.was_paused, self.view.clock.stopped) = (true, !is_correct);
                Ok(())
            }
            Fault::FailApply => {
                Err(Impossible("a real state machine never fails to execute a command".into()))
            }
        }
    }

    /// Truncates the log on disk after `end`, without the node's knowledge.
    fn truncate_log(&mut self, end: Option<LogId>) -> Outcome {
        let Some(end) = end else { return Ok(()) };
        self.running()?.cut_after(end.index).map_err(|error| Impossible(error.to_string()))
    }

    /// Makes a write fail. A correct host stops; one with the bug ignores the error.
    fn fail_write(&mut self, is_correct: bool, effects: &mut Effects) -> Outcome {
        if self.writing().is_empty() {
            return Err(Impossible(format!("{} has nothing to write", self.id)));
        }
        if !is_correct {
            self.finish_write(DiskWrite::Skipped, effects)?;
            return self.finish_automatic_writes(effects);
        }
        self.running()?.disk().inject_fault(1, raftlab_node::disk::Fault::Error);
        self.finish_write(DiskWrite::Done, effects)
    }

    /// Crashes and restarts the server. `keep` of the waiting writes survive. In a real log they are one record, so
    /// either all survive or none.
    fn crash(&mut self, keep: usize, effects: &mut Effects) -> Outcome {
        let late = std::mem::take(&mut self.unsynced);
        effects.interrupted = !late.is_empty();
        let of = late.len() + self.writing().len();
        if 0 < keep && keep < of {
            let why = "a real log stores them as one record";
            return Err(Impossible(format!("a crash cannot keep {keep} of {of} writes: {why}")));
        }
        if 0 < keep {
            let writes: Vec<Write> = late.iter().filter_map(|write| written_part(self.bug, write)).collect();
            let written = self.running()?.write(&writes);
            written.map_err(|error| Impossible(error.to_string()))?;
            let mut unconfirmed = Effects::default();
            self.finish_write(DiskWrite::Done, &mut unconfirmed)?;
            effects.written.extend(writes.into_iter().chain(unconfirmed.written));
            effects.interrupted = true;
        }
        let disk = self.stop_process(effects)?;
        self.restart(disk, effects)
    }

    /// Stops the process. If writes are waiting, it stops in the middle of them: they are written but not synced, so
    /// none survives.
    fn stop_process(&mut self, effects: &mut Effects) -> Result<MemoryDisk, Impossible> {
        effects.interrupted |= !self.writing().is_empty();
        let id = self.id;
        let mut host = self.host.take().ok_or_else(|| Impossible(format!("{id} has stopped")))?;
        host.begin();
        Ok(host.crash(1, || false))
    }

    fn restart(&mut self, disk: MemoryDisk, effects: &mut Effects) -> Outcome {
        self.view.applied = Index(0);
        self.view.clock.due = 0;
        self.change_settings();
        self.start(disk, effects)
    }

    /// Flips a bit in the last record of the log, which was already synced.
    fn flip_bit(&mut self, effects: &mut Effects) -> Outcome {
        let disk = self.stop_process(effects)?;
        let io = |error: std::io::Error| Impossible(error.to_string());
        let mut names = disk.names().map_err(io)?.into_iter();
        let name = names.rfind(|name| segment_number(name).is_some()).unwrap_or_default();
        let damaged = disk.with_changed_file(&name, |bytes| {
            if let Some(last) = bytes.iter_mut().rev().find(|byte| **byte != u8::MAX) {
                *last ^= 1 << 7;
            }
        });
        self.restart(damaged, effects)
    }
}
