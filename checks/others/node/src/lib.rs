//! Explores nodes that are real code, and not a model: they need not be `Clone`, `Hash` or `Eq`.
//!
//! Implement [`Node`] for your code, describe the cluster with [`Nodes`], and pass it to [`explore`].
//! The [tutorial] does it step by step. This crate also exports everything of the engine.
//!
//! # How it works
//!
//! The engine never stores a node. It stores the node's [view](Node::view), and the events that led to it. To execute
//! the next event, it starts a new node, and repeats these events. That is fast enough, because the code runs only once
//! for each view and event, and not once for each state of the whole cluster.
//!
//! Two nodes with equal views count as equal. If the view leaves out something that matters later, the engine would
//! miss states without a sign. So every exploration starts with an [audit](Nodes::audit) that looks for such
//! nodes.
//!
//! | modules | purpose |
//! |---|---|
//! | `actor`, `terms` | a node as an actor that the engine can search |
//! | `raft`, `raft_properties`, `rules`, `reads`, `recovery`, `purpose`, `situations` | what must hold of a Raft, and what should happen |
//! | `execution` | nodes that run together, one given step after another |
//! | `audit`, `walks`, `archive`, `swarm` | random executions |
//! | `counterexample`, `regression` | what becomes of a violation |
//! | `check` | searches and walks of a Raft that need no bounds |

mod actor;
mod archive;
mod audit;
mod check;
mod counterexample;
mod execution;
mod purpose;
pub mod raft;
mod raft_properties;
mod reads;
mod recovery;
mod regression;
mod rules;
mod situations;
mod swarm;
mod terms;
mod walks;

#[doc = include_str!("../README.md")]
pub mod tutorial {}

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use raftlab_engine::internal::show;
pub use raftlab_engine::*;
use raftlab_viewer::stream::{Kind, ServerState};
use stateright::Expectation;
use stateright::actor::{ActorModel, ActorModelAction, Envelope, Id, LossyNetwork};

use self::actor::number;
pub use self::actor::{Event, NodeState, Replay, WithText};
pub use self::audit::Audit;
use self::execution::{Execution, Step};
use self::purpose::Purpose;
use self::raft::Raft;
use self::reads::FLOORS;
use self::walks::{Guided, Walks};

/// Stands for the budget of a read to which no limit applies. Budget 0 is for restarts, so no read has it.
const UNLIMITED_READS: usize = 0;

/// Type of messages, inputs and views. Every type with these traits implements it.
///
/// Values are told apart by their `Debug` text. The exploration ends with an error if the text lacks a difference that
/// `==` finds, or if it changes by itself. So use a `BTreeMap` instead of a `HashMap`, whose order is random.
pub trait Value: Clone + Debug + PartialEq + Send + Sync + 'static {}

impl<T: Clone + Debug + PartialEq + Send + Sync + 'static> Value for T {}

