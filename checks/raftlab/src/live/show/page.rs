//! The server of the live page. That is the page of the course, with three more requests:
//!
//! | request | response |
//! |---|---|
//! | `GET /api/live/KNOWN` | the news after the first `KNOWN` events; with `?paused`, the story waits |
//! | `POST /api/live` | the reply to a button, whose line of the scenario language is the body |
//! | `DELETE /api/live` | nothing: the page has received the result of the run, so this process may end |
//!
//! Every user of this machine can reach the port, so everything but the page itself needs a secret token. The page
//! takes it out of the address with which it is opened.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use axum::extract::{Json, Path as Segment, State};
use axum::http::Uri;
use axum::middleware;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use raftlab_common::{Failure, Verdict, os};
use raftlab_course::Refused;
use raftlab_runner::backend::Process;
use raftlab_runner::cluster::Cluster;
use raftlab_scenario::{Command, Fault, Member, Operate, Proposal, SERVERS_MAX, Target};
use raftlab_server::http::guard::Access;
use raftlab_terminal::console::open_for_person;
use raftlab_viewer::stream::Stream;
use raftlab_workload::operation::Action;
use serde::Serialize;

use super::Show;
use crate::live::control::{Connection, Ended, Reply};
use crate::live::secret;
use crate::serve;

/// File in the run's directory that leads a browser to the page.
pub const SHORTCUT: &str = "live.html";

/// The key that the page writes and reads.
const KEY: &str = "x";

/// What a page needs to stay up to date.
#[derive(Debug, Serialize)]
struct News {
    /// The new events.
    stream: Stream,
    /// Number of all events, up to the last of these.
    told: usize,
    /// The new events that are worth a line, each with its time and in the words of the terminal.
    lines: Vec<(u64, String)>,
    /// Time up to which the cluster was observed.
    now: u64,
    /// Time from which the cluster is the person's. `None` while a story is being told.
    users_turn_from: Option<u64>,
    /// All captions, each with its time.
    captions: Vec<(u64, String)>,
    /// The process of each server, by its name.
    processes: BTreeMap<String, Process>,
    /// Highest number that a client has tried to write, or 0.
    last_value: u32,
    /// Result of the run, once it has ended.
    ended: Option<Ending>,
}

/// The result of a run, for the page.
#[derive(Debug, Serialize)]
struct Ending {
    sentence: String,
    has_passed: bool,
    /// The report as HTML, if there is one. This server ends with the run, so the page could not fetch it later.
    report: Option<String>,
}

impl Ending {
    fn of(ended: Ended) -> Ending {
        Ending {
            sentence: ended.sentence,
            has_passed: ended.verdict == Verdict::Passed,
            report: std::fs::read_to_string(ended.report).ok(),
        }
    }
}

/// Serves the page on a free port, until this process ends. Returns its address, with the token.
///
/// # Errors
///
/// If there is no free port, or no source of random numbers.
pub fn start(show: &Arc<Show>) -> Result<String, Failure> {
    let token = secret::create()?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let url = format!("http://{}/#live={token}", listener.local_addr()?);
    let live = axum::Router::new()
        .route("/api/live/{known}", get(news))
        .route("/api/live", post(command).delete(stop_watching))
        .with_state(Arc::clone(show));

    let authorization = middleware::from_fn_with_state(token, secret::authorize);
    let authorized = serve::course().merge(live).route_layer(authorization);
    let router = serve::guarded(authorized, Access::default());
    std::thread::spawn(|| serve::listen(listener, router));
    Ok(url)
}

/// Opens the page in the browser. Returns whether one is likely to show it.
///
/// The arguments of a process are public, so the browser gets a file that only this user can read, and not the address.
pub fn open(url: &str, dir: &Path) -> bool {
    let path = dir.join(SHORTCUT);
    let file = os::create_private(&path);
    let redirection = format!("<meta http-equiv=\"refresh\" content=\"0; url={url}\">\n");
    let written = file.and_then(|mut file| file.write_all(redirection.as_bytes()));
    written.is_ok() && open_for_person(path)
}

