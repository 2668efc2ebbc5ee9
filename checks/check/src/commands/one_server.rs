//! `check run one-server`: tests one real server under random inputs, without a cluster around it.

use raftlab_common::{Failure, Verdict};
use raftlab_terminal::WriteOut;
use raftlab_terminal::rundir::RunDir;
use raftlab_terminal::written::REPORT;
use serde_json::json;

use super::conclusion::Conclusion;
use super::context::Context;
use super::damage;
use super::show::save_violation;
use crate::cli::ONE_SERVER;
use crate::plan::Plan;
use crate::report::text::{labeled, overruling_line, verdict_line};
use crate::report::{allowances, changed_core, guided, one_server};

/// Runs the checks that feed inputs to a single server, and prints the verdict. With `--without`, that server lacks a
/// rule of Raft, so some check should fail.
pub(super) fn run(plan: &Plan, context: &Context) -> Result<u8, Failure> {
    let dir = RunDir::create(context.common.dir.as_deref(), ONE_SERVER, &[REPORT])?;
    let console = &context.console;
    let results = context.run(plan)?;
    for result in &results.servers {
        context.print(
            WriteOut::Table,
            &one_server::text(result, plan.without, console),
        );
        context.print(WriteOut::Simple, &one_server::line(result));
    }

    // An allowance adds the search for the damage.
    let trace = save_violation(&results, None, &dir)?;
    let with_violation = results.samples.iter().find(|sample| sample.found.is_some());
    if let Some(sample) = with_violation {
        context.print(
            WriteOut::Table,
            &guided::text(sample, plan, trace.as_deref(), console),
        );
    }

    if results.verdict() == Verdict::Verified {
        for text in changed_core::untested_messages(&results) {
            context.print(WriteOut::Table, &labeled("warning", &text));
        }
    }

    let of_sample = with_violation.map(guided::explanation);
    let Conclusion {
        results, damage, ..
    } = Conclusion::after(results, trace, plan, &dir, context)?;
    if let Some(guarantee) = damage::broken_guarantee(&results, damage.as_ref()) {
        context.print(WriteOut::Table, &overruling_line(guarantee, console));
    }

    // Explain the verdict with the most specific finding that there is.
    let verdict = results.verdict();
    let problem = results.servers.iter().find_map(one_server::headline);
    let problem = problem.or(of_sample);
    let allowed = allowances::sentences(&results);
    let but_allowed = format!(
        "no other violation in these samples. {}",
        allowed.join(". ")
    );
    let meaning = match (&damage, &problem) {
        (Some(damage), _) => &damage.explanation,
        (None, Some(problem)) => problem,
        _ if verdict == Verdict::Vacuous && plan.without.is_some() => {
            "one server alone does not show that this rule is missing. `check weaken` shows what it protects"
        }
        _ if verdict == Verdict::Verified && !allowed.is_empty() => &but_allowed,
        _ if verdict == Verdict::Verified => {
            "one server keeps its properties and meets the proof obligations in these samples. `check prove` shows that the \
             obligations suffice for a cluster of any size"
        }
        _ => verdict.explanation(),
    };
    context.print(WriteOut::Table, &verdict_line(verdict, meaning, console));

    let rows: Vec<_> = results.servers.iter().map(one_server::json).collect();
    let damage = damage.map(|damage| damage.json);
    let report = json!({"schema": "raftlab-steps/1", "rows": rows, "allowed": allowances::json(&results), "damage": damage});
    context.finish_allowing(&dir, report, verdict, plan.request.allows_incomplete)
}
