//! The web server behind the page of stateright's Explorer.
//!
//! stateright's own server answers every web page that can reach it, and its search has no limit and cannot be stopped.

mod http;
mod page;
mod properties;
mod question;
mod state;
mod world;

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, Scope};
use std::time::Duration;

use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use raftlab_actors::{Property, RaftModel};
use raftlab_common::Failure;
use raftlab_common::untrusted::foreign;
use raftlab_engine::{Limit, Progress};
use raftlab_suites::search::{self, Plan};
use raftlab_traces::browse;
use raftlab_traces::execution::Execution;
use raftlab_viewer::draw;
use serde::Serialize;
use serde_json::{Value, json};
use stateright::Model;

use self::http::{Request, Response};
pub use self::page::Files;
pub use self::world::World;

/// Maximum duration of the search that starts by itself when a page opens.
const FIRST_SEARCH_TIME: Duration = Duration::from_secs(3);

/// Time without a request after which the page counts as closed, and its search ends. A browser lets a page in the
/// background ask for the status only once a minute.
const ABSENCE: Duration = Duration::from_secs(150);

/// Pause after a connection could not be accepted, for example because too many are open.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Maximum number of steps in a path. Each request repeats and draws all of them.
const PATH_STEPS_MAX: usize = 1000;

/// An Explorer that has its port.
pub struct Explorer {
    listener: TcpListener,
    address: SocketAddr,
    /// Host name in the address that was asked for.
    hosts: Vec<String>,
    files: Files,
    /// Lock that a request holds while it starts a search.
    starting: Mutex<()>,
    /// Flag that ends the search for the latest question.
    question: Mutex<Arc<AtomicBool>>,
}

/// Status of the search, with the names that the page expects.
#[derive(Default, Serialize)]
struct Status {
    /// True if all states were visited. The page then says that every property without a counterexample holds.
    done: bool,
    model: String,
    state_count: u64,
    unique_state_count: u64,
    max_depth: u32,
    properties: Vec<properties::Row>,
    /// Text that the page shows as the progress.
    #[serde(rename = "recent_path")]
    progress_text: String,
    is_searching: bool,
}

impl Status {
    /// Returns the status before any search.
    fn new(world: &World) -> Status {
        Status {
            model: world.setup.bounds.to_string(),
            properties: properties::rows(world, None),
            progress_text: "not searched yet".into(),
            ..Status::default()
        }
    }
}

/// A world, and the search in it.
struct Tab<'a> {
    world: &'a World,
    status: Mutex<Status>,
    /// True if the search must end, because no page waits for it any more.
    is_abandoned: Arc<AtomicBool>,
}

impl Tab<'_> {
    fn abandon(&self) {
        self.is_abandoned.store(true, Ordering::Relaxed);
    }
}

impl Explorer {
    /// Listens on an address, such as `127.0.0.1:3000`, to serve the page with these `files`.
    ///
    /// # Errors
    ///
    /// If the address cannot be used.
    pub fn bind(address: &str, files: Files) -> Result<Explorer, Failure> {
        let listener = TcpListener::bind(address).map_err(|error| {
            Failure::io(format!(
                "cannot listen on {address}: {error}; try another port, such as --addr 127.0.0.1:3001"
            ))
        })?;

        let host = address.rsplit_once(':').map(|(host, _)| host.to_string());
        Ok(Explorer {
            hosts: Vec::from_iter(host),
            address: listener.local_addr()?,
            listener,
            files,
            starting: Mutex::new(()),
            question: Mutex::default(),
        })
    }

