//! Datagrams between servers: through the sender's link, the network, and the receiver's link to the core.

use std::time::Duration;

use raftlab_core::{Body, Message, NodeId, Span};
use raftlab_node::amnesia::Claims;
use raftlab_node::chaos::{Delivery, Fault, FaultCounters};
use raftlab_node::peers::HostPort;
use raftlab_node::traffic::Kind;
use raftlab_node::wire::{self, Codec, Header, Key, Received};
use raftlab_units::micros;

use super::{Scheduled, Simulation};
use crate::buggify::{ENCODED_MESSAGE, LATE_DUPLICATE};
use crate::server::{CLUSTER, Server, address_of};

/// Payload of one IPv4 packet on Ethernet, in bytes.
const PACKET_BYTES: usize = 1480;

/// Returns what the faults of a server's link do to a datagram of this many bytes. IP splits a long one into packets, and it
/// is lost if any of them is.
fn delivery(server: &Server, to: NodeId, bytes: usize) -> Delivery {
    let first = server.links.delivery(to, true, &server.fired);
    let is_lost = |_| server.links.delivery(to, true, &FaultCounters::default()) == Delivery::Lost;
    if first != Delivery::Lost && (1..bytes.div_ceil(PACKET_BYTES)).any(is_lost) {
        server.fired.increment(Fault::LinkDrop);
        return Delivery::Lost;
    }
    first
}

/// Asserts that `to` would decode what was sent.
fn assert_survives_encoding(sent: &Received, to: NodeId) {
    let [sender, receiver] =
        [sent.from, to].map(|id| Codec::new(CLUSTER, id, sent.incarnation, Key::new([0; 32])));
    let mut bytes = Vec::new();
    sender.encode(to, sent.header, sent.message.as_ref(), &mut bytes);
    assert_eq!(
        receiver.decode(&bytes).as_ref(),
        Ok(sent),
        "a message changes on its way to {to}"
    );
}

impl Simulation {
    /// Sends a message, subject to the faults of the sender's link.
    pub(super) fn send(&mut self, from: NodeId, to: NodeId, message: &Message) {
        self.payload += match &message.body {
            Body::AppendEntries { entries, .. } => entries.len() as u64,
            Body::InstallSnapshot(chunk) => chunk.data.len() as u64 / 1024,
            _ => 0,
        };
        let claims = self.claims(from, to);
        let Some(server) = self.servers.get(&from) else {
            return;
        };
        let Some(address) = server.route_to(to) else {
            return server.traffic.unsent();
        };
        if !self.reaches(server, to, &address.peer) {
            return;
        }
        let (incarnation, header) = (
            server.incarnations,
            server.traffic.next(to, claims, self.now.0),
        );
        let bytes = wire::length(incarnation, &header, message);
        if bytes > wire::DATAGRAM_BYTES_MAX {
            return server.traffic.unsent();
        }
        if self
            .physics
            .buggify
            .draw(ENCODED_MESSAGE, self.now, &mut self.rng)
            .is_some()
        {
            assert_survives_encoding(
                &Received {
                    from,
                    incarnation,
                    header,
                    message: Some(message.clone()),
                    announcement: None,
                },
                to,
            );
        }
        let delays = match delivery(server, to, bytes) {
            Delivery::Lost => return,
            Delivery::Immediate => vec![Duration::ZERO],
            Delivery::Delayed(delays) => delays,
        };
        for delay in delays {
            server.traffic.sent(Some(Kind::of(&message.body)), bytes);
            let wire = self.wires.entry((from, to)).or_default();
            let Some(at) = wire.carry(bytes as u64, self.now, &self.physics, &mut self.rng) else {
                continue;
            };
            let received = Box::new(Received {
                from,
                incarnation,
                header,
                message: Some(message.clone()),
                announcement: None,
            });
            let at = at.after(Span(micros(delay)));
            if let Some(late) = self
                .physics
                .buggify
                .draw(LATE_DUPLICATE, self.now, &mut self.rng)
            {
                self.queue.push(
                    at.after(late),
                    Scheduled::Datagram {
                        to,
                        received: received.clone(),
                    },
                );
            }
            self.queue.push(at, Scheduled::Datagram { to, received });
        }
    }

    /// Sends a greeting. It is subject to the faults of the link, but appears in no counter: a fault that only stops
    /// greetings has not tested Raft.
    pub(super) fn greet(&mut self, from: NodeId, to: NodeId) {
        let route = self
            .servers
            .get(&from)
            .and_then(|server| server.route_to(to));
        self.greet_at(from, to, route.map(|address| address.peer));
    }

