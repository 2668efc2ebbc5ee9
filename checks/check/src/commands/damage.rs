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
use crate::plan::{Gravity, Plan};
use crate::report::guided;
use crate::report::text::{
    labeled, link, listed, noun, picture, places, quoted_name, replay_command,
};
use crate::run::{GuidedResult, Results};

/// Name of the files with the execution that shows the damage, without their extension.
const FILE_STEM: &str = "damage";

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

/// Says what clients would notice, if the `results` have a violation, but none of a guarantee. `trace` is the path of that
/// violation, and `searched` the report of the second search, if there was one.
pub(super) fn report(
    results: &Results,
    trace: Option<&Path>,
    searched: Option<DamageReport>,
    context: &Context,
) -> Option<DamageReport> {
    let (class, name) = results
        .broken()
        .filter(|(class, _)| *class != Class::Guarantee)?;
    let mut report = match results.violation().and_then(Ending::of_guarantee) {
        // The execution that was shown breaks a guarantee itself.
        Some(ending) => DamageReport::of_execution(&ending, trace),
        None if class == Class::Progress && results.plan.is_of_our_core() => return None,
        None => {
            // The whole search reports anything else only after it has looked for a broken guarantee.
            let of_whole = results.sample_of(Subject::Damage);
            let of_whole = || of_whole.map(|whole| print_not_found(whole, results, context));
            let skipped =
                || DamageReport::new("skipped", "The search for the damage was skipped".into());
            let report = searched.or_else(of_whole).unwrap_or_else(skipped);
            report.after(results, class, name)
        }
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
    Some(report)
}

/// Returns the violation of the `results`, if it is a stuck cluster.
fn stuck<'a>(results: &'a Results) -> Option<&'a Violation> {
    let violation = results.violation();
    violation.filter(|found| found.property.is_about_stuck_cluster())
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
            explanation: match guarantee {
                Some(name) => format!("{} is violated: {}", quoted_name(name), ending.why),
                None => ending.why.clone(),
            },
            json: json!({"ending": "guarantee broken", "guarantee": guarantee, "trace": trace}),
            guarantee,
            trace: trace.map(Path::to_path_buf),
        }
    }

    /// Completes the report of a second search with the first `results`, whose violation has this `class` and `name`.
    ///
    /// Damage in an execution of its own stands alone: nothing has shown that the first violation is its cause.
    fn after(mut self, results: &Results, class: Class, name: &str) -> DamageReport {
        let stuck = stuck(results);
        let found = &self.explanation;
        self.explanation = match (stuck, &self.trace) {
            (Some(Violation { why, .. }), Some(_)) => {
                format!("{found}. In another execution, {why}")
            }
            (Some(Violation { why, .. }), None) => format!("{why}. {found}"),
            (None, Some(_)) => found.clone(),
            (None, None) => format!("the {} “{name}” is broken. {found}", noun(class)),
        };
        if let Some(stuck) = stuck {
            self.note_stuck(stuck);
        }
        self
    }

    /// Adds a `stuck` cluster to the JSON.
    fn note_stuck(&mut self, stuck: &Violation) {
        self.json["stuck"] = json!({
            "property": stuck.property.name,
            "why": stuck.why,
            "lasting": stuck.property.drawn_faults().map(|faults| faults.to_string()),
        });
        if self.guarantee.is_none() {
            self.json["ending"] = "cluster stuck".into();
        }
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

/// Says why a second search follows a violation of this `gravity`.
pub(super) fn announce(gravity: Gravity, context: &Context) {
    let either =
        "the damage, which clients would notice: a broken guarantee, or else a stuck cluster";
    let (reason, aim) = match gravity {
        Gravity::Stuck => (
            "A stuck cluster may hide worse damage",
            "a broken guarantee",
        ),
        Gravity::Delay => ("This may only cost time", either),
        _ => (
            "An internal invariant only describes how our Raft works",
            either,
        ),
    };
    let intention = format!(
        "{reason}. Now searching for {aim}. That takes about a minute, or as long as --for says. Ctrl-C keeps the results so far."
    );
    context.print(
        WriteOut::Table,
        &format!("\n{}\n\n", wrap_words(&intention, 0)),
    );
}

/// Prints the results of the `second` search, which has followed the `first` ones.
pub(super) fn print_search(
    first: &Results,
    second: &Results,
    dir: &RunDir,
    context: &Context,
) -> Result<DamageReport, Failure> {
    let result = &second.samples[0];
    let Some(found) = &result.found else {
        return Ok(print_not_found(result, first, context));
    };

    let mut report = print_found(found, second.plan, dir, context)?;
    if report.guarantee.is_none() {
        let others = no_guarantee(result).explanation;
        report.explanation = format!("{}. {others}", found.violation.why);
    }
    if found.violation.property.is_liveness() {
        report.note_stuck(&found.violation);
    }
    report.json["search"] = guided::json(&result.covered, result.seed());
    Ok(report)
}

/// Returns the report of a search whose `result` has no broken guarantee.
fn no_guarantee(result: &GuidedResult) -> DamageReport {
    match guided::undecided(&result.covered) {
        Some(why) => DamageReport::new(
            "undecided",
            format!("Whether a guarantee fails is undecided: {why}"),
        ),
        None => DamageReport::new("none found", "No guarantee fails in this sample".into()),
    }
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

    let Property {
        name, statement, ..
    } = ending.property;
    let title = format!(
        "Another execution violates {}: {statement}.",
        quoted_name(name)
    );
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

/// Prints what was searched in vain after the `first` results, what that leaves open, and how to search further.
fn print_not_found(result: &GuidedResult, first: &Results, context: &Context) -> DamageReport {
    let mut report = no_guarantee(result);
    let covered = &result.covered;
    if stuck(first).is_none() && covered.stopped_by.is_none() {
        report.explanation += ", and no cluster gets stuck";
    }

    let guarantees: Vec<_> = Property::guarantees().collect();
    let longer = first.plan.longer_for_damage(covered.elapsed);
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
    report.json["search"] = guided::json(covered, result.seed());
    report
}
