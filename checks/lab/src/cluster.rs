//! A cluster under test. It starts, stops and looks at servers, and records what happens to them.
//!
//! What the servers run on is behind the trait [`Backend`]: processes of this machine, or a simulated world.
//!
//! | module | contents |
//! |---|---|
//! | [`backend`], [`launcher`] | the trait, and how a run gets one |
//! | [`processes`], [`simulated`] | its implementations |
//! | [`faults`] | fault injection on any backend |
//! | [`recording`] | the files of a run, and everything else that it records |
//! | [`load`], [`measure`] | clients |
//! | [`view`] | the status of all servers at one moment |

pub mod backend;
pub mod faults;
pub mod launcher;
pub mod load;
pub mod lock;
pub mod measure;
pub mod processes;
pub mod recording;
pub mod simulated;
pub mod view;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftlab_core::NodeId;
use raftlab_sim::JoinMode;
use raftlab_units::{Failure, exit};

use self::backend::{Backend, join_all};
use self::lock::lock;
use self::recording::Recording;
use self::view::View;
use crate::run::clock::Moment;
use crate::run::files::{RunDocument, SCHEMA};

/// Interval at which the status of all servers is polled while waiting for a change.
pub const LOOKS_EVERY: Duration = Duration::from_millis(20);

/// A cluster and its recording.
#[derive(Debug)]
pub struct Cluster {
    /// Recording of the run.
    pub run: Arc<Recording>,
    /// Simulator or real processes.
    pub backend: Box<dyn Backend>,
    /// Lock that is held while a fault is injected or repaired, so that only one change is in progress at a time.
    pub turn: tokio::sync::Mutex<()>,
    flags: Mutex<Vec<String>>,
    started: Moment,
    ended: Mutex<Option<Moment>>,
}

impl Cluster {
    /// Creates a cluster of servers that are not running yet.
    ///
    /// # Errors
    ///
    /// If there is no free address for a server.
    pub fn new(run: Arc<Recording>, backend: Box<dyn Backend>) -> Result<Cluster, Failure> {
        let initial_voters: Vec<_> = (1..=run.settings.initial_voters).map(NodeId).collect();
        for server in &initial_voters {
            run.add_server(*server);
            backend.add(*server, JoinMode::InitialVoters(initial_voters.clone()))?;
        }
        Ok(Cluster {
            flags: Mutex::new(run.settings.flags.clone()),
            started: run.now(),
            ended: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
            backend,
            run,
        })
    }

    /// Starts all servers, and waits for a leader.
    ///
    /// # Errors
    ///
    /// If a server does not start, or there is no leader in time.
    pub async fn found(&self, within: Duration) -> Result<NodeId, Failure> {
        self.describe()?;
        let initial_voters: Vec<_> = self.run.servers().iter().map(ToString::to_string).collect();
        self.run.narrator.say_members("all", &format!("{{{}}}", initial_voters.join(" ")));
        for server in self.run.servers() {
            self.begin(server)?;
        }
        for server in self.run.servers() {
            self.backend.await_start(server).await?;
        }
        self.await_leader(within).await
    }

    /// Adds a server that will join the cluster later, without starting it.
    ///
    /// # Errors
    ///
    /// If the name was used before, or there is no free address.
    pub fn add(&self, name: NodeId) -> Result<(), Failure> {
        let next = self.run.next_name();
        if self.run.all_servers().contains(&name) {
            let message =
                format!("{name} is or was in this cluster, and a name is never used again: take {next}");
            return Err(Failure::data(message));
        }
        self.backend.add(name, JoinMode::Joining)?;
        self.run.add_server(name);
        self.describe()
    }

    /// Gives a server wrong initial voters at its next start, instead of changing the membership through the log: an
    /// operator's mistake. Registers unknown servers, but starts none.
    ///
    /// # Errors
    ///
    /// If there is no address for a new server.
    pub fn edit(&self, name: NodeId, initial_voters: &[NodeId]) -> Result<(), Failure> {
        for server in initial_voters.iter().chain([&name]) {
            if !self.run.all_servers().contains(server) {
                self.backend.add(*server, JoinMode::Joining)?;
                self.run.add_server(*server);
            }
        }
        self.backend.set_join_mode(name, JoinMode::InitialVoters(initial_voters.to_vec()));
        self.describe()
    }

    /// Writes `run.json`.
    ///
    /// # Errors
    ///
    /// If the file cannot be written.
    pub fn describe(&self) -> Result<(), Failure> {
        let settings = &self.run.settings;
        let document = RunDocument {
            schema: SCHEMA.into(),
            on: self.backend.name().into(),
            system: self.backend.version(),
            scenario: settings.scenario.as_ref().map(|scenario| scenario.name.clone()),
            script: settings.scenario.as_ref().map(ToString::to_string),
            command: settings.command.clone(),
            seed: settings.seed,
            started_at_us: self.started.at_us,
            started_unix_us: self.started.unix_us,
            ended_at_us: lock(&self.ended).map(|ended| ended.at_us),
            node_flags: settings.flags.clone(),
            servers: self.run.all_servers().into_iter().map(|server| self.backend.describe(server)).collect(),
        };
        self.run.files.replace_json("run.json", &document)
    }

    /// Returns the servers that are running.
    pub fn running(&self) -> BTreeSet<NodeId> {
        self.run.servers().into_iter().filter(|server| self.backend.is_up(*server)).collect()
    }

