//! A plan, and its jobs.

use raftlab_actors::{Allowed, Bounds, Setup};
use raftlab_ask::Question;
use raftlab_core::Rule;
use raftlab_guided::{DEFAULT_BUDGET, Guided};
use raftlab_one_server::ServerCheck;
use raftlab_search::Method;
use raftlab_suites::catalogue::{Place, Suite};
use raftlab_suites::main_checks::MainCheck;
use raftlab_suites::samples::{Sample, Subject};
use raftlab_traces::gallery::Counterexample;

use crate::request::{Environment, Request};

/// The suite of a world that is not from the catalogue.
const OWN_WORLD: &Suite = &Suite {
    name: "custom",
    explores: "the world of the given bounds",
    why: "a safety property is violated",
    quick: &[],
    deep: &[],
};

/// The jobs of a command.
#[derive(Clone)]
pub struct Plan {
    /// The request that repeats these searches.
    pub request: Request,
    /// The rule that is disabled in all jobs: that of `--without`, or of the trace of `--from`.
    pub without: Option<&'static Counterexample>,
    /// The names that `--allow` has given.
    pub allowed: Allowed,
    /// The expressions of `--always`.
    pub always: Vec<Question>,
    /// The jobs, in the order in which they start.
    pub jobs: Vec<Job>,
    /// Number of the first jobs that run side by side. The others then run one after another.
    pub side_by_side: usize,
    /// Number of jobs that can run side by side at any moment.
    pub workers: usize,
    pub(super) environment: Environment,
}

/// One piece of work.
#[derive(Clone)]
pub enum Job {
    /// The search of all states of one world.
    World(Box<WorldJob>),
    /// The search of one world for a state in which an expression is false.
    Always(Box<AlwaysJob>),
    /// A guided search for a violation.
    Guided(Box<GuidedJob>),
    /// A guided search for an answer.
    Question(Question, Box<Guided>),
    /// The two searches for one rule of `check weaken`.
    Trial(Box<Trial>),
    /// A test of a single server, which may lack a rule.
    OneServer(ServerCheck, Option<Rule>, Method),
    /// The comparison of our engine with stateright's, in the [small world](MainCheck::small) of a main property. It
    /// chooses its own reductions.
    SecondOpinion(&'static MainCheck, Method),
}

/// A world, with what is checked in it.
#[derive(Clone)]
pub struct World {
    /// Place of the starting world in the catalogue, if it is from there.
    pub place: Option<Place>,
    /// Bounds, disabled rule, properties and witnesses. If it is `unreduced`, no reduction of a method applies.
    pub setup: Setup,
}

/// The search of all states of one world, and the searches that follow if it finds no violation.
#[derive(Clone)]
pub struct WorldJob {
    /// The world.
    pub world: World,
    /// Its position among the worlds of the plan, in the order of reports.
    pub position: usize,
    /// Engine, reductions and limits. [`raftlab_search`] says which reductions then apply.
    pub method: Method,
    /// The main property that this world shows to hold, and how to search for its violation without its rule.
    pub refutation: Option<(&'static MainCheck, Method)>,
    /// The search for the property that the disabled rule protects, if the first one leaves that out. If it holds, too,
    /// then the world says nothing about the rule. It is skipped once another world has shown the violation.
    pub control: Option<(Setup, Method)>,
}

/// The search of all states of one world for the user's own invariants.
#[derive(Clone)]
pub struct AlwaysJob {
    /// The world.
    pub world: World,
    /// The invariants.
    pub questions: Vec<Question>,
    /// Threads and limits.
    pub method: Method,
}

/// A guided search for a violation.
#[derive(Clone)]
pub struct GuidedJob {
    /// Properties, limits on the worlds, and budget.
    pub search: Guided,
    /// The sample of a run of all suites that this is, if any. It is then [repeated](Sample::refute) without its rule.
    pub sample: Option<&'static Sample>,
}

/// The two searches for one rule.
#[derive(Clone)]
pub struct Trial {
    /// The request for only this rule.
    pub request: Request,
    /// Entry of the gallery, with the bounds of this search.
    pub entry: Counterexample,
    /// World and properties of the first search.
    pub without_rule: Setup,
    /// World and properties of the second search. Trials in which they are the same share its result.
    pub with_rule: Setup,
    /// Engine, reductions and limits of both.
    pub method: Method,
}

impl Plan {
    /// Returns the jobs that search all states of a world.
    pub fn worlds(&self) -> impl Iterator<Item = &WorldJob> {
        self.jobs.iter().filter_map(|job| match job {
            Job::World(job) => Some(&**job),
            _ => None,
        })
    }

    /// Returns the world of the user's bounds, with which the search for the answer to a question begins.
    pub fn first_world(&self) -> Option<&Bounds> {
        match self.jobs.first()? {
            Job::Question(_, search) => search.first_world.as_ref(),
            _ => None,
        }
    }

    /// Returns whether all suites run as they are, with the jobs that belong to no world.
    pub fn is_whole(&self) -> bool {
        self.worlds().any(|job| job.refutation.is_some())
    }

    /// Returns the sum of the [efforts](Job::effort) of its jobs.
    pub fn effort(&self) -> u64 {
        self.jobs.iter().map(Job::effort).sum()
    }

    /// Returns the files of the core that have changed since its last whole search.
    pub fn changed_files(&self) -> &[String] {
        &self.environment.changed_files
    }

    /// Returns the plan with only this `job`.
    pub(super) fn with_only(&self, job: Job) -> Plan {
        Plan {
            always: Vec::new(),
            jobs: vec![job],
            side_by_side: 0,
            ..self.clone()
        }
    }
}

impl Job {
    /// Returns a rough measure of its duration, from which the remaining time is estimated. The unit is a small world.
    pub fn effort(&self) -> u64 {
        match self {
            Job::World(job) if job.refutation.is_some() => 30,
            Job::World(_) | Job::Question(..) | Job::Trial(_) => 1,
            Job::Always(_) | Job::OneServer(..) | Job::SecondOpinion(..) => 8,
            Job::Guided(job) => 1 + 1500 * job.search.budget / DEFAULT_BUDGET,
        }
    }
}

impl World {
    /// Returns the world at this `place` in the catalogue.
    pub(super) fn at(place: Place) -> World {
        World {
            place: Some(place),
            setup: place.scope().setup(),
        }
    }

    /// Returns the suite under which reports list this world.
    pub fn suite(&self) -> &'static Suite {
        self.place.map_or(OWN_WORLD, |place| place.suite)
    }
}

impl GuidedJob {
    /// Returns whether this is the search for the damage with which a run ends.
    pub fn is_whole_search(&self) -> bool {
        self.has_subject(Subject::Damage)
    }

    /// Returns whether this is the sample with this `subject`.
    pub fn has_subject(&self, subject: Subject) -> bool {
        self.sample.is_some_and(|sample| sample.subject == subject)
    }
}

impl WorldJob {
    /// Returns the job of a single search, which no other one follows.
    pub(super) fn new(world: World, method: Method) -> WorldJob {
        WorldJob {
            world,
            position: 0,
            method,
            refutation: None,
            control: None,
        }
    }
}
