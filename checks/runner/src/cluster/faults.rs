//! Fault injection on any backend.
//!
//! Every fault is recorded, and declares which counter has to increase: a run in which a fault never took effect proves
//! less than it seems to.

use std::time::Duration;

use raftlab_core::NodeId;
use raftlab_node::chaos::{DiskFault, Fault as Counter};
use raftlab_scenario::{DataFault, Fault, Proposal, Target};
use raftlab_units::Failure;

use super::Cluster;
use crate::record::{Change, ChangeKind, Fact};

/// Time to wait for a leader if a fault needs one.
pub const LEADS_WITHIN: Duration = Duration::from_secs(5);

/// Injects a fault, or repairs one. If `is_required`, waits for a leader if the fault needs one, and the run fails if
/// this fault never takes effect. Otherwise the run fails only if no fault of this kind ever takes effect.
///
/// # Errors
///
/// If that is not possible: there is no leader, or a server is running that must be stopped, or the other way round.
pub async fn inject(cluster: &Cluster, fault: &Fault, is_required: bool) -> Result<(), Failure> {
    let within = if is_required {
        LEADS_WITHIN
    } else {
        Duration::ZERO
    };
    let _turn = cluster.backend.take_turn().await;
    let mut fault = fault.clone();
    for target in fault.targets_mut() {
        *target = Target::Server(resolve(cluster, *target, within).await?);
    }
    check(cluster, &mut fault)?;
    let start = |server| cluster.start(server, ChangeKind::Started(Vec::new()));
    match &fault {
        Fault::Stop(Target::Server(server)) => return cluster.stop(*server).await,
        Fault::Start(Some(server)) => return start(*server).await,
        Fault::Start(None) => {
            let stopped = &cluster.run.servers() - &cluster.running();
            if stopped.is_empty() {
                return Err(Failure::data("all servers are already running"));
            }
            // One server that refuses to start does not keep the others down.
            let mut started = Ok(());
            for server in stopped {
                started = started.and(start(server).await);
            }
            return started;
        }
        Fault::MoveLog {
            server: Target::Server(server),
            ..
        } => {
            cluster.stop(*server).await?;
            let moved = carry_out(cluster, &fault, is_required).await;
            return start(*server).await.and(moved);
        }
        Fault::EditCluster {
            server,
            initial_voters,
        } => cluster.edit(*server, initial_voters)?,
        Fault::Propose(Proposal::Add(server)) => cluster.add(*server)?,
        _ => {}
    }
    carry_out(cluster, &fault, is_required).await
}

/// Returns the server that a target stands for now. If the target is a role, waits up to `within` for a leader.
///
/// # Errors
///
/// If there is no such server, or no leader in time.
pub async fn resolve(
    cluster: &Cluster,
    target: Target,
    within: Duration,
) -> Result<NodeId, Failure> {
    match target {
        Target::Server(server) => cluster.run.server(server),
        Target::Leader => cluster.await_leader(within).await,
        Target::Follower => {
            let leader = cluster.await_leader(within).await?;
            let follower = cluster
                .running()
                .into_iter()
                .find(|server| *server != leader);
            follower.ok_or_else(|| Failure::data("no running server is a follower"))
        }
    }
}

/// Returns an error if a fault is not possible now. Removes duplicate servers from each side of a partition.
fn check(cluster: &Cluster, fault: &mut Fault) -> Result<(), Failure> {
    match fault {
        Fault::Partition { from, to, .. } => {
            for side in [&mut *from, &mut *to] {
                side.sort();
                side.dedup();
            }
            if let Some(both) = from.iter().find(|server| to.contains(server)) {
                return Err(Failure::data(format!("{both} is on both sides")));
            }
        }
        Fault::Link { from, to, .. }
        | Fault::Deliver { from, to, .. }
        | Fault::Drop { from, to, .. }
            if from == to =>
        {
            return Err(Failure::data(format!("{from} has no link to itself")));
        }
        Fault::Data(Target::Server(server), data)
            if data.needs_stopped_server() && cluster.backend.is_up(*server) =>
        {
            let message = format!("{server} is running: `stop {server}` before you touch its disk");
            return Err(Failure::data(message));
        }
        Fault::Kill(Target::Server(server))
        | Fault::FailWrite(Target::Server(server))
        | Fault::Pause {
            server: Target::Server(server),
            ..
        }
        | Fault::Disk {
            server: Target::Server(server),
            ..
        }
        | Fault::Skew {
            server: Target::Server(server),
            ..
        }
        | Fault::Jump {
            server: Target::Server(server),
            ..
        }
        | Fault::MoveLog {
            server: Target::Server(server),
            ..
        } => cluster.is_running(*server)?,
        _ => {}
    }
    Ok(())
}

