//! Reads a history.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use super::line::{End, Header, Line};
use super::{About, History, HistoryError, Operation, SCHEMA};

impl History {
    /// Reads a history and the facts in its first line.
    ///
    /// # Errors
    ///
    /// Returns the first invalid line, or an error if the history cannot be read, is truncated, or has no completed
    /// operation.
    pub fn read(reader: impl BufRead) -> Result<(About, History), HistoryError> {
        let mut lines = (1..).zip(reader.lines()).map(|(at, line)| (at, text(at, line)));
        let header = lines.next().map(|(_, line)| line).transpose()?.unwrap_or_default();
        let about = parse_header(&header)?;
        let mut operations = Vec::new();
        let mut last = 1;
        while let Some((at, line)) = lines.next() {
            let line = line?;
            last = at;
            match parse(at, &line)? {
                Parsed::Operation(operation) => operations.push(operation),
                Parsed::End(expected) => {
                    check_end(at, expected, operations.len())?;
                    for (at, line) in lines {
                        if !line?.trim().is_empty() {
                            return Err(HistoryError::new(
                                at,
                                "unexpected text after the number of operations",
                            ));
                        }
                    }
                    return Ok((about, History::new(operations)?));
                }
            }
        }
        let truncated = "the history is truncated: its last line must contain the number of operations";
        Err(HistoryError::new(last, truncated))
    }

    /// Reads a history from a file.
    ///
    /// # Errors
    ///
    /// Fails like [`read`](History::read).
    pub fn open(path: &Path) -> Result<(About, History), HistoryError> {
        History::read(BufReader::new(File::open(path)?))
    }
}

enum Parsed {
    Operation(Operation),
    End(u64),
}

fn parse_header(text: &str) -> Result<About, HistoryError> {
    let expected = || HistoryError::new(1, format!("a history must start with {{\"schema\":\"{SCHEMA}\"}}"));
    let header: Header = serde_json::from_str(text).map_err(|_| expected())?;
    if header.schema == SCHEMA {
        return Ok(header.about);
    }
    Err(HistoryError::new(1, format!("unsupported format `{}`: this program reads {SCHEMA}", header.schema)))
}

/// Returns a line, or an error. Invalid UTF-8 is an error in the file, not an I/O error.
fn text(at: usize, line: io::Result<String>) -> Result<String, HistoryError> {
    line.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => HistoryError::new(at, "invalid UTF-8"),
        _ => HistoryError::Io(error),
    })
}

fn parse(at: usize, text: &str) -> Result<Parsed, HistoryError> {
    if let Ok(End { operations }) = serde_json::from_str(text) {
        return Ok(Parsed::End(operations));
    }
    let line: Line = serde_json::from_str(text).map_err(|error| {
        let truncated = if error.is_eof() { "the line is truncated: " } else { "" };
        HistoryError::new(at, format!("{truncated}{error}"))
    })?;
    line.operation().map(Parsed::Operation).map_err(|reason| HistoryError::new(at, reason))
}

fn check_end(at: usize, expected: u64, found: usize) -> Result<(), HistoryError> {
    if expected == found as u64 {
        return Ok(());
    }
    Err(HistoryError::new(at, format!("the last line says {expected} operations, but there are {found}")))
}
