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

    /// Creates the interval of one moment.
    pub fn at(at_us: u64) -> Span {
        Span::new(at_us, at_us)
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

    /// Returns whether a moment lies in the interval, and is not its end.
    pub fn contains(self, at_us: u64) -> bool {
        (self.from_us..self.until_us).contains(&at_us)
    }

    /// Returns the part that lies in `other`, unless it is empty.
    pub fn within(self, other: Span) -> Option<Span> {
        let common = Span::new(
            self.from_us.max(other.from_us),
            self.until_us.min(other.until_us),
        );
        (common.us() > 0).then_some(common)
    }

    /// Returns the parts that lie outside the `holes`, which are [joined]. A hole of one moment cuts the interval in two.
    pub fn without(self, holes: &[Span]) -> Vec<Span> {
        let later = &holes[holes.partition_point(|hole| hole.until_us <= self.from_us)..];
        let mut parts = Vec::new();
        let mut from_us = self.from_us;
        for hole in later.iter().take_while(|hole| hole.from_us < self.until_us) {
            parts.push(Span::new(from_us, hole.from_us));
            from_us = hole.until_us;
        }
        parts.push(Span::new(from_us, self.until_us));
        parts.retain(|part| part.us() > 0);
        parts
    }

    /// Cuts the interval at each of the `moments` that lie in it.
    pub fn cut_at(self, moments: impl Iterator<Item = u64>) -> Vec<Span> {
        let inside = moments.filter(|at_us| self.contains(*at_us));
        self.without(&joined(inside.map(Span::at), 0))
    }
}

/// Sorts intervals, and joins those that overlap, or are less than `bridged_us` apart.
pub fn joined(spans: impl Iterator<Item = Span>, bridged_us: u64) -> Vec<Span> {
    let mut spans: Vec<_> = spans.collect();
    spans.sort_unstable_by_key(|span| (span.from_us, span.until_us));
    spans.dedup_by(|next, last| {
        let is_joined = next.from_us < last.until_us.saturating_add(bridged_us);
        if is_joined {
            last.until_us = last.until_us.max(next.until_us);
        }
        is_joined
    });
    spans
}

/// Converts microseconds to seconds.
pub fn seconds(us: u64) -> f64 {
    Duration::from_micros(us).as_secs_f64()
}
