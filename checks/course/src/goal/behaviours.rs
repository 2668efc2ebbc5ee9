//! The facts behind the tasks of the basic lessons.
//!
//! A session with a load leaves out most states. So these facts rely on elections, truncations and the answers to clients
//! wherever they can.

use raftlab_viewer::stream::{Event, LogEntry, Mark, Request, Role, ServerState};

use super::milestones::{Election, LeaderCrash};
use super::moment::{Actor, Moment, contains, writes};
use crate::observed::Configuration;

/// The smallest cluster that tolerates a failure.
const VOTERS_MIN: usize = 3;

// A write is applied identically on all servers

pub fn write_is_applied_everywhere(now: &Moment<'_>) -> Option<String> {
    let (_, newest) = now.after.iter().max_by_key(|(_, state)| state.commit)?;
    if newest.voters.len() < VOTERS_MIN {
        return None;
    }

    let entry = now.last_confirmed_entry(newest)?;
    let has_applied = |voter| {
        let state = now.after.get(voter);
        state.is_some_and(|state| state.applied >= entry.index && contains(state, entry))
    };
    let members = || newest.voters.iter().chain(&newest.learners);
    members().all(has_applied).then(|| {
        format!(
            "all {} servers have applied {} at index {}",
            members().count(),
            entry.value,
            entry.index
        )
    })
}

// An election with a new term

pub fn leader_is_replaced(now: &Moment<'_>) -> Option<String> {
    let Actor { name, after, .. } = now.actor()?;
    if now.event.mark != Some(Mark::Election) {
        return None;
    }

    let old = previous_election(now, after.term)?;
    (old.leader != *name).then(|| {
        format!(
            "{name} wins term {}, and replaces {}, the leader of term {}",
            after.term, old.leader, old.term
        )
    })
}

pub fn old_leader_follows(now: &Moment<'_>) -> Option<String> {
    let (name, leader) = now.leaders().max_by_key(|(_, state)| state.term)?;
    let old = &previous_election(now, leader.term)?.leader;
    let (_, state) = now.running().find(|(running, _)| *running == old)?;
    let follows = state.role == Role::Follower && state.term == leader.term;
    follows.then(|| format!("{old} is a follower of {name} in term {}", leader.term))
}

/// Returns the last election before the one of `term`.
fn previous_election<'a>(now: &Moment<'a>, term: u64) -> Option<&'a Election> {
    let mut elections = now.milestones.elections.iter();
    elections.rfind(|election| election.term < term)
}

// An uncommitted entry is truncated after the leader crashes

pub fn leader_crashes_with_uncommitted_write(now: &Moment<'_>) -> Option<String> {
    let LeaderCrash { leader, state, .. } = leader_crash(now)?;

    // Under load, the last observed state may be older than the write. But only this leader can have created an
    // entry of its term, so a later truncation of such an entry proves that it had one.
    let mut lost_writes = now.milestones.lost_writes.iter().map(|lost| &lost.entry);
    let entry = writes(state)
        .rfind(|entry| entry.term == state.term && !is_committed(now, entry))
        .or_else(|| lost_writes.rfind(|entry| entry.term == state.term))?;
    Some(format!(
        "the leader {leader} crashes while {} at index {} is not committed",
        entry.value, entry.index
    ))
}

/// Returns whether any server knows that an entry is committed. Its index alone does not tell, because a newer leader may
/// have committed another entry there.
fn is_committed(now: &Moment<'_>, entry: &LogEntry) -> bool {
    let mut states = now.after.values();
    states.any(|state| state.commit >= entry.index && contains(state, entry))
}

pub fn crashed_leaders_write_is_truncated(now: &Moment<'_>) -> Option<String> {
    let is_of_crashed_leader =
        |entry: &LogEntry| earlier_crashes(now).any(|crash| crash.state.term == entry.term);
    let lost = now
        .lost_writes()
        .rfind(|lost| is_of_crashed_leader(&lost.entry))?;
    Some(format!(
        "{} truncates {} at index {}, which is from term {}",
        lost.server, lost.entry.value, lost.entry.index, lost.entry.term
    ))
}

// A committed entry survives the crash of the leader

pub fn leader_crashes_after_confirming_write(now: &Moment<'_>) -> Option<String> {
    let crash = leader_crash(now)?;
    let command = last_command_confirmed_by(now, crash)?;
    Some(format!(
        "the leader {} crashes after it has confirmed {command}",
        crash.leader
    ))
}

pub fn new_leader_has_confirmed_write(now: &Moment<'_>) -> Option<String> {
    let (name, leader) = now.leaders().max_by_key(|(_, state)| state.term)?;
    earlier_crashes(now).rev().find_map(|crash| {
        let is_successor = crash.leader != *name && crash.state.term < leader.term;
        let command = last_command_confirmed_by(now, crash)?;
        let entry = writes(leader)
            .rfind(|entry| entry.value == command && entry.term == crash.state.term)?;
        is_successor.then(|| {
            format!(
                "{name}, the leader of term {}, has {command} at index {}",
                leader.term, entry.index
            )
        })
    })
}

/// Returns the last command that was confirmed while the crashed leader was the newest one.
fn last_command_confirmed_by<'a>(now: &Moment<'a>, crash: &LeaderCrash) -> Option<&'a str> {
    let mut elections = now.milestones.elections.iter();
    let election = elections.rfind(|election| election.at <= crash.at)?;
    if election.term != crash.state.term {
        return None;
    }

    let mut confirmed = now.observed.confirmed.iter();
    let write = confirmed.rfind(|write| (election.at..=crash.at).contains(&write.at))?;
    Some(&write.command)
}

