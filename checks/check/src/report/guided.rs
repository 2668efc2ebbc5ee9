//! The result of a guided random search, as text and as JSON.

use std::path::Path;

use raftlab_actors::{FeaturePairs, Property};
use raftlab_common::Verdict;
use raftlab_common::format::{counted, enumerated, grouped};
use raftlab_engine::Limit;
use raftlab_guided::{Aim, Covered, DEFAULT_BUDGET, Found, Guided};
use raftlab_suites::samples::{Sample, Subject};
use raftlab_terminal::console::{Console, fit};
use raftlab_traces::execution::Execution;
use raftlab_viewer::overview::Part;
use serde_json::{Value, json};

use super::text::{STEP_BY_STEP, counterexample, labeled, link, listed, quoted_name, trace_of};
use crate::plan::Plan;
use crate::run::GuidedResult;

/// Says why a sample proves too little, if it does.
fn why_vacuous(result: &GuidedResult) -> Option<String> {
    let Sample { name, rule, .. } = result
        .job
        .sample
        .filter(|_| result.verdict() == Verdict::Vacuous)?;
    Some(match result.covered.unreached.first() {
        Some(witness) => format!(
            "no violation, but this never happened in the sample “{name}”: {}",
            witness.name
        ),
        None => format!(
            "no violation, but the sample “{name}” finds none without the rule {} either",
            (*rule)?
        ),
    })
}

/// Explains the verdict in one sentence.
pub(crate) fn explanation(result: &GuidedResult) -> String {
    match (&result.found, undecided(&result.covered)) {
        (Some(Found { violation, .. }), _) if violation.property.is_liveness() => {
            violation.why.clone()
        }
        (Some(Found { violation, .. }), _) => format!(
            "“{}” is violated in step {}",
            violation.name(),
            violation.steps()
        ),
        (None, Some(why)) => format!("undecided: no violation so far, but {why}"),
        (None, None) => why_vacuous(result).unwrap_or_else(|| {
            "no violation in this sample. A random search cannot cover all states".into()
        }),
    }
}

/// Returns the result as text for people. `trace` is the path of the run's counterexample.
pub(crate) fn text(
    result: &GuidedResult,
    plan: &Plan,
    trace: Option<&Path>,
    console: &Console,
) -> String {
    let without = plan
        .without
        .map_or_default(|rule| labeled("without", rule.name));
    let Some((Found { bounds, violation }, trace)) = result.found.as_ref().zip(trace) else {
        let warning = unexercised_warning(&result.covered, &plan.request.properties());
        return without + &coverage(&result.covered, result.seed()) + &warning;
    };
    let heading = format!(
        "{}\n{without}{}\n",
        listed("world", &[bounds.to_string()]),
        listed("search", &effort(&result.covered, result.seed()))
    );
    format!(
        "{}{}trace   {}\n",
        fit(&heading),
        counterexample(
            &Execution::of_violation(violation),
            violation.property,
            plan.without,
            console
        ),
        trace.display()
    )
}

/// Says what a sample has searched in vain, for the summary of a run of all suites.
pub(crate) fn summary(result: &GuidedResult) -> Option<String> {
    let worlds = result.covered.worlds;
    Some(match result.job.sample?.subject {
        Subject::Damage => format!(
            "guarantees and progress in {} more random worlds",
            grouped(worlds)
        ),
        // The first is too short to mention. The second shares a line with the worlds that check progress.
        Subject::Anything | Subject::Progress => return None,
        Subject::PairsOfFeatures => format!(
            "safety in {} random worlds, with {}",
            grouped(worlds),
            pairs(&result.covered)
        ),
        Subject::ServerDefaults => {
            format!("safety in {worlds} larger worlds with the servers' default settings")
        }
        Subject::Growth => "growing from 3 to 5 voters is safe, also when leaders change".into(),
    })
}

/// Returns one line for `-w simple`.
pub(crate) fn line(result: &GuidedResult) -> String {
    let Covered {
        worlds,
        steps,
        elapsed,
        ..
    } = &result.covered;
    let seconds = elapsed.as_secs_f64();
    format!(
        "{}\trandom\t{worlds} worlds\t{steps}\t{seconds:.1}\n",
        result.verdict()
    )
}

/// Returns the part of the run's page.
pub(crate) fn part(result: &GuidedResult, trace: Option<&Path>) -> Part {
    Part {
        title: format!(
            "{}: random executions, in worlds that the search has drawn",
            result.job.sample.map_or("random", |sample| sample.name)
        ),
        verdict: Some(result.verdict()),
        text: vec![format!("Result: {}.", explanation(result))],
        evidence: coverage(&result.covered, result.seed())
            .lines()
            .map(String::from)
            .collect(),
        has_columns: true,
        links: Vec::from_iter(link(STEP_BY_STEP, trace_of(result.verdict(), trace))),
        ..Part::default()
    }
}

