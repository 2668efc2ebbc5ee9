//! The replies that a request can get.

use raftlab_api::protocol::Settings;
use raftlab_core::{
    Config, DiskIo, Durable, Index, Input, LogId, ServerId, Span, Time, Timer, Timing, Voters,
};
use raftlab_replica::replica::{Replica, ReplicaInput, Reply, Request};
use raftlab_replica::store::{Applied, Command, Operation, Store};
use raftlab_sim::ClientId;
use raftlab_sim::pending_requests::PendingRequests;

const N1: ServerId = ServerId(1);
const NOW: Time = Time(0);

/// Lets the replica's disk finish all writes, and returns the replica's replies.
fn settle(replica: &mut Replica) -> Vec<Reply> {
    let mut replies = Vec::new();
    loop {
        let output = replica.output();
        replies.extend(output.replies.into_iter().map(|(_, reply)| reply));
        let Some(batch) = output.batch else {
            return replies;
        };
        replica.step(
            NOW,
            ReplicaInput::Core(batch.write(|_| Ok::<(), ()>(())).unwrap()),
        );
    }
}

pub fn sole_leader() -> Replica {
    let config = Config::new(N1, Voters::new([N1])).unwrap();
    let timing = Timing::new(Span(100), Span(1000)).unwrap();
    let settings = Settings {
        timing,
        seed: 1,
        disk_io: DiskIo::Parallel,
        compaction: None,
    };
    let mut replica = Replica::recover(
        config,
        Durable::default(),
        Store::default(),
        settings,
        NOW,
        None,
    );
    replica.step(NOW, ReplicaInput::Core(Input::Timeout(Timer::Election)));
    settle(&mut replica);
    replica
}

#[test]
fn a_committed_write_has_exactly_one_possible_reply() {
    let mut replica = sole_leader();
    let mut pending_requests = PendingRequests::default();
    let operation = Operation::Put {
        key: "x".into(),
        value: "1".into(),
    };
    let request = Request::Execute(Command::Execute {
        request: None,
        operation,
    });
    let id = pending_requests.open(ClientId(1), 1, request.clone(), &replica, NOW);
    replica.step(NOW, ReplicaInput::Request(id, request));
    pending_requests.note_entry(id, replica.raft());

    let reply = settle(&mut replica).remove(0);
    pending_requests.note_commits(replica.raft());
    let pending = pending_requests.close(id).unwrap();
    assert_eq!(pending.check(&reply, &replica, NOW), Ok(()));

    let Reply::Done(entry, outcome) = reply else {
        panic!("the write has failed")
    };
    let impossible = [
        Reply::Done(LogId::new(entry.term, Index(1)), outcome),
        Reply::Done(entry, Applied::Nothing),
        Reply::Done(entry, Applied::Expired),
        Reply::Value(None),
        Reply::Transferring(N1),
        Reply::NotLeader(None),
        Reply::WasRemoved(N1),
        Reply::NoPeer(N1),
        Reply::Replaced,
        Reply::Busy,
        Reply::Unknown,
    ];
    for reply in impossible {
        assert!(pending.check(&reply, &replica, NOW).is_err(), "{reply:?}");
    }
}
