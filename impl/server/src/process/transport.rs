//! Raft messages over UDP.
//!
//! Lost messages are not sent again here, because Raft itself does that.
//!
//! A datagram names the sender's and the receiver's incarnation. A server that starts sends every peer a greeting, a
//! datagram without a message, and so tells it the new incarnation. Later greetings tell it about synced writes
//! ([`amnesia`](raftlab_replica::amnesia)). Each greeting also announces its sender's address, so that servers can move.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Condvar, Mutex, RwLock};
use raftlab_common::micros;
use raftlab_core::{LogId, Message, ServerId, Span, Time};
use raftlab_replica::chaos::Delivery;
use raftlab_replica::peers::{Address, AddressBook, HostPort, Peers};
use raftlab_replica::queue::Queue;
use raftlab_replica::quota::DiskId;
use raftlab_replica::traffic::Kind;
use raftlab_replica::wire::{
    Announcement, Codec, DATAGRAM_BYTES_MAX, Dropped, Pieces, Received, VERSION, split,
};
use tracing::{info, warn};

use super::contacts::Contacts;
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
    /// Addresses that this server advertises.
    pub address: Address,
    /// Disk of this server's log.
    disk: DiskId,
    /// Addresses by their source. Locked before `known`.
    pub book: Arc<Mutex<AddressBook>>,
    /// Addresses in use: those that the book prefers, and the sources of datagrams from servers that it lacks.
    pub known: KnownPeers,
    pub contacts: Contacts,
    /// Destination of the datagrams for each server: its known address, resolved. Locked after `known`.
    routes: RwLock<BTreeMap<ServerId, SocketAddr>>,
    /// Datagrams that a link fault holds back.
    delayed: Mutex<Queue<Datagram>>,
    /// Wakes up the thread that delivers them.
    delayed_changed: Condvar,
}

