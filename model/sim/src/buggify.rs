//! Rare events inside a server, made frequent, as by `BUGGIFY` in `FoundationDB`'s simulator (Zhou et al., SIGMOD 2021, §4).
//!
//! **Problem.** A real server takes seconds for a snapshot, and has a backlog of entries to apply. A simulated one has a
//! tiny store, so no fault ever meets it in these states.
//!
//! **Idea.** For a while, the simulator does at random what a real machine may do at any time. No property is waived for it. It
//! does slow a cluster down, so it must end before a scenario expects anything within a short time.

use raftlab_core::{Span, Time};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::RngCore;

/// Source of rare events. Without them it draws no random numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Buggify {
    /// Time from which there are none.
    pub until: Time,
}

/// A rare event: it happens on one of this many occasions, and lasts for up to this many milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct Rare(u32, u64);

/// The core's thread waits for a processor, and then finds several inputs at once.
pub const LATE_TURN: Rare = Rare(100, 10);
/// The state machine lags behind commitIndex.
pub const SLOW_APPLY: Rare = Rare(500, 500);
/// A step of taking a snapshot is slow.
pub const SLOW_SNAPSHOT: Rare = Rare(4, 5000);
/// Storing a chunk is slow.
pub const SLOW_CHUNK: Rare = Rare(20, 1000);
/// The disk is too full for the server's own snapshot.
pub const NO_ROOM_FOR_SNAPSHOT: Rare = Rare(10, 0);
/// The disk is too full for a chunk.
pub const NO_ROOM_FOR_CHUNK: Rare = Rare(200, 0);
/// A message arrives a second time, much later.
pub const LATE_DUPLICATE: Rare = Rare(50, 2000);
/// A message is encoded and decoded, as all are between real servers.
pub const ENCODED_MESSAGE: Rare = Rare(20, 0);
/// The process or the machine crashes during recovery, and starts again.
pub const INTERRUPTED_START: Rare = Rare(3, 0);
/// During a write that only appends, a copy of the disk loses power, to test that the server could recover from it.
pub const TEST_CUT_IN_APPEND: Rare = Rare(400, 0);
/// A copy of the disk loses power while a write removes entries, or after old snapshots were deleted.
pub const TEST_CUT_IN_REMOVAL: Rare = Rare(8, 0);

impl Buggify {
    /// Returns the duration of an event if it happens now. Short durations are more likely than long ones.
    pub fn draw(self, Rare(one_in, ms_max): Rare, now: Time, rng: &mut ChaCha8Rng) -> Option<Span> {
        let happens = now < self.until && rng.next_u32().is_multiple_of(one_in);
        happens.then(|| Span(rng.next_u64() % (((ms_max * 1000) >> (rng.next_u32() % 6)) + 1)))
    }
}
