//! Datagrams between servers.
//!
//! A datagram carries one Raft message. A datagram without a message is a **greeting**.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 4 | `raft` |
//! | 4 | 1 | version |
//! | 5 | 3 | zero |
//! | 8 | 16 | cluster |
//! | 24 | 8 | sender |
//! | 32 | 8 | receiver |
//! | 40 | 8 | incarnation of the sender |
//! | 48 | 8 | incarnation of the receiver, if the sender knows it; otherwise 0 |
//! | 56 | 8 | sequence number: counted from 1 by the sender, for each receiver |
//! | 64 | 12 | timestamps ([`Stamps`]) |
//! | 76 | 48 | three ids of synced writes ([`Claims`]) |
//! | 124 | | message in postcard; empty in a greeting |
//! | end | 16 | authentication tag: first half of the BLAKE3 hash of all bytes before it, with the cluster's key |
//!
//! All integers are little-endian. The first 40 bytes are the same in every version, so that a server can log which
//! version a peer uses. Each dropped datagram is counted by reason ([`Dropped`]). For Raft it is a lost message.
//!
//! # Replay protection
//!
//! An attacker can record a datagram and send it again. Raft stays safe, but may make no progress: if the last
//! heartbeat of a failed leader is repeated, no election starts. So a server accepts each datagram at most once:
//!
//! - Each start of a server is a new **incarnation**, with a higher number than the last. A datagram is accepted only
//!   if it names the receiver's current incarnation, and if it comes from the latest known incarnation of the sender.
//! - Within an incarnation, the **sequence numbers** are checked with a sliding window ([`Arrivals`]). A datagram is
//!   still accepted if up to [`WINDOW`] others have overtaken it. An older one is dropped.
//!
//! Servers learn each other's incarnation from greetings. A server greets its peers when it starts. It also replies
//! with a greeting to any datagram that does not name its current incarnation.
//!
//! A replayed greeting has no effect, because the highest incarnation wins. Replays cannot amplify traffic either: only
//! a datagram that arrives for the first time gets a reply, and no datagram is shorter than a greeting.
//!
//! # Size limits
//!
//! If an AppendEntries message is too long, the last entries are left out. The follower's reply makes the leader send
//! the rest (§5.3).
//!
//! A single entry always fits if its command is no longer than [`Limits::command_bytes_max`]. Code that accepts
//! commands from clients must check this.

mod arrivals;
mod coalesce;
mod in_flight;
mod key;
mod round_trip;

use raftlab_core::{Body, Entry, Membership, Message, NodeId, Payload};

pub use self::arrivals::{Arrival, Arrivals, WINDOW};
pub use self::coalesce::coalesce;
pub use self::in_flight::InFlight;
pub use self::key::{Key, KeyError};
pub use self::round_trip::{RoundTrip, Stamps};
use crate::amnesia::{Claims, WriteId};

/// Version of the wire format.
pub const VERSION: u8 = 4;

/// Maximum length of a UDP datagram's payload over IPv4.
pub const DATAGRAM_BYTES_MAX: usize = 65_507;

const MAGIC: &[u8; 4] = b"raft";
/// Length of the first part of the header, which is the same in every version.
const COMMON_BYTES: usize = 40;
const HEADER_BYTES: usize = 124;
const TAG_BYTES: usize = 16;

/// Maximum overhead of an AppendEntries or `InstallSnapshot` datagram: all bytes but entries, server ids and chunk.
const FRAME_BYTES_MAX: usize = HEADER_BYTES + TAG_BYTES + 72;

/// Upper limit for the encoded length of an entry without its command or configuration.
const ENTRY_BYTES_MAX: usize = 32;

/// Upper limit for the encoded length of a server's id.
const SERVER_BYTES_MAX: usize = 10;

/// Maximum number of servers in a cluster.
pub const SERVERS_MAX: usize = 100;

/// Size limits that follow from the maximum length of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    datagram_bytes_max: usize,
}

/// Encoder and decoder for the datagrams of one server.
#[derive(Debug)]
pub struct Codec {
    cluster: u128,
    own: NodeId,
    incarnation: u64,
    key: Key,
    limits: Limits,
}

