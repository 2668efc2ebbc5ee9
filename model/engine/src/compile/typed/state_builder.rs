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
use crate::search::facts::PropertySet;
use crate::watchdog::{self, Call};

/// Number of actor states, and of histories, of which a thread keeps a copy.
const SPARES: usize = 1 << 10;

/// The parts of a whole state that belong to one actor.
struct Parts<S: System + ?Sized> {
    state: Arc<State<S>>,
    timers: Timers<Timer<S>>,
    choices: RandomChoices<Random<S>>,
    storage: Option<Storage<S>>,
}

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

    /// Replaces the value with the number `old` in the built state by the value with the number `new`, and keeps the
    /// old one as a spare. `copy` creates the new value if there is no spare of it. `swap` must swap its argument with
    /// the value in the built state.
    fn exchange(
        &mut self,
        old: u32,
        new: u32,
        copy: impl FnOnce() -> T,
        swap: impl FnOnce(&mut T),
    ) {
        let spare = self.0[new as usize % SPARES].take_if(|(number, _)| *number == new);
        let mut value = match spare {
            Some((_, value)) => value,
            None => Box::new(copy()),
        };
        swap(&mut value);
        self.0[old as usize % SPARES] = Some((old, value));
    }
}

impl<'m, S: System + ?Sized> StateBuilder<'m, S> {
    pub fn new(model: &'m TypedModel<'m, S>) -> Self {
        StateBuilder {
            model,
            numbers: Vec::new(),
            cells: Vec::new(),
            built: None,
            parts: Spares::new(),
            histories: Spares::new(),
            queues: Vec::new(),
        }
    }

    /// Converts a state from numbers (the cell of each actor, then the global part) to stateright's representation.
    fn build(&mut self, state: &[u32]) -> &ActorModelState<S::Actor, S::History> {
        // The old state is taken out, so that nothing half changed remains if a clone in the model's code panics.
        let mut full_state = self
            .built
            .take()
            .unwrap_or_else(|| Box::new(self.create(state)));

        for (index, &new) in state.iter().enumerate() {
            let old = std::mem::replace(&mut self.numbers[index], new);
            if old == new {
                continue;
            }
            if index == self.cells.len() {
                self.update_global(old, new, &mut full_state);
            } else {
                self.update_actor(index, self.model.tables.cells.get(new), &mut full_state);
            }
        }
        self.built.insert(full_state)
    }

