//! What a server accepts and reports. Servers, clients and scenarios share these types.
//!
//! | module | subject |
//! |---|---|
//! | [`peers`], [`protocol`] | names and addresses of servers; the flags of the protocol |
//! | [`event`], [`role`] | the events of a server |
//! | [`chaos`] | the faults that can be injected |
//!
//! This file has the JSON bodies of the HTTP API:
//!
//! | method and path | request | response |
//! |---|---|---|
//! | `POST /v1/kv` | [`KvRequest`] | [`Opened`], [`Written`], [`Value`] or [`Swapped`] |
//! | `GET /v1/members` | | [`Members`] |
//! | `POST /v1/members` | [`MemberRequest`] | [`Members`] |
//! | `GET /status` | | [`StatusDocument`] |
//! | `GET /events` | | server-sent [`Event`](crate::event::Event)s |
//! | `GET /livez`, `GET /readyz` | | `ok`, or 503 with the reason |
//! | `GET /metrics` | | metrics in the Prometheus text format |
//! | `GET /v1/chaos` | | [`ChaosDocument`] |
//! | `POST /v1/chaos` | [`ChaosRequest`](crate::chaos::ChaosRequest), and `Authorization: Bearer` with the cluster's token | [`ChaosDocument`] |
//!
//! Under `/v1`, every response with a status other than 200 has an [`ErrorDocument`] as its body. Its [`Code`] tells a
//! client whether the request may have taken effect.

pub mod chaos;
pub mod event;
pub mod hold;
pub mod peers;
pub mod protocol;
pub mod role;

use serde::{Deserialize, Serialize};

use crate::chaos::FaultCount;
use crate::peers::HostPort;
use crate::role::Role;

/// Request to the key-value store.
#[derive(
    Clone, Debug, PartialEq, Eq, Serialize, Deserialize, strum::IntoStaticStr, strum::VariantNames,
)]
#[serde(tag = "op", rename_all = "lowercase", deny_unknown_fields)]
#[strum(serialize_all = "lowercase")]
pub enum KvRequest {
    /// Opens a session. A command sent in a session takes effect once, no matter how often it is sent (dissertation
    /// 6.3).
    Open {
        /// Time after which the server stops waiting for the outcome, in milliseconds. 5 seconds if absent.
        timeout_ms: Option<u64>,
    },
    /// Writes a value.
    Put {
        /// The key.
        key: String,
        /// New value.
        value: String,
        /// Session of the command, and its number there. Without a session, a retry may execute the command again.
        session: Option<SessionRequest>,
        /// Time after which the server stops waiting for the outcome, in milliseconds. 5 seconds if absent.
        timeout_ms: Option<u64>,
    },
    /// Reads a value.
    Get {
        /// The key.
        key: String,
        /// Required consistency.
        #[serde(default)]
        consistency: Consistency,
        /// Time after which the server stops waiting for the outcome, in milliseconds. 5 seconds if absent.
        timeout_ms: Option<u64>,
    },
    /// Replaces or deletes a value if it equals the expected one (compare-and-swap).
    Cas {
        /// The key.
        key: String,
        /// Expected value; `null` if the key must not exist. It cannot be left out.
        #[serde(deserialize_with = "Option::deserialize")]
        expected: Option<String>,
        /// New value; `null` to delete the key. It cannot be left out.
        #[serde(deserialize_with = "Option::deserialize")]
        value: Option<String>,
        /// Session of the command, and its number there. Without a session, a retry may execute the command again.
        session: Option<SessionRequest>,
        /// Time after which the server stops waiting for the outcome, in milliseconds. 5 seconds if absent.
        timeout_ms: Option<u64>,
    },
    /// Deletes a key.
    Delete {
        /// The key.
        key: String,
        /// Session of the command, and its number there. Without a session, a retry may execute the command again.
        session: Option<SessionRequest>,
        /// Time after which the server stops waiting for the outcome, in milliseconds. 5 seconds if absent.
        timeout_ms: Option<u64>,
    },
}

/// Session of a command, and its number in the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SessionRequest {
    /// Session from [`Opened`].
    pub id: u64,
    /// Number of the command in its session, counted by the client. A retry has the same number as the first attempt.
    pub sequence: u64,
    /// Lowest sequence number whose response the client has not received.
    pub unanswered: u64,
}

