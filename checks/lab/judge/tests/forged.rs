//! Takes a journal apart, and puts it together again with valid checksums. The format is described in `journal.rs` of
//! `raftlab-replica`.

/// Offset in the head of a file at which the part begins that its checksum covers. The checksum is just before it.
pub const CHECKED_FROM: usize = 16;

const FILE_HEAD_BYTES: usize = 72;
const RECORD_HEAD_BYTES: usize = 12;

/// A journal: the head of the file, and the payloads of its records.
pub struct Forged {
    pub head: Vec<u8>,
    pub payloads: Vec<Vec<u8>>,
}

impl Forged {
    /// Takes a valid journal apart.
    pub fn parse(bytes: &[u8]) -> Forged {
        let (head, mut rest) = bytes.split_at(FILE_HEAD_BYTES);
        let mut payloads = Vec::new();
        while !rest.is_empty() {
            let len = u32::from_le_bytes(rest[..4].try_into().unwrap()) as usize;
            payloads.push(rest[RECORD_HEAD_BYTES..][..len].to_vec());
            rest = &rest[RECORD_HEAD_BYTES + len..];
        }
        Forged {
            head: head.to_vec(),
            payloads,
        }
    }

    /// Returns the bytes of the journal, with valid checksums.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.head.clone();
        let check = crc32c::crc32c(&bytes[CHECKED_FROM..]);
        bytes[CHECKED_FROM - 4..CHECKED_FROM].copy_from_slice(&check.to_le_bytes());

        // The head of a record has the length and the checksum of the payload. A second checksum covers these two, the
        // head of the file, and the number of the record.
        let seed = crc32c::crc32c(&bytes);
        for (number, payload) in (0u64..).zip(&self.payloads) {
            let mut head = Vec::new();
            head.extend(u32::try_from(payload.len()).unwrap().to_le_bytes());
            head.extend(crc32c::crc32c(payload).to_le_bytes());
            let check =
                crc32c::crc32c_append(crc32c::crc32c_append(seed, &number.to_le_bytes()), &head);
            head.extend(check.to_le_bytes());
            bytes.extend(head);
            bytes.extend(payload);
        }
        bytes
    }
}
