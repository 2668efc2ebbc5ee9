//! An operation on the key-value store, as its client sees it: what it asked for, when, and with what outcome.
//!
//! The load generator creates these, for real and for simulated servers. The linearizability check reads them.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Length in bytes above which a history keeps only the start of a value, with its length and its checksum.
const WHOLE_BYTES_MAX: usize = 256;

/// Number of characters that are kept of a longer value. A load begins each value with what makes it unique.
const KEPT_CHARACTERS: usize = 48;

/// Returns a value as histories have it. A long one is abridged, because many operations mention each value.
pub fn abridged(value: String) -> String {
    if value.len() <= WHOLE_BYTES_MAX {
        return value;
    }
    let start: String = value.chars().take(KEPT_CHARACTERS).collect();
    let checksum = crc32c::crc32c(value.as_bytes());
    format!("{start}… ({} bytes, checksum {checksum:08x})", value.len())
}

/// One request of one client for one key, with its outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// Number of the client.
    pub client: u64,
    /// Key that the request is for.
    pub key: String,
    /// Request.
    pub action: Action,
    /// Time just before the request was sent, in microseconds on a clock that all clients share.
    pub start_us: u64,
    /// Time just after the response arrived, in microseconds on the same clock. `None` without a response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end_us: Option<u64>,
    /// Outcome, as far as the client knows.
    pub outcome: Outcome,
    /// Time at which the client stopped waiting, in microseconds on the same clock as `start_us`. `None` if the outcome
    /// is known. The request may still take effect later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gave_up_us: Option<u64>,
    /// Reason why the operation failed, or why its outcome is unknown, if the client knows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// A request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    /// Writes a value.
    Put(String),
    /// Reads the value.
    Get,
    /// Compare-and-swap: replaces the value if it is the expected one. `None` means no value.
    Cas {
        /// Value that must be present.
        expected: Option<String>,
        /// New value.
        value: Option<String>,
    },
    /// Removes the value.
    Delete,
}

/// The outcome of an operation, as its client knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// A put or delete took effect.
    Done,
    /// A get returned this value. `None` means no value.
    Read(Option<String>),
    /// A cas found the expected value and replaced it.
    Swapped,
    /// A cas found this other value and changed nothing. `None` means no value.
    Unequal(Option<String>),
    /// The operation did not take effect and never will.
    Failed,
    /// The operation may have taken effect, may take effect at any later time, or may never do so.
    Unknown,
}

impl Operation {
    /// [Reason](Operation::reason) for a request to a server that does not lead.
    pub const NOT_LEADER: &str = "the server is not the leader";
    /// [Reason](Operation::reason) for a request to a server that does not run.
    pub const SERVER_DOWN: &str = "the server is down";
    /// [Reason](Operation::reason) for a write whose client first had to open a session, and could not.
    pub const NO_SESSION: &str =
        "no leader could commit the client's session, so the write was never sent";

    /// Creates an operation from its start and end, in microseconds. If the outcome is unknown, the second time is when
    /// the client stopped waiting.
    pub fn new(
        client: u64,
        key: String,
        action: Action,
        (start_us, end_us): (u64, u64),
        outcome: Outcome,
    ) -> Operation {
        let is_unknown = outcome == Outcome::Unknown;
        Operation {
            client,
            key,
            action,
            start_us,
            end_us: (!is_unknown).then_some(end_us),
            outcome,
            gave_up_us: is_unknown.then_some(end_us),
            reason: None,
        }
    }

    /// Replaces each value by its [`abridged`] form.
    pub fn abridge(&mut self) {
        let (expected, written) = match &mut self.action {
            Action::Put(value) => (None, Some(value)),
            Action::Cas { expected, value } => (expected.as_mut(), value.as_mut()),
            Action::Get | Action::Delete => (None, None),
        };
        let seen = match &mut self.outcome {
            Outcome::Read(value) | Outcome::Unequal(value) => value.as_mut(),
            _ => None,
        };
        for value in [expected, written, seen].into_iter().flatten() {
            *value = abridged(std::mem::take(value));
        }
    }

    /// Returns whether the operation completed: its outcome is neither failed nor unknown.
    pub fn is_done(&self) -> bool {
        !matches!(self.outcome, Outcome::Failed | Outcome::Unknown)
    }
}

impl Action {
    /// Returns the total length of the values in the request, in bytes.
    pub fn value_bytes(&self) -> usize {
        match self {
            Action::Put(value) => value.len(),
            Action::Cas { expected, value } => expected.iter().chain(value).map(String::len).sum(),
            Action::Get | Action::Delete => 0,
        }
    }

    /// Returns the name used in files.
    pub const fn name(&self) -> &'static str {
        match self {
            Action::Put(_) => "put",
            Action::Get => "get",
            Action::Cas { .. } => "cas",
            Action::Delete => "delete",
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Put(value) => write!(f, "put {value:?}"),
            Action::Cas { expected, value } => {
                write!(f, "cas {} → {}", Shown(expected), Shown(value))
            }
            Action::Get | Action::Delete => f.write_str(self.name()),
        }
    }
}

impl fmt::Display for Operation {
    /// Formats an operation: `put "a"`, `get → nothing`, `cas "a" → "b" not swapped: "c"`, or
    /// `get failed: the server is down`. A question mark means an unknown outcome.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.action.fmt(f)?;
        match &self.outcome {
            Outcome::Done => Ok(()),
            Outcome::Read(value) => write!(f, " → {}", Shown(value)),
            Outcome::Swapped => f.write_str(" swapped"),
            Outcome::Unequal(value) => write!(f, " not swapped: {}", Shown(value)),
            Outcome::Failed => match &self.reason {
                Some(reason) => write!(f, " failed: {reason}"),
                None => f.write_str(" failed"),
            },
            Outcome::Unknown => f.write_str(" ?"),
        }
    }
}

/// An optional value, formatted for people.
struct Shown<'a>(&'a Option<String>);

impl fmt::Display for Shown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(value) => write!(f, "{value:?}"),
            None => f.write_str("nothing"),
        }
    }
}
