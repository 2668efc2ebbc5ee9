//! The interface to a model: [`System`] and [`Property`].

use std::fmt::Debug;
use std::hash::Hash;

use stateright::Expectation;
use stateright::actor::{Actor, ActorModel, ActorModelAction, ActorModelState, Envelope, Id};

use crate::api::reductions::Terms;
use crate::api::symmetry::Permutation;

/// Message type of a system.
pub type Msg<S> = <<S as System>::Actor as Actor>::Msg;
/// State type of a system's actors.
pub type State<S> = <<S as System>::Actor as Actor>::State;
/// Timer type of a system.
pub type Timer<S> = <<S as System>::Actor as Actor>::Timer;
/// Type of a system's random choices.
pub type Random<S> = <<S as System>::Actor as Actor>::Random;
/// Type of what a system's actors keep across a crash.
pub type Storage<S> = <<S as System>::Actor as Actor>::Storage;
/// Action type of a system.
pub type Action<S> = ActorModelAction<Msg<S>, Timer<S>, Random<S>>;

/// A system without its own type. The code that runs a model is compiled for this type: once for all systems that have
/// the same actors.
pub(crate) type Erased<'a, S> = dyn System<
        Actor = <S as System>::Actor,
        Config = <S as System>::Config,
        History = <S as System>::History,
    > + 'a;

/// A system of actors that can be explored.
///
/// Every [`ActorModel`] implements this trait. Explored that way, it has the same states and the same verdicts as in
/// stateright, which is how the tests compare the two.
///
/// The Raft model wraps its `ActorModel`, and overrides the methods below, which makes a search much faster. They are
/// independent of each other: they declare what properties read, how often something may happen, which messages can be
/// discarded, and which actors are interchangeable.
pub trait System: Sync {
    /// Actor type.
    type Actor: Actor<
            Msg: Ord + Send + Sync,
            Timer: Ord + Send + Sync,
            State: Send + Sync,
            Storage: Send + Sync,
            Random: Send + Sync,
        > + Sync;
    /// Configuration type of the model.
    type Config: Sync;
    /// History type of the model.
    type History: Clone + Debug + Hash + PartialEq + Send + Sync;

    /// Returns the stateright model.
    fn model(&self) -> &ActorModel<Self::Actor, Self::Config, Self::History>;

    /// Returns the properties to check.
    ///
    /// By default these are the model's own properties. Each of them reads whole states, which have to be built
    /// first; the other forms of [`Reads`] cost next to nothing.
    fn properties(&self) -> Vec<Property<Self>>
    where
        Self: Sized,
    {
        let properties = self.model().properties.iter();
        properties
            .map(|property| Property {
                expectation: property.expectation.clone(),
                name: property.name,
                reads: Reads::State(property.condition),
            })
            .collect()
    }

    /// Returns whether [`ActorModel::within_boundary`] can reject a state. If not, the engine never calls it, and
    /// saves building whole states for it.
    fn has_boundary(&self) -> bool {
        true
    }

    /// Returns whether [`ActorModel::record_msg_in`] or [`ActorModel::record_msg_out`] ever changes the history.
    fn records_history(&self) -> bool {
        size_of::<Self::History>() > 0
    }

    /// Returns whether the last delivered message is part of a state, in a duplicating network.
    ///
    /// By default it is, as in stateright: states that differ only in the last delivered message are distinct.
    fn remembers_last_message(&self) -> bool {
        true
    }

    /// Returns a limit for each bounded cause of actions: how often it may occur on any path from the initial state.
    /// [`System::cause`] returns the cause of an action. By default nothing is bounded.
    fn budgets(&self) -> Vec<u32> {
        Vec::new()
    }

    /// Returns the index in [`System::budgets`] of the budget that this action uses, or `None` if it is unbounded.
    fn cause(&self, _action: &Action<Self>) -> Option<usize> {
        None
    }

    /// Returns all numbers that [`System::cause`] can return. Each is below 256. By default, they are the indexes of the
    /// budgets.
    fn causes(&self) -> Vec<usize> {
        (0..self.budgets().len()).collect()
    }

