//! `lab serve`: the web lab, in which a person breaks a simulated cluster by hand.
//!
//! A session is the text of a [scenario](crate::scenario), and nothing else: each click adds a line. The server plays the
//! whole text in the simulator and returns the events. The simulator is deterministic, so the events before the new line
//! stay the same. To act in the past, the page cuts the text there. `lab run` repeats a saved session.
//! Each request with a scenario is a [job], which has limits.
//!
//! | request | response |
//! |---|---|
//! | `GET /api/catalogue` | stories, counterexamples, rules, and the recorded runs |
//! | `POST /api/run` | the events of a scenario |
//! | `POST /api/page` | the same as an HTML file |
//! | `POST /api/break` | the shortest way to break the cluster without a rule, found by the model checker |
//! | `POST /api/follow` | the same with other steps, and what can happen next |
//! | `POST /api/explorer` | the port of stateright's Explorer, in which a person can explore a counterexample or a session further |
//! | `GET /api/counterexamples/NAME` | a counterexample of the gallery |
//! | `GET /api/runs/NAME` | a recorded run, finished or not |

pub mod catalogue;
mod code;
pub mod job;
pub mod search;
pub mod session;
mod snapshots;

use std::collections::VecDeque;
use std::net::{AddrParseError, Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use axum::extract::{Extension, Json, Path as Name, Query, State};
use axum::http::{StatusCode, header};
use axum::middleware;
use axum::response::{Html, IntoResponse, Response};
use axum::routing::{get, post};
use clap::Args;
use parking_lot::Mutex;
use raftlab_cli::console::Console;
use raftlab_server::http::guard::{self, Access};
use raftlab_units::Failure;
use raftlab_viewer as viewer;
use raftlab_viewer::stream::Stream;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use self::job::{Job, Worker};
use self::session::{Operation, PlayedStep};

const PAGE: &str = include_str!("serve/index.html");
const STYLE: &str = include_str!("serve/lab.css");
const SCRIPTS: [(&str, &str); 5] = [
    ("api.js", include_str!("serve/api.js")),
    ("home.js", include_str!("serve/home.js")),
    ("lab.js", include_str!("serve/lab.js")),
    ("menus.js", include_str!("serve/menus.js")),
    ("scenario.js", include_str!("serve/scenario.js")),
];

/// Maximum length of a request in bytes.
const SCENARIO_BYTES_MAX: usize = 64 << 10;

/// Maximum number of Explorers. Each is a process, and a new one replaces the oldest.
const EXPLORERS_MAX: usize = 8;

/// The Explorers that run, oldest first, each with its request and the response, which is its port.
static EXPLORERS: Mutex<VecDeque<(Break, Vec<u8>, Worker)>> = Mutex::new(VecDeque::new());

/// Arguments of `lab serve`.
#[derive(Clone, Debug, Args)]
pub struct ServeArgs {
    /// Directory of a run to open, or a directory of runs to list
    #[arg(default_value = catalogue::RUNS)]
    pub dir: PathBuf,
    /// Address or port to listen on
    #[arg(long, visible_alias = "port", value_name = "ADDRESS", default_value = "127.0.0.1:8000", value_parser = address)]
    pub addr: SocketAddr,
    /// Additional host names under which browsers may reach the page
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub host_whitelist: Vec<String>,
    /// Do not open a browser
    #[arg(long)]
    pub no_open: bool,
}

/// Semaphore that limits how many simulations, or searches, run at a time.
type Slots = Arc<Semaphore>;

/// Response to a request that failed.
#[derive(Debug, Serialize)]
pub struct Refused {
    error: String,
    /// Number of the scenario's line that is wrong, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<usize>,
    /// Limit that the request has exceeded, if that is the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    limit: Option<Limit>,
}

/// A resource of which a request may use only so much.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Limit {
    /// Steps of the simulator.
    Steps,
    /// Memory, and temporary files.
    Memory,
    /// Real time.
    Time,
}

#[derive(Debug, Serialize, Deserialize)]
struct Play {
    scenario: String,
    /// Number of events that the page has already.
    #[serde(default)]
    known: usize,
    /// Value of [`Played::detail`] that came with the `known` events. If it is outdated, all events are sent again.
    #[serde(default)]
    detail: u64,
}

