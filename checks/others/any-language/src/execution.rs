//! One execution of the cluster, which takes the steps that it is given. Walks are made of these, and every violation is
//! confirmed by one.

use std::sync::Arc;

use raftlab_engine::raft::{self, RaftState, Record, Seen};
use raftlab_engine::{Action, Event, Network, WithText};
use stateright::actor::{ActorModelAction, Id};

use crate::process::Fault;
use crate::program::{Program, Transition, place};
use crate::properties::{self, MATCH_IS_TRUE};
use crate::protocol::Request;
use crate::remote::{Cluster, server_of};
use crate::rules::Change;

/// A request to a server.
#[derive(PartialEq)]
pub struct Step {
    pub server: u64,
    pub request: Request,
}

/// Steps from the start of a cluster. The loss of a message is not a step: the message just never arrives.
pub type Path = Vec<Arc<Step>>;

/// A cluster after some steps.
#[derive(Clone)]
pub struct Execution<'a> {
    pub program: &'a Program,
    pub servers: Vec<Server>,
    /// Messages that can still arrive, oldest first.
    pub flights: Vec<Flight>,
    pub path: Path,
    /// Properties that the last step has violated.
    pub violated: Vec<&'static str>,
}

/// A server, and the record of its past.
#[derive(Clone)]
pub struct Server {
    pub last: Transition,
    pub record: Arc<Record>,
}

/// A message that can arrive.
#[derive(Clone)]
pub struct Flight {
    pub from: u64,
    pub delivery: Arc<Step>,
    /// Length of the path when the message was sent. `None` if it has arrived, and could only arrive as a duplicate.
    pub sent_at: Option<usize>,
}

impl Server {
    pub fn raft(&self) -> &RaftState {
        &self.last.view.raft
    }

    fn seen(&self) -> Seen<'_> {
        Seen {
            raft: self.raft(),
            record: &self.record,
        }
    }
}

