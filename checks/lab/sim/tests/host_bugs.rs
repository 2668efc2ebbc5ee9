//! Effects of host bugs, each compared with a host without bugs.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raftlab_api::chaos::Damage;
use raftlab_api::chaos::LinkFault;
use raftlab_core::{
    AppendResult, Body, Entry, Features, Lease, Message, Payload, Raft, ReadMode, ServerId, Span,
    Time, Write,
};
use raftlab_replica::replica::Request;
use raftlab_replica::store::{Command, Operation};
use raftlab_sim::{ClientRequest, ClientResponse, Flaw, HostBugs, NoBugs, Simulation, Spec};

use crate::clients::{execute, put_once, request, run_for};
use crate::faults::{cut, isolate};
use crate::support::{Flawed, MS, SECOND, elect_leader, servers, spec, start_cluster};

const N1: ServerId = ServerId(1);

fn put(value: &str) -> ClientRequest {
    ClientRequest::Execute(Operation::Put {
        key: "a".into(),
        value: value.into(),
    })
}

/// Writes "1" on a cluster of one server, lets `fault` happen, and returns what a client reads afterwards.
fn read_after(
    bugs: impl HostBugs + Clone + 'static,
    seed: u64,
    fault: impl FnOnce(&mut Simulation),
) -> ClientResponse {
    let mut simulation = start_cluster(seed, 1, spec(), Arc::new(bugs));
    elect_leader(&mut simulation);
    let client = simulation.client(None);
    execute(&mut simulation, client, put("1"));
    fault(&mut simulation);
    elect_leader(&mut simulation);
    request(&mut simulation, client, ClientRequest::Get("a".into()))
}

/// Cuts the power of n1, and starts it again.
fn crash(simulation: &mut Simulation) {
    assert!(simulation.cut_power(N1));
    simulation.start(N1).unwrap();
}

/// Stops n1 in an orderly way, and starts it again.
fn restart(simulation: &mut Simulation) {
    assert!(simulation.stop(N1));
    simulation.start(N1).unwrap();
}

/// Returns the response to a read that finds the value "1".
fn written() -> ClientResponse {
    ClientResponse::Value(Some("1".into()))
}

#[derive(Clone, Debug)]
struct NeverSyncs;

impl HostBugs for NeverSyncs {
    fn skips_sync(&self, _: &Raft, _: &[Write]) -> bool {
        true
    }
}

#[test]
fn a_disk_that_never_syncs_loses_acknowledged_writes() {
    let lost = (0..20)
        .filter(|seed| read_after(NeverSyncs, *seed, crash) != written())
        .count();
    assert!(
        (1..20).contains(&lost),
        "some but not all unsynced writes must be lost: {lost} of 20"
    );
    assert!((0..20).all(|seed| read_after(NoBugs, seed, crash) == written()));
}

/// Skips one sync, that of the first command.
#[derive(Clone, Debug, Default)]
struct SkipsFirstSync(Arc<AtomicU64>);

impl HostBugs for SkipsFirstSync {
    fn skips_sync(&self, _: &Raft, writes: &[Write]) -> bool {
        let is_command = |entry: &Entry| matches!(entry.payload, Payload::Command(_));
        let has_command = |write: &Write| match write {
            Write::Log { entries, .. } => entries.iter().any(is_command),
            Write::Vote { .. } | Write::Snapshot(_) | Write::Promise(_) => false,
        };
        writes.iter().any(has_command) && self.0.fetch_add(1, Ordering::Relaxed) == 0
    }
}

#[test]
fn a_later_sync_makes_earlier_writes_durable() {
    let lost = |is_followed: bool| {
        let lost = (0..20).filter(|seed| {
            let mut simulation =
                start_cluster(*seed, 1, spec(), Arc::new(SkipsFirstSync::default()));
            elect_leader(&mut simulation);
            let client = simulation.client(None);
            execute(&mut simulation, client, put_once("a"));
            if is_followed {
                execute(&mut simulation, client, put_once("b"));
            }

            crash(&mut simulation);
            elect_leader(&mut simulation);
            request(&mut simulation, client, ClientRequest::Get("a".into())) != written()
        });
        lost.count()
    };

    assert!(lost(false) > 0);
    assert_eq!(lost(true), 0);
}

