//! The user's program, and all that it has answered.
//!
//! The process is by far the slowest part of a check, so each step is asked of it only once. To take a new step, a process
//! must first get into the state before it. For that, it repeats the shortest known way there, in one batch with the new
//! request. It skips the part of the way that it has already behind it. Its answers must be the same as the first time.

use std::fmt::Write as _;
use std::sync::{Arc, OnceLock};

use foldhash::fast::FixedState;
use parking_lot::Mutex;
use raftlab_node::raft::Identity;

use crate::Options;
use crate::process::{Fault, Process};
use crate::protocol::{Request, Sent, VIEW_REQUEST, View};

/// Number of requests that are repeated at once. They must fit into a pipe, or a program that hangs would block the sender.
const BATCH_MAX: usize = 32;

/// A map with a fast hash function. Every step of a walk is looked up in one.
type HashMap<K, V> = std::collections::HashMap<K, V, FixedState>;

/// The user's program in a cluster of one size. Each thread that needs a server gets a process of its own.
pub struct Program {
    options: Options,
    servers: u64,
    identity: Identity,
    sessions: Vec<Mutex<Session>>,
    /// Text of the first [`Fault::Fatal`]. After it, every new step fails.
    pub failure: Arc<OnceLock<String>>,
}

/// The result of a request that can change a server.
#[derive(Clone)]
pub struct Transition {
    /// Number of the state that it leads to.
    state: usize,
    pub view: Arc<View>,
    pub sent: Arc<Sent>,
}

/// The processes of one server, and all that they have answered.
#[derive(Default)]
struct Session {
    /// Processes that no thread uses, each with the number of its state. The most recently used one is last.
    idle: Vec<(Process, usize)>,
    /// For each state, the last step of the shortest known way to it.
    arrivals: Vec<Arrival>,
    /// Results by the number of the state before them, and by their request.
    transitions: HashMap<(Option<usize>, Request), Result<Transition, Fault>>,
    /// Numbers of the states, if their identity is the view.
    states: HashMap<Arc<View>, usize>,
    /// Views by their line. Many steps lead to the same one.
    views: HashMap<String, Arc<View>>,
    /// Other answers by their line.
    answers: HashMap<String, Arc<Sent>>,
}

/// A step on the way to a state.
#[derive(Clone)]
struct Arrival {
    /// Number of the state before the step, or `None` for the start.
    parent: Option<usize>,
    /// Length of the way when it was found. A part of it may have been shortened since.
    depth: usize,
    request: Arc<str>,
    transition: Transition,
}

impl Program {
    /// Prepares the program of `options`. Processes start when they are needed.
    pub fn new(options: &Options, servers: u64, identity: Identity) -> Arc<Program> {
        Arc::new(Program {
            options: options.clone(),
            servers,
            identity,
            sessions: (0..servers).map(|_| Mutex::default()).collect(),
            failure: Arc::default(),
        })
    }

    /// Starts the server with this id.
    pub fn start(&self, id: u64) -> Result<Transition, Fault> {
        let nodes = (1..=self.servers).collect();
        self.transition(id, None, Request::Start { id, nodes })
    }

    /// Returns the result of a request to the server `id`, whose last step was `last`.
    pub fn step(&self, id: u64, last: &Transition, request: Request) -> Result<Transition, Fault> {
        self.transition(id, Some(last.state), request)
    }

    fn transition(
        &self,
        id: u64,
        parent: Option<usize>,
        request: Request,
    ) -> Result<Transition, Fault> {
        let session = &self.sessions[place(id)];
        let key = (parent, request);
        if let Some(known) = session.lock().transitions.get(&key) {
            return known.clone();
        }
        if let Some(failure) = self.failure.get() {
            return Err(Fault::Fatal(failure.clone()));
        }

        let past = session.lock().way_to(parent);
        let mut exchange = Exchange {
            program: self,
            session,
            past,
            request: key.1.line(),
            current: 0,
        };
        let result = exchange.run().map_err(|fault| exchange.explain(id, fault));
        session.lock().transitions.insert(key, result.clone());
        result
    }
}

