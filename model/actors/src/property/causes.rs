//! Properties that limit which events may restart a timer, raise a term, or make a leader step down.
//!
//! Such bugs do not violate safety, and do not show without faults. They cause needless elections, or prevent needed ones.

use raftlab_core::{Body, Index, Input, Message, QuorumCheck, Raft, Role, ServerId, Timer};

use super::{CheckResult, CoreStep, timer_name, transfer_target};

/// Checks that no timer is restarted without cause. Such a restart can keep it from ever firing. Also checks the
/// reverse for the election timer: a granted vote restarts it, and so do the leader's entries, even if they are rejected.
pub fn timers_restart_for_a_cause(step: &CoreStep) -> CheckResult {
    let (Some(before), Some(input)) = (step.before, step.input) else {
        return Ok(());
    };
    let raft = step.raft;

    let hears_leader = is_from_leader(input, raft);
    let grants_vote = step
        .sent
        .iter()
        .any(|(_, sent)| sent.body == Body::VoteReply { granted: true });
    let campaigns = raft.term() > before.term() && raft.voted_for() == Some(raft.id());

    // A server that grants a vote or replies to its leader must restart its election timer.
    let replies_to_leader = hears_leader && !step.sent.is_empty();
    if (grants_vote || replies_to_leader) && !step.effects.restart.contains(&Timer::Election) {
        let cause = if grants_vote {
            "has granted a vote"
        } else {
            "has heard from its leader"
        };
        return Err(format!(
            "{} does not restart its election timer. It should, because it {cause}",
            raft.id()
        ));
    }

    // Only time or a new term ends the contact with a leader.
    let loses_contact = before.runs(Timer::LeaderContact) && !raft.runs(Timer::LeaderContact);
    if loses_contact && raft.term() == before.term() && !matches!(input, Input::Timeout(_)) {
        return Err(format!(
            "{} stops relying on its leader. It should do so only after a timeout, or in a new term",
            raft.id()
        ));
    }

    for &timer in &step.effects.restart {
        // A restart needs a cause only if it postpones a timer: one that runs before and after the step, and has not
        // just fired.
        let is_postponed =
            before.runs(timer) && raft.runs(timer) && *input != Input::Timeout(timer);
        if !is_postponed {
            continue;
        }

        let has_cause = match timer {
            Timer::Election => hears_leader || grants_vote || campaigns,
            Timer::LeaderContact => hears_leader,
            Timer::Transfer => transfer_target(before) != transfer_target(raft),
            Timer::Heartbeat | Timer::Quorum | Timer::Commit => false,
            // Two inputs may postpone a follower's retry: a message from that follower, and a compaction, which can
            // start a new snapshot transfer. A steady stream of commands, or of other followers' replies, must not.
            Timer::Retry(peer) => match input {
                Input::Receive { from, .. } => *from == peer,
                Input::Compact { .. } => true,
                _ => false,
            },
        };
        if !has_cause {
            return Err(format!(
                "{} is restarted. It should keep running, because steps like this one could postpone it forever",
                timer_name(timer, raft.id())
            ));
        }
    }
    Ok(())
}

/// Returns whether `input` is an AppendEntries or a chunk from the current leader of `raft`.
pub(super) fn is_from_leader(input: &Input, raft: &Raft) -> bool {
    let Some((from, message)) = received(input) else {
        return false;
    };
    let is_replication = matches!(
        message.body,
        Body::AppendEntries { .. } | Body::InstallSnapshot(_)
    );
    is_replication && message.term == raft.term() && raft.leader() == Some(from)
}

/// Checks that a server raises its term only to the term of a message, or by one for an election that it may start.
pub fn terms_rise_for_a_cause(step: &CoreStep) -> CheckResult {
    let (Some(before), Some(input)) = (step.before, step.input) else {
        return Ok(());
    };
    let raft = step.raft;

    counts_only_granted_pre_votes(before, input, raft)?;

    // A server may enter the term of any message but a pre-vote.
    let mut known_term = before.term();
    if let Some((_, message)) = received(input)
        && !matches!(message.body, Body::PreVote { .. })
    {
        known_term = known_term.max(message.term);
    }

    // The server may go one term further if it starts an election. With pre-vote, a timeout alone allows that only if
    // the server's own pre-vote is a majority. `asked` is the term in which the server sent its pre-vote request, not
    // the term that it wants to enter.
    let times_out = *input == Input::Timeout(Timer::Election);
    let may_campaign = match received(input) {
        None => times_out && (!raft.config().features().pre_vote || wins_pre_vote_alone(before)),
        Some((from, message)) => match message.body {
            Body::PreVoteReply { asked, granted } => {
                granted && asked == known_term && wins_pre_vote(before, from)
            }
            Body::TimeoutNow => message.term == known_term,
            _ => false,
        },
    };
    let term = raft.term();
    if term <= known_term || (may_campaign && Some(term) == known_term.next()) {
        return Ok(());
    }
    Err(format!(
        "{} enters term {term}. It should stay in term {known_term}, because no message has that term, and it may not start an election now",
        raft.id()
    ))
}

/// Checks that a pre-candidate counts only itself, and those who have granted a pre-vote in this term.
fn counts_only_granted_pre_votes(before: &Raft, input: &Input, raft: &Raft) -> CheckResult {
    let Role::PreCandidate { votes } = raft.role() else {
        return Ok(());
    };

    let granted = Body::PreVoteReply {
        asked: raft.term(),
        granted: true,
    };
    let grants = |voter| {
        received(input).is_some_and(|(from, message)| from == voter && message.body == granted)
    };
    let had_granted = |voter| {
        let is_counted =
            matches!(before.role(), Role::PreCandidate { votes } if votes.contains(&voter));
        is_counted && before.term() == raft.term()
    };

    for &voter in votes {
        if voter != raft.id() && !grants(voter) && !had_granted(voter) {
            return Err(format!(
                "{} counts a pre-vote of {voter}. It should not, because {voter} has not granted one in this term",
                raft.id()
            ));
        }
    }
    Ok(())
}

