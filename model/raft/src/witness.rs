//! Witnesses: situations that a search must reach before its result means anything.
//!
//! Each check lists its witnesses. If the bounds are so small that, say, no entry is ever truncated, then "no
//! violation" shows nothing about truncation. The check is then reported as vacuous.

#![expect(missing_docs, reason = "each witness has a sentence as its name")]

use std::collections::BTreeSet;
use std::sync::Arc;

use raftlab_core::{
    Body, Entry, Flow, Index, LeaseState, Membership, NodeId, Payload, Progress, Raft, Role, Span,
    Standing, Term,
};

use crate::property::{transfer_target, unanswered};
use crate::server::{Group, Server};
use crate::state_machine;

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
    /// Each of the conditions holds for some server after the step.
    AtOnce(&'static [fn(&Server) -> bool]),
}

// Elections, replication and crashes.
pub const LEADER_ELECTED: &Witness =
    &one("a leader was elected", |server| server.raft().is_leader());
pub const RIVAL_CANDIDATES: &Witness = &all("two servers campaigned in the same term", split);
// Each leader appends an entry, so the logs show an earlier one even if term order has forgotten who it was.
pub const SECOND_LEADER: &Witness = &all("a leader was elected after an earlier one", |servers| {
    let first_terms = servers
        .iter()
        .filter_map(|server| Some(server.observed().entries().first()?.id.term));
    let leaders = servers
        .iter()
        .map(|server| server.raft())
        .filter(|raft| raft.is_leader());
    first_terms
        .min()
        .is_some_and(|first| leaders.map(Raft::term).max() > Some(first))
});
pub const TWO_LEADERS_AT_ONCE: &Witness =
    &all("two leaders at once, of different terms", |servers| {
        servers
            .iter()
            .filter(|server| server.raft().is_leader())
            .count()
            > 1
    });
pub const LEADER_STEPPED_DOWN: &Witness = &step("a leader stepped down", |was, is| {
    was.raft().is_leader() && !is.raft().is_leader()
});
pub const VOTE_CAST: &Witness = &one("a vote was cast for another server", voted_for_another);
pub const NOOP_COMMITTED: &Witness = &one("a no-op was committed", |server| {
    server.raft().commit() > Index(0)
});
pub const COMMAND_COMMITTED: &Witness =
    &one("a command was committed", |server| commands(server) > 0);
pub const TWO_COMMANDS_COMMITTED: &Witness =
    &one("two commands were committed", |server| commands(server) > 1);
pub const FOLLOWER_COMMITTED: &Witness = &step("a follower learned of a commit", learned_a_commit);
pub const ENTRY_TRUNCATED: &Witness = &step("an entry was truncated", truncated);
pub const NEXT_INDEX_DECREMENTED: &Witness = &step("a leader decremented nextIndex", backed_off);
pub const OLDER_TERM_COMMITTED: &Witness = &step(
    "an entry from an earlier term was committed",
    committed_an_older_term,
);
pub const OLDER_TERM_NOT_COMMITTED: &Witness = &all(
    "an entry from an earlier term was on a majority, but not committed",
    older_term_waits,
);
pub const TWO_ENTRIES_MISSING: &Witness = &one("a follower lacked two entries", follower_lacks_two);
pub const LEADER_CRASHED: &Witness = &step("a leader crashed", |was, is| {
    was.raft().is_leader() && restarted(was, is)
});
pub const LEADER_REELECTED: &Witness = &one("a server led in two terms", led_twice);
pub const UNSYNCED_WRITES_LOST: &Witness = &step("a crash lost unsynced writes", lost_writes);
pub const COMMIT_SURVIVED_CRASH: &Witness = &step("a committed entry survived a crash", survived);

