//! Copies of the states of a plain model, to notice when two different states have the same hash.
//!
//! The search knows a state only by its hash. If `Hash` leaves out something that matters, it takes a new state for a
//! known one, and misses all that follows from it. So a state is compared with the first one that had its hash.
//!
//! Copies of all states would take many times the memory of the search itself. So whenever they exceed a few megabytes, half
//! of the hashes leave the sample. It then still has states from every depth.

use std::fmt::Debug;
use std::hash::{BuildHasherDefault, Hash};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use dashmap::{DashMap, Entry};
use parking_lot::Mutex;

use super::frontier::heap_bytes;
use crate::api::error::Error;
use crate::api::settings::Settings;
use crate::store::interner::MixHasher;

/// Memory for copies, in bytes. That of a copy is only estimated, and can be several times as much.
const BYTES_MAX: usize = 4 << 20;
/// The copies may also take no more than the memory limit divided by this.
const MEMORY_SHARE: usize = 8;

/// The first state with each fingerprint of the sample.
pub(super) struct Kept<T> {
    /// The states, each with an estimate of its memory in bytes.
    states: DashMap<u64, (T, usize), BuildHasherDefault<MixHasher>>,
    /// The sample has one in this many fingerprints. It is a power of two.
    one_in: AtomicU64,
    bytes: AtomicUsize,
    bytes_max: usize,
    halving: Mutex<()>,
}

impl<T: Clone + Debug + Hash + PartialEq> Kept<T> {
    pub fn new(settings: &Settings) -> Kept<T> {
        let share = settings.max_memory.unwrap_or(usize::MAX) / MEMORY_SHARE;
        Kept {
            states: DashMap::default(),
            one_in: AtomicU64::new(1),
            bytes: AtomicUsize::new(0),
            bytes_max: share.min(BYTES_MAX),
            halving: Mutex::new(()),
        }
    }

    /// Returns an error if the fingerprint is in the sample, and a different state had it. Keeps a copy if none had it.
    #[inline]
    pub fn compare(&self, fingerprint: u64, state: &T) -> Result<(), Error> {
        if !is_in_sample(fingerprint, self.one_in()) {
            return Ok(());
        }

        match self.states.entry(fingerprint) {
            Entry::Occupied(first) if first.get().0 == *state => return Ok(()),
            Entry::Occupied(first) => {
                let first = format!("{:?}", first.get().0);
                return Err(Error::StateHashLoses(first, format!("{state:?}")));
            }
            Entry::Vacant(place) => {
                // About half of the slots of a hash table are empty.
                let bytes = 2 * size_of::<(u64, T, usize)>() + heap_bytes(state);
                self.bytes.fetch_add(bytes, Relaxed);
                place.insert((state.clone(), bytes));
            }
        }

        if self.bytes() > self.bytes_max {
            self.halve();
        }
        Ok(())
    }

    /// Returns the number of fingerprints of which the sample has one. It is 1 if every state was compared.
    #[inline]
    pub fn one_in(&self) -> u64 {
        self.one_in.load(Relaxed)
    }

    /// Returns an estimate of the memory, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// Halves the sample, unless another thread is doing so, or just has.
    #[cold]
    fn halve(&self) {
        let Some(_only_thread) = self.halving.try_lock() else {
            return;
        };
        if self.bytes() <= self.bytes_max {
            return;
        }

        let one_in = self.one_in().saturating_mul(2);
        self.one_in.store(one_in, Relaxed);
        self.states.retain(|fingerprint, (_, bytes)| {
            let stays = is_in_sample(*fingerprint, one_in);
            if !stays {
                self.bytes.fetch_sub(*bytes, Relaxed);
            }
            stays
        });
    }
}

/// Returns whether a fingerprint is in the sample. That is decided by bits which hash tables do not use for placing it.
#[inline]
fn is_in_sample(fingerprint: u64, one_in: u64) -> bool {
    (fingerprint >> 24) & (one_in - 1) == 0
}