#[derive(Debug, Serialize)]
struct Played {
    stream: Stream,
    /// Number of events that are left out, because the page has them.
    events_from: usize,
    /// Time from which the events include every step, even heartbeats. If it changes, the page needs all events again.
    detail: u64,
    lines: Vec<PlayedStep>,
    operations: Vec<Operation>,
    /// End of the scenario, in microseconds since its start.
    end: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Break {
    scenario: String,
    rule: String,
    /// Steps to take, as a path in stateright's Explorer.
    #[serde(default)]
    path: String,
}

/// Serves the web lab until Ctrl-C.
///
/// # Errors
///
/// If the address cannot be used, or the directory has no runs.
pub fn serve(args: &ServeArgs, console: &Console) -> Result<u8, Failure> {
    let dir = args.dir.canonicalize().unwrap_or_else(|_| args.dir.clone());
    if args.dir != Path::new(catalogue::RUNS) && catalogue::runs(&dir).is_empty() {
        let dir = args.dir.display();
        return Err(Failure::data(format!(
            "{dir} has no run: pass a directory with a run.json, or its parent"
        )));
    }
    let listener = TcpListener::bind(args.addr).map_err(|error| {
        let next = SocketAddr::new(args.addr.ip(), args.addr.port().wrapping_add(1));
        Failure::io(format!("cannot listen on {}: {error}; try another port: --addr {next}", args.addr))
    })?;
    let address = listener.local_addr().unwrap_or(args.addr);
    let start = if catalogue::is_run(&dir) { format!("/#run={}", catalogue::THIS) } else { String::new() };
    console.print(&format!("open    http://{address}{start}\n"));
    console.note("Press Ctrl-C to stop");
    if !args.no_open {
        open(&format!("http://{address}{start}"));
    }
    let access = Arc::new(Access { hosts: args.host_whitelist.clone(), ..Access::default() });
    let failed = |error: std::io::Error| Failure::io(format!("serving {address}: {error}"));
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().map_err(failed)?;
    listener.set_nonblocking(true).map_err(failed)?;
    runtime
        .block_on(async {
            let listener = tokio::net::TcpListener::from_std(listener)?;
            axum::serve(listener, router(access).layer(Extension(dir))).await
        })
        .map_err(failed)?;
    Ok(0)
}

/// Parses an address, or a port of this machine.
fn address(text: &str) -> Result<SocketAddr, AddrParseError> {
    text.parse::<u16>().map_or_else(|_| text.parse(), |port| Ok((Ipv4Addr::LOCALHOST, port).into()))
}

/// Opens a browser, if this machine has one.
fn open(address: &str) {
    let program = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    let _ = Command::new(program).arg(address).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
}

fn router(access: Arc<Access>) -> axum::Router {
    let slots = Arc::new(Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from)));
    // Searches take seconds and much memory: one runs at a time, and clicks do not wait for it.
    let searches = Arc::new(Semaphore::new(1));
    axum::Router::new()
        .route("/", get(|| async { Html(PAGE) }))
        .route("/lab.css", get(|| async { text("text/css", STYLE) }))
        .route("/viewer.css", get(|| async { text("text/css", viewer::STYLE) }))
        .route("/lab/{name}", get(|Name(name): Name<String>| async move { script(&SCRIPTS, &name) }))
        .route(
            "/viewer/{name}",
            get(|Name(name): Name<String>| async move { script(&viewer::MODULES, &name) }),
        )
        .route(
            "/api/catalogue",
            get(|Extension(dir): Extension<PathBuf>| async move { Json(catalogue::catalogue(&dir)) }),
        )
        .route("/api/counterexamples/{name}", get(counterexample))
        .route("/api/runs/{name}", get(run))
        .route("/api/run", post(async |State(slots), Json(request)| answer(slots, Job::Play(request)).await))
        .route("/api/page", post(page))
        .route(
            "/api/break",
            post(async |State(slots), Json(request)| answer(slots, Job::Break(request)).await)
                .with_state(searches),
        )
        .route(
            "/api/follow",
            post(async |State(slots), Json(request)| answer(slots, Job::Follow(request)).await),
        )
        .route("/api/explorer", post(explorer))
        .layer(middleware::from_fn_with_state(access, guard::check))
        .layer(axum::extract::DefaultBodyLimit::max(SCENARIO_BYTES_MAX))
        .with_state(slots)
}

