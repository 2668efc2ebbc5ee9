//! Plays a scenario on a cluster, records what happens, and judges the record.
//!
//! ```
//! use raftlab_runner::{Report, Setup, Verdict, simulate};
//! use raftlab_scenario::Scenario;
//!
//! let text = "up 3\nput x 1 as write\nexpect write done within 2s\nkill leader\nexpect x = 1 on all within 5s";
//! let scenario = Scenario::parse("survives", text)?;
//! let run = simulate(Setup::new(scenario))?;
//! let report = Report::new(run.record, &run.journals);
//! assert_eq!(report.verdict.verdict, Verdict::Passed);
//! assert_eq!(report.analysis.failovers.len(), 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! This needs no file, thread or clock. Backends on real processes are in the program `raftlab`.
//!
//! ```text
//! Scenario ─▶ play ─▶ Cluster ◀─▶ Backend
//!                        │           │
//!                        ▼           ▼
//!                         Recording ─▶ Record ─▶ Report: verdict, text, page, JSON
//! ```
//!
//! | module | contents |
//! |---|---|
//! | [`play`] | the lines of a scenario, one after another |
//! | [`cluster`] | starts and stops servers, and injects faults, on any backend |
//! | [`backend`], [`simulated`] | what the servers run on, and the simulator as such a backend |
//! | [`recording`], [`record`] | a run in progress, and the typed facts that it leaves |
//! | [`transcript`], [`report`] | words, figures and the verdict, as functions of the record |
//! | [`monitoring`] | what monitoring sees: samples, events and throughput |

pub mod backend;
pub mod cluster;
pub mod monitoring;
pub mod play;
pub mod record;
pub mod recording;
pub mod report;
pub mod simulated;
mod table;
pub mod transcript;

pub use raftlab_common::Verdict;

pub use self::record::{Journals, Record, Run, Setup};
pub use self::report::Report;
pub use self::simulated::simulate;
