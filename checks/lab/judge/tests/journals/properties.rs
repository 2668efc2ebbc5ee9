//! Properties, and the moments at which they are checked.

use raftlab_actors::{AppliedHistory, Check, Property};
use raftlab_core::{
    Command, Config, DiskIo, Durable, Entry, Index, Input, LogId, Payload, Raft, ServerId,
    Snapshot, Term, Time, Timer, Voters, Write,
};
use raftlab_judge::journals::applied_log::AppliedLog;
use raftlab_judge::journals::properties::{CheckedProperty, MOMENTS, PropertyChecks, When};
use raftlab_judge::journals::server::ReplayedServer;
use raftlab_replica::store::Store;
use raftlab_replica::telemetry::journal::{CoreConfig, CoreStart, StepDigest};
use raftlab_testing::wording;

#[test]
fn every_listed_moment_is_that_of_a_property() {
    for (name, _) in MOMENTS {
        assert!(
            Property::named(name).is_some_and(|property| !property.is_liveness()),
            "{name}"
        );
    }
}

/// Returns n1, the only server of its cluster.
fn single_server() -> ReplayedServer {
    let config = Config::new(ServerId(1), Voters::new([ServerId(1)])).unwrap();
    let (raft, effects) = Raft::recover(config.clone(), Durable::default());
    let outcome = Some(StepDigest::of(&raft, &effects, &mut Vec::new()));
    let start = CoreStart {
        real_time: 0,
        config: CoreConfig::of(&config, DiskIo::Parallel),
        durable: Durable::default(),
        outcome,
    };
    ReplayedServer::start(&config.into(), &start, Store::default())
        .unwrap()
        .0
}

/// Disabling a rule never makes a leader truncate its log, so the test has to truncate the log itself.
#[test]
fn a_leader_that_truncates_its_log_is_found() {
    // Elect the server, which counts its own vote once that is on disk. Its log then gets a no-op and a command.
    let mut server = single_server();
    let raft = server.driver.raft_mut();
    let effects = raft.step(Time(0), Input::Timeout(Timer::Election));
    let vote_on_disk = effects.persist(|_| Ok::<(), ()>(())).unwrap().persisted;
    drop(raft.step(Time(0), Input::Persisted(vote_on_disk.unwrap())));
    drop(raft.step(Time(0), Input::Propose(Command::new(b"a"))));
    assert_eq!(
        (server.raft().is_leader(), server.raft().log().last().index),
        (true, Index(2))
    );
    server.before = server.raft().clone();

    // A step that changes nothing violates nothing.
    let mut checks = PropertyChecks::default();
    let applied_log = AppliedLog::default();
    let restarted = false;
    server.check_step(&mut checks, None, restarted, &applied_log);
    assert_eq!(checks.new_violations(), []);

    // A step that removes the command is a violation.
    let last_kept = Index(1);
    server.driver.raft_mut().forget_after(last_kept);
    server.check_step(&mut checks, Some(last_kept), restarted, &applied_log);
    let violations = checks.new_violations();
    assert_eq!(
        violations
            .iter()
            .map(|violated| violated.property)
            .collect::<Vec<_>>(),
        ["Leader Append-Only"]
    );
    wording(&violations[0].why);
}

#[derive(Debug)]
struct FakeHistory(bool);

impl AppliedHistory for FakeHistory {
    fn holds(&self, _: &Entry) -> bool {
        self.0
    }
}

#[test]
fn entries_in_a_snapshot_are_compared_with_the_applied_log() {
    let mut server = single_server();
    let last = LogId::new(Term(1), Index(3));
    let membership = server.raft().config().initial_membership().clone().into();
    let snapshot = Snapshot {
        last,
        membership,
        length: 64,
        reference: vec![0; 4].into(),
    };
    server.disk.apply(&Write::Snapshot(snapshot.into()));
    let entry = Entry {
        id: LogId::new(Term(1), Index(2)),
        payload: Payload::Noop,
    };
    for holds in [true, false] {
        let history = FakeHistory(holds);
        assert_eq!(
            server.observed(Index(3), &history).has_durable(&entry),
            holds
        );
    }
    let later = Entry {
        id: LogId::new(Term(1), Index(4)),
        payload: Payload::Noop,
    };
    assert!(
        !server
            .observed(Index(3), &FakeHistory(true))
            .has_durable(&later)
    );
}

#[test]
fn every_property_can_be_checked_at_its_moment() {
    for CheckedProperty { property, when, .. } in PropertyChecks::default().all {
        let fits = match when {
            When::Step => matches!(
                property.check,
                Check::One(_) | Check::Step(_) | Check::Recovery(_)
            ),
            When::Leader | When::MatchIndex => matches!(property.check, Check::Pair(_)),
            When::Applied | When::Committed | When::Snapshot => {
                matches!(property.check, Check::All(_))
            }
            When::Change => matches!(
                property.check,
                Check::One(_) | Check::Pair(_) | Check::All(_)
            ),
            When::Replay => matches!(property.check, Check::NoPanic),
            When::CoreStep => matches!(property.check, Check::Core(_)),
            When::Never(_) => true,
        };
        assert!(fits, "{} would never be checked", property.name);
    }
}
