//! Servers in a simulation, in virtual time.
//!
//! The simulation stands still except while a run [sleeps](Backend::sleep) or waits for a response. While time passes,
//! clients work and servers are sampled as often as real ones.

mod advance;
mod clients;
pub mod host_bugs;
mod operator;
pub mod procedure_bugs;
pub mod spec;
mod workers;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use parking_lot::{Mutex, MutexGuard};
use raftlab_core::{Change, NodeId, Span};
use raftlab_judge::journals::Recorder;
use raftlab_model::{catch_panic, panic_message};
use raftlab_node::api::{Consistency, StatusDocument};
use raftlab_node::chaos::{Direction, DiskFault, LinkFault};
use raftlab_node::load::STOP_TIMEOUT;
use raftlab_node::node::{Observer, PendingWork};
use raftlab_node::operation::Outcome;
use raftlab_node::wal::Damage;
use raftlab_scenario::{DataFault, Injection, Load, Proposal};
pub use raftlab_sim::server::CLUSTER;
use raftlab_sim::server::Server;
use raftlab_sim::{
    ClientId, ClientRequest, ClientResponse, JoinMode, Simulation, SimulationObserver,
};
use raftlab_units::{Failure, micros};

use self::advance::Inner;
use self::clients::Crew;
pub(crate) use self::workers::PATIENT_TIMEOUT;
use self::workers::request;
use crate::backend::{
    Backend, FaultInjector, KnownDifferences, Lifecycle, LogRepair, Monitor, Operator, Pending,
    Request, Work, Workload, ready,
};
use crate::cluster::Cluster;
use crate::play::play;
use crate::record::{Fact, Journals, Run, ServerFailure, Setup};
use crate::recording::{Listener, Recording};

/// Name of this backend.
pub const NAME: &str = "sim";

/// Timeout of a membership change whose outcome is recorded or awaited.
const CHANGE_TIMEOUT: Span = Span(2_000_000);

/// Timeout of a membership change whose outcome is ignored.
const PROPOSAL_TIMEOUT: Span = Span(1_000_000);

/// A simulation, and the clients in it.
#[derive(Debug)]
pub struct Simulated {
    run: Arc<Recording>,
    inner: Mutex<Inner>,
}

/// Limits of a simulation whose scenario may be hostile.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Maximum [work](Simulation::work) of the simulator, and maximum [size](Recorder::size) of the journals.
    pub steps_max: u64,
    /// Flag that stops the simulation when another thread sets it.
    pub cancel: Arc<AtomicBool>,
}

/// Records the inputs of every core, unless the run has no journals.
#[derive(Debug)]
struct Inputs(Option<Recorder>);

impl SimulationObserver for Inputs {
    fn server_started(
        &mut self,
        server: NodeId,
        _: u64,
        real: &Arc<AtomicU64>,
    ) -> Option<Box<dyn Observer>> {
        Some(self.0.as_ref()?.start(server, real))
    }

    fn server_ended(&mut self, _: NodeId, _: u64, _: bool) {}
}

/// Plays the scenario of a run in the simulator, from its first line to its end.
///
/// # Errors
///
/// If the flags of the servers are invalid, or no leader is elected at the start. A line that cannot be carried out is no
/// error here: it is in the record.
pub fn simulate(setup: Setup) -> Result<Run, Failure> {
    simulate_with(setup, Box::new(|_| {}))
}

/// Does the same as [`simulate`], and shows each entry to a listener as it is recorded.
///
/// # Errors
///
/// Those of [`simulate`].
pub fn simulate_with(setup: Setup, listener: Listener) -> Result<Run, Failure> {
    let cluster = cluster(
        setup,
        listener,
        Limits {
            steps_max: u64::MAX,
            cancel: Arc::default(),
        },
    )?;
    let run = async {
        cluster.bootstrap().await?;
        play(&cluster).await;
        cluster.shut_down().await
    };
    complete(&cluster, run).unwrap_or_else(|| {
        // A core without one of its rules may never stop sending. What happened until then is still judged.
        let endless =
            Failure::data("servers exchange messages without end: --max-inputs is reached");
        abort(&cluster, Fact::Stopped(endless))
    })
}

