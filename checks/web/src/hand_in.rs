//! A learner's hand-in: one printed page with the tasks that they solved, the evidence, and their own sentences.
//!
//! The page also contains the sessions as JSON, which is all that a check reads.

use raftlab_units::format::float;
use raftlab_viewer::{escape, fill};
use serde::{Deserialize, Serialize};

use crate::goal::Reached;
use crate::lesson::Lesson;
use crate::{Cancel, Refused, session};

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
        let reached = lesson.reached(&session::play(&self.scenario, cancel)?);
        Ok(Repeated {
            lesson,
            servers: session::parse(&self.scenario)?.founding().0,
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
                Some(Reached { at, evidence }) => format!("{:.1} s: {evidence}", float(*at) / 1e6),
                None => format!("not shown: {}", goal.text),
            })
    }
}

/// Returns the hand-in of the learner `name`, as the text of an HTML file.
///
/// # Errors
///
/// Those of [`Solution::repeat`].
pub fn page(name: &str, solutions: &[Solution], cancel: &Cancel) -> Result<String, Refused> {
    let all: Vec<_> = solutions
        .iter()
        .map(|solution| solution.repeat(cancel))
        .collect::<Result<_, _>>()?;
    let row = |(number, (repeated, solution)): (usize, (&Repeated, &Solution))| {
        let Repeated {
            lesson, servers, ..
        } = repeated;
        let evidence = repeated
            .evidence()
            .map(|line| escape(&line))
            .collect::<Vec<_>>()
            .join("<br>");
        let [title, guarantees, words] = [
            &lesson.title,
            &lesson.guarantees.join(", "),
            &solution.words,
        ]
        .map(|text| escape(text));
        format!(
            "<tr><td>{number}<td><b>{title}</b><br>{servers} servers<td>{guarantees}<td>{evidence}<td>{words}\n"
        )
    };
    let summary = |(name, meaning): (&str, &str)| {
        let shows = |repeated: &Repeated| {
            repeated.is_solved() && repeated.lesson.guarantees.iter().any(|named| named == name)
        };
        let rows: Vec<_> = (1..)
            .zip(&all)
            .filter(|(_, row)| shows(row))
            .map(|(number, _)| format!("{number}"))
            .collect();
        let rows = if rows.is_empty() {
            "not shown".into()
        } else {
            rows.join(", ")
        };
        format!("<tr><td><b>{name}</b><td>{meaning}<td>{rows}\n")
    };
    let sessions = serde_json::to_string(solutions)
        .map_err(Refused::new)?
        .replace('<', "\\u003c");
    let parts = [
        ("{{name}}", escape(name)),
        ("{{version}}", env!("CARGO_PKG_VERSION").into()),
        ("{{guarantees}}", GUARANTEES.map(summary).concat()),
        (
            "{{rows}}",
            (1..).zip(all.iter().zip(solutions)).map(row).collect(),
        ),
        ("{{sessions}}", format!("{SESSIONS}{sessions}</script>")),
    ];
    Ok(fill(include_str!("page/hand-in.html"), &parts))
}

/// Returns the sessions in a [`page`], whatever was changed around them. `None` if they are missing or damaged.
pub fn solutions(page: &str) -> Option<Vec<Solution>> {
    serde_json::from_str(page.split_once(SESSIONS)?.1.split_once("</script>")?.0).ok()
}
