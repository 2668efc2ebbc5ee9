//! The two clocks of this machine. A run uses the monotonic one; servers log the time of the wall clock.

use std::time::{SystemTime, UNIX_EPOCH};

use raftlab_common::micros;
use raftlab_common::os::monotonic_micros;

/// Maximum time in which both clocks are read, in microseconds.
const TOGETHER_US: u64 = 20;

/// Maximum number of attempts to read both clocks within that time. A slow machine may never succeed.
const READINGS_MAX: usize = 10;

/// A point in time, on the monotonic clock and on the wall clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    /// The monotonic clock, in microseconds. All processes of a machine share it, and journals use it too.
    pub at_us: u64,
    /// Microseconds since 1970.
    pub unix_us: u64,
}

impl Moment {
    /// Returns the current time.
    ///
    /// The clocks are read one after the other. If the thread is interrupted in between, they are read again: otherwise
    /// [`at`](Moment::at) would be wrong by that time.
    pub fn now() -> Moment {
        for _ in 0..READINGS_MAX {
            let moment = Moment::read();
            let took_us = monotonic_micros().saturating_sub(moment.at_us);
            if took_us <= TOGETHER_US {
                return moment;
            }
        }
        Moment::read()
    }

    fn read() -> Moment {
        let at_us = monotonic_micros();
        let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH);
        Moment {
            at_us,
            unix_us: micros(since_1970.unwrap_or_default()),
        }
    }

    /// Converts a wall-clock time to the monotonic clock. Wrong if the wall clock was set in between.
    pub fn at(self, unix_us: u64) -> u64 {
        (self.at_us + unix_us).saturating_sub(self.unix_us)
    }
}
