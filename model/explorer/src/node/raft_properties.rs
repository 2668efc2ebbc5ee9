//! The safety properties of Raft, as conditions on [`RaftState`].

use stateright::Expectation;
use stateright::actor::Id;

use super::raft::{Entry, RaftState, Record, Role};
use super::{Node, NodeState, Nodes};
use crate::system::{Property, Reads};

/// A node's Raft state, and its record of the terms that it led and the entries that it committed.
type Seen<'a> = (&'a RaftState, &'a Record);

fn election_safety((_, a): Seen, (_, b): Seen) -> bool {
    !a.led.iter().any(|term| b.led.contains(term))
}

fn log_matching((a, _): Seen, (b, _): Seen) -> bool {
    let shared = a.snapshot.max(b.snapshot) + 1..=a.last().min(b.last());
    let term = |of: &RaftState, index| of.entry(index).map(|entry| entry.term);
    let same = shared.clone().rev().find(|&index| term(a, index) == term(b, index));
    same.is_none_or(|same| (*shared.start()..=same).all(|index| a.entry(index) == b.entry(index)))
}

fn leader_completeness((leader, _): Seen, (_, other): Seen) -> bool {
    let has = |(index, entry)| index <= leader.snapshot || leader.entry(index) == Some(entry);
    leader.role != Role::Leader || leader.term <= other.committed_in || other.committed().all(has)
}

fn state_machine_safety((state, a): Seen, (_, b): Seen) -> bool {
    let agrees = |(index, entry): (u64, &Entry)| {
        let other = b.committed.get(usize::try_from(index - 1).unwrap_or(usize::MAX));
        let is_kept = index > state.commit || state.entry(index).is_none_or(|now| now == entry);
        is_kept && other.is_none_or(|other| other.as_ref().is_none_or(|other| other == entry))
    };
    a.committed().all(agrees)
}

fn next_above_match(raft: &RaftState) -> bool {
    raft.role != Role::Leader || raft.progress.values().all(|progress| progress.next > progress.matched)
}

/// Returns the properties that [`Raft`](super::raft::Raft) lists.
pub(super) fn all<N: Node>() -> Vec<Property<Nodes<N>>> {
    fn seen<N: Node>(state: &NodeState<N>) -> Seen<'_> {
        (state.raft.as_ref().expect("`Nodes::raft` sets how to read a view"), &state.record)
    }
    let pair = |name, holds: fn(Seen, Seen) -> bool| Property {
        expectation: Expectation::Always,
        name,
        reads: Reads::Pair(Box::new(move |a: (Id, &NodeState<N>), b: (Id, &NodeState<N>)| {
            holds(seen(a.1), seen(b.1))
        })),
    };
    let one = |expectation, name, holds: fn(&RaftState) -> bool| Property {
        expectation,
        name,
        reads: Reads::One(Box::new(move |_, state: &NodeState<N>| holds(seen(state).0))),
    };
    vec![
        pair("Election Safety", election_safety),
        pair("Log Matching", log_matching),
        pair("Leader Completeness", leader_completeness),
        pair("State Machine Safety", state_machine_safety),
        one(Expectation::Always, "nextIndex above matchIndex", next_above_match),
        one(Expectation::Sometimes, "a leader is elected", |raft| raft.role == Role::Leader),
        one(Expectation::Sometimes, "an entry is committed", |raft| raft.commit > 0),
    ]
}
