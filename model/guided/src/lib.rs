//! The guided search: a random search that chooses its own worlds.
//!
//! **Problem.** The damage of a bug usually needs several terms and one or two features. No list of worlds that are small
//! enough for an exhaustive search has every such combination.
//!
//! **Idea.** Pay *visits* to many random worlds, each of which has some of the features (swarm testing: Groce et al.,
//! 2012). Within a world, keep the states that show something new, and go on from those that were rarely tried
//! (Go-Explore: Ecoffet et al., 2021). Prefer the states with a *clue*: an internal invariant was broken on the way there,
//! or parts of a question are true. The smallest world that shows a clue becomes a *lead*, from which later worlds are
//! derived. Some of these are searched breadth first. The violation that has led to the search, its *precedent*, is a
//! lead from the start.
//!
//! **Rule.** The search knows the guarantees, and the events of the model. It does not know the design: who takes a
//! request, how large a quorum is, or which fields and messages there are. It learns these from the steps that it takes.
//!
//! **Repeatable.** The budget counts work, and not time. Visits have numbers, and each is planned from the results of
//! those that are a certain number of visits before it. So neither the number of threads nor their timing changes the result.
//!
//! | module | subject |
//! |---|---|
//! | `planner` | which world comes next |
//! | `lead` | what a world needs for a clue to appear |
//! | `worlds` | drawing a world |
//! | `extent` | the highest limits of the worlds so far |
//! | `visit` | the search within one world |
//! | `one_world` | the breadth-first search of one world |
//! | `rounds`, `causes`, `group` | the random choice of steps |
//! | `archive` | the states from which a visit goes on |
//! | `traits`, `shape` | what the search sees of a state |
//! | `cluster` | the steps of the model's actors, with a cache |
//! | `judge` | the properties and clues of a state |
//! | `probe` | progress from some of the states |
//! | `question` | the evaluation of a question, with a cache |
//! | `story` | repeating an execution in another world |
//! | `shrink` | making an example short |

mod archive;
mod causes;
mod cluster;
mod extent;
mod group;
mod judge;
mod lead;
mod one_world;
mod planner;
mod probe;
mod question;
mod rounds;
mod shape;
mod shrink;
mod story;
mod traits;
mod visit;
mod worlds;

use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant};

use raftlab_actors::witness::READ_AFTER_WRITE;
use raftlab_actors::{
    Action, Allowed, Bounds, FeaturePairs, MessageKinds, Property, Setup, Violation, Weakening,
    Witness,
};
use raftlab_common::Failure;
use raftlab_core::Map;
use raftlab_engine::Limit;

use self::cluster::Cluster;
pub use self::extent::Extent;
use self::judge::{Judge, Mistakes};
pub use self::one_world::OneWorld;
use self::planner::Planner;
pub use self::probe::Probing;
pub use self::shrink::without_needless_steps;
use self::story::Story;
use self::visit::{Visit, Visited};
pub use self::worlds::drawn_worlds;
use raftlab_search::{Method, catching_panics, failed};

/// An amount of work. The unit is about what a step costs that the cache knows.
pub type Work = u64;

/// The work of less than a minute on two cores.
pub const DEFAULT_BUDGET: Work = 400_000_000;

/// Returns how many visits are planned before the result of the one with this `number` is known. No more threads than
/// this can help. At first they are few, so that an early clue is soon followed.
fn lookahead(number: u64) -> u64 {
    (4 + number / 32).min(24)
}

/// What a guided search looks for, where, and for how long.
#[derive(Clone)]
pub struct Guided {
    /// The only properties to check in every state. If this is empty, all safety properties are checked.
    pub focus: Vec<&'static Property>,
    /// The way in which progress is checked.
    pub probing: Probing,
    /// What may be broken without being a result. It is still a clue, so the search for the guarantees takes the same steps.
    pub allowed: Allowed,
    /// Disabled rule.
    pub weakening: Option<Weakening>,
    /// Situations of which the result says whether they were reached.
    pub situations: Vec<&'static Witness>,
    /// Limits on the worlds.
    pub given: Arc<dyn GivenBounds>,
    /// World whose breadth-first search is the first visit. If it is too large for that, it gets half of the random
    /// visits, until half of the budget is spent.
    pub first_world: Option<Bounds>,
    /// Execution that has broken something else. Early visits often go on from it, in worlds that have its features.
    pub precedent: Option<Precedent>,
    /// Steps with which every execution begins. Only a question that skips them may have these.
    pub prefix: Option<Vec<Action>>,
    /// Work after which the search has done its duty.
    pub budget: Work,
    /// What the search is for.
    pub aim: Aim,
    /// Seed, threads and cancellation.
    pub method: Method,
}

