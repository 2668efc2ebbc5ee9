//! Bugs in the host around a correct core: a disk that loses writes, forged replies, a clock that is read too early.
//!
//! Each reproduces a bug of a real system (see the gallery in `checks`). A bug that needs no second code path in the
//! core belongs here, even if a real system had it inside its Raft implementation.

use raftlab_core::{
    AppendResult, Body, Durable, Index, LogId, Message, Payload, Raft, ServerId, Write,
};

use crate::listed::listed;

listed! {
    /// A bug in a server's host.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum HostBug {
        /// The disk drops votes.
        VoteNotPersisted,
        /// The disk drops terms, and the votes stored with them.
        TermNotPersisted,
        /// A candidate sends RequestVote and counts its own vote before that vote is durable.
        RequestVoteBeforeSync,
        /// A follower acknowledges AppendEntries before the entries are durable.
        AckBeforeSync,
        /// A leader counts its own entries as durable once they are written, before they are synced.
        LeaderCountsUnsynced,
        /// A leader counts the no-op at the start of its term as durable once it is written, before it is synced.
        NoopNotSynced,
        /// A voter compares only the lengths of the logs, not their last terms.
        VoteComparesIndexOnly,
        /// A voter compares the logs when the request arrives, but grants the vote later, when its own log may have
        /// grown.
        VoteCheckTornFromGrant,
        /// A follower acknowledges everything up to the end of its own log, including entries that the leader may not
        /// have.
        AckReportsLastIndex,
        /// A rejection carries the end of the follower's log, and the leader mistakes it for an acknowledgement.
        RejectionTakenForMatch,
        /// A new leader assumes that all followers already have its whole log.
        MatchSeeded,
        /// An empty AppendEntries carries the end of the leader's log, and the follower accepts it without a check.
        ProbeAdvancesMatch,
        /// A failed write counts as durable.
        WriteErrorSwallowed,
        /// A leader drops an entry whose write failed, and reuses its index.
        RewriteAfterError,
        /// Truncating the log and appending to it are two separate writes. A crash can happen between them.
        TruncateAppendTorn,
        /// A restart treats a corrupt entry as the end of the log.
        CorruptTailTruncated,
        /// A server that lost its disk restarts under its old name.
        WipedServerReturns,
        /// A restart applies the whole log, committed or not.
        RestartAppliesLog,
        /// A read is answered at once, before the entries that it must reflect are applied.
        AnswersBeforeApply,
        /// The clock is read before the server waits for its next event, instead of after.
        NowSampledBeforeReceive,
        /// The clock stops while the server is paused.
        ClockStopsInPause,
        /// A leader sends the entries after a compacted prefix as if the log started with them. The receiver appends
        /// them to the end of its own log.
        PrevZeroAlwaysAccepted,
        /// The log on disk is compacted before the snapshot is written.
        CompactedBeforeSnapshot,
        /// The state machine keeps no session table, and executes every command it receives.
        NoSessions,
        /// The effects of commands are durable, but lastApplied and the session table are not. A restart applies the
        /// log again. (A durable session table would recognise the repeated commands.)
        EffectsOutliveApplied,
        /// A command that failed to execute counts as applied.
        ApplyErrorSwallowed,
        /// A restart counts all committed entries as applied, although the state machine is empty.
        CommittedTakenForApplied,
        /// A snapshot contains the effects of commands, but not the session table.
        SnapshotWithoutSessions,
    }
}

impl HostBug {
    /// Returns the part of `write` that reaches the disk, or `None` if nothing does.
    pub fn disk_write(self, write: &Write) -> Option<Write> {
        match (self, write) {
            (HostBug::VoteNotPersisted, Write::Vote { term, .. }) => Some(Write::Vote {
                term: *term,
                voted_for: None,
            }),
            (HostBug::TermNotPersisted, Write::Vote { .. }) => None,
            _ => Some(write.clone()),
        }
    }

    /// Changes an incoming message into what the receiver mistakes it for.
    pub fn corrupt_message(self, raft: &Raft, message: &mut Message) {
        let end = raft.log().last();
        match (self, &mut message.body) {
            (HostBug::VoteComparesIndexOnly, Body::RequestVote { last, .. }) => {
                last.term = end.term;
            }
            (
                HostBug::PrevZeroAlwaysAccepted,
                Body::AppendEntries {
                    prev: prev @ LogId::ZERO,
                    entries,
                    ..
                },
            ) => {
                // Entries that follow a compacted prefix look as if they continued the receiver's own log.
                let follows_snapshot = entries
                    .first()
                    .is_some_and(|first| first.id.index > Index(1));
                if !follows_snapshot {
                    return;
                }
                *prev = end;
                // A log with this bug identifies entries by their position alone.
                for (entry, index) in entries.iter_mut().zip(end.index.0 + 1..) {
                    entry.id.index = Index(index);
                }
            }
            _ => {}
        }
    }

