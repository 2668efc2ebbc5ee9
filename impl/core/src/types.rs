//! Newtypes for terms, indexes, server ids and times, so that they cannot be confused.
//!
//! They print in one short notation everywhere: `n1` is a server, and `3@2` is index 3 in term 2.

use alloc::sync::Arc;
use core::fmt;

use serde::{Deserialize, Serialize};

/// Term of Raft, which acts as a logical clock. Each term has at most one leader (§5.1). Term 0 is before the first
/// election.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Term(pub u64);

/// Position in the log. The first entry has index 1 (Figure 2).
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Index(pub u64);

/// Id of a server. It is never reused: a server that has lost its disk needs a new one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ServerId(pub u64);

/// Monotonic local time in microseconds. Times of different servers are not comparable.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Time(pub u64);

/// Duration in microseconds.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Span(pub u64);

/// Number of a round of heartbeats, by which a leader confirms its leadership (dissertation 6.4). The first round of
/// each leadership is 1.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Round(pub u64);

/// Id of a client's read, chosen by the host.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReadId(pub u64);

/// Index and term of an entry. Together they identify it, because of Log Matching (§5.3).
///
/// The derived order compares the term first, then the index. That *is* the rule of §5.4.1: the log whose last `LogId`
/// is greater is more up-to-date.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LogId {
    /// Term of the leader that created the entry.
    pub term: Term,
    /// Position of the entry.
    pub index: Index,
}

/// Command for the replicated state machine. Raft does not look at its bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Command(#[serde(with = "crate::bytes")] pub Arc<[u8]>);

impl Term {
    /// Returns the next term, or `None` after the last possible one.
    pub fn next(self) -> Option<Term> {
        self.0.checked_add(1).map(Term)
    }
}

impl Index {
    /// Returns the next index, or the same one after the last possible index, which no log reaches.
    #[must_use]
    pub fn next(self) -> Index {
        Index(self.0.saturating_add(1))
    }

    /// Returns the previous index, or 0 for 0.
    #[must_use]
    pub fn prev(self) -> Index {
        Index(self.0.saturating_sub(1))
    }
}

impl Time {
    /// Returns the time that is `span` later.
    #[must_use]
    pub fn after(self, span: Span) -> Time {
        Time(self.0.saturating_add(span.0))
    }
}

impl Round {
    /// Returns the next round.
    #[must_use]
    pub fn next(self) -> Round {
        Round(self.0.saturating_add(1))
    }
}

impl LogId {
    /// Position before the first entry. All logs match up to here.
    pub const ZERO: LogId = LogId {
        term: Term(0),
        index: Index(0),
    };

    /// Creates a log position.
    pub fn new(term: Term, index: Index) -> LogId {
        LogId { term, index }
    }
}

impl Command {
    /// Creates a command from these bytes.
    pub fn new(bytes: &[u8]) -> Command {
        Command(bytes.into())
    }
}

impl fmt::Display for Command {
    /// Prints text as it is, and other bytes in hexadecimal.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match core::str::from_utf8(&self.0) {
            Ok(text) if !text.is_empty() && text.chars().all(|c| c.is_ascii_graphic()) => {
                f.write_str(text)
            }
            _ => {
                f.write_str("0x")?;
                self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
        }
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for ReadId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "r{}", self.0)
    }
}

impl fmt::Display for ServerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

/// Implements `Debug` by `Display`, so that a type prints in the same notation everywhere.
macro_rules! debug_as_display {
    ($($name:ty),* $(,)?) => {$(
        impl core::fmt::Debug for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                core::fmt::Display::fmt(self, f)
            }
        }
    )*};
}
pub(crate) use debug_as_display;

debug_as_display!(Term, Index, ServerId, LogId, Command, Span, Round, ReadId);
