//! Main loop of the core thread, the only thread that touches the Raft state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::SyncSender;
use std::thread;
use std::time::{Duration, Instant};

use raftlab_core::{Batch, Input as CoreInput, Time, Timer};
use raftlab_replica::chaos::Fault;
use raftlab_replica::clock::{Clock, TRUE_RATE_PPM};
use raftlab_replica::event::EventKind;
use raftlab_replica::journal::Journal;
use raftlab_replica::peers::Peers;
use raftlab_replica::replica::{Output, Replica, ReplicaInput, RequestId};
use raftlab_replica::status::Status;
use tracing::trace_span;

use super::disk_thread::{self, Log};
use super::inbox::{Disconnected, Inbox};
use super::quota::DiskShare;
use super::shared::Shared;
use super::snapshot_threads::SnapshotThreads;
use super::transport::Port;
use super::{EndError, Input, Respond};

/// Maximum time to wait for inputs. The published status is updated at least this often, which shows that the thread
/// is not stuck.
const WAIT_MAX: Duration = Duration::from_millis(50);

/// Minimum time between two updates of the published status. Changes of the role, term, leader or membership are
/// published at once.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(1);

/// Choice of the thread that writes the log to disk.
#[derive(Debug)]
pub enum Disk {
    /// The core thread, which waits for each write.
    OwnThread(Box<Log>),
    /// The disk thread.
    Thread(SyncSender<Batch>),
}

/// State of the core thread.
pub struct Core {
    replica: Replica,
    disk: Disk,
    share: DiskShare,
    snapshots: SnapshotThreads,
    port: Arc<Port>,
    /// Buffer in which datagrams are encoded.
    datagram: Vec<u8>,
    /// Journal in which all inputs of the core are recorded. `None` without `--record`.
    journal: Option<Journal>,
    shared: Arc<Shared>,
    clock: Clock,
    clients: BTreeMap<RequestId, Respond>,
    /// Id of the latest request.
    request_id: u64,
    /// Addresses from the log that the transport already knows.
    logged: Peers,
    /// Real time at which all members were last greeted.
    announced_at: Time,
    published_at: Option<Instant>,
}

impl Core {
    /// Returns the state of a core thread that has not run yet.
    pub fn new(
        replica: Replica,
        disk: Disk,
        share: DiskShare,
        snapshots: SnapshotThreads,
        port: Arc<Port>,
        journal: Option<Journal>,
    ) -> Core {
        Core {
            replica,
            disk,
            share,
            snapshots,
            shared: Arc::clone(&port.shared),
            port,
            datagram: Vec::new(),
            journal,
            clock: Clock::default(),
            clients: BTreeMap::new(),
            request_id: 0,
            logged: Peers::default(),
            announced_at: Time(0),
            published_at: None,
        }
    }

    /// Runs until another thread stops the server, or an error occurs.
    pub fn run(mut self, mut inbox: Inbox) -> Result<(), EndError> {
        let ended = self.run_loop(&mut inbox);

        // Requests that still wait may take effect or not, so their clients get no reply.
        self.clients.clear();
        self.shared.stop_all();
        if let Disk::OwnThread(wal) = &mut self.disk {
            disk_thread::save_before_exit(wal, &self.shared);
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
            for input in inputs.drain(..) {
                if matches!(input, Input::Stop) {
                    return Ok(());
                }
                self.handle(input)?;
            }

            if !self.is_waiting_for_leader() {
                self.replica.wake(self.now());
            }
            if self.replica.raft().is_leader() {
                self.replica
                    .record_addresses(self.now(), &self.port.announced());
            }

            self.carry_out()?;
            self.check_founding_id()?;
            self.greet_members();
            self.publish_if_due();
        }
    }

    /// Returns whether the timers rest, because this server may have lost its directory.
    fn is_waiting_for_leader(&self) -> bool {
        self.replica.store().founding_id().is_none()
            && self.shared.amnesia().is_waiting_for_leader(self.real())
    }

    /// Tells the guard the founding id in the store. Fails if the guard has learned another one from a peer.
    fn check_founding_id(&self) -> Result<(), EndError> {
        let Some(stored) = self.replica.store().founding_id() else {
            return Ok(());
        };
        let mut guard = self.shared.amnesia();
        guard.set_founding_id(stored);
        if guard.founding_id() == Some(stored) {
            Ok(())
        } else {
            Err(EndError::OtherCluster)
        }
    }

