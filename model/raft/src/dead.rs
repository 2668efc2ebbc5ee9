//! Dead messages: those that can never have an effect again.
//!
//! Removing them from the network loses no state of the servers, and makes the state space smaller by orders of
//! magnitude. `tests/dead.rs` checks that they really have no effect.

use raftlab_core::{AppendResult, Body, Flow, Message, NodeId, Progress, Raft, Reads, Role, Round, Rule};

use crate::host_bug::HostBug;
use crate::server::Server;
use crate::weakening::Weakening;

/// Returns whether `message`, sent by `from`, can never again change `server` or make it send anything.
///
/// A dead message stays dead for three reasons: terms only grow, a server becomes candidate or leader at most once
/// per term, and matchIndex only grows while a leader is in office. Weakenings that break one of these make this
/// function unsound ([`is_sound_for`]).
///
/// nextIndex is not such a reason. A leader ignores a rejection whose `prev` is not below nextIndex, but pipelining moves
/// nextIndex past it again before anything is acknowledged. So a rejection dies only when matchIndex has reached `prev`,
/// or is bound to: a transfer ends only when the follower has all that the leader has compacted.
///
/// `Removed` never dies, because a restart makes a server forget it.
///
/// A crash can lose a term that is not on disk yet. A message is therefore never dead if its term is higher than the
/// one on disk.
pub fn is_dead(server: &Server, from: NodeId, message: &Message) -> bool {
    let receiver = server.raft();
    let (theirs, ours) = (message.term, receiver.term());
    if theirs > server.disk.term {
        return false;
    }
    // With check-quorum, any reply tells the leader that the follower is alive.
    let any_reply_counts = receiver.is_leader() && receiver.config().features().check_quorum;
    // Replies to a leader are dead if they are from an earlier term, or say nothing new about the follower.
    let is_outdated = |of: &dyn Fn(Progress) -> bool| {
        theirs < ours || theirs == ours && !any_reply_counts && receiver.progress(from).is_none_or(of)
    };
    match &message.body {
        Body::RequestVote { .. }
        | Body::PreVote { .. }
        | Body::AppendEntries { .. }
        | Body::InstallSnapshot(_)
        | Body::Removed { .. }
        | Body::TimeoutNow => false,
        Body::NewerTerm => theirs <= ours,
        Body::VoteReply { granted } => {
            theirs < ours
                || theirs == ours
                    && (!granted
                        || !matches!(receiver.role(), Role::Candidate { votes } if !votes.contains(&from)))
        }
        // A granted pre-vote stays useful for the whole term: the server may start another pre-vote in it.
        Body::PreVoteReply { asked, granted } => !granted || *asked < ours.min(server.disk.term),
        // The follower's progress in receiving a snapshot may go back. The reply is dead once the follower has the
        // whole snapshot, or the leader has a newer one. A report of no bytes is never news.
        Body::SnapshotReply { last, held, refused } => is_outdated(&|progress| {
            let is_empty = *held == 0 && refused.is_none();
            is_empty || last.index < receiver.log().base().index || progress.match_index >= last.index
        }),
        // A heartbeat round may be waiting for this reply. No round starts twice.
        Body::AppendReply { round, .. } if theirs == ours && awaits(receiver, from, *round) => false,
        Body::AppendReply { answer, .. } => is_outdated(&|progress| match *answer {
            AppendResult::Accepted { matched } => matched <= progress.match_index,
            AppendResult::Rejected { prev, .. } => {
                let first_known = receiver.kept().unwrap_or(receiver.log()).base().index;
                prev <= progress.match_index
                    || matches!(progress.flow, Flow::Snapshot { .. }) && prev <= first_known
            }
        }),
    }
}

/// Returns whether a leader still waits for an answer of `peer` to this round of heartbeats.
fn awaits(leader: &Raft, peer: NodeId, answered: Round) -> bool {
    leader.reads().is_some_and(|Reads { round, open, .. }| {
        answered == *round && open.as_ref().is_some_and(|open| !open.confirmed.contains_key(&peer))
    })
}

/// Returns whether [`is_dead`] is correct if the servers have the defect `weakening`: a disabled rule or a host bug.
pub fn is_sound_for(weakening: Option<Weakening>) -> bool {
    match weakening {
        None => true,
        Some(Weakening::Rule(rule)) => !matches!(
            rule,
            Rule::TermNeverFalls
                | Rule::VotesOfThisTerm
                | Rule::AcksOfThisTerm
                | Rule::MatchNeverFalls
                | Rule::NextAboveMatch
                | Rule::StepDownOnHigherTerm
                | Rule::NewRoundForEachRead
                | Rule::TermNotOfSnapshot
                // If a snapshot lacks the configuration, a leader may start over with a server that it had removed.
                | Rule::SnapshotHoldsConfig
                // A transfer may end before the follower has all that the leader has compacted.
                | Rule::SnapshotUpToItsEnd
        ),
        // If a disk loses terms, or a rejection is mistaken for an acknowledgement, dead messages have an effect
        // again.
        Some(Weakening::HostBug(bug)) => !matches!(
            bug,
            HostBug::TermNotPersisted
                | HostBug::RequestVoteBeforeSync
                | HostBug::RejectionTakenForMatch
                | HostBug::WriteErrorSwallowed
                | HostBug::WipedServerReturns
                // The leader forgets what was acknowledged. Its state may then fail its own assertions, and any
                // message, dead or not, makes it panic.
                | HostBug::RewriteAfterError
                // With this bug, even an ignored message has an effect: the host reads its clock again.
                | HostBug::NowSampledBeforeReceive
                // The host remembers whether the *last* message replaced entries, and a dead message overwrites that.
                | HostBug::TruncateAppendTorn
        ),
    }
}
