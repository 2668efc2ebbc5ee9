//! Causes: settings, clocks, load.

use raftlab_observe::metrics::count;
use raftlab_units::format::{duration, float};

use crate::evidence::{DECISIVE, Evidence, STRONG, WEAK};
use crate::facts::replication::Backlog;
use crate::facts::server::Pair;
use crate::facts::{Data, Facts, clocks, network};

/// CPU utilization from which on a server counts as saturated; 1.0 is one core.
const BUSY: f64 = 0.9;

/// Least number of heartbeat intervals in an election timeout. With fewer, a single lost heartbeat can cause an election.
const HEARTBEATS_MIN: u64 = 3;

/// Examines whether the election timeout is too short: elections start although leaders, disks and links are healthy.
pub fn short_timeout(facts: &Facts, evidence: &mut Evidence) {
    if facts.lacks(Data::Timeouts).is_some() {
        return;
    }
    let (election, ratio) = (
        duration(facts.election_us),
        facts.election_us / facts.heartbeat_us,
    );
    let text = format!("the election timeout ({election}) is {ratio} heartbeat intervals");
    if ratio < HEARTBEATS_MIN {
        evidence.pro(STRONG, text);
    } else {
        evidence.contra(STRONG, text);
    }
    let trip_us = network::links(facts)
        .iter()
        .map(|link| link.median_us)
        .max()
        .unwrap_or(0);
    if trip_us * 4 > facts.election_us {
        evidence.pro(
            STRONG,
            format!("the median round trip takes {}", duration(trip_us)),
        );
    }
    let losses = facts.losses().count();
    let text = format!("{losses} unplanned changes of leadership");
    if losses > 1 {
        evidence.pro(STRONG, text)
    } else {
        evidence.contra(WEAK, text)
    }
}

/// Examines whether a server's clock is wrong.
pub fn wrong_clock(facts: &Facts, evidence: &mut Evidence) {
    for server in &facts.servers {
        for error in clocks::errors(server) {
            let (period, way) = (
                facts.period(error.span),
                if error.gained_ms > 0.0 {
                    "ahead"
                } else {
                    "back"
                },
            );
            let how = if error.is_jump {
                format!(
                    "jumped {way} by {}",
                    duration(count(error.gained_ms.abs() * 1e3))
                )
            } else {
                format!(
                    "ran at {:.0} % of its correct speed",
                    (1.0 + error.drift()) * 100.0
                )
            };
            evidence
                .at([server])
                .pro(STRONG, format!("{server}: the clock {how} {period}"));
            if error.is_jump || error.span.us() > facts.election_us {
                evidence.pro(STRONG, "a slow answer to a scrape cannot explain that");
            }
        }
    }
    evidence.otherwise(DECISIVE, "all clocks ran at the correct speed");
}

/// Examines whether the leader is overloaded: it rejects requests, its CPU is saturated, or writes pile up.
pub fn overload(facts: &Facts, evidence: &mut Evidence) {
    // A backlog with `is_overload == Some(false)` points to a slow network instead.
    let backlog = facts
        .backlog
        .as_ref()
        .filter(|backlog| backlog.is_overload != Some(false));
    if let Some(backlog @ Backlog { pending, .. }) = backlog {
        let (wait, period) = (duration(backlog.wait_us), facts.period(backlog.span));
        let text = format!(
            "{pending} writes were pending {period}, each for about {wait}, although disks were fast"
        );
        evidence.pro(backlog_weight(backlog), text);
    }
    for server in &facts.servers {
        let (rejected, dropped) = (
            server.growth(|sample| sample.rejected),
            server.growth(|sample| sample.overflowed),
        );
        let slow = server.growth(|sample| sample.slow_applies);
        let scraped_us = server.pairs().map(|pair| pair.span().us()).sum();
        let cpu =
            server.pairs().filter_map(Pair::cpu_seconds).sum::<f64>() * 1e6 / float(scraped_us);
        let signs = [
            (
                rejected > 0,
                DECISIVE,
                format!("rejected {rejected} requests because too many were pending"),
            ),
            (
                dropped > 0,
                STRONG,
                format!("dropped {dropped} datagrams because its queue was full"),
            ),
            (
                scraped_us > 0 && cpu > BUSY,
                STRONG,
                format!("used {:.0} % of a CPU core on average", cpu * 100.0),
            ),
            (
                slow > 0 && backlog.is_some(),
                WEAK,
                format!("handled {slow} requests slowly (over 100 ms each)"),
            ),
        ];
        for (_, weight, text) in signs.into_iter().filter(|(is_so, ..)| *is_so) {
            evidence
                .at([server])
                .pro(weight, format!("{server} {text}"));
        }
    }
    let most = facts
        .answers()
        .filter_map(|sample| sample.pending)
        .max()
        .unwrap_or(0);
    evidence.otherwise(
        STRONG,
        format!("nothing was rejected or dropped, and at most {most} requests were pending"),
    );
}

/// Returns the weight of a backlog. It decides nothing if it fits both overload and slow links.
pub fn backlog_weight(backlog: &Backlog) -> i32 {
    if backlog.is_overload.is_some() {
        DECISIVE
    } else {
        STRONG
    }
}
