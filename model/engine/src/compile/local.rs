//! The state of a single actor, and its reaction to an event.
//!
//! The search runs actors' code only here, once for each actor state and event. Results are reused from then on.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use stateright::actor::{
    Actor, ActorModelAction, Command, Envelope, Id, Network, Out, RandomChoices, Timers, is_no_op,
    is_no_op_with_timer,
};

use crate::api::system::{Action, Msg, Random, State, Storage, System, Timer};
use crate::store::hash::{Domain, content_hash};
use crate::store::lanes::Lanes;
use crate::watchdog::{Call, during};

/// The complete state of one actor, including what stateright stores for it.
pub(crate) struct Local<S: System + ?Sized> {
    pub actor: usize,
    pub state: Arc<State<S>>,
    /// Timers that are set, sorted and without duplicates.
    pub timers: Vec<Timer<S>>,
    /// Random choices by their keys. Few steps change them.
    pub choices: Arc<BTreeMap<String, Vec<Random<S>>>>,
    pub storage: Option<Storage<S>>,
    pub crashed: bool,
    /// Term whose steps the search is taking. `None` unless it is in term order.
    pub current_term: Option<u64>,
}

/// Origin of an actor state or message, so that a checkpoint can recreate it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Origin {
    /// Part of the initial state.
    Start,
    /// Created by an event at the actor state with this number.
    Reaction(u32, Event),
}

/// Table entry of an actor state. The state itself is a [`Local`].
pub(crate) struct KnownLocal {
    pub actor: usize,
    pub crashed: bool,
    /// Term that the actor has reached, if it must wait until that term begins.
    pub waits_for: Option<u64>,
    pub origin: Origin,
    /// Position in the order of creation. Everything that this actor state was made from has a lower one.
    pub sequence: u32,
    /// Hash of this actor state under each renaming of the actors, for symmetry reduction.
    pub keys: Box<[u128]>,
    /// Bit set of the properties that this actor state violates or reaches.
    pub findings: u32,
    /// Id of the [`Outcome`] of each incoming message, indexed by `KnownEnvelope::ordinal`.
    pub on_arrival: Lanes,
    /// Messages that were dropped as dead in this state, as a bit set indexed by `KnownEnvelope::ordinal`.
    pub dead: Lanes,
    /// Messages whose bit in `dead` is already computed, as a bit set with the same indexes.
    pub dead_known: Lanes,
    /// Events without a message, such as timeouts and crashes. They are listed on first use.
    pub offered: OnceLock<Box<[Offered]>>,
}

/// An event without a message that is possible in an actor state, if the budgets afford its cause.
pub(crate) struct Offered {
    pub event: Event,
    pub cause: Option<u8>,
    /// Its outcome, computed on first use.
    pub outcome: OnceLock<Outcome>,
}

/// The result of an event at an actor state.
#[derive(Clone, Copy)]
pub(crate) struct Outcome {
    /// Id of the `Reaction`.
    pub reaction: u32,
    /// Number of the actor state afterwards.
    pub local: u32,
}

/// Table entry of a message, which includes its sender and receiver.
pub(crate) struct KnownEnvelope {
    /// Hash of this message under each renaming of the actors, for symmetry reduction.
    pub keys: Box<[u128]>,
    /// Position among all messages that were ever sent to the receiver.
    pub ordinal: u32,
    /// Sender and receiver.
    pub flow: (Id, Id),
    /// Budgets that its delivery and its loss use.
    pub cause_of_delivery: Option<u8>,
    pub cause_of_loss: Option<u8>,
    pub origin: Origin,
    pub sequence: u32,
    /// Id of the `Reaction` that describes the loss of this message. Computed on first use.
    pub on_loss: OnceLock<u32>,
}

/// An event at an actor. Messages, timers and choices are replaced by numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Event {
    /// The message with this number is delivered.
    Deliver(u32),
    /// The message with this number is lost. The actor does not notice.
    Drop(u32),
    /// The timer at this index of [`Local::timers`] fires.
    Timeout(u32),
    Crash,
    Recover,
    /// A random choice is made: index of its key, and of the value chosen.
    Choose(u32, u32),
    /// This term begins, in a search in term order.
    Enter(u64),
}

/// State of an actor after an event, and the messages that it sent.
pub(crate) type Transition<S> = (Local<S>, Vec<Envelope<Msg<S>>>);

