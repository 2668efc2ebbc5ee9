//! A load generator. It simulates many clients, each of which sends its next request when it has the response to the
//! last one.
//!
//! **Closed loop.** A waiting client sends nothing. So a slow cluster gets fewer requests, and long latencies count
//! less than they would for users who arrive independently of each other (coordinated omission).
//!
//! **Targets.** The generator drives any [`Target`]. That may be a client of this cluster or of another system, so
//! that both can be compared.
//!
//! **Histories.** [`Hooks::on_operation`] receives every operation, with times from one clock. Every value is written
//! only once, because it contains the number of its client and a counter. So the history shows which write each read
//! has seen.
//!
//! A seed determines the keys, and which operations are reads, for each client.

mod mix;
mod report;
mod target;

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use raftlab_units::micros;

pub use self::mix::OperationMix;
use self::report::Counters;
pub use self::report::{Latencies, Report};
pub use self::target::{Answer, ClusterTarget, Target};

/// Parameters of a run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Number of clients.
    pub clients: usize,
    /// Duration of the measurement, after the warm-up; unlimited if absent.
    pub duration: Option<Duration>,
    /// Maximum number of operations of all clients together, including the warm-up; unlimited if absent.
    pub operations: Option<u64>,
    /// Duration of the warm-up. Operations that start in it are in the history, but not in the report.
    pub warm_up: Duration,
    /// Number of keys.
    pub keys: u64,
    /// Prefix of every key.
    pub key_prefix: String,
    /// Size of a value, in bytes. A value is longer if the part that makes it unique needs more.
    pub value_bytes: usize,
    /// Ratio of reads to writes. At least one of the two must be greater than 0.
    pub reads: (u32, u32),
    /// Seed for keys and operations. It is part of every value, so two runs on one cluster need different seeds.
    pub seed: u64,
}

/// Controls of a running load test: a callback for finished operations, a stop flag, and the clock.
#[derive(Clone, Default)]
pub struct Hooks {
    /// Called with every operation when it has ended, in the task of its client. It must not block for long.
    pub on_operation: Option<Arc<OnOperation>>,
    /// Stops the run when set. Operations in progress are completed.
    pub stop: Arc<AtomicBool>,
    /// Clock for the times of all operations.
    pub clock: Clock,
}

/// Callback for finished operations.
pub type OnOperation = dyn Fn(&Operation) + Send + Sync;

/// Monotonic clock that several runs or threads can share. It counts microseconds since its creation.
#[derive(Clone, Copy, Debug)]
pub struct Clock(Instant);

/// One operation of one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// Number of the client, from 0. A client runs one operation at a time.
    pub client: u64,
    /// Key of the operation.
    pub key: String,
    /// Type of the operation, with its value.
    pub kind: Kind,
    /// Start time, in microseconds by [`Hooks::clock`].
    pub start_us: u64,
    /// Time at which the response arrived or the client stopped waiting, in microseconds by [`Hooks::clock`].
    pub end_us: u64,
    /// Outcome of the operation.
    pub outcome: Outcome,
}

/// Type of an operation, with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Write of this value, which no other operation writes.
    Put(String),
    /// Read, with the value that it returned, if the outcome is [`Outcome::Done`] and the key had one.
    Get(Option<String>),
}

/// Outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The operation took effect between its start and its end.
    Done,
    /// The operation had no effect, and never will.
    NotDone,
    /// The operation may have taken effect at any time after its start, or may still do so, or never.
    Unknown,
}

impl Default for Plan {
    fn default() -> Plan {
        Plan {
            clients: 16,
            duration: Some(Duration::from_secs(10)),
            operations: None,
            warm_up: Duration::from_secs(1),
            keys: 10_000,
            key_prefix: "k".to_string(),
            value_bytes: 256,
            reads: (1, 1),
            seed: 0,
        }
    }
}