impl Session {
    /// Returns the steps that lead to a state, oldest first.
    fn way_to(&self, mut state: Option<usize>) -> Vec<Arrival> {
        let mut way = Vec::new();
        while let Some(number) = state {
            way.push(self.arrivals[number].clone());
            state = self.arrivals[number].parent;
        }
        way.reverse();
        way
    }

    /// Takes the idle process that is furthest along `way`. Returns it, and the number of steps that it can skip.
    fn take_process(&mut self, way: &[Arrival]) -> Option<(Process, usize)> {
        let skipped = |(_, state): &(Process, usize)| {
            let position = way.iter().position(|step| step.transition.state == *state);
            position.map_or(0, |position| position + 1)
        };

        // Among equals, this picks the least recently used one.
        let candidates = self.idle.iter().map(skipped).enumerate().rev();
        let (best, skipped) = candidates.max_by_key(|(_, skipped)| *skipped)?;
        let (process, _) = self.idle.remove(best);
        Some((process, skipped))
    }

    /// Returns the number of the state that has this view. A state that is not known yet gets the next number.
    fn number(&mut self, view: &Arc<View>, identity: Identity) -> usize {
        let next = self.arrivals.len();
        match identity {
            Identity::View => *self.states.entry(Arc::clone(view)).or_insert(next),
            Identity::Past => next,
        }
    }

    /// Remembers a way to a state, if it is the first or the shortest.
    fn add_arrival(&mut self, arrival: Arrival) {
        match self.arrivals.get_mut(arrival.transition.state) {
            None => self.arrivals.push(arrival),
            Some(known) if arrival.depth < known.depth => *known = arrival,
            Some(_) => {}
        }
    }

    /// Parses the answer to `view`, unless the same line was seen before.
    fn view(&mut self, text: String) -> Result<Arc<View>, Fault> {
        if let Some(known) = self.views.get(&text) {
            return Ok(Arc::clone(known));
        }
        let view = Arc::new(View::parse(&text).map_err(|why| invalid("view", &text, why))?);
        self.views.insert(text, Arc::clone(&view));
        Ok(view)
    }

    /// Parses the answer to another request, unless the same line was seen before.
    fn sent(&mut self, text: String, servers: u64) -> Result<Arc<Sent>, Fault> {
        if let Some(known) = self.answers.get(&text) {
            return Ok(Arc::clone(known));
        }
        let sent = Sent::parse(&text, servers).map_err(|why| invalid("answer", &text, why))?;
        let sent = Arc::new(sent);
        self.answers.insert(text, Arc::clone(&sent));
        Ok(sent)
    }
}

/// The requests and answers for one new step. The session is never locked while an answer is awaited.
struct Exchange<'a> {
    program: &'a Program,
    session: &'a Mutex<Session>,
    /// The way to the state before the new step.
    past: Vec<Arrival>,
    request: String,
    /// Index of the step whose answer is being read. The new one follows those of `past`.
    current: usize,
}

