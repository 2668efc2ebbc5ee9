//! Random executions of a cluster of nodes.

use std::collections::{BTreeSet, HashMap};

use super::actor::{EventOf, InputOf, MessageOf, Replay, Sent, happen, view_key};
use super::{Event, Node, Nodes};
use crate::api::error::Error;
use crate::api::system::System;
use crate::compile::inbox::NetworkKind;
use crate::panics::{Print, catch};
use crate::store::hash::Random;

/// Maximum number of events in an execution.
const EVENTS_MAX: usize = 100;
/// While a message can arrive, inputs and restarts are considered in only one of this many steps.
const INPUTS_ONE_IN: usize = 8;
/// In a duplicating network, one of this many delivered messages stays in flight.
const DUPLICATES_ONE_IN: usize = 4;

/// Outcome of an event at a node.
pub(super) struct Observation<N: Node> {
    pub view: N::View,
    /// Inputs that are possible after the event.
    pub inputs: Vec<InputOf<N>>,
    pub sent: Sent<N>,
}

impl<N: Node> Observation<N> {
    /// Observes a node that has just sent these messages.
    pub(super) fn of(actor: &Replay<N>, node: &N, sent: Sent<N>) -> Observation<N> {
        Observation {
            view: node.view(),
            inputs: actor.inputs(node),
            sent,
        }
    }
}

impl<N: Node> PartialEq for Observation<N> {
    fn eq(&self, other: &Self) -> bool {
        self.view == other.view && self.inputs == other.inputs && self.sent == other.sent
    }
}

/// Result of a random execution.
pub(super) struct Outcome<N: Node> {
    /// One history for each node.
    pub histories: Vec<History<N>>,
    pub has_panicked: bool,
}

/// An event that is possible now.
struct Choice<N: Node> {
    /// Position of the node at which it happens.
    place: usize,
    event: EventOf<N>,
    /// For a delivery, the position of its message among those on their way.
    flight: Option<usize>,
}

/// Events of one node in one execution, and their outcomes.
pub(super) struct History<N: Node> {
    pub id: u64,
    pub events: Vec<EventOf<N>>,
    /// Outcomes of the start and of each event.
    pub outcomes: Vec<Observation<N>>,
    /// Hashes of the views in `outcomes`.
    pub views: Vec<u128>,
}

/// A message on its way.
struct Flight<M> {
    from: u64,
    to: u64,
    message: M,
    /// True if [`Node::is_dead`] has returned true for the message at any time since it was sent.
    is_dead: bool,
}

/// Inputs without a visible effect, by the node's id and the hash of its view.
pub(super) type Idle<N> = HashMap<(u64, u128), BTreeSet<InputOf<N>>>;

/// A random execution in progress.
struct Execution<'a, N: Node> {
    cluster: &'a Nodes<N>,
    idle: &'a mut Idle<N>,
    network: NetworkKind,
    /// All nodes of the cluster. `None` for a node that panicked.
    nodes: Vec<Option<N>>,
    histories: Vec<History<N>>,
    flights: Vec<Flight<MessageOf<N>>>,
    /// Amount of each budget that is used up.
    spent: Vec<u32>,
}

/// Runs the cluster at random, until nothing more can happen or a node panics. Inputs in `idle` are not tried again.
pub(super) fn execute<N: Node>(
    cluster: &Nodes<N>,
    random: &mut Random,
    idle: &mut Idle<N>,
) -> Result<Outcome<N>, Error> {
    let mut execution = Execution {
        cluster,
        idle,
        network: NetworkKind::of(&cluster.model.init_network),
        nodes: Vec::new(),
        histories: Vec::new(),
        flights: Vec::new(),
        spent: vec![0; cluster.budgets().len()],
    };
    execution.start_nodes();

    let mut has_panicked = false;
    for _ in 0..EVENTS_MAX {
        let mut choices = execution.choices();
        if choices.is_empty() {
            break;
        }

        // Messages usually arrive before anything else happens. Otherwise, elections would rarely succeed.
        let is_delivery = |choice: &Choice<N>| choice.flight.is_some();
        if random.below(INPUTS_ONE_IN) > 0 && choices.iter().any(is_delivery) {
            choices.retain(is_delivery);
        }

        let choice = choices.swap_remove(random.below(choices.len()));
        let delivered = choice.flight;
        has_panicked = !execution.step(choice)?;
        if has_panicked {
            break;
        }

        // Remove the delivered message. Even a duplicating network keeps only some: if it kept all, most events would
        // be duplicates.
        if let Some(flight) = delivered
            && (execution.network != NetworkKind::Set || random.below(DUPLICATES_ONE_IN) > 0)
        {
            execution.flights.remove(flight);
        }
    }

    Ok(Outcome {
        histories: execution.histories,
        has_panicked,
    })
}

