//! A wrapper that gives any actor model a complete state hash, for comparison with stateright.
//!
//! stateright identifies a state by a 64-bit hash. In version 0.31 its sets and maps hash their elements but not
//! their length, so the border between two adjacent sets is lost. Servers whose timers are
//! `[{Election}, {Replication}]` and `[{Election, Replication}, {}]` can have the same hash. The second state is then
//! silently skipped. In the Raft example (`protocols/raft.rs`), more than a tenth of all states are lost this
//! way.
//!
//! A correct engine therefore disagrees with plain stateright. Tests compare it with stateright over [`Complete`]
//! instead. The wrapper changes only the hash: actions and their order, steps, boundary and properties are those of
//! the model.
//!
//! # Caveats
//!
//! - Actor states, storages and the history are hashed by their own `Hash` implementation. If that omits a field, or
//!   contains two adjacent stateright sets of the same type, states are still lost.
//! - A model has at most [`PROPERTIES_MAX`] properties. stateright wants a plain function pointer for each of them. A
//!   function pointer captures nothing, so the index of the property must be a compile-time constant.

use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash, Hasher};

use stateright::actor::{Actor, ActorModel, ActorModelAction, ActorModelState, Network};
use stateright::{Model, Property};

/// Maximum number of properties of a wrapped model.
pub const PROPERTIES_MAX: usize = 16;

/// An [`ActorModel`] with a state hash that covers the whole state. stateright's own hash merges different states.
#[derive(Clone)]
pub struct Complete<M>(pub M);

/// An [`ActorModelState`] whose hash covers everything that its equality compares.
pub struct CompleteState<A: Actor, H>(pub ActorModelState<A, H>);

/// Function that evaluates one property. stateright requires a plain function pointer.
type Condition<A, C, H> = fn(&Complete<ActorModel<A, C, H>>, &CompleteState<A, H>) -> bool;

impl<A, C, H> Complete<ActorModel<A, C, H>>
where
    A: Actor,
    A::Msg: Ord,
    A::Timer: Ord,
    H: Clone + fmt::Debug + Hash + PartialEq,
{
    fn condition<const INDEX: usize>(&self, state: &CompleteState<A, H>) -> bool {
        (self.0.properties[INDEX].condition)(&self.0, &state.0)
    }

    fn conditions() -> [Condition<A, C, H>; PROPERTIES_MAX] {
        macro_rules! with_indexes {
            ($($index:literal)*) => { [$(Self::condition::<$index>),*] };
        }
        with_indexes!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15)
    }
}

/// `H: PartialEq` is not needed by [`ActorModel`] itself, but stateright's checkers require it.
impl<A, C, H> Model for Complete<ActorModel<A, C, H>>
where
    A: Actor,
    A::Msg: Ord,
    A::Timer: Ord,
    H: Clone + fmt::Debug + Hash + PartialEq,
{
    type State = CompleteState<A, H>;
    type Action = ActorModelAction<A::Msg, A::Timer, A::Random>;

    fn init_states(&self) -> Vec<Self::State> {
        self.0
            .init_states()
            .into_iter()
            .map(CompleteState)
            .collect()
    }

    fn actions(&self, state: &Self::State, actions: &mut Vec<Self::Action>) {
        self.0.actions(&state.0, actions);
    }

    fn next_state(&self, state: &Self::State, action: Self::Action) -> Option<Self::State> {
        self.0.next_state(&state.0, action).map(CompleteState)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let all = &self.0.properties;
        assert!(
            all.len() <= PROPERTIES_MAX,
            "`Complete` supports at most {PROPERTIES_MAX} properties"
        );
        let wrap = |(property, condition): (&Property<_>, _)| Property {
            expectation: property.expectation.clone(),
            name: property.name,
            condition,
        };
        all.iter().zip(Self::conditions()).map(wrap).collect()
    }

    fn within_boundary(&self, state: &Self::State) -> bool {
        Model::within_boundary(&self.0, &state.0)
    }
}

impl<A: Actor, H: Clone> Clone for CompleteState<A, H> {
    fn clone(&self) -> Self {
        CompleteState(self.0.clone())
    }
}

impl<A: Actor, H: fmt::Debug> fmt::Debug for CompleteState<A, H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Compares all seven fields of [`ActorModelState`]. In a duplicating network, this includes the last message.
impl<A: Actor, H: PartialEq> PartialEq for CompleteState<A, H> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<A: Actor<State: Eq, Storage: Eq>, H: Eq> Eq for CompleteState<A, H> {}

impl<A: Actor, H: Hash> Hash for CompleteState<A, H> {
    fn hash<S: Hasher>(&self, hasher: &mut S) {
        // Destructured without `..`, so that a field added by stateright causes a compile error.
        let ActorModelState {
            actor_states,
            network,
            timers_set,
            random_choices,
            crashed,
            history,
            actor_storages,
        } = &self.0;

        actor_states.hash(hasher);
        history.hash(hasher);
        hasher.write_usize(timers_set.len());
        for timers in timers_set {
            hash_unordered(timers.iter(), hasher);
        }
        hasher.write_usize(random_choices.len());
        for choices in random_choices {
            hash_unordered(choices.map.iter(), hasher);
        }
        hash_network(network, hasher);
        crashed.hash(hasher);
        actor_storages.hash(hasher);
    }
}

fn hash_network<M: Eq + Hash>(network: &Network<M>, hasher: &mut impl Hasher) {
    std::mem::discriminant(network).hash(hasher);
    match network {
        Network::UnorderedDuplicating(set, last) => {
            hash_unordered(set.iter(), hasher);
            last.hash(hasher);
        }
        Network::UnorderedNonDuplicating(bag) => hash_unordered(bag.iter(), hasher),
        // B-trees and queues hash their length.
        Network::Ordered(queues) => queues.hash(hasher),
    }
}

/// Hashes a collection independently of its order: its length, and the sorted hashes of its elements.
fn hash_unordered<T: Hash>(elements: impl Iterator<Item = T>, hasher: &mut impl Hasher) {
    let each = BuildHasherDefault::<DefaultHasher>::default();
    let mut all: Vec<u64> = elements.map(|element| each.hash_one(element)).collect();
    all.sort_unstable();
    all.hash(hasher);
}
