//! Trouble that a log shows without a known message: errors, repeated warnings, slow requests, and restart loops.
//!
//! **Problem.** The table of messages will never be complete, so a log without a known cause may still show a fault. But
//! healthy servers log errors, too: dozens in each rolling restart.
//!
//! **Idea.** Those errors are about the contact with other servers, and come close to a start, a stop or an election.
//! Only such lines are excused. Every other error counts, and so does every other warning that is repeated.

use raftlab_observe::Span;

use super::Facts;
use crate::input::logs::formats::Level;
use crate::input::logs::log::{Errors, Log, Moment, Transition};
use crate::names::{CauseName, LogEvent};
use crate::table::REPEATS;

/// Time before and after a transition in which servers complain about their contact, in microseconds.
const BEFORE_US: u64 = 60_000_000;
const AFTER_US: u64 = 15_000_000;

/// Number of starts, or of stops, that make a loop. An upgrade and its rollback need fewer.
const LOOP_RUNS: usize = 4;
/// Longest time between two starts of a loop, in microseconds.
const LOOP_GAP_US: u64 = 3_600_000_000;

/// Time before the first scrape of running servers within which their logs describe the present, in microseconds.
const PRESENT_US: u64 = 600_000_000;

/// Lines of one pattern that nothing excuses.
pub struct Trouble<'a> {
    pub server: &'a str,
    pub errors: &'a Errors,
    /// Time of the latest of them, in microseconds since 1970.
    pub last_us: u64,
    /// False if the running servers were checked long after it.
    pub is_present: bool,
}

/// Starts of one server that follow each other closely.
pub struct RestartLoop<'a> {
    pub server: &'a str,
    pub runs: usize,
    pub span: Span,
    /// False if the server has since run for much longer than it did in the loop.
    pub is_ongoing: bool,
}

/// Returns the trouble in all logs, the gravest and most frequent first.
pub fn troubles(facts: &Facts) -> Vec<Trouble<'_>> {
    let unrest = unrest(facts);
    let is_live = facts.input.checks.is_some();
    let since_us = if is_live {
        facts.since_us(PRESENT_US)
    } else {
        0
    };

    let mut troubles = Vec::new();
    for log in &facts.input.logs {
        for errors in log
            .errors
            .values()
            .filter(|errors| !is_left_to_table(facts, log, errors))
        {
            let Some(last) = last_unexcused(facts, log, errors, &unrest) else {
                continue;
            };
            let is_present = last.at_us >= since_us || last.at_us == 0;
            troubles.push(Trouble {
                server: &log.server,
                errors,
                last_us: last.at_us,
                is_present,
            });
        }
    }

    troubles.sort_by_key(|Trouble { server, errors, .. }| {
        (
            std::cmp::Reverse((errors.level, errors.count)),
            *server,
            errors.first.moment,
        )
    });
    troubles
}

/// Returns whether lines with a known message should not be reported as trouble, because their cause is already
/// settled: by metrics, by passed health checks, or by a later line that ends it.
fn is_left_to_table(facts: &Facts, log: &Log, errors: &Errors) -> bool {
    let Some(cause) = errors.cause.filter(|_| errors.slowest_us.is_none()) else {
        return false;
    };
    let is_measured = facts.has_scrapes() && errors.level == Level::Warning;
    let is_planned =
        |line| cause == CauseName::MemberRemoved && super::planned::is_removal(facts, line);
    let is_current = facts
        .current(cause)
        .any(|line| line.server == log.server && !is_planned(line));
    is_measured || facts.is_confirmed() || !is_current
}

