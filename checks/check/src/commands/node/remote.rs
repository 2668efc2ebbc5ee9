//! A [`Node`] whose code runs in another process.
//!
//! The explorer restores a node by repeating its past, and asks for the messages after each event. A round trip for
//! each of them would be slow. So all answers are kept in a tree of [`Transition`]s, and only a new step reaches the process,
//! in one batch with the steps before it. Their answers must be the same as the first time.
//!
//! Steps are looked up by their whole past, and never by a view. Otherwise the audit could not test the view.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::Write as _;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use raftlab_explorer::Node;
use raftlab_explorer::raft::{Raft, RaftState};

use super::process::{Fault, Process};
use super::protocol::{Input, Message, Request, Sent, View};
use crate::cli::NodeArgs;

/// Number of requests that are sent at once. They must fit into a pipe, or a program that hangs would block the sender.
const BATCH_MAX: usize = 32;

/// The user's program, with one process for each node.
pub struct Program {
    args: NodeArgs,
    sessions: Vec<Mutex<Session>>,
    /// Text of the first [`Fault::Fatal`]. After it, every new step panics, and no result counts.
    pub failure: OnceLock<String>,
}

/// The process of one node, and all that it has answered.
#[derive(Default)]
struct Session {
    /// The process, and the number of the step that it has taken last.
    running: Option<(Process, usize)>,
    /// Steps by the number of their parent and by their request. An error has the text of a fault.
    steps: HashMap<(Option<usize>, Request), Result<Arc<Transition>, String>>,
    /// Views by their line. Many steps lead to the same one.
    views: HashMap<String, Arc<View>>,
}

/// A request that changes a node, and its result.
struct Transition {
    number: usize,
    parent: Option<Arc<Transition>>,
    request: String,
    answer: String,
    sent: Sent,
    view: Arc<View>,
}

/// A node after some steps.
pub struct Remote {
    program: Arc<Program>,
    id: u64,
    last: Arc<Transition>,
}

impl Program {
    /// Prepares the program of `args`. Processes start when they are needed.
    pub fn new(args: &NodeArgs) -> Arc<Program> {
        let sessions = (0..args.servers).map(|_| Mutex::default()).collect();
        Arc::new(Program {
            args: args.clone(),
            sessions,
            failure: OnceLock::new(),
        })
    }

    /// Starts the node with this id.
    pub fn start(self: &Arc<Self>, id: u64) -> Remote {
        let nodes = (1..=self.args.servers).collect();
        Remote {
            program: Arc::clone(self),
            id,
            last: self.step(id, None, Request::Start { id, nodes }),
        }
    }

    /// Returns the names of all inputs that a view has offered.
    pub fn inputs(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for session in self.sessions.iter().map(Mutex::lock) {
            for input in session.views.values().flat_map(|view| &view.inputs) {
                names.insert(input.name().to_string());
            }
        }
        names
    }

    /// Returns the step that follows `parent`. A fault becomes a silent panic, which the explorer catches.
    fn step(&self, id: u64, parent: Option<&Arc<Transition>>, request: Request) -> Arc<Transition> {
        let mut session = self.sessions[usize::try_from(id - 1).expect("at most 15")].lock();
        let key = (parent.map(|parent| parent.number), request);

        let step = if let Some(known) = session.steps.get(&key) {
            known.clone()
        } else if let Some(failure) = self.failure.get() {
            Err(failure.clone())
        } else {
            let step = self.take_new_step(id, parent, &key.1, &mut session);
            session.steps.insert(key, step.clone());
            step
        };
        step.unwrap_or_else(|why| std::panic::resume_unwind(Box::new(why)))
    }

    /// Asks the process for a step that is not known yet. An error has the text of a fault.
    fn take_new_step(
        &self,
        id: u64,
        parent: Option<&Arc<Transition>>,
        request: &Request,
        session: &mut Session,
    ) -> Result<Arc<Transition>, String> {
        let mut past: Vec<_> = std::iter::successors(parent, |step| step.parent.as_ref()).collect();
        past.reverse();
        let mut exchange = Exchange {
            args: &self.args,
            past,
            request: line(request),
            current: 0,
        };

        match exchange.run(session) {
            Ok(step) => Ok(step),
            // An exit in the new step is a finding, which the explorer reports with the path to it. An exit at the
            // start, or in a step that has worked before, is fatal and ends the search.
            Err(Fault::Exit(why))
                if parent.is_some() && exchange.current == exchange.past.len() =>
            {
                Err(format!("the program {why}"))
            }
            Err(Fault::Exit(why) | Fault::Fatal(why)) => {
                let first_failure = self.failure.get_or_init(|| exchange.explain(id, &why));
                Err(first_failure.clone())
            }
        }
    }
}

/// The requests and answers for one new step.
struct Exchange<'a> {
    args: &'a NodeArgs,
    /// Earlier steps of the node, oldest first.
    past: Vec<&'a Arc<Transition>>,
    request: String,
    /// Index of the step whose answer is being read. The new one follows those of `past`.
    current: usize,
}

