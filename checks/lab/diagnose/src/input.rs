//! The input of a diagnosis, and its sources: recorded monitoring, files, running servers, and Prometheus.

mod etcd_log;
mod files;
mod gauges;
mod identify;
pub mod live;
mod prometheus;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use fs_err as fs;
use raftlab_common::{Failure, micros};
use raftlab_monitoring::metrics::Page;
use raftlab_monitoring::{EventLine, Monitoring, Role, Sample, Second, System};

use self::etcd_log::Mismatch;
use self::files::{SAVE, files_in};
use self::live::checks::Checks;
use self::live::credentials::Options;
use crate::members::Member;
use crate::table::CauseName;

/// Name of a file that holds a [`Monitoring`] as JSON.
pub const MONITORING: &str = "monitoring.json";

/// Maximum number of servers with metrics. The time of a diagnosis grows with its square.
const SERVERS_MAX: usize = 64;

/// Metrics and events of a cluster, and the results of its own checks.
#[derive(Default)]
pub struct Input {
    pub(crate) samples: Vec<Sample>,
    pub(crate) role_changes: Vec<RoleChange>,
    pub(crate) load: Vec<Second>,
    /// True if monitoring recorded the samples with their status, on a clock of its own.
    pub(crate) is_recorded: bool,
    /// Results of the checks of running servers. `None` if none was asked.
    pub(crate) checks: Option<Checks>,
    /// The members of the running cluster, and after them the other servers that the user named.
    pub(crate) members: Vec<Member>,
    /// Names of the members that were removed while the servers were watched.
    pub(crate) removed: Vec<String>,
    pub(crate) findings: Vec<Finding>,
    pub(crate) warnings: Vec<Warning>,
    pub(crate) system: Option<System>,
    pub(crate) terms: Terms,
    /// Descriptions of the sources that were read.
    pub(crate) read: Vec<String>,
    /// Sources that were missing, and how they would help.
    pub(crate) missing: Vec<String>,
    /// Number of files with metrics.
    pages: usize,
    /// Number of files with a log of etcd.
    pub(crate) logs: usize,
    /// Times at which those logs show a message about a vote from another member, in microseconds.
    pub(crate) votes_us: Vec<u64>,
    mismatches: Vec<Mismatch>,
    /// For each server, the time of its latest page and the metrics on it that are beyond their limits.
    gauges: BTreeMap<String, (u64, Vec<Finding>)>,
    /// Names of servers, by their IDs.
    names: BTreeMap<String, String>,
}

/// Evidence for a cause in a server's present state: a metric, an alarm, the list of members.
#[derive(Clone, Debug)]
pub struct Finding {
    pub cause: CauseName,
    /// Empty if it is about the whole cluster.
    pub server: String,
    pub weight: i32,
    pub text: String,
    /// True if it covers the whole life of the process. Two pages say more than that, by their difference.
    pub is_cumulative: bool,
}

/// A fault that is near, such as a quota that is nearly used up.
#[derive(Clone, Debug)]
pub struct Warning {
    /// Empty if it is about no single server.
    pub server: String,
    pub text: String,
}

/// A change of a server's role or term, from its events.
#[derive(Clone, Debug)]
pub struct RoleChange {
    pub at_us: u64,
    pub server: String,
    pub role: Role,
    pub term: u64,
    /// True if the server starts an election because its leader asked it to.
    pub is_transfer: bool,
}

/// The source of the terms in the samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Terms {
    /// The servers report them.
    #[default]
    Reported,
    /// etcd's log has them.
    Logged,
    /// No source has them. Each new leadership gets the next number as its term.
    Counted,
}

impl Input {
    /// Creates the input from a recording. Of the recorded events, only changes of role are read, so events about
    /// injected faults cannot influence the diagnosis.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no sample, or if one is incomplete.
    pub fn recorded(monitoring: Monitoring) -> Result<Input, Failure> {
        let Monitoring {
            samples,
            events,
            load,
        } = monitoring;
        let is_incomplete =
            |sample: &Sample| sample.reachable && (sample.role.is_none() || sample.term.is_none());
        if samples.is_empty() || samples.iter().any(is_incomplete) {
            return Err(Failure::data(
                "no server was scraped, or a sample lacks its role or term",
            ));
        }

        let role_change = |line: &EventLine| {
            Some(RoleChange {
                at_us: line.at_us,
                server: line.event.server.clone(),
                role: line.role()?,
                term: line.event.term,
                is_transfer: line.is_transfer(),
            })
        };
        let description = format!("{} samples, {} seconds of load", samples.len(), load.len());
        Ok(Input {
            samples,
            role_changes: events.iter().filter_map(role_change).collect(),
            load,
            read: vec![description],
            is_recorded: true,
            ..Input::default()
        })
    }

    /// Reads the recording in a directory.
    fn read_recording(dir: &Path) -> Result<Input, Failure> {
        let file = dir.join(MONITORING);
        let damaged = |error| Failure::data(format!("{}: {error}", file.display()));
        let monitoring = serde_json::from_slice(&fs::read(&file)?).map_err(damaged)?;
        Input::recorded(monitoring)
    }

