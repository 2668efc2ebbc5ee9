//! The result of a diagnosis, as a value and as text. Its JSON is the value itself.

use std::fmt::{self, Display, Formatter};

use raftlab_common::exit;
use raftlab_common::format::duration;
use raftlab_monitoring::System;
use serde::Serialize;

use crate::causes::{Assessment, assess};
use crate::evidence::Confidence;
use crate::facts::{Facts, grouped, listed, planned};
use crate::impact::Impact;
use crate::input::Input;
use crate::members::{Member, members};
use crate::summary::member_table;
use crate::symptoms::{Symptom, symptoms};

/// Number of lines of a section that are printed. The JSON has all.
const LINES_MAX: usize = 20;

/// Symptoms, impact and causes of an incident.
#[derive(Debug, Serialize)]
pub struct Diagnosis {
    /// The system that the diagnosis is about.
    pub system: System,
    /// State of the cluster: healthy, or with an impact that is explained or not.
    pub health: Health,
    /// The result in one line: the named causes and their consequences, or that there are none.
    pub conclusion: String,
    /// The members of the running cluster, or else the servers that the metrics show.
    pub members: Vec<Member>,
    /// All known causes with their evidence: the named ones first, and of those the roots. Most are usually ruled out.
    pub causes: Vec<Assessment>,
    /// Impact on users and operators. Empty if the cluster is healthy.
    pub impact: Vec<String>,
    /// Faults that are near, such as a quota that is nearly used up.
    pub warnings: Vec<String>,
    /// Planned work, such as a transfer of leadership or a rolling restart.
    pub planned: Vec<String>,
    /// Other observations that had no impact.
    pub notes: Vec<String>,
    /// The checks of running servers that passed.
    pub confirmed: Vec<String>,
    /// The checks of running servers that could not be made, with the error and what to change.
    pub unconfirmed: Vec<String>,
    /// The things that this diagnosis has not looked at, whatever its verdict is.
    pub unexamined: Vec<&'static str>,
    /// Measurements by kind, normal or not. The first is the timeline of leaders, if any is known.
    pub symptoms: Vec<Symptom>,
    /// Data that was missing. What would help most comes first.
    pub missing: Vec<String>,
    /// Descriptions of the sources that were read.
    pub read: Vec<String>,
    /// Time from the first scrape to the last, in microseconds.
    pub observed_us: u64,
}

/// State of a cluster, as far as its diagnosis can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Health {
    /// There is no impact, every server passes its own health check, and every member is accounted for.
    Healthy,
    /// The data shows no impact. It lacks the evidence that there is none.
    NoFault,
    /// There is an impact, and at least one cause has enough evidence to be named.
    Explained,
    /// There is an impact, and the data does not show why.
    Undecided,
}

impl Health {
    /// Returns the exit code of a program that reports this state. It is 0 only if no fault was seen.
    pub fn exit_code(self) -> u8 {
        match self {
            Health::Healthy | Health::NoFault => exit::OK,
            Health::Explained => 1,
            Health::Undecided => exit::INCOMPLETE,
        }
    }

    fn of(facts: &Facts, causes: &[Assessment], has_impact: bool) -> Health {
        let is_stated = |min_confidence| {
            causes
                .iter()
                .any(|cause| cause.is_stated && cause.confidence >= min_confidence)
        };

        if (has_impact && causes[0].is_named()) || is_stated(Confidence::Likely) {
            Health::Explained
        } else if !has_impact && facts.is_confirmed() {
            Health::Healthy
        } else if has_impact || is_stated(Confidence::Possible) {
            Health::Undecided
        } else {
            Health::NoFault
        }
    }
}

