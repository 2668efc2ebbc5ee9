//! The audit of a replica: after each step, its derived state must equal its definition.
//!
//! **Problem.** Many bugs around the core are a copy that has drifted from its original: a size that has missed a
//! truncation, or a store that no longer belongs to its log. A run executes such a bug many times before a client can
//! notice it, if one ever does.
//!
//! **Idea.** The auditor sees what enters and leaves the replica, and each step of its core. From these alone, it keeps a
//! second store and its own counts. The replica must agree with them.
//!
//! | what is compared | when |
//! |---|---|
//! | the last applied entry, outcomes and values in replies, stores in snapshots, waiting clients, counters, dropped messages, health | in each step |
//! | the whole store with its sessions, the whole log with its size and its file, the queues, the status and its events | in each step that changes the role, the term, the members or the stored snapshot, or truncates the log; otherwise as often as their size allows |
//!
//! A copy that has drifted usually stays wrong, so a later comparison still finds it. Comparing everything in each step
//! made `raftlab random` 1.5 to 1.8 times as slow.
//!
//! A [single replica](crate::single_replica) is small, so there everything is compared in each step, and the files are read back, too.

mod core_steps;
mod machine;
pub(crate) mod space;
pub(crate) mod status;

use std::collections::BTreeMap;

use raftlab_api::role::Role;
use raftlab_core::{Answer, Body, Durable, Effects, Index, Input, LogId, Span, Stored, Term, Time};
use raftlab_replica::audit::{AuditResult, Mismatch, equal, equal_durable, within};
use raftlab_replica::replica::{
    Blockage, Counters, Output, Replica, ReplicaInput, Reply, Request, RequestId,
};
use raftlab_replica::storage::disk::{Disk, MemoryDisk};
use raftlab_replica::storage::snapshots::{Job, SnapshotInput};
use raftlab_replica::storage::wal::{Wal, snapshot_name};
use raftlab_replica::telemetry::status::Status;

pub(crate) use self::core_steps::CoreSteps;
use self::machine::{Machine, Read};

/// Least number of ordinary steps between two whole comparisons.
const STEPS_BETWEEN_MIN: u64 = 256;

/// Number of bytes in the store that add one step to that, as each entry of the log does.
const BYTES_PER_STEP: u64 = 64;

/// Number of election timeouts for which a follower drops chunks after its disk was too full for one.
const PAUSE_TIMEOUTS: u64 = 10;

/// Number of election timeouts after which a leader must report that it commits nothing.
const STALL_TIMEOUTS: u64 = 3;

/// The auditor of one process.
#[derive(Debug)]
pub(crate) struct Auditor {
    core: CoreSteps,
    machine: Machine,
    /// Requests without a reply. The value is set for a read that the core has accepted.
    requests: BTreeMap<RequestId, Option<Read>>,
    /// The part of the counters that follows from inputs and replies.
    counted: Counters,
    /// Number of replies that have ended a proposal.
    ended_proposals: u64,
    /// Number of reports that the file of the present snapshot is damaged.
    damage_reports: u64,
    /// Time until which chunks are dropped.
    paused_until: Time,
    /// Start of the log when a snapshot last found the disk full.
    failed_at_base: Option<LogId>,
    /// A leader's commitIndex, and the time since which entries have waited behind it.
    stalled: Option<(Index, Time)>,
    /// Status at the last whole comparison.
    status: Status,
    landmarks: Option<Landmarks>,
    /// Number of ordinary steps until the next whole comparison.
    steps_to_skip: u64,
}

/// Values that rarely change, and whose change is likely to leave derived state behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Landmarks {
    term: Term,
    role: Role,
    last_change: Option<Index>,
    stored_base: Index,
    truncated: u64,
    restored: u64,
}

