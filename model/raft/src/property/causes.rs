//! Properties that limit which events may restart a timer, raise a term, or make a leader step down.
//!
//! Such bugs do not violate safety, and do not show without faults. They cause needless elections, or prevent needed ones.

use raftlab_core::{Body, Input, Message, NodeId, Role, Timer};

use super::{CheckResult, CoreStep, transfer_target};

/// Checks that no timer is restarted without cause. Such a restart can keep it from ever firing. Also checks the
/// reverse for the election timer: a granted vote restarts it, and so do the leader's entries, even if they are rejected.
pub fn timers_restart_for_a_cause(step: &CoreStep) -> CheckResult {
    let (Some(before), Some(input), raft) = (step.before, step.input, step.raft) else {
        return Ok(());
    };
    let received = received(input);
    let hears_leader = received.is_some_and(|(from, message)| {
        matches!(
            message.body,
            Body::AppendEntries { .. } | Body::InstallSnapshot(_)
        ) && message.term == raft.term()
            && raft.leader() == Some(from)
    });
    let grants_vote = step
        .sent
        .iter()
        .any(|(_, sent)| sent.body == Body::VoteReply { granted: true });
    let campaigns = raft.term() > before.term() && raft.voted_for() == Some(raft.id());
    let replies_to_leader = hears_leader && !step.sent.is_empty();
    if (grants_vote || replies_to_leader) && !step.effects.restart.contains(&Timer::Election) {
        return Err(format!(
            "{before} does not restart its election timer after {input:?}"
        ));
    }
    let has_cause = |timer: Timer| match timer {
        _ if !before.runs(timer) || !raft.runs(timer) || *input == Input::Timeout(timer) => true,
        Timer::Election => hears_leader || grants_vote || campaigns,
        Timer::LeaderContact => hears_leader,
        Timer::Transfer => transfer_target(before) != transfer_target(raft),
        Timer::Heartbeat | Timer::Quorum | Timer::Commit => false,
        // Flow control decides this. The liveness properties check that it retries in time.
        Timer::Retry(_) => true,
    };
    let restarted = step
        .effects
        .restart
        .iter()
        .find(|timer| !has_cause(**timer));
    restarted.map_or(Ok(()), |timer| {
        Err(format!(
            "{before} restarts its timer {timer:?} after {input:?}"
        ))
    })
}

/// Checks that a server raises its term only to that of a message, or by one for an election that it may start. A
/// voter that has lost its leader must start one, or a pre-vote, when its timer fires.
pub fn terms_rise_for_a_cause(step: &CoreStep) -> CheckResult {
    let (Some(before), Some(input), raft) = (step.before, step.input, step.raft) else {
        return Ok(());
    };
    let is_free = before.membership().voters().contains(raft.id())
        && !before.is_removed()
        && !before.runs(Timer::LeaderContact);
    if *input == Input::Timeout(Timer::Election)
        && is_free
        && matches!(raft.role(), Role::Follower { .. })
    {
        return Err(format!("{before} starts no election when its timer fires"));
    }
    let told = received(input).filter(|(_, message)| !matches!(message.body, Body::PreVote { .. }));
    let known = told.map_or(before.term(), |(_, message)| {
        message.term.max(before.term())
    });
    let wins_pre_vote = |voter: Option<NodeId>| {
        let has_granted =
            |id| matches!(before.role(), Role::PreCandidate { votes } if votes.contains(&id));
        let grants =
            |id| id == raft.id() || voter.is_some_and(|voter| id == voter || has_granted(id));
        before.membership().voters().majority_satisfies(grants)
    };
    let may_campaign = match (input, told) {
        (Input::Timeout(Timer::Election), _) => {
            !raft.config().features().pre_vote || wins_pre_vote(None)
        }
        (
            _,
            Some((
                from,
                Message {
                    body:
                        Body::PreVoteReply {
                            asked,
                            granted: true,
                        },
                    ..
                },
            )),
        ) => {
            *asked == known
                && matches!(before.role(), Role::PreCandidate { .. })
                && wins_pre_vote(Some(from))
        }
        (
            _,
            Some((
                _,
                Message {
                    term,
                    body: Body::TimeoutNow,
                },
            )),
        ) => *term == known,
        _ => false,
    };
    if raft.term() <= known || may_campaign && Some(raft.term()) == known.next() {
        return Ok(());
    }
    Err(format!(
        "{before} enters term {} after {input:?}",
        raft.term()
    ))
}

/// Checks that a leader gives up leadership or a transfer only for a cause.
///
/// - It steps down only for a later term, for its own removal, or because it fails check-quorum. In that last case it must.
/// - It ends a transfer only on request, after the timeout, or if the target is no longer a voter.
pub fn leaders_step_down_for_a_cause(step: &CoreStep) -> CheckResult {
    let (Some(before), Some(input), raft) = (step.before, step.input, step.raft) else {
        return Ok(());
    };
    let Role::Leader {
        own_match, quorum, ..
    } = before.role()
    else {
        return Ok(());
    };
    let hears_majority = || {
        before
            .membership()
            .voters()
            .majority_satisfies(|id| id == raft.id() || quorum.heard.contains(&id))
    };
    let is_checked =
        *input == Input::Timeout(Timer::Quorum) && raft.config().features().check_quorum;
    let fails_check =
        is_checked && (!hears_majority() || quorum.awaited.is_some_and(|index| index > *own_match));
    if let Role::Leader { quorum: after, .. } = raft.role() {
        let may_end = |to| {
            matches!(input, Input::Transfer(_) | Input::Timeout(Timer::Transfer))
                || !raft.membership().voters().contains(to)
        };
        if let Some(to) =
            transfer_target(before).filter(|to| transfer_target(raft) != Some(*to) && !may_end(*to))
        {
            return Err(format!(
                "{before} gives up its transfer to {to} after {input:?}"
            ));
        }
        let replied = received(input)
            .filter(|(_, message)| message.term == raft.term())
            .map(|(from, _)| from);
        let is_earlier = |id: &NodeId| !is_checked && quorum.heard.contains(id);
        return match after
            .heard
            .iter()
            .find(|id| !is_earlier(id) && Some(**id) != replied)
        {
            Some(id) => Err(format!("{raft} counts {id} as alive after {input:?}")),
            None if fails_check => Err(format!(
                "{before} stays leader although it fails check-quorum"
            )),
            None => Ok(()),
        };
    }
    let is_committed = raft.log().changes().all(|(at, _)| at <= raft.commit());
    let is_removed = is_committed && !raft.membership().voters().contains(raft.id());
    if fails_check || is_removed || raft.term() > before.term() {
        return Ok(());
    }
    Err(format!("{before} steps down after {input:?}"))
}

fn received(input: &Input) -> Option<(NodeId, &Message)> {
    if let Input::Receive { from, message } = input {
        Some((*from, message))
    } else {
        None
    }
}
