//! All properties in the order of their gravity.

use raftlab_engine::PANIC;

use crate::raft;

/// All properties, the gravest first. A panic is last, because it often follows from a violation.
pub const GRAVEST_FIRST: [&str; 32] = [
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
    raft::READ_QUORUM,
    raft::UP_TO_DATE,
    raft::NO_SECOND_VOTE,
    raft::ONE_VOTE,
    raft::DURABLE,
    raft::STALE_IS_IGNORED,
    raft::STEPS_DOWN,
    raft::ONE_CHANGE,
    raft::CHANGE_AFTER_COMMIT,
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

/// Properties whose violation harms safety. Most others are rules, which a safe Raft may replace with its own.
pub const HARMS: [&str; 5] = [
    raft::STATE_MACHINE_SAFETY,
    raft::LEADER_COMPLETENESS,
    raft::LINEARIZABLE_READS,
    raft::LOG_MATCHING,
    raft::ELECTION_SAFETY,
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

/// Returns the properties whose names contain one of the `texts`, in upper or lower case.
pub fn named(texts: &[String]) -> Vec<&'static str> {
    let is_named = |name: &&str| {
        let name = name.to_lowercase();
        texts.iter().any(|text| name.contains(&text.to_lowercase()))
    };
    let properties = GRAVEST_FIRST.into_iter().filter(|name| *name != PANIC);
    properties.filter(is_named).collect()
}
