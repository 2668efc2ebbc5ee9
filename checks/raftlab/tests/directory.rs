//! The directory of a run: what is saved is judged the same again, and what is damaged is never passed.

use std::fs;

use raftlab::live::directory::{self, PAGE, RECORD, REPORT};
use raftlab::live::{supervise, tidy};
use raftlab_common::exit;
use raftlab_runner::{Report, Setup, Verdict};
use raftlab_scenario::Scenario;
use raftlab_terminal::written::{self, LIST, Written};
use tempfile::TempDir;

fn saved() -> (TempDir, Report) {
    let script =
        "up 3\nput x 1 as one\nexpect one done within 2s\nkill n3\nstart n3\nget x\nwait 2s\n";
    let dir = TempDir::new().unwrap();
    let setup = Setup::new(Scenario::parse("saved", script).unwrap());
    let report = supervise::simulate(dir.path(), setup, Box::new(|_| {})).unwrap();
    assert_eq!(report.verdict.verdict, Verdict::Passed);
    (dir, report)
}

/// Judges a run again after a change of the text of its record. Returns the verdict, or the exit code of the error.
fn judge_changed(change: impl Fn(&str) -> String) -> Result<Verdict, u8> {
    let dir = saved().0;
    let path = dir.path().join(RECORD);
    fs::write(&path, change(&fs::read_to_string(&path).unwrap())).unwrap();
    directory::judge(dir.path())
        .map(|report| report.verdict.verdict)
        .map_err(|failure| failure.exit)
}

#[test]
fn a_saved_run_has_the_same_report() {
    let (dir, report) = saved();
    let mut names: Vec<_> = fs::read_dir(&dir)
        .unwrap()
        .map(|file| file.unwrap().file_name())
        .collect();
    names.sort();
    assert_eq!(
        names,
        [
            LIST,
            PAGE,
            "journals",
            "metrics.prom",
            "n1.log",
            "n2.log",
            "n3.log",
            RECORD,
            REPORT
        ]
    );
    let again = directory::judge(dir.path()).unwrap();
    assert!(
        again.record == report.record
            && again.json() == report.json()
            && again.stream() == report.stream()
    );
}

#[test]
fn a_damaged_record_is_refused() {
    let without = |word: &str, text: &str| {
        text.split_inclusive('\n')
            .filter(|line| !line.contains(word))
            .collect()
    };
    assert_eq!(judge_changed(|_| String::new()), Err(exit::DATA));
    assert_eq!(
        judge_changed(|text| text.replacen("\"leader\"", "\"king\"", 1)),
        Err(exit::DATA)
    );
    assert_eq!(
        judge_changed(|text| without("{\"start\":", text)),
        Err(exit::DATA)
    );
    assert_eq!(
        judge_changed(|text| without("{\"operation\":", text)),
        Err(exit::DATA)
    );
    assert_eq!(
        directory::load("there/is/none".as_ref()).unwrap_err().exit,
        exit::DATA
    );
}

#[test]
fn a_record_that_is_cut_short_is_incomplete() {
    assert_eq!(
        judge_changed(|text| text.trim_end().into()),
        Ok(Verdict::Passed)
    );
    assert_eq!(
        judge_changed(|text| text[..text.len() - 9].into()),
        Ok(Verdict::Incomplete)
    );
}

#[test]
fn a_kill_explains_no_other_journal_and_nothing_explains_a_missing_one() {
    let dir = saved().0;
    let last = dir.path().join("journals/n3-2.journal");
    let journal = fs::File::options().write(true).open(&last).unwrap();
    journal
        .set_len(journal.metadata().unwrap().len() - 1)
        .unwrap();

    // As long as the run has its own report, that is worth more than a new one.
    let failure = directory::judge(dir.path()).unwrap_err();
    assert!(
        failure.exit == exit::INCOMPLETE && failure.message.contains("n3-2.journal"),
        "{failure}"
    );
    fs::remove_file(dir.path().join(REPORT)).unwrap();
    assert_eq!(
        directory::judge(dir.path()).unwrap().verdict.verdict,
        Verdict::Error
    );
    fs::remove_file(last).unwrap();
    assert_eq!(
        directory::judge(dir.path()).unwrap().verdict.verdict,
        Verdict::Error
    );
    fs::remove_dir_all(dir.path().join("journals")).unwrap();
    assert_eq!(
        directory::judge(dir.path()).unwrap().verdict.verdict,
        Verdict::Error
    );
}

#[test]
fn a_trimmed_run_keeps_its_monitoring_and_cannot_be_judged_again() {
    let (dir, report) = saved();
    tidy::trim(dir.path(), &report.record).unwrap();
    assert_eq!(
        directory::load(dir.path()).unwrap().monitoring,
        report.record.monitoring
    );
    assert_eq!(directory::judge(dir.path()).unwrap_err().exit, exit::DATA);
}

#[test]
fn journals_that_are_large_together_are_compressed() {
    // Only both journals together are large enough.
    let bytes = 3_000_000;
    let dir = TempDir::new().unwrap();
    let folder = dir.path().join(directory::JOURNALS);
    fs::create_dir_all(&folder).unwrap();
    let journals = ["n1-1.journal", "n2-1.journal"].map(|name| {
        let journal = folder.join(name);
        fs::File::create(&journal).unwrap().set_len(bytes).unwrap();
        journal
    });

    let keeps_data = false;
    tidy::save_space(dir.path(), keeps_data);
    for journal in journals {
        assert!(
            fs::metadata(&journal).unwrap().len() < bytes / 10,
            "{journal:?}"
        );
    }
}

#[test]
fn the_end_of_a_run_leaves_alone_what_the_user_has_put_there_in_the_meantime() {
    let of_user = [
        "journals/notes.txt",
        "n1/founders.bak",
        "n1/log/notes.tmp",
        "n1/notes.txt",
        "n7/notes.txt",
    ];
    let of_servers = ["n1/founders", "n1/log/log-0000000000000001", "n2/log/lock"];

    for keeps_data in [true, false] {
        let (dir, report) = saved();
        let dir = dir.path();
        for file in of_user.iter().chain(&of_servers).map(|name| dir.join(name)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "text").unwrap();
        }

        tidy::save_space(dir, keeps_data);
        tidy::trim(dir, &report.record).unwrap();
        tidy::list_files(dir).unwrap();

        let mut unlisted = written::contents(dir);
        unlisted.retain(|name| name != LIST && !Written::in_dir(dir).has(name));
        assert_eq!(unlisted, of_user);
        assert_eq!(
            of_servers.map(|name| dir.join(name).exists()),
            [keeps_data; 3]
        );
        assert_eq!(dir.join("n2").exists(), keeps_data);
    }
}
