//! The scenarios: the links and loads behind each row.

use std::time::{Duration, Instant};

use anyhow::Result;
use raftlab_common::format::float;
use raftlab_workload::load::Plan;
use tokio::time::sleep;

use super::Flags;
use super::cluster::{Cluster, VOTERS};
use super::router::Links;
use super::rows::{Quantity, Results};
use super::writes::{SHARED_CONNECTIONS, Writes, plan};
use crate::system::System;

/// Size of a small value, in bytes.
const SMALL: usize = 1024;

/// Size of a large value, in bytes.
const LARGE: usize = 16 * 1024;

/// A group of rows.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Scenario {
    /// All servers are 25 ms apart
    Distance,
    /// 1 % of the packets are lost
    Loss,
}

/// One round of a scenario on one system.
pub struct Run<'a> {
    pub flags: &'a Flags,
    pub system: System,
    pub results: &'a mut Results,
}

/// Results of a load without a limit on its rate.
struct Throughput {
    per_second: f64,
    /// IP bytes that the leader sent, per acknowledged write and follower.
    bytes_per_write: f64,
    elections: f64,
}

impl Run<'_> {
    /// Runs a scenario, and records its rows.
    pub async fn measure(&mut self, scenario: Scenario) -> Result<()> {
        match scenario {
            Scenario::Distance => self.distance().await,
            Scenario::Loss => self.loss().await,
        }
    }

    /// Measures the throughput of three loads while all servers are far apart.
    async fn distance(&mut self) -> Result<()> {
        let shared = self
            .throughput(Links::Distant, plan(512, SMALL), SHARED_CONNECTIONS)
            .await?;
        let mut best = shared.per_second;
        if self.system == System::Etcd {
            // Measure etcd again with a connection for each of the 512 clients, and count its better result.
            let separate = self
                .throughput(Links::Distant, plan(512, SMALL), 512)
                .await?;
            best = best.max(separate.per_second);
        }
        self.record(Quantity::ManyClients, best);

        let large = self
            .throughput(Links::Distant, plan(64, LARGE), SHARED_CONNECTIONS)
            .await?;
        self.record(Quantity::LargeValues, large.per_second);

        let small = self
            .throughput(Links::Distant, plan(64, SMALL), SHARED_CONNECTIONS)
            .await?;
        self.record(Quantity::SmallValues, small.per_second);
        self.record(
            Quantity::BytesSent,
            small.bytes_per_write / float(SMALL as u64),
        );
        Ok(())
    }

    async fn loss(&mut self) -> Result<()> {
        for (row, links) in [
            (Quantity::WithoutLoss, Links::Near),
            (Quantity::WithLoss, Links::Lossy),
        ] {
            let small = self
                .throughput(links, plan(64, SMALL), SHARED_CONNECTIONS)
                .await?;
            self.record(row, small.per_second);
        }

        let large = self
            .throughput(Links::Lossy, plan(64, LARGE), SHARED_CONNECTIONS)
            .await?;
        self.record(Quantity::LargeWithLoss, large.per_second);
        self.record(Quantity::LossElections, large.elections);
        Ok(())
    }

    /// Runs a load on a new cluster. Elections count from the start of the warm-up.
    async fn throughput(&self, links: Links, plan: Plan, connections: usize) -> Result<Throughput> {
        let cluster = Cluster::start(self.flags, self.system, links)?;
        let leader = cluster.leader().await?;
        let term = cluster.term().await?;
        let sent = || cluster.network.router.sent_bytes(leader);

        let writes = Writes::start(&cluster, &plan, connections).await?;
        let start = Instant::now();
        let sent_before = sent();
        sleep(Duration::from_secs(self.flags.seconds)).await;

        let count = float(writes.count());
        let per_second = count / start.elapsed().as_secs_f64();
        // The leader sends each write to every follower. Report the bytes for one follower.
        let followers = float(VOTERS as u64 - 1);
        let bytes_per_write = float(sent() - sent_before) / count / followers;
        drop(writes);
        Ok(Throughput {
            per_second,
            bytes_per_write,
            elections: float(cluster.term().await? - term),
        })
    }

    fn record(&mut self, row: Quantity, value: f64) {
        eprintln!("  {row:?}: {value:.2}");
        self.results.add(row, self.system, value);
    }
}
