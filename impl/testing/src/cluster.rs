//! A small cluster of real replicas in virtual time, in which a test controls every event.
//!
//! Disks take no time, and messages wait until the test delivers them or lets the cluster [run](ManualCluster::run).
//! Unlike the simulator, this cluster has no transport and no guard against lost data. So a test can forge a message,
//! edit a disk, and see a replica's own replies. For random faults, use the simulator.

#![expect(clippy::missing_panics_doc, reason = "a panic fails the test")]

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raftlab_api::protocol::Settings;
use raftlab_core::{
    Batch, Compaction, Config, DiskIo, Durable, Input, Message, ServerId, Span, Time, Timing,
    Voters,
};
use raftlab_replica::replica::{Output, Replica, ReplicaInput, Reply, Request, RequestId};
use raftlab_replica::storage::disk::MemoryDisk;
use raftlab_replica::storage::snapshots::{self, Done, Job, Snapshots};
use raftlab_replica::storage::wal::Identity;
use raftlab_replica::store::quota::Quota;
use raftlab_replica::telemetry::journal::Journal;

/// One millisecond, in microseconds.
pub const MS: u64 = 1000;

/// Settings of a [`ManualCluster`]. The heartbeat interval is always 10 ms, and the election timeout 100 ms.
pub struct ClusterSetup {
    /// Number of servers that start at once, as n1, n2 and so on. Any further server has to join.
    pub initial_voters: u64,
    /// Function that changes the default configuration of each server.
    pub configure: Box<dyn Fn(Config) -> Config>,
    /// Policy for taking snapshots.
    pub compaction: Option<Compaction>,
    /// Directory in which the servers record their journals. With `None`, they record nothing.
    pub journals: Option<PathBuf>,
}

/// A cluster of real replicas. Servers are given by their number: 1 is n1.
pub struct ManualCluster {
    /// Settings of the servers.
    pub setup: ClusterSetup,
    /// Log, term and vote of each server.
    pub disks: BTreeMap<u64, Durable>,
    /// Messages that are sent but not delivered yet: sender, receiver, message.
    pub messages: Vec<(u64, u64, Message)>,
    /// Replies to the requests of clients.
    pub replies: BTreeMap<RequestId, Reply>,
    /// Server and incarnation of each journal whose process was killed.
    pub killed: BTreeSet<(ServerId, u64)>,
    /// Server whose messages are lost while the cluster [runs](ManualCluster::run), in both directions.
    pub disconnected: Option<u64>,
    /// Server whose disk has room for its log, but not for a snapshot.
    pub full: Option<u64>,
    snapshot_files: BTreeMap<u64, MemoryDisk>,
    last_request: RequestId,
    now: Arc<AtomicU64>,
    processes: BTreeMap<u64, Process>,
}

struct Process {
    replica: Replica,
    journal: Option<Journal>,
    snapshots: Snapshots<MemoryDisk>,
}

impl ManualCluster {
    /// Starts the initial voters.
    pub fn new(setup: ClusterSetup) -> ManualCluster {
        let initial_voters = 1..=setup.initial_voters;
        let mut cluster = ManualCluster {
            setup,
            disks: BTreeMap::new(),
            messages: Vec::new(),
            replies: BTreeMap::new(),
            killed: BTreeSet::new(),
            disconnected: None,
            full: None,
            snapshot_files: BTreeMap::new(),
            last_request: RequestId(0),
            now: Arc::default(),
            processes: BTreeMap::new(),
        };
        initial_voters.for_each(|id| cluster.start(id));
        cluster
    }

    /// Returns the present time, which all servers share.
    pub fn now(&self) -> Time {
        Time(self.now.load(Ordering::Relaxed))
    }

    /// Moves the clock forward, without waking any server.
    pub fn advance_to(&self, time: Time) {
        self.now.fetch_max(time.0, Ordering::Relaxed);
    }

    /// Lets a microsecond pass, so that no two steps in the journals have the same time.
    fn tick(&self) -> Time {
        Time(self.now.fetch_add(1, Ordering::Relaxed) + 1)
    }

    /// Returns the replica of a running server.
    pub fn replica(&self, id: u64) -> &Replica {
        &self.processes[&id].replica
    }

    fn process(&mut self, id: u64) -> &mut Process {
        self.processes.get_mut(&id).expect("the server is running")
    }

