//! Planned work, which looks like a fault unless it is recognized: transfers, restarts, removals, defragmentation.

use raftlab_observe::{Role, Span};

use super::leaders::{Change, Reason};
use super::server::{Pair, Server, SilenceEnd};
use super::troubles::restart_loops;
use super::{Facts, grouped, listed};
use crate::input::logs::log::LogLine;

/// Maximum time from `TimeoutNow`, the message that transfers leadership, to the start of the election, in
/// microseconds.
const TRANSFER_US: u64 = 500_000;

/// Maximum time from a handover to the end of the old leader's process, in microseconds.
const EXIT_US: u64 = 2_000_000;

/// Time before a handover in which the old leader must have been connected, in microseconds.
const BEFORE_HANDOVER_US: u64 = 3_000_000;

/// Returns the reason for a change of leadership, if an operator asked for it.
pub fn reason(
    facts: &Facts,
    change @ Change {
        from,
        to,
        gap,
        window,
        ..
    }: &Change,
) -> Option<Reason> {
    let (old, next) = (facts.server(&from.server)?, facts.server(&to.server)?);
    let after = next
        .next_answer(gap.until_us)
        .filter(|_| from.server != to.server);
    let before = next
        .at(gap.from_us.saturating_sub(TRANSFER_US))
        .and_then(|sample| sample.handovers);
    let is_asked = next
        .role_changes
        .iter()
        .any(|change| change.term == to.term && change.is_transfer)
        || after.and_then(|after| after.handovers) > before.or(Some(0))
        || facts
            .lines("transfer")
            .any(|line| window.covers(line.at_us()));
    // The log of a leader that was stopped shows its next role only when it starts again.
    let led = Span::new(from.span.from_us, window.until_us);
    let is_logged = |topic| {
        facts
            .lines(topic)
            .any(|line| line.at() == Some(&old.name) && led.covers(line.at_us()))
    };
    let is_rolled = is_rolling(facts) && old.silence_in(*window).is_some();
    let voters = after
        .and_then(|after| after.voters.as_ref())
        .filter(|voters| !voters.is_empty());
    let reasons = [
        (is_asked, Reason::Transferred),
        (
            voters.is_some_and(|voters| !voters.contains(&old.name)) || is_logged("member-left"),
            Reason::Removed,
        ),
        (
            is_logged("shutdown") || is_rolled || left_after_handover(facts, change),
            Reason::Stopped,
        ),
        (is_smooth(facts, old, change), Reason::Transferred),
    ];
    reasons
        .into_iter()
        .find(|(applies, _)| *applies)
        .map(|(_, reason)| reason)
}

/// Returns whether another server's log shows that a leader, whose own log is missing, was stopped in the regular way.
///
/// Its connections then close just after the election. Those of a crashed leader close before it, and those of a paused
/// or isolated one time out seconds later.
fn left_after_handover(facts: &Facts, change: &Change) -> bool {
    let old = &change.from.server;
    if !is_hearsay(facts, change) {
        return false;
    }

    let elected_us = change.gap.until_us;
    let returns = facts
        .lines("peer-back")
        .filter(|line| line.at() == Some(old))
        .map(LogLine::at_us);
    let connected_us = returns
        .filter(|at_us| *at_us < elected_us)
        .max()
        .unwrap_or(0);
    let around = elected_us
        .saturating_sub(BEFORE_HANDOVER_US)
        .max(connected_us)..=elected_us + EXIT_US;
    let mut losses = facts
        .lines("server-down")
        .filter(|line| line.at() == Some(old));
    let first = losses.find(|line| around.contains(&line.at_us()));
    first.is_some_and(|line| line.at_us() >= elected_us && !line.quote.text.contains("timeout"))
}

/// Returns whether only the logs of other servers tell of the old leader.
fn is_hearsay(facts: &Facts, change: &Change) -> bool {
    !facts.has_scrapes()
        && facts
            .input
            .logs
            .iter()
            .all(|log| log.server != change.from.server)
}

/// Returns whether a server has only found a new leader after its own restart. Then nothing shows how the old one ended.
pub fn is_unwitnessed(facts: &Facts, change: &Change) -> bool {
    let elected_us = change.gap.until_us;
    let before = elected_us
        .saturating_sub(3 * facts.election_us)
        .max(change.from.span.from_us)..=elected_us;
    is_hearsay(facts, change)
        && facts
            .lines("started")
            .any(|line| before.contains(&line.at_us()))
}

