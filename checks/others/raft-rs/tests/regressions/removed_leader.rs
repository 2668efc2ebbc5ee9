//! the model's code does not panic: violated after 11 steps. Found by `raftlab-engine`.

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
        false,
    )
}

#[test]
#[should_panic(expected = "called `Option::unwrap()`")] // `raft` 0.7.0 has this bug.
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
    n2.input(&Campaign);
    let sent_3 = n2.take_messages();
    // MsgRequestVote { term: 1 }
    n1.deliver(2, message(&sent_3, 1, 0)?);
    let sent_4 = n1.take_messages();
    // MsgRequestVoteResponse { term: 1 }
    n2.deliver(1, message(&sent_4, 2, 0)?);
    let sent_5 = n2.take_messages();
    // MsgAppend { term: 1 entries {term: 1 index: 1} }
    n1.deliver(2, message(&sent_5, 1, 0)?);
    let sent_6 = n1.take_messages();
    n2.input(&Change(2));
    n2.take_messages();
    // MsgAppendResponse { term: 1 index: 1 }
    n2.deliver(1, message(&sent_6, 2, 0)?);
    let sent_8 = n2.take_messages();
    // MsgAppend { term: 1 log_term: 1 index: 1 entries {entry_type: EntryConfChange term: 1 index: 2 data: "\020\001\030\002" context: "change_type: RemoveNode node_id: 2"} commit: 1 }
    n1.deliver(2, message(&sent_8, 1, 0)?);
    let sent_9 = n1.take_messages();
    n2.input(&Propose);
    let sent_10 = n2.take_messages();
    // MsgAppend { term: 1 log_term: 1 index: 2 entries {term: 1 index: 3 context: "x"} commit: 1 }
    n1.deliver(2, message(&sent_10, 1, 0)?);
    let sent_11 = n1.take_messages();
    // MsgAppendResponse { term: 1 index: 2 commit: 1 }
    n2.deliver(1, message(&sent_9, 2, 0)?);
    n2.take_messages();
    // MsgAppendResponse { term: 1 index: 3 commit: 1 }
    n2.deliver(1, message(&sent_11, 2, 0)?);
    n2.take_messages();
    None
}

/// Returns one of the messages that were sent to node `to`, or `None` if there are fewer.
fn message<M: Clone>(sent: &[(u64, M)], to: u64, position: usize) -> Option<M> {
    sent.iter()
        .filter(|(receiver, _)| *receiver == to)
        .nth(position)
        .map(|(_, message)| message.clone())
}
