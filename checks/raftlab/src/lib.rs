//! The program `raftlab`: runs clusters, injects faults into them, and judges what they recorded.
//!
//! | module | subject |
//! |---|---|
//! | [`scenario`] | the script language, and the scenarios that come with the program |
//! | [`random`] | simulated clusters with random faults, one per seed |
//! | [`live`] | clusters of real processes, and the directory of a run |
//! | [`serve`] | the course, in which a person breaks a simulated cluster by hand |
//! | [`client`] | the commands that read, write and administer a cluster |
//! | [`commands`] | the command line |
//!
//! Runs are played and judged by `raftlab-runner`.

pub mod client;
pub mod commands;
pub mod live;
pub mod random;
pub mod scenario;
pub mod serve;