impl Diagnosis {
    /// Diagnoses an incident.
    pub fn of(mut input: Input) -> Diagnosis {
        input.complete();
        let facts = Facts::of(input);
        let input = &facts.input;

        let Impact { impact, notes } = Impact::of(&facts);
        let causes = assess(&facts);
        let checks = input.checks.clone().unwrap_or_default();

        let mut diagnosis = Diagnosis {
            system: facts.system,
            health: Health::of(&facts, &causes, !impact.is_empty()),
            conclusion: String::new(),
            members: members(&facts),
            causes,
            impact,
            warnings: warnings(&facts),
            planned: planned::work(&facts),
            notes,
            confirmed: checks.passed,
            unconfirmed: checks.open,
            unexamined: unexamined(&facts),
            symptoms: symptoms(&facts),
            missing: input.missing.clone(),
            read: input.read.clone(),
            observed_us: facts.span.us(),
        };
        diagnosis.conclusion = diagnosis.conclude();
        diagnosis
    }

    /// Returns the causes with enough evidence to be named, the root first. A cluster without a fault has none.
    pub fn named(&self) -> impl Iterator<Item = &Assessment> {
        self.with_confidence(Confidence::Likely)
    }

    pub(crate) fn with_confidence(&self, least: Confidence) -> impl Iterator<Item = &Assessment> {
        self.causes
            .iter()
            .filter(move |cause| self.has_fault() && cause.confidence >= least)
    }

    pub(crate) fn has_fault(&self) -> bool {
        matches!(self.health, Health::Explained | Health::Undecided)
    }

    /// Returns the result in one line.
    fn conclude(&self) -> String {
        let state = match self.health {
            Health::Explained => return self.explanation(),
            Health::Healthy => "the cluster is healthy",
            Health::NoFault => "no fault in this data",
            Health::Undecided => "undecided: something is wrong, but the data does not show why",
        };

        let warnings = clause(". Warning: ", &self.warnings);
        let planned = clause(". Planned work: ", &self.planned);
        format!("{state}{warnings}{planned}")
    }

    /// Lists the named causes: the first, the other roots, and then their consequences.
    fn explanation(&self) -> String {
        let named: Vec<&Assessment> = self.named().collect();
        let mut other_roots = Vec::new();
        let mut consequences = Vec::new();
        for assessment in &named[1..] {
            if assessment.follows_from.is_empty() {
                other_roots.push(assessment.to_string());
            } else {
                consequences.push(assessment.cause.name);
            }
        }

        let roots = format!("{}{}", named[0], clause("; also ", &other_roots));
        if consequences.is_empty() {
            roots
        } else {
            format!("{roots}, therefore {}", listed(consequences))
        }
    }

    /// Returns whether the question is still open: no cause is named, and health is not confirmed either.
    pub(crate) fn is_open(&self) -> bool {
        matches!(self.health, Health::NoFault | Health::Undecided)
    }

    /// Writes the causes that are at least possible, each with its evidence.
    fn write_causes(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for (index, assessment) in self.with_confidence(Confidence::Possible).enumerate() {
            // The first named cause follows the headline directly. The others need a heading.
            if !assessment.follows_from.is_empty() {
                let roots = listed(&assessment.follows_from);
                writeln!(f, "{assessment}, a consequence of {roots}")?;
            } else if index > 0 || self.health == Health::Undecided {
                writeln!(f, "{assessment}")?;
            }
            writeln!(f, "  {}", assessment.cause.title)?;

            let signs_max = if index == 0 { LINES_MAX } else { 3 };
            for sign in assessment.evidence.pro.iter().take(signs_max) {
                writeln!(f, "  for      {}", sign.text)?;
            }
            for sign in assessment.evidence.contra.iter().take(signs_max) {
                writeln!(f, "  against  {}", sign.text)?;
            }
        }
        Ok(())
    }

    /// Writes the results of the checks, the impact, and what else was seen.
    fn write_observations(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if !self.has_fault() {
            section(f, "confirmed", &self.confirmed)?;
        }
        section(f, "not confirmed", &self.unconfirmed)?;
        section(f, "impact", &self.impact)?;

        // The conclusion lists these two itself, except when it names a cause.
        if self.health == Health::Explained {
            section(f, "warning", &self.warnings)?;
            section(f, "planned work", &self.planned)?;
        }

        let title = if self.has_fault() {
            "also seen"
        } else {
            "without impact"
        };
        section(f, title, &self.notes)
    }

