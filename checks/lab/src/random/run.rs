//! A random run: faults while clients are working, then repair and recovery.

pub(super) mod recovery;
mod replacement;

use std::collections::{BTreeMap, BTreeSet};

use raftlab_core::{Index, Membership, NodeId, Span, Time};
use raftlab_model::{HostBug, Weakening, panic_message};
use raftlab_node::chaos::FaultCount;
use raftlab_node::journal::Record;
use raftlab_node::kv::Operation as Command;
use raftlab_sim::server::Server;
use raftlab_sim::{ClientId, ClientRequest, ClientResponse, JoinMode, NoObserver, World, WorldObserver};
use raftlab_units::micros;

use self::recovery::Violation;
use super::memory::{Incarnations, Recorders};
use super::plan::{Plan, RecoveryCheck};
use crate::scenario::{DataFault, Fault, Injection, Target};
use raftlab_judge::history::Operation;
use raftlab_runner::simulated::host_bugs::weaken;
use raftlab_runner::simulated::inject;
use raftlab_runner::simulated::workers::Workers;

/// Timeout for the recovery after the repair: a client is served, and all servers agree.
const RECOVERS_WITHIN_US: u64 = 20_000_000;

/// Timeout of the first election.
const FOUNDED_WITHIN_US: u64 = 30_000_000;

/// Interval at which the cluster's state is polled, in microseconds.
const LOOKS_EVERY_US: u64 = 50_000;

/// Maximum number of recorded Raft inputs plus the log entries in them, over all servers. A run only exceeds it if
/// servers exchange messages without end.
const INPUTS_MAX: u64 = 5_000_000;

/// The result of a run, before it is judged.
#[derive(Debug)]
pub struct Outcome {
    /// Operations of the clients.
    pub operations: Vec<Operation>,
    /// Number of client operations. Still valid after the linearizability check has emptied `operations`.
    pub operations_count: u64,
    /// Inputs of the cores, by server and incarnation.
    pub incarnations: BTreeMap<NodeId, Vec<Vec<Record>>>,
    /// Hash of everything that happened.
    pub fingerprint: u64,
    /// Number of simulated events, such as arriving datagrams and firing timers.
    pub events: u64,
    /// Virtual time that passed, in microseconds.
    pub passed_us: u64,
    /// Faults that took effect, and how often.
    pub faults: BTreeMap<String, u64>,
    /// Error of a server that ended or did not start, if no injected fault explains it.
    pub failure: Option<String>,
    /// Servers whose disk was replaced by an empty one or an old copy.
    pub replaced_disks: BTreeSet<NodeId>,
    /// Message of the panic, if a core panicked.
    pub panicked: Option<String>,
    /// Result of the recovery after all faults were repaired.
    pub recovery: Recovery,
    /// Fault that the cluster had to withstand after its recovery. `None` if there was no such check.
    pub check: Option<RecoveryCheck>,
}

/// Result of the recovery after all faults were repaired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// A client was served, all servers agree, and the cluster withstood the next fault.
    Recovered,
    /// The cluster did not recover, for this reason.
    Stuck(String),
    /// The cluster recovered, but did not withstand the next fault: it deposed a healthy leader, or kept one that could
    /// not work.
    Violated(Violation),
    /// Recovery was impossible because a majority lost its logs, or a core panicked before.
    Impossible,
}

