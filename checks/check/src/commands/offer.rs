//! The offer to allow what a harmless change breaks, with the evidence for each name.

use raftlab_actors::Property;
use raftlab_common::Failure;
use raftlab_proof::ProofObligation;
use raftlab_suites::allowances::Allowance;
use raftlab_terminal::rundir::RunDir;

use super::context::Context;
use super::evidence;
use crate::plan::{Job, Plan};
use crate::render::text;
use crate::report::allowances::{Offer, Reason};
use crate::report::one_server::Story;
use crate::run::Deviation;

/// Returns the offer to allow these `deviations`. If it may be `plain`, it has no command.
pub(super) fn of(
    plan: &Plan,
    deviations: &[Deviation],
    is_plain: bool,
    dir: &RunDir,
    context: &Context,
) -> Result<Offer, Failure> {
    let mut allowances = Vec::new();
    let mut reasons = Vec::new();
    for allowance in plan.offerable() {
        let needing = deviations
            .iter()
            .filter(|seen| allowance.names.contains(&seen.name));
        if let Some(deviation) = needing.min_by_key(|seen| rank(&seen.job)) {
            allowances.push(allowance);
            reasons.push(reason(plan, allowance, deviation, dir, context)?);
        }
    }

    let request = plan.allowing(&allowances, is_plain);
    Ok(Offer {
        allow: (!reasons.is_empty()).then(|| request.to_string()),
        allow_reasons: reasons,
    })
}

/// Ranks a job by how well it shows a deviation, the best first. A cluster gives a trace that can be replayed, but a
/// search for the guarantees may take long to find one again.
fn rank(job: &Job) -> u8 {
    match job {
        Job::World(_) => 0,
        Job::Guided(job) if job.search.focus.is_empty() => 1,
        Job::OneServer(..) => 2,
        Job::Guided(_) => 3,
        Job::Always(_) | Job::Question(..) | Job::Trial(_) | Job::SecondOpinion(..) => 4,
    }
}

/// Repeats the job of a `deviation` without its `allowance`, and saves what that shows.
fn reason(
    plan: &Plan,
    allowance: &'static Allowance,
    Deviation { name, job }: &Deviation,
    dir: &RunDir,
    context: &Context,
) -> Result<Reason, Failure> {
    let of_property = Property::named(name).map(|property| property.statement);
    let statement = of_property.or(ProofObligation::named(name).map(|known| known.statement));
    let mut reason = Reason {
        name: &allowance.slug,
        statement: statement.map_or(format!("never seen: {name}"), String::from),
        trace: None,
        seen_in: place(plan, job),
    };
    if statement.is_none() && !matches!(job, Job::OneServer(..)) {
        return Ok(reason);
    }

    let showing = plan.showing(allowance, job);
    let results = context.run_without_rows(&showing)?;
    let stem = format!("allow-{}", allowance.slug);
    reason.trace = evidence::save(&results, Some(&stem), dir)?.map(|evidence| evidence.path);

    // The steps of a single server fit no cluster, so they are saved as text.
    if let Some(result) = results.servers.first()
        && let Some((broken, story)) = result.worst().zip(Story::of(result))
    {
        reason.statement = statement.unwrap_or(&broken.why).into();
        let text = text::story(&story, &str::to_string);
        reason.trace = Some(dir.write(&format!("{stem}.txt"), &text)?);
    }
    Ok(reason)
}

/// Names the search of a `job`.
fn place(plan: &Plan, job: &Job) -> String {
    match job {
        Job::World(job) => format!(
            "`{}`: {}",
            plan.request_for(&job.world),
            job.world.setup.bounds
        ),
        Job::Guided(job) => job
            .sample
            .map_or("the search for the damage".into(), |sample| {
                format!("the sample “{}”", sample.name)
            }),
        Job::OneServer(check, ..) => format!("the test of one server: {check}"),
        Job::SecondOpinion(check, _) => check.small.into(),
        Job::Always(_) | Job::Question(..) | Job::Trial(_) => plan.request.to_string(),
    }
}
