//! Servers as processes of this machine. They cannot outlive this process.
//!
//! | module | contents |
//! |---|---|
//! | [`system`] | everything that differs between systems |
//! | [`node`] | raftlab's own servers |
//! | [`etcd`] | etcd |
//! | [`hashicorp`] | a small server of this project on hashicorp/raft |
//! | [`outside`] | faults of servers that cannot inject them themselves |

mod clients;
pub mod disks;
pub mod etcd;
mod follow;
pub mod hashicorp;
mod incarnation;
mod inject;
mod measure;
pub mod node;
pub mod outside;
pub mod ports;
pub mod system;
pub mod tied;

use std::collections::BTreeMap;
use std::fs;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use raftlab_client::client::Server as Connection;
use raftlab_core::NodeId;
use raftlab_judge::history::Outcome;
use raftlab_node::api::StatusDocument;
use raftlab_node::role::Role;
use raftlab_sim::JoinMode;
use raftlab_units::{Failure, exit};
use tokio::sync::watch;

use self::incarnation::Incarnation;
use self::outside::Outside;
use self::ports::Ports;
use self::system::System;
use super::backend::{Backend, Pending, Process, Request};
use super::launcher::{Launched, Launcher};
use super::lock::lock;
use super::recording::{Recording, Samples, Settings};
use crate::run::clock::Clock;
use crate::run::files::ServerDocument;
use crate::run::measured::Sample;
use crate::run::narrator::{Narrator, Where};
use crate::scenario::{Expected, Injection, Load, Measure, Proposal, Scenario};

/// Timeout of a request that this process sends to a server.
const ANSWERS_WITHIN: Duration = Duration::from_secs(1);

/// Interval between two attempts while waiting for a server.
const LOOKS_EVERY: Duration = Duration::from_millis(20);

/// Maximum time from the start of a server to its first answer. It reads its log meanwhile.
const STARTS_WITHIN: Duration = Duration::from_secs(15);

/// The processes of a run.
#[derive(Debug)]
pub struct Processes<S> {
    run: Arc<Recording>,
    /// System to which the servers belong.
    system: S,
    /// File of this program, which starts the servers.
    program: PathBuf,
    /// Value of `--initial-cluster-token`, which distinguishes this cluster from all others.
    token: String,
    flags: Mutex<Vec<String>>,
    servers: Mutex<BTreeMap<NodeId, Server>>,
    ports: Mutex<Ports>,
    /// Faults that the servers do not inject themselves.
    outside: Outside,
    /// Last leader that was seen, and its term. Clients try it first.
    leader: Mutex<(u64, Option<NodeId>)>,
    /// Whether clients should stop.
    stops_clients: watch::Sender<bool>,
}

/// A server, running or not.
#[derive(Clone, Debug)]
pub struct Server {
    peer: SocketAddr,
    http: SocketAddr,
    data_dir: PathBuf,
    /// Directory of the log, if it was moved.
    wal_dir: Option<PathBuf>,
    /// Servers that are named in its flag `--initial-cluster`.
    knows: Vec<NodeId>,
    is_initial_voter: bool,
    /// True if the fault `edit-cluster` gave this server wrong initial voters.
    is_edited: bool,
    /// Latest process, running or ended. `None` before the first start.
    incarnation: Option<Arc<Incarnation>>,
    /// Lock that is held while a sample is taken, so that samples stay in order.
    sampling: Arc<tokio::sync::Mutex<()>>,
}

impl<S: System> Processes<S> {
    /// Creates a backend without servers.
    fn new(run: Arc<Recording>, system: S) -> Result<Processes<S>, Failure> {
        let program = std::env::current_exe();
        Ok(Processes {
            program: program.map_err(|error| Failure::io(format!("cannot locate `lab`: {error}")))?,
            token: format!("lab-{:x}-{:x}", run.now().unix_us, std::process::id()),
            flags: Mutex::new(run.settings.flags.clone()),
            servers: Mutex::default(),
            ports: Mutex::default(),
            outside: Outside::default(),
            leader: Mutex::default(),
            system,
            stops_clients: watch::Sender::new(false),
            run,
        })
    }

    /// Returns whether the servers are another system's, and not raftlab's own.
    fn is_foreign(&self) -> bool {
        self.system.version().is_some()
    }

