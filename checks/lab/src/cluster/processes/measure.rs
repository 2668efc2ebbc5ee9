//! Measurements with clients of real servers.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use raftlab_check::failure::Failure;
use raftlab_client::load::{self as driver, Answer, Hooks, Plan, Target};
use raftlab_judge::history::{Action, Outcome};
use raftlab_units::format::float;

use super::Processes;
use super::clients::{client, options};
use super::system::{Operate, System};
use crate::cluster::backend::{Backend, join_all};
use crate::cluster::measure::{PREFIX, VALUE_BYTES, key, not_filled, nothing_read, warm_up};
use crate::cluster::view::View;
use crate::run::measured::Sample;
use crate::scenario::Measure;

/// Writes the missing keys, then measures.
pub async fn measure<S: System>(
    processes: &Arc<Processes<S>>,
    measure: &Measure,
    window: u64,
    missing: Range<u32>,
) -> Result<Sample, Failure> {
    let (mut writer, value) = (client(processes, None, true, true)?, ".".repeat(VALUE_BYTES));
    for number in missing {
        if let (Outcome::Failed | Outcome::Unknown, reason) =
            writer.operate(&key(number.into()), &Action::Put(value.clone())).await
        {
            return Err(not_filled(&reason.unwrap_or_default()));
        }
    }
    let seed = processes.run.workload.seed().wrapping_add(window);
    let plan = Plan {
        clients: usize::try_from(measure.clients).unwrap_or(usize::MAX),
        duration: Some(measure.lasts),
        operations: None,
        warm_up: warm_up(measure),
        keys: measure.keys.into(),
        key_prefix: PREFIX.into(),
        value_bytes: VALUE_BYTES,
        reads: measure.reads,
        seed,
    };
    let target = |id: u64| S::client(&processes.endpoints(), options(true, seed.wrapping_add(id)));
    let mut targets = (0..u64::from(measure.clients)).map(target).collect::<Result<Vec<_>, _>>()?;
    let stops = StopsOnDrop::default();
    let hooks = Hooks { stop: Arc::clone(&stops.0), ..Hooks::default() };
    let connect = |_| Measured(targets.pop().expect("one for each client"));
    let report = driver::run(&plan, &hooks, connect).await;
    if report.gets.count() == 0 {
        return Err(nothing_read(report.failed()));
    }
    let servers = processes.run.servers();
    let statuses = join_all(servers.iter().map(|server| processes.status(*server))).await;
    let view = View(servers.into_iter().zip(statuses).collect());
    Ok(Sample {
        operations_per_second: report.gets.per_second() + report.puts.per_second(),
        read_p50_us: report.gets.percentile_ms(50.0) * 1000.0,
        read_p99_us: report.gets.percentile_ms(99.0) * 1000.0,
        fsync_p50_us: float(view.of_leader().map_or(0, |leader| leader.fsync_p50_us)),
        // No cost per read: the counters of real servers also include messages of reads that are still in progress.
        costs: None,
        failed: report.failed(),
    })
}

/// A client whose operations are timed, but not recorded in the history.
struct Measured<C>(C);

impl<C: Operate> Target for Measured<C> {
    async fn put(&mut self, key: &str, value: &str) -> Answer<()> {
        match self.0.operate(key, &Action::Put(value.to_string())).await.0 {
            Outcome::Failed => Answer::NotDone("failed".into()),
            Outcome::Unknown => Answer::Unknown("unknown".into()),
            _ => Answer::Done(()),
        }
    }

    async fn get(&mut self, key: &str) -> Answer<Option<String>> {
        match self.0.operate(key, &Action::Get).await.0 {
            Outcome::Read(value) => Answer::Done(value),
            _ => Answer::NotDone("failed".into()),
        }
    }
}

/// Stops the clients when the measurement is dropped because the run was interrupted.
#[derive(Default)]
struct StopsOnDrop(Arc<AtomicBool>);

impl Drop for StopsOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
