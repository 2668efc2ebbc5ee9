//! Server side of the control port: carries out lines of scenarios, with one task for each command.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use axum::extract::{Json, State};
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::routing::post;
use axum::{Router, middleware};
use parking_lot::Mutex;
use raftlab_common::{Failure, exit};
use raftlab_core::ServerId;
use raftlab_runner::monitoring::Second;
use raftlab_server::http::connections;
use raftlab_workload::operation::Outcome;
use tokio::sync::{mpsc, watch};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::UnboundedReceiverStream;

use super::{Ended, PATH, Port, Reply, RunStatus, STATUS, ServerStatus, unreachable};
use crate::live::secret;
use crate::serve::CONNECTIONS_MAX;
use raftlab_runner::backend::Answer;
use raftlab_runner::cluster::Cluster;
use raftlab_runner::cluster::faults::{LEADS_WITHIN, resolve};
use raftlab_runner::play::{act, expect};
use raftlab_scenario::{Command, Expect, Fault, Load, Member, Target};

/// Maximum length of a request in bytes.
const REQUEST_BYTES_MAX: usize = 1 << 20;

/// The channel to the client that has sent a command. It closes when that client hangs up.
type ReplySender = mpsc::UnboundedSender<Reply>;

/// Everything that the tasks for the commands share.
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
    /// True once a person has sent a command. A story that is being played stops then.
    pub is_taken_over: watch::Sender<bool>,
    /// A lock for each name of a request. Answers are found by name, so two requests must not use one at the same time.
    pub request_turns: Arc<Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>>,
}

/// Answers commands until the run has ended and every command has its replies.
pub async fn serve(port: Port, context: ControlContext) {
    // Each unfinished response holds a receiver of this channel, so the channel is closed whenever there is none.
    let responses = watch::Sender::new(());
    let mut ended = context.ended.clone();
    let router = Router::new()
        .route(PATH, post(respond))
        .route_layer(middleware::from_fn_with_state(
            port.secret,
            secret::authorize,
        ))
        .with_state((context, responses.clone()));

    let until_done = async {
        // The value of `ended` changes only once, when the run ends.
        let _ = ended.changed().await;
        responses.closed().await;
    };
    connections::serve(
        port.listener,
        router,
        CONNECTIONS_MAX,
        REQUEST_BYTES_MAX,
        until_done,
    )
    .await;
}

/// Starts a command, and responds with the stream of its replies.
async fn respond(
    State((context, responses)): State<(ControlContext, watch::Sender<()>)>,
    Json(line): Json<String>,
) -> impl IntoResponse {
    // The command gets a task of its own, so that it is not left half done if the client hangs up.
    let (sender, replies) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let last = match reply_to(line.trim(), context, &sender).await {
            Ok(reply) => reply,
            Err(Failure { exit, message }) => Reply::Refused { exit, message },
        };
        let _ = sender.send(last);
    });

    let is_unfinished = responses.subscribe();
    let events = UnboundedReceiverStream::new(replies).map(move |reply| {
        // The stream holds the receiver until it is dropped.
        let _held = &is_unfinished;
        Event::default().json_data(reply)
    });
    // Without the keep-alive, the connection of a long command, such as `wait 5m`, would be closed as idle.
    Sse::new(events).keep_alive(KeepAlive::default())
}

/// Carries out a request, and returns its last reply. Any earlier ones go to `client`.
async fn reply_to(
    line: &str,
    context: ControlContext,
    client: &ReplySender,
) -> Result<Reply, Failure> {
    let cluster = &context.cluster;
    if line == STATUS {
        let status = status(cluster, context.dir).await;
        return Ok(Reply::Status(Box::new(status)));
    }

    let parsed = Command::parse_line(line).map_err(|mistake| Failure::usage(mistake.message))?;
    let mut command = parsed.ok_or_else(|| Failure::usage("the line is empty"))?;
    // `try` would only note that a fault was skipped. Treat it as a plain fault, so that the person sees the error.
    if let Command::Try(fault) = command {
        command = Command::Fault(fault);
    }

    // A person controls the cluster from now on. The flag stops the script of `raftlab demo`, and `take_over` records
    // the interruption if that script is playing.
    context.is_taken_over.send_replace(true);
    cluster.run.take_over();

    // The reply says which server the word `leader` stood for, as in "killed n2 (the leader)".
    let leader = resolve_targets(cluster, &mut command).await?;

    // A scenario goes on without waiting for some commands, or after they fail. A person is always told the outcome.
    // The run records each answer under the name of its request. `response` needs a key only to say that it is missing.
    match &command {
        Command::Operate(operate) => {
            let answer = request(&context, &command, &operate.name).await?;
            return response(answer, &operate.key);
        }
        Command::Member(Member::ProposeAdd { name, .. }) => {
            return response(request(&context, &command, name).await?, name);
        }
        Command::Fault(Fault::Propose(proposal)) => {
            let name = proposal.to_string();
            return response(request(&context, &command, &name).await?, &name);
        }
        Command::Load(load) => {
            let total = report_load(cluster, load, client).await?;
            // If the end of the run has cut the load short, the result of the run says why.
            if cluster.run.is_ending() {
                return end_run(context).await;
            }
            return Ok(total);
        }
        Command::Down => return end_run(context).await,
        Command::Expect(expected) => await_expected(cluster, expected).await?,
        command => act::carry_out(cluster, command).await?,
    }
    Ok(Reply::Done { command, leader })
}

