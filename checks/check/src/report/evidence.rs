//! The counterexample of a run: its files, its drawing, and the places in the core to look at.

use std::path::PathBuf;

use raftlab_actors::Weakening;
use raftlab_ask::{Example, Question};
use raftlab_common::Failure;
use raftlab_traces::core_files::{self, Code};
use raftlab_traces::execution::{Ending, Execution};
use raftlab_traces::gallery::{self, Counterexample};
use raftlab_traces::playable;
use raftlab_traces::trace::{NO_RULE, Trace, TraceError};
use raftlab_viewer::stream::Stream;

use super::note::{Form, Note, noun};
use crate::run::Results;

/// Maximum number of changed functions that get a line each, and of those that are named if a file has one line.
const PLACES_MAX: usize = 10;
const NAMED_MAX: usize = 2;

/// An execution of a cluster that violates a property.
pub(crate) struct Evidence {
    /// Name of its files without their extension, until they are saved. From then on, the path of the trace.
    pub path: PathBuf,
    pub trace: Trace,
    /// The events of its page.
    pub page: Stream,
    /// The events of its drawing in the terminal.
    pub picture: Stream,
    /// The violation with which it is shown.
    pub ending: Ending<'static>,
    /// All that happens in its last step.
    pub last_step: Vec<Note>,
    /// True if real servers can take its steps.
    pub is_playable: bool,
}

impl Evidence {
    /// Returns the counterexample of these `results`, if they have one.
    pub fn of(results: &Results) -> Result<Option<Evidence>, Failure> {
        let plan = results.plan;
        let rule = plan.without.map_or(NO_RULE, |rule| rule.name);
        if let Some((question, example)) = results.counterexample() {
            return Evidence::of_expression(*question, example, rule).map(Some);
        }

        let of_world = results.worlds.iter().find_map(|world| {
            let violation = world.result.as_ref().ok()?.violation.as_ref()?;
            let number = world.job.world.place.map_or(1, |place| place.number);
            let stem = format!("{}-{number}", world.suite().name);
            let rerun = plan.request_for(&world.job.world);
            Some((stem, violation, world.bounds(), rerun))
        });
        let of_sample = results.samples.iter().find_map(|result| {
            let found = result.found.as_ref()?;
            let sample = result.job.sample;
            let stem = sample.map_or("random".into(), |sample| format!("random-{}", sample.name));
            Some((stem, &found.violation, &found.bounds, plan.request.clone()))
        });
        let Some((stem, violation, bounds, rerun)) = of_world.or(of_sample) else {
            return Ok(None);
        };

        // The replay of the trace also marks the steps that break an invariant which the search has not checked.
        let trace = Trace::new(rule, violation, bounds, &rerun.to_string())?;
        let execution = trace
            .replay()
            .map_err(|error| Failure::internal(error.to_string()))?;
        let ending = execution.ending(Some(violation.property));
        let ending = ending.ok_or_else(|| Failure::internal("the replay shows no violation"))?;

        let property = ending.property;
        let title = match property.name_in(&execution.last().servers()) {
            name if name == property.name => {
                format!("The {} “{name}” is violated.", noun(property.class))
            }
            name => format!("The proof obligation “{name}” is violated."),
        };
        Ok(Some(Evidence {
            path: stem.into(),
            page: trace.stream_to(&execution, Some(&ending)),
            picture: execution.stream_to(&title, Some(&ending)),
            last_step: last_step(&execution),
            is_playable: is_playable(&trace),
            trace,
            ending,
        }))
    }

    /// Returns the evidence against one of the user's own invariants. `rule` is the disabled one.
    fn of_expression(
        question: Question,
        example: &Example,
        rule: &str,
    ) -> Result<Evidence, Failure> {
        let unreplayable = |error: TraceError| Failure::internal(error.to_string());
        let trace = question.trace(example, rule).map_err(unreplayable)?;
        let execution = trace.replay().map_err(unreplayable)?;
        let ending = Ending {
            property: question.property,
            step: Some(execution.steps.len()),
            why: question.ending(&example.explanation),
            sequel: Vec::new(),
        };
        let picture = execution.stream_to("Your invariant does not hold.", Some(&ending));
        Ok(Evidence {
            path: "always".into(),
            page: picture.clone(),
            picture,
            last_step: last_step(&execution),
            is_playable: is_playable(&trace),
            trace,
            ending,
        })
    }
}

/// Returns whether a `trace` has steps, and real servers can take them.
pub(crate) fn is_playable(trace: &Trace) -> bool {
    let (Ok(setup), Ok(execution)) = (trace.setup(), trace.execute()) else {
        return false;
    };
    !execution.steps.is_empty() && playable::steps(&setup, &execution).is_ok()
}

/// Returns the last step of an `execution`, and those of its effects that a drawing leaves out.
fn last_step(execution: &Execution) -> Vec<Note> {
    let Some(step) = execution.steps.last() else {
        return Vec::new();
    };
    let mut effects = execution.record(execution.steps.len() - 1);
    effects.retain(|effect| {
        let mut told = step.highlights().chain(step.mark());
        told.all(|told| told != *effect)
    });

    let mut notes = vec![Note::new("last", &step.label)];
    notes.extend(effects.into_iter().map(|effect| Note::new("", effect)));
    notes
}

/// Returns the notes about where the core differs from ours: at the rule that it runs `without`, and in its edits. Of many
/// edits, each file gets one note.
pub(super) fn places(without: Option<&Counterexample>) -> Vec<Note> {
    let of_rule = without.and_then(|entry| match entry.weakening {
        Weakening::Rule(rule) => gallery::code(rule),
        Weakening::HostBug(_) => None,
    });
    let edits = core_files::edits();
    let is_joined = |edit: &Code, next: &Code| edits.len() > PLACES_MAX && edit.file == next.file;

    let note = |places: &[Code]| {
        let Code { file, line, .. } = &places[0];
        let named = places.iter().take(NAMED_MAX);
        let mut texts: Vec<_> = named.map(|place| place.text.clone()).collect();
        if places.len() > NAMED_MAX {
            texts.push(format!("and {} more", places.len() - NAMED_MAX));
        }
        Note::new("look at", format!("{file}:{line}  {}", texts.join(", "))).in_form(Form::Path)
    };
    let places = of_rule
        .as_slice()
        .chunks(1)
        .chain(edits.chunk_by(is_joined));
    places.map(note).collect()
}
