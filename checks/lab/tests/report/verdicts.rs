//! Verdicts: a run that passes, and each reason why a run can fail.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::Path;

use raftlab_core::NodeId;
use raftlab_lab::report::{self, Judgements, LiveVerdict};
use raftlab_lab::scenario::{Fault, Target};
use raftlab_node::chaos::{DiskFault, FaultCount};
use raftlab_viewer::Verdict;

use super::runs::short;
use super::scene::{Scene, lines, us};
use super::{judgements, read, reason, report};

/// Checks the verdict and its exit code, and that `what` is the only check that failed.
fn assert_verdict(verdict: &LiveVerdict, word: Verdict, exit: u8, what: &str) {
    assert_eq!((verdict.verdict, verdict.exit), (word, exit), "{}", verdict.says);
    let worst = reason(verdict, what);
    assert_eq!((worst.verdict, worst.exit), (word, exit), "{}", worst.says);
    let others = verdict.reasons.iter().filter(|reason| reason.what != what);
    for other in others {
        assert!(other.is_good(), "only {what} must fail, not {}: {}", other.what, other.says);
    }
}

fn append(dir: &Path, name: &str, text: &str) {
    let mut file = OpenOptions::new().append(true).open(dir.join(name)).expect("a file can be opened");
    file.write_all(text.as_bytes()).expect("a file can be written");
}

/// Applies a change to the text of a file.
fn edit(dir: &Path, name: &str, change: impl Fn(&str) -> String) {
    let text = change(&read(dir, name));
    fs::write(dir.join(name), text).expect("a file can be written");
}

#[test]
fn a_good_run_is_verified() {
    let dir = short().write("well");
    let verdict = report(&dir);
    assert_eq!((verdict.verdict, verdict.exit), (Verdict::Verified, 0), "{}", verdict.says);
    assert!(verdict.reasons.iter().all(report::Reason::is_good));
    let line = read(&dir, "verdict.txt");
    assert_eq!(line, "VERIFIED  n1 loses leadership: `kill n1`; n2 leads 1.20 s later   exit 0\n");
}

#[test]
fn a_missing_check_makes_a_run_incomplete() {
    let dir = short().write("unjudged");
    let unreplayed = Judgements { validation: None, ..judgements() };
    let verdict = report::write(&dir, &unreplayed).expect("a report can be written");
    assert_verdict(&verdict, Verdict::Incomplete, 3, "replay");
    let unsearched = Judgements { linearizability: None, ..judgements() };
    let verdict = report::write(&dir, &unsearched).expect("a report can be written");
    assert_verdict(&verdict, Verdict::Incomplete, 3, "linearizability");
    // A property that was never evaluated neither holds nor is violated.
    assert!(verdict.reasons.iter().all(|reason| reason.what != "snapshot at its index"));
    assert!(read(&dir, "index.html").contains(": not judged"));
}

#[test]
fn the_printed_text_lists_all_checks() {
    let dir = short().write("printed");
    let mut judgements = judgements();
    judgements.faults.as_mut().expect("faults")[1].fired = 0;
    let (text, exit) = report::report(&dir, &judgements).expect("a report can be written");
    assert_eq!(exit, 21);
    let line =
        |start: &str| text.lines().find(|line| line.starts_with(start)).unwrap_or_else(|| panic!("{text}"));
    assert!(line("  ✔ Log Matching").ends_with("in 41,207 states of 3 servers"));
    assert!(line("  ? faults").contains("VACUOUS  never fired: isolate n3 (link_cut)"));
    assert!(line("VERDICT VACUOUS  faults: ").ends_with("exit 21"));
    assert_eq!(line("VERDICT ").trim_start_matches("VERDICT "), read(&dir, "verdict.txt").trim_end());
    assert_eq!(line("rerun "), format!("rerun   lab report {}", dir.display()));
}

#[test]
fn an_aborted_run_is_incomplete() {
    let mut scene = short();
    scene.is_ended = false;
    assert_verdict(&report(&scene.write("unended")), Verdict::Incomplete, 3, "shutdown");
}

#[test]
fn verdicts_of_other_checks_keep_their_exit_codes() {
    let dir = short().write("judged");
    for (verdict, exit) in [(Verdict::Violated, 24), (Verdict::Error, 65)] {
        let mut judgements = judgements();
        let validation = judgements.validation.as_mut().expect("it is there");
        (validation.verdict, validation.exit) = (verdict, exit);
        assert_verdict(&report::write(&dir, &judgements).expect("written"), verdict, exit, "replay");
    }
    for (verdict, exit) in [(Verdict::Violated, 23), (Verdict::Incomplete, 25)] {
        let mut judgements = judgements();
        let history = judgements.linearizability.as_mut().expect("it is there");
        (history.verdict, history.exit) = (verdict, exit);
        assert_verdict(&report::write(&dir, &judgements).expect("written"), verdict, exit, "linearizability");
    }
    let mut judgements = judgements();
    judgements.validation.as_mut().expect("it is there").properties[1].holds = Some(false);
    assert_verdict(
        &report::write(&dir, &judgements).expect("written"),
        Verdict::Violated,
        12,
        "Log Matching",
    );
}

