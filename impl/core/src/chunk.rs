//! Chunks of a snapshot on their way between the core and its host. The host has the bytes; the core only says which.

use alloc::sync::Arc;
use core::fmt;

use serde::{Deserialize, Serialize};

use crate::durable::Snapshot;
use crate::effects::Input;
use crate::membership::Membership;
use crate::message::{Body, Message};
use crate::types::{LogId, ServerId, Term, debug_as_display};

/// Part of a leader's snapshot (§7, Figure 13).
///
/// Figure 13 marks the last chunk as `done`. Here, every chunk has the total length instead, so each can be checked by
/// itself.
///
/// The host of a follower gets the chunks of a snapshot in order, each once, and one at offset 0 starts a new snapshot.
/// It answers each with the input from [`stored`](Chunk::stored), [`completed`](Chunk::completed) or
/// [`failed`](Chunk::failed).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Chunk {
    /// lastIncludedIndex and lastIncludedTerm: the last entry that the snapshot covers.
    pub last: LogId,
    /// Configuration as of the entry `last` (dissertation 5.1).
    pub membership: Arc<Membership>,
    /// Offset of the chunk in the snapshot, in bytes.
    pub offset: u64,
    /// Total length of the snapshot, in bytes.
    pub length: u64,
    /// Bytes of the chunk, at most [`Limits::chunk_bytes`](crate::Limits::chunk_bytes). A chunk without bytes asks how
    /// many the follower has.
    #[serde(with = "crate::bytes")]
    pub data: Arc<[u8]>,
}

/// Request to read a part of this server's snapshot, and to send it. If a newer snapshot has replaced it meanwhile, the
/// host may send nothing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct ChunkToSend {
    /// Receiver.
    pub to: ServerId,
    /// Snapshot to read from.
    pub snapshot: Arc<Snapshot>,
    /// Offset of the first byte.
    pub offset: u64,
    /// Number of bytes; may be 0.
    pub length: u64,
    pub(crate) term: Term,
}

/// Result of storing a [`Chunk`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Stored {
    /// The host has this many bytes of the snapshot up to this entry. They need not be durable yet.
    Part(LogId, u64),
    /// The whole snapshot is durable, and the state machine can be restored from it.
    Whole(Arc<Snapshot>),
    /// The host has dropped the snapshot up to this entry, for example because its disk is full.
    Failed(LogId),
}

impl Chunk {
    /// Returns the offset after the chunk.
    pub fn end(&self) -> u64 {
        self.offset.saturating_add(self.data.len() as u64)
    }

    /// Returns whether the snapshot is complete with this chunk.
    pub fn is_last(&self) -> bool {
        self.end() == self.length
    }

    /// Returns the input that confirms a chunk other than the last. The leader sends no more than its window beyond
    /// it, so a slow disk slows the transfer down.
    pub fn stored(&self) -> Input {
        Input::Stored(Stored::Part(self.last, self.end()))
    }

    /// Returns the input that confirms the last chunk, once the whole snapshot is durable under the name `reference`.
    pub fn completed(&self, reference: Arc<[u8]>) -> Input {
        let Chunk { last, length, .. } = *self;
        let snapshot = Snapshot {
            last,
            membership: Arc::clone(&self.membership),
            length,
            reference,
        };
        Input::Stored(Stored::Whole(snapshot.into()))
    }

    /// Returns the input that abandons the snapshot. The leader starts again from its first byte.
    pub fn failed(&self) -> Input {
        Input::Stored(Stored::Failed(self.last))
    }
}

impl ChunkToSend {
    /// Returns the message that carries `data`, the requested bytes.
    pub fn message(&self, data: Arc<[u8]>) -> Message {
        let Snapshot {
            last,
            ref membership,
            length,
            ..
        } = *self.snapshot;
        let chunk = Chunk {
            last,
            membership: Arc::clone(membership),
            offset: self.offset,
            length,
            data,
        };
        Message {
            term: self.term,
            body: Body::InstallSnapshot(chunk),
        }
    }
}

impl fmt::Display for Chunk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Chunk {
            last,
            membership,
            offset,
            length,
            ..
        } = self;
        write!(
            f,
            "to {last} {membership} bytes {offset}..{} of {length}",
            self.end()
        )
    }
}

debug_as_display!(Chunk);
