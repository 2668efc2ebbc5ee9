//! The end of a run: stops clients and servers, completes the files, judges them, and writes the report.

use std::path::{Path, PathBuf};

use raftlab_cli::console::text_width;
use raftlab_node::chaos::FaultCount;
use raftlab_observe::{Second, metrics};
use raftlab_units::{Failure, exit};
use raftlab_viewer::Verdict;
use serde::{Deserialize, Serialize};

use super::Progress;
use crate::cluster::Cluster;
use crate::cluster::recording::Samples;
use crate::report;
use crate::report::judgements;
use crate::run::files::{FaultOutcome, ScenarioDocument, Stopped};
use crate::run::measured;

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ended {
    /// Exit code.
    pub exit: u8,
    /// Verdict.
    pub verdict: Verdict,
    /// Explanation of the verdict, in one sentence.
    pub says: String,
    /// Path of the report.
    pub report: PathBuf,
}

impl Ended {
    /// Creates the result of a run that failed before it was judged.
    pub fn failed(failure: &Failure, dir: &Path) -> Ended {
        Ended {
            exit: failure.exit,
            verdict: Verdict::Error,
            says: failure.message.clone(),
            report: dir.to_path_buf(),
        }
    }

    /// Returns the verdict, its explanation and the exit code in one line.
    pub fn line(&self) -> String {
        self.verdict.line(&self.says, self.exit)
    }
}

/// Stops all clients and servers, and completes the files.
///
/// # Errors
///
/// If a file could not be written. Everything has stopped nevertheless.
pub async fn stop_all(cluster: &Cluster) -> Result<(), Failure> {
    let run = &cluster.run;
    cluster.backend.stop_load().await;
    run.ending.send_replace(true);
    let history = run.workload.finish(run.now().at_us);
    cluster.end_all().await;
    history.and(write_files(cluster))
}

fn write_files(cluster: &Cluster) -> Result<(), Failure> {
    let (run, files) = (&cluster.run, &cluster.run.files);
    if run.workload.is_unused() {
        // Write one line even without load: an empty `load.jsonl` would look like lost data.
        files.load.add(&Second { at_us: run.now().at_us, ..Second::default() });
    }
    files.replace_json(judgements::DECLARED, &run.fault_counts().declared())?;
    cluster.backend.finish()?;
    files.replace("transcript.txt", &run.narrator.text())?;
    if run.settings.samples == Samples::All {
        files.replace("metrics.prom", &metrics::together(&run.pages()))?;
    }
    cluster.describe()?;
    let measured = run.measuring().measured.document();
    if let Some(document) = measured {
        files.replace_json(measured::FILE, &document)?;
        run.narrator.print(&document.table(text_width()));
    }
    files.check()
}

/// Judges a run that has ended, and writes its report.
///
/// # Errors
///
/// If the report cannot be written.
pub async fn judge(cluster: &Cluster, progress: &Progress) -> Result<Ended, Failure> {
    let run = &cluster.run;
    run.narrator.say("", "judging the journals and the history");
    let mut document = record(cluster, progress)?;
    let dir = run.dir().to_path_buf();
    let reported = tokio::task::spawn_blocking(move || report::write(&dir, &judgements::judge(&dir)?));
    let judged = reported.await.map_err(|error| Failure::internal(error.to_string()))??;
    for reason in judged.reasons.iter().filter(|reason| !reason.is_good()) {
        run.narrator.print(&format!("  ✗ {}: {}", reason.what, reason.says));
    }
    if let Some(document) = &mut document {
        (document.verdict, document.exit) = (judged.verdict.to_string(), judged.exit);
        run.files.replace_json("scenario.json", document)?;
    }
    Ok(Ended {
        exit: judged.exit,
        verdict: judged.verdict,
        says: judged.says,
        report: run.dir().join("index.html"),
    })
}

/// Writes `scenario.json`, and returns its contents. Returns `None` if the run does not follow a scenario.
///
/// # Errors
///
/// If the file cannot be written.
pub fn record(cluster: &Cluster, progress: &Progress) -> Result<Option<ScenarioDocument>, Failure> {
    let Some(scenario) = &cluster.run.settings.scenario else { return Ok(None) };
    let document = document(cluster, progress, &scenario.name);
    cluster.run.files.replace_json("scenario.json", &document)?;
    Ok(Some(document))
}

fn document(cluster: &Cluster, progress: &Progress, scenario: &str) -> ScenarioDocument {
    let faults = cluster.run.fault_counts().declared().into_iter();
    let stopped = progress.stopped.as_ref();
    ScenarioDocument {
        schema: "raftlab-lab/1".into(),
        scenario: scenario.into(),
        on: cluster.backend.name().into(),
        seed: cluster.run.settings.seed,
        verdict: "UNFINISHED".into(),
        exit: exit::INCOMPLETE,
        faults: faults.map(|FaultCount { fault, fired }| FaultOutcome { name: fault, fired }).collect(),
        expectations: progress.outcomes.clone(),
        stopped: stopped.map(|own| Stopped { exit: own.exit, message: own.message.clone() }),
        evidence: cluster.run.dir().to_path_buf(),
    }
}
