//! The text of each built-in scenario is a golden file in `checks/evidence`, so every change of behaviour shows there.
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
        if let (true, Command::Up { servers, .. }) =
            (WITH_FIVE.contains(name), &mut scenario.steps[0].command)
        {
            *servers = 5;
            let command = format!("raftlab run {name} --set servers=5");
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
    let is_update = std::env::var_os("UPDATE_GOLDENFILES").is_some();
    let (mut files, mut index) = (Vec::new(), INDEX.to_string());
    for (name, setup) in setups() {
        let run = simulate(setup.clone()).unwrap();
        // A record has a fingerprint of everything that happened.
        assert!(
            run.record == simulate(setup.clone()).unwrap().record,
            "two runs of {name} differ"
        );
        let mut report = Report::new(run.record, &run.journals);
        let verdict = report
            .verdict
            .verdict
            .line(&report.verdict.summary(), report.verdict.verdict.exit());
        assert_eq!(report.verdict.verdict.exit(), 0, "{name}: {verdict}");
        let shows_violation = report
            .stream()
            .events
            .iter()
            .any(|event| event.violation.is_some());
        assert_eq!(
            shows_violation,
            report.verdict.verdict != Verdict::Verified,
            "the page of {name}"
        );
        if name != WITH_ALL_PROPERTIES {
            let holds = |result: &CheckResult| {
                matches!(result.check, Check::Property(_)) && result.verdict == Verdict::Verified
            };
            report.verdict.checks.retain(|result| !holds(result));
        }
        files.push((
            format!("{name}.txt"),
            format!("{}\nVERDICT {verdict}\n", report.text()),
        ));
        // In a table, `|` would start the next cell.
        let [title, verdict] = [setup.scenario.as_ref().unwrap().title(), &verdict]
            .map(|text| text.replace('|', "\\|"));
        writeln!(
            index,
            "| `{name}` | {title} | [text]({name}.txt) | {verdict} |"
        )
        .unwrap();
    }
    files.push(("README.md".into(), index));
    for (name, text) in &files {
        if is_update {
            fs::write(dir().join(name), text).unwrap();
        }
        let saved = fs::read_to_string(dir().join(name)).unwrap_or_default();
        let difference = saved
            .lines()
            .zip(text.lines())
            .find(|(saved, now)| saved != now);
        assert!(
            saved == *text,
            "{name} differs; UPDATE_GOLDENFILES=1 writes it again: {difference:#?}"
        );
    }
    for path in fs::read_dir(dir())
        .unwrap()
        .map(|file| file.unwrap().path())
    {
        let is_text = path.extension().is_some_and(|extension| extension == "txt");
        assert!(
            !is_text || files.iter().any(|(name, _)| path.ends_with(name)),
            "{} has no scenario",
            path.display()
        );
    }
}
