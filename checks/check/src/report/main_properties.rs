//! The last screen of `check`: the four main properties, and the limits of the verdict. It fits into 80 × 24.

use std::borrow::Borrow;
use std::collections::BTreeSet;

use raftlab_common::Verdict;
use raftlab_common::format::grouped;
use raftlab_model::Bounds;
use raftlab_proof::OBLIGATIONS;
use raftlab_terminal::console::{wrap_list, wrap_words};
use raftlab_worlds::catalogue::Tier;
use raftlab_worlds::main_checks::MainCheck;
use raftlab_worlds::one_server::ServerCheck;
use raftlab_worlds::search::{Assumption, Engine, SearchResult};
use serde_json::{Value, json};

use super::{Suite, TEXT_COLUMN, premises};
use crate::cli::engine_name;

/// Widths of the columns with the name of a property, and with its largest world.
const NAME_WIDTH: usize = 24;
const WORLD_WIDTH: usize = 31;

/// Result of the search for a counterexample of a main property, without its rule.
pub(crate) struct Refutation {
    pub property: &'static MainCheck,
    pub engine: Engine,
    pub result: SearchResult,
}

impl Refutation {
    /// Returns VACUOUS if the property holds without its rule, because it then proves nothing about that rule.
    pub fn verdict(&self) -> Verdict {
        if self.property.is_violated_in(&self.result) {
            Verdict::Verified
        } else if self.result.is_complete() || self.result.violation.is_some() {
            Verdict::Vacuous
        } else {
            Verdict::Incomplete
        }
    }

    fn steps(&self) -> Option<usize> {
        let violation = self.result.violation.as_ref()?;
        Some(violation.execution.steps.len())
    }

    fn outcome(&self) -> String {
        match self.steps() {
            Some(steps) => format!("fails after {steps} steps"),
            None if self.result.is_complete() => "does not fail".into(),
            None => "not finished".into(),
        }
    }
}

impl Suite {
    /// Returns the world with the most states among those that show a property to hold.
    fn largest_world(&self, property: &MainCheck) -> Option<&SearchResult> {
        let showing = self
            .results()
            .into_iter()
            .filter(|result| property.is_shown_by(result));
        showing.max_by_key(|result| result.report.full_states)
    }

    /// Returns a row for each main property, and a line about all others. `mark` gives the symbol that starts a row.
    pub(super) fn main_rows(&self, mark: impl Fn(Verdict) -> String) -> Vec<String> {
        let head = format!(
            "  {:NAME_WIDTH$} {:WORLD_WIDTH$} without its rule",
            "property", "holds in all states of"
        );
        let mut rows = vec![head];

        for refutation in &self.refutations {
            let property = refutation.property;
            let (verdict, world) = match self.largest_world(property) {
                Some(result) => (refutation.verdict(), brief(&result.setup.bounds)),
                None => (Verdict::Incomplete, "no world that is finished".into()),
            };
            rows.push(format!(
                "{} {:NAME_WIDTH$} {world:WORLD_WIDTH$} {}",
                mark(verdict),
                property.property.name,
                refutation.outcome()
            ));
        }

        if self.verdict() == Verdict::Verified {
            let judged = self
                .results()
                .into_iter()
                .flat_map(|result| result.setup.judged());
            let names: BTreeSet<_> = judged.map(|property| property.name).collect();
            rows.push(format!(
                "{} {} other properties and {} proof obligations hold, too",
                mark(Verdict::Verified),
                names.len().saturating_sub(self.refutations.len()),
                OBLIGATIONS.len()
            ));
        }
        rows
    }

    /// Returns the lines that say what was only sampled or assumed, and what was not covered at all.
    pub(super) fn main_limits(&self) -> Vec<String> {
        let results = self.results();
        let assumptions: BTreeSet<_> = results
            .iter()
            .flat_map(|result| result.assumptions())
            .collect();

        let mut lines = vec![labelled("sampled", &self.sampled(&assumptions))];
        let assumed: Vec<_> = assumptions
            .iter()
            .filter_map(|assumption| premises::untested(*assumption))
            .collect();
        if !assumed.is_empty() {
            lines.push(labelled("assumed", &assumed));
        }
        lines.push(labelled("lacks", &self.gaps()));
        lines.extend(self.second_opinion());
        lines
    }

