//! The UDP socket around a server's [`Endpoint`], and the faults that are injected into its links.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use raftlab_common::micros;
use raftlab_core::{ServerId, Span, Time};
use raftlab_replica::faults::chaos::Delivery;
use raftlab_replica::faults::queue::Queue;
use raftlab_replica::network::endpoint::{Datagram, Effects, Endpoint};
use raftlab_replica::network::wire::{Codec, DATAGRAM_BYTES_MAX, Dropped, Received};
use tracing::warn;

use super::inputs::Inputs;
use super::shared::Shared;
use super::{Input, Rejected, STOP_CHECK_INTERVAL, notices, resolver};

/// UDP port of this server, shared by the threads that send and receive.
#[derive(Debug)]
pub struct Port {
    pub socket: UdpSocket,
    pub shared: Arc<Shared>,
    codec: Codec,
    /// Datagrams that a link fault holds back.
    delayed: Mutex<Queue<Delayed>>,
    /// Wakes up the thread that delivers them.
    delayed_changed: Condvar,
}

/// Delayed datagram.
#[derive(Clone, Debug)]
enum Delayed {
    /// Datagram that this server has sent.
    Outgoing {
        /// Receiver of the message that it begins, if it does.
        receiver: Option<ServerId>,
        destination: SocketAddr,
        bytes: Vec<u8>,
    },
    /// Datagram that has arrived.
    Incoming {
        received: Box<Received>,
        source: SocketAddr,
        len: usize,
    },
}

impl Port {
    /// Returns a port that uses this socket.
    pub fn new(socket: UdpSocket, codec: Codec, shared: Arc<Shared>) -> Port {
        Port {
            socket,
            shared,
            codec,
            delayed: Mutex::default(),
            delayed_changed: Condvar::new(),
        }
    }

    /// Calls the endpoint with the present time, and carries out the effects. Inputs for the core are added to `inputs`.
    pub(crate) fn with_endpoint<T>(
        self: &Arc<Port>,
        inputs: &mut Vec<Input>,
        call: impl FnOnce(&mut Endpoint, Time, &mut Effects) -> T,
    ) -> T {
        let mut effects = Effects::default();
        let result = call(&mut self.shared.endpoint(), self.shared.now(), &mut effects);

        // Other threads may use the endpoint while this one encodes and sends.
        for datagram in &effects.datagrams {
            self.send_through_link(datagram);
        }
        for (server, name) in effects.lookups {
            resolver::spawn(self, server, name);
        }
        for notice in &effects.notices {
            notices::log(self.shared.server, notice);
        }

        let messages = effects.messages.into_iter();
        inputs.extend(messages.map(|(from, message)| Input::Message(from, message)));
        inputs.extend(effects.refusal.map(Input::Amnesia));
        result
    }

    /// Does the same for a call that only sends.
    pub(crate) fn send_with<T>(
        self: &Arc<Port>,
        call: impl FnOnce(&mut Endpoint, Time, &mut Effects) -> T,
    ) -> T {
        self.with_endpoint(&mut Vec::new(), call)
    }

    /// Sends a message now that a link fault holds back, or drops it. `place` selects it: 0 is the oldest to this
    /// receiver. Returns whether there was one.
    pub fn release(&self, to: ServerId, place: usize, is_dropped: bool) -> bool {
        let is_wanted = |held: &Delayed| matches!(held, Delayed::Outgoing { receiver, .. } if *receiver == Some(to));
        let taken = self.delayed.lock().take(Time(0), place, is_wanted);
        let Some(Delayed::Outgoing {
            destination, bytes, ..
        }) = taken
        else {
            return false;
        };
        is_dropped || self.socket.send_to(&bytes, destination).is_ok()
    }

    /// Sends a datagram, unless an injected fault of the link to its receiver loses, delays or duplicates it.
    fn send_through_link(&self, datagram: &Datagram) {
        let Datagram {
            to,
            destination,
            kind,
            ..
        } = *datagram;
        let Shared {
            links,
            fired,
            traffic,
            ..
        } = &*self.shared;
        let bytes = self.codec.encode(to, datagram.header, &datagram.content);

        let goes_out = true;
        match links.delivery(to, goes_out, bytes.len(), fired) {
            // A datagram that the system cannot send is lost.
            Delivery::Immediate => match self.socket.send_to(&bytes, destination) {
                Ok(len) => traffic.sent(kind, len),
                Err(_) => traffic.unsent(),
            },
            // An injected fault imitates the network, so a lost or delayed datagram counts as sent.
            Delivery::Lost => traffic.sent(kind, bytes.len()),
            Delivery::Delayed(delays) => {
                // There is one delay for each copy of the datagram.
                for _ in &delays {
                    traffic.sent(kind, bytes.len());
                }

                // A user can deliver or drop a held message, which `release` finds by its `receiver`. To count each
                // message once, only its first datagram (the one with a `kind`) gets a `receiver`.
                let held = Delayed::Outgoing {
                    receiver: kind.is_some().then_some(to),
                    destination,
                    bytes,
                };
                self.hold_back(&held, delays);
            }
        }
    }

