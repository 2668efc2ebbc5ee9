//! The builder that configures and starts an exploration.

use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use crate::api::error::{ACTORS_MAX, Error};
use crate::api::reductions::Reductions;
use crate::api::report::{Limit, Progress, Report};
#[cfg(feature = "distributed")]
use crate::api::settings::Cluster;
use crate::api::settings::{Mode, Settings, Spill};
use crate::api::symmetric::Rewrites;
use crate::api::symmetry::Permutation;
use crate::api::system::{Action, Erased, Property, System};
use crate::compile::machine::Machine;
use crate::compile::property::Properties;
use crate::compile::typed::TypedModel;
use crate::panics::catch;
use crate::platform::Instant;
use crate::search::Search;
use crate::search::result::Numbered;

/// Maximum number of states that are visited to find a violation again without reductions.
const FIND_AGAIN_STATES_MAX: u64 = 10_000_000;

/// Configuration of an exploration. Without limits, the exploration ends when every reachable state was visited, or
/// after the first level with a violation.
pub struct Explorer<'a, S: System> {
    pub(crate) system: &'a S,
    pub(crate) rewrites: Option<Rewrites<S::Actor, S::History>>,
    settings: Settings<'a>,
}

/// Configures an exploration of `system` on all cores. [`Explorer::run`] starts it.
pub fn explore<S: System>(system: &S) -> Explorer<'_, S> {
    let threads = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    Explorer { system, rewrites: None, settings: Settings { threads, symmetry: true, ..Settings::default() } }
}

impl<'a, S: System> Explorer<'a, S> {
    /// Sets the number of threads. Counts and verdicts do not depend on it.
    #[must_use]
    pub fn threads(mut self, threads: usize) -> Self {
        self.settings.threads = threads.max(1);
        self
    }

    /// Sets how states are compared.
    #[must_use]
    pub fn mode(mut self, mode: Mode) -> Self {
        self.settings.mode = mode;
        self
    }

    /// Enables or disables symmetry reduction with [`System::symmetries`] or [`Explorer::interchangeable`].
    /// Enabled by default.
    #[must_use]
    pub fn symmetry(mut self, symmetry: bool) -> Self {
        self.settings.symmetry = symmetry;
        self
    }

