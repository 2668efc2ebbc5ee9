//! What a server *must* do in one step.
//!
//! The proof obligations only forbid, so a server that does nothing meets them all. The liveness properties notice such a
//! server, but only with the few features of their worlds. The requirements here are about one step, so they are checked with all
//! features on. Each names a case in which every correct design acts, and leaves the other cases open.

use raftlab_core::{
    AppendResult, Body, Chunk, Entry, Index, Input, LogId, Message, Raft, Role, ServerId, Standing,
    Timer, is_continuation,
};

use super::causes::wins_pre_vote;
use super::interface::disregards_votes;
use super::membership::previous_members;
use super::{CheckResult, CoreStep, transfer_target};

/// A required action in words, if the step has omitted one.
type Omitted = Option<&'static str>;

/// Checks that a server votes, campaigns, accepts entries and replicates its log whenever the protocol allows it.
pub fn servers_do_their_part(step: &CoreStep) -> CheckResult {
    let (Some(before), Some(input)) = (step.before, step.input) else {
        return Ok(());
    };

    let neglected = match input {
        Input::Timeout(timer) if before.runs(*timer) => after_timeout(before, *timer, step),
        Input::Receive { from, message } if *from != before.id() => {
            after_message(before, *from, message, step).or(tells_if_removed(*from, message, step))
        }
        _ => None,
    };
    match neglected.or(announces_commit(before, step)) {
        Some(action) => Err(format!("{} should now {action}. It does not", before.id())),
        None => Ok(()),
    }
}

/// Returns the `action` unless it `is_done`.
fn require(is_done: bool, action: &'static str) -> Omitted {
    (!is_done).then_some(action)
}

/// Returns the `action` if it `applies`, unless it `is_done`.
fn require_if(applies: bool, is_done: bool, action: &'static str) -> Omitted {
    require(is_done || !applies, action)
}

fn after_timeout(before: &Raft, timer: Timer, step: &CoreStep) -> Omitted {
    let raft = step.raft;
    match timer {
        Timer::Election => {
            let is_for_new_term =
                raft.term() > before.term() || matches!(raft.role(), Role::PreCandidate { .. });
            require_if(
                should_campaign(before) && !before.runs(Timer::LeaderContact),
                is_for_new_term && asks_all_voters(step),
                "ask all voters for their votes or pre-votes",
            )
        }
        Timer::Heartbeat => {
            let reaches_all = raft.peers().all(|peer| step.replicates_to(peer));
            let lacks_heartbeat = require(reaches_all, "send a heartbeat to each follower");
            lacks_heartbeat.or(tells_successor(step))
        }
        Timer::Retry(peer) => require(
            step.replicates_to(peer),
            "send to its follower again, because no reply has come",
        ),
        Timer::Commit | Timer::LeaderContact | Timer::Transfer => require(
            !raft.runs(timer),
            "stop waiting, because the timer has fired",
        ),
        // `leaders step down for a cause` says what must happen.
        Timer::Quorum => None,
    }
}

/// Returns the required action that the server has omitted after `message`, if there is one. The action is worded to
/// continue "n1 should now …".
fn after_message(before: &Raft, from: ServerId, message: &Message, step: &CoreStep) -> Omitted {
    // `replies_to_requests` checks the reaction to a request from an earlier term.
    if message.term < before.term() {
        return None;
    }

    // A leader needs to accept entries and snapshots only from the leader of a later term.
    let is_new_term = message.term > before.term();
    let may_follow = is_new_term || !before.is_leader();

    match &message.body {
        Body::RequestVote { last, transfer } => {
            // A server that already knows the leader of this term may refuse, even if it has not voted.
            let has_free_vote =
                before.leader().is_none() && before.voted_for().is_none_or(|vote| vote == from);
            // A server may disregard a candidate to protect its leader, unless that leader has asked for the election.
            let listens = *transfer || !disregards_votes(before);
            let should_grant =
                (is_new_term || has_free_vote) && listens && *last >= before.log().last();
            let grants = step.sends(from, |body| *body == Body::VoteReply { granted: true });
            require_if(
                should_grant,
                grants,
                "grant its vote, because that is free, and the candidate's log is up-to-date",
            )
        }
        Body::PreVote { last } => {
            let has_leader = before.is_leader() || before.runs(Timer::LeaderContact);
            let should_grant = !has_leader && *last >= before.log().last();
            let grants = step.sends(from, |body| {
                matches!(body, Body::PreVoteReply { granted: true, .. })
            });
            let action = match (should_grant, has_leader) {
                (true, _) => {
                    "grant the pre-vote, because it hears from no leader, and the candidate's log is up-to-date"
                }
                (false, true) => "refuse the pre-vote, because it hears from a leader",
                (false, false) => {
                    "refuse the pre-vote, because the candidate's log is behind its own"
                }
            };
            require(grants == should_grant, action)
        }
        Body::AppendEntries {
            prev,
            entries,
            commit,
            ..
        } if may_follow => follows_entries(before, from, *prev, entries, *commit, step),
        Body::InstallSnapshot(chunk) if may_follow => follows_snapshot(before, from, chunk, step),
        // Any other message requires an action only if it is from the server's own term.
        _ if is_new_term => None,
        body => after_reply_or_timeout_now(before, from, body, step),
    }
}

