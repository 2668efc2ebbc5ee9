//! Effects that wait for the disk, and effects that do not.

use std::collections::BTreeMap;
use std::convert::Infallible;

use raftlab_core::{
    Answer, AppendResult, Body, Change, Command, Config, Durable, Index, Input, LogId, Message, NodeId,
    ReadId, Round, Span, Term, Time, Timer, Voters,
};
use raftlab_node::replica::{Batch, DiskIo, Replica, StateMachineInput, StepOutput, Written};

const NOW: Time = Time(0);

/// Server under test, with two others that write at once.
struct Cluster {
    replica: Replica,
    disk: Durable,
    others: BTreeMap<NodeId, Replica>,
}

fn config(id: u64) -> Config {
    Config::new(NodeId(id), Voters::new([1, 2, 3].map(NodeId)), 16).unwrap()
}

fn replica(id: u64, disk_io: DiskIo) -> Replica {
    Replica::recover(config(id), Durable::default(), disk_io, None).0
}

fn written(batch: Batch) -> Written {
    let Ok(written) = batch.write(|_| Ok::<(), Infallible>(()));
    written
}

impl Cluster {
    /// Creates a cluster in which the server under test is the leader, and its no-op is committed everywhere.
    fn with_leader(disk_io: DiskIo) -> Cluster {
        let others = [2, 3].map(|id| (NodeId(id), replica(id, DiskIo::Parallel))).into();
        let mut cluster = Cluster { replica: replica(1, disk_io), disk: Durable::default(), others };
        let output = cluster.replica.step(NOW, Input::Timeout(Timer::Election));
        cluster.settle(output);
        assert!(cluster.replica.raft().is_leader());
        assert_eq!(cluster.replica.raft().commit(), Index(1));
        cluster
    }

    /// Delivers messages and writes batches until nothing is left to do. Returns all inputs for the state machine.
    fn settle(&mut self, mut output: StepOutput) -> Vec<StateMachineInput> {
        let mut inputs = Vec::new();
        loop {
            let answers = self.answers(&output);
            inputs.append(&mut output.for_state_machine);
            output = StepOutput::default();
            for answer in answers {
                output.extend(self.replica.step(NOW, answer));
            }
            if let Some(batch) = self.replica.batch() {
                batch.writes().iter().for_each(|write| self.disk.apply(write));
                output.extend(self.replica.finish(NOW, written(batch)));
            } else if output.messages.is_empty() {
                inputs.append(&mut output.for_state_machine);
                return inputs;
            }
        }
    }

    /// Returns the replies of the other servers.
    fn answers(&mut self, output: &StepOutput) -> Vec<Input> {
        let mut answers = Vec::new();
        for (to, message) in &output.messages {
            let other = self.others.get_mut(to).expect("one of the others");
            let mut replies = other.step(NOW, Input::Receive { from: NodeId(1), message: message.clone() });
            if let Some(batch) = other.batch() {
                replies.extend(other.finish(NOW, written(batch)));
            }
            let own = replies.messages.into_iter().filter(|(to, _)| *to == NodeId(1));
            answers.extend(own.map(|(_, message)| Input::Receive { from: *to, message }));
        }
        answers
    }

    fn propose(&mut self, command: &str) -> StepOutput {
        self.replica.step(NOW, Input::Propose(Command::new(command.as_bytes())))
    }
}

fn committed(inputs: &[StateMachineInput]) -> Vec<LogId> {
    let entries = inputs.iter().flat_map(|inputs| match inputs {
        StateMachineInput::Committed(entries) => entries.as_slice(),
        StateMachineInput::Restored(_) | StateMachineInput::Readable(_) => &[],
    });
    entries.map(|entry| entry.id).collect()
}

fn at(index: u64) -> LogId {
    LogId::new(Term(1), Index(index))
}

#[test]
fn inputs_during_a_write_share_the_next_batch() {
    let mut cluster = Cluster::with_leader(DiskIo::Parallel);
    let _first = cluster.propose("a");
    let batch = cluster.replica.batch().expect("the disk is free");
    assert_eq!(batch.writes().len(), 1);
    let outputs = ["b", "c", "d"].map(|command| cluster.propose(command));
    assert_eq!(outputs.map(|output| output.answer), [3, 4, 5].map(|index| Some(Answer::Proposed(at(index)))));
    assert!(cluster.replica.batch().is_none(), "one batch at a time");
    let _output = cluster.replica.finish(NOW, written(batch));
    assert_eq!(cluster.replica.batch().expect("three proposals").writes().len(), 3);
}

#[test]
fn a_leader_sends_entries_during_its_write_except_with_inline_disk_io() {
    let sends = |message: &Message| matches!(&message.body, Body::AppendEntries { entries, .. } if !entries.is_empty());
    for (disk_io, early) in [(DiskIo::Parallel, 2), (DiskIo::Inline, 0)] {
        let mut cluster = Cluster::with_leader(disk_io);
        let output = cluster.propose("a");
        assert_eq!(output.messages.iter().filter(|(_, message)| sends(message)).count(), early);
        let batch = cluster.replica.batch().expect("an entry");
        assert_eq!(cluster.replica.accepts_input(), disk_io == DiskIo::Parallel);
        let output = cluster.replica.finish(NOW, written(batch));
        assert_eq!(output.messages.iter().filter(|(_, message)| sends(message)).count(), 2 - early);
        assert!(cluster.replica.accepts_input());
    }
}

