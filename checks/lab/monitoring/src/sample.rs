//! Status of a server at one moment, from `/status` and `/metrics`.
//!
//! It contains what a monitoring system would scrape, and nothing else.

use std::collections::BTreeMap;

use raftlab_replica::api::{PeerStatus, StatusDocument};
pub use raftlab_replica::role::Role;
use serde::{Deserialize, Serialize};

use crate::metrics::{Page, count};
use crate::systems::System;

macro_rules! sample {
    ($($(#[$says:meta])* $field:ident: $of:ty,)*) => {
        /// Status of a server. If it did not answer, only the first three fields and `hangs` are set.
        #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
        pub struct Sample {
            /// Time of the request, in microseconds on the monotonic clock of the process that sent it.
            pub at_us: u64,
            /// Name of the server.
            pub server: String,
            /// True if the server answered.
            pub reachable: bool,
            $($(#[$says])* #[serde(default, skip_serializing_if = "Option::is_none")] pub $field: Option<$of>,)*
        }
    };
}

sample! {
    /// True if the server did not answer although it accepted the connection, as a paused process does.
    hangs: bool,
    /// The system that the server runs. `None` if its metrics were not read.
    system: System,
    /// Role of the server.
    role: Role,
    /// Current term of the server.
    term: u64,
    /// Leader, as far as the server knows.
    leader: String,
    /// Index of the last entry that the server knows to be committed (commitIndex).
    commit: u64,
    /// Index of the last entry that the server has applied (lastApplied).
    applied: u64,
    /// Index of the last entry in the server's log.
    last: u64,
    /// Index of the last entry that the server's snapshot covers.
    base: u64,
    /// Number of clients that wait for a response of the server. In a sample from metrics alone, only those with a
    /// write or a membership change.
    pending: u64,
    /// Number of requests that the server has rejected since its start because too many were waiting.
    rejected: u64,
    /// Median latency of the server's latest fsyncs, in microseconds.
    fsync_p50_us: u64,
    /// 99th percentile of the latency of the server's latest fsyncs, in microseconds.
    fsync_p99_us: u64,
    /// Time since the leader's last contact with a majority, in seconds. `None` if the server is not the leader.
    quorum_age_s: f64,
    /// CPU time of the server's process since its start, in seconds.
    cpu_seconds: f64,
    /// Resident memory of the server's process, in bytes.
    rss_bytes: u64,
    /// Index of the log entry with the server's current configuration. 0 for the initial one.
    config_index: u64,
    /// Voters in the server's current configuration.
    voters: Vec<String>,
    /// Time since the server's start, in milliseconds.
    uptime_ms: u64,
    /// Reading of the clock that drives the server's timers, in milliseconds.
    timers_ms: u64,
    /// Heartbeat interval, in milliseconds.
    heartbeat_ms: u64,
    /// Minimum election timeout, in milliseconds.
    election_ms: u64,
    /// True if pre-vote is enabled.
    pre_vote: bool,
    /// True if check-quorum is enabled.
    check_quorum: bool,
    /// Number of leader changes that the server has seen since its start.
    leader_changes: u64,
    /// Number of the server's fsyncs since its start.
    fsyncs: u64,
    /// Total duration of the server's fsyncs since its start, in microseconds.
    fsync_sum_us: u64,
    /// Number of the server's fsyncs since its start that took longer than 128 ms. Known for etcd only.
    slow_fsyncs: u64,
    /// Number of requests since its start that took the server over 100 ms. Known for etcd only.
    slow_applies: u64,
    /// Number of heartbeats since its start that the server sent too late. Known for etcd only.
    late_heartbeats: u64,
    /// ID of the member, as etcd's logs and metrics write it.
    member_id: String,
    /// Number of `RequestVote` messages that the server has sent.
    votes_asked: u64,
    /// Number of votes that other servers have granted to this one.
    votes_granted: u64,
    /// Number of votes that other servers have refused to this one.
    votes_refused: u64,
    /// Number of leadership transfers to this server (`TimeoutNow`).
    handovers: u64,
    /// Number of messages received from other servers.
    received: u64,
    /// Number of `AppendEntries` requests received. Only for hashicorp/raft, where an increase identifies a follower.
    appends: u64,
    /// Number of datagrams dropped because the queue was full.
    overflowed: u64,
    /// State of the other servers, as far as this one knows.
    peers: Vec<PeerSample>,
}

/// A server's view of another one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct PeerSample {
    /// Name of the other server.
    pub server: String,
    /// Time since the last message from the other server, in milliseconds. `None` if there was none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heard_ms: Option<u64>,
    /// Round-trip time to the other server, in microseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_trip_us: Option<u64>,
    /// Number of entries that the other server is missing, as far as the leader knows. `None` if this server is not the
    /// leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<u64>,
    /// Number of datagrams from the other server that did not arrive.
    #[serde(default)]
    pub missing: u64,
    /// Number of restarts of the other server that this one has seen.
    #[serde(default)]
    pub restarts: u64,
    /// True if there is a connection to the other server. Known for etcd only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_connected: Option<bool>,
    /// Number of bytes sent to the other server, plus the failed attempts. It grows while that is a member. Known for
    /// etcd only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempts: Option<u64>,
}

impl Sample {
    /// Creates the sample of a server that did not answer.
    pub fn silent(at_us: u64, server: String) -> Sample {
        Sample {
            at_us,
            server,
            ..Sample::default()
        }
    }

    /// Creates a sample from a server's answers to `/status` and `/metrics`. The page may be empty.
    pub fn of(at_us: u64, status: StatusDocument, page: &str) -> Sample {
        let metrics = Sample::of_page(at_us, &status.server, Page::new(page)).unwrap_or_default();
        let voters = status.members.voters().map(String::from).collect();

        // Prefer the peers from the metrics, which have more detail. The exception is etcd, the only system whose
        // metrics have a member ID: they identify peers only by ID, while the status has their names.
        let of_status = |peer: PeerStatus| PeerSample {
            server: peer.server,
            heard_ms: peer.heard_ms_ago,
            lag: Some(peer.lag),
            ..PeerSample::default()
        };
        let peers = match metrics.peers {
            Some(peers) if !peers.is_empty() && metrics.member_id.is_none() => peers,
            _ => status.peers.into_iter().map(of_status).collect(),
        };

        Sample {
            at_us,
            server: status.server,
            reachable: true,
            role: Some(status.role),
            term: Some(status.term),
            leader: status.leader,
            commit: Some(status.commit),
            applied: Some(status.applied),
            last: Some(status.last),
            base: Some(status.base),
            pending: Some(status.waiting),
            fsync_p50_us: Some(status.fsync_p50_us),
            fsync_p99_us: Some(status.fsync_p99_us),
            uptime_ms: Some(status.uptime_ms),
            voters: Some(voters),
            peers: Some(peers),
            ..metrics
        }
    }

    /// Creates a sample from the metrics of any [`System`]. `None` if they are not those of a Raft server.
    pub fn of_page(at_us: u64, server: &str, page: Page<'_>) -> Option<Sample> {
        let (system, page) = &System::recognize(page)?;
        let role = role(page);
        if role.is_none() && system.profile().reports_role {
            return None;
        }

        // Systems have different names for the same value.
        let first_of = |names: &[&str]| names.iter().find_map(|name| page.value(name, &[]));
        let number = |name: &str| first_of(&[name]).map(count);
        let ms = |name: &str| first_of(&[name]).map(|seconds| count(seconds * 1e3));
        let labelled = |name: &str, labels: &[(&str, &str)]| page.value(name, labels).map(count);

        let applied = first_of(&["proposals_applied_total", "applied_index", "appliedIndex"]);
        let contact_ms = page.value("leader_lastContact", &[("quantile", "0.99")]);
        let received = page
            .values("messages_received_total")
            .map(|(_, value)| value)
            .reduce(|sum, value| sum + value);
        let started_ms = ms("process_start_time_seconds");

        Some(Sample {
            at_us,
            server: server.to_string(),
            reachable: true,
            system: Some(*system),
            role,
            term: number("term"),
            commit: number("proposals_committed_total").or(applied.map(count)),
            applied: applied.map(count),
            last: first_of(&["log_last_index", "last_index", "lastIndex"]).map(count),
            base: number("log_base_index"),
            pending: number("proposals_pending"),
            rejected: number("requests_refused_total"),
            quorum_age_s: first_of(&["quorum_ack_age_seconds"])
                .or(contact_ms.map(|ms| ms / 1e3))
                .filter(|seconds| *seconds >= 0.0),
            cpu_seconds: first_of(&["process_cpu_seconds", "process_cpu_seconds_total"]),
            rss_bytes: number("process_resident_memory_bytes"),
            config_index: number("config_index"),
            voters: number("config_index").map(|_| voters(page)),
            uptime_ms: ms("uptime_seconds")
                .or(started_ms.map(|start| (at_us / 1000).saturating_sub(start))),
            timers_ms: ms("timers_clock_seconds"),
            heartbeat_ms: ms("heartbeat_interval_seconds"),
            election_ms: ms("election_timeout_seconds"),
            pre_vote: number("pre_vote").map(|on| on > 0),
            check_quorum: number("check_quorum").map(|on| on > 0),
            leader_changes: number("leader_changes_seen_total"),
            slow_applies: number("slow_apply_total"),
            late_heartbeats: number("heartbeat_send_failures_total"),
            member_id: page
                .values("id")
                .find_map(|(labels, _)| labels.get("server_id"))
                .map(str::to_string),
            votes_asked: labelled("messages_sent_total", &[("type", "request_vote")])
                .or(number("state_candidate")),
            votes_granted: labelled("votes_total", &[("kind", "vote"), ("result", "granted")]),
            votes_refused: labelled("votes_total", &[("kind", "vote"), ("result", "refused")]),
            handovers: labelled("messages_received_total", &[("type", "timeout_now")]),
            received: received.map(count).or(number("leader_lastContact_count")),
            appends: number("rpc_appendEntries_count"),
            overflowed: labelled("datagrams_dropped_total", &[("reason", "overflow")]),
            peers: Some(peers(page)),
            ..disk(page)
        })
    }

    /// Returns the time since the leader's last contact with a majority, in microseconds.
    pub fn quorum_age_us(&self) -> Option<u64> {
        self.quorum_age_s.map(|seconds| count(seconds * 1e6))
    }

    /// Returns whether the server is the leader, by its own account.
    pub fn is_leader(&self) -> bool {
        self.role == Some(Role::Leader)
    }

    /// Returns the time since the last message from another server, in milliseconds.
    pub fn heard_ms(&self, server: &str) -> Option<u64> {
        self.peer(server)?.heard_ms
    }

    /// Returns the state of another server, as far as this one knows.
    pub fn peer(&self, server: &str) -> Option<&PeerSample> {
        self.peers
            .iter()
            .flatten()
            .find(|peer| peer.server == server)
    }
}

/// Reads the role. The metrics of hashicorp/raft show at most whether a server leads.
fn role(page: &Page<'_>) -> Option<Role> {
    let is_set = |name: &str| page.value(name, &[]).map(|value| value > 0.0);

    // raftlab has a gauge for each role, of which one is set.
    if is_set("role").is_some() {
        let (labels, _) = page.values("role").find(|(_, value)| *value > 0.0)?;
        return labels.get("role")?.parse().ok();
    }

    let is_leader = ["is_leader", "consul_server_isLeader"]
        .into_iter()
        .find_map(is_set)?;
    if is_leader {
        Some(Role::Leader)
    } else if is_set("has_leader")? {
        Some(Role::Follower)
    } else {
        // etcd's metrics show no candidates. A server without a leader is about to start an election, or in one.
        Some(Role::PreCandidate)
    }
}

/// Reads the metrics about fsyncs.
fn disk(page: &Page<'_>) -> Sample {
    let wal = |part: &str| page.value(&format!("wal_fsync_duration_seconds_{part}"), &[]);
    // etcd and raftlab measure their fsyncs in seconds. hashicorp/raft measures how long it takes to store entries, in
    // milliseconds, and its older versions have a separate timer for each role.
    let store = |part: &str| {
        let timer = |name: &str| page.value(&format!("{name}_{part}"), &[]);
        let by_role = ["leader_dispatchLog", "rpc_appendEntries_storeLogs"]
            .into_iter()
            .filter_map(timer);
        timer("boltdb_storeLogs").or(by_role.reduce(|sum, value| sum + value))
    };
    let sum_us = match wal("sum") {
        Some(seconds) => Some(seconds * 1e6),
        None => store("sum").map(|ms| ms * 1e3),
    };

    let buckets = "wal_fsync_duration_seconds_bucket";
    let quantile_us = |share| Some(count(page.quantile(buckets, share)? * 1e6));
    let fast = page.value(buckets, &[("le", "0.128")]);
    Sample {
        fsyncs: wal("count").or_else(|| store("count")).map(count),
        fsync_sum_us: sum_us.map(count),
        fsync_p50_us: quantile_us(0.5),
        fsync_p99_us: quantile_us(0.99),
        slow_fsyncs: wal("count").zip(fast).map(|(all, fast)| count(all - fast)),
        ..Sample::default()
    }
}

fn voters(page: &Page<'_>) -> Vec<String> {
    let voters = page
        .values("member")
        .filter(|(labels, _)| labels.get("standing") == Some("voter"));
    voters
        .filter_map(|(labels, _)| labels.get("server").map(str::to_string))
        .collect()
}

/// Reads the metrics about each peer.
fn peers(page: &Page<'_>) -> Vec<PeerSample> {
    let mut peers = BTreeMap::<&str, PeerSample>::new();
    let mut read = |name: &'static str, store: fn(&mut PeerSample, f64)| {
        for (labels, value) in page.values(name) {
            if let Some(peer) = labels.get("to").or_else(|| labels.get("Remote")) {
                store(peers.entry(peer).or_default(), value);
            }
        }
    };

    read("peer_heard_age_seconds", |peer, age| {
        peer.heard_ms = Some(count(age * 1000.0));
    });
    read("peer_round_trip_time_seconds", |peer, time| {
        peer.round_trip_us = Some(count(time * 1e6));
    });
    read("peer_match_lag", |peer, lag| peer.lag = Some(count(lag)));
    read("peer_datagrams_missing_total", |peer, missing| {
        peer.missing = count(missing);
    });
    read("peer_restarts_seen_total", |peer, restarts| {
        peer.restarts = count(restarts);
    });
    read("active_peers", |peer, active| {
        peer.is_connected = Some(active > 0.0);
    });

    // These counters only add to the peers that are already known.
    let sent = page
        .values("peer_sent_bytes_total")
        .chain(page.values("peer_sent_failures_total"));
    for (labels, amount) in sent {
        if let Some(peer) = labels.get("To").and_then(|peer| peers.get_mut(peer)) {
            peer.attempts = Some(peer.attempts.unwrap_or(0).saturating_add(count(amount)));
        }
    }

    peers
        .into_iter()
        .map(|(server, peer)| PeerSample {
            server: server.to_string(),
            ..peer
        })
        .collect()
}
