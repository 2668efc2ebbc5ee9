//! Servers as processes of this machine. They cannot outlive this process.
//!
//! | module | contents |
//! |---|---|
//! | [`system`] | everything that differs between systems |
//! | [`udp`] | raftlab's own servers |
//! | [`etcd`] | etcd |
//! | [`hashicorp`] | a small server of this project on hashicorp/raft |
//! | [`nemesis`] | faults of servers that cannot inject them themselves |

mod clients;
pub mod disks;
pub mod etcd;
mod follow;
pub mod hashicorp;
mod incarnation;
mod inject;
pub mod nemesis;
pub mod parent_death;
pub mod ports;
pub mod system;
pub mod udp;

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use fs_err as fs;
use parking_lot::{Mutex, MutexGuard};
use raftlab_api::StatusDocument;
use raftlab_api::event::{Event, EventKind};
use raftlab_api::hold::{HeldDocument, Step};
use raftlab_api::role::Role;
use raftlab_client::client::ServerHandle;
use raftlab_common::os::{monotonic_micros, this_program};
use raftlab_common::{Failure, exit};
use raftlab_core::{ServerId, Voters};
use raftlab_replica::telemetry::journal;
use raftlab_runner::backend::{
    Backend, FaultInjector, JoinMode, KnownDifferences, Lifecycle, LogRepair, Monitor, Pending,
    Process, Request, StopMode, Workload,
};
use raftlab_runner::cluster::Cluster;
use raftlab_runner::record::Fact;
use raftlab_runner::recording::{Listener, Recording};
use raftlab_runner::{Journals, Setup};
use raftlab_scenario::{Expected, Injection, Load, Proposal, Scenario};
use raftlab_workload::operation::Outcome;
use tokio::sync::watch;

use self::incarnation::Incarnation;
use self::nemesis::Nemesis;
use self::ports::Ports;
use self::system::System;
use crate::live::clock::Moment;
use crate::live::directory::{JOURNALS, entries};

/// Timeout of a request that this process sends to a server.
const ANSWERS_WITHIN: Duration = Duration::from_secs(1);

/// Interval between two attempts while waiting for a server.
const LOOKS_EVERY: Duration = Duration::from_millis(20);

/// Maximum time from the start of a server to its first answer, unless it waits for a majority. It reads its log
/// meanwhile.
const STARTS_WITHIN: Duration = Duration::from_secs(15);

/// The processes of a run. All clones are handles of the same ones.
#[derive(Debug)]
pub struct Processes<S>(Arc<Shared<S>>);

/// The state behind [`Processes`].
#[derive(Debug)]
pub struct Shared<S> {
    run: Arc<Recording>,
    /// Directory of the run.
    dir: PathBuf,
    /// System to which the servers belong.
    system: S,
    /// File of this program, which starts the servers.
    program: PathBuf,
    /// Value of `--initial-cluster-token`, which distinguishes this cluster from all others.
    token: String,
    flags: Mutex<Vec<String>>,
    servers: Mutex<BTreeMap<ServerId, ManagedServer>>,
    ports: Mutex<Ports>,
    /// Faults that the servers do not inject themselves.
    nemesis: Nemesis,
    /// Last leader that was seen. Clients try it first.
    leader: Mutex<LastLeader>,
    /// Whether clients should stop.
    stops_clients: watch::Sender<bool>,
    /// Whether samples and events should no longer be recorded.
    stops_monitoring: watch::Sender<bool>,
    /// Lock that is held while a fault is injected or repaired.
    turn: tokio::sync::Mutex<()>,
}

/// The leader with the highest term that was seen, if any.
#[derive(Debug, Default)]
struct LastLeader {
    term: u64,
    server: Option<ServerId>,
}

/// A server, running or not.
#[derive(Clone, Debug)]
pub struct ManagedServer {
    /// Address at which other servers reach this one.
    peer: SocketAddr,
    /// Address on which it listens for them. It differs from `peer` if a proxy is between them.
    listens: SocketAddr,
    http: SocketAddr,
    data_dir: PathBuf,
    /// Directory of the log, if it was moved.
    wal_dir: Option<PathBuf>,
    /// Servers that are named in its flag `--initial-cluster`.
    initial_cluster: Vec<ServerId>,
    is_initial_voter: bool,
    /// True if the fault `edit-cluster` gave this server wrong initial voters.
    has_edited_voters: bool,
    /// Latest process, running or ended. `None` before the first start.
    incarnation: Option<Arc<Incarnation>>,
    /// Position in the server's log file at which the output of each of its processes begins.
    log_starts: Vec<u64>,
    /// Lock that is held while a sample is taken, so that samples stay in order.
    sampling: Arc<tokio::sync::Mutex<()>>,
}

