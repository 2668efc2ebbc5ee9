//! The safety properties for other implementations of Raft, as conditions on [`RaftState`].

use raftlab_engine::logs::{log_matching, state_machine_safety};
use raftlab_engine::{Property, Reads};
use stateright::Expectation;
use stateright::actor::Id;

use super::actor::number;
use super::raft::{RaftState, Record, Role};
use super::rules::RULES;
use super::{Node, NodeState, Nodes};

/// A node's Raft state, and the record of its past.
#[derive(Clone, Copy)]
struct Seen<'a> {
    id: u64,
    raft: &'a RaftState,
    /// Record of all states up to the present one.
    record: &'a Record,
}

/// Name of the property that a term has at most one election with a winner.
pub const ELECTION_SAFETY: &str = "Election Safety";
/// Name of the property that index and term determine an entry, and all entries before it.
pub const LOG_MATCHING: &str = "Log Matching";
/// Name of the property that a leader has all committed entries.
pub const LEADER_COMPLETENESS: &str = "Leader Completeness";
/// Name of the property that different entries are never committed at the same index.
pub const STATE_MACHINE_SAFETY: &str = "State Machine Safety";
/// Name of the property that a read sees every command that was committed before it began.
pub const LINEARIZABLE_READS: &str = "linearizable reads";
/// Name of the property that a follower has the entries that its leader counts for it.
pub const MATCH_IS_TRUE: &str = "the logs match up to matchIndex";
/// Name of the property that a leader does not send again what it knows a follower to have.
pub const NEXT_ABOVE_MATCH: &str = "nextIndex above matchIndex";
/// Name of the witness without which [`LINEARIZABLE_READS`] could not be violated.
pub const READ_IS_TESTED: &str = "a read begins after a command is committed, and is answered";

/// A property that compares each node with every other node, and with its own past.
#[derive(Clone, Copy)]
struct Comparison {
    name: &'static str,
    with_other: fn(Seen, Seen) -> bool,
    with_itself: fn(Seen) -> bool,
}

const COMPARISONS: [Comparison; 5] = [
    Comparison {
        name: ELECTION_SAFETY,
        with_other: election_safety,
        with_itself: wins_each_term_once,
    },
    Comparison {
        name: LOG_MATCHING,
        with_other: logs_match,
        with_itself: |node| logs_match(node, node),
    },
    Comparison {
        name: LEADER_COMPLETENESS,
        with_other: leader_completeness,
        with_itself: |node| has_committed(node.raft, node.record),
    },
    Comparison {
        name: STATE_MACHINE_SAFETY,
        with_other: |node, other| commits_match(node, other) && state_machines_match(node, other),
        with_itself: |node| commits_match(node, node),
    },
    Comparison {
        name: MATCH_IS_TRUE,
        with_other: match_is_true,
        with_itself: |_| true,
    },
];

fn is_leader(node: Seen) -> bool {
    node.raft.role == Role::Leader
}

fn knows_committed_entry(node: Seen) -> bool {
    node.record.committed().next().is_some()
}

fn election_safety(node: Seen, other: Seen) -> bool {
    let mut terms = node.record.led.iter();
    !terms.any(|term| other.record.led.contains(term))
}

fn wins_each_term_once(node: Seen) -> bool {
    let terms = &node.record.led;
    (0..terms.len()).all(|position| !terms[..position].contains(&terms[position]))
}

fn logs_match(node: Seen, other: Seen) -> bool {
    let held = node.record.ever_held(node.raft);
    let held_by_other = other.record.ever_held(other.raft);
    log_matching(held.chain(held_by_other).map(|entry| ((), entry))).is_ok()
}

fn leader_completeness(leader: Seen, other: Seen) -> bool {
    leader.raft.term <= other.record.committed_in || has_committed(leader.raft, other.record)
}

/// Returns whether `leader` has all entries that `record` lists as committed, or does not lead. Terms are not compared:
/// a node's own record only has entries that were committed earlier, whatever its term is now.
fn has_committed(leader: &RaftState, record: &Record) -> bool {
    let has = |(index, entry)| index <= leader.snapshot || leader.entry(index) == Some(entry);
    leader.role != Role::Leader || record.committed().all(has)
}

fn commits_match(node: Seen, other: Seen) -> bool {
    // A record keeps only the first entry at each index, so the present log is compared, too.
    let raft = other.raft;
    let present = (1..=raft.commit).filter_map(|index| Some((index, raft.entry(index)?)));
    let recorded = node.record.committed().chain(other.record.committed());

    let committed = recorded.chain(present);
    state_machine_safety(committed.map(|(index, entry)| ((), index, entry))).is_ok()
}

