//! A load of writes that can be watched while it runs.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Result;
use raftlab_client::load::{Limits, Running};
use raftlab_workload::load::{Mix, Plan};
use raftlab_workload::operation::Operation;
use tokio::time::sleep;

use super::cluster::{Cluster, endpoints};

/// Number of connections that etcd's clients share.
pub const SHARED_CONNECTIONS: usize = 16;

/// Time in which a load reaches its steady state, including TCP's slow start.
const WARM_UP: Duration = Duration::from_secs(2);

/// A running load. It ends when this is dropped.
pub struct Writes {
    acknowledged: Arc<AtomicU64>,
    _running: Running,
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

impl Writes {
    /// Starts a load on the leader, and returns after the warm-up. etcd's clients share `connections`.
    pub async fn start(cluster: &Cluster, plan: &Plan, connections: usize) -> Result<Writes> {
        let acknowledged = Arc::new(AtomicU64::new(0));
        let shared = Arc::clone(&acknowledged);
        let record = move |operation: &Operation| {
            if operation.is_done() {
                shared.fetch_add(1, Ordering::Relaxed);
            }
        };

        let leader = [endpoints(cluster.leader().await?).client];
        let running = cluster
            .system
            .start(&leader, plan, Limits::default(), connections, record)
            .await?;

        sleep(WARM_UP).await;
        acknowledged.store(0, Ordering::Relaxed);
        Ok(Writes {
            acknowledged,
            _running: running,
        })
    }

    /// Returns the number of writes that were acknowledged since the warm-up.
    pub fn count(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }
}