    /// Takes one unit for `cause` from the budgets. Returns false, and leaves `spent` alone, if that is not allowed:
    /// then the action cannot happen.
    ///
    /// `spent` has one number for each of [`System::budgets`], all 0 initially. By default the budgets are
    /// independent.
    ///
    /// Override this if they depend on each other, for example to keep clocks from drifting too far apart. `cause`
    /// then need not be an index into `spent`. The result must depend on the arguments only.
    fn spend(&self, budgets: &[u32], cause: usize, spent: &mut [u32]) -> bool {
        let is_allowed = spent[cause] < budgets[cause];
        spent[cause] += u32::from(is_allowed);
        is_allowed
    }

    /// Receives the used budgets after a step of the search, so that a system can tell which were never used up.
    fn note_spent(&self, _spent: &[u32]) {}

    /// Returns a number that encodes a fact about this step that budgets depend on, or `None` if there is none.
    ///
    /// [`System::record_observation`] then stores it in the budget counters `spent`. By default, it is `None`.
    fn observation(&self, _before: &State<Self>, _after: &State<Self>) -> Option<u32> {
        None
    }

    /// Updates `spent` after a step for which [`System::observation`] returned a number.
    fn record_observation(&self, _news: u32, _spent: &mut [u32]) {}

    /// Returns the budget counters `spent` with all actors renamed. By default they are unchanged, which is correct if
    /// they refer to no actor.
    fn permute_spent(&self, spent: &[u32], _by: &Permutation) -> Vec<u32> {
        spent.to_vec()
    }

    /// Returns the number of kinds of action, which [`Report::coverage`](crate::Report::coverage) counts separately.
    fn kinds(&self) -> usize {
        6
    }

    /// Returns the kind of an action at an actor in this `state`, as a number below [`System::kinds`]. The loss of a message
    /// has no actor. The [sample of the audits](crate::AuditSample) has steps of every kind.
    fn kind(&self, _state: Option<&State<Self>>, action: &Action<Self>) -> usize {
        match action {
            ActorModelAction::Deliver { .. } => 0,
            ActorModelAction::Drop(_) => 1,
            ActorModelAction::Timeout(..) => 2,
            ActorModelAction::Crash(_) => 3,
            ActorModelAction::Recover(_) => 4,
            ActorModelAction::SelectRandom { .. } => 5,
        }
    }

    /// Returns whether this message is dead: whatever happens, delivering it will never change the receiver or make
    /// it send anything.
    ///
    /// Dead messages are removed from unordered networks, which merges states that differ only in them. By default no
    /// message is dead.
    ///
    /// The engine does not trust this method. After the search, it delivers each removed message to the state in
    /// which it was removed, and to all later states of the receiver. If one has an effect, and no violation was found,
    /// the result is [`Error::NotDead`](crate::Error::NotDead).
    fn is_dead(
        &self,
        _receiver: Id,
        _state: &State<Self>,
        _sender: Id,
        _message: &Msg<Self>,
    ) -> bool {
        false
    }

    /// Returns whether [`System::is_dead`] can return true.
    fn removes_dead(&self) -> bool {
        false
    }

    /// Lets a system speed up the test of dropped messages. Returns true if none of the `messages` changes the receiver,
    /// and it sends nothing, except to tell its term to the sender of a message that [term order](Terms) drops.
    ///
    /// If this returns false, as it does by default, the engine delivers them one by one.
    fn ignores_all(
        &self,
        _receiver: Id,
        _state: &State<Self>,
        _messages: &[&Envelope<Msg<Self>>],
    ) -> bool {
        false
    }

    /// Tells the system that a message was removed as dead, but has an effect on a receiver in this state.
    fn note_not_dead(&self, _state: &State<Self>, _message: &Envelope<Msg<Self>>) {}

    /// Returns the terms of the protocol, if it can be searched in [term order](crate::Reductions::term_order).
    fn terms(&self) -> Option<&dyn Terms<Self::Actor>> {
        None
    }

    /// Returns the symmetry group of the system: all permutations of the actors that leave its behaviour unchanged,
    /// the identity first.
    ///
    /// By default this is the identity alone, which means no symmetry.
    fn symmetries(&self) -> Vec<Permutation> {
        vec![Permutation::identity(self.model().actors.len())]
    }

    /// Returns the state of `actor` with all actors in it renamed. It becomes the state of the actor that `actor` is
    /// mapped to.
    fn permute_state(&self, _actor: Id, state: &State<Self>, _by: &Permutation) -> State<Self> {
        state.clone()
    }

    /// Returns the message with all actors renamed.
    fn permute_message(&self, message: &Msg<Self>, _by: &Permutation) -> Msg<Self> {
        message.clone()
    }

