//! A test of each field of a server, for a model checker. Compiled only with the feature `weaken`.
//!
//! **Problem.** Many bugs are a copy that has drifted from its original: a field that never reached the disk, or an
//! index that missed a truncation. The harm shows many steps later, often beyond the bounds of any search.
//!
//! **Idea.** Each field is of one of three kinds, and two of them can be tested in every state:
//!
//! | kind | meaning | test |
//! |---|---|---|
//! | stored | it must survive a crash | it equals the field on the disk, once all writes are finished |
//! | derived | it follows from other fields | it equals its definition, which is computed here from scratch |
//! | volatile | a crash may lose it, and nothing else determines it | none here: the properties limit how it changes |
//!
//! **Rule.** Every struct is taken apart field by field, and an unused variable is an error. So a new field does not
//! compile until its author has decided which kind it is.

#![deny(unused_variables)]

use alloc::collections::BTreeSet;

use crate::driver::Driver;
use crate::durable::Durable;
use crate::flow::{Flow, Progress};
use crate::leader::{QuorumCheck, Reads};
use crate::log::{Entry, Log, Payload, is_continuation};
use crate::membership::Membership;
use crate::raft::{Raft, Role};
use crate::types::LogId;

/// The fields of a server that have failed their tests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Audit {
    /// Name of the first stored field that differs from the disk.
    pub differs_from_disk: Option<&'static str>,
    /// Name of the first derived field that differs from its definition.
    pub differs_from_definition: Option<&'static str>,
}

impl Audit {
    fn stored<T: PartialEq>(&mut self, name: &'static str, in_memory: &T, on_disk: &T) {
        if in_memory != on_disk {
            self.differs_from_disk.get_or_insert(name);
        }
    }

    fn derived(&mut self, name: &'static str, equals_definition: bool) {
        if !equals_definition {
            self.differs_from_definition.get_or_insert(name);
        }
    }
}

/// Declares fields to be neither stored nor derived.
fn volatile<T>(_fields: T) {}

impl Driver {
    /// Tests each field of this server, as [`Raft::audit`] does.
    pub fn audit(&self, disk: Option<&Durable>) -> Audit {
        let Driver {
            raft,
            disk_io,
            ready,
            writing,
            waiting,
            applied_before,
            growth,
            timers,
        } = self;

        volatile((disk_io, applied_before));
        volatile((ready, writing, waiting, growth, timers));
        raft.audit(disk)
    }
}

impl Raft {
    /// Tests each field of this server, in a time proportional to the length of its log.
    ///
    /// `disk` is the content of the disk after all writes so far. With `None`, only the derived fields are tested.
    pub fn audit(&self, disk: Option<&Durable>) -> Audit {
        let Raft {
            config,
            term,
            voted_for,
            snapshot,
            log,
            incoming,
            commit,
            promise,
            removed_at,
            role,
        } = self;
        let mut audit = Audit::default();

        if let Some(Durable {
            term: saved_term,
            voted_for: saved_vote,
            snapshot: saved_snapshot,
            log: saved_log,
            promise: saved_promise,
        }) = disk
        {
            audit.stored("term", term, saved_term);
            audit.stored("voted_for", voted_for, saved_vote);
            audit.stored("snapshot", snapshot, saved_snapshot);
            audit.stored("log", log, saved_log);
            audit.stored("promise", promise, saved_promise);
        }

        let end_of_snapshot = snapshot.as_ref().map_or(LogId::ZERO, |own| own.last);
        audit.derived("log.base", log.base == end_of_snapshot);
        audit_log(log, &mut audit);
        audit.derived("membership", self.membership() == self.latest_membership());
        self.audit_role(role, &mut audit);

        volatile((config, incoming, commit, removed_at));
        audit
    }

    fn audit_role(&self, role: &Role, audit: &mut Audit) {
        match role {
            Role::Follower { leader, in_contact } => volatile((leader, in_contact)),
            Role::PreCandidate { votes } | Role::Candidate { votes } => volatile(votes),
            Role::Leader {
                own_match,
                peers,
                kept,
                quorum: QuorumCheck { heard, awaited },
                transfer,
                reads:
                    Reads {
                        round,
                        open,
                        waiting,
                        logged,
                        lease,
                    },
            } => {
                // A leader replicates to exactly the other members.
                let mut others: BTreeSet<_> = self.latest_membership().servers().collect();
                others.remove(&self.id());
                audit.derived("peers", peers.keys().eq(&others));

                // The entries that are kept behind the snapshot end where the log begins.
                if let Some(kept) = kept {
                    audit.derived("kept", kept.last() == self.log.base);
                    audit_log(kept, audit);
                }

                for progress in peers.values() {
                    audit_progress(progress, kept.as_deref(), &self.log, audit);
                }

                volatile((own_match, heard, awaited, transfer));
                volatile((round, open, waiting, logged, lease));
            }
        }
    }

    /// Returns the last configuration among the entries, else that of the snapshot, else the initial one.
    fn latest_membership(&self) -> &Membership {
        for entry in self.log.entries.iter().rev() {
            if let Payload::Membership(membership) = &entry.payload {
                return membership;
            }
        }

        match &self.snapshot {
            Some(snapshot) => &snapshot.membership,
            None => self.config.initial_membership(),
        }
    }
}

fn audit_log(log: &Log, audit: &mut Audit) {
    let Log {
        base,
        entries,
        changes,
    } = log;

    audit.derived("log.entries.id", is_continuation(*base, entries));

    let configurations = entries
        .iter()
        .filter(|entry| matches!(entry.payload, Payload::Membership(_)));
    let indexes = configurations.map(|entry| &entry.id.index);
    audit.derived("log.changes", indexes.eq(changes));
}

/// Tests what a leader knows of one follower. `kept` and `log` have the leader's entries.
fn audit_progress(progress: &Progress, kept: Option<&Log>, log: &Log, audit: &mut Audit) {
    let Progress {
        match_index,
        next_index,
        flow,
        window,
        lacks_commit,
    } = progress;

    match flow {
        Flow::Probe => {}
        Flow::Replicate { in_flight } => {
            let entries = kept.into_iter().chain([log]).flat_map(|log| &log.entries);
            let unacknowledged = entries
                .filter(|entry| *match_index < entry.id.index && entry.id.index < *next_index);
            let bytes: u64 = unacknowledged.map(Entry::size).sum();
            audit.derived("in_flight", *in_flight == bytes);
        }
        Flow::Snapshot { held, sent } => volatile((held, sent)),
    }

    volatile((window, lacks_commit));
}
