//! Detection of amnesia: a server that has lost writes which it had synced.
//!
//! **Problem.** Raft assumes that a server remembers its votes and the entries that it acknowledged (§5.5). A server
//! that starts with an empty directory, or with an old copy, does not, and its own disk cannot tell it so. If n1 and n2
//! have committed a write, and n2 returns empty, then n2 and n3 can elect a leader without that write.
//!
//! **Idea.** Servers are each other's witnesses. Each synced write has a [`WriteId`]. Every datagram names its
//! sender's last one, and the receiver saves that in its own log. Every datagram also names the last write that its
//! sender knows of the receiver. The first write of a log happens before any datagram, and so identifies that log.
//!
//! **Rules.**
//!
//! 1. A server drops all messages of a peer, votes included, until the peer shows that its log has the write that this
//!    server knows of.
//! 2. A server that is told of a write which its log lacks exits.
//!
//! Followers send each other no Raft messages, so servers also exchange *greetings*: datagrams without a message.
//!
//! **No false alarms.** A write is announced only after its sync. And truncating conflicting entries is one more write,
//! which takes back none of the earlier ids. If a peer has only seen a server start with an empty directory, as after a
//! missing mount, then the server may return with its older log.
//!
//! # What cannot be detected
//!
//! A loss is detected only by a peer that is running and reachable, and that heard of a lost write. Until then, the
//! server runs, and peers that know no better count its votes. So these losses go unnoticed, or are noticed only
//! after an acknowledged write is gone:
//!
//! - The cluster has one server, or all servers lose their directories together.
//! - The reachable peers have never heard from the server: they were down or cut off since its first start, or since
//!   they joined.
//! - The server starts from a copy, and the reachable peers last heard from it before that copy was made.
//! - The witness crashes before it saves what it heard. It saves with its next write, at once if the writer's
//!   incarnation is new to it, and otherwise within an election timeout.
//!
//! Copies of all directories fit together only if all servers were stopped while the copies were made. To start from
//! others, accepting the loss, every server must [forget its peers](AmnesiaGuard::forget_peers) once.

use std::collections::BTreeMap;

use raftlab_core::{NodeId, Time, Timing};
use serde::{Deserialize, Serialize};

use crate::disk::Disk;
use crate::wal::{Wal, WriteError};

/// Id of one synced write to a server's log. The default stands for no write.
///
/// The number alone would not do: a server that starts from an old copy uses the same numbers again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteId {
    /// Incarnation of the process that made the write; never 0.
    pub incarnation: u64,
    /// Number of the write, from 1, counted over all incarnations.
    pub number: u64,
}

/// Writes that a server knows of. Its log stores them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownWrites {
    /// Last write of each incarnation of this server that has written anything, in order.
    own: Vec<WriteId>,
    /// Last write that each peer has announced.
    peers: BTreeMap<NodeId, WriteId>,
}

/// Statements about synced writes, which every datagram carries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims {
    /// Last write of the sender.
    pub last: WriteId,
    /// Last write of an earlier incarnation of the sender: the one that the receiver knows of.
    pub earlier: WriteId,
    /// Last write of the receiver that the sender knows of.
    pub of_receiver: WriteId,
}

/// Proof that this server has lost synced writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{server} has lost data that it had synced: {witness} knows of write {} to its log, which this log lacks",
    lost.number
)]
pub struct Amnesia {
    /// This server.
    pub server: NodeId,
    /// Peer that knows of the write.
    pub witness: NodeId,
    /// Write that the log lacks.
    pub lost: WriteId,
}

/// Applies the rules of this module for one incarnation of a server. All times are on one clock of its host.
#[derive(Debug)]
pub struct AmnesiaGuard {
    server: NodeId,
    incarnation: u64,
    timing: Timing,
    /// Own writes that are synced, and the peers' writes as far as this server has heard of them.
    known: KnownWrites,
    /// Writes of peers that the log does not contain yet.
    unsaved: BTreeMap<NodeId, WriteId>,
    /// Time by which `unsaved` should be in the log; `None` if it is empty.
    save_at: Option<Time>,
    /// Other members of the cluster.
    members: Vec<NodeId>,
    contacts: BTreeMap<NodeId, Contact>,
}

