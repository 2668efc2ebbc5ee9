//! The traits by which the sampler tells a new state from those that it has seen.
//!
//! They only guide the walks. A poor choice makes the sampler slower to find a bug, but cannot make it report a false one.

use std::collections::HashSet;

use foldhash::fast::FixedState;
use raftlab_core::{Flow, LeaseState, Raft, ReadMode, Role, Span, Write};

use crate::FAR;
use crate::host::Host;

/// Number of values that a trait can have. Higher ones count as the highest.
const VALUES: usize = 4;

/// Number of traits.
const TRAITS: usize = 29;

/// Number of *facts*, each of which says that a certain trait has a certain value.
const FACTS: usize = TRAITS * VALUES;

/// A set of facts, with one bit for each.
type Facts = u128;
const _: () = assert!(FACTS <= Facts::BITS as usize);

/// The combinations of traits that have occurred.
pub(super) struct Seen {
    /// The facts of each step together. Most steps repeat one of these sets, and need no further look.
    sets: HashSet<Facts, FixedState>,
    /// For every two facts, all facts that have held together with both.
    together: Vec<[Facts; FACTS]>,
    /// The facts of the latest step. All their combinations have occurred.
    latest: Facts,
}

impl Seen {
    pub fn new() -> Seen {
        Seen {
            sets: HashSet::default(),
            together: vec![[0; FACTS]; FACTS],
            latest: 0,
        }
    }

    /// Records the traits of a step. Returns whether any three of them have a new combination of values.
    pub fn insert(&mut self, before: &Host, after: &Host) -> bool {
        let facts = facts(before, after);
        let all = facts.iter().fold(0, |all: Facts, fact| all | 1 << fact);
        let latest = std::mem::replace(&mut self.latest, all);
        if all == latest || !self.sets.insert(all) {
            return false;
        }

        // A new combination must have a fact that the latest step did not have.
        let mut changed = facts.iter().filter(|fact| latest >> *fact & 1 == 0);
        let is_new = changed.any(|first| {
            let with_first = &self.together[*first];
            facts.iter().any(|second| all & !with_first[*second] != 0)
        });

        if is_new {
            for first in facts {
                for second in facts {
                    self.together[first][second] |= all;
                }
            }
        }
        is_new
    }
}

/// Returns the number of one fact for each trait of a server after a step.
fn facts(before: &Host, after: &Host) -> [usize; TRAITS] {
    let raft = after.raft();
    let groups = [
        &of_step(before.raft(), raft)[..],
        &of_role(raft),
        &of_log(raft),
        &of_members(raft),
        &of_disk(after),
        &of_followers(raft),
        &of_reads(after),
    ];

    let mut facts = [0; TRAITS];
    for (position, value) in groups.into_iter().flatten().enumerate() {
        facts[position] = position * VALUES + (*value).min(VALUES - 1);
    }
    facts
}

/// Returns 0 if neither condition holds, 1 or 2 if only the first or the second does, and 3 if both do.
fn both(first: bool, second: bool) -> usize {
    usize::from(first) + 2 * usize::from(second)
}

fn role_number(raft: &Raft) -> usize {
    match raft.role() {
        Role::Follower { .. } => 0,
        Role::PreCandidate { .. } => 1,
        Role::Candidate { .. } => 2,
        Role::Leader { .. } => 3,
    }
}

fn of_step(before: &Raft, after: &Raft) -> [usize; 2] {
    let is_truncated = !after.log().contains(before.log().last());
    let has_new_members = before.membership() != after.membership();
    [role_number(before), both(is_truncated, has_new_members)]
}

