//! Nodes as stateright actors: each step starts a node, and repeats all events so far.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::RwLock;
use raftlab_engine::internal::{Call, Domain, Print, catch, content_hash, during, sort_short};
use raftlab_engine::{PANIC, Permutation};
use stateright::actor::{Actor, Id, Out, model_timeout};

use super::purpose::Purpose;
use super::raft::{LINEARIZABLE_READS, RaftState, Record, Role};
use super::reads::{FLOOR_MAX, KnownReads};
use super::rules::Change;
use super::terms::Lifetimes;
use super::{Node, OfInput};

/// A message or an input, with its text in traces.
///
/// Values are sorted and hashed by their texts, so that their types need neither `Ord` nor `Hash`.
#[derive(Clone)]
pub struct WithText<T> {
    /// The value.
    pub value: T,
    text: Arc<str>,
}

impl<T: Debug> WithText<T> {
    /// Returns a value with its `Debug` text.
    pub fn new(value: T) -> WithText<T> {
        WithText {
            text: format!("{value:?}").into(),
            value,
        }
    }
}

impl<T> WithText<T> {
    /// Returns the first word of the text, which is the type of a message, or the name of an input.
    pub(super) fn first_word(&self) -> &str {
        let text = self.text.strip_prefix('"').unwrap_or(&self.text);
        let end = text.bytes().position(|byte| b" ({\"".contains(&byte));
        &text[..end.unwrap_or(text.len())]
    }
}

impl<T: PartialEq> PartialEq for WithText<T> {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text && self.value == other.value
    }
}

impl<T: PartialEq> Eq for WithText<T> {}

impl<T: PartialEq> PartialOrd for WithText<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T: PartialEq> Ord for WithText<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.text.cmp(&other.text)
    }
}

impl<T> Hash for WithText<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl<T> Debug for WithText<T> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Something that happens to a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Event<M, I> {
    /// A message arrives.
    Deliver {
        /// Id of the sender.
        from: u64,
        /// The message.
        message: M,
    },
    /// An input arrives.
    Input(I),
    /// An input begins a [read](super::Nodes::reads).
    Read {
        /// The input.
        input: I,
        /// Index of the last command that any node has committed. The read must see it.
        floor: u32,
    },
    /// The node crashes and restarts.
    Restart,
}

/// Message of a node of type `N`.
pub(super) type MessageOf<N> = WithText<<N as Node>::Message>;
/// Input of a node of type `N`.
pub(super) type InputOf<N> = WithText<<N as Node>::Input>;
/// Event at a node of type `N`.
pub(super) type EventOf<N> = Event<MessageOf<N>, InputOf<N>>;
/// Messages of a node of type `N`, each with its receiver.
pub(super) type Sent<N> = Vec<(u64, MessageOf<N>)>;

pub(super) fn message<N: Node>(value: N::Message) -> MessageOf<N> {
    WithText {
        text: N::show(&value).into(),
        value,
    }
}

/// Returns the hash that stands for a view.
pub(super) fn view_key(view: &impl Debug) -> u128 {
    content_hash(Domain::View, &format!("{view:?}"))
}

/// Returns the new id of a node. Numbers that are not ids remain.
fn new_id(id: u64, by: &Permutation) -> u64 {
    match place_of(id).and_then(|place| by.places().get(place)) {
        Some(new_place) => *new_place as u64 + 1,
        None => id,
    }
}

/// Returns the position of a node, counted from 0. `None` for the id 0, which no node has.
fn place_of(id: u64) -> Option<usize> {
    usize::try_from(id.checked_sub(1)?).ok()
}

/// Returns an input with all nodes renamed.
fn renamed_input<N: Node>(original: &InputOf<N>, by: &Permutation) -> InputOf<N> {
    WithText::new(N::rename_input(&original.value, &|id| new_id(id, by)))
}

/// Returns a message with all nodes renamed.
pub(super) fn renamed_message<N: Node>(original: &MessageOf<N>, by: &Permutation) -> MessageOf<N> {
    message::<N>(N::rename_message(&original.value, &|id| new_id(id, by)))
}

