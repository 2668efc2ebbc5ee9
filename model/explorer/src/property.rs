//! Evaluates properties, grouped by what they read.
//!
//! A property that reads a single actor is evaluated once for each state of that actor, not once for each state of
//! the system.
//!
//! A *finding* is a result worth reporting: an `always` property that is false, or a `sometimes` property that is
//! true. Findings are kept as bit sets, in which bit `i` stands for property `i`.

use stateright::Expectation;
use stateright::actor::{ActorModel, ActorModelState, Envelope, Id};

use crate::system::{Msg, Property, Reads, State, System};

/// All properties, and indices by what they read.
pub(crate) struct Properties<S: System> {
    pub list: Vec<Property<S>>,
    /// Indices of the properties that read pairs of actors.
    pub pairs: Vec<usize>,
    /// Indices of the properties that read all actors.
    pub tuples: Vec<usize>,
    /// Indices of the properties that read whole states.
    pub states: Vec<usize>,
    /// Bit set of the properties with [`Expectation::Always`].
    pub always: u32,
}

/// Facts about the properties that the search needs. Unlike [`Properties`], they do not depend on the model's types.
pub(crate) struct PropertyList {
    pub names: Vec<&'static str>,
    /// Bit set of the properties with [`Expectation::Always`].
    pub always: u32,
    /// True if a property reads pairs of actors.
    pub reads_pairs: bool,
    /// True if a property reads the states of all actors together, without the network.
    pub reads_all: bool,
    /// True if a property reads whole states.
    pub reads_states: bool,
}

impl<S: System> Properties<S> {
    /// Returns the facts about the properties that the search needs.
    pub fn list(&self) -> PropertyList {
        PropertyList {
            names: self.list.iter().map(|property| property.name).collect(),
            always: self.always,
            reads_pairs: !self.pairs.is_empty(),
            reads_all: !self.tuples.is_empty(),
            reads_states: !self.states.is_empty(),
        }
    }

    pub fn new(list: Vec<Property<S>>) -> Properties<S> {
        let of = |wanted: fn(&Reads<S>) -> bool| -> Vec<usize> {
            list.iter()
                .enumerate()
                .filter(|(_, property)| wanted(&property.reads))
                .map(|(at, _)| at)
                .collect()
        };
        let (pairs, tuples, states) = (
            of(|reads| matches!(reads, Reads::Pair(_))),
            of(|reads| matches!(reads, Reads::All(_))),
            of(|reads| matches!(reads, Reads::State(_))),
        );
        let is_always = |(_, property): &(usize, &Property<S>)| property.expectation == Expectation::Always;
        let always = list.iter().enumerate().filter(is_always).fold(0, |bits, (at, _)| bits | 1 << at);
        Properties { list, pairs, tuples, states, always }
    }

    /// Returns whether property `at` must be reported: an `always` that does not hold, or a `sometimes` that holds.
    pub fn reports(&self, at: usize, holds: bool) -> bool {
        holds != (self.always >> at & 1 == 1)
    }

    fn findings(&self, judge: impl Fn(&Reads<S>) -> Option<bool>) -> u32 {
        let judged =
            self.list.iter().enumerate().filter_map(|(at, property)| Some((at, judge(&property.reads)?)));
        judged.filter(|(at, holds)| self.reports(*at, *holds)).fold(0, |bits, (at, _)| bits | 1 << at)
    }

    /// Returns the properties of single actors that this actor state violates or reaches, as a bit set.
    pub fn of_local(&self, id: Id, state: &State<S>) -> u32 {
        self.findings(|reads| match reads {
            Reads::One(holds) => Some(holds(id, state)),
            _ => None,
        })
    }

    /// Returns the properties that this step of an actor violates or reaches, as a bit set.
    pub fn of_step(&self, id: Id, before: &State<S>, after: &State<S>) -> u32 {
        self.findings(|reads| match reads {
            Reads::Step(holds) => Some(holds(id, before, after)),
            _ => None,
        })
    }

    /// Returns the properties that this message violates or reaches, as a bit set.
    pub fn of_message(&self, envelope: Envelope<&Msg<S>>) -> u32 {
        self.findings(|reads| match reads {
            Reads::Message(holds) => Some(holds(envelope)),
            _ => None,
        })
    }

    /// Returns the properties that this history violates or reaches, as a bit set.
    pub fn of_history(&self, history: &S::History) -> u32 {
        self.findings(|reads| match reads {
            Reads::History(holds) => Some(holds(history)),
            _ => None,
        })
    }

    /// Returns the properties that this pair of actors violates or reaches, in either order, as a bit set.
    pub fn of_pair(&self, a: (Id, &State<S>), b: (Id, &State<S>)) -> u32 {
        self.pairs.iter().fold(0, |bits, &at| {
            let Reads::Pair(holds) = &self.list[at].reads else { return bits };
            let reported = self.reports(at, holds(a, b)) || self.reports(at, holds(b, a));
            bits | u32::from(reported) << at
        })
    }

    /// Returns the properties that the states of all actors together violate or reach, as a bit set.
    pub fn of_tuple(&self, states: &[&State<S>]) -> u32 {
        self.tuples.iter().fold(0, |bits, &at| {
            let Reads::All(holds) = &self.list[at].reads else { return bits };
            bits | u32::from(self.reports(at, holds(states))) << at
        })
    }

    /// Returns the properties that this whole state violates or reaches, as a bit set.
    pub fn of_state(
        &self,
        model: &ActorModel<S::Actor, S::Config, S::History>,
        state: &ActorModelState<S::Actor, S::History>,
    ) -> u32 {
        self.states.iter().fold(0, |bits, &at| {
            let Reads::State(holds) = &self.list[at].reads else { return bits };
            bits | u32::from(self.reports(at, holds(model, state))) << at
        })
    }
}
