//! Measurements: clients send requests in a closed loop for a while, and the result is one sample.
//!
//! These operations are not in the history. A window of a second holds tens of thousands of them, on keys that no other
//! client writes (`measure/…`). To judge them would take longer than the run, and to record them would slow down what
//! is measured. The journals contain them as usual.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use raftlab_node::load::{Mix, Plan, Report};
use raftlab_scenario::Measure;
use raftlab_units::format::{float, latency};
use raftlab_units::{Failure, exit};

use super::view::View;
use crate::record::measured::{Costs, Sample};

/// Start of the keys that measurements use. Their operations are not in the history.
pub const KEY_PREFIX: &str = "measure/";

/// Length of a value in bytes.
pub const VALUE_BYTES: usize = 256;

/// Ratio of a window's length to that of the warm-up before it. During the warm-up, connections open and queues fill,
/// and operations are not counted.
const WARM_UP_PARTS: u32 = 10;

/// The measurements of a run so far.
#[derive(Debug, Default)]
pub struct Measuring {
    windows: u64,
    /// Number of keys that have a value. Keys are written before they are read, because reading a missing key takes
    /// less time.
    filled: u32,
}

impl Measuring {
    /// Starts a measurement window. Returns its number, and the keys that have no value yet.
    pub fn begin(&mut self, measure: &Measure) -> (u64, Range<u32>) {
        self.windows += 1;
        (self.windows, self.filled..measure.keys)
    }

    /// Notes that a window has ended.
    pub fn end(&mut self, measure: &Measure) {
        self.filled = self.filled.max(measure.keys);
    }
}

/// Returns the length of the warm-up before the window.
pub fn warm_up(measure: &Measure) -> Duration {
    measure.lasts / WARM_UP_PARTS
}

/// Returns the plan of a window for the load generator.
pub fn plan(measure: &Measure, seed: u64) -> Plan {
    let Measure { clients, reads, keys, .. } = *measure;
    let mix = Mix::Puts { value_bytes: VALUE_BYTES };
    Plan {
        clients: 0..clients.into(),
        keys: keys.into(),
        key_prefix: KEY_PREFIX,
        reads,
        mix,
        rate: None,
        seed,
    }
}

/// Returns the sample of a window. `view` shows the servers after it.
///
/// # Errors
///
/// If no read succeeded.
pub fn sample(report: &Report, view: &View, costs: Option<Costs>) -> Result<Sample, Failure> {
    let failed = report.failed();
    if report.reads.count() == 0 {
        let message =
            format!("nothing was measured: no read succeeded in this window, and {failed} operations failed");
        return Err(Failure { exit: exit::UNREACHABLE, message });
    }
    Ok(Sample {
        operations_per_second: report.per_second(),
        read_p50_us: (report.reads.percentile_ms(50.0) * 1000.0).round(),
        read_p99_us: (report.reads.percentile_ms(99.0) * 1000.0).round(),
        fsync_p50_us: float(view.of_leader().map_or(0, |leader| leader.fsync_p50_us)),
        costs,
        failed,
    })
}

/// Returns the error for a key that could not be written before the measurement began.
pub fn not_filled(reason: &dyn fmt::Display) -> Failure {
    Failure {
        exit: exit::UNREACHABLE,
        message: format!("cannot write the keys for the measurement: {reason}"),
    }
}

impl fmt::Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Sample { operations_per_second, read_p50_us, read_p99_us, failed, .. } = self;
        let (p50, p99) = (latency(*read_p50_us), latency(*read_p99_us));
        write!(f, "{operations_per_second:.0}/s · {failed} failed · read p50 {p50} · p99 {p99}")
    }
}
