//! Metrics of other systems: etcd, and programs that embed hashicorp/raft (Consul, Nomad, Vault).

use std::collections::BTreeMap;

use raftlab_observe::metrics::Page;
use raftlab_observe::{PeerSample, Role, Sample, count, slow_fsyncs};

/// The system that a diagnosis is about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum System {
    /// The servers of this project.
    #[default]
    Raftlab,
    /// etcd.
    Etcd,
    /// Consul, or another program that embeds hashicorp/raft.
    Consul,
    /// Nomad.
    Nomad,
    /// Vault.
    Vault,
}

impl System {
    /// Returns whether this is another system than raftlab. Its diagnosis has no events and no results of clients.
    pub fn is_foreign(self) -> bool {
        self != System::Raftlab
    }

    /// Inserts the system's commands into advice: `{status}`, `{transfer}` and `{remove}`.
    pub fn advise(self, advice: &str) -> String {
        let [status, transfer, remove] = match self {
            System::Raftlab => ["ctl endpoint status", "ctl move-leader", "ctl member remove NAME"],
            System::Etcd => [
                "etcdctl endpoint status --cluster -w table",
                "etcdctl move-leader MEMBER_ID",
                "etcdctl member remove MEMBER_ID",
            ],
            System::Consul => [
                "consul operator raft list-peers",
                "consul operator raft transfer-leader",
                "consul operator raft remove-peer -id=ID",
            ],
            System::Nomad => [
                "nomad operator raft list-peers",
                "nomad operator raft transfer-leadership -peer-id=ID",
                "nomad operator raft remove-peer -peer-id=ID",
            ],
            System::Vault => [
                "vault operator raft list-peers",
                "vault operator step-down",
                "vault operator raft remove-peer ID",
            ],
        };
        advice.replace("{status}", status).replace("{transfer}", transfer).replace("{remove}", remove)
    }
}

/// Creates a sample from the metrics of another system, scraped at `at_us` microseconds since 1970. `None` if the page
/// has no metrics about Raft.
pub fn sample(at_us: u64, server: &str, text: &str) -> Option<(System, Sample)> {
    let page = &Page::new(text);
    let (system, sample) = etcd(page).map(|sample| (System::Etcd, sample)).or_else(|| hashicorp(page))?;
    let started_ms = page.value("process_start_time_seconds").map(|seconds| count(seconds * 1000.0));
    let sample = Sample {
        at_us,
        server: server.to_string(),
        reachable: true,
        uptime_ms: started_ms.map(|started| (at_us / 1000).saturating_sub(started)),
        cpu_seconds: page.value("process_cpu_seconds_total"),
        rss_bytes: page.value("process_resident_memory_bytes").map(count),
        ..sample
    };
    Some((system, sample))
}

fn etcd(page: &Page<'_>) -> Option<Sample> {
    let own = |name: &str| page.value(&format!("etcd_server_{name}"));
    let role = match (own("is_leader")? > 0.0, own("has_leader")? > 0.0) {
        (true, _) => Role::Leader,
        (false, true) => Role::Follower,
        // etcd's metrics show no candidates. A server without a leader is about to start an election, or in one.
        (false, false) => Role::PreCandidate,
    };
    let fsyncs = page.value("etcd_disk_wal_fsync_duration_seconds_count");
    let fsync_sum = page.value("etcd_disk_wal_fsync_duration_seconds_sum");
    let fsync = |share| {
        let bound = page.quantile("etcd_disk_wal_fsync_duration_seconds_bucket", share)?;
        Some(count(bound * 1e6))
    };
    let id = page.values("etcd_server_id").next().and_then(|(labels, _)| labels.get("server_id"));
    let mut peers = BTreeMap::<&str, PeerSample>::new();
    for (labels, value) in page.values("etcd_network_active_peers") {
        if let Some(peer) = labels.get("Remote") {
            peers.entry(peer).or_default().is_connected = Some(value > 0.0);
        }
    }
    Some(Sample {
        role: Some(role),
        commit: own("proposals_committed_total").map(count),
        applied: own("proposals_applied_total").map(count),
        pending: own("proposals_pending").map(count),
        leader_changes: own("leader_changes_seen_total").map(count),
        slow_applies: own("slow_apply_total").map(count),
        late_heartbeats: own("heartbeat_send_failures_total").map(count),
        fsyncs: fsyncs.map(count),
        fsync_sum_us: fsync_sum.map(|seconds| count(seconds * 1e6)),
        fsync_p50_us: fsync(0.5),
        fsync_p99_us: fsync(0.99),
        slow_fsyncs: slow_fsyncs(page),
        member_id: id.map(str::to_string),
        peers: Some(
            peers.into_iter().map(|(id, peer)| PeerSample { server: id.to_string(), ..peer }).collect(),
        ),
        ..Sample::default()
    })
}

/// Reads the metrics of hashicorp/raft, which start with the name of the program. Their times are in milliseconds.
///
/// Most of them count transitions: [`roles`] derives the current role from their growth.
fn hashicorp(page: &Page<'_>) -> Option<(System, Sample)> {
    let program = page.prefix("_raft_")?;
    let system = match program {
        "nomad" => System::Nomad,
        "vault" => System::Vault,
        _ => System::Consul,
    };
    let own = |name: &str| page.value(&format!("{program}_raft_{name}"));
    let is_leader = page.value("consul_server_isLeader").or_else(|| page.value("vault_core_active"));
    // Older versions measure the disk separately for each role.
    let of_log = |part: &str| {
        let roles = ["leader_dispatchLog", "rpc_appendEntries_storeLogs"].into_iter();
        let sum = roles.filter_map(|log| own(&format!("{log}_{part}"))).reduce(|one, other| one + other);
        own(&format!("boltdb_storeLogs_{part}")).or(sum)
    };
    let applied =
        ["applied_index", "appliedIndex", "storage_stats_applied_index"].into_iter().find_map(own).map(count);
    let contact = own("leader_lastContact{quantile=\"0.99\"}").filter(|ms| ms.is_finite());
    let sample = Sample {
        role: is_leader.filter(|is_leader| *is_leader > 0.0).map(|_| Role::Leader),
        commit: applied,
        applied,
        last: own("last_index").or_else(|| own("lastIndex")).map(count),
        quorum_age_s: contact.map(|ms| ms / 1000.0),
        fsyncs: of_log("count").map(count),
        fsync_sum_us: of_log("sum").map(|ms| count(ms * 1000.0)),
        votes_asked: own("state_candidate").map(count),
        // Only a leader measures the time since its last contact with followers.
        received: own("leader_lastContact_count").map(count),
        appends: own("rpc_appendEntries_count").map(count),
        peers: Some(Vec::new()),
        ..Sample::default()
    };
    Some((system, sample))
}

/// Derives roles from counters that grew since the last sample of the same server: only a leader measures its contact
/// with followers, and only a candidate starts elections. A role lasts until a leader sends `AppendEntries`.
pub fn roles(samples: &mut [Sample]) {
    let mut last = BTreeMap::new();
    for sample in samples.iter_mut().filter(|sample| sample.reachable) {
        let now = (sample.received, sample.votes_asked, sample.appends);
        let ((contacts, elections, appends), before) =
            last.remove(&sample.server).unwrap_or((now, Role::Follower));
        let role = if sample.received > contacts {
            Role::Leader
        } else if sample.votes_asked > elections {
            Role::Candidate
        } else if sample.appends == appends {
            before
        } else {
            Role::Follower
        };
        last.insert(sample.server.clone(), (now, role));
        sample.role.get_or_insert(role);
    }
}
