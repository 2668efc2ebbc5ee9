//! Slow and stalled disks, found in the scraped fsync latencies and counts.

use raftlab_observe::{Role, Sample, Span};

use super::series::{Series, Silence};

/// Fsyncs of one server's disk.
#[derive(Clone, Debug, PartialEq)]
pub struct Disk {
    /// Name of the server.
    pub server: String,
    /// Median of the scraped median fsync latencies, in microseconds.
    pub p50_us: u64,
    /// Highest scraped 99th percentile of the fsync latencies, in microseconds.
    pub p99_us: u64,
    /// Periods in which an fsync took a heartbeat interval or longer, each with its highest fsync latency in
    /// microseconds.
    pub moments: Vec<(Span, u64)>,
    /// Slow periods that matter, as in `moments`: they last two election timeouts, or have an fsync that took at least one.
    pub slow: Vec<(Span, u64)>,
    /// Periods in which no fsync returned, although there was something to write.
    pub stalls: Vec<Span>,
    /// True if the number and total duration of the fsyncs between two scrapes are known.
    pub is_measured: bool,
}

/// A slow period matters if it lasts at least this many election timeouts.
const SLOW_ELECTIONS: u64 = 2;

/// Minimum number of slow fsyncs between two scrapes of etcd that cannot be dismissed as outliers.
const OUTLIERS: u64 = 5;

/// Number of fast fsyncs that end a slow period of etcd.
const RECOVERED: u64 = 10;

/// A disk counts as stalled if no fsync returns for this many election timeouts.
const STALL_ELECTIONS: u64 = 3;

impl Disk {
    /// Analyzes the fsyncs of one server. `leads` returns the latest sample of the leader at a given time.
    pub fn of<'a>(
        own: &Series,
        heartbeat_us: u64,
        election_us: u64,
        leads: impl Fn(u64) -> Option<&'a Sample>,
    ) -> Disk {
        let mut medians: Vec<u64> = own.answers().filter_map(|sample| sample.fsync_p50_us).collect();
        medians.sort_unstable();
        let moments = slow(own, heartbeat_us, election_us);
        Disk {
            server: own.server.clone(),
            p50_us: medians.get(medians.len() / 2).copied().unwrap_or(0),
            p99_us: own.answers().filter_map(|sample| sample.fsync_p99_us).max().unwrap_or(0),
            slow: moments.iter().copied().filter(|slow| matters(*slow, election_us)).collect(),
            moments,
            stalls: stalls(own, election_us, leads),
            is_measured: own.pairs().any(|(one, next)| returned(one, next).is_some()),
        }
    }

    /// Returns the highest fsync latency, in microseconds, of the slow periods that overlap `span` or are at most
    /// `slack_us` away from it. `None` if there are none.
    pub fn slow_in(&self, span: Span, slack_us: u64) -> Option<u64> {
        self.slow.iter().filter(|(slow, _)| slow.meets(span, slack_us)).map(|(_, took)| *took).max()
    }

    /// Returns the highest fsync latency in `span`, in microseconds, or 0 if every fsync took less than a heartbeat
    /// interval.
    pub fn worst_in(&self, span: Span) -> u64 {
        self.moments.iter().filter(|(slow, _)| slow.meets(span, 0)).map(|(_, took)| *took).max().unwrap_or(0)
    }

    /// Returns whether the disk was stalled at any time in `span`, or at most `slack_us` away from it.
    pub fn stalled_in(&self, span: Span, slack_us: u64) -> bool {
        self.stalls.iter().any(|stall| stall.meets(span, slack_us))
    }

    /// Returns the highest fsync latency of all slow periods, in microseconds, or 0 if there are none.
    pub fn worst_us(&self) -> u64 {
        self.slow.iter().map(|(_, took)| *took).max().unwrap_or(0)
    }
}

/// Returns the largest group of disks that were slow at the same time, each with its slow period and the highest fsync
/// latency in it. `of` selects the slow periods that count.
pub fn together(disks: &[Disk], of: fn(&Disk) -> &[(Span, u64)]) -> Vec<(&Disk, Span, u64)> {
    let at = |at_us: u64| {
        let met = |disk| {
            let mut spans = of(disk).iter();
            let (span, took) = spans.find(|(span, _)| span.from_us <= at_us && at_us <= span.until_us)?;
            Some((disk, *span, *took))
        };
        disks.iter().filter_map(met).collect::<Vec<_>>()
    };
    // The largest group exists at the start of one of its periods.
    let begins = disks.iter().flat_map(|disk| of(disk).iter().map(|(span, _)| span.from_us));
    begins.map(at).max_by_key(Vec::len).unwrap_or_default()
}

