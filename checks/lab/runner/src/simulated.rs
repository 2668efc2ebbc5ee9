//! Servers in a simulation, in virtual time.
//!
//! The simulation stands still except while a run [sleeps](Backend::sleep) or waits for a response. While time passes,
//! clients work and servers are sampled as often as real ones.

mod advance;
mod clients;
mod host_bugs;
mod inject;
mod journals;
mod workers;

use std::any::Any;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::FutureExt;
use parking_lot::{Mutex, MutexGuard};
use raftlab_api::hold::{HeldDocument, Step};
use raftlab_api::{Consistency, StatusDocument};
use raftlab_common::panics::{catch_panic, located_panic_message, panic_message};
use raftlab_core::{ServerId, Span, Time};
use raftlab_workload::load::STOP_TIMEOUT;
use raftlab_workload::operation::Outcome;

use raftlab_replica::replica::{PendingWork, Replica};

use raftlab_common::{Failure, exit, micros};
use raftlab_scenario::{HELD_TIMEOUT, Injection, Load, Proposal};
use raftlab_sim::server::SimulatedServer;
use raftlab_sim::{
    ClientId, ClientOptions, ClientRequest, ClientResponse, JoinMode, Moment, Simulation,
};

use self::advance::Inner;
pub use self::advance::Limits;
use self::clients::RunningLoad;
use self::inject::change_request;
pub use self::journals::Inputs;

use crate::backend::{
    Backend, FaultInjector, KnownDifferences, Lifecycle, LogRepair, Monitor, Pending, Request,
    StopMode, Work, Workload, ready,
};
use crate::cluster::Cluster;
use crate::play::play;
use crate::record::{Fact, Journals, Run, ServerFailure, Setup};
use crate::recording::{Listener, Recording};
use crate::spec;

/// Timeout of a membership change whose outcome is recorded or awaited.
const CHANGE_TIMEOUT: Span = Span(2_000_000);

/// A simulation, and the clients in it.
#[derive(Debug)]
pub struct Simulated {
    run: Arc<Recording>,
    inner: Mutex<Inner>,
}

/// Plays the scenario of a run in the simulator, from its first line to its end.
///
/// # Errors
///
/// If the flags of the servers are invalid, or no leader is elected at the start. A line that cannot be carried out is no
/// error here: it is in the record.
pub fn simulate(setup: Setup) -> Result<Run, Failure> {
    let no_limits = Limits {
        steps_max: u64::MAX,
        cancel: Arc::default(),
    };
    let inputs = Inputs::default();
    play_through(&cluster(setup, Box::new(|_| {}), no_limits, inputs)?)
}

/// Plays the scenario of a simulated [`cluster()`], and ends its run. Whoever cancels it records a [`Fact::Limit`] first.
///
/// # Errors
///
/// If no leader is elected at the start, or the journals cannot be written.
pub fn play_through(cluster: &Cluster) -> Result<Run, Failure> {
    let run = async {
        cluster.bootstrap().await?;
        play(cluster).await;
        cluster.shut_down().await
    };
    complete_with(cluster, run, located_panic_message).unwrap_or_else(|| {
        let limit = cluster.run.record().limit.clone();
        let failure = match limit {
            Some(message) => Failure {
                exit: exit::INCOMPLETE,
                message,
            },
            // A core without one of its rules may never stop sending.
            None => Failure::data("servers exchange messages without end: --max-inputs is reached"),
        };
        // What happened until then is still judged.
        abort(cluster, Fact::Stopped(failure))
    })
}

/// Runs a future that plays on a simulated [`cluster()`] and ends its run. Returns `None` if a limit is reached first. A
/// core without one of its rules may panic: then the run ends there, with the panic in its record.
pub fn complete(
    cluster: &Cluster,
    run: impl Future<Output = Result<Run, Failure>>,
) -> Option<Result<Run, Failure>> {
    // The record must be the same in WebAssembly, where the place of a panic is not known.
    complete_with(cluster, run, panic_message)
}

