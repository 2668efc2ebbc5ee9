//! Explores a [`System`] of actors: compiles it, lets the search expand its tables, and turns the paths into actions.
//!
//! | modules | purpose |
//! |---|---|
//! | `expand`, `cache`, `evaluator` | the hot path: expanding states, and evaluating properties on the new ones |
//! | `path` | from stored paths to actions |
//! | `checkpoint` | the model's part of a checkpoint |
//! | `witness`, `steps` | what the processes of a distributed search tell each other at its end |

mod cache;
mod checkpoint;
mod evaluator;
mod expand;
mod path;
#[cfg(feature = "distributed")]
mod steps;
#[cfg(feature = "distributed")]
mod witness;

use std::sync::Arc;

use crate::api::error::{ACTORS_MAX, Error};
use crate::api::exploration::{Explorable, Exploration};
use crate::api::reductions::Reductions;
use crate::api::report::{Limit, Report};
#[cfg(feature = "distributed")]
use crate::api::settings::Cluster;
use crate::api::settings::Settings;
use crate::api::symmetry::{Group, Permutation};
use crate::api::system::{Action, Erased, Property, System};
use crate::compile::machine::Machine;
use crate::compile::property::Properties;
use crate::compile::typed::{DroppedTest, TypedModel};
use crate::platform::Instant;
use crate::search::result::Numbered;
use crate::search::{Search, growth};

/// Maximum number of states that are visited to find a violation again without reductions.
const FIND_AGAIN_STATES_MAX: u64 = 10_000_000;

/// Configures an exploration of a [`System`] of actors, on all cores.
/// [`Exploration::run`] starts it.
pub fn explore<S: System>(system: &S) -> Exploration<'_, S> {
    Exploration::new(system)
}

impl<S: System> Explorable for S {
    type Model = S;
    type Action = Action<S>;

    fn property_names(system: &S) -> Vec<&'static str> {
        let properties = system.properties();
        properties.iter().map(|property| property.name).collect()
    }

    fn search(exploration: &Exploration<S>) -> Result<Report<S>, Error> {
        exploration.exhaust(&exploration.compile()?)
    }
}

