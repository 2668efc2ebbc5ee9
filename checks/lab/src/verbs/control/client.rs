//! Client side of the control socket: finds the running cluster, sends a request, and reads the replies.

use std::ffi::OsString;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use raftlab_check::failure::Failure;
use raftlab_check::verdict::exit;
use raftlab_node::peers::server_name;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::UnixStream;

use super::socket::connect;
use super::{Reply, Request};
use crate::cluster::processes::node::KEY;
use crate::run::files::{RunDocument, ServerDocument};
use crate::scenario::{Command, Operate, Target};

/// A connection to a run on which a request was sent, and its replies are read.
#[derive(Debug)]
pub struct Conversation {
    replies: Lines<BufReader<UnixStream>>,
}

/// Carries out `lab ctl put KEY VALUE` and `lab ctl get KEY` on the running cluster, and returns the exit code. The run
/// records them in its history. With endpoints, that is done only for a read that the first of them answers: this is how
/// a person asks a deposed leader. Returns `None` for anything else, which `ctl` does by itself. The journals show its
/// writes.
pub fn operate(arguments: &[OsString]) -> Option<u8> {
    let mut words: Vec<_> = arguments.iter().map(|argument| argument.to_str()).collect::<Option<_>>()?;
    let mut endpoints = std::env::var("RAFTLAB_ENDPOINTS").ok();
    if let Some(at) = words.iter().position(|word| word.starts_with("--endpoints")) {
        let given = words.remove(at).strip_prefix("--endpoints=");
        endpoints = Some(given.or_else(|| (at < words.len()).then(|| words.remove(at)))?.to_string());
    }
    let (key, value) = match words[..] {
        _ if words.iter().any(|word| word.starts_with('-')) => return None,
        [_, "put", key, value] if endpoints.is_none() => (key, Some(value.to_string())),
        [_, "get", key] => (key, None),
        _ => return None,
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
    runtime.block_on(async {
        let (dir, connection) = find(None).await.ok()?;
        let to = match &endpoints {
            Some(endpoints) => {
                let is_first =
                    |own: &ServerDocument| endpoints.split(',').next() == Some(&own.http.to_string());
                Some(Target::Server(server_name(&servers(&dir)?.into_iter().find(is_first)?.server).ok()?))
            }
            None => None,
        };
        let operate =
            Operate { name: format!("ctl-{}", std::process::id()), key: key.to_string(), value, to };
        let request = Request::Execute(Command::Operate(operate));
        let reply = Conversation::begin(connection, &request).await.ok()?.next().await;
        Some(match reply {
            Ok(Reply::Done(response)) => {
                println!("{}", raftlab_units::untrusted::printable(&response));
                exit::OK
            }
            _ if to.is_some() => return None,
            Ok(Reply::Refused { exit, message }) | Err(Failure { exit, message }) => {
                raftlab_check::console::print_error(&message);
                exit
            }
            Ok(_) => exit::INTERNAL,
        })
    })
}

/// Returns the arguments of `lab ctl`, with the addresses of the running cluster unless others are given.
pub fn with_endpoints(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let is_given = |argument: &OsString| argument.to_string_lossy().starts_with("--endpoints");
    if std::env::var_os("RAFTLAB_ENDPOINTS").is_none()
        && !arguments.iter().any(is_given)
        && let Some((dir, endpoints)) = endpoints()
    {
        if arguments.get(1).is_some_and(|verb| verb == "fault") {
            arguments.push(format!("--cluster-key-file={}", dir.join(KEY).display()).into());
        }
        arguments.insert(1, format!("--endpoints={endpoints}").into());
    }
    arguments
}

/// Returns the directory of the running cluster, and its addresses for clients.
fn endpoints() -> Option<(PathBuf, String)> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
    let (dir, _) = runtime.block_on(find(None)).ok()?;
    let http: Vec<_> = servers(&dir)?.iter().map(|server| server.http.to_string()).collect();
    (!http.is_empty()).then(|| (dir, http.join(",")))
}

fn servers(run: &Path) -> Option<Vec<ServerDocument>> {
    let document = fs::read_to_string(run.join("run.json")).ok()?;
    serde_json::from_str(&document).ok().map(|document: RunDocument| document.servers)
}

/// Connects to the cluster that runs in `dir`, or by default to the newest running one in `runs`. Returns its directory
/// and the connection.
///
/// # Errors
///
/// If no cluster is running there (exit code 69).
pub async fn find(dir: Option<&Path>) -> Result<(PathBuf, UnixStream), Failure> {
    let not_running = |message: String| Failure { exit: exit::UNREACHABLE, message };
    if let Some(dir) = dir {
        let connection = connect(dir).await;
        return connection.map(|connection| (dir.to_path_buf(), connection)).map_err(|error| {
            let why = match error.kind() {
                ErrorKind::NotFound => "it is not the directory of a run".to_string(),
                ErrorKind::ConnectionRefused => "its run has ended".to_string(),
                _ => error.to_string(),
            };
            not_running(format!(
                "no cluster is running in {}: {why}. Start one with `lab up --nodes 3`",
                dir.display()
            ))
        });
    }
    let runs = Path::new("runs");
    let mut dirs: Vec<_> =
        fs::read_dir(runs).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    // Names start with a timestamp, so this sorts by age. `latest` sorts last, but may not be a running cluster.
    dirs.sort();
    for dir in dirs.into_iter().rev() {
        if let Ok(connection) = connect(&dir).await {
            return Ok((dir, connection));
        }
    }
    let says = "no cluster is running in ./runs: start one with `lab up --nodes 3`, or give its directory with --dir";
    Err(not_running(says.into()))
}

impl Conversation {
    /// Sends a request.
    ///
    /// # Errors
    ///
    /// If the run has ended.
    pub async fn begin(mut connection: UnixStream, request: &Request) -> Result<Conversation, Failure> {
        let mut line = serde_json::to_vec(request).map_err(|error| Failure::internal(error.to_string()))?;
        line.push(b'\n');
        connection.write_all(&line).await.map_err(|_| gone())?;
        Ok(Conversation { replies: BufReader::new(connection).lines() })
    }

    /// Returns the next reply.
    ///
    /// # Errors
    ///
    /// If the run has ended, or the reply cannot be parsed.
    pub async fn next(&mut self) -> Result<Reply, Failure> {
        let line = self.replies.next_line().await.ok().flatten().ok_or_else(gone)?;
        serde_json::from_str(&line)
            .map_err(|error| Failure::data(format!("the reply of the run cannot be parsed: {error}")))
    }
}

fn gone() -> Failure {
    let message = "the run ended before it replied: the command may have been carried out".into();
    Failure { exit: exit::UNREACHABLE, message }
}
