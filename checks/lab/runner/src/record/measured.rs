//! Results of measurements: samples with the same name, read/write ratio, number of clients and length are pooled.
//!
//! A sample is a time window in which clients work in a closed loop. Windows of a run are far enough apart to be
//! independent. Operations within a window are not, so confidence intervals are computed over windows.

use std::fmt;

use raftlab_common::format::{float, grouped, latency};
use raftlab_scenario::{Load, Measure, Time};
use serde::{Deserialize, Serialize};

use crate::table::{NONE, Table};

/// Start of the keys that measurements use.
pub const KEY_PREFIX: &str = "measure/";

/// Length of their values in bytes.
pub const VALUE_BYTES: usize = 256;

/// Student's t for 95 %, by degrees of freedom from 1 on. The last one is an upper bound for all others.
const T_95: [f64; 30] = [
    12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228, 2.201, 2.179, 2.160,
    2.145, 2.131, 2.120, 2.110, 2.101, 2.093, 2.086, 2.080, 2.074, 2.069, 2.064, 2.060, 2.056,
    2.052, 2.048, 2.045, 2.042,
];

/// Columns to drop if a table is too wide, the least important first.
const DISPENSABLE: [&str; 3] = ["read p99\nms", "windows", "read p50\nms"];

/// Result of one measurement window.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    /// Successful reads and writes per second.
    pub operations_per_second: f64,
    /// Median read latency in milliseconds.
    pub read_p50_ms: f64,
    /// 99th percentile of the read latency, in milliseconds.
    pub read_p99_ms: f64,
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

/// All samples of a run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Measured {
    /// A row for each name, ratio, number of clients and length of a window.
    pub rows: Vec<Measurement>,
}

/// The samples of one measurement.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Measurement {
    /// Name of the measurement.
    pub name: String,
    /// Load of its first window.
    pub load: Load,
    /// A sample for each window.
    pub samples: Vec<Sample>,
}

/// The mean of some samples, and its 95 % confidence interval. Samples are assumed to be independent and normally
/// distributed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Interval {
    /// The mean.
    pub mean: f64,
    /// Half of the interval's width. `None` for a single sample.
    pub half: Option<f64>,
}

impl Measured {
    /// Adds the sample of a window.
    pub fn add(&mut self, measure: Measure, sample: Sample) {
        match self.rows.iter_mut().find(|row| row.includes(&measure)) {
            Some(row) => row.samples.push(sample),
            None => self.rows.push(Measurement {
                name: measure.name,
                load: measure.load,
                samples: vec![sample],
            }),
        }
    }

    /// Returns the lines of a table with each mean, and half of its confidence interval. If the table is wider than
    /// `width`, it has fewer columns. Without samples it has no lines.
    pub fn table(&self, width: usize) -> Vec<String> {
        let column = |cell: fn(&Measurement) -> String| self.rows.iter().map(cell);
        let means = |figure: fn(&Sample) -> Option<f64>, write: fn(f64) -> String| {
            self.rows.iter().map(move |row| row.cell(figure, write))
        };

        let mut table = Table::default();
        table.words("measured", column(|row| row.name.clone()));
        table.figures("reads:\nwrites", column(Measurement::ratio));
        table.figures("clients", column(|row| row.load.clients.to_string()));
        table.figures("windows", column(Measurement::windows));
        table.figures(
            "operations\nper second",
            means(|sample| Some(sample.operations_per_second), whole),
        );
        table.figures(
            "read p50\nms",
            means(|sample| Some(sample.read_p50_ms), fraction),
        );
        table.figures(
            "read p99\nms",
            means(|sample| Some(sample.read_p99_ms), fraction),
        );
        table.figures(
            "rounds\nper read",
            means(|sample| Some(sample.costs?.rounds_per_read), fraction),
        );
        table.figures(
            "fsyncs\nper read",
            means(|sample| Some(sample.costs?.fsyncs_per_read), fraction),
        );

        table.fit(width, &DISPENSABLE);
        table.lines()
    }
}

impl Measurement {
    /// Returns whether the sample of a measurement belongs in this row.
    pub fn includes(&self, Measure { name, load }: &Measure) -> bool {
        self.name == *name
            && self.load.reads == load.reads
            && self.load.clients == load.clients
            && self.load.duration == load.duration
    }

    /// Returns the interval of a figure over all windows that have it. `None` if none has.
    pub fn interval(&self, figure: fn(&Sample) -> Option<f64>) -> Option<Interval> {
        Interval::of(&self.samples.iter().filter_map(figure).collect::<Vec<_>>())
    }

    /// Formats the mean of a figure, and half of its confidence interval.
    fn cell(&self, figure: fn(&Sample) -> Option<f64>, write: fn(f64) -> String) -> String {
        match self.interval(figure) {
            Some(Interval {
                mean,
                half: Some(half),
            }) => format!("{} ± {}", write(mean), write(half)),
            Some(Interval { mean, half: None }) => write(mean),
            None => NONE.into(),
        }
    }

    fn ratio(&self) -> String {
        let (reads, writes) = self.load.reads;
        format!("{reads}:{writes}")
    }

    /// Formats the number and the length of the windows.
    fn windows(&self) -> String {
        let length = Time(self.load.duration.unwrap_or_default());
        format!("{} × {length}", self.samples.len())
    }
}

impl Interval {
    /// Computes the interval. `None` without samples.
    pub fn of(samples: &[f64]) -> Option<Interval> {
        let degrees_of_freedom = samples.len().checked_sub(1)?;
        let count = float(samples.len() as u64);
        let mean = samples.iter().sum::<f64>() / count;
        if degrees_of_freedom == 0 {
            return Some(Interval { mean, half: None });
        }

        let squares: f64 = samples.iter().map(|sample| (sample - mean).powi(2)).sum();
        let standard_error = (squares / (count - 1.0) / count).sqrt();
        let student_t = T_95[degrees_of_freedom.min(T_95.len()) - 1];
        Some(Interval {
            mean,
            half: Some(student_t * standard_error),
        })
    }
}

impl fmt::Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let p50 = latency(self.read_p50_ms * 1000.0);
        let p99 = latency(self.read_p99_ms * 1000.0);
        write!(
            f,
            "{:.0}/s · {} failed · read p50 {p50} · p99 {p99}",
            self.operations_per_second, self.failed
        )
    }
}

/// Formats a value with three decimals.
fn fraction(value: f64) -> String {
    // A tiny negative value rounds to -0, which would be printed with its sign. Adding 0 turns it into 0.
    format!("{:.3}", (value * 1000.0).round() / 1000.0 + 0.0)
}

/// Formats a rate as a whole number with thousands separators.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a rate, which is at least 0"
)]
pub fn whole(value: f64) -> String {
    grouped(value.max(0.0).round() as u64)
}
