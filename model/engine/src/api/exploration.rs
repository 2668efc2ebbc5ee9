//! The builder that configures and starts an exploration.

use std::fmt::Debug;
use std::hash::Hash;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use raftlab_common::os::memory;
use raftlab_viewer::stream::Stream;

use crate::api::error::Error;
use crate::api::fairness::{Classes, Fairness, UNFAIR};
use crate::api::report::{Claim, Discovery, Progress, Report};
use crate::api::settings::{Mode, Settings, Spill};
use crate::panics::catch;
use crate::store::hash::{Domain, content_hash};

/// Memory limit where the free memory is unknown, in bytes.
const MEMORY_DEFAULT: u64 = 4 << 30;

/// A kind of model: a [`System`](crate::System) of actors, or a [`Plain`](crate::Plain) one.
pub trait Explorable: Sized {
    /// The value that is explored.
    type Model;
    /// The model's type of actions.
    type Action: Clone + Debug + PartialEq;
    /// A condition as stateright takes it: `|model, state| ...`.
    type Condition: Copy;
    #[doc(hidden)]
    type Symmetry;

    /// Returns the names and kinds of the model's own properties.
    #[doc(hidden)]
    fn claims(model: &Self::Model) -> Vec<(&'static str, Claim)>;

    #[doc(hidden)]
    fn search(exploration: &Exploration<Self>) -> Result<Report<Self>, Error>;

    #[doc(hidden)]
    fn action_text(model: &Self::Model, action: &Self::Action) -> String;

    /// Returns a stream with only the states and events of a path.
    #[doc(hidden)]
    fn events(model: &Self::Model, discovery: &Discovery<Self>) -> Stream;

    /// Returns the source code of a regression test.
    #[doc(hidden)]
    fn test_source(_model: &Self::Model, _violation: &Discovery<Self>) -> Option<String> {
        None
    }
}

/// Configuration of an exploration. Without limits, the exploration ends when every reachable state was visited, after
/// the level in which it finds a violation, or when it has used three quarters of the free memory.
pub struct Exploration<'a, S: Explorable> {
    pub(crate) system: &'a S::Model,
    pub(crate) symmetry: Option<S::Symmetry>,
    /// Properties in addition to the model's own.
    pub(crate) goals: Vec<(&'static str, Claim, S::Condition)>,
    pub(crate) fairness: Option<Box<Fairness<'a, S::Action>>>,
    pub(crate) settings: Settings<'a>,
}

impl<'a, S: Explorable> Exploration<'a, S> {
    pub(crate) fn new(system: &'a S::Model) -> Self {
        let free = memory::sensible_limit();
        let settings = Settings {
            threads: std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
            symmetry: true,
            max_memory: usize::try_from(free.unwrap_or(MEMORY_DEFAULT)).ok(),
            max_resident: free.map(|free| free + memory::current()),
            has_terminal: std::io::stderr().is_terminal(),
            ..Settings::default()
        };

        Exploration {
            system,
            symmetry: None,
            goals: Vec::new(),
            fairness: None,
            settings,
        }
    }

