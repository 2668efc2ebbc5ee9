//! Witnesses: situations that a search must reach before its result means anything.
//!
//! Each check lists its witnesses. If the bounds are so small that, say, no entry is ever truncated, then "no
//! violation" shows nothing about truncation. The check is then reported as vacuous.

use std::sync::Arc;

use raftlab_core::Raft;

use crate::condition::{Condition, LastStep};
use crate::server::Server;
pub use crate::spec::{
    election::*, flow::*, membership::*, reads::*, replication::*, sessions::*, snapshots::*,
    storage::*, transfer::*,
};

/// A situation that a search must reach.
#[derive(Debug)]
pub struct Witness {
    /// Name, which states what happened.
    pub name: &'static str,
    /// Function that recognises the situation.
    pub seen: Seen,
}

/// The function that recognises a situation that a search must reach. The variants differ in the function's input.
#[derive(Clone, Copy, Debug)]
pub enum Seen {
    /// Reads one server after the step.
    One(fn(&Server) -> bool),
    /// Reads the server that took the step, before and after.
    Step(fn(&Server, &Server) -> bool),
    /// Reads all servers after the step.
    All(fn(&[&Server]) -> bool),
    /// Some server is in this term after the step.
    Term(u64),
    /// Each of the conditions holds for some server, while a leader that has been replaced still believes that it leads.
    WithTwoLeaders(&'static [fn(&Server) -> bool]),
}

/// All witnesses. Each check selects its own.
#[rustfmt::skip]
pub static WITNESSES: &[&Witness] = &[
    LEADER_ELECTED, RIVAL_CANDIDATES, SECOND_LEADER, TWO_LEADERS_AT_ONCE, LEADER_STEPPED_DOWN, VOTE_CAST,
    ENTRY_COMMITTED, COMMAND_COMMITTED, TWO_COMMANDS_COMMITTED, FOLLOWER_COMMITTED, ENTRY_TRUNCATED,
    NEXT_INDEX_DECREMENTED, OLDER_TERM_COMMITTED, OLDER_TERM_NOT_COMMITTED, TWO_ENTRIES_MISSING,
    LEADER_CRASHED, LEADER_REELECTED, UNSYNCED_WRITES_LOST, COMMIT_SURVIVED_CRASH, PRE_VOTE_WON,
    PRE_VOTE_ABANDONED, LEADER_CONTACT_LOST, STEPPED_DOWN_IN_TERM, TRANSFERRED, TRANSFER_ABANDONED,
    LEARNER_JOINED, LEARNER_PROMOTED, VOTER_LEFT, CHANGE_COMMITTED, TWO_CHANGES_COMMITTED, CHANGE_ROLLED_BACK,
    LEADER_REMOVED_ITSELF, NEW_SERVER_LED, READ_AFTER_ROUND, TWO_READS_AT_ONCE, READ_WAITED_FOR_NOOP,
    READ_THROUGH_LOG, READ_AT_REPLACED_LEADER, READ_WITHOUT_ROUND, LEASE_EXPIRED, LEASE_GIVEN_UP,
    PROMISE_KEPT_AFTER_RESTART, LONGER_PROMISE_KEPT, OLD_PROMISE_EXPIRED, LOG_COMPACTED,
    SNAPSHOT_PART_RECEIVED, SNAPSHOT_INSTALLED, SNAPSHOT_REPLACED_LOG, RESTARTED_FROM_SNAPSHOT,
    COMPACTED_SERVER_ELECTED, GREW_TO_FIVE, COMMITTED_AFTER_SNAPSHOT, CHANGE_COMPACTED,
    CONFIGURATION_IN_SNAPSHOT, DUPLICATE_SKIPPED, RETRY_ANSWERED, RETRY_AT_NEW_LEADER, RETRY_AFTER_CRASH,
    TWO_ENTRIES_IN_FLIGHT, WINDOW_FULL, PIPELINE_REJECTED, WINDOW_GREW, WINDOW_HALVED, LAST_COMMIT_LEARNED,
    MESSAGES_JOINED, REPLY_SUPERSEDED, LEADER_WROTE_INLINE, TRANSFER_REPLACED, REMOVAL_TOLD,
    TWO_CHUNKS_IN_FLIGHT, CHUNK_REFUSED, KEPT_ENTRY_SENT, APPLIED_WHILE_SAVING, COMPACTION_WAITED,
    SNAPSHOT_TRIED_AGAIN, STORED_SNAPSHOT_UNUSED, STORED_WITHOUT_LEADER, APPLIED_ENTRY_SKIPPED,
    ENTRY_REPLICATED, THREE_TERMS_COMMITTED, JOINED_DURING_ELECTION, READ_ANSWERED, VOTERS_CHANGED,
    LAGGING_LEARNER_PROMOTED, LEASE_RENEWED, VOTER_RETURNED, ELECTED_AFTER_GROWTH, READ_AFTER_WRITE,
];

pub(crate) const fn one(name: &'static str, seen: fn(&Server) -> bool) -> Witness {
    Witness {
        name,
        seen: Seen::One(seen),
    }
}

pub(crate) const fn step(name: &'static str, seen: fn(&Server, &Server) -> bool) -> Witness {
    Witness {
        name,
        seen: Seen::Step(seen),
    }
}

pub(crate) const fn all(name: &'static str, seen: fn(&[&Server]) -> bool) -> Witness {
    Witness {
        name,
        seen: Seen::All(seen),
    }
}

impl Witness {
    /// Returns whether the witness is seen in a step from `before` to `after`. A server that did not act must be the
    /// same `Arc` in both.
    pub(crate) fn is_seen_in(&self, before: &[Arc<Server>], after: &[Arc<Server>]) -> bool {
        if let Seen::Step(seen) = self.seen {
            let mut pairs = before.iter().zip(after);
            return pairs.any(|(old, new)| !Arc::ptr_eq(old, new) && seen(old, new));
        }
        self.is_seen_at(&after.iter().map(|server| &**server).collect::<Vec<_>>())
    }

    /// Returns whether the witness is seen in the state with these servers. One that is about a step never is.
    pub fn is_seen_at(&self, servers: &[&Server]) -> bool {
        let holds_somewhere =
            |seen: &fn(&Server) -> bool| servers.iter().any(|server| seen(server));
        match self.seen {
            Seen::One(seen) => holds_somewhere(&seen),
            Seen::Step(_) => false,
            Seen::All(seen) => seen(servers),
            Seen::Term(term) => servers.iter().any(|server| server.raft().term().0 == term),
            Seen::WithTwoLeaders(conditions) => {
                leaders(servers).count() > 1 && conditions.iter().all(holds_somewhere)
            }
        }
    }
}

impl Condition for Witness {
    fn reads_steps(&self) -> bool {
        matches!(self.seen, Seen::Step(_))
    }

    fn is_met(&self, servers: &[&Server], step: Option<LastStep>) -> bool {
        let (Seen::Step(seen), Some(LastStep { before, .. })) = (self.seen, step) else {
            return self.is_seen_at(servers);
        };
        let has_moved = |after: &Server| after.raft().id() == before.raft().id() && after != before;
        servers
            .iter()
            .any(|after| has_moved(after) && seen(before, after))
    }
}

pub(crate) fn leaders<'a>(servers: &[&'a Server]) -> impl Iterator<Item = &'a Raft> {
    servers
        .iter()
        .map(|server| server.raft())
        .filter(|raft| raft.is_leader())
}
