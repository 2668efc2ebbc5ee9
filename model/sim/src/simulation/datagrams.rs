//! Datagrams between servers: through the sender's link, the network, and the receiver's link to the core.

use std::time::Duration;

use raftlab_common::micros;
use raftlab_core::{Body, Message, ServerId, Span};
use raftlab_replica::amnesia::Claims;
use raftlab_replica::chaos::{Delivery, Fault, FaultCounters};
use raftlab_replica::peers::HostPort;
use raftlab_replica::traffic::Kind;
use raftlab_replica::wire::{self, Codec, Header, Key, Received};

use super::{Scheduled, Simulation};
use crate::buggify::{ENCODED_MESSAGE, LATE_DUPLICATE};
use crate::server::{CLUSTER, SimulatedServer, address_of};

/// Payload of one IPv4 packet on Ethernet, in bytes.
const PACKET_BYTES: usize = 1480;

/// Direction of a link, for a datagram that its server sends.
const OUTGOING: bool = true;

/// Direction of a link, for a datagram that its server receives.
const INCOMING: bool = false;

/// Returns what the faults of a server's link do to a datagram of this many bytes. IP splits a long one into packets, and it
/// is lost if any of them is.
fn delivery(server: &SimulatedServer, to: ServerId, bytes: usize) -> Delivery {
    let first = server.links.delivery(to, OUTGOING, &server.fired);
    if first == Delivery::Lost {
        return first;
    }

    // The first packet decides about delays and duplicates. The others can only be lost.
    for _ in 1..bytes.div_ceil(PACKET_BYTES) {
        let uncounted = FaultCounters::default();
        if server.links.delivery(to, OUTGOING, &uncounted) == Delivery::Lost {
            server.fired.increment(Fault::LinkDrop);
            return Delivery::Lost;
        }
    }
    first
}

/// Returns the [work](Simulation::work) for a message's contents: the number of its entries, or the KiB of its chunk.
fn payload(message: &Message) -> u64 {
    match &message.body {
        Body::AppendEntries { entries, .. } => entries.len() as u64,
        Body::InstallSnapshot(chunk) => chunk.data.len() as u64 / 1024,
        _ => 0,
    }
}

/// Asserts that `to` would decode what was sent.
fn assert_survives_encoding(sent: &Received, to: ServerId) {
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
    pub(super) fn send(&mut self, from: ServerId, to: ServerId, message: &Message) {
        self.payload += payload(message);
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

        // A datagram has its real size, but is encoded only now and then, as a test.
        let incarnation = server.incarnations;
        let header = Header {
            receiver_incarnation: self.latest_incarnation(to),
            ..server.traffic.next(to, claims, self.now.0)
        };
        let bytes = wire::length(incarnation, &header, message);
        if bytes > wire::DATAGRAM_BYTES_MAX {
            return server.traffic.unsent();
        }
        let datagram = || Received {
            from,
            incarnation,
            header,
            message: Some(message.clone()),
            announcement: None,
        };
        let buggify = self.physics.buggify;
        if buggify.happens(ENCODED_MESSAGE, self.now, &mut self.rng) {
            assert_survives_encoding(&datagram(), to);
        }

        // A faulty link may send several copies, each with its own delay.
        let delays = match delivery(server, to, bytes) {
            Delivery::Lost => return,
            Delivery::Immediate => vec![Duration::ZERO],
            Delivery::Delayed(delays) => delays,
        };
        for delay in delays {
            server.traffic.sent(Some(Kind::of(&message.body)), bytes);
            let wire = self.wires.entry((from, to)).or_default();
            let Some(arrival) = wire.carry(bytes as u64, self.now, &self.physics, &mut self.rng)
            else {
                continue;
            };

            let arrival = arrival.after(Span(micros(delay)));
            let event = || Scheduled::Datagram {
                to,
                received: Box::new(datagram()),
            };
            if let Some(late) = buggify.draw(LATE_DUPLICATE, self.now, &mut self.rng) {
                self.queue.push(arrival.after(late), event());
            }
            self.queue.push(arrival, event());
        }
    }

    /// Sends a greeting. It is subject to the faults of the link, but appears in no counter: a fault that only stops
    /// greetings has not tested Raft.
    pub(super) fn greet(&mut self, from: ServerId, to: ServerId) {
        let route = self
            .servers
            .get(&from)
            .and_then(|server| server.route_to(to));
        self.greet_at(from, to, route.map(|address| address.peer));
    }

    /// Sends a greeting to `to` at this address. It is lost if there is no address, or `to` no longer listens there.
    fn greet_at(&mut self, from: ServerId, to: ServerId, address: Option<HostPort>) {
        let header = Header {
            receiver_incarnation: self.latest_incarnation(to),
            claims: self.claims(from, to),
            ..Header::default()
        };
        let Some(server) = self.servers.get(&from) else {
            return;
        };
        if !address.is_some_and(|address| self.reaches(server, to, &address)) {
            return;
        }

        // A greeting takes the shortest latency, and does not wait for the wire.
        let announcement = server.announcement();
        let uncounted = FaultCounters::default();
        let delay = match server.links.delivery(to, OUTGOING, &uncounted) {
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
        let arrival = self.now.after(self.physics.link.min).after(Span(delay));
        self.queue
            .push(arrival, Scheduled::Datagram { to, received });
    }

    /// Returns whether `to` still listens at `address`, and has the token of the sender.
    fn reaches(&self, sender: &SimulatedServer, to: ServerId, address: &HostPort) -> bool {
        let accepts = |receiver: &SimulatedServer| {
            receiver.address.peer == *address && receiver.cluster.token == sender.cluster.token
        };
        self.servers.get(&to).is_none_or(accepts)
    }

    /// Returns the number of a server's latest start, which real servers learn from greetings; 0 before the first.
    fn latest_incarnation(&self, id: ServerId) -> u64 {
        self.servers
            .get(&id)
            .map_or(0, |server| server.incarnations)
    }

    /// Returns what the guard against lost data puts into the next datagram.
    fn claims(&mut self, from: ServerId, to: ServerId) -> Claims {
        let Some(server) = self.servers.get_mut(&from) else {
            return Claims::default();
        };
        let local = server.clock.now(self.now);
        match &mut server.incarnation {
            Some(running) => running.host.amnesia.send(to, local),
            None => Claims::default(),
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
    pub(super) fn arrive(&mut self, to: ServerId, received: &Received) {
        let Some(server) = self.servers.get(&to).filter(|server| server.is_up()) else {
            return;
        };

        // Greetings appear in no counter.
        let uncounted = FaultCounters::default();
        let fired = if received.message.is_some() {
            &server.fired
        } else {
            &uncounted
        };
        match server.links.delivery(received.from, INCOMING, fired) {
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
    /// A real process rejects those ([`raftlab_replica::wire`]), but Raft must be safe without that check.
    /// The guard against lost data does rely on it: an old datagram knows nothing of the lost writes, and would be let in.
    /// So a datagram is dropped if the receiver had another disk when it was sent.
    pub(super) fn deliver(&mut self, to: ServerId, received: Received) {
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
        if received.header.receiver_incarnation < server.disk_since {
            return;
        }

        if received.message.is_some() {
            // A decoded datagram has no length, so only the message is counted.
            let bytes = 0;
            server.traffic.received(&received, bytes, self.now.0);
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
