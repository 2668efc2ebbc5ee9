//! Finds the cause of an incident in a Raft cluster from its metrics and logs, with evidence for and against each cause.
//!
//! ```text
//! monitoring, pages of metrics, logs, running servers ─► Input ─► Facts ─► evidence for each cause ─► Diagnosis
//! ```
//!
//! ```no_run
//! use std::time::Duration;
//! use raftlab_diagnose::{Diagnosis, Input};
//!
//! let sources = ["10.0.0.1:2379".to_string(), "n1.log".to_string()];
//! let diagnosis = Diagnosis::of(Input::gather(&sources, Duration::from_secs(5), |_| ())?);
//! println!("{}", diagnosis.conclusion);
//! # Ok::<(), raftlab_units::Failure>(())
//! ```
//!
//! | module | subject |
//! |---|---|
//! | `input` | files, running servers and Prometheus; the names and terms that some metrics lack |
//! | `facts` | what happened: silent and isolated servers, slow disks, changes of leadership, lagging followers |
//! | `causes` | the known causes, the evidence about each, and what to do |
//! | [`evidence`] | how evidence is weighed |
//! | `impact`, `symptoms` | what users and operators noticed; measurements, normal or not |
//! | `diagnosis` | the result, as a value and as text |
//!
//! # What is absent
//!
//! A diagnosis uses only what a production system has. It never reads injected faults, the servers' counts of faults, or
//! the name of a scenario.
//!
//! No rule asks which system it looks at: a system is a row of [`raftlab_observe::Profile`]. Rules ask which data there
//! is. Without results of clients, for example, a slow disk counts as impact even if it has recovered.

mod causes;
mod diagnosis;
pub mod evidence;
mod facts;
mod impact;
mod input;
mod symptoms;

pub use self::causes::{CAUSES, Cause};
pub use self::diagnosis::{Assessment, Diagnosis, Health};
pub use self::input::{Input, MONITORING};
pub use self::symptoms::Symptom;

/// Systems that have [`alerts`].
pub const SYSTEMS_WITH_ALERTS: [&str; 4] = ["etcd", "consul", "nomad", "vault"];

/// Returns alerts for the causes that a diagnosis names, as a file of rules for Prometheus.
pub fn alerts(system: &str) -> String {
    match system {
        "etcd" => include_str!("alerts.yml").to_string(),
        _ => include_str!("alerts-hashicorp.yml").replace("consul_", &format!("{system}_")),
    }
}