pub(crate) fn result_json(result: &GuidedResult, trace: Option<&Path>) -> Value {
    let mut json = json(&result.covered, result.seed());
    json["verdict"] = json!(result.verdict());
    if let Some(sample) = result.job.sample {
        json["name"] = json!(sample.name);
        json["fails_without"] = json!(
            sample
                .rule
                .filter(|_| result.verdict() == Verdict::Verified)
        );
    }
    if let Some((Found { bounds, violation }, trace)) = result.found.as_ref().zip(trace) {
        json["violation"] = json!({
            "property": violation.property.name,
            "world": bounds.to_string(),
            "bounds": bounds,
            "steps": violation.steps(),
            "trace": trace,
        });
    }
    json
}

/// Says how far a search has come.
pub(crate) fn progress(covered: &Covered, guided: &Guided) -> String {
    format!(
        "{} s · {} % of the {}budget · {}",
        covered.elapsed.as_secs(),
        covered.work * 100 / guided.budget,
        if matches!(guided.aim, Aim::OpenEnded) {
            "default "
        } else {
            ""
        },
        if covered.is_stuck {
            "a cluster is stuck; is a guarantee broken, too?".into()
        } else {
            format!(
                "{} random steps in {} worlds",
                grouped(covered.steps),
                grouped(covered.worlds)
            )
        }
    )
}

/// Returns the lines that say what a search has covered in vain.
pub(crate) fn coverage(covered: &Covered, seed: u64) -> String {
    let mut lines = vec![
        listed("search", &effort(covered, seed)),
        listed(
            "",
            &[
                format!("{} % of the default budget", budget_percent(covered)),
                format!("{} used together", pairs(covered)),
            ],
        ),
    ];

    let largest = covered.complete.iter().max_by_key(|(_, states)| states);
    if let Some((bounds, states)) = largest {
        let worlds = counted(covered.complete.len(), "small world");
        let states = grouped(*states);
        lines.push(listed(
            "",
            &[format!(
                "all states of {worlds}, the largest with {states} states:"
            )],
        ));
        lines.push(listed("", &[bounds.to_string()]));
    }
    fit(&(lines.join("\n") + "\n"))
}

/// Says why a search has not done the work that an ending such as "not found" stands for. `None` if it has.
pub(crate) fn undecided(covered: &Covered) -> Option<String> {
    let percent = budget_percent(covered);
    let cause = match covered.stopped_by? {
        Limit::Time => "the time was up",
        _ => "the search was interrupted",
    };
    Some(format!(
        "{cause} after {percent} percent of the default budget"
    ))
}

/// Returns those of the `properties` that no execution has put to the test.
pub(crate) fn unexercised(
    covered: &Covered,
    properties: &[&'static Property],
) -> Vec<&'static str> {
    let is_unexercised = |property: &&&Property| {
        let mut unreached = covered.unreached.iter();
        property
            .witness
            .is_some_and(|witness| unreached.any(|other| other.name == witness.name))
    };
    let unexercised = properties.iter().filter(is_unexercised);
    unexercised.map(|property| property.name).collect()
}

/// Warns of the `properties` that have held only vacuously. The text is empty if there are none.
pub(crate) fn unexercised_warning(covered: &Covered, properties: &[&'static Property]) -> String {
    let names = unexercised(covered, properties)
        .into_iter()
        .map(quoted_name);
    match enumerated(names) {
        names if names.is_empty() => names,
        names => labeled("warning", &format!("The search did not exercise {names}.")),
    }
}

pub(crate) fn json(covered: &Covered, seed: u64) -> Value {
    let world = |(bounds, states)| json!({"bounds": bounds, "states": states});
    let missing = covered
        .pairs
        .missing()
        .map(|pair| pair.names().collect::<Value>());
    json!({
        "seed": seed,
        "worlds": covered.worlds,
        "steps": covered.steps,
        "budget_percent": budget_percent(covered),
        "undecided": covered.stopped_by.is_some(),
        "seconds": covered.elapsed.as_secs_f64(),
        "complete_worlds": covered.complete.iter().cloned().map(world).collect::<Value>(),
        "unused_pairs": missing.collect::<Value>(),
    })
}

/// Describes how much a search has done, as the items of a list.
fn effort(covered: &Covered, seed: u64) -> Vec<String> {
    vec![
        format!(
            "{} in {}",
            counted(grouped(covered.steps), "random step"),
            counted(grouped(covered.worlds), "world")
        ),
        format!("seed {seed}"),
        format!("{:.1} s", covered.elapsed.as_secs_f64()),
    ]
}

fn budget_percent(covered: &Covered) -> u64 {
    covered.work * 100 / DEFAULT_BUDGET
}

/// Says how many pairs of features were used together.
fn pairs(covered: &Covered) -> String {
    let all = FeaturePairs::default().missing().count();
    match covered.pairs.missing().count() {
        0 => format!("all {all} pairs of features"),
        missing => format!("{} of {all} pairs of features", all - missing),
    }
}
