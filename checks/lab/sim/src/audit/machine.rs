//! The auditor's state machine, which gets its entries straight from the core's log.
//!
//! It is a real [`Store`], so it shows what the replica does wrong with its own. `raftlab random` compares the code of the
//! store itself with a model.

use std::collections::{BTreeMap, VecDeque};

use raftlab_core::{Index, LogId, Snapshot};
use raftlab_replica::audit::{AuditResult, equal, within};
use raftlab_replica::replica::{Counters, Output, Replica, Reply};
use raftlab_replica::storage::snapshots::Job;
use raftlab_replica::store::{Bytes, Pair, Store};

use super::core_steps::Committed;

/// A store that follows the replica's.
#[derive(Debug)]
pub struct Machine {
    store: Store,
    /// Stores of the snapshots that the core has installed, by their last entries.
    received: BTreeMap<LogId, Store>,
    /// Reads with the values that they have got in the present output, until the store has had these values.
    unmatched_reads: VecDeque<(Read, Option<Pair>)>,
    /// Last entry of the snapshot that is being taken.
    taking: Option<Index>,
    /// The replica's counters after the previous output.
    counters: Counters,
}

/// A linearizable read.
#[derive(Debug)]
pub struct Read {
    pub key: Bytes,
    /// commitIndex when the read arrived.
    pub commit: Index,
}

/// Work of the state machine for one output.
#[derive(Default)]
struct Work {
    snapshots: u64,
    entries: u64,
    /// Number of entries after the last snapshot. The replica must apply these, but may skip the earlier ones.
    entries_after_snapshots: u64,
}

impl Machine {
    pub fn new(store: Store) -> Machine {
        Machine {
            store,
            received: BTreeMap::new(),
            unmatched_reads: VecDeque::new(),
            taking: None,
            counters: Counters::default(),
        }
    }

    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Keeps the store of a snapshot that the core has installed.
    pub fn receive(&mut self, store: Store) {
        self.received.insert(store.applied(), store);
    }

    /// Ends the snapshot that is being taken, and returns its index.
    pub fn end_snapshot(&mut self) -> Option<Index> {
        self.taking.take()
    }

    /// Notes the value that a read has got in the present output.
    pub fn note_answer(&mut self, read: Read, value: Option<Pair>) {
        self.unmatched_reads.push_back((read, value));
    }

    /// Applies the `committed` entries and snapshots until this store has caught up with the replica's. Each outcome of
    /// a command, value of a read and store of a snapshot in `output` must match a state that this store has on the
    /// way.
    pub fn follow(
        &mut self,
        committed: &mut VecDeque<Committed>,
        replica: &Replica,
        output: &Output,
    ) -> AuditResult {
        let applied = replica.store().applied();
        let outcomes = output.replies.iter().filter_map(|(_, reply)| match reply {
            Reply::Done(entry, outcome) => Some((*entry, outcome)),
            _ => None,
        });
        let mut outcomes = outcomes.peekable();

        // Count what is applied here, to compare it with the replica's counters at the end.
        let mut work = Work::default();

        // The replica may have answered a read or begun a snapshot between any two entries. So check the state before
        // the first entry, and after each one.
        self.check_present_state(&output.jobs)?;
        while self.store.applied().index < applied.index
            && let Some(next) = committed.pop_front()
        {
            match next {
                Committed::Entry(entry) => {
                    let expected = self.store.apply(&entry);
                    // An entry has an outcome only if a client has waited for it at this server.
                    if let Some((_, outcome)) = outcomes.next_if(|(id, _)| *id == entry.id) {
                        equal("the outcome of a command", &expected, outcome)?;
                    }
                    work.entries += 1;
                    work.entries_after_snapshots += 1;
                }
                Committed::Snapshot(last) => {
                    let Some(store) = self.received.remove(&last) else {
                        return equal("the store of an installed snapshot", Some(last), None);
                    };
                    self.store = store;
                    work.snapshots += 1;
                    work.entries_after_snapshots = 0;
                }
            }
            self.check_present_state(&output.jobs)?;
        }

        equal("the last applied entry", self.store.applied(), applied)?;
        equal("an outcome without an applied entry", None, outcomes.next())?;

        // `check_present_state` has removed each read whose value matched a state. If a read is left, one of these two
        // comparisons fails, and says why.
        if let Some((read, value)) = self.unmatched_reads.pop_front() {
            within(
                "the last entry that a read sees",
                read.commit..,
                applied.index,
            )?;
            equal("the value of a read", self.store.get(&read.key.0), value)?;
        }
        self.check_counters(&work, replica.counters())
    }

    /// Ticks off the reads that the store explains as it is now, and checks a snapshot that begins here.
    fn check_present_state(&mut self, jobs: &[Job]) -> AuditResult {
        let applied = self.store.applied().index;
        while let Some((read, value)) = self.unmatched_reads.front()
            && read.commit <= applied
            && self.store.get(&read.key.0) == *value
        {
            self.unmatched_reads.pop_front();
        }

        for job in jobs {
            if let Job::Take(store) = job
                && store.applied().index == applied
            {
                let unfinished = self.taking.replace(applied);
                equal(
                    "the snapshot in progress when another begins",
                    None,
                    unfinished,
                )?;
                store.audit(&self.store)?;
            }
        }
        Ok(())
    }

    fn check_counters(&mut self, work: &Work, counters: Counters) -> AuditResult {
        let before = std::mem::replace(&mut self.counters, counters);

        // The driver may skip whatever a later snapshot covers.
        let entries = before.applied + work.entries_after_snapshots..=before.applied + work.entries;
        within("applied entries", entries, counters.applied)?;
        let installed = before.snapshots_installed;
        let snapshots = installed + work.snapshots.min(1)..=installed + work.snapshots;
        within(
            "installed snapshots",
            snapshots,
            counters.snapshots_installed,
        )
    }
}

/// Checks that a store which was loaded from a file is the one that `snapshot` describes.
pub fn check_loaded(snapshot: &Snapshot, store: &Store) -> AuditResult {
    let summary = store.summary();
    equal(
        "the last entry of a loaded store",
        snapshot.last,
        store.applied(),
    )?;
    equal(
        "the length of a loaded store",
        snapshot.length,
        summary.length,
    )?;
    equal(
        "the checksum of a loaded store",
        &*snapshot.reference,
        &summary.checksum,
    )
}
