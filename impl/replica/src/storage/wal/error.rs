//! Errors and reports of the log.

use std::fmt;
use std::io;

use raftlab_common::Failure;
use raftlab_core::{LogId, ServerId};
use serde::Serialize;

/// Cluster and server that a log belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Cluster id, a random number.
    pub cluster: u128,
    /// Name of the server.
    pub server: ServerId,
}

/// Reason why a log was not opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The operating system reported an error.
    #[error("{operation}: {error}")]
    Io {
        /// Failed operation.
        operation: String,
        /// Error of the operating system.
        error: io::Error,
    },
    /// The directory contains files, but no log.
    #[error("the directory contains `{0}`, but no log: use an empty directory")]
    NoLog(String),
    /// The log belongs to another server or cluster.
    #[error("{file} belongs to {} in cluster {:032x}, but this is {} in cluster {:032x}: give each server its own directory",
        found.server, found.cluster, expected.server, expected.cluster)]
    Foreign {
        /// File that names the other owner.
        file: String,
        /// Owner according to the file.
        found: Identity,
        /// Owner that was expected.
        expected: Identity,
    },
    /// Another version of the program wrote the log.
    #[error(
        "{file} has format {found}, but this program reads format {known}: use the version that wrote it"
    )]
    Format {
        /// Name of the file.
        file: String,
        /// Format of the file.
        found: u32,
        /// Format that this program reads.
        known: u32,
    },
    /// Data that had been synced is damaged.
    #[error(
        "{file} is damaged at byte {offset}, in record {record}: {what}. Acknowledged data may be lost: \
         check the disk, and replace this server with an empty one under a new name"
    )]
    Damaged {
        /// Name of the file.
        file: String,
        /// Offset in the file, in bytes.
        offset: u64,
        /// Number of the record in the file, from 1; 0 is the header.
        record: u64,
        /// Description of the damage.
        what: &'static str,
    },
    /// A file that the log needs is missing.
    #[error(
        "{0} is missing. Acknowledged data may be lost: put the file back, or else replace this server with an \
         empty one under a new name"
    )]
    Missing(String),
    /// A record is intact, but contradicts the ones before it.
    #[error(
        "record {record} of {file} contradicts the records before it: this is a bug in the program that wrote it"
    )]
    Contradictory {
        /// Name of the file.
        file: String,
        /// Number of the record in the file, from 1.
        record: u64,
    },
}

/// Reason why a write failed. The log accepts no more writes, and the process must end. The next process reads what is
/// on disk.
///
/// A second attempt would be unsafe. It could succeed without the data that the first one lost (Rebello et al., "Can
/// Applications Recover from fsync Failures?", ATC 2020).
#[derive(Clone, Debug, thiserror::Error)]
#[error("{operation}: {error}")]
pub struct WriteError {
    /// Failed operation.
    pub operation: String,
    /// Error of the operating system.
    pub error: String,
    /// True if the disk was full. If so, the log opens again as soon as there is space.
    pub is_full: bool,
}

/// Summary of a recovery.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Recovery {
    /// True if there was no log before.
    pub is_new: bool,
    /// Number of segments read.
    pub segments: u64,
    /// Number of records read.
    pub records: u64,
    /// Total length of the records read, in bytes.
    pub bytes: u64,
    /// Last entry of the snapshot at the beginning of the log, if there is one.
    pub snapshot: Option<LogId>,
    /// Incomplete record at the end of the log, if any. It is not used: no message had depended on it.
    pub torn: Option<Torn>,
}

/// Record that was torn by a crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Torn {
    /// Name of the file.
    pub file: String,
    /// Offset of the record in the file, in bytes.
    pub offset: u64,
}

/// Summary for people.
impl fmt::Display for Recovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_new {
            return f.write_str("nothing: it is new");
        }

        write!(
            f,
            "{} records, {} bytes, in {} segments",
            self.records, self.bytes, self.segments
        )?;
        if let Some(last) = self.snapshot {
            write!(f, " after a snapshot up to {last}")?;
        }
        if let Some(Torn { file, offset }) = &self.torn {
            write!(
                f,
                "; removed an incomplete record from {file} at byte {offset}"
            )?;
        }
        Ok(())
    }
}

impl OpenError {
    /// Returns a function that adds the failed operation to an error of the operating system.
    pub(super) fn io(operation: impl Into<String>) -> impl FnOnce(io::Error) -> OpenError {
        move |error| OpenError::Io {
            operation: operation.into(),
            error,
        }
    }
}

impl From<OpenError> for Failure {
    fn from(error: OpenError) -> Failure {
        if matches!(error, OpenError::Io { .. }) {
            Failure::io(error.to_string())
        } else {
            Failure::data(error.to_string())
        }
    }
}

impl From<WriteError> for OpenError {
    fn from(failed: WriteError) -> OpenError {
        let advice = if failed.is_full {
            ": free some disk space, and try again"
        } else {
            ""
        };
        OpenError::Io {
            operation: failed.operation,
            error: io::Error::other(format!("{}{advice}", failed.error)),
        }
    }
}

impl WriteError {
    /// Returns a function that adds the failed operation to an error of the operating system.
    pub(crate) fn of(operation: impl Into<String>) -> impl FnOnce(io::Error) -> WriteError {
        move |error| WriteError {
            operation: operation.into(),
            error: error.to_string(),
            is_full: matches!(
                error.kind(),
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
            ),
        }
    }
}