/// Returns whether a slow period matters: it is long, or one fsync took an election timeout.
fn matters((span, took): (Span, u64), election_us: u64) -> bool {
    span.us() >= election_us * SLOW_ELECTIONS || took >= election_us
}

/// Finds the slow periods from the number and total duration of fsyncs between two scrapes.
fn slow(own: &Series, heartbeat_us: u64, election_us: u64) -> Vec<(Span, u64)> {
    let mut slow: Vec<(Span, u64)> = Vec::new();
    let mut fast = 0;
    for (one, next) in own.pairs() {
        let (count, sum) = returned(one, next).unwrap_or_default();
        let outliers = delta(one.slow_fsyncs, next.slow_fsyncs);
        // etcd's times include waiting for a CPU, so a busy server has a few slow fsyncs among many fast ones.
        let is_noisy = outliers.is_some_and(|slow| slow < OUTLIERS) && sum * 2 < count * heartbeat_us;
        let limit_us = if is_noisy { election_us } else { heartbeat_us };
        let Some(took) = longest(one, next, heartbeat_us).filter(|took| *took >= limit_us) else {
            fast += count;
            continue;
        };
        let continues = std::mem::take(&mut fast) < RECOVERED && outliers.is_some();
        // A pause stretches the fsync that it interrupts. A slow disk shows in other fsyncs, too. Without a count of
        // slow fsyncs, assume the pause.
        let wakes = |silence: &Silence| (one.at_us..=next.at_us).contains(&silence.span.until_us);
        if outliers.is_none_or(|slow| slow <= 1) && own.silences.iter().any(wakes) {
            continue;
        }
        // An fsync that returned now started earlier.
        let span = Span { from_us: one.at_us.saturating_sub(took), until_us: next.at_us };
        match slow.last_mut() {
            Some((last, slowest)) if continues || span.from_us <= last.until_us.saturating_add(took) => {
                last.until_us = span.until_us;
                *slowest = (*slowest).max(took);
            }
            _ => slow.push((span, took)),
        }
    }
    slow
}

/// Returns the number of fsyncs that returned between two scrapes, and their total duration in microseconds.
fn returned(one: &Sample, next: &Sample) -> Option<(u64, u64)> {
    delta(one.fsyncs, next.fsyncs).zip(delta(one.fsync_sum_us, next.fsync_sum_us))
}

/// Returns the latency of the slowest fsync between two scrapes, in microseconds. `None` if none returned.
fn longest(one: &Sample, next: &Sample, heartbeat_us: u64) -> Option<u64> {
    let Some((count, sum)) = returned(one, next) else {
        // The p99 is the upper bound of a histogram bucket. The fsync may have taken only half as long.
        return next.fsync_p99_us.filter(|p99| p99 / 2 >= heartbeat_us);
    };
    // The mean hides one slow fsync among many fast ones. The 99th percentile shows it, unless there were too many, and an
    // fsync that was already running shows in the total.
    let p99 = next.fsync_p99_us.filter(|p99| Some(*p99) > one.fsync_p99_us && *p99 <= sum);
    let longest = p99.unwrap_or(0).max(under_way(one, next, sum));
    // If at least 1 % of the fsyncs were slow, they make up most of the total: divide it by their number.
    let slowest = delta(one.slow_fsyncs, next.slow_fsyncs).filter(|slow| slow * 100 >= count);
    let longest = longest.max(slowest.and_then(|slow| sum.checked_div(slow)).unwrap_or(0));
    sum.checked_div(count).map(|mean| mean.max(longest))
}

/// Returns the minimum time, in microseconds, that an fsync had already been running at the first of two scrapes.
///
/// A log runs one fsync at a time. So all fsyncs that returned between the scrapes took at most the time between them, plus
/// what the first one had already taken. A paused process proves nothing about its disk: its scrapes are as far apart as its
/// fsync seems to have taken.
fn under_way(one: &Sample, next: &Sample, sum_us: u64) -> u64 {
    let apart = next.at_us.saturating_sub(one.at_us);
    // The uptime is exact. The time between two scrapes also depends on how long the answers took.
    let ran = delta(one.uptime_ms, next.uptime_ms).map_or(0, |ms| ms.saturating_mul(1000));
    sum_us.saturating_sub(apart.max(ran))
}