/// Returns whether leadership moved once without any sign of a fault, in a system whose metrics do not count transfers.
///
/// An election needs an election timeout without heartbeats. Scrapes that are close enough show whatever held them back.
fn is_smooth(facts: &Facts, old: &Server, change: &Change) -> bool {
    let is_quiet = |server: &Server| {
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
    let is_counted = facts.answers().any(|sample| sample.handovers.is_some());
    let is_only = facts.changes.len() == 1 && change.to.term == change.from.term + 1;
    !is_counted && is_only && is_watched && follows && facts.servers.iter().all(is_quiet)
}

/// Returns whether several servers restarted, once each, and none is known to have crashed.
fn is_rolling(facts: &Facts) -> bool {
    let all: Vec<_> = facts.each(|server| &server.silences).collect();
    let are_restarts = all
        .iter()
        .all(|(one, down)| down.end == SilenceEnd::Restarted && one.silences.len() == 1);
    // Metrics cannot tell a crash from a shutdown, but a log can.
    let has_log = |server: &Server| facts.input.logs.iter().any(|log| log.server == server.name);
    let has_stopped = |server: &Server| {
        facts
            .lines("shutdown")
            .any(|line| line.server == server.name)
    };
    let has_crashed = all
        .iter()
        .any(|(server, _)| has_log(server) && !has_stopped(server));
    // Servers that fail together are down at the same time.
    let is_alone = |span: Span| {
        all.iter()
            .filter(|(_, other)| other.span.covers(span.middle()))
            .count()
            == 1
    };
    let are_in_turn = all.iter().all(|(_, down)| is_alone(down.span));
    all.len() > 1 && are_restarts && are_in_turn && !has_crashed && !facts.input.is_recorded
}

/// Returns whether the removal that a line reports was planned: a log shows who was removed, or several servers were, and
/// the server was not started again. A single removal counts as unplanned if the user named that server's address.
pub fn is_removal(facts: &Facts, line: &LogLine) -> bool {
    let all = |topic| {
        facts
            .input
            .lines
            .iter()
            .filter(move |other| other.is(topic))
    };
    let removal = all("member-left").find(|left| left.at() == line.at());
    let since_us = removal
        .or(all("member-removed").find(|own| own.at() == line.at()))
        .map(LogLine::at_us);
    let is_back =
        all("started").any(|start| start.at() == line.at() && Some(start.at_us()) >= since_us);
    let is_one_of_several =
        all("member-removed").any(|other| other.peer.is_none() && other.at() != line.at());
    let is_asked_for = facts
        .input
        .checks
        .as_ref()
        .is_some_and(|checks| checks.strangers.len() == 1);
    (removal.is_some() && !is_asked_for || is_one_of_several) && !is_back
}

/// Describes the planned work, one kind in each line.
pub fn work(facts: &Facts) -> Vec<String> {
    let servers = |topic| facts.lines(topic).filter_map(LogLine::at);
    let moved = facts
        .changes
        .iter()
        .filter(|change| change.reason == Reason::Transferred);
    let mut moved: Vec<&String> = moved.map(|change| &change.from.server).collect();
    moved.extend(servers("transfer").next().filter(|_| moved.is_empty()));
    let is_rolling = is_rolling(facts);
    let is_logged = servers("shutdown").next().is_some();
    let rolled = facts
        .each(|server| &server.silences)
        .map(|(server, _)| &server.name)
        .chain(servers("shutdown"));
    let rolled = rolled.filter(|_| is_rolling).collect();
    let stopped = facts
        .lines("member-removed")
        .filter(|line| is_removal(facts, line))
        .filter_map(LogLine::at);
    let kinds = [
        ("a transfer of leadership from", moved),
        (
            if is_logged {
                "a rolling restart of"
            } else {
                "a rolling restart, unless they crashed, of"
            },
            rolled,
        ),
        (
            "a regular shutdown of",
            servers("shutdown").filter(|_| !is_rolling).collect(),
        ),
        (
            "the removal of",
            servers("member-left")
                .chain(&facts.input.removed)
                .chain(stopped)
                .collect(),
        ),
        ("a defragmentation of", servers("defragmentation").collect()),
    ];
    let all = kinds
        .into_iter()
        .flat_map(|(kind, all)| all.into_iter().map(move |server| (kind, server)));

    // Nobody plans a restart loop, although each of its stops is orderly.
    let loops = restart_loops(facts);
    let all = all.filter(|(_, server)| {
        !loops
            .iter()
            .any(|found| found.is_ongoing && found.server == *server)
    });
    grouped(all)
        .into_iter()
        .map(|(kind, servers)| format!("{kind} {}", listed(servers)))
        .collect()
}
