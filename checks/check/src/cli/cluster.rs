//! Flags that divide one search among several processes, on one machine or several.

use std::path::{Path, PathBuf};

use clap::Args;
use raftlab_explorer::Cluster;
use raftlab_units::Failure;

use super::flag;

/// Processes that share one search.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Several processes")]
pub struct ClusterArgs {
    /// Divide the search among several processes. FILE has one `host:port` per line. Start each process with the same
    /// check, bounds and file. Implies --fingerprints
    #[arg(long, value_name = "FILE", requires = "process", conflicts_with = "exact")]
    pub hosts: Option<PathBuf>,
    /// Position of this process in the list of --hosts, counted from 0
    #[arg(long, value_name = "I", requires = "hosts")]
    pub process: Option<usize>,
}

impl ClusterArgs {
    /// Returns the processes that share the search, or `None` if this process searches alone.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read, a line is not an address, or this process has no line.
    pub fn cluster(&self) -> Result<Option<Cluster>, Failure> {
        let (Some(file), Some(process)) = (&self.hosts, self.process) else { return Ok(None) };
        if cfg!(not(feature = "distributed")) {
            return Err(Failure::usage(
                "--hosts is not part of this build: build the program with `--features distributed`",
            ));
        }
        let hosts = hosts(file)?;
        if process >= hosts.len() {
            return Err(Failure::usage(format!(
                "--process {process}: {} lists only {} processes; use a number from 0 to {}",
                file.display(),
                hosts.len(),
                hosts.len().saturating_sub(1),
            )));
        }
        Ok(Some(Cluster::new(process, hosts)))
    }

    /// Returns the given flags as they are typed, each after a space.
    pub fn flags(&self) -> String {
        let hosts = self.hosts.as_ref().map(|file| file.display().to_string());
        flag("hosts", hosts) + &flag("process", self.process)
    }
}

/// Parses the addresses in a file. Empty lines and everything after `#` are ignored.
fn hosts(file: &Path) -> Result<Vec<String>, Failure> {
    let text = std::fs::read_to_string(file).map_err(|error| Failure::at(file, &error))?;
    let mut hosts: Vec<String> = Vec::new();
    for (at, line) in (1..).zip(text.lines()) {
        let host = line.split('#').next().unwrap_or_default().trim();
        let wrong = |why: &str| Failure::data(format!("{}:{at}: `{host}` {why}", file.display()));
        if host.is_empty() {
            continue;
        }
        let is_address = host.rsplit_once(':').is_some_and(|(name, port)| {
            !name.is_empty()
                && !name.contains(char::is_whitespace)
                && port.parse::<u16>().is_ok_and(|port| port > 0)
        });
        if !is_address {
            return Err(wrong("is not an address such as 10.0.0.1:7101"));
        }
        if hosts.iter().any(|other| other == host) {
            return Err(wrong("is listed twice, but each process needs its own address"));
        }
        hosts.push(host.to_string());
    }
    if hosts.is_empty() {
        return Err(Failure::data(format!(
            "{}: no process is listed; write one address per line, such as 10.0.0.1:7101",
            file.display()
        )));
    }
    Ok(hosts)
}
