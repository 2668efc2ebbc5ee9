//! The record of a run: everything that was done to a cluster, and everything that was seen of it.
//!
//! A record is a list of [`Entry`]s, and [`Record`] has them sorted by kind. Texts in it are for people only.

mod change;
pub mod disk_log;
pub mod fault_windows;
pub mod measured;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use raftlab_api::Consistency;
use raftlab_api::chaos::FaultCount;
use raftlab_common::format::duration;
use raftlab_common::{Failure, micros};
use raftlab_core::ServerId;
use raftlab_scenario::{Command, Expect, Load, Measure, Operate, Scenario};
use raftlab_sim::Moment;
use raftlab_workload::operation::Operation;
use serde::{Deserialize, Serialize};

pub use self::change::{Change, ChangeKind, ServerFailure};
use self::measured::Measured;
use crate::monitoring::{EventLine, Monitoring, SAMPLES_EVERY_US, Sample, Second, Span, seconds};
use crate::spec::{Given, Timing};

/// Name of the simulator as a backend.
pub const SIMULATOR: &str = "sim";

/// Everything that a finished run leaves.
#[derive(Debug)]
pub struct Run {
    /// Record of the run.
    pub record: Record,
    /// The servers' own recordings.
    pub journals: Journals,
    /// Last page of metrics of each server, by name.
    pub metrics: BTreeMap<String, String>,
    /// How often each kind of fault took effect, by the name of its counter.
    pub fired: BTreeMap<String, u64>,
    /// Number of requests that simulated servers have handled, by their names in the API. Empty for real servers.
    pub operations: BTreeMap<&'static str, u64>,
    /// Rare moments that simulated servers have reached.
    pub moments: Vec<Moment>,
}

/// The servers' own recordings, from which the properties of Raft are checked.
#[derive(Debug)]
pub enum Journals {
    /// The servers recorded nothing.
    None,
    /// The inputs of raftlab's cores, which are replayed.
    Inputs(raftlab_judge::journals::Journals),
    /// The writes of another system's servers to their disks.
    Disks(disk_log::Logs),
}

/// Settings of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Setup {
    /// Name of the backend: `sim`, `udp`, `etcd` or `hashicorp`.
    pub backend: String,
    /// Name and version of the system under test. `None` for raftlab's own servers.
    pub system: Option<String>,
    /// Command that repeats the run.
    pub command: String,
    /// Seed of the clients, and of a simulation.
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

/// Samples that are taken of servers at regular times. Real servers support only `All`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Samples {
    /// No samples.
    None,
    /// Only their status, once per second, which is enough for curves.
    Status,
    /// Status and metrics.
    All,
}

/// A fact, and when it was recorded.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// Time in microseconds on the clock of the run: simulated time, or the machine's monotonic clock.
    pub at_us: u64,
    /// The fact.
    pub fact: Fact,
}

/// Something that happened in a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fact {
    /// The run starts. This is the first fact of every record.
    Start(Box<Setup>),
    /// A server was added to the run, with its address for clients. Simulated servers have none.
    Server(ServerId, Option<SocketAddr>),
    /// The step with this index in the scenario begins.
    Step(usize),
    /// The expectation of the current step was decided.
    Checked(Checked),
    /// The current step is done.
    StepDone,
    /// A line of the scenario language that a person has given. Only runs up to version 0.8.0 have it.
    Line(String),
    /// Progress of the demo's story.
    Story(Story),
    /// The scenario or the story could not continue.
    Stopped(Failure),
    /// The run is ended early, because it has come near a limit on memory or disk space. The text says which.
    Limit(String),
    /// A fault or another change of the cluster.
    Change(Change),
    /// A server reported an event.
    Event(EventLine),
    /// The status of a server.
    Sample(Box<Sample>),
    /// A single request was sent. The fields are its name, its client, and its server if it went to only one.
    Request(String, u64, #[serde(default)] Option<ServerId>),
    /// An operation of a client has ended.
    Operation(Operation),
    /// The clients of a load start.
    Load(Load),
    /// One second of a load has passed.
    Second(Second),
    /// All clients of the load have stopped.
    LoadEnded,
    /// A window of a measurement has ended.
    Measured(Measure, measured::Sample),
    /// The lab itself did not run in this interval, and so observed nothing.
    Gap(Span),
    /// A remark for people, such as why a line was skipped.
    Note(String),
    /// A server's log has a panic: its file, line and text.
    Panic(String),
    /// A server's log is gone, so it was not searched for panics.
    LogMissing(ServerId),
    /// A server's derived state differs from its definition. Only the first one is recorded.
    FailedAudit(String),
    /// A server gave a reply that the protocol cannot give. The text says why. Only the first one is recorded.
    ImpossibleReply(String),
    /// A server was wrong about its leader or its readiness. Only the first one is recorded.
    FalseStatus(String),
    /// A snapshot was not taken, or is damaged without a reason, or was passed on damaged. Only the first one is recorded.
    DamagedSnapshot(String),
    /// A server would not recover from a power cut. Only the first one is recorded.
    FailedRecovery(String),
    /// A hash of everything that happened in a simulation.
    Fingerprint(u64),
    /// The clients and servers are being stopped.
    Stopping,
    /// The run has ended in order.
    End {
        /// The injected faults, and how often each fired after its injection.
        fired: Vec<FaultCount>,
        /// Number of all operations. A history with gaps could look linearizable.
        operations: usize,
    },
    /// The journals and the history were deleted after the check, to save space.
    Trimmed,
}

