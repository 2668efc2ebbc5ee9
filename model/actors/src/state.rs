//! The whole world as a stateright model: servers, network and budgets.
//!
//! [`RaftModel`] wraps stateright's [`ActorModel`]. Each thing that the wrapper adds avoids a trap of that checker:
//!
//! - Budgets are enforced when actions are listed. A boundary would instead drop states without checking them.
//! - The last delivered message is not part of the state.
//! - Messages that can never have an effect again are removed (see `dead.rs`).
//! - The hash covers everything that equality compares.
//! - The first violation is reported, not the last one.

use std::collections::VecDeque;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, PoisonError};

use raftlab_core::{Index, Message, ServerId};
use stateright::actor::{
    ActorModel, ActorModelAction, ActorModelState, Envelope, Id, LossyNetwork, Network,
};
use stateright::{Expectation, Model, Property as Expected};

use crate::adapter::{FAULT, ServerActor, StepOutput, actor_id, server_id};
use crate::allowed::Allowed;
use crate::bounds::{Bounds, Disk, NetworkKind};
use crate::budgets::{self, UnreachedBound};
use crate::dead::Kept;
use crate::event::{Action, Event, Label, Sent};
use crate::kind::Kind;
use crate::meters::{Counters, MessageKinds};
use crate::occasion::Occasion;
use crate::property::{COMPACTION, Check, MEMBERSHIP, PROPERTIES, Property, SESSIONS, Tolerates};
use crate::server::Server;
use crate::stable;
use crate::symmetry::Renaming;
use crate::weakening::Weakening;
use crate::witness::Witness;

/// Maximum number of situations that a search can look for.
pub const WATCHED_MAX: usize = 28;

/// The world to search, and what to look for.
#[derive(Clone, Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "these are independent settings"
)]
pub struct Setup {
    /// Limits of the search: servers, terms, crashes and so on.
    pub bounds: Bounds,
    /// Deliberate defect of all servers. `None` if they are correct.
    pub weakening: Option<Weakening>,
    /// The only properties to check. If this is empty, all safety properties that apply to the bounds are checked.
    pub focus: Vec<&'static Property>,
    /// Properties to check in addition, unless there is a focus: those of [`LIVENESS`](crate::LIVENESS), or your own.
    pub added: Vec<&'static Property>,
    /// What may be broken or missed without ending the search.
    pub allowed: Allowed,
    /// Situations that the search must reach to be meaningful, such as a truncated entry.
    pub witnesses: Vec<&'static Witness>,
    /// Further situations to look for. The search need not reach them.
    pub situations: Vec<&'static Witness>,
    /// True to use no reduction at all. The servers then reach the same states, but the search visits many more.
    pub unreduced: bool,
    /// Whether to remove the messages that a correct core would ignore from now on, where that is sound.
    ///
    /// Only the engine tests that the real core ignores them. Turn this off wherever else the core may be wrong.
    pub remove_dead: bool,
    /// Messages that are not removed, because the core has turned out to react to them.
    pub kept: Kept,
    /// Whether to end the search at the first violation and report only that one.
    ///
    /// stateright keeps the last violation it finds. With this flag it reports the first, and the state count says
    /// how many states it took to find it. But the model then takes no step until its [`Counters`] are resumed, not
    /// even to rebuild the path of a discovery.
    pub first_only: bool,
    /// True to list only actions that change the state, for stateright's random walks, which pick actions blindly.
    pub only_changes: bool,
    /// True if an event that its server ignores is a step, too. It then uses up its message, or its part of a bound.
    pub idle_steps: bool,
    /// States in which the servers start, for example those at the end of a recorded run. A server that is not listed
    /// starts with an empty disk. The highest term in `bounds` must exceed the terms of these servers, or they start no
    /// election.
    pub start: Arc<[Server]>,
    /// A state of this same world from which to go on, with its messages and with what it has left of the bounds. The
    /// world must have no clocks.
    pub position: Option<State>,
}