/// Delayed datagram.
#[derive(Clone, Debug)]
enum Datagram {
    /// Datagram that this server has sent.
    Outgoing {
        /// Receiver of its message; `None` for a greeting.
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
    /// Returns a port that uses this socket and knows no other server yet.
    pub fn new(
        socket: UdpSocket,
        codec: Codec,
        mtu: u16,
        address: Address,
        disk: DiskId,
        shared: Arc<Shared>,
    ) -> Port {
        let book = AddressBook {
            announced: Peers::from_iter([(codec.own(), address.clone())]),
            ..AddressBook::default()
        };

        Port {
            socket,
            shared,
            codec,
            mtu,
            address,
            disk,
            is_lossy: AtomicBool::new(false),
            book: Arc::new(Mutex::new(book)),
            known: KnownPeers::default(),
            contacts: Contacts::default(),
            routes: RwLock::default(),
            delayed: Mutex::default(),
            delayed_changed: Condvar::new(),
        }
    }

    /// Changes the address book, uses the addresses that it then prefers, and greets each server whose address is new.
    pub fn update_addresses(self: &Arc<Port>, change: impl FnOnce(&mut AddressBook)) {
        let mut book = self.book.lock();
        change(&mut book);
        let moved = self.learn(&book.current());

        // A greeting reads the book. A server with a host name is greeted when the name resolves.
        drop(book);
        for server in moved {
            if self.has_route(server) {
                self.greet(server);
            }
        }
    }

    /// Returns the addresses that this server and the others have announced.
    pub fn announced(&self) -> Peers {
        self.book.lock().announced.clone()
    }

    /// Adds or replaces the addresses of other servers. Returns the servers whose address is new.
    fn learn(self: &Arc<Port>, peers: &Peers) -> Vec<ServerId> {
        let mut known = self.known.write();
        let mut moved = Vec::new();
        for (server, address) in peers.iter() {
            let is_new = known.get(server).is_none_or(|old| old.peer != address.peer);
            if is_new && server != self.codec.own() {
                moved.push((server, address.peer));
            }
        }
        known.extend(peers);

        for (server, peer) in &moved {
            match peer.socket_addr() {
                Some(address) => _ = self.routes.write().insert(*server, address),
                None => resolver::spawn(self, *server, peer.clone()),
            }
        }
        moved.into_iter().map(|(server, _)| server).collect()
    }

    /// Sends to the first address in `found` from now on, and greets `server` there. Changes nothing if one of them is
    /// in use already, or if the server no longer has this `name`.
    pub fn set_resolved(&self, server: ServerId, name: &HostPort, found: &[SocketAddr]) {
        let known = self.known.read();
        let mut routes = self.routes.write();
        let is_current = known.get(server).is_some_and(|known| known.peer == *name);
        let is_in_use = routes
            .get(&server)
            .is_some_and(|route| found.contains(route));
        if !is_current || is_in_use {
            return;
        }
        let Some(address) = found.first() else {
            return;
        };
        routes.insert(server, *address);

        // A greeting reads the routes.
        drop(routes);
        drop(known);
        info!("{name}, the address of {server}, resolves to {address}");
        self.greet(server);
    }

    /// Sends a message now that a link fault holds back, or drops it. `place` selects it: 0 is the oldest to this
    /// receiver. Returns whether there was one.
    pub fn release(&self, to: ServerId, place: usize, is_dropped: bool) -> bool {
        let is_wanted = |held: &Datagram| matches!(held, Datagram::Outgoing { receiver, .. } if *receiver == Some(to));
        let taken = self.delayed.lock().take(Time(0), place, is_wanted);
        let Some(Datagram::Outgoing {
            destination, bytes, ..
        }) = taken
        else {
            return false;
        };
        is_dropped || self.send_bytes(&bytes, destination).is_ok()
    }

    /// Greets those of the `members` that should hear from this server now.
    pub fn greet_if_due(&self, members: impl Iterator<Item = ServerId>) {
        let due = self
            .shared
            .amnesia()
            .greetings(members, Time(self.shared.micros()));
        for peer in due {
            self.greet(peer);
        }
    }

    /// Sends `server` a datagram without a message, to announce this server's incarnation (it grows with each start).
    pub fn greet(&self, server: ServerId) {
        self.send_greeting(server, None, self.route(server));
    }

    /// Greets `to` at `address`. The greeting is meant for this `incarnation` of it, or else for the latest known one.
    fn send_greeting(&self, to: ServerId, incarnation: Option<u64>, address: Option<SocketAddr>) {
        let now = self.shared.micros();
        let claims = self.shared.amnesia().send(to, Time(now));
        let mut header = self.shared.traffic.next(to, claims, now);
        header.receiver_incarnation = incarnation.unwrap_or(header.receiver_incarnation);

        let status = self.shared.status();
        let leader = status
            .leader
            .and_then(|leader| Some((leader, self.route(leader)?)));
        let announcement = Announcement {
            address: self.address.clone(),
            last: LogId::new(status.last_term, status.last),
            quota: status.own_quota,
            disk: self.disk,
            leader,
        };
        if let Some(address) = address
            && let Some(datagram) = self.codec.encode_announcement(to, header, &announcement)
        {
            self.send_through_link(to, address, None, &datagram);
        }
    }

    /// Sends a message. `datagram` is a buffer that can be reused.
    pub fn send(&self, to: ServerId, message: &Message, datagram: &mut Vec<u8>) {
        let address = self.route(to);
        let now = self.shared.micros();
        let claims = self.shared.amnesia().send(to, Time(now));
        let header = self.shared.traffic.next(to, claims, now);
        let encoded = self.codec.encode(to, header, Some(message), datagram);

        if let Some(address) = address
            && encoded.is_some()
        {
            self.send_through_link(to, address, Some(Kind::of(&message.body)), datagram);
        } else {
            self.shared.traffic.unsent();
        }
    }

    /// Sends a datagram, subject to the faults of the link. `kind` is `None` for a greeting.
    fn send_through_link(
        &self,
        to: ServerId,
        address: SocketAddr,
        kind: Option<Kind>,
        datagram: &[u8],
    ) {
        let goes_out = true;
        match self.shared.links.delivery(to, goes_out, &self.shared.fired) {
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
                let held = Datagram::Outgoing {
                    receiver: kind.is_some().then_some(to),
                    destination: address,
                    bytes: datagram.to_vec(),
                };
                self.hold_back(&held, delays);
            }
        }
    }