    /// Declares weak fairness, as `WF` does in TLA+. `class` returns the class of an action, such as the process that
    /// takes it, or `None` if it need never happen. `eventually` then ignores the executions in which a class stays
    /// possible forever, and is never taken.
    ///
    /// As in TLA+, a step that leaves the state as it is does not count, neither as possible nor as taken.
    ///
    /// - In a plain model, all actions are one class by default: the system does not stop while it can move.
    ///   `.fairness(|action| Some(action.clone()))` makes each action fair.
    /// - For actors, each message, timer, pending random choice and restart is a class by default. Losses and crashes
    ///   have none.
    /// - Whatever its class, a duplicate need never arrive: only a message that was sent since it last arrived.
    #[must_use]
    pub fn fairness<C>(mut self, class: impl Fn(&S::Action) -> Option<C> + Sync + 'a) -> Self
    where
        C: Hash + PartialEq + Send + Sync + 'a,
    {
        let classes = Classes::new();
        let number =
            move |action: &S::Action| class(action).map_or(UNFAIR, |class| classes.number(class));
        self.fairness = Some(Box::new(number));
        self
    }

    /// Adds the property "no deadlock": `is_finished` holds in every state in which no [fair](Exploration::fairness) action
    /// is possible. For a system that must never stop, pass `|_, _| false`.
    ///
    /// Actors are also stuck if their fair actions change only bookkeeping, such as the history or the network's last
    /// message, and will never change an actor or the messages in flight.
    #[must_use]
    pub fn no_deadlock(mut self, is_finished: S::Condition) -> Self {
        self.goals
            .push(("no deadlock", Claim::NoDeadlock, is_finished));
        self
    }

    /// Adds the property that from every state, the condition can still be reached (`AG EF` in CTL). Unlike
    /// `eventually`, it is not violated by endless bad luck, such as the loss of every message. A duplicate need never
    /// arrive, so a path that depends on one does not count.
    #[must_use]
    pub fn always_reachable(mut self, name: &'static str, condition: S::Condition) -> Self {
        self.goals.push((name, Claim::AlwaysReachable, condition));
        self
    }

    /// Checks only the `always` and `sometimes` properties. The others need the state graph, which takes 8 bytes for
    /// each step, and rules out symmetry, reductions, the disk, other processes and random walks.
    #[must_use]
    pub fn safety_only(mut self) -> Self {
        self.settings.is_safety_only = true;
        self
    }

    /// Takes `count` random walks on one thread instead of searching, and shrinks what they find. Each has at most
    /// [`Exploration::max_depth`] steps, 200 by default. The same seed gives the same walks. Those through a
    /// Raft are guided, and choose their own length.
    ///
    /// Walks need next to no memory, and prove nothing. They count a state each time that they visit it.
    #[must_use]
    pub fn random_walks(mut self, count: u64, seed: u64) -> Self {
        self.settings.walks = Some((count, seed));
        self
    }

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

    /// Enables or disables symmetry reduction with [`System::symmetries`](crate::System::symmetries),
    /// [`Exploration::interchangeable`] or [`Exploration::representative`]. Enabled by default, except for liveness.
    #[must_use]
    pub fn symmetry(mut self, symmetry: bool) -> Self {
        self.settings.symmetry = symmetry;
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

    /// Writes a checkpoint into `directory` at this interval, and once more when a limit ends the exploration.
    #[must_use]
    pub fn checkpoint(mut self, directory: impl Into<PathBuf>, every: Duration) -> Self {
        self.settings.checkpoint = Some((directory.into(), every));
        self
    }

    /// Continues from the checkpoint in `directory`.
    ///
    /// The engine cannot see whether a boundary, a property or other code of the model has changed since then. So a
    /// resumed search can find violations, but proves nothing: if it visits all remaining states, it is repeated from the
    /// start. To avoid that, give both searches a [`model_id`](Exploration::model_id).
    #[must_use]
    pub fn resume(mut self, directory: impl Into<PathBuf>) -> Self {
        self.settings.resume = Some(directory.into());
        self
    }

    /// Identifies the model in checkpoints, so that a [resumed](Exploration::resume) search need not be repeated.
    ///
    /// `id` must cover every value that the model gets at run time, such as its bounds. The engine adds the hash of the
    /// running program, which covers the code. It refuses a checkpoint in which either differs. A search with liveness
    /// properties is repeated in any case.
    #[must_use]
    pub fn model_id(mut self, id: impl Hash) -> Self {
        self.settings.model_id = Some(content_hash(Domain::Summary, &id));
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

    /// Calls `report` with the current progress, about twenty times a second. By default, a terminal shows it.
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
            let claims = self.claims();
            settings.check(&claims)?;

            let names: Vec<&str> = claims.iter().map(|(name, _)| *name).collect();
            settings
                .watchdog
                .guard(settings.timeout, &names, || S::search(self))
        });

        settings.hide_progress();
        result.map_err(Error::Panicked)?
    }

    /// Returns the names and kinds of the properties to check.
    pub(crate) fn claims(&self) -> Vec<(&'static str, Claim)> {
        let mut claims = S::claims(self.system);
        claims.extend(self.goals.iter().map(|&(name, claim, _)| (name, claim)));
        if self.settings.is_safety_only {
            claims.retain(|(_, claim)| !claim.needs_graph());
        }
        claims
    }
}

impl Settings<'_> {
    /// Returns an error if the settings contradict each other, or a property.
    fn check(&self, claims: &[(&'static str, Claim)]) -> Result<(), Error> {
        if let Some((name, _)) = claims.iter().find(|(_, claim)| claim.needs_graph())
            && (self.spill.is_some() || self.cluster.is_some() || self.walks.is_some())
        {
            return Err(Error::NeedsGraph(name));
        }

        let is_exact = self.mode == Mode::Exact;
        if self.cluster.is_some() && is_exact {
            return Err(Error::Cluster("requires `Mode::Fingerprints`".into()));
        }
        if self.cluster.is_some() && self.resume.is_some() && self.model_id.is_none() {
            return Err(Error::Cluster(
                "set a `model_id`, both to write checkpoints and to resume".into(),
            ));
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
