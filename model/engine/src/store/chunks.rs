//! Arrays that grow while other threads read them. Elements never move.

use super::sync::{AtomicUsize, OnceLock, Ordering};

/// The first chunk has 2^FIRST slots. Each following chunk is twice as large, up to 2^LAST.
const FIRST: u32 = 10;
const LAST: u32 = 20;
pub(super) const CHUNKS: usize = (LAST - FIRST) as usize + (1 << (32 - LAST));

/// An array of up to 2^32 slots, allocated in chunks on first use. Every slot holds `stride` items.
pub(crate) struct Chunks<T> {
    /// The items of each chunk, once it is allocated.
    allocations: Box<[OnceLock<Box<[T]>>]>,
    stride: usize,
    bytes: AtomicUsize,
}

impl<T: Default> Chunks<T> {
    pub fn new() -> Chunks<T> {
        Chunks::with_stride(1)
    }

    /// Creates an array with `stride` items in each slot.
    pub(crate) fn with_stride(stride: usize) -> Chunks<T> {
        let allocations = (0..CHUNKS).map(|_| OnceLock::new()).collect();
        Chunks {
            allocations,
            stride,
            bytes: AtomicUsize::new(0),
        }
    }

    /// Returns the first item of slot `slot`. Allocates its chunk if necessary.
    pub fn make(&self, slot: u32) -> &T {
        &self.make_all(slot)[0]
    }

    /// Returns the items of slot `slot`. Allocates their chunk if necessary.
    pub(crate) fn make_all(&self, slot: u32) -> &[T] {
        let (chunk, offset, size) = locate(slot);
        let chunk = self.allocations[chunk].get_or_init(|| {
            let items = size * self.stride;
            self.bytes
                .fetch_add(items * size_of::<T>(), Ordering::Relaxed);
            (0..items).map(|_| T::default()).collect()
        });
        &chunk[offset * self.stride..][..self.stride]
    }

    /// Returns the items of slot `slot`.
    ///
    /// # Panics
    ///
    /// Panics if the chunk was never allocated, or was dropped.
    #[inline]
    pub fn all(&self, slot: u32) -> &[T] {
        let (chunk, offset, _) = locate(slot);
        &self.allocations[chunk].get().expect("an allocated chunk")[offset * self.stride..]
            [..self.stride]
    }

    /// Returns the item of slot `slot`. Only for arrays with one item in each slot.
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
