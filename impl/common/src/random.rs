//! Random numbers for walks, which sample what is too large to exhaust.

/// A random number generator (`SplitMix64`) that gives the same numbers on every machine.
#[derive(Clone, Debug)]
pub struct Rng(u64);

impl Rng {
    /// Creates the generator for walk `number` of `seed`. Walks with their own generators can be taken in any order.
    pub fn for_walk(seed: u64, number: u64) -> Rng {
        Rng(mix(seed ^ mix(number)))
    }

    /// Returns a random number below `limit`.
    ///
    /// # Panics
    ///
    /// Panics if `limit` is 0.
    #[inline]
    pub fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        usize::try_from(mix(self.0) % limit as u64).expect("less than a usize")
    }

    /// Returns true in one of `count` cases, on average.
    #[inline]
    pub fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    /// Returns one of `items`, which must not be empty.
    pub fn one_of<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    /// Returns a random index with a probability in proportion to its weight, or `None` if no weight is above 0.
    pub fn weighted_index(
        &mut self,
        weights: impl Iterator<Item = usize> + Clone,
    ) -> Option<usize> {
        let total = weights.clone().sum();
        if total == 0 {
            return None;
        }

        let mut remaining = self.below(total);
        for (index, weight) in weights.enumerate() {
            if remaining < weight {
                return Some(index);
            }
            remaining -= weight;
        }
        None
    }
}

/// Mixes 64 bits: a bijection in which every output bit depends on every input bit (the finalizer of `SplitMix64`).
#[inline]
pub fn mix(mut x: u64) -> u64 {
    x ^= x >> 30;
    x = x.wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x ^= x >> 27;
    x = x.wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}
