//! State machine: a key-value store with client sessions, which make retries safe (dissertation 6.3).
//!
//! The store changes only when it applies the next committed entry. It uses no clock and no random numbers. So after
//! the same entries, all servers have the same store, byte for byte, and a [snapshot](Store::into_pieces) of one server is
//! valid for all. An invalid command is skipped by every server in the same way.
//!
//! # Snapshots without a pause
//!
//! The pairs are spread over 256 shards by a checksum of the key. A clone of the store shares all shards. While it
//! exists, a write copies only the shard that it changes. So the thread that applies entries makes a clone, which is
//! cheap, and another thread encodes it. There is no order between keys of different shards, and nothing depends on
//! one.

mod audit;
mod command;
pub mod quota;
mod shard;
mod stream;

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::Arc;

use raftlab_api::peers::Peers;
use raftlab_core::{
    Entry, Index, LogId, Payload, Request, ServerId, SessionId, SessionOutcome, Sessions,
};

pub use self::command::{Bytes, Command, FoundingId, Malformed, MemberChange, Operation, Response};
use self::shard::Shard;
pub use self::stream::{RestoreError, Summary};

const SHARDS: usize = 256;

/// Maximum number of open sessions. Every client has one.
pub const SESSIONS_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("not 0");

/// Limit for the offset of session ids. With it, an id stays below 2^53, so that every JSON library reads it exactly.
const SESSION_OFFSET_LIMIT: u64 = 1 << 52;

/// Maximum number of commands in a session whose responses the client has not acknowledged. Every server keeps these
/// responses.
pub const UNANSWERED_MAX: u64 = 64;

/// Keys and values, client sessions, and the addresses of the servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Store {
    /// Last applied entry.
    applied: LogId,
    shards: Vec<Arc<Shard>>,
    sessions: Arc<Sessions<Response>>,
    peers: Peers,
    /// Servers that were members once, and were removed.
    removed: BTreeSet<ServerId>,
    /// Change that the last applied entry has prepared, if any.
    prepared: Option<MemberChange>,
    founding_id: Option<FoundingId>,
}

/// Value in a shard. It is the end of `bytes`, which may be the command that wrote it: then log and store share them.
#[derive(Clone, Debug, Eq)]
struct Stored {
    bytes: Arc<[u8]>,
    start: usize,
    revision: Index,
}

/// Value and its revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pair {
    /// Value.
    pub value: Bytes,
    /// Index of the entry that wrote the value.
    pub revision: Index,
}

/// Result of applying an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The entry contains no command of a client: it is a no-op, the founding id, or part of a membership change.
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

impl Default for Store {
    fn default() -> Store {
        Store::new(SESSIONS_MAX, Peers::default())
    }
}

impl Store {
    /// Creates an empty store. All servers of a cluster must start with the same arguments.
    pub fn new(sessions_max: NonZeroUsize, peers: Peers) -> Store {
        let empty = Arc::new(Shard::new());
        let shards = vec![empty; SHARDS];
        let sessions = Arc::new(Sessions::new(sessions_max));
        Store {
            applied: LogId::ZERO,
            shards,
            sessions,
            peers,
            removed: BTreeSet::new(),
            prepared: None,
            founding_id: None,
        }
    }

    /// Returns the last applied entry.
    pub fn applied(&self) -> LogId {
        self.applied
    }

    /// Returns the value of a key, with its revision.
    pub fn get(&self, key: &[u8]) -> Option<Pair> {
        self.shards[shard_of(key)].get(key).map(Stored::to_pair)
    }

    /// Returns the founding id of the cluster, once its entry is applied.
    pub fn founding_id(&self) -> Option<FoundingId> {
        self.founding_id
    }

    /// Returns the id of a session that the entry at `index` opens.
    ///
    /// The index alone would not do: a new cluster at the addresses of an old one uses the same indexes again. It
    /// would take the commands of an old client for those of a new one. So each cluster adds an offset of its own.
    pub fn session_opened_at(&self, index: Index) -> SessionId {
        let offset = self
            .founding_id
            .map_or(0, |founding_id| founding_id.0 % SESSION_OFFSET_LIMIT);
        SessionId(Index(index.0.saturating_add(offset)))
    }

    /// Returns the number of keys.
    pub fn len(&self) -> usize {
        self.shards.iter().map(|shard| shard.len()).sum()
    }

