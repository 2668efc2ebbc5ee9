//! An operator who runs servers by hand, in a shell.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::sync::{LazyLock, Mutex};
use std::time::{Duration, Instant};

use raftlab::live::processes::ports::Ports;
use serde_json::{Value, json};

use crate::support::{all_output, fresh_dir};

/// Timeout of each wait.
const TIMEOUT: Duration = Duration::from_secs(40);

/// Number of lines of each log that a failed test prints.
const LOG_LINES_SHOWN: usize = 15;

/// Ports of one machine.
#[derive(Clone, Copy, Debug)]
pub struct Machine {
    pub peer: u16,
    pub http: u16,
}

/// A shell in an empty directory, with `raftlab` and `raftlab-server` installed. What it has started ends with it.
pub struct Shell {
    pub dir: PathBuf,
    /// Commands that run in the background, by the name of their log.
    jobs: BTreeMap<String, Child>,
}

/// Returns machines whose ports are free. They stay reserved, so that no other test takes those of a stopped server.
pub fn machines(count: usize) -> Vec<Machine> {
    static PORTS: LazyLock<Mutex<Ports>> = LazyLock::new(Mutex::default);
    let mut ports = PORTS.lock().unwrap();
    let mut free_port = || ports.take().unwrap().port();
    (0..count)
        .map(|_| Machine {
            peer: free_port(),
            http: free_port(),
        })
        .collect()
}

/// Returns the value of `--initial-cluster` for n1, n2 and so on, on these machines.
pub fn initial_cluster(machines: &[Machine]) -> String {
    let entries: Vec<_> = (1..)
        .zip(machines)
        .map(|(number, machine)| format!("n{number}=127.0.0.1:{}", machine.peer))
        .collect();
    entries.join(",")
}

/// Waits until `get` returns a value.
pub fn wait_for<T>(what: &str, mut get: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = get() {
            return found;
        }
        assert!(Instant::now() < deadline, "timeout: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

impl Machine {
    /// Sends an HTTP request to the server on this machine. Returns the status code and the body, if it responds.
    fn request(self, method: &str, path: &str, body: &str) -> Option<(u16, Value)> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.http)).ok()?;
        stream.set_read_timeout(Some(TIMEOUT)).ok()?;
        let length = body.len();
        let head = format!("{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close");
        stream
            .write_all(format!("{head}\r\nContent-Length: {length}\r\n\r\n{body}").as_bytes())
            .ok()?;

        let mut response = String::new();
        stream.read_to_string(&mut response).ok()?;
        let (head, body) = response.split_once("\r\n\r\n")?;
        Some((
            head.split(' ').nth(1)?.parse().ok()?,
            serde_json::from_str(body).ok()?,
        ))
    }

    pub fn status(self) -> Option<Value> {
        self.request("GET", "/status", "").map(|(_, status)| status)
    }

    /// Waits until the server on this machine has exactly this data in its own store.
    pub fn expect_data(self, data: &BTreeMap<String, String>) {
        let has_pair = |(key, value): (&String, &String)| {
            let read = json!({"op": "get", "key": key, "consistency": "stale"}).to_string();
            self.request("POST", "/v1/kv", &read)
                .is_some_and(|(_, found)| found["value"] == **value)
        };
        wait_for(&format!("{} keys on {self:?}", data.len()), || {
            (self.status()?["keys"] == data.len() && data.iter().all(has_pair)).then_some(())
        });
    }
}

/// Sends a request to whichever of the machines leads, until it succeeds or its session has expired.
pub fn ask_leader(machines: &[Machine], request: &Value) -> (u16, Value) {
    let ask = |machine: &Machine| machine.request("POST", "/v1/kv", &request.to_string());
    wait_for(&request.to_string(), || {
        machines
            .iter()
            .filter_map(ask)
            .find(|(code, _)| [200, 410].contains(code))
    })
}

/// Writes `value` to the keys `k0`, `k1` and so on, and returns what was written.
pub fn fill(machines: &[Machine], keys: usize, value: &str) -> BTreeMap<String, String> {
    let data: BTreeMap<_, _> = (0..keys)
        .map(|key| (format!("k{key}"), format!("{value} {key}")))
        .collect();
    for (key, value) in &data {
        ask_leader(machines, &json!({"op": "put", "key": key, "value": value}));
    }
    data
}

