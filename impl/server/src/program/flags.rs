//! Command line flags of the program `raftlab-server`. A flag that means the same as in etcd has etcd's name.

use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::thread;

use clap::error::ErrorKind;
use clap::{Arg, ArgMatches, Args, Command, CommandFactory, FromArgMatches, Parser, ValueEnum};
use raftlab_api::peers::{Address, HostPort, Peers, server_name};
use raftlab_api::protocol::{FLAGS, Protocol};
use raftlab_common::Failure;
use raftlab_core::{Config, Limits, ServerId, Voters};
use raftlab_replica::network::wire::{Key, cluster_id};
use raftlab_replica::store::quota::Quota;
use tracing_subscriber::filter::Targets;

use crate::http::CONNECTIONS_MAX;
use crate::http::guard::Access;
use crate::process::Options;

/// Maximum number of HTTP threads by default. `--http-threads` can set a higher one.
const HTTP_THREADS_MAX: usize = 4;

/// Run one server of a raftlab cluster
#[derive(Clone, Debug, Parser)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each flag is independent of the others"
)]
#[command(name = "raftlab-server", version, max_term_width = 120, override_usage = USAGE, after_long_help = EXITS)]
#[command(args_override_self = true)]
pub struct Flags {
    /// Name of this server: n1, n2, … A server that has lost its disk must come back under a new name
    #[arg(long, value_name = "NAME", value_parser = server_name)]
    pub name: ServerId,
    /// Directory in which this server keeps its data
    #[arg(long, value_name = "DIR")]
    pub data_dir: PathBuf,
    /// Directory of the write-ahead log [default: `log` in the data directory]
    #[arg(long, value_name = "DIR", hide_short_help = true)]
    pub wal_dir: Option<PathBuf>,
    /// UDP address on which to listen for other servers; use 0.0.0.0:PORT for all interfaces
    #[arg(long, value_name = "ADDRESS")]
    pub listen_peer: SocketAddr,
    /// Address at which other servers reach this one [default: its entry in --initial-cluster, else --listen-peer]
    #[arg(long, value_name = "HOST:PORT", value_parser = advertised, hide_short_help = true)]
    pub advertise_peer: Option<HostPort>,
    /// HTTP address on which to listen for clients. It must be a loopback address, unless --insecure is given
    #[arg(long, value_name = "ADDRESS")]
    pub listen_http: SocketAddr,
    /// Client address to advertise to the cluster, for example behind NAT [default: --listen-http, with the host of
    /// --advertise-peer in place of 0.0.0.0]
    #[arg(long, value_name = "HOST:PORT", value_parser = advertised, hide_short_help = true)]
    pub advertise_http: Option<HostPort>,
    /// Let every machine that reaches --listen-http read and write, without authentication
    #[arg(long, hide_short_help = true)]
    pub insecure: bool,
    /// Host names accepted in HTTP requests, besides localhost, IP addresses and the advertised name
    #[arg(
        long,
        value_name = "NAME,…",
        value_delimiter = ',',
        hide_short_help = true
    )]
    pub host_whitelist: Vec<String>,
    /// Initial members of the cluster, each with its peer address (HOST:PORT). To join an existing cluster, list some
    /// of its current members instead
    #[arg(long, value_name = "n1=ADDRESS,…")]
    pub initial_cluster: Peers,
    /// Whether to bootstrap a new cluster or join an existing one
    #[arg(long, value_enum, default_value_t, value_name = "STATE")]
    pub initial_cluster_state: ClusterState,
    /// Name of the cluster; servers with different tokens ignore each other
    #[arg(
        long,
        default_value = "raftlab",
        value_name = "TEXT",
        hide_short_help = true
    )]
    pub initial_cluster_token: String,
    /// File with the cluster's secret key, the same on all servers [default: ~/.local/state/raftlab/CLUSTER.key].
    /// The file is created if it is missing and --listen-peer is a loopback address
    #[arg(long, value_name = "FILE")]
    pub cluster_key_file: Option<PathBuf>,
    /// Settings of the protocol.
    #[command(flatten)]
    pub raft: RaftFlags,
    /// Limit on the total size of keys and values; puts that would exceed it are refused. The disk needs six times this
    /// size, plus 40 MiB. Use the same value on all servers
    #[arg(long, value_name = "SIZE", value_parser = quota, default_value_t = Quota::DEFAULT, hide_short_help = true)]
    pub quota_backend_bytes: Quota,
    /// Whether writes to the write-ahead log are synced to disk
    #[arg(
        long,
        value_enum,
        default_value_t,
        value_name = "WHEN",
        hide_short_help = true
    )]
    pub fsync: Fsync,
    /// Record every input of the Raft core in this directory, for `raftlab report`
    #[arg(long, value_name = "DIR", hide_short_help = true)]
    pub record: Option<PathBuf>,
    /// Format of log messages on stderr
    #[arg(
        long,
        value_enum,
        default_value_t,
        value_name = "FORMAT",
        hide_short_help = true
    )]
    pub log_format: LogFormat,
    /// Log messages to print, such as `info` or `warn,raftlab_server=debug`; the variable `RUST_LOG` overrides this
    #[arg(
        long,
        default_value = "info",
        value_name = "FILTER",
        hide_short_help = true
    )]
    pub log_level: Targets,
    /// Number of HTTP threads [default: half of the processors, at most 4]
    #[arg(long, default_value_t = http_threads(), hide_default_value = true, value_name = "N", value_parser = threads, hide_short_help = true)]
    pub http_threads: usize,
    /// Maximum number of client connections; reduced if the limit on open files does not allow that many
    #[arg(long, default_value_t = CONNECTIONS_MAX, value_name = "N", value_parser = connections, hide_short_help = true)]
    pub max_connections: usize,
    /// Allow faults to be injected into the links, the disk and the clock. The server must listen on loopback addresses
    #[arg(long, hide_short_help = true)]
    pub chaos: bool,
    /// Stop when stdin closes: for a supervisor that holds the other end of the pipe. After any input, a leader hands over first
    #[arg(long, hide = true)]
    pub until_stdin_closes: bool,
    /// Start even if --initial-cluster has changed since this server first started. Unsafe: two leaders may be elected in one term
    #[arg(long, hide_short_help = true)]
    pub unsafe_initial_cluster: bool,
}

