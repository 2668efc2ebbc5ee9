//! A model solution of each task that belongs in a hand-in.
//!
//! A file in `example/` begins with a comment, which is a learner's explanation. Then it has one paragraph for each goal:
//! the lines that a learner adds by following that goal's hint. A last goal that needs no lines has none. The hand-in has all
//! settings of an experiment in place of these lines.
//!
//! The seed decides which server leads. So the lines say `{first-leader}` for the server that leads when the task
//! begins, and `{follower-1}`, `{follower-2}` and so on for the others. As in any scenario, `leader` is the server that
//! leads when the line is carried out.

use raftlab_viewer::stream::Mark;

use crate::hand_in::{self, HandIn, Solution, Source};
use crate::lesson::Lesson;
use crate::{Cancel, Refused, session};

macro_rules! examples {
    ($($name:literal),*) => { &[$(($name, include_str!(concat!("../example/", $name, ".scenario")))),*] };
}

/// Names of the lessons, and the texts of their examples.
#[rustfmt::skip]
const EXAMPLES: &[(&str, &str)] = examples!(
    "write", "election", "consistency", "truncated", "survives", "minority", "commit-index", "figure-8", "membership",
    "slow-disk", "flapping", "snapshot", "pre-vote", "reads", "lease", "bypassed"
);

/// Name of the learner of the complete example.
pub const NAME: &str = "Ada Example";

/// A model solution of a task.
#[derive(Debug)]
pub struct Example {
    /// Name of the lesson.
    pub lesson: &'static str,
    /// The learner's explanation.
    pub words: String,
    /// The lines for each goal, with placeholders for servers.
    pub steps: Vec<String>,
}

/// Returns all examples, in the order of the course.
pub fn all() -> impl Iterator<Item = Example> {
    EXAMPLES.iter().map(|(lesson, text)| {
        let text = text.replace('\r', "");
        let mut paragraphs = text.trim().split("\n\n");
        let comment = paragraphs.next().unwrap_or_default();
        Example {
            lesson,
            words: comment.trim_start_matches("# ").replace("\n# ", " "),
            steps: paragraphs.map(String::from).collect(),
        }
    })
}

/// Returns the complete hand-in that the examples make for the learner `name`.
///
/// # Errors
///
/// If the cluster of a task cannot be played.
pub fn hand_in(name: &str) -> Result<HandIn, Refused> {
    let mut solutions = Vec::new();
    for example in all() {
        let lesson = Lesson::open(example.lesson)?;
        let run = match lesson.experiment {
            Some(experiment) => {
                Source::Experiment(hand_in::seed(name), experiment.settings().collect())
            }
            None => Source::Session(example.scenario(hand_in::seed(name))?),
        };
        solutions.push(Solution {
            lesson: example.lesson.into(),
            run,
            guarantee: lesson.guarantees.first().copied(),
            explanation: example.words,
        });
    }

    Ok(HandIn {
        name: name.into(),
        solutions,
        ..HandIn::default()
    })
}

impl Example {
    /// Returns the whole session with which the learner who has this seed solves the task.
    ///
    /// # Errors
    ///
    /// If the task's cluster cannot be played.
    pub fn scenario(&self, seed: u64) -> Result<String, Refused> {
        let lesson = Lesson::open(self.lesson)?.seeded(seed);
        let task = lesson.slides.last().map_or("", |task| &task.scenario);
        continued(task, &self.steps.join("\n"))
    }
}

/// Returns the scenario `start`, followed by `lines`, in which the placeholders are replaced by the names of its servers.
///
/// # Errors
///
/// If `start` cannot be played, or elects no leader.
pub fn continued(start: &str, lines: &str) -> Result<String, Refused> {
    let stream = session::play(start, &Cancel::default())?.observed.stream;
    let mut events = stream.events.iter();
    let leader = events
        .rfind(|event| event.mark == Some(Mark::Election))
        .and_then(|election| election.server.as_ref())
        .ok_or_else(|| Refused::new("the task's cluster has no leader"))?;

    let mut lines = lines.replace("{first-leader}", leader);
    let followers = stream.servers.iter().filter(|server| *server != leader);
    for (number, follower) in (1..).zip(followers) {
        lines = lines.replace(&format!("{{follower-{number}}}"), follower);
    }
    Ok(format!("{}\n{lines}\n", start.trim_end()))
}
