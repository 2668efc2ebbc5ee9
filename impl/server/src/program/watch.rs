//! A thread that saves the addresses of the other servers, and warns of unreachable ones and of a full store.

use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use raftlab_api::peers::{Address, AddressBook, Peers};
use raftlab_common::text;
use raftlab_core::ServerId;
use raftlab_replica::storage::disk::replace_file;
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::process::{ADDRESSES_FILE, Handle, Options, REMOVED_FILE};

/// Time between two looks at the server.
const INTERVAL: Duration = Duration::from_millis(100);

/// Number of election timeouts for which the same members must stay silent, before that is logged.
const PATIENCE_TIMEOUTS: u64 = 3;

/// Section of the guide that says what to do if servers are down or have moved.
const GUIDE: &str = "the section \"Recovery\" of impl/README.md";

/// Contents of [`ADDRESSES_FILE`].
#[derive(Debug, Default, Serialize, Deserialize)]
struct SavedAddresses {
    /// Value of `--initial-cluster` when the file was written.
    listed: Peers,
    /// Address at which each server was last known to be.
    latest: Peers,
}

/// Files in the data directory that tell later starts where the other servers are, and whether this one was removed.
/// Raft's safety does not depend on them, so errors in writing them are ignored.
#[derive(Debug)]
pub(super) struct Notes {
    data_dir: PathBuf,
    /// Value of `--initial-cluster`.
    listed: Peers,
}

impl Notes {
    /// Returns the notes of a server with these options.
    pub(super) fn new(options: &Options) -> Notes {
        Notes {
            data_dir: options.data_dir.clone(),
            listed: options.peers.clone(),
        }
    }

    /// Returns the listed servers, each with the address that it had at the end of the last start, unless its flag has
    /// changed since. So a restart does not forget that a server has moved.
    pub(super) fn listed_at_latest_addresses(&self) -> Peers {
        let latest = self.latest_addresses(&AddressBook::default());
        let mut peers = Peers::default();
        for (server, mut address) in self.listed.iter() {
            if let Some(latest) = latest.get(server) {
                address.peer = latest.peer;
            }
            peers.insert(server, address);
        }
        peers
    }

    fn save_addresses(&self, book: &AddressBook) {
        let saved = SavedAddresses {
            listed: self.listed.clone(),
            latest: self.latest_addresses(book),
        };
        let json = serde_json::to_string(&saved).unwrap_or_default();
        let _ = replace_file(&self.data_dir.join(ADDRESSES_FILE), json);
    }

    /// Returns the address at which each server was last known to be, in this start or an earlier one.
    fn latest_addresses(&self, book: &AddressBook) -> Peers {
        let json = text::read(&self.data_dir.join(ADDRESSES_FILE)).unwrap_or_default();
        let saved: SavedAddresses = serde_json::from_str(&json).unwrap_or_default();

        // A flag is newer than the saved address only if the operator has changed it since.
        let is_changed = |(server, address): &(ServerId, Address)| {
            saved.listed.get(*server).as_ref() != Some(address)
        };
        let changed_flags: Peers = self.listed.iter().filter(is_changed).collect();

        // Each source replaces the ones before it.
        let mut latest = book.logged.clone();
        latest.extend(&saved.latest);
        latest.extend(&changed_flags);
        let current = book.current();
        for server in book.announced.names() {
            if let Some(address) = current.get(server) {
                latest.insert(server, address);
            }
        }
        latest
    }

    fn save_removal(&self) {
        let _ = replace_file(&self.data_dir.join(REMOVED_FILE), "");
    }

    /// Returns whether an earlier start has learned that this server was removed.
    fn was_removed(&self) -> bool {
        self.data_dir.join(REMOVED_FILE).exists()
    }
}

/// Starts the thread. It ends with the server, or with its removal: a removed server expects no messages.
pub(super) fn spawn(server: Handle, notes: Notes) {
    if notes.was_removed() {
        warn!("this server was removed from its cluster, and can be stopped");
    } else {
        thread::spawn(move || watch(&server, &notes));
    }
}

/// Watches the server until it stops or is removed.
fn watch(server: &Handle, notes: &Notes) {
    let patience = Duration::from_micros(server.status().timing.election().0 * PATIENCE_TIMEOUTS);
    let mut saved = AddressBook::default();
    let mut was_full = false;
    let mut silent = Vec::new();
    // This adds up rounds of the loop instead of reading a clock, so that a pause of the whole process does not count.
    let mut silent_for = Duration::ZERO;

    while !server.shared().is_stopping() {
        if server.status().is_removed {
            notes.save_removal();
            return;
        }

        // Warn only once each time that the store becomes full.
        let is_full = server.status().is_full();
        if is_full && !was_full {
            warn!(
                "the store is full, so writes may be refused: delete keys, or raise --quota-backend-bytes"
            );
        }
        was_full = is_full;

        // Save changed addresses, so that the next start finds servers that have moved.
        let addresses = server.address_book();
        if addresses != saved {
            notes.save_addresses(&addresses);
            saved = addresses;
        }

        // Warn once when the same members have been silent for `patience`. Any change of that list restarts the wait.
        let silent_now = silent_members(server);
        if silent_now != silent {
            silent = silent_now;
            silent_for = Duration::ZERO;
        } else if !silent.is_empty() && silent_for < patience {
            silent_for += INTERVAL;
            if silent_for >= patience {
                warn_of_silence(server, &silent);
            }
        }
        thread::sleep(INTERVAL);
    }
}

/// Returns the other members that this server has not heard for a while, or that do not hear it.
fn silent_members(server: &Handle) -> Vec<ServerId> {
    let status = server.status();
    let is_silent = |member: &ServerId| *member != status.server && !server.reaches(*member);
    status.membership.servers().filter(is_silent).collect()
}

/// Logs which members are silent, where this server looks for them, and where they look for it. Any of these may be wrong.
fn warn_of_silence(server: &Handle, silent: &[ServerId]) {
    let addresses = server.address_book().current();
    let with_address = |member: &ServerId| match addresses.get(*member) {
        Some(address) => format!("{member} at {}", address.peer),
        None => format!("{member} at an unknown address"),
    };
    let members: Vec<String> = silent.iter().map(with_address).collect();

    let name = server.status().server;
    warn!(
        "{name} cannot reach {}: check that a server runs there, and that it can reach {} (--advertise-peer). See {GUIDE}",
        members.join(", "),
        with_address(&name)
    );
}