/// Runs the clients of `plan` until all have finished, and returns the results. `connect` creates the client with the
/// given number.
///
/// Must be called in a tokio runtime. One with a single thread has the least overhead.
pub async fn run<T: Target>(plan: &Plan, hooks: &Hooks, mut connect: impl FnMut(usize) -> T) -> Report {
    let shared = Arc::new(Shared {
        plan: plan.clone(),
        filler: ".".repeat(plan.value_bytes),
        hooks: hooks.clone(),
        started: AtomicU64::new(0),
        began: Instant::now(),
        counters: Mutex::new(Counters::new()),
    });
    let clients: Vec<_> = (0..plan.clients as u64)
        .map(|id| {
            let client = Client::new(id, connect(usize::try_from(id).unwrap_or(usize::MAX)), &shared);
            tokio::spawn(client.run())
        })
        .collect();
    let mut panicked = None;
    for client in clients {
        panicked = client.await.err().or(panicked);
    }
    if let Some(panicked) = panicked.filter(tokio::task::JoinError::is_panic) {
        std::panic::resume_unwind(panicked.into_panic());
    }
    let counters = std::mem::take(&mut *shared.counters());
    counters.report()
}

/// State that all clients share.
struct Shared {
    plan: Plan,
    /// Text that pads each written value to `value_bytes`.
    filler: String,
    hooks: Hooks,
    /// Number of operations that were started.
    started: AtomicU64,
    began: Instant,
    counters: Mutex<Counters>,
}

struct Client<T> {
    id: u64,
    target: T,
    shared: Arc<Shared>,
    mix: OperationMix,
}

impl<T: Target> Client<T> {
    fn new(id: u64, target: T, shared: &Arc<Shared>) -> Client<T> {
        let Plan { seed, keys, reads, .. } = shared.plan;
        Client { id, target, shared: Arc::clone(shared), mix: OperationMix::new(seed, id, keys, reads) }
    }

    async fn run(mut self) {
        while self.shared.start_next() {
            let (number, is_read) = self.mix.next_operation();
            let key = format!("{}{number:08}", self.shared.plan.key_prefix);
            let kind = if is_read { Kind::Get(None) } else { Kind::Put(self.next_value()) };
            let start = Instant::now();
            let (kind, answer) = match kind {
                Kind::Put(value) => {
                    let answer = self.target.put(&key, &value).await;
                    (Kind::Put(value), answer)
                }
                Kind::Get(_) => match self.target.get(&key).await {
                    Answer::Done(value) => (Kind::Get(value), Answer::Done(())),
                    Answer::NotDone(kind) => (Kind::Get(None), Answer::NotDone(kind)),
                    Answer::Unknown(kind) => (Kind::Get(None), Answer::Unknown(kind)),
                },
            };
            self.shared.finish(self.id, key, kind, start, answer);
        }
    }

    fn next_value(&mut self) -> String {
        let mut value = self.mix.next_value() + ".";
        value.push_str(self.shared.filler.get(value.len()..).unwrap_or_default());
        value
    }
}

impl Shared {
    fn counters(&self) -> std::sync::MutexGuard<'_, Counters> {
        self.counters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether another operation may start, and counts it if so.
    fn start_next(&self) -> bool {
        let plan = &self.plan;
        let is_over = plan.duration.is_some_and(|duration| self.began.elapsed() >= plan.warm_up + duration);
        !is_over
            && !self.hooks.stop.load(Ordering::Relaxed)
            && plan.operations.is_none_or(|most| self.started.fetch_add(1, Ordering::Relaxed) < most)
    }

    fn finish(&self, client: u64, key: String, kind: Kind, start: Instant, answer: Answer<()>) {
        let end = Instant::now();
        let outcome = match &answer {
            Answer::Done(()) => Outcome::Done,
            Answer::NotDone(_) => Outcome::NotDone,
            Answer::Unknown(_) => Outcome::Unknown,
        };
        let counts_from = self.began + self.plan.warm_up;
        if start >= counts_from {
            self.counters().count(matches!(kind, Kind::Get(_)), start - counts_from, end - start, answer);
        }
        if let Some(on_operation) = &self.hooks.on_operation {
            let Clock(origin) = self.hooks.clock;
            let (start_us, end_us) = (micros(start - origin), micros(end - origin));
            on_operation(&Operation { client, key, kind, start_us, end_us, outcome });
        }
    }
}

impl Clock {
    /// Returns the time since the creation of the clock, in microseconds.
    pub fn now_us(self) -> u64 {
        micros(self.0.elapsed())
    }
}

impl Default for Clock {
    fn default() -> Clock {
        Clock(Instant::now())
    }
}

impl fmt::Debug for Hooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Hooks { on_operation, stop, clock } = self;
        let is_recorded = on_operation.is_some();
        f.debug_struct("Hooks")
            .field("is_recorded", &is_recorded)
            .field("stop", stop)
            .field("clock", clock)
            .finish()
    }
}
