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
use crate::api::report::Claim;
use crate::api::system::{Msg, Property, Reads, State, System};
use crate::compile::inbox::borrowed;
use crate::watchdog::{self, Call};

/// All properties of a model.
pub(crate) struct Properties<S: System + ?Sized> {
    pub list: Vec<Property<S>>,
    pub facts: PropertyList,
}

/// Facts about the properties that the search needs. Unlike [`Properties`], they do not depend on the model's types.
#[derive(Clone, Default)]
pub(crate) struct PropertyList {
    pub claims: Vec<(&'static str, Claim)>,
    pub count: usize,
    /// Bit set of the properties with [`Expectation::Always`].
    pub always: u64,
    /// Bit set of the properties that are decided on the state graph. Their finding is that a state meets the goal.
    pub goals: u64,
    /// Bit set of the `eventually` properties among them.
    pub eventually: u64,
    /// True if a property reads pairs of actors.
    pub reads_pairs: bool,
    /// True if a property reads the states of all actors together, without the network.
    pub reads_all: bool,
    /// Bit set of the properties that read whole states.
    pub of_states: u64,
}

impl PropertyList {
    /// Returns an error if there are more than `max` properties.
    pub fn new(claims: Vec<(&'static str, Claim)>, max: usize) -> Result<PropertyList, Error> {
        let count = claims.len();
        if count > max {
            return Err(Error::TooManyProperties(count));
        }
        let bits = |is: fn(Claim) -> bool| {
            claims
                .iter()
                .rfold(0, |bits, (_, claim)| bits << 1 | u64::from(is(*claim)))
        };
        let (always, goals) = (
            bits(|claim| claim == Claim::Always),
            bits(Claim::needs_graph),
        );
        let eventually = bits(|claim| claim == Claim::Eventually);
        Ok(PropertyList {
            claims,
            count,
            always,
            goals,
            eventually,
            ..PropertyList::default()
        })
    }
}

impl<S: System + ?Sized> Properties<S> {
    /// Returns an error if these properties cannot be checked. `claims` replace the expectations of the first ones.
    pub fn new(
        list: Vec<Property<S>>,
        mut claims: Vec<(&'static str, Claim)>,
    ) -> Result<Properties<S>, Error> {
        let mut goals = list
            .iter()
            .filter(|property| property.expectation == Expectation::Eventually);
        if let Some(goal) =
            goals.find(|goal| matches!(goal.reads, Reads::Step(_) | Reads::Message(_)))
        {
            return Err(Error::Eventually(goal.name));
        }
        claims.extend(list[claims.len()..].iter().map(Property::claim));
        let facts = PropertyList {
            reads_pairs: list
                .iter()
                .any(|property| matches!(property.reads, Reads::Pair(_))),
            reads_all: list
                .iter()
                .any(|property| matches!(property.reads, Reads::All(_))),
            of_states: list.iter().rfold(0, |bits, property| {
                bits << 1 | u64::from(matches!(property.reads, Reads::State(_)))
            }),
            ..PropertyList::new(claims, PROPERTIES_MAX)?
        };
        Ok(Properties { list, facts })
    }

    /// Returns the properties for which `is_found` holds, as a bit set. It gets a property's condition, and the result
    /// of that condition that must be reported: false for `always`, true for `sometimes`.
    pub fn findings(&self, is_found: impl Fn(&Reads<S>, bool) -> bool) -> u32 {
        self.findings_except(0, is_found)
    }

    /// Returns the same as `findings`, without evaluating the properties in the bit set `skipped`.
    pub fn findings_except(&self, skipped: u64, is_found: impl Fn(&Reads<S>, bool) -> bool) -> u32 {
        let mut bits = 0;
        for (at, property) in self.list.iter().enumerate() {
            let evaluate =
                || is_found(&property.reads, property.expectation != Expectation::Always);
            bits |=
                u32::from(skipped >> at & 1 == 0 && watchdog::during(Call::Property(at), evaluate))
                    << at;
        }
        bits
    }

    /// Returns the properties of single actors that this actor state violates or reaches, as a bit set.
    pub fn of_local(&self, id: Id, state: &State<S>) -> u32 {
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

    /// Returns the properties that this message violates or reaches, as a bit set.
    pub fn of_message(&self, envelope: &Envelope<Msg<S>>) -> u32 {
        let envelope = borrowed(envelope);
        self.findings(
            |reads, reported| matches!(reads, Reads::Message(holds) if holds(envelope) == reported),
        )
    }

    /// Returns the properties that this history violates or reaches, as a bit set.
    pub fn of_history(&self, history: &S::History) -> u32 {
        self.findings(
            |reads, reported| matches!(reads, Reads::History(holds) if holds(history) == reported),
        )
    }

    /// Returns the properties that this pair of actors violates or reaches, in either order, as a bit set.
    pub fn of_pair(&self, a: (Id, &State<S>), b: (Id, &State<S>)) -> u32 {
        self.findings(|reads, reported| {
            matches!(reads, Reads::Pair(holds) if holds(a, b) == reported || holds(b, a) == reported)
        })
    }

    /// Returns the properties that the states of all actors together violate or reach, as a bit set.
    pub fn of_tuple(&self, states: &[&State<S>]) -> u32 {
        self.findings(
            |reads, reported| matches!(reads, Reads::All(holds) if holds(states) == reported),
        )
    }
}
