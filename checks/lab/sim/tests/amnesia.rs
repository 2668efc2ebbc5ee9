//! Servers that have lost synced writes, and removed servers. Losses are compared with hosts that trust their disks.

use std::sync::Arc;

use raftlab_api::chaos::Damage;
use raftlab_api::role::Role;
use raftlab_core::{Change, ServerId};
use raftlab_replica::storage::wal;
use raftlab_replica::store::Operation;
use raftlab_sim::{
    ClientRequest, ClientResponse, Durations, Flaw, HostBugs, JoinMode, NoBugs, NoObserver,
    Refusal, Simulation, Spec,
};

use crate::clients::{request, run_for};
use crate::faults::cut;
use crate::support::{Flawed, SECOND, elect_leader, servers, spec, start_cluster};

fn ask(simulation: &mut Simulation, client_request: ClientRequest) -> ClientResponse {
    let client = simulation.client(None);
    request(simulation, client, client_request)
}

fn put(simulation: &mut Simulation, value: &str) {
    let response = ask(
        simulation,
        ClientRequest::Execute(Operation::Put {
            key: "x".into(),
            value: value.into(),
        }),
    );
    assert!(matches!(response, ClientResponse::Done(_)), "{response:?}");
}

fn get(simulation: &mut Simulation) -> ClientResponse {
    ask(simulation, ClientRequest::Get("x".into()))
}

fn value(value: &str) -> ClientResponse {
    ClientResponse::Value(Some(value.into()))
}

/// Returns a cluster of three that has written "1", its leader, and its two followers.
fn cluster(seed: u64, bugs: Arc<dyn HostBugs>) -> (Simulation, [ServerId; 3]) {
    let mut simulation = start_cluster(
        seed,
        3,
        Spec {
            compaction: Some(raftlab_core::Compaction::Entries(5)),
            ..spec()
        },
        bugs,
    );
    let leader = elect_leader(&mut simulation);
    put(&mut simulation, "1");
    let followers: Vec<_> = servers(3).into_iter().filter(|id| *id != leader).collect();
    (simulation, [leader, followers[0], followers[1]])
}

fn refusal(simulation: &Simulation, id: ServerId) -> Option<Refusal> {
    assert_eq!(
        simulation
            .servers()
            .find_map(|server| server.failure.as_ref()),
        None
    );
    simulation.server(id).unwrap().refusal
}

/// The leader and one follower acknowledge "3". That follower loses its data, and returns together with the other one.
fn lose_after_commit(
    seed: u64,
    bugs: Arc<dyn HostBugs>,
    lose: fn(&mut Simulation, ServerId) -> bool,
) -> (Simulation, [ServerId; 3]) {
    let (mut simulation, all @ [_, victim, behind]) = cluster(seed, bugs);
    simulation.copy_disk(victim);
    put(&mut simulation, "2");
    run_for(&mut simulation, 2 * SECOND);
    simulation.cut_power(behind);
    put(&mut simulation, "3");
    for &id in &all {
        simulation.cut_power(id);
    }
    assert!(lose(&mut simulation, victim));
    simulation.start(victim).unwrap();
    simulation.start(behind).unwrap();
    run_for(&mut simulation, 5 * SECOND);
    (simulation, all)
}

#[test]
fn an_empty_or_old_disk_costs_no_acknowledged_write() {
    let losses = [Simulation::wipe_disk, Simulation::restore_disk];
    for (seed, lose) in (0..10).zip(losses.into_iter().cycle()) {
        let (mut simulation, _) =
            lose_after_commit(seed, Arc::new(Flawed(Flaw::TrustsDisks)), lose);
        assert_eq!(
            get(&mut simulation),
            value("2"),
            "without the guard, the write is lost"
        );

        let (mut simulation, [leader, victim, _]) = lose_after_commit(seed, Arc::new(NoBugs), lose);
        assert_eq!(refusal(&simulation, victim), Some(Refusal::Amnesia));
        assert!(matches!(get(&mut simulation), ClientResponse::NotDone(_)));
        simulation.start(leader).unwrap();
        elect_leader(&mut simulation);
        assert_eq!(get(&mut simulation), value("3"));
    }
}

/// The leader and one follower acknowledge "2". Both lose their disks, and return beside the other follower.
fn lose_majority(bugs: Arc<dyn HostBugs>) -> (Simulation, [ServerId; 2]) {
    let (mut simulation, [leader, follower, survivor]) = cluster(1, bugs);
    run_for(&mut simulation, 2 * SECOND);
    simulation.cut_power(survivor);
    put(&mut simulation, "2");
    for lost in [leader, follower] {
        simulation.cut_power(lost);
        simulation.wipe_disk(lost);
    }

    for id in [survivor, leader, follower] {
        simulation.start(id).unwrap();
    }
    run_for(&mut simulation, 5 * SECOND);
    (simulation, [leader, follower])
}

