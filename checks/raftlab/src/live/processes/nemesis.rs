//! Faults of servers that cannot inject them themselves: signals, a proxy between the servers, and `strace`.

mod disk;
mod proxy;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use raftlab_api::Consistency;
use raftlab_api::chaos::Damage;
use raftlab_api::chaos::{Direction, DiskFault};
use raftlab_common::Failure;
use raftlab_common::micros;
use raftlab_common::os::Signal;
use raftlab_core::ServerId;
use raftlab_replica::faults::chaos::{Delivery, Fault as Counter, FaultCounters, Links};

use self::disk::Tracer;
pub use self::proxy::{listen, source};
use super::Processes;
use super::system::System;
use raftlab_scenario::{Command, DataFault, Expected, Fault, Injection, Member, Scenario, Target};

/// Time after which TCP sends a lost segment again. This is the minimum on Linux.
const RETRANSMITS_AFTER: Duration = Duration::from_millis(200);

/// The fault injectors of all servers, which work from outside the servers' processes.
#[derive(Debug, Default)]
pub struct Nemesis(Mutex<BTreeMap<ServerId, Arc<Injector>>>);

/// Injects faults into one server.
#[derive(Debug)]
struct Injector {
    /// Faults of the messages that the server sends.
    links: Links,
    fired: FaultCounters,
    /// For each other server, the time at which it sent the last bytes that arrived here.
    heard: Mutex<BTreeMap<ServerId, Instant>>,
    disk: Mutex<DiskFault>,
    tracer: tokio::sync::Mutex<Option<Tracer>>,
}

impl Nemesis {
    fn of(&self, server: ServerId) -> Arc<Injector> {
        let new = || {
            Arc::new(Injector {
                links: Links::new(server.0),
                fired: FaultCounters::default(),
                heard: Mutex::default(),
                disk: Mutex::default(),
                tracer: tokio::sync::Mutex::default(),
            })
        };
        Arc::clone(self.0.lock().entry(server).or_insert_with(new))
    }

    /// Removes the faults of all links.
    pub(crate) fn heal_links(&self) {
        for injector in self.0.lock().values() {
            injector.links.heal();
        }
    }

    /// Forgets the fault of a server's disk, so that it is not injected again.
    pub(crate) fn heal_disk(&self, server: ServerId) {
        *self.of(server).disk.lock() = DiskFault::default();
    }

    /// Returns whether the disk of a server is slow or stalled.
    pub(crate) fn is_disk_slow(&self, server: ServerId) -> bool {
        *self.of(server).disk.lock() != DiskFault::default()
    }

    /// Returns the time since one server sent the last bytes that arrived at another one, in milliseconds.
    pub fn heard_ms_ago(&self, server: ServerId, from: ServerId) -> Option<u64> {
        let heard = self.of(server).heard.lock().get(&from).copied()?;
        // Rounded up: a server must not seem to have heard something later than it has.
        Some(micros(heard.elapsed()).div_ceil(1000))
    }
}

impl Injector {
    /// Waits until a segment to another server gets through, and returns its delay. TCP sends a lost segment again, so
    /// every loss is a delay.
    async fn pass(&self, to: ServerId) -> Duration {
        let goes_out = true;
        // TCP adapts its segments to the path, so none is too long.
        let bytes = 0;
        loop {
            match self.links.delivery(to, goes_out, bytes, &self.fired) {
                Delivery::Immediate => return Duration::ZERO,
                Delivery::Delayed(delays) => return delays.into_iter().min().unwrap_or_default(),
                Delivery::Lost => tokio::time::sleep(RETRANSMITS_AFTER).await,
            }
        }
    }
}

/// Returns a message about the first line of a scenario that cannot be carried out on another system, such as etcd: a
/// fault that cannot be injected from outside, a line that needs raftlab's own API, or the removal of all servers that
/// the clients know. `system` is the system's name.
pub fn why_unsupported(scenario: &Scenario, system: &str) -> Option<String> {
    if load_outlives_initial_servers(scenario) {
        return Some(format!(
            "the removal of all first servers is not applicable to {system}, because its clients know no others"
        ));
    }

    scenario.statements.iter().find_map(|statement| {
        let (what, why) = match &statement.command {
            Command::Fault(fault) | Command::Try(fault) => {
                (fault.to_string(), why_impossible(fault)?)
            }
            Command::Expect(expect) if needs_own_status(&expect.what) => {
                (expect.to_string(), "its status has no such count")
            }
            command if needs_own_api(command) => {
                (command.to_string(), "it needs raftlab's own API")
            }
            _ => return None,
        };
        Some(format!(
            "`{what}` is not applicable to {system}, because {why}"
        ))
    })
}

