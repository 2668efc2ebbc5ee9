//! Real replicas with unreliable disks and an unreliable network, in virtual time. All of them record journals.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raftlab_common::Verdict;
use raftlab_core::{
    Batch, Change, Compaction, Config, DiskIo, Features, Input, Limits, Message, Rule, ServerId,
    Span, Time, Timing, Voters,
};
use raftlab_judge::journals::{FindingKind, IncarnationId, Journals, Options, Report, judge};
use raftlab_replica::disk::MemoryDisk;
use raftlab_replica::journal::Journal;
use raftlab_replica::kv::{Command, Operation};
use raftlab_replica::replica::{Replica, ReplicaInput, Reply, Request, RequestId, Settings};
use raftlab_replica::snapshots::{self, Done, Snapshots};
use raftlab_replica::wal::{Identity, Wal};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};

pub const MS: u64 = 1000;

/// Creates an empty directory for a test.
pub fn scratch(name: &str) -> PathBuf {
    let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR"))
        .join("validate")
        .join(name);
    let _ = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(&dir).expect("a scratch directory");
    dir
}

/// Returns all findings, one per line.
pub fn findings(report: &Report) -> String {
    report
        .findings
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join("\n")
}

/// The verdict of a report, and the kind of its worst finding.
pub type Grade = (Verdict, Option<FindingKind>);

pub const VERIFIED: Grade = (Verdict::Verified, None);
pub const VACUOUS: Grade = (Verdict::Vacuous, None);
pub const REFUSED: Grade = (Verdict::Error, Some(FindingKind::Refused));
pub const DIVERGED: Grade = (Verdict::Violated, Some(FindingKind::Diverged));
pub const VIOLATED: Grade = (Verdict::Violated, Some(FindingKind::Violated));

pub fn grade(report: &Report) -> Grade {
    (report.verdict, report.worst())
}

/// Judges the journals in a directory.
pub fn validate(dir: &Path, options: &Options) -> Report {
    judge(&Journals::Directory(dir.into()), options)
}

/// Checks the grade, and that a finding contains this text.
pub fn assert_finding(report: &Report, expected: Grade, text: &str) {
    let found = grade(report);
    let findings = findings(report);
    assert!(
        found == expected && findings.contains(text),
        "{found:?}, expected {text}: {findings}"
    );
}

pub fn put(key: &str, value: u64) -> Request {
    let operation = Operation::Put {
        key: key.into(),
        value: value.to_string().as_str().into(),
    };
    Request::Execute(Command::Execute {
        request: None,
        operation,
    })
}

struct Process {
    replica: Replica,
    wal: Wal<MemoryDisk>,
    writing: Option<(Time, Batch)>,
    journal: Journal,
    snapshots: Snapshots<MemoryDisk>,
}

/// Servers n1 to n3, the initial voters, and n4, which may join later.
pub struct World {
    pub dir: PathBuf,
    pub killed: BTreeSet<IncarnationId>,
    pub is_healthy: bool,
    pub without: Option<Rule>,
    pub disk_io: DiskIo,
    /// Number of entries after which a log is compacted.
    pub snapshot_entries: u64,
    now: Time,
    true_time: Arc<AtomicU64>,
    rng: ChaCha8Rng,
    disks: BTreeMap<ServerId, MemoryDisk>,
    processes: BTreeMap<ServerId, Process>,
    network: Vec<(Time, ServerId, ServerId, Message)>,
    replies: BTreeMap<RequestId, Reply>,
    request_id: u64,
}

impl World {
    pub fn new(dir: &Path, seed: u64) -> World {
        World {
            dir: dir.to_path_buf(),
            killed: BTreeSet::new(),
            is_healthy: true,
            without: None,
            disk_io: DiskIo::Parallel,
            snapshot_entries: 25,
            now: Time(0),
            true_time: Arc::default(),
            rng: ChaCha8Rng::seed_from_u64(seed),
            disks: (1..=4)
                .map(|id| (ServerId(id), MemoryDisk::default()))
                .collect(),
            processes: BTreeMap::new(),
            network: Vec::new(),
            replies: BTreeMap::new(),
            request_id: 0,
        }
    }

    pub fn options(&self) -> Options {
        Options {
            killed: self.killed.clone(),
            ..Options::default()
        }
    }

    pub fn below(&mut self, limit: u64) -> u64 {
        self.rng.next_u64() % limit
    }

