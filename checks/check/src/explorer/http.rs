//! As much of HTTP as the Explorer needs: one request for each connection, of which only the head is read.
//!
//! No request of the page has a body, so nothing here depends on a length that a client claims. The small servers among
//! the libraries trust such lengths, and the others need an asynchronous runtime, which would slow down the build.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

use raftlab_viewer::escape;

/// Maximum size of the head of a request, in bytes.
const HEAD_BYTES_MAX: usize = 64 << 10;
/// Maximum number of headers in a request.
const HEADERS_MAX: usize = 100;
/// Time for which a connection waits for its client: for the request, for each write, and for its end.
const PATIENCE: Duration = Duration::from_secs(10);

/// The head of a request.
pub struct Request {
    pub method: String,
    pub path: String,
    /// Values of the headers, by their names in lower case.
    pub headers: BTreeMap<String, String>,
}

/// The answer to a request.
pub enum Response {
    Content(String),
    /// The page has this other path.
    Moved(String),
    Malformed,
    Foreign,
    /// The address names nothing, for this reason.
    NotFound(String),
}

/// Reads a request, and sends what `answer` returns for it. Fails if the client is too slow, or has gone.
pub fn converse(
    mut stream: &TcpStream,
    answer: impl FnOnce(&Request) -> Response,
) -> io::Result<()> {
    let response = match read_request(stream)? {
        Some(request) => answer(&request),
        None => Response::Malformed,
    };
    let location = match &response {
        Response::Moved(path) => format!("Location: {path}\r\n"),
        _ => String::new(),
    };
    let (status, body) = match response {
        Response::Content(body) => ("200 OK", body),
        Response::Moved(_) => ("307 Temporary Redirect", String::new()),
        Response::Malformed => ("400 Bad Request", String::new()),
        Response::Foreign => (
            "403 Forbidden",
            "use the address that the Explorer printed".into(),
        ),
        Response::NotFound(reason) => ("404 Not Found", not_found(&reason)),
    };

    let length = body.len();
    let text = format!(
        "HTTP/1.1 {status}\r\n{location}Connection: close\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    stream.set_write_timeout(Some(PATIENCE))?;
    stream.write_all(text.as_bytes())?;

    // Closing a connection with unread data would reset it, and the client could lose the response.
    stream.shutdown(Shutdown::Write)?;
    let deadline = Instant::now() + PATIENCE;
    while !read_some(stream, deadline)?.is_empty() {}
    Ok(())
}

/// Returns the page for an address that names nothing, for this `reason`.
fn not_found(reason: &str) -> String {
    format!(
        "<!doctype html><html lang=en><meta charset=utf-8><meta name=viewport content=\"width=device-width\">\
         <title>raftlab</title><p>The Explorer cannot open this address: {}<p>The address may be cut off, or the core may \
         have changed since it was made. <a href=/>Open the Explorer</a>",
        escape(reason)
    )
}

/// Returns `None` if the head is malformed, cut off, or too large.
fn read_request(stream: &TcpStream) -> io::Result<Option<Request>> {
    let deadline = Instant::now() + PATIENCE;
    let mut head = Vec::new();
    while head.len() < HEAD_BYTES_MAX {
        let bytes = read_some(stream, deadline)?;
        head.extend(&bytes);

        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut parsed = httparse::Request::new(&mut headers);
        match parsed.parse(&head) {
            Ok(httparse::Status::Complete(_)) => return Ok(Request::of(&parsed)),
            Ok(httparse::Status::Partial) if !bytes.is_empty() => {}
            _ => break,
        }
    }
    Ok(None)
}

/// Returns the next bytes from the client, or none if it has closed the connection. Fails at the deadline.
fn read_some(mut stream: &TcpStream, deadline: Instant) -> io::Result<Vec<u8>> {
    let remaining = deadline.checked_duration_since(Instant::now());
    stream.set_read_timeout(Some(remaining.ok_or(io::ErrorKind::TimedOut)?))?;

    let mut buffer = [0; 4096];
    let length = stream.read(&mut buffer)?;
    Ok(buffer[..length].to_vec())
}

impl Request {
    fn of(parsed: &httparse::Request) -> Option<Request> {
        let mut headers = BTreeMap::new();
        for header in &*parsed.headers {
            let value = String::from_utf8_lossy(header.value).into_owned();
            headers.entry(header.name.to_lowercase()).or_insert(value);
        }

        Some(Request {
            method: parsed.method?.to_string(),
            path: parsed.path?.to_string(),
            headers,
        })
    }
}
