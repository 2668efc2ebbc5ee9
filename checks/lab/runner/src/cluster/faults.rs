//! Fault injection on any backend.
//!
//! Every fault is recorded, and declares which counter has to increase: a run in which a fault never took effect proves
//! less than it seems to.

use std::time::Duration;

use raftlab_api::chaos::LinkFault;
use raftlab_api::hold::Step;
use raftlab_common::Failure;
use raftlab_core::{ServerId, Timer};
use raftlab_replica::faults::chaos::Fault as Counter;
use raftlab_scenario::{DataFault, Fault, Proposal, Target};

use super::Cluster;
use crate::backend::StopMode;
use crate::record::fault_windows::fault_windows;
use crate::record::{Change, ChangeKind, Fact};

/// Time to wait for a leader if a fault needs one.
pub const LEADS_WITHIN: Duration = Duration::from_secs(5);

/// How much a run insists on a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Insistence {
    /// The run waits for a leader if the fault needs one, and fails if this fault never takes effect.
    Required,
    /// The run does not wait, and fails only if no fault of this kind ever takes effect. This is `try` in a scenario.
    BestEffort,
}

/// Injects a fault or repairs one, and records the change. `insistence` decides whether to wait for a leader, and
/// whether the run fails if this fault never takes effect.
///
/// # Errors
///
/// If that is not possible: there is no leader, or a server is running that must be stopped, or the other way round.
pub async fn inject(
    cluster: &Cluster,
    fault: &Fault,
    insistence: Insistence,
) -> Result<(), Failure> {
    // The turn is a lock. Hold it until this function returns, so that faults are injected one at a time.
    let _turn = cluster.backend.take_turn().await;
    if cluster.run.is_ending() {
        return Err(Failure::data(
            "the run is ending: no fault can be injected any more",
        ));
    }

    // Replace roles such as `leader` by the servers that have them now.
    let leader_timeout = match insistence {
        Insistence::Required => LEADS_WITHIN,
        Insistence::BestEffort => Duration::ZERO,
    };
    let mut fault = fault.clone();
    for target in fault.targets_mut() {
        *target = Target::Server(resolve(cluster, *target, leader_timeout).await?);
    }
    // A side of a partition may now have a server twice, such as `leader,n1` while n1 leads.
    if let Fault::Partition { from, to, .. } = &mut fault {
        for side in [from, to] {
            side.sort();
            side.dedup();
        }
    }
    require_possible(cluster, &fault)?;

    let is_held = cluster.run.record().is_held();
    match &fault {
        // A step is what a server would also do by itself, so it is no change to the cluster.
        Fault::Step(server, step) => return cluster.held().take(*server, step).await,
        Fault::Timeout(Target::Server(server)) if is_held => {
            let step = Step::Timeout(Timer::Election);
            return cluster.held().take(*server, &step).await;
        }
        Fault::Start(Some(server)) if is_held && !cluster.is_known(*server) => {
            cluster.add(*server)?;
            return start(cluster, *server).await;
        }

        // The cluster starts and stops servers itself, and records that, so there is nothing to inject.
        Fault::Stop(Target::Server(server)) => {
            return cluster.stop(*server, StopMode::HandOver).await;
        }
        Fault::Start(Some(server)) => return start(cluster, *server).await,
        Fault::Start(None) => return start_all(cluster).await,

        // A log can be moved only while its server is stopped.
        Fault::MoveLog {
            server: Target::Server(server),
            ..
        } => {
            cluster.stop(*server, StopMode::AtOnce).await?;
            let moved = carry_out(cluster, &fault, insistence).await;
            // The server starts again even if its log could not be moved.
            start(cluster, *server).await?;
            return moved;
        }

        // These two name servers that may be new, so the cluster must register them before the fault is carried out.
        Fault::EditCluster {
            server,
            initial_voters,
        } => cluster.edit(*server, initial_voters)?,
        Fault::Propose(Proposal::Add(server)) => cluster.add(*server)?,
        _ => {}
    }
    carry_out(cluster, &fault, insistence).await
}

async fn start(cluster: &Cluster, server: ServerId) -> Result<(), Failure> {
    cluster.start(server, ChangeKind::Started(Vec::new())).await
}

