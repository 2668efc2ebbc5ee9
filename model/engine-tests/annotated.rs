//! Annotating a model with what its properties read, and with its symmetry, changes neither states nor verdicts.

use std::collections::BTreeMap;

use crate::protocols::raft;
use raftlab_engine::{Mode, Report, System, explore};
use stateright::actor::Network;

fn explored<S: System>(system: &S, depth: u32, symmetry: bool, mode: Mode) -> Report<S> {
    let exploration = explore(system)
        .keep_going()
        .max_depth(depth)
        .symmetry(symmetry)
        .mode(mode);
    exploration.run().expect("a protocol can be explored")
}

/// Returns the discoveries, each with the length of its path.
fn path_lengths<S: System>(report: &Report<S>) -> BTreeMap<&'static str, usize> {
    report
        .discoveries
        .iter()
        .map(|discovery| (discovery.property, discovery.path.len()))
        .collect()
}

#[test]
fn annotated_raft_has_the_same_states_and_verdicts() {
    let network = || Network::new_unordered_nonduplicating([]);
    // With two servers, no term has two leaders. With three and a crash, Election Safety is violated in eight steps.
    for (servers, depth) in [(2, 11), (3, 8)] {
        let model = raft::raft(servers, network());
        let plain = explored(&model, depth, false, Mode::Exact);
        let annotated = raft::Annotated(model);

        for mode in [Mode::Exact, Mode::Fingerprints { seed: 1 }] {
            let full = explored(&annotated, depth, false, mode);
            assert_eq!(
                (full.progress.states, &full.levels),
                (plain.progress.states, &plain.levels)
            );

            let reduced = explored(&annotated, depth, true, mode);
            assert_eq!(reduced.full_states, plain.progress.states);
            assert!(reduced.progress.states < plain.progress.states);
            assert_eq!(
                (path_lengths(&full), path_lengths(&reduced)),
                (path_lengths(&plain), path_lengths(&plain))
            );
        }

        assert_eq!(
            path_lengths(&plain).contains_key("Election Safety"),
            servers == 3
        );
    }
}
