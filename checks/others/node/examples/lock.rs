//! A lock service with a bug: a client's new `Lock` can overtake its old `Unlock`, and then two clients hold the lock.

use raftlab_node::{Node, Nodes, Verdict, explore};

#[derive(Clone, Debug, PartialEq)]
enum Message {
    Lock,
    Granted,
    Unlock,
}

#[derive(Clone, Debug, PartialEq)]
enum State {
    Server { holder: Option<u64> },
    Client { holds_lock: bool },
}

struct Process {
    state: State,
    outbox: Vec<(u64, Message)>,
}

const SERVER: u64 = 1;

impl Process {
    fn start(id: u64) -> Process {
        let server = State::Server { holder: None };
        let state = if id == SERVER {
            server
        } else {
            State::Client { holds_lock: false }
        };
        Process {
            state,
            outbox: Vec::new(),
        }
    }

    fn receive(&mut self, from: u64, message: Message) {
        match (&mut self.state, message) {
            (State::Server { holder }, Message::Lock) if holder.is_none_or(|id| id == from) => {
                *holder = Some(from);
                self.outbox.push((from, Message::Granted));
            }
            (State::Server { holder }, Message::Unlock) if *holder == Some(from) => *holder = None,
            (State::Client { holds_lock }, Message::Granted) => *holds_lock = true,
            // The lock is taken. The client will ask again.
            _ => {}
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
enum Input {
    Acquire,
    Release,
}

impl Node for Process {
    type Message = Message;
    type Input = Input;
    type View = State;

    fn deliver(&mut self, from: u64, message: Message) {
        self.receive(from, message);
    }

    fn inputs(&self) -> Vec<Input> {
        match self.state {
            State::Server { .. } => vec![],
            State::Client { holds_lock: true } => vec![Input::Release],
            State::Client { holds_lock: false } => vec![Input::Acquire],
        }
    }

    fn input(&mut self, input: &Input) {
        if *input == Input::Acquire {
            self.outbox.push((SERVER, Message::Lock));
        } else {
            self.state = State::Client { holds_lock: false };
            self.outbox.push((SERVER, Message::Unlock));
        }
    }

    fn take_messages(&mut self) -> Vec<(u64, Message)> {
        std::mem::take(&mut self.outbox)
    }

    /// Everything that matters for what the process does later.
    fn view(&self) -> State {
        self.state.clone()
    }
}

fn holders(states: &[&State]) -> usize {
    states
        .iter()
        .filter(|state| matches!(state, State::Client { holds_lock: true }))
        .count()
}

/// Explores the lock service.
pub fn main() -> Verdict {
    // A server and two clients. They ask for the lock at most three times, so that the exploration ends.
    let nodes = Nodes::new(3, Process::start)
        .limit(3, |input| *input == Input::Acquire)
        .always("one client holds the lock", |states| holders(states) <= 1)
        .sometimes("a client gets the lock", |states| holders(states) > 0);
    explore(&nodes).check("target/explorations")
}