#[test]
fn two_leaders_in_one_term_are_a_violation() {
    let mut scene = short();
    scene.event(5500, "n3", 2, serde_json::json!({"kind": "leader", "leader": "n3"}));
    let verdict = report(&scene.write("two-leaders"));
    assert_verdict(&verdict, Verdict::Violated, 12, "one leader per term");
    assert!(
        verdict.says.contains("term 2 has 2 leaders: n2 led at 3.20 s, n3 led according to n3 at 5.50 s"),
        "{}",
        verdict.says
    );
    let dir = short().write("two-leaders-sampled");
    append(
        &dir,
        "samples.jsonl",
        &format!(
            "{{\"at_us\":{},\"server\":\"n3\",\"reachable\":true,\"role\":\"leader\",\"term\":2,\"commit\":99999999}}\n",
            us(7000)
        ),
    );
    assert_verdict(&report(&dir), Verdict::Violated, 12, "one leader per term");
}

#[test]
fn a_decreasing_term_is_a_violation() {
    let mut scene = short();
    scene.event(
        5600,
        "n3",
        1,
        serde_json::json!({"kind": "members", "members": {"voters": [1, 2, 3], "learners": []}, "since": 0}),
    );
    let verdict = report(&scene.write("term-falls"));
    assert_verdict(&verdict, Verdict::Violated, 12, "terms never decrease");
    assert!(verdict.says.contains("n3 went from term 2 to term 1 at 5.60 s"), "{}", verdict.says);
}

/// Times of events are converted from the wall clock, and can be wrong by some milliseconds.
#[test]
fn events_of_a_server_keep_their_order() {
    let mut scene = short();
    scene.event(
        5600,
        "n3",
        2,
        serde_json::json!({"kind": "members", "members": {"voters": [1, 2, 3], "learners": []}, "since": 0}),
    );
    scene.event(
        5601,
        "n3",
        3,
        serde_json::json!({"kind": "members", "members": {"voters": [1, 2, 3], "learners": []}, "since": 0}),
    );
    scene.events.last_mut().expect("an event")["at_us"] = us(5598).into();
    let verdict = report(&scene.write("inexact-times"));
    assert_eq!(verdict.verdict, Verdict::Verified, "{}", verdict.says);
}

#[test]
fn commit_index_may_decrease_only_by_a_restart() {
    let dir = short().write("commit-falls");
    append(
        &dir,
        "samples.jsonl",
        &format!(
            "{{\"at_us\":{},\"server\":\"n2\",\"reachable\":true,\"role\":\"leader\",\"term\":2,\"commit\":1}}\n",
            us(6999)
        ),
    );
    assert_verdict(&report(&dir), Verdict::Violated, 12, "commitIndex never decreases");
    // n1 is restarted in this scene, and starts again at 0.
    let samples = read(&short().write("commit-restarts"), "samples.jsonl");
    let first = samples.lines().filter(|line| line.contains("\"n1\"") && line.contains("\"commit\":0,"));
    assert!(first.count() > 2, "n1 has commitIndex 0 after its start and after its restart");
}

#[test]
fn an_unexplained_restart_is_an_error() {
    let mut scene = short();
    let dir = scene.write("ends-by-itself");
    // The same run without the lines of the first kill and start.
    scene.faults.retain(|fault| fault["server"] != "n1");
    let faults = lines(&scene.faults);
    fs::write(dir.join("faults.jsonl"), faults).expect("a file can be written");
    let verdict = report(&dir);
    assert_verdict(&verdict, Verdict::Error, 70, "processes");
    assert!(verdict.says.contains("n1 restarted before 4.20 s without a command"), "{}", verdict.says);
}

#[test]
fn a_crash_is_an_error() {
    let mut scene = short();
    scene.fault(6500, "end", Some("n3"), "n3 ended by itself, exit 74: no space left on device");
    let verdict = report(&scene.write("ends"));
    assert_verdict(&verdict, Verdict::Error, 70, "processes");
    assert!(verdict.says.contains("exit 74: no space left on device, at 6.50 s"), "{}", verdict.says);
}