impl<'a> Execution<'a> {
    /// Starts all servers.
    pub fn start(program: &'a Program) -> Result<Execution<'a>, Fault> {
        let mut execution = Execution {
            program,
            servers: Vec::new(),
            flights: Vec::new(),
            path: Path::new(),
            violated: Vec::new(),
        };
        for id in 1..=program.servers {
            let last = program.start(id)?;
            execution.send(id, &last);
            let record = Arc::new(Record::first(&last.view.raft));
            execution.servers.push(Server { last, record });
            execution.judge(id);
        }
        Ok(execution)
    }

    /// Returns the server with this id.
    pub fn server(&self, id: u64) -> &Server {
        &self.servers[place(id)]
    }

    /// Returns whether a message from `sender` has reached `receiver` that has this term, or none.
    pub fn has_delivered(&self, sender: u64, receiver: u64, term: u64) -> bool {
        let mut steps = self.path.iter().filter(|step| step.server == receiver);
        steps.any(|step| match &step.request {
            Request::Deliver { from, message } => {
                *from == sender && message.term.is_none_or(|other| other == term)
            }
            _ => false,
        })
    }

    /// Takes a step, which must be possible. Returns false if it has no effect: it is then left out of the path.
    pub fn take(&mut self, step: &Arc<Step>) -> Result<bool, Fault> {
        let id = step.server;
        let before = self.server(id).clone();
        self.receive(step);
        self.path.push(Arc::clone(step));
        let last = self.program.step(id, &before.last, step.request.clone())?;

        self.send(id, &last);
        self.servers[place(id)].last = last.clone();

        let change = Change {
            id,
            servers: self.program.servers,
            request: &step.request,
            before: before.raft(),
            after: &last.view.raft,
        };
        self.violated = change.broken_rules();
        if change.before != change.after {
            let record = before.record.after(change.before, change.after);
            self.servers[place(id)].record = Arc::new(record);
            self.violated
                .extend(change.broken_rules_in(self, &before.last));
            self.judge(id);
        }

        let is_changed = last.view != before.last.view;
        let has_effect = is_changed || !last.sent.send.is_empty() || !self.violated.is_empty();
        if !has_effect {
            self.path.pop();
        }
        Ok(has_effect)
    }

    /// Returns all steps that are possible now.
    pub fn choices(&self) -> Path {
        let deliveries = self.flights.iter().map(|flight| &flight.delivery);
        let mut choices: Path = deliveries.cloned().collect();
        for (id, server) in (1..).zip(&self.servers) {
            let inputs = server.last.view.inputs.iter().cloned();
            let requests = inputs.map(|input| Request::Input { input });
            for request in requests.chain([Request::Restart]) {
                choices.push(Step::new(id, request));
            }
        }
        choices
    }

    /// Puts the messages of a server's step into the network.
    fn send(&mut self, from: u64, transition: &Transition) {
        for (to, message) in &transition.sent.send {
            let message = Arc::clone(message);
            let delivery = Step::new(*to, Request::Deliver { from, message });

            // A network that duplicates messages needs only one copy of each.
            if self.program.options.network == Network::Duplicating {
                self.flights.retain(|flight| flight.delivery != delivery);
            }
            self.flights.push(Flight {
                from,
                delivery,
                sent_at: Some(self.path.len()),
            });
        }
    }

    /// Takes the message of a step from the network, if it has one.
    fn receive(&mut self, step: &Arc<Step>) {
        let Some(position) = self.position_of(step) else {
            return;
        };
        if self.program.options.network == Network::Duplicating {
            self.flights[position].sent_at = None;
            return;
        }

        let overtaken = self.overtaken_by(step);
        self.flights.remove(position);
        for &lost in overtaken.iter().rev() {
            self.flights.remove(lost);
        }
    }

    fn position_of(&self, step: &Arc<Step>) -> Option<usize> {
        let mut flights = self.flights.iter();
        flights.position(|flight| flight.delivery == *step)
    }

    /// Returns the positions of the messages that must have been lost if this step is next: in an ordered network, these
    /// are the earlier messages on the same link.
    pub fn overtaken_by(&self, step: &Arc<Step>) -> Vec<usize> {
        let is_ordered = self.program.options.network == Network::OrderedLossy;
        let Some(position) = self.position_of(step).filter(|_| is_ordered) else {
            return Vec::new();
        };

        let link = |index: usize| {
            let flight = &self.flights[index];
            (flight.from, flight.delivery.server)
        };
        let earlier = 0..position;
        earlier
            .filter(|index| link(*index) == link(position))
            .collect()
    }

    /// Adds the properties that the server `id` violates in this state, by itself or together with another one.
    fn judge(&mut self, id: u64) {
        let server = &self.servers[place(id)];
        let others = || (1..).zip(&self.servers).filter(|(other, _)| *other != id);

        let seen: Vec<_> = others().map(|(_, other)| other.seen()).collect();
        self.violated.extend(raft::violations(server.seen(), &seen));

        let agrees = |(other_id, other): (u64, &Server)| {
            properties::match_is_true(server.raft(), other_id, other.raft())
                && properties::match_is_true(other.raft(), id, server.raft())
        };
        if !others().all(agrees) {
            self.violated.push(MATCH_IS_TRUE);
        }
    }
}

impl Step {
    pub fn new(server: u64, request: Request) -> Arc<Step> {
        Arc::new(Step { server, request })
    }

    /// Returns the step for an action of the engine, or `None` for the loss of a message.
    pub fn of(action: &Action<Cluster>) -> Option<Arc<Step>> {
        let (actor, request) = match action {
            ActorModelAction::Deliver { src, dst, msg } => {
                let from = server_of(*src);
                let message = Arc::clone(&msg.value);
                (dst, Request::Deliver { from, message })
            }
            ActorModelAction::Timeout(actor, Event::Input(input)) => {
                let input = input.value.clone();
                (actor, Request::Input { input })
            }
            ActorModelAction::Timeout(actor, Event::Restart) => (actor, Request::Restart),
            _ => return None,
        };
        Some(Step::new(server_of(*actor), request))
    }

    /// Returns the engine's action for this step.
    pub fn action(&self) -> Action<Cluster> {
        let actor = Id::from(place(self.server));
        match &self.request {
            Request::Deliver { from, message } => ActorModelAction::Deliver {
                src: Id::from(place(*from)),
                dst: actor,
                msg: WithText::new(Arc::clone(message)),
            },
            Request::Input { input } => {
                ActorModelAction::Timeout(actor, Event::Input(WithText::new(input.clone())))
            }
            Request::Restart => ActorModelAction::Timeout(actor, Event::Restart),
            Request::Start { .. } => unreachable!("the start is not a step"),
        }
    }
}
