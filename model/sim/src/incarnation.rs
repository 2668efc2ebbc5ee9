//! One incarnation of a server's process: its inbox, its core, and the write in progress.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use raftlab_core::{Body, Entry, Index, Input as CoreInput, Message, NodeId, Raft, Span, Time, Write};
use raftlab_node::amnesia::Amnesia;
use raftlab_node::chaos::{DiskFault, Fault, FaultCounters};
use raftlab_node::disk::MemoryDisk;
use raftlab_node::event::EventKind;
use raftlab_node::node::{NodeInput, Output, Reply, Request, RequestId};
use raftlab_node::peers::Peers;
use raftlab_node::snapshots::{Done, Job, SnapshotInput};
use raftlab_node::status::Status;
use raftlab_node::syncs::SyncDurations;
use raftlab_node::wire::Received;
use raftlab_units::micros;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::RngCore;

use crate::client::ClientId;
use crate::host::{EndError, Host};
use crate::host_bugs::HostBugs;
use crate::physics::Durations;
use crate::server::address_of;

/// Maximum number of inputs that wait for a core, as in a real process.
const INBOX_MAX: usize = 8192;

/// The part of a server that is lost when its process ends.
#[derive(Debug)]
pub struct Incarnation {
    /// Node, log and disk.
    pub host: Host,
    /// Time at which the process started, on the simulator's clock, not the server's own.
    pub began: Time,
    /// Addresses from the start of the process, and of the servers that it has heard from.
    known: Peers,
    inbox: VecDeque<Input>,
    tickets: BTreeMap<RequestId, (ClientId, u64)>,
    request_id: u64,
    /// End of the current pause, if the process is paused.
    pub paused_until: Option<Time>,
    writing: Option<Writing>,
    /// Time at which all chunks that have arrived are stored.
    chunks_stored_at: Time,
    /// True time at which the simulation will next check the timers. `None` if no check is scheduled.
    pub wake_at: Option<Time>,
    /// Status after the last event.
    status: Status,
    bugs: Arc<dyn HostBugs>,
    /// Time on the server's own clock at the last call of `turn`. A host bug uses it in place of the current time.
    sampled: Time,
    /// A deadline and an index: a crash up to the deadline loses all log entries after the index. Set only by a host
    /// bug that replaces entries in two writes.
    replaces: Option<(Time, Index)>,
    /// Output of the current turn.
    out: Outgoing,
}

/// An input for the core.
#[derive(Debug)]
pub enum Input {
    /// Input for the node.
    Node(NodeInput),
    /// Message that a host bug checked on arrival and then postponed, with its sender.
    Deferred(NodeId, Message),
    /// Proof that this server has lost data.
    Amnesia(Amnesia),
    /// Request of a client: the client, the id of this attempt, and the request.
    Request(ClientId, u64, Request),
}

/// A write in progress.
#[derive(Clone, Copy, Debug)]
struct Writing {
    since: Time,
    is_done: bool,
    stalls: bool,
}

/// The current condition of the disk.
#[derive(Debug)]
pub struct DiskCondition<'a> {
    /// Injected faults.
    pub fault: DiskFault,
    /// Counters of how often each fault took effect.
    pub fired: &'a FaultCounters,
    /// Durations of past syncs.
    pub syncs: &'a SyncDurations,
    /// Durations of writes in this simulation, without faults.
    pub physics: &'a Durations,
}

/// The output of one [`turn`](Incarnation::turn), which the simulation carries out.
#[derive(Debug, Default)]
pub struct Outgoing {
    /// Messages to other servers.
    pub messages: Vec<(NodeId, Message)>,
    /// Servers to greet, unless one of the messages goes to them.
    pub greetings: Vec<NodeId>,
    /// Responses to clients: the client, its attempt, and the response.
    pub replies: Vec<(ClientId, u64, Reply)>,
    /// Inputs that come after a delay: results of jobs, and messages that a host bug has checked and postponed.
    pub deferred: Vec<(Span, Input)>,
    /// Time until the disk finishes the write that has just started. `None` if no write has started, or the disk
    /// stalls.
    pub disk: Option<Span>,
    /// Events to show to the user, such as a new leader.
    pub events: Vec<EventKind>,
    /// Error that ended the process.
    pub ended: Option<EndError>,
}