impl<S> Clone for Processes<S> {
    fn clone(&self) -> Processes<S> {
        Processes(Arc::clone(&self.0))
    }
}

impl<S> Deref for Processes<S> {
    type Target = Shared<S>;

    fn deref(&self) -> &Shared<S> {
        &self.0
    }
}

impl<S: System> Processes<S> {
    /// Returns whether the servers are another system's, and not raftlab's own.
    fn is_foreign(&self) -> bool {
        self.system.version().is_some()
    }

    fn servers(&self) -> MutexGuard<'_, BTreeMap<ServerId, ManagedServer>> {
        self.servers.lock()
    }

    fn server(&self, name: ServerId) -> Result<ManagedServer, Failure> {
        let known = self.servers().get(&name).cloned();
        known.ok_or_else(|| Failure::internal(format!("{name} was never added")))
    }

    fn update(&self, name: ServerId, change: impl FnOnce(&mut ManagedServer)) {
        self.servers().entry(name).and_modify(change);
    }

    fn process_of(&self, name: ServerId) -> Option<Arc<Incarnation>> {
        self.servers()
            .get(&name)
            .and_then(|server| server.incarnation.clone())
    }

    /// Returns the process of a server, unless it has ended.
    fn running_process_of(&self, name: ServerId) -> Option<Arc<Incarnation>> {
        self.process_of(name)
            .filter(|process| process.exit_status().is_none())
    }

    /// Returns the number of a server's latest process, running or not.
    fn latest_number(&self, name: ServerId) -> Option<u64> {
        self.process_of(name).map(|process| process.number())
    }

    /// Returns the number of a server's process, unless it has ended.
    fn running_number(&self, name: ServerId) -> Option<u64> {
        self.running_process_of(name)
            .map(|process| process.number())
    }

    /// Returns the first server whose address for other servers satisfies `predicate`.
    fn find_by_peer(&self, predicate: impl Fn(SocketAddr) -> bool) -> Option<ServerId> {
        let servers = self.servers();
        let (name, _) = servers.iter().find(|(_, server)| predicate(server.peer))?;
        Some(*name)
    }

    fn last_leader(&self) -> Option<ServerId> {
        self.leader.lock().server
    }

    fn connect(&self, name: ServerId) -> Result<ServerHandle, Failure> {
        Ok(ServerHandle::new(self.server(name)?.http, ANSWERS_WITHIN))
    }

    /// Returns the addresses at which clients reach the servers of the cluster, that of the leader first.
    fn endpoints(&self) -> Vec<SocketAddr> {
        let members = self.run.servers();
        let leader = self.last_leader();
        let servers = self.servers();
        let mut servers: Vec<_> = servers
            .iter()
            .filter(|(name, _)| members.contains(name))
            .collect();
        servers.sort_by_key(|(name, _)| Some(**name) != leader);
        servers.into_iter().map(|(_, server)| server.http).collect()
    }

    /// Returns the status of a server, if it answers.
    async fn observe(
        &self,
        name: ServerId,
        connection: &mut ServerHandle,
    ) -> Option<StatusDocument> {
        let status = S::status(self, name, connection).await?;
        let mut leader = self.leader.lock();
        if status.role == Role::Leader && status.term >= leader.term {
            *leader = LastLeader {
                term: status.term,
                server: Some(name),
            };
        }
        Some(status)
    }

    /// Returns the log of a server so far.
    fn log(&self, name: ServerId) -> String {
        let bytes = fs::read(self.dir.join(format!("{name}.log"))).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Returns the last line of a server's log. If raftlab's own server has failed, that is its error.
    fn last_words(&self, name: ServerId) -> String {
        let log = self.log(name);
        let Some(last) = log.lines().rfind(|line| !line.trim().is_empty()) else {
            return format!("{name}.log is empty");
        };
        match Event::from_log_line(last) {
            Some(event) => event.to_string(),
            None => last.to_string(),
        }
    }

    /// Returns whether more than half of the servers are running.
    fn is_majority_up(&self) -> bool {
        let servers = Voters::new(self.run.servers());
        servers.majority_satisfies(|server| self.is_up(server))
    }

    /// Checks that a server that has not answered yet may still do so.
    fn check_still_starting(&self, name: ServerId, is_late: bool) -> Result<(), Failure> {
        if let Some(process) = self.process_of(name)
            && let Some(status) = process.exit_status()
        {
            let how = incarnation::describe(status);
            let last_words = self.last_words(name);
            return Err(Failure {
                exit: incarnation::exit_code(status),
                message: format!("{name} ended during its start ({how}): {last_words}"),
            });
        }

        if is_late {
            let seconds = STARTS_WITHIN.as_secs();
            let message =
                format!("{name} is running, but has not answered for {seconds} s: see {name}.log");
            return Err(Failure {
                exit: exit::UNREACHABLE,
                message,
            });
        }
        Ok(())
    }
}

