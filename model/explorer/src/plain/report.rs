//! Starts the exploration of a plain model, and turns its paths into actions.

use std::marker::PhantomData;
use std::sync::OnceLock;

use foldhash::quality::FixedState;
use raftlab_viewer::stream::{Event, Stream};
use stateright::{Expectation, Property};

use super::{Frontier, Kept, PlainModel, PlainSpace, Representative, words};
use crate::api::error::Error;
use crate::api::explorer::{Explorable, Explorer};
use crate::api::growth;
use crate::api::notes::{Assumption, applicable};
use crate::api::report::{Claim, Discovery, Report};
use crate::api::system::show;
use crate::compile::property::PropertyList;
use crate::panics::catch;
use crate::search::Search;
use crate::search::path::Hop;
use crate::walk::{self, Walkable};

/// Maximum number of properties. Each takes one bit of a `u64`, and panics take the last.
const PROPERTIES_MAX: usize = 63;

/// Marker for the [`Explorer`] and the [`Report`] of a plain model.
pub struct Plain<M>(PhantomData<M>);

/// Configures an exploration of any [`stateright::Model`] on all cores. [`Explorer::run`] starts it. For an
/// `ActorModel`, [`explore`](crate::explore) is faster, checks liveness, and tells apart the states that
/// stateright's incomplete hash of actors merges.
///
/// As in stateright, states are identified by 64-bit hashes. Unlike there, two different states with the same hash end
/// the exploration with [`Error::StateHashLoses`]. [`Mode`](crate::Mode) says how many states are compared.
pub fn explore_model<M: PlainModel>(model: &M) -> Explorer<'_, Plain<M>> {
    Explorer::new(model)
}

impl<M: PlainModel> Explorer<'_, Plain<M>> {
    /// Counts states with the same representative as one, like stateright's `symmetry_fn`. The explorer does not test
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
    type Condition = fn(&M, &M::State) -> bool;
    type Symmetry = Representative<M>;

    fn claims(model: &M) -> Vec<(&'static str, Claim)> {
        model
            .properties()
            .iter()
            .map(|property| (property.name, Claim::of(&property.expectation)))
            .collect()
    }

    fn search(explorer: &Explorer<Self>) -> Result<Report<Self>, Error> {
        let (model, settings) = (explorer.system, &explorer.settings);
        let goal = |&(name, _, condition)| Property::eventually(name, condition);
        let mut properties = model.properties();
        properties.extend(explorer.goals.iter().map(goal));
        properties.retain(|property| {
            !settings.is_safety_only || property.expectation != Expectation::Eventually
        });
        let list = PropertyList::new(explorer.claims(), PROPERTIES_MAX)?;
        let needs_graph = list.claims.iter().find(|(_, claim)| claim.needs_graph());
        if let Some((name, _)) = needs_graph.filter(|_| has_actors::<M>()) {
            return Err(Error::NeedsActors(name));
        }

        let space = PlainSpace {
            model,
            initial: model.init_states(),
            properties,
            fairness: explorer.fairness.as_deref(),
            representative: explorer
                .symmetry
                .filter(|_| settings.symmetry && list.goals == 0),
            list,
            hasher: FixedState::with_seed(settings.seed()),
            frontier: Frontier::new(),
            kept: Kept::new(settings),
            error: OnceLock::new(),
        };
        if settings.walks.is_some() {
            return Ok(space.with_notes(walk::run(&space, &space.list, settings)));
        }
        let mut numbered = Search::new(settings, &space).run()?;
        let mut discoveries = Vec::new();
        for found in &numbered.discoveries {
            let mut is_confirmed = false;
            let (initial, path) = space.follow(&found.hops, |at, state| {
                let is_last = at + 1 == found.hops.len();
                is_confirmed = !is_last
                    || found.is_confirmed(&space.list, |only| space.findings(state, !only));
            })?;
            if !is_confirmed {
                return Err(Error::Unconfirmed("the property has another result".into()));
            }
            discoveries.push(Discovery {
                initial,
                ..found.with_path(&space.list, path)
            });
        }
        numbered.growing = growth::find(&numbered.deepest, |hops, each| {
            space
                .follow(hops, |at, state| each(at, "state", state))
                .map(drop)
        })?;
        Ok(space.with_notes(numbered.report(&space.list, discoveries)))
    }

    fn action_text(model: &M, action: &M::Action) -> String {
        model.format_action(action)
    }

    fn events(model: &M, discovery: &Discovery<Self>) -> Stream {
        let name = "state".to_string();
        let show = |state: &M::State| [(name.clone(), show::fields(state))].into();
        let mut state = model.init_states().swap_remove(discovery.initial);
        let mut stream = Stream {
            servers: vec![name.clone()],
            initial: show(&state),
            ..Stream::default()
        };
        for (at, action) in (1..).zip(&discovery.path) {
            // The last step can panic.
            state = catch(|| model.next_state(&state, action.clone()))
                .ok()
                .flatten()
                .unwrap_or(state);
            let label = model.format_action(action);
            let output = vec![format!("> {label}"), format!("  {state:?}")];
            let server = Some(name.clone());
            stream.events.push(Event {
                at,
                server,
                label,
                output,
                after: show(&state),
                ..Event::default()
            });
        }
        stream
    }
}

