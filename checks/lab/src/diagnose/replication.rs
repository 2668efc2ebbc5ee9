//! Followers that lag behind, and writes that wait, found in the commit indexes of several scrapes.

use raftlab_observe::{Role, Sample, Span};
use raftlab_units::format::float;

use super::disks::delta;
use super::series::Series;
use super::weight::{DECISIVE, STRONG};

/// A period in which a follower had contact with the leader, but lagged behind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lag {
    /// Name of the follower.
    pub server: String,
    /// Period in which it lagged behind.
    pub span: Span,
    /// Longest time by which its commit index was older than the leader's, in microseconds.
    pub behind_us: u64,
    /// Highest number of entries that it was missing.
    pub entries: u64,
}

/// Writes that waited too long, although nothing but their number explains it.
#[derive(Clone, Debug, PartialEq)]
pub struct Backlog {
    /// Time from the first such moment to the last.
    pub span: Span,
    /// Mean number of pending writes, on all servers together.
    pub pending: u64,
    /// Mean time that a write waited, in microseconds (Little's law: pending writes by writes per second).
    pub wait_us: u64,
    /// True if there were more writes than before, or entries took long to apply. False if something slowed them down.
    /// `None` if the backlog lasted all the time, so that the usual number of writes is not known.
    pub is_overload: Option<bool>,
}

impl Backlog {
    /// Returns the weight of this evidence. It decides nothing if it fits both overload and slow links.
    pub fn weight(&self) -> i32 {
        if self.is_overload.is_some() { DECISIVE } else { STRONG }
    }
}

/// A follower counts as lagging if it is behind by this many election timeouts.
pub const LAG_ELECTIONS: u64 = 3;

/// Least number of pending writes, on all servers together, that counts as a backlog.
pub const PENDING_MIN: u64 = 5;

/// With at least this many pending writes, a quarter of `WAIT_HEARTBEATS` already counts as a backlog: many more writes
/// then wait to be proposed.
pub const PENDING_MANY: u64 = 100;

/// Share of a CPU core below which a server counts as idle.
const IDLE: f64 = 0.1;

/// Least number of heartbeat intervals that a write waits in a backlog. A follower learns up to one interval late that a
/// write is committed.
pub const WAIT_HEARTBEATS: u64 = 2;

/// Minimum number of slow applies, as the servers count them, that indicates overload.
const SLOW_APPLIES: u64 = 3;

/// A backlog matters if it lasts this many election timeouts.
const BACKLOG_ELECTIONS: u64 = 3;

/// Returns the periods in which followers lagged behind. `leader` returns the leader at a given time.
pub fn lags(series: &[Series], election_us: u64, leader: impl Fn(u64) -> Option<String>) -> Vec<Lag> {
    let mut lags: Vec<Lag> = Vec::new();
    for own in series {
        let (mut is_behind, mut first_us) = (false, 0);
        for sample in own.answers() {
            let leads = leader(sample.at_us).and_then(|leads| series.iter().find(|own| own.server == leads));
            let Some((since_us, entries)) = leads.and_then(|leads| behind(sample, leads)) else {
                is_behind = false;
                continue;
            };
            if !is_behind {
                let span = Span { from_us: since_us, until_us: sample.at_us };
                lags.push(Lag { server: own.server.clone(), span, behind_us: 0, entries: 0 });
                first_us = sample.at_us;
            }
            is_behind = true;
            if let Some(lag) = lags.last_mut() {
                lag.span.until_us = sample.at_us;
                // Ignore the first election timeout of a lag: a returning server needs time to catch up.
                let is_lasting = sample.at_us - first_us >= election_us;
                lag.behind_us = lag.behind_us.max(if is_lasting { sample.at_us - since_us } else { 0 });
                lag.entries = lag.entries.max(entries);
            }
        }
    }
    lags.retain(|lag| lag.behind_us >= election_us * LAG_ELECTIONS);
    lags
}

/// Returns since when the leader has had an entry that the follower misses, and the number of missing entries.
///
/// Servers are scraped at different times, so indexes alone do not show a lag. But what the leader committed before the
/// follower was scraped should be there.
fn behind(sample: &Sample, leader: &Series) -> Option<(u64, u64)> {
    let is_follower = sample.role == Some(Role::Follower) && sample.server != leader.server;
    let mut newer = leader
        .answers()
        .filter(|other| is_follower && other.at_us <= sample.at_us && other.commit > sample.commit);
    let first = newer.next()?;
    let last = newer.last().unwrap_or(first);
    Some((first.at_us, last.commit?.saturating_sub(sample.commit?)))
}

/// Returns the backlog of writes. `is_calm` returns whether there was no other reason to wait in a period.
pub fn backlog(
    series: &[Series],
    heartbeat_us: u64,
    election_us: u64,
    is_calm: impl Fn(Span) -> bool,
) -> Option<Backlog> {
    let (mut span, mut pending, mut waits, mut count) = (None::<Span>, 0, 0, 0);
    // Time and number of writes, with and without a backlog.
    let (mut busy, mut usual) = ((0, 0), (0, 0));
    for (one, next) in series.iter().flat_map(Series::pairs) {
        let own = Span { from_us: one.at_us, until_us: next.at_us };
        let leads = [one, next].iter().all(|sample| sample.role == Some(Role::Leader));
        if !leads || !is_calm(own) {
            continue;
        }
        let waiting: u64 = series.iter().filter_map(|server| server.at(next.at_us)?.pending).sum();
        let written = next.commit.unwrap_or(0).saturating_sub(one.commit.unwrap_or(0)).max(1);
        let wait_us = waiting * own.us() / written;
        let limit_us = heartbeat_us * WAIT_HEARTBEATS / if waiting >= PENDING_MANY { 4 } else { 1 };
        if waiting >= PENDING_MIN && wait_us >= limit_us {
            // The pairs of samples are ordered by server, not by time, so the span may grow at both ends.
            let whole = span.get_or_insert(own);
            whole.from_us = whole.from_us.min(own.from_us);
            whole.until_us = whole.until_us.max(own.until_us);
            (pending, waits, count) = (pending + waiting, waits + wait_us, count + 1);
            busy = (busy.0 + own.us(), busy.1 + written);
        } else if wait_us < limit_us {
            usual = (usual.0 + own.us(), usual.1 + written);
        }
    }
    let span = span.filter(|_| busy.0 >= election_us * BACKLOG_ELECTIONS)?;
    let applied = series.iter().flat_map(Series::pairs).filter(|(one, _)| span.covers(one.at_us));
    // etcd also counts reads that wait for the network as slow, but those need no CPU.
    let applied = applied.filter(|(one, next)| {
        let idle = IDLE * float(next.at_us - one.at_us) / 1e6;
        one.cpu_seconds.zip(next.cpu_seconds).is_none_or(|(before, after)| after - before >= idle)
    });
    let slow: u64 = applied.filter_map(|(one, next)| delta(one.slow_applies, next.slow_applies)).sum();
    let is_overload = if slow >= SLOW_APPLIES {
        Some(true)
    } else {
        (usual.0 > 0).then_some(busy.1 * usual.0 >= usual.1 * busy.0)
    };
    Some(Backlog { span, pending: pending / count, wait_us: waits / count, is_overload })
}
