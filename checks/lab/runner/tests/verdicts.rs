//! Verdicts: a run that passes, and each reason why a run can fail.

use raftlab_api::event::EventKind;
use raftlab_api::role::Role;
use raftlab_common::Failure;
use raftlab_judge::clients::HistoryReport;
use raftlab_runner::judge::Check;
use raftlab_runner::monitoring::{PeerSample, Sample};
use raftlab_runner::record::{ChangeKind, ServerFailure, Story};
use raftlab_runner::{Record, Report, Verdict};
use raftlab_workload::operation::{Action, Operation, Outcome};

use super::scene::{Scene, history, replay, report, sample, us};

/// Checks the verdict, and that `check` is the only one that failed.
fn assert_only(report: &Report, check: &Check, verdict: Verdict) {
    let failed = report
        .verdict
        .checks
        .iter()
        .filter(|result| !result.is_good());
    let failed: Vec<_> = failed
        .map(|result| (&result.check, result.verdict))
        .collect();
    assert_eq!(
        (report.verdict.verdict, &failed[..]),
        (verdict, &[(check, verdict)][..]),
        "{:#?}",
        report.verdict
    );
}

/// Judges the short scene after a change of its record.
fn changed(change: impl FnOnce(&mut Record)) -> Report {
    let mut record = Scene::short().scripted();
    change(&mut record);
    report(record)
}

#[test]
fn a_good_run_has_passed() {
    assert_eq!(changed(|_| {}).verdict.verdict, Verdict::Passed);
}

#[test]
fn a_missing_check_makes_a_run_incomplete() {
    let record = || Scene::short().ended();
    assert_only(
        &Report::of(record(), None, Some(history())),
        &Check::Replay,
        Verdict::Incomplete,
    );
    assert_only(
        &Report::of(record(), Some(replay()), None),
        &Check::Linearizability,
        Verdict::Incomplete,
    );
}

#[test]
fn an_aborted_run_is_incomplete() {
    let verdict = report(Scene::short().aborted()).verdict;
    for check in [Check::Shutdown, Check::Faults, Check::Panics] {
        assert_eq!(
            verdict.of_check(&check).unwrap().verdict,
            Verdict::Incomplete
        );
    }
    assert_eq!(verdict.verdict, Verdict::Incomplete);
}

#[test]
fn the_verdicts_of_the_journals_and_the_history_count() {
    for verdict in [Verdict::Violated, Verdict::Incomplete, Verdict::Error] {
        let judged = Some(HistoryReport {
            verdict,
            ..history()
        });
        assert_only(
            &Report::of(Scene::short().ended(), Some(replay()), judged),
            &Check::Linearizability,
            verdict,
        );
        let mut replay = replay();
        replay.checks[1].verdict = verdict;
        let report = Report::of(Scene::short().ended(), Some(replay), Some(history()));
        assert_only(&report, &Check::Property("Log Matching"), verdict);
    }
}

#[test]
fn two_leaders_in_one_term_are_a_violation() {
    let check = Check::Property("one leader per term");
    let mut scene = Scene::short();
    scene.event(
        5500,
        3,
        2,
        EventKind::Leader {
            leader: "n3".into(),
        },
    );
    assert_only(&report(scene.ended()), &check, Verdict::Violated);

    let sampled = changed(|record| {
        record
            .monitoring
            .samples
            .push(sample(7000, "n3", Role::Leader, 2, 99_999));
    });
    assert_only(&sampled, &check, Verdict::Violated);
}

#[test]
fn a_decreasing_term_is_a_violation() {
    let mut scene = Scene::short();
    scene.members(5600, 3, 1, &[], 0);
    assert_only(
        &report(scene.ended()),
        &Check::Property("terms never decrease"),
        Verdict::Violated,
    );
}

/// n1 is killed at 2 s, and started at 4 s. Its first process may be heard of after either.
#[test]
fn terms_are_compared_within_the_process_that_has_shown_them() {
    let with_late_answer = |process| {
        changed(|record| {
            let late = Sample {
                process,
                cpu_seconds: None,
                commit: None,
                ..sample(4001, "n1", Role::Follower, 9, 4001)
            };
            record.monitoring.samples.push(late);
        })
    };
    assert_eq!(with_late_answer(Some(1)).verdict.verdict, Verdict::Passed);
    assert_only(
        &with_late_answer(Some(2)),
        &Check::Property("terms never decrease"),
        Verdict::Violated,
    );
}

#[test]
fn another_system_must_not_restart_below_a_term_in_which_it_has_replicated() {
    let verdict = |acknowledged: u64| {
        let report = changed(|record| {
            record.setup.system = Some("etcd".into());
            record.monitoring.events.clear();
            let peers = vec![PeerSample {
                heard_ms_ago: None,
                server: "n2".into(),
                lag: 5 - acknowledged,
            }];
            let leading = Sample {
                last: Some(5),
                peers: Some(peers),
                ..sample(1999, "n1", Role::Leader, 9, 1999)
            };
            record.monitoring.samples = vec![leading, sample(4100, "n1", Role::Follower, 8, 1)];
        });
        report
            .verdict
            .of_check(&Check::Property("terms never decrease"))
            .unwrap()
            .verdict
    };
    assert_eq!(
        [verdict(0), verdict(1)],
        [Verdict::Passed, Verdict::Violated]
    );
}

/// Times of events are converted from the wall clock, and can be wrong by some milliseconds.
#[test]
fn events_of_a_server_keep_their_order() {
    let mut scene = Scene::short();
    scene.members(5600, 3, 2, &[], 0);
    scene.members(5601, 3, 3, &[], 0);
    scene.record.monitoring.events.last_mut().unwrap().at_us = us(5598);
    assert_eq!(report(scene.ended()).verdict.verdict, Verdict::Passed);
}

