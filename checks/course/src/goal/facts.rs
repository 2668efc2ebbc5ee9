//! The facts that a goal can name.

use raftlab_common::format::float;
use raftlab_viewer::stream::{Kind, LogEntry, Mark, Request, Role, ServerState};

use super::moment::{Actor, Moment, contains, last_index, writes};
use super::{behaviours, optional, situations};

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
    ("the majority confirms a write", behaviours::majority_confirms_write),
    ("one partition has a failed and a confirmed write", behaviours::partition_has_both_writes),
    ("the cluster grows from 3 to 4 voters", behaviours::cluster_grows_to_4),
    ("the cluster grows from 4 to 5 voters", behaviours::cluster_grows_to_5),
    ("a follower times out while the leader waits for its disk", optional::timeout_during_slow_sync),
    ("a leader outlasts a very slow write", optional::leader_outlasts_slow_write),
    ("a log has moved to a fast disk", optional::log_has_moved),
    ("a server that is down misses a snapshot with new members", optional::down_server_misses_snapshot),
    ("a snapshot brings a new configuration", optional::snapshot_brings_configuration),
    ("a returning server deposes the leader", optional::returning_server_deposes_leader),
    ("a returning server has kept its term", optional::returning_server_has_kept_term),
    ("reads through the log are measured", optional::log_reads_are_measured),
    ("reads with ReadIndex are measured", optional::index_reads_are_measured),
    ("reads with a lease are measured", optional::lease_reads_are_measured),
    ("a replaced leader has a skewed clock", optional::replaced_leader_has_skewed_clock),
    ("most of the first servers are in a minority", optional::founders_are_in_minority),
    ("no majority is connected", situations::no_majority_is_connected),
    ("a link is cut", situations::link_is_cut),
    ("a server is a learner", situations::server_is_learner),
    ("only a new member leads", situations::only_new_member_leads),
    ("one of the first servers is removed", situations::founder_is_removed),
    ("the leader has a slow disk", situations::leader_has_slow_disk),
    ("the last write went to a follower", situations::last_write_went_to_follower),
    ("no write is uncommitted", situations::no_write_is_uncommitted),
    ("no write can still be committed", situations::no_write_can_be_committed),
    ("a leader reaches no majority", situations::leader_reaches_no_majority),
    ("a leader has an uncommitted write", situations::leader_has_uncommitted_write),
    ("a write was committed since the last fault", situations::write_was_committed_since_fault),
    ("a fault has just ended", situations::fault_has_just_ended),
    ("a clock is skewed", situations::clock_is_skewed),
    ("a follower rejects entries", follower_rejects_entries),
    ("a write that a majority had is overwritten", write_of_majority_is_overwritten),
    ("a write is confirmed", write_is_confirmed),
    ("a write is not confirmed", write_is_not_confirmed),
    ("a read is answered", read_is_answered),
    ("a read is stale", read_is_stale),
    ("a write is committed", write_is_committed),
    ("a waiting write gets its majority", waiting_write_is_committed),
    ("a later leader commits an old write", old_write_is_committed),
    ("a write is truncated", write_is_truncated),
    ("a minority accepts a write", minority_accepts_write),
    ("a write is stuck one copy short of a majority", write_is_stuck),
    ("a leader is elected", leader_is_elected),
    ("a leader steps down", leader_steps_down),
    ("no server leads", no_server_leads),
    ("two servers call themselves leader", two_leaders),
    ("a candidate lacks a committed entry", candidate_lacks_entry),
    ("all logs are equal", logs_are_equal),
    ("a voter is added", voter_is_added),
    ("a voter is removed", voter_is_removed),
    ("a server is down", server_is_down),
    ("most servers are down", most_servers_are_down),
    ("no server is down", no_server_is_down),
    ("only disks are faulty", only_disks_are_faulty),
    ("no link is cut", no_link_is_cut),
    ("no disk is slow", no_disk_is_slow),
];

// Requests of clients

fn write_is_confirmed(now: &Moment<'_>) -> Option<String> {
    let write = ended_request(now).filter(|request| request.is_write && request.is_done)?;
    Some(format!(
        "“{}” is confirmed after {}",
        write.text,
        milliseconds(write.took_us)
    ))
}

fn write_is_not_confirmed(now: &Moment<'_>) -> Option<String> {
    let write = ended_request(now).filter(|request| request.is_write && !request.is_done)?;
    Some(format!("“{}” is not confirmed", write.text))
}

