//! The recorded runs that the course shows.

use std::path::Path;

use axum::http::header::CONTENT_SECURITY_POLICY;
use axum::response::{Html, IntoResponse, Json, Response};
use fs_err as fs;
use raftlab_common::text;
use raftlab_course::Refused;
use raftlab_runner::Verdict;
use serde::{Deserialize, Serialize};

use crate::live::directory::{self, PAGE, REPORT, is_run};

/// Name of the run in URLs, if `raftlab serve` was given the directory of a single run.
pub const THIS: &str = "this";

/// Maximum number of runs that are listed, the newest ones.
const RUNS_MAX: usize = 50;

/// The part of `report.json` that the list of runs shows.
#[derive(Debug, Serialize, Deserialize)]
pub struct Summary {
    scenario: Option<String>,
    verdict: Verdict,
}

/// Returns the names of the runs in a directory, the newest first. Those that have ended have a summary.
pub fn list(dir: &Path) -> Vec<(String, Option<Summary>)> {
    let summary = |run: &Path| {
        let report = text::decode(&fs::read(run.join(REPORT)).ok()?);
        serde_json::from_str(&report).ok()
    };
    if is_run(dir) {
        return vec![(THIS.into(), summary(dir))];
    }

    let mut names: Vec<_> = directory::entries(dir)
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect();
    // The names start with a timestamp, so this sorts the runs from oldest to newest.
    names.sort();
    let runs = names
        .into_iter()
        .rev()
        .filter(|name| name != "latest" && is_run(&dir.join(name)));
    runs.take(RUNS_MAX)
        .map(|name| (name.clone(), summary(&dir.join(name))))
        .collect()
}

/// Responds with the events of a run. If its journals were deleted, or cannot be replayed, only its saved page has them.
pub fn open(dir: &Path, name: &str) -> Result<Response, Refused> {
    // The name comes from a URL. Only its last component is used, so that it cannot lead out of the directory.
    let run = if is_run(dir) {
        dir.into()
    } else {
        dir.join(Path::new(name).file_name().unwrap_or_default())
    };

    let failure = match directory::judge(&run) {
        Ok(report) => return Ok(Json(report.stream()).into_response()),
        Err(failure) => failure,
    };

    let page = fs::read(run.join(PAGE)).map_err(|_| failure)?;
    // The directory may come from another person, so the page's scripts must not reach this server.
    let headers = [(CONTENT_SECURITY_POLICY, "sandbox allow-scripts")];
    Ok((headers, Html(page)).into_response())
}
