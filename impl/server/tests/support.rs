//! Clusters of real server processes for tests. Each has its own directory and ports, and is cleaned up when it is
//! dropped.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use raftlab_common::os;
use raftlab_replica::network::wire::Key;
use serde_json::Value;

/// Timeout of each wait.
pub const TIMEOUT: Duration = Duration::from_secs(20);

/// Variables that name the directory of the default key files, on each system.
pub const STATE_DIRS: [&str; 2] = ["XDG_STATE_HOME", "LOCALAPPDATA"];

/// Cluster of three servers, with their flags and addresses.
pub struct Cluster {
    pub dir: PathBuf,
    pub peers: Vec<SocketAddr>,
    pub http: Vec<SocketAddr>,
    pub flags: Vec<String>,
    pub children: Vec<Option<Child>>,
}

/// Response to an HTTP request.
#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub body: String,
}

impl Answer {
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {}", self.body))
    }
}

/// Returns an address from `bind` that no other test has got. The kernel may offer a closed port again.
fn unused(bind: impl Fn() -> SocketAddr) -> SocketAddr {
    static TAKEN: std::sync::Mutex<Vec<SocketAddr>> = std::sync::Mutex::new(Vec::new());
    let mut taken = TAKEN.lock().unwrap();
    let address = std::iter::repeat_with(bind)
        .find(|address| !taken.contains(address))
        .unwrap();
    taken.push(address);
    address
}

pub fn free_udp() -> SocketAddr {
    unused(|| {
        UdpSocket::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
    })
}

pub fn free_tcp() -> SocketAddr {
    unused(|| {
        TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
    })
}

/// Creates an empty directory for one test.
pub fn fresh_dir(name: &str) -> PathBuf {
    let dir = std::env::temp_dir().join(format!("raftlab-program-{name}-{}", std::process::id()));
    let _ = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(&dir).unwrap();
    dir
}

pub fn program() -> Command {
    let mut command = crate::server_program();
    os::in_own_group(&mut command)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped());
    // The key files of clusters without --cluster-key-file would otherwise be created in the home directory.
    command.envs(STATE_DIRS.map(|name| (name, env!("CARGO_TARGET_TMPDIR"))));
    command
}

/// Runs a command to its end. Returns its exit code and stderr.
pub fn run_to_end(command: &mut Command) -> (Option<i32>, String) {
    let mut child = command.spawn().unwrap();
    let began = Instant::now();
    while child.try_wait().unwrap().is_none() && began.elapsed() < TIMEOUT {
        std::thread::sleep(Duration::from_millis(5));
    }
    // A process that is killed has no exit code.
    child.kill().unwrap();
    let Output { status, stderr, .. } = child.wait_with_output().unwrap();
    (status.code(), String::from_utf8(stderr).unwrap())
}

impl Cluster {
    /// Starts three servers with these additional flags.
    pub fn start(name: &str, flags: &[&str]) -> Cluster {
        let mut cluster = Cluster::stopped(name, flags);
        (0..3).for_each(|at| cluster.start_one(at));
        cluster
    }

    /// Prepares three servers without starting them.
    pub fn stopped(name: &str, flags: &[&str]) -> Cluster {
        let flags = flags.iter().map(ToString::to_string).collect();
        let peers = (0..3).map(|_| free_udp()).collect();
        let http = (0..3).map(|_| free_tcp()).collect();
        Cluster {
            dir: fresh_dir(name),
            peers,
            http,
            flags,
            children: vec![None, None, None],
        }
    }

    /// Returns the file with the cluster's key.
    pub fn key_file(&self) -> PathBuf {
        self.dir.join("cluster.key")
    }

    pub fn initial_cluster(&self) -> String {
        let each = self
            .peers
            .iter()
            .take(3)
            .enumerate()
            .map(|(at, peer)| format!("n{}={peer}", at + 1));
        each.collect::<Vec<_>>().join(",")
    }

    /// Returns the command that starts a server.
    pub fn command(&self, at: usize) -> Command {
        let mut command = program();
        command
            .args([
                "--name",
                &format!("n{}", at + 1),
                "--heartbeat-interval",
                "30ms",
                "--election-timeout",
                "300ms",
            ])
            .args([
                "--listen-peer",
                &self.peers[at].to_string(),
                "--listen-http",
                &self.http[at].to_string(),
            ])
            .args(["--initial-cluster", &self.initial_cluster()])
            .arg("--data-dir")
            .arg(self.data_dir(at))
            .arg("--cluster-key-file")
            .arg(self.key_file())
            .args(&self.flags);
        command
    }

    pub fn data_dir(&self, at: usize) -> PathBuf {
        self.dir.join(format!("n{}", at + 1))
    }

    pub fn start_one(&mut self, at: usize) {
        let mut command = self.command(at);
        self.start_with(at, &mut command);
    }

    /// Starts n4 on new ports, as a server that waits to be added to the existing cluster.
    pub fn start_joining_n4(&mut self) {
        self.peers.push(free_udp());
        self.http.push(free_tcp());
        let mut command = self.command(3);
        self.start_with(3, command.args(["--initial-cluster-state", "existing"]));
    }

    pub fn start_with(&mut self, at: usize, command: &mut Command) {
        let path = self.dir.join(format!("n{}.log", at + 1));
        let log = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(path)
            .unwrap();
        self.spawn(at, command.stderr(log));
    }

