//! Lists the steps from a state, and translates them to actions of stateright.

use stateright::actor::ActorModelAction;

use crate::api::system::{Action, System};
use crate::compile::machine::Machine;
use crate::compile::typed::TypedModel;
use crate::search::candidate::StepId;

impl<S: System + ?Sized> TypedModel<'_, S> {
    /// Returns the stateright action of the step `via` from `state`.
    pub fn action_of(&self, state: &[u32], via: StepId) -> Action<S> {
        let machine = self.machine();
        let global = state[machine.actors];
        // A step that belongs to no actor is the loss of an undeliverable message.
        if via.actor() == machine.actors {
            let lost = machine.losses(global)[via.step()].envelope;
            return ActorModelAction::Drop(self.envelope(lost).clone());
        }

        let cell = state[via.actor()];
        let row = machine.row_in(state, via.actor());
        let panicking_reaction = if via.is_panic() {
            machine.summaries.get(row.summary).panic
        } else {
            None
        };
        let reaction = panicking_reaction.unwrap_or_else(|| row.steps[via.step()].reaction());
        self.action(
            machine.cells.get(cell).local,
            machine.reaction(reaction).event,
        )
    }
}

impl Machine<'_> {
    /// Returns the kind of action of the step `via` from `state`, as an index in [`System::kinds`].
    pub fn kind(&self, state: &[u32], via: StepId) -> u8 {
        if via.actor() == self.actors {
            return self.losses(state[self.actors])[via.step()].kind;
        }
        self.reaction(self.row_in(state, via.actor()).steps[via.step()].reaction())
            .kind
    }

    /// Returns every step from `state`, with the next state. A state has the number of each actor's *cell* (its own
    /// state and its inbox), followed by the number of the global part, which holds the budgets and the history.
    pub fn steps(&self, state: &[u32]) -> Vec<(StepId, Vec<u32>)> {
        let global = state[self.actors];
        let cells: Vec<_> = state[..self.actors]
            .iter()
            .map(|&cell| self.cells.get(cell))
            .collect();
        let may_crash = self.may_crash(&cells);
        let mut steps = Vec::new();

        // The steps of the actors, which the row of each cell lists. A step is impossible if it
        // would crash one actor too many.
        for actor in 0..self.actors {
            for (index, step) in self.row_in(state, actor).steps.iter().enumerate() {
                let reaction = self.reaction(step.reaction());
                if reaction.is_crash && !may_crash {
                    continue;
                }

                // A step replaces the actor's cell and the global part, and adds its messages to the cells of their
                // receivers. `sends` lists each receiver once and never the actor itself (`step.cell` has the messages
                // to itself), so `state[to]` still equals `next[to]`.
                let mut next = state.to_vec();
                next[actor] = step.cell;
                next[self.actors] = self.apply_effect(global, reaction.effect);
                for sending in &reaction.sends {
                    let to = sending.to as usize;
                    next[to] = self.add(state[to], sending.bundle);
                }
                steps.push((StepId::new(actor, index, reaction.changes_actor), next));
            }
        }

        // The steps that belong to no actor: losing a message to an actor that does not exist, and, in a search in term
        // order, beginning the next term.
        for (index, loss) in self.losses(global).into_iter().enumerate() {
            let mut next = state.to_vec();
            next[self.actors] = self.apply_effect(global, loss.effect);
            steps.push((StepId::loss(self.actors, index), next));
        }
        let mut next = state.to_vec();
        if self.begin_next_term(&mut next).is_some() {
            steps.push((StepId::NEXT_TERM, next));
        }

        // With this reduction, a message that only causes replies is answered within the step that sends it.
        if self.reductions.replies_at_once {
            for (_, next) in &mut steps {
                self.send_replies(next, state, |cell, bundle| self.add(cell, bundle));
            }
        }
        steps
    }
}
