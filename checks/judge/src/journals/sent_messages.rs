//! All messages that servers sent, to check that every received message was sent.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use raftlab_core::{Body, Message, NodeId};

use super::applied_log::fingerprint;

/// Every message that was sent, by fingerprint.
///
/// The network may drop entries from the end of an AppendEntries (`wire.rs`). Its fingerprint therefore leaves out the
/// entries, and the map keeps how many the longest message had. Log Matching checks their contents.
#[derive(Debug, Default)]
pub struct SentMessages(HashMap<u64, usize, BuildHasherDefault<FingerprintHasher>>);

/// A hasher for fingerprints, which are good hashes already.
#[derive(Debug, Default)]
struct FingerprintHasher(u64);

impl SentMessages {
    /// Records a message.
    pub fn record(&mut self, from: NodeId, to: NodeId, message: &Message) {
        let (fingerprint, entries) = fingerprint_of(from, to, message);
        let max_entries = self.0.entry(fingerprint).or_default();
        *max_entries = entries.max(*max_entries);
    }

    /// Returns whether `from` has sent this message.
    pub fn has(&self, from: NodeId, to: NodeId, message: &Message) -> bool {
        let (fingerprint, entries) = fingerprint_of(from, to, message);
        self.0.get(&fingerprint).is_some_and(|max_entries| entries <= *max_entries)
    }
}

fn fingerprint_of(from: NodeId, to: NodeId, message: &Message) -> (u64, usize) {
    match &message.body {
        Body::AppendEntries { prev, entries, commit, round } => {
            (fingerprint(&(from, to, message.term, prev, commit, round)), entries.len())
        }
        _ => (fingerprint(&(from, to, message)), 0),
    }
}

impl Hasher for FingerprintHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = self.0.rotate_left(8) ^ u64::from(*byte);
        }
    }

    fn write_u64(&mut self, fingerprint: u64) {
        self.0 = fingerprint;
    }
}
