//! Complete servers in virtual time, with crashes, slow disks and an unreliable network.
//!
//! Acknowledged writes must survive, and in the end all servers must have the same store.

mod quota;

use std::collections::BTreeMap;

use raftlab_core::{
    Batch, Body, Change, Compaction, Config, DiskIo, Entry, Features, Index, Input, Limits, LogId,
    Message, Payload, Request, Round, Sequence, ServerId, SessionId, Span, Term, Time, Timing,
    Voters,
};
use raftlab_replica::replica::{
    self, Replica, ReplicaInput, Reply, RequestId, Settings, UNCOMMITTED_MAX, WAIT_MAX,
};
use raftlab_replica::storage::disk::{Fault, MemoryDisk};
use raftlab_replica::storage::snapshots::{self, Done, Job, Snapshots};
use raftlab_replica::storage::wal::{Identity, Wal};
use raftlab_replica::store::{Applied, Bytes, Command, Operation, Response};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};

const MS: u64 = 1000;

/// Server, with its disk. It has a process only while it runs.
struct Machine {
    disk: MemoryDisk,
    process: Option<Process>,
    starts: u64,
}

struct Process {
    replica: Replica,
    wal: Wal<MemoryDisk>,
    snapshots: Snapshots<MemoryDisk>,
    /// Batch that the disk is writing, and when it will be finished.
    writing: Option<(Time, Batch)>,
}

/// Cluster of three initial servers, and a fourth one that can join.
struct World {
    now: Time,
    rng: ChaCha8Rng,
    servers: BTreeMap<ServerId, Machine>,
    network: Vec<(Time, ServerId, ServerId, Message)>,
    replies: BTreeMap<RequestId, Reply>,
    request_id: u64,
    is_healthy: bool,
    disk_io: DiskIo,
    check_quorum: bool,
    /// Server that is disconnected from all others.
    disconnected: Option<ServerId>,
    /// Server whose disk is too full for a snapshot.
    full: Option<ServerId>,
}

impl World {
    fn new(seed: u64, disk_io: DiskIo) -> World {
        World::with_check_quorum(seed, disk_io, true)
    }

    fn with_check_quorum(seed: u64, disk_io: DiskIo, check_quorum: bool) -> World {
        let server = |id| {
            let server = Machine {
                disk: MemoryDisk::default(),
                process: None,
                starts: 0,
            };
            (ServerId(id), server)
        };
        let mut world = World {
            now: Time(0),
            rng: ChaCha8Rng::seed_from_u64(seed),
            servers: (1..=4).map(server).collect(),
            network: Vec::new(),
            replies: BTreeMap::new(),
            request_id: 0,
            is_healthy: true,
            disk_io,
            check_quorum,
            disconnected: None,
            full: None,
        };

        for id in 1..=4 {
            world.start(ServerId(id));
        }
        world
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.rng.next_u64() % limit
    }

    fn start(&mut self, id: ServerId) {
        let seed = self.rng.next_u64();
        let server = self.servers.get_mut(&id).unwrap();
        server.starts += 1;
        let identity = Identity {
            cluster: 7,
            server: id,
        };
        let opened = Wal::open(server.disk.clone(), identity, 4096).unwrap();

        let features = Features {
            pre_vote: true,
            check_quorum: self.check_quorum,
            ..Features::default()
        };
        let config = if id == ServerId(4) {
            Config::joining(id)
        } else {
            Config::new(id, Voters::new([1, 2, 3].map(ServerId))).unwrap()
        };
        let limits = Limits {
            message_entries: 8,
            chunk_bytes: 30,
            ..Limits::default()
        };
        let config = config.with(features).with_limits(limits).unwrap();
        let timing = Timing::new(Span(10 * MS), Span(100 * MS)).unwrap();
        let settings = Settings {
            timing,
            seed,
            disk_io: self.disk_io,
            compaction: Some(Compaction::Entries(25)),
        };

        let store = snapshots::load(&server.disk, opened.durable.snapshot.as_deref()).unwrap();
        let replica = Replica::recover(config, opened.durable, store, settings, self.now, None);
        let snapshots = Snapshots::new(server.disk.clone());
        server.process = Some(Process {
            replica,
            wal: opened.wal,
            snapshots,
            writing: None,
        });
        self.carry_out(id);
    }

