//! The scenarios: the links, loads and faults behind each row.

use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use raftlab_common::format::float;
use raftlab_workload::load::Plan;
use tokio::time::{sleep, timeout};

use super::Flags;
use super::cluster::{Cluster, POLL_INTERVAL, VOTERS, retry};
use super::router::Links;
use super::rows::{JOIN_MAX, OUTAGE_MAX, Quantity, Results};
use super::writes::{self, SHARED_CONNECTIONS, Writes, plan};
use crate::system::System;

/// Size of a small value, in bytes.
const SMALL: usize = 1024;

/// Size of a large value, in bytes.
const LARGE: usize = 16 * 1024;

/// Index of the distant server, if only one is distant.
const FAR: usize = 2;

/// Maximum number of clusters that are started to get one whose leader is not the distant server.
const STARTS_MAX: usize = 12;

/// Maximum duration of overwriting the large store.
const OVERWRITE_MAX: Duration = Duration::from_secs(75);

/// Time by which a learner that has caught up may be behind its leader.
const LEARNER_LAG: Duration = Duration::from_millis(200);

/// A group of rows.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Scenario {
    /// All servers are 25 ms apart
    Distance,
    /// One follower is 25 ms away, and then the other one is killed
    Far,
    /// 1 % of the packets are lost
    Loss,
    /// A large store is overwritten, and then a learner joins
    Store,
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
            Scenario::Far => self.far().await,
            Scenario::Loss => self.loss().await,
            Scenario::Store => self.store().await,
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

    /// Measures how far a distant follower lags behind. Then kills the near follower, so that every commit needs the
    /// distant one, and measures how long writes stop.
    async fn far(&mut self) -> Result<()> {
        let (mut cluster, leader) = self.cluster_with_distant_follower().await?;
        let plan = Plan {
            rate: Some(250),
            ..plan(32, LARGE)
        };
        let writes = Writes::start(&cluster, &plan, SHARED_CONNECTIONS).await?;

        let start = Instant::now();
        let mut lag = 0;
        while start.elapsed() < self.duration() {
            let both = async || tokio::try_join!(cluster.status(leader), cluster.status(FAR));
            let (ahead, behind) = retry(both).await?;
            lag = lag.max(ahead.commit.saturating_sub(behind.commit));
            sleep(POLL_INTERVAL).await;
        }
        eprintln!(
            "  {:.0} writes/s",
            float(writes.count()) / start.elapsed().as_secs_f64()
        );
        self.record(Quantity::Lag, float(lag));

        ensure!(
            cluster.leader().await? == leader,
            "the leader changed before its follower was killed"
        );
        writes.reset();
        // The two near servers have the indexes 0 and 1, and one of them is the leader.
        let near_follower = 1 - leader;
        cluster.kill(near_follower);
        sleep(self.duration().min(OUTAGE_MAX)).await;
        // If writes have not resumed yet, keep waiting, but not beyond the longest outage that is measured.
        while writes.current_gap() > POLL_INTERVAL && writes.longest_gap() < OUTAGE_MAX {
            sleep(POLL_INTERVAL).await;
        }
        let gap = writes.longest_gap();
        let outage = if gap < OUTAGE_MAX {
            gap.as_secs_f64()
        } else {
            f64::INFINITY
        };
        self.record(Quantity::Outage, outage);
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

    /// Fills a large store on loopback, and measures gaps, disk writes, memory and elections while it is overwritten.
    /// Then measures how long a new server takes to join.
    async fn store(&mut self) -> Result<()> {
        let links = None;
        let mut cluster = Cluster::start(self.flags, self.system, links)?;
        let plan = Plan {
            keys: (self.flags.store_mb << 20) / LARGE as u64,
            rate: Some(1000),
            ..plan(16, LARGE)
        };
        writes::fill(&cluster, &plan, LARGE).await?;

        // Overwrite the store one and a half times.
        let term = cluster.term().await?;
        let leader = cluster.leader().await?;
        let writes = Writes::start(&cluster, &plan, SHARED_CONNECTIONS).await?;
        let disk_bytes = || cluster.process_counter(leader, "io", "write_bytes:");
        let start = Instant::now();
        let disk_before = disk_bytes()?;
        while writes.count() < plan.keys * 3 / 2 && start.elapsed() < OVERWRITE_MAX {
            sleep(POLL_INTERVAL).await;
        }

        let new_bytes = writes.count() * LARGE as u64;
        eprintln!(
            "  overwrote {} MB in {:.1?}",
            new_bytes >> 20,
            start.elapsed()
        );
        self.record(Quantity::StoreGap, writes.longest_gap().as_secs_f64());
        let written_bytes = disk_bytes()? - disk_before;
        self.record(Quantity::DiskBytes, float(written_bytes) / float(new_bytes));

        let mut peak_kb = 0;
        for server in 0..VOTERS {
            peak_kb = peak_kb.max(cluster.process_counter(server, "status", "VmHWM:")?);
        }
        self.record(Quantity::Memory, float(peak_kb) / 1024.0);
        self.record(
            Quantity::StoreElections,
            float(cluster.term().await? - term),
        );

        self.join(&mut cluster).await
    }

    /// Adds an empty server as a learner, and records how long it takes to catch up.
    async fn join(&mut self, cluster: &mut Cluster) -> Result<()> {
        retry(async || cluster.add_learner().await).await?;
        let start = Instant::now();
        cluster.start_server()?;

        let catch_up = async { while !has_caught_up(cluster).await {} };
        let seconds = match timeout(JOIN_MAX, catch_up).await {
            Ok(()) => start.elapsed().as_secs_f64(),
            Err(_) => f64::INFINITY,
        };
        self.record(Quantity::Join, seconds);
        Ok(())
    }

    /// Runs a load on a new cluster. Elections count from the start of the warm-up.
    async fn throughput(&self, links: Links, plan: Plan, connections: usize) -> Result<Throughput> {
        let cluster = Cluster::start(self.flags, self.system, Some(links))?;
        let leader = cluster.leader().await?;
        let term = cluster.term().await?;
        let sent = || {
            cluster
                .network
                .as_ref()
                .map_or(0, |network| network.router.sent_bytes(leader))
        };

        let writes = Writes::start(&cluster, &plan, connections).await?;
        let start = Instant::now();
        let sent_before = sent();
        sleep(self.duration()).await;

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

    /// Starts clusters until a near server wins the first election. Returns that cluster and its leader.
    async fn cluster_with_distant_follower(&self) -> Result<(Cluster, usize)> {
        for _ in 0..STARTS_MAX {
            let cluster = Cluster::start(self.flags, self.system, Some(Links::OneDistant(FAR)))?;
            let leader = cluster.leader().await?;
            if leader != FAR {
                return Ok((cluster, leader));
            }
        }
        bail!("the distant server became the leader {STARTS_MAX} times in a row")
    }

    fn duration(&self) -> Duration {
        Duration::from_secs(self.flags.seconds)
    }

    fn record(&mut self, row: Quantity, value: f64) {
        eprintln!("  {row:?}: {value:.2}");
        self.results.add(row, self.system, value);
    }
}

/// Returns whether the learner applies, within [`LEARNER_LAG`], what the leader has committed now.
async fn has_caught_up(cluster: &Cluster) -> bool {
    let leader = async { cluster.status(cluster.leader().await?).await }.await;
    sleep(LEARNER_LAG).await;
    // Accept only a prompt response. A late one would be compared with a commit index that is outdated by then.
    let learner = timeout(LEARNER_LAG, cluster.status(VOTERS)).await;
    matches!((leader, learner), (Ok(leader), Ok(Ok(learner))) if learner.applied >= leader.commit)
}
