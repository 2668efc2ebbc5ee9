//! Command line arguments of `ctl`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};
use raftlab_core::NodeId;
use raftlab_node::api::Consistency;
use raftlab_node::peers::server_name;
use raftlab_units::duration;

/// Read, write and administer a raftlab cluster
#[derive(Debug, Parser)]
#[command(name = "ctl", version, after_help = EXITS, max_term_width = 120)]
pub struct Cli {
    /// Command to run.
    #[command(subcommand)]
    pub(super) command: Command,
    /// Flags of every command.
    #[command(flatten)]
    pub(super) common: Common,
}

const EXITS: &str = "Exit codes: 0 success · 2 invalid flags · 65 invalid data or damaged log · 69 no leader, or a \
                     server cannot be reached · 74 I/O error · 75 temporary failure, or unknown outcome: the message \
                     says which";

/// Flags of every command.
#[derive(Debug, Args)]
pub struct Common {
    /// Client addresses of servers; one is enough to find the leader
    #[arg(
        long,
        global = true,
        env = "RAFTLAB_ENDPOINTS",
        default_value = "127.0.0.1:9001",
        value_name = "HOST:PORT,…"
    )]
    pub endpoints: String,
    /// Output format
    #[arg(short, long, global = true, value_enum, default_value_t, value_name = "HOW")]
    pub write_out: WriteOut,
    /// Time after which a request fails, including retries
    #[arg(long, global = true, default_value = "5s", value_parser = duration, value_name = "TIME")]
    pub timeout: Duration,
    /// Print only errors on stderr
    #[arg(short, long, global = true)]
    pub quiet: bool,
}

/// Output format of results on stdout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum WriteOut {
    /// One line per result, with tabs between the fields
    Simple,
    /// Tables for people
    #[default]
    Table,
    /// JSON: one document, or one per line for `wal dump` and `watch`
    Json,
}

/// Command of `ctl`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Put a value into the store
    Put(PutArgs),
    /// Get a value; prints nothing on stdout if the key does not exist
    Get(GetArgs),
    /// Compare and swap: write or delete a key if it has the expected value
    Cas(CasArgs),
    /// Delete a key
    Del(DelArgs),
    /// Check individual servers
    #[command(subcommand)]
    Endpoint(EndpointCommand),
    /// List or change the members of the cluster
    #[command(subcommand)]
    Member(MemberCommand),
    /// Transfer leadership to another server
    MoveLeader {
        /// Name of the new leader, such as n2
        #[arg(value_parser = server_name)]
        to: NodeId,
    },
    /// Save a snapshot of the store
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Inspect the write-ahead log of a stopped server, without changing it
    #[command(subcommand)]
    Wal(WalCommand),
    /// Print the events of servers as they happen
    Watch(WatchArgs),
    /// Inject a fault into servers that were started with --chaos, or heal all faults
    Fault(FaultArgs),
    /// Print a completion script for a shell
    Completions {
        /// Shell that will use the script
        shell: clap_complete::Shell,
    },
    /// Print the manual page
    Man,
}

/// Whether to send commands in a session, which makes retries safe.
#[derive(Debug, Args)]
pub struct SessionArgs {
    /// Send the command without a session: it is not retried if it may have taken effect
    #[arg(long)]
    pub no_session: bool,
}

/// Arguments of `put`.
#[derive(Debug, Args)]
pub struct PutArgs {
    /// Key to write
    pub key: String,
    /// Value to write
    #[arg(allow_hyphen_values = true)]
    pub value: String,
    /// Choice whether to send commands in a session, which makes retries safe.
    #[command(flatten)]
    pub session: SessionArgs,
}

/// Arguments of `get`.
#[derive(Debug, Args)]
pub struct GetArgs {
    /// Key to read
    pub key: String,
    /// Consistency of the read
    #[arg(long, value_enum, default_value_t, value_name = "HOW")]
    pub consistency: ConsistencyArg,
}

/// Arguments of `cas`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("before").required(true))]
#[command(group = clap::ArgGroup::new("after").required(true))]
pub struct CasArgs {
    /// Key to compare and write
    pub key: String,
    /// New value
    #[arg(group = "after", allow_hyphen_values = true)]
    pub value: Option<String>,
    /// Expected value: write only if the key has this value
    #[arg(long, group = "before", value_name = "VALUE", allow_hyphen_values = true)]
    pub expected: Option<String>,
    /// Write only if the key does not exist
    #[arg(long, group = "before")]
    pub absent: bool,
    /// Delete the key instead of writing a new value
    #[arg(long, group = "after")]
    pub delete: bool,
    /// Choice whether to send commands in a session, which makes retries safe.
    #[command(flatten)]
    pub session: SessionArgs,
}

