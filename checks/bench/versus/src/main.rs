//! A load generator that compares raftlab over HTTP with etcd over gRPC. `checks/bench/etcd.sh` starts the systems one
//! after the other, and runs this program against each. Both get the same closed loop, keys, values and histograms.
//!
//! Each client has a connection of its own. etcd's clients can also share connections (`--connections`), as they
//! usually do. All clients run on one thread, to leave the other cores to the servers.

mod etcd;
mod table;

use std::io::Read;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Parser, ValueEnum};
use raftlab_client::client::{Client, EndpointError, Options, Reason, RequestError};
use raftlab_client::load::{self, Limits, Target};
use raftlab_node::api::Code;
use raftlab_node::load::{Mix, Plan};
use raftlab_node::operation::{Action, Outcome};
use serde_json::json;

use self::etcd::Etcd;

/// Compares raftlab with etcd.
#[derive(Debug, Parser)]
enum Command {
    /// Measure one system and print the result as a line of JSON
    Drive(Flags),
    /// Print the fsync latency of the disk that holds a directory
    Disk {
        /// Directory on the disk to measure
        dir: PathBuf,
    },
    /// Read results of `drive` from stdin and print their medians side by side
    Table,
}

#[derive(Debug, clap::Args)]
struct Flags {
    /// System to measure
    #[arg(value_enum)]
    system: System,
    /// Client addresses of its servers, the leader first
    #[arg(long, value_delimiter = ',')]
    endpoints: Vec<SocketAddr>,
    /// Number of clients
    #[arg(long, default_value_t = 16)]
    clients: usize,
    /// Number of connections that etcd's clients share, by default one per client
    #[arg(long)]
    connections: Option<usize>,
    /// Duration in seconds
    #[arg(long, default_value_t = 5)]
    seconds: u64,
    /// Percentage of reads
    #[arg(long, default_value_t = 0)]
    read_percent: u32,
    /// Size of a value in bytes
    #[arg(long, default_value_t = 256)]
    value_bytes: usize,
    /// Number of keys
    #[arg(long, default_value_t = 10_000)]
    keys: u64,
    /// Seed of the random keys
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum System {
    Raftlab,
    Etcd,
}

/// A connection to the etcd server at this address.
struct Connection(Etcd, SocketAddr);

impl Target for Connection {
    async fn operate(&mut self, key: &str, action: &Action) -> Result<Outcome, RequestError> {
        let Connection(etcd, server) = self;
        let reason = |status: tonic::Status| {
            let code = match status.code() {
                tonic::Code::DeadlineExceeded => Code::TimedOut,
                tonic::Code::ResourceExhausted => Code::Busy,
                tonic::Code::Unavailable => {
                    return Reason::ConnectionLost { server: *server, error: status.to_string() };
                }
                _ => Code::Unknown,
            };
            Reason::ErrorResponse { server: *server, code, error: status.to_string(), leader: None }
        };
        match action {
            Action::Put(value) => {
                etcd.put(key, value).await.map_err(reason).map_err(RequestError::Unknown)?;
                Ok(Outcome::Done)
            }
            Action::Get => {
                let exists = etcd.get(key).await.map_err(reason).map_err(RequestError::NotDone)?;
                // The benchmark does not need the value itself.
                Ok(Outcome::Read(exists.then(String::new)))
            }
            Action::Cas { .. } | Action::Delete => unreachable!("the benchmark only puts and gets"),
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    match Command::parse() {
        Command::Drive(flags) => drive(&flags).await?,
        Command::Disk { dir } => println!("{}", fsync_latency(&dir)?),
        Command::Table => {
            let mut lines = String::new();
            std::io::stdin().read_to_string(&mut lines)?;
            table::print(&lines)?;
        }
    }
    Ok(())
}

/// Measures the fsync latency of small writes. Returns the median and the 99th percentile in microseconds.
fn fsync_latency(dir: &Path) -> std::io::Result<String> {
    const SYNCS: u64 = 1000;
    let path = dir.join("syncs.tmp");
    let file = std::fs::File::create(&path)?;
    // Allocate the space first, as a write-ahead log does.
    file.write_all_at(&vec![0; 1 << 20], 0)?;
    file.sync_all()?;
    let mut micros = Vec::new();
    for at in 0..SYNCS {
        let start = Instant::now();
        file.write_all_at(&[7; 512], at * 512)?;
        file.sync_data()?;
        micros.push(start.elapsed().as_micros());
    }
    std::fs::remove_file(path)?;
    micros.sort_unstable();
    Ok(format!("sync of 512 bytes: p50 {} us, p99 {} us", micros[500], micros[990]))
}

async fn drive(flags: &Flags) -> Result<(), Box<dyn std::error::Error>> {
    let plan = Plan {
        clients: 0..flags.clients as u64,
        keys: flags.keys,
        key_prefix: "k",
        reads: (flags.read_percent, 100_u32.saturating_sub(flags.read_percent)),
        mix: Mix::Puts { value_bytes: flags.value_bytes },
        rate: None,
        seed: flags.seed,
    };
    let duration = Some(Duration::from_secs(flags.seconds));
    let limits = Limits { warm_up: Duration::from_secs(1), duration, operations: None };
    let mut running = match flags.system {
        System::Raftlab => load::start(&plan, limits, |id| raftlab(flags, id), |_| {})?,
        System::Etcd => {
            let leader = *flags.endpoints.first().ok_or("--endpoints is missing")?;
            let mut channels = Vec::new();
            for _ in 0..flags.connections.unwrap_or(flags.clients).clamp(1, flags.clients) {
                channels.push(Etcd::connect(&leader.to_string()).await?);
            }
            let mut shared = channels.into_iter().cycle().map(|etcd| Connection(etcd, leader));
            load::start(&plan, limits, |_| shared.next().ok_or("no connection"), |_| {})?
        }
    };
    let report = running.wait().await;
    // In a mix, the throughput includes the writes, and the latencies are those of the reads.
    let (operation, latencies) = match flags.read_percent {
        0 => ("put", &report.writes),
        1..100 => ("mix", &report.reads),
        _ => ("get", &report.reads),
    };
    println!(
        "{}",
        json!({
            "system": format!("{:?}", flags.system).to_lowercase(), "operation": operation, "clients": flags.clients,
            "per_second": report.per_second(), "p50_ms": latencies.percentile_ms(50.0), "p99_ms": latencies.percentile_ms(99.0),
            "p999_ms": latencies.percentile_ms(99.9), "errors": report.failed(), "error_kinds": report.errors,
        })
    );
    Ok(())
}

/// Returns a raftlab client without a session: etcd's clients have none either, and no request is retried.
fn raftlab(flags: &Flags, id: u64) -> Result<Client, EndpointError> {
    Client::new(&flags.endpoints, Options { in_session: false, seed: flags.seed + id, ..Options::default() })
}
