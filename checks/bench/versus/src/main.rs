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
use raftlab_client::client::{Client, Options};
use raftlab_client::load::{self, Answer, ClusterTarget, Hooks, Plan, Target};
use raftlab_node::api::Consistency;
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

impl Target for Etcd {
    async fn put(&mut self, key: &str, value: &str) -> Answer<()> {
        Etcd::put(self, key, value)
            .await
            .map_or_else(|status| Answer::Unknown(status.to_string().into()), Answer::Done)
    }

    async fn get(&mut self, key: &str) -> Answer<Option<String>> {
        match Etcd::get(self, key).await {
            // The benchmark does not need the value itself.
            Ok(exists) => Answer::Done(exists.then(String::new)),
            Err(status) => Answer::NotDone(status.to_string().into()),
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    match Command::parse() {
        Command::Drive(flags) => drive(&flags).await,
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

async fn drive(flags: &Flags) {
    let plan = Plan {
        clients: flags.clients,
        duration: Some(Duration::from_secs(flags.seconds)),
        warm_up: Duration::from_secs(1),
        keys: flags.keys,
        value_bytes: flags.value_bytes,
        reads: (flags.read_percent, 100_u32.saturating_sub(flags.read_percent)),
        seed: flags.seed,
        ..Plan::default()
    };
    let report = match flags.system {
        System::Raftlab => load::run(&plan, &Hooks::default(), |at| raftlab(flags, at)).await,
        System::Etcd => {
            let connections = flags.connections.unwrap_or(flags.clients).clamp(1, flags.clients);
            let mut channels = Vec::new();
            for _ in 0..connections {
                let leader = flags.endpoints.first().expect("an endpoint").to_string();
                channels.push(Etcd::connect(&leader).await.expect("cannot connect to etcd"));
            }
            load::run(&plan, &Hooks::default(), |at| channels[at % connections].clone()).await
        }
    };
    let (operation, latencies) =
        if flags.read_percent == 0 { ("put", &report.puts) } else { ("get", &report.gets) };
    let errors: u64 = report.not_done.values().chain(report.unknown.values()).sum();
    println!(
        "{}",
        json!({
            "system": format!("{:?}", flags.system).to_lowercase(), "operation": operation, "clients": flags.clients,
            "per_second": latencies.per_second(), "p50_ms": latencies.percentile_ms(50.0), "p99_ms": latencies.percentile_ms(99.0),
            "p999_ms": latencies.percentile_ms(99.9), "errors": errors, "error_kinds": [report.not_done, report.unknown],
        })
    );
}

/// Returns a raftlab client without a session: etcd's clients have none either, and no request is retried.
fn raftlab(flags: &Flags, at: usize) -> ClusterTarget {
    let options = Options { in_session: false, seed: flags.seed + at as u64, ..Options::default() };
    let client = Client::new(&flags.endpoints, options).expect("endpoints");
    ClusterTarget { client, consistency: Consistency::Linearizable }
}
