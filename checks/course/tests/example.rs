//! Model solutions of the tasks.
//!
//! A file in `example/` has one paragraph for each goal: the lines that a learner adds by following that goal's hint. A
//! last goal that needs no lines has none.
//!
//! The seed decides which server leads. So the lines say `{first-leader}` for the server that leads when the task
//! begins, and `{follower-1}`, `{follower-2}` and so on for the others. As in any scenario, `leader` is the server that
//! leads when the line is carried out.

use raftlab_course::lesson::Lesson;
use raftlab_viewer::stream::Mark;

macro_rules! examples {
    ($($name:literal),*) => { &[$(($name, include_str!(concat!("example/", $name, ".scenario")))),*] };
}

/// Names of the lessons, and the texts of their examples.
#[rustfmt::skip]
const EXAMPLES: &[(&str, &str)] = examples!(
    "write", "election", "consistency", "truncated", "survives", "minority", "commit-index", "figure-8", "membership",
    "slow-disk", "flapping", "snapshot", "pre-vote", "reads", "lease", "bypassed"
);

/// A model solution of a task.
#[derive(Debug)]
pub struct Example {
    /// Name of the lesson.
    pub lesson: &'static str,
    /// The lines for each goal, with placeholders for servers.
    pub steps: Vec<String>,
}

/// Returns all examples, in the order of the course.
pub fn all() -> impl Iterator<Item = Example> {
    EXAMPLES.iter().map(|(lesson, text)| {
        let text = text.replace('\r', "");
        let steps = text.trim().split("\n\n").map(String::from).collect();
        Example { lesson, steps }
    })
}

impl Example {
    /// Returns the whole session with which the learner who has this seed solves the task.
    pub fn scenario(&self, seed: u64) -> String {
        let lesson = Lesson::open(self.lesson).expect(self.lesson).seeded(seed);
        let task = lesson.slides.last().expect("a task");
        continued(&task.scenario, &self.steps.join("\n"))
    }
}

/// Returns the scenario `start`, followed by `lines`, in which the placeholders are replaced by the names of its servers.
pub fn continued(start: &str, lines: &str) -> String {
    let stream = crate::play(start).observed.stream;
    let mut events = stream.events.iter();
    let leader = events
        .rfind(|event| event.mark == Some(Mark::Election))
        .and_then(|election| election.server.as_ref())
        .expect("the task's cluster has a leader");

    let mut lines = lines.replace("{first-leader}", leader);
    let followers = stream.servers.iter().filter(|server| *server != leader);
    for (number, follower) in (1..).zip(followers) {
        lines = lines.replace(&format!("{{follower-{number}}}"), follower);
    }
    format!("{}\n{lines}\n", start.trim_end())
}