    /// Writes the measurements, the data that was read, and the data that was missing.
    fn write_data(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let measurements = self
            .symptoms
            .iter()
            .map(|symptom| format!("{:14}  {}", symptom.what, symptom.text));
        section(f, "measured", measurements)?;

        // While the question is open, the data that would help most gets a section of its own.
        let mut missing = self.missing.iter();
        let most_helpful = if self.is_open() { missing.next() } else { None };
        section(f, "not seen", missing)?;
        section(f, "not examined", [self.unexamined.join(" · ")])?;

        let mut observed = self.read.clone();
        if self.observed_us > 0 {
            observed.insert(0, duration(self.observed_us));
        }
        section(f, "observed", [observed.join(" · ")])?;
        section(f, "collect next", most_helpful)
    }

    /// Writes why the other causes that metrics measure are not named. Writes nothing if a server itself states the
    /// main cause, because the list would then only distract.
    fn write_others(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let is_stated = self.named().next().is_some_and(|first| first.is_stated);
        if !self.has_fault() || is_stated {
            return Ok(());
        }

        for confidence in [Confidence::NotKnown, Confidence::RuledOut] {
            let reasons = self
                .causes
                .iter()
                .filter(|other| other.is_measured() && other.confidence == confidence)
                .map(|other| (other.why_not(), other.cause.name));
            let lines = grouped(reasons).into_iter().map(|(why, names)| {
                if names.len() > 5 {
                    format!("{} causes: {why}", names.len())
                } else {
                    format!("{}: {why}", listed(names))
                }
            });
            section(f, &confidence.to_string(), lines)?;
        }
        Ok(())
    }
}

/// Formats each distinct warning once, with the servers that it is about: `at n1, n2, WARNING`.
fn warnings(facts: &Facts) -> Vec<String> {
    let warnings = facts.input.warnings.iter();
    let servers_by_text = grouped(warnings.map(|warning| (&warning.text, &warning.server)));

    let mut lines = Vec::new();
    for (text, mut servers) in servers_by_text {
        servers.sort();
        let names = listed(servers);
        if names.is_empty() {
            lines.push(text.clone());
        } else {
            lines.push(format!("at {names}, {text}"));
        }
    }
    lines
}

/// Formats items after a label, or nothing if there are none.
fn clause(label: &str, items: &[String]) -> String {
    if items.is_empty() {
        String::new()
    } else {
        format!("{label}{}", items.join("; "))
    }
}

fn unexamined(facts: &Facts) -> Vec<&'static str> {
    let logs = if facts.input.logs > 0 {
        "the logs, except for elections and cluster IDs"
    } else {
        "logs"
    };
    let mut unexamined = vec![logs, "whether the members have the same data"];
    if facts.system == System::Etcd && facts.input.checks.is_none() {
        unexamined.push("alarms");
    }
    unexamined
}

/// Formats the diagnosis: the cause first, the evidence below, and what to do last.
impl Display for Diagnosis {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "DIAGNOSIS {}", self.conclusion)?;
        self.write_causes(f)?;
        for row in member_table(&self.members) {
            writeln!(f, "{row}")?;
        }

        self.write_observations(f)?;
        self.write_others(f)?;
        self.write_data(f)?;

        let Some(first) = self.named().next() else {
            return Ok(());
        };
        if let Some(scenario) = &first.cause.scenario {
            section(f, "example", [format!("raftlab run {scenario}")])?;
        }
        section(f, "next", [first.cause.advice, first.cause.source])
    }
}

/// Writes lines under a title, or nothing if there are none. If there are too many, only the last are written.
fn section(
    f: &mut Formatter<'_>,
    title: &str,
    lines: impl IntoIterator<Item: Display>,
) -> fmt::Result {
    let lines: Vec<_> = lines.into_iter().collect();
    let (left_out, shown) = lines.split_at(lines.len().saturating_sub(LINES_MAX));
    if !lines.is_empty() {
        writeln!(f, "{title}")?;
    }
    if !left_out.is_empty() {
        writeln!(f, "  … {} more before these", left_out.len())?;
    }
    shown.iter().try_for_each(|line| writeln!(f, "  {line}"))
}