/// Runs a future that plays on a simulated [`cluster()`] and ends its run. Returns `None` if a limit is reached first. A
/// core without one of its rules may panic: then the run ends there, with the panic in its record.
pub fn complete(
    cluster: &Cluster,
    run: impl Future<Output = Result<Run, Failure>>,
) -> Option<Result<Run, Failure>> {
    catch_panic(|| run.now_or_never())
        .unwrap_or_else(|panic| Some(abort(cluster, Fact::Panic(panic_message(&*panic)))))
}

/// Ends a run at once, for this reason.
fn abort(cluster: &Cluster, reason: Fact) -> Result<Run, Failure> {
    cluster.run.add(reason);
    cluster.run.abandon_requests();
    cluster.finish()
}

/// Creates a simulated cluster whose servers are not running yet. Its futures are ready at once, so they need no runtime.
/// Only at one of the `limits` time stands still, and a [sleep](Backend::sleep) never ends.
///
/// # Errors
///
/// If the flags of the servers are invalid.
pub fn cluster(setup: Setup, listener: Listener, limits: Limits) -> Result<Cluster, Failure> {
    let recorder = Recorder::default();
    let inputs = Box::new(Inputs(setup.is_recorded.then(|| recorder.clone())));
    let (without, flags) = spec::without(&setup.flags)?;
    let settings = spec::settings(&flags)?;
    let simulation = Simulation::new(setup.seed, settings.spec, settings.durations, inputs);
    let mut simulation = host_bugs::weaken(simulation, without);
    if setup
        .scenario
        .as_ref()
        .is_some_and(|scenario| scenario.first_procedure().is_some())
    {
        simulation = simulation.with_operator();
    }
    simulation.limit_work(limits.steps_max);
    let clock = Arc::clone(simulation.clock());
    let run = Arc::new(Recording::new(
        setup,
        Box::new(move || clock.load(Ordering::Relaxed)),
        listener,
    ));
    let inner = Inner {
        operator: simulation.client(None),
        simulation,
        crew: None,
        requests: BTreeMap::new(),
        sample_at: 0,
        last_metrics: BTreeMap::new(),
        stops: 0,
        limits,
        recorder,
        earlier_journals: Vec::new(),
        settings,
    };
    Cluster::new(
        Arc::clone(&run),
        Box::new(Simulated {
            run,
            inner: Mutex::new(inner),
        }),
    )
}

/// Injects a fault into a simulation. Returns details for people, which may be empty, or `None` if the fault had no effect.
/// The client `operator` requests membership changes and leadership transfers.
fn inject(
    simulation: &mut Simulation,
    operator: ClientId,
    injection: &Injection,
) -> Option<String> {
    let had_effect = match injection {
        Injection::Kill(server) => simulation.kill(*server),
        Injection::CutPower(server) => {
            simulation.cut_power(*server);
            true
        }
        Injection::Pause(server, duration) => simulation.pause(*server, Span(micros(*duration))),
        Injection::Link(from, to, fault) => {
            simulation.set_link(*from, *to, *fault);
            true
        }
        Injection::Disk(server, fault) => {
            simulation.set_disk(*server, *fault);
            true
        }
        Injection::FailWrite(server) => {
            simulation.fail_write(*server);
            true
        }
        Injection::ClockRate(server, percent) => {
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "at most 10,000 percent"
            )]
            let rate_ppm = (percent.max(0.0) * 10_000.0).round() as u64;
            simulation.set_clock(*server, rate_ppm);
            true
        }
        Injection::ClockJump(server, ms) => {
            simulation.jump_clock(*server, ms.saturating_mul(1000));
            true
        }
        // The new disk has no faults. That the files move makes no difference here.
        Injection::MoveLog(server, _) => {
            simulation.set_disk(*server, DiskFault::default());
            true
        }
        Injection::Data(server, DataFault::Rot(damage)) => {
            return simulation
                .damage_log(*server, *damage)
                .map(|(file, at)| format!("{file}, byte {at}"));
        }
        Injection::Data(server, DataFault::Wipe) => simulation.wipe_disk(*server),
        Injection::Data(server, DataFault::Copy) => {
            simulation.copy_disk(*server);
            true
        }
        Injection::Data(server, DataFault::Restore) => simulation.restore_disk(*server),
        Injection::Deliver(from, to, place) => simulation.deliver_early(*from, *to, place - 1),
        Injection::Drop(from, to, place) => simulation.lose(*from, *to, place - 1),
        Injection::Timeout(server) => simulation.fire_election_timer(*server),
        Injection::Propose(proposal) => {
            if let Proposal::Add(server) = proposal {
                if simulation.server(*server).is_none() {
                    simulation.add(*server, JoinMode::Joining);
                }
                // Adding the server is proposed even if it fails to start.
                let _ = simulation.start(*server);
            }
            simulation.request_with_timeout(operator, change_request(*proposal), PROPOSAL_TIMEOUT);
            true
        }
        Injection::Heal => {
            simulation.heal();
            true
        }
    };
    had_effect.then(String::new)
}

