//! Builds whole states in stateright's representation.
//!
//! Properties of whole states need one for every new state, and a boundary needs one for every candidate. Consecutive
//! states usually differ in one actor and a few messages. So the last state is kept, and only the differences are
//! changed.

use std::collections::VecDeque;
use std::collections::btree_map::Entry;
use std::mem::swap;
use std::sync::Arc;

use stateright::actor::{ActorModelState, Envelope, Network, RandomChoices, Timers};

use super::TypedModel;
use crate::api::system::{Msg, Random, Reads, State, Storage, System, Timer};
use crate::compile::inbox::NetworkKind;
use crate::compile::machine::{Cell, WholeStates};
use crate::watchdog::{self, Call};

/// Number of actor states, and of histories, of which a thread keeps a copy.
const SPARES: usize = 1 << 10;

/// The parts of a whole state that belong to one actor.
type Parts<S> = (
    Arc<State<S>>,
    Timers<Timer<S>>,
    RandomChoices<Random<S>>,
    Option<Storage<S>>,
);

/// Copies of values with their numbers. Swapping one into the state is much faster than cloning it.
struct Spares<T>(Vec<Option<(u32, Box<T>)>>);

/// Builder of whole states. It keeps the last state, to change only the differences.
pub(crate) struct StateBuilder<'m, S: System + ?Sized> {
    model: &'m TypedModel<'m, S>,
    /// The state `built` as ids: each actor's cell (its state and inbox), then the global part.
    numbers: Vec<u32>,
    cells: Vec<&'m Cell>,
    built: Option<Box<ActorModelState<S::Actor, S::History>>>,
    parts: Spares<Parts<S>>,
    histories: Spares<S::History>,
    /// Empty queues, to use their memory again.
    queues: Vec<VecDeque<Msg<S>>>,
}

impl<T> Spares<T> {
    fn new() -> Self {
        Spares((0..SPARES).map(|_| None).collect())
    }

    /// Calls `swap`, which must replace the value with the number `new` by that with the number `old`.
    fn exchange(
        &mut self,
        (old, new): (u32, u32),
        copy: impl FnOnce() -> T,
        swap: impl FnOnce(&mut T),
    ) {
        let spare = self.0[new as usize % SPARES].take_if(|(number, _)| *number == new);
        let mut value = spare.map_or_else(|| Box::new(copy()), |(_, value)| value);
        swap(&mut value);
        self.0[old as usize % SPARES] = Some((old, value));
    }
}

impl<'m, S: System + ?Sized> StateBuilder<'m, S> {
    pub fn new(model: &'m TypedModel<'m, S>) -> Self {
        let (numbers, cells, queues) = (Vec::new(), Vec::new(), Vec::new());
        StateBuilder {
            model,
            numbers,
            cells,
            built: None,
            parts: Spares::new(),
            histories: Spares::new(),
            queues,
        }
    }

    /// Converts a state from numbers (the cell of each actor, then the global part) to stateright's representation.
    fn build(&mut self, state: &[u32]) -> &ActorModelState<S::Actor, S::History> {
        // The old state is taken out, so that nothing half changed remains if a clone in the model's code panics.
        let mut full_state = self
            .built
            .take()
            .unwrap_or_else(|| Box::new(self.create(state)));
        for (at, &new) in state.iter().enumerate() {
            match std::mem::replace(&mut self.numbers[at], new) {
                old if old == new => {}
                old if at == self.cells.len() => self.update_global((old, new), &mut full_state),
                _ => self.update_actor(at, self.model.tables.cells.get(new), &mut full_state),
            }
        }
        self.built.insert(full_state)
    }

    #[cold]
    fn create(&mut self, state: &[u32]) -> ActorModelState<S::Actor, S::History> {
        let (model, tables) = (self.model, &self.model.tables);
        let cells: Vec<_> = state[..tables.actors]
            .iter()
            .map(|&cell| tables.cells.get(cell))
            .collect();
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
        (self.numbers, self.cells) = (state.to_vec(), cells);
        ActorModelState {
            actor_states: locals
                .iter()
                .map(|local| Arc::clone(&local.state))
                .collect(),
            network,
            timers_set: locals.iter().map(|local| local.timers_set()).collect(),
            random_choices: locals.iter().map(|local| local.random_choices()).collect(),
            crashed: locals.iter().map(|local| local.crashed).collect(),
            history: model.history(state[tables.actors]).clone(),
            actor_storages: locals.iter().map(|local| local.storage.clone()).collect(),
        }
    }

