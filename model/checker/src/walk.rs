//! Random walks through worlds that are too large to explore completely.
//!
//! A walk depends only on its seed and its number, not on the machine or the number of threads.

use raftlab_model::{Action, Kind, Property, RaftModel, Reconfiguration, State, Tick, label};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};
use stateright::Model;

use crate::execution::Execution;
use crate::search::Violation;
use crate::shrink;

/// A random number generator that gives the same numbers on every machine.
#[derive(Debug)]
pub struct Rng(ChaCha8Rng);

/// A random walk.
#[derive(Debug)]
pub struct Walk {
    /// Number of the walk among all walks with the same seed, counted from 0.
    pub number: u64,
    /// Steps that were taken.
    pub actions: Vec<Action>,
    /// Property that the last state violates, if any.
    pub violated: Option<&'static Property>,
}

impl Rng {
    /// Creates the generator for walk `number` of `seed`.
    pub fn new(seed: u64, number: u64) -> Rng {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(number);
        Rng(rng)
    }

    /// Returns a random number below `limit`, or 0 if `limit` is 0.
    pub fn below(&mut self, limit: usize) -> usize {
        let wide = u128::from(self.0.next_u64()) * limit as u128;
        usize::try_from(wide >> 64).unwrap_or(0)
    }

    /// Returns a random weight from 0 to 16.
    fn weight(&mut self) -> usize {
        [0, 1, 2, 4, 16][self.below(5)]
    }

    /// Returns a random index, chosen by weight, or `None` if all weights are 0.
    fn pick(&mut self, weights: &[usize]) -> Option<usize> {
        let mut drawn = self.below(weights.iter().sum());
        weights.iter().position(|weight| {
            let within = drawn < *weight;
            drawn = drawn.saturating_sub(*weight);
            within
        })
    }
}

/// Weights of the kinds of action in one walk.
///
/// Each walk has its own: some have many timeouts, some many crashes, and some few of either. Together they reach
/// states that no single set of weights reaches.
struct Weights {
    kinds: [usize; Kind::ALL.len()],
    /// Weights of the kinds of membership change. In some walks, a cluster grows as far as it can before
    /// it shrinks.
    changes: [usize; 5],
}

impl Weights {
    fn random(rng: &mut Rng) -> Weights {
        let mut kinds = [(); Kind::ALL.len()].map(|()| rng.weight());
        kinds[Kind::Deliver as usize] = [8, 32, 128][rng.below(3)];
        kinds[Kind::Sync as usize] += 4;
        kinds[Kind::Timeout as usize] += 1;
        Weights {
            kinds,
            changes: [(); 5].map(|()| rng.weight().max(1)),
        }
    }

    /// Removes a random action from `actions` and returns it.
    ///
    /// The kind is chosen first, then an action of that kind, so that a hundred messages in flight do not crowd out a
    /// crash.
    fn pick(&self, actions: &mut Vec<Action>, rng: &mut Rng) -> Option<Action> {
        let mut present = [false; Kind::ALL.len()];
        for action in actions.iter() {
            present[Kind::of(action) as usize] = true;
        }
        let weight = |kind: &Kind| {
            if present[*kind as usize] {
                self.kinds[*kind as usize]
            } else {
                0
            }
        };
        let kind = Kind::ALL[rng.pick(&Kind::ALL.each_ref().map(weight))?];
        let of_kind: Vec<usize> = (0..actions.len())
            .filter(|at| Kind::of(&actions[*at]) == kind)
            .collect();
        let weights: Vec<usize> = of_kind
            .iter()
            .map(|at| self.within_kind(&actions[*at]))
            .collect();
        Some(actions.remove(of_kind[rng.pick(&weights)?]))
    }

    fn within_kind(&self, action: &Action) -> usize {
        let Action::Timeout(_, Tick::Change(change)) = action else {
            return 1;
        };
        self.changes[match change {
            Reconfiguration::AddLearner(_) => 0,
            Reconfiguration::Promote(_) => 1,
            Reconfiguration::Demote(_) => 2,
            Reconfiguration::Remove(_) => 3,
            Reconfiguration::KeepOnly(_) => 4,
        }]
    }
}

/// Takes walk `number` of `seed`, with up to `max_steps` steps. It ends early if a property is violated or no action is
/// left.
pub fn walk(model: &RaftModel, seed: u64, number: u64, max_steps: usize) -> Walk {
    let mut rng = Rng::new(seed, number);
    let weights = Weights::random(&mut rng);
    let mut state = model.initial();
    let mut walk = Walk {
        number,
        actions: Vec::new(),
        violated: None,
    };
    while walk.actions.len() < max_steps && walk.violated.is_none() {
        let Some((action, next)) = step(model, &state, &weights, &mut rng) else {
            break;
        };
        walk.actions.push(action);
        walk.violated = violated(model, &next);
        state = next;
    }
    walk
}

/// Returns a random action that changes the state, and the state after it. `None` if there is no such action.
fn step(
    model: &RaftModel,
    state: &State,
    weights: &Weights,
    rng: &mut Rng,
) -> Option<(Action, State)> {
    let mut actions = Vec::new();
    model.actions(state, &mut actions);
    while let Some(action) = weights.pick(&mut actions, rng) {
        if let Some(next) = model
            .next_state(state, action.clone())
            .filter(|next| next != state)
        {
            return Some((action, next));
        }
    }
    None
}

/// Returns a property that `world` violates, if there is one.
fn violated(model: &RaftModel, state: &State) -> Option<&'static Property> {
    let servers = state.servers();
    model
        .setup()
        .judged()
        .find(|property| property.holds(&servers).is_err())
}

/// Continues an execution with up to `steps` random steps. Returns false if it ends earlier, because no step is possible.
pub fn extend(model: &RaftModel, execution: &mut Execution, seed: u64, steps: usize) -> bool {
    let mut rng = Rng::new(seed, 0);
    (0..steps).all(|_| {
        let possible = model.successors(execution.last());
        let chosen = possible.get(rng.below(possible.len()));
        chosen.is_some_and(|(action, _)| execution.push(model, action.clone()).is_some())
    })
}

/// Removes all steps that are not needed to violate `property`. Returns `None` if `actions` do not violate it.
///
/// There may be a shorter execution, but every step of this one is necessary.
pub fn shrink(
    model: &RaftModel,
    actions: &[Action],
    property: &'static Property,
) -> Option<Violation> {
    let labels: Vec<String> = actions.iter().map(label).collect();
    replay(model, &labels, property)?;
    let needed = shrink::shrink(labels, |fewer| replay(model, fewer, property).is_some());
    let execution = replay(model, &needed, property)?;
    let why = execution.violation(property)?;
    Some(Violation {
        property,
        execution,
        why,
        shortest: false,
    })
}

/// Takes the steps with these labels until `property` is violated, and skips those that are no longer possible. Returns
/// `None` if the property is not violated.
fn replay(model: &RaftModel, labels: &[String], property: &Property) -> Option<Execution> {
    let mut execution = Execution::at(model, model.initial());
    for wanted in labels {
        let mut possible = Vec::new();
        model.actions(execution.last(), &mut possible);
        let Some(action) = possible.into_iter().find(|action| label(action) == *wanted) else {
            continue;
        };
        if model
            .next(execution.last(), action.clone())
            .is_none_or(|next| next == *execution.last())
        {
            continue;
        }
        execution.push(model, action);
        if execution.violation(property).is_some() {
            return Some(execution);
        }
    }
    None
}
