//! Main loop of the core thread, the only thread that touches the Raft state.
//!
//! The [`Replica`] contains the Raft core, the core's `Driver`, and the key-value store. It does no I/O, and only says what is to
//! be done. The *endpoint* knows the addresses of the other servers, and turns messages into datagrams. For example, a vote
//! takes this way onto UDP:
//!
//! 1. A `RequestVote` arrives, and `handle` steps the replica with it. The core grants the vote (`election.rs`), and returns a
//!    write for the disk and a `VoteReply`. The driver keeps that reply until the write is done.
//! 2. `carry_out` gets the write from the replica, in a batch, and hands it to the disk.
//! 3. The disk has synced the batch. The replica is stepped with that confirmation, and the driver releases the reply.
//! 4. `carry_out` now finds the reply among the replica's messages, and `endpoint.send` makes a datagram of it.
//! 5. The port's `send_through_link` encodes the datagram, and calls `send_to` on the UDP socket (`transport.rs`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::thread;
use std::time::{Duration, Instant};

use raftlab_api::hold::{HeldDocument, Step};
use raftlab_core::{Batch, Input as CoreInput, Span, Time, Timer};
use raftlab_replica::faults::chaos::Fault;
use raftlab_replica::faults::clock::{Clock, TRUE_RATE_PPM};
use raftlab_replica::faults::hold::Hold;
use raftlab_replica::replica::{Output, Replica, ReplicaInput, RequestId};
use raftlab_replica::telemetry::journal::Journal;
use raftlab_replica::telemetry::status::Status;
use tracing::trace_span;

use super::disk_thread::{self, Log};
use super::inbox::{Disconnected, Inbox};
use super::shared::Shared;
use super::snapshot_threads::SnapshotThreads;
use super::transport::Port;
use super::{Describe, EndError, Input, Respond};

/// Maximum time to wait for inputs. The published status is updated at least this often, which shows that the thread
/// is not stuck.
const WAIT_MAX: Duration = Duration::from_millis(50);

/// Minimum time between two updates of the published status. Changes of the role, term, leader or membership are
/// published at once.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(1);

/// Maximum time for a hand-over before a stop, however long the election timeout is. Supervisors do not wait much longer.
const HAND_OVER_MAX: Span = Span(2_000_000);

/// Choice of the thread that writes the log to disk.
#[derive(Debug)]
pub enum Disk {
    /// The core thread, which waits for each write.
    Inline(Box<Log>),
    /// The disk thread.
    Thread(SyncSender<Batch>),
}

/// State of the core thread.
pub struct Core {
    replica: Replica,
    disk: Disk,
    snapshots: SnapshotThreads,
    port: Arc<Port>,
    /// Journal in which all inputs of the core are recorded. `None` without `--record`.
    journal: Option<Journal>,
    shared: Arc<Shared>,
    clock: Clock,
    clients: BTreeMap<RequestId, Respond>,
    /// Id of the latest request.
    request_id: u64,
    published_at: Option<Instant>,
    /// Real time at which the server stops even if its hand-over has not ended. `None` until it is asked to stop.
    stops_at: Option<Time>,
    /// The messages that have arrived, if the server is held.
    hold: Option<Hold>,
    /// Those who wait for a description of the held server after this turn, each with the refusal of their step.
    observers: Vec<(Describe, Option<String>)>,
}

impl Core {
    /// Returns the state of a core thread that has not run yet.
    pub fn new(
        replica: Replica,
        disk: Disk,
        snapshots: SnapshotThreads,
        port: Arc<Port>,
        journal: Option<Journal>,
        hold: Option<Hold>,
    ) -> Core {
        Core {
            replica,
            disk,
            snapshots,
            shared: Arc::clone(&port.shared),
            port,
            journal,
            clock: Clock::default(),
            clients: BTreeMap::new(),
            request_id: 0,
            published_at: None,
            stops_at: None,
            hold,
            observers: Vec::new(),
        }
    }

    /// Runs until another thread stops the server, or an error occurs.
    pub fn run(mut self, mut inbox: Inbox) -> Result<(), EndError> {
        let ended = self.run_loop(&mut inbox);

        // Requests that still wait may take effect or not, so their clients get no reply.
        self.clients.clear();
        self.shared.stop_all();
        if let Disk::Inline(log) = &mut self.disk {
            disk_thread::save_before_exit(log, &self.shared);
        }

        // After any other error, the journal gets no end record: the stop was not clean.
        let is_clean_stop = matches!(ended, Ok(()) | Err(EndError::Amnesia(_)));
        if let Some(journal) = self.journal.take()
            && is_clean_stop
        {
            let closed = journal.close().map_err(EndError::Journal);
            return ended.and(closed);
        }
        ended
    }

