//! Fault injection on any backend.
//!
//! Every fault is recorded, and declares which counter has to increase: a run in which a fault never took effect proves
//! less than it seems to.

use std::time::Duration;

use raftlab_core::NodeId;
use raftlab_node::chaos::{DiskFault, Fault as Counter};
use raftlab_units::{Failure, exit};

use super::{Cluster, LOOKS_EVERY};
use crate::run::files::FaultLine;
use crate::scenario::{DataFault, Fault, Proposal, Target};

/// Time to wait for a leader if a fault needs one.
pub const LEADS_WITHIN: Duration = Duration::from_secs(5);

/// Counters that the run increases itself: the affected servers are down, and cannot count these faults.
const FATAL: [&str; 4] = [KILL, POWER_CUT, DISK_ROT, DISK_REPLACED];

/// Counter of servers that were killed.
const KILL: &str = "kill";

/// Counter of power cuts.
const POWER_CUT: &str = "power_cut";

/// Counter of logs that were damaged.
const DISK_ROT: &str = "disk_rot";

/// Counter of disks that were emptied, or replaced by an old copy.
const DISK_REPLACED: &str = "disk_replaced";

/// Injects a fault, or repairs one. If `is_required`, waits for a leader if the fault needs one, and the run fails if
/// this fault never takes effect. Otherwise the run fails only if no fault of this kind ever takes effect.
///
/// # Errors
///
/// If that is not possible: there is no leader, or a server is running that must be stopped, or the other way round.
pub async fn inject(cluster: &Cluster, fault: &Fault, is_required: bool) -> Result<(), Failure> {
    let within = if is_required { LEADS_WITHIN } else { Duration::ZERO };
    let _turn = cluster.turn.lock().await;
    let mut fault = fault.clone();
    for target in fault.targets_mut() {
        *target = Target::Server(resolve(cluster, *target, within).await?);
    }
    check(cluster, &mut fault)?;
    match &fault {
        Fault::Stop(Target::Server(server)) => cluster.stop(*server).await,
        Fault::Start(Some(server)) => cluster.start(*server).await,
        Fault::Start(None) => start_all(cluster).await,
        Fault::MoveLog { server: Target::Server(server), .. } => {
            cluster.stop(*server).await?;
            let moved = carry_out(cluster, &fault, is_required).await;
            cluster.start(*server).await?;
            moved
        }
        Fault::EditCluster { server, initial_voters } => {
            cluster.edit(*server, initial_voters)?;
            cluster.run.add_fault(cluster.run.now(), "edit", Some(*server), &fault.to_string());
            Ok(())
        }
        Fault::Propose(Proposal::Add(server)) => {
            cluster.add(*server)?;
            carry_out(cluster, &fault, is_required).await
        }
        _ => carry_out(cluster, &fault, is_required).await,
    }
}

/// Returns the server that a target stands for now. If the target is a role, waits up to `within` for a leader.
///
/// # Errors
///
/// If there is no such server, or no leader in time.
pub async fn resolve(cluster: &Cluster, target: Target, within: Duration) -> Result<NodeId, Failure> {
    if let Target::Server(server) = target {
        return cluster.run.server(server);
    }
    let began = cluster.run.now();
    loop {
        if let Some(leader) = cluster.look().await.leader() {
            let follower = || cluster.running().into_iter().find(|server| *server != leader);
            let found = if target == Target::Leader { Some(leader) } else { follower() };
            return found.ok_or_else(|| Failure::data("no running server is a follower"));
        }
        if began.until(cluster.run.now()) >= within {
            let message = match within.as_secs() {
                0 => "there is no leader".into(),
                seconds => format!("there is no leader, after waiting for {seconds} s"),
            };
            return Err(Failure { exit: exit::UNREACHABLE, message });
        }
        cluster.backend.sleep(LOOKS_EVERY).await;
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
        Fault::Link { from, to, .. } | Fault::Deliver { from, to, .. } | Fault::Drop { from, to, .. }
            if from == to =>
        {
            return Err(Failure::data(format!("{from} has no link to itself")));
        }
        Fault::Data(Target::Server(server), _) if cluster.backend.is_up(*server) => {
            let message = format!("{server} is running: `stop {server}` before you touch its disk");
            return Err(Failure::data(message));
        }
        Fault::Kill(Target::Server(server))
        | Fault::FailWrite(Target::Server(server))
        | Fault::Pause { server: Target::Server(server), .. }
        | Fault::Disk { server: Target::Server(server), .. }
        | Fault::Skew { server: Target::Server(server), .. }
        | Fault::Jump { server: Target::Server(server), .. }
        | Fault::MoveLog { server: Target::Server(server), .. } => cluster.is_running(*server)?,
        _ => {}
    }
    Ok(())
}

