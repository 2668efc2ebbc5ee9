//! The jobs of plain `check`, and of `check run` without `--random`.

use raftlab_actors::Setup;
use raftlab_common::Failure;
use raftlab_core::Rule;
use raftlab_guided::Guided;
use raftlab_one_server::ServerCheck;
use raftlab_search::{Engine, Method};
use raftlab_suites::catalogue::{Place, Tier, mixes};
use raftlab_suites::main_checks::{MAIN_CHECKS, MainCheck};
use raftlab_suites::samples::{GLANCE, PROGRESS, SAMPLES, WHOLE_SEARCH};
use raftlab_traces::gallery::Counterexample;

use super::bounds::Refusal;
use super::jobs::{GuidedJob, Job, Plan, World, WorldJob};
use super::turns::in_turns;
use super::{method, random, worlds};
use crate::cli::{Name, ONE_SERVER, StartArgs};
use crate::request::{Request, Task};

/// Number of states at which plain `check` leaves a world unfinished, and goes on with the others. No world of the quick
/// tier has a quarter as many, but an edit of the core can make them many times larger, or endless.
const QUICK_STATES_MAX: u64 = 2_000_000;

/// Number of states at which a run of several worlds gives up on the separate search of one. That search uses few
/// reductions, so most worlds would take minutes.
const SEPARATE_STATES_MAX: u64 = 100_000;

/// Adds the jobs of plain `check`. They are those of `check run all`, but have a limit on states, and always run side by
/// side on one thread each.
pub fn add_plain(plan: &mut Plan) -> Result<(), Refusal> {
    plan.request.task = Task::Run;
    plan.request.start.name = Some(Name::All);
    let method = Method {
        threads: 1,
        max_states: Some(QUICK_STATES_MAX),
        separate_states_max: Some(SEPARATE_STATES_MAX),
        ..method::of(plan)
    };

    let worlds = worlds::of(&plan.request, None)?;
    let worlds = world_jobs(worlds, &method, None);
    plan.jobs = all_suites(worlds, Tier::Quick, &method).concat();
    run_side_by_side(plan, &method)
}

/// Lets all jobs overlap. If they are those of all suites on a changed core, adds a few cheap ones with this `method`,
/// and puts the most promising ones first.
fn run_side_by_side(plan: &mut Plan, method: &Method) -> Result<(), Refusal> {
    if plan.is_whole() && !plan.changed_files().is_empty() {
        let seed = plan.request.seed.unwrap_or(0);
        let glance = GuidedJob {
            search: GLANCE.guided(Method {
                seed,
                ..method.clone()
            }),
            sample: Some(&GLANCE),
        };
        plan.jobs.push(Job::Guided(glance.into()));

        for (position, place) in (plan.worlds().count()..).zip(mixes::cheapest_of_deep_tier()) {
            let world = worlds::changed(&World::at(place), &plan.request, None)?;
            let job = WorldJob {
                position,
                ..WorldJob::new(world, method.clone())
            };
            plan.jobs.push(Job::World(job.into()));
        }
        plan.jobs = in_turns(std::mem::take(&mut plan.jobs));
    }
    plan.side_by_side = plan.jobs.len();
    Ok(())
}

