//! Log directories on disk: noise, damaged files, and files with valid checksums but invalid content.
//!
//! Recovery must not panic. If it accepts a directory, it must recover the same state when it opens the log again, and
//! new writes must be readable. If it rejects a directory, it must not change any file.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use raftlab_core::{Command, Durable, Entry, Index, LogId, Payload, ServerId, Span, Term, Write};
use raftlab_replica::storage::amnesia::KnownWrites;
use raftlab_replica::storage::disk::{Disk, File, MemoryDisk};
use raftlab_replica::storage::wal::{Identity, OpenError, Wal};
use raftlab_testing::fuzz::{Reached, Source};

use crate::writes::{snapshot, write};

const OURS: Identity = Identity {
    cluster: 0x5eed,
    server: ServerId(1),
};

/// Size of a log segment, in bytes. It is so small that a few batches fill a segment.
const SEGMENT_BYTES: u64 = 2048;

/// Size of the head of a segment, in bytes.
const SEGMENT_HEAD_BYTES: usize = 128;
/// Size of a block, in bytes. A record consists of blocks, and the first one is its head.
const BLOCK_BYTES: usize = 16;
/// Value of the bytes of a segment that no record uses.
const FREE: u8 = 0xff;

/// Content of a directory, by file name.
type Files = BTreeMap<String, Vec<u8>>;

/// Recovers the log from a randomly damaged directory, as a server does when it starts.
///
/// Recovery may accept or reject the directory. An accepted log must stay usable, and a rejected one must stay
/// untouched. The fuzzer's `input` is the source of all random choices, and `reached` counts the cases that occur.
///
/// # Panics
///
/// Panics if recovery panics, or if it accepts an invalid log.
pub fn run(input: &[u8], reached: &mut Reached) {
    let mut source = Source::new(input);
    let files = directory(&mut source);
    let disk = disk_of(&files);

    match Wal::open(disk.clone(), OURS, SEGMENT_BYTES) {
        Ok(opened) => {
            reached.note(if opened.recovery.is_new {
                "opened as new"
            } else {
                "opened"
            });
            // Recovery has dropped a record that a crash could have left incomplete.
            if opened.recovery.torn.is_some() {
                reached.note("opened, without a torn record");
            }

            let again = opened_again(&disk);
            assert_eq!(
                again, opened.durable,
                "the second start must recover the same state"
            );

            // The recovered log must accept a write, for which any vote will do.
            let vote = Write::Vote {
                term: Term(99),
                voted_for: None,
            };
            // Each start replaces the file of the last segment, so `opened.wal` is stale after the second start.
            let mut latest = Wal::open(disk.clone(), OURS, SEGMENT_BYTES)
                .expect("the log was opened before")
                .wal;
            let written = latest.write(std::slice::from_ref(&vote));
            written.expect("this disk does not fail");
            let mut expected = opened.durable;
            expected.apply(&vote);
            assert_eq!(
                opened_again(&disk),
                expected,
                "the write must survive a restart"
            );
        }
        Err(error) => {
            reached.note(reason(&error));
            assert_eq!(
                files_of(&disk),
                files,
                "a rejected directory must not change: {error}"
            );
        }
    }
}

fn reason(error: &OpenError) -> &'static str {
    match error {
        OpenError::Io { .. } => "rejected because of a disk error",
        OpenError::NoLog(_) => "rejected as a foreign directory",
        OpenError::Foreign { .. } => "rejected as another server's log",
        OpenError::Format { .. } => "rejected as another version",
        OpenError::Damaged { .. } => "rejected as damaged",
        OpenError::Missing(_) => "rejected as incomplete",
        OpenError::Contradictory { .. } => "rejected as inconsistent",
    }
}

fn opened_again(disk: &MemoryDisk) -> Durable {
    let opened = Wal::open(disk.clone(), OURS, SEGMENT_BYTES);
    opened
        .unwrap_or_else(|error| panic!("an accepted log must open again: {error}"))
        .durable
}

fn directory(source: &mut Source) -> Files {
    if source.byte().is_multiple_of(8) {
        return noise(source);
    }
    let mut files = source.one_of(logs()).clone();
    for _ in 0..=source.below(2) {
        match source.byte() % 8 {
            0 | 1 => damage(source, &mut files),
            2 => move_file(source, &mut files),
            3 | 4 => forge_record(source, &mut files),
            5 => forge_head(source, &mut files),
            6 => forge_snapshot(source, &mut files),
            _ => tear(source, &mut files),
        }
    }
    files
}

/// Returns files with valid names and random content.
fn noise(source: &mut Source) -> Files {
    let names = [
        "log-0000000000000001",
        "log-0000000000000002",
        "log-x",
        "snapshot-1",
        "a",
        "log-1.tmp",
    ];
    let mut files = Files::new();
    for _ in 0..=source.below(3) {
        let name = *source.one_of(&names);
        let count = source.below(300);
        let mut bytes = if source.coin() {
            b"raftlog\n\x05\0\0\0".to_vec()
        } else {
            Vec::new()
        };
        bytes.extend(source.bytes(count));
        files.insert(name.into(), bytes);
    }
    files
}

