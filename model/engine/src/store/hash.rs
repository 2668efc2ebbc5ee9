//! Content hashes. Equal contents have the same hash in every thread, process and run.

use std::hash::Hash;

use raftlab_common::random::mix;
use siphasher::sip128::{Hasher128, SipHasher13};

/// Type of a hashed value. Values of different types get unrelated hashes.
#[derive(Clone, Copy)]
pub(crate) enum Domain {
    Local = 1,
    Envelope,
    Queue,
    History,
    Spent,
    Last,
    Nobody,
    Effect,
    Bundle,
    Summary,
    Program,
    Reaction,
    Causes,
}

/// Returns the 128-bit content hash of `value`.
///
/// For a collection without order, callers add the hashes of its parts instead, so that replacing one part is an
/// addition and a subtraction.
pub(crate) fn content_hash<T: Hash + ?Sized>(sort: Domain, value: &T) -> u128 {
    let mut hasher = SipHasher13::new_with_keys(sort as u64, 0x7261_6674_6c61_6200);
    value.hash(&mut hasher);
    hasher.finish128().as_u128()
}

/// Reduces a 128-bit sum to 64 bits that depend on all its bits and on `seed`.
#[expect(clippy::cast_possible_truncation, reason = "both halves are used")]
pub(crate) fn fold(sum: u128, seed: u64) -> u64 {
    mix((sum as u64) ^ mix((sum >> 64) as u64 ^ seed))
}
