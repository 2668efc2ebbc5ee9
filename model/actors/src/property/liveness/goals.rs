//! The goals of the schedules about delays and wasted work. Each reads the servers at the end of each phase.

use raftlab_core::{Input, LeaseState, Raft, ServerId, Standing, Time, Timer};

use super::{leader, successor};
use crate::property::CheckResult;
use crate::spec::is_majority;
use crate::spec::reads::unanswered;

/// Checks that a leadership transfer succeeded: the `successor` of the first phase's leader leads after the last phase.
pub(super) fn successor_leads(ends: &[Vec<Raft>]) -> CheckResult {
    let Some(old_leader) = leader(first_phase(ends)) else {
        return Err("no server led in the first phase".into());
    };

    let next = successor(old_leader);
    let outcome = match leader(last_phase(ends)).map(Raft::id) {
        Some(new_leader) if new_leader == next => return Ok(()),
        Some(new_leader) => new_leader.to_string(),
        None => "no server".to_string(),
    };
    Err(format!(
        "{} was asked to transfer leadership to {next}, but now {outcome} leads",
        old_leader.id()
    ))
}

/// Checks that, at the end, each member has the last entry and the commitIndex of the leader. Nothing is required if no
/// server leads, because that takes an election.
pub(super) fn followers_have_caught_up(ends: &[Vec<Raft>]) -> CheckResult {
    let servers = last_phase(ends);
    let Some(leader) = leader(servers) else {
        return Ok(());
    };

    let last = leader.log().last();
    for follower in servers {
        let is_member = leader.membership().standing(follower.id()) > Standing::NonMember;
        let lags = follower.log().last() != last || follower.commit() < leader.commit();
        if is_member && lags {
            return Err(format!(
                "{} leads with entries up to {last} and commitIndex {}, but {} stays at {} with commitIndex {}",
                leader.id(),
                leader.commit(),
                follower.id(),
                follower.log().last(),
                follower.commit()
            ));
        }
    }
    Ok(())
}

/// Checks that, at the end, a leader and all its members have committed its whole log.
pub(super) fn all_is_committed(ends: &[Vec<Raft>]) -> CheckResult {
    let Some(leader) = leader(last_phase(ends)) else {
        return Err("no server leads".into());
    };
    if leader.commit() < leader.log().last().index {
        return Err(format!("{leader} has not committed its whole log"));
    }
    followers_have_caught_up(ends)
}

/// Returns the servers at the end of the first phase.
fn first_phase(ends: &[Vec<Raft>]) -> &[Raft] {
    ends.first().map_or(&[], Vec::as_slice)
}

/// Returns the servers at the end of the last phase.
pub(super) fn last_phase(ends: &[Vec<Raft>]) -> &[Raft] {
    ends.last().map_or(&[], Vec::as_slice)
}

/// Checks that, at the end, the leader has committed its whole log, although the disk of n1 is stalled.
pub(super) fn leader_commits_without_n1(ends: &[Vec<Raft>]) -> CheckResult {
    let Some(leader) = leader(last_phase(ends)) else {
        return Err("no server leads".into());
    };

    // If every majority includes n1, its disk rightly holds up the commit.
    let voters = leader.membership().voters();
    let can_commit = is_majority(voters, |id| id != ServerId(1));
    if can_commit && leader.commit() < leader.log().last().index {
        return Err(format!("{leader} has not committed its whole log"));
    }
    Ok(())
}

/// Checks that n1, whose disk is stalled, does not lead at the end.
pub(super) fn n1_does_not_lead(ends: &[Vec<Raft>]) -> CheckResult {
    match leader(last_phase(ends)).map(Raft::id) {
        Some(ServerId(1)) => Err("n1 still leads, although its disk is stalled".into()),
        _ => Ok(()),
    }
}

