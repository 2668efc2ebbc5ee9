//! The web server behind the page of stateright's Explorer.
//!
//! stateright's own server answers every web page that can reach it, and its search has no limit and cannot be stopped.

pub mod address;
mod found;
mod http;
mod page;
mod properties;
mod question;
mod steps;
mod world;

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, Scope};
use std::time::Duration;

use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use raftlab_common::untrusted::foreign;
use raftlab_common::{Failure, Verdict};
use raftlab_engine::{Limit, Progress};
use raftlab_search::Cancellation;
use raftlab_traces::browse;
use raftlab_traces::gallery::counted_states;
use serde::Serialize;
use serde_json::json;

use self::http::{Request, Response};
pub use self::page::Files;
use self::question::{Asked, Outcome};
use self::world::Answered;
pub use self::world::World;
use crate::plan::Plan;
use crate::report::verdict;
use crate::run::{Activity, Event, run};

/// Maximum duration of the search that starts by itself when a page opens.
const FIRST_SEARCH_TIME: Duration = Duration::from_secs(3);

/// Time without a request after which the page counts as closed, and its search ends. A browser lets a page in the
/// background ask for the status only once a minute.
const ABSENCE: Duration = Duration::from_secs(150);

/// Pause after a connection could not be accepted, for example because too many are open.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// An Explorer that has its port.
pub struct Explorer {
    listener: TcpListener,
    address: SocketAddr,
    /// Host name in the address that was asked for.
    hosts: Vec<String>,
    files: Files,
    /// Plan of the command, from which those of the searches follow.
    plan: Plan,
    /// Lock that a request holds while it starts a search.
    starting: Mutex<()>,
    /// The search for the latest question.
    question: Mutex<Arc<Asked>>,
}

/// Status of the search, with the names that the page expects.
#[derive(Default, Serialize)]
struct Status {
    /// True if all states were visited. The page then says that every property without a counterexample holds.
    done: bool,
    model: String,
    state_count: u64,
    unique_state_count: u64,
    /// The states so far, as `check run` prints them.
    states: String,
    max_depth: u32,
    properties: Vec<properties::Row>,
    /// Text that the page shows as the progress.
    #[serde(rename = "recent_path")]
    progress_text: String,
    is_searching: bool,
    /// Reason why a search that has ended without a violation proves nothing, as `check run` gives it.
    doubt: Option<String>,
}

impl Status {
    /// Returns the status before any search.
    fn new(world: &World) -> Status {
        Status {
            model: world.setup.bounds.to_string(),
            properties: properties::rows(world, None, Verdict::Incomplete),
            progress_text: "not searched yet".into(),
            ..Status::default()
        }
    }
}

/// A world, and the search in it.
struct Tab {
    world: World,
    status: Mutex<Status>,
    /// Signal that ends the latest search, because no page waits for it any more.
    cancellation: Mutex<Cancellation>,
}

/// All worlds that a page has opened.
struct Tabs {
    all: Mutex<Vec<Arc<Tab>>>,
    /// Number of the worlds that the Explorer has started with. They come first.
    examples: usize,
}

impl Tab {
    fn new(world: World) -> Arc<Tab> {
        Arc::new(Tab {
            status: Mutex::new(Status::new(&world)),
            world,
            cancellation: Mutex::default(),
        })
    }
}

impl Tabs {
    /// Ends all searches of whole worlds.
    fn abandon(&self) {
        for tab in self.all.lock().iter() {
            tab.cancellation.lock().cancel();
        }
    }

    /// Returns the tab of the world with this `name`, or without a name the first one. Creates a world at its first use.
    fn named(&self, name: Option<&str>) -> Result<Arc<Tab>, Failure> {
        let mut all = self.all.lock();
        let Some(name) = name else {
            return Ok(Arc::clone(&all[0]));
        };
        if let Some(tab) = all.iter().find(|tab| tab.world.name == name) {
            return Ok(Arc::clone(tab));
        }

        match address::world_named(name) {
            Ok(world) => {
                let tab = Tab::new(world);
                all.push(Arc::clone(&tab));
                Ok(tab)
            }
            Err(_) if all[0].world.is_meant_by(name) => Ok(Arc::clone(&all[0])),
            Err(failure) => Err(failure),
        }
    }
}

