//! Raft messages over UDP.
//!
//! Lost messages are not sent again here, because Raft itself does that.
//!
//! A datagram names the sender's and the receiver's incarnation. A server that starts sends every peer a greeting, a
//! datagram without a message, and so tells it the new incarnation. Later greetings tell it about synced writes
//! ([`amnesia`](raftlab_node::amnesia)).

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Condvar, Mutex, RwLock};
use raftlab_core::{Message, NodeId, Span, Time};
use raftlab_node::chaos::Delivery;
use raftlab_node::peers::{Address, HostPort, Peers};
use raftlab_node::queue::Queue;
use raftlab_node::traffic::Kind;
use raftlab_node::wire::{Codec, DATAGRAM_BYTES_MAX, Dropped, Pieces, Received, VERSION, split};
use raftlab_units::micros;
use tracing::{info, warn};

use super::inputs::Inputs;
use super::shared::Shared;
use super::{Input, Rejected, STOP_CHECK_INTERVAL, resolver};

/// Addresses of the known servers, shared between threads.
pub type KnownPeers = Arc<RwLock<Peers>>;

/// UDP port of this server, shared by the threads that send and receive.
#[derive(Debug)]
pub struct Port {
    pub socket: UdpSocket,
    pub shared: Arc<Shared>,
    codec: Codec,
    /// Size of the largest packet, in bytes.
    mtu: u16,
    /// True once a message seems to have been lost. From then on, long datagrams are sent in [`Pieces`].
    is_lossy: AtomicBool,
    pub known: KnownPeers,
    /// Destination of the datagrams for each server: its known address, resolved. Locked after `known`.
    routes: RwLock<BTreeMap<NodeId, SocketAddr>>,
    /// Datagrams that a link fault holds back.
    delayed: Mutex<Queue<Datagram>>,
    /// Wakes up the thread that delivers them.
    delayed_changed: Condvar,
}

/// Delayed datagram.
#[derive(Clone, Debug)]
enum Datagram {
    /// Outgoing datagram: the receiver of its message (`None` for a greeting), its destination, and its bytes.
    Out(Option<NodeId>, SocketAddr, Vec<u8>),
    /// Received datagram and its length.
    In(Box<Received>, usize),
}

impl Port {
    /// Returns a port that uses this socket and knows no other server yet.
    pub fn new(socket: UdpSocket, codec: Codec, mtu: u16, shared: Arc<Shared>) -> Port {
        let (is_lossy, known, routes, delayed, delayed_changed) = Default::default();
        Port { socket, shared, codec, mtu, is_lossy, known, routes, delayed, delayed_changed }
    }

    /// Adds or replaces the addresses of other servers, and greets each server whose address is new. A server
    /// with a host name is greeted when the name resolves.
    pub fn learn(self: &Arc<Port>, peers: &Peers) {
        let mut known = self.known.write();
        let is_new = |server| known.get(server).map(|old| old.peer) != peers.get(server).map(|new| new.peer);
        let new: Vec<_> =
            peers.names().filter(|server| *server != self.codec.own() && is_new(*server)).collect();
        known.extend(peers);
        for (server, Address { peer, .. }) in peers.iter().filter(|(server, _)| new.contains(server)) {
            match peer.socket_addr() {
                Some(address) => _ = self.routes.write().insert(server, address),
                None => resolver::spawn(self, server, peer),
            }
        }
        drop(known);
        for server in new {
            if self.has_route(server) {
                self.greet(server);
            }
        }
    }

    /// Sends to the first address in `found` from now on, and greets `server` there. Changes nothing if one of them is
    /// in use already, or if the server no longer has this `name`.
    pub fn set_resolved(&self, server: NodeId, name: &HostPort, found: &[SocketAddr]) {
        let (known, mut routes) = (self.known.read(), self.routes.write());
        let is_current = known.get(server).is_some_and(|known| known.peer == *name);
        let is_in_use = routes.get(&server).is_some_and(|route| found.contains(route));
        let Some(address) = found.first().filter(|_| is_current && !is_in_use) else { return };
        routes.insert(server, *address);
        drop((routes, known));
        info!("{name}, the address of {server}, resolves to {address}");
        self.greet(server);
    }

    /// Sends a message now that a link fault holds back, or drops it. `place` selects it: 0 is the oldest to this
    /// receiver. Returns whether there was one.
    pub fn release(&self, to: NodeId, place: usize, is_dropped: bool) -> bool {
        let is_wanted =
            |held: &Datagram| matches!(held, Datagram::Out(receiver, ..) if *receiver == Some(to));
        let taken = self.delayed.lock().take(Time(0), place, is_wanted);
        let Some(Datagram::Out(_, address, bytes)) = taken else { return false };
        is_dropped || self.send_bytes(&bytes, address).is_ok()
    }

