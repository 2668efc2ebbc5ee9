//! The files of a run's directory. The supervisor writes them, and reports read them back, with the same types.
//!
//! | file | a line, or the document |
//! |---|---|
//! | `run.json` | [`RunDocument`] |
//! | `faults.jsonl` | [`FaultLine`] |
//! | `events.jsonl` | [`EventLine`](raftlab_observe::EventLine) |
//! | `samples.jsonl` | [`Sample`](raftlab_observe::Sample) |
//! | `load.jsonl` | [`Second`](raftlab_observe::Second) |
//! | `scenario.json` | [`ScenarioDocument`] |
//!
//! Fields keep their names, and new ones are optional, so that older directories can still be read.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use raftlab_units::Failure;
use raftlab_units::micros;
use serde::{Deserialize, Serialize};

use super::clock::Moment;
use crate::scenario::Fault;

/// File that exists if the recordings of a run were deleted. It has the reason.
pub const DELETED: &str = "deleted.txt";

/// Schema of `run.json`.
pub const SCHEMA: &str = "raftlab-run/1";

/// `run.json`: how the run was started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunDocument {
    /// Always [`SCHEMA`].
    pub schema: String,
    /// Environment of the servers: `sim` (a simulated world), `udp` (processes on this machine), or another system.
    #[serde(default)]
    pub on: String,
    /// Name and version of the system, if it is not raftlab. Its journals are the servers' logs, and cannot be replayed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system: Option<String>,
    /// Name of the scenario, if the run follows one.
    #[serde(default)]
    pub scenario: Option<String>,
    /// Text of the scenario.
    #[serde(default)]
    pub script: Option<String>,
    /// Command that repeats the run.
    pub command: String,
    /// Seed of the clients, and of a simulated world.
    pub seed: u64,
    /// Start of the run on the monotonic clock, in microseconds.
    pub started_at_us: u64,
    /// Start of the run in microseconds since 1970.
    pub started_unix_us: u64,
    /// End of the run on the monotonic clock, in microseconds. `None` until the run is shut down, and if it was
    /// aborted.
    #[serde(default)]
    pub ended_at_us: Option<u64>,
    /// Additional flags of every server at its first start, besides names and addresses.
    #[serde(default)]
    pub node_flags: Vec<String>,
    /// All servers that were ever part of the run.
    pub servers: Vec<ServerDocument>,
}

/// A server of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerDocument {
    /// Name of the server.
    pub server: String,
    /// Address for other servers.
    pub peer: SocketAddr,
    /// Address for clients.
    pub http: SocketAddr,
    /// Data directory.
    pub data_dir: PathBuf,
}

/// `scenario.json`: what a scenario expected, and what happened.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ScenarioDocument {
    /// Schema, `raftlab-lab/1`.
    pub schema: String,
    /// Name of the scenario.
    pub scenario: String,
    /// Backend that ran it.
    pub on: String,
    /// Seed of the run.
    pub seed: u64,
    /// Verdict of the run, `UNFINISHED` until it is judged.
    pub verdict: String,
    /// Exit code of `lab run`.
    pub exit: u8,
    /// Injected faults, and how often each fired.
    pub faults: Vec<FaultOutcome>,
    /// Outcomes of the expectations, in order. Only the last one can have failed.
    pub expectations: Vec<Outcome>,
    /// Step that could not be carried out, and the reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped: Option<Stopped>,
    /// Directory of the run.
    pub evidence: PathBuf,
}

/// An injected fault, and how often it fired.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FaultOutcome {
    /// The fault, as it was declared.
    pub name: String,
    /// Number of times.
    pub fired: u64,
}

/// The reason why a scenario ended early.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Stopped {
    /// Exit code.
    pub exit: u8,
    /// The step and its error.
    pub message: String,
}

/// The outcome of an expectation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// The expectation, as scenarios write it.
    pub text: String,
    /// True if the expectation was met before its timeout.
    pub holds: bool,
    /// Time until the expectation was true, or until its timeout, in milliseconds.
    pub after_ms: u64,
    /// State of the cluster, if the expectation failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<String>,
    /// Reason why the system under test never meets this expectation, if it is known to behave differently.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub differs: Option<String>,
}

/// A line of `faults.jsonl`: a fault, or another change made to the cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FaultLine {
    /// Time of the change.
    #[serde(flatten)]
    pub moment: Moment,
    /// Kind of change: `kill`, `crash` (a power cut), `start`, `stop`, `pause`, `link`, `disk`, `stall`, `clock`, `rot`,
    /// `fail-write`, `edit`, `heal`, `member`, `deliver`, `drop`, `timeout`. Or a failure of a server: `end` (its process
    /// ended by itself), `no-start`, `no-stop` (it had to be killed, or exited with an error).
    pub verb: String,
    /// The affected server. `None` if there are several, as for a partition, or if the change affects all, as `heal`
    /// does.
    #[serde(default)]
    pub server: Option<String>,
    /// The injected fault, with servers by name. `None` for other changes, and in older files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<Fault>,
    /// Description for people.
    pub text: String,
    /// End of a pause on the monotonic clock, in microseconds.
    #[serde(default)]
    pub until_us: Option<u64>,
    /// Number of the incarnation, from 1, if the server crashed or was killed. Its journal has no end then. `None` for
    /// other changes.
    #[serde(default)]
    pub incarnation: Option<u64>,
}

