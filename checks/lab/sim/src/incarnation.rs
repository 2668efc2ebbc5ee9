//! One incarnation of a server's process: its inbox, its core, and the write in progress.

mod claims;
mod peers;

use std::collections::VecDeque;
use std::mem;
use std::ops::ControlFlow;
use std::sync::Arc;

use raftlab_api::chaos::DiskFault;
use raftlab_api::event::EventKind;
use raftlab_common::micros;
use raftlab_core::{
    Body, ChunkToSend, Compaction, Index, Input as CoreInput, LogId, Message, Raft, ServerId,
    Snapshot, Span, Time, Write,
};
use raftlab_replica::faults::chaos::{Fault, FaultCounters};
use raftlab_replica::faults::clock::Clock;
use raftlab_replica::faults::hold::Hold;
use raftlab_replica::network::endpoint::{Datagram, Effects};
use raftlab_replica::network::wire::Codec;
use raftlab_replica::replica::{Output, PendingWork, ReplicaInput, Reply, Request};
use raftlab_replica::storage::amnesia::Amnesia;
use raftlab_replica::storage::disk::MemoryDisk;
use raftlab_replica::storage::snapshots::{self, Done, Job, SnapshotInput};
use raftlab_replica::storage::wal::snapshot_name;
use raftlab_replica::store::Store;
use raftlab_replica::telemetry::status::Status;
use raftlab_replica::telemetry::syncs::SyncDurations;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

pub use self::peers::Arrived;
use crate::buggify::{
    AIMED_SNAPSHOT, Buggify, LATE_TURN, NO_ROOM_FOR_CHUNK, NO_ROOM_FOR_SNAPSHOT, SLOW_APPLY,
    SLOW_CHUNK, SLOW_LOAD, SLOW_SNAPSHOT, TEST_CUT_IN_APPEND, TEST_CUT_IN_REMOVAL,
    TEST_CUT_IN_SNAPSHOT, coin_flip,
};
use crate::client::ClientId;
use crate::contacts::Contacts;
use crate::host::{EndError, Host, size_of_entries};
use crate::host_bugs::{Flaw, HostBugs};
use crate::moments::{self, Moment};
use crate::pending_requests::{PendingRequests, operation_name};
use crate::physics::Durations;
use crate::violation::Violation;

/// Maximum number of inputs that wait for a core, as in a real process.
const INBOX_MAX: usize = 8192;

/// The part of a server that is lost when its process ends.
#[derive(Debug)]
pub struct Incarnation {
    /// Replica, log and disk.
    pub host: Host,
    /// Time at which the process started, on the simulator's clock, not the server's own.
    pub began: Time,
    /// Encoder and decoder of its datagrams.
    pub codec: Codec,
    /// Datagrams that wait in the socket while the process is paused.
    socket: Vec<Arrived>,
    /// Effects of the endpoint that are not carried out yet.
    effects: Effects,
    /// True if a host bug lets the datagrams of members bypass the guard against lost data.
    pub trusts_members: bool,
    /// The messages that have arrived, if the server is held.
    pub hold: Option<Hold>,
    inbox: VecDeque<Input>,
    pending_requests: PendingRequests,
    contacts: Contacts,
    /// Time on the server's clock from which its leader and its readiness are checked again.
    claims_due: Time,
    /// True if the process has begun a transfer of its snapshot after a fault damaged that file.
    has_begun_damaged_transfer: bool,
    /// End of the current pause, if the process is paused.
    pub paused_until: Option<Time>,
    writing: Option<Writing>,
    /// Time at which all chunks that have arrived are stored.
    chunks_stored_at: Time,
    /// Time until which the state machine applies nothing.
    applies_from: Time,
    /// Store whose snapshot is being taken, until the replica has heard of the result.
    snapshotted_store: Option<Store>,
    /// Last entry of the latest snapshot that the server has begun to take.
    last_snapshot_index: Index,
    /// Number of entries after which a snapshot is due, if that is what decides.
    snapshot_count: Option<u64>,
    /// True if the server takes snapshots at all.
    compacts: bool,
    /// What the server was doing with snapshots after its last turn.
    snapshot_work: Vec<&'static str>,
    /// True time at which the simulation will next check the timers. `None` if no check is scheduled.
    pub wake_at: Option<Time>,
    /// Status after the last event.
    status: Status,
    bugs: Arc<dyn HostBugs>,
    /// Time on the server's own clock at the last call of `turn`. A host bug uses it in place of the current time.
    last_clock_reading: Time,
    /// Set only by a host bug that replaces entries in two writes.
    torn_window: Option<TornWindow>,
    /// Output of the current turn.
    out: Outgoing,
}