fn text(kind: &'static str, text: impl IntoResponse) -> Response {
    (
        [
            (header::CONTENT_TYPE, format!("{kind}; charset=utf-8")),
            (header::CACHE_CONTROL, "no-cache".into()),
        ],
        text,
    )
        .into_response()
}

fn script(all: &[(&str, &'static str)], name: &str) -> Response {
    match all.iter().find(|(known, _)| *known == name) {
        Some((_, script)) => text("text/javascript", *script),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

/// Computes a response on a thread of its own, as soon as a slot is free. It has no limits, so it is not for scenarios.
async fn compute<T: Send + 'static>(
    slots: Slots,
    work: impl FnOnce() -> Result<T, Refused> + Send + 'static,
) -> Result<T, Refused> {
    let slot = slots.acquire_owned().await;
    // The thread holds the semaphore permit, because it keeps working even if the browser cancels the request.
    let done = tokio::task::spawn_blocking(move || (work(), slot).0).await;
    done.unwrap_or_else(|error| Err(Refused::new(error.to_string())))
}

/// Responds with the result of a job.
async fn answer(slots: Slots, job: Job) -> Result<Response, Refused> {
    Ok(text("application/json", job::run(&slots, &job).await?.0))
}

async fn page(State(slots): State<Slots>, Json(request): Json<Play>) -> Result<Response, Refused> {
    let (json, _) = job::run(&slots, &Job::Page(request)).await?;
    // Any other result than a string is a refusal.
    Ok(serde_json::from_slice::<String>(&json)
        .map_or_else(|_| text("application/json", json), |page| text("text/html", page)))
}

async fn explorer(State(slots): State<Slots>, Json(request): Json<Break>) -> Result<Response, Refused> {
    {
        let mut running = EXPLORERS.lock();
        running.retain_mut(|(.., worker)| worker.is_running());
        if let Some((_, port, _)) = running.iter().find(|(known, ..)| *known == request) {
            return Ok(text("application/json", port.clone()));
        }
    }
    let (json, worker) = job::run(&slots, &Job::Explorer(request.clone())).await?;
    if serde_json::from_slice::<u16>(&json).is_ok() {
        let mut running = EXPLORERS.lock();
        if running.len() == EXPLORERS_MAX {
            running.pop_front();
        }
        running.push_back((request, json.clone(), worker));
    }
    Ok(text("application/json", json))
}

async fn counterexample(
    State(slots): State<Slots>,
    Name(name): Name<String>,
) -> Result<Json<search::SearchResult>, Refused> {
    compute(slots, move || search::counterexample(&name)).await.map(Json)
}

async fn run(
    State(slots): State<Slots>,
    Name(name): Name<String>,
    Query(Known { known }): Query<Known>,
    Extension(mut dir): Extension<PathBuf>,
) -> Result<Json<Story>, Refused> {
    let read = move || {
        if !catalogue::is_run(&dir) {
            // The name must not lead out of the directory.
            dir.push(Path::new(&name).file_name().unwrap_or_default());
        }
        let mut stream = raftlab_live::directory::judge(&dir)?.stream();
        let events_from = known.min(stream.events.len());
        stream.events.drain(..events_from);
        Ok(Story { stream, events_from })
    };
    compute(slots, read).await.map(Json)
}

#[derive(Debug, Serialize)]
struct Story {
    stream: Stream,
    events_from: usize,
}

#[derive(Debug, Deserialize)]
struct Known {
    /// Number of events that the page has already.
    #[serde(default)]
    known: usize,
}

impl Refused {
    fn new(error: String) -> Refused {
        Refused { error, line: None, limit: None }
    }

    fn exceeds(limit: Limit) -> Refused {
        let what = match limit {
            Limit::Steps => "is too long",
            Limit::Memory => "needs too much memory",
            Limit::Time => "takes too much time",
        };
        let error =
            format!("this session {what} for the web lab: go back in time, or save it and use `lab run`");
        Refused { limit: Some(limit), ..Refused::new(error) }
    }
}

impl From<Failure> for Refused {
    fn from(failure: Failure) -> Refused {
        Refused::new(failure.message)
    }
}

impl IntoResponse for Refused {
    /// Returns the error with status 200, because browsers log any other status as an error.
    fn into_response(self) -> Response {
        Json(self).into_response()
    }
}
