//! The quota, against every kind of request that takes space.

use raftlab_core::{DiskIo, Entry, Request, Sequence, ServerId, SessionId, Span};
use raftlab_replica::network::peers::Address;
use raftlab_replica::replica::{self, Blockage, Reply};
use raftlab_replica::store::quota::{Exceeded, Quota};
use raftlab_replica::store::{Applied, Command, Operation, Store};

use super::{Change, MS, Process, World};

const VALUE_BYTES: usize = 60_000;

/// Returns a cluster in which the first leader has the smallest quota, and the others have this one.
fn cluster(of_followers: Quota) -> (World, ServerId) {
    let mut world = World::new(1, DiskIo::Parallel);
    world.run(Span(1000 * MS));
    let leader = world.leader().unwrap();

    for (id, server) in &mut world.servers {
        let process = server.process.take().unwrap();
        let quota = if *id == leader {
            Quota::MIN
        } else {
            of_followers
        };
        server.process = Some(Process {
            replica: process.replica.with_quota(quota),
            ..process
        });
    }
    (world, leader)
}

fn execute(request: Option<Request>, operation: Operation) -> replica::Request {
    replica::Request::Execute(Command::Execute { request, operation })
}

fn large_put(key: usize) -> Operation {
    Operation::Put {
        key: key.to_string().as_str().into(),
        value: vec![b'v'; VALUE_BYTES][..].into(),
    }
}

fn delete(key: &str) -> Operation {
    Operation::Delete { key: key.into() }
}

/// Returns a command that changes nothing, and takes as much of the log as a large put.
fn large_delete() -> replica::Request {
    execute(None, delete(&"k".repeat(VALUE_BYTES)))
}

fn open(world: &mut World) -> SessionId {
    match world.retry(&replica::Request::Execute(Command::Open)) {
        Reply::Done(_, Applied::Opened(session)) => session,
        other => panic!("{other:?}"),
    }
}

/// Writes large values under new keys until one is refused. Returns their number.
fn fill(world: &mut World) -> usize {
    let is_refused = |key: &usize| {
        world.request(execute(None, large_put(*key))) == Some(Reply::OverQuota(Exceeded::Store))
    };
    (0..100).find(is_refused).expect("the store is never full")
}

fn log_bytes(world: &mut World, server: ServerId) -> u64 {
    world
        .process(server)
        .replica
        .raft()
        .log()
        .entries()
        .iter()
        .map(Entry::size)
        .sum()
}

fn blockage(world: &mut World, server: ServerId) -> Option<Blockage> {
    // A process wakes its replica after every input. This world does so only for timers.
    let now = world.now;
    world.process(server).replica.wake(now);
    world.carry_out(server);
    world.process(server).replica.blockage()
}

fn assert_stores_are_equal(world: &mut World) {
    world.run(Span(3000 * MS));
    let stores = [1, 2, 3].map(|id| world.process(ServerId(id)).replica.store().clone());
    assert!(
        stores.iter().all(|store| *store == stores[0]),
        "the stores differ"
    );
}

#[test]
fn a_full_store_refuses_only_new_values_and_appends_nothing_for_them() {
    let (mut world, leader) = cluster(Quota::MIN);
    let session = open(&mut world);
    let first = Some(Request {
        session,
        sequence: Sequence(1),
        unanswered: Sequence(1),
    });
    world.retry(&execute(first, large_put(0)));
    let keys = fill(&mut world);
    assert_eq!(keys as u64, Quota::MIN.bytes() / VALUE_BYTES as u64);

    let last = world.process(leader).replica.raft().log().last();
    let value = Some(vec![b'v'; VALUE_BYTES][..].into());
    let swap = Operation::CompareAndSwap {
        key: "new".into(),
        expected: None,
        value: value.clone(),
    };
    assert_eq!(
        world.request(execute(None, swap)),
        Some(Reply::OverQuota(Exceeded::Store))
    );
    assert_eq!(world.process(leader).replica.raft().log().last(), last);

    let retried = world.request(execute(first, large_put(0)));
    assert!(
        matches!(
            retried,
            Some(Reply::Done(
                _,
                Applied::Done {
                    is_repeated: true,
                    ..
                }
            ))
        ),
        "{retried:?}"
    );
    assert!(matches!(
        world.request(replica::Request::Get("0".into())),
        Some(Reply::Value(Some(_)))
    ));
    open(&mut world);

    world.retry(&execute(None, delete("0")));
    world.retry(&execute(
        None,
        Operation::CompareAndSwap {
            key: "1".into(),
            expected: value,
            value: None,
        },
    ));
    world.retry(&execute(None, large_put(keys)));
    world.retry(&execute(None, large_put(keys + 1)));

    // A server that starts from a snapshot counts the same size.
    let store = world.process(leader).replica.store();
    let (restored, _) = Store::restore(&store.snapshot()[..], &Store::default()).unwrap();
    assert_eq!(restored.bytes(), store.bytes());
}

