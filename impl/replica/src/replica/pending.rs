//! The queues of a server, and its counts of work in progress.
//!
//! A count that leaks does no harm until it reaches its limit, which may take days. But the leak shows at once in an idle
//! cluster, because every count must then be back at zero.

use raftlab_core::{Flow, Raft, Role};

use super::Replica;

/// A kind of unfinished work, as a plural such as "unapplied entries", and its amount.
pub type PendingWork = (&'static str, u64);

impl Replica {
    /// Returns the length of every queue, and every count of work in progress. All are 0 in a healthy cluster some time
    /// after the last request.
    pub fn pending_work(&self) -> Vec<PendingWork> {
        // Every field is named, so that this does not compile until a new queue or count is listed here.
        let Replica {
            driver,
            store,
            rounds,
            hand_over,
            unapplied,
            received,
            proposals,
            reads,
            output,
            space: _,
            upkeep: _,
            health: _,
            timing: _,
            limits: _,
            paused_until: _,
            observer: _,
            role_reason: _,
            lag: _,
            last_read: _,
            founding_id: _,
            founded_in: _,
            proposed_addresses: _,
            counters: _,
        } = self;
        let raft = driver.raft();

        let mut work = vec![
            ("clients that wait for a command", proposals.len() as u64),
            ("clients that wait for a read", reads.len() as u64),
            (
                "membership changes that wait for a round",
                rounds.len() as u64,
            ),
            (
                "requests that count towards the leader's limit",
                self.backlog(),
            ),
            (
                "uncommitted entries",
                raft.log().last().index.0.saturating_sub(raft.commit().0),
            ),
            (
                "unapplied entries",
                raft.commit().0.saturating_sub(store.applied().index.0),
            ),
            ("hand-overs before a stop", u64::from(hand_over.is_some())),
            ("tasks for the state machine", unapplied.len() as u64),
            (
                "received snapshots that are not installed",
                received.len() as u64,
            ),
            (
                "bytes of a snapshot that are not stored",
                unstored_bytes(raft),
            ),
            (
                "batches that wait for the disk",
                driver.unsynced().count() as u64,
            ),
            (
                "replies and jobs for the host",
                (output.replies.len() + output.jobs.len()) as u64,
            ),
        ];
        work.extend(work_of_leader(raft));
        work
    }
}

/// Returns how many bytes of the leader's snapshot wait for the host. The stored part of a transfer that has become
/// unnecessary is not work: the next transfer replaces it.
fn unstored_bytes(raft: &Raft) -> u64 {
    raft.incoming().map_or(0, |incoming| {
        incoming.received.saturating_sub(incoming.stored)
    })
}

/// Returns the work that only a leader has. Returns nothing for other servers.
fn work_of_leader(raft: &Raft) -> Vec<PendingWork> {
    let Role::Leader {
        peers,
        kept,
        transfer,
        reads,
        own_match: _,
        quorum: _,
    } = raft.role()
    else {
        return Vec::new();
    };

    let reads_in_round = reads.open.as_ref().map_or(0, |round| round.reads.len());
    let unconfirmed_reads = reads_in_round + reads.waiting.len() + reads.logged.len();
    let awaited_followers = peers
        .values()
        .filter(|progress| progress.awaits_reply())
        .count();
    let bytes_in_flight = peers.values().map(|progress| match progress.flow {
        Flow::Probe => 0,
        Flow::Replicate { in_flight } => in_flight,
        Flow::Snapshot { held, sent } => sent.saturating_sub(held),
    });

    vec![
        ("unconfirmed reads", unconfirmed_reads as u64),
        ("followers whose reply is awaited", awaited_followers as u64),
        ("bytes in the windows of followers", bytes_in_flight.sum()),
        (
            "entries kept behind the snapshot",
            kept.as_ref().map_or(0, |log| log.entries().len() as u64),
        ),
        ("leadership transfers", u64::from(transfer.is_some())),
    ]
}
