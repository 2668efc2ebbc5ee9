//! A server's exchange with its peers, without a socket: it admits datagrams, greets, and learns addresses.
//!
//! The host [decodes](crate::network::wire::Codec::decode) each datagram and passes it to [`Endpoint::receive`]. It passes the
//! replica's messages to [`Endpoint::send`], and calls [`Endpoint::finish_turn`] after them. Each call adds to
//! [`Effects`], which the host carries out. All times are on a clock of the host that no fault distorts.
//!
//! A datagram names the *incarnation* of its sender and of its receiver, which grows with each start. A server that starts
//! sends every peer a *greeting*, a datagram without a message, and so tells it the new incarnation. Later greetings tell
//! it about synced writes ([`amnesia`](crate::storage::amnesia)). Each greeting also announces its sender's address, so that
//! servers can move.
//!
//! `endpoint/stream.rs` puts a leader's messages back into order, and repairs small losses. Raft deals with all others.
//! `endpoint/congestion.rs` slows those messages down if the link cannot carry them.

mod congestion;
mod routes;
mod stream;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;

use raftlab_api::peers::{Address, AddressBook, HostPort, Peers};
use raftlab_core::{Body, Message, ServerId, Span, Time};

use self::congestion::{Meter, Pacer, Waiting};
use self::routes::Routes;
use self::stream::{Pace, Progress};
use crate::network::wire::{self, Announcement, Content, Dropped, Header, Part, Received};
use crate::replica::{PeerReports, Replica};
use crate::storage::amnesia::{Amnesia, AmnesiaGuard};
use crate::telemetry::traffic::{Kind, Traffic};

/// Minimum time between two challenges of one process. Two servers that doubt each other would never stop otherwise.
const CHALLENGE_INTERVAL: Span = Span(20_000);

/// Number of election timeouts without a datagram after which a peer counts as silent. A member greets once in each.
const SILENCE_TIMEOUTS: u64 = 2;

/// Maximum number of gaps in one request, so that it fits into a packet.
const GAPS_MAX: usize = 40;

/// One incarnation's side of all exchanges with other servers.
#[derive(Debug)]
pub struct Endpoint {
    /// Guard against lost data. The host also tells it of each write to the log.
    pub guard: AmnesiaGuard,
    own: ServerId,
    incarnation: u64,
    election: Span,
    /// Addresses that this server advertises.
    address: Address,
    /// Leader of the replica, after its last turn.
    leader: Option<ServerId>,
    /// True if the replica was a leader that could not commit when all members were last greeted.
    is_blocked_leader: bool,
    /// True if a peer has reported the removal of this server.
    is_removed: bool,
    /// Servers whose greetings have arrived since the replica's last turn.
    greeted_by: BTreeSet<ServerId>,
    /// Time at which all members are next greeted.
    announces_at: Time,
    routes: Routes,
    contacts: BTreeMap<ServerId, Contact>,
    traffic: Arc<Traffic>,
}

/// State of the exchange with one peer.
#[derive(Debug, Default)]
struct Contact {
    /// Incarnation of the peer to which the streams belong.
    incarnation: u64,
    sender: stream::Sender,
    receiver: stream::Receiver,
    pacer: Pacer,
    meter: Meter,
    /// Time of the last datagram that was admitted.
    heard_at: Option<Time>,
    /// True if the peer's last greeting said that it does not hear this server, and it has not replied since.
    is_unreached: bool,
    /// True if the peer's last greeting said that it leads, but cannot commit.
    is_blocked_leader: bool,
    /// Time of the last challenge, and the incarnation that it was for.
    challenged: Option<(Time, u64)>,
}

/// What the host must do.
#[derive(Debug, Default)]
pub struct Effects {
    /// Datagrams to encode and send.
    pub datagrams: Vec<Datagram>,
    /// Messages for the replica, with their senders.
    pub messages: Vec<(ServerId, Message)>,
    /// Host names to look up from now on. The results go to [`Endpoint::resolve`].
    pub lookups: Vec<(ServerId, HostPort)>,
    /// Things that an operator should know.
    pub notices: Vec<Notice>,
    /// Proof that this server has lost data. The host must save it, and exit.
    pub refusal: Option<Amnesia>,
}