    /// Returns the status of all running servers.
    pub async fn look(&self) -> View {
        let running = self.running();
        let statuses = join_all(running.iter().map(|server| self.backend.status(*server))).await;
        View(running.into_iter().zip(statuses).collect())
    }

    /// Returns the status of all running servers. Those that have not answered in time count as silent.
    pub async fn look_within(&self, timeout: Duration) -> View {
        let status = |server: &NodeId| -> backend::Pending<'_, _> {
            let status = tokio::time::timeout(timeout, self.backend.status(*server));
            Box::pin(async { status.await.ok().flatten() })
        };
        let running = self.running();
        let statuses = join_all(running.iter().map(status)).await;
        View(running.into_iter().zip(statuses).collect())
    }

    /// Waits for a leader.
    ///
    /// # Errors
    ///
    /// If there is none in time.
    pub async fn await_leader(&self, within: Duration) -> Result<NodeId, Failure> {
        let began = self.run.now();
        loop {
            if let Some(leader) = self.look().await.leader() {
                return Ok(leader);
            }
            if began.until(self.run.now()) >= within {
                let (seconds, dir) = (within.as_secs(), self.run.dir().display());
                let message = format!("no leader after {seconds} s: see the logs in {dir}");
                return Err(Failure { exit: exit::UNREACHABLE, message });
            }
            self.backend.sleep(LOOKS_EVERY).await;
        }
    }

    /// Starts a stopped server, without waiting until it answers.
    ///
    /// # Errors
    ///
    /// If the server is already running, or does not start.
    pub fn begin(&self, name: NodeId) -> Result<(), Failure> {
        self.run.server(name)?;
        if self.run.is_ending() {
            return Err(Failure::data("the run is ending: no server can start any more"));
        }
        if self.backend.is_up(name) {
            return Err(Failure::data(format!("{name} is already running")));
        }
        self.backend.start(name).inspect_err(|failure| self.add_failed_start(name, failure))
    }

    /// Records that a server did not start. The run may continue, after `try` or by hand, so the verdict must know.
    fn add_failed_start(&self, name: NodeId, failure: &Failure) {
        self.run.add_fault(self.run.now(), "no-start", Some(name), &failure.message);
    }

    /// Waits until a started server answers.
    ///
    /// # Errors
    ///
    /// If its process ends, or does not answer in time.
    pub async fn await_start(&self, name: NodeId) -> Result<(), Failure> {
        self.backend.await_start(name).await.inspect_err(|failure| self.add_failed_start(name, failure))
    }

    /// Starts a stopped server, and waits until it answers.
    ///
    /// # Errors
    ///
    /// If the server is already running, or does not start.
    pub async fn start(&self, name: NodeId) -> Result<(), Failure> {
        let moment = self.run.now();
        self.begin(name)?;
        self.run.add_fault(moment, "start", Some(name), &format!("start {name}"));
        self.await_start(name).await
    }

    /// Stops a server in an orderly way.
    ///
    /// # Errors
    ///
    /// If the server is not running.
    pub async fn stop(&self, name: NodeId) -> Result<(), Failure> {
        self.is_running(name)?;
        let moment = self.run.now();
        if self.end(name).await {
            self.run.add_fault(moment, "stop", Some(name), &format!("stop {name}"));
        }
        Ok(())
    }

    /// Stops a server, and records if it had to be killed. Returns whether it stopped in an orderly way.
    async fn end(&self, name: NodeId) -> bool {
        // Read the metrics a last time: they are lost when the process ends.
        self.backend.read_metrics(name).await;
        let moment = self.run.now();
        let is_orderly = self.backend.stop(name).await;
        if !is_orderly {
            let text = format!("{name} did not stop in time, or stopped with an error: see {name}.log");
            self.run.add_crash(moment, ("no-stop", None), name, &text, self.backend.incarnation(name));
        }
        is_orderly
    }

    /// Stops all servers at the end of the run.
    pub async fn end_all(&self) {
        let running = self.running();
        join_all(
            running.into_iter().map(|server| -> backend::Pending<'_, bool> { Box::pin(self.end(server)) }),
        )
        .await;
        *lock(&self.ended) = Some(self.run.now());
    }

    /// Returns an error if a server is not running.
    fn is_running(&self, name: NodeId) -> Result<(), Failure> {
        self.run.server(name)?;
        let is_up = self.backend.is_up(name);
        if is_up {
            Ok(())
        } else {
            Err(Failure::data(format!("{name} is not running: `start {name}` first")))
        }
    }

    /// Changes the flags of servers that start from now on. Each flag in `new` replaces the old one with the same name,
    /// and all other flags stay.
    ///
    /// # Errors
    ///
    /// If the flags are invalid. Nothing has changed then.
    pub fn change_flags(&self, new: &[String]) -> Result<(), Failure> {
        let mut flags = lock(&self.flags);
        let replaced = replace_flags(&flags, new);
        self.backend.set_flags(&replaced)?;
        *flags = replaced;
        Ok(())
    }
}

/// Returns the flags in `old` and `new` together. If both contain a flag, only its values in `new` are kept.
pub fn replace_flags(old: &[String], new: &[String]) -> Vec<String> {
    fn name(flag: &str) -> &str {
        flag.split('=').next().unwrap_or(flag)
    }
    let is_named = |flag: &str| new.iter().any(|new| new.starts_with("--") && name(new) == name(flag));
    let mut is_replaced = false;
    let kept = old.iter().filter(|word| {
        if word.starts_with("--") {
            is_replaced = is_named(word);
        }
        !is_replaced
    });
    kept.chain(new).cloned().collect()
}
