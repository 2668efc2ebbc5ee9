//! One replica without a cluster, whose caller decides what happens next.
//!
//! In a simulated cluster, a job takes about as long as it would in reality, and peers send only what the protocol makes
//! them send. So some orders of events practically never occur. Here any message can arrive at any time, and writes, jobs
//! and their results wait for as long as the caller likes. The replica has its real log and snapshot files, and is audited
//! as in a cluster.

mod entries;
mod event;
mod files;

use std::collections::{BTreeSet, VecDeque};
use std::fmt::Display;
use std::mem;

use raftlab_api::peers::Peers;
use raftlab_core::{Body, Config, Durable, Entry, Input, LogId, Message, Span, Time};
use raftlab_replica::audit::{AuditResult, equal};
use raftlab_replica::replica::{Replica, ReplicaInput, Request};
use raftlab_replica::storage::disk::MemoryDisk;
use raftlab_replica::storage::snapshots::{Job, SnapshotInput};
use raftlab_replica::storage::wal::Identity;
use raftlab_replica::store::Store;
use raftlab_replica::store::quota::Quota;
use raftlab_replica::telemetry::status::Status;

use self::entries::{EntryTree, store_after};
pub use self::event::{ArrivingChunk, Event, Thread};
use crate::audit::{space, status};
use crate::client::ClientId;
use crate::contacts::Contacts;
use crate::host::{Host, HostSettings};
use crate::pending_requests::PendingRequests;
use crate::server::CLUSTER;
use crate::violation::Violation;

/// Number of times that a settling replica waits. One task can lead to the next: a damaged snapshot is noticed, then
/// written again, and then the older files are removed.
const SETTLE_ROUNDS: usize = 5;

/// Number of election timeouts for which it waits each time, more than any pause of a replica.
const SETTLE_TIMEOUTS: u64 = 12;

/// Number of turns within which a replica without any input must run out of work.
const SETTLE_TURNS_MAX: usize = 1000;

/// Settings of a single replica.
#[derive(Clone, Debug)]
pub struct SingleReplicaSettings {
    /// Settings of the core.
    pub config: Config,
    /// Settings of the replica and its log.
    pub host: HostSettings,
    /// Limit on the store and the log.
    pub quota: Quota,
}

/// A replica with its disk, its two threads for jobs, and its waiting clients.
#[derive(Debug)]
pub struct SingleReplica {
    settings: SingleReplicaSettings,
    host: Host,
    /// Number of starts.
    incarnation: u64,
    now: Time,
    pending_requests: PendingRequests,
    contacts: Contacts,
    /// Queues of each [`Thread`].
    threads: [Queues; 2],
    /// Number of snapshots that the replica has begun to take.
    begun_snapshots: u64,
    entries: EntryTree,
    /// Snapshots of which a damaged chunk has arrived.
    damaged_transfers: BTreeSet<LogId>,
}

/// The jobs that a thread has yet to run, and the results that have yet to reach the replica.
#[derive(Debug, Default)]
struct Queues {
    jobs: VecDeque<Job>,
    results: VecDeque<SnapshotInput>,
}

impl SingleReplicaSettings {
    fn start(&self, disk: MemoryDisk, incarnation: u64, now: Time) -> Result<Host, Violation> {
        let server = self.config.id();
        let identity = Identity {
            cluster: CLUSTER,
            server,
        };
        let config = self.config.clone();
        let mut host = Host::start(
            disk,
            identity,
            incarnation,
            config,
            self.host.clone(),
            now,
            || None,
        )
        .map_err(|error| Violation::Recovery(format!("{server} did not start: {error}")))?;
        host.replica = host.replica.with_quota(self.quota);
        Ok(host)
    }
}

impl SingleReplica {
    /// Starts a replica on an empty disk.
    ///
    /// # Errors
    ///
    /// If it does not start.
    pub fn start(settings: SingleReplicaSettings) -> Result<SingleReplica, Violation> {
        let incarnation = 1;
        let now = Time(0);
        Ok(SingleReplica {
            host: settings.start(MemoryDisk::default(), incarnation, now)?,
            settings,
            incarnation,
            now,
            pending_requests: PendingRequests::default(),
            contacts: Contacts::default(),
            threads: Default::default(),
            begun_snapshots: 0,
            entries: EntryTree::default(),
            damaged_transfers: BTreeSet::new(),
        })
    }

