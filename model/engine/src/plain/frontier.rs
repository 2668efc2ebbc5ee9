//! The states of a plain model that are found, but not yet expanded.

use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::store::chunks::Chunks;

/// Number of states that are allocated and freed together.
const BLOCK: u32 = 256;

/// States by their numbers.
pub(super) struct Frontier<T> {
    blocks: Chunks<Mutex<Option<Block<T>>>>,
    bytes: AtomicUsize,
}

/// States with consecutive numbers. Neighbours belong to other threads, so each block has its own cache line.
#[repr(align(64))]
struct Block<T> {
    states: Vec<Option<T>>,
    count: u32,
    bytes: usize,
}

/// A hasher that counts bytes, to estimate what a value owns on the heap.
struct Length(usize);

impl Hasher for Length {
    fn write(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }

    fn finish(&self) -> u64 {
        0
    }
}

/// Returns an estimate of what a value owns on the heap, in bytes.
pub(super) fn heap_bytes<T: Hash>(value: &T) -> usize {
    let mut heap = Length(0);
    if std::mem::needs_drop::<T>() {
        value.hash(&mut heap);
    }
    // The factor of 2 is a rough allowance for the headers and the unused capacity of allocations.
    2 * heap.0
}

impl<T: Hash> Frontier<T> {
    pub fn new() -> Frontier<T> {
        Frontier {
            blocks: Chunks::new(),
            bytes: AtomicUsize::new(0),
        }
    }

    /// Stores the state with this number until the search expands it.
    pub fn put(&self, number: u32, state: T) {
        let mut block = self.blocks.make(number / BLOCK).lock();
        let block = block.get_or_insert_with(|| {
            let bytes = BLOCK as usize * (size_of::<Option<T>>() + heap_bytes(&state));
            self.bytes.fetch_add(bytes, Ordering::Relaxed);
            Block {
                states: (0..BLOCK).map(|_| None).collect(),
                count: 0,
                bytes,
            }
        });
        block.states[(number % BLOCK) as usize] = Some(state);
        block.count += 1;
    }

    /// Removes and returns a state, if it is stored.
    pub fn take(&self, number: u32) -> Option<T> {
        let mut place = self.blocks.make(number / BLOCK).lock();
        let block = place.as_mut()?;
        let state = block.states[(number % BLOCK) as usize].take()?;
        block.count -= 1;
        if block.count == 0 {
            self.bytes.fetch_sub(block.bytes, Ordering::Relaxed);
            *place = None;
        }
        Some(state)
    }

    /// Returns an estimate of the memory, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed) + self.blocks.bytes()
    }
}
