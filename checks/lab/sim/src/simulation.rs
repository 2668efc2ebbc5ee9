//! The simulation: servers, links, clients and virtual time.
//!
//! `simulation/faults.rs` injects faults, and `simulation/datagrams.rs` carries messages between servers, over the wires of
//! `simulation/network.rs`.

mod datagrams;
mod faults;
mod network;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raftlab_api::event::{Event, EventKind};
use raftlab_core::{Config, LogId, ServerId, Span, Time};
use raftlab_replica::faults::hold::Hold;
use raftlab_replica::faults::queue::Queue;
use raftlab_replica::replica::Request;
use raftlab_replica::storage::wal::snapshot_name;
use raftlab_replica::telemetry::status::Status;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use self::datagrams::InFlight;
use self::network::Wire;
use crate::buggify::INTERRUPTED_START;
use crate::client::{
    AttemptResult, ClientAction, ClientId, ClientOptions, ClientRequest, Clients, FinishedRequest,
    REQUEST_TIMEOUT,
};
use crate::host::StartError;
use crate::host_bugs::{Flaw, HostBugs, NoBugs};
use crate::incarnation::{Incarnation, Input, Outgoing};
use crate::moments::Moment;
use crate::physics::Durations;
use crate::server::{JoinMode, SimulatedServer, Spec, address_at};
use crate::violation::Violation;
use crate::watch::SimulationObserver;

/// A function that changes a core's configuration before the server starts, for example to disable a rule.
pub type Shape = Box<dyn Fn(Config) -> Config + Send>;

/// A simulation. Nothing happens in it until [`run`](Simulation::run) is called.
pub struct Simulation {
    spec: Spec,
    physics: Durations,
    shape: Shape,
    bugs: Arc<dyn HostBugs>,
    /// True if a shape or bugs were set.
    has_defect: bool,
    /// True if servers give their cluster a founding id, and log their addresses.
    has_founding_ids: bool,
    /// True if servers are held from their start.
    is_held: bool,
    now: Time,
    /// A copy of `now` that observers can read.
    real: Arc<AtomicU64>,
    queue: Queue<Scheduled>,
    rng: ChaCha8Rng,
    servers: BTreeMap<ServerId, SimulatedServer>,
    /// Links between servers, by sender and receiver.
    wires: BTreeMap<(ServerId, ServerId), Wire>,
    clients: Clients,
    /// Events of the servers that the caller has not taken yet.
    reported: Vec<Event>,
    violations: Vec<Violation>,
    /// Number of requests that servers have handled, by the name of their operation.
    operations: BTreeMap<&'static str, u64>,
    /// Rare moments that servers have reached.
    moments: BTreeSet<Moment>,
    /// Names of the snapshot files that a fault has damaged, on any server.
    damaged_snapshots: BTreeSet<String>,
    watch: Box<dyn SimulationObserver>,
    fingerprint: DefaultHasher,
    events: u64,
    /// Number of log entries, and of KiB of snapshots, in all messages so far.
    payload: u64,
    work_max: u64,
}

/// An event in the queue.
#[derive(Debug)]
enum Scheduled {
    /// A datagram arrives.
    Datagram(InFlight),
    /// A timer fires, or a pause ends.
    Wakeup { server: ServerId, incarnation: u64 },
    /// The disk finishes a write.
    DiskFinished { server: ServerId, incarnation: u64 },
    /// A job on snapshot files ends, or a server acts on a message that a host bug has postponed.
    Input {
        server: ServerId,
        incarnation: u64,
        input: Box<Input>,
    },
    /// A client's request arrives at a server.
    Request {
        server: ServerId,
        client: ClientId,
        attempt: u64,
        ask: Request,
    },
    /// The result of an attempt arrives at a client.
    Result {
        client: ClientId,
        attempt: u64,
        result: AttemptResult,
    },
    /// A client's backoff ends.
    BackoffEnds { client: ClientId, attempt: u64 },
}

impl Simulation {
    /// Creates a simulation without servers.
    pub fn new(
        seed: u64,
        spec: Spec,
        physics: Durations,
        watch: Box<dyn SimulationObserver>,
    ) -> Simulation {
        Simulation {
            spec,
            physics,
            shape: Box::new(|config| config),
            bugs: Arc::new(NoBugs),
            has_defect: false,
            has_founding_ids: false,
            is_held: false,
            now: Time(0),
            real: Arc::default(),
            queue: Queue::default(),
            rng: ChaCha8Rng::seed_from_u64(seed),
            servers: BTreeMap::new(),
            wires: BTreeMap::new(),
            clients: Clients::new(spec.sessions_max),
            reported: Vec::new(),
            violations: Vec::new(),
            operations: BTreeMap::new(),
            moments: BTreeSet::new(),
            damaged_snapshots: BTreeSet::new(),
            watch,
            fingerprint: DefaultHasher::new(),
            events: 0,
            payload: 0,
            work_max: u64::MAX,
        }
    }

