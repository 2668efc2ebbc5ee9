//! Errors of the clocks that drive the servers' timers, compared to their uptime or to the clock of the scraper.

use raftlab_common::format::float;
use raftlab_monitoring::Span;

use super::server::ServerFacts;

/// Largest clock error that is ignored, in milliseconds: a slow answer to a scrape looks the same.
const BLUR_MS: f64 = 300.0;

/// A period in which a server's clock was wrong.
#[derive(Debug)]
pub struct ClockError {
    /// Period in which the clock was wrong, on the clock of the scraper.
    pub span: Span,
    /// Time that the clock gained while it was wrong, in milliseconds. Negative if it lost time.
    pub gained_ms: f64,
    /// True if the clock jumped between two scrapes.
    pub is_jump: bool,
}

impl ClockError {
    /// Returns the mean error of the clock's speed, as a fraction of the correct speed.
    pub fn drift(&self) -> f64 {
        self.gained_ms / float(self.span.us() / 1000).max(1.0)
    }
}

/// Returns the periods in which a server's clock was wrong.
pub fn errors(server: &ServerFacts) -> Vec<ClockError> {
    let mut errors: Vec<ClockError> = Vec::new();
    for pair in server.pairs() {
        let (Some(before_ms), Some(after_ms)) = (pair.before.timers_ms, pair.after.timers_ms)
        else {
            continue;
        };

        // Take the real time from the uptime if there is one, because that is exact. The time between two scrapes also
        // depends on how long the answers took.
        let span = pair.span();
        let uptime_ms = pair.growth(|sample| sample.uptime_ms);
        let real_ms = float(uptime_ms.unwrap_or(span.us() / 1000));
        let gained_ms = float(after_ms) - float(before_ms) - real_ms;
        // Tolerate an error of 2 %, and at least 5 ms.
        let tolerance_ms = (real_ms / 50.0).max(5.0);
        if gained_ms.abs() < tolerance_ms {
            continue;
        }

        // A drift adds up over consecutive scrapes, while each jump is an error of its own.
        let is_jump = gained_ms.abs() > BLUR_MS.max(real_ms / 2.0);
        match errors.last_mut() {
            Some(last) if !is_jump && !last.is_jump && last.span.until_us == span.from_us => {
                last.span.until_us = span.until_us;
                last.gained_ms += gained_ms;
            }
            _ => errors.push(ClockError {
                span,
                gained_ms,
                is_jump,
            }),
        }
    }

    errors.retain(|error| error.gained_ms.abs() > BLUR_MS);
    errors
}
