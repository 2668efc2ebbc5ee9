//! The quota, against every kind of request that takes space.

use raftlab_api::peers::Address;
use raftlab_core::{Change, Entry, Request, Sequence, ServerId, SessionId, Span};
use raftlab_replica::replica::{self, Blockage, Reply};
use raftlab_replica::store::quota::{Exceeded, Quota};
use raftlab_replica::store::{Applied, Command, Operation, Store};
use raftlab_testing::cluster::{MS, ManualCluster};

use super::start_cluster;

const VALUE_BYTES: usize = 60_000;

/// Returns a cluster in which the first leader has the smallest quota, and the others have this one.
fn with_quotas(of_followers: Quota) -> (ManualCluster, u64) {
    let mut cluster = start_cluster();
    cluster.run(Span(1000 * MS));
    let leader = cluster.leader().unwrap();

    (1..=4).for_each(|id| cluster.set_quota(id, of_followers));
    cluster.set_quota(leader, Quota::MIN);
    (cluster, leader)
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

fn open(cluster: &mut ManualCluster) -> SessionId {
    match cluster.retry(&replica::Request::Execute(Command::Open)) {
        Reply::Done(_, Applied::Opened(session)) => session,
        other => panic!("{other:?}"),
    }
}

/// Writes large values under new keys until one is refused. Returns their number.
fn fill(cluster: &mut ManualCluster) -> usize {
    let is_refused = |key: &usize| {
        cluster.ask_leader(execute(None, large_put(*key)))
            == Some(Reply::OverQuota(Exceeded::Store))
    };
    (0..100).find(is_refused).expect("the store is never full")
}

fn log_bytes(cluster: &ManualCluster, server: u64) -> u64 {
    let log = cluster.replica(server).raft().log();
    log.entries().iter().map(Entry::size).sum()
}

fn assert_stores_are_equal(cluster: &mut ManualCluster) {
    cluster.run(Span(3000 * MS));
    let stores = [1, 2, 3].map(|id| cluster.replica(id).store().clone());
    assert!(
        stores.iter().all(|store| *store == stores[0]),
        "the stores differ"
    );
}

#[test]
fn a_full_store_refuses_only_new_values_and_appends_nothing_for_them() {
    let (mut cluster, leader) = with_quotas(Quota::MIN);
    let session = open(&mut cluster);
    let first = Some(Request {
        session,
        sequence: Sequence(1),
        unanswered: Sequence(1),
    });
    cluster.retry(&execute(first, large_put(0)));
    let keys = fill(&mut cluster);
    assert_eq!(keys as u64, Quota::MIN.bytes() / VALUE_BYTES as u64);

    // A new value is refused before it reaches the log.
    let last = cluster.replica(leader).raft().log().last();
    let value = Some(vec![b'v'; VALUE_BYTES][..].into());
    let swap = Operation::CompareAndSwap {
        key: "new".into(),
        expected: None,
        value: value.clone(),
    };
    assert_eq!(
        cluster.ask_leader(execute(None, swap)),
        Some(Reply::OverQuota(Exceeded::Store))
    );
    assert_eq!(cluster.replica(leader).raft().log().last(), last);

    // A retry of an earlier put, a read and a new session still succeed.
    let retried = cluster.ask_leader(execute(first, large_put(0)));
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
        cluster.ask_leader(replica::Request::Get("0".into())),
        Some(Reply::Value(Some(_)))
    ));
    open(&mut cluster);

    // Both ways to delete a key work, and make room for two new values.
    cluster.retry(&execute(None, delete("0")));
    cluster.retry(&execute(
        None,
        Operation::CompareAndSwap {
            key: "1".into(),
            expected: value,
            value: None,
        },
    ));
    cluster.retry(&execute(None, large_put(keys)));
    cluster.retry(&execute(None, large_put(keys + 1)));

    // A server that starts from a snapshot counts the same size.
    let store = cluster.replica(leader).store();
    let (restored, _) = Store::restore(&store.snapshot()[..], &Store::default()).unwrap();
    assert_eq!(restored.bytes(), store.bytes());
}

#[test]
fn puts_that_arrive_together_cannot_exceed_the_quota() {
    let (mut cluster, leader) = with_quotas(Quota::MIN);
    for burst in 0..10 {
        for key in 0..7 {
            cluster.request(leader, execute(None, large_put(100 * burst + key)));
        }
        cluster.run(Span(100 * MS));
    }

    let bytes = cluster.replica(leader).store().bytes();
    assert!(
        bytes <= Quota::MIN.bytes() && bytes + VALUE_BYTES as u64 > Quota::MIN.bytes(),
        "{bytes}"
    );
}

