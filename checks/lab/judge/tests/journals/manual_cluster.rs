//! A cluster of real replicas in virtual time, in which a test triggers every event. Disks are fast, and messages wait
//! until a test delivers them.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raftlab_core::{
    Config, DiskIo, Durable, Input, Limits, Message, Rule, ServerId, Span, Time, Timing, Voters,
};
use raftlab_judge::journals::{IncarnationId, Options, Report};
use raftlab_replica::replica::{Replica, ReplicaInput, Request, RequestId, Settings};
use raftlab_replica::storage::disk::MemoryDisk;
use raftlab_replica::storage::snapshots::{self, Done, Job, Snapshots};
use raftlab_replica::storage::wal::Identity;
use raftlab_replica::telemetry::journal::Journal;

use super::helpers::{MS, put, validate};

struct Process {
    replica: Replica,
    journal: Journal,
    snapshots: Snapshots<MemoryDisk>,
}

/// A cluster of real replicas that record journals.
pub struct ManualCluster {
    pub dir: PathBuf,
    pub killed: BTreeSet<IncarnationId>,
    pub disks: BTreeMap<u64, Durable>,
    /// Messages sent but not delivered yet: sender, receiver, message.
    pub messages: Vec<(u64, u64, Message)>,
    /// Snapshot files of each server.
    files: BTreeMap<u64, MemoryDisk>,
    without: Option<Rule>,
    initial_voters: u64,
    now: Arc<AtomicU64>,
    processes: BTreeMap<u64, Process>,
}

impl ManualCluster {
    /// Starts servers n1, n2 and so on, possibly with a disabled rule.
    pub fn new(dir: &Path, initial_voters: u64, without: Option<Rule>) -> ManualCluster {
        let mut cluster = ManualCluster {
            dir: dir.to_path_buf(),
            killed: BTreeSet::new(),
            disks: (1..=initial_voters)
                .map(|id| (id, Durable::default()))
                .collect(),
            messages: Vec::new(),
            files: BTreeMap::new(),
            without,
            initial_voters,
            now: Arc::default(),
            processes: BTreeMap::new(),
        };
        (1..=initial_voters).for_each(|id| cluster.start(id));
        cluster
    }

    fn tick(&self) -> Time {
        Time(self.now.fetch_add(1, Ordering::Relaxed) + 1)
    }

