//! Checkpoints: files that contain an interrupted search, so that another process can continue it.

mod binary;
mod tables;

use std::fs;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::Ordering;

pub(crate) use self::binary::{Reader, Writer};
use super::Search;
use crate::api::error::Error;
use crate::platform::Instant;
use crate::search::fingerprint::table_key;
use crate::store::hash::{Domain, content_hash};
use crate::store::visited::Visited;

const FORMAT: &str = "raftlab-explorer checkpoint 4";
/// Name of the file in the checkpoint directory.
pub(crate) const FILE: &str = "checkpoint";

impl<const W: usize, C: Send + Sync> Search<'_, W, C> {
    /// Returns whether the search resumes a checkpoint that is known to be of the same model.
    ///
    /// That is not enough for liveness: if the hashes of two fairness classes collide, their numbers depend on the run.
    pub fn trusts_checkpoint(&self) -> bool {
        self.settings.resume.is_some()
            && self.settings.model_id.is_some()
            && self.facts.properties.goals == 0
    }

    /// Returns the hashes of the model's id and of the running program, if the model has an id.
    fn author(&self) -> io::Result<Option<(u128, u128)>> {
        self.settings
            .model_id
            .map(|id| Ok((id, program_hash()?)))
            .transpose()
    }

    /// Writes a checkpoint. `left` contains the states of the current level that are not yet expanded.
    ///
    /// The previous checkpoint is replaced only when the new one is complete.
    pub fn save(&mut self, directory: &Path, left: &[Range<u32>]) -> Result<(), Error> {
        self.gather();
        let save = || {
            fs::create_dir_all(directory)?;
            let next = directory.join("next");
            self.write(Writer::create(&next)?, left)?;
            fs::rename(&next, directory.join(FILE))?;
            fs::File::open(directory)?.sync_all()
        };
        save().map_err(|error| Error::checkpoint(directory, error))?;
        self.last_checkpoint = Instant::now();
        Ok(())
    }

    /// Restores a checkpoint into a new search. Returns the states of the current level that are not yet expanded.
    pub fn load(&mut self, directory: &Path) -> Result<Vec<Range<u32>>, Error> {
        let left = Reader::open(&directory.join(FILE)).and_then(|from| self.read(from));
        left.map_err(|error| Error::checkpoint(directory, error))
    }

    fn write(&self, mut to: Writer, left: &[Range<u32>]) -> io::Result<()> {
        let worker = &self.workers[0];
        to.put(&FORMAT)?;
        to.put(&(
            self.space.identity(),
            self.exact,
            self.distribution.processes,
        ))?;
        to.put(&self.author()?)?;
        self.space.save(&mut to)?;
        to.put(&(left, &self.frontier, worker.cursor.assigned(), &self.all))?;
        to.put(&(
            self.depth,
            self.level_before,
            &self.levels,
            &self.first_depths,
            &self.distribution,
        ))?;
        to.put(&(self.reported, &self.found, &worker.found, &worker.tally))?;
        to.put(&(
            self.totals.counts(),
            self.totals.words(),
            self.records.numbers(),
        ))?;
        // Exact mode needs all states. Otherwise, those that are not yet expanded are enough.
        let old = if self.exact {
            self.all.clone()
        } else {
            [left, &self.frontier].concat()
        };
        let kept = old.into_iter().chain(worker.cursor.assigned()).flatten();
        to.put_all(kept.map(|at| (at, self.records.read(at).to_vec(), self.records.check(at))))?;
        to.put_all((0..self.records.numbers()).map(|at| self.records.link_of(at)))?;
        // In exact mode, the table is rebuilt from the states.
        to.put_all(
            self.visited
                .words()
                .take_while(|_| !self.exact)
                .map(u64::to_le_bytes),
        )?;
        let with_goals = self
            .all_states()
            .into_iter()
            .flatten()
            .take_while(|_| self.facts.properties.goals != 0);
        to.put_all(with_goals.map(|at| (at, self.goals.get(at).load(Ordering::Relaxed))))?;
        to.put_all(self.workers.iter().flat_map(|worker| &worker.log.states))?;
        to.put_all(self.workers.iter().flat_map(|worker| &worker.log.edges))?;
        to.finish()
    }

    fn read(&mut self, mut from: Reader) -> io::Result<Vec<Range<u32>>> {
        let ensure = |holds: bool, why: &str| {
            if holds {
                Ok(())
            } else {
                Err(io::Error::other(why))
            }
        };
        ensure(
            from.get::<String>()? == FORMAT,
            "not a checkpoint, or written by another version",
        )?;
        let (identity, exact, processes): (u128, bool, usize) = from.get()?;
        let is_same_model = identity == self.space.identity();
        ensure(
            is_same_model,
            "made from another model, or with other budgets, symmetries or another seed",
        )?;
        ensure(exact == self.exact, "made with another `Mode`")?;
        ensure(
            processes == self.distribution.processes,
            "made by another number of processes",
        )?;
        let is_same_author = from.get::<Option<(u128, u128)>>()? == self.author()?;
        let advice =
            "made from another model, or by another build of the program: search from the start";
        ensure(is_same_author, advice)?;
        self.space.restore(&mut from)?;
        let worker = &mut self.workers[0];
        let (left, assigned);
        (left, self.frontier, assigned, self.all) = from.get()?;
        worker.cursor.add_assigned(assigned);
        (
            self.depth,
            self.level_before,
            self.levels,
            self.first_depths,
            self.distribution,
        ) = from.get()?;
        (self.reported, self.found, worker.found, worker.tally) = from.get()?;
        let (counts, words, numbers) = from.get()?;
        self.totals.set(counts, words);
        self.records.number_from(numbers);
        from.get_all(|(at, state, check): (u32, Vec<u32>, u64)| {
            let state = state[..].try_into().map_err(io::Error::other)?;
            self.records.restore(at, state, check);
            Ok(())
        })?;
        let mut at = 0;
        from.get_each(|(parent, via)| {
            self.records.restore_link(at, parent, via);
            at += 1;
        })?;
        let slots = usize::try_from(words * 2).map_err(io::Error::other)?;
        self.visited = Visited::new(slots.max(self.visited.slots()));
        from.get_each(|word| {
            let word = u64::from_le_bytes(word);
            self.visited.put(table_key(word), word);
        })?;
        from.get_each(|(at, goals)| self.goals.make(at).store(goals, Ordering::Relaxed))?;
        from.get_each(|state| worker.log.states.push(state))?;
        from.get_each(|edge| worker.log.edges.push(edge))?;
        if self.exact {
            self.refill();
        }
        from.finish().map(|()| left)
    }
}

/// Returns the hash of the running program's file.
fn program_hash() -> io::Result<u128> {
    static HASH: OnceLock<u128> = OnceLock::new();
    if let Some(hash) = HASH.get() {
        return Ok(*hash);
    }

    // On Linux, this is the running program even if a new build has replaced its file.
    let program = fs::read("/proc/self/exe").or_else(|_| fs::read(std::env::current_exe()?))?;
    Ok(*HASH.get_or_init(|| content_hash(Domain::Program, &program)))
}
