//! The log, on disks with every kind of fault.

use std::panic::{AssertUnwindSafe, catch_unwind};

use proptest::prelude::*;
use raftlab_core::{Command, Durable, Entry, Index, LogId, Payload, ServerId, Span, Term, Write};
use raftlab_replica::storage::disk::{Directory, Disk, Fault, MemoryDisk};
use raftlab_replica::storage::wal::{Identity, OpenError, Opened, Wal};
use raftlab_testing::wording;

use crate::writes::{snapshot, write};

const IDENTITY: Identity = Identity {
    cluster: 0x5eed,
    server: ServerId(1),
};

/// Segment size. A few batches fill a segment.
const SEGMENT_BYTES: u64 = 4096;

/// Type of a block with a record header.
const HEAD: u8 = 2;

/// Value of the bytes of a segment that no record uses.
const FREE: u8 = 0xff;

type Batch = Vec<Write>;

fn open(disk: &MemoryDisk) -> Result<Opened<MemoryDisk>, OpenError> {
    Wal::open(disk.clone(), IDENTITY, SEGMENT_BYTES)
}

fn entry(term: u64, index: u64, bytes: usize) -> Entry {
    let command: Vec<u8> = (0..bytes)
        .map(|at| u8::try_from(at % 250 + 1).unwrap())
        .collect();
    let id = LogId::new(Term(term), Index(index));
    let payload = if bytes == 0 {
        Payload::Noop
    } else {
        Payload::Command(Command::new(&command))
    };
    Entry { id, payload }
}

fn log(term: u64, after: u64, lengths: &[usize]) -> Write {
    let entries = (after + 1..)
        .zip(lengths)
        .map(|(index, bytes)| entry(term, index, *bytes))
        .collect();
    Write::Log {
        after: Index(after),
        entries,
    }
}

fn vote(term: u64) -> Write {
    Write::Vote {
        term: Term(term),
        voted_for: Some(ServerId(1)),
    }
}

/// Returns batches that cover all cases: votes, a promise, short and long entries, a truncation, full segments, and
/// checkpoints that borrow their entries, copy them, or have none.
fn workload() -> Vec<Batch> {
    vec![
        vec![vote(1), Write::Promise(Span(7))],
        vec![log(1, 0, &[0])],
        vec![log(1, 1, &[30, 700]), log(1, 3, &[5])],
        vec![log(1, 4, &[1800])],
        vec![vote(2), log(2, 3, &[0, 40])],
        vec![log(2, 5, &[1500])],
        vec![snapshot(2, 4, 900)],
        vec![log(2, 6, &[20])],
        vec![log(2, 7, &[1200, 600])],
        vec![log(2, 9, &[1500])],
        // Borrows across the previous checkpoint. Then borrowed entries are replaced, and borrowed again.
        vec![snapshot(2, 5, 30)],
        vec![log(2, 8, &[700, 10])],
        vec![snapshot(2, 8, 30)],
        vec![snapshot(2, 9, 30)],
        vec![
            log(2, 10, &[3]),
            snapshot(2, 11, 60),
            vote(3),
            log(3, 11, &[0]),
        ],
        vec![log(3, 12, &[5000])],
        vec![log(3, 13, &[8])],
    ]
}

/// Returns the expected state after each single write, across all batches.
fn states(batches: &[Batch]) -> Vec<Durable> {
    let mut states = vec![Durable::default()];
    for write in batches.iter().flatten() {
        let mut next = states.last().unwrap().clone();
        next.apply(write);
        states.push(next);
    }
    states
}

/// Returns a disk with the whole workload, and the state that it contains.
fn written() -> (MemoryDisk, Durable) {
    let disk = MemoryDisk::default();
    let mut wal = open(&disk).unwrap().wal;
    for batch in workload() {
        write(&mut wal, &batch).unwrap();
    }
    (disk, states(&workload()).pop().unwrap())
}

/// Returns the files that contain data.
fn needed(disk: &MemoryDisk) -> Vec<String> {
    disk.names()
        .unwrap()
        .into_iter()
        .filter(|name| name.starts_with("log-") || name.starts_with("snapshot-"))
        .collect()
}

