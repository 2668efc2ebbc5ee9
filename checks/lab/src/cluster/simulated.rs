//! Servers in a simulated world, in virtual time.
//!
//! The world stands still except while a run [sleeps](Backend::sleep) or waits for a response. While time passes,
//! clients work and servers are sampled as often as real ones. A simulated run leaves the same files as one on real
//! processes.

mod advance;
mod clients;
mod journals;
mod measure;
pub mod spec;
pub mod workers;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use raftlab_core::{Change, NodeId, Span};
use raftlab_node::api::StatusDocument;
use raftlab_node::chaos::{Direction, DiskFault, LinkFault};
use raftlab_node::load::STOP_TIMEOUT;
use raftlab_observe::metrics;
use raftlab_sim::host::StartError;
use raftlab_sim::server::Server;
use raftlab_sim::{
    ClientId, ClientRequest, ClientResponse, Durations, JoinMode, NoObserver, World, WorldObserver,
};
use raftlab_units::micros;
use raftlab_units::{Failure, exit};
use tokio::sync::watch;

use self::advance::Inner;
use self::clients::Crew;
use self::journals::Journals;
use self::workers::request;
use super::backend::{Backend, Pending, Process, Request, ready};
use super::launcher::{Launched, Launcher};
use super::lock::lock;
use super::recording::{JOURNALS, Recording, Settings};
use crate::random::host_bugs::weaken;
use crate::run::clock::Clock;
use crate::run::files::ServerDocument;
use crate::run::measured::Sample;
use crate::run::narrator::{Narrator, Where};
use crate::scenario::{DataFault, Injection, Load, Measure, Proposal};

/// Name of this backend in the files of a run.
pub const NAME: &str = "sim";

/// File with a hash of everything that happened: the same for every run with the same seed.
pub const FINGERPRINT: &str = "fingerprint.txt";

/// Timeout of a membership change whose outcome is recorded or awaited.
const CHANGE_TIMEOUT: Span = Span(2_000_000);

/// Timeout of a membership change whose outcome is ignored.
const PROPOSAL_TIMEOUT: Span = Span(1_000_000);

/// A simulated world, and the clients in it.
#[derive(Debug)]
pub struct Simulated {
    run: Arc<Recording>,
    inner: Mutex<Inner>,
}

/// Launcher of simulated worlds.
#[derive(Debug)]
pub struct Simulator;

impl Launcher for Simulator {
    fn is_deterministic(&self) -> bool {
        true
    }

    fn jobs(&self) -> usize {
        std::thread::available_parallelism().map_or(1, usize::from)
    }

    fn launch(&self, dir: &Path, settings: Settings, to: Where) -> Result<Launched, Failure> {
        let simulated = Simulated::create(dir, settings, to)?;
        Ok((simulated.recording(), Box::new(simulated)))
    }
}