    /// Returns the replica.
    pub fn replica(&self) -> &Replica {
        &self.host.replica
    }

    /// Returns whether a thread has a job to run.
    pub fn has_job(&self, thread: Thread) -> bool {
        !self.threads[thread as usize].jobs.is_empty()
    }

    /// Returns the result that a thread will report next, if it has one.
    pub fn next_result(&self, thread: Thread) -> Option<&SnapshotInput> {
        self.threads[thread as usize].results.front()
    }

    /// Lets an event happen, and checks the replica.
    ///
    /// # Errors
    ///
    /// Returns the first thing that the replica has done wrong.
    pub fn handle(&mut self, event: &Event) -> Result<(), Violation> {
        let takes_input = self.replica().driver().accepts_input();
        match event.clone() {
            // With `DiskIo::Inline`, the replica takes no input during a write, so these events have no effect then.
            Event::Input(_) | Event::Chunk(_) | Event::Request(_) | Event::Report(_)
                if !takes_input => {}
            Event::Input(input) => self.receive(input),
            Event::Chunk(chunk) => self.receive_chunk(chunk),
            Event::Request(request) => self.request(request),
            Event::Report(thread) => self.report(thread)?,
            Event::Turn(applied_max) => self.turn(applied_max),
            Event::Wait(span) => self.now = self.now.after(span),
            Event::TakeSnapshot => _ = self.host.replica.take_snapshot(),
            Event::Scrape => self.note(status::check_metrics(Status::of(self.replica()), self.now)),
            Event::Settle => self.settle()?,

            Event::Sync => self.sync()?,
            Event::Prepare => {
                if let Err(error) = self.host.prepare() {
                    self.exit(&error, &self.host.possible_contents())?;
                }
            }
            Event::Work(thread) => self.work(thread)?,
            Event::WorkOnFullDisk(thread) => {
                // `work` makes room on the disk again after its step.
                self.host.disk().set_full(true);
                self.work(thread)?;
            }
            Event::Fault(number, fault) => self.host.disk().inject_fault(number, fault),
            Event::Rot(random) => self.rot(random),
            Event::Inspect(damage, random) => self.inspect(damage, random),
            Event::Restart {
                operations,
                power_cut,
                features,
            } => {
                self.settings.config = self.settings.config.clone().with(features);
                self.kill(operations, power_cut)?;
            }
        }

        // Note the commits and the entries now, because a later event may compact or truncate the log.
        let raft = self.host.replica.raft();
        self.pending_requests.note_commits(raft);
        self.entries.add(raft.log().base(), raft.log().entries());
        mem::take(&mut self.host.violations)
            .into_iter()
            .next()
            .map_or(Ok(()), Err)
    }

    fn note(&mut self, result: AuditResult) {
        self.host.note_audit(result);
    }

    fn step(&mut self, input: ReplicaInput) {
        if let ReplicaInput::Core(Input::Receive { from, message }) = &input {
            self.contacts
                .note_message(*from, message, &self.host.replica, self.now);
        }
        self.host.step(self.now, input);
    }

    fn receive(&mut self, mut input: Input) {
        if let Input::Receive { message, .. } = &mut input
            && let Body::AppendEntries { prev, entries, .. } = &mut message.body
        {
            self.entries.reconcile(*prev, entries);
        }
        self.step(ReplicaInput::Core(input));
    }

