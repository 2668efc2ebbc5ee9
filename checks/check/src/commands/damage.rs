//! The second search of `check run`: after a broken internal invariant, it looks for a guarantee that breaks, too. See
//! [`Plan::damage`].

use std::path::PathBuf;

use raftlab_actors::{Class, Property};
use raftlab_common::{Failure, Verdict};
use raftlab_guided::Found;
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{labeled_command, wrap_words};
use raftlab_terminal::rundir::RunDir;
use raftlab_traces::gallery;
use raftlab_traces::trace::{NO_RULE, Trace};
use raftlab_viewer::overview::Part;
use raftlab_viewer::{BYTES_MAX, page_within};
use serde_json::{Value, json};

use super::context::Context;
use crate::plan::Plan;
use crate::report::guided;
use crate::report::text::{labeled, link, listed, picture, places, quoted_name, replay_command};
use crate::run::{GuidedResult, Results};

/// Name of the files with the execution that breaks a guarantee, without their extension.
const FILE_STEM: &str = "damage";

/// The result of the second search.
pub(super) struct DamageReport {
    /// Explanation of the verdict, in one sentence.
    pub explanation: String,
    /// Field `damage` of the JSON report.
    pub json: Value,
    /// Name of the guarantee that breaks, if one does.
    guarantee: Option<&'static str>,
    /// Path of the execution that breaks it.
    trace: Option<PathBuf>,
}

/// Searches for a broken guarantee, which clients would notice, if the `results` have only a broken internal invariant.
/// Prints what it finds.
pub(super) fn after(
    results: &Results,
    dir: &RunDir,
    context: &Context,
) -> Result<Option<DamageReport>, Failure> {
    let Some((Class::Invariant, invariant)) = results.broken() else {
        return Ok(None);
    };
    let mut report = match (results.whole_search(), results.plan.damage()) {
        // The whole search reports an invariant only after it has looked for the damage.
        (Some(whole), _) => print_result(whole, None, results.plan, dir, context)?,
        (None, Some(plan)) => search(&plan, dir, context)?,
        (None, None) => {
            DamageReport::new("skipped", "The search for the damage was skipped".into())
        }
    };

    report.explanation = format!(
        "the internal invariant “{invariant}” is broken. {}",
        report.explanation
    );
    report.json["invariant"] = invariant.into();
    context.print(
        WriteOut::Simple,
        &format!("{}\tdamage\t{}\n", Verdict::Violated, report.explanation),
    );
    Ok(Some(report))
}

/// Returns the name of a guarantee that the first search or that for the `damage` has found to be broken.
pub(super) fn broken_guarantee(
    results: &Results,
    damage: Option<&DamageReport>,
) -> Option<&'static str> {
    match results.broken()? {
        (Class::Guarantee, name) => Some(name),
        _ => damage?.guarantee,
    }
}

impl DamageReport {
    /// Creates a report with this value of the JSON field `ending`.
    fn new(ending: &str, explanation: String) -> DamageReport {
        DamageReport {
            explanation,
            json: json!({"ending": ending}),
            guarantee: None,
            trace: None,
        }
    }

    /// Returns the part of the run's page about the second search.
    pub(super) fn part(&self) -> Part {
        Part {
            title: "What clients would notice".into(),
            verdict: Some(Verdict::Violated),
            text: vec![format!("In this core, {}.", self.explanation)],
            links: Vec::from_iter(link(
                "the broken guarantee, step by step",
                self.trace.as_deref(),
            )),
            ..Part::default()
        }
    }
}

/// Runs the `plan` of the second search, and prints the result.
fn search(plan: &Plan, dir: &RunDir, context: &Context) -> Result<DamageReport, Failure> {
    let intention = "An internal invariant only describes how our Raft works. Now searching for the damage: a broken \
                     guarantee, which clients would notice. That takes about a minute, or as long as --for says. \
                     Ctrl-C keeps the result above.";
    context.print(
        WriteOut::Table,
        &format!("\n{}\n\n", wrap_words(intention, 0)),
    );

    let result = &context.run(plan)?.samples[0];
    print_result(result, result.found.as_ref(), plan, dir, context)
}

/// Prints the `result` of a search for the damage, which has `found` it or not.
fn print_result(
    result: &GuidedResult,
    found: Option<&Found>,
    plan: &Plan,
    dir: &RunDir,
    context: &Context,
) -> Result<DamageReport, Failure> {
    let mut report = match found {
        Some(found) => print_found(found, plan, dir, context)?,
        None => print_not_found(result, plan, context),
    };
    report.json["search"] = guided::json(&result.covered, result.seed());
    Ok(report)
}

/// Saves and prints an execution that breaks a guarantee.
fn print_found(
    found: &Found,
    plan: &Plan,
    dir: &RunDir,
    context: &Context,
) -> Result<DamageReport, Failure> {
    let Found { bounds, violation } = found;
    let guarantee = violation.property;
    let rule = plan.without.map_or(NO_RULE, |rule| rule.name);
    let trace = Trace::new(rule, violation, bounds, "the search for the damage")?;

    // The replay marks the steps that break an invariant.
    let execution = trace
        .replay()
        .map_err(|error| Failure::internal(error.to_string()))?;
    let page = page_within(trace.stream(&execution), BYTES_MAX);
    let path = dir.write_together(FILE_STEM, &[("trace", &trace.to_string()), ("html", &page)])?;

    let conclusion = format!("This breaks {}", quoted_name(guarantee.name));
    let title = format!("{conclusion}: {}.", guarantee.statement);
    let text = [
        picture(&execution.stream(&title, Some(guarantee)), &context.console),
        format!("\n{}\n", listed("world", &[bounds.to_string()])),
        places(&gallery::suspects(&execution, guarantee)),
        replay_command(&path),
    ];
    context.print(WriteOut::Table, &text.concat());

    let mut report = DamageReport::new("guarantee broken", conclusion);
    report.json["guarantee"] = guarantee.name.into();
    report.json["bounds"] = json!(bounds);
    report.json["trace"] = json!(path);
    report.guarantee = Some(guarantee.name);
    report.trace = Some(path);
    Ok(report)
}

/// Prints what was searched in vain, what that leaves open, and how to search further.
fn print_not_found(result: &GuidedResult, plan: &Plan, context: &Context) -> DamageReport {
    let covered = &result.covered;
    let mut report = match guided::undecided(covered) {
        Some(why) => DamageReport::new(
            "undecided",
            format!("Whether a guarantee fails is undecided: {why}"),
        ),
        None => DamageReport::new("none found", "No guarantee fails in this sample".into()),
    };

    let guarantees: Vec<_> = Property::guarantees().collect();
    let longer = plan.longer_for_damage(covered.elapsed);
    let text = [
        format!("{}.\n\n", wrap_words(&report.explanation, 0)),
        guided::coverage(covered, result.seed()),
        guided::unexercised_warning(covered, &guarantees),
        labeled(
            "limits",
            "A guarantee may still fail in another execution. Our proof may no longer cover this core, and progress was not checked.",
        ),
        labeled_command("longer", &longer.to_string()),
    ];
    context.print(WriteOut::Table, &text.concat());

    report.json["unexercised"] = json!(guided::unexercised(covered, &guarantees));
    report.json["longer"] = longer.to_string().into();
    report
}