    /// Returns the size that counts towards the [quota]: the bytes of all keys and values, and 20 more for
    /// each pair.
    pub fn bytes(&self) -> u64 {
        self.shards.iter().map(|shard| shard.bytes()).sum()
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
    pub fn is_removed(&self, server: ServerId) -> bool {
        self.removed.contains(&server)
    }

    /// Returns whether a session is open.
    pub fn is_open(&self, session: SessionId) -> bool {
        self.sessions.is_open(session)
    }

    /// Returns whether a command was executed, and its session still has the response.
    pub fn has_executed(&self, request: Request) -> bool {
        self.sessions.has_response(request)
    }

    /// Returns the number of responses that all sessions keep. This visits every session.
    pub fn kept_responses(&self) -> u64 {
        self.sessions.kept_responses() as u64
    }

    /// Applies the next committed entry.
    ///
    /// # Panics
    ///
    /// Panics if `entry` is not the one after the last applied entry.
    pub fn apply(&mut self, entry: &Entry) -> Applied {
        assert_eq!(
            entry.id.index,
            self.applied.index.next(),
            "entries are applied in order, each once"
        );
        self.applied = entry.id;

        // A prepared change takes effect only if its configuration entry comes next. If another leader has replaced
        // that entry, then `entry` is that leader's no-op, and the change is dropped.
        if let Some(change) = self.prepared.take()
            && matches!(entry.payload, Payload::Membership(_))
        {
            match change {
                MemberChange::Add(server, address) => self.peers.insert(server, address),
                MemberChange::Remove(server) => _ = self.removed.insert(server),
            }
        }

        let Payload::Command(encoded) = &entry.payload else {
            return Applied::Nothing;
        };
        match Command::decode(encoded) {
            Ok(command) => self.execute(entry.id.index, command, &encoded.0),
            Err(Malformed) => Applied::Invalid,
        }
    }

    /// Executes the command of the entry at `index`. `encoded` is the same command, as the log stores it.
    fn execute(&mut self, index: Index, command: Command, encoded: &Arc<[u8]>) -> Applied {
        match command {
            Command::Open => {
                let SessionId(id) = self.session_opened_at(index);
                Applied::Opened(Arc::make_mut(&mut self.sessions).open(id).session)
            }
            // The leader appends a probe only to see which servers store it in time.
            Command::Probe(_) => Applied::Nothing,
            // The founding id identifies the cluster. Several leaders may propose one, and the first in the log counts.
            Command::Found(founding_id) => {
                self.founding_id.get_or_insert(founding_id);
                Applied::Nothing
            }
            Command::Note { server, address } => {
                self.peers.insert(server, address);
                Applied::AddressSet
            }
            // A membership change takes effect only with the configuration entry that follows.
            Command::Prepare(change) => {
                self.prepared = Some(change);
                Applied::Nothing
            }
            Command::Execute { request, operation } => {
                self.execute_operation(index, request, operation, encoded)
            }
        }
    }

    /// Executes a client's operation, unless its session shows that `request` is a retry.
    fn execute_operation(
        &mut self,
        index: Index,
        request: Option<Request>,
        operation: Operation,
        encoded: &Arc<[u8]>,
    ) -> Applied {
        // The least recently used session expires first. Time is measured on the scale of session ids: the log index
        // plus a constant of the cluster. This call only computes that number, and opens no session.
        let SessionId(session_time) = self.session_opened_at(index);
        let shard = Arc::make_mut(&mut self.shards[shard_of(&operation.key().0)]);

        // Without a session, a retry cannot be recognized, so the operation is executed every time.
        let Some(request) = request else {
            return Applied::Done {
                response: operation.execute(index, encoded, shard),
                is_repeated: false,
            };
        };

        // The session calls `execute` only for the first attempt, and keeps the result for retries. It keeps
        // no long value, so the whole response for the first attempt is passed on separately.
        let mut whole_response = None;
        let execute = || {
            let response = operation.execute(index, encoded, shard);
            let kept = response.to_kept();
            whole_response = Some(response);
            kept
        };
        let sessions = Arc::make_mut(&mut self.sessions);
        let (kept, is_repeated) = match sessions.apply(session_time, request, execute) {
            SessionOutcome::Executed(response) => (response, false),
            SessionOutcome::Repeated(response) => (response, true),
            SessionOutcome::Discarded => return Applied::Discarded,
            SessionOutcome::Expired => return Applied::Expired,
        };
        Applied::Done {
            response: whole_response.unwrap_or_else(|| kept.clone()),
            is_repeated,
        }
    }
}

impl Stored {
    fn new(value: Arc<[u8]>, revision: Index) -> Stored {
        Stored {
            bytes: value,
            start: 0,
            revision,
        }
    }

    fn value(&self) -> &[u8] {
        &self.bytes[self.start..]
    }

    fn to_pair(&self) -> Pair {
        Pair {
            value: self.value().into(),
            revision: self.revision,
        }
    }
}

impl PartialEq for Stored {
    fn eq(&self, other: &Stored) -> bool {
        self.revision == other.revision && self.value() == other.value()
    }
}

fn shard_of(key: &[u8]) -> usize {
    crc32c::crc32c(key) as usize % SHARDS
}
