//! Rare events inside a server, made frequent, as by `BUGGIFY` in `FoundationDB`'s simulator (Zhou et al., SIGMOD 2021, §4).
//!
//! **Problem.** A real server takes seconds for a snapshot, and has a backlog of entries to apply. A simulated one has a
//! tiny store, so no fault ever meets it in these states.
//!
//! **Idea.** For a while, the simulator does at random what a real machine may do at any time. No property is waived for it. It
//! does slow a cluster down, so it must end before a scenario expects anything within a short time.

use raftlab_core::{Span, Time};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

/// Source of rare events. Without them it draws no random numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Buggify {
    /// Time from which there are none.
    pub until: Time,
}

/// A rare event.
#[derive(Clone, Copy, Debug)]
pub struct Rare {
    /// It happens on one of this many occasions.
    one_in: u32,
    /// Its longest duration, in milliseconds.
    ms_max: u64,
}

impl Rare {
    const fn one_in(one_in: u32) -> Rare {
        Rare { one_in, ms_max: 0 }
    }

    const fn up_to_ms(self, ms_max: u64) -> Rare {
        Rare { ms_max, ..self }
    }
}

/// The core's thread waits for a processor, and then finds several inputs at once.
pub(crate) const LATE_TURN: Rare = Rare::one_in(100).up_to_ms(10);
/// The state machine lags behind commitIndex.
pub(crate) const SLOW_APPLY: Rare = Rare::one_in(500).up_to_ms(500);
/// A step of taking a snapshot is slow.
pub(crate) const SLOW_SNAPSHOT: Rare = Rare::one_in(3).up_to_ms(5000);
/// Storing a chunk is slow.
pub(crate) const SLOW_CHUNK: Rare = Rare::one_in(20).up_to_ms(1000);
/// Storing the last chunk and loading the snapshot is slow.
pub(crate) const SLOW_LOAD: Rare = Rare::one_in(1).up_to_ms(5000);
/// The disk is too full for the server's own snapshot.
pub(crate) const NO_ROOM_FOR_SNAPSHOT: Rare = Rare::one_in(10);
/// The disk is too full for a chunk.
pub(crate) const NO_ROOM_FOR_CHUNK: Rare = Rare::one_in(200);
/// A server begins a snapshot just before a message that changes its log, its members or its term.
pub(crate) const AIMED_SNAPSHOT: Rare = Rare::one_in(2);
/// The core gets a message a second time, much later. The endpoint would prevent this and the next two, but Raft must not
/// depend on that.
pub(crate) const LATE_DUPLICATE: Rare = Rare::one_in(50).up_to_ms(2000);
/// The core gets a message after later ones.
pub(crate) const LATE_MESSAGE: Rare = Rare::one_in(50).up_to_ms(50);
/// The core does not get a message.
pub(crate) const LOST_MESSAGE: Rare = Rare::one_in(200);
/// The process or the machine crashes during recovery, and starts again.
pub(crate) const INTERRUPTED_START: Rare = Rare::one_in(3);
/// During a write that only appends, a copy of the disk loses power, to test that the server could recover from it.
pub(crate) const TEST_CUT_IN_APPEND: Rare = Rare::one_in(400);
/// A copy of the disk loses power while a write removes entries and a snapshot is being taken.
pub(crate) const TEST_CUT_IN_SNAPSHOT: Rare = Rare::one_in(1);
/// A copy of the disk loses power while a write removes entries, or after old snapshots were deleted.
pub(crate) const TEST_CUT_IN_REMOVAL: Rare = Rare::one_in(8);

impl Buggify {
    /// Returns the duration of an event if it happens now. Short durations are more likely than long ones.
    pub fn draw(self, event: Rare, now: Time, rng: &mut ChaCha8Rng) -> Option<Span> {
        if now >= self.until || !rng.next_u32().is_multiple_of(event.one_in) {
            return None;
        }
        let random = rng.next_u64();
        // Halve the upper bound up to five times, which favours short durations.
        let halvings = rng.next_u32() % 6;
        let longest_us = (event.ms_max * 1000) >> halvings;
        Some(Span(random % (longest_us + 1)))
    }

    /// Returns whether an event happens now.
    pub fn happens(self, event: Rare, now: Time, rng: &mut ChaCha8Rng) -> bool {
        self.draw(event, now, rng).is_some()
    }
}

/// Returns true in half of the cases.
pub(crate) fn coin_flip(rng: &mut ChaCha8Rng) -> bool {
    rng.next_u32() & 1 == 0
}