/// Waits until an expectation holds, and fails if it does not within its time.
async fn await_expected(cluster: &Arc<Cluster>, expected: &Expect) -> Result<(), Failure> {
    let outcome = expect::check(cluster, expected).await;
    // `differs` is a reason why a failure would prove nothing, so the result is incomplete and not unexpected.
    if let Some(message) = outcome.differs {
        let exit = exit::INCOMPLETE;
        return Err(Failure { exit, message });
    }
    if !outcome.holds {
        let exit = exit::UNEXPECTED;
        let details = outcome.details.join("\n");
        let message = format!("not within {} ms\n{details}", outcome.after_ms);
        return Err(Failure { exit, message });
    }
    Ok(())
}

/// Carries out a command that sends a request under this name, and waits for the answer.
async fn request(
    context: &ControlContext,
    command: &Command,
    name: &str,
) -> Result<Answer, Failure> {
    let turns = Arc::clone(context.request_turns.lock().entry(name.into()).or_default());
    let _turn = turns.lock().await;

    act::carry_out(&context.cluster, command).await?;
    Ok(act::await_answer(&context.cluster, name).await)
}

/// Replaces `leader` and `follower` in a command by the servers that they stand for now. Returns the leader, if the
/// command names it.
async fn resolve_targets(
    cluster: &Arc<Cluster>,
    command: &mut Command,
) -> Result<Option<ServerId>, Failure> {
    let mut leader = None;
    for target in targets(command) {
        let server = resolve(cluster, *target, LEADS_WITHIN).await?;
        if *target == Target::Leader {
            leader = Some(server);
        }
        *target = Target::Server(server);
    }
    Ok(leader)
}

/// Ends the run, and waits for its result.
async fn end_run(mut context: ControlContext) -> Result<Reply, Failure> {
    // If the channel is full, the run is already ending.
    let _ = context.down.try_send(());

    let ended = context.ended.wait_for(Option::is_some).await;
    match ended.as_deref() {
        Ok(Some(ended)) => Ok(Reply::Ended(ended.clone())),
        _ => Err(Failure::internal("the run ended without a result")),
    }
}

/// Returns the reply for the answer to a request, such as a `get` of this key.
fn response(answer: Answer, key: &str) -> Result<Reply, Failure> {
    let (outcome, reason) = answer;
    let text = match outcome {
        Outcome::Read(Some(value)) => value,
        Outcome::Read(None) => format!("key `{key}` does not exist"),
        Outcome::Unequal(Some(value)) => format!("not swapped: the value is {value}"),
        Outcome::Unequal(None) => format!("not swapped: key `{key}` does not exist"),
        Outcome::Done | Outcome::Swapped => "OK".into(),
        Outcome::Failed => {
            let reason = reason.unwrap_or_default();
            return Err(unreachable(format!("the request had no effect: {reason}")));
        }
        Outcome::Unknown => return Err(unreachable("no answer in time: the outcome is unknown")),
    };
    Ok(Reply::Response(text))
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

/// Starts the clients of a load, and sends their results to `client` once a second. Returns the totals when the load
/// has ended. If `client` hangs up, the load is stopped early.
async fn report_load(
    cluster: &Arc<Cluster>,
    load: &Load,
    client: &ReplySender,
) -> Result<Reply, Failure> {
    let (listener, mut seconds) = mpsc::unbounded_channel::<Second>();
    cluster.start_load(
        load,
        Box::new(move |second| _ = listener.send(second.clone())),
    )?;

    let mut all = Vec::new();
    loop {
        tokio::select! {
            second = seconds.recv() => {
                let Some(second) = second else { break };
                all.push(second.clone());
                let _ = client.send(Reply::Second(second));
            }
            () = client.closed() => {
                cluster.backend.stop_load().await;
                break;
            }
        }
    }
    Ok(Reply::Total(Second::total(&all)))
}

/// Asks all servers for their status.
async fn status(cluster: &Cluster, dir: PathBuf) -> RunStatus {
    let view = cluster.look().await;
    let run = &cluster.run;
    let addresses = run.record().servers.clone();

    let mut servers = Vec::new();
    for name in run.servers() {
        // Only a simulated server has no address.
        let Some(http) = addresses[&name] else {
            continue;
        };

        // Each server counts how often its injected faults took effect. Reading its metrics copies these counts into
        // `run.fault_counts()`.
        cluster.backend.read_metrics(name).await;

        let (role, commit) = match view.0.get(&name) {
            None => ("down".to_string(), None),
            Some(None) => ("does not answer".to_string(), None),
            Some(Some(status)) => {
                // A removed server may not know of its removal, so the leader's configuration counts.
                let members = &view.highest().unwrap_or(status).members.members;
                let is_member = members.iter().any(|member| member.server == status.server);
                let role = if is_member {
                    status.role.to_string()
                } else {
                    "no member,".into()
                };
                (
                    format!("{role} in term {}", status.term),
                    Some(status.commit),
                )
            }
        };
        let process = cluster.backend.process(name);
        servers.push(ServerStatus {
            server: name.to_string(),
            http,
            pid: process.and_then(|process| process.pid),
            role,
            commit,
            faults: cluster.backend.active_faults(name).await,
        });
    }

    let injected_faults = run.fault_counts().declared();
    RunStatus {
        dir,
        servers,
        done: run.done(),
        declared: injected_faults,
    }
}