/// Splits a path into the name of a world, if it has one, and the file within that world.
fn split_world(path: &str) -> (Option<&str>, &str) {
    match path.strip_prefix('/').and_then(|rest| rest.split_once('/')) {
        Some((name, _)) if !name.starts_with('.') => (Some(name), &path[1 + name.len()..]),
        _ => (None, path),
    }
}

impl Explorer {
    /// Listens on an address, such as `127.0.0.1:3000`, to serve the page with these `files`.
    ///
    /// # Errors
    ///
    /// If the address cannot be used.
    pub fn bind(address: &str, files: Files, plan: Plan) -> Result<Explorer, Failure> {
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
            plan,
            starting: Mutex::new(()),
            question: Mutex::default(),
        })
    }

    /// Returns the address on which it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Answers requests until the process ends. Each world is at `/NAME/`. The first one is also at `/`, where its page
    /// puts the name into the address.
    pub fn serve(&self, worlds: Vec<World>) {
        // The threads below capture these by `move`, so they get references, which they can copy.
        let tabs = &Tabs {
            examples: worlds.len(),
            all: Mutex::new(worlds.into_iter().map(Tab::new).collect()),
        };
        let (notify_watchdog, notifications) = mpsc::channel();
        let notify_watchdog = &notify_watchdog;

        thread::scope(|scope| {
            // A watchdog ends all searches once no request has come for a while, because the page is then closed.
            scope.spawn(move || {
                loop {
                    if notifications.recv_timeout(ABSENCE) == Err(RecvTimeoutError::Timeout) {
                        tabs.abandon();
                    }
                }
            });

            let answer = move |request: &Request| {
                // Other web sites that are open in the same browser must not be able to use this server.
                if self.is_foreign(request) {
                    return Response::Foreign;
                }
                let _ = notify_watchdog.send(());
                self.respond(request, tabs, scope)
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
    fn respond<'s>(&self, request: &Request, tabs: &Tabs, scope: &'s Scope<'s, '_>) -> Response {
        let (path, query) = request.path.split_once('?').unwrap_or((&request.path, ""));
        let (name, file) = split_world(path);
        let tab = match tabs.named(name) {
            Ok(tab) => tab,
            Err(failure) => return Response::NotFound(failure.message),
        };
        let plan = |time| self.plan_of_search(&tab.world, time);
        let not_found = || Response::NotFound(format!("there is nothing at `{file}`"));

        // The buttons of the page send POST requests.
        if request.method == "POST" {
            match file {
                "/.runtocompletion" => self.start_search(&tab, tabs, plan(None), scope),
                "/.stop" => tab.cancellation.lock().cancel(),
                "/.cancel" => drop(self.cancel_question()),
                _ => {
                    return file
                        .strip_prefix("/.ask")
                        .and_then(|path| self.ask(&tab.world, path, query, tabs))
                        .map_or_else(not_found, Response::Content);
                }
            }
            return Response::Content(String::new());
        }

        // Opening the page of a world that has not been searched yet starts a short search.
        if file == "/" && tab.status.lock().state_count == 0 {
            self.start_search(&tab, tabs, plan(Some(FIRST_SEARCH_TIME)), scope);
        }
        match self.content(tabs, &tab, file) {
            Some(content) => Response::Content(content),
            // The files of a world are found relative to its address, so that must end with a slash.
            None if name.is_none() && !file.starts_with("/.") => {
                Response::Moved(format!("{file}/"))
            }
            None => not_found(),
        }
    }

    /// Returns the plan for searching a `world`, for at most this `time`.
    fn plan_of_search(&self, world: &World, time: Option<Duration>) -> Plan {
        let mut plan = self.plan.clone();
        plan.without = world.disabled;
        plan.search_in_explorer(world.setup.clone(), time)
    }

    /// Starts the search of a tab, unless it is running. The searches of the other `tabs` end, because each may use all the
    /// memory that is allowed.
    fn start_search<'s>(&self, tab: &Arc<Tab>, tabs: &Tabs, plan: Plan, scope: &'s Scope<'s, '_>) {
        let _starting = self.starting.lock();
        let mut status = tab.status.lock();
        if status.is_searching {
            return;
        }

        tabs.abandon();
        let cancellation = Cancellation::default();
        *tab.cancellation.lock() = cancellation.clone();
        let searched = Arc::clone(tab);
        let started = thread::Builder::new()
            .spawn_scoped(scope, move || search(&searched, &plan, &cancellation));
        status.is_searching = started.is_ok();
    }

    /// Answers the question in the `query` of an address, as JSON. The answer begins with the steps of `path`, unless that
    /// is empty. Returns `None` if these are not possible.
    fn ask(&self, world: &World, path: &str, query: &str, tabs: &Tabs) -> Option<String> {
        let prefix = match path {
            "" => None,
            path => Some(browse::follow(&world.model, path)?),
        };

        // The search for an answer needs the processor and the memory, so all other searches end.
        tabs.abandon();
        let asked = self.cancel_question();
        let expression = percent_decode_str(query).decode_utf8_lossy();
        let reply = match question::ask(&self.plan, world, &expression, prefix.as_ref(), &asked) {
            Outcome::Example(name) => json!({"world": name}),
            Outcome::Reply(reply) => json!(Answered {
                question: expression.into(),
                reply,
            }),
        };
        Some(reply.to_string())
    }

    /// Ends the search for the latest question. Returns the handle for the next one.
    fn cancel_question(&self) -> Arc<Asked> {
        let mut asked = self.question.lock();
        asked.cancellation.cancel();
        *asked = Arc::default();
        Arc::clone(&asked)
    }

    /// Returns what a path names in a world: its page, the progress of a search, something about one of its states, or a file.
    fn content(&self, tabs: &Tabs, tab: &Tab, file: &str) -> Option<String> {
        if let Some(path) = file.strip_prefix("/.states") {
            return Some(steps::next(&tab.world, path)?.to_string());
        }
        if let Some(path) = file.strip_prefix("/.view") {
            return Some(steps::view(&tab.world, path)?.to_string());
        }
        match file {
            "/" => {
                let all = tabs.all.lock();
                let examples: Vec<_> = all[..tabs.examples].iter().map(|tab| &tab.world).collect();
                Some(page::of_world(self.files.get(file)?, &examples, &tab.world))
            }
            "/.status" => Some(json!(*tab.status.lock()).to_string()),
            "/.percent" => Some(json!(self.question.lock().percent).to_string()),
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

/// Searches until the first violation or a limit, and keeps `status` up to date.
fn search(tab: &Tab, plan: &Plan, cancellation: &Cancellation) {
    let Tab { world, status, .. } = tab;
    let show_progress = |progress: &Progress| {
        let mut status = status.lock();
        status.state_count = progress.generated;
        status.unique_state_count = progress.states;
        status.states = counted_states(progress.states, progress.states);
        status.max_depth = progress.depth;
        status.progress_text = "searching".into();
    };
    let results = run(plan, cancellation, &|event| {
        if let Event::Working(_, Activity::Exploring(_, progress)) = event {
            show_progress(progress);
        }
    });
    let outcome = results.and_then(|mut results| {
        let verdict = results.verdict();
        let explanation = verdict::explanation(&results);
        Ok((results.worlds.swap_remove(0).result?, verdict, explanation))
    });

    // Show the final counts. `show_progress` locks the status, so this must come before the lock below.
    if let Ok((result, ..)) = &outcome {
        show_progress(&result.report.progress);
    }

    let mut status = status.lock();
    status.is_searching = false;
    let (result, verdict, explanation) = match outcome {
        Ok(outcome) => outcome,
        Err(failure) => {
            status.progress_text = failure.message;
            return;
        }
    };

    status.states = counted_states(result.report.progress.states, result.report.full_states);
    status.properties = properties::rows(world, Some(&result), verdict);
    status.done = matches!(verdict, Verdict::Verified | Verdict::Vacuous);
    status.doubt = (verdict == Verdict::Vacuous).then_some(explanation);
    status.progress_text = match result.limit() {
        _ if verdict == Verdict::Incomplete && cancellation.is_cancelled() => {
            "incomplete: the search was stopped"
        }
        Some(Limit::Time) | None if verdict == Verdict::Incomplete => {
            "incomplete: press “Run to completion”"
        }
        _ => result.ending(),
    }
    .into();
}
