//! Compares the explorer with known results for Raft. `support/explored.rs` describes what is compared.

use crate::support::cases;

use crate::support::explored::{AllSettings, OneSetting, Setting};
use raftlab_explorer::Mode;

const TWO_THREADS: Setting = Setting { mode: Mode::Exact, threads: 2 };

#[test]
fn rafts() {
    cases::rafts(&mut AllSettings::default());
}

#[test]
fn raft_with_a_million_states() {
    cases::large_raft(&mut OneSetting(TWO_THREADS));
}

#[test]
#[ignore = "four million states"]
fn raft_with_four_million_states() {
    cases::larger_raft(&mut OneSetting(TWO_THREADS));
    cases::larger_raft(&mut OneSetting(Setting { mode: Mode::Fingerprints { seed: 1 }, threads: 2 }));
}

#[test]
#[ignore = "sixteen million states, 1 GB"]
fn raft_with_sixteen_million_states() {
    cases::largest_raft(&mut OneSetting(TWO_THREADS));
}