impl Shell {
    /// Opens a shell. The name of its directory has a space, so every printed path needs quotes.
    pub fn new(name: &str) -> Shell {
        let dir = fresh_dir(&format!("by hand {name}"));
        let programs = dir.join("bin");
        fs::create_dir_all(&programs).unwrap();
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_raftlab"), programs.join("raftlab"))
            .unwrap();

        // Cargo builds only this package's programs for its tests. `raftlab server` is the same code.
        let server = programs.join("raftlab-server");
        raftlab_testing::write_script(&server, "exec raftlab server \"$@\"");
        Shell {
            dir,
            jobs: BTreeMap::new(),
        }
    }

    fn command(&self, line: &str) -> Command {
        let path = format!(
            "{}:{}",
            self.dir.join("bin").display(),
            std::env::var("PATH").unwrap()
        );
        let mut command = Command::new("sh");
        command
            .args(["-c", line])
            .current_dir(&self.dir)
            .stdin(Stdio::null());
        command
            .env("PATH", path)
            .env("XDG_STATE_HOME", self.dir.join("state"))
            .env_remove("RAFTLAB_ENDPOINTS");
        command
    }

    /// Runs a command to its end.
    pub fn try_run(&self, line: &str) -> Output {
        self.command(line).output().unwrap()
    }

    /// Runs a command that must succeed, and returns its stdout.
    pub fn run(&self, line: &str) -> String {
        let output = self.try_run(line);
        assert!(output.status.success(), "{line}\n{}", all_output(&output));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Starts a command in the background. Its stderr replaces the log of this name.
    pub fn start(&mut self, name: &str, line: &str) {
        assert!(!self.jobs.contains_key(name), "{name} still runs");
        let log = File::create(self.dir.join(format!("{name}.log"))).unwrap();
        let child = self
            .command(&format!("exec {line}"))
            .stderr(log)
            .process_group(0)
            .spawn()
            .unwrap();
        self.jobs.insert(name.to_string(), child);
    }

    /// Kills a job like a power failure, with everything that it has started.
    pub fn kill(&mut self, name: &str) {
        let mut child = self.jobs.remove(name).unwrap();
        self.try_run(&format!("kill -9 -{}", child.id()));
        child.wait().unwrap();
    }

    pub fn kill_all(&mut self) {
        for name in self.jobs.keys().cloned().collect::<Vec<_>>() {
            self.kill(&name);
        }
    }

    pub fn is_running(&mut self, name: &str) -> bool {
        self.jobs
            .get_mut(name)
            .unwrap()
            .try_wait()
            .unwrap()
            .is_none()
    }

    /// Waits until a server exits because of its data, and returns its log.
    pub fn expect_refusal(&mut self, name: &str) -> String {
        let child = self.jobs.get_mut(name).unwrap();
        let status = wait_for(&format!("{name} to exit"), || child.try_wait().unwrap());
        self.jobs.remove(name);

        let log = self.log(name);
        assert_eq!(status.code(), Some(65), "{log}");
        log
    }

    /// Waits until a log contains `text`, and returns the log from its last occurrence on.
    pub fn expect_log(&self, name: &str, text: &str) -> String {
        wait_for(&format!("`{text}` in the log of {name}"), || {
            let log = self.log(name);
            log.rfind(text).map(|start| log[start..].to_string())
        })
    }

    pub fn log(&self, name: &str) -> String {
        fs::read_to_string(self.dir.join(format!("{name}.log"))).unwrap()
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        let running: Vec<_> = self.jobs.keys().cloned().collect();
        self.kill_all();
        if std::thread::panicking() {
            for name in running {
                let log = self.log(&name);
                let lines: Vec<_> = log.lines().collect();
                let last = &lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..];
                println!("the log of {name} ends with:\n{}", last.join("\n"));
            }
            println!("the logs are in {}", self.dir.display());
        } else {
            let _ = fs::remove_dir_all(&self.dir);
        }
    }
}
