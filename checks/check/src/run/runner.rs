//! Runs the jobs of a plan.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use parking_lot::Mutex;
use raftlab_actors::{Allowed, Setup};
use raftlab_ask::Question;
use raftlab_common::{Failure, Verdict, exit};
use raftlab_engine::AuditSample;
use raftlab_guided::Guided;
use raftlab_search::{Cancellation, Method, SearchResult, catching_panics, search};
use raftlab_suites::allowances::need_of;
use raftlab_suites::second_opinion::SecondOpinion;
use rayon::ThreadPoolBuilder;
use rayon::prelude::*;

use super::events::{Activity, Done, Event};
use super::outcomes::{AlwaysResult, GuidedResult, MainResult, Outcome, TrialResult, WorldResult};
use super::results::Results;
use crate::plan::{GuidedJob, Job, Plan, Trial, WorldJob, is_same_search};

/// Everything that the jobs of one run share.
struct Shared<'a> {
    plan: &'a Plan,
    observer: &'a (dyn Fn(Event) + Sync),
    /// For each job, the signal that stops it.
    cancellations: Vec<Cancellation>,
    /// Steps that the searches of all jobs test for determinism and symmetry.
    audits: Arc<AuditSample>,
    start: Instant,
    done: Mutex<Done>,
    /// True once a world has shown what the disabled rule protects.
    is_rule_noticed: AtomicBool,
    /// For each job that is a trial, the result of its search with the rule.
    with_rule: Vec<OnceLock<Result<Arc<SearchResult>, Failure>>>,
}

/// Carries out one job.
struct Runner<'a> {
    shared: &'a Shared<'a>,
    /// Position of the job in the plan.
    position: usize,
    /// The plan's allowances, with the record of this job alone.
    allowed: Allowed,
}

/// Carries out a plan, until a job finds a violation or an endless world, or the `cancellation` stops it. The jobs before
/// that one still finish, so the result does not depend on the number of threads.
///
/// # Errors
///
/// Fails if a job cannot use a file or another process. The failure is internal if a search has a bug.
pub fn run<'p>(
    plan: &'p Plan,
    cancellation: &Cancellation,
    observer: &(dyn Fn(Event) + Sync),
) -> Result<Results<'p>, Failure> {
    let shared = Shared {
        plan,
        observer,
        cancellations: plan.jobs.iter().map(|_| cancellation.child()).collect(),
        audits: Arc::default(),
        start: Instant::now(),
        done: Mutex::default(),
        is_rule_noticed: AtomicBool::new(false),
        with_rule: vec![OnceLock::new(); plan.jobs.len()],
    };
    let reductions = plan.request.exhaustive.reduce;
    if reductions.is_some_and(|reductions| reductions.all_premises) {
        shared.audits.include_all();
    }
    let runner = |position| Runner {
        shared: &shared,
        position,
        allowed: plan.allowed.with_new_record(),
    };
    let runners: Vec<_> = (0..plan.jobs.len()).map(runner).collect();
    let attempt = |(position, job): (usize, _)| {
        let outcome = runners[position].attempt(job)?;
        Some(outcome.map(|outcome| (position, outcome)))
    };
    let jobs = || plan.jobs.iter().enumerate();

    let mut outcomes: Vec<(usize, Outcome)> = Vec::new();
    if plan.side_by_side > 0 {
        let pool = ThreadPoolBuilder::new().num_threads(plan.workers).build();
        let pool = pool.map_err(|error| Failure::io(format!("cannot start threads: {error}")))?;

        // `par_bridge` starts the jobs in their order, unlike `par_iter`, but returns the outcomes in any order.
        let overlapping = jobs().take(plan.side_by_side).par_bridge();
        outcomes = pool.install(|| overlapping.filter_map(attempt).collect::<Result<_, _>>())?;
        outcomes.sort_by_key(|(position, _)| *position);
    }
    for outcome in jobs().skip(plan.side_by_side).filter_map(attempt) {
        outcomes.push(outcome?);
    }

    for (position, outcome) in &mut outcomes {
        runners[*position].audit_again(outcome);
    }

    drop_cut_short(&mut outcomes);
    let with_record = |(position, outcome): (usize, _)| {
        let broken = runners[position].allowed.broken();
        (&plan.jobs[position], outcome, broken)
    };
    let outcomes = outcomes.into_iter().map(with_record).collect();
    Ok(Results::new(plan, outcomes, shared.start.elapsed()))
}

