//! A cluster as monitoring sees it: samples of its metrics, the events in its logs, and the throughput of its clients.
//!
//! The record of a run contains a [`Monitoring`].

pub mod metrics;
pub mod roles;
mod sample;
mod span;

use std::fmt;

use raftlab_api::event::Event;
use raftlab_common::format::duration;
use serde::{Deserialize, Serialize};

pub use self::sample::{PeerSample, Role, Sample, majority_heard_ms_ago};
pub use self::span::{Span, joined, seconds};

/// Interval between two samples of a server's status and metrics, in microseconds.
pub const SAMPLES_EVERY_US: u64 = 200_000;

/// Everything that monitoring has recorded of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Monitoring {
    /// Status of the servers over time.
    pub samples: Vec<Sample>,
    /// Events that the servers have reported.
    pub events: Vec<EventLine>,
    /// Operations of the clients, second by second.
    pub load: Vec<Second>,
}

/// An event reported by a server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EventLine {
    /// Time on the monotonic clock, in microseconds.
    pub at_us: u64,
    /// Number of the server's process that has reported it, from 1. Absent where the time tells it, as in a simulation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<u64>,
    /// The event.
    #[serde(flatten)]
    pub event: Event,
}

/// The operations that clients finished in one second.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Second {
    /// End of the second on the monotonic clock, in microseconds.
    pub at_us: u64,
    /// Operations that succeeded.
    pub done: u64,
    /// Operations that failed. They had no effect, and never will.
    pub failed: u64,
    /// Operations whose outcome the client does not know.
    pub unknown: u64,
    /// Median latency of successful operations in microseconds; 0 if there were none.
    #[serde(default)]
    pub p50_us: u64,
    /// 99th percentile of the latency of successful operations in microseconds; 0 if there were none.
    #[serde(default)]
    pub p99_us: u64,
}

impl Second {
    /// Returns the counts of several seconds together, without latencies.
    pub fn total(seconds: &[Second]) -> Second {
        let sum = |count: fn(&Second) -> u64| seconds.iter().map(count).sum();
        Second {
            at_us: seconds.last().map_or(0, |last| last.at_us),
            done: sum(|second| second.done),
            failed: sum(|second| second.failed),
            unknown: sum(|second| second.unknown),
            ..Second::default()
        }
    }

    /// Returns whether no operation ended in this second.
    pub fn is_empty(&self) -> bool {
        self.done + self.failed + self.unknown == 0
    }
}

impl fmt::Display for Second {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Second {
            done,
            failed,
            unknown,
            p50_us,
            p99_us,
            ..
        } = self;
        write!(f, "{done} done · {failed} failed · {unknown} unknown")?;
        if *done > 0 && *p50_us > 0 {
            write!(
                f,
                " · p50 {} · p99 {}",
                duration(*p50_us),
                duration(*p99_us)
            )?;
        }
        Ok(())
    }
}
