//! Slow and stalled disks, found in the scraped fsync latencies and counts.

use raftlab_common::format::duration;
use raftlab_monitoring::{Sample, Span};

use super::server::{Pair, ServerFacts};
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

/// The fsyncs that returned between two scrapes.
#[derive(Clone, Copy, Default)]
struct Fsyncs {
    count: u64,
    total_us: u64,
}

impl Disk {
    /// Analyzes the fsyncs of one server.
    pub fn of(facts: &Facts, server: &ServerFacts) -> Disk {
        let spikes = spikes(facts, server);
        let matters = |spike: &SlowPeriod| {
            spike.span.us() >= SLOW_US.min(facts.election_us * SLOW_ELECTIONS)
                || spike.fsync_us >= facts.election_us
        };
        let slow = spikes.iter().copied().filter(matters).collect();

        let is_idle = |pair: Pair<'_>| {
            pair.before.fsyncs.is_some() && pair.before.fsyncs == pair.after.fsyncs
        };
        let idle_runs = runs(server.pairs().map(|pair| is_idle(pair).then_some(pair)));
        let stalls = idle_runs
            .iter()
            .filter_map(|idle| stall(facts, server, idle))
            .collect();

        let medians = server.answers().filter_map(|sample| sample.fsync_p50_us);
        let tails = server.answers().filter_map(|sample| sample.fsync_p99_us);
        Disk {
            p50_us: median(medians).unwrap_or(0),
            p99_us: tails.max().unwrap_or(0),
            spikes,
            slow,
            stalls,
            is_measured: server.pairs().any(|pair| completed_fsyncs(pair).is_some()),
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

    /// Returns whether the disk was stalled at a time, in microseconds.
    pub fn is_stalled_at(&self, at_us: u64) -> bool {
        self.stalls.iter().any(|stall| stall.covers(at_us))
    }

    /// Describes how the disk held up its server in `span`, if it was slow or stalled.
    pub fn blocked_in(&self, span: Span) -> Option<String> {
        match self.slow_in(span) {
            Some(slow) => Some(format!("fsync {}", duration(slow.fsync_us))),
            None if self.stalled_in(span) => Some("stalled".into()),
            None => None,
        }
    }
}

/// Returns the largest group of servers whose disks were slow at the same time, each with its slow period. `periods`
/// selects which of a server's periods are considered. The result is empty unless the group is a majority and has at
/// least two servers.
pub fn slow_together(
    facts: &Facts,
    periods: fn(&ServerFacts) -> &Vec<SlowPeriod>,
) -> Vec<(&ServerFacts, SlowPeriod)> {
    let slow_at = |at_us: u64| {
        let mut group = Vec::new();
        for server in &facts.servers {
            if let Some(slow) = periods(server).iter().find(|slow| slow.span.covers(at_us)) {
                group.push((server, *slow));
            }
        }
        group
    };

    // A group can only grow when a period starts, so it is enough to look at those moments.
    let largest = facts
        .each(periods)
        .map(|(_, slow)| slow_at(slow.span.from_us))
        .max_by_key(Vec::len);
    largest
        .filter(|group| group.len() >= facts.majority().max(2))
        .unwrap_or_default()
}

/// Finds the periods in which an fsync took a heartbeat interval or longer, from the number and total duration of the
/// fsyncs between two scrapes.
fn spikes(facts: &Facts, server: &ServerFacts) -> Vec<SlowPeriod> {
    let mut spikes: Vec<SlowPeriod> = Vec::new();
    let mut fast_in_a_row = 0;
    for pair in server.pairs() {
        let Fsyncs { count, total_us } = completed_fsyncs(pair).unwrap_or_default();
        let slow_count = pair.growth(|sample| sample.slow_fsyncs);

        // etcd's times include waiting for a CPU, so a busy server has a few slow fsyncs among many fast ones. If only
        // a few were slow and the mean is below half a heartbeat interval, an fsync must take a whole election timeout
        // to count.
        let is_noisy = slow_count.is_some_and(|slow| slow < OUTLIERS)
            && total_us * 2 < count * facts.heartbeat_us;
        let limit_us = if is_noisy {
            facts.election_us
        } else {
            facts.heartbeat_us
        };
        let Some(fsync_us) =
            longest_fsync_us(pair, facts.heartbeat_us).filter(|us| *us >= limit_us)
        else {
            fast_in_a_row += count;
            continue;
        };
        let is_still_slow = fast_in_a_row < RECOVERED && slow_count.is_some();
        fast_in_a_row = 0;

        // A pause of the process stretches the one fsync that it interrupts, while a slow disk delays others too. So if
        // the server has just come back from a silence, ignore the spike unless several fsyncs are known to have been
        // slow.
        let has_woken = server
            .silences
            .iter()
            .any(|silence| pair.span().covers(silence.span.until_us));
        if has_woken && slow_count.is_none_or(|slow| slow <= 1) {
            continue;
        }

        // The fsync may have started before the first of the two scrapes, so the period is extended back by its
        // duration.
        let span = Span::new(pair.before.at_us.saturating_sub(fsync_us), pair.after.at_us);
        if let Some(last) = spikes.last_mut()
            && (is_still_slow || span.from_us <= last.span.until_us.saturating_add(fsync_us))
        {
            last.span.until_us = span.until_us;
            last.fsync_us = last.fsync_us.max(fsync_us);
        } else {
            spikes.push(SlowPeriod { span, fsync_us });
        }
    }
    spikes
}

/// Returns the fsyncs that returned between two scrapes, if both have the counters.
fn completed_fsyncs(pair: Pair<'_>) -> Option<Fsyncs> {
    Some(Fsyncs {
        count: pair.growth(|sample| sample.fsyncs)?,
        total_us: pair.growth(|sample| sample.fsync_sum_us)?,
    })
}

/// Estimates the latency of the slowest fsync between two scrapes, in microseconds. `None` if none returned.
fn longest_fsync_us(pair: Pair<'_>, heartbeat_us: u64) -> Option<u64> {
    let Some(Fsyncs { count, total_us }) = completed_fsyncs(pair) else {
        // Without the counters, fall back on the 99th percentile. It is the upper bound of a histogram bucket, and the
        // fsync may have taken only half as long, so it counts only if that half is still slow.
        return pair
            .after
            .fsync_p99_us
            .filter(|p99| p99 / 2 >= heartbeat_us);
    };
    let mut longest_us = total_us.checked_div(count)?;

    // The mean hides one slow fsync among many fast ones. A rise of the 99th percentile reveals it, unless there were
    // too many fast ones.
    if let Some(p99_us) = pair.after.fsync_p99_us
        && Some(p99_us) > pair.before.fsync_p99_us
        && p99_us <= total_us
    {
        longest_us = longest_us.max(p99_us);
    }

    // A server runs one fsync at a time. So if their total exceeds the time between the scrapes, the first fsync must
    // have been running for the excess before the first scrape. A paused process has no such excess, because its
    // scrapes are as far apart as its fsync seems to have taken. The uptime gives the elapsed time exactly, while the
    // time between two scrapes also depends on how long the answers took.
    let uptime_ms = pair.growth(|sample| sample.uptime_ms).unwrap_or(0);
    let elapsed_us = pair.span().us().max(uptime_ms.saturating_mul(1000));
    longest_us = longest_us.max(total_us.saturating_sub(elapsed_us));

    // If at least 1 % of the fsyncs were slow, they make up most of the total: divide it by their number.
    if let Some(slow_count) = pair.growth(|sample| sample.slow_fsyncs)
        && slow_count * 100 >= count
    {
        longest_us = longest_us.max(total_us / slow_count);
    }
    Some(longest_us)
}

/// Returns the period that `idle` covers, if the disk was stalled in it. `idle` has consecutive pairs of scrapes
/// between which no fsync returned.
fn stall(facts: &Facts, server: &ServerFacts, idle: &[Pair<'_>]) -> Option<Span> {
    let span = Span::new(idle.first()?.before.at_us, idle.last()?.after.at_us);
    let waits_for_disk = |pair: &Pair<'_>| {
        // Require pending writes in the second half of the period: earlier ones may have been synced already.
        (pair.after.at_us >= span.middle() && has_work(facts, *pair))
            || (pair.after.at_us >= span.from_us + facts.election_us && is_stuck(facts, pair.after))
    };
    let is_long = span.us() >= facts.election_us * STALL_ELECTIONS;
    (is_long && idle.iter().any(waits_for_disk) && has_hung(server, span)).then_some(span)
}

/// Returns whether a single fsync took the whole period.
///
/// The fsync that returns afterwards must have taken that long; otherwise there was nothing to write. If other fsyncs take
/// about as long, the disk is slow and not stalled.
fn has_hung(server: &ServerFacts, span: Span) -> bool {
    let total_us = |pair| {
        let fsyncs = completed_fsyncs(pair)?;
        (fsyncs.count > 0).then_some(fsyncs.total_us)
    };

    let next_pair = server
        .pairs()
        .find(|pair| pair.before.at_us >= span.until_us);
    // Four fifths of the period count as all of it.
    let took_whole_period = next_pair
        .and_then(total_us)
        .is_none_or(|took_us| took_us >= span.us() / 5 * 4);
    let long_fsyncs = server
        .pairs()
        .filter_map(total_us)
        .filter(|took_us| *took_us >= span.us() / 2);
    took_whole_period && long_fsyncs.count() <= 1
}

/// Returns whether the server had something to write: it appended entries, it leads and has pending proposals, or a
/// connected leader waits for it to catch up.
fn has_work(facts: &Facts, Pair { before, after }: Pair<'_>) -> bool {
    // Servers with hashicorp/raft refresh their gauges only seconds after a write, so a higher last index proves nothing there.
    // They are the systems whose metrics do not report a role.
    let has_appended = after.last > before.last && facts.system.profile().reports_role;
    let has_proposals = after.is_leader() && after.pending > Some(0);
    if has_appended || has_proposals {
        return true;
    }

    let leader = facts.leader_at(after.at_us);
    let Some(leader_sample) = leader.and_then(|leader| leader.at(after.at_us)) else {
        return false;
    };
    let lags = leader_sample
        .peer(&after.server)
        .is_some_and(|peer| peer.lag > Some(0));
    lags && hears(facts, leader_sample, &after.server) && hears(facts, after, &leader_sample.server)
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