    /// Crashes a server. An unfinished write may or may not have been passed to its disk. The disk loses a random part
    /// of what was not synced.
    fn crash(&mut self, id: ServerId) {
        let mut bits = self.rng.next_u64();
        let server = self.servers.get_mut(&id).unwrap();
        if let Some(Process {
            mut wal,
            writing: Some((_, batch)),
            ..
        }) = server.process.take()
            && bits & 1 == 0
        {
            drop(batch.write(|writes| wal.write(writes)));
        }
        server.disk = server.disk.crash(|| {
            bits = bits.rotate_left(7).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            bits >> 63 == 1
        });
    }

    fn process(&mut self, id: ServerId) -> &mut Process {
        self.servers.get_mut(&id).unwrap().process.as_mut().unwrap()
    }

    fn carry_out(&mut self, id: ServerId) {
        let output = self.process(id).replica.output();
        for (to, message) in output.messages {
            self.send(id, to, &message);
        }
        for (request_id, reply) in output.replies {
            let before = self.replies.insert(request_id, reply);
            assert_eq!(before, None, "{request_id:?} got two replies");
        }
        if let Some(batch) = output.batch {
            self.begin_write(id, batch);
        }

        for job in output.jobs {
            // Only the job finds the disk full, not the log.
            let is_full = self.full == Some(id) && matches!(job, Job::Take(_) | Job::Receive(..));
            let disk = self.servers[&id].disk.clone();
            disk.inject_fault(if is_full { 2 } else { 0 }, Fault::Full);
            let done = self.process(id).snapshots.run(job).unwrap();
            disk.inject_fault(0, Fault::Full);
            match done {
                Done::Message(to, message) => self.send(id, to, &message),
                Done::Input(input) => self.step(id, ReplicaInput::Snapshot(input)),
                Done::Nothing => {}
            }
        }
    }

    fn send(&mut self, from: ServerId, to: ServerId, message: &Message) {
        if self
            .disconnected
            .is_some_and(|disconnected| disconnected == from || disconnected == to)
        {
            return;
        }
        let (is_lost, copies) = if self.is_healthy {
            (false, 1)
        } else {
            (self.below(10) == 0, 1 + self.below(10) / 9)
        };
        for _ in 0..if is_lost { 0 } else { copies } {
            let delay = if self.is_healthy {
                500
            } else {
                self.below(20 * MS)
            };
            self.network
                .push((self.now.after(Span(delay)), from, to, message.clone()));
        }
    }

    fn begin_write(&mut self, id: ServerId, batch: Batch) {
        // With inline disk I/O, a leader whose writes take longer than its heartbeat interval is soon
        // replaced.
        let slowest = if self.disk_io == DiskIo::Inline {
            5
        } else {
            30
        };
        let duration = if self.is_healthy {
            MS
        } else {
            1 + self.below(slowest * MS)
        };
        let done = self.now.after(Span(duration));
        self.process(id).writing = Some((done, batch));
    }

    fn step(&mut self, id: ServerId, event: ReplicaInput) {
        let now = self.now;
        let Some(process) = &mut self.servers.get_mut(&id).unwrap().process else {
            return;
        };
        process.replica.step(now, event);
        self.carry_out(id);
    }

