//! Random walks, for systems that are too large to exhaust.
//!
//! A walk takes one random action after another, until a property has a finding. It is then shrunk to the steps that
//! the finding needs.
//!
//! [`Exploration::random_walks`](crate::Exploration::random_walks) does all of this for any model. The items of this module
//! are for a caller that knows better weights for the actions of its model: implement [`Walkable`], call [`walk`] with
//! your own choice of actions, and pass what it finds to [`shrink`].
//!
//! Sets of properties are passed as a `u64`, in which bit `i` stands for property `i`.

use std::hash::BuildHasher;
use std::mem::discriminant;

use foldhash::quality::FixedState;

use crate::api::error::Error;
use crate::api::exploration::Explorable;
use crate::api::guide::Guide;
use crate::api::report::{Discovery, Limit, Report};
use crate::api::settings::Settings;
use crate::panics::catch;
use crate::platform::Instant;
use crate::search::PROGRESS_INTERVAL;
use crate::search::facts::PropertyList;
use crate::search::result::{Numbered, NumberedDiscovery};
use crate::store::hash::{Random, fold};

/// Maximum number of steps in a walk, unless a depth is set.
const STEPS_DEFAULT: u32 = 200;

/// A model that takes one step at a time, without tables.
pub trait Walkable {
    /// A state of the whole system.
    type State: Clone;
    /// An action that leads from one state to the next.
    type Action: Clone + PartialEq;

    /// Returns the initial states within the boundary, each with its index among all.
    fn starts(&self) -> Vec<(usize, Self::State)>;

    /// Returns the actions that may be possible.
    fn choices(&self, state: &Self::State) -> Vec<Self::Action>;

    /// Returns the next state, or `None` if the model ignores the action or a bound forbids it.
    fn take(&self, state: &Self::State, action: &Self::Action) -> Option<Self::State>;

    /// Returns the properties that a step or its next state violates or reaches, as a bit set, except the `skipped`.
    fn judge(&self, before: &Self::State, after: &Self::State, skipped: u64) -> u64;
}

/// An execution that [`walk`] has taken.
#[derive(Clone, Debug)]
pub struct Walk<A> {
    /// Actions in order. After a panic in an action, that action is the last one.
    pub actions: Vec<A>,
    /// Result in the last state.
    pub outcome: Outcome,
}

/// The result of a walk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// No property has a finding.
    Nothing,
    /// The last step violates or reaches this set of properties, which is not empty.
    Findings(u64),
    /// The model panicked with this message.
    Panic(String),
}

/// A random number generator that gives the same numbers on every machine.
pub struct Rng(Random);

impl std::fmt::Debug for Rng {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Rng").finish_non_exhaustive()
    }
}

impl Rng {
    /// Creates the generator for walk `number` of `seed`. Walks with their own generators can be taken in any order.
    pub fn for_walk(seed: u64, number: u64) -> Rng {
        let both = u128::from(number) << 64 | u128::from(seed);
        Rng(Random(fold(both, 0)))
    }

    /// Returns a random number below `limit`, which must not be 0.
    pub fn below(&mut self, limit: usize) -> usize {
        self.0.below(limit)
    }

    /// Returns one of `items`, which must not be empty.
    pub fn one_of<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    /// Returns a random index with a probability in proportion to its weight, or `None` if no weight is above 0.
    pub fn weighted_index(
        &mut self,
        weights: impl Iterator<Item = usize> + Clone,
    ) -> Option<usize> {
        let total = weights.clone().sum();
        if total == 0 {
            return None;
        }

        let mut remaining = self.below(total);
        for (index, weight) in weights.enumerate() {
            if remaining < weight {
                return Some(index);
            }
            remaining -= weight;
        }
        None
    }
}

/// Walks from `start` until a property that is not `skipped` has a finding, or until `choose` returns no action.
///
/// `choose` gets the actions that may be possible, and the number of steps so far. If the model ignores its choice, it is
/// asked again with the same list, so it should remove the action that it returns.
pub fn walk<M: Walkable>(
    model: &M,
    start: &M::State,
    skipped: u64,
    mut choose: impl FnMut(&mut Vec<M::Action>, usize) -> Option<M::Action>,
) -> Walk<M::Action> {
    let mut actions = Vec::new();
    let result = catch(|| {
        let mut state = start.clone();
        let mut findings = model.judge(start, start, skipped);
        while findings == 0 {
            let Some(next) = step(model, &state, &mut actions, &mut choose) else {
                return Outcome::Nothing;
            };
            findings = model.judge(&state, &next, skipped);
            state = next;
        }
        Outcome::Findings(findings)
    });

    let outcome = result.unwrap_or_else(Outcome::Panic);
    Walk { actions, outcome }
}