/// The stateright model of a [`Setup`].
#[derive(Clone)]
pub struct RaftModel {
    inner: ActorModel<ServerActor>,
    setup: Arc<Setup>,
    /// Maximum of each counter in `State::spent`, such as the number of crashes.
    limits: Arc<[u32]>,
    /// Properties to check.
    judged: Arc<[&'static Property]>,
    /// True if dead messages are removed from the network.
    removes_dead: bool,
    counters: Arc<Counters>,
    /// Messages that a search must keep: those of the setup, and the dropped ones that had an effect in their test.
    must_keep: Arc<Mutex<Kept>>,
}

/// A state of the whole cluster: servers, network, and what is left of the bounds.
#[derive(Clone)]
pub struct State {
    inner: ActorModelState<ServerActor>,
    /// Counters of the limited events so far, such as crashes and proposals (see `budgets.rs`).
    spent: Box<[u32]>,
    /// Number of steps on the path by which the search reached this state. Not part of the state.
    depth: u32,
}

impl Setup {
    /// Returns the setup that checks all properties, without weakening.
    pub fn new(bounds: Bounds) -> Setup {
        Setup {
            bounds,
            unreduced: false,
            remove_dead: true,
            kept: Kept::default(),
            weakening: None,
            focus: Vec::new(),
            added: Vec::new(),
            allowed: Allowed::default(),
            witnesses: Vec::new(),
            situations: Vec::new(),
            first_only: false,
            only_changes: false,
            idle_steps: false,
            start: Arc::default(),
            position: None,
        }
    }

    /// Gives all servers the defect `weakening` (a disabled rule or a host bug), and checks only the property `focus`.
    #[must_use]
    pub fn weakened(self, weakening: Weakening, focus: &'static Property) -> Setup {
        Setup {
            weakening: Some(weakening),
            focus: vec![focus],
            ..self
        }
    }

    /// Checks this `property`, too. It is never freed.
    #[must_use]
    pub fn checking(mut self, property: Property) -> Setup {
        self.added.push(Box::leak(Box::new(property)));
        self
    }

    /// Makes the search also look for its highest term, for the witnesses of its properties, for the evidence of its
    /// features, and for the [main situations](Bounds::situations) of its world.
    #[must_use]
    pub fn with_situations(self) -> Setup {
        let possible = self.bounds.situations();
        let main = self.bounds.main_situations().map(|(witness, _)| witness);
        let is_among = |all: &[&Witness], witness: &Witness| {
            all.iter().any(|other| other.name == witness.name)
        };

        let wanted = self
            .judged()
            .filter_map(|property| property.witness)
            .chain(self.situations.iter().copied())
            .chain(self.bounds.allowed_features().witnesses())
            .chain(possible.iter().copied());
        let mut situations = vec![self.bounds.last_term()];
        for witness in wanted {
            let is_impossible = is_among(&main, witness) && !is_among(&possible, witness);
            if !is_impossible && !is_among(&situations, witness) && !self.requires(witness.name) {
                situations.push(witness);
            }
        }

        // A world with nearly all features has too many. The least important ones then count as not reached.
        situations.truncate(WATCHED_MAX - self.witnesses.len());
        Setup { situations, ..self }
    }

    /// Returns whether the search must reach the situation with this name.
    pub fn requires(&self, name: &str) -> bool {
        self.witnesses.iter().any(|witness| witness.name == name)
    }

    /// Returns all situations to look for: the witnesses, and then the others.
    pub fn watched(&self) -> impl Iterator<Item = &'static Witness> {
        self.witnesses.iter().chain(&self.situations).copied()
    }

    /// Returns the reductions that all properties tolerate, and that a search may therefore use.
    pub fn tolerated(&self) -> Tolerates {
        if self.unreduced {
            return Tolerates::NONE;
        }
        let of_properties = self.judged().map(|property| property.tolerates);
        of_properties.fold(Tolerates::ALL, Tolerates::and)
    }

