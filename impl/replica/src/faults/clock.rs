//! Clock of one server, which faults can distort.
//!
//! A [`Clock`] gets the real time as an argument, from the machine's monotonic clock or from a simulator. The server
//! only uses what this clock shows, both for its timers and for its leases.

use raftlab_core::{Span, Time};

/// Normal speed of the clock, in parts per million of real time.
pub const TRUE_RATE_PPM: u64 = 1_000_000;

/// Maximum speed: 100 times real time.
const RATE_PPM_MAX: u64 = 100 * TRUE_RATE_PPM;

/// Monotonic clock that can run fast or slow, stand still, or jump forward.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Clock {
    /// Real time at which the speed or the reading was last changed.
    changed_at: Time,
    /// Time that the clock showed at `changed_at`.
    reading: Time,
    /// Speed: microseconds of clock time per second of real time.
    rate_ppm: u64,
    /// Clock time that must pass after `changed_at` before the reading increases again, because the clock was set back.
    setback: Span,
}

impl Default for Clock {
    fn default() -> Clock {
        Clock {
            changed_at: Time(0),
            reading: Time(0),
            rate_ppm: TRUE_RATE_PPM,
            setback: Span(0),
        }
    }
}

impl Clock {
    /// Returns what the clock shows at the real time `real`.
    pub fn now(&self, real: Time) -> Time {
        let advance = self.elapsed(real).0.saturating_sub(self.setback.0);
        self.reading.after(Span(advance))
    }

    /// Returns how much real time passes after `real` until the clock shows `due`, or `None` if it never will.
    pub fn until(&self, due: Time, real: Time) -> Option<Span> {
        let remaining = due.0.saturating_sub(self.now(real).0);
        if remaining == 0 {
            return Some(Span(0));
        }
        if self.rate_ppm == 0 {
            return None;
        }

        // The clock must first make up for what is left of a setback.
        let remaining_setback = self.setback.0.saturating_sub(self.elapsed(real).0);
        let clock_span = u128::from(remaining.saturating_add(remaining_setback));
        let span = (clock_span * u128::from(TRUE_RATE_PPM)).div_ceil(u128::from(self.rate_ppm));
        Some(Span(u64::try_from(span).unwrap_or(u64::MAX)))
    }

    /// Sets the speed: 1,000,000 is normal, 0 stops the clock. Speeds above 100 times real time are reduced to that.
    pub fn set_rate(&mut self, rate_ppm: u64, real: Time) {
        self.rebase(real);
        self.rate_ppm = rate_ppm.min(RATE_PPM_MAX);
    }

    /// Moves the clock by `micros` microseconds. A monotonic clock cannot go back, so after a negative jump it stands
    /// still for that long.
    pub fn jump(&mut self, micros: i64, real: Time) {
        self.rebase(real);
        let distance = micros.unsigned_abs();
        if micros < 0 {
            self.setback.0 = self.setback.0.saturating_add(distance);
        } else {
            // A jump forward first cancels a setback.
            let advance = distance.saturating_sub(self.setback.0);
            self.reading = self.reading.after(Span(advance));
            self.setback.0 = self.setback.0.saturating_sub(distance);
        }
    }

    /// Returns the speed of the clock, in parts per million of real time.
    pub fn rate_ppm(&self) -> u64 {
        self.rate_ppm
    }

    /// Returns the clock time that has passed between `changed_at` and `real`, even if the reading stood still.
    fn elapsed(&self, real: Time) -> Span {
        let passed = u128::from(real.0.saturating_sub(self.changed_at.0));
        let elapsed = passed * u128::from(self.rate_ppm) / u128::from(TRUE_RATE_PPM);
        Span(u64::try_from(elapsed).unwrap_or(u64::MAX))
    }

    /// Moves `changed_at` to `real`, without changing what the clock shows.
    fn rebase(&mut self, real: Time) {
        let elapsed = self.elapsed(real);
        self.reading = self.now(real);
        self.setback.0 = self.setback.0.saturating_sub(elapsed.0);
        self.changed_at = real;
    }
}