/// Starts clusters of one system.
pub trait Launcher: Sync {
    /// Returns how many runs this machine can carry out at the same time.
    fn jobs(&self) -> usize;

    /// Returns why these servers cannot run a scenario with these flags. `None` if they can.
    fn why_unsupported(&self, scenario: &Scenario, flags: &[String]) -> Option<String>;

    /// Checks that this machine has everything that a run needs.
    ///
    /// # Errors
    ///
    /// If a program or a permission is missing. The message says how to get it.
    fn check_machine(&self, scenario: Option<&Scenario>, flags: &[String]) -> Result<(), Failure>;

    /// Creates a cluster whose files go to `dir`, and whose servers are not running yet. Needs a tokio runtime.
    ///
    /// # Errors
    ///
    /// If the flags of the servers are invalid, or there is no free address.
    fn launch(&self, dir: &Path, setup: Setup, listener: Listener) -> Result<Cluster, Failure>;
}

/// Launcher of the servers of the system `S`.
#[derive(Debug)]
pub struct Live<S>(pub PhantomData<S>);

impl<S: System> Launcher for Live<S> {
    fn jobs(&self) -> usize {
        S::JOBS
    }

    fn why_unsupported(&self, scenario: &Scenario, flags: &[String]) -> Option<String> {
        S::why_unsupported(scenario, flags)
    }

    fn check_machine(&self, scenario: Option<&Scenario>, flags: &[String]) -> Result<(), Failure> {
        S::new(flags)?;
        scenario.map_or(Ok(()), S::check_machine)
    }

    fn launch(&self, dir: &Path, setup: Setup, listener: Listener) -> Result<Cluster, Failure> {
        let system = S::new(&setup.flags)?;
        let setup = Setup {
            backend: S::NAME.into(),
            system: system.version(),
            ..setup
        };
        let run = Arc::new(Recording::new(setup, Box::new(monotonic_micros), listener));

        let program = this_program()
            .map_err(|error| Failure::io(format!("cannot locate this program: {error}")))?;
        let processes = Processes(Arc::new(Shared {
            run: Arc::clone(&run),
            dir: dir.into(),
            system,
            program,
            token: format!("lab-{:x}-{:x}", Moment::now().unix_us, std::process::id()),
            flags: Mutex::default(),
            servers: Mutex::default(),
            ports: Mutex::default(),
            nemesis: Nemesis::default(),
            leader: Mutex::default(),
            stops_clients: watch::Sender::new(false),
            stops_monitoring: watch::Sender::new(false),
            turn: tokio::sync::Mutex::default(),
        }));
        processes.set_flags(&run.setup.flags)?;
        Cluster::new(run, Box::new(processes))
    }
}

impl ManagedServer {
    /// Returns the directory of the log: where it was moved to, or else `default` inside the data directory.
    fn log_dir(&self, default: &str) -> PathBuf {
        self.wal_dir
            .clone()
            .unwrap_or_else(|| self.data_dir.join(default))
    }
}

impl<S: System> KnownDifferences for Processes<S> {
    fn explain(&self, expected: &Expected) -> Option<String> {
        S::explain(self, expected)
    }

    fn explain_delay(&self, expected: &Expected) -> Option<String> {
        // The time limits in scenarios were chosen for raftlab's elections, and another system may take longer. That
        // explains a delay only if the scenario waits for a leader after a fault, since only then is there an election.
        let is_election =
            *expected == Expected::Leader(None) && self.run.last_change_us().is_some();
        let system = self.system.version().filter(|_| is_election)?;
        Some(format!(
            "{system} has random election timeouts, and votes can split (§5.2)"
        ))
    }
}

impl<S: System> Lifecycle for Processes<S> {
    fn adds_before_start(&self) -> bool {
        S::ADDS_BEFORE_START
    }

