//! Turns a record into the steps that matter.
//!
//! A step is what one server does in one go: it gets a message or a call, changes, prints and sends. Steps that change
//! nothing, such as idle heartbeats, are left out.

mod builder;
mod condense;

use std::collections::BTreeMap;

use raftlab_viewer::stream::{Kind, Message, Progress, Role, ServerState};

use self::builder::Builder;
use self::condense::condense;
use crate::judge::Problem;
use crate::record::{Links, Place, Record, Server};

/// What a server does within so many microseconds belongs to one step.
const STEP_WINDOW: u64 = 500;

/// Microseconds after the start of details in which steps are not shown. When its log is first looked at, a server
/// seems to store all of it.
pub const SETTLING: u64 = 300_000;

/// Number of steps that are kept of one of the course's tests.
const TAIL_STEPS_MAX: usize = 100;

/// Number of characters that are shown of a command.
const COMMAND_SHOWN: usize = 5;

/// The steps that lead to a problem.
pub struct Trace {
    /// States of the servers before the first step.
    pub initial: BTreeMap<Server, ServerState>,
    /// True if earlier steps are left out.
    pub is_tail: bool,
    pub steps: Vec<Step>,
    /// All messages by id, each with the time at which it was sent.
    pub messages: BTreeMap<u64, (u64, Message)>,
    /// Time at which the problem shows.
    pub end: u64,
}

#[derive(Default)]
pub struct Step {
    pub time: u64,
    /// The server that acts, or 0 for a fault of the network.
    pub server: Server,
    pub cause: Cause,
    pub changes: Vec<(Server, Change)>,
    /// States of the servers after the step.
    pub after: BTreeMap<Server, ServerState>,
    pub output: Vec<(Server, String)>,
    pub sent: Vec<u64>,
    /// Pauses of the server's goroutines that last during the step, or have just ended.
    pub pauses: Vec<Pause>,
    /// True if this step may have caused the changes of a later one.
    may_be_cause: bool,
}

/// A goroutine that is held back before a lock. Times are in microseconds.
#[derive(Clone)]
pub struct Pause {
    /// The place of the lock, and its caller, because many solutions lock through a wrapper.
    pub calls: Vec<Place>,
    pub duration: u64,
    pub end: u64,
}

#[derive(Default, PartialEq)]
pub enum Cause {
    /// A timer, or a goroutine that runs only now.
    #[default]
    Itself,
    Message(u64),
    /// Calls of `Start`.
    Commands,
    Crash,
    Start,
    Links(Links),
}

#[derive(PartialEq)]
pub enum Change {
    Crashes,
    Restarts,
    Role(Role, u64),
    /// A leader becomes a follower in this term.
    StepsDown(u64),
    Votes(Server),
    /// The server no longer has its vote for this candidate, although it is in the same term.
    ForgetsVote(Server),
    /// The server answers so many requests of this sender without success, and nothing else happens to it in between.
    Rejects {
        sender: Server,
        count: usize,
    },
    Stores(Vec<u64>),
    Deletes(Vec<u64>),
    /// The server answers a request with success, but does not hold these of its commands.
    AcknowledgesWithout(Vec<u64>),
    /// The commands are applied at consecutive indexes, from this one.
    Applies {
        index: i64,
        commands: Vec<String>,
    },
    TakesSnapshot(u64),
    InstallsSnapshot(i64),
    /// A late message changes nextIndex or matchIndex.
    Progress {
        follower: String,
        progress: Progress,
    },
}

pub fn name(server: Server) -> String {
    format!("n{server}")
}

