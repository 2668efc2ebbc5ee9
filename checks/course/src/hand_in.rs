//! A learner's hand-in: one HTML file with a page of write-up, followed by the evidence.
//!
//! The file contains a [`HandIn`] as JSON: the learner's name, sessions, choices and explanations. Everything that the
//! file shows is computed from that. So a teacher's [check](grade) computes the whole file again, and compares.
//!
//! | module | subject |
//! |---|---|
//! | [`review`] | plays the sessions, and decides which tasks they show |
//! | `invariants`, `growth` | the evidence for the three invariants, and for growing from 3 to 5 |
//! | [`page`], `pictures` | the file |
//! | [`checklist`] | what is done and what is missing, for the learner and for the teacher |
//! | [`grade`] | the check of a file that was handed in |

pub mod checklist;
pub mod grade;
mod growth;
mod invariants;
pub mod page;
mod pictures;
pub mod review;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher;

use raftlab_common::suggest::unknown;
use raftlab_judge::journals::Options;
use raftlab_runner::report::replay;
use raftlab_runner::{Journals, Record, Report};
use raftlab_viewer::stream::{Event, Kind, ServerState, Stream};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use siphasher::sip::SipHasher13;
use unicode_normalization::UnicodeNormalization;

use crate::Refused;
use crate::experiment::Setting;
use crate::guarantee::Guarantee;
use crate::lesson::{COURSE, Lesson};
use crate::observed::Observed;
use crate::session::NEVER_US;

/// The lessons whose tasks the assignment requires, unless a teacher names others.
pub const REQUIRED: [&str; 7] = [
    "write",
    "election",
    "truncated",
    "survives",
    "minority",
    "figure-8",
    "membership",
];

/// The lesson whose session is the transcript of growing from 3 to 5.
const GROWTH: &str = "membership";

/// Maximum size of a hand-in in bytes, as a file and as JSON.
pub const BYTES_MAX: usize = 8 << 20;

/// Maximum length of a name, in characters.
pub const NAME_MAX: usize = 40;

/// Maximum length of an explanation in characters, so that the write-up fits on one printed page.
pub const EXPLANATION_MAX: usize = 400;

/// Maximum number of solutions: those of the course, and a few of a teacher's own lessons.
const SOLUTIONS_MAX: usize = 24;

/// Maximum number of events in a [`Recording`], so that a browser can store one for each task.
const RECORDED_EVENTS_MAX: usize = 600;

/// Maximum number of servers in a [`Recording`].
const RECORDED_SERVERS_MAX: usize = 16;

/// Maximum length of any text in a [`Recording`], in bytes. The file may print it once for each server and each goal.
const RECORDED_TEXT_MAX: usize = 500;

/// Maximum number of operations in a run that is imported. It would take minutes to find out that it has too many events.
const OPERATIONS_MAX: usize = 20_000;

/// Seeds have at most nine digits, so that a learner can type theirs.
const SEEDS: u64 = 1_000_000_000;

/// Everything that a learner hands in.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct HandIn {
    /// Version of raftlab that has made it. Another version may play a session differently.
    pub version: String,
    /// Name of the learner, from which the [`seed`] of all sessions is made.
    pub name: String,
    /// Lessons that the learner was told to solve, for the learner's checklist. The file does not contain them, because
    /// a check has the teacher's own list.
    #[serde(skip_serializing)]
    pub required: Vec<String>,
    /// At most one solution for each lesson.
    pub solutions: Vec<Solution>,
}

/// A learner's work on one task.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Solution {
    /// Name of a lesson of the course, or the text of any other.
    pub lesson: String,
    /// The run in which the learner claims to have shown the behaviour.
    pub run: Source,
    /// The guarantee that the learner has chosen.
    #[serde(default)]
    pub guarantee: Option<Guarantee>,
    /// The learner's explanation.
    #[serde(default)]
    pub explanation: String,
}

/// A run, in the form in which it is handed in.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    /// The text of a session in the web lab. A check plays it again.
    Session(String),
    /// The learner's seed, and the settings that were tried in an experiment. A check measures them again.
    Experiment(u64, Vec<Setting>),
    /// A run from the command line. Real processes never do the same twice, so a check has to trust its record.
    Recorded(Box<Recording>),
}

