//! The experiment that shows a rule to be necessary: one search of a world without the rule, and one with it. If the
//! property holds with the rule, the violation is caused by the missing rule, and not by the property or the model.

use raftlab_actors::{RaftModel, Setup};
use raftlab_common::Verdict;

use super::Counterexample;
use super::searched::Searched;
use crate::execution::Execution;
use crate::search::SearchResult;
use crate::trace::Trace;

/// Results of the two searches for one rule.
pub struct Experiment<'a> {
    /// Entry of the gallery.
    pub entry: &'a Counterexample,
    /// Result of the search of [`Counterexample::setup`].
    pub without_rule: SearchResult,
    /// Result of the search of [`Counterexample::with_rule`], which several entries can share.
    pub with_rule: &'a SearchResult,
}

impl Experiment<'_> {
    /// Returns the verdict. "As expected" means that the property is violated with the rule disabled, and that the same
    /// world was explored completely with the rule enabled, without a violation.
    pub fn verdict(&self) -> Verdict {
        if self.with_rule.violation.is_some() {
            Verdict::Violated
        } else if self.with_rule.is_complete() && self.without_rule.violation.is_some() {
            Verdict::ViolatedAsExpected
        } else if self.with_rule.is_complete() && self.without_rule.is_complete() {
            Verdict::Vacuous
        } else {
            Verdict::Incomplete
        }
    }

    /// Returns the trace of the violation, if there is one: the header of the entry, with the results of these searches.
    pub fn trace(&self) -> Option<Trace> {
        let violation = self.without_rule.violation.as_ref()?;
        let Counterexample {
            name,
            section,
            statement,
            property,
            header,
            ..
        } = self.entry;
        let earlier_violation = match first_violated(self.entry, &violation.execution) {
            Some((other, step)) => format!("  (violated first: {other}, step {step})"),
            None => String::new(),
        };

        // Copy the header, except for the figures of the earlier searches, which the new figures replace.
        let mut facts = Vec::new();
        for (key, value) in &header.facts {
            let value = match key.as_str() {
                "rule" => format!("{name}  {section}: {statement}"),
                "violates" => format!("{property}{earlier_violation}"),
                "bounds" => self.without_rule.setup.bounds.to_string(),
                "found" | "rule on" => continue,
                _ => value.clone(),
            };
            facts.push((key.clone(), value));
        }
        facts.push(("found".into(), Searched::of(&self.without_rule).to_string()));
        facts.push(("rule on".into(), Searched::of(self.with_rule).to_string()));

        let trace = Trace {
            facts,
            ..Trace::clone(header)
        };
        Some(trace.with_steps(&violation.execution, violation.property))
    }
}

/// Returns the first safety property that `execution` violates, and the number of that step. Returns `None` if there is
/// none, or if it is the expected one, `counterexample.property`.
pub fn first_violated(
    counterexample: &Counterexample,
    execution: &Execution,
) -> Option<(&'static str, usize)> {
    // `focus` limits a model to one property. Replay the same steps without it, to test all properties.
    let model = RaftModel::new(Setup {
        focus: None,
        remove_dead: false,
        ..counterexample.setup()
    });
    let mut replayed = Execution::at(&model, model.initial());

    for (index, step) in execution.steps.iter().enumerate() {
        replayed.push(&model, step.action.clone())?;
        // Skip liveness properties: only counterexamples about liveness test them.
        let mut judged = model
            .setup()
            .judged()
            .filter(|property| !property.is_liveness());
        let broken = judged.find(|property| replayed.violation(property).is_some());
        if let Some(property) = broken {
            return (property.name != counterexample.property)
                .then_some((property.name, index + 1));
        }
    }
    None
}