    fn servers(&self) -> MutexGuard<'_, BTreeMap<NodeId, Server>> {
        lock(&self.servers)
    }

    fn server(&self, name: NodeId) -> Result<Server, Failure> {
        let known = self.servers().get(&name).cloned();
        known.ok_or_else(|| Failure::internal(format!("{name} was never added")))
    }

    fn update(&self, name: NodeId, change: impl FnOnce(&mut Server)) {
        self.servers().entry(name).and_modify(change);
    }

    fn process_of(&self, name: NodeId) -> Option<Arc<Incarnation>> {
        self.servers().get(&name).and_then(|server| server.incarnation.clone())
    }

    fn connect(&self, name: NodeId) -> Result<Connection, Failure> {
        Ok(Connection::new(self.server(name)?.http, ANSWERS_WITHIN))
    }

    /// Returns the addresses at which clients reach the servers of the cluster, that of the leader first.
    fn endpoints(&self) -> Vec<SocketAddr> {
        let (members, (_, leader)) = (self.run.servers(), *lock(&self.leader));
        let servers = self.servers();
        let mut servers: Vec<_> = servers.iter().filter(|(name, _)| members.contains(name)).collect();
        servers.sort_by_key(|(name, _)| Some(**name) != leader);
        servers.into_iter().map(|(_, server)| server.http).collect()
    }

    /// Returns the status of a server, if it answers.
    async fn observe(&self, name: NodeId, connection: &mut Connection) -> Option<StatusDocument> {
        let status = S::status(self, name, connection).await?;
        let mut leader = lock(&self.leader);
        if status.role == Role::Leader && status.term >= leader.0 {
            *leader = (status.term, Some(name));
        }
        Some(status)
    }

    /// Returns the error with which a server ended, or else the last line of its log.
    fn last_words(&self, name: NodeId) -> String {
        let log = self.run.dir().join(format!("{name}.log"));
        let text = fs::read_to_string(&log).unwrap_or_default();
        let error = text.lines().rev().find(|line| line.starts_with("error: "));
        let last = error.or_else(|| text.lines().rev().find(|line| !line.trim().is_empty()));
        last.map_or_else(
            || format!("{} is empty", log.display()),
            |line| line.trim_start_matches("error: ").to_string(),
        )
    }
}

/// Launcher of the servers of the system `S`, as processes of this machine.
#[derive(Debug)]
pub struct Live<S>(pub PhantomData<S>);

impl<S: System> Launcher for Live<S> {
    fn is_deterministic(&self) -> bool {
        false
    }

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

    fn launch(&self, dir: &Path, settings: Settings, to: Where) -> Result<Launched, Failure> {
        let system = S::new(&settings.flags)?;
        let run = Arc::new(Recording::create(dir, settings, Narrator::new(to, Clock::Machine))?);
        let processes = Arc::new(Processes::new(Arc::clone(&run), system)?);
        processes.set_flags(&run.settings.flags)?;
        Ok((run, Box::new(processes)))
    }
}

impl Server {
    /// Returns the directory of the log: where it was moved to, or else `default` inside the data directory.
    fn log_dir(&self, default: &str) -> PathBuf {
        self.wal_dir.clone().unwrap_or_else(|| self.data_dir.join(default))
    }
}

