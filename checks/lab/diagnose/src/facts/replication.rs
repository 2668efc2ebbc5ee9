//! Followers that lag behind, and writes that wait, found in the commit indexes of several scrapes.

use raftlab_common::format::float;
use raftlab_monitoring::{Role, Sample, Span};

use super::server::{Pair, ServerFacts};
use super::{Facts, runs};

/// A follower counts as lagging if it is behind by this many election timeouts.
pub const LAG_ELECTIONS: u64 = 3;

/// Least number of pending writes, on all servers together, that counts as a backlog.
pub const PENDING_MIN: u64 = 5;

/// With at least this many pending writes, a quarter of `WAIT_HEARTBEATS` already counts as a backlog: many more writes
/// then wait to be proposed.
pub const PENDING_MANY: u64 = 100;

/// Least number of heartbeat intervals that a write waits in a backlog. A follower learns up to one interval late that a
/// write is committed.
pub const WAIT_HEARTBEATS: u64 = 2;

/// Share of a CPU core below which a server counts as idle.
const IDLE: f64 = 0.1;

/// Minimum number of slow applies, as the servers count them, that indicates overload.
const SLOW_APPLIES: u64 = 3;

/// A backlog matters if it lasts this many election timeouts.
const BACKLOG_ELECTIONS: u64 = 3;

/// A period in which a follower had a leader, but lagged behind.
#[derive(Debug)]
pub struct Lag {
    pub span: Span,
    /// Longest time by which its commit index was older than the leader's, in microseconds.
    pub behind_us: u64,
    /// Highest number of entries that it was missing.
    pub entries: u64,
}

/// Writes that waited too long, although nothing but their number explains it.
#[derive(Debug)]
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

/// Returns the periods in which a follower lagged behind.
pub fn lags(facts: &Facts, server: &ServerFacts) -> Vec<Lag> {
    let shortfalls = server.answers().map(|sample| behind(facts, sample));
    runs(shortfalls)
        .iter()
        .filter_map(|run| lag(facts, run))
        .collect()
}

/// Returns the lag that consecutive samples show, if it was long enough to count.
fn lag(facts: &Facts, run: &[Shortfall]) -> Option<Lag> {
    let first = run.first()?.span;
    let last = run.last()?.span;

    // Ignore the first election timeout of a lag: a returning server needs time to catch up.
    let behind_us = run
        .iter()
        .filter(|shortfall| shortfall.span.until_us - first.until_us >= facts.election_us)
        .map(|shortfall| shortfall.span.us())
        .max()?;
    if behind_us < facts.election_us * LAG_ELECTIONS {
        return None;
    }

    Some(Lag {
        span: Span::new(first.from_us, last.until_us),
        behind_us,
        entries: run.iter().map(|shortfall| shortfall.entries).max()?,
    })
}

/// The committed entries that a follower misses in one sample.
struct Shortfall {
    /// Period for which the leader has had the first of them.
    span: Span,
    entries: u64,
}

/// Returns the entries that a follower misses, if there are any.
///
/// Servers are scraped at different times, so comparing their latest indexes does not show a lag. Instead, this looks
/// for entries that the leader had already committed when the follower was scraped.
fn behind(facts: &Facts, sample: &Sample) -> Option<Shortfall> {
    let leader = facts.leader_at(sample.at_us)?;
    if leader.name == sample.server || sample.role != Some(Role::Follower) {
        return None;
    }

    let mut ahead = leader
        .answers()
        .filter(|other| other.at_us <= sample.at_us && other.commit > sample.commit);
    let first = ahead.next()?;
    let last = ahead.next_back().unwrap_or(first);
    Some(Shortfall {
        span: Span::new(first.at_us, sample.at_us),
        entries: last.commit?.saturating_sub(sample.commit?),
    })
}

/// The writes between two scrapes of a leader.
struct Writes {
    span: Span,
    committed: u64,
    pending: u64,
    wait_us: u64,
}

