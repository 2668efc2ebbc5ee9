//! The fourth stage: one typed report for each command that searches. All that a reader is told is decided here.
//!
//! | file | subject |
//! |---|---|
//! | `of_run.rs` | the report of `check` and `check run`; start here |
//! | `job.rs` | one search in it: `world.rs`, `always.rs`, `guided.rs` or `one_server.rs` |
//! | `verdict.rs`, `scope.rs` | the sentence beside the verdict; what was searched, and what was not |
//! | `properties.rs`, `main_properties.rs`, `coverage.rs` | its tables |
//! | `evidence.rs`, `damage.rs` | its counterexample; what clients would notice |
//! | `allowances.rs`, `changed_core.rs` | what concerns a changed core |
//! | `trial.rs`, `of_question.rs`, `answer.rs` | the reports of `check weaken` and `check ask` |
//! | `replayed.rs`, `readings.rs` | the outcome of a replay; the values that it shows |
//! | `note.rs`, `progress.rs` | the lines that reports consist of; the line while a plan runs |

pub(crate) mod allowances;
mod always;
pub(crate) mod answer;
pub(crate) mod changed_core;
pub(crate) mod coverage;
pub(crate) mod damage;
pub(crate) mod evidence;
pub(crate) mod guided;
pub(crate) mod job;
pub(crate) mod main_properties;
pub(crate) mod note;
pub(crate) mod of_question;
pub(crate) mod of_run;
pub(crate) mod one_server;
pub(crate) mod progress;
pub(crate) mod properties;
mod readings;
pub(crate) mod replayed;
mod scope;
pub(crate) mod trial;
pub(crate) mod verdict;
mod world;

pub use self::progress::describe;
