//! Builds whole states in stateright's representation.
//!
//! Properties of whole states need one for every new state, and a boundary needs one for every candidate. Consecutive
//! states usually differ in one actor and a few messages. So the last state is kept, and only the differences are
//! changed.

use std::sync::Arc;

use stateright::actor::{ActorModelState, Envelope, Network};

use super::TypedModel;
use crate::api::system::{Msg, Reads, System};
use crate::compile::inbox::NetworkKind;
use crate::compile::machine::WholeStates;
use crate::watchdog::{self, Call};

/// Builder of whole states. It keeps the last state, to change only the differences.
pub(crate) struct StateBuilder<'m, S: System + ?Sized> {
    model: &'m TypedModel<'m, S>,
    /// The state `built` as ids: each actor's cell (its state and inbox), then the global part.
    numbers: Vec<u32>,
    built: Option<ActorModelState<S::Actor, S::History>>,
}

impl<'m, S: System + ?Sized> StateBuilder<'m, S> {
    pub fn new(model: &'m TypedModel<'m, S>) -> Self {
        StateBuilder { model, numbers: Vec::new(), built: None }
    }

    /// Converts a state from numbers (the cell of each actor, then the global part) to stateright's representation.
    fn build(&mut self, state: &[u32]) -> &ActorModelState<S::Actor, S::History> {
        // The old state is taken out, so that nothing half changed remains if a clone in the model's code panics.
        let full_state = match self.built.take() {
            Some(mut full_state) => {
                self.update(state, &mut full_state);
                full_state
            }
            None => self.create(state),
        };
        self.numbers.clear();
        self.numbers.extend_from_slice(state);
        self.built.insert(full_state)
    }

    fn create(&self, state: &[u32]) -> ActorModelState<S::Actor, S::History> {
        let (model, tables) = (self.model, &self.model.tables);
        let cells: Vec<_> = state[..tables.actors].iter().map(|&cell| tables.cells.get(cell)).collect();
        let locals: Vec<_> = cells.iter().map(|cell| model.local(cell.local)).collect();
        let global = tables.globals.get(state[tables.actors]);
        let messages = cells.iter().flat_map(|cell| tables.messages(cell));
        let numbers = messages.chain(global.undeliverable.iter().copied());
        let envelopes = numbers.map(|at| model.envelope(at).clone());
        let network = match tables.network {
            NetworkKind::Set => {
                let last = global.last.map(|at| model.envelope(at).clone());
                Network::new_unordered_duplicating_with_last_msg(envelopes, last)
            }
            NetworkKind::Bag => Network::new_unordered_nonduplicating(envelopes),
            NetworkKind::Queues => Network::new_ordered(envelopes),
        };
        ActorModelState {
            actor_states: locals.iter().map(|local| Arc::clone(&local.state)).collect(),
            network,
            timers_set: locals.iter().map(|local| local.timers_set()).collect(),
            random_choices: locals.iter().map(|local| local.random_choices()).collect(),
            crashed: locals.iter().map(|local| local.crashed).collect(),
            history: model.history(state[tables.actors]).clone(),
            actor_storages: locals.iter().map(|local| local.storage.clone()).collect(),
        }
    }

    fn update(&self, state: &[u32], full_state: &mut ActorModelState<S::Actor, S::History>) {
        let (model, tables) = (self.model, &self.model.tables);
        let actors = tables.actors;
        for (actor, (&old, &new)) in self.numbers[..actors].iter().zip(state).enumerate() {
            if old != new {
                let (old, new) = (tables.cells.get(old), tables.cells.get(new));
                if old.local != new.local {
                    let (was, local) = (model.local(old.local), model.local(new.local));
                    full_state.actor_states[actor] = Arc::clone(&local.state);
                    if was.timers != local.timers {
                        full_state.timers_set[actor] = local.timers_set();
                    }
                    if was.choices != local.choices {
                        full_state.random_choices[actor] = local.random_choices();
                    }
                    full_state.crashed[actor] = local.crashed;
                    full_state.actor_storages[actor].clone_from(&local.storage);
                }
                exchange(model, &mut full_state.network, &tables.messages(old), &tables.messages(new));
            }
        }
        let (old, new) = (self.numbers[actors], state[actors]);
        if old != new {
            full_state.history.clone_from(model.history(new));
            let (old, new) = (tables.globals.get(old), tables.globals.get(new));
            exchange(model, &mut full_state.network, &old.undeliverable, &new.undeliverable);
            if let Network::UnorderedDuplicating(_, last) = &mut full_state.network
                && old.last != new.last
            {
                *last = new.last.map(|at| model.envelope(at).clone());
            }
        }
    }
}

impl<S: System + ?Sized> WholeStates for StateBuilder<'_, S> {
    fn findings(&mut self, state: &[u32], skipped: u64) -> u32 {
        let (properties, model) = (&self.model.properties, self.model.system.model());
        let state = self.build(state);
        properties.findings_except(
            skipped,
            |reads, reported| matches!(reads, Reads::State(holds) if holds(model, state) == reported),
        )
    }

    fn is_within(&mut self, state: &[u32]) -> bool {
        let model = self.model.system.model();
        let state = self.build(state);
        watchdog::during(Call::Boundary, || (model.within_boundary)(&model.cfg, state))
    }
}

/// Replaces the messages `old` by `new` in the network.
fn exchange<S: System + ?Sized>(
    model: &TypedModel<S>,
    network: &mut Network<Msg<S>>,
    old: &[u32],
    new: &[u32],
) {
    let envelope = |at: u32| model.envelope(at);
    if let Network::Ordered(queues) = network {
        if old != new {
            let flow = |at: u32| (envelope(at).src, envelope(at).dst);
            for &at in old {
                queues.remove(&flow(at));
            }
            for &at in new {
                queues.entry(flow(at)).or_default().push_back(envelope(at).msg.clone());
            }
        }
        return;
    }
    let (mut old, mut new) = (old.iter().peekable(), new.iter().peekable());
    loop {
        match (old.peek().copied(), new.peek().copied()) {
            (Some(&gone), come) if come.is_none_or(|&come| gone < come) => {
                old.next();
                take(network, envelope(gone));
            }
            (gone, Some(&come)) if gone.is_none_or(|&gone| come < gone) => {
                new.next();
                put(network, envelope(come));
            }
            (None, None) => return,
            _ => {
                old.next();
                new.next();
            }
        }
    }
}

fn take<M: Clone + Eq + std::hash::Hash>(network: &mut Network<M>, envelope: &Envelope<M>) {
    match network {
        Network::UnorderedDuplicating(set, _) => drop(set.remove(envelope)),
        Network::UnorderedNonDuplicating(bag) => match bag.get_mut(envelope) {
            Some(copies) if *copies > 1 => *copies -= 1,
            _ => drop(bag.remove(envelope)),
        },
        Network::Ordered(_) => unreachable!("queues are replaced as a whole"),
    }
}

fn put<M: Clone + Eq + std::hash::Hash>(network: &mut Network<M>, envelope: &Envelope<M>) {
    match network {
        Network::UnorderedDuplicating(set, _) => drop(set.insert(envelope.clone())),
        Network::UnorderedNonDuplicating(bag) => match bag.get_mut(envelope) {
            Some(copies) => *copies += 1,
            None => drop(bag.insert(envelope.clone(), 1)),
        },
        Network::Ordered(_) => unreachable!("queues are replaced as a whole"),
    }
}
