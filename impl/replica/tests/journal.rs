//! A journal contains every input of a core and every outcome, in order.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raftlab_api::protocol::Protocol;
use raftlab_core::{
    Body, Change, Command, Config, DiskIo, Durable, Features, Index, Input, Lease, Limits, LogId,
    Message, Part, Raft, ReadId, ReadMode, Round, ServerId, Span, Term, Time, Timer, Voters,
};
use raftlab_replica::replica::{Observer, Replica, ReplicaInput};
use raftlab_replica::storage::wal::Identity;
use raftlab_replica::store::Store;
use raftlab_replica::telemetry::journal::{
    self, CoreConfig, Journal, Kind, ReadError, Reader, Record, Recorder, StepDigest,
};

const N1: ServerId = ServerId(1);
const IDENTITY: Identity = Identity {
    cluster: 9,
    server: N1,
};

/// Length of the header of a journal file.
const HEADER_BYTES: usize = 72;

/// Length of the last record of a short journal: 12 bytes of header, its kind, and the number of steps.
const END_RECORD_BYTES: usize = 14;

fn empty_dir(name: &str) -> PathBuf {
    let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR"))
        .join("journal")
        .join(name);
    let _ = fs::remove_dir_all(&dir);
    dir
}

/// Creates a journal whose clock advances by one at each reading.
fn create(dir: &Path) -> (Journal, Recorder) {
    let clock = Arc::new(AtomicU64::new(100));
    Journal::create_with_clock(dir, IDENTITY, move || clock.fetch_add(1, Ordering::Relaxed))
        .unwrap()
}

fn config() -> Config {
    let lease = Lease {
        promise: Span(100),
        drift: Span(10),
    };
    let features = Features {
        check_quorum: true,
        reads: ReadMode::Lease(lease),
        ..Features::default()
    };
    Config::new(N1, Voters::new([N1, ServerId(2)]))
        .unwrap()
        .with(features)
        .with_limits(Limits {
            chunk_bytes: 77,
            ..Limits::default()
        })
        .unwrap()
}

fn records(path: &Path) -> Vec<Record> {
    let mut reader = Reader::open(path).unwrap();
    std::iter::from_fn(|| reader.next_record().unwrap()).collect()
}

/// Returns inputs of many kinds. The first ones make n1 the leader.
fn inputs() -> Vec<Input> {
    let message = |body| Input::Receive {
        from: ServerId(2),
        message: Message {
            term: Term(1),
            body,
        },
    };
    let round = Round(3);
    let answer = raftlab_core::AppendResult::Accepted { matched: Index(1) };

    vec![
        Input::Timeout(Timer::LeaderContact),
        Input::Timeout(Timer::Election),
        message(Body::VoteReply { granted: true }),
        message(Body::AppendReply {
            answer,
            round,
            promise: Span(100),
        }),
        Input::Propose(Command::new(b"\x00\xffvalue")),
        Input::Read(ReadId(7)),
        Input::Compact {
            through: Index(1),
            length: 9,
            reference: vec![1, 2, 3].into(),
        },
        Input::Reconfigure(Change::AddLearner(ServerId(3))),
        Input::Transfer(ServerId(2)),
        message(Body::append_entries(LogId::ZERO, vec![], Index(0))),
    ]
}

/// Drives a replica with a disk that writes at once. Returns all steps, computed by a second core.
fn drive(observer: Option<Box<dyn Observer>>) -> Vec<(Time, Input, StepDigest)> {
    let settings = Protocol::default().settings(0).unwrap();
    let mut replica = Replica::recover(
        config(),
        Durable::default(),
        Store::default(),
        settings,
        Time(0),
        observer,
    );

    // A second core gets the same inputs, to know which steps the journal must contain.
    let (mut second_core, _) = Raft::recover(config(), Durable::default());
    let mut steps = Vec::new();
    let mut expect = |now, input: Input| {
        let effects = second_core.step(now, input.clone());
        let outcome = StepDigest::of(&second_core, &effects, &mut Vec::new());
        steps.push((now, input, outcome));
        effects.persist(|_| Ok::<(), ()>(())).unwrap().persisted
    };

    for (number, input) in (0u64..).zip(inputs()) {
        let now = Time(10 * number);
        let persisted = expect(now, input.clone());
        replica.step(now, ReplicaInput::Core(input));
        while let Some(batch) = replica.output().batch {
            let confirmation = batch.write(|_| Ok::<(), ()>(())).unwrap();
            replica.step(now, ReplicaInput::Core(confirmation));
        }
        if let Some(persisted) = persisted {
            expect(now, Input::Persisted(persisted));
        }
    }
    steps
}