    /// Builds a state from nothing.
    #[cold]
    fn create(&mut self, state: &[u32]) -> ActorModelState<S::Actor, S::History> {
        let model = self.model;
        let tables = &model.tables;
        let cells: Vec<_> = state[..tables.actors]
            .iter()
            .map(|&cell| tables.cells.get(cell))
            .collect();
        let locals: Vec<_> = cells.iter().map(|cell| model.local(cell.local)).collect();
        let global = tables.globals.get(state[tables.actors]);

        let messages = cells.iter().flat_map(|cell| tables.messages(cell));
        let numbers = messages.chain(global.undeliverable.iter().copied());
        let envelopes = numbers.map(|message| model.envelope(message).clone());
        let network = match tables.network {
            NetworkKind::Set => {
                let last = global.last.map(|message| model.envelope(message).clone());
                Network::new_unordered_duplicating_with_last_msg(envelopes, last)
            }
            NetworkKind::Bag => Network::new_unordered_nonduplicating(envelopes),
            NetworkKind::Queues => Network::new_ordered(envelopes),
        };

        self.numbers = state.to_vec();
        self.cells = cells;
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

    /// Changes `state` so that `actor` has the actor state and the inbox of the cell `new`.
    fn update_actor(
        &mut self,
        actor: usize,
        new: &'m Cell,
        state: &mut ActorModelState<S::Actor, S::History>,
    ) {
        let model = self.model;
        let old = std::mem::replace(&mut self.cells[actor], new);

        if old.local != new.local {
            let copy = || {
                let local = model.local(new.local);
                Parts {
                    state: Arc::clone(&local.state),
                    timers: local.timers_set(),
                    choices: local.random_choices(),
                    storage: local.storage.clone(),
                }
            };
            self.parts.exchange(old.local, new.local, copy, |parts| {
                swap(&mut state.actor_states[actor], &mut parts.state);
                swap(&mut state.timers_set[actor], &mut parts.timers);
                swap(&mut state.random_choices[actor], &mut parts.choices);
                swap(&mut state.actor_storages[actor], &mut parts.storage);
            });
            state.crashed[actor] = new.crashed;
        }

        if model.tables.network == NetworkKind::Set {
            model
                .tables
                .each_difference(actor, old, new, |message, is_new| {
                    let envelope = model.envelope(message);
                    if is_new {
                        put(&mut state.network, envelope);
                    } else {
                        take(&mut state.network, envelope);
                    }
                });
        } else {
            self.update_messages(&mut state.network, &old.inbox, &new.inbox);
        }
    }

    fn update_global(
        &mut self,
        old: u32,
        new: u32,
        state: &mut ActorModelState<S::Actor, S::History>,
    ) {
        let model = self.model;
        self.histories.exchange(
            old,
            new,
            || model.history(new).clone(),
            |history| swap(&mut state.history, history),
        );

        let old = model.tables.globals.get(old);
        let new = model.tables.globals.get(new);
        self.update_messages(&mut state.network, &old.undeliverable, &new.undeliverable);
        if let Network::UnorderedDuplicating(_, last) = &mut state.network
            && old.last != new.last
        {
            *last = new.last.map(|message| model.envelope(message).clone());
        }
    }

    /// Replaces the messages `old` by `new` in the network. Both are in the order of an inbox.
    fn update_messages(&mut self, network: &mut Network<Msg<S>>, old: &[u32], new: &[u32]) {
        let model = self.model;
        let Network::Ordered(queues) = network else {
            return exchange(model, network, old, new);
        };

        // Both lists begin with `same_start` equal messages, and end with `same_end`. Only those in between differ.
        let same_start = count_equal(old.iter(), new.iter());
        let same_end = count_equal(
            old[same_start..].iter().rev(),
            new[same_start..].iter().rev(),
        );

        // First insert the new messages. Each goes directly behind the messages that precede it in its queue in `new`,
        // and so in front of the old messages that are still to be removed.
        for index in same_start..new.len() - same_end {
            let Envelope { src, dst, msg } = model.envelope(new[index]);
            let flow = (*src, *dst);
            let is_same_queue = |other: &&u32| model.tables.flow(**other) == flow;
            let earlier = new[..index].iter().rev().take_while(is_same_queue).count();

            let queue = queues
                .entry(flow)
                .or_insert_with(|| self.queues.pop().unwrap_or_default());
            queue.insert(earlier, msg.clone());
        }

        // Then remove the old messages. They are found by their distance from the end of their queue, which the
        // insertions have not changed.
        for index in same_start..old.len() - same_end {
            let flow = model.tables.flow(old[index]);
            let Entry::Occupied(mut queue) = queues.entry(flow) else {
                unreachable!("it has a message")
            };
            let is_same_queue = |other: &&u32| model.tables.flow(**other) == flow;
            let from_end = old[index..].iter().take_while(is_same_queue).count();

            let position = queue.get().len() - from_end;
            queue.get_mut().remove(position);
            if queue.get().is_empty() {
                self.queues.push(queue.remove());
            }
        }
    }
}

impl<S: System + ?Sized> WholeStates for StateBuilder<'_, S> {
    fn findings(&mut self, state: &[u32], skipped: PropertySet) -> u32 {
        let properties = &self.model.properties;
        let model = self.model.system.model();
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

/// Returns the length of the common start of two lists.
#[inline]
fn count_equal<'a>(a: impl Iterator<Item = &'a u32>, b: impl Iterator<Item = &'a u32>) -> usize {
    a.zip(b).take_while(|(a, b)| a == b).count()
}

/// Replaces the messages `old` by `new` in a network without order.
fn exchange<S: System + ?Sized>(
    model: &TypedModel<S>,
    network: &mut Network<Msg<S>>,
    old: &[u32],
    new: &[u32],
) {
    // Both lists are sorted, so one pass finds the messages that are in only one of them.
    let mut old = old.iter().copied().peekable();
    for &message in new {
        while let Some(removed) = old.next_if(|&old_message| old_message < message) {
            take(network, model.envelope(removed));
        }
        let is_in_both = old.next_if_eq(&message).is_some();
        if !is_in_both {
            put(network, model.envelope(message));
        }
    }
    for removed in old {
        take(network, model.envelope(removed));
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
