//! The report about the expressions of `--always`.

use raftlab_ask::{Missing, Question, Usage};
use raftlab_common::Verdict;
use raftlab_common::format::{enumerated, grouped};

use super::answer;
use super::properties::PropertyRow;
use crate::run::{AlwaysResult, Results};

/// Returns a row for each expression.
pub(super) fn rows(run: &Results) -> impl Iterator<Item = PropertyRow> {
    let found = run.counterexample();
    run.usages.iter().map(move |(question, usage)| {
        let is_it = |other: &Question| other.text() == question.text();
        let own = found.filter(|(other, _)| is_it(other));
        let (verdict, outcome) = match own {
            Some((_, example)) if example.explanation.error.is_some() => {
                (Verdict::Error, "has no value")
            }
            Some(_) => (Verdict::Violated, "violated"),
            None if !run.has_searched_all_for(question) => {
                (Verdict::Incomplete, "no violation so far")
            }
            None if !usage.has_had_value => (Verdict::Vacuous, "never had a value"),
            None if !usage.missing.is_empty() => (Verdict::Incomplete, "true where it has a value"),
            None => (Verdict::Verified, "true in every state"),
        };
        PropertyRow {
            name: question.text(),
            verdict,
            outcome,
            is_detail: false,
        }
    })
}

/// Explains the verdict of one search.
pub(super) fn explanation(result: &AlwaysResult) -> String {
    let Some((question, example)) = &result.found else {
        let states = grouped(result.searched.states);
        return match (result.searched.limit, &result.job.questions[..]) {
            (None, _) => format!("true in all {states} states"),
            (Some(_), [only]) if only.needs_own_search() => format!(
                "no violation of `{}` so far, but its search was stopped after {states} states. It reads steps or \
                 messages, and so has no reductions: lower the bounds, or raise --max-states",
                only.text()
            ),
            (Some(_), _) => format!(
                "no violation so far, but the search for --always was stopped after {states} states"
            ),
        };
    };

    let ending = answer::ending(*question, example);
    let shortest = if example.is_shortest {
        " No execution in this world is shorter"
    } else {
        ""
    };
    let text = format!(
        "`{}` does not always hold. {ending}{shortest}",
        question.text()
    );
    text.trim_end_matches('.').into()
}

/// Returns a sentence for each reason to doubt an expression that was never false.
pub(super) fn doubts(run: &Results) -> Vec<String> {
    let mut sentences = Vec::new();
    for (question, usage) in &run.usages {
        let text = question.text();
        let Usage {
            missing,
            needless_sides,
            ..
        } = usage;
        let lacking = missing.iter().map(|missing| match missing {
            Missing::Field(name) => format!("`{name}`"),
            Missing::NonMember => "a leader's value for one of the servers".into(),
        });
        if !missing.is_empty() {
            sentences.push(format!(
                "States were skipped in which `{text}` lacks {}. Test for that first, with `has` or `in`",
                enumerated(lacking)
            ));
        } else if !needless_sides.is_empty() {
            let sides = enumerated(needless_sides.iter().map(|side| format!("`{side}`")));
            sentences.push(format!(
                "In `{text}`, no state has needed {sides}, so these bounds may be too small to test it"
            ));
        }
    }
    sentences
}