#[test]
fn a_log_is_recovered_and_can_be_continued() {
    let (disk, all) = written();
    let mut opened = open(&disk).unwrap();
    assert_eq!(opened.durable, all);
    assert_eq!(
        opened.recovery.snapshot,
        Some(LogId::new(Term(2), Index(11)))
    );
    assert_eq!(opened.recovery.torn, None);
    assert!(
        needed(&disk).len() < 5,
        "files before the snapshot remain: {:?}",
        disk.names()
    );
    opened.wal.write(&[log(3, 14, &[1])]).unwrap();
    assert_eq!(open(&disk).unwrap().durable.log.last().index, Index(15));
}

#[test]
fn only_the_first_start_finds_no_log() {
    let disk = MemoryDisk::default();
    assert!(open(&disk).unwrap().recovery.is_new);
    let again = open(&disk).unwrap();
    assert!(!again.recovery.is_new);
    assert_eq!(again.durable, Durable::default());
}

#[test]
fn a_file_truncated_at_any_length_is_refused() {
    let (disk, _) = written();
    for name in needed(&disk) {
        for len in 0..disk.read(&name, u64::MAX).unwrap().len() {
            let cut = disk.with_changed_file(&name, |bytes| bytes.truncate(len));
            let error = open(&cut).map(|opened| opened.durable).unwrap_err();
            assert!(
                matches!(error, OpenError::Damaged { .. }),
                "{name} cut at {len}: {error}"
            );
        }
    }
}

#[test]
fn a_single_bit_flip_never_loses_data_silently() {
    let (disk, all) = written();
    let mut refused = 0;
    let mut harmless = 0;
    for name in needed(&disk) {
        for at in 0..disk.read(&name, u64::MAX).unwrap().len() {
            for bit in 0..8 {
                let flipped = disk.with_changed_file(&name, |bytes| bytes[at] ^= 1 << bit);
                match catch_unwind(AssertUnwindSafe(|| open(&flipped))).expect("it must not panic")
                {
                    Ok(opened) => {
                        assert_eq!(opened.durable, all, "{name}, byte {at}, bit {bit}");
                        harmless += 1;
                    }
                    Err(_) => refused += 1,
                }
            }
        }
    }
    assert!(
        refused > 8 * 5000 && harmless > 0,
        "{refused} refused, {harmless} harmless"
    );
}

#[test]
fn a_zeroed_record_before_a_valid_one_is_detected() {
    let disk = MemoryDisk::default();
    let mut wal = open(&disk).unwrap().wal;
    for index in 0..5 {
        wal.write(&[log(1, index, &[20])]).unwrap();
    }
    let name = disk.names().unwrap().remove(0);
    let bytes = disk.read(&name, u64::MAX).unwrap();
    let heads: Vec<usize> = (128..bytes.len())
        .step_by(16)
        .filter(|at| bytes[at + 15] == HEAD)
        .collect();
    let zeroed = disk.with_changed_file(&name, |bytes| bytes[heads[1]..heads[2]].fill(0));
    assert!(matches!(
        open(&zeroed).unwrap_err(),
        OpenError::Damaged { .. }
    ));
}

/// Writes the workload until an operation fails. Returns the number of acknowledged writes.
fn write_until_it_fails(disk: &MemoryDisk) -> usize {
    let Ok(Opened { mut wal, .. }) = open(disk) else {
        return 0;
    };
    let mut acknowledged = 0;
    for batch in workload() {
        if write(&mut wal, &batch).is_err() {
            return acknowledged;
        }
        acknowledged += batch.len();
        // Sometimes prepare the next segment. No acknowledged write depends on it.
        if batch.len() == 1 && wal.prepare().is_err() {
            wal.write(&batch)
                .expect_err("after an error, the log must refuse all writes");
            return acknowledged;
        }
    }
    acknowledged
}

/// Returns how many disk operations the workload takes.
fn operations() -> u64 {
    let disk = MemoryDisk::default();
    write_until_it_fails(&disk);
    disk.operations()
}