#[test]
fn servers_with_different_quotas_have_the_same_store() {
    let (mut cluster, strict) = with_quotas(Quota::new(2 << 20).unwrap());
    let few = fill(&mut cluster);

    cluster.ask_leader(replica::Request::Transfer(ServerId(strict % 3 + 1)));
    cluster.run(Span(200 * MS));
    (few..2 * few - 1).for_each(|key| _ = cluster.retry(&execute(None, large_put(key))));
    assert_stores_are_equal(&mut cluster);

    cluster.ask_leader(replica::Request::Transfer(ServerId(strict)));
    cluster.run(Span(200 * MS));
    assert_eq!(fill(&mut cluster), 0);
    cluster.retry(&execute(None, delete("0")));
    assert_stores_are_equal(&mut cluster);
}

#[test]
fn a_leader_without_a_snapshot_stops_appending_and_goes_on_by_itself() {
    let (mut cluster, leader) = with_quotas(Quota::MIN);
    cluster.full = Some(leader);
    let replies: Vec<_> = (0..40)
        .map(|_| cluster.ask_leader(large_delete()))
        .collect();
    assert_eq!(replies.last(), Some(&Some(Reply::OverQuota(Exceeded::Log))));
    assert!(log_bytes(&cluster, leader) <= Quota::MIN.bytes() + VALUE_BYTES as u64);
    assert_eq!(cluster.replica(leader).blockage(), Some(Blockage::DiskFull));

    let address = Address {
        peer: "127.0.0.1:4".parse().unwrap(),
        http: None,
    };
    let added = cluster.ask_leader(replica::Request::Add(ServerId(4), address));
    assert_eq!(added, Some(Reply::OverQuota(Exceeded::Log)));

    cluster.full = None;
    cluster.retry(&large_delete());
    assert_eq!(cluster.replica(leader).blockage(), None);
}

#[test]
fn a_follower_without_a_snapshot_stops_appending_and_catches_up_later() {
    let (mut cluster, leader) = with_quotas(Quota::MIN);
    let follower = leader % 3 + 1;
    cluster.full = Some(follower);
    (0..50).for_each(|_| _ = cluster.retry(&large_delete()));
    assert!(log_bytes(&cluster, follower) <= Quota::MIN.bytes() * 3 / 2 + VALUE_BYTES as u64);
    assert_eq!(
        cluster.replica(follower).blockage(),
        Some(Blockage::DiskFull)
    );

    cluster.full = None;
    assert_stores_are_equal(&mut cluster);
    assert_eq!(cluster.replica(follower).blockage(), None);
}

#[test]
fn a_leader_puts_off_its_snapshot_for_a_follower_that_needs_the_last_one() {
    let (mut cluster, leader) = with_quotas(Quota::MIN);
    let follower = leader % 3 + 1;
    let snapshots_for = |cluster: &mut ManualCluster, deletes| {
        let before = cluster.replica(leader).counters().snapshots_taken;
        for _ in 0..deletes {
            cluster.retry(&large_delete());
            cluster.run(Span(100 * MS));
        }
        cluster.replica(leader).counters().snapshots_taken - before
    };

    cluster.disconnected = Some(follower);
    let unhindered = snapshots_for(&mut cluster, 90);
    cluster.disconnected = None;
    cluster.full = Some(follower);
    let waiting = snapshots_for(&mut cluster, 90);
    assert!(
        0 < waiting && waiting * 4 < unhindered * 3,
        "{waiting} and {unhindered}"
    );
}

#[test]
fn sessions_cannot_keep_responses_without_end() {
    let (mut cluster, leader) = with_quotas(Quota::MIN);
    let refused = (0..200).find_map(|_| {
        let session = open(&mut cluster);
        let numbered = |sequence| Request {
            session,
            sequence: Sequence(sequence),
            unanswered: Sequence(0),
        };
        let sent: Vec<_> = (0..64)
            .map(|n| cluster.request(leader, execute(Some(numbered(n)), delete("k"))))
            .collect();
        cluster.run(Span(20 * MS));

        let is_refused =
            cluster.replies.get(&sent[63]) == Some(&Reply::OverQuota(Exceeded::Responses));
        is_refused.then_some(session)
    });

    let session = refused.expect("every command was accepted");
    let alone = Some(Request {
        session,
        sequence: Sequence(64),
        unanswered: Sequence(64),
    });
    cluster.retry(&execute(alone, large_put(0)));
}

#[test]
fn servers_cannot_be_added_and_removed_without_end() {
    let (mut cluster, leader) = with_quotas(Quota::MIN);
    let address = Address {
        peer: "127.0.0.1:7001".parse().unwrap(),
        http: None,
    };
    for id in 10..1025 {
        cluster.request(
            leader,
            replica::Request::Execute(Command::Note {
                server: ServerId(id),
                address: address.clone(),
            }),
        );
    }
    cluster.run(Span(500 * MS));

    cluster.retry(&replica::Request::Add(ServerId(4), address.clone()));
    cluster.retry(&replica::Request::Change(Change::Remove(ServerId(4))));
    let added = cluster.ask_leader(replica::Request::Add(ServerId(5), address));
    assert_eq!(added, Some(Reply::OverQuota(Exceeded::Servers)));
}