/// An input for the core.
#[derive(Debug)]
pub enum Input {
    /// Input for the replica.
    Replica(ReplicaInput),
    /// Message that a host bug checked on arrival and then postponed, with its sender.
    Deferred(ServerId, Message),
    /// Rest of a job on snapshot files.
    Job(Job),
    /// Proof that this server has lost data.
    Amnesia(Amnesia),
    /// Request of a client: the client, the id of this attempt, and the request.
    Request(ClientId, u64, Request),
}

/// A write in progress.
#[derive(Clone, Copy, Debug)]
struct Writing {
    is_done: bool,
    stalls: bool,
}

/// The time between the two writes with which a host bug replaces entries.
#[derive(Clone, Copy, Debug)]
struct TornWindow {
    until: Time,
    /// A crash in this time loses all entries after this index.
    kept: Index,
}

/// The current condition of the disk.
#[derive(Debug)]
pub struct DiskCondition<'a> {
    /// Injected faults.
    pub fault: DiskFault,
    /// Counters of how often each fault took effect.
    pub fired: &'a FaultCounters,
    /// Durations of syncs.
    pub syncs: &'a SyncDurations,
    /// Durations of writes in this simulation, without faults.
    pub physics: &'a Durations,
}

/// The output of one [`turn`](Incarnation::turn), which the simulation carries out.
#[derive(Debug, Default)]
pub struct Outgoing {
    /// Datagrams to other servers.
    pub datagrams: Vec<Datagram>,
    /// Number of log entries, and of KiB of snapshots, in the messages that were sent.
    pub payload: u64,
    /// Rare moments that the server has reached.
    pub moments: Vec<Moment>,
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
    /// Names of the API's operations that the replica has handled, one for each request.
    pub operations: Vec<&'static str>,
    /// Last entry of a received snapshot that did not match its checksum.
    pub rejected_snapshot: Option<LogId>,
    /// Things that the server did, and must not do.
    pub violations: Vec<Violation>,
}

impl Incarnation {
    /// Starts an incarnation. `now` is the true time, `local` the reading of the
    /// server's clock.
    pub fn begin(
        host: Host,
        codec: Codec,
        compaction: Option<Compaction>,
        now: Time,
        local: Time,
        bugs: Arc<dyn HostBugs>,
    ) -> Incarnation {
        let snapshot_count = match compaction {
            Some(Compaction::Entries(count)) => Some(count),
            _ => None,
        };

        Incarnation {
            status: Status::of(&host.replica),
            host: host.with_host_bugs(Arc::clone(&bugs)),
            began: now,
            codec,
            socket: Vec::new(),
            effects: Effects::default(),
            trusts_members: false,
            hold: None,
            inbox: VecDeque::new(),
            pending_requests: PendingRequests::default(),
            contacts: Contacts::default(),
            claims_due: local,
            has_begun_damaged_transfer: false,
            paused_until: None,
            writing: None,
            chunks_stored_at: now,
            applies_from: now,
            snapshotted_store: None,
            last_snapshot_index: Index(0),
            snapshot_count,
            compacts: compaction.is_some(),
            snapshot_work: Vec::new(),
            wake_at: None,
            bugs,
            last_clock_reading: local,
            torn_window: None,
            out: Outgoing::default(),
        }
    }

    /// Returns the number of waiting clients and inputs.
    pub fn waiting(&self) -> usize {
        self.pending_requests.waiting() + self.inbox.len()
    }

    /// Returns the length of every queue of the replica and its host, and every count of work in progress.
    pub fn pending_work(&self) -> Vec<PendingWork> {
        let mut work = self.host.replica.pending_work();
        work.extend([
            (
                "requests without a reply",
                self.pending_requests.waiting() as u64,
            ),
            ("inputs in the inbox", self.inbox.len() as u64),
            (
                "files that it does not need",
                self.host.unneeded_files().len() as u64,
            ),
            ("writes in progress", self.host.writing().len() as u64),
            (
                "snapshots that are being taken",
                u64::from(self.snapshotted_store.is_some()),
            ),
        ]);
        work
    }

