//! Reconstructs paths from the links between states.

use crate::api::error::Error;
use crate::api::system::{Action, System};
use crate::compile::machine::Machine;
use crate::compile::typed::TypedModel;
use crate::search::Search;
use crate::search::candidate::StepId;
use crate::store::records::NONE;

/// What the search knows of a step. The first hop of a path leads to an initial state.
pub(crate) enum Hop {
    /// The step with this id.
    Via(StepId),
    /// A step to the state with these words, and its fairness class if that matters.
    To(Vec<u32>, Option<u32>),
}

/// A path of actors as numbers.
pub(crate) struct NumberedPath {
    /// States, starting with the initial one. No state follows a step that panics.
    pub states: Vec<Vec<u32>>,
    /// The step that leaves each state.
    pub steps: Vec<StepId>,
}

impl<const W: usize, C: Send + Sync> Search<'_, W, C> {
    /// Returns the path to the state `at`, without its last `skipped` hops.
    pub fn path(&self, mut at: u32, skipped: u32) -> Result<Vec<Hop>, Error> {
        let mut hops = Vec::new();
        // Damaged files could contain a cycle.
        for position in 0..=self.depth + 1 {
            if at == NONE {
                hops.reverse();
                return Ok(hops);
            }
            let (parent, via) = self.known().predecessor(at)?;
            if position >= skipped {
                hops.push(via.map_or_else(
                    || Hop::To(self.records.read(at).to_vec(), None),
                    |via| Hop::Via(StepId(via)),
                ));
            }
            at = parent;
        }
        Err(Error::Unconfirmed(
            "its stored path is longer than the search was deep".into(),
        ))
    }
}

impl Machine<'_> {
    /// Returns the states and steps of a path.
    pub fn follow(self, hops: &[Hop]) -> Result<NumberedPath, Error> {
        let (hops, panics) = match &hops[1..] {
            [hops @ .., Hop::Via(last)] if last.is_panic() => (hops, Some(*last)),
            hops => (hops, None),
        };
        let mut path = self.follow_by(hops.len(), &|at, from, step, next| match &hops[at] {
            Hop::Via(via) => *via == step,
            Hop::To(state, class) => {
                state.starts_with(next) && class.is_none_or(|class| class == self.class(from, step))
            }
        })?;
        path.steps.extend(panics);
        Ok(path)
    }

    /// Takes `length` steps from the initial state. `is_next` gets a position on the path, the state there, a step and
    /// its next state, and returns whether that is the step to take.
    pub fn follow_by(
        self,
        length: usize,
        is_next: &impl Fn(usize, &[u32], StepId, &[u32]) -> bool,
    ) -> Result<NumberedPath, Error> {
        let mut path = NumberedPath {
            states: vec![self.code.initial()],
            steps: Vec::new(),
        };
        for at in 0..length {
            let from = &path.states[at];
            let step = self
                .steps(from)
                .into_iter()
                .find(|(step, next)| is_next(at, from, *step, next));
            let (step, next) = step.ok_or(Error::Unconfirmed(
                "a step on its path was not found again".into(),
            ))?;
            path.steps.push(step);
            path.states.push(next);
        }
        Ok(path)
    }
}

impl<S: System + ?Sized> TypedModel<'_, S> {
    /// Returns the actions on a path. The beginning of a term is none.
    pub fn actions(&self, path: &NumberedPath) -> Vec<Action<S>> {
        let steps = path
            .states
            .iter()
            .zip(&path.steps)
            .filter(|(_, via)| **via != StepId::NEXT_TERM);
        steps
            .map(|(state, via)| self.action_of(state, *via))
            .collect()
    }

    /// Returns the actions on a path of a reduced search, and the deliveries that happen at once in its states.
    pub fn guide_along(&self, path: &NumberedPath) -> Vec<Action<S>> {
        let (machine, mut guide) = (self.machine(), self.actions(path));
        for cell in path
            .states
            .iter()
            .flat_map(|state| &state[..machine.actors])
        {
            let cell = machine.cells.get(*cell);
            guide.extend(
                machine
                    .reactions_at_once(cell)
                    .map(|reaction| self.action(cell.local, reaction.event)),
            );
        }
        guide
    }
}
