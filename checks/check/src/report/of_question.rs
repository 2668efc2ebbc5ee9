//! The report of `check ask`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use raftlab_actors::{Bounds, BoundsPart};
use raftlab_ask::{Datum, Example, Missing, NotFound, Quantifier, Question};
use raftlab_common::format::{enumerated, grouped};
use raftlab_common::{Verdict, exit};
use raftlab_guided::Covered;
use raftlab_traces::execution::Execution;
use raftlab_viewer::stream::Stream;
use serde::{Serialize, Serializer};

use super::answer;
use super::guided::{self, Sampled};
use super::note::Note;
use crate::cli::{BoundsArgs, QuestionArgs};
use crate::plan::Plan;

/// A number of servers that no world has.
const SERVERS_UNSET: usize = 10;

/// All that the text and the JSON say about a question.
#[derive(Default, Serialize)]
pub(crate) struct AnswerReport {
    schema: &'static str,
    question: &'static str,
    then: Vec<&'static str>,
    from: Option<PathBuf>,
    always: bool,
    pub without: Option<&'static str>,
    /// The answer in one or two words, such as `not found`.
    pub answer: &'static str,
    pub exit: u8,
    error: Option<String>,
    #[serde(flatten)]
    pub example: Option<ExampleReport>,
    #[serde(flatten)]
    search: Option<SearchReport>,
    #[serde(skip)]
    pub notes: Vec<Note>,
    #[serde(skip)]
    pub conclusion: String,
}

#[derive(Serialize)]
pub(crate) struct ExampleReport {
    steps: usize,
    earlier_steps: Vec<usize>,
    shortest: bool,
    bounds: Bounds,
    /// The servers that `a`, `b` and `c` stand for.
    servers: BTreeMap<&'static str, String>,
    /// The values that the question reads in the last state.
    #[serde(serialize_with = "as_map")]
    pub values: Vec<(String, Datum)>,
    trace: PathBuf,
    #[serde(skip)]
    pub picture: Stream,
}

/// What was searched in vain.
#[derive(Serialize)]
struct SearchReport {
    search: Sampled,
    expressions_met: usize,
    never_true: Vec<String>,
    skipped_non_members: bool,
    skipped_fields: Vec<String>,
    limits: BTreeMap<&'static str, u64>,
    panicked: bool,
    /// Number of states in the world of the user's bounds, if all of them were visited.
    first_world_states: Option<u64>,
}

impl AnswerReport {
    /// Creates the report of a `question` that was typed as `args`, without its answer.
    pub fn new(question: Question, args: &QuestionArgs, plan: &Plan) -> AnswerReport {
        let texts = question.texts();
        AnswerReport {
            schema: "raftlab-ask/2",
            question: texts[0],
            then: texts[1..].into(),
            from: args.from.clone(),
            always: args.always,
            without: plan.without.map(|rule| rule.name),
            ..AnswerReport::default()
        }
    }

    /// Adds an `example`, which was saved as `trace`, and whose replay is this `execution`.
    pub fn found(
        self,
        question: Question,
        example: &Example,
        (trace, execution): (PathBuf, Execution),
        plan: &Plan,
    ) -> AnswerReport {
        // The execution is an example if the expression should sometimes be true, and a counterexample if it should always
        // be true. An error in the evaluation answers neither question.
        let explanation = &example.explanation;
        let (answer, exit) = match (&explanation.error, question.quantifier) {
            (Some(_), _) => ("error", exit::DATA),
            (None, Quantifier::Sometimes) => ("yes", exit::OK),
            (None, Quantifier::Always) => ("not always", Verdict::Violated.exit()),
        };
        let needs = needs(example, &plan.request.subject.bounds);
        let servers = explanation.servers.iter();
        AnswerReport {
            answer,
            exit,
            error: explanation.error.clone(),
            notes: vec![Note::new("needs", needs), Note::replay(&trace)],
            conclusion: answer::ending(question, example),
            example: Some(ExampleReport {
                steps: execution.steps.len(),
                earlier_steps: explanation.earlier_steps.clone(),
                shortest: example.is_shortest,
                bounds: example.bounds.clone(),
                servers: servers.map(|(name, id)| (*name, id.to_string())).collect(),
                values: explanation.values.clone(),
                trace,
                picture: execution.stream("", None),
            }),
            ..self
        }
    }

