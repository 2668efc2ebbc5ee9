//! Random walks, for systems that are too large to exhaust.
//!
//! Each walk gives each variant of the actions a random weight (swarm testing: Groce et al., ISSTA 2012). With equal
//! weights, losses and timeouts would keep most protocols from getting anywhere.

use std::hash::BuildHasher;
use std::mem::discriminant;

use foldhash::quality::FixedState;

use crate::api::explorer::Explorable;
use crate::api::report::{Discovery, Limit, Report};
use crate::api::settings::Settings;
use crate::panics::catch;
use crate::platform::Instant;
use crate::search::PROGRESS_INTERVAL;
use crate::search::facts::PropertyList;
use crate::search::result::{Numbered, NumberedDiscovery};
use crate::store::hash::Random;

/// Maximum number of steps in a walk, unless a depth is set.
const STEPS_DEFAULT: u32 = 200;

/// A model that takes one step at a time, without tables.
pub(crate) trait Walkable {
    type State: Clone;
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

/// The actions of a walk, and the findings in its last state or the message of a panic.
type Walk<A> = (Vec<A>, Result<u64, String>);

/// Takes the walks that the settings ask for.
pub(crate) fn run<S: Explorable>(
    model: &impl Walkable<Action = S::Action>,
    properties: &PropertyList,
    settings: &Settings,
) -> Report<S> {
    let (count, seed) = settings.walks.unwrap_or_default();
    let (starts, began, mut shown) = (model.starts(), Instant::now(), Instant::now());
    let (mut random, mut reported, mut discoveries) = (Random(seed), 0, Vec::<Discovery<S>>::new());
    let mut numbered = Numbered {
        symmetry: 1,
        ..Numbered::default()
    };
    let has_time = || settings.reached_limit(began, 0).is_none();
    for _ in (0..count).take_while(|_| !starts.is_empty()) {
        let (initial, start) = &starts[random.below(starts.len())];
        let weights = FixedState::with_seed(random.below(1 << 30) as u64);
        let weight = |action: &S::Action| 1 << (weights.hash_one(discriminant(action)) % 3 * 3);
        let (path, result) = walk(model, start, reported, |choices, steps| {
            let goes_on = !choices.is_empty()
                && has_time()
                && steps < settings.max_depth.unwrap_or(STEPS_DEFAULT) as usize;
            let mut left = goes_on.then(|| random.below(choices.iter().map(weight).sum()))?;
            let at = choices.iter().position(|one| {
                left.checked_sub(weight(one))
                    .map(|rest| left = rest)
                    .is_none()
            });
            Some(choices.swap_remove(at?))
        });
        let findings = result
            .as_ref()
            .map_or(1 << properties.count, |findings| *findings)
            & !reported;
        for property in (0..=properties.count).filter(|at| findings >> at & 1 == 1) {
            let skipped = if result.is_ok() {
                !(1 << property)
            } else {
                reported
            };
            let (path, result) = shrink(
                model,
                start,
                skipped,
                &has_time,
                (path.clone(), result.clone()),
            );
            let found = NumberedDiscovery {
                property,
                message: result.err(),
                ..NumberedDiscovery::default()
            };
            discoveries.push(Discovery {
                initial: *initial,
                is_shortest: false,
                ..found.with_path(properties, path)
            });
        }
        reported |= findings;
        let progress = &mut numbered.progress;
        progress.states += path.len() as u64 + 1;
        progress.depth = progress
            .depth
            .max(u32::try_from(path.len()).unwrap_or(u32::MAX));
        (progress.generated, progress.elapsed, numbered.depth) =
            (progress.states, began.elapsed(), progress.depth);
        if shown.elapsed() >= PROGRESS_INTERVAL {
            shown = Instant::now();
            settings.show(progress);
        }
        let stops = !settings.keeps_going && discoveries.iter().any(|found| found.is_violation);
        numbered.limit = stops
            .then_some(Limit::Violation)
            .or(settings.reached_limit(began, progress.states));
        if numbered.limit.is_some() {
            break;
        }
    }
    numbered.limit.get_or_insert(Limit::Walks);
    numbered.report(properties, discoveries)
}

/// Walks until a property that is not `skipped` has a finding, or `choose` returns no action. It gets the actions that
/// are possible, and the number of steps so far. If the model ignores its choice, it is asked again.
fn walk<M: Walkable>(
    model: &M,
    start: &M::State,
    skipped: u64,
    mut choose: impl FnMut(&mut Vec<M::Action>, usize) -> Option<M::Action>,
) -> Walk<M::Action> {
    let mut path = Vec::new();
    let result = catch(|| {
        let (mut state, mut findings) = (start.clone(), model.judge(start, start, skipped));
        while findings == 0 {
            let mut choices = model.choices(&state);
            let next = loop {
                let Some(action) = choose(&mut choices, path.len()) else {
                    return 0;
                };
                path.push(action.clone());
                match model.take(&state, &action) {
                    Some(next) => break next,
                    None => path.pop(),
                };
            };
            findings = model.judge(&state, &next, skipped);
            state = next;
        }
        findings
    });
    (path, result)
}

/// Removes ever shorter stretches from a walk, as long as it still has its finding. Actions that are no longer possible
/// are left out too.
fn shrink<M: Walkable>(
    model: &M,
    start: &M::State,
    skipped: u64,
    has_time: &dyn Fn() -> bool,
    mut best: Walk<M::Action>,
) -> Walk<M::Action> {
    loop {
        let before = best.0.len();
        for length in (2..=before.max(1).ilog2())
            .rev()
            .map(|log| 1 << log)
            .chain([3, 2, 1])
        {
            let mut at = 0;
            while at + length <= best.0.len() && has_time() {
                let mut rest = best.0[..at].iter().chain(&best.0[at + length..]);
                let fewer = walk(model, start, skipped, |choices, _| {
                    rest.find(|one| choices.contains(one)).cloned()
                });
                if fewer.1 != Ok(0) && fewer.1.is_ok() == best.1.is_ok() {
                    best = fewer;
                } else {
                    at += length.div_ceil(4);
                }
            }
        }
        if best.0.len() == before {
            return best;
        }
    }
}
