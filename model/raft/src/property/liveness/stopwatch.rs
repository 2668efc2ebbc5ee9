//! Measures how long the timers of one server really run, and compares that with what [`Timer`] documents.
//!
//! Progress alone says little about timers. A cluster still elects leaders if election timeouts vary by only a
//! microsecond, or if a follower ends its promise early, which makes a read from a lease stale.
//!
//! The stopwatch computes no deadline. It only has limits, which leave room for other designs: a leader may retry at a
//! fixed pace, or measure round trips and back off.

use std::ops::RangeInclusive;

use raftlab_core::{Driver, NodeId, Raft, Span, Time, Timer};

use super::{ELECTION, HEARTBEAT, MS};
use crate::property::CheckResult;

/// Number of successive election timeouts that are compared with each other.
const SAMPLE: usize = 12;
/// Minimum difference between the longest and the shortest timeout of a sample. Timeouts that are uniform between one
/// and two election timeouts are closer together in one of ten billion samples.
const SPREAD_MIN: u64 = ELECTION / 10;

/// The timers that run at one server, as its core has asked for them.
#[derive(Clone, Hash)]
pub(super) struct Stopwatch {
    running: Vec<Running>,
    /// Durations of the latest election timeouts in microseconds, until they fill a sample.
    election_timeouts: Vec<u64>,
}

/// A timer that runs.
#[derive(Clone, Hash)]
struct Running {
    timer: Timer,
    started: Time,
    /// Shortest and longest correct duration, in microseconds.
    limits: RangeInclusive<u64>,
}

impl Stopwatch {
    /// Returns a stopwatch for a server whose timers all start at the time `now`.
    pub(super) fn start(now: Time, raft: &Raft) -> Stopwatch {
        let running = raft
            .timers()
            .map(|timer| Running::start(now, timer, raft.promise()))
            .collect();
        Stopwatch {
            running,
            election_timeouts: Vec::new(),
        }
    }

    /// Records a step of the core, which has asked to start the timers in `restart`.
    pub(super) fn note_step(&mut self, now: Time, raft: &Raft, restart: &[Timer]) {
        for &timer in restart {
            self.running.retain(|running| running.timer != timer);
            self.running
                .push(Running::start(now, timer, raft.promise()));
        }
        self.running.retain(|running| raft.runs(running.timer));
    }

    /// Checks that no timer should have fired before `now`, and that a host that wakes up late still gets a timeout.
    pub(super) fn check_none_is_late(&self, now: Time, driver: &Driver) -> CheckResult {
        let id = driver.raft().id();
        for running in &self.running {
            let longest = *running.limits.end();
            if now > running.started.after(Span(longest)) {
                return Err(format!(
                    "{} has not fired after {} ms",
                    name(running.timer, id),
                    longest / MS
                ));
            }
        }

        // A real host wakes up a little after the deadline, and the driver must still report a timer as due then.
        let is_forgotten = driver
            .next_due()
            .is_some_and(|due| driver.due(due.after(Span(MS))).is_none());
        if is_forgotten {
            return Err(format!(
                "no timer of {id} is due if its host wakes up 1 ms after the deadline"
            ));
        }
        Ok(())
    }

    /// Checks that a timer of server `id` does not fire too early. A timer that has stopped may fire: the core ignores it.
    pub(super) fn check_timeout(&mut self, now: Time, timer: Timer, id: NodeId) -> CheckResult {
        let Some(index) = self
            .running
            .iter()
            .position(|running| running.timer == timer)
        else {
            return Ok(());
        };
        let Running {
            started, limits, ..
        } = self.running.remove(index);
        let duration = now.0 - started.0;
        if duration < *limits.start() {
            return Err(format!(
                "{} fires after {} ms, but must run for at least {} ms",
                name(timer, id),
                duration / MS,
                limits.start() / MS
            ));
        }

        if timer == Timer::Election {
            self.check_spread(duration, id)
        } else {
            Ok(())
        }
    }

    /// Adds an election timeout to the sample. Once that is full, checks that its timeouts differ enough (§5.2).
    fn check_spread(&mut self, duration: u64, id: NodeId) -> CheckResult {
        self.election_timeouts.push(duration);
        if self.election_timeouts.len() < SAMPLE {
            return Ok(());
        }

        let mut sample = std::mem::take(&mut self.election_timeouts);
        sample.sort_unstable();
        let shortest = sample[0];
        let longest = sample[SAMPLE - 1];
        if longest - shortest < SPREAD_MIN {
            return Err(format!(
                "the election timeouts of {id} are not random: {SAMPLE} in a row last {} to {} ms",
                shortest / MS,
                longest / MS
            ));
        }
        Ok(())
    }
}

impl Running {
    /// Starts a timer of a server that has promised to elect no other leader for `promise`.
    fn start(now: Time, timer: Timer, promise: Span) -> Running {
        let limits = match timer {
            Timer::Election | Timer::Quorum | Timer::Transfer => ELECTION..=2 * ELECTION,
            Timer::LeaderContact => {
                let shortest = ELECTION.max(promise.0);
                shortest..=shortest.saturating_mul(2)
            }
            Timer::Heartbeat => HEARTBEAT / 2..=HEARTBEAT,
            Timer::Commit => 0..=HEARTBEAT,
            Timer::Retry(_) => MS..=ELECTION,
        };
        Running {
            timer,
            started: now,
            limits,
        }
    }
}

/// Returns the name of a timer of server `id`, for an explanation.
fn name(timer: Timer, id: NodeId) -> String {
    let kind = match timer {
        Timer::Election => "election",
        Timer::LeaderContact => "leader-contact",
        Timer::Heartbeat => "heartbeat",
        Timer::Commit => "commit",
        Timer::Quorum => "check-quorum",
        Timer::Transfer => "transfer",
        Timer::Retry(follower) => return format!("the retry timer of {id} for {follower}"),
    };
    format!("the {kind} timer of {id}")
}
