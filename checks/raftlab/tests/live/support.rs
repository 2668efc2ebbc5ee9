//! A cluster of real processes, controlled with `raftlab` commands.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Output, Stdio};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use raftlab::live::directory;
use raftlab::scenario::library;
use raftlab_common::os;
use raftlab_runner::judge::Check;
use raftlab_runner::{Report, Verdict};
use raftlab_viewer::stream::Kind;
use rayon::prelude::*;
use serde_json::Value;

/// Server flags with short timeouts, for short tests.
pub const FAST: [&str; 4] = [
    "--set",
    "heartbeat-interval=40ms",
    "--set",
    "election-timeout=400ms",
];

/// Timeout for a command. It is long, because a command may have to build a program first.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);

/// A running `raftlab up`, the supervisor of a cluster.
pub struct Lab {
    pub child: Child,
    pub dir: PathBuf,
    out: BufReader<ChildStdout>,
}

/// Returns the path of this test's directory, which does not exist yet.
pub fn fresh_dir(name: &str) -> PathBuf {
    let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("live-{name}"));
    let _ = fs::remove_dir_all(&dir);
    dir
}

/// Returns the command `raftlab ARGS`, with `dir` as its working directory.
pub fn lab(dir: &Path, args: &[&str]) -> Command {
    fs::create_dir_all(dir).expect("a directory");
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftlab"));
    command.env_remove("COLUMNS");
    command.args(args).current_dir(dir).stdin(Stdio::null());
    command
}

/// Runs `raftlab ARGS` in `dir`. Panics if it does not end in time.
pub fn run_lab(dir: &Path, args: &[&str]) -> Output {
    let child = lab(dir, args)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the command starts");
    let pid = child.id();
    let (sender, receiver) = channel();
    std::thread::spawn(move || sender.send(child.wait_with_output()));
    let output = receiver.recv_timeout(COMMAND_TIMEOUT);
    output
        .unwrap_or_else(|_| panic!("{args:?}, process {pid}, does not end"))
        .expect("its output")
}

/// Runs a built-in scenario on another system, and returns its report. Every expectation gets 30 s: the test machine
/// may be busy, and elections may need several rounds.
pub fn run_patiently(home: &Path, name: &str, on: &str) -> Report {
    let script = library::find(name)
        .expect("a scenario")
        .to_string()
        .replace("wait 300ms", "wait 900ms");
    let patient = |line: &str| match line.split_once(" within ") {
        Some((expected, _)) => format!("{expected} within 30s\n"),
        // One late answer of the leader would end `same leader`.
        None => line.replace("expect same leader for", "wait") + "\n",
    };
    let script: String = script.lines().map(patient).collect();
    run_script(home, name, &script, on)
}

/// Runs a script on another system, and returns its report. The run must succeed.
pub fn run_script(home: &Path, name: &str, script: &str, on: &str) -> Report {
    let file = format!("{name}.scenario");
    fs::create_dir_all(home).expect("a directory");
    fs::write(home.join(&file), script).expect("a file");

    // A race of hashicorp/raft itself can lower a term, and the lab would rightly report that.
    let flags: &[&str] = if on == "hashicorp" {
        &["--set", "fast-heartbeats=false"]
    } else {
        &[]
    };
    let mut arguments = vec!["run", &file, "--on", on, "--dir", name, "--keep-data"];
    arguments.extend(flags);
    let output = run_lab(home, &arguments);
    assert_eq!(
        output.status.code(),
        Some(0),
        "{name}\n{}",
        all_output(&output)
    );
    directory::judge(&home.join(name)).expect("a run")
}

/// Runs the scenario `truncated` on the system `on`, and checks that the report shows what happened. In that scenario,
/// the isolated leader n1 appends the write `x=lost` and crashes. After its restart, n1 must truncate that entry.
pub fn check_truncated(home: &Path, on: &str) {
    let report = run_patiently(home, "truncated", on);
    for check in [
        Check::Property("Log Matching"),
        Check::Property("committed on a quorum"),
        Check::Linearizability,
    ] {
        assert_eq!(
            report.verdict.of_check(&check).map(|result| result.verdict),
            Some(Verdict::Passed),
            "{check}"
        );
    }

    // The entry must be in n1's log just before the truncation, and gone at the end. An event does not have the state
    // of every server, so look for the last one with a state of n1.
    let events = report.stream().events;
    let truncation = events
        .iter()
        .position(|event| event.kind == Kind::Truncate)
        .expect("a truncation");
    let n1_has_entry_before = |position: usize| {
        let state = events[..position]
            .iter()
            .rev()
            .find_map(|event| event.after.get("n1"));
        state
            .expect("a state of n1")
            .log
            .iter()
            .any(|entry| entry.value == "x=lost")
    };
    assert!(
        n1_has_entry_before(truncation) && !n1_has_entry_before(events.len()),
        "{}",
        report.text()
    );
}

impl Lab {
    /// Starts three servers, and waits until the cluster is up.
    pub fn up(name: &str) -> Lab {
        Lab::up_with(name, &FAST)
    }