/// A datagram to send.
#[derive(Clone, Debug)]
pub struct Datagram {
    /// Receiver.
    pub to: ServerId,
    /// Its address.
    pub destination: SocketAddr,
    /// Header.
    pub header: Header,
    /// Content.
    pub content: Content,
    /// Kind of the message, if this is the first datagram of one.
    pub kind: Option<Kind>,
}

/// Something about a peer that an operator may have to act on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A server of another cluster is ignored.
    Stranger {
        /// Its name.
        server: ServerId,
        /// Source of its datagram.
        source: SocketAddr,
        /// True if this server knows the founding id of its own cluster.
        is_founded: bool,
    },
    /// This peer knows a later incarnation of this server.
    LaterStart(ServerId),
    /// This peer has this election timeout, which is more than twice that of this server.
    LongTimeout(ServerId, Span),
    /// A peer announces another address than the flags have.
    Moved {
        /// Its name.
        server: ServerId,
        /// Address that it announces.
        announced: HostPort,
        /// Address in the flags.
        listed: HostPort,
        /// Source of its datagram, if that suggests a relay. The listed address then stays in use.
        relay: Option<SocketAddr>,
    },
}

/// Error: the store has another founding id than the cluster that this server has joined.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error(
    "this server's log is left over from an earlier cluster with the same token, so its data is of no use to this one"
)]
pub struct OtherCluster;

impl Endpoint {
    /// Creates the endpoint of a replica that has just started, and that advertises `address`.
    pub fn new(replica: &Replica, guard: AmnesiaGuard, address: Address) -> Endpoint {
        let own = replica.raft().id();
        let mut routes = Routes::default();
        routes.book.announced.insert(own, address.clone());
        routes.update();

        Endpoint {
            own,
            incarnation: guard.incarnation(),
            guard,
            election: replica.timing().election(),
            address,
            leader: None,
            is_blocked_leader: false,
            is_removed: false,
            greeted_by: BTreeSet::new(),
            announces_at: Time(0),
            routes,
            contacts: BTreeMap::new(),
            traffic: Arc::default(),
        }
    }

    /// Takes the addresses in the server's flags, and greets those servers.
    pub fn start(&mut self, listed: Peers, now: Time, effects: &mut Effects) {
        self.routes.book.listed = listed;
        self.update_routes(now, effects);
    }

    /// Returns the counters of datagrams. The host counts those that it sends, and those that it cannot decode.
    pub fn traffic(&self) -> &Arc<Traffic> {
        &self.traffic
    }

    /// Returns the addresses that are in use.
    pub fn addresses(&self) -> &Peers {
        &self.routes.known
    }

    /// Returns the addresses by their source.
    pub fn address_book(&self) -> &AddressBook {
        &self.routes.book
    }

    /// Returns whether datagrams have recently got through to `peer` and back.
    pub fn reaches(&self, peer: ServerId, now: Time) -> bool {
        self.recent_contact(peer, now)
            .is_some_and(|contact| !contact.is_unreached)
    }

    /// Returns the incarnation of this server, and the latest one that it knows of each peer.
    pub fn incarnations(&self) -> BTreeMap<ServerId, u64> {
        let contacts = self.contacts.iter();
        let of_peers = contacts.map(|(peer, contact)| (*peer, contact.incarnation));
        of_peers.chain([(self.own, self.incarnation)]).collect()
    }

    /// Returns the state of the exchange with `peer`, unless that peer is silent.
    fn recent_contact(&self, peer: ServerId, now: Time) -> Option<&Contact> {
        let contact = self.contacts.get(&peer)?;
        let silence = Span(self.election.0.saturating_mul(SILENCE_TIMEOUTS));
        (now <= contact.heard_at?.after(silence)).then_some(contact)
    }

    /// Takes the addresses that the host name of a server resolves to. Returns whether any is new.
    ///
    /// Greetings go to all of them, and everything else to the one from which the server last sent.
    pub fn resolve(
        &mut self,
        server: ServerId,
        name: &HostPort,
        found: Vec<SocketAddr>,
        now: Time,
        effects: &mut Effects,
    ) -> bool {
        let has_new = self.routes.resolve(server, name, found);
        if has_new {
            self.greet(server, now, effects);
        }
        has_new
    }

