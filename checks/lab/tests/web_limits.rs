//! `lab serve` against requests that cost too much, clients that leave, and pages of other sites.

#![cfg(target_os = "linux")]

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

/// A running `lab serve`.
struct Server {
    process: Child,
    port: u16,
}

impl Server {
    fn start() -> Server {
        let args = ["serve", "--no-open", "--quiet", "--addr", "127.0.0.1:0"];
        let mut process = crate::lab().args(args).stdout(Stdio::piped()).spawn().expect("lab starts");
        let line = BufReader::new(process.stdout.take().expect("stdout")).lines().next();
        let port = line.and_then(|line| line.ok()?.rsplit(':').next()?.parse().ok()).expect("its address");
        Server { process, port }
    }

    fn post(&self, path: &str, body: &Value) -> Value {
        serde_json::from_str(&receive(send(self.port, &format!("POST {path}"), OWN, &body.to_string())).1)
            .expect("JSON")
    }

    /// Returns the processes that the server has started.
    fn workers(&self) -> Vec<i32> {
        let is_worker = |pid: &i32| {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            stat.rsplit(") ").next().and_then(|rest| rest.split(' ').nth(1))
                == Some(&self.process.id().to_string())
        };
        let all = fs::read_dir("/proc").expect("processes").flatten();
        all.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter(is_worker).collect()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

const OWN: &str = "Host: localhost";

fn send(port: u16, request: &str, headers: &str, body: &str) -> TcpStream {
    let mut server = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    let json = format!("Content-Type: application/json\r\nContent-Length: {}", body.len());
    write!(server, "{request} HTTP/1.0\r\n{headers}\r\n{json}\r\n\r\n{body}").expect("a request");
    server
}

/// Returns the status and the body of the response.
fn receive(mut server: TcpStream) -> (u16, String) {
    let mut response = String::new();
    server.read_to_string(&mut response).expect("a response");
    let (head, body) = response.split_once("\r\n\r\n").expect("a body");
    (head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status"), body.to_string())
}

/// Waits for a value, but gives up before the server's own timeout for a job.
fn eventually<T>(value: impl Fn() -> Option<T>) -> T {
    let after_a_while = |_| {
        std::thread::sleep(Duration::from_millis(10));
        value()
    };
    (0..4000).find_map(after_a_while).expect("it happens")
}

#[test]
fn a_session_is_limited_by_its_steps_whatever_causes_them() {
    let server = Server::start();
    for (path, scenario) in [
        ("/api/run", "up 9 --heartbeat-interval 1us\nwait 900s"),
        ("/api/page", "up 1\nkill n1\nwait 24h"),
        ("/api/break", "up 1\nrestart all --heartbeat-interval 1us\nexpect no leader within 10s"),
        ("/api/follow", "up 1 --heartbeat-interval 10us\nmeasure m: 1 clients for 1h"),
        ("/api/explorer", "up 1\nskew n1 10000%\nwait 900s"),
    ] {
        let response = server.post(path, &json!({"scenario": scenario, "rule": "persist-vote"}));
        assert_eq!(response["limit"], "steps", "{scenario}: {}", response["error"]);
    }
    assert!(server.post("/api/run", &json!({"scenario": "up 3\nwait 1s"}))["stream"].is_object());
}

/// The leader sends a large entry again and again, because no answer arrives.
#[test]
fn a_session_is_limited_by_its_memory() {
    let start =
        "up 3 --heartbeat-interval 5ms --check-quorum false\nmove-leader n1\npartition n2,n3 | n1 one-way";
    let scenario = format!("{start}\nput x {} to n1\nwait 60s", "v".repeat(50_000));
    let response = Server::start().post("/api/run", &json!({"scenario": scenario}));
    assert_eq!(response["limit"], "memory", "{}", response["error"]);
}

#[test]
fn work_ends_when_its_client_leaves() {
    let server = Server::start();
    for (request, scenario) in [("POST /api/run", "up 9\nwait 900s"), ("POST /api/break", "up 9\nwait 1s")] {
        let client = send(
            server.port,
            request,
            OWN,
            &json!({"scenario": scenario, "rule": "commit-own-term"}).to_string(),
        );
        // A stopped process does not end by itself.
        let worker = eventually(|| server.workers().pop().and_then(Pid::from_raw));
        kill_process(worker, Signal::STOP).expect("it is still working");
        drop(client);
        eventually(|| server.workers().is_empty().then_some(()));
    }
}

#[test]
fn the_explorer_continues_a_session_and_refuses_other_sites() {
    let server = Server::start();
    let port =
        server.post("/api/explorer", &json!({"scenario": "up 3\nput x 1 as w1\nwait 1ms\n", "rule": ""}));
    let port = serde_json::from_value(port).expect("a port");
    let ask = |request, headers| receive(send(port, request, headers, ""));
    let (_, steps) = ask("GET /.states/0", OWN);
    assert!(steps.contains("\"action\":\"crash n2\""), "{steps}");
    // The leader has just received the write, and has committed nothing but its no-op.
    assert!(steps.contains("n2@1 L 1 [1@1 2@1"), "{steps}");
    assert_eq!(ask("GET /", "Host: 127.0.0.1\r\nSec-Fetch-Site: same-site").0, 200, "the web lab opens it");
    assert!(ask("GET /app.js", OWN).1.contains("/.status"));
    for request in ["GET /", "GET /.states/0", "GET /.status", "POST /.runtocompletion"] {
        for headers in ["Host: evil.example", "Host: localhost\r\nOrigin: http://evil.example"] {
            assert_eq!(ask(request, headers).0, 403, "{request} {headers}");
        }
    }
}

#[test]
fn the_search_of_the_explorer_finds_a_violation() {
    let server = Server::start();
    let port = server.post("/api/explorer", &json!({"scenario": "", "rule": "persist-vote"}));
    let port = serde_json::from_value(port).expect("a port");
    let ask = |request: &str| receive(send(port, request, OWN, ""));
    ask("POST /.runtocompletion");
    let status = eventually(|| {
        serde_json::from_str::<Value>(&ask("GET /.status").1)
            .ok()
            .filter(|status| status["is_searching"] == false)
    });
    let path = status["properties"][0][2].as_str().expect("a counterexample");
    assert_eq!((path.split('/').count(), &status["done"]), (1 + 7, &json!(false)));
    assert_eq!(ask(&format!("GET /.states/{path}")).0, 200);
}
