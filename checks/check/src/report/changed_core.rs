//! The report about a changed core: the reason for the longer run, and the kinds of message that were not tested.

use raftlab_common::format::{counted, enumerated};
use raftlab_traces::core_files;
use serde::Serialize;

use super::note::Note;
use crate::plan::Plan;
use crate::run::Results;

/// Maximum number of changed files that are named.
const NAMED_MAX: usize = 4;

/// The files of the core, and the kinds of message that a run of all suites has not tested.
#[derive(Serialize)]
pub(super) struct CoreReport<'r> {
    changed_files: &'r [String],
    checksums: Vec<String>,
    undelivered: Vec<&'static str>,
    undrawn: Vec<&'static str>,
}

impl CoreReport<'_> {
    pub fn of<'r>(run: &'r Results) -> Option<CoreReport<'r>> {
        run.plan.is_whole().then(|| CoreReport {
            changed_files: run.plan.changed_files(),
            checksums: core_files::checksums(),
            undelivered: run.undelivered(),
            undrawn: run.undrawn(),
        })
    }
}

/// Returns the text before a run of all suites.
pub(crate) fn announcement(plan: &Plan) -> Option<String> {
    let paths = plan.changed_files();
    let files = if paths.len() > NAMED_MAX {
        counted(paths.len(), "file")
    } else {
        enumerated(paths.iter().filter_map(|path| path.rsplit('/').next()))
    };
    let task = match paths {
        [] => "Checking the Raft core.".into(),
        _ => format!(
            "The Raft core has changed, in {files}. So it also gets the long random search, which our own core has had already."
        ),
    };
    let text = format!("{task} Ctrl-C shows the results so far.");
    plan.is_whole().then_some(text)
}

/// Returns a warning for each way in which the checks have missed kinds of message.
pub(super) fn warnings(run: &Results) -> impl Iterator<Item = Note> {
    let mut sentences = Vec::new();
    let undelivered = run.undelivered();
    if run.plan.is_whole() && !undelivered.is_empty() {
        sentences.push(format!(
            "No search has delivered {}: no server has sent one in any of their worlds.",
            enumerated(undelivered)
        ));
    }
    let undrawn = run.undrawn();
    if !run.servers.is_empty() && !undrawn.is_empty() {
        sentences.push(format!(
            "The test of one server has never drawn {}. It draws the messages of INPUT_KINDS in model/actors/src/spec/steps.rs.",
            enumerated(undrawn)
        ));
    }
    sentences.into_iter().map(|text| Note::new("warning", text))
}