/// The progress of a story: a scenario with captions, from which a viewer may take over at any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Story {
    /// The story has begun.
    Begun,
    /// All its lines were carried out, and its expectations were met.
    Told,
    /// The viewer has taken over, or ended the run.
    TakenOver,
}

/// The result of waiting for an expectation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checked {
    /// The expectation.
    pub expect: Expect,
    /// True if it was met before its timeout.
    pub holds: bool,
    /// Time until it was true, or until its timeout, in milliseconds.
    pub after_ms: u64,
    /// Reason why a failure proves nothing: the lab did not run, a server could not be observed, or the system is known to
    /// behave differently.
    pub differs: Option<String>,
    /// Details for people: why a request failed as expected, or the state of each server if the expectation failed.
    pub details: Vec<String>,
}

/// The facts of a run, by kind. After [`sort`](Record::sort), all lists are ordered by time.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// Settings of the run.
    pub setup: Setup,
    /// What its flags mean.
    pub given: Given,
    /// The timers of the servers, each from the time on at which they were started with them.
    timings: Vec<(u64, Timing)>,
    /// Start of the run in microseconds, on its clock.
    pub start_us: u64,
    /// End of the run, or its latest fact, in microseconds. Always later than the start.
    pub end_us: u64,
    /// All entries but the start, samples and operations, in the order in which they were recorded.
    pub log: Vec<Entry>,
    /// All servers that were ever part of the run, with their addresses for clients.
    pub servers: BTreeMap<ServerId, Option<SocketAddr>>,
    /// Time of each step of the scenario that is done, in order.
    pub steps: Vec<Span>,
    /// Results of the expectations, in order.
    pub expectations: Vec<Checked>,
    /// Progress of the story, if one was told.
    pub story: Option<Story>,
    /// Reason why the scenario or the story could not continue, if there was one.
    pub stopped: Option<Failure>,
    /// Sentence about the limit that has ended the run, if one has.
    pub limit: Option<String>,
    /// Faults and other changes.
    pub changes: Vec<Change>,
    /// What monitoring sees: samples, events, and the clients' results by the second.
    pub monitoring: Monitoring,
    /// Intervals in which the lab itself did not run, in order.
    pub gaps: Vec<Span>,
    /// The loads that were started, in order.
    pub loads: Vec<Load>,
    /// All operations of the clients, ordered by start.
    pub history: Vec<Operation>,
    /// Names of the single requests, by the number of their client.
    pub request_names: BTreeMap<u64, String>,
    /// Recipients of the single requests that went to only one server, by the number of their client.
    pub recipients: BTreeMap<u64, ServerId>,
    /// Results of measurements.
    pub measured: Measured,
    /// Panics in the servers' logs, with file and line.
    pub panics: Vec<String>,
    /// Injected faults, and how often each fired. `None` until the run has ended, and if it was aborted.
    pub fired: Option<Vec<FaultCount>>,
    /// Start of the current step, in microseconds.
    step_us: u64,
}

impl Setup {
    /// Returns the settings for a scenario in the simulator: its seed or 1, with journals and all samples.
    pub fn new(scenario: Scenario) -> Setup {
        let (initial_voters, flags) = scenario.founding();
        let command = format!("raftlab run {}", scenario.name);
        let seed = scenario.seed().unwrap_or(1);
        Setup {
            command,
            seed,
            flags,
            scenario: Some(scenario),
            ..Setup::by_hand(initial_voters)
        }
    }

