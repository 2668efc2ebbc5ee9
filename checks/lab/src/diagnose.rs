//! `lab diagnose`: finds the cause of an incident from metrics, events and logs, with evidence for and against each cause.
//!
//! ```text
//! a directory, pages of metrics, or live servers ─ input, live ─► Input ─► Facts ─ causes ─► arguments ─► Diagnosis
//! ```
//!
//! | file | subject |
//! |---|---|
//! | `input.rs`, `live.rs` | the input: scraped metrics, events, clients' load, logs |
//! | `systems.rs`, `logs.rs`, `files.rs`, `prometheus.rs` | metrics and logs of etcd, Consul, Nomad and Vault |
//! | `identify.rs` | names and terms that their metrics do not contain |
//! | `series.rs`, `frozen.rs`, `leaders.rs`, `elections.rs` | unreachable and frozen servers; changes of leadership; deposed leaders |
//! | `disks.rs`, `network.rs`, `clocks.rs`, `members.rs`, `replication.rs` | disks, links, clocks, configurations, lagging followers |
//! | `facts.rs` | everything above, derived once |
//! | `harm.rs`, `symptoms.rs` | the impact on users and operators; measured symptoms |
//! | `causes.rs`, `argument.rs`, `weight.rs` | the known causes; how evidence is weighed |
//! | `alerts.rs` | the same causes as alerts for Prometheus |
//! | `document.rs`, `text.rs` | output as JSON and as text |
//!
//! The diagnosis uses only what a production system has. It never reads injected faults, the servers' counts of faults, or
//! the name of a scenario.
//!
//! # Weights
//!
//! Each piece of evidence has one of three weights ([`weight`]). Weights are not probabilities: there are no statistics of
//! incidents behind them. A cause is named if the evidence for it outweighs the evidence against it by one decisive piece.
//! Several causes can be named. If something is wrong and no cause is named, the output lists the data that would help.

pub mod alerts;
pub mod argument;
pub mod causes;
mod clocks;
mod disks;
mod document;
mod elections;
mod facts;
mod files;
mod frozen;
mod harm;
mod identify;
mod input;
mod leaders;
mod live;
mod logs;
mod members;
mod network;
mod prometheus;
mod replication;
mod series;
mod symptoms;
mod systems;
mod text;
pub mod weight;

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use raftlab_cli::console::{Console, fit};
use raftlab_cli::{Common, WriteOut};
use raftlab_units::{Failure, exit};

use self::argument::{Argued, Cause, NAMED};
use self::facts::Facts;
use self::input::{Input, Sources};
use self::symptoms::Symptom;
use self::systems::System;

pub use self::document::SCHEMA;

/// Result of a diagnosis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// No impact on users or operators was found.
    Healthy,
    /// There is an impact, and at least one cause has enough evidence to be named.
    Named,
    /// There is an impact, but the data does not show why.
    Undecided,
}

/// Result of `lab diagnose`: symptoms, impact and causes of an incident.
#[derive(Debug)]
pub struct Diagnosis {
    /// The system that the diagnosis is about.
    pub system: System,
    /// Descriptions of the sources that were read.
    pub read: Vec<String>,
    /// Descriptions of data that would have helped, but was missing.
    pub missing: Vec<String>,
    /// Time from the first scrape to the last, in microseconds.
    pub watched_us: u64,
    /// Measurements by kind, normal or not.
    pub symptoms: Vec<Symptom>,
    /// Impact on users and operators. Empty if the cluster is healthy.
    pub harm: Vec<String>,
    /// Observations that had no impact, such as a planned change of leadership.
    pub notes: Vec<String>,
    /// All known causes with their evidence, the best supported first. Most of them are usually ruled out.
    pub causes: Vec<Argued>,
    /// Missing data without which the cluster cannot be called healthy.
    pub unseen: Option<&'static str>,
    /// Conclusion: whether there is an impact, and whether a cause is named.
    pub outcome: Outcome,
}

impl Diagnosis {
    /// Diagnoses an incident from the files in the directory of a run.
    ///
    /// # Errors
    ///
    /// Returns an error (exit 65) with file and line if a file is missing, empty or damaged.
    pub fn of_directory(dir: &Path) -> Result<Diagnosis, Failure> {
        Ok(Diagnosis::of(&input::directory(dir)?))
    }

