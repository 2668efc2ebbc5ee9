//! The datagrams of one incarnation, on their way into and out of its endpoint.

use std::mem;
use std::net::SocketAddr;
use std::sync::Arc;

use raftlab_api::peers::Peers;
use raftlab_core::{Body, Message, ServerId, Time};
use raftlab_replica::network::wire::Received;
use raftlab_replica::storage::amnesia::Claims;
use rand_chacha::ChaCha8Rng;

use super::{Incarnation, Input, receive};
use crate::buggify::{Buggify, LATE_DUPLICATE, LATE_MESSAGE, LOST_MESSAGE};
use crate::host_bugs::Flaw;

/// Number of datagrams for which the socket of a paused process has room.
const SOCKET_DATAGRAMS_MAX: usize = 8192;

/// A datagram in a socket.
#[derive(Clone, Debug)]
pub struct Arrived {
    /// Address that it comes from.
    pub source: SocketAddr,
    /// Its sealed bytes.
    pub bytes: Arc<Vec<u8>>,
}

impl Incarnation {
    /// Tells the endpoint the addresses in the flags. It greets those servers in the first turn.
    pub fn greet(&mut self, listed: Peers, now: Time) {
        self.host.endpoint.start(listed, now, &mut self.effects);
    }

    /// Puts a datagram into the socket, from which the next turn reads it.
    pub fn arrive(&mut self, datagram: Arrived) {
        if self.socket.len() < SOCKET_DATAGRAMS_MAX {
            self.socket.push(datagram);
        }
    }

    /// Passes the datagrams in the socket through the endpoint, and puts their messages into the inbox.
    pub(super) fn read_socket(&mut self, now: Time, buggify: Buggify, rng: &mut ChaCha8Rng) {
        for Arrived { source, bytes } in mem::take(&mut self.socket) {
            match self.codec.decode(&bytes) {
                Ok(mut received) => {
                    self.fool_guard(&mut received, now);
                    let endpoint = &mut self.host.endpoint;
                    endpoint.receive(received, source, bytes.len(), now, &mut self.effects);
                }
                Err(reason) => self.host.endpoint.traffic().dropped(reason),
            }
        }
        if self.takes_input() {
            self.host.endpoint.wake(now, &mut self.effects);
        }

        for (from, message) in mem::take(&mut self.effects.messages) {
            if let Some(hold) = &mut self.hold {
                hold.keep(from, message);
                continue;
            }
            let input = |message| Input::Replica(receive(from, message));
            if let Some(delay) = buggify.draw(LATE_DUPLICATE, now, rng) {
                self.out.deferred.push((delay, input(message.clone())));
            }
            if let Some(delay) = buggify.draw(LATE_MESSAGE, now, rng) {
                self.out.deferred.push((delay, input(message)));
            } else if !buggify.happens(LOST_MESSAGE, now, rng)
                && self.enqueue(input(message)).is_err()
            {
                self.host.endpoint.traffic().overflowed();
            }
        }
        if let Some(proof) = self.effects.refusal.take() {
            self.inbox.push_back(Input::Amnesia(proof));
        }
    }

    /// Carries out the host bugs that keep the guard against lost data from seeing the truth.
    fn fool_guard(&mut self, received: &mut Received, now: Time) {
        let from = received.from;
        let raft = self.host.replica.raft();
        let guard = &mut self.host.endpoint.guard;
        let claims = &mut received.header.claims;

        if self.bugs.has(Flaw::TakesSendersForMembers) {
            // `greetings` also tells the guard who the members are. Only that effect is wanted here.
            guard.greetings(raft.peers().chain([from]), now);
        }
        if self.bugs.has(Flaw::HidesFoundingId) {
            claims.founding_id = guard.founding_id();
        }

        let is_member = || raft.peers().any(|peer| peer == from);
        if self.bugs.has(Flaw::TrustsDisks) || (self.trusts_members && is_member()) {
            // The guard sees exactly the claims that it expects.
            let own = guard.send(from, now);
            *claims = Claims {
                last: own.of_receiver,
                of_receiver: own.last,
                ..own
            };
        }
    }

    /// Passes a message of the replica to the endpoint.
    pub(super) fn send(&mut self, to: ServerId, mut message: Message, now: Time) {
        self.bugs
            .forge_message(self.host.replica.raft(), &mut message);
        self.out.payload += match &message.body {
            Body::AppendEntries { entries, .. } => entries.len() as u64,
            Body::InstallSnapshot(chunk) => chunk.data.len() as u64 / 1024,
            _ => 0,
        };
        self.host.endpoint.send(to, message, now, &mut self.effects);
    }

    /// Moves the endpoint's datagrams into the output of the turn. Simulated servers have no host names, and no log.
    pub(super) fn take_datagrams(&mut self) {
        self.out.datagrams = mem::take(&mut self.effects).datagrams;

        if self.bugs.has(Flaw::PrefersLoggedAddresses) {
            let logged = self.host.replica.store().peers();
            for datagram in &mut self.out.datagrams {
                let address = logged
                    .get(datagram.to)
                    .and_then(|address| address.peer.socket_addr());
                datagram.destination = address.unwrap_or(datagram.destination);
            }
        }
    }
}
