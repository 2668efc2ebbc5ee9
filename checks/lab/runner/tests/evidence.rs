//! The text of each built-in scenario is a golden file in `checks/lab/evidence`, so every change of behaviour shows there.
//! `UPDATE_GOLDENFILES=1` writes the files instead of comparing them: then read the difference.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use raftlab_runner::report::{Check, CheckResult};
use raftlab_runner::{Report, Setup, Verdict, simulate};
use raftlab_scenario::{Command, library};

/// Scenarios that also run with five servers.
const WITH_FIVE: [&str; 5] = [
    "replication",
    "election",
    "truncated",
    "survives",
    "minority",
];

/// The only scenario whose text lists the properties that hold. Otherwise a new property would change every file.
const WITH_ALL_PROPERTIES: &str = "election";

const INDEX: &str = "\
# Evidence of each scenario

From the simulator, with the default seed of each scenario. Each text has the scenario at the top. Below it are the
events, every configuration with its quorum, the terms of each server, its log before and after, the matchIndex
behind each commitIndex, the applied entries, the faults with their counts, the responses to clients, and the
verdicts. Only `election` lists the properties of Raft that hold; the others name those that are violated.

A test repeats every run, and compares it with its text. This command writes all of it again:

```sh
UPDATE_GOLDENFILES=1 cargo test -p raftlab-runner evidence
```

| scenario | | evidence | verdict |
|---|---|---|---|
";

fn dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../evidence")
}

/// Returns the runs, each with the name of its file.
fn setups() -> Vec<(String, Setup)> {
    let mut all = Vec::new();
    for (name, _) in library::SCENARIOS {
        let mut scenario = library::built_in(name).unwrap();
        all.push((name.to_string(), Setup::new(scenario.clone())));
        if WITH_FIVE.contains(name)
            && let Command::Up { servers, .. } = &mut scenario.statements[0].command
        {
            *servers = 5;
            let command = format!("raftlab run {name} --servers 5");
            all.push((
                format!("{name}-5"),
                Setup {
                    command,
                    ..Setup::new(scenario)
                },
            ));
        }
    }
    all
}

#[test]
fn every_scenario_meets_its_expectations_and_repeats_its_evidence() {
    let mut files = Vec::new();
    let mut index = INDEX.to_string();
    for (name, setup) in setups() {
        let mut report = checked_report(&name, &setup);
        let verdict = verdict_line(&report);
        if name != WITH_ALL_PROPERTIES {
            let holds = |result: &CheckResult| {
                matches!(result.check, Check::Property(_)) && result.verdict == Verdict::Verified
            };
            report.verdict.checks.retain(|result| !holds(result));
        }
        let text = format!("{}\nVERDICT {verdict}\n", report.text());
        files.push((format!("{name}.txt"), text));

        // In a table, `|` would start the next cell.
        let title = setup.scenario.as_ref().unwrap().title().replace('|', "\\|");
        let verdict = verdict.replace('|', "\\|");
        writeln!(
            index,
            "| `{name}` | {title} | [text]({name}.txt) | {verdict} |"
        )
        .unwrap();
    }
    files.push(("README.md".into(), index));

    for (name, text) in &files {
        assert_saved(name, text);
    }
    for file in fs::read_dir(dir()).unwrap() {
        let path = file.unwrap().path();
        let is_text = path.extension().is_some_and(|extension| extension == "txt");
        let is_known = files.iter().any(|(name, _)| path.ends_with(name));
        assert!(!is_text || is_known, "{} has no scenario", path.display());
    }
}

/// Returns the report of a run, and asserts that the run can be repeated, passes, and shows any violation on its page.
fn checked_report(name: &str, setup: &Setup) -> Report {
    // A record has a fingerprint of everything that happened.
    let run = simulate(setup.clone()).unwrap();
    let again = simulate(setup.clone()).unwrap();
    assert!(run.record == again.record, "two runs of {name} differ");

    let report = Report::new(run.record, &run.journals);
    let verdict = report.verdict.verdict;
    assert_eq!(verdict.exit(), 0, "{name}: {}", verdict_line(&report));

    let events = report.stream().events;
    let shows_violation = events.iter().any(|event| event.violation.is_some());
    assert_eq!(
        shows_violation,
        verdict != Verdict::Verified,
        "the page of {name}"
    );
    report
}

fn verdict_line(report: &Report) -> String {
    let verdict = report.verdict.verdict;
    verdict.line(&report.verdict.summary(), verdict.exit())
}

/// Asserts that a golden file has this text, after writing it if that was asked for.
fn assert_saved(name: &str, text: &str) {
    let path = dir().join(name);
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(&path, text).unwrap();
    }

    let saved = fs::read_to_string(&path).unwrap_or_default();
    let mut line_pairs = saved.lines().zip(text.lines());
    let difference = line_pairs.find(|(saved, now)| saved != now);
    assert!(
        saved.lines().eq(text.lines()),
        "{name} differs; UPDATE_GOLDENFILES=1 writes it again: {difference:#?}"
    );
}
