//! Prometheus metrics. A metric that etcd also has keeps etcd's name, with the prefix `raftlab_`.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, NoLabelSet, text::encode};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::{MetricType, TypedMetric};
use prometheus_client::registry::Registry;
use raftlab_api::role::Role;
use raftlab_common::format::float;
use raftlab_common::os::memory;
use strum::VariantArray;

use super::Metrics;
use crate::network::wire::Dropped;
use crate::telemetry::syncs::{SYNC_BUCKETS_US, SyncCounts};
use crate::telemetry::traffic::{Kind, Peer, Traffic};

/// Encodes all metrics in the Prometheus text format.
///
/// # Errors
///
/// Returns an error if the encoder fails.
pub fn page(metrics: Metrics) -> Result<String, fmt::Error> {
    let mut registry = Registry::with_prefix("raftlab");
    registry.register_collector(Box::new(metrics));
    let mut text = String::new();
    encode(&mut text, &registry)?;
    Ok(text)
}

/// Encoder for metric families.
struct Page<'a>(DescriptorEncoder<'a>);

impl Page<'_> {
    /// Encodes a metric without labels.
    #[expect(
        clippy::needless_pass_by_value,
        reason = "each metric is made for one call"
    )]
    fn add(&mut self, name: &str, help: &str, metric: impl EncodeMetric) -> fmt::Result {
        let encoder = self
            .0
            .encode_descriptor(name, help, None, metric.metric_type())?;
        metric.encode(encoder)
    }

    /// Encodes a family of metrics. Each one comes with its values of the `labels`.
    fn family<M: EncodeMetric + TypedMetric, const N: usize>(
        &mut self,
        name: &str,
        labels: [&str; N],
        help: &str,
        metrics: impl IntoIterator<Item = ([String; N], M)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, M::TYPE)?;
        for (values, metric) in metrics {
            let labelled: Vec<_> = labels.into_iter().zip(values).collect();
            metric.encode(family.encode_family(&labelled)?)?;
        }
        Ok(())
    }
}

impl Collector for Metrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut page = Page(encoder);
        leadership(&mut page, self)?;
        membership(&mut page, self)?;
        requests(&mut page, self)?;
        storage(&mut page, self)?;
        snapshots(&mut page, self)?;
        timing(&mut page, self)?;
        disk(&mut page, self)?;
        messages(&mut page, &self.traffic)?;
        datagrams(&mut page, &self.traffic)?;
        peer_times(&mut page, self)?;
        peer_counts(&mut page, self)?;
        faults(&mut page, self)?;
        process(&mut page, self)
    }
}

/// Encodes the server's role and term, and what it knows of the leader.
fn leadership(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let status = &metrics.status;

    // `metrics.leader()` names a leader only if there is recent evidence that it works. So a leader that is cut off
    // from its majority reports 0 for these two gauges, while the gauge `role` below still says that it leads.
    page.add(
        "has_leader",
        "1 if this server knows the leader, else 0",
        gauge(metrics.leader().is_some()),
    )?;
    page.add(
        "is_leader",
        "1 if this server is the leader, else 0",
        gauge(metrics.leader() == Some(status.server)),
    )?;
    page.add(
        "leader_changes_seen",
        "Leader changes that this server saw",
        counter(metrics.leader_changes),
    )?;
    page.add("term", "Current term", gauge(status.term.0))?;

    let roles = Role::VARIANTS
        .iter()
        .map(|role| ([role.to_string()], real(status.role == *role)));
    page.family(
        "role",
        ["role"],
        "1 for the current role of the server, 0 for the others",
        roles,
    )?;

    let age_us = if status.role == Role::Leader {
        quorum_age_us(metrics)
    } else {
        None
    };
    let help = "Time since the leader last had contact with a majority; -1 if it had none, or on other servers";
    page.add(
        "quorum_ack_age_seconds",
        help,
        real(age_us.map_or(-1.0, seconds)),
    )
}

/// Returns the age of the leader's latest contact with a majority, in microseconds. The leader itself has age 0.
fn quorum_age_us(metrics: &Metrics) -> Option<u64> {
    let status = &metrics.status;
    let peers = metrics.traffic.by_peer();
    let heard_at = |voter| {
        if voter == status.server {
            Some(metrics.now_us)
        } else {
            peers.get(&voter)?.round_trip.heard_at()
        }
    };

    let majority_heard_at = status.membership.voters().quorum_value(heard_at)?;
    Some(metrics.now_us.saturating_sub(majority_heard_at))
}

fn membership(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let status = &metrics.status;
    let help = "Index of the configuration in force; 0 for the initial one";
    page.add("config_index", help, gauge(status.membership_at.0))?;

    let members = super::members(status, &metrics.addresses).members;
    let members = members
        .into_iter()
        .map(|member| ([member.server, member.standing.to_string()], real(1)));
    page.family(
        "member",
        ["server", "standing"],
        "1 for each server in the configuration",
        members,
    )?;

    page.add(
        "quorum",
        "Number of acknowledgements that commit an entry",
        gauge(status.membership.voters().majority()),
    )
}