#[test]
fn a_survivor_remembers_its_peers_after_a_majority_has_lost_its_disks() {
    let (mut simulation, _) = lose_majority(Arc::new(Flawed(Flaw::ForgetsPeersAfterLostMajority)));
    assert_eq!(
        get(&mut simulation),
        value("1"),
        "with the bug, the write is lost"
    );

    let (mut simulation, lost) = lose_majority(Arc::new(NoBugs));
    for id in lost {
        assert_eq!(refusal(&simulation, id), Some(Refusal::Amnesia));
    }
    assert!(matches!(get(&mut simulation), ClientResponse::NotDone(_)));
}

/// The leader and one follower acknowledge "2". That follower returns from an old copy, and is refused. It is started
/// again while only the other follower runs, which has heard of none of the lost writes.
fn restart_refused_server(bugs: Arc<dyn HostBugs>) -> Simulation {
    let (mut simulation, [leader, victim, behind]) = cluster(1, bugs);
    run_for(&mut simulation, 2 * SECOND);
    simulation.cut_power(behind);
    simulation.copy_disk(victim);
    put(&mut simulation, "2");

    simulation.cut_power(victim);
    simulation.restore_disk(victim);
    simulation.start(victim).unwrap();
    run_for(&mut simulation, SECOND);
    assert_eq!(refusal(&simulation, victim), Some(Refusal::Amnesia));

    simulation.cut_power(leader);
    simulation.start(behind).unwrap();
    let _ = simulation.start(victim);
    run_for(&mut simulation, 5 * SECOND);
    simulation
}

#[test]
fn a_refused_server_stays_refused_while_its_witness_is_down() {
    let mut simulation = restart_refused_server(Arc::new(Flawed(Flaw::ForgetsRefusal)));
    assert_eq!(
        get(&mut simulation),
        value("1"),
        "with the bug, the write is lost"
    );

    let mut simulation = restart_refused_server(Arc::new(NoBugs));
    assert!(matches!(get(&mut simulation), ClientResponse::NotDone(_)));
}

/// The witness cannot tell the server, so it keeps running. Its messages must not count all the same.
#[test]
fn a_server_that_cannot_be_told_gets_no_vote_counted() {
    let (mut simulation, [leader, victim, behind]) = cluster(1, Arc::new(NoBugs));
    simulation.stop(leader);
    simulation.stop(victim);
    simulation.set_link(behind, victim, cut());
    simulation.wipe_disk(victim);
    simulation.set_spec(Spec {
        features: raftlab_core::Features::default(),
        ..spec()
    });

    simulation.start(victim).unwrap();
    let term = simulation.status(behind).unwrap().term;
    run_for(&mut simulation, 20 * SECOND);
    assert!(
        simulation.status(victim).unwrap().term > term,
        "it has asked for votes in newer terms"
    );
    assert_eq!(simulation.status(behind).unwrap().term, term);
}

/// Its own writes take the server past the number that the leader knows.
#[test]
fn an_old_copy_is_refused_however_much_it_has_written_since() {
    let (mut simulation, [leader, victim, other]) = cluster(2, Arc::new(NoBugs));
    simulation.copy_disk(victim);
    put(&mut simulation, "2");
    run_for(&mut simulation, SECOND);
    simulation.stop(victim);
    simulation.restore_disk(victim);

    // The victim hears from no peer, and saves a new term for each election that it starts.
    for peer in [leader, other] {
        simulation.set_link(peer, victim, cut());
    }
    simulation.set_spec(Spec {
        features: raftlab_core::Features::default(),
        ..spec()
    });
    for _ in 0..3 {
        simulation.start(victim).unwrap();
        run_for(&mut simulation, 20 * SECOND);
        assert!(simulation.stop(victim));
    }

    simulation.heal();
    simulation.start(victim).unwrap();
    run_for(&mut simulation, SECOND);
    assert_eq!(refusal(&simulation, victim), Some(Refusal::Amnesia));
    assert_eq!(simulation.status(leader).unwrap().role, Role::Leader);
}

#[test]
fn a_server_returns_once_its_disk_is_mounted_again() {
    let (mut simulation, [leader, victim, _]) = cluster(3, Arc::new(NoBugs));
    simulation.stop(victim);
    simulation.copy_disk(victim);
    simulation.wipe_disk(victim);
    simulation.start(victim).unwrap();
    run_for(&mut simulation, SECOND);
    assert_eq!(refusal(&simulation, victim), Some(Refusal::Amnesia));
    simulation.restore_disk(victim);
    simulation.start(victim).unwrap();
    put(&mut simulation, "2");
    run_for(&mut simulation, SECOND);
    assert_eq!(
        simulation.status(victim).unwrap().applied,
        simulation.status(leader).unwrap().applied
    );
}

