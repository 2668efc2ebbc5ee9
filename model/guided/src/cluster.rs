//! The steps of one world, with a cache.
//!
//! A step of the stateright model copies the whole network, and runs the core. But a server's reaction depends only on
//! its own state and the event, and a search meets the same two again and again. So each state of a server and each event
//! gets a number, and the model's actor runs once for each combination. [`Cluster::confirm`] replays a result on the
//! model itself.

use std::rc::Rc;

use foldhash::fast::FixedState;
use raftlab_actors::{
    Action, Bounds, Event, FeatureSet, Kind, LastStep, MessageKinds, NetworkKind, Progress,
    Property, RaftModel, Server, ServerActor, Setup, TakenStep, Violation, action, actor_id,
    budgets, server_id,
};
use raftlab_common::Failure;
use raftlab_common::sort::sort_short_by_key;
use smallvec::SmallVec;
use stateright::Model;
use stateright::actor::Envelope;

use crate::Work;
use crate::judge::{Clue, Judge, Mistakes, hash, servers};
use crate::question::Moved;
use crate::shape::Shape;
use crate::story::Story;
use crate::traits::{Overview, Traits};
use raftlab_search::{confirm, failed};

/// Work of a step that the cache does not know.
const REACTION_WORK: Work = 20;

/// Number of steps, and of messages, that a few rounds usually add to a position.
const ROOM: usize = 32;

/// A hash map that is fast for small keys.
pub(crate) type Map<K, V> = std::collections::HashMap<K, V, FixedState>;

/// A list that needs no allocation for one item for each server.
pub(crate) type Few<T> = SmallVec<T, 5>;

/// The model's counters of the bounds. They need no allocation with up to five servers.
type Spent = SmallVec<u32, 20>;

/// The number of a server's state, within one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct LocalId(u32);

/// The number of an event at a certain server, within one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct EventId(u32);

/// An event, and the server at which it happens. Servers are counted from 0.
#[derive(Clone, Debug)]
pub(crate) struct Addressed {
    pub event: Event,
    pub at: usize,
    /// Sender of the message. For any other event, this equals `at`.
    pub from: usize,
    pub kind: Kind,
    pub shape: Shape,
    /// The model's code for the bound that the event counts against.
    cause: Option<usize>,
}

/// A state of one server.
pub(crate) struct Local {
    pub server: Box<Server>,
    pub traits: Traits,
    /// Events other than messages that can happen to the server. They are listed when they are first needed.
    causes: Option<Rc<[EventId]>>,
}

/// A server's response to an event.
#[derive(Clone)]
struct Reaction {
    after: LocalId,
    sent: Few<EventId>,
    /// Broken invariants. They are rare, and would make the cache much larger.
    mistakes: Option<Box<Mistakes>>,
    /// Index of the last acknowledged command, if the step has raised it.
    acknowledged: Option<u32>,
}

/// A message that can still arrive.
#[derive(Clone, Copy)]
pub(crate) struct InFlight {
    pub delivery: EventId,
    pub was_delivered: bool,
    /// True if a later message between the same servers has arrived.
    is_overtaken: bool,
}

/// A state of the whole cluster, and the way there.
#[derive(Clone)]
pub(crate) struct Position {
    pub servers: Few<LocalId>,
    /// Messages in the order in which they were sent.
    pub network: Vec<InFlight>,
    /// The model's counters of how much of each bound has been used.
    spent: Spent,
    /// Steps after the cluster's prefix.
    pub path: Vec<EventId>,
    /// The ways in which the path has met the first stages of a question.
    pub progress: Vec<Progress>,
    /// True if the last step has added to these.
    pub has_advanced: bool,
    /// Kinds of event on the path, with one bit for each.
    pub kinds: u32,
    /// Features that the path has used.
    pub used: FeatureSet,
    pub clue: Clue,
    /// Length of the path when an internal invariant was last seen to be broken.
    pub last_mistake: Option<usize>,
    /// Property that is violated here. No step may follow.
    pub violated: Option<&'static Property>,
}

/// The treatment of a step that changes nothing.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Idle {
    Taken,
    TakenIfNoticed,
}

/// The servers of one world.
pub(crate) struct Cluster {
    model: RaftModel,
    allowed: FeatureSet,
    pub judge: Judge,
    locals: Vec<Local>,
    /// The states by their hashes, which are too costly to compute again whenever the map grows.
    local_ids: Map<u64, LocalId>,
    events: Vec<Addressed>,
    event_ids: Map<(usize, Event), EventId>,
    reactions: Map<(LocalId, EventId), Reaction>,
    /// Steps with which every execution begins.
    prefix: Vec<EventId>,
    /// Position after these steps, or `None` if one of them is not possible in this world.
    start: Option<Position>,
    /// Work so far, without that of the judge.
    work: Work,
    /// Number of steps that had an effect.
    pub steps: u64,
}

