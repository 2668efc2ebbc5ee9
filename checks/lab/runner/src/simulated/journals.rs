//! The journals of simulated servers: in memory, or in the files that real servers write.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use raftlab_common::Failure;
use raftlab_core::{Config, DiskIo, Durable, Effects, Input, Raft, ServerId, Time};
use raftlab_judge::journals::{Journals, Recorder};
use raftlab_replica::replica::Observer;
use raftlab_replica::storage::wal::Identity;
use raftlab_replica::telemetry::journal::{self, Journal};
use raftlab_sim::SimulationObserver;
use raftlab_sim::server::CLUSTER;

/// Number of steps after which a journal is written to its file.
const FLUSHES_EVERY: u64 = 256;

/// The destination of the inputs of all cores. All clones share it.
#[derive(Clone, Debug)]
pub enum Inputs {
    /// The inputs are not kept.
    Dropped,
    /// The inputs stay in memory, which is fast for short runs.
    Memory(Recorder),
    /// The inputs are written to files, so that a run can be long.
    Files(Arc<Mutex<Files>>),
}

/// The files of a run.
#[derive(Debug)]
pub struct Files {
    dir: PathBuf,
    /// The journal of each server's latest process.
    open: BTreeMap<ServerId, OpenJournal>,
    steps: u64,
    /// The first failure to write.
    error: Option<io::Error>,
}

#[derive(Debug)]
struct OpenJournal {
    journal: Journal,
    /// True during a step. It stays so if the core panics.
    is_in_step: bool,
}

/// The observer of a core whose inputs go to a file.
#[derive(Debug)]
struct FileObserver {
    files: Arc<Mutex<Files>>,
    server: ServerId,
    recorder: journal::Recorder,
}

impl Default for Inputs {
    fn default() -> Inputs {
        Inputs::Memory(Recorder::default())
    }
}

impl Inputs {
    /// Returns inputs that go to files in this directory.
    pub fn files(dir: &Path) -> Inputs {
        Inputs::Files(Arc::new(Mutex::new(Files {
            dir: dir.into(),
            open: BTreeMap::new(),
            steps: 0,
            error: None,
        })))
    }

    /// Returns the number of inputs so far. In memory, the log entries in them count too.
    pub(super) fn size(&self) -> u64 {
        match self {
            Inputs::Dropped => 0,
            Inputs::Memory(recorder) => recorder.size(),
            Inputs::Files(files) => files.lock().steps,
        }
    }

    /// Ends the journals, and returns them. Fails if a file could not be written.
    pub(super) fn finish(&self) -> Result<crate::record::Journals, Failure> {
        let journals = match self {
            Inputs::Dropped => return Ok(crate::record::Journals::None),
            Inputs::Memory(recorder) => recorder.take(),
            Inputs::Files(files) => {
                let mut files = files.lock();
                while let Some(server) = files.open.keys().next().copied() {
                    files.close(server);
                }
                if let Some(error) = &files.error {
                    return Err(Failure::at(&files.dir, error));
                }
                Journals::Directory(files.dir.clone())
            }
        };
        Ok(crate::record::Journals::Inputs(journals))
    }
}

impl SimulationObserver for Inputs {
    fn server_started(
        &mut self,
        server: ServerId,
        _: u64,
        real: &Arc<AtomicU64>,
    ) -> Option<Box<dyn Observer>> {
        match self {
            Inputs::Dropped => None,
            Inputs::Memory(recorder) => Some(recorder.start(server, real)),
            Inputs::Files(files) => {
                let recorder = files.lock().begin(server, Arc::clone(real))?;
                Some(Box::new(FileObserver {
                    files: Arc::clone(files),
                    server,
                    recorder,
                }))
            }
        }
    }

    fn server_ended(&mut self, _: ServerId, _: u64, _: bool) {}
}

impl Files {
    /// Creates the journal of a server's next process. `real` is the time of the simulation.
    fn begin(&mut self, server: ServerId, real: Arc<AtomicU64>) -> Option<journal::Recorder> {
        self.close(server);
        let identity = Identity {
            cluster: CLUSTER,
            server,
        };
        let created =
            Journal::create_with_clock(&self.dir, identity, move || real.load(Ordering::Relaxed));
        let (journal, recorder) = self.check(created)?;
        self.open.insert(
            server,
            OpenJournal {
                journal,
                is_in_step: false,
            },
        );
        Some(recorder)
    }

    fn close(&mut self, server: ServerId) {
        // A journal that is dropped instead marks its last step as unfinished.
        if let Some(open) = self.open.remove(&server).filter(|open| !open.is_in_step) {
            self.check(open.journal.close());
        }
    }

    /// Notes that a step of a server begins or ends.
    fn mark_step(&mut self, server: ServerId, is_in_step: bool) {
        let Some(open) = self.open.get_mut(&server) else {
            return;
        };
        open.is_in_step = is_in_step;
        self.steps += u64::from(is_in_step);

        if !is_in_step && self.steps.is_multiple_of(FLUSHES_EVERY) {
            let flushed = self
                .open
                .values_mut()
                .try_for_each(|open| open.journal.flush());
            self.check(flushed);
        }
    }

    /// Keeps the error of a result, unless there was an earlier one.
    fn check<T>(&mut self, result: io::Result<T>) -> Option<T> {
        result
            .map_err(|error| _ = self.error.get_or_insert(error))
            .ok()
    }
}

impl Observer for FileObserver {
    fn before_recovery(&mut self, config: &Config, disk_io: DiskIo, durable: &Durable) {
        self.files.lock().mark_step(self.server, true);
        self.recorder.before_recovery(config, disk_io, durable);
    }

    fn before_step(&mut self, now: Time, input: &Input) {
        self.files.lock().mark_step(self.server, true);
        self.recorder.before_step(now, input);
    }

    fn after_step(&mut self, raft: &Raft, effects: &Effects) {
        self.recorder.after_step(raft, effects);
        self.files.lock().mark_step(self.server, false);
    }

    fn output_taken(&mut self) {
        self.recorder.output_taken();
    }
}
