//! The commands that replace a server which has lost its data. They are made from this server's own command line.
//!
//! They contain only what the server knows, and placeholders for the rest. None of them changes its directory.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt::Write;
use std::fs;
use std::net::SocketAddr;
use std::path::{self, Path, PathBuf};

use raftlab_common::Failure;
use raftlab_common::os::IN_BACKGROUND;
use raftlab_common::shell::ShellCommand;
use raftlab_core::ServerId;
use raftlab_replica::disk::replace_file;
use raftlab_replica::peers::{Address, AddressBook, Peers};
use serde::{Deserialize, Serialize};

use crate::process::Options;

/// Name of the file in the data directory that lists the last known addresses. Only the remedies read it.
const ADDRESSES_FILE: &str = "addresses.json";

/// Section of the guide that says what to do if servers are down, have moved, or have lost their data.
pub const GUIDE: &str = "the section \"Recovery\" of impl/README.md";

/// Name of the empty file in the data directory of a server that was removed. Its log may lack that entry.
const REMOVED_FILE: &str = "removed";

/// Difference between the name of a lost server and that of its replacement: n2 becomes n102. The lost server cannot know
/// which names are free, and two lost servers must not choose the same one.
const NAME_STEP: u64 = 100;

/// Flags with a value that the remedies set themselves, or that must not carry over to another server.
const REPLACED_FLAGS: [&str; 12] = [
    "--name",
    "--data-dir",
    "--wal-dir",
    "--listen-peer",
    "--advertise-peer",
    "--listen-http",
    "--advertise-http",
    "--initial-cluster",
    "--initial-cluster-state",
    "--initial-cluster-token",
    "--cluster-key-file",
    "--record",
];

/// Flags without a value that must not carry over.
const DROPPED_SWITCHES: [&str; 2] = ["--until-stdin-closes", "--unsafe-initial-cluster"];

/// Contents of [`ADDRESSES_FILE`].
#[derive(Debug, Default, Serialize, Deserialize)]
struct SavedAddresses {
    /// Value of `--initial-cluster` when the file was written.
    listed: Peers,
    /// Address at which each server was last known to be.
    latest: Peers,
}

/// Settings of this server from which the remedies are made. All paths are absolute.
#[derive(Clone, Debug)]
pub struct Remedies {
    server: ServerId,
    token: String,
    address: Address,
    listen_peer: SocketAddr,
    listen_http: Option<SocketAddr>,
    listed: Peers,
    data_dir: PathBuf,
    has_wal_dir: bool,
    key_file: PathBuf,
    /// Words of the command line that apply to any server, such as the timeouts.
    common_flags: Vec<String>,
}

impl Remedies {
    /// Returns the remedies of a server that was started with these arguments. The first one is the program's name.
    pub fn new(arguments: &[OsString], options: &Options) -> Remedies {
        Remedies {
            server: options.config.id(),
            token: options.token.clone(),
            address: options.address.clone(),
            listen_peer: options.listen_peer,
            listen_http: options.listen_http,
            listed: options.peers.clone(),
            data_dir: absolute(&options.data_dir),
            has_wal_dir: options.wal_dir.is_some(),
            key_file: absolute(&options.key_file),
            common_flags: common_flags(arguments),
        }
    }

    /// Saves addresses for a later start that fails before it hears from anyone. Without them, its remedy is less complete.
    pub fn save_addresses(&self, book: &AddressBook) {
        let saved = SavedAddresses {
            listed: self.listed.clone(),
            latest: self.latest_addresses(book),
        };
        let json = serde_json::to_string(&saved).unwrap_or_default();
        let _ = replace_file(&self.data_dir.join(ADDRESSES_FILE), json);
    }

