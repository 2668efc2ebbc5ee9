//! The simulation behaves like a real cluster, and the same seed always gives the same run.

use std::sync::Arc;

use raftlab_api::chaos::Damage;
use raftlab_api::chaos::{DiskFault, LinkFault};
use raftlab_api::role::Role;
use raftlab_core::Timing;
use raftlab_core::{DiskIo, Features, Lease, ReadMode, ServerId, Span, Time};
use raftlab_replica::faults::chaos::Fault;
use raftlab_replica::store::{Bytes, Operation, Response};
use raftlab_sim::host::StartError;
use raftlab_sim::{ClientRequest, ClientResponse, JoinMode, NoBugs, Simulation, Spec};

use crate::clients::{execute, put_once, request, run_for};
use crate::faults::{cut, isolate};
use crate::support::{MS, SECOND, elect_leader, leader, servers, spec, start_cluster};

/// Returns a running cluster without host bugs.
fn simulation(seed: u64, count: u64, spec: Spec) -> Simulation {
    start_cluster(seed, count, spec, Arc::new(NoBugs))
}

fn put(key: &str, value: &str) -> ClientRequest {
    ClientRequest::Execute(Operation::Put {
        key: key.into(),
        value: value.into(),
    })
}

fn value(simulation: &Simulation, id: ServerId, key: &str) -> Option<Bytes> {
    let replica = simulation.server(id).and_then(|server| server.replica())?;
    replica
        .store()
        .get(key.as_bytes())
        .map(|pair| pair.value.clone())
}

#[test]
fn a_write_is_replicated_and_read() {
    let mut simulation = simulation(1, 3, spec());
    elect_leader(&mut simulation);
    let client = simulation.client(None);
    assert!(matches!(
        request(&mut simulation, client, put("a", "1")),
        ClientResponse::Done(Response::Done { existed: false, .. })
    ));
    assert_eq!(
        request(&mut simulation, client, ClientRequest::Get("a".into())),
        ClientResponse::Value(Some("1".into()))
    );
    run_for(&mut simulation, 200 * MS);
    for id in servers(3) {
        assert_eq!(value(&simulation, id, "a"), Some("1".into()), "{id}");
    }
}

#[test]
fn acknowledged_writes_survive_a_power_failure_of_all_servers() {
    for seed in 0..50 {
        let mut simulation = simulation(seed, 3, spec());
        elect_leader(&mut simulation);
        let client = simulation.client(None);
        execute(&mut simulation, client, put("a", "1"));
        for id in servers(3) {
            assert!(simulation.cut_power(id));
        }
        for id in servers(3) {
            simulation.start(id).unwrap();
        }
        elect_leader(&mut simulation);
        let read = request(&mut simulation, client, ClientRequest::Get("a".into()));
        assert_eq!(read, ClientResponse::Value(Some("1".into())), "seed {seed}");
    }
}

/// A follower is killed between a write and its sync. It restarts, reads the entry from the page cache, and
/// acknowledges it, so the client is told that its write is done. Then the follower's machine loses power, and the
/// old leader stays down.
#[test]
fn entries_acknowledged_after_a_restart_survive_a_power_failure() {
    let mut acknowledged = 0;
    for seed in 0..100 {
        let mut simulation = simulation(seed, 3, spec());
        let leader = elect_leader(&mut simulation);
        let mut others = servers(3).into_iter().filter(|id| *id != leader);
        let follower = others.next().unwrap();
        let other = others.next().unwrap();
        simulation.stop(other);
        let client = simulation.client(Some(leader));
        let before = simulation.status(follower).unwrap().last;

        // Use no session, so that the request is a single entry. The sync of a second entry would also make the first
        // one durable, and so hide a missing sync.
        simulation.request(client, put_once("a"));
        while simulation.status(follower).unwrap().last == before {
            run_for(&mut simulation, 10);
        }

        // The seed varies the moment of the kill. Only runs in which the client's write succeeds prove anything.
        run_for(&mut simulation, seed * 5);
        simulation.kill(follower);
        simulation.start(follower).unwrap();
        let answered = simulation.run(Time(simulation.now().0 + SECOND));
        if !answered.is_some_and(|answered| matches!(answered.response, ClientResponse::Done(_))) {
            continue;
        }
        acknowledged += 1;

        // `other` never had the entry, so the read finds the value only if the follower has kept it.
        simulation.kill(leader);
        simulation.cut_power(follower);
        simulation.start(follower).unwrap();
        simulation.start(other).unwrap();
        elect_leader(&mut simulation);
        let reader = simulation.client(None);
        let read = request(&mut simulation, reader, ClientRequest::Get("a".into()));
        assert_eq!(read, ClientResponse::Value(Some("1".into())), "seed {seed}");
    }
    assert!(acknowledged > 50, "{acknowledged}");
}

