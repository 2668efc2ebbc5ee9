//! The files of users: a scenario and runs of the versions since 0.7.0, as they were written and as editors save
//! them. `stored/` is never regenerated.

use std::fs;
use std::path::Path;

use raftlab::live::directory::{self, PAGE, RECORD, REPORT};
use raftlab::scenario::library;
use raftlab_common::Verdict;
use raftlab_testing::{copy_dir, saved_forms};
use tempfile::TempDir;

const SCENARIO: &str = "restart.scenario";

fn copy() -> TempDir {
    copy_of("0.7.0")
}

fn copy_of(version: &str) -> TempDir {
    let dir = TempDir::new().unwrap();
    let stored = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/stored")
        .join(version);
    copy_dir(&stored, dir.path());
    dir
}

/// Runs `raftlab` in a directory. Returns its exit code, and all that it has printed.
fn lab(dir: &TempDir, arguments: &str) -> (i32, String) {
    let mut lab = crate::lab();
    lab.current_dir(dir)
        .env("COLUMNS", "500")
        .args(arguments.split(' '));
    let output = lab.output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

#[test]
fn a_scenario_of_version_0_7_0_passes_however_it_is_saved() {
    let dir = copy();
    let (exit, text) = lab(&dir, &format!("run {SCENARIO}"));
    assert_eq!(exit, 0, "{text}");
    assert!(text.contains("3 servers apply the same"), "{text}");

    let path = dir.path().join(SCENARIO);
    let read = || library::find(path.to_str().unwrap()).map(|scenario| scenario.to_string());
    let expected = read().unwrap();
    for (form, bytes) in saved_forms(&fs::read_to_string(&path).unwrap()) {
        fs::write(&path, bytes).unwrap();
        assert_eq!(read().expect(form), expected, "{form}");
    }

    fs::write(&path, b"up 3\nput caf\xe9 open\n").unwrap();
    assert!(read().unwrap_err().message.contains("line 2"));
}

#[test]
fn a_run_of_version_0_7_0_passes_however_its_record_is_saved() {
    let dir = copy();
    let run = dir.path().join("run");
    let record = fs::read_to_string(run.join(RECORD)).unwrap();

    for (form, bytes) in [("as written", record.clone().into())]
        .into_iter()
        .chain(saved_forms(&record))
    {
        fs::write(run.join(RECORD), bytes).unwrap();
        let report = directory::judge(&run).expect(form);
        assert_eq!(report.verdict.verdict, Verdict::Passed, "{form}");
        assert_eq!(report.record.history.len(), 4, "{form}");
        assert_eq!(
            report.replay.unwrap().surviving_writes.unwrap().len(),
            4,
            "{form}"
        );
    }
}

/// This run was on real processes, and controlled by hand. Unlike those of 0.7.0, its record has the lines that were
/// typed, the spelling of faults, an abridged value, and the process of each sample and event.
#[test]
fn a_run_of_version_0_8_0_opens_with_all_that_it_has_recorded() {
    let dir = copy_of("0.8.0");
    let report = directory::judge(&dir.path().join("run")).unwrap();
    assert_eq!(report.verdict.verdict, Verdict::Passed);
    assert!(report.text().contains("drop 0.1 delay 0.005s"));

    let record = &report.record;
    assert_eq!(record.history.len(), 3);
    let lines = report.repetition();
    assert!(lines.contains(&"put greeting hello".into()), "{lines:?}");

    let monitoring = &record.monitoring;
    assert!(
        monitoring
            .samples
            .iter()
            .any(|sample| sample.process == Some(1))
    );
    assert!(
        monitoring
            .events
            .iter()
            .any(|event| event.process == Some(2))
    );
    assert_eq!(report.replay.unwrap().surviving_writes.unwrap().len(), 2);
}

/// This run has played a trace, so its servers were held, and lacked a rule.
#[test]
fn a_held_run_of_version_0_9_0_and_its_scenario_still_show_two_leaders() {
    let dir = copy_of("0.9.0");
    let again = "run run/double-vote.scenario --dir again";
    for arguments in ["report run", again] {
        let (exit, text) = lab(&dir, arguments);
        assert_eq!(exit, 12, "{text}");
        assert!(text.contains("VIOLATED  Election Safety: broken"), "{text}");
    }
}

#[test]
fn a_run_that_this_core_cannot_replay_keeps_its_report_and_accuses_no_server() {
    // The servers run without a rule. Once the record no longer says so, their core differs from that of the replay.
    let dir = copy();
    lab(
        &dir,
        &format!("run {SCENARIO} --without majority-commits --dir other"),
    );
    let run = dir.path().join("other");
    let record = fs::read_to_string(run.join(RECORD)).unwrap();
    let changed = record.replace(r#","--without","majority-commits""#, "");
    assert_ne!(changed, record);
    fs::write(run.join(RECORD), changed).unwrap();

    let reports = || [REPORT, PAGE].map(|name| fs::read(run.join(name)).unwrap());
    let before = reports();
    let (exit, text) = lab(&dir, "report other");
    assert_eq!(exit, 3, "{text}");
    assert!(
        text.contains("cannot replay") && !text.contains("DIVERGED"),
        "{text}"
    );
    assert_eq!(reports(), before);
}

#[test]
fn a_report_replaces_its_own_files_but_no_edited_one() {
    let dir = copy();
    lab(&dir, &format!("run {SCENARIO} --dir new"));
    let run = dir.path().join("new");
    assert_eq!(lab(&dir, "report new").0, 0);
    assert!(!run.join("index-2.html").exists());

    for (name, numbered) in [(PAGE, "index-2.html"), (REPORT, "report-2.json")] {
        let original = fs::read_to_string(run.join(name)).unwrap();
        let edited = original.clone() + "\n";
        fs::write(run.join(name), &edited).unwrap();

        let (exit, text) = lab(&dir, "report new");
        assert!(exit == 0 && text.contains(numbered), "{text}");
        assert_eq!(fs::read_to_string(run.join(name)).unwrap(), edited);
        assert_eq!(fs::read_to_string(run.join(numbered)).unwrap(), original);
    }
}

/// These versions have not listed the files of a run, so nothing shows whether they were edited.
#[test]
fn an_old_run_gets_a_new_report_beside_its_own() {
    for version in ["0.7.0", "0.8.0"] {
        let dir = copy_of(version);
        let saved = || fs::read(dir.path().join("run").join(REPORT)).unwrap();
        let before = saved();

        let (exit, text) = lab(&dir, "report run");
        assert!(exit == 0 && text.contains("VERDICT PASSED"), "{text}");
        assert!(dir.path().join("run/report-2.json").exists());
        assert_eq!(saved(), before);
    }
}

#[test]
fn an_option_without_an_effect_is_refused() {
    let dir = copy();
    for (arguments, option) in [
        ("clean --dir run", "--dir"),
        ("status --seed 1", "--seed"),
        ("report run -w json", "--write-out"),
        ("compare truncated survives -w json", "--write-out"),
        ("run truncated -w simple", "--write-out"),
        ("run truncated --jobs 2", "--jobs"),
        ("run --on udp", "need a scenario"),
    ] {
        let (exit, text) = lab(&dir, arguments);
        assert!(exit == 2 && text.contains(option), "{arguments}: {text}");
    }
}

#[test]
fn a_fault_is_reported_as_it_was_typed() {
    let dir = copy();
    let faults = [
        "link n1 n2 drop 100% delay 0.5s",
        "link n1 n3 drop 0.25",
        "pause n2 1500ms",
        "slow-disk n3 0.1s",
    ];
    let text = format!(
        "up 3 --pre-vote off\nload 1 client\n{}\nwait 2s\n",
        faults.join("\n")
    );
    fs::write(dir.path().join(SCENARIO), text).unwrap();

    let (_, transcript) = lab(&dir, &format!("run {SCENARIO} --dir typed"));
    let (_, report) = lab(&dir, "report typed");
    for fault in faults {
        assert!(transcript.contains(&format!("✗ {fault}")), "{transcript}");
        assert!(report.contains(fault), "{report}");
    }
}

#[test]
fn a_mistake_is_reported_with_its_line_before_the_run_starts() {
    let dir = copy();
    for (line, on, cause) in [
        ("restart all --pre-vote maybe", "sim", "on, off"),
        ("restart all --link-latency soon", "sim", "duration"),
        ("restart all --link-latency 1ms", "udp", "--link-latency"),
        ("expect frist done within 1s", "sim", "did you mean `first`"),
    ] {
        fs::write(
            dir.path().join(SCENARIO),
            format!("up 3\nput x 1 as first\n{line}\n"),
        )
        .unwrap();
        let (exit, text) = lab(&dir, &format!("run {SCENARIO} --on {on}"));
        assert_eq!(exit, 65, "{text}");
        assert!(
            text.contains("restart.scenario:3:") && text.contains(cause),
            "{text}"
        );
        assert!(!dir.path().join("runs").exists());
    }
}
