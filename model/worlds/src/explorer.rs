//! The web server behind the page of stateright's Explorer.
//!
//! stateright's own server answers every web page that can reach it, and its search has no limit and cannot be stopped.

mod page;

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use raftlab_common::Failure;
use raftlab_common::untrusted::foreign;
use raftlab_engine::{Discovery, Limit, Progress, explore};
use raftlab_model::{Property, RaftModel, label};
use raftlab_viewer::draw;
use raftlab_viewer::stream::Stream;
use serde::Serialize;
use serde_json::{Value, json};
use stateright::{Expectation, Model};
use tiny_http::{Method, Request, Response, Server};

use crate::browse;
use crate::execution::Execution;

/// An Explorer that has its port.
pub struct Explorer {
    server: Server,
    address: SocketAddr,
    /// Host name in the address that was asked for.
    hosts: Vec<String>,
    files: BTreeMap<&'static str, String>,
    /// Form in which commands are shown. By default they are text already, as those of the model are.
    pub commands: Option<Commands>,
}

/// Functions that show encoded commands as text.
#[derive(Clone, Copy, Debug)]
pub struct Commands {
    /// Returns the events of an execution.
    pub stream: fn(&Execution, Option<&Property>) -> Stream,
    /// Returns a text with each encoded command replaced.
    pub text: fn(String) -> String,
}

/// Limits of the search that the button "Run to completion" starts.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum duration.
    pub time: Duration,
    /// Maximum size of the tables.
    pub bytes: u64,
    /// Time without a request after which the page counts as closed. It asks for the status every 5 seconds.
    pub absence: Duration,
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
    /// Each property with the path to its counterexample, if there is one.
    properties: Vec<(Expectation, String, Option<String>)>,
    /// Text that the page shows as the progress.
    recent_path: String,
    is_searching: bool,
}

impl Status {
    /// Returns the status before any search.
    fn new(model: &RaftModel) -> Status {
        // A line for each property would fill the screen, so all share one line until a search finds a violation.
        let properties: Vec<_> = model.setup().judged().collect();
        let name = match properties[..] {
            [only] => only.name.to_string(),
            _ => format!("all {} properties", properties.len()),
        };
        Status {
            model: model.setup().bounds.to_string(),
            properties: vec![(Expectation::Always, name, None)],
            ..Status::default()
        }
    }
}

impl Explorer {
    /// Listens on an address, such as `127.0.0.1:3000`.
    ///
    /// # Errors
    ///
    /// If the address cannot be used.
    pub fn bind(address: &str) -> Result<Explorer, Failure> {
        let failed = |error: &dyn std::fmt::Display| {
            Failure::io(format!("cannot start the Explorer: {error}"))
        };
        let listener = TcpListener::bind(address).map_err(|error| {
            Failure::io(format!(
                "cannot listen on {address}: {error}; try another port, such as --addr 127.0.0.1:3001"
            ))
        })?;

        let host = address.rsplit_once(':').map(|(host, _)| host.to_string());
        Ok(Explorer {
            hosts: Vec::from_iter(host),
            address: listener.local_addr().map_err(|error| failed(&error))?,
            server: Server::from_listener(listener, None).map_err(|error| failed(&error))?,
            commands: None,
            files: page::files().map_err(|error| failed(&error))?,
        })
    }

    /// Returns the address on which it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Answers requests until `stop` is set. The flag is read when a request arrives, or after [`Limits::absence`]
    /// without any request.
    pub fn serve(&self, model: &RaftModel, limits: Limits, stop: &AtomicBool) {
        let status = &Mutex::new(Status::new(model));
        let is_closed = &AtomicBool::new(false);

        std::thread::scope(|scope| {
            while let Ok(request) = self.server.recv_timeout(limits.absence) {
                // A search that is running ends when no page waits for it any more.
                let must_stop = stop.load(Ordering::Relaxed);
                is_closed.store(must_stop || request.is_none(), Ordering::Relaxed);
                if must_stop {
                    break;
                }
                let Some(request) = request else { continue };

                let (code, body) = match (request.method(), request.url()) {
                    _ if self.is_foreign(&request) => {
                        (403, "use the address that the Explorer printed".to_string())
                    }
                    (Method::Get, "/.status") => (200, json!(*status.lock()).to_string()),
                    (Method::Post, "/.runtocompletion") => {
                        let was_searching =
                            std::mem::replace(&mut status.lock().is_searching, true);
                        if !was_searching {
                            scope.spawn(move || search(model, limits, is_closed, status));
                        }
                        (200, String::new())
                    }
                    (_, url) => match self.content(model, url, status) {
                        Some(body) => (200, body),
                        None => (404, String::new()),
                    },
                };

                // Ignore errors, because the client may have closed the connection.
                let _ = request.respond(Response::from_data(body).with_status_code(code));
            }
        });
    }

