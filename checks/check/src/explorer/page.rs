//! The page of stateright's Explorer, with our additions.
//!
//! We change nothing in stateright's files, and only append to them. stateright hands these files out only through its
//! own web server, so we start that server with an empty model, and download them from it.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread::{sleep, spawn};
use std::time::Duration;

use raftlab_traces::gallery;
use raftlab_viewer::{STYLE, escape, import_map};
use serde::{Deserialize, Serialize};
use serde_json::json;
use stateright::Model;

use super::address::with_disabled_rule;
use super::world::{RULE, STORY, World};

/// Our scripts, which share one scope. They come with the page's first script, so they run before its `app.js`.
const SCRIPTS: [&str; 5] = [
    include_str!("connection.js"),
    include_str!("path.js"),
    include_str!("state.js"),
    include_str!("question.js"),
    include_str!("additions.js"),
];

/// Returns the files of the page, each with the text that we append to it. The viewer draws the logs.
fn additions() -> [(&'static str, String); 4] {
    [
        ("/", import_map(&[]) + include_str!("additions.html")),
        ("/app.css", [STYLE, include_str!("additions.css")].concat()),
        ("/app.js", String::new()),
        ("/knockout-3.5.0.js", SCRIPTS.concat()),
    ]
}

/// The contents of the files of the page, by their paths.
#[derive(Serialize, Deserialize)]
pub struct Files(BTreeMap<String, String>);

impl Files {
    /// Gets the files from stateright's web server. That server cannot be stopped, and a single request can make it abort
    /// its process. So call this only in a process that ends right afterwards.
    ///
    /// # Errors
    ///
    /// If that server does not start, or does not answer.
    pub fn download() -> io::Result<Files> {
        let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        spawn(move || drop(Empty.checker().serve(address)));
        wait_for(address)?;

        let mut files = BTreeMap::new();
        for (path, addition) in additions() {
            files.insert(path.to_string(), download(address, path)? + &addition);
        }
        Ok(Files(files))
    }

    pub(super) fn get(&self, path: &str) -> Option<&str> {
        self.0.get(path).map(String::as_str)
    }
}

/// Returns the `page` for the world `shown`, with the data from which our script fills in its header. `examples` are the
/// worlds that it lists.
pub fn of_world(page: &str, examples: &[&World], shown: &World) -> String {
    let names = |world: &&World| [world.name.clone(), world.label.clone()];
    let rules = gallery::all().map(|entry| {
        let built_in = format!("{RULE}{}", entry.name);
        let own_name = shown.own_name.clone();
        let in_own_bounds = own_name.map(|name| with_disabled_rule(name, Some(entry)));
        json!({
            "rule": entry.name,
            "statement": entry.statement,
            "built_in": built_in,
            "in_own_bounds": in_own_bounds,
        })
    });
    let stories = gallery::STORIES
        .iter()
        .map(|(name, _)| [format!("{STORY}{name}"), (*name).into()]);
    let data = json!({
        "name": shown.name,
        "own_name": shown.own_name,
        "label": shown.label,
        "about": shown.about,
        "bounds": shown.setup.bounds.to_string(),
        "start": shown.start,
        "is_free": shown.is_free,
        "is_violated": shown.is_violated,
        "answer": shown.answer,
        "disabled": shown.disabled.map(|entry| entry.name),
        "examples": examples.iter().map(names).collect::<Vec<_>>(),
        "stories": stories.collect::<Vec<_>>(),
        "rules": rules.collect::<Vec<_>>(),
    });
    let data = escape(&data.to_string());
    format!("{page}<div id=\"world\" data-world=\"{data}\"></div>")
}

/// Waits for up to ten seconds until the server listens.
fn wait_for(address: SocketAddr) -> io::Result<()> {
    for _ in 0..1000 {
        if TcpStream::connect(address).is_ok() {
            return Ok(());
        }
        sleep(Duration::from_millis(10));
    }
    Err(io::ErrorKind::TimedOut.into())
}

fn download(address: SocketAddr, path: &str) -> io::Result<String> {
    let mut server = TcpStream::connect(address)?;
    server.set_read_timeout(Some(Duration::from_secs(30)))?;
    // In HTTP/1.0, the body has no chunks, and ends with the connection.
    write!(server, "GET {path} HTTP/1.0\r\n\r\n")?;

    let mut response = String::new();
    server.read_to_string(&mut response)?;
    let (_, body) = response
        .split_once("\r\n\r\n")
        .ok_or(io::ErrorKind::InvalidData)?;
    Ok(body.to_string())
}

/// A model without any state.
struct Empty;

impl Model for Empty {
    type State = ();
    type Action = ();

    fn init_states(&self) -> Vec<()> {
        Vec::new()
    }

    fn actions(&self, (): &(), _: &mut Vec<()>) {}

    fn next_state(&self, (): &(), (): ()) -> Option<()> {
        None
    }
}