/// The part of a run's record from which the evidence is computed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Recording {
    /// Name of the backend: `sim`, `udp`, `etcd` or `hashicorp`.
    pub backend: String,
    /// Command that has made the run.
    pub command: String,
    /// Seed of the run.
    pub seed: u64,
    /// What was observed.
    pub observed: Observed,
}

impl Default for HandIn {
    fn default() -> HandIn {
        HandIn {
            version: env!("CARGO_PKG_VERSION").into(),
            name: String::new(),
            required: REQUIRED.map(String::from).to_vec(),
            solutions: Vec::new(),
        }
    }
}

impl HandIn {
    /// Checks the limits that the web lab enforces while a learner types.
    ///
    /// # Errors
    ///
    /// The first limit that is exceeded.
    pub fn validate(&self) -> Result<(), Refused> {
        let lessons: BTreeSet<_> = self
            .solutions
            .iter()
            .map(|solution| &solution.lesson)
            .collect();
        let mut explanations = self.solutions.iter().map(|solution| &solution.explanation);

        // A build between two releases has a version such as 0.3.0-dev.
        let release = self.version.strip_suffix("-dev").unwrap_or(&self.version);
        let is_version =
            release.len() <= 12 && release.chars().all(|c| c.is_ascii_digit() || c == '.');
        for solution in &self.solutions {
            if let Source::Recorded(recording) = &solution.run {
                recording.validate()?;
            }
        }

        let problem = if !is_version {
            "the version is not a number".into()
        } else if is_blank(&self.name) && !self.solutions.is_empty() {
            "the name is missing".into()
        } else if self.name.chars().count() > NAME_MAX {
            format!("the name has more than {NAME_MAX} characters")
        } else if self.solutions.len() > SOLUTIONS_MAX {
            format!("the hand-in has more than {SOLUTIONS_MAX} solutions")
        } else if lessons.len() < self.solutions.len() {
            "the hand-in has two solutions for one task".into()
        } else if explanations.any(|text| text.chars().count() > EXPLANATION_MAX) {
            format!("an explanation has more than {EXPLANATION_MAX} characters")
        } else {
            return self
                .required
                .iter()
                .try_for_each(|name| task(name).map(drop));
        };
        Err(Refused::new(problem))
    }

    /// Makes `run` the solution of a lesson's task. An earlier choice and explanation stay. Returns whether it replaces
    /// another run.
    pub fn solve(&mut self, lesson: &str, run: Source) -> bool {
        if let Some(earlier) = self
            .solutions
            .iter_mut()
            .find(|earlier| earlier.lesson == lesson)
        {
            earlier.run = run;
            return true;
        }

        self.solutions.push(Solution {
            lesson: lesson.into(),
            run,
            guarantee: None,
            explanation: String::new(),
        });
        false
    }
}

impl Recording {
    /// Judges a finished run, and keeps what the evidence needs.
    ///
    /// # Errors
    ///
    /// If the run has not ended, has no journals, has failed, or is too long for a hand-in.
    pub fn new(record: Record, journals: &Journals) -> Result<Recording, Refused> {
        if !record.is_ended() {
            return Err(Refused::new(
                "the run has not ended: end it with `raftlab down`",
            ));
        }
        if matches!(journals, Journals::None) {
            return Err(Refused::new(
                "the run has no journals: repeat it without --no-record",
            ));
        }

        if record.history.len() > OPERATIONS_MAX {
            return Err(too_long());
        }

        // As in a session, keep every change of a log unless there is a load, and no heartbeats.
        let options = Options {
            all_events_from: Some(NEVER_US),
            keeps_changes: record.monitoring.load.is_empty(),
            ..replay::options(&record)
        };
        let report = Report::with(record, journals, &options);
        if report.verdict.verdict.exit() != raftlab_common::exit::OK {
            return Err(Refused::new(format!(
                "the run did not go as it should: {}",
                report.verdict.summary()
            )));
        }

        let setup = &report.record.setup;
        let recording = Recording {
            backend: setup.backend.clone(),
            command: setup.rerun(),
            seed: setup.seed,
            observed: Observed::new(&report, without_prose(report.stream())),
        };
        recording.validate()?;
        Ok(recording)
    }

