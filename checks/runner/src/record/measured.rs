//! Results of measurements: samples with the same name, read/write ratio and number of clients are pooled.
//!
//! A sample is a time window in which clients work in a closed loop. Windows of a run are far enough apart to be
//! independent. Operations within a window are not, so confidence intervals are computed over windows.

mod interval;
mod table;

use serde::{Deserialize, Serialize};

use raftlab_scenario::Measure;

pub use self::interval::Interval;
pub use self::table::{HEAD, whole};

/// Result of one measurement window.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    /// Successful reads and writes per second.
    pub operations_per_second: f64,
    /// Median read latency in microseconds.
    pub read_p50_us: f64,
    /// 99th percentile of the read latency, in microseconds.
    pub read_p99_us: f64,
    /// Median latency of the leader's latest fsyncs at the end of the window, in microseconds.
    pub fsync_p50_us: f64,
    /// Message rounds and fsyncs per read. `None` for real processes, and if clients also wrote.
    pub costs: Option<Costs>,
    /// Operations that failed or have an unknown outcome.
    pub failed: u64,
}

/// Cost of a read, beyond the cost of an idle cluster.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Costs {
    /// Message rounds per read: AppendEntries sent by the leader, divided by the number of its followers.
    pub rounds_per_read: f64,
    /// Fsyncs of the leader's disk per read.
    pub fsyncs_per_read: f64,
}

/// All samples, grouped by what they measure.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Measured(Vec<(Subject, Vec<Sample>)>);

/// The parameters of a measurement.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Subject {
    name: String,
    reads: (u32, u32),
    clients: u32,
}

/// Results of all measurements of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Document {
    /// A row for each measurement.
    pub rows: Vec<Row>,
}

/// Result of a measurement. Intervals are computed over its windows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Row {
    /// Name of the measurement.
    pub name: String,
    /// Reads in the ratio of reads to writes: 10 in 10:1.
    pub reads: u32,
    /// Writes in the ratio of reads to writes: 1 in 10:1.
    pub writes: u32,
    /// Number of concurrent clients.
    pub clients: u32,
    /// Successful reads and writes per second.
    pub operations_per_second: Interval,
    /// Median read latency in microseconds, averaged over all measurement windows.
    pub read_p50_us: Interval,
    /// 99th percentile of the read latency in microseconds, averaged over all measurement windows.
    pub read_p99_us: Interval,
    /// Median latency of the leader's latest fsyncs at the end of a window, in microseconds.
    pub fsync_p50_us: Interval,
    /// Message rounds per read. Only for simulated windows without writes.
    pub rounds_per_read: Option<Interval>,
    /// Fsyncs of the leader's disk per read. Only for simulated windows without writes.
    pub fsyncs_per_read: Option<Interval>,
    /// Operations of all windows that failed or have an unknown outcome.
    pub failed: u64,
}

impl Measured {
    /// Adds the sample of a window.
    pub fn add(&mut self, measure: &Measure, sample: Sample) {
        let Measure { name, reads, clients, .. } = measure;
        let subject = Subject { name: name.clone(), reads: *reads, clients: *clients };
        match self.0.iter_mut().find(|(known, _)| *known == subject) {
            Some((_, samples)) => samples.push(sample),
            None => self.0.push((subject, vec![sample])),
        }
    }

    /// Returns the results. `None` if nothing was measured.
    pub fn document(&self) -> Option<Document> {
        let rows: Vec<_> = self.0.iter().map(|(subject, samples)| row(subject, samples)).collect();
        (!rows.is_empty()).then(|| Document { rows })
    }
}

fn row(subject: &Subject, samples: &[Sample]) -> Row {
    let Subject { name, reads: (reads, writes), clients } = subject.clone();
    let of = |value: fn(&Sample) -> f64| Interval::of(samples.iter().map(value));
    let cost = |value: fn(&Costs) -> f64| {
        let counted: Vec<_> = samples.iter().filter_map(|sample| sample.costs.as_ref().map(value)).collect();
        (!counted.is_empty()).then(|| Interval::of(counted))
    };
    Row {
        name,
        reads,
        writes,
        clients,
        operations_per_second: of(|sample| sample.operations_per_second),
        read_p50_us: of(|sample| sample.read_p50_us),
        read_p99_us: of(|sample| sample.read_p99_us),
        fsync_p50_us: of(|sample| sample.fsync_p50_us),
        rounds_per_read: cost(|costs| costs.rounds_per_read),
        fsyncs_per_read: cost(|costs| costs.fsyncs_per_read),
        failed: samples.iter().map(|sample| sample.failed).sum(),
    }
}
