//! A complete server without its process: core, state machine, timers, and waiting clients.
//!
//! The host passes in [`NodeInput`]s and carries out the [`Output`]. A host is a process with sockets and threads, or a
//! simulator.
//!
//! The host also runs the disk. Whenever the disk is free, the host takes a [batch](Node::batch), writes it, and
//! reports it as [finished](Node::finish).
//!
//! # Replies to clients
//!
//! Every request gets exactly one reply.
//!
//! | request | reply | when |
//! |---|---|---|
//! | command | its outcome | this server has applied its entry |
//! | command | not executed, and never will be | this server has applied an entry of a later term, but not this one |
//! | read | the value | the state machine contains every write that was acknowledged before the read |
//! | both | the current leader, if known | this server is not the leader, or lost leadership before it answered a read |
//! | both | busy | too many requests are waiting |
//! | both | unknown | [`WAIT_MAX`] has passed, or a snapshot covers the command |
//!
//! If an entry is truncated, its client gets no reply yet, because a later leader may still commit the entry. A client
//! that does not know the outcome of its command sends it again, in the same session and with the same number.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use raftlab_core::{
    Answer, Change, Config, Durable, Entry, Ignored, Index, Input, LogId, Membership, Message, NodeId, Raft,
    ReadAt, ReadId, Refusal, Snapshot, Span, Standing, Time, Timer,
};

use crate::kv::{Applied, Bytes, Command, MemberChange, Pair, RestoreError, Store};
use crate::peers::Address;
use crate::replica::{Batch, DiskIo, Observer, Replica, StateMachineInput, StepOutput, Written};
use crate::timers::{Timers, Timing};

/// Maximum time until a client gets a reply. Without this limit, clients of a disconnected leader could wait without
/// end.
pub const WAIT_MAX: Span = Span(60_000_000);

/// Maximum number of uncommitted entries of a leader, and of reads that wait until it has confirmed its leadership.
///
/// Above this limit, clients get [`Reply::Busy`]. Otherwise a disconnected leader would fill its disk and its memory.
pub const UNCOMMITTED_MAX: u64 = 16_384;

/// Server that is driven by a host.
#[derive(Debug)]
pub struct Node {
    replica: Replica,
    store: Store,
    timers: Timers,
    /// Clients that wait for a command or a membership change, by its entry. After a server has lost leadership and won
    /// it again, several clients may wait at one index, in different terms.
    proposals: BTreeMap<LogId, Waiter>,
    /// Clients that wait for a read, with the key.
    reads: BTreeMap<ReadId, (Waiter, Bytes)>,
    /// Id of the latest read.
    last_read: u64,
    snapshots: Snapshots,
    counters: Counters,
    /// Effects of the current call, which it returns to the host.
    output: Output,
}

/// Waiting client.
#[derive(Clone, Copy, Debug)]
struct Waiter {
    request_id: RequestId,
    since: Time,
}

impl Waiter {
    fn has_timed_out(self, now: Time) -> bool {
        self.since.after(WAIT_MAX) <= now
    }
}

/// Policy and state of snapshots.
#[derive(Clone, Copy, Debug)]
struct Snapshots {
    /// Number of entries between snapshots; 0 disables snapshots.
    entries: u64,
    /// True if a snapshot is being encoded.
    in_progress: bool,
}

/// Settings of a server, in addition to the core's [`Config`].
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Durations of the timers.
    pub timing: Timing,
    /// Seed for random election timeouts. It must differ between servers and between restarts.
    pub seed: u64,
    /// Behavior of a leader while its disk writes.
    pub disk_io: DiskIo,
    /// Number of entries between snapshots; 0 disables snapshots.
    pub snapshot_entries: u64,
}

/// Identifier of a client request, chosen by the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// Input of a server, except for timers and its disk.
#[derive(Clone, Debug)]
pub enum NodeInput {
    /// A message arrived.
    Receive {
        /// Sender.
        from: NodeId,
        /// Message.
        message: Message,
    },
    /// A client sent a request.
    Request(RequestId, Request),
    /// The host has encoded the store from [`Output::snapshot`].
    Snapshot {
        /// Last entry included in the snapshot.
        through: Index,
        /// Encoded store.
        state: Arc<[u8]>,
    },
}