    /// Returns whether a follower's event may have to wait for its disk. That reduction can add a step to an execution: the
    /// one in which the write finishes.
    pub fn delays_events(&self) -> bool {
        self.bounds.disk == Disk::Buffered && self.tolerated().skipped_inputs
    }

    /// Returns whether dead messages are removed from the network.
    pub fn removes_dead(&self) -> bool {
        // Dead messages change no server, so only a property that reads inputs could miss them.
        let needs_every_input = self.judged().any(|property| {
            matches!(property.check, Check::Core(_)) && !property.tolerates.skipped_inputs
        });
        // In a queue, a dead message blocks later ones until it is delivered or lost, so it must stay.
        let has_queues = self.bounds.network == NetworkKind::Ordered;
        // A leader starts with fresh progress for a server that returns, so its old replies can take effect again.
        let can_revive = self.bounds.returning_servers;

        self.remove_dead && !(self.unreduced || needs_every_input || has_queues || can_revive)
    }

    /// Returns whether `message`, on its way from `from` to `server`, is dead and not kept.
    pub fn drops(&self, server: &Server, from: ServerId, message: &Message) -> bool {
        crate::is_dead(server, from, message) && !self.kept.contains(server, message)
    }

    /// Returns the properties to check.
    pub fn judged(&self) -> impl Iterator<Item = &'static Property> {
        // A focus replaces all other properties. Those of a feature are checked only if the bounds allow that feature.
        let checks_all = self.focus.is_empty();
        let has_changes = checks_all && self.bounds.max_config_changes > 0;
        let has_compactions = checks_all && self.bounds.max_compactions > 0;
        let has_resends = checks_all && self.bounds.max_resends > 0;

        self.focus
            .iter()
            .copied()
            .chain(PROPERTIES.iter().filter(move |_| checks_all))
            .chain(self.added.iter().copied().filter(move |_| checks_all))
            .chain(MEMBERSHIP.iter().filter(move |_| has_changes))
            .chain(COMPACTION.iter().filter(move |_| has_compactions))
            .chain(SESSIONS.iter().filter(move |_| has_resends))
    }

    /// Returns whether the search is for a condition that [needs the history](crate::Condition::needs_history).
    pub fn needs_history(&self) -> bool {
        self.focus.iter().any(|property| matches!(property.check, Check::Never(condition) if condition.needs_history()))
    }

    /// Returns whether the servers are in the middle of a run. They are then not interchangeable.
    pub fn is_under_way(&self) -> bool {
        !self.start.is_empty() || self.position.is_some()
    }

    /// Returns the steps that lead from empty servers to the initial state, if that has a stable leader.
    pub fn steps_to_stable_leader(&self) -> Vec<stable::Step> {
        if !self.bounds.has_stable_leader {
            return Vec::new();
        }
        let actors: Vec<_> = self.bounds.ids().map(|id| self.actor(id)).collect();
        stable::election(&actors).0
    }

    /// Returns the actors of all servers, each in its initial state.
    fn actors(&self) -> Vec<ServerActor> {
        let actors: Vec<_> = self.bounds.ids().map(|id| self.actor(id)).collect();
        let servers = match &self.position {
            Some(state) => state.servers().into_iter().cloned().collect(),
            None if self.bounds.has_stable_leader => stable::election(&actors).1,
            None => return actors,
        };

        let pairs = actors.into_iter().zip(servers);
        pairs
            .map(|(actor, server)| actor.resuming(server))
            .collect()
    }

    /// Returns the actor of the server `id`.
    fn actor(&self, id: ServerId) -> ServerActor {
        let actor = ServerActor::new(id, self);
        let Some(server) = self.start.iter().find(|server| server.raft().id() == id) else {
            return actor;
        };
        let last_indexes = self
            .start
            .iter()
            .map(|server| server.raft().log().last().index);
        actor.starting_as(server.clone(), last_indexes.max().unwrap_or(Index(0)))
    }
}