    /// Lets the replica do whatever is due, unless this server may have lost its directory and waits for a leader.
    /// `local` is the time on the replica's clock.
    pub fn wake_replica(&self, replica: &mut Replica, local: Time, now: Time) {
        let leader = replica
            .raft()
            .leader()
            .and_then(|leader| self.contacts.get(&leader));
        replica.set_reports(PeerReports {
            is_removed: self.is_removed,
            is_leader_blocked: leader.is_some_and(|leader| leader.is_blocked_leader),
        });

        if self.guard.waits_for_leader(now).is_none() {
            replica.wake(local);
        }
        replica.record_addresses(local, &self.routes.book.announced);
    }

    /// Updates the leader, the founding id and the addresses after a turn of the replica, and sends the greetings that
    /// are due.
    ///
    /// In a *turn*, the replica handles its inputs and the host sends the resulting messages. A *greeting* is a
    /// datagram without a Raft message, in which a server announces its address and its last synced write.
    ///
    /// # Errors
    ///
    /// If the store belongs to another cluster. The process must then end.
    pub fn finish_turn(
        &mut self,
        replica: &Replica,
        now: Time,
        effects: &mut Effects,
    ) -> Result<(), OtherCluster> {
        let raft = replica.raft();
        let store = replica.store();
        self.leader = raft.leader();

        // The founding id is a random number that identifies the cluster. The amnesia guard keeps the first id that it
        // learns, from a peer or from the store. If the store has a different id, the store belongs to another cluster.
        if let Some(stored) = store.founding_id() {
            self.guard.set_founding_id(stored);
            if self.guard.founding_id() != Some(stored) {
                return Err(OtherCluster);
            }
        }

        // Applied entries may have changed the addresses of members.
        if self.routes.book.logged != *store.peers() {
            self.routes.book.logged = store.peers().clone();
            self.update_routes(now, effects);
        }

        // A server that knows of its own removal no longer announces itself.
        if replica.is_removed() {
            return Ok(());
        }

        // A removed server that still sends greetings may have missed its removal, so tell it.
        for peer in mem::take(&mut self.greeted_by) {
            if store.is_removed(peer) {
                self.send_content(peer, Content::Removed, now, effects);
            }
        }

        // Greet all members once per election timeout, even those that get Raft messages. Only a greeting carries this
        // server's address, and says whether this server is a leader that cannot commit.
        if self.announces_at <= now {
            self.announces_at = now.after(self.election);
            self.is_blocked_leader = replica.is_blocked_leader();
            for member in raft.peers() {
                self.greet(member, now, effects);
            }
        }

        // In between, greet the peers that no recent datagram has told of this server's last synced write. If this
        // server loses its data, only a peer that knows of the write can prove the loss.
        for peer in self.guard.greetings(raft.peers(), now) {
            self.greet(peer, now, effects);
        }
        Ok(())
    }

    /// Returns the time at which the host must call [`wake`](Endpoint::wake), if any.
    pub fn next_due(&self) -> Option<Time> {
        let contacts = self.contacts.values();
        contacts
            .flat_map(|contact| [contact.receiver.next_due(), contact.pacer.next_due()])
            .flatten()
            .min()
    }

    /// Sends waiting messages, and asks for lost datagrams or stops waiting for them, as far as that is due.
    pub fn wake(&mut self, now: Time, effects: &mut Effects) {
        let may_send = |contact: &Contact| contact.pacer.next_due().is_some_and(|due| due <= now);
        while let Some((&peer, _)) = self.contacts.iter().find(|(_, contact)| may_send(contact)) {
            self.send_waiting(peer, now, effects);
        }

        let is_due = |contact: &Contact| contact.receiver.next_due().is_some_and(|due| due <= now);
        while let Some((&peer, _)) = self.contacts.iter().find(|(_, contact)| is_due(contact)) {
            let pace = self.pace(peer);
            let progress = self.contact(peer).receiver.wake(now, pace);
            self.carry_out(peer, progress, now, effects);
        }
    }

    /// Sends a message.
    pub fn send(&mut self, to: ServerId, message: Message, now: Time, effects: &mut Effects) {
        let Some(destination) = self.routes.get(to) else {
            return self.traffic.unsent();
        };
        let kind = Kind::of(&message.body);

        if matches!(
            message.body,
            Body::AppendEntries { .. } | Body::InstallSnapshot(_)
        ) {
            self.contact(to).pacer.push(Waiting {
                bytes: wire::encode_message(&message),
                kind,
                term: message.term,
            });
            self.send_waiting(to, now, effects);
        } else {
            effects.datagrams.push(Datagram {
                kind: Some(kind),
                ..self.datagram(to, destination, Content::Message(message), now)
            });
        }
    }

