//! Addresses to which one process sends its datagrams.

use raftlab_core::ServerId;
use raftlab_replica::peers::{Address, AddressBook, Peers};

/// Addresses that a process knows, from the same sources as a real one.
#[derive(Debug)]
pub struct Routes {
    book: AddressBook,
    /// Addresses in use: those that the book prefers, and the sources of datagrams from servers that it lacks.
    in_use: Peers,
    /// True if a host bug ranks the addresses in the log highest.
    prefers_log: bool,
}

impl Routes {
    /// Creates the routes of a process with these `listed` addresses in its flags.
    pub fn new(id: ServerId, address: Address, listed: Peers, prefers_log: bool) -> Routes {
        let announced = Peers::from_iter([(id, address)]);
        let book = AddressBook {
            listed,
            announced,
            ..AddressBook::default()
        };
        Routes {
            in_use: book.current(),
            book,
            prefers_log,
        }
    }

    /// Returns the address for a server, if one is known.
    pub fn get(&self, server: ServerId) -> Option<Address> {
        self.in_use.get(server)
    }

    /// Returns the addresses that this server and others have announced.
    pub fn announced(&self) -> &Peers {
        &self.book.announced
    }

    /// Notes where a datagram came from, unless its sender has an address already.
    pub fn note_source(&mut self, server: ServerId, source: &Address) {
        if self.get(server).is_none() {
            self.in_use.insert(server, source.clone());
        }
    }

    /// Notes the address in a greeting.
    pub fn note_announced(&mut self, server: ServerId, address: Address) {
        self.book.announced.insert(server, address);
        self.update();
    }

    /// Notes the addresses in the store.
    pub fn note_logged(&mut self, logged: &Peers) {
        if self.book.logged != *logged {
            self.book.logged = logged.clone();
            self.update();
        }
    }

    fn update(&mut self) {
        self.in_use.extend(&self.book.current());
        if self.prefers_log {
            self.in_use.extend(&self.book.logged);
        }
    }
}
