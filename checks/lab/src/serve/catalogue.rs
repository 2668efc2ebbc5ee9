//! Starting points of a session: stories, counterexamples, and recorded runs.

use std::fs;
use std::path::Path;

use raftlab_checker::gallery::{self, Code};
use raftlab_core::Rule;
use raftlab_model::Weakening;
use serde::Serialize;

use crate::scenario::Scenario;
use crate::scenario::library::SCENARIOS;
use raftlab_runner::simulated::host_bugs::simulated;

/// Name of the run in URLs, if `lab serve` was given the directory of a single run.
pub const THIS: &str = "this";

/// Default directory of the runs.
pub const RUNS: &str = "runs";

/// Maximum number of runs that are listed, the newest ones.
const RUNS_MAX: usize = 50;

/// Scenarios that are not listed: they measure for minutes, which is too long in a browser.
const LONG: [&str; 2] = ["demo", "reads"];

/// Requests per second in the web lab's scenarios. It is low because every click simulates all earlier requests again,
/// and the page does not draw them anyway.
const RATE: u32 = 20;

/// Everything that a person can open in the web lab.
#[derive(Debug, Serialize)]
pub struct Catalogue {
    stories: Vec<Story>,
    counterexamples: Vec<Example>,
    rules: Vec<About>,
    runs: Vec<RecordedRun>,
}

#[derive(Debug, Serialize)]
struct Story {
    name: &'static str,
    title: String,
    about: String,
    scenario: String,
}

#[derive(Debug, Serialize)]
struct Example {
    name: &'static str,
    title: &'static str,
    section: &'static str,
    statement: &'static str,
    property: &'static str,
    /// True if the rule can be disabled in the simulator. Otherwise, only the model checker can disable it.
    is_simulated: bool,
    /// Line that upholds the rule.
    code: Option<Code>,
}

#[derive(Debug, Serialize)]
struct About {
    name: &'static str,
    section: &'static str,
    statement: &'static str,
    consequence: &'static str,
    /// Line of the core that upholds the rule.
    code: Option<Code>,
}

/// A run in a directory.
#[derive(Debug, Serialize)]
pub struct RecordedRun {
    name: String,
    title: String,
    verdict: String,
    is_running: bool,
}

/// Returns the catalogue, with the runs in `dir`.
pub fn catalogue(dir: &Path) -> Catalogue {
    let short = SCENARIOS.iter().filter(|(name, _)| !LONG.contains(name));
    let stories = short.filter_map(|(name, text)| {
        let about = Scenario::parse(name, text).ok()?.about;
        let (title, rest) = about.split_once("\n\n").unwrap_or((&about, ""));
        Some(Story {
            name,
            title: title.replace('\n', " "),
            about: rest.replace('\n', " "),
            scenario: lighter(text),
        })
    });
    let examples = gallery::all().map(|own| Example {
        name: own.name,
        title: own.title,
        section: own.section,
        statement: own.statement,
        property: own.property,
        is_simulated: simulated(own).is_ok(),
        code: match own.weakening {
            Weakening::Rule(rule) => gallery::code(rule),
            Weakening::HostBug(bug) => super::code::preventing(bug),
        },
    });
    let rules = Rule::ALL.iter().map(|rule| About {
        name: rule.name(),
        section: rule.section(),
        statement: rule.statement(),
        consequence: rule.consequence(),
        code: gallery::code(*rule),
    });
    Catalogue {
        stories: stories.collect(),
        counterexamples: examples.collect(),
        rules: rules.collect(),
        runs: runs(dir),
    }
}

/// Returns a scenario with fewer requests per second.
fn lighter(text: &str) -> String {
    let line = |line: &str| match line.rsplit_once(" rate ") {
        Some((load, rate)) if load.starts_with("load ") => {
            format!("{load} rate {RATE}  # {rate} outside the web lab\n")
        }
        // With fewer requests, logs grow more slowly, so take snapshots after fewer entries.
        _ => line.replace("--snapshot-count 200", "--snapshot-count 20") + "\n",
    };
    text.lines().map(line).collect()
}

/// Returns whether this is the directory of one run.
pub fn is_run(dir: &Path) -> bool {
    raftlab_live::directory::is_run(dir)
}

/// Returns the runs in a directory, the newest first.
pub fn runs(dir: &Path) -> Vec<RecordedRun> {
    if let Some(run) = recorded(dir) {
        return vec![RecordedRun { name: THIS.to_string(), ..run }];
    }
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let mut dirs: Vec<_> =
        entries.filter(|entry| entry.file_name() != "latest").map(|entry| entry.path()).collect();
    // The names start with the time.
    dirs.sort();
    dirs.iter().rev().filter_map(|dir| recorded(dir)).take(RUNS_MAX).collect()
}

fn recorded(dir: &Path) -> Option<RecordedRun> {
    let report = fs::read(dir.join(raftlab_live::directory::REPORT)).unwrap_or_default();
    let report: serde_json::Value = serde_json::from_slice(&report).unwrap_or_default();
    is_run(dir).then_some(())?;
    Some(RecordedRun {
        name: dir.file_name()?.to_string_lossy().into_owned(),
        title: report["scenario"].as_str().unwrap_or("a live cluster").to_string(),
        verdict: report["verdict"].as_str().unwrap_or("UNFINISHED").to_string(),
        is_running: report.is_null(),
    })
}