/// One node of the system under test.
///
/// Nodes have the ids 1, 2, 3 and so on. They must be deterministic: no clocks, threads or random numbers. What a node
/// takes from outside becomes an input.
///
/// ```
/// use raftlab_node::{Node, Nodes, explore};
///
/// /// Adds up what it receives.
/// struct Counter {
///     id: u64,
///     total: u64,
///     outbox: Vec<(u64, u64)>,
/// }
///
/// impl Node for Counter {
///     type Message = u64;
///     type Input = &'static str;
///     type View = u64;
///
///     fn deliver(&mut self, _from: u64, message: u64) {
///         self.total += message;
///     }
///
///     fn input(&mut self, _: &&'static str) {
///         self.outbox.push((3 - self.id, 1));
///     }
///
///     fn inputs(&self) -> Vec<&'static str> {
///         vec!["send"]
///     }
///
///     fn take_messages(&mut self) -> Vec<(u64, u64)> {
///         std::mem::take(&mut self.outbox)
///     }
///
///     fn view(&self) -> u64 {
///         self.total
///     }
/// }
///
/// let nodes = Nodes::new(2, |id| Counter { id, total: 0, outbox: Vec::new() })
///     .limit(3, |_| true)
///     .always("a total is at most 2", |totals| totals.iter().all(|total| **total <= 2));
/// let report = explore(&nodes).run()?;
/// assert_eq!(report.violations().next().expect("three messages to one node").path.len(), 6);
/// # Ok::<(), raftlab_node::Error>(())
/// ```
pub trait Node: Sized + 'static {
    /// Message between nodes.
    type Message: Value;
    /// Event that is not a message from another node, such as a timeout or a client's request.
    type Input: Value;
    /// The part of a node's state that affects its future behaviour. Nodes with equal views count as equal.
    type View: Value;

    /// Handles a message from another node.
    fn deliver(&mut self, from: u64, message: Self::Message);

    /// Handles an input.
    fn input(&mut self, input: &Self::Input);

    /// Returns the inputs that are possible now.
    fn inputs(&self) -> Vec<Self::Input>;

    /// Returns the messages that the node has sent since the last call, each with its receiver. Called after the start
    /// and after each event, before anything else.
    fn take_messages(&mut self) -> Vec<(u64, Self::Message)>;

    /// Returns everything of the node that matters for its future: for the messages that it will send, and for its
    /// later views. Leave out the rest, such as counters for statistics: it only makes the exploration longer.
    fn view(&self) -> Self::View;

    /// Returns the node after a crash and a restart, with nothing but what is on its disk. Only called if
    /// [`Nodes::restarts`] allows it. By default, everything is on disk.
    #[must_use]
    fn restart(self) -> Self {
        self
    }

    /// Returns whether a node with this view ignores this message, now and forever, such as one from an old term. The
    /// engine then discards the message, which makes the exploration much shorter. By default, it discards none.
    /// For Raft, implement [`Raft::term`] instead.
    fn is_dead(_view: &Self::View, _from: u64, _message: &Self::Message) -> bool {
        false
    }

    /// Returns the text of a message in traces, which should begin with its type. By default, this is its `Debug` text.
    ///
    /// Messages are told apart by this text. It may leave out the sender and the receiver.
    fn show(message: &Self::Message) -> String {
        format!("{message:?}")
    }

    /// Returns a view in which `new_id` has replaced every id of a node. Only needed for [`Nodes::interchangeable`]. By
    /// default, views contain no ids.
    fn rename_view(view: &Self::View, _new_id: &dyn Fn(u64) -> u64) -> Self::View {
        view.clone()
    }

    /// Returns a message in which `new_id` has replaced every id of a node, as in [`Node::rename_view`].
    fn rename_message(message: &Self::Message, _new_id: &dyn Fn(u64) -> u64) -> Self::Message {
        message.clone()
    }

    /// Returns an input in which `new_id` has replaced every id of a node, as in [`Node::rename_view`].
    fn rename_input(input: &Self::Input, _new_id: &dyn Fn(u64) -> u64) -> Self::Input {
        input.clone()
    }
}

/// Implements the listed methods of [`Node`] by calling your type's inherent methods with the same names and types.
///
/// [Regression tests](Nodes::regression_tests) of such a type need nothing of this crate.
///
/// ```
/// use raftlab_node::{Node, own_methods};
///
/// struct Server(u32);
///
/// impl Server {
///     fn deliver(&mut self, _from: u64, message: u32) {
///         self.0 += message;
///     }
///
///     fn view(&self) -> u32 {
///         self.0
///     }
/// }
///
/// impl Node for Server {
///     type Message = u32;
///     type Input = ();
///     type View = u32;
///
///     own_methods!(deliver, view);
///
///     fn input(&mut self, _: &()) {}
///
///     fn inputs(&self) -> Vec<()> {
///         vec![]
///     }
///
///     fn take_messages(&mut self) -> Vec<(u64, u32)> {
///         vec![]
///     }
/// }
/// ```
#[macro_export]
macro_rules! own_methods {
    ($($name:ident),+) => { $($crate::own_methods! { @ $name })+ };
    (@ deliver) => {
        fn deliver(&mut self, from: u64, message: Self::Message) {
            use $crate::MissingMethod as _;
            self.deliver(from, message);
        }
    };
    (@ input) => {
        fn input(&mut self, input: &Self::Input) {
            use $crate::MissingMethod as _;
            self.input(input);
        }
    };
    (@ inputs) => {
        fn inputs(&self) -> Vec<Self::Input> {
            use $crate::MissingMethod as _;
            self.inputs()
        }
    };
    (@ take_messages) => {
        fn take_messages(&mut self) -> Vec<(u64, Self::Message)> {
            use $crate::MissingMethod as _;
            self.take_messages()
        }
    };
    (@ view) => {
        fn view(&self) -> Self::View {
            use $crate::MissingMethod as _;
            self.view()
        }
    };
    (@ restart) => {
        fn restart(self) -> Self {
            use $crate::MissingMethod as _;
            self.restart()
        }
    };
}

