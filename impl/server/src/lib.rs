//! A Raft server as a process: the program `raftlab-server`.
//!
//! This crate adds threads, UDP and HTTP to a [`Replica`](raftlab_replica::replica::Replica), which contains the Raft core, the
//! write-ahead log and the key-value store.
//!
//! ```text
//! clients ── HTTP ──> HTTP threads ── queue ──> core thread <── UDP ──> other servers
//!                                                   │
//!                                               disk thread
//! ```
//!
//! Only the core thread touches the Raft state. HTTP may be slow or overloaded while elections and replication
//! continue.
//!
//! | module | subject |
//! |---|---|
//! | [`program`] | the program `raftlab-server`: flags, logging, exit codes |
//! | [`process`] | the core thread, the disk thread, and messages between servers |
//! | [`http`] | the HTTP API: keys and values, members, status, metrics, events, fault injection |
//!
//! # Limits
//!
//! Every resource that clients use is limited, so that a few clients cannot block a server or the cluster for the
//! others.
//!
//! | limit | default | flag | when it is reached |
//! |---|---|---|---|
//! | client connections | 4,096, or the limit on open files minus 64 | `--max-connections` | the longest idle connection is closed |
//! | time to send a request, to read the next part of a response, or between requests | 90 s | | the connection is closed |
//! | request headers | 16 KiB | | refused |
//! | request body | 512 KiB | | refused |
//! | unfinished requests and unread responses, over all connections | 32 MiB | | the longest idle connection that has one is closed |
//! | key and values of a command, together | about 65,000 bytes | | refused |
//! | commands in a session whose responses the client has not acknowledged | 64 | | refused |
//! | value that a session keeps from a failed compare-and-swap | 128 bytes | | the first response has the whole value; a retry gets `value_omitted` instead |
//! | concurrent clients of `/events` | 64 | | refused |
//! | requests that wait for the cluster | 16,384 | | refused |
//! | time that a request waits for the cluster | 5 s, or its `timeout_ms` up to 60 s | | the response says that the outcome is unknown |
//! | uncommitted entries, or unconfirmed reads, of a leader | 16,384 | | refused |
//! | sessions | 10,000 | | the least recently used one expires; unused ones go first if they fill half of the table |
//! | keys and values in the store | 256 MiB | `--quota-backend-bytes` | puts are refused; the [quota](raftlab_replica::store::quota) also bounds the log, the sessions and past members |
//! | host name in an address | 253 bytes | | refused |
//! | HTTP threads | half of the processors, 1 to 4 | `--http-threads` | requests wait |
//! | growth of the log before compaction | a third of the last snapshot, and at least 64 MiB | `--snapshot-bytes`, or `--snapshot-count` | a snapshot replaces the entries |
//! | entries that a leader keeps behind its snapshot for a follower | 16 GiB | | the follower gets the snapshot |
//! | unacknowledged bytes on the way to a follower | 32 KiB at first, growing to 4 MiB | | the leader waits for a reply |
//! | batch of entries; chunk of a snapshot | 32,000 bytes; 64,000 bytes | | the rest goes into the next message |
//! | log lines that wait for stderr | 4,096 | | further lines are dropped |
//! | free disk space while a snapshot of 2 MiB or more is written | 16 MiB | | that snapshot is given up |
//! | any duration in a flag, a scenario or a fault | 24 h | | refused |
//! | time to stop after SIGTERM | 3 s | | the process exits |
//!
//! # What is missing
//!
//! - **Encryption.** The cluster's key prevents forged and replayed datagrams, but anyone on the network between the
//!   servers can read them.
//! - **Authentication of clients.** By default, a server listens for clients on loopback only; see [`http::guard`].
//! - **Binary data over HTTP.** Keys and values are text there, and bytes everywhere else.
//! - **Repair of a lost disk.** A server that has lost data exits ([`amnesia`](raftlab_replica::storage::amnesia)), and must be
//!   replaced under a new name.

pub mod http;
pub mod process;
pub mod program;