/// Returns an event with all nodes renamed.
pub(super) fn renamed_event<N: Node>(event: &EventOf<N>, by: &Permutation) -> EventOf<N> {
    match event {
        Event::Deliver { from, message } => Event::Deliver {
            from: new_id(*from, by),
            message: renamed_message::<N>(message, by),
        },
        Event::Input(input) => Event::Input(renamed_input::<N>(input, by)),
        Event::Read { input, floor } => Event::Read {
            input: renamed_input::<N>(input, by),
            floor: *floor,
        },
        Event::Restart => Event::Restart,
    }
}

/// One element of a node's history ([`Past`]): an event, or a renaming of all nodes.
enum PastEntry<N: Node> {
    Event(EventOf<N>),
    /// All nodes were renamed here, for symmetry reduction. Earlier events are stored with the old names.
    Renaming(Permutation),
}

/// The events that led to the state of a node, the last one first.
pub(super) struct Past<N: Node>(Option<Arc<(Past<N>, PastEntry<N>)>>);

impl<N: Node> Clone for Past<N> {
    fn clone(&self) -> Self {
        Past(self.0.clone())
    }
}

impl<N: Node> Past<N> {
    fn then(&self, entry: PastEntry<N>) -> Past<N> {
        Past(Some(Arc::new((self.clone(), entry))))
    }

    /// Returns the events, oldest first.
    fn events(&self) -> Vec<EventOf<N>> {
        let mut events = Vec::new();

        // Walk backwards. `renaming` combines all renamings that came after the current entry.
        let mut renaming: Option<Permutation> = None;
        let mut rest = self;
        while let Some((earlier, entry)) = rest.0.as_deref() {
            match (entry, &renaming) {
                (PastEntry::Event(event), None) => events.push(event.clone()),
                (PastEntry::Event(event), Some(by)) => events.push(renamed_event::<N>(event, by)),
                (PastEntry::Renaming(by), None) => renaming = Some(by.clone()),
                (PastEntry::Renaming(by), Some(later)) => renaming = Some(by.then(later)),
            }
            rest = earlier;
        }

        events.reverse();
        events
    }
}

/// State of a node, as the engine stores it.
pub struct NodeState<N: Node> {
    /// The part of the node's state that affects its future behaviour, from `Node::view`.
    pub view: N::View,
    /// Hash of the view's text.
    pub(super) key: u128,
    /// Inputs that are possible, sorted.
    pub(super) inputs: Vec<InputOf<N>>,
    /// The view as the properties of Raft read it, if they are checked.
    pub(super) raft: Option<RaftState>,
    /// History of the node, to check the safety properties of Raft.
    pub(super) record: Record,
    /// Floor of each [read](super::reads) that the node has begun.
    pub(super) floors: Vec<u32>,
    /// Names of the [rules](super::rules) that the node has broken, the earliest first.
    pub(super) broken: Vec<&'static str>,
    /// Events that led to this state. `==` ignores them, so that nodes with equal views are equal.
    past: Past<N>,
}

impl<N: Node> NodeState<N> {
    /// Returns the view as the properties of Raft read it.
    ///
    /// # Panics
    ///
    /// Panics if the cluster lacks [`Nodes::raft`](super::Nodes::raft).
    pub fn raft(&self) -> &RaftState {
        let raft = self.raft.as_ref();
        raft.expect("`Nodes::raft` sets how to read a view")
    }
}

impl<N: Node> Clone for NodeState<N> {
    fn clone(&self) -> Self {
        NodeState {
            view: self.view.clone(),
            key: self.key,
            inputs: self.inputs.clone(),
            raft: self.raft.clone(),
            record: self.record.clone(),
            floors: self.floors.clone(),
            broken: self.broken.clone(),
            past: self.past.clone(),
        }
    }
}

