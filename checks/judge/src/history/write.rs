//! Writes a history during a run.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use serde::Serialize;

use super::line::{End, Header, Line};
use super::{About, Operation, SCHEMA};

/// Writes a history. Without a call of [`finish`](Writer::finish) the file counts as truncated.
#[derive(Debug)]
pub struct Writer<W: Write> {
    to: BufWriter<W>,
    operations: u64,
}

impl Writer<File> {
    /// Creates the file, or replaces it, and writes the first line: the schema and the facts `about` the run.
    ///
    /// # Errors
    ///
    /// Fails if writing fails.
    pub fn create(path: &Path, about: &About) -> io::Result<Writer<File>> {
        Writer::new(File::create(path)?, about)
    }
}

impl<W: Write> Writer<W> {
    /// Writes the first line: the schema and the facts `about` the run.
    ///
    /// # Errors
    ///
    /// Fails if writing fails.
    pub fn new(to: W, about: &About) -> io::Result<Writer<W>> {
        let mut writer = Writer { to: BufWriter::new(to), operations: 0 };
        let mut about = about.clone();
        about.remove("schema");
        writer.line(&Header { schema: SCHEMA.into(), about })?;
        Ok(writer)
    }

    /// Appends an operation.
    ///
    /// # Errors
    ///
    /// Fails if writing fails.
    pub fn record(&mut self, operation: &Operation) -> io::Result<()> {
        self.operations += 1;
        self.to.write_all(&encode(operation)?)
    }

    /// Returns the number of operations written.
    pub fn operations(&self) -> u64 {
        self.operations
    }

    /// Writes the last line, which marks the history as complete.
    ///
    /// # Errors
    ///
    /// Fails if writing fails.
    pub fn finish(mut self) -> io::Result<W> {
        self.line(&End { operations: self.operations })?;
        self.to.into_inner().map_err(io::IntoInnerError::into_error)
    }

    fn line(&mut self, line: &impl Serialize) -> io::Result<()> {
        serde_json::to_writer(&mut self.to, line)?;
        self.to.write_all(b"\n")
    }
}

/// Encodes an operation as one line of JSON. Not a method of the generic `Writer`, for speed: generic code is compiled
/// in the caller's crate, which may not be optimized.
fn encode(operation: &Operation) -> io::Result<Vec<u8>> {
    let mut line = serde_json::to_vec(&Line::from(operation))?;
    line.push(b'\n');
    Ok(line)
}