    /// Sets a function that changes the configuration of every server that starts.
    #[must_use]
    pub fn with_shape(self, shape: Shape) -> Simulation {
        Simulation {
            shape,
            has_defect: true,
            ..self
        }
    }

    /// Injects `bugs` into all servers that are added from now on.
    #[must_use]
    pub fn with_host_bugs(self, bugs: Arc<dyn HostBugs>) -> Simulation {
        Simulation {
            bugs,
            has_defect: true,
            ..self
        }
    }

    /// Lets all servers that are added from now on give their cluster a founding id, and log their addresses. Real
    /// servers always do. It is optional here, because it adds entries that no client has asked for.
    #[must_use]
    pub fn with_founding_ids(self) -> Simulation {
        Simulation {
            has_founding_ids: true,
            ..self
        }
    }

    /// Returns the simulated time. The servers' own clocks may differ from it.
    pub fn now(&self) -> Time {
        self.now
    }

    /// Returns the true time in microseconds, shared so that observers can read it while time passes.
    pub fn clock(&self) -> &Arc<AtomicU64> {
        &self.real
    }

    /// Returns how long messages, disk syncs and snapshots take in this simulation.
    pub fn physics(&self) -> &Durations {
        &self.physics
    }

    /// Returns the settings of the servers.
    pub fn spec(&self) -> &Spec {
        &self.spec
    }

    /// Changes the settings of servers that start from now on.
    pub fn set_spec(&mut self, spec: Spec) {
        self.spec = spec;
    }

    /// Returns the number of simulated events so far, such as arriving datagrams and firing timers.
    pub fn events(&self) -> u64 {
        self.events
    }

    /// Returns a measure of the time and memory that the simulation has needed: its [events](Simulation::events), plus the log
    /// entries and the KiB of snapshots in its messages.
    pub fn work(&self) -> u64 {
        self.events + self.payload
    }

    /// Limits the [work](Simulation::work). After that much, the simulation stands still.
    pub fn limit_work(&mut self, max: u64) {
        self.work_max = max;
    }

    /// Returns a hash of everything that has happened, and of the state of every server.
    ///
    /// Two simulations with the same seed and the same calls have the same fingerprint. Any difference changes it, except
    /// for hash collisions.
    pub fn fingerprint(&self) -> u64 {
        let mut hasher = self.fingerprint.clone();
        for (id, server) in &self.servers {
            (id, server.incarnations, server.is_up()).hash(&mut hasher);
            if let Some(replica) = server.replica() {
                let raft = replica.raft();
                (raft.term(), raft.commit(), raft.log()).hash(&mut hasher);
                replica.store().summary().checksum.hash(&mut hasher);
            }
        }
        hasher.finish()
    }

