//! What the verdict of a scenario excuses: each excuse with its fault, and without it.

use std::fs;
use std::path::Path;

use raftlab_judge::journals::{self, FindingKind as Kind, ReplayFinding as Finding};
use raftlab_lab::report::{Judgements, judgements, write};

use super::{START, built_in, json, run, verdict};

fn edit(dir: &Path, name: &str, change: impl Fn(&str) -> String) {
    let text = fs::read_to_string(dir.join(name)).unwrap();
    assert_ne!(change(&text), text, "{name} stays the same");
    fs::write(dir.join(name), change(&text)).unwrap();
}

/// Removes faults from the record of a run, as if the servers had done the same without them.
fn forget(dir: &Path, is_forgotten: impl Fn(&serde_json::Value) -> bool) {
    let is_kept = |line: &&str| !is_forgotten(&serde_json::from_str(line).unwrap());
    edit(dir, "faults.jsonl", |text| text.split_inclusive('\n').filter(is_kept).collect());
}

#[test]
fn only_a_damaged_log_excuses_a_refusal_to_start() {
    let rot = "stop n3\n".to_string() + &"rot-disk n3\n".repeat(8);
    let dir = run("refused", &format!("up 3\n{START}{rot}try start n3\nexpect n3 down within 1s\n"));
    assert_eq!(verdict(&dir).1, Some(0));
    forget(&dir, |line| line["verb"] == "rot");
    assert_eq!(verdict(&dir).1, Some(70));
}

#[test]
fn only_a_replaced_disk_excuses_lost_data() {
    let old_copy = "stop n3\ncopy-disk n3\nstart n3\nput x 2\nwait 2s\nstop n3\nrestore-disk n3";
    for (name, loss) in [("wiped", "stop n3\nwipe-disk n3"), ("restored", old_copy)] {
        let dir = run(name, &format!("up 3\n{START}{loss}\nstart n3\nexpect n3 down within 1s\n"));
        assert_eq!(verdict(&dir).1, Some(0), "{name}");
        forget(&dir, |line| line["verb"] == "replace");
        assert_ne!(verdict(&dir).1, Some(0), "{name}");
    }
}

/// No peer can tell, so the server runs, and the fault is no excuse.
#[test]
fn lost_data_of_a_server_that_takes_part_is_a_violation() {
    let sole = format!("up 1\n{START}stop n1\nwipe-disk n1\nstart n1\nwait 3s\n");
    let all =
        format!("up 3\n{START}cut-power all\nwipe-disk n1\nwipe-disk n2\nstart n1\nstart n2\nwait 3s\n");
    for (name, script) in [("sole-wiped", sole), ("two-wiped", all)] {
        assert_eq!(verdict(&run(name, &script)).0, "VIOLATED", "{name}");
    }
}

#[test]
fn only_a_failed_write_excuses_the_end_of_a_process() {
    let dir = run("ended", &format!("up 3\n{START}fail-write n3\nput x 2\nexpect n3 down within 1s\n"));
    assert_eq!(verdict(&dir).1, Some(0));
    forget(&dir, |line| line["verb"] == "fail-write");
    assert_eq!(verdict(&dir).1, Some(70));
}

#[test]
fn only_a_kill_excuses_a_journal_without_an_end() {
    let dir = run("killed", &format!("up 3\n{START}kill n3\nstart n3\nwait 1s\n"));
    assert_eq!(verdict(&dir).1, Some(0));
    let journal = fs::File::options().write(true).open(dir.join("journals/n3-2.journal")).unwrap();
    journal.set_len(journal.metadata().unwrap().len() - 1).unwrap();
    assert_eq!(verdict(&dir).1, Some(65), "the kill was that of another process");
}

#[test]
fn only_an_edited_server_may_have_other_initial_voters() {
    let lines = "isolate n3\nstop n3\nedit-cluster n3 n1,n2,n3,n4\nstart n3\nwait 1s";
    let dir = run("edited", &format!("up 3\n{START}{lines}\n"));
    let replay = || json(&dir, "report.json")["validation"]["exit"].clone();
    assert_ne!(replay(), 65);
    edit(&dir, "faults.jsonl", |text| {
        text.replace(r#""verb":"edit","server":"n3""#, r#""verb":"edit","server":"n2""#)
    });
    verdict(&dir);
    assert_eq!(replay(), 65);
}

#[test]
fn only_a_fault_excuses_a_violation() {
    let dir = run("no-cause", &built_in("lease"));
    forget(&dir, |line| line["verb"] != "member");
    assert_eq!(verdict(&dir), ("VIOLATED".into(), Some(23)));
}

#[test]
fn nothing_excuses_a_missing_last_journal() {
    let dir = run("last-journal", &format!("up 3\n{START}isolate n3\nstop n3\nstart n3\nwait 2s\n"));
    assert_eq!(verdict(&dir).1, Some(0));
    fs::remove_file(dir.join("journals/n3-2.journal")).unwrap();
    assert_eq!(verdict(&dir).1, Some(65));
}

#[test]
fn an_expected_violation_excuses_no_other_finding() {
    let dir = run("hidden", &built_in("bypassed"));
    for (kind, exit) in [(Kind::Violated, 0), (Kind::Refused, 65), (Kind::Diverged, 24)] {
        let mut replay = journals::judge(
            &journals::Journals::Directory(dir.join("journals")),
            &judgements::options(&dir).unwrap(),
        );
        replay.findings.push(Finding { kind, position: None, property: None, message: "later".into() });
        let validation = Some(judgements::validation(replay));
        let judged = Judgements { validation, ..judgements::judge(&dir).unwrap() };
        assert_eq!(write(&dir, &judged).unwrap().exit, exit);
    }
}

#[test]
fn only_a_fault_excuses_a_write_that_times_out() {
    let lines = "load 4 clients reads 1:9 rate 100\nwait 1s\nisolate n1\nisolate n2\nwait 5s";
    let dir = run("timeout", &format!("up 3\n{START}{lines}\n"));
    assert_eq!(verdict(&dir).1, Some(0));
    forget(&dir, |_| true);
    assert_eq!(verdict(&dir), ("INCOMPLETE".into(), Some(3)));
}

#[test]
fn a_history_is_checked_even_if_the_scenario_has_no_requests() {
    let dir = run("no-requests", &built_in("lease").replace("violates linearizability\n", ""));
    edit(&dir, "run.json", |text| text.replace("\\nput ", "\\n# ").replace("\\nget ", "\\n# "));
    assert_eq!(verdict(&dir).1, Some(23));
}

#[test]
fn no_other_client_reaches_a_simulated_cluster() {
    let dir = run("closed", &format!("up 3\n{START}get x\nwait 1s\n"));
    edit(&dir, "history.jsonl", |text| text.replace(r#""argument":"1""#, r#""argument":"2""#));
    assert_eq!(verdict(&dir).1, Some(23));
}