    /// Returns the settings for a cluster that follows no scenario.
    pub fn by_hand(initial_voters: u64) -> Setup {
        Setup {
            backend: SIMULATOR.into(),
            system: None,
            command: "raftlab up".into(),
            seed: 1,
            initial_voters,
            flags: Vec::new(),
            is_recorded: true,
            samples: Samples::All,
            scenario: None,
        }
    }

    /// Returns whether the servers are simulated.
    pub fn is_simulated(&self) -> bool {
        self.backend == SIMULATOR
    }

    /// Returns the commands of the scenario, in order. Empty without a scenario.
    pub fn commands(&self) -> impl DoubleEndedIterator<Item = &Command> + Clone {
        self.scenario
            .iter()
            .flat_map(|scenario| &scenario.statements)
            .map(|statement| &statement.command)
    }

    /// Returns the single requests of the scenario that belong to the history, in order.
    pub fn requests(&self) -> impl Iterator<Item = &Operate> {
        self.commands().filter_map(|command| match command {
            Command::Operate(request) if request.consistency != Consistency::Stale => Some(request),
            _ => None,
        })
    }

    /// Returns the command that repeats the run, with its seed.
    pub fn rerun(&self) -> String {
        // A line break would start a second command in a shell.
        let command = self.command.replace(char::is_control, " ");
        format!("{command} --seed {}", self.seed)
    }
}

impl Entry {
    /// Returns the entry as one line of JSON, without a line break.
    #[expect(
        clippy::missing_panics_doc,
        reason = "plain data can always be serialized"
    )]
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("plain data is JSON")
    }

    /// Parses a line of JSON.
    ///
    /// # Errors
    ///
    /// If it is not an entry.
    pub fn from_json(line: &[u8]) -> serde_json::Result<Entry> {
        serde_json::from_slice(line)
    }
}

impl Record {
    /// Creates the record of a run that starts at this time, in microseconds.
    pub fn new(setup: Setup, start_us: u64) -> Record {
        Record {
            given: Given::of(&setup.flags),
            timings: vec![(0, Timing::DEFAULT.with(&setup.flags))],
            setup,
            start_us,
            // Plots need a time axis of some length, even if the run ends at once.
            end_us: start_us.saturating_add(1000),
            log: Vec::new(),
            servers: BTreeMap::new(),
            steps: Vec::new(),
            expectations: Vec::new(),
            story: None,
            stopped: None,
            limit: None,
            changes: Vec::new(),
            monitoring: Monitoring::default(),
            gaps: Vec::new(),
            loads: Vec::new(),
            history: Vec::new(),
            request_names: BTreeMap::new(),
            recipients: BTreeMap::new(),
            measured: Measured::default(),
            panics: Vec::new(),
            fired: None,
            step_us: start_us,
        }
    }

    /// Adds an entry.
    pub fn add(&mut self, entry: Entry) {
        let Entry { at_us, fact } = entry;
        if !self.is_ended() {
            self.end_us = self.end_us.max(at_us);
        }
        match fact {
            Fact::Start(_) => {}
            Fact::Sample(sample) => self.monitoring.samples.push(*sample),
            Fact::Operation(mut operation) => {
                // A stored run may have whole values.
                operation.abridge();
                self.history.push(operation);
            }
            fact => {
                self.index(at_us, fact.clone());
                self.log.push(Entry { at_us, fact });
            }
        }
    }

    /// Files a fact of the log under its kind.
    fn index(&mut self, at_us: u64, fact: Fact) {
        match fact {
            Fact::Server(server, http) => _ = self.servers.insert(server, http),
            Fact::Step(_) => self.step_us = at_us,
            Fact::Checked(checked) => self.expectations.push(checked),
            Fact::StepDone => self.steps.push(Span {
                from_us: self.step_us,
                until_us: at_us,
            }),
            Fact::Story(story) => self.story = Some(story),
            Fact::Stopped(failure) => _ = self.stopped.get_or_insert(failure),
            Fact::Limit(limit) => self.limit = Some(limit),
            Fact::Change(change) => {
                if let ChangeKind::Started(flags) = &change.kind
                    && !flags.is_empty()
                {
                    self.timings
                        .push((change.at_us, self.timing(change.at_us).with(flags)));
                }
                self.changes.push(change);
            }
            Fact::Event(event) => self.monitoring.events.push(event),
            Fact::Request(name, client, to) => {
                self.request_names.insert(client, name);
                self.recipients.extend(to.map(|server| (client, server)));
            }
            Fact::Gap(gap) => self.gaps.push(gap),
            Fact::Load(load) => self.loads.push(load),
            Fact::Second(second) => self.monitoring.load.push(second),
            Fact::Measured(measure, sample) => self.measured.add(measure, sample),
            Fact::Panic(panic) => self.panics.push(panic),
            Fact::End { fired, .. } => self.fired = Some(fired),
            _ => {}
        }
    }

