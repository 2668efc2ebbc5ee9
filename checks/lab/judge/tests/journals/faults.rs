//! A faulty disk, and a server that panics. The recorded counterexamples of `traces.rs` have neither.

use raftlab_core::Rule;
use raftlab_testing::cluster::receive;

use super::helpers::{DIVERGED, VIOLATED, assert_finding, put, scratch};
use super::recorded_cluster::{Validate, recorded};

#[test]
fn a_lost_vote_elects_two_leaders() {
    // n1 and n2 are candidates in term 1, and n3 votes for n1. n2's vote request to n3 is still in flight.
    let mut cluster = recorded(&scratch("lost-vote"), 3, None);
    cluster.election_timeout(1);
    cluster.election_timeout(2);
    cluster.deliver(1, 3);
    cluster.deliver(3, 1);
    assert!(cluster.is_leader(1));

    cluster.kill(3);
    cluster.disks.get_mut(&3).unwrap().voted_for = None;
    cluster.start(3);
    cluster.deliver(2, 3);
    cluster.deliver(3, 2);
    assert!(cluster.is_leader(2));
    let report = cluster.end();
    assert_finding(
        &report,
        VIOLATED,
        "VIOLATED Election Safety: n2, incarnation 1",
    );
    assert_finding(&report, VIOLATED, "n2 and n1 both led term 1");
    assert_finding(
        &report,
        VIOLATED,
        "VIOLATED one vote per term: n3, incarnation 2",
    );
    assert_finding(
        &report,
        VIOLATED,
        "DIVERGED: n3, incarnation 2, step 0: on start: the disk holds term 1, no vote",
    );
}

#[test]
fn a_panic_is_a_violation_only_if_the_core_panics_too() {
    let rule = Rule::CommitNeverFalls;
    let mut cluster = recorded(&scratch("panic"), 3, Some(rule));
    cluster.election_timeout(1);
    cluster.deliver(1, 2);
    cluster.deliver(2, 1);
    let late: Vec<_> = cluster
        .messages
        .iter()
        .filter(|(from, to, _)| (*from, *to) == (1, 2))
        .cloned()
        .collect();
    cluster.deliver_all(1, 2);
    cluster.request(1, put("a", 1));
    cluster.deliver_all(1, 2);
    cluster.fire_timers(1);
    cluster.deliver_all(1, 2);
    assert_eq!(cluster.commit(2), 2);

    let snapshot = cluster.snapshot(2);
    cluster.event(2, snapshot);
    let (_, _, message) = late[0].clone();
    cluster.panic_on(2, receive(1, message));
    let report = cluster.end();
    assert_finding(
        &report,
        DIVERGED,
        "the process panicked, but the core does not",
    );
    let report = cluster.validate(Some(rule));
    assert_finding(&report, VIOLATED, "VIOLATED no panic: n2, incarnation 1");
}
