//! Actors that follow a table of handlers.

use std::borrow::Cow;

use stateright::actor::{Actor, Id, Out, model_timeout};

use super::{NOTES_MAX, Peer, SAVED};

/// The handlers of an actor.
#[derive(Clone, Debug)]
pub struct Table {
    /// Start with nothing saved, with 0 saved, and with 1 saved.
    pub starts: [Start; 1 + SAVED as usize],
    /// Handlers for events. The first one that matches is applied.
    pub handlers: Vec<Handler>,
}

/// The start of an actor.
#[derive(Clone)]
pub struct Start {
    /// Initial value.
    pub value: u8,
    /// Initial commands.
    pub effects: Vec<Effect>,
}

/// A handler for an event.
#[derive(Clone)]
pub struct Handler {
    /// Event that the handler matches.
    pub on: Trigger,
    /// Value of the actor that the handler matches, or `None` for any.
    pub value: Option<u8>,
    /// Next state.
    pub next: Next,
    /// Commands.
    pub effects: Vec<Effect>,
}

/// An event.
#[derive(Clone, Copy)]
pub enum Trigger {
    /// A message is delivered.
    Message {
        /// The message.
        msg: u8,
        /// Sender, or `None` for any.
        from: Option<Peer>,
    },
    /// A timer fires.
    Timeout(u8),
    /// A random choice is made.
    Random(u8),
}

/// Effect of a handler on the actor's state.
#[derive(Clone, Copy)]
pub enum Next {
    /// Leaves the state borrowed.
    Keep,
    /// Calls `to_mut` without a change. stateright counts that as a change.
    Touch,
    /// Sets the value, possibly to the same one.
    Become(u8),
    /// Remembers the event, and forgets the oldest one.
    Note,
}

/// A command in a table.
#[derive(Clone)]
pub enum Effect {
    /// Sends a message.
    Send {
        /// Receiver.
        to: Peer,
        /// The message.
        msg: u8,
    },
    /// Sets a timer.
    SetTimer(u8),
    /// Cancels a timer, whether it is set or not.
    CancelTimer(u8),
    /// Offers a random choice, or withdraws it if there are no alternatives.
    Choose {
        /// Key of the choice.
        key: u8,
        /// Alternatives in this order, possibly with duplicates.
        among: Vec<u8>,
    },
    /// Saves a value.
    Save(u8),
}

/// State of a [`TableActor`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TableState {
    /// Value that handlers can match.
    pub value: u8,
    /// Codes of the last events, oldest first.
    pub notes: Vec<u8>,
}

/// An actor that follows its table.
#[derive(Clone, Debug)]
pub struct TableActor {
    /// The table.
    pub table: Table,
    /// Number of actors in the system.
    pub actors: usize,
}

impl TableActor {
    /// Applies the first handler that matches `event`.
    fn react(
        &self,
        id: Id,
        state: &mut Cow<'_, TableState>,
        event: &Event,
        out: &mut Out<TableActor>,
    ) {
        let matches = |handler: &&Handler| {
            event.triggers(handler.on, id, self.actors)
                && handler.value.is_none_or(|value| value == state.value)
        };
        let Some(handler) = self.table.handlers.iter().find(matches) else {
            return;
        };

        match handler.next {
            Next::Keep => {}
            Next::Touch => {
                state.to_mut();
            }
            Next::Become(value) => state.to_mut().value = value,
            Next::Note => {
                let notes = &mut state.to_mut().notes;
                notes.push(event.code());
                if notes.len() > NOTES_MAX {
                    notes.remove(0);
                }
            }
        }
        self.issue(id, &handler.effects, out);
    }

    fn issue(&self, id: Id, effects: &[Effect], out: &mut Out<TableActor>) {
        for effect in effects {
            match effect {
                Effect::Send { to, msg } => out.send(to.id(id, self.actors), *msg),
                Effect::SetTimer(timer) => out.set_timer(*timer, model_timeout()),
                Effect::CancelTimer(timer) => out.cancel_timer(*timer),
                Effect::Choose { key, among } => {
                    out.choose_random(format!("key {key}"), among.clone());
                }
                Effect::Save(saved) => out.save(*saved),
            }
        }
    }
}

impl Actor for TableActor {
    type Msg = u8;
    type State = TableState;
    type Timer = u8;
    type Random = u8;
    type Storage = u8;

    fn on_start(&self, id: Id, storage: &Option<u8>, out: &mut Out<Self>) -> TableState {
        let index = storage.map_or(0, |saved| 1 + usize::from(saved));
        let start = &self.table.starts[index];
        self.issue(id, &start.effects, out);
        TableState {
            value: start.value,
            notes: Vec::new(),
        }
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, TableState>,
        src: Id,
        msg: u8,
        out: &mut Out<Self>,
    ) {
        self.react(id, state, &Event::Message { src, msg }, out);
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<'_, TableState>, timer: &u8, out: &mut Out<Self>) {
        self.react(id, state, &Event::Timeout(*timer), out);
    }

    fn on_random(&self, id: Id, state: &mut Cow<'_, TableState>, random: &u8, out: &mut Out<Self>) {
        self.react(id, state, &Event::Random(*random), out);
    }
}

/// An event at an actor.
enum Event {
    Message { src: Id, msg: u8 },
    Timeout(u8),
    Random(u8),
}

impl Event {
    fn triggers(&self, on: Trigger, id: Id, actors: usize) -> bool {
        match (self, on) {
            (Event::Message { src, msg }, Trigger::Message { msg: wanted, from }) => {
                *msg == wanted && from.is_none_or(|from| from.id(id, actors) == *src)
            }
            (Event::Timeout(timer), Trigger::Timeout(wanted)) => *timer == wanted,
            (Event::Random(random), Trigger::Random(wanted)) => *random == wanted,
            _ => false,
        }
    }

    fn code(&self) -> u8 {
        match self {
            Event::Message { msg, .. } => *msg,
            Event::Timeout(timer) => 10 + timer,
            Event::Random(random) => 20 + random,
        }
    }
}
