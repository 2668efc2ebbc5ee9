//! Commands in the log, and their responses.

use std::borrow::Borrow;
use std::fmt;
use std::sync::Arc;

use raftlab_api::peers::{Address, HostPort};
use raftlab_core::{Index, Request, ServerId};
use serde::{Deserialize, Serialize};

use super::shard::pair_bytes;
use super::{Shard, Stored};

/// Version of the command format.
const FORMAT: u8 = 1;

/// Maximum number of bytes of a key or value to print.
const SHOWN_BYTES_MAX: usize = 64;

/// Maximum length of a value that a session keeps in a response. A short command can have a long response, so without
/// a limit a few commands could fill the memory and the snapshots of all servers.
const KEPT_BYTES_MAX: usize = 128;

/// Key or value.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Bytes(#[serde(with = "raftlab_core::bytes")] pub Arc<[u8]>);

/// Command to the state machine, stored in a log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Describes the configuration entry that follows, which has only names. Takes effect with that entry, or never.
    Prepare(MemberChange),
    /// Executes an operation. In a session it is executed once, no matter how often it is sent; without a session,
    /// every time.
    Execute {
        /// Session of the client, and number of the command in it; `None` without a session.
        request: Option<Request>,
        /// Operation.
        operation: Operation,
    },
    /// Records the addresses of a member.
    Note {
        /// Name of the server.
        server: ServerId,
        /// Addresses of the server.
        address: Address,
    },
    /// Opens a session (dissertation 6.3). Its id follows from the index of this entry. If too many sessions are open,
    /// another one expires ([`Sessions::open`](raftlab_core::Sessions::open)).
    Open,
    /// Gives the cluster its founding id, unless it has one.
    Found(FoundingId),
    /// Changes nothing. Before it changes this server's standing, the leader tests who stores this entry in time.
    Probe(ServerId),
}

/// Random number that the first leader of a cluster puts into the log. It tells the cluster from every other one, even
/// from one that was started with the same flags.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FoundingId(pub u64);

/// Part of a membership change that the store records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberChange {
    /// A server with these addresses is added.
    Add(ServerId, Address),
    /// A server is removed, and its name is never used again.
    Remove(ServerId),
}

/// Operation on one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Writes a value.
    Put {
        /// The key.
        key: Bytes,
        /// The value.
        value: Bytes,
    },
    /// Deletes a key.
    Delete {
        /// The key.
        key: Bytes,
    },
    /// Writes or deletes a value if the current value equals the expected one.
    CompareAndSwap {
        /// The key.
        key: Bytes,
        /// Expected value; `None` if the key must not exist.
        expected: Option<Bytes>,
        /// New value; `None` to delete the key.
        value: Option<Bytes>,
    },
}

/// Response to an operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Response {
    /// The operation was executed.
    Done {
        /// Index of the log entry that contains the operation.
        revision: Index,
        /// True if the key existed before.
        existed: bool,
    },
    /// The value was not the expected one, and did not change.
    Mismatch {
        /// Current value, if the key exists.
        value: Option<Bytes>,
    },
    /// The value was not the expected one, and did not change. The key existed, but its value was too long for the
    /// session to keep. Only a repeated command gets this response.
    MismatchValueOmitted,
}

/// Error: the bytes are not a valid command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

impl Command {
    /// Encodes the command for the log.
    ///
    /// # Panics
    ///
    /// Never panics: every command has an encoding.
    pub fn encode(&self) -> raftlab_core::Command {
        let bytes = postcard::to_vec(&(FORMAT, self)).expect("a command can be encoded");
        raftlab_core::Command(bytes.into())
    }

    /// Returns an upper limit for the encoded length, without encoding the command.
    pub fn bytes_max(&self) -> usize {
        /// Upper limit for everything but keys, values and host names.
        const OVERHEAD_BYTES_MAX: usize = 64;

        let bytes = match self {
            Command::Execute { operation, .. } => operation.data_bytes(),
            Command::Note { address, .. } | Command::Prepare(MemberChange::Add(_, address)) => {
                let hosts = address.http.iter().chain([&address.peer]);
                hosts.filter_map(HostPort::name).map(str::len).sum()
            }
            Command::Open
            | Command::Found(_)
            | Command::Probe(_)
            | Command::Prepare(MemberChange::Remove(_)) => 0,
        };
        OVERHEAD_BYTES_MAX + bytes
    }

    /// Decodes a command from the log.
    ///
    /// # Errors
    ///
    /// Returns an error if the bytes are not exactly one command.
    pub fn decode(command: &raftlab_core::Command) -> Result<Command, Malformed> {
        let bytes = command.0.strip_prefix(&[FORMAT]).ok_or(Malformed)?;
        postcard::from_bytes_exact(bytes).map_err(|_| Malformed)
    }
}