fn of_role(raft: &Raft) -> [usize; 5] {
    let features = raft.config().features();
    let within_role = match raft.role() {
        Role::Follower { leader, in_contact } => both(leader.is_some(), *in_contact),
        Role::PreCandidate { votes } | Role::Candidate { votes } => votes.len(),
        Role::Leader { quorum, .. } => both(!quorum.heard.is_empty(), quorum.awaited.is_some()),
    };
    let vote = raft.voted_for();
    let own_promise = features.lease().map_or(Span(0), |lease| lease.promise);

    [
        role_number(raft),
        within_role,
        both(vote.is_some(), vote == Some(raft.id())),
        both(raft.promise() > Span(0), raft.promise() == own_promise),
        both(features.pre_vote, features.check_quorum),
    ]
}

fn of_log(raft: &Raft) -> [usize; 4] {
    let log = raft.log();
    let is_of_this_term = |index| log.term_at(index) == Some(raft.term());
    let uncommitted = log.after(raft.commit(), usize::MAX).len();

    [
        log.entries().len() - uncommitted,
        uncommitted,
        both(
            is_of_this_term(log.last().index),
            is_of_this_term(raft.commit()),
        ),
        both(raft.snapshot().is_some(), raft.kept().is_some()),
    ]
}

fn of_members(raft: &Raft) -> [usize; 5] {
    let members = raft.membership();
    let changes = || raft.log().changes();

    [
        members.standing(raft.id()) as usize,
        members.voters().len().saturating_sub(1),
        if raft.is_removed() {
            VALUES - 1
        } else {
            members.learners().count().min(2)
        },
        changes().count(),
        changes()
            .filter(|(index, _)| *index > raft.commit())
            .count(),
    ]
}

fn of_disk(host: &Host) -> [usize; 5] {
    let is_pending = |kind: fn(&Write) -> bool| host.pending().any(kind);
    let incoming = host.raft().incoming();
    let has_last_chunk = host.chunks().iter().any(raftlab_core::Chunk::is_last);

    [
        host.batches(),
        both(
            is_pending(|write| matches!(write, Write::Vote { .. })),
            is_pending(|write| matches!(write, Write::Promise(_))),
        ),
        both(
            is_pending(|write| matches!(write, Write::Log { .. })),
            is_pending(|write| matches!(write, Write::Snapshot(_))),
        ),
        both(incoming.is_some(), has_last_chunk),
        both(
            host.applied() < host.raft().commit(),
            host.applied() > host.raft().commit(),
        ),
    ]
}

fn of_followers(raft: &Raft) -> [usize; 3] {
    let mut probes = false;
    let mut replicates = false;
    let mut sends_snapshot = false;
    let mut has_sent_chunks = false;
    let mut is_up_to_date = false;
    for (_, progress) in raft.all_progress() {
        match progress.flow {
            Flow::Probe => probes = true,
            Flow::Replicate { in_flight } => replicates |= in_flight > 0,
            Flow::Snapshot { sent, .. } => {
                sends_snapshot = true;
                has_sent_chunks |= sent > 0;
            }
        }
        is_up_to_date |= progress.match_index == raft.log().last().index;
    }

    let transfers = matches!(
        raft.role(),
        Role::Leader {
            transfer: Some(_),
            ..
        }
    );
    [
        both(probes, replicates),
        both(sends_snapshot, has_sent_chunks),
        both(is_up_to_date, transfers),
    ]
}

fn of_reads(host: &Host) -> [usize; 5] {
    let mode = match host.raft().config().features().reads {
        ReadMode::Log => 0,
        ReadMode::Index => 1,
        ReadMode::Lease(_) => 2,
    };
    let Some(reads) = host.raft().reads() else {
        return [mode, 0, 0, 0, 0];
    };

    let lease = match reads.lease {
        LeaseState::None => 0,
        LeaseState::Until(end) if host.now() < end => 1,
        LeaseState::Until(_) => 2,
        LeaseState::GivenUp => 3,
    };
    let open = reads.open.as_ref();
    [
        mode,
        lease,
        open.map_or(0, |round| 1 + round.reads.len()),
        both(
            open.is_some_and(|round| !round.confirmed.is_empty()),
            reads.round.0 >= FAR,
        ),
        reads.waiting.len() + reads.logged.len(),
    ]
}
