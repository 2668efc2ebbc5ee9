//! The file with the history of all clients of a run.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use raftlab_units::Failure;

use raftlab_judge::history::{About, Operation, Writer};

/// Writes `history.jsonl`.
#[derive(Debug)]
pub struct HistoryFile {
    path: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug)]
enum State {
    Open(Writer<File>),
    /// A write failed, so the file is truncated.
    Failed(io::Error),
    Finished,
}

impl HistoryFile {
    /// Creates the file in a directory.
    ///
    /// # Errors
    ///
    /// If the file cannot be created.
    pub fn create(dir: &Path, seed: u64) -> Result<HistoryFile, Failure> {
        let path = dir.join("history.jsonl");
        let about = About::from([("seed".to_string(), seed.into())]);
        let writer = Writer::create(&path, &about).map_err(|error| Failure::at(&path, &error))?;
        Ok(HistoryFile { path, state: Mutex::new(State::Open(writer)) })
    }

    /// Adds an operation.
    pub fn record(&self, operation: &Operation) {
        let mut state = self.state();
        if let State::Open(writer) = &mut *state
            && let Err(error) = writer.record(operation)
        {
            *state = State::Failed(error);
        }
    }

    /// Writes the last line, with the number of operations.
    ///
    /// # Errors
    ///
    /// If any line could not be written.
    pub fn finish(&self) -> Result<(), Failure> {
        let written = match std::mem::replace(&mut *self.state(), State::Finished) {
            State::Finished => Ok(()),
            State::Open(writer) => writer.finish().map(drop),
            State::Failed(error) => Err(error),
        };
        written.map_err(|error| Failure::at(&self.path, &error))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