async fn news(State(show): State<Arc<Show>>, Segment(known): Segment<usize>, uri: Uri) -> Response {
    let is_paused = uri.query() == Some("paused");
    show.is_paused.store(is_paused, Ordering::Relaxed);

    blocking(move || {
        let ended = show.context.ended.borrow().clone();
        *show.watched_at.lock() = Some(Instant::now());

        let story = show.story().map_err(Refused::new)?;
        let captions = show.captions.lock().clone();
        let lines = story.lines_after(known).iter();
        let lines = lines.map(|line| (line.at_us, line.text.clone()));
        Ok(News {
            lines: lines.collect(),
            now: story.observed_us,
            users_turn_from: show.users_turn_from(),
            stream: story.stream(known),
            told: story.told(),
            captions,
            processes: processes(show.cluster()),
            last_value: last_value(show.cluster()),
            ended: ended.map(Ending::of),
        })
    })
    .await
}

async fn stop_watching(State(show): State<Arc<Show>>) -> Json<()> {
    *show.watched_at.lock() = None;
    Json(())
}

fn processes(cluster: &Cluster) -> BTreeMap<String, Process> {
    let servers = cluster.run.servers().into_iter();
    servers
        .filter_map(|server| Some((server.to_string(), cluster.backend.process(server)?)))
        .collect()
}

fn last_value(cluster: &Cluster) -> u32 {
    let requests = cluster.run.invocations(0).into_iter();
    let values = requests.filter_map(|request| match request.action {
        Action::Put(value) if request.key == KEY => value.parse().ok(),
        _ => None,
    });
    values.max().unwrap_or(0)
}

/// Carries out the line of a button, exactly as `raftlab do` would.
async fn command(State(show): State<Arc<Show>>, line: String) -> Response {
    let command = button_command(&line);
    blocking(move || {
        let command = command?;
        if matches!(command, Command::Member(_))
            && let Some(why) = show.story().map_err(Refused::new)?.why_nothing_commits()
        {
            return Err(Refused::new(format!(
                "The members cannot change now: {why}."
            )));
        }
        // `remove` would repeat a refused request for a long time.
        if let Command::Member(Member::Remove(Target::Server(server))) = command {
            send(
                &show,
                &Command::Fault(Fault::Propose(Proposal::Remove(server))),
            )?;
        }
        send(&show, &command)
    })
    .await
}

/// Sends a command to the control port, and returns its reply, unless it is a client's request.
fn send(show: &Show, command: &Command) -> Result<Option<Reply>, Refused> {
    let connection = Connection::open(Some(&show.context.dir))?;
    let mut replies = connection.send(&command.to_string())?;

    // The news bring the outcome of a client's request. To wait for it would use up the browser's few connections.
    if matches!(command, Command::Operate(_)) {
        return Ok(None);
    }
    match replies.receive()? {
        Reply::Refused { message, .. } => Err(Refused::new(message)),
        reply => Ok(Some(reply)),
    }
}

/// Parses a line, and refuses it unless a button of the page sends such a command. None of the allowed commands
/// contains a path or a flag, so the page cannot choose files or the arguments of a server.
fn button_command(line: &str) -> Result<Command, Refused> {
    let no_button =
        || Refused::new("The page has no button for that. Use `raftlab do` in a terminal.");
    let command = Command::parse_line(line)
        .ok()
        .flatten()
        .ok_or_else(no_button)?;

    let has_button = match &command {
        Command::Down
        | Command::Fault(
            Fault::Kill(_)
            | Fault::Start(Some(_))
            | Fault::Isolate(_)
            | Fault::Partition {
                is_one_way: false, ..
            }
            | Fault::Disk { .. }
            | Fault::MoveLog { to: None, .. }
            | Fault::Heal,
        ) => true,
        Command::Member(Member::Add(server)) if server.0 > SERVERS_MAX => {
            return Err(Refused::new(format!(
                "The page starts at most {SERVERS_MAX} servers."
            )));
        }
        Command::Member(member) => matches!(
            member,
            Member::Add(_) | Member::Promote(_) | Member::Remove(_)
        ),
        // The page uses a single key, and writes only numbers to it.
        Command::Operate(Operate { key, action, .. }) if key == KEY => match action {
            Action::Put(value) => value.parse::<u64>().is_ok(),
            other => *other == Action::Get,
        },
        _ => false,
    };
    if has_button {
        Ok(command)
    } else {
        Err(no_button())
    }
}

/// Does slow work on a thread of its own, and responds with its result as JSON.
async fn blocking<T: Serialize + Send + 'static>(
    work: impl FnOnce() -> Result<T, Refused> + Send + 'static,
) -> Response {
    let joined = tokio::task::spawn_blocking(work).await;
    let result = joined.unwrap_or_else(|panic| Err(Refused::bug(panic)));
    result.map(Json).map_err(Json).into_response()
}
