//! Effects that wait for the disk and effects that do not, joined messages, and state machines that are durable.

use proptest::collection::vec;
use proptest::prelude::*;
use raftlab_core::{
    Answer, AppendResult, Apply, Body, Change, Compaction, Config, DiskIo, Driver, Index, Input,
    Limits, Message, Options, ReadId, Round, ServerId, Span, Term, Time, Timer, Voters,
};

use crate::cluster::{
    Cluster, N1, N2, at, committed, config, deliver, drain, step, timed, written,
};

fn cluster() -> Cluster {
    Cluster::new(Options::default())
}

/// Returns the number of entries in each `AppendEntries` that has any.
fn entry_counts(messages: &[(ServerId, Message)]) -> Vec<usize> {
    let count = |(_, message): &(_, Message)| match &message.body {
        Body::AppendEntries { entries, .. } if !entries.is_empty() => Some(entries.len()),
        _ => None,
    };
    messages.iter().filter_map(count).collect()
}

fn reads(work: &[Apply]) -> Vec<(ReadId, Index)> {
    work.iter()
        .filter_map(|work| {
            if let Apply::Read(read) = work {
                Some((read.id, read.index))
            } else {
                None
            }
        })
        .collect()
}

#[test]
fn inputs_during_a_write_share_the_next_batch() {
    let mut cluster = cluster();
    cluster.propose(b"a");
    let batch = cluster.leader.output().batch.expect("the disk is free");
    assert_eq!(batch.writes().len(), 1);
    let answers = [b"b", b"c", b"d"].map(|command| cluster.propose(command));
    assert_eq!(
        answers,
        [3, 4, 5].map(|index| Some(Answer::Proposed(at(index))))
    );
    assert_eq!(cluster.leader.output().batch, None, "one batch at a time");
    assert_eq!(
        step(&mut cluster.leader, written(batch))
            .batch
            .expect("three proposals")
            .writes()
            .len(),
        3
    );
}

#[test]
fn a_leader_sends_entries_during_its_write_except_with_inline_disk_io() {
    for (disk_io, early) in [(DiskIo::Parallel, 2), (DiskIo::Inline, 0)] {
        let mut cluster = Cluster::new(Options {
            disk_io,
            ..Options::default()
        });
        cluster.propose(b"a");
        let output = cluster.leader.output();
        assert_eq!(entry_counts(&output.messages).len(), early);
        assert_eq!(cluster.leader.accepts_input(), disk_io == DiskIo::Parallel);
        let output = step(
            &mut cluster.leader,
            written(output.batch.expect("an entry")),
        );
        assert_eq!(entry_counts(&output.messages).len(), 2 - early);
        assert!(cluster.leader.accepts_input());
    }
}

#[test]
fn entries_are_committed_before_the_leaders_write_is_finished() {
    let mut cluster = cluster();
    cluster.propose(b"a");
    let output = cluster.leader.output();
    let replies = cluster.replies(output.messages).into_iter();
    let applied: Vec<_> = replies
        .map(|reply| committed(&step(&mut cluster.leader, reply).apply))
        .collect();
    assert_eq!(
        applied,
        [vec![], vec![at(2)]],
        "the leader does not count yet, but two followers are a majority"
    );
    assert!(cluster.leader.writing().is_some());
    let output = step(
        &mut cluster.leader,
        written(output.batch.expect("an entry")),
    );
    assert_eq!(output.apply, [], "each entry is committed once");
}

#[test]
fn a_read_is_answered_during_a_write() {
    let mut cluster = cluster();
    cluster.propose(b"a");
    let _stuck = cluster.leader.output().batch.expect("an entry");
    assert_eq!(cluster.step(Input::Read(ReadId(7))), Some(Answer::Reading));
    let heartbeats = cluster.leader.output().messages;
    cluster.exchange(heartbeats);
    assert_eq!(
        reads(&cluster.leader.output().apply),
        [(ReadId(7), Index(1))]
    );
}

#[test]
fn a_follower_acknowledges_entries_only_after_its_write() {
    let mut cluster = cluster();
    cluster.propose(b"a");
    let (to, message) = cluster.sent().remove(0);
    let follower = cluster.followers.get_mut(&to).unwrap();
    let append = Input::Receive { from: N1, message };
    let output = step(follower, append.clone());
    assert_eq!(output.messages, []);
    assert!(
        step(follower, append).is_empty(),
        "a duplicate writes nothing, but its reply waits for the write"
    );
    let output = step(follower, written(output.batch.expect("an entry")));
    assert_eq!((output.messages.len(), output.batch), (2, None));
}

