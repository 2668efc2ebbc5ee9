//! Correct servers pass validation, and every property is checked.

use std::collections::BTreeMap;

use raftlab_core::DiskIo;
use raftlab_core::ServerId;
use raftlab_judge::journals::When;
use raftlab_testing::{Share, long_test};

use super::manual_cluster::{ManualCluster, receive};
use super::world::{VERIFIED, grade, put, run_with_faults, scratch, validate};

/// The servers crash, lose messages, take snapshots and change their configuration. Other tests show that each property
/// can fail.
fn correct_servers_pass_and_every_property_is_checked(share: Share) {
    for seed in share.of(1..=12) {
        let dir = scratch(&format!("story-{seed}"));
        let mut world = run_with_faults(
            &dir,
            seed,
            if seed % 4 == 0 {
                DiskIo::Inline
            } else {
                DiskIo::Parallel
            },
        );

        // The random faults do not always hit the leader.
        let successor =
            raftlab_core::ServerId(if world.leader().is_some_and(|leader| leader.0 == 4) {
                3
            } else {
                4
            });
        world.send(raftlab_replica::replica::Request::Transfer(successor));
        world.run(500);
        world.stop();

        let report = validate(&dir, &world.options());
        assert_eq!(
            grade(&report),
            VERIFIED,
            "seed {seed}: {:#?}",
            report.findings
        );
        for property in &report.properties {
            let is_judged =
                property.holds() == Some(true) || matches!(property.when, When::Never(_));
            assert!(
                is_judged,
                "seed {seed}: {} was never checked",
                property.property.name
            );
        }
        let totals = report.totals;
        assert!(
            totals.servers == 4 && totals.incarnations > 8 && totals.steps > 3000,
            "seed {seed}: {totals:?}"
        );
        assert!(
            totals.applied > 60 && totals.leaders > 1 && totals.snapshots > 3,
            "seed {seed}: {totals:?}"
        );
    }
}
long_test!(correct_servers_pass_and_every_property_is_checked);

#[test]
fn the_same_run_always_has_the_same_report() {
    let dir = scratch("twice");
    let mut world = run_with_faults(&dir, 1, DiskIo::Parallel);
    world.stop();
    let summary = || {
        let report = validate(&dir, &world.options());
        let judged: BTreeMap<_, _> = report
            .properties
            .iter()
            .map(|p| (p.property.name, p.times))
            .collect();
        (grade(&report), report.totals, judged)
    };
    assert_eq!(summary(), summary());
}

/// After a crash, a disk may contain a first part of an unconfirmed batch.
#[test]
fn a_disk_may_contain_an_unconfirmed_write() {
    let dir = scratch("unconfirmed-write");
    let mut cluster = ManualCluster::new(&dir, 3, None);
    cluster.election_timeout(2);
    let (_, _, message) = cluster.messages.remove(0);
    cluster.crash_in_write(1, receive(2, message));
    assert_eq!(
        cluster.disks[&1].voted_for,
        Some(ServerId(2)),
        "the vote is on disk, but the server never got the confirmation"
    );

    cluster.start(1);
    cluster.election_timeout(1);
    cluster.deliver_all(1, 2);
    assert!(cluster.is_leader(1));
    cluster.request(1, put("a", 1));
    cluster.deliver_all(1, 2);
    let report = cluster.end();
    assert_eq!(grade(&report), VERIFIED, "{:#?}", report.findings);
}
