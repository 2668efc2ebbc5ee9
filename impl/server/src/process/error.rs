//! Errors of a process: at its start, at its end, and in response to requests.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use raftlab_api::peers::PeersError;
use raftlab_common::{DURATION_MAX, Failure};
use raftlab_core::ServerId;
use raftlab_replica::network::endpoint::OtherCluster;
use raftlab_replica::network::wire::KeyError;
use raftlab_replica::storage::amnesia::{Amnesia, GuardError};
use raftlab_replica::storage::snapshots::JobError;
use raftlab_replica::storage::wal::{OpenError, WriteError};
use raftlab_replica::store::RestoreError;

/// Advice for a server whose data is gone for good.
const REPLACE: &str = "remove this server from the cluster, and add an empty one under a new name";

/// Reason why a server did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The cluster's key cannot be read.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// Fault injection is enabled, but other machines can reach this address of the server.
    #[error(
        "--chaos needs loopback addresses, but {0} is not one: listen on 127.0.0.1, or remove --chaos"
    )]
    ChaosExposed(SocketAddr),
    /// The port is taken, or the address does not belong to this machine.
    #[error("cannot listen on {address}: {error}. Use a free port, on an address of this machine")]
    Listen {
        /// Requested address.
        address: SocketAddr,
        /// Error of the operating system.
        error: io::Error,
    },
    /// A directory or file is in use, or cannot be read or written.
    #[error("cannot use {}: {error}", path.display())]
    Directory {
        /// Path of the directory or file.
        path: PathBuf,
        /// Error of the operating system.
        error: io::Error,
    },
    /// The disk is too small for the quota. The text says what to do.
    #[error("{0}")]
    NoRoom(String),
    /// The data directory of a new server has a file that the server would replace.
    #[error("{} was not written by a server, which needs a file of that name: move it, or choose another --data-dir", .0.display())]
    ForeignFile(PathBuf),
    /// `--initial-cluster` differs from the first start.
    #[error(
        "--initial-cluster lists the members {now}, but at the first start it listed {first}: change it back. To \
         change the members, use `raftlab client member add` and `raftlab client member remove`. If servers start with different members, \
         two majorities might not overlap"
    )]
    OtherMembers {
        /// Initial members at the first start.
        first: String,
        /// Initial members at this start.
        now: String,
    },
    /// The log of a server that has run before is gone.
    #[error(
        "the log directory {} is empty, but {} shows that {server} has run before. With a new log, it would forget \
         its votes and the entries that it acknowledged. Mount the disk of the log, or name its directory with \
         --wal-dir, or else {REPLACE}",
        log_dir.display(), data_dir.display()
    )]
    LogGone {
        /// Name of the server.
        server: ServerId,
        /// Directory in which the log was.
        log_dir: PathBuf,
        /// Data directory of the server.
        data_dir: PathBuf,
    },
    /// The data directory has a log, but `--wal-dir` names a directory without one.
    #[error(
        "--wal-dir is {}, but this server has a log in {}, which it would ignore. Remove --wal-dir, or move that log \
         there",
        given.display(), found.display()
    )]
    OtherLogDir {
        /// Directory that contains the log.
        found: PathBuf,
        /// Directory that the flag names.
        given: PathBuf,
    },
    /// A peer has proved at an earlier start that the log lacks writes that were synced.
    #[error("{}", explain_loss(.0))]
    Amnesia(Amnesia),
    /// The log cannot be read.
    #[error(transparent)]
    Log(#[from] OpenError),
    /// The snapshot in the log is invalid.
    #[error("{}", explain_snapshot(.0))]
    Snapshot(#[from] RestoreError),
}

/// Explains what it means that a server has lost data.
fn explain_loss(proof: &Amnesia) -> String {
    format!(
        "{proof}. Either its directory was empty or an old copy, or a second {server} has run from a copy of it. It may \
         lack votes or entries, so it will never start from this directory again. Unless {server} runs elsewhere, or its \
         disk is only not mounted, {REPLACE}",
        server = proof.server
    )
}

/// Explains why a snapshot cannot be loaded. A damaged one is lost data.
fn explain_snapshot(error: &RestoreError) -> String {
    match error {
        RestoreError::Malformed => format!("{error}: {REPLACE}"),
        RestoreError::Format(_) | RestoreError::Io(_) => error.to_string(),
    }
}

impl From<GuardError> for StartError {
    fn from(error: GuardError) -> StartError {
        match error {
            GuardError::Disk(error) => StartError::Log(error.into()),
            GuardError::Refused(proof) => StartError::Amnesia(proof),
        }
    }
}

impl StartError {
    /// Returns a function that adds a path to an I/O error.
    pub(super) fn at(path: &Path) -> impl Fn(io::Error) -> StartError + Copy {
        move |error| StartError::Directory {
            path: path.to_path_buf(),
            error,
        }
    }
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Failure {
        let failure = match error {
            StartError::Log(error) => return error.into(),
            StartError::ChaosExposed(_) => Failure::usage,
            StartError::Listen { .. }
            | StartError::NoRoom(_)
            | StartError::Directory { .. }
            | StartError::Key(KeyError::Io { .. } | KeyError::Missing(_)) => Failure::io,
            _ => Failure::data,
        };
        failure(error.to_string())
    }
}

/// Reason why a running server ended.
#[derive(Debug, thiserror::Error)]
pub enum EndError {
    /// The disk is full.
    #[error(
        "the disk is full: {0}. Nothing that was acknowledged is lost. Free some space, and restart the server"
    )]
    Full(WriteError),
    /// Writing to the log failed.
    #[error(
        "the disk failed: {0}. The last write may be on disk or not. Check the disk, and restart the server: it \
         continues from what is there"
    )]
    Disk(WriteError),
    /// This file was deleted, moved or replaced while the server ran.
    #[error(
        "{} is gone or was replaced, so the server stops: a restart would not find its writes. If it was moved, move it \
         back. Otherwise do not start this server again, but see the section \"Recovery\" of impl/README.md",
        .0.display()
    )]
    Gone(PathBuf),
    /// A job on snapshot files failed.
    #[error(transparent)]
    Snapshot(#[from] JobError),
    /// A peer has proved that the log lacks writes that were synced.
    #[error("{}", explain_loss(.0))]
    Amnesia(Amnesia),
    /// The log has another founding id than the cluster that this server has joined.
    #[error("{0}: {REPLACE}")]
    OtherCluster(#[from] OtherCluster),
    /// The journal cannot be written. The server must stop, because nothing may leave that is not recorded.
    #[error("cannot write the journal: {0}. Free some space or check the disk, or remove --record")]
    Journal(io::Error),
    /// A thread panicked: a bug.
    #[error(
        "a thread of the server panicked. This is a bug: the message of the panic is on stderr"
    )]
    Panic,
}

