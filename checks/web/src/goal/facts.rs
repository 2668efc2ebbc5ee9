//! The facts that a goal can name.

use raftlab_units::format::float;
use raftlab_viewer::stream::{Kind, LogEntry, Mark, Request, Role, ServerState};

use super::behaviours;
use super::moment::{Actor, Moment, last_index, writes};

/// A function that returns the evidence if a fact is true. The evidence for an absence is empty.
pub type Fact = fn(&Moment<'_>) -> Option<String>;

/// Each fact, with the words by which a lesson names it.
#[rustfmt::skip]
pub const FACTS: &[(&str, Fact)] = &[
    ("all servers have applied a confirmed write", behaviours::write_is_applied_everywhere),
    ("the leader is replaced", behaviours::leader_is_replaced),
    ("the old leader follows the new one", behaviours::old_leader_follows),
    ("a leader crashes with an uncommitted write", behaviours::leader_crashes_with_uncommitted_write),
    ("a crashed leader's write is truncated", behaviours::crashed_leaders_write_is_truncated),
    ("a leader crashes after confirming a write", behaviours::leader_crashes_after_confirming_write),
    ("a new leader has the confirmed write", behaviours::new_leader_has_confirmed_write),
    ("a minority cannot confirm a write", behaviours::minority_cannot_confirm_write),
    ("the majority confirms a write meanwhile", behaviours::majority_confirms_write_meanwhile),
    ("the cluster grows from 3 to 4 voters", behaviours::cluster_grows_to_4),
    ("the cluster grows from 4 to 5 voters", behaviours::cluster_grows_to_5),
    ("a write is confirmed", write_is_confirmed),
    ("a write is not confirmed", write_is_not_confirmed),
    ("a read is answered", read_is_answered),
    ("a read is stale", read_is_stale),
    ("a write is committed", write_is_committed),
    (
        "a later leader commits an old write",
        old_write_is_committed,
    ),
    ("a write is truncated", write_is_truncated),
    ("a minority accepts a write", minority_accepts_write),
    (
        "a write is stuck one copy short of a majority",
        write_is_stuck,
    ),
    ("a leader is elected", leader_is_elected),
    ("a leader steps down", leader_steps_down),
    ("two servers call themselves leader", two_leaders),
    ("a candidate lacks a committed entry", candidate_lacks_entry),
    (
        "a cut-off server is terms ahead of the leader",
        isolated_server_is_ahead,
    ),
    ("all logs are equal", logs_are_equal),
    ("a voter is added", voter_is_added),
    ("a voter is removed", voter_is_removed),
    (
        "a snapshot brings a new configuration",
        snapshot_brings_configuration,
    ),
    ("a server is down", server_is_down),
    ("no server is down", no_server_is_down),
    ("only disks are faulty", only_disks_are_faulty),
    ("no link is cut", no_link_is_cut),
    (
        "a follower times out while the leader waits for its disk",
        timeout_during_slow_sync,
    ),
    ("all disks are slow", all_disks_are_slow),
    ("no disk is slow", no_disk_is_slow),
];

// Requests of clients

fn write_is_confirmed(now: &Moment<'_>) -> Option<String> {
    answer(now, |request| request.is_write && request.is_done)
}

fn write_is_not_confirmed(now: &Moment<'_>) -> Option<String> {
    answer(now, |request| request.is_write && !request.is_done)
}

fn read_is_answered(now: &Moment<'_>) -> Option<String> {
    answer(now, |request| !request.is_write && request.is_done)
}

/// Describes the answer that a client gets in this event, if its request matches.
fn answer(now: &Moment<'_>, matches: fn(&Request) -> bool) -> Option<String> {
    let request = now.event.request.as_ref()?;
    let answer = request.answer.as_ref()?;
    let milliseconds = float(request.took_us) / 1000.0;
    matches(request).then(|| format!("{}: {answer} ({milliseconds:.0} ms)", request.text))
}

/// A stale read is the only way in which the answer to a request violates a property.
fn read_is_stale(now: &Moment<'_>) -> Option<String> {
    let violation = now.event.violation.as_ref()?;
    now.event.request.is_some().then(|| violation.text.clone())
}

// Logs

fn write_is_committed(now: &Moment<'_>) -> Option<String> {
    let Actor { name, after, .. } = now.actor()?;
    let entry = newly_committed(now, after).next_back()?;
    Some(format!(
        "{name} commits {} in term {}",
        entry.value, after.term
    ))
}

fn old_write_is_committed(now: &Moment<'_>) -> Option<String> {
    let Actor { name, after, .. } = now.actor()?;
    let entry = newly_committed(now, after).rfind(|entry| entry.term < after.term)?;
    let last_committed = after.log.iter().find(|last| last.index == after.commit)?;
    (after.role == Role::Leader && last_committed.term == after.term).then(|| {
        format!(
            "{name} commits {} of term {} together with index {}, an entry of its own term {}",
            entry.value, entry.term, after.commit, after.term
        )
    })
}

/// Returns the writes in the log of `state` that this event commits for the first time.
fn newly_committed<'a>(
    now: &Moment<'_>,
    state: &'a ServerState,
) -> impl DoubleEndedIterator<Item = &'a LogEntry> + use<'a> {
    let committed_before = now.commit;
    writes(state).filter(move |entry| committed_before < entry.index && entry.index <= state.commit)
}

