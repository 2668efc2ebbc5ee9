//! Servers that have lost synced writes, and removed servers. Losses are compared with hosts that trust their disks.

use std::sync::Arc;

use raftlab_core::{Change, NodeId};
use raftlab_node::chaos::LinkFault;
use raftlab_node::kv::Operation;
use raftlab_node::role::Role;
use raftlab_node::wal::Damage;
use raftlab_sim::{
    ClientRequest, ClientResponse, Durations, HostBugs, JoinMode, NoBugs, NoObserver, Refusal, Spec, World,
};

use crate::clients::{request, run_for};
use crate::support::{SECOND, elect_leader, servers, spec, start_cluster};

#[derive(Debug)]
struct TrustsDisks;

impl HostBugs for TrustsDisks {
    fn trusts_disks(&self) -> bool {
        true
    }
}

fn ask(world: &mut World, client_request: ClientRequest) -> ClientResponse {
    let client = world.client(None);
    request(world, client, client_request)
}

fn put(world: &mut World, value: &str) {
    let response =
        ask(world, ClientRequest::Execute(Operation::Put { key: "x".into(), value: value.into() }));
    assert!(matches!(response, ClientResponse::Done(_)), "{response:?}");
}

fn get(world: &mut World) -> ClientResponse {
    ask(world, ClientRequest::Get("x".into()))
}

fn value(value: &str) -> ClientResponse {
    ClientResponse::Value(Some(value.into()))
}

/// Returns a cluster of three that has written "1", its leader, and its two followers.
fn cluster(seed: u64, bugs: Arc<dyn HostBugs>) -> (World, [NodeId; 3]) {
    let mut world = start_cluster(seed, 3, Spec { snapshot_entries: 5, ..spec() }, bugs);
    let leader = elect_leader(&mut world);
    put(&mut world, "1");
    let followers: Vec<_> = servers(3).into_iter().filter(|id| *id != leader).collect();
    (world, [leader, followers[0], followers[1]])
}

fn refusal(world: &World, id: NodeId) -> Option<Refusal> {
    assert_eq!(world.servers().find_map(|server| server.failure.as_ref()), None);
    world.server(id).unwrap().refusal
}

/// The leader and one follower acknowledge "3". That follower loses its data, and returns together with the other one.
fn lose_after_commit(
    seed: u64,
    bugs: Arc<dyn HostBugs>,
    lose: fn(&mut World, NodeId) -> bool,
) -> (World, [NodeId; 3]) {
    let (mut world, all @ [_, victim, behind]) = cluster(seed, bugs);
    world.copy_disk(victim);
    put(&mut world, "2");
    run_for(&mut world, 2 * SECOND);
    world.cut_power(behind);
    put(&mut world, "3");
    for &id in &all {
        world.cut_power(id);
    }
    assert!(lose(&mut world, victim));
    world.start(victim).unwrap();
    world.start(behind).unwrap();
    run_for(&mut world, 5 * SECOND);
    (world, all)
}

#[test]
fn an_empty_or_old_disk_costs_no_acknowledged_write() {
    for (seed, lose) in (0..10).zip([World::wipe_disk, World::restore_disk].into_iter().cycle()) {
        let (mut world, _) = lose_after_commit(seed, Arc::new(TrustsDisks), lose);
        assert_eq!(get(&mut world), value("2"), "without the guard, the write is lost");

        let (mut world, [leader, victim, _]) = lose_after_commit(seed, Arc::new(NoBugs), lose);
        assert_eq!(refusal(&world, victim), Some(Refusal::Amnesia));
        assert!(matches!(get(&mut world), ClientResponse::NotDone(_)));
        world.start(leader).unwrap();
        elect_leader(&mut world);
        assert_eq!(get(&mut world), value("3"));
    }
}

/// The witness cannot tell the server, so it keeps running. Its messages must not count all the same.
#[test]
fn a_server_that_cannot_be_told_gets_no_vote_counted() {
    let (mut world, [leader, victim, behind]) = cluster(1, Arc::new(NoBugs));
    world.stop(leader);
    world.stop(victim);
    world.set_link(behind, victim, LinkFault { cut: true, ..LinkFault::default() });
    world.wipe_disk(victim);
    world.set_spec(Spec { features: raftlab_core::Features::default(), ..spec() });
    world.start(victim).unwrap();
    let term = world.status(behind).unwrap().term;
    run_for(&mut world, 20 * SECOND);
    assert!(world.status(victim).unwrap().term > term, "it has asked for votes in newer terms");
    assert_eq!(world.status(behind).unwrap().term, term);
}

/// Its own writes take the server past the number that the leader knows.
#[test]
fn an_old_copy_is_refused_however_much_it_has_written_since() {
    let (mut world, [leader, victim, other]) = cluster(2, Arc::new(NoBugs));
    world.copy_disk(victim);
    put(&mut world, "2");
    run_for(&mut world, SECOND);
    world.stop(victim);
    world.restore_disk(victim);
    for peer in [leader, other] {
        world.set_link(peer, victim, LinkFault { cut: true, ..LinkFault::default() });
    }
    world.set_spec(Spec { features: raftlab_core::Features::default(), ..spec() });
    for _ in 0..3 {
        world.start(victim).unwrap();
        run_for(&mut world, 20 * SECOND);
        assert!(world.stop(victim));
    }
    world.heal();
    world.start(victim).unwrap();
    run_for(&mut world, SECOND);
    assert_eq!(refusal(&world, victim), Some(Refusal::Amnesia));
    assert_eq!(world.status(leader).unwrap().role, Role::Leader);
}

