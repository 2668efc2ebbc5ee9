//! Server side of the control socket: answers commands such as `lab chaos`, with one task for each connection.

use std::sync::Arc;

use raftlab_check::failure::Failure;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::{Reply, Request};
use crate::cluster::Cluster;
use crate::play::act;
use crate::play::end::Ended;
use crate::run::files::Second;
use crate::scenario::{Command, Load};
use crate::verbs::status;

/// Maximum length of a request in bytes.
const REQUEST_BYTES_MAX: u64 = 1 << 20;

/// Everything that the tasks for the connections share.
#[derive(Clone, Debug)]
pub struct ControlContext {
    /// Cluster of the run.
    pub cluster: Arc<Cluster>,
    /// Channel on which a message ends the run.
    pub down: mpsc::Sender<()>,
    /// Result of the run. `None` until the run has ended.
    pub ended: watch::Receiver<Option<Ended>>,
}

/// Answers requests until the run has ended and every request has a reply.
pub async fn serve(listener: UnixListener, ask: ControlContext) {
    let (mut answers, mut ended) = (JoinSet::new(), ask.ended.clone());
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((connection, _)) => _ = answers.spawn(answer(connection, ask.clone())),
                // A temporary problem, such as too many open files.
                Err(_) => tokio::time::sleep(std::time::Duration::from_millis(50)).await,
            },
            () = over(&mut ended) => break,
        }
    }
    answers.join_all().await;
}

/// Waits until the run has ended.
async fn over(ended: &mut watch::Receiver<Option<Ended>>) {
    // An error means that the sender is gone, so the run has ended too.
    let _ = ended.wait_for(Option::is_some).await;
}

async fn answer(connection: UnixStream, ask: ControlContext) {
    let (read, mut write) = connection.into_split();
    let mut read = BufReader::new(read.take(REQUEST_BYTES_MAX));
    let mut line = String::new();
    if read.read_line(&mut line).await.is_err() {
        return;
    }
    let reply = match serde_json::from_str(&line) {
        Err(error) => Failure::data(format!("the request cannot be parsed: {error}")).into(),
        Ok(Request::Execute(Command::Operate(operate))) => match act::request(&ask.cluster, &operate).await {
            Ok(response) => Reply::Done(response),
            Err(failure) => failure.into(),
        },
        Ok(Request::Execute(command)) => match act::carry_out(&ask.cluster, &command).await {
            Ok(()) => Reply::Done(command.to_string()),
            Err(failure) => failure.into(),
        },
        Ok(Request::Load(load)) => answer_load(&ask.cluster, &load, read, &mut write).await,
        Ok(Request::Status) => Reply::Status(Box::new(status::of(&ask.cluster).await)),
        Ok(Request::Down) => {
            // If the channel is full, the run is already ending.
            let _ = ask.down.try_send(());
            let mut ended = ask.ended;
            match ended.wait_for(Option::is_some).await.ok().and_then(|ended| ended.clone()) {
                Some(ended) => Reply::Ended(ended),
                None => Failure::internal("the run ended without a result").into(),
            }
        }
    };
    // The client may have gone away.
    let _ = say(&mut write, &reply).await;
}

/// Starts clients, and reports every second until they have stopped. They stop when the connection closes.
async fn answer_load(
    cluster: &Arc<Cluster>,
    load: &Load,
    mut read: BufReader<tokio::io::Take<OwnedReadHalf>>,
    write: &mut OwnedWriteHalf,
) -> Reply {
    let (listener, mut seconds) = mpsc::unbounded_channel::<Second>();
    if let Err(failure) = act::start_load(cluster, load, Some(listener)) {
        return failure.into();
    }
    let (mut rest, mut is_there, mut total) = ([0; 16], true, Second::default());
    loop {
        tokio::select! {
            second = seconds.recv() => {
                let Some(second) = second else { return Reply::Done(format!("{load}: {total}")) };
                total.done += second.done;
                total.failed += second.failed;
                total.unknown += second.unknown;
                let _ = say(write, &Reply::Second(second)).await;
            }
            more = read.read(&mut rest), if is_there => {
                if !more.is_ok_and(|bytes| bytes > 0) {
                    is_there = false;
                    let cluster = Arc::clone(cluster);
                    tokio::spawn(async move { cluster.backend.stop_load().await });
                }
            }
        }
    }
}

async fn say(write: &mut OwnedWriteHalf, reply: &Reply) -> std::io::Result<()> {
    let mut line = serde_json::to_vec(reply).map_err(std::io::Error::other)?;
    line.push(b'\n');
    write.write_all(&line).await
}