    /// Hands a datagram to the system, and returns the number of bytes sent.
    fn send_bytes(&self, datagram: &[u8], address: SocketAddr) -> io::Result<usize> {
        if self.is_lossy.load(Ordering::Relaxed)
            && let Some(pieces) = split(datagram, self.mtu)
        {
            let mut bytes = 0;
            for piece in pieces {
                bytes += self.socket.send_to(&piece, address)?;
            }
            return Ok(bytes);
        }
        self.socket.send_to(datagram, address)
    }

    /// Queues one copy of a datagram for each delay.
    fn hold_back(&self, datagram: &Datagram, delays: Vec<Duration>) {
        let now = Time(self.shared.micros());
        for delay in delays {
            let due = now.after(Span(micros(delay)));
            self.delayed.lock().push(due, datagram.clone());
        }
        self.delayed_changed.notify_one();
    }

    /// Sends or delivers each datagram that was held back when it is due, until the process ends.
    pub fn deliver_delayed(self: &Arc<Port>, core: &Inputs) {
        while !self.shared.is_stopping() {
            let mut delayed = self.delayed.lock();
            let now = self.shared.micros();
            let Some((_, datagram)) = delayed.pop(Time(now)) else {
                let wait = match delayed.next_at() {
                    Some(due) => Duration::from_micros(due.0 - now).min(STOP_CHECK_INTERVAL),
                    None => STOP_CHECK_INTERVAL,
                };
                self.delayed_changed.wait_for(&mut delayed, wait);
                continue;
            };

            // Release the lock first. Accepting a datagram may send a greeting, and holding that greeting back takes
            // the same lock.
            drop(delayed);
            match datagram {
                Datagram::Outgoing {
                    destination, bytes, ..
                } => _ = self.send_bytes(&bytes, destination),
                Datagram::Incoming {
                    received,
                    source,
                    len,
                } => {
                    self.deliver(core, self.accept(*received, source, len));
                }
            }
        }
    }

    /// Hands an input to the core thread, if there is one and the queue has room.
    fn deliver(&self, core: &Inputs, input: Option<Input>) {
        if let Some(input) = input
            && core.try_send(input) == Err(Rejected::Busy)
        {
            self.shared.traffic.overflowed();
        }
    }

    /// Decodes a datagram from `source`. Returns the input for the core thread, if there is one now.
    fn read(self: &Arc<Port>, bytes: &[u8], source: SocketAddr) -> Option<Input> {
        let received = match self.codec.decode(bytes) {
            Ok(received) => received,
            Err(reason) => {
                self.shared.traffic.dropped(reason);
                self.log_dropped(reason, bytes);
                return None;
            }
        };

        let is_from_stranger = {
            let mut guard = self.shared.amnesia();
            guard.note_sender(&received, Time(self.shared.micros()));
            guard.is_from_stranger(&received)
        };
        if is_from_stranger {
            self.shared.traffic.dropped(Dropped::OtherCluster);
            self.log_stranger(&received, source);
            return None;
        }

        // If this server has no address for the sender, it replies to the source of the datagram. The sender's name may
        // not have resolved yet. Or the sender joined while this server was down: then its address is in a log entry
        // that only the leader can send, and the sender may itself be the leader.
        if !self.has_route(received.from) {
            self.learn_source(received.from, source);
        }

        let len = bytes.len();
        let goes_out = false;
        match self
            .shared
            .links
            .delivery(received.from, goes_out, &self.shared.fired)
        {
            Delivery::Immediate => self.accept(received, source, len),
            Delivery::Lost => None,
            Delivery::Delayed(delays) => {
                let held = Datagram::Incoming {
                    received: received.into(),
                    source,
                    len,
                };
                self.hold_back(&held, delays);
                None
            }
        }
    }

    /// Uses the source of a datagram as the address of its sender, as far as nothing better is known.
    fn learn_source(&self, sender: ServerId, source: SocketAddr) {
        let mut known = self.known.write();
        if known.get(sender).is_none() {
            let address = Address {
                peer: source.into(),
                http: None,
            };
            known.insert(sender, address);
        }
        self.routes.write().entry(sender).or_insert(source);
    }

