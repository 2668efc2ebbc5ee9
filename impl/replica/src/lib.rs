//! One Raft server, without threads or sockets.
//!
//! The crate [`raftlab_core`] is the Raft algorithm as a pure function. This crate adds everything else that one server
//! needs: a write-ahead log, a key-value store as the state machine, snapshot files, and the message format. It starts no
//! thread and opens no socket. A **host** does that and drives the server: the real process in `raftlab-server`, or the
//! simulator in virtual time.
//!
//! # Where to start
//!
//! [`Replica`](replica::Replica) is the whole server. The host passes it messages, client requests and due timers, and carries
//! out the [`Output`](replica::Output): messages to send, replies to clients, batches for the log, and jobs on
//! snapshot files.
//!
//! ```text
//!   messages, requests ──►  Replica       ──► messages, replies
//!                           the core's    batches ──►  Wal        ──►  Disk
//!                           Driver, and   jobs    ──►  Snapshots  ──►  Disk
//!                           the Store
//! ```
//!
//! | module | contents |
//! |---|---|
//! | [`replica`] | the server: driver, state machine, and waiting clients |
//! | [`store`] | the state machine: keys, values, client sessions, and their quota |
//! | [`storage`] | write-ahead log, snapshot files, and the disk below them |
//! | [`network`] | datagrams, and the exchange with peers |
//! | [`telemetry`] | status, metrics, and the journal |
//! | [`faults`] | fault injection |
//! | [`audit`] | comparisons of derived state with its definition, for the simulator |
//!
//! # Invariants
//!
//! - The crate does not depend on the model checker or the simulator, and it cannot disable a rule of the core.
//! - The real process and the simulator run the same [`Replica`](replica::Replica), [`Wal`](storage::wal::Wal) and
//!   [`Endpoint`](network::endpoint::Endpoint). Only threads, disk, clock and sockets differ.
//! - Invalid input from a disk or the network is rejected with a reason. It never causes a panic.
//!
//! Threads, UDP and HTTP are in `raftlab-server`. Its documentation also lists the
//! [limits](../raftlab_server/index.html#limits) of a server. The client is in `raftlab-client`, and what both share in [`raftlab_api`].

pub mod audit;
pub mod faults;
pub mod network;
pub mod replica;
pub mod storage;
pub mod store;
pub mod telemetry;
