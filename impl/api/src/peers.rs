//! Names and addresses of the servers.
//!
//! Raft's configurations contain names, but no addresses, because the core sends nothing itself. The initial servers
//! get all addresses from a command-line flag. The address of a server that joins later is in the log entry before the
//! one that adds it. So these addresses are part of the state machine and of its snapshots. A server also announces its
//! own address to the others. If these three sources disagree, the [`AddressBook`] decides.

mod host_port;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use raftlab_core::ServerId;
use serde::{Deserialize, Serialize};

pub use self::host_port::{HostPort, HostPortError};

/// Addresses of one server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Address {
    /// UDP address for other servers.
    pub peer: HostPort,
    /// HTTP address for clients, if known.
    pub http: Option<HostPort>,
}

/// Addresses of servers, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peers(BTreeMap<ServerId, Address>);

/// Addresses from all sources. They disagree after servers have moved.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddressBook {
    /// Addresses in the log. They count least, because they cannot change until the servers have found each other.
    pub logged: Peers,
    /// Addresses in `--initial-cluster`.
    pub listed: Peers,
    /// Addresses that running servers have announced themselves. They count most.
    pub announced: Peers,
    /// Servers whose datagrams arrive through a relay or a NAT. Their listed peer address is the way to reach them.
    pub relayed: BTreeSet<ServerId>,
}

impl AddressBook {
    /// Returns the addresses to use.
    pub fn current(&self) -> Peers {
        let mut current = self.logged.clone();
        current.extend(&self.listed);
        current.extend(&self.announced);
        for server in &self.relayed {
            if let Some(listed) = self.listed.get(*server) {
                current.insert(*server, listed);
            }
        }
        current
    }
}

/// Reason why a server name or a list of servers is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeersError {
    /// The name is not `n` followed by a number.
    #[error("`{0}` is not a server name: use n1, n2, and so on")]
    Name(String),
    /// The entry has no `=`.
    #[error("`{0}` has no address: write it as n1=127.0.0.1:7001")]
    NoAddress(String),
    /// The address is invalid.
    #[error(
        "`{address}` is not a valid address for {server}: write it as 127.0.0.1:7001, [::1]:7001 or \
         raft-1.example:7001, with a port other than 0 and a host other than 0.0.0.0"
    )]
    Address {
        /// Server that the address was given for.
        server: ServerId,
        /// Invalid text.
        address: String,
    },
    /// A name occurs twice.
    #[error("{0} is listed twice")]
    Twice(ServerId),
    /// Two servers have the same address.
    #[error("{0} and {1} have the same address, {2}")]
    SameAddress(ServerId, ServerId, HostPort),
    /// The list is empty.
    #[error(
        "the list of servers is empty: write it as n1=127.0.0.1:7001,n2=127.0.0.1:7002,n3=127.0.0.1:7003"
    )]
    Empty,
}

/// Parses the name of a server, such as `n1`.
///
/// # Errors
///
/// Returns an error if the name is invalid.
pub fn server_name(text: &str) -> Result<ServerId, PeersError> {
    // Each server has one name, so `n01` and `n+1` are not allowed.
    if let Some(digits) = text.strip_prefix('n')
        && !digits.starts_with(['0', '+'])
        && let Ok(number) = digits.parse()
    {
        return Ok(ServerId(number));
    }
    Err(PeersError::Name(text.to_string()))
}

impl Peers {
    /// Returns the addresses of `server`, if known.
    pub fn get(&self, server: ServerId) -> Option<Address> {
        self.0.get(&server).cloned()
    }

    /// Returns all servers with their addresses, in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = (ServerId, Address)> + '_ {
        self.0
            .iter()
            .map(|(server, address)| (*server, address.clone()))
    }

    /// Returns the names in ascending order.
    pub fn names(&self) -> impl Iterator<Item = ServerId> + '_ {
        self.0.keys().copied()
    }

    /// Sets the addresses of `server`. If the new client address is missing, the old one stays.
    pub fn insert(&mut self, server: ServerId, address: Address) {
        let http = address
            .http
            .or_else(|| self.get(server).and_then(|known| known.http));
        self.0.insert(server, Address { http, ..address });
    }

    /// Adds all addresses from `newer`, which replace older ones.
    pub fn extend(&mut self, newer: &Peers) {
        for (server, address) in newer.iter() {
            self.insert(server, address);
        }
    }

    /// Returns an error if two servers have the same UDP address.
    fn check_distinct(&self) -> Result<(), PeersError> {
        let mut seen = BTreeMap::new();
        for (server, address) in self.iter() {
            if let Some(other) = seen.insert(address.peer.clone(), server) {
                return Err(PeersError::SameAddress(other, server, address.peer));
            }
        }
        Ok(())
    }
}

impl FromIterator<(ServerId, Address)> for Peers {
    fn from_iter<I: IntoIterator<Item = (ServerId, Address)>>(servers: I) -> Peers {
        Peers(servers.into_iter().collect())
    }
}

impl FromStr for Peers {
    type Err = PeersError;

    /// Parses `n1=127.0.0.1:7001,n2=127.0.0.1:7002`. A server's client address can follow after `@`.
    fn from_str(text: &str) -> Result<Peers, PeersError> {
        let mut peers = Peers::default();
        for entry in text.split(',').map(str::trim) {
            if entry.is_empty() {
                continue;
            }
            let (server, address) = parse_entry(entry)?;
            if peers.0.insert(server, address).is_some() {
                return Err(PeersError::Twice(server));
            }
        }

        if peers.0.is_empty() {
            return Err(PeersError::Empty);
        }
        peers.check_distinct()?;
        Ok(peers)
    }
}

/// Parses one server of a list: `n1=127.0.0.1:7001`, or `n1=127.0.0.1:7001@127.0.0.1:8001`.
fn parse_entry(entry: &str) -> Result<(ServerId, Address), PeersError> {
    let Some((name, addresses)) = entry.split_once('=') else {
        return Err(PeersError::NoAddress(entry.to_string()));
    };
    let server = server_name(name.trim())?;

    let (peer, http) = match addresses.split_once('@') {
        Some((peer, http)) => (peer, Some(parse_host_port(server, http)?)),
        None => (addresses, None),
    };
    let peer = parse_host_port(server, peer)?;
    Ok((server, Address { peer, http }))
}

/// Parses an address of `server` to which others can send.
fn parse_host_port(server: ServerId, text: &str) -> Result<HostPort, PeersError> {
    let text = text.trim();
    match text.parse::<HostPort>() {
        Ok(address) if address.is_specific() => Ok(address),
        _ => Err(PeersError::Address {
            server,
            address: text.to_string(),
        }),
    }
}

impl fmt::Display for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (server, address)) in self.iter().enumerate() {
            if index > 0 {
                f.write_str(",")?;
            }
            write!(f, "{server}={}", address.peer)?;
            if let Some(http) = address.http {
                write!(f, "@{http}")?;
            }
        }
        Ok(())
    }
}