// Pipelining, and the driver.
pub const TWO_ENTRIES_IN_FLIGHT: &Witness = &step(
    "an entry was sent before the previous one was acknowledged",
    |was, is| {
        progressed(was, is, |was, is| {
            is_pipelined(was)
                && was.awaits_reply()
                && is.match_index == was.match_index
                && is.next_index > was.next_index
        })
    },
);
pub const WINDOW_FULL: &Witness = &one("an entry waited for a full window", |server| {
    let raft = server.raft();
    raft.all_progress().any(|(_, progress)| {
        is_pipelined(*progress) && progress.next_index <= raft.log().last().index
    })
});
pub const PIPELINE_REJECTED: &Witness = &step(
    "a leader went back from pipelining to probing",
    |was, is| {
        progressed(was, is, |was, is| {
            is_pipelined(was) && is.flow == Flow::Probe
        })
    },
);
pub const WINDOW_GREW: &Witness = &step("a window grew", |was, is| {
    progressed(was, is, |was, is| {
        !has_room_for_two(was) && has_room_for_two(is)
    })
});
pub const WINDOW_HALVED: &Witness = &step("a window was halved", |was, is| {
    progressed(was, is, |was, is| {
        has_room_for_two(was) && !has_room_for_two(is)
    })
});
pub const LAST_COMMIT_LEARNED: &Witness =
    &one("a follower committed the last entry of its log", |server| {
        let raft = server.raft();
        raft.leader().is_some_and(|leader| leader != raft.id())
            && raft.log().last().term == raft.term()
            && raft.commit() == raft.log().last().index
    });
pub const MESSAGES_JOINED: &Witness = &step("two AppendEntries could leave as one", joined);
pub const REPLY_SUPERSEDED: &Witness =
    &step("one reply acknowledged two AppendEntries", |was, is| {
        let is_same_term =
            was.raft().term() == is.raft().term() && was.disk.log != *was.raft().log();
        was.group == Group::Started && !is.raft().is_leader() && is_same_term && grew(was, is) > 0
    });
pub const LEADER_WROTE_INLINE: &Witness =
    &one("a leader accepted no input during a write", |server| {
        server.raft().is_leader() && !server.driver.accepts_input()
    });

// Pre-vote, check-quorum and leadership transfer.
pub const PRE_VOTE_WON: &Witness = &step("a pre-candidate became a candidate", |was, is| {
    is_pre_candidate(was) && matches!(is.raft().role(), Role::Candidate { .. })
});
pub const PRE_VOTE_ABANDONED: &Witness = &step(
    "a pre-candidate gave up and followed a leader",
    |was, is| is_pre_candidate(was) && is.raft().leader().is_some(),
);
pub const LEADER_CONTACT_LOST: &Witness = &step("a follower lost its leader", |was, is| {
    in_contact(was) && !in_contact(is) && is.raft().leader().is_some()
});
pub const STEPPED_DOWN_IN_TERM: &Witness =
    &step("a leader stepped down without a new term", |was, is| {
        was.raft().is_leader() && is.raft().term() == was.raft().term() && !is.raft().is_leader()
    });
// With pre-vote, only a leadership transfer makes a follower campaign without asking first (TimeoutNow).
pub const TRANSFERRED: &Witness = &step("a follower campaigned without a pre-vote", |was, is| {
    matches!(was.raft().role(), Role::Follower { .. })
        && matches!(is.raft().role(), Role::Candidate { .. })
        && was.raft().config().features().pre_vote
});
pub const TRANSFER_ABANDONED: &Witness = &step("a leadership transfer was abandoned", |was, is| {
    transfer_target(was.raft()).is_some()
        && transfer_target(is.raft()).is_none()
        && is.raft().term() == was.raft().term()
});
pub const TRANSFER_REPLACED: &Witness = &step(
    "a second leadership transfer replaced the first",
    |was, is| {
        transfer_target(was.raft())
            .zip(transfer_target(is.raft()))
            .is_some_and(|(first, second)| first != second)
    },
);