/// Encodes the counts of writes and reads.
fn requests(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let status = &metrics.status;
    let count = status.counters;

    page.add(
        "proposals_committed",
        "Last index known as committed (commitIndex)",
        counter(status.commit.0),
    )?;
    page.add(
        "proposals_applied",
        "Last applied index (lastApplied)",
        counter(status.applied.0),
    )?;
    page.add(
        "proposals_pending",
        "Commands and changes that clients wait for",
        gauge(status.proposals),
    )?;
    page.add(
        "proposals_failed",
        "Proposals replaced by another leader's entries",
        counter(count.replaced),
    )?;
    page.add(
        "entries_truncated",
        "Entries that conflicted with a leader's log",
        counter(count.truncated),
    )?;
    page.add(
        "requests_refused",
        "Requests refused because too many were waiting",
        counter(metrics.refused),
    )?;

    page.add("reads", "Reads answered", counter(count.reads))?;
    page.add(
        "reads_refused",
        "Reads refused after a loss of leadership",
        counter(count.reads_refused),
    )?;
    page.add(
        "reads_pending",
        "Reads that clients wait for",
        gauge(status.reads),
    )
}

/// Encodes the sizes of the log and the store.
fn storage(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let status = &metrics.status;
    page.add(
        "log_last_index",
        "Index of the last entry in the log",
        gauge(status.last.0),
    )?;
    page.add(
        "log_base_index",
        "Index of the last entry covered by a snapshot",
        gauge(status.base.0),
    )?;

    page.add("keys", "Number of keys", gauge(status.keys))?;
    page.add(
        "db_total_size_in_bytes",
        "Size of the store, as the quota counts it",
        gauge(status.store_bytes),
    )?;
    page.add(
        "quota_backend_bytes",
        "Size of the store at which puts are refused",
        gauge(status.quota.bytes()),
    )?;
    page.add(
        "requests_over_quota",
        "Requests refused because of the quota",
        counter(status.counters.over_quota),
    )
}

fn snapshots(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let count = metrics.status.counters;
    page.add(
        "snapshot_taken",
        "Snapshots taken by this server",
        counter(count.snapshots_taken),
    )?;
    page.add(
        "snapshot_installed",
        "Snapshots installed from a leader",
        counter(count.snapshots_installed),
    )?;
    page.add(
        "snapshot_failed",
        "Snapshots given up because the disk was full",
        counter(count.snapshots_failed),
    )?;
    page.add(
        "snapshot_chunks_ignored",
        "Chunks received but not used",
        counter(count.chunks_ignored),
    )
}

/// Encodes timeouts, settings and clocks, which help to interpret the other metrics.
fn timing(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let timing = metrics.status.timing;
    let time = |micros| real(seconds(micros));
    page.add(
        "heartbeat_interval_seconds",
        "Interval between heartbeats",
        time(timing.heartbeat().0),
    )?;
    let help = "Minimum election timeout; the actual one is random, up to twice as long";
    page.add("election_timeout_seconds", help, time(timing.election().0))?;

    let features = metrics.status.features;
    page.add(
        "pre_vote",
        "1 if pre-vote is enabled, else 0",
        gauge(features.pre_vote),
    )?;
    page.add(
        "check_quorum",
        "1 if check-quorum is enabled, else 0",
        gauge(features.check_quorum),
    )?;

    let uptime = metrics.now_us.saturating_sub(metrics.started_us);
    page.add(
        "uptime_seconds",
        "Time since the server started",
        time(uptime),
    )?;
    let help = "Reading of the clock that timers use; it is wrong unless it advances at the speed of real time";
    page.add("timers_clock_seconds", help, time(metrics.timers_us))
}

fn disk(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let SyncCounts { buckets, sum_us } = metrics.syncs.counts();
    let total = buckets.iter().sum();
    let upper_bounds = SYNC_BUCKETS_US
        .map(seconds)
        .into_iter()
        .chain([f64::INFINITY]);
    let buckets: Vec<(f64, u64)> = upper_bounds.zip(buckets).collect();

    let name = "wal_fsync_duration_seconds";
    let help = "Duration of writes to the log, including fsync";
    let mut metric = page
        .0
        .encode_descriptor(name, help, None, MetricType::Histogram)?;
    metric.encode_histogram::<NoLabelSet>(seconds(sum_us), total, &buckets, None)
}