/// Takes the first choice that the model does not ignore, appends it to `taken`, and returns the next state.
fn step<M: Walkable>(
    model: &M,
    state: &M::State,
    taken: &mut Vec<M::Action>,
    choose: &mut impl FnMut(&mut Vec<M::Action>, usize) -> Option<M::Action>,
) -> Option<M::State> {
    let mut choices = model.choices(state);
    let steps = taken.len();
    loop {
        // The action is recorded before it is taken, so that it is part of the walk if it panics.
        taken.push(choose(&mut choices, steps)?);
        if let Some(next) = model.take(state, &taken[steps]) {
            return Some(next);
        }
        taken.pop();
    }
}

/// Takes `actions` in order as a [`walk`], and leaves out those that are not possible when their turn comes.
pub fn replay<'a, M: Walkable<Action: 'a>>(
    model: &M,
    start: &M::State,
    skipped: u64,
    actions: impl IntoIterator<Item = &'a M::Action>,
) -> Walk<M::Action> {
    let mut actions = actions.into_iter();
    walk(model, start, skipped, |choices, _| {
        actions.find(|action| choices.contains(action)).cloned()
    })
}

/// Removes ever shorter stretches from the walk `best`, as long as it still has a finding, or still panics. It stops
/// when no single step can be removed, or when `has_time` returns false. Findings of the `skipped` properties do not
/// count.
pub fn shrink<M: Walkable>(
    model: &M,
    start: &M::State,
    skipped: u64,
    mut best: Walk<M::Action>,
    has_time: impl Fn() -> bool,
) -> Walk<M::Action> {
    // Removing one stretch can make another one unnecessary, so the passes repeat until one removes nothing.
    loop {
        let steps_before = best.actions.len();

        for length in stretch_lengths(steps_before) {
            let mut first = 0;
            while first + length <= best.actions.len() && has_time() {
                let head = &best.actions[..first];
                let tail = &best.actions[first + length..];
                let shorter = replay(model, start, skipped, head.iter().chain(tail));

                let ends_alike = discriminant(&shorter.outcome) == discriminant(&best.outcome);
                if ends_alike {
                    best = shorter;
                } else {
                    // A removable stretch can start anywhere, so the attempts overlap. Moving on by a quarter of the
                    // length tries several offsets, without a replay for every single one.
                    first += length.div_ceil(4);
                }
            }
        }

        if best.actions.len() == steps_before {
            return best;
        }
    }
}

/// Returns the lengths of the stretches that [`shrink`] tries to remove: for 20 steps, 16, 8, 4, 3, 2 and 1.
fn stretch_lengths(steps: usize) -> impl Iterator<Item = usize> {
    let exponents = (2..=steps.max(1).ilog2()).rev();
    exponents.map(|exponent| 1 << exponent).chain([3, 2, 1])
}

/// Weights for the actions of a model of which nothing else is known.
///
/// With equal weights, losses and timeouts would keep most protocols from getting anywhere. So each walk gives every
/// variant of the actions a weight of 1, 8 or 64: some walks are mostly timeouts, and others mostly deliveries (swarm
/// testing: Groce et al., ISSTA 2012).
struct SwarmWeights(FixedState);

impl SwarmWeights {
    fn random(rng: &mut Rng) -> SwarmWeights {
        SwarmWeights(FixedState::with_seed(rng.below(1 << 30) as u64))
    }

    fn of<A>(&self, action: &A) -> usize {
        match self.0.hash_one(discriminant(action)) % 3 {
            0 => 1,
            1 => 8,
            _ => 64,
        }
    }

    /// Removes a random action from `actions` and returns it.
    fn pick<A>(&self, actions: &mut Vec<A>, rng: &mut Rng) -> Option<A> {
        let chosen = rng.weighted_index(actions.iter().map(|action| self.of(action)))?;
        Some(actions.swap_remove(chosen))
    }
}