/// Injects a fault and records it. Targets such as `leader` must already be replaced by names of servers.
async fn carry_out(cluster: &Cluster, fault: &Fault, is_required: bool) -> Result<(), Failure> {
    let (run, backend) = (&cluster.run, &cluster.backend);
    let all: Vec<_> = run.servers().into_iter().collect();
    let servers = if matches!(fault, Fault::CutPower(None)) {
        all.clone()
    } else {
        fault.servers()
    };
    let struck = if matches!(fault, Fault::Isolate(_)) {
        &all
    } else {
        &servers
    };
    let (fatal, counters) = (fatal_counter(fault), counters(fault));
    if fatal.is_some() || !counters.is_empty() {
        for server in struck {
            backend.read_metrics(*server).await;
        }
    }
    let (before, text) = (run.fault_counts().clone(), fault.to_string());
    for counter in counters.iter().map(|counter| counter.name()).chain(fatal) {
        if is_required || fatal.is_some() {
            run.fault_counts().expect(&text, struck.clone(), counter);
        } else {
            run.fault_counts().expect_kind(counter, struck);
        }
    }
    let is_crash = matches!(fault, Fault::Kill(_) | Fault::CutPower(_));
    let crashed: Vec<_> = servers
        .iter()
        .filter(|server| is_crash && backend.is_up(**server))
        .collect();
    let (at_us, mut details) = (run.now(), None);
    for injection in fault.injections(&all) {
        // If the injection fails, stop expecting the fault to fire. Servers report their counts again.
        let injected = backend.inject(injection).await;
        details = details.or(injected.inspect_err(|_| *run.fault_counts() = before.clone())?);
    }
    for (counter, server) in fatal
        .into_iter()
        .flat_map(|counter| servers.iter().map(move |server| (counter, server)))
    {
        run.fault_counts().count(*server, counter);
    }
    let change = Change::injected(at_us, fault.clone(), details);
    for server in &crashed {
        run.add(Fact::Change(Change {
            server: Some(**server),
            crashed: backend.incarnation(**server),
            ..change.clone()
        }));
    }
    if crashed.is_empty() {
        run.add(Fact::Change(change));
    }
    Ok(())
}

/// Returns the counter that the run increases itself for a fault: the affected servers are down, and cannot count.
fn fatal_counter(fault: &Fault) -> Option<&'static str> {
    match fault {
        Fault::Kill(_) => Some("kill"),
        Fault::CutPower(_) => Some("power_cut"),
        Fault::Data(_, DataFault::Rot(_)) => Some("disk_rot"),
        Fault::Data(_, DataFault::Wipe | DataFault::Restore) => Some("disk_replaced"),
        _ => None,
    }
}

/// Returns the counters of the servers that must increase after a fault.
fn counters(fault: &Fault) -> Vec<Counter> {
    match fault {
        Fault::Pause { .. } => vec![Counter::Pause],
        Fault::Partition { .. } | Fault::Isolate(_) => vec![Counter::LinkCut],
        Fault::Link { fault, .. } => {
            let counters = [
                (fault.drop > 0.0).then_some(Counter::LinkDrop),
                (fault.duplicate > 0.0).then_some(Counter::LinkDuplicate),
                (fault.delay_ms + fault.jitter_ms > 0.0).then_some(Counter::LinkDelay),
            ];
            counters.into_iter().flatten().collect()
        }
        Fault::Disk {
            fault: DiskFault { stall: true, .. },
            ..
        } => vec![Counter::DiskStall],
        Fault::Disk { .. } => vec![Counter::DiskSlow],
        // A clock that is set right again is no fault.
        Fault::Skew { percent, .. } if (percent - 100.0).abs() > f64::EPSILON => {
            vec![Counter::ClockRate]
        }
        Fault::Jump { .. } => vec![Counter::ClockJump],
        _ => Vec::new(),
    }
}