async fn start_all(cluster: &Cluster) -> Result<(), Failure> {
    let running = cluster.running();
    let stopped: Vec<_> = cluster.run.servers().difference(&running).copied().collect();
    if stopped.is_empty() {
        return Err(Failure::data("all servers are already running"));
    }
    for server in stopped {
        cluster.start(server).await?;
    }
    Ok(())
}

/// Injects a fault and records it. Targets such as `leader` must already be replaced by names of servers.
async fn carry_out(cluster: &Cluster, fault: &Fault, is_required: bool) -> Result<(), Failure> {
    let (run, backend) = (&cluster.run, &cluster.backend);
    let all: Vec<_> = run.servers().into_iter().collect();
    let (verb, counters) = about(fault);
    let servers = if matches!(fault, Fault::CutPower(None)) { all.clone() } else { fault.servers() };
    let struck = if matches!(fault, Fault::Isolate(_)) { &all } else { &servers };
    let text = fault.to_string();
    if !counters.is_empty() {
        for server in struck {
            backend.read_metrics(*server).await;
        }
    }
    let before = run.fault_counts().clone();
    for counter in &counters {
        if is_required || FATAL.contains(counter) {
            run.fault_counts().expect(&text, struck.clone(), counter);
        } else {
            run.fault_counts().expect_kind(counter, struck);
        }
    }
    let crashed: Vec<_> = match fault {
        Fault::Kill(_) | Fault::CutPower(_) => {
            servers.iter().copied().filter(|server| backend.is_up(*server)).collect()
        }
        _ => Vec::new(),
    };
    let (moment, mut details) = (run.now(), String::new());
    for injection in fault.injections(&all) {
        match backend.inject(injection).await {
            Ok(detail) => details.extend(detail),
            Err(failure) => {
                // The injection failed, so stop expecting the fault to fire. Servers report their counts again.
                *run.fault_counts() = before;
                return Err(failure);
            }
        }
    }
    for counter in counters.iter().filter(|counter| FATAL.contains(counter)) {
        for server in &servers {
            run.fault_counts().count(*server, counter);
        }
    }
    for server in &crashed {
        run.add_crash(moment, (verb, Some(fault)), *server, &text, backend.incarnation(*server));
    }
    if !crashed.is_empty() {
        return Ok(());
    }
    let text = if details.is_empty() { text } else { format!("{text}: {details}") };
    run.add_fault_line(&FaultLine { text, ..FaultLine::new(moment, verb, fault.clone()) });
    Ok(())
}

/// Returns the verb of a fault in `faults.jsonl`, and the counters that must increase.
fn about(fault: &Fault) -> (&'static str, Vec<&'static str>) {
    let (verb, counters): (_, &[Counter]) = match fault {
        Fault::Kill(_) => return ("kill", vec![KILL]),
        Fault::CutPower(_) => return ("crash", vec![POWER_CUT]),
        Fault::Data(_, DataFault::Copy) => ("copy", &[]),
        Fault::Data(_, DataFault::Rot(_)) => return ("rot", vec![DISK_ROT]),
        Fault::Data(_, DataFault::Wipe | DataFault::Restore) => return ("replace", vec![DISK_REPLACED]),
        Fault::Pause { .. } => ("pause", &[Counter::Pause]),
        Fault::Partition { .. } | Fault::Isolate(_) => ("link", &[Counter::LinkCut]),
        Fault::Link { fault, .. } => {
            let counters = [
                (fault.drop > 0.0, Counter::LinkDrop),
                (fault.duplicate > 0.0, Counter::LinkDuplicate),
                (fault.delay_ms + fault.jitter_ms > 0.0, Counter::LinkDelay),
            ];
            let counters = counters.into_iter().filter(|(is_there, _)| *is_there);
            return ("link", counters.map(|(_, counter)| counter.name()).collect());
        }
        Fault::Disk { fault: DiskFault { stall: true, .. }, .. } => ("stall", &[Counter::DiskStall]),
        Fault::Disk { .. } => ("disk", &[Counter::DiskSlow]),
        // A clock that is set right again is no fault.
        Fault::Skew { percent, .. } if (percent - 100.0).abs() <= f64::EPSILON => ("clock", &[]),
        Fault::Skew { .. } => ("clock", &[Counter::ClockRate]),
        Fault::Jump { .. } => ("clock", &[Counter::ClockJump]),
        Fault::FailWrite(_) => ("fail-write", &[]),
        Fault::MoveLog { .. } | Fault::Heal => ("heal", &[]),
        Fault::Deliver { .. } => ("deliver", &[]),
        Fault::Drop { .. } => ("drop", &[]),
        Fault::Timeout(_) => ("timeout", &[]),
        Fault::Propose(_) => ("member", &[]),
        Fault::Stop(_) => ("stop", &[]),
        Fault::Start(_) => ("start", &[]),
        Fault::EditCluster { .. } => ("edit", &[]),
    };
    (verb, counters.iter().map(|counter| counter.name()).collect())
}