#[test]
fn entries_are_committed_before_the_leaders_write_is_finished() {
    let mut cluster = Cluster::with_leader(DiskIo::Parallel);
    let output = cluster.propose("a");
    let stuck = cluster.replica.batch().expect("an entry");
    let answers = cluster.answers(&output);
    let outputs: Vec<StepOutput> =
        answers.into_iter().map(|answer| cluster.replica.step(NOW, answer)).collect();
    assert_eq!(
        committed(&outputs[0].for_state_machine),
        [],
        "the leader itself does not count before its write is finished"
    );
    assert_eq!(committed(&outputs[1].for_state_machine), [at(2)], "the two followers are a majority");
    assert!(cluster.replica.is_writing());
    let output = cluster.replica.finish(NOW, written(stuck));
    assert_eq!(committed(&output.for_state_machine), [], "each entry is committed once");
}

#[test]
fn a_read_is_answered_during_a_write() {
    let mut cluster = Cluster::with_leader(DiskIo::Parallel);
    let _output = cluster.propose("a");
    let _stuck = cluster.replica.batch().expect("an entry");
    let output = cluster.replica.step(NOW, Input::Read(ReadId(7)));
    assert_eq!(output.answer, Some(Answer::Reading));
    let answers = cluster.answers(&output);
    let inputs: Vec<StateMachineInput> =
        answers.into_iter().flat_map(|answer| cluster.replica.step(NOW, answer).for_state_machine).collect();
    let read = inputs.iter().find_map(|inputs| match inputs {
        StateMachineInput::Readable(reads) => Some(reads[0]),
        _ => None,
    });
    assert_eq!(read.map(|read| (read.id, read.index)), Some((ReadId(7), Index(1))));
}

#[test]
fn a_follower_acknowledges_entries_only_after_its_write() {
    let mut cluster = Cluster::with_leader(DiskIo::Parallel);
    let sent = cluster.propose("a").messages;
    let (to, message) = sent.into_iter().next().expect("an entry for each");
    let follower = cluster.others.get_mut(&to).expect("one of the others");
    let append = |message: &Message| Input::Receive { from: NodeId(1), message: message.clone() };
    let output = follower.step(NOW, append(&message));
    assert_eq!(output.messages, []);
    let batch = follower.batch().expect("an entry");
    let again = follower.step(NOW, append(&message));
    assert_eq!(
        again.messages,
        [],
        "a duplicate writes nothing, but its reply still waits for the first write"
    );
    assert_eq!(follower.finish(NOW, written(batch)).messages.len(), 1);
    assert!(follower.batch().expect("the second reply").writes().is_empty());
}

#[test]
fn a_restart_recovers_everything_written() {
    let mut cluster = Cluster::with_leader(DiskIo::Parallel);
    let output = cluster.propose("a");
    let inputs = cluster.settle(output);
    assert_eq!(committed(&inputs), [at(2)]);
    let (again, _) = Replica::recover(config(1), cluster.disk.clone(), DiskIo::Parallel, None);
    assert_eq!(again.raft().log(), cluster.replica.raft().log());
    assert_eq!((again.raft().term(), again.raft().voted_for()), (Term(1), Some(NodeId(1))));
}

/// Removing a server can reduce the majority, and thereby confirm a pending round of reads. Then the step that writes
/// the new configuration also releases the reads, and they wait for the disk. They may see entries that are committed in
/// the meantime: their clients are still waiting.
#[test]
fn reads_confirmed_by_a_smaller_majority_wait_for_the_disk() {
    let config = Config::new(NodeId(1), Voters::new([1, 2, 3, 4].map(NodeId)), 16).unwrap();
    let mut leader = Replica::recover(config, Durable::default(), DiskIo::Parallel, None).0;
    let settle = |leader: &mut Replica| {
        let mut inputs = Vec::new();
        while let Some(batch) = leader.batch() {
            inputs.extend(leader.finish(NOW, written(batch)).for_state_machine);
        }
        inputs
    };
    let receive = |leader: &mut Replica, from: u64, body| {
        let message = Message { term: Term(1), body };
        leader.step(NOW, Input::Receive { from: NodeId(from), message }).for_state_machine
    };
    let accepted = |matched: u64, round: u64| {
        let answer = AppendResult::Accepted { matched: Index(matched) };
        Body::AppendReply { answer, round: Round(round), promise: Span(0) }
    };
    let _output = leader.step(NOW, Input::Timeout(Timer::Election));
    settle(&mut leader);
    receive(&mut leader, 2, Body::VoteReply { granted: true });
    receive(&mut leader, 3, Body::VoteReply { granted: true });
    settle(&mut leader);
    receive(&mut leader, 2, accepted(1, 0));
    assert_eq!(committed(&receive(&mut leader, 3, accepted(1, 0))), [at(1)]);
    let _output = leader.step(NOW, Input::Propose(Command::new(b"a")));
    settle(&mut leader);

    let _output = leader.step(NOW, Input::Read(ReadId(7)));
    assert!(receive(&mut leader, 2, accepted(1, 1)).is_empty(), "two of four servers are no majority");
    let output = leader.step(NOW, Input::Reconfigure(Change::Remove(NodeId(4))));
    assert!(output.for_state_machine.is_empty(), "the reads wait for the write of the same step");
    // Whether this server has written the entry yet does not matter.
    assert_eq!(committed(&receive(&mut leader, 2, accepted(2, 1))), [at(2)]);
    let removal = leader.batch().expect("the new configuration is to be written");
    let _output = leader.step(NOW, Input::Propose(Command::new(b"b")));
    let mut inputs = leader.finish(NOW, written(removal)).for_state_machine;
    inputs.extend(settle(&mut leader));
    let shown: Vec<_> =
        inputs.iter().filter(|inputs| matches!(inputs, StateMachineInput::Readable(_))).collect();
    assert_eq!(shown.len(), 1, "the read must be answered: {inputs:?}");
    assert!(committed(&inputs).is_empty(), "{inputs:?}");
}
