//! The facts about a model and its properties that the search needs. They do not depend on the model's types.

use std::ops::BitOrAssign;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};
use stateright::Expectation;

use crate::api::error::Error;

/// The constants of a model that the search needs.
#[derive(Clone, Copy)]
pub(crate) struct Facts<'a> {
    pub properties: &'a PropertyList,
    /// Place for the first error that is found in the model.
    pub error: &'a OnceLock<Error>,
    /// Number of kinds of action.
    pub kinds: usize,
    /// Number of permutations in the symmetry group.
    pub symmetry: usize,
    pub initial_states: usize,
    /// True if the stored words only identify a state, so that it takes the steps of its path to get it back.
    pub needs_steps: bool,
    /// Smallest level that several threads expand. For fewer states, starting threads takes longer than it saves.
    pub parallel_min: u64,
}

/// The properties of a model. Each is known by its index in `names`.
#[derive(Clone, Default)]
pub(crate) struct PropertyList {
    pub names: Vec<&'static str>,
    /// Number of properties. This is also the index under which a panic of the model's code is reported.
    pub count: usize,
    /// Properties that must hold in every state.
    pub always: PropertySet,
    /// True if a property reads pairs of actors.
    pub reads_pairs: bool,
    /// True if a property reads the states of all actors together, without the network.
    pub reads_all: bool,
    /// True if a property reads the states of all actors together with the last step.
    pub reads_transitions: bool,
    /// Properties that read whole states of actors.
    pub of_states: PropertySet,
}

/// A set of properties, in which bit `i` stands for the property with index `i`.
///
/// A model of actors has at most 32 properties, so its tables save space by storing such a set as a `u32`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PropertySet(pub u64);

impl PropertyList {
    /// Creates the list from the name and the expectation of each property. Returns an error if there are more than `max`,
    /// or if the engine cannot check one.
    pub fn new<'a>(
        properties: impl ExactSizeIterator<Item = (&'static str, &'a Expectation)>,
        max: usize,
    ) -> Result<PropertyList, Error> {
        let count = properties.len();
        if count > max {
            return Err(Error::TooManyProperties(count));
        }

        let mut list = PropertyList {
            count,
            ..PropertyList::default()
        };
        for (index, (name, expectation)) in properties.enumerate() {
            match expectation {
                Expectation::Always => list.always.insert(index),
                Expectation::Sometimes => {}
                Expectation::Eventually => return Err(Error::Eventually(name)),
            }
            list.names.push(name);
        }
        Ok(list)
    }

    /// Returns whether a property reads whole states of actors.
    pub fn reads_states(&self) -> bool {
        !self.of_states.is_empty()
    }

    /// Returns whether the findings include the violation of an `always` property, or a panic.
    pub fn has_violation(&self, findings: PropertySet) -> bool {
        findings.intersects(self.always) || findings.contains(self.count)
    }
}

impl PropertySet {
    pub const EMPTY: PropertySet = PropertySet(0);

    /// Returns the indexes of the `items` for which `predicate` holds.
    #[cfg(feature = "distributed")]
    pub fn matching<T>(items: &[T], predicate: impl Fn(&T) -> bool) -> PropertySet {
        let mut set = PropertySet::EMPTY;
        for (index, item) in items.iter().enumerate() {
            if predicate(item) {
                set.insert(index);
            }
        }
        set
    }

    #[inline]
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    #[inline]
    pub fn contains(self, property: usize) -> bool {
        self.0 >> property & 1 == 1
    }

    #[inline]
    pub fn insert(&mut self, property: usize) {
        self.0 |= 1 << property;
    }

    #[inline]
    pub fn intersects(self, other: PropertySet) -> bool {
        self.0 & other.0 != 0
    }

    #[inline]
    pub fn without(self, other: PropertySet) -> PropertySet {
        PropertySet(self.0 & !other.0)
    }
}

impl From<u32> for PropertySet {
    #[inline]
    fn from(bits: u32) -> PropertySet {
        PropertySet(bits.into())
    }
}

impl BitOrAssign for PropertySet {
    #[inline]
    fn bitor_assign(&mut self, other: PropertySet) {
        self.0 |= other.0;
    }
}
