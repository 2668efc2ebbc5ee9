//! A child process that answers lines with lines, and that may exit or hang at any time.
//!
//! A pipe cannot be read with a timeout, and a thread that passed the answers on would slow down every one of them. So
//! the caller reads the pipe itself, and a watchdog kills a process that takes too long, which closes the pipe.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use raftlab_common::os::{self, ProcessGroup};

/// Number of lines of debug output that an error shows.
const PRINTED_LINES_MAX: usize = 20;
/// Time between two looks of the watchdog.
const WATCH_INTERVAL: Duration = Duration::from_millis(100);

/// Failure of the program.
#[derive(Clone)]
pub enum Fault {
    /// The program has ended. The search goes on with a new process, to find a short path to that step.
    Exit(String),
    /// The program breaks the protocol, which ends the search.
    Fatal(String),
}

/// A running program. It is killed when this value is dropped.
pub struct Process {
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
    stderr_reader: JoinHandle<()>,
    shared: Arc<Shared>,
}

/// The parts of a [`Process`] that its watchdog and the reader of its stderr use, too.
struct Shared {
    child: Mutex<Child>,
    /// The code may run in a child of the program, as with `go run`.
    group: Mutex<Option<ProcessGroup>>,
    /// The last lines of debug output since the last requests were sent.
    printed: Mutex<VecDeque<String>>,
    /// Time at which the awaited answer is overdue.
    deadline: Mutex<Option<Instant>>,
    has_hung: AtomicBool,
}

impl Process {
    /// Starts a program. The first word is its name.
    pub fn spawn(words: &[String]) -> io::Result<Process> {
        let mut command = Command::new(&words[0]);
        command
            .args(&words[1..])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        // Give the program a process group of its own. Otherwise Ctrl-C would reach it, and look like a crash.
        let mut child = os::in_own_group(&mut command).spawn()?;

        let stdin = child.stdin.take().expect("a pipe");
        let stdout = BufReader::new(child.stdout.take().expect("a pipe"));
        let stderr = BufReader::new(child.stderr.take().expect("a pipe"));
        let shared = Arc::new(Shared {
            group: Mutex::new(ProcessGroup::of(&child)),
            child: Mutex::new(child),
            printed: Mutex::default(),
            deadline: Mutex::default(),
            has_hung: AtomicBool::new(false),
        });

        let watched = Arc::downgrade(&shared);
        thread::spawn(move || watch(&watched));
        let log = Arc::clone(&shared);
        let stderr_reader = thread::spawn(move || {
            for line in stderr.split(b'\n').map_while(Result::ok) {
                log.keep(&String::from_utf8_lossy(&line));
            }
        });

        Ok(Process {
            stdin,
            stdout,
            stderr_reader,
            shared,
        })
    }

    /// Sends requests. If the program has ended, [`Process::answer`] reports it.
    pub fn send(&mut self, lines: &str) {
        self.shared.printed.lock().clear();
        let _ = self.stdin.write_all(lines.as_bytes());
    }

    /// Returns the next answer. The text of a fault continues "the program".
    pub fn answer(&mut self, timeout: Duration) -> Result<String, Fault> {
        *self.shared.deadline.lock() = Instant::now().checked_add(timeout);
        let answer = self.read_answer().ok_or_else(|| self.fault(timeout));
        *self.shared.deadline.lock() = None;
        answer
    }

    /// Reads stdout up to the next answer. Returns `None` if it ends first.
    fn read_answer(&mut self) -> Option<String> {
        for bytes in (&mut self.stdout).split(b'\n').map_while(Result::ok) {
            let line = String::from_utf8(bytes)
                .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned());
            if is_answer(&line) {
                return Some(line);
            }
            self.shared.keep(&line);
        }
        None
    }

    /// Returns the reason why stdout has ended.
    fn fault(&self, timeout: Duration) -> Fault {
        // The pipe closes a moment before the exit status and the last lines of stderr are known, so poll until they are.
        while !self.shared.has_hung.load(SeqCst) {
            let status = self.shared.child.lock().try_wait();
            if let Ok(Some(status)) = status
                && self.stderr_reader.is_finished()
            {
                return Fault::Exit(format!("ended ({status}){}", self.printed()));
            }
            thread::sleep(Duration::from_millis(1));
        }

        let advice = "Answer with a JSON object on one line, and flush it. If it is only slow, raise --answer-timeout";
        Fault::Fatal(format!(
            "did not answer within {timeout:?}. {advice}.{}",
            self.printed()
        ))
    }

    fn printed(&self) -> String {
        self.shared.printed.lock().drain(..).collect()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.shared.kill();
    }
}

impl Shared {
    fn kill(&self) {
        *self.group.lock() = None;
        let mut child = self.child.lock();
        let _ = child.kill();
        let _ = child.wait();
    }

    /// Keeps a line of debug output, in case an error follows.
    fn keep(&self, line: &str) {
        let mut printed = self.printed.lock();
        printed.push_back(format!("\n  | {}", line.trim_end()));
        if printed.len() > PRINTED_LINES_MAX {
            printed.pop_front();
        }
    }
}

/// Returns whether a line of stdout is an answer, which starts like a JSON object. Other lines are debug output.
fn is_answer(line: &str) -> bool {
    let rest = line.trim_start().strip_prefix('{');
    rest.is_some_and(|rest| rest.trim_start().starts_with(['"', '}']))
}

/// Kills the process when an answer is overdue. Returns then, or when the process is gone.
fn watch(process: &Weak<Shared>) {
    while let Some(shared) = process.upgrade() {
        let deadline = *shared.deadline.lock();
        if deadline.is_some_and(|deadline| deadline < Instant::now()) {
            shared.has_hung.store(true, SeqCst);
            shared.kill();
            return;
        }
        thread::sleep(WATCH_INTERVAL);
    }
}
