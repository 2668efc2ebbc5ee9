//! Measurement of the disk before the server starts. A leader whose disk syncs slowly loses its followers.

use std::time::{Duration, Instant};

use raftlab_core::Timing;
use raftlab_replica::storage::disk::{Disk, File};
use tracing::{debug, warn};

/// Maximum number of syncs to measure.
const SYNCS: usize = 32;

/// Time after which the measurement stops early.
const MEASURE_MAX: Duration = Duration::from_millis(500);

/// Name of the test file. Recovery removes it, in case the server crashes here.
const FILE: &str = "probe.tmp";

/// Warns if the election timeout is too short for the disk or for the heartbeat interval. The disk is not measured if
/// it `is_stalled` by an injected fault.
pub fn warn_of_slow_disk(disk: &impl Disk, timing: Timing, is_stalled: bool) {
    let heartbeat = Duration::from_micros(timing.heartbeat().0);
    let election = Duration::from_micros(timing.election().0);
    if timing.is_tight() {
        warn!(
            ?heartbeat,
            ?election,
            "one lost heartbeat can start an election: make --election-timeout ten times as long as \
             --heartbeat-interval"
        );
    }

    if is_stalled {
        warn!("the disk is stalled by an injected fault");
        return;
    }
    // Ignore an error here: if the disk cannot be written at all, opening the log fails with a better message.
    let Ok(slowest) = slowest_sync(disk) else {
        return;
    };

    debug!(?slowest, "measured the disk");
    if slowest * 10 > election {
        warn!(
            ?slowest,
            ?election,
            "the disk is slow: ten syncs may take longer than the election timeout, which can cost a leader its \
             followers. Put the log on a faster disk (--wal-dir), or increase --election-timeout"
        );
    }
}

fn slowest_sync(disk: &impl Disk) -> std::io::Result<Duration> {
    // An earlier start may have left the file.
    let _ = disk.remove(FILE);
    let mut file = disk.create(FILE)?;

    let began = Instant::now();
    let mut slowest = Duration::ZERO;
    for sector in 0..SYNCS as u64 {
        let start = Instant::now();
        file.write_at(sector * 512, &[0; 512])?;
        file.sync()?;
        slowest = slowest.max(start.elapsed());
        if began.elapsed() > MEASURE_MAX {
            break;
        }
    }

    disk.remove(FILE)?;
    Ok(slowest)
}
