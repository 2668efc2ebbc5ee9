//! The clients' common history, and their figures for every second.
//!
//! Each client sends one request at a time, in a session. Every value is written only once and names its client, so a
//! read shows which write it has seen. The history contains everything that was sent, whatever the outcome.

mod history;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use raftlab_node::load::Plan;
use raftlab_node::syncs::percentile;
use raftlab_observe::Second;
use raftlab_units::Failure;
use tokio::sync::mpsc::UnboundedSender;

use self::history::HistoryFile;
use super::backend::Request;
use super::lock::lock;
use crate::scenario::Load;
use raftlab_judge::history::{Action, Operation, Outcome};

pub use crate::scenario::KEY_PREFIX;

/// Time that a client keeps trying one request.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The clients' history, and whether clients are working.
#[derive(Debug)]
pub struct Workload {
    history: HistoryFile,
    is_busy: AtomicBool,
    has_worked: AtomicBool,
    /// Number of seconds that the current load has reported so far.
    seconds: AtomicU64,
    /// Channel for the counts of every second of the current load.
    listener: Mutex<Option<UnboundedSender<Second>>>,
    clients: AtomicU64,
    done: AtomicU64,
    last_done_start_us: AtomicU64,
    seed: u64,
    /// Requests that a scenario sent one by one.
    requests: Mutex<Requests>,
}

/// Requests in progress by their numbers, and the outcomes of the others by their names.
#[derive(Debug, Default)]
struct Requests {
    sent: u64,
    in_progress: BTreeMap<u64, InProgress>,
    /// Outcomes, and why a request failed or its outcome is unknown.
    outcomes: BTreeMap<String, (Outcome, Option<String>)>,
}

#[derive(Debug)]
struct InProgress {
    name: String,
    start_us: u64,
    /// Client number, key and action, if the request belongs to the history.
    operation: Option<(u64, String, Action)>,
}

/// Counts and latencies of the operations that ended in the current second.
#[derive(Debug, Default)]
pub struct Tally {
    second: Second,
    latencies_us: Vec<u64>,
}

impl Workload {
    /// Creates a workload without clients, and its file `history.jsonl` in a directory.
    ///
    /// # Errors
    ///
    /// If the file cannot be created.
    pub fn new(dir: &Path, seed: u64) -> Result<Workload, Failure> {
        Ok(Workload {
            history: HistoryFile::create(dir, seed)?,
            is_busy: AtomicBool::new(false),
            has_worked: AtomicBool::new(false),
            seconds: AtomicU64::new(0),
            listener: Mutex::default(),
            clients: AtomicU64::new(0),
            done: AtomicU64::new(0),
            last_done_start_us: AtomicU64::new(0),
            seed,
            requests: Mutex::default(),
        })
    }

    /// Returns the number of operations that have succeeded.
    pub fn done(&self) -> u64 {
        self.done.load(Ordering::Relaxed)
    }

    /// Returns the latest start of an operation that has succeeded, in microseconds.
    pub fn last_done_start_us(&self) -> u64 {
        self.last_done_start_us.load(Ordering::Relaxed)
    }

    /// Returns the seed of the clients.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns the plan of a load whose clients get the next unused numbers.
    pub fn plan(&self, load: &Load) -> Plan {
        load.plan(self.number(load.clients.into()), self.seed)
    }

    /// Reserves consecutive numbers for this many new clients. Returns the first number.
    fn number(&self, clients: u64) -> u64 {
        self.clients.fetch_add(clients, Ordering::Relaxed)
    }

    /// Records an operation that has ended.
    pub fn record(&self, operation: &Operation) {
        if operation.is_done() {
            self.last_done_start_us.fetch_max(operation.start_us, Ordering::Relaxed);
            self.done.fetch_add(1, Ordering::Relaxed);
        }
        self.history.record(operation);
    }

    /// Returns whether the clients of a load are working.
    pub fn is_busy(&self) -> bool {
        self.is_busy.load(Ordering::Acquire)
    }

    /// Returns whether no load was ever started.
    pub fn is_unused(&self) -> bool {
        !self.has_worked.load(Ordering::Relaxed)
    }