    /// Returns the timer with all actors renamed.
    fn permute_timer(&self, timer: &Timer<Self>, _by: &Permutation) -> Timer<Self> {
        timer.clone()
    }

    /// Returns the random choice with all actors renamed.
    fn permute_random(&self, random: &Random<Self>, _by: &Permutation) -> Random<Self> {
        random.clone()
    }

    /// Returns the storage with all actors renamed.
    fn permute_storage(&self, storage: &Storage<Self>, _by: &Permutation) -> Storage<Self> {
        storage.clone()
    }

    /// Returns the history with all actors renamed.
    fn permute_history(&self, history: &Self::History, _by: &Permutation) -> Self::History {
        history.clone()
    }
}

impl<A, C, H> System for ActorModel<A, C, H>
where
    A: Actor<
            Msg: Ord + Send + Sync,
            Timer: Ord + Send + Sync,
            State: Send + Sync,
            Storage: Send + Sync,
            Random: Send + Sync,
        > + Sync,
    C: Sync,
    H: Clone + Debug + Hash + PartialEq + Send + Sync,
{
    type Actor = A;
    type Config = C;
    type History = H;

    fn model(&self) -> &ActorModel<A, C, H> {
        self
    }
}

/// A condition that must always hold, or that must be reachable.
pub struct Property<S: System + ?Sized> {
    /// [`Expectation::Always`] if the condition must hold in every state, or [`Expectation::Sometimes`] if it must hold
    /// in at least one. [`Expectation::Eventually`] is not supported.
    pub expectation: Expectation,
    /// Name, as it appears in the report.
    pub name: &'static str,
    /// The condition, and what it reads.
    pub reads: Reads<S>,
}

impl<S: System> Property<S> {
    pub(crate) fn erased<'a>(self) -> Property<Erased<'a, S>> {
        let reads = match self.reads {
            Reads::State(holds) => Reads::State(holds),
            Reads::One(holds) => Reads::One(holds),
            Reads::Pair(holds) => Reads::Pair(holds),
            Reads::All(holds) => Reads::All(holds),
            Reads::Step(holds) => Reads::Step(holds),
            Reads::Transition(holds) => Reads::Transition(holds),
        };
        Property {
            expectation: self.expectation,
            name: self.name,
            reads,
        }
    }
}

/// Condition on a whole state, with the signature that stateright uses.
pub type Condition<S> = fn(
    &ActorModel<<S as System>::Actor, <S as System>::Config, <S as System>::History>,
    &ActorModelState<<S as System>::Actor, <S as System>::History>,
) -> bool;

/// Condition on the state of one actor.
pub type OfOne<S> = Box<dyn Fn(Id, &State<S>) -> bool + Send + Sync>;
/// Condition on the states of two different actors.
pub type OfPair<S> = Box<dyn Fn((Id, &State<S>), (Id, &State<S>)) -> bool + Send + Sync>;
/// Condition on the states of all actors.
pub type OfAll<S> = Box<dyn Fn(&[&State<S>]) -> bool + Send + Sync>;
/// Condition on a step of one actor: its state before and after.
pub type OfStep<S> = Box<dyn Fn(Id, &State<S>, &State<S>) -> bool + Send + Sync>;
/// Condition on the states of all actors, and on the step that has led to them, if there is one.
pub type OfTransition<S> = Box<dyn Fn(&[&State<S>], Option<Moved<S>>) -> bool + Send + Sync>;
/// The actor that has taken a step, its state before the step, and the action.
pub type Moved<'a, S> = (Id, &'a State<S>, &'a Action<S>);

/// The condition of a property, by what it reads.
///
/// With [`Expectation::Always`] the condition must hold for every actor, pair or step. With
/// [`Expectation::Sometimes`], one is enough.
pub enum Reads<S: System + ?Sized> {
    /// The whole state, including the network.
    State(Condition<S>),
    /// Each actor on its own.
    One(OfOne<S>),
    /// Each pair of different actors, in both orders.
    Pair(OfPair<S>),
    /// All actors together.
    All(OfAll<S>),
    /// Each step that changes an actor's state.
    Step(OfStep<S>),
    /// All actors together: in each state without a step, and after each step that changes an actor or uses a budget,
    /// also if it leads to a known state. This rules out [term order](Terms), which changes the order of steps.
    Transition(OfTransition<S>),
}