impl<N: Node> PartialEq for NodeState<N> {
    fn eq(&self, other: &Self) -> bool {
        let is_same_view = self.key == other.key && self.view == other.view;
        let is_same_past = self.record == other.record
            && self.floors == other.floors
            && self.broken == other.broken;
        is_same_view && self.inputs == other.inputs && is_same_past
    }
}

impl<N: Node> Eq for NodeState<N> {}

impl<N: Node> Hash for NodeState<N> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.key, &self.inputs, &self.record).hash(state);
        (&self.floors, &self.broken).hash(state);
    }
}

impl<N: Node> Debug for NodeState<N> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.view.fmt(f)
    }
}

/// An actor that runs a [`Node`].
pub struct Replay<N: Node> {
    pub(super) start: Arc<dyn Fn(u64) -> N + Send + Sync>,
    /// Number of nodes in the cluster.
    pub(super) count: u64,
    pub(super) raft: Option<fn(&N::View) -> RaftState>,
    /// [`Raft::term`](super::raft::Raft::term).
    pub(super) term: fn(&N::Message) -> Option<u64>,
    /// True if [`Nodes::reads`](super::Nodes::reads) allows any.
    pub(super) expects_reads: bool,
    /// Facts about reads, which all nodes share.
    pub(super) reads: Arc<KnownReads>,
    /// Names of the properties and rules that are not checked.
    pub(super) skipped: Vec<&'static str>,
    /// True if nodes can crash and restart.
    pub(super) restarts: bool,
    /// Limits of [`Nodes::limit`](super::Nodes::limit).
    pub(super) limits: Vec<(u32, OfInput<N>)>,
    /// Lifetimes of messages, which all nodes share.
    pub(super) lifetimes: Arc<Lifetimes>,
    /// Record of what the nodes show, if one is kept.
    pub(super) shown: Option<Arc<Shown>>,
    /// Returns true if the search has to end. The engine cannot be interrupted while it tests its reductions, so from
    /// then on, every step panics.
    pub(super) is_abandoned: Arc<dyn Fn() -> bool + Send + Sync>,
}

/// The inputs that nodes have offered, and the optional fields that their views have had.
#[derive(Default)]
pub(super) struct Shown {
    inputs: RwLock<BTreeSet<String>>,
    /// Kinds of messages that have arrived without a term.
    pub termless: RwLock<BTreeSet<String>>,
    pub votes: AtomicBool,
    pub progress: AtomicBool,
    pub reads: AtomicBool,
}

impl Shown {
    /// Returns the names of the inputs in lower case, except those of background work, which need no limit.
    pub fn limited_inputs(&self) -> BTreeSet<String> {
        let names = self.inputs.read();
        let needs_limit =
            |name: &&String| !Purpose::named(name).is_some_and(Purpose::is_background);
        names
            .iter()
            .filter(needs_limit)
            .map(|name| name.to_ascii_lowercase())
            .collect()
    }
}

impl<N: Node> Clone for Replay<N> {
    fn clone(&self) -> Self {
        Replay {
            start: Arc::clone(&self.start),
            lifetimes: Arc::clone(&self.lifetimes),
            reads: Arc::clone(&self.reads),
            shown: self.shown.clone(),
            is_abandoned: Arc::clone(&self.is_abandoned),
            limits: self.limits.clone(),
            skipped: self.skipped.clone(),
            ..*self
        }
    }
}

/// Returns the id of a node. stateright counts actors from 0.
pub(super) fn number(id: Id) -> u64 {
    usize::from(id) as u64 + 1
}

/// Returns stateright's id of a node.
pub(super) fn actor_id(number: u64) -> Id {
    let Some(place) = place_of(number) else {
        panic!("a message was sent to node {number}; the first node is 1");
    };
    Id::from(place)
}

/// Returns the messages that a node has sent since the last call.
fn take_messages<N: Node>(node: &mut N) -> Sent<N> {
    during(Call::Outbox, || node.take_messages())
        .into_iter()
        .map(|(to, value)| (to, message::<N>(value)))
        .collect()
}