/// Encodes the counts of Raft's messages, by type.
fn messages(page: &mut Page<'_>, traffic: &Traffic) -> fmt::Result {
    let kinds = || Kind::ALL.iter().map(|kind| [kind.name().to_string()]);
    let sent = kinds().zip(traffic.sent.iter().map(atomic_counter));
    page.family("messages_sent", ["type"], "Messages sent, by type", sent)?;

    let received = kinds().zip(traffic.received.iter().map(atomic_counter));
    page.family(
        "messages_received",
        ["type"],
        "Messages received, by type",
        received,
    )?;

    let votes = [
        (["vote", "granted"], Kind::VoteGranted),
        (["vote", "refused"], Kind::VoteRefused),
        (["pre_vote", "granted"], Kind::PreVoteGranted),
        (["pre_vote", "refused"], Kind::PreVoteRefused),
    ];
    let votes = votes.map(|(labels, kind)| {
        let count = atomic_counter(&traffic.received[kind as usize]);
        (labels.map(String::from), count)
    });
    page.family(
        "votes",
        ["kind", "result"],
        "Votes and pre-votes received, by result",
        votes,
    )
}

/// Encodes the counts of dropped datagrams, and of bytes on the network.
fn datagrams(page: &mut Page<'_>, traffic: &Traffic) -> fmt::Result {
    let mut dropped = Vec::new();
    for (reason, count) in Dropped::VARIANTS.iter().zip(&traffic.dropped) {
        dropped.push(([reason.to_string()], atomic_counter(count)));
    }
    // `overflow` means that too many datagrams were waiting for the core.
    dropped.push((["overflow".into()], atomic_counter(&traffic.overflowed)));
    page.family(
        "datagrams_dropped",
        ["reason"],
        "Datagrams dropped, by reason",
        dropped,
    )?;

    page.add(
        "network_peer_sent_bytes",
        "Bytes sent to other servers",
        atomic_counter(&traffic.sent_bytes),
    )?;
    page.add(
        "network_peer_received_bytes",
        "Bytes received from them",
        atomic_counter(&traffic.received_bytes),
    )?;
    page.add(
        "network_unsent",
        "Messages that could not be sent",
        atomic_counter(&traffic.unsent),
    )
}

/// Encodes the round-trip time and the silence of each peer for which they are known.
fn peer_times(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let mut round_trips = Vec::new();
    let mut silences = Vec::new();
    for (server, peer) in metrics.traffic.by_peer() {
        if let Some(mean) = peer.round_trip.mean() {
            round_trips.push(([server.to_string()], real(mean.as_secs_f64())));
        }
        if let Some(heard_at) = peer.round_trip.heard_at() {
            let age_us = metrics.now_us.saturating_sub(heard_at);
            silences.push(([server.to_string()], real(seconds(age_us))));
        }
    }

    let help = "Round-trip time to a peer, as a moving average";
    page.family("peer_round_trip_time_seconds", ["to"], help, round_trips)?;
    let help = "Time since the last datagram from a peer";
    page.family("peer_heard_age_seconds", ["to"], help, silences)
}

/// Encodes the counters of each peer, and its replication lag.
fn peer_counts(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let peers = metrics.traffic.by_peer();
    let mut add_counters = |name, help, value: fn(&Peer) -> u64| {
        let counters = peers
            .iter()
            .map(|(server, peer)| ([server.to_string()], counter(value(peer))));
        page.family(name, ["to"], help, counters)
    };
    add_counters(
        "peer_datagrams_missing",
        "Datagrams of a peer that did not arrive",
        |peer| peer.missing,
    )?;
    add_counters(
        "peer_datagrams_duplicate",
        "Duplicate datagrams from a peer",
        |peer| peer.duplicates,
    )?;
    add_counters(
        "peer_restarts_seen",
        "Restarts of a peer that this server has seen",
        |peer| peer.restarts,
    )?;

    let status = &metrics.status;
    let lags = status.progress.iter().map(|(server, progress)| {
        let lag = status.last.0.saturating_sub(progress.match_index.0);
        ([server.to_string()], real(float(lag)))
    });
    let help = "Entries that a peer may lack; only on the leader";
    page.family("peer_match_lag", ["to"], help, lags)
}

fn faults(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let counts = metrics.fired.counts().into_iter();
    let fired = counts.map(|count| ([count.fault], counter(count.fired)));
    page.family("faults_fired", ["fault"], "Injected faults, by kind", fired)
}

/// Encodes the resources that the process uses. A simulated server has no process.
fn process(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    if metrics.pid.is_none() {
        return Ok(());
    }
    let Some(usage) = memory::usage() else {
        return Ok(());
    };

    page.add(
        "process_cpu_seconds",
        "CPU time used by this process",
        ConstCounter::new(usage.cpu_time.as_secs_f64()),
    )?;
    page.add(
        "process_resident_memory_bytes",
        "Resident memory of this process",
        gauge(usage.resident_bytes),
    )
}

fn seconds(micros: u64) -> f64 {
    std::time::Duration::from_micros(micros).as_secs_f64()
}

fn counter(value: u64) -> ConstCounter {
    ConstCounter::new(value)
}

fn atomic_counter(value: &AtomicU64) -> ConstCounter {
    counter(value.load(Ordering::Relaxed))
}

fn gauge(value: impl TryInto<i64>) -> ConstGauge {
    ConstGauge::new(value.try_into().unwrap_or(i64::MAX))
}

fn real(value: impl Into<f64>) -> ConstGauge<f64> {
    ConstGauge::new(value.into())
}
