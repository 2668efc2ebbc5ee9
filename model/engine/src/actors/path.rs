//! Follows a stored path through the tables, and turns it into actions.

use crate::api::error::Error;
use crate::api::system::{Action, System};
use crate::compile::machine::Machine;
use crate::compile::typed::TypedModel;
use crate::search::candidate::StepId;
use crate::search::path::Hop;

/// A path of actors as numbers.
pub(crate) struct NumberedPath {
    /// States, starting with the initial one. No state follows a step that panics.
    pub states: Vec<Vec<u32>>,
    /// The step that leaves each state.
    pub steps: Vec<StepId>,
}

impl Machine<'_> {
    /// Returns the states and steps of a path.
    pub fn follow(self, hops: &[Hop]) -> Result<NumberedPath, Error> {
        // The first hop only leads to the initial state. A final step that panics has no next state, so it cannot be
        // followed, and is appended afterwards.
        let (hops, panicking_step) = match &hops[1..] {
            [hops @ .., Hop::Via(last)] if last.is_panic() => (hops, Some(*last)),
            hops => (hops, None),
        };

        let is_next = |position: usize, step: StepId, next: &[u32]| match &hops[position] {
            Hop::Via(via) => *via == step,
            // A stored state is padded with zeros, so it may be longer than `next`.
            Hop::To(state) => state.starts_with(next),
        };
        let mut path = self.follow_by(hops.len(), &is_next)?;
        path.steps.extend(panicking_step);
        Ok(path)
    }

    /// Takes `length` steps from the initial state. `is_next` gets a position on the path, a step from there and
    /// its next state, and returns whether that is the step to take.
    pub(crate) fn follow_by(
        self,
        length: usize,
        is_next: &impl Fn(usize, StepId, &[u32]) -> bool,
    ) -> Result<NumberedPath, Error> {
        let mut path = NumberedPath {
            states: vec![self.code.initial()],
            steps: Vec::new(),
        };

        for position in 0..length {
            let from = &path.states[position];
            let mut steps = self.steps(from).into_iter();
            let Some((step, next)) = steps.find(|(step, next)| is_next(position, *step, next))
            else {
                return Err(Error::Unconfirmed(
                    "a step on its path was not found again".into(),
                ));
            };
            path.steps.push(step);
            path.states.push(next);
        }
        Ok(path)
    }
}

impl<S: System + ?Sized> TypedModel<'_, S> {
    /// Returns the actions on a path. The beginning of a term is not an action.
    pub fn actions(&self, path: &NumberedPath) -> Vec<Action<S>> {
        let mut actions = Vec::new();
        for (state, &via) in path.states.iter().zip(&path.steps) {
            if via != StepId::NEXT_TERM {
                actions.push(self.action_of(state, via));
            }
        }
        actions
    }

    /// Returns the actions on a path of a reduced search, and the deliveries that happen at once in its states.
    pub fn guide_along(&self, path: &NumberedPath) -> Vec<Action<S>> {
        let machine = self.machine();
        let mut guide = self.actions(path);
        for state in &path.states {
            for &cell in &state[..machine.actors] {
                let cell = machine.cells.get(cell);
                for reaction in machine.reactions_at_once(cell) {
                    guide.push(self.action(cell.local, reaction.event));
                }
            }
        }
        guide
    }
}
