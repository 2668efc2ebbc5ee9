//! The store as a stream of bytes: the format of snapshots on disk and on the network.
//!
//! | bytes | field |
//! |---|---|
//! | 1 | format |
//! | frame | everything except the pairs, and their number |
//! | one frame for each pair | key, value and revision, in the order of shards and keys |
//! | 4 | crc32c of everything before |
//!
//! A frame is a length of 4 bytes, and that many bytes in postcard. Integers are little-endian. Equal stores have equal
//! bytes. Neither writing nor reading needs the whole stream in memory.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Read};
use std::iter::once;
use std::sync::Arc;

use crc32c::Crc32cReader;
use raftlab_api::peers::Peers;
use raftlab_core::{Index, LogId, ServerId, Sessions};
use serde::{Deserialize, Serialize};

use super::{Bytes, FoundingId, MemberChange, Response, SHARDS, Shard, Store, Stored, shard_of};

/// Version of the format.
const FORMAT: u8 = 4;

/// Length at which a piece of the stream is passed on.
const PIECE_BYTES: usize = 256 << 10;

/// Length and checksum of a store's stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Length in bytes.
    pub length: u64,
    /// Last four bytes: the crc32c of all others.
    pub checksum: [u8; 4],
}

/// Reason why a store cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The stream has another format.
    #[error(
        "the snapshot has format {0}, but this program reads format {FORMAT}: use the version that wrote it"
    )]
    Format(u8),
    /// The bytes are not a valid store.
    #[error("the snapshot of the key-value store is damaged or incomplete")]
    Malformed,
    /// The operating system reported an error.
    #[error("cannot read the snapshot: {0}")]
    Io(io::Error),
}

/// First frame of the stream.
#[derive(Serialize, Deserialize)]
struct Head {
    applied: LogId,
    sessions: Arc<Sessions<Response>>,
    peers: Peers,
    removed: BTreeSet<ServerId>,
    prepared: Option<MemberChange>,
    founding_id: Option<FoundingId>,
    pairs: u64,
}

/// Frame of one pair.
#[derive(Serialize, Deserialize)]
struct Frame<'a> {
    #[serde(serialize_with = "as_bytes")]
    key: &'a [u8],
    #[serde(serialize_with = "as_bytes")]
    value: &'a [u8],
    revision: Index,
}

impl Summary {
    /// Adds the next piece from [`Store::into_pieces`].
    pub fn add(&mut self, piece: &[u8]) {
        self.length += piece.len() as u64;
        self.checksum = piece.last_chunk().copied().unwrap_or_default();
    }
}

impl Store {
    /// Returns the stream in pieces of about 256 KiB. Each piece is encoded on demand, and each shard is dropped as
    /// soon as its pairs are encoded.
    pub fn into_pieces(self) -> impl Iterator<Item = Vec<u8>> {
        let pair_count = self.len() as u64;
        let Store {
            applied,
            shards,
            sessions,
            peers,
            removed,
            prepared,
            founding_id,
        } = self;
        let head = Head {
            applied,
            sessions,
            peers,
            removed,
            prepared,
            founding_id,
            pairs: pair_count,
        };
        let first_piece = append_frame(vec![FORMAT], &head);

        let used = shards.into_iter().filter(|shard| shard.len() > 0);
        let mut pairs = used.flat_map(Arc::unwrap_or_clone);
        let body = std::iter::from_fn(move || next_piece(&mut pairs));
        with_checksum(once(first_piece).chain(body))
    }

    /// Returns the length and the checksum of the stream.
    pub fn summary(&self) -> Summary {
        let mut summary = Summary::default();
        for piece in self.clone().into_pieces() {
            summary.add(&piece);
        }
        summary
    }

    /// Returns the whole stream at once.
    pub fn snapshot(&self) -> Vec<u8> {
        self.clone().into_pieces().collect::<Vec<_>>().concat()
    }