/// Header fields that change from one datagram to the next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// Incarnation of the receiver, if the sender knows it; otherwise 0.
    pub receiver_incarnation: u64,
    /// Sequence number among the datagrams from this sender to this receiver.
    pub sequence: u64,
    /// Timestamps for measuring the round-trip time.
    pub stamps: Stamps,
    /// Statements about the synced writes of sender and receiver.
    pub claims: Claims,
}

/// Datagram with a valid authentication tag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Received {
    /// Name of the sender.
    pub from: NodeId,
    /// Incarnation of the sender.
    pub incarnation: u64,
    /// Other header fields.
    pub header: Header,
    /// Raft message; `None` in a greeting.
    pub message: Option<Message>,
}

/// Reason why a datagram was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::Display, strum::VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum Dropped {
    /// The datagram is too short.
    Short,
    /// The datagram does not start with `raft`.
    NotOurs,
    /// The datagram is from another cluster.
    OtherCluster,
    /// The datagram is for another server.
    OtherReceiver,
    /// The datagram has another version of the wire format.
    OtherVersion,
    /// The authentication tag is wrong: the sender has another key, or the datagram was changed.
    WrongSeal,
    /// The datagram names this server as its sender.
    OwnName,
    /// The datagram contains no valid message.
    Malformed,
    /// The datagram has arrived before, or is too old to be checked.
    Replayed,
    /// The datagram is for another incarnation of this server.
    OtherIncarnation,
    /// The sender has not shown that it still has the writes that it announced before.
    LostData,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { datagram_bytes_max: DATAGRAM_BYTES_MAX }
    }
}

impl Limits {
    /// Creates limits for datagrams of at most this length.
    ///
    /// Returns `None` if UDP cannot carry such datagrams, or if they are too short: a command of 100 bytes and a
    /// snapshot chunk with the names of all servers must fit.
    pub fn new(datagram_bytes_max: usize) -> Option<Limits> {
        let least = FRAME_BYTES_MAX + SERVERS_MAX * SERVER_BYTES_MAX + 100;
        let fits = (least..=DATAGRAM_BYTES_MAX).contains(&datagram_bytes_max);
        fits.then_some(Limits { datagram_bytes_max })
    }

    /// Returns the maximum length of a command that fits into a datagram.
    pub fn command_bytes_max(self) -> usize {
        self.datagram_bytes_max - FRAME_BYTES_MAX - ENTRY_BYTES_MAX
    }

    /// Returns the maximum length of a snapshot chunk, for
    /// [`Config::with_max_chunk`](raftlab_core::Config::with_max_chunk).
    pub fn chunk_bytes_max(self) -> usize {
        self.datagram_bytes_max - FRAME_BYTES_MAX - SERVERS_MAX * SERVER_BYTES_MAX
    }

    /// Removes the last entries of an AppendEntries message if not all of them fit into a datagram. The first one
    /// always stays.
    fn trim(self, message: &mut Message) {
        let Body::AppendEntries { entries, .. } = &mut message.body else { return };
        let mut left = self.datagram_bytes_max - FRAME_BYTES_MAX;
        let fit = entries.iter().take_while(|entry| {
            let rest = left.checked_sub(entry_bytes_max(entry));
            left = rest.unwrap_or(0);
            rest.is_some()
        });
        let fit = fit.count().max(1);
        entries.truncate(fit);
    }
}

/// Returns an upper limit for the encoded length of an entry.
fn entry_bytes_max(entry: &Entry) -> usize {
    let payload = match &entry.payload {
        Payload::Noop => 0,
        Payload::Command(command) => command.0.len(),
        Payload::Membership(membership) => servers_bytes_max(membership),
    };
    ENTRY_BYTES_MAX + payload
}

fn servers_bytes_max(membership: &Membership) -> usize {
    membership.servers().count() * SERVER_BYTES_MAX
}

impl Codec {
    /// Creates a codec for the server `own`. The incarnation must be higher than in all earlier starts.
    pub fn new(cluster: u128, own: NodeId, incarnation: u64, key: Key, limits: Limits) -> Codec {
        Codec { cluster, own, incarnation, key, limits }
    }

