//! Client sessions: each command is executed once, however often it is sent (§8; dissertation 6.3).
//!
//! **Problem.** A client gets no response. Its command may have been lost, or committed by a leader that then crashed.
//! If the client sends it again, it may be in the log twice, and would be executed twice.
//!
//! **Idea.** Each command has a number. All state machines remember the responses to the latest commands of each
//! client, and answer a repeated command from memory. They use only what is in the log, so they all decide alike.
//!
//! **Example.** This table belongs to the host's state machine:
//!
//! ```
//! use std::num::NonZeroUsize;
//!
//! use raftlab_core::{Index, SessionOutcome, Request, Sequence, Sessions};
//!
//! let mut sessions = Sessions::new(NonZeroUsize::new(1_000).unwrap());
//! let mut balance = 0;
//! // The entry at index 2 opens a session, and the one at 3 carries its first command.
//! let session = sessions.open(Index(2)).session;
//! let deposit = Request { session, sequence: Sequence(1), unanswered: Sequence(1) };
//! let mut execute = || { balance += 10; balance };
//! assert_eq!(sessions.apply(Index(3), deposit, &mut execute), SessionOutcome::Executed(&10));
//! // The answer was lost. What the client sends again comes out at index 5.
//! assert_eq!(sessions.apply(Index(5), deposit, &mut execute), SessionOutcome::Repeated(&10));
//! assert_eq!(balance, 10);
//! ```
//!
//! A response is kept until the client acknowledges it with a later command.
//!
//! **Expiry.** The number of sessions is limited. When the table is full, a new session replaces an old one:
//!
//! - If sessions that never executed a command fill half of the table, the oldest of them expires. So a client that
//!   only opens sessions can push out the sessions of others only until it has half of the table.
//! - Otherwise the least recently used session expires. "Recently" refers to log indexes, not to a clock, which would
//!   differ between servers.
//!
//! A command in an expired session is refused and *not* executed: it may have been executed before.
//!
//! **Caveats.** The table is part of the state machine, and must be saved and restored together with it. A client whose
//! session has expired cannot find out what happened to its last commands. To keep an idle session open, a client can
//! send commands that do nothing. The host must limit how many commands a client may have in progress, because a
//! session keeps all unacknowledged responses.

use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry as Slot;
use core::fmt;
use core::num::NonZeroUsize;

use serde::{Deserialize, Serialize};

use crate::types::{Index, debug_as_display};

/// Id of a session: the index of the entry that opened it. It is unique, and the same on all servers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SessionId(pub Index);

/// Number of a command within its session. A retry has the same number as the first attempt.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Sequence(pub u64);

/// Identification that a client sends with each command. In a retry, only `unanswered` may differ.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Request {
    /// Session of the client.
    pub session: SessionId,
    /// Number of the command.
    pub sequence: Sequence,
    /// Lowest command number to which the client has no response yet. The responses to all lower numbers can be
    /// deleted.
    pub unanswered: Sequence,
}

/// Sessions of all clients, with the responses `R` that may be needed again.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Sessions<R> {
    sessions_max: NonZeroUsize,
    open: BTreeMap<SessionId, Session<R>>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
struct Session<R> {
    /// Index of the latest entry that used this session.
    used: Index,
    /// Lowest sequence number of a command whose response the client may still need.
    unanswered: Sequence,
    responses: BTreeMap<Sequence, R>,
}

/// Result of opening a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Opened {
    /// The new session.
    pub session: SessionId,
    /// The session that expired to make room, if any.
    pub expired: Option<SessionId>,
}