/// Executes an event at a node. Returns the node, and the messages that it sends.
pub(super) fn happen<N: Node>(node: N, event: &EventOf<N>) -> (N, Sent<N>) {
    let mut node = apply(node, event);
    let sent = take_messages(&mut node);
    (node, sent)
}

fn apply<N: Node>(mut node: N, event: &EventOf<N>) -> N {
    match event {
        Event::Deliver { from, message } => {
            during(Call::Message, || node.deliver(*from, message.value.clone()));
        }
        Event::Input(input) | Event::Read { input, .. } => {
            during(Call::Timer, || node.input(&input.value));
        }
        Event::Restart => node = during(Call::Start, || node.restart()),
    }
    node
}

impl<N: Node> Replay<N> {
    /// Starts a node. Returns it, and the messages that it sends.
    pub(super) fn start(&self, id: u64) -> (N, Sent<N>) {
        let mut node = during(Call::Start, || (self.start)(id));
        let sent = take_messages(&mut node);
        (node, sent)
    }

    /// Rebuilds the state of node `id`: starts a new node, and replays `events` on it.
    pub(super) fn recreate(&self, id: u64, events: &[EventOf<N>]) -> N {
        let (mut node, _) = self.start(id);
        for event in events {
            node = apply(node, event);
            // Discard the messages: they were already sent when the event first happened.
            node.take_messages();
        }
        node
    }

    /// Returns a running node in this state.
    pub(super) fn restore(&self, id: Id, state: &NodeState<N>) -> N {
        self.end_if_abandoned();
        self.recreate(number(id), &state.past.events())
    }

    fn end_if_abandoned(&self) {
        if (self.is_abandoned)() {
            std::panic::resume_unwind(Box::new("the time is up"));
        }
    }

    /// Returns the index in `limits` of the first limit that applies to `input`, if any.
    pub(super) fn limit_of(&self, input: &InputOf<N>) -> Option<usize> {
        self.limits.iter().position(|(_, applies)| applies(input))
    }

    /// Returns the inputs that are possible, sorted and without duplicates.
    pub(super) fn inputs(&self, node: &N) -> Vec<InputOf<N>> {
        let is_allowed = |input: &InputOf<N>| {
            let Some(index) = self.limit_of(input) else {
                return true;
            };
            let (limit, _) = self.limits[index];
            limit > 0
        };

        let mut inputs: Vec<_> = node.inputs().into_iter().map(WithText::new).collect();
        if let Some(shown) = &self.shown {
            for name in inputs.iter().map(WithText::first_word) {
                if !shown.inputs.read().contains(name) {
                    shown.inputs.write().insert(name.to_string());
                }
            }
        }

        inputs.retain(is_allowed);
        sort_short(&mut inputs, Ord::cmp);
        inputs.dedup();
        inputs
    }

    /// Returns whether the nodes have reads whose answers are checked.
    pub(super) fn checks_reads(&self) -> bool {
        let has_reads = self.expects_reads || !self.reads.is_empty();
        has_reads && self.raft.is_some() && !self.skipped.contains(&LINEARIZABLE_READS)
    }

    /// Returns whether a search gives this input a floor.
    pub(super) fn is_checked_read(&self, input: &InputOf<N>) -> bool {
        self.checks_reads() && self.reads.contains(input.first_word())
    }

    /// Returns the state of a node that has just started.
    pub(super) fn first_state(&self, node: &N) -> NodeState<N> {
        let mut state = self.state_without_past(node);
        if let Some(now) = &state.raft {
            state.record = Record::first(now);
            state.floors = vec![0; now.reads.len()];
            self.reads.record_start(&state.record);
        }
        state
    }

    fn state_without_past(&self, node: &N) -> NodeState<N> {
        let view = node.view();
        NodeState {
            inputs: self.inputs(node),
            key: view_key(&view),
            raft: self.raft.map(|raft| raft(&view)),
            view,
            record: Record::default(),
            floors: Vec::new(),
            broken: Vec::new(),
            past: Past(None),
        }
    }

