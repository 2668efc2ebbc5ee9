//! Prometheus metrics. A metric that etcd also has keeps etcd's name, with the prefix `raftlab_`.

use std::collections::BTreeMap;
use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, NoLabelSet, text::encode};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use raftlab_core::NodeId;
use strum::VariantArray;

use super::Metrics;
use crate::role::Role;
use crate::status::Status;
use crate::syncs::SYNC_BUCKETS_US;
use crate::traffic::{Kind, Peer};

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
    fn counter(&mut self, name: &str, help: &str, value: u64) -> fmt::Result {
        let metric = ConstCounter::new(value);
        metric.encode(self.0.encode_descriptor(name, help, None, metric.metric_type())?)
    }

    fn gauge(&mut self, name: &str, help: &str, value: i64) -> fmt::Result {
        let metric = ConstGauge::new(value);
        metric.encode(self.0.encode_descriptor(name, help, None, metric.metric_type())?)
    }

    fn seconds(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        let metric = ConstGauge::new(value);
        metric.encode(self.0.encode_descriptor(name, help, None, metric.metric_type())?)
    }

    fn counters<'b>(
        &mut self,
        name: &str,
        help: &str,
        values: impl IntoIterator<Item = (Vec<(&'b str, String)>, u64)>,
    ) -> fmt::Result {
        let kind = ConstCounter::new(0_u64).metric_type();
        let mut family = self.0.encode_descriptor(name, help, None, kind)?;
        for (labels, value) in values {
            ConstCounter::new(value).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }

    fn gauges<'b>(
        &mut self,
        name: &str,
        help: &str,
        values: impl IntoIterator<Item = (Vec<(&'b str, String)>, f64)>,
    ) -> fmt::Result {
        let kind = ConstGauge::new(0_f64).metric_type();
        let mut family = self.0.encode_descriptor(name, help, None, kind)?;
        for (labels, value) in values {
            ConstGauge::new(value).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }
}

impl Collector for Metrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut page = Page(encoder);
        leadership(&mut page, self)?;
        proposals(&mut page, self)?;
        configuration(&mut page, &self.status)?;
        timing(&mut page, self)?;
        disk(&mut page, self)?;
        network(&mut page, self)?;
        peers(&mut page, self)?;
        faults(&mut page, self)?;
        if self.pid.is_some() { process(&mut page) } else { Ok(()) }
    }
}

fn leadership(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let status = &metrics.status;
    let is_leader = status.role == Role::Leader;
    page.gauge(
        "has_leader",
        "1 if this server knows the current leader, else 0",
        status.leader.is_some().into(),
    )?;
    page.gauge("is_leader", "1 if this server is the leader, else 0", is_leader.into())?;
    page.counter(
        "leader_changes_seen",
        "Number of leader changes that this server has seen",
        metrics.leader_changes,
    )?;
    page.gauge("term", "Current term", signed(status.term.0))?;
    page.gauges(
        "role",
        "1 for the current role of the server, 0 for the others",
        Role::VARIANTS
            .iter()
            .map(|role| (vec![("role", role.to_string())], f64::from(u8::from(status.role == *role)))),
    )?;
    let age = is_leader.then(|| quorum_age_us(metrics)).flatten();
    page.seconds(
        "quorum_ack_age_seconds",
        "Time since the leader last had contact with a majority; -1 if this server is not the leader or has had no such contact",
        age.map_or(-1.0, seconds),
    )
}

/// Returns the age of the leader's latest contact with a majority, in microseconds. The leader itself has age 0.
fn quorum_age_us(metrics: &Metrics) -> Option<u64> {
    let Metrics { status, now_us: now, .. } = metrics;
    let known = metrics.traffic.by_peer();
    let mut ages: Vec<_> = status
        .membership
        .voters()
        .iter()
        .map(|voter| {
            if voter == status.server {
                return Some(0);
            }
            known.get(&voter).and_then(|peer| peer.round_trip.heard_at()).map(|at| now.saturating_sub(at))
        })
        .map(|age| age.unwrap_or(u64::MAX))
        .collect();
    ages.sort_unstable();
    ages.get(status.membership.voters().majority().checked_sub(1)?).copied().filter(|age| *age < u64::MAX)
}

fn proposals(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let status = &metrics.status;
    let counters = status.counters;
    page.counter(
        "proposals_committed",
        "Index of the last entry known to be committed (commitIndex)",
        status.commit.0,
    )?;
    page.counter("proposals_applied", "Index of the last applied entry (lastApplied)", status.applied.0)?;
    page.gauge(
        "proposals_pending",
        "Commands and membership changes that clients are waiting for",
        signed(status.proposals as u64),
    )?;
    page.counter(
        "proposals_failed",
        "Commands and membership changes replaced by another leader's entries",
        counters.replaced,
    )?;
    page.counter(
        "entries_truncated",
        "Uncommitted entries removed because they conflicted with a leader's log",
        counters.truncated,
    )?;
    page.counter("requests_refused", "Requests refused because too many were waiting", metrics.refused)?;
    page.counter("reads", "Reads answered", counters.reads)?;
    page.counter(
        "reads_refused",
        "Reads refused because this server had lost leadership",
        counters.reads_refused,
    )?;
    page.gauge("reads_pending", "Reads that clients are waiting for", signed(status.reads as u64))?;
    page.gauge("log_last_index", "Index of the last entry in the log", signed(status.last.0))?;
    page.gauge("log_base_index", "Index of the last entry covered by a snapshot", signed(status.base.0))?;
    page.gauge("keys", "Number of keys", signed(status.keys as u64))?;
    page.counter("snapshot_taken", "Snapshots taken by this server", counters.snapshots_taken)?;
    page.counter(
        "snapshot_installed",
        "Snapshots received from a leader, and installed",
        counters.snapshots_installed,
    )?;
    page.counter("snapshot_chunks_ignored", "Snapshot chunks received but not used", counters.chunks_ignored)
}

fn configuration(page: &mut Page<'_>, status: &Status) -> fmt::Result {
    let standing = |name: &'static str, servers: Vec<NodeId>| {
        servers
            .into_iter()
            .map(move |server| (vec![("server", server.to_string()), ("standing", name.to_string())], 1.0))
    };
    let (voters, learners) =
        (status.membership.voters().iter().collect(), status.membership.learners().collect());
    page.gauge(
        "config_index",
        "Index of the configuration in force; 0 for the initial one",
        signed(status.membership_at.0),
    )?;
    page.gauges(
        "member",
        "1 for each server in the configuration",
        standing("voter", voters).chain(standing("learner", learners)),
    )?;
    page.gauge(
        "quorum",
        "Number of acknowledgements that commit an entry",
        signed(status.membership.voters().majority() as u64),
    )
}

