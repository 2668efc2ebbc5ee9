//! Checkpoints: files that contain an interrupted search, so that another process can continue it.

use std::fs;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::Ordering;

use super::Search;
use crate::binary::{Reader, Writer};
use crate::candidate::{LastStep, StepId};
use crate::error::Error;
use crate::report::Level as Depth;
use crate::visited::Visited;

const FORMAT: &str = "raftlab-explorer checkpoint 1";
/// Name of the file in the checkpoint directory.
const FILE: &str = "checkpoint";

impl<const W: usize> Search<'_, W> {
    /// Writes a checkpoint. `left` contains the states of the current level that are not yet expanded.
    ///
    /// The previous checkpoint is replaced only when the new one is complete.
    pub fn save(&mut self, directory: &Path, left: &[Range<u32>]) -> Result<(), Error> {
        let to_error =
            |error: io::Error| Error::Checkpoint(directory.display().to_string(), error.to_string());
        fs::create_dir_all(directory).map_err(to_error)?;
        let next = directory.join("next");
        self.gather();
        self.write(&next, left).map_err(to_error)?;
        fs::rename(&next, directory.join(FILE)).map_err(to_error)?;
        fs::File::open(directory).and_then(|directory| directory.sync_all()).map_err(to_error)
    }

    fn write(&self, path: &Path, left: &[Range<u32>]) -> io::Result<()> {
        let mut to = Writer::create(path)?;
        to.text(FORMAT)?;
        to.u128(self.machine.code.identity())?;
        to.u32(u32::from(self.exact))?;
        self.machine.save(&mut to)?;
        let worker = &self.workers[0];
        for ranges in [left, &self.frontier, &worker.cursor.assigned(), &self.all] {
            to.list(ranges, |to, range| to.u32(range.start).and_then(|()| to.u32(range.end)))?;
        }
        for range in self.kept(left) {
            to.list(&range.clone().collect::<Vec<_>>(), |to, &at| {
                self.records.read(at)[..=self.machine.actors].iter().try_for_each(|&word| to.u32(word))?;
                to.u64(self.records.check(at))
            })?;
        }
        let numbers = self.records.numbers();
        to.u32(numbers)?;
        (0..numbers).try_for_each(|at| {
            let (parent, via) = self.records.link_of(at);
            to.u32(parent).and_then(|()| if self.exact { Ok(()) } else { to.u32(via) })
        })?;
        if !self.exact {
            to.list(&self.visited.words().collect::<Vec<_>>(), |to, &word| to.u64(word))?;
        }
        self.write_counts(&mut to)?;
        to.finish()
    }

    /// Returns the states that a checkpoint contains: all states in exact mode, otherwise only those not yet expanded.
    fn kept(&self, left: &[Range<u32>]) -> Vec<Range<u32>> {
        let assigned = self.workers[0].cursor.assigned();
        let old = if self.exact { self.all.clone() } else { [left, &self.frontier].concat() };
        old.into_iter().chain(assigned).collect()
    }

    fn write_counts(&self, to: &mut Writer) -> io::Result<()> {
        let tally = &self.workers[0].tally;
        to.u32(self.depth)?;
        [
            self.claimed.load(Ordering::Relaxed),
            self.generated.load(Ordering::Relaxed),
            tally.full,
            tally.fresh,
        ]
        .into_iter()
        .try_for_each(|count| to.u64(count))?;
        to.list(&tally.no_ops, |to, &count| to.u64(count))?;
        to.list(&tally.taken, |to, &count| to.u64(count))?;
        to.list(&self.first_depths, |to, &depth| to.option(depth, Writer::u32))?;
        to.list(&self.levels, |to, level| {
            to.u32(level.depth)?;
            to.u64(level.states)?;
            to.u64(level.generated)
        })?;
        to.u32(self.reported)?;
        to.u32(self.initial)?;
        for found in [&self.found, &self.workers[0].found] {
            to.list(found, |to, found| to.option(found.as_ref(), write_found))?;
        }
        let panic = self.panic.as_ref();
        to.option(panic, |to, (found, message)| write_found(to, found).and_then(|()| to.text(message)))?;
        to.u64(self.level_before.0)?;
        to.u64(self.level_before.1)
    }

    /// Restores a checkpoint into a new search. Returns the states of the current level that are not yet expanded.
    pub fn load(&mut self, directory: &Path) -> Result<Vec<Range<u32>>, Error> {
        let to_error =
            |error: io::Error| Error::Checkpoint(directory.display().to_string(), error.to_string());
        self.read(&directory.join(FILE)).map_err(to_error)
    }

    fn read(&mut self, path: &Path) -> io::Result<Vec<Range<u32>>> {
        let mut from = Reader::open(path)?;
        if from.text()? != FORMAT {
            return Err(io::Error::other("not a checkpoint, or written by another version"));
        }
        if from.u128()? != self.machine.code.identity() {
            return Err(io::Error::other(
                "made from another model, or with other budgets, symmetries or another seed",
            ));
        }
        if from.u32()? != u32::from(self.exact) {
            return Err(io::Error::other("made with another `Mode`"));
        }
        self.machine.restore(&mut from)?;
        let range = |from: &mut Reader| Ok(from.u32()?..from.u32()?);
        let left = from.list(range)?;
        self.frontier = from.list(range)?;
        self.workers[0].cursor.add_assigned(from.list(range)?);
        self.all = from.list(range)?;
        for range in self.kept(&left) {
            if from.length()? != range.len() {
                return Err(io::Error::other("unexpected number of states"));
            }
            for at in range {
                let mut state = [0; W];
                for word in &mut state[..=self.machine.actors] {
                    *word = from.u32()?;
                }
                self.records.restore(at, &state, from.u64()?);
            }
        }
        let numbers = from.u32()?;
        for at in 0..numbers {
            let parent = from.u32()?;
            let via = if self.exact { 0 } else { from.u32()? };
            self.records.restore_link(at, parent, via);
        }
        self.records.number_from(numbers);
        let words = if self.exact { Vec::new() } else { from.list(Reader::u64)? };
        self.read_counts(&mut from)?;
        from.finish()?;
        let states = usize::try_from(self.claimed.load(Ordering::Relaxed)).map_err(io::Error::other)?;
        let slots = states.max(words.len()) * 2;
        self.visited = Visited::new(slots.max(self.visited.slots()));
        if self.exact {
            self.refill();
        }
        for word in words {
            self.visited.put(crate::fingerprint::table_key(word), word);
        }
        Ok(left)
    }

    fn read_counts(&mut self, from: &mut Reader) -> io::Result<()> {
        self.depth = from.u32()?;
        self.claimed.store(from.u64()?, Ordering::Relaxed);
        self.generated.store(from.u64()?, Ordering::Relaxed);
        let tally = &mut self.workers[0].tally;
        (tally.full, tally.fresh) = (from.u64()?, from.u64()?);
        (tally.no_ops, tally.taken) = (from.list(Reader::u64)?, from.list(Reader::u64)?);
        self.first_depths = from.list(|from| from.option(Reader::u32))?;
        self.levels =
            from.list(|from| Ok(Depth { depth: from.u32()?, states: from.u64()?, generated: from.u64()? }))?;
        self.reported = from.u32()?;
        self.initial = from.u32()?;
        self.found = from.list(|from| from.option(read_found))?;
        self.workers[0].found = from.list(|from| from.option(read_found))?;
        self.panic = from.option(|from| Ok((read_found(from)?, from.text()?)))?;
        self.level_before = (from.u64()?, from.u64()?);
        Ok(())
    }

    /// Collects the results of all threads in the first worker.
    pub fn gather(&mut self) {
        let (first, others) = self.workers.split_at_mut(1);
        for other in others {
            first[0].absorb(other);
        }
        let of_panics = self.workers[0].panic.take();
        self.panic = self.panic.take().into_iter().chain(of_panics).min_by(|a, b| a.0.cmp(&b.0));
    }
}

fn write_found(to: &mut Writer, found: &LastStep) -> io::Result<()> {
    to.u64(found.fingerprint)?;
    to.u32(found.parent)?;
    to.u32(found.via.0)
}

fn read_found(from: &mut Reader) -> io::Result<LastStep> {
    Ok(LastStep { fingerprint: from.u64()?, parent: from.u32()?, via: StepId(from.u32()?) })
}
