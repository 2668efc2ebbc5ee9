//! Finds the cause of an incident in a Raft cluster from its metrics, with evidence for and against each cause.
//!
//! ```text
//! a recorded run, pages of metrics, Prometheus, running servers ─► Input ─► Facts ─► evidence for each cause ─► Diagnosis
//! ```
//!
//! ```no_run
//! use std::time::Duration;
//! use raftlab_diagnose::{Diagnosis, Input, Options};
//!
//! let sources = ["10.0.0.1:2379".to_string()];
//! let options = Options { watch: Duration::from_secs(5), ..Options::default() };
//! println!("{}", Diagnosis::of(Input::gather(&sources, &options, |_| ())?).conclusion);
//! # Ok::<(), raftlab_common::Failure>(())
//! ```
//!
//! | module | subject |
//! |---|---|
//! | `table` | every cause, with its consequences and its advice |
//! | `input` | recordings, saved metrics, Prometheus; running servers and their own checks |
//! | `facts` | what happened: silent and isolated servers, slow disks, changes of leadership, planned work |
//! | `causes` | the evidence about each cause, and which one is the root |
//! | [`evidence`] | how evidence is weighed |
//! | `impact`, `symptoms` | what users and operators noticed; measurements, normal or not |
//! | `members` | the servers, and their state at the end |
//! | `diagnosis`, `summary` | the result: as a value, as text, and on one screen |
//!
//! # What is absent
//!
//! A diagnosis uses only what the monitoring of a production system has. It never reads injected faults, the servers' counts of
//! faults, or the name of a scenario. Of etcd's log, it reads only elections and cluster IDs. It reads no stored
//! data, and it changes nothing.
//!
//! The analysis never asks which system it looks at, only which data there is. Without results of clients, for example, a slow
//! disk counts as impact even if it has recovered.

mod causes;
mod diagnosis;
pub mod evidence;
mod facts;
mod impact;
mod input;
mod members;
mod summary;
mod symptoms;
mod table;

pub use self::causes::Assessment;
pub use self::diagnosis::{Diagnosis, Health};
pub use self::input::live::credentials::{Credentials, Options};
pub use self::input::{Input, MONITORING};
pub use self::members::{Member, MemberState};
pub use self::symptoms::Symptom;
pub use self::table::{CAUSES, Cause, CauseName};
