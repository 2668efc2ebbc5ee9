//! Changes of leadership, whether they were planned, and healthy leaders that were deposed by a higher term.

use raftlab_monitoring::roles::{self, Leadership, Observation, Timeline};
use raftlab_monitoring::{Role, Sample, Span};

use super::Facts;
use super::server::ServerFacts;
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

/// Returns all leaderships, ordered by start. A leadership ends when its server stops answering, unless the server
/// still leads in the same term when it answers again.
pub fn leaderships(facts: &Facts) -> Vec<Leadership> {
    let timelines: Vec<Timeline> = facts
        .servers
        .iter()
        .map(|server| timeline(server, facts.span.until_us))
        .collect();
    roles::leaderships(&timelines)
}

/// Returns the roles of a server over time, according to its events and its answers.
fn timeline(server: &ServerFacts, end_us: u64) -> Timeline {
    let mut observations = Vec::new();
    for change in &server.role_changes {
        observations.push(Observation::Role(change.at_us, change.role, change.term));
    }
    for sample in server.answers() {
        if !server.is_silent(sample.at_us) {
            observations.push(Observation::Sample(sample));
        }
    }
    for silence in &server.silences {
        observations.push(Observation::Lost(silence.span.from_us));
    }

    // If a server reports a change while it answers no scrapes, its state is unknown again right after it.
    for change in &server.role_changes {
        if server.is_silent(change.at_us) {
            observations.push(Observation::Lost(change.at_us));
        }
    }
    Timeline::new(&server.name, Span::new(0, end_us), observations)
}

/// Returns the periods without a leader. If no leader was scraped, the other servers show whether there was one.
pub fn leaderless(facts: &Facts) -> Vec<Span> {
    if !facts.leaderships.is_empty() {
        return roles::leaderless(&facts.leaderships, facts.span.until_us);
    }

    // If a system does not report whether a server has a leader, elections without a result show that it has none.
    let has_elections = facts
        .answers()
        .any(|sample| sample.role == Some(Role::Candidate));
    let has_no_leader = has_elections && !facts.system.profile().reports_role;
    // Otherwise a follower shows that there is a leader. The exception is a new server, which starts as a follower
    // before it has seen any leader.
    let is_new = |sample: &Sample| sample.leader.is_none() && sample.leader_changes == Some(0);
    let follows =
        |sample: &Sample| sample.role == Some(Role::Follower) && !is_new(sample) && !has_no_leader;
    let has_leader_at = |at_us: u64| {
        facts
            .servers
            .iter()
            .filter_map(|server| server.at(at_us))
            .any(follows)
    };

    // Go through the scrapes in order of time, and collect the periods in which no server followed a leader.
    let mut times: Vec<u64> = facts.answers().map(|sample| sample.at_us).collect();
    times.sort_unstable();
    let starts_with_leader = times.first().is_some_and(|at_us| has_leader_at(*at_us));
    let mut gap_start_us = (!starts_with_leader).then_some(facts.span.from_us);

    let mut gaps = Vec::new();
    for at_us in times {
        if !has_leader_at(at_us) {
            gap_start_us.get_or_insert(at_us);
        } else if let Some(from_us) = gap_start_us.take() {
            gaps.push(Span::new(from_us, at_us));
        }
    }
    if let Some(from_us) = gap_start_us {
        gaps.push(Span::new(from_us, facts.span.until_us));
    }
    gaps
}

/// Returns the changes of leadership, ordered by term. Their reasons are found later.
pub fn changes(facts: &Facts) -> Vec<Change> {
    let mut by_term = facts.leaderships.clone();
    by_term.sort_by_key(|leadership| leadership.term);
    // If the terms are only counted, the time of an election is less certain. So let the window extend past the election.
    let slack_us = if facts.input.terms == Terms::Reported {
        0
    } else {
        facts.election_us
    };

    let mut changes = Vec::new();
    for (from, to) in by_term.iter().zip(by_term.iter().skip(1)) {
        let elected_us = to.span.from_us;
        let lost_us = from.span.until_us.min(elected_us);
        let earliest_reason_us = lost_us.saturating_sub(2 * facts.election_us);
        changes.push(Change {
            from: from.clone(),
            to: to.clone(),
            gap: Span::new(lost_us, elected_us),
            window: Span::new(earliest_reason_us, elected_us + slack_us),
            reason: Reason::Lost,
        });
    }
    changes
}

/// Returns how a leader was deposed, if it kept running, moved to a higher term, and had a majority until then.
pub fn deposed(facts: &Facts, leadership: &Leadership) -> Option<Deposed> {
    let leader = facts.server(&leadership.server)?;
    let end_us = leadership.span.until_us;
    let before = leader
        .answers()
        .rfind(|sample| sample.at_us < end_us && sample.is_leader())?;
    let was_healthy =
        !leader.is_silent(end_us) && before.quorum_age_us() <= Some(facts.election_us / 2);
    let has_higher_term = leader.next_answer(end_us)?.term? > leadership.term;

    // A leader that steps down after its successor was elected was not deposed: it only learned late.
    let is_late = facts
        .leaderships
        .iter()
        .any(|next| next.term > leadership.term && next.span.from_us <= end_us);
    let is_planned = facts
        .changes
        .iter()
        .any(|change| change.reason != Reason::Lost && change.from == *leadership);
    if !was_healthy || !has_higher_term || is_late || is_planned {
        return None;
    }

    // Blame the rival that had a higher term first, because the others got that term from it.
    facts
        .others(leader)
        .filter_map(|rival| deposed_by(rival, leadership))
        .min_by_key(|deposed| deposed.span.from_us)
}

/// Returns how a rival deposed a leader, if it reached a higher term during that leadership.
fn deposed_by(rival: &ServerFacts, leadership: &Leadership) -> Option<Deposed> {
    let end_us = leadership.span.until_us;
    let is_ahead = |at_us: u64, term: u64| at_us <= end_us && term > leadership.term;
    let samples = rival
        .answers()
        .filter(|sample| sample.term.is_some_and(|term| is_ahead(sample.at_us, term)));
    let changes = rival
        .role_changes
        .iter()
        .filter(|change| is_ahead(change.at_us, change.term));

    // Only a candidate raises its own term. Other roles take it from a peer.
    let candidacies = changes
        .clone()
        .filter(|change| change.role == Role::Candidate);
    let raised_us = samples
        .clone()
        .map(|sample| sample.at_us)
        .chain(candidacies.map(|change| change.at_us))
        .filter(|at_us| leadership.span.from_us < *at_us && *at_us < end_us)
        .min()?;
    let term = samples
        .filter_map(|sample| sample.term)
        .chain(changes.map(|change| change.term))
        .max()?;

    Some(Deposed {
        leader: leadership.clone(),
        by: rival.name.clone(),
        span: Span::new(raised_us, end_us),
        term,
    })
}
