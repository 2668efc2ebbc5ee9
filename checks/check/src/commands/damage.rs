//! The second search of `check run`: after a broken internal invariant or liveness property, it looks for a broken
//! guarantee, or else for a stuck cluster. See [`Plan::damage`].

use std::path::{Path, PathBuf};

use raftlab_actors::Violation;
use raftlab_actors::{Class, Property};
use raftlab_common::{Failure, Verdict};
use raftlab_guided::Found;
use raftlab_suites::samples::Subject;
use raftlab_terminal::WriteOut;
use raftlab_terminal::console::{labeled_command, wrap_words};
use raftlab_terminal::rundir::RunDir;
use raftlab_traces::execution::Ending;
use raftlab_traces::gallery::Counterexample;
use raftlab_traces::trace::{NO_RULE, Trace};
use raftlab_viewer::overview::Part;
use raftlab_viewer::{BYTES_MAX, page_within};
use serde_json::{Value, json};

use super::context::Context;
use crate::plan::Plan;
use crate::report::guided;
use crate::report::text::{
    labeled, link, listed, noun, picture, places, quoted_name, replay_command,
};
use crate::run::{GuidedResult, Results};

/// Name of the files with the execution that shows the damage, without their extension.
const FILE_STEM: &str = "damage";

/// Value of the JSON field `ending` if there is no damage.
const NONE_FOUND: &str = "none found";

/// The result of the second search.
pub(super) struct DamageReport {
    /// Explanation of the verdict, in a few sentences.
    pub explanation: String,
    /// Field `damage` of the JSON report.
    pub json: Value,
    /// Name of the guarantee that breaks, if one does.
    guarantee: Option<&'static str>,
    /// Path of the execution in which the second search has found damage.
    trace: Option<PathBuf>,
}

/// Searches for the damage, which clients would notice, if the `results` have a violation, but none of a guarantee.
/// Prints what it finds. `trace` is the path of that violation.
pub(super) fn after(
    results: &Results,
    trace: Option<&Path>,
    dir: &RunDir,
    context: &Context,
) -> Result<Option<DamageReport>, Failure> {
    let Some((class, name)) = results
        .broken()
        .filter(|(class, _)| *class != Class::Guarantee)
    else {
        return Ok(None);
    };

    // Our own core makes progress, unless the world lacks a feature that the property needs.
    let is_our_core = results.plan.changed_files().is_empty() && results.plan.without.is_none();
    let mut report = match results.violation().and_then(Ending::of_guarantee) {
        // The execution that was shown breaks a guarantee itself.
        Some(ending) => DamageReport {
            explanation: format!(
                "{} is violated: {}",
                quoted_name(ending.property.name),
                ending.why
            ),
            ..DamageReport::of_execution(&ending, trace)
        },
        None if class == Class::Progress && is_our_core => return Ok(None),
        None => search(results, class, name, dir, context)?,
    };

    let key = if class == Class::Invariant {
        "invariant"
    } else {
        "liveness"
    };
    report.json[key] = name.into();
    context.print(
        WriteOut::Simple,
        &format!("{}\tdamage\t{}\n", Verdict::Violated, report.explanation),
    );
    Ok(Some(report))
}

/// Makes the second search, after the `results` have shown that the property with this `class` and `name` is broken.
fn search(
    results: &Results,
    class: Class,
    name: &str,
    dir: &RunDir,
    context: &Context,
) -> Result<DamageReport, Failure> {
    let stuck = results
        .violation()
        .filter(|found| found.property.is_about_stuck_cluster());
    let mut report = match (
        results.sample_of(Subject::Damage),
        results.plan.damage(stuck.is_some()),
    ) {
        // The whole search reports anything else only after it has looked for a broken guarantee.
        (Some(whole), _) => print_result(whole, None, results.plan, stuck, dir, context)?,
        (None, Some(plan)) => {
            announce(class, stuck.is_some(), context);
            let result = &context.run(&plan)?.samples[0];
            print_result(result, result.found.as_ref(), &plan, stuck, dir, context)?
        }
        (None, None) => {
            DamageReport::new("skipped", "The search for the damage was skipped".into())
        }
    };

    let found = &report.explanation;
    report.explanation = match (stuck, report.guarantee) {
        (Some(Violation { why, .. }), Some(guarantee)) => {
            format!(
                "{} is violated. In another execution, {why}",
                quoted_name(guarantee)
            )
        }
        (Some(Violation { why, .. }), None) => format!("{why}. {found}"),
        (None, _) => format!("the {} “{name}” is broken. {found}", noun(class)),
    };
    Ok(report)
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

    /// Creates the report of an execution with this `ending`, which is saved as `trace`.
    fn of_execution(ending: &Ending<'static>, trace: Option<&Path>) -> DamageReport {
        let name = ending.property.name;
        let guarantee = ending.is_of_guarantee().then_some(name);
        DamageReport {
            explanation: format!("This breaks {}", quoted_name(name)),
            json: json!({"ending": "guarantee broken", "guarantee": guarantee, "trace": trace}),
            guarantee,
            trace: trace.map(Path::to_path_buf),
        }
    }

    /// Returns whether the search has done all its work, and has found no damage.
    pub(super) fn is_harmless(&self) -> bool {
        self.json["ending"] == NONE_FOUND
    }

    /// Returns the part of the run's page about the second search, which was `without` this rule.
    pub(super) fn part(&self, without: Option<&Counterexample>) -> Part {
        let subject = without.map_or("In this core".into(), |rule| {
            format!("Without the rule {}", rule.name)
        });
        Part {
            title: "What clients would notice".into(),
            verdict: Some(Verdict::Violated),
            text: vec![format!("{subject}, {}.", self.explanation)],
            links: Vec::from_iter(link(
                if self.guarantee.is_some() {
                    "the broken guarantee, step by step"
                } else {
                    "the stuck cluster, step by step"
                },
                self.trace.as_deref(),
            )),
            ..Part::default()
        }
    }
}