fn write_is_truncated(now: &Moment<'_>) -> Option<String> {
    let lost = now.lost_writes().next_back()?;
    Some(format!(
        "{} truncates {} at index {}",
        lost.server, lost.entry.value, lost.entry.index
    ))
}

fn minority_accepts_write(now: &Moment<'_>) -> Option<String> {
    let Actor {
        name,
        before,
        after,
    } = now.actor()?;
    if after.role != Role::Leader {
        return None;
    }

    let appended = &writes(after)
        .find(|entry| entry.index > last_index(before))?
        .value;
    let reachable = now.reachable_voters(name);
    let voters = after.voters.len();
    (reachable <= voters / 2)
        .then(|| format!("{name} appends {appended}, reaching {reachable} of {voters}"))
}

/// A write is stuck if it needs one more copy, and the leader can reach no server that lacks it.
fn write_is_stuck(now: &Moment<'_>) -> Option<String> {
    for (name, leader) in now.leaders() {
        let Some(entry) =
            writes(leader).rfind(|entry| entry.index > leader.commit && entry.durable)
        else {
            continue;
        };

        let on_followers = leader
            .voters
            .iter()
            .filter_map(|voter| leader.progress.get(voter))
            .filter(|progress| progress.matched >= entry.index)
            .count();
        let copies = 1 + on_followers;
        let voters = leader.voters.len();
        let is_one_short_of_majority = copies == voters / 2;
        if is_one_short_of_majority && now.reachable_voters(name) <= copies {
            return Some(format!("{} is on {copies} of {voters}", entry.value));
        }
    }
    None
}

fn logs_are_equal(now: &Moment<'_>) -> Option<String> {
    let (_, leader) = now.leaders().next()?;
    for voter in &leader.voters {
        let state = now.after.get(voter)?;
        if state.commit != now.commit || last_index(state) != now.commit {
            return None;
        }
    }
    Some(format!("all have committed index {}", now.commit))
}

// Elections

fn leader_is_elected(now: &Moment<'_>) -> Option<String> {
    let Actor { name, after, .. } = now.actor()?;
    (now.event.mark == Some(Mark::Election)).then(|| format!("{name} wins term {}", after.term))
}

fn leader_steps_down(now: &Moment<'_>) -> Option<String> {
    let Actor {
        name,
        before,
        after,
    } = now.actor()?;
    let loses_role = before.role == Role::Leader && after.role != Role::Leader;
    (loses_role && now.event.kind != Kind::Restart).then(|| format!("{name} steps down"))
}

