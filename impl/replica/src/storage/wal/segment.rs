//! Header of a segment, and names of files.
//!
//! When a segment gets its name, it already has its full length, and its unused part is marked free. So a truncated file is
//! recognized by its length. And appending a record does not change the file's length, which would make every sync
//! write twice.
//!
//! | bytes | field |
//! |---|---|
//! | 8 | `raftlog` and a line feed |
//! | 4 | format |
//! | 4 | crc32c of the rest of the header |
//! | 16 | cluster |
//! | 8 | server |
//! | 8 | number of the segment, from 1 |
//! | 8 | length of the file |
//! | 8 | end of the initial records, which were written before the segment got its name |
//! | 16 | index and term of the snapshot before the first record; 0 if there is none |
//! | 1 | 1 for a checkpoint, the first segment after a snapshot |
//! | 7 | zeros |
//! | 8 | in a checkpoint: number of the first segment that contains its entries |
//! | 32 | zeros |

use raftlab_core::{Index, LogId, ServerId, Term};

use super::error::{Identity, OpenError};
use super::frame::{Seed, u32_at};

/// Length of the header.
pub const HEADER_BYTES: usize = 128;

/// Format of the segments that this program writes and reads.
pub const FORMAT: u32 = 6;

const MAGIC: &[u8; 8] = b"raftlog\n";

/// Suffix of files that are still being written. The next start removes those that [`is_unfinished`] knows.
pub const UNFINISHED: &str = ".tmp";

/// Header of a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// Cluster and server that the segment belongs to.
    pub identity: Identity,
    /// Number of the segment, from 1.
    pub number: u64,
    /// Length of the file in bytes.
    pub len: u64,
    /// End offset of the records that the segment was created with. They were synced, so a crash cannot tear them.
    pub initial_end: u64,
    /// True if the segment is a checkpoint, so that earlier segments are needed only for their entries.
    pub is_checkpoint: bool,
    /// Number of the first segment that contains a checkpoint's entries: its own, or an earlier one.
    pub entries_from: u64,
    /// Snapshot that a checkpoint builds on; [`LogId::ZERO`] if there is none.
    pub snapshot: LogId,
}

/// Returns the file name of a segment.
pub fn segment_name(number: u64) -> String {
    format!("log-{number:016x}")
}

/// Returns the file name of the snapshot whose last entry is `last`.
pub fn snapshot_name(last: LogId) -> String {
    format!("snapshot-{:016x}-{:016x}", last.index.0, last.term.0)
}

/// Parses the file name of a snapshot into the index of its last entry.
pub fn snapshot_index(name: &str) -> Option<Index> {
    let (without_term, term) = name.rsplit_once('-')?;
    number_after("", term)?;
    number_after("snapshot-", without_term).map(Index)
}

/// Returns the name of the empty file that shows that this segment has existed.
pub fn marker_name(number: u64) -> String {
    format!("newest-{number:016x}")
}

/// Parses the file name of a segment into its number.
pub fn segment_number(name: &str) -> Option<u64> {
    number_after("log-", name)
}

/// Parses the file name of a marker into the number of its segment.
pub fn marker_number(name: &str) -> Option<u64> {
    number_after("newest-", name)
}

/// Returns whether a server gives this name to a file that it is still writing, or keeps only for its space.
pub fn is_unfinished(name: &str) -> bool {
    const STEMS: [&str; 5] = ["spare", "taking", "receiving", "probe", "disk-profile"];
    name.strip_suffix(UNFINISHED).is_some_and(|stem| {
        STEMS.contains(&stem) || segment_number(stem.trim_end_matches(".old")).is_some()
    })
}

fn number_after(prefix: &str, name: &str) -> Option<u64> {
    let digits = name
        .strip_prefix(prefix)
        .filter(|digits| digits.len() == 16)?;
    u64::from_str_radix(digits, 16).ok()
}

impl Header {
    /// Encodes the header, with the layout in the table at the top of this module.
    pub fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        bytes[..8].copy_from_slice(MAGIC);
        bytes[8..12].copy_from_slice(&FORMAT.to_le_bytes());

        bytes[16..32].copy_from_slice(&self.identity.cluster.to_le_bytes());
        let words = [
            self.identity.server.0,
            self.number,
            self.len,
            self.initial_end,
            self.snapshot.index.0,
            self.snapshot.term.0,
        ];
        for (index, word) in words.into_iter().enumerate() {
            let offset = 32 + 8 * index;
            bytes[offset..offset + 8].copy_from_slice(&word.to_le_bytes());
        }
        bytes[80] = u8::from(self.is_checkpoint);
        bytes[88..96].copy_from_slice(&self.entries_from.to_le_bytes());

        let check = crc32c::crc32c(&bytes[16..]);
        bytes[12..16].copy_from_slice(&check.to_le_bytes());
        bytes
    }

    /// Decodes the header of a segment. `file` is the name for error messages.
    ///
    /// # Errors
    ///
    /// Returns an error if the header is damaged or has another format.
    pub fn decode(file: &str, bytes: &[u8]) -> Result<Header, OpenError> {
        let damaged = |what| OpenError::Damaged {
            file: file.to_string(),
            offset: 0,
            record: 0,
            what,
        };

        let head = bytes
            .get(..HEADER_BYTES)
            .ok_or_else(|| damaged("its header is incomplete"))?;
        if &head[..8] != MAGIC {
            return Err(damaged("it is not a segment"));
        }

        // No version of this program has written format 0, so a 0 is reported as damage, not as another format.
        let found = u32_at(head, 8);
        let checksum = u32_at(head, 12);
        if found != FORMAT && found != 0 {
            return Err(OpenError::Format {
                file: file.to_string(),
                found,
                known: FORMAT,
            });
        }
        if found == 0 || crc32c::crc32c(&head[16..]) != checksum {
            return Err(damaged("its header does not match its checksum"));
        }

        // The offsets follow from the table at the top of this file.
        Ok(Header {
            identity: identity_at(head, 16),
            number: u64_at(head, 40),
            len: u64_at(head, 48),
            initial_end: u64_at(head, 56),
            snapshot: LogId::new(Term(u64_at(head, 72)), Index(u64_at(head, 64))),
            is_checkpoint: head[80] == 1,
            entries_from: u64_at(head, 88),
        })
    }

    /// Returns the input for the checksums of record headers.
    pub fn seed(&self) -> Seed {
        Seed(crc32c::crc32c(&self.encode()[16..]))
    }
}

/// Returns the 8-byte integer at `offset`. All of it must be within `bytes`.
fn u64_at(bytes: &[u8], offset: usize) -> u64 {
    u64::from_le_bytes(bytes[offset..offset + 8].try_into().expect("eight bytes"))
}

/// Returns the cluster and the server at `offset`.
fn identity_at(bytes: &[u8], offset: usize) -> Identity {
    let cluster = u128::from_le_bytes(
        bytes[offset..offset + 16]
            .try_into()
            .expect("sixteen bytes"),
    );
    Identity {
        cluster,
        server: ServerId(u64_at(bytes, offset + 16)),
    }
}
