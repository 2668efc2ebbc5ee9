//! Requests whose cost depends on a scenario. Each runs in a process of its own.
//!
//! The text of a scenario does not tell what it will cost. The memory of a process can be measured, and a process can be
//! stopped at any point: at a limit, or when the client has gone. A job is a line of JSON on stdin, and its result is one on
//! stdout.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Duration;

use raftlab_checker::memory;
use raftlab_units::exit;
use raftlab_viewer as viewer;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout};

use super::session::{self, Purpose, Session};
use super::{Break, Limit, Play, Played, Refused, Slots, search};
use crate::commands::clean::size;

/// Hidden first argument of `lab` with which it does a job.
pub const VERB: &str = "serve-job";

/// Maximum memory and temporary files of a session, in bytes.
const SESSION_BYTES_MAX: u64 = 256 << 20;

/// Maximum memory and temporary files of a search, in bytes: its tables, and the states of the servers.
const SEARCH_BYTES_MAX: u64 = SESSION_BYTES_MAX + 2 * search::BYTES_MAX;

/// Time between two measurements of the memory.
const MEASURES_EVERY: Duration = Duration::from_millis(10);

/// Maximum duration of a job, for work that neither counts as steps nor needs memory.
const LASTS_MAX: Duration = Duration::from_secs(90);

/// A request of the page.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Job {
    Play(Play),
    Page(Play),
    Break(Break),
    Follow(Break),
    /// Continues after its result, which is the port.
    Explorer(Break),
}

/// The process of a job. It is killed when this value is dropped.
#[derive(Debug)]
pub(super) struct Worker {
    process: Child,
    /// Closes if this program is killed, which ends the process.
    stdin: Option<ChildStdin>,
}

/// Runs a job as soon as a slot is free, and returns its result as JSON. The web server drops this future when the client
/// closes the connection, which ends the job.
pub(super) async fn run(slots: &Slots, job: &Job) -> Result<(Vec<u8>, Worker), Refused> {
    let _slot = slots.acquire().await;
    // A killed process cannot delete its files.
    let scratch = tempfile::tempdir().map_err(raftlab_units::Failure::from)?;
    let done = tokio::time::timeout(LASTS_MAX, ask(job, scratch.path())).await;
    let done = done.map_err(|_| Refused::exceeds(Limit::Time))?;
    done.map_err(|error| {
        Refused::new(format!("the simulation failed ({error}): see the output of `lab serve`"))
    })
}

async fn ask(job: &Job, scratch: &Path) -> io::Result<(Vec<u8>, Worker)> {
    // This link stays valid if the program's file is replaced, as by another build.
    let own = PathBuf::from("/proc/self/exe");
    let mut command = Command::new(if own.exists() { own } else { std::env::current_exe()? });
    command
        .arg0("raftlab")
        .arg(VERB)
        .current_dir(scratch)
        .env("TMPDIR", scratch)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut worker = Worker { process: command.spawn()?, stdin: None };
    let pipes = worker.process.stdin.take().zip(worker.process.stdout.take());
    let (stdin, stdout) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
    let request = serde_json::to_string(job)? + "\n";
    worker.stdin.insert(ChildStdin::from_std(stdin)?).write_all(request.as_bytes()).await?;
    let mut result = Vec::new();
    BufReader::new(ChildStdout::from_std(stdout)?).read_until(b'\n', &mut result).await?;
    if result.pop() == Some(b'\n') { Ok((result, worker)) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

impl Worker {
    pub fn is_running(&mut self) -> bool {
        matches!(self.process.try_wait(), Ok(None))
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        // Both fail only if the process has ended.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Entry point of the worker process. Reads a job from stdin and runs it.
pub fn main() -> ExitCode {
    let job = io::stdin().lines().next().and_then(|line| serde_json::from_str(&line.ok()?).ok());
    let Some(job) = job else { return exit::USAGE.into() };
    let is_search = matches!(job, Job::Break(_) | Job::Explorer(_));
    std::thread::spawn(move || limit_memory(if is_search { SEARCH_BYTES_MAX } else { SESSION_BYTES_MAX }));
    std::thread::spawn(|| {
        io::stdin().lines().next();
        std::process::exit(exit::INCOMPLETE.into())
    });
    if let Err(refused) = work(job) {
        respond(&refused);
    }
    ExitCode::SUCCESS
}

fn work(job: Job) -> Result<(), Refused> {
    match job {
        Job::Play(request) => {
            let Session { mut stream, lines, operations, end, all_events_from: detail, .. } =
                session::play(&request.scenario, Purpose::Stage)?;
            let events_from =
                if detail == request.detail { request.known.min(stream.events.len()) } else { 0 };
            stream.events.drain(..events_from);
            respond(&Played { stream, events_from, detail, lines, operations, end });
        }
        Job::Page(request) => {
            respond(&viewer::page(&session::play(&request.scenario, Purpose::Report)?.stream));
        }
        Job::Break(Break { scenario, rule, .. }) => respond(&search::from(&scenario, &rule)?),
        Job::Follow(Break { scenario, rule, path }) => respond(&search::follow(&scenario, &rule, &path)?),
        Job::Explorer(Break { scenario, rule, .. }) => {
            search::explorer(&scenario, &rule, |port| respond(&port))?;
        }
    }
    Ok(())
}

/// Ends this process as soon as its memory and its temporary files exceed the limit.
fn limit_memory(bytes_max: u64) {
    while memory::current() + size(&std::env::temp_dir()) <= bytes_max {
        std::thread::sleep(MEASURES_EVERY);
    }
    respond(&Refused::exceeds(Limit::Memory));
    std::process::exit(exit::INCOMPLETE.into());
}

fn respond(result: &impl Serialize) {
    // `to_string` reuses the viewer's code, which is optimized even in debug builds.
    let json = serde_json::to_string(result).unwrap_or_default();
    // The web server may have gone.
    let _ = writeln!(io::stdout().lock(), "{json}");
}
