//! The outcome of each kind of job.

use std::sync::Arc;
use std::time::Duration;

use raftlab_actors::Bounds;
use raftlab_ask::{Answer, Example, Question};
use raftlab_common::{Failure, Verdict};
use raftlab_guided::{Covered, Found, OneWorld};
use raftlab_one_server::ServerResult;
use raftlab_search::{Engine, SearchResult};
use raftlab_suites::allowances::need_of;
use raftlab_suites::catalogue::Suite;
use raftlab_suites::experiment::Experiment;
use raftlab_suites::main_checks::MainCheck;
use raftlab_suites::second_opinion::SecondOpinion;

use crate::plan::{AlwaysJob, GuidedJob, Stage, Trial, WorldJob};

/// The outcome of one job.
pub(super) enum Outcome<'p> {
    World(Box<WorldResult<'p>>),
    Always(Box<AlwaysResult<'p>>),
    Guided(Box<GuidedResult<'p>>),
    Answer(Question, Box<Answer<Covered>>),
    Trial(Box<TrialResult<'p>>),
    Server(ServerResult),
    SecondOpinion(SecondOpinion),
}

/// Result of one world.
pub struct WorldResult<'p> {
    /// The job.
    pub job: &'p WorldJob,
    /// True if the search began while only a sample of steps was tested for symmetry.
    pub(super) is_sampled: bool,
    /// The result, or the bug that ended the search.
    pub result: Result<SearchResult, Failure>,
    /// Verdict of the job's control, if that was searched.
    pub control: Option<Verdict>,
    /// Result for the job's main property, if that holds.
    pub main: Option<MainResult>,
}

/// Result for a main property: whether it holds in its world, and whether it fails without its rule.
#[derive(Clone)]
pub struct MainResult {
    /// The property, and its rule.
    pub check: &'static MainCheck,
    /// World in which it holds.
    pub bounds: Bounds,
    /// Checker that has searched without the rule.
    pub engine: Engine,
    /// World of the search without the rule.
    pub refuted_in: Bounds,
    /// Property that fails without the rule, and after how many steps. `None` if none was found to fail.
    pub failure: Option<(&'static str, usize)>,
    /// True if the property is allowed not to hold.
    pub is_allowed: bool,
    /// VACUOUS if the property holds even without its rule, because it then proves nothing about that rule.
    pub verdict: Verdict,
}

/// Result for the user's own invariants in one world.
pub struct AlwaysResult<'p> {
    /// The job.
    pub job: &'p AlwaysJob,
    /// What was searched.
    pub searched: OneWorld,
    /// An expression, with an execution after which it is false, or ends in an error.
    pub found: Option<(Question, Example)>,
    /// Duration of the search.
    pub elapsed: Duration,
}

/// Result of a guided search for a violation.
pub struct GuidedResult<'p> {
    /// The job.
    pub job: &'p GuidedJob,
    /// What was searched.
    pub covered: Covered,
    /// Violation, after shrinking.
    pub found: Option<Found>,
    /// Verdict of the sample's repetition without its rule. VERIFIED if there was none.
    pub without_rule: Verdict,
}

/// Results of the two searches for one rule.
pub struct TrialResult<'p> {
    /// The job.
    pub trial: &'p Trial,
    /// Result of the first search.
    pub without_rule: SearchResult,
    /// Result of the second search, which several trials can share.
    pub with_rule: Arc<SearchResult>,
}

impl Outcome<'_> {
    pub fn verdict(&self) -> Verdict {
        match self {
            Outcome::World(world) => world.verdict(),
            Outcome::Always(result) => result.verdict(),
            Outcome::Guided(guided) => guided.verdict(),
            // An answer says nothing about what was not searched.
            Outcome::Answer(..) => Verdict::Incomplete,
            Outcome::Trial(trial) => trial.experiment().verdict(),
            Outcome::Server(result) => result.verdict(),
            Outcome::SecondOpinion(opinion) => opinion.verdict(),
        }
    }

    /// Returns whether this ends the run: a violation, or a search that would never end because a field of the state
    /// keeps growing. Trials have nothing to do with each other, so none ends the others.
    pub fn decides(&self) -> bool {
        match self {
            Outcome::Trial(_) => false,
            Outcome::World(world)
                if world.result.as_ref().is_ok_and(|result| result.is_endless) =>
            {
                true
            }
            _ => self.verdict() == Verdict::Violated,
        }
    }
}

impl WorldResult<'_> {
    /// Returns the verdict.
    pub fn verdict(&self) -> Verdict {
        self.result
            .as_ref()
            .map_or(Verdict::Error, SearchResult::verdict)
    }

    /// Returns the number of states that were visited.
    pub fn states(&self) -> u64 {
        let result = self.result.as_ref();
        result.map_or(0, |result| result.report.progress.states)
    }

    /// Returns the suite under which reports list this world.
    pub fn suite(&self) -> &'static Suite {
        self.job.world.suite()
    }

    /// Returns the bounds of the world.
    pub fn bounds(&self) -> &Bounds {
        &self.job.world.setup.bounds
    }
}

impl MainResult {
    /// Combines the search of a `world` that shows the property to hold with the search without its rule.
    pub(super) fn new(
        check: &'static MainCheck,
        world: &SearchResult,
        engine: Engine,
        refutation: &SearchResult,
    ) -> MainResult {
        let allowed = &world.setup.allowed;
        let violation = refutation.violation.as_ref();
        let failure = violation
            .filter(|_| check.is_violated_in(refutation))
            .map(|violation| (violation.property.name, violation.steps()));
        let verdict = if failure.is_some() {
            Verdict::Verified
        } else if violation.is_some() || refutation.is_complete() {
            if allowed.excuses(need_of(check.rule)) {
                Verdict::Verified
            } else {
                Verdict::Vacuous
            }
        } else {
            Verdict::Incomplete
        };

        MainResult {
            check,
            bounds: world.setup.bounds.clone(),
            engine,
            refuted_in: refutation.setup.bounds.clone(),
            failure,
            is_allowed: allowed.has(check.property.name),
            verdict,
        }
    }
}

impl AlwaysResult<'_> {
    /// Returns the verdict, as far as it depends on this world alone.
    pub fn verdict(&self) -> Verdict {
        match (&self.found, self.searched.limit) {
            (Some(_), _) => Verdict::Violated,
            (None, Some(_)) => Verdict::Incomplete,
            (None, None) => Verdict::Verified,
        }
    }
}

impl GuidedResult<'_> {
    /// Returns the verdict. A sample only adds to exhaustive searches, so it need not make that INCOMPLETE.
    pub fn verdict(&self) -> Verdict {
        if self.found.is_some() {
            Verdict::Violated
        } else if self.job.sample.is_none() || self.covered.stopped_by.is_some() {
            Verdict::Incomplete
        } else if self.covered.unreached.is_empty() {
            self.without_rule
        } else {
            Verdict::Vacuous
        }
    }

    /// Returns whether the search was stopped, or has finished.
    pub fn stage(&self) -> Stage {
        match self.covered.stopped_by {
            Some(_) => Stage::Stopped,
            None => Stage::Finished,
        }
    }

    /// Returns the seed of the search.
    pub fn seed(&self) -> u64 {
        self.job.search.method.seed
    }
}

impl TrialResult<'_> {
    /// Returns the two results as one experiment.
    pub fn experiment(&self) -> Experiment<'_> {
        Experiment {
            entry: &self.trial.entry,
            without_rule: &self.without_rule,
            with_rule: &self.with_rule,
        }
    }
}