impl Incarnation {
    /// Starts an incarnation that knows the addresses of `peers`.
    pub fn begin(
        host: Host,
        peers: Peers,
        (now, local): (Time, Time),
        bugs: Arc<dyn HostBugs>,
    ) -> Incarnation {
        Incarnation {
            status: Status::of(&host.node),
            host: host.with_host_bugs(Arc::clone(&bugs)),
            began: now,
            known: peers,
            inbox: VecDeque::new(),
            tickets: BTreeMap::new(),
            request_id: 0,
            paused_until: None,
            writing: None,
            chunks_stored_at: now,
            wake_at: None,
            bugs,
            sampled: local,
            replaces: None,
            out: Outgoing::default(),
        }
    }

    /// Returns whether the process knows the address of a server.
    pub fn knows(&self, server: NodeId) -> bool {
        self.known.get(server).is_some() || self.host.node.store().peers().get(server).is_some()
    }

    /// Returns the number of waiting clients and inputs.
    pub fn waiting(&self) -> usize {
        self.tickets.len() + self.inbox.len()
    }

    /// Adds an input to the inbox.
    ///
    /// # Errors
    ///
    /// Returns the input if the inbox is full.
    pub fn enqueue(&mut self, input: Input) -> Result<(), Input> {
        // The thread of a job waits until there is room.
        if self.inbox.len() >= INBOX_MAX && !matches!(input, Input::Node(NodeInput::Snapshot(_))) {
            return Err(input);
        }
        self.inbox.push_back(input);
        Ok(())
    }

    /// Checks the claims of a datagram. Returns the input for the core, if there is one.
    pub fn accept(
        &mut self,
        Received { from, incarnation, header, message }: Received,
        local: Time,
    ) -> Option<Input> {
        self.known.insert(from, address_of(from));
        let checked = if self.bugs.trusts_disks() {
            Ok(true)
        } else {
            self.host.amnesia.receive((from, incarnation), header.claims, local)
        };
        match checked {
            Ok(is_intact) => Some(Input::Node(receive(from, message.filter(|_| is_intact)?))),
            Err(proof) => Some(Input::Amnesia(proof)),
        }
    }

    /// Marks the write in progress as finished.
    pub fn finish_write(&mut self) {
        if let Some(writing) = &mut self.writing {
            writing.is_done = true;
        }
    }

    /// Clears the stall of the write in progress. Returns whether there was one.
    pub fn end_stall(&mut self) -> bool {
        self.writing.as_mut().is_some_and(|writing| mem::take(&mut writing.stalls))
    }

    /// Processes the inbox, fires timers, and starts the next write. `now` is the true time, `local` the reading of
    /// the server's clock.
    pub fn turn(
        &mut self,
        now: Time,
        local: Time,
        disk: &DiskCondition<'_>,
        rng: &mut ChaCha8Rng,
    ) -> Outgoing {
        if self.paused_until.is_some() {
            return Outgoing::default();
        }
        let sampled = mem::replace(&mut self.sampled, local);
        let taken = if self.bugs.reads_clock_too_early() { sampled } else { local };
        if let Err(error) = self.process((now, taken), disk, rng) {
            return Outgoing { ended: Some(error), ..mem::take(&mut self.out) };
        }
        if self.takes_input() && !self.bugs.trusts_disks() && !self.host.node.raft().is_removed() {
            self.out.greetings = self.host.amnesia.greetings(self.host.node.raft().peers(), local);
            self.out.greetings.retain(|peer| self.out.messages.iter().all(|(to, _)| to != peer));
        }
        if self.status.is_outdated(&self.host.node) {
            let before = mem::replace(&mut self.status, Status::of(&self.host.node));
            self.out.events = before.changes(&self.status);
        }
        mem::take(&mut self.out)
    }

