//! Datagrams between servers.
//!
//! A datagram carries one [`Content`]: a message, a part of one, a request for lost parts, a greeting, or the news
//! of a removal. This module only encodes and decodes. The [`endpoint`](crate::network::endpoint) decides what is sent, and what is accepted.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 4 | `raft` |
//! | 4 | 1 | version |
//! | 5 | 3 | zero |
//! | 8 | 16 | cluster |
//! | 24 | 8 | sender |
//! | 32 | 8 | receiver |
//! | 40 | | in postcard: the incarnation of the sender, the [`Header`], and the [`Content`] |
//! | end | 16 | authentication tag: first half of the BLAKE3 hash of all bytes before it, with the cluster's key |
//!
//! Integers before offset 40 are little-endian. The first 40 bytes are the same in every version, so that a server can log which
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
//! a datagram that arrives for the first time gets a reply, and the reply is a greeting.

mod arrivals;
mod key;
mod round_trip;

use std::net::SocketAddr;
use std::ops::Range;

use bytes::Bytes;
use raftlab_api::peers::Address;
use raftlab_core::{Limits, Message, ServerId, Span};
use serde::{Deserialize, Serialize};

pub use self::arrivals::{Arrival, Arrivals, WINDOW};
pub use self::key::Key;
#[cfg(not(target_family = "wasm"))]
pub use self::key::file::KeyError;
pub(crate) use self::round_trip::low_bits;
pub use self::round_trip::{RoundTrip, Stamps};
use crate::storage::amnesia::Claims;

/// Version of the wire format.
pub const VERSION: u8 = 9;

/// Maximum length of a UDP datagram's payload over IPv4.
pub const DATAGRAM_BYTES_MAX: usize = 65_507;

const MAGIC: &[u8; 4] = b"raft";
/// Length of the first part of the header, which is the same in every version.
const COMMON_BYTES: usize = 40;
const TAG_BYTES: usize = 16;

/// Size of a packet that every path must carry, with the headers of IP and UDP: the minimum of IPv6 (RFC 8200).
pub const PACKET_BYTES: usize = 1280;

/// Length of the headers of IPv6 and UDP. Those of IPv4 are shorter.
pub const PACKET_HEADER_BYTES: usize = 48;

/// Upper limit for all bytes of a datagram besides the [`bytes`](Part::bytes) of its part.
const OVERHEAD_BYTES_MAX: usize = 208;

/// Length of a part whose datagram fits into [`PACKET_BYTES`].
pub const PIECE_BYTES: usize = PACKET_BYTES - PACKET_HEADER_BYTES - OVERHEAD_BYTES_MAX;

/// Length of the longest part that fits into a datagram.
pub const PART_BYTES_MAX: usize = DATAGRAM_BYTES_MAX - OVERHEAD_BYTES_MAX;

/// Maximum length of a command. Code that accepts commands from clients must check it.
pub const COMMAND_BYTES_MAX: usize = 65_231;

/// Encoder and decoder for the datagrams of one server.
#[derive(Debug)]
pub struct Codec {
    cluster: u128,
    own: ServerId,
    incarnation: u64,
    key: Key,
}

/// Header fields that change from one datagram to the next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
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
    pub from: ServerId,
    /// Incarnation of the sender.
    pub incarnation: u64,
    /// Other header fields.
    pub header: Header,
    /// Content.
    pub content: Content,
}

/// What a datagram carries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// Information about the sender.
    Greeting(Announcement),
    /// A message other than `AppendEntries` and `InstallSnapshot`.
    Message(Message),
    /// All or some of the bytes of one of those two.
    Part(Part),
    /// Positions in the receiver's stream that have not arrived.
    Missing(Vec<Range<u64>>),
    /// Reply to the greeting of a removed server. The core tells only servers that ask for votes, which a learner never does.
    Removed,
    /// The receiver's stream is waiting in a queue on the way, and arrives at this rate in bytes per second.
    Congested(u64),
}

/// Bytes of a message in a leader's *stream* to one follower. That is the sequence of its `AppendEntries` and
/// `InstallSnapshot` messages, in postcard. Positions in it count bytes, from 0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// Position of the message.
    pub start: u64,
    /// Length of the message.
    pub length: u32,
    /// Offset of these bytes within the message.
    pub offset: u32,
    /// Position before which the receiver should wait for nothing.
    pub waits_from: u64,
    /// The bytes.
    pub bytes: Bytes,
}

/// Information that a server gives about itself in a greeting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// Addresses that it advertises. They tell its peers that it has moved.
    pub address: Address,
    /// Its election timeout. A server with a much longer one holds up every election.
    pub election: Span,
    /// Leader that it follows, and where it reaches that leader. A receiver without a leader greets it there.
    ///
    /// Otherwise a server that has moved could be left out for good: the leader knows only its old address, and it may
    /// know no address of a leader that joined later.
    pub leader: Option<(ServerId, SocketAddr)>,
    /// True if it has recently heard from the receiver. If not, the receiver may be sending to a wrong address.
    pub hears_receiver: bool,
    /// True if it leads, but cannot commit. Its heartbeats alone would keep its followers ready.
    pub is_blocked_leader: bool,
}

