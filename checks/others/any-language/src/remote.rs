//! The user's program as a cluster of [`Node`]s, which the engine can search and walk through.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use raftlab_common::Failure;
use raftlab_node::raft::{Check, Identity, Listener, Names, Raft, RaftState, Subject, Summary};
use raftlab_node::{Node, Nodes};

use crate::Options;
use crate::process::Fault;
use crate::program::{Program, Transition};
use crate::protocol::{Input, Message, Request, View};

/// The user's program in clusters of all sizes.
struct Programs {
    options: Options,
    /// The programs that searches and walks share, by the size of the cluster.
    shared: Mutex<BTreeMap<u64, Arc<Program>>>,
    /// The [`Program::failure`] of each program so far.
    failures: Mutex<Vec<Arc<OnceLock<String>>>>,
}

/// A node after some steps.
pub struct Remote {
    program: Arc<Program>,
    id: u64,
    last: Transition,
}

/// Checks a program.
///
/// # Errors
///
/// See [`Check::examine`].
pub fn check(
    options: Options,
    check: &Check,
    listener: &dyn Listener,
) -> Result<Summary<Remote>, Failure> {
    let programs = Programs {
        options,
        shared: Mutex::default(),
        failures: Mutex::default(),
    };
    check.examine(&programs, listener)
}

impl Subject<Remote> for Programs {
    fn nodes(&self, servers: u64, identity: Identity) -> Nodes<Remote> {
        let create = || {
            let program = Program::new(&self.options, servers, identity);
            self.failures.lock().push(Arc::clone(&program.failure));
            program
        };
        let program = match identity {
            Identity::View => Arc::clone(self.shared.lock().entry(servers).or_insert_with(create)),
            Identity::Past => create(),
        };

        Nodes::new(servers, move |id| Remote {
            program: Arc::clone(&program),
            id,
            last: or_panic(program.start(id)),
        })
    }

    fn failure(&self) -> Option<String> {
        self.failures
            .lock()
            .iter()
            .find_map(|failure| failure.get().cloned())
    }

    fn notices_hangs(&self) -> bool {
        true
    }

    fn names(&self) -> Names {
        Names {
            servers: "--servers",
            timeout: "--for",
            max: "--max",
            skip: "--skip",
        }
    }
}

/// Turns a fault into a silent panic, which the engine catches.
fn or_panic<T>(result: Result<T, Fault>) -> T {
    result.unwrap_or_else(|(Fault::Exit(why) | Fault::Fatal(why))| {
        std::panic::resume_unwind(Box::new(why))
    })
}

impl Remote {
    fn ask(&mut self, request: Request) {
        self.last = or_panic(self.program.step(self.id, &self.last, request));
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
        let input = input.clone();
        self.ask(Request::Input { input });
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

    fn show(message: &Arc<Message>) -> String {
        message.text.clone()
    }
}

impl Raft for Remote {
    fn raft(view: &Arc<View>) -> RaftState {
        view.raft.clone()
    }

    fn term(message: &Arc<Message>) -> Option<u64> {
        message.term
    }

    fn newer_term(term: u64) -> Option<Arc<Message>> {
        Some(Arc::new(Message::newer_term(term)))
    }
}
