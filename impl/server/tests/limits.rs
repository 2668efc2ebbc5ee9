//! Limits on clients that use up a server's resources.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command};

use parking_lot::{Mutex, MutexGuard};
use raftlab_common::os::memory;
use serde_json::json;

use crate::support::{TIMEOUT, exchange, free_tcp, free_udp, fresh_dir, program, wait_for};

/// These tests take turns, because together they would need more than the 256 files that macOS allows.
static TURN: Mutex<()> = Mutex::new(());

/// Cluster of one server.
struct LimitedServer {
    child: Child,
    dir: std::path::PathBuf,
    http: SocketAddr,
    _turn: MutexGuard<'static, ()>,
}

impl LimitedServer {
    /// Starts a server that has room for this number of connections.
    fn start(name: &str, connections: u32) -> LimitedServer {
        // These tests run one at a time, because together they would open too many files.
        let turn = TURN.lock();
        let dir = fresh_dir(name);
        let peer = free_udp();
        let http = free_tcp();
        let mut flags = program();
        flags
            .args([
                "--name",
                "n1",
                "--snapshot-count",
                "50",
                "--log-level",
                "error",
            ])
            // Even with a slow disk, the only server stays leader.
            .args([
                "--heartbeat-interval",
                "10ms",
                "--election-timeout",
                "100ms",
                "--check-quorum",
                "false",
            ])
            .args(["--listen-http", &http.to_string()])
            .args([
                "--listen-peer",
                &peer.to_string(),
                "--initial-cluster",
                &format!("n1={peer}"),
            ])
            .arg("--data-dir")
            .arg(&dir);

        let started = if cfg!(unix) {
            // The server keeps 64 files for itself.
            let script = format!("ulimit -n {}; exec \"$0\" \"$@\"", connections + 64);
            let mut limited = Command::new("sh");
            limited
                .args(["-c", &script])
                .arg(flags.get_program())
                .args(flags.get_args())
                .spawn()
        } else {
            flags
                .arg(format!("--max-connections={connections}"))
                .spawn()
        };
        let child = started.unwrap();

        let server = LimitedServer {
            child,
            dir,
            http,
            _turn: turn,
        };
        wait_for("a server", || TcpStream::connect(server.http).ok());
        wait_for("a leader", || server.put("first", "v").then_some(()));
        server
    }

    fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect_timeout(&self.http, TIMEOUT).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream
    }

    /// Writes a value over a new connection. Returns whether it succeeded.
    fn put(&self, key: &str, value: &str) -> bool {
        put(&mut self.connect(), key, value)
    }

    /// Returns the memory usage of the server, in MiB. It is 0 if the system does not tell.
    fn resident_mib(&self) -> u64 {
        let metrics = exchange(self.connect(), "GET /metrics HTTP/1.0\r\n\r\n").unwrap();
        let mut lines = metrics.body.lines();
        let bytes =
            lines.find_map(|line| line.strip_prefix("raftlab_process_resident_memory_bytes "));
        assert_eq!(bytes.is_some(), memory::usage().is_some());
        bytes.map_or(0, |bytes| bytes.parse::<u64>().unwrap() >> 20)
    }
}

impl Drop for LimitedServer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

/// Writes a value over an existing connection. Returns whether it succeeded.
fn put(stream: &mut TcpStream, key: &str, value: &str) -> bool {
    let body = json!({"op": "put", "key": key, "value": value}).to_string();
    let head = format!(
        "POST /v1/kv HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all((head + &body).as_bytes()).is_ok() && status(stream) == Some(200)
}

fn get(stream: &mut TcpStream, path: &str) -> Option<u16> {
    stream
        .write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n").as_bytes())
        .ok()?;
    status(stream)
}

/// Reads the beginning of a response. Returns its status, or `None` if the connection was closed.
fn status(stream: &mut TcpStream) -> Option<u16> {
    let mut answer = [0; 1024];
    let len = stream.read(&mut answer).ok().filter(|len| *len > 12)?;
    std::str::from_utf8(&answer[9..12.min(len)])
        .unwrap()
        .parse()
        .ok()
}

fn is_open(stream: &mut TcpStream) -> bool {
    stream.set_nonblocking(true).unwrap();
    match stream.read(&mut [0; 64]) {
        Ok(len) => len > 0,
        Err(error) => error.kind() == ErrorKind::WouldBlock,
    }
}

#[test]
fn idle_connections_are_closed_to_serve_active_clients() {
    let server = LimitedServer::start("idle", 64);
    let mut active = server.connect();
    let mut idle = Vec::new();
    for count in 0..300 {
        idle.push(server.connect());
        idle.retain_mut(is_open);
        if count % 10 == 0 {
            assert!(
                put(&mut active, "k", &count.to_string()),
                "after {count} idle connections"
            );
        }
    }

    // There is room for new clients, and for the log, which needs a new file for each snapshot.
    for count in 0..100 {
        assert!(server.put("k", &count.to_string()));
    }
    assert!(put(&mut active, "k", "last"));

    idle.retain_mut(is_open);
    assert!(idle.len() <= 64, "{}", idle.len());
}

#[test]
fn unfinished_request_bodies_share_32_mib() {
    const LONGEST: usize = 512 << 10;
    let server = LimitedServer::start("bodies", 192);
    let before = server.resident_mib();
    let mut active = server.connect();
    let head =
        format!("POST /v1/kv HTTP/1.1\r\nHost: localhost\r\nContent-Length: {LONGEST}\r\n\r\n");
    let mut bodies = Vec::new();
    for _ in 0..250 {
        let mut stream = server.connect();
        // The server may close the connection before the request is complete.
        let _ = stream
            .write_all(head.as_bytes())
            .and_then(|()| stream.write_all(&vec![b' '; LONGEST - 1]));
        assert!(put(&mut active, "k", "v"));
        bodies.push(stream);
        bodies.retain_mut(is_open);
    }
    let more = server.resident_mib().saturating_sub(before);
    assert!(more < 100, "{more} MiB more");
    bodies.retain_mut(is_open);
    let open = bodies.len();
    assert!((1..=65).contains(&open), "{open}");

    let mut long = server.connect();
    long.write_all(
        head.replace(&LONGEST.to_string(), &(LONGEST + 1).to_string())
            .as_bytes(),
    )
    .unwrap();
    assert_eq!(status(&mut long), Some(413));
}

#[test]
fn concurrent_event_streams_are_limited() {
    let server = LimitedServer::start("readers", 192);
    let mut followers: Vec<_> = (0..65).map(|_| server.connect()).collect();
    let statuses: Vec<_> = followers
        .iter_mut()
        .filter_map(|stream| get(stream, "/events"))
        .collect();
    assert_eq!((statuses[63], statuses[64]), (200, 503));
}