    pub fn start(&mut self, id: u64) {
        let id = ServerId(id);
        let seed = self.rng.next_u64();
        let identity = Identity {
            cluster: 7,
            server: id,
        };
        let opened = Wal::open(
            self.disks[&id].clone(),
            identity,
            self.snapshot_entries << 8,
        )
        .unwrap();

        let features = Features {
            pre_vote: true,
            check_quorum: true,
            ..Features::default()
        };
        let entries = if self.snapshot_entries > 1000 { 64 } else { 8 };
        let config = if id == ServerId(4) {
            Config::joining(id)
        } else {
            Config::new(id, Voters::new([1, 2, 3].map(ServerId))).unwrap()
        };
        let config = config
            .with(features)
            .with_limits(Limits {
                message_entries: entries,
                chunk_bytes: 300,
                ..Limits::default()
            })
            .unwrap();
        let config = match self.without {
            Some(rule) => config.without(rule),
            None => config,
        };
        let timing = Timing::new(Span(10 * MS), Span(100 * MS)).unwrap();
        let settings = Settings {
            timing,
            seed,
            disk_io: self.disk_io,
            compaction: Some(Compaction::Entries(self.snapshot_entries)),
        };

        let clock = Arc::clone(&self.true_time);
        let true_time = move || clock.load(Ordering::Relaxed);
        let (journal, recorder) =
            Journal::create_with_clock(&self.dir, identity, true_time).unwrap();
        let observer = Some(Box::new(recorder) as _);
        let store = snapshots::load(&self.disks[&id], opened.durable.snapshot.as_deref()).unwrap();
        let replica = Replica::recover(config, opened.durable, store, settings, self.now, observer);

        let process = Process {
            replica,
            wal: opened.wal,
            writing: None,
            journal,
            snapshots: Snapshots::new(self.disks[&id].clone()),
        };
        self.processes.insert(id, process);
        self.carry_out(id);
    }

    /// Crashes a server. Its disk loses any part of what was not synced.
    pub fn crash(&mut self, id: u64) {
        let id = ServerId(id);
        let mut bits = self.rng.next_u64();
        let Some(Process {
            mut wal,
            writing,
            journal,
            ..
        }) = self.processes.remove(&id)
        else {
            return;
        };
        self.killed.insert((id, journal.incarnation()));

        // Half of the time, the batch in progress has reached the disk. Then each bit decides what survives.
        if let Some((_, batch)) = writing
            && bits & 1 == 0
        {
            drop(batch.write(|writes| wal.write(writes)));
        }
        let disk = self.disks[&id].crash(|| {
            bits = bits.rotate_left(7).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            bits >> 63 == 1
        });
        self.disks.insert(id, disk);
    }

    /// Stops all running servers properly.
    pub fn stop(&mut self) {
        for (_, process) in std::mem::take(&mut self.processes) {
            process.journal.close().unwrap();
        }
    }

    fn carry_out(&mut self, id: ServerId) {
        let write_time = if self.is_healthy {
            MS
        } else {
            1 + self.below(30 * MS)
        };
        let Process {
            replica,
            journal,
            snapshots,
            writing,
            ..
        } = self.processes.get_mut(&id).unwrap();
        let mut output = replica.output();
        journal.flush().unwrap();
        if let Some(batch) = output.batch {
            *writing = Some((self.now.after(Span(write_time)), batch));
        }

        let mut inputs = Vec::new();
        for job in output.jobs {
            match snapshots.run(job).unwrap() {
                Done::Message(to, message) => output.messages.push((to, message)),
                Done::Input(input) => inputs.push(ReplicaInput::Snapshot(input)),
                Done::Nothing => {}
            }
        }

        for (to, message) in output.messages {
            self.transmit(id, to, message);
        }
        self.replies.extend(output.replies);
        for input in inputs {
            self.step(id, input);
        }
    }

    /// Puts a message on the network. An unhealthy network delays it, and sometimes loses or duplicates it.
    fn transmit(&mut self, from: ServerId, to: ServerId, message: Message) {
        if self.is_healthy {
            let arrival = self.now.after(Span(500));
            self.network.push((arrival, from, to, message));
            return;
        }

        let is_lost = self.below(10) == 0;
        let copies = 1 + self.below(10) / 9;
        if is_lost {
            return;
        }
        for _ in 0..copies {
            let delay = Span(self.below(20 * MS));
            self.network
                .push((self.now.after(delay), from, to, message.clone()));
        }
    }

    fn step(&mut self, id: ServerId, event: ReplicaInput) {
        let now = self.now;
        let Some(process) = self.processes.get_mut(&id) else {
            return;
        };
        process.replica.step(now, event);
        self.carry_out(id);
    }

