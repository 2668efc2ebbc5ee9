//! Status of a server at one moment, from `/status` and `/metrics`.
//!
//! It contains what a monitoring system would scrape, and nothing else.

use std::collections::BTreeMap;

use raftlab_node::api::{PeerStatus, StatusDocument};
pub use raftlab_node::role::Role;
use serde::{Deserialize, Serialize};

use crate::metrics::Page;

macro_rules! sample {
    ($($(#[$says:meta])* $field:ident: $of:ty,)*) => {
        /// Status of a server. If it did not answer, only the first three fields are set.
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
    /// Number of entries that the leader's slowest follower is missing. 0 if the server is not the leader.
    max_lag: u64,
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
}

impl Sample {
    /// Creates the sample of a server that did not answer.
    pub fn silent(at_us: u64, server: String) -> Sample {
        Sample { at_us, server, ..Sample::default() }
    }

    /// Creates a sample from a server's answers to `/status` and `/metrics`.
    pub fn of(at_us: u64, status: StatusDocument, page: &str) -> Sample {
        let voters = status.members.voters().map(String::from).collect();
        let peer = |own: PeerStatus| {
            let (server, heard_ms, lag) = (own.server, own.heard_ms_ago, Some(own.lag));
            PeerSample { server, heard_ms, lag, ..PeerSample::default() }
        };
        let page = Sample::of_page(at_us, status.server, page);
        // Other systems have no metrics with our names.
        let peers = page.peers.filter(|peers| !peers.is_empty());
        let peers = peers.or_else(|| Some(status.peers.into_iter().map(peer).collect()));
        Sample {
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
            peers,
            ..page
        }
    }

    /// Creates a sample from metrics alone.
    pub fn of_page(at_us: u64, server: String, page: &str) -> Sample {
        let page = &Page::new(page);
        let own = |name: &str| page.value(&format!("raftlab_{name}"));
        let of_type = |name: &'static str, kind: &'static str| {
            page.values(name)
                .find(|(labels, _)| labels.get("type") == Some(kind))
                .map(|(_, value)| count(value))
        };
        let role = page.values("raftlab_role").find(|(_, value)| *value > 0.0);
        let votes = |result: &'static str| {
            let of_kind = |(labels, _): &(super::metrics::Labels<'_>, f64)| {
                labels.get("kind") == Some("vote") && labels.get("result") == Some(result)
            };
            page.values("raftlab_votes_total").find(of_kind).map(|(_, value)| count(value))
        };
        let members = page
            .values("raftlab_member")
            .filter(|(labels, _)| labels.get("standing") == Some("voter"))
            .filter_map(|(labels, _)| labels.get("server").map(str::to_string));
        let ms = |name: &str| own(name).map(|seconds| count(seconds * 1000.0));
        let fsync = |share| {
            let bound = page.quantile("raftlab_wal_fsync_duration_seconds_bucket", share)?;
            Some(count(bound * 1e6))
        };
        let peers = peers(page);
        Sample {
            at_us,
            server,
            reachable: true,
            role: role.and_then(|(labels, _)| labels.get("role")?.parse().ok()),
            term: own("term").map(count),
            leader: None,
            commit: own("proposals_committed_total").map(count),
            applied: own("proposals_applied_total").map(count),
            last: own("log_last_index").map(count),
            base: own("log_base_index").map(count),
            pending: own("proposals_pending").map(count),
            rejected: own("requests_refused_total").map(count),
            fsync_p50_us: fsync(0.5),
            fsync_p99_us: fsync(0.99),
            quorum_age_s: own("quorum_ack_age_seconds").filter(|age| *age >= 0.0),
            max_lag: Some(peers.iter().filter_map(|peer| peer.lag).max().unwrap_or(0)),
            cpu_seconds: Some(own("process_cpu_seconds").unwrap_or(0.0)),
            rss_bytes: Some(own("process_resident_memory_bytes").map_or(0, count)),
            config_index: own("config_index").map(count),
            voters: Some(members.collect()),
            uptime_ms: ms("uptime_seconds"),
            timers_ms: ms("timers_clock_seconds"),
            heartbeat_ms: ms("heartbeat_interval_seconds"),
            election_ms: ms("election_timeout_seconds"),
            pre_vote: own("pre_vote").map(|on| on > 0.0),
            check_quorum: own("check_quorum").map(|on| on > 0.0),
            leader_changes: own("leader_changes_seen_total").map(count),
            fsyncs: fsyncs(page, "count").map(count),
            fsync_sum_us: fsyncs(page, "sum").map(|seconds| count(seconds * 1e6)),
            slow_fsyncs: slow_fsyncs(page),
            votes_asked: of_type("raftlab_messages_sent_total", "request_vote"),
            votes_granted: votes("granted"),
            votes_refused: votes("refused"),
            handovers: of_type("raftlab_messages_received_total", "timeout_now"),
            received: Some(
                page.values("raftlab_messages_received_total").map(|(_, value)| count(value)).sum(),
            ),
            overflowed: page
                .values("raftlab_datagrams_dropped_total")
                .find(|(labels, _)| labels.get("reason") == Some("overflow"))
                .map(|(_, value)| count(value)),
            peers: Some(peers),
            ..Sample::default()
        }
    }

    /// Returns the time since the leader's last contact with a majority, in microseconds.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "an age is at least 0")]
    pub fn quorum_age_us(&self) -> Option<u64> {
        self.quorum_age_s.map(|seconds| (seconds.max(0.0) * 1e6).round() as u64)
    }

    /// Returns the state of another server, as far as this one knows.
    pub fn peer(&self, server: &str) -> Option<&PeerSample> {
        self.peers.iter().flatten().find(|peer| peer.server == server)
    }
}

/// Returns the `count` or the `sum` of fsync latencies. A run on etcd has etcd's metrics.
fn fsyncs(page: &Page<'_>, part: &str) -> Option<f64> {
    let names = ["raftlab_wal", "etcd_disk_wal"];
    names.iter().find_map(|wal| page.value(&format!("{wal}_fsync_duration_seconds_{part}")))
}

/// Returns the number of etcd's fsyncs that took longer than 128 ms.
pub fn slow_fsyncs(page: &Page<'_>) -> Option<u64> {
    let all = page.value("etcd_disk_wal_fsync_duration_seconds_count")?;
    let mut buckets = page.values("etcd_disk_wal_fsync_duration_seconds_bucket");
    let (_, fast) = buckets.find(|(labels, _)| labels.get("le") == Some("0.128"))?;
    Some(count(all - fast))
}

/// Reads the metrics about each peer.
fn peers(page: &Page<'_>) -> Vec<PeerSample> {
    let mut peers = BTreeMap::<&str, PeerSample>::new();
    let mut take = |name: &'static str, put: fn(&mut PeerSample, f64)| {
        for (labels, value) in page.values(name) {
            if let Some(to) = labels.get("to") {
                put(peers.entry(to).or_default(), value);
            }
        }
    };
    take("raftlab_peer_heard_age_seconds", |peer, age| peer.heard_ms = Some(count(age * 1000.0)));
    take("raftlab_peer_round_trip_time_seconds", |peer, time| peer.round_trip_us = Some(count(time * 1e6)));
    take("raftlab_peer_match_lag", |peer, lag| peer.lag = Some(count(lag)));
    take("raftlab_peer_datagrams_missing_total", |peer, missing| peer.missing = count(missing));
    take("raftlab_peer_restarts_seen_total", |peer, restarts| peer.restarts = count(restarts));
    peers.into_iter().map(|(server, peer)| PeerSample { server: server.to_string(), ..peer }).collect()
}

/// Converts the value of a counter.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a count that is at least 0")]
pub fn count(value: f64) -> u64 {
    value.max(0.0).round() as u64
}