/// Does the same as [`complete`], and records a panic in the words of `describe`.
fn complete_with(
    cluster: &Cluster,
    run: impl Future<Output = Result<Run, Failure>>,
    describe: fn(&(dyn Any + Send)) -> String,
) -> Option<Result<Run, Failure>> {
    match catch_panic(|| run.now_or_never()) {
        Ok(ended) => ended,
        Err(panic) => Some(abort(cluster, Fact::Panic(describe(&*panic)))),
    }
}

/// Ends a run at once, for this reason.
fn abort(cluster: &Cluster, reason: Fact) -> Result<Run, Failure> {
    cluster.run.add(reason);
    cluster.run.abandon_requests();
    cluster.finish()
}

/// Creates a simulated cluster whose servers are not running yet. If the run is recorded, its journals go to `inputs`.
///
/// The cluster's async methods finish without waiting, so they need no async runtime. There is one exception: after the
/// run has reached one of the `limits`, time stands still, and a [sleep](Backend::sleep) never ends.
///
/// # Errors
///
/// If the flags of the servers are invalid.
pub fn cluster(
    setup: Setup,
    listener: Listener,
    limits: Limits,
    inputs: Inputs,
) -> Result<Cluster, Failure> {
    // Separate the flag `--without`, which gives the servers a defect, from their ordinary flags.
    let (defect, flags) = spec::without(&setup.flags)?;
    let settings = spec::settings(&flags)?;

    let inputs = if setup.is_recorded {
        inputs
    } else {
        Inputs::Dropped
    };
    let observer = Box::new(inputs.clone());
    let simulation = Simulation::new(setup.seed, settings.spec, settings.durations, observer);
    let mut simulation = host_bugs::weaken(simulation, defect);

    // A founding id is a random number that the first leader puts into the log, to tell its cluster from all others.
    // That adds entries that no client has asked for, so only runs with `--buggify`, which injects rare events, use it.
    let has_rare_events = settings.durations.buggify.until > Time(0);
    if has_rare_events {
        simulation = simulation.with_founding_ids();
    }

    if settings.is_held {
        simulation.hold();
    }
    simulation.limit_work(limits.steps_max);

    // The run is recorded in virtual time.
    let virtual_us = Arc::clone(simulation.clock());
    let clock = Box::new(move || virtual_us.load(Ordering::Relaxed));
    let run = Arc::new(Recording::new(setup, clock, listener));

    let inner = Inner {
        operator: simulation.client(None),
        proposed: None,
        simulation,
        load: None,
        requests: BTreeMap::new(),
        sample_at: 0,
        last_metrics: BTreeMap::new(),
        stops: 0,
        limits,
        inputs,
        settings,
    };
    let backend = Simulated {
        run: Arc::clone(&run),
        inner: Mutex::new(inner),
    };
    Cluster::new(run, Box::new(backend))
}

/// Sends a single request from a client of its own, and returns that client. A server that `is_held` gets it only once.
fn send_from_new_client(simulation: &mut Simulation, request: &Request, is_held: bool) -> ClientId {
    match request {
        Request::Operation {
            key,
            action,
            consistency,
            to,
        } => {
            let request = match workers::request(key, action) {
                ClientRequest::Get(key) if *consistency == Consistency::Stale => {
                    ClientRequest::GetStale(key)
                }
                // A request to one given server is sent without a session. The client then does not repeat it once it
                // may have been executed.
                ClientRequest::Execute(operation) if to.is_some() => {
                    ClientRequest::ExecuteOnce(operation)
                }
                other => other,
            };
            if is_held {
                let timeout = Span(micros(HELD_TIMEOUT));
                let client = simulation.client_with(ClientOptions {
                    only: *to,
                    never_retries: true,
                    attempt_timeout: Some(timeout),
                    ..ClientOptions::default()
                });
                simulation.request_with_timeout(client, request, timeout);
                return client;
            }
            let client = simulation.client(*to);
            simulation.request(client, request);
            client
        }
        Request::Change(proposal) => {
            let client = simulation.client(None);
            simulation.request_with_timeout(client, change_request(*proposal), CHANGE_TIMEOUT);
            client
        }
    }
}