/// Records a run of a replica, and compares the journal with the steps that [`drive`] has computed independently.
#[test]
fn inputs_and_outcomes_are_read_back() {
    let dir = empty_dir("round-trip");
    let (journal, recorder) = create(&dir);
    assert_eq!(journal.incarnation(), 1);
    let steps = drive(Some(Box::new(recorder)));
    journal.close().unwrap();

    // The first record has the configuration, the empty disk, and the first reading of the test's clock, which is 100.
    let records = records(&dir.join("n1-1.journal"));
    let Record::CoreStart(start) = &records[0] else {
        panic!("{:?}", records[0])
    };
    // The recorder also uses `CoreConfig::of`, so spell out the voters to test them independently.
    let expected_config = CoreConfig {
        initial_voters: Voters::new([N1, ServerId(2)]),
        ..CoreConfig::of(&config(), DiskIo::Parallel)
    };
    assert_eq!(
        (&start.config, &start.durable, start.real_time),
        (&expected_config, &Durable::default(), 100)
    );
    assert_eq!(start.config.config(N1).unwrap(), config());

    // Every step is there with its time, its input and its outcome, and the last record counts the steps.
    assert_eq!(
        records.last(),
        Some(&Record::End {
            steps: steps.len() as u64
        })
    );
    let read = records.iter().filter_map(|record| match record {
        Record::Step(step, outcome) => Some((step.now, step.input.clone(), outcome.unwrap())),
        _ => None,
    });
    assert_eq!(read.collect::<Vec<_>>(), steps);

    // The journal also notes when the host takes an output. Each write that the disk has confirmed came from an output,
    // so there are at least as many outputs. The bound of 4 keeps this comparison from passing on a run without writes.
    let outputs = records
        .iter()
        .filter(|record| **record == Record::Output)
        .count();
    let confirmed = steps
        .iter()
        .filter(|(_, input, _)| matches!(input, Input::Persisted(_)))
        .count();
    assert!(
        confirmed >= 4 && outputs >= confirmed,
        "{outputs} outputs, {confirmed} confirmed"
    );
}

#[test]
fn a_compressed_journal_has_the_same_records() {
    let dir = empty_dir("compressed");
    let (journal, recorder) = create(&dir);
    drive(Some(Box::new(recorder)));
    journal.close().unwrap();
    let path = dir.join("n1-1.journal");
    let before = records(&path);
    let bytes = fs::read(&path).unwrap();
    journal::compress(&path).unwrap();
    assert!(fs::read(&path).unwrap().len() < bytes.len());
    assert_eq!(records(&path), before);
    assert_eq!(
        fs::read_dir(&dir).unwrap().count(),
        1,
        "no other file is left"
    );
}

#[test]
fn recording_does_not_change_the_steps() {
    let dir = empty_dir("same");
    assert_eq!(drive(Some(Box::new(create(&dir).1))), drive(None));
}

#[test]
fn each_part_of_the_effects_has_its_own_checksum() {
    let steps = drive(None);
    for part in Part::ALL {
        let all: Vec<u32> = steps
            .iter()
            .map(|(_, _, outcome)| outcome.parts[part as usize])
            .collect();
        assert!(
            all.iter().any(|other| *other != all[0]),
            "no step changes {}",
            part.name()
        );
    }
}

#[test]
fn records_reach_the_file_when_it_is_flushed() {
    let dir = empty_dir("flush");
    let path = dir.join("n1-1.journal");
    let (mut journal, recorder) = create(&dir);
    drive(Some(Box::new(recorder)));
    assert!(records(&path).is_empty(), "only a header");
    journal.flush().unwrap();
    let flushed = records(&path);
    assert!(
        flushed.len() > 10 && matches!(flushed.last(), Some(Record::Step(..) | Record::Output))
    );
    journal.flush().unwrap();
    assert_eq!(records(&path), flushed, "each record is written once");
    drop(journal);
    assert_eq!(records(&path), flushed, "no end record after a crash");
}

#[test]
fn the_last_record_is_the_input_in_which_the_core_panicked() {
    let dir = empty_dir("unfinished");
    let (journal, mut recorder) = create(&dir);
    recorder.before_recovery(&config(), DiskIo::Parallel, &Durable::default());
    let (raft, effects) = Raft::recover(config(), Durable::default());
    recorder.after_step(&raft, &effects);
    recorder.before_step(Time(5), &Input::Timeout(Timer::Heartbeat));
    drop(journal);
    let records = records(&dir.join("n1-1.journal"));
    let Some(Record::Unfinished(step)) = records.last() else {
        panic!("{records:?}")
    };
    assert_eq!(
        (step.now, &step.input, records.len()),
        (Time(5), &Input::Timeout(Timer::Heartbeat), 2)
    );
}

