//! `check replay`: replays a recorded counterexample, compares each line, and draws it.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use raftlab_checker::trace::Trace;
use raftlab_checker::walk;
use raftlab_cli::WriteOut;
use raftlab_cli::console::text_width;
use raftlab_model::RaftModel;
use raftlab_units::{Failure, exit};
use raftlab_viewer::draw::{self, Selection};
use raftlab_viewer::{BYTES_MAX, page_within};
use serde_json::json;

use super::{Context, invalid};
use crate::cli::{FormatArgs, ReplayArgs};

/// Replays a trace and draws it.
pub(super) fn replay(
    args: &ReplayArgs,
    Context {
        common,
        console,
        seed,
        ..
    }: &Context,
) -> Result<u8, Failure> {
    let replayed =
        Trace::parse(&super::read(&args.file)?).and_then(|trace| Ok((trace.replay()?, trace)));
    let is_text = args.format == FormatArgs::default();
    if is_text && common.write_out == WriteOut::Json {
        let mut report = match &replayed {
            Ok((_, trace)) => {
                json!({"rule": trace.name("rule"), "property": trace.name("violates"), "steps": trace.steps.len()})
            }
            Err(error) => json!({"error": error.to_string()}),
        };
        (report["schema"], report["reproduced"]) =
            ("raftlab-replay/1".into(), replayed.is_ok().into());
        console.print(&format!("{report:#}\n"));
        return Ok(if replayed.is_ok() {
            exit::OK
        } else {
            exit::DATA
        });
    }
    let (mut execution, trace) = replayed.map_err(|error| invalid(&args.file, error))?;
    let steps = trace.steps.len();
    if let Some(to) = args.to.filter(|to| *to > steps) {
        return Err(Failure::usage(format!(
            "--to {to}: the trace has only {steps} steps"
        )));
    }
    if let Some(more) = args.continue_for {
        console.note(&format!("continues at random with --seed {seed}"));
        let model = RaftModel::new(trace.setup().map_err(|error| invalid(&args.file, error))?);
        if !walk::extend(&model, &mut execution, *seed, more) {
            console.note("no further step is possible within these bounds");
        }
    }
    let mut stream = if args.continue_for.is_some() {
        execution.stream(&trace.title, None)
    } else {
        trace.stream(&execution)
    };
    if let Some(name) = args.hide.iter().find(|name| !stream.servers.contains(name)) {
        return Err(Failure::usage(format!(
            "--hide {name}: the servers are {}",
            stream.servers.join(", ")
        )));
    }
    draw::select(
        &mut stream,
        &Selection {
            to: args.to,
            hide: args.hide.clone(),
            only: args.only.clone(),
        },
    );
    let (drawn, extension) = match args.format {
        FormatArgs { svg: true, .. } => (draw::svg(&stream), Some("svg")),
        FormatArgs { html: true, .. } => (page_within(stream, BYTES_MAX), Some("html")),
        FormatArgs { mermaid: true, .. } => (draw::mermaid(&stream), None),
        FormatArgs { json: true, .. } => (format!("{:#}\n", json!(stream)), None),
        _ => (draw::text(&stream, text_width()), None),
    };
    match output(args, extension) {
        Some(path) => {
            super::write(&path, &drawn)?;
            console.print(&format!("{}\n", path.display()));
        }
        None => console.print(&drawn),
    }
    if is_text && common.write_out == WriteOut::Table {
        console.note(&format!(
            "{}: all {steps} steps match the trace",
            console.green("reproduced")
        ));
    }
    Ok(exit::OK)
}

/// Returns the file to write, or `None` for stdout. Pages and pictures, which have an `extension`, are never written to
/// a terminal unless `--output -` is given.
fn output(args: &ReplayArgs, extension: Option<&str>) -> Option<PathBuf> {
    match &args.output {
        Some(path) => (path.as_os_str() != "-").then(|| path.clone()),
        None if std::io::stdout().is_terminal() => {
            Some(Path::new(args.file.file_name()?).with_extension(extension?))
        }
        None => None,
    }
}
