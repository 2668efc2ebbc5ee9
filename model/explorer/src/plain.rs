//! Any [`Model`] of stateright as a state space.
//!
//! The search stores the fingerprint of each state, and the step that led to it. It needs the state itself only until it
//! is expanded. After a checkpoint, or when the search continues on disk, it is computed again from its path. So states
//! need not be serializable. The module `kept` tests that equal fingerprints mean equal states.

mod frontier;
mod kept;
mod report;

use std::fmt::Debug;
use std::hash::{BuildHasher, Hash};
use std::sync::OnceLock;
use std::sync::atomic::Ordering;

use foldhash::quality::FixedState;
use stateright::{Expectation, Model, Property};

use self::frontier::Frontier;
use self::kept::Kept;
pub use self::report::{Plain, explore_model};
use crate::api::error::Error;
use crate::api::explorer::Fairness;
use crate::compile::property::PropertyList;
use crate::panics::catch;
use crate::search::candidate::{LastStep, StepId};
use crate::search::liveness::Edge;
use crate::search::space::{Facts, Fingerprinter, Space};
use crate::search::worker::{Level, Worker};
use crate::store::hash::{Domain, content_hash};
use crate::store::records::{NONE, State};
use crate::watchdog::{self, Call};

/// Bits of a [`StepId`] that are those of the action's index. The others are from the next state's fingerprint, so that
/// the step is found again even if [`Model::actions`] changes its order.
const INDEX_MASK: u32 = 0x3ff;
/// Number of new states after which a thread checks how full the table is.
const PUBLISH_EVERY: u64 = 256;
/// Number of expanded states after which a thread looks at the limits.
const LOOK_EVERY: u32 = 16;
/// Number of states whose steps are all taken twice, to test determinism. Of later ones, one in its square is tested.
const AUDITED: u32 = 32;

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
    fairness: Option<&'a Fairness<'a, M::Action>>,
    representative: Option<Representative<M>>,
    hasher: FixedState,
    frontier: Frontier<M::State>,
    kept: Kept<M::State>,
    error: OnceLock<Error>,
}

/// The states on the path that a thread has repeated last, with their numbers. The next path shares most of them.
type LastPath<M> = Vec<(u32, <M as Model>::State)>;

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
    /// Number of states that the thread has inserted, but not yet added to the totals.
    type Cache = u64;

    fn cache(&self) -> u64 {
        0
    }

    fn facts(&self) -> Facts<'_> {
        Facts {
            properties: &self.list,
            error: &self.error,
            kinds: &[],
            symmetry: 1,
            initial_states: self.initial.len(),
            system_words: 2,
            needs_steps: true,
            parallel_min: 512,
        }
    }

    fn begin(&self, worker: &mut Worker<u64>, level: &Level<2>) {
        for (index, state) in (0..).zip(&self.initial) {
            self.add(worker, level, state.clone(), NONE, |_| StepId(index));
        }
        publish(worker, level);
    }

    fn expand(&self, worker: &mut Worker<u64>, level: &Level<2>) {
        let (mut actions, mut path) = (Vec::new(), Vec::new());
        while let Some(unit) = level.take_unit() {
            for at in unit.clone() {
                let mut expand = || {
                    let state = self
                        .frontier
                        .take(at)
                        .or_else(|| self.recompute(level, at, &mut path))?;
                    self.expand_state(worker, level, at, &state, &mut actions)
                };
                if level.pause.load(Ordering::Relaxed) || expand().is_none() {
                    level.left.lock().push(at..unit.end);
                    break;
                }
                if at.is_multiple_of(LOOK_EVERY) {
                    level.look_around();
                }
            }
            publish(worker, level);
        }
    }

    fn add_deferred(&self, worker: &mut Worker<u64>, level: &Level<2>, new: &[u32]) {
        let mut path = Vec::new();
        for &at in new {
            if let Some(state) = self.recompute(level, at, &mut path) {
                self.check(worker, level, at, &state);
            }
        }
    }

    fn fingerprinter(&self) -> Fingerprinter<'_, 2> {
        Box::new(|state| from_words(*state))
    }

    fn identity(&self) -> u128 {
        let initial: Vec<u64> = self
            .initial
            .iter()
            .map(|state| self.fingerprint(state))
            .collect();
        let options = (self.representative.is_some(), self.fairness.is_some());
        content_hash(Domain::Summary, &(initial, &self.list.claims, options))
    }

    fn bytes(&self) -> usize {
        self.frontier.bytes() + self.kept.bytes()
    }

    fn free_memory(&self) {
        self.frontier.clear();
    }
}