    /// Adds an input to the inbox.
    ///
    /// # Errors
    ///
    /// Returns the input if the inbox is full.
    #[expect(clippy::result_large_err, reason = "the input is only handed back")]
    pub fn enqueue(&mut self, input: Input) -> Result<(), Input> {
        // In a real process, the thread of a job waits until there is room, so an input from a job is never refused.
        let is_from_job = matches!(
            input,
            Input::Replica(ReplicaInput::Snapshot(_)) | Input::Job(_)
        );
        if self.inbox.len() >= INBOX_MAX && !is_from_job {
            return Err(input);
        }
        self.inbox.push_back(input);
        Ok(())
    }

    /// Marks the write in progress as finished.
    pub fn finish_write(&mut self) {
        if let Some(writing) = &mut self.writing {
            writing.is_done = true;
        }
    }

    /// Clears the stall of the write in progress. Returns whether there was one.
    pub(crate) fn end_stall(&mut self) -> bool {
        self.writing
            .as_mut()
            .is_some_and(|writing| mem::take(&mut writing.stalls))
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
        // Draw the rare events that delay a server: its thread is held up, which acts as a short pause, or its state
        // machine falls behind. A paused server does nothing.
        let buggify = disk.physics.buggify;
        if self.paused_until.is_none() {
            let delay = buggify.draw(LATE_TURN, now, rng);
            self.paused_until = delay.map(|delay| now.after(delay));
        }
        if let Some(delay) = buggify.draw(SLOW_APPLY, now, rng) {
            self.applies_from = self.applies_from.max(now.after(delay));
        }
        if self.paused_until.is_some() {
            return Outgoing::default();
        }

        // A server may have started with a small limit on the size of its log. Lift the limit once the server leads.
        // Otherwise it would rightly refuse all writes whenever its disk is too full for a snapshot.
        if self.host.replica.raft().is_leader() {
            self.host.replica.lift_log_limit();
        }

        // A host with this bug reads the clock before it waits for input, so it works with the time of its last turn.
        let previous_reading = mem::replace(&mut self.last_clock_reading, local);
        let believed_time = if self.bugs.has(Flaw::ReadsClockTooEarly) {
            previous_reading
        } else {
            local
        };

        // An error ends the process. The caller still gets whatever the turn has produced until then.
        let processed = self.process(now, believed_time, disk, rng);
        self.out.ended = processed.and_then(|()| self.follow_up(now, local)).err();
        self.out.violations.append(&mut self.host.violations);
        self.take_datagrams();
        mem::take(&mut self.out)
    }

    /// Passes on what a turn has changed, to the endpoint and to the user.
    fn follow_up(&mut self, now: Time, local: Time) -> Result<(), EndError> {
        if self.takes_input() {
            let Host {
                endpoint, replica, ..
            } = &mut self.host;
            endpoint.finish_turn(replica, now, &mut self.effects)?;
        }

        let is_writing = self.snapshotted_store.is_some();
        let work = moments::work(&self.host.replica, local, is_writing);
        let work_before = mem::replace(&mut self.snapshot_work, work);
        if self.status.is_outdated(&self.host.replica) {
            let before = mem::replace(&mut self.status, Status::of(&self.host.replica));
            self.out.events = before.changes(&self.status);
            self.out.moments =
                moments::reached(&self.out.events, &work_before, &self.snapshot_work);
        }
        Ok(())
    }

    /// Returns the rare moments that a crash would reach now.
    pub(crate) fn moments_of_crash(&self) -> impl Iterator<Item = Moment> {
        let event = moments::CRASH;
        self.snapshot_work
            .iter()
            .map(move |work| Moment { work, event })
    }