// Membership.
pub const LEARNER_JOINED: &Witness = &step("a learner joined", |was, is| {
    changed(was, is, |was, is| {
        is.learners().count() > was.learners().count()
    })
});
pub const LEARNER_PROMOTED: &Witness = &step("a learner became a voter", |was, is| {
    changed(was, is, |was, is| is.voters().len() > was.voters().len())
});
pub const VOTER_LEFT: &Witness = &step("a voter left", |was, is| {
    changed(was, is, |was, is| is.voters().len() < was.voters().len())
});
pub const CHANGE_COMMITTED: &Witness = &one("a configuration change was committed", |server| {
    committed_changes(server) > 0
});
pub const TWO_CHANGES_COMMITTED: &Witness =
    &one("two configuration changes were committed", |server| {
        committed_changes(server) > 1
    });
pub const CHANGE_ROLLED_BACK: &Witness =
    &step("a configuration change was rolled back", |was, is| {
        let last = was
            .raft()
            .log()
            .changes()
            .last()
            .and_then(|(at, _)| was.raft().log().get(at));
        !restarted(was, is) && last.is_some_and(|change| !is.observed().entries().contains(change))
    });
pub const LEADER_REMOVED_ITSELF: &Witness =
    &step("a leader committed its own removal", |was, is| {
        let stepped_down = was.raft().is_leader()
            && !is.raft().is_leader()
            && is.raft().commit() > was.raft().commit();
        stepped_down && is.raft().membership().standing(is.raft().id()) != Standing::Voter
    });
pub const REMOVAL_TOLD: &Witness = &step("a server was told of its removal", |was, is| {
    is.raft().is_removed() && !was.raft().is_removed() && is.raft().commit() == was.raft().commit()
});
pub const NEW_SERVER_LED: &Witness = &one("a server that joined later became leader", |server| {
    let initial_voters = server.raft().config().initial_membership().voters();
    server.raft().is_leader() && !initial_voters.contains(server.raft().id())
});

// Reads and leases.
pub const READ_AFTER_ROUND: &Witness =
    &step("a read was answered after a heartbeat round", |was, is| {
        answered(was, is) && was.raft().reads().is_some_and(|reads| reads.open.is_some())
    });
pub const TWO_READS_AT_ONCE: &Witness = &one("two reads waited at once", |server| {
    unanswered(server.raft()).len() > 1
});
pub const READ_WAITED_FOR_NOOP: &Witness = &one("a read waited for the no-op", |server| {
    let (raft, commit) = (server.raft(), server.raft().commit());
    !unanswered(raft).is_empty() && raft.log().term_at(commit) != Some(raft.term())
});
pub const READ_THROUGH_LOG: &Witness = &step("a read was answered through the log", |was, is| {
    answered(was, is)
        && was
            .raft()
            .reads()
            .is_some_and(|reads| !reads.logged.is_empty())
});
pub const READ_AT_REPLACED_LEADER: &Witness =
    &all("a replaced leader received a read", |servers| {
        let asked = |server: &&&Server| {
            server
                .raft()
                .reads()
                .is_some_and(|reads| reads.open.is_some() || !reads.waiting.is_empty())
        };
        let newest = servers
            .iter()
            .filter(|server| server.raft().is_leader())
            .map(|server| server.raft().term())
            .max();
        servers
            .iter()
            .filter(asked)
            .any(|server| newest.is_some_and(|newest| server.raft().term() < newest))
    });
pub const READ_WITHOUT_ROUND: &Witness = &step(
    "a read was answered without a heartbeat round",
    |was, is| answered(was, is) && was.raft().reads().is_some_and(|reads| reads.open.is_none()),
);
pub const LEASE_EXPIRED: &Witness = &step("a lease expired", |was, is| {
    holds_lease(was) && !holds_lease(is) && is.raft().is_leader() && is.clock.now > was.clock.now
});
pub const LEASE_GIVEN_UP: &Witness = &step("a leader gave up its lease early", |was, is| {
    holds_lease(was)
        && !holds_lease(is)
        && is.raft().term() == was.raft().term()
        && is.clock == was.clock
});
pub const PROMISE_KEPT_AFTER_RESTART: &Witness =
    &one("a restarted server kept its lease promise", |server| {
        matches!(
            server.raft().role(),
            Role::Follower {
                leader: None,
                in_contact: true
            }
        ) && server.raft().commit() == Index(0)
    });