    /// Adds what was searched in vain.
    pub fn not_found(
        self,
        question: Question,
        not_found: &NotFound<Covered>,
        plan: &Plan,
    ) -> AnswerReport {
        let covered = &not_found.searched;
        let sampled = Sampled::of(covered, plan.request.seed.unwrap_or(0));
        let error = answer::all_skipped(not_found);
        let mut notes = sampled.notes();
        notes.extend(answer::progress(question, not_found).map(|text| Note::new("reached", text)));
        if error.is_none() {
            let warnings = answer::warnings(not_found).into_iter();
            notes.extend(warnings.map(|text| Note::new("warning", text)));
        }
        let complete = plan
            .first_world()
            .and_then(|first| covered.complete.iter().find(|(bounds, _)| bounds == first));
        notes.extend(complete.map(|(bounds, _)| Note::list("world", [bounds])));
        notes.push(Note::command("longer", &plan.longer(covered.elapsed)));

        let wanted = match question.quantifier {
            Quantifier::Sometimes => "example",
            Quantifier::Always => "counterexample",
        };
        // A saved trace has settled the number of servers.
        let limits = answer::limits(not_found);
        let extent = format!(
            "with {}. To try more, raise {}",
            answer::extent(&limits),
            answer::options(&limits[usize::from(self.from.is_some())..])
        );
        let (answer, exit, mut conclusion) = match (&error, guided::undecided(covered)) {
            (Some(error), _) => ("error", exit::DATA, error.clone()),
            (None, Some(why)) => (
                "undecided",
                exit::INCOMPLETE,
                format!("There is no {wanted} so far, but {why}. It has tried worlds {extent}."),
            ),
            (None, None) => (
                "not found",
                exit::INCOMPLETE,
                format!(
                    "The search has found no {wanted} {extent}. It covers only a sample of these worlds."
                ),
            ),
        };
        if plan.first_world().is_some() && error.is_none() {
            let start = complete.map_or_else(
                || "The world of your bounds was not searched completely.".into(),
                |(_, states)| format!("The world of your bounds was searched completely, and has no {wanted} in its {} states.", grouped(*states)),
            );
            conclusion = format!("{start} {conclusion}");
        }

        let skipped_fields = answer::missing_fields(not_found).into_iter();
        let search = SearchReport {
            search: sampled,
            expressions_met: not_found.stages_met,
            never_true: not_found.never_true.clone(),
            skipped_non_members: not_found.missing.contains(&Missing::NonMember),
            skipped_fields: skipped_fields.map(String::from).collect(),
            limits: limits
                .iter()
                .map(|limit| (limit.option, limit.value))
                .collect(),
            panicked: not_found.has_panicked,
            first_world_states: complete.map(|(_, states)| *states),
        };
        AnswerReport {
            answer,
            exit,
            error,
            search: Some(search),
            notes,
            conclusion,
            ..self
        }
    }
}

fn as_map<S: Serializer>(values: &[(String, Datum)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(values.iter().map(|(name, value)| (name, value)))
}

/// Says what an example needs, such as "3 servers, 2 terms and 1 crash", and whether a simpler example may exist.
fn needs(example: &Example, given: &BoundsArgs) -> String {
    // No example needs a limit on timeouts, which only keeps a search small.
    let shown = Bounds {
        max_timeouts: None,
        ..example.bounds.clone()
    };

    // The search has lowered the bounds as far as it could, but has not touched a setting that the user has chosen. The
    // example may not need such a setting, so it is listed separately.
    let chosen_settings = chosen_settings(given);
    let mut chosen = Vec::new();
    let mut needed = Vec::new();
    for part in shown.parts() {
        if chosen_settings.contains(&part) {
            chosen.push(answer::in_words(part));
        } else {
            needed.push(answer::in_words(part));
        }
    }
    let besides = if chosen.is_empty() {
        String::new()
    } else {
        format!(", besides your choice of {}", enumerated(chosen))
    };

    // If the search had a limit on timeouts, a shorter example with more timeouts may exist within the shown bounds.
    let claim = if example.is_shortest && example.bounds == shown {
        "With these, no example is shorter"
    } else {
        "There may be a simpler example"
    };
    format!("{}{besides}. {claim}.", enumerated(needed))
}

/// Returns the settings that the user has `given`, such as `5 servers` and `pre-vote`.
fn chosen_settings(given: &BoundsArgs) -> Vec<BoundsPart> {
    // Bounds always have a number of servers. Start from one that no example has, so that only a given one can match.
    let unset = Bounds {
        servers: SERVERS_UNSET,
        ..Bounds::default()
    };
    let mut parts = given.over(&unset).unwrap_or(unset).parts();
    parts.retain(|part| !matches!(part, BoundsPart::Limit(..)));
    parts
}