/// A period in which no fsync returned.
#[derive(Clone, Copy)]
struct Idle<'a> {
    first: &'a Sample,
    last: &'a Sample,
    /// Time of the last sample in this period that shows something to write. `None` if there is none.
    worked_us: Option<u64>,
    /// True if the server led for an election timeout without a commit, although it heard a majority.
    is_stuck: bool,
}

fn stalls<'a>(own: &Series, election_us: u64, leads: impl Fn(u64) -> Option<&'a Sample>) -> Vec<Span> {
    let mut flats: Vec<Idle<'_>> = Vec::new();
    let mut is_flat = false;
    for (one, next) in own.pairs() {
        if one.fsyncs.is_none() || one.fsyncs != next.fsyncs {
            is_flat = false;
            continue;
        }
        if !is_flat {
            flats.push(Idle { first: one, last: next, worked_us: None, is_stuck: false });
        }
        is_flat = true;
        let has_work = has_work(own, one, next, leads(next.at_us), election_us);
        if let Some(flat) = flats.last_mut() {
            flat.last = next;
            let is_late = next.at_us >= flat.first.at_us + election_us;
            flat.is_stuck |= is_late && is_stuck(next, election_us);
            flat.worked_us = if has_work { Some(next.at_us) } else { flat.worked_us };
        }
    }
    let stall = |flat: Idle<'_>| {
        let span = Span { from_us: flat.first.at_us, until_us: flat.last.at_us };
        // Require pending writes in the second half of the period: earlier ones may have been synced already.
        let has_waited =
            flat.is_stuck || flat.worked_us.is_some_and(|at_us| at_us >= span.from_us + span.us() / 2);
        (has_waited && span.us() >= election_us * STALL_ELECTIONS && has_hung(own, span)).then_some(span)
    };
    flats.into_iter().filter_map(stall).collect()
}

/// Returns whether a single fsync took the whole period.
///
/// The fsync that returns afterwards must have taken that long; otherwise there was nothing to write. If other fsyncs take
/// about as long, the disk is slow and not stalled.
fn has_hung(own: &Series, span: Span) -> bool {
    let took =
        |one: &Sample, next: &Sample| returned(one, next).filter(|(count, _)| *count > 0).map(|(_, sum)| sum);
    let first =
        own.pairs().find(|(one, _)| one.at_us >= span.until_us).and_then(|(one, next)| took(one, next));
    let are_alike =
        own.pairs().filter_map(|(one, next)| took(one, next)).filter(|took| *took >= span.us() / 2);
    first.is_none_or(|took| took >= span.us() / 5 * 4) && are_alike.count() <= 1
}

/// Returns whether the server had something to write: it appended entries, it leads and has pending proposals, or a
/// connected leader waits for it to catch up.
fn has_work(own: &Series, one: &Sample, next: &Sample, leads: Option<&Sample>, election_us: u64) -> bool {
    let appended = next.last > one.last;
    let leads_itself = next.role == Some(Role::Leader) && next.pending.is_some_and(|pending| pending > 0);
    let is_fresh = |ms: Option<u64>| ms.is_some_and(|ms| ms * 1000 < election_us);
    let hears =
        leads.and_then(|leader| next.peer(&leader.server)).is_some_and(|peer| is_fresh(peer.heard_ms));
    let is_awaited = leads
        .and_then(|leader| leader.peer(&own.server))
        .is_some_and(|peer| peer.lag.is_some_and(|lag| lag > 0) && is_fresh(peer.heard_ms) && hears);
    appended || leads_itself || is_awaited
}

/// Returns whether a leader hears a majority, but does not commit its entries.
fn is_stuck(sample: &Sample, election_us: u64) -> bool {
    let peers = sample.peers.as_deref().unwrap_or_default();
    let is_fresh = |ms: u64| ms * 1000 < election_us;
    let heard = peers.iter().filter(|peer| peer.heard_ms.is_some_and(is_fresh)).count();
    sample.role == Some(Role::Leader) && sample.last > sample.commit && heard * 2 >= peers.len().max(1)
}

/// Returns the growth of a counter between two samples of one process.
pub fn delta(one: Option<u64>, next: Option<u64>) -> Option<u64> {
    Some(next?.saturating_sub(one?))
}
