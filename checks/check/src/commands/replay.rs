//! `check replay`: replays a recorded counterexample, draws it, and says whether it still occurs.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use raftlab_actors::Property;
use raftlab_ask::{Quantifier, Question};
use raftlab_common::format::counted;
use raftlab_common::untrusted::printable;
use raftlab_common::{Failure, exit};
use raftlab_terminal::console::{Console, wrap_words};
use raftlab_terminal::{WriteOut, written};
use raftlab_traces::execution::Ending;
use raftlab_traces::gallery;
use raftlab_traces::trace::{Outcome, Replay, Trace, TraceError, logs_text, redefinition};
use raftlab_viewer::draw::{self, Selection};
use raftlab_viewer::stream::Stream;
use raftlab_viewer::{BYTES_MAX, page_within};
use serde_json::json;

use super::context::{Context, keep_input, write};
use crate::cli::{FormatArgs, ReplayArgs};
use crate::render::text::{notes, picture};
use crate::report::note::Note;
use crate::request::read_trace;

/// A trace, with the outcome of its replay.
struct Replayed {
    trace: Trace,
    outcome: Outcome,
    /// The outcome as a sentence without its full stop.
    conclusion: String,
    /// Name of a guarantee that the replay breaks.
    guarantee: Option<&'static str>,
    stream: Stream,
}

/// Replays a trace, and draws it as text or in the format that a flag such as `--svg` selects. `--write-out` matters
/// only without such a flag.
pub(super) fn replay(args: &ReplayArgs, context: &Context) -> Result<u8, Failure> {
    let Context {
        common, console, ..
    } = context;
    if let Some(output) = &args.output {
        keep_input(&args.file, output, "choose another --output")?;
    }
    let replayed = Replayed::of(&read_trace(&args.file)?);

    // A JSON report is printed even if the trace is invalid, so this comes before the error is returned.
    let has_default_format = args.format == FormatArgs::default();
    if has_default_format && common.write_out == WriteOut::Json {
        return Ok(report_json(replayed, context));
    }

    let Replayed {
        trace,
        outcome,
        conclusion,
        mut stream,
        ..
    } = replayed.map_err(|error| Failure::in_file(&args.file, error))?;
    let steps = trace.steps.len();
    if let Some(to) = args.to
        && to > steps
    {
        return Err(Failure::usage(format!(
            "--to {to}: the trace has only {steps} steps"
        )));
    }

    select(&mut stream, args)?;

    // SVG and HTML are unreadable in a terminal, so they have an extension for the file that `output` then chooses.
    let (drawn, file_extension) = match args.format {
        FormatArgs { svg: true, .. } => (draw::svg(&stream), Some("svg")),
        FormatArgs { html: true, .. } => (page_within(stream, BYTES_MAX), Some("html")),
        FormatArgs { mermaid: true, .. } => (draw::mermaid(&stream), None),
        FormatArgs { events: true, .. } => (format!("{:#}\n", json!(stream)), None),
        _ => (
            disabled_rule(&trace, console) + &picture(&stream, console),
            None,
        ),
    };
    match output(args, file_extension, &drawn) {
        Some(path) => {
            write(&path, &drawn)?;
            console.print(&format!("{}\n", path.display()));
        }
        None => console.print(&drawn),
    }

    if outcome != Outcome::Reproduced {
        // This explains the exit code, so `--quiet` does not hide it.
        eprintln!(
            "{}",
            wrap_words(&printable(&format!("not reproduced: {conclusion}")), 0)
        );
        return Ok(exit::DATA);
    }
    if has_default_format && common.write_out == WriteOut::Table {
        console.note(&wrap_words(&format!("reproduced: {conclusion}"), 0));
    }
    Ok(exit::OK)
}

/// Returns the lines that state the disabled rule of a trace, and what its servers do instead.
fn disabled_rule(trace: &Trace, console: &Console) -> String {
    let Some(rule) = gallery::named(trace.name("rule")) else {
        return String::new();
    };
    let statement = format!("{} ({}): {}", rule.name, rule.section, rule.statement);
    let lines = [
        Note::new("without", statement),
        Note::new("instead", rule.instead),
    ];
    notes(&lines, console) + "\n"
}

impl Replayed {
    fn of(text: &str) -> Result<Replayed, TraceError> {
        let trace = Trace::parse(text)?;
        let Replay {
            execution,
            mut outcome,
        } = trace.attempt()?;
        let property = trace.property().ok();
        let ending = execution.ending(property);
        let mut stream = trace.stream_to(&execution, ending.as_ref());
        let steps = counted(execution.step_count(), "step");
        let name = trace.name("violates");

        let mut conclusion = match (&outcome, Question::of_trace(&trace)) {
            (Outcome::Impossible(error), _) => format!("{} (line {})", error.reason, error.line),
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
                    "the steps are possible, but they no longer answer the question".into()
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

/// Prints as JSON whether a trace was reproduced, and returns the exit code.
fn report_json(replayed: Result<Replayed, TraceError>, context: &Context) -> u8 {
    let is_reproduced = replayed
        .as_ref()
        .is_ok_and(|replayed| replayed.outcome == Outcome::Reproduced);
    let mut report = match replayed {
        Ok(Replayed {
            trace,
            outcome,
            conclusion,
            guarantee,
            ..
        }) => json!({
            "rule": trace.name("rule"),
            "property": trace.name("violates"),
            "guarantee": guarantee,
            "steps": trace.steps.len(),
            "outcome": match outcome {
                Outcome::Reproduced => "still occurs",
                Outcome::NoLongerOccurs => "no longer occurs",
                Outcome::Outdated => "outdated",
                Outcome::Impossible(_) => "step not possible",
            },
            "error": (!is_reproduced).then_some(conclusion),
        }),
        Err(error) => json!({"outcome": "invalid", "error": error.to_string()}),
    };
    report["schema"] = "raftlab-replay/1".into();
    report["reproduced"] = is_reproduced.into();

    context.console.print(&format!("{report:#}\n"));
    if is_reproduced { exit::OK } else { exit::DATA }
}

/// Removes from the stream what `--to`, `--hide` and `--only` leave out.
fn select(stream: &mut Stream, args: &ReplayArgs) -> Result<(), Failure> {
    if let Some(name) = args.hide.iter().find(|name| !stream.servers.contains(name)) {
        let servers = stream.servers.join(", ");
        return Err(Failure::usage(format!(
            "--hide {name}: the servers are {servers}"
        )));
    }

    let selection = Selection {
        to: args.to,
        hide: args.hide.clone(),
        only: args.only.clone(),
    };
    draw::select(stream, &selection);
    Ok(())
}

/// Returns the file to write, or `None` for stdout. Pages and pictures, which have an `extension`, are never written to
/// a terminal unless `--output -` is given.
fn output(args: &ReplayArgs, extension: Option<&str>, drawn: &str) -> Option<PathBuf> {
    match &args.output {
        Some(path) => (path.as_os_str() != "-").then(|| path.clone()),
        None if std::io::stdout().is_terminal() => free_name(&args.file, extension?, drawn),
        None => None,
    }
}

/// Names a file after a `trace`. The user has not chosen that name, so it must be new, or already have this `text`.
fn free_name(trace: &Path, extension: &str, text: &str) -> Option<PathBuf> {
    let stem = trace.file_stem()?.to_string_lossy();
    let mut paths =
        written::numbered(&stem).map(|stem| PathBuf::from(format!("{stem}.{extension}")));
    paths.find(|path| {
        !written::exists(path) || std::fs::read(path).is_ok_and(|saved| saved == text.as_bytes())
    })
}
