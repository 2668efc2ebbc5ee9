//! The lines below a verdict that say what the reductions assume about the core, and how much of that was tested.

use std::collections::BTreeMap;

use raftlab_common::Verdict;
use raftlab_common::format::grouped;
use raftlab_suites::search::{Assumption, SearchResult};
use raftlab_terminal::console::wrap_words;

use super::TEXT_COLUMN;

/// Returns the lines for the common verdict of these searches. Only `VERIFIED` has any, because no other verdict
/// depends on a premise.
pub(super) fn lines(verdict: Verdict, results: &[&SearchResult]) -> Vec<String> {
    if verdict != Verdict::Verified {
        return Vec::new();
    }

    let mut lines = Vec::new();
    let dropped: u64 = results
        .iter()
        .map(|result| result.report.dropped_pairs)
        .sum();
    if dropped > 0 {
        let text = format!(
            "each message skipped as redundant has no effect ({} cases)",
            grouped(dropped)
        );
        lines.push(format!("tested  {}", wrap_words(&text, TEXT_COLUMN)));
    }

    // Each assumption gets one line, for all the searches that rely on it.
    let mut by_assumption = BTreeMap::<Assumption, Vec<&SearchResult>>::new();
    for &result in results {
        for assumption in result.assumptions() {
            by_assumption.entry(assumption).or_default().push(result);
        }
    }
    for (assumption, worlds) in by_assumption {
        let (label, text) = describe(assumption, &worlds);
        let place = match worlds.len() {
            _ if results.len() == 1 => String::new(),
            1 => " (1 world)".to_string(),
            count => format!(" ({count} worlds)"),
        };
        lines.push(format!(
            "{label} {}",
            wrap_words(&(text + &place), TEXT_COLUMN)
        ));
    }
    lines
}

/// Returns the label of the line for an assumption of these searches, and its text.
fn describe(assumption: Assumption, results: &[&SearchResult]) -> (&'static str, String) {
    let sampled = |text: &str| ("sampled", text.to_string());

    match assumption {
        Assumption::TermOrder => {
            let tested: u64 = results
                .iter()
                .map(|result| result.report.premise_pairs.0)
                .sum();
            let all: u64 = results
                .iter()
                .map(|result| result.report.premise_pairs.1)
                .sum();
            let cases = format!("{} of {} cases", grouped(tested), grouped(all));
            sampled(&format!(
                "the assumptions of partial-order reduction: {cases}"
            ))
        }
        Assumption::Symmetry => sampled("symmetry: the core treats all server names alike"),
        Assumption::EventsWait => sampled(
            "a follower's events can wait for its disk: tested one at a time, not several in one write",
        ),
        Assumption::NoReturn | Assumption::RetriesTogether => (
            "assumed",
            untested(assumption).unwrap_or_default().to_string(),
        ),
    }
}

/// Returns the text of an assumption that is not tested at all. Returns `None` for one that is tested on a sample.
pub(super) fn untested(assumption: Assumption) -> Option<&'static str> {
    match assumption {
        Assumption::NoReturn => Some("no removed server returns"),
        Assumption::RetriesTogether => Some("a leader retries all followers at once"),
        Assumption::TermOrder | Assumption::Symmetry | Assumption::EventsWait => None,
    }
}
