//! Any [`Model`] of stateright as a state space.
//!
//! The search stores the fingerprint of each state, and the step that led to it. It needs the state itself only until it
//! is expanded. The module `kept` tests that equal fingerprints mean equal states.

mod frontier;
mod kept;
mod report;

use std::fmt::Debug;
use std::hash::{BuildHasher, Hash};
use std::sync::OnceLock;

use foldhash::quality::FixedState;
use stateright::{Expectation, Model, Property};

use self::frontier::Frontier;
use self::kept::Kept;
pub use self::report::{Plain, explore_model};
use crate::api::error::Error;
use crate::panics::catch;
use crate::search::candidate::{LastStep, StepId};
use crate::search::facts::PropertyList;
use crate::search::facts::{Facts, PropertySet};
use crate::search::known::Fingerprinter;
use crate::search::space::Space;
use crate::search::worker::{LevelContext, Worker};
use crate::store::records::{NONE, State};
use crate::watchdog::{self, Call};

/// Bits of a [`StepId`] that are those of the action's index. The others are from the next state's fingerprint, so that
/// the step is found again even if [`Model::actions`] changes its order.
const INDEX_MASK: u32 = 0x3ff;
/// Number of new states after which a thread checks how full the table is.
const PUBLISH_EVERY: u64 = 256;
/// Number of expanded states after which a thread looks at the limits.
const LOOK_EVERY: u32 = 16;
/// Number of states at the start whose steps are all taken twice, to test determinism.
const AUDITED: u32 = 32;
/// Of the later states, one in this many is tested.
const AUDIT_EVERY: u32 = 1024;

/// A [`Model`] that stateright can search and report on. Every such model implements this trait.
pub trait PlainModel:
    Model<State: Clone + Debug + Hash + PartialEq + Send + Sync, Action: Clone + Debug + PartialEq>
    + Sync
{
}

impl<M> PlainModel for M where
    M: Model<
            State: Clone + Debug + Hash + PartialEq + Send + Sync,
            Action: Clone + Debug + PartialEq,
        > + Sync
{
}

/// Function that returns the same state for all states that count as one.
type Representative<M> = fn(&<M as Model>::State) -> <M as Model>::State;

/// A plain model that is being explored.
struct PlainSpace<'a, M: Model> {
    model: &'a M,
    initial: Vec<M::State>,
    properties: Vec<Property<M>>,
    list: PropertyList,
    representative: Option<Representative<M>>,
    hasher: FixedState,
    frontier: Frontier<M::State>,
    kept: Kept<M::State>,
    error: OnceLock<Error>,
}

/// The number of states that a thread has inserted, but not yet added to the totals.
struct Unpublished {
    states: u64,
}

#[expect(clippy::cast_possible_truncation, reason = "both halves are used")]
fn words(fingerprint: u64) -> State<2> {
    [fingerprint as u32, (fingerprint >> 32) as u32]
}

fn from_words([low, high]: State<2>) -> u64 {
    u64::from(high) << 32 | u64::from(low)
}

/// Returns the id of the step that takes the action with this index. A step that panics has the fingerprint 0.
#[expect(
    clippy::cast_possible_truncation,
    reason = "only some bits of each are kept"
)]
fn step_id(index: usize, fingerprint: u64) -> StepId {
    StepId(index as u32 & INDEX_MASK | fingerprint as u32 & !INDEX_MASK)
}

impl<M: PlainModel> Space<2> for PlainSpace<'_, M> {
    type Cache = Unpublished;

    fn cache(&self) -> Unpublished {
        Unpublished { states: 0 }
    }

    fn facts(&self) -> Facts<'_> {
        Facts {
            properties: &self.list,
            error: &self.error,
            kinds: &[],
            symmetry: 1,
            initial_states: self.initial.len(),
            needs_steps: true,
            parallel_min: 512,
        }
    }

    fn begin(&self, worker: &mut Worker<Unpublished>, level: &LevelContext<2>) {
        for (index, state) in (0..).zip(&self.initial) {
            self.add(worker, level, state.clone(), NONE, |_| StepId(index));
        }
        publish(worker, level);
    }

    fn expand(&self, worker: &mut Worker<Unpublished>, level: &LevelContext<2>) {
        let mut actions = Vec::new();

        while let Some(unit) = level.take_unit() {
            for number in unit.clone() {
                if level.is_paused() || !self.try_expand(worker, level, number, &mut actions) {
                    level.unfinished.lock().push(number..unit.end);
                    break;
                }

                if number.is_multiple_of(LOOK_EVERY) {
                    level.check_limits();
                }
            }
            publish(worker, level);
        }
    }

    fn fingerprinter(&self) -> Fingerprinter<'_, 2> {
        Box::new(|state| from_words(*state))
    }

    fn bytes(&self) -> usize {
        self.frontier.bytes() + self.kept.bytes()
    }
}

