//! Replicas in a cluster: what clients are told, full disks, and servers that lag or leave.
//!
//! The tests of the simulator add crashes, slow disks and an unreliable network.

mod quota;

use std::ops::RangeInclusive;

use raftlab_core::{
    Body, Change, Compaction, Config, Entry, Features, Index, Limits, LogId, Message, Payload,
    ServerId, Span, Term, Time,
};
use raftlab_replica::replica::{self, Reply, UNCOMMITTED_MAX, WAIT_MAX};
use raftlab_replica::store::{Command, Operation};
use raftlab_testing::cluster::{ClusterSetup, MS, ManualCluster, receive};

/// Starts three voters, and n4, which can join. They take a snapshot after every 25 entries, and send it in small chunks.
fn start_cluster() -> ManualCluster {
    let check_quorum = true;
    start_cluster_with(check_quorum)
}

fn start_cluster_with(check_quorum: bool) -> ManualCluster {
    let features = Features {
        pre_vote: true,
        check_quorum,
        ..Features::default()
    };
    let limits = Limits {
        message_entries: 8,
        chunk_bytes: 30,
        ..Limits::default()
    };
    let configure = move |config: Config| config.with(features).with_limits(limits).unwrap();

    let mut cluster = ManualCluster::new(ClusterSetup {
        initial_voters: 3,
        configure: Box::new(configure),
        compaction: Some(Compaction::Entries(25)),
        journals: None,
    });
    cluster.start(4);
    cluster
}

/// Returns the number of clients that wait for any server.
fn waiting(cluster: &ManualCluster) -> usize {
    let replicas = (1..=4).map(|id| cluster.replica(id));
    replicas
        .map(|replica| replica.proposals() + replica.reads())
        .sum()
}

fn open_and_read() -> [replica::Request; 2] {
    [
        replica::Request::Execute(Command::Open),
        replica::Request::Get("k".into()),
    ]
}

/// A leader with waiting clients is disconnected, replaced, and later elected again. Then its new clients wait at the
/// same indexes as the old ones did.
#[test]
fn each_request_gets_one_reply_when_a_leader_is_replaced_and_reelected() {
    let mut cluster = start_cluster();
    cluster.retry(&replica::Request::Execute(Command::Open));
    let leader = cluster.leader().unwrap();
    let mut request_ids = Vec::new();

    // Three times, the leader takes requests while it is cut off, is replaced, and gets its role back.
    for _ in 0..3 {
        cluster.disconnected = Some(leader);
        request_ids.extend(
            (0..5)
                .flat_map(|_| open_and_read())
                .map(|request| cluster.request(leader, request)),
        );
        cluster.run(Span(1000 * MS));
        cluster.disconnected = None;
        cluster.run(Span(1000 * MS));
        assert_ne!(cluster.leader(), Some(leader));
        cluster.ask_leader(replica::Request::Transfer(ServerId(leader)));
        cluster.run(Span(200 * MS));
        assert_eq!(cluster.leader(), Some(leader));
    }

    // The re-elected leader takes new requests.
    request_ids.extend(
        (0..5)
            .flat_map(|_| open_and_read())
            .map(|request| cluster.request(leader, request)),
    );
    cluster.run(Span(1000 * MS));

    // Every request must have a reply. The cluster itself fails the test if any request gets a second one.
    let unanswered: Vec<_> = request_ids
        .iter()
        .filter(|request_id| !cluster.replies.contains_key(request_id))
        .collect();
    assert!(
        unanswered.is_empty(),
        "{unanswered:?} of {}",
        request_ids.len()
    );
    assert_eq!(waiting(&cluster), 0);
}

/// Without check-quorum, a disconnected leader stays leader, but commits nothing.
#[test]
fn requests_to_a_disconnected_leader_time_out() {
    let check_quorum = false;
    let mut cluster = start_cluster_with(check_quorum);
    cluster.retry(&replica::Request::Execute(Command::Open));
    let leader = cluster.leader().unwrap();
    cluster.disconnected = Some(leader);
    let request_ids = open_and_read().map(|request| cluster.request(leader, request));
    cluster.run(Span(WAIT_MAX.0 / 2));
    assert!(
        request_ids
            .iter()
            .all(|request_id| !cluster.replies.contains_key(request_id))
    );
    cluster.run(WAIT_MAX);
    assert_eq!(
        request_ids.map(|request_id| cluster.replies.remove(&request_id)),
        [Some(Reply::Unknown), Some(Reply::Unknown)]
    );
    assert_eq!(waiting(&cluster), 0);

    // Further requests wait at first, and are refused when too many entries are uncommitted.
    let replies: Vec<_> = (0..=UNCOMMITTED_MAX)
        .map(|_| {
            let request_id = cluster.request(leader, replica::Request::Execute(Command::Open));
            cluster.replies.remove(&request_id)
        })
        .collect();
    assert_eq!(
        (&replies[0], replies.last().unwrap()),
        (&None, &Some(Reply::Busy)),
        "the log of a disconnected leader must not grow without limit"
    );
}

