//! The lines of `--verbose` that say what the reductions assume about the core, and how much of that was tested.

use std::collections::BTreeMap;

use raftlab_common::format::grouped;
use raftlab_search::{Assumption, SearchResult};
use raftlab_terminal::console::wrap_words;

use super::text::TEXT_COLUMN;

/// Returns the lines for these searches, which are all verified. No other verdict depends on a premise.
pub(super) fn lines(results: &[&SearchResult]) -> Vec<String> {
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
        let text = describe(assumption, &worlds);
        let place = match worlds.len() {
            _ if results.len() == 1 => String::new(),
            1 => " (1 world)".to_string(),
            count => format!(" ({count} worlds)"),
        };
        lines.push(format!(
            "sampled {}",
            wrap_words(&(text + &place), TEXT_COLUMN)
        ));
    }
    lines
}

/// Describes an assumption of these searches.
fn describe(assumption: Assumption, results: &[&SearchResult]) -> String {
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
            format!("the assumptions of partial-order reduction: {cases}")
        }
        Assumption::Symmetry => "symmetry: the core and the properties treat all server names alike".into(),
        Assumption::EventsWait => {
            "a follower's events can wait for its disk: tested one at a time, not several in one write".into()
        }
    }
}