/// Returns the required action that the server has omitted after a reply or a `TimeoutNow` of its own term.
fn after_reply_or_timeout_now(
    before: &Raft,
    from: ServerId,
    body: &Body,
    step: &CoreStep,
) -> Omitted {
    let raft = step.raft;
    match (body, raft.role()) {
        (Body::PreVoteReply { asked, granted }, _) => require_if(
            *granted
                && *asked == before.term()
                && wins_pre_vote(before, from)
                && should_campaign(before),
            asks_all_voters(step),
            "start an election, because it has won the pre-vote",
        ),
        // The server is still a candidate after the step, so it must have counted the vote without winning. It cannot
        // win before it has counted its own vote, which must be on disk first.
        (Body::VoteReply { granted }, Role::Candidate { votes }) => {
            let voters = raft.membership().voters();
            let has_won = votes.contains(&raft.id())
                && voters.majority_satisfies(|voter| voter == from || votes.contains(&voter));
            require_if(
                *granted,
                votes.contains(&from) && !has_won,
                "count the vote, and become the leader once it has a majority",
            )
        }
        (Body::TimeoutNow, _) => require_if(
            before.leader() == Some(from) && should_campaign(before),
            raft.term() > before.term() && asks_all_voters(step),
            "start an election, because its leader has told it to",
        ),
        (Body::AppendReply { .. } | Body::SnapshotReply { .. }, Role::Leader { quorum, .. }) => {
            // If the target of a leadership transfer has made progress, it may now be ready for TimeoutNow.
            let match_index = |raft: &Raft| raft.progress(from).map(|peer| peer.match_index);
            let is_successor = transfer_target(raft) == Some(from);
            if is_successor && match_index(before) < match_index(raft) {
                return tells_successor(step);
            }

            require_if(
                raft.runs(Timer::Quorum) && raft.progress(from).is_some(),
                quorum.heard.contains(&from),
                "count this follower as alive, for its next check of the quorum",
            )
        }
        _ => None,
    }
}

/// Returns the required action that a follower has omitted after an AppendEntries, if there is one.
fn follows_entries(
    before: &Raft,
    leader: ServerId,
    prev: LogId,
    entries: &[Entry],
    leader_commit: Index,
    step: &CoreStep,
) -> Omitted {
    let raft = step.raft;
    let end = entries.last().map_or(prev, |entry| entry.id);

    // No correct leader sends such entries, so the follower need not react.
    if !is_continuation(prev, entries) || end.term > raft.term() {
        return None;
    }

    let last = before.log().last();
    let features = raft.config().features();
    // Only these features need to know whether the follower has heard from its leader recently.
    let tracks_contact =
        features.pre_vote || features.disregard_votes || features.lease().is_some();
    let replies = step.sends(leader, |body| matches!(body, Body::AppendReply { .. }));
    let accepted = AppendResult::Accepted { matched: end.index };
    let accepts = step.sends(
        leader,
        |body| matches!(body, Body::AppendReply { answer, .. } if *answer == accepted),
    );

    // Each requirement has three parts: when it applies, what the follower must then have done, and that in words.
    // Acceptance or rejection is required only if `prev` is at the end of the follower's log, or beyond it.
    let omissions = [
        require_if(
            prev.index > last.index,
            replies,
            "reject the request, because its log ends before prevLogIndex",
        ),
        require_if(
            prev == last,
            accepts,
            "accept the entries, because they continue its log",
        ),
        require_if(
            accepts,
            raft.commit() >= leader_commit.min(end.index),
            "commit what its leader has committed",
        ),
        require_if(
            replies,
            raft.leader() == Some(leader) && (raft.runs(Timer::LeaderContact) || !tracks_contact),
            "note that it has heard from its leader",
        ),
    ];
    omissions.into_iter().flatten().next()
}

