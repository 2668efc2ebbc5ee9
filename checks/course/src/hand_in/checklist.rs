//! The checklist of finished and missing parts of a hand-in. The learner sees it in the course, and the teacher when grading.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::invariants::{Finding, Invariant};
use super::review::{Evidence, Review, Status, Task};
use crate::guarantee::Guarantee;
use crate::puzzle::PuzzleItem;

/// Maximum length of a behaviour, in characters. A lesson that is not of the course may have one of any length.
const BEHAVIOUR_MAX: usize = 100;

/// Share of their words that two explanations must have in common to count as the same, in percent.
const REPEATED_PERCENT: usize = 80;

/// The state of a hand-in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Checklist {
    /// Name of the learner.
    pub name: String,
    /// Seed of the learner's clusters.
    pub seed: u64,
    /// All tasks of the course, and then the solved tasks of other lessons.
    pub tasks: Vec<TaskItem>,
    /// All puzzles.
    pub puzzles: Vec<PuzzleItem>,
    /// Guarantees that the write-up must use: all five, or none if a teacher requires too few tasks to call for each.
    pub needed: Vec<Guarantee>,
    /// The three invariants.
    pub invariants: Vec<InvariantItem>,
}

/// The state of one task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct TaskItem {
    /// Name of the lesson, or its text if it is not of the course.
    pub lesson: String,
    /// Number of the lesson's slide that has the task, from 1.
    pub slide: usize,
    /// True if the lesson is of the course. Any other one brings its own goals, which a learner may have written.
    pub is_of_course: bool,
    /// The behaviour that the task is about.
    pub behaviour: String,
    /// True if the assignment requires the task.
    pub is_required: bool,
    /// Whether the behaviour is shown.
    pub status: Status,
    /// The system on which the run was recorded. `None` if it was replayed, or there is none.
    pub recorded_on: Option<String>,
    /// True if the learner only ran one of our scripts. `None` if that is unknown.
    pub is_scripted: Option<bool>,
    /// The [commands](super::commands) for real processes, if the task is of the course.
    pub commands: Option<[String; 2]>,
    /// The goals that such a run must reach.
    pub goals: Vec<String>,
    /// A line for each moment at which goals were reached.
    pub evidence: Vec<String>,
    /// Guarantees that explain the behaviour.
    pub accepted: Vec<Guarantee>,
    /// Help after a wrong choice.
    pub hint: String,
    /// The learner's choice.
    pub guarantee: Option<Guarantee>,
    /// The learner's explanation.
    pub explanation: String,
    /// True if the explanation has nearly the same words as that of an earlier task.
    pub is_repeated: bool,
}

/// The state of one invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct InvariantItem {
    /// The invariant.
    pub statement: String,
    /// Number of runs that give evidence for it.
    pub runs: usize,
    /// The reasons why other runs give none.
    pub lacking: Vec<String>,
}

/// The state of the learner's choices and explanations.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct WriteUp {
    /// Number of required tasks with a guarantee that explains them.
    mapped: usize,
    /// Number of required tasks with an explanation of their own.
    explained: usize,
    /// The learner's next step in each task, or `None` if the task is finished.
    next_steps: Vec<Option<&'static str>>,
    /// Needed guarantees that explain no task so far.
    unused: Vec<Guarantee>,
}

