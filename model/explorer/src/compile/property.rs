//! Evaluates properties, grouped by what they read.
//!
//! A property that reads a single actor is evaluated once for each state of that actor, not once for each state of
//! the system.
//!
//! A *finding* is a result worth reporting: an `always` property that is false, or a `sometimes` property that is
//! true. Findings are kept as bit sets, in which bit `i` stands for property `i`.

use stateright::Expectation;
use stateright::actor::{Envelope, Id};

use crate::api::error::{Error, PROPERTIES_MAX};
use crate::api::system::{Msg, Property, Reads, State, System};
use crate::compile::inbox::borrowed;

/// All properties of a model.
pub(crate) struct Properties<S: System + ?Sized> {
    pub list: Vec<Property<S>>,
}

/// Facts about the properties that the search needs. Unlike [`Properties`], they do not depend on the model's types.
pub(crate) struct PropertyList {
    pub count: usize,
    /// Bit set of the properties with [`Expectation::Always`].
    pub always: u32,
    /// True if a property reads pairs of actors.
    pub reads_pairs: bool,
    /// True if a property reads the states of all actors together, without the network.
    pub reads_all: bool,
    /// True if a property reads whole states.
    pub reads_states: bool,
}

impl<S: System + ?Sized> Properties<S> {
    /// Returns an error if these properties cannot be checked.
    pub fn new(list: Vec<Property<S>>) -> Result<Properties<S>, Error> {
        match list.iter().find(|property| property.expectation == Expectation::Eventually) {
            Some(property) => Err(Error::Eventually(property.name)),
            None if list.len() > PROPERTIES_MAX => Err(Error::TooManyProperties(list.len())),
            None => Ok(Properties { list }),
        }
    }

    /// Returns the facts about the properties that the search needs.
    pub fn facts(&self) -> PropertyList {
        PropertyList {
            count: self.list.len(),
            always: self.findings(|_, reported| !reported),
            reads_pairs: self.findings(|reads, _| matches!(reads, Reads::Pair(_))) != 0,
            reads_all: self.findings(|reads, _| matches!(reads, Reads::All(_))) != 0,
            reads_states: self.findings(|reads, _| matches!(reads, Reads::State(_))) != 0,
        }
    }

    /// Returns the properties for which `is_found` holds, as a bit set. It gets a property's condition, and the result
    /// of that condition that must be reported: false for `always`, true for `sometimes`.
    pub fn findings(&self, is_found: impl Fn(&Reads<S>, bool) -> bool) -> u32 {
        self.list.iter().enumerate().fold(0, |bits, (at, property)| {
            bits | u32::from(is_found(&property.reads, property.expectation != Expectation::Always)) << at
        })
    }

    /// Returns the properties of single actors that this actor state violates or reaches, as a bit set.
    pub fn of_local(&self, id: Id, state: &State<S>) -> u32 {
        self.findings(|reads, reported| matches!(reads, Reads::One(holds) if holds(id, state) == reported))
    }

    /// Returns the properties that this step of an actor violates or reaches, as a bit set.
    pub fn of_step(&self, id: Id, before: &State<S>, after: &State<S>) -> u32 {
        self.findings(
            |reads, reported| matches!(reads, Reads::Step(holds) if holds(id, before, after) == reported),
        )
    }

    /// Returns the properties that this message violates or reaches, as a bit set.
    pub fn of_message(&self, envelope: &Envelope<Msg<S>>) -> u32 {
        let envelope = borrowed(envelope);
        self.findings(|reads, reported| matches!(reads, Reads::Message(holds) if holds(envelope) == reported))
    }

    /// Returns the properties that this history violates or reaches, as a bit set.
    pub fn of_history(&self, history: &S::History) -> u32 {
        self.findings(|reads, reported| matches!(reads, Reads::History(holds) if holds(history) == reported))
    }

    /// Returns the properties that this pair of actors violates or reaches, in either order, as a bit set.
    pub fn of_pair(&self, a: (Id, &State<S>), b: (Id, &State<S>)) -> u32 {
        self.findings(|reads, reported| {
            matches!(reads, Reads::Pair(holds) if holds(a, b) == reported || holds(b, a) == reported)
        })
    }

    /// Returns the properties that the states of all actors together violate or reach, as a bit set.
    pub fn of_tuple(&self, states: &[&State<S>]) -> u32 {
        self.findings(|reads, reported| matches!(reads, Reads::All(holds) if holds(states) == reported))
    }
}
