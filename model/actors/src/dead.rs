//! Dead messages: those that can never have an effect again.
//!
//! Removing them from the network loses no state of the servers, and makes the state space smaller by orders of
//! magnitude. [`is_dead`] says which messages a correct core ignores, but the core under test may be wrong, or just
//! different. So the engine delivers each dropped message to the real core, in all later states of its receiver. If
//! one has an effect, the checker searches again, and keeps that kind of message for longer ([`Kept`]).

use std::collections::BTreeMap;

use raftlab_core::{
    AppendResult, Body, Flow, Message, Progress, Raft, Reads, Role, Round, ServerId,
};

use crate::server::Server;

/// Kinds of message that stay in the network although [`is_dead`] holds for them, because the core reacts to them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Kept(BTreeMap<&'static str, Lifetime>);

/// Time for which a dead message is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lifetime {
    /// Until its receiver is in a later term.
    Term,
    /// To the end of the execution.
    Forever,
}

impl Kept {
    /// Returns the names of the kinds, each with its lifetime.
    pub fn kinds(&self) -> impl Iterator<Item = (&'static str, Lifetime)> {
        self.0.iter().map(|(kind, lifetime)| (*kind, *lifetime))
    }

    /// Returns whether `message`, which is on its way to `server`, is kept.
    pub(crate) fn contains(&self, server: &Server, message: &Message) -> bool {
        self.0
            .get(message.body.name())
            .is_some_and(|lifetime| *lifetime >= lifetime_to_reach(server, message))
    }

    /// Keeps messages of this kind for longer, because `message` has an effect on `server`. It was dropped by a search
    /// that kept `before`.
    pub(crate) fn extend(&mut self, before: &Kept, server: &Server, message: &Message) {
        // If the message was dropped although it counts as kept here, the server's term has fallen since.
        let needed = if before.contains(server, message) {
            Lifetime::Forever
        } else {
            lifetime_to_reach(server, message)
        };
        let lifetime = self.0.entry(message.body.name()).or_insert(needed);
        *lifetime = needed.max(*lifetime);
    }
}

/// Returns the shortest lifetime with which `message` still reaches `server`.
fn lifetime_to_reach(server: &Server, message: &Message) -> Lifetime {
    // A crash takes a server back to the term on its disk.
    let is_outdated = message.term < server.raft().term().min(server.disk.term);
    if is_outdated {
        Lifetime::Forever
    } else {
        Lifetime::Term
    }
}

/// Returns whether `message`, sent by `from`, can never again change `server` or make it send anything, if its core
/// works as ours does.
///
/// A dead message stays dead for three reasons: terms only grow, a server becomes candidate or leader at most once
/// per term, and matchIndex only grows while a leader is in office.
///
/// nextIndex cannot be used in the same way. A leader ignores a rejection whose `prev` is not below nextIndex, but
/// pipelining can move nextIndex past `prev` again before anything is acknowledged. So a rejection dies only when
/// matchIndex has reached `prev`, or is certain to reach it. The latter is the case while the leader sends a snapshot
/// and has compacted `prev`, because that transfer ends only when the follower has all compacted entries.
///
/// `Removed` never dies, because a restart makes a server forget it.
///
/// A crash can lose a term that is not on disk yet. A message is therefore never dead if its term is higher than the
/// one on disk.
pub fn is_dead(server: &Server, from: ServerId, message: &Message) -> bool {
    let receiver = server.raft();
    let term = receiver.term();
    if message.term > server.disk.term {
        return false;
    }
    let is_earlier_term = message.term < term;
    let is_current_term = message.term == term;

    // With check-quorum, any reply tells the leader that the follower is alive.
    let any_reply_counts = receiver.is_leader() && receiver.config().features().check_quorum;
    // Replies to a leader are dead if they are from an earlier term, or say nothing new about the follower. `is_known`
    // returns whether the leader's progress for that follower already covers what the reply says.
    let is_useless_to_leader = |is_known: &dyn Fn(Progress) -> bool| {
        is_earlier_term
            || (is_current_term
                && !any_reply_counts
                && receiver.progress(from).is_none_or(is_known))
    };

    match &message.body {
        // A request never dies, because the server replies even if the request is from an earlier term.
        Body::RequestVote { .. }
        | Body::PreVote { .. }
        | Body::AppendEntries { .. }
        | Body::InstallSnapshot(_)
        | Body::Removed { .. }
        | Body::TimeoutNow => false,
        // This reply carries nothing but its term.
        Body::NewerTerm => message.term <= term,
        Body::VoteReply { granted } => {
            let lacks_vote =
                matches!(receiver.role(), Role::Candidate { votes } if !votes.contains(&from));
            let would_count = *granted && lacks_vote;
            is_earlier_term || (is_current_term && !would_count)
        }
        // A granted pre-vote stays useful for the whole term in which the server `asked` for it: the server may start
        // another pre-vote in that term. A crash can take the server back to the term on its disk.
        Body::PreVoteReply { asked, granted } => !granted || *asked < term.min(server.disk.term),
        // The number of bytes that the follower holds can fall as well as rise, so even a low `held` may become news.
        // The reply is dead only if it reports nothing, if the leader has a newer snapshot, or if the follower has the
        // whole snapshot.
        Body::SnapshotReply {
            last,
            held,
            refused,
        } => is_useless_to_leader(&|progress| {
            let is_empty = *held == 0 && refused.is_none();
            is_empty
                || last.index < receiver.log().base().index
                || progress.match_index >= last.index
        }),
        // A reply is alive while a round of heartbeats waits for it. No round starts twice, so once the round has
        // stopped waiting, it never needs the reply again.
        Body::AppendReply { round, .. } if is_current_term && awaits(receiver, from, *round) => {
            false
        }
        Body::AppendReply { answer, .. } => is_useless_to_leader(&|progress| match *answer {
            AppendResult::Accepted { matched } => matched <= progress.match_index,
            AppendResult::Rejected { prev, .. } => {
                // A leader may keep some entries behind its snapshot for lagging followers. It can still send those.
                let last_dropped = receiver.kept().unwrap_or(receiver.log()).base().index;
                let sends_snapshot = matches!(progress.flow, Flow::Snapshot { .. });
                prev <= progress.match_index || (sends_snapshot && prev <= last_dropped)
            }
        }),
    }
}

/// Returns whether a leader still waits for an answer of `peer` to this round of heartbeats.
fn awaits(leader: &Raft, peer: ServerId, answered: Round) -> bool {
    let Some(Reads {
        round,
        open: Some(open),
        ..
    }) = leader.reads()
    else {
        return false;
    };
    answered == *round && !open.confirmed.contains_key(&peer)
}
