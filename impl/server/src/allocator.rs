//! The server's memory allocator: mimalloc for small blocks, and the system's allocator for large ones.
//!
//! mimalloc is faster, but rounds a size up by as much as a quarter. Values of 16 KiB with their keys take 20 KiB each, and a
//! store of 500 MB took 780 MB. The system's allocator does not round.

#![expect(unsafe_code, reason = "an allocator cannot be defined without it")]

use std::alloc::{GlobalAlloc, Layout, System};

use mimalloc::MiMalloc;

/// Size of the largest block that mimalloc allocates, in bytes.
const SMALL_BYTES_MAX: usize = 4096;

/// Allocator that chooses by the size of a block.
pub struct BySize;

// SAFETY: A block is freed with the layout that it was allocated with, so it returns to the allocator that it came from.
unsafe impl GlobalAlloc for BySize {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        unsafe {
            if is_small(layout) {
                MiMalloc.alloc(layout)
            } else {
                System.alloc(layout)
            }
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe {
            if is_small(layout) {
                MiMalloc.dealloc(block, layout);
            } else {
                System.dealloc(block, layout);
            }
        }
    }
}

fn is_small(layout: Layout) -> bool {
    layout.size() <= SMALL_BYTES_MAX
}