/// Arguments of `del`.
#[derive(Debug, Args)]
pub struct DelArgs {
    /// Key to delete
    pub key: String,
    /// Choice whether to send commands in a session, which makes retries safe.
    #[command(flatten)]
    pub session: SessionArgs,
}

/// Consistency of a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum ConsistencyArg {
    /// Always the latest value
    #[default]
    Linearizable,
    /// The latest value, read under a leader lease; relies on bounded clock drift
    Lease,
    /// Possibly an old value, read from whichever server responds
    Stale,
}

/// Choice of the servers: the endpoints, or all members of the cluster.
#[derive(Debug, Args)]
pub struct ClusterArgs {
    /// Use all members of the cluster, not only the endpoints
    #[arg(long)]
    pub cluster: bool,
}

/// Command of `endpoint`.
#[derive(Debug, Subcommand)]
pub enum EndpointCommand {
    /// Print role, term, log position and disk latency of each server
    Status(ClusterArgs),
    /// Check whether each server can serve clients, and how fast it responds
    Health(ClusterArgs),
}

/// Command of `member`.
#[derive(Debug, Subcommand)]
pub enum MemberCommand {
    /// List all members
    List,
    /// Add a server as a learner, and promote it to a voter when it has caught up
    Add(AddArgs),
    /// Promote a learner to a voter
    Promote(NamedArgs),
    /// Demote a voter to a learner
    Demote(NamedArgs),
    /// Remove a server from the cluster
    Remove(NamedArgs),
}

/// Arguments of `member add`.
#[derive(Debug, Args)]
pub struct AddArgs {
    /// Name of the new server, such as n4
    #[arg(value_parser = server_name)]
    pub server: NodeId,
    /// Address at which the new server listens for other servers (its --listen-peer)
    #[arg(long, value_name = "ADDRESS")]
    pub peer: SocketAddr,
    /// Address at which the new server listens for clients (its --listen-http)
    #[arg(long, value_name = "ADDRESS")]
    pub http: Option<SocketAddr>,
    /// Keep the server a learner, which does not vote
    #[arg(long)]
    pub learner: bool,
    /// Maximum time for the server to catch up
    #[arg(long, default_value = "60s", value_parser = duration, value_name = "TIME")]
    pub wait: Duration,
}

/// Name of one member.
#[derive(Debug, Args)]
pub struct NamedArgs {
    /// Name of the server, such as n4
    #[arg(value_parser = server_name)]
    pub server: NodeId,
}

/// Command of `snapshot`.
#[derive(Debug, Subcommand)]
pub enum SnapshotCommand {
    /// Save a snapshot of the leader's store to a file
    Save {
        /// File to write; an existing file is replaced once the snapshot is complete
        file: PathBuf,
    },
}

/// Command of `wal`.
#[derive(Debug, Subcommand)]
pub enum WalCommand {
    /// Print the records of the log, one per line
    Dump {
        /// Data directory of the server, or directory of its log
        dir: PathBuf,
    },
    /// Check the log, and print what the server would recover
    Verify {
        /// Data directory of the server, or directory of its log
        dir: PathBuf,
    },
}

/// Arguments of `watch`.
#[derive(Debug, Args)]
pub struct WatchArgs {
    /// Choice of the servers: the endpoints, or all members of the cluster.
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// Exit after this number of events
    #[arg(long, value_name = "N")]
    pub count: Option<u64>,
}

/// Arguments of `fault`.
#[derive(Debug, Args)]
pub struct FaultArgs {
    /// Fault as JSON: `{"fault":"pause","ms":100}`, `{"fault":"link","peer":"n2","cut":true}`, `{"fault":"heal"}`
    pub fault: String,
    /// File with the cluster's key, if the servers use --cluster-key-file
    #[arg(long, value_name = "FILE")]
    pub cluster_key_file: Option<PathBuf>,
}

impl From<ConsistencyArg> for Consistency {
    fn from(arg: ConsistencyArg) -> Consistency {
        match arg {
            ConsistencyArg::Linearizable => Consistency::Linearizable,
            ConsistencyArg::Lease => Consistency::Lease,
            ConsistencyArg::Stale => Consistency::Stale,
        }
    }
}