    /// Does what the main loop of a real process does in one round.
    fn process(
        &mut self,
        now: Time,
        local: Time,
        disk: &DiskCondition<'_>,
        rng: &mut ChaCha8Rng,
    ) -> Result<(), EndError> {
        // Confirm a finished write first: with `DiskIo::Inline`, the replica takes no other input until then.
        if self.writing.take_if(|writing| writing.is_done).is_some() {
            disk.syncs.end(now);
            self.confirm_write(now, local, disk.physics.buggify, rng)?;
        }

        self.read_socket(now, disk.physics.buggify, rng);
        while self.takes_input()
            && let Some(input) = self.inbox.pop_front()
        {
            self.provoke_snapshot_race(&input, now, disk.physics.buggify, rng);
            if let Some(input) = self.apply_host_bugs(input, now, || disk.write_time(rng))? {
                self.handle_input(input, now, local, disk.physics, rng)?;
            }
        }

        // A server that is held, or blocked by such an inline write, fires no timers, so it cannot be blamed for an
        // overdue reply.
        let is_awake = self.takes_input() && self.hold.is_none();
        if is_awake {
            self.fire_timers(now, local);
        }
        self.drain_output(now, local, disk, rng)?;

        if is_awake {
            self.check_no_reply_is_overdue(local);
        }
        self.check_snapshot_is_begun();

        // Peers announce their synced writes, so that a peer that later loses data can be recognized. The simulator
        // gives the saving of these announcements no duration, so a slow or stalled disk could not delay it. It is
        // therefore put off until the disk is idle and has no faults.
        if self.writing.is_none() && disk.fault == DiskFault::default() {
            self.host.save_if_due(now)?;
        }
        Ok(())
    }

    /// Now and then, begins a snapshot just before an input that could disturb it.
    fn provoke_snapshot_race(
        &mut self,
        input: &Input,
        now: Time,
        buggify: Buggify,
        rng: &mut ChaCha8Rng,
    ) {
        if let Input::Replica(ReplicaInput::Core(CoreInput::Receive { message, .. })) = input
            && self.compacts
            && moments::is_disturbing(self.host.replica.raft(), message)
            && buggify.happens(AIMED_SNAPSHOT, now, rng)
        {
            self.host.replica.take_snapshot();
        }
    }

    /// Carries out the write whose time has passed, and confirms it to the core. Now and then, tests recovery on the way.
    fn confirm_write(
        &mut self,
        now: Time,
        local: Time,
        buggify: Buggify,
        rng: &mut ChaCha8Rng,
    ) -> Result<(), EndError> {
        let test_cut = if !self.host.removes_entries() {
            TEST_CUT_IN_APPEND
        } else if self.snapshotted_store.is_some() {
            TEST_CUT_IN_SNAPSHOT
        } else {
            TEST_CUT_IN_REMOVAL
        };
        if buggify.happens(test_cut, now, rng) {
            // Draw the operation before which the power fails, from 1 to 16. An append has only two operations and a
            // checkpoint up to a dozen, so the random shift favours the early ones.
            let operation = 1 + u64::from((rng.next_u32() % 16) >> (rng.next_u32() % 4));
            self.host
                .finish_with_test_cut(local, operation, || coin_flip(rng))?;
        } else {
            self.host.finish(local)?;
        }
        if now < buggify.until && self.host.is_segment_full() {
            self.host.test_power_cut(|| coin_flip(rng));
        }

        self.pending_requests.note_commits(self.host.replica.raft());
        self.host.prepare()
    }

    /// Lets the replica do whatever is due.
    fn fire_timers(&mut self, now: Time, local: Time) {
        let Host {
            endpoint, replica, ..
        } = &mut self.host;
        let last_before = replica.raft().log().last();
        endpoint.wake_replica(replica, local, now);
        self.pending_requests
            .note_change(last_before, replica.raft(), local);

        if endpoint.guard.waits_for_leader(now).is_none() {
            self.contacts.note_awake(local);
            self.host.audit_health(local);
        }
    }

    /// Carries out the replica's output, and starts its next write if the disk is idle.
    fn drain_output(
        &mut self,
        now: Time,
        local: Time,
        disk: &DiskCondition<'_>,
        rng: &mut ChaCha8Rng,
    ) -> Result<(), EndError> {
        loop {
            let applied_max = if now < self.applies_from {
                0
            } else {
                self.host.replica.limits().applied_at_once
            };
            let mut output = self.host.output(applied_max);
            self.answer_clients(&mut output, local);
            self.carry_out(output, now, disk.physics, rng)?;

            // The host has a batch of writes that it wants on disk. The simulated disk may be working on it already.
            let writes = self.host.writing();
            let is_disk_busy = self.writing.is_some();
            if is_disk_busy || writes.is_empty() {
                return Ok(());
            }
            if !self.bugs.skips_sync(self.host.replica.raft(), writes) {
                self.start_write(now, disk, rng);
                return Ok(());
            }
            // The host bug confirms the write at once, which may release more output.
            self.host.finish_unsynced(local)?;
        }
    }

