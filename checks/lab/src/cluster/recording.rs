//! The recording of a run: the same files and counters for every backend.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::{Mutex, MutexGuard};

use raftlab_core::NodeId;
use raftlab_node::api::StatusDocument;
use raftlab_node::event::{Event, EventKind};
use raftlab_node::journal;
use raftlab_observe::{EventLine, Sample, Second};
use raftlab_units::Failure;
use raftlab_units::suggest::unknown;
use tokio::sync::watch;

use super::load::Workload;
use super::lock::lock;
use super::measure::Measuring;
use crate::run::clock::Moment;
use crate::run::files::{FaultLine, RunFiles};
use crate::run::fired::FaultCounts;
use crate::run::narrator::Narrator;
use crate::scenario::{Fault, Scenario};

/// Subdirectory of a run for the servers' journals.
pub const JOURNALS: &str = "journals";

/// Subdirectory of a run for [`Samples::Scrapes`].
pub const SCRAPES: &str = "scrapes";

/// Interval between two samples of a server's status and metrics, in microseconds.
pub const SAMPLES_EVERY_US: u64 = 200_000;

/// Settings of a run.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Command that repeats the run.
    pub command: String,
    /// Seed of the clients, and of a simulated world.
    pub seed: u64,
    /// Initial number of servers.
    pub initial_voters: u64,
    /// Additional flags for each server at its first start.
    pub flags: Vec<String>,
    /// Whether the servers write journals.
    pub is_recorded: bool,
    /// Samples that are taken of the servers.
    pub samples: Samples,
    /// Scenario; `None` if a person controls the cluster.
    pub scenario: Option<Scenario>,
}

/// Samples that are taken of servers at regular times. Real servers support only `All` and `Scrapes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Samples {
    /// No samples.
    None,
    /// Only their status, once per second, which is enough for curves.
    Status,
    /// Status and metrics, which reports need. The metrics take most of the time of a simulation.
    All,
    /// Metrics pages and logs, saved as files while clients work, as monitoring does in production. Real servers only.
    Scrapes,
}

/// The files of a run, and data that is collected in memory until the run ends.
#[derive(Debug)]
pub struct Recording {
    /// Settings of the run.
    pub settings: Settings,
    /// Files to which lines are appended during the run.
    pub files: RunFiles,
    /// Log for people.
    pub narrator: Narrator,
    /// Clients' history.
    pub workload: Workload,
    /// Whether the run is ending.
    pub ending: watch::Sender<bool>,
    /// All servers so far, and whether each still belongs to the cluster.
    servers: Mutex<BTreeMap<NodeId, bool>>,
    fault_counts: Mutex<FaultCounts>,
    last_change_us: Mutex<Option<u64>>,
    pages: Mutex<BTreeMap<String, String>>,
    measuring: Mutex<Measuring>,
}

impl Recording {
    /// Creates the files in an existing directory.
    ///
    /// # Errors
    ///
    /// If a file cannot be created.
    pub fn create(dir: &Path, settings: Settings, narrator: Narrator) -> Result<Recording, Failure> {
        Ok(Recording {
            files: RunFiles::create(dir)?,
            narrator,
            workload: Workload::new(dir, settings.seed)?,
            ending: watch::Sender::new(false),
            servers: Mutex::default(),
            fault_counts: Mutex::default(),
            last_change_us: Mutex::default(),
            pages: Mutex::default(),
            measuring: Mutex::default(),
            settings,
        })
    }

    /// Returns the current time of the run: real, or simulated.
    pub fn now(&self) -> Moment {
        self.narrator.now()
    }

    /// Returns the directory of the run.
    pub fn dir(&self) -> &Path {
        self.files.dir()
    }

    /// Returns whether the run is ending.
    pub fn is_ending(&self) -> bool {
        *self.ending.borrow()
    }

    /// Adds a server. Returns false if the name was used before.
    pub fn add_server(&self, name: NodeId) -> bool {
        lock(&self.servers).insert(name, true).is_none()
    }

    /// Notes that a server has left the cluster.
    pub fn remove_server(&self, name: NodeId) {
        lock(&self.servers).insert(name, false);
    }

    /// Returns all servers that ever belonged to the cluster.
    pub fn all_servers(&self) -> Vec<NodeId> {
        lock(&self.servers).keys().copied().collect()
    }

    /// Returns the servers that belong to the cluster now, running or not.
    pub fn servers(&self) -> BTreeSet<NodeId> {
        lock(&self.servers).iter().filter(|(_, is_there)| **is_there).map(|(name, _)| *name).collect()
    }

