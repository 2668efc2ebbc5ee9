//! The disk thread: writes batches in order, and measures how long each takes.

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use raftlab_core::{Batch, Write};
use raftlab_replica::disk::Directory;
use raftlab_replica::wal::{Wal, WriteError};

use super::inputs::Inputs;
use super::shared::Shared;
use super::{Input, STOP_CHECK_INTERVAL};

/// The log, on a disk that supports fault injection.
pub type Log = Wal<Directory>;

/// Writes batches until the core thread ends or a write fails. While it is idle, it saves what peers have
/// announced, and prepares the next log segment.
pub fn write_batches(mut wal: Log, batches: &Receiver<Batch>, core: &Inputs, shared: &Shared) {
    let mut has_more_to_prepare = true;
    loop {
        let wait = if has_more_to_prepare {
            Duration::ZERO
        } else {
            STOP_CHECK_INTERVAL
        };

        match batches.recv_timeout(wait) {
            Ok(batch) => {
                let written = write(&mut wal, batch, shared);
                let has_failed = written.is_err();
                let has_core_ended = core.send(Input::Written(written)).is_err();
                if has_failed || has_core_ended {
                    break;
                }
                has_more_to_prepare = true;
            }
            Err(RecvTimeoutError::Timeout) => match work_while_idle(&mut wal, shared) {
                Ok(has_more) => has_more_to_prepare = has_more,
                Err(failed) => {
                    // This fails only if the core thread has already ended.
                    let _ = core.send(Input::Written(Err(failed)));
                    return;
                }
            },
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }

    save_before_exit(&mut wal, shared);
}

/// Saves what is due, and prepares a part of the next segment. Returns whether there is more to prepare.
fn work_while_idle(wal: &mut Log, shared: &Shared) -> Result<bool, WriteError> {
    save_if_due(wal, shared)?;
    wal.prepare()
}

/// Writes one batch to the log, and records how long that took. Returns its confirmation.
pub fn write(
    wal: &mut Log,
    batch: Batch,
    shared: &Shared,
) -> Result<raftlab_core::Input, WriteError> {
    let began = Instant::now();
    let written = batch.write(|writes| write_with_ids(wal, writes, shared));
    shared.syncs.note(began.elapsed());
    written
}

/// Saves the writes that peers have announced, if they have waited long enough for a batch to take them along.
pub fn save_if_due(wal: &mut Log, shared: &Shared) -> Result<(), WriteError> {
    let is_due = shared.endpoint().guard.is_save_due(shared.now());
    if is_due {
        write_with_ids(wal, &[], shared)
    } else {
        Ok(())
    }
}

/// Saves the writes that peers have announced, and the proof if this server has lost data. If the disk fails, there is no
/// other place for them.
pub fn save_before_exit(wal: &mut Log, shared: &Shared) {
    let _ = write_with_ids(wal, &[], shared);
}

fn write_with_ids(wal: &mut Log, writes: &[Write], shared: &Shared) -> Result<(), WriteError> {
    let known = shared.endpoint().guard.begin_write(!writes.is_empty());
    wal.write_with(writes, &known)?;
    shared.endpoint().guard.finish_write(&known);
    Ok(())
}