impl Cluster {
    /// Creates the cluster in which every execution begins with the steps of `prefix`. The `judge` sees only what follows.
    pub fn new(setup: Setup, judge: Judge, prefix: &Story) -> Cluster {
        let model = RaftModel::new(setup);
        let mut cluster = Cluster {
            allowed: model.setup().bounds.allowed_features(),
            model,
            judge: Judge::default(),
            locals: Vec::new(),
            local_ids: Map::default(),
            events: Vec::new(),
            event_ids: Map::default(),
            reactions: Map::default(),
            prefix: Vec::new(),
            start: None,
            work: 0,
            steps: 0,
        };

        cluster.start = cluster.take_prefix(prefix);
        cluster.steps = 0;
        cluster.judge = judge;
        cluster
    }

    /// Takes the steps of a `prefix`, even those without an effect. Returns `None` if one is not possible.
    fn take_prefix(&mut self, prefix: &Story) -> Option<Position> {
        let mut position = self.initial();
        let path = prefix.path_in(self);
        if path.len() < prefix.len() {
            return None;
        }

        for wanted in path {
            let Addressed { at, kind, .. } = *self.event(wanted);
            let mut candidates = vec![wanted];
            if kind != Kind::Deliver {
                // What the client of a read knows depends on the bounds, and only one value is allowed.
                candidates = self.causes(&position, at).to_vec();
                candidates.retain(|id| {
                    *id == wanted || (kind == Kind::Read && self.event(*id).kind == kind)
                });
            }
            candidates
                .into_iter()
                .find_map(|id| self.step(&mut position, id, Idle::Taken))?;
        }
        self.prefix = std::mem::take(&mut position.path);
        Some(position)
    }

    pub fn bounds(&self) -> &Bounds {
        &self.model.setup().bounds
    }

    /// Returns the work so far, without evaluations of a question.
    pub fn work(&self) -> Work {
        let of_question = self
            .judge
            .question
            .as_ref()
            .map_or(0, |question| question.work);
        self.work + self.judge.work + of_question
    }

    /// Returns the work of the steps alone.
    pub fn work_of_steps(&self) -> Work {
        self.work
    }

    /// Returns the work so far. Earlier visits have made most evaluations of a question, so only a part of them counts.
    pub fn estimated_work(&self) -> Work {
        let of_evaluations = self
            .judge
            .question
            .as_ref()
            .map_or(0, |question| question.evaluation_work);
        self.work() + of_evaluations / 8
    }

    /// Counts work that was done outside the cluster.
    pub fn charge(&mut self, work: Work) {
        self.work += work;
    }

    pub fn local(&self, id: LocalId) -> &Local {
        &self.locals[id.index()]
    }

    pub fn event(&self, id: EventId) -> &Addressed {
        &self.events[id.0 as usize]
    }

    pub fn servers(&self, ids: &[LocalId]) -> Few<&Server> {
        servers(ids, &self.locals)
    }

    /// Returns the servers at the start of a `path` that was taken, and after each of its steps. This costs no work.
    pub fn servers_along(&self, path: &[EventId]) -> Vec<Few<LocalId>> {
        let mut along: Vec<_> = self
            .start
            .iter()
            .map(|start| start.servers.clone())
            .collect();
        for (taken, id) in path.iter().enumerate() {
            let mut servers = along[taken].clone();
            let moved = &mut servers[self.event(*id).at];
            *moved = self.reactions[&(*moved, *id)].after;
            along.push(servers);
        }
        along
    }

