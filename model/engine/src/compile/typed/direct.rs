//! Runs stateright's own model, without the tables, to confirm what they have found.

use stateright::Model;
use stateright::actor::{ActorModelAction, ActorModelState, Id};

use super::TypedModel;
use crate::api::error::Error;
use crate::api::system::{Action, Reads, System};
use crate::search::result::NumberedDiscovery;
use crate::watchdog::{self, Call};

/// A state of stateright's model, with the budgets that only the engine knows.
struct DirectState<S: System + ?Sized> {
    model: ActorModelState<S::Actor, S::History>,
    /// Used amount of each budget.
    spent: Vec<u32>,
}

impl<S: System + ?Sized> TypedModel<'_, S> {
    /// Replays the actions of a discovery, and evaluates its property again in the last state.
    pub fn confirm(&self, found: &NumberedDiscovery, actions: &[Action<S>]) -> Result<(), Error> {
        let Some(mut after) = self.initial_state() else {
            return Err(Error::Unconfirmed("no initial state".into()));
        };
        let mut before = after.model.clone();

        // The last action of a path to a panic is not replayed, because it may panic again.
        let length = actions.len() - usize::from(found.message.is_some());
        for action in &actions[..length] {
            let Some(next) = self.next_state(&after, action) else {
                return Err(Error::Unconfirmed(format!("stateright ignores {action:?}")));
            };
            before = std::mem::replace(&mut after, next).model;
        }

        let last_action = actions[..length].last();
        let is_found = |reads: &Reads<S>, result| {
            self.has_result(reads, result, &before, last_action, &after.model)
        };
        found.confirm(|skipped| self.properties.findings_except(skipped, is_found).into())
    }

    /// Returns the initial state, unless it is outside the boundary.
    fn initial_state(&self) -> Option<DirectState<S>> {
        let model = watchdog::during(Call::Start, || self.system.model().init_states()).pop()?;
        let spent = vec![0; self.budgets.len()];
        self.is_within(&model)
            .then_some(DirectState { model, spent })
    }

    /// Returns the state after an action, or `None` if its actor ignores it, or a budget or the boundary forbids it.
    fn next_state(&self, from: &DirectState<S>, action: &Action<S>) -> Option<DirectState<S>> {
        let system = self.system;
        let state = &from.model;

        let mut spent = from.spent.clone();
        let is_affordable = system
            .cause(action)
            .is_none_or(|cause| system.spend(&self.budgets, cause, &mut spent));
        if !is_affordable {
            return None;
        }

        let (call, actor) = call_of::<S>(action);
        let next = watchdog::during(call, || system.model().next_state(state, action.clone()))?;

        // The actor may not exist: a message to an unknown id can still be lost.
        let index = usize::from(actor);
        if let Some(before) = state.actor_states.get(index)
            && let Some(after) = next.actor_states.get(index)
            && let Some(news) = system.observation(before, after)
        {
            system.record_observation(news, &mut spent);
        }
        self.is_within(&next)
            .then_some(DirectState { model: next, spent })
    }

    /// Returns whether a state is within the model's boundary.
    pub(super) fn is_within(&self, state: &ActorModelState<S::Actor, S::History>) -> bool {
        !self.tables.has_boundary
            || watchdog::during(Call::Boundary, || {
                Model::within_boundary(self.system.model(), state)
            })
    }

    /// Returns whether a property's condition evaluates to `result` in the state `after`, or in the step from `before`
    /// to `after`. For a condition on single actors or on pairs, one actor or pair with this result is enough.
    fn has_result(
        &self,
        reads: &Reads<S>,
        result: bool,
        before: &ActorModelState<S::Actor, S::History>,
        action: Option<&Action<S>>,
        after: &ActorModelState<S::Actor, S::History>,
    ) -> bool {
        let actors = || {
            after
                .actor_states
                .iter()
                .enumerate()
                .map(|(id, state)| (Id::from(id), &**state))
        };

        let states: Vec<_> = actors().map(|(_, state)| state).collect();

        match reads {
            Reads::State(holds) => holds(self.system.model(), after) == result,
            Reads::One(holds) => actors().any(|(id, state)| holds(id, state) == result),
            Reads::Pair(holds) => actors().any(|first| {
                let mut others = actors().filter(|(id, _)| *id != first.0);
                others.any(|second| holds(first, second) == result)
            }),
            Reads::All(holds) => holds(&states) == result,
            Reads::Step(holds) => {
                // As in the search, this kind of condition applies only to an actor whose state has changed.
                let mut steps = actors().zip(&before.actor_states);
                steps.any(|((id, new), old)| **old != *new && holds(id, old, new) == result)
            }
            Reads::Transition(holds) => {
                // This kind of condition gets all actor states, and optionally the step that has led to them: the actor
                // that has moved, its previous state, and the action. The search evaluates the condition both with and
                // without the step, so the result may come from either.
                let moved = action.and_then(|action| {
                    let (_, id) = call_of::<S>(action);
                    Some((id, &**before.actor_states.get(usize::from(id))?, action))
                });
                holds(&states, moved) == result || holds(&states, None) == result
            }
        }
    }
}

/// Returns the handler that an action calls, and its actor.
fn call_of<S: System + ?Sized>(action: &Action<S>) -> (Call, Id) {
    match action {
        ActorModelAction::Deliver { dst, .. } => (Call::Message, *dst),
        ActorModelAction::Drop(envelope) => (Call::Message, envelope.dst),
        ActorModelAction::Timeout(id, _) => (Call::Timer, *id),
        ActorModelAction::Crash(id) | ActorModelAction::Recover(id) => (Call::Start, *id),
        ActorModelAction::SelectRandom { actor, .. } => (Call::Random, *actor),
    }
}
