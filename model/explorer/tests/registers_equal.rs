//! Compares the explorer with known results for the register protocols. `support/explored.rs` describes what is
//! compared.
//!
//! `protocols_equal.rs` does the same for Raft.

use crate::support::cases;

use crate::support::explored::{AllSettings, OneSetting, Setting};
use raftlab_explorer::Mode;

const TWO_THREADS: Setting = Setting { mode: Mode::Exact, threads: 2 };

#[test]
fn registers() {
    let mut explored = AllSettings::default();
    cases::registers(&mut explored);
    assert!(explored.cases >= 9 && explored.in_parts > 0);
}

#[test]
fn crashes() {
    cases::crashes_of_registers(&mut AllSettings::default());
}

#[test]
fn paxos_with_a_million_states() {
    cases::large_paxos(&mut OneSetting(TWO_THREADS));
}
