//! Exploring beyond memory: fingerprints on disk.
//!
//! When the table of known states cannot grow, its fingerprints are written to disk as a sorted **run**, and the
//! table starts empty. From then on, a state that is not in the table may still be in a run. Such states are
//! **deferred**: they get a number, but are neither counted nor checked yet.
//!
//! At the end of a level, and before the next run is written, all deferred states are sorted and merged with the
//! runs. Those that are in no run are new. The disk is therefore only read sequentially, about once per level, and
//! the result is the same as in memory.
//!
//! The table, the current and next level, and the parts of states remain in memory. Every deferred state uses up one
//! of 2^32 numbers, even if it turns out to be known.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, ErrorKind, Read, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use crate::api::error::Error;
use crate::api::report::Spilled;
use crate::search::known::table_key;
use crate::store::records::Records;

/// Buffer size for reading and writing a file, in bytes.
const BUFFER: usize = 1 << 18;
/// Number of sorted fingerprint files (runs) at which they are merged into one.
const RUNS_MAX: usize = 16;

/// The files of one exploration.
pub(crate) struct Files {
    directory: PathBuf,
    runs: Vec<Run>,
    counts: Spilled,
    /// States of the next level that are known to be new: those found before the first run was written, and deferred
    /// ones that were confirmed.
    confirmed: Vec<Range<u32>>,
    /// States below this number were already compared with the runs, or need no comparison.
    resolved_to: u32,
}

/// A state that is not in the table, but may be in a run.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Deferred {
    /// The [`table_key`] of its fingerprint.
    pub key: u64,
    pub number: u32,
}

impl Files {
    /// Creates a new directory for this exploration.
    pub fn create(base: &Path) -> io::Result<Files> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        fs::create_dir_all(base)?;

        // Try names until one is free: another machine, or an earlier process with the same id, may have taken some.
        let directory = loop {
            let serial = NEXT.fetch_add(1, Ordering::Relaxed);
            let directory = base.join(format!("spill-{}-{serial}", std::process::id()));
            match fs::create_dir(&directory) {
                Ok(()) => break directory,
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                Err(error) => return Err(error),
            }
        };

