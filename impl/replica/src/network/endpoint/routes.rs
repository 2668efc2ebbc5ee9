//! Where the datagrams for each peer go.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use raftlab_api::peers::{Address, AddressBook, HostPort, Peers};
use raftlab_core::ServerId;

/// The addresses of all servers, as they are given and as they are resolved.
#[derive(Debug, Default)]
pub struct Routes {
    /// Addresses by their source. Call [`update`](Routes::update) after a change.
    pub book: AddressBook,
    /// Addresses in use: those that the book prefers, and the sources of datagrams from servers that it lacks.
    pub known: Peers,
    /// Destinations for each server. A host name can have several; the first is in use.
    destinations: BTreeMap<ServerId, Vec<SocketAddr>>,
}

impl Routes {
    /// Uses the addresses that the book prefers. Returns the servers whose address is new, each with that address.
    pub fn update(&mut self) -> Vec<(ServerId, HostPort)> {
        let current = self.book.current();
        let mut moved = Vec::new();
        for (server, Address { peer, .. }) in current.iter() {
            if self.is_at(server, &peer) {
                continue;
            }
            if let Some(destination) = peer.socket_addr() {
                self.destinations.insert(server, vec![destination]);
            }
            moved.push((server, peer));
        }
        self.known.extend(&current);
        moved
    }

    /// Takes the addresses that the host name of a server resolves to. Returns whether any of them is new.
    pub fn resolve(&mut self, server: ServerId, name: &HostPort, found: Vec<SocketAddr>) -> bool {
        if !self.is_at(server, name) {
            return false;
        }
        let is_new = |address| !self.all(server).contains(address);
        let has_new = found.iter().any(is_new);

        let in_use = self.get(server);
        self.destinations.insert(server, found);
        if let Some(address) = in_use {
            self.prefer(server, address);
        }
        has_new
    }

    /// Uses the source of a datagram as the address of its sender, if nothing better is known.
    ///
    /// The sender's name may not have resolved yet. Or the sender joined while this server was down: then its address is
    /// in an entry that only the leader can send, and the sender may itself be the leader.
    pub fn learn_source(&mut self, sender: ServerId, source: SocketAddr) {
        if self.get(sender).is_some() {
            return;
        }
        self.destinations.insert(sender, vec![source]);
        if self.known.get(sender).is_none() {
            let peer = source.into();
            self.known.insert(sender, Address { peer, http: None });
        }
    }

    /// Uses this destination from now on, if it is one of the server's.
    pub fn prefer(&mut self, server: ServerId, destination: SocketAddr) {
        if let Some(all) = self.destinations.get_mut(&server)
            && let Some(position) = all.iter().position(|other| *other == destination)
        {
            all.swap(0, position);
        }
    }

    /// Returns the destination that is in use for a server.
    pub fn get(&self, server: ServerId) -> Option<SocketAddr> {
        self.all(server).first().copied()
    }

    /// Returns all destinations of a server.
    pub fn all(&self, server: ServerId) -> &[SocketAddr] {
        self.destinations.get(&server).map_or(&[], Vec::as_slice)
    }

    fn is_at(&self, server: ServerId, address: &HostPort) -> bool {
        let known = self.known.get(server);
        known.is_some_and(|known| known.peer == *address)
    }
}