/// The violation that has led to a search for the damage.
#[derive(Clone, Debug)]
pub struct Precedent {
    /// A world that has all its features.
    pub bounds: Bounds,
    /// Its steps in that world. There are none if no cluster has shown it.
    pub actions: Vec<Action>,
}

/// What a guided search is for. That decides when it ends without a violation, and what it prefers.
#[derive(Clone, Copy, Debug, Default)]
pub enum Aim {
    /// A violation, until the budget is spent.
    #[default]
    Violation,
    /// A violation, until the budget is spent, or else any internal invariant that was seen to be broken.
    ViolationOrMistake,
    /// A violation, until the search is cancelled.
    OpenEnded,
    /// A violation, or else all [`Guided::situations`].
    Situations {
        /// Work beyond the budget that it may do as long as one of them has not been reached.
        patience: Work,
        /// Situations that lead to a deep one. The search prefers executions that have passed many of them, in this order.
        waypoints: &'static [&'static Witness],
    },
    /// A violation, or else the use of every two features together. No world is searched exhaustively.
    Pairs,
}

/// The bounds that a user has given.
pub trait GivenBounds: Send + Sync {
    /// Returns a `drawn` world with the given bounds in place of its own, or `None` if they make no sense there.
    fn applied_to(&self, drawn: &Bounds) -> Option<Bounds>;

    /// Returns whether an example may have these bounds, which are lower than those that it was found in.
    fn allows(&self, lower: &Bounds) -> bool;
}

/// The bounds of a user who has given none.
pub struct AnyWorld;

impl GivenBounds for AnyWorld {
    fn applied_to(&self, drawn: &Bounds) -> Option<Bounds> {
        Some(drawn.clone())
    }

    fn allows(&self, _: &Bounds) -> bool {
        true
    }
}

/// Bounds that leave a single world, in which an example stays.
pub struct Only(pub Bounds);

impl GivenBounds for Only {
    fn applied_to(&self, _: &Bounds) -> Option<Bounds> {
        Some(self.0.clone())
    }

    fn allows(&self, lower: &Bounds) -> bool {
        *lower == self.0
    }
}

/// A violation, with its world.
#[derive(Debug)]
pub struct Found {
    /// Bounds of the world.
    pub bounds: Bounds,
    /// The violation, which a replay on the stateright model has confirmed.
    pub violation: Violation,
}

/// What a guided search has covered.
#[derive(Clone, Debug, Default)]
pub struct Covered {
    /// Number of different worlds in which random steps were taken.
    pub worlds: u64,
    /// Number of those steps.
    pub steps: u64,
    /// Highest limits of the worlds that were searched.
    pub extent: Extent,
    /// Worlds that were searched completely, each with its number of states.
    pub complete: Vec<(Bounds, u64)>,
    /// Pairs of features that some execution has used together.
    pub pairs: FeaturePairs,
    /// Kinds of message that have arrived.
    pub delivered: MessageKinds,
    /// Those of [`Guided::situations`] that were never reached.
    pub unreached: Vec<&'static Witness>,
    /// Highest number of stages of a sequence that an execution has met.
    pub stages_met: usize,
    /// True if a stuck cluster was found.
    pub is_stuck: bool,
    /// Work so far.
    pub work: Work,
    /// Time so far, without that for shrinking.
    pub elapsed: Duration,
    /// The limit that has stopped the search before the end of its budget, if one has.
    pub stopped_by: Option<Limit>,
}

impl Guided {
    /// Returns the search for a violation of these properties, in any world, with the default budget.
    pub fn new(focus: Vec<&'static Property>, method: Method) -> Guided {
        Guided {
            focus,
            probing: Probing::default(),
            allowed: Allowed::default(),
            weakening: None,
            situations: Vec::new(),
            given: Arc::new(AnyWorld),
            first_world: None,
            precedent: None,
            prefix: None,
            budget: DEFAULT_BUDGET,
            aim: Aim::Violation,
            method,
        }
    }

    /// Searches until a property is violated, the budget is spent, or the search is cancelled. `watch` receives the
    /// progress. The violation may be long: see [`shrink`](Guided::shrink).
    ///
    /// # Errors
    ///
    /// Fails if no world has the given bounds. The failure is internal if a property panics, or if a replay does not
    /// confirm a violation.
    pub fn search(&self, watch: &dyn Fn(&Covered)) -> Result<(Option<Found>, Covered), Failure> {
        // The visits that are still running when the result is known must stop, too.
        let mut of_workers = self.clone();
        of_workers.method.cancellation = self.method.cancellation.child();

        let (to_workers, waiting) = mpsc::channel::<Visit>();
        let (finished, results) = mpsc::channel();
        let waiting = Mutex::new(waiting);
        let next_visit = || waiting.lock().ok()?.recv().ok();

        std::thread::scope(|scope| {
            for _ in 0..self.method.threads.max(1) {
                scope.spawn(|| {
                    while let Some(visit) = next_visit() {
                        let result = catching_panics(|| visit.run(&of_workers));
                        let _ = finished.send((visit.number, result));
                    }
                });
            }

            let outcome = self.coordinate(&to_workers, &results, watch);
            of_workers.method.cancellation.cancel();
            drop(to_workers);
            outcome
        })
    }

