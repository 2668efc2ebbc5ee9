//! The program `raftlab`: runs clusters, injects faults into them, and judges what they recorded.
//!
//! | module | subject |
//! |---|---|
//! | [`scenario`] | the script language, and the scenarios that come with the program |
//! | [`cluster`] | the cluster under test, on real processes or in the simulator |
//! | [`play`] | carries out a scenario on a cluster |
//! | [`run`] | the files of a run |
//! | [`report`] | the verdict of a run, with pictures, for terminal and browser |
//! | [`random`] | simulated clusters with random faults, one per seed |
//! | [`serve`] | the web lab, in which a person breaks a simulated cluster by hand |
//! | [`verbs`] | the command line |
//!
//! The crate `raftlab-judge` replays the journals of a run, and checks its clients' history for linearizability.

pub mod cluster;
pub mod play;
pub mod random;
pub mod report;
pub mod run;
pub mod scenario;
pub mod serve;
pub mod verbs;
