//! The defects of `README.md`, through the public interface of `raft` 0.7.0 alone. Each test passes while its defect exists.

mod cluster;

use raft::prelude::ConfChangeType::{AddLearnerNode, RemoveNode};
use raft::prelude::MessageType::*;
use raft::{SnapshotStatus, StateRole};

use cluster::Cluster;

#[test]
fn a_batch_loses_a_committed_write() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.input(1, |node| node.set_batch_append(true));
    cluster.elect(1, &[1, 2, 3]);

    // Both followers store entry 2. The connection to server 2 breaks, and loses its answer.
    cluster.input(1, |node| node.propose(vec![], b"x".to_vec()));
    cluster.deliver(MsgAppend, 3);
    let answer = cluster.take(MsgAppendResponse, 1);
    cluster.deliver(MsgAppend, 2);
    cluster.lose_all();

    // Three events share a `Ready`. Entry 2 is added to an empty message whose previous index is 2.
    cluster.input(1, |node| {
        node.step(answer).unwrap();
        node.report_unreachable(2);
        node.propose(vec![], b"lost".to_vec()).unwrap();
    });

    // Server 2 acknowledges entry 3, which it has never seen. Then the leader is cut off.
    cluster.deliver(MsgAppend, 2);
    cluster.deliver(MsgAppendResponse, 1);
    cluster.elect(2, &[2, 3]);
    cluster.write(2, "y", &[2, 3]);

    assert_eq!(cluster.applied(1), ["x", "lost"]);
    assert_eq!(cluster.applied(2), ["x", "y"]);
    assert_eq!(cluster.applied(3), ["x", "y"]);
}

#[test]
fn a_batch_loses_a_committed_write_after_a_rejection() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.input(1, |node| node.set_batch_append(true));
    cluster.elect(1, &[1, 2, 3]);

    // The news that entry 2 is committed overtakes the entry, so server 2 rejects it.
    cluster.input(1, |node| node.propose(vec![], b"x".to_vec()));
    let entry = cluster.take(MsgAppend, 2);
    cluster.deliver(MsgAppend, 3);
    cluster.deliver(MsgAppendResponse, 1);
    cluster.input(1, |node| node.ping());
    cluster.deliver(MsgHeartbeat, 2);
    cluster.deliver(MsgAppend, 2);
    cluster.input(2, |node| node.step(entry));

    let heartbeat_answer = cluster.take(MsgHeartbeatResponse, 1);
    let rejection = cluster.take(MsgAppendResponse, 1);
    cluster.input(1, |node| {
        node.step(heartbeat_answer).unwrap();
        node.step(rejection).unwrap();
        node.propose(vec![], b"lost".to_vec()).unwrap();
    });

    cluster.deliver(MsgAppend, 2);
    cluster.deliver(MsgAppendResponse, 1);
    cluster.deliver(MsgAppendResponse, 1);
    cluster.elect(2, &[2, 3]);
    cluster.write(2, "y", &[2, 3]);

    assert_eq!(cluster.applied(1), ["x", "lost"]);
    assert_eq!(cluster.applied(2), ["x", "y"]);
}