/// Returns a command, or only its beginning: the course's tests submit random numbers of 19 digits.
fn abbreviated(command: &impl ToString) -> String {
    let text = command.to_string();
    match text.char_indices().nth(COMMAND_SHOWN) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// Returns a list of commands. Of a long one, it has only the ends.
pub fn list<T: ToString>(commands: &[T]) -> String {
    let words: Vec<_> = commands.iter().map(abbreviated).collect();
    match &words[..] {
        [first, _, _, _, .., last] => format!("{first} to {last} ({} commands)", words.len()),
        _ => words.join(", "),
    }
}

impl Trace {
    /// Creates the trace of the first `length` entries of a record.
    pub fn new(record: &Record, length: usize, problem: &Problem) -> Trace {
        // What follows a deadlock only shows that the others go on.
        let mut entries = &record.entries[..length];
        if let Problem::Stuck { since, .. } = problem {
            entries = &entries[..entries.partition_point(|(time, _)| *time <= since + STEP_WINDOW)];
        }

        let mut builder = Builder::new(record);
        for (time, entry) in entries {
            builder.add(*time, entry);
        }

        // The crash is a step of its server, which may have waited for a long time.
        let mut end = entries.last().map_or(0, |(time, _)| *time);
        let mut culprit = 0;
        if let Problem::Panic {
            server: server @ 1..,
            ..
        } = problem
        {
            end = record.last_time;
            culprit = *server;
            builder.current(end, culprit);
        }

        let servers = builder.states.into_keys();
        Trace {
            initial: servers
                .map(|server| (server, ServerState::default()))
                .collect(),
            is_tail: false,
            steps: condense(builder.steps, culprit),
            messages: builder.messages,
            end,
        }
    }

    /// Shortens the trace of one of the course's tests to its end. Its record has messages and logs from this time.
    pub fn keep_tail(&mut self, detailed_from: u64) {
        // After a failure, the tester shuts down all servers.
        let is_cleanup = |step: &mut Step| {
            matches!(step.cause, Cause::Crash | Cause::Links(_))
                && step.time + 2 * STEP_WINDOW > self.end
        };
        while self.steps.pop_if(is_cleanup).is_some() {}

        let settled = if detailed_from == 0 {
            0
        } else {
            detailed_from + SETTLING
        };
        let early = self.steps.partition_point(|step| step.time < settled);
        let omitted = early.max(self.steps.len().saturating_sub(TAIL_STEPS_MAX));
        self.is_tail = omitted > 0;

        // The last change of the network stays, because it is still in force.
        let mut network = None;
        for step in self.steps.drain(..omitted) {
            if matches!(step.cause, Cause::Links(_)) {
                network = Some(step);
            } else {
                self.initial.extend(step.after);
            }
        }
        self.steps.splice(..0, network);
    }
}

impl Step {
    /// Returns the id of the message that this step delivers, if it delivers one.
    pub fn delivered(&self) -> Option<u64> {
        match self.cause {
            Cause::Message(id) => Some(id),
            _ => None,
        }
    }

    pub fn kind(&self) -> Kind {
        match self.cause {
            Cause::Itself if self.is_timeout() => Kind::Timeout,
            Cause::Itself => Kind::Other,
            Cause::Message(_) => Kind::Deliver,
            Cause::Commands => Kind::Client,
            Cause::Crash => Kind::Crash,
            Cause::Start => Kind::Restart,
            Cause::Links(_) => Kind::Fault,
        }
    }

    /// Returns the pause whose end has probably caused this step.
    pub fn ended_pause(&self) -> Option<&Pause> {
        let has_no_other_cause = self.cause == Cause::Itself && !self.is_timeout();
        let ended = self.pauses.iter().rfind(|pause| pause.end <= self.time);
        ended.filter(|_| has_no_other_cause)
    }

    fn matters(&self) -> bool {
        !self.changes.is_empty() || self.may_be_cause || matches!(self.cause, Cause::Links(_))
    }

    fn is_timeout(&self) -> bool {
        matches!(self.changes[..], [(_, Change::Role(Role::Candidate, _))])
    }

    /// Returns whether the step is a further crash, restart or call of `Start`, or only hands the service what is
    /// already committed.
    fn continues(&self, previous: &Step) -> bool {
        if matches!(self.cause, Cause::Crash | Cause::Start) {
            return previous.cause == self.cause && self.time < previous.time + STEP_WINDOW;
        }
        if self.cause == Cause::Commands {
            return previous.cause == Cause::Commands && previous.server == self.server;
        }
        let is_routine = |(_, change): &(_, Change)| {
            matches!(change, Change::Applies { .. } | Change::TakesSnapshot(_))
        };
        let only_applies =
            |step: &Step| !step.changes.is_empty() && step.changes.iter().all(is_routine);
        only_applies(self) && previous.changes.iter().any(is_routine) && self.sent.is_empty()
    }

    /// Adds a change, and joins it with the server's previous one if both store or apply commands.
    fn push(&mut self, server: Server, change: Change) {
        let is_repeated = self
            .changes
            .iter()
            .any(|known| known.0 == server && known.1 == change);
        let previous = self.changes.iter_mut().rfind(|(other, _)| *other == server);
        match (previous, change) {
            (Some((_, Change::Stores(commands))), Change::Stores(further)) => {
                commands.extend(further);
            }
            (
                Some((_, Change::Applies { index, commands })),
                Change::Applies {
                    index: next,
                    commands: further,
                },
            ) if usize::try_from(next - *index) == Ok(commands.len()) => {
                commands.extend(further);
            }
            // A vote shows both in a reply and in the server's structures.
            (_, Change::Votes(_)) if is_repeated => {}
            // The new term is noticed after the vote, although it came first.
            (Some((_, vote @ Change::Votes(_))), role @ Change::Role(Role::Follower, _)) => {
                let vote = std::mem::replace(vote, role);
                self.changes.push((server, vote));
            }
            (_, change) => self.changes.push((server, change)),
        }
    }

    fn absorb(&mut self, next: Step) {
        for (server, change) in next.changes {
            self.push(server, change);
        }
        self.after.extend(next.after);
        self.output.extend(next.output);
        self.sent.extend(next.sent);
    }
}
