//! Servers that are left over from an earlier cluster, and servers that have moved to another address.

use std::sync::Arc;

use raftlab_api::role::Role;
use raftlab_core::{Change, Compaction, Features, ServerId};
use raftlab_replica::store::Operation;
use raftlab_sim::{
    ClientRequest, ClientResponse, Durations, Flaw, HostBugs, JoinMode, NoBugs, NoObserver,
    Simulation, Spec,
};

use crate::clients::{request, run_for};
use crate::support::{Flawed, MS, SECOND, servers, spec};

const N1: ServerId = ServerId(1);
const N2: ServerId = ServerId(2);
const N3: ServerId = ServerId(3);
const N4: ServerId = ServerId(4);
const N5: ServerId = ServerId(5);

/// Returns initial voters that are not running yet. Like real servers, they give their cluster a founding id.
fn stopped_cluster(count: u64, spec: Spec, bugs: Arc<dyn HostBugs>) -> Simulation {
    let simulation = Simulation::new(1, spec, Durations::default(), Box::new(NoObserver));
    let mut simulation = simulation.with_host_bugs(bugs).with_founding_ids();
    for id in servers(count) {
        simulation.add(id, JoinMode::InitialVoters(servers(count)));
    }
    simulation
}

/// Returns a running cluster whose servers have all heard of each other's writes.
fn cluster(count: u64, spec: Spec, bugs: Arc<dyn HostBugs>) -> Simulation {
    let mut simulation = stopped_cluster(count, spec, bugs);
    start(&mut simulation, &servers(count));
    assert!(works(&mut simulation, &servers(count)));
    simulation
}

/// Starts servers, and gives them time to elect a leader.
fn start(simulation: &mut Simulation, ids: &[ServerId]) {
    for id in ids {
        simulation.start(*id).unwrap();
    }
    run_for(simulation, 10 * SECOND);
}

/// Stops all servers, and sets up an empty cluster on the first `count` machines. The others keep their disks.
fn set_up_new_cluster(simulation: &mut Simulation, count: u64) {
    let all: Vec<_> = simulation.servers().map(|server| server.id).collect();
    for id in all {
        simulation.stop(id);
    }
    // Let the old cluster's last datagrams get lost.
    run_for(simulation, SECOND);

    for id in servers(count) {
        simulation.wipe_disk(id);
        simulation.set_join_mode(id, JoinMode::InitialVoters(servers(count)));
    }
}

fn leader_among(simulation: &Simulation, members: &[ServerId]) -> Option<ServerId> {
    let mut statuses = members.iter().filter_map(|id| simulation.status(*id));
    let leader = statuses.find(|status| status.role == Role::Leader)?;
    Some(leader.server)
}

/// Returns whether one of these servers leads, and all of them apply a new write.
fn works(simulation: &mut Simulation, members: &[ServerId]) -> bool {
    let Some(leader) = leader_among(simulation, members) else {
        return false;
    };
    let put = Operation::Put {
        key: "x".into(),
        value: "1".into(),
    };
    let client = simulation.client(Some(leader));
    let response = request(simulation, client, ClientRequest::Execute(put));
    run_for(simulation, 2 * SECOND);

    let applied = |id: ServerId| simulation.status(id).map(|status| status.applied);
    matches!(response, ClientResponse::Done(_))
        && members.iter().all(|id| applied(*id) == applied(leader))
}

/// Sends an operator's request, which must succeed.
fn change(simulation: &mut Simulation, change: ClientRequest) {
    let client = simulation.client(None);
    assert_eq!(request(simulation, client, change), ClientResponse::Changed);
    run_for(simulation, SECOND);
}

/// The old n3 has the name and the address of a member of the new cluster, and remembers writes of n1 and n2.
#[test]
fn the_founding_id_keeps_an_old_namesake_from_stopping_a_new_cluster() {
    let survives = |bugs| {
        let mut simulation = cluster(3, spec(), bugs);
        simulation.copy_disk(N3);
        set_up_new_cluster(&mut simulation, 3);
        start(&mut simulation, &[N1, N2]);

        simulation.restore_disk(N3);
        start(&mut simulation, &[N3]);
        works(&mut simulation, &[N1, N2])
    };
    assert!(survives(Arc::new(NoBugs)));
    assert!(!survives(Arc::new(Flawed(Flaw::HidesFoundingId))));
}