    /// Hands visits to the workers, and takes in their results in the order of their numbers.
    fn coordinate(
        &self,
        to_workers: &mpsc::Sender<Visit>,
        results: &mpsc::Receiver<(u64, Result<Visited, Failure>)>,
        watch: &dyn Fn(&Covered),
    ) -> Result<(Option<Found>, Covered), Failure> {
        let start = Instant::now();
        let mut planner = Planner::new(self);
        let mut early_results = Map::new();
        let mut next_to_plan = 0;
        let mut number = 0;
        let mut stuck = None;

        // After a cancellation, the visits that are planned end at once, but one of them may have found a violation.
        loop {
            while next_to_plan < number + lookahead(number) && !self.method.is_interrupted() {
                to_workers
                    .send(planner.plan(next_to_plan)?)
                    .map_err(failed)?;
                next_to_plan += 1;
            }
            if number == next_to_plan {
                break;
            }

            let mut visited = loop {
                if let Some(result) = early_results.remove(&number) {
                    break result?;
                }
                if let Ok((finished, result)) = results.recv_timeout(Duration::from_millis(200)) {
                    early_results.insert(finished, result);
                }
                planner.covered.elapsed = start.elapsed();
                watch(&planner.covered);
            };
            number += 1;

            if let Some(found) = visited.stuck.take() {
                let claim = found.violation.property;
                planner.note_stuck(claim);
                stuck = stuck.or((!self.allowed.has(claim.name)).then_some(found));
            }
            let found = visited.found.take();
            let found = found.or_else(|| stuck.take_if(|_| self.ends_when_stuck()));
            planner.learn(visited);
            if found.is_some() {
                return Ok((found, planner.covered));
            }
            if self.has_done_its_duty(&planner.covered) && !matches!(self.aim, Aim::OpenEnded) {
                break;
            }
        }

        if !self.has_done_its_duty(&planner.covered) {
            planner.covered.stopped_by = Some(self.method.cancellation.limit());
        }
        if stuck.is_some() {
            return Ok((stuck, planner.covered));
        }
        let mistake = planner
            .simplest_lead(|lead| lead.clue.mistakes.go_beyond(&self.allowed))
            .filter(|_| matches!(self.aim, Aim::ViolationOrMistake))
            .map(|lead| lead.violation(self));
        Ok((mistake.transpose()?, planner.covered))
    }

    /// Returns whether a stuck cluster ends the search. One for certain safety properties goes on: they matter more.
    fn ends_when_stuck(&self) -> bool {
        self.probing.is_goal || self.focus.is_empty()
    }

    /// Returns whether the search is about a property that only a read after a write can violate.
    fn looks_for_stale_reads(&self) -> bool {
        let mut witnesses = self.focus.iter().filter_map(|property| property.witness);
        !self.probing.is_goal && witnesses.any(|witness| witness.name == READ_AFTER_WRITE.name)
    }

    fn has_done_its_duty(&self, covered: &Covered) -> bool {
        let extra = match self.aim {
            Aim::Situations { patience, .. } if !covered.unreached.is_empty() => patience,
            _ => 0,
        };
        covered.work >= self.budget + extra
    }

    /// Returns the cluster of one world, whose judge also looks for the `suspected` mistakes.
    fn cluster(&self, bounds: Bounds, suspected: Mistakes) -> Cluster {
        let setup = self.setup(bounds);
        let mut judge = Judge::with_clues(&setup, suspected);
        if let Aim::Situations { waypoints, .. } = self.aim {
            judge.waypoints = waypoints;
        }
        Cluster::new(setup, judge, &self.prefix())
    }

    fn prefix(&self) -> Story {
        self.prefix.as_deref().map_or_default(Story::of_actions)
    }

    /// Returns the setup for random steps in one world. It has no reductions: they only help a search that stores all states.
    fn setup(&self, bounds: Bounds) -> Setup {
        let mut setup = Setup {
            weakening: self.weakening,
            focus: self.focus.clone(),
            allowed: self.allowed.clone(),
            unreduced: true,
            ..Setup::new(bounds)
        };
        setup.idle_steps = setup.needs_history();
        setup
    }
}
