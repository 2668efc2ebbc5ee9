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
//! here, a read of its value looks like a read of something that was never written. [`History::complete`] adds the
//! writes of other clients from the servers' logs.
//!
//! [`linearizable`]: crate::linearizable

mod error;
mod line;
mod logged;
mod read;
mod report;
mod write;

use std::collections::BTreeMap;

pub use raftlab_node::operation::{Action, Operation, Outcome};

pub use self::error::HistoryError;
pub use self::logged::LoggedWrite;
pub use self::report::{HistoryReport, OtherClients, judge};
pub use self::write::Writer;

/// Name and version of the format.
pub const SCHEMA: &str = "raftlab-history/1";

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
            check(operation).map_err(|reason| HistoryError::new(at + 1, reason))?;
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

/// Checks that the outcome of an operation fits its request, and that the times are possible.
fn check(operation: &Operation) -> Result<(), String> {
    let fits = match (&operation.action, &operation.outcome) {
        (_, Outcome::Failed | Outcome::Unknown) => true,
        (action, Outcome::Done) => matches!(action, Action::Put(_) | Action::Delete),
        (action, Outcome::Read(_)) => *action == Action::Get,
        (action, Outcome::Swapped | Outcome::Unequal(_)) => matches!(action, Action::Cas { .. }),
    };
    if !fits {
        return Err(format!("a {} cannot have the outcome {:?}", operation.action.name(), operation.outcome));
    }
    match operation.end_us {
        None if operation.is_done() => {
            Err("a completed operation needs an `end_us`, the time of its response".into())
        }
        Some(end) if end < operation.start_us => {
            Err(format!("the operation ends at {end} µs, before its start at {} µs", operation.start_us))
        }
        _ => Ok(()),
    }
}
