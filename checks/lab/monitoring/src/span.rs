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

    /// Creates the interval of this length that ends at a moment.
    pub fn before(until_us: u64, length_us: u64) -> Span {
        Span::new(until_us.saturating_sub(length_us), until_us)
    }

    /// Creates the shortest interval that covers all moments. `None` if there are none.
    pub fn around(moments: impl Iterator<Item = u64> + Clone) -> Option<Span> {
        Some(Span::new(moments.clone().min()?, moments.max()?))
    }

    /// Returns the common part of two intervals. Its length is 0 if there is none.
    #[must_use]
    pub fn overlap(self, other: Span) -> Span {
        Span::new(
            self.from_us.max(other.from_us),
            self.until_us.min(other.until_us),
        )
    }

    /// Returns the moment in the middle.
    pub fn middle(self) -> u64 {
        self.from_us + self.us() / 2
    }

    /// Returns the length in microseconds.
    pub fn us(self) -> u64 {
        self.until_us.saturating_sub(self.from_us)
    }

    /// Returns whether a moment lies in the interval. Both ends belong to it.
    pub fn covers(self, at_us: u64) -> bool {
        (self.from_us..=self.until_us).contains(&at_us)
    }

    /// Returns whether the two intervals overlap if this one ends `slack_us` later.
    pub fn meets(self, other: Span, slack_us: u64) -> bool {
        self.from_us <= other.until_us && other.from_us <= self.until_us.saturating_add(slack_us)
    }
}

/// Converts microseconds to seconds.
pub fn seconds(us: u64) -> f64 {
    Duration::from_micros(us).as_secs_f64()
}
