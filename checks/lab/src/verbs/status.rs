//! The status of a run, for `lab chaos status`.

use std::fmt::Write as _;

use raftlab_check::console::fit;
use raftlab_node::chaos::FaultCount;

use super::control::{RunStatus, ServerStatus};
use crate::cluster::Cluster;

/// Asks all servers for their status.
pub async fn of(cluster: &Cluster) -> RunStatus {
    let (view, run) = (cluster.look().await, &cluster.run);
    let mut servers = Vec::new();
    for name in run.servers() {
        cluster.backend.read_metrics(name).await;
        let status = view.0.get(&name);
        let role = match status {
            None => "down".to_string(),
            Some(None) => "does not answer".to_string(),
            Some(Some(status)) => format!("{} in term {}", status.role, status.term),
        };
        let process = cluster.backend.process(name).await;
        servers.push(ServerStatus {
            server: name.to_string(),
            http: cluster.backend.describe(name).http,
            pid: process.pid,
            role,
            commit: status.and_then(|status| status.as_ref()).map(|status| status.commit),
            faults: process.faults,
            fired: run.fault_counts().counts().remove(&name.to_string()).unwrap_or_default(),
        });
    }
    let declared = run.fault_counts().declared();
    RunStatus { dir: run.dir().to_path_buf(), servers, done: run.workload.done(), declared }
}

/// Formats a status for people.
pub fn text(status: &RunStatus) -> String {
    let RunStatus { dir, servers, done, declared } = status;
    let mut text = format!("run  {}\n", dir.display());
    for server in servers {
        let ServerStatus { server, http, pid, role, commit, faults, fired } = server;
        let pid = pid.map_or("-".to_string(), |pid| pid.to_string());
        let commit = commit.map_or("-".to_string(), |commit| commit.to_string());
        // Writing to a string never fails.
        let _ = writeln!(text, "  {server:3} {role:24} commit {commit:6} pid {pid:7}  http://{http}");
        for fault in faults {
            let _ = writeln!(text, "         {fault}");
        }
        let fired: Vec<_> =
            fired.iter().map(|FaultCount { fault, fired }| format!("{fault} {fired}")).collect();
        if !fired.is_empty() {
            let _ = writeln!(text, "         faults so far: {}", fired.join(", "));
        }
    }
    for FaultCount { fault, fired } in declared {
        let _ = writeln!(text, "  injected: {fault}: took effect {fired} times");
    }
    let _ = writeln!(text, "clients: {done} successful operations");
    fit(&text)
}
