//! Saves the counterexample of a run.

use raftlab_common::Failure;
use raftlab_terminal::rundir::RunDir;
use raftlab_viewer::{BYTES_MAX, page_within};

use crate::report::evidence::Evidence;
use crate::run::Results;

/// Saves the counterexample of these `results` as a trace and a page, if they have one. Unless the files get a `name`, they
/// have that of the search.
pub(super) fn save(
    results: &Results,
    name: Option<&str>,
    dir: &RunDir,
) -> Result<Option<Evidence>, Failure> {
    let Some(mut evidence) = Evidence::of(results)? else {
        return Ok(None);
    };
    let trace = evidence.trace.to_string();
    let page = page_within(evidence.page.clone(), BYTES_MAX);
    let stem = evidence.path.to_string_lossy();
    evidence.path =
        dir.write_together(name.unwrap_or(&stem), &[("trace", &trace), ("html", &page)])?;
    Ok(Some(evidence))
}
