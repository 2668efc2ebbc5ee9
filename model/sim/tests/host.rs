//! A host that a test controls step by step: writes that survive a crash, and timers that the caller fires.

use raftlab_core::{Config, Durable, NodeId, Span, Term, Time, Timer, Voters, Write};
use raftlab_node::disk::MemoryDisk;
use raftlab_node::node::{Output, Settings};
use raftlab_node::replica::DiskIo;
use raftlab_node::timers::Timing;
use raftlab_node::wal::{Identity, Wal};
use raftlab_sim::Host;

const N1: NodeId = NodeId(1);
const SEGMENT_BYTES: u64 = 4096;
/// More disk operations than any write needs.
const ALL: u64 = 100;

fn identity() -> Identity {
    Identity { cluster: 1, server: N1 }
}

fn start(disk: MemoryDisk) -> Host {
    let config = Config::new(N1, Voters::new([1, 2, 3].map(NodeId)), 1).unwrap();
    let timing = Timing::new(Span(1), Span(10)).unwrap();
    let settings = Settings { timing, seed: 1, disk_io: DiskIo::Parallel, snapshot_entries: 0 };
    Host::start(disk, (identity(), SEGMENT_BYTES), 1, config, settings, Time(0), || None).unwrap().0
}

/// Returns a server that has just started an election.
fn candidate() -> Host {
    let mut host = start(MemoryDisk::default());
    assert!(host.node.expire(Timer::Election, Time(0)));
    let output = host.node.wake(Time(0)).unwrap();
    assert!(output.messages.is_empty(), "the vote must be durable before RequestVote is sent: {output:?}");
    host
}

fn recover(disk: MemoryDisk) -> Durable {
    Wal::open(disk, identity(), SEGMENT_BYTES).unwrap().durable
}

#[test]
fn a_timer_fired_by_the_caller_restarts() {
    let mut host = start(MemoryDisk::default());
    let due = host.node.next_wake().expect("the timer is running");
    assert!((Time(10)..Time(21)).contains(&due), "{due:?}");
    assert!(host.node.expire(Timer::Election, Time(3)));
    drop(host.node.wake(Time(3)).unwrap());
    assert_eq!(host.node.replica().raft().term(), Term(1));
    let again = host.node.next_wake().expect("a candidate needs an election timer");
    assert!(again >= Time(13), "the timer must restart: {again:?}");
    assert!(!host.node.expire(Timer::Heartbeat, Time(3)));
}

#[test]
fn messages_wait_for_the_disk() {
    let mut host = candidate();
    let writes = [Write::Vote { term: Term(1), voted_for: Some(N1) }];
    assert_eq!(host.node.replica().waiting(), Some(&writes[..]));
    assert_eq!(host.begin(), Some(&writes[..]));
    assert_eq!(host.node.replica().waiting(), None);
    let Output { messages, .. } = host.finish(Time(0)).unwrap();
    assert_eq!(messages.len(), 2);
    assert!(host.finish(Time(0)).unwrap().messages.is_empty(), "the disk is idle");
    assert_eq!(recover(host.kill(0).crash(|| false)).voted_for, Some(N1));
}

#[test]
fn a_crash_keeps_the_finished_disk_operations() {
    let term_after_crash = |has_begun: bool, operations, survives| {
        let mut host = candidate();
        if has_begun {
            assert!(host.begin().is_some());
        }
        recover(host.kill(operations).crash(|| survives)).term
    };
    assert_eq!(term_after_crash(false, ALL, true), Term(0), "no write had started");
    assert_eq!(term_after_crash(true, 0, true), Term(0), "no disk operation had finished");
    assert_eq!(term_after_crash(true, 1, false), Term(0), "an unsynced write may be lost");
    assert_eq!(term_after_crash(true, 1, true), Term(1), "an unsynced write may survive");
    assert_eq!(term_after_crash(true, ALL, false), Term(1), "a synced write survives");
}
