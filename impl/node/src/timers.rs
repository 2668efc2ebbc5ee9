//! Timers of a server.
//!
//! The core says which timers run, and when to restart them. The host decides how long they take:
//!
//! | timer | duration |
//! |---|---|
//! | [`Timer::Election`] | random, between one and two election timeouts, new at each start (§5.2) |
//! | [`Timer::LeaderContact`] | one election timeout, or the promise to the leader if that is longer |
//! | [`Timer::Quorum`], [`Timer::Transfer`] | one election timeout |
//! | [`Timer::Heartbeat`], [`Timer::Retry`] | one heartbeat interval |

use raftlab_core::{Span, Time, Timer};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};

/// Durations of the timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    heartbeat: Span,
    election: Span,
}

/// Reason why a timing is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimingError {
    /// The heartbeat interval is 0, so the timer would fire without end.
    #[error("the heartbeat interval must not be 0")]
    Zero,
    /// The election timeout is not longer than the heartbeat interval, so followers would start elections although
    /// their leader is alive.
    #[error(
        "the election timeout ({} ms) must be longer than the heartbeat interval ({} ms): make it ten times as long",
        election.0 / 1000, heartbeat.0 / 1000
    )]
    ElectionTooShort {
        /// The election timeout that was rejected.
        election: Span,
        /// The heartbeat interval that was rejected.
        heartbeat: Span,
    },
}

impl Timing {
    /// Creates a timing with this heartbeat interval and this minimum election timeout.
    ///
    /// # Errors
    ///
    /// Returns an error if the heartbeat interval is 0, or not shorter than the election timeout.
    pub fn new(heartbeat: Span, election: Span) -> Result<Timing, TimingError> {
        if heartbeat == Span(0) {
            return Err(TimingError::Zero);
        }
        if election <= heartbeat {
            return Err(TimingError::ElectionTooShort { election, heartbeat });
        }
        Ok(Timing { heartbeat, election })
    }

    /// Returns the heartbeat interval.
    pub fn heartbeat(self) -> Span {
        self.heartbeat
    }

    /// Returns the minimum election timeout.
    pub fn election(self) -> Span {
        self.election
    }

    /// Returns whether a single lost heartbeat can cause an election, because two heartbeat intervals are longer than
    /// the election timeout. This is safe, but worth a warning.
    pub fn is_tight(self) -> bool {
        self.heartbeat.0 > self.election.0 / 2
    }
}

/// Timers of one server.
#[derive(Debug)]
pub struct Timers {
    timing: Timing,
    due: [Option<Time>; Timer::ALL.len()],
    rng: ChaCha8Rng,
}

impl Timers {
    /// Creates stopped timers. Servers of one cluster need different seeds. With equal seeds, their elections could be
    /// split again and again.
    pub fn new(timing: Timing, seed: u64) -> Timers {
        Timers { timing, due: [None; Timer::ALL.len()], rng: ChaCha8Rng::seed_from_u64(seed) }
    }

    /// Returns the durations of the timers.
    pub fn timing(&self) -> Timing {
        self.timing
    }

    /// Restarts a timer. `promise` is how long this server has promised to elect no other leader, or 0.
    pub fn restart(&mut self, timer: Timer, promise: Span, now: Time) {
        let span = match timer {
            Timer::Election => self.election_timeout(),
            Timer::LeaderContact => self.timing.election.max(promise),
            Timer::Quorum | Timer::Transfer => self.timing.election,
            Timer::Heartbeat | Timer::Retry => self.timing.heartbeat,
        };
        self.due[timer as usize] = Some(now.after(span));
    }

    /// Makes a running timer due now. Returns whether it was running.
    pub fn expire(&mut self, timer: Timer, now: Time) -> bool {
        let due = &mut self.due[timer as usize];
        *due = due.map(|_| now);
        due.is_some()
    }

    /// Stops and returns the most overdue of the `running` timers, or `None` if none is due. Timers that were due
    /// before it but are not in `running` are stopped and skipped.
    ///
    /// Of timers that are due at the same time, `Election` fires last: `LeaderContact` first ends the promise that
    /// blocks elections.
    pub fn pop(&mut self, now: Time, running: &[Timer]) -> Option<Timer> {
        loop {
            let due = |timer: Timer| self.due[timer as usize].filter(|due| *due <= now);
            let ran_out = Timer::ALL.into_iter().filter_map(|timer| Some((due(timer)?, timer)));
            let (_, timer) = ran_out.min_by_key(|(due, timer)| (*due, *timer == Timer::Election))?;
            self.due[timer as usize] = None;
            if running.contains(&timer) {
                return Some(timer);
            }
        }
    }

    /// Stops a timer, because the host has fired it itself.
    /// Returns when the next of the `running` timers is due.
    pub fn next(&self, running: &[Timer]) -> Option<Time> {
        running.iter().filter_map(|timer| self.due[*timer as usize]).min()
    }

    /// Returns a random duration between one and two election timeouts, uniformly distributed (§5.2).
    fn election_timeout(&mut self) -> Span {
        let election = self.timing.election.0;
        let drawn = (u128::from(self.rng.next_u64()) * u128::from(election)) >> 64;
        Span(election.saturating_add(u64::try_from(drawn).unwrap_or(u64::MAX)))
    }
}
