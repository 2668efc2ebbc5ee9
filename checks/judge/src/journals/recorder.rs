//! A journal in memory, for simulated runs that are judged at once.

use std::mem;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use raftlab_core::{Body, Config, Durable, Effects, Input, Raft, Time};
use raftlab_node::journal::{CoreConfig, CoreStart, Record, Step};
use raftlab_node::replica::Observer;

/// Records the inputs of one incarnation's core. The outputs are left out: the replay runs the very same core. All
/// clones share one journal.
#[derive(Clone, Debug)]
pub struct Recorder {
    recorded: Arc<Mutex<Recorded>>,
    /// Real time in microseconds, shared by all servers of the run.
    real: Arc<AtomicU64>,
}

#[derive(Debug, Default)]
struct Recorded {
    records: Vec<Record>,
    /// Step that the core has started and not finished.
    current_step: Option<Step>,
    /// Number of inputs, plus the number of entries in them.
    size: u64,
}

impl Recorder {
    /// Creates an empty journal. `real` is the current time in microseconds, shared by all servers of the run.
    pub fn new(real: Arc<AtomicU64>) -> Recorder {
        Recorder { recorded: Arc::default(), real }
    }

    /// Takes all records. If the core never returned from its last step, it has panicked.
    pub fn take(&self) -> Vec<Record> {
        let mut recorded = self.lock();
        let mut records = mem::take(&mut recorded.records);
        records.extend(recorded.current_step.take().map(Record::Unfinished));
        records
    }

    /// Returns the number of inputs plus the entries in them: a measure of the memory used.
    pub fn size(&self) -> u64 {
        self.lock().size
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Recorded> {
        self.recorded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn real(&self) -> u64 {
        self.real.load(Ordering::Relaxed)
    }
}

impl Observer for Recorder {
    fn before_recovery(&mut self, config: &Config, durable: &Durable) {
        let (config, durable) = (CoreConfig::of(config), durable.clone());
        let began = CoreStart { real_time: self.real(), config, durable, outcome: None };
        self.lock().records.push(Record::CoreStart(began.into()));
    }

    fn before_step(&mut self, now: Time, input: &Input) {
        let entries = match input {
            Input::Receive { message, .. } => match &message.body {
                Body::AppendEntries { entries, .. } => entries.len() as u64,
                _ => 0,
            },
            _ => 0,
        };
        let mut recorded = self.lock();
        recorded.size += 1 + entries;
        recorded.current_step = Some(Step { real_time: self.real(), now, input: input.clone() });
    }

    fn after_step(&mut self, _: &Raft, _: &Effects) {
        let mut recorded = self.lock();
        // This method is also called after recovery from disk. Then there is no step to record.
        let step = recorded.current_step.take();
        recorded.records.extend(step.map(|step| Record::Step(step, None)));
    }

    fn batch_taken(&mut self) {
        self.lock().records.push(Record::Batch);
    }
}
