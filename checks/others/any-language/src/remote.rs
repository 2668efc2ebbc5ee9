//! The user's program as a cluster of [`Node`]s, which the engine can search.

use std::fmt::{self, Debug, Formatter};
use std::sync::Arc;

use raftlab_engine::raft::{Raft, RaftState};
use raftlab_engine::{Node, NodeState, Nodes, Property, Reads};
use stateright::Expectation;
use stateright::actor::Id;

use crate::process::Fault;
use crate::program::{Program, Transition};
use crate::properties::{self, CONFLICT, MATCH_IS_TRUE, STEP_WITNESSES};
use crate::protocol::{Input, Message, Request, View};
use crate::rules::{self, Change};

pub type Cluster = Nodes<Remote>;

/// The setting that all nodes of one search share.
pub struct Setup {
    pub program: Arc<Program>,
    /// Properties that are not checked, because they are known to be violated.
    pub skipped: Vec<&'static str>,
    /// Returns true if the search has to end. The engine cannot be interrupted while it tests its reductions, so from
    /// then on, every step panics.
    pub is_abandoned: Box<dyn Fn() -> bool + Send + Sync>,
}

/// A node after some steps.
pub struct Remote {
    setup: Arc<Setup>,
    id: u64,
    last: Transition,
    violated: Vec<&'static str>,
}

/// The state of a node for the engine.
#[derive(Clone, PartialEq)]
pub struct Observation {
    view: Arc<View>,
    /// The [rules](rules::LOCAL) that the node has broken. A property of the engine cannot see the request of a
    /// step, so the node tests them itself.
    violated: Vec<&'static str>,
}

impl Setup {
    /// Returns the setting in which all properties are checked, for as long as it takes.
    pub fn new(program: &Arc<Program>) -> Setup {
        Setup {
            program: Arc::clone(program),
            skipped: Vec::new(),
            is_abandoned: Box::new(|| false),
        }
    }

    /// Returns a cluster with all properties and witnesses, and without limits on inputs.
    pub fn cluster(self) -> Cluster {
        let program = Arc::clone(&self.program);
        let skipped = self.skipped.clone();
        let setup = Arc::new(self);
        let start = move |id| Remote {
            setup: Arc::clone(&setup),
            id,
            last: or_panic(setup.program.start(id)),
            violated: Vec::new(),
        };

        Nodes::new(program.servers, start)
            .raft()
            .network(program.options.network)
            .audit_executions(program.options.audit)
            .revise_properties(move |properties| {
                properties.extend(added_properties());
                properties.retain(|property| !skipped.contains(&property.name));
            })
    }
}

/// Returns the contents of [`rules`] and [`properties`] in the form that the engine takes.
fn added_properties() -> Vec<Property<Cluster>> {
    type State = NodeState<Remote>;
    fn raft(state: &State) -> &RaftState {
        &state.view.view.raft
    }

    let mut added = Vec::new();
    let mut add = |expectation, name, reads| {
        added.push(Property {
            expectation,
            name,
            reads,
        });
    };

    for (name, _) in rules::LOCAL {
        let holds = move |_, state: &State| !state.view.violated.contains(&name);
        add(Expectation::Always, name, Reads::One(Box::new(holds)));
    }
    let is_true = |(_, leader): (Id, &State), (id, follower): (Id, &State)| {
        properties::match_is_true(raft(leader), server_of(id), raft(follower))
    };
    add(
        Expectation::Always,
        MATCH_IS_TRUE,
        Reads::Pair(Box::new(is_true)),
    );

    for (name, is_reached) in STEP_WITNESSES {
        let holds = move |_, before: &State, after: &State| is_reached(raft(before), raft(after));
        add(Expectation::Sometimes, name, Reads::Step(Box::new(holds)));
    }
    let conflict = |(_, server): (Id, &State), (_, other): (Id, &State)| {
        properties::logs_conflict(raft(server), raft(other))
    };
    add(
        Expectation::Sometimes,
        CONFLICT,
        Reads::Pair(Box::new(conflict)),
    );
    added
}

/// Returns the id of a server. The engine counts them from 0.
pub fn server_of(actor: Id) -> u64 {
    usize::from(actor) as u64 + 1
}

/// Turns a fault into a silent panic, which the engine catches.
pub fn or_panic<T>(result: Result<T, Fault>) -> T {
    result.unwrap_or_else(|(Fault::Exit(why) | Fault::Fatal(why))| {
        std::panic::resume_unwind(Box::new(why))
    })
}

impl Remote {
    fn ask(&mut self, request: &Request) {
        let setup = &self.setup;
        if (setup.is_abandoned)() {
            std::panic::resume_unwind(Box::new("the time is up"));
        }

        let next = or_panic(setup.program.step(self.id, &self.last, request.clone()));
        let change = Change {
            id: self.id,
            servers: setup.program.servers,
            request,
            before: &self.last.view.raft,
            after: &next.view.raft,
        };
        for name in change.broken_rules() {
            if !setup.skipped.contains(&name) && !self.violated.contains(&name) {
                self.violated.push(name);
            }
        }
        self.last = next;
    }
}

impl Node for Remote {
    type Message = Arc<Message>;
    type Input = Input;
    type View = Observation;

    fn deliver(&mut self, from: u64, message: Arc<Message>) {
        self.ask(&Request::Deliver { from, message });
    }

    fn input(&mut self, input: &Input) {
        self.ask(&Request::Input {
            input: input.clone(),
        });
    }

    fn restart(mut self) -> Remote {
        self.ask(&Request::Restart);
        self
    }

    fn inputs(&self) -> Vec<Input> {
        self.last.view.inputs.clone()
    }

    fn take_messages(&mut self) -> Vec<(u64, Arc<Message>)> {
        self.last.sent.send.clone()
    }

    fn view(&self) -> Observation {
        Observation {
            view: Arc::clone(&self.last.view),
            violated: self.violated.clone(),
        }
    }
}

impl Raft for Remote {
    fn raft(observation: &Observation) -> RaftState {
        observation.view.raft.clone()
    }

    fn term(message: &Arc<Message>) -> Option<u64> {
        message.term
    }

    fn newer_term(term: u64) -> Option<Arc<Message>> {
        Some(Arc::new(Message::newer_term(term)))
    }
}

impl Debug for Observation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut view = f.debug_struct("View");
        for (name, text) in self.view.fields() {
            view.field(name, &format_args!("{text}"));
        }
        if !self.violated.is_empty() {
            view.field("violated", &self.violated);
        }
        view.finish()
    }
}
