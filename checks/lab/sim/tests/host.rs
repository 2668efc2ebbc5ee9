//! A host that a test controls step by step: writes that survive a crash.

use std::sync::Arc;

use raftlab_api::protocol::Settings;
use raftlab_core::{
    Config, DiskIo, Durable, Input, ServerId, Span, Term, Time, Timer, Timing, Voters, Write,
};
use raftlab_replica::replica::ReplicaInput;
use raftlab_replica::replica::ReplicaLimits;
use raftlab_replica::storage::disk::MemoryDisk;
use raftlab_replica::storage::wal::{Identity, Wal};
use raftlab_replica::store::SESSIONS_MAX;
use raftlab_sim::Host;
use raftlab_sim::host::HostSettings;
use raftlab_sim::server::address_of;
use raftlab_sim::{HostBugs, Violation};

const N1: ServerId = ServerId(1);
const SEGMENT_BYTES: u64 = 4096;
/// More disk operations than any write needs.
const ALL: u64 = 100;

fn identity() -> Identity {
    Identity {
        cluster: 1,
        server: N1,
    }
}

fn start(disk: MemoryDisk) -> Host {
    let config = Config::new(N1, Voters::new([1, 2, 3].map(ServerId))).unwrap();
    let timing = Timing::new(Span(1), Span(10)).unwrap();
    let replica = Settings {
        timing,
        seed: 1,
        disk_io: DiskIo::Parallel,
        compaction: None,
    };
    let settings = HostSettings {
        replica,
        limits: ReplicaLimits::default(),
        sessions_max: SESSIONS_MAX,
        segment_bytes: SEGMENT_BYTES,
        address: address_of(N1),
        listed: Vec::new(),
        founding_id: None,
    };
    Host::start(disk, identity(), 1, config, settings, Time(0), || None).unwrap()
}

/// Returns a server that has just started an election.
fn candidate() -> Host {
    let mut host = start(MemoryDisk::default());
    host.replica
        .step(Time(0), ReplicaInput::Core(Input::Timeout(Timer::Election)));
    host
}

fn recover(disk: MemoryDisk) -> Durable {
    Wal::open(disk, identity(), SEGMENT_BYTES).unwrap().durable
}

#[test]
fn messages_wait_for_the_disk() {
    let mut host = candidate();
    assert_eq!(
        host.output(usize::MAX).messages,
        [],
        "the vote must be durable before RequestVote is sent"
    );
    assert_eq!(
        host.writing(),
        [Write::Vote {
            term: Term(1),
            voted_for: Some(N1)
        }]
    );
    host.finish(Time(0)).unwrap();
    assert_eq!(host.output(usize::MAX).messages.len(), 2);
    assert_eq!(host.writing(), [], "the disk is idle");
    assert_eq!(recover(host.kill(0).crash(|| false)).voted_for, Some(N1));
}

#[test]
fn a_crash_keeps_the_finished_disk_operations() {
    let term_after_crash = |has_begun: bool, operations, survives| {
        let mut host = candidate();
        if has_begun {
            drop(host.output(usize::MAX));
        }
        recover(host.kill(operations).crash(|| survives)).term
    };
    assert_eq!(
        term_after_crash(false, ALL, true),
        Term(0),
        "no write had started"
    );
    assert_eq!(
        term_after_crash(true, 0, true),
        Term(0),
        "no disk operation had finished"
    );
    assert_eq!(
        term_after_crash(true, 1, false),
        Term(0),
        "an unsynced write may be lost"
    );
    assert_eq!(
        term_after_crash(true, 1, true),
        Term(1),
        "an unsynced write may survive"
    );
    assert_eq!(
        term_after_crash(true, ALL, false),
        Term(1),
        "a synced write survives"
    );
}

#[test]
fn the_audit_notices_a_lost_write_without_a_restart() {
    #[derive(Debug)]
    struct LosesWrites;
    impl HostBugs for LosesWrites {
        fn writes_kept(&self, _: &[Write]) -> Option<Vec<Write>> {
            Some(Vec::new())
        }
    }

    let mut host = candidate().with_host_bugs(Arc::new(LosesWrites));
    let _ = host.output(usize::MAX);
    host.finish(Time(100)).unwrap();
    // An ordinary step does not compare the whole log, but one of the next few hundred does.
    for _ in 0..300 {
        let _ = host.output(usize::MAX);
    }

    let message = "on n1, the stored term: expected 1, actual 0";
    assert_eq!(host.violations, [Violation::Audit(message.into())]);
}