/// Returns the end of the batch after the `acknowledged` writes. Any of the writes up to there may be on disk.
fn batch_of(acknowledged: usize) -> usize {
    let mut end = 0;
    workload()
        .iter()
        .map(|batch| {
            end += batch.len();
            end
        })
        .find(|end| *end > acknowledged)
        .unwrap_or(acknowledged)
}

/// Checks the log after a crash, then continues the workload on it and checks each state.
fn check_after_crash(after_crash: &MemoryDisk, acknowledged: usize) {
    let states = states(&workload());
    let Opened {
        mut wal, durable, ..
    } = open(after_crash).unwrap_or_else(|error| panic!("{acknowledged}: {error}"));
    let possible = acknowledged..=batch_of(acknowledged);
    let at = possible.clone().find(|at| states[*at] == durable);
    let at = at
        .unwrap_or_else(|| panic!("expected a state after {possible:?} writes, found {durable:?}"));
    for (next, state) in workload().into_iter().flatten().zip(&states[1..]).skip(at) {
        write(&mut wal, &[next]).unwrap();
        assert_eq!(
            &Wal::open(after_crash.crash(|| true), IDENTITY, SEGMENT_BYTES)
                .unwrap()
                .durable,
            state
        );
        wal.prepare().unwrap();
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, failure_persistence: None, ..ProptestConfig::default() })]

    /// The process fails at each operation in turn, and the disk loses a random part of what was not synced. Then the
    /// next start fails, too.
    #[test]
    fn acknowledged_writes_survive_a_crash_at_any_operation(seed: u64) {
        let mut rng = seed | 1;
        let mut sector_survives = || {
            rng = rng.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            rng >> 63 == 1
        };
        for operation in 1..=operations() {
            let disk = MemoryDisk::default();
            disk.inject_fault(operation, Fault::Error);
            let acknowledged = write_until_it_fails(&disk);
            let after_crash = disk.crash(&mut sector_survives);
            after_crash.inject_fault(1 + operation % 4, Fault::Error);
            drop(open(&after_crash));
            check_after_crash(&after_crash.crash(&mut sector_survives), acknowledged);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 30, failure_persistence: None, ..ProptestConfig::default() })]

    /// A process is killed at each operation in turn, or its disk reports an error. The same happens to the next
    /// process while it opens the log. What the third process reads comes from the page cache, and must survive a power
    /// failure.
    #[test]
    fn everything_recovered_survives_a_power_failure(seed: u64) {
        let mut rng = seed | 1;
        let mut sector_survives = || {
            rng = rng.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            rng >> 63 == 1
        };
        for (operation, fault) in (1..=operations()).flat_map(|at| [(at, Fault::Killed), (at, Fault::Error)]) {
            let disk = MemoryDisk::default();
            disk.inject_fault(operation, fault);
            write_until_it_fails(&disk);
            let second = disk.process_exit();
            second.inject_fault(1 + operation % 8, fault);
            drop(open(&second));
            let third = second.process_exit();
            let read = open(&third).unwrap().durable;
            let after = open(&third.crash(&mut sector_survives)).unwrap().durable;
            prop_assert_eq!(after, read, "{:?} at operation {}", fault, operation);
        }
    }
}

#[test]
fn a_checkpoint_leaves_many_entries_in_their_segments_and_needs_these() {
    let disk = MemoryDisk::default();
    let mut wal = open(&disk).unwrap().wal;
    (0..8).for_each(|after| wal.write(&[log(1, after, &[5000])]).unwrap());
    let before = needed(&disk);
    write(&mut wal, &[snapshot(1, 5, 10)]).unwrap();
    let after = needed(&disk);
    assert_eq!(
        after[..3],
        before[before.len() - 3..],
        "the segments of entries 6 to 8"
    );
    let checkpoint = disk.read(&after[3], u64::MAX).unwrap();
    assert!(
        checkpoint.iter().rposition(|byte| *byte != FREE) < Some(512),
        "no entry was copied"
    );
    assert_eq!(&open(&disk.crash(|| false)).unwrap().durable, wal.durable());
    for name in &after[..3] {
        let damaged = open(&disk.with_changed_file(name, |bytes| bytes[1000] ^= 1));
        assert!(matches!(damaged, Err(OpenError::Damaged { .. })), "{name}");
    }
}