#[derive(Clone, Debug)]
struct DropsEntries;

impl HostBugs for DropsEntries {
    fn writes_kept(&self, writes: &[Write]) -> Option<Vec<Write>> {
        Some(
            writes
                .iter()
                .filter(|write| matches!(write, Write::Vote { .. }))
                .cloned()
                .collect(),
        )
    }
}

/// Stops a single server in an orderly way while its disk writes "1". Returns what a client reads after the restart.
fn read_after_stop_in_write(bugs: Arc<dyn HostBugs>) -> ClientResponse {
    let mut simulation = start_cluster(1, 1, spec(), bugs);
    elect_leader(&mut simulation);
    let client = simulation.client(None);
    simulation.request(client, put_once("a"));
    let is_writing = |simulation: &Simulation| {
        let replica = simulation.server(N1).and_then(|server| server.replica());
        replica.is_some_and(|replica| replica.driver().writing().is_some())
    };
    while !is_writing(&simulation) {
        run_for(&mut simulation, 10);
    }

    restart(&mut simulation);
    elect_leader(&mut simulation);
    request(&mut simulation, client, ClientRequest::Get("a".into()))
}

/// An orderly stop finishes the write in progress, so a correct host loses nothing. It must not save the entries that
/// a host bug keeps from the disk.
#[test]
fn dropped_writes_are_lost_even_after_an_orderly_stop() {
    let lost = ClientResponse::Value(None);
    assert_eq!(read_after(DropsEntries, 1, crash), lost);

    assert_eq!(read_after(DropsEntries, 1, restart), lost);
    assert_eq!(read_after(NoBugs, 1, restart), written());

    assert_eq!(read_after_stop_in_write(Arc::new(DropsEntries)), lost);
    assert_eq!(read_after_stop_in_write(Arc::new(NoBugs)), written());
}

#[test]
fn a_failed_write_ends_the_server_unless_it_is_ignored() {
    // A single server writes "1", and then "2" on a disk that fails. Returns the second response.
    let fail_second_write = |bugs: Arc<dyn HostBugs>, seed| {
        let mut simulation = start_cluster(seed, 1, spec(), bugs);
        elect_leader(&mut simulation);
        let client = simulation.client(None);
        execute(&mut simulation, client, put("1"));
        simulation.fail_write(N1);
        (request(&mut simulation, client, put("2")), simulation)
    };

    // A correct host ends the process, so the client does not learn the outcome.
    let (response, simulation) = fail_second_write(Arc::new(NoBugs), 1);
    let server = simulation.server(N1).unwrap();
    assert!(
        matches!(response, ClientResponse::Unknown(_)),
        "{response:?}"
    );
    assert_eq!(
        (server.is_up(), server.ends),
        (false, 1),
        "the process must end"
    );

    // A host that ignores the error acknowledges "2", but a read after a crash may still find "1". That is not certain:
    // if only the sync has failed, the write may survive.
    let lost = (0..20).filter(|seed| {
        let (response, mut simulation) =
            fail_second_write(Arc::new(Flawed(Flaw::IgnoresWriteErrors)), *seed);
        assert!(matches!(response, ClientResponse::Done(_)), "{response:?}");
        assert_eq!(simulation.server(N1).unwrap().ends, 0);
        crash(&mut simulation);
        elect_leader(&mut simulation);
        let client = simulation.client(None);
        request(&mut simulation, client, ClientRequest::Get("a".into())) == written()
    });
    assert!(
        lost.count() > 0,
        "the failed write of 2 must be lost in some runs"
    );
}

#[test]
fn healing_cancels_an_injected_write_failure() {
    let response = read_after(NoBugs, 1, |simulation| {
        simulation.fail_write(N1);
        simulation.heal();
        let client = simulation.client(None);
        execute(simulation, client, put("1"));
        assert_eq!(simulation.server(N1).unwrap().ends, 0);
    });
    assert_eq!(response, written());
}

#[derive(Clone, Debug)]
struct MishandlesCorruption {
    truncates: bool,
}

