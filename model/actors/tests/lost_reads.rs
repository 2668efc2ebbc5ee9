//! A read that a server accepts must be answered or refused, whatever its core remembers of it.

use raftlab_actors::{Event, Fault, RaftModel, SERVES, Setup, State, Tick, action};
use raftlab_core::{Index, ServerId};

const LEADER: ServerId = ServerId(1);

/// Returns the model, its stable cluster, and that cluster after its leader has accepted a read.
fn reading() -> (RaftModel, State, State) {
    let bounds = "3 servers · from a stable leader · terms <= 1 · reads <= 1 · crashes <= 1";
    let model = RaftModel::new(Setup::new(bounds.parse().unwrap()));
    let stable = model.initial();
    let reads = model.successors(&stable).into_iter().find(|(taken, _)| {
        (0..=1).any(|known| *taken == action(LEADER, &Event::Tick(Tick::Read(Index(known)))))
    });
    (model, stable, reads.unwrap().1)
}

#[test]
fn a_cluster_does_not_serve_if_a_core_has_forgotten_a_read() {
    let (_, stable, reading) = reading();
    assert_eq!(SERVES.holds(&reading.servers()), Ok(()));

    let mut forgetful = reading.server(LEADER).clone();
    forgetful.driver = stable.server(LEADER).driver.clone();
    let mut servers = reading.servers();
    servers[0] = &forgetful;
    let why = SERVES.holds(&servers).unwrap_err();
    assert!(why.starts_with("a read is stuck: n1"), "{why}");
}

#[test]
fn a_crash_ends_the_wait_for_a_read() {
    let (model, _, reading) = reading();
    let crash = Event::Fault(Fault::Crash { keep: 0, of: 0 });
    let restarted = model.next(&reading, action(LEADER, &crash)).unwrap();
    assert_eq!(SERVES.holds(&restarted.servers()), Ok(()));
}