    /// Uses those of the `reductions` that are possible for the system.
    #[must_use]
    pub fn reductions(mut self, reductions: Reductions) -> Self {
        self.settings.reductions = reductions;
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

    /// Stops when the tables need more memory than this, in bytes. With [`Explorer::spill`], continues on disk instead.
    #[must_use]
    pub fn max_memory(mut self, bytes: usize) -> Self {
        self.settings.max_memory = Some(bytes);
        self
    }

    /// Stops after this time.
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

    /// Writes a checkpoint into `directory` at this interval, and once more when a limit ends the exploration.
    #[must_use]
    pub fn checkpoint(mut self, directory: impl Into<PathBuf>, every: Duration) -> Self {
        self.settings.checkpoint = Some((directory.into(), every));
        self
    }

    /// Continues from the checkpoint in `directory`. The model must be the one that the checkpoint was made of.
    #[must_use]
    pub fn resume(mut self, directory: impl Into<PathBuf>) -> Self {
        self.settings.resume = Some(directory.into());
        self
    }

    /// Moves fingerprints to disk when the memory limit is reached, instead of stopping.
    ///
    /// This implies [`Mode::Fingerprints`]. Once something is on disk, new states are counted only at the end of a
    /// level, so an exploration may exceed [`Explorer::max_states`] by one level.
    #[must_use]
    pub fn spill(mut self, spill: Spill) -> Self {
        self.settings.spill = Some(spill);
        self.by_fingerprints()
    }

    fn by_fingerprints(mut self) -> Self {
        if self.settings.mode == Mode::Exact {
            self.settings.mode = Mode::Fingerprints { seed: 0 };
        }
        self
    }

    /// Explores together with other processes. Each of them must run the same model with the same limits.
    ///
    /// This implies [`Mode::Fingerprints`], because the numbers that stand for states differ between processes. Every
    /// process reports the combined results, but only its own memory. Each writes its own checkpoints.
    #[must_use]
    #[cfg(feature = "distributed")]
    pub fn distributed(mut self, cluster: Cluster) -> Self {
        self.settings.cluster = Some(cluster);
        self.by_fingerprints()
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
        // Worker threads catch panics of the actors' code. This catches the rest: panics before the first step, and
        // while the report is built.
        catch(|| self.run_unguarded()).map_err(Error::Panicked)?
    }

    fn run_unguarded(&self) -> Result<Report<S>, Error> {
        let (system, settings) = (self.system, &self.settings);
        let properties = system.properties().into_iter().chain(system.preconditions());
        let properties = Properties::new(properties.map(Property::erased).collect())?;
        settings.check()?;
        system.audit()?;
        let actors = system.model().actors.len();
        if actors > ACTORS_MAX {
            return Err(Error::TooManyActors(actors));
        }
        let group = match &self.rewrites {
            _ if !settings.symmetry => vec![Permutation::identity(actors)],
            Some(rewrites) => rewrites.group.clone(),
            None => system.symmetries(),
        };
        Permutation::check_group(&group, actors).map_err(Error::NotSymmetric)?;
        let seed = if let Mode::Fingerprints { seed } = settings.mode { seed } else { 0 };
        let mut reductions = settings.reductions.possible_for(system, properties.facts().reads_states);
        // Each process knows other actor states, so they could disagree about the premises.
        reductions.term_order &= settings.cluster.is_none();
        let model = TypedModel::<Erased<S>>::new(
            system,
            self.rewrites.as_ref(),
            properties,
            (group, reductions),
            seed,
        );
        let mut numbered = search(settings, model.machine())?;
        if matches!(numbered.limit, None | Some(Limit::Violation)) && model.corrects_dead() {
            if settings.resume.is_some() || settings.cluster.is_some() {
                return Err(Error::NotDead("search again in one process, and without `resume`".into()));
            }
            drop(model);
            return self.run_unguarded();
        }
        if numbered.limit.is_none() {
            let began = Instant::now();
            numbered.premise_pairs = model.audit_other_terms(numbered.progress.states, settings.threads);
            model.tables.error().map_or(Ok(()), Err)?;
            numbered.progress.elapsed += began.elapsed();
        }
        let mut report = numbered.report(&model, &|property, guide| self.find_again(property, guide))?;
        report.find_unchecked(system);
        Ok(report)
    }

    /// Searches without reductions for the violation of a property, or for a panic, near the path on which a reduced
    /// search has found it. `guide` has the actions of that path. Returns those of the new one.
    fn find_again(&self, property: &str, guide: Vec<Action<S>>) -> Result<Vec<Action<S>>, Error> {
        let (system, Settings { threads, max_memory, .. }) = (self.system, &self.settings);
        // An interrupt must not lose a violation that is found already.
        let (threads, max_memory) = (*threads, *max_memory);
        let max_states = Some(FIND_AGAIN_STATES_MAX);
        let settings = Settings { threads, max_states, max_memory, ..Settings::default() };
        let wanted = system.properties().into_iter().filter(|other| other.name == property);
        let properties = Properties::new(wanted.map(Property::erased).collect())?;
        let unreduced = (vec![Permutation::identity(system.model().actors.len())], Reductions::default());
        let mut model = TypedModel::<Erased<S>>::new(system, None, properties, unreduced, 0);
        model.guide = Some(guide);
        // If there is a property, it has the first index. Otherwise a panic has.
        let found =
            search(&settings, model.machine())?.discoveries.into_iter().find(|found| found.property == 0);
        let missed =
            || Error::Unconfirmed(format!("`{property}` was not violated again without the reductions"));
        model.actions(&found.ok_or_else(missed)?.path, 0)
    }
}

impl Settings<'_> {
    /// Returns an error if the settings contradict each other.
    fn check(&self) -> Result<(), Error> {
        let is_exact = self.mode == Mode::Exact;
        if self.cluster.is_some() && is_exact {
            return Err(Error::Cluster("requires `Mode::Fingerprints`".into()));
        }
        let Some(spill) = &self.spill else { return Ok(()) };
        let refused = |why: &str| Err(Error::Spill(spill.directory.display().to_string(), why.into()));
        if is_exact {
            return refused("requires `Mode::Fingerprints`");
        }
        if self.cluster.is_some() || self.checkpoint.is_some() || self.resume.is_some() {
            return refused("cannot be combined with checkpoints or with other processes");
        }
        Ok(())
    }
}

fn search(settings: &Settings, machine: Machine) -> Result<Numbered, Error> {
    // The width of a state is a compile-time constant, so that copying and comparing one takes a few instructions.
    match machine.actors {
        0..=3 => run::<4>(settings, machine),
        4 | 5 => run::<6>(settings, machine),
        6 | 7 => run::<8>(settings, machine),
        _ => run::<16>(settings, machine),
    }
}

fn run<const W: usize>(settings: &Settings, machine: Machine) -> Result<Numbered, Error> {
    let search = Search::<W>::new(settings, machine);
    #[cfg(feature = "distributed")]
    if let Some(cluster) = &settings.cluster {
        return search.run_in(cluster);
    }
    search.run()
}

const _: () = assert!(ACTORS_MAX == 15);