impl Exchange<'_> {
    /// Takes the step. If the view changes, takes it twice and compares the results.
    fn run(&mut self, session: &mut Session) -> Result<Arc<Transition>, Fault> {
        let step = self.run_once(session)?;
        let parent_view = step.parent.as_ref().map(|parent| &parent.view);
        if parent_view != Some(&step.view) {
            let again = self.run_once(session)?;
            self.compare(&step, &again.answer)?;
            if again.view != step.view {
                return Err(differs(
                    &format!("{:?}", step.view),
                    &format!("{:?}", again.view),
                ));
            }
        }
        Ok(Arc::new(step))
    }

    /// Runs the new step in the process. Returns the step, with the process's answer and its view afterwards.
    fn run_once(&mut self, session: &mut Session) -> Result<Transition, Fault> {
        let args = self.args;
        let parent = self.past.last().copied();

        // If the last step of the process was the parent of the new step, the process can go on from there. Otherwise
        // it has to repeat the whole past, from step 0.
        let (mut process, first) = match session.running.take() {
            Some((process, last)) if parent.is_some_and(|step| step.number == last) => {
                (process, self.past.len())
            }
            Some((process, _)) => (process, 0),
            None => (spawn(&args.program)?, 0),
        };

        let answer = self.send_from(first, &mut process)?;
        let sent =
            Sent::parse(&answer, args.servers).map_err(|why| invalid("answer", &answer, why))?;
        let view = session.view(process.answer(args.answer_timeout)?)?;

        let number = session.steps.len();
        session.running = Some((process, number));
        Ok(Transition {
            number,
            parent: parent.cloned(),
            request: self.request.clone(),
            answer,
            sent,
            view,
        })
    }

    /// Repeats the past from step `first` on, then sends the new request and asks for the view. Returns the answer to
    /// the new request, and leaves the view to be read.
    fn send_from(&mut self, first: usize, process: &mut Process) -> Result<String, Fault> {
        let new = self.request.clone() + &line(&Request::View);
        let mut requests: Vec<&str> = self.past.iter().map(|step| &*step.request).collect();
        requests.push(&new);

        let mut answer = String::new();
        for index in first..requests.len() {
            self.current = index;
            // Requests are sent in batches, but their answers are read one by one.
            if (index - first).is_multiple_of(BATCH_MAX) {
                let end = requests.len().min(index + BATCH_MAX);
                process.send(&requests[index..end].concat());
            }

            answer = process.answer(self.args.answer_timeout)?;
            if let Some(step) = self.past.get(index) {
                self.compare(step, &answer)?;
            }
        }
        Ok(answer)
    }

    /// Fails if an answer has other messages than the step had the first time.
    fn compare(&self, step: &Transition, answer: &str) -> Result<(), Fault> {
        let is_same = answer == step.answer
            || Sent::parse(answer, self.args.servers).as_ref() == Ok(&step.sent);
        if is_same {
            Ok(())
        } else {
            Err(differs(&step.answer, answer))
        }
    }

    /// Returns the error for a fault in the current step.
    fn explain(&self, id: u64, why: &str) -> String {
        let mut text = format!(
            "in step {} of n{id}, the program {why}\nThe requests to n{id} were:",
            self.current + 1
        );
        let requests = self
            .past
            .iter()
            .map(|step| &step.request)
            .chain([&self.request]);
        for (number, request) in (1..=self.current + 1).zip(requests) {
            let _ = write!(text, "\n{number:4}  {}", request.trim_end());
        }
        text
    }
}

impl Session {
    /// Parses the answer to `view`, unless the same line was seen before.
    fn view(&mut self, text: String) -> Result<Arc<View>, Fault> {
        if let Some(known) = self.views.get(&text) {
            return Ok(Arc::clone(known));
        }
        let view = Arc::new(View::parse(&text).map_err(|why| invalid("view", &text, why))?);
        self.views.insert(text, Arc::clone(&view));
        Ok(view)
    }
}

fn spawn(program: &[String]) -> Result<Process, Fault> {
    Process::spawn(program)
        .map_err(|error| Fault::Fatal(format!("`{}` cannot be started: {error}", program[0])))
}

fn line(request: &Request) -> String {
    serde_json::to_string(request).expect("keys are strings") + "\n"
}

fn invalid(what: &str, line: &str, why: impl std::fmt::Display) -> Fault {
    Fault::Fatal(format!(
        "gave an invalid {what}: {why}\n  {line}\nSee checks/check/NODE.md for the format."
    ))
}

fn differs(first: &str, second: &str) -> Fault {
    let advice = "Use no clock and no random numbers, sort sets, and let `start` reset everything.";
    Fault::Fatal(format!(
        "answered differently the second time:\n  {first}\n  {second}\n{advice}"
    ))
}

impl Remote {
    fn ask(&mut self, request: Request) {
        self.last = self.program.step(self.id, Some(&self.last), request);
    }
}

impl Node for Remote {
    type Message = Arc<Message>;
    type Input = Input;
    type View = Arc<View>;

    fn deliver(&mut self, from: u64, message: Arc<Message>) {
        self.ask(Request::Deliver { from, message });
    }

    fn input(&mut self, input: &Input) {
        self.ask(Request::Input {
            input: input.clone(),
        });
    }

    fn restart(mut self) -> Remote {
        self.ask(Request::Restart);
        self
    }

    fn inputs(&self) -> Vec<Input> {
        self.last.view.inputs.clone()
    }

    fn take_messages(&mut self) -> Vec<(u64, Arc<Message>)> {
        self.last.sent.send.clone()
    }

    fn view(&self) -> Arc<View> {
        Arc::clone(&self.last.view)
    }
}

impl Raft for Remote {
    fn raft(view: &Arc<View>) -> RaftState {
        view.raft()
    }

    fn term(message: &Arc<Message>) -> Option<u64> {
        message.term
    }

    fn newer_term(term: u64) -> Option<Arc<Message>> {
        Some(Arc::new(Message {
            kind: "NewerTerm".into(),
            term: Some(term),
            fields: BTreeMap::new(),
        }))
    }
}
