//! Read-only inspection of a log.

use std::fs;
use std::path::{Path, PathBuf};

use raftlab_core::{Command, Entry, Index, LogId, Payload, ServerId, Term, Write};
use raftlab_replica::storage::disk::{Directory, MemoryDisk};
use raftlab_replica::storage::wal::{Identity, OpenError, Wal, inspect};

const OURS: Identity = Identity {
    cluster: 0x5eed,
    server: ServerId(2),
};

/// Segment size. It is small, so that the log has several segments.
const SEGMENT_BYTES: u64 = 2048;

fn batches() -> Vec<Vec<Write>> {
    let entry = |index| Entry {
        id: LogId::new(Term(1), Index(index)),
        payload: Payload::Command(Command::new(&[b'x'; 300])),
    };
    let log = |index: u64| Write::Log {
        after: Index(index - 1),
        entries: vec![entry(index)],
    };
    let vote = Write::Vote {
        term: Term(1),
        voted_for: Some(ServerId(2)),
    };
    std::iter::once(vec![vote, log(1)])
        .chain((2..=12).map(|index| vec![log(index)]))
        .collect()
}

fn empty_dir(name: &str) -> PathBuf {
    let dir = std::env::temp_dir().join(format!("raftlab-inspect-{name}-{}", std::process::id()));
    let _ = fs::remove_dir_all(&dir);
    dir
}

fn write(dir: &Path) {
    let mut wal = Wal::open(Directory::open(dir).unwrap(), OURS, SEGMENT_BYTES)
        .unwrap()
        .wal;
    for batch in batches() {
        wal.write(&batch).unwrap();
    }
}

/// Returns all files with their contents.
fn content(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut files: Vec<_> = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    files.sort();
    files
        .into_iter()
        .map(|path| (path.clone(), fs::read(path).unwrap()))
        .collect()
}

#[test]
fn every_record_is_shown_with_its_position_and_nothing_changes() {
    let dir = empty_dir("whole");
    write(&dir);
    let before = content(&dir);

    // Inspect the log, and collect the position and the writes of each record that is shown.
    let mut positions = Vec::new();
    let mut shown_writes = Vec::new();
    let disk = Directory::open_to_read(&dir).unwrap();
    let inspected = inspect(&disk, &mut |record| {
        positions.push((record.file.to_string(), record.offset));
        shown_writes.push(record.writes.to_vec());
    });
    let inspected = inspected.unwrap().unwrap();

    // No file has changed, and the summary describes what `write` wrote: 12 entries, over several segments.
    assert_eq!(content(&dir), before);
    assert_eq!(inspected.identity, OURS);
    assert_eq!(inspected.durable.log.last(), LogId::new(Term(1), Index(12)));
    assert!(inspected.recovery.segments > 1);
    assert_eq!(inspected.recovery.records, positions.len() as u64);

    // After the checkpoint with which every log begins, the records are the batches that were written.
    assert_eq!(shown_writes[1..].to_vec(), batches());

    // A record begins with four bytes for its length, which is never 0. The positions are strictly ascending.
    for (file, offset) in &positions {
        let bytes = fs::read(dir.join(file)).unwrap();
        assert_ne!(
            bytes[usize::try_from(*offset).unwrap()..][..4],
            [0; 4],
            "{file} at {offset}"
        );
    }
    assert!(positions.is_sorted_by(|earlier, later| earlier < later));

    drop(disk);
    fs::remove_dir_all(dir).unwrap();
}

#[test]
fn a_torn_record_is_reported_but_not_removed() {
    let disk = MemoryDisk::default();
    let mut wal = Wal::open(disk.clone(), OURS, 1 << 16).unwrap().wal;
    for batch in batches() {
        wal.write(&batch).unwrap();
    }

    let mut last = (String::new(), 0);
    inspect(&disk, &mut |record| {
        last = (record.file.to_string(), record.offset);
    })
    .unwrap()
    .unwrap();
    let (file, offset) = last;
    let at = usize::try_from(offset).unwrap();

    // The sector after the one with the record header is still free.
    let torn = disk.with_changed_file(&file, |bytes| bytes[(at / 512 + 1) * 512..].fill(0xff));
    for _ in 0..2 {
        let inspected = inspect(&torn, &mut |_| {}).unwrap().unwrap();
        assert_eq!(
            inspected.recovery.torn.map(|torn| torn.offset),
            Some(offset)
        );
        assert_eq!(inspected.durable.log.last().index, Index(11));
    }
}

#[test]
fn records_before_a_damaged_one_are_shown() {
    let disk = MemoryDisk::default();
    let mut wal = Wal::open(disk.clone(), OURS, 1 << 16).unwrap().wal;
    for batch in batches() {
        wal.write(&batch).unwrap();
    }

    let mut positions = Vec::new();
    inspect(&disk, &mut |record| {
        positions.push((record.file.to_string(), record.offset));
    })
    .unwrap()
    .unwrap();
    let (file, offset) = &positions[5];
    let damaged = disk.with_changed_file(file, |bytes| {
        bytes[usize::try_from(*offset).unwrap() + 20] ^= 1;
    });

    let mut shown = 0;
    let error = inspect(&damaged, &mut |_| shown += 1).unwrap_err();
    assert_eq!(shown, 5);
    let OpenError::Damaged {
        offset: at,
        record: 6,
        ..
    } = error
    else {
        panic!("{error}")
    };
    assert_eq!(at, *offset);
}

#[test]
fn missing_empty_and_locked_directories_are_distinguished() {
    let dir = empty_dir("other");
    assert_eq!(
        Directory::open_to_read(&dir).unwrap_err().kind(),
        std::io::ErrorKind::NotFound
    );
    assert!(!dir.exists(), "nothing was created");

    fs::create_dir_all(&dir).unwrap();
    assert_eq!(
        inspect(&Directory::open_to_read(&dir).unwrap(), &mut |_| {}).unwrap(),
        None
    );
    assert_eq!(
        fs::read_dir(&dir).unwrap().count(),
        0,
        "nothing was created"
    );

    let server = Directory::open(&dir).unwrap();
    assert_eq!(
        Directory::open_to_read(&dir).unwrap_err().kind(),
        std::io::ErrorKind::WouldBlock
    );
    drop(server);
    Directory::open_to_read(&dir).unwrap();
    fs::remove_dir_all(dir).unwrap();
}
