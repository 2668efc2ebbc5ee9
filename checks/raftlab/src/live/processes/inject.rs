//! Faults that are the same for all systems: signals, and changes to the logs of stopped servers.

use std::path::Path;

use raftlab_api::chaos::Damage;
use raftlab_common::Failure;
use raftlab_core::ServerId;

use super::system::System;
use super::udp::Udp;
use super::{Processes, disks};
use raftlab_runner::backend::{Lifecycle, Request, Workload};
use raftlab_scenario::{DataFault, Injection, Proposal};

/// Injects a fault, or removes all faults. Returns details for people, if there are any.
pub async fn inject<S: System>(
    processes: &Processes<S>,
    injection: Injection,
) -> Result<Option<String>, Failure> {
    match injection {
        Injection::Kill(server) => {
            let process = processes.process_of(server);
            let Some(process) = process.filter(|process| process.kill()) else {
                return Err(Failure::data(format!("{server} had ended by itself")));
            };
            // A stalled disk could keep the process from exiting, so release it before waiting.
            S::release(processes, server).await;
            process.ended().await;
        }
        Injection::MoveLog(name, to) => return move_log(processes, name, to.as_deref()),
        // The lab does not know the log format of other systems, so it flips a bit without parsing the file.
        Injection::Data(name, DataFault::Rot(Damage::Bit)) if S::NAME != Udp::NAME => {
            return flip_bit(processes, name).map(Some);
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

        // Only a running server can take back its writes.
        Injection::CutPower(server) if !processes.is_up(server) => {
            S::inject(processes, injection).await?;
            return Ok(Some(format!(
                "{server} was not running, so it loses no write"
            )));
        }

        // Each system has its own way to inject these.
        Injection::CutPower(_)
        | Injection::Pause(..)
        | Injection::Link(..)
        | Injection::Disk(..)
        | Injection::FailWrite(_)
        | Injection::ClockRate(..)
        | Injection::ClockJump(..)
        | Injection::Deliver(..)
        | Injection::Drop(..)
        | Injection::Timeout(_)
        | Injection::Heal => S::inject(processes, injection).await?,
    }
    Ok(None)
}

/// Moves the log of a stopped server to a healthy disk. Returns the new directory.
fn move_log<S: System>(
    processes: &Processes<S>,
    name: ServerId,
    to: Option<&Path>,
) -> Result<Option<String>, Failure> {
    let server = processes.server(name)?;
    let parent = to.unwrap_or(&server.data_dir);
    let moved = disks::move_log(&server.log_dir(S::LOG_DIR), parent)?;
    let text = moved.display().to_string();
    processes.update(name, |server| server.wal_dir = Some(moved));
    processes.nemesis.heal_disk(name);
    Ok(Some(text))
}

/// Flips a bit in the log of another system's server, and describes the place.
fn flip_bit<S: System>(processes: &Processes<S>, name: ServerId) -> Result<String, Failure> {
    let files = S::files(&processes.server(name)?);
    if let Some(log) = files.first()
        && let Some(place) = disks::flip_bit(log)?
    {
        return Ok(place);
    }
    Err(Failure::data(format!("{name} has no log yet")))
}
