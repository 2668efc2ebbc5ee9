//! Reconstructs the path to a discovery, and confirms it.
//!
//! The tables know the path only as numbers. To confirm it, stateright's own model replays the actions, and the
//! property is evaluated again in the last state.

use stateright::actor::{ActorModelState, Envelope, Id};
use stateright::{Expectation, Model};

use crate::candidate::{LastStep, StepId};
use crate::error::Error;
use crate::inbox::envelopes;
use crate::machine::Machine;
use crate::records::Records;
use crate::system::{Action, Reads, System};
use crate::typed::TypedModel;

/// The links from states to their parents.
pub(crate) struct Paths<'a, const W: usize> {
    pub records: &'a Records<W>,
    /// True if the states themselves are stored (exact mode). Otherwise, the steps that led to them are stored.
    pub exact: bool,
    /// Maximum length of a path. It protects against cycles in damaged files.
    pub depth: u32,
}

impl<const W: usize> Paths<'_, W> {
    /// Returns the states on the path to `last`, including `last` but not the initial state. Each comes with the step
    /// that leads to it, if steps are stored.
    pub fn to(&self, mut last: u32) -> Result<Vec<(u32, Option<StepId>)>, Error> {
        let mut path = Vec::new();
        let predecessor =
            |at| self.records.predecessor(at).map_err(|(path, error)| Error::spill(path, &error));
        while let Some((parent, via)) = predecessor(last)? {
            path.push((last, via.map(StepId)));
            last = parent;
            if path.len() > self.depth as usize {
                return Err(Error::Unconfirmed("its stored path is longer than the search was deep".into()));
            }
        }
        path.reverse();
        Ok(path)
    }
}

/// A path as numbers: each state, with the step that leaves it.
pub(crate) type NumberedPath = Vec<(Vec<u32>, StepId)>;

impl Machine<'_> {
    /// Returns the path from the initial state up to and including the step `found`.
    pub fn path<const W: usize>(self, paths: &Paths<W>, found: &LastStep) -> Result<NumberedPath, Error> {
        let mut state = self.code.initial();
        let mut path = Vec::new();
        for (number, via) in paths.to(found.parent)? {
            let is_there = |next: &[u32]| !paths.exact || paths.records.read(number)[..=self.actors] == *next;
            let (via, next) = self.step_to(&state, via, is_there)?;
            path.push((std::mem::replace(&mut state, next), via));
        }
        let last = self.last_step(&state, found)?;
        path.push((state, last));
        Ok(path)
    }

    /// Returns the step `via` and its next state. If `via` is `None`, returns the first step whose next state satisfies
    /// `leads`.
    fn step_to(
        &self,
        state: &[u32],
        via: Option<StepId>,
        leads: impl Fn(&[u32]) -> bool,
    ) -> Result<(StepId, Vec<u32>), Error> {
        let mut steps = self.steps(state).into_iter();
        let step = steps.find(|(own, next)| via.is_none_or(|via| via == *own) && leads(next));
        step.ok_or(Error::Unconfirmed("a step on its path was not found again".into()))
    }

    /// Returns the identifier of the step `found`, after checking that `state` has such a step.
    fn last_step(&self, state: &[u32], found: &LastStep) -> Result<StepId, Error> {
        let steps = self.steps(state).into_iter().map(|(via, _)| via);
        let is_there = found.via.is_panic() || steps.into_iter().any(|via| via == found.via);
        is_there.then_some(found.via).ok_or(Error::Unconfirmed("its last step was not found again".into()))
    }
}

impl<S: System> TypedModel<'_, S> {
    /// Returns the actions on a path, after confirming it. `at` is the index of the property that has a finding at its
    /// end, or `None` if the model's code panics there.
    pub fn actions(&self, path: &NumberedPath, at: Option<usize>) -> Result<Vec<Action<S>>, Error> {
        let actions: Vec<_> = path.iter().map(|(state, via)| self.action_of(state, *via)).collect();
        self.confirm(&actions, at, path.last().is_some_and(|(_, via)| via.is_panic()))?;
        Ok(actions)
    }

    /// Replays the actions in stateright's own model, and evaluates the property there.
    fn confirm(&self, actions: &[Action<S>], at: Option<usize>, panics: bool) -> Result<(), Error> {
        let model = self.system.model();
        let mut states = model.init_states();
        for action in &actions[..actions.len() - usize::from(panics)] {
            let last = states.last().ok_or(Error::Unconfirmed("no initial state".into()))?;
            let next = model.next_state(last, action.clone());
            states.push(next.ok_or_else(|| Error::Unconfirmed(format!("stateright ignores {action:?}")))?);
        }
        let Some(at) = at else { return Ok(()) };
        let reported = self.is_reported(at, &states);
        reported.then_some(()).ok_or(Error::Unconfirmed("the property has another result".into()))
    }

    /// Returns whether property `at` is violated (`always`) or reached (`sometimes`) at the end of this path.
    fn is_reported(&self, at: usize, path: &[ActorModelState<S::Actor, S::History>]) -> bool {
        let (own, model) = (&self.properties.list[at], self.system.model());
        let Some(last) = path.last() else { return false };
        let actors = || last.actor_states.iter().enumerate().map(|(id, state)| (Id::from(id), &**state));
        let reports = |holds| holds != (own.expectation == Expectation::Always);
        match &own.reads {
            Reads::State(holds) => reports(holds(model, last)),
            Reads::One(holds) => actors().any(|(id, state)| reports(holds(id, state))),
            Reads::Pair(holds) => actors().any(|a| actors().any(|b| a.0 != b.0 && reports(holds(a, b)))),
            Reads::All(holds) => reports(holds(&actors().map(|(_, state)| state).collect::<Vec<_>>())),
            Reads::History(holds) => reports(holds(&last.history)),
            Reads::Step(holds) => path.len().checked_sub(2).is_some_and(|before| {
                let before = path[before].actor_states.iter();
                actors()
                    .zip(before)
                    .any(|((id, after), before)| **before != *after && reports(holds(id, before, after)))
            }),
            Reads::Message(holds) => envelopes(&last.network).iter().any(|envelope| {
                let Envelope { src, dst, msg } = envelope;
                reports(holds(Envelope { src: *src, dst: *dst, msg }))
            }),
        }
    }
}
