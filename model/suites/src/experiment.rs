//! The experiment that shows a rule to be necessary: one search of a world without the rule, and one with it. If the
//! property holds with the rule, the violation is caused by the missing rule, and not by the property or the model.

use raftlab_common::Verdict;
use raftlab_traces::execution::Execution;
use raftlab_traces::gallery::{Counterexample, End, Searched, first_violated};
use raftlab_traces::trace::Trace;

use raftlab_search::SearchResult;

/// Results of the two searches for one rule.
pub struct Experiment<'a> {
    /// Entry of the gallery.
    pub entry: &'a Counterexample,
    /// Result of the search of [`Counterexample::setup`].
    pub without_rule: &'a SearchResult,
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
        let execution = Execution::of_violation(violation);
        let Counterexample {
            name,
            section,
            statement,
            header,
            ..
        } = self.entry;
        let earlier_violation = match first_violated(self.entry, &execution) {
            Some((other, step)) => format!("  (violated first: {other}, step {step})"),
            None => String::new(),
        };

        // Copy the header, except for the figures of the earlier searches, which the new figures replace.
        let mut facts = Vec::new();
        for (key, value) in &header.facts {
            let value = match key.as_str() {
                "rule" => format!("{name}  {section}: {statement}"),
                "violates" => format!("{}{earlier_violation}", violation.property.name),
                "bounds" => self.without_rule.setup.bounds.to_string(),
                "found" | "rule on" => continue,
                _ => value.clone(),
            };
            facts.push((key.clone(), value));
        }
        facts.push(("found".into(), figures(self.without_rule).to_string()));
        facts.push(("rule on".into(), figures(self.with_rule).to_string()));

        let trace = Trace {
            facts,
            ..Trace::clone(header)
        };
        Some(trace.with_steps(&execution, violation.property))
    }
}

/// Returns the figures of a search, for the header of a trace.
fn figures(result: &SearchResult) -> Searched {
    let end = match &result.violation {
        Some(found) => End::Violated {
            steps: found.steps() as u64,
            is_shortest: found.shortest,
        },
        None if result.is_complete() => End::Exhausted,
        None => End::Stopped,
    };
    let progress = &result.report.progress;
    Searched {
        end,
        states: progress.states,
        full_states: result.report.full_states,
        seconds: progress.elapsed.as_secs_f64(),
    }
}