/// Explains why a fault had no effect.
fn no_effect(injection: &Injection) -> String {
    match injection {
        Injection::Deliver(from, to, place) | Injection::Drop(from, to, place) => {
            let messages = if *place == 1 {
                "no message".into()
            } else {
                format!("fewer than {place} messages")
            };
            format!(
                "{messages} from {from} to {to} on the way: change the `wait` before this line, or keep messages on the \
                 way for longer with `link {from} {to} delay 300ms`"
            )
        }
        Injection::Data(server, DataFault::Restore) => {
            format!("there is no copy: `copy-disk {server}` first")
        }
        Injection::Data(server, DataFault::Rot(Damage::Snapshot)) => {
            format!("{server} has no snapshot yet: write more, or lower `--snapshot-count`")
        }
        Injection::Timeout(server) => format!("the election timer of {server} is not running"),
        _ => "this fault had no effect: the server is not running, or has no log yet".to_string(),
    }
}

fn change_request(proposal: Proposal) -> ClientRequest {
    match proposal {
        Proposal::Add(server) => ClientRequest::Change(Change::AddLearner(server)),
        Proposal::Promote(server) => ClientRequest::Change(Change::Promote(server)),
        Proposal::Demote(server) => ClientRequest::Change(Change::Demote(server)),
        Proposal::Remove(server) => ClientRequest::Change(Change::Remove(server)),
        Proposal::MoveLeader(server) => ClientRequest::Transfer(server),
    }
}

impl Simulated {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    fn status_of(&self, server: NodeId) -> Option<StatusDocument> {
        let inner = self.inner();
        let metrics = inner
            .simulation
            .server(server)?
            .metrics(inner.simulation.now())?;
        Some(metrics.document())
    }

    /// Cuts a link at the receiver too, or repairs it there. So when a link is cut, messages already on their way are
    /// lost, as between real processes. Does nothing for other faults.
    fn cut_at_receiver(&self, injection: &Injection) {
        if let Injection::Link(from, to, fault) = injection
            && let Some(receiver) = self.inner().simulation.server(*to)
        {
            receiver.links.set(
                *from,
                Direction::In,
                LinkFault {
                    cut: fault.cut,
                    ..LinkFault::default()
                },
            );
        }
    }
}

impl KnownDifferences for Simulated {}

impl Lifecycle for Simulated {
    fn add(&self, server: NodeId, join: JoinMode) -> Result<Option<SocketAddr>, Failure> {
        self.inner().simulation.add(server, join);
        Ok(None)
    }

    fn set_initial_voters(&self, server: NodeId, voters: Vec<NodeId>) {
        self.inner()
            .simulation
            .set_join_mode(server, JoinMode::InitialVoters(voters));
    }