    /// Changes an outgoing message into what the faulty host sends. `raft` is the sender's core.
    pub fn forge_message(self, raft: &Raft, message: &mut Message) {
        let last_entry = raft.log().last();

        match (self, &mut message.body) {
            (
                HostBug::AckReportsLastIndex,
                Body::AppendReply {
                    answer: AppendResult::Accepted { matched },
                    ..
                },
            ) => {
                *matched = last_entry.index;
            }
            // The follower's half of this bug. In `injected_reply`, the leader takes the hint for an acknowledgement.
            (
                HostBug::RejectionTakenForMatch,
                Body::AppendReply {
                    answer: AppendResult::Rejected { hint, .. },
                    ..
                },
            ) => *hint = last_entry,
            // The leader's half of `ProbeAdvancesMatch`: an empty request names the end of the leader's log.
            (HostBug::ProbeAdvancesMatch, Body::AppendEntries { prev, entries, .. })
                if entries.is_empty() =>
            {
                *prev = last_entry;
            }
            (HostBug::PrevZeroAlwaysAccepted, Body::InstallSnapshot(_)) => {
                // The leader sends the entries after its snapshot, as if its log started with them.
                let log = raft.log();
                let max_entries = raft.config().limits().message_entries;
                let entries = log.after(log.base().index, max_entries).to_vec();
                message.body = Body::append_entries(LogId::ZERO, entries, raft.commit());
            }
            // The follower's half of `ProbeAdvancesMatch`: it accepts what it should reject.
            (HostBug::ProbeAdvancesMatch, Body::AppendReply { answer, .. }) => {
                if let AppendResult::Rejected { prev, .. } = *answer {
                    *answer = AppendResult::Accepted { matched: prev };
                }
            }
            _ => {}
        }
    }

    /// Returns whether this bug sends `message` before the writes that the message depends on are durable.
    pub(crate) fn leaves_early(self, message: &Message) -> bool {
        match self {
            HostBug::RequestVoteBeforeSync => matches!(message.body, Body::RequestVote { .. }),
            HostBug::AckBeforeSync => matches!(message.body, Body::AppendReply { .. }),
            _ => false,
        }
    }

    /// Returns whether this bug reports `writes` to the core as durable when they are written, before they are synced.
    pub fn confirms_early(self, writes: &[Write]) -> bool {
        let has_vote = || {
            writes
                .iter()
                .any(|write| matches!(write, Write::Vote { .. }))
        };
        let appends_only = |predicate: fn(&Payload) -> bool| {
            writes.iter().any(|write| match write {
                Write::Log { entries, .. } => entries.iter().all(|entry| predicate(&entry.payload)),
                Write::Vote { .. } | Write::Snapshot(_) | Write::Promise(_) => false,
            })
        };

        match self {
            HostBug::RequestVoteBeforeSync => has_vote(),
            HostBug::LeaderCountsUnsynced => appends_only(|_| true),
            HostBug::NoopNotSynced => appends_only(|payload| *payload == Payload::Noop),
            _ => false,
        }
    }

    /// Returns an acknowledgement that the leader believes to have received, although no server sent it. `before` and
    /// `after` are its core before and after a step, and `heard` is the message that arrived in that step.
    pub fn injected_reply(
        self,
        before: &Raft,
        after: &Raft,
        heard: Option<&Message>,
    ) -> Option<AppendResult> {
        if self == HostBug::MatchSeeded && after.is_leader() && !before.is_leader() {
            let matched = after.log().last().index;
            return Some(AppendResult::Accepted { matched });
        }

        if self == HostBug::RejectionTakenForMatch
            && let Some(message) = heard
            && let Body::AppendReply { answer, .. } = &message.body
            && let AppendResult::Rejected { hint, .. } = answer
        {
            return Some(AppendResult::Accepted {
                matched: hint.index,
            });
        }
        None
    }

    /// Returns whether `message` is a vote request that this bug checks now, but answers later.
    pub fn postpones(self, from: ServerId, raft: &Raft, message: &Message) -> bool {
        match (self, &message.body) {
            (HostBug::VoteCheckTornFromGrant, Body::RequestVote { last, .. }) => {
                from != raft.id() && message.term >= raft.term() && *last >= raft.log().last()
            }
            _ => false,
        }
    }
}

/// Returns whether storing `message` deletes entries from this disk. The store is assumed to delete everything after
/// `prev` before it appends.
pub fn replaces(disk: &Durable, message: &Message) -> bool {
    match &message.body {
        Body::AppendEntries { prev, entries, .. } => {
            disk.log.contains(*prev) && prev.index < disk.log.last().index && !entries.is_empty()
        }
        _ => false,
    }
}