/// Adds a job for each world of the request. A run of all suites as they are gets some more.
pub fn add_worlds(plan: &mut Plan) -> Result<(), Refusal> {
    let request = &plan.request;
    let named = request.properties();
    if let Some(claim) = named
        .iter()
        .find(|property| property.drawn_faults().is_some())
    {
        let reason = format!(
            "“{}” needs lasting faults, which only a random search draws: add --random",
            claim.name
        );
        return Err(Failure::usage(reason).into());
    }
    let worlds = worlds::of(request, plan.without)?;
    method::check(request, worlds.len())?;

    let mut method = method::of(plan);
    let uses_own_engine = method.engine == Engine::Raftlab;
    let is_standard = uses_own_engine
        && !request.has_own_bounds()
        && plan.without.is_none()
        && request.properties().is_empty();

    // Several worlds at once pay if they are small, and so keep only one thread busy, or with stateright's engines, which
    // use one by default. A large world needs all threads and all memory. With one of these options, the user expects one.
    let args = &request.exhaustive;
    let expects_large = request.threads.is_some() || args.max_memory.is_some() || args.unreduced;
    let are_small = is_standard && request.tier() == Tier::Quick && !expects_large;
    let do_worlds_overlap = worlds.len() > 1 && (are_small || !uses_own_engine);
    if do_worlds_overlap && uses_own_engine {
        method.threads = 1;
    }
    if worlds.len() > 1 && args.max_states.is_none() {
        method.separate_states_max = Some(SEPARATE_STATES_MAX);
    }

    // The extra jobs have fixed bounds and properties, so they would ignore the user's changes. They always overlap.
    let worlds = world_jobs(worlds, &method, plan.without);
    let [main, extra, others] = match request.start.name {
        Some(Name::All) if is_standard => all_suites(worlds, request.tier(), &method),
        _ => [
            Vec::new(),
            Vec::from_iter(worlds::is_all_of_liveness(request).then(|| progress_job(plan))),
            worlds.into_iter().map(Job::World).collect(),
        ],
    };
    if do_worlds_overlap {
        plan.jobs = [main, extra, others].concat();
        run_side_by_side(plan, &method)?;
    } else {
        plan.side_by_side = extra.len();
        plan.jobs = [extra, main, others].concat();
    }
    Ok(())
}

/// Returns the search for a stuck cluster of `check run liveness`.
fn progress_job(plan: &Plan) -> Job {
    let method = Method {
        threads: 1,
        ..random::method(plan)
    };
    let search = Guided {
        weakening: plan.without.map(|rule| rule.weakening),
        ..PROGRESS.guided(method)
    };
    let sample = Some(&PROGRESS);
    Job::Guided(GuidedJob { search, sample }.into())
}

/// Ends a run with the whole search for the damage, on all threads: if it runs all suites on a core that has not had that
/// search, or if it allows something that would otherwise lead to it.
pub fn add_whole_search(plan: &mut Plan) {
    let is_new_core = plan.is_whole() && !plan.changed_files().is_empty();
    let could_hide_damage = !plan.request.allowances.is_empty() && !plan.request.skips_damage;
    if is_new_core || could_hide_damage {
        let whole = WHOLE_SEARCH.guided(Method::default());
        let search = Guided {
            aim: whole.aim,
            situations: whole.situations,
            ..random::for_damage(plan)
        };
        let sample = Some(&WHOLE_SEARCH);
        plan.jobs
            .push(Job::Guided(GuidedJob { search, sample }.into()));
    }
}

/// Fails if the request has a budget, but its `plan` can lead to no search that takes one.
pub fn check_budget(plan: &Plan) -> Result<(), Failure> {
    let request = &plan.request;
    let is_whole_search = |job: &Job| matches!(job, Job::Guided(job) if job.is_whole_search());
    let may_search =
        request.is_random || !request.skips_damage || plan.jobs.iter().any(is_whole_search);
    if request.budget_percent.is_some() && !may_search {
        return Err(Failure::usage(
            "--budget has no effect, because --no-damage-search skips the search that it limits: remove one of them",
        ));
    }
    Ok(())
}

