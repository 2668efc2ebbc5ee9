//! Retries of a client: the server for the next attempt, the backoff, and when to give up.
//!
//! A client starts with the server that responded last. If that one is not the leader but names it, the leader is next.
//! Otherwise the client tries the known servers in turn.
//!
//! After a whole round without success, the client pauses, twice as long each time (exponential backoff). The pauses
//! are random, so that clients that wait for the same election do not all return at once.
//!
//! [`Retry`] reads no clock and sends nothing. The client library and the simulated clients both follow it.

use raftlab_core::{Span, Time};
use rand_chacha::rand_core::Rng;

/// Maximum length of the first backoff of a request.
const BACKOFF_MIN: Span = Span(10_000);

/// Upper limit for the length of a backoff, which doubles each time.
const BACKOFF_MAX: Span = Span(200_000);

/// State of the retries of one client, which sends one request at a time.
#[derive(Clone, Copy, Debug)]
pub struct Retry {
    /// Index of the server for the next attempt.
    server: usize,
    /// Time at which the client gives up on the current request.
    deadline: Time,
    /// Number of failed attempts since the last backoff.
    failures: usize,
    /// Maximum length of the next backoff.
    backoff: Span,
    /// True if an attempt of the current request may have taken effect.
    is_unknown: bool,
}

/// An attempt that did not settle the request.
#[derive(Clone, Copy, Debug)]
pub struct FailedAttempt {
    /// True if the attempt may have taken effect, or may still do so.
    pub may_be_done: bool,
    /// True if the client must not retry the request.
    pub is_final: bool,
    /// Server for the next attempt.
    pub next: NextServer,
}

/// Server for the next attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextServer {
    /// The server with this index, which was named as the leader.
    Leader(usize),
    /// The next server in the client's list.
    Following,
    /// The server of the failed attempt.
    Same,
    /// The server of the failed attempt, but after a backoff, because it is overloaded.
    Overloaded,
}

/// What a client does after a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryDecision {
    /// Send the request to [`Retry::server`].
    Send,
    /// Wait until this time, then call [`Retry::resume`].
    Backoff(Time),
    /// Report that the request had no effect, and never will.
    NotDone,
    /// Report that the outcome is unknown.
    Unknown,
}

impl Default for Retry {
    fn default() -> Retry {
        Retry {
            server: 0,
            deadline: Time(0),
            failures: 0,
            backoff: BACKOFF_MIN,
            is_unknown: false,
        }
    }
}

impl Retry {
    /// Starts a new request, which fails at `deadline`.
    pub fn begin(&mut self, deadline: Time) {
        *self = Retry {
            server: self.server,
            deadline,
            ..Retry::default()
        };
    }

    /// Returns the index of the server for the next attempt.
    pub fn server(&self) -> usize {
        self.server
    }

    /// Returns the time at which the request fails.
    pub fn deadline(&self) -> Time {
        self.deadline
    }

    /// Handles a failed attempt. `servers` is the number of servers that the client knows.
    pub fn fail(
        &mut self,
        attempt: FailedAttempt,
        servers: usize,
        now: Time,
        rng: &mut impl Rng,
    ) -> RetryDecision {
        self.is_unknown |= attempt.may_be_done;
        self.failures += 1;
        match attempt.next {
            NextServer::Leader(server) => self.server = server,
            NextServer::Following => self.server = (self.server + 1) % servers.max(1),
            NextServer::Same | NextServer::Overloaded => {}
        }

        if attempt.is_final || now >= self.deadline {
            return self.give_up();
        }
        let has_untried_servers = self.failures < servers;
        if has_untried_servers && attempt.next != NextServer::Overloaded {
            return RetryDecision::Send;
        }

        // Pause for a random time between half of the backoff and all of it.
        let half = self.backoff.0 / 2;
        let pause = Span(half + u64::from(rng.next_u32()) % half);
        self.failures = 0;
        self.backoff = BACKOFF_MAX.min(Span(2 * self.backoff.0));
        RetryDecision::Backoff(self.deadline.min(now.after(pause)))
    }

    /// Returns the next step after a backoff: send the request again, or give up after the deadline.
    pub fn resume(&self, now: Time) -> RetryDecision {
        if now >= self.deadline {
            self.give_up()
        } else {
            RetryDecision::Send
        }
    }

    fn give_up(&self) -> RetryDecision {
        if self.is_unknown {
            RetryDecision::Unknown
        } else {
            RetryDecision::NotDone
        }
    }
}
