//! Command line flags of the program `node`. A flag that means the same as in etcd has etcd's name.

use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher, Hasher};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use clap::{Args, Parser, ValueEnum};
use raftlab_core::{Config, Features, Lease, NodeId, ReadMode, Span, Voters};
use raftlab_node::node::Settings;
use raftlab_node::peers::{Address, Peers, server_name};
use raftlab_node::replica::DiskIo;
use raftlab_node::timers::Timing;
use raftlab_node::wire::{Key, Limits};
use raftlab_units::{duration, micros};
use tracing_subscriber::filter::Targets;

use super::Failure;
use crate::http::CONNECTIONS_MAX;
use crate::http::guard::Access;
use crate::process::Options;

/// Maximum number of log entries in one message. Large entries reach the size limit of a datagram earlier.
pub const MAX_ENTRIES: usize = 1024;

/// Maximum number of HTTP threads by default. `--http-threads` can set a higher one.
const HTTP_THREADS_MAX: usize = 4;

/// Run one server of a raftlab cluster
#[derive(Clone, Debug, Parser)]
#[expect(clippy::struct_excessive_bools, reason = "each flag is independent of the others")]
#[command(name = "node", version, max_term_width = 120, override_usage = USAGE, after_help = EXITS)]
#[command(args_override_self = true)]
pub struct Flags {
    /// Name of this server: n1, n2, … A server that lost its disk must come back under a new name
    #[arg(long, value_name = "NAME", value_parser = server_name)]
    pub name: NodeId,
    /// Data directory
    #[arg(long, value_name = "DIR")]
    pub data_dir: PathBuf,
    /// Directory of the write-ahead log [default: `log` in the data directory]
    #[arg(long, value_name = "DIR")]
    pub wal_dir: Option<PathBuf>,
    /// Address to listen on for other servers, over UDP
    #[arg(long, value_name = "ADDRESS")]
    pub listen_peer: SocketAddr,
    /// Address to listen on for clients, over HTTP; must be loopback unless --reverse-proxy or --insecure is given
    #[arg(long, value_name = "ADDRESS")]
    pub listen_http: SocketAddr,
    /// Client address to advertise to the cluster, such as that of a reverse proxy [default: --listen-http]
    #[arg(long, value_name = "ADDRESS")]
    pub advertise_http: Option<SocketAddr>,
    /// Address of a reverse proxy that authenticates clients; connections from other addresses are refused
    #[arg(long, value_name = "IP")]
    pub reverse_proxy: Option<IpAddr>,
    /// Let every machine that reaches --listen-http read and write, without authentication
    #[arg(long)]
    pub insecure: bool,
    /// Host names accepted in HTTP requests, besides localhost and IP addresses
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    pub host_whitelist: Vec<String>,
    /// Initial members of the cluster with their peer addresses; when joining a cluster, some of its current members
    #[arg(long, value_name = "n1=ADDRESS,…")]
    pub initial_cluster: Peers,
    /// Bootstrap a new cluster, or join an existing one
    #[arg(long, value_enum, default_value_t, value_name = "STATE")]
    pub initial_cluster_state: ClusterState,
    /// Name of the cluster; servers with different tokens ignore each other
    #[arg(long, default_value = "raftlab", value_name = "TEXT")]
    pub initial_cluster_token: String,
    /// File with the cluster's secret key, the same on all servers [default: ~/.local/state/raftlab/CLUSTER.key].
    /// Created if it is missing and --listen-peer is loopback
    #[arg(long, value_name = "FILE")]
    pub cluster_key_file: Option<PathBuf>,
    /// Settings of the protocol.
    #[command(flatten)]
    pub raft: RaftFlags,
    /// Whether writes to the write-ahead log are synced to disk
    #[arg(long, value_enum, default_value_t, value_name = "WHEN")]
    pub fsync: Fsync,
    /// Record every input of the Raft core in this directory, for `lab report`
    #[arg(long, value_name = "DIR")]
    pub record: Option<PathBuf>,
    /// Format of log messages on stderr
    #[arg(long, value_enum, default_value_t, value_name = "FORMAT")]
    pub log_format: LogFormat,
    /// Log messages to print, such as `info` or `warn,raftlab_server=debug`; the variable `RUST_LOG` overrides this
    #[arg(long, default_value = "info", value_name = "FILTER")]
    pub log_level: Targets,
    /// Number of HTTP threads [default: half of the processors, at most 4]
    #[arg(long, default_value_t = http_threads(), hide_default_value = true, value_name = "N", value_parser = threads)]
    pub http_threads: usize,
    /// Maximum number of client connections; reduced if the limit on open files does not allow that many
    #[arg(long, default_value_t = CONNECTIONS_MAX, value_name = "N", value_parser = connections)]
    pub max_connections: usize,
    /// Enable fault injection in links, disk and clock; only with loopback addresses
    #[arg(long)]
    pub chaos: bool,
    /// Stop when stdin closes: for a supervisor that holds the other end of the pipe
    #[arg(long, hide = true)]
    pub until_stdin_closes: bool,
    /// Start even if --initial-cluster differs from the first start. Unsafe: two leaders may be elected in one term
    #[arg(long)]
    pub unsafe_initial_cluster: bool,
    /// Accept other servers even if they have lost data. For one start of all servers, after a majority was restored
    /// from backups. Unsafe: acknowledged writes may be lost
    #[arg(long)]
    pub unsafe_forget_peers: bool,
}