    fn process(
        &mut self,
        (now, local): (Time, Time),
        disk: &DiskCondition<'_>,
        rng: &mut ChaCha8Rng,
    ) -> Result<(), EndError> {
        if let Some(Writing { since, .. }) = self.writing.take_if(|writing| writing.is_done) {
            disk.syncs.note(Duration::from_micros(now.0 - since.0));
            self.host.finish(local)?;
            self.host.prepare()?;
        }
        while self.takes_input() {
            let Some(input) = self.inbox.pop_front() else { break };
            if let Some(event) = self.event_for(input, now, || disk.write_time(rng))? {
                self.step(local, event);
            }
        }
        if self.takes_input() {
            self.host.node.wake(local);
        }
        loop {
            let output = self.host.output();
            self.carry_out(output, now, disk.physics, rng)?;
            let writes = self.host.writing();
            if self.writing.is_some() || writes.is_empty() {
                break;
            }
            if self.bugs.skips_sync(self.host.node.raft(), writes) {
                self.host.finish_unsynced(local)?;
                continue;
            }
            let transfer = disk.physics.disk_bandwidth.time_for(writes.iter().map(size_of_write).sum());
            self.out.disk = disk.start_write(rng).map(|sync| Span(sync.0.saturating_add(transfer.0)));
            self.writing = Some(Writing { since: now, is_done: false, stalls: self.out.disk.is_none() });
            break;
        }
        // This write takes no time here, so it waits for a disk without faults.
        if self.writing.is_none() && disk.fault == DiskFault::default() {
            self.host.save_if_due(local)?;
        }
        Ok(())
    }

    /// Returns the event that the core receives for an input, or `None` if a host bug postpones it.
    fn event_for(
        &mut self,
        input: Input,
        now: Time,
        mut write_time: impl FnMut() -> Span,
    ) -> Result<Option<NodeInput>, Amnesia> {
        let raft = self.host.node.raft();
        Ok(match input {
            Input::Amnesia(proof) => return Err(proof),
            Input::Node(NodeInput::Core(CoreInput::Receive { from, mut message })) => {
                self.bugs.corrupt_message(raft, &mut message);
                if self.bugs.postpones(raft, from, &message) {
                    self.out.deferred.push((write_time(), Input::Deferred(from, message)));
                    return Ok(None);
                }
                if self.bugs.replaces_entries_in_two_writes() {
                    self.replaces =
                        replaced_after(raft, &message).map(|behind| (now.after(write_time()), behind));
                }
                Some(receive(from, message))
            }
            Input::Node(event) => Some(event),
            Input::Deferred(from, mut message) => {
                self.bugs.skip_check(raft, &mut message);
                Some(receive(from, message))
            }
            Input::Request(client, attempt, mut ask) => {
                self.bugs.corrupt_request(&mut ask);
                self.request_id += 1;
                self.tickets.insert(RequestId(self.request_id), (client, attempt));
                Some(NodeInput::Request(RequestId(self.request_id), ask))
            }
        })
    }

    /// Passes an event to the core, and then the messages that a host bug injects.
    fn step(&mut self, local: Time, event: NodeInput) {
        let heard = match &event {
            NodeInput::Core(CoreInput::Receive { from, message }) if self.bugs.injects_messages() => {
                Some((self.host.node.raft().clone(), *from, message.clone()))
            }
            _ => None,
        };
        self.host.node.step(local, event);
        let Some((before, from, message)) = heard else { return };
        for (from, message) in self.bugs.inject_messages(&before, self.host.node.raft(), (from, &message)) {
            self.host.node.step(local, receive(from, message));
        }
    }