    /// Queues one copy of a datagram for each delay.
    fn hold_back(&self, datagram: &Delayed, delays: Vec<Duration>) {
        let now = self.shared.now();
        for delay in delays {
            let due = now.after(Span(micros(delay)));
            self.delayed.lock().push(due, datagram.clone());
        }
        self.delayed_changed.notify_one();
    }

    /// Sends or delivers each datagram that was held back when it is due, until the process ends.
    pub(crate) fn deliver_delayed(self: &Arc<Port>, core: &Inputs) {
        let mut inputs = Vec::new();
        while !self.shared.is_stopping() {
            let mut delayed = self.delayed.lock();
            let now = self.shared.now();
            let Some((_, datagram)) = delayed.pop(now) else {
                let wait = match delayed.next_at() {
                    Some(due) => Duration::from_micros(due.0 - now.0).min(STOP_CHECK_INTERVAL),
                    None => STOP_CHECK_INTERVAL,
                };
                self.delayed_changed.wait_for(&mut delayed, wait);
                continue;
            };

            // Release the lock first. Accepting a datagram may send a greeting, and holding that greeting back takes
            // the same lock.
            drop(delayed);
            match datagram {
                Delayed::Outgoing {
                    destination, bytes, ..
                } => _ = self.socket.send_to(&bytes, destination),
                Delayed::Incoming {
                    received,
                    source,
                    len,
                } => {
                    self.accept(*received, source, len, &mut inputs);
                    self.deliver(core, &mut inputs);
                }
            }
        }
    }

    /// Hands inputs to the core thread, as far as the queue has room.
    fn deliver(&self, core: &Inputs, inputs: &mut Vec<Input>) {
        for input in inputs.drain(..) {
            if core.try_send(input) == Err(Rejected::Busy) {
                self.shared.traffic.overflowed();
            }
        }
    }

    /// Decodes a datagram from `source`, and accepts it, subject to the faults of the link.
    fn read(self: &Arc<Port>, bytes: &[u8], source: SocketAddr, inputs: &mut Vec<Input>) {
        let received = match self.codec.decode(bytes) {
            Ok(received) => received,
            Err(reason) => return self.drop_invalid(reason, bytes),
        };

        let len = bytes.len();
        let goes_out = false;
        let Shared { links, fired, .. } = &*self.shared;
        match links.delivery(received.from, goes_out, len, fired) {
            Delivery::Immediate => self.accept(received, source, len, inputs),
            Delivery::Lost => {}
            Delivery::Delayed(delays) => {
                let held = Delayed::Incoming {
                    received: received.into(),
                    source,
                    len,
                };
                self.hold_back(&held, delays);
            }
        }
    }

    fn accept(
        self: &Arc<Port>,
        received: Received,
        source: SocketAddr,
        len: usize,
        inputs: &mut Vec<Input>,
    ) {
        let is_due_earlier = self.with_endpoint(inputs, |endpoint, now, effects| {
            let before = endpoint.next_due();
            endpoint.receive(received, source, len, now, effects);
            let after = endpoint.next_due();
            after.is_some() && after != before
        });

        // The core thread keeps the endpoint's timer, and may be asleep.
        if is_due_earlier {
            inputs.push(Input::Wake);
        }
    }

    /// Counts a datagram that cannot be decoded. Logs why at most once a minute for each known peer, because the sender
    /// may be an attacker.
    fn drop_invalid(&self, reason: Dropped, bytes: &[u8]) {
        let traffic = &self.shared.traffic;
        traffic.dropped(reason);

        let is_known = |from: &ServerId| self.shared.endpoint().addresses().get(*from).is_some();
        if let Some(from) = Codec::sender(bytes).filter(is_known)
            && let Some(explanation) = notices::explain(from, reason, bytes)
            && traffic.explain(from, self.shared.micros())
        {
            warn!("{explanation}");
        }
    }
}

/// Receiver of datagrams.
#[derive(Debug)]
pub struct Listener {
    pub port: Arc<Port>,
    bytes: Vec<u8>,
}

impl Listener {
    /// Returns a receiver for this port.
    pub fn new(port: Arc<Port>) -> Listener {
        Listener {
            port,
            bytes: vec![0; DATAGRAM_BYTES_MAX],
        }
    }

    /// Hands received messages to the core thread until the process ends.
    pub fn listen(&mut self, core: &Inputs) {
        let mut inputs = Vec::new();
        while !self.port.shared.is_stopping() {
            match self.next(&mut inputs) {
                Ok(()) => self.port.deliver(core, &mut inputs),
                Err(error) if error.kind() == ErrorKind::InvalidInput => return,
                // The read timed out, or the system reports that an earlier datagram reached a closed port.
                Err(_) => {}
            }
        }
    }

    /// Receives the next datagram, and adds the resulting inputs for the core thread to `inputs`.
    ///
    /// # Errors
    ///
    /// Returns the system's error if no datagram has arrived.
    pub fn next(&mut self, inputs: &mut Vec<Input>) -> io::Result<()> {
        let (len, source) = self.port.socket.recv_from(&mut self.bytes)?;
        self.port.read(&self.bytes[..len], source, inputs);
        Ok(())
    }
}
