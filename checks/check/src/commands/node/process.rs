//! A child process that answers lines with lines, and that may exit or hang at any time.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

/// Number of lines of debug output that an error shows.
const PRINTED_LINES_MAX: usize = 20;
/// Number of lines that are read ahead.
const QUEUED_LINES_MAX: usize = 1024;

/// Failure of the program, with a text that continues "the program".
pub enum Fault {
    /// The program has ended. The search goes on with a new process, to find a short path to that step.
    Exit(String),
    /// The program breaks the protocol, which ends the search.
    Fatal(String),
}

/// A line that the program has printed.
enum Line {
    Answer(String),
    Debug(String),
}

impl Line {
    /// Classifies a line of stdout. It is an answer if it starts like a JSON object.
    fn from_stdout(line: String) -> Line {
        match line.trim_start().strip_prefix('{') {
            Some(rest) if rest.trim_start().starts_with(['"', '}']) => Line::Answer(line),
            _ => Line::Debug(line),
        }
    }
}

/// A running program. It is killed when this value is dropped.
pub struct Process {
    child: Child,
    lines: Receiver<Line>,
    /// The last lines of debug output since the last requests were sent.
    printed: VecDeque<String>,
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
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        let mut child = command.spawn()?;

        let (sender, lines) = sync_channel(QUEUED_LINES_MAX);
        let stderr = child.stderr.take().expect("a pipe");
        let stdout = child.stdout.take().expect("a pipe");
        forward(stderr, sender.clone(), Line::Debug);
        forward(stdout, sender, Line::from_stdout);

        Ok(Process {
            child,
            lines,
            printed: VecDeque::new(),
        })
    }

    /// Sends requests. If the program has ended, [`Process::answer`] reports it.
    pub fn send(&mut self, lines: &str) {
        self.printed.clear();
        let stdin = self.child.stdin.as_mut().expect("a pipe");
        let _ = stdin.write_all(lines.as_bytes());
    }

    /// Returns the next answer.
    pub fn answer(&mut self, timeout: Duration) -> Result<String, Fault> {
        let began = Instant::now();
        while let Some(remaining) = timeout.checked_sub(began.elapsed()) {
            match self.lines.recv_timeout(remaining) {
                Ok(Line::Answer(line)) => return Ok(line),
                Ok(Line::Debug(line)) => self.printed.push_back(format!("\n  | {line}")),
                Err(RecvTimeoutError::Timeout) => {}
                // The pipes close a moment before the exit status is known, so poll until it is.
                Err(RecvTimeoutError::Disconnected) => match self.child.try_wait() {
                    Ok(Some(status)) => {
                        return Err(Fault::Exit(format!("ended ({status}){}", self.printed())));
                    }
                    _ => std::thread::sleep(Duration::from_millis(1)),
                },
            }
            if self.printed.len() > PRINTED_LINES_MAX {
                self.printed.pop_front();
            }
        }

        // The time is up. Kill the whole process group, because the code that hangs may run in a child of the program,
        // as with `go run`.
        let _ = Command::new("kill")
            .args(["-KILL", "--", &format!("-{}", self.child.id())])
            .output();
        let advice = "Answer with a JSON object on one line, and flush it. If it is only slow, raise --answer-timeout";
        Err(Fault::Fatal(format!(
            "did not answer within {timeout:?}. {advice}.{}",
            self.printed()
        )))
    }

    fn printed(&mut self) -> String {
        self.printed.drain(..).collect()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Reads lines in another thread, because a pipe cannot be read with a timeout.
fn forward(pipe: impl Read + Send + 'static, to: SyncSender<Line>, classify: fn(String) -> Line) {
    let mut lines = BufReader::new(pipe).split(b'\n').map_while(Result::ok);
    std::thread::spawn(move || {
        lines.try_for_each(|line| to.send(classify(String::from_utf8_lossy(&line).into())))
    });
}
