//! A cluster under test. It starts, stops and looks at servers, and records what happens to them.
//!
//! | module | contents |
//! |---|---|
//! | [`faults`] | fault injection on any backend |
//! | [`held`] | servers that take one step at a time |
//! | [`view`] | the status of all servers at one moment |

pub mod faults;
pub mod held;
pub mod view;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use raftlab_common::{Failure, exit};
use raftlab_core::ServerId;
use raftlab_scenario::{Fault, Load, Target};
use raftlab_sim::JoinMode;

use self::held::Held;
use self::view::View;
use crate::backend::{Backend, StopMode};
use crate::record::{ChangeKind, Fact, Run, ServerFailure};
use crate::recording::{LoadListener, Recording};

/// Interval at which the status of all servers is polled while waiting for a change.
pub const LOOKS_EVERY: Duration = Duration::from_millis(20);

/// Timeout for the election of a leader after all servers have started.
pub(crate) const ELECTED_WITHIN: Duration = Duration::from_secs(20);

/// A cluster and its recording.
#[derive(Debug)]
pub struct Cluster {
    /// Recording of the run.
    pub run: Arc<Recording>,
    /// Simulator or real processes.
    pub backend: Box<dyn Backend>,
    flags: Mutex<Vec<String>>,
}

impl Cluster {
    /// Creates a cluster of servers that are not running yet.
    ///
    /// # Errors
    ///
    /// If there is no free address for a server.
    pub fn new(run: Arc<Recording>, backend: Box<dyn Backend>) -> Result<Cluster, Failure> {
        let initial_voters: Vec<_> = (1..=run.setup.initial_voters).map(ServerId).collect();
        let cluster = Cluster {
            flags: Mutex::new(run.setup.flags.clone()),
            backend,
            run,
        };
        for server in &initial_voters {
            cluster.register(*server, JoinMode::InitialVoters(initial_voters.clone()))?;
        }
        Ok(cluster)
    }

    fn register(&self, server: ServerId, join: JoinMode) -> Result<(), Failure> {
        let address = self.backend.add(server, join)?;
        self.run.add(Fact::Server(server, address));
        Ok(())
    }

    /// Starts all servers, and waits for a leader unless they are held.
    ///
    /// # Errors
    ///
    /// If a server does not start, or there is no leader in time.
    pub async fn bootstrap(&self) -> Result<(), Failure> {
        for server in self.run.servers() {
            self.begin(server)?;
        }
        for server in self.run.servers() {
            self.backend.await_start(server).await?;
        }
        if self.run.record().is_held() {
            return self.await_greetings().await;
        }
        self.await_leader(ELECTED_WITHIN).await.map(drop)
    }

