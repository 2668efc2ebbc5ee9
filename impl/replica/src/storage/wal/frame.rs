//! Records of a segment, as bytes.
//!
//! A segment consists of 16-byte blocks. The last byte of each block is its type:
//!
//! | last byte | block |
//! |---|---|
//! | 255 | free space: all 16 bytes are 255 |
//! | 1 | 15 bytes of a record's payload |
//! | 2 | header of a record |
//!
//! So a payload can never look like a header or like a missing sector, no matter which bytes a client chooses. A record
//! header contains, in little-endian order:
//!
//! | bytes | field |
//! |---|---|
//! | 4 | length of the payload |
//! | 4 | crc32c of the payload |
//! | 4 | crc32c of the segment's seed, the offset of the record, and the two fields before |
//! | 3 | zero |
//! | 1 | 2 |
//!
//! The payload is a batch of the core's writes, followed by [`KnownWrites`](crate::storage::amnesia::KnownWrites), in postcard.
//!
//! A header never crosses a sector boundary, so after a crash it is either complete or missing. Its checksum is valid
//! only at its own offset in its own segment. So neither a copy nor a remnant of another segment looks like a valid
//! header.
//!
//! Free space is not zeros, because zeros are what failing disks and repaired file systems return in place of lost
//! data. Here they can never be taken for the end of the log.

use crate::storage::disk::SECTOR_BYTES;

/// Length of a block, and of a record header.
const BLOCK_BYTES: usize = 16;

/// Number of payload bytes in a block.
const BLOCK_PAYLOAD_BYTES: usize = BLOCK_BYTES - 1;

/// Value of every byte of a segment that no record has been written to.
pub const FREE: u8 = 0xff;

/// Type of a block with payload.
const PAYLOAD: u8 = 1;

/// Type of a block with a record header.
const HEAD: u8 = 2;

/// Seed of the checksums of record headers: the checksum of their segment's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seed(pub u32);