impl RaftModel {
    /// Creates the model of `setup`, with all counters at zero.
    pub fn new(setup: Setup) -> RaftModel {
        let mut limits = budgets::limits(&setup.bounds);
        let mut network = match setup.bounds.network {
            NetworkKind::Set => Network::new_unordered_duplicating([]),
            NetworkKind::Bag => Network::new_unordered_nonduplicating([]),
            NetworkKind::Ordered => Network::new_ordered([]),
        };

        // A model that continues from a state inherits its messages in flight, and only the unspent part of each
        // budget.
        if let Some(state) = &setup.position {
            budgets::deduct(&mut limits, &state.spent);
            network = state.inner.network.clone();
        }

        // Only an ordered network needs an action that loses a message, because an undelivered message would block the
        // rest of its queue. In an unordered network, a lost message is simply one that is never delivered.
        let lossy = if setup.bounds.network == NetworkKind::Ordered {
            LossyNetwork::Yes
        } else {
            LossyNetwork::No
        };
        let inner = ActorModel::new((), ())
            .actors(setup.actors())
            .init_network(network)
            .lossy_network(lossy);

        let judged: Arc<[_]> = setup.judged().collect();
        let counters = Counters::new(judged.len(), setup.watched().count(), limits.len());
        RaftModel {
            inner,
            judged,
            removes_dead: setup.removes_dead(),
            counters: Arc::new(counters),
            limits: limits.into(),
            must_keep: Arc::new(Mutex::new(setup.kept.clone())),
            setup: setup.into(),
        }
    }

    /// Returns how often each kind of action may still happen after `state`. Kinds that the bounds do not count, or never
    /// allow, are left out.
    pub fn remaining(&self, state: &State) -> Vec<(Kind, u32)> {
        budgets::remaining(&self.limits, &state.spent)
    }

    /// Returns the kinds of message that have arrived in any execution so far.
    pub fn delivered(&self) -> MessageKinds {
        let actors = self.inner.actors.iter();
        actors.flat_map(ServerActor::delivered).collect()
    }

    /// Returns the counted bounds, such as that on crashes, which no execution has reached so far.
    pub fn unreached_bounds(&self) -> Vec<UnreachedBound> {
        budgets::unreached(&self.limits, &self.counters.most_spent())
    }

    /// Returns the name of each watched situation, with the lowest depth at which stateright has seen it.
    pub fn seen(&self) -> Vec<(&'static str, Option<usize>)> {
        let depth = |index| self.counters.seen_at(index).map(|depth| depth as usize);
        let watched = self.setup.watched().enumerate();
        watched
            .map(|(index, witness)| (witness.name, depth(index)))
            .collect()
    }