#[test]
fn each_incarnation_has_its_own_file() {
    let dir = empty_dir("incarnations");
    fs::create_dir_all(&dir).unwrap();
    fs::write(dir.join("n11-8.journal"), "another server's").unwrap();
    fs::write(dir.join("n1-x.journal"), "no journal").unwrap();

    for incarnation in 1..=11 {
        let (journal, _) = Journal::create(&dir, IDENTITY).unwrap();
        assert_eq!(journal.incarnation(), incarnation);
        let reader = Reader::open(&dir.join(journal::name(N1, incarnation))).unwrap();
        assert_eq!(
            (reader.identity(), reader.incarnation()),
            (IDENTITY, incarnation)
        );
    }

    assert_eq!(journal::named("n1-11.journal"), Some((N1, 11)));
    for other in [
        "n1-01.journal",
        "n1-.journal",
        "1-1.journal",
        "n1-1.journal.bak",
        "n1.journal",
        "n+1-1.journal",
    ] {
        assert_eq!(journal::named(other), None, "{other}");
    }
}

#[test]
fn journals_share_one_monotonic_clock() {
    let dir = empty_dir("time");
    let times = (0..2).map(|_| {
        let (journal, mut recorder) = Journal::create(&dir, IDENTITY).unwrap();
        let (raft, effects) = Raft::recover(config(), Durable::default());
        recorder.before_recovery(&config(), DiskIo::Parallel, &Durable::default());
        recorder.after_step(&raft, &effects);
        let path = dir.join(journal::name(N1, journal.incarnation()));
        journal.close().unwrap();
        let Record::CoreStart(start) = records(&path).swap_remove(0) else {
            panic!("no begin record")
        };
        start.real_time
    });
    let times: Vec<u64> = times.collect();
    assert!(times[0] > 0 && times[0] <= times[1], "{times:?}");
}

/// Cuts a valid journal at every length, and changes each of its bytes. The reader may return only records from the
/// beginning of the original, and must notice every changed byte.
#[test]
fn a_truncated_or_damaged_journal_is_read_up_to_that_point() {
    let dir = empty_dir("damage");
    let (journal, recorder) = create(&dir);
    drive(Some(Box::new(recorder)));
    journal.close().unwrap();
    let path = dir.join("n1-1.journal");
    let all = records(&path);
    let bytes = fs::read(&path).unwrap();

    // Reads these bytes as a journal. Returns `Err` if the header is rejected. Otherwise returns the records that could
    // be read, and the error that ended the reading, if any.
    let read_journal = |bytes: &[u8]| {
        fs::write(&path, bytes).unwrap();
        let mut reader = Reader::open(&path)?;
        let mut read = Vec::new();
        loop {
            match reader.next_record() {
                Ok(Some(record)) => read.push(record),
                Ok(None) => return Ok((read, None)),
                Err(error) => return Ok((read, Some(error))),
            }
        }
    };

    // A cut between two records is no error, because a killed process leaves such a journal.
    for len in 0..bytes.len() {
        match read_journal(&bytes[..len]) {
            Err(ReadError::Empty(_)) => assert_eq!(len, 0),
            Err(ReadError::Cut { .. }) => assert!(len < HEADER_BYTES),
            Ok((read, None | Some(ReadError::Cut { .. }))) => {
                assert!(
                    read.len() < all.len() && all.starts_with(&read),
                    "truncated to {len} bytes"
                );
            }
            other => panic!("truncated to {len} bytes: {other:?}"),
        }
    }

    // A changed byte makes the header or its record invalid.
    for at in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[at] ^= 0x41;
        match read_journal(&changed) {
            Err(ReadError::Damaged { .. } | ReadError::OtherFormat { .. }) => {
                assert!(at < HEADER_BYTES);
            }
            Ok((read, Some(ReadError::Damaged { .. }))) => {
                assert!(at >= HEADER_BYTES && all.starts_with(&read));
            }
            other => panic!("byte {at}: {other:?}"),
        }
    }

    // A second copy of the last record is damage too.
    let longer = [&bytes[..], &bytes[bytes.len() - END_RECORD_BYTES..]].concat();
    assert!(
        matches!(
            read_journal(&longer),
            Ok((_, Some(ReadError::Damaged { .. })))
        ),
        "a record after the end"
    );

    // In the intact journal, skipping records finds as many as reading them does.
    fs::write(&path, &bytes).unwrap();
    let mut reader = Reader::open(&path).unwrap();
    let kinds: Vec<Kind> = std::iter::from_fn(|| reader.skip_record().unwrap()).collect();
    assert_eq!(
        (kinds.len(), kinds.first(), kinds.last()),
        (all.len(), Some(&Kind::Begin), Some(&Kind::End))
    );
}