/// Returns the crash of a leader that this event is, if it is one.
fn leader_crash<'a>(now: &Moment<'a>) -> Option<&'a LeaderCrash> {
    let mut crashes = now.milestones.leader_crashes.iter();
    crashes.find(|crash| crash.position == now.position)
}

fn earlier_crashes<'a>(now: &Moment<'a>) -> impl DoubleEndedIterator<Item = &'a LeaderCrash> {
    let position = now.position;
    let crashes = now.milestones.leader_crashes.iter();
    crashes.filter(move |crash| crash.position < position)
}

// A minority halts while the majority goes on

pub fn minority_cannot_confirm_write(now: &Moment<'_>) -> Option<String> {
    failure_in_minority(now, now.event)
}

pub fn majority_confirms_write(now: &Moment<'_>) -> Option<String> {
    let write = confirmation_in_partition(now, now.event)?;
    let mut servers = now.after.iter();
    let has_minority =
        servers.any(|(name, state)| voters_on_side_of(now, name, state) <= state.voters.len() / 2);
    has_minority.then(|| format!("the majority confirms “{}”", write.text))
}

pub fn partition_has_both_writes(now: &Moment<'_>) -> Option<String> {
    let since = now.partition_start()?;
    let events = || {
        let so_far = now.observed.stream.events[..=now.position].iter();
        so_far.rev().take_while(|event| event.at >= since)
    };

    let failure = events().find(|event| failure_in_minority(now, event).is_some())?;
    let failed = failure.request.as_ref()?;
    let confirmed = events().find_map(|event| confirmation_in_partition(now, event))?;
    Some(format!(
        "“{}” and “{}” were sent during the same partition",
        failed.text, confirmed.text
    ))
}

/// Returns the write that `event` confirms, if it was sent during the present partition.
fn confirmation_in_partition<'e>(now: &Moment<'_>, event: &'e Event) -> Option<&'e Request> {
    let request = event.request.as_ref()?;
    let sent_at = event.at.saturating_sub(request.took_us);
    let mut confirmed = now.observed.confirmed.iter();
    let is_confirmed = request.is_done && confirmed.any(|write| write.at == event.at);
    (is_confirmed && sent_at >= now.partition_start()?).then_some(request)
}

/// Describes `event` if it ends a write that has failed because it was sent to the minority of the present partition.
fn failure_in_minority(now: &Moment<'_>, event: &Event) -> Option<String> {
    let request = event.request.as_ref()?;
    let has_failed = request.is_write && request.answer.is_some() && !request.is_done;
    let sent_at = event.at.saturating_sub(request.took_us);
    if !has_failed || sent_at < now.partition_start()? {
        return None;
    }

    let recipient = request.server.as_ref()?;
    let (name, state) = now.running().find(|(name, _)| *name == recipient)?;
    let voters = state.voters.len();
    let on_its_side = voters_on_side_of(now, name, state);
    if voters < VOTERS_MIN || on_its_side > voters / 2 {
        return None;
    }

    // Any server but a leader refuses writes without a partition, too, so its refusal shows nothing.
    now.has_led(name, sent_at).then(|| {
        format!(
            "{name}, on the side with {on_its_side} of {voters} servers, cannot confirm “{}”",
            request.text
        )
    })
}

/// Counts the voters that links connect with a server, directly or through others, whether or not they are running. A
/// server whose neighbour reaches the majority is not in a minority: it may follow that neighbour.
fn voters_on_side_of(now: &Moment<'_>, name: &String, state: &ServerState) -> usize {
    let mut side = vec![name];
    let is_next = |side: &[&String], voter: &String| {
        !side.contains(&voter) && side.iter().any(|member| !now.is_cut(member, voter))
    };
    while let Some(voter) = state.voters.iter().find(|voter| is_next(&side, voter)) {
        side.push(voter);
    }
    side.len()
}

// The cluster grows from 3 to 5

pub fn cluster_grows_to_4(now: &Moment<'_>) -> Option<String> {
    growth_to(now, 4)
}

pub fn cluster_grows_to_5(now: &Moment<'_>) -> Option<String> {
    growth_to(now, 5)
}

/// Describes the last committed change of the voters, if it has added one voter and brought their number to `size`.
/// The cluster must have begun with three voters.
fn growth_to(now: &Moment<'_>, size: usize) -> Option<String> {
    let founders = &now.observed.configurations.first()?.members.voters;
    if founders.len() != VOTERS_MIN {
        return None;
    }

    // Compare the newest committed configuration with the last one that had other voters. Those in between have changed
    // only the learners.
    let configurations = now.observed.configurations.iter();
    let mut committed = configurations
        .filter(|configuration| is_committed_by(now, configuration))
        .map(|configuration| &configuration.members);
    let new = committed.next_back()?;
    let old = committed.rfind(|members| members.voters != new.voters)?;

    let added = new
        .voters
        .iter()
        .find(|voter| !old.voters.contains(voter))?;
    (new.voters.len() == size && old.voters.len() + 1 == size).then(|| {
        format!(
            "{added} is a voter: the quorum is now {} of {size}",
            new.quorum()
        )
    })
}

/// Returns whether a configuration has been committed by the event of `now`, or by an earlier one.
fn is_committed_by(now: &Moment<'_>, configuration: &Configuration) -> bool {
    let is_time_reached = configuration
        .committed_at
        .is_some_and(|at| at <= now.event.at);

    // Several events can have the same time. So some server's commitIndex must also have reached the entry of the
    // configuration, if the index of that entry is known.
    let commits = now.after.values().map(|state| state.commit);
    let highest_commit = commits.fold(now.commit, u64::max);
    let entry_index = configuration.members.since;
    is_time_reached && entry_index.is_none_or(|index| index <= highest_commit)
}
