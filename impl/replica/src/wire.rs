//! Datagrams between servers.
//!
//! A datagram carries one Raft message. A datagram without a message is a **greeting**, and may carry an
//! [`Announcement`] instead.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 4 | `raft` |
//! | 4 | 1 | version |
//! | 5 | 1 | 1 if the datagram carries an announcement, else zero |
//! | 6 | 2 | zero |
//! | 8 | 16 | cluster |
//! | 24 | 8 | sender |
//! | 32 | 8 | receiver |
//! | 40 | | in postcard: the incarnation of the sender, the [`Header`], and the message or the announcement, if any |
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
//!
//! # Size limits
//!
//! The core fills a message up to the [limits] for the path's MTU. A single larger entry is sent as one datagram all the
//! same, in fragments or [`Pieces`]: if one of them is lost, all are. No command may be longer than
//! [`COMMAND_BYTES_MAX`]. Code that accepts commands from clients must check this.

mod arrivals;
mod key;
mod pieces;
mod round_trip;

use std::net::SocketAddr;

use postcard::ser_flavors::Size;
use raftlab_core::{Limits, LogId, Message, ServerId};
use serde::{Deserialize, Serialize};

pub use self::arrivals::{Arrival, Arrivals, WINDOW};
pub use self::key::{Key, KeyError};
pub use self::pieces::{Pieces, split};
pub use self::round_trip::{RoundTrip, Stamps};
use crate::amnesia::Claims;
use crate::peers::Address;
use crate::quota::{DiskId, Quota};

/// Version of the wire format.
pub const VERSION: u8 = 6;

/// Maximum length of a UDP datagram's payload over IPv4.
pub const DATAGRAM_BYTES_MAX: usize = 65_507;

const MAGIC: &[u8; 4] = b"raft";
/// Length of the first part of the header, which is the same in every version.
const COMMON_BYTES: usize = 40;
/// Upper limit for the length of the whole header. It is usually below 100.
const HEADER_BYTES_MAX: usize = 156;
const TAG_BYTES: usize = 16;
/// Offset of the byte that marks a datagram with an announcement.
const ANNOUNCES_AT: usize = 5;

/// Maximum overhead of an AppendEntries or `InstallSnapshot` datagram: all bytes but entries, server ids and chunk.
const FRAME_BYTES_MAX: usize = HEADER_BYTES_MAX + TAG_BYTES + 72;

/// Upper limit for the encoded length of an entry without its command or configuration.
const ENTRY_BYTES_MAX: usize = 32;

/// Upper limit for the encoded length of a server's id.
const SERVER_BYTES_MAX: usize = 10;

/// Maximum number of servers in a cluster.
pub const SERVERS_MAX: usize = 100;

/// Maximum length of a command: one entry must fit into a datagram.
pub const COMMAND_BYTES_MAX: usize = DATAGRAM_BYTES_MAX - FRAME_BYTES_MAX - ENTRY_BYTES_MAX;

/// MTU of Ethernet, in bytes.
pub const ETHERNET_MTU: u16 = 1500;

/// Lowest MTU, in bytes: that of IPv4 (RFC 791).
pub const MTU_MIN: u16 = 576;

/// Length of the headers of IPv6 and UDP. Those of IPv4 are shorter.
const PACKET_HEADER_BYTES: usize = 48;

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
    /// Raft message; `None` in a greeting.
    pub message: Option<Message>,
    /// Information about the sender, which a greeting may carry.
    pub announcement: Option<Announcement>,
}

/// Information that a server gives about itself in a greeting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// Addresses that it advertises. They tell its peers that it has moved.
    pub address: Address,
    /// Last entry of its log. After a majority is lost, this shows which survivor has the latest data.
    pub last: LogId,
    /// Its own quota. The smallest one of all members counts.
    pub quota: Quota,
    /// File system of its log.
    pub disk: DiskId,
    /// Leader that it follows, and where it reaches that leader. A receiver without a leader greets it there.
    ///
    /// Otherwise a server that has moved could be left out for good: the leader knows only its old address, and it may
    /// know no address of a leader that joined later.
    pub leader: Option<(ServerId, SocketAddr)>,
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

