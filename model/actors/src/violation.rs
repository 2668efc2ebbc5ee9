//! A violated property, with the execution that violates it. Every search returns this; `raftlab-traces` explains it.

use std::fmt;

use crate::condition::{LastStep, Moment};
use crate::event::Action;
use crate::property::Property;
use crate::state::{RaftModel, State, at};

/// A violation that a replay on the model has confirmed.
pub struct Violation {
    /// Violated property.
    pub property: &'static Property,
    /// Description of the violation in the last state.
    pub why: String,
    /// True if no shorter execution violates the property.
    pub shortest: bool,
    /// Model in which the execution takes place.
    pub model: RaftModel,
    /// Steps of the execution, from the initial state of the model.
    pub actions: Vec<Action>,
    /// The initial state, and the state after each step.
    states: Vec<State>,
}

impl Violation {
    /// Takes the `actions` in a model. Returns `None` if one is not possible, or if `property` holds after the last.
    pub fn replay(
        model: &RaftModel,
        property: &'static Property,
        actions: Vec<Action>,
    ) -> Option<Violation> {
        let mut states = vec![model.initial()];
        for action in &actions {
            states.push(model.next(states.last()?, action.clone())?);
        }

        let unexplained = Violation {
            property,
            why: String::new(),
            shortest: false,
            model: model.clone(),
            actions,
            states,
        };
        Some(Violation {
            why: unexplained.violates(property)?,
            ..unexplained
        })
    }

    /// Returns the number of steps.
    pub fn steps(&self) -> usize {
        self.actions.len()
    }

    /// Returns the state after the last step.
    pub fn last(&self) -> &State {
        &self.states[self.steps()]
    }

    /// Returns the [name](Property::name_in) of what is broken.
    pub fn name(&self) -> &'static str {
        self.property.name_in(&self.last().servers())
    }

    /// Returns how the execution violates some `property`, or `None` if it does not.
    pub fn violates(&self, property: &Property) -> Option<String> {
        let events: Vec<_> = self.actions.iter().map(at).collect();
        let moment = |steps: usize| {
            let step = steps.checked_sub(1).and_then(|last| {
                let (id, event) = events[last].as_ref()?;
                let before = self.states[last].server(*id);
                Some(LastStep { before, event })
            });
            Moment {
                servers: self.states[steps].servers(),
                step,
            }
        };
        property.violation_after(self.steps(), &moment)
    }
}

impl fmt::Debug for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, why) = (self.property.name, &self.why);
        write!(f, "{name} is violated after {:?}: {why}", self.actions)
    }
}
