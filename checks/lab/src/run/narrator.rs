//! Prints the events of a run while it is running, one per line, with the time since its start.

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::{Mutex, MutexGuard, PoisonError};

use raftlab_cli::console::{fit, known_width, wrap_words};
use raftlab_cli::{Common, WriteOut};
use raftlab_units::untrusted::printable;

use super::clock::{Clock, Moment};
use raftlab_judge::quorums::Electorate;

/// Number of lines that are repeated when an expectation fails.
const LAST: usize = 16;

/// Prints and remembers the events of a run.
#[derive(Debug)]
pub struct Narrator {
    clock: Clock,
    started: Moment,
    to: Where,
    /// All printed lines.
    lines: Mutex<Vec<String>>,
    /// The configurations printed so far.
    narrated: Mutex<Configurations>,
}

/// Member lists that were printed so far, in order, and the position of the one that each server reported last.
#[derive(Debug, Default)]
struct Configurations {
    all: Vec<String>,
    by: BTreeMap<String, usize>,
}

/// Destination of the lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Where {
    /// Standard output: the lines are the result of the command.
    Stdout,
    /// Standard error: standard output is used for a document.
    Stderr,
    /// No destination: nothing is printed.
    Nowhere,
}

impl Where {
    /// Returns the destination that the flags select.
    pub fn of(common: &Common) -> Where {
        match (common.quiet, common.write_out == WriteOut::Json) {
            (true, _) => Where::Nowhere,
            (false, true) => Where::Stderr,
            (false, false) => Where::Stdout,
        }
    }
}

impl Narrator {
    /// Creates a narrator. The run starts now, and printed times count from this moment.
    pub fn new(to: Where, clock: Clock) -> Narrator {
        Narrator { started: clock.now(), clock, to, lines: Mutex::default(), narrated: Mutex::default() }
    }

    /// Returns the current time.
    pub fn now(&self) -> Moment {
        self.clock.now()
    }

    /// Prints an event with its time. `who` is a server, `clients`, `all`, or empty.
    pub fn say(&self, who: &str, text: &str) {
        let text = &printable(text);
        let start = format!("{:7.2} s  {who:9} ", self.started.until(self.now()).as_secs_f64());
        let shown = if known_width().is_some() { wrap_words(text, start.len()) } else { text.clone() };
        self.print(&format!("{start}{shown}"));
        self.lines().push(start + text);
    }

    /// Prints a line without a time. It is not among the lines that are remembered.
    pub fn print(&self, line: &str) {
        let line = printable(line);
        let line = if known_width().is_some() { fit(&line) } else { line };
        // A closed pipe must not stop the run.
        let _ = match self.to {
            Where::Stdout => writeln!(std::io::stdout().lock(), "{line}"),
            Where::Stderr => writeln!(std::io::stderr().lock(), "{line}"),
            Where::Nowhere => Ok(()),
        };
    }

    /// Returns the last lines, the oldest first.
    pub fn last(&self) -> Vec<String> {
        let lines = self.lines();
        lines[lines.len().saturating_sub(LAST)..].to_vec()
    }

    /// Returns all lines so far.
    pub fn text(&self) -> String {
        self.lines().iter().flat_map(|line| [line, "\n"]).collect()
    }

    /// Prints a configuration: its quorum, how many failures it tolerates, and how many servers any majority shares at
    /// least with any majority of the previous configuration. It is printed only for the first server that adopts it,
    /// and again for the first one that returns to it.
    pub fn say_members(&self, who: &str, members: &str) {
        let mut narrated = self.narrated.lock().unwrap_or_else(PoisonError::into_inner);
        let at = narrated.all.iter().rposition(|known| known == members);
        let before = narrated.by.get(who).copied();
        if let Some(at) = at.filter(|at| before.is_none_or(|before| *at > before)) {
            narrated.by.insert(who.to_string(), at);
            return;
        }
        let now = Electorate::parse(members);
        let shares = narrated.all.last().map_or(String::new(), |last| {
            let shared = Electorate::parse(last).min_overlap(&now);
            format!("; old and new majorities share at least {shared}")
        });
        let at = narrated.all.len();
        narrated.all.push(members.to_string());
        narrated.by.insert(who.to_string(), at);
        drop(narrated);
        self.say(who, &format!("{members}: {now}{shares}"));
    }

    fn lines(&self) -> MutexGuard<'_, Vec<String>> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