/// Returns the backlog, if writes waited too long at times when no isolation, lag, silence or slow disk explains it.
pub fn backlog(facts: &Facts) -> Option<Backlog> {
    let (mut busy, usual): (Vec<Writes>, Vec<Writes>) = facts
        .servers
        .iter()
        .flat_map(ServerFacts::pairs)
        .filter(|pair| {
            pair.before.is_leader() && pair.after.is_leader() && is_calm(facts, pair.span())
        })
        .map(|pair| Writes::of(facts, pair))
        .partition(|writes| writes.wait_too_long(facts));
    busy.retain(|writes| writes.pending >= PENDING_MIN);

    let span = Span::around(
        busy.iter()
            .flat_map(|writes| [writes.span.from_us, writes.span.until_us]),
    )?;
    if total(&busy, |writes| writes.span.us()) < facts.election_us * BACKLOG_ELECTIONS {
        return None;
    }

    // Tell overload from slow links. Slow applies indicate overload. Otherwise the throughput decides: under overload
    // it is at least the usual one, while slow links lower it.
    let is_overload = if slow_applies(facts, span) >= SLOW_APPLIES {
        Some(true)
    } else if usual.is_empty() {
        None
    } else {
        Some(throughput(&busy) >= throughput(&usual))
    };

    let count = busy.len() as u64;
    Some(Backlog {
        span,
        pending: total(&busy, |writes| writes.pending) / count,
        wait_us: total(&busy, |writes| writes.wait_us) / count,
        is_overload,
    })
}

impl Writes {
    fn of(facts: &Facts, pair: Pair<'_>) -> Writes {
        let span = pair.span();
        let committed = pair.growth(|sample| sample.commit).unwrap_or(0).max(1);
        let pending = facts
            .servers
            .iter()
            .filter_map(|server| server.at(span.until_us)?.pending)
            .sum();
        Writes {
            span,
            committed,
            pending,
            wait_us: pending * span.us() / committed,
        }
    }

    fn wait_too_long(&self, facts: &Facts) -> bool {
        let limit_us = facts.heartbeat_us * WAIT_HEARTBEATS;
        if self.pending >= PENDING_MANY {
            self.wait_us >= limit_us / 4
        } else {
            self.wait_us >= limit_us
        }
    }
}

fn total(intervals: &[Writes], read: fn(&Writes) -> u64) -> u64 {
    intervals.iter().map(read).sum()
}

/// Returns the committed entries per microsecond.
fn throughput(intervals: &[Writes]) -> f64 {
    let committed = total(intervals, |writes| writes.committed);
    let elapsed_us = total(intervals, |writes| writes.span.us());
    float(committed) / float(elapsed_us)
}

/// Returns whether no server was isolated, lagging or silent in a period, and no disk was slow.
fn is_calm(facts: &Facts, span: Span) -> bool {
    !facts.servers.iter().any(|server| {
        server
            .isolations
            .iter()
            .any(|isolation| isolation.span.meets(span, 0))
            || server.lags.iter().any(|lag| lag.span.meets(span, 0))
            || server.silence_in(span).is_some()
            || server.disk.slow_in(span).is_some()
    })
}

/// Counts the requests that were slow in a period, on servers that were not idle.
fn slow_applies(facts: &Facts, span: Span) -> u64 {
    // etcd also counts reads that wait for the network as slow. Those need no CPU, so skip the intervals in which the
    // server was idle.
    let is_working = |pair: &Pair<'_>| {
        let idle_seconds = IDLE * float(pair.span().us()) / 1e6;
        pair.cpu_seconds().is_none_or(|used| used >= idle_seconds)
    };
    facts
        .servers
        .iter()
        .flat_map(ServerFacts::pairs)
        .filter(|pair| span.covers(pair.before.at_us) && is_working(pair))
        .filter_map(|pair| pair.growth(|sample| sample.slow_applies))
        .sum()
}