fn two_leaders(now: &Moment<'_>) -> Option<String> {
    let claims: Vec<_> = now
        .leaders()
        .map(|(name, state)| format!("{name} leads term {}", state.term))
        .collect();
    (claims.len() > 1).then(|| claims.join(", "))
}

fn candidate_lacks_entry(now: &Moment<'_>) -> Option<String> {
    let Actor { name, after, .. } = now.actor()?;
    let lacks_entry = after.role == Role::Candidate && last_index(after) < now.commit;
    lacks_entry.then(|| format!("{name} campaigns without index {}", now.commit))
}

fn isolated_server_is_ahead(now: &Moment<'_>) -> Option<String> {
    let leader_term = now.leaders().map(|(_, leader)| leader.term).max()?;
    let (name, state) = now
        .running()
        .find(|(name, state)| state.term > leader_term && now.reachable_voters(name) == 1)?;
    Some(format!(
        "{name} is in term {}, the leader in {leader_term}",
        state.term
    ))
}

// Membership

fn voter_is_added(now: &Moment<'_>) -> Option<String> {
    new_voter_count(now, |before, after| after > before)
}

fn voter_is_removed(now: &Moment<'_>) -> Option<String> {
    new_voter_count(now, |before, after| after < before)
}

/// Describes how a leader changes the number of voters in this event, if the two numbers match.
fn new_voter_count(now: &Moment<'_>, matches: fn(usize, usize) -> bool) -> Option<String> {
    let actor = now.actor()?;
    let before = actor.before.voters.len();
    let after = actor.after.voters.len();
    let is_match = actor.after.role == Role::Leader && matches(before, after);
    is_match.then(|| format!("{before} → {after} voters, quorum {}", after / 2 + 1))
}

fn snapshot_brings_configuration(now: &Moment<'_>) -> Option<String> {
    let Actor {
        name,
        before,
        after,
    } = now.actor()?;
    let index = after.snapshot?;
    let members = after.snapshot_members.as_ref()?;

    // A snapshot that goes beyond the server's own log must have come from the leader.
    let is_installed = index > last_index(before);
    let was_member = !before.voters.is_empty();
    let is_new = after.snapshot_members != before.members;
    (is_installed && was_member && is_new)
        .then(|| format!("{name} installs snapshot {index} with {members}"))
}

// Faults

fn server_is_down(now: &Moment<'_>) -> Option<String> {
    now.down().map(|name| format!("{name} is down"))
}

fn no_server_is_down(now: &Moment<'_>) -> Option<String> {
    now.down().is_none().then(String::new)
}

fn only_disks_are_faulty(now: &Moment<'_>) -> Option<String> {
    let holds = now.faults().all(|fault| fault.kind == "disk");
    holds.then(String::new)
}

fn no_link_is_cut(now: &Moment<'_>) -> Option<String> {
    let holds = now.faults().all(|fault| fault.cut.is_empty());
    holds.then(String::new)
}

fn timeout_during_slow_sync(now: &Moment<'_>) -> Option<String> {
    let follower = now.actor()?.name;
    let (leader, _) = now.before.iter().find(|(name, state)| {
        let is_syncing = state.log.iter().any(|entry| !entry.durable);
        state.role == Role::Leader && is_syncing && now.has_slow_disk(name)
    })?;
    let times_out = now.event.timeout.is_some();
    times_out.then(|| format!("{follower} times out while {leader} waits for its disk"))
}

fn all_disks_are_slow(now: &Moment<'_>) -> Option<String> {
    let holds = now.running().all(|(name, _)| now.has_slow_disk(name));
    holds.then(|| "slow disks".into())
}

fn no_disk_is_slow(now: &Moment<'_>) -> Option<String> {
    let holds = now.running().all(|(name, _)| !now.has_slow_disk(name));
    holds.then(|| "fast disks".into())
}