impl From<EndError> for Failure {
    fn from(error: EndError) -> Failure {
        let failure = match error {
            EndError::Full(_)
            | EndError::Disk(_)
            | EndError::Journal(_)
            | EndError::Snapshot(JobError::Disk(_)) => Failure::io,
            EndError::Gone(_)
            | EndError::Snapshot(_)
            | EndError::Amnesia(..)
            | EndError::OtherCluster(_) => Failure::data,
            EndError::Panic => Failure::internal,
        };
        failure(error.to_string())
    }
}

impl From<WriteError> for EndError {
    fn from(error: WriteError) -> EndError {
        if error.is_full {
            EndError::Full(error)
        } else {
            EndError::Disk(error)
        }
    }
}

/// Reason why a request was rejected. A rejected request has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejected {
    /// Too many requests wait already.
    #[error("the server is overloaded: try again later")]
    Busy,
    /// The server has stopped.
    #[error("the server has stopped")]
    Stopped,
    /// The command does not fit into a datagram.
    #[error("the command is too large: key, value and overhead must fit in {bytes_max} bytes")]
    TooLarge {
        /// Maximum size of a command.
        bytes_max: usize,
    },
}

/// Reason why a fault was not injected.
#[derive(Debug, thiserror::Error)]
pub enum ChaosError {
    /// Fault injection is disabled.
    #[error("fault injection is disabled: start the server with --chaos")]
    NotOffered,
    /// The request does not carry the token for fault injection.
    #[error(
        "the request has no valid token for fault injection: use `raftlab do`, which derives it from \
         the cluster's key"
    )]
    NoToken,
    /// The name of the peer is invalid.
    #[error(transparent)]
    Name(#[from] PeersError),
    /// The peer is unknown, or it is this server.
    #[error("there is no link to {0}: name another server of the cluster")]
    NoPeer(ServerId),
    /// The election timer cannot fire, because the server is the leader.
    #[error("a leader has no election timer: choose a follower")]
    NoTimer,
    /// A step was asked of a server that is not held.
    #[error("this server is not held, and so takes its steps by itself")]
    NotHeld,
    /// No such message from the first server to the second is on its way.
    #[error(
        "no such message is on its way: hold messages back first, with `link {0} {1} delay 300ms`"
    )]
    NoMessage(ServerId, ServerId),
    /// The link's probabilities or delays are out of range.
    #[error(
        "invalid link fault: drop and duplicate must be 0 to 1, and delay_ms and jitter_ms must not be negative"
    )]
    Link,
    /// A duration is longer than [`DURATION_MAX`](raftlab_common::DURATION_MAX).
    #[error(
        "the fault has a duration of more than {0} ms ({hours} h): use a shorter one",
        DURATION_MAX.as_millis(), hours = DURATION_MAX.as_secs() / 3600
    )]
    TooLong,
    /// The clock's rate is out of range.
    #[error(
        "clock speed {0} is out of range: rate_percent must be 0 to 10000 (100 is normal speed)"
    )]
    Rate(f64),
    /// The file that stores the disk's fault for the next start cannot be written.
    #[error("cannot save the disk's fault: {0}")]
    Io(#[from] io::Error),
    /// The server has stopped.
    #[error("the server has stopped")]
    Stopped,
}
