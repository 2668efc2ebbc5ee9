//! The settings of an exploration.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::api::audit::AuditSample;
use crate::api::reductions::Reductions;
use crate::api::report::{Limit, Progress};
use crate::platform::Instant;
use crate::watchdog::Watchdog;

/// Callback that receives the progress of an exploration.
type ProgressCallback<'a> = Box<dyn Fn(&Progress) + Sync + 'a>;

/// Settings that the methods of [`Exploration`](crate::Exploration) change.
#[derive(Default)]
pub(crate) struct Settings<'a> {
    pub threads: usize,
    pub mode: Mode,
    pub symmetry: bool,
    pub reductions: Reductions,
    pub audits: Arc<AuditSample>,
    pub keeps_going: bool,
    pub max_states: Option<u64>,
    pub max_depth: Option<u32>,
    pub max_memory: Option<usize>,
    /// Limit of the whole process, in bytes. Unlike `max_memory`, it covers what states own on the heap.
    pub max_resident: Option<u64>,
    pub timeout: Option<Duration>,
    pub interrupt: Option<&'a AtomicBool>,
    pub checkpoint: Option<(PathBuf, Duration)>,
    pub resume: Option<PathBuf>,
    /// Hash of the [`model_id`](crate::Exploration::model_id).
    pub model_id: u128,
    pub spill: Option<Spill>,
    pub cluster: Option<Cluster>,
    pub on_progress: Option<ProgressCallback<'a>>,
    pub watchdog: Watchdog,
}

impl Settings<'_> {
    /// Returns the seed of the fingerprints.
    pub fn seed(&self) -> u64 {
        if let Mode::Fingerprints { seed } = self.mode {
            seed
        } else {
            0
        }
    }

    /// Returns the limit that is reached, if any, apart from depth and memory.
    pub(crate) fn reached_limit(&self, start: Instant, states: u64) -> Option<Limit> {
        let is_interrupted = self
            .interrupt
            .is_some_and(|flag| flag.load(Ordering::Relaxed));
        if is_interrupted {
            Some(Limit::Interrupt)
        } else if self.timeout.is_some_and(|max| start.elapsed() >= max) {
            Some(Limit::Time)
        } else if self.max_states.is_some_and(|max| states >= max) {
            Some(Limit::States)
        } else {
            None
        }
    }

    /// Reports the progress.
    pub fn show(&self, progress: &Progress) {
        if let Some(report) = &self.on_progress {
            report(progress);
        }
    }
}

/// Method to decide whether two states are equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// Compares the states themselves, so no state is mistaken for another.
    ///
    /// With symmetry, it compares at least 108 bits for each set of symmetric states. Losing a state is then possible,
    /// but extremely unlikely: see [`Report::missed_states_expected`](crate::Report::missed_states_expected).
    #[default]
    Exact,
    /// Compares 64-bit fingerprints. This takes less memory, but two different states may collide.
    /// [`Report::missed_states_expected`](crate::Report::missed_states_expected) estimates how many states were lost
    /// that way.
    Fingerprints {
        /// Seed of the fingerprints. Runs with different seeds miss different states.
        seed: u64,
    },
}

/// Settings for an exploration that stores on disk what does not fit into memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spill {
    /// Parent directory. Each exploration creates a subdirectory, and removes it at the end.
    pub directory: PathBuf,
    /// Maximum number of slots of the in-memory table, 8 bytes each, regardless of the memory limit.
    pub slots_max: usize,
}

impl Spill {
    /// Creates settings that use this directory when the memory limit is reached.
    pub fn new(directory: impl Into<PathBuf>) -> Spill {
        Spill {
            directory: directory.into(),
            slots_max: usize::MAX,
        }
    }

    /// Sets the maximum number of slots of the in-memory table, 8 bytes each. The rest is stored on disk.
    #[must_use]
    pub fn slots_max(self, slots: usize) -> Spill {
        Spill {
            slots_max: slots,
            ..self
        }
    }
}

/// The processes of a distributed exploration, and which of them this one is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// Index of this process in [`Cluster::hosts`].
    pub process: usize,
    /// Address of each process, as `host:port`. The list must be the same in all processes.
    pub hosts: Vec<String>,
    /// Minimum number of states in the first level that is divided among the processes. Each process explores all
    /// earlier levels completely, because dividing small levels costs more than it saves.
    pub split_at: u64,
    /// Maximum time to wait for the other processes at the start.
    pub connect_timeout: Duration,
}

impl Cluster {
    /// Creates a cluster of the processes at `hosts`. `process` is the index of this process in the list.
    ///
    /// The first level with at least 10,000 states is divided among the processes. At the start, they wait up to a
    /// minute for each other.
    pub fn new(process: usize, hosts: Vec<String>) -> Cluster {
        Cluster {
            process,
            hosts,
            split_at: 10_000,
            connect_timeout: Duration::from_secs(60),
        }
    }

    /// Sets the minimum number of states in the first level that is divided among the processes.
    #[must_use]
    pub fn split_at(self, states: u64) -> Cluster {
        Cluster {
            split_at: states,
            ..self
        }
    }

    /// Sets the maximum time to wait for the other processes at the start.
    #[must_use]
    pub fn connect_timeout(self, connect_timeout: Duration) -> Cluster {
        Cluster {
            connect_timeout,
            ..self
        }
    }
}