impl HostBugs for MishandlesCorruption {
    fn has(&self, flaw: Flaw) -> bool {
        match flaw {
            Flaw::TruncatesAtCorruption => self.truncates,
            Flaw::ErasesRejectedLog => !self.truncates,
            _ => false,
        }
    }
}

#[test]
fn a_corrupt_log_is_rejected_truncated_or_erased() {
    let corrupt_log = |bugs: Arc<dyn HostBugs>| {
        let mut simulation = start_cluster(3, 1, spec(), bugs);
        elect_leader(&mut simulation);
        let client = simulation.client(None);
        for value in ["1", "2", "3", "4", "5"] {
            execute(&mut simulation, client, put(value));
        }
        let last = simulation.status(N1).unwrap().last;

        assert!(simulation.stop(N1));
        simulation
            .damage_log(N1, Damage::Bit)
            .expect("the server has a log");
        let last_after = simulation
            .start(N1)
            .ok()
            .and_then(|()| simulation.status(N1))
            .map(|status| status.last);
        (last, last_after)
    };

    assert_eq!(
        corrupt_log(Arc::new(NoBugs)).1,
        None,
        "a corrupt log is rejected"
    );
    let (last, cut) = corrupt_log(Arc::new(MishandlesCorruption { truncates: true }));
    assert!(
        cut.is_some_and(|cut| cut < last && cut.0 > 0),
        "{cut:?} of {last}"
    );
    let (_, forgotten) = corrupt_log(Arc::new(MishandlesCorruption { truncates: false }));
    assert_eq!(forgotten.map(|last| last.0), Some(0));
}

#[derive(Clone, Debug)]
struct ClockBug {
    stops: bool,
}

impl HostBugs for ClockBug {
    fn has(&self, flaw: Flaw) -> bool {
        match flaw {
            Flaw::StopsClockInPause => self.stops,
            Flaw::ReadsClockTooEarly => !self.stops,
            _ => false,
        }
    }
}

#[test]
fn a_clock_may_stop_during_a_pause() {
    let shown = |bugs: Arc<dyn HostBugs>| {
        let mut simulation = start_cluster(1, 3, spec(), bugs);
        let leader = elect_leader(&mut simulation);
        simulation.pause(leader, Span(2 * SECOND));
        run_for(&mut simulation, 3 * SECOND);
        simulation
            .server(leader)
            .unwrap()
            .clock
            .now(simulation.now())
    };
    let correct = shown(Arc::new(NoBugs));
    let stops = shown(Arc::new(ClockBug { stops: true }));
    assert_eq!(correct.0 - stops.0, 2 * SECOND);
}

/// The server is killed during the pause.
#[test]
fn a_stopped_clock_runs_again_after_a_restart() {
    let mut simulation = start_cluster(1, 3, spec(), Arc::new(ClockBug { stops: true }));
    let leader = elect_leader(&mut simulation);
    simulation.pause(leader, Span(2 * SECOND));
    run_for(&mut simulation, SECOND);
    assert!(simulation.kill(leader));
    simulation.start(leader).unwrap();
    let shown = |simulation: &Simulation| {
        simulation
            .server(leader)
            .unwrap()
            .clock
            .now(simulation.now())
            .0
    };
    let before = shown(&simulation);
    run_for(&mut simulation, SECOND);
    assert_eq!(shown(&simulation), before + SECOND);
}