    /// Starts three servers with further arguments of `raftlab up`, and waits until the cluster is up.
    pub fn up_with(name: &str, more: &[&str]) -> Lab {
        let mut lab = Lab::start(name, &[&["up", "--servers", "3"], more].concat());
        lab.read_until("raftlab down, or Ctrl-C");
        lab
    }

    /// Starts a command that runs a cluster, without waiting for it.
    pub fn start(name: &str, command: &[&str]) -> Lab {
        let home = fresh_dir(name);
        let dir = home.join("run");
        let path = dir.to_str().expect("a path in UTF-8");
        let args = [command, &["--seed", "7", "--dir", path]].concat();
        let mut child = os::in_own_group(&mut lab(&home, &args))
            .stdout(Stdio::piped())
            .spawn()
            .expect("raftlab starts");
        let out = BufReader::new(child.stdout.take().expect("its stdout"));
        Lab { child, dir, out }
    }

    /// Reads the output of `raftlab up` up to the line that contains `expected`.
    pub fn read_until(&mut self, expected: &str) -> String {
        let mut text = String::new();
        while !text.contains(expected) {
            assert!(
                self.out.read_line(&mut text).expect("text") > 0,
                "raftlab up ended before it printed {expected:?}:\n{text}"
            );
        }
        text
    }

    /// Returns the working directory in which other `raftlab` commands find this cluster.
    pub fn home(&self) -> &Path {
        self.dir.parent().expect("a parent directory")
    }

    /// Runs another `raftlab` command for this cluster.
    pub fn run(&self, args: &[&str]) -> Output {
        run_lab(self.home(), args)
    }

    /// Runs another `raftlab` command, which must succeed, and returns its stdout.
    pub fn run_ok(&self, args: &[&str]) -> String {
        let output = self.run(args);
        assert!(output.status.success(), "{args:?}: {}", all_output(&output));
        String::from_utf8(output.stdout).expect("text")
    }

    /// Returns the status of the cluster.
    pub fn status(&self) -> Value {
        let status: Value =
            serde_json::from_str(&self.run_ok(&["-w", "json", "status"])).expect("JSON");
        status["status"].clone()
    }

    /// Returns the process IDs of all running servers.
    pub fn pids(&self) -> Vec<u32> {
        let servers = self.status()["servers"]
            .as_array()
            .expect("servers")
            .clone();
        servers
            .iter()
            .filter_map(|server| server["pid"].as_u64()?.try_into().ok())
            .collect()
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns the verdict of one check of a run.
pub fn verdict_of(run: &Path, check: &Check) -> Verdict {
    directory::judge(run)
        .expect("a run")
        .verdict
        .of_check(check)
        .expect("the check has run")
        .verdict
}

/// Returns the number of faults and other changes so far in a run that may not have started yet.
pub fn changes(run: &Path) -> usize {
    directory::load(run).map_or(0, |record| record.changes.len())
}

/// Returns whether a process is running. A zombie is not: in a container, nothing may collect it.
pub fn is_running(pid: u32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    os::is_running(pid) && !stat.contains(") Z")
}

/// Waits until `condition` is true. Returns false after a timeout.
pub fn wait_until(timeout: Duration, condition: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + timeout;
    while !condition() {
        if Instant::now() > deadline {
            return false;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    true
}

/// Returns stdout and stderr of a command.
pub fn all_output(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

/// Returns the block of shell commands in the guides that contains `text`.
pub fn guide_block(text: &str) -> String {
    let guides = concat!(
        include_str!("../../../lab/README.md"),
        include_str!("../../../../impl/README.md")
    );
    let guides = guides.replace('\r', "");
    let blocks = guides.split("```sh\n").skip(1);
    let mut blocks = blocks.filter_map(|rest| rest.split("```").next());
    blocks
        .find(|block| block.contains(text))
        .expect("a guide has the block")
        .into()
}

/// Sends a line to the server of the live page or to the control port, with further headers. Returns the whole response.
pub fn ask(address: &str, request: &str, headers: &str, line: &str) -> String {
    let mut server = TcpStream::connect(address).expect("a server");
    let length = line.len();
    let head = format!("{request} HTTP/1.0\r\nHost: {address}\r\nContent-Length: {length}");

    // In one piece: a server that refuses a request before its body arrives would reset the connection.
    let request = format!("{head}\r\n{headers}\r\n{line}");
    server.write_all(request.as_bytes()).expect("a request");

    let mut response = String::new();
    server.read_to_string(&mut response).expect("a response");
    response
}

/// Returns the address of the live page, and its token.
pub fn page_of(demo: &mut Lab) -> (String, String) {
    let heading = demo.read_until("#live=");
    let (_, url) = heading.trim().rsplit_once("http://").expect("an address");
    let (address, token) = url.split_once("/#live=").expect("a token");
    (address.into(), token.into())
}

/// Runs `play` for each seed, ten at a time. Live clusters mostly wait.
pub fn in_parallel<T: Send>(seeds: Range<u64>, play: impl Fn(u64) -> T + Send + Sync) -> Vec<T> {
    let pool = rayon::ThreadPoolBuilder::new().num_threads(10).build();
    let seeds: Vec<_> = seeds.collect();
    pool.expect("threads")
        .install(|| seeds.into_par_iter().with_max_len(1).map(play).collect())
}