/// State of the exchange with one peer.
#[derive(Clone, Copy, Debug, Default)]
struct Contact {
    /// Last write of this server that the peer knows of.
    knows: WriteId,
    /// Time of the last datagram to the peer, and the write that it announced.
    told: Option<(Time, WriteId)>,
    /// True if the peer needs this server's claims now.
    is_urgent: bool,
}

impl WriteId {
    /// Returns whether `other` is no more than the creation of a log that is younger than this write.
    fn predates_empty_log(self, other: WriteId) -> bool {
        other.number == 1 && (1..other.incarnation).contains(&self.incarnation)
    }

    /// Returns whether a log with this write also has `other`, judging by the two ids alone.
    fn implies(self, other: WriteId) -> bool {
        other == WriteId::default() || self.incarnation == other.incarnation && self.number >= other.number
    }
}

impl KnownWrites {
    /// Returns whether no write is known.
    pub fn is_empty(&self) -> bool {
        self.own.is_empty() && self.peers.is_empty()
    }

    /// Adds later writes.
    pub fn extend(&mut self, later: &KnownWrites) {
        self.extend_own(later);
        self.peers.extend(&later.peers);
    }

    fn extend_own(&mut self, later: &KnownWrites) {
        for write in &later.own {
            self.own.pop_if(|last| last.incarnation == write.incarnation);
            self.own.push(*write);
        }
    }

    fn last(&self) -> WriteId {
        self.own.last().copied().unwrap_or_default()
    }

    /// Returns the last own write of an incarnation, if the log has any.
    fn last_of(&self, incarnation: u64) -> WriteId {
        self.own.iter().rfind(|write| write.incarnation == incarnation).copied().unwrap_or_default()
    }
}

impl AmnesiaGuard {
    /// Creates the guard of a server that has just opened its log. Makes the first write if the log is new.
    /// `incarnation` must be higher than that of every earlier start, also of those whose directory was lost.
    ///
    /// # Errors
    ///
    /// Returns the disk's error.
    pub fn start<D: Disk>(wal: &mut Wal<D>, incarnation: u64, timing: Timing) -> Result<Self, WriteError> {
        if wal.known_writes().own.is_empty() {
            let first = WriteId { incarnation, number: 1 };
            wal.write_with(&[], &KnownWrites { own: vec![first], peers: BTreeMap::new() })?;
        }
        Ok(AmnesiaGuard {
            server: wal.identity().server,
            incarnation,
            timing,
            known: wal.known_writes().clone(),
            unsaved: BTreeMap::new(),
            save_at: None,
            members: Vec::new(),
            contacts: BTreeMap::new(),
        })
    }

    /// Forgets all writes of peers, so that this server accepts them with whatever data they have now. This is unsafe:
    /// acknowledged writes may be lost.
    pub fn forget_peers(&mut self) {
        self.known.peers.values_mut().for_each(|write| *write = WriteId::default());
        self.unsaved.clone_from(&self.known.peers);
        self.save_at = Some(Time(0));
    }

    /// Returns the claims for a datagram that is sent to `peer` now.
    pub fn send(&mut self, peer: NodeId, now: Time) -> Claims {
        let last = self.known.last();
        let contact = self.contacts.entry(peer).or_default();
        (contact.told, contact.is_urgent) = (Some((now, last)), false);
        let own = &self.known.own;
        let earlier = match own.iter().rfind(|write| write.incarnation == contact.knows.incarnation) {
            Some(write) if *write != last => Some(write),
            // The peer knows of a log that this server has never had.
            None if contact.knows != WriteId::default() => own.first(),
            // After a restart, the peer most likely knows of the previous incarnation. This saves a round trip.
            _ => own.iter().nth_back(1),
        };
        let earlier = earlier.copied().unwrap_or_default();
        Claims { last, earlier, of_receiver: self.known.peers.get(&peer).copied().unwrap_or_default() }
    }

