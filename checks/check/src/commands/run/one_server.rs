//! `check run one-server`: tests one real server under any input, without a cluster around it.

use raftlab_common::{Failure, Verdict};
use raftlab_core::Rule;
use raftlab_suites::one_server::{ServerCheck, ServerResult};
use raftlab_suites::search::Plan;
use raftlab_terminal::WriteOut;
use raftlab_terminal::rundir::RunDir;
use raftlab_terminal::written::REPORT;
use serde_json::json;

use super::damage::{self, BrokenInvariant};
use super::run_until_decided;
use crate::cli::RunArgs;
use crate::commands::Context;
use crate::commands::prove::unknown_name;
use crate::report::{broken_guarantee, one_server, overall, overruling_line, verdict_line};
use crate::search::ONE_SERVER;

/// Options of `check run` that apply here. The others describe a world or a search method, and these checks have
/// neither.
const OPTIONS: [&str; 6] = [
    "budget",
    "tier",
    "without",
    "for",
    "allow-incomplete",
    "no-damage-search",
];

/// Runs the checks that feed inputs to a single server, and prints the verdict. With `--without`, that server lacks a
/// rule of Raft, so some check should fail.
pub(super) fn run(args: &RunArgs, context: &Context) -> Result<u8, Failure> {
    let mut given = context.line.options();
    if let Some(option) = given.find(|option| !OPTIONS.contains(option)) {
        return Err(Failure::usage(format!(
            "--{option} has no effect with {ONE_SERVER}: remove it"
        )));
    }

    let without = args.start.without.as_deref().map(core_rule).transpose()?;
    let dir = RunDir::create(context.common.dir.as_deref(), ONE_SERVER, &[REPORT])?;
    let console = &context.console;

    let checks = ServerCheck::all(args.start.tier.unwrap_or_default());
    let plan = Plan {
        cancellation: context.cancellation.child(),
        ..Plan::default()
    };
    let run = |check: &ServerCheck| {
        console.progress(|| check.to_string());
        Ok(check.run(without, &plan))
    };
    let results = run_until_decided(&checks, true, &plan.cancellation, run)?;

    for result in &results {
        context.print(WriteOut::Table, &one_server::text(result, console));
        context.print(WriteOut::Simple, &one_server::line(result));
    }

    let is_cut_short = results.len() < checks.len();
    let mut verdict = overall(results.iter().map(ServerResult::verdict), is_cut_short);

    // A core that lacks a rule must not be called verified, only because these checks do not notice it.
    let is_rule_unnoticed = without.is_some() && verdict == Verdict::Verified;
    if is_rule_unnoticed {
        verdict = Verdict::Vacuous;
    }

    // If only an internal invariant is broken, search whole clusters for damage: a violation that clients would notice.
    // That search is the same as after `check run` with these options.
    let line = context
        .line
        .clone()
        .named(None)
        .keeping(|option| option != "tier");
    let settings = damage::Settings {
        context,
        dir: &dir,
        search: &context.search(&line)?,
        is_skipped: args.no_damage_search,
    };
    let invariant = BrokenInvariant::among(&results, None);
    let damage = invariant
        .map(|invariant| invariant.search_for_damage(&settings))
        .transpose()?;

    let of_damage = damage.as_ref().and_then(|damage| damage.guarantee);
    if let Some(guarantee) = of_damage.or_else(|| broken_guarantee(&results, None)) {
        context.print(WriteOut::Table, &overruling_line(guarantee, console));
    }

    // Explain the verdict with the most specific finding that there is.
    let problem = results.iter().find_map(one_server::headline);
    let meaning = match (&damage, &problem) {
        (Some(damage), _) => &damage.explanation,
        (None, Some(problem)) => problem,
        _ if is_rule_unnoticed => {
            "one server alone does not show that this rule is missing. `check weaken` shows what it protects"
        }
        _ if verdict == Verdict::Verified => {
            "one server keeps its properties and meets the proof obligations in these samples. `check prove` shows that the \
             obligations suffice for a cluster of any size"
        }
        _ => verdict.explanation(),
    };
    context.print(WriteOut::Table, &verdict_line(verdict, meaning, console));

    let rows: Vec<_> = results.iter().map(one_server::json).collect();
    let damage = damage.map(|damage| damage.json);
    let report = json!({"schema": "raftlab-steps/1", "rows": rows, "damage": damage});
    context.finish_allowing(&dir, report, verdict, args.allow_incomplete)
}

/// Returns the rule of the core with this name.
fn core_rule(name: &str) -> Result<Rule, Failure> {
    let known = Rule::ALL.iter().map(|rule| rule.name());
    Rule::named(name).ok_or_else(|| unknown_name("rule of the core", name, known))
}
