//! One execution of a cluster of nodes, which takes the steps that it is given.
//!
//! This is the only place where nodes run together outside a search. The audit and the walks choose random steps for it,
//! and counterexamples are shrunk, confirmed and written as tests by repeating them here.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use raftlab_engine::internal::{NetworkKind, Print, catch};
use raftlab_engine::{Action, Property, RESTART, Reads, System};
use stateright::Expectation;
use stateright::actor::{ActorModelAction, Envelope, LossyNetwork};

use super::actor::{EventOf, Sent, actor_id, number};
use super::purpose::Purpose;
use super::raft::{RaftState, Role};
use super::rules::{Change, RULES};
use super::{Event, Node, NodeState, Nodes, reads};

/// An event at a server. A read is an ordinary input here: the execution adds its floor.
pub(super) struct Step<N: Node> {
    pub server: u64,
    pub event: EventOf<N>,
}

/// Steps from the start of a cluster. The loss of a message is not a step: the message just never arrives.
pub(super) type Path<N> = Vec<Arc<Step<N>>>;

/// A cluster after some steps.
pub(super) struct Execution<'a, N: Node> {
    pub cluster: &'a Nodes<N>,
    properties: Rc<[Property<Nodes<N>>]>,
    pub servers: Vec<Server<N>>,
    /// Messages that can still arrive, oldest first.
    pub flights: Vec<Flight<N>>,
    pub path: Path<N>,
    /// The [features](Purpose::is_feature) that the path has used, each as often as it was used.
    pub features: Vec<Purpose>,
    /// Amount of each budget that is left.
    budgets: Vec<u32>,
    /// Properties that the last step has violated.
    pub violated: Vec<&'static str>,
    /// `sometimes` properties that the last step has reached.
    pub reached: Vec<&'static str>,
}

/// A node in an execution.
pub(super) struct Server<N: Node> {
    pub state: Arc<NodeState<N>>,
    /// Messages of its last step.
    pub sent: Rc<Sent<N>>,
    /// Reads that it has begun as the leader of its present configuration, by their position, and not answered before its last step.
    pub reads: BTreeMap<usize, OpenRead>,
    /// The node itself. It cannot be copied, so the copy of a server restores it from the past when it is needed.
    running: RefCell<Option<N>>,
}

/// A read at a leader.
#[derive(Clone)]
pub(super) struct OpenRead {
    /// Length of the path when the read began.
    began_at: usize,
    /// Servers whose messages from after that time have arrived.
    pub heard: Vec<u64>,
}

/// A message that can arrive.
pub(super) struct Flight<N: Node> {
    pub from: u64,
    pub delivery: Arc<Step<N>>,
    /// Length of the path when the message was sent.
    pub sent_at: usize,
    /// Last index of the sender's log before that step, or 0 if it is no Raft.
    pub sender_had: u64,
    /// Position among the messages of that step to the same receiver.
    pub position: usize,
    /// True if it has arrived, and could only arrive as a duplicate.
    pub has_arrived: bool,
}

impl<'a, N: Node> Execution<'a, N> {
    /// Starts all servers.
    pub fn start(cluster: &'a Nodes<N>) -> Execution<'a, N> {
        // Whether a restart matters shows when one is taken, so there is no need to try one in every state.
        let mut properties = cluster.properties();
        properties.retain(|property| property.name != RESTART);

        let mut execution = Execution {
            cluster,
            properties: properties.into(),
            servers: Vec::new(),
            flights: Vec::new(),
            path: Path::new(),
            features: Vec::new(),
            budgets: cluster.budgets(),
            violated: Vec::new(),
            reached: Vec::new(),
        };
        for (id, actor) in (1..).zip(&cluster.model.actors) {
            let (node, sent) = actor.start(id);
            execution.send(id, &sent, 0);
            execution.servers.push(Server {
                state: Arc::new(actor.first_state(&node)),
                sent: Rc::new(sent),
                reads: BTreeMap::new(),
                running: RefCell::new(Some(node)),
            });
        }
        execution
    }

    /// Returns the execution for a caller that does not ask what is violated or reached.
    pub fn without_properties(mut self) -> Execution<'a, N> {
        self.properties = Rc::new([]);
        self
    }