/// Request of a client.
#[derive(Clone, Debug)]
pub enum Request {
    /// Executes a command.
    Execute(Command),
    /// Reads a key, linearizably (dissertation 6.4).
    Get(Bytes),
    /// Reads a key from this server's state machine. The value may be stale.
    GetStale(Bytes),
    /// Returns a copy of the whole store. The copy shares memory with the store.
    Export,
    /// Changes the membership.
    Change(Change),
    /// Adds a server with these addresses as a learner.
    Add(NodeId, Address),
    /// Transfers leadership to the named server.
    Transfer(NodeId),
}

/// Reply to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The command or membership change was committed and applied. Contains its log position, and its outcome.
    Done(LogId, Applied),
    /// Value of the key, if it exists.
    Value(Option<Pair>),
    /// Copy of the store.
    Store(Box<Store>),
    /// Leadership is being transferred to the named server. A request for a transfer has succeeded, or found one in
    /// progress. Any other request had no effect.
    Transferring(NodeId),
    /// The request had no effect, because this server is not the leader. Contains the leader, if known.
    NotLeader(Option<NodeId>),
    /// The membership change was refused, and had no effect.
    Refused(Refusal),
    /// The server was not added, because a removed server had its name.
    WasRemoved(NodeId),
    /// The transfer had no effect, because its target is not another voter.
    NoPeer(NodeId),
    /// The command was not executed, and never will be: another entry was committed instead.
    Replaced,
    /// The request had no effect, because too many requests are waiting.
    Busy,
    /// The outcome is unknown: a snapshot covers the entry, or [`WAIT_MAX`] has passed.
    Unknown,
}

/// Effects that the host must carry out.
#[derive(Debug, Default)]
#[must_use = "the host must send the messages and replies"]
pub struct Output {
    /// Messages to send.
    pub messages: Vec<(NodeId, Message)>,
    /// Replies to clients.
    pub replies: Vec<(RequestId, Reply)>,
    /// Store to encode as a snapshot, to be returned as [`NodeInput::Snapshot`].
    pub snapshot: Option<Store>,
}

/// Counters since the server started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Entries applied to the state machine.
    pub applied: u64,
    /// Commands and membership changes that this server has appended for its clients.
    pub proposed: u64,
    /// Proposals that were replaced by another leader's entries.
    pub replaced: u64,
    /// Reads answered.
    pub reads: u64,
    /// Reads refused because this server had lost leadership.
    pub reads_refused: u64,
    /// Snapshots taken by this server.
    pub snapshots_taken: u64,
    /// Snapshots that were received from a leader, and installed.
    pub snapshots_installed: u64,
    /// Received snapshot chunks that this server did not use.
    pub chunks_ignored: u64,
    /// Uncommitted entries removed because they conflicted with a leader's log (§5.3).
    pub truncated: u64,
}

impl Node {
    /// Starts a server from the contents of its disk. `store` is the initial state of the state machine, unless the
    /// disk contains a snapshot. `observer` sees every step of the core.
    ///
    /// # Errors
    ///
    /// Returns an error if the snapshot on disk does not contain a valid store.
    pub fn recover(
        config: Config,
        durable: Durable,
        store: Store,
        settings: Settings,
        now: Time,
        observer: Option<Box<dyn Observer>>,
    ) -> Result<(Node, Output), RestoreError> {
        let (replica, step_output) = Replica::recover(config, durable, settings.disk_io, observer);
        let mut node = Node {
            replica,
            store,
            timers: Timers::new(settings.timing, settings.seed),
            proposals: BTreeMap::new(),
            reads: BTreeMap::new(),
            last_read: 0,
            snapshots: Snapshots { entries: settings.snapshot_entries, in_progress: false },
            counters: Counters::default(),
            output: Output::default(),
        };
        node.handle(now, step_output)?;
        // The snapshot on its own disk was loaded, not installed.
        node.counters.snapshots_installed = 0;
        let output = mem::take(&mut node.output);
        Ok((node, output))
    }

    /// Returns the core, with the effects that wait for the disk.
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Returns the state machine.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Returns the durations of the timers.
    pub fn timing(&self) -> Timing {
        self.timers.timing()
    }

    /// Returns the counters since the server started.
    pub fn counters(&self) -> Counters {
        self.counters
    }

