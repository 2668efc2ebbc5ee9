//! Measurements: a measurement is a named window of a load, and its result is one sample.
//!
//! Its operations are not in the history. A window of a second holds tens of thousands of them, on keys that no other
//! client writes (`measure/…`). To judge them would take longer than the run, and to record them would slow down what
//! is measured. The journals contain them as usual.

use std::time::Duration;

use raftlab_node::load::Report;
use raftlab_scenario::{Load, Measure};
use raftlab_units::format::float;
use raftlab_units::{Failure, exit, micros};

use super::Cluster;
use crate::backend::Work;
use crate::record::Fact;
use crate::record::measured::{Costs, Sample};

/// Start of the keys that measurements use.
pub const KEY_PREFIX: &str = "measure/";

/// Length of a value in bytes.
pub const VALUE_BYTES: usize = 256;

/// Ratio of a window's length to that of the warm-up before it. During the warm-up, connections open and queues fill,
/// and operations are not counted.
const WARM_UP_PARTS: u32 = 10;

/// Interval at which the end of a window's last requests is polled.
const POLL: Duration = Duration::from_millis(1);

/// Measures throughput and latency, and records the sample.
///
/// The cost of reads is only counted in windows without writes, because the rounds and syncs of writes cannot be told
/// apart. Idle servers work, too: they send heartbeats and renew leases. So the leader's work is first counted in an idle
/// window of the same length, and subtracted.
///
/// # Errors
///
/// If other clients are working, or no read succeeded.
pub async fn measure(cluster: &Cluster, measure: &Measure) -> Result<(), Failure> {
    let (Cluster { run, backend, .. }, load) = (cluster, &measure.load);
    if run.has_load() {
        return Err(Failure::data(
            "other clients are working, and would falsify the result: `stop-load` first",
        ));
    }
    if let Some(why) = backend.cannot_measure() {
        run.add(Fact::Note(format!("skipped: {why}")));
        return Ok(());
    }
    // Reading a missing key takes less time, so new keys are written first.
    if !run
        .record()
        .measured
        .rows
        .iter()
        .any(|row| row.load.keys >= load.keys)
    {
        window(
            cluster,
            &Load {
                reads: (0, 1),
                ..load.clone()
            },
            || None,
        )
        .await?;
    }
    let leader = cluster.look().await.leader();
    let work = || backend.work(leader.filter(|_| load.reads.1 == 0)?);
    let before = work();
    if before.is_some() {
        backend.sleep(load.duration.unwrap_or_default()).await;
    }
    let idle = since(before, work());
    let (report, busy) = window(cluster, load, work).await?;
    let (view, reads, failed) = (cluster.look().await, report.reads.count(), report.failed());
    if reads == 0 {
        let message = format!(
            "nothing was measured: no read succeeded in this window, and {failed} operations failed"
        );
        return Err(Failure {
            exit: exit::UNREACHABLE,
            message,
        });
    }
    let followers = view
        .of_leader()
        .map_or(0, |leader| leader.members.members.len() as u64 - 1);
    let per_read = |busy, idle| (float(busy) - float(idle)) / float(reads);
    // If the leader changed, its work is not comparable.
    let costs = busy
        .zip(idle)
        .filter(|_| view.leader() == leader)
        .map(|(busy, idle)| Costs {
            rounds_per_read: per_read(busy.appends, idle.appends) / float(followers.max(1)),
            fsyncs_per_read: per_read(busy.syncs, idle.syncs),
        });
    let sample = Sample {
        operations_per_second: report.per_second(),
        read_p50_ms: report.reads.percentile_ms(50.0),
        read_p99_ms: report.reads.percentile_ms(99.0),
        fsync_p50_ms: float(view.of_leader().map_or(0, |leader| leader.fsync_p50_us)) / 1000.0,
        costs,
        failed,
    };
    run.add(Fact::Measured(measure.clone(), sample));
    Ok(())
}

/// Runs a load to its end. Returns its results after the warm-up, and how much `work` grew in that time.
async fn window(
    cluster: &Cluster,
    load: &Load,
    work: impl Fn() -> Option<Work>,
) -> Result<(Report, Option<Work>), Failure> {
    let (Cluster { run, backend, .. }, duration) = (cluster, load.duration.unwrap_or_default());
    let warm_up = duration / WARM_UP_PARTS;
    run.swap_window(Some(Report::new(run.now() + micros(warm_up))));
    let load = Load {
        duration: Some(warm_up + duration),
        ..load.clone()
    };
    crate::play::act::start_load(cluster, &load, Box::new(|_| {}))
        .inspect_err(|_| _ = run.swap_window(None))?;
    backend.sleep(warm_up).await;
    let before = work();
    backend.sleep(duration).await;
    while run.has_load() {
        backend.sleep(POLL).await;
    }
    Ok((
        run.swap_window(None).unwrap_or_else(|| Report::new(0)),
        since(before, work()),
    ))
}

/// Returns the work between two counts. `None` if one is missing, or the server restarted between them.
fn since(before: Option<Work>, after: Option<Work>) -> Option<Work> {
    let (before, after) = before.zip(after)?;
    Some(Work {
        appends: after.appends.checked_sub(before.appends)?,
        syncs: after.syncs.checked_sub(before.syncs)?,
    })
}
