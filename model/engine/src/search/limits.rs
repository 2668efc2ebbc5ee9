//! The clock by which a search checks its limits, and the limit that it has reached.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::api::report::Limit;
use crate::platform::{HAS_THREADS, Instant};

/// Interval between progress reports.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);
/// Interval between questions to the system about the memory of the process. Each takes about a millisecond.
const MEMORY_INTERVAL: Duration = Duration::from_millis(250);
/// Number of new states that count as a millisecond where there is no clock.
const STATES_PER_MILLI: u64 = 50;

/// The times at which a search began, last looked at its limits, and last wrote a checkpoint.
pub(super) struct Clock {
    start: Instant,
    /// Time at which a thread last looked at the limits, in milliseconds since the start.
    last_look: AtomicU64,
    /// Time of the last checkpoint, or of the start if there is none.
    last_checkpoint: Instant,
}

/// The work that is due when a thread looks at the clock. Each includes the earlier ones.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Due {
    Nothing,
    /// The limits must be checked. This is due once in a millisecond.
    Limits,
    /// The progress must be reported too. This is due once in a [`PROGRESS_INTERVAL`].
    Progress,
    /// The memory of the whole process must be checked too. This is due once in a [`MEMORY_INTERVAL`].
    Memory,
}

/// The reason for a search to stop, and the most memory that it has used.
#[derive(Default)]
pub(super) struct Limits {
    reached: Option<Limit>,
    /// Limit that a thread has noticed since the last pause.
    noticed: OnceLock<Limit>,
    /// True if states were lost because the search ran out of 32-bit state numbers.
    has_lost_states: bool,
    peak_bytes: usize,
}

impl Clock {
    pub fn new(start: Instant) -> Clock {
        Clock {
            start,
            last_look: AtomicU64::new(0),
            last_checkpoint: Instant::now(),
        }
    }

    pub fn start(&self) -> Instant {
        self.start
    }

    /// Returns what the calling thread must do now. Where there is no clock, the number of `states` measures the time.
    #[inline]
    pub fn due(&self, states: impl FnOnce() -> u64) -> Due {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let now = if HAS_THREADS {
            millis(self.start.elapsed())
        } else {
            states() / STATES_PER_MILLI
        };
        if now <= self.last_look.load(Ordering::Relaxed) {
            return Due::Nothing;
        }

        let before = self.last_look.fetch_max(now, Ordering::Relaxed);
        let has_passed = |interval| now / millis(interval) > before / millis(interval);
        if has_passed(MEMORY_INTERVAL) {
            Due::Memory
        } else if has_passed(PROGRESS_INTERVAL) {
            Due::Progress
        } else {
            Due::Limits
        }
    }

    pub(crate) fn since_checkpoint(&self) -> Duration {
        self.last_checkpoint.elapsed()
    }

    pub(crate) fn note_checkpoint(&mut self) {
        self.last_checkpoint = Instant::now();
    }
}

impl Limits {
    pub fn reached(&self) -> Option<Limit> {
        self.reached
    }

    pub fn is_reached(&self) -> bool {
        self.reached.is_some()
    }

    /// Stops the search for this reason, unless it has one already.
    pub fn reach(&mut self, limit: Limit) {
        self.reached.get_or_insert(limit);
    }

    /// Replaces the reason to stop. With `None`, the search continues.
    pub fn set(&mut self, limit: Option<Limit>) {
        self.reached = limit;
    }

    /// Notes that nothing is left to expand. The exploration is then complete even if it has reached a limit, unless
    /// it has lost states.
    pub(crate) fn note_exhausted(&mut self) {
        if !self.has_lost_states {
            self.reached = None;
        }
    }

    /// Notes that the search has run out of state numbers.
    pub(crate) fn note_lost_states(&mut self) {
        self.has_lost_states = true;
    }

    /// Lets a thread record a limit while the level is being expanded.
    pub fn notice(&self, limit: Limit) {
        self.noticed.get_or_init(|| limit);
    }

    /// Returns the limit that the threads have run into since the last call, if any.
    pub(crate) fn take_noticed(&mut self) -> Option<Limit> {
        let noticed = self.noticed.take();
        if self.has_lost_states {
            Some(Limit::States)
        } else {
            noticed
        }
    }

    /// Notes that the search uses this much memory now.
    pub(crate) fn note_bytes(&mut self, bytes: usize) {
        self.peak_bytes = self.peak_bytes.max(bytes);
    }

    pub fn peak_bytes(&self) -> usize {
        self.peak_bytes
    }

    #[cfg(feature = "distributed")]
    pub(crate) fn has_lost_states(&self) -> bool {
        self.has_lost_states
    }
}