    fn sampled(&self, assumptions: &BTreeSet<Assumption>) -> Vec<String> {
        let guided = self
            .servers
            .iter()
            .filter(|result| matches!(result.check, ServerCheck::Sample(_)));
        let steps = grouped(guided.map(|result| result.count).sum());
        let mut parts = vec![format!("one server with all features on ({steps} steps)")];

        for result in &self.servers {
            match result.check {
                ServerCheck::Bursts(_) => parts.push("large clusters and long queues".into()),
                ServerCheck::LongLogs => parts.push("the repair of long logs".into()),
                ServerCheck::Sessions => parts.push("sessions".into()),
                ServerCheck::Sample(_) | ServerCheck::Row(_) => {}
            }
        }
        if assumptions
            .iter()
            .any(|assumption| premises::untested(*assumption).is_none())
        {
            parts.push("the premises of the reductions".into());
        }
        parts
    }

    /// Returns what no world of this run has.
    fn gaps(&self) -> Vec<String> {
        let results = self.results();
        let all_bounds = || results.iter().map(|result| &result.setup.bounds);
        let servers = all_bounds().map(|bounds| bounds.servers).max().unwrap_or(0);
        let terms = all_bounds()
            .map(|bounds| bounds.max_term)
            .max()
            .unwrap_or(0);

        let mut gaps = vec![format!("worlds beyond {servers} servers or {terms} terms")];
        gaps.push(match self.tier {
            Tier::Quick => "most pairs of features in a cluster".into(),
            Tier::Deep => "most triples of features in a cluster".into(),
        });
        if all_bounds().any(Bounds::has_one_election) {
            gaps.push("split votes where a stable leader is replaced (one election)".into());
        }
        gaps.push("the server around the core".into());
        gaps
    }

    /// Returns a line about the counterexamples, if stateright has found them.
    fn second_opinion(&self) -> Option<String> {
        let engine = self.refutations.first()?.engine;
        if engine == Engine::Raftlab {
            return None;
        }

        let mut line = format!(
            "{} found the four failures, without reductions",
            engine_name(engine)
        );
        for Refutation { property, .. } in &self.refutations {
            let given = property.given_steps(engine);
            if given > 0 {
                line = format!(
                    "{line}; it was given the first {given} steps of counterexamples/{}.trace",
                    property.rule
                );
            }
        }
        let text = wrap_words(&line, TEXT_COLUMN);
        Some(format!("{:TEXT_COLUMN$}{text}", "checker"))
    }

    pub(super) fn main_json(&self) -> Value {
        let row = |refutation: &Refutation| {
            let property = refutation.property;
            let largest = self.largest_world(property);
            json!({
                "name": property.property.name,
                "holds_in": largest.map(|result| result.setup.bounds.to_string()),
                "rule": property.rule,
                "fails_after": refutation.steps(),
                "engine": engine_name(refutation.engine),
                "given_steps": property.given_steps(refutation.engine),
            })
        };
        self.refutations.iter().map(row).collect()
    }
}

/// Returns a label and a list, wrapped so that the items stay clear of the labels' column.
fn labelled(label: &str, items: &[impl Borrow<str>]) -> String {
    let list = wrap_list(&items.join(" · "), TEXT_COLUMN);
    format!("{label:TEXT_COLUMN$}{list}")
}

/// Describes a world by as many of its main bounds as fit into the column, such as `3 servers, 2 terms, 1 crash`.
fn brief(bounds: &Bounds) -> String {
    let counts = [
        (bounds.max_term, "term", "terms"),
        (bounds.max_config_changes.into(), "change", "changes"),
        (bounds.max_proposals.into(), "write", "writes"),
        (bounds.max_crashes.into(), "crash", "crashes"),
    ];

    let mut text = format!("{} servers", bounds.servers);
    for (count, singular, plural) in counts {
        let noun = if count == 1 { singular } else { plural };
        let longer = format!("{text}, {count} {noun}");
        if count > 0 && longer.len() <= WORLD_WIDTH {
            text = longer;
        }
    }
    text
}
