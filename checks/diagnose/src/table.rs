//! The table of causes, their messages and their repairs. It is data: `causes.toml` explains its format.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use raftlab_observe::System;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::evidence::{DECISIVE, STRONG, WEAK};
use crate::systems::api;

/// Number of lines from which on a message with the weight `repeated` is a proof.
pub const REPEATS: u64 = 3;

pub static TABLE: LazyLock<Table> = LazyLock::new(|| parse("causes.toml", include_str!("causes.toml")));

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Table {
    #[serde(rename = "cause")]
    pub causes: Vec<Cause>,
    pub events: BTreeMap<String, Vec<Message>>,
    pub lists: BTreeMap<String, String>,
    procedures: BTreeMap<String, Vec<Template>>,
}

/// A possible cause of an incident.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Cause {
    /// Short name, such as `slow-disk`.
    pub name: String,
    /// Description in one sentence, for people.
    pub title: String,
    /// The documentation that its steps follow.
    pub source: String,
    /// Name of a built-in scenario that demonstrates this cause. `None` if there is none.
    pub scenario: Option<String>,
    /// Names of the causes that can follow from this one.
    #[serde(default)]
    pub leads_to: Vec<String>,
    /// Names of the events that show that it has ended.
    #[serde(default, skip_serializing)]
    pub(crate) over: Vec<String>,
    #[serde(default, skip_serializing)]
    pub(crate) messages: Vec<Message>,
    #[serde(default, skip_serializing)]
    pub(crate) gauges: Vec<Gauge>,
    #[serde(skip_serializing)]
    check: Vec<Template>,
    #[serde(default, skip_serializing)]
    repair: Vec<Template>,
    #[serde(default, skip_serializing)]
    last_resort: Vec<Template>,
}

/// A kind of line in a log.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Message {
    pub weight: Weight,
    pub has: Vec<String>,
    pub not: Option<String>,
    pub regex: Option<String>,
    at: String,
    pub anywhere: bool,
    #[serde(rename = "late")]
    pub late_s: u64,
    from: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Weight {
    /// No evidence of a fault, but of one that is near.
    Warning,
    #[default]
    Weak,
    Strong,
    Repeated,
    Proof,
}

/// A limit for a metric.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Gauge {
    pub weight: Weight,
    pub say: String,
    pub metric: String,
    pub of: Option<String>,
    pub slower_than: Option<f64>,
    pub at_least: Option<f64>,
    pub at_most: Option<f64>,
}

/// A step for any system, with placeholders.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Template {
    say: String,
    run: Option<String>,
    loses: Option<String>,
    only: Option<Vec<System>>,
    procedure: Option<String>,
}

/// A step for an operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Step {
    /// Purpose of the step.
    pub kind: StepKind,
    /// Instruction, in sentences.
    pub text: String,
    /// A command for a shell. Words in capitals stand for names and paths of the cluster.
    pub command: Option<String>,
    /// Data that the step destroys. A check and a backup come before every such step.
    pub loses: Option<String>,
}

/// Purpose of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "lowercase")]
pub enum StepKind {
    /// Confirms the cause, and changes nothing.
    Check,
    /// Saves the data.
    Backup,
    /// Removes the cause.
    Repair,
    /// Belongs to the way out if the repair is impossible.
    LastResort,
}

/// Returns all known causes, roughly from the root to the consequence. That order decides between causes with equal
/// evidence.
pub fn causes() -> &'static [Cause] {
    &TABLE.causes
}

/// Parses a table that is built into the program. Every test of the diagnosis shows a mistake in it.
pub fn parse<T: DeserializeOwned>(name: &str, text: &str) -> T {
    toml::from_str(text).unwrap_or_else(|error| panic!("{name}: {error}"))
}

impl Message {
    pub fn is_about_peer(&self) -> bool {
        self.at == "peer"
    }

    /// Returns whether programs of any kind can log it, because it comes from Go or from the operating system.
    pub fn is_generic(&self) -> bool {
        self.from.contains("Go ") || self.from.starts_with("memberlist")
    }

    /// Returns whether other programs that embed hashicorp/raft log it, too.
    pub fn is_from_library(&self) -> bool {
        self.from.contains("hashicorp/raft")
    }

    /// Returns whether it comes from the source code of this system, such as `Consul`.
    pub fn is_from(&self, system: &str) -> bool {
        self.from.starts_with(system) && !self.is_generic()
    }
}

impl Cause {
    /// Returns the steps for an operator of this system, in order. Steps about a setting that it lacks are left out.
    pub fn steps(&self, system: System) -> Vec<Step> {
        let mut all = fill(&self.check, StepKind::Check, system);
        for (templates, kind, backup, backup_kind) in [
            (&self.repair, StepKind::Repair, "snapshot", StepKind::Backup),
            (&self.last_resort, StepKind::LastResort, "copy", StepKind::LastResort),
        ] {
            let steps = fill(templates, kind, system);
            let loses = steps.iter().any(|step| step.loses.is_some());
            all.extend(fill(&TABLE.procedures[backup], backup_kind, system).into_iter().filter(|_| loses));
            all.extend(steps);
        }
        all
    }
}

fn fill(templates: &[Template], kind: StepKind, system: System) -> Vec<Step> {
    let steps = |template: &Template| match &template.procedure {
        Some(name) => fill(&TABLE.procedures[name], kind, system),
        None => Vec::from_iter(template.fill(kind, system)),
    };
    templates.iter().flat_map(steps).collect()
}

impl Template {
    /// Returns the step for a system. `None` if it is for other systems, or has a word that this one lacks.
    fn fill(&self, kind: StepKind, system: System) -> Option<Step> {
        let fill = |text: &str| fill_in(text, &api(system).words);
        let (text, command) = (fill(&self.say), self.run.as_deref().map(fill));
        let is_complete = command.iter().chain([&text]).all(|text| !text.contains('{'));
        let applies = self.only.as_ref().is_none_or(|only| only.contains(&system));
        (applies && is_complete).then(|| Step { kind, text, command, loses: self.loses.clone() })
    }
}

/// Replaces each `{name}` by its value.
pub fn fill_in(text: &str, values: &BTreeMap<String, String>) -> String {
    values.iter().fold(text.to_string(), |text, (name, value)| text.replace(&format!("{{{name}}}"), value))
}

impl Weight {
    /// Returns the weight as evidence, if the message was seen this many times.
    pub fn of(self, times: u64) -> i32 {
        match self {
            Weight::Warning => 0,
            Weight::Weak => WEAK,
            Weight::Repeated if times >= REPEATS => DECISIVE,
            Weight::Strong | Weight::Repeated => STRONG,
            Weight::Proof => DECISIVE,
        }
    }
}