pub const LONGER_PROMISE_KEPT: &Witness = &one(
    "a server restarted with other settings and kept its longer lease promise",
    |server| {
        let promise = server
            .raft()
            .config()
            .lease()
            .map_or(Span(0), |lease| lease.promise);
        in_contact(server) && server.raft().promise() > promise
    },
);
pub const OLD_PROMISE_EXPIRED: &Witness = &step(
    "a lease promise from before a restart expired",
    |was, is| is.raft().promise() < was.raft().promise(),
);

// Snapshots.
pub const LOG_COMPACTED: &Witness = &step("a log was compacted", compacted);
pub const SNAPSHOT_PART_RECEIVED: &Witness =
    &step("a follower received part of a snapshot", |was, is| {
        was.raft().incoming() != is.raft().incoming() && is.raft().incoming().is_some()
    });
pub const SNAPSHOT_INSTALLED: &Witness = &step("a snapshot was installed", installed);
pub const SNAPSHOT_REPLACED_LOG: &Witness =
    &step("a snapshot replaced a conflicting log", |was, is| {
        installed(was, is)
            && !is
                .observed()
                .entries()
                .starts_with(&was.observed().entries())
    });
pub const RESTARTED_FROM_SNAPSHOT: &Witness =
    &step("a server restarted from a snapshot", |was, is| {
        restarted(was, is) && is.raft().snapshot().is_some()
    });
pub const COMPACTED_SERVER_ELECTED: &Witness =
    &step("a server with a compacted log was elected", |was, is| {
        !was.raft().is_leader() && is.raft().is_leader() && was.raft().snapshot().is_some()
    });
pub const GREW_AND_SHRANK: &Witness = &step(
    "a cluster grew from three voters to five and shrank again, under two leaders",
    grew_and_shrank,
);
pub const COMMITTED_AFTER_SNAPSHOT: &Witness = &step(
    "a follower with a snapshot learned of a commit",
    |was, is| {
        let has_one =
            was.raft().snapshot().is_some() && is.raft().snapshot() == was.raft().snapshot();
        has_one && learned_a_commit(was, is)
    },
);
pub const CHANGE_COMPACTED: &Witness = &step("a configuration change was compacted", |was, is| {
    compacted(was, is) && was.raft().log().changes().count() > is.raft().log().changes().count()
});
pub const CONFIGURATION_IN_SNAPSHOT: &Witness =
    &step("a snapshot brought a new configuration", |was, is| {
        installed(was, is) && was.raft().membership() != is.raft().membership()
    });
pub const TWO_CHUNKS_IN_FLIGHT: &Witness = &one("two chunks were on their way at once", |server| {
    let chunk = server.raft().config().limits().chunk_bytes;
    server
        .raft()
        .all_progress()
        .any(|(_, progress)| matches!(progress.flow, Flow::Snapshot { held, sent } if sent > held + chunk))
});
pub const CHUNK_REFUSED: &Witness = &step("a leader went back to an earlier chunk", |was, is| {
    let went_back = |was: Progress, is: Progress| matches!((was.flow, is.flow), (Flow::Snapshot { sent: before, .. }, Flow::Snapshot { sent, .. }) if sent < before);
    was.raft().snapshot() == is.raft().snapshot() && progressed(was, is, went_back)
});
pub const KEPT_ENTRY_SENT: &Witness = &step(
    "a leader sent an entry that its snapshot covers",
    |was, is| {
        let base = was.raft().log().base().index;
        progressed(was, is, |was, is| {
            is_pipelined(is)
                && was.next_index <= base
                && is.next_index > is.match_index.next()
                && is.match_index < base
        })
    },
);
pub const APPLIED_WHILE_SAVING: &Witness = &one(
    "an entry was applied while a snapshot was taken",
    |server| {
        server
            .saving
            .is_some_and(|through| through < server.applied)
    },
);
pub const COMPACTION_WAITED: &Witness = &step(
    "a snapshot waited until a follower had caught up",
    |was, is| {
        was.saving.is_none()
            && is.saving.is_some()
            && is.applied == was.applied
            && is.raft().is_leader()
    },
);
pub const SNAPSHOT_TRIED_AGAIN: &Witness =
    &step("a snapshot was begun again after a failure", |was, is| {
        // The first attempt begins with the first applied entry.
        was.applied.0 > 0
            && was.saving.is_none()
            && is.saving.is_some()
            && is.raft().snapshot().is_none()
    });
