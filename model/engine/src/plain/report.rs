//! Starts the exploration of a plain model, and turns its paths into actions.

use std::marker::PhantomData;
use std::sync::OnceLock;

use foldhash::quality::FixedState;

use super::{Frontier, Kept, PlainModel, PlainSpace, Representative};
use crate::api::error::Error;
use crate::api::exploration::{Explorable, Exploration};
use crate::api::report::{Discovery, Report};
use crate::search::Search;
use crate::search::facts::PropertyList;
use crate::search::growth;
use crate::search::path::Hop;
use crate::search::result::NumberedDiscovery;

/// Maximum number of properties. Each takes one bit of a `u64`, and panics take the last.
const PROPERTIES_MAX: usize = 63;

/// Marker for the [`Exploration`] and the [`Report`] of a plain model.
pub struct Plain<M>(PhantomData<M>);

/// Configures an exploration of any [`stateright::Model`] on all cores. [`Exploration::run`] starts it. A system of actors
/// needs [`explore`](crate::explore) instead.
///
/// As in stateright, states are identified by 64-bit hashes. Unlike there, a sample of the states is also compared, and
/// two different ones with the same hash end the exploration with [`Error::StateHashLoses`].
pub fn explore_model<M: PlainModel>(model: &M) -> Exploration<'_, Plain<M>> {
    Exploration::new(model)
}

impl<M: PlainModel> Exploration<'_, Plain<M>> {
    /// Counts states with the same representative as one, like stateright's `symmetry_fn`. The engine does not test
    /// that they behave alike. If symmetric states can have different representatives, counts depend on the threads.
    #[must_use]
    pub fn representative(mut self, of: Representative<M>) -> Self {
        self.symmetry = Some(of);
        self
    }
}

impl<M: PlainModel> Explorable for Plain<M> {
    type Model = M;
    type Action = M::Action;
    type Symmetry = Representative<M>;

    fn property_names(model: &M) -> Vec<&'static str> {
        let properties = model.properties();
        properties.iter().map(|property| property.name).collect()
    }

    fn search(exploration: &Exploration<Self>) -> Result<Report<Self>, Error> {
        let settings = &exploration.settings;
        let space = PlainSpace::new(exploration)?;

        let mut numbered = Search::new(settings, &space).run()?;
        let mut discoveries = Vec::new();
        for found in &numbered.discoveries {
            discoveries.push(space.confirm(found)?);
        }

        numbered.growing = growth::find(&numbered.deepest, |hops, visit| {
            space.follow(hops, |position, state| visit(position, "state", state))?;
            Ok(())
        })?;
        Ok(numbered.report(discoveries))
    }
}

impl<'a, M: PlainModel> PlainSpace<'a, M> {
    /// Prepares the engine's model for a search, or returns an error if its properties cannot be checked.
    fn new(exploration: &'a Exploration<Plain<M>>) -> Result<Self, Error> {
        let model = exploration.system;
        let settings = &exploration.settings;

        let properties = model.properties();
        let expectations = properties
            .iter()
            .map(|property| (property.name, &property.expectation));
        let list = PropertyList::new(expectations, PROPERTIES_MAX)?;

        Ok(PlainSpace {
            model,
            initial: model.init_states(),
            properties,
            representative: exploration.symmetry,
            list,
            hasher: FixedState::with_seed(settings.seed()),
            frontier: Frontier::new(),
            kept: Kept::new(settings),
            error: OnceLock::new(),
        })
    }

    /// Replays the path to a discovery, and evaluates its property again in the last state.
    fn confirm(&self, found: &NumberedDiscovery) -> Result<Discovery<Plain<M>>, Error> {
        let (path, last) = self.follow(&found.hops, |_, _| {})?;
        found.confirm(|skipped| self.findings(&last, skipped))?;
        Ok(found.with_path(&self.list, path))
    }

    /// Returns the actions of a path, and its last state. Calls `each` with each position and state on it.
    fn follow(
        &self,
        hops: &[Hop],
        mut each: impl FnMut(usize, &M::State),
    ) -> Result<(Vec<M::Action>, M::State), Error> {
        let id = |hop: &Hop| match hop {
            Hop::Via(via) => *via,
            Hop::To(_) => unreachable!("the steps of plain models are stored"),
        };

        // The id of the first hop is the index of an initial state.
        let mut state = self.initial[id(&hops[0]).0 as usize].clone();
        let mut path = Vec::new();
        each(0, &state);

        for hop in &hops[1..] {
            let (action, next) = self.step(&state, id(hop)).ok_or(Error::Changed)?;
            path.push(action);
            state = next.unwrap_or(state);
            each(path.len(), &state);
        }
        Ok((path, state))
    }
}