/// Runs a plan. A weakening disables a rule in every core, or gives every host a bug. If `is_recorded`, the inputs of the
/// cores are kept.
pub fn run(plan: &Plan, weakening: Option<Weakening>, is_recorded: bool) -> Outcome {
    let incarnations = Incarnations::default();
    let observer: Box<dyn WorldObserver> =
        if is_recorded { Box::new(Recorders::new(&incarnations)) } else { Box::new(NoObserver) };
    // A host with a bug has no guard against lost data, so a loss would violate a property whatever the bug is. Only one
    // bug is about such a loss.
    let is_unrelated =
        matches!(weakening, Some(Weakening::HostBug(bug)) if bug != HostBug::WipedServerReturns);
    let plan = &Plan { loss: plan.loss.filter(|_| !is_unrelated), ..plan.clone() };
    let mut run = Run::new(plan, weakening, observer, incarnations.clone());
    let ended = raftlab_model::catch_panic(|| run.run());
    let panicked = ended.as_ref().err().map(|panic| panic_message(&**panic));
    let recovery = ended.unwrap_or(Recovery::Impossible);
    let mut faults = std::mem::take(&mut run.faults);
    for server in run.world.servers() {
        *faults.entry("disk_error".into()).or_default() += server.ends;
        for FaultCount { fault, fired } in server.fired.counts() {
            *faults.entry(fault).or_default() += fired;
        }
    }
    let (fingerprint, events) = (run.world.fingerprint(), run.world.events());
    let (passed_us, check) = (run.world.now().0, run.check);
    let failure = run.world.servers().find_map(|server| server.failure.clone());
    let replaced_disks = std::mem::take(&mut run.replaced_disks);
    let operations = run.into_operations();
    Outcome {
        operations_count: operations.len() as u64,
        operations,
        incarnations: incarnations.take(),
        fingerprint,
        events,
        passed_us,
        faults,
        failure,
        replaced_disks,
        panicked,
        recovery,
        check,
    }
}

/// A run in progress.
pub(super) struct Run<'a> {
    plan: &'a Plan,
    incarnations: Incarnations,
    pub(super) world: World,
    workers: Workers,
    operations: Vec<Operation>,
    /// Client that changes the membership.
    operator: ClientId,
    /// Numbers of injected faults that the servers do not count themselves, by name.
    faults: BTreeMap<String, u64>,
    /// Servers whose disk was replaced by an empty one or an old copy.
    replaced_disks: BTreeSet<NodeId>,
    check: Option<RecoveryCheck>,
    /// True once the clients send no new requests.
    pub(super) are_clients_done: bool,
}

