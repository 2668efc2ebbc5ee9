//! The table of causes, their messages and their repairs. It is data: `causes.toml` explains its format.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use strum::EnumCount;

use crate::evidence::{DECISIVE, STRONG, WEAK};
use crate::names::{CauseName, LogEvent};
use crate::repair::{Risk, Template};

/// Number of lines that a message with the weight `repeated` needs to count as a proof.
pub const REPEATS: u64 = 3;

pub static TABLE: LazyLock<Table> = LazyLock::new(|| {
    let table: Table = parse("causes.toml", include_str!("causes.toml"));
    // Parsing rejects a name that only the table has. These checks reject one that only the code has.
    assert_eq!(table.causes.len(), CauseName::COUNT, "number of causes");
    assert_eq!(table.events.len(), LogEvent::COUNT, "number of events");
    table
});

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Table {
    #[serde(rename = "cause")]
    pub causes: Vec<Cause>,
    pub events: BTreeMap<LogEvent, Vec<Message>>,
    pub lists: BTreeMap<String, String>,
    pub procedures: BTreeMap<String, Vec<Template>>,
}

/// A possible cause of an incident.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Cause {
    /// Short name, such as `slow-disk`.
    pub name: CauseName,
    /// Description in one sentence, for people.
    pub title: String,
    /// The documentation that its steps follow.
    pub source: String,
    /// Name of a built-in scenario that demonstrates this cause. `None` if there is none.
    pub scenario: Option<String>,
    /// Names of the causes that can follow from this one.
    #[serde(default)]
    pub leads_to: Vec<CauseName>,
    /// Names of the events that show that it has ended.
    #[serde(default, skip_serializing)]
    pub(crate) over: Vec<LogEvent>,
    #[serde(default, skip_serializing)]
    pub(crate) messages: Vec<Message>,
    #[serde(default, skip_serializing)]
    pub(crate) gauges: Vec<Gauge>,
    #[serde(skip_serializing)]
    pub(crate) check: Vec<Template>,
    #[serde(default, skip_serializing)]
    pub(crate) risk: Option<Risk>,
    #[serde(default, skip_serializing)]
    pub(crate) repair: Vec<Template>,
    #[serde(default, skip_serializing)]
    pub(crate) last_resort: Vec<Template>,
}

/// A kind of line in a log.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Message {
    pub weight: Weight,
    pub has: Vec<String>,
    pub not: Option<String>,
    pub regex: Option<String>,
    at: Location,
    pub anywhere: bool,
    #[serde(rename = "late")]
    pub late_s: u64,
    from: String,
}

/// The place of the cause that a message reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Location {
    /// The server that wrote the line.
    #[default]
    Writer,
    /// The other server that the line mentions.
    Peer,
    /// The line does not show where the cause is.
    Cluster,
}

/// The strength of a message or a gauge as evidence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Weight {
    /// Not evidence of a fault, but a sign that one is near.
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

/// Returns all known causes, roughly from the root to the consequence. That order decides between causes with equal
/// evidence.
pub fn causes() -> &'static [Cause] {
    &TABLE.causes
}

/// Parses a table that is built into the program. A mistake in it makes every test of the diagnosis fail.
pub fn parse<T: DeserializeOwned>(name: &str, text: &str) -> T {
    toml::from_str(text).unwrap_or_else(|error| panic!("{name}: {error}"))
}

impl Message {
    pub fn is_about_peer(&self) -> bool {
        self.at == Location::Peer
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

    /// Returns whether every member logs it, whichever of them has the cause.
    pub fn is_about_cluster(&self) -> bool {
        self.at == Location::Cluster
    }
}

/// Replaces each `{name}` by its value.
pub fn fill_in(text: &str, values: &BTreeMap<String, String>) -> String {
    values.iter().fold(text.to_string(), |text, (name, value)| {
        text.replace(&format!("{{{name}}}"), value)
    })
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
