//! Measurements: a measurement is a named window of a load, and its result is one sample.
//!
//! Its operations are not in the history. A window of a second holds tens of thousands of them, on keys that no other
//! client writes (`measure/…`). To judge them would take longer than the run, and to record them would slow down what
//! is measured. The journals contain them as usual.

use std::time::Duration;

use raftlab_common::format::float;
use raftlab_common::{Failure, exit, micros};
use raftlab_scenario::{Load, Measure};
use raftlab_workload::load::Report;

use crate::backend::Work;
use crate::cluster::Cluster;
use crate::record::measured::{Costs, Measurement, Sample};
use crate::record::{Fact, describe_gap};

/// Ratio of a window's length to that of the warm-up before it. During the warm-up, connections open and queues fill,
/// and operations are not counted.
const WARM_UP_PARTS: u32 = 10;

/// Interval at which the end of a window's last requests is polled.
const POLL: Duration = Duration::from_millis(1);

/// Runs a load for a fixed time, called a window, and records its throughput and latency as one sample.
///
/// If the load only reads, the sample also has the cost of a read: the leader's *work* (AppendEntries messages and
/// fsyncs) per read. With writes in the load, their work could not be told from that of the reads. An idle leader
/// works, too: it sends heartbeats and renews leases. So its work in an idle window of the same length is subtracted.
///
/// # Errors
///
/// If other clients are working, or no read succeeded.
pub async fn measure(cluster: &Cluster, measure: &Measure) -> Result<(), Failure> {
    let Cluster { run, backend, .. } = cluster;
    let load = &measure.load;
    if run.has_load() {
        return Err(Failure::data(
            "other clients are running and would skew the result: use `stop-load` first",
        ));
    }
    write_missing_keys(cluster, load).await?;

    let began_us = run.now();

    // Count the leader's work in an idle window, and then under the load. If the work cannot be counted, for example
    // because the load writes, the idle window is skipped.
    let leader = cluster.look().await.leader();
    let (_read_share, write_share) = load.reads;
    let leader_work = || match leader {
        Some(leader) if write_share == 0 => backend.work(leader),
        _ => None,
    };
    let before_idle = leader_work();
    if before_idle.is_some() {
        backend.sleep(load.duration.unwrap_or_default()).await;
    }
    let idle_work = work_between(before_idle, leader_work());
    let (report, busy_work) = window(cluster, load, leader_work).await?;

    // A gap is a time in which this process was suspended or got no processor. It would distort the figures.
    if let Some(gap) = run.gap_since(began_us) {
        run.add(Fact::Note(format!("skipped: {}", describe_gap(gap))));
        return Ok(());
    }

    let view = cluster.look().await;
    let reads = report.reads.count();
    let failed = report.failed();
    if reads == 0 {
        let message = format!(
            "nothing was measured: no read succeeded in this window, and {failed} operations failed"
        );
        return Err(Failure {
            exit: exit::UNREACHABLE,
            message,
        });
    }

    // A round is one message to each follower, so the number of followers converts messages into rounds.
    let leader_status = view.of_leader();
    let followers = leader_status.map_or(0, |status| status.members.members.len() as u64 - 1);
    // The work was counted at one server, so the cost of a read is known only if that server is still the leader.
    let costs = match (busy_work, idle_work) {
        (Some(busy), Some(idle)) if view.leader() == leader => {
            Some(costs(busy, idle, reads, followers))
        }
        _ => None,
    };
    let sample = Sample {
        operations_per_second: report.per_second(),
        read_p50_ms: report.reads.percentile_ms(50.0),
        read_p99_ms: report.reads.percentile_ms(99.0),
        costs,
        failed,
    };
    run.add(Fact::Measured(measure.clone(), sample));
    Ok(())
}

/// Writes the keys of a load, unless an earlier measurement has. A read of a missing key would take less time.
async fn write_missing_keys(cluster: &Cluster, load: &Load) -> Result<(), Failure> {
    let covers_keys = |row: &Measurement| row.load.keys >= load.keys;
    let has_keys = cluster.run.record().measured.rows.iter().any(covers_keys);
    if !has_keys {
        let only_writes = Load {
            reads: (0, 1),
            ..load.clone()
        };
        let no_work_count = || None;
        window(cluster, &only_writes, no_work_count).await?;
    }
    Ok(())
}

/// Returns the cost of one read, from the leader's work in a window with `reads` reads and in an idle one.
fn costs(busy: Work, idle: Work, reads: u64, followers: u64) -> Costs {
    let per_read = |busy, idle| (float(busy) - float(idle)) / float(reads);
    Costs {
        rounds_per_read: per_read(busy.appends, idle.appends) / float(followers.max(1)),
        fsyncs_per_read: per_read(busy.syncs, idle.syncs),
    }
}

/// Runs a load to its end. Returns its results after the warm-up, and how much `work` grew in that time.
async fn window(
    cluster: &Cluster,
    load: &Load,
    work: impl Fn() -> Option<Work>,
) -> Result<(Report, Option<Work>), Failure> {
    let Cluster { run, backend, .. } = cluster;
    let duration = load.duration.unwrap_or_default();
    let warm_up = duration / WARM_UP_PARTS;

    // Open the window. Its report starts to count when the warm-up is over.
    run.swap_window(Some(Report::new(run.now() + micros(warm_up))));
    let load = Load {
        duration: Some(warm_up + duration),
        ..load.clone()
    };
    if let Err(failure) = cluster.start_load(&load, Box::new(|_| {})) {
        run.swap_window(None);
        return Err(failure);
    }

    backend.sleep(warm_up).await;
    let work_before = work();
    backend.sleep(duration).await;
    // Wait for the requests that are still in progress, and then close the window.
    while run.has_load() {
        backend.sleep(POLL).await;
    }

    let report = run.swap_window(None).unwrap_or_else(|| Report::new(0));
    Ok((report, work_between(work_before, work())))
}

/// Returns the work between two counts. `None` if one is missing, or the server restarted between them.
fn work_between(before: Option<Work>, after: Option<Work>) -> Option<Work> {
    let (before, after) = before.zip(after)?;
    Some(Work {
        appends: after.appends.checked_sub(before.appends)?,
        syncs: after.syncs.checked_sub(before.syncs)?,
    })
}
