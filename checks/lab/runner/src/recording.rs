//! A run in progress: its record so far, and what the next steps must know. Several threads may record at once.

mod clients;
mod fired;
pub mod gaps;
mod requests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use raftlab_api::StatusDocument;
use raftlab_common::Failure;
use raftlab_common::suggest::unknown;
use raftlab_core::ServerId;
use raftlab_scenario::Proposal;

use self::clients::Clients;
pub use self::clients::{Invocation, LoadListener, Tally};
pub use self::fired::FaultCounts;
use crate::monitoring::Sample;
use crate::record::{Change, ChangeKind, Entry, Fact, Record, ServerFailure, Setup, Story};

/// The clock of a run, in microseconds.
pub type Clock = Box<dyn Fn() -> u64 + Send + Sync>;

/// A function that sees every entry as it is recorded, to print or to save it.
pub type Listener = Box<dyn FnMut(&Entry) + Send>;

/// A run in progress.
pub struct Recording {
    /// Settings of the run.
    pub setup: Setup,
    clock: Clock,
    state: Mutex<State>,
    clients: Mutex<Clients>,
    /// Time at which the lab was last known to run. `None` in a simulation.
    last_pulse_us: Mutex<Option<u64>>,
}

struct State {
    record: Record,
    listener: Listener,
    /// Servers that belong to the cluster now, running or not.
    servers: BTreeSet<ServerId>,
    is_ending: bool,
    fault_counts: FaultCounts,
    pages: BTreeMap<String, String>,
}

impl Recording {
    /// Records a fact, unless the record has one of this kind. The first violation is the cause of the later ones.
    pub fn add_first(&self, fact: Fact) {
        let kind = std::mem::discriminant(&fact);
        let is_first = self
            .record()
            .log
            .iter()
            .all(|entry| std::mem::discriminant(&entry.fact) != kind);
        if is_first {
            self.add(fact);
        }
    }

    /// Starts a run now.
    pub fn new(setup: Setup, clock: Clock, mut listener: Listener) -> Recording {
        let at_us = clock();
        listener(&Entry {
            at_us,
            fact: Fact::Start(Box::new(setup.clone())),
        });
        let state = State {
            record: Record::new(setup.clone(), at_us),
            listener,
            servers: BTreeSet::new(),
            is_ending: false,
            fault_counts: FaultCounts::default(),
            pages: BTreeMap::new(),
        };
        Recording {
            setup,
            clock,
            state: Mutex::new(state),
            clients: Mutex::default(),
            last_pulse_us: Mutex::default(),
        }
    }

    /// Returns the current time of the run in microseconds: real, or simulated.
    pub fn now(&self) -> u64 {
        (self.clock)()
    }

    /// Returns the time that has passed since a moment of the run.
    pub fn since(&self, at_us: u64) -> Duration {
        Duration::from_micros(self.now().saturating_sub(at_us))
    }

    /// Records a fact.
    pub fn add(&self, fact: Fact) {
        self.record_gap();
        self.append(fact);
    }

    fn append(&self, fact: Fact) {
        let mut state = self.state.lock();
        match fact {
            Fact::Server(server, _) => _ = state.servers.insert(server),
            Fact::Stopping => state.is_ending = true,
            _ => {}
        }
        let entry = Entry {
            at_us: self.now(),
            fact,
        };
        (state.listener)(&entry);
        state.record.add(entry);
    }