    /// Executes the next event up to `until`: a message arrives, a write is finished, or a timer fires. Returns false
    /// if there is none.
    fn next(&mut self, until: Time) -> bool {
        // Find the earliest of three events: a message arrives, a write finishes, or a timer fires.
        let message = (0..self.network.len()).min_by_key(|at| self.network[*at].0);
        let message_at = message.map(|at| self.network[at].0);
        let running = || {
            self.servers
                .iter()
                .filter_map(|(id, server)| Some((*id, server.process.as_ref()?)))
        };
        let is_free = |process: &Process| process.replica.driver().accepts_input();
        let disk = running()
            .filter_map(|(id, process)| Some((process.writing.as_ref()?.0, id)))
            .min();
        let timer = running()
            .filter(|(_, process)| is_free(process))
            .filter_map(|(id, process)| Some((process.replica.next_due()?, id)))
            .min();
        let due = [
            message_at,
            disk.map(|disk| disk.0),
            timer.map(|timer| timer.0),
        ];
        let Some(at) = due.into_iter().flatten().min().filter(|at| *at <= until) else {
            self.now = until;
            return false;
        };

        self.now = at.max(self.now);
        match (message, disk, timer) {
            (_, Some((done, id)), _) if done == at => self.disk_is_done(id),
            (Some(next), ..) if message_at == Some(at) => {
                let (_, from, to, message) = self.network.swap_remove(next);
                let waits = |process: &Process| !process.replica.driver().accepts_input();
                if self.servers[&to].process.as_ref().is_some_and(waits) {
                    self.network
                        .push((self.now.after(Span(MS)), from, to, message));
                } else {
                    self.step(to, ReplicaInput::Core(Input::Receive { from, message }));
                }
            }
            (_, _, Some((_, id))) => {
                let now = self.now;
                let process = self.servers.get_mut(&id).unwrap().process.as_mut().unwrap();
                process.replica.wake(now);
                self.carry_out(id);
            }
            _ => {}
        }
        true
    }

    fn disk_is_done(&mut self, id: ServerId) {
        let Process { wal, writing, .. } = self.process(id);
        let written = writing
            .take()
            .unwrap()
            .1
            .write(|writes| wal.write(writes))
            .unwrap();
        self.step(id, ReplicaInput::Core(written));
    }

    fn run(&mut self, span: Span) {
        let until = self.now.after(span);
        while self.next(until) {}
    }

    fn leader(&self) -> Option<ServerId> {
        let leads = |server: &Machine| {
            let raft = server.process.as_ref()?.replica.raft();
            raft.is_leader().then(|| raft.term())
        };
        let leaders = self
            .servers
            .iter()
            .filter_map(|(id, server)| Some((leads(server)?, *id)));
        leaders.max().map(|(_, id)| id)
    }

    /// Sends a request to a server, and does not wait for the reply.
    fn begin(&mut self, server: ServerId, request: replica::Request) -> RequestId {
        self.request_id += 1;
        self.step(
            server,
            ReplicaInput::Request(RequestId(self.request_id), request),
        );
        RequestId(self.request_id)
    }

    /// Returns the number of waiting clients, for each running server.
    fn waiting(&self) -> Vec<usize> {
        let running = self
            .servers
            .values()
            .filter_map(|server| server.process.as_ref());
        running
            .map(|process| process.replica.proposals() + process.replica.reads())
            .collect()
    }

    /// Sends a request to the leader, and waits for the reply. Returns `None` if there is no leader, or no reply in
    /// time.
    fn request(&mut self, request: replica::Request) -> Option<Reply> {
        self.request_id += 1;
        let request_id = RequestId(self.request_id);
        let leader = self.leader()?;
        if !self.servers[&leader]
            .process
            .as_ref()?
            .replica
            .driver()
            .accepts_input()
        {
            return None;
        }
        self.step(leader, ReplicaInput::Request(request_id, request));
        for _ in 0..20 {
            self.run(Span(10 * MS));
            if let Some(reply) = self.replies.remove(&request_id) {
                return Some(reply);
            }
        }
        None
    }

    /// Repeats a request until it succeeds.
    fn retry(&mut self, request: &replica::Request) -> Reply {
        for _ in 0..200 {
            match self.request(request.clone()) {
                Some(reply @ (Reply::Done(..) | Reply::Value(_))) => return reply,
                _ => self.run(Span(20 * MS)),
            }
        }
        panic!("{request:?} never succeeded")
    }
}