impl Simulated {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    fn status_of(&self, server: ServerId) -> Option<StatusDocument> {
        let inner = self.inner();
        let metrics = inner
            .simulation
            .server(server)?
            .metrics(inner.simulation.now())?;
        Some(metrics.document())
    }
}

impl KnownDifferences for Simulated {}

impl Lifecycle for Simulated {
    fn add(&self, server: ServerId, join: JoinMode) -> Result<Option<SocketAddr>, Failure> {
        self.inner().simulation.add(server, join);
        Ok(None)
    }

    fn set_initial_voters(&self, server: ServerId, voters: Vec<ServerId>) {
        self.inner()
            .simulation
            .set_join_mode(server, JoinMode::InitialVoters(voters));
    }

    fn set_flags(&self, flags: &[String]) -> Result<(), Failure> {
        let (_, flags) = spec::without(flags)?;
        let spec = spec::settings(&flags)?.spec;
        let simulation = &mut self.inner().simulation;
        if spec.sessions_max != simulation.spec().sessions_max {
            return Err(Failure::usage(
                "`--max-sessions` is part of the replicated state: set it only in `up`",
            ));
        }
        simulation.set_spec(spec);
        Ok(())
    }

    fn is_up(&self, server: ServerId) -> bool {
        self.inner()
            .simulation
            .server(server)
            .is_some_and(SimulatedServer::is_up)
    }

    fn incarnation(&self, server: ServerId) -> Option<u64> {
        self.inner()
            .simulation
            .server(server)
            .map(|server| server.incarnations)
    }

    fn start(&self, server: ServerId) -> Result<(), Failure> {
        self.inner()
            .simulation
            .start(server)
            .map_err(|error| Failure::data(format!("{server} did not start: {error}")))
    }

    fn await_start(&self, _: ServerId) -> Pending<'_, Result<(), Failure>> {
        ready(Ok(()))
    }

    fn stop(&self, server: ServerId, mode: StopMode) -> Pending<'_, bool> {
        Box::pin(async move {
            let was_up = self.is_up(server);
            if mode == StopMode::HandOver {
                self.hand_over(server).await;
            }
            // If the server has ended by itself meanwhile, that is recorded already.
            self.inner().simulation.stop(server);
            was_up
        })
    }
}

impl Simulated {
    /// Lets a leader hand over, and waits for that. Like a real server, it gets one election timeout, whatever its clock shows.
    async fn hand_over(&self, server: ServerId) {
        let is_handing_over = || {
            let inner = self.inner();
            let replica = inner
                .simulation
                .server(server)
                .and_then(SimulatedServer::replica);
            replica.is_some_and(Replica::is_handing_over)
        };
        let patience = Duration::from_micros(self.inner().simulation.spec().timing.election().0);
        let began = self.run.now();

        self.inner().simulation.prepare_stop(server);
        while is_handing_over() && self.run.since(began) < patience {
            self.sleep(Duration::from_millis(1)).await;
        }
    }
}

impl FaultInjector for Simulated {
    fn inject(&self, injection: Injection) -> Pending<'_, Result<Option<String>, Failure>> {
        let inner = &mut *self.inner();
        if let Injection::Propose(proposal) = injection {
            inner.proposed = Some(proposal);
        }
        ready(inject::inject(
            &mut inner.simulation,
            inner.operator,
            &injection,
        ))
    }

    fn step<'a>(
        &'a self,
        server: ServerId,
        step: Option<&'a Step>,
    ) -> Pending<'a, Result<HeldDocument, Failure>> {
        let not_held = || Failure::data(format!("{server} is not running, or not held"));
        ready(
            self.inner()
                .simulation
                .step(server, step)
                .ok_or_else(not_held),
        )
    }
}

