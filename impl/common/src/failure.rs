//! Errors that end the program. The message says what is wrong, where, and what to do.

use std::fmt;
use std::path::Path;

use serde::{Deserialize, Serialize};

/// Exit codes. `check --help` lists those of `check`.
pub mod exit {
    /// Verified, or done.
    pub const OK: u8 = 0;
    /// Wrong arguments.
    pub const USAGE: u8 = 2;
    /// No violation, but the search is incomplete.
    pub const INCOMPLETE: u8 = 3;
    /// A property is violated.
    pub const VIOLATED: u8 = 12;
    /// No violation, but too little was tested: for example, a search missed a witness.
    pub const VACUOUS: u8 = 15;
    /// An expectation of a scenario failed.
    pub const UNEXPECTED: u8 = 20;
    /// Invalid input file.
    pub const DATA: u8 = 65;
    /// No server answers, or there is no leader.
    pub const UNREACHABLE: u8 = 69;
    /// Bug in this program.
    pub const INTERNAL: u8 = 70;
    /// File or network error.
    pub const IO: u8 = 74;
    /// Temporary failure, or a request with an unknown outcome.
    pub const TRY_AGAIN: u8 = 75;
}

/// An error that ends the program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// Exit code.
    pub exit: u8,
    /// Message for people.
    pub message: String,
}

impl Failure {
    /// Creates an error for wrong arguments.
    pub fn usage(message: impl Into<String>) -> Failure {
        Failure {
            exit: exit::USAGE,
            message: message.into(),
        }
    }

    /// Creates an error for a file with invalid content.
    pub fn data(message: impl Into<String>) -> Failure {
        Failure {
            exit: exit::DATA,
            message: message.into(),
        }
    }

    /// Creates an error for a file with invalid content, which begins with its path.
    pub fn in_file(path: &Path, why: impl std::fmt::Display) -> Failure {
        Failure::data(format!("{}: {why}", path.display()))
    }

    /// Creates an error for a file, directory or port that cannot be used.
    pub fn io(message: impl Into<String>) -> Failure {
        Failure {
            exit: exit::IO,
            message: message.into(),
        }
    }

    /// Creates an error for a path that cannot be read or written.
    pub fn at(path: &Path, error: &std::io::Error) -> Failure {
        Failure::io(format!("{}: {error}", path.display()))
    }

    /// Creates an error for a bug in this program.
    pub fn internal(message: impl Into<String>) -> Failure {
        Failure {
            exit: exit::INTERNAL,
            message: message.into(),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

/// Converts an error that names its path itself, as those of `fs-err` do.
impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Failure {
        Failure::io(error.to_string())
    }
}
