//! Changes of leadership, whether they were planned, and healthy leaders that were deposed by a higher term.

use raftlab_observe::roles::{self, Leadership, Observation, Timeline};
use raftlab_observe::{Role, Sample, Span};

use super::Facts;
use super::server::Server;
use crate::input::Terms;

/// A change of leadership, from one leader to the leader of the next higher term.
#[derive(Debug)]
pub struct Change {
    pub from: Leadership,
    pub to: Leadership,
    /// Period without a leader before the new one was elected. Empty if the two leaderships overlap.
    pub gap: Span,
    /// Period in which the reason must lie: from two election timeouts before the old leader was lost until the new one
    /// was elected.
    pub window: Span,
    pub reason: Reason,
}

/// Reason for a change of leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Unplanned: the old leader failed, was isolated, or was deposed.
    Lost,
    /// Leadership transfer: the new leader received `TimeoutNow`.
    Transferred,
    /// The old leader was asked to shut down.
    Stopped,
    /// The old leader was removed from the configuration. The others start an election when their timeouts expire.
    Removed,
}

/// A healthy leader that stepped down because another server had a higher term.
#[derive(Debug)]
pub struct Deposed {
    /// Leadership that ended.
    pub leader: Leadership,
    /// Name of the server with the higher term.
    pub by: String,
    /// Interval from the start of the higher term until the leader stepped down.
    pub span: Span,
    /// Higher term that made the leader step down.
    pub term: u64,
}

/// Returns all leaderships, ordered by start. One ends when its server stops answering, unless it still leads later.
pub fn leaderships(facts: &Facts) -> Vec<Leadership> {
    let timeline = |server: &Server| {
        let changes = server.role_changes.iter();
        let roles = changes
            .clone()
            .map(|change| Observation::Role(change.at_us, change.role, change.term));
        let samples = server
            .answers()
            .filter(|sample| !server.is_silent(sample.at_us));
        // If a server logs a change while it answers no scrapes, its state is unknown again right after it.
        let logged = changes
            .map(|change| change.at_us)
            .filter(|at_us| server.is_silent(*at_us));
        let lost = server
            .silences
            .iter()
            .map(|silence| silence.span.from_us)
            .chain(logged);
        let all = roles
            .chain(samples.map(Observation::Sample))
            .chain(lost.map(Observation::Lost));
        Timeline::new(
            &server.name,
            Span::new(0, facts.span.until_us),
            all.collect(),
        )
    };
    roles::leaderships(&facts.servers.iter().map(timeline).collect::<Vec<_>>())
}

/// Returns the periods without a leader. If no leader was scraped, the other servers show whether there was one.
pub fn leaderless(facts: &Facts) -> Vec<Span> {
    // Logs alone may start after the last election.
    if !facts.leaderships.is_empty() || !facts.has_scrapes() {
        return roles::leaderless(&facts.leaderships, facts.span.until_us);
    }
    let mut times: Vec<u64> = facts.answers().map(|sample| sample.at_us).collect();
    times.sort_unstable();
    // If a system does not report whether a server has a leader, elections without a result show that it has none.
    let has_elections = facts
        .answers()
        .any(|sample| sample.role == Some(Role::Candidate));
    let has_no_leader = has_elections && !facts.system.profile().reports_role;
    // Every server starts as a follower, before it has seen a leader.
    let is_new = |sample: &Sample| sample.leader.is_none() && sample.leader_changes == Some(0);
    let follows =
        |sample: &Sample| sample.role == Some(Role::Follower) && !is_new(sample) && !has_no_leader;
    let is_led = |at_us: u64| {
        facts
            .servers
            .iter()
            .any(|server| server.at(at_us).is_some_and(follows))
    };
    let mut since = times
        .first()
        .is_none_or(|first| !is_led(*first))
        .then_some(facts.span.from_us);
    let mut gaps = Vec::new();
    for at_us in times {
        if !is_led(at_us) {
            since.get_or_insert(at_us);
        } else if let Some(from_us) = since.take() {
            gaps.push(Span::new(from_us, at_us));
        }
    }
    gaps.extend(since.map(|from_us| Span::new(from_us, facts.span.until_us)));
    gaps
}

/// Returns the changes of leadership, ordered by term. Their reasons are found later.
pub fn changes(facts: &Facts) -> Vec<Change> {
    let mut by_term = facts.leaderships.clone();
    by_term.sort_by_key(|leadership| leadership.term);
    // Some logs have only whole seconds.
    let late_us = if facts.input.terms == Terms::Reported {
        0
    } else {
        facts.election_us
    };
    let change = |pair: &[Leadership]| {
        let (from, to) = (pair[0].clone(), pair[1].clone());
        let gap = Span::new(from.span.until_us.min(to.span.from_us), to.span.from_us);
        let window = Span::new(
            gap.from_us.saturating_sub(2 * facts.election_us),
            gap.until_us + late_us,
        );
        Change {
            from,
            to,
            gap,
            window,
            reason: Reason::Lost,
        }
    };
    by_term.windows(2).map(change).collect()
}

/// Returns how a leader was deposed, if it kept running, moved to a higher term, and had a majority until then.
pub fn deposed(facts: &Facts, leader: &Leadership) -> Option<Deposed> {
    let (server, end_us) = (facts.server(&leader.server)?, leader.span.until_us);
    let before = server
        .answers()
        .rfind(|sample| sample.at_us < end_us && sample.is_leader())?;
    let was_healthy =
        !server.is_silent(end_us) && before.quorum_age_us() <= Some(facts.election_us / 2);
    // A leader that steps down after its successor was elected was not deposed: it only learned late.
    let is_late = facts
        .leaderships
        .iter()
        .any(|next| next.term > leader.term && next.span.from_us <= end_us);
    let is_planned = facts
        .changes
        .iter()
        .any(|change| change.reason != Reason::Lost && change.from == *leader);
    if !was_healthy || is_late || is_planned || server.next_answer(end_us)?.term? <= leader.term {
        return None;
    }
    let rival = |other: &Server| {
        let scraped = other
            .answers()
            .filter_map(|sample| Some((sample.at_us, sample.term?, true)));
        let logged = other
            .role_changes
            .iter()
            .map(|change| (change.at_us, change.term, change.role == Role::Candidate));
        let terms = scraped
            .chain(logged)
            .filter(|(at_us, term, _)| *at_us <= end_us && *term > leader.term);
        let raised = terms.clone().filter(|(at_us, _, counts)| {
            *counts && (leader.span.from_us + 1..end_us).contains(at_us)
        });
        let span = Span::new(raised.min()?.0, end_us);
        let term = terms.map(|(_, term, _)| term).max()?;
        Some(Deposed {
            leader: leader.clone(),
            by: other.name.clone(),
            span,
            term,
        })
    };
    facts
        .others(server)
        .filter_map(rival)
        .min_by_key(|deposed| deposed.span.from_us)
}
