//! Arrays that grow while other threads read them. Elements never move.

use super::sync::{AtomicUsize, OnceLock, Ordering};

/// The first chunk has 2^FIRST slots. Each following chunk is twice as large, up to 2^LAST.
const FIRST: u32 = 10;
const LAST: u32 = 20;
pub(super) const CHUNKS: usize = (LAST - FIRST) as usize + (1 << (32 - LAST));

/// An array of up to 2^32 slots, allocated in chunks on first use.
pub(crate) struct Chunks<T> {
    /// The items of each chunk, once it is allocated.
    allocations: Box<[OnceLock<Box<[T]>>]>,
    bytes: AtomicUsize,
}

impl<T: Default> Chunks<T> {
    pub fn new() -> Chunks<T> {
        Chunks {
            allocations: (0..CHUNKS).map(|_| OnceLock::new()).collect(),
            bytes: AtomicUsize::new(0),
        }
    }

    /// Returns the item of slot `slot`. Allocates its chunk if necessary.
    pub fn make(&self, slot: u32) -> &T {
        let (chunk, offset, size) = locate(slot);
        let chunk = self.allocations[chunk].get_or_init(|| {
            self.bytes
                .fetch_add(size * size_of::<T>(), Ordering::Relaxed);
            (0..size).map(|_| T::default()).collect()
        });
        &chunk[offset]
    }

    /// Returns the item of slot `slot`.
    ///
    /// # Panics
    ///
    /// Panics if the chunk was never allocated, or was dropped.
    #[expect(
        clippy::inline_always,
        reason = "the compiler otherwise makes this a call, several times for each step"
    )]
    #[inline(always)]
    pub fn get(&self, slot: u32) -> &T {
        let (chunk, offset, _) = locate(slot);
        &self.allocations[chunk].get().expect("an allocated chunk")[offset]
    }

    /// Frees all chunks that contain only slots below `slot`.
    pub(crate) fn drop_below(&mut self, slot: u32) {
        let (keep, _, _) = locate(slot);
        for chunk in &mut self.allocations[..keep] {
            if let Some(dropped) = chunk.take() {
                self.bytes
                    .fetch_sub(dropped.len() * size_of::<T>(), Ordering::Relaxed);
            }
        }
    }

    /// Returns the memory allocated for chunks, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }
}

/// Returns the chunk of slot `slot`, the position in it, and the size of the chunk. This is the most frequent operation
/// of all, so it has no branches.
#[inline]
pub(super) fn locate(slot: u32) -> (usize, usize, usize) {
    // Chunk sizes are powers of two, starting with 2^FIRST. After this shift, every chunk starts at a multiple of its
    // size.
    let shifted = slot as usize + (1 << FIRST);
    let log = shifted.ilog2().min(LAST);
    let chunk = (log - FIRST) as usize + (shifted >> log) - 1;
    (chunk, shifted & ((1 << log) - 1), 1 << log)
}
