//! The builder that configures and starts an exploration.

use std::fmt::Debug;
use std::hash::Hash;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use raftlab_common::os::memory;
use raftlab_common::panics::catch;

use crate::api::audit::AuditSample;
use crate::api::error::Error;
use crate::api::report::{Progress, Report};
use crate::api::settings::{Mode, Settings, Spill};
use crate::api::system::System;
use crate::store::hash::{Domain, content_hash};

/// Memory limit where the free memory is unknown, in bytes.
const MEMORY_DEFAULT: u64 = 4 << 30;

/// The share of the machine for this process. The system is asked only once, because that takes as long as a small search.
static SHARE: LazyLock<Share> = LazyLock::new(|| {
    let free = memory::sensible_limit();
    Share {
        threads: std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
        tables: usize::try_from(free.unwrap_or(MEMORY_DEFAULT)).ok(),
        resident: free.map(|free| free + memory::current()),
    }
});

/// Default limits: the number of threads, and the bytes of the tables and of the whole process.
struct Share {
    threads: usize,
    tables: Option<usize>,
    resident: Option<u64>,
}

/// A model that can be explored: any [`System`] of actors.
pub trait Explorable: Sized {
    /// The value that is explored.
    type Model;
    /// The model's type of actions.
    type Action: Clone + Debug + PartialEq;

    /// Returns the names of the model's properties.
    fn property_names(model: &Self::Model) -> Vec<&'static str>;

    /// Searches the model. [`Exploration::run`] calls this, and guards against panics and endless loops.
    ///
    /// # Errors
    ///
    /// Returns an [`Error`] if the model cannot be explored correctly.
    fn search(exploration: &Exploration<Self>) -> Result<Report<Self>, Error>;
}

/// Configuration of an exploration. Without limits, the exploration ends when every reachable state was visited, after
/// the level in which it finds a violation, or when it has used three quarters of the free memory.
pub struct Exploration<'a, S: Explorable> {
    pub(crate) system: &'a S::Model,
    pub(crate) settings: Settings<'a>,
}

impl<'a, S: Explorable> Exploration<'a, S> {
    pub(crate) fn new(system: &'a S::Model) -> Self {
        let settings = Settings {
            threads: SHARE.threads,
            symmetry: true,
            max_memory: SHARE.tables,
            max_resident: SHARE.resident,
            ..Settings::default()
        };

        Exploration { system, settings }
    }

    /// Sets the number of threads. Counts and verdicts do not depend on it.
    #[must_use]
    pub fn threads(mut self, threads: usize) -> Self {
        self.settings.threads = threads.max(1);
        self
    }

    /// Continues after a violation, until every state was visited or a limit is reached. By default, the exploration
    /// ends after the level with the first violation.
    #[must_use]
    pub fn keep_going(mut self) -> Self {
        self.settings.keeps_going = true;
        self
    }

    /// Stops soon after this many states were found.
    #[must_use]
    pub fn max_states(mut self, max: u64) -> Self {
        self.settings.max_states = Some(max);
        self
    }

    /// Stops at this depth. States that are `max` steps from the initial state are checked, but their successors are
    /// not.
    #[must_use]
    pub fn max_depth(mut self, max: u32) -> Self {
        self.settings.max_depth = Some(max);
        self
    }

    /// Stops when the tables need more memory than this, in bytes. With [`Exploration::spill`], continues on disk instead.
    #[must_use]
    pub fn max_memory(mut self, bytes: usize) -> Self {
        self.settings.max_memory = Some(bytes);
        self.settings.max_resident = self.settings.max_resident.map(|max| max.max(bytes as u64));
        self
    }