    /// Reads a store from its stream, and returns it with the checksum. To save memory, a value that the store
    /// `similar` already has is shared with that store instead of copied.
    ///
    /// # Errors
    ///
    /// Returns an error if the bytes are not exactly one store in the current format.
    pub fn restore(stream: impl Read, similar: &Store) -> Result<(Store, [u8; 4]), RestoreError> {
        let mut stream = Crc32cReader::new(stream);
        let [format] = read_array(&mut stream)?;
        if format != FORMAT {
            return Err(RestoreError::Format(format));
        }

        let head: Head = read_frame(&mut stream, &mut Vec::new())?;
        let shards = read_shards(&mut stream, head.pairs, similar)?;

        // The checksum must match, and nothing may follow it.
        let checksum = stream.crc32c().to_le_bytes();
        if read_array(&mut stream)? != checksum || stream.read(&mut [0])? > 0 {
            return Err(RestoreError::Malformed);
        }

        let store = Store {
            applied: head.applied,
            shards: shards.into_iter().map(Arc::new).collect(),
            sessions: head.sessions,
            peers: head.peers,
            removed: head.removed,
            prepared: head.prepared,
            founding_id: head.founding_id,
        };
        Ok((store, checksum))
    }
}

impl From<io::Error> for RestoreError {
    fn from(error: io::Error) -> RestoreError {
        if error.kind() == ErrorKind::UnexpectedEof {
            RestoreError::Malformed
        } else {
            RestoreError::Io(error)
        }
    }
}

/// Encodes the next pairs as one piece. Returns `None` if there are no more.
fn next_piece(pairs: &mut impl Iterator<Item = (Bytes, Stored)>) -> Option<Vec<u8>> {
    let mut piece = Vec::new();
    while piece.len() < PIECE_BYTES
        && let Some((key, stored)) = pairs.next()
    {
        let frame = Frame {
            key: &key.0,
            value: stored.value(),
            revision: stored.revision,
        };
        piece = append_frame(piece, &frame);
    }
    (!piece.is_empty()).then_some(piece)
}

/// Returns the same pieces, followed by one with the checksum of them all.
fn with_checksum(mut pieces: impl Iterator<Item = Vec<u8>>) -> impl Iterator<Item = Vec<u8>> {
    let mut checksum = 0;
    let mut has_ended = false;
    std::iter::from_fn(move || {
        if has_ended {
            return None;
        }
        if let Some(piece) = pieces.next() {
            checksum = crc32c::crc32c_append(checksum, &piece);
            return Some(piece);
        }
        has_ended = true;
        Some(checksum.to_le_bytes().to_vec())
    })
}

/// Reads `count` pairs into new shards. A value that the store `similar` already has is shared instead of copied.
fn read_shards(
    stream: &mut impl Read,
    count: u64,
    similar: &Store,
) -> Result<Vec<Shard>, RestoreError> {
    let mut shards = vec![Shard::new(); SHARDS];
    let mut buffer = Vec::new();
    let mut previous_position = None;

    for _ in 0..count {
        let frame: Frame<'_> = read_frame(stream, &mut buffer)?;
        let shard = shard_of(frame.key);
        let key = Bytes::from(frame.key);

        // Each store has exactly one encoding, so the pairs must be in order.
        let position = Some((shard, key.clone()));
        if position <= previous_position {
            return Err(RestoreError::Malformed);
        }
        previous_position = position;

        let stored = match similar.shards[shard].get(&key) {
            Some(old) if old.revision == frame.revision && old.value() == frame.value => {
                old.clone()
            }
            _ => Stored::new(frame.value.into(), frame.revision),
        };
        shards[shard].insert(key, stored);
    }
    Ok(shards)
}

/// Appends a frame to `bytes`.
fn append_frame(mut bytes: Vec<u8>, value: &impl Serialize) -> Vec<u8> {
    // Leave room for the length, which is known only afterwards.
    let start = bytes.len() + 4;
    bytes.resize(start, 0);
    postcard::to_extend(value, &mut bytes).expect("a store can be encoded");
    let length = u32::try_from(bytes.len() - start).expect("a frame is shorter than 4 GiB");
    bytes[start - 4..start].copy_from_slice(&length.to_le_bytes());
    bytes
}

fn read_frame<'a, T: Deserialize<'a>>(
    stream: &mut impl Read,
    buffer: &'a mut Vec<u8>,
) -> Result<T, RestoreError> {
    let length = u32::from_le_bytes(read_array(stream)?);
    buffer.clear();
    // The buffer grows only with the bytes that are there, whatever a damaged length says.
    stream.take(length.into()).read_to_end(buffer)?;
    postcard::from_bytes_exact(buffer).map_err(|_| RestoreError::Malformed)
}

fn read_array<const N: usize>(stream: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    stream.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn as_bytes<S: serde::Serializer>(bytes: &&[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}
