//! Planned work, which looks like a fault unless it is recognized: transfers, restarts and removals.

use raftlab_monitoring::{Role, Sample, Span};

use super::leaders::{Change, Reason};
use super::server::{Pair, ServerFacts, SilenceEnd};
use super::{Facts, listed};

/// Maximum time from `TimeoutNow`, the message that transfers leadership, to the start of the election, in
/// microseconds.
const TRANSFER_US: u64 = 500_000;

/// Returns the reason for a change of leadership, if an operator asked for it.
pub fn reason(facts: &Facts, change: &Change) -> Option<Reason> {
    let old = facts.server(&change.from.server)?;
    let new = facts.server(&change.to.server)?;
    let after_election = new
        .next_answer(change.gap.until_us)
        .filter(|_| old.name != new.name);

    // A transfer shows in the new leader's events, or in its count of `TimeoutNow` messages.
    let is_reported = new
        .role_changes
        .iter()
        .any(|role_change| role_change.term == change.to.term && role_change.is_transfer);
    let before_election = new.at(change.gap.from_us.saturating_sub(TRANSFER_US));
    let handovers =
        |sample: Option<&Sample>| sample.and_then(|sample| sample.handovers).unwrap_or(0);
    let is_counted = handovers(after_election) > handovers(before_election);
    if is_reported || is_counted {
        return Some(Reason::Transferred);
    }

    let voters = after_election
        .and_then(|sample| sample.voters.as_deref())
        .unwrap_or_default();
    let is_no_voter = !voters.is_empty() && !voters.contains(&old.name);
    if is_no_voter {
        return Some(Reason::Removed);
    }

    if is_rolling(facts) && old.silence_in(change.window).is_some() {
        return Some(Reason::Stopped);
    }

    is_smooth(facts, old, change).then_some(Reason::Transferred)
}

/// Returns whether leadership moved once without any sign of a fault, in a system whose metrics do not count transfers.
///
/// An unplanned election starts only after an election timeout without heartbeats. If the scrapes were close enough
/// together, they would have shown whatever held the heartbeats back. So if they show nothing, it was a transfer.
fn is_smooth(facts: &Facts, old: &ServerFacts, change: &Change) -> bool {
    let is_quiet = |server: &ServerFacts| {
        let troubles = server.silences.len() + server.isolations.len() + server.disk.spikes.len();
        let late = server.growth(|sample| sample.late_heartbeats);
        troubles == 0 && late == 0 && server.growth(|sample| sample.leader_changes) <= 1
    };

    let apart_us = old
        .pairs()
        .map(Pair::span)
        .filter(|span| span.meets(change.window, 0))
        .map(Span::us)
        .max();
    let is_watched = apart_us.is_some_and(|us| us <= facts.election_us * 3 / 2);

    let follows = old
        .answers()
        .next_back()
        .is_some_and(|last| last.role == Some(Role::Follower));
    let counts_transfers = facts.answers().any(|sample| sample.handovers.is_some());
    let is_only_change = facts.changes.len() == 1 && change.to.term == change.from.term + 1;
    !counts_transfers
        && is_only_change
        && is_watched
        && follows
        && facts.servers.iter().all(is_quiet)
}

/// Returns whether several servers restarted, once each and one at a time. Metrics cannot tell that from a crash
/// of each.
fn is_rolling(facts: &Facts) -> bool {
    let silences: Vec<_> = facts.each(|server| &server.silences).collect();
    if silences.len() < 2 || facts.input.is_recorded {
        return false;
    }

    silences.iter().all(|(server, silence)| {
        let restarted_once = silence.end == SilenceEnd::Restarted && server.silences.len() == 1;

        // A rolling restart takes down one server at a time, while servers that fail together are down at the same
        // time.
        let servers_down = silences
            .iter()
            .filter(|(_, other)| other.span.covers(silence.span.middle()))
            .count();
        restarted_once && servers_down == 1
    })
}

/// Describes the planned work, one kind in each line.
pub fn work(facts: &Facts) -> Vec<String> {
    let mut work = Vec::new();

    let transfers = facts.changes.iter();
    let transfers = transfers.filter(|change| change.reason == Reason::Transferred);
    let old_leaders = listed(transfers.map(|change| &change.from.server));
    if !old_leaders.is_empty() {
        work.push(format!("a transfer of leadership from {old_leaders}"));
    }

    if is_rolling(facts) {
        let silent = facts.each(|server| &server.silences);
        let restarted = listed(silent.map(|(server, _)| server));
        work.push(format!(
            "a rolling restart, unless they crashed, of {restarted}"
        ));
    }

    if !facts.input.removed.is_empty() {
        work.push(format!("the removal of {}", listed(&facts.input.removed)));
    }
    work
}