/// Something that a hand-in still needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gap<'a> {
    /// A run that shows the behaviour of a required task.
    Run(&'a TaskItem),
    /// The choice of a guarantee for it.
    Choice(&'a TaskItem),
    /// A better choice.
    RightChoice(&'a TaskItem),
    /// Its explanation.
    Explanation(&'a TaskItem),
    /// An explanation that does not repeat another.
    OwnExplanation(&'a TaskItem),
    /// A task for which this guarantee is chosen.
    Use(Guarantee),
    /// Evidence for an invariant.
    Evidence(&'a InvariantItem),
    /// A solution of a required puzzle.
    Solution(&'a PuzzleItem),
}

impl Checklist {
    /// Returns the state of a hand-in of which the tasks and puzzles `required` are required.
    pub fn of(review: &Review<'_>, required: &[String]) -> Checklist {
        let seed = super::seed(&review.hand_in.name);
        let mut tasks: Vec<_> = review
            .tasks
            .iter()
            .map(|task| TaskItem::of(task, required, seed))
            .collect();
        mark_repetitions(&mut tasks);

        let mut puzzles = review.puzzles.clone();
        for puzzle in &mut puzzles {
            puzzle.is_required = required.contains(&puzzle.name);
        }

        let invariants = Invariant::ALL.into_iter().enumerate();
        Checklist {
            name: review.hand_in.name.clone(),
            seed,
            needed: needed_guarantees(&tasks),
            tasks,
            puzzles,
            invariants: invariants
                .map(|(index, invariant)| {
                    let findings = review
                        .shown()
                        .map(|(_, evidence)| &evidence.findings[index]);
                    InvariantItem::of(invariant, findings)
                })
                .collect(),
        }
    }

    /// Judges the choices and explanations again. Unlike a new checklist, this plays no session.
    pub fn write_up(mut self) -> WriteUp {
        mark_repetitions(&mut self.tasks);
        let shown = || {
            self.tasks
                .iter()
                .filter(|task| task.is_required && task.status == Status::Shown)
        };
        WriteUp {
            mapped: shown().filter(|task| task.is_mapped()).count(),
            explained: shown().filter(|task| task.has_own_explanation()).count(),
            next_steps: self.tasks.iter().map(TaskItem::next_step).collect(),
            unused: self.unused_so_far(),
        }
    }

    /// Returns everything that is required and missing.
    pub fn gaps(&self) -> Vec<Gap<'_>> {
        let mut gaps = Vec::new();
        for task in self.tasks.iter().filter(|task| task.is_required) {
            if task.status != Status::Shown {
                gaps.push(Gap::Run(task));
                continue;
            }
            if task.guarantee.is_none() {
                gaps.push(Gap::Choice(task));
            } else if task.has_wrong_choice() {
                gaps.push(Gap::RightChoice(task));
            }
            if !task.is_explained() {
                gaps.push(Gap::Explanation(task));
            } else if task.is_repeated {
                gaps.push(Gap::OwnExplanation(task));
            }
        }
        gaps.extend(self.unused().into_iter().map(Gap::Use));

        for puzzle in &self.puzzles {
            if puzzle.is_required && puzzle.status != Status::Shown {
                gaps.push(Gap::Solution(puzzle));
            }
        }

        // Only the run of a task gives evidence for the invariants.
        if self.tasks.iter().any(|task| task.is_required) {
            let without_evidence = self
                .invariants
                .iter()
                .filter(|invariant| invariant.runs == 0);
            gaps.extend(without_evidence.map(Gap::Evidence));
        }
        gaps
    }

    /// Returns the needed guarantees that explain no task of the course. As long as a required task lacks a right choice,
    /// it is too early to tell, and none is returned.
    pub fn unused(&self) -> Vec<Guarantee> {
        let mut required = self.tasks.iter().filter(|task| task.is_required);
        if !required.all(TaskItem::is_mapped) {
            return Vec::new();
        }
        self.unused_so_far()
    }

    fn unused_so_far(&self) -> Vec<Guarantee> {
        // A required task without its own explanation is a gap already. An optional one is not, so it must have one to count.
        let mut unused = self.needed.clone();
        for task in self
            .tasks
            .iter()
            .filter(|task| task.is_of_course && task.is_mapped())
        {
            if task.is_required || task.has_own_explanation() {
                unused.retain(|guarantee| task.guarantee != Some(*guarantee));
            }
        }
        unused
    }
}

fn mark_repetitions(tasks: &mut [TaskItem]) {
    for position in 0..tasks.len() {
        tasks[position].is_repeated = tasks[..position]
            .iter()
            .any(|earlier| tasks[position].repeats(earlier));
    }
}

/// Returns all guarantees if each is the best answer to a required task, and otherwise none.
fn needed_guarantees(tasks: &[TaskItem]) -> Vec<Guarantee> {
    let required = tasks.iter().filter(|task| task.is_required);
    let best: Vec<_> = required.filter_map(|task| task.accepted.first()).collect();
    if Guarantee::ALL
        .iter()
        .all(|guarantee| best.contains(&guarantee))
    {
        Guarantee::ALL.to_vec()
    } else {
        Vec::new()
    }
}

/// Returns the different words of a text, without case, accents, digits and punctuation.
fn words(text: &str) -> BTreeSet<String> {
    let letters = |word| super::normalized(word).replace(char::is_numeric, "");
    let words = text.split_whitespace().map(letters);
    words.filter(|word| !word.is_empty()).collect()
}

impl TaskItem {
    fn of(task: &Task<'_>, required: &[String], seed: u64) -> TaskItem {
        let Task {
            lesson, solution, ..
        } = task;
        let source = task
            .name
            .or(solution.map(|solution| solution.lesson.as_str()));
        let guarantee = solution.and_then(|solution| solution.guarantee);

        TaskItem {
            lesson: source.unwrap_or_default().into(),
            slide: lesson.slides.len(),
            is_of_course: task.name.is_some(),
            behaviour: lesson.behaviour.chars().take(BEHAVIOUR_MAX).collect(),
            is_required: task.is_among(required),
            status: task.status.clone(),
            recorded_on: task.recorded_on(),
            is_scripted: task.is_scripted(),
            commands: task.name.map(|name| super::commands(name, lesson, seed)),
            goals: lesson.goals.iter().map(|goal| goal.text.clone()).collect(),
            evidence: task.evidence.iter().flat_map(Evidence::lines).collect(),
            accepted: lesson.guarantees.clone(),
            hint: lesson.guarantee_hint.clone(),
            guarantee,
            explanation: solution
                .map(|solution| solution.explanation.clone())
                .unwrap_or_default(),
            is_repeated: false,
        }
    }

    /// Says who has brought the behaviour about.
    pub fn actor(&self) -> &'static str {
        match self.is_scripted {
            Some(true) => "the learner only ran one of our scripts",
            Some(false) => "the learner acted",
            None => "unknown whether the learner acted",
        }
    }

    fn next_step(&self) -> Option<&'static str> {
        let steps = [
            (self.status != Status::Shown, "solve the task"),
            (self.guarantee.is_none(), "choose a guarantee"),
            (self.has_wrong_choice(), "choose another guarantee"),
            (!self.is_explained(), "explain it"),
            (
                self.is_repeated,
                "explain it without repeating another explanation",
            ),
        ];
        steps
            .into_iter()
            .find_map(|(is_due, step)| is_due.then_some(step))
    }

    /// Returns whether both tasks are shown, and explained in nearly the same words.
    fn repeats(&self, other: &TaskItem) -> bool {
        let is_written = |task: &TaskItem| task.status == Status::Shown && task.is_explained();
        let ours = words(&self.explanation);
        let theirs = words(&other.explanation);

        let shared = ours.intersection(&theirs).count();
        let is_alike = 100 * shared >= REPEATED_PERCENT * ours.len().max(theirs.len());
        is_written(self) && is_written(other) && is_alike
    }

    /// Returns whether the behaviour is shown, and the learner has chosen a guarantee that explains it.
    pub fn is_mapped(&self) -> bool {
        self.status == Status::Shown && self.guarantee.is_some() && !self.has_wrong_choice()
    }

    /// Returns whether the learner has written something that repeats no earlier explanation.
    pub fn has_own_explanation(&self) -> bool {
        self.is_explained() && !self.is_repeated
    }

    /// Returns whether the learner has written anything. Only a teacher can tell whether it is an explanation.
    pub fn is_explained(&self) -> bool {
        !super::is_blank(&self.explanation)
    }

    /// Returns whether the learner has chosen a guarantee that does not explain the behaviour.
    pub fn has_wrong_choice(&self) -> bool {
        self.guarantee
            .is_some_and(|chosen| !self.accepted.contains(&chosen))
    }
}

impl InvariantItem {
    fn of<'a>(invariant: Invariant, findings: impl Iterator<Item = &'a Finding>) -> InvariantItem {
        let mut item = InvariantItem {
            statement: invariant.statement().into(),
            runs: 0,
            lacking: Vec::new(),
        };
        for finding in findings {
            match finding {
                Finding::Holds(_) => item.runs += 1,
                Finding::Missing(why) if !item.lacking.contains(why) => {
                    item.lacking.push(why.clone());
                }
                Finding::Missing(_) | Finding::Violated(_) => {}
            }
        }
        item
    }
}

impl Gap<'_> {
    /// Returns whether the learner has left something out, as opposed to having got it wrong.
    pub fn is_omission(&self) -> bool {
        match self {
            Gap::Run(task) => task.status == Status::Missing,
            Gap::Solution(puzzle) => puzzle.status == Status::Missing,
            Gap::RightChoice(_) | Gap::OwnExplanation(_) => false,
            Gap::Choice(_) | Gap::Explanation(_) | Gap::Use(_) | Gap::Evidence(_) => true,
        }
    }
}