/// Returns whether a model is an `ActorModel`, or wraps one.
fn has_actors<M: PlainModel>() -> bool {
    std::any::type_name::<M::Action>().contains("::ActorModelAction<")
}

impl<M: PlainModel> PlainSpace<'_, M> {
    /// Returns the report with its assumptions, and its differences from stateright.
    fn with_notes(&self, mut report: Report<Plain<M>>) -> Report<Plain<M>> {
        // A checkpoint has no copies of states.
        let is_resumed = report.assumptions.contains(&Assumption::SameModel);
        report.assumptions.extend(applicable([
            (Assumption::EqualHashes, is_resumed || !self.kept.has_all()),
            (Assumption::Representatives, self.representative.is_some()),
            (Assumption::ActorsAsPlain, has_actors::<M>()),
        ]));

        let has_fairness = self.fairness.is_some();
        report.add_common_notes(if has_fairness {
            Assumption::DeclaredFairness
        } else {
            Assumption::NoStop
        });
        report
    }

    /// Returns the index of a path's initial state, and its actions. Calls `each` with each position and state on it.
    fn follow(
        &self,
        hops: &[Hop],
        mut each: impl FnMut(usize, &M::State),
    ) -> Result<(usize, Vec<M::Action>), Error> {
        let [Hop::Via(initial), hops @ ..] = hops else {
            unreachable!("the steps of plain models are stored")
        };
        let (mut state, mut path) = (self.initial[initial.0 as usize].clone(), Vec::new());
        each(0, &state);
        for hop in hops {
            let step = match hop {
                Hop::Via(via) => self.step(&state, *via),
                Hop::To(to, class) => self.actions(&state).into_iter().find_map(|action| {
                    let next = catch(|| self.next(&state, action.clone())).ok()??;
                    let is_it = words(self.fingerprint(&next)) == to[..]
                        && Some(self.class(&action)) == *class;
                    is_it.then_some((action, Some(next)))
                }),
            };
            let (action, next) = step.ok_or(Error::Changed)?;
            path.push(action);
            state = next.unwrap_or(state);
            each(path.len(), &state);
        }
        Ok((initial.0 as usize, path))
    }
}

impl<M: PlainModel> Walkable for PlainSpace<'_, M> {
    type State = M::State;
    type Action = M::Action;

    fn starts(&self) -> Vec<(usize, M::State)> {
        self.initial
            .iter()
            .cloned()
            .enumerate()
            .filter(|(_, state)| self.is_within(state))
            .collect()
    }

    fn choices(&self, state: &M::State) -> Vec<M::Action> {
        self.actions(state)
    }

    fn take(&self, state: &M::State, action: &M::Action) -> Option<M::State> {
        self.next(state, action.clone())
            .filter(|next| self.is_within(next))
    }

    fn judge(&self, _: &M::State, state: &M::State, skipped: u64) -> u64 {
        self.findings(state, skipped)
    }
}