    /// Notes that a load starts. The listener receives the counts of each of its seconds.
    ///
    /// # Errors
    ///
    /// If clients are already working.
    pub fn begin_load(&self, listener: Option<UnboundedSender<Second>>) -> Result<(), Failure> {
        if self.is_busy.swap(true, Ordering::AcqRel) {
            return Err(Failure::data("clients are already working: `stop-load` first"));
        }
        self.has_worked.store(true, Ordering::Relaxed);
        self.seconds.store(0, Ordering::Relaxed);
        *lock(&self.listener) = listener;
        Ok(())
    }

    /// Sends the counts of a second to the listener. Returns how many seconds the current load has reported so far.
    pub fn report(&self, second: &Second) -> u64 {
        if let Some(listener) = &*lock(&self.listener) {
            // The listener may have gone away.
            let _ = listener.send(second.clone());
        }
        self.seconds.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Notes that all clients have stopped.
    pub fn end_load(&self) {
        *lock(&self.listener) = None;
        self.is_busy.store(false, Ordering::Release);
    }

    /// Notes that a scenario's client sends a request. Returns the number of the request.
    pub fn begin_request(&self, name: &str, request: &Request, start_us: u64) -> u64 {
        let operation = match request {
            Request::Operation { key, action, .. } => Some((self.number(1), key.clone(), action.clone())),
            Request::Change(_) => None,
        };
        let mut requests = lock(&self.requests);
        // The name now stands for this request, even if an earlier one with the same name ends later.
        requests.outcomes.remove(name);
        requests.in_progress.values_mut().filter(|own| own.name == name).for_each(|own| own.name.clear());
        requests.sent += 1;
        let number = requests.sent;
        requests.in_progress.insert(number, InProgress { name: name.into(), start_us, operation });
        number
    }

    /// Records the outcome of a request. `reason` says why it failed, or why its outcome is unknown.
    pub fn end_request(&self, number: u64, end_us: u64, outcome: Outcome, reason: Option<String>) {
        let mut requests = lock(&self.requests);
        let Some(InProgress { name, start_us, operation }) = requests.in_progress.remove(&number) else {
            return;
        };
        requests.outcomes.insert(name, (outcome.clone(), reason.clone()));
        drop(requests);
        if let Some((client, key, action)) = operation {
            let operation = Operation::new(client, key, action, (start_us, end_us), outcome);
            self.record(&Operation { reason, ..operation });
        }
    }

    /// Returns the outcome of the request with this name, if it has ended.
    pub fn outcome(&self, name: &str) -> Option<Outcome> {
        lock(&self.requests).outcomes.get(name).map(|(outcome, _)| outcome.clone())
    }

    /// Returns why the request with this name failed, or why its outcome is unknown.
    pub fn reason(&self, name: &str) -> Option<String> {
        lock(&self.requests).outcomes.get(name)?.1.clone()
    }

    /// Records all requests in progress, reads as failed and others with an unknown outcome. Then completes the history
    /// file.
    ///
    /// # Errors
    ///
    /// If the history could not be written.
    pub fn finish(&self, now_us: u64) -> Result<(), Failure> {
        let in_progress: Vec<_> = {
            let requests = lock(&self.requests);
            let is_read = |own: &InProgress| matches!(own.operation, Some((_, _, Action::Get)));
            requests.in_progress.iter().map(|(number, own)| (*number, is_read(own))).collect()
        };
        for (number, is_read) in in_progress {
            // A read changes nothing, so without a response it counts as failed, not as unknown.
            let outcome = if is_read { Outcome::Failed } else { Outcome::Unknown };
            self.end_request(number, now_us, outcome, Some("the run ended before the response".into()));
        }
        self.history.finish()
    }
}

impl Tally {
    /// Counts an operation that has ended.
    pub fn count(&mut self, operation: &Operation) {
        match operation.outcome {
            Outcome::Failed => self.second.failed += 1,
            Outcome::Unknown => self.second.unknown += 1,
            _ => {
                self.second.done += 1;
                self.latencies_us.push(operation.end_us.unwrap_or(0).saturating_sub(operation.start_us));
            }
        }
    }

    /// Returns the counts and latencies of a second that ends at `at_us`.
    pub fn second(mut self, at_us: u64) -> Second {
        self.latencies_us.sort_unstable();
        let at = |percent| percentile(&self.latencies_us, percent);
        Second { at_us, p50_us: at(50), p99_us: at(99), ..self.second }
    }
}
