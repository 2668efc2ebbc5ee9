//! The exact number of states of each protocol model. Where a number was published, it is the published one.
//! `support/explored.rs` describes what is compared.

use crate::protocols::paxos::paxos;
use crate::protocols::raft::raft;
use crate::protocols::single_copy::single_copy;
use crate::support::explored::{compare_counts, compare_in_all_settings, whole, within};
use crate::support::{bag, queues, set};
use raftlab_engine::Mode;
use stateright::actor::LossyNetwork;

#[test]
fn registers() {
    compare_in_all_settings(whole((265, 482, 14)), paxos(1, 3, bag()));
    compare_in_all_settings(whole((111, 137, 14)), paxos(2, 2, bag()));
    compare_in_all_settings(whole((1_169, 2_742, 19)), paxos(1, 4, bag()));
    compare_in_all_settings(within((966, 1_932, 8)), paxos(2, 3, set()));
    compare_in_all_settings(whole((93, 121, 9)), single_copy(2, 1, bag()));
    compare_in_all_settings(whole((62, 81, 9)), single_copy(2, 2, bag()));
    compare_in_all_settings(whole((2_519, 4_085, 13)), single_copy(3, 2, bag()));
}

#[test]
#[ignore = "takes long without optimization"]
fn larger_registers_in_all_cases() {
    compare_in_all_settings(whole((16_668, 32_971, 21)), paxos(2, 3, bag()));
    compare_in_all_settings(whole((34_521, 112_970, 25)), paxos(2, 3, queues()));
}

#[test]
fn registers_with_a_crash() {
    compare_in_all_settings(
        within((4_509, 9_980, 11)),
        paxos(1, 3, bag()).max_crashes(1),
    );
    compare_in_all_settings(
        within((2_578, 4_971, 9)),
        single_copy(2, 2, bag()).max_crashes(1),
    );
}

/// stateright needs half a minute and a gigabyte for this.
#[test]
fn paxos_with_a_million_states() {
    compare_counts(
        whole((1_194_428, 2_420_477, 28)),
        paxos(3, 3, bag()),
        Mode::Exact,
    );
}

/// These were counted with a complete hash.
#[test]
fn rafts() {
    compare_in_all_settings(within((5_332, 14_470, 6)), raft(3, bag()));
}

#[test]
#[ignore = "takes long without optimization"]
fn larger_rafts_in_all_cases() {
    compare_in_all_settings(within((73_408, 211_510, 8)), raft(3, bag()));
    compare_in_all_settings(within((277_096, 815_296, 9)), raft(3, bag()));
    compare_in_all_settings(within((35_743, 104_077, 7)), raft(3, set()));
    compare_in_all_settings(within((58_288, 174_040, 8)), raft(3, queues()));
    compare_in_all_settings(
        within((194_374, 481_949, 12)),
        raft(2, bag()).max_crashes(1),
    );
    compare_in_all_settings(
        within((67_849, 233_433, 6)),
        raft(4, bag()).lossy_network(LossyNetwork::Yes),
    );
}

/// stateright needs 15 seconds and two gigabytes for this.
#[test]
fn raft_with_a_million_states() {
    compare_counts(
        within((1_062_112, 3_184_717, 10)),
        raft(3, bag()),
        Mode::Exact,
    );
}

#[test]
#[ignore = "four million states"]
fn raft_with_four_million_states() {
    for mode in [Mode::Exact, Mode::Fingerprints { seed: 1 }] {
        compare_counts(within((4_134_934, 12_636_751, 11)), raft(3, bag()), mode);
    }
}

#[test]
#[ignore = "sixteen million states, 1 GB"]
fn raft_with_sixteen_million_states() {
    compare_counts(
        within((16_322_366, 50_912_728, 12)),
        raft(3, bag()),
        Mode::Exact,
    );
}