    /// Greets those of the `members` that should hear from this server now.
    pub fn greet_if_due(&self, members: impl Iterator<Item = NodeId>) {
        let due = self.shared.amnesia().greetings(members, Time(self.shared.micros()));
        for peer in due {
            self.greet(peer);
        }
    }

    /// Sends `server` a datagram without a message, to announce this server's incarnation (it grows with each start).
    fn greet(&self, server: NodeId) {
        self.send(server, None, &mut Vec::new());
    }

    /// Sends a message, or a greeting if there is none. `datagram` is a buffer that can be reused.
    pub fn send(&self, to: NodeId, message: Option<&Message>, datagram: &mut Vec<u8>) {
        let kind = message.map(|message| Kind::of(&message.body));
        let address = self.routes.read().get(&to).copied();
        let now = self.shared.micros();
        let claims = self.shared.amnesia().send(to, Time(now));
        let header = self.shared.traffic.next(to, claims, now);
        let encoded = self.codec.encode(to, header, message, datagram);
        match address.filter(|_| encoded.is_some()) {
            Some(address) => self.send_through_link(to, address, kind, datagram),
            None if kind.is_some() => self.shared.traffic.unsent(),
            None => {}
        }
    }

    fn send_through_link(&self, to: NodeId, address: SocketAddr, kind: Option<Kind>, datagram: &[u8]) {
        match self.shared.links.delivery(to, true, &self.shared.fired) {
            // A datagram that the system cannot send is lost.
            Delivery::Immediate => match self.send_bytes(datagram, address) {
                Ok(bytes) => self.shared.traffic.sent(kind, bytes),
                Err(_) => self.shared.traffic.unsent(),
            },
            Delivery::Lost => {}
            Delivery::Delayed(delays) => {
                for _ in &delays {
                    self.shared.traffic.sent(kind, datagram.len());
                }
                self.hold_back(&Datagram::Out(kind.map(|_| to), address, datagram.to_vec()), delays);
            }
        }
    }

    /// Hands a datagram to the system, and returns the number of bytes sent.
    fn send_bytes(&self, datagram: &[u8], address: SocketAddr) -> io::Result<usize> {
        match split(datagram, self.mtu).filter(|_| self.is_lossy.load(Ordering::Relaxed)) {
            Some(pieces) => pieces.map(|piece| self.socket.send_to(&piece, address)).sum(),
            None => self.socket.send_to(datagram, address),
        }
    }

    /// Queues one copy of a datagram for each delay.
    fn hold_back(&self, datagram: &Datagram, delays: Vec<Duration>) {
        let now = Time(self.shared.micros());
        for delay in delays {
            self.delayed.lock().push(now.after(Span(micros(delay))), datagram.clone());
        }
        self.delayed_changed.notify_one();
    }

    /// Sends or delivers each datagram that was held back when it is due, until the process ends.
    pub fn deliver_delayed(&self, core: &Inputs) {
        while !self.shared.is_stopping() {
            let (mut delayed, now) = (self.delayed.lock(), self.shared.micros());
            let Some((_, datagram)) = delayed.pop(Time(now)) else {
                let wait = delayed.next_at().map_or(Duration::MAX, |at| Duration::from_micros(at.0 - now));
                self.delayed_changed.wait_for(&mut delayed, wait.min(STOP_CHECK_INTERVAL));
                continue;
            };
            // Accepting a datagram may send a greeting, which may be held back.
            drop(delayed);
            match datagram {
                Datagram::Out(_, address, bytes) => _ = self.send_bytes(&bytes, address),
                Datagram::In(received, bytes) => self.deliver(core, self.accept(*received, bytes)),
            }
        }
    }

    /// Hands an input to the core thread, if there is one and the queue has room.
    fn deliver(&self, core: &Inputs, input: Option<Input>) {
        if let Some(Err(Rejected::Busy)) = input.map(|input| core.try_send(input)) {
            self.shared.traffic.overflowed();
        }
    }

    /// Decodes a datagram from `source`. Returns the input for the core thread, if there is one now.
    fn read(&self, bytes: &[u8], source: SocketAddr) -> Option<Input> {
        let received = match self.codec.decode(bytes) {
            Ok(received) => received,
            Err(reason) => {
                self.shared.traffic.dropped(reason);
                self.log_dropped(reason, bytes);
                return None;
            }
        };
        // The sender may have joined while this server was down. Its address is in a log entry that only the leader
        // can send, and the leader may be that very server. Or its name has not resolved yet.
        if !self.has_route(received.from) {
            let mut known = self.known.write();
            if known.get(received.from).is_none() {
                known.insert(received.from, Address { peer: source.into(), http: None });
            }
            self.routes.write().entry(received.from).or_insert(source);
        }
        match self.shared.links.delivery(received.from, false, &self.shared.fired) {
            Delivery::Immediate => return self.accept(received, bytes.len()),
            Delivery::Lost => {}
            Delivery::Delayed(delays) => self.hold_back(&Datagram::In(received.into(), bytes.len()), delays),
        }
        None
    }