/// Flags that set how the protocol works. Simulated servers have them, too.
#[derive(Clone, Debug, Args)]
pub struct RaftFlags {
    /// Time between heartbeats of the leader
    #[arg(long, default_value = "100ms", value_parser = duration, value_name = "TIME")]
    pub heartbeat_interval: Duration,
    /// Time without a leader after which a server starts an election; randomized between one and two times this value
    #[arg(long, default_value = "1s", value_parser = duration, value_name = "TIME")]
    pub election_timeout: Duration,
    /// Before an election, ask whether a majority would vote for this server (dissertation 9.6)
    #[arg(long, default_value_t = true, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub pre_vote: bool,
    /// Step down as leader if a majority does not respond (dissertation 6.2)
    #[arg(long, default_value_t = true, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub check_quorum: bool,
    /// Method by which a leader makes reads linearizable (dissertation 6.4)
    #[arg(long, value_enum, default_value_t, value_name = "MODE")]
    pub read_mode: Reads,
    /// Maximum clock drift between servers, as a share of the elapsed time; for --read-mode lease
    #[arg(long, default_value = "10%", value_parser = percent, value_name = "PERCENT")]
    pub max_clock_drift: f64,
    /// Number of log entries that trigger a snapshot and log compaction; 0 for never
    #[arg(long, default_value_t = 10_000, value_name = "N")]
    pub snapshot_count: u64,
    /// Order in which a leader writes entries to its own disk and sends them
    #[arg(long, value_enum, default_value_t, value_name = "HOW")]
    pub disk_io: Io,
}

/// Required flags. The usage line that is generated from them does not fit into 80 columns.
const USAGE: &str = "node [OPTIONS] --name <NAME> --data-dir <DIR> --listen-peer <ADDRESS>\n            \
                     --listen-http <ADDRESS> --initial-cluster <n1=ADDRESS,…>";

const EXITS: &str = "Exit codes: 0 stopped by Ctrl-C or SIGTERM · 2 invalid flags · 65 damaged log, lost data or wrong key file \
                     · 70 bug in this program · 74 I/O error, or the server did not stop in time";

/// State of the cluster when this server first starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum ClusterState {
    /// Bootstrap a new cluster from the servers in --initial-cluster.
    #[default]
    New,
    /// Join an existing cluster. `ctl member add` adds this server, before or after it starts.
    Existing,
}

/// Method by which a leader makes reads linearizable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Reads {
    /// Confirm leadership with a round of heartbeats (`ReadIndex`).
    #[default]
    Index,
    /// Hold a leader lease: no messages, but relies on --max-clock-drift.
    Lease,
    /// Append an entry to the log for each read.
    Log,
}

/// Sync policy for the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Fsync {
    /// Sync a write before anything depends on it.
    #[default]
    Always,
    /// Never sync: if the machine crashes, acknowledged writes are lost.
    UnsafeNone,
}

/// Order of disk writes and messages on a leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Io {
    /// Send entries to followers while the leader's disk writes them (dissertation 10.2.1).
    #[default]
    Parallel,
    /// Write entries to the leader's disk first, then send them.
    Inline,
}

/// Format of log messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Text for people.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

impl Flags {
    /// Returns the options of the process.
    ///
    /// # Errors
    ///
    /// Returns an error if flags are invalid or contradict each other.
    pub fn options(&self) -> Result<Options, Failure> {
        let usage = |error: &dyn std::fmt::Display| Failure::Usage(error.to_string());
        // Take the seed for election timeouts from the operating system, so that it differs at each start.
        let settings = self.raft.settings(RandomState::new().build_hasher().finish())?;
        let limits = Limits::default();
        let config = self.initial_config()?.with(self.raft.features(settings.timing));
        let config = config.with_max_chunk(limits.chunk_bytes_max()).map_err(|error| usage(&error))?;
        let cluster = cluster_id(&self.initial_cluster_token);
        let key_file = self.cluster_key_file.clone().or_else(|| Key::default_file(cluster));
        let no_home = || {
            Failure::Usage(
                "there is no home directory for the cluster's key file: set --cluster-key-file".into(),
            )
        };
        Ok(Options {
            cluster,
            config,
            peers: self.initial_cluster.clone(),
            address: Address { peer: self.listen_peer, http: self.advertised_http() },
            data_dir: self.data_dir.clone(),
            wal_dir: self.wal_dir.clone(),
            key_file: key_file.ok_or_else(no_home)?,
            limits,
            settings,
            is_synced: self.fsync == Fsync::Always,
            chaos: self.chaos,
            record: self.record.clone(),
            allow_other_members: self.unsafe_initial_cluster,
            forget_peers: self.unsafe_forget_peers,
        })
    }

