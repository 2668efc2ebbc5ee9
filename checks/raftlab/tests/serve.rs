//! `raftlab serve`: what a click touches, clients that leave, and pages of other sites. The limits of sessions are tested
//! in `raftlab-course`.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use raftlab_testing::wording;
use serde_json::{Value, json};

/// A running `raftlab serve`.
struct WebLab {
    process: Child,
    port: u16,
    /// Rest of the printed address, after the port and its slash.
    path: String,
}

impl WebLab {
    fn start() -> WebLab {
        WebLab::start_with(&["serve", "--no-open", "--quiet", "--addr", "127.0.0.1:0"])
    }

    fn start_with(args: &[&str]) -> WebLab {
        let mut process = crate::lab()
            .args(args)
            .stdout(Stdio::piped())
            .spawn()
            .expect("lab starts");

        let mut line = String::new();
        let mut stdout = BufReader::new(process.stdout.take().expect("stdout"));
        stdout.read_line(&mut line).expect("a line");
        let (_, after_host) = line.trim().rsplit_once(':').expect("an address");
        let (port, path) = after_host.split_once('/').unwrap_or((after_host, ""));
        WebLab {
            process,
            port: port.parse().expect("a port"),
            path: path.to_string(),
        }
    }

    fn post(&self, path: &str, body: &Value) -> Value {
        let connection = send(self.port, &format!("POST {path}"), OWN, &body.to_string());
        let (_, response) = receive(connection);
        serde_json::from_str(&response).expect("JSON")
    }

    /// Returns whether the server uses the processor during the next 300 ms.
    fn is_working(&self) -> bool {
        let ticks = || {
            let stat =
                fs::read_to_string(format!("/proc/{}/stat", self.process.id())).expect("it runs");
            stat.split(' ')
                .nth(13)
                .expect("its time in user mode")
                .to_string()
        };
        let before = ticks();
        std::thread::sleep(Duration::from_millis(300));
        ticks() != before
    }
}

impl Drop for WebLab {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

const OWN: &str = "Host: localhost";

fn send(port: u16, request: &str, headers: &str, body: &str) -> TcpStream {
    let mut server = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    let json = format!(
        "Content-Type: application/json\r\nContent-Length: {}",
        body.len()
    );
    // In one piece: a server that refuses a request before its body arrives would reset the connection.
    server
        .write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n{json}\r\n\r\n{body}").as_bytes())
        .expect("a request");
    server
}

/// Returns the status and the body of the response.
fn receive(mut server: TcpStream) -> (u16, String) {
    let mut response = String::new();
    server.read_to_string(&mut response).expect("a response");
    let (head, body) = response.split_once("\r\n\r\n").expect("a body");
    (
        head.split(' ')
            .nth(1)
            .and_then(|status| status.parse().ok())
            .expect("a status"),
        body.to_string(),
    )
}

/// Waits for a value, but gives up before the server's own timeout.
fn eventually<T>(value: impl Fn() -> Option<T>) -> T {
    for _ in 0..4000 {
        std::thread::sleep(Duration::from_millis(10));
        if let Some(value) = value() {
            return value;
        }
    }
    panic!("it does not happen")
}

/// A click on the course's page sends a request to the API. `strace` watches the server while it answers such requests.
#[test]
#[ignore = "needs strace"]
fn a_click_opens_no_file_and_starts_no_process() {
    let server = WebLab::start();
    let question = json!({"scenario": "up 3\nput x 1\nkill leader\nwait 3s", "rule": "persist-vote", "steps": "crash n1"});
    // The first request opens files to learn the number of cores, so send it before the trace starts.
    server.post("/api/catalogue", &question);

    // Trace the system calls of all threads that take a file name or start a process.
    let arguments = [
        "-f",
        "-e",
        "trace=%file,fork,vfork",
        "-p",
        &server.process.id().to_string(),
    ];
    let mut strace = Command::new("strace")
        .args(arguments)
        .stderr(Stdio::piped())
        .spawn()
        .expect("strace is installed");
    let mut lines = BufReader::new(strace.stderr.take().expect("stderr"))
        .lines()
        .map_while(Result::ok);
    let is_traced = lines.next().is_some_and(|line| line.contains(" attached"));

    for endpoint in ["catalogue", "play", "page", "counterexample", "follow"] {
        assert!(
            server
                .post(&format!("/api/{endpoint}"), &question)
                .get("error")
                .is_none(),
            "{endpoint}"
        );
    }
    // This request is no click, and does look for a run's record and page. It shows that the trace works.
    receive(send(server.port, "GET /api/runs/no-such-run", OWN, ""));
    drop(server);

    // Keep the calls that have a path in quotes or start a process. All must come from that last request.
    let calls: Vec<_> = lines
        .filter(|line| line.contains("(\"") || line.contains(", \"") || line.contains("fork("))
        .collect();
    strace.wait().expect("strace ends with the server");
    assert!(is_traced, "strace may not attach to a process");
    assert!(
        !calls.is_empty()
            && calls
                .iter()
                .all(|call| call.contains("/record.jsonl") || call.contains("/no-such-run/")),
        "{calls:#?}"
    );
}

#[test]
fn a_request_that_is_too_large_is_refused() {
    let server = WebLab::start();
    let scenario = "up 1\nskew n1 10000%\nwait 900s";
    let response = server.post("/api/play", &json!({ "scenario": scenario }));
    assert_eq!(response["is_too_large"], true, "{response}");
}

/// The search would take 30 seconds.
#[test]
#[ignore = "needs the proc file system"]
fn work_ends_when_its_client_leaves() {
    let server = WebLab::start();
    let question = json!({"scenario": "up 9\nwait 1s", "rule": "commit-own-term"});
    let client = send(server.port, "POST /api/break", OWN, &question.to_string());
    eventually(|| server.is_working().then_some(()));
    drop(client);
    assert!((0..10).any(|_| !server.is_working()));
}

#[test]
fn pages_of_other_sites_are_refused() {
    let server = WebLab::start();
    for request in ["GET /", "GET /api/runs", "POST /api/catalogue"] {
        let ask = |headers| receive(send(server.port, request, headers, "{}"));
        assert_eq!(ask(OWN).0, 200);
        let linked = ask("Host: localhost\r\nSec-Fetch-Site: cross-site").0;
        assert_eq!(
            linked,
            if request == "GET /" { 200 } else { 403 },
            "a link may open only the page"
        );
        let (status, why) = ask("Host: example.org");
        assert_eq!(status, 403);
        wording(&why);
        let (status, why) = ask("Host: localhost\r\nOrigin: http://example.org");
        assert_eq!(status, 403);
        wording(&why);
    }
}

#[test]
fn a_drill_opens_the_course_at_its_incident() {
    let server = WebLab::start_with(&["drill", "7", "--quiet"]);
    assert_eq!(server.path, "#incident=7");
    // The learner's work is at the port of `serve`, so a drill takes another only if that is in use.
    assert!(TcpStream::connect("127.0.0.1:8000").is_ok());
    assert_eq!(receive(send(server.port, "GET /", OWN, "")).0, 200);
}
