//! The state of the clients during a run.

use std::collections::BTreeMap;

use raftlab_core::ServerId;
use raftlab_replica::telemetry::syncs::percentile;
use raftlab_scenario::Proposal;
use raftlab_workload::load::Report;
use raftlab_workload::operation::{Action, Operation, Outcome};

use crate::backend::Answer;
use crate::monitoring::Second;

/// A function that sees the counts of every second of a load. It is dropped when the load ends.
pub type LoadListener = Box<dyn FnMut(&Second) + Send>;

/// The state of all clients.
#[derive(Default)]
pub(super) struct Clients {
    /// Listener of the current load. `None` while there is no load.
    pub load: Option<LoadListener>,
    /// Results of the current load, if it is a measurement.
    pub window: Option<Report>,
    /// Number of clients so far.
    pub count: u64,
    /// Number of operations that have succeeded.
    pub done: u64,
    /// Latest start of one of them.
    pub last_done_start_us: u64,
    /// Number of single requests so far.
    pub sent: u64,
    /// Single requests in progress, by their numbers.
    pub in_progress: BTreeMap<u64, InProgress>,
    /// All single requests that belong to the history, in order.
    pub invocations: Vec<Invocation>,
    /// Answers to single requests, by their names.
    pub answers: BTreeMap<String, Answer>,
}

pub(super) struct InProgress {
    pub name: String,
    /// The operation, if the request belongs to the history.
    pub operation: Option<Invocation>,
    /// The change, if the request is for one.
    pub proposal: Option<Proposal>,
}

/// A single request that belongs to the history, as it was sent.
#[derive(Clone, Debug)]
pub struct Invocation {
    /// Number of the client, which sends no other request.
    pub client: u64,
    /// Key.
    pub key: String,
    /// Operation.
    pub action: Action,
    /// The only server that receives the request. `None` if the client looks for the leader.
    pub to: Option<ServerId>,
    /// Time at which it was sent, in microseconds.
    pub start_us: u64,
}

/// Counts and latencies of the operations that ended in the current second.
#[derive(Debug, Default)]
pub struct Tally {
    second: Second,
    latencies_us: Vec<u64>,
}

impl Tally {
    /// Counts an operation that has ended.
    pub fn count(&mut self, operation: &Operation) {
        match operation.outcome {
            Outcome::Failed => self.second.failed += 1,
            Outcome::Unknown => self.second.unknown += 1,
            _ => {
                self.second.done += 1;
                let end_us = operation.end_us.unwrap_or(0);
                let latency_us = end_us.saturating_sub(operation.start_us);
                self.latencies_us.push(latency_us);
            }
        }
    }

    /// Returns the counts and latencies of a second that ends at `at_us`.
    pub fn second(mut self, at_us: u64) -> Second {
        self.latencies_us.sort_unstable();
        Second {
            at_us,
            p50_us: percentile(&self.latencies_us, 50),
            p99_us: percentile(&self.latencies_us, 99),
            ..self.second
        }
    }
}