    fn add(&self, server: ServerId, join: JoinMode) -> Result<Option<SocketAddr>, Failure> {
        let take = || self.ports.lock().take();
        let peer = take()?;
        let http = take()?;
        // The servers of other systems listen behind a proxy, which injects the faults of their links.
        let listens = if self.is_foreign() { take()? } else { peer };

        let (initial_cluster, is_initial_voter) = match join {
            JoinMode::InitialVoters(voters) => (voters, true),
            JoinMode::Joining => {
                let mut others = self.run.servers();
                others.remove(&server);
                (others.into_iter().collect(), false)
            }
        };
        let data_dir = self.dir.join(server.to_string());
        let new = ManagedServer {
            peer,
            listens,
            http,
            data_dir,
            wal_dir: None,
            initial_cluster,
            is_initial_voter,
            has_edited_voters: false,
            incarnation: None,
            log_starts: Vec::new(),
            sampling: Arc::default(),
        };
        self.servers().insert(server, new);

        if self.is_foreign() {
            nemesis::listen(self, server, listens)?;
        }
        Ok(Some(http))
    }

    fn set_initial_voters(&self, server: ServerId, voters: Vec<ServerId>) {
        self.update(server, |server| {
            server.has_edited_voters = true;
            if self.is_foreign() {
                // Other systems read their initial voters only if they have no data, so use a new, empty directory.
                server.data_dir.push("edited");
                server.wal_dir = None;
            }
            server.is_initial_voter = true;
            server.initial_cluster = voters;
        });
    }

    fn set_flags(&self, flags: &[String]) -> Result<(), Failure> {
        S::check_flags(self, flags)?;
        *self.flags.lock() = flags.to_vec();
        Ok(())
    }

    fn is_up(&self, server: ServerId) -> bool {
        self.running_process_of(server).is_some()
    }

    fn incarnation(&self, server: ServerId) -> Option<u64> {
        // Prefer the number of the server's last journal. It can be lower than the number of its process, because a
        // process may end before it opens a journal.
        let files = entries(&self.dir.join(JOURNALS));
        let journals = files.filter_map(|file| journal::named(file.file_name().to_str()?));
        let last = journals
            .filter(|(name, _)| *name == server)
            .map(|(_, incarnation)| incarnation)
            .max();
        last.or_else(|| self.latest_number(server))
    }

    fn start(&self, name: ServerId) -> Result<(), Failure> {
        let server = self.server(name)?;
        let number = server
            .incarnation
            .as_ref()
            .map_or(1, |process| process.number() + 1);

        let log = self.dir.join(format!("{name}.log"));
        let arguments = S::arguments(self, name, &server)?;
        let log_start = log.metadata().map_or(0, |file| file.len());

        // Nobody may observe the process before its number is known, so the lock is held while it starts.
        let mut servers = self.servers();
        let process = Incarnation::start(&self.program, &arguments, &log, number)
            .map_err(|error| Failure::io(format!("starting {name}: {error}")))?;
        let process = Arc::new(process);
        servers.entry(name).and_modify(|server| {
            server.incarnation = Some(Arc::clone(&process));
            server.log_starts.push(log_start);
        });
        drop(servers);

        tokio::spawn(follow::report_end(self.clone(), name, process));
        if number == 1 {
            follow::follow(self, name);
        }
        Ok(())
    }

    fn await_start(&self, name: ServerId) -> Pending<'_, Result<(), Failure>> {
        Box::pin(async move {
            let deadline = Instant::now() + STARTS_WITHIN;
            let mut connection = self.connect(name)?;
            while self.observe(name, &mut connection).await.is_none() {
                let is_late = Instant::now() >= deadline;
                let is_worth_waiting = !is_late && self.is_majority_up();
                if !is_worth_waiting && S::waits_for_majority(&self.server(name)?).await {
                    let note = format!("· {name} serves no clients until it reaches a majority");
                    self.run.add(Fact::Note(note));
                    return S::repeat(self, name).await;
                }

                self.check_still_starting(name, is_late)?;
                if self.run.is_ending() {
                    return Err(Failure::data(format!(
                        "the run has ended before {name} has answered"
                    )));
                }
                tokio::time::sleep(LOOKS_EVERY).await;
            }

            // Take a sample now. If the server failed before its first regular sample, there would be nothing to check.
            follow::take_sample(self, name, &mut connection).await;
            S::repeat(self, name).await
        })
    }

    fn stop(&self, server: ServerId, mode: StopMode) -> Pending<'_, bool> {
        Box::pin(async move {
            S::release(self, server).await;
            match self.process_of(server) {
                Some(process) if S::STOPS_WITH_STDIN => {
                    process.stop_by_stdin(mode, S::is_orderly).await
                }
                Some(process) => process.stop(S::is_orderly).await,
                None => true,
            }
        })
    }
}

impl<S: System> FaultInjector for Processes<S> {
    fn take_turn(&self) -> Pending<'_, Box<dyn Send + '_>> {
        Box::pin(async { Box::new(self.turn.lock().await) as Box<dyn Send> })
    }