    /// Decides how long the disk needs for the host's batch.
    fn start_write(&mut self, now: Time, disk: &DiskCondition<'_>, rng: &mut ChaCha8Rng) {
        let bytes = self.host.writing().iter().map(size_of_write).sum();
        let transfer = disk.physics.disk_bandwidth.time_for(bytes);
        let sync = disk.start_write(rng);
        self.out.disk = sync.map(|sync| Span(sync.0.saturating_add(transfer.0)));
        disk.syncs.begin(now);
        self.writing = Some(Writing {
            is_done: false,
            stalls: sync.is_none(),
        });
    }

    /// Checks that no client has waited for longer than the replica may let it wait.
    fn check_no_reply_is_overdue(&mut self, local: Time) {
        let replica = &self.host.replica;
        if self.pending_requests.is_any_overdue(replica, local) {
            let id = replica.raft().id();
            let message =
                format!("{id} lets a client wait for longer than its limit, without a reply");
            self.out.violations.push(Violation::Reply(message));
        }
    }

    /// Checks that the replica has begun a snapshot if one is due.
    fn check_snapshot_is_begun(&mut self) {
        let replica = &self.host.replica;
        let raft = replica.raft();
        let id = raft.id();

        // A snapshot may wait for the previous one, for the state machine, or for a follower that still needs the old one.
        let applied = replica.store().applied().index;
        let base = raft.log().base().index;
        let is_idle = self.snapshotted_store.is_none() && replica.next_due() != Some(Time(0));
        let waits_for_follower = raft
            .all_progress()
            .any(|(_, progress)| progress.match_index < base);
        if let Some(count) = self.snapshot_count
            && is_idle
            && !waits_for_follower
            && raft.can_compact(applied)
        {
            let covered = self.last_snapshot_index.max(base);
            let entries = applied.0.saturating_sub(covered.0);
            if entries > count {
                let message = format!(
                    "{id} takes no snapshot, although it has applied {entries} entries since the last"
                );
                self.out.violations.push(Violation::Snapshot(message));
            }
        }
    }

    /// Handles one input from the inbox. Returns an error if the process must end.
    fn handle_input(
        &mut self,
        input: Input,
        now: Time,
        local: Time,
        physics: &Durations,
        rng: &mut ChaCha8Rng,
    ) -> Result<(), EndError> {
        match input {
            Input::Replica(event) => {
                // The copy of the store is kept only while the server is taking a snapshot of it.
                if ends_own_snapshot(&event) {
                    self.snapshotted_store = None;
                }
                self.step(local, event);
            }
            Input::Deferred(from, message) => self.step(local, receive(from, message)),
            Input::Request(client, attempt, ask) => {
                if let Some(hold) = &mut self.hold {
                    hold.note_request(&ask);
                }
                let replica = &self.host.replica;
                let operation = operation_name(&ask, replica.raft());
                self.out.operations.push(operation);

                // Note the server's state before the replica sees the request, so that the reply can be checked later.
                let id = self
                    .pending_requests
                    .open(client, attempt, ask.clone(), replica, local);
                self.step(local, ReplicaInput::Request(id, ask));
            }
            Input::Job(job) => self.run_job(job, now, physics, rng)?,
            // This server has lost data, so the process ends. Save the refusal to run, so that it outlasts a restart.
            Input::Amnesia(proof) => {
                self.host.save_refusal();
                return Err(proof.into());
            }
        }
        Ok(())
    }