/// Injects a fault into a world. Returns details for people, which may be empty, or `None` if the fault had no effect.
/// The client `operator` requests membership changes and leadership transfers.
pub fn inject(world: &mut World, operator: ClientId, injection: &Injection) -> Option<String> {
    let had_effect = match injection {
        Injection::Kill(server) => world.kill(*server),
        Injection::CutPower(server) => {
            world.cut_power(*server);
            true
        }
        Injection::Pause(server, lasts) => world.pause(*server, Span(micros(*lasts))),
        Injection::Link(from, to, fault) => {
            world.set_link(*from, *to, *fault);
            true
        }
        Injection::Disk(server, fault) => {
            world.set_disk(*server, *fault);
            true
        }
        Injection::FailWrite(server) => {
            world.fail_write(*server);
            true
        }
        Injection::ClockRate(server, percent) => {
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "at most 10,000 percent"
            )]
            let rate_ppm = (percent.max(0.0) * 10_000.0).round() as u64;
            world.set_clock(*server, rate_ppm);
            true
        }
        Injection::ClockJump(server, ms) => {
            world.jump_clock(*server, ms.saturating_mul(1000));
            true
        }
        // The new disk has no faults. That the files move makes no difference here.
        Injection::MoveLog(server, _) => {
            world.set_disk(*server, DiskFault::default());
            true
        }
        Injection::Data(server, DataFault::Rot(damage)) => {
            return world.damage_log(*server, *damage).map(|(file, at)| format!("{file}, byte {at}"));
        }
        Injection::Data(server, DataFault::Wipe) => world.wipe_disk(*server),
        Injection::Data(server, DataFault::Copy) => {
            world.copy_disk(*server);
            true
        }
        Injection::Data(server, DataFault::Restore) => world.restore_disk(*server),
        Injection::Deliver(from, to, place) => world.deliver_early(*from, *to, place - 1),
        Injection::Drop(from, to, place) => world.lose(*from, *to, place - 1),
        Injection::Timeout(server) => world.fire_election_timer(*server),
        Injection::Propose(proposal) => {
            if let Proposal::Add(server) = proposal {
                if world.server(*server).is_none() {
                    world.add(*server, JoinMode::Joining);
                }
                // Adding the server is proposed even if it fails to start.
                let _ = world.start(*server);
            }
            world.request_with_timeout(operator, change_request(*proposal), PROPOSAL_TIMEOUT);
            true
        }
        Injection::Heal => {
            world.heal();
            true
        }
    };
    had_effect.then(String::new)
}

/// Explains why a fault had no effect.
fn no_effect(injection: &Injection) -> String {
    match injection {
        Injection::Deliver(from, to, place) | Injection::Drop(from, to, place) => {
            let messages =
                if *place == 1 { "no message".into() } else { format!("fewer than {place} messages") };
            format!(
                "{messages} from {from} to {to} on the way: change the `wait` before this line, or keep messages on the \
                 way for longer with `link {from} {to} delay 300ms`"
            )
        }
        Injection::Data(server, DataFault::Restore) => {
            format!("there is no copy: `copy-disk {server}` first")
        }
        Injection::Timeout(server) => format!("the election timer of {server} is not running"),
        _ => "this fault had no effect: the server is not running, or has no log yet".to_string(),
    }
}

fn change_request(proposal: Proposal) -> ClientRequest {
    match proposal {
        Proposal::Add(server) => ClientRequest::Change(Change::AddLearner(server)),
        Proposal::Promote(server) => ClientRequest::Change(Change::Promote(server)),
        Proposal::Remove(server) => ClientRequest::Change(Change::Remove(server)),
        Proposal::MoveLeader(server) => ClientRequest::Transfer(server),
    }
}

impl Simulated {
    /// Creates a backend without servers, as [`Launcher::launch`] does.
    ///
    /// # Errors
    ///
    /// If the flags of the servers are invalid, or a file cannot be created.
    pub fn create(dir: &Path, settings: Settings, to: Where) -> Result<Simulated, Failure> {
        let observer: Box<dyn WorldObserver> = if settings.is_recorded {
            Box::new(Journals::new(dir.join(JOURNALS)))
        } else {
            Box::new(NoObserver)
        };
        let (without, flags) = spec::without(&settings.flags)?;
        let world = World::new(settings.seed, spec::spec(&flags)?, Durations::default(), observer);
        let mut world = weaken(world, without);
        let narrator = Narrator::new(to, Clock::World(Arc::clone(world.clock())));
        let run = Arc::new(Recording::create(dir, settings, narrator)?);
        let inner = Inner {
            operator: world.client(None),
            world,
            crew: None,
            measured: None,
            requests: BTreeMap::new(),
            sample_at: 0,
            logs: BTreeMap::new(),
            stops: 0,
            steps_max: u64::MAX,
            is_exhausted: watch::Sender::new(false),
        };
        Ok(Simulated { run, inner: Mutex::new(inner) })
    }