impl<'a> Run<'a> {
    fn new(
        plan: &'a Plan,
        weakening: Option<Weakening>,
        observer: Box<dyn WorldObserver>,
        incarnations: Incarnations,
    ) -> Run<'a> {
        let mut world = weaken(World::new(plan.seed, plan.spec, plan.durations, observer), weakening);
        let initial_voters: Vec<_> = (1..=plan.initial_voters).map(NodeId).collect();
        for server in &initial_voters {
            world.add(*server, JoinMode::InitialVoters(initial_voters.clone()));
        }
        let operator = world.client(None);
        let only = if plan.is_client_per_server { initial_voters.as_slice() } else { &[] };
        let mut workers = Workers::default();
        for load in &plan.loads {
            let first = workers.clients().count() as u64;
            workers.add(&mut world, &load.plan(first, plan.seed), only);
        }
        Run {
            plan,
            incarnations,
            world,
            workers,
            operations: Vec::new(),
            operator,
            faults: ["kill", "power_cut", "disk_rot", "disk_replaced"]
                .map(|fault| (fault.to_string(), 0))
                .into(),
            replaced_disks: BTreeSet::new(),
            check: None,
            are_clients_done: false,
        }
    }

    /// Starts all servers that are down.
    fn start_all(&mut self) {
        let down: Vec<_> =
            self.world.servers().filter(|server| !server.is_up()).map(|server| server.id).collect();
        for server in down {
            // The server records whether an injected fault explains an error.
            let _ = self.world.start(server);
        }
    }

    /// Returns whether a server refuses to run because of an injected fault of its data.
    fn is_lost(&self, server: NodeId) -> bool {
        self.world.server(server).is_some_and(|server| server.refusal.is_some())
    }

    /// Injects a fault. Does nothing if that is not possible now, for example because there is no leader.
    pub(super) fn inject(&mut self, fault: &Fault) {
        let mut fault = fault.clone();
        for target in fault.targets_mut().into_iter().filter(|target| target.server().is_none()) {
            let Some(leader) = self.leader() else { return };
            *target = Target::Server(leader);
        }
        if fault == Fault::Start(None) {
            return self.start_all();
        }
        let all: Vec<_> = self.world.servers().map(|server| server.id).collect();
        for injection in fault.injections(&all) {
            let had_effect = inject(&mut self.world, self.operator, &injection).is_some();
            let counter = match injection {
                Injection::Kill(_) => "kill",
                Injection::CutPower(_) => "power_cut",
                Injection::Data(_, DataFault::Rot(_)) => "disk_rot",
                Injection::Data(server, DataFault::Wipe | DataFault::Restore) => {
                    self.replaced_disks.insert(server);
                    "disk_replaced"
                }
                _ => continue,
            };
            *self.faults.entry(counter.into()).or_default() += u64::from(had_effect);
        }
    }

    fn run(&mut self) -> Recovery {
        self.start_all();
        if let Err(why) = self.await_leader() {
            return Recovery::Stuck(why);
        }
        let start = self.world.now().0;
        for (at, fault) in &self.plan.faults {
            self.pass(start + micros(*at));
            self.inject(fault);
        }
        self.pass(start + self.plan.lasts_us);
        self.recover_and_check().err().unwrap_or(Recovery::Recovered)
    }

    /// Repairs everything, and then injects the faults that a healthy cluster must withstand.
    fn recover_and_check(&mut self) -> Result<(), Recovery> {
        self.recover()?;
        self.check_recovery(self.plan.check)?;
        self.plan.loss.map_or(Ok(()), |loss| self.check_replacement(loss))
    }

    /// Repairs everything. Then a client must be served, and all remaining servers must agree.
    fn recover(&mut self) -> Result<(), Recovery> {
        if self.is_flooded() {
            return Err(self.flooded());
        }
        self.world.heal();
        self.start_all();
        if !self.can_recover() {
            return Err(Recovery::Impossible);
        }
        let began = self.world.now().0;
        let (deadline, mut has_outsiders) = (began + RECOVERS_WITHIN_US, true);
        let client = self.world.client(None);
        let put = || ClientRequest::Execute(Command::Put { key: "last".into(), value: "word".into() });
        self.world.request_with_timeout(client, put(), Span(RECOVERS_WITHIN_US));
        let mut served = None;
        while self.world.now().0 < deadline {
            let until = self.world.now().0 + LOOKS_EVERY_US;
            if has_outsiders && until > began + RECOVERS_WITHIN_US / 2 {
                // Check again: a membership change that waited for a paused leader may have been committed only now.
                if !self.can_recover() {
                    return Err(Recovery::Impossible);
                }
                has_outsiders = false;
                self.stop_outsiders();
            }
            let response = self.pass_for(until, client);
            if self.is_flooded() {
                return Err(self.flooded());
            }
            if let Some(ClientResponse::Done(_)) = response {
                served = self.newest_commit();
            }
            if served.is_some_and(|commit| self.agree(commit)) {
                return Ok(());
            }
            if served.is_none() && !self.world.is_busy(client) {
                self.world.request_with_timeout(client, put(), Span(RECOVERS_WITHIN_US));
            }
        }
        let seconds = RECOVERS_WITHIN_US / 1_000_000;
        let what = if served.is_some() { "the servers do not agree" } else { "no client is served" };
        Err(Recovery::Stuck(format!("{what}, {seconds} s after the repair: {}", self.describe())))
    }

    /// Returns whether servers exchange messages without end.
    fn is_flooded(&self) -> bool {
        self.incarnations.size() > INPUTS_MAX
    }

    fn flooded(&self) -> Recovery {
        Recovery::Stuck(format!("servers exchange messages without end: {}", self.describe()))
    }

    /// Returns the configuration of the running server with the newest log.
    pub(super) fn newest(&self) -> Option<Membership> {
        let rafts = self.world.servers().filter_map(|server| Some(server.node()?.replica().raft()));
        rafts.max_by_key(|raft| raft.log().last()).map(|raft| raft.membership().clone())
    }

    /// Returns whether injected faults of the data have left a majority of the voters.
    fn can_recover(&self) -> bool {
        self.newest().is_none_or(|members| members.voters().majority_satisfies(|voter| !self.is_lost(voter)))
    }

    /// Stops removed servers. A server that does not know of its removal would keep requesting votes.
    pub(super) fn stop_outsiders(&mut self) {
        let Some(members) = self.newest() else { return };
        let outside = |server: &NodeId| members.servers().all(|member| member != *server);
        let outsiders: Vec<_> = self.world.servers().map(|server| server.id).filter(outside).collect();
        for server in outsiders {
            self.world.stop(server);
        }
    }

    /// Returns the highest commitIndex of all running servers.
    fn newest_commit(&self) -> Option<Index> {
        let nodes = self.world.servers().filter_map(Server::node);
        nodes.map(|node| node.replica().raft().commit()).max()
    }

    /// Returns whether all members follow one leader, and have applied everything up to `commit`. Lost servers do not count.
    fn agree(&self, commit: Index) -> bool {
        let Some(leader) = self.leader().and_then(|leader| self.world.status(leader)) else { return false };
        let servers = leader.membership.servers().filter(|server| !self.is_lost(*server));
        let follows = |server: NodeId| {
            let Some(status) = self.world.status(server) else { return false };
            status.term == leader.term && status.leader == leader.leader && status.applied >= commit
        };
        servers.into_iter().all(follows)
    }

    /// Describes the state of all servers.
    pub(super) fn describe(&self) -> String {
        let servers = self.world.servers().map(|server| match self.world.status(server.id) {
            Some(status) => format!(
                "{} {} in term {}, commit {}, last {}, voters {}",
                server.id, status.role, status.term, status.commit, status.last, status.membership
            ),
            None => format!("{} down", server.id),
        });
        servers.collect::<Vec<_>>().join("; ")
    }

    /// Returns the leader with the highest term.
    pub(super) fn leader(&self) -> Option<NodeId> {
        let statuses = self.world.servers().filter_map(|server| {
            let raft = server.node()?.replica().raft();
            raft.is_leader().then_some((raft.term(), server.id))
        });
        statuses.max().map(|(_, id)| id)
    }

    fn await_leader(&mut self) -> Result<(), String> {
        while self.leader().is_none() {
            if self.is_flooded() || self.world.now().0 >= FOUNDED_WITHIN_US {
                return Err(format!("no first leader: {}", self.describe()));
            }
            self.pass(self.world.now().0 + LOOKS_EVERY_US);
        }
        Ok(())
    }

    /// Lets virtual time pass until `until`, in microseconds, while clients are working.
    pub(super) fn pass(&mut self, until: u64) {
        self.pass_for(until, ClientId(0));
    }

    /// Lets virtual time pass until `until`, and returns the response that client `awaited` received, if any.
    pub(super) fn pass_for(&mut self, until: u64, awaited: ClientId) -> Option<ClientResponse> {
        let mut response = None;
        loop {
            let begins = if self.are_clients_done { until } else { self.workers.next_at() };
            let stop = until.min(begins).max(self.world.now().0);
            if let Some(finished) = self.world.run(Time(stop)) {
                if finished.client == awaited {
                    response = Some(finished.response);
                } else {
                    self.operations.extend(self.workers.receive(&finished));
                }
                if self.is_flooded() {
                    return response;
                }
                continue;
            }
            if self.world.now().0 >= until || self.is_flooded() {
                return response;
            }
            if !self.are_clients_done {
                self.workers.tick(&mut self.world);
            }
        }
    }

    fn into_operations(mut self) -> Vec<Operation> {
        self.operations.extend(self.workers.end(self.world.now().0));
        self.operations
    }
}
