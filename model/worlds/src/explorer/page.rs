//! The files of the page of stateright's Explorer.
//!
//! stateright hands them out only through its own web server. So that server runs for a moment, with an empty model.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::panic::resume_unwind;
use std::thread::{sleep, spawn};
use std::time::Duration;

use raftlab_model::catch_panic;
use raftlab_viewer::escape;
use stateright::{Model, Path};

use super::World;

const FILES: [&str; 4] = ["/", "/app.css", "/app.js", "/knockout-3.5.0.js"];

/// Additions to the style sheet.
const STYLE: &str = include_str!("additions.css");

/// Explanation of the notation, for the end of the page.
const LEGEND: &str = include_str!("legend.html");

/// Replacements in the script. It must ask its own world instead of the root, and for the status more often.
/// Nothing is searched until the user asks for that.
const SCRIPT_EDITS: [(&str, &str); 4] = [
    ("🔎 Searching: ", "No violation so far: "),
    ("'/.", "'."),
    ("`/.", "`."),
    ("refreshStatus, 5000", "refreshStatus, 500"),
];

/// Replacements in the page: keys can scroll the diagram, and the path has the same numbers as the diagram.
const PAGE_EDITS: [(&str, &str); 3] = [
    ("en_US", "en"),
    ("data-bind=\"html:", "tabindex=\"0\" data-bind=\"html:"),
    ("class=\"path-list\"", "class=\"path-list\" start=\"-1\""),
];

/// Returns stateright's `page` for one of the worlds, with links to the others, its description, and the legend.
pub fn of_world(page: &str, worlds: &[World], shown: &World) -> String {
    let about = escape(&shown.about);
    let links = if worlds.len() > 1 {
        links(worlds, shown)
    } else {
        String::new()
    };
    let start = format!(
        "<script>if (!location.hash) history.replaceState(null, '', '#/steps{}');</script>",
        shown.start
    );

    let top = format!("</header><section class=\"world\">{links}<p>{about}</p></section>{start}");
    let page = page.replacen("</section>", &format!("{LEGEND}</section>"), 1);
    page.replacen("</header>", &top, 1)
}

fn links(worlds: &[World], shown: &World) -> String {
    let mut html = String::from("<nav aria-label=\"Properties\">");
    for group in worlds.chunk_by(|one, next| one.group == next.group) {
        let _ = write!(html, "<div><b>{}</b>", group[0].group);
        for World { name, label, .. } in group {
            let is_shown = *name == shown.name;
            let _ = write!(
                html,
                "<a href=\"/{name}/\" aria-current=\"{is_shown}\">{label}</a>"
            );
        }
        html += "</div>";
    }
    html + "</nav>"
}

/// Returns the contents of the files, by their paths.
pub fn files() -> io::Result<BTreeMap<&'static str, String>> {
    let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
    spawn(move || catch_panic(|| drop(Empty.checker().serve(address))));
    wait_for(address)?;

    let files = download(address);
    // This request ends the server, so it may get no response.
    let _ = get(address, "/.states");
    files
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

fn download(address: SocketAddr) -> io::Result<BTreeMap<&'static str, String>> {
    let mut files = BTreeMap::new();
    for path in FILES {
        let mut file = get(address, path)?;
        let edits: &[_] = match path {
            "/" => &PAGE_EDITS,
            "/app.js" => &SCRIPT_EDITS,
            _ => &[],
        };
        for (old, new) in edits {
            file = file.replace(old, new);
        }
        if path == "/app.css" {
            file += STYLE;
        }
        files.insert(path, file);
    }
    Ok(files)
}

fn get(address: SocketAddr, path: &str) -> io::Result<String> {
    let mut server = TcpStream::connect(address)?;
    // In HTTP/1.0, the body has no chunks, and ends with the connection.
    write!(server, "GET {path} HTTP/1.0\r\n\r\n")?;

    let mut response = String::new();
    server.read_to_string(&mut response)?;
    let (_, body) = response
        .split_once("\r\n\r\n")
        .ok_or(io::ErrorKind::InvalidData)?;
    Ok(body.to_string())
}

/// A model with one state.
struct Empty;

impl Model for Empty {
    type State = ();
    type Action = ();

    fn init_states(&self) -> Vec<()> {
        vec![()]
    }

    fn actions(&self, (): &(), _: &mut Vec<()>) {}

    fn next_state(&self, (): &(), (): ()) -> Option<()> {
        None
    }

    /// Ends the thread of the web server, which closes its port. stateright has no other way to stop it.
    fn as_svg(&self, _: Path<(), ()>) -> Option<String> {
        resume_unwind(Box::new(()))
    }
}
