//! Removing dead messages must not remove any state of the servers. Each search by the engine also tests the messages
//! that it drops: see `model/suites/tests/reductions.rs`.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use raftlab_actors::{RaftModel, Setup, State};

/// Returns the hash of a state. A set of hashes needs less memory than a set of states.
fn digest(state: &State) -> u64 {
    let mut hasher = DefaultHasher::new();
    state.hash(&mut hasher);
    hasher.finish()
}

/// Returns all states of the servers that a world can reach, ignoring the messages in flight, and the number of all
/// states.
fn states_of_servers(bounds: &str, remove_dead: bool) -> (HashSet<u64>, usize) {
    let setup = Setup {
        remove_dead,
        ..Setup::new(bounds.parse().expect("bounds"))
    };
    let model = RaftModel::new(setup);

    let mut seen = HashSet::from([digest(&model.initial())]);
    let mut stack = vec![model.initial()];
    let mut states = HashSet::new();
    while let Some(state) = stack.pop() {
        let mut hasher = DefaultHasher::new();
        for server in state.servers() {
            (&server.driver, &server.disk, &server.received).hash(&mut hasher);
        }
        states.insert(hasher.finish());

        for (_, next) in model.successors(&state) {
            if seen.insert(digest(&next)) {
                stack.push(next);
            }
        }
    }
    (states, seen.len())
}

#[test]
fn removing_dead_messages_loses_no_server_state() {
    for bounds in [
        "3 servers · terms <= 1 · commands <= 1",
        "3 servers · terms <= 1 · crashes <= 1",
        "3 servers · terms <= 1 · crashes <= 1 · buffered disk",
        "3 servers · terms <= 1 · nonduplicating network",
        "2 servers · terms <= 3",
        "2 servers · terms <= 1 · timeouts <= 1 · commands <= 3 · window <= 3",
        "2 servers · 1 initial voters · terms <= 1 · timeouts <= 1 · commands <= 1 · retries <= 1 · changes <= 1 · compactions <= 1 · window <= 2",
        "2 servers · terms <= 2 · crashes <= 1 · buffered disk",
        "3 servers · terms <= 1 · check-quorum",
        "2 servers · terms <= 1 · crashes <= 1 · buffered disk · pre-vote",
    ] {
        let (with, all) = states_of_servers(bounds, false);
        let (without, fewer) = states_of_servers(bounds, true);

        assert!(
            with == without,
            "{bounds}: {} states with dead messages, {} without",
            with.len(),
            without.len()
        );
        assert!(
            fewer < all,
            "{bounds}: nothing was removed from {all} states"
        );
    }
}
