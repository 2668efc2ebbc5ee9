//! The [audit](crate::audit) of a replica's queues.

use std::collections::BTreeSet;

use raftlab_core::{Apply, Effects, ReadId};

use super::Replica;
use crate::audit::{AuditResult, equal, within};

impl Replica {
    /// Compares the private fields with their definitions, in a time proportional to the length of the log. Call it right
    /// after [`output`](Replica::output).
    ///
    /// # Errors
    ///
    /// Returns the first value that differs.
    pub fn audit(&self) -> AuditResult {
        let Replica {
            driver,
            store,
            space,
            received,
            proposals,
            reads,
            last_read,
            founded_in,
            output,
            unapplied: _,
            // These cannot be recomputed from other fields. The simulator checks their effects instead.
            rounds: _,
            hand_over: _,
            upkeep: _,
            health: _,
            paused_until: _,
            role_reason: _,
            lag: _,
            proposed_addresses: _,
            counters: _,
            // These are settings.
            timing: _,
            limits: _,
            observer: _,
            founding_id: _,
        } = self;
        let raft = driver.raft();
        let applied = store.applied();

        // `equal` and `within` take the name of a value, what is expected of it, and the value itself.
        space.audit(raft.log(), applied.index)?;
        self.audit_unapplied()?;
        // `founded_in` is the last term in which this server, as leader, has proposed an id for its cluster.
        within("the term of the founding id", ..=raft.term(), *founded_in)?;
        // The host has just taken the output, so nothing may be left in it.
        let held_back = output.replies.len() + output.jobs.len();
        equal("replies and jobs that are held back", 0, held_back)?;

        // `received` has the stores from the leader's snapshots that wait to replace the present store. Each must be
        // ahead of the present store, and the core must already have installed its snapshot.
        for waiting in received {
            let installed = applied.index.next()..=raft.log().base().index;
            within(
                "the index of a received store",
                installed,
                waiting.applied().index,
            )?;
        }

        // A client waits only for something that can still happen. Entries are ordered by term first, so an entry up to
        // `applied` is decided: it was applied, or it can never be committed.
        let decided = proposals.keys().find(|entry| **entry <= applied);
        equal("a decided entry whose client still waits", None, decided)?;
        let in_progress = self.reads_in_progress();
        let forgotten = reads.keys().find(|read| !in_progress.contains(read));
        equal("a read that waits, but is not in progress", None, forgotten)?;

        // The next read gets the id after `last_read`, which must not be in use.
        let highest_read = in_progress.last().map_or(0, |read| read.0);
        within("the id of the latest read", highest_read.., *last_read)
    }

    /// Checks that the queue of the state machine leads from its last entry to commitIndex, without a gap.
    fn audit_unapplied(&self) -> AuditResult {
        let mut reached = self.store.applied().index;
        for work in &self.unapplied {
            match work {
                Apply::Entry(entry) => {
                    equal("the next entry to apply", reached.next(), entry.id.index)?;
                    reached = entry.id.index;
                }
                Apply::Restore(snapshot) => {
                    within(
                        "the next snapshot to restore",
                        reached.next()..,
                        snapshot.last.index,
                    )?;
                    reached = snapshot.last.index;
                }
                Apply::Read(read) => {
                    within("the readIndex of a queued read", ..=reached, read.index)?;
                }
                Apply::TakeSnapshot(through) => {
                    equal("the index of a queued snapshot", reached, *through)?;
                }
            }
        }

        // The driver may hold committed entries back while the disk writes.
        if self.driver.unsynced().next().is_some() {
            return Ok(());
        }
        equal(
            "the last entry that is applied or queued",
            self.raft().commit(),
            reached,
        )
    }

    /// Returns the reads that wait for a majority, for the disk, or for the state machine.
    fn reads_in_progress(&self) -> BTreeSet<ReadId> {
        let unsynced = self.driver.unsynced().flat_map(Effects::reads);
        let mut ids: BTreeSet<_> = unsynced.map(|read| read.id).collect();

        if let Some(reads) = self.raft().reads() {
            ids.extend(&reads.waiting);
            ids.extend(reads.open.iter().flat_map(|round| &round.reads));
            ids.extend(reads.logged.iter().map(|read| read.id));
        }
        for work in &self.unapplied {
            if let Apply::Read(read) = work {
                ids.insert(read.id);
            }
        }
        ids
    }
}
