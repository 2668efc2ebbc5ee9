//! Edge cases of the core that the model checker cannot see, or that take it long.

use std::sync::Arc;

use raftlab_core::{
    AppendResult, Body, Change, Chunk, Command, Config, Effects, Entry, Features, Index, Input,
    Log, LogId, Message, Payload, Raft, Role, ServerId, Term, Time, Timer, Voters,
};

fn entry(index: u64) -> Entry {
    Entry {
        id: LogId::new(Term(1), Index(index)),
        payload: Payload::Noop,
    }
}

fn log(entries: &[Entry]) -> Log {
    let mut log = Log::default();
    log.replace_after(Index(0), entries);
    log
}

/// That would leave a gap.
#[test]
#[should_panic(expected = "index 5 is not in the log [1@1 2@1]")]
fn a_log_cannot_be_truncated_after_its_end() {
    log(&[entry(1), entry(2)]).replace_after(Index(5), &[]);
}

/// Steps a server, confirms its writes at once, and returns the messages that it may send before them.
fn step(raft: &mut Raft, input: Input) -> Vec<(ServerId, Message)> {
    let mut effects: Effects = raft.step(Time(0), input);
    let mut early = effects.take_at_once();
    let outbox = effects.persist(|_| Ok::<(), ()>(())).unwrap();
    if let Some(persisted) = outbox.persisted {
        early.extend(step(raft, Input::Persisted(persisted)));
    }
    early
}

fn reply(raft: &Raft, from: u64, body: Body) -> Input {
    Input::Receive {
        from: ServerId(from),
        message: Message {
            term: raft.term(),
            body,
        },
    }
}

fn accepted(raft: &Raft, from: u64, matched: u64) -> Input {
    let answer = AppendResult::Accepted {
        matched: Index(matched),
    };
    reply(raft, from, Body::append_reply(answer))
}

#[test]
fn there_is_no_entry_at_index_0() {
    assert_eq!(log(&[entry(1)]).get(Index(0)), None);
}

/// Otherwise it would append the next leader's chunks to that beginning.
#[test]
fn a_candidate_forgets_the_beginning_of_the_old_leaders_snapshot() {
    let config = Config::new(ServerId(3), Voters::new([1, 2, 3].map(ServerId))).unwrap();
    let membership = Arc::new(config.initial_membership().clone());
    let (mut n3, _) = Raft::recover(config, raftlab_core::Durable::default());
    let last = LogId::new(Term(0), Index(5));
    let body = Body::InstallSnapshot(Chunk {
        last,
        membership,
        offset: 0,
        length: 4,
        data: vec![7, 7].into(),
    });
    let chunk = reply(&n3, 1, body);
    step(&mut n3, chunk);
    assert!(n3.incoming().is_some(), "{n3}");
    step(&mut n3, Input::Timeout(Timer::Election));
    assert!(n3.incoming().is_none(), "{n3}");
}

/// Otherwise a late pre-vote would make it a candidate against the server that has its vote.
#[test]
fn a_pre_candidate_that_votes_starts_no_election() {
    let config = Config::new(ServerId(1), Voters::new([1, 2, 3].map(ServerId))).unwrap();
    let config = config.with(Features {
        pre_vote: true,
        ..Features::default()
    });
    let (mut n1, _) = Raft::recover(config, raftlab_core::Durable::default());
    let in_term_1 = |from, body| Input::Receive {
        from: ServerId(from),
        message: Message {
            term: Term(1),
            body,
        },
    };

    step(&mut n1, in_term_1(2, Body::NewerTerm));
    step(&mut n1, Input::Timeout(Timer::Election));
    assert!(matches!(n1.role(), Role::PreCandidate { .. }), "{n1}");

    let request = Body::RequestVote {
        last: LogId::ZERO,
        transfer: false,
    };
    step(&mut n1, in_term_1(2, request));
    assert_eq!(n1.voted_for(), Some(ServerId(2)), "{n1}");

    let late_pre_vote = Body::PreVoteReply {
        asked: Term(1),
        granted: true,
    };
    step(&mut n1, in_term_1(3, late_pre_vote));
    assert_eq!(n1.term(), Term(1), "{n1}");
}

/// Not even the rest of its log goes to the follower whose acknowledgement commits the removal.
#[test]
fn a_leader_that_commits_its_own_removal_sends_nothing_more() {
    let config = Config::new(ServerId(1), Voters::new([1, 2, 3].map(ServerId))).unwrap();
    let (mut n1, _) = Raft::recover(config, raftlab_core::Durable::default());
    step(&mut n1, Input::Timeout(Timer::Election));
    let vote = reply(&n1, 2, Body::VoteReply { granted: true });
    step(&mut n1, vote);
    let first = accepted(&n1, 2, 1);
    step(&mut n1, first);
    step(&mut n1, Input::Reconfigure(Change::Remove(ServerId(1))));
    step(&mut n1, Input::Propose(Command::new(b"a")));
    let ack_from_n3 = accepted(&n1, 3, 2);
    step(&mut n1, ack_from_n3);
    assert!(
        n1.is_leader(),
        "{n1}: n2 and n3 both have to store the removal"
    );

    let ack_from_n2 = accepted(&n1, 2, 2);
    let sent = step(&mut n1, ack_from_n2);
    assert!(!n1.is_leader(), "{n1}");
    assert_eq!(sent, []);
}