#[test]
fn a_power_failure_may_lose_unsynced_writes() {
    let mut lost = 0;
    for seed in 0..20 {
        let mut simulation = simulation(seed, 1, spec());
        elect_leader(&mut simulation);
        let client = simulation.client(None);
        simulation.request(client, put("a", "1"));
        // The write has reached the disk, but is not synced.
        run_for(&mut simulation, 450);
        simulation.cut_power(ServerId(1));
        assert!(matches!(
            simulation
                .run(Time(simulation.now().0 + 10 * SECOND))
                .unwrap()
                .response,
            ClientResponse::Unknown(_) | ClientResponse::NotDone(_)
        ));
        simulation.start(ServerId(1)).unwrap();
        elect_leader(&mut simulation);
        lost += u32::from(value(&simulation, ServerId(1), "a").is_none());
    }
    assert!(lost > 0);
}

#[test]
fn a_crashed_leader_is_replaced() {
    let mut simulation = simulation(2, 3, spec());
    let first = elect_leader(&mut simulation);
    let term = simulation.status(first).unwrap().term;
    simulation.kill(first);
    let second = elect_leader(&mut simulation);
    assert!(second != first && simulation.status(second).unwrap().term > term);
    let notes = simulation.take_events();
    let became_leader = |note: &&raftlab_api::event::Event| note.role() == Some(Role::Leader);
    assert_eq!(notes.iter().filter(became_leader).count(), 2, "{notes:?}");
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let run = |seed| {
        let mut simulation = simulation(seed, 3, spec());
        let first = elect_leader(&mut simulation);
        let client = simulation.client(None);
        request(&mut simulation, client, put("a", "1"));
        simulation.kill(first);
        elect_leader(&mut simulation);
        simulation.start(first).unwrap();
        request(&mut simulation, client, put("b", "2"));
        run_for(&mut simulation, SECOND);
        (
            simulation.fingerprint(),
            simulation.events(),
            simulation.now(),
        )
    };
    assert_eq!(run(7), run(7));
    assert_ne!(run(7).0, run(8).0);
}

#[test]
fn a_partitioned_leader_is_replaced_and_steps_down() {
    let mut simulation = simulation(3, 3, spec());
    let first = elect_leader(&mut simulation);
    isolate(&mut simulation, first);

    run_for(&mut simulation, 4 * SECOND);
    let second = leader(&simulation).unwrap();
    assert_ne!(second, first);
    assert_eq!(simulation.status(first).unwrap().role, Role::PreCandidate);
    assert!(
        simulation
            .server(first)
            .unwrap()
            .fired
            .count(Fault::LinkCut)
            > 0
    );

    simulation.heal();
    run_for(&mut simulation, 2 * SECOND);
    assert_eq!(simulation.status(first).unwrap().leader, Some(second));
}

#[test]
fn a_stalled_write_finishes_when_the_disk_is_healed() {
    let mut simulation = simulation(4, 1, spec());
    elect_leader(&mut simulation);
    let client = simulation.client(None);
    simulation.set_disk(
        ServerId(1),
        DiskFault {
            stall: true,
            ..DiskFault::default()
        },
    );

    simulation.request_with_timeout(client, put("a", "1"), Span(60 * SECOND));
    run_for(&mut simulation, 30 * SECOND);
    assert_eq!(
        simulation
            .server(ServerId(1))
            .unwrap()
            .fired
            .count(Fault::DiskStall),
        1
    );

    simulation.heal();
    assert!(matches!(
        simulation.run(Time(100 * SECOND)).unwrap().response,
        ClientResponse::Done(_)
    ));
}

#[test]
fn a_paused_server_catches_up_afterwards() {
    let mut simulation = simulation(5, 3, spec());
    let first = elect_leader(&mut simulation);
    assert!(simulation.pause(first, Span(3 * SECOND)));
    run_for(&mut simulation, 2_900 * MS);
    let second = leader(&simulation).unwrap();
    assert!(simulation.status(first).is_none() && second != first);
    run_for(&mut simulation, 200 * MS);
    assert_eq!(simulation.status(first).unwrap().role, Role::Follower);
}

/// A follower's clock runs 50 times too fast, so its election timer expires between two heartbeats. Each time, it asks
/// for pre-votes.
#[test]
fn timers_fire_early_on_a_fast_clock() {
    let mut simulation = simulation(6, 3, spec());
    let leader = elect_leader(&mut simulation);
    let follower = servers(3).into_iter().find(|id| *id != leader).unwrap();
    let pre_votes = |simulation: &Simulation, of: ServerId| {
        let sent = simulation
            .server(of)
            .unwrap()
            .traffic
            .sent_by_kind()
            .find(|(kind, _)| *kind == "pre_vote");
        sent.unwrap().1
    };
    let follower_before = pre_votes(&simulation, follower);
    let leader_before = pre_votes(&simulation, leader);

    let rate_ppm = 50_000_000;
    simulation.set_clock(follower, rate_ppm);
    run_for(&mut simulation, SECOND);

    let fired = &simulation.server(follower).unwrap().fired;
    assert!(fired.count(Fault::ClockRate) > 0);
    let follower_after = pre_votes(&simulation, follower);
    assert!(follower_after > follower_before + 10, "{follower_after}");
    assert_eq!(
        pre_votes(&simulation, leader),
        leader_before,
        "no other server starts a pre-vote"
    );
}