impl<M: PlainModel> PlainSpace<'_, M> {
    /// Takes all steps from a state. Returns `None` if the table must grow first.
    fn expand_state(
        &self,
        worker: &mut Worker<u64>,
        level: &Level<2>,
        at: u32,
        state: &M::State,
        actions: &mut Vec<M::Action>,
    ) -> Option<()> {
        let (has_edges, first_edge) = (level.needs_edges(at), worker.log.edges.len());
        let (generated, mut new) = (worker.tally.generated, 0);
        actions.clear();
        if let Err(panic) =
            catch(|| watchdog::during(Call::Actions, || self.model.actions(state, actions)))
        {
            worker.record_panic(last_step(level, at), &panic);
            return Some(());
        }
        if at < AUDITED || at.is_multiple_of(AUDITED * AUDITED) {
            self.audit(state, actions);
        }
        let (mut rest, mut current) = (actions.drain(..).enumerate(), (0, 0));
        // After a panic, the remaining actions are taken too.
        while let Err(panic) = catch(|| {
            for (index, action) in &mut rest {
                current = (index, if has_edges { self.class(&action) } else { 0 });
                let Some(next) = self.next(state, action) else {
                    continue;
                };
                let to = self.add(worker, level, next, at, |fingerprint| {
                    step_id(index, fingerprint)
                });
                if has_edges && to != at {
                    worker.log.edges.push(Edge {
                        to,
                        class: current.1,
                    });
                }
                if worker.own >= PUBLISH_EVERY {
                    publish_states(worker, level);
                    new += PUBLISH_EVERY;
                    // The table has a margin for a few hundred successors. A state with more is expanded again later.
                    if new > 2 * PUBLISH_EVERY
                        && level.totals.words() > level.known.visited.slots() as u64 / 5 * 4
                    {
                        break;
                    }
                }
            }
        }) {
            worker.record_panic(
                LastStep {
                    parent: at,
                    via: step_id(current.0, 0),
                    ..last_step(level, at)
                },
                &panic,
            );
            worker.log.edges.extend(has_edges.then_some(Edge {
                to: NONE,
                class: current.1,
            }));
        }
        if rest.len() > 0 {
            worker.tally.generated = generated;
            worker.log.edges.truncate(first_edge);
            return None;
        }
        if has_edges {
            worker.log.close(at, first_edge);
        }
        Some(())
    }

    /// Inserts and checks a state, unless it is known. Returns its number, or [`NONE`] if it is outside the boundary.
    #[inline]
    fn add(
        &self,
        worker: &mut Worker<u64>,
        level: &Level<2>,
        state: M::State,
        parent: u32,
        via: impl Fn(u64) -> StepId,
    ) -> u32 {
        if !self.is_within(&state) {
            return NONE;
        }
        worker.tally.generated += 1;
        let representative = self.representative_of(&state);
        let compared = representative.as_ref().unwrap_or(&state);
        let fingerprint = self.hash(compared);
        if let Err(error) = self.kept.compare(fingerprint, compared) {
            level.fail(error);
        }

        let Some(at) = level.reserve(&mut worker.cursor) else {
            return NONE;
        };
        if let Some(known) = level.known.insert(fingerprint, 0, &words(fingerprint), at) {
            return known;
        }
        worker.cursor.advance();
        worker.own += 1;
        level.known.records.link(at, parent, via(fingerprint).0);
        if !level.defers {
            self.check(worker, level, at, &state);
            if !level.is_last {
                self.frontier.put(at, state);
            }
        }
        at
    }

    /// Evaluates the properties in a new state.
    fn check(&self, worker: &mut Worker<u64>, level: &Level<2>, at: u32, state: &M::State) {
        let findings = catch(|| self.findings(state, level.reported)).unwrap_or_else(|panic| {
            worker.record_panic(
                last_step(level, at),
                &format!("a property panicked: {panic}"),
            );
            self.list.goals
        });
        level.set_goals(at, findings);
        if findings & !self.list.goals != 0 {
            worker.record(findings, &last_step(level, at));
        }
    }

    /// Returns the properties that a state violates or reaches, as a bit set, without those that are `reported`.
    fn findings(&self, state: &M::State, reported: u64) -> u64 {
        let open = self
            .properties
            .iter()
            .enumerate()
            .filter(|(at, _)| reported >> at & 1 == 0);
        open.fold(0, |findings, (at, property)| {
            let holds = watchdog::during(Call::Property(at), || {
                (property.condition)(self.model, state)
            });
            findings | u64::from(holds != (property.expectation == Expectation::Always)) << at
        })
    }

    /// Computes a state again from its path. It must be in the same level as the end of `path`. Ends the search if the
    /// model no longer takes these steps.
    #[cold]
    fn recompute(&self, level: &Level<2>, at: u32, path: &mut LastPath<M>) -> Option<M::State> {
        let mut repeat = || {
            let (mut ancestor, mut steps) = (at, Vec::new());
            while ancestor != NONE && path.last().is_none_or(|(known, _)| *known != ancestor) {
                path.pop();
                let (parent, via) = level.known.predecessor(ancestor)?;
                steps.extend(via.map(|via| (ancestor, StepId(via))));
                ancestor = parent;
            }
            for (number, via) in steps.into_iter().rev() {
                let next = match path.last() {
                    Some((_, state)) => self.step(state, via).and_then(|(_, next)| next),
                    None => self.initial.get(via.0 as usize).cloned(),
                };
                path.push((number, next.ok_or(Error::Changed)?));
            }
            let (_, state) = &path[path.len() - 1];
            let is_same = words(self.fingerprint(state)) == level.known.records.read(at);
            is_same.then(|| state.clone()).ok_or(Error::Changed)
        };
        repeat().map_err(|error| level.fail(error)).ok()
    }

    /// Returns the action of a step, and the next state unless the step panics.
    fn step(&self, state: &M::State, via: StepId) -> Option<(M::Action, Option<M::State>)> {
        let actions = self.actions(state);
        let likely = actions
            .iter()
            .skip((via.0 & INDEX_MASK) as usize)
            .step_by(INDEX_MASK as usize + 1);
        likely.chain(&actions).find_map(|action| {
            let take = || {
                self.next(state, action.clone())
                    .filter(|next| self.is_within(next))
            };
            let next = catch(take).transpose()?.ok();
            let fingerprint = next.as_ref().map_or(0, |next| self.fingerprint(next));
            (step_id(via.0 as usize, fingerprint) == via).then(|| (action.clone(), next))
        })
    }

    /// Tests that each action has the same result twice.
    #[cold]
    fn audit(&self, state: &M::State, actions: &[M::Action]) {
        for action in actions {
            let Ok(both) = catch(|| [(); 2].map(|()| self.next(state, action.clone()))) else {
                continue;
            };
            if self.hasher.hash_one(&both[0]) != self.hasher.hash_one(&both[1]) {
                let (action, state) = (format!("{action:?}"), format!("{state:?}"));
                let results =
                    both.map(|next| next.map_or("nothing".into(), |next| format!("{next:?}")));
                self.error.get_or_init(|| Error::NotDeterministic {
                    action,
                    state,
                    results,
                });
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

    /// Returns the fairness class of an action. By default, all have the same.
    fn class(&self, action: &M::Action) -> u32 {
        self.fairness.map_or(1, |class| class(action))
    }

    #[inline]
    fn fingerprint(&self, state: &M::State) -> u64 {
        self.hash(self.representative_of(state).as_ref().unwrap_or(state))
    }

    #[inline]
    fn representative_of(&self, state: &M::State) -> Option<M::State> {
        self.representative
            .map(|of| watchdog::during(Call::Representative, || of(state)))
    }

    #[inline]
    fn hash(&self, state: &M::State) -> u64 {
        self.hasher.hash_one(state).max(1)
    }
}

/// Returns the step that has led to a state of this level or the previous one.
fn last_step(level: &Level<2>, at: u32) -> LastStep {
    let (parent, via) = level.known.records.link_of(at);
    LastStep {
        fingerprint: from_words(level.known.records.read(at)),
        parent,
        via: StepId(via),
        panic: None,
    }
}

fn publish_states(worker: &mut Worker<u64>, level: &Level<2>) {
    let states = std::mem::take(&mut worker.own);
    if level.defers {
        level.count_words(0, states)
    } else {
        level.count_words(states, 0)
    }
}

fn publish(worker: &mut Worker<u64>, level: &Level<2>) {
    publish_states(worker, level);
    level.totals.generated.fetch_add(
        std::mem::take(&mut worker.tally.generated),
        Ordering::Relaxed,
    );
}
