//! The safety properties for other implementations of Raft, as conditions on [`RaftState`].
//!
//! Those about logs need only entries, so they also judge what real servers wrote to their disks.

use std::collections::BTreeMap;

use stateright::Expectation;
use stateright::actor::Id;

use super::raft::{Placed, RaftState, Record, Role};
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
    past.led
        .iter()
        .enumerate()
        .all(|(at, term)| !past.led[..at].contains(term))
}

/// Checks Log Matching on the entries that servers ever had, each with its server. This is the induction step of §5.3:
/// index and term determine an entry, and the term of the previous one.
///
/// # Errors
///
/// Returns two servers that disagree about an entry, and the entry of the second. Both can be the same server.
pub fn log_matching<S: Copy, V: Copy + PartialEq>(
    held: impl IntoIterator<Item = (S, Placed<V>)>,
) -> Result<(), ([S; 2], Placed<V>)> {
    let mut known = BTreeMap::new();
    for (server, entry) in held {
        let (first, other) = known
            .entry((entry.index, entry.term))
            .or_insert((server, entry));
        if !other.is_same(&entry) {
            return Err(([*first, server], entry));
        }
        other.previous_term = other.previous_term.or(entry.previous_term);
    }
    Ok(())
}

/// Checks State Machine Safety (§5.4.3) on the entries that servers ever considered committed, each with its server and
/// its index.
///
/// # Errors
///
/// Returns two servers that committed different entries, and the index of these. Both can be the same server.
pub fn state_machine_safety<S: Copy, E: Copy + PartialEq>(
    committed: impl IntoIterator<Item = (S, u64, E)>,
) -> Result<(), ([S; 2], u64)> {
    let mut known = BTreeMap::new();
    committed
        .into_iter()
        .try_for_each(|(server, index, entry)| {
            let (first, other) = *known.entry(index).or_insert((server, entry));
            if other == entry {
                Ok(())
            } else {
                Err(([first, server], index))
            }
        })
}

fn logs_match((a, a_past): Seen, (b, b_past): Seen) -> bool {
    log_matching(
        a_past
            .ever_held(a)
            .chain(b_past.ever_held(b))
            .map(|entry| ((), entry)),
    )
    .is_ok()
}

fn leader_completeness((leader, _): Seen, (_, other): Seen) -> bool {
    leader.term <= other.committed_in || has_committed((leader, other))
}

/// Returns whether a leader has the committed entries of a record. Its own are earlier, whatever its term is now.
fn has_committed((leader, record): Seen) -> bool {
    let has = |(index, entry)| index <= leader.snapshot || leader.entry(index) == Some(entry);
    leader.role != Role::Leader || record.committed().all(has)
}

fn commits_match((_, a): Seen, (state, b): Seen) -> bool {
    let now = (1..=state.commit).filter_map(|index| Some((index, state.entry(index)?)));
    let committed = a.committed().chain(b.committed()).chain(now);
    state_machine_safety(committed.map(|(index, entry)| ((), index, entry))).is_ok()
}

fn next_above_match(raft: &RaftState) -> bool {
    raft.role != Role::Leader
        || raft
            .progress
            .values()
            .all(|progress| progress.next > progress.matched)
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
        Property {
            expectation: Expectation::Always,
            name,
            reads: Reads::Pair(Box::new(holds)),
        }
    };
    vec![
        compared(ELECTION_SAFETY, election_safety, wins_each_term_once),
        compared(LOG_MATCHING, logs_match, |node| logs_match(node, node)),
        compared(LEADER_COMPLETENESS, leader_completeness, has_committed),
        compared(STATE_MACHINE_SAFETY, commits_match, |node| {
            commits_match(node, node)
        }),
        of_one(Expectation::Always, NEXT_ABOVE_MATCH, |(raft, _)| {
            next_above_match(raft)
        }),
        of_one(
            Expectation::Sometimes,
            "a leader is elected",
            |(raft, _)| raft.role == Role::Leader,
        ),
        of_one(
            Expectation::Sometimes,
            "an entry is committed",
            |(raft, _)| raft.commit > 0,
        ),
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
        needs(STATE_MACHINE_SAFETY, |(_, past)| {
            past.committed().next().is_some()
        }),
        needs(NEXT_ABOVE_MATCH, |(raft, _)| {
            raft.role == Role::Leader && !raft.progress.is_empty()
        }),
    ]
}

fn of_one<N: Node>(
    expectation: Expectation,
    name: &'static str,
    holds: fn(Seen) -> bool,
) -> Property<Nodes<N>> {
    Property {
        expectation,
        name,
        reads: Reads::One(Box::new(move |_, state| holds(seen(state)))),
    }
}

fn seen<N: Node>(state: &NodeState<N>) -> Seen<'_> {
    (
        state
            .raft
            .as_ref()
            .expect("`Nodes::raft` sets how to read a view"),
        &state.record,
    )
}
