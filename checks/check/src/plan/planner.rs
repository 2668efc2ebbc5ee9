//! Makes the plan of a request, and the plans that follow from its results.

use std::time::Duration;

use raftlab_actors::{Allowed, Setup};
use raftlab_ask::Question;
use raftlab_common::Failure;
use raftlab_guided::{Guided, Precedent, Probing};
use raftlab_search::Method;
use raftlab_terminal::console::labeled_command;
use raftlab_traces::execution::Execution;
use raftlab_traces::gallery::Counterexample;

use super::bounds::{Ineffective, Refusal};
use super::jobs::{GuidedJob, Job, Plan, World, WorldJob};
use super::{always, method, random, run, weaken, worlds};
use crate::cli::Name;
use crate::request::{Environment, Request, Task};

/// Maximum number of flags that are added to a request whose bounds cannot take effect.
const REMEDIES_MAX: usize = 12;

impl Plan {
    /// Returns the plan of a request.
    ///
    /// # Errors
    ///
    /// Fails if an option would have no effect, or if a question has a mistake.
    pub fn new(request: &Request, environment: &Environment) -> Result<Plan, Failure> {
        let Ineffective { flag, why, .. } = match attempt(request, environment) {
            Ok(plan) => return Ok(plan),
            Err(Refusal::Invalid(failure)) => return Err(failure),
            Err(Refusal::Ineffective(ineffective)) => ineffective,
        };
        let advice = match completed(request.clone(), environment) {
            Some(request) => format!(
                "Remove it, or give it the bounds that it needs:\n{}",
                labeled_command("try", &request.to_string()).trim_end()
            ),
            None => "Remove it.".into(),
        };
        Err(Failure::usage(format!(
            "--{flag} has no effect, because {why}. {advice}"
        )))
    }

    /// Returns the search for the damage after a violation, from whose `precedent` it learns.
    ///
    /// An internal invariant describes how our Raft works, so any change of the design breaks one. This search checks
    /// only what clients rely on: the guarantees, and progress unless the cluster `is_stuck` already.
    #[must_use]
    pub fn damage(&self, is_stuck: bool, precedent: Option<Precedent>) -> Plan {
        let mut search = Guided {
            precedent,
            ..random::for_damage(self)
        };
        if is_stuck {
            search.probing = Probing::default();
        }
        let sample = None;
        self.with_only(Job::Guided(GuidedJob { search, sample }.into()))
    }

    /// Returns the search of a world that is open in the Explorer, for at most this `time`. It uses no reduction that
    /// adds steps, and one thread unless the user has asked for more.
    #[must_use]
    pub fn search_in_explorer(&self, setup: Setup, time: Option<Duration>) -> Plan {
        let world = World {
            place: None,
            setup: setup.with_situations(),
        };
        let method = Method {
            threads: self.request.threads.map_or(1, usize::from),
            timeout: time,
            max_memory: self.environment.memory,
            ..Method::default()
        };

        let control = self
            .without
            .and_then(|rule| run::control(rule, &world.setup, &method));
        let job = WorldJob {
            control,
            ..WorldJob::new(world, method)
        };

        // The page can open any world, so the verdict must not depend on the properties that the command has named.
        Plan {
            request: Request::default(),
            ..self.with_only(Job::World(job.into()))
        }
    }

    /// Returns the search for the answer to a question of the Explorer, `without` a rule. It draws its own worlds, unless
    /// it must go on `after` an execution in a given one.
    ///
    /// # Errors
    ///
    /// Fails if that world has fewer servers than the question names.
    pub fn question_in_explorer(
        &self,
        question: Question,
        without: Option<&'static Counterexample>,
        after: Option<(&Setup, &Execution)>,
    ) -> Result<Plan, Failure> {
        let request = Request {
            threads: self.request.threads,
            ..Request::default()
        };
        let plan = Plan {
            request,
            without,
            ..self.clone()
        };

        let mut search = random::for_question(&plan, question);
        if let Some((setup, execution)) = after {
            search = random::continuing(search, question, &setup.bounds, execution)?;
        }
        Ok(plan.with_only(Job::Question(question, search.into())))
    }
}

/// Returns the plan of a request, or the first reason against it.
fn attempt(request: &Request, environment: &Environment) -> Result<Plan, Refusal> {
    let of_trace = environment.from.as_ref().and_then(|from| from.rule);
    let allowed = request
        .allowances
        .iter()
        .flat_map(|allowance| allowance.names.clone());
    let mut plan = Plan {
        request: method::with_seed_of_walks(request, environment),
        without: request.start.without.or(of_trace),
        allowed: Allowed::new(allowed),
        always: Vec::new(),
        jobs: Vec::new(),
        side_by_side: 0,
        workers: request.threads.map_or(environment.cores, usize::from),
        environment: environment.clone(),
    };

    match (&request.task, &request.start.name) {
        (Task::Plain, _) => run::add_plain(&mut plan)?,
        (Task::Run, Some(Name::OneServer)) => run::add_one_server(&mut plan)?,
        (Task::Run, _) if request.is_random => random::add_random(&mut plan)?,
        (Task::Run, _) => run::add_worlds(&mut plan)?,
        (Task::Weaken { rules, .. }, _) => weaken::add_trials(&mut plan, *rules)?,
        (Task::Ask(question), _) => random::add_question(&mut plan, question)?,
        // The Explorer searches when its page asks for that. Until then, a job only names the world to open.
        (Task::Explore { at: Some(_), .. }, _) => {}
        (Task::Explore { .. }, _) => {
            let first = worlds::of(request, plan.without)?.swap_remove(0);
            let job = WorldJob::new(first, Method::default());
            plan.jobs.push(Job::World(job.into()));
        }
    }
    always::add(&mut plan)?;
    run::add_whole_search(&mut plan);
    run::check_budget(&plan)?;
    Ok(plan)
}

/// Returns a `request` with further flags, which let all its bounds take effect. Returns `None` if that is not possible.
fn completed(mut request: Request, environment: &Environment) -> Option<Request> {
    for _ in 0..REMEDIES_MAX {
        match attempt(&request, environment) {
            Ok(_) => return Some(request),
            Err(Refusal::Invalid(_)) => return None,
            Err(Refusal::Ineffective(flag)) => request.subject.bounds = *flag.remedied,
        }
    }
    None
}