fn state_machines_match(node: Seen, other: Seen) -> bool {
    let both = node.raft.applied.as_ref().zip(other.raft.applied.as_ref());
    both.is_none_or(|(first, second)| first.index != second.index || first.state == second.state)
}

/// In a later term, another leader may have replaced the follower's entries.
fn match_is_true(leader: Seen, follower: Seen) -> bool {
    if !is_leader(leader) || follower.raft.term > leader.raft.term {
        return true;
    }

    let progress = leader.raft.progress.get(&follower.id);
    let matched = progress.map_or(0, |known| known.matched);
    let both_reach_it = matched <= leader.raft.last_index().min(follower.raft.last_index());
    both_reach_it && !(1..=matched).any(|index| leader.raft.differs_at(follower.raft, index))
}

fn tracks_followers(node: Seen) -> bool {
    is_leader(node) && !node.raft.progress.is_empty()
}

fn next_above_match(node: Seen) -> bool {
    let progress = node.raft.progress.iter();
    let mut followers = progress.filter(|(id, _)| **id != node.id);
    !is_leader(node) || followers.all(|(_, known)| known.next > known.matched)
}

/// Returns the properties that [`Raft`](super::raft::Raft) lists, for a cluster of `count` nodes.
pub(super) fn all<N: Node>(count: usize) -> Vec<Property<Nodes<N>>> {
    let compared = |comparison: Comparison| {
        let Comparison {
            name,
            with_other,
            with_itself,
        } = comparison;

        // A cluster of one node has no pairs, so the node is only compared with its own past.
        if count == 1 {
            return of_one(Expectation::Always, name, with_itself);
        }

        let holds = move |(id, node): (Id, &NodeState<N>),
                          (other_id, other): (Id, &NodeState<N>)| {
            let node = seen(id, node);
            with_itself(node) && with_other(node, seen(other_id, other))
        };
        Property {
            expectation: Expectation::Always,
            name,
            reads: Reads::Pair(Box::new(holds)),
        }
    };

    let mut properties = Vec::from(COMPARISONS.map(compared));
    properties.extend([
        of_state(Expectation::Always, LINEARIZABLE_READS, |state| {
            state
                .answered_reads()
                .all(|(floor, answer)| answer >= floor)
        }),
        of_state(Expectation::Always, RULES, |state| state.broken.is_empty()),
        of_one(Expectation::Always, NEXT_ABOVE_MATCH, next_above_match),
        of_one(Expectation::Sometimes, "a leader is elected", is_leader),
        of_one(
            Expectation::Sometimes,
            "an entry is committed",
            knows_committed_entry,
        ),
    ]);
    properties
}

/// Returns the witness that a cluster with reads must reach.
pub(super) fn read_witness<N: Node>() -> Property<Nodes<N>> {
    of_state(
        Expectation::Sometimes,
        READ_IS_TESTED,
        NodeState::has_tested_read,
    )
}

/// Returns the [preconditions](crate::System::preconditions) of these properties.
pub(super) fn preconditions<N: Node>() -> Vec<Property<Nodes<N>>> {
    let needs = |name, data| of_one(Expectation::Sometimes, name, data);
    vec![
        needs(ELECTION_SAFETY, is_leader),
        needs(LOG_MATCHING, |node| !node.raft.log.is_empty()),
        needs(LEADER_COMPLETENESS, |node| {
            is_leader(node) && knows_committed_entry(node)
        }),
        needs(STATE_MACHINE_SAFETY, knows_committed_entry),
        needs(MATCH_IS_TRUE, tracks_followers),
        needs(NEXT_ABOVE_MATCH, tracks_followers),
        of_state(
            Expectation::Sometimes,
            LINEARIZABLE_READS,
            NodeState::has_tested_read,
        ),
    ]
}

/// Returns a property that reads one node at a time.
fn of_one<N: Node>(
    expectation: Expectation,
    name: &'static str,
    holds: fn(Seen) -> bool,
) -> Property<Nodes<N>> {
    Property {
        expectation,
        name,
        reads: Reads::One(Box::new(move |id, state| holds(seen(id, state)))),
    }
}

/// Returns a property that reads the whole state of one node at a time.
fn of_state<N: Node>(
    expectation: Expectation,
    name: &'static str,
    holds: fn(&NodeState<N>) -> bool,
) -> Property<Nodes<N>> {
    Property {
        expectation,
        name,
        reads: Reads::One(Box::new(move |_, state| holds(state))),
    }
}

fn seen<N: Node>(id: Id, state: &NodeState<N>) -> Seen<'_> {
    Seen {
        id: number(id),
        raft: state.raft(),
        record: &state.record,
    }
}
