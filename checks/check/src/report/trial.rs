//! The report of `check weaken`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use raftlab_actors::Bounds;
use raftlab_common::Verdict;
use raftlab_common::format::grouped;
use raftlab_search::SearchResult;
use raftlab_traces::execution::Execution;
use raftlab_viewer::stream::Stream;
use serde::Serialize;

use super::note::{Note, by_label, missing_features};
use super::world::why_incomplete;
use crate::plan::{Plan, Trial};
use crate::run::TrialResult;

/// The result of the search without a rule.
#[derive(Serialize)]
pub(crate) struct Attempt {
    pub rule: &'static str,
    bounds: Bounds,
    bug: &'static str,
    way: String,
    /// The property that is violated, or else those that were checked.
    pub property: String,
    violated: bool,
    steps: Option<usize>,
    shortest: bool,
    states: u64,
    states_full: u64,
    seconds: f64,
    /// The outcome: as a verdict, in a word or two, and as a sentence.
    #[serde(skip)]
    pub outcome: (Verdict, String, String),
    #[serde(skip)]
    pub notes: Vec<Note>,
    #[serde(skip)]
    pub picture: Option<Stream>,
}

/// The result of both searches for one rule.
#[derive(Serialize)]
pub(crate) struct TrialReport {
    #[serde(flatten)]
    pub without_rule: Attempt,
    pub verdict: Verdict,
    pub trace: Option<PathBuf>,
    pub holds_with_rule: bool,
    states_with_rule: u64,
    states_with_rule_full: u64,
    hints: BTreeMap<&'static str, String>,
    /// The outcome with all rules enabled, as a sentence, and the commands that may help.
    #[serde(skip)]
    pub with_rule: (String, Vec<Note>),
}

impl Attempt {
    pub fn of(trial: &Trial, result: &SearchResult) -> Attempt {
        let entry = &trial.entry;
        let violation = result.violation.as_ref();
        let named = trial.request.properties();
        let named: Vec<_> = named.iter().map(|property| property.name).collect();
        let property = match violation {
            Some(violation) => violation.property.name.into(),
            None if named.is_empty() => entry.property.into(),
            None => named.join(" or "),
        };

        let mut notes = vec![Note::list("world", [&entry.bounds])];
        let outcome = if let Some(violation) = violation {
            let steps = format!("{} steps", violation.steps());
            let text = format!("without this rule, {property} is violated after {steps}");
            (Verdict::ViolatedAsExpected, steps, text)
        } else if result.is_complete() {
            // This world does not show what the rule is for, so list what cannot happen in it.
            notes.extend(missing_features(entry.bounds.allowed_features()));
            let text = format!(
                "in this world, no execution violates {property}, even without this rule. Nothing else was checked"
            );
            (Verdict::Vacuous, "no violation".into(), text)
        } else {
            let why = why_incomplete(result);
            let text = format!("it is not known whether {property} fails without this rule: {why}");
            (Verdict::Incomplete, "undecided".into(), text)
        };

        Attempt {
            rule: entry.name,
            bounds: entry.bounds.clone(),
            bug: entry.bug,
            way: entry.weakening.to_string(),
            property,
            violated: violation.is_some(),
            steps: violation.map(raftlab_actors::Violation::steps),
            shortest: violation.is_some_and(|violation| violation.shortest),
            states: result.report.progress.states,
            states_full: result.report.full_states,
            seconds: result.report.progress.elapsed.as_secs_f64(),
            outcome,
            notes,
            picture: violation
                .map(|found| entry.stream_of(&Execution::of_violation(found), found.property)),
        }
    }
}

impl TrialReport {
    /// Creates the report of a `result`, whose trace is not saved yet.
    pub fn of(plan: &Plan, result: &TrialResult) -> TrialReport {
        let experiment = result.experiment();
        let with_rule = experiment.with_rule;
        let states = with_rule.report.progress.states;
        let outcome = match &with_rule.violation {
            Some(violation) => format!("{} is violated", violation.property.name),
            None if with_rule.is_complete() => {
                format!(
                    "no violation in all {} states of the same world",
                    grouped(states)
                )
            }
            None => why_incomplete(with_rule),
        };

        let hints = plan.hints_for_trial(result.trial, &experiment);
        TrialReport {
            without_rule: Attempt::of(result.trial, &result.without_rule),
            verdict: experiment.verdict(),
            trace: None,
            holds_with_rule: with_rule.is_complete(),
            states_with_rule: states,
            states_with_rule_full: with_rule.report.full_states,
            hints: by_label(&hints),
            with_rule: (outcome, hints.iter().map(Note::from).collect()),
        }
    }
}
