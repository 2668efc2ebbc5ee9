//! The output about a changed core: the reason for the longer run, and the kinds of message that were not tested.

use raftlab_common::format::{counted, enumerated};
use raftlab_terminal::console::wrap_words;
use raftlab_traces::core_files;
use serde_json::{Value, json};

use crate::plan::Plan;
use crate::run::Results;

/// Maximum number of changed files that are named.
const NAMED_MAX: usize = 4;

/// Returns the text before a run that includes the whole guided search.
pub(crate) fn announcement(plan: &Plan) -> Option<String> {
    let paths = plan.changed_files();
    if paths.is_empty() || !plan.is_whole() {
        return None;
    }

    let files = if paths.len() > NAMED_MAX {
        counted(paths.len(), "file")
    } else {
        enumerated(paths.iter().filter_map(|path| path.rsplit('/').next()))
    };
    let text = format!(
        "The Raft core has changed, in {files}. So it also gets the whole random search, which our own core has had \
         already. That takes about a minute more. Ctrl-C shows the results so far."
    );
    Some(wrap_words(&text, 0) + "\n")
}

/// Returns a sentence for each way in which the checks have missed kinds of message.
pub(crate) fn untested_messages(run: &Results) -> Vec<String> {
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
    sentences
}

/// Returns the field `core` of the JSON report, which is null unless all suites have run.
pub(super) fn json(run: &Results) -> Value {
    if !run.plan.is_whole() {
        return Value::Null;
    }
    json!({
        "changed_files": run.plan.changed_files(),
        "checksums": core_files::checksums(),
        "undelivered": run.undelivered(),
        "undrawn": run.undrawn(),
    })
}