    /// Returns the messages that a search must keep. After a search by the engine, these are more than
    /// [`Setup::kept`] if it has dropped a message that has an effect.
    pub fn must_keep(&self) -> Kept {
        self.must_keep
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Records that `message` was dropped, but has an effect on `server`.
    pub fn keep(&self, server: &Server, message: &Message) {
        let mut must_keep = self
            .must_keep
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        must_keep.extend(&self.setup.kept, server, message);
    }

    /// Returns the setup of this model.
    pub fn setup(&self) -> &Setup {
        &self.setup
    }

    /// Returns the model that this one wraps, which knows no bounds.
    pub fn actor_model(&self) -> &ActorModel<ServerActor> {
        &self.inner
    }

    /// Returns the maximum of each [counter of the bounds](budgets).
    pub fn limits(&self) -> &[u32] {
        &self.limits
    }

    /// Returns the counters of the search.
    pub fn counters(&self) -> &Arc<Counters> {
        &self.counters
    }

    /// Returns the only initial state.
    ///
    /// # Panics
    ///
    /// Never, because an actor model always has an initial state.
    pub fn initial(&self) -> State {
        let inner = self
            .inner
            .init_states()
            .pop()
            .expect("an actor model has one initial state");
        State {
            inner,
            spent: vec![0; self.limits.len()].into(),
            depth: 0,
        }
    }

    /// Returns the same world without its disabled rule or host bug, and without checks of single steps.
    #[must_use]
    pub fn intact(&self) -> RaftModel {
        RaftModel::new(Setup {
            weakening: None,
            focus: vec![&crate::main_properties::ELECTION_SAFETY],
            ..self.setup().clone()
        })
    }

    /// Returns a state of another model with the same bounds, in which the servers now follow this model's rules.
    pub fn adopt(&self, state: &State) -> State {
        let disabled = match self.setup.weakening {
            Some(Weakening::Rule(rule)) => Some(rule),
            Some(Weakening::HostBug(_)) | None => None,
        };
        let mut state = state.clone();
        for server in &mut state.inner.actor_states {
            Arc::make_mut(server)
                .driver
                .raft_mut()
                .set_disabled(disabled);
        }
        state
    }

    /// Returns the actions that change the state, each with the state that it leads to.
    pub fn successors(&self, state: &State) -> Vec<(Action, State)> {
        let mut actions = Vec::new();
        self.actions(state, &mut actions);

        let mut successors = Vec::new();
        for action in actions {
            if let Some(next) = self.next(state, action.clone())
                && next != *state
            {
                successors.push((action, next));
            }
        }
        successors
    }

    /// Returns the state after `action`, without updating the counters. `None` if stateright ignores the action because
    /// it has no effect, unless the setup has idle steps.
    pub fn next(&self, state: &State, action: Action) -> Option<State> {
        let mut spent = state.spent.clone();
        self.spends(&action, &mut spent);
        let idle = self.setup.idle_steps.then(|| action.clone());
        let mut inner = match self.inner.next_state(&state.inner, action) {
            Some(inner) => inner,
            None => self.after_idle_step(state, idle?)?,
        };

        // Record the last command that this step has applied, because every later read must reflect it.
        for (before, after) in state.inner.actor_states.iter().zip(&inner.actor_states) {
            if !Arc::ptr_eq(before, after)
                && let Some(index) = self.acknowledges(before, after)
            {
                budgets::record(index, &mut spent);
            }
        }

        // Forget what would only make equal states differ: the last delivered message, and the dead ones.
        if let Network::UnorderedDuplicating(_, last) = &mut inner.network {
            *last = None;
        }
        if self.removes_dead {
            remove_dead(&self.setup, &mut inner);
        }

        Some(State {
            inner,
            spent,
            depth: state.depth + 1,
        })
    }

    /// Returns the actors and the network after an `action` that its server has ignored.
    fn after_idle_step(
        &self,
        state: &State,
        action: Action,
    ) -> Option<ActorModelState<ServerActor>> {
        match action {
            // Such a delivery has the effect of a loss, unless the network can duplicate the message.
            ActorModelAction::Deliver { src, dst, msg }
                if self.setup.bounds.network != NetworkKind::Set =>
            {
                let loss = ActorModelAction::Drop(Envelope { src, dst, msg });
                self.inner.next_state(&state.inner, loss)
            }
            _ => Some(state.inner.clone()),
        }
    }

    /// Returns the messages and disk writes that `action` causes at its server.
    pub fn explain(&self, state: &State, action: &Action) -> StepOutput {
        let Some((id, event)) = at(action) else {
            return StepOutput::default();
        };
        let index = usize::from(actor_id(id));
        let (_, output) = self.inner.actors[index].react(&state.inner.actor_states[index], &event);
        output
    }

    /// Returns whether stateright takes `action` as a step, although its server neither changes nor sends anything. It does
    /// so with a fault, and with the first message of a queue.
    fn is_idle_step(&self, state: &State, action: &Action) -> bool {
        let is_always_step = match action {
            ActorModelAction::Deliver { .. } => self.setup.bounds.network == NetworkKind::Ordered,
            _ => matches!(action, ActorModelAction::SelectRandom { .. }),
        };
        let Some((id, event)) = is_always_step.then(|| at(action)).flatten() else {
            return false;
        };
        let actor = &self.inner.actors[usize::from(actor_id(id))];
        let (after, output) = actor.react(state.server(id), &event);
        after == *state.server(id) && output.sent.is_empty()
    }

    /// Returns whether `action` stays within the bounds, such as the maximum number of crashes.
    fn affords(&self, state: &State, action: &Action) -> bool {
        self.spends(action, &mut state.spent.clone())
    }

    /// Counts `action` in `spent` if the bounds allow it. Returns whether they do.
    fn spends(&self, action: &Action, spent: &mut [u32]) -> bool {
        let bounds = &self.setup.bounds;
        match budgets::cause(bounds, action) {
            Some(cause) => budgets::spend(&self.limits, bounds.max_skew, cause, spent),
            None => true,
        }
    }

    /// Returns the index of the last acknowledged command, if a server's step from `before` to `after` has raised it.
    pub fn acknowledges(&self, before: &Server, after: &Server) -> Option<u32> {
        budgets::acknowledged(&self.setup.bounds, before, after)
    }

    /// Checks the judged property with this index. Returns false if stateright should report `state` as a violation.
    #[inline(never)]
    fn check(&self, index: usize, state: &State) -> bool {
        if self.judged[index].passes(&state.servers(), &self.setup.allowed) {
            // stateright's simulation starts new random walks until it discovers something. To stop it, report a
            // discovery. The counters still show that no property was violated.
            let is_random_walk = self.setup.only_changes && self.setup.first_only;
            return !(is_random_walk && self.counters.is_stopped());
        }

        let is_first = self.counters.note_violation(index, state.depth);
        if !self.setup.first_only {
            return false;
        }

        // stateright keeps the last violation that it is told of, so hide all but the first.
        self.counters.stop();
        !is_first
    }
}

impl Model for RaftModel {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![self.initial()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        // End a stopped search by offering no more actions. The counters record that it is incomplete.
        if self.counters.is_stopped() {
            return;
        }

        self.counters.note_expanded();
        self.inner.actions(&state.inner, actions);
        actions.retain(|action| self.affords(state, action));
        if self.setup.only_changes {
            actions.retain(|action| {
                self.next(state, action.clone())
                    .is_some_and(|next| next != *state)
            });
        }

        for action in actions.iter() {
            self.counters.note_enabled(state.occasion(action));
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let occasion = state.occasion(&action);
        let is_idle = self.is_idle_step(state, &action);
        let next = self.next(state, action)?;
        self.counters.note_taken(occasion, next.depth);
        if is_idle {
            self.counters.note_idle(occasion);
        }
        self.counters.note_spent(&next.spent);

        let before = &state.inner.actor_states;
        let after = &next.inner.actor_states;
        for (index, witness) in self.setup.watched().enumerate() {
            if !self.counters.is_seen(index) && witness.is_seen_in(before, after) {
                self.counters.note_seen(index, next.depth);
            }
        }
        Some(next)
    }

    fn format_action(&self, action: &Action) -> String {
        label(action)
    }

    fn properties(&self) -> Vec<Expected<Self>> {
        let functions = check_functions();
        assert!(
            self.judged.len() <= functions.len(),
            "there are more properties than functions"
        );

        let always = |(property, condition): (&&Property, _)| Expected {
            expectation: Expectation::Always,
            name: property.name,
            condition,
        };
        self.judged.iter().zip(functions).map(always).collect()
    }
}

/// Returns one function pointer per property, as stateright requires. A function pointer cannot capture the property,
/// so its position is a constant of the function. The functions after the last property are never called.
fn check_functions() -> [fn(&RaftModel, &State) -> bool; 64] {
    macro_rules! checks {
        ($($index:literal)*) => { [$(|model, state| model.check($index, state)),*] };
    }
    checks!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31
        32 33 34 35 36 37 38 39 40 41 42 43 44 45 46 47 48 49 50 51 52 53 54 55 56 57 58 59 60 61 62 63)
}

impl State {
    /// Returns the server called `id`.
    ///
    /// # Panics
    ///
    /// Panics if the world has no such server.
    pub fn server(&self, id: ServerId) -> &Server {
        &self.inner.actor_states[usize::from(actor_id(id))]
    }

