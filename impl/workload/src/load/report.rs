//! Results of a load: throughput, latencies and errors.

use std::collections::BTreeMap;
use std::time::Duration;

use hdrhistogram::Histogram;
use raftlab_common::format::float;

use crate::operation::{Action, Operation};

/// Number of significant digits of a latency.
const DIGITS: u8 = 3;

/// Maximum latency, in microseconds: one hour. Longer ones count as this.
const LATENCY_US_MAX: u64 = 3_600_000_000;

/// Results of all clients together, without the warm-up.
#[derive(Clone, Debug)]
pub struct Report {
    /// End of the warm-up, in microseconds.
    from_us: u64,
    /// Time from the end of the warm-up to the end of the last operation.
    pub elapsed: Duration,
    /// Latencies of successful reads.
    pub reads: Latencies,
    /// Latencies of successful writes.
    pub writes: Latencies,
    /// Number of operations that failed or have an unknown outcome, by the short name of the error.
    pub errors: BTreeMap<String, u64>,
}

/// Latencies of successful operations of one type.
#[derive(Clone, Debug)]
pub struct Latencies(Histogram<u64>);

impl Report {
    /// Returns an empty report, for operations that end at `from_us` or later.
    pub fn new(from_us: u64) -> Report {
        Report {
            from_us,
            elapsed: Duration::ZERO,
            reads: Latencies::new(),
            writes: Latencies::new(),
            errors: BTreeMap::new(),
        }
    }

    /// Counts an operation. `error` is the short name of its error, if it had one and the name is known.
    pub fn count(&mut self, operation: &Operation, error: Option<&str>) {
        let end_us = operation
            .end_us
            .or(operation.gave_up_us)
            .unwrap_or(operation.start_us);
        let Some(elapsed_us) = end_us.checked_sub(self.from_us) else {
            // The operation ended during the warm-up.
            return;
        };
        self.elapsed = self.elapsed.max(Duration::from_micros(elapsed_us));

        if operation.is_done() {
            let latencies = if operation.action == Action::Get {
                &mut self.reads
            } else {
                &mut self.writes
            };
            let latency_us = end_us.saturating_sub(operation.start_us).max(1);
            latencies.0.saturating_record(latency_us);
        } else {
            let name = error.unwrap_or("other").to_string();
            *self.errors.entry(name).or_default() += 1;
        }
    }

    /// Returns the number of successful operations.
    pub fn done(&self) -> u64 {
        self.reads.count() + self.writes.count()
    }

    /// Returns the number of operations that failed or have an unknown outcome.
    pub fn failed(&self) -> u64 {
        self.errors.values().sum()
    }

    /// Returns the number of successful operations per second.
    pub fn per_second(&self) -> f64 {
        if self.elapsed.is_zero() {
            0.0
        } else {
            float(self.done()) / self.elapsed.as_secs_f64()
        }
    }
}

impl Latencies {
    fn new() -> Latencies {
        Latencies(
            Histogram::new_with_bounds(1, LATENCY_US_MAX, DIGITS).expect("the bounds are valid"),
        )
    }

    /// Returns the number of operations.
    pub fn count(&self) -> u64 {
        self.0.len()
    }

    /// Returns a percentile of the latencies, in milliseconds; 0 if there are none. The 100th is the maximum.
    pub fn percentile_ms(&self, percent: f64) -> f64 {
        float(self.0.value_at_percentile(percent)) / 1000.0
    }
}