    /// Returns the recording of the run.
    pub fn recording(&self) -> Arc<Recording> {
        Arc::clone(&self.run)
    }

    /// Limits the steps of the simulation. After that many, the returned flag becomes true, time stands still, and a
    /// [sleep](Backend::sleep) never ends.
    pub fn limit_steps(&mut self, max: u64) -> watch::Receiver<bool> {
        let mut inner = self.inner();
        inner.world.limit_events(max);
        inner.steps_max = max;
        inner.is_exhausted.subscribe()
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        lock(&self.inner)
    }

    fn status_of(&self, server: NodeId) -> Option<StatusDocument> {
        let inner = self.inner();
        let metrics = inner.world.server(server)?.metrics(inner.world.now())?;
        Some(metrics.document())
    }

    /// Cuts a link at the receiver too, or repairs it there. So when a link is cut, messages already on their way are
    /// lost, as between real processes. Does nothing for other faults.
    fn cut_at_receiver(&self, injection: &Injection) {
        if let Injection::Link(from, to, fault) = injection
            && let Some(receiver) = self.inner().world.server(*to)
        {
            receiver.links.set(*from, Direction::In, LinkFault { cut: fault.cut, ..LinkFault::default() });
        }
    }
}

impl Backend for Simulated {
    fn name(&self) -> &'static str {
        NAME
    }

    fn add(&self, server: NodeId, join: JoinMode) -> Result<(), Failure> {
        self.inner().world.add(server, join);
        Ok(())
    }

    fn set_join_mode(&self, server: NodeId, join: JoinMode) {
        self.inner().world.set_join_mode(server, join);
    }

    fn set_flags(&self, flags: &[String]) -> Result<(), Failure> {
        self.inner().world.set_spec(spec::spec(&spec::without(flags)?.1)?);
        Ok(())
    }

    fn is_up(&self, server: NodeId) -> bool {
        self.inner().world.server(server).is_some_and(Server::is_up)
    }

    fn incarnation(&self, server: NodeId) -> Option<u64> {
        self.inner().world.server(server).map(|server| server.incarnations)
    }

    fn start(&self, server: NodeId) -> Result<(), Failure> {
        self.inner().world.start(server).map_err(|error| {
            let exit = match error {
                StartError::Stalls(_) => exit::UNREACHABLE,
                StartError::Runs(_)
                | StartError::Config(_)
                | StartError::Log(_)
                | StartError::Snapshot(_) => exit::DATA,
            };
            Failure { exit, message: format!("{server} did not start: {error}") }
        })
    }

    fn await_start(&self, _: NodeId) -> Pending<'_, Result<(), Failure>> {
        ready(Ok(()))
    }

    fn stop(&self, server: NodeId) -> Pending<'_, bool> {
        ready(self.inner().world.stop(server))
    }

    fn inject(&self, injection: Injection) -> Pending<'_, Result<Option<String>, Failure>> {
        let details = {
            let mut inner = self.inner();
            let operator = inner.operator;
            inject(&mut inner.world, operator, &injection)
        };
        self.cut_at_receiver(&injection);
        let details = details.ok_or_else(|| Failure::data(no_effect(&injection)));
        ready(details.map(|details| (!details.is_empty()).then_some(details)))
    }

    fn status(&self, server: NodeId) -> Pending<'_, Option<StatusDocument>> {
        ready(self.status_of(server))
    }

    fn has_reported(&self, server: NodeId, kind: &'static str) -> Pending<'_, bool> {
        self.inner().read_metrics(&self.run, server);
        let pages = self.run.pages();
        ready(pages.get(&server.to_string()).is_some_and(|page| metrics::reports(page, kind)))
    }

    fn read_metrics(&self, server: NodeId) -> Pending<'_, ()> {
        self.inner().read_metrics(&self.run, server);
        ready(())
    }

    fn process(&self, _: NodeId) -> Pending<'_, Process> {
        ready(Process::default())
    }

    fn read<'a>(&'a self, server: NodeId, key: &'a str) -> Pending<'a, Option<Option<String>>> {
        let inner = self.inner();
        let node = inner.world.server(server).and_then(Server::node);
        let value = |node: &raftlab_node::node::Node| {
            let pair = node.store().get(key.as_bytes());
            pair.map(|pair| String::from_utf8_lossy(&pair.value.0).into_owned())
        };
        ready(node.map(value))
    }

    fn submit(&self, name: &str, asked: Request) -> Result<(), Failure> {
        let mut inner = self.inner();
        let number = self.run.workload.begin_request(name, &asked, inner.world.now().0);
        let client = match &asked {
            Request::Operation { key, action, to } => {
                let client = inner.world.client(*to);
                let request = match request(key, action) {
                    // A request to one server is not repeated: it may have been executed.
                    ClientRequest::Execute(operation) if to.is_some() => {
                        ClientRequest::ExecuteOnce(operation)
                    }
                    other => other,
                };
                inner.world.request(client, request);
                client
            }
            Request::Change(proposal) => {
                let client = inner.world.client(None);
                inner.world.request_with_timeout(client, change_request(*proposal), CHANGE_TIMEOUT);
                client
            }
        };
        inner.requests.insert(client, (number, asked));
        Ok(())
    }

    fn change(&self, proposal: Proposal) -> Pending<'_, Result<(), String>> {
        let mut inner = self.inner();
        let operator = inner.operator;
        inner.world.request_with_timeout(operator, change_request(proposal), CHANGE_TIMEOUT);
        ready(match inner.advance(&self.run, u64::MAX, Some(operator)) {
            Some(ClientResponse::NotDone(why) | ClientResponse::Unknown(why)) => Err(why),
            _ => Ok(()),
        })
    }

    fn start_load(&self, load: &Load) -> Result<(), Failure> {
        let mut inner = self.inner();
        let crew = Crew::begin(&mut inner.world, &self.run, load);
        inner.crew = Some(crew);
        Ok(())
    }

    fn stop_load(&self) -> Pending<'_, ()> {
        let mut inner = self.inner();
        if let Some(crew) = &mut inner.crew {
            crew.is_ending = true;
        }
        let until = inner.world.now().0 + micros(STOP_TIMEOUT);
        inner.advance(&self.run, until, None);
        if let Some(crew) = inner.crew.take() {
            crew.end(inner.world.now().0, &self.run);
        }
        ready(())
    }

    fn measure<'a>(
        &'a self,
        measure: &'a Measure,
        window: u64,
        missing: Range<u32>,
    ) -> Pending<'a, Result<Sample, Failure>> {
        let plan = super::measure::plan(measure, self.run.workload.seed().wrapping_add(window));
        ready(self.fill(&plan, missing).and_then(|()| self.measure_window(measure, &plan)))
    }

    fn sleep(&self, time: Duration) -> Pending<'_, ()> {
        let mut inner = self.inner();
        let until = inner.world.now().0 + micros(time);
        inner.advance(&self.run, until, None);
        if *inner.is_exhausted.borrow() { Box::pin(std::future::pending()) } else { ready(()) }
    }

    fn describe(&self, server: NodeId) -> ServerDocument {
        // Simulated servers have no addresses.
        let none = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        let data_dir = self.run.dir().join(server.to_string());
        ServerDocument { server: server.to_string(), peer: none, http: none, data_dir }
    }

    fn finish(&self) -> Result<(), Failure> {
        let inner = self.inner();
        for (name, log) in &inner.logs {
            self.run.files.replace(name, log)?;
        }
        let (hash, events) = (inner.world.fingerprint(), inner.world.events());
        self.run.files.replace(FINGERPRINT, &format!("{hash:016x} after {events} events\n"))
    }
}