impl Exchange<'_> {
    /// Takes the new step in a process.
    fn run(&mut self) -> Result<Transition, Fault> {
        let idle = self.session.lock().take_process(&self.past);
        let (mut process, skipped) = match idle {
            Some(idle) => idle,
            None => (spawn(&self.program.options.program)?, 0),
        };

        self.send(&mut process, skipped)?;
        self.current = self.past.len();
        let sent = self.read_sent(&mut process)?;
        let view = self.read_view(&mut process)?;

        let mut session = self.session.lock();
        let state = session.number(&view, self.program.identity);
        let transition = Transition { state, view, sent };
        let previous = self.past.last();
        session.add_arrival(Arrival {
            parent: previous.map(|step| step.transition.state),
            depth: previous.map_or(0, |step| step.depth) + 1,
            request: self.request.as_str().into(),
            transition: transition.clone(),
        });
        session.idle.push((process, state));
        Ok(transition)
    }

    /// Repeats the past from step `first` on, then sends the new request and asks for the view. Leaves the answers to
    /// these two to be read.
    fn send(&mut self, process: &mut Process, mut first: usize) -> Result<(), Fault> {
        let new = self.request.clone() + VIEW_REQUEST;
        if first == self.past.len() {
            process.send(&new);
            return Ok(());
        }

        while first < self.past.len() {
            let end = self.past.len().min(first + BATCH_MAX);
            let steps = self.past[first..end].iter();
            let mut batch: String = steps.map(|step| &*step.request).collect();
            batch += VIEW_REQUEST;
            if end == self.past.len() {
                batch += &new;
            }
            process.send(&batch);

            for index in first..end {
                self.current = index;
                self.expect_same_messages(process)?;
            }
            self.expect_same_view(process)?;
            first = end;
        }
        Ok(())
    }

    /// Fails if the current step sends other messages than the first time.
    fn expect_same_messages(&self, process: &mut Process) -> Result<(), Fault> {
        let first = &self.past[self.current].transition.sent;
        let text = process.answer(self.program.options.answer_timeout)?;
        if text == first.line {
            return Ok(());
        }

        let second = self.session.lock().sent(text, self.program.servers)?;
        if first.send == second.send {
            Ok(())
        } else {
            Err(differs(&first.line, &second.line))
        }
    }

    /// Fails if the current step has led to another view than the first time.
    fn expect_same_view(&self, process: &mut Process) -> Result<(), Fault> {
        let first = &self.past[self.current].transition.view;
        let second = self.read_view(process)?;
        if *first == second {
            Ok(())
        } else {
            Err(differs(&format!("{first:?}"), &format!("{second:?}")))
        }
    }

    fn read_sent(&self, process: &mut Process) -> Result<Arc<Sent>, Fault> {
        let text = process.answer(self.program.options.answer_timeout)?;
        self.session.lock().sent(text, self.program.servers)
    }

    fn read_view(&self, process: &mut Process) -> Result<Arc<View>, Fault> {
        let text = process.answer(self.program.options.answer_timeout)?;
        self.session.lock().view(text)
    }

    /// Returns a fault of the current step with its whole text, and records it if it is fatal.
    fn explain(&self, id: u64, fault: Fault) -> Fault {
        // An exit in the new step is a finding, which is reported with the path to it. An exit at the start, or in a step
        // that has worked before, is fatal.
        let is_new_step = !self.past.is_empty() && self.current == self.past.len();
        let why = match fault {
            Fault::Exit(why) if is_new_step => return Fault::Exit(format!("the program {why}")),
            Fault::Exit(why) | Fault::Fatal(why) => why,
        };

        let mut text = format!(
            "in step {} of n{id}, the program {why}\nThe requests to n{id} were:",
            self.current + 1
        );
        let earlier = self.past.iter().map(|step| &*step.request);
        let requests = earlier.chain([self.request.as_str()]);
        for (number, request) in (1..=self.current + 1).zip(requests) {
            let _ = write!(text, "\n{number:4}  {}", request.trim_end());
        }
        Fault::Fatal(self.program.failure.get_or_init(|| text).clone())
    }
}

/// Returns the position of a server, counted from 0.
fn place(id: u64) -> usize {
    usize::try_from(id - 1).expect("at most 15 servers")
}

fn spawn(program: &[String]) -> Result<Process, Fault> {
    Process::spawn(program)
        .map_err(|error| Fault::Fatal(format!("`{}` cannot be started: {error}", program[0])))
}

fn invalid(what: &str, line: &str, why: impl std::fmt::Display) -> Fault {
    Fault::Fatal(format!(
        "gave an invalid {what}: {why}\n  {line}\nSee checks/others/any-language/README.md for the format."
    ))
}

fn differs(first: &str, second: &str) -> Fault {
    let advice = "Use no clock and no random numbers, sort sets, let `start` reset everything, and put every variable \
                  that matters into the view.";
    Fault::Fatal(format!(
        "answered differently the second time:\n  {first}\n  {second}\n{advice}"
    ))
}