fn put(session: SessionId, sequence: u64, key: &str, value: u64) -> replica::Request {
    let request = Request {
        session,
        sequence: Sequence(sequence),
        unanswered: Sequence(sequence),
    };
    let key = Bytes::from(key);
    let value = Bytes::from(value.to_string().as_str());
    replica::Request::Execute(Command::Execute {
        request: Some(request),
        operation: Operation::Put { key, value },
    })
}

/// Lets a client write increasing numbers during crashes, message loss and slow disks. Reads each number back after it
/// was acknowledged. Returns how many snapshots were taken and installed.
fn run_with_faults(seed: u64, disk_io: DiskIo) -> (u64, u64) {
    let mut world = World::new(seed, disk_io);
    let Reply::Done(_, Applied::Opened(session)) =
        world.retry(&replica::Request::Execute(Command::Open))
    else {
        panic!("no session was opened")
    };
    for count in 1..=60 {
        world.is_healthy = world.below(4) == 0;
        if world.below(6) == 0 {
            let id = ServerId(1 + world.below(3));
            world.crash(id);
            let down = Span(world.below(300 * MS));
            world.run(down);
            world.start(id);
        }
        let done = world.retry(&put(session, count, "count", count));
        let Reply::Done(
            _,
            Applied::Done {
                response: Response::Done { existed, .. },
                ..
            },
        ) = done
        else {
            panic!("seed {seed}: {done:?}")
        };
        assert_eq!(existed, count > 1, "seed {seed}: not executed exactly once");
        let Reply::Value(Some(pair)) = world.retry(&replica::Request::Get("count".into())) else {
            panic!("seed {seed}")
        };
        assert_eq!(
            pair.value,
            count.to_string().as_str().into(),
            "seed {seed}: a stale read"
        );
    }
    world.is_healthy = true;
    let added = world.retry(&replica::Request::Change(Change::AddLearner(ServerId(4))));
    assert!(
        matches!(added, Reply::Done(_, Applied::Nothing)),
        "seed {seed}: {added:?}"
    );
    world.run(Span(2000 * MS));
    assert!(
        world.waiting().iter().all(|count| *count == 0),
        "seed {seed}: {:?} clients still wait",
        world.waiting()
    );
    let states: Vec<_> = world
        .servers
        .values()
        .map(|server| server.process.as_ref().unwrap().replica.store().snapshot())
        .collect();
    assert!(
        states.iter().all(|state| *state == states[0]),
        "seed {seed}: the stores differ"
    );
    let counters = world
        .servers
        .values()
        .map(|server| server.process.as_ref().unwrap().replica.counters());

    counters.fold((0, 0), |(taken, installed), counters| {
        (
            taken + counters.snapshots_taken,
            installed + counters.snapshots_installed,
        )
    })
}

#[test]
fn acknowledged_writes_survive_crashes_lost_messages_and_slow_disks() {
    let snapshots: Vec<_> = (1..=40)
        .map(|seed| run_with_faults(seed, DiskIo::Parallel))
        .collect();
    assert!(
        snapshots.iter().any(|(taken, _)| *taken > 0),
        "no log was compacted"
    );
    assert!(
        snapshots.iter().all(|(_, installed)| *installed > 0),
        "the joining server received no snapshot"
    );
}

#[test]
fn acknowledged_writes_survive_with_inline_disk_io() {
    for seed in 1..=10 {
        run_with_faults(seed, DiskIo::Inline);
    }
}

fn open_and_read() -> [replica::Request; 2] {
    [
        replica::Request::Execute(Command::Open),
        replica::Request::Get("k".into()),
    ]
}