    /// Executes an event at the node with this id, which is in the state `before`. Returns the node, its new state, and the
    /// messages that it sends.
    pub(super) fn advance(
        &self,
        id: u64,
        node: N,
        before: &NodeState<N>,
        event: &EventOf<N>,
    ) -> (N, NodeState<N>, Sent<N>) {
        self.end_if_abandoned();
        let (node, sent) = happen(node, event);
        let mut next = self.state_without_past(&node);
        next.past = before.past.then(PastEntry::Event(event.clone()));
        let (Some(old), Some(now)) = (&before.raft, &next.raft) else {
            return (node, next, sent);
        };

        let public = before.record.public.as_deref();
        next.record = match (public, event) {
            (Some(public), Event::Restart) => public.after(&RaftState::default(), now),
            _ => before.record.after(old, now),
        };
        let is_private = sent.is_empty() && self.is_only_in_memory(id, old, &next);
        next.record.public = is_private.then(|| public.unwrap_or(&before.record).clone().into());

        if let Some(shown) = &self.shown {
            shown.progress.fetch_or(
                now.role == Role::Leader && !now.progress.is_empty(),
                Relaxed,
            );
            shown.votes.fetch_or(now.vote.is_some(), Relaxed);
            shown.reads.fetch_or(!now.reads.is_empty(), Relaxed);

            if let Event::Deliver { message, .. } = event
                && (self.term)(&message.value).unwrap_or(0) == 0
                && !shown.termless.read().contains(message.first_word())
            {
                shown.termless.write().insert(message.first_word().into());
            }
        }

        if let Event::Input(input) | Event::Read { input, .. } = event
            && now.reads.len() > old.reads.len()
        {
            self.reads.record_input(input.first_word());
        }
        let floor = match event {
            Event::Read { floor, .. } => self.reads.first_floor().max(*floor),
            _ => 0,
        };
        next.floors.clone_from(&before.floors);
        next.floors.resize(now.reads.len(), floor);

        next.broken.clone_from(&before.broken);
        for rule in Change::new(self, id, event, old, now).broken_rules() {
            if !self.skipped.contains(&rule) && !next.broken.contains(&rule) {
                next.broken.push(rule);
            }
        }
        (node, next, sent)
    }

    /// Returns whether a step of a sole voter has reached neither its disk nor its clients. Such a server wins and commits without
    /// any message, and may do so in memory, as long as it holds back the results.
    fn is_only_in_memory(&self, id: u64, old: &RaftState, next: &NodeState<N>) -> bool {
        let now = next.raft();
        let is_sole_voter = match &now.configuration {
            Some(members) => members.all_voters().eq([id]),
            None => self.count == 1,
        };
        let is_sync = |input| Purpose::of(input) == Some(Purpose::Sync);
        let has_answered = now.reads.iter().flatten().ne(old.reads.iter().flatten());
        // Without `applied`, a commit must count as confirmed.
        let has_applied_nothing = now.applied.is_some() && now.applied == old.applied;
        is_sole_voter && next.inputs.iter().any(is_sync) && has_applied_nothing && !has_answered
    }

    /// Returns the events of a node in this state that stateright models as timers: all but deliveries.
    fn timers(&self, state: &NodeState<N>) -> Vec<EventOf<N>> {
        let mut timers = Vec::new();
        for input in &state.inputs {
            if self.is_checked_read(input) {
                let input = || input.clone();
                let reads = (0..=FLOOR_MAX).map(|floor| Event::Read {
                    input: input(),
                    floor,
                });
                timers.extend(reads);
            } else {
                timers.push(Event::Input(input.clone()));
            }
        }
        if self.restarts {
            timers.push(Event::Restart);
        }
        timers
    }

    /// Returns the record of node `id` after `past`.
    fn record(&self, id: u64, past: &Past<N>) -> Record {
        if self.raft.is_none() {
            return Record::default();
        }

        let (mut node, _) = self.start(id);
        let mut state = self.first_state(&node);
        for event in past.events() {
            (node, state, _) = self.advance(id, node, &state, &event);
        }
        state.record
    }