/// Pauses a leader with a lease until another server has led. Returns the response to a read that reaches the old
/// leader when it wakes up, before any message from the other servers.
fn read_after_pause(bugs: Arc<dyn HostBugs>) -> ClientResponse {
    let election = Span(1000 * MS);
    let reads = ReadMode::Lease(Lease {
        promise: election,
        drift: Span(100 * MS),
    });
    let features = Features {
        reads,
        ..spec().features
    };
    let mut simulation = start_cluster(1, 3, Spec { features, ..spec() }, bugs);
    let leader = elect_leader(&mut simulation);
    let writer = simulation.client(None);
    let reader = simulation.client(Some(leader));
    execute(&mut simulation, writer, put("1"));
    assert_eq!(
        request(&mut simulation, reader, ClientRequest::Get("a".into())),
        written()
    );

    // The leader must not hear of its successor.
    for other in servers(3).into_iter().filter(|other| *other != leader) {
        simulation.set_link(other, leader, cut());
    }
    let start = simulation.now().0;
    simulation.pause(leader, Span(8 * SECOND));
    execute(&mut simulation, writer, put("2"));

    // The read arrives shortly before the pause ends.
    let end_of_pause = start + 8 * SECOND;
    assert!(
        simulation.now().0 < end_of_pause - 300 * MS,
        "another server must lead before the pause ends"
    );
    let remaining = end_of_pause - 300 * MS - simulation.now().0;
    run_for(&mut simulation, remaining);
    simulation.request_with_timeout(reader, ClientRequest::Get("a".into()), Span(600 * MS));
    simulation
        .run(Time(end_of_pause + SECOND))
        .expect("every request ends")
        .response
}

#[test]
fn a_wrong_clock_extends_a_lease_and_causes_a_stale_read() {
    for bugs in [ClockBug { stops: false }, ClockBug { stops: true }] {
        assert_eq!(
            read_after_pause(Arc::new(bugs.clone())),
            written(),
            "{bugs:?}"
        );
    }
    let response = read_after_pause(Arc::new(NoBugs));
    assert!(
        matches!(response, ClientResponse::NotDone(_)),
        "{response:?}"
    );
}

/// Applies several bugs, and counts how often each is used.
#[derive(Clone, Debug, Default)]
struct CountedBugs {
    forged: Arc<AtomicU64>,
    postponed: Arc<AtomicU64>,
    injected: Arc<AtomicU64>,
}

impl HostBugs for CountedBugs {
    fn corrupt_request(&self, request: &mut Request) {
        if let Request::Execute(Command::Execute {
            operation: Operation::Put { value, .. },
            ..
        }) = request
        {
            *value = "corrupted".into();
        }
    }

    fn postpones(&self, _: &Raft, _: ServerId, message: &Message) -> bool {
        matches!(message.body, Body::RequestVote { .. })
    }

    fn skip_check(&self, _: &Raft, _: &mut Message) {
        self.postponed.fetch_add(1, Ordering::Relaxed);
    }

