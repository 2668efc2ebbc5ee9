//! All properties in the order of their gravity, and the witnesses.

use raftlab_engine::PANIC;
use raftlab_engine::raft::{
    ELECTION_SAFETY, LEADER_COMPLETENESS, LOG_MATCHING, NEXT_ABOVE_MATCH, RaftState, Role,
    STATE_MACHINE_SAFETY,
};

use crate::rules;

pub const MATCH_IS_TRUE: &str = "the logs match up to matchIndex";
/// The property that [`recovery`](super::recovery) tests.
pub const PROGRESS: &str = "progress once the faults end";

/// All properties, the gravest first. A crash of the program is last, because it often follows from a violation.
pub const GRAVEST_FIRST: [&str; 22] = [
    STATE_MACHINE_SAFETY,
    LEADER_COMPLETENESS,
    LOG_MATCHING,
    ELECTION_SAFETY,
    rules::APPEND_ONLY,
    MATCH_IS_TRUE,
    rules::COMMIT_IN_LOG,
    rules::COMMIT_QUORUM,
    rules::COMMIT_OWN_TERM,
    rules::ELECTION_QUORUM,
    rules::UP_TO_DATE,
    rules::ONE_VOTE,
    rules::DURABLE,
    rules::STALE_IS_IGNORED,
    rules::STEPS_DOWN,
    PROGRESS,
    rules::TERM_GROWS,
    rules::COMMIT_GROWS,
    rules::MATCH_STARTS,
    rules::MATCH_GROWS,
    NEXT_ABOVE_MATCH,
    PANIC,
];

/// Properties that only walks check.
pub const ONLY_IN_WALKS: [&str; 4] = [
    rules::ELECTION_QUORUM,
    rules::UP_TO_DATE,
    rules::DURABLE,
    PROGRESS,
];
/// Properties that cannot be checked if views have no `vote`.
pub const NEED_VOTE: [&str; 2] = [rules::UP_TO_DATE, rules::ONE_VOTE];
/// Properties that cannot be checked if views have no `progress`.
pub const NEED_PROGRESS: [&str; 6] = [
    MATCH_IS_TRUE,
    rules::COMMIT_QUORUM,
    rules::ELECTION_QUORUM,
    rules::MATCH_STARTS,
    rules::MATCH_GROWS,
    NEXT_ABOVE_MATCH,
];

/// A condition on the states of a server before and after a step.
type OfStep = fn(&RaftState, &RaftState) -> bool;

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

/// Returns the properties whose names contain one of the `texts`, in upper or lower case.
pub fn named(texts: &[String]) -> Vec<&'static str> {
    let is_named = |name: &&str| {
        let name = name.to_lowercase();
        texts.iter().any(|text| name.contains(&text.to_lowercase()))
    };
    let properties = GRAVEST_FIRST.into_iter().filter(|name| *name != PANIC);
    properties.filter(is_named).collect()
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

fn follower_commits(before: &RaftState, after: &RaftState) -> bool {
    after.role == Role::Follower && after.commit > before.commit
}

fn leader_inherits(_: &RaftState, after: &RaftState) -> bool {
    let mut terms = after.log.iter().map(|entry| entry.term);
    after.role == Role::Leader && terms.any(|term| (1..after.term).contains(&term))
}