    /// Returns the next unused name.
    pub fn next_name(&self) -> NodeId {
        NodeId(lock(&self.servers).keys().last().map_or(1, |last| last.0 + 1))
    }

    /// Returns the server if it belongs to the cluster.
    ///
    /// # Errors
    ///
    /// If it does not. The message suggests similar names.
    pub fn server(&self, name: NodeId) -> Result<NodeId, Failure> {
        let servers = self.servers();
        if servers.contains(&name) {
            return Ok(name);
        }
        let names: Vec<_> = servers.iter().map(ToString::to_string).collect();
        let names = names.iter().map(String::as_str);
        Err(Failure::data(unknown("server of this cluster", &name.to_string(), names)))
    }

    /// Records a fault, a repair, or a membership change.
    pub fn add_fault(&self, moment: Moment, verb: &str, server: Option<NodeId>, text: &str) {
        self.add_fault_line(&FaultLine {
            moment,
            verb: verb.into(),
            server: server.map(|server| server.to_string()),
            fault: None,
            text: text.into(),
            until_us: None,
            incarnation: None,
        });
    }

    /// Records that a server crashed or was killed, so its journal has no end marker. The crash is attributed to the
    /// incarnation of the server's latest journal, or to `incarnation` if it has no journal.
    pub fn add_crash(
        &self,
        moment: Moment,
        (verb, fault): (&str, Option<&Fault>),
        name: NodeId,
        text: &str,
        incarnation: Option<u64>,
    ) {
        self.add_fault_line(&FaultLine {
            moment,
            verb: verb.into(),
            server: Some(name.to_string()),
            fault: fault.cloned(),
            text: text.into(),
            until_us: None,
            incarnation: last_recorded(&self.dir().join(JOURNALS), name).or(incarnation),
        });
    }

    /// Records a fault with all details.
    pub fn add_fault_line(&self, line: &FaultLine) {
        self.files.faults.add(line);
        *lock(&self.last_change_us) = Some(line.at_us());
        let mark = if ["start", "heal", "member"].contains(&line.verb.as_str()) { '+' } else { '✗' };
        self.narrator.say(line.server.as_deref().unwrap_or("all"), &format!("{mark} {}", line.text));
    }

    /// Returns the time of the last fault, repair or membership change, in microseconds.
    pub fn last_change_us(&self) -> Option<u64> {
        *lock(&self.last_change_us)
    }

    /// Records the status and the metrics of a server, or that it did not answer. The metrics are empty if only the
    /// status was read.
    pub fn add_sample(&self, server: NodeId, at_us: u64, answer: Option<(StatusDocument, String)>) {
        let name = server.to_string();
        let sample = match answer {
            None => Sample::silent(at_us, name),
            Some((status, page)) => {
                let sample = Sample::of(at_us, status, &page);
                if !page.is_empty() {
                    self.pages().insert(name, page);
                }
                sample
            }
        };
        self.files.samples.add(&sample);
    }

    /// Records an event that a server reported, and usually logs it for people. Not logged are faults, because the run
    /// itself logs them, events that name the leader, and configurations that another server has reported before.
    pub fn add_event(&self, at_us: u64, event: Event) {
        match &event.kind {
            EventKind::Fault { .. } | EventKind::Leader { .. } => {}
            EventKind::Members { .. } => self.narrator.say_members(&event.server, &event.to_string()),
            _ => self.narrator.say(&event.server, &event.to_string()),
        }
        self.files.events.add(&EventLine { at_us, event });
    }

    /// Records the counts of one second of a load. Those of every fifth second are also logged for people.
    pub fn add_second(&self, second: &Second) {
        self.files.load.add(second);
        if self.workload.report(second) % 5 == 1 {
            self.narrator.say("clients", &second.to_string());
        }
    }

    /// Returns how often each fault took effect.
    pub fn fault_counts(&self) -> MutexGuard<'_, FaultCounts> {
        lock(&self.fault_counts)
    }

    /// Returns the last metrics of each server.
    pub fn pages(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        lock(&self.pages)
    }

    /// Returns the measurements.
    pub fn measuring(&self) -> MutexGuard<'_, Measuring> {
        lock(&self.measuring)
    }
}

/// Returns the number of a server's latest incarnation that has a journal. `None` if none has.
fn last_recorded(journals: &Path, name: NodeId) -> Option<u64> {
    let files = fs::read_dir(journals).ok()?.flatten();
    let incarnations = files.filter_map(|file| journal::named(file.file_name().to_str()?));
    incarnations.filter(|(server, _)| *server == name).map(|(_, incarnation)| incarnation).max()
}
