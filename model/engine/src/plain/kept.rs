//! Copies of the states of a plain model, to notice when two different states have the same hash.
//!
//! The search knows a state only by its hash. If `Hash` leaves out something that matters, it takes a new state for a
//! known one, and misses all that follows from it. So each state is compared with the first one that had its hash. When
//! the copies have used up their memory, that is done only for a sample of the hashes.

use std::fmt::Debug;
use std::hash::{BuildHasherDefault, Hash};
use std::sync::atomic::{AtomicUsize, Ordering};

use dashmap::{DashMap, Entry};

use super::frontier::heap_bytes;
use crate::api::error::Error;
use crate::api::settings::{Mode, Settings};
use crate::store::interner::MixHasher;

/// Memory for copies in [`Mode::Fingerprints`], in bytes.
const FINGERPRINTS_BYTES: usize = 8 << 20;
/// The copies of all states may take the memory limit divided by this. Those of the sample may take as much again.
const MEMORY_SHARE: usize = 8;
/// The sample has one in this many hashes.
const SAMPLE_EVERY: u64 = 64;

/// The first state with each fingerprint.
pub(super) struct Kept<T> {
    states: DashMap<u64, T, BuildHasherDefault<MixHasher>>,
    bytes: AtomicUsize,
    /// Memory from which on only the sample is kept and compared, in bytes.
    bytes_max: usize,
    /// Estimate of the memory of a copy, in bytes. Measuring one takes as long as hashing it, so only some are measured.
    state_bytes: AtomicUsize,
}

impl<T: Clone + Debug + Hash + PartialEq> Kept<T> {
    pub fn new(settings: &Settings) -> Kept<T> {
        let share = settings.max_memory.unwrap_or(usize::MAX) / MEMORY_SHARE;
        Kept {
            states: DashMap::default(),
            bytes: AtomicUsize::new(0),
            bytes_max: if settings.mode == Mode::Exact {
                share
            } else {
                share.min(FINGERPRINTS_BYTES)
            },
            state_bytes: AtomicUsize::new(0),
        }
    }

    /// Returns an error if a different state had the same fingerprint. Keeps a copy if none had it.
    #[inline]
    pub fn compare(&self, fingerprint: u64, state: &T) -> Result<(), Error> {
        let is_sampled = fingerprint.is_multiple_of(SAMPLE_EVERY);
        if !is_sampled && !self.has_all() {
            return Ok(());
        }

        match self.states.entry(fingerprint) {
            Entry::Occupied(first) if first.get() != state => {
                return Err(Error::StateHashLoses(
                    format!("{:?}", first.get()),
                    format!("{state:?}"),
                ));
            }
            // The copies of the sample may take as much memory again as those of all states did.
            Entry::Vacant(place) if self.bytes() < 2 * self.bytes_max => {
                place.insert(state.clone());
                self.count(state, is_sampled);
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns whether every state so far was compared.
    pub fn has_all(&self) -> bool {
        self.bytes() < self.bytes_max
    }

    /// Returns an estimate of the memory, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    fn count(&self, state: &T, is_sampled: bool) {
        let mut bytes = self.state_bytes.load(Ordering::Relaxed);
        if is_sampled || bytes == 0 {
            // About half of the slots of a hash table are empty.
            bytes = 2 * size_of::<(u64, T)>() + heap_bytes(state);
            self.state_bytes.store(bytes, Ordering::Relaxed);
        }
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }
}
