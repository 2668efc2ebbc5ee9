//! Journals in memory, for simulated runs.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use raftlab_core::{Body, Config, DiskIo, Durable, Effects, Input, Raft, ServerId, Time};
use raftlab_replica::replica::Observer;
use raftlab_replica::telemetry::journal::{CoreConfig, CoreStart, Record, RecordedInput};

use super::input::Journals;

/// Records the inputs of all cores of a cluster. The outputs are left out: the replay runs the very same core. All
/// clones share the records.
#[derive(Clone, Debug, Default)]
pub struct Recorder(Arc<Mutex<Recorded>>);

#[derive(Debug, Default)]
struct Recorded {
    servers: BTreeMap<ServerId, Vec<Vec<Record>>>,
    /// Number of inputs, plus the number of entries in them and in the logs with which cores start.
    size: u64,
}

/// The observer of one incarnation's core.
#[derive(Debug)]
struct Incarnation {
    recorder: Recorder,
    server: ServerId,
    real: Arc<AtomicU64>,
}

impl Recorder {
    /// Starts the journal of a server's next incarnation, and returns the observer for its core. `real` is the current
    /// time in microseconds, shared by all servers of the run.
    pub fn start(&self, server: ServerId, real: &Arc<AtomicU64>) -> Box<dyn Observer> {
        let mut recorded = self.0.lock();
        recorded.servers.entry(server).or_default().push(Vec::new());

        Box::new(Incarnation {
            recorder: self.clone(),
            server,
            real: Arc::clone(real),
        })
    }

    /// Takes the journals, at the end of a run.
    pub fn take(&self) -> Journals {
        Journals::Records(mem::take(&mut self.0.lock().servers))
    }

    /// Returns the number of inputs plus the entries in them: a measure of the memory used.
    pub fn size(&self) -> u64 {
        self.0.lock().size
    }
}

impl Incarnation {
    /// Changes the records of this incarnation, which grow by `size`.
    fn edit(&self, size: usize, edit: impl FnOnce(&mut Vec<Record>)) {
        let mut recorded = self.recorder.0.lock();
        recorded.size += size as u64;
        if let Some(incarnations) = recorded.servers.get_mut(&self.server)
            && let Some(records) = incarnations.last_mut()
        {
            edit(records);
        }
    }
}

impl Observer for Incarnation {
    fn before_recovery(&mut self, config: &Config, disk_io: DiskIo, durable: &Durable) {
        let start = CoreStart {
            real_time: self.real.load(Ordering::Relaxed),
            config: CoreConfig::of(config, disk_io),
            durable: durable.clone(),
            outcome: None,
        };
        self.edit(durable.log.entries().len(), |records| {
            records.push(Record::CoreStart(start.into()));
        });
    }

    fn before_step(&mut self, now: Time, input: &Input) {
        let mut size = 1;
        if let Input::Receive { message, .. } = input
            && let Body::AppendEntries { entries, .. } = &message.body
        {
            size += entries.len();
        }

        // The step stays unfinished if the core panics in it.
        let step = RecordedInput {
            real_time: self.real.load(Ordering::Relaxed),
            now,
            input: input.clone(),
        };
        self.edit(size, |records| records.push(Record::Unfinished(step)));
    }

    fn after_step(&mut self, _: &Raft, _: &Effects) {
        self.edit(0, |records| match records.pop() {
            Some(Record::Unfinished(step)) => records.push(Record::Step(step, None)),
            // This method is also called after recovery from disk.
            other => records.extend(other),
        });
    }

    fn output_taken(&mut self) {
        self.edit(0, |records| records.push(Record::Output));
    }
}
