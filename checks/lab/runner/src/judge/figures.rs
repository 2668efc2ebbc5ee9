//! Figures of the clients' load.

use serde::Serialize;

use super::phases::Requests;
use super::timeline::waits;
use crate::monitoring::{Second, Span, joined};
use crate::record::Record;

/// Figures of the clients' load.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Clients {
    /// Number of seconds with load.
    pub seconds: usize,
    /// Number of successful operations.
    pub done: u64,
    /// Number of failed operations.
    pub failed: u64,
    /// Number of operations with an unknown outcome.
    pub unknown: u64,
    /// Median latency of all successful operations, in microseconds.
    pub p50_us: Option<u64>,
    /// 99th percentile of the latency of all successful operations, in microseconds.
    pub p99_us: Option<u64>,
    /// Longest time for which clients of a load have waited without any success, in microseconds.
    pub longest_pause_us: Option<u64>,
}

impl Clients {
    pub(super) fn of(record: &Record) -> Clients {
        let load = &record.monitoring.load;
        let sum = |read: fn(&Second) -> u64| load.iter().map(read).sum();

        let requests = Requests::of(record, Span::new(record.start_us, record.end_us));

        Clients {
            seconds: load.len(),
            done: sum(|second| second.done),
            failed: sum(|second| second.failed),
            unknown: sum(|second| second.unknown),
            p50_us: requests.p50_us,
            p99_us: requests.p99_us,
            longest_pause_us: longest_pause_us(record),
        }
    }
}

/// Returns the longest time between two successful operations in which clients of a load were trying. A time in which they sent
/// nothing, because of their rate or because no load was running, does not count.
fn longest_pause_us(record: &Record) -> Option<u64> {
    let done = record
        .history
        .iter()
        .filter(|operation| operation.is_done());
    let successes = joined(
        done.filter_map(|operation| operation.end_us).map(Span::at),
        0,
    );
    let of_loads = record
        .history
        .iter()
        .filter(|operation| !record.request_names.contains_key(&operation.client));
    let run = Span::new(record.start_us, record.stopping_us());
    waits(record, of_loads, &successes)
        .filter_map(|wait| wait.within(run))
        .map(Span::us)
        .max()
}