    /// Carries out an output. A job changes the files at once, but the node hears of it only after its duration.
    fn carry_out(
        &mut self,
        output: Output,
        now: Time,
        physics: &Durations,
        rng: &mut ChaCha8Rng,
    ) -> Result<(), EndError> {
        let Output { mut messages, replies, jobs, .. } = output;
        for (request_id, reply) in replies {
            if let Some((client, attempt)) = self.tickets.remove(&request_id) {
                self.out.replies.push((client, attempt, reply));
            }
        }
        for job in jobs {
            let chunk_bytes = if let Job::Receive(chunk, _) = &job { chunk.data.len() as u64 } else { 0 };
            let input = match self.host.snapshots.run(job)? {
                Done::Message(to, message) => {
                    messages.push((to, message));
                    continue;
                }
                Done::Input(input) => input,
                Done::Nothing => continue,
            };
            let done_at = if let SnapshotInput::Finished(CoreInput::Compact { length, .. }, _) = &input {
                now.after(physics.snapshot.draw(rng)).after(physics.disk_bandwidth.time_for(*length))
            } else {
                self.chunks_stored_at =
                    self.chunks_stored_at.max(now).after(physics.disk_bandwidth.time_for(chunk_bytes));
                self.chunks_stored_at
            };
            self.out.deferred.push((Span(done_at.0 - now.0), Input::Node(NodeInput::Snapshot(input))));
        }
        for (to, mut message) in messages {
            self.bugs.forge_message(self.host.node.raft(), &mut message);
            self.out.messages.push((to, message));
        }
        Ok(())
    }

    fn takes_input(&self) -> bool {
        self.host.node.driver().accepts_input()
    }

    /// Returns the reading of the local clock at which the next timer fires.
    pub fn next_wake(&self) -> Option<Time> {
        if self.takes_input() { self.host.node.next_due() } else { None }
    }

    /// Ends the process, and returns the disk and the waiting clients. `killed_after` is the number of disk operations
    /// of a write in progress that take effect. Without it, the process stops in an orderly way, and finishes the write.
    pub fn end(mut self, now: Time, killed_after: Option<u64>) -> (MemoryDisk, Vec<(ClientId, u64)>) {
        if killed_after.is_some() && self.bugs.replaces_entries_in_two_writes() {
            let again = self.replaces.filter(|(until, _)| now <= *until && self.writing.is_none());
            if let Some(kept) = self.host.replaces().or(again.map(|(_, behind)| behind)) {
                self.host.tear(kept);
            }
        }
        let disk =
            if let Some(operations) = killed_after { self.host.kill(operations) } else { self.host.stop() };
        let asked = self.inbox.into_iter().filter_map(|input| match input {
            Input::Request(client, attempt, _) => Some((client, attempt)),
            Input::Node(_) | Input::Deferred(..) | Input::Amnesia(_) => None,
        });
        (disk, self.tickets.into_values().chain(asked).collect())
    }
}

impl DiskCondition<'_> {
    /// Returns the duration of a write that starts now, or `None` if the disk stalls.
    fn start_write(&self, rng: &mut ChaCha8Rng) -> Option<Span> {
        if self.fault == DiskFault::default() {
            return Some(self.physics.sync.draw(rng));
        }
        if self.fault.stall {
            self.fired.increment(Fault::DiskStall);
            return None;
        }
        self.fired.increment(Fault::DiskSlow);
        Some(self.write_time(rng))
    }

    /// Returns the duration of a write, ignoring stalls.
    fn write_time(&self, rng: &mut ChaCha8Rng) -> Span {
        let took = self.physics.sync.draw(rng);
        let slow = self.fault.delay(f64::from(rng.next_u32()) / f64::from(u32::MAX));
        Span(took.0.saturating_add(micros(slow)))
    }
}

fn receive(from: NodeId, message: Message) -> NodeInput {
    NodeInput::Core(CoreInput::Receive { from, message })
}

/// Returns the approximate number of bytes that a write adds to the log.
fn size_of_write(write: &Write) -> u64 {
    match write {
        Write::Log { entries, .. } => entries.iter().map(Entry::size).sum(),
        Write::Snapshot(snapshot) => snapshot.reference.len() as u64,
        Write::Vote { .. } | Write::Promise(_) => 0,
    }
}

/// Returns the index after which `message` replaces entries of the log, or `None` if it replaces none. For a host
/// bug that first deletes everything after `prev`, and then appends.
fn replaced_after(raft: &Raft, message: &Message) -> Option<Index> {
    match &message.body {
        Body::AppendEntries { prev, entries, .. } if !entries.is_empty() => {
            let replaces = raft.log().contains(*prev) && prev.index < raft.log().last().index;
            replaces.then_some(prev.index)
        }
        _ => None,
    }
}
