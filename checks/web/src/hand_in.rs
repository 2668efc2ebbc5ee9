//! A learner's hand-in: one printed page with the tasks that they solved, the evidence, and their own sentences.
//!
//! The page also contains the sessions as JSON, which is all that a check reads.

use raftlab_units::format::float;
use raftlab_viewer::{escape, fill};
use serde::{Deserialize, Serialize};

use crate::goal::Reached;
use crate::lesson::Lesson;
use crate::{Cancel, Refused, session};

/// Lessons whose tasks the assignment requires.
pub const REQUIRED: [&str; 7] = [
    "write",
    "election",
    "truncated",
    "survives",
    "minority",
    "figure-8",
    "membership",
];

/// Start of the element with the sessions.
const SESSIONS: &str = "<script type=\"application/json\" id=\"sessions\">";

/// The ideas to which a hand-in maps each behaviour.
const GUARANTEES: [(&str, &str); 5] = [
    (
        "quorum overlap",
        "Any two majorities share a server (§5.2).",
    ),
    (
        "Log Matching",
        "Logs with the same index and term are equal up to there (§5.3).",
    ),
    (
        "Leader Completeness",
        "Every later leader has every committed entry (§5.4).",
    ),
    (
        "the current-term commit rule",
        "A leader counts copies only of entries of its own term (§5.4.2).",
    ),
    (
        "the CP trade-off",
        "Without a timely majority, Raft stays consistent and stops answering.",
    ),
];

/// A session in which a learner claims to have solved a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Solution {
    /// Name or text of the lesson.
    pub lesson: String,
    /// Text of the session.
    pub scenario: String,
    /// The learner's explanation.
    #[serde(default, skip_serializing)]
    pub words: String,
}

/// Result of repeating a [`Solution`].
#[derive(Debug)]
pub struct Repeated {
    /// Lesson with the task.
    pub lesson: Lesson,
    /// Number of servers at the start.
    pub servers: u64,
    /// Result for each goal.
    pub reached: Vec<Option<Reached>>,
}

impl Solution {
    /// Plays the session again, and compares it with the goals of its task.
    ///
    /// # Errors
    ///
    /// If lesson or session have a mistake, or the lesson has no task.
    pub fn repeat(&self, cancel: &Cancel) -> Result<Repeated, Refused> {
        let lesson = Lesson::open(&self.lesson)?;
        if lesson.goals.is_empty() {
            return Err(Refused::new(format!(
                "the lesson “{}” has no task",
                lesson.title
            )));
        }

        let session = session::play(&self.scenario, cancel)?;
        let reached = lesson.reached(&session);
        let (servers, _) = session::parse(&self.scenario)?.founding();
        Ok(Repeated {
            lesson,
            servers,
            reached,
        })
    }
}

impl Repeated {
    /// Returns whether all goals are reached.
    pub fn is_solved(&self) -> bool {
        self.reached.iter().all(Option::is_some)
    }

    /// Returns a line for each goal.
    pub fn evidence(&self) -> impl Iterator<Item = String> {
        self.reached
            .iter()
            .zip(&self.lesson.goals)
            .map(|(reached, goal)| match reached {
                Some(Reached { at, evidence, .. }) => {
                    format!("{:.1} s: {evidence}", float(*at) / 1e6)
                }
                None => format!("not shown: {}", goal.text),
            })
    }
}

/// Returns the hand-in of the learner `name`, as the text of an HTML file.
///
/// # Errors
///
/// The same as for [`Solution::repeat`].
pub fn page(name: &str, solutions: &[Solution], cancel: &Cancel) -> Result<String, Refused> {
    let mut results = Vec::new();
    let mut rows = String::new();
    for (number, solution) in (1..).zip(solutions) {
        let repeated = solution.repeat(cancel)?;
        rows += &task_row(number, &repeated, &solution.words);
        results.push(repeated);
    }
    let guarantees =
        GUARANTEES.map(|(guarantee, meaning)| guarantee_row(guarantee, meaning, &results));

    // Escape `<`, so that no text of a session can end its element.
    let sessions = serde_json::to_string(solutions).map_err(Refused::new)?;
    let sessions = sessions.replace('<', "\\u003c");

    let parts = [
        ("{{name}}", escape(name)),
        ("{{version}}", env!("CARGO_PKG_VERSION").into()),
        ("{{guarantees}}", guarantees.concat()),
        ("{{rows}}", rows),
        ("{{sessions}}", format!("{SESSIONS}{sessions}</script>")),
    ];
    Ok(fill(include_str!("page/hand-in.html"), &parts))
}

/// Returns the table row of a task, with the learner's `words` about it.
fn task_row(number: usize, repeated: &Repeated, words: &str) -> String {
    let title = escape(&repeated.lesson.title);
    let evidence: Vec<_> = repeated.evidence().map(|line| escape(&line)).collect();
    let cells = [
        number.to_string(),
        format!("<b>{title}</b><br>{} servers", repeated.servers),
        String::new(),
        evidence.join("<br>"),
        escape(words),
    ];
    format!("<tr><td>{}\n", cells.join("<td>"))
}

/// Returns the table row of a guarantee, with the numbers of the solved tasks that rest on it.
fn guarantee_row(guarantee: &str, meaning: &str, results: &[Repeated]) -> String {
    let mut numbers = Vec::new();
    for (index, repeated) in results.iter().enumerate() {
        let guarantees = &repeated.lesson.guarantees;
        if repeated.is_solved() && guarantees.iter().any(|name| name.name() == guarantee) {
            numbers.push((index + 1).to_string());
        }
    }

    let shown_in = if numbers.is_empty() {
        "not shown".into()
    } else {
        numbers.join(", ")
    };
    format!("<tr><td><b>{guarantee}</b><td>{meaning}<td>{shown_in}\n")
}

/// Returns the sessions in a [`page`], whatever was changed around them. `None` if they are missing or damaged.
pub fn solutions(page: &str) -> Option<Vec<Solution>> {
    let (_, rest) = page.split_once(SESSIONS)?;
    let (json, _) = rest.split_once("</script>")?;
    serde_json::from_str(json).ok()
}

/// Returns the seed of a learner's clusters. Case and spacing of the name do not matter.
pub fn seed(name: &str) -> u64 {
    let words: Vec<_> = name.split_whitespace().map(str::to_lowercase).collect();
    let mut hasher = siphasher::sip::SipHasher13::new();
    std::hash::Hasher::write(&mut hasher, words.join(" ").as_bytes());
    std::hash::Hasher::finish(&hasher) % 1_000_000_000
}
