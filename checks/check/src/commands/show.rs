//! Prints the results of single jobs, and saves their counterexample.

use std::path::{Path, PathBuf};

use raftlab_common::{Failure, Verdict};
use raftlab_suites::catalogue::mixes;
use raftlab_terminal::WriteOut;
use raftlab_terminal::rundir::RunDir;
use raftlab_traces::execution::Execution;
use raftlab_traces::trace::{NO_RULE, Trace};
use raftlab_viewer::{BYTES_MAX, page_within};

use super::context::Context;
use crate::plan::Plan;
use crate::report::text::Detail;
use crate::report::{guided, one_server, world};
use crate::run::{Results, WorldResult};

/// Saves the counterexample of a run, and prints the results of its single jobs. Returns the path of the counterexample.
pub(super) fn show(
    results: &Results,
    dir: &RunDir,
    context: &Context,
) -> Result<Option<PathBuf>, Failure> {
    let trace = save_violation(results, None, dir)?;
    print_jobs(
        results,
        trace.as_deref(),
        detail(results.plan, context),
        context,
    );
    Ok(trace)
}

/// Of several jobs, only problems are printed in detail, unless the output is verbose.
pub(super) fn detail(plan: &Plan, context: &Context) -> Detail {
    let is_single = plan.jobs.len() == 1 || plan.worlds().count() == 1;
    match context.common.verbose {
        0 if is_single => Detail::Usual,
        0 => Detail::Problems,
        _ => Detail::Verbose,
    }
}

/// Saves the counterexample of a run as a page and as a trace, if it has one. Returns the path of the trace. Unless the
/// files get a `name`, they have that of the search.
pub(super) fn save_violation(
    results: &Results,
    name: Option<&str>,
    dir: &RunDir,
) -> Result<Option<PathBuf>, Failure> {
    let plan = results.plan;
    let of_world = results.worlds.iter().find_map(|world| {
        let violation = world.result.as_ref().ok()?.violation.as_ref()?;
        let number = world.job.world.place.map_or(1, |place| place.number);
        let stem = format!("{}-{number}", world.suite().name);
        Some((
            stem,
            violation,
            world.bounds(),
            plan.request_for(&world.job.world),
        ))
    });
    let of_sample = results.samples.iter().find_map(|result| {
        let found = result.found.as_ref()?;
        let sample = result.job.sample;
        let stem = sample.map_or("random".into(), |sample| format!("random-{}", sample.name));
        Some((stem, &found.violation, &found.bounds, plan.request.clone()))
    });
    let Some((stem, violation, bounds, rerun)) = of_world.or(of_sample) else {
        return Ok(None);
    };

    let rule = plan.without.map_or(NO_RULE, |rule| rule.name);
    let trace = Trace::new(rule, violation, bounds, &rerun.to_string())?;
    let page = page_within(trace.stream(&Execution::of_violation(violation)), BYTES_MAX);
    dir.write_together(
        name.unwrap_or(&stem),
        &[("trace", &trace.to_string()), ("html", &page)],
    )
    .map(Some)
}

/// Prints the results of the single jobs. `trace` is the path of the counterexample.
fn print_jobs(results: &Results, trace: Option<&Path>, detail: Detail, context: &Context) {
    let plan = results.plan;
    let console = &context.console;
    let show = |text: &str| context.print(WriteOut::Table, text);
    let is_shown = |verdict| {
        detail != Detail::Problems || !matches!(verdict, Verdict::Verified | Verdict::Incomplete)
    };
    let gap = if plan.jobs.len() > 1 { "\n" } else { "" };

    if !results.main.is_empty()
        && (detail == Detail::Verbose || results.verdict() != Verdict::Verified)
    {
        show("\n");
    }
    for result in &results.servers {
        if is_shown(result.verdict()) {
            show(&one_server::text(result, plan.without, console));
        }
        context.print(WriteOut::Simple, &one_server::line(result));
    }

    for sample in &results.samples {
        if is_shown(sample.verdict()) {
            show(&(guided::text(sample, plan, trace, console) + gap));
        }
        context.print(WriteOut::Simple, &guided::line(sample));
    }

    // A change of the design can leave dozens of mixes without a witness, so one of them stands for all.
    let is_vacuous_mix = |result: &&WorldResult| {
        result.suite().name == mixes::NAME && result.verdict() == Verdict::Vacuous
    };
    let mut vacuous_mixes = results.worlds.iter().filter(is_vacuous_mix);
    let first_vacuous = vacuous_mixes.next().map(|result| result.job.position);
    for result in &results.worlds {
        let is_repeated = is_vacuous_mix(&result) && Some(result.job.position) != first_vacuous;
        if is_shown(result.verdict()) && !(is_repeated && detail == Detail::Problems) {
            show(&(world::text(result, plan, trace, detail, console) + gap));
        } else if !plan.is_whole() {
            show(&world::brief(result, console));
        }
        context.print(WriteOut::Simple, &world::line(result));
    }
    let others = vacuous_mixes.count();
    if others > 0 && detail == Detail::Problems {
        show(&format!(
            "The report has {others} more of the mixes that are VACUOUS.\n\n"
        ));
    }
}