pub const STORED_SNAPSHOT_UNUSED: &Witness = &one(
    "a follower got the entries of a snapshot while it stored it",
    |server| {
        let raft = server.raft();
        server
            .received
            .waiting()
            .iter()
            .any(raftlab_core::Chunk::is_last)
            && raft
                .incoming()
                .is_some_and(|incoming| raft.log().contains(incoming.last))
    },
);
pub const STORED_WITHOUT_LEADER: &Witness =
    &step("a pre-candidate finished storing a snapshot", |was, is| {
        is_pre_candidate(is) && installed(was, is)
    });

// Client retries.
pub const APPLIED_ENTRY_SKIPPED: &Witness = &step(
    "a durable state machine was not given an entry again",
    |was, is| was.raft().commit() < was.applied && is.raft().commit() > was.raft().commit(),
);
pub const DUPLICATE_SKIPPED: &Witness = &one(
    "a command was committed twice and executed once",
    |server| {
        server.machine.as_ref().is_some_and(|machine| {
            let was_executed = |at| machine.executed.iter().any(|(_, index)| *index == at);
            let mut answered = machine.answered.iter();
            answered.any(|(at, first)| at != first && was_executed(*first) && !was_executed(*at))
        })
    },
);
pub const RETRY_ANSWERED: &Witness = &step("the session table answered a retry", |was, is| {
    is.raft().is_leader() && !retries_answered(was, is).is_empty()
});
pub const RETRY_AT_NEW_LEADER: &Witness = &step(
    "a client retried at another leader",
    appended_retry_from_another,
);
pub const RETRY_AFTER_CRASH: &Witness = &step(
    "a session table rebuilt after a crash answered a retry",
    |was, is| {
        let executed_before = |at: &Index| at.0 <= was.ghosts.applied.len() as u64;
        retries_answered(was, is)
            .iter()
            .any(|first| *first > was.applied && executed_before(first))
    },
);