    /// Returns entries from which [`add`](Record::add) builds this record again. The start is first, and the end last.
    pub fn entries(&self) -> impl Iterator<Item = Entry> {
        let start = Entry {
            at_us: self.start_us,
            fact: Fact::Start(Box::new(self.setup.clone())),
        };
        let samples = self.monitoring.samples.iter().map(|sample| Entry {
            at_us: sample.at_us,
            fact: Fact::Sample(Box::new(sample.clone())),
        });
        let history = self.history.iter().map(|operation| Entry {
            at_us: operation.start_us,
            fact: Fact::Operation(operation.clone()),
        });
        let log = self.log.iter().cloned();
        [start].into_iter().chain(samples).chain(history).chain(log)
    }

    /// Sorts all lists by time: on real processes, several tasks record at once.
    pub fn sort(&mut self) {
        let Monitoring {
            samples,
            events,
            load,
        } = &mut self.monitoring;

        // The times of events are derived from the wall clock, and are not exact. So that sorting does not reorder the
        // events of one server, raise the time of each to that of its predecessor, unless the wall clock went back.
        let mut previous: BTreeMap<String, (u64, u64)> = BTreeMap::new();
        for line in events.iter_mut() {
            let (previous_unix_us, previous_at_us) =
                previous.entry(line.event.server.clone()).or_default();
            if line.event.unix_us >= *previous_unix_us {
                line.at_us = line.at_us.max(*previous_at_us);
            }
            *previous_unix_us = line.event.unix_us;
            *previous_at_us = line.at_us;
        }

        events.sort_by_key(|event| event.at_us);
        samples.sort_by_key(|sample| sample.at_us);
        load.sort_by_key(|second| second.at_us);
        self.changes.sort_by_key(|change| change.at_us);
        self.history.sort_by_key(|operation| operation.start_us);
    }

    /// Returns whether the servers are held: they were started so, and have not been healed yet.
    pub fn is_held(&self) -> bool {
        self.is_held_at(u64::MAX)
    }

    /// Returns whether the servers were held at this time.
    pub(crate) fn is_held_at(&self, at_us: u64) -> bool {
        let mut earlier = self.changes.iter().filter(|change| change.at_us <= at_us);
        self.given.is_held
            && !earlier.any(|change| change.fault() == Some(&raftlab_scenario::Fault::Heal))
    }

    /// Returns whether the run was shut down in order.
    pub(crate) fn is_ended(&self) -> bool {
        self.fired.is_some()
    }

    /// Returns the time at which the run began to stop its servers, or else its end, in microseconds.
    pub fn stopping_us(&self) -> u64 {
        let stopping = self.log.iter().rfind(|entry| entry.fact == Fact::Stopping);
        stopping.map_or(self.end_us, |entry| entry.at_us)
    }

    /// Returns whether the journals and the history were deleted after the check.
    pub fn is_trimmed(&self) -> bool {
        self.log
            .last()
            .is_some_and(|entry| entry.fact == Fact::Trimmed)
    }

    /// Returns the injected faults that never took effect. Empty until the run has ended.
    pub(crate) fn idle_faults(&self) -> Vec<&str> {
        let idle = self.fired.iter().flatten().filter(|count| count.fired == 0);
        idle.map(|count| count.fault.as_str()).collect()
    }

    /// Returns the names of all servers, in the order of their numbers.
    pub fn server_names(&self) -> Vec<String> {
        self.servers.keys().map(ToString::to_string).collect()
    }