    fn set_flags(&self, flags: &[String]) -> Result<(), Failure> {
        let spec = spec::settings(&spec::without(flags)?.1)?.spec;
        let simulation = &mut self.inner().simulation;
        if spec.sessions_max != simulation.spec().sessions_max {
            return Err(Failure::usage(
                "`--max-sessions` is part of the replicated state: set it only in `up`",
            ));
        }
        simulation.set_spec(spec);
        Ok(())
    }

    fn is_up(&self, server: NodeId) -> bool {
        self.inner()
            .simulation
            .server(server)
            .is_some_and(Server::is_up)
    }

    fn incarnation(&self, server: NodeId) -> Option<u64> {
        self.inner()
            .simulation
            .server(server)
            .map(|server| server.incarnations)
    }

    fn start(&self, server: NodeId) -> Result<(), Failure> {
        self.inner()
            .simulation
            .start(server)
            .map_err(|error| Failure::data(format!("{server} did not start: {error}")))
    }

    fn await_start(&self, _: NodeId) -> Pending<'_, Result<(), Failure>> {
        ready(Ok(()))
    }

    fn stop(&self, server: NodeId) -> Pending<'_, bool> {
        ready(self.inner().simulation.stop(server))
    }
}

impl FaultInjector for Simulated {
    fn inject(&self, injection: Injection) -> Pending<'_, Result<Option<String>, Failure>> {
        let details = {
            let mut inner = self.inner();
            let operator = inner.operator;
            inject(&mut inner.simulation, operator, &injection)
        };
        self.cut_at_receiver(&injection);
        let details = details.ok_or_else(|| Failure::data(no_effect(&injection)));
        ready(details.map(|details| (!details.is_empty()).then_some(details)))
    }

    fn operator(&self) -> Option<&dyn Operator> {
        Some(self)
    }
}

impl Monitor for Simulated {
    fn status(&self, server: NodeId, _: Duration) -> Pending<'_, Option<StatusDocument>> {
        ready(self.status_of(server))
    }

    fn pending_work(&self, server: NodeId, _: &StatusDocument) -> Vec<PendingWork> {
        self.inner()
            .simulation
            .server(server)
            .map(Server::pending_work)
            .unwrap_or_default()
    }

    fn has_repaired(&self, server: NodeId, repair: LogRepair) -> Pending<'_, bool> {
        let mut inner = self.inner();
        inner.read_metrics(&self.run, server);
        let metrics = inner.last_metrics.get(&server);
        ready(metrics.is_some_and(|metrics| repair.is_counted_by(metrics)))
    }

    fn read_metrics(&self, server: NodeId) -> Pending<'_, ()> {
        self.inner().read_metrics(&self.run, server);
        ready(())
    }

    fn read<'a>(&'a self, server: NodeId, key: &'a str) -> Pending<'a, Option<Option<String>>> {
        let inner = self.inner();
        let node = inner.simulation.server(server).and_then(Server::node);
        let value = |node: &raftlab_node::node::Node| {
            let pair = node.store().get(key.as_bytes());
            pair.map(|pair| String::from_utf8_lossy(&pair.value.0).into_owned())
        };
        ready(node.map(value))
    }

    fn work(&self, server: NodeId) -> Option<Work> {
        let inner = self.inner();
        let server = inner.simulation.server(server)?;
        let sent = server.traffic.sent_by_kind();
        let appends = sent
            .filter(|(kind, _)| *kind == "append_entries")
            .map(|(_, count)| count)
            .sum();
        Some(Work {
            appends,
            syncs: server.syncs.counts().buckets.iter().sum(),
        })
    }

    fn operations(&self) -> BTreeMap<&'static str, u64> {
        self.inner().simulation.operations().clone()
    }
}