    fn inject(&self, injection: Injection) -> Pending<'_, Result<Option<String>, Failure>> {
        Box::pin(inject::inject(self, injection))
    }

    fn step<'a>(
        &'a self,
        server: ServerId,
        step: Option<&'a Step>,
    ) -> Pending<'a, Result<HeldDocument, Failure>> {
        Box::pin(S::step(self, server, step))
    }
}

impl<S: System> Monitor for Processes<S> {
    fn status(&self, server: ServerId, timeout: Duration) -> Pending<'_, Option<StatusDocument>> {
        Box::pin(async move {
            let mut connection = self.connect(server).ok()?;
            let status = self.observe(server, &mut connection);
            tokio::time::timeout(timeout, status).await.ok()?
        })
    }

    fn has_repaired(&self, server: ServerId, repair: LogRepair) -> Pending<'_, bool> {
        Box::pin(async move {
            self.read_metrics(server).await;
            let name = server.to_string();
            if !self.is_foreign() {
                return self
                    .run
                    .pages()
                    .get(&name)
                    .is_some_and(|page| repair.is_counted_in(page));
            }

            // The metrics of other systems do not count log repairs, so look for an event of the current process.
            let started_us = self
                .process_of(server)
                .map_or(u64::MAX, |process| process.started_us);
            let record = self.run.record();
            let lines = record.monitoring.events.iter();
            lines
                .filter(|line| line.at_us >= started_us && line.event.server == name)
                .any(|line| match line.event.kind {
                    EventKind::Truncated { .. } => repair == LogRepair::Truncated,
                    EventKind::Restored { .. } => repair == LogRepair::Installed,
                    _ => false,
                })
        })
    }

    fn read_metrics(&self, server: ServerId) -> Pending<'_, ()> {
        Box::pin(async move {
            let Ok(mut connection) = self.connect(server) else {
                return;
            };
            if self.is_foreign() && self.run.is_ending() {
                // Take a final sample. For other systems, only samples show matchIndex, and a new leader may have been
                // elected since the last sample.
                follow::take_sample(self, server, &mut connection).await;
            }
            let page = connection.metrics().await.ok();
            S::count_faults(self, server, page.as_deref());
            if let Some(page) = page {
                self.run.pages().insert(server.to_string(), page);
            }
        })
    }

    fn process(&self, server: ServerId) -> Option<Process> {
        self.server(server).ok()?;
        Some(Process {
            pid: self.running_process_of(server).map(|process| process.pid()),
        })
    }

    fn active_faults(&self, server: ServerId) -> Pending<'_, Vec<String>> {
        Box::pin(async move {
            match self.running_process_of(server) {
                Some(_) => S::faults(self, server).await,
                None => Vec::new(),
            }
        })
    }

    fn read<'a>(&'a self, server: ServerId, key: &'a str) -> Pending<'a, Option<Option<String>>> {
        Box::pin(S::read(self, server, key))
    }
}

impl<S: System> Workload for Processes<S> {
    fn submit(&self, name: &str, request: Request) -> Result<(), Failure> {
        clients::submit(self, name, request)
    }

    fn change(&self, proposal: Proposal) -> Pending<'_, Result<(), String>> {
        Box::pin(async move {
            match S::change(self, proposal).await {
                (Outcome::Done, _) => Ok(()),
                (_, reason) => Err(reason.unwrap_or_default()),
            }
        })
    }

    fn start_load(&self, load: &Load) -> Result<(), Failure> {
        clients::start(self, load)
    }

    fn stop_load(&self) -> Pending<'_, ()> {
        Box::pin(async move {
            self.stops_clients.send_replace(true);
            while self.run.has_load() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        })
    }
}

impl<S: System> Backend for Processes<S> {
    fn sleep(&self, time: Duration) -> Pending<'_, ()> {
        Box::pin(tokio::time::sleep(time))
    }

    fn stop_monitoring(&self) {
        self.stops_monitoring.send_replace(true);
    }

    fn finish(&self) -> Result<Journals, Failure> {
        for (server, managed) in self.servers().iter() {
            if managed.incarnation.is_some() && !self.dir.join(format!("{server}.log")).is_file() {
                self.run.add(Fact::LogMissing(*server));
            }
            for (number, line) in (1..).zip(self.log(*server).lines()) {
                if let Some(event) = Event::from_log_line(line)
                    && let EventKind::Panicked { message } = event.kind
                {
                    let place = format!("{server}.log:{number}");
                    self.run.add(Fact::Panic(format!("{place}: {message}")));
                }
            }
        }

        if self.run.setup.is_recorded {
            S::journals(self)
        } else {
            Ok(Journals::None)
        }
    }
}