/// Checks that the leader of the first phase stays, if it has committed a configuration without n3.
pub(super) fn leader_is_stable_once_n3_is_removed(ends: &[Vec<Raft>]) -> CheckResult {
    let Some(leader) = leader(first_phase(ends)) else {
        return Ok(());
    };

    let is_removed = leader.membership().standing(ServerId(3)) == Standing::NonMember;
    let is_committed = leader.commit() == leader.log().last().index;
    if is_removed && is_committed {
        leader_is_stable(ends, None)
    } else {
        Ok(())
    }
}

/// Checks that, at the end, server `id` has committed all that any server had committed after the first phase.
pub(super) fn has_caught_up(ends: &[Vec<Raft>], id: ServerId) -> CheckResult {
    let commits = first_phase(ends).iter().map(Raft::commit);
    let missed = commits.max().unwrap_or_default();

    for raft in last_phase(ends) {
        if raft.id() == id && raft.commit() < missed {
            return Err(format!(
                "index {missed} was committed long ago, but {id} stays at {}",
                raft.commit()
            ));
        }
    }
    Ok(())
}

/// Checks that the leader in `after` has a later snapshot than it had in `before`.
pub(super) fn leader_has_compacted(before: &[Raft], after: &[Raft]) -> CheckResult {
    let Some(leader) = leader(after) else {
        return Err("no server leads".into());
    };

    let base = leader.log().base().index;
    let is_unchanged = before
        .iter()
        .any(|raft| raft.id() == leader.id() && raft.log().base().index == base);
    if is_unchanged {
        return Err(format!(
            "{} has committed index {}, but compacts nothing after {base}",
            leader.id(),
            leader.commit()
        ));
    }
    Ok(())
}

/// Checks that, at the end, no server outside the leader's configuration would start an election.
pub(super) fn removed_servers_are_silent(ends: &[Vec<Raft>]) -> CheckResult {
    let servers = last_phase(ends);
    let Some(members) = leader(servers).map(Raft::membership) else {
        return Err("no server leads".into());
    };

    for raft in servers {
        if members.standing(raft.id()) != Standing::NonMember {
            continue;
        }

        // A server that starts an election writes its new term to disk.
        let effects = raft.clone().step(Time(0), Input::Timeout(Timer::Election));
        if effects.waits_for_disk() {
            return Err(format!(
                "{} is not in {members}, but still starts elections",
                raft.id()
            ));
        }
    }
    Ok(())
}

/// Returns whether the leader takes no lease for the rest of its term, because it has tried to transfer leadership.
pub(super) fn has_given_up_lease(ends: &[Vec<Raft>]) -> bool {
    leader(last_phase(ends))
        .and_then(Raft::reads)
        .is_some_and(|reads| reads.lease == LeaseState::GivenUp)
}

/// Checks that the leader has answered all reads. The property `requests are answered` checks that it drops none.
pub(super) fn no_read_is_open(ends: &[Vec<Raft>]) -> CheckResult {
    let Some(leader) = leader(last_phase(ends)) else {
        return Err("no server leads".into());
    };
    let open = unanswered(leader);
    if open.is_empty() {
        Ok(())
    } else {
        Err(format!(
            "{} has not answered the reads {open:?}",
            leader.id()
        ))
    }
}

/// Checks that the leader at the end of the first phase still leads the same term at the end of the last one. Nothing
/// is required if that leader is `cut_off`.
pub(super) fn leader_is_stable(ends: &[Vec<Raft>], cut_off: Option<ServerId>) -> CheckResult {
    let (Some(before), Some(after)) = (ends.first(), ends.last()) else {
        return Ok(());
    };
    let Some(old) = leader(before) else {
        return Err("no server led in the first phase".into());
    };
    if Some(old.id()) == cut_off {
        return Ok(());
    }

    let new = leader(after);
    if new.is_some_and(|new| new.id() == old.id() && new.term() == old.term()) {
        return Ok(());
    }

    let outcome = match new {
        Some(new) => format!("{} leads term {}", new.id(), new.term()),
        None => "no server leads".to_string(),
    };
    Err(format!(
        "{} led term {}, but now {outcome}",
        old.id(),
        old.term()
    ))
}