#[test]
fn a_restart_recovers_everything_written() {
    let mut cluster = cluster();
    cluster.propose(b"a");
    assert_eq!(committed(&cluster.settle()), [at(2)]);
    let again = Driver::start(config(1), cluster.disk, Options::default(), Time(0));
    assert_eq!(again.raft().log(), cluster.leader.raft().log());
    assert_eq!(
        (again.raft().term(), again.raft().voted_for()),
        (Term(1), Some(N1))
    );
}

/// Removing a server can reduce the majority, and thereby confirm a pending round of reads. Then the step that writes
/// the new configuration also releases the reads, and they wait for the disk. They may see entries that are committed in
/// the meantime: their clients are still waiting.
#[test]
fn reads_confirmed_by_a_smaller_majority_wait_for_the_disk() {
    let four = Config::new(N1, Voters::new([1, 2, 3, 4].map(ServerId))).unwrap();
    let mut cluster = Cluster::of(four, Options::default());
    // Returns n2's reply to the read's round of heartbeats. n3 and n4 never reply.
    let accepted = |matched| {
        let answer = AppendResult::Accepted {
            matched: Index(matched),
        };
        let body = Body::AppendReply {
            answer,
            round: Round(1),
            promise: Span(0),
        };
        Input::Receive {
            from: N2,
            message: Message {
                term: Term(1),
                body,
            },
        }
    };

    // `sent` writes entry 2 to the leader's disk and delivers no message, so the entry stays uncommitted. Then a read
    // begins, and only n1 and n2 confirm it.
    cluster.propose(b"a");
    cluster.sent();
    cluster.step(Input::Read(ReadId(7)));
    assert_eq!(
        step(&mut cluster.leader, accepted(1)).apply,
        [],
        "two of four servers are not a majority"
    );

    // Without n4, these two are a majority. The test holds back the write of the new configuration.
    let removal = step(
        &mut cluster.leader,
        Input::Reconfigure(Change::Remove(ServerId(4))),
    );
    assert_eq!(
        removal.apply,
        [],
        "the reads wait for the write of the same step"
    );

    // Entry 2 is committed during that write, and overtakes the read.
    assert_eq!(
        committed(&step(&mut cluster.leader, accepted(2)).apply),
        [at(2)]
    );

    // The end of the write releases the read, although the write of a later command is still to come.
    cluster.propose(b"b");
    let work = step(
        &mut cluster.leader,
        written(removal.batch.expect("the new configuration")),
    )
    .apply;
    assert_eq!(
        (reads(&work).len(), committed(&work)),
        (1, vec![]),
        "{work:?}"
    );
}

#[test]
fn proposals_share_messages_as_far_as_they_fit() {
    for (bytes, counts) in [
        (9, vec![5, 5]),
        (500, vec![2, 2, 2, 2, 1, 1]),
        (2000, vec![1; 10]),
    ] {
        let mut cluster = cluster();
        (0..5).for_each(|_| _ = cluster.propose(&vec![7; bytes]));
        assert_eq!(entry_counts(&cluster.sent()), counts, "{bytes} bytes");
    }
}

#[test]
fn a_window_that_lost_messages_have_closed_opens_again() {
    let limits = Limits {
        message_entries: 1,
        window_bytes_min: 200,
        window_bytes_max: 200,
        ..Limits::default()
    };
    let mut cluster = Cluster::of(config(1).with_limits(limits).unwrap(), Options::default());
    (0..5).for_each(|_| _ = cluster.propose(&[7; 100]));
    assert_eq!(
        entry_counts(&cluster.sent()),
        [1; 4],
        "two messages fill the window of each follower"
    );
    assert_eq!(cluster.settle(), []);
    cluster.step(Input::Timeout(Timer::Retry(N2)));
    assert_eq!(committed(&cluster.settle()), [2, 3, 4, 5, 6].map(at));
}

