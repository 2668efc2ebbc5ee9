//! A reliable link over a network that loses and duplicates messages. One side sends, the other receives. The link
//! numbers messages, acknowledges them, sends them again, and keeps its state in storage.
//!
//! This link behaves like stateright's `ordered_reliable_link`, and a test compares the two. stateright's link hides
//! its state, so no property could check what was received.
//!
//! # Caveats
//!
//! - After delivering a number, the link treats all lower ones as duplicates. So a message that was overtaken is
//!   acknowledged but never delivered: values arrive in order, but some may be missing.
//! - Received values are not stored. A receiver forgets them in a crash, and a sender that restarts sends everything
//!   again with new numbers. So "no redelivery" does not hold with crashes.
//! - Messages are sent again forever. Only the boundary makes the state space finite.

use std::borrow::Cow;
use std::collections::BTreeMap;

use stateright::Expectation;
use stateright::actor::{Actor, ActorModel, Id, LossyNetwork, Network, Out, model_timeout};

/// Configuration of the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// Number of values to send: 1, 2, and so on.
    pub values: u64,
    /// Maximum number of messages in flight. States with more are not explored.
    pub in_flight_max: usize,
}

/// One end of the link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// Sends the numbers from 1 to `values` to the receiver when it starts.
    Sender {
        /// Id of the receiver.
        receiver: Id,
        /// Number of values.
        values: u64,
    },
    /// Records the values it receives.
    Receiver,
}

/// State of one end.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct State {
    /// State of the link.
    pub link: Link,
    /// Values received, with their senders.
    pub received: Vec<(Id, Value)>,
}

/// State of the link, which is also kept in storage.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Link {
    /// Number of the next message to send.
    pub next: Sequence,
    /// Messages that were sent but not acknowledged.
    pub unacknowledged: BTreeMap<Sequence, (Id, Value)>,
    /// Last number delivered from each sender.
    pub delivered: BTreeMap<Id, Sequence>,
}

/// Number of a message, starting at 1 for each sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Sequence(pub u64);

/// A value sent over the link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Value(pub u64);

/// Messages between the two ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    /// A numbered value.
    Data(Sequence, Value),
    /// Acknowledges the message with this number.
    Ack(Sequence),
}

/// Timer to send unacknowledged messages again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Resend;

/// Creates a model of a sender and a receiver. The network loses messages unless that is disabled.
pub fn reliable_link(config: Config, network: Network<Message>) -> ActorModel<End, Config> {
    ActorModel::new(config, ())
        .actor(End::Sender { receiver: Id::from(1), values: config.values })
        .actor(End::Receiver)
        .init_network(network)
        .lossy_network(LossyNetwork::Yes)
        .within_boundary(|config, state| state.network.len() <= config.in_flight_max)
        .property(Expectation::Always, "no redelivery", |_, state| {
            let received = &state.actor_states[1].received;
            received.iter().enumerate().all(|(at, value)| !received[..at].contains(value))
        })
        .property(Expectation::Always, "ordered", |_, state| state.actor_states[1].received.is_sorted())
        .property(Expectation::Always, "only sent values are received", |model, state| {
            let mut received = state.actor_states[1].received.iter().map(|(_, value)| value.0);
            received.all(|value| (1..=model.cfg.values).contains(&value))
        })
        .property(Expectation::Sometimes, "delivered", |model, state| {
            let received = state.actor_states[1].received.iter().map(|(_, value)| value.0);
            received.eq(1..=model.cfg.values)
        })
}

impl Actor for End {
    type Msg = Message;
    type State = State;
    type Timer = Resend;
    type Random = ();
    type Storage = Link;

    fn on_start(&self, _: Id, storage: &Option<Link>, out: &mut Out<Self>) -> State {
        out.set_timer(Resend, model_timeout());
        let mut link = storage.clone().unwrap_or_else(Link::new);
        if let End::Sender { receiver, values } = self {
            (1..=*values).for_each(|value| link.send(*receiver, Value(value), out));
            out.save(link.clone());
        }
        State { link, received: Vec::new() }
    }

    fn on_msg(&self, _: Id, state: &mut Cow<State>, src: Id, message: Message, out: &mut Out<Self>) {
        match message {
            Message::Data(number, value) => {
                out.send(src, Message::Ack(number));
                if state.link.has_delivered(src, number) {
                    return;
                }
                let state = state.to_mut();
                state.received.push((src, value));
                state.link.delivered.insert(src, number);
            }
            Message::Ack(number) => {
                state.to_mut().link.unacknowledged.remove(&number);
            }
        }
        out.save(state.link.clone());
    }

    fn on_timeout(&self, _: Id, state: &mut Cow<State>, _: &Resend, out: &mut Out<Self>) {
        out.set_timer(Resend, model_timeout());
        for (number, (dst, value)) in &state.link.unacknowledged {
            out.send(*dst, Message::Data(*number, *value));
        }
    }
}

impl Link {
    fn new() -> Link {
        Link { next: Sequence(1), unacknowledged: BTreeMap::new(), delivered: BTreeMap::new() }
    }

    fn send(&mut self, dst: Id, value: Value, out: &mut Out<End>) {
        out.send(dst, Message::Data(self.next, value));
        self.unacknowledged.insert(self.next, (dst, value));
        self.next = Sequence(self.next.0 + 1);
    }

    fn has_delivered(&self, from: Id, number: Sequence) -> bool {
        self.delivered.get(&from).is_some_and(|last| number <= *last)
    }
}