    pub fn overview(&self, position: &Position) -> Overview<'_> {
        self.overview_of(&position.servers)
    }

    pub fn overview_of(&self, servers: &[LocalId]) -> Overview<'_> {
        Overview::of(servers.iter().map(|id| &self.local(*id).traits).collect())
    }

    /// Returns the kinds of message that have arrived in any execution so far.
    pub fn delivered(&self) -> MessageKinds {
        let strict = self.judge.strict_actors.iter();
        let mut kinds = self.model.delivered();
        kinds.extend(strict.flat_map(ServerActor::delivered));
        kinds
    }

    /// Returns the position after the prefix, or `None` if that is not possible in this world.
    pub fn start(&mut self) -> Option<Position> {
        let mut position = self.start.clone()?;
        self.judge.check_start(&mut position, &self.locals);
        Some(position)
    }

    fn initial(&mut self) -> Position {
        let initial = self.model.initial();
        let servers = initial.servers().into_iter();
        Position {
            servers: servers
                .map(|server| self.local_id(server.clone().into()))
                .collect(),
            network: Vec::new(),
            spent: self.model.limits().iter().map(|_| 0).collect(),
            path: Vec::new(),
            progress: Vec::new(),
            has_advanced: false,
            kinds: 0,
            used: FeatureSet::default(),
            clue: Clue::default(),
            last_mistake: None,
            violated: None,
        }
    }

    /// Returns a hash that is equal for positions with the same future.
    pub fn fingerprint(&self, position: &Position) -> u64 {
        let mut network: Vec<_> = position
            .network
            .iter()
            .map(|message| message.delivery)
            .collect();
        match self.bounds().network {
            NetworkKind::Set | NetworkKind::Bag => network.sort_unstable(),
            NetworkKind::Ordered => {
                sort_short_by_key(&mut network, |id| {
                    (self.event(*id).from, self.event(*id).at)
                });
            }
        }
        let mut progress: Vec<_> = position
            .progress
            .iter()
            .map(|progress| progress.key)
            .collect();
        progress.sort_unstable();
        hash((&position.servers, network, &position.spent, progress))
    }

    /// Returns the events other than messages that the model offers to the server `at`. The bounds may still forbid them.
    pub fn causes(&mut self, position: &Position, at: usize) -> Rc<[EventId]> {
        let id = position.servers[at];
        if let Some(causes) = &self.local(id).causes {
            return Rc::clone(causes);
        }

        let actor = &self.model.actor_model().actors[at];
        let server = &self.local(id).server;
        let ticks = actor.armed(server).into_iter().map(Event::Tick);
        let faults = actor.faults(server).into_iter().map(Event::Fault);
        let events = ticks.chain(faults);
        let causes: Rc<[_]> = events.map(|event| self.event_id(at, event)).collect();

        self.work += REACTION_WORK / 2;
        self.locals[id.index()].causes = Some(Rc::clone(&causes));
        causes
    }

    /// Takes a step: the delivery of a message, or one of the [`causes`](Cluster::causes). Returns the messages that the
    /// server sends, or `None` if the step is not possible. A step without any effect becomes part of the path only
    /// if it meets a stage of the question.
    pub fn take(&mut self, position: &mut Position, id: EventId) -> Option<Few<EventId>> {
        self.step(position, id, Idle::TakenIfNoticed)
    }

    fn step(&mut self, position: &mut Position, id: EventId, idle: Idle) -> Option<Few<EventId>> {
        self.work += 1;
        let Addressed {
            at, kind, cause, ..
        } = *self.event(id);

        // The message must be in flight, or the bounds must allow the event.
        let place = match kind {
            Kind::Deliver => Some(position.place_of(id)?),
            _ => None,
        };
        let spent = match cause {
            Some(cause) => Some(self.spend(cause, &position.spent)?),
            None => None,
        };

        let before = position.servers[at];
        let reaction = self.reaction(before, id);
        let keeps_messages = self.bounds().network == NetworkKind::Set;
        let is_news = |sent: &EventId| !keeps_messages || position.place_of(*sent).is_none();
        let is_idle = reaction.after == before && !reaction.sent.iter().any(is_news);
        if is_idle && idle == Idle::TakenIfNoticed && !self.is_noticed(position, id) {
            return Some(reaction.sent);
        }

        // Update the network and the budgets as the model does.
        let arrived = place.map(|place| self.receive(position, place));
        for delivery in reaction.sent.iter().copied() {
            if !keeps_messages || position.place_of(delivery).is_none() {
                position.network.push(InFlight {
                    delivery,
                    was_delivered: false,
                    is_overtaken: false,
                });
            }
        }
        if let Some(spent) = spent {
            position.spent = spent;
        }
        if let Some(index) = reaction.acknowledged {
            budgets::record(index, &mut position.spent);
        }

        position.servers[at] = reaction.after;
        position.path.push(id);
        position.kinds |= 1 << kind as u32;
        if let Some(mistakes) = reaction.mistakes {
            position.note(*mistakes);
        }
        self.steps += 1;
        self.note_features(position, before, id, arrived);

        let moved = moved(before, id, &self.locals, &self.events);
        self.judge.check_step(position, &self.locals, moved);
        Some(reaction.sent)
    }

    /// Returns whether the question notices an event that changes nothing in a position.
    fn is_noticed(&mut self, position: &Position, id: EventId) -> bool {
        let before = position.servers[self.event(id).at];
        let moved = moved(before, id, &self.locals, &self.events);
        moved.step.before.takes_input() && self.judge.notices(position, &self.locals, moved)
    }

    /// Returns what is `spent` after one more event with this `cause`, or `None` if the bounds forbid that.
    fn spend(&self, cause: usize, spent: &[u32]) -> Option<Spent> {
        let mut spent = Spent::from(spent);
        let is_allowed = budgets::spend(
            self.model.limits(),
            self.bounds().max_skew,
            cause,
            &mut spent,
        );
        is_allowed.then_some(spent)
    }

    /// Takes the message at this `place` from the network, and returns it.
    fn receive(&self, position: &mut Position, place: usize) -> InFlight {
        let network = &mut position.network;
        let arrived = network[place];
        let link = |message: &InFlight| {
            let delivery = self.event(message.delivery);
            (delivery.from, delivery.at)
        };

        for earlier in &mut network[..place] {
            earlier.is_overtaken |= link(earlier) == link(&arrived);
        }
        match self.bounds().network {
            NetworkKind::Set => network[place].was_delivered = true,
            NetworkKind::Bag => drop(network.remove(place)),
            // A queue must have lost the messages that were ahead.
            NetworkKind::Ordered => {
                network.remove(place);
                network.retain(|message| !message.is_overtaken);
            }
        }
        arrived
    }

    /// Records the features that the last step has used. Its server was in the state `before`.
    fn note_features(
        &self,
        position: &mut Position,
        before: LocalId,
        id: EventId,
        arrived: Option<InFlight>,
    ) {
        let Addressed { event, at, .. } = self.event(id);
        let after = self.local(position.servers[*at]);
        let mut clocks = position
            .servers
            .iter()
            .map(|id| self.local(*id).traits.clock);
        let step = TakenStep {
            before: &self.local(before).server,
            event,
            after: &after.server,
            is_duplicate: arrived.is_some_and(|message| message.was_delivered),
            is_late: arrived.is_some_and(|message| message.is_overtaken && !message.was_delivered),
            clocks_differ: clocks.any(|clock| clock != after.traits.clock),
        };
        position.used.add_used(self.allowed, &step);
    }

    fn reaction(&mut self, before: LocalId, id: EventId) -> Reaction {
        if let Some(known) = self.reactions.get(&(before, id)) {
            return known.clone();
        }

        let Addressed { event, at, .. } = &self.events[id.0 as usize];
        let from = server_id((*at).into());
        let server = &self.locals[before.index()].server;
        let actor = &self.model.actor_model().actors[*at];
        let (after, output, mistakes) = self.judge.react(actor, *at, server, event);
        let acknowledged = after
            .as_ref()
            .and_then(|after| self.model.acknowledges(server, after));
        let after = after.map_or(before, |after| self.local_id(after));

        // A faulty core may send a message to a server that does not exist.
        let mut sent = Few::new();
        for (to, message) in output.sent {
            let to = usize::from(actor_id(to));
            if to < self.bounds().servers {
                sent.push(self.event_id(to, Event::Deliver { from, message }));
            }
        }

        let reaction = Reaction {
            after,
            sent,
            mistakes: (!mistakes.is_empty()).then(|| mistakes.into()),
            acknowledged,
        };
        self.work += REACTION_WORK;
        self.reactions.insert((before, id), reaction.clone());
        reaction
    }

    fn local_id(&mut self, server: Box<Server>) -> LocalId {
        let key = hash(&server);
        let known = self.local_ids.get(&key).copied();
        if let Some(id) = known.filter(|id| self.local(*id).server == server) {
            return id;
        }

        self.locals.push(Local {
            traits: Traits::of(&server, self.bounds().max_reads > 0),
            server,
            causes: None,
        });
        let id = LocalId(last_number(&self.locals));
        self.local_ids.insert(key, id);
        id
    }

    /// Returns the number of an event at the server `at`.
    pub fn event_id(&mut self, at: usize, event: Event) -> EventId {
        *self
            .event_ids
            .entry((at, event))
            .or_insert_with_key(|(_, event)| {
                let action = action(server_id(at.into()), event);
                let from = match event {
                    Event::Deliver { from, .. } => actor_id(*from).into(),
                    Event::Tick(_) | Event::Fault(_) => at,
                };
                self.events.push(Addressed {
                    event: event.clone(),
                    at,
                    from,
                    kind: Kind::of(&action),
                    shape: Shape::of(event),
                    cause: budgets::cause(&self.model.setup().bounds, &action),
                });
                EventId(last_number(&self.events))
            })
    }

    /// Returns the bounds of this world, with each limit lowered to what the way to `position` has used.
    pub fn used_bounds(&self, position: &Position) -> Bounds {
        let mut bounds = self.bounds().clone();
        for kind in Kind::ALL {
            if let Some(limit) = bounds.limit_mut(kind) {
                let of_kind = |id: &&EventId| self.event(**id).kind == kind;
                let count = self
                    .prefix
                    .iter()
                    .chain(&position.path)
                    .filter(of_kind)
                    .count();
                *limit = u32::try_from(count).unwrap_or(*limit);
            }
        }

        let servers = position.servers.iter().map(|id| &self.local(*id).server);
        let highest_term = servers.map(|server| server.raft().term().0).max();
        // A faulty core may pass the highest term. No bound may rise here, or lowering them would never end.
        bounds.max_term = highest_term.unwrap_or(0).min(bounds.max_term).max(1);
        bounds.max_timeouts = None;
        bounds
    }

    /// Replays the prefix and a `path` on the stateright model, and returns how it violates the `property`.
    ///
    /// Fails if the model does not offer one of the steps, or if the property holds at the end.
    pub fn confirm(
        &self,
        path: &[EventId],
        property: &'static Property,
    ) -> Result<Violation, Failure> {
        let mut state = self.model.initial();
        let mut actions = Vec::new();
        for id in self.prefix.iter().chain(path) {
            let Addressed { event, at, .. } = self.event(*id);
            let wanted = action(server_id((*at).into()), event);
            let impossible = || failed(format!("the model does not offer `{wanted:?}`"));

            // In an ordered network, the messages ahead of the wanted one must be lost first.
            loop {
                let mut offered = Vec::new();
                self.model.actions(&state, &mut offered);
                let delivery = offered.iter().find(|action| **action == wanted);
                let loss = offered
                    .iter()
                    .find(|action| clears_the_way(action, &wanted));
                let next = delivery.or(loss).ok_or_else(impossible)?;

                state = self
                    .model
                    .next(&state, next.clone())
                    .ok_or_else(impossible)?;
                actions.push(next.clone());
                if *next == wanted {
                    break;
                }
            }
        }
        confirm(&self.model, property, actions, false)
    }
}