/// Says why a second search follows the violation of a property of this `class`.
fn announce(class: Class, is_stuck: bool, context: &Context) {
    let either =
        "the damage, which clients would notice: a broken guarantee, or else a stuck cluster";
    let (reason, aim) = match class {
        _ if is_stuck => (
            "A stuck cluster may hide worse damage",
            "a broken guarantee",
        ),
        Class::Invariant => (
            "An internal invariant only describes how our Raft works",
            either,
        ),
        Class::Progress | Class::Guarantee => ("This may only cost time", either),
    };
    let intention = format!(
        "{reason}. Now searching for {aim}. That takes about a minute, or as long as --for says. Ctrl-C keeps the results so far."
    );
    context.print(
        WriteOut::Table,
        &format!("\n{}\n\n", wrap_words(&intention, 0)),
    );
}

/// Prints the `result` of a search for the damage, which has `found` some or not. `stuck` is a stuck cluster that was
/// known before.
fn print_result(
    result: &GuidedResult,
    found: Option<&Found>,
    plan: &Plan,
    stuck: Option<&Violation>,
    dir: &RunDir,
    context: &Context,
) -> Result<DamageReport, Failure> {
    let no_guarantee = match guided::undecided(&result.covered) {
        Some(why) => DamageReport::new(
            "undecided",
            format!("Whether a guarantee fails is undecided: {why}"),
        ),
        None => DamageReport::new(NONE_FOUND, "No guarantee fails in this sample".into()),
    };

    let mut report = match found {
        Some(found) => {
            let mut report = print_found(found, plan, dir, context)?;
            if report.guarantee.is_none() {
                report.explanation =
                    format!("{}. But {}", no_guarantee.explanation, found.violation.why);
            }
            report
        }
        None => print_not_found(no_guarantee, result, plan, stuck.is_some(), context),
    };

    let of_search = found.map(|found| &found.violation);
    if let Some(stuck) = stuck.or(of_search.filter(|found| found.property.is_liveness())) {
        report.json["stuck"] = json!({
            "property": stuck.property.name,
            "why": stuck.why,
            "lasting": stuck.property.drawn_faults().map(|faults| faults.to_string()),
        });
        if report.guarantee.is_none() {
            report.json["ending"] = "cluster stuck".into();
        }
    }
    report.json["search"] = guided::json(&result.covered, result.seed());
    Ok(report)
}

/// Saves and prints an execution that shows damage.
fn print_found(
    found: &Found,
    plan: &Plan,
    dir: &RunDir,
    context: &Context,
) -> Result<DamageReport, Failure> {
    let Found { bounds, violation } = found;
    let rule = plan.without.map_or(NO_RULE, |rule| rule.name);
    let trace = Trace::new(rule, violation, bounds, "the search for the damage")?;

    // The replay marks the steps that break an invariant.
    let execution = trace
        .replay()
        .map_err(|error| Failure::internal(error.to_string()))?;
    let ending = execution.ending(Some(violation.property));
    let ending = ending.ok_or_else(|| Failure::internal("the replay shows no damage"))?;
    let page = page_within(trace.stream_to(&execution, Some(&ending)), BYTES_MAX);
    let path = dir.write_together(FILE_STEM, &[("trace", &trace.to_string()), ("html", &page)])?;

    let mut report = DamageReport::of_execution(&ending, Some(&path));
    report.json["bounds"] = json!(bounds);

    let title = format!("{}: {}.", report.explanation, ending.property.statement);
    let text = [
        picture(
            &execution.stream_to(&title, Some(&ending)),
            &context.console,
        ),
        format!("\n{}\n", listed("world", &[bounds.to_string()])),
        places(plan.without),
        replay_command(&path),
    ];
    context.print(WriteOut::Table, &text.concat());
    Ok(report)
}

/// Prints what was searched in vain, what that leaves open, and how to search further. Completes the `report`.
fn print_not_found(
    mut report: DamageReport,
    result: &GuidedResult,
    plan: &Plan,
    is_stuck: bool,
    context: &Context,
) -> DamageReport {
    let covered = &result.covered;
    if !is_stuck && covered.stopped_by.is_none() {
        report.explanation += ", and no cluster gets stuck";
    }

    let guarantees: Vec<_> = Property::guarantees().collect();
    let longer = plan.longer_for_damage(covered.elapsed);
    let text = [
        format!("{}.\n\n", wrap_words(&report.explanation, 0)),
        guided::coverage(covered, result.seed()),
        guided::unexercised_warning(covered, &guarantees),
        labeled(
            "limits",
            "Another execution may still show damage, and our proof may no longer cover this core.",
        ),
        labeled_command("longer", &longer.to_string()),
    ];
    context.print(WriteOut::Table, &text.concat());

    report.json["unexercised"] = json!(guided::unexercised(covered, &guarantees));
    report.json["longer"] = longer.to_string().into();
    report
}
