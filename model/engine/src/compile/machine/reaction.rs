//! Reactions: the result of one event at one actor state, with all parts replaced by their numbers. Each is computed
//! once, when the search first reaches a state in which the event is possible.

use std::sync::OnceLock;
use std::sync::atomic::Ordering;

use super::{Machine, Tables};
use crate::compile::global::{Effect, actor_index};
use crate::compile::inbox::NetworkKind;
use crate::compile::local::{Event, Offered, Outcome};
use crate::store::hash::{Domain, content_hash};

/// Everything that an event at an actor state causes, except the next actor state. Many actor states react alike, so
/// there are few distinct reactions, and they stay in the processor's cache.
#[derive(Hash)]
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
    /// Messages sent to other actors.
    pub sends: Box<[Sending]>,
    pub event: Event,
    pub result: ReactionResult,
}

#[derive(Hash)]
pub(crate) enum ReactionResult {
    /// No change. stateright does not count this as a step.
    NoOp,
    /// The search leaves out this event here, so the actor has not seen it.
    Skipped,
    /// The actor's code panics.
    Panic(String),
    /// The actor takes a step, and sends the messages `to_self` to itself.
    Step { to_self: Box<[u32]> },
    /// A message is lost. The actor does not notice.
    Loss,
}

/// The messages of one step to one other actor.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Sending {
    /// Index of the receiver.
    pub to: u32,
    /// Id of the list of messages.
    pub bundle: u32,
    /// The same messages in an inbox that is a bit set: the index of their word, and their bits in that word. It is
    /// `None` if inboxes are lists, or if the messages lie in several words.
    pub bits: Option<(u32, u32)>,
}

/// The messages of one step, by where they go.
pub(crate) struct Routed {
    pub to_others: Box<[Sending]>,
    pub to_self: Box<[u32]>,
    /// Messages to actors that do not exist.
    pub undeliverable: Vec<u32>,
}

impl<'m> Machine<'m> {
    /// Returns the outcome of the delivery of the message `envelope` to an actor in state `local`.
    #[inline]
    pub(crate) fn on_arrival(&self, local: u32, envelope: u32) -> Outcome {
        let known = &self.locals.get(local).on_arrival;
        let ordinal = self.envelopes.get(envelope).ordinal;
        let number = known.get(ordinal).unwrap_or_else(|| {
            let outcome = self.outcome(local, Event::Deliver(envelope));
            let number = self.outcome_count.fetch_add(1, Ordering::Relaxed);
            let _ = self.outcomes.make(number).set(outcome);
            known.set(ordinal, number)
        });
        *self.outcomes.get(number).get().expect("an assigned number")
    }

    /// Reads the known outcomes of these deliveries, and the actor states after them, to bring them into the processor's
    /// cache.
    pub(crate) fn touch_arrivals(&self, local: u32, envelopes: &[u32]) {
        let known = &self.locals.get(local).on_arrival;
        let mut touched = 0;
        for &envelope in envelopes {
            let number = known.get(self.envelopes.get(envelope).ordinal);
            if let Some(outcome) = number.and_then(|number| self.outcomes.get(number).get()) {
                touched ^= self.locals.key(outcome.local);
            }
        }
        std::hint::black_box(touched);
    }

    /// Returns all events without a message in this actor state: timeouts, crashes, recovery and random choices.
    pub(crate) fn offered(&self, local: u32) -> &'m [Offered] {
        self.tables.locals.get(local).offered.get_or_init(|| {
            let offer = |(event, cause)| Offered {
                event,
                cause,
                outcome: OnceLock::new(),
            };
            self.code.events(local).into_iter().map(offer).collect()
        })
    }

    /// Returns the outcome of an event that is `offered` in the actor state `local`.
    pub(crate) fn on_offered(&self, local: u32, offered: &Offered) -> Outcome {
        *offered
            .outcome
            .get_or_init(|| self.outcome(local, offered.event))
    }

    /// Returns the outcome of the loss of a message. Its reaction is the same for every state `local` of the receiver.
    pub(crate) fn on_loss(&self, local: u32, envelope: u32) -> Outcome {
        let reaction = *self.envelopes.get(envelope).on_loss.get_or_init(|| {
            let (reaction, _) = self.code.react(local, Event::Drop(envelope));
            self.reaction_number(Reaction {
                result: ReactionResult::Loss,
                ..reaction
            })
        });
        Outcome { reaction, local }
    }

    /// Runs the actor's code for an event.
    fn outcome(&self, local: u32, event: Event) -> Outcome {
        let (reaction, local) = self.code.react(local, event);
        Outcome {
            reaction: self.reaction_number(reaction),
            local,
        }
    }
}

impl Tables {
    /// Returns the reaction with this number.
    #[inline]
    pub fn reaction(&self, number: u32) -> &Reaction {
        self.reactions.get(number)
    }

    /// Returns the number of a reaction. Stores the reaction if it is new.
    fn reaction_number(&self, reaction: Reaction) -> u32 {
        let key = content_hash(Domain::Reaction, &reaction);
        self.reactions.intern(key, || reaction).0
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

        let sending = |(actor, bundle): (usize, Vec<u32>)| {
            let key = content_hash(Domain::Bundle, &bundle);
            Sending {
                to: u32::try_from(actor).expect("at most 15 actors"),
                bits: self.bits_in_one_word(&bundle),
                bundle: self.bundles.intern(key, || bundle.into()).0,
            }
        };
        Routed {
            to_others: bundles.into_iter().map(sending).collect(),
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
