//! Reports of runs on other systems, which come from the logs on their disks and a few samples.

use raftlab_api::event::EventKind;
use raftlab_api::role::Role;
use raftlab_runner::judge::Check;
use raftlab_runner::monitoring::PeerSample;
use raftlab_runner::monitoring::Sample;
use raftlab_runner::record::disk_log::DiskWrite;
use raftlab_runner::{Journals, Report, Verdict};
use raftlab_viewer::stream::{EntryKind, Kind};

use super::scene::{Scene, sample};

fn entry(index: u64, term: u64, value: &str) -> DiskWrite {
    DiskWrite::Entry {
        index,
        term,
        kind: EntryKind::Command,
        value: value.into(),
        digest: value.len() as u64,
    }
}

fn state(term: u64, commit: u64) -> DiskWrite {
    DiskWrite::State {
        term,
        vote: None,
        commit,
    }
}

fn log() -> [DiskWrite; 3] {
    [entry(1, 1, "a"), entry(2, 2, "new"), state(2, 2)]
}

/// Judges a made-up run of two servers. `writes` are the disk writes of n1, and then those of n2.
///
/// The rest of the run is always the same. It lasts 3 s. After 1 s, n2 is elected in term 2, and after 1.5 s, n1
/// reports that it has truncated its log from index 2.
fn report(writes: &[&[DiskWrite]]) -> Report {
    let mut scene = Scene::new(2, 3);
    scene.elect(1000, 2, 2, &[1]);
    let truncation = EventKind::Truncated {
        count: None,
        from: Some(2),
    };
    scene.event(1500, 1, 2, truncation);
    let mut record = scene.ended();

    // Only one sample shows n2 as the leader. Each term adds one entry, which is committed and applied, so the term of
    // a sample also serves as each of its indexes.
    let samples = [
        (0, "n1", Role::Follower, 1),
        (0, "n2", Role::Follower, 1),
        (2000, "n2", Role::Leader, 2),
    ];
    record.monitoring.samples = Vec::from(samples.map(|(at_ms, server, role, term)| Sample {
        last: Some(term),
        applied: Some(term),
        voters: Some(record.server_names()),
        peers: Some(vec![PeerSample {
            heard_ms_ago: None,
            server: "n1".into(),
            lag: 0,
        }]),
        ..sample(at_ms, server, role, term, term)
    }));

    let logs = record
        .server_names()
        .into_iter()
        .zip(writes.iter().map(|writes| writes.to_vec()))
        .collect();
    Report::new(record, &Journals::Disks(logs))
}

fn verdict(report: &Report, check: &Check) -> Option<Verdict> {
    report.verdict.of_check(check).map(|result| result.verdict)
}

/// Returns whether Log Matching and State Machine Safety hold.
fn safety(report: &Report) -> [bool; 2] {
    ["Log Matching", "State Machine Safety"]
        .map(|name| verdict(report, &Check::Property(name)) == Some(Verdict::Passed))
}

#[test]
fn one_sample_of_a_leader_shows_a_commit() {
    let report = report(&[&log(), &log()]);
    assert_eq!(
        verdict(&report, &Check::Property("committed on a quorum")),
        Some(Verdict::Passed)
    );
    let commits = report.replay.unwrap().figures.commits;
    assert_eq!(
        commits
            .iter()
            .map(|commit| (commit.term, commit.from, commit.to))
            .collect::<Vec<_>>(),
        [(2, 1, 2)]
    );
}

#[test]
fn the_log_before_a_truncation_has_the_deleted_entry() {
    let old = [
        entry(1, 1, "a"),
        entry(2, 1, "lost"),
        entry(2, 2, "new"),
        state(2, 2),
    ];
    let events = report(&[&old, &log()]).replay.unwrap().events.list;
    let at = events
        .iter()
        .position(|event| event.kind == Kind::Truncate)
        .unwrap();
    let last = |until| {
        events[..until]
            .iter()
            .rev()
            .find_map(|event| Some(&event.after.get("n1")?.log.last()?.value))
    };
    assert_eq!([last(at).unwrap(), last(at + 1).unwrap()], ["lost", "new"]);
}

#[test]
fn a_log_that_is_missing_or_cut_short_is_an_error() {
    let journals = |writes: &[&[DiskWrite]]| verdict(&report(writes), &Check::Journals);
    assert_eq!(journals(&[&log(), &log()]), None);
    assert_eq!(journals(&[&log(), &log()[..1]]), Some(Verdict::Error));
    assert_eq!(journals(&[&log()]), Some(Verdict::Error));
}

#[test]
fn logs_that_violate_a_property_are_not_passed() {
    let report = report(&[
        &[entry(1, 1, "a")],
        &[entry(1, 1, "other"), entry(2, 2, "b")],
    ]);
    assert_eq!(report.verdict.verdict, Verdict::Violated);
}

#[test]
fn a_snapshot_hides_no_difference() {
    let snapshot = |term| DiskWrite::Snapshot { index: 2, term };
    let whole = [
        entry(1, 1, "a"),
        entry(2, 2, "b"),
        entry(3, 2, "c"),
        state(2, 3),
    ];

    assert_eq!(
        safety(&report(&[&[snapshot(1), entry(3, 2, "c")], &whole])),
        [false, false]
    );
    assert!(
        !safety(&report(&[
            &[entry(1, 2, "z"), state(2, 1), snapshot(2)],
            &whole
        ]))[1]
    );

    let stale = [
        entry(1, 1, "a"),
        entry(2, 1, "lost"),
        snapshot(2),
        entry(3, 2, "c"),
        state(2, 3),
    ];
    let same = report(&[&stale, &whole]);
    assert_eq!(safety(&same), [true, true]);
    let servers = same.replay.unwrap().figures.servers;
    assert_eq!(servers["n1"].digest, servers["n2"].digest);
}