    /// Diagnoses an incident from files, running servers, or a Prometheus server.
    ///
    /// # Errors
    ///
    /// Returns an error if the input is missing or damaged (exit 65), or if no server answers (69).
    pub fn of_words(words: &[String], watch: Duration, console: &Console) -> Result<Diagnosis, Failure> {
        let mut sources = Sources::of(words)?;
        if let Some(dir) = &sources.run {
            return Diagnosis::of_directory(dir);
        }
        let is_prometheus = |server: &mut SocketAddr| prometheus::is_at(*server);
        for server in sources.servers.extract_if(.., is_prometheus) {
            sources.prometheus.push(format!("http://{server}/api/v1/query_range"));
        }
        let mut input = Input::default();
        if !sources.servers.is_empty() {
            live::watch(&sources.servers, watch, console, &mut input)?;
        }
        for url in &sources.prometheus {
            prometheus::query(url, &mut input)?;
        }
        // Read files only after scraping the servers, because their logs may have grown meanwhile.
        let logs = files::read(&sources.files, &mut input)?;
        identify::complete(&mut input, logs);
        Ok(Diagnosis::of(&input))
    }

    fn of(input: &Input) -> Diagnosis {
        let facts = Facts::of(input);
        let (harm, notes) = (harm::harm(&facts), harm::notes(&facts));
        let is_foreign = input.system.is_foreign();
        let elsewhere = if is_foreign { causes::ELSEWHERE } else { &[] };
        let is_visible = |cause: &&Cause| !is_foreign || !cause.elsewhere.is_empty();
        let causes = causes::CAUSES.iter().filter(is_visible).chain(elsewhere);
        let causes = argument::argue(&facts, causes);
        let is_named = causes.iter().any(|own| own.argument.score() >= NAMED);
        let unseen = facts.unseen();
        let outcome = match (harm.is_empty(), is_named) {
            // Logs alone, or only a follower's metrics, cannot show that the cluster is healthy.
            (true, _) if unseen.is_some() => Outcome::Undecided,
            (true, _) => Outcome::Healthy,
            (false, true) => Outcome::Named,
            (false, false) => Outcome::Undecided,
        };
        // If a recorded run was on etcd, the advice must use etcd's commands.
        let is_etcd = input.samples.iter().any(|sample| sample.slow_fsyncs.is_some());
        Diagnosis {
            system: if is_etcd { System::Etcd } else { input.system },
            read: input.read.clone(),
            missing: input.missing.clone(),
            unseen,
            watched_us: facts.span.us(),
            symptoms: symptoms::symptoms(&facts),
            harm,
            notes,
            causes,
            outcome,
        }
    }

    /// Returns the causes with enough evidence to be named. A healthy cluster has none.
    pub fn named(&self) -> impl Iterator<Item = &Argued> {
        let is_wrong = self.outcome != Outcome::Healthy;
        self.causes.iter().filter(move |own| is_wrong && own.argument.score() >= NAMED)
    }

    /// Returns the exit code: 3 if there is an impact but no cause is named, otherwise 0.
    pub fn exit(&self) -> u8 {
        if self.outcome == Outcome::Undecided { exit::INCOMPLETE } else { exit::OK }
    }

    /// Returns the diagnosis as a JSON document.
    ///
    /// # Errors
    ///
    /// Returns an error if it cannot be serialized.
    pub fn json(&self) -> Result<String, Failure> {
        document::draw(self)
    }

    /// Returns the diagnosis as text.
    pub fn text(&self) -> String {
        text::draw(self)
    }
}

/// Runs `lab diagnose`: reads the input, diagnoses it, and prints the result.
///
/// # Errors
///
/// Returns an error if the input is missing or damaged (exit 65), or if no server answers (69).
pub fn diagnose(
    words: &[String],
    watch: Duration,
    common: &Common,
    console: &Console,
) -> Result<u8, Failure> {
    let diagnosis = Diagnosis::of_words(words, watch, console)?;
    console.print(&match common.write_out {
        WriteOut::Json => diagnosis.json()?,
        WriteOut::Simple => format!("{}\n", text::conclusion(&diagnosis)),
        WriteOut::Table => fit(&diagnosis.text()),
    });
    Ok(diagnosis.exit())
}
