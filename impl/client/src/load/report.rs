//! Results of a load test: throughput, latencies and errors.

use std::collections::BTreeMap;
use std::time::Duration;

use hdrhistogram::Histogram;
use raftlab_units::micros;

use super::target::Answer;

/// Number of significant digits of a latency.
const DIGITS: u8 = 3;

/// Maximum latency, in microseconds: one hour. Longer ones count as this.
const LATENCY_US_MAX: u64 = 3_600_000_000;

/// Highest index in [`Report::by_second`]. Operations that end later are counted there, too.
const SECONDS_MAX: usize = 1 << 16;

/// Results of all clients together, without the warm-up.
#[derive(Clone, Debug)]
pub struct Report {
    /// Time from the end of the warm-up to the end of the last operation.
    pub elapsed: Duration,
    /// Latencies of successful reads.
    pub gets: Latencies,
    /// Latencies of successful writes.
    pub puts: Latencies,
    /// Number of operations that had no effect, by error.
    pub not_done: BTreeMap<String, u64>,
    /// Number of operations with an unknown outcome, by error.
    pub unknown: BTreeMap<String, u64>,
    /// Number of successful operations that ended in each second after the warm-up.
    pub by_second: Vec<u64>,
}

/// Latencies of successful operations of one type.
#[derive(Clone, Debug)]
pub struct Latencies {
    /// Latencies in microseconds.
    histogram: Histogram<u64>,
    elapsed: Duration,
}

/// Counters of a run in progress.
pub struct Counters {
    gets: Histogram<u64>,
    puts: Histogram<u64>,
    not_done: BTreeMap<String, u64>,
    unknown: BTreeMap<String, u64>,
    by_second: Vec<u64>,
    elapsed: Duration,
}

impl Report {
    /// Returns the number of successful operations.
    pub fn done(&self) -> u64 {
        self.gets.count() + self.puts.count()
    }

    /// Returns the number of operations that failed or have an unknown outcome.
    pub fn failed(&self) -> u64 {
        self.not_done.values().chain(self.unknown.values()).sum()
    }
}

impl Latencies {
    /// Returns the number of operations.
    pub fn count(&self) -> u64 {
        self.histogram.len()
    }

    /// Returns the number of operations per second.
    pub fn per_second(&self) -> f64 {
        let seconds = self.elapsed.as_secs_f64();
        if seconds > 0.0 { as_float(self.count()) / seconds } else { 0.0 }
    }

    /// Returns a percentile of the latencies, in milliseconds; 0 if there are none.
    pub fn percentile_ms(&self, percent: f64) -> f64 {
        as_float(self.histogram.value_at_percentile(percent)) / 1000.0
    }

    /// Returns the maximum latency, in milliseconds; 0 if there are none.
    pub fn max_ms(&self) -> f64 {
        as_float(self.histogram.max()) / 1000.0
    }

    /// Returns the histogram of the latencies, in microseconds.
    pub fn histogram(&self) -> &Histogram<u64> {
        &self.histogram
    }
}

impl Default for Counters {
    fn default() -> Counters {
        Counters::new()
    }
}

impl Counters {
    /// Returns empty counters.
    ///
    /// # Panics
    ///
    /// Never panics: the bounds of the histogram are valid.
    pub fn new() -> Counters {
        let histogram =
            || Histogram::new_with_bounds(1, LATENCY_US_MAX, DIGITS).expect("the bounds are valid");
        Counters {
            gets: histogram(),
            puts: histogram(),
            not_done: BTreeMap::new(),
            unknown: BTreeMap::new(),
            by_second: Vec::new(),
            elapsed: Duration::ZERO,
        }
    }

    /// Counts an operation. `start` is the time from the end of the warm-up to the start of the operation.
    pub fn count(&mut self, is_read: bool, start: Duration, took: Duration, answer: Answer<()>) {
        let end = start + took;
        self.elapsed = self.elapsed.max(end);
        match answer {
            Answer::Done(()) => {
                let histogram = if is_read { &mut self.gets } else { &mut self.puts };
                let micros = micros(took);
                histogram.saturating_record(micros.max(1));
                let second = usize::try_from(end.as_secs()).unwrap_or(usize::MAX).min(SECONDS_MAX);
                if self.by_second.len() <= second {
                    self.by_second.resize(second + 1, 0);
                }
                self.by_second[second] += 1;
            }
            Answer::NotDone(kind) => *self.not_done.entry(kind.into_owned()).or_default() += 1,
            Answer::Unknown(kind) => *self.unknown.entry(kind.into_owned()).or_default() += 1,
        }
    }

    pub fn report(self) -> Report {
        let Counters { gets, puts, not_done, unknown, by_second, elapsed } = self;
        let of = |histogram| Latencies { histogram, elapsed };
        Report { elapsed, gets: of(gets), puts: of(puts), not_done, unknown, by_second }
    }
}

/// Converts a count to a float. Counts are far below 2^53 here, so this is exact.
#[expect(clippy::cast_precision_loss, reason = "such large counts do not occur")]
fn as_float(count: u64) -> f64 {
    count as f64
}