/// Adds the tests of a single server, which have neither a world nor a method.
pub fn add_one_server(plan: &mut Plan) -> Result<(), Failure> {
    let request = &plan.request;
    let without_effect = Request {
        start: StartArgs {
            world: request.start.world,
            ..StartArgs::default()
        },
        subject: request.subject.clone(),
        is_random: request.is_random,
        exhaustive: request.exhaustive.clone(),
        ..Request::default()
    };
    if let Some(option) = without_effect.flags().first {
        return Err(Failure::usage(format!(
            "--{option} has no effect with {ONE_SERVER}: remove it"
        )));
    }

    let of_core = |Counterexample { name, .. }: &Counterexample| {
        Rule::named(name).ok_or_else(|| {
            Failure::usage(format!(
                "`{name}` is not a rule of the core: try `check weaken {name}`"
            ))
        })
    };
    let without = plan.without.map(of_core).transpose()?;
    for check in ServerCheck::all(request.tier()) {
        plan.jobs
            .push(Job::OneServer(check, without, Method::default()));
    }
    plan.side_by_side = plan.jobs.len();
    Ok(())
}

/// Returns the jobs that search these `worlds`, which lack the rule `without`.
#[expect(clippy::vec_box, reason = "`Job` takes them in their boxes")]
fn world_jobs(
    worlds: Vec<World>,
    method: &Method,
    without: Option<&'static Counterexample>,
) -> Vec<Box<WorldJob>> {
    let job = |(position, world): (usize, World)| WorldJob {
        position,
        control: without.and_then(|rule| control(rule, &world.setup, method)),
        ..WorldJob::new(world, method.clone())
    };
    worlds
        .into_iter()
        .enumerate()
        .map(job)
        .map(Box::new)
        .collect()
}

/// Returns the search for the property that a disabled `rule` protects, unless the search of `setup` checks that already.
pub fn control(rule: &Counterexample, setup: &Setup, method: &Method) -> Option<(Setup, Method)> {
    let is_checked = setup
        .judged()
        .any(|property| property.name == rule.property);
    if is_checked || !worlds::can_show(rule, &setup.bounds) {
        return None;
    }

    let setup = Setup {
        focus: vec![rule.property()],
        situations: Vec::new(),
        ..setup.clone()
    };
    // A checkpoint and the other processes belong to the first search.
    let method = Method {
        takes_any_violation: true,
        checkpoint: None,
        resume: None,
        cluster: None,
        ..method.clone()
    };
    Some((setup, method))
}

/// Returns the jobs of a run of all suites in three groups: the worlds of the main properties, which come first so that
/// their rows appear soon, the jobs that belong to no world, and the other worlds.
#[expect(clippy::vec_box, reason = "`Job` takes them in their boxes")]
fn all_suites(mut worlds: Vec<Box<WorldJob>>, tier: Tier, method: &Method) -> [Vec<Job>; 3] {
    let on_one_thread = Method {
        threads: 1,
        ..method.clone()
    };

    // The deep tier has time to let stateright find the whole counterexample.
    let refuting = Method {
        engine: match tier {
            Tier::Quick => Engine::Raftlab,
            Tier::Deep => Engine::StaterightBfs,
        },
        ..on_one_thread.clone()
    };
    let mut main = Vec::new();
    for check in &MAIN_CHECKS {
        let is_its_world = |job: &mut Box<WorldJob>| is_world_of(check, job.world.place);
        if let Some(mut job) = worlds.extract_if(.., is_its_world).next() {
            job.refutation = Some((check, refuting.clone()));
            main.push(Job::World(job));
        }
    }

    // One server comes first, because it finds the most bugs.
    let mut extra = Vec::new();
    for check in ServerCheck::all(tier) {
        extra.push(Job::OneServer(check, None, on_one_thread.clone()));
    }
    for check in &MAIN_CHECKS {
        extra.push(Job::SecondOpinion(check, on_one_thread.clone()));
    }
    for sample in &SAMPLES {
        let job = GuidedJob {
            search: sample.guided(on_one_thread.clone()),
            sample: Some(sample),
        };
        extra.push(Job::Guided(job.into()));
    }
    [main, extra, worlds.into_iter().map(Job::World).collect()]
}

/// Returns whether the world at this `place` is the one in which a main property is shown to hold.
fn is_world_of(check: &MainCheck, place: Option<Place>) -> bool {
    place.is_some_and(|place| place.scope().bounds == check.world(place.tier))
}
