//! State machines and snapshots of a replayed cluster. No core does most of this, whichever rule is disabled, so the
//! tests change the run themselves.

use std::collections::BTreeMap;

use raftlab_core::{
    Config, DiskIo, Durable, Entry, Index, LogId, Membership, Payload, Raft, ServerId, Snapshot,
    Term, Voters,
};
use raftlab_judge::journals::run::Run;
use raftlab_judge::journals::{Journals, Options};
use raftlab_replica::store::{Store, Summary};
use raftlab_replica::telemetry::journal::{CoreConfig, CoreStart, Record, StepDigest};
use raftlab_testing::wording;

const N1: ServerId = ServerId(1);

/// Returns a run with n1 alone, one of three initial voters.
fn run() -> Run {
    let config = Config::new(N1, initial_membership().voters().clone()).unwrap();
    let (raft, effects) = Raft::recover(config.clone(), Durable::default());
    let outcome = Some(StepDigest::of(&raft, &effects, &mut Vec::new()));
    let start = CoreStart {
        real_time: 0,
        config: CoreConfig::of(&config, DiskIo::Parallel),
        durable: Durable::default(),
        outcome,
    };
    let journals = BTreeMap::from([(N1, vec![vec![Record::CoreStart(start.into())]])]);
    let mut run = Run::new(&Options::default());
    assert!(
        run.replay(&Journals::Records(journals)).is_err(),
        "the others have no journals"
    );
    run
}

fn initial_membership() -> Membership {
    Membership::of(Voters::new([1, 2, 3].map(ServerId)))
}

fn entries() -> Vec<Entry> {
    (1..=3)
        .map(|at| Entry {
            id: LogId::new(Term(1), Index(at)),
            payload: Payload::Noop,
        })
        .collect()
}

/// Returns the snapshot of a state machine that applied all [`entries`].
fn snapshot() -> Snapshot {
    let mut store = Store::default();
    for entry in entries() {
        store.apply(&entry);
    }
    let Summary { length, checksum } = store.summary();
    Snapshot {
        last: store.applied(),
        membership: initial_membership().into(),
        length,
        reference: checksum.into(),
    }
}

#[test]
fn a_snapshot_must_match_the_state_machine_and_the_configuration() {
    let mut run = run();
    run.apply(N1, &entries());
    assert_eq!(run.check_snapshot(N1, &snapshot(), true), Ok(()));

    let other = Membership::of(Voters::new([1, 2].map(ServerId)));
    let wrong = Snapshot {
        membership: other.into(),
        ..snapshot()
    };
    let why = run.check_snapshot(N1, &wrong, true).unwrap_err();
    wording(&why);

    let early = Snapshot {
        last: LogId::new(Term(1), Index(2)),
        ..snapshot()
    };
    let why = run.check_snapshot(N1, &early, true).unwrap_err();
    wording(&why);

    let wrong = Snapshot {
        reference: vec![1].into(),
        ..snapshot()
    };
    assert!(run.check_snapshot(N1, &wrong, true).is_err());
}

#[test]
fn a_received_snapshot_must_have_been_taken_by_a_server() {
    let mut run = run();
    let why = run.check_snapshot(N1, &snapshot(), false).unwrap_err();
    wording(&why);
    run.apply(N1, &entries());
    assert_eq!(run.check_snapshot(N1, &snapshot(), true), Ok(()));
    assert_eq!(run.check_snapshot(N1, &snapshot(), false), Ok(()));
    let other = Snapshot {
        reference: vec![1].into(),
        ..snapshot()
    };
    assert!(run.check_snapshot(N1, &other, false).is_err());
}

/// Returns the properties that the steps violate.
fn violations(steps: impl FnOnce(&mut Run)) -> Vec<&'static str> {
    let mut run = run();
    steps(&mut run);
    run.checks
        .new_violations()
        .into_iter()
        .map(|violated| violated.property)
        .collect()
}

#[test]
fn state_machines_apply_the_same_entries_in_order_and_once() {
    const SAFETY: &str = "State Machine Safety";
    let other = Entry {
        id: LogId::new(Term(2), Index(3)),
        payload: Payload::Noop,
    };
    assert_eq!(violations(|run| run.apply(N1, &entries())), [""; 0]);
    assert_eq!(
        violations(|run| run.apply(N1, &entries()[1..])),
        [SAFETY],
        "a gap"
    );

    let twice = |run: &mut Run| {
        run.apply(N1, &entries()[..2]);
        run.apply(N1, &entries()[1..]);
    };
    assert_eq!(violations(twice), [SAFETY], "twice");

    let restarted = |run: &mut Run, again: &[Entry]| {
        run.apply(N1, &entries());
        run.servers
            .entry(N1)
            .and_modify(|server| server.applied = Index(0));
        run.apply(N1, again);
    };
    assert_eq!(violations(|run| restarted(run, &entries())), [""; 0]);
    let changed = [&entries()[..2], &[other]].concat();
    assert_eq!(
        violations(|run| restarted(run, &changed)),
        [SAFETY],
        "another entry in the next incarnation"
    );
}

#[test]
fn a_restored_snapshot_must_cover_applied_entries() {
    let after = |entries: &[Entry]| {
        let entries = entries.to_vec();
        violations(move |run| {
            run.apply(N1, &entries);
            if entries.len() == 3 {
                assert_eq!(run.check_snapshot(N1, &snapshot(), true), Ok(()));
            }
            run.restore(N1, &snapshot());
        })
    };
    assert_eq!(after(&entries()), [""; 0]);
    assert_eq!(
        after(&entries()[..2]),
        ["State Machine Safety"],
        "no server has applied these entries"
    );

    let broken = Snapshot {
        reference: vec![9].into(),
        ..snapshot()
    };
    let broken = |run: &mut Run| {
        run.apply(N1, &entries());
        run.restore(N1, &broken);
    };
    assert_eq!(violations(broken), ["snapshots match the state machine"]);
}