    /// Returns the listed servers, each with the address that it had at the end of the last start, unless its flag has
    /// changed since. So a restart does not forget that a server has moved.
    pub fn listed_at_latest_addresses(&self) -> Peers {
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

    /// Notes for later starts that this server was removed from its cluster.
    pub fn save_removal(&self) {
        let _ = replace_file(&self.data_dir.join(REMOVED_FILE), "");
    }

    /// Returns whether an earlier start has learned that this server was removed.
    pub fn was_removed(&self) -> bool {
        self.data_dir.join(REMOVED_FILE).exists()
    }

    /// Returns the address at which each server was last known to be, in this start or an earlier one.
    fn latest_addresses(&self, book: &AddressBook) -> Peers {
        let json = fs::read_to_string(self.data_dir.join(ADDRESSES_FILE)).unwrap_or_default();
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

    /// Returns the other servers that this one knows, one for each peer address.
    fn others(&self, book: &AddressBook) -> Peers {
        // A replacement takes over the address of a lost server, whose name is lower.
        let mut by_address = BTreeMap::new();
        for (server, address) in self.latest_addresses(book).iter() {
            if server != self.server && address.peer != self.address.peer {
                by_address.insert(address.peer.clone(), (server, address));
            }
        }
        by_address.into_values().collect()
    }

    /// Returns whether clients reach this server through a proxy, which may demand TLS or a password.
    fn is_behind_proxy(&self) -> bool {
        match (&self.address.http, self.listen_http) {
            (Some(advertised), Some(listening)) => advertised.port() != listening.port(),
            _ => false,
        }
    }

    /// Returns the client addresses of `others`. Those of proxies are of no use to `raftlab client`.
    fn endpoints(&self, others: &Peers) -> Vec<String> {
        if self.is_behind_proxy() {
            return Vec::new();
        }
        others
            .iter()
            .filter_map(|(_, address)| Some(address.http?.to_string()))
            .collect()
    }

    /// Appends to `failure` the steps that replace this server by an empty one under a new name.
    pub fn add_replacement(&self, mut failure: Failure, book: &AddressBook) -> Failure {
        self.save_addresses(book);

        let old = self.server;
        let new = ServerId(old.0.saturating_add(NAME_STEP));
        let others = self.others(book);
        if others.names().next().is_none() {
            failure.message += "\n\nIf its data is lost: this server knows no other. Restore the cluster from a backup.";
            return failure;
        }

        let mut remove = ShellCommand::new("raftlab client member remove").word(old);
        let mut add = ShellCommand::new("raftlab client member add")
            .word(new)
            .flag("--peer", &self.address.peer);
        if let Some(http) = &self.address.http {
            add = add.flag("--http", http);
        }
        let endpoints = self.endpoints(&others);
        remove = self.with_client_flags(remove, &endpoints);
        add = self.with_client_flags(add, &endpoints);

        let where_to_run = if endpoints.is_empty() {
            "Run steps 1 and 3 on the leader's machine, with its --listen-http as <LEADER>.\n"
        } else {
            ""
        };

        let _ = write!(
            failure.message,
            "\n\nIf its data is lost and the cluster is still up, replace {old} with a new server,\n\
             unless you have already done so. First create an empty directory for each\n\
             <NEW_…_DIR>, on a persistent disk that the server can write to.\n{where_to_run}\n\
             1. Remove it.\n{}\n\
             2. Start {new}. From now on, this command replaces that of {old}.\n{}{IN_BACKGROUND}\n\
             3. Add it.\n{}\n\n\
             Step 1 needs a majority. If it fails, go no further: first start the servers\n\
             that are only down. If a majority has lost its data, see\n\
             {GUIDE}.",
            remove.indented(),
            self.start_of_replacement(new, &others).indented(),
            add.indented(),
        );
        failure
    }

    /// Appends the flags with which `raftlab client` reaches this cluster, and no other.
    fn with_client_flags(&self, command: ShellCommand, endpoints: &[String]) -> ShellCommand {
        let command = command.flag("--expect-token", &self.token);
        if endpoints.is_empty() {
            return command
                .word("--no-redirect")
                .placeholder("--endpoints", "LEADER");
        }
        command.flag("--endpoints", endpoints.join(","))
    }

    /// Returns the command that starts an empty server named `new` in place of this one.
    fn start_of_replacement(&self, new: ServerId, others: &Peers) -> ShellCommand {
        let mut command = ShellCommand::new("raftlab-server")
            .flag("--name", new)
            .placeholder("--data-dir", "NEW_DATA_DIR");
        if self.has_wal_dir {
            command = command.placeholder("--wal-dir", "NEW_WAL_DIR");
        }
        let peer_addresses: Peers = others
            .iter()
            .map(|(server, address)| (server, without_http(address)))
            .collect();

        self.with_own_addresses(command)
            .flag("--initial-cluster", peer_addresses)
            .flag("--initial-cluster-state", "existing")
            .flag("--initial-cluster-token", &self.token)
            .path("--cluster-key-file", &self.key_file)
            .words(&self.common_flags)
    }

    /// Appends the flags for this server's addresses.
    fn with_own_addresses(&self, command: ShellCommand) -> ShellCommand {
        let mut command = command.flag("--listen-peer", self.listen_peer);
        if self.address.peer.socket_addr() != Some(self.listen_peer) {
            command = command.flag("--advertise-peer", &self.address.peer);
        }
        if let Some(listen_http) = self.listen_http {
            command = command.flag("--listen-http", listen_http);
        }
        match &self.address.http {
            Some(http) if http.socket_addr() != self.listen_http => {
                command.flag("--advertise-http", http)
            }
            _ => command,
        }
    }
}

fn without_http(address: Address) -> Address {
    Address {
        http: None,
        ..address
    }
}

fn absolute(path: &Path) -> PathBuf {
    path::absolute(path).unwrap_or_else(|_| path.to_path_buf())
}

/// Returns the arguments without the program's name, and without the flags that belong to this server alone.
fn common_flags(arguments: &[OsString]) -> Vec<String> {
    let mut words = arguments
        .iter()
        .skip(1)
        .map(|word| word.to_string_lossy().into_owned());
    let mut common = Vec::new();
    while let Some(word) = words.next() {
        let is_replaced_with_value = word
            .split_once('=')
            .is_some_and(|(flag, _)| REPLACED_FLAGS.contains(&flag));
        if REPLACED_FLAGS.contains(&word.as_str()) {
            // The next word is the flag's value.
            words.next();
        } else if !is_replaced_with_value && !DROPPED_SWITCHES.contains(&word.as_str()) {
            common.push(word);
        }
    }
    common
}