#[test]
fn a_late_snapshot_erases_a_committed_write() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(1, &[1, 2, 3]);

    // A snapshot is so slow that the transport gives it up, and the leader sends another. Then the first arrives.
    cluster.input(2, |node| node.request_snapshot().unwrap());
    cluster.deliver(MsgAppendResponse, 1);
    let first = cluster.take(MsgSnapshot, 2);
    cluster.write(1, "x", &[1, 3]);
    cluster.input(1, |node| node.report_snapshot(2, SnapshotStatus::Failure));
    cluster.input(1, |node| node.ping());
    cluster.deliver(MsgHeartbeat, 2);
    cluster.deliver(MsgAppendResponse, 1);
    let late = cluster.take(MsgSnapshot, 2);
    cluster.input(2, |node| node.step(first));
    cluster.input(1, |node| node.report_snapshot(2, SnapshotStatus::Finish));
    cluster.input(1, |node| node.ping());
    cluster.deliver_among(&[1, 2, 3]);

    // The leader commits a write with server 2, and is cut off.
    cluster.input(1, |node| node.propose(vec![], b"lost".to_vec()));
    cluster.deliver(MsgAppend, 2);
    cluster.deliver(MsgAppendResponse, 1);

    // Server 2 takes the old snapshot for the answer to a new request.
    cluster.input(2, |node| node.request_snapshot().unwrap());
    cluster.input(2, |node| node.step(late));
    cluster.elect(2, &[2, 3]);
    cluster.write(2, "y", &[2, 3]);

    assert_eq!(cluster.applied(1), ["x", "lost"]);
    assert_eq!(cluster.applied(2), ["x", "y"]);
    assert_eq!(cluster.applied(3), ["x", "y"]);
}

#[test]
fn a_sole_voter_and_its_learner_apply_different_commands() {
    let mut cluster = Cluster::new(&[1], &[2]);

    // Server 1 leads term 1, and sends entries while its disk has not even got the term.
    cluster.stall_disk(1);
    cluster.input(1, |node| node.campaign());
    cluster.input(1, |node| node.propose(vec![], b"lost".to_vec()));
    cluster.deliver_among(&[1, 2]);
    cluster.restart(1);

    // It leads term 1 again. The learner finds that its own entry 2 has the right term.
    cluster.input(1, |node| node.campaign());
    cluster.input(1, |node| node.propose(vec![], b"confirmed".to_vec()));
    cluster.deliver_among(&[1, 2]);

    assert_eq!(cluster.applied(1), ["confirmed"]);
    assert_eq!(cluster.applied(2), ["lost"]);
}

#[test]
fn a_duplicated_request_confirms_a_later_read() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(1, &[1, 2, 3]);
    cluster.write(1, "old", &[1, 2, 3]);

    // A follower reads. The network keeps copies of two of the messages.
    cluster.input(2, |node| node.read_index(b"early".to_vec()));
    cluster.deliver_among(&[1, 2, 3]);
    let request = cluster.copy_of(MsgReadIndex, 2);
    let confirmation = cluster.copy_of(MsgHeartbeatResponse, 2);

    // Server 1 is cut off, and the others commit a command.
    cluster.elect(2, &[2, 3]);
    cluster.write(2, "new", &[2, 3]);
    assert_eq!(cluster.applied(2), ["old", "new"]);

    cluster.input(1, |node| node.read_index(b"late".to_vec()));
    cluster.input(1, |node| node.step(request));
    cluster.input(1, |node| node.step(confirmation));
    assert_eq!(cluster.answers(1), [["old"]]);
}

#[test]
fn a_removed_leader_answers_a_read_by_itself() {
    for change in [RemoveNode, AddLearnerNode] {
        let mut cluster = Cluster::new(&[1, 2], &[]);
        cluster.elect(1, &[1, 2]);
        cluster.write(1, "old", &[1, 2]);
        cluster.change(1, change, 1);
        cluster.deliver_among(&[1, 2]);

        cluster.elect(2, &[2]);
        cluster.write(2, "new", &[2]);
        assert_eq!(cluster.applied(2), ["old", "new"]);

        cluster.input(1, |node| node.read_index(b"late".to_vec()));
        assert_eq!(cluster.answers(1), [["old"]]);
    }
}

#[test]
#[should_panic(expected = "called `Option::unwrap()` on a `None` value")]
fn a_removed_leader_panics() {
    let mut cluster = Cluster::new(&[1, 2], &[]);
    cluster.elect(1, &[1, 2]);
    cluster.change(1, RemoveNode, 1);
    cluster.input(1, |node| node.propose(vec![], b"x".to_vec()));
    cluster.deliver_among(&[1, 2]);
}