/// Makes [`own_methods`] a compile error if the type lacks a method. Otherwise, the method would call itself.
#[doc(hidden)]
pub trait MissingMethod: Sized {
    fn deliver(&mut self) {}
    fn input(&mut self) {}
    fn inputs(&self) {}
    fn take_messages(&mut self) {}
    fn view(&self) {}
    fn restart(self) {}
}

impl<T> MissingMethod for T {}

/// Faults of the network. Only the two lossy kinds lose messages. A verdict [says](crate::Assumption) which faults it
/// does not cover.
///
/// For safety, an unordered network covers losses too, because a message can be delayed for as long as an execution
/// lasts. Liveness properties assume that every message arrives, unless the network is lossy. A message that has arrived
/// is used up, even if the node has ignored it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Network {
    /// Messages overtake each other.
    #[default]
    Unordered,
    /// Messages overtake each other, and can arrive more than once. Liveness cannot rely on that: only one delivery
    /// must follow when a message was sent, however many equal ones were in flight.
    Duplicating,
    /// Messages from one node to another arrive in the order in which they were sent, as in a TCP connection.
    Ordered,
    /// Messages arrive in order, as with `Ordered`, but any of them can be lost, as when TCP connections break.
    OrderedLossy,
    /// Messages overtake each other, and can be lost. Only liveness properties tell this from `Unordered`.
    UnorderedLossy,
}

/// Condition on the views of all nodes, in the order of their ids.
type OfViews<N> = fn(&[&<N as Node>::View]) -> bool;

/// Condition on an input.
type OfInput<N> = Arc<dyn Fn(&actor::InputOf<N>) -> bool + Send + Sync>;

/// Change to the list of properties.
type Revision<N> = Box<dyn Fn(&mut Vec<Property<Nodes<N>>>) + Send + Sync>;

/// A cluster of nodes to explore: what can happen, how often, and what must hold.
///
/// By default, messages can be delayed and reordered, but neither lost nor duplicated. For `always` properties, that
/// covers losses too; liveness properties need a lossy [`Network`] for it. Every possible input can
/// happen at any time, so limit those that would go on forever, such as elections, with [`Nodes::limit`].
pub struct Nodes<N: Node> {
    model: ActorModel<Replay<N>>,
    restarts: u32,
    symmetries: Vec<Permutation>,
    properties: Vec<(Expectation, &'static str, OfViews<N>)>,
    revisions: Vec<Revision<N>>,
    /// Imports of a regression test, and the function that starts a node.
    test: Option<(String, String)>,
    /// Number of random executions in the audit before an exploration.
    audit_executions: u64,
    /// True if a command was committed whose index is above every [floor](reads).
    has_late_command: AtomicBool,
    /// False if no message counts as dead, whatever the nodes say.
    drops_dead: bool,
    /// [`Raft::newer_term`].
    newer_term: fn(u64) -> Option<N::Message>,
}

impl<N: Node> Nodes<N> {
    /// Describes a cluster of `count` nodes. `start` starts the node with the given id.
    pub fn new(count: u64, start: impl Fn(u64) -> N + Send + Sync + 'static) -> Nodes<N> {
        let actor = Replay {
            start: Arc::new(start),
            count,
            raft: None,
            term: |_| None,
            expects_reads: false,
            reads: Arc::default(),
            skipped: Vec::new(),
            restarts: false,
            limits: Vec::new(),
            lifetimes: Arc::default(),
            shown: None,
            is_abandoned: Arc::new(|| false),
        };
        let actors: Vec<_> = (0..count).map(|_| actor.clone()).collect();
        let nodes = Nodes {
            symmetries: vec![Permutation::identity(actors.len())],
            model: ActorModel::new((), ()).actors(actors),
            restarts: 0,
            properties: Vec::new(),
            revisions: Vec::new(),
            test: None,
            audit_executions: audit::EXECUTIONS,
            has_late_command: AtomicBool::new(false),
            drops_dead: true,
            newer_term: |_| None,
        };
        nodes.network(Network::default())
    }

