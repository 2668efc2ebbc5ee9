//! Random executions of a cluster of nodes.

use std::collections::{BTreeSet, HashMap};

use super::actor::{EventOf, InputOf, MessageOf, Sent, happen, view_key};
use super::{Event, Node, Nodes};
use crate::api::error::Error;
use crate::api::system::System;
use crate::compile::inbox::NetworkKind;
use crate::panics::{Print, catch};
use crate::store::hash::Random;

/// Maximum number of events in an execution.
const EVENTS_MAX: usize = 100;

/// Outcome of an event at a node: its view, its possible inputs, and the messages that it sent.
pub(super) type Observation<N> = (<N as Node>::View, Vec<InputOf<N>>, Sent<N>);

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

struct Execution<'a, N: Node> {
    cluster: &'a Nodes<N>,
    idle: &'a mut Idle<N>,
    network: NetworkKind,
    /// All nodes of the cluster. `None` for a node that panicked.
    nodes: Vec<Option<N>>,
    histories: Vec<History<N>>,
    flights: Vec<Flight<MessageOf<N>>>,
    spent: Vec<u32>,
}

/// Runs the cluster at random, until nothing more can happen or a node panics. Inputs in `idle` are not tried again.
/// Returns the histories, and whether a node has panicked.
pub(super) fn execute<N: Node>(
    cluster: &Nodes<N>,
    random: &mut Random,
    idle: &mut Idle<N>,
) -> Result<(Vec<History<N>>, bool), Error> {
    let mut execution = Execution {
        cluster,
        idle,
        network: NetworkKind::of(&cluster.model.init_network),
        nodes: Vec::new(),
        histories: Vec::new(),
        flights: Vec::new(),
        spent: vec![0; cluster.budgets().len()],
    };
    for (id, actor) in (1..).zip(&cluster.model.actors) {
        let (node, sent) = actor.start(id);
        let outcome = (node.view(), actor.inputs(&node), sent);
        execution.histories.push(History {
            id,
            events: Vec::new(),
            outcomes: Vec::new(),
            views: Vec::new(),
        });
        execution.nodes.push(None);
        execution.record(execution.nodes.len() - 1, node, outcome);
    }
    for _ in 0..EVENTS_MAX {
        let mut events = execution.events();
        if events.is_empty() {
            break;
        }
        // Messages usually arrive before anything else happens. Otherwise, elections would rarely succeed.
        if random.below(8) > 0 && events.iter().any(|(.., flight)| flight.is_some()) {
            events.retain(|(.., flight)| flight.is_some());
        }
        let (place, event, flight) = events.swap_remove(random.below(events.len()));
        if !execution.step(place, event, flight)? {
            return Ok((execution.histories, true));
        }
        // If every message stayed in a duplicating network, most events would be duplicates.
        if let Some(at) =
            flight.filter(|_| execution.network != NetworkKind::Set || random.below(4) > 0)
        {
            execution.flights.remove(at);
        }
    }
    Ok((execution.histories, false))
}

impl<N: Node> Execution<'_, N> {
    /// Returns all events that are possible now, each with the index of its node. A delivery also has the index of its
    /// message in `flights`.
    fn events(&self) -> Vec<(usize, EventOf<N>, Option<usize>)> {
        let budgets = self.cluster.budgets();
        let may = |event: &EventOf<N>| {
            self.cluster
                .budget_of(event)
                .is_none_or(|at| self.spent[at] < budgets[at])
        };
        let mut events = Vec::new();
        for (place, history) in self.histories.iter().enumerate() {
            let (_, inputs, _) = &history.outcomes[history.events.len()];
            let local = inputs
                .iter()
                .cloned()
                .map(Event::Input)
                .chain([Event::Restart]);
            events.extend(local.filter(may).map(|event| (place, event, None)));
            let is_first = |at: usize| {
                let (first, flight) = (&self.flights[..at], &self.flights[at]);
                self.network != NetworkKind::Queues
                    || !first
                        .iter()
                        .any(|other| (other.from, other.to) == (flight.from, flight.to))
            };
            let arrivals = self
                .flights
                .iter()
                .enumerate()
                .filter(|(at, flight)| flight.to == history.id && is_first(*at));
            events.extend(arrivals.map(|(at, Flight { from, message, .. })| {
                (
                    place,
                    Event::Deliver {
                        from: *from,
                        message: message.clone(),
                    },
                    Some(at),
                )
            }));
        }
        events
    }

    /// Executes an event. Returns false if the node panics.
    fn step(
        &mut self,
        place: usize,
        event: EventOf<N>,
        flight: Option<usize>,
    ) -> Result<bool, Error> {
        let history = &self.histories[place];
        let (id, at) = (history.id, history.events.len());
        let (before, key) = (history.outcomes[at].0.clone(), history.views[at]);
        let is_dead = flight.is_some_and(|at| {
            let Flight {
                from,
                message,
                is_dead,
                ..
            } = &self.flights[at];
            *is_dead || N::is_dead(&before, *from, &message.value)
        });
        let node = self.nodes[place].take().expect("a running node");
        let run = || {
            let _printing = Print::Once.set();
            let (node, sent) = happen(node, &event);
            let outcome = (
                node.view(),
                self.cluster.model.actors[place].inputs(&node),
                sent,
            );
            (node, outcome)
        };
        let result = catch(run);
        let is_ignored =
            matches!(&result, Ok((_, (view, _, sent))) if *view == before && sent.is_empty());
        if is_dead && !is_ignored {
            return Err(Error::NotDead(format!("n{id} {}", describe(&event))));
        }
        if let (Event::Deliver { message, .. }, false) = (&event, is_ignored) {
            self.cluster.record_effect(&before, message);
        }
        let Ok((node, outcome)) = result else {
            return Ok(false);
        };
        match (&event, self.cluster.budget_of(&event)) {
            // As in the exploration, an input without an effect does not count towards its limit.
            (Event::Input(input), _) if is_ignored => {
                self.idle
                    .entry((id, key))
                    .or_default()
                    .insert(input.clone());
            }
            (_, Some(budget)) => self.spent[budget] += 1,
            _ => {}
        }
        self.histories[place].events.push(event);
        self.record(place, node, outcome);
        Ok(true)
    }

    /// Records the outcome of an event, or of the start.
    fn record(&mut self, place: usize, node: N, mut outcome: Observation<N>) {
        let (id, key) = (self.histories[place].id, view_key(&outcome.0));
        if let Some(idle) = self.idle.get(&(id, key)) {
            outcome.1.retain(|input| !idle.contains(input));
        }
        let (view, _, sent) = &outcome;
        let new = sent.iter().map(|(to, message)| (id, *to, message.clone()));
        self.flights.extend(new.map(|(from, to, message)| Flight {
            from,
            to,
            message,
            is_dead: false,
        }));
        for flight in self.flights.iter_mut().filter(|flight| flight.to == id) {
            flight.is_dead |= N::is_dead(view, flight.from, &flight.message.value);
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