    /// Returns whether a restart in this state changes the node's view, sends a message, or panics.
    pub(super) fn restart_matters(&self, id: Id, state: &NodeState<N>) -> bool {
        let _printing = Print::Once.set();
        let matters = || {
            let (node, sent) = happen(self.restore(id, state), &Event::Restart);
            !sent.is_empty() || node.view() != state.view
        };
        catch(matters).unwrap_or(true)
    }

    /// Returns the state of node `id` with all nodes renamed.
    pub(super) fn renamed_state(
        &self,
        id: Id,
        state: &NodeState<N>,
        by: &Permutation,
    ) -> NodeState<N> {
        let view = N::rename_view(&state.view, &|id| new_id(id, by));
        let raft = self.raft.map(|raft| raft(&view));

        let rename = |input| renamed_input::<N>(input, by);
        let mut inputs: Vec<_> = state.inputs.iter().map(rename).collect();
        sort_short(&mut inputs, Ord::cmp);

        // Log entries can contain ids of nodes, and the record has entries that are no longer in the view. The only way
        // to rename those is to replay the renamed past.
        let past = state.past.then(PastEntry::Renaming(by.clone()));
        let record = Record {
            led: state.record.led.clone(),
            ..self.record(new_id(number(id), by), &past)
        };

        NodeState {
            inputs,
            key: view_key(&view),
            view,
            raft,
            record,
            floors: state.floors.clone(),
            broken: state.broken.clone(),
            past,
        }
    }

    /// Executes an event at the node in `state`, and passes its messages and its possible inputs to stateright.
    pub(super) fn step(
        &self,
        id: Id,
        state: &mut Cow<NodeState<N>>,
        event: &EventOf<N>,
        out: &mut Out<Self>,
    ) {
        let _printing = Print::Once.set();
        let node = self.restore(id, state);
        let advance = || {
            let (_, next, sent) = self.advance(number(id), node, state, event);
            (next, sent)
        };
        let (next, sent) = if self.skipped.contains(&PANIC) {
            catch(advance).unwrap_or_else(|_| (state.as_ref().clone(), Vec::new()))
        } else {
            advance()
        };
        if let (Some(before), Some(after)) = (&state.raft, &next.raft) {
            self.lifetimes.record_step(before, after);
        }
        send(sent, out);

        // stateright has already removed the timer that has just fired, so it needs no cancelling, but must be set again
        // if it is still possible.
        let mut old_timers = self.timers(state);
        old_timers.retain(|timer| timer != event);
        let new_timers = self.timers(&next);
        for timer in old_timers.iter().filter(|old| !new_timers.contains(old)) {
            out.cancel_timer(timer.clone());
        }
        for timer in new_timers.iter().filter(|new| !old_timers.contains(new)) {
            out.set_timer(timer.clone(), model_timeout());
        }

        if next != **state {
            *state = Cow::Owned(next);
        }
    }
}

fn send<N: Node>(messages: Sent<N>, out: &mut Out<Replay<N>>) {
    for (to, message) in messages {
        out.send(actor_id(to), message);
    }
}

impl<N: Node> Actor for Replay<N> {
    type Msg = MessageOf<N>;
    type State = NodeState<N>;
    type Timer = EventOf<N>;
    type Random = ();
    type Storage = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> NodeState<N> {
        let (node, sent) = self.start(number(id));
        send(sent, out);
        let state = self.first_state(&node);
        for timer in self.timers(&state) {
            out.set_timer(timer, model_timeout());
        }
        state
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<NodeState<N>>,
        src: Id,
        message: MessageOf<N>,
        out: &mut Out<Self>,
    ) {
        let from = number(src);
        self.step(id, state, &Event::Deliver { from, message }, out);
    }

    fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<NodeState<N>>,
        event: &EventOf<N>,
        out: &mut Out<Self>,
    ) {
        self.step(id, state, event, out);
    }
}