/// Consistency of a read.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    Serialize,
    Deserialize,
    strum::EnumString,
    strum::VariantNames,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Consistency {
    /// The read sees every write that was acknowledged before it. The server chooses the method (`--read-mode`).
    #[default]
    Linearizable,
    /// Linearizable as long as clock drift stays within the configured bound. Rejected unless the server uses leases.
    Lease,
    /// The server replies from its own state, which may lag behind.
    Stale,
}

/// Result of a write or a deletion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// Index of the log entry that wrote or deleted the value.
    pub revision: u64,
    /// True if the key had a value before.
    pub existed: bool,
    /// True if an earlier attempt already took effect, but its response was lost.
    pub repeated: bool,
}

/// Result of a compare-and-swap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Swapped {
    /// True if the key had the expected value, so that the new one was written.
    pub swapped: bool,
    /// Index of the log entry that wrote the new value; 0 if none was written.
    pub revision: u64,
    /// Value that the key had instead of the expected one. `None` if the new value was written, if the key had no
    /// value, or if the value is omitted.
    pub value: Option<String>,
    /// True if the key had another value, which is no longer known: the command is repeated, and its session keeps at
    /// most 128 bytes of a value. Absent in JSON if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub value_omitted: bool,
    /// True if an earlier attempt already took effect, but its response was lost.
    pub repeated: bool,
}

/// Result of a read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Value {
    /// Value of the key, if it has one.
    pub value: Option<String>,
    /// Index of the log entry that wrote the value; 0 if there is none.
    pub revision: u64,
}

/// Result of opening a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opened {
    /// New session.
    pub session: u64,
}

/// Request to change the membership or the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, strum::VariantNames)]
#[serde(tag = "op", rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum MemberRequest {
    /// Adds a server as a learner. Its addresses are written to the log first.
    AddLearner {
        /// Name of the server.
        server: String,
        /// Address for other servers.
        peer: HostPort,
        /// Address for clients.
        http: Option<HostPort>,
    },
    /// Promotes a learner that has caught up to a voter.
    Promote {
        /// Name of the server.
        server: String,
    },
    /// Demotes a voter to a learner.
    Demote {
        /// Name of the server.
        server: String,
    },
    /// Removes a server.
    Remove {
        /// Name of the server.
        server: String,
    },
    /// Removes a server, even if that stops the cluster. This is a fault, so it needs the same token as `POST /v1/chaos`.
    ForceRemove {
        /// Name of the server.
        server: String,
    },
    /// Transfers leadership.
    MoveLeader {
        /// Name of the new leader.
        to: String,
    },
}

/// Members of the cluster, according to the log of one server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// Number of voters that must store an entry to commit it: the smallest majority.
    pub quorum: usize,
    /// Number of voters that can fail while the others are still a majority.
    pub tolerates: usize,
    /// All voters and learners.
    pub members: Vec<Member>,
    /// True if the server does not know that this configuration is committed. Another leader may still undo it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_pending: bool,
}

/// Member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Name of the server.
    pub server: String,
    /// Voter or learner.
    pub standing: Standing,
    /// Address for other servers, if known.
    pub peer: Option<HostPort>,
    /// Address for clients, if known.
    pub http: Option<HostPort>,
}

/// Standing of a member in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Standing {
    /// The member votes, and counts for commits.
    Voter,
    /// The member only receives the log (dissertation 4.2.1).
    Learner,
}

impl Members {
    /// Returns the standing of `server`, if it is a member.
    pub fn standing(&self, server: &str) -> Option<Standing> {
        self.members
            .iter()
            .find(|member| member.server == server)
            .map(|member| member.standing)
    }

    /// Returns the names of the voters.
    pub fn voters(&self) -> impl Iterator<Item = &str> {
        self.members
            .iter()
            .filter(|member| member.standing == Standing::Voter)
            .map(|member| member.server.as_str())
    }
}

