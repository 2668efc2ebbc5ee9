//! hashicorp/raft, the library of Consul, Nomad and Vault: a small key-value server of this project, written in Go.
//!
//! Its API is that of raftlab's own servers, so it needs no client of its own.

mod build;
mod log;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use fs_err as fs;
use raftlab_client::client::{Client, Options};
use raftlab_common::{Failure, duration};
use raftlab_core::ServerId;

use self::log::LogReader;
use super::etcd::{last_value, not_applicable, pairs};
use super::system::System;
use super::{ManagedServer, Processes, follow, nemesis, parent_death, udp};
use crate::live::directory::{JOURNALS, disk_logs};
use raftlab_runner::Journals;
use raftlab_runner::backend::Answer;
use raftlab_runner::record::Fact;
use raftlab_scenario::{Expected, Proposal, Scenario};

/// Flag with the path of the server's executable. It is not passed on to the server.
pub const PROGRAM: &str = "--hashicorp";

/// The executable of the Go server, and what its servers have reported.
#[derive(Debug)]
pub struct Hashicorp {
    program: String,
    version: String,
}

impl System for Hashicorp {
    type Client = Client;

    const NAME: &'static str = "hashicorp";

    const LOG_DIR: &'static str = "";

    /// Finds the program that the flags choose. By default, builds it, unless it was built before.
    fn new(flags: &[String]) -> Result<Hashicorp, Failure> {
        let program = match last_value(flags, PROGRAM) {
            Some(path) => path.to_string(),
            None => build::build()?.display().to_string(),
        };

        let output = Command::new(&program).arg("--version").output();
        let output =
            output.map_err(|error| Failure::data(format!("cannot run {program}: {error}")))?;
        let version = String::from_utf8_lossy(&output.stdout).trim().to_string();
        if !version.starts_with("hashicorp/raft") {
            return Err(Failure::data(format!(
                "{program} is not the lab's server on hashicorp/raft"
            )));
        }
        Ok(Hashicorp { program, version })
    }

    fn why_unsupported(scenario: &Scenario, flags: &[String]) -> Option<String> {
        nemesis::why_unsupported(scenario, "hashicorp/raft")
            .or_else(|| Some(translate(flags).err()?.message))
    }

    fn version(&self) -> Option<String> {
        Some(self.version.clone())
    }

    fn explain(processes: &Processes<Hashicorp>, expected: &Expected) -> Option<String> {
        let depends_on_leader = matches!(
            expected,
            Expected::LeaderChanges(_) | Expected::Elections(_) | Expected::RequestSucceeds
        );
        let leader = processes.last_leader()?;
        if !depends_on_leader || !processes.nemesis.is_disk_slow(leader) {
            return None;
        }
        Some(format!(
            "{leader} stays leader, because heartbeats of hashicorp/raft do not wait for the disk, but commits do \
             (hashicorp/raft#503)"
        ))
    }

    fn arguments(
        processes: &Processes<Hashicorp>,
        name: ServerId,
        server: &ManagedServer,
    ) -> Result<Vec<String>, Failure> {
        let run = &processes.run;
        let servers = processes.servers();
        let voters = servers
            .iter()
            .filter(|(other, _)| server.is_initial_voter && server.initial_cluster.contains(other));
        let voters: Vec<_> = voters
            .map(|(name, server)| format!("{name}={}", server.peer))
            .collect();

        let mut arguments = parent_death::arguments(&processes.system.program);
        let mut flag = |flag: &str, value: &dyn std::fmt::Display| {
            arguments.push(format!("--{flag}={value}"));
        };
        flag("name", &name);
        flag("data-dir", &server.log_dir(Hashicorp::LOG_DIR).display());
        flag("listen-peer", &server.listens);
        flag("advertise-peer", &server.peer);
        flag("dial-from", &nemesis::source(name));
        flag("listen-http", &server.http);
        flag("initial-cluster", &voters.join(","));
        if run.setup.is_recorded {
            let journals = processes.dir.join(JOURNALS);
            fs::create_dir_all(&journals)?;
            flag("journal", &journals.join(format!("{name}.jsonl")).display());
        }

        arguments.extend(translate(&processes.flags.lock())?.arguments);
        Ok(arguments)
    }

    fn files(server: &ManagedServer) -> Vec<PathBuf> {
        vec![server.log_dir(Hashicorp::LOG_DIR).join("raft.db")]
    }