    /// Returns the address on which it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Answers requests until the process ends. Each world is at `/NAME/`, and the first one also at `/`. The tables of
    /// a search may take up to `bytes_max`.
    pub fn serve(&self, worlds: &[World], bytes_max: u64) {
        let tabs: Vec<_> = worlds
            .iter()
            .map(|world| Tab {
                world,
                status: Mutex::new(Status::new(world)),
                is_abandoned: Arc::default(),
            })
            .collect();

        // The threads below capture these by `move`, so they get references, which they can copy.
        let tabs = &tabs[..];
        let (notify_watchdog, notifications) = mpsc::channel();
        let notify_watchdog = &notify_watchdog;

        thread::scope(|scope| {
            // A watchdog ends all searches once no request has come for a while, because the page is then closed.
            scope.spawn(move || {
                loop {
                    if notifications.recv_timeout(ABSENCE) == Err(RecvTimeoutError::Timeout) {
                        tabs.iter().for_each(Tab::abandon);
                    }
                }
            });

            let answer = move |request: &Request| {
                // Other web sites that are open in the same browser must not be able to use this server.
                if self.is_foreign(request) {
                    return Response::Foreign;
                }
                let _ = notify_watchdog.send(());
                self.respond(request, worlds, tabs, bytes_max, scope)
            };

            // Each connection has a thread of its own, so whatever goes wrong with it affects no other.
            for connection in self.listener.incoming() {
                let started = connection.and_then(|stream| {
                    thread::Builder::new()
                        .spawn_scoped(scope, move || http::converse(&stream, answer))
                });
                // Too many connections may be open. Pause instead of retrying in a busy loop.
                if started.is_err() {
                    thread::sleep(ACCEPT_PAUSE);
                }
            }
        });
    }

    /// Answers a request of the page. A search that the request starts runs on a new thread of `scope`.
    fn respond<'s>(
        &self,
        request: &Request,
        worlds: &[World],
        tabs: &'s [Tab<'_>],
        bytes_max: u64,
        scope: &'s Scope<'s, '_>,
    ) -> Response {
        let (tab, file) = route(tabs, &request.path);
        let plan = |timeout| Plan {
            timeout,
            max_memory: Some(bytes_max),
            cancellation: Arc::clone(&tab.is_abandoned).into(),
            ..Plan::default()
        };

        // The buttons of the page send POST requests.
        if request.method == "POST" {
            return match file.split_once('?').unwrap_or((file, "")) {
                ("/.runtocompletion", _) => {
                    self.start_search(tab, tabs, plan(None), scope);
                    Response::Content(String::new())
                }
                // The search for an answer may use all the memory that is allowed, so the other searches must end.
                ("/.ask", query) => {
                    tabs.iter().for_each(Tab::abandon);
                    Response::Content(self.ask(tab.world, query, plan(None)))
                }
                ("/.cancel", _) => {
                    self.cancel_question();
                    Response::Content(String::new())
                }
                _ => Response::NotFound,
            };
        }

        // Opening the page of a world that has not been searched yet starts a short search.
        if file == "/" && tab.status.lock().state_count == 0 {
            self.start_search(tab, tabs, plan(Some(FIRST_SEARCH_TIME)), scope);
        }
        self.content(worlds, tab, file)
            .map_or(Response::NotFound, Response::Content)
    }

    /// Starts the search of a tab, unless it is running. The searches of the other `tabs` end, because each may use all the
    /// memory that is allowed.
    fn start_search<'s>(
        &self,
        tab: &'s Tab<'_>,
        tabs: &[Tab<'_>],
        plan: Plan,
        scope: &'s Scope<'s, '_>,
    ) {
        let _starting = self.starting.lock();
        let mut status = tab.status.lock();
        if status.is_searching {
            return;
        }

        tabs.iter().for_each(Tab::abandon);
        tab.is_abandoned.store(false, Ordering::Relaxed);
        let started = thread::Builder::new().spawn_scoped(scope, move || search(tab, &plan));
        status.is_searching = started.is_ok();
    }

    /// Answers the question in the `query` of an address, as JSON. The search for any earlier question ends.
    fn ask(&self, world: &World, query: &str, plan: Plan) -> String {
        let plan = Plan {
            cancellation: self.cancel_question().into(),
            ..plan
        };
        let expression = percent_decode_str(query).decode_utf8_lossy();
        json!(question::ask(world, &expression, plan)).to_string()
    }

    /// Ends the search for the latest question. Returns the flag that will end the next one.
    fn cancel_question(&self) -> Arc<AtomicBool> {
        let mut is_cancelled = self.question.lock();
        is_cancelled.store(true, Ordering::Relaxed);
        *is_cancelled = Arc::default();
        Arc::clone(&is_cancelled)
    }

    /// Returns what a path names in a world: its page, its status, the steps that are possible in a state, or a file.
    fn content(&self, worlds: &[World], tab: &Tab<'_>, file: &str) -> Option<String> {
        if let Some(path) = file.strip_prefix("/.states") {
            return Some(steps(&tab.world.model, path)?.to_string());
        }
        match file {
            "/" => Some(page::of_world(self.files.get(file)?, worlds, tab.world)),
            "/.status" => Some(json!(*tab.status.lock()).to_string()),
            "/favicon.ico" => Some(String::new()),
            _ => self.files.get(file).map(String::from),
        }
    }

    /// Returns whether a request may come from another web site.
    fn is_foreign(&self, request: &Request) -> bool {
        let header = |name: &str| request.headers.get(name).map(String::as_str);
        foreign(header, &self.hosts).is_some()
    }
}