impl Monitor for Simulated {
    fn status(&self, server: ServerId, _: Duration) -> Pending<'_, Option<StatusDocument>> {
        ready(self.status_of(server))
    }

    fn pending_work(&self, server: ServerId, _: &StatusDocument) -> Vec<PendingWork> {
        self.inner()
            .simulation
            .server(server)
            .map_or_default(SimulatedServer::pending_work)
    }

    fn has_repaired(&self, server: ServerId, repair: LogRepair) -> Pending<'_, bool> {
        let mut inner = self.inner();
        inner.read_metrics(&self.run, server);
        let metrics = inner.last_metrics.get(&server);
        ready(metrics.is_some_and(|metrics| repair.is_counted_by(metrics)))
    }

    fn read_metrics(&self, server: ServerId) -> Pending<'_, ()> {
        self.inner().read_metrics(&self.run, server);
        ready(())
    }

    fn read<'a>(&'a self, server: ServerId, key: &'a str) -> Pending<'a, Option<Option<String>>> {
        let inner = self.inner();
        let replica = inner
            .simulation
            .server(server)
            .and_then(SimulatedServer::replica);
        let value = |replica: &raftlab_replica::replica::Replica| {
            let pair = replica.store().get(key.as_bytes());
            pair.map(|pair| String::from_utf8_lossy(&pair.value.0).into_owned())
        };
        ready(replica.map(value))
    }

    fn work(&self, server: ServerId) -> Option<Work> {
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

    fn moments(&self) -> Vec<Moment> {
        self.inner().simulation.moments().iter().copied().collect()
    }
}

impl Workload for Simulated {
    fn submit(&self, name: &str, request: Request) -> Result<(), Failure> {
        let inner = &mut *self.inner();
        let simulation = &mut inner.simulation;
        let number = self.run.begin_request(name, &request);

        // A real server refuses a lease read before its replica sees it, if leases are disabled. The simulation has only
        // the replica, so the refusal happens here.
        let is_lease_read = matches!(
            request,
            Request::Operation {
                consistency: Consistency::Lease,
                ..
            }
        );
        if is_lease_read && simulation.spec().features.lease().is_none() {
            let reason = "lease reads are disabled: start the servers with --read-mode lease";
            let answer = (Outcome::Failed, Some(reason.into()));
            self.run.end_request(number, self.run.now(), answer);
            return Ok(());
        }

        let is_held = self.run.record().is_held();
        let client = send_from_new_client(simulation, &request, is_held);
        inner.requests.insert(client, (number, request));
        Ok(())
    }

    fn change(&self, proposal: Proposal) -> Pending<'_, Result<(), String>> {
        let mut inner = self.inner();
        let operator = inner.operator;
        inner
            .simulation
            .request_with_timeout(operator, change_request(proposal), CHANGE_TIMEOUT);
        let no_deadline = u64::MAX;
        let response = inner.advance(&self.run, no_deadline, Some(operator));
        ready(match response {
            Some(ClientResponse::NotDone(why) | ClientResponse::Unknown(why)) => Err(why),
            _ => Ok(()),
        })
    }

    fn start_load(&self, load: &Load) -> Result<(), Failure> {
        let mut inner = self.inner();
        let mut pinned_to = Vec::new();
        if inner.settings.pins_clients {
            pinned_to.extend(self.run.servers());
        }
        let running = RunningLoad::begin(&mut inner.simulation, &self.run, load, &pinned_to);
        inner.load = Some(running);
        Ok(())
    }

    fn stop_load(&self) -> Pending<'_, ()> {
        let mut inner = self.inner();
        if let Some(load) = &mut inner.load {
            load.is_ending = true;
        }

        // Give the requests in progress some time to end.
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
            // In WebAssembly, a panic does not release locks. Release this one before passing the panic on, because the
            // run must still be finished, which needs the lock.
            drop(inner);
            if cfg!(panic = "unwind") {
                std::panic::resume_unwind(panic);
            }
            panic!("{}", panic_message(&*panic));
        }

        // At a limit the sleep never ends, which is how `complete` learns of it.
        if inner.is_exhausted() {
            Box::pin(std::future::pending())
        } else {
            ready(())
        }
    }

    fn finish(&self) -> Result<Journals, Failure> {
        let run = &self.run;
        let inner = &mut *self.inner();
        inner.end_load(run);
        inner.record_violations(run);
        inner.record_pages(run);

        // The counters of a simulated server outlast its restarts, so they all count as those of its first incarnation.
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
        inner.inputs.finish()
    }
}