/// The old n5 runs before the new servers have a founding id, and remembers writes of all of them.
#[test]
fn a_server_that_is_no_member_cannot_accuse_a_new_cluster() {
    let survives = |bugs| {
        let mut simulation = cluster(5, spec(), bugs);
        set_up_new_cluster(&mut simulation, 3);
        start(&mut simulation, &[N5, N1, N2, N3]);
        works(&mut simulation, &servers(3))
    };
    assert!(survives(Arc::new(NoBugs)));
    assert!(!survives(Arc::new(Flawed(Flaw::TakesSendersForMembers))));
}

#[test]
fn an_old_machine_does_not_stop_a_running_cluster() {
    let mut simulation = cluster(5, spec(), Arc::new(NoBugs));
    set_up_new_cluster(&mut simulation, 3);
    start(&mut simulation, &servers(3));
    start(&mut simulation, &[N5]);
    assert!(works(&mut simulation, &servers(3)));
}

#[test]
fn an_old_machine_with_an_empty_disk_does_not_depose_a_leader() {
    let without_pre_vote = Spec {
        features: Features::default(),
        ..spec()
    };
    let mut simulation = cluster(4, without_pre_vote, Arc::new(NoBugs));
    set_up_new_cluster(&mut simulation, 3);
    start(&mut simulation, &servers(3));
    let term = simulation.status(N1).unwrap().term;

    simulation.wipe_disk(N4);
    start(&mut simulation, &[N4]);
    assert!(
        simulation.status(N4).unwrap().term > term,
        "it has asked for votes in newer terms"
    );
    assert_eq!(simulation.status(N1).unwrap().term, term);
}

/// With its own vote and those of the two new servers, n4 would have a majority of its five.
#[test]
fn an_old_machine_with_an_empty_disk_does_not_lead_a_new_cluster() {
    let mut simulation = cluster(5, spec(), Arc::new(NoBugs));
    set_up_new_cluster(&mut simulation, 2);
    simulation.wipe_disk(N4);
    simulation.start(N4).unwrap();
    run_for(&mut simulation, 900 * MS);

    start(&mut simulation, &[N1, N2]);
    assert!(works(&mut simulation, &[N1, N2]));
}

#[test]
fn the_old_addresses_in_the_log_do_not_stop_a_cluster_that_has_moved() {
    // With snapshots, a server knows the old addresses from its start on.
    let with_snapshots = Spec {
        compaction: Some(Compaction::Entries(1)),
        ..spec()
    };
    let works_after_move = |bugs| {
        let mut simulation = cluster(3, with_snapshots, bugs);
        // A leader puts its address into the log.
        for id in servers(3) {
            change(&mut simulation, ClientRequest::Transfer(id));
        }

        for id in servers(3) {
            simulation.relocate(id, 1);
        }
        start(&mut simulation, &servers(3));
        works(&mut simulation, &servers(3))
    };
    assert!(works_after_move(Arc::new(NoBugs)));
    assert!(!works_after_move(Arc::new(Flawed(
        Flaw::PrefersLoggedAddresses
    ))));
}

/// The leader knows only the old address of n2, and n2 knows none of the leader.
#[test]
fn a_server_that_has_moved_finds_a_leader_that_joined_later() {
    let mut simulation = cluster(3, spec(), Arc::new(NoBugs));
    simulation.stop(N2);
    simulation.add(N4, JoinMode::Joining);
    start(&mut simulation, &[N4]);
    change(
        &mut simulation,
        ClientRequest::Change(Change::AddLearner(N4)),
    );
    change(&mut simulation, ClientRequest::Change(Change::Promote(N4)));
    change(&mut simulation, ClientRequest::Transfer(N4));

    simulation.relocate(N2, 1);
    start(&mut simulation, &[N2]);
    assert!(works(&mut simulation, &servers(4)));
}

#[test]
fn a_server_can_move_before_it_has_heard_of_the_founding_id() {
    let mut simulation = stopped_cluster(3, spec(), Arc::new(NoBugs));
    start(&mut simulation, &[N1, N2]);
    assert!(works(&mut simulation, &[N1, N2]));

    simulation.relocate(N3, 1);
    start(&mut simulation, &[N3]);
    assert!(works(&mut simulation, &servers(3)));
}
