//! Keeps the network of a long replay small.
//!
//! Each step copies the network, in which old messages pile up. But a replay knows its next steps, so all messages that
//! those do not need can wait outside the model.

use std::collections::{HashMap, VecDeque};

use raftlab_actors::{Sent, server_id};
use raftlab_core::Message;
use stateright::actor::{Envelope, Network};

use super::Recorded;

/// A function that turns the text of a message into the key of those messages that must stay in order with it.
type Key = fn(&str) -> String;

/// Messages that are in flight, but not in the model's network.
#[derive(Default)]
pub(super) struct Shelf(HashMap<String, VecDeque<Envelope<Message>>>);

impl Shelf {
    /// Leaves in a `network` exactly those messages in flight that the `next_steps` deliver or lose. All these steps must
    /// be taken before the next exchange.
    pub fn exchange(&mut self, network: &mut Network<Message>, next_steps: &[Recorded]) {
        *network = match network {
            Network::UnorderedDuplicating(set, _) => {
                for envelope in set.drain() {
                    let shelved = self.queue(&envelope, str::to_string);
                    if !shelved.contains(&envelope) {
                        shelved.push_back(envelope);
                    }
                }
                Network::new_unordered_duplicating(self.take(next_steps, str::to_string))
            }
            Network::UnorderedNonDuplicating(bag) => {
                for (envelope, count) in bag.drain() {
                    let shelved = self.queue(&envelope, str::to_string);
                    shelved.extend(std::iter::repeat_n(envelope, count));
                }
                Network::new_unordered_nonduplicating(self.take(next_steps, str::to_string))
            }
            Network::Ordered(queues) => {
                for ((src, dst), queue) in std::mem::take(queues) {
                    for msg in queue {
                        let envelope = Envelope { src, dst, msg };
                        self.queue(&envelope, link).push_back(envelope);
                    }
                }
                Network::new_ordered(self.take(next_steps, link))
            }
        };
    }

    fn queue(
        &mut self,
        envelope: &Envelope<Message>,
        key: Key,
    ) -> &mut VecDeque<Envelope<Message>> {
        let sent = Sent {
            from: server_id(envelope.src),
            to: server_id(envelope.dst),
            message: &envelope.msg,
        };
        self.0.entry(key(&sent.to_string())).or_default()
    }

    /// Removes the oldest message with the key that each step names after its verb, if there is one.
    fn take(&mut self, steps: &[Recorded], key: Key) -> Vec<Envelope<Message>> {
        let needed = steps.iter().filter_map(|step| {
            let (_, message) = step.label.split_once(' ')?;
            self.0.get_mut(&key(message))?.pop_front()
        });
        needed.collect()
    }
}

/// Returns the sender and the receiver of a message such as `n1@2 → n3 NewerTerm`.
fn link(message: &str) -> String {
    let (sender, rest) = message.split_once('@').unwrap_or_default();
    let receiver = rest.split(' ').nth(2).unwrap_or_default();
    format!("{sender} → {receiver}")
}