    /// Lets the host's deliberate bugs act on an input before it is handled. Without bugs, returns the input unchanged.
    ///
    /// Returns `None` if a bug postpones the input, and an error if a bug ends the process early. `write_time` draws
    /// the duration of a disk write, which is how long a postponement or a [`TornWindow`] lasts.
    fn apply_host_bugs(
        &mut self,
        mut input: Input,
        now: Time,
        mut write_time: impl FnMut() -> Span,
    ) -> Result<Option<Input>, Amnesia> {
        let raft = self.host.replica.raft();
        match input {
            Input::Replica(ReplicaInput::Core(CoreInput::Receive {
                from,
                ref mut message,
            })) => {
                self.bugs.corrupt_message(raft, message);
                if self.bugs.postpones(raft, from, message) {
                    let postponed = Input::Deferred(from, message.clone());
                    self.out.deferred.push((write_time(), postponed));
                    return Ok(None);
                }
                // With this bug, a crash between the two writes loses entries. Note which ones, and until when.
                if self.bugs.has(Flaw::ReplacesEntriesInTwoWrites) {
                    self.torn_window = replaced_after(raft, message).map(|kept| TornWindow {
                        until: now.after(write_time()),
                        kept,
                    });
                }
            }
            // A message that was postponed above comes back. The host acts on it without checking it again.
            Input::Deferred(_, ref mut message) => self.bugs.skip_check(raft, message),
            Input::Request(_, _, ref mut ask) => self.bugs.corrupt_request(ask),
            // The process ends before `handle_input` can save the refusal to run.
            Input::Amnesia(proof) if self.bugs.has(Flaw::ForgetsRefusal) => return Err(proof),
            _ => {}
        }
        Ok(Some(input))
    }

    /// Passes an event to the core, and then the messages that a host bug injects.
    fn step(&mut self, local: Time, event: ReplicaInput) {
        self.note_contact(local, &event);

        // A bug that injects messages needs the received message, and the core as it was before. The step consumes the
        // one and changes the other, so copy both.
        let before_message = match &event {
            ReplicaInput::Core(CoreInput::Receive { from, message })
                if self.bugs.injects_messages() =>
            {
                Some((self.host.replica.raft().clone(), *from, message.clone()))
            }
            _ => None,
        };
        let request = match event {
            ReplicaInput::Request(id, _) => Some(id),
            _ => None,
        };

        self.host.step(local, event);
        if let Some(id) = request {
            self.pending_requests
                .note_entry(id, self.host.replica.raft());
        }
        self.pending_requests.note_commits(self.host.replica.raft());

        let Some((before, from, message)) = before_message else {
            return;
        };
        let after = self.host.replica.raft();
        for (from, message) in self.bugs.inject_messages(&before, after, from, &message) {
            let injected = receive(from, message);
            self.note_contact(local, &injected);
            self.host.step(local, injected);
        }
    }

    /// Takes the replies out of an output, checks them, and sends them.
    fn answer_clients(&mut self, output: &mut Output, local: Time) {
        let replica = &self.host.replica;
        self.pending_requests.note_commits(replica.raft());

        for (request_id, reply) in output.replies.drain(..) {
            let Some(pending) = self.pending_requests.close(request_id) else {
                let message = format!("{} answered a request twice", replica.raft().id());
                self.out.violations.push(Violation::Reply(message));
                continue;
            };
            if let Err(message) = pending.check(&reply, replica, local) {
                self.out.violations.push(Violation::Reply(message));
            }
            self.out
                .replies
                .push((pending.client, pending.attempt, reply));
        }
    }

    /// Carries out the messages and the jobs of an output.
    fn carry_out(
        &mut self,
        output: Output,
        now: Time,
        physics: &Durations,
        rng: &mut ChaCha8Rng,
    ) -> Result<(), EndError> {
        let Output { messages, jobs, .. } = output;
        for (to, message) in messages {
            self.send(to, message, now);
        }
        for job in jobs {
            self.run_job(job, now, physics, rng)?;
        }
        Ok(())
    }

