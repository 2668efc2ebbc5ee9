//! Runs stateright's own model, without the tables: to confirm what they found, and for random walks.

use stateright::Model;
use stateright::actor::{ActorModelAction, ActorModelState, Envelope, Id, Network};

use super::{TypedModel, state_builder};
use crate::api::error::Error;
use crate::api::system::{Action, Reads, System};
use crate::compile::inbox::{Ignored, borrowed, envelopes};
use crate::search::facts::PropertySet;
use crate::search::result::NumberedDiscovery;
use crate::walk::Walkable;
use crate::watchdog::{self, Call};

/// A state of stateright's model, with the budgets that only the engine knows.
pub(crate) struct DirectState<S: System + ?Sized> {
    model: ActorModelState<S::Actor, S::History>,
    /// Used amount of each budget.
    spent: Vec<u32>,
}

impl<S: System + ?Sized> Clone for DirectState<S> {
    fn clone(&self) -> Self {
        DirectState {
            model: self.model.clone(),
            spent: self.spent.clone(),
        }
    }
}

impl<S: System + ?Sized> Walkable for TypedModel<'_, S> {
    type State = DirectState<S>;
    type Action = Action<S>;

    fn starts(&self) -> Vec<(usize, Self::State)> {
        let mut starts = Vec::new();
        for model in watchdog::during(Call::Start, || self.system.model().init_states()) {
            if self.is_within(&model) {
                let spent = vec![0; self.budgets.len()];
                starts.push((0, DirectState { model, spent }));
            }
        }
        starts
    }

    fn choices(&self, state: &Self::State) -> Vec<Action<S>> {
        let mut actions = Vec::new();
        self.system.model().actions(&state.model, &mut actions);
        actions
    }

    fn take(&self, from: &Self::State, action: &Action<S>) -> Option<Self::State> {
        let system = self.system;
        let state = &from.model;

        // An action without budget is impossible. A delivery is tried anyway, because it needs no budget if its
        // receiver ignores the message.
        let mut spent = from.spent.clone();
        let is_affordable = system
            .cause(action)
            .is_none_or(|cause| system.spend(&self.budgets, cause, &mut spent));
        if !is_affordable && !matches!(action, ActorModelAction::Deliver { .. }) {
            return None;
        }

        let (call, actor) = match action {
            ActorModelAction::Deliver { dst, .. } => (Call::Message, *dst),
            ActorModelAction::Drop(envelope) => (Call::Message, envelope.dst),
            ActorModelAction::Timeout(id, _) => (Call::Timer, *id),
            ActorModelAction::Crash(id) | ActorModelAction::Recover(id) => (Call::Start, *id),
            ActorModelAction::SelectRandom { actor, .. } => (Call::Random, *actor),
        };
        let next = watchdog::during(call, || system.model().next_state(state, action.clone()));
        // stateright has no next state if the actor ignores the action. An ignored delivery may still be a step.
        let Some(next) = next else {
            let next = self.deliver_ignored(state, action)?;
            let spent = from.spent.clone();
            return self
                .is_within(&next)
                .then_some(DirectState { model: next, spent });
        };

        // The actor may not exist: a message to an unknown id can still be lost.
        let index = usize::from(actor);
        if let Some(before) = state.actor_states.get(index)
            && let Some(after) = next.actor_states.get(index)
            && let Some(news) = system.observation(before, after)
        {
            system.record_observation(news, &mut spent);
        }
        (is_affordable && self.is_within(&next)).then_some(DirectState { model: next, spent })
    }

    fn judge(&self, before: &Self::State, after: &Self::State, skipped: u64) -> u64 {
        let is_found =
            |reads: &Reads<S>, result| self.has_result(reads, result, &before.model, &after.model);
        self.properties
            .findings_except(PropertySet(skipped), is_found)
            .into()
    }
}

impl<S: System + ?Sized> TypedModel<'_, S> {
    /// Replays the actions of a discovery, and evaluates its property again in the last state.
    pub fn confirm(&self, found: &NumberedDiscovery, actions: &[Action<S>]) -> Result<(), Error> {
        let Some((_, mut after)) = self.starts().pop() else {
            return Err(Error::Unconfirmed("no initial state".into()));
        };
        let mut before = after.clone();

        // The last action of a path to a panic is not replayed, because it may panic again.
        let length = actions.len() - usize::from(found.message.is_some());
        for action in &actions[..length] {
            let Some(next) = self.take(&after, action) else {
                return Err(Error::Unconfirmed(format!("stateright ignores {action:?}")));
            };
            before = std::mem::replace(&mut after, next);
        }

        let evaluate = |wanted: u64| {
            let skipped = !wanted;
            self.judge(&before, &after, skipped)
        };
        if !found.is_confirmed(&self.tables.properties, evaluate) {
            return Err(Error::Unconfirmed("the property has another result".into()));
        }
        Ok(())
    }

    /// Returns the state after the delivery of a message that its receiver ignores, for which stateright has no next
    /// state. Returns `None` for any other action, and if the search does not take such steps.
    fn deliver_ignored(
        &self,
        state: &ActorModelState<S::Actor, S::History>,
        action: &Action<S>,
    ) -> Option<ActorModelState<S::Actor, S::History>> {
        let ActorModelAction::Deliver { src, dst, msg } = action else {
            return None;
        };
        let is_running = state.crashed.get(usize::from(*dst)) == Some(&false);
        if self.tables.ignored == Ignored::Skipped || !is_running {
            return None;
        }

        let envelope = Envelope {
            src: *src,
            dst: *dst,
            msg: msg.clone(),
        };
        let is_recorded = self.tables.ignored == Ignored::Recorded;
        let mut next = state.clone();
        if is_recorded {
            let model = self.system.model();
            let history = (model.record_msg_in)(&model.cfg, &state.history, borrowed(&envelope));
            next.history = history.unwrap_or(next.history);
        }
        match &mut next.network {
            Network::UnorderedDuplicating(_, last) if is_recorded => *last = Some(envelope),
            Network::UnorderedDuplicating(..) => {}
            network => state_builder::take(network, &envelope),
        }
        Some(next)
    }

    fn is_within(&self, state: &ActorModelState<S::Actor, S::History>) -> bool {
        !self.tables.has_boundary
            || watchdog::during(Call::Boundary, || {
                Model::within_boundary(self.system.model(), state)
            })
    }

    /// Returns whether a condition has this `result` in the state `after`, or in the step that leads there.
    fn has_result(
        &self,
        reads: &Reads<S>,
        result: bool,
        before: &ActorModelState<S::Actor, S::History>,
        after: &ActorModelState<S::Actor, S::History>,
    ) -> bool {
        let actors = || {
            after
                .actor_states
                .iter()
                .enumerate()
                .map(|(id, state)| (Id::from(id), &**state))
        };

        match reads {
            Reads::State(holds) => holds(self.system.model(), after) == result,
            Reads::One(holds) => actors().any(|(id, state)| holds(id, state) == result),
            Reads::Pair(holds) => actors().any(|first| {
                let mut others = actors().filter(|(id, _)| *id != first.0);
                others.any(|second| holds(first, second) == result)
            }),
            Reads::All(holds) => {
                holds(&actors().map(|(_, state)| state).collect::<Vec<_>>()) == result
            }
            Reads::History(holds) => holds(&after.history) == result,
            Reads::Step(holds) => {
                let mut steps = actors().zip(&before.actor_states);
                steps.any(|((id, new), old)| **old != *new && holds(id, old, new) == result)
            }
            Reads::Message(holds) => envelopes(&after.network)
                .iter()
                .any(|sent| holds(borrowed(sent)) == result),
        }
    }
}
