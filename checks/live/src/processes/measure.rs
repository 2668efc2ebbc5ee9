//! Measurements with clients of real servers.

use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use raftlab_client::load::{self, Limits, Target};
use raftlab_judge::history::Action;
use raftlab_units::Failure;

use super::Processes;
use super::clients::{client, options};
use super::system::System;
use raftlab_runner::backend::Backend;
use raftlab_runner::cluster::measure::{VALUE_BYTES, not_filled, plan, sample, warm_up};
use raftlab_runner::cluster::view::View;
use raftlab_runner::record::measured::Sample;
use raftlab_scenario::Measure;

/// Writes the missing keys, then measures.
pub async fn measure<S: System>(
    processes: &Processes<S>,
    measure: &Measure,
    window: u64,
    missing: Range<u32>,
) -> Result<Sample, Failure> {
    let plan = plan(measure, processes.run.setup.seed.wrapping_add(window));
    let (mut writer, put) = (client(processes, None, true, true)?, Action::Put(".".repeat(VALUE_BYTES)));
    for number in missing {
        let written = writer.operate(&plan.key(number.into()), &put).await;
        written.map_err(|failure| not_filled(failure.reason()))?;
    }
    let limits = Limits { warm_up: warm_up(measure), duration: Some(measure.lasts), operations: None };
    let connect = |id| S::client(&processes.endpoints(), options(true, plan.seed.wrapping_add(id)));
    let report = load::start(&plan, limits, connect, |_| {})?.wait().await;
    let servers = processes.run.servers();
    let statuses = join_all(servers.iter().map(|server| processes.status(*server, Duration::MAX))).await;
    // No cost per read: the counters of real servers also include messages of reads that are still in progress.
    sample(&report, &View(servers.into_iter().zip(statuses).collect()), None)
}