/// Keeps only the first outcome that has decided the run and the verified ones before it, if some job has decided it.
fn drop_cut_short(outcomes: &mut Vec<(usize, Outcome)>) {
    if let Some(&(decisive, _)) = outcomes.iter().find(|(_, outcome)| outcome.decides()) {
        outcomes.retain(|(position, outcome)| {
            *position == decisive
                || (*position < decisive && outcome.verdict() == Verdict::Verified)
        });
    }
}

impl Runner<'_> {
    /// Carries out a job, and stops the later ones if it decides the run. After a cancellation, it is left out, unless the
    /// report needs its outcome.
    fn attempt<'p>(&self, job: &'p Job) -> Option<Result<Outcome<'p>, Failure>> {
        let is_needed = self.shared.plan.jobs.len() == 1 || matches!(job, Job::Trial(_));
        if self.cancellation().is_cancelled() && !is_needed {
            return None;
        }

        let outcome = catching_panics(|| self.carry_out(job));
        match &outcome {
            Ok(outcome) if outcome.decides() => self.stop_jobs_from(self.position + 1),
            Ok(_) => {}
            Err(_) => self.stop_jobs_from(0),
        }

        let mut done = self.shared.done.lock();
        done.effort += job.effort();
        done.elapsed = self.shared.start.elapsed();
        if let Ok(Outcome::World(world)) = &outcome {
            done.worlds += 1;
            done.states += world.states();
        }
        Some(outcome)
    }

    fn carry_out<'p>(&self, job: &'p Job) -> Result<Outcome<'p>, Failure> {
        let allowed = &self.allowed;
        Ok(match job {
            Job::World(job) => Outcome::World(self.explore(job)?.into()),
            Job::Always(job) => {
                self.tell(Activity::Checking(job.world.suite().name));
                let start = Instant::now();
                let method = self.stoppable(&job.method);
                let (searched, found) =
                    Question::answer_any_in(&job.questions, &job.world.setup, &method)?;
                let elapsed = start.elapsed();
                Outcome::Always(Box::new(AlwaysResult {
                    job,
                    searched,
                    found,
                    elapsed,
                }))
            }
            Job::Guided(job) => Outcome::Guided(self.sample(job)?.into()),
            Job::Trial(trial) => Outcome::Trial(self.try_rule(trial)?.into()),
            Job::Question(question, search) => {
                let search = self.stoppable_guided(search);
                let watch = |covered: &_| self.tell(Activity::Sampling(&search, covered));
                Outcome::Answer(*question, question.answer(search.clone(), &watch)?.into())
            }
            Job::OneServer(check, without, method) => {
                self.tell(Activity::OneServer(*check));
                let (method, start) = (self.stoppable(method), Instant::now());
                // The limit on states also limits the steps of a sample.
                let must_stop = |steps| {
                    method.must_stop(start) || method.max_states.is_some_and(|max| steps >= max)
                };
                Outcome::Server(check.run(*without, allowed, &must_stop))
            }
            Job::SecondOpinion(main, method) => {
                self.tell(Activity::SecondOpinion);
                Outcome::SecondOpinion(SecondOpinion::run(main, allowed, &self.stoppable(method))?)
            }
        })
    }

    /// Searches all states of a world, and makes the searches that follow from its result.
    fn explore<'p>(&self, job: &'p WorldJob) -> Result<WorldResult<'p>, Failure> {
        let name = job.world.suite().name;
        let mut world = WorldResult {
            job,
            is_sampled: !self.shared.audits.is_complete(),
            result: self.search(name, &job.world.setup, &job.method),
            control: None,
            main: None,
        };
        let result = match &world.result {
            Ok(result) => result,
            // An internal error becomes the verdict of this world, and the run goes on. Any other failure would also end
            // the next search, so it ends the run.
            Err(failure) if failure.exit == exit::INTERNAL => return Ok(world),
            Err(failure) => return Err(failure.clone()),
        };

        if let Some((setup, method)) = &job.control
            && result.verdict() == Verdict::Verified
            && !self.shared.is_rule_noticed.load(Ordering::Relaxed)
        {
            let verdict = self.search(name, setup, method)?.verdict();
            self.shared
                .is_rule_noticed
                .fetch_or(verdict == Verdict::Violated, Ordering::Relaxed);
            world.control = Some(verdict);
        }

        if let Some((check, method)) = &job.refutation
            && result.has_verified(check.property)
            && result.verdict() != Verdict::Vacuous
        {
            self.tell(Activity::Refuting(check));
            let refutation = check.refute(&result.setup.bounds, &self.stoppable(method))?;
            let main = MainResult::new(check, result, method.engine, &refutation);
            (self.shared.observer)(Event::Main(&main));
            world.main = Some(main);
        }
        Ok(world)
    }

    /// Searches a world again, if it has relied on a sample of steps for symmetry, and another world has shown that the
    /// servers are not symmetric. This time every step is tested.
    fn audit_again(&self, outcome: &mut Outcome) {
        let Outcome::World(world) = outcome else {
            return;
        };
        let has_relied =
            |result: &SearchResult| result.report.symmetry > 1 && result.violation.is_none();
        if !(world.is_sampled
            && self.shared.audits.is_complete()
            && world.result.as_ref().is_ok_and(has_relied))
        {
            return;
        }

        let WorldJob {
            world: searched,
            method,
            ..
        } = world.job;
        world.result =
            catching_panics(|| self.search(searched.suite().name, &searched.setup, method));
        world.main.take_if(|_| {
            !world
                .result
                .as_ref()
                .is_ok_and(|result| result.verdict() == Verdict::Verified)
        });
        if outcome.decides() {
            self.stop_jobs_from(self.position + 1);
        }
    }

    /// Makes a guided search. It shrinks a violation, and repeats a sample that has found none without its rule.
    fn sample<'p>(&self, job: &'p GuidedJob) -> Result<GuidedResult<'p>, Failure> {
        let search = self.stoppable_guided(&job.search);
        let watch = |covered: &_| self.tell(Activity::Sampling(&search, covered));
        let (first, covered) = search.search(&watch)?;

        let mut result = GuidedResult {
            job,
            covered,
            found: None,
            without_rule: Verdict::Verified,
        };
        if let Some(first) = first {
            self.tell(Activity::Shrinking);
            result.found = Some(search.shrink(first, &|_| true)?);
        } else if let Some(sample) = job.sample.filter(|_| result.covered.stopped_by.is_none()) {
            let allowed = &self.allowed;
            result
                .covered
                .unreached
                .retain(|witness| !allowed.excuses(witness.name));
            result.without_rule = match sample.refute(search.method)? {
                Verdict::Vacuous
                    if sample
                        .rule
                        .is_some_and(|rule| allowed.excuses(need_of(rule))) =>
                {
                    Verdict::Verified
                }
                verdict => verdict,
            };
        }
        Ok(result)
    }

    /// Searches the world of a rule without it, and with it.
    fn try_rule<'p>(&self, trial: &'p Trial) -> Result<TrialResult<'p>, Failure> {
        let without_rule = self.search(trial.entry.name, &trial.without_rule, &trial.method)?;
        (self.shared.observer)(Event::WithoutRule(trial, &without_rule));

        // The first trial that needs a shared search runs it.
        let is_shared = |job: &Job| matches!(job, Job::Trial(other) if is_same_search(&other.with_rule, &trial.with_rule));
        let first_sharing = self
            .shared
            .plan
            .jobs
            .iter()
            .position(is_shared)
            .unwrap_or_default();
        let with_rule = self.shared.with_rule[first_sharing].get_or_init(|| {
            let result = self.search("all rules enabled", &trial.with_rule, &trial.method);
            result.map(Arc::new)
        });

        let result = TrialResult {
            trial,
            without_rule,
            with_rule: with_rule.clone()?,
        };
        (self.shared.observer)(Event::Tried(&result));
        Ok(result)
    }

    fn search(&self, name: &str, setup: &Setup, method: &Method) -> Result<SearchResult, Failure> {
        let watch = |progress: &_| self.tell(Activity::Exploring(name, progress));
        let setup = Setup {
            allowed: self.allowed.clone(),
            ..setup.clone()
        };
        search(name, setup, &self.stoppable(method), &watch)
    }

    fn cancellation(&self) -> &Cancellation {
        &self.shared.cancellations[self.position]
    }

    fn stop_jobs_from(&self, first: usize) {
        let later = self.shared.cancellations.iter().skip(first);
        later.for_each(Cancellation::cancel);
    }

    fn tell(&self, activity: Activity) {
        let done = *self.shared.done.lock();
        (self.shared.observer)(Event::Working(done, activity));
    }

    /// Returns a `method` that obeys the cancellation of this job, and shares the run's sample of audits.
    fn stoppable(&self, method: &Method) -> Method {
        Method {
            cancellation: self.cancellation().clone(),
            audits: Arc::clone(&self.shared.audits),
            ..method.clone()
        }
    }

    fn stoppable_guided(&self, search: &Guided) -> Guided {
        Guided {
            allowed: self.allowed.clone(),
            method: self.stoppable(&search.method),
            ..search.clone()
        }
    }
}
