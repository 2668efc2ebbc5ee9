//! `ctl watch`: events of servers as they happen.

use std::net::SocketAddr;
use std::time::Duration;

use raftlab_node::event::Event;
use tokio::sync::mpsc;

use super::args::{Common, WatchArgs};
use super::endpoint::cluster_of;
use super::failure::Failure;
use super::output::Output;
use crate::client::{Reason, Server, endpoints};

/// Time before the next attempt to connect to a server.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);

/// Maximum number of events that wait to be printed.
const QUEUE_MAX: usize = 1024;

/// Message from the task that follows a server.
enum Update {
    Event(Box<Event>),
    Lost(Reason),
    Ended(SocketAddr),
}

/// Prints events until `--count` is reached, or the program is stopped.
pub async fn watch(args: &WatchArgs, common: &Common, output: &Output) -> Result<(), Failure> {
    let given = endpoints(&common.endpoints)?;
    let servers = if args.cluster.cluster {
        let all = cluster_of(given, common.timeout).await?;
        let unknown =
            |name: &String| output.note(&format!("{name} is skipped: its client address is unknown"));
        all.into_iter().filter_map(|server| server.inspect_err(unknown).ok()).collect()
    } else {
        given
    };
    let (sender, mut receiver) = mpsc::channel(QUEUE_MAX);
    for server in servers {
        tokio::spawn(follow(server, common.timeout, sender.clone()));
    }
    drop(sender);
    let mut left = args.count;
    while left != Some(0) {
        match receiver.recv().await {
            Some(Update::Event(event)) => {
                output.text("raftlab-event/1", &event, &line(&event))?;
                left = left.map(|left| left - 1);
            }
            Some(Update::Lost(reason)) => output.note(&format!("{reason}; trying again")),
            Some(Update::Ended(server)) => {
                output.note(&format!("{server} closed the connection; trying again"));
            }
            None => break,
        }
    }
    Ok(())
}

/// Forwards the events of one server until the receiver is gone. A lost connection is reported once, and restored
/// when possible.
async fn follow(server: SocketAddr, timeout: Duration, sender: mpsc::Sender<Update>) {
    let mut is_disconnected = false;
    loop {
        let reason = match Server::new(server, timeout).events().await {
            Err(reason) => Some(reason),
            Ok(mut events) => loop {
                match events.next().await {
                    Ok(Some(event)) => {
                        is_disconnected = false;
                        if sender.send(Update::Event(Box::new(event))).await.is_err() {
                            return;
                        }
                    }
                    Ok(None) => break None,
                    Err(reason) => break Some(reason),
                }
            },
        };
        let update = reason.map_or(Update::Ended(server), Update::Lost);
        if !is_disconnected && sender.send(update).await.is_err() || sender.is_closed() {
            return;
        }
        is_disconnected = true;
        tokio::time::sleep(RECONNECT_DELAY).await;
    }
}

/// Formats an event as `14:03:07.120406  n2  term 4  leader  n2 leads`, in UTC.
fn line(event: &Event) -> String {
    let (seconds, us) = (event.unix_us / 1_000_000 % 86_400, event.unix_us % 1_000_000);
    let (hours, minutes, seconds) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    let (server, term, kind) = (&event.server, event.term, event.kind.name());
    format!("{hours:02}:{minutes:02}:{seconds:02}.{us:06}\t{server}\tterm {term}\t{kind}\t{event}")
}
