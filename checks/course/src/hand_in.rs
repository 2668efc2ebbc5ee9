//! A learner's hand-in: one HTML file with a page of write-up, followed by the evidence.
//!
//! The file contains a [`HandIn`] as JSON: the learner's name, sessions, choices and explanations. Everything that the
//! file shows is computed from that. So a teacher's [check](grade) computes the whole file again, and compares.
//!
//! | module | subject |
//! |---|---|
//! | [`review`] | plays the sessions, and decides which tasks they show |
//! | `recording` | runs from the command line |
//! | `invariants`, `growth` | the evidence for the three invariants, and for growing from 3 to 5 |
//! | [`page`], [`pictures`] | the file |
//! | [`checklist`] | what is done and what is missing, for the learner and for the teacher |
//! | [`grade`] | the check of a file that was handed in |

pub mod checklist;
pub mod grade;
mod growth;
mod invariants;
pub mod page;
pub mod pictures;
mod recording;
pub mod review;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher;

use raftlab_common::suggest::unknown;
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;
use unicode_normalization::UnicodeNormalization;

pub use self::recording::Recording;
use crate::Refused;
use crate::experiment::Setting;
use crate::guarantee::Guarantee;
use crate::lesson::{COURSE, Lesson};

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

/// Flags that matter for tasks, and that real servers have, too.
const REAL_FLAGS: [&str; 5] = [
    "pre-vote",
    "check-quorum",
    "disk-io",
    "read-mode",
    "snapshot-count",
];

/// Seeds have at most nine digits, so that a learner can type theirs.
const SEEDS: u64 = 1_000_000_000;

/// Everything that a learner hands in.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct HandIn {
    /// Version of raftlab that has made it. Another version may play a session differently.
    pub version: String,
    /// Name of the learner, from which the [`seed`] of all sessions is made.
    pub name: String,
    /// Tasks and puzzles that the learner was told to solve, for the learner's checklist. The file does not contain them, because
    /// a check has the teacher's own list.
    #[serde(skip_serializing)]
    pub required: Vec<String>,
    /// At most one solution for each lesson.
    pub solutions: Vec<Solution>,
    /// The answer to each solved [puzzle](crate::puzzle), by its name.
    pub puzzles: BTreeMap<String, String>,
}

/// A learner's work on one task.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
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
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Source {
    /// The text of a session in the course. A check plays it again.
    Session(String),
    /// The learner's seed, and the settings that were tried in an experiment. A check measures them again.
    Experiment(u64, Vec<Setting>),
    /// A run from the command line. Real processes never do the same twice, so a check has to trust its record.
    Recorded(#[cfg_attr(test, ts(type = "object"))] Box<Recording>),
}

impl Default for HandIn {
    fn default() -> HandIn {
        HandIn {
            version: env!("CARGO_PKG_VERSION").into(),
            name: String::new(),
            required: REQUIRED.map(String::from).to_vec(),
            solutions: Vec::new(),
            puzzles: BTreeMap::new(),
        }
    }
}

impl HandIn {
    /// Checks the limits that the course enforces while a learner types.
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
            return Ok(());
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

/// Returns the tasks and puzzles that a teacher's list stands for. Besides their names, it may have those of groups: `all`
/// for the tasks of all lessons, and a plural such as `levels` for the puzzles of one kind.
///
/// # Errors
///
/// If a name is unknown. The message suggests another.
pub fn required(names: &[String]) -> Result<Vec<String>, Refused> {
    let mut meanings = BTreeMap::<String, Vec<String>>::new();
    let mut define = |name: &str, group: &str| {
        for word in [name, group] {
            meanings.entry(word.into()).or_default().push(name.into());
        }
    };
    for (name, _) in tasks() {
        define(name, "all");
    }
    for puzzle in crate::puzzle::all() {
        let (kind, _) = puzzle.name.split_once('-').unwrap_or_default();
        define(&puzzle.name, &format!("{kind}s"));
    }

    let mut required = Vec::new();
    for name in names {
        let Some(meaning) = meanings.get(name) else {
            let known = meanings.keys().map(String::as_str);
            return Err(Refused::new(unknown("task", name, known)));
        };
        required.extend_from_slice(meaning);
    }
    Ok(required)
}

/// Returns the built-in scenario that solves a task of the course.
pub fn built_in_scenario(task: &str) -> &str {
    match task {
        "write" => "replication",
        "consistency" | "commit-index" => "figure-8",
        "flapping" => "slow-disk",
        "bypassed" => "added",
        _ => task,
    }
}

/// Returns two commands with which a task of the course can be solved on real processes: one runs its built-in scenario,
/// and the other starts a cluster like that of its `lesson`, to be broken by hand.
pub fn commands(task: &str, lesson: &Lesson, seed: u64) -> [String; 2] {
    let scenario = built_in_scenario(task);

    // On a fast machine, measurements leave such long journals that they would be deleted.
    let keep_data = if task == "reads" { " --keep-data" } else { "" };
    let scripted = format!("raftlab run {scenario} --on udp --seed {seed}{keep_data}");

    let (servers, flags) = lesson
        .task()
        .map(|task| task.founding())
        .unwrap_or_default();
    let mut by_hand = vec![format!("raftlab up --servers {servers}{keep_data}")];
    for [flag, value] in flags.as_chunks().0 {
        let name = flag.trim_start_matches('-');
        if REAL_FLAGS.contains(&name) {
            by_hand.push(format!("--set {name}={value}"));
        }
    }
    [scripted, by_hand.join(" ")]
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