    /// Lets nodes crash and restart, at most `max` times in one execution. By default, they do not.
    ///
    /// If no restart ever changes a node, the verdict is `VACUOUS`: see [`Node::restart`].
    #[must_use]
    pub fn restarts(mut self, max: u32) -> Self {
        self.restarts = max;
        self.model
            .actors
            .iter_mut()
            .for_each(|actor| actor.restarts = max > 0);
        self
    }

    /// Limits the inputs for which `applies` returns true: in one execution, all nodes together get at most `max` of
    /// them. If several limits apply to an input, only the first one counts. An input without an effect does not count.
    #[must_use]
    pub fn limit(
        self,
        max: u32,
        applies: impl Fn(&N::Input) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.limit_with_text(max, Arc::new(move |input| applies(&input.value)))
    }

    fn limit_with_text(mut self, max: u32, applies: OfInput<N>) -> Self {
        let limit = (max, applies);
        for actor in &mut self.model.actors {
            actor.limits.push(limit.clone());
        }
        self
    }

    /// Lets clients begin at most `max` reads in one execution of a [Raft](Nodes::raft). This is a [limit](Nodes::limit) on
    /// the inputs whose first word is `Read`, so it must come before any other that applies to them.
    ///
    /// All reads in [`raft::RaftState::reads`] are checked, however their inputs are named and limited. They rule out term
    /// order, because a read is compared with commits in all terms. If there are reads, or if this method allows some, one
    /// must be answered that began after a command was committed. Otherwise, the verdict is `VACUOUS`.
    #[must_use]
    pub fn reads(mut self, max: u32) -> Self {
        for actor in &mut self.model.actors {
            actor.expects_reads = max > 0;
        }
        self.limit_with_text(
            max,
            Arc::new(|input| Purpose::of(input) == Some(Purpose::Read)),
        )
    }

    /// Skips the property or [rule](raft) with this name, for example because it is known to be violated.
    /// With [`PANIC`], a search leaves out the steps that panic.
    #[must_use]
    pub fn skip(mut self, name: &'static str) -> Self {
        for actor in &mut self.model.actors {
            actor.skipped.push(name);
        }
        self
    }

    /// Sets the number of random executions in the [audit](Nodes::audit) before each exploration. By default, it is 500.
    #[must_use]
    pub fn audit_executions(mut self, executions: u64) -> Self {
        self.audit_executions = executions;
        self
    }

    /// Sets the kind of network. By default, it is [`Network::Unordered`].
    #[must_use]
    pub fn network(mut self, network: Network) -> Self {
        use stateright::actor::Network as Kind;
        // stateright describes a network by two separate settings: its kind, and whether it loses messages.
        let (kind, lossy) = match network {
            Network::Unordered => (Kind::new_unordered_nonduplicating([]), LossyNetwork::No),
            Network::UnorderedLossy => (Kind::new_unordered_nonduplicating([]), LossyNetwork::Yes),
            Network::Duplicating => (Kind::new_unordered_duplicating([]), LossyNetwork::No),
            Network::Ordered => (Kind::new_ordered([]), LossyNetwork::No),
            Network::OrderedLossy => (Kind::new_ordered([]), LossyNetwork::Yes),
        };
        self.model = self.model.init_network(kind).lossy_network(lossy);
        self
    }

    /// Declares the nodes with these ids interchangeable. Of all states that differ only in their names, one is
    /// explored. With three such nodes, that makes the exploration almost six times shorter.
    ///
    /// The nodes must start alike, and treat all ids alike: the lowest one must not win a tie, for example. Neither may
    /// conditions and limits depend on ids. If views, messages or inputs contain ids, implement [`Node::rename_view`]
    /// and the methods below it. The exploration ends with [`Error::NotSymmetric`] if it notices a mistake.
    ///
    /// Ids cannot be replaced reliably in text, where sets and maps also keep their old order. So a view that is the
    /// `Debug` text of a library's state gets no symmetry: copy the fields that contain ids into a struct.
    ///
    /// # Panics
    ///
    /// Panics if there are no nodes with these ids.
    #[must_use]
    pub fn interchangeable(mut self, ids: RangeInclusive<u64>) -> Self {
        let count = self.model.actors.len();
        let ids = usize::try_from(*ids.start())
            .ok()
            .zip(usize::try_from(*ids.end()).ok());
        let ids = ids.filter(|(first, last)| (1..=*last).contains(first) && *last <= count);
        let (first, last) =
            ids.unwrap_or_else(|| panic!("`ids` must be a range within 1..={count}"));
        self.symmetries = Permutation::all_of(first - 1..last, count);
        self
    }