/// Returns whether a scenario has a load, and removes every server with which the cluster started.
fn load_outlives_initial_servers(scenario: &Scenario) -> bool {
    let commands = || {
        scenario
            .statements
            .iter()
            .map(|statement| &statement.command)
    };
    let has_load = commands().any(|command| matches!(command, Command::Load(_)));
    let is_removed = |server| {
        let removal = Command::Member(Member::Remove(Target::Server(ServerId(server))));
        commands().any(|command| *command == removal)
    };

    let (servers, _) = scenario.founding();
    has_load && (1..=servers).all(is_removed)
}

fn needs_own_status(expected: &Expected) -> bool {
    matches!(
        expected,
        Expected::Silent(_) | Expected::FewSnapshots(..) | Expected::MembersIdle
    )
}

fn needs_own_api(command: &Command) -> bool {
    match command {
        Command::Operate(operate) => {
            matches!(operate.consistency, Consistency::Lease | Consistency::Stale)
        }
        _ => false,
    }
}

/// Returns why a fault cannot be injected into a server's process from outside, or `None` if it can. In the reasons,
/// "it" is the server.
fn why_impossible(fault: &Fault) -> Option<&'static str> {
    match fault {
        Fault::CutPower(_) => {
            Some("its process shares this machine, so everything that it wrote would survive")
        }
        Fault::Skew { .. } | Fault::Jump { .. } => Some("its clock is that of this machine"),
        Fault::Deliver { .. } | Fault::Drop { .. } => {
            Some("its messages are bytes in a TCP connection")
        }
        Fault::Step(..) => Some("its core cannot be held from outside"),
        Fault::Timeout(_) => Some("its election timer cannot be reached from outside"),
        // To propose a new member, the lab starts that server first, while it is not a member yet.
        Fault::Propose(_) => Some("a server must be a member before its first start"),

        Fault::Link { fault, .. } if fault.mtu.is_some() => {
            Some("TCP adapts its segments to the path")
        }
        Fault::Link { fault, .. } => (fault.duplicate > 0.0).then_some("TCP removes duplicates"),
        Fault::EditCluster {
            server,
            initial_voters,
        } => {
            // Only one edit is possible: a server loses its data, and starts a new cluster as its only voter.
            let has_other_voters = initial_voters[..] != [*server];
            has_other_voters.then_some("after its first start, it ignores --initial-cluster")
        }
        Fault::Data(_, fault) => {
            // Flipping one bit is the only fault that works without any knowledge of the server's files.
            let needs_known_files = *fault != DataFault::Rot(Damage::Bit);
            needs_known_files.then_some("the lab knows only raftlab's own files")
        }

        Fault::Kill(_)
        | Fault::Stop(_)
        | Fault::Start(_)
        | Fault::Pause { .. }
        | Fault::Partition { .. }
        | Fault::Isolate(_)
        | Fault::Disk { .. }
        | Fault::FailWrite(_)
        | Fault::MoveLog { .. }
        | Fault::Heal => None,
    }
}

/// Checks that this machine can inject the faults of a scenario.
///
/// # Errors
///
/// If a program or a permission is missing. The message says how to get it.
pub fn check_machine(scenario: &Scenario) -> Result<(), Failure> {
    for statement in &scenario.statements {
        if let Command::Fault(fault) | Command::Try(fault) = &statement.command
            && matches!(fault, Fault::Disk { .. } | Fault::FailWrite(_))
        {
            return check_tracer(&format!("`{}`", statement.command));
        }
    }
    Ok(())
}

/// Checks that this machine can trace processes, which `fault` needs.
pub(super) fn check_tracer(fault: &str) -> Result<(), Failure> {
    disk::check().map_err(|missing| Failure::data(format!("{fault} {missing}")))
}