impl<S: System> Exploration<'_, S> {
    /// Uses those of the `reductions` that are possible for the system.
    #[must_use]
    pub fn reductions(mut self, reductions: Reductions) -> Self {
        self.settings.reductions = reductions;
        self
    }

    /// Explores together with other processes. Each of them must run the same model with the same limits.
    ///
    /// This implies [`Mode::Fingerprints`](crate::Mode::Fingerprints), because the numbers that stand for states differ
    /// between processes. Every process reports the combined results, but only its own memory. Each writes its own
    /// checkpoints.
    #[must_use]
    #[cfg(feature = "distributed")]
    pub fn distributed(mut self, cluster: Cluster) -> Self {
        self.settings.cluster = Some(cluster);
        self.by_fingerprints()
    }

    /// Returns the model with empty tables.
    fn compile(&self) -> Result<TypedModel<'_, Erased<'_, S>>, Error> {
        let system = self.system;
        let settings = &self.settings;
        let properties = system.properties().into_iter().map(Property::erased);
        let properties = Properties::new(properties.collect())?;
        let actors = system.model().actors.len();
        if actors > ACTORS_MAX {
            return Err(Error::TooManyActors(actors));
        }

        let group = if settings.symmetry {
            system.symmetries()
        } else {
            vec![Permutation::identity(actors)]
        };
        let group = Group::new(group, actors).map_err(Error::NotSymmetric)?;

        let reads_states = properties.facts.reads_states();
        let mut reductions = settings.reductions.possible_for(system, reads_states);
        reductions.term_order &= !properties.facts.reads_transitions;

        Ok(TypedModel::<Erased<S>>::new(
            system, properties, group, reductions, settings,
        ))
    }

    /// Searches the model, tests what the search has assumed, and returns the report. Each discovery (a path that
    /// violates or reaches a property) is confirmed with stateright's own model, except that a reduced search confirms
    /// only its violations.
    fn exhaust(&self, model: &TypedModel<Erased<S>>) -> Result<Report<S>, Error> {
        let machine = model.machine();
        let reductions = model.tables.reductions;
        let threads = self.settings.threads;
        let mut result = search(&self.settings, machine)?;

        // The search has left out steps on two assumptions, which are tested now:
        // - A message that was dropped from an inbox, as dead or outdated, would never have changed its receiver.
        // - The premises of term order hold. They are tested only after a complete search.
        // After a timeout, an interrupt or a lack of memory (`must_end`), neither assumption is tested.
        //
        // The processes of a distributed search have told each other their actors' steps by now, so all of them make
        // the same tests, with the same result.
        let tests_began = Instant::now();
        let dropped_test = if result.must_end() {
            DroppedTest::new()
        } else {
            model.test_dropped(threads)
        };
        let premise_pairs = match result.limit {
            None => model.audit_other_terms(result.progress.states, threads, dropped_test.replies),
            Some(_) => (0, 0),
        };
        result.progress.elapsed += tests_began.elapsed();

        // A wrong reduction is an error, unless the search has found a violation. That violation is still real, but
        // there may be a shorter path to it.
        let wrong_reduction = model.tables.error().or(dropped_test.error);
        let assumptions_hold = wrong_reduction.is_none();
        if let Some(error) = wrong_reduction
            && result.limit != Some(Limit::Violation)
        {
            return Err(error);
        }

        // A path of a reduced search lacks steps, so stateright cannot replay it. A violation on such a path is
        // confirmed by finding it again without the reductions.
        let mut discoveries = Vec::new();
        for found in &result.discoveries {
            let path = machine.follow(&found.hops)?;
            let mut discovery = found.with_path::<S>(&machine.properties, model.actions(&path));
            discovery.is_shortest &= !reductions.any() && assumptions_hold;
            if !reductions.any() {
                model.confirm(found, &discovery.path)?;
            } else if discovery.is_violation {
                discovery.path = self.find_again(discovery.property, model.guide_along(&path))?;
            }
            discoveries.push(discovery);
        }

        // Look for fields that keep growing on the paths to the deepest states. Such fields can explain why a search
        // does not end.
        result.growing = growth::find(&result.deepest, |hops, visit| {
            for (position, state) in machine.follow(hops)?.states.iter().enumerate() {
                model.visit_parts(state, &mut |name, part| visit(position, name, part));
            }
            Ok(())
        })?;

        Ok(Report {
            reductions,
            premise_pairs,
            dropped_pairs: dropped_test.pairs,
            ..result.report(discoveries)
        })
    }

    /// Finds a violation of a reduced search again without reductions, and returns the actions of the new path.
    /// `property` is the name of the violated property, or [`PANIC`](crate::PANIC). `guide` has the actions of the
    /// reduced search's path, and keeps the new search near that path.
    fn find_again(&self, property: &str, guide: Vec<Action<S>>) -> Result<Vec<Action<S>>, Error> {
        // Of the user's settings, only the threads, the memory limit and the audits apply. In particular, this search ignores the
        // timeout and the interrupt flag, because stopping it would lose a violation that has already been found.
        let settings = Settings {
            threads: self.settings.threads,
            max_states: Some(FIND_AGAIN_STATES_MAX),
            max_memory: self.settings.max_memory,
            audits: Arc::clone(&self.settings.audits),
            ..Settings::default()
        };

        let system = self.system;
        let wanted = system
            .properties()
            .into_iter()
            .filter(|other| other.name == property);
        let properties = Properties::new(wanted.map(Property::erased).collect())?;
        let actors = system.model().actors.len();
        let no_symmetry =
            Group::new(vec![Permutation::identity(actors)], actors).map_err(Error::NotSymmetric)?;
        let mut model = TypedModel::<Erased<S>>::new(
            system,
            properties,
            no_symmetry,
            Reductions::NONE,
            &settings,
        );
        model.guide = Some(guide);

        // The wanted discovery always has the index 0. The new model has only the violated property. When we look for a
        // panic, the model has no property, and a panic has the index after the last property.
        let discoveries = search(&settings, model.machine())?.discoveries;
        let Some(found) = discoveries.into_iter().find(|found| found.property == 0) else {
            return Err(Error::Unconfirmed(format!(
                "`{property}` was not violated again without the reductions"
            )));
        };

        let actions = model.actions(&model.machine().follow(&found.hops)?);
        model.confirm(&found, &actions)?;
        Ok(actions)
    }
}

fn search(settings: &Settings, machine: Machine) -> Result<Numbered, Error> {
    // The width of a state is a compile-time constant, so that copying and comparing one takes a few instructions.
    // Each width costs a tenth of the time that this crate takes to build.
    match machine.actors {
        0..=3 => run::<4>(settings, machine),
        4 | 5 => run::<6>(settings, machine),
        _ => run::<16>(settings, machine),
    }
}

fn run<const W: usize>(settings: &Settings, machine: Machine) -> Result<Numbered, Error> {
    #[cfg(feature = "distributed")]
    if let Some(cluster) = &settings.cluster {
        return crate::search::distributed::run::<W, _>(settings, &machine, cluster);
    }
    Search::<W, _>::new(settings, &machine).run()
}

// The widest state has a word for each actor, and one for the global part.
const _: () = assert!(ACTORS_MAX == 15);