    /// Adds a condition that must always hold. It gets the views of all nodes, in the order of their ids.
    #[must_use]
    pub fn always(mut self, name: &'static str, condition: OfViews<N>) -> Self {
        self.properties.push((Expectation::Always, name, condition));
        self
    }

    /// Adds a condition that must be reachable: evidence that the exploration covers what it should.
    #[must_use]
    pub fn sometimes(mut self, name: &'static str, condition: OfViews<N>) -> Self {
        self.properties
            .push((Expectation::Sometimes, name, condition));
        self
    }

    /// Adds a condition that every [fair](crate::Exploration::fairness) execution must reach: one in which no message and no
    /// possible input waits forever. So messages are lost only in a lossy [`Network`].
    #[must_use]
    pub fn eventually(mut self, name: &'static str, condition: OfViews<N>) -> Self {
        self.properties
            .push((Expectation::Eventually, name, condition));
        self
    }

    /// Lets `revise` change the finished list of properties. It can add one with any form of [`Reads`].
    ///
    /// Unlike [`Nodes::always`], this does not rule out term order, so an added property must meet its
    /// [premises](crate::Terms#premises-that-the-system-must-argue).
    #[must_use]
    pub fn revise_properties(
        mut self,
        revise: impl Fn(&mut Vec<Property<Self>>) + Send + Sync + 'static,
    ) -> Self {
        self.revisions.push(Box::new(revise));
        self
    }

    /// Lets [`Exploration::check`](crate::Exploration::check) also save each violation as a test that repeats the path to it.
    /// The test fails while the last step still panics, or still leads to the same views. It also fails if the first
    /// view of any node has changed: explore again to renew it. The test cannot notice a new field in a later view. After
    /// you add one, explore again, too.
    ///
    /// To use the test, copy its file from the directory of the results to `src/regression.rs`, add `#[cfg(test)] mod
    /// regression;` to your crate, and run `cargo test`.
    ///
    /// The test needs neither this crate nor its traits, if your type has the methods of [`Node`] as its own: see
    /// [`own_methods`]. Otherwise, `imports` must contain `use raftlab_node::Node;`.
    ///
    /// `imports` are the lines at its top, such as `use crate::{Input::*, Server};` for a test in `src/`. `start` is the
    /// function that starts a node, such as `Server::start`. Inputs are written as their `Debug` text, which must be
    /// valid Rust.
    #[must_use]
    pub fn regression_tests(mut self, imports: &str, start: &str) -> Self {
        self.test = Some((imports.to_string(), start.to_string()));
        self
    }

    /// Adds the properties and rules of Raft, which [`Raft`] lists. Traces then show terms, votes and logs.
    #[must_use]
    pub fn raft(mut self) -> Self
    where
        N: Raft,
    {
        for actor in &mut self.model.actors {
            actor.raft = Some(N::raft);
            actor.term = N::term;
        }
        self.newer_term = N::newer_term;
        self
    }
}

impl<N: Node> System for Nodes<N> {
    type Actor = Replay<N>;
    type Config = ();
    type History = ();

    fn model(&self) -> &ActorModel<Replay<N>> {
        &self.model
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties: Vec<Property<Self>> = Vec::new();
        for (expectation, name, condition) in &self.properties {
            let condition = *condition;
            let of_states = move |states: &[&NodeState<N>]| {
                let views: Vec<_> = states.iter().map(|state| &state.view).collect();
                condition(&views)
            };
            properties.push(Property {
                expectation: expectation.clone(),
                name,
                reads: Reads::All(Box::new(of_states)),
            });
        }

        if self.is_raft() {
            properties.extend(raft_properties::all::<N>(self.model.actors.len()));
        }
        if self.checks_reads() {
            properties.push(raft_properties::read_witness());
        }

        // If nodes may restart, some restart must change a node. Otherwise the verdict is vacuous.
        if let Some(actor) = self.model.actors.first()
            && actor.restarts
        {
            let actor = actor.clone();
            properties.push(Property {
                expectation: Expectation::Sometimes,
                name: RESTART,
                reads: Reads::One(Box::new(move |id, state| actor.restart_matters(id, state))),
            });
        }

        for revise in &self.revisions {
            revise(&mut properties);
        }
        self.without_skipped(properties)
    }