#[test]
fn a_flipped_bit_is_detected_or_harmless() {
    let mut refused = 0;
    for seed in 0..30 {
        let mut simulation = simulation(seed, 1, spec());
        elect_leader(&mut simulation);
        let client = simulation.client(None);
        request(&mut simulation, client, put("a", "1"));
        assert_eq!(
            simulation.damage_log(ServerId(1), Damage::Bit),
            None,
            "the server is running"
        );

        simulation.stop(ServerId(1));
        assert!(simulation.damage_log(ServerId(1), Damage::Bit).is_some());
        match simulation.start(ServerId(1)) {
            Err(StartError::Log(_)) => refused += 1,
            Err(other) => panic!("{other}"),
            Ok(()) => {
                elect_leader(&mut simulation);
                assert_eq!(
                    value(&simulation, ServerId(1), "a"),
                    Some("1".into()),
                    "seed {seed}"
                );
            }
        }
    }
    assert!(refused > 10, "{refused}");
}

#[test]
fn a_server_joins_and_becomes_a_voter() {
    let mut simulation = simulation(8, 3, spec());
    elect_leader(&mut simulation);
    let n4 = ServerId(4);
    let client = simulation.client(None);
    request(&mut simulation, client, put("a", "1"));

    simulation.add(n4, JoinMode::Joining);
    simulation.start(n4).unwrap();
    let changes = [
        raftlab_core::Change::AddLearner(n4),
        raftlab_core::Change::Promote(n4),
    ];
    for change in changes {
        assert_eq!(
            request(&mut simulation, client, ClientRequest::Change(change)),
            ClientResponse::Changed
        );
        run_for(&mut simulation, 500 * MS);
    }

    let status = simulation.status(n4).unwrap();
    assert_eq!(
        (
            status.membership.voters().len(),
            value(&simulation, n4, "a")
        ),
        (4, Some("1".into()))
    );
}

/// Returns settings with this election timeout, for lease reads or `ReadIndex`.
fn settings(election: Span, has_lease: bool) -> Spec {
    let lease = Lease {
        promise: election,
        drift: Span(election.0 / 10),
    };
    let reads = if has_lease {
        ReadMode::Lease(lease)
    } else {
        ReadMode::Index
    };
    let timing = Timing::new(Span(50 * MS), election).unwrap();
    Spec {
        features: Features {
            reads,
            ..spec().features
        },
        timing,
        ..spec()
    }
}

/// Both followers restart, one after the other, with a shorter election timeout. Some time later the leader is
/// partitioned. The followers must not elect another leader while the old one has a lease.
///
/// A short time shows whether the followers keep the promises from before their restart. A long time shows whether
/// the leader relies on more than they promise now.
#[test]
fn a_rolling_restart_with_new_settings_causes_no_stale_read() {
    // Each case says whether the followers' new settings still use leases, and how much later the partition comes.
    let cases = [
        (true, 200 * MS),
        (true, 2 * SECOND),
        (false, 200 * MS),
        (false, 2 * SECOND),
    ];
    for (seed, (has_lease, later)) in (0..10).flat_map(|seed| cases.map(|case| (seed, case))) {
        let mut simulation = simulation(seed, 3, settings(Span(3 * SECOND), true));
        let old = elect_leader(&mut simulation);
        let writer = simulation.client(None);
        let reader = simulation.client(Some(old));
        execute(&mut simulation, writer, put("a", "1"));

        simulation.set_spec(settings(Span(300 * MS), has_lease));
        let followers: Vec<_> = servers(3).into_iter().filter(|id| *id != old).collect();
        for follower in &followers {
            simulation.stop(*follower);
            simulation.start(*follower).unwrap();
            run_for(&mut simulation, 200 * MS);
        }
        run_for(&mut simulation, later);
        assert_eq!(leader(&simulation), Some(old), "seed {seed}");

        // Cut off the old leader, and let the others commit a new value.
        isolate(&mut simulation, old);
        simulation.request_with_timeout(writer, put("a", "2"), Span(8 * SECOND));
        let written = simulation
            .run(Time(simulation.now().0 + 10 * SECOND))
            .unwrap()
            .response;
        assert!(
            matches!(written, ClientResponse::Done(_)),
            "seed {seed}: {written:?}"
        );

        simulation.request_with_timeout(reader, ClientRequest::Get("a".into()), Span(100 * MS));
        let read = simulation
            .run(Time(simulation.now().0 + SECOND))
            .unwrap()
            .response;
        let message =
            format!("{old} answered {read:?} (seed {seed}, lease {has_lease}, {later} us later)");
        assert!(matches!(read, ClientResponse::NotDone(_)), "{message}");
    }
}

