//! Paxos and stateright's Raft example: two models that other projects also use as benchmarks.

use raftlab_explorer::complete::Complete;
use raftlab_protocols::{paxos, raft};
use stateright::actor::Network;

use super::{checked, explored};
use crate::bench::{Engine, Subject};

/// Returns models with about a million states.
pub(super) fn large() -> [Subject; 2] {
    [
        paxos("paxos-3x3", "Paxos, 3 clients and 3 servers, bag network", 3),
        example(
            "example-raft",
            "stateright's Raft example, 3 servers, 1 crash, 9 steps deep, bag network",
            9,
        ),
    ]
}

/// Returns smaller variants of the models in [`large`].
pub(super) fn quick() -> [Subject; 2] {
    [
        paxos("paxos-2x3", "Paxos, 2 clients and 3 servers, bag network", 2),
        example(
            "example-raft",
            "stateright's Raft example, 3 servers, 1 crash, 5 steps deep, bag network",
            5,
        ),
    ]
}

/// Returns a Paxos model. It has no symmetry, because ballots are ordered by the leader's name.
fn paxos(name: &'static str, description: &'static str, clients: usize) -> Subject {
    let model = move || paxos::paxos(clients, 3, Network::new_unordered_nonduplicating([]));
    Subject {
        name,
        description,
        stateright: Box::new(move |engine| Some(checked(Complete(model()), None, engine))),
        annotated: Box::new(move |asked| explored(&paxos::Annotated(model()), None, asked)),
        plain: Some(Box::new(move |asked| explored(&model(), None, asked))),
        has_symmetry: false,
    }
}

/// Returns stateright's Raft example, limited to `steps` steps because its state space is infinite. It is not measured
/// with a depth-first search, which misses states if the depth is limited.
fn example(name: &'static str, description: &'static str, steps: u32) -> Subject {
    let model = || raft::raft(3, Network::new_unordered_nonduplicating([]));
    let by_stateright = move |engine| {
        (engine != Engine::StaterightDfs).then(|| checked(Complete(model()), Some(steps), engine))
    };
    Subject {
        name,
        description,
        stateright: Box::new(by_stateright),
        annotated: Box::new(move |asked| explored(&raft::Annotated(model()), Some(steps), asked)),
        plain: Some(Box::new(move |asked| explored(&model(), Some(steps), asked))),
        has_symmetry: true,
    }
}