    fn preconditions(&self) -> Vec<Property<Self>> {
        if self.is_raft() {
            self.without_skipped(raft_properties::preconditions())
        } else {
            Vec::new()
        }
    }

    fn has_boundary(&self) -> bool {
        false
    }

    fn remembers_last_message(&self) -> bool {
        false
    }

    fn budgets(&self) -> Vec<u32> {
        let limits = self
            .model
            .actors
            .first()
            .map_or(&[][..], |actor| &actor.limits);
        let mut budgets = vec![self.restarts];
        budgets.extend(limits.iter().map(|(max, _)| *max));

        // The last counter is no budget: it holds the floor of a read that begins now.
        if self.checks_reads() {
            budgets.push(0);
        }
        budgets
    }

    fn cause(&self, action: &Action<Self>) -> Option<usize> {
        match action {
            // The causes of reads follow all others. There is one for each pair of a budget and a floor.
            ActorModelAction::Timeout(_, event @ Event::Read { floor, .. }) => {
                let budget = self.budget_of(event).unwrap_or(UNLIMITED_READS);
                Some(self.floor_counter() + budget * FLOORS + *floor as usize)
            }
            ActorModelAction::Timeout(_, event) => self.budget_of(event),
            _ => None,
        }
    }

    fn spend(&self, budgets: &[u32], cause: usize, spent: &mut [u32]) -> bool {
        let floor_counter = self.floor_counter();
        let budget = match cause.checked_sub(floor_counter) {
            None => cause,
            Some(read) if read % FLOORS != spent[floor_counter] as usize => return false,
            Some(read) if read / FLOORS == UNLIMITED_READS => return true,
            Some(read) => read / FLOORS,
        };

        let is_allowed = spent[budget] < budgets[budget];
        spent[budget] += u32::from(is_allowed);
        is_allowed
    }

    fn observation(&self, before: &State<Self>, after: &State<Self>) -> Option<u32> {
        if !self.checks_reads() {
            return None;
        }
        let index = reads::last_command(&after.record);
        if index > u64::from(reads::FLOOR_MAX) {
            self.has_late_command.store(true, Relaxed);
        }
        (index > reads::last_command(&before.record)).then(|| reads::floor(index))
    }

    fn record_observation(&self, floor: u32, spent: &mut [u32]) {
        let counter = &mut spent[self.floor_counter()];
        *counter = floor.max(*counter);
    }

    fn is_fault(&self, action: &Action<Self>) -> bool {
        matches!(
            action,
            ActorModelAction::Drop(_) | ActorModelAction::Timeout(_, Event::Restart)
        )
    }

    fn kinds(&self) -> &'static [&'static str] {
        &["deliver", "lose", "input", "restart"]
    }

    fn kind(&self, action: &Action<Self>) -> usize {
        match action {
            ActorModelAction::Deliver { .. } => 0,
            ActorModelAction::Drop(_) => 1,
            ActorModelAction::Timeout(_, Event::Restart) => 3,
            _ => 2,
        }
    }

    fn is_dead(&self, _: Id, state: &State<Self>, sender: Id, message: &Msg<Self>) -> bool {
        self.drops_dead
            && (N::is_dead(&state.view, number(sender), &message.value)
                || self.is_too_old(state, message))
    }

    fn ignores_all(
        &self,
        receiver: Id,
        state: &State<Self>,
        messages: &[&Envelope<Msg<Self>>],
    ) -> bool {
        self.ignores_declared_dead(receiver, state, messages)
    }

    fn corrects_dead(
        &self,
        states: &[(Id, &State<Self>)],
        messages: &[&Envelope<Msg<Self>>],
    ) -> bool {
        self.drops_dead && self.correct_lifetimes(states, messages)
    }

    fn needs_another_search(&self) -> bool {
        self.is_raft() && self.actor().reads.has_missed_input()
    }

    fn terms(&self) -> Option<&dyn Terms<Replay<N>>> {
        // Term order needs `Raft::newer_term`, which is tried with an arbitrary term to see whether it is implemented.
        // It also rules out reads and conditions of the user: they may compare nodes in different terms, which term order never
        // shows together.
        let compares_terms = !self.properties.is_empty() || self.checks_reads();
        let allows_term_order = !compares_terms && (self.newer_term)(1).is_some();
        allows_term_order.then_some(self)
    }

    fn removes_dead(&self) -> bool {
        true
    }

