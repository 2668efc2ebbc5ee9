//! Carries out a command of a scenario, or of a person, on a running cluster.

use std::time::Duration;

use raftlab_observe::Second;
use raftlab_units::{Failure, exit};
use tokio::sync::mpsc::UnboundedSender;

use super::members;
use crate::cluster::backend::Request;
use crate::cluster::{Cluster, faults};
use crate::scenario::{Command, Load, Measure, Operate};
use raftlab_judge::history::{Action, Outcome};

/// Time for the election of a leader after all servers have restarted.
const LEADS_WITHIN: Duration = Duration::from_secs(20);

/// Interval at which the outcome of a request is polled.
const POLL: Duration = Duration::from_millis(2);

/// Carries out a command, and returns when it is done.
///
/// # Errors
///
/// If that is not possible. The cluster continues.
pub async fn carry_out(cluster: &Cluster, command: &Command) -> Result<(), Failure> {
    if cluster.run.is_ending() {
        return Err(Failure::data("the run is ending"));
    }
    match command {
        Command::Fault(fault) => faults::inject(cluster, fault, true).await,
        Command::Try(fault) => {
            if let Err(failure) = faults::inject(cluster, fault, false).await {
                cluster.run.narrator.say("", &format!("skipped: {}", failure.message));
            }
            Ok(())
        }
        Command::Member(member) => members::change(cluster, member).await,
        Command::StopLoad => {
            cluster.backend.stop_load().await;
            Ok(())
        }
        Command::Measure(measure) => self::measure(cluster, measure).await,
        Command::Restart { flags } => restart(cluster, flags).await,
        Command::Operate(operate) => submit(cluster, operate).await,
        Command::Up { .. }
        | Command::Load(_)
        | Command::Wait(_)
        | Command::Expect(_)
        | Command::Violates(_)
        | Command::Down => Err(Failure::data(format!("`{command}` is only possible in a scenario"))),
    }
}

/// Starts clients, and returns without waiting for their end. The listener receives the counts of every second until
/// they have stopped.
///
/// # Errors
///
/// If clients are already working, or the run is ending.
pub fn start_load(
    cluster: &Cluster,
    load: &Load,
    listener: Option<UnboundedSender<Second>>,
) -> Result<(), Failure> {
    if cluster.run.is_ending() {
        return Err(Failure::data("the run is ending"));
    }
    cluster.run.workload.begin_load(listener)?;
    cluster.backend.start_load(load).inspect_err(|_| cluster.run.workload.end_load())
}

/// Starts a request whose outcome an expectation can check later.
async fn submit(cluster: &Cluster, operate: &Operate) -> Result<(), Failure> {
    let Operate { name, key, value, to } = operate;
    let to = match to {
        Some(target) => Some(faults::resolve(cluster, *target, faults::LEADS_WITHIN).await?),
        None => None,
    };
    let action = value.clone().map_or(Action::Get, Action::Put);
    cluster.backend.submit(name, Request::Operation { key: key.clone(), action, to })
}

/// Carries out a client's request, and waits for the response. Returns the response as `ctl` prints it.
///
/// # Errors
///
/// If the request failed, or its outcome is unknown.
pub async fn request(cluster: &Cluster, operate: &Operate) -> Result<String, Failure> {
    submit(cluster, operate).await?;
    let outcome = loop {
        match cluster.run.workload.outcome(&operate.name) {
            Some(outcome) => break outcome,
            None => cluster.backend.sleep(POLL).await,
        }
    };
    let failed = |message: &str| Failure { exit: exit::UNREACHABLE, message: message.to_string() };
    match outcome {
        Outcome::Read(Some(value)) => Ok(value),
        Outcome::Read(None) => Ok(format!("key `{}` does not exist", operate.key)),
        Outcome::Failed => {
            let reason = cluster.run.workload.reason(&operate.name).unwrap_or_default();
            Err(failed(&format!("the request had no effect: {reason}")))
        }
        Outcome::Unknown => Err(failed("no answer in time: the outcome is unknown")),
        Outcome::Done | Outcome::Swapped | Outcome::Unequal(_) => Ok("OK".to_string()),
    }
}

async fn measure(cluster: &Cluster, measure: &Measure) -> Result<(), Failure> {
    if cluster.run.workload.is_busy() {
        return Err(Failure::data(
            "other clients are working, and would falsify the result: `stop-load` first",
        ));
    }
    if let Some(why) = cluster.backend.cannot_measure() {
        cluster.run.narrator.say("", &format!("skipped: {why}"));
        return Ok(());
    }
    let (window, missing) = cluster.run.measuring().begin(measure);
    let sample = cluster.backend.measure(measure, window, missing).await?;
    cluster.run.narrator.say("clients", &sample.to_string());
    cluster.run.measuring().end(measure, sample);
    Ok(())
}

/// Restarts all servers with other flags.
///
/// Every server stops before the first one starts, so all running servers have the same settings. What is measured then
/// belongs to these settings alone. A rolling restart would be safe too, but a leader has no lease while its followers
/// promise nothing.
async fn restart(cluster: &Cluster, flags: &[String]) -> Result<(), Failure> {
    let _turn = cluster.turn.lock().await;
    let running = cluster.running();
    if running.is_empty() {
        return Err(Failure::data("no server is running: `start all` first"));
    }
    cluster.change_flags(flags)?;
    for server in &running {
        cluster.stop(*server).await?;
    }
    let flags: String = flags.iter().flat_map(|flag| [" ", flag]).collect();
    for server in &running {
        let moment = cluster.run.now();
        cluster.begin(*server)?;
        cluster.run.add_fault(moment, "start", Some(*server), &format!("start {server}{flags}"));
    }
    for server in &running {
        cluster.await_start(*server).await?;
    }
    cluster.await_leader(LEADS_WITHIN).await.map(|_| ())
}
