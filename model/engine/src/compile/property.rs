//! Evaluates properties, grouped by what they read.
//!
//! A property that reads a single actor is evaluated once for each state of that actor, not once for each state of
//! the system.
//!
//! A *finding* is a result worth reporting: an `always` property that is false, or a `sometimes` property that is
//! true. Findings are kept as bit sets, in which bit `i` stands for property `i`.

use stateright::Expectation;
use stateright::actor::Id;

use crate::api::error::{Error, PROPERTIES_MAX};
use crate::api::system::{Moved, Property, Reads, State, System};
use crate::search::facts::{PropertyList, PropertySet};
use crate::watchdog::{self, Call};

/// All properties of a model.
pub(crate) struct Properties<S: System + ?Sized> {
    pub list: Vec<Property<S>>,
    pub facts: PropertyList,
}

impl<S: System + ?Sized> Properties<S> {
    /// Prepares the properties in `list`, or returns an error if they cannot be checked.
    pub fn new(list: Vec<Property<S>>) -> Result<Properties<S>, Error> {
        let expectations = list
            .iter()
            .map(|property| (property.name, &property.expectation));
        let mut facts = PropertyList::new(expectations, PROPERTIES_MAX)?;
        for (index, property) in list.iter().enumerate() {
            match property.reads {
                Reads::Pair(_) => facts.reads_pairs = true,
                Reads::All(_) => facts.reads_all = true,
                Reads::Transition(_) => {
                    facts.reads_all = true;
                    facts.reads_transitions = true;
                }
                Reads::State(_) => facts.of_states.insert(index),
                Reads::One(_) | Reads::Step(_) => {}
            }
        }

        Ok(Properties { list, facts })
    }

    /// Returns the properties for which `is_found` holds, as a bit set. It gets a property's condition, and the result
    /// of that condition that must be reported: false for `always`, true for `sometimes`.
    pub fn findings(&self, is_found: impl Fn(&Reads<S>, bool) -> bool) -> u32 {
        self.findings_except(PropertySet::EMPTY, is_found)
    }

    /// Returns the same as `findings`, without evaluating the `skipped` properties.
    pub(crate) fn findings_except(
        &self,
        skipped: PropertySet,
        is_found: impl Fn(&Reads<S>, bool) -> bool,
    ) -> u32 {
        let mut bits = 0;
        for (index, property) in self.list.iter().enumerate() {
            if skipped.contains(index) {
                continue;
            }
            let evaluate =
                || is_found(&property.reads, property.expectation != Expectation::Always);
            bits |= u32::from(watchdog::during(Call::Property(index), evaluate)) << index;
        }
        bits
    }

    /// Returns the properties of single actors that this actor state violates or reaches, as a bit set.
    pub(crate) fn of_local(&self, id: Id, state: &State<S>) -> u32 {
        self.findings(
            |reads, reported| matches!(reads, Reads::One(holds) if holds(id, state) == reported),
        )
    }

    /// Returns the properties that this step of an actor violates or reaches, as a bit set.
    pub fn of_step(&self, id: Id, before: &State<S>, after: &State<S>) -> u32 {
        self.findings(
            |reads, reported| matches!(reads, Reads::Step(holds) if holds(id, before, after) == reported),
        )
    }

    /// Returns the properties that this pair of actors violates or reaches, in either order, as a bit set.
    pub(crate) fn of_pair(&self, a: (Id, &State<S>), b: (Id, &State<S>)) -> u32 {
        self.findings(|reads, reported| {
            matches!(reads, Reads::Pair(holds) if holds(a, b) == reported || holds(b, a) == reported)
        })
    }

    /// Returns the properties that the states of all actors together violate or reach, as a bit set. The `skipped`
    /// ones are not evaluated.
    pub(crate) fn of_tuple(&self, states: &[&State<S>], skipped: PropertySet) -> u32 {
        self.findings_except(skipped, |reads, reported| match reads {
            Reads::All(holds) => holds(states) == reported,
            Reads::Transition(holds) => holds(states, None) == reported,
            _ => false,
        })
    }

    /// Returns the properties that a step violates or reaches, as a bit set. `states` are those of all actors after it.
    pub(crate) fn of_transition(&self, states: &[&State<S>], moved: Moved<S>) -> u32 {
        self.findings(
            |reads, reported| matches!(reads, Reads::Transition(holds) if holds(states, Some(moved)) == reported),
        )
    }
}