    /// Returns the samples of one server.
    pub(crate) fn samples_of<'a>(
        &'a self,
        server: &'a str,
    ) -> impl DoubleEndedIterator<Item = &'a Sample> {
        let samples = self.monitoring.samples.iter();
        samples.filter(move |sample| sample.server == server)
    }

    /// Returns the events of one server.
    pub(crate) fn events_of<'a>(&'a self, server: &'a str) -> impl Iterator<Item = &'a EventLine> {
        let events = self.monitoring.events.iter();
        events.filter(move |line| line.event.server == server)
    }

    /// Returns the single requests that have ended, in the order in which they were sent, each with its name.
    pub fn requests(&self) -> Vec<(String, Operation)> {
        let mut requests = Vec::new();
        for operation in &self.history {
            if let Some(name) = self.request_names.get(&operation.client) {
                requests.push((name.clone(), operation.clone()));
            }
        }
        requests.sort_by_key(|(_, operation)| operation.client);
        requests
    }

    /// Returns the position in [`log`](Record::log) of the entry that has recorded a change.
    pub(crate) fn position_in_log(&self, change: &Change) -> Option<usize> {
        let mut entries = self.log.iter();
        entries
            .position(|entry| matches!(&entry.fact, Fact::Change(recorded) if recorded == change))
    }

    /// Returns the command of the scenario that was being carried out when a change was recorded.
    pub fn command_of(&self, change: &Change) -> Option<&Command> {
        let mut earlier = self.log[..self.position_in_log(change)?].iter().rev();
        let step = earlier.find_map(|entry| match entry.fact {
            Fact::Step(step) => Some(step),
            _ => None,
        })?;
        self.setup.commands().nth(step)
    }

    /// Returns the timers of the servers at some time. A restart can change them.
    pub fn timing(&self, at_us: u64) -> Timing {
        let latest = self.timings.iter().rfind(|(from_us, _)| *from_us <= at_us);
        latest.map_or(Timing::DEFAULT, |(_, timing)| *timing)
    }

    /// Returns the length up to which an outage may go unnoticed, in microseconds. Samples and heartbeats leave shorter periods
    /// without a sign of work even if the cluster is healthy.
    pub fn resolution_us(&self, at_us: u64) -> u64 {
        (5 * SAMPLES_EVERY_US).max(3 * self.timing(at_us).heartbeat_us)
    }

    /// Returns a sorted copy without the samples and operations before a time. Its cost does not grow with their number.
    #[must_use]
    pub fn since(&self, from_us: u64) -> Record {
        let mut recent = Record::new(self.setup.clone(), self.start_us);
        for entry in &self.log {
            recent.add(entry.clone());
        }
        let samples = self.monitoring.samples.iter().rev();
        recent.monitoring.samples.extend(
            samples
                .take_while(|sample| sample.at_us >= from_us)
                .cloned(),
        );
        let operations = self.history.iter().rev();
        let is_recent = |operation: &&Operation| {
            operation
                .end_us
                .or(operation.gave_up_us)
                .is_none_or(|at_us| at_us >= from_us)
        };
        recent
            .history
            .extend(operations.take_while(is_recent).cloned());
        recent.end_us = self.end_us;
        recent.sort();
        recent
    }

    /// Returns whether a gap has held up the client of an operation. Its latency and its timeout then say nothing.
    pub(crate) fn is_held_up(&self, operation: &Operation) -> bool {
        let end_us = operation.end_us.or(operation.gave_up_us);
        let span = Span::new(operation.start_us, end_us.unwrap_or(self.end_us));
        self.gaps.iter().any(|gap| gap.overlaps(span))
    }

    /// Returns the first gap after which the run may no longer have followed its script. That is any gap, unless it lies
    /// within a `wait` and has held up no single request.
    pub(crate) fn disruptive_gap(&self) -> Option<Span> {
        let mut waits = Vec::new();
        for (command, step) in self.setup.commands().zip(&self.steps) {
            if let Command::Wait(time) = command {
                waits.push(Span::new(step.from_us, step.from_us + micros(*time)));
            }
        }
        let requests = self.requests();

        let is_harmless = |gap: &Span| {
            let is_in_wait = waits
                .iter()
                .any(|wait| wait.covers(gap.from_us) && wait.covers(gap.until_us));
            is_in_wait && !requests.iter().any(|(_, request)| self.is_held_up(request))
        };
        let mut before_end = self
            .gaps
            .iter()
            .filter(|gap| gap.from_us < self.stopping_us());
        before_end.find(|gap| !is_harmless(gap)).copied()
    }

    /// Returns false only if the run follows a scenario that sends no client requests, and no person sent any.
    pub(crate) fn has_clients(&self) -> bool {
        let has_load = self
            .setup
            .commands()
            .any(|command| matches!(command, Command::Load(_) | Command::Measure(_)));
        let has_requests = self.setup.requests().next().is_some();
        !self.history.is_empty() || self.setup.scenario.is_none() || has_load || has_requests
    }

    /// Converts a time on the clock of the run to microseconds since its start.
    pub fn since_start(&self, at_us: u64) -> u64 {
        at_us.saturating_sub(self.start_us)
    }

    /// Converts a time on the clock of the run to seconds since its start.
    pub fn seconds(&self, at_us: u64) -> f64 {
        seconds(self.since_start(at_us))
    }
}

/// Describes a gap, as a clause.
pub fn describe_gap(gap: Span) -> String {
    format!("the lab itself did not run for {}", duration(gap.us()))
}
