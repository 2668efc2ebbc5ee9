//! A gap in the lab's own observation is no evidence.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raftlab_common::{Failure, exit};
use raftlab_runner::monitoring::Span;
use raftlab_runner::record::Entry;
use raftlab_runner::record::Fact;
use raftlab_runner::recording::Recording;
use raftlab_runner::{Setup, Verdict};
use raftlab_workload::operation::{Action, Operation, Outcome};

use crate::scene::{Scene, report, us};
use crate::{judge, run};

#[test]
fn the_first_task_that_runs_after_a_gap_notices_it() {
    let now_us = Arc::new(AtomicU64::new(0));
    let clock = Arc::clone(&now_us);
    let clock = Box::new(move || clock.load(Ordering::Relaxed));
    let run = Recording::new(Setup::by_hand(3), clock, Box::new(|_| {}));
    let pass = |us| now_us.fetch_add(us, Ordering::Relaxed);

    // Without a pulse, as in a simulation, time may jump.
    pass(5_000_000);
    assert_eq!(run.gap_since(0), None);

    run.pulse();
    pass(300_000);
    run.pulse();
    let timeout = || Failure::data("there is no leader");
    assert_eq!(run.doubted(0, timeout()), timeout());

    pass(7_000_000);
    assert_eq!(run.doubted(5_200_000, timeout()).exit, exit::INCOMPLETE);
    assert_eq!(run.record().gaps, [Span::new(5_300_000, 12_300_000)]);
    assert_eq!(run.gap_since(12_300_000), None);
}

#[test]
fn a_gap_is_no_outage_and_no_latency() {
    let gap = Span::new(us(2001), us(8999));
    let analysis_with = |gaps: &[Span]| {
        let mut scene = Scene::new(3, 12);
        scene.elect(400, 1, 1, &[2, 3]);
        for (from_ms, until_ms) in [(1900, 1910), (2000, 9000), (9000, 9010)] {
            let times = (us(from_ms), us(until_ms));
            let write = Operation::new(1, "x".into(), Action::Delete, times, Outcome::Done);
            scene.add(until_ms, Fact::Operation(write));
        }

        let mut record = scene.ended();
        record
            .monitoring
            .samples
            .retain(|sample| !gap.covers(sample.at_us));
        record.gaps = gaps.to_vec();
        report(record).analysis
    };

    // The same silence counts if the lab was running.
    let observed = analysis_with(&[]);
    assert_eq!(observed.longest_outage_us(), 7_000_000);
    assert_eq!(observed.clients.p99_us, Some(7_000_000));

    let unobserved = analysis_with(&[gap]);
    assert_eq!(unobserved.outages, []);
    assert_eq!(unobserved.clients.p99_us, Some(10_000));
    assert!(unobserved.clients.longest_pause_us < Some(100_000));
}

#[test]
fn a_failure_proves_nothing_if_a_gap_has_disrupted_the_script() {
    let verdict_with_gap = |from_s: u64, until_s: u64| {
        let mut run = run("up 3\nput x 1\nwait 10s\nexpect 5 voters within 10s");
        let gap = Span::new(from_s * 1_000_000, until_s * 1_000_000);
        run.record.add(Entry {
            at_us: gap.until_us,
            fact: Fact::Gap(gap),
        });
        judge(&run).verdict.verdict
    };

    // The request is sent after 1.02 s, and the `wait` lasts from then until 11.02 s.
    assert_eq!(verdict_with_gap(3, 9), Verdict::Unexpected);
    assert_eq!(verdict_with_gap(1, 9), Verdict::Incomplete);
    assert_eq!(verdict_with_gap(9, 15), Verdict::Incomplete);
    assert_eq!(verdict_with_gap(15, 22), Verdict::Incomplete);
}
