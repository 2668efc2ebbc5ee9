//! The screen of `check`: a row for each main property, and the limits of the verdict. It fits into 80 × 24.

use std::collections::BTreeSet;

use raftlab_actors::witness::{GREW_TO_FIVE, SECOND_LEADER};
use raftlab_actors::{Bounds, Setup};
use raftlab_common::Verdict;
use raftlab_common::format::grouped;
use raftlab_proof::OBLIGATIONS;
use raftlab_suites::main_checks::MainCheck;
use raftlab_suites::one_server::ServerCheck;
use raftlab_suites::search::{Assumption, Engine, SearchResult};
use raftlab_terminal::console::{wrap_list, wrap_words};
use serde_json::{Value, json};

use super::{Suite, listed, premises};
use crate::cli::engine_name;

/// Column in which the world of a row starts.
const WORLD_COLUMN: usize = 27;

/// Width of the labels of the lines below the verdict.
const LABEL_WIDTH: usize = 12;

/// The line above the rows.
pub(crate) const HEADING: &str = "  property                 holds in every state of this world\n";

/// The faults in the worlds of the rows. A test compares this with their bounds.
pub(crate) const FAULTS: &str = "  Any message can be lost, delayed, reordered or duplicated.\n";

/// Result for a main property: whether it holds in its world, and whether it fails without its rule.
pub(crate) struct MainResult {
    check: &'static MainCheck,
    bounds: Bounds,
    /// Checker that has searched without the rule.
    engine: Engine,
    /// World of the search without the rule.
    refuted_in: Bounds,
    /// Property that fails without the rule, and after how many steps. `None` if none was found to fail.
    failure: Option<(&'static str, usize)>,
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
        let failure = violation
            .filter(|_| check.is_violated_in(refutation))
            .map(|violation| (violation.property.name, violation.execution.steps.len()));
        let verdict = if failure.is_some() {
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
            refuted_in: refutation.setup.bounds.clone(),
            failure,
            verdict,
        }
    }

    /// Returns the row, which starts with `mark`.
    pub fn row(&self, mark: &str) -> String {
        let outcome = match self.failure {
            Some((property, steps)) => format!("{property} fails in {steps} steps"),
            None if self.verdict == Verdict::Vacuous => "it does not fail".into(),
            None => "the search has not finished".into(),
        };
        let other_world = if self.refuted_in == self.bounds {
            String::new()
        } else {
            format!(
                "    {:23}{}\n",
                "in the smaller world",
                wrap_list(&self.refuted_in.to_string(), WORLD_COLUMN)
            )
        };

        let MainCheck { property, rule, .. } = self.check;
        let world = wrap_list(&self.bounds.to_string(), WORLD_COLUMN);
        format!(
            "{mark} {:24} {world}\n    without the rule {rule}, {outcome}\n{other_world}",
            property.name
        )
    }

    pub(super) fn json(&self) -> Value {
        json!({
            "name": self.check.property.name,
            "holds_in": self.bounds,
            "rule": self.check.rule,
            "fails_in": self.refuted_in,
            "fails": self.failure.map(|(property, _)| property),
            "fails_after": self.failure.map(|(_, steps)| steps),
            "engine": engine_name(self.engine),
            "given_steps": self.check.given_steps(self.engine),
        })
    }
}

impl Suite {
    /// Returns a sentence about each result of a verified run besides the main properties.
    pub(super) fn other_results(&self) -> Vec<String> {
        let results = self.results();
        let count =
            |has: fn(&Setup) -> bool| results.iter().filter(|result| has(&result.setup)).count();

        let mut sentences = vec![
            format!(
                "Safety holds in {} worlds ({} with crashes), liveness in the {} that test it",
                results.len(),
                count(|setup| setup.bounds.max_crashes > 0),
                count(Setup::checks_liveness)
            ),
            format!(
                "Each step meets the {} obligations of our proof of Raft",
                OBLIGATIONS.len()
            ),
        ];
        if let Some(growth) = results
            .iter()
            .find(|result| result.has_reached(GREW_TO_FIVE))
        {
            let leaders = if growth.has_reached(SECOND_LEADER) {
                "with a leader change"
            } else {
                "under one leader"
            };
            sentences.insert(
                1,
                format!("Growing from 3 to 5 voters is safe {leaders} (`check run growth`)"),
            );
        }
        if let Some(states) = self.recount.and_then(|recount| recount.stateright) {
            sentences.push(format!(
                "stateright's own checker counts the same {} states in one world",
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

        let mut lines = vec![listed("sampled    ", &self.sampled(&assumptions))];
        let assumed: Vec<_> = assumptions
            .iter()
            .filter_map(|assumption| premises::untested(*assumption))
            .collect();
        if !assumed.is_empty() {
            lines.push(listed("assumed    ", &assumed));
        }
        lines.push(listed("not checked", &self.gaps()));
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
            parts.push("the assumptions of the reductions");
        }
        parts
    }

    /// Returns what no world of this run has.
    pub(super) fn gaps(&self) -> Vec<String> {
        let worlds = || self.worlds.iter().map(|world| &world.bounds);
        let highest = |bound: fn(&Bounds) -> u64| worlds().map(bound).max().unwrap_or(0);
        let maxima = [
            ("servers", highest(|bounds| bounds.servers as u64)),
            ("terms", highest(|bounds| bounds.max_term)),
            ("crashes", highest(|bounds| bounds.max_crashes.into())),
            ("commands", highest(|bounds| bounds.max_proposals.into())),
            ("heartbeats", highest(|bounds| bounds.max_heartbeats.into())),
        ];
        let allowed = maxima.iter().filter(|(_, highest)| *highest > 0);
        let mut gaps: Vec<_> = allowed
            .map(|(name, highest)| format!("{name} > {highest}"))
            .collect();

        // Name each feature that no world has, and count the pairs of the others that never meet.
        let ruled_out: Vec<_> = worlds().map(Bounds::ruled_out).collect();
        let meet = |first, second| {
            ruled_out
                .iter()
                .any(|absent| !absent.contains(&first) && !absent.contains(&second))
        };
        let mut present = Vec::new();
        let mut pairs = 0;
        let mut missing_pairs = 0;
        for (feature, _) in Bounds::default().possibilities() {
            if !meet(feature, feature) {
                gaps.push(feature.into());
                continue;
            }
            pairs += present.len();
            missing_pairs += present
                .iter()
                .filter(|other| !meet(feature, **other))
                .count();
            present.push(feature);
        }
        if missing_pairs > 0 {
            gaps.push(format!("{missing_pairs} of {pairs} pairs of features"));
        }

        gaps.push("code outside the core".into());
        gaps
    }

    /// Returns a line about the counterexamples, if stateright has found them.
    fn second_opinion(&self) -> Option<String> {
        let engine = self.main.first()?.engine;
        if engine == Engine::Raftlab {
            return None;
        }

        let mut line = format!(
            "{} found the four failures, without reductions",
            engine_name(engine)
        );
        for MainResult { check, .. } in &self.main {
            let given = check.given_steps(engine);
            if given > 0 {
                line = format!(
                    "{line}; it was given the first {given} steps of counterexamples/rules/{}.trace",
                    check.rule
                );
            }
        }
        let text = wrap_words(&line, LABEL_WIDTH);
        Some(format!("{:LABEL_WIDTH$}{text}", "checker"))
    }
}