/// Encodes timeouts, settings and clocks, which help to interpret the other metrics.
fn timing(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let Status { timing, pre_vote, check_quorum, .. } = *metrics.status;
    page.seconds(
        "heartbeat_interval_seconds",
        "Interval between a leader's heartbeats",
        seconds(timing.heartbeat().0),
    )?;
    page.seconds(
        "election_timeout_seconds",
        "Minimum election timeout; the actual one is random, up to twice as long",
        seconds(timing.election().0),
    )?;
    page.gauge("pre_vote", "1 if pre-vote is enabled, else 0", pre_vote.into())?;
    page.gauge("check_quorum", "1 if check-quorum is enabled, else 0", check_quorum.into())?;
    let uptime = metrics.now_us.saturating_sub(metrics.started_us);
    page.seconds("uptime_seconds", "Time since the server started", seconds(uptime))?;
    page.seconds(
        "timers_clock_seconds",
        "Reading of the clock that timers use; if it does not advance at the speed of real time, it is wrong",
        seconds(metrics.timers_us),
    )
}

fn disk(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let counts = metrics.syncs.counts();
    let total: u64 = counts.buckets.iter().sum();
    let bounds = SYNC_BUCKETS_US.iter().map(|bound| seconds(*bound)).chain([f64::MAX]);
    let buckets: Vec<(f64, u64)> = bounds.zip(counts.buckets.iter().copied()).collect();
    let (name, help) = ("wal_fsync_duration_seconds", "Duration of writes to the log, including fsync");
    let mut metric =
        page.0.encode_descriptor(name, help, None, prometheus_client::metrics::MetricType::Histogram)?;
    metric.encode_histogram::<NoLabelSet>(seconds(counts.sum_us), total, &buckets, None)
}

