//! Followers that lag behind, and writes that wait, found in the commit indexes of several scrapes.

use raftlab_observe::{Role, Sample, Span};
use raftlab_units::format::float;

use super::server::{Pair, Server};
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
pub fn lags(facts: &Facts, server: &Server) -> Vec<Lag> {
    let lag = |run: Vec<(Span, u64)>| {
        // Ignore the first election timeout of a lag: a returning server needs time to catch up.
        let lasting = run
            .iter()
            .filter(|(span, _)| span.until_us - run[0].0.until_us >= facts.election_us);
        let behind_us = lasting.map(|(span, _)| span.us()).max()?;
        let span = Span::new(run[0].0.from_us, run.last()?.0.until_us);
        let entries = run.iter().map(|(_, entries)| *entries).max()?;
        (behind_us >= facts.election_us * LAG_ELECTIONS).then_some(Lag {
            span,
            behind_us,
            entries,
        })
    };
    runs(server.answers().map(|sample| behind(facts, sample)))
        .into_iter()
        .filter_map(lag)
        .collect()
}

/// Returns for which period the leader has had an entry that a follower misses, and the number of missing entries.
///
/// Servers are scraped at different times, so indexes alone do not show a lag. But what the leader committed before the
/// follower was scraped should be there.
fn behind(facts: &Facts, sample: &Sample) -> Option<(Span, u64)> {
    let leader = facts
        .leader_at(sample.at_us)
        .filter(|leader| leader.name != sample.server)?;
    let leader = Some(leader).filter(|_| sample.role == Some(Role::Follower))?;
    let mut newer = leader
        .answers()
        .filter(|other| other.at_us <= sample.at_us && other.commit > sample.commit);
    let first = newer.next()?;
    let last = newer.next_back().unwrap_or(first);
    Some((
        Span::new(first.at_us, sample.at_us),
        last.commit?.saturating_sub(sample.commit?),
    ))
}

/// The writes between two scrapes of a leader.
struct Writes {
    span: Span,
    committed: u64,
    pending: u64,
    wait_us: u64,
}

/// Returns the backlog of writes while nothing else made them wait.
pub fn backlog(facts: &Facts) -> Option<Backlog> {
    let is_troubled = |server: &Server, span: Span| {
        let isolations = server.isolations.iter().map(|isolation| isolation.span);
        let mut troubles = isolations.chain(server.lags.iter().map(|lag| lag.span));
        troubles.any(|trouble| trouble.meets(span, 0))
            || server.silence_in(span).is_some()
            || server.disk.slow_in(span).is_some()
    };
    let writes = |pair: Pair<'_>| {
        let pending = facts
            .servers
            .iter()
            .filter_map(|server| server.at(pair.next.at_us)?.pending)
            .sum();
        let (span, committed) = (
            pair.span(),
            pair.growth(|sample| sample.commit).unwrap_or(0).max(1),
        );
        Writes {
            span,
            committed,
            pending,
            wait_us: pending * span.us() / committed,
        }
    };
    let pairs = || facts.servers.iter().flat_map(Server::pairs);
    let led = pairs().filter(|pair| pair.one.is_leader() && pair.next.is_leader());
    let calm = led.filter(|pair| {
        !facts
            .servers
            .iter()
            .any(|server| is_troubled(server, pair.span()))
    });
    let (mut busy, usual): (Vec<Writes>, Vec<Writes>) = calm.map(writes).partition(|writes| {
        writes.wait_us
            >= facts.heartbeat_us * WAIT_HEARTBEATS
                / if writes.pending >= PENDING_MANY { 4 } else { 1 }
    });
    busy.retain(|writes| writes.pending >= PENDING_MIN);
    let sum = |all: &[Writes], read: fn(&Writes) -> u64| all.iter().map(read).sum::<u64>();
    let rate = |all: &[Writes]| {
        float(sum(all, |writes| writes.committed)) / float(sum(all, |writes| writes.span.us()))
    };
    let span = Span::around(
        busy.iter()
            .flat_map(|writes| [writes.span.from_us, writes.span.until_us]),
    )?;
    // etcd also counts reads that wait for the network as slow, but those need no CPU.
    let works = |pair: &Pair<'_>| {
        pair.cpu_seconds()
            .is_none_or(|used| used >= IDLE * float(pair.span().us()) / 1e6)
    };
    let working = pairs()
        .filter(|pair| span.covers(pair.one.at_us))
        .filter(works);
    let is_slow = working
        .filter_map(|pair| pair.growth(|sample| sample.slow_applies))
        .sum::<u64>()
        >= SLOW_APPLIES;
    (sum(&busy, |writes| writes.span.us()) >= facts.election_us * BACKLOG_ELECTIONS).then(|| {
        Backlog {
            span,
            pending: sum(&busy, |writes| writes.pending) / busy.len() as u64,
            wait_us: sum(&busy, |writes| writes.wait_us) / busy.len() as u64,
            is_overload: (is_slow || !usual.is_empty())
                .then(|| is_slow || rate(&busy) >= rate(&usual)),
        }
    })
}
