//! What a driver must do beyond the obligations: deadlines, snapshots at the right time, and chunks in order.
//!
//! No message shows whether these are met, so this module keeps its own record of what the server has seen. Where the
//! documentation of the driver leaves room for another design, so do the checks.

use raftlab_actors::{CheckResult, Stopwatch};
use raftlab_core::Map;
use raftlab_core::{
    Apply, Chunk, Compaction, Driver, Effects, Flow, Index, Input, LogId, Options, Output,
    Progress, Raft, ServerId, Term, Time,
};

use super::{Broken, ELECTION};

pub(super) const SNAPSHOTS_WHEN_DUE: &str = "snapshots-when-due";
pub(super) const CHUNKS_CONTINUE: &str = "chunks-continue";
pub(super) const FOLLOWERS_ARE_TRACKED: &str = "followers-are-tracked";

/// Numbers of election timeouts without a message, and without progress, after which a follower is surely stalled.
const SILENT_AFTER: u64 = 2;
pub(super) const STUCK_AFTER: u64 = 20;

/// Number of election timeouts that a follower which answers may surely take to load a snapshot.
pub(super) const LOADING_MAX: u64 = 8;

/// The record of one process.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct DriverChecks {
    options: Options,
    stopwatch: Stopwatch,
    followers: Map<ServerId, Follower>,
    /// Last entry that the state machine was given.
    applied: Index,
    /// Number and size of the entries that it was given since it was last restored, or asked for a snapshot.
    grown_entries: u64,
    grown_bytes: u64,
    is_saving: bool,
    /// Term, snapshot and end of the last chunk that the host was given.
    last_chunk: Option<(Term, LogId, u64)>,
}

/// A leader's view of a follower's progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Follower {
    /// matchIndex, and the bytes of a snapshot that it has.
    position: (Index, u64),
    advanced_at: Time,
    heard_at: Time,
}

impl DriverChecks {
    /// Begins the record of a server that has started at the time `now`, and has deadlines.
    pub fn new(options: Options, now: Time, raft: &Raft) -> DriverChecks {
        let timing = options.timing.expect("the server has deadlines");
        DriverChecks {
            options,
            stopwatch: Stopwatch::start(timing, now, raft),
            followers: Map::new(),
            applied: options.applied,
            grown_entries: 0,
            grown_bytes: 0,
            is_saving: false,
            last_chunk: None,
        }
    }

    pub fn is_saving(&self) -> bool {
        self.is_saving
    }

    /// Records that the host is done with its snapshot, with or without success.
    pub fn end_snapshot(&mut self) {
        self.is_saving = false;
    }

    /// Records a step of the core, which has led to `raft`.
    pub fn note_step(&mut self, now: Time, input: &Input, raft: &Raft, effects: &Effects) {
        self.stopwatch.note_step(now, raft, &effects.restart);
        if let Input::Compact { .. } = input {
            self.end_snapshot();
        }

        self.followers
            .retain(|peer, _| raft.progress(*peer).is_some());
        for (peer, progress) in raft.all_progress() {
            let position = position(progress);
            let follower = self.followers.get_or_insert(
                peer,
                Follower {
                    position,
                    advanced_at: now,
                    heard_at: now,
                },
            );

            if position > follower.position {
                follower.advanced_at = now;
            }
            follower.position = position;
            if matches!(input, Input::Receive { from, .. } if *from == peer) {
                follower.heard_at = now;
            }
        }
    }

    /// Records an output of the driver, and returns the checks that it fails.
    pub fn check(&mut self, driver: &Driver, now: Time, output: &Output) -> Vec<Broken> {
        let raft = driver.raft();
        let results = [
            (Stopwatch::PROPERTY, self.stopwatch.check(driver)),
            (FOLLOWERS_ARE_TRACKED, self.check_contact(driver)),
            (
                SNAPSHOTS_WHEN_DUE,
                self.check_snapshot(raft, now, &output.apply),
            ),
            (
                CHUNKS_CONTINUE,
                self.check_chunks(raft.term(), &output.chunks_to_store),
            ),
        ];

        let mut broken = Vec::new();
        for (name, result) in results {
            if let Err(why) = result {
                broken.push(Broken { name, why });
            }
        }
        broken
    }

    fn check_contact(&self, driver: &Driver) -> CheckResult {
        for (peer, follower) in &self.followers {
            if driver.last_heard(*peer) != Some(follower.heard_at) {
                return Err(format!(
                    "the leader has noted the wrong time for the last message of {peer}. It should note each message"
                ));
            }
        }
        Ok(())
    }