fn damage(source: &mut Source, files: &mut Files) {
    if let Some(bytes) = one(source, files, "") {
        let length = bytes.len();
        source.mutate(bytes);
        // Usually keep the length, because a different length is detected first.
        if !source.byte().is_multiple_of(8) {
            bytes.resize(length, 0);
        }
    }
}

fn move_file(source: &mut Source, files: &mut Files) {
    let names: Vec<String> = files.keys().cloned().collect();
    if names.is_empty() {
        return;
    }
    let name = source.one_of(&names);
    let other = source.one_of(&names);
    let removed = files.remove(name);
    match (source.byte() % 3, removed) {
        (0, Some(bytes)) => _ = files.insert(other.clone(), bytes),
        (1, Some(bytes)) => _ = files.insert("log-0000000000000009".into(), bytes),
        _ => {}
    }
}

/// Replaces the content of a record and updates the checksums.
fn forge_record(source: &mut Source, files: &mut Files) {
    let Some(bytes) = one(source, files, "log-") else {
        return;
    };
    let records = records(bytes);
    let Some((at, len)) = records.get(source.below(records.len())).copied() else {
        return;
    };

    let mut payload = payload_of(&bytes[at..end_of(at, len)], len);
    if source.coin() {
        source.mutate(&mut payload);
    } else {
        payload = postcard_writes(source);
    }
    let end = end_of(at, payload.len());

    // The new record replaces the old one, or the old one and all later ones.
    let old_end = end_of(at, len);
    if end > bytes.len() || payload.is_empty() {
        return;
    }
    bytes[at..old_end.max(end)].fill(FREE);
    if end != old_end {
        bytes[at..].fill(FREE);
    }
    let record = record(bytes, at, &payload);
    bytes[at..end].copy_from_slice(&record);
}

/// Returns encoded writes, which may contradict the log before them.
fn postcard_writes(source: &mut Source) -> Vec<u8> {
    let id = |source: &mut Source| LogId::new(Term(source.number()), Index(source.number()));
    let write = |source: &mut Source| match source.byte() % 5 {
        4 => Write::Promise(Span(source.number())),
        0 => Write::Vote {
            term: Term(source.number()),
            voted_for: source.coin().then_some(ServerId(2)),
        },
        1 => snapshot(source.number(), source.number(), 17),
        _ => {
            let entries = (0..source.below(3))
                .map(|_| Entry {
                    id: id(source),
                    payload: Payload::Noop,
                })
                .collect();
            Write::Log {
                after: Index(source.number()),
                entries,
            }
        }
    };

    let writes: Vec<Write> = (0..source.below(3)).map(|_| write(source)).collect();
    postcard::to_vec(&(writes, KnownWrites::default())).unwrap_or_default()
}

/// Changes the head of a segment and updates its checksum.
fn forge_head(source: &mut Source, files: &mut Files) {
    let Some(bytes) = one(source, files, "log-") else {
        return;
    };
    if bytes.len() < SEGMENT_HEAD_BYTES {
        return;
    }
    let at = 16 + source.below(SEGMENT_HEAD_BYTES - 16);
    bytes[at] = source.byte();
    let check = crc32c::crc32c(&bytes[16..SEGMENT_HEAD_BYTES]);
    bytes[12..16].copy_from_slice(&check.to_le_bytes());
}

/// Changes a snapshot and updates its checksum.
fn forge_snapshot(source: &mut Source, files: &mut Files) {
    let Some(bytes) = one(source, files, "snapshot-") else {
        return;
    };
    bytes.truncate(bytes.len().saturating_sub(4));
    source.mutate(bytes);
    bytes.extend(crc32c::crc32c(bytes).to_le_bytes());
}

/// Clears sectors of the last record, as in a crash during a write.
fn tear(source: &mut Source, files: &mut Files) {
    let Some(bytes) = files
        .iter_mut()
        .rfind(|(name, _)| name.starts_with("log-"))
        .map(|(_, bytes)| bytes)
    else {
        return;
    };
    let Some((at, len)) = records(bytes).last().copied() else {
        return;
    };
    let end = bytes.len().min(end_of(at, len));
    let sectors: Vec<usize> = (at / 512..end.div_ceil(512)).collect();
    for sector in sectors.into_iter().filter(|_| source.coin()) {
        let from = at.max(sector * 512);
        let to = end.min((sector + 1) * 512);
        bytes[from..to].fill(FREE);
    }
}