    /// Tells the guard who the members are, and greets those that are due.
    fn greet_members(&mut self) {
        let raft = self.replica.raft();
        if raft.is_removed() {
            return;
        }

        // Messages usually take the place of greetings. But only a greeting has the address, which a member may lack.
        if self.announced_at.after(self.replica.timing().election()) <= self.real() {
            self.announced_at = self.real();
            for member in raft.peers() {
                self.port.greet(member);
            }
        }
        self.port.greet_if_due(raft.peers());
    }

    /// Carries out the replica's output. The journal is written first: nothing may leave the server before the inputs that
    /// caused it are recorded.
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
            for (to, message) in &messages {
                self.port.send(*to, message, &mut self.datagram);
            }
            for job in jobs {
                self.snapshots.submit(job);
            }

            // Without a disk thread, this thread writes the batch itself. The finished write can release more messages,
            // replies and writes, so the loop then runs again.
            let (Disk::OwnThread(wal), Some(batch)) = (&mut self.disk, batch) else {
                break;
            };
            let confirmation = disk_thread::write(wal, batch, &self.shared)?;
            self.step(ReplicaInput::Core(confirmation));
            has_written = true;
        }

        // Preparing the next segment also syncs the disk. It comes last, so that no reply has to wait for it.
        if let Disk::OwnThread(wal) = &mut self.disk {
            disk_thread::save_if_due(wal, &self.shared)?;
            if has_written {
                wal.prepare()?;
            }
        }
        Ok(())
    }

    fn now(&self) -> Time {
        self.clock.now(self.real())
    }

    /// Returns the time since the start of the process, unaffected by clock faults.
    fn real(&self) -> Time {
        Time(self.shared.micros())
    }

    fn wait_time(&self) -> Duration {
        if self.is_waiting_for_leader() {
            return WAIT_MAX;
        }

        let due = self.replica.next_due();
        match due.and_then(|due| self.clock.until(due, self.real())) {
            Some(span) => Duration::from_micros(span.0).min(WAIT_MAX),
            None => WAIT_MAX,
        }
    }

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
            Input::Message(from, message) => {
                self.step(ReplicaInput::Core(CoreInput::Receive { from, message }));
            }
            Input::Request(request, respond) => {
                self.request_id += 1;
                let id = RequestId(self.request_id);
                self.clients.insert(id, respond);
                self.step(ReplicaInput::Request(id, request));
            }
            Input::Amnesia(proof) => return Err(EndError::Amnesia(proof)),
            Input::Snapshot(done) => self.step(ReplicaInput::Snapshot(done?)),
            Input::Pause(span) => {
                self.shared.fired.increment(Fault::Pause);
                thread::sleep(span);
            }
            Input::ElectionTimeout => {
                self.step(ReplicaInput::Core(CoreInput::Timeout(Timer::Election)));
            }
            Input::Clock { rate_ppm, jump_us } => self.adjust_clock(rate_ppm, jump_us),
            Input::Stop => {}
        }
        Ok(())
    }

    fn step(&mut self, input: ReplicaInput) {
        self.replica.step(self.now(), input);
    }

    fn adjust_clock(&mut self, rate_ppm: Option<u64>, jump_us: i64) {
        let real = self.real();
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
            self.publish(&before);
        }
    }

    /// Follows what the members have announced: which of them share this server's disk, and their quotas.
    fn update_quotas(&mut self) {
        let contacts = &self.port.contacts;
        let disks: Vec<_> = self
            .replica
            .raft()
            .peers()
            .map(|member| contacts.disk_of(member))
            .collect();
        self.share.divide(&disks);
        self.replica
            .set_quotas(self.share.quota(), &contacts.quotas());
    }

    /// Publishes a new status, and emits an event for each difference from the previous status, `before`.
    fn publish(&mut self, before: &Status) {
        self.update_quotas();
        let status = Status::of(&self.replica);
        if status.peers != self.logged {
            self.logged = status.peers.clone();
            self.port
                .update_addresses(|book| book.logged = status.peers.clone());
        }

        for kind in before.changes(&status) {
            if matches!(kind, EventKind::Leader { .. }) {
                self.shared.leader_changes.fetch_add(1, Ordering::Relaxed);
            }
            self.shared.emit(status.term, kind);
        }

        self.shared.set_timers(self.now().0);
        self.shared.publish(status);
        self.published_at = Some(Instant::now());

        // Greetings tell the members this server's quota. If it has shrunk, greet them at once, because clients could
        // fill a small quota before the next regular greeting.
        if self.replica.own_quota() < before.own_quota {
            for member in self.replica.raft().peers() {
                self.port.greet(member);
            }
        }
    }
}
