//! The screen of `check`: a row for each main property, and the limits of the verdict. It fits into 80 × 24.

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

use super::{Suite, premises};
use crate::cli::engine_name;

/// Widths of the columns with the name of a property, and with its world.
const NAME_WIDTH: usize = 24;
const WORLD_WIDTH: usize = 32;

/// Width of the labels of the lines below the verdict.
const LABEL_WIDTH: usize = 13;

/// The faults in the worlds of the rows, and the limits that all of them share. A test compares this with their bounds.
pub(crate) const FAULTS: &str =
    "  Faults: lost, late, reordered and duplicated messages, and timeouts at any
  moment, but no crashes. A message has one entry, unless the row says more.
";

/// Result for a main property: whether it holds in its world, and whether it fails without its rule.
pub(crate) struct MainResult {
    check: &'static MainCheck,
    bounds: Bounds,
    /// Checker that has searched without the rule.
    engine: Engine,
    /// Length of the counterexample without the rule, or `None` if none was found.
    steps: Option<usize>,
    /// VACUOUS if the property holds even without its rule, because it then proves nothing about that rule.
    pub verdict: Verdict,
}

impl MainResult {
    /// Combines the search of a `world` that shows the property to hold with the search without its rule.
    pub fn new(
        check: &'static MainCheck,
        world: &SearchResult,
        engine: Engine,
        refutation: &SearchResult,
    ) -> MainResult {
        let violation = refutation.violation.as_ref();
        let steps = violation
            .filter(|_| check.is_violated_in(refutation))
            .map(|violation| violation.execution.steps.len());
        let verdict = if steps.is_some() {
            Verdict::Verified
        } else if violation.is_some() || refutation.is_complete() {
            Verdict::Vacuous
        } else {
            Verdict::Incomplete
        };

        MainResult {
            check,
            bounds: world.setup.bounds.clone(),
            engine,
            steps,
            verdict,
        }
    }

    /// Returns the line above the rows.
    pub fn heading() -> String {
        format!(
            "  {:NAME_WIDTH$} {:WORLD_WIDTH$} without its rule\n",
            "property", "holds in all states of"
        )
    }

    /// Returns the row, which starts with `mark`. It has a second line if its world needs one.
    pub fn row(&self, mark: &str) -> String {
        let outcome = match self.steps {
            Some(steps) => format!("fails after {steps} steps"),
            None if self.verdict == Verdict::Vacuous => "does not fail".into(),
            None => "not finished".into(),
        };

        let name = self.check.property.name;
        let world = in_lines(&limits(&self.bounds));
        let mut row = format!(
            "{mark} {name:NAME_WIDTH$} {:WORLD_WIDTH$} {outcome}\n",
            world[0]
        );
        for line in &world[1..] {
            row.extend([&" ".repeat(NAME_WIDTH + 3), line, "\n"]);
        }
        row
    }

    pub(super) fn json(&self) -> Value {
        json!({
            "name": self.check.property.name,
            "holds_in": self.bounds.to_string(),
            "rule": self.check.rule,
            "fails_after": self.steps,
            "engine": engine_name(self.engine),
            "given_steps": self.check.given_steps(self.engine),
        })
    }
}

impl Suite {
    /// Returns a sentence about each result of a verified run besides the main properties.
    pub(super) fn other_results(&self) -> Vec<String> {
        let results = self.results();
        let judged = results.iter().flat_map(|result| result.setup.judged());
        let names: BTreeSet<_> = judged.map(|property| property.name).collect();
        let with_crashes = results
            .iter()
            .filter(|result| result.setup.bounds.max_crashes > 0);

        let mut sentences = vec![
            format!(
                "These and {} more properties hold in {} clusters, {} of them with crashes",
                names.len().saturating_sub(self.main.len()),
                results.len(),
                with_crashes.count()
            ),
            format!(
                "Each step meets the {} conditions that our proof of Raft needs",
                OBLIGATIONS.len()
            ),
        ];
        if let Some(states) = self.recount.and_then(|recount| recount.stateright) {
            sentences.push(format!(
                "stateright's own checker counts the same {} states in one cluster",
                grouped(states)
            ));
        }
        sentences
    }