    /// Checks a decoded datagram, and returns the input for the core thread: the datagram's message, or the proof that
    /// this server has lost data.
    ///
    /// Returns `None` for a replay, for a greeting, and if the sender may have lost data. Also returns `None` if the
    /// datagram is addressed to another incarnation of this server, and answers it with a greeting.
    fn accept(
        self: &Arc<Port>,
        received: Received,
        source: SocketAddr,
        bytes: usize,
    ) -> Option<Input> {
        if !self.shared.amnesia().is_from_intact_log(&received) {
            return self.challenge(&received);
        }

        let traffic = &self.shared.traffic;
        let now = self.shared.micros();
        if !traffic.received(&received, bytes, now) {
            traffic.dropped(Dropped::Replayed);
            return None;
        }
        self.note_address(&received, source);

        let from = received.from;
        if received.header.receiver_incarnation != self.codec.incarnation() {
            if received.header.receiver_incarnation > self.codec.incarnation() {
                self.log_later_start(from);
            }
            // A peer cannot know this server's incarnation when it first greets it, so only messages count as dropped.
            if received.message.is_some() {
                traffic.dropped(Dropped::OtherIncarnation);
            }
            self.greet(from);
            return None;
        }

        // A rejection is the first sign that the network loses packets.
        if let Some(message) = &received.message
            && Kind::of(&message.body) == Kind::AppendRejected
        {
            self.is_lossy.store(true, Ordering::Relaxed);
        }

        // The amnesia guard can stop this server, so it gets the datagram only now that it is known to be fresh.
        // Otherwise a replay from an earlier cluster could stop the server.
        let checked = self.shared.amnesia().receive(&received, Time(now));
        match checked {
            Ok(true) => {
                if let Some(announcement) = &received.announcement {
                    self.contacts.note_greeting(from, announcement.clone(), now);
                    self.greet_named_leader(announcement);
                }
                Some(Input::Message(from, received.message?))
            }
            Ok(false) => {
                traffic.dropped(Dropped::LostData);
                None
            }
            Err(proof) => Some(Input::Amnesia(proof)),
        }
    }

    /// Greets the leader of a peer, if this server has none.
    fn greet_named_leader(&self, announcement: &Announcement) {
        if let Some((leader, address)) = announcement.leader
            && leader != self.codec.own()
            && self.shared.status().leader.is_none()
        {
            self.send_greeting(leader, None, Some(address));
        }
    }

    /// Tells the sender of a datagram which of its writes this server knows of. It then shows that it has that write, or
    /// exits. Returns the proof that this server has lost data itself, if the datagram has one.
    ///
    /// The sender may run from an old copy on an old machine, while the real server runs elsewhere. So its incarnation
    /// and its address replace nothing.
    fn challenge(&self, received: &Received) -> Option<Input> {
        let now = self.shared.micros();
        self.shared.traffic.dropped(Dropped::LostData);

        let is_fresh = received.header.receiver_incarnation == self.codec.incarnation();
        if is_fresh && let Err(proof) = self.shared.amnesia().receive(received, Time(now)) {
            return Some(Input::Amnesia(proof));
        }

        if self
            .contacts
            .may_challenge(received.from, received.incarnation, now)
        {
            let announced = received
                .announcement
                .as_ref()
                .and_then(|sender| sender.address.peer.socket_addr());
            let address = announced.or_else(|| self.route(received.from));
            self.send_greeting(received.from, Some(received.incarnation), address);
        }
        None
    }