/// Flags that set how the protocol works. Simulated servers have them, too.
#[derive(Clone, Debug, Default)]
pub struct RaftFlags(pub Protocol);

/// The flags of the protocol that `--help` shows. The manual page has all.
const USUAL_FLAGS: [&str; 3] = ["heartbeat-interval", "election-timeout", "pre-vote"];

/// Required flags. The usage line that is generated from them does not fit into 80 columns.
const USAGE: &str = "\
raftlab-server [OPTIONS] --name <NAME> --data-dir <DIR>
           --listen-peer <ADDRESS> --listen-http <ADDRESS>
           --initial-cluster <n1=ADDRESS,…>";

const EXITS: &str = "Exit codes: 0 stopped by Ctrl-C or SIGTERM · 2 invalid flags · 65 damaged log, lost data or wrong key file \
                     · 70 bug in this program · 74 I/O error, or the server did not stop in time";

/// State of the cluster when this server first starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum ClusterState {
    /// Bootstrap a new cluster from the servers in --initial-cluster.
    #[default]
    New,
    /// Join an existing cluster. `raftlab client member add` adds this server, before or after it starts.
    Existing,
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
    /// Checks some of the flags of a server, before the required ones are known.
    ///
    /// # Errors
    ///
    /// Returns one line that says which flag is unknown or invalid.
    pub fn check(flags: &[String]) -> Result<(), String> {
        let command = Flags::command()
            .no_binary_name(true)
            .mut_args(|flag| flag.required(false));
        let first_line = |error: clap::Error| {
            let text = error.to_string();
            let line = text.lines().next().unwrap_or_default();
            line.trim_start_matches("error: ").to_string()
        };

        let matches = command.try_get_matches_from(flags).map_err(first_line)?;
        let RaftFlags(protocol) = RaftFlags::from_arg_matches(&matches).map_err(first_line)?;
        protocol.settings(0).map_err(|error| error.to_string())?;
        Ok(())
    }

    /// Returns the options of the process.
    ///
    /// # Errors
    ///
    /// Returns an error if flags are invalid or contradict each other.
    pub fn options(&self) -> Result<Options, Failure> {
        // Take the seed for election timeouts from the operating system, so that it differs at each start.
        let seed = RandomState::new().hash_one(());
        let RaftFlags(protocol) = &self.raft;
        let settings = protocol
            .settings(seed)
            .map_err(|error| Failure::usage(error.to_string()))?;
        let limits = Limits {
            message_entries: protocol.message_entries,
            ..Limits::default()
        };
        let config = self
            .initial_config()?
            .with(protocol.features())
            .with_limits(limits)
            .map_err(|error| Failure::usage(error.to_string()))?;

        let cluster = cluster_id(&self.initial_cluster_token);
        let key_file = self
            .cluster_key_file
            .clone()
            .or_else(|| Key::default_file(cluster));
        let no_home =
            "there is no home directory for the cluster's key file: set --cluster-key-file";

        Ok(Options {
            token: self.initial_cluster_token.clone(),
            config,
            peers: self.initial_cluster.clone(),
            address: self.advertised()?,
            listen_peer: self.listen_peer,
            listen_http: Some(self.listen_http),
            data_dir: self.data_dir.clone(),
            wal_dir: self.wal_dir.clone(),
            key_file: key_file.ok_or_else(|| Failure::usage(no_home))?,
            settings,
            quota: self.quota_backend_bytes,
            is_synced: self.fsync == Fsync::Always,
            chaos: self.chaos,
            record: self.record.clone(),
            allow_other_members: self.unsafe_initial_cluster,
            is_held: false,
        })
    }

    /// Returns the access policy of the client port.
    ///
    /// # Errors
    ///
    /// Returns an error if other machines could connect without authentication, unless the flags allow that.
    pub fn access(&self) -> Result<Access, Failure> {
        let is_allowed = self.insecure || self.listen_http.ip().is_loopback();
        if !is_allowed {
            return Err(Failure::usage(format!(
                "--listen-http {}: any machine that can reach this address could read and write, because requests \
                 are not authenticated. Listen on 127.0.0.1, or accept the risk with --insecure",
                self.listen_http
            )));
        }

        let mut hosts = self.host_whitelist.clone();
        if let Some(http) = self.advertised()?.http
            && let Some(name) = http.name()
        {
            hosts.push(name.to_string());
        }
        Ok(Access { hosts })
    }

    /// Returns the addresses that this server advertises.
    fn advertised(&self) -> Result<Address, Failure> {
        let peer = self.advertised_peer()?;
        let listen = self.listen_http;
        let http = match &self.advertise_http {
            Some(http) => Some(http.clone()),
            None if listen.ip().is_unspecified() => Some(peer.clone().with_port(listen.port())),
            // A loopback address is useful only if all servers run on this machine.
            None if listen.ip().is_loopback() && !peer.is_loopback() => None,
            None => Some(listen.into()),
        };
        Ok(Address { peer, http })
    }

    fn advertised_peer(&self) -> Result<HostPort, Failure> {
        if let Some(peer) = &self.advertise_peer {
            return Ok(peer.clone());
        }

        let name = self.name;
        let listen = self.listen_peer;
        let is_everywhere = listen.ip().is_unspecified();
        let contradicts_listen = |entry: &HostPort| {
            !is_everywhere && entry.socket_addr().is_some_and(|address| address != listen)
        };

        match self.initial_cluster.get(name).map(|address| address.peer) {
            Some(entry) if contradicts_listen(&entry) => Err(Failure::usage(format!(
                "--initial-cluster has {name}={entry}, but --listen-peer is {listen}: use the same address for \
                 both, or set --advertise-peer {entry} if that address forwards to this server"
            ))),
            Some(entry) => Ok(entry),
            None if is_everywhere => Err(Failure::usage(format!(
                "other servers cannot reach --listen-peer {listen}: set --advertise-peer to this machine's host \
                 name or IP address, with the port"
            ))),
            None => Ok(listen.into()),
        }
    }

    fn initial_config(&self) -> Result<Config, Failure> {
        let name = self.name;
        let cluster = &self.initial_cluster;
        let config = match self.initial_cluster_state {
            ClusterState::Existing => Ok(Config::joining(name)),
            ClusterState::New if cluster.get(name).is_none() => {
                return Err(Failure::usage(format!(
                    "--name {name} is not in --initial-cluster {cluster}: add {name}={}, or set \
                     --initial-cluster-state existing to join an existing cluster",
                    self.advertised_peer()
                        .map_or("HOST:PORT".into(), |peer| peer.to_string())
                )));
            }
            ClusterState::New => Config::new(name, Voters::new(cluster.names())),
        };
        config.map_err(|error| Failure::usage(error.to_string()))
    }
}

