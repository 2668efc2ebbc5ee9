//! `check run one-server`: tests one real server under random inputs, without a cluster around it.

use raftlab_common::{Failure, Verdict};
use raftlab_terminal::WriteOut;
use raftlab_terminal::rundir::RunDir;
use raftlab_terminal::written::REPORT;
use serde_json::json;

use super::context::Context;
use super::damage;
use crate::cli::ONE_SERVER;
use crate::plan::Plan;
use crate::report::text::{labeled, overruling_line, verdict_line};
use crate::report::{changed_core, one_server};

/// Runs the checks that feed inputs to a single server, and prints the verdict. With `--without`, that server lacks a
/// rule of Raft, so some check should fail.
pub(super) fn run(plan: &Plan, context: &Context) -> Result<u8, Failure> {
    let dir = RunDir::create(context.common.dir.as_deref(), ONE_SERVER, &[REPORT])?;
    let console = &context.console;
    let results = context.run(plan)?;
    for result in &results.servers {
        context.print(WriteOut::Table, &one_server::text(result, console));
        context.print(WriteOut::Simple, &one_server::line(result));
    }

    if results.verdict() == Verdict::Verified {
        for text in changed_core::untested_messages(&results) {
            context.print(WriteOut::Table, &labeled("warning", &text));
        }
    }

    let damage = damage::after(&results, &dir, context)?;
    if let Some(guarantee) = damage::broken_guarantee(&results, damage.as_ref()) {
        context.print(WriteOut::Table, &overruling_line(guarantee, console));
    }

    // Explain the verdict with the most specific finding that there is.
    let verdict = results.verdict();
    let problem = results.servers.iter().find_map(one_server::headline);
    let meaning = match (&damage, &problem) {
        (Some(damage), _) => &damage.explanation,
        (None, Some(problem)) => problem,
        _ if verdict == Verdict::Vacuous && plan.without.is_some() => {
            "one server alone does not show that this rule is missing. `check weaken` shows what it protects"
        }
        _ if verdict == Verdict::Verified => {
            "one server keeps its properties and meets the proof obligations in these samples. `check prove` shows that the \
             obligations suffice for a cluster of any size"
        }
        _ => verdict.explanation(),
    };
    context.print(WriteOut::Table, &verdict_line(verdict, meaning, console));

    let rows: Vec<_> = results.servers.iter().map(one_server::json).collect();
    let damage = damage.map(|damage| damage.json);
    let report = json!({"schema": "raftlab-steps/1", "rows": rows, "damage": damage});
    context.finish_allowing(&dir, report, verdict, plan.request.allows_incomplete)
}