fn network(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let traffic = &metrics.traffic;
    let by_kind = |(kind, count): (&str, u64)| (vec![("type", kind.to_string())], count);
    page.counters("messages_sent", "Messages sent, by type", traffic.sent_by_kind().map(by_kind))?;
    page.counters(
        "messages_received",
        "Messages received, by type",
        traffic.received_by_kind().map(by_kind),
    )?;
    let votes = [
        ("vote", "granted", Kind::VoteGranted),
        ("vote", "refused", Kind::VoteRefused),
        ("pre_vote", "granted", Kind::PreVoteGranted),
        ("pre_vote", "refused", Kind::PreVoteRefused),
    ];
    let votes = votes.map(|(kind, result, of)| {
        (vec![("kind", kind.to_string()), ("result", result.to_string())], traffic.received_of(of))
    });
    page.counters("votes", "Votes and pre-votes received, by result", votes)?;
    let by_reason = |(why, count): (&str, u64)| (vec![("reason", why.to_string())], count);
    page.counters(
        "datagrams_dropped",
        "Datagrams dropped, by reason",
        traffic.dropped_by_reason().map(by_reason),
    )?;
    let (sent, received, unsent) = traffic.totals();
    page.counter("network_peer_sent_bytes", "Bytes sent to other servers", sent)?;
    page.counter("network_peer_received_bytes", "Bytes received from other servers", received)?;
    page.counter("network_unsent", "Messages that could not be sent", unsent)
}

fn peers(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let status = &metrics.status;
    let to = |server: &NodeId| vec![("to", server.to_string())];
    let (known, now) = (metrics.traffic.by_peer(), metrics.now_us);
    let each = |of: &dyn Fn(&Peer) -> Option<f64>| -> Vec<_> {
        known.iter().filter_map(|(server, peer)| Some((to(server), of(peer)?))).collect()
    };
    let round_trip = each(&|peer| peer.round_trip.mean().map(|mean| mean.as_secs_f64()));
    page.gauges(
        "peer_round_trip_time_seconds",
        "Round-trip time to a peer, as a moving average",
        round_trip,
    )?;
    let heard = each(&|peer| peer.round_trip.heard_at().map(|at| seconds(now.saturating_sub(at))));
    page.gauges("peer_heard_age_seconds", "Time since the last datagram from a peer", heard)?;
    let count = |of: &dyn Fn(&Peer) -> u64| -> BTreeMap<NodeId, u64> {
        known.iter().map(|(server, peer)| (*server, of(peer))).collect()
    };
    let counters = [
        ("peer_datagrams_missing", "Datagrams of a peer that did not arrive", count(&|peer| peer.missing)),
        ("peer_datagrams_duplicate", "Duplicate datagrams from a peer", count(&|peer| peer.duplicates)),
        ("peer_restarts_seen", "Restarts of a peer that this server has seen", count(&|peer| peer.restarts)),
    ];
    for (name, help, counts) in counters {
        page.counters(name, help, counts.iter().map(|(server, count)| (to(server), *count)))?;
    }
    let lag = status
        .progress
        .iter()
        .map(|(server, progress)| (to(server), to_f64(status.last.0.saturating_sub(progress.match_index.0))));
    page.gauges(
        "peer_match_lag",
        "Number of entries that a peer is not known to have; only on the leader",
        lag,
    )
}

fn faults(page: &mut Page<'_>, metrics: &Metrics) -> fmt::Result {
    let counts = metrics.fired.counts();
    let fired = counts.iter().map(|count| (vec![("fault", count.fault.clone())], count.fired));
    page.counters("faults_fired", "Injected faults, by kind", fired)
}

/// Encodes the resource usage of this process.
fn process(page: &mut Page<'_>) -> fmt::Result {
    let Some((cpu_seconds, resident_bytes)) = resource_usage() else { return Ok(()) };
    page.seconds("process_cpu_seconds", "CPU time used by this process", cpu_seconds)?;
    page.gauge("process_resident_memory_bytes", "Resident memory of this process", signed(resident_bytes))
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
    Some((to_f64(ticks) / TICKS, pages * PAGE_BYTES))
}

fn seconds(micros: u64) -> f64 {
    std::time::Duration::from_micros(micros).as_secs_f64()
}

fn signed(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

#[expect(clippy::cast_precision_loss, reason = "the value is only displayed")]
fn to_f64(value: u64) -> f64 {
    value as f64
}
