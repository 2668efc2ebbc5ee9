//! Reactions: the result of one event at one actor state, with all parts replaced by their numbers. Each is computed
//! once.

use std::sync::atomic::Ordering;

use super::{Machine, Tables};
use crate::compile::global::{Effect, actor_index};
use crate::compile::inbox::NetworkKind;
use crate::compile::local::Event;
use crate::store::hash::{Domain, content_hash};

/// The result of an event at an actor state.
pub(crate) struct Reaction {
    /// Id of the step's `Effect`: its change to the global state, such as history and budgets. 0 means no change.
    pub effect: u32,
    /// Bit set of the properties that the step or the new actor state violates or reaches.
    pub findings: u32,
    pub kind: u8,
    pub cause: Option<u8>,
    pub is_crash: bool,
    /// True if the actor's own state changes, and not only messages.
    pub changes_actor: bool,
    /// Messages sent to other actors: index of the receiver, and id of the list of messages (bundle) that it gets.
    pub sends: Box<[(u32, u32)]>,
    pub event: Event,
    pub result: ReactionResult,
}

pub(crate) enum ReactionResult {
    /// No change. stateright does not count this as a step.
    NoOp,
    /// The actor's code panics.
    Panic(String),
    /// The actor changes to the state with number `local`, and sends the messages `to_self` to itself.
    Step { local: u32, to_self: Box<[u32]> },
    /// A message is lost. The actor does not notice.
    Loss,
}

/// The messages of one step, by where they go.
pub(crate) struct Routed {
    /// Index of each other actor that receives messages, and the id of its bundle.
    pub to_others: Box<[(u32, u32)]>,
    pub to_self: Box<[u32]>,
    /// Messages to actors that do not exist.
    pub undeliverable: Vec<u32>,
}

impl Machine<'_> {
    /// Returns the id of the `Reaction` of an actor in state `local` to the message `envelope`.
    pub(crate) fn on_arrival(&self, local: u32, envelope: u32) -> u32 {
        let known = &self.locals.get(local).on_arrival;
        let ordinal = self.envelopes.get(envelope).ordinal;
        if let Some(number) = known.get(ordinal) {
            return number;
        }

        let number = self.keep(self.code.react(local, Event::Deliver(envelope)));
        known.set(ordinal, number)
    }

    /// Returns the numbers of the reactions to all events without a message in this actor state: timeouts, crashes,
    /// recovery and random choices.
    pub(crate) fn on_internal(&self, local: u32) -> &[u32] {
        let known = self.locals.get(local);
        known.on_internal.get_or_init(|| {
            let events = self.code.events(local).into_iter();
            events
                .map(|event| self.keep(self.code.react(local, event)))
                .collect()
        })
    }

    /// Returns the number of the reaction to the loss of a message. It is the same for every state `local` of the
    /// receiver.
    pub(crate) fn on_loss(&self, local: u32, envelope: u32) -> u32 {
        *self.envelopes.get(envelope).on_loss.get_or_init(|| {
            let reaction = self.code.react(local, Event::Drop(envelope));
            self.keep(Reaction {
                result: ReactionResult::Loss,
                ..reaction
            })
        })
    }
}

impl Tables {
    /// Returns the reaction with this number.
    #[inline]
    pub fn reaction(&self, number: u32) -> &Reaction {
        self.reactions
            .get(number)
            .get()
            .expect("an assigned number")
    }

    /// Stores a reaction, and returns its number.
    fn keep(&self, reaction: Reaction) -> u32 {
        let number = self.reaction_count.fetch_add(1, Ordering::Relaxed);
        let _ = self.reactions.make(number).set(reaction);
        number
    }

    /// Groups the messages of the actor `sender` by receiver.
    pub fn route(&self, sender: usize, sent: &[u32]) -> Routed {
        let mut bundles: Vec<(usize, Vec<u32>)> = Vec::new();
        let mut to_self = Vec::new();
        let mut undeliverable = Vec::new();
        for &message in sent {
            let (_, receiver) = self.flow(message);
            match actor_index(receiver, self.actors) {
                None => undeliverable.push(message),
                Some(receiver) if receiver == sender => to_self.push(message),
                Some(receiver) => match bundles.iter_mut().find(|(actor, _)| *actor == receiver) {
                    Some((_, bundle)) => bundle.push(message),
                    None => bundles.push((receiver, vec![message])),
                },
            }
        }

        let intern = |(actor, bundle): (usize, Vec<u32>)| {
            let key = content_hash(Domain::Bundle, &bundle);
            let (number, _) = self.bundles.intern(key, || bundle.into());
            (u32::try_from(actor).expect("at most 15 actors"), number)
        };
        Routed {
            to_others: bundles.into_iter().map(intern).collect(),
            to_self: to_self.into(),
            undeliverable,
        }
    }

    /// Returns the number of the effect that a reaction has on the global state. `cause` is the budget that the
    /// reaction uses, and `news` is its [observation](crate::System::observation). `undeliverable` are those of the
    /// `sent` messages whose receiver does not exist.
    pub fn effect(
        &self,
        event: Event,
        cause: Option<u8>,
        news: Option<u32>,
        sent: Vec<u32>,
        undeliverable: Vec<u32>,
    ) -> u32 {
        let records_history = self.records_history;
        let delivered = match event {
            Event::Deliver(message) => Some(message),
            _ => None,
        };
        let remembers_last = self.network == NetworkKind::Set && self.remembers_last_message;

        // Leave out what the model does not record, so that as many steps as possible have the empty effect. `received`
        // and `sent` are for the history.
        self.effect_number(Effect {
            cause: cause.map(usize::from),
            news,
            received: delivered.filter(|_| records_history),
            sent: if records_history { sent } else { Vec::new() },
            last: delivered.filter(|_| remembers_last),
            undeliverable,
            lost: None,
        })
    }
}