/// n1 is restarted in the good run, and its commitIndex decreases then.
#[test]
fn commit_index_may_decrease_only_by_a_restart() {
    let low = Sample {
        commit: Some(1),
        ..sample(6999, "n2", Role::Leader, 2, 6999)
    };
    let report = changed(|record| record.monitoring.samples.push(low));
    assert_only(
        &report,
        &Check::Property("commitIndex never decreases"),
        Verdict::Violated,
    );
}

#[test]
fn an_unexplained_restart_is_an_error() {
    let report = changed(|record| record.changes.retain(|change| !change.is_at("n1")));
    assert_only(&report, &Check::Processes, Verdict::Error);
}

#[test]
fn only_an_injected_fault_explains_the_failure_of_a_server() {
    // Each case appends changes to a run whose faults are over by 6 s. The last change is a failure of n3: its process
    // ends by itself (`end`), does not start (`no-start`), or does not stop in order (`no-stop`). The check of the
    // processes must pass exactly if a fault at n3 that is still in force can cause that kind of failure.
    for (lines, is_explained) in [
        ("end", false),
        ("fail-write n3, end", true),
        ("fail-write n2, end", false),
        ("fail-write n3, heal, end", false),
        ("fail-write n3, start n3, end", false),
        // A failed write ends only one process.
        ("fail-write n3, end, end", false),
        ("stop n3, no-start", false),
        ("stop n3, rot-disk n3, no-start", true),
        ("stop n3, rot-disk n2, no-start", false),
        // `voter` is a harmless change that only lets time pass. The samples then show that n3 has run with the damage.
        ("rot-disk n3, voter, voter, end", false),
        ("no-stop", false),
        ("stall-disk n3, no-stop", true),
        ("stall-disk n2, no-stop", false),
        ("stall-disk n3, heal, no-stop", false),
        ("stall-disk n3, end", false),
    ] {
        let mut scene = Scene::short();
        for (line, at_ms) in lines.split(", ").zip((6100..).step_by(100)) {
            match line {
                "end" => scene.fail(at_ms, 3, ServerFailure::Ended, line),
                "no-start" => scene.fail(at_ms, 3, ServerFailure::NoStart, line),
                "no-stop" => scene.fail(at_ms, 3, ServerFailure::NoStop, line),
                "voter" => scene.change(at_ms, 1, ChangeKind::Voter),
                fault => scene.fault(at_ms, fault),
            }
        }
        let verdict = report(scene.ended()).verdict;
        assert_eq!(
            verdict.of_check(&Check::Processes).unwrap().is_good(),
            is_explained,
            "{lines}"
        );
    }
}

#[test]
fn a_fault_that_never_fired_makes_a_run_vacuous() {
    assert_only(
        &changed(|record| record.fired.as_mut().unwrap()[0].fired = 0),
        &Check::Faults,
        Verdict::Vacuous,
    );
}

#[test]
fn a_run_without_acknowledged_writes_is_vacuous() {
    let only_reads = Some(HistoryReport {
        writes: 0,
        ..history()
    });
    assert_only(
        &Report::of(Scene::short().scripted(), Some(replay()), only_reads),
        &Check::Acknowledged,
        Verdict::Vacuous,
    );
    // Single operations are in the history, but not in the seconds of a load.
    assert_eq!(
        changed(|record| record.monitoring.load.clear())
            .verdict
            .verdict,
        Verdict::Passed
    );
}

#[test]
fn a_panic_in_a_servers_log_is_an_error() {
    assert_only(
        &changed(|record| record.panics.push("n3.log:3: out of bounds".into())),
        &Check::Panics,
        Verdict::Error,
    );
}

#[test]
fn a_run_without_a_leader_or_without_data_is_vacuous() {
    let mut record = Scene::new(3, 3).ended();
    assert_only(
        &report(record.clone()),
        &Check::Property("one leader per term"),
        Verdict::Vacuous,
    );
    record.monitoring.samples.clear();
    let verdict = report(record).verdict;
    for check in [
        Check::Property("terms never decrease"),
        Check::Property("commitIndex never decreases"),
        Check::Processes,
    ] {
        assert_eq!(
            verdict.of_check(&check).unwrap().verdict,
            Verdict::Vacuous,
            "{check}"
        );
    }
}

#[test]
fn a_scenario_needs_evidence_of_each_line() {
    let report = changed(|record| record.steps.truncate(1));
    assert_only(&report, &Check::Scenario, Verdict::Incomplete);
}

#[test]
fn a_story_must_be_told_to_its_end_or_be_taken_over() {
    for (story, stopped, verdict) in [
        (Story::Told, None, Verdict::Passed),
        (Story::TakenOver, None, Verdict::Passed),
        (Story::Begun, None, Verdict::Incomplete),
        (
            Story::Begun,
            Some(Failure::data("no leader")),
            Verdict::Unexpected,
        ),
    ] {
        let mut record = Scene::short().ended();
        record.story = Some(story);
        record.stopped = stopped;
        assert_eq!(report(record).verdict.verdict, verdict, "{story:?}");
    }
}

#[test]
fn a_confirmed_write_must_be_found_in_the_committed_log() {
    for (log, verdict) in [
        (Some(Vec::new()), Verdict::Violated),
        (None, Verdict::Incomplete),
    ] {
        let mut record = Scene::short().ended();
        let put = Action::Put("1".into());
        record.history.push(Operation::new(
            0,
            "x".into(),
            put,
            (us(900), us(910)),
            Outcome::Done,
        ));
        let mut replay = replay();
        replay.surviving_writes = log;

        let report = Report::of(record, Some(replay), Some(history()));
        assert_only(&report, &Check::ConfirmedWrites, verdict);
        assert!(report.closing_summary().is_empty());
    }
}