    /// Returns the servers, starting with `n1`.
    pub fn servers(&self) -> Vec<&Server> {
        self.inner
            .actor_states
            .iter()
            .map(|server| &**server)
            .collect()
    }

    /// Returns the [position](Occasion::position) of the occasion of an `action` in this state.
    fn occasion(&self, action: &Action) -> usize {
        let actor = match action {
            ActorModelAction::Deliver { dst: actor, .. }
            | ActorModelAction::Timeout(actor, _)
            | ActorModelAction::SelectRandom { actor, .. } => Some(usize::from(*actor)),
            _ => None,
        };
        Occasion::position(actor.map(|actor| &*self.inner.actor_states[actor]), action)
    }

    /// Returns the messages that can still arrive, sorted. Queued messages stay in their order.
    pub fn messages(&self) -> Vec<Envelope<&Message>> {
        // stateright's `iter_all` repeats the first message of a queue forever, and adds a copy to equal messages.
        if let Network::Ordered(queues) = &self.inner.network {
            return queues
                .iter()
                .flat_map(|((src, dst), queue)| envelopes(*src, *dst, queue))
                .collect();
        }
        let mut all: Vec<_> = self.inner.network.iter_deliverable().collect();
        if let Network::UnorderedNonDuplicating(counts) = &self.inner.network {
            for (Envelope { src, dst, msg }, count) in counts {
                let (src, dst) = (*src, *dst);
                all.extend((1..*count).map(|_| Envelope { src, dst, msg }));
            }
        }
        all.sort_unstable();
        all
    }