/// All witnesses. Each check selects its own.
#[rustfmt::skip]
pub const WITNESSES: &[&Witness] = &[
    LEADER_ELECTED, RIVAL_CANDIDATES, SECOND_LEADER, TWO_LEADERS_AT_ONCE, LEADER_STEPPED_DOWN, VOTE_CAST,
    NOOP_COMMITTED, COMMAND_COMMITTED, TWO_COMMANDS_COMMITTED, FOLLOWER_COMMITTED, ENTRY_TRUNCATED,
    NEXT_INDEX_DECREMENTED, OLDER_TERM_COMMITTED, OLDER_TERM_NOT_COMMITTED, TWO_ENTRIES_MISSING,
    LEADER_CRASHED, LEADER_REELECTED, UNSYNCED_WRITES_LOST, COMMIT_SURVIVED_CRASH, PRE_VOTE_WON,
    PRE_VOTE_ABANDONED, LEADER_CONTACT_LOST, STEPPED_DOWN_IN_TERM, TRANSFERRED, TRANSFER_ABANDONED,
    LEARNER_JOINED, LEARNER_PROMOTED, VOTER_LEFT, CHANGE_COMMITTED, TWO_CHANGES_COMMITTED, CHANGE_ROLLED_BACK,
    LEADER_REMOVED_ITSELF, NEW_SERVER_LED, READ_AFTER_ROUND, TWO_READS_AT_ONCE, READ_WAITED_FOR_NOOP,
    READ_THROUGH_LOG, READ_AT_REPLACED_LEADER, READ_WITHOUT_ROUND, LEASE_EXPIRED, LEASE_GIVEN_UP,
    PROMISE_KEPT_AFTER_RESTART, LONGER_PROMISE_KEPT, OLD_PROMISE_EXPIRED, LOG_COMPACTED,
    SNAPSHOT_PART_RECEIVED, SNAPSHOT_INSTALLED, SNAPSHOT_REPLACED_LOG, RESTARTED_FROM_SNAPSHOT,
    COMPACTED_SERVER_ELECTED, GREW_AND_SHRANK, COMMITTED_AFTER_SNAPSHOT, CHANGE_COMPACTED,
    CONFIGURATION_IN_SNAPSHOT, DUPLICATE_SKIPPED, RETRY_ANSWERED, RETRY_AT_NEW_LEADER, RETRY_AFTER_CRASH,
    TWO_ENTRIES_IN_FLIGHT, WINDOW_FULL, PIPELINE_REJECTED, WINDOW_GREW, WINDOW_HALVED, LAST_COMMIT_LEARNED,
    MESSAGES_JOINED, REPLY_SUPERSEDED, LEADER_WROTE_INLINE, TRANSFER_REPLACED, REMOVAL_TOLD,
    TWO_CHUNKS_IN_FLIGHT, CHUNK_REFUSED, KEPT_ENTRY_SENT, APPLIED_WHILE_SAVING, COMPACTION_WAITED,
    SNAPSHOT_TRIED_AGAIN, STORED_SNAPSHOT_UNUSED, STORED_WITHOUT_LEADER, APPLIED_ENTRY_SKIPPED,
];

const fn one(name: &'static str, seen: fn(&Server) -> bool) -> Witness {
    Witness {
        name,
        seen: Seen::One(seen),
    }
}

const fn step(name: &'static str, seen: fn(&Server, &Server) -> bool) -> Witness {
    Witness {
        name,
        seen: Seen::Step(seen),
    }
}

const fn all(name: &'static str, seen: fn(&[&Server]) -> bool) -> Witness {
    Witness {
        name,
        seen: Seen::All(seen),
    }
}

impl Witness {
    /// Returns whether the witness is seen in a step from `before` to `after`. A server that did not act must be the
    /// same `Arc` in both.
    pub fn is_seen_in(&self, before: &[Arc<Server>], after: &[Arc<Server>]) -> bool {
        match self.seen {
            Seen::One(seen) => after.iter().any(|server| seen(server)),
            Seen::Step(seen) => before
                .iter()
                .zip(after)
                .any(|(was, is)| !Arc::ptr_eq(was, is) && seen(was, is)),
            Seen::All(seen) => seen(&after.iter().map(|server| &**server).collect::<Vec<_>>()),
            Seen::AtOnce(all) => all
                .iter()
                .all(|seen| after.iter().any(|server| seen(server))),
        }
    }
}

/// Returns whether `how` holds for a leader's progress of some follower before this step and after it.
fn progressed(was: &Server, is: &Server, how: impl Fn(Progress, Progress) -> bool) -> bool {
    is.raft()
        .all_progress()
        .any(|(peer, new)| was.raft().progress(peer).is_some_and(|old| how(old, *new)))
}

fn is_pipelined(progress: Progress) -> bool {
    matches!(progress.flow, Flow::Replicate { .. })
}

/// Returns whether a window is open after one command.
fn has_room_for_two(progress: Progress) -> bool {
    progress.window.is_open(2 * Entry::OVERHEAD_BYTES - 1)
}

/// Returns whether both inputs of a group made a leader pipeline one entry to the same follower.
fn joined(was: &Server, is: &Server) -> bool {
    let continues = |(to, message): &(NodeId, raftlab_core::Message)| {
        let Body::AppendEntries { prev, entries, .. } = &message.body else {
            return false;
        };
        let sent = is.raft().progress(*to).map_or(0, |progress| {
            progress.next_index.prev().0.saturating_sub(prev.index.0)
        });
        entries.len() == 1 && sent == 2
    };
    was.group == Group::Started && was.driver.clone().output().messages.iter().any(continues)
}