    /// Advances to the next event before `until`: a message arrives, a disk finishes, or a timer fires.
    fn next(&mut self, until: Time) -> bool {
        // Find the earliest event of each kind.
        let message = (0..self.network.len()).min_by_key(|at| self.network[*at].0);
        let message_at = message.map(|at| self.network[at].0);
        let disk = self
            .processes
            .iter()
            .filter_map(|(id, p)| Some((p.writing.as_ref()?.0, *id)))
            .min();
        let is_free = |process: &Process| process.replica.driver().accepts_input();
        let free = self
            .processes
            .iter()
            .filter(|(_, process)| is_free(process));
        let timer = free
            .filter_map(|(id, process)| Some((process.replica.next_due()?, *id)))
            .min();

        let due = [
            message_at,
            disk.map(|disk| disk.0),
            timer.map(|timer| timer.0),
        ];
        let at = due.into_iter().flatten().min().filter(|at| *at <= until);
        self.now = at.unwrap_or(until).max(self.now);
        self.true_time.store(self.now.0, Ordering::Relaxed);
        let Some(at) = at else { return false };

        match (message, disk, timer) {
            (_, Some((done, id)), _) if done == at => {
                let Process {
                    replica,
                    wal,
                    writing,
                    ..
                } = self.processes.get_mut(&id).unwrap();
                let (_, batch) = writing.take().unwrap();
                let written = batch.write(|writes| wal.write(writes)).unwrap();
                replica.step(self.now, ReplicaInput::Core(written));
                self.carry_out(id);
            }
            (Some(next), ..) if message_at == Some(at) => {
                let (_, from, to, message) = self.network.swap_remove(next);
                if self
                    .processes
                    .get(&to)
                    .is_some_and(|process| !is_free(process))
                {
                    self.network
                        .push((self.now.after(Span(MS)), from, to, message));
                } else {
                    self.step(to, ReplicaInput::Core(Input::Receive { from, message }));
                }
            }
            (_, _, Some((_, id))) => {
                self.processes.get_mut(&id).unwrap().replica.wake(self.now);
                self.carry_out(id);
            }
            _ => {}
        }
        true
    }

    pub fn run(&mut self, ms: u64) {
        let until = self.now.after(Span(ms * MS));
        while self.next(until) {}
    }

    pub fn leader(&self) -> Option<ServerId> {
        let leaders = self.processes.iter().filter_map(|(id, process)| {
            let raft = process.replica.raft();
            raft.is_leader().then(|| (raft.term(), *id))
        });
        leaders.max().map(|(_, id)| id)
    }

    /// Sends a request to the leader and waits a while. Returns nothing if there is no leader or no reply.
    pub fn request(&mut self, request: Request) -> Option<Reply> {
        self.request_id += 1;
        let request_id = RequestId(self.request_id);
        let leader = self.leader()?;
        if !self.processes[&leader].replica.driver().accepts_input() {
            return None;
        }
        self.step(leader, ReplicaInput::Request(request_id, request));
        for _ in 0..20 {
            self.run(10);
            if let Some(reply) = self.replies.remove(&request_id) {
                return Some(reply);
            }
        }
        None
    }

    /// Sends a request to the leader without waiting.
    pub fn send(&mut self, request: Request) {
        self.request_id += 1;
        let request_id = RequestId(self.request_id);
        if let Some(leader) = self.leader() {
            self.step(leader, ReplicaInput::Request(request_id, request));
        }
    }

    /// Repeats a request until it succeeds.
    pub fn request_until_done(&mut self, request: &Request) {
        for _ in 0..200 {
            match self.request(request.clone()) {
                Some(Reply::Done(..) | Reply::Value(_)) => return,
                _ => self.run(20),
            }
        }
        panic!("the request never succeeded: {request:?}")
    }
}

/// Runs a cluster through crashes, lost messages and slow disks until all logs are compacted. Then n4 joins, receives a
/// snapshot, and replaces n1.
pub fn run_with_faults(dir: &Path, seed: u64, disk_io: DiskIo) -> World {
    let mut world = World::new(dir, seed);
    world.disk_io = disk_io;
    (1..=4).for_each(|id| world.start(id));

    for count in 1..=60 {
        world.is_healthy = world.below(4) == 0;
        if world.below(6) == 0 {
            let id = 1 + world.below(3);
            let down = world.below(300);
            world.crash(id);
            world.run(down);
            world.start(id);
        }
        world.request_until_done(&put("count", count));
        world.request_until_done(&Request::Get("count".into()));
    }

    world.is_healthy = true;
    world.request_until_done(&Request::Change(Change::AddLearner(ServerId(4))));
    world.run(500);
    world.request_until_done(&Request::Change(Change::Promote(ServerId(4))));
    world.crash(2);
    world.request_until_done(&put("count", 61));
    world.start(2);
    world.request_until_done(&Request::Change(Change::Remove(ServerId(1))));
    world.run(500);
    world.request_until_done(&put("count", 62));
    world.run(500);
    world
}