    /// Runs one step of a job on snapshot files. The step changes the files at once. Its result, or the rest of the
    /// job, comes back as an input only after the time that the step would take.
    fn run_job(
        &mut self,
        job: Job,
        now: Time,
        physics: &Durations,
        rng: &mut ChaCha8Rng,
    ) -> Result<(), EndError> {
        // The step consumes the job, so note first what is needed afterwards.
        let mut received_bytes = None;
        let mut chunk_to_send = None;
        match &job {
            Job::Receive(chunk, _) => received_bytes = Some(chunk.data.len() as u64),
            Job::Send(chunk) => chunk_to_send = Some(chunk.clone()),
            Job::Take(store) => {
                self.last_snapshot_index = store.applied().index;
                self.snapshotted_store = Some(store.clone());
            }
            _ => {}
        }

        // Choose the rare events that can hit this kind of job. The last chunk of a snapshot also loads the store.
        let (slow_step, full_disk) = match job {
            Job::Receive(_, Some(_)) => (SLOW_LOAD, NO_ROOM_FOR_CHUNK),
            Job::Receive(_, None) => (SLOW_CHUNK, NO_ROOM_FOR_CHUNK),
            _ => (SLOW_SNAPSHOT, NO_ROOM_FOR_SNAPSHOT),
        };

        // Now and then, the disk is full for just this step.
        let buggify = physics.buggify;
        self.host
            .disk()
            .set_full(buggify.happens(full_disk, now, rng));
        let result = self.host.snapshots.step(job);
        self.host.disk().set_full(false);

        // A step that ends with nothing or with a message is complete here. Any other leaves an input for later.
        let (mut took, input) = match result? {
            // Such a job may have removed files. Now and then, test that the server could recover from a power cut now.
            ControlFlow::Break(Done::Nothing) => {
                if buggify.happens(TEST_CUT_IN_REMOVAL, now, rng) {
                    self.host.test_power_cut(|| coin_flip(rng));
                }
                return Ok(());
            }
            ControlFlow::Break(Done::Message(to, message)) => {
                if let Some(chunk) = &chunk_to_send {
                    self.check_sent_chunk(chunk);
                }
                self.send(to, message, now);
                return Ok(());
            }
            ControlFlow::Break(Done::Input(input)) => {
                self.check_job_result(&input);
                (Span(0), Input::Replica(ReplicaInput::Snapshot(input)))
            }
            ControlFlow::Continue(rest) => (step_duration(&rest, physics, rng), Input::Job(rest)),
        };
        if let Some(delay) = buggify.draw(slow_step, now, rng) {
            took.0 += delay.0;
        }

        // Chunks are stored one after another, so this one has to wait for those that arrived before it.
        if let Some(bytes) = received_bytes {
            let begins = self.chunks_stored_at.max(now);
            let transfer = physics.disk_bandwidth.time_for(bytes);
            self.chunks_stored_at = begins.after(took).after(transfer);
            took = Span(self.chunks_stored_at.0 - now.0);
        }
        self.out.deferred.push((took, input));
        Ok(())
    }

    /// Checks a snapshot that the server has taken, or notes one that it has rejected.
    fn check_job_result(&mut self, result: &SnapshotInput) {
        match result {
            SnapshotInput::Finished(
                CoreInput::Compact {
                    length, reference, ..
                },
                _,
            ) => self.check_restorable(*length, reference),
            SnapshotInput::Damaged(chunk) => self.out.rejected_snapshot = Some(chunk.last),
            _ => {}
        }
    }

    /// Checks that the server completes no transfer of a snapshot that was already damaged when the transfer began.
    fn check_sent_chunk(&mut self, chunk: &ChunkToSend) {
        let ChunkToSend {
            to,
            snapshot,
            offset,
            length,
            ..
        } = chunk;
        let Some(damaged) = &self.host.damaged_snapshot else {
            return;
        };
        if *damaged != snapshot_name(snapshot.last) || *length == 0 {
            return;
        }

        self.has_begun_damaged_transfer |= *offset == 0;
        if self.has_begun_damaged_transfer && offset + length == snapshot.length {
            let id = self.host.replica.raft().id();
            let message = format!(
                "{id} sent its damaged snapshot up to {} to {to}, without noticing",
                snapshot.last
            );
            self.out.violations.push(Violation::Snapshot(message));
        }
    }

    /// Checks that the snapshot that was just taken contains the whole store.
    fn check_restorable(&mut self, length: u64, reference: &Arc<[u8]>) {
        let Some(store) = &self.snapshotted_store else {
            return;
        };
        let id = self.host.replica.raft().id();
        let last = store.applied();
        let snapshot = Snapshot {
            last,
            membership: Arc::default(),
            length,
            reference: Arc::clone(reference),
        };
        let restored = snapshots::load(self.host.disk(), Some(&snapshot));
        if !restored.is_ok_and(|restored| restored == *store) {
            let message = format!("the snapshot of {id} at {last} does not restore its store");
            self.out.violations.push(Violation::Snapshot(message));
        }

        // The new file may have replaced a damaged one.
        self.host
            .damaged_snapshot
            .take_if(|name| *name == snapshot_name(last));
    }

