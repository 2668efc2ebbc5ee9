//! The jobs of `--always`, which check the user's own invariants in each world of a plan.

use raftlab_ask::{Quantifier, Question};
use raftlab_common::Failure;
use raftlab_common::format::counted;
use raftlab_engine::Reductions;
use raftlab_search::{Engine, Method};

use super::jobs::{AlwaysJob, Job, Plan, WorldJob};

/// Default of `--max-states` for an expression about steps or messages. Its search has no reduction, and holds whole paths.
const PLAIN_STATES_MAX: u64 = 5_000_000;

/// Adds the searches for the expressions of `--always`. They come before those for the built-in properties, because an
/// expression that was just written is the most likely to fail.
pub fn add(plan: &mut Plan) -> Result<(), Failure> {
    let request = &plan.request;
    if request.always.is_empty() {
        return Ok(());
    }
    let args = &request.exhaustive;
    if plan.worlds().next().is_none() {
        return Err(Failure::usage(
            "--always needs all states of a world. For a random search, use `check ask --always`",
        ));
    }
    if args.checkpoint.is_some() || args.resume.is_some() || args.hosts.is_some() {
        return Err(Failure::usage(
            "--always adds a search that cannot be saved or shared: remove --checkpoint, --resume and --hosts",
        ));
    }

    let servers = plan.worlds().map(|job| job.world.setup.bounds.servers);
    let servers_max = servers.max().unwrap_or(0);
    for text in &request.always {
        let question = Question::parse(text, Quantifier::Always);
        let question = question.map_err(|mistake| Failure::usage(mistake.to_string()))?;
        if question.servers() > servers_max {
            return Err(Failure::usage(format!(
                "`{text}` names {} different servers, but there are only {}: raise --servers",
                question.servers(),
                counted(servers_max, "server")
            )));
        }
        if plan
            .always
            .iter()
            .all(|known| known.text() != question.text())
        {
            plan.always.push(question);
        }
    }

    let jobs: Vec<_> = plan
        .worlds()
        .flat_map(|world| jobs_in(world, &plan.always))
        .collect();
    let position = if plan.side_by_side == plan.jobs.len() {
        plan.side_by_side += jobs.len();
        0
    } else {
        plan.side_by_side
    };
    plan.jobs.splice(position..position, jobs);
    Ok(())
}

/// Returns the searches of one `world` for these `questions`. All that read only states share one.
fn jobs_in(world: &WorldJob, questions: &[Question]) -> Vec<Job> {
    let setup = &world.world.setup;
    let mut shared = questions.to_vec();
    shared.retain(|question| question.servers() <= setup.bounds.servers);
    let alone: Vec<_> = shared
        .extract_if(.., |question| question.needs_own_search())
        .collect();

    // An expression can read all that partial-order reduction hides, and stateright's engines would not see its steps.
    let job = |questions: Vec<Question>, max_states| {
        let method = Method {
            engine: Engine::Raftlab,
            reductions: Reductions::NONE,
            max_states,
            ..world.method.clone()
        };
        let world = world.world.clone();
        Job::Always(Box::new(AlwaysJob {
            world,
            questions,
            method,
        }))
    };
    let max_states = world.method.max_states;
    let mut jobs = Vec::from_iter((!shared.is_empty()).then(|| job(shared, max_states)));
    for question in alone {
        jobs.push(job(vec![question], max_states.or(Some(PLAIN_STATES_MAX))));
    }
    jobs
}
