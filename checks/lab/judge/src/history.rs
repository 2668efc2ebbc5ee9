//! The requests of a run's clients and the responses they got: the input of [`linearizable`].
//!
//! Each client has one request at a time, until the response or its timeout. All clients read one clock: before they
//! send a request, and after the response arrives.
//!
//! All keys start without a value. Record every request that was *sent*, whatever became of it: if a write is missing
//! here, a read of its value looks like a read of something that was never written. [`History::complete`] adds the
//! writes of other clients from the servers' logs.
//!
//! [`linearizable`]: crate::linearizable

mod logged;

pub use raftlab_workload::operation::{Action, Operation, Outcome};

/// A put, delete or compare-and-swap in the servers' log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedWrite {
    /// Key.
    pub key: String,
    /// New value; `None` for a delete.
    pub value: Option<String>,
    /// True for a compare-and-swap.
    pub is_conditional: bool,
    /// Whether the write took effect; `None` if the log does not show that.
    pub has_effect: Option<bool>,
    /// Earliest and latest time at which it took effect, in microseconds on the clock of the history.
    pub between_us: (u64, u64),
}

/// All operations of a run. At least one is done, each outcome fits its request, and none ends before it starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    operations: Vec<Operation>,
}

/// The reason why a history cannot be judged.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// The operation at this position, counted from 1, is impossible for this reason.
    #[error("operation {0}: {1}")]
    Invalid(usize, String),
    /// The history has no operations.
    #[error("the history is empty: it proves nothing")]
    Empty,
    /// None of these operations completed: each one failed, or its outcome is unknown.
    #[error("none of its {} operations is done: the history proves nothing", .0.len())]
    NothingDone(Vec<Operation>),
}

impl History {
    /// Creates a history from operations in any order.
    ///
    /// # Errors
    ///
    /// Returns the first invalid operation by its position, counted from 1, or an error if no operation is done: such a
    /// history shows nothing.
    pub fn new(operations: Vec<Operation>) -> Result<History, HistoryError> {
        for (position, operation) in (1..).zip(&operations) {
            check(operation).map_err(|reason| HistoryError::Invalid(position, reason))?;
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
        return Err(format!(
            "a {} cannot have the outcome {:?}",
            operation.action.name(),
            operation.outcome
        ));
    }

    match operation.end_us {
        None if operation.is_done() => {
            Err("a completed operation needs an `end_us`, the time of its response".into())
        }
        Some(end) if end < operation.start_us => Err(format!(
            "the operation ends at {end} µs, before its start at {} µs",
            operation.start_us
        )),
        _ => Ok(()),
    }
}