/// A leader sends the next snapshot chunk when its retry timer fires. If every new command restarted that timer, a
/// follower would receive no snapshot as long as clients are active.
#[test]
fn a_snapshot_is_sent_while_clients_are_active() {
    let mut simulation = simulation(
        9,
        3,
        Spec {
            compaction: Some(raftlab_core::Compaction::Entries(50)),
            ..spec()
        },
    );
    let first = elect_leader(&mut simulation);
    let others: Vec<_> = servers(3).into_iter().filter(|id| *id != first).collect();
    let next = others[0];
    let away = others[1];

    // Make `next` the leader, and drop the replies of `away`. A new leader only probes a follower until it gets a
    // reply, so `away` falls behind. The probes still keep `away` from starting an election.
    simulation.set_link(away, first, cut());
    simulation.set_link(away, next, cut());
    let client = simulation.client(None);
    assert_eq!(
        request(&mut simulation, client, ClientRequest::Transfer(next)),
        ClientResponse::Changed
    );

    let write = |simulation: &mut Simulation, count: u32| {
        for number in 0..count {
            // Commands arrive more often than heartbeats.
            execute(simulation, client, put("a", &number.to_string()));
            run_for(simulation, 20 * MS);
        }
    };

    // Write so much that the leader compacts entries which `away` has not acknowledged.
    write(&mut simulation, 100);

    // Now `away` can catch up only by a snapshot, and must do so while the writes go on.
    simulation.heal();
    write(&mut simulation, 50);
    let commit = |id| simulation.status(id).unwrap().commit.0;
    let behind = commit(next) - commit(away);
    assert!(behind < 3, "{behind} entries behind");
}

/// A client writes increasing numbers, and reads each one back, while servers lose power, the network loses,
/// duplicates and reorders messages, and disks are slow.
#[test]
fn acknowledged_writes_survive_crashes_lost_messages_and_slow_disks() {
    for (seed, disk_io) in
        (0..5).flat_map(|seed| [(seed, DiskIo::Parallel), (seed, DiskIo::Inline)])
    {
        let spec = Spec {
            disk_io,
            compaction: Some(raftlab_core::Compaction::Entries(25)),
            ..spec()
        };
        let mut simulation = simulation(seed, 3, spec);
        make_unreliable(&mut simulation);

        let client = simulation.client(None);
        let respond = |simulation: &mut Simulation, request| {
            simulation.request_with_timeout(client, request, Span(60 * SECOND));
            simulation.run(Time(u64::MAX)).unwrap().response
        };
        for count in 1..=60_u64 {
            if count.is_multiple_of(6) {
                let victim = ServerId(1 + count / 6 % 3);
                simulation.cut_power(victim);
                run_for(&mut simulation, 300 * MS);
                simulation.start(victim).unwrap();
            }

            // Only the first write may find no key. If it was executed twice, it would find its own.
            let number = count.to_string();
            let written = respond(&mut simulation, put("count", &number));
            let ClientResponse::Done(Response::Done { existed, .. }) = written else {
                panic!("seed {seed}: {written:?}");
            };
            assert_eq!(existed, count > 1, "seed {seed}");

            let read = respond(&mut simulation, ClientRequest::Get("count".into()));
            let expected = ClientResponse::Value(Some(number.as_str().into()));
            assert_eq!(read, expected, "seed {seed}");
        }

        // Without faults, all servers reach the same store, and have compacted their logs on the way.
        simulation.heal();
        run_for(&mut simulation, 5 * SECOND);
        let replica = |id| simulation.server(id).unwrap().replica().unwrap();
        for id in servers(3) {
            assert_eq!(replica(id).store(), replica(ServerId(1)).store());
            assert!(replica(id).raft().log().base().index.0 > 0);
        }
        assert_eq!(simulation.take_violations(), []);
    }
}

/// Gives each of three servers a slow disk, and links that lose, duplicate and reorder messages.
fn make_unreliable(simulation: &mut Simulation) {
    let link = LinkFault {
        drop: 0.1,
        duplicate: 0.1,
        jitter_ms: 20.0,
        ..LinkFault::default()
    };
    let disk = DiskFault {
        sync_jitter_ms: 30.0,
        ..DiskFault::default()
    };
    for from in servers(3) {
        simulation.set_disk(from, disk);
        for to in servers(3).into_iter().filter(|to| *to != from) {
            simulation.set_link(from, to, link);
        }
    }
}
