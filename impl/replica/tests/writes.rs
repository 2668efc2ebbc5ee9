//! Writes to a log, for its tests and its fuzz target.

use std::sync::Arc;

use raftlab_core::{Index, LogId, Membership, ServerId, Snapshot, Term, Voters, Write};
use raftlab_replica::storage::disk::{Disk, File};
use raftlab_replica::storage::wal::{Wal, snapshot_index, snapshot_name};

/// Returns the write of a snapshot with `bytes` bytes and a checksum.
pub fn snapshot(term: u64, index: u64, bytes: u64) -> Write {
    Write::Snapshot(Arc::new(Snapshot {
        last: LogId::new(Term(term), Index(index)),
        membership: Arc::new(Membership::of(Voters::new([1, 2, 3].map(ServerId)))),
        length: bytes + 4,
        reference: snapshot_file(bytes)
            .last_chunk::<4>()
            .copied()
            .unwrap()
            .into(),
    }))
}

fn snapshot_file(bytes: u64) -> Vec<u8> {
    let state: Vec<u8> = (0..bytes)
        .map(|at| u8::try_from(at % 240 + 7).unwrap())
        .collect();
    [&state[..], &crc32c::crc32c(&state).to_le_bytes()].concat()
}

/// Writes a batch as a server does: the file of a snapshot comes first, and the old file is removed afterwards.
pub fn write<D: Disk>(wal: &mut Wal<D>, batch: &[Write]) -> std::io::Result<()> {
    for write in batch {
        if let Write::Snapshot(snapshot) = write {
            let mut file = wal.disk().create("taking.tmp")?;
            file.write_at(0, &snapshot_file(snapshot.length - 4))?;
            file.sync()?;
            wal.disk()
                .rename("taking.tmp", &snapshot_name(snapshot.last))?;
            wal.disk().sync()?;
        }
    }

    if let Err(error) = wal.write(batch) {
        wal.write(batch)
            .expect_err("after an error, the log must refuse all writes");
        return Err(std::io::Error::other(error));
    }

    let base = wal.durable().log.base().index;
    for name in wal.disk().names()? {
        if snapshot_index(&name).is_some_and(|old| old < base) {
            wal.disk().remove(&name)?;
        }
    }
    Ok(())
}
