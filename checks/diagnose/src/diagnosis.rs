//! The result of a diagnosis, as a value and as text. Its JSON is the value itself.

use std::cmp::Reverse;
use std::fmt::{self, Display, Formatter};

use raftlab_observe::System;
use raftlab_units::format::duration;
use serde::Serialize;

use crate::causes::{CAUSES, Cause};
use crate::evidence::{Confidence, Evidence};
use crate::facts::{Facts, grouped};
use crate::impact::Impact;
use crate::input::Input;
use crate::symptoms::{Symptom, symptoms};

/// Symptoms, impact and causes of an incident.
#[derive(Debug, Serialize)]
pub struct Diagnosis {
    /// The system that the diagnosis is about.
    pub system: System,
    /// State of the cluster: healthy, or with an impact that is explained or not.
    pub health: Health,
    /// The result in one line: the named causes, or that there are none.
    pub conclusion: String,
    /// All known causes with their evidence, the best supported first. Most of them are usually ruled out.
    pub causes: Vec<Assessment>,
    /// Impact on users and operators. Empty if the cluster is healthy.
    pub impact: Vec<String>,
    /// Observations that had no impact, such as a planned change of leadership.
    pub notes: Vec<String>,
    /// Measurements by kind, normal or not.
    pub symptoms: Vec<Symptom>,
    /// Data that was missing. If no cause is named, also checks that would help to find it.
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
    /// No impact on users or operators was found.
    Healthy,
    /// There is an impact, and at least one cause has enough evidence to be named.
    Explained,
    /// The data does not show why there is an impact, or is too little to show that there is none.
    Undecided,
}

/// A cause and the evidence about it.
#[derive(Debug, Serialize)]
pub struct Assessment {
    /// The cause.
    #[serde(flatten)]
    pub cause: &'static Cause,
    /// Confidence that follows from the evidence.
    pub confidence: Confidence,
    /// The evidence.
    #[serde(flatten)]
    pub evidence: Evidence,
    /// Steps for an operator of the diagnosed system, the most important first.
    pub next: Vec<String>,
}

impl Diagnosis {
    /// Diagnoses an incident.
    pub fn of(mut input: Input) -> Diagnosis {
        input.complete();
        let facts = Facts::of(&input);
        let Impact { impact, notes } = Impact::of(&facts);
        let mut causes: Vec<Assessment> = CAUSES.iter().map(|cause| Assessment::of(cause, &facts)).collect();
        causes.sort_by_key(|cause| Reverse(cause.evidence.score()));
        let named = causes.iter().filter(|cause| cause.confidence >= Confidence::Likely);
        let named: Vec<String> = named.map(Assessment::to_string).collect();
        let (health, conclusion) = match (impact.is_empty(), facts.unseen()) {
            (true, None) => (Health::Healthy, "the cluster is healthy".into()),
            // Logs alone, or only a follower's metrics, cannot show that the cluster is healthy.
            (true, Some(data)) => {
                (Health::Undecided, format!("undecided: no problem is visible, but {data} are missing"))
            }
            (false, _) if named.is_empty() => {
                (Health::Undecided, "undecided: something is wrong, but the data does not show why".into())
            }
            (false, _) => (Health::Explained, named.join("; then ")),
        };
        let Input { mut missing, read, .. } = input;
        if health == Health::Undecided {
            let open = causes.iter().filter(|cause| cause.confidence == Confidence::Possible);
            missing.extend(open.map(|open| format!("check {}: {}", open.cause.name, open.next[0])));
            missing.push("samples of every server from before the incident".into());
        }
        let (system, symptoms, observed_us) = (facts.system, symptoms(&facts), facts.span.us());
        Diagnosis { system, health, conclusion, causes, impact, notes, symptoms, missing, read, observed_us }
    }

    /// Returns the causes with enough evidence to be named. A healthy cluster has none.
    pub fn named(&self) -> impl Iterator<Item = &Assessment> {
        self.with_confidence(Confidence::Likely)
    }

    fn with_confidence(&self, least: Confidence) -> impl Iterator<Item = &Assessment> {
        self.causes.iter().filter(move |cause| self.health != Health::Healthy && cause.confidence >= least)
    }
}

impl Assessment {
    fn of(cause: &'static Cause, facts: &Facts) -> Assessment {
        let mut evidence = Evidence::default();
        (cause.examine)(facts, &mut evidence);
        // A cause is not ruled out if the data that would show it is missing.
        evidence.missing = facts.lacks(cause.needs).filter(|_| evidence.pro.is_empty());
        if evidence.missing.is_some() {
            evidence.contra.clear();
        }
        Assessment { cause, confidence: evidence.confidence(), evidence, next: cause.steps(facts.system) }
    }

    /// Returns the strongest evidence against the cause, or the data that is missing.
    fn why_not(&self) -> String {
        let strongest = self.evidence.contra.iter().rev().max_by_key(|sign| sign.weight);
        let missing = self.evidence.missing.map(|missing| format!("{missing} would show it"));
        missing.or(strongest.map(|sign| sign.text.clone())).unwrap_or("no evidence for it".into())
    }
}

/// Formats the cause as `slow-disk at n1 (likely)`.
impl Display for Assessment {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let at = if self.evidence.servers.is_empty() { "" } else { " at " };
        write!(f, "{}{at}{} ({})", self.cause.name, self.evidence.servers.join(" "), self.confidence)
    }
}

/// Formats the diagnosis: the cause first, the evidence below, and what to do last.
impl Display for Diagnosis {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "DIAGNOSIS {}", self.conclusion)?;
        for (at, open) in self.with_confidence(Confidence::Possible).enumerate() {
            // The first named cause follows the headline directly. The others need a heading.
            if at > 0 || self.health == Health::Undecided {
                writeln!(f, "{open}")?;
            }
            writeln!(f, "  {}", open.cause.title)?;
            open.evidence.pro.iter().try_for_each(|sign| writeln!(f, "  for      {}", sign.text))?;
            open.evidence.contra.iter().try_for_each(|sign| writeln!(f, "  against  {}", sign.text))?;
        }
        section(f, "impact", &self.impact)?;
        section(f, if self.health == Health::Healthy { "without impact" } else { "also seen" }, &self.notes)?;
        for confidence in [Confidence::NotKnown, Confidence::RuledOut] {
            let causes = self.with_confidence(confidence).filter(|other| other.confidence == confidence);
            let reasons = grouped(causes.map(|other| (other.why_not(), other.cause.name)));
            section(
                f,
                confidence,
                reasons.iter().map(|(why, names)| format!("{}: {why}", names.join(", "))),
            )?;
        }
        section(f, "measured", self.symptoms.iter().map(|line| format!("{:14}  {}", line.what, line.text)))?;
        section(
            f,
            if self.health == Health::Undecided { "helpful data" } else { "not seen" },
            &self.missing,
        )?;
        section(f, "observed", [format!("{} · {}", duration(self.observed_us), self.read.join("; "))])?;
        let Some(first) = self.named().next() else { return Ok(()) };
        section(f, "example", first.cause.scenario.map(|scenario| format!("raftlab run {scenario}")))?;
        section(f, "next", &first.next)
    }
}

/// Writes lines under a title, or nothing if there are none.
fn section(
    f: &mut Formatter<'_>,
    title: impl Display,
    lines: impl IntoIterator<Item: Display>,
) -> fmt::Result {
    let mut lines = lines.into_iter().peekable();
    if lines.peek().is_some() {
        writeln!(f, "{title}")?;
    }
    lines.try_for_each(|line| writeln!(f, "  {line}"))
}
