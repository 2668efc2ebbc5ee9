//! Facts about the situations for which a task has a hint of its own. They are no evidence of anything.

use raftlab_viewer::stream::LogEntry;

use super::moment::{Moment, contains, has_member, writes};

/// Time in which the servers of a lesson notice that a fault has ended, in microseconds: a heartbeat, and its answers.
const JUST_NOW_US: u64 = 600_000;

pub fn no_majority_is_connected(now: &Moment<'_>) -> Option<String> {
    let mut running = now.running();
    let holds = running.all(|(name, state)| now.reachable_voters(name) <= state.voters.len() / 2);
    holds.then(String::new)
}

pub fn link_is_cut(now: &Moment<'_>) -> Option<String> {
    now.partition_start().map(|_| String::new())
}

pub fn server_is_learner(now: &Moment<'_>) -> Option<String> {
    let holds = now.leaders().any(|(_, state)| !state.learners.is_empty());
    holds.then(String::new)
}

pub fn only_new_member_leads(now: &Moment<'_>) -> Option<String> {
    let founders = &now.observed.configurations.first()?.members.voters;
    let has_leader = now.leaders().next().is_some();
    let holds = has_leader && now.leaders().all(|(name, _)| !founders.contains(name));
    holds.then(String::new)
}

pub fn founder_is_removed(now: &Moment<'_>) -> Option<String> {
    let founders = &now.observed.configurations.first()?.members.voters;
    let (_, leader) = now.leaders().max_by_key(|(_, state)| state.term)?;
    let holds = founders.iter().any(|name| !has_member(leader, name));
    holds.then(String::new)
}

pub fn leader_has_slow_disk(now: &Moment<'_>) -> Option<String> {
    let holds = now.leaders().any(|(name, _)| now.has_slow_disk(name));
    holds.then(String::new)
}

pub fn last_write_went_to_follower(now: &Moment<'_>) -> Option<String> {
    let so_far = &now.observed.stream.events[..=now.position];
    let (write, sent_at) = so_far.iter().rev().find_map(|event| {
        let request = event.request.as_ref()?;
        (request.is_write && request.answer.is_none()).then_some((request, event.at))
    })?;

    let recipient = write.server.as_ref()?;
    (!now.has_led(recipient, sent_at)).then(String::new)
}

pub fn leader_reaches_no_majority(now: &Moment<'_>) -> Option<String> {
    let mut leaders = now.leaders();
    let holds = leaders.any(|(name, state)| now.reachable_voters(name) <= state.voters.len() / 2);
    holds.then(String::new)
}

pub fn leader_has_uncommitted_write(now: &Moment<'_>) -> Option<String> {
    let mut leaders = now.leaders();
    let holds = leaders.any(|(_, state)| writes(state).any(|write| write.index > state.commit));
    holds.then(String::new)
}

pub fn write_was_committed_since_fault(now: &Moment<'_>) -> Option<String> {
    let last_fault_us = now.faults().map(|fault| fault.from).max();
    let holds = now.leaders().any(|(name, state)| {
        let committed = writes(state).rfind(|write| write.index <= state.commit);
        committed.is_some_and(|write| now.append_time(name, write) >= last_fault_us)
    });
    holds.then(String::new)
}

pub fn fault_has_just_ended(now: &Moment<'_>) -> Option<String> {
    let since = now.event.at.saturating_sub(JUST_NOW_US);
    let holds = now.ended_faults().any(|fault| fault.to >= Some(since));
    holds.then(String::new)
}

pub fn clock_is_skewed(now: &Moment<'_>) -> Option<String> {
    let holds = now.faults().any(|fault| fault.kind == "clock");
    holds.then(String::new)
}

pub fn no_write_is_uncommitted(now: &Moment<'_>) -> Option<String> {
    let mut all_writes = now.after.values().flat_map(|state| writes(state));
    let holds = all_writes.all(|write| write.index <= now.commit && !is_overruled(now, write));
    holds.then(String::new)
}

/// An uncommitted write may still be in a log although it has no chance any more.
pub fn no_write_can_be_committed(now: &Moment<'_>) -> Option<String> {
    let mut all_writes = now.after.values().flat_map(|state| writes(state));
    let holds = all_writes.all(|write| write.index <= now.commit || is_overruled(now, write));
    holds.then(String::new)
}

/// Returns whether a server without this entry has committed one of a newer term, which rules the entry out for good.
fn is_overruled(now: &Moment<'_>, entry: &LogEntry) -> bool {
    now.after.values().any(|state| {
        let mut log = state.log.iter();
        let has_committed_newer =
            log.any(|other| other.term > entry.term && other.index <= state.commit);
        has_committed_newer && !contains(state, entry)
    })
}