/// A leader with waiting clients is disconnected, replaced, and later elected again. Then its new clients wait at the
/// same indexes as the old ones did.
#[test]
fn each_request_gets_one_reply_when_a_leader_is_replaced_and_reelected() {
    let mut world = World::new(5, DiskIo::Parallel);
    world.retry(&replica::Request::Execute(Command::Open));
    let leader = world.leader().unwrap();
    let mut request_ids = Vec::new();

    for _ in 0..3 {
        world.disconnected = Some(leader);
        request_ids.extend(
            (0..5)
                .flat_map(|_| open_and_read())
                .map(|request| world.begin(leader, request)),
        );
        world.run(Span(1000 * MS));
        world.disconnected = None;
        world.run(Span(1000 * MS));
        assert_ne!(world.leader(), Some(leader));
        world.request(replica::Request::Transfer(leader));
        world.run(Span(200 * MS));
        assert_eq!(world.leader(), Some(leader));
    }

    request_ids.extend(
        (0..5)
            .flat_map(|_| open_and_read())
            .map(|request| world.begin(leader, request)),
    );
    world.run(Span(1000 * MS));

    let unanswered: Vec<_> = request_ids
        .iter()
        .filter(|request_id| !world.replies.contains_key(request_id))
        .collect();
    assert!(
        unanswered.is_empty(),
        "{unanswered:?} of {}",
        request_ids.len()
    );
    assert_eq!(world.waiting(), [0; 4]);
}

/// Without check-quorum, a disconnected leader stays leader, but commits nothing.
#[test]
fn requests_to_a_disconnected_leader_time_out() {
    let mut world = World::with_check_quorum(5, DiskIo::Parallel, false);
    world.retry(&replica::Request::Execute(Command::Open));
    let leader = world.leader().unwrap();
    world.disconnected = Some(leader);
    let request_ids = open_and_read().map(|request| world.begin(leader, request));
    world.run(Span(WAIT_MAX.0 / 2));
    assert!(
        request_ids
            .iter()
            .all(|request_id| !world.replies.contains_key(request_id))
    );
    world.run(WAIT_MAX);
    assert_eq!(
        request_ids.map(|request_id| world.replies.remove(&request_id)),
        [Some(Reply::Unknown), Some(Reply::Unknown)]
    );
    assert_eq!(world.waiting(), [0; 4]);

    let replies: Vec<_> = (0..=UNCOMMITTED_MAX)
        .map(|_| {
            let request_id = world.begin(leader, replica::Request::Execute(Command::Open));
            world.replies.remove(&request_id)
        })
        .collect();
    assert_eq!(
        (&replies[0], replies.last().unwrap()),
        (&None, &Some(Reply::Busy)),
        "the log of a disconnected leader must not grow without limit"
    );
}

#[test]
fn a_run_is_determined_by_its_seed() {
    let run = |seed| {
        let mut world = World::new(seed, DiskIo::Parallel);
        world.retry(&replica::Request::Execute(Command::Open));
        world.run(Span(500 * MS));
        (world.now, world.leader(), world.rng.next_u64())
    };
    assert_eq!(run(3), run(3));
    assert_ne!(run(3), run(4));
}

/// Writes this many keys.
fn write_keys(world: &mut World, count: u64) {
    for key in 0..count {
        let operation = Operation::Put {
            key: key.to_string().as_str().into(),
            value: "value".into(),
        };
        world.retry(&replica::Request::Execute(Command::Execute {
            request: None,
            operation,
        }));
    }
}

fn is_ready(world: &mut World, server: ServerId) -> bool {
    let evidence = world.process(server).replica.evidence();
    evidence.readiness(world.now).is_ok()
}

#[test]
fn a_full_disk_costs_a_leader_only_its_snapshot() {
    let mut world = World::new(1, DiskIo::Parallel);
    write_keys(&mut world, 1);
    let leader = world.leader().unwrap();
    world.full = Some(leader);
    write_keys(&mut world, 60);
    let counters = world.process(leader).replica.counters();
    assert_eq!(
        (counters.snapshots_failed, counters.snapshots_taken),
        (2, 0),
        "one attempt for 25 entries"
    );
    world.full = None;
    write_keys(&mut world, 25);
    assert_eq!(
        (
            world.leader(),
            world.process(leader).replica.counters().snapshots_taken
        ),
        (Some(leader), 1)
    );
}