impl Auditor {
    /// Begins the audit of a replica that has just started. Fails if its store is not that of its snapshot.
    pub fn start(core: CoreSteps, replica: &Replica) -> Result<Auditor, Mismatch> {
        if let Some(snapshot) = replica.raft().snapshot() {
            machine::check_loaded(snapshot, replica.store())?;
        }
        Ok(Auditor {
            core,
            machine: Machine::new(replica.store().clone()),
            requests: BTreeMap::new(),
            counted: Counters::default(),
            ended_proposals: 0,
            damage_reports: 0,
            paused_until: Time(0),
            failed_at_base: None,
            stalled: None,
            status: Status::of(replica),
            landmarks: None,
            steps_to_skip: 0,
        })
    }

    /// Makes the audit of the next output compare everything, including the whole store and the whole log.
    pub fn request_whole_comparison(&mut self) {
        self.steps_to_skip = 0;
    }

    /// Passes an input to the replica, and checks what it does with it at once.
    pub fn step(&mut self, replica: &mut Replica, now: Time, input: ReplicaInput) -> AuditResult {
        match input {
            ReplicaInput::Core(input) => self.pass_to_core(replica, now, input)?,
            ReplicaInput::Request(id, request) => self.pass_request(replica, now, id, request),
            ReplicaInput::Snapshot(report) => self.pass_report(replica, now, report)?,
        }

        // The store changes only when the host takes an output.
        let expected = self.machine.store().applied();
        equal(
            "the last applied entry",
            expected,
            replica.store().applied(),
        )
    }

    /// Checks that an input reaches the core, unless the disk has no room for what it brings.
    fn pass_to_core(&mut self, replica: &mut Replica, now: Time, input: Input) -> AuditResult {
        let mut must_drop = false;
        let mut is_unmeasured = false;
        if let Input::Receive { message, .. } = &input {
            match &message.body {
                Body::InstallSnapshot(_) if now < self.paused_until => {
                    self.counted.chunks_ignored += 1;
                    must_drop = true;
                }
                Body::AppendEntries { entries, .. } if !entries.is_empty() => {
                    is_unmeasured = !space::has_small_limits(replica);
                    must_drop = !is_unmeasured && space::must_drop_entries(replica);
                }
                _ => {}
            }
        }

        let steps_before = self.core.notes().steps;
        replica.step(now, ReplicaInput::Core(input));
        let is_dropped = self.core.notes().steps == steps_before;
        if is_dropped && is_unmeasured {
            must_drop = space::must_drop_entries(replica);
        }
        equal(
            "whether an input is dropped for lack of space",
            must_drop,
            is_dropped,
        )
    }

    fn pass_request(&mut self, replica: &mut Replica, now: Time, id: RequestId, request: Request) {
        let read = match &request {
            Request::Get(key) => Some(Read {
                key: key.clone(),
                commit: replica.raft().commit(),
            }),
            _ => None,
        };

        self.core.notes().answer = None;
        replica.step(now, ReplicaInput::Request(id, request));
        let is_accepted = self.core.notes().answer == Some(Answer::Reading);
        self.requests.insert(id, read.filter(|_| is_accepted));
    }

    /// Passes the result of a job on snapshot files to the replica, checks the result, and updates the auditor's state.
    fn pass_report(
        &mut self,
        replica: &mut Replica,
        now: Time,
        report: SnapshotInput,
    ) -> AuditResult {
        let old_base = replica.raft().log().base();
        replica.step(now, ReplicaInput::Snapshot(report.clone()));

        match report {
            // The server's own snapshot is written, and must be the one that the auditor saw begin.
            SnapshotInput::Finished(Input::Compact { through, .. }, _) => {
                let begun = self.machine.end_snapshot();
                equal("the index of a new snapshot", begun, Some(through))?;
            }
            // The leader's snapshot has arrived completely. The core has installed it only if the start of the log has
            // moved.
            SnapshotInput::Finished(Input::Stored(Stored::Whole(snapshot)), Some(store)) => {
                self.request_whole_comparison();
                machine::check_loaded(&snapshot, &store)?;
                if replica.raft().log().base() != old_base {
                    self.machine.receive(*store);
                }
            }
            SnapshotInput::Finished(..) => {}
            SnapshotInput::DiskFull(chunk) => {
                self.counted.snapshots_failed += 1;
                self.failed_at_base = Some(old_base);
                // With a chunk, the leader's snapshot has failed, and the replica drops chunks for a while. Without
                // one, the server's own snapshot is given up.
                if chunk.is_some() {
                    self.paused_until = now.after(timeouts(replica, PAUSE_TIMEOUTS));
                } else {
                    self.machine.end_snapshot();
                }
            }
            // A snapshot from the leader does not match its checksum.
            SnapshotInput::Damaged(_) => self.counted.chunks_ignored += 1,
            // One of the server's own snapshot files is damaged. That counts only if it holds the present snapshot.
            SnapshotInput::Rotten(last) => self.damage_reports += u64::from(last == old_base),
        }
        Ok(())
    }