impl Event {
    /// Returns the number of the message that is delivered or lost, or `None` for all other events.
    pub fn envelope(self) -> Option<u32> {
        match self {
            Event::Deliver(envelope) | Event::Drop(envelope) => Some(envelope),
            _ => None,
        }
    }
}

impl<S: System + ?Sized> Clone for Local<S> {
    fn clone(&self) -> Self {
        Local {
            state: Arc::clone(&self.state),
            timers: self.timers.clone(),
            choices: Arc::clone(&self.choices),
            storage: self.storage.clone(),
            ..*self
        }
    }
}

impl<S: System + ?Sized> PartialEq for Local<S> {
    fn eq(&self, other: &Self) -> bool {
        self.actor == other.actor
            && (Arc::ptr_eq(&self.state, &other.state) || self.state == other.state)
            && self.timers == other.timers
            && self.choices == other.choices
            && self.storage == other.storage
            && self.crashed == other.crashed
            && self.current_term == other.current_term
    }
}

impl<S: System + ?Sized> Local<S> {
    /// Runs [`Actor::on_start`]. Returns the actor's initial state, and the messages that it sends.
    pub fn start(system: &S, actor: usize) -> Transition<S> {
        let mut out = Out::new();
        let state = during(Call::Start, || {
            system.model().actors[actor].on_start(Id::from(actor), &None, &mut out)
        });

        let mut local = Local {
            actor,
            state: Arc::new(state),
            timers: Vec::new(),
            choices: Arc::default(),
            storage: None,
            crashed: false,
            current_term: None,
        };
        let sent = local.carry_out(out);
        (local, sent)
    }

    fn id(&self) -> Id {
        Id::from(self.actor)
    }

    /// Returns the content hash of this actor state.
    pub fn key(&self) -> u128 {
        let parts = (
            self.actor,
            &self.state,
            &self.timers,
            &self.choices,
            &self.storage,
            self.crashed,
        );
        let key = content_hash(Domain::Local, &parts);
        match self.current_term {
            Some(term) => content_hash(Domain::Local, &(key, term)),
            None => key,
        }
    }

    /// Runs the actor's code for `event`, and returns the actor's new state and the messages that it sends. `envelope`
    /// is the message of a delivery. stateright's `next_state` does the same for a whole system. Returns `None` if
    /// nothing changes: stateright does not count that as a step.
    pub fn react(
        &self,
        system: &S,
        event: Event,
        envelope: Option<&Envelope<Msg<S>>>,
    ) -> Option<Transition<S>> {
        let id = self.id();
        let actor = &system.model().actors[self.actor];
        let mut state = Cow::Borrowed(&*self.state);
        let mut out = Out::new();

        match event {
            // The actor notices neither a loss, which changes only the network, nor its own crash.
            Event::Drop(_) | Event::Crash => {}
            Event::Deliver(_) => {
                if self.crashed {
                    return None;
                }
                let Envelope { src, msg, .. } = envelope?;
                during(Call::Message, || {
                    actor.on_msg(id, &mut state, *src, msg.clone(), &mut out);
                });

                // In an ordered network, even an ignored message must leave its queue.
                let is_ordered = matches!(system.model().init_network, Network::Ordered(_));
                if is_no_op(&state, &out) && !is_ordered {
                    return None;
                }
            }
            Event::Timeout(index) => {
                let timer = &self.timers[index as usize];
                during(Call::Timer, || {
                    actor.on_timeout(id, &mut state, timer, &mut out);
                });
                if is_no_op_with_timer(&state, &out, timer) {
                    return None;
                }
            }
            Event::Recover => {
                state = Cow::Owned(during(Call::Start, || {
                    actor.on_start(id, &self.storage, &mut out)
                }));
            }
            Event::Choose(key, index) => {
                let (_, choice) = self.choice(key, index);
                during(Call::Random, || {
                    actor.on_random(id, &mut state, choice, &mut out);
                });
            }
            // stateright has no such event. A search in term order uses it to move all actors to the next term.
            Event::Enter(term) => system.terms()?.enter(id, &mut state, term, &mut out),
        }

        // If the handler has not written to the state, the result shares the old state instead of copying it.
        let mut after = self.before_commands(event);
        if let Cow::Owned(state) = state {
            after.state = Arc::new(state);
        }
        let sent = after.carry_out(out);
        Some((after, sent))
    }

