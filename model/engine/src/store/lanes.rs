//! A small growing array of numbers or bit sets, written while other threads read it.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

/// The array consists of blocks, called lanes. The first has this many slots, and each next one twice as many.
const FIRST: u32 = 8;
/// Number of lanes after the first one.
const LATER_LANES: usize = 14;

type Lane = OnceLock<Box<[AtomicU32]>>;

/// An array of 32-bit words, 0 by default. A word is used either as an optional number or as a bit set.
#[derive(Default)]
pub(crate) struct Lanes {
    /// The first lane. It is enough for most bit sets, which then need no allocation.
    first: [AtomicU32; FIRST as usize],
    later: OnceLock<Box<[Lane; LATER_LANES]>>,
}

impl Lanes {
    /// Returns the number in a slot, or `None` if it is not set.
    #[inline]
    pub fn get(&self, index: u32) -> Option<u32> {
        self.bits(index).checked_sub(1)
    }

    /// Sets the number in a slot, unless another thread was faster. Returns the number in the slot.
    pub fn set(&self, index: u32, number: u32) -> u32 {
        // Numbers are stored plus 1, because 0 means unset.
        match self
            .slot(index)
            .compare_exchange(0, number + 1, Ordering::AcqRel, Ordering::Acquire)
        {
            Ok(_) => number,
            Err(other) => other - 1,
        }
    }

    /// Returns the raw 32 bits at index `index`, or 0 if nothing was stored there.
    #[inline]
    pub fn bits(&self, index: u32) -> u32 {
        let slot = self.first.get(index as usize).or_else(|| {
            let (lane, offset) = locate(index);
            Some(&self.later.get()?[lane].get()?[offset])
        });
        slot.map_or(0, |slot| slot.load(Ordering::Acquire))
    }

    /// Adds bits to the word in a slot.
    pub fn add(&self, index: u32, bits: u32) {
        self.slot(index).fetch_or(bits, Ordering::AcqRel);
    }

    /// Returns a slot. Allocates its lane if necessary.
    fn slot(&self, index: u32) -> &AtomicU32 {
        self.first.get(index as usize).unwrap_or_else(|| {
            let (lane, offset) = locate(index);
            let allocate = || {
                (0..FIRST << (lane + 1))
                    .map(|_| AtomicU32::new(0))
                    .collect()
            };
            &self.later.get_or_init(Box::default)[lane].get_or_init(allocate)[offset]
        })
    }
}

/// Returns the position among the later lanes of the one that has a slot, and the position of the slot in it.
#[inline]
fn locate(index: u32) -> (usize, usize) {
    // After this shift, the lane with 2^log slots starts at 2^log.
    let shifted = index + FIRST;
    let log = shifted.ilog2();
    let lane = log - FIRST.ilog2() - 1;
    (lane as usize, (shifted - (1 << log)) as usize)
}