#[test]
#[should_panic(expected = "left: 3\n right: 2")]
fn a_sole_voter_panics_if_its_disk_is_slow() {
    let mut cluster = Cluster::new(&[1, 2], &[]);
    cluster.elect(1, &[1, 2]);

    // Server 2 is removed, but does not learn that the entry is committed.
    cluster.change(1, RemoveNode, 2);
    cluster.deliver(MsgAppend, 2);
    cluster.deliver(MsgAppendResponse, 1);
    cluster.lose_all();

    cluster.input(2, |node| node.campaign());
    cluster.deliver(MsgRequestVote, 1);
    cluster.deliver(MsgRequestVoteResponse, 2);
    assert_eq!(cluster.role(2), StateRole::Leader);

    cluster.stall_disk(1);
    cluster.deliver(MsgAppend, 1);
    cluster.input(1, |node| node.campaign());
}

#[test]
#[should_panic(expected = "unapplied entries")]
fn a_follower_panics_if_it_campaigns_while_it_writes_a_snapshot() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(1, &[1, 2]);
    cluster.input(1, |node| node.propose(vec![], b"x".to_vec()));
    cluster.deliver_among(&[1, 2]);
    cluster.input(1, |node| node.store().wl().compact(2));

    cluster.input(1, |node| node.ping());
    cluster.deliver(MsgHeartbeat, 3);
    cluster.deliver(MsgHeartbeatResponse, 1);
    cluster.stall_disk(3);
    cluster.deliver(MsgSnapshot, 3);
    cluster.input(3, |node| node.campaign());
}

#[test]
fn a_late_rejection_sets_next_index_to_match_index() {
    let mut cluster = Cluster::new(&[1, 2], &[]);
    cluster.elect(1, &[1, 2]);

    // The entries 2, 3 and 4 arrive in the order 3, 2, 4. The rejection of entry 3 arrives last.
    for _ in 0..3 {
        cluster.input(1, |node| node.propose(vec![], b"x".to_vec()));
    }
    let appends = cluster.take_all();
    for position in [1, 0, 2] {
        cluster.input(2, |node| node.step(appends[position].clone()));
    }
    let answers = cluster.take_all();
    for position in [1, 2, 0] {
        cluster.input(1, |node| node.step(answers[position].clone()));
    }

    cluster.input(1, |node| {
        let progress = node.raft.prs().get(2).unwrap();
        assert_eq!((progress.matched, progress.next_idx), (2, 2));
    });
}

#[test]
fn a_learner_with_a_later_term_never_catches_up() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(1, &[1, 2, 3]);
    for (change, id) in [(RemoveNode, 3), (AddLearnerNode, 2)] {
        cluster.change(1, change, id);
        cluster.deliver_among(&[1, 2]);
    }

    // Server 3 has missed both changes. Before it is shut down, it asks server 2 for a vote.
    cluster.input(3, |node| node.campaign());
    cluster.deliver_among(&[2, 3]);
    cluster.write(1, "x", &[1, 2]);
    for _ in 0..1000 {
        cluster.tick(&[1, 2]);
    }

    assert_eq!(cluster.applied(1), ["x"]);
    assert!(cluster.applied(2).is_empty());
}

#[test]
fn a_request_for_a_snapshot_stalls_a_majority() {
    let mut cluster = Cluster::new(&[1, 2, 3], &[]);
    cluster.elect(1, &[1, 2, 3]);

    // Server 3 is down. Server 2 stores an entry, and its answer is lost.
    cluster.input(1, |node| node.propose(vec![], b"x".to_vec()));
    cluster.deliver(MsgAppend, 2);
    cluster.lose_all();
    cluster.input(2, |node| node.request_snapshot());
    for _ in 0..1000 {
        // `MemStorage` would make up a snapshot with an entry that is not applied yet.
        cluster.input(1, |node| node.store().wl().trigger_snap_unavailable());
        cluster.tick(&[1, 2]);
    }

    assert!(cluster.applied(1).is_empty());
}