proptest! {
    /// Entries are appended and replaced, snapshots match the log or conflict with it, and the process restarts.
    #[test]
    fn any_order_of_writes_and_restarts_is_recovered(
        steps in prop::collection::vec((0u8..10, 0u64..4, prop::sample::select(&[1, 200, 2500][..])), 1..40),
    ) {
        let mut disk = MemoryDisk::default();
        let mut expected = Durable::default();
        let mut term = 1;
        let mut wal = open(&disk).unwrap().wal;

        for (kind, distance, bytes) in steps {
            let base = expected.log.base().index.0;
            let last = expected.log.last().index.0;
            term += u64::from(matches!(kind, 4 | 8));
            let through = base + 1 + distance;
            let next = match kind {
                0..=3 => log(term, last, &[bytes, bytes]),
                4 => log(term, last.saturating_sub(distance).max(base), &[bytes]),
                5..=7 => snapshot(expected.log.term_at(Index(through)).map_or(term, |own| own.0), through, 9),
                8 => snapshot(term, through, 9),
                _ => {
                    disk = disk.process_exit();
                    wal = open(&disk).unwrap().wal;
                    vote(term)
                }
            };

            expected.apply(&next);
            write(&mut wal, &[next]).unwrap();
            wal.prepare().unwrap();
            prop_assert_eq!(&open(&disk.crash(|| distance % 2 == 0)).unwrap().durable, &expected);
        }
    }
}

/// A client chooses a value that consists of valid record headers, one for each position at which it may be stored.
/// Then a crash tears the record.
///
/// Recovery refuses a log in which a valid header follows an incomplete record, because that record must have been
/// synced. So if it took a part of the value for a header, a client could keep the server from restarting.
#[test]
fn a_value_that_imitates_record_headers_does_not_make_a_torn_write_look_like_damage() {
    // Headers lie at multiples of 16 bytes. Shifting the value tries every alignment.
    for shift in 0..16 {
        let disk = MemoryDisk::default();
        let mut wal = open(&disk).unwrap().wal;
        wal.write(&[log(1, 0, &[0])]).unwrap();

        // The next record will start at the first free 16-byte block after the segment's header of 128 bytes.
        let name = disk.names().unwrap().remove(0);
        let segment = disk.read(&name, u64::MAX).unwrap();
        let start = (128..)
            .step_by(16)
            .find(|at| segment[*at..][..16] == [FREE; 16])
            .unwrap();

        // Forge a header for each of the blocks after `start`, as `frame.rs` encodes it: a payload length of 1, and a
        // checksum of the segment's header, the block's offset and the first two fields.
        let seed = crc32c::crc32c(&segment[16..128]);
        let mut value = vec![7; shift];
        for at in (start + 16..start + 1600).step_by(16) {
            let mut head = [0; 16];
            head[0] = 1;
            let check = crc32c::crc32c_append(seed, &(at as u64).to_le_bytes());
            let check = crc32c::crc32c_append(check, &head[..8]);
            head[8..12].copy_from_slice(&check.to_le_bytes());
            head[15] = HEAD;
            value.extend(head);
        }

        let payload = Payload::Command(Command::new(&value));
        let entries = vec![Entry {
            id: LogId::new(Term(1), Index(2)),
            payload,
        }];
        wal.write(&[Write::Log {
            after: Index(1),
            entries,
        }])
        .unwrap();

        // Tear that record, by leaving out its first or its second sector of 512 bytes. The log must still open, and
        // must drop only the torn entry 2.
        for missing in [start / 512, start / 512 + 1] {
            let from = start.max(missing * 512);
            let torn =
                disk.with_changed_file(&name, |bytes| bytes[from..(missing + 1) * 512].fill(FREE));
            let opened = open(&torn)
                .unwrap_or_else(|error| panic!("shift {shift}, sector {missing}: {error}"));
            assert_eq!(opened.durable.log.last().index, Index(1));
            assert!(opened.recovery.torn.is_some());
        }
    }
}

