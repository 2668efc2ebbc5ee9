//! Secret key of a cluster.
//!
//! It authenticates the datagrams between servers. The token for fault injection is derived from it.

#[cfg(not(target_family = "wasm"))]
pub mod file;

use std::fmt;

use super::TAG_BYTES;

/// Context string that separates the fault injection token from other keys derived from the same secret.
const FAULT_TOKEN: &str = "raftlab 2026-12-17 token for fault injection";

/// Secret of 32 bytes, shared by all servers of a cluster.
#[derive(Clone)]
pub struct Key([u8; blake3::KEY_LEN]);

impl Key {
    /// Creates a key from its bytes.
    pub fn new(bytes: [u8; blake3::KEY_LEN]) -> Key {
        Key(bytes)
    }

    /// Returns the token that authorizes fault injection.
    pub fn fault_token(&self) -> String {
        blake3::Hash::from(blake3::derive_key(FAULT_TOKEN, &self.0)).to_string()
    }

    /// Returns whether `token` is the [token](Key::fault_token) for fault injection. Takes constant time.
    pub fn is_fault_token(&self, token: &str) -> bool {
        blake3::Hash::from_hex(token)
            .is_ok_and(|token| token == blake3::derive_key(FAULT_TOKEN, &self.0))
    }

    /// Returns the authentication tag for `bytes`: 128 bits of a keyed hash.
    pub(super) fn tag(&self, bytes: &[u8]) -> [u8; TAG_BYTES] {
        let hash = *blake3::keyed_hash(&self.0, bytes).as_bytes();
        std::array::from_fn(|index| hash[index])
    }

    /// Returns whether `tag` is the authentication tag for `bytes`. Takes constant time, so that the time reveals
    /// nothing about the correct tag.
    pub(super) fn is_tag(&self, bytes: &[u8], tag: &[u8]) -> bool {
        // Look at every byte, also after the first difference.
        let mut differing_bits = 0;
        for (expected, found) in self.tag(bytes).iter().zip(tag) {
            differing_bits |= expected ^ found;
        }
        differing_bits == 0 && tag.len() == TAG_BYTES
    }
}

/// Hides the key, so that it never appears in a log.
impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(..)")
    }
}
