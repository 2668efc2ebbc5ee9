//! The files of the page of stateright's Explorer.
//!
//! stateright hands them out only through its own web server. So that server runs for a moment, with an empty model.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::panic::resume_unwind;
use std::thread::{sleep, spawn};
use std::time::Duration;

use raftlab_model::catch_panic;
use stateright::{Model, Path};

const FILES: [&str; 4] = ["/", "/app.css", "/app.js", "/knockout-3.5.0.js"];

/// Additions to the style sheet, which keep the diagram, the state and the next steps on the first screen. Long parts
/// scroll. The diagram starts at its end.
const STYLE: &str = "
.hscroll { max-height: 58vh; display: flex; flex-direction: column-reverse; }
.hscroll svg { flex: none; max-width: 100%; height: auto; }
.path-list { max-height: 24vh; overflow: auto; margin: 0.3em 0; }
.main-flex-left, .main-flex-right { min-width: 0; }
.main-flex-left h3 { display: none; }
@media (max-width: 860px) {
    .main-flex-right { order: -1; margin: 0 5px; }
    .hscroll { width: auto; max-height: 45vh; }
}
";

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