    /// Returns the lines that say what was only sampled or assumed, and what was not covered at all.
    pub(super) fn main_limits(&self) -> Vec<String> {
        let results = self.results();
        let assumptions: BTreeSet<_> = results
            .iter()
            .flat_map(|result| result.assumptions())
            .collect();

        let mut lines = vec![labelled("spot checks", &self.sampled(&assumptions))];
        let assumed: Vec<_> = assumptions
            .iter()
            .filter_map(|assumption| premises::untested(*assumption))
            .collect();
        if !assumed.is_empty() {
            lines.push(labelled("assumed", &assumed));
        }
        lines.push(labelled("not checked", &self.gaps()));
        lines.extend(self.second_opinion());
        lines
    }

    /// Returns what was tested only on a sample.
    fn sampled(&self, assumptions: &BTreeSet<Assumption>) -> Vec<&'static str> {
        let subject = |check| match check {
            ServerCheck::Sample(_) => Some("one server with all features on"),
            ServerCheck::Bursts(_) => Some("large clusters"),
            ServerCheck::LongLogs => Some("long logs"),
            ServerCheck::Sessions => Some("clients that retry"),
            ServerCheck::Exhaustive(_) => None,
        };
        let mut parts: Vec<_> = self
            .servers
            .iter()
            .filter_map(|result| subject(result.check))
            .collect();
        parts.dedup();

        let is_sampled = |assumption: &Assumption| premises::untested(*assumption).is_none();
        if assumptions.iter().any(is_sampled) {
            parts.push("the shortcuts of the search");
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

        let mut gaps = vec![format!("more than {servers} servers or {terms} terms")];
        gaps.push(match self.tier {
            Tier::Quick => "most pairs of features".into(),
            Tier::Deep => "most triples of features".into(),
        });
        if all_bounds().any(Bounds::has_one_election) {
            gaps.push("split votes in some clusters".into());
        }
        gaps.push("the server around the core".into());
        gaps
    }

    /// Returns a line about the counterexamples, if stateright has found them.
    fn second_opinion(&self) -> Option<String> {
        let engine = self.main.first()?.engine;
        if engine == Engine::Raftlab {
            return None;
        }

        let mut line = format!(
            "{} found the four failures, without shortcuts",
            engine_name(engine)
        );
        for MainResult { check, .. } in &self.main {
            let given = check.given_steps(engine);
            if given > 0 {
                line = format!(
                    "{line}; it was given the first {given} steps of counterexamples/{}.trace",
                    check.rule
                );
            }
        }
        let text = wrap_words(&line, LABEL_WIDTH);
        Some(format!("{:LABEL_WIDTH$}{text}", "checker"))
    }
}

/// Returns a label and a list, wrapped so that the items stay clear of the labels' column.
fn labelled(label: &str, items: &[impl Borrow<str>]) -> String {
    let list = wrap_list(&items.join(" · "), LABEL_WIDTH);
    format!("{label:LABEL_WIDTH$}{list}")
}

/// Returns every limit of a world in words, such as `3 servers` and `2 terms`.
fn limits(bounds: &Bounds) -> Vec<String> {
    // No limit may be left out. So a world with one that has no words here is written in the notation of traces.
    let with_words = Bounds {
        servers: bounds.servers,
        max_term: bounds.max_term,
        max_timeouts: bounds.max_timeouts,
        max_proposals: bounds.max_proposals,
        max_config_changes: bounds.max_config_changes,
        max_entries: bounds.max_entries,
        ..Bounds::default()
    };
    if with_words != *bounds {
        return vec![bounds.to_string()];
    }

    let mut limits = vec![
        format!("{} servers", bounds.servers),
        format!("{} terms", bounds.max_term),
    ];
    let counts = [
        (bounds.max_timeouts.unwrap_or(0), "timeout"),
        (bounds.max_proposals, "write"),
        (bounds.max_config_changes, "change"),
    ];
    for (count, noun) in counts {
        match count {
            0 => {}
            1 => limits.push(format!("1 {noun}")),
            _ => limits.push(format!("{count} {noun}s")),
        }
    }
    if bounds.max_entries > 1 {
        limits.push(format!("{} entries per message", bounds.max_entries));
    }
    limits
}

/// Joins limits with commas, into lines that fit into the column of worlds.
fn in_lines(limits: &[String]) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for limit in limits {
        match lines.last_mut() {
            Some(line) if line.len() + ", ".len() + limit.len() <= WORLD_WIDTH => {
                line.extend([", ", limit]);
            }
            Some(line) => {
                line.push(',');
                lines.push(limit.clone());
            }
            None => lines.push(limit.clone()),
        }
    }
    lines
}
