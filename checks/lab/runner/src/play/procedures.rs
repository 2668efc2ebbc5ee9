//! Procedures of an operator. The backend does the work on disks and flags; this module stops servers and keeps the record.

use std::time::Duration;

use raftlab_common::Failure;
use raftlab_scenario::Procedure;

use crate::backend::StopMode;
use crate::cluster::Cluster;
use crate::record::{Change, ChangeKind, Fact};

/// Pause before and after a new cluster begins, so that the time of each fact tells which cluster it belongs to.
const GAP: Duration = Duration::from_millis(1);

/// Returns the message that real servers refuse a procedure.
pub fn only_simulated(procedure: &Procedure) -> String {
    format!(
        "`{procedure}` is not applicable to real processes, because only the simulator has an operator's procedures"
    )
}

/// Carries out a procedure.
///
/// # Errors
///
/// If the backend has no procedures, or this one is not possible now.
pub async fn carry_out(cluster: &Cluster, procedure: &Procedure) -> Result<(), Failure> {
    let Cluster { run, backend, .. } = cluster;
    let operator = backend
        .operator()
        .ok_or_else(|| Failure::usage(only_simulated(procedure)))?;
    let founders = procedure.founders();

    // A move stops the servers that move, and a new cluster stops all of the old one.
    let mut to_stop = cluster.running();
    if let Procedure::Relocate(servers) = procedure {
        to_stop.retain(|server| servers.contains(server));
    } else if founders.is_none() {
        to_stop.clear();
    }
    for server in to_stop {
        cluster.stop(server, StopMode::AtOnce).await?;
    }
    if founders.is_some() {
        backend.sleep(GAP).await;
    }

    operator.carry_out(procedure)?;
    let kind = ChangeKind::Procedure(procedure.clone());
    run.add(Fact::Change(Change {
        at_us: run.now(),
        server: None,
        kind,
        crashed: None,
    }));

    if let Some(founders) = founders {
        for server in run.servers() {
            run.remove_server(server);
        }
        for server in founders {
            run.add(Fact::Server(*server, None));
        }
        backend.sleep(GAP).await;
    }
    Ok(())
}