    fn update_actor(
        &mut self,
        actor: usize,
        new: &'m Cell,
        state: &mut ActorModelState<S::Actor, S::History>,
    ) {
        let (model, old) = (self.model, std::mem::replace(&mut self.cells[actor], new));
        if old.local != new.local {
            let copy = || {
                let local = model.local(new.local);
                (
                    Arc::clone(&local.state),
                    local.timers_set(),
                    local.random_choices(),
                    local.storage.clone(),
                )
            };
            self.parts.exchange((old.local, new.local), copy, |parts| {
                swap(&mut state.actor_states[actor], &mut parts.0);
                swap(&mut state.timers_set[actor], &mut parts.1);
                swap(&mut state.random_choices[actor], &mut parts.2);
                swap(&mut state.actor_storages[actor], &mut parts.3);
            });
            state.crashed[actor] = new.crashed;
        }
        if model.tables.network == NetworkKind::Set {
            model.tables.each_difference(actor, old, new, |at, is_new| {
                (if is_new { put } else { take })(&mut state.network, model.envelope(at));
            });
        } else {
            self.update_messages(&mut state.network, &old.inbox, &new.inbox);
        }
    }

    fn update_global(
        &mut self,
        (old, new): (u32, u32),
        state: &mut ActorModelState<S::Actor, S::History>,
    ) {
        let model = self.model;
        self.histories.exchange(
            (old, new),
            || model.history(new).clone(),
            |history| swap(&mut state.history, history),
        );
        let (old, new) = (model.tables.globals.get(old), model.tables.globals.get(new));
        self.update_messages(&mut state.network, &old.undeliverable, &new.undeliverable);
        if let Network::UnorderedDuplicating(_, last) = &mut state.network
            && old.last != new.last
        {
            *last = new.last.map(|at| model.envelope(at).clone());
        }
    }

    /// Replaces the messages `old` by `new` in the network. Both are in the order of an inbox.
    fn update_messages(&mut self, network: &mut Network<Msg<S>>, old: &[u32], new: &[u32]) {
        let model = self.model;
        let Network::Ordered(queues) = network else {
            return exchange(model, network, old, new);
        };
        let start = old.iter().zip(new).take_while(|(a, b)| a == b).count();
        let end = old[start..]
            .iter()
            .rev()
            .zip(new[start..].iter().rev())
            .take_while(|(a, b)| a == b)
            .count();
        // The messages between the common start and the common end are inserted before the old ones, which then go.
        let position = |before: &[u32], flow| {
            before
                .iter()
                .rev()
                .take_while(|&&at| model.tables.flow(at) == flow)
                .count()
        };
        for at in start..new.len() - end {
            let Envelope { src, dst, msg } = model.envelope(new[at]);
            let queue = queues
                .entry((*src, *dst))
                .or_insert_with(|| self.queues.pop().unwrap_or_default());
            queue.insert(position(&new[..at], (*src, *dst)), msg.clone());
        }
        for at in start..old.len() - end {
            let flow = model.tables.flow(old[at]);
            let Entry::Occupied(mut queue) = queues.entry(flow) else {
                unreachable!("it has a message")
            };
            let later = old[at..]
                .iter()
                .take_while(|&&at| model.tables.flow(at) == flow)
                .count();
            let place = queue.get().len() - later;
            queue.get_mut().remove(place);
            self.queues
                .extend(queue.get().is_empty().then(|| queue.remove()));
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
        watchdog::during(Call::Boundary, || {
            (model.within_boundary)(&model.cfg, state)
        })
    }
}

/// Replaces the messages `old` by `new` in a network without order.
fn exchange<S: System + ?Sized>(
    model: &TypedModel<S>,
    network: &mut Network<Msg<S>>,
    old: &[u32],
    new: &[u32],
) {
    let envelope = |at: u32| model.envelope(at);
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

/// Removes one copy of a message from a network without order.
pub(super) fn take<M: Clone + Eq + std::hash::Hash>(
    network: &mut Network<M>,
    envelope: &Envelope<M>,
) {
    match network {
        Network::UnorderedDuplicating(set, _) => drop(set.remove(envelope)),
        Network::UnorderedNonDuplicating(bag) => match bag.get_mut(envelope) {
            Some(copies) if *copies > 1 => *copies -= 1,
            _ => drop(bag.remove(envelope)),
        },
        Network::Ordered(_) => unreachable!("queues have an order"),
    }
}

fn put<M: Clone + Eq + std::hash::Hash>(network: &mut Network<M>, envelope: &Envelope<M>) {
    match network {
        Network::UnorderedDuplicating(set, _) => drop(set.insert(envelope.clone())),
        Network::UnorderedNonDuplicating(bag) => match bag.get_mut(envelope) {
            Some(copies) => *copies += 1,
            None => drop(bag.insert(envelope.clone(), 1)),
        },
        Network::Ordered(_) => unreachable!("queues have an order"),
    }
}
