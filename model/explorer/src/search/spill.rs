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

use super::{Search, split};
use crate::api::error::Error;
use crate::api::report::{Limit, Spilled};
use crate::search::fingerprint::table_key;

/// Buffer size for reading and writing a file, in bytes.
const BUFFER: usize = 1 << 18;
/// Number of sorted fingerprint files (runs) at which they are merged into one.
const RUNS_MAX: usize = 16;

/// The files of one exploration.
pub(crate) struct Files {
    directory: PathBuf,
    runs: Vec<Run>,
    pub counts: Spilled,
    /// States of the next level that are known to be new: those found before the first run was written, and deferred
    /// ones that were confirmed.
    confirmed: Vec<Range<u32>>,
}

impl Files {
    /// Creates a new directory for this exploration.
    pub fn create(base: &Path) -> io::Result<Files> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        fs::create_dir_all(base)?;
        loop {
            let name = format!(
                "spill-{}-{}",
                std::process::id(),
                NEXT.fetch_add(1, Ordering::Relaxed)
            );
            let directory = base.join(name);
            match fs::create_dir(&directory) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                made => {
                    let (runs, confirmed) = (Vec::new(), Vec::new());
                    return made.map(|()| Files {
                        directory,
                        runs,
                        counts: Spilled::default(),
                        confirmed,
                    });
                }
            }
        }
    }

    /// Returns whether fingerprints are on disk. If so, a state that is not in memory may still be known.
    pub fn defers(&self) -> bool {
        !self.runs.is_empty()
    }

    /// Returns the path of the file that stores each state's parent, and the step from there.
    pub fn links(&self) -> PathBuf {
        self.directory.join("links")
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
            self.merge()
        } else {
            Ok(())
        }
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
        // The next word is the lowest among the runs. Duplicates are read from all runs at once.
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
        for run in std::mem::replace(
            &mut self.runs,
            vec![Run {
                path,
                words: written,
            }],
        ) {
            fs::remove_file(run.path)?;
        }
        Ok(())
    }

    /// Removes from `deferred` the states that a run on disk already contains. `deferred` is sorted by table key.
    fn keep_unknown(&mut self, deferred: &mut Vec<(u64, u32)>) -> io::Result<()> {
        for run in &self.runs {
            let mut run = run.open()?;
            let mut advanced = Ok(());
            deferred.retain(|&(key, _)| {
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
        self.next = match self.from.read_exact(&mut bytes) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => None,
            read => read.map(|()| Some(u64::from_le_bytes(bytes)))?,
        };
        self.read += self.next.map_or(0, |_| WORD as u64);
        Ok(())
    }
}

/// Writes words that are sorted by table key. Returns how many there were.
fn write_words(path: &Path, words: impl Iterator<Item = io::Result<u64>>) -> io::Result<u64> {
    let mut to = BufWriter::with_capacity(BUFFER, File::create(path)?);
    let (mut written, mut last) = (0, None);
    for word in words {
        let word = word?;
        assert!(
            last.replace(table_key(word))
                .is_none_or(|last| last < table_key(word)),
            "runs are sorted"
        );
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

impl<const W: usize, C: Send + Sync> Search<'_, W, C> {
    /// Returns whether the exploration may use the disk.
    pub fn can_spill(&self) -> bool {
        self.files.is_some()
    }

    /// Writes the table to disk, and continues with an empty one.
    pub fn spill_table(&mut self) -> Result<(), Error> {
        self.resolve()?;
        // From now on, a state only counts as new after a comparison with the disk. Earlier ones need none.
        let assigned = self.assigned_in_level();
        self.resolved_to = self.records.numbers();
        let Some(files) = &mut self.files else {
            return Ok(());
        };
        files.confirmed.extend(assigned);
        let written = files.write_run(self.visited.words_in_order(table_key));
        written.map_err(|error| Error::spill(&files.directory, &error))?;
        self.peak_bytes = self.peak_bytes.max(self.bytes());
        self.space.free_memory();
        self.visited.clear(self.slots_that_fit());
        self.totals.set(self.totals.counts(), 0);
        let is_too_much = self
            .settings
            .max_memory
            .is_some_and(|max| self.bytes() >= max);
        self.limit = self.limit.or(is_too_much.then_some(Limit::Memory));
        Ok(())
    }

    /// Looks up on disk the states that were not found in memory. Those that are new are counted, checked, and added to
    /// the next level.
    pub fn resolve(&mut self) -> Result<(), Error> {
        if !self.files.as_ref().is_some_and(Files::defers) {
            return Ok(());
        }
        let assigned = self.assigned_in_level();
        let count = assigned.iter().map(Range::len).sum();
        let mut fingerprint = self.space.fingerprinter();
        let mut deferred: Vec<(u64, u32)> = Vec::with_capacity(count);
        for at in assigned.into_iter().flatten() {
            let state = self.records.read(at);
            deferred.push((table_key(fingerprint(&state).max(1)), at));
        }
        deferred.sort_unstable();
        self.peak_bytes = self.peak_bytes.max(self.bytes());
        self.resolved_to = self.records.numbers();
        let is_double = |pair: &[(u64, u32)]| pair[0].0 == pair[1].0;
        assert!(
            !deferred.windows(2).any(is_double),
            "the table contains each fingerprint only once"
        );
        let files = self.files.as_mut().expect("runs exist");
        let kept = files.keep_unknown(&mut deferred);
        kept.map_err(|error| Error::spill(&files.directory, &error))?;
        let mut new: Vec<u32> = deferred.into_iter().map(|(_, at)| at).collect();
        new.sort_unstable();
        self.add_new_states(&new);
        let ranges = new
            .chunk_by(|a, b| a + 1 == *b)
            .map(|run| run[0]..run[run.len() - 1] + 1);
        self.files
            .as_mut()
            .expect("runs exist")
            .confirmed
            .extend(ranges);
        Ok(())
    }

    /// Counts and checks states that are new: they were found neither in memory nor on disk.
    fn add_new_states(&mut self, new: &[u32]) {
        self.with_level(&[], None, |search, workers, level| {
            let parts = new.chunks(new.len().div_ceil(workers.len()).max(1));
            std::thread::scope(|scope| {
                for (worker, part) in workers.iter_mut().zip(parts) {
                    scope.spawn(move || {
                        search.work(level, || search.space.add_deferred(worker, level, part))
                    });
                }
            });
        });
        self.totals.confirm(new.len() as u64);
    }

    /// Returns the memory that `resolve` needs to look up possibly new states on disk, in bytes.
    pub fn bytes_to_resolve(&self) -> usize {
        let numbers = self.records.numbers().saturating_sub(self.resolved_to) as usize;
        let is_needed = self.files.as_ref().is_some_and(Files::defers);
        if is_needed {
            numbers * size_of::<(u64, u32)>()
        } else {
            0
        }
    }

    /// Returns the states of the next level that are known to be new.
    pub fn take_confirmed(&mut self) -> Vec<Range<u32>> {
        self.files
            .as_mut()
            .map(|files| std::mem::take(&mut files.confirmed))
            .unwrap_or_default()
    }

    /// Moves the parents and steps of states below `at` to disk.
    pub fn spill_links(&mut self, at: u32) -> Result<(), Error> {
        let Some(files) = self.files.as_mut().filter(|files| files.defers()) else {
            return Ok(());
        };
        let written = self.records.spill_links(&files.links(), at);
        files.counts.written += written.map_err(|error| Error::spill(&files.directory, &error))?;
        Ok(())
    }

    fn assigned_in_level(&mut self) -> Vec<Range<u32>> {
        let assigned = self
            .workers
            .iter_mut()
            .flat_map(|worker| worker.cursor.take())
            .collect::<Vec<_>>();
        split(&assigned)
    }
}