    /// Fills a chunk with the bytes of its snapshot, and passes it to the replica. There is no real leader, so the
    /// snapshot is built from the entries that the replica has seen, and from made-up ones where those are missing.
    fn receive_chunk(&mut self, arriving: ArrivingChunk) {
        let mut chunk = arriving.header;
        let last = chunk.last;

        // Skip a snapshot that no leader could have.
        if self.contradicts_commits(last) {
            return;
        }

        // Build the snapshot that a leader would have at `last`, and cut the chunk out of its bytes.
        let covered_entries = self.path_to(last);
        let bytes = self.store_of(&covered_entries).snapshot();

        let rest = bytes
            .iter()
            .skip(usize::try_from(chunk.offset).unwrap_or(usize::MAX));
        let mut data: Vec<u8> = rest.take(arriving.bytes_max).copied().collect();
        if arriving.is_damaged && !data.is_empty() {
            let middle = data.len() / 2;
            data[middle] ^= 1;
            self.damaged_transfers.insert(last);
        }
        chunk.data = data.into();
        chunk.length = bytes.len() as u64;

        let message = Message {
            term: arriving.term,
            body: Body::InstallSnapshot(chunk),
        };
        self.step(ReplicaInput::Core(Input::Receive {
            from: arriving.from,
            message,
        }));

        // If the core has accepted the transfer, remember the snapshot's entries. Some may be made up, and later chunks
        // and messages must agree with them.
        if self
            .replica()
            .raft()
            .incoming()
            .is_some_and(|incoming| incoming.last == last)
        {
            self.entries.add(LogId::ZERO, &covered_entries);
        }
    }

    /// Passes the oldest result of a thread to the replica.
    fn report(&mut self, thread: Thread) -> Result<(), Violation> {
        match self.threads[thread as usize].results.pop_front() {
            // The peers have contradicted each other during the transfer. Only a crash can undo that.
            Some(SnapshotInput::Finished(_, Some(store)))
                if self.contradicts_commits(store.applied()) =>
            {
                let operations = 0;
                let power_cut = None;
                self.kill(operations, power_cut)?;
            }
            Some(result) => self.step(ReplicaInput::Snapshot(result)),
            None => {}
        }
        Ok(())
    }

    /// Returns whether a snapshot up to `last` would make the terms of committed entries fall, which no leader can do.
    fn contradicts_commits(&self, last: LogId) -> bool {
        let raft = self.replica().raft();
        last.index > raft.commit() && Some(last.term) < raft.log().term_at(raft.commit())
    }

    fn path_to(&self, last: LogId) -> Vec<Entry> {
        self.entries.path_to(last, self.replica().raft().log())
    }

    /// Returns the store that has applied `path`, which begins with the first entry of a log.
    fn store_of(&self, path: &[Entry]) -> Store {
        store_after(
            Store::new(self.settings.host.sessions_max, Peers::default()),
            path,
        )
    }

    fn request(&mut self, request: Request) {
        // A new leader first appends the founding id. That entry must not be taken for the request's.
        if self.replica().store().founding_id().is_none() {
            self.wake();
        }

        let attempt = 0;
        let id = self.pending_requests.open(
            ClientId(0),
            attempt,
            request.clone(),
            &self.host.replica,
            self.now,
        );
        self.step(ReplicaInput::Request(id, request));
        self.pending_requests
            .note_entry(id, self.host.replica.raft());
    }

    fn wake(&mut self) {
        let raft = self.replica().raft();
        let last_before = raft.log().last();
        let term_before = raft.term();
        let needed_transfer = raft
            .incoming()
            .filter(|incoming| incoming.last.index > raft.commit());

        self.host.replica.wake(self.now);
        let raft = self.replica().raft();
        if needed_transfer.is_some() && raft.term() == term_before {
            self.note(equal(
                "the transfer in progress",
                needed_transfer,
                raft.incoming(),
            ));
        }

        self.contacts.note_awake(self.now);
        self.host.audit_health(self.now);
        self.pending_requests
            .note_change(last_before, self.host.replica.raft(), self.now);
        self.pending_requests.note_commits(self.host.replica.raft());
    }

    /// Fires the due timers, takes the output, and checks what the replica says about itself.
    fn turn(&mut self, applied_max: usize) {
        if self.replica().driver().accepts_input() {
            self.wake();
        }
        self.take_output(applied_max);

        let replica = &self.host.replica;
        let evidence = replica.evidence();
        let claims = [
            self.contacts
                .check_leader(evidence.leader(self.now), replica, self.now),
            self.contacts
                .check_readiness(evidence.readiness(self.now), replica, self.now),
        ];
        let false_claims = claims.into_iter().filter_map(Result::err);
        self.host
            .violations
            .extend(false_claims.map(Violation::Status));
    }