    /// Checks the health that the replica has found when it was woken at the time `now`.
    pub fn after_wake(&mut self, replica: &Replica, now: Time) -> AuditResult {
        let raft = replica.raft();
        let has_uncommitted = raft.is_leader() && raft.commit() < raft.log().last().index;
        self.stalled
            .take_if(|(commit, _)| !has_uncommitted || *commit != raft.commit());
        if has_uncommitted {
            self.stalled.get_or_insert((raft.commit(), now));
        }
        let patience = timeouts(replica, STALL_TIMEOUTS);
        let is_stalled = self
            .stalled
            .is_some_and(|(_, since)| since.after(patience) <= now);

        let has_failed = self.failed_at_base == Some(raft.log().base());
        let awaits_chunks = now < self.paused_until.after(timeouts(replica, 1));
        // With the limits of a real server, the log is measured only to test a claim.
        let is_measured = space::has_small_limits(replica) || replica.blockage().is_some();
        let is_log_full = || is_measured && space::is_log_full(replica);
        let expected = if has_failed && (awaits_chunks || is_log_full()) {
            Some(Blockage::DiskFull)
        } else if replica.blockage() == Some(Blockage::AtLeader) {
            // That comes from the leader's greetings, which the auditor does not see.
            return Ok(());
        } else {
            is_stalled.then_some(Blockage::NoCommits)
        };
        equal(
            "the reason why writes are blocked",
            expected,
            replica.blockage(),
        )
    }

    /// Checks an output that the replica has just returned, and its state afterwards.
    pub fn after_output(
        &mut self,
        replica: &Replica,
        output: &Output,
        wal: &Wal<MemoryDisk>,
    ) -> AuditResult {
        self.note_replies(output)?;
        self.machine
            .follow(&mut self.core.notes().committed, replica, output)?;
        self.check_counters(replica)?;

        let stored_base = wal.durable().log.base().index;
        for job in &output.jobs {
            if let Job::Remove(index) = job {
                within("the oldest snapshot that is kept", ..=stored_base, *index)?;
            }
        }

        let raft = replica.raft();
        let landmarks = Some(Landmarks {
            term: raft.term(),
            role: Role::of(raft),
            last_change: raft.log().changes().next_back().map(|(index, _)| index),
            stored_base,
            truncated: replica.counters().truncated,
            restored: replica.counters().snapshots_installed,
        });
        if self.steps_to_skip > 0 && landmarks == self.landmarks {
            self.steps_to_skip -= 1;
            return Ok(());
        }
        self.landmarks = landmarks;
        self.compare_all(replica, wal)
    }

    fn note_replies(&mut self, output: &Output) -> AuditResult {
        for (id, reply) in &output.replies {
            let Some(read) = self.requests.remove(id) else {
                return equal("a reply for which no client waits", None, Some(reply));
            };
            match (read, reply) {
                (Some(read), Reply::Value(value)) => {
                    self.counted.reads += 1;
                    self.machine.note_answer(read, value.clone());
                }
                (Some(_), Reply::NotLeader(_)) => self.counted.reads_refused += 1,
                (None, Reply::Done(..) | Reply::Unknown) => self.ended_proposals += 1,
                (None, Reply::Replaced) => {
                    self.ended_proposals += 1;
                    self.counted.replaced += 1;
                }
                (None, Reply::OverQuota(_)) => self.counted.over_quota += 1,
                _ => {}
            }
        }
        Ok(())
    }