/// Status of a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusDocument {
    /// Name of the server.
    pub server: String,
    /// Cluster id, in hexadecimal.
    pub cluster: String,
    /// Founding id of the cluster, in hexadecimal digits. It tells clusters with the same token apart. `None` until the
    /// server has applied the first entries.
    pub founding_id: Option<String>,
    /// Version of the program.
    pub version: String,
    /// Process id; 0 in a simulator.
    pub pid: u32,
    /// Time since the server started, in milliseconds.
    pub uptime_ms: u64,
    /// Current role.
    pub role: Role,
    /// Current term.
    pub term: u64,
    /// Current leader, if this server has recent evidence that it works.
    pub leader: Option<String>,
    /// commitIndex.
    pub commit: u64,
    /// Index of the last applied entry.
    pub applied: u64,
    /// Index of the last entry in the log.
    pub last: u64,
    /// Index of the last entry covered by this server's snapshot; 0 if there is none.
    pub base: u64,
    /// Members of the cluster, according to this server's log.
    pub members: Members,
    /// Number of clients that wait for a reply.
    pub waiting: u64,
    /// Number of messages sent to other servers since the start.
    #[serde(default)]
    pub sent: u64,
    /// Number of keys in the store.
    pub keys: u64,
    /// True if the quota has no room for a value of the largest size.
    #[serde(default)]
    pub is_full: bool,
    /// Method of linearizable reads: `log`, `index` or `lease`.
    pub read_mode: String,
    /// Median duration of the last 1,024 writes to the log, including fsync, in microseconds.
    pub fsync_p50_us: u64,
    /// 99th percentile of the duration of the last 1,024 writes to the log, including fsync, in microseconds.
    pub fsync_p99_us: u64,
    /// Duration of the slowest write to the log in the last second, in microseconds. A write in progress counts with
    /// its time so far.
    #[serde(default)]
    pub fsync_slowest_us: u64,
    /// Replication state of each other server, if this server is the leader.
    pub peers: Vec<PeerStatus>,
}

/// Replication state of another server, as its leader knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerStatus {
    /// Name of the server.
    pub server: String,
    /// matchIndex: last entry that the server is known to have.
    pub matched: u64,
    /// Number of entries that the server is not known to have.
    pub lag: u64,
    /// Time since the last datagram from the server, in milliseconds, if there was one.
    pub heard_ms_ago: Option<u64>,
    /// Mean round-trip time in microseconds, if known.
    pub round_trip_us: Option<u64>,
}

/// Active faults, and how often each kind was injected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChaosDocument {
    /// Descriptions of the active faults, one line each.
    pub active: Vec<String>,
    /// Number of injections since the start, by kind of fault.
    pub fired: Vec<FaultCount>,
}

/// Reason why a request failed, or may have failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorDocument {
    /// Error code for programs.
    pub code: Code,
    /// Message for people.
    pub error: String,
    /// Current leader, if known. Only with [`Code::NotLeader`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// Address of the leader for clients, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_http: Option<HostPort>,
}

macro_rules! codes {
    ($($code:ident $status:literal $may_be_done:literal $doc:literal)*) => {
        /// Error code, which tells a client how to continue.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, strum::IntoStaticStr)]
        #[serde(rename_all = "snake_case")]
        #[strum(serialize_all = "snake_case")]
        pub enum Code { $(#[doc = $doc] $code,)* }

        impl Code {
            /// Returns the HTTP status of the response.
            pub const fn status(self) -> u16 {
                match self { $(Code::$code => $status,)* }
            }

            /// Returns whether the request may have taken effect, or still may. If not, it is safe to send it again.
            pub const fn may_be_done(self) -> bool {
                match self { $(Code::$code => $may_be_done,)* }
            }
        }
    };
}

codes! {
    NotLeader 421 false "This server is not the leader. Send the request to the leader. If its address is known, the status is 307 instead: a redirect."
    Busy 503 false "Too many requests are waiting, the log is full, or a new leader cannot change the membership yet. Try again later."
    Stopping 503 false "The server is shutting down."
    Replaced 503 false "Another leader's entry replaced that of the command, which never takes effect. Send it again."
    Unknown 504 true "The request timed out, and may or may not take effect. In a session, send it again."
    TimedOut 504 false "A read timed out."
    Expired 410 true "The session has expired. The command was not executed now, but may have been before."
    Discarded 409 true "The command was executed earlier, and its client has already received the response."
    Refused 409 false "This membership change is not possible now."
    Malformed 400 false "The request is invalid."
    TooLarge 413 false "The request is too large for a datagram between servers."
    NoSpace 507 false "The request needs more space than the quota allows. Reads and deletes still work."
    NoLease 409 false "The request requires a lease read, but this server does not use leases."
    NoChaos 403 false "Fault injection is disabled. Start the server with `--chaos`."
    Forbidden 403 false "The request comes from a page of another website, or names an unknown host."
    Unauthorized 401 false "Fault injection requires the token derived from the cluster's key."
    NotFound 404 false "The path does not exist."
}
