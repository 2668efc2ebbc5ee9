//! Samples of simulated servers, which hand over their metrics as values instead of as text.

use std::collections::BTreeMap;
use std::time::Duration;

use raftlab_replica::metrics::Metrics;
use raftlab_replica::traffic::Kind;

use crate::metrics::count;
use crate::{PeerSample, Sample, System};

impl Sample {
    /// Creates the sample of a simulated server. It is the same as [`Sample::of`] makes of the server's status and page.
    pub fn of_metrics(at_us: u64, metrics: &Metrics) -> Sample {
        let status = &metrics.status;
        let syncs = metrics.syncs.counts();
        let received = Kind::ALL.iter().map(|kind| metrics.received(*kind));
        let quorum_age = metrics.quorum_age_us().map(Duration::from_micros);

        Sample {
            system: Some(System::Raftlab),
            rejected: Some(metrics.refused),
            quorum_age_s: quorum_age.map(|age| age.as_secs_f64()),
            config_index: Some(status.membership_at.0),
            timers_ms: Some(rounded_ms(metrics.timers_us)),
            heartbeat_ms: Some(rounded_ms(status.timing.heartbeat().0)),
            election_ms: Some(rounded_ms(status.timing.election().0)),
            pre_vote: Some(status.features.pre_vote),
            check_quorum: Some(status.features.check_quorum),
            leader_changes: Some(metrics.leader_changes),
            fsyncs: Some(syncs.buckets.iter().sum()),
            fsync_sum_us: Some(syncs.sum_us),
            votes_asked: Some(metrics.sent(Kind::RequestVote)),
            votes_granted: Some(metrics.received(Kind::VoteGranted)),
            votes_refused: Some(metrics.received(Kind::VoteRefused)),
            handovers: Some(metrics.received(Kind::TimeoutNow)),
            received: Some(received.sum()),
            overflowed: Some(metrics.overflowed()),
            peers: Some(peers(metrics)),
            ..Sample::of(at_us, metrics.document(), "")
        }
    }
}

/// Returns what a server knows of each peer, in the alphabetical order of their names.
fn peers(metrics: &Metrics) -> Vec<PeerSample> {
    let mut peers = BTreeMap::<String, PeerSample>::new();
    for (server, traffic) in metrics.traffic.by_peer() {
        let heard_at = traffic.round_trip.heard_at();
        let round_trip = traffic.round_trip.mean();
        let peer = peers.entry(server.to_string()).or_default();
        peer.heard_ms = heard_at.map(|at_us| rounded_ms(metrics.now_us.saturating_sub(at_us)));
        peer.round_trip_us = round_trip.map(|time| count(time.as_secs_f64() * 1e6));
        peer.missing = traffic.missing;
        peer.restarts = traffic.restarts;
    }

    // Only a leader has the progress of its peers.
    let last_index = metrics.status.last.0;
    for (server, progress) in &metrics.status.progress {
        let peer = peers.entry(server.to_string()).or_default();
        peer.lag = Some(last_index.saturating_sub(progress.match_index.0));
    }

    let named = |(server, peer)| PeerSample { server, ..peer };
    peers.into_iter().map(named).collect()
}

/// Converts microseconds to milliseconds by way of seconds, so that they are rounded exactly as those on a page are.
fn rounded_ms(micros: u64) -> u64 {
    count(Duration::from_micros(micros).as_secs_f64() * 1e3)
}