    /// Returns a copy that takes over the running nodes, for a caller that is done with the original.
    pub fn hand_over(&self) -> Execution<'a, N> {
        let copy = self.clone();
        for (server, original) in copy.servers.iter().zip(&self.servers) {
            server.running.swap(&original.running);
        }
        copy
    }

    /// Returns the ids of all servers.
    pub fn ids(&self) -> std::ops::RangeInclusive<u64> {
        1..=self.servers.len() as u64
    }

    /// Returns the server with this id.
    pub fn server(&self, id: u64) -> &Server<N> {
        &self.servers[usize::from(actor_id(id))]
    }

    /// Returns all steps that are possible now.
    pub fn choices(&self) -> Path<N> {
        let flights = self.flights.iter();
        let mut choices: Path<N> = flights.map(|flight| Arc::clone(&flight.delivery)).collect();
        for id in self.ids() {
            let inputs = self.server(id).state.inputs.iter().cloned();
            let events = inputs.map(Event::Input).chain([Event::Restart]);
            choices.extend(events.map(|event| Step::new(id, event)));
        }
        choices.retain(|step| self.allows(step));
        choices
    }

    /// Returns whether a server offers this step, or its message is in flight, whatever the limits are.
    pub fn offers(&self, step: &Arc<Step<N>>) -> bool {
        match &step.event {
            Event::Deliver { .. } => self.position_of(step).is_some(),
            Event::Input(input) | Event::Read { input, .. } => {
                self.server(step.server).state.inputs.contains(input)
            }
            Event::Restart => true,
        }
    }

    /// Returns whether the limits and the network allow a step that a server offers, or a message that is in flight.
    pub fn allows(&self, step: &Arc<Step<N>>) -> bool {
        match self.cluster.budget_of(&step.event) {
            Some(budget) => self.budgets[budget] > 0,
            None => !self.needs_every_delivery() || self.overtaken_by(step).is_empty(),
        }
    }

    /// Takes a step. Returns false if it has no effect: it is then left out of the path, and uses no budget.
    ///
    /// Returns the message of a panic as an error. The step is then the last one of the path, and no other may follow.
    pub fn take(&mut self, step: &Arc<Step<N>>) -> Result<bool, String> {
        let id = step.server;
        let event = self.event_of(step);
        let before = self.server(id).clone();
        self.receive(step);
        self.path.push(Arc::clone(step));
        self.violated.clear();
        self.reached.clear();

        let place = usize::from(actor_id(id));
        let actor = self.cluster.actor();
        let running = self.servers[place].running.take();
        let (node, state, sent) = catch(|| {
            let _printing = Print::Once.set();
            let node = running.unwrap_or_else(|| actor.restore(actor_id(id), &before.state));
            actor.advance(id, node, &before.state, &event)
        })?;

        let last_index = before.state.raft.as_ref().map_or(0, RaftState::last_index);
        self.send(id, &sent, last_index);
        let is_changed = state != *before.state;
        let server = &mut self.servers[place];
        server.sent = Rc::new(sent);
        server.running = RefCell::new(Some(node));
        if is_changed {
            server.state = Arc::new(state);
            server.update_reads(&before, self.path.len());
            self.judge(step, &before);
        }

        let is_delivery = matches!(step.event, Event::Deliver { .. });
        let has_effect = is_changed
            || !self.server(id).sent.is_empty()
            || is_delivery && self.needs_every_delivery();
        if !has_effect {
            self.path.pop();
            return Ok(false);
        }

        if let Some(budget) = self.cluster.budget_of(&step.event) {
            self.budgets[budget] = self.budgets[budget].saturating_sub(1);
        }
        if let Event::Input(input) = &step.event {
            let feature = Purpose::of(input).filter(|purpose| purpose.is_feature());
            self.features.extend(feature);
        }
        Ok(true)
    }

    /// Returns the actions of a search for a step that is next: the losses of messages that it implies, and the step itself.
    pub fn actions_of(&self, step: &Arc<Step<N>>) -> Vec<Action<Nodes<N>>> {
        let dst = actor_id(step.server);
        let mut actions = Vec::new();
        for position in self.overtaken_by(step) {
            if let Event::Deliver { from, message } = &self.flights[position].delivery.event {
                let src = actor_id(*from);
                let msg = message.clone();
                actions.push(ActorModelAction::Drop(Envelope { src, dst, msg }));
            }
        }

        actions.push(match self.event_of(step) {
            Event::Deliver { from, message: msg } => {
                let src = actor_id(from);
                ActorModelAction::Deliver { src, dst, msg }
            }
            Event::Read { input, .. } if !self.cluster.actor().is_checked_read(&input) => {
                ActorModelAction::Timeout(dst, Event::Input(input))
            }
            event => ActorModelAction::Timeout(dst, event),
        });
        actions
    }

    /// Returns the message that a step delivers, if it is in flight.
    pub fn flight_of(&self, step: &Arc<Step<N>>) -> Option<&Flight<N>> {
        Some(&self.flights[self.position_of(step)?])
    }

    /// Returns the positions of the messages that must have been lost if this step is next: in an ordered network, these
    /// are the earlier messages on the same link.
    pub fn overtaken_by(&self, step: &Arc<Step<N>>) -> Vec<usize> {
        if self.network() != NetworkKind::Queues {
            return Vec::new();
        }
        let Some(position) = self.position_of(step) else {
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

    fn network(&self) -> NetworkKind {
        NetworkKind::of(&self.cluster.model.init_network)
    }

    /// Returns whether the network keeps the order and loses nothing, so that a message waits for all earlier ones.
    fn needs_every_delivery(&self) -> bool {
        self.network() == NetworkKind::Queues
            && self.cluster.model.lossy_network == LossyNetwork::No
    }

    /// Returns the event of a step that is next. Any input may turn out to be a read, so each gets a floor.
    fn event_of(&self, step: &Step<N>) -> EventOf<N> {
        match &step.event {
            Event::Input(input) => {
                let records = self.servers.iter().map(|server| &server.state.record);
                let last_command = records.map(reads::last_command).max();
                Event::Read {
                    input: input.clone(),
                    floor: reads::floor(last_command.unwrap_or(0)),
                }
            }
            event => event.clone(),
        }
    }

    /// Puts the messages of a server's step into the network.
    fn send(&mut self, from: u64, sent: &Sent<N>, sender_had: u64) {
        let ids = 1..=self.cluster.model.actors.len() as u64;
        for (index, (to, message)) in sent.iter().enumerate() {
            if !ids.contains(to) {
                continue;
            }
            let position = sent[..index]
                .iter()
                .filter(|(other, _)| other == to)
                .count();
            let message = message.clone();
            let delivery = Step::new(*to, Event::Deliver { from, message });

            // A network that duplicates messages needs only one copy of each.
            if self.network() == NetworkKind::Set {
                self.flights.retain(|flight| flight.delivery != delivery);
            }
            self.flights.push(Flight {
                from,
                delivery,
                sent_at: self.path.len(),
                sender_had,
                position,
                has_arrived: false,
            });
        }
    }

    /// Takes the message of a step from the network, if it has one.
    fn receive(&mut self, step: &Arc<Step<N>>) {
        let Some(position) = self.position_of(step) else {
            return;
        };
        let Flight { from, sent_at, .. } = self.flights[position];
        let reads = &mut self.servers[usize::from(actor_id(step.server))].reads;
        for read in reads.values_mut().filter(|read| read.began_at < sent_at) {
            read.heard.push(from);
        }

        if self.network() == NetworkKind::Set {
            self.flights[position].has_arrived = true;
            return;
        }

        let overtaken = self.overtaken_by(step);
        self.flights.remove(position);
        for &lost in overtaken.iter().rev() {
            self.flights.remove(lost);
        }
    }

    fn position_of(&self, step: &Arc<Step<N>>) -> Option<usize> {
        let mut flights = self.flights.iter();
        flights.position(|flight| flight.delivery == *step)
    }

    /// Notes what a step has violated or reached, which has changed a server that was in the state `before`.
    fn judge(&mut self, step: &Step<N>, before: &Server<N>) {
        let after = Arc::clone(&self.server(step.server).state);
        for property in Rc::clone(&self.properties).iter() {
            let is_goal = property.expectation != Expectation::Always;
            if !self.has_result(&property.reads, is_goal, step.server, &before.state) {
                continue;
            }

            if is_goal {
                self.reached.push(property.name);
            } else if property.name != RULES {
                self.violated.push(property.name);
            }
        }
        if step.event == Event::Restart {
            self.reached.push(RESTART);
        }

        // A search sees only that some rule is broken. Here, each has its own name, and the past is known, too.
        if let (Some(old), Some(now)) = (&before.state.raft, &after.raft) {
            let of_step = after.broken.iter().skip(before.state.broken.len());
            self.violated.extend(of_step);

            let actor = self.cluster.actor();
            let change = Change::new(actor, step.server, &step.event, old, now);
            let mut of_past = change.broken_rules_in(self, before);
            of_past.retain(|rule| !actor.skipped.contains(rule));
            self.violated.extend(of_past);
        }
    }

    /// Returns whether a condition has this `result` after a step of server `id`, which was in the state `before`.
    fn has_result(
        &self,
        reads: &Reads<Nodes<N>>,
        result: bool,
        id: u64,
        before: &NodeState<N>,
    ) -> bool {
        let with_id = |id: u64| (actor_id(id), &*self.server(id).state);
        let server = with_id(id);
        let (actor, state) = server;

        match reads {
            Reads::One(holds) => holds(actor, state) == result,
            Reads::Step(holds) => holds(actor, before, state) == result,
            Reads::Pair(holds) => {
                let mut others = self.ids().filter(|other| *other != id).map(with_id);
                others.any(|other| holds(server, other) == result || holds(other, server) == result)
            }
            Reads::All(holds) => {
                let states: Vec<_> = self.servers.iter().map(|server| &*server.state).collect();
                holds(&states) == result
            }
            Reads::State(_) | Reads::Message(_) | Reads::History(_) => false,
        }
    }
}

/// Returns whether an execution can evaluate a property. It has neither a state of stateright's model, nor a history.
pub(super) fn can_judge<N: Node>(property: &Property<Nodes<N>>) -> bool {
    !matches!(
        property.reads,
        Reads::State(_) | Reads::Message(_) | Reads::History(_)
    )
}

impl<N: Node> Server<N> {
    pub fn raft(&self) -> &RaftState {
        self.state.raft()
    }

    /// Updates [`Server::reads`] after a step, with which the path has this length.
    fn update_reads(&mut self, before: &Server<N>, length: usize) {
        let (Some(old), Some(now)) = (&before.state.raft, &self.state.raft) else {
            return;
        };
        if now.role != Role::Leader || now.configuration != old.configuration {
            self.reads.clear();
            return;
        }

        self.reads
            .retain(|position, _| old.reads.get(*position) == Some(&None));
        for position in old.reads.len()..now.reads.len() {
            let read = OpenRead {
                began_at: length,
                heard: Vec::new(),
            };
            self.reads.insert(position, read);
        }
    }
}

impl<N: Node> Step<N> {
    pub fn new(server: u64, event: EventOf<N>) -> Arc<Step<N>> {
        Arc::new(Step { server, event })
    }

    /// Returns the step for an action of a search, or `None` for the loss of a message.
    pub fn of(action: &Action<Nodes<N>>) -> Option<Arc<Step<N>>> {
        let (actor, event) = match action {
            ActorModelAction::Deliver { src, dst, msg } => {
                let from = number(*src);
                let message = msg.clone();
                (dst, Event::Deliver { from, message })
            }
            ActorModelAction::Timeout(actor, Event::Read { input, .. }) => {
                (actor, Event::Input(input.clone()))
            }
            ActorModelAction::Timeout(actor, event) => (actor, event.clone()),
            _ => return None,
        };
        Some(Step::new(number(*actor), event))
    }
}

impl<N: Node> PartialEq for Step<N> {
    fn eq(&self, other: &Self) -> bool {
        self.server == other.server && self.event == other.event
    }
}

impl<N: Node> Eq for Step<N> {}

// `derive` would demand that the node itself is `Clone`.
impl<N: Node> Clone for Execution<'_, N> {
    fn clone(&self) -> Self {
        Execution {
            cluster: self.cluster,
            properties: Rc::clone(&self.properties),
            servers: self.servers.clone(),
            flights: self.flights.clone(),
            path: self.path.clone(),
            features: self.features.clone(),
            budgets: self.budgets.clone(),
            violated: self.violated.clone(),
            reached: self.reached.clone(),
        }
    }
}

impl<N: Node> Clone for Server<N> {
    fn clone(&self) -> Self {
        Server {
            state: Arc::clone(&self.state),
            sent: Rc::clone(&self.sent),
            reads: self.reads.clone(),
            running: RefCell::new(None),
        }
    }
}

impl<N: Node> Clone for Flight<N> {
    fn clone(&self) -> Self {
        Flight {
            delivery: Arc::clone(&self.delivery),
            ..*self
        }
    }
}
