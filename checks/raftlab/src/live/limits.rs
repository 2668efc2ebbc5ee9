//! The limits of a run on real processes. A run records every operation in order to check it, so under load it grows
//! until it ends.

use std::path::Path;
use std::time::Duration;

use raftlab_runner::recording::Recording;

use super::directory::{JOURNALS, RECORD, size};

/// Limit on the memory of the lab and its servers together, and on the size of the run's directory, in GiB.
pub(crate) const GIB_MAX: u64 = 4;

/// Usage in bytes at which a run is ended. The rest is for the operations that are under way by then.
const ENDS_AT_BYTES: u64 = (GIB_MAX << 30) / 4 * 3;

/// Interval between two measurements.
const MEASURES_EVERY: Duration = Duration::from_millis(250);

/// Number of copies of each recorded key and value that exist while the history is checked.
const COPIES: u64 = 4;

/// Memory that the check takes for each operation besides those copies, in bytes.
const OPERATION_BYTES: u64 = 1500;

/// Waits until the run in `dir` comes near one of its limits, and returns a sentence that says so.
pub(crate) async fn await_limit(run: &Recording, dir: &Path) -> String {
    let resource = loop {
        tokio::time::sleep(MEASURES_EVERY).await;
        if size(dir) >= ENDS_AT_BYTES {
            break "disk space";
        }
        if memory_to_finish(run, dir) >= ENDS_AT_BYTES {
            break "memory";
        }
    };
    format!(
        "The load and the run were ended early, to stay below {GIB_MAX} GiB of {resource}. For a longer run, give the \
         load a lower `rate`."
    )
}

/// Estimates the memory in bytes that the run needs if it ends now. Its present memory would say too little, because the
/// checks at the end take more than the recording.
fn memory_to_finish(run: &Recording, dir: &Path) -> u64 {
    let recorded = dir.join(RECORD).metadata().map_or(0, |file| file.len());
    let journals = size(&dir.join(JOURNALS));

    let record = run.record();
    let history = COPIES * recorded + OPERATION_BYTES * record.history.len() as u64;
    let memory_of = |server: &String| {
        let mut samples = record.monitoring.samples.iter();
        samples
            .rfind(|sample| sample.server == *server && sample.reachable)?
            .rss_bytes
    };
    let servers: u64 = record.server_names().iter().filter_map(memory_of).sum();
    history + journals + servers
}
