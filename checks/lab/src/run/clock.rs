//! Clocks: this machine's, or that of a simulated world.

use std::iter;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use raftlab_node::clock::monotonic_micros;
use raftlab_units::micros;
use serde::{Deserialize, Serialize};

/// Maximum time in which both clocks are read, in microseconds.
const TOGETHER_US: u64 = 20;

/// Maximum number of attempts to read both clocks within that time. A slow machine may never succeed.
const READINGS_MAX: usize = 10;

/// A point in time, on the monotonic clock and on the wall clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moment {
    /// The monotonic clock, in microseconds. All processes of a machine share it, and journals use it too.
    pub at_us: u64,
    /// Microseconds since 1970.
    pub unix_us: u64,
}

/// The clock of a run.
#[derive(Clone, Debug)]
pub enum Clock {
    /// The clocks of this machine.
    Machine,
    /// The clock of a simulated world, in microseconds. Its wall clock starts in 1970.
    World(Arc<AtomicU64>),
}

impl Moment {
    /// Returns the current time of this machine.
    ///
    /// The clocks are read one after the other. If the thread is interrupted in between, they are read again: otherwise
    /// [`at`](Moment::at) would be wrong by that time.
    pub fn now() -> Moment {
        let read = || Moment { at_us: monotonic_micros(), unix_us: unix_us() };
        let is_uninterrupted =
            |moment: &Moment| monotonic_micros().saturating_sub(moment.at_us) <= TOGETHER_US;
        let mut readings = iter::repeat_with(read).take(READINGS_MAX);
        readings.find(is_uninterrupted).unwrap_or_else(read)
    }

    /// Converts a wall-clock time to the monotonic clock. Wrong if the wall clock was set in between.
    pub fn at(self, unix_us: u64) -> u64 {
        (self.at_us + unix_us).saturating_sub(self.unix_us)
    }

    /// Returns the time from this moment to a later one.
    pub fn until(self, later: Moment) -> Duration {
        Duration::from_micros(later.at_us.saturating_sub(self.at_us))
    }
}

impl Clock {
    /// Returns the current time.
    pub fn now(&self) -> Moment {
        match self {
            Clock::Machine => Moment::now(),
            Clock::World(micros) => {
                let now = micros.load(Ordering::Relaxed);
                Moment { at_us: now, unix_us: now }
            }
        }
    }
}

fn unix_us() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    micros(now)
}