    /// Returns the rules for the client port.
    ///
    /// # Errors
    ///
    /// Returns an error if other machines could connect without authentication, unless the flags allow that.
    pub fn access(&self) -> Result<Access, Failure> {
        let is_allowed = self.insecure || self.reverse_proxy.is_some() || self.listen_http.ip().is_loopback();
        if !is_allowed {
            return Err(Failure::Usage(format!(
                "--listen-http {}: every machine that reaches this address could read and write, because requests \
                 are not authenticated. Listen on 127.0.0.1 behind a reverse proxy on this machine, allow a proxy on \
                 another machine with --reverse-proxy, or accept the risk with --insecure",
                self.listen_http
            )));
        }
        Ok(Access { hosts: self.host_whitelist.clone(), reverse_proxy: self.reverse_proxy })
    }

    /// Returns the client address that other servers hand out, if there is one. A loopback address is useful only if
    /// all servers run on this machine.
    fn advertised_http(&self) -> Option<SocketAddr> {
        let is_reachable = !self.listen_http.ip().is_loopback() || self.listen_peer.ip().is_loopback();
        self.advertise_http.or(is_reachable.then_some(self.listen_http))
    }

    fn initial_config(&self) -> Result<Config, Failure> {
        let (name, cluster) = (self.name, &self.initial_cluster);
        let config = match self.initial_cluster_state {
            ClusterState::Existing => Config::joining(name, MAX_ENTRIES),
            ClusterState::New => {
                let own = cluster.get(name).ok_or_else(|| {
                    Failure::Usage(format!(
                        "--name {name} is not in --initial-cluster {cluster}: add {name}={}, or set \
                         --initial-cluster-state existing to join an existing cluster",
                        self.listen_peer
                    ))
                })?;
                if own.peer != self.listen_peer {
                    return Err(Failure::Usage(format!(
                        "--initial-cluster has {name}={}, but --listen-peer is {}: use the same address for both",
                        own.peer, self.listen_peer
                    )));
                }
                Config::new(name, Voters::new(cluster.names()), MAX_ENTRIES)
            }
        };
        config.map_err(|error| Failure::Usage(error.to_string()))
    }
}

impl RaftFlags {
    /// Returns the settings of a node, with `seed` for its election timeouts.
    ///
    /// # Errors
    ///
    /// Returns an error if the timeouts contradict each other.
    pub fn settings(&self, seed: u64) -> Result<Settings, Failure> {
        let timing = Timing::new(span(self.heartbeat_interval), span(self.election_timeout));
        let timing = timing.map_err(|error| Failure::Usage(error.to_string()))?;
        let disk_io = match self.disk_io {
            Io::Parallel => DiskIo::Parallel,
            Io::Inline => DiskIo::Inline,
        };
        Ok(Settings { timing, seed, disk_io, snapshot_entries: self.snapshot_count })
    }

    /// Returns the optional features of the core.
    pub fn features(&self, timing: Timing) -> Features {
        let promise = timing.election();
        let reads = match self.read_mode {
            Reads::Index => ReadMode::Index,
            Reads::Log => ReadMode::Log,
            Reads::Lease => {
                // `drift` is how far two servers' clocks can move apart during one `promise`.
                #[expect(
                    clippy::cast_precision_loss,
                    clippy::cast_possible_truncation,
                    clippy::cast_sign_loss,
                    reason = "a share of a timeout, rounded up"
                )]
                let drift = Span((promise.0 as f64 * self.max_clock_drift).ceil() as u64);
                ReadMode::Lease(Lease { promise, drift })
            }
        };
        Features { pre_vote: self.pre_vote, check_quorum: self.check_quorum, reads, ..Features::default() }
    }
}

/// Returns the ID of the cluster with this token.
pub fn cluster_id(token: &str) -> u128 {
    let hash = *blake3::hash(token.as_bytes()).as_bytes();
    u128::from_le_bytes(std::array::from_fn(|at| hash[at]))
}

fn span(time: Duration) -> Span {
    Span(micros(time))
}

/// Parses `10%` as 0.1.
fn percent(text: &str) -> Result<f64, String> {
    let number = text.strip_suffix('%').ok_or("write the drift as a percentage: 10%")?;
    let number: f64 =
        number.trim().parse().map_err(|_| "write the drift as a percentage: 10%".to_string())?;
    if !(0.0..=100.0).contains(&number) {
        return Err(format!("{number}% is out of range: the drift must be 0% to 100%"));
    }
    Ok(number / 100.0)
}

/// Returns the default number of HTTP threads. More would only compete with the core thread for processors.
fn http_threads() -> usize {
    thread::available_parallelism().map_or(1, usize::from).div_ceil(2).clamp(1, HTTP_THREADS_MAX)
}

fn threads(text: &str) -> Result<usize, String> {
    text.parse().ok().filter(|threads| (1..=64).contains(threads)).ok_or_else(|| "it must be 1 to 64".into())
}

fn connections(text: &str) -> Result<usize, String> {
    text.parse().ok().filter(|most| *most > 0).ok_or_else(|| "it must be 1 or more".into())
}