    /// Returns the message of a datagram, or its proof that this server has lost data. Returns `None` for a replay, for
    /// a greeting, for a sender that may have lost data, and for a datagram to another incarnation of this server,
    /// which is answered with a greeting.
    fn accept(&self, received: Received, bytes: usize) -> Option<Input> {
        let traffic = &self.shared.traffic;
        if !traffic.received(&received, bytes, self.shared.micros()) {
            traffic.dropped(Dropped::Replayed);
            return None;
        }
        let Received { from, incarnation, header, message } = received;
        if header.receiver_incarnation != self.codec.incarnation() {
            if header.receiver_incarnation > self.codec.incarnation() {
                self.log_later_start(from);
            }
            // The first greeting of a peer cannot name the receiver's incarnation. That is not a lost message.
            if message.is_some() {
                traffic.dropped(Dropped::OtherIncarnation);
            }
            self.greet(from);
            return None;
        }
        if message.as_ref().is_some_and(|message| Kind::of(&message.body) == Kind::AppendRejected) {
            self.is_lossy.store(true, Ordering::Relaxed);
        }
        // Only now is the datagram known to be fresh. A replay from an earlier cluster must not stop this server.
        let checked =
            self.shared.amnesia().receive((from, incarnation), header.claims, Time(self.shared.micros()));
        match checked {
            Ok(true) => Some(Input::Message(from, message?)),
            Ok(false) => {
                traffic.dropped(Dropped::LostData);
                None
            }
            Err(proof) => Some(Input::Amnesia(proof)),
        }
    }

    fn log_later_start(&self, from: NodeId) {
        let own = self.codec.own();
        if self.shared.traffic.explain(from, self.shared.micros()) {
            warn!(
                "{from} refuses datagrams of this server, because it knows a later start of {own}: either two \
                 servers run as {own}, or {own} lost its data directory and its clock was set back. Stop the other \
                 {own}, or correct the clock and restart this server"
            );
        }
    }

    fn has_route(&self, server: NodeId) -> bool {
        self.routes.read().contains_key(&server)
    }

    fn knows(&self, server: NodeId) -> bool {
        self.known.read().get(server).is_some()
    }

    /// Logs why datagrams of a peer are dropped, if an operator can fix the cause. At most one message per minute and
    /// peer, because the sender may be an attacker.
    fn log_dropped(&self, reason: Dropped, bytes: &[u8]) {
        let Some(from) = Codec::sender(bytes).filter(|from| self.knows(*from)) else { return };
        let is_explained = || self.shared.traffic.explain(from, self.shared.micros());
        match reason {
            Dropped::OtherVersion if is_explained() => warn!(
                "{from} uses version {} of the wire format, and this server uses version {VERSION}: they refuse each \
                 other. Run the same release on all servers",
                bytes[4]
            ),
            Dropped::WrongSeal if is_explained() => warn!(
                "dropped a datagram from {from}: it is not sealed with the cluster's key. It is forged, or {from} \
                 has another key. Use the same --cluster-key-file on all servers"
            ),
            _ => {}
        }
    }
}

/// Receiver of datagrams.
#[derive(Debug)]
pub struct Listener {
    pub port: Arc<Port>,
    bytes: Vec<u8>,
    pieces: Pieces,
}

impl Listener {
    /// Returns a receiver for this port.
    pub fn new(port: Arc<Port>) -> Listener {
        Listener { port, bytes: vec![0; DATAGRAM_BYTES_MAX], pieces: Pieces::default() }
    }

    /// Hands received messages to the core thread until the process ends.
    pub fn listen(&mut self, core: &Inputs) {
        while !self.port.shared.is_stopping() {
            match self.next() {
                Ok(input) => self.port.deliver(core, input),
                Err(error) if error.kind() == ErrorKind::InvalidInput => return,
                // The read timed out, or the system reports that an earlier datagram reached a closed port.
                Err(_) => {}
            }
        }
    }

    /// Receives the next datagram. Returns the input for the core thread, if there is one now.
    ///
    /// # Errors
    ///
    /// Returns the system's error if no datagram has arrived.
    pub fn next(&mut self) -> io::Result<Option<Input>> {
        let (len, source) = self.port.socket.recv_from(&mut self.bytes)?;
        Ok(self.pieces.add(&self.bytes[..len]).and_then(|datagram| self.port.read(&datagram, source)))
    }
}