impl<N: Node> Execution<'_, N> {
    fn start_nodes(&mut self) {
        for (id, actor) in (1..).zip(&self.cluster.model.actors) {
            let (node, sent) = actor.start(id);
            let outcome = Observation::of(actor, &node, sent);

            let place = self.nodes.len();
            self.histories.push(History {
                id,
                events: Vec::new(),
                outcomes: Vec::new(),
                views: Vec::new(),
            });
            self.nodes.push(None);
            self.record(place, node, outcome);
        }
    }

    /// Returns all events that are possible now.
    fn choices(&self) -> Vec<Choice<N>> {
        let budgets = self.cluster.budgets();
        let is_affordable = |event: &EventOf<N>| match self.cluster.budget_of(event) {
            Some(budget) => self.spent[budget] < budgets[budget],
            None => true,
        };

        let mut choices = Vec::new();
        for (place, history) in self.histories.iter().enumerate() {
            let latest = &history.outcomes[history.events.len()];
            let inputs = latest.inputs.iter().cloned().map(Event::Input);
            for event in inputs.chain([Event::Restart]).filter(is_affordable) {
                choices.push(Choice {
                    place,
                    event,
                    flight: None,
                });
            }

            for (position, flight) in self.flights.iter().enumerate() {
                if flight.to == history.id && self.can_arrive(position) {
                    let event = Event::Deliver {
                        from: flight.from,
                        message: flight.message.clone(),
                    };
                    choices.push(Choice {
                        place,
                        event,
                        flight: Some(position),
                    });
                }
            }
        }
        choices
    }

    /// Returns whether the message at this position can arrive now. In a queue, it waits for the earlier ones of its
    /// link.
    fn can_arrive(&self, position: usize) -> bool {
        if self.network != NetworkKind::Queues {
            return true;
        }

        let flight = &self.flights[position];
        let mut earlier = self.flights[..position].iter();
        !earlier.any(|other| other.from == flight.from && other.to == flight.to)
    }

    /// Executes an event. Returns false if the node panics.
    fn step(&mut self, choice: Choice<N>) -> Result<bool, Error> {
        let Choice {
            place,
            event,
            flight,
        } = choice;
        let history = &self.histories[place];
        let id = history.id;
        let latest = history.events.len();
        let view = history.outcomes[latest].view.clone();
        let key = history.views[latest];

        let is_dead = flight.is_some_and(|position| {
            let flight = &self.flights[position];
            flight.is_dead || N::is_dead(&view, flight.from, &flight.message.value)
        });

        let node = self.nodes[place].take().expect("a running node");
        let result = catch(|| {
            let _printing = Print::Once.set();
            let (node, sent) = happen(node, &event);
            let outcome = Observation::of(&self.cluster.model.actors[place], &node, sent);
            (node, outcome)
        });

        // A message that was declared dead must have no effect. Any other message that has one shows that its type is
        // still alive at this age, which is recorded.
        let is_ignored = match &result {
            Ok((_, outcome)) => outcome.view == view && outcome.sent.is_empty(),
            Err(_) => false,
        };
        if is_dead && !is_ignored {
            return Err(Error::NotDead(format!("n{id} {}", describe(&event))));
        }
        if !is_ignored && let Event::Deliver { message, .. } = &event {
            self.cluster.record_effect(&view, message);
        }
        let Ok((node, outcome)) = result else {
            return Ok(false);
        };

        // As in the exploration, an input without an effect does not count towards its limit.
        if is_ignored && let Event::Input(input) = &event {
            let idle_inputs = self.idle.entry((id, key)).or_default();
            idle_inputs.insert(input.clone());
        } else if let Some(budget) = self.cluster.budget_of(&event) {
            self.spent[budget] += 1;
        }

        self.histories[place].events.push(event);
        self.record(place, node, outcome);
        Ok(true)
    }

    /// Records the outcome of an event, or of the start.
    fn record(&mut self, place: usize, node: N, mut outcome: Observation<N>) {
        let id = self.histories[place].id;
        let key = view_key(&outcome.view);
        if let Some(idle) = self.idle.get(&(id, key)) {
            outcome.inputs.retain(|input| !idle.contains(input));
        }

        for (to, message) in &outcome.sent {
            self.flights.push(Flight {
                from: id,
                to: *to,
                message: message.clone(),
                is_dead: false,
            });
        }
        for flight in self.flights.iter_mut().filter(|flight| flight.to == id) {
            flight.is_dead |= N::is_dead(&outcome.view, flight.from, &flight.message.value);
        }
        self.histories[place].outcomes.push(outcome);
        self.histories[place].views.push(key);
        self.nodes[place] = Some(node);
    }
}

/// Describes an event in one line.
pub(super) fn describe<M: std::fmt::Debug, I: std::fmt::Debug>(event: &Event<M, I>) -> String {
    match event {
        Event::Deliver { from, message } => format!("receives {message:?} from n{from}"),
        Event::Input(input) => format!("{input:?}"),
        Event::Restart => "crashes and restarts".to_string(),
    }
}
