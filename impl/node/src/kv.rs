//! State machine: a key-value store with client sessions, which make retries safe (dissertation 6.3).
//!
//! The store changes only when it applies the next committed entry. It uses no clock and no random numbers. So after
//! the same entries, all servers have the same store, byte for byte, and a [snapshot](Store::snapshot) of one server is
//! valid for all. An invalid command is skipped by every server in the same way.
//!
//! # Snapshots without a pause
//!
//! The pairs are spread over 256 shards by a checksum of the key. A clone of the store shares all shards. While it
//! exists, a write copies only the shard that it changes. So the thread that applies entries makes a clone, which is
//! cheap, and another thread encodes it. There is no order between keys of different shards, and nothing depends on
//! one.

mod command;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::sync::Arc;

use raftlab_core::{Entry, Index, LogId, NodeId, Payload, SessionId, SessionOutcome, Sessions};
use serde::{Deserialize, Serialize};

pub use self::command::{Bytes, Command, Malformed, MemberChange, Operation, Response};
use crate::peers::Peers;

const SHARDS: usize = 256;

/// Version of the snapshot format.
const FORMAT: u8 = 2;

/// Maximum number of open sessions. Every client has one.
pub const SESSIONS_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("not 0");

/// Keys and values, client sessions, and the addresses of the servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Store {
    /// Last applied entry.
    applied: LogId,
    shards: Vec<Arc<Shard>>,
    sessions: Arc<Sessions<Response>>,
    peers: Peers,
    /// Servers that were members once, and were removed.
    removed: BTreeSet<NodeId>,
    /// Change that the last applied entry has prepared, if any.
    prepared: Option<MemberChange>,
}

type Shard = BTreeMap<Bytes, Pair>;

/// Value and its revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pair {
    /// Value.
    pub value: Bytes,
    /// Index of the entry that wrote the value.
    pub revision: Index,
}

/// Result of applying an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The entry contains no command of a client: it is a no-op, or part of a membership change.
    Nothing,
    /// A session was opened.
    Opened(SessionId),
    /// A command was executed, now or earlier.
    Done {
        /// Response to the command.
        response: Response,
        /// True if the command was executed earlier. Then this is the response from that time, without a long value.
        is_repeated: bool,
    },
    /// The command was executed earlier, and its client has already received the response. No client waits for this
    /// reply.
    Discarded,
    /// The session has expired. The command was not executed now, but may have been before.
    Expired,
    /// A server's address was recorded.
    AddressSet,
    /// The command is invalid. All servers skip it.
    Invalid,
}

/// First part of an encoded snapshot: everything except the key-value pairs, which follow it.
#[derive(Serialize, Deserialize)]
struct Head {
    applied: LogId,
    sessions: Arc<Sessions<Response>>,
    peers: Peers,
    removed: BTreeSet<NodeId>,
    prepared: Option<MemberChange>,
    pairs: u64,
}

/// Reason why a snapshot cannot be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// The snapshot has another format.
    #[error(
        "the snapshot has format {0}, but this program reads format {FORMAT}: use the version that wrote it"
    )]
    Format(u8),
    /// The bytes are not a valid snapshot.
    #[error("the snapshot of the key-value store is invalid")]
    Malformed,
}

impl Default for Store {
    fn default() -> Store {
        Store::new(SESSIONS_MAX, Peers::default())
    }
}

impl Store {
    /// Creates an empty store. All servers of a cluster must start with the same arguments.
    pub fn new(sessions_max: NonZeroUsize, peers: Peers) -> Store {
        let shards = (0..SHARDS).map(|_| Arc::default()).collect();
        let sessions = Arc::new(Sessions::new(sessions_max));
        Store { applied: LogId::ZERO, shards, sessions, peers, removed: BTreeSet::new(), prepared: None }
    }

    /// Returns the last applied entry.
    pub fn applied(&self) -> LogId {
        self.applied
    }

    /// Returns the value of a key, with its revision.
    pub fn get(&self, key: &[u8]) -> Option<&Pair> {
        self.shards[shard_of(key)].get(key)
    }

    /// Returns the number of keys.
    pub fn len(&self) -> usize {
        self.shards.iter().map(|shard| shard.len()).sum()
    }

    /// Returns whether the store has no keys.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the known addresses of servers: the initial ones, and those recorded in the log.
    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// Returns whether a server was a member once, and was removed.
    pub fn is_removed(&self, server: NodeId) -> bool {
        self.removed.contains(&server)
    }

    /// Returns whether a session is open.
    pub fn is_open(&self, session: SessionId) -> bool {
        self.sessions.is_open(session)
    }

