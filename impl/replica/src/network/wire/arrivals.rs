//! Replay protection, by incarnation and sequence number.

/// Size of the sliding window: a datagram is accepted if its number is less than this far below the highest one.
///
/// The window is this large because a link with 100 ms of jitter reorders thousands of datagrams under load.
pub const WINDOW: u64 = (WORDS - 1) * WORD_BITS;

const SLOTS: usize = 128;
const WORDS: u64 = SLOTS as u64;
const WORD_BITS: u64 = u64::BITS as u64;

/// Classification of a datagram by its incarnation and sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrival {
    /// The sequence number is the highest so far.
    New {
        /// Number of skipped sequence numbers.
        skipped: u64,
    },
    /// The datagram was overtaken by others.
    Late,
    /// The datagram is the first from a new incarnation of the peer.
    Restarted,
    /// The datagram has arrived before.
    Duplicate,
    /// The sequence number is below the window. It is unknown whether the datagram has arrived before.
    Old,
    /// The datagram is from an earlier incarnation of the peer.
    Outdated,
}

/// Record of the datagrams from one peer: its latest incarnation, and the last [`WINDOW`] sequence numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arrivals {
    incarnation: u64,
    highest: u64,
    /// Ring buffer with one bit per sequence number, set if it has arrived. The bit is in `seen[number / 64 % WORDS]`.
    seen: [u64; SLOTS],
}

impl Arrival {
    /// Returns whether the datagram arrives for the first time, and can be accepted.
    pub fn is_first(self) -> bool {
        matches!(
            self,
            Arrival::New { .. } | Arrival::Late | Arrival::Restarted
        )
    }
}

impl Default for Arrivals {
    fn default() -> Arrivals {
        Arrivals {
            incarnation: 0,
            highest: 0,
            seen: [0; SLOTS],
        }
    }
}

impl Arrivals {
    /// Returns the peer's latest known incarnation, or 0 if none is known.
    pub fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Records a datagram with a valid authentication tag.
    pub fn note(&mut self, incarnation: u64, sequence: u64) -> Arrival {
        if incarnation < self.incarnation {
            return Arrival::Outdated;
        }

        // A new incarnation numbers its datagrams anew. `self.incarnation` is 0 until the peer's first datagram.
        if incarnation > self.incarnation {
            let is_known = self.incarnation > 0;
            *self = Arrivals {
                incarnation,
                highest: sequence,
                ..Arrivals::default()
            };
            self.mark(sequence);
            return if is_known {
                Arrival::Restarted
            } else {
                Arrival::New { skipped: 0 }
            };
        }

        // A new highest number slides the window forward. `seen` is a ring, so clear the words that are reused.
        if sequence > self.highest {
            let skipped = sequence - self.highest - 1;
            self.clear(self.highest / WORD_BITS, sequence / WORD_BITS);
            self.highest = sequence;
            self.mark(sequence);
            return Arrival::New { skipped };
        }

        // The datagram was overtaken or is a duplicate. Only within the window can the two be told apart.
        if self.highest - sequence >= WINDOW {
            return Arrival::Old;
        }
        let was_seen = self.mark(sequence);
        if was_seen {
            Arrival::Duplicate
        } else {
            Arrival::Late
        }
    }

    /// Marks a number as seen. Returns whether it was marked before.
    fn mark(&mut self, sequence: u64) -> bool {
        let word = &mut self.seen[slot(sequence / WORD_BITS)];
        let bit = 1 << (sequence % WORD_BITS);
        let was_seen = *word & bit != 0;
        *word |= bit;
        was_seen
    }

    /// Zeroes the 64-bit words `last + 1..=next` of the ring `seen`, which still hold bits of old sequence numbers.
    fn clear(&mut self, last: u64, next: u64) {
        for word in (last + 1..=next).take(self.seen.len()) {
            self.seen[slot(word)] = 0;
        }
    }
}

/// Returns the index in the ring buffer `seen` for `word`, which is a sequence number divided by 64.
fn slot(word: u64) -> usize {
    (word % WORDS) as usize
}
