//! Gaps in the lab's own observation: periods in which its process was suspended, or got no processor.
//!
//! The servers run on during a gap, but the lab takes no samples, its clients send nothing, and its deadlines expire
//! unseen. So a gap is no evidence of anything. It is not an outage, and what fails because of it is `INCOMPLETE`.
//!
//! A run on real processes has a pulse. If that is late, the time since the last one was a gap. Virtual time has no gaps.

use std::time::Duration;

use raftlab_common::Failure;

use super::Recording;
use crate::monitoring::Span;
use crate::record::{Fact, describe_gap};

/// Interval between two pulses.
pub const PULSE_EVERY: Duration = Duration::from_millis(100);

/// Shortest time without a pulse that counts as a gap, in microseconds. A shorter one is too short to look like an outage.
const GAP_MIN_US: u64 = 600_000;

impl Recording {
    /// Notes that the lab is running. After the first call, it must be called every [`PULSE_EVERY`].
    pub fn pulse(&self) {
        self.last_pulse_us.lock().get_or_insert_with(|| self.now());
        self.record_gap();
    }

    /// Records a gap if one has just ended. After a gap, any task may be the first to run, so none waits for the pulse.
    pub(super) fn record_gap(&self) {
        let mut last_pulse_us = self.last_pulse_us.lock();
        let Some(from_us) = *last_pulse_us else {
            return;
        };
        let silence = Span::new(from_us, self.now());
        *last_pulse_us = Some(silence.until_us);
        if silence.us() >= GAP_MIN_US {
            self.append(Fact::Gap(silence));
        }
    }

    /// Returns the latest gap, if it has ended after this time in microseconds.
    pub fn gap_since(&self, at_us: u64) -> Option<Span> {
        self.record_gap();
        let latest = self.record().gaps.last().copied();
        latest.filter(|gap| gap.until_us > at_us)
    }

    /// Returns the failure of work that began at `began_us`. If there was a gap since then, its timeouts have proved
    /// nothing, so the result is a failure that makes the run `INCOMPLETE`.
    pub fn doubted(&self, began_us: u64, failure: Failure) -> Failure {
        match self.gap_since(began_us) {
            Some(gap) => Failure {
                exit: raftlab_common::exit::INCOMPLETE,
                message: format!(
                    "{}, so the outcome is unknown ({failure})",
                    describe_gap(gap)
                ),
            },
            None => failure,
        }
    }
}
