//! Slow and stalled disks, found in the scraped fsync latencies and counts.

use raftlab_observe::{Sample, Span};
use raftlab_units::format::duration;

use super::server::{Pair, Server};
use super::{Facts, median, runs};

/// A slow period matters if it lasts at least this many election timeouts, or this many microseconds.
const SLOW_ELECTIONS: u64 = 2;
const SLOW_US: u64 = 2_000_000;

/// Minimum number of slow fsyncs between two scrapes that cannot be dismissed as outliers.
const OUTLIERS: u64 = 5;

/// Number of fast fsyncs that end a slow period, if slow ones are counted.
const RECOVERED: u64 = 10;

/// A disk counts as stalled if no fsync returns for this many election timeouts.
const STALL_ELECTIONS: u64 = 3;

/// Fsyncs of one server's disk.
#[derive(Debug, Default)]
pub struct Disk {
    /// Median of the scraped median fsync latencies, in microseconds.
    pub p50_us: u64,
    /// Highest scraped 99th percentile of the fsync latencies, in microseconds.
    pub p99_us: u64,
    /// Periods in which an fsync took a heartbeat interval or longer.
    pub spikes: Vec<SlowPeriod>,
    /// The spikes that matter: they last two election timeouts, or have an fsync that took at least one.
    pub slow: Vec<SlowPeriod>,
    /// Periods in which no fsync returned, although there was something to write.
    pub stalls: Vec<Span>,
    /// True if the number and total duration of the fsyncs between two scrapes are known.
    pub is_measured: bool,
}

/// A period with slow fsyncs.
#[derive(Clone, Copy, Debug)]
pub struct SlowPeriod {
    pub span: Span,
    /// Latency of the slowest fsync, in microseconds.
    pub fsync_us: u64,
}

impl Disk {
    /// Analyzes the fsyncs of one server.
    pub fn of(facts: &Facts, server: &Server) -> Disk {
        let spikes = spikes(facts, server);
        let matters = |spike: &SlowPeriod| {
            spike.span.us() >= SLOW_US.min(facts.election_us * SLOW_ELECTIONS)
                || spike.fsync_us >= facts.election_us
        };
        let without_fsync =
            |pair: Pair<'_>| pair.one.fsyncs.is_some() && pair.one.fsyncs == pair.next.fsyncs;
        let idle = runs(
            server
                .pairs()
                .map(|pair| without_fsync(pair).then_some(pair)),
        );
        Disk {
            p50_us: median(server.answers().filter_map(|sample| sample.fsync_p50_us)).unwrap_or(0),
            p99_us: server
                .answers()
                .filter_map(|sample| sample.fsync_p99_us)
                .max()
                .unwrap_or(0),
            slow: spikes.iter().copied().filter(matters).collect(),
            spikes,
            stalls: idle
                .iter()
                .filter_map(|idle| stall(facts, server, idle))
                .collect(),
            is_measured: server.pairs().any(|pair| returned(pair).is_some()),
        }
    }

    /// Returns the slowest of the slow periods that overlap `span`.
    pub fn slow_in(&self, span: Span) -> Option<SlowPeriod> {
        self.slow
            .iter()
            .copied()
            .filter(|slow| slow.span.meets(span, 0))
            .max_by_key(|slow| slow.fsync_us)
    }

    /// Returns the slowest of all slow periods.
    pub fn slowest(&self) -> Option<SlowPeriod> {
        self.slow_in(Span::new(0, u64::MAX))
    }

    /// Returns the highest fsync latency in `span`, in microseconds, or 0 if every fsync took less than a heartbeat
    /// interval.
    pub fn worst_in(&self, span: Span) -> u64 {
        let spikes = self.spikes.iter().filter(|spike| spike.span.meets(span, 0));
        spikes.map(|spike| spike.fsync_us).max().unwrap_or(0)
    }

    /// Returns the highest fsync latency of which anything is known, in microseconds.
    pub fn worst_us(&self) -> u64 {
        self.worst_in(Span::new(0, u64::MAX)).max(self.p99_us)
    }