impl Operation {
    /// Returns the key.
    pub fn key(&self) -> &Bytes {
        match self {
            Operation::Put { key, .. }
            | Operation::Delete { key }
            | Operation::CompareAndSwap { key, .. } => key,
        }
    }

    /// Returns the most that the operation adds to the [size of the store](super::Store::bytes), or `None` if it writes no
    /// value.
    pub fn stored_bytes(&self) -> Option<u64> {
        let value = match self {
            Operation::Put { value, .. } => value,
            Operation::CompareAndSwap { value, .. } => value.as_ref()?,
            Operation::Delete { .. } => return None,
        };
        Some(pair_bytes(self.key().0.len(), value.0.len()))
    }

    /// Returns the total length of the key and the values.
    fn data_bytes(&self) -> usize {
        let len = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, |bytes| bytes.0.len());
        match self {
            Operation::Put { key, value } => key.0.len() + value.0.len(),
            Operation::Delete { key } => key.0.len(),
            Operation::CompareAndSwap {
                key,
                expected,
                value,
            } => key.0.len() + len(expected) + len(value),
        }
    }

    /// Executes the operation of the entry at index `revision`, whose command is `encoded`.
    pub(super) fn execute(
        self,
        revision: Index,
        encoded: &Arc<[u8]>,
        shard: &mut Shard,
    ) -> Response {
        // Find the key and its new value, which is `None` for a deletion. A failed comparison returns early.
        let (key, new_value) = match self {
            Operation::Put { key, value } => {
                // The value is the last field of the command, so the store can share these bytes with the log.
                let stored = Stored {
                    bytes: Arc::clone(encoded),
                    start: encoded.len() - value.0.len(),
                    revision,
                };
                (key, Some(stored))
            }
            Operation::Delete { key } => (key, None),
            Operation::CompareAndSwap {
                key,
                expected,
                value,
            } => {
                let present = shard.get(&key).map(Stored::value);
                let expected_bytes: Option<&[u8]> = expected.as_ref().map(|bytes| &*bytes.0);
                if present != expected_bytes {
                    return Response::Mismatch {
                        value: present.map(Bytes::from),
                    };
                }
                (key, value.map(|value| Stored::new(value.0, revision)))
            }
        };

        let before = match new_value {
            Some(value) => shard.insert(key, value),
            None => shard.remove(&key),
        };
        Response::Done {
            revision,
            existed: before.is_some(),
        }
    }
}

impl Response {
    /// Returns the response that a session keeps for a retry.
    pub(super) fn to_kept(&self) -> Response {
        match self {
            Response::Mismatch { value: Some(value) } if value.0.len() > KEPT_BYTES_MAX => {
                Response::MismatchValueOmitted
            }
            short => short.clone(),
        }
    }
}

impl From<&[u8]> for Bytes {
    fn from(bytes: &[u8]) -> Bytes {
        Bytes(bytes.into())
    }
}

impl From<&str> for Bytes {
    fn from(text: &str) -> Bytes {
        text.as_bytes().into()
    }
}

impl Borrow<[u8]> for Bytes {
    fn borrow(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.split_at_checked(SHOWN_BYTES_MAX) {
            Some((shown, [_, ..])) => {
                write!(f, "\"{}…\" ({} bytes)", shown.escape_ascii(), self.0.len())
            }
            _ => write!(f, "\"{}\"", self.0.escape_ascii()),
        }
    }
}

impl fmt::Display for FoundingId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |bytes: &Option<Bytes>| match bytes {
            Some(bytes) => format!("{bytes:?}"),
            None => "nothing".into(),
        };

        match self {
            Operation::Put { key, value } => write!(f, "put {key:?} = {value:?}"),
            Operation::Delete { key } => write!(f, "delete {key:?}"),
            Operation::CompareAndSwap {
                key,
                expected,
                value,
            } => {
                write!(
                    f,
                    "cas {key:?} from {} to {}",
                    shown(expected),
                    shown(value)
                )
            }
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Command::Open => f.write_str("open"),
            Command::Probe(learner) => write!(f, "probe {learner}"),
            Command::Found(founding_id) => write!(f, "found cluster {founding_id}"),
            Command::Prepare(MemberChange::Add(server, address)) => {
                write!(f, "prepare to add {server} at {}", address.peer)
            }
            Command::Prepare(MemberChange::Remove(server)) => {
                write!(f, "prepare to remove {server}")
            }
            Command::Note { server, address } => write!(f, "note {server} at {}", address.peer),
            Command::Execute { request, operation } => match request {
                Some(request) => write!(f, "{operation} ({request})"),
                None => write!(f, "{operation}"),
            },
        }
    }
}