    fn forge_message(&self, _: &Raft, message: &mut Message) {
        if let Body::AppendReply {
            answer: AppendResult::Accepted { .. },
            ..
        } = &message.body
        {
            self.forged.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn injects_messages(&self) -> bool {
        true
    }

    fn inject_messages(
        &self,
        before: &Raft,
        after: &Raft,
        _: ServerId,
        _: &Message,
    ) -> Vec<(ServerId, Message)> {
        if before.is_leader() || !after.is_leader() {
            return Vec::new();
        }
        self.injected.fetch_add(1, Ordering::Relaxed);
        let answer = AppendResult::Accepted {
            matched: after.log().last().index,
        };
        let body = Body::append_reply(answer);
        let message = Message {
            term: after.term(),
            body,
        };
        after.peers().map(|peer| (peer, message.clone())).collect()
    }
}

#[test]
fn a_host_can_change_everything_its_core_sends_and_receives() {
    let bugs = CountedBugs::default();
    let mut simulation = start_cluster(1, 3, spec(), Arc::new(bugs.clone()));
    let leader = elect_leader(&mut simulation);
    assert_eq!(bugs.injected.load(Ordering::Relaxed), 1);
    assert!(
        bugs.postponed.load(Ordering::Relaxed) > 0,
        "votes are postponed"
    );

    let client = simulation.client(None);
    execute(&mut simulation, client, put("1"));
    let read = request(&mut simulation, client, ClientRequest::Get("a".into()));
    assert_eq!(read, ClientResponse::Value(Some("corrupted".into())));
    run_for(&mut simulation, 200 * MS);
    assert!(
        bugs.forged.load(Ordering::Relaxed) >= 2,
        "both followers reply to {leader}"
    );
}

/// Lets a follower receive an entry twice, and kills it shortly after the second copy, at a moment that depends on
/// `seed`. Returns whether it had the entry before the crash, but not after it.
fn loses_entry_received_twice(bugs: Arc<dyn HostBugs>, seed: u64) -> bool {
    let mut simulation = start_cluster(seed, 3, spec(), bugs);
    let leader = elect_leader(&mut simulation);
    let follower = servers(3).into_iter().find(|id| *id != leader).unwrap();
    run_for(&mut simulation, 50 * MS);

    // Delay the messages to the follower, so that the test can choose the order in which they arrive.
    let slow_link = LinkFault {
        delay_ms: 500.0,
        ..LinkFault::default()
    };
    simulation.set_link(leader, follower, slow_link);
    let client = simulation.client(None);
    execute(&mut simulation, client, put("1"));
    let entry = simulation.status(leader).unwrap().last;

    // Deliver only the newest message each time: `any` stops at the highest place that holds a message. That message
    // overtakes the entry, so the leader sends the entry again.
    while simulation.status(follower).unwrap().last < entry {
        run_for(&mut simulation, 10 * MS);
        let mut newest_first = (0..20).rev();
        newest_first.any(|place| simulation.deliver_early(leader, follower, place));
        run_for(&mut simulation, 10 * MS);
    }

    // Deliver the older messages, among them the first copy of the entry.
    while simulation.deliver_early(leader, follower, 0) {}
    run_for(&mut simulation, 1 + seed * 10);

    // A follower that is down or paused reports no status, so such a run shows nothing.
    let Some(last_before_crash) = simulation.status(follower).map(|status| status.last) else {
        return false;
    };
    simulation.kill(follower);
    simulation.start(follower).unwrap();
    let last_after_crash = simulation.status(follower).unwrap().last;
    last_before_crash == entry && last_after_crash < entry
}

/// With the bug, a follower that receives an entry twice deletes it, and then appends it again. A crash between these
/// two writes loses the entry.
#[test]
fn replacing_entries_in_two_writes_may_lose_them() {
    let lost = |bugs: Arc<dyn HostBugs>| {
        (0..40)
            .filter(|seed| loses_entry_received_twice(Arc::clone(&bugs), *seed))
            .count()
    };

    assert_eq!(lost(Arc::new(NoBugs)), 0);
    assert!(lost(Arc::new(Flawed(Flaw::ReplacesEntriesInTwoWrites))) > 0);
}

/// An old leader has an entry that no other server has. It crashes while the next leader's entries replace it.
#[test]
fn replacing_entries_in_two_writes_may_lose_old_and_new() {
    // Returns the last index of the old leader's log before the replacement, and after the crash.
    let last_indexes = |bugs: Arc<dyn HostBugs>| {
        let mut simulation = start_cluster(1, 3, spec(), bugs);
        let old = elect_leader(&mut simulation);
        let last = |simulation: &Simulation| {
            let replica = simulation.server(old).unwrap().replica().unwrap();
            replica.raft().log().last()
        };

        // The old leader is cut off, and appends an entry.
        let client_of_old_leader = simulation.client(Some(old));
        isolate(&mut simulation, old);
        simulation.request_with_timeout(
            client_of_old_leader,
            ClientRequest::ExecuteOnce(Operation::Delete { key: "b".into() }),
            Span(50 * MS),
        );
        assert!(
            simulation
                .run(Time(simulation.now().0 + 5 * SECOND))
                .is_some(),
            "the request ends"
        );
        let before = last(&simulation);

        // The others elect a leader. Kill the old one as soon as the new entries are in its log, while its disk is
        // still writing them.
        run_for(&mut simulation, 5 * SECOND);
        let client = simulation.client(None);
        execute(&mut simulation, client, put("1"));
        simulation.heal();
        while last(&simulation).term == before.term {
            run_for(&mut simulation, 10);
        }
        assert!(simulation.kill(old));
        simulation.start(old).unwrap();
        (before.index, last(&simulation).index)
    };

    let (before, correct) = last_indexes(Arc::new(NoBugs));
    assert!(
        correct >= before,
        "without the bug, the old or new entries remain: {correct} >= {before}"
    );
    let (before, with_bug) = last_indexes(Arc::new(Flawed(Flaw::ReplacesEntriesInTwoWrites)));
    assert!(with_bug < before, "both are lost: {with_bug} < {before}");
}
