//! Finds the cause of an incident in a Raft cluster from its metrics and logs, with evidence for and against each cause.
//!
//! ```text
//! logs, pages of metrics, running servers ─► Input ─► Facts ─► evidence for each cause of the table ─► Diagnosis
//! ```
//!
//! ```no_run
//! use std::time::Duration;
//! use raftlab_diagnose::{Diagnosis, Input, Options};
//!
//! let sources = ["10.0.0.1:2379".to_string(), "n1.log".to_string()];
//! let options = Options { watch: Duration::from_secs(5), ..Options::default() };
//! println!("{}", Diagnosis::of(Input::gather(&sources, &options, |_| ())?).conclusion);
//! # Ok::<(), raftlab_units::Failure>(())
//! ```
//!
//! | module | subject |
//! |---|---|
//! | `table`, `names` | `causes.toml`: every cause with its messages, its consequences and its repair; their names as enums |
//! | `systems` | `systems.toml`: the formats of logs, and each system's API |
//! | `input` | logs in any wrapping, saved metrics, Prometheus; running servers and their own checks |
//! | `facts` | what happened: silent and isolated servers, slow disks, changes of leadership, planned work, unknown errors |
//! | `causes` | the evidence about each cause, and which one is the root |
//! | [`evidence`] | how evidence is weighed |
//! | `impact`, `symptoms` | what users and operators noticed; measurements, normal or not |
//! | `cluster`, `setup` | the members, and whether their data agrees; what starts each server, and where its data is |
//! | `repair` | whether a repair is safe now, and its commands from `commands.toml` |
//! | `diagnosis`, `summary`, `secrets` | the result, as a value, as text, and in 20 lines |
//!
//! # What is absent
//!
//! A diagnosis uses only what a production system has. It never reads injected faults, the servers' counts of faults, or
//! the name of a scenario. It changes nothing: it prints a repair, and never runs one.
//!
//! The analysis never asks which system it looks at: a system is a row of [`raftlab_observe::Profile`], and a section of `systems.toml`.
//! It only asks which data there is. Without results of clients, for example, a slow disk counts as impact even if it has recovered.

mod causes;
mod cluster;
mod diagnosis;
pub mod evidence;
mod facts;
mod impact;
mod input;
mod names;
mod repair;
mod secrets;
mod setup;
mod summary;
mod symptoms;
mod systems;
mod table;

pub use self::causes::Assessment;
pub use self::cluster::{Digest, Member, MemberState};
pub use self::diagnosis::{Diagnosis, Health};
pub use self::input::live::credentials::{Credentials, Options, Site};
pub use self::input::{Input, MONITORING};
pub use self::names::CauseName;
pub use self::repair::{Plan, PlanStep, Safety, StepKind};
pub use self::summary::Page;
pub use self::symptoms::Symptom;
pub use self::table::{Cause, causes};

/// Systems that have [`alerts`].
pub const SYSTEMS_WITH_ALERTS: [&str; 4] = ["etcd", "consul", "nomad", "vault"];

/// Returns alerts for the causes that a diagnosis names, as a file of rules for Prometheus.
pub fn alerts(system: &str) -> String {
    let mut alerts = match system {
        "etcd" => include_str!("alerts.yml").to_string(),
        _ => include_str!("alerts-hashicorp.yml").replace("consul_", &format!("{system}_")),
    };
    if system == "vault" {
        alerts += include_str!("alerts-vault.yml");
    }
    alerts + include_str!("alerts-machine.yml")
}