impl<M: PlainModel> PlainSpace<'_, M> {
    /// Expands the state with this number. If the table must grow first, leaves it in the frontier and returns false.
    fn try_expand(
        &self,
        worker: &mut Worker<Unpublished>,
        level: &LevelContext<2>,
        number: u32,
        actions: &mut Vec<M::Action>,
    ) -> bool {
        let state = self.frontier.take(number).expect("a state of this level");
        let is_expanded = self.expand_state(worker, level, number, &state, actions);
        if !is_expanded {
            self.frontier.put(number, state);
        }
        is_expanded
    }

    /// Takes all steps from a state. Returns false if the table must grow first.
    fn expand_state(
        &self,
        worker: &mut Worker<Unpublished>,
        level: &LevelContext<2>,
        number: u32,
        state: &M::State,
        actions: &mut Vec<M::Action>,
    ) -> bool {
        let generated_before = worker.tally.generated;

        actions.clear();
        let listed =
            catch(|| watchdog::during(Call::Actions, || self.model.actions(state, actions)));
        if let Err(panic) = listed {
            worker.record_panic(last_step(level, number), &panic);
            return true;
        }
        if number < AUDITED || number.is_multiple_of(AUDIT_EVERY) {
            self.audit(state, actions);
        }

        // One `catch` covers all actions, because that is faster than one for each. After a panic, the body of the
        // `while` records it for the current action, and the next `catch` continues with the rest.
        let mut rest = actions.drain(..).enumerate();
        let mut current_index = 0;
        let mut new_states = 0;
        while let Err(panic) = catch(|| {
            for (index, action) in &mut rest {
                current_index = index;
                let Some(next) = self.next(state, action) else {
                    continue;
                };

                let via = |fingerprint| step_id(index, fingerprint);
                self.add(worker, level, next, number, via);

                if worker.cache.states >= PUBLISH_EVERY {
                    publish_states(worker, level);
                    new_states += PUBLISH_EVERY;
                    // The table only has a margin for a few hundred successors of one state. If this state has more and
                    // the table is nearly full, stop here: it is expanded again after the table has grown.
                    if new_states > 2 * PUBLISH_EVERY && is_nearly_full(level) {
                        break;
                    }
                }
            }
        }) {
            let last = LastStep {
                parent: number,
                via: step_id(current_index, 0),
                ..last_step(level, number)
            };
            worker.record_panic(last, &panic);
        }

        // If the state must be expanded again, its steps must not count twice.
        if rest.len() > 0 {
            worker.tally.generated = generated_before;
            return false;
        }

        true
    }

    /// Inserts and checks a state, unless it is known or outside the boundary.
    #[inline]
    fn add(
        &self,
        worker: &mut Worker<Unpublished>,
        level: &LevelContext<2>,
        state: M::State,
        parent: u32,
        via: impl Fn(u64) -> StepId,
    ) {
        if !self.is_within(&state) {
            return;
        }

        worker.tally.generated += 1;
        let representative = self.representative_of(&state);
        let compared = representative.as_ref().unwrap_or(&state);
        let fingerprint = self.hash(compared);
        if let Err(error) = self.kept.compare(fingerprint, compared) {
            level.fail(error);
        }

        let Some(number) = level.reserve(&mut worker.cursor) else {
            return;
        };
        // Only symmetry among actors needs a second fingerprint.
        let no_check = 0;
        let stored = words(fingerprint);
        if level
            .known
            .insert(fingerprint, no_check, &stored, number)
            .is_some()
        {
            return;
        }

        worker.cursor.advance();
        worker.cache.states += 1;
        level.known.records.link(number, parent, via(fingerprint).0);
        self.check(worker, level, number, &state);
        if !level.is_last {
            self.frontier.put(number, state);
        }
    }

    /// Evaluates the properties in a new state.
    fn check(
        &self,
        worker: &mut Worker<Unpublished>,
        level: &LevelContext<2>,
        number: u32,
        state: &M::State,
    ) {
        match catch(|| self.findings(state, level.reported)) {
            Ok(findings) if findings.is_empty() => {}
            Ok(findings) => worker.record(findings, &last_step(level, number)),
            Err(panic) => {
                let message = format!("a property panicked: {panic}");
                worker.record_panic(last_step(level, number), &message);
            }
        }
    }

    /// Returns the properties that a state violates or reaches, except the `skipped`.
    fn findings(&self, state: &M::State, skipped: PropertySet) -> PropertySet {
        let mut findings = PropertySet::EMPTY;
        for (index, property) in self.properties.iter().enumerate() {
            if skipped.contains(index) {
                continue;
            }

            let holds = watchdog::during(Call::Property(index), || {
                (property.condition)(self.model, state)
            });
            let is_found = if property.expectation == Expectation::Always {
                !holds
            } else {
                holds
            };
            if is_found {
                findings.insert(index);
            }
        }
        findings
    }

    /// Returns the action of a step, and the next state unless the step panics.
    fn step(&self, state: &M::State, via: StepId) -> Option<(M::Action, Option<M::State>)> {
        // The id has only the low bits of the action's index, so first try the actions whose index ends in these bits.
        // Then try all actions, because the model may list them in another order now.
        let actions = self.actions(state);
        let likely = actions
            .iter()
            .skip((via.0 & INDEX_MASK) as usize)
            .step_by(INDEX_MASK as usize + 1);

        for action in likely.chain(&actions) {
            let take = || {
                self.next(state, action.clone())
                    .filter(|next| self.is_within(next))
            };
            let result = catch(take);
            if matches!(result, Ok(None)) {
                continue;
            }

            // A step that panics has no next state, and its id has the fingerprint 0. The index is taken from `via`, so
            // that only the bits of the fingerprint are compared.
            let next = result.ok().flatten();
            let fingerprint = next.as_ref().map_or(0, |next| self.fingerprint(next));
            if step_id(via.0 as usize, fingerprint) == via {
                return Some((action.clone(), next));
            }
        }
        None
    }

    /// Tests that each action has the same result twice.
    #[cold]
    fn audit(&self, state: &M::State, actions: &[M::Action]) {
        for action in actions {
            let take = || self.next(state, action.clone());
            let Ok(both) = catch(|| [take(), take()]) else {
                continue;
            };
            if self.hasher.hash_one(&both[0]) != self.hasher.hash_one(&both[1]) {
                let error = Error::NotDeterministic {
                    action: format!("{action:?}"),
                    state: format!("{state:?}"),
                    results: both.map(|next| match next {
                        Some(next) => format!("{next:?}"),
                        None => "nothing".into(),
                    }),
                };
                self.error.get_or_init(|| error);
            }
        }
    }

    fn actions(&self, state: &M::State) -> Vec<M::Action> {
        let mut actions = Vec::new();
        watchdog::during(Call::Actions, || self.model.actions(state, &mut actions));
        actions
    }

    #[inline]
    fn next(&self, state: &M::State, action: M::Action) -> Option<M::State> {
        watchdog::during(Call::NextState, || self.model.next_state(state, action))
    }

    #[inline]
    fn is_within(&self, state: &M::State) -> bool {
        watchdog::during(Call::Boundary, || self.model.within_boundary(state))
    }

    #[inline]
    fn fingerprint(&self, state: &M::State) -> u64 {
        self.hash(self.representative_of(state).as_ref().unwrap_or(state))
    }

    #[inline]
    fn representative_of(&self, state: &M::State) -> Option<M::State> {
        self.representative
            .map(|representative| watchdog::during(Call::Representative, || representative(state)))
    }

    /// Returns the hash of a state. It is never 0, which marks an empty slot in the table of known states.
    #[inline]
    fn hash(&self, state: &M::State) -> u64 {
        self.hasher.hash_one(state).max(1)
    }
}

/// Returns the step that has led to a state of this level or the previous one.
fn last_step(level: &LevelContext<2>, number: u32) -> LastStep {
    let (parent, via) = level.known.records.link_of(number);
    LastStep {
        fingerprint: from_words(level.known.records.read(number)),
        parent,
        via: StepId(via),
        panic: None,
    }
}

/// Returns whether 4/5 of the table's slots are used. Threads normally pause earlier, so their margins are used up too.
fn is_nearly_full(level: &LevelContext<2>) -> bool {
    level.totals.words() > level.known.visited.slots() as u64 / 5 * 4
}

/// Adds the thread's new states to the totals.
fn publish_states(worker: &mut Worker<Unpublished>, level: &LevelContext<2>) {
    let states = std::mem::take(&mut worker.cache.states);
    level.count_words(states, 0);
}

/// Adds the thread's new states and its steps to the totals.
fn publish(worker: &mut Worker<Unpublished>, level: &LevelContext<2>) {
    publish_states(worker, level);
    level.totals.take_steps(&mut worker.tally);
}