/// Returns the latest line of a pattern that is not excused, if there are enough of them to count.
fn last_unexcused(facts: &Facts, log: &Log, errors: &Errors, unrest: &[Span]) -> Option<Moment> {
    let mut lines: Vec<Moment> = errors.moments.iter().copied().collect();

    // A slow request is excused only by a defragmentation, because requests wait for that to finish.
    if errors.slowest_us.is_some() {
        for other in &facts.input.lines {
            if other.is(LogEvent::Defragmentation) && other.server == log.server {
                lines.retain(|line| !around(other.at_us()).covers(line.at_us));
            }
        }
        return lines.pop();
    }

    // A server that is being stopped logs errors on its way out. These are excused, but a fatal error is not.
    if errors.level != Level::Fatal {
        lines.retain(|line| !follows(log, Transition::Stop, *line));
    }
    if errors.is_about_contact {
        lines.retain(|line| !unrest.iter().any(|span| span.covers(line.at_us)));
    }
    if errors.level > Level::Warning {
        return lines.pop();
    }

    // A warning counts only if it is repeated. But each start warns about the same settings, perhaps once for each
    // listener, so up to `REPEATS` lines for each start are excused.
    let at_start = lines
        .iter()
        .filter(|line| follows(log, Transition::Start, **line))
        .count() as u64;
    let starts = log.moments_of(Transition::Start).count() as u64;
    let unexcused = lines.len() as u64 - at_start.min(REPEATS * starts);
    if unexcused >= REPEATS {
        lines.pop()
    } else {
        None
    }
}

/// Returns whether a line was logged as part of a start or a stop of its server. `kind` selects which of the two.
fn follows(log: &Log, kind: Transition, line: Moment) -> bool {
    // Some warnings about settings come just before the line that announces the start.
    let is_announced = |start: Moment| start > line && start.at_us <= line.at_us + 1_000_000;
    if kind == Transition::Start && log.moments_of(kind).any(is_announced) {
        return true;
    }

    let mut earlier = log
        .transitions
        .iter()
        .rev()
        .filter(|(moment, _)| moment.number <= line.number);
    let latest = earlier.find(|(_, other)| *other != Transition::Contact);
    latest.is_some_and(|(moment, other)| *other == kind && line.at_us <= moment.at_us + AFTER_US)
}

fn around(at_us: u64) -> Span {
    Span::new(at_us.saturating_sub(BEFORE_US), at_us + AFTER_US)
}

/// Returns the periods in which servers are expected to miss each other.
fn unrest(facts: &Facts) -> Vec<Span> {
    let mut spans = Vec::new();
    for log in &facts.input.logs {
        let mut away_since_us = None;
        for &(Moment { at_us, .. }, kind) in &log.transitions {
            match kind {
                Transition::Start => {
                    away_since_us.get_or_insert(at_us);
                }
                // Errors before a stop may be the reason for it, so only those after it are expected.
                Transition::Stop => {
                    away_since_us.get_or_insert(at_us);
                    spans.push(Span::new(at_us, at_us + AFTER_US));
                }
                // The server has found the others. It was expected to be missed for the whole time since its stop or
                // its first start, however long that was.
                Transition::Contact => {
                    if let Some(since_us) = away_since_us.take() {
                        spans.push(Span::new(since_us, at_us));
                    }
                    spans.push(around(at_us));
                }
            }
        }
    }
    spans
}

/// Returns the latest restart loop of each server that has one.
pub fn restart_loops(facts: &Facts) -> Vec<RestartLoop<'_>> {
    let mut loops = Vec::new();
    for log in &facts.input.logs {
        // An excerpt may have only the starts, or only the stops.
        let found = [Transition::Stop, Transition::Start].map(|kind| latest_loop(facts, log, kind));
        loops.extend(found.into_iter().flatten().max_by_key(|found| found.runs));
    }
    loops
}

/// Returns the latest series of at least `LOOP_RUNS` starts, or stops, that follow each other closely in a log.
fn latest_loop<'a>(facts: &Facts, log: &'a Log, kind: Transition) -> Option<RestartLoop<'a>> {
    let times: Vec<u64> = log.moments_of(kind).map(|moment| moment.at_us).collect();
    let series = times.chunk_by(|before, next| next.abs_diff(*before) <= LOOP_GAP_US);
    let loop_times = series.rev().find(|times| times.len() >= LOOP_RUNS)?;
    let span = Span::around(loop_times.iter().copied())?;
    let longest_us = loop_times
        .windows(2)
        .map(|pair| pair[1].abs_diff(pair[0]))
        .max()?;
    let end_us = if facts.input.checks.is_some() {
        facts.span.until_us
    } else {
        log.last.at_us
    };
    let is_ongoing = end_us <= span.until_us + PRESENT_US.max(2 * longest_us);
    Some(RestartLoop {
        server: &log.server,
        runs: loop_times.len(),
        span,
        is_ongoing,
    })
}
