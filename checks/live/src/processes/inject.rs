//! Faults that are the same for all systems: signals, and changes to the logs of stopped servers.

use raftlab_node::wal::Damage;
use raftlab_units::Failure;

use super::node::Node;
use super::system::System;
use super::{Processes, disks};
use raftlab_runner::backend::{Backend, Request};
use raftlab_scenario::{DataFault, Injection, Proposal};

/// Injects a fault, or removes all faults. Returns details for people, if there are any.
pub async fn inject<S: System>(
    processes: &Processes<S>,
    injection: Injection,
) -> Result<Option<String>, Failure> {
    match injection {
        Injection::Kill(server) => {
            let process = processes
                .process_of(server)
                .filter(|process| process.kill());
            let process =
                process.ok_or_else(|| Failure::data(format!("{server} had ended by itself")))?;
            S::release(processes, server).await;
            process.ended().await;
        }
        Injection::MoveLog(name, to) => {
            let server = processes.server(name)?;
            let moved =
                disks::move_log(&server.log_dir(S::LOG_DIR), &server.data_dir, to.as_deref())?;
            let text = moved.display().to_string();
            processes.update(name, |server| server.wal_dir = Some(moved));
            processes.nemesis.heal_disk(name);
            return Ok(to.is_none().then_some(text));
        }
        // Only raftlab's own log has a known format.
        Injection::Data(server, DataFault::Rot(Damage::Bit)) if S::NAME != Node::NAME => {
            let log = S::files(&processes.server(server)?).into_iter().next();
            let flipped = log.map(|log| disks::flip_bit(&log)).transpose()?.flatten();
            return flipped
                .map(Some)
                .ok_or_else(|| Failure::data(format!("{server} has no log yet")));
        }
        Injection::Data(name, fault) => {
            let server = processes.server(name)?;
            return disks::inject(fault, &server.data_dir, &server.log_dir(S::LOG_DIR));
        }
        Injection::Propose(proposal) => {
            if let Proposal::Add(server) = proposal {
                processes.start(server)?;
            }
            processes.submit(&proposal.to_string(), Request::Change(proposal))?;
        }
        other => S::inject(processes, other).await?,
    }
    Ok(None)
}