#[test]
fn puts_that_arrive_together_cannot_exceed_the_quota() {
    let (mut world, leader) = cluster(Quota::MIN);
    for burst in 0..10 {
        for key in 0..7 {
            world.begin(leader, execute(None, large_put(100 * burst + key)));
        }
        world.run(Span(100 * MS));
    }

    let bytes = world.process(leader).replica.store().bytes();
    assert!(
        bytes <= Quota::MIN.bytes() && bytes + VALUE_BYTES as u64 > Quota::MIN.bytes(),
        "{bytes}"
    );
}

#[test]
fn servers_with_different_quotas_have_the_same_store() {
    let (mut world, strict) = cluster(Quota::new(2 << 20).unwrap());
    let few = fill(&mut world);

    world.request(replica::Request::Transfer(ServerId(strict.0 % 3 + 1)));
    world.run(Span(200 * MS));
    (few..2 * few - 1).for_each(|key| _ = world.retry(&execute(None, large_put(key))));
    assert_stores_are_equal(&mut world);

    world.request(replica::Request::Transfer(strict));
    world.run(Span(200 * MS));
    assert_eq!(fill(&mut world), 0);
    world.retry(&execute(None, delete("0")));
    assert_stores_are_equal(&mut world);
}

#[test]
fn a_leader_without_a_snapshot_stops_appending_and_goes_on_by_itself() {
    let (mut world, leader) = cluster(Quota::MIN);
    world.full = Some(leader);
    let replies: Vec<_> = (0..40).map(|_| world.request(large_delete())).collect();
    assert_eq!(replies.last(), Some(&Some(Reply::OverQuota(Exceeded::Log))));
    assert!(log_bytes(&mut world, leader) <= Quota::MIN.bytes() + VALUE_BYTES as u64);
    assert_eq!(blockage(&mut world, leader), Some(Blockage::DiskFull));

    world.full = None;
    world.retry(&large_delete());
    assert_eq!(blockage(&mut world, leader), None);
}

#[test]
fn a_follower_without_a_snapshot_stops_appending_and_catches_up_later() {
    let (mut world, leader) = cluster(Quota::MIN);
    let follower = ServerId(leader.0 % 3 + 1);
    world.full = Some(follower);
    (0..50).for_each(|_| _ = world.retry(&large_delete()));
    assert!(log_bytes(&mut world, follower) <= Quota::MIN.bytes() * 3 / 2 + VALUE_BYTES as u64);
    assert_eq!(blockage(&mut world, follower), Some(Blockage::DiskFull));

    world.full = None;
    assert_stores_are_equal(&mut world);
    assert_eq!(blockage(&mut world, follower), None);
}

#[test]
fn a_leader_puts_off_its_snapshot_for_a_follower_that_needs_the_last_one() {
    let (mut world, leader) = cluster(Quota::MIN);
    let follower = ServerId(leader.0 % 3 + 1);
    let snapshots_for = |world: &mut World, deletes| {
        let before = world.process(leader).replica.counters().snapshots_taken;
        for _ in 0..deletes {
            world.retry(&large_delete());
            world.run(Span(100 * MS));
        }
        world.process(leader).replica.counters().snapshots_taken - before
    };

    world.disconnected = Some(follower);
    let unhindered = snapshots_for(&mut world, 90);
    world.disconnected = None;
    world.full = Some(follower);
    let waiting = snapshots_for(&mut world, 90);
    assert!(
        0 < waiting && waiting * 4 < unhindered * 3,
        "{waiting} and {unhindered}"
    );
}

#[test]
fn sessions_cannot_keep_responses_without_end() {
    let (mut world, leader) = cluster(Quota::MIN);
    let refused = (0..200).find_map(|_| {
        let session = open(&mut world);
        let numbered = |sequence| Request {
            session,
            sequence: Sequence(sequence),
            unanswered: Sequence(0),
        };
        let sent: Vec<_> = (0..64)
            .map(|n| world.begin(leader, execute(Some(numbered(n)), delete("k"))))
            .collect();
        world.run(Span(20 * MS));

        let is_refused =
            world.replies.get(&sent[63]) == Some(&Reply::OverQuota(Exceeded::Responses));
        is_refused.then_some(session)
    });

    let session = refused.expect("every command was accepted");
    let alone = Some(Request {
        session,
        sequence: Sequence(64),
        unanswered: Sequence(64),
    });
    world.retry(&execute(alone, large_put(0)));
}

#[test]
fn servers_cannot_be_added_and_removed_without_end() {
    let (mut world, leader) = cluster(Quota::MIN);
    let address = Address {
        peer: "127.0.0.1:7001".parse().unwrap(),
        http: None,
    };
    for id in 10..1025 {
        world.begin(
            leader,
            replica::Request::Execute(Command::Note {
                server: ServerId(id),
                address: address.clone(),
            }),
        );
    }
    world.run(Span(500 * MS));

    world.retry(&replica::Request::Add(ServerId(4), address.clone()));
    world.retry(&replica::Request::Change(Change::Remove(ServerId(4))));
    let added = world.request(replica::Request::Add(ServerId(5), address));
    assert_eq!(added, Some(Reply::OverQuota(Exceeded::Servers)));
}