    /// Returns whether the disk was stalled at any time in `span`.
    pub fn stalled_in(&self, span: Span) -> bool {
        self.stalls.iter().any(|stall| stall.meets(span, 0))
    }

    /// Describes how the disk held up its server in `span`, if it was slow or stalled.
    pub fn blocked_in(&self, span: Span) -> Option<String> {
        let slow = self
            .slow_in(span)
            .map(|slow| format!("fsync {}", duration(slow.fsync_us)));
        slow.or_else(|| self.stalled_in(span).then(|| "stalled".into()))
    }
}

/// Returns the largest group of servers whose disks were slow at the same time, each with its period. `periods` selects
/// those that count. Empty unless the group is a majority, and has at least two servers.
pub fn slow_together(
    facts: &Facts,
    periods: fn(&Server) -> &Vec<SlowPeriod>,
) -> Vec<(&Server, SlowPeriod)> {
    let at = |at_us: u64| {
        let covering = |server| {
            Some((
                server,
                *periods(server)
                    .iter()
                    .find(|slow| slow.span.covers(at_us))?,
            ))
        };
        facts
            .servers
            .iter()
            .filter_map(covering)
            .collect::<Vec<_>>()
    };
    // The largest group exists at the start of one of its periods.
    let largest = facts
        .each(periods)
        .map(|(_, slow)| at(slow.span.from_us))
        .max_by_key(Vec::len);
    largest
        .filter(|group| group.len() >= facts.majority().max(2))
        .unwrap_or_default()
}

/// Finds the spikes from the number and total duration of fsyncs between two scrapes.
fn spikes(facts: &Facts, server: &Server) -> Vec<SlowPeriod> {
    let mut spikes: Vec<SlowPeriod> = Vec::new();
    let mut fast = 0;
    for pair in server.pairs() {
        let (count, sum) = returned(pair).unwrap_or_default();
        let outliers = pair.growth(|sample| sample.slow_fsyncs);
        // etcd's times include waiting for a CPU, so a busy server has a few slow fsyncs among many fast ones.
        let is_noisy =
            outliers.is_some_and(|slow| slow < OUTLIERS) && sum * 2 < count * facts.heartbeat_us;
        let limit_us = if is_noisy {
            facts.election_us
        } else {
            facts.heartbeat_us
        };
        let Some(fsync_us) = longest(pair, facts.heartbeat_us).filter(|us| *us >= limit_us) else {
            fast += count;
            continue;
        };
        let continues = std::mem::take(&mut fast) < RECOVERED && outliers.is_some();
        // A pause stretches the fsync that it interrupts. A slow disk shows in other fsyncs, too. Without a count of
        // slow fsyncs, assume the pause.
        let has_woken = server
            .silences
            .iter()
            .any(|silence| pair.span().covers(silence.span.until_us));
        if has_woken && outliers.is_none_or(|slow| slow <= 1) {
            continue;
        }
        // An fsync that returned now started earlier.
        let span = Span::new(pair.one.at_us.saturating_sub(fsync_us), pair.next.at_us);
        match spikes.last_mut() {
            Some(last)
                if continues || span.from_us <= last.span.until_us.saturating_add(fsync_us) =>
            {
                (last.span.until_us, last.fsync_us) = (span.until_us, last.fsync_us.max(fsync_us));
            }
            _ => spikes.push(SlowPeriod { span, fsync_us }),
        }
    }
    spikes
}

/// Returns the number of fsyncs that returned between two scrapes, and their total duration in microseconds.
fn returned(pair: Pair<'_>) -> Option<(u64, u64)> {
    pair.growth(|sample| sample.fsyncs)
        .zip(pair.growth(|sample| sample.fsync_sum_us))
}