    /// Reads files, directories, standard input as `-`, Prometheus servers, and running servers as `host:port` or URL.
    /// Without a source, it reads the servers that the variables in `options` name. A directory with the file
    /// [`MONITORING`] is a recording, and must be the only source. `progress` gets a line before a long wait.
    ///
    /// # Errors
    ///
    /// Returns an error if a source is unknown, if no server answers, or if no file has metrics. Other files that have none are
    /// listed as missing.
    pub fn gather(
        sources: &[String],
        options: &Options,
        progress: impl Fn(&str),
    ) -> Result<Input, Failure> {
        let sources = if sources.is_empty() {
            options.addresses()?
        } else {
            sources.to_vec()
        };
        if let [source] = sources.as_slice()
            && Path::new(source).join(MONITORING).is_file()
        {
            return Input::read_recording(Path::new(source));
        }
        let Sources { files, addresses } = Sources::classify(&sources)?;

        let mut input = Input::default();
        input.watch(&addresses, options, progress)?;
        if !files.is_empty() {
            input.add_files(&files)?;
        }
        Ok(input)
    }

    /// Adds files with metrics. Empty and unreadable files are noted as missing data.
    fn add_files(&mut self, files: &[PathBuf]) -> Result<(), Failure> {
        let mut empty = Vec::new();
        let mut failures = Vec::new();
        for file in files {
            match self.add_file(file) {
                Ok(has_content) => {
                    if !has_content {
                        empty.push(file.display());
                    }
                }
                Err(failure) => failures.push(failure),
            }
        }
        if self.servers().len() > SERVERS_MAX {
            return Err(Failure::data(format!(
                "more than {SERVERS_MAX} servers: pass those of one cluster"
            )));
        }

        // Empty and unreadable files are an error only if there is nothing else.
        let emptiness = match empty.as_slice() {
            [] => "no page has an answer of a server".to_string(),
            [file] => format!("{file}: empty"),
            [first, others @ ..] => format!("{first} and {} more: empty", others.len()),
        };
        if self.gauges.is_empty() {
            if !failures.is_empty() {
                return Err(failures.remove(0));
            }
            if self.logs > 0 {
                return Err(Failure::data(format!(
                    "a log alone is not enough, because the diagnosis reads metrics. Pass the address of a \
                     server, or save its metrics with: {SAVE}"
                )));
            }
            return Err(Failure::data(format!(
                "{emptiness}, so there is nothing to diagnose. That does not mean that a server is \
                 down: it may want TLS. Pass its address instead, or see the error \
                 with: {SAVE}"
            )));
        }

        if !empty.is_empty() {
            self.missing
                .push(format!("{emptiness}, which says nothing about a server"));
        }
        self.missing
            .extend(failures.into_iter().map(|failure| failure.message));
        if self.pages > 0 {
            self.read
                .push(format!("files with metrics: {}", self.pages));
        }
        if self.logs > 0 {
            self.read.push(format!("logs of etcd: {}", self.logs));
        }
        Ok(())
    }

    /// Returns whether a running server has listed the members of its cluster.
    pub(crate) fn has_member_list(&self) -> bool {
        self.checks
            .as_ref()
            .is_some_and(|checks| checks.has_members)
    }

    /// Returns the servers' names, in the order of their numbers.
    pub(crate) fn servers(&self) -> Vec<String> {
        let mut names: Vec<&String> = self.samples.iter().map(|sample| &sample.server).collect();
        names.sort_by_key(|name| (name.len(), *name));
        names.dedup();
        names.into_iter().cloned().collect()
    }
}

/// The sources that the user named, by kind.
struct Sources {
    files: Vec<PathBuf>,
    /// Addresses of running servers, and of Prometheus.
    addresses: Vec<String>,
}

impl Sources {
    fn classify(sources: &[String]) -> Result<Sources, Failure> {
        let mut files = Vec::new();
        let mut addresses = Vec::new();
        for source in sources {
            let path = Path::new(source);
            if path.is_dir() {
                files.extend(files_in(path)?);
            } else if path.exists() || source == "-" {
                files.push(path.to_path_buf());
            } else if source.contains("/api/") {
                // A query for Prometheus may contain commas, so it is not split.
                addresses.push(source.clone());
            } else if source.contains(':') {
                let list = source.split(',').filter(|address| !address.is_empty());
                addresses.extend(list.map(str::to_string));
            } else {
                return Err(Failure::data(format!(
                    "{source}: not a directory, a file or a server: a server needs its port, as \
                     in 10.0.0.1:2379"
                )));
            }
        }

        Ok(Sources { files, addresses })
    }
}

/// Returns the system that a page of metrics is from, if it is a supported one. The runs of hashicorp/raft are diagnosed
/// only from their recordings, because its metrics lack the role and the term.
fn system_of(page: &Page<'_>) -> Option<System> {
    let (system, _) = System::recognize(page.clone())?;
    (system != System::Hashicorp).then_some(system)
}

fn unix_us(time: SystemTime) -> u64 {
    micros(time.duration_since(UNIX_EPOCH).unwrap_or_default())
}
