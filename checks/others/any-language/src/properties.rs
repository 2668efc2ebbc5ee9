//! All properties in the order of their gravity, and the witnesses.

use raftlab_engine::PANIC;
use raftlab_engine::raft::{self, RaftState, Role};

/// All properties, the gravest first. A crash of the program is last, because it often follows from a violation.
pub const GRAVEST_FIRST: [&str; 30] = [
    raft::STATE_MACHINE_SAFETY,
    raft::LEADER_COMPLETENESS,
    raft::LINEARIZABLE_READS,
    raft::LOG_MATCHING,
    raft::ELECTION_SAFETY,
    raft::APPEND_ONLY,
    raft::MATCH_IS_TRUE,
    raft::APPLIES_COMMITTED,
    raft::COMMIT_IN_LOG,
    raft::COMMIT_QUORUM,
    raft::COMMIT_OWN_TERM,
    raft::ELECTION_QUORUM,
    raft::UP_TO_DATE,
    raft::NO_SECOND_VOTE,
    raft::ONE_VOTE,
    raft::DURABLE,
    raft::STALE_IS_IGNORED,
    raft::STEPS_DOWN,
    raft::ONE_CHANGE,
    raft::OVERLAP,
    raft::LEARNER,
    raft::PROGRESS,
    raft::TRANSFER,
    raft::TERM_GROWS,
    raft::COMMIT_GROWS,
    raft::MATCH_STARTS,
    raft::MATCH_GROWS,
    raft::NEXT_ABOVE_MATCH,
    raft::READS_ARE_LISTED,
    PANIC,
];

/// Properties whose violation is itself a harm. The others are rules, which a safe Raft may replace with its own.
pub const GUARANTEES: [&str; 7] = [
    raft::STATE_MACHINE_SAFETY,
    raft::LEADER_COMPLETENESS,
    raft::LINEARIZABLE_READS,
    raft::LOG_MATCHING,
    raft::ELECTION_SAFETY,
    raft::PROGRESS,
    PANIC,
];
/// The safety properties of the paper. A check that skips all of them shows nothing.
pub const SAFETY: [&str; 4] = [
    raft::STATE_MACHINE_SAFETY,
    raft::LEADER_COMPLETENESS,
    raft::LOG_MATCHING,
    raft::ELECTION_SAFETY,
];
/// Properties that only walks check.
pub const ONLY_IN_WALKS: [&str; 5] = [
    raft::ELECTION_QUORUM,
    raft::UP_TO_DATE,
    raft::NO_SECOND_VOTE,
    raft::DURABLE,
    raft::PROGRESS,
];
/// Properties that cannot be checked if views have no `vote`.
pub const NEED_VOTE: [&str; 3] = [raft::UP_TO_DATE, raft::NO_SECOND_VOTE, raft::ONE_VOTE];
/// Properties that cannot be checked if views have no `progress`.
pub const NEED_PROGRESS: [&str; 6] = [
    raft::MATCH_IS_TRUE,
    raft::COMMIT_QUORUM,
    raft::ELECTION_QUORUM,
    raft::MATCH_STARTS,
    raft::MATCH_GROWS,
    raft::NEXT_ABOVE_MATCH,
];

/// A condition on the states of a server before and after a step.
type OfStep = fn(&RaftState, &RaftState) -> bool;

/// The witness that two logs have different entries at some index.
pub const CONFLICT: &str = "two logs conflict";
/// The witness that a server restarts, and that this changes its view.
pub const RESTART: &str = "a restart changes a server";

/// Witnesses that one step of one server reaches.
pub const STEP_WITNESSES: [(&str, OfStep); 3] = [
    ("a follower commits an entry", follower_commits),
    ("a leader inherits an entry", leader_inherits),
    ("a conflicting entry is replaced", RaftState::conflicts_with),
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

fn follower_commits(before: &RaftState, after: &RaftState) -> bool {
    after.role == Role::Follower && after.commit > before.commit
}

fn leader_inherits(_: &RaftState, after: &RaftState) -> bool {
    let mut terms = after.log.iter().map(|entry| entry.term);
    after.role == Role::Leader && terms.any(|term| (1..after.term).contains(&term))
}
