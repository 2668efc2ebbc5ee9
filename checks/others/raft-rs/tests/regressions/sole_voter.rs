//! the model's code does not panic: violated after 23 steps. Found by `raftlab-engine`.

use explore_raft_rs::{Input::*, Server};
use raft::Config;

fn start(id: u64) -> Server {
    Server::start(
        id,
        &[1, 2],
        &Config {
            pre_vote: false,
            check_quorum: false,
            ..Config::default()
        },
        true,
    )
}

#[test]
#[should_panic(expected = "assertion `left == right` failed")] // `raft` 0.7.0 has this bug.
fn the_models_code_does_not_panic() {
    assert_eq!(execution(), None, "the model's code does not panic");
}

/// Returns the views that violate the property, or `None` if the nodes no longer get there.
#[allow(unused_mut, unused_variables)]
fn execution() -> Option<[String; 3]> {
    let [mut n1, mut n2, mut n3] = [1, 2, 3].map(start);
    n1.take_messages();
    n2.take_messages();
    n3.take_messages();
    n1.input(&Campaign);
    n1.take_messages();
    n1.input(&Sync);
    let sent_4 = n1.take_messages();
    // MsgRequestVote { term: 1 }
    n2.deliver(1, message(&sent_4, 2, 0)?);
    n2.take_messages();
    n2.input(&Sync);
    let sent_6 = n2.take_messages();
    // MsgRequestVoteResponse { term: 1 }
    n1.deliver(2, message(&sent_6, 1, 0)?);
    let sent_7 = n1.take_messages();
    n1.input(&Change(2));
    n1.take_messages();
    n1.input(&Sync);
    n1.take_messages();
    n1.input(&Sync);
    n1.take_messages();
    // MsgAppend { term: 1 entries {term: 1 index: 1} }
    n2.deliver(1, message(&sent_7, 2, 0)?);
    n2.take_messages();
    n2.input(&Sync);
    let sent_12 = n2.take_messages();
    // MsgAppendResponse { term: 1 index: 1 }
    n1.deliver(2, message(&sent_12, 1, 0)?);
    let sent_13 = n1.take_messages();
    n1.input(&Sync);
    n1.take_messages();
    // MsgAppend { term: 1 log_term: 1 index: 1 entries {entry_type: EntryConfChange term: 1 index: 2 data: "\020\001\030\002" context: "change_type: RemoveNode node_id: 2"} commit: 1 }
    n2.deliver(1, message(&sent_13, 2, 0)?);
    n2.take_messages();
    n2.input(&Campaign);
    n2.take_messages();
    n2.input(&Sync);
    let sent_17 = n2.take_messages();
    // MsgAppendResponse { term: 1 index: 2 commit: 1 }
    n1.deliver(2, message(&sent_17, 1, 0)?);
    n1.take_messages();
    n1.input(&Sync);
    n1.take_messages();
    n2.input(&Sync);
    let sent_20 = n2.take_messages();
    // MsgRequestVote { term: 2 log_term: 1 index: 2 commit: 1 commit_term: 1 }
    n1.deliver(2, message(&sent_20, 1, 0)?);
    n1.take_messages();
    n1.input(&Sync);
    let sent_22 = n1.take_messages();
    // MsgRequestVoteResponse { term: 2 }
    n2.deliver(1, message(&sent_22, 2, 0)?);
    let sent_23 = n2.take_messages();
    // MsgAppend { term: 2 log_term: 1 index: 2 entries {term: 2 index: 3} commit: 1 }
    n1.deliver(2, message(&sent_23, 1, 0)?);
    n1.take_messages();
    n1.input(&Campaign);
    n1.take_messages();
    None
}

/// Returns one of the messages that were sent to node `to`, or `None` if there are fewer.
fn message<M: Clone>(sent: &[(u64, M)], to: u64, position: usize) -> Option<M> {
    sent.iter()
        .filter(|(receiver, _)| *receiver == to)
        .nth(position)
        .map(|(_, message)| message.clone())
}