#[test]
fn a_follower_with_a_full_disk_is_behind_and_pauses_between_snapshots() {
    let mut world = World::new(1, DiskIo::Parallel);
    let n4 = ServerId(4);
    write_keys(&mut world, 30);

    world.full = Some(n4);
    world.retry(&replica::Request::Change(Change::AddLearner(n4)));
    world.run(Span(5000 * MS));
    let replica = &world.process(n4).replica;
    assert!(
        (2..=6).contains(&replica.counters().snapshots_failed),
        "{:?}",
        replica.counters()
    );
    assert!(replica.raft().leader().is_some());
    assert!(!is_ready(&mut world, n4));

    world.full = None;
    world.run(Span(2000 * MS));
    let replica = &world.process(n4).replica;
    assert_eq!(
        (
            replica.counters().snapshots_installed,
            replica.store().len(),
        ),
        (1, 30)
    );
    assert!(is_ready(&mut world, n4));
}

#[test]
fn a_removed_server_is_told_and_falls_silent() {
    for is_cut_off in [false, true] {
        let mut world = World::new(1, DiskIo::Parallel);
        write_keys(&mut world, 1);
        let removed = ServerId(1 + world.leader().unwrap().0 % 3);
        world.disconnected = is_cut_off.then_some(removed);
        world.retry(&replica::Request::Change(Change::Remove(removed)));
        assert_eq!(
            world.process(removed).replica.raft().is_removed(),
            !is_cut_off
        );
        world.disconnected = None;
        world.run(Span(500 * MS));
        assert!(world.process(removed).replica.raft().is_removed());
        let until = world.now.after(Span(1000 * MS));
        while world.next(until) {
            assert!(
                world
                    .network
                    .iter()
                    .all(|(_, from, to, _)| ![*from, *to].contains(&removed))
            );
        }
    }
}

/// A follower used to count as caught up for a while whenever it had applied an old commitIndex of its leader.
#[test]
fn a_follower_that_catches_up_slowly_stays_behind() {
    let mut world = World::new(1, DiskIo::Parallel);
    let mut hear = |ms, index: u64, commit| {
        let id = |index: u64| LogId::new(Term(index.min(1)), Index(index));
        let entries = vec![Entry {
            id: id(index),
            payload: Payload::Noop,
        }];
        let body = Body::AppendEntries {
            prev: id(index - 1),
            entries,
            commit: Index(commit),
            round: Round(0),
        };
        world.now = Time(ms * MS);
        let message = Message {
            term: Term(1),
            body,
        };
        let input = Input::Receive {
            from: ServerId(1),
            message,
        };
        world.step(ServerId(4), ReplicaInput::Core(input));
        world.disk_is_done(ServerId(4));
        !is_ready(&mut world, ServerId(4))
    };

    assert_eq!(
        [
            hear(0, 1, 2),
            hear(500, 2, 4),
            hear(501, 3, 4),
            hear(502, 4, 4)
        ],
        [true, true, true, false]
    );
}

#[test]
fn a_long_log_is_applied_in_parts() {
    let mut world = World::new(1, DiskIo::Parallel);
    let n4 = ServerId(4);
    let count = replica::APPLIED_AT_ONCE as u64 + 7;
    let entry = |index| Entry {
        id: LogId::new(Term(1), Index(index)),
        payload: Payload::Noop,
    };
    let entries = (1..=count).map(entry).collect();
    let body = Body::AppendEntries {
        prev: LogId::ZERO,
        entries,
        commit: Index(count),
        round: Round(0),
    };
    let message = Message {
        term: Term(1),
        body,
    };

    world.step(
        n4,
        ReplicaInput::Core(Input::Receive {
            from: ServerId(1),
            message,
        }),
    );
    world.disk_is_done(n4);
    assert_eq!(world.process(n4).replica.counters().applied, count - 7);
    world.run(Span(1));
    assert_eq!(world.process(n4).replica.counters().applied, count);
}