    /// Appends the waiting messages to the stream to a follower, as far as they may leave now.
    fn send_waiting(&mut self, to: ServerId, now: Time, effects: &mut Effects) {
        let pace = self.pace(to);
        while let Some(message) = self.contact(to).pacer.pop(now) {
            let Some(destination) = self.routes.get(to) else {
                self.traffic.unsent();
                continue;
            };
            let contact = self.contact(to);
            let parts = contact.sender.send(message.bytes, now, pace);
            contact.pacer.sent(&parts, pace.round_trip, now);

            let mut kind = Some(message.kind);
            for part in parts {
                effects.datagrams.push(Datagram {
                    kind: kind.take(),
                    ..self.datagram(to, destination, Content::Part(part), now)
                });
            }
        }
    }

    /// Takes a datagram of this many bytes from the address `source`.
    pub fn receive(
        &mut self,
        received: Received,
        source: SocketAddr,
        bytes: usize,
        now: Time,
        effects: &mut Effects,
    ) {
        if !self.admit(&received, source, bytes, now, effects) {
            return;
        }

        let from = received.from;
        self.contact(from).heard_at = Some(now);
        match received.content {
            Content::Greeting(announcement) => {
                self.receive_greeting(from, &announcement, now, effects);
            }
            Content::Message(message) => {
                if message.body.is_reply() {
                    self.contact(from).is_unreached = false;
                }
                self.deliver(from, message, effects);
            }
            Content::Removed => self.is_removed = true,
            Content::Part(part) => {
                self.receive_part(from, part, received.header.stamps.sent, now, effects);
            }
            Content::Congested(bytes_per_second) => {
                let contact = self.contact(from);
                contact.pacer.slow_down(bytes_per_second, now);
                contact.sender.stop_cutting();
            }
            Content::Missing(gaps) => {
                // The follower would reject all that waits behind a lost message.
                let contact = self.contact(from);
                if contact.sender.is_new_loss(&gaps) {
                    contact.pacer.clear();
                }

                let pace = self.pace(from);
                for piece in self.contact(from).sender.resend(&gaps, now, pace) {
                    self.send_content(from, Content::Part(piece), now, effects);
                }
            }
        }
    }

    /// Returns whether the content of a datagram may be used. The checks drop a datagram, in this order, if:
    ///
    /// 1. it comes from a stranger, that is, from a server of another cluster;
    /// 2. its sender does not show a synced write that this server remembers of it, and so may have lost data;
    /// 3. it is a replay;
    /// 4. it is meant for another incarnation (another start) of this server;
    /// 5. its sender remembers a synced write that this server lacks, so this server may have lost data.
    fn admit(
        &mut self,
        received: &Received,
        source: SocketAddr,
        bytes: usize,
        now: Time,
        effects: &mut Effects,
    ) -> bool {
        let from = received.from;
        // A server that has lost its data must not found a new cluster while its old one runs. The checks below would
        // drop that cluster's datagrams, so the amnesia guard sees every datagram first.
        self.guard.note_sender(received, now);
        if self.guard.is_from_stranger(received) {
            self.traffic.dropped(Dropped::OtherCluster);
            let notice = Notice::Stranger {
                server: from,
                source,
                is_founded: self.guard.founding_id().is_some(),
            };
            self.notify(from, notice, now, effects);
            return false;
        }

        self.routes.learn_source(from, source);
        // Ask a sender that may have lost data to show the missing write. Do so before the replay check records the
        // sender's incarnation, so that a server that runs from an old copy cannot displace the real server.
        if !self.guard.is_from_intact_log(received) {
            self.challenge(received, now, effects);
            return false;
        }
        let is_first_arrival = self.traffic.received(received, bytes, now.0);
        if !is_first_arrival {
            self.traffic.dropped(Dropped::Replayed);
            return false;
        }
        self.update_contact(received, source, now, effects);

        // Drop a datagram for another incarnation of this server, and tell the sender the current one with a greeting.
        if received.header.receiver_incarnation != self.incarnation {
            // A later incarnation needs a warning: either two servers run under this name, or this server has lost its
            // data and has taken its incarnation number from a clock that was set back.
            if received.header.receiver_incarnation > self.incarnation {
                self.notify(from, Notice::LaterStart(from), now, effects);
            }
            // A peer cannot know this server's incarnation when it first greets it, so that does not count as dropped.
            if !matches!(received.content, Content::Greeting(_)) {
                self.traffic.dropped(Dropped::OtherIncarnation);
            }
            self.greet(from, now, effects);
            return false;
        }

        // If the guard finds proof that this server has lost data, the server must exit. So this check comes last, when
        // the datagram is known to be fresh. Otherwise a replay from an earlier cluster could stop the server.
        match self.guard.receive(received, now) {
            Ok(true) => return true,
            // The sender claims a loss, but the guard does not trust this sender enough to stop the server.
            Ok(false) => self.traffic.dropped(Dropped::LostData),
            Err(proof) => effects.refusal = Some(proof),
        }
        false
    }

