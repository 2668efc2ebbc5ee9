//! Mean with a 95 % confidence interval.

use raftlab_units::format::float;
use serde::{Deserialize, Serialize};

/// Student's t for 95 %, by degrees of freedom from 1 on.
const T_95: [f64; 30] = [
    12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228, 2.201, 2.179, 2.160, 2.145, 2.131,
    2.120, 2.110, 2.101, 2.093, 2.086, 2.080, 2.074, 2.069, 2.064, 2.060, 2.056, 2.052, 2.048, 2.045, 2.042,
];

/// Upper bound of Student's t for 95 % with more than 30 degrees of freedom.
const T_95_MANY: f64 = 2.042;

/// The mean of some samples, and its 95 % confidence interval. Samples are assumed to be independent and normally
/// distributed.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Interval {
    /// The mean.
    pub mean: f64,
    /// Lower end of the interval. `None` for a single sample.
    pub low: Option<f64>,
    /// Upper end of the interval. `None` for a single sample.
    pub high: Option<f64>,
    /// Number of samples.
    pub n: usize,
}

impl Interval {
    /// Computes the interval. Without samples the mean is 0. Values are rounded to three decimals.
    pub fn of(samples: impl IntoIterator<Item = f64>) -> Interval {
        let samples: Vec<f64> = samples.into_iter().collect();
        let n = samples.len();
        let count = float(n.max(1) as u64);
        let mean = samples.iter().sum::<f64>() / count;
        let half = (n > 1).then(|| {
            let squares: f64 = samples.iter().map(|sample| (sample - mean).powi(2)).sum();
            let t = T_95.get(n - 2).copied().unwrap_or(T_95_MANY);
            t * (squares / (count - 1.0) / count).sqrt()
        });
        let end = |sign: f64| half.map(|half| rounded(mean + sign * half));
        Interval { mean: rounded(mean), low: end(-1.0), high: end(1.0), n }
    }

    /// Returns half of the interval's width. `None` for a single sample.
    pub fn half(&self) -> Option<f64> {
        Some((self.high? - self.low?) / 2.0)
    }
}

/// Rounds to three decimals. The result is never -0.
fn rounded(value: f64) -> f64 {
    (value * 1000.0).round() / 1000.0 + 0.0
}