/// Returns what a follower has omitted after it got a chunk of a snapshot which ends beyond its log.
fn follows_snapshot(before: &Raft, leader: ServerId, chunk: &Chunk, step: &CoreStep) -> Omitted {
    let is_needed = chunk.last.index > before.log().last().index
        && chunk.last.term <= step.raft.term()
        && chunk.end() <= chunk.length;
    if !is_needed {
        return None;
    }

    let incoming = before
        .incoming()
        .filter(|_| before.term() == step.raft.term());
    let is_next = match incoming {
        Some(incoming) if incoming.last > chunk.last => false,
        Some(incoming) if incoming.last == chunk.last => {
            chunk.offset == incoming.received && !chunk.data.is_empty()
        }
        _ => chunk.offset == 0 && (!chunk.data.is_empty() || chunk.length == 0),
    };

    let stores = !step.effects.chunks_to_store.is_empty();
    if is_next {
        require(
            stores,
            "store the chunk, because it is the next one of a snapshot that it needs",
        )
    } else {
        require(
            stores || step.sends(leader, |_| true),
            "answer the chunk, so that the leader learns where to go on",
        )
    }
}

/// Returns what the server has omitted to tell a candidate that a committed change has removed (dissertation 4.2.3).
fn tells_if_removed(candidate: ServerId, message: &Message, step: &CoreStep) -> Omitted {
    let raft = step.raft;
    if !matches!(
        message.body,
        Body::RequestVote { .. } | Body::PreVote { .. }
    ) {
        return None;
    }

    let is_committed = match raft.log().changes().next_back() {
        Some((at, _)) => at <= raft.commit(),
        None => raft.snapshot().is_some(),
    };
    require_if(
        is_committed && raft.membership().standing(candidate) == Standing::NonMember,
        step.sends(candidate, |body| matches!(body, Body::Removed { .. })),
        "tell the candidate that a committed change has removed it",
    )
}

/// Checks that a leader tells each follower of a commit, or remembers that it has not.
fn announces_commit(before: &Raft, step: &CoreStep) -> Omitted {
    let has_committed = step.raft.commit() > before.commit();
    step.raft.all_progress().find_map(|(peer, progress)| {
        let lacked_commit = before.progress(peer).is_some_and(|old| old.lacks_commit);
        require_if(
            has_committed || lacked_commit,
            progress.lacks_commit || step.replicates_to(peer),
            "tell each follower of its new commitIndex, now or with the next message",
        )
    })
}

/// Returns what a leader has omitted if its successor may have the whole log.
fn tells_successor(step: &CoreStep) -> Omitted {
    let raft = step.raft;
    let successor = transfer_target(raft)?;
    require_if(
        raft.progress(successor)?.match_index == raft.log().last().index,
        step.sends(successor, |body| *body == Body::TimeoutNow),
        "send TimeoutNow to its successor, which has the whole log",
    )
}

/// Returns whether a server is a voter, or was one before a change that is not committed (dissertation 4.2.2).
fn should_campaign(raft: &Raft) -> bool {
    let id = raft.id();
    let mut changes = raft.log().changes();
    let is_changing = changes
        .next_back()
        .is_some_and(|(at, _)| at > raft.commit());
    let is_leaving = is_changing && previous_members(raft).voters().contains(id);

    (raft.membership().voters().contains(id) || is_leaving) && !raft.is_removed()
}

/// Returns whether the server campaigns after the step, and has asked each other voter for a vote or a pre-vote.
fn asks_all_voters(step: &CoreStep) -> bool {
    let raft = step.raft;
    let is_request = |body: &Body| match raft.role() {
        Role::PreCandidate { .. } => matches!(body, Body::PreVote { .. }),
        _ => matches!(body, Body::RequestVote { .. }),
    };

    let campaigns = !matches!(raft.role(), Role::Follower { .. });
    let mut voters = raft.membership().voters().iter();
    campaigns && voters.all(|voter| voter == raft.id() || step.sends(voter, is_request))
}

impl CoreStep<'_> {
    /// Returns whether the step sends a message to this server for which `is_wanted` is true.
    fn sends(&self, to: ServerId, is_wanted: impl Fn(&Body) -> bool) -> bool {
        let mut sent = self.sent.iter();
        sent.any(|(receiver, message)| *receiver == to && is_wanted(&message.body))
    }

    /// Returns whether the step sends AppendEntries or a chunk to this server.
    fn replicates_to(&self, peer: ServerId) -> bool {
        let mut chunks = self.effects.chunks_to_send.iter();
        chunks.any(|chunk| chunk.to == peer)
            || self.sends(peer, |body| matches!(body, Body::AppendEntries { .. }))
    }
}
