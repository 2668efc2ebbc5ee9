//! Healthy leaders that were deposed by a higher term.

use raftlab_observe::roles::Leadership;
use raftlab_observe::{EventLine, Role, Span};

use super::series::Series;

/// A healthy leader that stepped down because another server had a higher term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deposed {
    /// Leadership that ended.
    pub leader: Leadership,
    /// Name of the server with the higher term.
    pub by: String,
    /// Interval from the start of the higher term until the leader stepped down.
    pub span: Span,
    /// Higher term that made the leader step down.
    pub term: u64,
    /// Time since the leader's last contact with a majority, in milliseconds, according to its last sample as leader.
    /// `None` if unknown.
    pub quorum_ms: Option<u64>,
    /// True if pre-vote was enabled at the server with the higher term. `None` if unknown.
    pub pre_vote: Option<bool>,
}

/// Returns the leaders that were deposed by a server with a higher term.
pub fn deposed(
    leaderships: &[Leadership],
    series: &[Series],
    events: &[EventLine],
    election_us: u64,
) -> Vec<Deposed> {
    // A leader that steps down after its successor was elected was not deposed: it only learned late.
    let is_followed = |leader: &&Leadership| {
        leaderships.iter().any(|next| next.term > leader.term && next.span.from_us <= leader.span.until_us)
    };
    let leaders = leaderships.iter().filter(|leader| !is_followed(leader));
    leaders.filter_map(|leader| rival(leader, series, events, election_us)).collect()
}

fn rival(leader: &Leadership, series: &[Series], events: &[EventLine], election_us: u64) -> Option<Deposed> {
    let own = series.iter().find(|own| own.server == leader.server)?;
    let end_us = leader.span.until_us;
    // A leader counts as deposed only if it kept running, moved to a higher term, and had a majority until then.
    let after = own.answers().find(|sample| sample.at_us >= end_us)?;
    let before =
        own.answers().filter(|sample| sample.at_us < end_us && sample.role == Some(Role::Leader)).last()?;
    if after.term? <= leader.term || own.is_silent(end_us) {
        return None;
    }
    let quorum_us = before.quorum_age_us();
    if quorum_us.is_some_and(|age| age > election_us / 2) {
        return None;
    }
    let mut rivals = series.iter().filter(|other| other.server != leader.server).filter_map(|other| {
        let since = raised_since(other, leader, events)?;
        let term = term_at(other, end_us, events);
        Some((since, term, other))
    });
    let (since_us, term, by) = rivals.by_ref().min_by_key(|(since, ..)| *since)?;
    Some(Deposed {
        leader: leader.clone(),
        by: by.server.clone(),
        span: Span { from_us: since_us, until_us: end_us },
        term,
        quorum_ms: quorum_us.map(|us| us / 1000),
        pre_vote: by.answers().last().and_then(|sample| sample.pre_vote),
    })
}

/// Returns the time at which `other` first had a higher term than the leader, during this leadership.
fn raised_since(other: &Series, leader: &Leadership, events: &[EventLine]) -> Option<u64> {
    let within = |at_us: u64| leader.span.from_us < at_us && at_us < leader.span.until_us;
    let of_samples = other
        .answers()
        .filter(|sample| within(sample.at_us) && sample.term > Some(leader.term))
        .map(|sample| sample.at_us);
    let of_events = events.iter().filter(|event| {
        event.event.server == other.server
            && within(event.at_us)
            && event.event.term > leader.term
            && event.role() == Some(Role::Candidate)
    });
    of_samples.chain(of_events.map(|event| event.at_us)).min()
}

fn term_at(other: &Series, at_us: u64, events: &[EventLine]) -> u64 {
    let of_sample =
        other.answers().filter(|sample| sample.at_us <= at_us).filter_map(|sample| sample.term).max();
    let of_event = events
        .iter()
        .filter(|event| event.event.server == other.server && event.at_us <= at_us)
        .map(|event| event.event.term)
        .max();
    of_sample.max(of_event).unwrap_or(0)
}