/// Starts all stopped servers, and returns the first failure. A server that refuses to start does not keep the others down.
async fn start_all(cluster: &Cluster) -> Result<(), Failure> {
    let stopped = &cluster.run.servers() - &cluster.running();
    if stopped.is_empty() {
        return Err(Failure::data("all servers are already running"));
    }

    let mut result = Ok(());
    for server in stopped {
        let started = start(cluster, server).await;
        result = result.and(started);
    }
    result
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
) -> Result<ServerId, Failure> {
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

/// Returns an error if a fault contradicts itself, or if its server is running but must be stopped, or the reverse.
fn require_possible(cluster: &Cluster, fault: &Fault) -> Result<(), Failure> {
    match fault {
        Fault::Partition { from, to, .. } => {
            if let Some(both) = from.iter().find(|server| to.contains(server)) {
                return Err(Failure::data(format!("{both} is on both sides")));
            }
        }
        Fault::Link { from, to, .. }
        | Fault::Deliver { from, to, .. }
        | Fault::Drop { from, to, .. } => {
            if from == to {
                return Err(Failure::data(format!("{from} has no link to itself")));
            }
        }
        Fault::Data(target, data) => {
            if let Some(server) = target.server()
                && data.needs_stopped_server()
                && cluster.backend.is_up(server)
            {
                let message =
                    format!("{server} is running: use `stop {server}` before changing its disk");
                return Err(Failure::data(message));
            }
        }
        Fault::Kill(target)
        | Fault::FailWrite(target)
        | Fault::Pause { server: target, .. }
        | Fault::Disk { server: target, .. }
        | Fault::Skew { server: target, .. }
        | Fault::Jump { server: target, .. }
        | Fault::MoveLog { server: target, .. } => {
            if let Some(server) = target.server() {
                cluster.require_running(server)?;
            }
        }
        // These are always possible, or the code that carries them out reports why they are not.
        Fault::Stop(_)
        | Fault::Start(_)
        | Fault::CutPower(_)
        | Fault::Isolate(_)
        | Fault::EditCluster { .. }
        | Fault::Timeout(_)
        | Fault::Step(..)
        | Fault::Propose(_)
        | Fault::Heal => {}
    }
    Ok(())
}

/// Injects a fault and records it. Targets such as `leader` must already be replaced by names of servers.
///
/// An injected fault need not have any effect: a lossy link loses nothing while nothing is sent. So servers count how
/// often each kind of fault has *fired*, that is, taken effect. This function declares which counter has to increase,
/// and the run checks that at its end.
async fn carry_out(
    cluster: &Cluster,
    fault: &Fault,
    insistence: Insistence,
) -> Result<(), Failure> {
    let Cluster { run, backend, .. } = cluster;
    let all: Vec<_> = run.servers().into_iter().collect();
    let targets = if matches!(fault, Fault::CutPower(None)) {
        all.clone()
    } else {
        fault.servers()
    };
    // The observers are the servers whose counters can show the fault, usually its targets. But the links of an
    // isolated server are cut at both ends, so every server can count the datagrams that are lost.
    let observers = if matches!(fault, Fault::Isolate(_)) {
        &all
    } else {
        &targets
    };

    // Only what fires from now on counts for this fault, so bring the counts up to date first.
    let evidence = Evidence::of(fault);
    if evidence != Evidence::None {
        for server in observers {
            backend.read_metrics(*server).await;
        }
    }
    let counts_before = run.fault_counts().clone();
    expect_to_fire(cluster, fault, observers, insistence);

    // The record gets one change for each process that the fault ends. Find the processes while they still run.
    let mut crashed = Vec::new();
    if matches!(fault, Fault::Kill(_) | Fault::CutPower(_)) {
        crashed.extend(targets.iter().filter(|server| backend.is_up(**server)));
    }

    // One fault may consist of several injections, such as one for each link of a partition. An injection may
    // return details, such as the byte that it has damaged. The first details are recorded.
    let at_us = run.now();
    let mut details = None;
    for injection in fault.injections(&all) {
        match backend.inject(injection).await {
            Ok(new_details) => details = details.or(new_details),
            Err(failure) => {
                // The fault was not injected, so stop expecting it to fire. Going back to the earlier counts loses
                // nothing, because the servers report their counts again.
                *run.fault_counts() = counts_before;
                return Err(failure);
            }
        }
    }

    // A server that is down cannot count its own crash or the damage to its disk, so count such a fault for the server.
    if let Evidence::CountedByRun(counter) = evidence {
        for server in &targets {
            run.fault_counts().count(*server, counter);
        }
    }

    let change = Change::injected(at_us, fault.clone(), details);
    record(cluster, change, &crashed);
    Ok(())
}

/// Declares the counters that a fault must increase, on at least one of `servers`.
fn expect_to_fire(cluster: &Cluster, fault: &Fault, servers: &[ServerId], insistence: Insistence) {
    let text = fault.to_string();
    let in_force = faults_in_force_after(cluster, fault);
    let (counters, is_required) = match Evidence::of(fault) {
        Evidence::None => return,
        Evidence::CountedByRun(counter) => (vec![counter], true),
        Evidence::CountedByServers(counters) => (
            counters.into_iter().map(Counter::name).collect(),
            insistence == Insistence::Required,
        ),
    };

    let mut counts = cluster.run.fault_counts();
    for counter in counters {
        counts.settle(counter, servers, &in_force);
        if is_required {
            counts.expect(&text, servers.to_vec(), counter);
        } else {
            counts.expect_kind(counter, servers);
        }
    }
}

/// Returns the earlier faults that are still in force once this one is injected, as text.
fn faults_in_force_after(cluster: &Cluster, fault: &Fault) -> Vec<String> {
    let change = Change::injected(cluster.run.now(), fault.clone(), None);
    let record = cluster.run.record();
    let windows = fault_windows(&record).into_iter();
    windows
        .filter(|window| window.is_open(&record) && !window.is_ended_by(&change))
        .filter_map(|window| Some(window.change.fault()?.to_string()))
        .collect()
}

/// Records a change. A crash is recorded once for each server that it has ended, with the incarnation that it lost.
fn record(cluster: &Cluster, change: Change, crashed: &[ServerId]) {
    if crashed.is_empty() {
        return cluster.run.add(Fact::Change(change));
    }
    for server in crashed {
        cluster.run.add(Fact::Change(Change {
            server: Some(*server),
            crashed: cluster.backend.incarnation(*server),
            ..change.clone()
        }));
    }
}

/// The counters that show that a fault has taken effect.
#[derive(PartialEq)]
enum Evidence {
    /// There are none.
    None,
    /// The run increases the counter with this name itself: the affected servers are down, and cannot count.
    CountedByRun(&'static str),
    /// The servers must increase each of these counters.
    CountedByServers(Vec<Counter>),
}

impl Evidence {
    fn of(fault: &Fault) -> Evidence {
        let by_servers = |counter| Evidence::CountedByServers(vec![counter]);
        match fault {
            Fault::Kill(_) => Evidence::CountedByRun("kill"),
            Fault::CutPower(_) => Evidence::CountedByRun("power_cut"),
            Fault::Data(_, DataFault::Rot(_)) => Evidence::CountedByRun("disk_rot"),
            Fault::Data(_, DataFault::Wipe | DataFault::Restore) => {
                Evidence::CountedByRun("disk_replaced")
            }

            Fault::Pause { .. } => by_servers(Counter::Pause),
            Fault::Partition { .. } | Fault::Isolate(_) => by_servers(Counter::LinkCut),
            Fault::Link { fault, .. } => Evidence::of_link(fault),
            Fault::Disk { fault, .. } if fault.stall => by_servers(Counter::DiskStall),
            Fault::Disk { .. } => by_servers(Counter::DiskSlow),
            // Setting a clock right again is not a fault.
            Fault::Skew { percent, .. } if (percent - 100.0).abs() > f64::EPSILON => {
                by_servers(Counter::ClockRate)
            }
            Fault::Jump { .. } => by_servers(Counter::ClockJump),

            Fault::Data(_, DataFault::Copy)
            | Fault::Stop(_)
            | Fault::Start(_)
            | Fault::FailWrite(_)
            | Fault::Skew { .. }
            | Fault::MoveLog { .. }
            | Fault::EditCluster { .. }
            | Fault::Deliver { .. }
            | Fault::Drop { .. }
            | Fault::Timeout(_)
            | Fault::Step(..)
            | Fault::Propose(_)
            | Fault::Heal => Evidence::None,
        }
    }

    fn of_link(fault: &LinkFault) -> Evidence {
        let mut counters = Vec::new();
        if fault.drop > 0.0 || fault.mtu.is_some() {
            counters.push(Counter::LinkDrop);
        }
        if fault.duplicate > 0.0 {
            counters.push(Counter::LinkDuplicate);
        }
        if fault.delay_ms + fault.jitter_ms > 0.0 {
            counters.push(Counter::LinkDelay);
        }

        if counters.is_empty() {
            Evidence::None
        } else {
            Evidence::CountedByServers(counters)
        }
    }
}
