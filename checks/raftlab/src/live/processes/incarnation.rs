//! One process of a server, which cannot outlive the supervisor.
//!
//! Its stdin is a pipe from the supervisor. The process ends when the pipe closes, which happens however the supervisor
//! ends. It has its own process group, so Ctrl-C in a terminal reaches only the supervisor, which then stops it in
//! order.

use std::fs::OpenOptions;
use std::io;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use raftlab_common::exit;
use raftlab_common::os::{self, Signal, monotonic_micros};
use raftlab_runner::backend::StopMode;
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::watch;

/// Time after which a server that does not stop is killed.
const STOPS_WITHIN: Duration = Duration::from_secs(5);

/// A process that is running or has ended.
#[derive(Debug)]
pub struct Incarnation {
    pid: u32,
    /// Number of the incarnation, from 1.
    number: u64,
    /// Time of the start on the monotonic clock, in microseconds.
    pub started_us: u64,
    /// The process ends when this pipe is dropped.
    stdin: Mutex<Option<ChildStdin>>,
    ended: watch::Receiver<Option<ExitStatus>>,
    is_asked_to_end: AtomicBool,
}

impl Incarnation {
    /// Starts a program as incarnation `number` of a server (from 1), and appends its output to the file `log`. Must be
    /// called in a tokio runtime.
    ///
    /// # Errors
    ///
    /// If the process or the file cannot be created.
    pub fn start(
        program: &Path,
        arguments: &[String],
        log: &Path,
        number: u64,
    ) -> io::Result<Incarnation> {
        let log = OpenOptions::new().create(true).append(true).open(log)?;
        let mut command = Command::new(program);
        os::in_own_group(command.as_std_mut());
        let mut child = command
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            .kill_on_drop(true)
            .spawn()?;

        let gone = || io::Error::other("the process ended at once");
        let stdin = child.stdin.take().ok_or_else(gone)?;
        let pid = child.id().ok_or_else(gone)?;

        let (ends, ended) = watch::channel(None);
        tokio::spawn(await_end(child, ends));
        Ok(Incarnation {
            pid,
            number,
            started_us: monotonic_micros(),
            stdin: Mutex::new(Some(stdin)),
            ended,
            is_asked_to_end: AtomicBool::new(false),
        })
    }

    /// Returns the process id.
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Returns the number of the incarnation, from 1.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Returns the exit status, if the process has ended.
    pub(crate) fn exit_status(&self) -> Option<ExitStatus> {
        *self.ended.borrow()
    }

    /// Returns whether the supervisor has sent the process a signal to end.
    pub(crate) fn is_asked_to_end(&self) -> bool {
        self.is_asked_to_end.load(Ordering::Relaxed)
    }

    /// Waits until the process ends, and returns its exit status. `None` if the status is lost.
    pub async fn ended(&self) -> Option<ExitStatus> {
        let mut ended = self.ended.clone();
        let status = ended.wait_for(Option::is_some).await.ok()?;
        *status
    }

    /// Kills the process, without waiting for its end. Returns false if it had ended before.
    pub fn kill(&self) -> bool {
        self.is_asked_to_end.store(true, Ordering::Relaxed);
        self.signal(Signal::Kill)
    }

    /// Sends SIGTERM, and waits until the process ends. Returns false if it had to be killed, or if `is_orderly`
    /// rejects its exit status: then its journal is incomplete.
    pub async fn stop(&self, is_orderly: fn(ExitStatus) -> bool) -> bool {
        self.is_asked_to_end.store(true, Ordering::Relaxed);
        if !self.signal(Signal::Terminate) {
            return true;
        }
        self.await_stop(is_orderly).await
    }

    /// Does the same as [`stop`](Incarnation::stop), but closes the stdin of the process instead of sending a signal.
    pub(crate) async fn stop_by_stdin(
        &self,
        mode: StopMode,
        is_orderly: fn(ExitStatus) -> bool,
    ) -> bool {
        self.is_asked_to_end.store(true, Ordering::Relaxed);
        if self.exit_status().is_some() {
            return true;
        }

        let stdin = self.stdin.lock().take();
        if let Some(mut stdin) = stdin
            && mode == StopMode::HandOver
        {
            // This fails only if the process has just ended.
            let _ = stdin.write_all(b"hand over\n").await;
            let _ = stdin.flush().await;
        }
        self.await_stop(is_orderly).await
    }

    async fn await_stop(&self, is_orderly: fn(ExitStatus) -> bool) -> bool {
        // A paused process can stop only after SIGCONT.
        self.signal(Signal::Continue);
        if let Ok(end) = tokio::time::timeout(STOPS_WITHIN, self.ended()).await {
            return end.is_none_or(is_orderly);
        }
        self.kill();
        self.ended().await;
        false
    }

    /// Sends a signal. Returns false if the process has ended.
    pub fn signal(&self, signal: Signal) -> bool {
        // The process id stays reserved until `exit_status` is known, so the signal cannot reach another process.
        self.exit_status().is_none() && os::send(signal, self.pid)
    }
}

/// Describes an exit status for people.
pub fn describe(status: ExitStatus) -> String {
    match (status.code(), os::fatal_signal(status)) {
        (Some(code), _) => format!("exit {code}"),
        (None, Some(signal)) => format!("killed by signal {signal}"),
        (None, None) => "for an unknown reason".into(),
    }
}

/// Returns the exit code for a run that failed because a server ended like this.
pub fn exit_code(status: ExitStatus) -> u8 {
    status
        .code()
        .and_then(|code| u8::try_from(code).ok())
        .filter(|code| *code > 0)
        .unwrap_or(exit::IO)
}

async fn await_end(mut child: Child, ends: watch::Sender<Option<ExitStatus>>) {
    if let Ok(status) = child.wait().await {
        ends.send_replace(Some(status));
    }
}