    /// Tells the sender of a datagram which of its writes this server knows of. It then shows that it has that write, or
    /// exits.
    ///
    /// The sender may run from an old copy on an old machine, while the real server runs elsewhere. So its incarnation
    /// and its address replace nothing.
    fn challenge(&mut self, received: &Received, now: Time, effects: &mut Effects) {
        self.traffic.dropped(Dropped::LostData);
        let is_fresh = received.header.receiver_incarnation == self.incarnation;
        if is_fresh && let Err(proof) = self.guard.receive(received, now) {
            effects.refusal = Some(proof);
            return;
        }

        let from = received.from;
        let challenged = &mut self.contact(from).challenged;
        if let Some((at, incarnation)) = *challenged
            && incarnation >= received.incarnation
            && now < at.after(CHALLENGE_INTERVAL)
        {
            return;
        }
        *challenged = Some((now, received.incarnation));

        let announced = match &received.content {
            Content::Greeting(announcement) => announcement.address.peer.socket_addr(),
            _ => None,
        };
        if let Some(destination) = announced.or(self.routes.get(from)) {
            let mut greeting = self.greeting(from, destination, now);
            greeting.header.receiver_incarnation = received.incarnation;
            effects.datagrams.push(greeting);
        }
    }

    /// Notes the incarnation and the address of the sender of a new datagram.
    fn update_contact(
        &mut self,
        received: &Received,
        source: SocketAddr,
        now: Time,
        effects: &mut Effects,
    ) {
        let from = received.from;
        let contact = self.contact(from);
        if contact.incarnation != received.incarnation {
            contact.incarnation = received.incarnation;
            contact.sender = stream::Sender::default();
            contact.receiver = stream::Receiver::default();
            contact.pacer = Pacer::default();
            contact.meter = Meter::default();
        }

        let Content::Greeting(Announcement { address, .. }) = &received.content else {
            return;
        };
        self.routes.prefer(from, source);

        let ours = self.guard.founding_id();
        let has_yet_to_join = ours.is_some() && received.header.claims.founding_id != ours;
        if !has_yet_to_join {
            return self.use_announced(from, address, source, now, effects);
        }

        // If the sender has moved, greet it at its new address. Nothing else is sent there, so it could otherwise never
        // learn the founding id.
        if let Some(announced) = address.peer.socket_addr()
            && Some(announced) != self.routes.get(from)
        {
            effects.datagrams.push(self.greeting(from, announced, now));
        }
    }

    fn use_announced(
        &mut self,
        server: ServerId,
        address: &Address,
        source: SocketAddr,
        now: Time,
        effects: &mut Effects,
    ) {
        let book = &mut self.routes.book;
        if book.announced.get(server).as_ref() == Some(address) {
            return;
        }
        book.announced.insert(server, address.clone());

        // Compare only the ports to detect a relay, because a machine with several IP addresses may send from a
        // different address than it announces.
        let is_relayed = source.port() != address.peer.port();
        if is_relayed {
            book.relayed.insert(server);
        } else {
            book.relayed.remove(&server);
        }

        if let Some(listed) = book.listed.get(server)
            && listed.peer != address.peer
        {
            effects.notices.push(Notice::Moved {
                server,
                announced: address.peer.clone(),
                listed: listed.peer,
                relay: is_relayed.then_some(source),
            });
        }
        self.update_routes(now, effects);
    }

    /// Greets each server whose address is new. One with a host name is greeted again when the name resolves.
    fn update_routes(&mut self, now: Time, effects: &mut Effects) {
        for (server, address) in self.routes.update() {
            if server == self.own {
                continue;
            }
            self.greet(server, now, effects);
            if address.socket_addr().is_none() {
                effects.lookups.push((server, address));
            }
        }
    }

