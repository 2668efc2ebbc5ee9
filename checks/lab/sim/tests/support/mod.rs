//! Simulated clusters for tests.

use std::sync::Arc;

use raftlab_api::role::Role;
use raftlab_core::{DiskIo, Features, Limits, ServerId, Span, Time, Timing};
use raftlab_replica::replica::ReplicaLimits;
use raftlab_replica::store::SESSIONS_MAX;
use raftlab_sim::{Durations, Flaw, HostBugs, JoinMode, NoObserver, Simulation, Spec};

pub const MS: u64 = 1000;
pub const SECOND: u64 = 1_000_000;

/// Hosts that have one flaw.
#[derive(Debug)]
pub struct Flawed(pub Flaw);

impl HostBugs for Flawed {
    fn has(&self, flaw: Flaw) -> bool {
        flaw == self.0
    }
}

pub fn spec() -> Spec {
    Spec {
        features: Features {
            pre_vote: true,
            check_quorum: true,
            ..Features::default()
        },
        timing: Timing::new(Span(100 * MS), Span(1000 * MS)).unwrap(),
        disk_io: DiskIo::Parallel,
        compaction: None,
        limits: Limits::default(),
        segment_bytes: 64 << 10,
        replica_limits: ReplicaLimits::default(),
        sessions_max: SESSIONS_MAX,
    }
}

pub fn servers(count: u64) -> Vec<ServerId> {
    (1..=count).map(ServerId).collect()
}

/// Returns a cluster in which all servers are running, on hosts with these bugs.
pub fn start_cluster(seed: u64, count: u64, spec: Spec, bugs: Arc<dyn HostBugs>) -> Simulation {
    let simulation = Simulation::new(seed, spec, Durations::default(), Box::new(NoObserver));
    let mut simulation = simulation.with_host_bugs(bugs);
    for id in servers(count) {
        simulation.add(id, JoinMode::InitialVoters(servers(count)));
    }
    for id in servers(count) {
        simulation.start(id).unwrap();
    }
    simulation
}

/// Returns the leader that a majority follows, if there is one.
pub fn leader(simulation: &Simulation) -> Option<ServerId> {
    let statuses: Vec<_> = simulation
        .servers()
        .filter_map(|server| simulation.status(server.id))
        .collect();
    let leads = statuses.iter().filter(|status| status.role == Role::Leader);
    let followed = |id: ServerId| {
        statuses
            .iter()
            .filter(|status| status.leader == Some(id))
            .count()
    };
    let majority = simulation.servers().count() / 2 + 1;
    leads
        .map(|status| status.server)
        .find(|id| followed(*id) >= majority)
}

/// Runs until there is a leader, for at most ten seconds.
pub fn elect_leader(simulation: &mut Simulation) -> ServerId {
    let deadline = Time(simulation.now().0 + 10 * SECOND);
    while simulation.now() < deadline {
        if let Some(leader) = leader(simulation) {
            return leader;
        }
        let until = Time(simulation.now().0 + 10 * MS);
        let _ = simulation.run(until);
    }
    panic!("no leader in ten seconds: {simulation:?}");
}