impl Args for RaftFlags {
    fn augment_args(command: Command) -> Command {
        command.args(FLAGS.map(|(name, value_name, help)| {
            let check = move |value: &str| -> Result<String, String> {
                Protocol::default().set(name, value)?;
                Ok(value.to_string())
            };
            Arg::new(name)
                .long(name)
                .value_name(value_name)
                .help(help)
                .hide_short_help(!USUAL_FLAGS.contains(&name))
                .value_parser(check)
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        RaftFlags::augment_args(command)
    }
}

impl FromArgMatches for RaftFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<RaftFlags, clap::Error> {
        let mut flags = RaftFlags::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        for (name, ..) in FLAGS {
            if let Some(value) = matches.get_one::<String>(name) {
                self.0
                    .set(name, value)
                    .map_err(|message| clap::Error::raw(ErrorKind::InvalidValue, message))?;
            }
        }
        Ok(())
    }
}

/// Returns the default number of HTTP threads. More would only compete with the core thread for processors.
fn http_threads() -> usize {
    thread::available_parallelism()
        .map_or(1, usize::from)
        .div_ceil(2)
        .clamp(1, HTTP_THREADS_MAX)
}

fn advertised(text: &str) -> Result<HostPort, String> {
    let address = text
        .parse::<HostPort>()
        .map_err(|error| error.to_string())?;
    let advice = "not a reachable address: give the host name or IP address of this machine, and a port other than 0";
    if address.is_specific() {
        Ok(address)
    } else {
        Err(advice.into())
    }
}

fn quota(text: &str) -> Result<Quota, String> {
    Quota::new(raftlab_common::size(text)?)
        .ok_or_else(|| format!("it must be at least {}", Quota::MIN))
}

fn threads(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(threads @ 1..=64) => Ok(threads),
        _ => Err("it must be 1 to 64".into()),
    }
}

fn connections(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(connections @ 1..) => Ok(connections),
        _ => Err("it must be 1 or more".into()),
    }
}
