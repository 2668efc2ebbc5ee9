//! The interface between the search and a kind of model.

use std::io;
use std::sync::OnceLock;

use super::checkpoint::{Reader, Writer};
use super::worker::{Level, Worker};
use crate::api::error::Error;
use crate::api::report::Progress;
use crate::compile::property::PropertyList;
use crate::store::records::State;

/// Function that returns the fingerprint of a stored state.
pub(crate) type Fingerprinter<'a, const W: usize> = Box<dyn FnMut(&State<W>) -> u64 + 'a>;

/// A state space: that of actors, or that of a plain model. The search stores `W` words for each state.
pub(crate) trait Space<const W: usize>: Sync {
    /// Data that each thread keeps between levels.
    type Cache: Send + Sync;

    /// Creates the cache of one thread.
    fn cache(&self) -> Self::Cache;

    /// Returns the constants of the model.
    fn facts(&self) -> Facts<'_>;

    /// Inserts and checks the initial states.
    fn begin(&self, worker: &mut Worker<Self::Cache>, level: &Level<W>);

    /// Expands the states of a level until none are left, or a pause is requested.
    fn expand(&self, worker: &mut Worker<Self::Cache>, level: &Level<W>);

    /// Counts and checks the states with these numbers, which were found neither in memory nor on disk.
    fn add_deferred(&self, worker: &mut Worker<Self::Cache>, level: &Level<W>, new: &[u32]);

    /// Returns the function for fingerprints, for one thread.
    fn fingerprinter(&self) -> Fingerprinter<'_, W>;

    /// Returns a hash of the initial states and the options, to notice that a checkpoint belongs to another model.
    fn identity(&self) -> u128;

    /// Returns the memory that the model's values and tables use, in bytes.
    fn bytes(&self) -> usize;

    /// Frees what can be computed again, because the search continues on disk.
    fn free_memory(&self) {}

    /// Returns a progress that has only the sizes of the model's tables.
    fn sizes(&self) -> Progress {
        Progress::default()
    }

    /// Writes the model's part of a checkpoint.
    fn save(&self, _to: &mut Writer) -> io::Result<()> {
        Ok(())
    }

    /// Reads what `save` wrote.
    fn restore(&self, _from: &mut Reader) -> io::Result<()> {
        Ok(())
    }
}

/// The constants of a model that the search needs.
#[derive(Clone, Copy)]
pub(crate) struct Facts<'a> {
    pub properties: &'a PropertyList,
    /// Place for the first error that is found in the model.
    pub error: &'a OnceLock<Error>,
    /// Names of the kinds of actions.
    pub kinds: &'static [&'static str],
    /// Number of permutations in the symmetry group.
    pub symmetry: usize,
    pub initial_states: usize,
    /// Number of words at the start of a stored state that describe the system itself. The others are bookkeeping.
    pub system_words: usize,
    /// True if the stored words only identify a state, so that it takes the steps of its path to get it back.
    pub needs_steps: bool,
    /// Smallest level that several threads expand. For fewer states, starting threads takes longer than it saves.
    pub parallel_min: u64,
}