/// Returns one of the files with this prefix.
fn one<'a>(source: &mut Source, files: &'a mut Files, prefix: &str) -> Option<&'a mut Vec<u8>> {
    let count = files.keys().filter(|name| name.starts_with(prefix)).count();
    let at = source.below(count);
    files
        .iter_mut()
        .filter(|(name, _)| name.starts_with(prefix))
        .nth(at)
        .map(|(_, bytes)| bytes)
}

/// Returns the position and payload length of each record.
fn records(segment: &[u8]) -> Vec<(usize, usize)> {
    let mut records = Vec::new();
    let mut at = SEGMENT_HEAD_BYTES;
    while let Some(head) = segment.get(at..at + BLOCK_BYTES) {
        let len = u32::from_le_bytes(head[..4].try_into().unwrap_or_default()) as usize;
        let end = end_of(at, len);
        if len == 0 || end > segment.len() {
            break;
        }
        records.push((at, len));
        at = end;
    }
    records
}

/// Returns the end of the record that starts at `at` and has a payload of `len` bytes.
fn end_of(at: usize, len: usize) -> usize {
    at + BLOCK_BYTES + len.div_ceil(BLOCK_BYTES - 1) * BLOCK_BYTES
}

/// Returns the payload of a record: the blocks after its head, each without its last byte.
fn payload_of(record: &[u8], len: usize) -> Vec<u8> {
    let blocks = record[BLOCK_BYTES..].chunks(BLOCK_BYTES);
    blocks
        .flat_map(|block| &block[..BLOCK_BYTES - 1])
        .copied()
        .take(len)
        .collect()
}

/// Returns a record with this payload, and with the checksums for its position.
fn record(segment: &[u8], at: usize, payload: &[u8]) -> Vec<u8> {
    let mut head = [0; BLOCK_BYTES];
    head[..4].copy_from_slice(&u32::try_from(payload.len()).unwrap_or(0).to_le_bytes());
    head[4..8].copy_from_slice(&crc32c::crc32c(payload).to_le_bytes());
    let seed = crc32c::crc32c(&segment[16..SEGMENT_HEAD_BYTES]);
    let check = crc32c::crc32c_append(
        crc32c::crc32c_append(seed, &(at as u64).to_le_bytes()),
        &head[..8],
    );
    head[8..12].copy_from_slice(&check.to_le_bytes());
    head[BLOCK_BYTES - 1] = 2;
    let mut record = head.to_vec();
    for bytes in payload.chunks(BLOCK_BYTES - 1) {
        record.extend(bytes);
        record.resize(record.len().next_multiple_of(BLOCK_BYTES) - 1, 0);
        record.push(1);
    }
    record
}

/// Returns the contents of a server's log directory before a workload and after each of its batches.
fn logs() -> &'static [Files] {
    static LOGS: OnceLock<Vec<Files>> = OnceLock::new();
    LOGS.get_or_init(|| {
        let disk = MemoryDisk::default();
        let opened = Wal::open(disk.clone(), OURS, SEGMENT_BYTES);
        let mut wal = opened.expect("an empty disk is a new log").wal;
        let mut logs = vec![files_of(&disk)];
        for batch in workload() {
            write(&mut wal, &batch).expect("this disk does not fail");
            logs.push(files_of(&disk));
        }
        logs
    })
}

/// Returns votes, entries shorter and longer than a sector, a truncation, and snapshots, enough to fill several
/// segments.
fn workload() -> Vec<Vec<Write>> {
    let vote = |term| Write::Vote {
        term: Term(term),
        voted_for: Some(ServerId(1)),
    };
    let log = |term, after, lengths: &[usize]| {
        let entry = |(index, bytes): (u64, &usize)| Entry {
            id: LogId::new(Term(term), Index(index)),
            payload: Payload::Command(Command::new(&vec![7; *bytes])),
        };
        Write::Log {
            after: Index(after),
            entries: (after + 1..).zip(lengths).map(entry).collect(),
        }
    };

    vec![
        vec![vote(1), log(1, 0, &[0])],
        vec![log(1, 1, &[30, 700]), log(1, 3, &[5])],
        vec![log(1, 4, &[900])],
        vec![vote(2), log(2, 3, &[0, 40])],
        vec![log(2, 5, &[1000])],
        vec![snapshot(2, 4, 17)],
        vec![log(2, 6, &[20])],
        vec![log(2, 7, &[1200])],
    ]
}

fn disk_of(files: &Files) -> MemoryDisk {
    let disk = MemoryDisk::default();
    for (name, bytes) in files {
        let written = disk.create(name).and_then(|mut file| {
            file.write_at(0, bytes)?;
            file.sync()
        });
        written.expect("this disk does not fail");
    }
    disk.sync().expect("this disk does not fail");
    disk
}

fn files_of(disk: &MemoryDisk) -> Files {
    let names = disk.names().expect("this disk does not fail");
    let read = |name: String| {
        let bytes = disk.read(&name, u64::MAX).expect("it is there");
        (name, bytes)
    };
    names.into_iter().map(read).collect()
}