    /// Returns what has happened at the servers since the last call. Their times are virtual.
    pub fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.reported)
    }

    /// Returns what servers have done wrong since the last call, in order.
    pub fn take_violations(&mut self) -> Vec<Violation> {
        std::mem::take(&mut self.violations)
    }

    /// Returns how many requests the servers have handled, by their names in the HTTP API, such as `put`, `get stale`
    /// or `demote`.
    pub fn operations(&self) -> &BTreeMap<&'static str, u64> {
        &self.operations
    }

    /// Returns the rare moments that servers have reached.
    pub fn moments(&self) -> &BTreeSet<Moment> {
        &self.moments
    }

    /// Adds a server that is not running yet. Clients know it from now on.
    pub fn add(&mut self, id: ServerId, join_mode: JoinMode) {
        let mut server =
            SimulatedServer::new(id, join_mode, self.rng.next_u64(), Arc::clone(&self.bugs));
        // A server that joins is told where the present ones are.
        for peer in self.servers.values() {
            server.peers.insert(peer.id, peer.address.clone());
        }
        server.has_founding_id = self.has_founding_ids;
        server.has_defect = self.has_defect;
        self.servers.insert(id, server);
        self.clients.servers.push(id);
    }

    /// Stops and removes a server. Clients forget it.
    pub fn remove(&mut self, id: ServerId) {
        self.stop(id);
        self.servers.remove(&id);
        self.clients.servers.retain(|known| *known != id);
    }

    /// Returns all servers.
    pub fn servers(&self) -> impl Iterator<Item = &SimulatedServer> {
        self.servers.values()
    }

    /// Returns a server.
    pub fn server(&self, id: ServerId) -> Option<&SimulatedServer> {
        self.servers.get(&id)
    }

    /// Returns the status of a server, or `None` if it is unknown, down or paused.
    pub fn status(&self, id: ServerId) -> Option<Status> {
        self.servers
            .get(&id)
            .filter(|server| server.answers())?
            .replica()
            .map(Status::of)
    }

    /// Changes how a server becomes a member, from its next start on.
    pub fn set_join_mode(&mut self, id: ServerId, join_mode: JoinMode) {
        if let Some(server) = self.servers.get_mut(&id) {
            server.join_mode = join_mode;
        }
    }

    /// Stops a server, and moves it to another network. The servers whose flags list it get its new address at their
    /// next start.
    pub fn relocate(&mut self, id: ServerId, network: u8) {
        self.stop(id);
        let address = address_at(id, network);
        for server in self.servers.values_mut() {
            if server.id == id {
                server.address = address.clone();
            }
            if server.listed_peers().get(id).is_some() {
                server.peers.insert(id, address.clone());
            }
        }
    }

    /// Starts a server. Does nothing if the simulation has no server with this name.
    ///
    /// # Errors
    ///
    /// If the server is already running, or cannot start.
    pub fn start(&mut self, id: ServerId) -> Result<(), StartError> {
        let Some(server) = self.servers.get_mut(&id) else {
            return Ok(());
        };
        if server.is_up() {
            return Err(StartError::Runs(id));
        }
        let config = (self.shape)(self.spec.config(id, &server.join_mode)?);
        if self
            .physics
            .buggify
            .happens(INTERRUPTED_START, self.now, &mut self.rng)
        {
            server.interrupt_start(self.spec.segment_bytes, &mut self.rng);
        }

        let incarnation = server.incarnations + 1;
        let observer = || self.watch.server_started(id, incarnation, &self.real);
        let started = server.start(config, &self.spec, self.now, &mut self.rng, observer);
        server.note_start(started.as_ref().err());
        started?;
        if let Some(running) = &mut server.incarnation {
            running.hold = self.is_held.then(Hold::default);
        }

        self.forget_peers_if_buggy();
        self.turn(id);
        Ok(())
    }

    /// Carries out the host bug that forgets peers, if the servers have it. Once most voters, but not all, have lost
    /// their disks, every running server accepts its members with whatever data they have.
    fn forget_peers_if_buggy(&mut self) {
        if !self.bugs.has(Flaw::ForgetsPeersAfterLostMajority) {
            return;
        }

        let wiped = self.servers().filter(|server| server.is_wiped).count();
        let voters = self
            .servers()
            .filter_map(SimulatedServer::replica)
            .map(|replica| replica.raft().membership().voters().len())
            .max();
        let has_lost_majority = voters.is_some_and(|voters| 2 * wiped > voters && wiped < voters);
        for server in self.servers.values_mut() {
            if let Some(running) = &mut server.incarnation {
                running.trusts_members |= has_lost_majority;
            }
        }
    }

    /// Adds a client. If `only` is given, it sends its requests to that server and no other.
    pub fn client(&mut self, only: Option<ServerId>) -> ClientId {
        self.clients.add(ClientOptions {
            only,
            ..ClientOptions::default()
        })
    }

    /// Adds a client that differs from the real client library.
    pub fn client_with(&mut self, options: ClientOptions) -> ClientId {
        self.clients.add(options)
    }

    /// Sends a client's request, with the default timeout.
    pub fn request(&mut self, client: ClientId, request: ClientRequest) {
        self.request_with_timeout(client, request, REQUEST_TIMEOUT);
    }

    /// Sends a client's request. The client retries until it gets a response, or until `timeout` has passed.
    pub fn request_with_timeout(
        &mut self,
        client: ClientId,
        request: ClientRequest,
        timeout: Span,
    ) {
        let next = self
            .clients
            .start_request(client, request, self.now, timeout);
        // A new request cannot have a response yet.
        let _ = self.take_step(client, next);
    }

    /// Runs until a client's request ends, and returns that request. Returns `None` if none ends by the time `until`.
    pub fn run(&mut self, until: Time) -> Option<FinishedRequest> {
        while self.work() < self.work_max {
            let Some((time, event)) = self.queue.pop(until) else {
                self.set_now(until);
                break;
            };
            self.set_now(time);
            self.events += 1;
            if let Some(answered) = self.handle(event) {
                return Some(answered);
            }
        }
        None
    }

    fn set_now(&mut self, now: Time) {
        self.now = now;
        self.real.store(now.0, Ordering::Relaxed);
    }

    /// Handles one event. Returns the request that it has ended, if any.
    fn handle(&mut self, event: Scheduled) -> Option<FinishedRequest> {
        match event {
            Scheduled::Datagram(in_flight) => self.arrive(in_flight),

            // The next three events belong to one incarnation of a server, and are dropped if it has ended.
            Scheduled::Wakeup {
                server,
                incarnation,
            } => self.wake(server, incarnation),
            Scheduled::DiskFinished {
                server,
                incarnation,
            } => {
                if let Some(running) = self.incarnation(server, incarnation) {
                    running.finish_write();
                    self.turn(server);
                }
            }
            Scheduled::Input {
                server,
                incarnation,
                input,
            } => {
                if self.incarnation(server, incarnation).is_some() {
                    self.enqueue(server, *input);
                }
            }

            Scheduled::Request {
                server,
                client,
                attempt,
                ask,
            } => self.receive_request(server, client, attempt, ask),
            Scheduled::Result {
                client,
                attempt,
                result,
            } => return self.receive_result(client, attempt, &result),
            Scheduled::BackoffEnds { client, attempt } => {
                let next = self.clients.resume(client, attempt, self.now);
                return self.take_step(client, next);
            }
        }
        None
    }

    /// Ends the pause of a server if it is over, and lets the server check its timers.
    fn wake(&mut self, id: ServerId, incarnation: u64) {
        let now = self.now;
        let Some(running) = self.incarnation(id, incarnation) else {
            return;
        };
        running.wake_at.take_if(|due| *due <= now);
        let ended_pause = running.paused_until.take_if(|until| *until <= now);
        if ended_pause.is_some()
            && let Some(server) = self.servers.get_mut(&id)
        {
            server.end_pause(now);
        }
        self.turn(id);
    }

    /// Lets a client's request arrive at a server.
    fn receive_request(&mut self, id: ServerId, client: ClientId, attempt: u64, request: Request) {
        if !self.servers.get(&id).is_some_and(SimulatedServer::is_up) {
            return self.answer(client, attempt, AttemptResult::Unreachable);
        }

        let is_taken = self.enqueue(id, Input::Request(client, attempt, request));
        if !is_taken {
            self.answer(client, attempt, AttemptResult::Busy);
        }
    }

    /// Lets the result of an attempt arrive at its client.
    fn receive_result(
        &mut self,
        client: ClientId,
        attempt: u64,
        result: &AttemptResult,
    ) -> Option<FinishedRequest> {
        if let Err(message) = self.clients.check(client, attempt, result) {
            self.violations.push(Violation::Reply(message));
        }
        let next = self
            .clients
            .end_attempt(client, attempt, result, self.now, &mut self.rng);
        self.take_step(client, next)
    }

    /// Returns the incarnation with this number, if it is still running.
    fn incarnation(&mut self, id: ServerId, number: u64) -> Option<&mut Incarnation> {
        let server = self.servers.get_mut(&id)?;
        if server.incarnations != number {
            return None;
        }
        server.incarnation.as_mut()
    }

    /// Carries out the next step of a client.
    fn take_step(&mut self, client: ClientId, next: ClientAction) -> Option<FinishedRequest> {
        match next {
            ClientAction::Request {
                server,
                attempt,
                ask,
                timeout_at,
            } => {
                let took = self.physics.link.draw(&mut self.rng);
                let arrival = Scheduled::Request {
                    server,
                    client,
                    attempt,
                    ask,
                };
                self.queue.push(self.now.after(took), arrival);

                // Always schedule the timeout too. If another result arrives first, the client ignores the timeout.
                let timeout = Scheduled::Result {
                    client,
                    attempt,
                    result: AttemptResult::Silent,
                };
                self.queue.push(timeout_at, timeout);
            }
            ClientAction::Backoff { attempt, until } => {
                self.queue
                    .push(until, Scheduled::BackoffEnds { client, attempt });
            }
            ClientAction::Done(answered) => {
                // The fingerprint is a hash of the whole run, which shows whether two runs are the same.
                (answered.client, answered.at).hash(&mut self.fingerprint);
                return Some(answered);
            }
            ClientAction::Nothing => {}
        }
        None
    }

    /// Sends the result of an attempt to its client.
    fn answer(&mut self, client: ClientId, attempt: u64, result: AttemptResult) {
        let took = self.physics.link.draw(&mut self.rng);
        let arrival = Scheduled::Result {
            client,
            attempt,
            result,
        };
        self.queue.push(self.now.after(took), arrival);
    }

    /// Gives a server an input, and a turn to handle it. Returns false if its inbox is full, or it is down.
    fn enqueue(&mut self, id: ServerId, input: Input) -> bool {
        let Some(server) = self.servers.get_mut(&id) else {
            return false;
        };
        let is_taken = server.enqueue(input);
        if is_taken {
            self.turn(id);
        }
        is_taken
    }

    /// Lets a server work, and carries out its output.
    fn turn(&mut self, id: ServerId) {
        let Some(server) = self.servers.get_mut(&id) else {
            return;
        };
        let out = server.turn(self.now, &self.physics, &mut self.rng);
        if let Some(replica) = server.replica() {
            let raft = replica.raft();
            (self.now, id, raft.term(), raft.commit(), raft.log().last())
                .hash(&mut self.fingerprint);
        }

        self.carry_out(id, out);
        self.schedule_wakeup(id);
    }

    /// Schedules the next check of a server's timers.
    fn schedule_wakeup(&mut self, id: ServerId) {
        let Some(server) = self.servers.get_mut(&id) else {
            return;
        };
        let Some(due) = server.next_wake(self.now) else {
            return;
        };

        // Nothing needs to be scheduled if an earlier wakeup is pending, because each wakeup schedules the next.
        let incarnation = server.incarnations;
        if let Some(running) = &mut server.incarnation
            && running.wake_at.is_none_or(|scheduled| due < scheduled)
        {
            running.wake_at = Some(due);
            self.queue.push(
                due,
                Scheduled::Wakeup {
                    server: id,
                    incarnation,
                },
            );
        }
    }

    /// Carries out the output of a server's turn.
    fn carry_out(&mut self, id: ServerId, out: Outgoing) {
        // Add to the totals of the run: requests handled, violations, rare situations reached, and data sent.
        for operation in out.operations {
            *self.operations.entry(operation).or_default() += 1;
        }
        self.violations.extend(out.violations);
        self.moments.extend(out.moments);
        self.payload += out.payload;
        if let Some(last) = out.rejected_snapshot {
            self.check_rejected_snapshot(id, last);
        }

        // What the server sends to others.
        let Some(incarnation) = self.servers.get(&id).map(|server| server.incarnations) else {
            return;
        };
        for datagram in &out.datagrams {
            self.send(id, datagram);
        }
        for (client, attempt, reply) in out.replies {
            self.answer(client, attempt, AttemptResult::Reply(reply));
        }

        // What comes back to the server itself.
        for (took, input) in out.deferred {
            let event = Scheduled::Input {
                server: id,
                incarnation,
                input: input.into(),
            };
            self.queue.push(self.now.after(took), event);
        }
        if let Some(took) = out.disk {
            let event = Scheduled::DiskFinished {
                server: id,
                incarnation,
            };
            self.queue.push(self.now.after(took), event);
        }

        for kind in out.events {
            self.report(id, kind);
        }

        // Report the end before killing the process, because the event takes its term from the running replica.
        if let Some(error) = out.ended {
            let text = error.to_string();
            self.report(id, EventKind::Ended { error: text });
            if let Some(server) = self.servers.get_mut(&id) {
                server.note_end(&error);
            }
            self.kill(id);
        }
    }

    /// Checks that a fault explains why a server has received a damaged snapshot.
    fn check_rejected_snapshot(&mut self, server: ServerId, last: LogId) {
        if !self.damaged_snapshots.contains(&snapshot_name(last)) {
            let message = format!(
                "{server} received a damaged snapshot up to {last}, but no fault has damaged it"
            );
            self.violations.push(Violation::Snapshot(message));
        }
    }

    /// Keeps an event of a server for [`take_events`](Simulation::take_events).
    fn report(&mut self, id: ServerId, kind: EventKind) {
        let Some(server) = self.servers.get(&id) else {
            return;
        };

        self.reported.push(Event {
            unix_us: self.now.0,
            server: id.to_string(),
            term: server
                .replica()
                .map_or(0, |replica| replica.raft().term().0),
            kind,
        });
    }
}

impl fmt::Debug for Simulation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let up = self
            .servers
            .values()
            .filter(|server| server.is_up())
            .count();
        write!(
            f,
            "a simulation at {} us: {up} of {} servers up",
            self.now.0,
            self.servers.len()
        )
    }
}