    /// Audits the replica, checks its replies, and queues its jobs. Its messages go nowhere.
    fn take_output(&mut self, applied_max: usize) {
        if let Some(auditor) = &mut self.host.auditor {
            auditor.request_whole_comparison();
        }
        let output = self.host.output(applied_max);

        for (id, reply) in output.replies {
            if let Some(pending) = self.pending_requests.close(id)
                && let Err(message) = pending.check(&reply, &self.host.replica, self.now)
            {
                self.host.violations.push(Violation::Reply(message));
            }
        }
        for job in output.jobs {
            let thread = if matches!(job, Job::Take(_)) {
                self.begun_snapshots += 1;
                Thread::Files
            } else {
                Thread::Chunks
            };
            self.threads[thread as usize].jobs.push_back(job);
        }
    }

    /// Starts the process again after it has ended with `error`, which only an injected fault explains.
    fn exit(&mut self, error: &dyn Display, possible: &[Durable]) -> Result<(), Violation> {
        if !self.host.disk().has_failed() {
            let id = self.replica().raft().id();
            return Err(Violation::Recovery(format!(
                "{id} ended without a fault: {error}"
            )));
        }
        self.restart(self.host.disk().process_exit(), possible)
    }

    /// Lets the replica finish its work, and checks that none is left.
    fn settle(&mut self) -> Result<(), Violation> {
        self.cancel_fault();
        let pause = Span(self.replica().timing().election().0 * SETTLE_TIMEOUTS);
        self.drain()?;
        let mut begun_before_last_round = 0;
        for _ in 0..SETTLE_ROUNDS {
            begun_before_last_round = self.begun_snapshots;
            self.now = self.now.after(pause.max(self.replica().limits().wait));

            // An election writes a vote, and the replica tidies up only while it writes nothing. So the timers go first.
            while let Some(timer) = self.replica().driver().due(self.now) {
                self.receive(Input::Timeout(timer));
            }
            self.take_output(usize::MAX);
            self.handle(&Event::Sync)?;
            self.drain()?;
        }

        let begun_while_idle = self.begun_snapshots - begun_before_last_round;
        self.note(equal("snapshots of an idle replica", 0, begun_while_idle));
        self.note(self.check_idle());
        Ok(())
    }

    /// Checks a replica that has had the time to finish its work.
    fn check_idle(&self) -> AuditResult {
        let replica = &self.host.replica;
        let applied = replica.store().applied();
        equal(
            "clients without a reply in the end",
            0,
            self.pending_requests.waiting(),
        )?;
        equal(
            "the last applied entry in the end",
            replica.raft().commit(),
            applied.index,
        )?;
        replica
            .store()
            .audit(&self.store_of(&self.path_to(applied)))?;

        if let Some(incoming) = replica.raft().incoming() {
            equal(
                "the stored bytes of a transfer in the end",
                incoming.received,
                incoming.stored,
            )?;
        }
        equal(
            "whether the log stays too long",
            false,
            space::is_snapshot_urgent(replica),
        )?;
        self.check_files_of_idle_replica()
    }

    /// Runs all writes and jobs, and those that follow from them.
    fn drain(&mut self) -> Result<(), Violation> {
        for _ in 0..SETTLE_TURNS_MAX {
            self.handle(&Event::Turn(usize::MAX))?;
            let is_empty = |queues: &Queues| queues.jobs.is_empty() && queues.results.is_empty();
            if self.host.writing().is_empty() && self.threads.iter().all(is_empty) {
                return Ok(());
            }

            self.handle(&Event::Sync)?;
            for thread in [Thread::Files, Thread::Chunks] {
                while self.has_job(thread) {
                    self.handle(&Event::Work(thread))?;
                }
                self.handle(&Event::Report(thread))?;
            }
        }
        self.note(equal("whether its work ever ends", true, false));
        Ok(())
    }
}
