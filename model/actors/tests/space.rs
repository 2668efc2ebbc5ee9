//! Exact state counts of small worlds.
//!
//! If a number changes, then the protocol, the model or the checker allows different executions. Find out why before
//! you change the number.

use raftlab_actors::{Bounds, RaftModel, Setup, label};
use raftlab_testing::{Share, long_test};
use stateright::{Checker, Model};

/// State counts, with one thread and all properties checked.
const WORLDS: &[(&str, usize)] = &[
    ("3 servers · terms <= 1", 158),
    ("3 servers · terms <= 1 · commands <= 1", 623),
    ("3 servers · terms <= 1 · commands <= 2", 2_138),
    ("3 servers · terms <= 2", 14_355),
    ("3 servers · terms <= 1 · crashes <= 1", 652),
    (
        "3 servers · terms <= 1 · crashes <= 1 · buffered disk",
        4_329,
    ),
    ("3 servers · terms <= 1 · heartbeats <= 1", 698),
    (
        "3 servers · terms <= 1 · commands <= 2 · entries per message <= 2",
        3_293,
    ),
    (
        "3 servers · terms <= 1 · commands <= 1 · retries <= 1 · nonduplicating network",
        47_165,
    ),
    ("3 servers · terms <= 1 · ordered network", 4_075),
    (
        "2 servers · terms <= 2 · commands <= 1 · ordered network",
        414,
    ),
    (
        "3 servers · terms <= 1 · timeouts <= 1 · commands <= 2 · window <= 2",
        12_505,
    ),
];

fn model(bounds: &str) -> RaftModel {
    RaftModel::new(Setup::new(bounds.parse::<Bounds>().expect("bounds")))
}

fn states_by_bfs(bounds: &str) -> usize {
    let checker = model(bounds).checker().threads(1).spawn_bfs().join();
    checker.assert_properties();
    checker.unique_state_count()
}

fn states_by_dfs(bounds: &str) -> usize {
    let checker = model(bounds).checker().threads(1).spawn_dfs().join();
    checker.assert_properties();
    checker.unique_state_count()
}

#[test]
fn state_counts_have_not_changed() {
    let counted: Vec<_> = WORLDS
        .iter()
        .map(|(bounds, _)| (*bounds, states_by_bfs(bounds)))
        .collect();
    assert_eq!(counted, WORLDS);
}

#[test]
fn two_runs_find_the_same_count() {
    for (bounds, states) in &WORLDS[..3] {
        assert_eq!(states_by_bfs(bounds), *states, "{bounds}");
        assert_eq!(states_by_bfs(bounds), *states, "{bounds}");
    }
}

fn depth_first_search_finds_the_same_count(share: Share) {
    for (bounds, states) in share.of(WORLDS) {
        assert_eq!(states_by_dfs(bounds), *states, "{bounds}");
    }
}
long_test!(depth_first_search_finds_the_same_count);

fn two_threads_find_the_same_count(share: Share) {
    for (bounds, states) in share.of(WORLDS) {
        let checker = model(bounds).checker().threads(2).spawn_bfs().join();
        assert_eq!(checker.unique_state_count(), *states, "{bounds}");
    }
}
long_test!(two_threads_find_the_same_count);

#[test]
fn a_nonduplicating_network_lists_a_message_as_often_as_it_was_sent() {
    let bounds = "2 servers · from a stable leader · heartbeats <= 3 · nonduplicating network";
    let model = RaftModel::new(Setup::new(bounds.parse().expect("valid bounds")));
    let mut state = model.initial();
    for sent in 1..=3 {
        let mut successors = model.successors(&state).into_iter();
        let heartbeat = successors.find(|(action, _)| label(action).starts_with("heartbeat"));
        (_, state) = heartbeat.expect("a heartbeat");
        assert_eq!(state.messages().len(), sent);
    }
}