/// Data found at an offset of a segment.
#[derive(Debug, PartialEq, Eq)]
pub enum Found {
    /// Complete record.
    Record {
        /// Payload of the record.
        payload: Vec<u8>,
        /// Offset of the next record.
        next: usize,
    },
    /// Free space up to the end of the segment.
    End,
    /// Incomplete record, as a crash during a write can leave it.
    Torn,
    /// Damage that a crash cannot cause.
    Damaged(&'static str),
}

/// Fields of a valid record header.
#[derive(Clone, Copy)]
struct RecordHead {
    payload_len: usize,
    payload_checksum: u32,
}

/// Returns the length of a whole record whose payload has this length.
pub fn framed_len(payload: usize) -> usize {
    BLOCK_BYTES + payload.div_ceil(BLOCK_PAYLOAD_BYTES) * BLOCK_BYTES
}

/// Appends a record with this payload to `bytes`. Its header is valid only at `offset` in the segment of `seed`.
pub fn append(bytes: &mut Vec<u8>, payload: &[u8], seed: Seed, offset: u64) {
    let len = u32::try_from(payload.len()).expect("a batch is shorter than 4 GiB");
    bytes.reserve(framed_len(payload.len()));
    bytes.extend_from_slice(&head(seed, offset, len, crc32c::crc32c(payload)));

    let (blocks, rest) = payload.as_chunks::<BLOCK_PAYLOAD_BYTES>();
    for payload in blocks {
        let mut block = [PAYLOAD; BLOCK_BYTES];
        block[..BLOCK_PAYLOAD_BYTES].copy_from_slice(payload);
        bytes.extend_from_slice(&block);
    }

    // The last block is padded with zeros.
    if !rest.is_empty() {
        let mut block = [0; BLOCK_BYTES];
        block[..rest.len()].copy_from_slice(rest);
        block[BLOCK_PAYLOAD_BYTES] = PAYLOAD;
        bytes.extend_from_slice(&block);
    }
}

/// Encodes the header of a record. `len` and `payload_checksum` describe its payload.
fn head(seed: Seed, offset: u64, len: u32, payload_checksum: u32) -> [u8; BLOCK_BYTES] {
    let mut head = [0; BLOCK_BYTES];
    head[..4].copy_from_slice(&len.to_le_bytes());
    head[4..8].copy_from_slice(&payload_checksum.to_le_bytes());

    let position_checksum = crc32c::crc32c_append(seed.0, &offset.to_le_bytes());
    let checksum = crc32c::crc32c_append(position_checksum, &head[..8]);
    head[8..12].copy_from_slice(&checksum.to_le_bytes());
    head[BLOCK_PAYLOAD_BYTES] = HEAD;
    head
}

/// Returns the header at `offset`, if there is a valid one.
fn head_at(segment: &[u8], seed: Seed, offset: usize) -> Option<RecordHead> {
    let found: [u8; BLOCK_BYTES] = segment.get(offset..offset + BLOCK_BYTES)?.try_into().ok()?;
    let len = u32_at(&found, 0);
    let payload_checksum = u32_at(&found, 4);

    let is_valid = len > 0 && found == head(seed, offset as u64, len, payload_checksum);
    is_valid.then_some(RecordHead {
        payload_len: len as usize,
        payload_checksum,
    })
}

/// Extracts the payload of a record from the blocks after its header. Returns `None` if they are damaged or incomplete.
fn unpack(blocks: &[u8], head: RecordHead) -> Option<Vec<u8>> {
    let mut payload = Vec::with_capacity(blocks.len());
    for block in blocks.as_chunks::<BLOCK_BYTES>().0 {
        let (bytes, block_type) = block.split_at(BLOCK_PAYLOAD_BYTES);
        if block_type != [PAYLOAD] {
            return None;
        }
        payload.extend_from_slice(bytes);
    }

    let is_padded = payload[head.payload_len..].iter().all(|byte| *byte == 0);
    payload.truncate(head.payload_len);
    let is_intact = is_padded && crc32c::crc32c(&payload) == head.payload_checksum;
    is_intact.then_some(payload)
}

/// Reads the record at `offset` of `segment`, a multiple of 16. If it is incomplete, decides whether a crash
/// interrupted the write, or the data was damaged.
///
/// A write begins only after the previous one was synced. So an incomplete record can come from a crash only if no
/// valid record follows it and at least one of its sectors is missing. After a crash, a sector contains either what was
/// written or what it contained before, which is free space.
pub fn read(segment: &[u8], seed: Seed, offset: usize) -> Found {
    if offset >= segment.len() {
        return Found::End;
    }

    // Normally there is either a complete record, or only free space up to the end of the segment.
    let head = head_at(segment, seed, offset);
    let end = head.map(|head| offset + framed_len(head.payload_len));
    if let (Some(head), Some(next)) = (head, end)
        && let Some(blocks) = segment.get(offset + BLOCK_BYTES..next)
        && let Some(payload) = unpack(blocks, head)
    {
        return Found::Record { payload, next };
    }
    if is_free(&segment[offset..]) {
        return Found::End;
    }

    // The record is incomplete. Find out whether a crash explains that.
    let mut later_blocks = (offset + BLOCK_BYTES..segment.len()).step_by(BLOCK_BYTES);
    if later_blocks.any(|block| head_at(segment, seed, block).is_some()) {
        return Found::Damaged("a valid record follows it, so it had been synced");
    }

    let is_sector_missing = match end {
        Some(end) if end > segment.len() => return Found::Damaged("it is longer than its segment"),
        Some(end) => lacks_a_sector(segment, offset, end),
        // There is no valid record header. A crash explains that only if the header's sector was not written, so the
        // rest of that sector must be free.
        None => is_free(&segment[offset..end_of_sector(offset).min(segment.len())]),
    };
    if is_sector_missing {
        Found::Torn
    } else {
        Found::Damaged("none of its sectors is missing, so a crash did not cause this")
    }
}

fn end_of_sector(offset: usize) -> usize {
    (offset / SECTOR_BYTES + 1) * SECTOR_BYTES
}

/// Returns whether any sector of the record from `start` to `end` is missing. Ignores the sector with the header.
fn lacks_a_sector(segment: &[u8], start: usize, end: usize) -> bool {
    let mut sectors = (end_of_sector(start)..end).step_by(SECTOR_BYTES);
    sectors.any(|sector| is_free(&segment[sector..end_of_sector(sector).min(end)]))
}

fn is_free(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == FREE)
}

/// Returns the integer at `offset`. All of it must be within `bytes`.
pub fn u32_at(bytes: &[u8], offset: usize) -> u32 {
    u32::from_le_bytes(bytes[offset..offset + 4].try_into().expect("four bytes"))
}
