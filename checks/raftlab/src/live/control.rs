//! The control port, through which other commands reach a running cluster.
//!
//! Its address and its secret are in a private file of the run's directory, which the run keeps locked. The live page never
//! gets that secret.
//!
//! The port speaks HTTP, and has one request: `POST /command`, with the secret as a bearer token. Its body is a JSON
//! string: one line of a [scenario](raftlab_scenario), or [`STATUS`]. The response is a stream of server-sent events,
//! each of which is a [`Reply`]. A load has a reply for each second, and any other command has only one.

mod server;

use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use raftlab_api::chaos::FaultCount;
use raftlab_client::client::{Events, HttpRequest, ServerHandle};
use raftlab_common::{Failure, exit, os};
use raftlab_core::ServerId;
use raftlab_runner::monitoring::Second;
use raftlab_terminal::rundir::follow_latest;
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};

pub use self::server::{ControlContext, serve};
use crate::live::directory::{PAGE, entries};
use crate::live::secret;
use raftlab_runner::{Report, Verdict};
use raftlab_scenario::Command;

/// Name of the file with the address and the secret, in the run's directory.
pub const FILE: &str = "control.json";

/// The request for the status: the only one that is not a line of a scenario.
pub const STATUS: &str = "status";

/// Path of the port's only request.
const PATH: &str = "/command";

/// Time within which a run must accept a command. Carrying it out may take longer.
const ACCEPTS_WITHIN: Duration = Duration::from_secs(90);

/// Contents of the [`FILE`].
#[derive(Debug, Serialize, Deserialize)]
struct Access {
    address: SocketAddr,
    secret: String,
}

/// The control port of a run.
#[derive(Debug)]
pub struct Port {
    listener: TcpListener,
    secret: String,
    _locked_file: File,
}

/// A reply of the run to a request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reply {
    /// The command was carried out.
    Done {
        /// Command, with servers in place of `leader` and `follower`.
        command: Command,
        /// Server that `leader` stood for, if the command had that word.
        leader: Option<ServerId>,
    },
    /// Response to `put` or `get`.
    Response(String),
    /// Results of a load's clients in one second.
    Second(Second),
    /// Results of all seconds of a load, which has ended.
    Total(Second),
    /// Status of the cluster.
    Status(Box<RunStatus>),
    /// The command failed, at least in part.
    Refused {
        /// Exit code.
        exit: u8,
        /// Reason, and what to do instead.
        message: String,
    },
    /// Result of the run, which has ended.
    Ended(Ended),
}

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ended {
    /// Exit code.
    pub exit: u8,
    /// Verdict.
    pub verdict: Verdict,
    /// Explanation of the verdict, in one sentence.
    pub message: String,
    /// Sentences of the [closing summary](Report::closing_summary).
    pub results: Vec<String>,
    /// The whole result in one sentence.
    pub sentence: String,
    /// Path of the report.
    pub report: PathBuf,
}

impl Ended {
    /// Returns the result of the run in a directory: its report, or why it failed before it was judged.
    pub fn new(result: Result<&Report, &Failure>, dir: &Path) -> Ended {
        match result {
            Ok(report) => Ended {
                exit: report.verdict.verdict.exit(),
                verdict: report.verdict.verdict,
                message: report.verdict.summary(),
                results: report.closing_summary(),
                sentence: report.closing_sentence(),
                report: dir.join(PAGE),
            },
            Err(Failure { exit, message }) => Ended {
                exit: *exit,
                verdict: Verdict::Error,
                message: message.clone(),
                results: Vec::new(),
                sentence: format!("The run has failed: {message}."),
                report: dir.into(),
            },
        }
    }

    /// Returns the verdict, its explanation and the exit code in one line.
    pub fn line(&self) -> String {
        self.verdict.line(&self.message, self.exit)
    }
}

/// Status of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunStatus {
    /// Directory of the run.
    pub dir: PathBuf,
    /// Status of each server.
    pub servers: Vec<ServerStatus>,
    /// Number of the clients' successful operations so far.
    pub done: u64,
    /// Faults that commands have injected, each with the number of times that it took effect.
    pub declared: Vec<FaultCount>,
}