/// Reason why a datagram was dropped.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::Display, strum::VariantArray,
)]
#[strum(serialize_all = "snake_case")]
pub enum Dropped {
    /// The datagram is too short.
    Short,
    /// The datagram does not start with `raft`.
    NotOurs,
    /// The datagram is from a cluster with another token or founding id.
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
    /// The sender has not shown that it still has the writes that it announced before. Or it is no member, and knows of
    /// writes that this server lacks.
    LostData,
}

/// Returns the ID of the cluster with this token.
pub fn cluster_id(token: &str) -> u128 {
    let hash = *blake3::hash(token.as_bytes()).as_bytes();
    u128::from_le_bytes(std::array::from_fn(|index| hash[index]))
}

/// Returns the core's limits, with which a batch of entries or a chunk fits into one datagram. Longer batches would
/// overflow the queues of slow links more often.
pub fn limits() -> Limits {
    Limits {
        message_bytes: 32_000,
        chunk_bytes: 64_000,
        ..Limits::default()
    }
}

impl Codec {
    /// Creates a codec for the server `own`. The incarnation must be higher than in all earlier starts.
    pub fn new(cluster: u128, own: ServerId, incarnation: u64, key: Key) -> Codec {
        Codec {
            cluster,
            own,
            incarnation,
            key,
        }
    }

    /// Returns the sender that a datagram names, in any version of the format. The name is not authenticated.
    pub fn sender(bytes: &[u8]) -> Option<ServerId> {
        let from = bytes.get(24..32)?.try_into().ok()?;
        Some(ServerId(u64::from_le_bytes(from)))
    }

    /// Returns the sealed datagram with this content.
    pub fn encode(&self, to: ServerId, header: Header, content: &Content) -> Vec<u8> {
        let part_bytes = match content {
            Content::Part(part) => part.bytes.len(),
            _ => 0,
        };
        let mut bytes = Vec::with_capacity(OVERHEAD_BYTES_MAX + part_bytes);
        bytes.extend_from_slice(MAGIC);
        bytes.extend_from_slice(&[VERSION, 0, 0, 0]);
        bytes.extend_from_slice(&self.cluster.to_le_bytes());
        bytes.extend_from_slice(&self.own.0.to_le_bytes());
        bytes.extend_from_slice(&to.0.to_le_bytes());

        let mut bytes = append(bytes, &(self.incarnation, header, content));
        bytes.extend_from_slice(&self.key.tag(&bytes));
        bytes
    }

    /// Decodes and checks a datagram. No input causes a panic, or uses more memory than a small multiple of its length.
    ///
    /// The caller must still check with [`Arrivals`] whether the datagram is a replay.
    ///
    /// # Errors
    ///
    /// Returns the reason if the datagram must be dropped.
    pub fn decode(&self, bytes: &[u8]) -> Result<Received, Dropped> {
        const CLUSTER_AT: usize = 8;
        const SENDER_AT: usize = 24;
        const RECEIVER_AT: usize = 32;
        const VERSION_AT: usize = 4;

        let require = |holds: bool, reason: Dropped| if holds { Ok(()) } else { Err(reason) };
        let server_at = |offset: usize| {
            let id = bytes[offset..offset + 8].try_into().unwrap_or_default();
            ServerId(u64::from_le_bytes(id))
        };

        // These fields are the same in every version, so they are checked before the version.
        require(bytes.len() >= COMMON_BYTES, Dropped::Short)?;
        require(&bytes[..4] == MAGIC, Dropped::NotOurs)?;
        require(
            bytes[CLUSTER_AT..SENDER_AT] == self.cluster.to_le_bytes(),
            Dropped::OtherCluster,
        )?;
        require(server_at(RECEIVER_AT) == self.own, Dropped::OtherReceiver)?;
        require(bytes[VERSION_AT] == VERSION, Dropped::OtherVersion)?;

        // Nothing is decoded before it is authenticated.
        require(bytes.len() >= COMMON_BYTES + TAG_BYTES, Dropped::Short)?;
        let (sealed, tag) = bytes.split_at(bytes.len() - TAG_BYTES);
        require(self.key.is_tag(sealed, tag), Dropped::WrongSeal)?;

        let from = server_at(SENDER_AT);
        require(from != self.own, Dropped::OwnName)?;
        let (incarnation, header, content) = decode_whole(&sealed[COMMON_BYTES..])?;
        Ok(Received {
            from,
            incarnation,
            header,
            content,
        })
    }
}

/// Returns the bytes of a message in a stream.
pub(crate) fn encode_message(message: &Message) -> Bytes {
    let length = postcard::serialized_size(message).unwrap_or_default();
    append(Vec::with_capacity(length), message).into()
}

/// Appends a value in postcard.
fn append(mut bytes: Vec<u8>, value: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(value, &mut bytes).expect("messages can be encoded");
    bytes
}

/// Decodes a value that takes up all of `bytes`.
pub(crate) fn decode_whole<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Dropped> {
    postcard::from_bytes_exact(bytes).map_err(|_| Dropped::Malformed)
}