/// Writes this many keys.
fn write_keys(cluster: &mut ManualCluster, count: u64) {
    for key in 0..count {
        let operation = Operation::Put {
            key: key.to_string().as_str().into(),
            value: "value".into(),
        };
        cluster.retry(&replica::Request::Execute(Command::Execute {
            request: None,
            operation,
        }));
    }
}

fn is_ready(cluster: &ManualCluster, server: u64) -> bool {
    let evidence = cluster.replica(server).evidence();
    evidence.readiness(cluster.now()).is_ok()
}

#[test]
fn a_full_disk_costs_a_leader_only_its_snapshot() {
    let mut cluster = start_cluster();
    write_keys(&mut cluster, 1);
    let leader = cluster.leader().unwrap();
    cluster.full = Some(leader);
    write_keys(&mut cluster, 60);
    let counters = cluster.replica(leader).counters();
    assert_eq!(
        (counters.snapshots_failed, counters.snapshots_taken),
        (2, 0),
        "one attempt for 25 entries"
    );
    cluster.full = None;
    write_keys(&mut cluster, 25);
    assert_eq!(
        (
            cluster.leader(),
            cluster.replica(leader).counters().snapshots_taken
        ),
        (Some(leader), 1)
    );
}

#[test]
fn a_follower_with_a_full_disk_is_behind_and_pauses_between_snapshots() {
    let mut cluster = start_cluster();
    let n4 = 4;
    write_keys(&mut cluster, 30);

    cluster.full = Some(n4);
    cluster.retry(&replica::Request::Change(Change::AddLearner(ServerId(n4))));
    cluster.run(Span(5000 * MS));
    let replica = cluster.replica(n4);
    assert!(
        (2..=6).contains(&replica.counters().snapshots_failed),
        "{:?}",
        replica.counters()
    );
    assert!(replica.raft().leader().is_some());
    assert!(!is_ready(&cluster, n4));

    cluster.full = None;
    cluster.run(Span(2000 * MS));
    let replica = cluster.replica(n4);
    assert_eq!(
        (
            replica.counters().snapshots_installed,
            replica.store().len(),
        ),
        (1, 30)
    );
    assert!(is_ready(&cluster, n4));
}

#[test]
fn a_removed_server_is_told_and_falls_silent() {
    for is_cut_off in [false, true] {
        let mut cluster = start_cluster();
        write_keys(&mut cluster, 1);
        let removed = 1 + cluster.leader().unwrap() % 3;
        cluster.disconnected = is_cut_off.then_some(removed);
        cluster.retry(&replica::Request::Change(Change::Remove(ServerId(removed))));
        assert_eq!(cluster.replica(removed).raft().is_removed(), !is_cut_off);
        cluster.disconnected = None;
        cluster.run(Span(500 * MS));
        assert!(cluster.replica(removed).raft().is_removed());

        // From now on, no server sends anything to the removed one, or gets anything from it.
        for _ in 0..1000 {
            cluster.run(Span(MS));
            let mut ends = cluster.messages.iter().flat_map(|(from, to, _)| [from, to]);
            assert!(ends.all(|server| *server != removed));
        }
    }
}

/// Lets n4 receive no-ops of term 1 with these indexes, from a leader whose commitIndex is `commit`.
fn append_at_n4(cluster: &mut ManualCluster, indexes: RangeInclusive<u64>, commit: u64) {
    // The position before the first entry has term 0.
    let id = |index: u64| LogId::new(Term(index.min(1)), Index(index));
    let noop = |index| Entry {
        id: id(index),
        payload: Payload::Noop,
    };
    let body = Body::append_entries(
        id(indexes.start() - 1),
        indexes.map(noop).collect(),
        Index(commit),
    );
    let term = Term(1);
    cluster.event(4, receive(1, Message { term, body }));
}

/// To have applied an old commitIndex of the leader is not to have caught up.
#[test]
fn a_follower_that_catches_up_slowly_stays_behind() {
    let mut cluster = start_cluster();
    let mut is_ready_after = |ms, index, commit| {
        cluster.advance_to(Time(ms * MS));
        append_at_n4(&mut cluster, index..=index, commit);
        is_ready(&cluster, 4)
    };

    assert!(!is_ready_after(0, 1, 2));
    // The follower reaches the commitIndex of half a second ago, but the leader has moved on.
    assert!(!is_ready_after(500, 2, 4));
    assert!(!is_ready_after(501, 3, 4));
    assert!(is_ready_after(502, 4, 4));
}

#[test]
fn a_long_log_is_applied_in_parts() {
    let mut cluster = start_cluster();
    let count = replica::APPLIED_AT_ONCE as u64 + 7;

    append_at_n4(&mut cluster, 1..=count, count);
    assert_eq!(cluster.replica(4).counters().applied, count - 7);
    cluster.run(Span(1));
    assert_eq!(cluster.replica(4).counters().applied, count);
}