/// Takes the walks that the settings ask for.
pub(crate) fn run<S: Explorable>(
    model: &impl Walkable<Action = S::Action>,
    properties: &PropertyList,
    settings: &Settings,
) -> Report<S> {
    let (count, seed) = settings.walks.unwrap_or_default();
    let starts = model.starts();
    let count = if starts.is_empty() { 0 } else { count };
    let steps_max = settings.max_depth.unwrap_or(STEPS_DEFAULT) as usize;

    let began = Instant::now();
    // With 0 states, only the timeout and an interrupt are tested. The limit on states is tested between walks.
    let has_time = || settings.reached_limit(began, 0).is_none();
    let mut last_shown = began;

    let mut rng = Rng(Random(seed));
    let mut found = Discoveries::<S> {
        properties,
        list: Vec::new(),
        reported: 0,
    };
    let mut summary = Numbered {
        symmetry: 1,
        ..Numbered::default()
    };

    for _ in 0..count {
        let (initial, start) = &starts[rng.below(starts.len())];
        let weights = SwarmWeights::random(&mut rng);
        let taken = walk(model, start, found.reported, |choices, steps| {
            if steps >= steps_max || !has_time() {
                return None;
            }
            weights.pick(choices, &mut rng)
        });
        found.add(model, *initial, start, &taken, has_time);

        count_walk(&mut summary, taken.actions.len(), began);
        if last_shown.elapsed() >= PROGRESS_INTERVAL {
            last_shown = Instant::now();
            settings.show(&summary.progress);
        }

        summary.limit = if !settings.keeps_going && found.has_violation() {
            Some(Limit::Violation)
        } else {
            settings.reached_limit(began, summary.progress.states)
        };
        if summary.limit.is_some() {
            break;
        }
    }

    summary.limit.get_or_insert(Limit::Walks);
    summary.report(properties, found.list)
}

/// Takes the walks that the settings ask for, with steps that a guide chooses.
pub(crate) fn run_guided<S: Explorable>(
    guide: &mut dyn Guide<S>,
    properties: &PropertyList,
    settings: &Settings,
) -> Result<Report<S>, Error> {
    let (count, _) = settings.walks.unwrap_or_default();
    let began = Instant::now();
    let mut last_shown = began;
    let mut summary = Numbered {
        symmetry: 1,
        ..Numbered::default()
    };

    for _ in 0..count {
        let tally = guide.walk();
        let progress = &mut summary.progress;
        progress.states = tally.steps;
        progress.generated = tally.steps;
        progress.depth = u32::try_from(tally.depth).unwrap_or(u32::MAX);
        progress.elapsed = began.elapsed();
        summary.depth = progress.depth;
        if last_shown.elapsed() >= PROGRESS_INTERVAL {
            last_shown = Instant::now();
            settings.show(&summary.progress);
        }

        summary.limit = if !settings.keeps_going && tally.has_violation {
            Some(Limit::Violation)
        } else {
            settings.reached_limit(began, tally.steps)
        };
        if summary.limit.is_some() {
            break;
        }
    }

    summary.limit.get_or_insert(Limit::Walks);
    Ok(summary.report(properties, guide.discoveries()?))
}

/// Adds a walk of `steps` steps to the statistics. Walks remember no states, so every state counts as new.
fn count_walk(summary: &mut Numbered, steps: usize, began: Instant) {
    let progress = &mut summary.progress;
    progress.states += steps as u64 + 1;
    progress.generated = progress.states;
    progress.depth = progress.depth.max(u32::try_from(steps).unwrap_or(u32::MAX));
    progress.elapsed = began.elapsed();
    summary.depth = progress.depth;
}

/// The discoveries of all walks so far: at most one for each property, and one for a panic.
struct Discoveries<'a, S: Explorable> {
    properties: &'a PropertyList,
    list: Vec<Discovery<S>>,
    /// Set of the properties that have a discovery. A panic counts as the property after the last one.
    reported: u64,
}

impl<S: Explorable> Discoveries<'_, S> {
    /// Adds a discovery for each new finding of a walk from `start`, which is initial state number `initial`.
    fn add<M: Walkable<Action = S::Action>>(
        &mut self,
        model: &M,
        initial: usize,
        start: &M::State,
        taken: &Walk<S::Action>,
        has_time: impl Fn() -> bool,
    ) {
        let panic_index = self.properties.count;
        let findings = match taken.outcome {
            Outcome::Nothing => return,
            Outcome::Findings(findings) => findings,
            Outcome::Panic(_) => 1 << panic_index,
        };
        let new_findings = findings & !self.reported;

        for property in 0..=panic_index {
            let only_this = 1 << property;
            if new_findings & only_this == 0 {
                continue;
            }

            // The shrunk walk must have the same finding, not just any, so all other properties are skipped. A walk
            // that panics is shrunk with the same skipped properties that it was taken with.
            let skipped = match taken.outcome {
                Outcome::Panic(_) => self.reported,
                _ => !only_this,
            };
            let shrunk = shrink(model, start, skipped, taken.clone(), &has_time);

            let message = match shrunk.outcome {
                Outcome::Panic(message) => Some(message),
                _ => None,
            };
            let numbered = NumberedDiscovery {
                property,
                message,
                ..NumberedDiscovery::default()
            };
            self.list.push(Discovery {
                initial,
                is_shortest: false,
                ..numbered.with_path(self.properties, shrunk.actions)
            });
        }
        self.reported |= new_findings;
    }

    fn has_violation(&self) -> bool {
        self.list.iter().any(|discovery| discovery.is_violation)
    }
}