/// Returns the core's limits for a path on which a packet has at most `mtu` bytes.
pub fn limits(mtu: u16) -> Limits {
    let bytes = usize::from(mtu.max(MTU_MIN)) - PACKET_HEADER_BYTES - FRAME_BYTES_MAX;
    // A chunk also names the members. Only the longest datagram has no room for more than a few dozen.
    let members = (bytes / 16).min(SERVERS_MAX * SERVER_BYTES_MAX);
    Limits {
        message_bytes: bytes as u64,
        chunk_bytes: (bytes - members) as u64,
        ..Limits::default()
    }
}

/// Returns the length of the datagram that carries a message, in bytes.
pub fn length(incarnation: u64, header: &Header, message: &Message) -> usize {
    let counted = postcard::serialize_with_flavor(&(incarnation, header, message), Size::default());
    COMMON_BYTES + counted.unwrap_or(0) + TAG_BYTES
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

    /// Returns the name of this server.
    pub fn own(&self) -> ServerId {
        self.own
    }

    /// Returns the number of this server's current incarnation.
    pub fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Returns the sender that a datagram names, in any version of the format. The name is not authenticated.
    pub fn sender(bytes: &[u8]) -> Option<ServerId> {
        let from = bytes.get(24..32)?.try_into().ok()?;
        Some(ServerId(u64::from_le_bytes(from)))
    }

    /// Replaces `bytes` with a datagram that carries `message`, or with a greeting if there is none.
    ///
    /// Returns `None` if the datagram is too long. This cannot happen to a message within the [limits].
    pub fn encode(
        &self,
        to: ServerId,
        header: Header,
        message: Option<&Message>,
        bytes: &mut Vec<u8>,
    ) -> Option<()> {
        self.begin(to, header, bytes)?;
        if let Some(message) = message {
            *bytes = postcard::to_extend(message, std::mem::take(bytes)).ok()?;
        }
        self.seal(bytes)
    }

    /// Returns a greeting with an announcement, or `None` if it cannot be encoded.
    pub fn encode_announcement(
        &self,
        to: ServerId,
        header: Header,
        announcement: &Announcement,
    ) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        self.begin(to, header, &mut bytes)?;
        bytes[ANNOUNCES_AT] = 1;
        bytes = postcard::to_extend(announcement, bytes).ok()?;
        self.seal(&mut bytes)?;
        Some(bytes)
    }

    /// Replaces `bytes` with the header of a datagram.
    fn begin(&self, to: ServerId, header: Header, bytes: &mut Vec<u8>) -> Option<()> {
        bytes.clear();
        bytes.extend_from_slice(MAGIC);
        bytes.extend_from_slice(&[VERSION, 0, 0, 0]);
        bytes.extend_from_slice(&self.cluster.to_le_bytes());
        bytes.extend_from_slice(&self.own.0.to_le_bytes());
        bytes.extend_from_slice(&to.0.to_le_bytes());
        *bytes = postcard::to_extend(&(self.incarnation, header), std::mem::take(bytes)).ok()?;
        Some(())
    }

    /// Appends the authentication tag. Returns `None` if the datagram is too long.
    fn seal(&self, bytes: &mut Vec<u8>) -> Option<()> {
        bytes.extend_from_slice(&self.key.tag(bytes));
        (bytes.len() <= DATAGRAM_BYTES_MAX).then_some(())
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
        let ((incarnation, header), body) =
            postcard::take_from_bytes(&sealed[COMMON_BYTES..]).map_err(|_| Dropped::Malformed)?;

        let mut received = Received {
            from,
            incarnation,
            header,
            message: None,
            announcement: None,
        };
        if bytes[ANNOUNCES_AT] == 1 {
            received.announcement = Some(decode_whole(body)?);
        } else if !body.is_empty() {
            received.message = Some(decode_whole(body)?);
        }
        Ok(received)
    }
}

/// Decodes a value that takes up all of `bytes`.
fn decode_whole<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Dropped> {
    match postcard::take_from_bytes(bytes) {
        Ok((value, [])) => Ok(value),
        _ => Err(Dropped::Malformed),
    }
}