impl Workload for Simulated {
    fn submit(&self, name: &str, asked: Request) -> Result<(), Failure> {
        let mut inner = self.inner();
        let number = self.run.begin_request(name, &asked);
        let client = match &asked {
            Request::Operation {
                consistency: Consistency::Lease,
                ..
            } if inner.simulation.spec().features.lease().is_none() => {
                // A real server refuses this before its node sees it.
                let reason = "lease reads are disabled: start the servers with --read-mode lease";
                self.run.end_request(
                    number,
                    self.run.now(),
                    (Outcome::Failed, Some(reason.into())),
                );
                return Ok(());
            }
            Request::Backup => {
                let client = inner.simulation.client(None);
                inner.simulation.request(client, ClientRequest::Export);
                client
            }
            Request::Operation {
                key,
                action,
                consistency,
                to,
            } => {
                let client = inner.simulation.client(*to);
                let request = match request(key, action) {
                    ClientRequest::Get(key) if *consistency == Consistency::Stale => {
                        ClientRequest::GetStale(key)
                    }
                    // A request to one server is not repeated: it may have been executed.
                    ClientRequest::Execute(operation) if to.is_some() => {
                        ClientRequest::ExecuteOnce(operation)
                    }
                    other => other,
                };
                inner.simulation.request(client, request);
                client
            }
            Request::Change(proposal) => {
                let client = inner.simulation.client(None);
                inner.simulation.request_with_timeout(
                    client,
                    change_request(*proposal),
                    CHANGE_TIMEOUT,
                );
                client
            }
        };
        inner.requests.insert(client, (number, asked));
        Ok(())
    }

    fn change(&self, proposal: Proposal) -> Pending<'_, Result<(), String>> {
        let mut inner = self.inner();
        let operator = inner.operator;
        inner
            .simulation
            .request_with_timeout(operator, change_request(proposal), CHANGE_TIMEOUT);
        ready(match inner.advance(&self.run, u64::MAX, Some(operator)) {
            Some(ClientResponse::NotDone(why) | ClientResponse::Unknown(why)) => Err(why),
            _ => Ok(()),
        })
    }

    fn start_load(&self, load: &Load) -> Result<(), Failure> {
        let mut inner = self.inner();
        let only: Vec<_> = self
            .run
            .servers()
            .into_iter()
            .filter(|_| inner.settings.pins_clients)
            .collect();
        let crew = Crew::begin(&mut inner.simulation, &self.run, load, &only);
        inner.crew = Some(crew);
        Ok(())
    }

    fn stop_load(&self) -> Pending<'_, ()> {
        let mut inner = self.inner();
        if let Some(crew) = &mut inner.crew {
            crew.is_ending = true;
        }
        let until = inner.simulation.now().0 + micros(STOP_TIMEOUT);
        inner.advance(&self.run, until, None);
        inner.end_load(&self.run);
        ready(())
    }
}

impl Backend for Simulated {
    fn sleep(&self, time: Duration) -> Pending<'_, ()> {
        let mut inner = self.inner();
        let until = inner.simulation.now().0 + micros(time);
        if let Err(panic) = catch_panic(|| inner.advance(&self.run, until, None)) {
            // In WebAssembly, a panic releases no lock, and the run must still be finished.
            drop(inner);
            panic!("{}", panic_message(&*panic));
        }
        if inner.is_exhausted() {
            Box::pin(std::future::pending())
        } else {
            ready(())
        }
    }

    fn finish(&self) -> Result<Journals, Failure> {
        let (run, inner) = (&self.run, &mut *self.inner());
        inner.end_load(run);
        inner.record_violations(run);
        inner.record_pages(run);
        for server in inner.simulation.servers() {
            run.fault_counts()
                .update(server.id, 1, &server.fired.counts());
            if let Some(failure) = server.failure.clone() {
                run.add_failure(
                    run.now(),
                    server.id,
                    ServerFailure::Unexplained,
                    failure,
                    None,
                );
            }
        }
        run.add(Fact::Fingerprint(inner.simulation.fingerprint()));

        if !run.setup.is_recorded {
            return Ok(Journals::None);
        }
        let last = inner.recorder.take();
        if inner.earlier_journals.is_empty() {
            return Ok(Journals::Inputs(last));
        }
        let mut all = std::mem::take(&mut inner.earlier_journals);
        all.push(last);
        Ok(Journals::Clusters(all))
    }
}
