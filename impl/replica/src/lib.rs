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
//!   messages, requests ──►  replica::Replica  ──► messages, replies
//!                           the core's      batches ──►  wal::Wal              ──►  disk::Disk
//!                           Driver, and     jobs    ──►  snapshots::Snapshots  ──►  disk::Disk
//!                           kv::Store
//! ```
//!
//! | module | contents |
//! |---|---|
//! | [`replica`] | the server: driver, state machine, waiting clients |
//! | [`wal`] | write-ahead log: segments, checkpoints, recovery |
//! | [`snapshots`] | snapshot files: taken, sent, received and loaded as streams |
//! | [`disk`] | the file system as the log needs it: a real directory, or a disk in memory that can crash |
//! | [`amnesia`] | detection of a server that has lost synced writes |
//! | [`kv`] | state machine: keys, values, client sessions |
//! | [`endpoint`] | the exchange with peers: admission, greetings, addresses, lost and overtaken datagrams |
//! | [`wire`] | format of the datagrams |
//! | [`peers`] | names and addresses of the servers |
//! | [`protocol`] | flags that set how the protocol works |
//! | [`quota`] | the bound on what clients can put on the disk |
//! | [`clock`] | a clock that faults can distort |
//! | [`journal`] | recording of every input of the core, for replay |
//! | [`status`], [`role`] | state of a server, and why it took its role |
//! | [`readiness`] | which leader a server names, and whether it is ready for clients |
//! | [`event`] | events of a server, as values |
//! | [`traffic`], [`syncs`] | counters for network and disk |
//! | [`metrics`] | all of these as one JSON document, and as a Prometheus page |
//! | [`api`] | request and response bodies of the HTTP API |
//! | [`audit`] | comparisons of derived state with its definition, for the simulator |
//! | [`chaos`], [`queue`] | fault injection, and events that are due later |
//!
//! # Invariants
//!
//! - The crate does not depend on the model checker or the simulator, and it cannot disable a rule of the core.
//! - The real process and the simulator run the same [`Replica`](replica::Replica), [`Wal`](wal::Wal) and
//!   [`Endpoint`](endpoint::Endpoint). Only threads, disk, clock and sockets differ.
//! - Invalid input from a disk or the network is rejected with a reason. It never causes a panic.
//!
//! Threads, UDP and HTTP are in `raftlab-server`. Its documentation also lists the
//! [limits](../raftlab_server/index.html#limits) of a server. The client is in `raftlab-client`.

pub mod amnesia;
pub mod api;
pub mod audit;
pub mod chaos;
pub mod clock;
pub mod disk;
pub mod endpoint;
pub mod event;
pub mod journal;
pub mod kv;
mod lag;
pub mod metrics;
pub mod peers;
pub mod protocol;
pub mod queue;
pub mod quota;
pub mod readiness;
pub mod replica;
pub mod role;
pub mod snapshots;
pub mod status;
pub mod syncs;
pub mod traffic;
pub mod wal;
pub mod wire;
