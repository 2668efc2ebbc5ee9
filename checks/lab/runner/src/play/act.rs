//! Carries out a command of a scenario, or of a person, on a running cluster.

use std::time::Duration;

use raftlab_api::Consistency;
use raftlab_common::Failure;
use raftlab_scenario::{Command, Operate};

use super::{measure, members};
use crate::backend::{Answer, Request, StopMode};
use crate::cluster::faults::{self, Insistence};
use crate::cluster::{Cluster, ELECTED_WITHIN};
use crate::record::{ChangeKind, Fact};

/// Interval at which the answer to a request is polled.
const POLL: Duration = Duration::from_millis(2);

/// Carries out a command, and returns when it is done. A load and a request are only started.
///
/// # Errors
///
/// If that is not possible. The cluster continues.
pub async fn carry_out(cluster: &Cluster, command: &Command) -> Result<(), Failure> {
    if cluster.run.is_ending() {
        return Err(Failure::data("the run is ending"));
    }
    let began_us = cluster.run.now();
    let result = dispatch(cluster, command).await;
    result.map_err(|failure| cluster.run.doubted(began_us, failure))
}

async fn dispatch(cluster: &Cluster, command: &Command) -> Result<(), Failure> {
    match command {
        Command::Fault(fault) => faults::inject(cluster, fault, Insistence::Required).await?,
        Command::Try(fault) => {
            if let Err(failure) = faults::inject(cluster, fault, Insistence::BestEffort).await {
                cluster.run.add(Fact::Note(format!("skipped: {failure}")));
            }
        }
        Command::Member(member) => members::change(cluster, member).await?,
        Command::Load(load) => cluster.start_load(load, Box::new(|_| {}))?,
        Command::StopLoad => cluster.backend.stop_load().await,
        Command::Wait(time) => cluster.backend.sleep(*time).await,
        Command::Measure(measure) => measure::measure(cluster, measure).await?,
        Command::Restart { flags } => restart(cluster, flags).await?,
        Command::Operate(operate) => submit(cluster, operate).await?,
        Command::Up { .. }
        | Command::Seed(_)
        | Command::Phase(_)
        | Command::Expect(_)
        | Command::Violates(_)
        | Command::Down => {
            return Err(Failure::data(format!(
                "`{command}` is only possible in a scenario"
            )));
        }
    }
    Ok(())
}

/// Starts a request whose outcome an expectation can check later.
async fn submit(cluster: &Cluster, operate: &Operate) -> Result<(), Failure> {
    let Operate {
        name,
        key,
        action,
        consistency,
        to,
    } = operate;
    let to = match to {
        Some(target) => Some(faults::resolve(cluster, *target, faults::LEADS_WITHIN).await?),
        None => None,
    };
    let request = Request::Operation {
        key: key.clone(),
        action: action.clone(),
        consistency: *consistency,
        to,
    };

    // The request is a step of a held server, which must have ended before the next one.
    let is_step = cluster.run.record().is_held() && *consistency != Consistency::Stale;
    let Some(server) = to.filter(|_| is_step) else {
        return cluster.backend.submit(name, request);
    };
    let handled = cluster.held().settled(server).await?.requests;
    cluster.backend.submit(name, request)?;
    cluster.held().await_request(server, handled).await
}

/// Waits for the answer to the latest request with this name.
pub async fn await_answer(cluster: &Cluster, name: &str) -> Answer {
    loop {
        match cluster.run.answer(name) {
            Some(answer) => return answer,
            None => cluster.backend.sleep(POLL).await,
        }
    }
}

/// Restarts all servers with other flags.
///
/// Every server stops before the first one starts, so all running servers have the same settings, and a measurement
/// shows the effect of these settings alone. A rolling restart would be safe too, but during it a leader would have no
/// lease as long as its followers run with flags that promise none.
async fn restart(cluster: &Cluster, flags: &[String]) -> Result<(), Failure> {
    let _turn = cluster.backend.take_turn().await;
    let running = cluster.running();
    if running.is_empty() {
        return Err(Failure::data("no server is running: `start all` first"));
    }
    cluster.change_flags(flags)?;

    for server in &running {
        cluster.stop(*server, StopMode::AtOnce).await?;
    }

    for server in &running {
        let at_us = cluster.run.now();
        cluster.begin(*server)?;
        cluster
            .run
            .add_change(at_us, *server, ChangeKind::Started(flags.to_vec()));
    }
    for server in &running {
        cluster.await_start(*server).await?;
    }
    cluster.await_leader(ELECTED_WITHIN).await?;
    Ok(())
}
