//! The diagnosis as a JSON document.

use raftlab_units::Failure;
use raftlab_units::format::float;
use serde::Serialize;

use super::argument::{Argued, Confidence, Sign};
use super::symptoms::Symptom;
use super::systems::System;
use super::{Diagnosis, Outcome, text};

/// Schema of the JSON document.
pub const SCHEMA: &str = "raftlab-diagnosis/1";

#[derive(Debug, Serialize)]
struct Document<'a> {
    schema: &'static str,
    outcome: &'static str,
    exit: u8,
    conclusion: String,
    seconds: f64,
    read: &'a [String],
    symptoms: &'a [Symptom],
    harm: &'a [String],
    notes: &'a [String],
    causes: Vec<CauseDocument<'a>>,
    ruled_out: Vec<RuledOut<'a>>,
    not_known: Vec<RuledOut<'a>>,
    missing: Vec<String>,
}

#[derive(Debug, Serialize)]
struct CauseDocument<'a> {
    cause: &'a str,
    title: &'a str,
    servers: &'a [String],
    confidence: Confidence,
    score: i32,
    #[serde(rename = "for")]
    pro: &'a [Sign],
    against: &'a [Sign],
    next: Vec<String>,
    scenario: Option<&'a str>,
}

#[derive(Debug, Serialize)]
struct RuledOut<'a> {
    cause: &'a str,
    score: i32,
    why: String,
}

/// Returns the diagnosis as a JSON document.
pub fn draw(diagnosis: &Diagnosis) -> Result<String, Failure> {
    let is_wrong = diagnosis.outcome != Outcome::Healthy;
    let is_open = |own: &&Argued| is_wrong && own.argument.confidence() >= Confidence::Possible;
    let others = |is_missing: bool| {
        let others = diagnosis.causes.iter().filter(|own| !is_open(own));
        others.filter(|own| own.argument.missing.is_some() == is_missing).map(ruled_out).collect()
    };
    let document = Document {
        schema: SCHEMA,
        outcome: match diagnosis.outcome {
            Outcome::Healthy => "healthy",
            Outcome::Named => "named",
            Outcome::Undecided => "undecided",
        },
        exit: diagnosis.exit(),
        conclusion: text::conclusion(diagnosis),
        seconds: float(diagnosis.watched_us) / 1e6,
        read: &diagnosis.read,
        symptoms: &diagnosis.symptoms,
        harm: &diagnosis.harm,
        notes: &diagnosis.notes,
        causes: diagnosis.causes.iter().filter(is_open).map(|own| cause(own, diagnosis.system)).collect(),
        ruled_out: others(false),
        not_known: others(true),
        missing: text::helps(diagnosis),
    };
    let json =
        serde_json::to_string_pretty(&document).map_err(|error| Failure::internal(error.to_string()))?;
    Ok(json + "\n")
}

fn cause(own: &Argued, system: System) -> CauseDocument<'_> {
    let Argued { cause, argument } = own;
    CauseDocument {
        cause: cause.name,
        title: cause.title,
        servers: &argument.servers,
        confidence: argument.confidence(),
        score: argument.score(),
        pro: &argument.pro,
        against: &argument.contra,
        next: cause.steps(system),
        scenario: cause.scenario,
    }
}

fn ruled_out(own: &Argued) -> RuledOut<'_> {
    RuledOut { cause: own.cause.name, score: own.argument.score(), why: text::why_not(own) }
}