    /// Compares the replica's counters with what the auditor has counted in inputs, replies and steps of the core.
    fn check_counters(&self, replica: &Replica) -> AuditResult {
        let Counters {
            proposed,
            replaced,
            over_quota,
            reads,
            reads_refused,
            snapshots_taken,
            snapshots_failed,
            snapshots_damaged,
            chunks_ignored,
            truncated,
            // The auditor's own state machine, `self.machine`, checks these.
            applied: _,
            snapshots_installed: _,
        } = replica.counters();
        let counted = &self.counted;
        let core = self.core.notes();

        // A client waits for a write, a read, or the round of replication that precedes a membership change.
        let waiting = replica.proposals() + replica.reads() + replica.rounds();
        equal("waiting clients", self.requests.len(), waiting)?;
        equal(
            "proposals",
            self.ended_proposals + replica.proposals() as u64,
            proposed,
        )?;
        equal("replaced proposals", counted.replaced, replaced)?;
        equal("requests over the quota", counted.over_quota, over_quota)?;
        equal("answered reads", counted.reads, reads)?;
        equal("refused reads", counted.reads_refused, reads_refused)?;

        equal("truncated entries", core.truncated, truncated)?;
        equal("taken snapshots", core.compactions, snapshots_taken)?;
        equal(
            "failed snapshots",
            counted.snapshots_failed,
            snapshots_failed,
        )?;
        // The same damage can be reported several times, so the number of reports is only an upper bound.
        within(
            "damaged snapshots",
            ..=self.damage_reports,
            snapshots_damaged,
        )?;
        equal(
            "ignored chunks",
            counted.chunks_ignored + core.chunks_ignored,
            chunks_ignored,
        )
    }

    /// Makes the comparisons whose cost grows with the log and the store.
    fn compare_all(&mut self, replica: &Replica, wal: &Wal<MemoryDisk>) -> AuditResult {
        replica.audit()?;
        replica.store().audit(self.machine.store())?;
        check_stored(replica, wal)?;
        let reads = self.requests.values().flatten().count();
        equal("clients that wait for a read", reads, replica.reads())?;

        let status = Status::of(replica);
        status::check(&status, replica)?;
        status::check_events(&self.status, &status, replica)?;

        let entries = replica.raft().log().entries().len() as u64;
        self.steps_to_skip = STEPS_BETWEEN_MIN + entries + status.store_bytes / BYTES_PER_STEP;
        self.status = status;
        Ok(())
    }
}

/// Checks that the log, with its pending writes, has the state of the core, and that their snapshots have files.
fn check_stored(replica: &Replica, wal: &Wal<MemoryDisk>) -> AuditResult {
    let raft = replica.raft();
    let expected = Durable {
        term: raft.term(),
        voted_for: raft.voted_for(),
        snapshot: raft.snapshot().cloned(),
        log: raft.log().clone(),
        promise: raft.promise(),
    };
    let mut stored = wal.durable().clone();
    for write in replica.driver().unsynced().flat_map(Effects::writes) {
        stored.apply(write);
    }
    equal_durable(&expected, &stored)?;

    for snapshot in wal.durable().snapshot.iter().chain(raft.snapshot()) {
        if wal.disk().read(&snapshot_name(snapshot.last), 0).is_err() {
            return equal("the file of a snapshot in use", Some(snapshot.last), None);
        }
    }
    Ok(())
}

/// Returns the duration of `count` election timeouts.
fn timeouts(replica: &Replica, count: u64) -> Span {
    Span(replica.timing().election().0.saturating_mul(count))
}
