//! The requests of a run's clients and the responses they got: `history.jsonl`, the input of [`linearizable`].
//!
//! The first line names the format, each further line is an operation, and the last line holds the number of
//! operations. Without that last line, a truncated file would look like a short one.
//!
//! ```text
//! {"schema":"raftlab-history/1","seed":7}
//! {"client":1,"key":"k","op":"put","argument":"a","start_us":10,"end_us":25,"outcome":"done"}
//! {"client":2,"key":"k","op":"get","start_us":12,"end_us":20,"outcome":"done","value":"a"}
//! {"client":2,"key":"k","op":"cas","expected":"a","argument":null,"start_us":31,"end_us":40,"outcome":"done","swapped":true}
//! {"client":1,"key":"k","op":"cas","expected":"a","argument":"b","start_us":41,"end_us":52,"outcome":"done","swapped":false,"value":null}
//! {"client":1,"key":"k","op":"delete","start_us":60,"end_us":null,"outcome":"unknown","reason":"no reply in time"}
//! {"operations":5}
//! ```
//!
//! | field | meaning |
//! |---|---|
//! | `client` | number of the client; it has one request at a time, until the response or its timeout |
//! | `op`, `key`, `argument` | the request: `put`, `get`, `cas` or `delete`; `null` means no value |
//! | `expected` | for `cas`: the value that must be present; `null` means no value |
//! | `start_us`, `end_us` | microseconds on one clock for all clients: before the request was sent, after the response arrived; `null` without a response |
//! | `outcome` | `done`; `failed`: it did not take effect and never will; `unknown`: it may take effect at any later time, or never |
//! | `swapped` | for a completed `cas`: whether it replaced the value |
//! | `value` | for a completed `get`, and for a `cas` that did not swap: the value found; `null` means no value |
//! | `reason` | why it failed, or why the outcome is unknown, in words; optional |
//!
//! All keys start without a value. Record every request that was *sent*, whatever became of it: if a write is missing
//! here, a read of its value looks like a read of something that was never written.
//!
//! [`linearizable`]: crate::linearizable

mod error;
mod line;
mod read;
mod write;

use std::collections::BTreeMap;
use std::fmt;

pub use self::error::HistoryError;
pub use self::write::Writer;

/// Name and version of the format.
pub const SCHEMA: &str = "raftlab-history/1";

/// One request of one client for one key, with its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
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
    pub end_us: Option<u64>,
    /// Outcome, as far as the client knows.
    pub outcome: Outcome,
    /// Time at which the client stopped waiting, in microseconds on the same clock as `start_us`. `None` if the outcome
    /// is known. The request may still take effect later.
    pub gave_up_us: Option<u64>,
    /// Reason why the operation failed, or why its outcome is unknown, if the client knows it.
    pub reason: Option<String>,
}

/// A request.
#[derive(Clone, Debug, PartialEq, Eq)]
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
#[derive(Clone, Debug, PartialEq, Eq)]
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

/// All operations of a run. At least one is done, each outcome fits its request, and none ends before it starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    operations: Vec<Operation>,
}

/// Metadata of a run, such as its seed, by field name. Stored in the first line of a history file.
pub type About = BTreeMap<String, serde_json::Value>;

impl History {
    /// Creates a history from operations in any order.
    ///
    /// # Errors
    ///
    /// Returns the first invalid operation by its position, counted from 1, or an error if no operation is done: such a
    /// history shows nothing.
    pub fn new(operations: Vec<Operation>) -> Result<History, HistoryError> {
        for (at, operation) in operations.iter().enumerate() {
            operation.check().map_err(|reason| HistoryError::new(at + 1, reason))?;
        }
        if operations.is_empty() {
            return Err(HistoryError::Empty);
        }
        if !operations.iter().any(Operation::is_done) {
            return Err(HistoryError::NothingDone(operations));
        }
        Ok(History { operations })
    }

    /// Returns the operations, in the order in which they were given.
    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }
}

impl Operation {
    /// Creates an operation from its start and end, in microseconds. If the outcome is unknown, the second time is when
    /// the client stopped waiting.
    pub fn new(
        client: u64,
        key: String,
        action: Action,
        (start_us, end_us): (u64, u64),
        outcome: Outcome,
    ) -> Operation {
        let (end_us, gave_up_us) =
            if outcome == Outcome::Unknown { (None, Some(end_us)) } else { (Some(end_us), None) };
        Operation { client, key, action, start_us, end_us, outcome, gave_up_us, reason: None }
    }

    /// Returns whether the operation completed: its outcome is neither failed nor unknown.
    pub fn is_done(&self) -> bool {
        !matches!(self.outcome, Outcome::Failed | Outcome::Unknown)
    }

    /// Checks that the outcome fits the request, and that the times are possible.
    fn check(&self) -> Result<(), String> {
        let fits = match (&self.action, &self.outcome) {
            (_, Outcome::Failed | Outcome::Unknown) => true,
            (action, Outcome::Done) => matches!(action, Action::Put(_) | Action::Delete),
            (action, Outcome::Read(_)) => *action == Action::Get,
            (action, Outcome::Swapped | Outcome::Unequal(_)) => matches!(action, Action::Cas { .. }),
        };
        if !fits {
            return Err(format!("a {} cannot have the outcome {:?}", self.action.name(), self.outcome));
        }
        match self.end_us {
            None if self.is_done() => {
                Err("a completed operation needs an `end_us`, the time of its response".into())
            }
            Some(end) if end < self.start_us => {
                Err(format!("the operation ends at {end} µs, before its start at {} µs", self.start_us))
            }
            _ => Ok(()),
        }
    }
}

impl Action {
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

impl fmt::Display for Operation {
    /// Formats an operation: `put "a"`, `get → nothing`, `cas "a" → "b" not swapped: "c"`, or
    /// `get failed: the server is down`. A question mark means an unknown outcome.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.action {
            Action::Put(value) => write!(f, "put {value:?}")?,
            Action::Get => f.write_str("get")?,
            Action::Cas { expected, value } => write!(f, "cas {} → {}", Shown(expected), Shown(value))?,
            Action::Delete => f.write_str("delete")?,
        }
        match &self.outcome {
            Outcome::Done => Ok(()),
            Outcome::Read(value) => write!(f, " → {}", Shown(value)),
            Outcome::Swapped => f.write_str(" swapped"),
            Outcome::Unequal(value) => write!(f, " not swapped: {}", Shown(value)),
            Outcome::Failed => {
                f.write_str(" failed")?;
                self.reason.iter().try_for_each(|reason| write!(f, ": {reason}"))
            }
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
