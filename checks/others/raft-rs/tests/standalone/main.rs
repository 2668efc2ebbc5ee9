//! The defects of `README.md`, through the public interface of `raft` 0.7.0 alone. Each test passes while its defect exists.

mod cluster;

use raft::StateRole;
use raft::prelude::ConfChangeType::{AddLearnerNode, RemoveNode};
use raft::prelude::MessageType::*;

use cluster::Cluster;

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

    // A follower reads. The network keeps copies of two of the messages.
    cluster.input(2, |node| node.read_index(b"early".to_vec()));
    cluster.deliver_among(&[1, 2, 3]);
    let request = cluster.copy_of(MsgReadIndex, 2);
    let confirmation = cluster.copy_of(MsgHeartbeatResponse, 2);

    // Server 1 is cut off, and the others commit a command.
    cluster.elect(2, &[2, 3]);
    cluster.input(2, |node| node.propose(vec![], b"x".to_vec()));
    cluster.deliver_among(&[2, 3]);
    assert_eq!(cluster.applied(2), ["x"]);

    cluster.input(1, |node| node.read_index(b"late".to_vec()));
    cluster.input(1, |node| node.step(request));
    cluster.input(1, |node| node.step(confirmation));
    assert_eq!(cluster.read_indexes(1), [1], "the command has index 3");
}

#[test]
fn a_removed_leader_answers_a_read_by_itself() {
    for change in [RemoveNode, AddLearnerNode] {
        let mut cluster = Cluster::new(&[1, 2], &[]);
        cluster.elect(1, &[1, 2]);
        cluster.change(1, change, 1);
        cluster.deliver_among(&[1, 2]);

        cluster.elect(2, &[2]);
        cluster.input(2, |node| node.propose(vec![], b"x".to_vec()));
        assert_eq!(cluster.applied(2), ["x"]);

        cluster.input(1, |node| node.read_index(b"late".to_vec()));
        assert_eq!(cluster.read_indexes(1), [2], "the command has index 4");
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
