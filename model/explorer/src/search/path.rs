//! Reconstructs the path to a discovery, and confirms it.
//!
//! The tables know the path only as numbers. To confirm it, stateright's own model replays the actions, and the
//! property is evaluated again in the last state.

use stateright::actor::{ActorModelState, Id};
use stateright::{Expectation, Model};

use crate::api::error::Error;
use crate::api::system::{Action, Reads, System};
use crate::compile::inbox::{borrowed, envelopes};
use crate::compile::machine::Machine;
use crate::compile::typed::TypedModel;
use crate::search::Search;
use crate::search::candidate::{LastStep, StepId};
use crate::store::records::NONE;

/// A path as numbers.
#[derive(Default)]
pub(crate) struct NumberedPath {
    /// States, starting with the initial one. No state follows a step that panics.
    pub states: Vec<Vec<u32>>,
    /// The step that leaves each state.
    pub steps: Vec<StepId>,
}

impl<const W: usize> Search<'_, W> {
    /// Returns the path from the initial state up to and including the step `last`.
    pub fn path(&self, last: &LastStep) -> Result<NumberedPath, Error> {
        // Each step is known by its id or, in exact mode, by the number of the state that it leads to.
        let mut steps = if last.via.is_panic() { Vec::new() } else { vec![(NONE, Some(last.via.0))] };
        let predecessor =
            |at| self.records.predecessor(at).map_err(|(path, error)| Error::spill(path, &error));
        let mut at = last.parent;
        while let Some((parent, via)) = predecessor(at)? {
            steps.push((at, via));
            at = parent;
            // Damaged files could contain a cycle.
            if steps.len() > self.depth as usize + 1 {
                return Err(Error::Unconfirmed("its stored path is longer than the search was deep".into()));
            }
        }
        steps.reverse();
        let is_next = |at: usize, step: StepId, next: &[u32]| match steps[at] {
            (_, Some(via)) => via == step.0,
            (state, None) => self.records.read(state)[..next.len()] == *next,
        };
        self.machine.follow(steps.len(), &is_next, Some(last.via).filter(|via| via.is_panic()))
    }
}

impl Machine<'_> {
    /// Takes `length` steps from the initial state, and then the step that `panics`, if there is one. `is_next` gets a
    /// position on the path, a step and its next state, and returns whether that is the step to take there.
    pub fn follow(
        self,
        length: usize,
        is_next: &dyn Fn(usize, StepId, &[u32]) -> bool,
        panics: Option<StepId>,
    ) -> Result<NumberedPath, Error> {
        let mut path = NumberedPath { states: vec![self.code.initial()], steps: Vec::new() };
        for at in 0..length {
            let step = self.steps(&path.states[at]).into_iter().find(|(step, next)| is_next(at, *step, next));
            let (step, next) =
                step.ok_or(Error::Unconfirmed("a step on its path was not found again".into()))?;
            path.steps.push(step);
            path.states.push(next);
        }
        path.steps.extend(panics);
        Ok(path)
    }
}

impl<S: System + ?Sized> TypedModel<'_, S> {
    /// Returns the actions on a path, after replaying them in stateright's own model and evaluating the property there.
    /// `property` is the index of the property that has a finding at the end. That of a panic is after the last one.
    pub fn actions(&self, path: &NumberedPath, property: usize) -> Result<Vec<Action<S>>, Error> {
        let actions = self.unconfirmed_actions(path);
        // A finding in the initial state needs no confirmation.
        let Some(last) = path.steps.last() else { return Ok(actions) };
        let model = self.system.model();
        let mut after = model.init_states().pop().ok_or(Error::Unconfirmed("no initial state".into()))?;
        let mut before = after.clone();
        for action in &actions[..actions.len() - usize::from(last.is_panic())] {
            let next = model.next_state(&after, action.clone());
            let next = next.ok_or_else(|| Error::Unconfirmed(format!("stateright ignores {action:?}")))?;
            before = std::mem::replace(&mut after, next);
        }
        let is_confirmed = self.properties.list.get(property).is_none_or(|property| {
            self.has_result(&property.reads, property.expectation != Expectation::Always, &before, &after)
        });
        is_confirmed.then_some(actions).ok_or(Error::Unconfirmed("the property has another result".into()))
    }

    /// Returns the actions on a path. The beginning of a term is none.
    pub fn unconfirmed_actions(&self, path: &NumberedPath) -> Vec<Action<S>> {
        let steps = path.states.iter().zip(&path.steps).filter(|(_, via)| **via != StepId::NEXT_TERM);
        steps.map(|(state, via)| self.action_of(state, *via)).collect()
    }

    /// Returns the actions on a path of a reduced search, and the deliveries that happen at once in its states.
    pub fn guide_along(&self, path: &NumberedPath) -> Vec<Action<S>> {
        let (machine, mut guide) = (self.machine(), self.unconfirmed_actions(path));
        for cell in path.states.iter().flat_map(|state| &state[..machine.actors]) {
            let cell = machine.cells.get(*cell);
            guide.extend(
                machine.reactions_at_once(cell).map(|reaction| self.action(cell.local, reaction.event)),
            );
        }
        guide
    }

    /// Returns whether a condition has this `result` in the state `after`, or in the step that leads there.
    fn has_result(
        &self,
        reads: &Reads<S>,
        result: bool,
        before: &ActorModelState<S::Actor, S::History>,
        after: &ActorModelState<S::Actor, S::History>,
    ) -> bool {
        let actors = || after.actor_states.iter().enumerate().map(|(id, state)| (Id::from(id), &**state));
        match reads {
            Reads::State(holds) => holds(self.system.model(), after) == result,
            Reads::One(holds) => actors().any(|(id, state)| holds(id, state) == result),
            Reads::Pair(holds) => actors().any(|a| actors().any(|b| a.0 != b.0 && holds(a, b) == result)),
            Reads::All(holds) => holds(&actors().map(|(_, state)| state).collect::<Vec<_>>()) == result,
            Reads::History(holds) => holds(&after.history) == result,
            Reads::Step(holds) => {
                let mut steps = actors().zip(&before.actor_states);
                steps.any(|((id, is), was)| **was != *is && holds(id, was, is) == result)
            }
            Reads::Message(holds) => {
                envelopes(&after.network).iter().any(|sent| holds(borrowed(sent)) == result)
            }
        }
    }
}