/// Returns the tab that a URL belongs to, and the rest of the URL.
fn route<'t, 'u>(tabs: &'t [Tab<'t>], url: &'u str) -> (&'t Tab<'t>, &'u str) {
    for tab in tabs {
        if let Some(file) = url.strip_prefix(&format!("/{}", tab.world.name))
            && file.starts_with('/')
        {
            return (tab, file);
        }
    }
    (&tabs[0], url)
}

/// Returns the steps that are possible after a [path](browse::path), each with the state to which it leads, in the JSON
/// format of stateright's page. Returns `None` if the path is not possible, or too long.
fn steps(model: &RaftModel, path: &str) -> Option<Value> {
    if path.matches('/').count() > PATH_STEPS_MAX {
        return None;
    }
    let execution = browse::follow(model, path)?;

    // Describes the last state of an execution, as the page expects it. `index` is the position of its last step
    // among the possible ones, which the page appends to the path when the user takes that step.
    let describe = |index: usize, execution: Execution| {
        let mut safety = Property::all().filter(|property| !property.is_liveness());
        let violated = safety.find(|property| execution.violation(property).is_some());
        let stream = execution.stream("", violated);
        json!({
            "actionIndex": index,
            "outcome": state::html(&execution),
            "state": format!("{:#?}", execution.last()),
            "svg": draw::svg(&stream),
            // The page needs these only for its verdicts on single states, which we hide.
            "properties": [],
        })
    };

    // An empty path asks for the initial states.
    if path.split('/').all(str::is_empty) {
        return Some(json!([describe(0, execution)]));
    }

    let mut steps = Vec::new();
    for (index, (action, _)) in model.next_steps(execution.last()).into_iter().enumerate() {
        let mut next = execution.clone();
        let label = next.push(model, action)?.label.clone();
        let mut step = describe(index, next);
        step["action"] = label.into();
        steps.push(step);
    }
    Some(steps.into())
}

/// Searches until the first violation or a limit, and keeps `status` up to date.
fn search(tab: &Tab<'_>, plan: &Plan) {
    let Tab { world, status, .. } = tab;
    let show_progress = |progress: &Progress| {
        let mut status = status.lock();
        status.state_count = progress.generated;
        status.unique_state_count = progress.states;
        status.max_depth = progress.depth;
        status.progress_text = "searching".into();
    };
    let result = search::search(
        &world.name,
        world.setup.clone().with_situations(),
        plan,
        &show_progress,
    );

    // Show the final counts. `show_progress` locks the status, so this must come before the lock below.
    if let Ok(result) = &result {
        show_progress(&result.report.progress);
    }

    let mut status = status.lock();
    status.is_searching = false;
    let result = match result {
        Ok(result) => result,
        Err(failure) => {
            status.progress_text = failure.message;
            return;
        }
    };

    status.properties = properties::rows(world, Some(&result));
    status.done = result.is_complete();
    status.progress_text = match result.report.limit {
        Some(Limit::Time) => "incomplete: press “Run to completion”",
        Some(Limit::Interrupt) => "incomplete: the page was closed, or another search began",
        _ => result.ending(),
    }
    .into();
}