impl FaultLine {
    /// Creates the line of an injected fault. Its targets must be servers, not roles.
    pub fn new(moment: Moment, verb: &str, fault: Fault) -> FaultLine {
        let server = match &fault {
            Fault::Partition { .. } | Fault::Link { .. } => None,
            _ => fault.servers().first().map(ToString::to_string),
        };
        let until_us = match &fault {
            Fault::Pause { lasts, .. } => Some(moment.at_us.saturating_add(micros(*lasts))),
            _ => None,
        };
        let text = fault.to_string();
        FaultLine { moment, verb: verb.into(), server, fault: Some(fault), text, until_us, incarnation: None }
    }

    /// Returns the time of the change on the monotonic clock, in microseconds.
    pub fn at_us(&self) -> u64 {
        self.moment.at_us
    }

    /// Returns whether the fault names a server: as its target, as an end of a link, or on a side of a partition.
    pub fn names(&self, server: &str) -> bool {
        let fault = self.fault.as_ref().filter(|_| self.server.is_none());
        self.server.as_deref() == Some(server)
            || fault.is_some_and(|fault| fault.servers().iter().any(|named| named.to_string() == server))
    }
}

/// The files that grow during a run.
#[derive(Debug)]
pub struct RunFiles {
    dir: PathBuf,
    /// `faults.jsonl`.
    pub faults: Lines,
    /// `events.jsonl`.
    pub events: Lines,
    /// `samples.jsonl`.
    pub samples: Lines,
    /// `load.jsonl`.
    pub load: Lines,
}

/// A file of JSON lines. Each line is written at once, so that a crash loses none.
#[derive(Debug)]
pub struct Lines {
    path: PathBuf,
    state: Mutex<(File, Option<io::Error>)>,
}

impl RunFiles {
    /// Creates all files in an existing directory.
    ///
    /// # Errors
    ///
    /// Returns an error if a file cannot be created.
    pub fn create(dir: &Path) -> Result<RunFiles, Failure> {
        let lines = |name: &str| Lines::create(dir.join(name));
        Ok(RunFiles {
            dir: dir.to_path_buf(),
            faults: lines("faults.jsonl")?,
            events: lines("events.jsonl")?,
            samples: lines("samples.jsonl")?,
            load: lines("load.jsonl")?,
        })
    }

    /// Returns the run's directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Replaces a file atomically: a reader sees the old text or the new one.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be written.
    pub fn replace(&self, name: &str, text: &str) -> Result<(), Failure> {
        let (path, aside) = (self.dir.join(name), self.dir.join(format!(".{name}.tmp")));
        let written = fs::write(&aside, text).and_then(|()| fs::rename(&aside, &path));
        written.map_err(|error| Failure::at(&path, &error))
    }

    /// Replaces a file by a JSON document, atomically.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be written.
    pub fn replace_json(&self, name: &str, document: &impl Serialize) -> Result<(), Failure> {
        let json =
            serde_json::to_string_pretty(document).map_err(|error| Failure::internal(error.to_string()))?;
        self.replace(name, &(json + "\n"))
    }

    /// Checks that every line so far could be written.
    ///
    /// # Errors
    ///
    /// Returns an error that names the file, if a line could not be written.
    pub fn check(&self) -> Result<(), Failure> {
        [&self.faults, &self.events, &self.samples, &self.load].into_iter().try_for_each(Lines::check)
    }
}

impl Lines {
    /// Opens a file for appending, and creates it if necessary.
    fn create(path: PathBuf) -> Result<Lines, Failure> {
        let file = OpenOptions::new().create(true).append(true).open(&path);
        let file = file.map_err(|error| Failure::at(&path, &error))?;
        Ok(Lines { path, state: Mutex::new((file, None)) })
    }

    /// Appends a line. After the first error nothing more is written; [`RunFiles::check`] reports that error.
    pub fn add(&self, line: &impl Serialize) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.1.is_none() {
            let written = serde_json::to_vec(line).map_err(io::Error::other).and_then(|mut bytes| {
                bytes.push(b'\n');
                state.0.write_all(&bytes)
            });
            state.1 = written.err();
        }
    }

    fn check(&self) -> Result<(), Failure> {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.1.as_ref().map_or(Ok(()), |error| Err(Failure::at(&self.path, error)))
    }
}
