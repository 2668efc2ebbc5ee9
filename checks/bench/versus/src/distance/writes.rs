//! A load of writes that can be watched while it runs.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use raftlab_client::load::{Limits, Running, Target};
use raftlab_workload::load::{Mix, Plan};
use raftlab_workload::operation::{Action, Operation};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, POLL_INTERVAL};

/// Number of connections that etcd's clients share.
pub const SHARED_CONNECTIONS: usize = 16;

/// Time in which a load reaches its steady state, including TCP's slow start.
const WARM_UP: Duration = Duration::from_secs(2);

/// Time after which [`fill`] gives up.
const FILL_TIMEOUT: Duration = Duration::from_secs(300);

/// A running load. It ends when this is dropped.
pub struct Writes {
    acknowledged: Arc<Mutex<Acknowledged>>,
    _running: Running,
}

/// Acknowledged writes since the start of a measurement.
struct Acknowledged {
    count: u64,
    /// Time of the last one, or else of the start.
    last: Instant,
    longest_gap: Duration,
}

/// Returns a plan of writes to 10,000 keys, without a limit on the rate.
pub fn plan(clients: u64, value_bytes: usize) -> Plan {
    Plan {
        clients: 0..clients,
        keys: 10_000,
        key_prefix: "k",
        reads: (0, 1),
        mix: Mix::Puts,
        value_bytes,
        rate: None,
        seed: 1,
    }
}

/// Writes a value to every key of `plan`, as fast as possible.
pub async fn fill(cluster: &Cluster, plan: &Plan, value_bytes: usize) -> Result<()> {
    let leader = [cluster.client(cluster.leader().await?)];
    let clients = cluster
        .system
        .connect(&leader, plan, SHARED_CONNECTIONS)
        .await?;

    // The keys are divided among the clients: with n clients, each writes every n-th key.
    let step = clients.len();
    let mut tasks = JoinSet::new();
    for (first, mut client) in (0..).zip(clients) {
        let plan = plan.clone();
        let put = Action::Put(".".repeat(value_bytes));
        tasks.spawn(async move {
            for number in (first..plan.keys).step_by(step) {
                while client.operate(&plan.key(number), &put).await.is_err() {
                    sleep(POLL_INTERVAL).await;
                }
            }
        });
    }
    timeout(FILL_TIMEOUT, tasks.join_all())
        .await
        .map(drop)
        .context("cannot fill the store")
}

impl Writes {
    /// Starts a load on the leader, and returns after the warm-up. etcd's clients share `connections`.
    pub async fn start(cluster: &Cluster, plan: &Plan, connections: usize) -> Result<Writes> {
        let acknowledged = Arc::new(Mutex::new(Acknowledged::new()));
        let shared = Arc::clone(&acknowledged);
        let record = move |operation: &Operation| {
            if operation.is_done() {
                shared.lock().expect("counting does not panic").add();
            }
        };

        let leader = [cluster.client(cluster.leader().await?)];
        let running = cluster
            .system
            .start(&leader, plan, Limits::default(), connections, record)
            .await?;
        let writes = Writes {
            acknowledged,
            _running: running,
        };

        sleep(WARM_UP).await;
        writes.reset();
        Ok(writes)
    }

    /// Starts a new measurement.
    pub fn reset(&self) {
        *self.lock() = Acknowledged::new();
    }

    /// Returns the number of acknowledged writes.
    pub fn count(&self) -> u64 {
        self.lock().count
    }

    /// Returns the time since the last acknowledged write.
    pub fn current_gap(&self) -> Duration {
        self.lock().last.elapsed()
    }

    /// Returns the longest time without an acknowledged write, including the current gap.
    pub fn longest_gap(&self) -> Duration {
        let current = self.current_gap();
        self.lock().longest_gap.max(current)
    }

    fn lock(&self) -> MutexGuard<'_, Acknowledged> {
        self.acknowledged.lock().expect("counting does not panic")
    }
}

impl Acknowledged {
    fn new() -> Acknowledged {
        Acknowledged {
            count: 0,
            last: Instant::now(),
            longest_gap: Duration::ZERO,
        }
    }

    fn add(&mut self) {
        self.count += 1;
        self.longest_gap = self.longest_gap.max(self.last.elapsed());
        self.last = Instant::now();
    }
}
