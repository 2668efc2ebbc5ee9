//! The report of `check` and `check run`.

use std::collections::BTreeMap;

use raftlab_common::{Verdict, exit};
use raftlab_suites::second_opinion::SecondOpinion;
use serde::Serialize;

use super::allowances::{self, AllowedRow, Offer};
use super::always;
use super::changed_core::CoreReport;
use super::coverage::{self, Coverage};
use super::damage::Damage;
use super::evidence::Evidence;
use super::job::JobReport;
use super::main_properties::MainRow;
use super::note::{Note, by_label};
use super::properties::{self, PropertyRow};
use super::{scope, verdict};
use crate::run::Results;

/// All that the text, the JSON and the page say about a run.
#[derive(Serialize)]
pub(crate) struct Report<'r> {
    schema: &'static str,
    pub verdict: Verdict,
    pub explanation: String,
    pub exit: u8,
    pub rerun: String,
    without: Option<&'static str>,
    allowed: Vec<AllowedRow>,
    /// Present if all suites have run.
    core: Option<CoreReport<'r>>,
    seconds: f64,
    states: u64,
    /// Number of states without symmetry reduction.
    states_full: u64,
    pub main_properties: Vec<MainRow>,
    pub properties: Vec<PropertyRow>,
    pub coverage: Coverage,
    pub states_by_depth: Vec<u64>,
    /// What the verdict covers, and the commands that go further.
    pub notes: Vec<Note>,
    hints: BTreeMap<&'static str, String>,
    pub damage: Option<Damage>,
    #[serde(flatten)]
    pub offer: Offer,
    #[serde(skip)]
    pub jobs: Vec<JobReport<'r>>,
    #[serde(skip)]
    pub second_opinions: &'r [SecondOpinion],
}

impl<'r> Report<'r> {
    /// Creates the report of a `run`, whose counterexample is the `evidence`.
    pub fn of(
        run: &'r Results,
        evidence: Option<&'r Evidence>,
        damage: Option<Damage>,
        offer: Offer,
    ) -> Report<'r> {
        let request = &run.plan.request;
        let verdict = run.verdict();
        let searches = run.searches();

        let mut violated = Vec::from_iter(run.broken().map(|(_, name)| name));
        violated.extend(damage.as_ref().and_then(|damage| damage.guarantee));
        let mut notes = match verdict {
            Verdict::Violated => Vec::new(),
            _ => scope::notes(run),
        };
        if let Some(longer) = damage.as_ref().and_then(|damage| damage.longer.as_ref()) {
            let text = "Another execution may still show damage, and our proof may no longer cover this core.";
            notes.extend([Note::new("limits", text), Note::command("longer", longer)]);
        }

        let hints = run.hints();
        if verdict == Verdict::Violated && !hints.is_empty() {
            let text =
                "The property may need a feature that this world lacks. Its own world has them:";
            notes.push(Note::new("doubt", text));
        }
        notes.extend(hints.iter().map(Note::from));

        // An expression that has no value is a mistake in the input, and says nothing about the core.
        let error = run
            .counterexample()
            .and_then(|(_, example)| example.explanation.error.as_ref());
        Report {
            schema: "raftlab-check/4",
            verdict: error.map_or(verdict, |_| Verdict::Error),
            explanation: match &damage {
                Some(damage) => damage.explanation.clone(),
                None => verdict::explanation(run),
            },
            exit: match verdict {
                _ if error.is_some() => exit::DATA,
                Verdict::Incomplete if request.allows_incomplete => exit::OK,
                _ => verdict.exit(),
            },
            rerun: request.rerun(),
            without: run.plan.without.map(|rule| rule.name),
            allowed: allowances::rows(run),
            core: CoreReport::of(run),
            seconds: run.seconds,
            states: run.states(),
            states_full: searches
                .iter()
                .map(|result| result.report.full_states)
                .sum(),
            main_properties: run.main.iter().map(MainRow::of).collect(),
            properties: properties::rows(run, &violated)
                .into_iter()
                .chain(always::rows(run))
                .collect(),
            coverage: coverage::of(&searches),
            states_by_depth: coverage::states_by_depth(&searches),
            notes,
            hints: by_label(&hints),
            damage,
            offer,
            jobs: JobReport::all(run, evidence),
            second_opinions: &run.second_opinions,
        }
    }
}
