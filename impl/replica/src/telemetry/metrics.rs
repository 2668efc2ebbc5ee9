//! Metrics and status of a server, as a Prometheus page and as a JSON document. The process and the simulator both use
//! them.

mod page;

use std::sync::Arc;

use raftlab_api::peers::Peers;
use raftlab_api::{Member, Members, PeerStatus, Standing, StatusDocument};
use raftlab_core::{Progress, ReadMode, ServerId, Time};

pub use self::page::page;
use crate::faults::chaos::FaultCounters;
use crate::telemetry::status::Status;
use crate::telemetry::syncs::SyncDurations;
use crate::telemetry::traffic::Traffic;

/// Status and counters of a server at one moment.
#[derive(Clone, Debug)]
pub struct Metrics {
    /// Status of the core and state machine.
    pub status: Arc<Status>,
    /// Cluster id.
    pub cluster: u128,
    /// Process id; `None` in a simulator.
    pub pid: Option<u32>,
    /// Current real time, in microseconds. Times of received datagrams use the same clock.
    pub now_us: u64,
    /// Real time at which the server started, in microseconds on the same clock as `now_us`.
    pub started_us: u64,
    /// Current time in microseconds on the clock that timers use. Faults can distort this clock.
    pub timers_us: u64,
    /// Number of clients that wait for a reply.
    pub waiting: u64,
    /// Number of requests rejected because too many were waiting.
    pub refused: u64,
    /// Number of leader changes that this server has seen.
    pub leader_changes: u64,
    /// Known addresses of servers.
    pub addresses: Peers,
    /// Counters of datagrams.
    pub traffic: Arc<Traffic>,
    /// Durations of disk syncs.
    pub syncs: Arc<SyncDurations>,
    /// Counters of injected faults.
    pub fired: Arc<FaultCounters>,
}

impl Metrics {
    /// Returns the body of `/status`.
    pub fn document(&self) -> StatusDocument {
        let status = &self.status;
        let (fsync_p50_us, fsync_p99_us) = self.syncs.percentiles();

        StatusDocument {
            server: status.server.to_string(),
            cluster: format!("{:032x}", self.cluster),
            founding_id: status
                .founding_id
                .map(|founding_id| founding_id.to_string()),
            version: env!("CARGO_PKG_VERSION").into(),
            pid: self.pid.unwrap_or(0),
            uptime_ms: self.now_us.saturating_sub(self.started_us) / 1000,
            role: status.role,
            term: status.term.0,
            leader: self.leader().map(|leader| leader.to_string()),
            commit: status.commit.0,
            applied: status.applied.0,
            last: status.last.0,
            base: status.base.0,
            members: members(status, &self.addresses),
            waiting: self.waiting,
            sent: self.traffic.sent_by_kind().map(|(_, count)| count).sum(),
            keys: status.keys as u64,
            is_full: status.is_full(),
            read_mode: read_mode(status.features.reads).into(),
            fsync_p50_us,
            fsync_p99_us,
            fsync_slowest_us: self.syncs.slowest_us(Time(self.now_us)),
            peers: self.peers(),
        }
    }

    /// Returns the leader, if the server has recent evidence that it works.
    fn leader(&self) -> Option<ServerId> {
        self.status.evidence.leader(Time(self.timers_us))
    }

    fn peers(&self) -> Vec<PeerStatus> {
        let traffic = self.traffic.by_peer();
        let peer = |(server, progress): &(ServerId, Progress)| {
            let round_trip = traffic.get(server).map(|peer| peer.round_trip);
            let heard = round_trip.and_then(|round_trip| round_trip.heard_at());
            let mean = round_trip.and_then(|round_trip| round_trip.mean());
            PeerStatus {
                server: server.to_string(),
                matched: progress.match_index.0,
                lag: self.status.last.0.saturating_sub(progress.match_index.0),
                heard_ms_ago: heard.map(|heard_us| self.now_us.saturating_sub(heard_us) / 1000),
                round_trip_us: mean.map(raftlab_common::micros),
            }
        };
        self.status.progress.iter().map(peer).collect()
    }
}

/// Returns the members of the cluster according to `status`, with their known addresses.
pub fn members(status: &Status, addresses: &Peers) -> Members {
    let member = |server: ServerId| {
        let address = addresses.get(server);
        Member {
            server: server.to_string(),
            standing: if status.membership.voters().contains(server) {
                Standing::Voter
            } else {
                Standing::Learner
            },
            peer: address.as_ref().map(|address| address.peer.clone()),
            http: address.and_then(|address| address.http),
        }
    };
    Members {
        quorum: status.membership.voters().majority(),
        tolerates: status.membership.tolerates(),
        members: status.membership.servers().map(member).collect(),
        is_pending: status.membership_at > status.commit,
    }
}

fn read_mode(reads: ReadMode) -> &'static str {
    match reads {
        ReadMode::Log => "log",
        ReadMode::Index => "index",
        ReadMode::Lease(_) => "lease",
    }
}
