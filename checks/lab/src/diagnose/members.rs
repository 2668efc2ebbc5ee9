//! Contradicting configurations, and leaders that committed at the same time.

use raftlab_observe::roles::Leadership;
use raftlab_observe::{Role, Span};

use super::series::Series;

/// Two servers that committed different voters at the same log index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// Name and voters of one server.
    pub one: (String, Vec<String>),
    /// Name and voters of the other server.
    pub other: (String, Vec<String>),
    /// Index of the configuration in both logs; 0 for the initial one.
    pub index: u64,
    /// Time of the first sample that shows the conflict, in microseconds.
    pub at_us: u64,
    /// True if both sides could form a majority without a common server.
    pub is_disjoint: bool,
}

/// Two leaders that committed entries at the same time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConcurrentLeaders {
    /// Leadership of one leader.
    pub one: Leadership,
    /// Leadership of the other leader, in another term.
    pub other: Leadership,
    /// The period in which both led.
    pub span: Span,
    /// Numbers of entries that `one` and `other` committed while both led.
    pub committed: (u64, u64),
}

/// Returns all pairs of servers with contradicting configurations.
pub fn conflicts(series: &[Series]) -> Vec<Conflict> {
    let mut conflicts = Vec::new();
    for (at, one) in series.iter().enumerate() {
        for other in &series[at + 1..] {
            conflicts.extend(conflict(one, other));
        }
    }
    conflicts
}

/// Returns the first conflict between the configurations of two servers. Only committed ones are compared: an
/// uncommitted one may still be replaced.
fn conflict(one: &Series, other: &Series) -> Option<Conflict> {
    one.answers().find_map(|sample| {
        let beside = other.at(sample.at_us)?;
        let index = sample.config_index.filter(|index| beside.config_index == Some(*index))?;
        let is_committed = sample.commit >= Some(index) && beside.commit >= Some(index);
        let (voters, others) = (sample.voters.as_ref()?, beside.voters.as_ref()?);
        // A joining server does not know any voters yet.
        let is_known = !voters.is_empty() && !others.is_empty();
        (is_committed && is_known && voters != others).then(|| Conflict {
            one: (one.server.clone(), voters.clone()),
            other: (other.server.clone(), others.clone()),
            index,
            at_us: sample.at_us,
            is_disjoint: is_disjoint(voters, others),
        })
    })
}

/// Returns whether a majority of one set and a majority of the other can be disjoint.
fn is_disjoint(one: &[String], other: &[String]) -> bool {
    let all = one.len() + other.iter().filter(|server| !one.contains(server)).count();
    one.len() / 2 + other.len() / 2 + 2 <= all
}

/// Returns all pairs of leaders that committed entries at the same time.
pub fn concurrent_leaders(
    leaderships: &[Leadership],
    series: &[Series],
    election_us: u64,
) -> Vec<ConcurrentLeaders> {
    let mut found = Vec::new();
    for (at, one) in leaderships.iter().enumerate() {
        for other in leaderships[at + 1..].iter().filter(|other| other.server != one.server) {
            let span = Span {
                from_us: one.span.from_us.max(other.span.from_us),
                until_us: one.span.until_us.min(other.span.until_us),
            };
            let committed = (committed(one, span, series), committed(other, span, series));
            if span.us() > election_us && committed.0 > 0 && committed.1 > 0 {
                found.push(ConcurrentLeaders { one: one.clone(), other: other.clone(), span, committed });
            }
        }
    }
    found
}

/// Returns by how much the leader's commitIndex grew in `span` while it led. When it is a follower again, its
/// commitIndex comes from another leader, and does not count.
fn committed(leader: &Leadership, span: Span, series: &[Series]) -> u64 {
    let Some(own) = series.iter().find(|own| own.server == leader.server) else { return 0 };
    let led = own.answers().filter(|sample| {
        (span.from_us..=span.until_us).contains(&sample.at_us)
            && (sample.role, sample.term) == (Some(Role::Leader), Some(leader.term))
    });
    let commits: Vec<u64> = led.filter_map(|sample| sample.commit).collect();
    commits.last().zip(commits.first()).map_or(0, |(last, first)| last.saturating_sub(*first))
}