#[test]
fn a_full_disk_stops_the_log_until_there_is_space() {
    for operation in 1..=operations() {
        let disk = MemoryDisk::default();
        disk.inject_fault(operation, Fault::Full);
        let acknowledged = write_until_it_fails(&disk);
        check_after_crash(&disk.crash(|| true), acknowledged);
    }
    let disk = MemoryDisk::default();
    let mut wal = open(&disk).unwrap().wal;
    disk.inject_fault(1, Fault::Full);
    let error = wal.write(&[vote(1)]).unwrap_err();
    assert!(error.is_full);
    wording(&error);
}

#[test]
fn a_segment_that_is_no_longer_needed_becomes_the_spare_one() {
    let disk = MemoryDisk::default();
    let mut wal = open(&disk).unwrap().wal;
    let operations_of = |wal: &mut Wal<MemoryDisk>, writes: &[Write]| {
        let before = disk.operations();
        write(wal, writes).unwrap();
        disk.operations() - before
    };

    wal.write(&[vote(1), log(1, 0, &[90; 9])]).unwrap();
    let unprepared = operations_of(&mut wal, &[snapshot(1, 8, 10)]);

    while wal.prepare().unwrap() {}
    assert!(disk.names().unwrap().contains(&"spare.tmp".into()));
    let prepared = operations_of(&mut wal, &[snapshot(1, 9, 10)]);
    assert!(
        prepared < unprepared,
        "{prepared} operations instead of {unprepared}"
    );

    while wal.prepare().unwrap() {}
    wal.write(&[log(1, 9, &[3000, 3000])]).unwrap();
    let all = wal.durable().clone();
    let again = open(&disk).unwrap();
    assert_eq!(again.durable, all);
    assert!(
        !disk.names().unwrap().contains(&"spare.tmp".into()),
        "opening the log must remove the spare segment"
    );
}

#[test]
fn old_segments_are_reused_until_the_next_checkpoint_and_then_removed() {
    let disk = MemoryDisk::default();
    let mut wal = open(&disk).unwrap().wal;
    let files = || {
        disk.names()
            .unwrap()
            .iter()
            .filter(|name| name.starts_with("log-") || *name == "spare.tmp")
            .count()
    };
    let append = |wal: &mut Wal<MemoryDisk>, indexes: std::ops::Range<u64>| {
        for after in indexes {
            while wal.prepare().unwrap() {}
            wal.write(&[log(1, after, &[1500])]).unwrap();
        }
    };

    wal.write(&[vote(1)]).unwrap();
    append(&mut wal, 0..12);
    write(&mut wal, &[snapshot(1, 12, 10)]).unwrap();
    let before = files();
    append(&mut wal, 12..18);
    assert_eq!(files(), before, "no file was created or removed");

    for through in [17, 18] {
        write(&mut wal, &[snapshot(1, through, 10)]).unwrap();
    }
    assert!(files() < before - 1, "{:?}", disk.names());
    assert_eq!(&open(&disk.crash(|| true)).unwrap().durable, wal.durable());
}

#[test]
fn a_disk_too_full_for_a_spare_segment_is_not_an_error() {
    let disk = MemoryDisk::default();
    let mut wal = open(&disk).unwrap().wal;
    disk.inject_fault(2, Fault::Full);
    assert!(!wal.prepare().unwrap());
    assert!(
        !disk.names().unwrap().contains(&"spare.tmp".into()),
        "the spare segment must not take space from the log"
    );
    assert!(!wal.prepare().unwrap());
    wal.write(&[vote(1)]).unwrap();
}

#[test]
fn the_log_of_another_server_or_cluster_is_refused() {
    let (disk, _) = written();
    for theirs in [
        Identity {
            server: ServerId(2),
            ..IDENTITY
        },
        Identity {
            cluster: 7,
            ..IDENTITY
        },
    ] {
        let error = Wal::open(disk.clone(), theirs, SEGMENT_BYTES)
            .map(|opened| opened.durable)
            .unwrap_err();
        assert!(matches!(error, OpenError::Foreign { .. }), "{error}");
    }
}