    /// Applies the next committed entry.
    ///
    /// # Panics
    ///
    /// Panics if `entry` is not the one after the last applied entry.
    pub fn apply(&mut self, entry: &Entry) -> Applied {
        assert_eq!(entry.id.index, self.applied.index.next(), "entries are applied in order, each once");
        self.applied = entry.id;
        // If another leader has replaced the configuration entry, its no-op is here instead.
        match self.prepared.take().filter(|_| matches!(entry.payload, Payload::Membership(_))) {
            Some(MemberChange::Add(server, address)) => self.peers.insert(server, address),
            Some(MemberChange::Remove(server)) => _ = self.removed.insert(server),
            None => {}
        }
        let Payload::Command(command) = &entry.payload else { return Applied::Nothing };
        match Command::decode(command) {
            Ok(command) => self.execute(entry.id.index, command),
            Err(Malformed) => Applied::Invalid,
        }
    }

    fn execute(&mut self, at: Index, command: Command) -> Applied {
        match command {
            Command::Open => Applied::Opened(Arc::make_mut(&mut self.sessions).open(at).session),
            Command::Note { server, address } => {
                self.peers.insert(server, address);
                Applied::AddressSet
            }
            Command::Prepare(change) => {
                self.prepared = Some(change);
                Applied::Nothing
            }
            Command::Execute { request, operation } => {
                let shard = Arc::make_mut(&mut self.shards[shard_of(&operation.key().0)]);
                let Some(request) = request else {
                    return Applied::Done { response: operation.execute(at, shard), is_repeated: false };
                };
                let sessions = Arc::make_mut(&mut self.sessions);
                let mut whole = None;
                let execute = || whole.insert(operation.execute(at, shard)).to_kept();
                let (kept, is_repeated) = match sessions.apply(at, request, execute) {
                    SessionOutcome::Executed(response) => (response, false),
                    SessionOutcome::Repeated(response) => (response, true),
                    SessionOutcome::Discarded => return Applied::Discarded,
                    SessionOutcome::Expired => return Applied::Expired,
                };
                Applied::Done { response: whole.unwrap_or_else(|| kept.clone()), is_repeated }
            }
        }
    }

    /// Encodes the store. Equal stores have equal bytes.
    pub fn snapshot(&self) -> Vec<u8> {
        self.shards.iter().fold(self.encode_head(), |bytes, shard| encode_shard(shard, bytes))
    }

    /// Returns the bytes of [`snapshot`](Store::snapshot) in pieces. Each piece is encoded on demand, and then its
    /// shard is dropped.
    pub fn into_pieces(self) -> impl Iterator<Item = Vec<u8>> {
        let head = self.encode_head();
        let shards = self.shards.into_iter();
        std::iter::once(head).chain(shards.map(|shard| encode_shard(&shard, Vec::new())))
    }

    fn encode_head(&self) -> Vec<u8> {
        let head = Head {
            applied: self.applied,
            sessions: Arc::clone(&self.sessions),
            peers: self.peers.clone(),
            removed: self.removed.clone(),
            prepared: self.prepared.clone(),
            pairs: self.len() as u64,
        };
        postcard::to_extend(&head, vec![FORMAT]).expect("a store can be encoded")
    }

    /// Restores a store from a snapshot.
    ///
    /// # Errors
    ///
    /// Returns an error if the bytes are not a snapshot in the current format.
    pub fn restore(bytes: &[u8]) -> Result<Store, RestoreError> {
        let (format, bytes) = bytes.split_first().ok_or(RestoreError::Malformed)?;
        if *format != FORMAT {
            return Err(RestoreError::Format(*format));
        }
        let malformed = |_| RestoreError::Malformed;
        let (head, mut rest) = postcard::take_from_bytes::<Head>(bytes).map_err(malformed)?;
        let mut shards: Vec<Shard> = vec![Shard::new(); SHARDS];
        let mut last = None;
        for _ in 0..head.pairs {
            let ((key, pair), left) = postcard::take_from_bytes::<(Bytes, Pair)>(rest).map_err(malformed)?;
            let place = Some((shard_of(&key.0), key.clone()));
            // Each store has exactly one encoding, so the pairs must be in order.
            if place <= last {
                return Err(RestoreError::Malformed);
            }
            shards[shard_of(&key.0)].insert(key, pair);
            (last, rest) = (place, left);
        }
        if !rest.is_empty() {
            return Err(RestoreError::Malformed);
        }
        let shards = shards.into_iter().map(Arc::new).collect();
        let Head { applied, sessions, peers, removed, prepared, pairs: _ } = head;
        Ok(Store { applied, shards, sessions, peers, removed, prepared })
    }
}

fn encode_shard(shard: &Shard, bytes: Vec<u8>) -> Vec<u8> {
    shard.iter().fold(bytes, |bytes, pair| postcard::to_extend(&pair, bytes).expect("a pair can be encoded"))
}

fn shard_of(key: &[u8]) -> usize {
    crc32c::crc32c(key) as usize % SHARDS
}