/// Returns whether a leader changed its configuration in this step, and `how` holds for the old configuration and the
/// new one.
fn changed(was: &Server, is: &Server, how: fn(&Membership, &Membership) -> bool) -> bool {
    is.raft().is_leader()
        && is.raft().term() == was.raft().term()
        && how(was.raft().membership(), is.raft().membership())
}

/// Returns whether the state machine has now applied changes from three voters to five and back to three, and these
/// changes were proposed in more than one term.
fn grew_and_shrank(was: &Server, is: &Server) -> bool {
    if is.ghosts.applied.len() == was.ghosts.applied.len() {
        return false;
    }
    let changes = is
        .ghosts
        .applied
        .iter()
        .filter_map(|entry| match &entry.payload {
            Payload::Membership(members) => Some((members.voters().len(), entry.id.term)),
            Payload::Noop | Payload::Command(_) => None,
        });
    let (sizes, terms): (Vec<usize>, BTreeSet<Term>) = changes.unzip();
    let initial_voters = is.raft().config().initial_membership().voters().len();
    initial_voters <= 3 && sizes.contains(&5) && sizes.last() == Some(&3) && terms.len() > 1
}

fn committed_changes(server: &Server) -> usize {
    let is_change = |entry: &&Entry| matches!(entry.payload, Payload::Membership(_));
    server.ghosts.applied.iter().filter(is_change).count()
}

fn answered(was: &Server, is: &Server) -> bool {
    is.ghosts.reads_answered > was.ghosts.reads_answered
}

/// Returns the indexes at which the retried commands of this step were first executed.
fn retries_answered(was: &Server, is: &Server) -> Vec<Index> {
    let (Some(before), Some(after)) = (&was.machine, &is.machine) else {
        return Vec::new();
    };
    let new = after
        .answered
        .get(before.answered.len()..)
        .unwrap_or_default();
    new.iter()
        .filter(|(at, first)| at != first)
        .map(|(_, first)| *first)
        .collect()
}

/// Returns whether a leader appended a copy of a command that was proposed at another server in an earlier term.
fn appended_retry_from_another(was: &Server, is: &Server) -> bool {
    let [before @ .., last] = is.raft().log().entries() else {
        return false;
    };
    let Payload::Command(command) = &last.payload else {
        return false;
    };
    let is_of_another =
        state_machine::proposer(command).is_some_and(|(proposer, _)| proposer != is.raft().id());
    let mut copies = before.iter().filter(|entry| entry.payload == last.payload);
    is.raft().is_leader()
        && grew(was, is) == 1
        && is_of_another
        && copies.any(|copy| copy.id.term < is.raft().term())
}

fn holds_lease(server: &Server) -> bool {
    let now = u64::from(server.clock.now);
    server
        .raft()
        .reads()
        .is_some_and(|reads| matches!(reads.lease, LeaseState::Until(end) if now < end.0))
}

fn is_pre_candidate(server: &Server) -> bool {
    matches!(server.raft().role(), Role::PreCandidate { .. })
}

fn in_contact(server: &Server) -> bool {
    matches!(
        server.raft().role(),
        Role::Follower {
            in_contact: true,
            ..
        }
    )
}

fn split(servers: &[&Server]) -> bool {
    let candidates = servers
        .iter()
        .filter(|server| matches!(server.raft().role(), Role::Candidate { .. }));
    let mut terms: Vec<Term> = candidates.map(|server| server.raft().term()).collect();
    let all = terms.len();
    terms.sort_unstable();
    terms.dedup();
    terms.len() < all
}

