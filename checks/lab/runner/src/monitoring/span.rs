//! Intervals of time.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// An interval of the monotonic clock, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// Start of the interval.
    pub from_us: u64,
    /// End of the interval.
    pub until_us: u64,
}

impl Span {
    /// Creates the interval between two moments.
    pub fn new(from_us: u64, until_us: u64) -> Span {
        Span { from_us, until_us }
    }

    /// Returns the length in microseconds.
    pub fn us(self) -> u64 {
        self.until_us.saturating_sub(self.from_us)
    }

    /// Returns whether two intervals share more than an end.
    pub fn overlaps(self, other: Span) -> bool {
        self.from_us < other.until_us && other.from_us < self.until_us
    }

    /// Returns whether a moment lies in the interval. Both ends belong to it.
    pub fn covers(self, at_us: u64) -> bool {
        (self.from_us..=self.until_us).contains(&at_us)
    }
}

/// Converts microseconds to seconds.
pub fn seconds(us: u64) -> f64 {
    Duration::from_micros(us).as_secs_f64()
}