/// Returns the latency of the slowest fsync between two scrapes, in microseconds. `None` if none returned.
fn longest(pair: Pair<'_>, heartbeat_us: u64) -> Option<u64> {
    let Some((count, sum)) = returned(pair) else {
        // The p99 is the upper bound of a histogram bucket. The fsync may have taken only half as long.
        return pair.next.fsync_p99_us.filter(|p99| p99 / 2 >= heartbeat_us);
    };
    // The mean hides one slow fsync among many fast ones. The 99th percentile shows it, unless there were too many.
    let p99 = pair
        .next
        .fsync_p99_us
        .filter(|p99| Some(*p99) > pair.one.fsync_p99_us && *p99 <= sum);
    // A log runs one fsync at a time. So if the total exceeds the time between the scrapes, the first fsync was already
    // running for the rest. A paused process proves nothing about its disk: its scrapes are as far apart as its fsync
    // seems to have taken. The uptime is exact; the time between two scrapes also depends on how long the answers took.
    let ran_us = pair
        .growth(|sample| sample.uptime_ms)
        .map_or(0, |ms| ms.saturating_mul(1000));
    let under_way = sum.saturating_sub(pair.span().us().max(ran_us));
    // If at least 1 % of the fsyncs were slow, they make up most of the total: divide it by their number.
    let slow = pair
        .growth(|sample| sample.slow_fsyncs)
        .filter(|slow| slow * 100 >= count);
    let mean = sum.checked_div(count)?;
    [
        Some(mean),
        p99,
        Some(under_way),
        slow.and_then(|slow| sum.checked_div(slow)),
    ]
    .into_iter()
    .max()?
}

/// Returns the period of consecutive scrapes without an fsync, if it was a stall.
fn stall(facts: &Facts, server: &Server, idle: &[Pair<'_>]) -> Option<Span> {
    let span = Span::new(idle.first()?.one.at_us, idle.last()?.next.at_us);
    let waits = |pair: &Pair<'_>| {
        // Require pending writes in the second half of the period: earlier ones may have been synced already.
        pair.next.at_us >= span.middle() && has_work(facts, *pair)
            || pair.next.at_us >= span.from_us + facts.election_us && is_stuck(facts, pair.next)
    };
    let is_long = span.us() >= facts.election_us * STALL_ELECTIONS;
    (is_long && idle.iter().any(waits) && has_hung(server, span)).then_some(span)
}

/// Returns whether a single fsync took the whole period.
///
/// The fsync that returns afterwards must have taken that long; otherwise there was nothing to write. If other fsyncs take
/// about as long, the disk is slow and not stalled.
fn has_hung(server: &Server, span: Span) -> bool {
    let took = |pair| {
        returned(pair)
            .filter(|(count, _)| *count > 0)
            .map(|(_, sum)| sum)
    };
    let first = server
        .pairs()
        .find(|pair| pair.one.at_us >= span.until_us)
        .and_then(took);
    let alike = server
        .pairs()
        .filter_map(took)
        .filter(|took| *took >= span.us() / 2);
    first.is_none_or(|took| took >= span.us() / 5 * 4) && alike.count() <= 1
}

/// Returns whether the server had something to write: it appended entries, it leads and has pending proposals, or a
/// connected leader waits for it to catch up.
fn has_work(facts: &Facts, Pair { one, next }: Pair<'_>) -> bool {
    let leader = facts
        .leader_at(next.at_us)
        .and_then(|leader| leader.at(next.at_us));
    let is_awaited = leader.is_some_and(|leader| {
        let lags = leader
            .peer(&next.server)
            .is_some_and(|peer| peer.lag > Some(0));
        lags && hears(facts, leader, &next.server) && hears(facts, next, &leader.server)
    });
    // HashiCorp's servers refresh their gauges seconds after a write.
    let has_appended = next.last > one.last && facts.system.profile().reports_role;
    has_appended || next.is_leader() && next.pending > Some(0) || is_awaited
}

/// Returns whether a leader hears a majority, but does not commit its entries.
fn is_stuck(facts: &Facts, sample: &Sample) -> bool {
    let peers = sample.peers.as_deref().unwrap_or_default();
    let heard = peers
        .iter()
        .filter(|peer| hears(facts, sample, &peer.server))
        .count();
    sample.is_leader() && sample.last > sample.commit && heard * 2 >= peers.len().max(1)
}

fn hears(facts: &Facts, sample: &Sample, peer: &str) -> bool {
    sample
        .heard_ms(peer)
        .is_some_and(|ms| ms * 1000 < facts.election_us)
}
