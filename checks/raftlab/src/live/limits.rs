//! The limits of a run. It records every operation in order to check it, so under load it grows until it ends.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use raftlab_common::os::memory;
use raftlab_runner::record::Fact;
use raftlab_runner::recording::Recording;

use super::directory::{JOURNALS, size};

/// Limit on the memory of the lab and its servers together, and on the size of the run's directory, in GiB.
pub(crate) const GIB_MAX: u64 = 4;

/// Usage in bytes at which a run is ended. The rest is for the operations that are under way by then.
const ENDS_AT_BYTES: u64 = (GIB_MAX << 30) / 4 * 3;

/// Interval between two measurements.
const MEASURES_EVERY: Duration = Duration::from_millis(100);

/// Memory that the checks at the end take for each operation, in bytes. Its values are short or abridged.
const OPERATION_BYTES: u64 = 400;

/// Waits until the run of real servers in `dir` comes near one of its limits, and returns a sentence that says so.
pub(crate) async fn await_limit(run: &Recording, dir: &Path) -> String {
    loop {
        tokio::time::sleep(MEASURES_EVERY).await;
        // The replay holds what the servers hold. The check of the history also needs the writes in their logs.
        let replay_bytes = servers_memory(run) + size(&dir.join(JOURNALS));
        if let Some(limit) = reached(run, dir, replay_bytes) {
            return limit;
        }
    }
}

/// Sets `cancel` and records why, if the simulation in `dir` comes near one of its limits before it `has_ended`, or if
/// the program `is_interrupted`.
pub(crate) fn watch_simulation(
    run: &Recording,
    dir: &Path,
    has_ended: &Receiver<()>,
    is_interrupted: &AtomicBool,
    cancel: &AtomicBool,
) {
    while has_ended.recv_timeout(MEASURES_EVERY) == Err(RecvTimeoutError::Timeout) {
        let limit = if is_interrupted.load(Ordering::Relaxed) {
            Some("The run was interrupted.".into())
        } else {
            // The replay takes the memory that the simulated servers leave.
            reached(run, dir, 0)
        };
        if let Some(limit) = limit {
            run.add(Fact::Limit(limit));
            return cancel.store(true, Ordering::Relaxed);
        }
    }
}

/// Says which limit the run would come near if it ended now, if any. The checks at the end take more memory than this
/// process has now: some for each operation, and `replay_bytes`.
fn reached(run: &Recording, dir: &Path, replay_bytes: u64) -> Option<String> {
    let operations = run.record().history.len() as u64;
    let resource = if size(dir) >= ENDS_AT_BYTES {
        "disk space"
    } else if memory::current() + OPERATION_BYTES * operations + replay_bytes >= ENDS_AT_BYTES {
        "memory"
    } else {
        return None;
    };
    Some(format!(
        "The load and the run were ended early, to stay below {GIB_MAX} GiB of {resource}. Run for a shorter time, \
         or give the load of a scenario a lower `rate`."
    ))
}

/// Returns the memory of all servers in their last samples, in bytes.
fn servers_memory(run: &Recording) -> u64 {
    let record = run.record();
    let memory_of = |server: &String| {
        let mut samples = record.monitoring.samples.iter();
        samples
            .rfind(|sample| sample.server == *server && sample.reachable)?
            .rss_bytes
    };
    record.server_names().iter().filter_map(memory_of).sum()
}
