//! The benchmark of replication with delay and with packet loss.
//!
//! Every load gets a new cluster of three servers, so that no backlog carries over. Both systems get the same links
//! and the same loads. A KB is 1,024 bytes.

mod cluster;
mod network;
mod router;
mod rows;
mod scenarios;
mod writes;

use std::path::PathBuf;

use anyhow::{Result, bail, ensure};
use clap::ValueEnum;
use tokio::signal::unix::{SignalKind, signal};

use self::rows::Results;
use self::scenarios::{Run, Scenario};
use crate::system::System;

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Path of raftlab-server
    #[arg(long)]
    server: PathBuf,
    /// Groups of rows to measure, by default all
    #[arg(long, value_delimiter = ',')]
    only: Vec<Scenario>,
    /// System to measure, by default both
    #[arg(long)]
    system: Option<System>,
    /// Duration of each load in seconds, not counting the warm-up
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Number of times to measure each row. The table shows the medians
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=99))]
    rounds: u64,
    /// A directory on the disk that you want to measure. The servers' last logs are kept in its subdirectory `distance`
    #[arg(long, default_value = "target/bench")]
    dir: PathBuf,
}

/// Measures the systems and prints the table. A signal cancels the measurement, which drops the servers and their
/// network.
pub async fn run(flags: &Flags) -> Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    tokio::select! {
        result = measure(flags) => return result,
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        _ = hangup.recv() => {}
    }
    bail!("stopped by a signal")
}

/// Runs every scenario on the systems in turn, so that other load on the machine affects both. A scenario that fails
/// does not stop the others.
async fn measure(flags: &Flags) -> Result<()> {
    let scenarios = if flags.only.is_empty() {
        Scenario::value_variants()
    } else {
        &flags.only
    };
    let systems = match &flags.system {
        Some(system) => std::slice::from_ref(system),
        None => System::value_variants(),
    };

    let mut results = Results::default();
    let mut failures = 0;
    for round in 1..=flags.rounds {
        for &scenario in scenarios {
            for &system in systems {
                eprintln!(
                    "round {round} of {}: {scenario:?}, {}",
                    flags.rounds,
                    system.name()
                );
                let mut run = Run {
                    flags,
                    system,
                    results: &mut results,
                };
                if let Err(error) = run.measure(scenario).await {
                    eprintln!("  failed: {error:#}");
                    failures += 1;
                }
            }
        }
    }

    results.print();
    let logs = flags.dir.join("distance");
    ensure!(
        failures == 0,
        "{failures} of the scenarios failed: see the logs in {}",
        logs.display()
    );
    Ok(())
}
