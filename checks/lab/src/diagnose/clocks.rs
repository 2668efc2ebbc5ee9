//! Errors of the clocks that drive the servers' timers, compared to their uptime or to the clock of the scraper.

use raftlab_observe::Span;
use raftlab_units::format::float;

use super::series::Series;

/// A period in which a server's clock was wrong.
#[derive(Clone, Debug, PartialEq)]
pub struct ClockError {
    /// Name of the server.
    pub server: String,
    /// Period in which the clock was wrong, on the clock of the scraper.
    pub span: Span,
    /// Mean speed of the clock while it was wrong; 1.0 is correct.
    pub rate: f64,
    /// Time that the clock gained while it was wrong, in milliseconds. Negative if it lost time.
    pub off_ms: i64,
    /// True if the clock jumped between two scrapes.
    pub is_jump: bool,
}

/// Largest clock error that is ignored, in milliseconds: a slow answer to a scrape looks the same.
const BLUR_MS: i64 = 300;

/// Returns the periods in which a server's clock was wrong.
pub fn clock_errors(own: &Series) -> Vec<ClockError> {
    let mut found: Vec<ClockError> = Vec::new();
    for (one, next) in own.pairs() {
        let (Some(before), Some(after)) = (one.timers_ms, next.timers_ms) else { continue };
        let span = Span { from_us: one.at_us, until_us: next.at_us };
        // The uptime is exact. The time between two scrapes also depends on how long the answers took.
        let truth = match (one.uptime_ms, next.uptime_ms) {
            (Some(one), Some(next)) => next.saturating_sub(one),
            _ => span.us() / 1000,
        };
        let off_ms = signed(after) - signed(before) - signed(truth);
        let is_jump = off_ms.abs() > BLUR_MS.max(signed(truth) / 2);
        if off_ms.abs() * 50 < signed(truth) || off_ms.abs() < 5 {
            continue;
        }
        match found.last_mut() {
            Some(known) if !is_jump && !known.is_jump && known.span.until_us == span.from_us => {
                known.span.until_us = span.until_us;
                known.off_ms += off_ms;
            }
            _ => found.push(ClockError { server: own.server.clone(), span, rate: 1.0, off_ms, is_jump }),
        }
    }
    for wrong in &mut found {
        let real = float(wrong.span.us() / 1000).max(1.0);
        wrong.rate = 1.0 + sign(wrong.off_ms) * float(wrong.off_ms.unsigned_abs()) / real;
    }
    found.retain(|wrong| wrong.off_ms.abs() > BLUR_MS);
    found
}

fn signed(ms: u64) -> i64 {
    i64::try_from(ms).unwrap_or(i64::MAX)
}

/// Returns -1.0 for a negative number, otherwise 1.0.
fn sign(of: i64) -> f64 {
    if of < 0 { -1.0 } else { 1.0 }
}