    /// Returns the network, for a replay that keeps some of its messages elsewhere.
    pub fn network_mut(&mut self) -> &mut Network<Message> {
        &mut self.inner.network
    }

    /// Returns the same world with its servers renamed. Used to test symmetry reduction, which itself renames only
    /// parts of a state.
    #[must_use]
    pub fn renamed(&self, renaming: &Renaming) -> State {
        let State {
            inner,
            spent,
            depth,
        } = self;

        let servers = inner
            .actor_states
            .iter()
            .map(|server| Arc::new(renaming.server(server)));
        let timers = inner
            .timers_set
            .iter()
            .map(|timers| renaming.timers(timers));
        let inner = ActorModelState {
            actor_states: renaming.permuted(servers),
            network: renaming.network(&inner.network),
            timers_set: renaming.permuted(timers),
            random_choices: renaming.permuted(inner.random_choices.iter().cloned()),
            crashed: renaming.permuted(inner.crashed.iter().copied()),
            history: (),
            actor_storages: renaming.permuted(inner.actor_storages.iter().copied()),
        };

        let new_position = |position| usize::from(renaming.actor(Id::from(position)));
        State {
            inner,
            spent: budgets::permuted(spent, new_position).into(),
            depth: *depth,
        }
    }

    /// Returns the number of steps on the path by which the search reached this state.
    pub fn depth(&self) -> u32 {
        self.depth
    }
}

/// Returns the server at which an action happens, and the event. `None` if the action concerns only the network.
pub fn at(action: &Action) -> Option<(ServerId, Event)> {
    match action {
        ActorModelAction::Deliver { src, dst, msg } => Some((
            server_id(*dst),
            Event::Deliver {
                from: server_id(*src),
                message: msg.clone(),
            },
        )),
        ActorModelAction::Timeout(id, tick) => Some((server_id(*id), Event::Tick(*tick))),
        ActorModelAction::SelectRandom { actor, random, .. } => {
            Some((server_id(*actor), Event::Fault(*random)))
        }
        ActorModelAction::Drop(_) | ActorModelAction::Crash(_) | ActorModelAction::Recover(_) => {
            None
        }
    }
}

/// Returns the action in which an `event` happens at a `server`. This is the inverse of [`at`].
pub fn action(server: ServerId, event: &Event) -> Action {
    let actor = actor_id(server);
    match event {
        Event::Deliver { from, message } => ActorModelAction::Deliver {
            src: actor_id(*from),
            dst: actor,
            msg: message.clone(),
        },
        Event::Tick(tick) => ActorModelAction::Timeout(actor, *tick),
        Event::Fault(fault) => ActorModelAction::SelectRandom {
            actor,
            key: FAULT.into(),
            random: *fault,
        },
    }
}

/// Returns the line that traces, tables and the Explorer print for an action.
pub fn label(action: &Action) -> String {
    if let Some((id, event)) = at(action) {
        return Label(id, &event).to_string();
    }
    if let ActorModelAction::Drop(Envelope { src, dst, msg }) = action {
        let lost = Sent {
            from: server_id(*src),
            to: server_id(*dst),
            message: msg,
        };
        return format!("lose {lost}");
    }
    format!("{action:?}")
}

/// Returns the messages of one queue, in order.
fn envelopes(src: Id, dst: Id, queue: &VecDeque<Message>) -> Vec<Envelope<&Message>> {
    queue.iter().map(|msg| Envelope { src, dst, msg }).collect()
}

/// Removes messages that can never have an effect again.
fn remove_dead(setup: &Setup, state: &mut ActorModelState<ServerActor>) {
    let servers = &state.actor_states;
    let alive = |envelope: &Envelope<Message>| {
        let receiver = &servers[usize::from(envelope.dst)];
        !setup.drops(receiver, server_id(envelope.src), &envelope.msg)
    };
    match &mut state.network {
        Network::UnorderedDuplicating(set, _) => set.retain(alive),
        Network::UnorderedNonDuplicating(bag) => bag.retain(|envelope, _| alive(envelope)),
        Network::Ordered(_) => {}
    }
}

impl PartialEq for State {
    fn eq(&self, other: &State) -> bool {
        self.spent == other.spent
            && self.inner.actor_states == other.inner.actor_states
            && self.inner.network == other.inner.network
    }
}

impl Eq for State {}

/// Covers everything that equality compares. Armed timers follow from the servers, and stateright's own storage and
/// crashes are not used.
impl Hash for State {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.spent.hash(state);
        self.inner.actor_states.hash(state);
        match &self.inner.network {
            Network::UnorderedDuplicating(set, _) => {
                unordered(set.iter().map(|envelope| (envelope, 1))).hash(state);
            }
            Network::UnorderedNonDuplicating(bag) => {
                unordered(bag.iter().map(|(envelope, count)| (envelope, *count))).hash(state);
            }
            Network::Ordered(queues) => queues.hash(state),
        }
    }
}

/// Returns a digest of a multiset that does not depend on its order: the number of items, and the sum of their
/// hashes.
fn unordered<T: Hash>(items: impl Iterator<Item = (T, usize)>) -> (u64, u64) {
    let mut count = 0;
    let mut sum = 0_u64;
    for item in items {
        let mut hasher = DefaultHasher::new();
        item.hash(&mut hasher);
        count += 1;
        sum = sum.wrapping_add(hasher.finish());
    }
    (count, sum)
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for server in self.servers() {
            let suffix = if server.is_synced() { "" } else { " unsynced" };
            writeln!(f, "{}{suffix}", server.raft())?;
        }

        for Envelope { src, dst, msg } in self.messages() {
            let sent = Sent {
                from: server_id(src),
                to: server_id(dst),
                message: msg,
            };
            writeln!(f, "  {sent}")?;
        }
        Ok(())
    }
}