/// The mount is missing while only a server runs that has never heard of the real disk.
#[test]
fn an_empty_start_that_wrote_nothing_does_not_discredit_the_real_disk() {
    let mut simulation = Simulation::new(8, spec(), Durations::default(), Box::new(NoObserver));
    let victim = ServerId(2);
    let late = ServerId(5);
    for id in servers(5) {
        simulation.add(id, JoinMode::InitialVoters(servers(5)));
    }
    for id in servers(4) {
        simulation.start(id).unwrap();
    }
    elect_leader(&mut simulation);
    put(&mut simulation, "1");
    for id in servers(4) {
        simulation.stop(id);
    }

    // The victim runs with an empty disk, beside the server that has never met it.
    simulation.copy_disk(victim);
    simulation.wipe_disk(victim);
    for id in [victim, late] {
        simulation.start(id).unwrap();
    }
    run_for(&mut simulation, 3 * SECOND);

    simulation.stop(victim);
    simulation.restore_disk(victim);
    // A majority needs both of them.
    for id in [ServerId(1), victim] {
        simulation.start(id).unwrap();
    }
    elect_leader(&mut simulation);
    assert_eq!(get(&mut simulation), value("1"));
    assert_eq!(refusal(&simulation, victim), None);
}

/// One peer knows only of an early incarnation, the other of the last one.
#[test]
fn a_peer_that_missed_many_restarts_accepts_the_server() {
    let (mut simulation, [leader, restarting, absent]) = cluster(4, Arc::new(NoBugs));
    simulation.cut_power(absent);
    for _ in 0..4 {
        simulation.cut_power(restarting);
        simulation.start(restarting).unwrap();
        elect_leader(&mut simulation);
        put(&mut simulation, "2");
    }
    simulation.stop(leader);
    simulation.start(absent).unwrap();
    elect_leader(&mut simulation);
    assert_eq!(get(&mut simulation), value("2"));
    assert_eq!(refusal(&simulation, restarting), None);
}

#[test]
fn a_damaged_log_is_refused_without_any_peer() {
    for damage in [Damage::Zeros, Damage::LastSegment] {
        let mut simulation = start_cluster(
            5,
            1,
            Spec {
                segment_bytes: 1024,
                ..spec()
            },
            Arc::new(NoBugs),
        );
        let sole = elect_leader(&mut simulation);
        for _ in 0..30 {
            put(&mut simulation, "1");
        }

        simulation.stop(sole);
        simulation.damage_log(sole, damage).unwrap();
        simulation.start(sole).unwrap_err();
        assert_eq!(refusal(&simulation, sole), Some(Refusal::DamagedLog));
    }
}

/// The damage does not come from the simulation's faults, just as if the server had written it.
#[test]
fn a_refusal_to_start_without_an_injected_fault_is_a_failure() {
    let (mut simulation, [_, server, _]) = cluster(7, Arc::new(NoBugs));
    simulation.stop(server);
    wal::inject(Damage::Zeros, simulation.server(server).unwrap().disk(), 0).unwrap();
    simulation.start(server).unwrap_err();
    let server = simulation.server(server).unwrap();
    assert_eq!((server.refusal, server.failure.is_some()), (None, true));
}

/// The new leader has joined later, from a snapshot, and never had the removed server in a configuration.
#[test]
fn no_leader_adds_a_removed_server_again() {
    let (mut simulation, [_, removed, _]) = cluster(6, Arc::new(NoBugs));
    let new = ServerId(4);
    assert_eq!(
        ask(
            &mut simulation,
            ClientRequest::Change(Change::Remove(removed))
        ),
        ClientResponse::Changed
    );
    simulation.remove(removed);

    // More writes let the servers take snapshots, so that the new one gets no entry about the removal.
    for _ in 0..10 {
        put(&mut simulation, "2");
    }
    simulation.add(new, JoinMode::Joining);
    simulation.start(new).unwrap();

    let steps = [
        ClientRequest::Change(Change::AddLearner(new)),
        ClientRequest::Change(Change::Promote(new)),
        ClientRequest::Transfer(new),
    ];
    for step in steps {
        assert_eq!(ask(&mut simulation, step), ClientResponse::Changed);
        run_for(&mut simulation, SECOND);
        let again = ask(
            &mut simulation,
            ClientRequest::Change(Change::AddLearner(removed)),
        );
        assert!(matches!(again, ClientResponse::NotDone(_)), "{again:?}");
    }
    assert_eq!(elect_leader(&mut simulation), new);
}