    fn run_loop(&mut self, inbox: &mut Inbox) -> Result<(), EndError> {
        let mut inputs = Vec::new();
        loop {
            // Step the core with all inputs that wait, so that they share one write and one round of messages.
            if let Err(Disconnected) = inbox.receive(self.wait_time(), &mut inputs) {
                return Ok(());
            }
            self.port
                .with_endpoint(&mut inputs, |endpoint, now, effects| {
                    endpoint.wake(now, effects);
                });
            for input in inputs.drain(..) {
                if matches!(input, Input::Stop) {
                    return Ok(());
                }
                self.handle(input)?;
            }

            if self.hold.is_none() {
                let local = self.now();
                self.shared
                    .endpoint()
                    .wake_replica(&mut self.replica, local, self.shared.now());
            }
            self.carry_out()?;
            self.port.send_with(|endpoint, now, effects| {
                endpoint.finish_turn(&self.replica, now, effects)
            })?;
            self.publish_if_due();
            self.describe_held();

            if let Some(deadline) = self.stops_at
                && (!self.replica.is_handing_over() || deadline <= self.shared.now())
            {
                return Ok(());
            }
        }
    }

    /// Carries out the replica's output: replies to clients, messages to peers, a batch of writes to the log, and jobs
    /// for the snapshot threads.
    ///
    /// The journal, if inputs are recorded, is flushed first: nothing may leave the server before the inputs that
    /// caused it are in the journal.
    fn carry_out(&mut self) -> Result<(), EndError> {
        let mut has_written = false;
        loop {
            let Output {
                messages,
                replies,
                mut batch,
                jobs,
            } = self.replica.output();
            if let Some(journal) = &mut self.journal {
                journal.flush().map_err(EndError::Journal)?;
            }

            for (request_id, reply) in replies {
                if let Some(respond) = self.clients.remove(&request_id) {
                    respond(reply);
                }
            }

            // The disk thread gets its batch first, so that it writes while the messages are on their way.
            if let Disk::Thread(batches) = &self.disk
                && let Some(batch) = batch.take()
            {
                // Ignore a failure to send: the disk thread is gone only after an error that it has already reported.
                let _ = batches.send(batch);
            }
            for (to, message) in messages {
                self.port
                    .send_with(|endpoint, now, effects| endpoint.send(to, message, now, effects));
            }
            for job in jobs {
                self.snapshots.submit(job);
            }

            // Without a disk thread, this thread writes the batch itself. The finished write can release more messages,
            // replies and writes, so the loop then runs again.
            let (Disk::Inline(log), Some(batch)) = (&mut self.disk, batch) else {
                break;
            };
            let confirmation = disk_thread::write(log, batch, &self.shared)?;
            self.step(ReplicaInput::Core(confirmation));
            has_written = true;
        }

        // Without a disk thread, this thread must also check that the files still exist, save what peers have announced
        // about their own logs, and prepare the next log segment. That can sync the disk, so it comes last, and no
        // reply has to wait for it.
        if let Disk::Inline(log) = &mut self.disk {
            log.check_files()?;
            disk_thread::save_if_due(log, &self.shared)?;
            if has_written {
                disk_thread::prepare(log, &self.shared)?;
            }
        }
        Ok(())
    }

    fn now(&self) -> Time {
        self.clock.now(self.shared.now())
    }

    /// Returns the time until the replica or the endpoint has something to do.
    fn wait_time(&self) -> Duration {
        let now = self.shared.now();
        let endpoint = self.shared.endpoint();
        let are_timers_running =
            self.hold.is_none() && endpoint.guard.waits_for_leader(now).is_none();

        let replica_due = self.replica.next_due().filter(|_| are_timers_running);
        let until = |due: Time| Span(due.0.saturating_sub(now.0));
        let spans = [
            replica_due.and_then(|due| self.clock.until(due, now)),
            endpoint.next_due().map(until),
            self.stops_at.map(until),
        ];
        let waits = spans
            .into_iter()
            .flatten()
            .map(|span| Duration::from_micros(span.0));
        waits.fold(WAIT_MAX, Duration::min)
    }

