//! `check replay`: replays a recorded counterexample, draws it, and says whether it still occurs.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use raftlab_ask::Shown;
use raftlab_common::untrusted::printable;
use raftlab_common::{Failure, exit};
use raftlab_terminal::console::{Console, wrap_words};
use raftlab_terminal::{WriteOut, written};
use raftlab_traces::gallery;
use raftlab_traces::trace::{Outcome, Trace, TraceError};
use raftlab_viewer::draw::{self, Selection};
use raftlab_viewer::stream::Stream;
use raftlab_viewer::{BYTES_MAX, page_within};
use serde_json::json;

use super::context::{Context, keep_input, write};
use crate::cli::{FormatArgs, ReplayArgs};
use crate::render::text::{notes, picture};
use crate::report::note::Note;
use crate::report::replayed::Replayed;
use crate::request::read_trace;

/// Replays a trace, and draws it as text or in the format that a flag such as `--svg` selects. `--write-out` matters
/// only without such a flag.
pub(super) fn replay(args: &ReplayArgs, context: &Context) -> Result<u8, Failure> {
    let Context {
        common, console, ..
    } = context;
    let [file] = &args.files[..] else {
        return Err(Failure::usage(
            "only one trace can be drawn at a time. To test several, add --fixed",
        ));
    };
    if let Some(output) = &args.output {
        keep_input(file, output, "choose another --output")?;
    }
    let shown: Result<Vec<_>, _> = args.show.iter().map(|text| Shown::parse(text)).collect();
    let shown = shown.map_err(|mistake| Failure::usage(mistake.to_string()))?;
    let replayed = Replayed::of(&read_trace(file)?, &shown, console.is_verbose());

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
    } = replayed.map_err(|error| Failure::in_file(file, error))?;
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
                Outcome::Impossible(..) => "step not possible",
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
        None if std::io::stdout().is_terminal() => free_name(&args.files[0], extension?, drawn),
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
