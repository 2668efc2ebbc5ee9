//! Commands that a person pastes into a shell.

use std::fmt::{self, Display};

use crate::os::quoted;

/// A command line. It prints as one line, with every word quoted as needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShellCommand {
    /// Pieces of the line: the program, a word, or a flag with its value.
    pieces: Vec<String>,
}

impl ShellCommand {
    /// Begins a command. `start` is printed as it is, and may have several words.
    pub fn new(start: &str) -> ShellCommand {
        ShellCommand {
            pieces: vec![start.to_string()],
        }
    }

    /// Appends a word.
    #[must_use]
    pub fn word(mut self, word: impl Display) -> ShellCommand {
        self.pieces.push(quoted(&word.to_string()));
        self
    }

    /// Appends a flag and its value.
    #[must_use]
    pub fn flag(mut self, flag: &str, value: impl Display) -> ShellCommand {
        self.pieces
            .push(format!("{} {}", quoted(flag), quoted(&value.to_string())));
        self
    }
}

impl Display for ShellCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.pieces.join(" "))
    }
}
