//! Datagrams between servers: through the sender's link, the network, and the receiver's link to its socket.

use std::sync::Arc;
use std::time::Duration;

use raftlab_common::micros;
use raftlab_core::{ServerId, Span};
use raftlab_replica::faults::chaos::{Delivery, FaultCounters};
use raftlab_replica::network::endpoint::Datagram;
use raftlab_replica::network::wire::Content;

use super::{Scheduled, Simulation};
use crate::incarnation::Arrived;
use crate::server::SimulatedServer;

/// Payload of one IPv4 packet on Ethernet, in bytes.
const PACKET_BYTES: usize = 1480;

/// Direction of a link, for a datagram that its server sends.
const OUTGOING: bool = true;

/// Direction of a link, for a datagram that its server receives.
const INCOMING: bool = false;

/// A datagram in the network.
#[derive(Clone, Debug)]
pub struct InFlight {
    from: ServerId,
    to: ServerId,
    /// True if it is the first datagram of a message.
    begins_message: bool,
    /// True if a fault that hits it counts as fired. A fault that only stops greetings has not tested Raft.
    counts_faults: bool,
    /// True if it has passed the faults of the receiver's link.
    has_passed_link: bool,
    datagram: Arrived,
}

impl InFlight {
    /// Returns what the faults of a server's link do to this datagram. IP splits a long one into packets, and it is lost
    /// if any of them is.
    fn delivery(&self, server: &SimulatedServer, goes_out: bool) -> Delivery {
        let peer = if goes_out { self.to } else { self.from };
        let bytes = self.datagram.bytes.len();
        let uncounted = FaultCounters::default();
        let fired = if self.counts_faults {
            &server.fired
        } else {
            &uncounted
        };

        // The last packet decides about delays and duplicates.
        let mut delivery = Delivery::Immediate;
        for _ in 0..bytes.div_ceil(PACKET_BYTES) {
            delivery = server.links.delivery(peer, goes_out, bytes, fired);
            if delivery == Delivery::Lost {
                break;
            }
        }
        delivery
    }
}

impl Simulation {
    /// Sends a datagram, subject to the faults of the sender's link.
    pub(super) fn send(&mut self, from: ServerId, datagram: &Datagram) {
        let Some(sender) = self.servers.get(&from) else {
            return;
        };
        let (Some(running), Some(source)) =
            (&sender.incarnation, sender.address.peer.socket_addr())
        else {
            return;
        };
        let to = datagram.to;
        let bytes = Arc::new(running.codec.encode(to, datagram.header, &datagram.content));
        let length = bytes.len();

        // A greeting carries no Raft message: it only tells the receiver about the sender, such as its address. So a
        // fault that hits only greetings has not tested Raft, and is not counted.
        let is_greeting = matches!(datagram.content, Content::Greeting(_));
        let in_flight = InFlight {
            from,
            to,
            // Only the first datagram of a message has a kind.
            begins_message: datagram.kind.is_some(),
            counts_faults: !is_greeting,
            has_passed_link: false,
            datagram: Arrived { source, bytes },
        };

        // A faulty link may send several copies, each with its own delay. A lost datagram still counts as sent.
        let delays = match in_flight.delivery(sender, OUTGOING) {
            Delivery::Lost => return sender.traffic.sent(datagram.kind, length),
            Delivery::Immediate => vec![Duration::ZERO],
            Delivery::Delayed(delays) => delays,
        };

        // A datagram never arrives if the receiver listens at another address than the one that the sender has used.
        let is_elsewhere =
            |receiver: &SimulatedServer| receiver.address.peer != datagram.destination.into();
        for delay in delays {
            sender.traffic.sent(datagram.kind, length);
            if self.servers.get(&to).is_some_and(is_elsewhere) {
                continue;
            }

            // A greeting takes the shortest latency. Any other datagram queues for the wire between the two servers,
            // and is lost if that queue is full.
            let arrival = if is_greeting {
                Some(self.now.after(self.physics.link.min))
            } else {
                let wire = self.wires.entry((from, to)).or_default();
                wire.carry(length as u64, self.now, &self.physics, &mut self.rng)
            };
            if let Some(arrival) = arrival {
                let event = Scheduled::Datagram(in_flight.clone());
                self.queue.push(arrival.after(Span(micros(delay))), event);
            }
        }
    }

    /// Delivers one of the messages in flight from `from` to `to` now. `place` selects it: 0 is the oldest. Returns
    /// whether there was one.
    pub fn deliver_early(&mut self, from: ServerId, to: ServerId, place: usize) -> bool {
        let Some(event) = self.take_message(from, to, place) else {
            return false;
        };
        self.queue.push(self.now, event);
        true
    }

    /// Drops one of the messages in flight from `from` to `to`. `place` selects it: 0 is the oldest. Returns whether
    /// there was one.
    pub fn lose(&mut self, from: ServerId, to: ServerId, place: usize) -> bool {
        self.take_message(from, to, place).is_some()
    }

    fn take_message(&mut self, from: ServerId, to: ServerId, place: usize) -> Option<Scheduled> {
        self.queue.take(self.now, place, |event| {
            matches!(event, Scheduled::Datagram(sent) if (sent.from, sent.to) == (from, to) && sent.begins_message)
        })
    }

    /// Receives a datagram, subject to the faults of the receiver's link.
    pub(super) fn arrive(&mut self, mut in_flight: InFlight) {
        let to = in_flight.to;
        let Some(server) = self.servers.get_mut(&to) else {
            return;
        };
        let delivery = if in_flight.has_passed_link || !server.is_up() {
            Delivery::Immediate
        } else {
            in_flight.delivery(server, INCOMING)
        };

        match (delivery, &mut server.incarnation) {
            (Delivery::Lost, _) | (_, None) => {}
            (Delivery::Immediate, Some(running)) => {
                running.arrive(in_flight.datagram);
                self.turn(to);
            }
            (Delivery::Delayed(delays), _) => {
                in_flight.has_passed_link = true;
                for delay in delays {
                    let event = Scheduled::Datagram(in_flight.clone());
                    self.queue.push(self.now.after(Span(micros(delay))), event);
                }
            }
        }
    }
}
