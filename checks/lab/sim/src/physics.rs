//! Durations in a simulation without faults.

use raftlab_core::{Span, Time};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use crate::buggify::Buggify;

/// Distribution of a duration: uniform between two bounds, with occasional slow outliers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Latency {
    /// Minimum.
    pub min: Span,
    /// Maximum, except for outliers.
    pub max: Span,
    /// One in this many durations is up to ten times longer. 0 means none.
    pub slow_one_in: u32,
}

/// Speed of a link or a disk, in bytes per second. It must not be 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bandwidth(pub u64);

/// Durations of messages, disk writes and snapshots in a simulation without faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Durations {
    /// Latency of a datagram in one direction, and of a client's request or response.
    pub link: Latency,
    /// Speed of the link between two servers, in each direction.
    pub link_bandwidth: Bandwidth,
    /// True if a datagram with a low latency overtakes earlier ones. Otherwise only faults reorder datagrams.
    pub reorders: bool,
    /// Write speed of the disk. The log and snapshots each get all of it, so they do not slow each other down.
    pub disk_bandwidth: Bandwidth,
    /// Duration of a small write to the log, including the sync.
    pub sync: Latency,
    /// Time to write a small snapshot.
    pub snapshot: Latency,
    /// Time until which rare events are frequent.
    pub buggify: Buggify,
}

impl Bandwidth {
    /// Returns the time that this many bytes take.
    pub(crate) fn time_for(self, bytes: u64) -> Span {
        Span(bytes.saturating_mul(1_000_000).div_ceil(self.0))
    }
}

impl Latency {
    /// Returns a uniform distribution between two bounds in microseconds.
    pub const fn micros(least: u64, most: u64) -> Latency {
        Latency {
            min: Span(least),
            max: Span(most),
            slow_one_in: 0,
        }
    }

    /// Adds outliers: one in `slow_one_in` durations takes longer.
    #[must_use]
    pub const fn slow_one_in(self, slow_one_in: u32) -> Latency {
        Latency {
            slow_one_in,
            ..self
        }
    }

    /// Returns a random duration from this distribution.
    pub fn draw(&self, rng: &mut ChaCha8Rng) -> Span {
        let drawn = rng.next_u64();
        let width = self.max.0.saturating_sub(self.min.0) + 1;
        // The low 32 random bits select the duration, the high 32 whether it is an outlier. The two are independent.
        let position = drawn & u64::from(u32::MAX);
        let outlier = drawn >> 32;
        let took = self.min.0 + ((position * width) >> 32);

        let slow_one_in = u64::from(self.slow_one_in);
        if slow_one_in > 0 && outlier.is_multiple_of(slow_one_in) {
            // The quotient is still random, and selects a factor from 2 to 10.
            let factor = 2 + outlier / slow_one_in % 9;
            return Span(took * factor);
        }
        Span(took)
    }
}

impl Default for Durations {
    /// Returns the durations of servers in one data centre, with links of 1 Gbit/s, and disks that sync in less than a millisecond.
    fn default() -> Durations {
        Durations {
            link: Latency::micros(100, 400).slow_one_in(500),
            link_bandwidth: Bandwidth(125_000_000),
            reorders: false,
            disk_bandwidth: Bandwidth(250_000_000),
            sync: Latency::micros(200, 700).slow_one_in(200),
            snapshot: Latency::micros(500, 2000),
            buggify: Buggify { until: Time(0) },
        }
    }
}
