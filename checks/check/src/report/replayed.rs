//! The outcome of the replay of a trace.

use raftlab_actors::Property;
use raftlab_ask::{Quantifier, Question, Shown};
use raftlab_common::format::counted;
use raftlab_traces::execution::{Ending, Execution};
use raftlab_traces::gallery;
use raftlab_traces::trace::{Outcome, Replay, Trace, TraceError, logs_text, redefinition};
use raftlab_viewer::stream::Stream;

use super::readings;

/// A trace, with the outcome of its replay.
pub(crate) struct Replayed {
    pub trace: Trace,
    pub outcome: Outcome,
    /// The outcome as a sentence without its full stop.
    pub conclusion: String,
    /// Name of a guarantee that the replay breaks.
    pub guarantee: Option<&'static str>,
    pub stream: Stream,
}

impl Replayed {
    /// Replays the `text` of a trace. `shown` and `has_fields` choose the [`readings`] of its steps.
    pub fn of(text: &str, shown: &[Shown], has_fields: bool) -> Result<Replayed, TraceError> {
        let trace = Trace::parse(text)?;
        let has_readings = has_fields || !shown.is_empty();
        let Replay {
            mut execution,
            mut outcome,
        } = if has_readings {
            trace.attempt_whole()?
        } else {
            trace.attempt()?
        };
        let question = Question::of_trace(&trace);
        if let Some(steps) = question.and_then(|question| first_false(question, &execution)) {
            execution.steps.truncate(steps);
            outcome = Outcome::Reproduced;
        }
        let property = trace.property().ok();
        let ending = execution.ending(property);
        let mut stream = trace.stream_to(&execution, ending.as_ref());
        if has_readings {
            readings::add(&mut stream, &execution, shown, has_fields);
        }
        let steps = counted(execution.step_count(), "step");
        let name = trace.name("violates");

        let mut conclusion = match (&outcome, question) {
            (Outcome::Impossible(error, _), _) => format!("{} (line {})", error.reason, error.line),
            (Outcome::NoLongerOccurs, _) => {
                let change = property.and_then(redefinition);
                let doubt = change.map_or_default(|change| {
                    format!(". {change}. That can be the cause if the trace is older")
                });
                format!("the violation no longer occurs: “{name}” holds after {steps}{doubt}")
            }
            (Outcome::Outdated, _) => outdated(&trace, property, &steps),
            _ if property.is_some() => {
                format!("the violation of “{name}” still occurs, after {steps}")
            }
            (_, None) => format!("after {steps}, {}", logs_text(&execution)),
            (_, Some(question)) => {
                if let Some(explanation) = question.explain(&execution) {
                    // The page of an answer says it, and opens at the state that shows it.
                    let end = question.ending(&explanation);
                    let answer = answer(question, explanation.error.is_some(), &trace);
                    stream.summary = vec![
                        format!("{answer}: {}", trace.title),
                        format!("In the end, {end}."),
                    ];
                    stream.focus = Some(execution.steps.len() as u64);
                    format!("after {steps}, {end}")
                } else {
                    outcome = Outcome::NoLongerOccurs;
                    match question.quantifier {
                        Quantifier::Always => format!("the expression is true in all {steps}"),
                        Quantifier::Sometimes => {
                            "the steps are possible, but they no longer answer the question".into()
                        }
                    }
                }
            }
        };

        let broken = ending.filter(Ending::is_of_guarantee);
        if let Some(broken) = broken
            .as_ref()
            .filter(|broken| broken.property.name != name)
        {
            let when = broken.step.map_or("after the last step".into(), |step| {
                format!("in step {step}")
            });
            let guarantee = broken.property.name;
            conclusion = format!(
                "the guarantee “{guarantee}” is violated {when}. Apart from that, {conclusion}"
            );
        }

        if outcome != Outcome::Reproduced {
            if !trace.is_complete() {
                conclusion += ". But the file may be incomplete: it has no `end` line with its number of steps";
            }
            // The title and the summary of the trace tell of what has not happened now.
            stream.title = "This trace is not reproduced.".into();
            stream.summary = vec![
                stream.title.clone(),
                format!("With this core, {conclusion}."),
            ];
        }
        Ok(Replayed {
            trace,
            outcome,
            conclusion,
            guarantee: broken.map(|broken| broken.property.name),
            stream,
        })
    }
}

/// Returns the number of steps after which an expression that should always be true is first false. After an edit of the
/// core, that may be earlier than in the trace.
fn first_false(question: Question, execution: &Execution) -> Option<usize> {
    let history = execution.history();
    let moment = |steps: usize| history[steps].clone();
    let mut lengths = (0..history.len()).filter(|_| question.quantifier == Quantifier::Always);
    lengths.find(|steps| question.property.violation_after(*steps, &moment).is_some())
}

/// Says what has changed, if the `property` of a trace holds after its `steps` although its rule is still disabled.
fn outdated(trace: &Trace, property: Option<&Property>, steps: &str) -> String {
    let name = trace.name("violates");
    let rule = trace.name("rule");
    let change = property.and_then(redefinition).unwrap_or(
        "So the core, the check of this property or the steps have changed since the trace was written",
    );
    format!(
        "“{name}” holds after {steps}, although the rule {rule} is still disabled. {change}. \
         For a new trace, run `check weaken {rule}`"
    )
}

/// Returns the answer that the `trace` of a `question` gives, in a few words.
fn answer(question: Question, is_error: bool, trace: &Trace) -> String {
    let answer = match question.quantifier {
        _ if is_error => "This question ends in an error",
        Quantifier::Sometimes => "Yes, this can happen",
        Quantifier::Always => "No, this is not true in every state",
    };
    match gallery::named(trace.name("rule")) {
        Some(rule) => format!("{answer} without the rule {}", rule.name),
        None => answer.into(),
    }
}
