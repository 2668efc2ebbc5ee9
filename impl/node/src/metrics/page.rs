//! Prometheus metrics. A metric that etcd also has keeps etcd's name, with the prefix `raftlab_`.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, NoLabelSet, text::encode};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::{MetricType, TypedMetric};
use prometheus_client::registry::Registry;
use raftlab_core::NodeId;
use raftlab_units::format::float;
use strum::VariantArray;

use super::Metrics;
use crate::role::Role;
use crate::syncs::{SYNC_BUCKETS_US, SyncCounts};
use crate::traffic::{Kind, Peer};
use crate::wire::Dropped;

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
        metric.encode(
            self.0
                .encode_descriptor(name, help, None, metric.metric_type())?,
        )
    }

    /// Encodes a family of metrics. Each one comes with its values of the `labels`.
    fn family<M: EncodeMetric + TypedMetric, const N: usize>(
        &mut self,
        (name, labels): (&str, [&str; N]),
        help: &str,
        metrics: impl IntoIterator<Item = ([String; N], M)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, M::TYPE)?;
        metrics.into_iter().try_for_each(|(values, metric)| {
            metric
                .encode(family.encode_family(&labels.into_iter().zip(values).collect::<Vec<_>>())?)
        })
    }
}

impl Collector for Metrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut page = Page(encoder);
        [leadership, log, timing, disk, network, peers]
            .iter()
            .try_for_each(|part| part(&mut page, self))?;
        let fired = self
            .fired
            .counts()
            .into_iter()
            .map(|count| ([count.fault], counter(count.fired)));
        page.family(
            ("faults_fired", ["fault"]),
            "Injected faults, by kind",
            fired,
        )?;
        let Some((cpu_seconds, resident_bytes)) = self.pid.and_then(|_| resource_usage()) else {
            return Ok(());
        };
        page.add(
            "process_cpu_seconds",
            "CPU time used by this process",
            ConstGauge::new(cpu_seconds),
        )?;
        page.add(
            "process_resident_memory_bytes",
            "Resident memory of this process",
            gauge(resident_bytes),
        )
    }
}

fn leadership(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let (status, members) = (&metrics.status, &metrics.status.membership);
    let is_leader = status.role == Role::Leader;
    page.add(
        "has_leader",
        "1 if this server knows the leader, else 0",
        gauge(status.leader.is_some()),
    )?;
    page.add(
        "is_leader",
        "1 if this server is the leader, else 0",
        gauge(is_leader),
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
        ("role", ["role"]),
        "1 for the current role of the server, 0 for the others",
        roles,
    )?;
    let age = is_leader
        .then(|| quorum_age_us(metrics))
        .flatten()
        .map_or(-1.0, seconds);
    let help = "Time since the leader last had contact with a majority; -1 if it had none, or on other servers";
    page.add("quorum_ack_age_seconds", help, real(age))?;
    let help = "Index of the configuration in force; 0 for the initial one";
    page.add("config_index", help, gauge(status.membership_at.0))?;
    let all = super::members(status, &metrics.addresses)
        .members
        .into_iter();
    let all = all.map(|member| ([member.server, member.standing.to_string()], real(1)));
    page.family(
        ("member", ["server", "standing"]),
        "1 for each server in the configuration",
        all,
    )?;
    page.add(
        "quorum",
        "Number of acknowledgements that commit an entry",
        gauge(members.voters().majority()),
    )
}

/// Returns the age of the leader's latest contact with a majority, in microseconds. The leader itself has age 0.
fn quorum_age_us(
    Metrics {
        status,
        now_us,
        traffic,
        ..
    }: &Metrics,
) -> Option<u64> {
    let known = traffic.by_peer();
    let heard_at = |voter| {
        if voter == status.server {
            Some(*now_us)
        } else {
            known.get(&voter)?.round_trip.heard_at()
        }
    };
    Some(now_us.saturating_sub(status.membership.voters().quorum_value(heard_at)?))
}

fn log(
    page: &mut Page<'_>,
    Metrics {
        status, refused, ..
    }: &Metrics,
) -> fmt::Result {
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
        counter(*refused),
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
    )?;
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
        counter(count.over_quota),
    )?;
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
    let (timing, features) = (metrics.status.timing, metrics.status.features);
    let time = |us| real(seconds(us));
    page.add(
        "heartbeat_interval_seconds",
        "Interval between heartbeats",
        time(timing.heartbeat().0),
    )?;
    let help = "Minimum election timeout; the actual one is random, up to twice as long";
    page.add("election_timeout_seconds", help, time(timing.election().0))?;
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

fn disk(page: &mut Page<'_>, Metrics { syncs, .. }: &Metrics) -> fmt::Result {
    let SyncCounts { buckets, sum_us } = syncs.counts();
    let (bounds, total) = (
        SYNC_BUCKETS_US.map(seconds).into_iter().chain([f64::MAX]),
        buckets.iter().sum(),
    );
    let buckets: Vec<(f64, u64)> = bounds.zip(buckets).collect();
    let (name, help) = (
        "wal_fsync_duration_seconds",
        "Duration of writes to the log, including fsync",
    );
    let mut metric = page
        .0
        .encode_descriptor(name, help, None, MetricType::Histogram)?;
    metric.encode_histogram::<NoLabelSet>(seconds(sum_us), total, &buckets, None)
}

