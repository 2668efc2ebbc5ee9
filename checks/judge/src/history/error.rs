//! Errors in a history.

use std::io;

use raftlab_units::Failure;

use super::Operation;

/// The reason why a history cannot be judged.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// Reading the file failed.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// A line is invalid.
    #[error("line {line}: {reason}")]
    Line {
        /// Number of the line, from 1.
        line: usize,
        /// Explanation.
        reason: String,
    },
    /// The history has no operations.
    #[error("the history is empty: it proves nothing")]
    Empty,
    /// None of these operations completed: each one failed, or its outcome is unknown.
    #[error("none of its {} operations is done: the history proves nothing", .0.len())]
    NothingDone(Vec<Operation>),
}

impl HistoryError {
    /// Creates the error for a line, counted from 1.
    pub(super) fn new(line: usize, reason: impl Into<String>) -> HistoryError {
        HistoryError::Line { line, reason: reason.into() }
    }
}

impl From<HistoryError> for Failure {
    fn from(error: HistoryError) -> Failure {
        match error {
            HistoryError::Io(error) => Failure::io(error.to_string()),
            wrong => Failure::data(wrong.to_string()),
        }
    }
}
