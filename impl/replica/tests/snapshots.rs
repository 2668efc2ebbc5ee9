//! Snapshot files on a disk that is full, or that crashes.

use std::sync::Arc;

use raftlab_core::{Chunk, Entry, Index, LogId, Payload, Term};
use raftlab_replica::storage::disk::{Disk, Fault, MemoryDisk};
use raftlab_replica::storage::snapshots::{Done, Job, JobError, SnapshotInput, Snapshots};
use raftlab_replica::storage::wal::snapshot_name;
use raftlab_replica::store::{Command, Operation, Store};

fn store() -> Store {
    let mut store = Store::default();
    let operation = Operation::Put {
        key: "k".into(),
        value: "v".repeat(2000).as_str().into(),
    };
    let payload = Payload::Command(
        Command::Execute {
            request: None,
            operation,
        }
        .encode(),
    );
    store.apply(&Entry {
        id: LogId::new(Term(3), Index(1)),
        payload,
    });
    store
}

fn take() -> Vec<Job> {
    vec![Job::Take(store())]
}

fn receive() -> Vec<Job> {
    let last = store().applied();
    let bytes = store().snapshot();
    let job = |(offset, data): (u64, &[u8])| {
        let chunk = Chunk {
            last,
            membership: Arc::default(),
            offset,
            length: bytes.len() as u64,
            data: data.into(),
        };
        let present = chunk.is_last().then(Store::default);
        Job::Receive(chunk, present)
    };
    (0..).step_by(700).zip(bytes.chunks(700)).map(job).collect()
}

/// Runs jobs, and returns whether one has found the disk full.
fn run(snapshots: &mut Snapshots<MemoryDisk>, jobs: Vec<Job>) -> Result<bool, JobError> {
    let done: Result<Vec<_>, _> = jobs.into_iter().map(|job| snapshots.run(job)).collect();
    Ok(done?
        .iter()
        .any(|done| matches!(done, Done::Input(SnapshotInput::DiskFull(_)))))
}

#[test]
fn a_full_disk_at_any_operation_costs_only_that_snapshot() {
    for jobs in [take, receive] {
        let healthy = MemoryDisk::default();
        run(&mut Snapshots::new(healthy.clone()), jobs()).unwrap();

        for operation in 1..=healthy.operations() {
            let disk = MemoryDisk::default();
            let mut snapshots = Snapshots::new(disk.clone());
            disk.inject_fault(operation, Fault::Full);
            let Ok(is_full) = run(&mut snapshots, jobs()) else {
                assert_eq!(
                    operation,
                    healthy.operations(),
                    "only a failed sync of the directory is fatal"
                );
                continue;
            };
            assert_eq!(
                (is_full, disk.names().unwrap()),
                (true, vec![]),
                "operation {operation}"
            );

            assert!(!run(&mut snapshots, jobs()).unwrap());
            let file = disk
                .crash(|| false)
                .read(&snapshot_name(store().applied()), u64::MAX);
            assert_eq!(file.unwrap(), store().snapshot());
        }
    }
}

#[test]
fn a_snapshot_that_cannot_fit_is_given_up_at_its_first_chunk() {
    let Job::Receive(first, _) = receive().remove(0) else {
        panic!("not a chunk")
    };
    let jobs = vec![Job::Receive(
        Chunk {
            length: u64::MAX,
            ..first
        },
        None,
    )];
    assert!(run(&mut Snapshots::new(MemoryDisk::default()), jobs).unwrap());
}

#[test]
fn a_damaged_snapshot_from_the_leader_is_dropped_and_the_next_one_is_accepted() {
    let disk = MemoryDisk::default();
    let mut snapshots = Snapshots::new(disk.clone());
    let mut jobs = receive();
    let Job::Receive(chunk, _) = &mut jobs[1] else {
        panic!("not a chunk")
    };
    chunk.data = vec![b'?'; chunk.data.len()].into();

    let results: Vec<_> = jobs
        .into_iter()
        .map(|job| snapshots.run(job).expect("the server goes on"))
        .collect();
    assert!(matches!(
        results.last(),
        Some(Done::Input(SnapshotInput::Damaged(_)))
    ));
    assert!(disk.names().unwrap().is_empty());

    run(&mut snapshots, receive()).unwrap();
    assert_eq!(disk.names().unwrap(), [snapshot_name(store().applied())]);
}