    /// Checks the claims of a datagram from this incarnation of `peer`. Returns whether its message may be used.
    ///
    /// # Errors
    ///
    /// Returns the proof if this server has lost synced writes. Then it must exit.
    pub fn receive(
        &mut self,
        (peer, incarnation): (NodeId, u64),
        Claims { last, earlier, of_receiver }: Claims,
        now: Time,
    ) -> Result<bool, Amnesia> {
        let is_harmless = self.known.own.first().is_some_and(|first| first.predates_empty_log(of_receiver));
        if !is_harmless && !self.known.last_of(of_receiver.incarnation).implies(of_receiver) {
            return Err(Amnesia { server: self.server, witness: peer, lost: of_receiver });
        }
        let known = self.known.peers.get(&peer).copied().unwrap_or_default();
        // If the process that made the known write announces an earlier one, its datagram was only overtaken.
        let is_intact = incarnation == known.incarnation
            || [last, earlier].iter().any(|write| write.implies(known) || write.predates_empty_log(known));
        let contact = self.contacts.entry(peer).or_default();
        contact.knows = of_receiver;
        // A server that has not joined, and has made only its first write, has nothing to lose. It may start anew.
        let matters = |write: WriteId| write.number > 1 || self.members.contains(&peer);
        let own = self.known.last();
        contact.is_urgent |= !is_intact || matters(own) && of_receiver.incarnation < own.incarnation;
        if is_intact && matters(last) && last.number > known.number {
            self.known.peers.insert(peer, last);
            self.unsaved.insert(peer, last);
            let is_new = last.incarnation != known.incarnation;
            let due = if is_new { now } else { now.after(self.timing.election()) };
            self.save_at = Some(self.save_at.map_or(due, |earlier| earlier.min(due)));
        }
        Ok(is_intact)
    }

    /// Returns the peers to greet now. `members` are the other servers of the cluster. Call this after the messages of
    /// a step were sent, because each of them saves a greeting.
    ///
    /// A member hears of new writes once per heartbeat interval. Without new writes, it is greeted once per election
    /// timeout, because the last greeting may have been lost.
    pub fn greetings(&mut self, members: impl Iterator<Item = NodeId>, now: Time) -> Vec<NodeId> {
        self.members.clear();
        self.members.extend(members);
        let last = self.known.last();
        for member in &self.members {
            let contact = self.contacts.entry(*member).or_default();
            contact.is_urgent |= contact.told.is_none_or(|(at, told)| {
                at.after(if told == last { self.timing.election() } else { self.timing.heartbeat() }) <= now
            });
        }
        self.contacts.iter().filter(|(_, contact)| contact.is_urgent).map(|(peer, _)| *peer).collect()
    }

    /// Returns whether the peers' writes should be saved now, although Raft has nothing to write.
    pub fn is_save_due(&self, now: Time) -> bool {
        self.save_at.is_some_and(|due| due <= now)
    }

    /// Returns what the next record must contain ([`Wal::write_with`]). If Raft writes in it, it gets a new id.
    pub fn begin_write(&mut self, has_raft_writes: bool) -> KnownWrites {
        let next =
            WriteId { incarnation: self.incarnation, number: self.known.last().number.saturating_add(1) };
        self.save_at = None;
        KnownWrites {
            own: Vec::from_iter(has_raft_writes.then_some(next)),
            peers: std::mem::take(&mut self.unsaved),
        }
    }

    /// Notes that the result of [`begin_write`](AmnesiaGuard::begin_write) is synced. From now on it is announced.
    pub fn finish_write(&mut self, written: &KnownWrites) {
        self.known.extend_own(written);
    }
}