#[test]
fn a_server_returns_once_its_disk_is_mounted_again() {
    let (mut world, [leader, victim, _]) = cluster(3, Arc::new(NoBugs));
    world.stop(victim);
    world.copy_disk(victim);
    world.wipe_disk(victim);
    world.start(victim).unwrap();
    run_for(&mut world, SECOND);
    assert_eq!(refusal(&world, victim), Some(Refusal::Amnesia));
    world.restore_disk(victim);
    world.start(victim).unwrap();
    put(&mut world, "2");
    run_for(&mut world, SECOND);
    assert_eq!(world.status(victim).unwrap().applied, world.status(leader).unwrap().applied);
}

/// The mount is missing while only a server runs that has never heard of the real disk.
#[test]
fn an_empty_start_that_wrote_nothing_does_not_discredit_the_real_disk() {
    let mut world = World::new(8, spec(), Durations::default(), Box::new(NoObserver));
    let (victim, late) = (NodeId(2), NodeId(5));
    for id in servers(5) {
        world.add(id, JoinMode::InitialVoters(servers(5)));
    }
    for id in servers(4) {
        world.start(id).unwrap();
    }
    elect_leader(&mut world);
    put(&mut world, "1");
    for id in servers(4) {
        world.stop(id);
    }
    world.copy_disk(victim);
    world.wipe_disk(victim);
    for id in [victim, late] {
        world.start(id).unwrap();
    }
    run_for(&mut world, 3 * SECOND);
    world.stop(victim);
    world.restore_disk(victim);
    // A majority needs both of them.
    for id in [NodeId(1), victim] {
        world.start(id).unwrap();
    }
    elect_leader(&mut world);
    assert_eq!(get(&mut world), value("1"));
    assert_eq!(refusal(&world, victim), None);
}

/// One peer knows only of an early incarnation, the other of the last one.
#[test]
fn a_peer_that_missed_many_restarts_accepts_the_server() {
    let (mut world, [leader, restarting, absent]) = cluster(4, Arc::new(NoBugs));
    world.cut_power(absent);
    for _ in 0..4 {
        world.cut_power(restarting);
        world.start(restarting).unwrap();
        elect_leader(&mut world);
        put(&mut world, "2");
    }
    world.stop(leader);
    world.start(absent).unwrap();
    elect_leader(&mut world);
    assert_eq!(get(&mut world), value("2"));
    assert_eq!(refusal(&world, restarting), None);
}

#[test]
fn a_damaged_log_is_refused_without_any_peer() {
    for damage in [Damage::Zeros, Damage::LastSegment] {
        let mut world = start_cluster(5, 1, Spec { segment_bytes: 1024, ..spec() }, Arc::new(NoBugs));
        let sole = elect_leader(&mut world);
        (0..30).for_each(|_| put(&mut world, "1"));
        world.stop(sole);
        world.damage_log(sole, damage).unwrap();
        world.start(sole).unwrap_err();
        assert_eq!(refusal(&world, sole), Some(Refusal::DamagedLog));
    }
}

/// The damage does not come from the world's faults, just as if the server had written it.
#[test]
fn a_refusal_to_start_without_an_injected_fault_is_a_failure() {
    let (mut world, [_, server, _]) = cluster(7, Arc::new(NoBugs));
    world.stop(server);
    Damage::Zeros.inject(world.server(server).unwrap().disk(), 0).unwrap();
    world.start(server).unwrap_err();
    let server = world.server(server).unwrap();
    assert_eq!((server.refusal, server.failure.is_some()), (None, true));
}

/// The new leader has joined later, from a snapshot, and never had the removed server in a configuration.
#[test]
fn no_leader_adds_a_removed_server_again() {
    let (mut world, [_, removed, _]) = cluster(6, Arc::new(NoBugs));
    let new = NodeId(4);
    assert_eq!(ask(&mut world, ClientRequest::Change(Change::Remove(removed))), ClientResponse::Changed);
    world.remove(removed);
    (0..10).for_each(|_| put(&mut world, "2"));
    world.add(new, JoinMode::Joining);
    world.start(new).unwrap();
    let steps = [
        ClientRequest::Change(Change::AddLearner(new)),
        ClientRequest::Change(Change::Promote(new)),
        ClientRequest::Transfer(new),
    ];
    for step in steps {
        assert_eq!(ask(&mut world, step), ClientResponse::Changed);
        run_for(&mut world, SECOND);
        let again = ask(&mut world, ClientRequest::Change(Change::AddLearner(removed)));
        assert!(matches!(again, ClientResponse::NotDone(_)), "{again:?}");
    }
    assert_eq!(elect_leader(&mut world), new);
}
