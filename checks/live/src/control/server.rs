//! Server side of the control socket: carries out lines of scenarios, with one task for each connection.

use std::path::PathBuf;
use std::sync::Arc;

use raftlab_observe::Second;
use raftlab_units::{Failure, exit};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::{Ended, unreachable};
use super::{Reply, RunStatus, STATUS, ServerStatus};
use raftlab_node::operation::Outcome;
use raftlab_runner::backend::{Answer, Process};
use raftlab_runner::cluster::Cluster;
use raftlab_runner::cluster::faults::{LEADS_WITHIN, resolve};
use raftlab_runner::play::{act, expect};
use raftlab_scenario::{Command, Load, Member, Target};

/// Maximum length of a request in bytes.
const REQUEST_BYTES_MAX: u64 = 1 << 20;

/// Everything that the tasks for the connections share.
#[derive(Clone, Debug)]
pub struct ControlContext {
    /// Directory of the run.
    pub dir: PathBuf,
    /// Cluster of the run.
    pub cluster: Arc<Cluster>,
    /// Channel on which a message ends the run.
    pub down: mpsc::Sender<()>,
    /// Result of the run. `None` until the run has ended.
    pub ended: watch::Receiver<Option<Ended>>,
}

/// Answers requests until the run has ended and every request has a reply.
pub async fn serve(listener: UnixListener, context: ControlContext) {
    let (mut answers, mut ended) = (JoinSet::new(), context.ended.clone());
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((socket, _)) => _ = answers.spawn(answer(socket, context.clone())),
                // A temporary problem, such as too many open files.
                Err(_) => tokio::time::sleep(std::time::Duration::from_millis(50)).await,
            },
            // The only change is the end of the run.
            _ = ended.changed() => break,
        }
    }
    answers.join_all().await;
}

async fn answer(mut socket: UnixStream, context: ControlContext) {
    let mut line = String::new();
    if BufReader::new(&mut socket)
        .take(REQUEST_BYTES_MAX)
        .read_line(&mut line)
        .await
        .is_ok()
    {
        let reply = reply_to(line.trim(), context, &mut socket).await;
        let reply =
            reply.unwrap_or_else(|Failure { exit, message }| Reply::Refused { exit, message });
        send(&mut socket, &reply).await;
    }
}

/// Carries out a request, and returns its last reply.
async fn reply_to(
    line: &str,
    context: ControlContext,
    socket: &mut UnixStream,
) -> Result<Reply, Failure> {
    let ControlContext {
        dir,
        cluster,
        down,
        mut ended,
    } = context;
    if line == STATUS {
        return Ok(Reply::Status(Box::new(status(&cluster, dir).await)));
    }
    let parsed = Command::parse_line(line).map_err(|mistake| Failure::usage(mistake.message))?;
    let mut command = parsed.ok_or_else(|| Failure::usage("the line is empty"))?;
    let mut leader = None;
    for target in targets(&mut command) {
        let server = resolve(&cluster, *target, LEADS_WITHIN).await?;
        leader = if *target == Target::Leader {
            Some(server)
        } else {
            leader
        };
        *target = Target::Server(server);
    }
    match &command {
        Command::Operate(operate) => {
            return response(act::request(&cluster, operate).await?, &operate.key);
        }
        Command::Load(load) => return report_load(&cluster, load, socket).await,
        Command::Down => {
            // If the channel is full, the run is already ending.
            let _ = down.try_send(());
            let ended = ended
                .wait_for(Option::is_some)
                .await
                .ok()
                .and_then(|ended| ended.clone());
            return ended
                .map(Reply::Ended)
                .ok_or_else(|| Failure::internal("the run ended without a result"));
        }
        Command::Expect(expected) => {
            let outcome = expect::check(&cluster, expected).await;
            if !outcome.holds {
                let message = format!(
                    "not within {} ms\n{}",
                    outcome.after_ms,
                    outcome.details.join("\n")
                );
                return Err(Failure {
                    exit: exit::UNEXPECTED,
                    message,
                });
            }
        }
        command => act::carry_out(&cluster, command).await?,
    }
    Ok(Reply::Done { command, leader })
}

/// Returns the reply for the answer to a `put` or a `get` of this key.
fn response((outcome, reason): Answer, key: &str) -> Result<Reply, Failure> {
    match outcome {
        Outcome::Read(value) => Ok(Reply::Response(
            value.unwrap_or_else(|| format!("key `{key}` does not exist")),
        )),
        Outcome::Unequal(Some(value)) => Ok(Reply::Response(format!(
            "not swapped: the value is {value}"
        ))),
        Outcome::Unequal(None) => Ok(Reply::Response(format!(
            "not swapped: key `{key}` does not exist"
        ))),
        Outcome::Done | Outcome::Swapped => Ok(Reply::Response("OK".into())),
        Outcome::Failed => Err(unreachable(format!(
            "the request had no effect: {}",
            reason.unwrap_or_default()
        ))),
        Outcome::Unknown => Err(unreachable("no answer in time: the outcome is unknown")),
    }
}

/// Returns the places where a command can name a server by its role.
fn targets(command: &mut Command) -> Vec<&mut Target> {
    match command {
        Command::Fault(fault) => fault.targets_mut(),
        Command::Member(
            Member::Demote(target) | Member::Remove(target) | Member::MoveLeader(target),
        ) => {
            vec![target]
        }
        _ => Vec::new(),
    }
}

/// Starts clients, and reports every second until they have stopped. They stop when the connection closes.
async fn report_load(
    cluster: &Arc<Cluster>,
    load: &Load,
    socket: &mut UnixStream,
) -> Result<Reply, Failure> {
    let (listener, mut seconds) = mpsc::unbounded_channel::<Second>();
    act::start_load(
        cluster,
        load,
        Box::new(move |second| _ = listener.send(second.clone())),
    )?;
    let mut total = Second::default();
    loop {
        tokio::select! {
            second = seconds.recv() => {
                let Some(second) = second else { return Ok(Reply::Total(total)) };
                total.done += second.done;
                total.failed += second.failed;
                total.unknown += second.unknown;
                send(socket, &Reply::Second(second)).await;
            }
            _ = socket.read_u8() => {
                cluster.backend.stop_load().await;
                return Ok(Reply::Total(total));
            }
        }
    }
}

/// Asks all servers for their status.
async fn status(cluster: &Cluster, dir: PathBuf) -> RunStatus {
    let (view, run) = (cluster.look().await, &cluster.run);
    let mut servers = Vec::new();
    let addresses = run.record().servers.clone();
    for (name, http) in run
        .servers()
        .into_iter()
        .filter_map(|name| Some((name, addresses[&name]?)))
    {
        cluster.backend.read_metrics(name).await;
        let (role, commit) = match view.0.get(&name) {
            None => ("down".to_string(), None),
            Some(None) => ("does not answer".to_string(), None),
            Some(Some(status)) => (
                format!("{} in term {}", status.role, status.term),
                Some(status.commit),
            ),
        };
        let Process { pid, faults } = cluster.backend.process(name).await;
        servers.push(ServerStatus {
            server: name.to_string(),
            http,
            pid,
            role,
            commit,
            faults,
        });
    }
    let declared = run.fault_counts().declared();
    RunStatus {
        dir,
        servers,
        done: run.done(),
        declared,
    }
}

async fn send(socket: &mut UnixStream, reply: &Reply) {
    let line = serde_json::to_string(reply).unwrap_or_default() + "\n";
    // The client may have gone away.
    let _ = socket.write_all(line.as_bytes()).await;
}