    fn takes_input(&self) -> bool {
        self.host.replica.driver().accepts_input()
    }

    /// Returns the true time of the server's next work: a timer fires, or a delayed state machine applies entries again.
    pub(crate) fn next_wake(&self, clock: &Clock, now: Time) -> Option<Time> {
        if !self.takes_input() {
            return None;
        }
        let replica = &self.host.replica;

        // The replica is due at once as long as it has entries to apply.
        let has_backlog = replica.next_due() == Some(Time(0));
        let applies_at = has_backlog.then_some(self.applies_from.max(now));
        let timer_due = replica.driver().next_due();
        let until_timer = timer_due.and_then(|due| clock.until(due, now));
        let timer_at = until_timer.map(|span| now.after(span));

        let endpoint = &self.host.endpoint;
        let timer_at = timer_at.max(endpoint.guard.waits_for_leader(now));
        let timer_at = timer_at.filter(|_| self.hold.is_none());
        let repairs_at = endpoint.next_due().map(|due| due.max(now));
        [timer_at, applies_at, repairs_at]
            .into_iter()
            .flatten()
            .min()
    }

    /// Returns the index after which a crash loses all entries now, if a host bug is replacing them in two writes.
    fn torn_after(&self, now: Time) -> Option<Index> {
        if !self.bugs.has(Flaw::ReplacesEntriesInTwoWrites) {
            return None;
        }
        if let Some(kept) = self.host.replaces() {
            return Some(kept);
        }
        // The bug also rewrites entries that the log has already, although the core asks for no write then.
        let window = self.torn_window?;
        (now <= window.until && self.writing.is_none()).then_some(window.kept)
    }

    /// Ends the process. Returns the disk, and the clients that still wait, each with its attempt. If the process is
    /// killed, `killed_after` is the number of disk operations of the write in progress that still take effect. With
    /// `None`, the process stops in an orderly way, and finishes that write.
    pub fn end(
        mut self,
        now: Time,
        killed_after: Option<u64>,
    ) -> (MemoryDisk, Vec<(ClientId, u64)>) {
        if killed_after.is_some()
            && let Some(kept) = self.torn_after(now)
        {
            self.host.tear(kept);
        }
        let disk = match killed_after {
            Some(operations) => self.host.kill(operations),
            None => self.host.stop(),
        };

        let asked = self.inbox.into_iter().filter_map(|input| match input {
            Input::Request(client, attempt, _) => Some((client, attempt)),
            Input::Replica(_) | Input::Job(_) | Input::Deferred(..) | Input::Amnesia(_) => None,
        });
        (
            disk,
            self.pending_requests.into_clients().chain(asked).collect(),
        )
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
        let slow = self
            .fault
            .delay(f64::from(rng.next_u32()) / f64::from(u32::MAX));
        Span(took.0.saturating_add(micros(slow)))
    }
}

/// Returns whether an event tells the replica that its own snapshot was taken, or was given up.
fn ends_own_snapshot(event: &ReplicaInput) -> bool {
    matches!(
        event,
        ReplicaInput::Snapshot(
            SnapshotInput::Finished(CoreInput::Compact { .. }, _) | SnapshotInput::DiskFull(None)
        )
    )
}

fn receive(from: ServerId, message: Message) -> ReplicaInput {
    ReplicaInput::Core(CoreInput::Receive { from, message })
}

/// Draws the duration of the step that a job has just taken, given the `rest` of the job. If only the publication is
/// left, that step has written the snapshot, and takes longer by the time for its bytes.
fn step_duration(rest: &Job, physics: &Durations, rng: &mut ChaCha8Rng) -> Span {
    let written_bytes = match rest {
        Job::Publish(_, summary) => summary.length,
        _ => 0,
    };
    let transfer = physics.disk_bandwidth.time_for(written_bytes);
    Span(physics.snapshot.draw(rng).0 + transfer.0)
}

/// Returns the approximate number of bytes that a write adds to the log.
fn size_of_write(write: &Write) -> u64 {
    match write {
        Write::Log { entries, .. } => size_of_entries(entries),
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
