//! The clients of a load: what each one sends, and when.
//!
//! A [`Worker`] has no clock and no socket. `raftlab-client` connects workers to real servers, and the simulator passes
//! their requests to simulated ones, in virtual time.

mod report;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use raftlab_common::format::float;
use raftlab_common::micros;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

pub use self::report::{Latencies, Report};
use crate::operation::{Action, Operation, Outcome};

/// Time that requests in progress may still take after a load was stopped.
pub const STOP_TIMEOUT: Duration = Duration::from_millis(500);

/// Percentage of writes that are a compare-and-swap, in [`Mix::All`].
const CAS_PERCENT: u64 = 25;

/// Percentage of writes that are a delete, in [`Mix::All`].
const DELETE_PERCENT: u64 = 10;

/// Parameters of a load. The same plan gives each client the same keys, and the same kinds of operations.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Numbers of the clients.
    pub clients: Range<u64>,
    /// Number of keys.
    pub keys: u64,
    /// Prefix of every key.
    pub key_prefix: &'static str,
    /// Ratio of reads to writes. At least one of the two must be greater than 0.
    pub reads: (u32, u32),
    /// Kinds of writes.
    pub mix: Mix,
    /// Size of a value, in bytes. A value is longer if the part that makes it unique needs more.
    pub value_bytes: usize,
    /// Maximum number of requests per second of all clients together; unlimited if absent or 0. With a limit, each
    /// client also waits before its first request.
    pub rate: Option<u32>,
    /// Seed for keys and operations. It is part of every value, so a second load on the same cluster needs another
    /// seed, or other numbers for its clients.
    pub seed: u64,
}

/// Kinds of writes in a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mix {
    /// Only puts, to measure speed. Keys are padded to a fixed length.
    Puts,
    /// Puts, compare-and-swaps and deletes, to check linearizability.
    All,
}

/// One client of a load, as a state machine: call [`begin`](Worker::begin) when a request is
/// [due](Worker::due_at_us), and [`end`](Worker::end) when it has an outcome. Times are microseconds on any one clock.
#[derive(Debug)]
pub struct Worker {
    id: u64,
    plan: Plan,
    rng: ChaCha8Rng,
    /// Number of values that this client has created.
    written: u64,
    /// Value of each key when this client last saw it. Its next compare-and-swap expects that value.
    seen: BTreeMap<String, Option<String>>,
    /// Interval between two requests, or 0 if the rate is not limited.
    interval_us: u64,
    due_at_us: u64,
    in_progress: Option<InProgress>,
}

/// Request that has no outcome yet.
#[derive(Debug)]
struct InProgress {
    key: String,
    action: Action,
    start_us: u64,
}

impl Plan {
    /// Returns the clients of a load that starts at `now_us`.
    pub fn workers(&self, now_us: u64) -> impl Iterator<Item = Worker> {
        self.clients
            .clone()
            .map(move |id| Worker::new(id, self.clone(), now_us))
    }

    /// Returns a key by its number.
    pub fn key(&self, number: u64) -> String {
        let digits = if self.mix == Mix::All { 1 } else { 8 };
        format!("{}{number:0digits$}", self.key_prefix)
    }
}

impl Worker {
    fn new(id: u64, plan: Plan, now_us: u64) -> Worker {
        let mut rng = ChaCha8Rng::seed_from_u64(plan.seed);
        rng.set_stream(id);

        // With a rate, each client sends its share of the requests at fixed intervals. Without a rate, it never waits.
        let mut interval_us = 0;
        let mut due_at_us = now_us;
        if let Some(rate @ 1..) = plan.rate {
            let clients = float(plan.clients.end - plan.clients.start);
            let interval = Duration::from_secs_f64(clients / f64::from(rate));
            // A random delay keeps the clients from sending all at once.
            let delay = interval.mul_f64(f64::from(rng.next_u32()) / f64::from(u32::MAX));
            interval_us = micros(interval);
            due_at_us += interval_us + micros(delay);
        }

        Worker {
            id,
            plan,
            rng,
            written: 0,
            seen: BTreeMap::new(),
            interval_us,
            due_at_us,
            in_progress: None,
        }
    }

