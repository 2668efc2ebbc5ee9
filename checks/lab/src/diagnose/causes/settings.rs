//! Causes: settings, clocks, load.

use raftlab_units::format::{duration, float};

use super::super::argument::Argument;
use super::super::disks::delta;
use super::super::facts::Facts;
use super::super::logs::Kind;
use super::super::weight::{DECISIVE, STRONG, WEAK};

/// CPU utilization from which on a server counts as saturated; 1.0 is one core.
const BUSY: f64 = 0.9;

/// Least number of heartbeat intervals in an election timeout. With fewer, a single lost heartbeat can cause an election.
const HEARTBEATS_MIN: u64 = 3;

/// Collects evidence for and against this cause: the election timeout is too short. Elections start although leaders,
/// disks and links are healthy.
pub fn short_timeout(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    let (election, heartbeat) = (facts.election_us, facts.heartbeat_us);
    let ratio = election / heartbeat.max(1);
    if ratio < HEARTBEATS_MIN {
        argument.pro(
            STRONG,
            format!(
                "the election timeout ({}) is only {ratio} heartbeat intervals ({})",
                duration(election),
                duration(heartbeat)
            ),
        );
    } else {
        argument.contra(
            STRONG,
            format!("the election timeout ({}) is {ratio} heartbeat intervals", duration(election)),
        );
    }
    let trip = facts.links.iter().map(|way| way.median_us).max().unwrap_or(0);
    if trip * 4 > election {
        argument.pro(
            STRONG,
            format!(
                "the median round trip takes {}, and the election timeout is {}",
                duration(trip),
                duration(election)
            ),
        );
    }
    let moved = facts.losses().count();
    if moved > 1 {
        argument.pro(STRONG, format!("{moved} unplanned changes of leadership"));
    } else {
        argument.contra(WEAK, format!("{moved} unplanned changes of leadership"));
    }
    argument
}

/// Collects evidence for and against this cause: a server's clock is wrong.
pub fn wrong_clock(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    for wrong in &facts.clock_errors {
        argument.at(&wrong.server);
        let says = if wrong.is_jump {
            let way = if wrong.off_ms > 0 { "ahead" } else { "back" };
            format!(
                "{}: the clock jumped {way} by {} at {}",
                wrong.server,
                duration(wrong.off_ms.unsigned_abs() * 1000),
                facts.at(wrong.span.until_us)
            )
        } else {
            let percent = (wrong.rate * 100.0).round();
            format!(
                "{}: the clock ran at {percent} % of its correct speed {}",
                wrong.server,
                facts.span_of(wrong.span)
            )
        };
        argument.pro(STRONG, says);
        if wrong.is_jump {
            argument.pro(STRONG, "the jump is too large for a slow scrape to explain it");
        } else if wrong.span.us() > facts.election_us {
            argument.pro(
                STRONG,
                format!(
                    "the clock was wrong for {}, so a slow answer does not explain it",
                    duration(wrong.span.us())
                ),
            );
        }
    }
    if facts.clock_errors.is_empty() {
        let is_said = facts.series.iter().any(|own| own.answers().any(|sample| sample.timers_ms.is_some()));
        if is_said {
            argument.contra(DECISIVE, "all clocks ran at the correct speed");
        } else {
            argument.contra(WEAK, "the servers do not report their clocks");
        }
    }
    argument
}

/// Collects evidence for and against this cause: the leader is overloaded. It rejects requests, or its CPU is
/// saturated.
pub fn overload(facts: &Facts) -> Argument {
    let mut argument = Argument::default();
    for own in &facts.series {
        let grown = |read: fn(&raftlab_observe::Sample) -> Option<u64>| -> u64 {
            own.pairs().filter_map(|(one, next)| delta(read(one), read(next))).sum()
        };
        let (refused, overflowed) = (grown(|sample| sample.rejected), grown(|sample| sample.overflowed));
        if refused > 0 {
            argument.at(&own.server);
            argument.pro(
                DECISIVE,
                format!("{} rejected {refused} requests because too many were pending", own.server),
            );
        }
        if overflowed > 0 {
            argument.at(&own.server);
            argument.pro(
                STRONG,
                format!(
                    "{} dropped {overflowed} datagrams of other servers because its queue was full",
                    own.server
                ),
            );
        }
        if let Some(share) = processor(own).filter(|share| *share > BUSY) {
            argument.at(&own.server);
            argument
                .pro(STRONG, format!("{} used {:.0} % of a CPU core on average", own.server, share * 100.0));
        }
    }
    // A backlog with `is_overload == Some(false)` points to a slow network instead.
    if let Some(backlog) = facts.backlog.as_ref().filter(|backlog| backlog.is_overload != Some(false)) {
        let (pending, wait) = (backlog.pending, duration(backlog.wait_us));
        argument.pro(
            backlog.weight(),
            format!(
                "{pending} writes were pending {}, and each waited about {wait}, although disks were fast and servers connected",
                facts.span_of(backlog.span)
            ),
        );
        for own in &facts.series {
            let slow: u64 =
                own.pairs().filter_map(|(one, next)| delta(one.slow_applies, next.slow_applies)).sum();
            if slow > 0 {
                argument.at(&own.server);
                argument
                    .pro(WEAK, format!("{} handled {slow} requests slowly (over 100 ms each)", own.server));
            }
        }
    }
    for remark in facts.remarks_of(Kind::QueueFull).take(1) {
        argument.at(&remark.server);
        argument.pro(STRONG, format!("{}: {}", remark.place, remark.says));
    }
    if argument.pro.is_empty() {
        let most =
            facts.series.iter().flat_map(|own| own.answers().filter_map(|sample| sample.pending)).max();
        let most = most.unwrap_or(0);
        if facts.system.is_foreign() {
            argument
                .contra(STRONG, format!("writes did not pile up: at most {most} were pending at a server"));
            return argument;
        }
        argument.contra(
            STRONG,
            format!(
                "no sign of overload: no request was rejected, no datagram was dropped, and at most {most} requests \
                 were pending"
            ),
        );
    }
    argument
}

/// Returns the mean CPU utilization of a server over the observed time; 1.0 is one core.
fn processor(own: &super::super::series::Series) -> Option<f64> {
    let used: f64 = own.pairs().filter_map(|(one, next)| Some(next.cpu_seconds? - one.cpu_seconds?)).sum();
    let over: u64 = own.pairs().map(|(one, next)| next.at_us.saturating_sub(one.at_us)).sum();
    (over > 0).then(|| used / (float(over) / 1e6))
}
