//! A small growing array of numbers or bit sets, written while other threads read it.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

/// The array is allocated in blocks, called lanes. The first has 2^FIRST slots, and each next one twice as many.
const FIRST: u32 = 4;
const LANES: usize = 14;

/// An array of 32-bit words, 0 by default. A word is used either as an optional number or as a bit set.
pub(crate) struct Lanes(Box<[OnceLock<Box<[AtomicU32]>>; LANES]>);

impl Lanes {
    pub fn new() -> Lanes {
        Lanes(Box::new([const { OnceLock::new() }; LANES]))
    }

    #[inline]
    fn place(&self, index: u32) -> &AtomicU32 {
        // After this shift, the lane with 2^log slots starts at 2^log.
        let shifted = index + (1 << FIRST);
        let log = shifted.ilog2();
        let make = || (0..1u32 << log).map(|_| AtomicU32::new(0)).collect();
        let lane = self.0[(log - FIRST) as usize].get_or_init(make);
        &lane[(shifted - (1 << log)) as usize]
    }

    /// Returns the number in a slot, or `None` if it is not set.
    #[inline]
    pub fn get(&self, index: u32) -> Option<u32> {
        self.bits(index).checked_sub(1)
    }

    /// Sets the number in a slot, unless another thread was faster. Returns the number in the slot.
    pub fn set(&self, index: u32, number: u32) -> u32 {
        // Numbers are stored plus 1, because 0 means unset.
        match self
            .place(index)
            .compare_exchange(0, number + 1, Ordering::AcqRel, Ordering::Acquire)
        {
            Ok(_) => number,
            Err(other) => other - 1,
        }
    }

    /// Returns the raw 32 bits at index `index`, or 0 if nothing was stored there.
    #[inline]
    pub fn bits(&self, index: u32) -> u32 {
        self.place(index).load(Ordering::Acquire)
    }

    /// Returns the same as [`Lanes::bits`], but never allocates.
    pub fn peek(&self, index: u32) -> u32 {
        let lane = (index + (1 << FIRST)).ilog2() - FIRST;
        if self.0[lane as usize].get().is_some() {
            self.bits(index)
        } else {
            0
        }
    }

    /// Adds bits to the word in a slot.
    pub fn add(&self, index: u32, bits: u32) {
        self.place(index).fetch_or(bits, Ordering::AcqRel);
    }
}