    /// Passes an input from another thread on to the replica, or carries it out if it is an injected fault or a request
    /// to stop. An error ends the server.
    fn handle(&mut self, input: Input) -> Result<(), EndError> {
        let raft = self.replica.raft();
        let span = trace_span!(
            "input",
            kind = input.kind(),
            term = raft.term().0,
            index = raft.log().last().index.0
        );
        let _entered = span.enter();

        match input {
            Input::Written(confirmation) => self.step(ReplicaInput::Core(confirmation?)),
            Input::Message(from, message) => match &mut self.hold {
                Some(hold) => hold.keep(from, message),
                None => self.step(ReplicaInput::Core(CoreInput::Receive { from, message })),
            },
            // The reply comes with a later output, so keep the callback under a new id until then.
            Input::Request(request, respond) => {
                if let Some(hold) = &mut self.hold {
                    hold.note_request(&request);
                }
                self.request_id += 1;
                let id = RequestId(self.request_id);
                self.clients.insert(id, respond);
                self.step(ReplicaInput::Request(id, request));
            }
            // A peer has proved that this server has lost writes which it had synced, so running on would be unsafe.
            Input::Amnesia(proof) => return Err(EndError::Amnesia(proof)),
            Input::Snapshot(done) => self.step(ReplicaInput::Snapshot(done?)),
            Input::Pause(span) => {
                self.shared.fired.increment(Fault::Pause);
                thread::sleep(span);
            }
            Input::ElectionTimeout => {
                self.step(ReplicaInput::Core(CoreInput::Timeout(Timer::Election)));
            }
            Input::Step(step, describe) => {
                let refusal = step.and_then(|step| self.take_held_step(&step).err());
                self.observers.push((describe, refusal));
            }
            Input::Release => self.hold = None,
            Input::Clock { rate_ppm, jump_us } => self.adjust_clock(rate_ppm, jump_us),
            // Before an orderly stop, a leader hands its leadership over to another voter. `run_loop` stops when that
            // has ended, or at this deadline. A repeated request does not extend the deadline.
            Input::HandOverAndStop => {
                let patience = self.replica.timing().election().min(HAND_OVER_MAX);
                self.stops_at
                    .get_or_insert(self.shared.now().after(patience));
                self.replica.prepare_stop(self.now());
            }
            // `Wake` only interrupts the wait for inputs, and `run_loop` handles `Stop` itself.
            Input::Wake | Input::Stop => {}
        }
        Ok(())
    }

    fn step(&mut self, input: ReplicaInput) {
        self.replica.step(self.now(), input);
    }

    /// Takes a step if the server is held. The error says why it is not possible now.
    fn take_held_step(&mut self, step: &Step) -> Result<(), String> {
        if let Some(hold) = &self.hold {
            let input = hold.input(step, self.replica.raft())?;
            self.step(ReplicaInput::Core(input));
        }
        Ok(())
    }

    /// Describes a held server to those who have asked for that in this turn.
    fn describe_held(&mut self) {
        for (describe, refusal) in self.observers.drain(..) {
            if let Some(hold) = &self.hold {
                let held = hold.document(&self.replica, &self.shared.endpoint());
                describe(HeldDocument { refusal, ..held });
            }
        }
    }

    fn adjust_clock(&mut self, rate_ppm: Option<u64>, jump_us: i64) {
        let real = self.shared.now();
        if let Some(rate_ppm) = rate_ppm {
            self.clock.set_rate(rate_ppm, real);
        }
        if jump_us != 0 {
            self.clock.jump(jump_us, real);
            self.shared.fired.increment(Fault::ClockJump);
        }
    }

    /// Publishes the status if it changed or is due.
    fn publish_if_due(&mut self) {
        if self.clock.rate_ppm() != TRUE_RATE_PPM {
            self.shared.fired.increment(Fault::ClockRate);
        }

        let before = self.shared.status();
        let is_time = self
            .published_at
            .is_none_or(|last| last.elapsed() >= PUBLISH_INTERVAL);
        if is_time || before.is_outdated(&self.replica) {
            self.shared.set_timers(self.now().0);
            self.shared.publish(Status::of(&self.replica));
            self.published_at = Some(Instant::now());
        }
    }
}