    /// Sets the size of this client's values, in bytes, in place of the one in the plan.
    pub fn set_value_bytes(&mut self, bytes: usize) {
        self.plan.value_bytes = bytes;
    }

    /// Returns the time of the next request, or `None` while a request is in progress.
    pub fn due_at_us(&self) -> Option<u64> {
        self.in_progress.is_none().then_some(self.due_at_us)
    }

    /// Starts the next request, and returns its key and action.
    pub fn begin(&mut self, now_us: u64) -> (&str, &Action) {
        let key_number = self.below(self.plan.keys);
        let key = self.plan.key(key_number);

        let (reads, writes) = self.plan.reads;
        let is_read = self.below(u64::from(reads) + u64::from(writes)) < u64::from(reads);
        let action = if is_read {
            Action::Get
        } else {
            self.next_write(&key)
        };

        let request = self.in_progress.insert(InProgress {
            key,
            action,
            start_us: now_us,
        });
        (&request.key, &request.action)
    }

    /// Returns the action of the request in progress.
    pub fn action(&self) -> Option<&Action> {
        self.in_progress.as_ref().map(|request| &request.action)
    }

    /// Ends the request in progress, if there is one, and returns it. `reason` says why it failed, or why its outcome
    /// is unknown.
    pub fn end(
        &mut self,
        now_us: u64,
        outcome: Outcome,
        reason: Option<String>,
    ) -> Option<Operation> {
        let InProgress {
            key,
            action,
            start_us,
        } = self.in_progress.take()?;

        // After a slow response, a client sends no burst of requests to make up for its rate.
        self.due_at_us = now_us.max(self.due_at_us + self.interval_us);

        // A read changes nothing, so without a value it counts as failed, not as unknown.
        let outcome = if action == Action::Get && outcome == Outcome::Unknown {
            Outcome::Failed
        } else {
            outcome
        };

        let operation = Operation::new(self.id, key, action, (start_us, now_us), outcome);
        if self.plan.mix == Mix::All {
            self.remember(&operation);
        }
        Some(Operation {
            reason,
            ..operation
        })
    }

    fn next_write(&mut self, key: &str) -> Action {
        if self.plan.mix == Mix::Puts {
            return Action::Put(self.next_value());
        }

        match self.below(100) {
            ..CAS_PERCENT => {
                let expected = self.seen.get(key).cloned().flatten();
                // One in eight compare-and-swaps deletes the key.
                let is_delete = self.below(8) == 0;
                let value = if is_delete {
                    None
                } else {
                    Some(self.next_value())
                };
                Action::Cas { expected, value }
            }
            percent if percent < CAS_PERCENT + DELETE_PERCENT => Action::Delete,
            _ => Action::Put(self.next_value()),
        }
    }

    /// Returns a value that no other call returns, in any client of this load.
    fn next_value(&mut self) -> String {
        self.written += 1;
        let unique = format!("{:x}.{}.{}", self.plan.seed, self.id, self.written);
        let padding = ".".repeat(self.plan.value_bytes.saturating_sub(unique.len()));
        unique + &padding
    }

    /// Returns a random number below `limit`, or 0 if `limit` is 0. The modulo bias is negligible here.
    fn below(&mut self, limit: u64) -> u64 {
        self.rng.next_u64() % limit.max(1)
    }

    /// Remembers the value of a key, if an operation shows it.
    fn remember(&mut self, operation: &Operation) {
        let value = match (&operation.action, &operation.outcome) {
            (Action::Put(value), Outcome::Done) => Some(value.clone()),
            (Action::Delete, Outcome::Done) => None,
            (Action::Cas { value, .. }, Outcome::Swapped)
            | (_, Outcome::Read(value) | Outcome::Unequal(value)) => value.clone(),
            _ => return,
        };
        self.seen.insert(operation.key.clone(), value);
    }
}