    /// Returns the record so far. Nothing can be recorded while it is held.
    pub fn record(&self) -> MappedMutexGuard<'_, Record> {
        MutexGuard::map(self.state.lock(), |state| &mut state.record)
    }

    /// Returns whether the run is ending.
    pub fn is_ending(&self) -> bool {
        self.state.lock().is_ending
    }

    /// Notes that a server has left the cluster.
    pub(crate) fn remove_server(&self, name: ServerId) {
        self.state.lock().servers.remove(&name);
    }

    /// Returns the servers that belong to the cluster now, running or not.
    pub fn servers(&self) -> BTreeSet<ServerId> {
        self.state.lock().servers.clone()
    }

    /// Returns the next unused name.
    pub fn next_name(&self) -> ServerId {
        let highest = self.record().servers.keys().last().copied();
        ServerId(highest.map_or(1, |highest| highest.0 + 1))
    }

    /// Returns the server if it belongs to the cluster.
    ///
    /// # Errors
    ///
    /// If it does not. The message suggests similar names.
    pub fn server(&self, name: ServerId) -> Result<ServerId, Failure> {
        let servers = self.servers();
        if servers.contains(&name) {
            return Ok(name);
        }
        let names: Vec<_> = servers.iter().map(ToString::to_string).collect();
        let names = names.iter().map(String::as_str);
        Err(Failure::data(unknown(
            "server of this cluster",
            &name.to_string(),
            names,
        )))
    }

    /// Records a change of one server that began at this time, in microseconds.
    pub fn add_change(&self, at_us: u64, server: ServerId, kind: ChangeKind) {
        self.add(Fact::Change(Change::new(at_us, server, kind)));
    }

    /// Records that a request for a change has not succeeded. Unless that `is_certain`, it may still take effect.
    pub fn add_refusal(&self, proposal: Proposal, reason: String, is_certain: bool) {
        self.add(Fact::Change(Change {
            at_us: self.now(),
            server: None,
            kind: ChangeKind::Refused {
                proposal,
                reason,
                is_certain,
            },
            crashed: None,
        }));
    }

    /// Records that a person has ended the story, if one is being told.
    pub fn take_over(&self) {
        let is_telling = self.record().story == Some(Story::Begun);
        if is_telling {
            self.add(Fact::Story(Story::TakenOver));
        }
    }

    /// Records that a server has failed. `crashed` is the incarnation whose journal has no end because of that.
    pub fn add_failure(
        &self,
        at_us: u64,
        server: ServerId,
        failure: ServerFailure,
        text: String,
        crashed: Option<u64>,
    ) {
        self.add(Fact::Change(Change {
            crashed,
            ..Change::new(at_us, server, ChangeKind::Failed(failure, text))
        }));
    }

    /// Returns the time of the last fault, repair or membership change, in microseconds.
    pub fn last_change_us(&self) -> Option<u64> {
        let record = self.record();
        let last = record.changes.iter().rfind(|change| !change.is_refusal());
        last.map(|change| change.at_us)
    }

    /// Records the status and the metrics with which a server's `process` has answered, or that none did. The metrics are
    /// empty if only the status was read.
    pub fn add_sample(
        &self,
        server: ServerId,
        process: Option<u64>,
        answer: Option<(StatusDocument, String)>,
    ) {
        let name = server.to_string();
        let at_us = self.now();
        let sample = match answer {
            None => Sample::silent(at_us, name),
            Some((status, page)) => {
                let sample = Sample::of(at_us, status, &page);
                if !page.is_empty() {
                    self.pages().insert(name, page);
                }
                Sample { process, ..sample }
            }
        };
        self.add(Fact::Sample(Box::new(sample)));
    }

    /// Returns how often each fault took effect.
    pub fn fault_counts(&self) -> MappedMutexGuard<'_, FaultCounts> {
        MutexGuard::map(self.state.lock(), |state| &mut state.fault_counts)
    }

    /// Returns the last metrics of each server.
    pub fn pages(&self) -> MappedMutexGuard<'_, BTreeMap<String, String>> {
        MutexGuard::map(self.state.lock(), |state| &mut state.pages)
    }

    /// Ends the run, and takes its record. What is recorded later is lost.
    pub fn finish(&self) -> Record {
        let mut fired = self.fault_counts().declared();
        if self.setup.is_simulated() {
            fired.extend(fired::unused_write_failures(&self.record()));
        }
        let operations = self.record().history.len();
        self.add(Fact::End { fired, operations });

        let mut state = self.state.lock();
        state.listener = Box::new(|_| {});
        let mut record = std::mem::replace(&mut state.record, Record::new(self.setup.clone(), 0));
        record.sort();
        record
    }
}

impl fmt::Debug for Recording {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recording")
            .field("setup", &self.setup)
            .finish_non_exhaustive()
    }
}
