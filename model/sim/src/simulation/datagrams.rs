//! Datagrams between servers: through the sender's link, the network, and the receiver's link to the core.

use std::time::Duration;

use raftlab_core::{Body, Message, NodeId, Span};
use raftlab_node::amnesia::Claims;
use raftlab_node::chaos::{Delivery, FaultCounters};
use raftlab_node::traffic::Kind;
use raftlab_node::wire::{Header, Received};
use raftlab_units::micros;

use super::{Scheduled, Simulation};

impl Simulation {
    /// Sends a message, subject to the faults of the sender's link.
    pub(super) fn send(&mut self, from: NodeId, to: NodeId, message: &Message) {
        self.payload += match &message.body {
            Body::AppendEntries { entries, .. } => entries.len() as u64,
            Body::InstallSnapshot { data, .. } => data.len() as u64 / 1024,
            _ => 0,
        };
        let claims = self.claims(from, to);
        let Some(server) = self.servers.get(&from) else { return };
        let header = server.traffic.next(to, claims, self.now.0);
        let kind = Kind::of(&message.body);
        let delays = match server.links.delivery(to, true, &server.fired) {
            Delivery::Lost => return,
            Delivery::Immediate => vec![Duration::ZERO],
            Delivery::Delayed(delays) => delays,
        };
        let incarnation = server.incarnations;
        for delay in delays {
            server.traffic.sent(Some(kind), 0);
            let took = self.physics.link.draw(&mut self.rng);
            let at = self.now.after(Span(took.0.saturating_add(micros(delay))));
            let message = Some(message.clone());
            let received = Box::new(Received { from, incarnation, header, message });
            self.queue.push(at, Scheduled::Datagram { to, received });
        }
    }

    /// Sends a greeting. It is subject to the faults of the link, but appears in no counter: a fault that only stops
    /// greetings has not tested Raft.
    pub(super) fn greet(&mut self, from: NodeId, to: NodeId) {
        let header = Header { claims: self.claims(from, to), ..Header::default() };
        let Some(server) = self.servers.get(&from) else { return };
        let delay = match server.links.delivery(to, true, &FaultCounters::default()) {
            Delivery::Lost => return,
            Delivery::Immediate => 0,
            Delivery::Delayed(delays) => delays.into_iter().map(micros).min().unwrap_or(0),
        };
        let received = Box::new(Received { from, incarnation: server.incarnations, header, message: None });
        let at = self.now.after(self.physics.link.min).after(Span(delay));
        self.queue.push(at, Scheduled::Datagram { to, received });
    }

    fn claims(&mut self, from: NodeId, to: NodeId) -> Claims {
        let Some(server) = self.servers.get_mut(&from) else { return Claims::default() };
        let local = server.clock.now(self.now);
        server.incarnation.as_mut().map(|running| running.host.amnesia.send(to, local)).unwrap_or_default()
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
            Scheduled::Datagram { to: receiver, received }
            | Scheduled::DelayedDatagram { to: receiver, received } => {
                (received.from, *receiver) == (from, to) && received.message.is_some()
            }
            _ => false,
        })
    }

    /// Receives a datagram, subject to the faults of the receiver's link.
    pub(super) fn arrive(&mut self, to: NodeId, received: &Received) {
        let Some(server) = self.servers.get(&to).filter(|server| server.is_up()) else { return };
        let uncounted = FaultCounters::default();
        let fired = if received.message.is_some() { &server.fired } else { &uncounted };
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
        let Some(server) = self.servers.get_mut(&to) else { return };
        let Some(running) = &mut server.incarnation else { return };
        if received.message.is_some() {
            server.traffic.received(&received, 0, self.now.0);
        }
        match running.accept(received, server.clock.now(self.now)) {
            Some(input) => _ = self.enqueue(to, input),
            // The server may have to save what it has heard, or to greet the sender.
            None => self.turn(to),
        }
    }
}