    fn receive_greeting(
        &mut self,
        from: ServerId,
        announcement: &Announcement,
        now: Time,
        effects: &mut Effects,
    ) {
        self.greeted_by.insert(from);
        let contact = self.contact(from);
        contact.is_unreached = !announcement.hears_receiver;
        contact.is_blocked_leader = announcement.is_blocked_leader;

        if announcement.election.0 / 2 > self.election.0 {
            self.notify(
                from,
                Notice::LongTimeout(from, announcement.election),
                now,
                effects,
            );
        }

        if let Some((leader, destination)) = announcement.leader
            && leader != self.own
            && self.leader.is_none()
        {
            effects
                .datagrams
                .push(self.greeting(leader, destination, now));
        }
    }

    /// Takes a part whose datagram has the timestamp `sent`.
    fn receive_part(
        &mut self,
        from: ServerId,
        part: Part,
        sent: u32,
        now: Time,
        effects: &mut Effects,
    ) {
        let pace = self.pace(from);
        let jitter = Span(pace.slack.0 / 4);
        if let Some(rate) = self.contact(from).meter.receive(&part, sent, jitter, now) {
            self.send_content(from, Content::Congested(rate), now, effects);
        }

        let progress = self.contact(from).receiver.receive(part, now, pace);
        self.carry_out(from, progress, now, effects);
    }

    fn carry_out(&mut self, peer: ServerId, progress: Progress, now: Time, effects: &mut Effects) {
        for gaps in progress.missing.chunks(GAPS_MAX) {
            self.send_content(peer, Content::Missing(gaps.to_vec()), now, effects);
        }
        if progress.missing.iter().any(Range::is_empty)
            && let Some(rate) = self.contact(peer).meter.lose(now)
        {
            self.send_content(peer, Content::Congested(rate), now, effects);
        }

        for bytes in progress.messages {
            match wire::decode_whole(&bytes) {
                Ok(message) => self.deliver(peer, message, effects),
                Err(reason) => self.traffic.dropped(reason),
            }
        }
    }

    fn deliver(&self, from: ServerId, message: Message, effects: &mut Effects) {
        self.traffic.delivered(Kind::of(&message.body));
        effects.messages.push((from, message));
    }

    /// Passes on a notice, unless there was one about this peer within the last minute.
    fn notify(&self, peer: ServerId, notice: Notice, now: Time, effects: &mut Effects) {
        if self.traffic.explain(peer, now.0) {
            effects.notices.push(notice);
        }
    }

    fn greet(&mut self, to: ServerId, now: Time, effects: &mut Effects) {
        let pace = self.pace(to);
        self.contact(to).sender.forget_old(now, pace);

        for destination in self.routes.all(to).to_vec() {
            effects.datagrams.push(self.greeting(to, destination, now));
        }
    }

    fn greeting(&mut self, to: ServerId, destination: SocketAddr, now: Time) -> Datagram {
        let followed = self.leader.filter(|leader| *leader != self.own);
        let announcement = Announcement {
            address: self.address.clone(),
            election: self.election,
            leader: followed.and_then(|leader| Some((leader, self.routes.get(leader)?))),
            hears_receiver: self.recent_contact(to, now).is_some(),
            is_blocked_leader: self.is_blocked_leader,
        };
        self.datagram(to, destination, Content::Greeting(announcement), now)
    }

    fn send_content(&mut self, to: ServerId, content: Content, now: Time, effects: &mut Effects) {
        if let Some(destination) = self.routes.get(to) {
            let datagram = self.datagram(to, destination, content, now);
            effects.datagrams.push(datagram);
        }
    }

    fn datagram(
        &mut self,
        to: ServerId,
        destination: SocketAddr,
        content: Content,
        now: Time,
    ) -> Datagram {
        let claims = self.guard.send(to, now);
        Datagram {
            to,
            destination,
            header: self.traffic.next(to, claims, now.0),
            content,
            kind: None,
        }
    }

    fn contact(&mut self, peer: ServerId) -> &mut Contact {
        self.contacts.entry(peer).or_default()
    }

    fn pace(&self, peer: ServerId) -> Pace {
        Pace::new(self.traffic.round_trip(peer), self.election)
    }
}
