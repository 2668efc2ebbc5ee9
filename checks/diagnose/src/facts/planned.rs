//! Planned work, which looks like a fault unless it is recognized: transfers, restarts, removals, defragmentation.

use raftlab_observe::{Role, Sample, Span};

use super::leaders::{Change, Reason};
use super::server::{Pair, ServerFacts, SilenceEnd};
use super::troubles::restart_loops;
use super::{Facts, grouped, listed};
use crate::input::logs::log::LogLine;
use crate::names::{CauseName, LogEvent};

/// Maximum time from `TimeoutNow`, the message that transfers leadership, to the start of the election, in
/// microseconds.
const TRANSFER_US: u64 = 500_000;

/// Maximum time from a handover to the end of the old leader's process, in microseconds.
const EXIT_US: u64 = 2_000_000;

/// Time before a handover in which the old leader must have been connected, in microseconds.
const BEFORE_HANDOVER_US: u64 = 3_000_000;

/// Returns the reason for a change of leadership, if an operator asked for it.
pub fn reason(facts: &Facts, change: &Change) -> Option<Reason> {
    let old = facts.server(&change.from.server)?;
    let new = facts.server(&change.to.server)?;
    let after_election = new
        .next_answer(change.gap.until_us)
        .filter(|_| old.name != new.name);

    // A transfer shows in the new leader's events, in its count of `TimeoutNow` messages, or in a log.
    let is_reported = new
        .role_changes
        .iter()
        .any(|role_change| role_change.term == change.to.term && role_change.is_transfer);
    let before_election = new.at(change.gap.from_us.saturating_sub(TRANSFER_US));
    let handovers =
        |sample: Option<&Sample>| sample.and_then(|sample| sample.handovers).unwrap_or(0);
    let is_counted = handovers(after_election) > handovers(before_election);
    let is_logged = facts
        .lines(LogEvent::Transfer)
        .any(|line| change.window.covers(line.at_us()));
    if is_reported || is_counted || is_logged {
        return Some(Reason::Transferred);
    }

    // Look for a removal or a shutdown during the whole leadership. Its recorded end may be too late, because a leader
    // that was stopped logs its next role only when it starts again.
    let tenure = Span::new(change.from.span.from_us, change.window.until_us);
    let happened_to_old = |event: LogEvent| {
        facts
            .lines(event)
            .any(|line| line.at() == Some(&old.name) && tenure.covers(line.at_us()))
    };

    let voters = after_election
        .and_then(|sample| sample.voters.as_deref())
        .unwrap_or_default();
    let is_no_voter = !voters.is_empty() && !voters.contains(&old.name);
    if is_no_voter || happened_to_old(LogEvent::MemberLeft) {
        return Some(Reason::Removed);
    }

    let was_restarted = is_rolling(facts) && old.silence_in(change.window).is_some();
    if happened_to_old(LogEvent::Shutdown) || was_restarted || left_after_handover(facts, change) {
        return Some(Reason::Stopped);
    }

    is_smooth(facts, old, change).then_some(Reason::Transferred)
}

/// Returns whether another server's log shows that a leader, whose own log is missing, was stopped in the regular way.
///
/// The connections of a stopped leader close just after its successor's election. Those of a crashed leader close
/// before the election, and those of a paused or isolated leader time out seconds later.
fn left_after_handover(facts: &Facts, change: &Change) -> bool {
    if !is_hearsay(facts, change) {
        return false;
    }
    let old = &change.from.server;
    let elected_us = change.gap.until_us;

    // A loss of contact from which the old leader came back says nothing about this change.
    let connected_us = facts
        .lines(LogEvent::PeerBack)
        .filter(|line| line.at() == Some(old) && line.at_us() < elected_us)
        .map(LogLine::at_us)
        .max()
        .unwrap_or(0);
    let since_us = elected_us
        .saturating_sub(BEFORE_HANDOVER_US)
        .max(connected_us);
    let around = Span::new(since_us, elected_us + EXIT_US);

    let first_loss = facts
        .lines(CauseName::ServerDown)
        .find(|line| line.at() == Some(old) && around.covers(line.at_us()));
    first_loss
        .is_some_and(|line| line.at_us() >= elected_us && !line.quote.text.contains("timeout"))
}

/// Returns whether only the logs of other servers tell of the old leader.
fn is_hearsay(facts: &Facts, change: &Change) -> bool {
    !facts.has_scrapes() && facts.logs_of(&change.from.server).next().is_none()
}