    /// Starts a server that ends with this process.
    pub fn spawn(&mut self, at: usize, command: &mut Command) {
        if self.children.len() <= at {
            self.children.resize_with(at + 1, || None);
        }
        let flag = "--until-stdin-closes";
        if !command.get_args().any(|word| word == flag) {
            command.arg(flag);
        }
        self.children[at] = Some(command.stdin(Stdio::piped()).spawn().unwrap());
    }

    /// Kills a server like `kill -9`.
    pub fn kill(&mut self, at: usize) {
        let mut child = self.children[at].take().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Waits until a server answers. By then, it has locked its directory, and handles signals.
    pub fn wait_for_start(&self, at: usize) {
        wait_for("the start of a server", || self.status(at));
    }

    /// Stops a server in an orderly way as soon as it has started, and returns its exit code.
    pub fn terminate(&mut self, at: usize) -> Option<i32> {
        self.wait_for_start(at);
        self.terminate_at_once(at)
    }

    /// Stops a server that may still be starting, and returns its exit code.
    pub fn terminate_at_once(&mut self, at: usize) -> Option<i32> {
        let stdin = self.children[at].as_mut().unwrap().stdin.take();
        writeln!(stdin.unwrap(), "hand over").unwrap();
        self.wait_for_end(at)
    }

    /// Waits until a server ends by itself, and returns its exit code.
    pub fn wait_for_end(&mut self, at: usize) -> Option<i32> {
        let child = self.children[at].as_mut().unwrap();
        let status = wait_for("the end of a server", || child.try_wait().unwrap());
        self.children[at] = None;
        status.code()
    }

    pub fn is_running(&self, at: usize) -> bool {
        self.children[at].is_some()
    }

    pub fn log(&self, at: usize) -> String {
        std::fs::read_to_string(self.dir.join(format!("n{}.log", at + 1))).unwrap()
    }

    /// Waits until the log of a server contains `text`. A server may write it after its metrics and status change.
    pub fn wait_for_log(&self, at: usize, text: &str) {
        let what = format!("`{text}` in the log of n{}", at + 1);
        wait_for(&what, || self.log(at).contains(text).then_some(()));
    }

    pub fn get(&self, at: usize, path: &str) -> Option<Answer> {
        let host = self.http[at];
        request(
            host,
            &format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n"),
        )
    }

    /// Sends a request with the token for fault injection.
    pub fn post(&self, at: usize, path: &str, body: &str) -> Option<Answer> {
        let token = Key::read(&self.key_file()).ok()?.fault_token();
        self.post_with(
            at,
            path,
            &format!("Host: {}\r\nAuthorization: Bearer {token}", self.http[at]),
            body,
        )
    }

    /// Sends a request with these headers.
    pub fn post_with(&self, at: usize, path: &str, headers: &str, body: &str) -> Option<Answer> {
        let head = format!(
            "POST {path} HTTP/1.1\r\n{headers}\r\nConnection: close\r\nContent-Length: {}",
            body.len()
        );
        request(self.http[at], &format!("{head}\r\n\r\n{body}"))
    }

    pub fn status(&self, at: usize) -> Option<Value> {
        self.get(at, "/status").map(|answer| answer.json())
    }

    /// Returns the leader with the highest term among the running servers that respond.
    pub fn leader(&self) -> Option<usize> {
        let leads = |at: &usize| {
            let status = self.is_running(*at).then(|| self.status(*at)).flatten()?;
            (status["role"] == "leader").then(|| status["term"].as_u64())?
        };
        (0..self.children.len())
            .filter_map(|at| Some((leads(&at)?, at)))
            .max()
            .map(|(_, at)| at)
    }

    pub fn wait_for_leader(&self) -> usize {
        wait_for("a leader", || self.leader())
    }

    /// Sends a request to the current leader until it succeeds.
    pub fn request(&self, path: &str, body: &str) -> Value {
        wait_for(body, || {
            let answer = self.post(self.leader()?, path, body)?;
            (answer.status == 200).then(|| answer.json())
        })
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for child in self.children.iter_mut().flatten() {
            let _ = child.kill();
            let _ = child.wait();
        }
        if std::thread::panicking() {
            println!("the logs are in {}", self.dir.display());
        } else {
            let _ = std::fs::remove_dir_all(&self.dir);
        }
    }
}

/// Waits until `get` returns a value.
pub fn wait_for<T>(what: &str, mut get: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = get() {
            return found;
        }
        assert!(Instant::now() < deadline, "timeout: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Sends a request. Returns `None` if there is no response.
fn request(address: SocketAddr, text: &str) -> Option<Answer> {
    exchange(
        TcpStream::connect_timeout(&address, Duration::from_secs(1)).ok()?,
        text,
    )
}

/// Sends a request, and reads the whole response.
pub fn exchange(mut stream: TcpStream, text: &str) -> Option<Answer> {
    stream
        .set_read_timeout(Some(Duration::from_secs(7)))
        .unwrap();
    stream.write_all(text.as_bytes()).ok()?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).ok()?;
    let answer = String::from_utf8_lossy(&answer).into_owned();
    let (head, body) = answer.split_once("\r\n\r\n")?;
    let status = head.split(' ').nth(1)?.parse().ok()?;
    Some(Answer {
        status,
        body: body.to_string(),
    })
}

/// Creates a private file.
pub fn write_secret(path: &Path, text: &str) {
    os::create_private(path)
        .unwrap()
        .write_all(text.as_bytes())
        .unwrap();
}
