//! Changes of leadership, and whether they were planned.

use raftlab_observe::roles::{self, Leadership, Observation, Timeline};
use raftlab_observe::{EventLine, Role, Sample, Span};

use super::input::Input;
use super::series::Series;
use super::systems::System;

/// Maximum time from `TimeoutNow`, the message that transfers leadership, to the start of the election, in
/// microseconds.
const TRANSFER_US: u64 = 500_000;

/// A change of leadership, from one leader to the leader of the next higher term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Leadership of the old leader.
    pub from: Leadership,
    /// Leadership of the new leader.
    pub to: Leadership,
    /// Period without a leader before the new one was elected. Empty if the two leaderships overlap.
    pub gap: Span,
    /// Reason for the change, planned or not.
    pub why: Why,
}

/// Reason for a change of leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Why {
    /// Unplanned: the old leader failed, was isolated, or was deposed.
    Lost,
    /// Leadership transfer: the new leader received `TimeoutNow`.
    Transferred,
    /// The old leader was removed from the configuration. The others start an election when their timeouts expire.
    Removed,
}

impl Change {
    /// Returns whether an operator asked for the change.
    pub fn is_planned(&self) -> bool {
        self.why != Why::Lost
    }
}

/// Returns all leaderships, ordered by start. One ends when its server stops answering, unless it still leads later.
pub fn leaderships(input: &Input, series: &[Series], end_us: u64) -> Vec<Leadership> {
    let timeline = |own: &Series| {
        let events = input.events.iter().filter(|event| event.event.server == own.server);
        let samples = own.answers().filter(|sample| !own.is_silent(sample.at_us)).map(Observation::Sample);
        let silences = own.silences.iter().map(|silence| Observation::Lost(silence.span.from_us));
        // If a server logs an event while it answers no scrapes, its state is unknown again right after the event.
        let heard = events.clone().filter(|event| own.is_silent(event.at_us));
        let lost = heard.map(|event| Observation::Lost(event.at_us));
        let all = events.map(Observation::Event).chain(samples).chain(silences).chain(lost).collect();
        Timeline::new(&own.server, Span { from_us: 0, until_us: end_us }, all)
    };
    roles::leaderships(&series.iter().map(timeline).collect::<Vec<_>>())
}

/// Returns the periods without a leader. If no leader was scraped, the other servers show whether there was one.
pub fn leaderless(leaderships: &[Leadership], series: &[Series], system: System, span: Span) -> Vec<Span> {
    // Logs alone may start after the last election.
    if !leaderships.is_empty() || series.iter().all(|own| own.samples.is_empty()) {
        return roles::leaderless(leaderships, span.until_us);
    }
    let mut times: Vec<u64> = series.iter().flat_map(Series::answers).map(|sample| sample.at_us).collect();
    times.sort_unstable();
    let has_role = |role| series.iter().any(|own| own.was(role, span));
    // hashicorp/raft does not report whether a server has a leader, but elections without a result show that it has none.
    let is_unknown = ![System::Raftlab, System::Etcd].contains(&system);
    let has_no_leader = is_unknown && has_role(Role::Candidate);
    // Every server starts as a follower, before it has seen a leader.
    let is_new = |sample: &Sample| sample.leader.is_none() && sample.leader_changes == Some(0);
    let follows = |sample: &Sample| sample.role == Some(Role::Follower) && !is_new(sample) && !has_no_leader;
    let is_led = |at_us: u64| series.iter().any(|own| own.at(at_us).is_some_and(follows));
    let mut since = times.first().is_none_or(|first| !is_led(*first)).then_some(span.from_us);
    let mut gaps = Vec::new();
    for at_us in times {
        if !is_led(at_us) {
            since.get_or_insert(at_us);
        } else if let Some(from_us) = since.take() {
            gaps.push(Span { from_us, until_us: at_us });
        }
    }
    gaps.extend(since.map(|from_us| Span { from_us, until_us: span.until_us }));
    gaps
}

/// Returns the changes of leadership, ordered by term.
pub fn changes(leaderships: &[Leadership], series: &[Series], events: &[EventLine]) -> Vec<Change> {
    let mut by_term: Vec<&Leadership> = leaderships.iter().collect();
    by_term.sort_by_key(|leadership| leadership.term);
    let pairs = by_term.windows(2).map(|pair| {
        let (from, to) = (pair[0].clone(), pair[1].clone());
        let gap = Span { from_us: from.span.until_us.min(to.span.from_us), until_us: to.span.from_us };
        let is_transfer = |event: &EventLine| {
            (&event.event.server, event.event.term) == (&to.server, to.term) && event.is_transfer()
        };
        let why = if events.iter().any(is_transfer) { Why::Transferred } else { why(&from, &to, series) };
        Change { from, to, gap, why }
    });
    pairs.collect()
}

fn why(from: &Leadership, to: &Leadership, series: &[Series]) -> Why {
    let next = series.iter().find(|own| own.server == to.server && from.server != to.server);
    let Some(next) = next else { return Why::Lost };
    let transfers = |at_us: u64| next.at(at_us).and_then(|sample| sample.handovers).unwrap_or(0);
    let after = next.answers().find(|sample| sample.at_us >= to.span.from_us);
    let before_us = from.span.until_us.min(to.span.from_us).saturating_sub(TRANSFER_US);
    let was_told = after.and_then(|sample| sample.handovers).unwrap_or(0) > transfers(before_us);
    let is_removed = after
        .and_then(|sample| sample.voters.as_ref())
        .is_some_and(|voters| !voters.is_empty() && !voters.contains(&from.server));
    match (was_told, is_removed) {
        (true, _) => Why::Transferred,
        (false, true) => Why::Removed,
        (false, false) => Why::Lost,
    }
}