    /// Returns this actor state with what an `event` changes by itself. For example, a timer that fires is removed
    /// before the handler's commands are carried out, so that the handler can set it again.
    fn before_commands(&self, event: Event) -> Local<S> {
        let mut after = self.clone();
        match event {
            Event::Deliver(_) | Event::Drop(_) => {}
            Event::Timeout(index) => drop(after.timers.remove(index as usize)),
            Event::Crash => {
                after.timers.clear();
                after.choices = Arc::default();
                after.crashed = true;
            }
            Event::Recover => after.crashed = false,
            Event::Choose(key, index) => {
                Arc::make_mut(&mut after.choices).remove(self.choice(key, index).0);
            }
            Event::Enter(term) => after.current_term = Some(term),
        }
        after
    }

    fn choice(&self, key: u32, index: u32) -> (&str, &Random<S>) {
        let (key, choices) = self
            .choices
            .iter()
            .nth(key as usize)
            .expect("a key of this actor");
        (key, &choices[index as usize])
    }

    /// Executes the commands of an event handler. Returns the messages to send.
    fn carry_out(&mut self, out: Out<S::Actor>) -> Vec<Envelope<Msg<S>>> {
        let mut sent = Vec::new();
        for command in out {
            match command {
                Command::Send(dst, msg) => sent.push(Envelope {
                    src: self.id(),
                    dst,
                    msg,
                }),
                Command::SetTimer(timer, _) => {
                    if !self.timers.contains(&timer) {
                        let index = self.timers.partition_point(|other| *other <= timer);
                        self.timers.insert(index, timer);
                    }
                }
                Command::CancelTimer(timer) => self.timers.retain(|set| *set != timer),
                Command::ChooseRandom(key, choices) if choices.is_empty() => {
                    Arc::make_mut(&mut self.choices).remove(&key);
                }
                Command::ChooseRandom(key, choices) => {
                    Arc::make_mut(&mut self.choices).insert(key, choices);
                }
                Command::Save(storage) => self.storage = Some(storage),
            }
        }
        sent
    }

    /// Returns the timers in stateright's representation.
    pub fn timers_set(&self) -> Timers<Timer<S>> {
        let mut timers = Timers::new();
        for timer in &self.timers {
            timers.set(timer.clone());
        }
        timers
    }

    /// Returns the pending random choices in stateright's representation.
    pub fn random_choices(&self) -> RandomChoices<Random<S>> {
        let mut choices = RandomChoices::default();
        for (key, alternatives) in self.choices.iter() {
            choices.insert(key.clone(), alternatives.clone());
        }
        choices
    }

    /// Returns all events that can happen in this actor state without a message.
    pub fn events(&self, may_crash: bool) -> Vec<Event> {
        let indexes = |length: usize| 0..u32::try_from(length).expect("a number that fits");
        let mut events: Vec<_> = indexes(self.timers.len()).map(Event::Timeout).collect();
        if self.crashed {
            events.push(Event::Recover);
        } else if may_crash {
            events.push(Event::Crash);
        }
        for (key, choices) in indexes(self.choices.len()).zip(self.choices.values()) {
            events.extend(indexes(choices.len()).map(|index| Event::Choose(key, index)));
        }
        events
    }

    /// Returns the stateright action for `event`.
    pub fn action(&self, event: Event, envelope: Option<&Envelope<Msg<S>>>) -> Action<S> {
        match (event, envelope) {
            (Event::Deliver(_), Some(Envelope { src, dst, msg })) => ActorModelAction::Deliver {
                src: *src,
                dst: *dst,
                msg: msg.clone(),
            },
            (Event::Drop(_), Some(envelope)) => ActorModelAction::Drop(envelope.clone()),
            (Event::Deliver(_) | Event::Drop(_), None) => {
                unreachable!("deliveries and losses have an envelope")
            }
            (Event::Timeout(index), _) => {
                ActorModelAction::Timeout(self.id(), self.timers[index as usize].clone())
            }
            (Event::Enter(_), _) => unreachable!("the beginning of a term is not an action"),
            (Event::Crash, _) => ActorModelAction::Crash(self.id()),
            (Event::Recover, _) => ActorModelAction::Recover(self.id()),
            (Event::Choose(key, index), _) => {
                let (key, choice) = self.choice(key, index);
                ActorModelAction::SelectRandom {
                    actor: self.id(),
                    key: key.to_owned(),
                    random: choice.clone(),
                }
            }
        }
    }
}
