//! `lab run --from`: replays traces of the model checker on real nodes.

use std::fs;
use std::path::{Path, PathBuf};

use raftlab_check::cli::{Common, WriteOut};
use raftlab_check::commands;
use raftlab_check::console::{Console, columns, fit};
use raftlab_check::failure::Failure;
use raftlab_check::index;
use raftlab_check::trace::Trace;
use raftlab_check::verdict::{Verdict, exit};
use serde::Serialize;

use crate::bridge::{BridgedTrace, GALLERY, Outcome, bridge};

/// Output of `lab run --from` as JSON.
#[derive(Debug, Serialize)]
struct BridgeReport<'a> {
    schema: &'static str,
    exit: u8,
    traces: &'a [BridgedTrace],
}

/// Replays the traces of `from`: a file, a directory, or `all` counterexamples.
///
/// # Errors
///
/// If a trace cannot be read, or does not match its header.
pub fn run(from: &str, common: &Common, console: &Console) -> Result<u8, Failure> {
    let paths = match Path::new(if from == "all" { GALLERY } else { from }) {
        dir if dir.is_dir() => index::traces(dir)?,
        file => vec![file.to_path_buf()],
    };
    let traces = paths.iter().map(walked).collect::<Result<Vec<_>, _>>()?;
    if traces.is_empty() {
        return Err(Failure::data(format!("{from} holds no traces: their names end in .trace")));
    }
    let exit = exit_of(&traces);
    match (common.write_out, &traces[..]) {
        (WriteOut::Json, traces) => {
            let report = BridgeReport { schema: "raftlab-bridge/1", exit, traces };
            console.print(&commands::json(&report)?);
        }
        (WriteOut::Table, [trace]) => console.print(&fit(&trace.to_string())),
        (WriteOut::Table, traces) => console.print(&table(traces)),
        (WriteOut::Simple, traces) => traces.iter().for_each(|trace| console.print(&trace.line())),
    }
    for failure in traces.iter().filter_map(|trace| Some((trace, trace.failure()?))) {
        let (trace, Failure { message, .. }) = failure;
        console.note(&format!("{}: {message}", trace.rule));
    }
    if common.write_out != WriteOut::Json {
        console.print(&fit(&format!("{}rerun   lab run --from {from}\n", verdict(&traces))));
    }
    Ok(exit)
}

fn walked(path: &PathBuf) -> Result<BridgedTrace, Failure> {
    let text = fs::read_to_string(path).map_err(|error| match error.kind() {
        std::io::ErrorKind::InvalidData => Failure::data(format!("{}: not a text file", path.display())),
        _ => Failure::at(path, &error),
    })?;
    let trace = text.parse::<Trace>();
    trace
        .and_then(|trace| bridge(&trace))
        .map_err(|error| Failure::data(format!("{}: {error}", path.display())))
}

/// Returns the first exit code that is not 0. If no trace could be replayed, the result is vacuous.
fn exit_of(traces: &[BridgedTrace]) -> u8 {
    let nothing = traces.iter().all(|trace| matches!(trace.outcome, Outcome::Irreproducible(_)));
    let failed = traces.iter().find_map(BridgedTrace::failure);
    failed.map_or(if nothing { exit::VACUOUS } else { exit::OK }, |failure| failure.exit)
}

fn verdict(traces: &[BridgedTrace]) -> String {
    let replayed = traces.iter().filter(|trace| matches!(trace.outcome, Outcome::Replayed(_))).count();
    let expected = replayed - traces.iter().filter_map(BridgedTrace::failure).count();
    let exit = exit_of(traces);
    let verdict = match exit {
        exit::OK => Verdict::ViolatedAsExpected,
        exit::VACUOUS => Verdict::Vacuous,
        _ => Verdict::Violated,
    };
    let says = match (traces.len(), replayed, expected) {
        (1, 0, _) => "real servers cannot replay this trace".to_string(),
        (1, _, 0) => "real servers do not behave like the model".to_string(),
        (1, ..) => "real servers violate the same property, but not with the rule enabled".to_string(),
        (all, ..) => format!(
            "real servers replayed {replayed} of {all} traces: {expected} violate the same property, and none with the \
             rule enabled"
        ),
    };
    format!("VERDICT {}\n", verdict.line(&says, exit))
}

fn table(traces: &[BridgedTrace]) -> String {
    let head = ["", "rule", "rule disabled", "rule enabled"].map(String::from).to_vec();
    let row = |trace: &BridgedTrace| {
        let [disabled, enabled] = trace.cells();
        vec![trace.mark().to_string(), trace.rule.clone(), disabled, enabled]
    };
    columns([head].into_iter().chain(traces.iter().map(row))) + "\n"
}
