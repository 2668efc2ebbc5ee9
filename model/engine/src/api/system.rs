//! The interface to a model: [`System`] and [`Property`].

pub mod show;

use std::fmt::Debug;
use std::hash::Hash;

use raftlab_viewer::stream::{Kind, ServerState};
use stateright::Expectation;
use stateright::actor::{Actor, ActorModel, ActorModelAction, ActorModelState, Envelope, Id};

use crate::api::error::Error;
use crate::api::guide::Guide;
use crate::api::notes::Assumption;
use crate::api::reductions::Terms;
use crate::api::report::{Claim, Discovery};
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
/// stateright, apart from the [differences](crate::Difference) that the report names.
///
/// To explore faster, wrap the model in a type of your own and override some of the methods below. They are
/// independent of each other: declare what your properties read, bound how often something may happen, name messages
/// that can be discarded, or name actors that are interchangeable.
#[diagnostic::on_unimplemented(
    note = "for a `Model` that is not an `ActorModel`, call `explore_model` instead of `explore`"
)]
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

    /// Returns a `sometimes` condition for each `always` property that needs data to be of any use. The condition has the
    /// name of that property. If it is never reached, the property is [not checked](crate::Report::unchecked).
    fn preconditions(&self) -> Vec<Property<Self>>
    where
        Self: Sized,
    {
        Vec::new()
    }

    /// Returns whether the system has learned something in the last search without which that search has checked too
    /// little. The engine then calls [`System::audit`], and searches again. By default, it has not.
    fn needs_another_search(&self) -> bool {
        false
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

    /// Returns whether an action is a fault, which need never happen: see [`Exploration::fairness`](crate::Exploration::fairness).
    /// By default, losses and crashes are.
    fn is_fault(&self, action: &Action<Self>) -> bool {
        matches!(
            action,
            ActorModelAction::Drop(_) | ActorModelAction::Crash(_)
        )
    }

    /// Returns the names of the kinds of actions, for [`Report::coverage`](crate::Report::coverage).
    fn kinds(&self) -> &'static [&'static str] {
        &["deliver", "drop", "timeout", "crash", "recover", "choose"]
    }

    /// Returns the index of this action's kind in [`System::kinds`].
    fn kind(&self, action: &Action<Self>) -> usize {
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
    /// the result is [`Error::NotDead`].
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

    /// Lets a system that guesses [`System::is_dead`] test its guess on all actor states and messages of a search.
    /// Returns true if the guess was wrong and is now corrected. The search then starts again.
    fn corrects_dead(
        &self,
        _states: &[(Id, &State<Self>)],
        _messages: &[&Envelope<Msg<Self>>],
    ) -> bool {
        false
    }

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

    /// Returns what the system itself takes for granted. The report lists it with the verdict.
    fn assumptions(&self) -> Vec<Assumption> {
        Vec::new()
    }

    /// Tests the system before an exploration. If this returns an error, the exploration does not start.
    ///
    /// # Errors
    ///
    /// By default, there are none.
    fn audit(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Returns the walks with this seed that [`Exploration::random_walks`](crate::Exploration::random_walks) takes, if the
    /// system guides them. By default, the engine chooses the steps.
    fn guide(&self, _seed: u64) -> Option<Box<dyn Guide<Self> + '_>>
    where
        Self: Sized,
    {
        None
    }

    /// Returns a more precise name for a violation of a property that stands for several. A system of actors can have only
    /// [`PROPERTIES_MAX`](crate::PROPERTIES_MAX) of them.
    fn precise_name(&self, _violation: &Discovery<Self>) -> Option<&'static str>
    where
        Self: Sized,
    {
        None
    }

    /// Returns the source code of a test that repeats the path to a violation, if the system can write one.
    fn regression_test(&self, _violation: &Discovery<Self>) -> Option<String>
    where
        Self: Sized,
    {
        None
    }

    /// Returns the name of an actor in traces.
    fn name(&self, actor: Id) -> String {
        format!("n{}", usize::from(actor))
    }

    /// Returns the kind of an action in traces, and its description.
    fn describe(&self, action: &Action<Self>) -> (Kind, String) {
        show::describe(self, action)
    }

    /// Returns the state of an actor as traces show it. By default, this is its `Debug` text.
    fn show(&self, state: &State<Self>) -> ServerState {
        show::fields(state)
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
    /// in at least one. [`Expectation::Eventually`] if it must hold in at least one of every fair execution.
    pub expectation: Expectation,
    /// Name, as it appears in the report.
    pub name: &'static str,
    /// The condition, and what it reads.
    pub reads: Reads<S>,
}

impl<S: System + ?Sized> Property<S> {
    pub(crate) fn claim(&self) -> (&'static str, Claim) {
        (self.name, Claim::of(&self.expectation))
    }
}

impl<S: System> Property<S> {
    pub(crate) fn erased<'a>(self) -> Property<Erased<'a, S>> {
        let reads = match self.reads {
            Reads::State(holds) => Reads::State(holds),
            Reads::One(holds) => Reads::One(holds),
            Reads::Pair(holds) => Reads::Pair(holds),
            Reads::All(holds) => Reads::All(holds),
            Reads::Step(holds) => Reads::Step(holds),
            Reads::Message(holds) => Reads::Message(holds),
            Reads::History(holds) => Reads::History(holds),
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
/// Condition on a message that is sent.
pub type OfMessage<S> = Box<dyn Fn(Envelope<&Msg<S>>) -> bool + Send + Sync>;
/// Condition on the history.
pub type OfHistory<S> = Box<dyn Fn(&<S as System>::History) -> bool + Send + Sync>;

/// The condition of a property, by what it reads.
///
/// With [`Expectation::Always`] the condition must hold for every actor, pair, step or message. With
/// the other expectations, one is enough.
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
    /// Each message that is sent, or that is in the network initially.
    Message(OfMessage<S>),
    /// The history.
    History(OfHistory<S>),
}