    /// Stops after this time.
    ///
    /// If a property or a handler then does not return within 3 s and a tenth of this time, its name is printed, and **the
    /// process exits** with code 70: Rust cannot stop a thread.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.settings.timeout = Some(timeout);
        self
    }

    /// Stops when the flag becomes true.
    #[must_use]
    pub fn interrupt(mut self, flag: &'a AtomicBool) -> Self {
        self.settings.interrupt = Some(flag);
        self
    }

    /// Calls `report` with the current progress, about twenty times a second.
    #[must_use]
    pub fn on_progress(mut self, report: impl Fn(&Progress) + Sync + 'a) -> Self {
        self.settings.on_progress = Some(Box::new(report));
        self
    }

    /// Runs the exploration.
    ///
    /// # Errors
    ///
    /// Returns an [`Error`] if the system cannot be explored correctly.
    pub fn run(&self) -> Result<Report<S>, Error> {
        let settings = &self.settings;
        // Worker threads catch panics of the model's code. This catches the rest: panics before the first step, and
        // while the report is built.
        let result = catch(|| {
            settings.check()?;

            let names = S::property_names(self.system);
            settings
                .watchdog
                .guard(settings.timeout, &names, || S::search(self))
        });
        result.map_err(Error::Panicked)?
    }
}

/// The options that only a system of actors has.
impl<S: System> Exploration<'_, S> {
    /// Sets how states are compared.
    #[must_use]
    pub fn mode(mut self, mode: Mode) -> Self {
        self.settings.mode = mode;
        self
    }

    /// Enables or disables symmetry reduction with [`System::symmetries`]. It is enabled by default.
    #[must_use]
    pub fn symmetry(mut self, symmetry: bool) -> Self {
        self.settings.symmetry = symmetry;
        self
    }

    /// Tests determinism and symmetry on this `sample` of steps. By default, each exploration has a sample of its own.
    #[must_use]
    pub fn audits(mut self, sample: Arc<AuditSample>) -> Self {
        self.settings.audits = sample;
        self
    }

    /// Writes a checkpoint into `directory` at this interval, and once more when a limit ends the exploration.
    #[must_use]
    pub fn checkpoint(mut self, directory: impl Into<PathBuf>, every: Duration) -> Self {
        self.settings.checkpoint = Some((directory.into(), every));
        self
    }

    /// Continues from the checkpoint in `directory`.
    ///
    /// The checkpoint must have been written by the same program, with the same [`model_id`](Exploration::model_id).
    #[must_use]
    pub fn resume(mut self, directory: impl Into<PathBuf>) -> Self {
        self.settings.resume = Some(directory.into());
        self
    }

    /// Identifies the model in checkpoints, so that a search cannot [resume](Exploration::resume) that of another model.
    ///
    /// `id` must cover every value that the model gets at run time, such as its bounds. The engine adds the hash of the
    /// running program, which covers the code. It refuses a checkpoint in which either differs.
    #[must_use]
    pub fn model_id(mut self, id: impl Hash) -> Self {
        self.settings.model_id = content_hash(Domain::Summary, &id);
        self
    }

    /// Moves fingerprints to disk when the memory limit is reached, instead of stopping.
    ///
    /// This implies [`Mode::Fingerprints`]. Once something is on disk, new states are counted only at the end of a
    /// level, so an exploration may exceed [`Exploration::max_states`] by one level.
    #[must_use]
    pub fn spill(mut self, spill: Spill) -> Self {
        self.settings.spill = Some(spill);
        self.by_fingerprints()
    }

    pub(crate) fn by_fingerprints(mut self) -> Self {
        if self.settings.mode == Mode::Exact {
            self.settings.mode = Mode::Fingerprints { seed: 0 };
        }
        self
    }
}

impl Settings<'_> {
    /// Returns an error if the settings contradict each other.
    fn check(&self) -> Result<(), Error> {
        let is_exact = self.mode == Mode::Exact;
        if self.cluster.is_some() && is_exact {
            return Err(Error::Cluster("requires `Mode::Fingerprints`".into()));
        }

        let Some(spill) = &self.spill else {
            return Ok(());
        };
        let refused = |why: &str| {
            Err(Error::Spill(
                spill.directory.display().to_string(),
                why.into(),
            ))
        };
        if is_exact {
            return refused("requires `Mode::Fingerprints`");
        }
        if self.cluster.is_some() || self.checkpoint.is_some() || self.resume.is_some() {
            return refused("cannot be combined with checkpoints or with other processes");
        }
        Ok(())
    }
}
