//! A leader hands over before it stops or loses its vote.

use std::sync::Arc;

use raftlab_api::chaos::DiskFault;
use raftlab_core::{Change, ServerId};
use raftlab_sim::{ClientRequest, ClientResponse, NoBugs, Simulation};

use crate::clients::{request, run_for};
use crate::support::{MS, SECOND, elect_leader, leader, servers, spec, start_cluster};

/// Returns an idle cluster of this size, and its leader.
fn idle_cluster(size: u64) -> (Simulation, ServerId) {
    let mut simulation = start_cluster(1, size, spec(), Arc::new(NoBugs));
    let leader = elect_leader(&mut simulation);
    run_for(&mut simulation, SECOND);
    (simulation, leader)
}

fn is_handing_over(simulation: &Simulation, id: ServerId) -> bool {
    simulation
        .server(id)
        .unwrap()
        .replica()
        .unwrap()
        .is_handing_over()
}

#[test]
fn a_leader_has_a_successor_before_it_loses_its_vote() {
    for change in [Change::Remove, Change::Demote] {
        let (mut simulation, old) = idle_cluster(3);
        let client = simulation.client(None);
        let began = simulation.now();

        let response = request(&mut simulation, client, ClientRequest::Change(change(old)));
        assert_eq!(response, ClientResponse::Changed);
        assert!(leader(&simulation).is_some_and(|new| new != old));
        assert!(simulation.now().0 - began.0 < 200 * MS);
        assert_eq!(simulation.take_violations(), []);
    }
}

#[test]
fn a_stopping_leader_passes_over_a_follower_that_has_just_died() {
    for dead in servers(5) {
        let (mut simulation, old) = idle_cluster(5);
        if dead == old {
            continue;
        }
        simulation.kill(dead);
        simulation.prepare_stop(old);

        run_for(&mut simulation, 300 * MS);
        assert!(!is_handing_over(&simulation, old));
        assert!(leader(&simulation).is_some_and(|new| new != old));
    }
}

#[test]
fn a_hand_over_that_fails_ends_after_an_election_timeout() {
    let (mut simulation, old) = idle_cluster(3);
    // The followers still answer heartbeats, but cannot store a vote.
    let stalled = DiskFault {
        stall: true,
        ..DiskFault::default()
    };
    for id in servers(3) {
        simulation.set_disk(id, stalled);
    }
    simulation.prepare_stop(old);

    run_for(&mut simulation, 900 * MS);
    assert!(is_handing_over(&simulation, old));
    run_for(&mut simulation, 200 * MS);
    assert!(!is_handing_over(&simulation, old));
}
