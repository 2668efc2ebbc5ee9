//! The settings of an exploration.

use std::io::Write;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use raftlab_common::os::memory;

use crate::api::reductions::Reductions;
use crate::api::report::{Limit, Progress};
use crate::platform::Instant;
use crate::watchdog::Watchdog;

/// Time after which a terminal shows the progress.
const QUIET_TIME: Duration = Duration::from_secs(1);

/// Callback that receives the progress of an exploration.
type ProgressCallback<'a> = Box<dyn Fn(&Progress) + Sync + 'a>;

/// Settings that the methods of [`Exploration`](crate::Exploration) change.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub(crate) struct Settings<'a> {
    pub threads: usize,
    pub mode: Mode,
    pub symmetry: bool,
    pub reductions: Reductions,
    pub keeps_going: bool,
    pub max_states: Option<u64>,
    pub max_depth: Option<u32>,
    /// Number of states after which no further level begins. Unlike with `max_states`, the result is reproducible.
    pub enough_states: Option<u64>,
    pub max_memory: Option<usize>,
    /// Limit of the whole process, in bytes. Unlike `max_memory`, it covers what states own on the heap.
    pub max_resident: Option<u64>,
    pub timeout: Option<Duration>,
    pub interrupt: Option<&'a AtomicBool>,
    pub checkpoint: Option<(PathBuf, Duration)>,
    pub resume: Option<PathBuf>,
    /// Hash of the [`model_id`](crate::Exploration::model_id), if there is one.
    pub model_id: Option<u128>,
    pub spill: Option<Spill>,
    pub cluster: Option<Cluster>,
    pub on_progress: Option<ProgressCallback<'a>>,
    /// True if progress is shown on standard error, unless there is a callback.
    pub has_terminal: bool,
    /// True while the terminal shows a line of progress.
    pub has_line: AtomicBool,
    pub is_safety_only: bool,
    /// Argument of [`take_ignored_deliveries`](crate::Exploration::take_ignored_deliveries), if it was called.
    pub takes_ignored: Option<bool>,
    /// Number of random walks and their seed, if they replace the search.
    pub walks: Option<(u64, u64)>,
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
    pub fn reached_limit(&self, start: Instant, states: u64) -> Option<Limit> {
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
            return;
        }
        if !self.has_terminal || progress.elapsed < QUIET_TIME {
            return;
        }

        let Progress { states, depth, .. } = progress;
        let rate = progress.rate();
        let mebibytes = memory::current().max(progress.bytes as u64) >> 20;
        let seconds = progress.elapsed.as_secs();

        // The line overwrites the previous one, and then erases what is left of it.
        let line = format!(
            "\r{states} states · {rate}/s · depth {depth} · {mebibytes} MiB · {seconds} s\x1b[K"
        );
        let is_written = std::io::stderr().write_all(line.as_bytes()).is_ok();
        self.has_line.store(is_written, Ordering::Relaxed);
    }

    /// Removes the progress from the terminal.
    pub fn hide_progress(&self) {
        if self.has_line.swap(false, Ordering::Relaxed) {
            let _ = std::io::stderr().write_all(b"\r\x1b[K");
        }
    }
}

/// Method to decide whether two states are equal. For actors, liveness properties imply `Exact`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mode {
    /// Compares the states themselves, so no state is mistaken for another.
    ///
    /// With symmetry, it compares at least 108 bits for each set of symmetric states. Losing a state is then possible,
    /// but extremely unlikely: see [`Report::missed_states_expected`](crate::Report::missed_states_expected).
    ///
    /// The states of a plain model are only known by their fingerprints, in either mode. A sample of them, of a few
    /// megabytes, is compared to notice an incomplete `Hash`, and the verdict names its size.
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