    pub fn start(&mut self, id: u64) {
        let voters = Voters::new((1..=self.initial_voters).map(ServerId));
        let config = Config::new(ServerId(id), voters).unwrap();
        let config = config
            .with_limits(Limits {
                message_entries: 1,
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
            seed: id,
            disk_io: DiskIo::Parallel,
            compaction: None,
        };

        let identity = Identity {
            cluster: 7,
            server: ServerId(id),
        };
        let now = self.tick();
        let clock = Arc::clone(&self.now);
        let true_time = move || clock.load(Ordering::Relaxed);
        let (journal, recorder) =
            Journal::create_with_clock(&self.dir, identity, true_time).unwrap();
        let observer = Some(Box::new(recorder) as _);

        let disk = self.disks[&id].clone();
        let files = self.files.entry(id).or_default().clone();
        let store = snapshots::load(&files, disk.snapshot.as_deref()).unwrap();
        let replica = Replica::recover(config, disk, store, settings, now, observer);
        self.processes.insert(
            id,
            Process {
                replica,
                journal,
                snapshots: Snapshots::new(files),
            },
        );
        self.carry_out(id);
    }

    pub fn kill(&mut self, id: u64) {
        let process = self.processes.remove(&id).unwrap();
        self.killed
            .insert((ServerId(id), process.journal.incarnation()));
    }

    /// Stops all servers and validates their journals.
    pub fn end(&mut self) -> Report {
        self.stop();
        self.validate(None)
    }

    pub fn stop(&mut self) {
        for (_, process) in std::mem::take(&mut self.processes) {
            process.journal.close().unwrap();
        }
    }

    /// Validates the journals as if all running servers had just been killed.
    pub fn validate_as_killed(&self) -> Report {
        let running = self
            .processes
            .iter()
            .map(|(id, process)| (ServerId(*id), process.journal.incarnation()));
        let killed = self.killed.iter().copied().chain(running).collect();
        validate(
            &self.dir,
            &Options {
                killed,
                ..Options::default()
            },
        )
    }

    pub fn validate(&self, without: Option<Rule>) -> Report {
        validate(
            &self.dir,
            &Options {
                killed: self.killed.clone(),
                without,
                ..Options::default()
            },
        )
    }

    fn carry_out(&mut self, id: u64) {
        loop {
            let now = self.tick();
            let Process {
                replica,
                journal,
                snapshots,
            } = self.processes.get_mut(&id).unwrap();
            let mut output = replica.output();
            journal.flush().unwrap();

            let mut inputs = Vec::new();
            if let Some(batch) = output.batch {
                let disk = self.disks.get_mut(&id).unwrap();
                for write in batch.writes() {
                    disk.apply(write);
                }
                inputs.push(ReplicaInput::Core(
                    batch.write(|_| Ok::<(), ()>(())).unwrap(),
                ));
            }
            for job in output.jobs {
                match snapshots.run(job).unwrap() {
                    Done::Message(to, message) => output.messages.push((to, message)),
                    Done::Input(input) => inputs.push(ReplicaInput::Snapshot(input)),
                    Done::Nothing => {}
                }
            }
            for (to, message) in output.messages {
                self.messages.push((id, to.0, message));
            }

            if inputs.is_empty() {
                return;
            }
            for input in inputs {
                replica.step(now, input);
            }
        }
    }

    /// Lets the election timer of one server expire.
    pub fn election_timeout(&mut self, id: u64) {
        let term = |cluster: &ManualCluster| cluster.processes[&id].replica.raft().term();
        let before = term(self);
        while term(self) == before {
            self.fire_next_timer(id);
        }
    }

    /// Lets timers of one server expire until it sends a message.
    pub fn fire_timers(&mut self, id: u64) {
        let messages = self.messages.len();
        while self.messages.len() == messages {
            self.fire_next_timer(id);
        }
    }

    fn fire_next_timer(&mut self, id: u64) {
        let due = self.processes[&id].replica.driver().next_due().unwrap();
        self.now.fetch_max(due.0, Ordering::Relaxed);
        let now = self.tick();
        self.processes.get_mut(&id).unwrap().replica.wake(now);
        self.carry_out(id);
    }

    pub fn event(&mut self, id: u64, event: ReplicaInput) {
        let now = self.tick();
        self.processes
            .get_mut(&id)
            .unwrap()
            .replica
            .step(now, event);
        self.carry_out(id);
    }

    /// Kills the server after its disk has written the effects of an event, but before the server gets the
    /// confirmation.
    pub fn crash_in_write(&mut self, id: u64, event: ReplicaInput) {
        let now = self.tick();
        let Process {
            replica, journal, ..
        } = self.processes.get_mut(&id).unwrap();
        replica.step(now, event);
        let batch = replica.output().batch.unwrap();
        journal.flush().unwrap();
        let disk = self.disks.get_mut(&id).unwrap();
        batch.writes().iter().for_each(|write| disk.apply(write));
        self.kill(id);
    }

    /// Passes an event to a server, whose core must panic. Its process ends without closing the journal.
    pub fn panic_on(&mut self, id: u64, event: ReplicaInput) {
        let now = self.tick();
        let mut process = self.processes.remove(&id).unwrap();
        let result = catch_unwind(AssertUnwindSafe(|| process.replica.step(now, event)));
        assert!(result.is_err(), "the core does not panic");
    }

    pub fn request(&mut self, id: u64, request: Request) {
        self.event(id, ReplicaInput::Request(RequestId(0), request));
    }

    /// Delivers all messages from `from` to `to`, but not the replies.
    pub fn deliver(&mut self, from: u64, to: u64) {
        let (now, later): (Vec<_>, Vec<_>) = std::mem::take(&mut self.messages)
            .into_iter()
            .partition(|(a, b, _)| (*a, *b) == (from, to));
        self.messages = later;
        assert!(!now.is_empty(), "n{from} has sent nothing to n{to}");
        for (from, to, message) in now {
            self.event(to, receive(from, message));
        }
    }

    /// Delivers all messages between two servers, until none are left.
    pub fn deliver_all(&mut self, a: u64, b: u64) {
        loop {
            match self
                .messages
                .iter()
                .find(|(from, to, _)| [(a, b), (b, a)].contains(&(*from, *to)))
            {
                Some((from, to, _)) => self.deliver(*from, *to),
                None => return,
            }
        }
    }

    pub fn commit(&self, id: u64) -> u64 {
        self.processes[&id].replica.raft().commit().0
    }

    pub fn is_leader(&self, id: u64) -> bool {
        self.processes[&id].replica.raft().is_leader()
    }

    /// Writes a snapshot file, and returns the input that reports it.
    pub fn snapshot(&mut self, id: u64) -> ReplicaInput {
        let Process {
            replica, snapshots, ..
        } = self.processes.get_mut(&id).unwrap();
        let Ok(Done::Input(input)) = snapshots.run(Job::Take(replica.store().clone())) else {
            panic!("no snapshot")
        };
        ReplicaInput::Snapshot(input)
    }
}

pub fn receive(from: u64, message: Message) -> ReplicaInput {
    ReplicaInput::Core(Input::Receive {
        from: ServerId(from),
        message,
    })
}

/// Returns a cluster of one server, which is leader and has committed an entry.
pub fn single_server(dir: &Path) -> ManualCluster {
    let mut cluster = ManualCluster::new(dir, 1, None);
    cluster.election_timeout(1);
    cluster.request(1, put("a", 1));
    cluster
}

/// Returns a cluster with leader n1, whose servers have committed a few entries.
pub fn three_servers(dir: &Path) -> ManualCluster {
    let mut cluster = ManualCluster::new(dir, 3, None);
    cluster.election_timeout(1);
    for _ in 0..2 {
        cluster.deliver_all(1, 2);
        cluster.deliver_all(1, 3);
        cluster.request(1, put("a", 1));
    }
    cluster
}
