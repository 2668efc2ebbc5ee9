//! A load generator that compares raftlab over HTTP with etcd over gRPC. `checks/bench/etcd.sh` starts the systems one
//! after the other, and runs this program against each. Both get the same closed loop, keys, values and histograms.
//! `checks/bench/distance.sh` runs [`distance`], which starts the servers itself.
//!
//! Each client has a connection of its own. etcd's clients can also share connections (`--connections`), as they
//! usually do. All clients run on one thread, to leave the other cores to the servers.

mod distance;
mod etcd;
mod system;
mod table;

use std::io::Read;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Parser;
use raftlab_client::load::Limits;
use raftlab_workload::load::{Mix, Plan};
use serde_json::json;

use self::system::System;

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
    /// Start both systems in turn, measure them with delay and packet loss, and print a table
    Distance(distance::Flags),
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

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    match Command::parse() {
        Command::Drive(flags) => drive(&flags).await?,
        Command::Distance(flags) => distance::run(&flags).await?,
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
    for index in 0..SYNCS {
        let start = Instant::now();
        file.write_all_at(&[7; 512], index * 512)?;
        file.sync_data()?;
        micros.push(start.elapsed().as_micros());
    }

    std::fs::remove_file(path)?;
    micros.sort_unstable();
    let percentile = |percent: usize| micros[micros.len() * percent / 100];
    Ok(format!(
        "sync of 512 bytes: p50 {} us, p99 {} us",
        percentile(50),
        percentile(99)
    ))
}

/// Puts load on a system that is already running, and prints its throughput and latencies as one line of JSON.
async fn drive(flags: &Flags) -> anyhow::Result<()> {
    let write_percent = 100_u32.saturating_sub(flags.read_percent);
    let plan = Plan {
        clients: 0..flags.clients as u64,
        keys: flags.keys,
        key_prefix: "k",
        reads: (flags.read_percent, write_percent),
        mix: Mix::Puts,
        value_bytes: flags.value_bytes,
        // Without a rate, each client sends its next request as soon as it has the last response.
        rate: None,
        seed: flags.seed,
    };
    let duration = Some(Duration::from_secs(flags.seconds));
    let limits = Limits {
        warm_up: Duration::from_secs(1),
        duration,
        operations: None,
    };

    let connections = flags.connections.unwrap_or(flags.clients);
    let mut running = flags
        .system
        .start(&flags.endpoints, &plan, limits, connections, |_| {})
        .await?;
    let report = running.wait().await;

    // In a mix, the throughput includes the writes, and the latencies are those of the reads.
    let (operation, latencies) = match flags.read_percent {
        0 => ("put", &report.writes),
        1..100 => ("mix", &report.reads),
        _ => ("get", &report.reads),
    };
    let result = json!({
        "system": flags.system.name(),
        "operation": operation,
        "clients": flags.clients,
        "per_second": report.per_second(),
        "p50_ms": latencies.percentile_ms(50.0),
        "p99_ms": latencies.percentile_ms(99.0),
        "p999_ms": latencies.percentile_ms(99.9),
        "errors": report.failed(),
        "error_kinds": report.errors,
    });
    println!("{result}");
    Ok(())
}
