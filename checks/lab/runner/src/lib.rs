//! Plays a scenario on a cluster, records what happens, and judges the record.
//!
//! ```
//! use raftlab_runner::{Report, Setup, Verdict, simulate};
//! use raftlab_scenario::Scenario;
//!
//! let text = "up 3\nput x 1 as write\nexpect write done within 2s\nkill leader\nexpect leader within 5s";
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
//!                         Recording ─▶ Record ─▶ judge ─▶ Report: text, page, JSON
//! ```
//!
//! A run is played, recorded, judged and reported. A module names only those below it in this table.
//!
//! | module | contents |
//! |---|---|
//! | [`report`], [`transcript`] | words, pages and JSON, as functions of the record and its verdict |
//! | [`judge`] | what was observed, the faults that account for it, the checks and the verdict |
//! | [`simulated`] | the simulator as a backend |
//! | [`play`] | the lines of a scenario, one after another |
//! | [`cluster`] | starts and stops servers, and injects faults, on any backend |
//! | [`recording`], [`backend`] | a run in progress, and what its servers run on |
//! | [`record`] | the typed facts that a run leaves |
//! | [`monitoring`], [`spec`], `table` | samples and events, the meaning of the servers' flags, and tables of text |

pub mod backend;
pub mod cluster;
pub mod judge;
pub mod monitoring;
pub mod play;
pub mod record;
pub mod recording;
pub mod report;
pub mod simulated;
pub mod spec;
mod table;
pub mod transcript;

pub use raftlab_common::Verdict;

pub use self::record::{Journals, Record, Run, Setup};
pub use self::report::Report;
pub use self::simulated::simulate;