/// Returns whether a change of leadership is known only because a server found a new leader just after its own restart.
/// In that case, nothing shows how the old leadership ended.
pub fn is_unwitnessed(facts: &Facts, change: &Change) -> bool {
    let elected_us = change.gap.until_us;
    let since_us = elected_us
        .saturating_sub(3 * facts.election_us)
        .max(change.from.span.from_us);
    let before_election = since_us..=elected_us;
    is_hearsay(facts, change)
        && facts
            .lines(LogEvent::Started)
            .any(|line| before_election.contains(&line.at_us()))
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

/// Returns whether several servers restarted, once each, and none is known to have crashed.
fn is_rolling(facts: &Facts) -> bool {
    let silences: Vec<_> = facts.each(|server| &server.silences).collect();
    if silences.len() < 2 || facts.input.is_recorded {
        return false;
    }

    silences.iter().all(|(server, silence)| {
        let restarted_once = silence.end == SilenceEnd::Restarted && server.silences.len() == 1;

        // Metrics cannot tell a crash from a shutdown, but a log can.
        let has_log = facts.logs_of(&server.name).next().is_some();
        let has_stopped = facts
            .lines(LogEvent::Shutdown)
            .any(|line| line.server == server.name);
        let has_crashed = has_log && !has_stopped;

        // A rolling restart takes down one server at a time, while servers that fail together are down at the same
        // time.
        let servers_down = silences
            .iter()
            .filter(|(_, other)| other.span.covers(silence.span.middle()))
            .count();
        restarted_once && !has_crashed && servers_down == 1
    })
}

/// Returns whether the removal that a line complains about was planned. It counts as planned if a log shows the regular
/// removal of that server, or if several servers were removed. It does not if the server was started again afterwards,
/// or if it is the only one and the user named an address that belongs to no member.
pub fn is_removal(facts: &Facts, line: &LogLine) -> bool {
    let lines = &facts.input.lines;
    let about_server = || lines.iter().filter(|other| other.at() == line.at());
    let removal = about_server().find(|other| other.is(LogEvent::MemberLeft));
    let complaint = about_server().find(|other| other.is(CauseName::MemberRemoved));

    let removed_us = removal.or(complaint).map(LogLine::at_us);
    let was_started_again = about_server()
        .any(|other| other.is(LogEvent::Started) && Some(other.at_us()) >= removed_us);
    if was_started_again {
        return false;
    }

    let is_one_of_several = lines.iter().any(|other| {
        other.is(CauseName::MemberRemoved) && other.peer.is_none() && other.at() != line.at()
    });
    let is_missed_by_user = facts
        .input
        .checks
        .as_ref()
        .is_some_and(|checks| checks.strangers.len() == 1);
    (removal.is_some() && !is_missed_by_user) || is_one_of_several
}

/// Describes the planned work, one kind in each line.
pub fn work(facts: &Facts) -> Vec<String> {
    let servers_with = |event: LogEvent| facts.lines(event).filter_map(LogLine::at);
    let mut work: Vec<(&str, &String)> = Vec::new();
    let mut add =
        |kind, servers: Vec<_>| work.extend(servers.into_iter().map(|server| (kind, server)));

    let mut transferred: Vec<&String> = facts
        .changes
        .iter()
        .filter(|change| change.reason == Reason::Transferred)
        .map(|change| &change.from.server)
        .collect();
    if transferred.is_empty() {
        transferred.extend(servers_with(LogEvent::Transfer).next());
    }
    add("a transfer of leadership from", transferred);

    let stopped: Vec<&String> = servers_with(LogEvent::Shutdown).collect();
    if is_rolling(facts) {
        let kind = if stopped.is_empty() {
            "a rolling restart, unless they crashed, of"
        } else {
            "a rolling restart of"
        };
        let restarted = facts
            .each(|server| &server.silences)
            .map(|(server, _)| &server.name);
        add(kind, restarted.chain(stopped).collect());
    } else {
        add("a regular shutdown of", stopped);
    }

    let told_of_removal = facts
        .lines(CauseName::MemberRemoved)
        .filter(|line| is_removal(facts, line))
        .filter_map(LogLine::at);
    let removed = servers_with(LogEvent::MemberLeft)
        .chain(&facts.input.removed)
        .chain(told_of_removal);
    add("the removal of", removed.collect());
    add(
        "a defragmentation of",
        servers_with(LogEvent::Defragmentation).collect(),
    );

    // A restart loop is never planned, although each of its stops is orderly.
    for restart_loop in restart_loops(facts) {
        if restart_loop.is_ongoing {
            work.retain(|(_, server)| *server != restart_loop.server);
        }
    }
    grouped(work.into_iter())
        .into_iter()
        .map(|(kind, servers)| format!("{kind} {}", listed(servers)))
        .collect()
}