/// After each batch, so that the last segment is a checkpoint in some cases and a plain segment in others.
#[test]
fn a_log_without_any_one_of_its_files_is_refused() {
    let disk = MemoryDisk::default();
    let mut wal = open(&disk).unwrap().wal;
    for batch in workload() {
        write(&mut wal, &batch).unwrap();
        for (name, keeps_unsynced) in needed(&disk)
            .iter()
            .flat_map(|name| [(name, true), (name, false)])
        {
            let copy = disk.crash(|| keeps_unsynced);
            copy.remove(name).unwrap();
            let opened = open(&copy).map(|opened| opened.durable);
            assert!(
                matches!(opened, Err(OpenError::Missing(_))),
                "{name}: {opened:?}"
            );
        }
    }
}

#[test]
fn zeros_are_never_taken_for_the_end_of_the_log() {
    let disk = MemoryDisk::default();
    let mut wal = open(&disk).unwrap().wal;
    for batch in workload() {
        write(&mut wal, &batch).unwrap();
        for name in needed(&disk).iter().filter(|name| name.starts_with("log-")) {
            let used = disk
                .read(name, u64::MAX)
                .unwrap()
                .iter()
                .rposition(|byte| *byte != FREE)
                .unwrap();
            for from in (0..used).step_by(8) {
                let opened = open(&disk.with_changed_file(name, |bytes| bytes[from..].fill(0)));
                assert!(
                    matches!(opened, Err(OpenError::Damaged { .. })),
                    "{name}, from byte {from}"
                );
            }
        }
    }
}

#[test]
fn a_directory_with_other_files_is_refused() {
    let disk = MemoryDisk::default();
    disk.create("photos").unwrap();
    let error = open(&disk).map(|opened| opened.durable).unwrap_err();
    wording(&error);
}

#[test]
fn another_format_is_refused() {
    let (disk, _) = written();
    let name = disk.names().unwrap().remove(0);
    for format in [5, 7] {
        let opened = open(&disk.with_changed_file(&name, |bytes| bytes[8] = format));
        assert!(
            matches!(opened, Err(OpenError::Format { found, known: 6, .. }) if found == u32::from(format))
        );
    }
}

#[test]
fn a_directory_is_locked_by_one_process() {
    let path = std::env::temp_dir().join(format!("raftlab-wal-{}", std::process::id()));
    let directory = Directory::open(&path).unwrap();
    let second = Directory::open(&path).unwrap_err();
    wording(&second);
    let mut wal = Wal::open(directory, IDENTITY, SEGMENT_BYTES).unwrap().wal;
    for batch in workload() {
        write(&mut wal, &batch).unwrap();
    }
    drop(wal);
    let again = Wal::open(Directory::open(&path).unwrap(), IDENTITY, SEGMENT_BYTES).unwrap();
    assert_eq!(&again.durable, states(&workload()).last().unwrap());
    std::fs::remove_dir_all(path).unwrap();
}

/// If these bytes change, the format needs a new number.
#[test]
fn log_format_is_stable() {
    let disk = MemoryDisk::default();
    let mut wal = open(&disk).unwrap().wal;
    wal.write(&[vote(1), log(1, 0, &[0, 3])]).unwrap();
    let bytes = disk.read("log-0000000000000001", u64::MAX).unwrap();
    let hex = |bytes: &[u8]| format!("{:032x}", u128::from_be_bytes(bytes.try_into().unwrap()));

    let golden = [
        "726166746c6f670a060000009f23b87c",
        "ed5e0000000000000000000000000000",
        "01000000000000000100000000000000",
        "a010000000000000a000000000000000",
        "00000000000000000000000000000000",
        "01000000000000000100000000000000",
        "00000000000000000000000000000000",
        "00000000000000000000000000000000",
        "08000000adcf14c596d9c8f700000002",
        "01000000000000000000000000000001",
        "16000000e642912f0fb4bc3700000002",
        "02000101010100020101000102010301",
        "01020300000000000000000000000001",
    ];

    let lines: Vec<String> = bytes[..208].chunks(16).map(hex).collect();
    assert_eq!(lines, golden, "{lines:#?}");
    assert!(bytes[208..].iter().all(|byte| *byte == FREE));
}
