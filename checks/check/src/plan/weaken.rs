//! The jobs of `check weaken`: a trial for each rule.

use raftlab_actors::Setup;
use raftlab_common::Failure;
use raftlab_engine::Reductions;
use raftlab_search::Engine;
use raftlab_traces::gallery::{self, Counterexample};

use super::bounds::Refusal;
use super::jobs::{Job, Plan, Trial, World};
use super::{method, worlds};
use crate::cli::Rules;
use crate::request::{Request, Task};

/// Adds a trial for each of the `rules`.
pub fn add_trials(plan: &mut Plan, rules: Rules) -> Result<(), Refusal> {
    let mut trials = match rules {
        Rules::All => gallery::all()
            .map(|rule| trial(plan, rule))
            .collect::<Result<_, _>>()?,
        Rules::One(rule) => vec![trial(plan, rule)?],
        Rules::NeededBy(main) => vec![trial(plan, gallery::find(main.rule)?)?],
    };
    // Each trial searches its world twice: with the rule, and without it.
    method::check(&plan.request, 2)?;
    check_write(&plan.request)?;

    // Small worlds keep only one thread busy, so several rules are tried at once, each on one thread.
    let are_small = !plan.request.has_own_bounds() && plan.request.threads.is_none();
    if trials.len() > 1 && (are_small || trials[0].method.threads == 1) {
        plan.side_by_side = trials.len();
        for Trial { method, .. } in &mut trials {
            method.threads = 1;
            // Each search gets an equal share of the memory. stateright's engines measure the memory of the whole process,
            // so they keep the full limit.
            if method.engine == Engine::Raftlab {
                method.max_memory = method.max_memory.map(|bytes| bytes / plan.workers as u64);
            }
        }
    }
    plan.jobs = trials.into_iter().map(Box::new).map(Job::Trial).collect();
    Ok(())
}

/// Returns the searches for one `rule`. They start from the world of its counterexample.
fn trial(plan: &Plan, rule: &'static Counterexample) -> Result<Trial, Refusal> {
    let mut request = plan.request.clone();
    if let Task::Weaken { rules, .. } = &mut request.task {
        *rules = Rules::One(rule);
    }
    let start = World {
        place: None,
        setup: Setup::new(rule.bounds.clone()),
    };
    let world = worlds::changed(&start, &request, Some(rule))?.setup;
    let entry = rule.within(world.bounds);

    // The gallery's own worlds are small. Without the reductions that add steps, one search finds a short execution.
    let mut method = method::of(plan);
    method.reductions.all_premises = true;
    if !request.has_own_bounds() && request.exhaustive.reduce.is_none() {
        method.reductions = Reductions::NONE;
    }

    let with_rule = Setup {
        focus: world.focus.clone(),
        unreduced: world.unreduced,
        ..entry.with_rule()
    };
    // Without the rule, only the property that it protects is checked, unless the user has named others.
    let mut without_rule = Setup {
        unreduced: world.unreduced,
        ..entry.setup()
    };
    if !world.focus.is_empty() {
        without_rule.focus = world.focus;
    }
    Ok(Trial {
        request,
        entry,
        without_rule,
        with_rule,
        method,
    })
}

/// Fails if `--write` comes with an option that would change the traces.
fn check_write(request: &Request) -> Result<(), Failure> {
    let mut changing = Request {
        subject: request.subject.clone(),
        threads: request.threads,
        exhaustive: request.exhaustive.clone(),
        ..Request::default()
    };
    changing.exhaustive.max_memory = None;

    match (&request.task, changing.flags().first) {
        (Task::Weaken { write: true, .. }, Some(option)) => Err(Failure::usage(format!(
            "--write repeats the search that the header of each trace describes: change that header, and remove --{option}"
        ))),
        _ => Ok(()),
    }
}