    /// Returns the servers as held ones.
    pub(crate) fn held(&self) -> Held<'_> {
        Held {
            run: &self.run,
            backend: &*self.backend,
        }
    }

    /// Waits until all running servers, which are held, know each other.
    async fn await_greetings(&self) -> Result<(), Failure> {
        let running = Vec::from_iter(self.running());
        self.held().await_greetings(&running).await
    }

    /// Adds a server that will join the cluster later, without starting it.
    ///
    /// # Errors
    ///
    /// If the name was used before, or there is no free address.
    pub fn add(&self, name: ServerId) -> Result<(), Failure> {
        if self.is_known(name) {
            let next = self.run.next_name();
            let message = format!(
                "{name} is or was in this cluster, and a name is never used again: take {next}"
            );
            return Err(Failure::data(message));
        }
        self.register(name, JoinMode::Joining)
    }

    /// Returns whether a server is or was in the cluster.
    pub(crate) fn is_known(&self, name: ServerId) -> bool {
        self.run.record().servers.contains_key(&name)
    }

    /// Gives a server wrong initial voters at its next start, instead of changing the membership through the log: an
    /// operator's mistake. Registers unknown servers, but starts none.
    fn edit(&self, name: ServerId, initial_voters: &[ServerId]) -> Result<(), Failure> {
        for server in initial_voters.iter().chain([&name]) {
            if !self.is_known(*server) {
                self.register(*server, JoinMode::Joining)?;
            }
        }
        self.backend
            .set_initial_voters(name, initial_voters.to_vec());
        Ok(())
    }

    /// Returns the servers that are running.
    pub fn running(&self) -> BTreeSet<ServerId> {
        self.run
            .servers()
            .into_iter()
            .filter(|server| self.backend.is_up(*server))
            .collect()
    }

    /// Returns the status of all running servers.
    pub async fn look(&self) -> View {
        self.look_within(Duration::MAX).await
    }

    /// Returns the status of all running servers. Those that have not answered in time count as silent.
    pub(crate) async fn look_within(&self, timeout: Duration) -> View {
        let running = self.running();
        let ask = |server: &ServerId| self.backend.status(*server, timeout);
        let statuses = join_all(running.iter().map(ask)).await;
        View(running.into_iter().zip(statuses).collect())
    }

    /// Waits for a leader.
    ///
    /// # Errors
    ///
    /// If there is none in time.
    pub async fn await_leader(&self, within: Duration) -> Result<ServerId, Failure> {
        let began = self.run.now();
        loop {
            if let Some(leader) = self.look().await.leader() {
                return Ok(leader);
            }
            if self.run.since(began) >= within {
                let message = match within.as_secs() {
                    0 => "there is no leader".into(),
                    seconds => format!("there is no leader, after waiting for {seconds} s"),
                };
                return Err(Failure {
                    exit: exit::UNREACHABLE,
                    message,
                });
            }
            self.backend.sleep(LOOKS_EVERY).await;
        }
    }

    /// Starts a stopped server, without waiting until it answers.
    ///
    /// # Errors
    ///
    /// If the server is already running, or does not start.
    pub fn begin(&self, name: ServerId) -> Result<(), Failure> {
        self.run.server(name)?;
        if self.run.is_ending() {
            return Err(Failure::data(
                "the run is ending: no server can start any more",
            ));
        }
        if self.backend.is_up(name) {
            return Err(Failure::data(format!("{name} is already running")));
        }
        self.backend
            .start(name)
            .inspect_err(|failure| self.add_failed_start(name, failure))
    }

    /// Records that a server did not start. The run may continue despite the error, after `try` or when a person
    /// controls it, so the verdict has to find the failure in the record.
    fn add_failed_start(&self, name: ServerId, failure: &Failure) {
        // The end of the run stops all servers, also one that is still starting.
        if self.run.is_ending() {
            return;
        }
        self.run.add_failure(
            self.run.now(),
            name,
            ServerFailure::NoStart,
            failure.message.clone(),
            None,
        );
    }

    /// Waits until a started server answers.
    ///
    /// # Errors
    ///
    /// If its process ends, or does not answer in time.
    pub async fn await_start(&self, name: ServerId) -> Result<(), Failure> {
        self.backend
            .await_start(name)
            .await
            .inspect_err(|failure| self.add_failed_start(name, failure))
    }

    /// Starts a stopped server, records that as a change of this kind, and waits until the server answers.
    ///
    /// # Errors
    ///
    /// If the server is already running, or does not start.
    pub async fn start(&self, name: ServerId, kind: ChangeKind) -> Result<(), Failure> {
        let at_us = self.run.now();
        self.begin(name)?;
        self.run.add_change(at_us, name, kind);
        self.await_start(name).await?;
        if self.run.record().is_held() {
            self.await_greetings().await?;
        }
        Ok(())
    }

    /// Stops a server in an orderly way.
    ///
    /// # Errors
    ///
    /// If the server is not running.
    pub async fn stop(&self, name: ServerId, mode: StopMode) -> Result<(), Failure> {
        self.require_running(name)?;
        let at_us = self.run.now();
        let is_orderly = self.end(name, mode).await;
        if is_orderly {
            let stop = Fault::Stop(Target::Server(name));
            self.run
                .add_change(at_us, name, ChangeKind::Injected(stop, None));
        }
        Ok(())
    }

    /// Stops a server, and records if it had to be killed. Returns whether it stopped in an orderly way.
    async fn end(&self, name: ServerId, mode: StopMode) -> bool {
        // Read the metrics a last time: they are lost when the process ends.
        self.backend.read_metrics(name).await;

        let at_us = self.run.now();
        let is_orderly = self.backend.stop(name, mode).await;
        if !is_orderly {
            let text =
                format!("{name} did not stop in time, or stopped with an error: see {name}.log");
            self.run.add_failure(
                at_us,
                name,
                ServerFailure::NoStop,
                text,
                self.backend.incarnation(name),
            );
        }
        is_orderly
    }

    /// Stops all clients and servers, and returns what the run leaves.
    ///
    /// # Errors
    ///
    /// If the journals cannot be collected. Everything has stopped nevertheless.
    pub async fn shut_down(&self) -> Result<Run, Failure> {
        self.run.add(Fact::Stopping);
        // A person may have asked for a fault just before. It must not hit a server that is being stopped.
        let _turn = self.backend.take_turn().await;
        self.backend.stop_load().await;
        self.backend.stop_monitoring();
        self.run.abandon_requests();
        join_all(
            self.running()
                .into_iter()
                .map(|server| self.end(server, StopMode::AtOnce)),
        )
        .await;
        self.finish()
    }

    /// Ends the run as it is now, and returns what it leaves.
    ///
    /// # Errors
    ///
    /// If the journals cannot be collected.
    pub fn finish(&self) -> Result<Run, Failure> {
        let journals = self.backend.finish();
        let metrics = std::mem::take(&mut *self.run.pages());
        let fired = self.run.fault_counts().totals();
        let operations = self.backend.operations();
        Ok(Run {
            record: self.run.finish(),
            journals: journals?,
            metrics,
            fired,
            operations,
            moments: self.backend.moments(),
        })
    }

    /// Starts clients, and returns without waiting for their end.
    ///
    /// # Errors
    ///
    /// If clients are already working, or the run is ending.
    pub fn start_load(&self, load: &Load, listener: LoadListener) -> Result<(), Failure> {
        if self.run.is_ending() {
            return Err(Failure::data("the run is ending"));
        }
        self.run.begin_load(load, listener)?;
        self.backend
            .start_load(load)
            .inspect_err(|_| self.run.end_load())
    }

    /// Returns an error if a server is not running.
    fn require_running(&self, name: ServerId) -> Result<(), Failure> {
        self.run.server(name)?;
        if !self.backend.is_up(name) {
            let message = format!("{name} is not running: `start {name}` first");
            return Err(Failure::data(message));
        }
        Ok(())
    }

    /// Returns the minimum election timeout of the servers.
    pub fn election_timeout(&self) -> Duration {
        let now_us = self.run.now();
        Duration::from_micros(self.run.record().timing(now_us).election_us)
    }

    /// Changes the flags of servers that start from now on. Each flag in `new` replaces the old one with the same name,
    /// and all other flags stay.
    ///
    /// # Errors
    ///
    /// If the flags are invalid. Nothing has changed then.
    pub(crate) fn change_flags(&self, new: &[String]) -> Result<(), Failure> {
        let mut flags = self.flags.lock();
        let replaced = replace_flags(&flags, new);
        self.backend.set_flags(&replaced)?;
        *flags = replaced;
        Ok(())
    }
}

/// Returns the flags in `old` and `new` together. If both contain a flag, only its values in `new` are kept.
pub fn replace_flags(old: &[String], new: &[String]) -> Vec<String> {
    let new_flags = new.iter().filter(|word| word.starts_with("--"));
    let new_names: Vec<_> = new_flags.map(|flag| flag_name(flag)).collect();

    // The words after a flag are its values, and are kept or dropped with it.
    let mut flags = Vec::new();
    let mut is_replaced = false;
    for word in old {
        if word.starts_with("--") {
            is_replaced = new_names.contains(&flag_name(word));
        }
        if !is_replaced {
            flags.push(word.clone());
        }
    }

    flags.extend_from_slice(new);
    flags
}

/// Returns a flag without its `=value`.
fn flag_name(flag: &str) -> &str {
    flag.split('=').next().unwrap_or(flag)
}