    /// Returns the number of clients that wait for a command or a membership change.
    pub fn proposals(&self) -> usize {
        self.proposals.len()
    }

    /// Returns the number of clients that wait for a read.
    pub fn reads(&self) -> usize {
        self.reads.len()
    }

    /// Processes an event. `now` is the time on the server's clock. Read it after the event has arrived.
    ///
    /// # Errors
    ///
    /// Returns an error if a leader's snapshot does not contain a valid store. Then the leader runs another version.
    pub fn step(&mut self, now: Time, event: NodeInput) -> Result<Output, RestoreError> {
        match event {
            NodeInput::Receive { from, message } => self.step_core(now, Input::Receive { from, message })?,
            NodeInput::Request(id, request) => self.request(now, id, request)?,
            NodeInput::Snapshot { through, state } => {
                self.snapshots.in_progress = false;
                let step_output = self.replica.step(now, Input::Compact { through, state });
                self.counters.snapshots_taken +=
                    u64::from(matches!(step_output.answer, Some(Answer::Compacted(_))));
                self.handle(now, step_output)?;
            }
        }
        Ok(mem::take(&mut self.output))
    }

    /// Makes a running timer due now. Returns whether it was running.
    pub fn expire(&mut self, timer: Timer, now: Time) -> bool {
        self.replica.raft().timers().contains(&timer) && self.timers.expire(timer, now)
    }