proptest! {
    /// One follower receives each message of a busy leader by itself, the other one receives them joined. Both must reach
    /// the same state.
    #[test]
    fn joined_messages_have_the_same_effect(groups in vec(vec(0u8..8, 1..12), 1..8)) {
        let mut cluster = cluster();
        cluster.followers.remove(&ServerId(3));
        let mut follower = cluster.followers[&N2].clone();
        for group in groups {
            let mut leader = cluster.leader.clone();
            let mut disk = cluster.disk.clone();
            for choice in group {
                let input = match choice {
                    0 => Input::Timeout(Timer::Heartbeat),
                    1 => Input::Timeout(Timer::Retry(N2)),
                    2 => Input::Reconfigure(Change::AddLearner(ServerId(4))),
                    3 => Input::Read(ReadId(1)),
                    _ => Input::Propose(raftlab_core::Command::new(&[choice; 300])),
                };
                cluster.step(input.clone());
                leader.step(Time(0), input);
                let single = drain(&mut leader, Time(0), &mut disk).0.into_iter().filter(|(to, _)| *to == N2);
                single.for_each(|(_, message)| _ = deliver(&mut follower, message));
            }
            let joined = cluster.sent();
            cluster.exchange(joined);
            prop_assert_eq!(cluster.followers[&N2].raft(), follower.raft());
            for (_, message) in cluster.leader.clone().output().messages.into_iter().filter(|(to, _)| *to == N2) {
                deliver(&mut follower, message);
            }
            let rest = cluster.sent();
            cluster.replies(rest);
        }
    }
}

/// A state machine that is itself on disk tells the driver at a restart how far it has got ([`Options::applied`]). It
/// must get the snapshot only if it is behind that snapshot, and no entry twice.
#[test]
fn a_durable_state_machine_gets_only_what_it_has_not_applied() {
    let alone = || Config::new(N1, Voters::new([N1])).unwrap();
    let mut cluster = Cluster::of(alone(), Options::default());
    for _ in 0..3 {
        cluster.propose(b"a");
    }
    cluster.settle();
    cluster.step(Input::Compact {
        through: Index(2),
        length: 1,
        reference: [].into(),
    });
    cluster.settle();

    // The log ends at entry 4 (a no-op and three commands), and the snapshot covers entries 1 and 2. Restart from this
    // disk with each possible value of `applied`. The server elects itself again, and adds its no-op as entry 5.
    for (applied, is_restored, first_entry) in [
        (0, true, 3),
        (1, true, 3),
        (2, false, 3),
        (3, false, 4),
        (4, false, 5),
    ] {
        let compaction = Some(Compaction::Entries(1));
        let options = Options {
            applied: Index(applied),
            compaction,
            ..Options::default()
        };
        let mut disk = cluster.disk.clone();
        let mut driver = Driver::start(alone(), disk.clone(), options, Time(0));
        driver.step(Time(0), Input::Timeout(Timer::Election));
        let (_, work) = drain(&mut driver, Time(0), &mut disk);

        assert_eq!(
            matches!(work[0], Apply::Restore(_)),
            is_restored,
            "{applied}: {work:?}"
        );
        assert!(
            committed(&work)
                .iter()
                .map(|id| id.index.0)
                .eq(first_entry..=5),
            "{applied}: {work:?}"
        );
        // Compaction still works after such a start: the policy above asks for a snapshot after any new entry.
        assert_eq!(work.last(), Some(&Apply::TakeSnapshot(Index(5))));
    }
}

#[test]
fn a_snapshot_waits_for_a_follower_only_while_that_answers() {
    let mut cluster = Cluster::new(Options {
        compaction: Some(Compaction::Entries(2)),
        ..timed()
    });
    cluster.followers.remove(&ServerId(3));
    let takes_snapshot = |cluster: &mut Cluster| {
        for _ in 0..2 {
            cluster.propose(b"a");
        }
        cluster
            .settle()
            .iter()
            .any(|work| matches!(work, Apply::TakeSnapshot(_)))
    };

    assert!(takes_snapshot(&mut cluster));
    cluster.step(Input::Compact {
        through: Index(3),
        length: 1,
        reference: [].into(),
    });
    assert!(
        !takes_snapshot(&mut cluster),
        "n3 lacks entries from before the snapshot"
    );

    cluster.now = Time(1_000_000);
    assert!(
        takes_snapshot(&mut cluster),
        "n3 has been silent for an election timeout"
    );
}

#[test]
fn a_transfer_replaces_the_one_before() {
    for (second, told) in [(N2, vec![N2]), (N1, vec![])] {
        let mut cluster = cluster();
        cluster.step(Input::Transfer(ServerId(3)));
        cluster.sent();
        cluster.step(Input::Transfer(second));
        cluster.step(Input::Timeout(Timer::Heartbeat));
        let mut sent = cluster.sent();
        sent.retain(|(_, message)| message.body == Body::TimeoutNow);
        sent.dedup();
        assert!(sent.iter().map(|(to, _)| *to).eq(told), "{sent:?}");
        assert_eq!(
            matches!(cluster.propose(b"a"), Some(Answer::Proposed(_))),
            second == N1
        );
    }
}