fn read_is_answered(now: &Moment<'_>) -> Option<String> {
    let read = ended_request(now).filter(|request| !request.is_write && request.is_done)?;
    let answer = read.answer.as_ref()?;
    Some(format!(
        "a read returns “{answer}” after {}",
        milliseconds(read.took_us)
    ))
}

/// Returns the request that ends in this event, with or without success.
fn ended_request<'a>(now: &Moment<'a>) -> Option<&'a Request> {
    let request = now.event.request.as_ref()?;
    request.answer.is_some().then_some(request)
}

fn milliseconds(micros: u64) -> String {
    format!("{:.0} ms", float(micros) / 1000.0)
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
        "{name} commits {}, and advances commitIndex to {}",
        entry.value, after.commit
    ))
}

/// A write has waited if a fault has ended between its start and its commit.
fn waiting_write_is_committed(now: &Moment<'_>) -> Option<String> {
    let Actor { name, after, .. } = now.actor()?;
    let entry = newly_committed(now, after).next()?;
    let appended_us = now.append_time(name, entry)?;
    now.ended_faults()
        .find(|fault| fault.to > Some(appended_us))?;
    write_is_committed(now)
}

fn old_write_is_committed(now: &Moment<'_>) -> Option<String> {
    let Actor { name, after, .. } = now.actor()?;
    let entry = newly_committed(now, after).rfind(|entry| entry.term < after.term)?;
    let last_committed = after.log.iter().find(|last| last.index == after.commit)?;
    (after.role == Role::Leader && last_committed.term == after.term).then(|| {
        format!(
            "{name} commits {} from term {} only together with the entry at index {}, which is from its own term {}",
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

fn write_of_majority_is_overwritten(now: &Moment<'_>) -> Option<String> {
    let servers = now.before.len();
    now.lost_writes().find_map(|lost| {
        let states = now.before.values();
        let copies = states.filter(|state| contains(state, &lost.entry)).count();
        (copies > servers / 2).then(|| {
            format!(
                "{} overwrites {} at index {}, although {copies} of {servers} servers had it",
                lost.server, lost.entry.value, lost.entry.index
            )
        })
    })
}

/// A rejection in the server's own term is a failed consistency check.
fn follower_rejects_entries(now: &Moment<'_>) -> Option<String> {
    let mut replies = now.event.sent.iter();
    let reply = replies.find(|reply| reply.field("success") == Some("false"))?;
    now.leaders()
        .find(|(name, state)| **name == reply.to && state.term == reply.term)?;
    Some(format!(
        "{} rejects a message of {}, because it lacks the entry before the new ones",
        reply.from, reply.to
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
        .then(|| format!("the leader {name} appends {appended} while it reaches only {reachable} of {voters} servers"))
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
            return Some(format!(
                "{} at index {} is on only {copies} of {voters} servers, so commitIndex stays at {}",
                entry.value, entry.index, leader.commit
            ));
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
    Some(format!("all servers have committed index {}", now.commit))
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

fn no_server_leads(now: &Moment<'_>) -> Option<String> {
    now.leaders().next().is_none().then(String::new)
}

fn two_leaders(now: &Moment<'_>) -> Option<String> {
    let claims: Vec<_> = now
        .leaders()
        .map(|(name, state)| format!("{name} leads term {}", state.term))
        .collect();
    (claims.len() > 1).then(|| claims.join(" while "))
}

fn candidate_lacks_entry(now: &Moment<'_>) -> Option<String> {
    let Actor { name, after, .. } = now.actor()?;
    let lacks_entry = after.role == Role::Candidate && last_index(after) < now.commit;
    lacks_entry.then(|| format!("{name} campaigns without index {}", now.commit))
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
    is_match.then(|| {
        format!(
            "the number of voters changes from {before} to {after}, and the quorum is {}",
            after / 2 + 1
        )
    })
}

// Faults

fn server_is_down(now: &Moment<'_>) -> Option<String> {
    now.down().map(|name| format!("{name} is down"))
}

fn most_servers_are_down(now: &Moment<'_>) -> Option<String> {
    let servers = now.after.len();
    let down = servers - now.running().count();
    (down > servers / 2).then(|| format!("{down} of {servers} servers are down"))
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

fn no_disk_is_slow(now: &Moment<'_>) -> Option<String> {
    let holds = now.running().all(|(name, _)| !now.has_slow_disk(name));
    holds.then(String::new)
}