    fn greet_at(&mut self, from: NodeId, to: NodeId, address: Option<HostPort>) {
        let header = Header {
            claims: self.claims(from, to),
            ..Header::default()
        };
        let Some(server) = self.servers.get(&from) else {
            return;
        };
        if !address.is_some_and(|address| self.reaches(server, to, &address)) {
            return;
        }
        let announcement = server.announcement();
        let delay = match server.links.delivery(to, true, &FaultCounters::default()) {
            Delivery::Lost => return,
            Delivery::Immediate => 0,
            Delivery::Delayed(delays) => delays.into_iter().map(micros).min().unwrap_or(0),
        };
        let received = Box::new(Received {
            from,
            incarnation: server.incarnations,
            header,
            message: None,
            announcement,
        });
        let at = self.now.after(self.physics.link.min).after(Span(delay));
        self.queue.push(at, Scheduled::Datagram { to, received });
    }

    /// Returns whether `to` still listens at `address`, and has the token of the sender.
    fn reaches(&self, sender: &Server, to: NodeId, address: &HostPort) -> bool {
        let accepts = |receiver: &Server| {
            receiver.address.peer == *address && receiver.cluster.token == sender.cluster.token
        };
        self.servers.get(&to).is_none_or(accepts)
    }

    fn claims(&mut self, from: NodeId, to: NodeId) -> Claims {
        let Some(server) = self.servers.get_mut(&from) else {
            return Claims::default();
        };
        let local = server.clock.now(self.now);
        server
            .incarnation
            .as_mut()
            .map(|running| running.host.amnesia.send(to, local))
            .unwrap_or_default()
    }

    /// Delivers one of the messages in flight from `from` to `to` now. `place` selects it: 0 is the oldest. Returns
    /// whether there was one.
    pub fn deliver_early(&mut self, from: NodeId, to: NodeId, place: usize) -> bool {
        let next = self.take_message(from, to, place);
        let is_there = next.is_some();
        if let Some(event) = next {
            self.queue.push(self.now, event);
        }
        is_there
    }

    /// Drops one of the messages in flight from `from` to `to`. `place` selects it: 0 is the oldest. Returns whether
    /// there was one.
    pub fn lose(&mut self, from: NodeId, to: NodeId, place: usize) -> bool {
        self.take_message(from, to, place).is_some()
    }

    fn take_message(&mut self, from: NodeId, to: NodeId, place: usize) -> Option<Scheduled> {
        self.queue.take(self.now, place, |event| match event {
            Scheduled::Datagram {
                to: receiver,
                received,
            }
            | Scheduled::DelayedDatagram {
                to: receiver,
                received,
            } => (received.from, *receiver) == (from, to) && received.message.is_some(),
            _ => false,
        })
    }

    /// Receives a datagram, subject to the faults of the receiver's link.
    pub(super) fn arrive(&mut self, to: NodeId, received: &Received) {
        let Some(server) = self.servers.get(&to).filter(|server| server.is_up()) else {
            return;
        };
        let uncounted = FaultCounters::default();
        let fired = if received.message.is_some() {
            &server.fired
        } else {
            &uncounted
        };
        match server.links.delivery(received.from, false, fired) {
            Delivery::Lost => {}
            Delivery::Immediate => self.deliver(to, received.clone()),
            Delivery::Delayed(delays) => {
                for delay in delays {
                    let received = Box::new(received.clone());
                    self.queue.push(
                        self.now.after(Span(micros(delay))),
                        Scheduled::DelayedDatagram { to, received },
                    );
                }
            }
        }
    }

    /// Passes a message to the core, even if it is a replay or meant for an earlier incarnation.
    ///
    /// A real process rejects those ([`raftlab_node::wire`]), but Raft must be safe without that check.
    pub(super) fn deliver(&mut self, to: NodeId, received: Received) {
        let sender = self.servers.get(&received.from);
        let source = sender.map_or_else(
            || address_of(received.from),
            |sender| sender.address.clone(),
        );
        let Some(server) = self.servers.get_mut(&to) else {
            return;
        };
        let Some(running) = &mut server.incarnation else {
            return;
        };
        if received.message.is_some() {
            server.traffic.received(&received, 0, self.now.0);
        }
        let prompted = running.prompted_greeting(&received);
        match running.accept(received, &source, server.clock.now(self.now)) {
            Some(input) => _ = self.enqueue(to, input),
            // The server may have to save what it has heard, or to greet the sender.
            None => self.turn(to),
        }
        if let Some((peer, address)) = prompted {
            self.greet_at(to, peer, Some(address));
        }
    }
}
