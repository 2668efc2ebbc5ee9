//! Counts of fired faults.

use raftlab_api::chaos::FaultCount;
use raftlab_core::ServerId;
use raftlab_runner::Verdict;
use raftlab_runner::recording::FaultCounts;

const N1: ServerId = ServerId(1);

fn link_cut(fired: u64) -> [FaultCount; 1] {
    [FaultCount {
        fault: "link_cut".into(),
        fired,
    }]
}

#[test]
fn incarnations_are_added_up_and_late_reports_are_ignored() {
    let mut fault_counts = FaultCounts::default();
    fault_counts.update(N1, 1, &link_cut(3));
    fault_counts.update(N1, 1, &link_cut(2));
    assert_eq!(fault_counts.fired(N1, "link_cut"), 3);
    fault_counts.update(N1, 2, &link_cut(0));
    fault_counts.update(N1, 1, &link_cut(9));
    fault_counts.update(N1, 2, &link_cut(4));
    assert_eq!(fault_counts.fired(N1, "link_cut"), 7);
    assert_eq!(fault_counts.totals()["link_cut"], 7);
}

#[test]
fn one_random_fault_of_each_kind_must_fire() {
    let mut fault_counts = FaultCounts::default();
    fault_counts.expect_kind("link_cut", &[N1]);
    fault_counts.update(ServerId(2), 1, &link_cut(5));
    fault_counts.expect_kind("link_cut", &[N1, ServerId(2)]);
    let fired = |fault_counts: &FaultCounts| {
        fault_counts
            .declared()
            .iter()
            .map(|count| count.fired)
            .collect::<Vec<_>>()
    };
    assert_eq!(fired(&fault_counts), [0]);
    fault_counts.update(ServerId(2), 1, &link_cut(6));
    assert_eq!(fired(&fault_counts), [1]);
}

#[test]
fn only_faults_that_fired_after_the_injection_count() {
    let mut fault_counts = FaultCounts::default();
    fault_counts.update(N1, 1, &link_cut(3));
    fault_counts.expect("isolate n1", vec![N1, ServerId(2)], "link_cut");
    let count = |fault: &str, fired| FaultCount {
        fault: fault.into(),
        fired,
    };
    assert_eq!(fault_counts.declared(), [count("isolate n1 (link_cut)", 0)]);
    fault_counts.update(ServerId(2), 1, &link_cut(1));
    fault_counts.expect("kill n1", vec![N1], "kill");
    fault_counts.count(N1, "kill");
    assert_eq!(
        fault_counts.declared(),
        [
            count("isolate n1 (link_cut)", 1),
            count("kill n1 (kill)", 1)
        ]
    );
}

#[test]
fn the_counter_of_a_fault_stops_when_the_fault_ends() {
    let first_count = |lines: &str| {
        let fired = crate::run(&format!("up 3\nmove-leader n1\n{lines}"))
            .record
            .fired;
        fired.unwrap()[0].fired
    };
    for (first, second) in [
        ("isolate n2\nwait 1s\nheal", "partition n2 | n1,n3\nwait 3s"),
        ("kill n2\nstart n2", "kill n2"),
        ("pause n2 100ms\nwait 1s", "pause n2 100ms\nwait 1s"),
        (
            "link n1 n2 delay 1ms\nwait 1s\nheal",
            "link n1 n3 delay 2ms\nwait 3s",
        ),
    ] {
        assert_eq!(
            first_count(&format!("{first}\n{second}")),
            first_count(first),
            "{first}"
        );
    }
}

#[test]
fn a_failure_that_no_write_meets_has_tested_nothing() {
    let verdict = |lines: &str| {
        // A server notes its commitIndex on disk some time after the last entry, so wait until all is written.
        let run = crate::run(&format!("up 3\n{}wait 3s\n{lines}\nwait 1s", crate::START));
        crate::judge(&run).verdict.verdict
    };
    assert_eq!(verdict("fail-write n3"), Verdict::Vacuous);
    assert_eq!(verdict("fail-write n3\nput x 2"), Verdict::Passed);
    assert_eq!(verdict("try fail-write n3"), Verdict::Passed);
}