    /// Uses the address that a greeting announces, unless its sender has yet to join this server's cluster.
    fn note_address(self: &Arc<Port>, received: &Received, source: SocketAddr) {
        let Some(Announcement { address, .. }) = &received.announcement else {
            return;
        };
        let from = received.from;

        let ours = self.shared.amnesia().founding_id();
        let is_outside = ours.is_some() && received.header.claims.founding_id != ours;
        let is_known = self.book.lock().announced.get(from).as_ref() == Some(address);
        if is_outside {
            // If the sender has moved, greet it at its new address. Nothing else is sent there, so it could otherwise
            // never learn the founding id.
            if address.peer.socket_addr() != self.route(from) {
                self.send_greeting(from, None, address.peer.socket_addr());
            }
            return;
        }
        if is_known {
            return;
        }

        // Compare only the ports to detect a relay, because a machine with several IP addresses may send from a
        // different address than it announces.
        let is_relayed = source.port() != address.peer.port();
        let listed = self.book.lock().listed.get(from);
        if let Some(listed) = listed
            && listed.peer != address.peer
        {
            let announced = &address.peer;
            let listed = &listed.peer;
            if is_relayed {
                info!(
                    "{from} announces {announced}, but sends from {source}, so this server keeps sending to {listed}. If \
                     {from} has moved, update --initial-cluster"
                );
            } else {
                info!(
                    "{from} is at {announced}, although --initial-cluster has it at {listed}: update its address there"
                );
            }
        }

        self.update_addresses(|book| {
            book.announced.insert(from, address.clone());
            if is_relayed {
                book.relayed.insert(from);
            } else {
                book.relayed.remove(&from);
            }
        });
    }

    /// Logs why datagrams of a server from another cluster are ignored, at most once a minute.
    fn log_stranger(&self, received: &Received, source: SocketAddr) {
        let from = received.from;
        if !self.contacts.may_report(from, self.shared.micros()) {
            return;
        }

        if self.shared.amnesia().founding_id().is_some() {
            warn!(
                "ignoring {from} at {source}: it has this cluster's token and key, but belongs to another cluster. Either \
                 it is left over from an earlier cluster, or servers were started on empty disks and have formed a new, \
                 empty cluster, which may be this one. Compare `founding_id` and `keys` in /status of all servers, and \
                 stop those that lack your data. Delete no directory"
            );
        } else {
            warn!(
                "ignoring {from} at {source}: it belongs to a cluster that has run before, and --initial-cluster does \
                 not list it. If this server has lost its directory, follow the steps in the log of {from}. If {from} is \
                 left over from an earlier cluster, stop it: this server may start no election until then"
            );
        }
    }

    fn log_later_start(&self, from: ServerId) {
        let own = self.codec.own();
        if self.shared.traffic.explain(from, self.shared.micros()) {
            warn!(
                "{from} refuses datagrams of this server, because it knows a later start of {own}: either two \
                 servers run as {own}, or {own} lost its data directory and its clock was set back. Stop the other \
                 {own}, or correct the clock and restart this server"
            );
        }
    }

    fn route(&self, server: ServerId) -> Option<SocketAddr> {
        self.routes.read().get(&server).copied()
    }

    fn has_route(&self, server: ServerId) -> bool {
        self.routes.read().contains_key(&server)
    }

    fn knows(&self, server: ServerId) -> bool {
        self.known.read().get(server).is_some()
    }

    /// Logs why datagrams of a peer are dropped, if an operator can fix the cause. At most one message per minute and
    /// peer, because the sender may be an attacker.
    fn log_dropped(&self, reason: Dropped, bytes: &[u8]) {
        let Some(from) = Codec::sender(bytes).filter(|from| self.knows(*from)) else {
            return;
        };

        let may_log = || self.shared.traffic.explain(from, self.shared.micros());
        match reason {
            Dropped::OtherVersion if may_log() => warn!(
                "{from} uses version {} of the wire format, and this server uses version {VERSION}: they refuse each \
                 other. Run the same release on all servers",
                bytes[4]
            ),
            Dropped::OtherCluster if may_log() => warn!(
                "ignoring a server named {from}: it has another --initial-cluster-token. If it is left over from an \
                 earlier cluster, stop it. After a restore, check that all servers were restored from the same file, \
                 with the same --initial-cluster"
            ),
            Dropped::WrongSeal if may_log() => warn!(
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
        Listener {
            port,
            bytes: vec![0; DATAGRAM_BYTES_MAX],
            pieces: Pieces::default(),
        }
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
        let Some(datagram) = self.pieces.add(&self.bytes[..len]) else {
            return Ok(None);
        };
        Ok(self.port.read(&datagram, source))
    }
}