    /// Returns the size limits.
    pub fn limits(&self) -> Limits {
        self.limits
    }

    /// Returns the name of this server.
    pub fn own(&self) -> NodeId {
        self.own
    }

    /// Returns the number of this server's current incarnation.
    pub fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Returns the sender that a datagram names, in any version of the format. The name is not authenticated.
    pub fn sender(bytes: &[u8]) -> Option<NodeId> {
        let from = bytes.get(24..32)?.try_into().ok()?;
        Some(NodeId(u64::from_le_bytes(from)))
    }

    /// Replaces `bytes` with a datagram that carries `message`, or with a greeting if there is none.
    ///
    /// If not all entries fit, the last ones are left out. Returns `None` if the datagram is still too long. This
    /// cannot happen to a message within the [`Limits`].
    pub fn encode(
        &self,
        to: NodeId,
        header: Header,
        message: Option<Message>,
        bytes: &mut Vec<u8>,
    ) -> Option<()> {
        bytes.clear();
        bytes.extend_from_slice(MAGIC);
        bytes.extend_from_slice(&[VERSION, 0, 0, 0]);
        bytes.extend_from_slice(&self.cluster.to_le_bytes());
        let Header { receiver_incarnation, sequence, stamps, claims } = header;
        for word in [self.own.0, to.0, self.incarnation, receiver_incarnation, sequence] {
            bytes.extend_from_slice(&word.to_le_bytes());
        }
        for word in [stamps.sent, stamps.echo, stamps.held] {
            bytes.extend_from_slice(&word.to_le_bytes());
        }
        for WriteId { incarnation, number } in [claims.last, claims.earlier, claims.of_receiver] {
            bytes.extend_from_slice(&incarnation.to_le_bytes());
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        if let Some(mut message) = message {
            self.limits.trim(&mut message);
            *bytes = postcard::to_extend(&message, std::mem::take(bytes)).ok()?;
        }
        bytes.extend_from_slice(&self.key.tag(bytes));
        (bytes.len() <= self.limits.datagram_bytes_max).then_some(())
    }

    /// Decodes and checks a datagram. No input causes a panic, or uses more memory than a small multiple of its length.
    ///
    /// The caller must still check with [`Arrivals`] whether the datagram is a replay.
    ///
    /// # Errors
    ///
    /// Returns the reason if the datagram must be dropped.
    pub fn decode(&self, bytes: &[u8]) -> Result<Received, Dropped> {
        let check = |holds: bool, or: Dropped| if holds { Ok(()) } else { Err(or) };
        let u64_at = |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().unwrap_or_default());
        check(bytes.len() >= COMMON_BYTES, Dropped::Short)?;
        check(&bytes[..4] == MAGIC, Dropped::NotOurs)?;
        check(bytes[8..24] == self.cluster.to_le_bytes(), Dropped::OtherCluster)?;
        check(u64_at(32) == self.own.0, Dropped::OtherReceiver)?;
        check(bytes[4] == VERSION, Dropped::OtherVersion)?;
        check(bytes.len() >= HEADER_BYTES + TAG_BYTES, Dropped::Short)?;
        let (sealed, tag) = bytes.split_at(bytes.len() - TAG_BYTES);
        check(self.key.is_tag(sealed, tag), Dropped::WrongSeal)?;
        let from = NodeId(u64_at(24));
        check(from != self.own, Dropped::OwnName)?;
        let message = match &sealed[HEADER_BYTES..] {
            [] => None,
            body => match postcard::take_from_bytes(body) {
                Ok((message, [])) => Some(message),
                _ => return Err(Dropped::Malformed),
            },
        };
        let u32_at = |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().unwrap_or_default());
        let stamps = Stamps { sent: u32_at(64), echo: u32_at(68), held: u32_at(72) };
        let write_at = |at: usize| WriteId { incarnation: u64_at(at), number: u64_at(at + 8) };
        let claims = Claims { last: write_at(76), earlier: write_at(92), of_receiver: write_at(108) };
        let header = Header { receiver_incarnation: u64_at(48), sequence: u64_at(56), stamps, claims };
        Ok(Received { from, incarnation: u64_at(40), header, message })
    }
}
