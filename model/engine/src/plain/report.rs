//! Starts the exploration of a plain model, and turns its paths into actions.

use std::marker::PhantomData;
use std::sync::OnceLock;

use foldhash::quality::FixedState;
use raftlab_viewer::stream::{Event, Stream};
use stateright::{Expectation, Property};

use super::{Frontier, Kept, PlainModel, PlainSpace, Representative, words};
use crate::api::error::Error;
use crate::api::exploration::{Explorable, Exploration};
use crate::api::notes::{Assumption, applicable};
use crate::api::report::{Claim, Discovery, Report};
use crate::api::system::show;
use crate::panics::catch;
use crate::search::Search;
use crate::search::facts::{PropertyList, PropertySet};
use crate::search::growth;
use crate::search::path::Hop;
use crate::search::result::NumberedDiscovery;
use crate::walk::{self, Walkable};

/// Maximum number of properties. Each takes one bit of a `u64`, and panics take the last.
const PROPERTIES_MAX: usize = 63;

/// Marker for the [`Exploration`] and the [`Report`] of a plain model.
pub struct Plain<M>(PhantomData<M>);

/// Configures an exploration of any [`stateright::Model`] on all cores. [`Exploration::run`] starts it. For an
/// `ActorModel`, [`explore`](crate::explore) is faster, checks liveness, and tells apart the states that
/// stateright's incomplete hash of actors merges.
///
/// As in stateright, states are identified by 64-bit hashes. Unlike there, two different states with the same hash end
/// the exploration with [`Error::StateHashLoses`]. [`Mode`](crate::Mode) says how many states are compared.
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
    type Condition = fn(&M, &M::State) -> bool;
    type Symmetry = Representative<M>;

    fn claims(model: &M) -> Vec<(&'static str, Claim)> {
        model
            .properties()
            .iter()
            .map(|property| (property.name, Claim::of(&property.expectation)))
            .collect()
    }

    fn search(exploration: &Exploration<Self>) -> Result<Report<Self>, Error> {
        let settings = &exploration.settings;
        let space = PlainSpace::new(exploration)?;
        if settings.walks.is_some() {
            return Ok(space.with_notes(walk::run(&space, &space.list, settings)));
        }

        let mut numbered = Search::new(settings, &space).run()?;
        let mut discoveries = Vec::new();
        for found in &numbered.discoveries {
            discoveries.push(space.confirm(found)?);
        }

        numbered.growing = growth::find(&numbered.deepest, |hops, visit| {
            space.follow(hops, |position, state| visit(position, "state", state))?;
            Ok(())
        })?;
        Ok(space.with_notes(numbered.report(&space.list, discoveries)))
    }

    fn action_text(model: &M, action: &M::Action) -> String {
        model.format_action(action)
    }

    fn events(model: &M, discovery: &Discovery<Self>) -> Stream {
        // The viewer shows the whole state as if it were that of a single server.
        let name = "state".to_string();
        let show = |state: &M::State| [(name.clone(), show::fields(state))].into();
        let mut state = model.init_states().swap_remove(discovery.initial);
        let mut stream = Stream {
            servers: vec![name.clone()],
            initial: show(&state),
            ..Stream::default()
        };

        for (at, action) in (1..).zip(&discovery.path) {
            // The last step of a path can panic. The state then stays as it is.
            if let Ok(Some(next)) = catch(|| model.next_state(&state, action.clone())) {
                state = next;
            }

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

impl<'a, M: PlainModel> PlainSpace<'a, M> {
    /// Prepares the engine's model for a search, or returns an error if its properties cannot be checked.
    fn new(exploration: &'a Exploration<Plain<M>>) -> Result<Self, Error> {
        let model = exploration.system;
        let settings = &exploration.settings;

        let mut properties = model.properties();
        for &(name, _, condition) in &exploration.goals {
            properties.push(Property::eventually(name, condition));
        }
        if settings.is_safety_only {
            properties.retain(|property| property.expectation != Expectation::Eventually);
        }

        let list = PropertyList::new(exploration.claims(), PROPERTIES_MAX)?;
        let liveness = list.claims.iter().find(|(_, claim)| claim.needs_graph());
        if let Some((name, _)) = liveness
            && has_actors::<M>()
        {
            return Err(Error::NeedsActors(name));
        }

        let uses_symmetry = settings.symmetry && !list.needs_graph();
        Ok(PlainSpace {
            model,
            initial: model.init_states(),
            properties,
            fairness: exploration.fairness.as_deref(),
            representative: exploration.symmetry.filter(|_| uses_symmetry),
            list,
            hasher: FixedState::with_seed(settings.seed()),
            frontier: Frontier::new(),
            kept: Kept::new(settings),
            error: OnceLock::new(),
        })
    }

    /// Replays the path to a discovery, and evaluates its property again in the last state.
    fn confirm(&self, found: &NumberedDiscovery) -> Result<Discovery<Plain<M>>, Error> {
        let mut is_confirmed = false;
        let (initial, path) = self.follow(&found.hops, |position, state| {
            if position + 1 == found.hops.len() {
                let evaluate = |only: u64| self.findings(state, PropertySet(!only)).0;
                is_confirmed = found.is_confirmed(&self.list, evaluate);
            }
        })?;

        if !is_confirmed {
            return Err(Error::Unconfirmed("the property has another result".into()));
        }
        Ok(Discovery {
            initial,
            ..found.with_path(&self.list, path)
        })
    }

    /// Returns the report with its assumptions, and its differences from stateright.
    fn with_notes(&self, mut report: Report<Plain<M>>) -> Report<Plain<M>> {
        // A checkpoint has no copies of states, so a resumed search cannot have compared all states with equal hashes.
        let is_resumed = report.assumptions.contains(&Assumption::SameModel);
        let one_in = self.kept.one_in();
        report.assumptions.extend(applicable([
            (Assumption::EqualHashes { one_in }, is_resumed || one_in > 1),
            (Assumption::Representatives, self.representative.is_some()),
            (Assumption::ActorsAsPlain, has_actors::<M>()),
        ]));

        let has_fairness = self.fairness.is_some();
        let fairness = if has_fairness {
            Assumption::DeclaredFairness
        } else {
            Assumption::NoStop
        };
        report.add_common_notes(fairness);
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
        let mut state = self.initial[initial.0 as usize].clone();
        let mut path = Vec::new();
        each(0, &state);

        for hop in hops {
            let step = match hop {
                Hop::Via(via) => self.step(&state, *via),
                Hop::To(to, class) => self.step_to(&state, to, *class),
            };
            let (action, next) = step.ok_or(Error::Changed)?;
            path.push(action);
            state = next.unwrap_or(state);
            each(path.len(), &state);
        }
        Ok((initial.0 as usize, path))
    }

    /// Returns the action of this fairness class that leads to the state with the words `to`, and that state.
    fn step_to(
        &self,
        state: &M::State,
        to: &[u32],
        class: Option<u32>,
    ) -> Option<(M::Action, Option<M::State>)> {
        for action in self.actions(state) {
            let Ok(Some(next)) = catch(|| self.next(state, action.clone())) else {
                continue;
            };
            if words(self.fingerprint(&next)) == to && Some(self.class(&action)) == class {
                return Some((action, Some(next)));
            }
        }
        None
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
        self.findings(state, PropertySet(skipped)).0
    }
}
