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
//! The payload is a batch of the core's writes, followed by [`KnownWrites`](crate::amnesia::KnownWrites), in postcard.
//!
//! A header never crosses a sector boundary, so after a crash it is either complete or missing. Its checksum is valid
//! only at its own offset in its own segment. So neither a copy nor a remnant of another segment looks like a valid
//! header.
//!
//! Free space is not zeros, because zeros are what failing disks and repaired file systems return in place of lost
//! data. Here they can never be taken for the end of the log.

use crate::disk::SECTOR_BYTES;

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

/// Returns the length of a whole record whose payload has this length.
pub fn framed_len(payload: usize) -> usize {
    BLOCK_BYTES + payload.div_ceil(BLOCK_PAYLOAD_BYTES) * BLOCK_BYTES
}

/// Appends a record with this payload to `bytes`. Its header is valid only at `offset` in the segment of `seed`.
pub fn append(bytes: &mut Vec<u8>, payload: &[u8], seed: Seed, offset: u64) {
    let len = u32::try_from(payload.len()).expect("a batch is shorter than 4 GiB");
    bytes.reserve(framed_len(payload.len()));
    bytes.extend_from_slice(&head(seed, offset, len, crc32c::crc32c(payload)));
    let mut blocks = payload.chunks_exact(BLOCK_PAYLOAD_BYTES);
    for payload in &mut blocks {
        let mut block = [PAYLOAD; BLOCK_BYTES];
        block[..BLOCK_PAYLOAD_BYTES].copy_from_slice(payload);
        bytes.extend_from_slice(&block);
    }
    let rest = blocks.remainder();
    if !rest.is_empty() {
        let mut block = [0; BLOCK_BYTES];
        block[..rest.len()].copy_from_slice(rest);
        block[BLOCK_PAYLOAD_BYTES] = PAYLOAD;
        bytes.extend_from_slice(&block);
    }
}

fn head(seed: Seed, offset: u64, len: u32, payload: u32) -> [u8; BLOCK_BYTES] {
    let mut head = [0; BLOCK_BYTES];
    head[..4].copy_from_slice(&len.to_le_bytes());
    head[4..8].copy_from_slice(&payload.to_le_bytes());
    let check = crc32c::crc32c_append(
        crc32c::crc32c_append(seed.0, &offset.to_le_bytes()),
        &head[..8],
    );
    head[8..12].copy_from_slice(&check.to_le_bytes());
    head[BLOCK_PAYLOAD_BYTES] = HEAD;
    head
}

/// Returns the length and the checksum of the payload if there is a valid header at `at`.
fn head_at(segment: &[u8], seed: Seed, at: usize) -> Option<(usize, u32)> {
    let found: [u8; BLOCK_BYTES] = segment.get(at..at + BLOCK_BYTES)?.try_into().ok()?;
    let (len, payload) = (u32_at(&found, 0), u32_at(&found, 4));
    (len > 0 && found == head(seed, at as u64, len, payload)).then_some((len as usize, payload))
}

/// Extracts the payload of a record from the blocks after its header. Returns `None` if they are damaged or incomplete.
fn unpack(blocks: &[u8], (len, crc): (usize, u32)) -> Option<Vec<u8>> {
    let mut payload = Vec::with_capacity(blocks.len());
    for block in blocks.chunks_exact(BLOCK_BYTES) {
        let (bytes, mark) = block.split_at(BLOCK_PAYLOAD_BYTES);
        (mark == [PAYLOAD]).then(|| payload.extend_from_slice(bytes))?;
    }
    let is_padded = payload.drain(len..).all(|byte| byte == 0);
    (is_padded && crc32c::crc32c(&payload) == crc).then_some(payload)
}

/// Reads the record at offset `at` of `segment`, a multiple of 16. If it is incomplete, decides whether a crash
/// interrupted the write, or the data was damaged.
///
/// A write begins only after the previous one was synced. So an incomplete record can come from a crash only if no
/// valid record follows it and at least one of its sectors is missing. After a crash, a sector contains either what was
/// written or what it contained before, which is free space.
pub fn read(segment: &[u8], seed: Seed, at: usize) -> Found {
    let Some(rest) = segment.get(at..).filter(|rest| !rest.is_empty()) else {
        return Found::End;
    };
    let head = head_at(segment, seed, at);
    let end = head.map(|(len, _)| at + framed_len(len));
    if let (Some(head), Some(next)) = (head, end)
        && let Some(blocks) = segment.get(at + BLOCK_BYTES..next)
        && let Some(payload) = unpack(blocks, head)
    {
        return Found::Record { payload, next };
    }
    if is_free(rest) {
        return Found::End;
    }
    let mut later = (at + BLOCK_BYTES..segment.len()).step_by(BLOCK_BYTES);
    if later.any(|later| head_at(segment, seed, later).is_some()) {
        return Found::Damaged("a valid record follows it, so it had been synced");
    }
    let missing = match end {
        Some(end) if end > segment.len() => return Found::Damaged("it is longer than its segment"),
        Some(end) => lacks_a_sector(segment, at, end),
        // There is no valid record header. A crash explains that only if the header's sector was not written, so the
        // rest of that sector must be free.
        None => is_free(&segment[at..end_of_sector(at).min(segment.len())]),
    };
    if missing {
        Found::Torn
    } else {
        Found::Damaged("none of its sectors is missing, so a crash did not cause this")
    }
}

fn end_of_sector(at: usize) -> usize {
    (at / SECTOR_BYTES + 1) * SECTOR_BYTES
}

/// Returns whether any sector of the record from `at` to `end` is missing. Ignores the sector with the header.
fn lacks_a_sector(segment: &[u8], at: usize, end: usize) -> bool {
    let mut behind = (end_of_sector(at)..end).step_by(SECTOR_BYTES);
    behind.any(|start| is_free(&segment[start..end_of_sector(start).min(end)]))
}

fn is_free(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == FREE)
}

/// Returns the integer at offset `at`. All of it must be within `bytes`.
pub fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}
