//! nextIndex above matchIndex: violated after 18 steps. Found by `raftlab-engine`.

use explore_raft_rs::{Input::*, Server};
use raft::Config;

fn start(id: u64) -> Server {
    Server::start(
        id,
        &[1, 2, 3],
        &Config {
            pre_vote: false,
            check_quorum: false,
            ..Config::default()
        },
        false,
    )
}

#[test]
#[should_panic(expected = "nextIndex above matchIndex")] // `raft` 0.7.0 has this bug.
fn nextindex_above_matchindex() {
    assert_eq!(execution(), None, "nextIndex above matchIndex");
}

/// Returns the views that violate the property, or `None` if the nodes no longer get there.
#[allow(unused_mut, unused_variables)]
fn execution() -> Option<[String; 3]> {
    let [mut n1, mut n2, mut n3] = [1, 2, 3].map(start);
    n1.take_messages();
    n2.take_messages();
    n3.take_messages();
    // If this fails, explore again to renew the test.
    assert_eq!(
        format!("{:?}", n1.view()),
        "View { role: Follower, leader: 0, state: , votes: {}, snapshot: (0, 0), log: [], peers: {1: None, 2: None, 3: None}, lease_ended: false, unsynced: [], after_crash: None }",
        "views have other fields than before"
    );
    n1.input(&Campaign);
    let sent_3 = n1.take_messages();
    // MsgRequestVote { term: 1 }
    n2.deliver(1, message(&sent_3, 2, 0)?);
    let sent_4 = n2.take_messages();
    // MsgRequestVoteResponse { term: 1 }
    n1.deliver(2, message(&sent_4, 1, 0)?);
    let sent_5 = n1.take_messages();
    // MsgAppend { term: 1 entries {term: 1 index: 1} }
    n2.deliver(1, message(&sent_5, 2, 0)?);
    n2.take_messages();
    n2.input(&Campaign);
    let sent_7 = n2.take_messages();
    // MsgRequestVote { term: 2 log_term: 1 index: 1 }
    n3.deliver(2, message(&sent_7, 3, 0)?);
    let sent_8 = n3.take_messages();
    // MsgRequestVoteResponse { term: 2 }
    n2.deliver(3, message(&sent_8, 2, 0)?);
    let sent_9 = n2.take_messages();
    n2.input(&Propose);
    n2.take_messages();
    // MsgAppend { term: 2 log_term: 1 index: 1 entries {term: 2 index: 2} }
    n3.deliver(2, message(&sent_9, 3, 0)?);
    let sent_11 = n3.take_messages();
    // MsgAppendResponse { term: 2 index: 1 reject: true }
    n2.deliver(3, message(&sent_11, 2, 0)?);
    let sent_12 = n2.take_messages();
    // MsgAppend { term: 2 entries {term: 1 index: 1} }
    n3.deliver(2, message(&sent_12, 3, 0)?);
    let sent_13 = n3.take_messages();
    // MsgAppendResponse { term: 2 index: 1 }
    n2.deliver(3, message(&sent_13, 2, 0)?);
    let sent_14 = n2.take_messages();
    // MsgAppend { term: 2 log_term: 2 index: 2 entries {term: 2 index: 3 context: "x"} }
    n3.deliver(2, message(&sent_14, 3, 1)?);
    let sent_15 = n3.take_messages();
    // MsgAppend { term: 2 log_term: 1 index: 1 entries {term: 2 index: 2} }
    n3.deliver(2, message(&sent_14, 3, 0)?);
    let sent_16 = n3.take_messages();
    // MsgAppendResponse { term: 2 index: 2 }
    n2.deliver(3, message(&sent_16, 2, 0)?);
    let sent_17 = n2.take_messages();
    // MsgAppend { term: 2 log_term: 2 index: 3 commit: 2 }
    n3.deliver(2, message(&sent_17, 3, 0)?);
    let sent_18 = n3.take_messages();
    // MsgAppendResponse { term: 2 log_term: 2 index: 3 reject: true reject_hint: 2 }
    n2.deliver(3, message(&sent_18, 2, 0)?);
    n2.take_messages();
    // MsgAppendResponse { term: 2 log_term: 1 index: 2 reject: true reject_hint: 1 }
    n2.deliver(3, message(&sent_15, 2, 0)?);
    n2.take_messages();
    let found = [
        "View { role: Leader, leader: 1, state: term: 1 vote: 1, votes: {}, snapshot: (0, 0), log: [term: 1 index: 1], peers: {1: Some((1, 2, \"(Replicate, false, false, 0)\")), 2: Some((0, 1, \"(Probe, true, false, 0)\")), 3: Some((0, 1, \"(Probe, true, false, 0)\"))}, lease_ended: false, unsynced: [], after_crash: None }",
        "View { role: Leader, leader: 2, state: term: 2 vote: 2 commit: 2, votes: {}, snapshot: (0, 0), log: [term: 1 index: 1, term: 2 index: 2, term: 2 index: 3 context: \"x\"], peers: {1: Some((0, 2, \"(Probe, true, false, 0)\")), 2: Some((3, 4, \"(Replicate, false, false, 0)\")), 3: Some((2, 2, \"(Probe, true, true, 0)\"))}, lease_ended: false, unsynced: [], after_crash: None }",
        "View { role: Follower, leader: 2, state: term: 2 vote: 2, votes: {}, snapshot: (0, 0), log: [term: 1 index: 1, term: 2 index: 2], peers: {1: None, 2: None, 3: None}, lease_ended: false, unsynced: [], after_crash: None }",
    ];
    let views = [n1.view(), n2.view(), n3.view()].map(|view| format!("{view:?}"));
    let is_same = views
        .iter()
        .zip(found)
        .all(|(view, found)| values(view) == values(found));
    is_same.then_some(views)
}

/// Returns one of the messages that were sent to node `to`, or `None` if there are fewer.
fn message<M: Clone>(sent: &[(u64, M)], to: u64, position: usize) -> Option<M> {
    sent.iter()
        .filter(|(receiver, _)| *receiver == to)
        .nth(position)
        .map(|(_, message)| message.clone())
}

/// Returns the text of a view without the names of fields, which may change.
fn values(view: &str) -> String {
    let is_name = |word: &&str| word.ends_with(':') && word.starts_with(char::is_alphabetic);
    view.split(' ').filter(|word| !is_name(word)).collect()
}
