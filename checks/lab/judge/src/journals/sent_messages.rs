//! All messages that servers sent, to check that every received message was sent.

use std::collections::HashSet;
use std::hash::{BuildHasherDefault, Hasher};

use raftlab_core::{Body, Chunk, Message, ServerId};

use super::applied_log::fingerprint;

/// Every message that was sent, by fingerprint.
#[derive(Debug, Default)]
pub struct SentMessages(HashSet<u64, BuildHasherDefault<FingerprintHasher>>);

/// A hasher for fingerprints, which are good hashes already.
#[derive(Debug, Default)]
struct FingerprintHasher(u64);

impl SentMessages {
    /// Records a message.
    pub fn record(&mut self, from: ServerId, to: ServerId, message: &Message) {
        self.0.insert(fingerprint_of(from, to, message));
    }

    /// Returns whether `from` has sent this message.
    pub fn has(&self, from: ServerId, to: ServerId, message: &Message) -> bool {
        self.0.contains(&fingerprint_of(from, to, message))
    }
}

/// Returns the fingerprint of a message. It leaves out the contents of entries, which Log Matching checks, and the bytes of a
/// snapshot, which are checked when it is complete.
pub fn fingerprint_of(from: ServerId, to: ServerId, message: &Message) -> u64 {
    match &message.body {
        Body::AppendEntries {
            prev,
            entries,
            commit,
            round,
        } => fingerprint(&(from, to, message.term, prev, commit, round, entries.len())),
        Body::InstallSnapshot(Chunk {
            last,
            membership,
            offset,
            length,
            data,
        }) => fingerprint(&(
            from,
            to,
            message.term,
            last,
            membership,
            offset,
            length,
            data.len(),
        )),
        _ => fingerprint(&(from, to, message)),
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