    fn check_flags(processes: &Processes<Hashicorp>, flags: &[String]) -> Result<(), Failure> {
        for note in translate(flags)?.notes {
            processes.run.add(Fact::Note(format!("· {note}")));
        }
        Ok(())
    }

    async fn follow(processes: Processes<Hashicorp>, name: ServerId) {
        let mut reader = LogReader::new(name);
        follow::read_log(&processes, name, |line| reader.read(line)).await;
    }

    fn journals(processes: &Processes<Hashicorp>) -> Result<Journals, Failure> {
        disk_logs(&processes.dir.join(JOURNALS)).map(Journals::Disks)
    }

    fn client(endpoints: &[SocketAddr], options: Options) -> Result<Client, Failure> {
        Client::new(endpoints, options).map_err(|error| Failure::internal(error.to_string()))
    }

    async fn read(
        processes: &Processes<Hashicorp>,
        name: ServerId,
        key: &str,
    ) -> Option<Option<String>> {
        udp::read(processes, name, key).await
    }

    async fn change(processes: &Processes<Hashicorp>, proposal: Proposal) -> Answer {
        udp::change(processes, proposal).await
    }
}

/// The flags of `raftlab-server` in the terms of the Go server.
struct Translation {
    arguments: Vec<String>,
    /// A note about each flag whose effect on hashicorp/raft differs in a detail.
    notes: Vec<String>,
}

/// Translates the flags of `raftlab-server` for the Go server. A flag that has no counterpart there is an error.
fn translate(flags: &[String]) -> Result<Translation, Failure> {
    let mut arguments = Vec::new();
    let mut notes = Vec::new();
    for (flag, value) in pairs(flags) {
        let refuse = |why: &str| {
            Err(Failure::usage(not_applicable(
                flag,
                value,
                "hashicorp/raft",
                why,
            )))
        };
        match (flag, value) {
            // A program that the user has chosen refuses this by itself if its library is too old.
            ("--pre-vote", "true") if last_value(flags, PROGRAM).is_none() && !build::has_pre_vote() => {
                return refuse("Debian's version has no pre-vote");
            }
            // `PROGRAM` only chooses the executable. The others ask for what the Go server does anyway.
            ("--heartbeat-interval", _) if is_own_heartbeat(value, flags) => {}
            (PROGRAM, _)
            | ("--check-quorum", "true")
            | ("--read-mode", "index")
            | ("--fsync", "always") => {}
            // The Go server has these flags under the same names.
            (
                "--election-timeout"
                | "--pre-vote"
                | "--fast-heartbeats"
                | "--snapshot-threshold"
                | "--trailing-logs"
                | "--snapshot-interval",
                _,
            ) => {
                arguments.push(format!("{flag}={value}"));
            }
            // hashicorp/raft has two settings here: the number of entries between snapshots, and the number that stay
            // in the log after a snapshot.
            ("--snapshot-count", _) => {
                arguments.push(format!("--snapshot-threshold={value}"));
                arguments.push(format!("--trailing-logs={value}"));
            }
            ("--disk-io", "inline") => notes.push(format!(
                "{flag} {value} is different on hashicorp/raft: a leader writes before it sends entries, but heartbeats \
                 never wait"
            )),
            ("--disk-io", _) => return refuse("its servers always wait for their disks"),
            ("--heartbeat-interval", _) => {
                return refuse("a leader sends heartbeats after 10 to 20 % of the election timeout");
            }
            ("--check-quorum", _) => return refuse("a leader always steps down if it hears from no majority"),
            ("--read-mode" | "--max-clock-drift", _) => return refuse("its reads always ask a majority"),
            ("--message-entries", _) => return refuse("a message has up to 64 entries"),
            _ => {
                let message = format!("`{flag}` does not exist on hashicorp/raft");
                return Err(Failure::usage(message));
            }
        }
    }
    Ok(Translation { arguments, notes })
}

/// Returns whether hashicorp/raft sends heartbeats at this interval, which follows from the election timeout in `flags`.
fn is_own_heartbeat(interval: &str, flags: &[String]) -> bool {
    let timeout = duration(last_value(flags, "--election-timeout").unwrap_or("1s"));
    match (duration(interval), timeout) {
        (Ok(interval), Ok(timeout)) => (timeout / 10..=timeout / 5).contains(&interval),
        _ => false,
    }
}