impl<S: System> Backend for Arc<Processes<S>> {
    fn name(&self) -> &'static str {
        S::NAME
    }

    fn version(&self) -> Option<String> {
        self.system.version()
    }

    fn explain(&self, expected: &Expected) -> Option<String> {
        S::explain(self, expected)
    }

    fn explain_delay(&self, expected: &Expected) -> Option<String> {
        // The timeouts in scenarios fit raftlab's elections, and only a fault calls for an election.
        let is_election = *expected == Expected::Leader(None) && self.run.last_change_us().is_some();
        let system = self.system.version().filter(|_| is_election)?;
        Some(format!("{system} has random election timeouts, and votes can split (§5.2)"))
    }

    fn adds_before_start(&self) -> bool {
        S::ADDS_BEFORE_START
    }

    fn add(&self, server: NodeId, join: JoinMode) -> Result<(), Failure> {
        let (peer, http) = {
            let mut ports = lock(&self.ports);
            (ports.take()?, ports.take()?)
        };
        let (knows, is_initial_voter) = match join {
            JoinMode::InitialVoters(voters) => (voters, true),
            JoinMode::Joining => {
                (self.run.servers().into_iter().filter(|other| *other != server).collect(), false)
            }
        };
        let data_dir = self.run.dir().join(server.to_string());
        let new = Server {
            peer,
            http,
            data_dir,
            wal_dir: None,
            knows,
            is_initial_voter,
            is_edited: false,
            incarnation: None,
            sampling: Arc::default(),
        };
        self.servers().insert(server, new);
        S::add(self, server)
    }

    fn set_join_mode(&self, server: NodeId, join: JoinMode) {
        self.update(server, |server| {
            server.is_edited = true;
            if self.is_foreign() {
                // Other systems read their initial voters only if they have no data.
                (server.data_dir, server.wal_dir) = (server.data_dir.join("edited"), None);
            }
            server.is_initial_voter = matches!(join, JoinMode::InitialVoters(_));
            if let JoinMode::InitialVoters(voters) = join {
                server.knows = voters;
            }
        });
    }

    fn set_flags(&self, flags: &[String]) -> Result<(), Failure> {
        S::check_flags(self, flags)?;
        *lock(&self.flags) = flags.to_vec();
        Ok(())
    }

    fn is_up(&self, server: NodeId) -> bool {
        self.process_of(server).is_some_and(|process| process.exit_status().is_none())
    }

    fn incarnation(&self, server: NodeId) -> Option<u64> {
        self.process_of(server).map(|process| process.number())
    }

    fn start(&self, name: NodeId) -> Result<(), Failure> {
        let server = self.server(name)?;
        let number = self.incarnation(name).unwrap_or(0) + 1;
        let log = self.run.dir().join(format!("{name}.log"));
        let arguments = S::arguments(self, name, &server)?;
        let process = Incarnation::start(&self.program, &arguments, &log, number);
        let process = Arc::new(process.map_err(|error| Failure::io(format!("starting {name}: {error}")))?);
        self.update(name, |server| server.incarnation = Some(Arc::clone(&process)));
        tokio::spawn(follow::report_end(Arc::clone(self), name, process));
        if number == 1 {
            follow::follow(self, name);
        }
        Ok(())
    }

    fn await_start(&self, name: NodeId) -> Pending<'_, Result<(), Failure>> {
        Box::pin(async move {
            let deadline = Instant::now() + STARTS_WITHIN;
            let mut connection = self.connect(name)?;
            while self.observe(name, &mut connection).await.is_none() {
                if let Some(status) = self.process_of(name).and_then(|process| process.exit_status()) {
                    let how = incarnation::describe(status);
                    let message = format!("{name} ended during its start ({how}): {}", self.last_words(name));
                    return Err(Failure { exit: incarnation::exit_code(status), message });
                }
                if Instant::now() >= deadline {
                    let seconds = STARTS_WITHIN.as_secs();
                    let message =
                        format!("{name} is running, but has not answered for {seconds} s: see {name}.log");
                    return Err(Failure { exit: exit::UNREACHABLE, message });
                }
                tokio::time::sleep(LOOKS_EVERY).await;
            }
            if self.run.settings.samples != Samples::Scrapes {
                // A server may fail before the next regular sample. Without any, there would be nothing to check.
                follow::take_sample(self, name, &mut connection).await;
            }
            S::repeat(self, name).await
        })
    }

    fn stop(&self, server: NodeId) -> Pending<'_, bool> {
        Box::pin(async move {
            S::release(self, server).await;
            match self.process_of(server) {
                Some(process) => process.stop(S::is_orderly).await,
                None => true,
            }
        })
    }

    fn inject(&self, injection: Injection) -> Pending<'_, Result<Option<String>, Failure>> {
        Box::pin(inject::inject(self, injection))
    }

    fn status(&self, server: NodeId) -> Pending<'_, Option<StatusDocument>> {
        Box::pin(async move { self.observe(server, &mut self.connect(server).ok()?).await })
    }

    fn has_reported(&self, server: NodeId, kind: &'static str) -> Pending<'_, bool> {
        Box::pin(async move {
            self.read_metrics(server).await;
            S::has_reported(self, server, kind)
        })
    }

    fn read_metrics(&self, server: NodeId) -> Pending<'_, ()> {
        Box::pin(async move {
            let Ok(mut connection) = self.connect(server) else { return };
            if self.is_foreign() && self.run.is_ending() {
                // Only samples show matchIndex, and a leader may have been elected since the last one.
                follow::take_sample(self, server, &mut connection).await;
            }
            let page = connection.metrics().await.ok();
            S::count_faults(self, server, page.as_deref());
            if let Some(page) = page {
                self.run.pages().insert(server.to_string(), page);
            }
        })
    }

    fn process(&self, server: NodeId) -> Pending<'_, Process> {
        Box::pin(async move {
            let process = self.process_of(server).filter(|process| process.exit_status().is_none());
            let Some(process) = process else { return Process::default() };
            Process { pid: Some(process.pid()), faults: S::faults(self, server).await }
        })
    }

    fn read<'a>(&'a self, server: NodeId, key: &'a str) -> Pending<'a, Option<Option<String>>> {
        Box::pin(S::read(self, server, key))
    }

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
            while self.run.workload.is_busy() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        })
    }

    fn cannot_measure(&self) -> Option<String> {
        S::cannot_measure(self)
    }

    fn measure<'a>(
        &'a self,
        measure: &'a Measure,
        window: u64,
        missing: Range<u32>,
    ) -> Pending<'a, Result<Sample, Failure>> {
        Box::pin(measure::measure(self, measure, window, missing))
    }

    fn sleep(&self, time: Duration) -> Pending<'_, ()> {
        Box::pin(tokio::time::sleep(time))
    }

    fn describe(&self, name: NodeId) -> ServerDocument {
        let (peer, http, data_dir) = self
            .servers()
            .get(&name)
            .map(|server| (server.peer, server.http, server.data_dir.clone()))
            .expect("a server of the run was added");
        ServerDocument { server: name.to_string(), peer, http, data_dir }
    }

    fn finish(&self) -> Result<(), Failure> {
        S::finish(self)
    }
}