fn network(page: &mut Page<'_>, Metrics { traffic, .. }: &Metrics) -> fmt::Result {
    let count = |count: &AtomicU64| counter(count.load(Ordering::Relaxed));
    let kinds = || Kind::ALL.iter().map(|kind| [kind.name().to_string()]);
    let (sent, received) = (
        traffic.sent.iter().map(count),
        traffic.received.iter().map(count),
    );
    page.family(
        ("messages_sent", ["type"]),
        "Messages sent, by type",
        kinds().zip(sent),
    )?;
    page.family(
        ("messages_received", ["type"]),
        "Messages received, by type",
        kinds().zip(received),
    )?;
    let votes = [
        (["vote", "granted"], Kind::VoteGranted),
        (["vote", "refused"], Kind::VoteRefused),
        (["pre_vote", "granted"], Kind::PreVoteGranted),
        (["pre_vote", "refused"], Kind::PreVoteRefused),
    ];
    let votes = votes.map(|(labels, kind)| {
        (
            labels.map(String::from),
            count(&traffic.received[kind as usize]),
        )
    });
    page.family(
        ("votes", ["kind", "result"]),
        "Votes and pre-votes received, by result",
        votes,
    )?;
    // `overflow` means that too many datagrams were waiting for the core.
    let reasons = Dropped::VARIANTS
        .iter()
        .map(|reason| [reason.to_string()])
        .chain([["overflow".into()]]);
    let dropped = traffic
        .dropped
        .iter()
        .chain([&traffic.overflowed])
        .map(count);
    page.family(
        ("datagrams_dropped", ["reason"]),
        "Datagrams dropped, by reason",
        reasons.zip(dropped),
    )?;
    page.add(
        "network_peer_sent_bytes",
        "Bytes sent to other servers",
        count(&traffic.sent_bytes),
    )?;
    page.add(
        "network_peer_received_bytes",
        "Bytes received from them",
        count(&traffic.received_bytes),
    )?;
    page.add(
        "network_unsent",
        "Messages that could not be sent",
        count(&traffic.unsent),
    )
}

fn peers(
    page: &mut Page<'_>,
    Metrics {
        status,
        now_us,
        traffic,
        ..
    }: &Metrics,
) -> fmt::Result {
    let (known, to) = (traffic.by_peer(), |server: &NodeId| [server.to_string()]);
    let mut gauges = |name, help, value: &dyn Fn(&Peer) -> Option<f64>| {
        let values = known
            .iter()
            .filter_map(|(server, peer)| Some((to(server), real(value(peer)?))));
        page.family((name, ["to"]), help, values)
    };
    let round_trip = |peer: &Peer| Some(peer.round_trip.mean()?.as_secs_f64());
    gauges(
        "peer_round_trip_time_seconds",
        "Round-trip time to a peer, as a moving average",
        &round_trip,
    )?;
    let heard = |peer: &Peer| Some(seconds(now_us.saturating_sub(peer.round_trip.heard_at()?)));
    gauges(
        "peer_heard_age_seconds",
        "Time since the last datagram from a peer",
        &heard,
    )?;
    let mut counters = |name, help, value: fn(&Peer) -> u64| {
        page.family(
            (name, ["to"]),
            help,
            known
                .iter()
                .map(|(server, peer)| (to(server), counter(value(peer)))),
        )
    };
    counters(
        "peer_datagrams_missing",
        "Datagrams of a peer that did not arrive",
        |peer| peer.missing,
    )?;
    counters(
        "peer_datagrams_duplicate",
        "Duplicate datagrams from a peer",
        |peer| peer.duplicates,
    )?;
    counters(
        "peer_restarts_seen",
        "Restarts of a peer that this server has seen",
        |peer| peer.restarts,
    )?;
    let lag = |matched: u64| real(float(status.last.0.saturating_sub(matched)));
    let lags = status
        .progress
        .iter()
        .map(|(server, progress)| (to(server), lag(progress.match_index.0)));
    page.family(
        ("peer_match_lag", ["to"]),
        "Entries that a peer may lack; only on the leader",
        lags,
    )
}

/// Returns CPU time in seconds and resident memory in bytes. `None` if the system has no Linux-style `/proc`.
fn resource_usage() -> Option<(f64, u64)> {
    /// Clock ticks per second and page size that `/proc` uses, on the platforms we support.
    const TICKS: f64 = 100.0;
    const PAGE_BYTES: u64 = 4096;
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The program name is in parentheses, and may itself contain spaces and parentheses.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let ticks: u64 = fields.get(11)?.parse::<u64>().ok()? + fields.get(12)?.parse::<u64>().ok()?;
    let pages: u64 = fields.get(21)?.parse().ok()?;
    Some((float(ticks) / TICKS, pages * PAGE_BYTES))
}

fn seconds(micros: u64) -> f64 {
    std::time::Duration::from_micros(micros).as_secs_f64()
}

fn counter(value: u64) -> ConstCounter {
    ConstCounter::new(value)
}

fn gauge(value: impl TryInto<i64>) -> ConstGauge {
    ConstGauge::new(value.try_into().unwrap_or(i64::MAX))
}

fn real(value: impl Into<f64>) -> ConstGauge<f64> {
    ConstGauge::new(value.into())
}
