//! Host bugs (deliberate bugs in the program around the Raft core): which ones a real node can have, and how.

use std::fmt;

use raftlab_core::{Body, Message, NodeId, Raft, Role, Round, Rule, Span, Write};
use raftlab_model::{HostBug, Weakening};
use serde::Serialize;

/// The reason why real nodes cannot replay a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Irreproducible {
    /// The bug is inside the core, and no rule exists that could be disabled to cause it.
    InsideCore,
    /// The bug is between the core and the state machine, where nothing can interfere with a real node.
    InsideNode,
    /// The property compares an input of the core with its effects, such as the timers to start. Only the model does.
    Unrecorded,
    /// The bug is in the state machine, and real nodes have another one than the model.
    InsideStateMachine,
    /// The bug leaves a disk state that the log of a real node cannot represent.
    NoSuchDisk,
    /// The trace disables no rule.
    NothingIsOff,
}

impl fmt::Display for Irreproducible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Irreproducible::InsideCore => {
                "the bug is inside the core, where no rule can be disabled to cause it"
            }
            Irreproducible::InsideNode => "the bug is between core and state machine, inside a real node",
            Irreproducible::Unrecorded => {
                "the property is about single steps of the core, and is checked only in the model"
            }
            Irreproducible::InsideStateMachine => {
                "the bug is in the model's state machine, and real nodes have their own"
            }
            Irreproducible::NoSuchDisk => "the bug leaves a disk state that a real log cannot represent",
            Irreproducible::NothingIsOff => "the trace disables no rule",
        })
    }
}

/// Returns the reason if real nodes cannot have this bug.
pub fn irreproducible(way: Option<Weakening>) -> Option<Irreproducible> {
    let Some(way) = way else { return Some(Irreproducible::NothingIsOff) };
    let bug = match way {
        Weakening::Rule(
            Rule::DeposedLeaderStartsTimer | Rule::DeposedLeaderRefusesReads | Rule::AcksOfThisTerm,
        ) => {
            return Some(Irreproducible::Unrecorded);
        }
        Weakening::Rule(_) => return None,
        Weakening::HostBug(bug) => bug,
    };
    match bug {
        HostBug::RestartAppliesLog | HostBug::RewriteAfterError => Some(Irreproducible::InsideCore),
        HostBug::AnswersBeforeApply => Some(Irreproducible::InsideNode),
        HostBug::NoSessions
        | HostBug::EffectsOutliveApplied
        | HostBug::ApplyErrorSwallowed
        | HostBug::CommittedTakenForApplied
        | HostBug::SnapshotWithoutSessions => Some(Irreproducible::InsideStateMachine),
        HostBug::CompactedBeforeSnapshot => Some(Irreproducible::NoSuchDisk),
        HostBug::VoteNotPersisted
        | HostBug::TermNotPersisted
        | HostBug::RequestVoteBeforeSync
        | HostBug::AckBeforeSync
        | HostBug::LeaderCountsUnsynced
        | HostBug::NoopNotSynced
        | HostBug::VoteComparesIndexOnly
        | HostBug::VoteCheckTornFromGrant
        | HostBug::AckReportsLastIndex
        | HostBug::RejectionTakenForMatch
        | HostBug::MatchSeeded
        | HostBug::ProbeAdvancesMatch
        | HostBug::WriteErrorSwallowed
        | HostBug::TruncateAppendTorn
        | HostBug::CorruptTailTruncated
        | HostBug::WipedServerReturns
        | HostBug::NowSampledBeforeReceive
        | HostBug::ClockStopsInPause
        | HostBug::PrevZeroAlwaysAccepted => None,
    }
}

/// Returns whether the disk of this server confirms these writes before they are durable.
///
/// A real node gets a single confirmation for a batch. So all effects that wait for this batch are released, not only
/// those that the model releases.
pub fn syncs_later(bug: HostBug, raft: &Raft, writes: &[Write]) -> bool {
    let appends = writes.iter().any(|write| matches!(write, Write::Log { .. }));
    match bug {
        HostBug::RequestVoteBeforeSync => matches!(raft.role(), Role::Candidate { .. }) && !appends,
        HostBug::AckBeforeSync => !raft.is_leader() && appends,
        _ => raft.is_leader() && bug.confirms_early(writes),
    }
}

/// Returns the replies that a host bug invents after a step. A new leader gets one from every server, any other leader
/// only from the server whose message it has just received.
pub fn also_hears(
    bug: HostBug,
    before: &Raft,
    after: &Raft,
    received: Option<(NodeId, &Message)>,
) -> Vec<(NodeId, Message)> {
    let Some(answer) = bug.injected_reply(before, after, received.map(|(_, message)| message)) else {
        return Vec::new();
    };
    let replies = |peer: &NodeId| !before.is_leader() || received.is_some_and(|(from, _)| from == *peer);
    let body = Body::AppendReply { answer, round: Round::default(), promise: Span(0) };
    after
        .peers()
        .filter(replies)
        .map(|from| (from, Message { term: after.term(), body: body.clone() }))
        .collect()
}

/// Raises the last log entry in a vote request to at least the voter's, so that it passes the up-to-date check.
pub fn grants_unchecked(raft: &Raft, message: &mut Message) {
    if let Body::RequestVote { last, .. } = &mut message.body {
        *last = raft.log().last().max(*last);
    }
}