    /// Returns what a URL names: the steps that are possible in a state, or a file of the page.
    fn content(&self, model: &RaftModel, url: &str, status: &Mutex<Status>) -> Option<String> {
        let Some(path) = url.strip_prefix("/.states") else {
            return self.files.get(url).cloned();
        };
        let properties = json!(status.lock().properties);
        steps(model, path, &properties, self.commands).map(|json| json.to_string())
    }

    /// Returns whether a request may come from another web site.
    fn is_foreign(&self, request: &Request) -> bool {
        let header = |name: &str| {
            // The web lab opens the page from another port, so this header is ignored for the page itself. That is
            // harmless: the page alone reveals nothing, and starts nothing.
            if request.url() == "/" && name == "sec-fetch-site" {
                return None;
            }
            let mut headers = request.headers().iter();
            let found =
                headers.find(|header| header.field.as_str().as_str().eq_ignore_ascii_case(name))?;
            Some(found.value.as_str())
        };
        foreign(header, &self.hosts).is_some()
    }
}

/// Returns the steps that are possible after a [path](browse::path), or `None` if the path is not possible.
fn steps(
    model: &RaftModel,
    path: &str,
    properties: &Value,
    commands: Option<Commands>,
) -> Option<Value> {
    let execution = browse::follow(model, path)?;
    let plain = Commands {
        stream: |execution, violated| execution.stream("", violated),
        text: |text| text,
    };
    let Commands { stream, text } = commands.unwrap_or(plain);

    // Describes the last state of an execution, as the page expects it.
    let describe = |index: usize, execution: &Execution| {
        let mut safety = Property::all().filter(|property| !property.is_liveness());
        let violated = safety.find(|property| execution.violation(property).is_some());
        json!({
            "actionIndex": index,
            "state": text(format!("{:#?}", execution.last())),
            "svg": draw::svg(&stream(execution, violated)),
            "properties": properties,
        })
    };

    // An empty path asks for the initial states.
    if path.split('/').all(str::is_empty) {
        return Some(json!([describe(0, &execution)]));
    }

    let mut steps = Vec::new();
    for (index, (action, _)) in model.next_steps(execution.last()).into_iter().enumerate() {
        let mut next = execution.clone();
        let label = next.push(model, action)?.label.clone();
        let outcome = next.record(execution.steps.len()).join("\n");

        let mut step = describe(index, &next);
        step["action"] = text(label).into();
        step["outcome"] = text(outcome).into();
        steps.push(step);
    }
    Some(steps.into())
}

/// Searches until the first violation or a limit, and keeps `status` up to date.
fn search(model: &RaftModel, limits: Limits, is_closed: &AtomicBool, status: &Mutex<Status>) {
    let show_progress = |progress: &Progress| {
        let mut status = status.lock();
        status.state_count = progress.generated;
        status.unique_state_count = progress.states;
        status.max_depth = progress.depth;
        status.recent_path = "searching".into();
    };
    let result = explore(model)
        .threads(1)
        .symmetry(false)
        .interrupt(is_closed)
        .on_progress(show_progress)
        .timeout(limits.time)
        .max_memory(limits.bytes.try_into().unwrap_or(usize::MAX))
        .run();
    if let Ok(report) = &result {
        show_progress(&report.progress);
    }

    let mut status = status.lock();
    status.is_searching = false;
    let report = match result {
        Ok(report) => report,
        Err(error) => {
            status.recent_path = format!("the search failed: {error}");
            return;
        }
    };

    let property_status = |violation: &Discovery<RaftModel>| {
        let path = browse::path(model, violation.path.iter().map(label)).ok();
        let path = path.map(|path| path.trim_start_matches('/').to_string());
        (Expectation::Always, violation.property.to_string(), path)
    };
    let is_violated = report.violations().next().is_some();
    if is_violated {
        status.properties = report.violations().map(property_status).collect();
    }

    status.done = report.is_complete() && !is_violated;
    status.recent_path = match report.limit {
        _ if is_violated => "stopped at the first violation",
        None => "",
        Some(Limit::Interrupt) => "incomplete: the page was closed",
        Some(_) => "incomplete: stopped at a limit of time or memory",
    }
    .into();
}