/// Result of applying a command. It is the same on all servers.
#[must_use = "an outcome is what the client is told"]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionOutcome<'a, R> {
    /// The command was executed now.
    Executed(&'a R),
    /// The command was executed before, and this was its response.
    Repeated(&'a R),
    /// The command was executed before, and the client already has the response. This is a delayed duplicate, and no
    /// client waits for it.
    Discarded,
    /// The session does not exist, or has expired. The command was *not* executed now, but may have been executed
    /// before. The client must be told, and must not simply repeat the command in a new session.
    Expired,
}

impl<R> Sessions<R> {
    /// Creates a table for at most `sessions_max` sessions. All servers of a cluster must use the same number.
    pub fn new(sessions_max: NonZeroUsize) -> Sessions<R> {
        Sessions {
            sessions_max,
            open: BTreeMap::new(),
        }
    }

    /// Opens a new session. Its id is `at`, the index of the log entry that opens it. If the table is full, another
    /// session expires: the oldest one that never executed a command if these fill half of the table, otherwise the
    /// least recently used one.
    pub fn open(&mut self, at: Index) -> Opened {
        let session = SessionId(at);
        let is_full = self.open.len() >= self.sessions_max.get();
        let expired = if is_full { self.next_to_expire() } else { None };
        if let Some(expired) = expired {
            self.open.remove(&expired);
        }

        let new = Session {
            used: at,
            unanswered: Sequence::default(),
            responses: BTreeMap::new(),
        };
        self.open.insert(session, new);
        Opened { session, expired }
    }

    /// Executes the command of the entry at index `at`, unless it was executed before or its session has expired.
    pub fn apply(
        &mut self,
        at: Index,
        request: Request,
        execute: impl FnOnce() -> R,
    ) -> SessionOutcome<'_, R> {
        let Some(session) = self.open.get_mut(&request.session) else {
            return SessionOutcome::Expired;
        };
        session.used = at;

        // A client cannot already have the response to the command that it sends.
        session.acknowledge(request.unanswered.min(request.sequence));
        if request.sequence < session.unanswered {
            return SessionOutcome::Discarded;
        }
        match session.responses.entry(request.sequence) {
            Slot::Occupied(known) => SessionOutcome::Repeated(known.into_mut()),
            Slot::Vacant(new) => SessionOutcome::Executed(new.insert(execute())),
        }
    }

    /// Returns whether this session is open.
    pub fn is_open(&self, session: SessionId) -> bool {
        self.open.contains_key(&session)
    }

    /// Returns whether the table has the response to this command, so that a retry would not execute it.
    pub fn has_response(&self, request: Request) -> bool {
        let session = self.open.get(&request.session);
        session.is_some_and(|session| session.responses.contains_key(&request.sequence))
    }

    /// Returns the number of responses that all sessions keep. This visits every session.
    pub fn kept_responses(&self) -> usize {
        self.open
            .values()
            .map(|session| session.responses.len())
            .sum()
    }

    /// Returns the session that expires when a new one needs its place.
    fn next_to_expire(&self) -> Option<SessionId> {
        let mut unused = self
            .open
            .iter()
            .filter(|(_, session)| !session.has_executed())
            .map(|(id, _)| *id);
        let oldest = unused.next();
        let count = usize::from(oldest.is_some()) + unused.count();
        if 2 * count >= self.sessions_max.get() {
            return oldest;
        }

        // An entry belongs to one session at most, so there are no ties.
        let candidates = self
            .open
            .iter()
            .filter(|(_, session)| session.has_executed());
        candidates
            .min_by_key(|(id, session)| (session.used, **id))
            .map(|(id, _)| *id)
    }
}

impl<R> Session<R> {
    /// Returns whether a command was executed in this session. The response to the latest one is always kept.
    fn has_executed(&self) -> bool {
        !self.responses.is_empty()
    }

    /// Deletes the responses to all numbers below `unanswered`. A delayed retry may have a lower number, which changes
    /// nothing.
    fn acknowledge(&mut self, unanswered: Sequence) {
        if unanswered > self.unanswered {
            self.unanswered = unanswered;
            self.responses = self.responses.split_off(&unanswered);
        }
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s{}", self.0)
    }
}

impl fmt::Display for Sequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for Request {
    /// Prints `s2#1` for the first command of the session that index 2 opened.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.session, self.sequence)
    }
}

debug_as_display!(SessionId, Sequence, Request);
