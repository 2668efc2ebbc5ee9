//! The random operations of a load, and values that are written only once.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};

/// Random choice of keys, and of whether to read or write them. The same seed and client number give the same choices.
#[derive(Clone, Debug)]
pub struct OperationMix {
    seed: u64,
    client: u64,
    keys: u64,
    /// Ratio of reads to writes.
    reads: (u32, u32),
    rng: ChaCha8Rng,
    /// Number of values that [`next_value`](OperationMix::next_value) has returned.
    written: u64,
}

impl OperationMix {
    /// Creates the operations of a client. `reads` is the ratio of reads to writes.
    pub fn new(seed: u64, client: u64, keys: u64, reads: (u32, u32)) -> OperationMix {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(client);
        OperationMix { seed, client, keys, reads, rng, written: 0 }
    }

    /// Returns the number of the next key, and whether to read it.
    pub fn next_operation(&mut self) -> (u64, bool) {
        let (reads, writes) = (u64::from(self.reads.0), u64::from(self.reads.1));
        (self.below(self.keys), self.below(reads + writes) < reads)
    }

    /// Returns a unique value to write: no other call, by any client with the same seed, returns it.
    pub fn next_value(&mut self) -> String {
        self.written += 1;
        format!("{:x}.{}.{}", self.seed, self.client, self.written)
    }

    /// Returns a random number below `limit`, or 0 if `limit` is 0. The modulo bias is negligible here.
    pub fn below(&mut self, limit: u64) -> u64 {
        self.rng.next_u64() % limit.max(1)
    }

    /// Returns the random number generator, for choices that this type does not make.
    pub fn rng(&mut self) -> &mut ChaCha8Rng {
        &mut self.rng
    }
}
