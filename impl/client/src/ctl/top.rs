//! `ctl top`: a live table of all servers.

mod view;

use std::io::IsTerminal;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use raftlab_node::api::StatusDocument;
use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers};
use tokio::task::JoinSet;

use super::args::{Common, TopArgs};
use super::failure::Failure;
use super::output::Output;
use crate::client::{Reason, Server, endpoints};

pub use self::view::{Row, View};

/// Maximum time for a server to respond. It is short, because the table waits for all servers.
const TIMEOUT_MAX: Duration = Duration::from_secs(1);

/// Width of the table with `--once`, in characters.
const WIDTH: u16 = 140;

/// Maximum number of servers in the table.
const SERVERS_MAX: usize = 64;

/// Servers in the table.
struct Monitor {
    servers: Vec<Option<Server>>,
    /// Commit index of each server at the last update, with the time.
    commits: Vec<Option<(Instant, u64)>>,
    addresses: Vec<SocketAddr>,
    timeout: Duration,
}

/// Shows the table until the user quits.
pub(super) fn run(args: &TopArgs, common: &Common, output: &Output) -> Result<(), Failure> {
    let addresses = endpoints(&common.endpoints)?;
    if !args.once && !std::io::stdout().is_terminal() {
        let message = "stdout is not a terminal: use --once to print the table once";
        return Err(Failure::Usage(message.into()));
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(Failure::io("cannot start the runtime"))?;
    let mut monitor = Monitor::new(addresses, common.timeout.min(TIMEOUT_MAX));
    if args.once {
        let view = runtime.block_on(async {
            // Query the servers twice: commits per second need two samples, and the first query may find more members.
            monitor.update().await;
            tokio::time::sleep(args.interval).await;
            monitor.update().await
        });
        output.bytes(view.to_text(WIDTH).as_bytes())?;
        let is_any = view.rows.iter().any(|row| row.status.is_ok());
        return if is_any { Ok(()) } else { Err(Failure::Unhealthy) };
    }
    let mut terminal = ratatui::try_init().map_err(Failure::io("cannot use the terminal"))?;
    let ended = follow(&mut terminal, args.interval, || runtime.block_on(monitor.update()));
    ratatui::restore();
    ended.map_err(Failure::io("cannot use the terminal"))
}

fn follow(
    terminal: &mut DefaultTerminal,
    interval: Duration,
    mut update: impl FnMut() -> View,
) -> std::io::Result<()> {
    loop {
        let (began, view) = (Instant::now(), update());
        terminal.draw(|frame| view.render(frame.area(), frame.buffer_mut()))?;
        while event::poll(interval.saturating_sub(began.elapsed()))? {
            match event::read()? {
                Event::Key(key) if ends(key) => return Ok(()),
                Event::Resize(..) => {
                    terminal.draw(|frame| view.render(frame.area(), frame.buffer_mut()))?;
                }
                _ => {}
            }
        }
    }
}

fn ends(key: KeyEvent) -> bool {
    let is_control = key.modifiers.contains(KeyModifiers::CONTROL);
    key.kind == KeyEventKind::Press
        && match key.code {
            KeyCode::Char('q') | KeyCode::Esc => true,
            KeyCode::Char('c') => is_control,
            _ => false,
        }
}

impl Monitor {
    fn new(addresses: Vec<SocketAddr>, timeout: Duration) -> Monitor {
        let mut monitor =
            Monitor { servers: Vec::new(), commits: Vec::new(), addresses: Vec::new(), timeout };
        for address in addresses {
            monitor.add(address);
        }
        monitor
    }

    fn add(&mut self, address: SocketAddr) {
        if !self.addresses.contains(&address) && self.addresses.len() < SERVERS_MAX {
            self.servers.push(Some(Server::new(address, self.timeout)));
            self.commits.push(None);
            self.addresses.push(address);
        }
    }

    /// Queries all servers at once. New members are queried from the next update on.
    async fn update(&mut self) -> View {
        let mut queries = JoinSet::new();
        for (at, (server, address)) in self.servers.iter_mut().zip(&self.addresses).enumerate() {
            let mut server = server.take().unwrap_or_else(|| Server::new(*address, self.timeout));
            queries.spawn(async move {
                let status = server.status().await;
                (at, server, status, Instant::now())
            });
        }
        let mut rows: Vec<_> = self.addresses.iter().map(|address| Row::unknown(*address)).collect();
        while let Some(joined) = queries.join_next().await {
            let Ok((at, server, status, now)) = joined else { continue };
            self.servers[at] = Some(server);
            rows[at] = self.row(at, status, now);
        }
        let members = rows.iter().filter_map(|row| row.status.as_ref().ok());
        let members: Vec<_> =
            members.flat_map(|status| &status.members.members).filter_map(|member| member.http).collect();
        for address in members {
            self.add(address);
        }
        View::new(rows)
    }

    fn row(&mut self, at: usize, status: Result<StatusDocument, Reason>, now: Instant) -> Row {
        let status = status.map_err(|reason| reason.to_string());
        let commit = status.as_ref().ok().map(|status| status.commit);
        let before = std::mem::replace(&mut self.commits[at], commit.map(|commit| (now, commit)));
        let per_second = before.zip(commit).and_then(|((then, before), commit)| {
            let entries = u32::try_from(commit.saturating_sub(before)).unwrap_or(u32::MAX);
            let seconds = (now - then).as_secs_f64();
            (seconds > 0.0).then(|| f64::from(entries) / seconds)
        });
        Row { address: self.addresses[at], status, per_second }
    }
}