    /// Starts a server from its disk.
    pub fn start(&mut self, id: u64) {
        let server = ServerId(id);
        let config = if id <= self.setup.initial_voters {
            let voters = Voters::new((1..=self.setup.initial_voters).map(ServerId));
            Config::new(server, voters).unwrap()
        } else {
            Config::joining(server)
        };
        let config = (self.setup.configure)(config);
        let settings = Settings {
            timing: Timing::new(Span(10 * MS), Span(100 * MS)).unwrap(),
            seed: id,
            disk_io: DiskIo::Parallel,
            compaction: self.setup.compaction,
        };

        // The recorder observes the core, and writes each of its steps to the journal.
        let now = self.tick();
        let recording = self.setup.journals.as_ref().map(|dir| {
            let clock = Arc::clone(&self.now);
            let true_time = move || clock.load(Ordering::Relaxed);
            Journal::create_with_clock(dir, Identity { cluster: 7, server }, true_time).unwrap()
        });
        let (journal, recorder) = recording.unzip();
        let observer = recorder.map(|recorder| Box::new(recorder) as _);

        let disk = self.disks.entry(id).or_default().clone();
        let files = self.snapshot_files.entry(id).or_default().clone();
        let store = snapshots::load(&files, disk.snapshot.as_deref()).unwrap();
        let process = Process {
            replica: Replica::recover(config, disk, store, settings, now, observer),
            journal,
            snapshots: Snapshots::new(files),
        };
        self.processes.insert(id, process);
        self.carry_out(id);
    }

    /// Changes the quota of a running server.
    pub fn set_quota(&mut self, id: u64, quota: Quota) {
        let mut process = self.processes.remove(&id).unwrap();
        process.replica = process.replica.with_quota(quota);
        self.processes.insert(id, process);
    }

    /// Ends a server without closing its journal.
    pub fn kill(&mut self, id: u64) {
        if let Some(journal) = self.processes.remove(&id).unwrap().journal {
            self.killed.insert((ServerId(id), journal.incarnation()));
        }
    }

    /// Stops all servers, and closes their journals.
    pub fn stop(&mut self) {
        let processes = std::mem::take(&mut self.processes).into_values();
        for journal in processes.filter_map(|process| process.journal) {
            journal.close().unwrap();
        }
    }

    /// Returns the server and the incarnation of each journal that is being written.
    pub fn open_journals(&self) -> impl Iterator<Item = (ServerId, u64)> {
        self.processes.iter().filter_map(|(id, process)| {
            let journal = process.journal.as_ref()?;
            Some((ServerId(*id), journal.incarnation()))
        })
    }

    /// Carries out the output of a server, and passes the results of its writes and jobs back until there are no more.
    fn carry_out(&mut self, id: u64) {
        loop {
            let now = self.tick();
            let mut output = self.take_output(id);
            for (request, reply) in output.replies {
                let earlier = self.replies.insert(request, reply);
                assert_eq!(earlier, None, "{request:?} got two replies");
            }

            let mut results = Vec::new();
            results.extend(output.batch.map(|batch| self.write(id, batch)));
            for job in output.jobs {
                match self.run_job(id, job) {
                    Done::Message(to, message) => output.messages.push((to, message)),
                    Done::Input(input) => results.push(ReplicaInput::Snapshot(input)),
                    Done::Nothing => {}
                }
            }
            for (to, message) in output.messages {
                self.messages.push((id, to.0, message));
            }

            if results.is_empty() {
                return;
            }
            for result in results {
                self.process(id).replica.step(now, result);
            }
        }
    }

    /// Takes the output of a server. As in a real process, its journal is flushed before any of the output takes effect.
    fn take_output(&mut self, id: u64) -> Output {
        let process = self.process(id);
        let output = process.replica.output();
        if let Some(journal) = &mut process.journal {
            journal.flush().unwrap();
        }
        output
    }

    /// Writes a batch to the disk of a server, and returns the confirmation.
    fn write(&mut self, id: u64, batch: Batch) -> ReplicaInput {
        let disk = self.disks.get_mut(&id).unwrap();
        batch.writes().iter().for_each(|write| disk.apply(write));
        ReplicaInput::Core(batch.write(|_| Ok::<(), ()>(())).unwrap())
    }

    fn run_job(&mut self, id: u64, job: Job) -> Done {
        self.snapshot_files[&id].set_full(self.full == Some(id));
        self.process(id).snapshots.run(job).unwrap()
    }

