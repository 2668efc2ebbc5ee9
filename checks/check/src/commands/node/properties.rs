//! The properties that `check node` adds to those of the explorer, and its witnesses.
//!
//! The added properties are what Figures 2 and 3 of the Raft paper say about a server's variables. A bug often violates
//! one of them many steps before it loses a committed entry.

use raftlab_explorer::PANIC;
use raftlab_explorer::raft::{
    ELECTION_SAFETY, LEADER_COMPLETENESS, LOG_MATCHING, NEXT_ABOVE_MATCH, RaftState, Role,
    STATE_MACHINE_SAFETY,
};

use super::protocol::Request;

const APPEND_ONLY: &str = "Leader Append-Only";
const COMMIT_IN_LOG: &str = "commitIndex within the log";
const TERM_GROWS: &str = "currentTerm never decreases";
const COMMIT_GROWS: &str = "commitIndex never decreases";
pub const MATCH_GROWS: &str = "matchIndex never decreases";
pub const MATCH_IS_TRUE: &str = "the logs match up to matchIndex";

/// All properties, the gravest first. A crash of the program is last, because it often follows from a violation.
pub const GRAVEST_FIRST: [&str; 12] = [
    STATE_MACHINE_SAFETY,
    LEADER_COMPLETENESS,
    LOG_MATCHING,
    ELECTION_SAFETY,
    APPEND_ONLY,
    MATCH_IS_TRUE,
    COMMIT_IN_LOG,
    TERM_GROWS,
    COMMIT_GROWS,
    MATCH_GROWS,
    NEXT_ABOVE_MATCH,
    PANIC,
];

/// A condition on the states of a server before and after a step.
pub type OfStep = fn(&RaftState, &RaftState) -> bool;

/// Properties of every step but a restart.
pub const STEP_PROPERTIES: [(&str, OfStep); 5] = [
    (APPEND_ONLY, leader_only_appends),
    (COMMIT_IN_LOG, |_, after| after.commit <= last_index(after)),
    (TERM_GROWS, |before, after| before.term <= after.term),
    (COMMIT_GROWS, |before, after| before.commit <= after.commit),
    (MATCH_GROWS, match_grows),
];

/// The witness that [`logs_conflict`] tests.
pub const CONFLICT: &str = "two logs conflict";
/// The witness that a server restarts, and that this changes its view.
pub const RESTART: &str = "a restart changes a server";

/// Witnesses that one step of one server reaches.
pub const STEP_WITNESSES: [(&str, OfStep); 3] = [
    ("a follower commits an entry", follower_commits),
    ("a leader inherits an entry", leader_inherits),
    ("a conflicting entry is replaced", logs_conflict),
];

/// Returns the names of all witnesses: situations without which a whole class of bugs cannot show.
pub fn witnesses() -> Vec<&'static str> {
    let of_steps = STEP_WITNESSES.map(|(name, _)| name);
    [CONFLICT, RESTART].into_iter().chain(of_steps).collect()
}

/// Returns the names of the [`STEP_PROPERTIES`] that a step violates.
pub fn violated_by(request: &Request, before: &RaftState, after: &RaftState) -> Vec<&'static str> {
    if *request == Request::Restart {
        return Vec::new();
    }
    let properties = STEP_PROPERTIES.into_iter();
    let violated = properties.filter(|(_, holds)| !holds(before, after));
    violated.map(|(name, _)| name).collect()
}

/// Returns whether the `follower` with this id has all entries that `leader` counts for it. In a later term, another
/// leader may have replaced them.
pub fn match_is_true(leader: &RaftState, id: u64, follower: &RaftState) -> bool {
    if leader.role != Role::Leader || follower.term > leader.term {
        return true;
    }

    let matched = leader.progress.get(&id).map_or(0, |known| known.matched);
    let both_reach_it = matched <= last_index(leader).min(last_index(follower));
    both_reach_it && !(1..=matched).any(|index| differ_at(leader, follower, index))
}

/// Returns whether two logs have different entries at some index.
pub fn logs_conflict(server: &RaftState, other: &RaftState) -> bool {
    (1..=last_index(server)).any(|index| differ_at(server, other, index))
}

/// Returns the index of the last entry, which may be in the snapshot.
pub fn last_index(server: &RaftState) -> u64 {
    server.snapshot + server.log.len() as u64
}

fn differ_at(server: &RaftState, other: &RaftState, index: u64) -> bool {
    let entries = server.entry(index).zip(other.entry(index));
    entries.is_some_and(|(entry, other_entry)| entry != other_entry)
}

fn stays_leader(before: &RaftState, after: &RaftState) -> bool {
    before.role == Role::Leader && after.role == Role::Leader && before.term == after.term
}

fn leader_only_appends(before: &RaftState, after: &RaftState) -> bool {
    let keeps_entries = last_index(before) <= last_index(after) && !logs_conflict(before, after);
    keeps_entries || !stays_leader(before, after)
}

fn match_grows(before: &RaftState, after: &RaftState) -> bool {
    let shrinks = before.progress.iter().any(|(id, earlier)| {
        let later = after.progress.get(id);
        later.is_some_and(|later| later.matched < earlier.matched)
    });
    !shrinks || !stays_leader(before, after)
}

fn follower_commits(before: &RaftState, after: &RaftState) -> bool {
    after.role == Role::Follower && after.commit > before.commit
}

fn leader_inherits(_: &RaftState, after: &RaftState) -> bool {
    let mut terms = after.log.iter().map(|entry| entry.term);
    after.role == Role::Leader && terms.any(|term| (1..after.term).contains(&term))
}
