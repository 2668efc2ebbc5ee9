//! Results on disk, one JSON object per line. A run that was interrupted continues after the last line.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A file of results, and its content.
pub struct Journal<T> {
    file: File,
    /// Fingerprint of the program that makes the new results.
    build: u64,
    lines: Vec<Line<T>>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Line<T> {
    build: u64,
    result: T,
}

impl<T: Clone + Serialize + DeserializeOwned + Send> Journal<T> {
    /// Opens a journal, or creates it.
    pub fn open(path: &Path, build: u64) -> Result<Journal<T>> {
        let text = fs::read_to_string(path).unwrap_or_default();
        let mut file = OpenOptions::new()
            .create(true)
            .append(true)
            .open(path)
            .context(path.display().to_string())?;
        // An interrupted run may have left half a line. End it, so that the next result starts on a line of its own,
        // and skip it when parsing.
        if !text.is_empty() && !text.ends_with('\n') {
            file.write_all(b"\n")?;
        }
        let lines = text
            .lines()
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect();
        Ok(Journal { file, build, lines })
    }

    /// Returns the results of this build.
    pub fn results(&self) -> impl Iterator<Item = &T> {
        self.lines
            .iter()
            .filter(|line| line.build == self.build)
            .map(|line| &line.result)
    }

    /// Returns the results of other builds, the oldest first.
    pub fn history(&self) -> impl Iterator<Item = &T> {
        self.lines
            .iter()
            .filter(|line| line.build != self.build)
            .map(|line| &line.result)
    }

    /// Adds a result for each task. `work` runs on several threads. `print` gets each result, and the number of results so far.
    pub fn add_all<Task: Send>(
        &mut self,
        threads: usize,
        tasks: Vec<Task>,
        work: impl Fn(Task) -> Result<T> + Sync,
        print: impl Fn(usize, &T) + Sync,
    ) -> Result<()> {
        let earlier_lines = self.lines.len();
        let tasks = Mutex::new(tasks.into_iter());
        let journal = Mutex::new(self);
        let worker = || -> Result<()> {
            loop {
                let task = tasks.lock().unwrap_or_else(PoisonError::into_inner).next();
                let Some(task) = task else { return Ok(()) };
                let result = work(task)?;

                let mut journal = journal.lock().unwrap_or_else(PoisonError::into_inner);
                let done = journal.lines.len() - earlier_lines + 1;
                print(done, &result);
                journal.add(result)?;
            }
        };

        std::thread::scope(|scope| {
            let workers: Vec<_> = (0..threads).map(|_| scope.spawn(worker)).collect();
            for worker in workers {
                worker.join().expect("a worker does not panic")?;
            }
            Ok(())
        })
    }

    fn add(&mut self, result: T) -> Result<()> {
        let line = Line {
            build: self.build,
            result,
        };
        self.file
            .write_all((serde_json::to_string(&line)? + "\n").as_bytes())?;
        self.lines.push(line);
        Ok(())
    }
}