/// Injects a fault from outside a server's process, or removes all faults. A pause uses signals, and the proxy between
/// the servers applies the faults of links. For a disk fault, a tracer (`strace`) delays or fails the system calls.
///
/// # Errors
///
/// If the server is not running, or `strace` cannot attach to it.
pub async fn inject<S: System>(
    processes: &Processes<S>,
    injection: Injection,
) -> Result<(), Failure> {
    let nemesis = &processes.nemesis;
    match injection {
        Injection::Pause(server, duration) => {
            // `signal` returns false if the process has ended.
            let process = processes.process_of(server);
            let Some(process) = process.filter(|process| process.signal(Signal::Stop)) else {
                return Err(Failure::data(format!("{server} is not running")));
            };
            nemesis.of(server).fired.increment(Counter::Pause);
            tokio::spawn(async move {
                tokio::time::sleep(duration).await;
                process.signal(Signal::Continue);
            });
        }
        Injection::Link(from, to, fault) => nemesis.of(from).links.set(to, Direction::Out, fault),
        Injection::Disk(server, fault) => {
            // Store the fault, so that it can be applied again after a restart.
            *nemesis.of(server).disk.lock() = fault;
            apply_disk_fault(processes, server).await?;
        }
        Injection::FailWrite(server) => {
            // A process has only one tracer, so this fault replaces a slow disk.
            nemesis.heal_disk(server);
            detach_tracer(processes, server).await;
            let tracer = disk::fail(processes, server).await?;
            *nemesis.of(server).tracer.lock().await = Some(tracer);
        }
        Injection::Heal => {
            nemesis.heal_links();
            for server in processes.run.servers() {
                nemesis.heal_disk(server);
                detach_tracer(processes, server).await;
            }
        }

        // The caller handles some of these itself, and the others cannot be injected from outside.
        Injection::Kill(_)
        | Injection::CutPower(_)
        | Injection::ClockRate(..)
        | Injection::ClockJump(..)
        | Injection::MoveLog(..)
        | Injection::Data(..)
        | Injection::Deliver(..)
        | Injection::Drop(..)
        | Injection::Timeout(_)
        | Injection::Propose(_) => {
            return Err(Failure::data(format!(
                "{} has no such fault: {injection:?}",
                S::NAME
            )));
        }
    }
    Ok(())
}

/// Applies the stored fault of a server's disk, if there is one, to its current process. A restart needs this again.
///
/// # Errors
///
/// If `strace` cannot attach to the server.
pub async fn apply_disk_fault<S: System>(
    processes: &Processes<S>,
    server: ServerId,
) -> Result<(), Failure> {
    detach_tracer(processes, server).await;
    let injector = processes.nemesis.of(server);
    let fault = *injector.disk.lock();
    if fault != DiskFault::default() {
        let tracer = disk::slow_down(processes, server, fault).await?;
        *injector.tracer.lock().await = Some(tracer);
    }
    Ok(())
}

/// Detaches `strace` from a server, which lets all writes of its disk finish, and counts those that were delayed.
pub async fn detach_tracer<S: System>(processes: &Processes<S>, server: ServerId) {
    if let Some(tracer) = processes.nemesis.of(server).tracer.lock().await.take() {
        tracer.stop().await;
    }
    count_faults(processes, server);
}

/// Removes what would keep a server from stopping: the fault of its disk, and at the end of the run those of all links.
pub(crate) async fn release_all<S: System>(processes: &Processes<S>, server: ServerId) {
    detach_tracer(processes, server).await;
    if *processes.stops_monitoring.borrow() {
        processes.nemesis.heal_links();
    }
}

/// Records how often each fault took effect at a server.
pub(crate) fn count_faults<S: System>(processes: &Processes<S>, server: ServerId) {
    let counts = processes.nemesis.of(server).fired.counts();
    // The lab keeps these counts across the server's restarts, so they are all recorded under incarnation 0.
    processes.run.fault_counts().update(server, 0, &counts);
}

/// Returns for how long a fault has been delaying the current write to a server's disk. Zero if there is no such write.
pub(crate) fn disk_delayed_for<S: System>(processes: &Processes<S>, server: ServerId) -> Duration {
    if !processes.nemesis.is_disk_slow(server) {
        return Duration::ZERO;
    }
    disk::delayed_for(processes, server).unwrap_or_default()
}

/// Describes the faults that are in force at a server.
pub fn faults<S: System>(processes: &Processes<S>, server: ServerId) -> Vec<String> {
    let injector = processes.nemesis.of(server);
    let disk = *injector.disk.lock();
    let disk = (disk != DiskFault::default()).then(|| format!("{disk:?}"));
    injector.links.describe().into_iter().chain(disk).collect()
}