    /// Checks that a chunk begins a snapshot, or continues the previous chunk of the same leader.
    fn check_chunks(&mut self, term: Term, chunks: &[Chunk]) -> CheckResult {
        for chunk in chunks {
            let previous = self.last_chunk.replace((term, chunk.last, chunk.end()));
            if chunk.offset > 0 && previous != Some((term, chunk.last, chunk.offset)) {
                return Err(format!(
                    "the server stores a chunk at offset {}. It should store only a chunk that continues those of the same leader and snapshot",
                    chunk.offset
                ));
            }
        }
        Ok(())
    }

    /// Records the `work` for the state machine, and checks that it asks for a snapshot exactly if one is due.
    fn check_snapshot(&mut self, raft: &Raft, now: Time, work: &[Apply]) -> CheckResult {
        for apply in work {
            match apply {
                Apply::Entry(entry) => {
                    self.applied = entry.id.index;
                    self.grown_entries += 1;
                    self.grown_bytes += entry.size();
                }
                Apply::Restore(snapshot) => {
                    self.applied = snapshot.last.index;
                    self.reset_growth();
                }
                Apply::TakeSnapshot(_) => {
                    self.check_request(raft, now)?;
                    self.is_saving = true;
                    self.reset_growth();
                }
                Apply::Read(_) => {}
            }
        }

        let may_wait = self.is_saving
            || !raft.can_compact(self.applied)
            || self
                .lagging(raft)
                .any(|(_, follower)| !follower.is_stalled(now));
        if self.has_grown(raft) && !may_wait {
            return Err(
                "the server takes no snapshot. It should, because its log has grown enough, and no follower is catching up".into(),
            );
        }
        Ok(())
    }

    fn check_request(&self, raft: &Raft, now: Time) -> CheckResult {
        let too_early = |reason: &str| {
            Err(format!(
                "the server starts a snapshot {reason}. It should wait"
            ))
        };
        if self.is_saving {
            return too_early("while it is still taking one");
        }

        // The driver also counts the entries that a durable state machine had already, and this record does not.
        let has_seen_all_entries = self.options.applied == Index(0);
        if has_seen_all_entries && !self.has_grown(raft) {
            return too_early("before the log has grown enough");
        }

        let mut lagging = self.lagging(raft);
        match lagging.find(|(_, follower)| follower.is_advancing(now)) {
            Some((peer, _)) => too_early(&format!("while {peer} catches up from the last one")),
            None => Ok(()),
        }
    }

    fn reset_growth(&mut self) {
        self.grown_entries = 0;
        self.grown_bytes = 0;
    }

    /// Returns whether the log has grown as much as [`Compaction`] says.
    fn has_grown(&self, raft: &Raft) -> bool {
        let last_length = raft.snapshot().map_or(0, |snapshot| snapshot.length);
        match self.options.compaction {
            Some(Compaction::Bytes(min)) => self.grown_bytes >= min.max(last_length / 3),
            Some(Compaction::Entries(count)) => self.grown_entries >= count,
            None => false,
        }
    }

    /// Returns the followers that lack entries which the leader's snapshot covers.
    fn lagging(&self, raft: &Raft) -> impl Iterator<Item = &(ServerId, Follower)> {
        let base = raft.log().base().index;
        self.followers.iter().filter(move |(_, follower)| {
            let (match_index, _) = follower.position;
            match_index < base
        })
    }
}

impl Follower {
    fn is_advancing(&self, now: Time) -> bool {
        timeouts_between(self.heard_at, now) == 0
            && timeouts_between(self.advanced_at, now) <= LOADING_MAX
    }

    fn is_stalled(&self, now: Time) -> bool {
        timeouts_between(self.heard_at, now) >= SILENT_AFTER
            || timeouts_between(self.advanced_at, now) >= STUCK_AFTER
    }
}

fn position(progress: &Progress) -> (Index, u64) {
    match progress.flow {
        Flow::Snapshot { held, .. } => (progress.match_index, held),
        Flow::Probe | Flow::Replicate { .. } => (progress.match_index, 0),
    }
}

/// Returns the number of whole election timeouts between two times.
fn timeouts_between(earlier: Time, later: Time) -> u64 {
    (later.0 - earlier.0) / ELECTION
}
