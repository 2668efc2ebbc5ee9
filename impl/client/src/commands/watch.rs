//! `watch`: events of servers as they happen.

use std::net::SocketAddr;
use std::time::Duration;

use raftlab_common::Failure;
use raftlab_replica::event::Event;
use tokio::sync::mpsc;

use super::{Context, unavailable};
use crate::client::{Reason, ServerHandle};

/// Time before the next attempt to connect to a server.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);

/// Maximum number of events that wait to be printed.
const QUEUE_MAX: usize = 1024;

impl Context<'_> {
    /// Prints `count` events, or all until the program is stopped.
    pub async fn watch(&mut self, count: Option<u64>) -> Result<(), Failure> {
        let (sender, mut receiver) = mpsc::channel(QUEUE_MAX);
        for server in self.selected_servers().await? {
            match server {
                Ok(address) => {
                    tokio::spawn(follow(address, self.flags.timeout, sender.clone()));
                }
                Err(name) => {
                    self.note(&format!("{name} is skipped: its client address is unknown"));
                }
            }
        }
        drop(sender);

        let mut printed = 0;
        while count != Some(printed) && !self.is_stdout_closed {
            match receiver.recv().await {
                Some(Ok(event)) => {
                    self.print(&event, &line(&event))?;
                    printed += 1;
                }
                Some(Err(lost)) => self.note(&format!("{lost}; trying again")),
                None => {
                    return Err(unavailable(
                        "no server can be watched: name their addresses in --endpoints",
                    ));
                }
            }
        }
        Ok(())
    }
}

/// Forwards the events of one server until the receiver is gone. A lost connection is reported once, and restored
/// when possible.
async fn follow(
    server: SocketAddr,
    timeout: Duration,
    sender: mpsc::Sender<Result<Event, String>>,
) {
    let mut is_reported = false;
    while !sender.is_closed() {
        let forward = async {
            let mut events = ServerHandle::new(server, timeout).events().await?;
            while let Some(event) = events.next().await? {
                is_reported = false;
                let _ = sender.send(Ok(event)).await;
            }
            Ok::<(), Reason>(())
        };
        let lost = match forward.await {
            Ok(()) => format!("{server} closed the connection"),
            Err(reason) => reason.to_string(),
        };

        if !is_reported {
            is_reported = true;
            let _ = sender.send(Err(lost)).await;
        }
        tokio::time::sleep(RECONNECT_DELAY).await;
    }
}

/// Formats an event as `14:03:07.120406  n2  term 4  leader  n2 leads`, in UTC.
fn line(event: &Event) -> String {
    let seconds_of_day = event.unix_us / 1_000_000 % 86_400;
    let hours = seconds_of_day / 3600;
    let minutes = seconds_of_day / 60 % 60;
    let seconds = seconds_of_day % 60;
    let micros = event.unix_us % 1_000_000;
    let time = format!("{hours:02}:{minutes:02}:{seconds:02}.{micros:06}");

    let Event {
        server, term, kind, ..
    } = event;
    format!("{time}\t{server}\tterm {term}\t{}\t{event}", kind.name())
}