#[test]
fn only_an_injected_fault_excuses_the_failure_of_a_server() {
    let slow = Fault::Disk {
        server: Target::Server(NodeId(3)),
        fault: DiskFault { stall: true, ..DiskFault::default() },
    };
    // Lines at 6.1 s, 6.2 s and so on, and whether the last one is excused.
    let cases: [(&[(&str, &str)], bool); 14] = [
        (&[("fail-write", "n3"), ("end", "n3")], true),
        (&[("fail-write", "n2"), ("end", "n3")], false),
        (&[("fail-write", "n3"), ("heal", ""), ("end", "n3")], false),
        (&[("fail-write", "n3"), ("start", "n3"), ("end", "n3")], false),
        (&[("fail-write", "n3"), ("end", "n3"), ("end", "n3")], false),
        (&[("stop", "n3"), ("no-start", "n3")], false),
        (&[("stop", "n3"), ("rot", "n3"), ("no-start", "n3")], true),
        (&[("stop", "n3"), ("rot", "n2"), ("no-start", "n3")], false),
        // The samples show that n3 has run since.
        (&[("rot", "n3"), ("member", "n1"), ("member", "n1"), ("end", "n3")], false),
        (&[("no-stop", "n3")], false),
        (&[("stall", "n3"), ("no-stop", "n3")], true),
        (&[("stall", "n3"), ("no-stop", "n2")], false),
        (&[("stall", "n3"), ("heal", ""), ("no-stop", "n3")], false),
        (&[("stall", "n3"), ("end", "n3")], false),
    ];
    for (number, (lines, is_excused)) in cases.into_iter().enumerate() {
        let mut scene = short();
        for ((verb, server), at) in lines.iter().zip((6100..).step_by(100)) {
            scene.fault(at, verb, Some(*server).filter(|server| !server.is_empty()), verb);
            if *verb == "stall" {
                scene.faults.last_mut().expect("a line")["fault"] = serde_json::json!(slow);
            }
        }
        let verdict = report(&scene.write(&format!("excuse-{number}")));
        assert_eq!(reason(&verdict, "processes").is_good(), is_excused, "{lines:?}");
    }
}

#[test]
fn a_missing_log_of_one_server_may_hide_a_panic() {
    let dir = short().write("one-log-missing");
    fs::remove_file(dir.join("n2.log")).expect("a file");
    assert_verdict(&report(&dir), Verdict::Vacuous, 15, "panics");
}

#[test]
fn a_fault_that_never_fired_makes_a_run_vacuous() {
    let dir = short().write("never-fired");
    let mut judgements = judgements();
    judgements
        .faults
        .as_mut()
        .expect("faults")
        .push(FaultCount { fault: "pause n3 (pause)".into(), fired: 0 });
    let verdict = report::write(&dir, &judgements).expect("written");
    assert_verdict(&verdict, Verdict::Vacuous, 21, "faults");
    assert!(verdict.says.ends_with("never fired: pause n3 (pause)"), "{}", verdict.says);
}

#[test]
fn faults_without_counts_make_a_run_incomplete() {
    let uncounted = Judgements { faults: None, ..judgements() };
    let verdict = report::write(&short().write("uncounted"), &uncounted).expect("written");
    assert_verdict(&verdict, Verdict::Incomplete, 3, "faults");
}

#[test]
fn a_run_without_acknowledged_writes_is_vacuous() {
    let dir = short().write("nothing-done");
    edit(&dir, "load.jsonl", |text| {
        let line = |line: &str| {
            let mut document: serde_json::Value = serde_json::from_str(line).expect("JSON");
            document["done"] = 0.into();
            format!("{document}\n")
        };
        text.lines().map(line).collect()
    });
    let mut judgements = judgements();
    judgements.linearizability.as_mut().expect("it is there").writes = 0;
    assert_verdict(&report::write(&dir, &judgements).expect("written"), Verdict::Vacuous, 15, "acknowledged");
    // The history may contain successful operations that load.jsonl does not have: single operations of a scenario.
    let verdict = report(&dir);
    assert!(
        verdict.reasons.iter().all(|reason| reason.what != "acknowledged" || reason.is_good()),
        "{verdict:?}"
    );
    let dir = short().write("no-writes");
    assert_verdict(&report::write(&dir, &judgements).expect("written"), Verdict::Vacuous, 15, "acknowledged");
}

#[test]
fn a_panic_in_a_servers_log_is_an_error() {
    let dir = short().write("panic");
    append(
        &dir,
        "n3.log",
        r#"ERROR event={"unix_us":1,"server":"n3","term":0,"kind":"panicked","message":"panicked at src/raft.rs:7"}"#,
    );
    let verdict = report(&dir);
    assert_verdict(&verdict, Verdict::Error, 70, "panics");
    assert!(verdict.says.contains("n3.log:3: panicked at"), "{}", verdict.says);
}

#[test]
fn a_run_without_a_leader_is_vacuous() {
    let dir = Scene::new(&["n1", "n2", "n3"], 3).write("leaderless");
    fs::write(dir.join("events.jsonl"), "").expect("a file can be written");
    let verdict = report(&dir);
    assert_eq!(reason(&verdict, "one leader per term").verdict, Verdict::Vacuous);
    fs::write(dir.join("samples.jsonl"), "").expect("a file can be written");
    let unseen = report(&dir);
    for what in ["terms never decrease", "commitIndex never decreases", "processes"] {
        assert_eq!(reason(&unseen, what).verdict, Verdict::Vacuous, "{what}: there is no data");
    }
    assert_eq!(reason(&verdict, "files").says, "events.jsonl: empty");
    assert_eq!((verdict.verdict, verdict.exit), (Verdict::Error, 65));
}