        Ok(Files {
            directory,
            runs: Vec::new(),
            counts: Spilled::default(),
            confirmed: Vec::new(),
            resolved_to: 0,
        })
    }

    /// Returns whether fingerprints are on disk. If so, a state that is not in memory may still be known.
    pub(crate) fn defers(&self) -> bool {
        !self.runs.is_empty()
    }

    /// Returns the statistics for the report.
    pub fn counts(&self) -> Spilled {
        self.counts
    }

    /// Writes the `words` of the table, sorted by [`table_key`], as a new run. The states that were `found` before
    /// need no comparison with the disk. Later ones get numbers from `next_number` on.
    pub fn spill(
        &mut self,
        words: impl Iterator<Item = u64>,
        found: Vec<Range<u32>>,
        next_number: u32,
    ) -> Result<(), Error> {
        self.resolved_to = next_number;
        self.confirmed.extend(found);
        self.write_run(words).map_err(|error| self.error(&error))
    }

    /// Compares the `deferred` states with the runs, and returns the numbers of those that are new. Later states get numbers
    /// from `next_number` on.
    pub fn resolve(
        &mut self,
        mut deferred: Vec<Deferred>,
        next_number: u32,
    ) -> Result<Vec<u32>, Error> {
        self.resolved_to = next_number;

        deferred.sort_unstable();
        let has_duplicate = deferred.windows(2).any(|pair| pair[0].key == pair[1].key);
        assert!(
            !has_duplicate,
            "the table contains each fingerprint only once"
        );
        self.keep_unknown(&mut deferred)
            .map_err(|error| self.error(&error))?;

        let mut new: Vec<u32> = deferred.into_iter().map(|state| state.number).collect();
        new.sort_unstable();
        for consecutive in new.chunk_by(|a, b| a + 1 == *b) {
            self.confirmed
                .push(consecutive[0]..consecutive[consecutive.len() - 1] + 1);
        }
        Ok(new)
    }

    /// Returns the memory that [`Files::resolve`] needs for the states below `next_number`, in bytes.
    pub(crate) fn bytes_to_resolve(&self, next_number: u32) -> usize {
        if !self.defers() {
            return 0;
        }
        next_number.saturating_sub(self.resolved_to) as usize * size_of::<Deferred>()
    }

    /// Removes and returns the states of the next level that are known to be new.
    pub(crate) fn take_confirmed(&mut self) -> Vec<Range<u32>> {
        std::mem::take(&mut self.confirmed)
    }

    /// Moves the parents and steps of the states below `number` to disk, once the table has moved there.
    pub(crate) fn spill_links<const W: usize>(
        &mut self,
        records: &mut Records<W>,
        number: u32,
    ) -> Result<(), Error> {
        if self.defers() {
            let written = records.spill_links(&self.directory.join("links"), number);
            self.counts.written += written.map_err(|error| self.error(&error))?;
        }
        Ok(())
    }

    fn error(&self, error: &io::Error) -> Error {
        Error::spill(&self.directory, error)
    }

    /// Writes fingerprints to a new file (a run). They must be sorted by [`table_key`].
    fn write_run(&mut self, words: impl Iterator<Item = u64>) -> io::Result<()> {
        self.counts.runs += 1;
        let path = self.directory.join(format!("run-{:06}", self.counts.runs));
        let written = write_words(&path, words.map(Ok))?;
        self.counts.fingerprints += written;
        self.counts.written += written * WORD as u64;
        self.runs.push(Run {
            path,
            words: written,
        });

        if self.runs.len() == RUNS_MAX {
            self.merge()?;
        }
        Ok(())
    }

    /// Merges all sorted fingerprint files (runs) into one, to limit the number of files to read.
    fn merge(&mut self) -> io::Result<()> {
        let mut runs = self
            .runs
            .iter()
            .map(Run::open)
            .collect::<io::Result<Vec<_>>>()?;
        let path = self
            .directory
            .join(format!("merged-{:06}", self.counts.runs));

        // A word is a fingerprint, and runs are sorted by `table_key`, so the next word is the one with the lowest key.
        // Every run that has this word advances, so that the word is written only once.
        let mut next = || -> io::Result<Option<u64>> {
            let lowest = runs
                .iter()
                .filter_map(|run| run.next)
                .min_by_key(|&word| table_key(word));
            for run in runs.iter_mut().filter(|run| run.next == lowest) {
                run.advance()?;
            }
            Ok(lowest)
        };
        let written = write_words(&path, std::iter::from_fn(|| next().transpose()))?;

        self.counts.written += written * WORD as u64;
        self.counts.read += runs.iter().map(|run| run.read).sum::<u64>();
        drop(runs);

        // The old runs are deleted only now, when the merged file is complete.
        let merged = Run {
            path,
            words: written,
        };
        for run in std::mem::replace(&mut self.runs, vec![merged]) {
            fs::remove_file(run.path)?;
        }
        Ok(())
    }

    /// Removes from `deferred` the states that a run on disk already contains. `deferred` is sorted by table key.
    fn keep_unknown(&mut self, deferred: &mut Vec<Deferred>) -> io::Result<()> {
        for run in &self.runs {
            let mut run = run.open()?;
            // Both lists are sorted, so one pass over the run is enough. `retain` cannot return an error, so a failed
            // read is kept here until it has finished.
            let mut advanced = Ok(());
            deferred.retain(|&Deferred { key, .. }| {
                while advanced.is_ok() && run.next.is_some_and(|word| table_key(word) < key) {
                    advanced = run.advance();
                }
                run.next.map(table_key) != Some(key)
            });
            advanced?;
            self.counts.read += run.read;
        }
        Ok(())
    }
}

/// Size of a fingerprint, in bytes.
const WORD: usize = size_of::<u64>();

/// A sorted file of fingerprints.
struct Run {
    path: PathBuf,
    words: u64,
}

/// Reader of a sorted file of fingerprints.
struct RunReader {
    from: BufReader<File>,
    next: Option<u64>,
    /// Bytes read so far.
    read: u64,
}

impl Run {
    fn open(&self) -> io::Result<RunReader> {
        let file = File::open(&self.path)?;
        if file.metadata()?.len() != self.words * WORD as u64 {
            return Err(io::Error::other(format!(
                "{} has an unexpected size",
                self.path.display()
            )));
        }
        let mut run = RunReader {
            from: BufReader::with_capacity(BUFFER, file),
            next: None,
            read: 0,
        };
        run.advance()?;
        Ok(run)
    }
}

impl RunReader {
    fn advance(&mut self) -> io::Result<()> {
        let mut bytes = [0; WORD];
        match self.from.read_exact(&mut bytes) {
            Ok(()) => {
                self.next = Some(u64::from_le_bytes(bytes));
                self.read += WORD as u64;
            }
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => self.next = None,
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

/// Writes words that are sorted by table key. Returns how many there were.
fn write_words(path: &Path, words: impl Iterator<Item = io::Result<u64>>) -> io::Result<u64> {
    let mut to = BufWriter::with_capacity(BUFFER, File::create(path)?);
    let mut written = 0;
    let mut previous_key = None;
    for word in words {
        let word = word?;
        let key = Some(table_key(word));
        assert!(previous_key < key, "runs are sorted");
        previous_key = key;

        to.write_all(&word.to_le_bytes())?;
        written += 1;
    }
    to.flush()?;
    Ok(written)
}

impl Drop for Files {
    fn drop(&mut self) {
        // If this fails, only unused files remain.
        let _ = fs::remove_dir_all(&self.directory);
    }
}