/// Returns whether an entry from an earlier term is on a majority but not committed, as in Figure 8 before its last
/// column.
///
/// In a weakened world, two servers may lead the same term. The one with the highest name then decides. Nothing else
/// in this crate depends on the order of names.
fn older_term_waits(servers: &[&Server]) -> bool {
    let leader = servers
        .iter()
        .filter(|server| server.raft().is_leader())
        .max_by_key(|server| server.raft().term());
    leader.is_some_and(|leader| {
        let next = leader.raft().log().get(leader.raft().commit().next());
        next.filter(|entry| entry.id.term < leader.raft().term())
            .is_some_and(|entry| {
                2 * servers
                    .iter()
                    .filter(|server| server.observed().has_durable(entry))
                    .count()
                    > servers.len()
            })
    })
}

fn voted_for_another(server: &Server) -> bool {
    server
        .raft()
        .voted_for()
        .is_some_and(|vote| vote != server.raft().id())
}

fn commands(server: &Server) -> usize {
    let is_command = |entry: &&Entry| matches!(entry.payload, Payload::Command(_));
    server.ghosts.applied.iter().filter(is_command).count()
}

/// Returns whether the server compacted its own log. Installing a snapshot would also advance commitIndex.
fn compacted(was: &Server, is: &Server) -> bool {
    is.raft().log().base().index > was.raft().log().base().index
        && is.raft().commit() == was.raft().commit()
}

fn installed(was: &Server, is: &Server) -> bool {
    is.raft().log().base().index > was.raft().commit()
}

fn learned_a_commit(was: &Server, is: &Server) -> bool {
    !is.raft().is_leader() && is.raft().commit() > was.raft().commit()
}

fn truncated(was: &Server, is: &Server) -> bool {
    !restarted(was, is)
        && !is
            .observed()
            .entries()
            .starts_with(&was.observed().entries())
}

fn grew(was: &Server, is: &Server) -> u64 {
    is.raft()
        .log()
        .last()
        .index
        .0
        .saturating_sub(was.raft().log().last().index.0)
}

/// Returns whether a leader could send two entries in one message. A correct leader may also send them one by one.
fn follower_lacks_two(server: &Server) -> bool {
    let raft = server.raft();
    let mut followers = raft.peers().filter_map(|peer| raft.progress(peer));
    followers.any(|progress| progress.match_index.next() < raft.log().last().index)
}

fn backed_off(was: &Server, is: &Server) -> bool {
    progressed(was, is, |was, is| is.next_index < was.next_index)
}

fn committed_an_older_term(was: &Server, is: &Server) -> bool {
    let newly = is
        .raft()
        .log()
        .between(was.raft().commit(), is.raft().commit());
    is.raft().is_leader() && newly.iter().any(|entry| entry.id.term < is.raft().term())
}

/// Returns whether the server restarted. Infers this from what it lost: unsynced writes, its commitIndex, its term, or
/// its leadership without a new term.
fn restarted(was: &Server, is: &Server) -> bool {
    let same_term = is.raft().term() <= was.raft().term();
    // A leader may also step down by itself: with check-quorum, or after it committed its own removal.
    let stays =
        !was.raft().config().features().check_quorum && is.raft().commit() <= was.raft().commit();
    let deposed = was.raft().is_leader() && same_term && !is.raft().is_leader() && stays;
    deposed
        || is.raft().commit() < was.raft().commit()
        || is.raft().term() < was.raft().term()
        || lost_writes(was, is)
}

fn lost_writes(was: &Server, is: &Server) -> bool {
    let in_memory = (was.raft().term(), was.raft().voted_for(), was.raft().log());
    let recovered = (is.raft().term(), is.raft().voted_for(), is.raft().log());
    let on_disk = (is.disk.term, is.disk.voted_for, &is.disk.log);
    !was.is_synced()
        && is.is_synced()
        && in_memory != recovered
        && recovered == on_disk
        && is.raft().commit() == is.raft().log().base().index
}

fn led_twice(server: &Server) -> bool {
    server.raft().is_leader() && server.ghosts.led_terms.len() > 1
}

fn survived(was: &Server, is: &Server) -> bool {
    let crashed = is.raft().commit() < was.raft().commit();
    crashed && is.raft().log().last().index >= was.raft().commit()
}
