//! Mistakes in scenarios, with their positions.

use std::fmt;

/// A mistake in a line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mistake {
    /// Column where it starts, in characters from 1.
    pub column: usize,
    /// Message that says what was found, and what is possible instead.
    pub message: String,
}

/// All mistakes in a file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct ScenarioError {
    /// Name of the file.
    pub file: String,
    /// Mistakes with their line numbers, from 1; at least one.
    pub mistakes: Vec<(usize, Mistake)>,
}

impl ScenarioError {
    /// Returns the line of the first mistake.
    pub fn line(&self) -> Option<usize> {
        self.mistakes.first().map(|(line, _)| *line)
    }
}

impl Mistake {
    pub(super) fn new(column: usize, message: impl Into<String>) -> Mistake {
        Mistake {
            column,
            message: message.into(),
        }
    }
}

impl fmt::Display for ScenarioError {
    /// Formats each mistake as `demo.scenario:3:6: …` on its own line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (line, mistake)) in self.mistakes.iter().enumerate() {
            if index > 0 {
                writeln!(f)?;
            }
            let Mistake { column, message } = mistake;
            write!(f, "{}:{line}:{column}: {message}", self.file)?;
        }
        Ok(())
    }
}