    /// Lets the election timer of one server expire.
    pub fn election_timeout(&mut self, id: u64) {
        let before = self.replica(id).raft().term();
        while self.replica(id).raft().term() == before {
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
        self.advance_to(self.replica(id).driver().next_due().unwrap());
        self.wake(id);
    }

    /// Lets a server do whatever is due.
    fn wake(&mut self, id: u64) {
        let now = self.tick();
        self.process(id).replica.wake(now);
        self.carry_out(id);
    }

    /// Passes an event to a server.
    pub fn event(&mut self, id: u64, event: ReplicaInput) {
        let now = self.tick();
        self.process(id).replica.step(now, event);
        self.carry_out(id);
    }

    /// Kills the server after its disk has written the effects of an event, but before the server gets the
    /// confirmation.
    pub fn crash_in_write(&mut self, id: u64, event: ReplicaInput) {
        let now = self.tick();
        self.process(id).replica.step(now, event);
        let batch = self.take_output(id).batch.unwrap();
        let _unconfirmed = self.write(id, batch);
        self.kill(id);
    }

    /// Passes an event to a server, whose core must panic. Its process ends without closing the journal.
    pub fn panic_on(&mut self, id: u64, event: ReplicaInput) {
        let now = self.tick();
        let mut process = self.processes.remove(&id).unwrap();
        let result = catch_unwind(AssertUnwindSafe(|| process.replica.step(now, event)));
        assert!(result.is_err(), "the core does not panic");
    }

    /// Sends a client's request to a server. Its reply will be in `replies`, under the id that this returns.
    pub fn request(&mut self, id: u64, request: Request) -> RequestId {
        self.last_request.0 += 1;
        self.event(id, ReplicaInput::Request(self.last_request, request));
        self.last_request
    }

    /// Sends a request to the leader, and runs until the reply. Returns `None` without a leader, or after 200 ms.
    pub fn ask_leader(&mut self, request: Request) -> Option<Reply> {
        let sent = self.request(self.leader()?, request);
        (0..20).find_map(|_| {
            self.run(Span(10 * MS));
            self.replies.remove(&sent)
        })
    }

    /// Repeats a request until it succeeds.
    pub fn retry(&mut self, request: &Request) -> Reply {
        for _ in 0..200 {
            match self.ask_leader(request.clone()) {
                Some(reply @ (Reply::Done(..) | Reply::Value(_))) => return reply,
                _ => self.run(Span(20 * MS)),
            }
        }
        panic!("{request:?} never succeeded")
    }

    /// Lets time pass. In each millisecond, the waiting messages arrive, and the timers that are due fire.
    pub fn run(&mut self, span: Span) {
        let until = self.now().after(span);
        while self.now() < until {
            self.advance_to(self.now().after(Span(MS)));
            for (from, to, message) in std::mem::take(&mut self.messages) {
                let is_cut = [Some(from), Some(to)].contains(&self.disconnected);
                if !is_cut && self.processes.contains_key(&to) {
                    self.event(to, receive(from, message));
                }
            }

            let running: Vec<_> = self.processes.keys().copied().collect();
            for id in running {
                self.wake(id);
            }
        }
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

    /// Returns the commitIndex of a server.
    pub fn commit(&self, id: u64) -> u64 {
        self.replica(id).raft().commit().0
    }

    /// Returns whether a server believes that it leads.
    pub fn is_leader(&self, id: u64) -> bool {
        self.replica(id).raft().is_leader()
    }

    /// Returns the leader with the highest term.
    pub fn leader(&self) -> Option<u64> {
        let running = self.processes.keys().copied();
        let leaders = running.filter(|id| self.is_leader(*id));
        leaders.max_by_key(|id| self.replica(*id).raft().term())
    }

    /// Writes a snapshot file, and returns the input that reports it.
    pub fn snapshot(&mut self, id: u64) -> ReplicaInput {
        let job = Job::Take(self.replica(id).store().clone());
        let Done::Input(input) = self.run_job(id, job) else {
            panic!("no snapshot")
        };
        ReplicaInput::Snapshot(input)
    }
}

/// Returns the input with which a message arrives from the server `from`.
pub fn receive(from: u64, message: Message) -> ReplicaInput {
    ReplicaInput::Core(Input::Receive {
        from: ServerId(from),
        message,
    })
}