    /// Fires all due timers, and replies to clients that have waited for [`WAIT_MAX`].
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`step`](Node::step).
    pub fn wake(&mut self, now: Time) -> Result<Output, RestoreError> {
        while let Some(timer) = self.timers.pop(now, self.replica.raft().timers()) {
            self.step_core(now, Input::Timeout(timer))?;
        }
        self.answer_timed_out(now);
        Ok(mem::take(&mut self.output))
    }

    /// Returns when the next timer is due on the server's clock.
    pub fn next_wake(&self) -> Option<Time> {
        self.timers.next(self.replica.raft().timers())
    }

    /// Returns the next batch to write, if there is one and the disk is free.
    pub fn batch(&mut self) -> Option<Batch> {
        self.replica.batch()
    }

    /// Processes the confirmation that a batch is on disk.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`step`](Node::step).
    pub fn finish(&mut self, now: Time, written: Written) -> Result<Output, RestoreError> {
        let step_output = self.replica.finish(now, written);
        self.handle(now, step_output)?;
        Ok(mem::take(&mut self.output))
    }

    fn request(&mut self, now: Time, id: RequestId, request: Request) -> Result<(), RestoreError> {
        let reply = match request {
            Request::GetStale(key) => self.value(&key),
            Request::Export => Reply::Store(Box::new(self.store.clone())),
            Request::Execute(_) | Request::Get(_) if self.backlog() >= UNCOMMITTED_MAX => Reply::Busy,
            Request::Get(key) => return self.read(now, id, key),
            Request::Execute(command) => return self.ask(now, id, Input::Propose(command.encode())),
            Request::Change(change) => return self.change(now, id, change, None),
            Request::Add(server, at) => return self.change(now, id, Change::AddLearner(server), Some(at)),
            Request::Transfer(to) => return self.ask(now, id, Input::Transfer(to)),
        };
        self.output.replies.push((id, reply));
        Ok(())
    }

    fn step_core(&mut self, now: Time, input: Input) -> Result<(), RestoreError> {
        let step_output = self.replica.step(now, input);
        self.handle(now, step_output)
    }

    /// Changes the membership. `address` belongs to the server that is added, if any. Appends nothing unless the whole
    /// change is allowed.
    fn change(
        &mut self,
        now: Time,
        request_id: RequestId,
        change: Change,
        address: Option<Address>,
    ) -> Result<(), RestoreError> {
        match self.prepare_change(&change, address) {
            Ok(Some(prepared)) => self.step_core(now, Input::Propose(Command::Prepare(prepared).encode()))?,
            Ok(None) => {}
            Err(refusal) => {
                self.output.replies.push((request_id, refusal));
                return Ok(());
            }
        }
        self.ask(now, request_id, Input::Reconfigure(change))
    }

    /// Returns what the store must record of a change, or the reply that refuses it. Returns `None` if the core will
    /// refuse the change.
    ///
    /// The name of a removed server is never used again. A late acknowledgement from the old server would count for the
    /// new one, and the leader would never send it these entries (raft-rs#571).
    fn prepare_change(
        &self,
        change: &Change,
        address: Option<Address>,
    ) -> Result<Option<MemberChange>, Reply> {
        let raft = self.replica.raft();
        let Ok(next) = raft.check_change(change) else { return Ok(None) };
        let (log, applied) = (raft.log(), self.store.applied().index);
        // The previous change is committed, but the store may not know yet which server it removed.
        if log.membership_at_or_below(log.last().index).is_some_and(|(at, _)| at > applied) {
            return Err(Reply::Busy);
        }
        let only_in = |one: &Membership, other: &Membership| {
            one.servers().find(|server| other.standing(*server) == Standing::NonMember)
        };
        match only_in(&next, raft.membership()) {
            Some(added) if self.store.is_removed(added) => Err(Reply::WasRemoved(added)),
            Some(added) => Ok(address.map(|address| MemberChange::Add(added, address))),
            None => Ok(only_in(raft.membership(), &next).map(MemberChange::Remove)),
        }
    }

    /// Passes a client's request to the core. Replies at once, or stores the client until its entry is applied.
    fn ask(&mut self, now: Time, request_id: RequestId, input: Input) -> Result<(), RestoreError> {
        let step_output = self.replica.step(now, input);
        let reply = match step_output.answer {
            Some(Answer::Proposed(id)) => {
                self.counters.proposed += 1;
                self.proposals.insert(id, Waiter { request_id, since: now });
                None
            }
            Some(Answer::NotLeader { leader }) => Some(Reply::NotLeader(leader)),
            Some(Answer::Transferring { to }) => Some(Reply::Transferring(to)),
            Some(Answer::NotAnotherVoter(server)) => Some(Reply::NoPeer(server)),
            Some(Answer::Refused(refusal)) => Some(Reply::Refused(refusal)),
            Some(Answer::Reading | Answer::Compacted(_) | Answer::NotCompacted { .. }) | None => None,
        };
        self.output.replies.extend(reply.map(|reply| (request_id, reply)));
        self.handle(now, step_output)
    }

    fn read(&mut self, now: Time, request_id: RequestId, key: Bytes) -> Result<(), RestoreError> {
        self.last_read += 1;
        let id = ReadId(self.last_read);
        let step_output = self.replica.step(now, Input::Read(id));
        match step_output.answer {
            Some(Answer::NotLeader { leader }) => {
                self.output.replies.push((request_id, Reply::NotLeader(leader)));
            }
            // In the read mode `log`, reads are refused during a leadership transfer. Redirect to the successor.
            Some(Answer::Transferring { to }) => {
                self.output.replies.push((request_id, Reply::NotLeader(Some(to))));
            }
            _ => _ = self.reads.insert(id, (Waiter { request_id, since: now }, key)),
        }
        self.handle(now, step_output)
    }

    /// Carries out a step's effects on timers and the state machine, and adds messages and replies to the output.
    fn handle(&mut self, now: Time, step_output: StepOutput) -> Result<(), RestoreError> {
        let promise = self.replica.raft().promise();
        for timer in step_output.restart {
            self.timers.restart(timer, promise, now);
        }
        self.output.messages.extend(step_output.messages);
        self.counters.truncated += step_output.truncated;
        self.counters.chunks_ignored +=
            u64::from(step_output.ignored.is_some_and(|why| !matches!(why, Ignored::OtherTerm(_))));
        for input in step_output.for_state_machine {
            match input {
                StateMachineInput::Restored(snapshot) => self.restore(&snapshot)?,
                StateMachineInput::Committed(entries) => {
                    for entry in &entries {
                        self.apply(entry);
                    }
                }
                StateMachineInput::Readable(reads) => {
                    for read in reads {
                        self.answer(read);
                    }
                }
            }
        }
        let leader = self.replica.raft().leader();
        for (waiter, _) in step_output.refused.iter().filter_map(|id| self.reads.remove(id)) {
            self.counters.reads_refused += 1;
            self.output.replies.push((waiter.request_id, Reply::NotLeader(leader)));
        }
        if self.output.snapshot.is_none() {
            self.output.snapshot = self.begin_snapshot();
        }
        Ok(())
    }

    fn apply(&mut self, entry: &Entry) {
        let outcome = self.store.apply(entry);
        self.counters.applied += 1;
        let proposer = self.proposals.remove(&entry.id);
        let replaced = self.take_proposals_up_to(entry.id);
        self.counters.replaced += replaced.len() as u64;
        self.output.replies.extend(replaced.into_values().map(|waiter| (waiter.request_id, Reply::Replaced)));
        self.output
            .replies
            .extend(proposer.map(|waiter| (waiter.request_id, Reply::Done(entry.id, outcome))));
    }

    /// Removes and returns the waiting proposals whose outcome is known now that `last` is committed: those from an
    /// earlier term, and those from the same term up to its index.
    ///
    /// Each of them is either in the log before `last`, or can never be committed: any log with both entries has them
    /// in this order (§5.4.1).
    fn take_proposals_up_to(&mut self, last: LogId) -> BTreeMap<LogId, Waiter> {
        if self.proposals.first_key_value().is_none_or(|(first, _)| *first > last) {
            return BTreeMap::new();
        }
        let later = self.proposals.split_off(&LogId::new(last.term, last.index.next()));
        mem::replace(&mut self.proposals, later)
    }

    /// Replies to the clients that have waited for [`WAIT_MAX`]. They come first in the maps, because ids increase with
    /// time.
    fn answer_timed_out(&mut self, now: Time) {
        let proposals = std::iter::from_fn(|| {
            let first = self.proposals.first_entry()?;
            first.get().has_timed_out(now).then(|| first.remove())
        });
        let reads = std::iter::from_fn(|| {
            let first = self.reads.first_entry()?;
            first.get().0.has_timed_out(now).then(|| first.remove().0)
        });
        self.output.replies.extend(proposals.chain(reads).map(|waiter| (waiter.request_id, Reply::Unknown)));
    }

    /// Returns the number of this leader's uncommitted entries or of its unconfirmed reads, whichever is higher.
    /// Returns 0 if this server is not the leader.
    fn backlog(&self) -> u64 {
        let raft = self.replica.raft();
        let Some(reads) = raft.reads() else { return 0 };
        let entries = raft.log().entries();
        let own = entries.len() - entries.partition_point(|entry| entry.id.term < raft.term());
        let uncommitted = raft.log().last().index.0 - raft.commit().0;
        uncommitted.min(own as u64).max(reads.waiting.len() as u64)
    }

    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), RestoreError> {
        self.store = Store::restore(&snapshot.state)?;
        self.counters.snapshots_installed += 1;
        let covered = self.take_proposals_up_to(snapshot.last);
        self.output.replies.extend(covered.into_values().map(|waiter| (waiter.request_id, Reply::Unknown)));
        Ok(())
    }

    fn answer(&mut self, read: ReadAt) {
        debug_assert!(
            self.store.applied().index >= read.index,
            "all entries that a read must reflect are applied before it"
        );
        if let Some((waiter, key)) = self.reads.remove(&read.id) {
            self.counters.reads += 1;
            self.output.replies.push((waiter.request_id, self.value(&key)));
        }
    }

    fn value(&self, key: &Bytes) -> Reply {
        Reply::Value(self.store.get(&key.0).cloned())
    }

    /// Returns a clone of the store if it is time for a snapshot.
    ///
    /// A leader does not replace a snapshot that it is still sending to a follower. But a follower that never receives
    /// all of it must not block compaction, so after four times the usual number of entries the leader takes a new
    /// snapshot anyway.
    fn begin_snapshot(&mut self) -> Option<Store> {
        let Snapshots { entries, in_progress } = self.snapshots;
        let (raft, applied) = (self.replica.raft(), self.store.applied().index);
        let grown = applied.0.saturating_sub(raft.log().base().index.0);
        let is_time = entries > 0 && grown >= entries && !in_progress;
        if !is_time
            || is_sending_snapshot(raft) && grown < entries.saturating_mul(4)
            || !raft.can_compact(applied)
        {
            return None;
        }
        self.snapshots.in_progress = true;
        Some(self.store.clone())
    }
}

/// Returns whether this server is a leader with a follower that needs its snapshot.
fn is_sending_snapshot(raft: &Raft) -> bool {
    let base = raft.log().base().index;
    raft.peers().any(|peer| raft.progress(peer).is_some_and(|progress| progress.next_index <= base))
}
