//! The results of `check weaken`, as text and as JSON.

use std::path::Path;

use raftlab_common::Verdict;
use raftlab_common::format::grouped;
use raftlab_search::SearchResult;
use raftlab_suites::experiment::Experiment;
use raftlab_terminal::console::{Console, fit};
use raftlab_traces::execution::Execution;
use raftlab_traces::gallery::Counterexample;
use serde_json::{Value, json};

use super::text::{Detail, listed, mark, missing_features, picture};
use super::world::why_incomplete;
use crate::plan::Trial;

/// Names the properties that are checked without the rule.
fn property_names(trial: &Trial) -> String {
    let properties = trial.request.properties();
    let names: Vec<_> = properties.iter().map(|property| property.name).collect();
    if names.is_empty() {
        trial.entry.property.into()
    } else {
        names.join(" or ")
    }
}

/// Describes the search without the rule, and draws its counterexample.
pub(crate) fn outcome_without_rule(
    trial: &Trial,
    result: &SearchResult,
    console: &Console,
) -> String {
    let Counterexample { name, bounds, .. } = &trial.entry;
    let properties = property_names(trial);
    let world = listed("world", &[bounds.to_string()]);
    let headline = |verdict, outcome: String| {
        fit(&format!(
            "{} {name}: {outcome}\n{world}\n",
            mark(verdict, console)
        ))
    };

    if let Some(violation) = &result.violation {
        let steps = violation.steps();
        let property = violation.property;
        let outcome = format!(
            "without this rule, {} is violated after {steps} steps",
            property.name
        );
        let picture = picture(
            &trial
                .entry
                .stream_of(&Execution::of_violation(violation), property),
            console,
        );
        return format!(
            "{}\n{picture}\n",
            headline(Verdict::ViolatedAsExpected, outcome)
        );
    }

    if !result.is_complete() {
        let outcome = format!(
            "it is not known whether {properties} fails without this rule: {}",
            why_incomplete(result)
        );
        return headline(Verdict::Incomplete, outcome);
    }

    // The search is complete, so this world does not show what the rule is for. List what cannot happen in the world.
    let outcome = format!(
        "in this world, no execution violates {properties}, even without this rule. Nothing else was checked"
    );
    headline(Verdict::Vacuous, outcome)
        + &missing_features(bounds.allowed_features(), Detail::Usual)
        + "\n"
}

/// Describes the search with all rules enabled.
pub(crate) fn outcome_with_rule(result: &SearchResult) -> String {
    let states = grouped(result.report.progress.states);
    let outcome = match &result.violation {
        Some(violation) => format!("{} is violated", violation.property.name),
        None if result.is_complete() => {
            format!("no violation in all {states} states of the same world")
        }
        None => why_incomplete(result),
    };
    fit(&format!("With the rule: {outcome}.\n"))
}

/// Returns the result of a trial in one line.
pub(crate) fn line(trial: &Trial, experiment: &Experiment, console: &Console) -> String {
    let name = trial.entry.name;
    let property = property_names(trial);
    let mark = mark(experiment.verdict(), console);
    let steps = match steps_to_violation(experiment) {
        Some(steps) => format!("{steps} steps"),
        None if experiment.without_rule.is_complete() => "no violation".to_string(),
        None => "undecided".to_string(),
    };
    let doubt = if experiment.with_rule.is_complete() {
        ""
    } else {
        " (not verified with the rule)"
    };
    format!("{mark} {name:28} {steps:>8}  {property}{doubt}\n")
}

/// Returns the result of a trial as JSON.
pub(crate) fn json(experiment: &Experiment, trace_path: Option<&Path>) -> Value {
    let entry = experiment.entry;
    let violation = experiment.without_rule.violation.as_ref();
    let without = &experiment.without_rule.report;
    let with = &experiment.with_rule.report;

    // In `states`, symmetric states count once. In `states_full`, they count separately.
    json!({
        "rule": entry.name,
        "bounds": entry.bounds,
        "bug": entry.bug,
        "way": entry.weakening.to_string(),
        "property": violation.map_or(entry.property, |violation| violation.property.name),
        "verdict": experiment.verdict(),
        "violated": violation.is_some(),
        "steps": steps_to_violation(experiment),
        "trace": trace_path.map(Path::to_string_lossy),
        "shortest": violation.is_some_and(|violation| violation.shortest),
        "states": without.progress.states,
        "states_full": without.full_states,
        "seconds": without.progress.elapsed.as_secs_f64(),
        "holds_with_rule": experiment.with_rule.is_complete(),
        "states_with_rule": with.progress.states,
        "states_with_rule_full": with.full_states,
    })
}

/// Returns the length of the counterexample without the rule, if there is one.
fn steps_to_violation(experiment: &Experiment) -> Option<usize> {
    let violation = experiment.without_rule.violation.as_ref()?;
    Some(violation.steps())
}