    fn symmetries(&self) -> Vec<Permutation> {
        self.symmetries.clone()
    }

    fn permute_state(&self, node: Id, state: &State<Self>, by: &Permutation) -> State<Self> {
        self.model.actors[usize::from(node)].renamed_state(node, state, by)
    }

    fn permute_message(&self, message: &Msg<Self>, by: &Permutation) -> Msg<Self> {
        actor::renamed_message::<N>(message, by)
    }

    fn permute_timer(&self, timer: &Timer<Self>, by: &Permutation) -> Timer<Self> {
        actor::renamed_event::<N>(timer, by)
    }

    fn assumptions(&self) -> Vec<Assumption> {
        let executions = self.audit_executions;
        let mut assumptions = vec![Assumption::Views { executions }];
        if self.has_late_command.load(Relaxed) {
            let through = reads::FLOOR_MAX;
            assumptions.push(Assumption::EarlyCommands { through });
        }
        assumptions
    }

    fn guide(&self, seed: u64) -> Option<Box<dyn Guide<Self> + '_>> {
        if !self.is_raft() || !self.properties().iter().all(execution::can_judge) {
            return None;
        }
        Some(Box::new(Guided {
            walks: Walks::new(self, seed),
            shortest: BTreeMap::new(),
        }))
    }

    fn precise_name(&self, violation: &Discovery<Self>) -> Option<&'static str> {
        if violation.property != rules::RULES {
            return None;
        }

        let mut execution = Execution::start(self);
        for step in violation.path.iter().filter_map(Step::of) {
            execution.take(&step).ok()?;
        }
        let mut servers = execution.servers.iter();
        servers.find_map(|server| server.state.broken.first().copied())
    }

    fn audit(&self) -> Result<(), Error> {
        self.audit_until(self.audit_executions, audit::PANICS_MAX)?;
        if self.is_raft() {
            self.actor().reads.adopt();
        }
        Ok(())
    }

    fn regression_test(&self, violation: &Discovery<Self>) -> Option<String> {
        // A violation in the initial state gets no test: without steps, the test could never fail.
        let (imports, start) = self.test.as_ref().filter(|_| !violation.path.is_empty())?;
        Some(regression::write(self, violation, imports, start))
    }

    fn name(&self, actor: Id) -> String {
        format!("n{}", number(actor))
    }

    fn describe(&self, action: &Action<Self>) -> (Kind, String) {
        match action {
            ActorModelAction::Timeout(id, Event::Restart) => (
                Kind::Crash,
                format!("{} crashes and restarts", self.name(*id)),
            ),
            ActorModelAction::Timeout(id, Event::Input(input) | Event::Read { input, .. }) => {
                (Kind::Client, format!("{}: {input:?}", self.name(*id)))
            }
            _ => show::describe(self, action),
        }
    }

    fn show(&self, state: &State<Self>) -> ServerState {
        match &state.raft {
            Some(raft) => ServerState {
                executed: state.answered_reads().map(reads::describe).collect(),
                ..raft.show()
            },
            None => show::fields(&state.view),
        }
    }
}

impl<N: Node> Nodes<N> {
    fn is_raft(&self) -> bool {
        self.model.actors.iter().any(|actor| actor.raft.is_some())
    }

    /// Returns the actor that runs the nodes, which is the same for all. The cluster must have a node.
    fn actor(&self) -> &Replay<N> {
        &self.model.actors[0]
    }

    fn checks_reads(&self) -> bool {
        self.model.actors.iter().any(Replay::checks_reads)
    }

    /// Returns the index of the counter after all budgets, which holds the floor of reads.
    fn floor_counter(&self) -> usize {
        self.actor().limits.len() + 1
    }

    fn without_skipped(&self, mut properties: Vec<Property<Self>>) -> Vec<Property<Self>> {
        if let Some(actor) = self.model.actors.first() {
            properties.retain(|property| !actor.skipped.contains(&property.name));
        }
        properties
    }

    /// Returns the index in [`System::budgets`] of the limit for this event. Budget 0 is for restarts, and the limits
    /// on inputs follow it.
    fn budget_of(&self, event: &actor::EventOf<N>) -> Option<usize> {
        match event {
            Event::Deliver { .. } => None,
            Event::Restart => Some(0),
            Event::Input(input) | Event::Read { input, .. } => {
                self.actor().limit_of(input).map(|index| index + 1)
            }
        }
    }
}