impl LocalId {
    pub fn index(self) -> usize {
        self.0 as usize
    }
}

impl Position {
    /// Returns a copy with room for the steps and the messages of a few rounds.
    pub fn to_continue(&self) -> Position {
        Position {
            servers: self.servers.clone(),
            network: with_room(&self.network),
            spent: self.spent.clone(),
            path: with_room(&self.path),
            progress: self.progress.clone(),
            ..*self
        }
    }

    /// Records the `mistakes` of the last step, if there are any.
    pub fn note(&mut self, mistakes: Mistakes) {
        if !mistakes.is_empty() {
            self.clue.mistakes |= mistakes;
            self.last_mistake = Some(self.path.len());
        }
    }

    /// Returns the messages that have never arrived, in the order in which they were sent.
    pub fn undelivered(&self) -> impl DoubleEndedIterator<Item = EventId> {
        let waiting = self.network.iter().filter(|message| !message.was_delivered);
        waiting.map(|message| message.delivery)
    }

    /// Returns the place of a message in the network, if it is in flight.
    pub fn place_of(&self, delivery: EventId) -> Option<usize> {
        let mut messages = self.network.iter();
        messages.position(|message| message.delivery == delivery)
    }
}

fn with_room<T: Copy>(items: &[T]) -> Vec<T> {
    let mut copy = Vec::with_capacity(items.len() + ROOM);
    copy.extend_from_slice(items);
    copy
}

/// Returns the step in which an `event` meets its server in the state `before`.
fn moved<'a>(
    before: LocalId,
    event: EventId,
    locals: &'a [Local],
    events: &'a [Addressed],
) -> Moved<'a> {
    let addressed = &events[event.0 as usize];
    let step = LastStep {
        before: &locals[before.index()].server,
        event: &addressed.event,
    };
    Moved {
        at: addressed.at,
        before,
        event,
        step,
    }
}

/// Returns whether `action` loses a message on the link of the `wanted` delivery.
fn clears_the_way(action: &Action, wanted: &Action) -> bool {
    match (action, wanted) {
        (
            Action::Drop(Envelope { src, dst, .. }),
            Action::Deliver {
                src: from, dst: to, ..
            },
        ) => (src, dst) == (from, to),
        _ => false,
    }
}

/// Returns the position of the last item in a list that is not empty.
fn last_number<T>(items: &[T]) -> u32 {
    u32::try_from(items.len() - 1).expect("a visit is short")
}
