//! Command line arguments of `raftlab client`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, Parser, Subcommand, ValueEnum};
use raftlab_api::Consistency;
use raftlab_api::peers::{HostPort, PeersError, server_name};
use raftlab_common::duration;

/// Read, write and administer a raftlab cluster
#[derive(Debug, Parser)]
#[command(name = "raftlab client", version, after_help = EXITS, max_term_width = 120)]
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
    /// Client addresses of the servers. One is enough to find the leader [default: the running cluster, else 127.0.0.1:9001]
    #[arg(
        long,
        global = true,
        env = "RAFTLAB_ENDPOINTS",
        value_name = "HOST:PORT,…"
    )]
    pub endpoints: Option<String>,
    /// For `endpoint`: use all members of the cluster, not only those in --endpoints
    #[arg(long, global = true)]
    pub cluster: bool,
    /// For writes: do not open a client session, which lets servers detect duplicates. A write is then not retried if it may have
    /// taken effect
    #[arg(long, global = true, hide_short_help = true)]
    pub no_session: bool,
    /// Output format
    #[arg(
        short,
        long,
        global = true,
        value_enum,
        default_value_t,
        value_name = "FORMAT"
    )]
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
    /// JSON: one document, or one per line for `wal dump`
    Json,
}

/// Command of the client.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Put a value into the store
    Put {
        /// Key to write
        key: String,
        /// Value to write
        #[arg(allow_hyphen_values = true)]
        value: String,
    },
    /// Print the value of a key, or nothing if the key does not exist
    Get {
        /// Key to read
        key: String,
        /// How recent the value must be. `linearizable` always returns the latest value. So does `lease`, as long as
        /// clock drift stays within its bound. `stale` may return an old value, from any server
        #[arg(long, default_value = "linearizable", value_name = "HOW")]
        consistency: Consistency,
    },
    /// Compare and swap: write or delete a key if it has the expected value
    #[command(group = ArgGroup::new("before").required(true), group = ArgGroup::new("after").required(true))]
    // The generated line would put the key last.
    #[command(
        override_usage = "raftlab client cas [OPTIONS] <KEY> <VALUE|--delete> <--expected <VALUE>|--absent>"
    )]
    Cas {
        /// Key to compare and write
        key: String,
        /// New value
        #[arg(group = "after", allow_hyphen_values = true)]
        value: Option<String>,
        /// Expected value: write only if the key has this value
        #[arg(
            long,
            group = "before",
            value_name = "VALUE",
            allow_hyphen_values = true
        )]
        expected: Option<String>,
        /// Write only if the key does not exist
        #[arg(long, group = "before")]
        absent: bool,
        /// Delete the key instead of writing a new value
        #[arg(long, group = "after")]
        delete: bool,
    },
    /// Delete a key
    Del {
        /// Key to delete
        key: String,
    },
    /// Check individual servers
    #[command(subcommand)]
    Endpoint(EndpointCommand),
    /// List or change the members of the cluster
    #[command(subcommand)]
    Member(MemberCommand),
    /// Transfer leadership to another server. This replaces any transfer that is in progress
    MoveLeader {
        /// Name of the new leader, such as n2; the name of the current leader cancels a transfer
        #[arg(value_parser = name)]
        to: String,
    },
    /// Inspect the write-ahead log of a stopped server, without changing it
    #[command(subcommand)]
    Wal(WalCommand),
}

impl Command {
    /// Returns whether the command talks to running servers. The others work on files alone.
    pub(crate) fn needs_servers(&self) -> bool {
        !matches!(self, Command::Wal(_))
    }
}

/// Command of `endpoint`.
#[derive(Debug, Subcommand)]
pub enum EndpointCommand {
    /// Print the role, term, log position and disk latency (of the last 1,024 writes) of each server
    Status,
    /// Check whether each server can serve clients, and how fast it responds
    Health,
}

/// Command of `member`.
#[derive(Debug, Subcommand)]
pub enum MemberCommand {
    /// List all members
    List,
    /// Add a server as a learner, and promote it to a voter when it has caught up
    Add(AddArgs),
    /// Promote a learner to a voter
    Promote {
        /// Name of the server, such as n4
        #[arg(value_parser = name)]
        server: String,
    },
    /// Demote a voter to a learner
    Demote {
        /// Name of the server, such as n4
        #[arg(value_parser = name)]
        server: String,
    },
    /// Remove a server from the cluster
    Remove {
        /// Name of the server, such as n4
        #[arg(value_parser = name)]
        server: String,
    },
}

/// Arguments of `member add`.
#[derive(Debug, Args)]
pub struct AddArgs {
    /// Name of the new server, such as n4
    #[arg(value_parser = name)]
    pub server: String,
    /// Address at which other servers reach the new server (its --advertise-peer or --listen-peer)
    #[arg(long, value_name = "HOST:PORT")]
    pub peer: HostPort,
    /// Address at which clients reach the new server (its --advertise-http or --listen-http)
    #[arg(long, value_name = "HOST:PORT")]
    pub http: Option<HostPort>,
    /// Keep the server a learner, which does not vote
    #[arg(long)]
    pub learner: bool,
    /// Maximum time for the server to catch up
    #[arg(long, default_value = "60s", value_parser = duration, value_name = "TIME")]
    pub wait: Duration,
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

/// Checks the name of a server.
fn name(text: &str) -> Result<String, PeersError> {
    server_name(text).map(|server| server.to_string())
}
