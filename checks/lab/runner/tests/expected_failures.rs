//! The failures that a scenario expects: each with its fault, and without it.

use raftlab_core::ServerId;
use raftlab_judge::journals::{self, FindingKind, ReplayFinding};
use raftlab_runner::judge::{Check, Replay, replay};
use raftlab_runner::record::Change;
use raftlab_runner::{Journals, Report, Run, Verdict};
use raftlab_scenario::{Command, DataFault, Fault};
use raftlab_workload::operation::Action;

use super::{START, built_in, judge, run};

fn verdict(run: &Run) -> Verdict {
    judge(run).verdict.verdict
}

/// Returns the verdict of a run, and the one that it would have if the servers had done the same without some changes.
fn with_and_without(script: &str, is_forgotten: impl Fn(&Change) -> bool) -> (Verdict, Verdict) {
    let mut run = run(script);
    let with = verdict(&run);
    run.record.changes.retain(|change| !is_forgotten(change));
    (with, verdict(&run))
}

#[test]
fn only_a_damaged_log_explains_a_refusal_to_start() {
    let rot = "stop n3\n".to_string() + &"rot-disk n3\n".repeat(8);
    let script = format!("up 3\n{START}{rot}try start n3\nexpect n3 down within 1s\n");
    let is_rot =
        |change: &Change| matches!(change.fault(), Some(Fault::Data(_, DataFault::Rot(_))));
    assert_eq!(
        with_and_without(&script, is_rot),
        (Verdict::Passed, Verdict::Error)
    );
}

#[test]
fn a_copy_of_a_damaged_log_is_damaged() {
    let rot = "rot-disk n3\n".repeat(8);
    let lines = "copy-disk n3\nrestore-disk n3\ntry start n3\nexpect n3 down within 1s";
    assert_eq!(
        verdict(&run(&format!("up 3\n{START}stop n3\n{rot}{lines}\n"))),
        Verdict::Passed
    );
}

#[test]
fn a_term_that_was_never_durable_may_be_lost() {
    for end in ["kill", "stop"] {
        let stalls = "stall-disk n2\ntimeout n2\nwait 50ms\ntimeout n2\nwait 300ms";
        let mut run = run(&format!(
            "up 3 --pre-vote false\n{START}{stalls}\n{end} n2\nheal\nstart n2\nwait 1s\n"
        ));
        assert_eq!(verdict(&run), Verdict::Passed, "{end}");

        run.record.setup.is_recorded = false;
        run.journals = Journals::None;
        assert_eq!(verdict(&run), Verdict::Incomplete, "{end}");
    }
}

#[test]
fn only_a_replaced_disk_explains_lost_data() {
    let old_copy = "stop n3\ncopy-disk n3\nstart n3\nput x 2\nwait 2s\nstop n3\nrestore-disk n3";
    for loss in ["stop n3\nwipe-disk n3", old_copy] {
        let script = format!("up 3\n{START}{loss}\nstart n3\nexpect n3 down within 1s\n");
        assert_eq!(
            with_and_without(&script, Change::replaces_disk),
            (Verdict::Passed, Verdict::Violated),
            "{loss}"
        );
    }
}

/// No peer can tell, so the server runs, and the fault explains nothing.
#[test]
fn lost_data_of_a_server_that_takes_part_is_a_violation() {
    let sole = format!("up 1\n{START}stop n1\nwipe-disk n1\nstart n1\nwait 3s\n");
    let all = format!(
        "up 3\n{START}cut-power all\nwipe-disk n1\nwipe-disk n2\nstart n1\nstart n2\nwait 3s\n"
    );
    for script in [sole, all] {
        assert_eq!(verdict(&run(&script)), Verdict::Violated, "{script}");
    }
}

#[test]
fn only_a_failed_write_explains_the_end_of_a_process() {
    let script = format!("up 3\n{START}fail-write n3\nput x 2\nexpect n3 down within 1s\n");
    let is_failed_write = |change: &Change| matches!(change.fault(), Some(Fault::FailWrite(_)));
    assert_eq!(
        with_and_without(&script, is_failed_write),
        (Verdict::Passed, Verdict::Error)
    );
}

