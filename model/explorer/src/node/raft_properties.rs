//! The safety properties of Raft, as conditions on [`RaftState`].

use stateright::Expectation;
use stateright::actor::Id;

use super::raft::{RaftState, Record, Role};
use super::{Node, NodeState, Nodes};
use crate::api::system::{Property, Reads};

/// A node's Raft state, and the record of its past.
type Seen<'a> = (&'a RaftState, &'a Record);

const ELECTION_SAFETY: &str = "Election Safety";
const LOG_MATCHING: &str = "Log Matching";
const LEADER_COMPLETENESS: &str = "Leader Completeness";
const STATE_MACHINE_SAFETY: &str = "State Machine Safety";
const NEXT_ABOVE_MATCH: &str = "nextIndex above matchIndex";

fn election_safety((_, a): Seen, (_, b): Seen) -> bool {
    !a.led.iter().any(|term| b.led.contains(term))
}

fn wins_each_term_once((_, past): Seen) -> bool {
    past.led.iter().enumerate().all(|(at, term)| !past.led[..at].contains(term))
}

/// Checks the induction step of §5.3: index and term determine an entry, and the term of the previous one.
fn log_matching((a, a_past): Seen, (b, b_past): Seen) -> bool {
    a_past.ever_held(a).all(|x| {
        let mut namesakes =
            b_past.ever_held(b).filter(|y| (x.index, x.entry.term) == (y.index, y.entry.term));
        namesakes.all(|y| x.is_same(y))
    })
}

fn leader_completeness((leader, _): Seen, (_, other): Seen) -> bool {
    leader.term <= other.committed_in || has_committed((leader, other))
}

/// Returns whether a leader has the committed entries of a record. Its own are earlier, whatever its term is now.
fn has_committed((leader, record): Seen) -> bool {
    let has = |(index, entry)| index <= leader.snapshot || leader.entry(index) == Some(entry);
    leader.role != Role::Leader || record.committed().all(has)
}

fn state_machine_safety((_, a): Seen, (state, b): Seen) -> bool {
    let now = (1..=state.commit).filter_map(|index| Some((index, state.entry(index)?)));
    let mut committed = b.committed().chain(now);
    committed.all(|(index, entry)| a.committed().all(|(at, other)| at != index || other == entry))
}

fn next_above_match(raft: &RaftState) -> bool {
    raft.role != Role::Leader || raft.progress.values().all(|progress| progress.next > progress.matched)
}

/// Returns the properties that [`Raft`](super::raft::Raft) lists, for a cluster of `count` nodes.
pub(super) fn all<N: Node>(count: usize) -> Vec<Property<Nodes<N>>> {
    let compared = |name, with_other: fn(Seen, Seen) -> bool, with_itself: fn(Seen) -> bool| {
        // A single node is in no pair.
        if count == 1 {
            return of_one(Expectation::Always, name, with_itself);
        }
        let holds = move |(_, a): (Id, &NodeState<N>), (_, b): (Id, &NodeState<N>)| {
            with_itself(seen(a)) && with_other(seen(a), seen(b))
        };
        Property { expectation: Expectation::Always, name, reads: Reads::Pair(Box::new(holds)) }
    };
    vec![
        compared(ELECTION_SAFETY, election_safety, wins_each_term_once),
        compared(LOG_MATCHING, log_matching, |node| log_matching(node, node)),
        compared(LEADER_COMPLETENESS, leader_completeness, has_committed),
        compared(STATE_MACHINE_SAFETY, state_machine_safety, |node| state_machine_safety(node, node)),
        of_one(Expectation::Always, NEXT_ABOVE_MATCH, |(raft, _)| next_above_match(raft)),
        of_one(Expectation::Sometimes, "a leader is elected", |(raft, _)| raft.role == Role::Leader),
        of_one(Expectation::Sometimes, "an entry is committed", |(raft, _)| raft.commit > 0),
    ]
}

/// Returns the [preconditions](crate::System::preconditions) of these properties.
pub(super) fn preconditions<N: Node>() -> Vec<Property<Nodes<N>>> {
    let needs = |name, data| of_one(Expectation::Sometimes, name, data);
    vec![
        needs(ELECTION_SAFETY, |(raft, _)| raft.role == Role::Leader),
        needs(LOG_MATCHING, |(raft, _)| !raft.log.is_empty()),
        needs(LEADER_COMPLETENESS, |(raft, past)| {
            raft.role == Role::Leader && past.committed().next().is_some()
        }),
        needs(STATE_MACHINE_SAFETY, |(_, past)| past.committed().next().is_some()),
        needs(NEXT_ABOVE_MATCH, |(raft, _)| raft.role == Role::Leader && !raft.progress.is_empty()),
    ]
}

fn of_one<N: Node>(
    expectation: Expectation,
    name: &'static str,
    holds: fn(Seen) -> bool,
) -> Property<Nodes<N>> {
    Property { expectation, name, reads: Reads::One(Box::new(move |_, state| holds(seen(state)))) }
}

fn seen<N: Node>(state: &NodeState<N>) -> Seen<'_> {
    (state.raft.as_ref().expect("`Nodes::raft` sets how to read a view"), &state.record)
}
