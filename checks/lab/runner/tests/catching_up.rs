//! A follower that has been down catches up on a link that has little bandwidth to spare.

use raftlab_common::format::float;

use crate::run;

/// Time for which the follower is down, in seconds.
const DOWN: f64 = 4.0;

/// Returns the seconds that n3 needs to catch up after its restart, or `None` if it needs more than `limit`. The link
/// has `kilobytes` per second, which is `speed` times the load, and a delay in each direction.
fn catches_up(kilobytes: u32, speed: f64, delay_ms: u32, limit: f64) -> Option<f64> {
    let value_bytes = 8 * kilobytes.min(2000);
    let rate = (f64::from(kilobytes * 1000) / speed / f64::from(value_bytes + 60)).floor();
    let script = format!(
        "up 3 --link-bandwidth {kilobytes}KB\nmove-leader n1\n\
         load 16 clients reads 0:1 keys 20 rate {rate} values {value_bytes}B\nwait 1s\n\
         kill n3\nwait {DOWN}s\nlink n1 n3 delay {delay_ms}ms\nstart n3\nwait {}s",
        limit.ceil()
    );
    let record = run(&script).record;
    let started_us = record.changes.last()?.at_us;

    // Even a healthy follower lacks the entries of the last round trip, and of the time between two samples.
    let healthy_lag = rate * (f64::from(2 * delay_ms) / 1000.0 + 0.25);
    let samples = record.monitoring.samples.iter();
    let caught_up = samples
        .filter(|sample| sample.at_us > started_us)
        .find(|sample| {
            sample
                .peer("n3")
                .is_some_and(|n3| float(n3.lag) <= healthy_lag)
        })?;
    Some(raftlab_runner::monitoring::seconds(
        caught_up.at_us - started_us,
    ))
}

fn assert_catches_up(kilobytes: u32, speed: f64, delay_ms: u32) {
    // The leader needs some round trips to find the follower's place in the log, and the speed of the link. The backlog
    // grows meanwhile.
    let start = 2.0 + 20.0 * f64::from(2 * delay_ms) / 1000.0;
    let limit = 2.0 * DOWN / (speed - 1.0) + start;
    let took = catches_up(kilobytes, speed, delay_ms, limit);
    assert!(
        took.is_some_and(|took| took <= limit),
        "{kilobytes} KB/s, {speed} times the load, {delay_ms} ms: {took:?} s of {limit:.1}"
    );
}

#[test]
fn a_distant_follower_catches_up() {
    assert_catches_up(2000, 2.4, 150);
}

#[test]
#[ignore = "slow"]
fn a_follower_catches_up_at_any_distance() {
    for (kilobytes, delay_ms) in [(500, 1), (500, 300), (5000, 50), (2000, 300)] {
        assert_catches_up(kilobytes, 1.5, delay_ms);
    }
}