#[test]
fn only_an_edited_server_may_have_other_initial_voters() {
    let lines = "isolate n3\nstop n3\nedit-cluster n3 n1,n2,n3,n4\nstart n3\nwait 1s";
    let mut run = run(&format!("up 3\n{START}{lines}\n"));
    let journals = |run: &Run| {
        judge(run)
            .verdict
            .of_check(&Check::Journals)
            .map(|result| result.verdict)
    };
    assert_ne!(journals(&run), Some(Verdict::Error));
    let is_edit = |change: &&mut Change| matches!(change.fault(), Some(Fault::EditCluster { .. }));
    run.record.changes.iter_mut().find(is_edit).unwrap().server = Some(ServerId(2));
    assert_eq!(journals(&run), Some(Verdict::Error));
}

#[test]
fn only_a_fault_explains_a_violation() {
    let verdicts = with_and_without(built_in("lease"), |change| !change.is_reconfiguration());
    assert_eq!(verdicts, (Verdict::ViolatedAsExpected, Verdict::Violated));
}

#[test]
fn an_expected_violation_explains_no_other_finding() {
    let Run {
        record,
        journals: Journals::Inputs(inputs),
        ..
    } = run(built_in("bypassed"))
    else {
        panic!()
    };
    for (kind, verdict) in [
        (FindingKind::Violated, Verdict::ViolatedAsExpected),
        (FindingKind::Refused, Verdict::Error),
        (FindingKind::Diverged, Verdict::Violated),
    ] {
        let mut replayed = journals::judge(&inputs, &replay::options(&record));
        replayed.findings.push(ReplayFinding {
            kind,
            position: None,
            property: None,
            message: "later".into(),
            event: None,
        });
        let history = replay::history(&record, None);
        assert_eq!(
            Report::of(record.clone(), Some(Replay::of(replayed)), Some(history))
                .verdict
                .verdict,
            verdict
        );
    }
}

#[test]
fn only_a_fault_explains_a_write_that_times_out() {
    let lines = "load 4 clients reads 1:9 rate 100\nwait 1s\nisolate n1\nisolate n2\nwait 5s";
    assert_eq!(
        with_and_without(&format!("up 3\n{START}{lines}\n"), |_| true),
        (Verdict::Passed, Verdict::Incomplete)
    );
}

#[test]
fn a_history_is_checked_even_if_the_scenario_has_no_requests() {
    let mut run = run(built_in("lease"));
    let steps = &mut run.record.setup.scenario.as_mut().unwrap().statements;
    steps.retain(|step| !matches!(step.command, Command::Operate(_) | Command::Violates(_)));
    assert_eq!(verdict(&run), Verdict::Violated);
}

#[test]
fn no_other_client_reaches_a_simulated_cluster() {
    let mut run = run(&format!("up 3\n{START}get x\nwait 1s\n"));
    run.record.history[0].action = Action::Put("2".into());
    assert_eq!(verdict(&run), Verdict::Violated);
}

#[test]
fn the_keys_of_a_measurement_can_be_read() {
    let lines = "measure a: 2 clients for 100ms keys 1\nget measure/0 as read\nwait 1s";
    assert_eq!(
        verdict(&run(&format!("up 3\n{START}{lines}\n"))),
        Verdict::Passed
    );
}

#[test]
fn a_passed_report_does_not_open_with_a_failure() {
    let page = judge(&run(built_in("election"))).stream();
    assert!(page.verdict.unwrap().text.starts_with("Every check passed"));
}

#[test]
fn an_expected_violation_is_never_called_passed() {
    for name in ["lease", "bypassed"] {
        let page = judge(&run(built_in(name))).stream();
        assert!(page.events.iter().any(|event| event.violation.is_some()));
        assert_eq!(page.verdict.unwrap().name, Verdict::ViolatedAsExpected);
    }
}

#[test]
fn nothing_counts_merely_because_no_counter_has_moved() {
    for (lines, expected) in [
        ("isolate n3\nexpect n3 silent for 5s", Verdict::Unexpected),
        (
            "expect a request succeeds every 2s for 1s",
            Verdict::Unexpected,
        ),
        ("link n1 n2 mtu 9000\nwait 1s", Verdict::Vacuous),
    ] {
        assert_eq!(
            verdict(&run(&format!("up 3\n{START}{lines}\n"))),
            expected,
            "{lines}"
        );
    }
}