/// Status of a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerStatus {
    /// Name of the server.
    pub server: String,
    /// Address for clients.
    pub http: SocketAddr,
    /// Process id, if the server is running.
    pub pid: Option<u32>,
    /// Role and term, or why they are unknown.
    pub role: String,
    /// commitIndex of the server. `None` if it does not answer.
    pub commit: Option<u64>,
    /// Descriptions of the faults in force.
    pub faults: Vec<String>,
}

/// A client for the control port of a running cluster.
#[derive(Debug)]
pub struct Connection {
    /// Directory of the run.
    pub dir: PathBuf,
    access: Access,
}

/// The replies to one command. If this value is dropped, a load that the command has started is stopped.
#[derive(Debug)]
pub struct Replies {
    events: Events<Reply>,
    runtime: Runtime,
}

impl Connection {
    /// Connects to the cluster that runs in `dir`, or by default to the newest running one in `runs`.
    ///
    /// # Errors
    ///
    /// If no cluster is running there (exit code 69).
    pub fn open(dir: Option<&Path>) -> Result<Connection, Failure> {
        let Some(dir) = dir else {
            return Connection::to_newest_run();
        };
        Connection::to_run(dir).map_err(|error| {
            let why = match error.kind() {
                ErrorKind::NotFound => "it is not the directory of a run".to_string(),
                ErrorKind::ConnectionRefused => "its run has ended".to_string(),
                _ => error.to_string(),
            };
            unreachable(format!("no cluster is running in {}: {why}", dir.display()))
        })
    }

    fn to_run(dir: &Path) -> io::Result<Connection> {
        // A run that was killed leaves its file behind, and another program may have its port by now.
        let file = File::open(follow_latest(dir.join(FILE)))?;
        if file.try_lock().is_ok() {
            return Err(ErrorKind::ConnectionRefused.into());
        }

        Ok(Connection {
            dir: dir.into(),
            access: serde_json::from_reader(BufReader::new(file))?,
        })
    }

    fn to_newest_run() -> Result<Connection, Failure> {
        let mut runs: Vec<_> = entries(Path::new("runs"))
            .map(|entry| entry.path())
            .collect();
        // Names start with a timestamp, so this sorts by age. `latest` sorts last, but may not be running.
        runs.sort();
        for dir in runs.iter().rev() {
            if let Ok(connection) = Connection::to_run(dir) {
                return Ok(connection);
            }
        }
        Err(unreachable(
            "no cluster is running in ./runs: start one with `raftlab up`, or give its directory with --dir",
        ))
    }

    /// Sends a command, and returns as soon as the run has accepted it.
    ///
    /// # Errors
    ///
    /// If the run has ended, or does not respond.
    pub fn send(&self, line: &str) -> Result<Replies, Failure> {
        let Access { address, secret } = &self.access;
        let request = HttpRequest::post(PATH, &line).with_token(secret);
        let port = ServerHandle::new(*address, ACCEPTS_WITHIN);

        let runtime = Builder::new_current_thread().enable_all().build()?;
        let events = runtime
            .block_on(port.subscribe(&request))
            .map_err(|reason| unreachable(format!("the run does not reply: {reason}")))?;
        Ok(Replies { events, runtime })
    }
}

impl Replies {
    /// Waits for the next reply.
    ///
    /// # Errors
    ///
    /// If the run has ended.
    pub fn receive(&mut self) -> Result<Reply, Failure> {
        match self.runtime.block_on(self.events.next()) {
            Ok(Some(reply)) => Ok(reply),
            Ok(None) | Err(_) => Err(unreachable(
                "the run ended before it replied: the command may have been carried out",
            )),
        }
    }
}

/// Opens the control port of the run in `dir`.
///
/// # Errors
///
/// If the directory belongs to another run, or the port or its file cannot be created.
pub async fn listen(dir: &Path) -> io::Result<Port> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let access = Access {
        address: listener.local_addr()?,
        secret: secret::create()?,
    };

    let mut file = os::create_private(&dir.join(FILE))?;
    file.write_all(&serde_json::to_vec(&access)?)?;
    file.lock_shared()?;
    Ok(Port {
        listener,
        secret: access.secret,
        _locked_file: file,
    })
}

fn unreachable(message: impl Into<String>) -> Failure {
    Failure {
        exit: exit::UNREACHABLE,
        message: message.into(),
    }
}
