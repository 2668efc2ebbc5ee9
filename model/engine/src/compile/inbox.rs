//! Inboxes: the messages in flight to one actor.
//!
//! A message is stored with its receiver. There is no separate table for the network.

use std::hash::Hash;

use smallvec::SmallVec;
use stateright::actor::{Envelope, Id, Network};

use crate::store::hash::{Domain, content_hash};

/// Sender and receiver of a message.
type Flow = (Id, Id);

/// List of message numbers. It needs no heap allocation for up to 32 messages, and there are rarely more.
pub(crate) type MessageList = SmallVec<u32, 32>;

/// The three kinds of network in stateright.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NetworkKind {
    /// Unordered and duplicating: a set. Delivered messages stay in it.
    Set,
    /// Unordered and non-duplicating: a multiset.
    Bag,
    /// Ordered: a queue for each pair of sender and receiver.
    Queues,
}

impl NetworkKind {
    /// Returns the kind of a network.
    pub fn of<M: Eq + Hash>(network: &Network<M>) -> NetworkKind {
        match network {
            Network::UnorderedDuplicating(..) => NetworkKind::Set,
            Network::UnorderedNonDuplicating(_) => NetworkKind::Bag,
            Network::Ordered(_) => NetworkKind::Queues,
        }
    }

    /// Adds a message to an inbox. Inboxes are sorted by message number. In an ordered network, they are sorted by
    /// sender and receiver, and then by arrival.
    pub fn put(self, inbox: &mut Vec<u32>, envelope: u32, flow: impl Fn(u32) -> Flow) {
        let place = match self {
            NetworkKind::Set | NetworkKind::Bag => inbox.partition_point(|&other| other < envelope),
            NetworkKind::Queues => inbox.partition_point(|&other| flow(other) <= flow(envelope)),
        };
        if self != NetworkKind::Set || inbox.get(place) != Some(&envelope) {
            inbox.insert(place, envelope);
        }
    }

    /// Removes a message from an inbox. If there are several copies, the others remain.
    pub fn take(inbox: &mut Vec<u32>, envelope: u32) {
        if let Some(place) = inbox.iter().position(|&other| other == envelope) {
            inbox.remove(place);
        }
    }

    /// Reduces an inbox to the messages that can be delivered or lost next: each distinct one, or in an ordered network
    /// the first of each queue.
    pub fn keep_heads(self, inbox: &mut MessageList, flow: impl Fn(u32) -> Flow) {
        match self {
            NetworkKind::Set => {}
            NetworkKind::Bag => inbox.dedup(),
            NetworkKind::Queues => inbox.dedup_by_key(|envelope| flow(*envelope)),
        }
    }

    /// Returns the content hash of an inbox, given the hashes of its messages. Where order does not matter, hashes
    /// are added.
    pub fn key(
        self,
        inbox: &[u32],
        keys: impl Fn(u32) -> u128,
        flow: impl Fn(u32) -> Flow,
    ) -> u128 {
        let mut sum: u128 = 0;
        match self {
            NetworkKind::Set | NetworkKind::Bag => {
                for &message in inbox {
                    sum = sum.wrapping_add(keys(message));
                }
            }
            NetworkKind::Queues => {
                for queue in inbox.chunk_by(|&a, &b| flow(a) == flow(b)) {
                    let queue: Vec<u128> = queue.iter().map(|&message| keys(message)).collect();
                    sum = sum.wrapping_add(content_hash(Domain::Queue, &queue));
                }
            }
        }
        sum
    }
}

/// Returns an envelope that borrows the message, as stateright's functions that record a history take it.
pub(crate) fn borrowed<M>(envelope: &Envelope<M>) -> Envelope<&M> {
    Envelope {
        src: envelope.src,
        dst: envelope.dst,
        msg: &envelope.msg,
    }
}

/// Returns all messages in a network. Queues keep their order.
pub(crate) fn envelopes<M: Clone + Eq + Hash>(network: &Network<M>) -> Vec<Envelope<M>> {
    match network {
        Network::UnorderedDuplicating(set, _) => set.iter().cloned().collect(),
        Network::UnorderedNonDuplicating(bag) => bag
            .iter()
            .flat_map(|(envelope, &copies)| vec![envelope.clone(); copies])
            .collect(),
        // stateright's own iterator repeats the first message of a queue endlessly.
        Network::Ordered(queues) => {
            let mut envelopes = Vec::new();
            for (&(src, dst), queue) in queues {
                for msg in queue {
                    envelopes.push(Envelope {
                        src,
                        dst,
                        msg: msg.clone(),
                    });
                }
            }
            envelopes
        }
    }
}
