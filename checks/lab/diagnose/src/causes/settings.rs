//! Causes: settings, clocks, load.

use raftlab_common::format::{duration, float};
use raftlab_monitoring::metrics::count;

use crate::evidence::{DECISIVE, Evidence, STRONG, WEAK, decisive_if};
use crate::facts::replication::Backlog;
use crate::facts::server::{Pair, ServerFacts};
use crate::facts::{Data, Facts, clocks, network};

/// CPU utilization above which a server counts as saturated; 1.0 is one core.
const BUSY: f64 = 0.9;

/// Least number of heartbeat intervals in an election timeout. With fewer, a single lost heartbeat can cause an election.
const HEARTBEATS_MIN: u64 = 3;

/// Examines whether the election timeout is too short: elections start although leaders, disks and links are healthy.
pub fn short_timeout(facts: &Facts, evidence: &mut Evidence) {
    if facts.lacks(Data::Timeouts).is_some() {
        return;
    }

    let election = duration(facts.election_us);
    let ratio = facts.election_us / facts.heartbeat_us;
    let text = format!("the election timeout ({election}) is {ratio} heartbeat intervals");
    if ratio < HEARTBEATS_MIN {
        evidence.pro(STRONG, text);
    } else {
        evidence.contra(STRONG, text);
    }

    let links = network::links(facts);
    let trip_us = links.iter().map(|link| link.median_us).max().unwrap_or(0);
    // The timeout counts as too short for the network if a round trip takes more than a quarter of it.
    if trip_us * 4 > facts.election_us {
        let text = format!("the median round trip takes {}", duration(trip_us));
        evidence.pro(STRONG, text);
    }

    let losses = facts.losses().count();
    let text = format!("{losses} unplanned changes of leadership");
    if losses > 1 {
        evidence.pro(STRONG, text);
    } else {
        evidence.contra(WEAK, text);
    }
}

/// Examines whether a server's clock is wrong.
pub fn wrong_clock(facts: &Facts, evidence: &mut Evidence) {
    for server in &facts.servers {
        for error in clocks::errors(server) {
            let how = if error.is_jump {
                let direction = if error.gained_ms > 0.0 {
                    "ahead"
                } else {
                    "back"
                };
                let distance = duration(count(error.gained_ms.abs() * 1e3));
                format!("jumped {direction} by {distance}")
            } else {
                let percent = (1.0 + error.drift()) * 100.0;
                format!("ran at {percent:.0} % of its correct speed")
            };

            let text = format!("{server}: the clock {how} {}", facts.period(error.span));
            evidence.at([server]).pro(STRONG, text);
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
    if let Some(backlog) = backlog {
        let pending = backlog.pending;
        let wait = duration(backlog.wait_us);
        let period = facts.period(backlog.span);
        let text = format!(
            "{pending} writes were pending {period}, each for about {wait}, although disks were fast"
        );
        evidence.pro(backlog_weight(backlog), text);
    }

    for server in &facts.servers {
        signs_of_load(server, backlog.is_some(), evidence);
    }

    let most_pending = facts
        .answers()
        .filter_map(|sample| sample.pending)
        .max()
        .unwrap_or(0);
    let text = format!(
        "nothing was rejected or dropped, and at most {most_pending} requests were pending"
    );
    evidence.otherwise(STRONG, text);
}

/// Adds what the counters of one server show about its load.
fn signs_of_load(server: &ServerFacts, has_backlog: bool, evidence: &mut Evidence) {
    let mut add = |weight, text: String| {
        evidence
            .at([server])
            .pro(weight, format!("{server} {text}"));
    };

    let rejected = server.growth(|sample| sample.rejected);
    if rejected > 0 {
        add(
            DECISIVE,
            format!("rejected {rejected} requests because too many were pending"),
        );
    }

    let dropped = server.growth(|sample| sample.overflowed);
    if dropped > 0 {
        add(
            STRONG,
            format!("dropped {dropped} datagrams because its queue was full"),
        );
    }

    let scraped_us = server.pairs().map(|pair| pair.span().us()).sum();
    let cpu_seconds: f64 = server.pairs().filter_map(Pair::cpu_seconds).sum();
    let utilization = cpu_seconds * 1e6 / float(scraped_us);
    if scraped_us > 0 && utilization > BUSY {
        add(
            STRONG,
            format!("used {:.0} % of a CPU core on average", utilization * 100.0),
        );
    }

    let slow = server.growth(|sample| sample.slow_applies);
    if slow > 0 && has_backlog {
        add(
            WEAK,
            format!("handled {slow} requests slowly (over 100 ms each)"),
        );
    }
}

/// Returns the weight of a backlog as evidence. It is not decisive if it fits both overload and slow links.
pub fn backlog_weight(backlog: &Backlog) -> i32 {
    decisive_if(backlog.is_overload.is_some())
}
