//! A naive search that computes everything that an engine reports. It is breadth first, and compares whole states with
//! `==`.

use std::collections::{BTreeMap, HashSet};
use std::hash::{Hash, Hasher};
use std::rc::Rc;

use raftlab_engine::{Report, System};
use stateright::actor::{Actor, ActorModelState};
use stateright::{Expectation, Model};

/// Everything that an engine reports about a state space.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// New states and steps for each depth.
    pub levels: Vec<(u64, u64)>,
    /// Counts for each kind of action: how often it was enabled without leaving the boundary, how often it was taken,
    /// and the depth of the first state it led to.
    pub coverage: Vec<(u64, u64, Option<u32>)>,
    /// Length of a shortest path for each property with a discovery.
    pub found: BTreeMap<&'static str, usize>,
}

/// A state as a key of a set. Some history types implement `PartialEq` but not `Eq`.
struct Whole<A: Actor, H>(Rc<ActorModelState<A, H>>);

impl<A: Actor, H: PartialEq> PartialEq for Whole<A, H> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<A: Actor, H: PartialEq> Eq for Whole<A, H> {}

impl<A: Actor, H: Hash> Hash for Whole<A, H> {
    fn hash<S: Hasher>(&self, hasher: &mut S) {
        self.0.hash(hasher);
    }
}

/// Searches the states within `depth_max` steps level by level, and returns what an engine must report about them.
/// States outside the model's boundary, and the steps to them, count nowhere.
pub fn survey<S: System<History: PartialEq>>(system: &S, depth_max: Option<u32>) -> Survey {
    let model = system.model();
    let mut survey = Survey {
        coverage: vec![(0, 0, None); system.kinds()],
        ..Survey::default()
    };

    let mut seen = HashSet::new();
    let initial = model
        .init_states()
        .into_iter()
        .filter(|state| Model::within_boundary(model, state));
    let mut level: Vec<_> = initial.map(Rc::new).collect();
    seen.extend(level.iter().cloned().map(Whole));
    // Number of steps into `level`, including those to known states. An initial state counts as one step.
    let mut generated = level.len() as u64;

    for depth in 0.. {
        // A level without new states is still listed if steps have led into it.
        if generated > 0 {
            survey.levels.push((level.len() as u64, generated));
        }
        for state in &level {
            check_properties(system, state, depth as usize, &mut survey.found);
        }
        if level.is_empty() || depth_max == Some(depth) {
            break;
        }

        generated = 0;
        let mut next_level = Vec::new();
        for state in std::mem::take(&mut level) {
            let mut actions = Vec::new();
            model.actions(&state, &mut actions);
            for action in actions {
                let (enabled, taken, first_depth) =
                    &mut survey.coverage[system.kind(None, &action)];
                let next = model.next_state(&state, action);
                let is_outside = |next: &_| !Model::within_boundary(model, next);
                if next.as_ref().is_some_and(is_outside) {
                    continue;
                }

                // An action that the actor ignores has no next state. It counts as enabled, but not as taken.
                *enabled += 1;
                let Some(next) = next.map(Rc::new) else {
                    continue;
                };
                *taken += 1;
                first_depth.get_or_insert(depth + 1);
                generated += 1;
                if seen.insert(Whole(Rc::clone(&next))) {
                    next_level.push(next);
                }
            }
        }
        level = next_level;
    }
    survey
}

fn check_properties<S: System>(
    system: &S,
    state: &ActorModelState<S::Actor, S::History>,
    depth: usize,
    found: &mut BTreeMap<&'static str, usize>,
) {
    let model = system.model();
    for property in Model::properties(model) {
        let holds = (property.condition)(model, state);
        let is_reported = match property.expectation {
            Expectation::Always => !holds,
            Expectation::Sometimes => holds,
            Expectation::Eventually => false,
        };
        if is_reported {
            found.entry(property.name).or_insert(depth);
        }
    }
}

/// Converts the report of an engine.
pub fn reported<S: System>(report: &Report<S>) -> Survey {
    let levels = report
        .levels
        .iter()
        .map(|level| (level.states, level.generated));
    let coverage = report
        .coverage
        .iter()
        .map(|kind| (kind.enabled, kind.taken, kind.first_depth));
    let found = report
        .discoveries
        .iter()
        .map(|found| (found.property, found.path.len()));
    Survey {
        levels: levels.collect(),
        coverage: coverage.collect(),
        found: found.collect(),
    }
}