/// Returns whether the server's own pre-vote is a majority.
fn wins_pre_vote_alone(raft: &Raft) -> bool {
    let voters = raft.membership().voters();
    voters.majority_satisfies(|id| id == raft.id())
}

/// Returns whether `raft` is a pre-candidate that has a majority once `voter` grants its pre-vote.
pub(super) fn wins_pre_vote(raft: &Raft, voter: ServerId) -> bool {
    let Role::PreCandidate { votes } = raft.role() else {
        return false;
    };
    let voters = raft.membership().voters();
    voters.majority_satisfies(|id| id == raft.id() || id == voter || votes.contains(&id))
}

/// Checks that a leader gives up leadership or a transfer only for a cause.
///
/// - It steps down only for a later term, for its own removal, or because it fails check-quorum. In that last case it must.
/// - It ends a transfer only on request, after the timeout, or if the target is no longer a voter.
pub fn leaders_step_down_for_a_cause(step: &CoreStep) -> CheckResult {
    let (Some(before), Some(input)) = (step.before, step.input) else {
        return Ok(());
    };
    let Role::Leader {
        own_match, quorum, ..
    } = before.role()
    else {
        return Ok(());
    };
    let raft = step.raft;

    // A leader fails check-quorum if it has not heard from a majority, or if its own disk is stalled: the disk, which
    // has the log up to `own_match`, still lacks the entry that it was writing at the previous check.
    let is_alive = |id| id == raft.id() || quorum.heard.contains(&id);
    let is_stalled = quorum.awaited.is_some_and(|index| index > *own_match);
    let fails_check = is_quorum_check(input, raft)
        && (!before.membership().voters().majority_satisfies(is_alive) || is_stalled);

    let Role::Leader {
        quorum: new_quorum, ..
    } = raft.role()
    else {
        // The server has stepped down, so it needs one of the three causes.
        let are_changes_committed = raft
            .log()
            .changes()
            .all(|(index, _)| index <= raft.commit());
        let is_removed = are_changes_committed && !raft.membership().voters().contains(raft.id());
        if fails_check || is_removed || raft.term() > before.term() {
            return Ok(());
        }
        return Err(format!(
            "{} steps down. It should stay the leader, because it has seen no later term, is still a voter, and has not failed check-quorum",
            raft.id()
        ));
    };

    // The server is still the leader.
    transfer_ends_for_a_cause(before, input, raft)?;
    prepares_next_quorum_check(input, raft, *own_match, quorum, new_quorum)?;
    if fails_check {
        return Err(format!(
            "{} stays the leader. It should step down, because it has not heard from a majority, or its disk is stalled",
            raft.id()
        ));
    }
    Ok(())
}

fn is_quorum_check(input: &Input, raft: &Raft) -> bool {
    *input == Input::Timeout(Timer::Quorum) && raft.config().features().check_quorum
}

/// Checks the two notes on which a leader will base its next quorum check: the followers that it has `heard`, and the
/// index that is `awaited` from its own disk. Each check starts both notes afresh.
///
/// `old` and `new` are the notes before and after the step. Before it, the disk had the log up to `own_match`.
fn prepares_next_quorum_check(
    input: &Input,
    raft: &Raft,
    own_match: Index,
    old: &QuorumCheck,
    new: &QuorumCheck,
) -> CheckResult {
    let starts_afresh = is_quorum_check(input, raft);

    // A follower counts as alive only if it has replied in this term, and since the last check.
    let replier = match received(input) {
        Some((from, message)) if message.term == raft.term() => Some(from),
        _ => None,
    };
    for id in &new.heard {
        let has_replied_before = !starts_afresh && old.heard.contains(id);
        if !has_replied_before && Some(*id) != replier {
            return Err(format!(
                "{} counts {id} as alive. It should only count a server that has replied since the last check",
                raft.id()
            ));
        }
    }

    // `awaited` may change only at a check. If the disk is behind the log then, `awaited` must name an entry that is
    // still being written.
    let last = raft.log().last().index;
    let is_disk_current = own_match == last;
    let awaits_right_write = match new.awaited {
        _ if !starts_afresh => new.awaited == old.awaited,
        Some(index) => index <= last && (index > own_match || is_disk_current),
        None => is_disk_current,
    };
    if !awaits_right_write {
        return Err(format!(
            "{} notes the wrong index as the one that its disk must reach before the next check of the quorum. It should note an unfinished write at each check, and no entry beyond its log",
            raft.id()
        ));
    }
    Ok(())
}

fn transfer_ends_for_a_cause(before: &Raft, input: &Input, raft: &Raft) -> CheckResult {
    let Some(to) = transfer_target(before) else {
        return Ok(());
    };

    let goes_on = transfer_target(raft) == Some(to);
    let may_end = matches!(input, Input::Transfer(_) | Input::Timeout(Timer::Transfer))
        || !raft.membership().voters().contains(to);
    if goes_on || may_end {
        return Ok(());
    }
    Err(format!(
        "{} gives up its transfer of leadership to {to}. It should go on until the transfer times out, or is cancelled",
        raft.id()
    ))
}

fn received(input: &Input) -> Option<(ServerId, &Message)> {
    if let Input::Receive { from, message } = input {
        Some((*from, message))
    } else {
        None
    }
}
