//! Checkpoints: files that contain an interrupted search, so that another process can continue it.

use std::fs;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::OnceLock;

use raftlab_common::os;

use super::Search;
use super::binary::{Reader, Writer};
use super::tally::Totals;
use crate::api::error::Error;
use crate::store::hash::{Domain, content_hash};

/// Start of the first value in a checkpoint of any version.
const KIND: &str = "raftlab-engine checkpoint";
const FORMAT: &str = "raftlab-engine checkpoint 5";
/// Name of the file in the checkpoint directory.
pub(crate) const FILE: &str = "checkpoint";
/// Name that the file has until it is complete.
const UNFINISHED: &str = "raftlab-checkpoint.tmp";
/// Reason why a search cannot be resumed if it has no file. Each number of processes has directories of its own.
pub(crate) const MISSING: &str = "there is none, or it was made by another number of processes";

impl<const W: usize, C: Send + Sync> Search<'_, W, C> {
    /// Returns the hashes of the model's id and of the running program.
    fn author(&self) -> io::Result<(u128, u128)> {
        Ok((self.settings.model_id, program_hash()?))
    }

    /// Writes a checkpoint. `remaining` contains the states of the current level that are not yet expanded.
    ///
    /// The previous checkpoint is replaced only when the new one is complete.
    pub(super) fn save(&mut self, directory: &Path, remaining: &[Range<u32>]) -> Result<(), Error> {
        self.pool.gather();
        check_replaceable(directory)?;

        let save = || {
            fs::create_dir_all(directory)?;
            let temporary = directory.join(UNFINISHED);
            self.write(Writer::create(&temporary)?, remaining)?;
            os::rename(&temporary, directory.join(FILE))?;
            os::sync(directory)
        };
        save().map_err(|error| Error::checkpoint(directory, error))?;

        self.clock.note_checkpoint();
        Ok(())
    }

    /// Restores a checkpoint into a new search. Returns the states of the current level that are not yet expanded.
    pub(super) fn load(&mut self, directory: &Path) -> Result<Vec<Range<u32>>, Error> {
        let file = directory.join(FILE);
        if file.try_exists().is_ok_and(|exists| !exists) {
            return Err(Error::checkpoint(directory, MISSING));
        }
        let remaining = Reader::open(&file).and_then(|from| self.read(from));
        remaining.map_err(|error| Error::checkpoint(directory, error))
    }

    fn write(&self, mut to: Writer, remaining: &[Range<u32>]) -> io::Result<()> {
        self.write_header(&mut to)?;
        self.space.save(&mut to)?;

        // Where the search stands.
        let worker = self.pool.gathered();
        let found = worker.cursor.assigned();
        to.put(&(remaining, self.frontier.next(), &found, self.states.kept()))?;
        to.put(&(&self.levels, self.peers.distribution()))?;
        to.put(&(&self.findings, &worker.found, &worker.tally))?;
        to.put(&(
            self.totals.counts(),
            self.totals.words(),
            self.states.next_number(),
        ))?;

        // An exact store needs all states. Otherwise, those that are not yet expanded are enough.
        let needed = if self.states.is_exact() {
            self.all_states()
        } else {
            [remaining, self.frontier.next(), &found].concat()
        };
        self.states.save(&mut to, &needed)?;

        to.finish()
    }

    /// Reads what `write` wrote, in the same order.
    fn read(&mut self, mut from: Reader) -> io::Result<Vec<Range<u32>>> {
        self.check_header(&mut from)?;
        self.space.restore(&mut from)?;

        // The first worker takes over the saved results of all threads. That way, the resumed search may use another
        // number of threads.
        let worker = self.pool.gather();
        let (remaining, next_level, found, kept) = from.get()?;
        self.frontier.set_next(next_level);
        worker.cursor.add_assigned(found);
        (self.levels, *self.peers.distribution_mut()) = from.get()?;
        (self.findings, worker.found, worker.tally) = from.get()?;

        let (counts, words, next_number) = from.get()?;
        self.totals = Totals::new(counts, words);
        self.states.restore(&mut from, kept, next_number, words)?;

        if self.states.is_exact() {
            self.refill();
        }
        from.finish()?;
        Ok(remaining)
    }

    /// Writes what must be the same in the search that resumes the checkpoint.
    fn write_header(&self, to: &mut Writer) -> io::Result<()> {
        let processes = self.peers.distribution().processes;
        to.put(&FORMAT)?;
        to.put(&(self.space.identity(), self.states.is_exact(), processes))?;
        to.put(&self.author()?)
    }

    /// Reads the header, and returns an error if the checkpoint is of another search.
    fn check_header(&self, from: &mut Reader) -> io::Result<()> {
        let refuse = |reason: &str| Err(io::Error::other(reason));
        if from.get::<String>()? != FORMAT {
            return refuse("not a checkpoint, or written by another version");
        }

        let (identity, exact, processes): (u128, bool, usize) = from.get()?;
        if identity != self.space.identity() {
            return refuse(
                "made from another model, or with other bounds, reductions or another seed: repeat the options of the saved search",
            );
        }
        if exact != self.states.is_exact() {
            return refuse("made with another `Mode`");
        }
        if processes != self.peers.distribution().processes {
            return refuse("made by another number of processes");
        }

        let author: (u128, u128) = from.get()?;
        if author != self.author()? {
            return refuse(
                "made from another model, or by another build of the program: search from the start",
            );
        }
        Ok(())
    }
}

/// Fails if saving a checkpoint in `directory` would replace a file that is none.
pub(crate) fn check_replaceable(directory: &Path) -> Result<(), Error> {
    let file = directory.join(FILE);
    let format = Reader::open(&file).and_then(|mut from| from.get::<String>());
    if file.symlink_metadata().is_err() || format.is_ok_and(|format| format.starts_with(KIND)) {
        return Ok(());
    }
    let why =
        format!("its file `{FILE}` is no checkpoint: move that file, or choose another directory");
    Err(Error::checkpoint(directory, why))
}

/// Deletes the checkpoint in `directory`, and then the directory, unless it has other files.
#[cfg(feature = "distributed")]
pub(crate) fn remove(directory: &Path) -> io::Result<()> {
    if check_replaceable(directory).is_ok() {
        for name in [FILE, UNFINISHED]
            .into_iter()
            .filter(|name| directory.join(name).exists())
        {
            fs::remove_file(directory.join(name))?;
        }
        let _ = fs::remove_dir(directory);
    }
    Ok(())
}

/// Returns the hash of the running program's file.
fn program_hash() -> io::Result<u128> {
    static HASH: OnceLock<u128> = OnceLock::new();
    if let Some(hash) = HASH.get() {
        return Ok(*hash);
    }

    let program = os::read_this_program()?;
    Ok(*HASH.get_or_init(|| content_hash(Domain::Program, &program)))
}
