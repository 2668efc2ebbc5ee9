//! Seeds that are derived from other values. A browser draws one seed, and its exercises and incidents follow from that.

use std::hash::Hasher;

use siphasher::sip::SipHasher13;

/// Seeds have at most nine digits, so that a person can type one.
const SEEDS: u64 = 1_000_000_000;

/// Returns a seed that depends only on `text`, and is the same on every platform.
pub fn from_text(text: &str) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(text.as_bytes());
    hasher.finish() % SEEDS
}