    /// Checks that the recording is small, so that nothing which is computed from it can be large.
    fn validate(&self) -> Result<(), Refused> {
        let stream = &self.observed.stream;
        let later_states = stream.events.iter().flat_map(|event| &event.after);
        let mut states = stream.initial.iter().chain(later_states);

        let is_small = stream.servers.len() <= RECORDED_SERVERS_MAX
            && is_small(&serde_json::json!(self))
            && states.all(|(name, _)| stream.servers.contains(name));
        if is_small { Ok(()) } else { Err(too_long()) }
    }
}

/// Returns whether no list in a value is longer than that of the events may be, and no text is too long.
fn is_small(value: &Value) -> bool {
    match value {
        Value::String(text) => text.len() <= RECORDED_TEXT_MAX,
        Value::Array(items) => items.len() <= RECORDED_EVENTS_MAX && items.iter().all(is_small),
        Value::Object(fields) => {
            let mut all = fields.iter();
            fields.len() <= RECORDED_EVENTS_MAX
                && all.all(|(name, field)| name.len() <= RECORDED_TEXT_MAX && is_small(field))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => true,
    }
}

fn too_long() -> Refused {
    Refused::new(
        "the run is too long for a hand-in: show the behaviour in a shorter one, with less load",
    )
}

/// Returns the states, requests and faults of a stream, without its messages and explanations.
fn without_prose(stream: Stream) -> Stream {
    let events = stream
        .events
        .into_iter()
        .filter(|event| {
            let is_crash = event.kind == Kind::Crash;
            is_crash || !event.after.is_empty() || event.request.is_some() || event.mark.is_some()
        })
        .map(|event| Event {
            at: event.at,
            kind: event.kind,
            server: event.server,
            request: event.request,
            after: without_notation(event.after),
            mark: event.mark,
            violation: event.violation,
            ..Event::default()
        })
        .collect();

    Stream {
        schema: stream.schema,
        unit: stream.unit,
        servers: stream.servers,
        initial: without_notation(stream.initial),
        events,
        faults: stream.faults,
        ..Stream::default()
    }
}

/// Removes from states the texts that list the entries on a disk. Under load, they are long.
fn without_notation(mut states: BTreeMap<String, ServerState>) -> BTreeMap<String, ServerState> {
    for state in states.values_mut() {
        state.disk.log.clear();
        state.unsynced.clear();
    }
    states
}

/// Returns the names and lessons of the course whose tasks can be handed in, in the order of the course.
pub fn tasks() -> impl Iterator<Item = (&'static str, Lesson)> {
    COURSE.iter().filter_map(|(name, _)| {
        let lesson = Lesson::open(name).ok()?;
        (!lesson.guarantees.is_empty()).then_some((*name, lesson))
    })
}

/// Returns the lesson of the course with this name.
///
/// # Errors
///
/// If there is none, or its task cannot be handed in. The message suggests another name.
pub fn task(name: &str) -> Result<Lesson, Refused> {
    let is_of_course = COURSE.iter().any(|(known, _)| *known == name);
    if is_of_course {
        let lesson = Lesson::open(name)?;
        if !lesson.guarantees.is_empty() {
            return Ok(lesson);
        }
    }

    let names: Vec<_> = tasks().map(|(name, _)| name).collect();
    Err(Refused::new(unknown("task", name, names)))
}

/// Returns the built-in scenario that shows the behaviour of a lesson's task on any backend, if there is one.
pub fn built_in_scenario(lesson: &str) -> Option<&str> {
    match lesson {
        "write" => Some("replication"),
        "election" | "truncated" | "survives" | "minority" | "membership" => Some(lesson),
        _ => None,
    }
}

/// Returns the seed of a learner's clusters. Only the letters and digits of the name matter, without case and accents.
pub fn seed(name: &str) -> u64 {
    fingerprint(&normalized(name)) % SEEDS
}

/// Returns whether a text has neither a letter nor a digit.
pub fn is_blank(text: &str) -> bool {
    normalized(text).is_empty()
}

/// Returns the letters and digits of a text, in lower case and without accents. So texts that look alike are mostly equal,
/// however they were typed, and invisible characters make no difference.
fn normalized(text: &str) -> String {
    // These two fillers of Korean syllables are the only letters that are invisible.
    let is_visible = |c: &char| c.is_alphanumeric() && !matches!(c, '\u{115f}' | '\u{1160}');
    text.nfkd()
        .flat_map(char::to_lowercase)
        .filter(is_visible)
        .collect()
}

/// Returns a hash that is the same on every platform.
fn fingerprint(text: &str) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(text.as_bytes());
    hasher.finish()
}
