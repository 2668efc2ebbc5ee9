//! Plays the sessions of a hand-in, and decides which tasks they show.

use std::borrow::Cow;
use std::iter::zip;

use raftlab_common::format::seconds;
use serde::{Deserialize, Serialize};

use super::growth::Growth;
use super::invariants::{Finding, Invariant};
use super::{GROWTH, HandIn, Solution, Source};
use crate::experiment::{Results, Setting};
use crate::goal::Reached;
use crate::lesson::Lesson;
use crate::observed::Observed;
use crate::puzzle::{self, PuzzleItem};
use crate::{Cancel, Refused, session};

/// A hand-in whose sessions were played.
#[derive(Debug)]
pub struct Review<'a> {
    /// The hand-in.
    pub hand_in: &'a HandIn,
    /// All tasks of the course, solved or not, and then the solved tasks of other lessons.
    pub tasks: Vec<Task<'a>>,
    /// All puzzles, solved or not.
    pub puzzles: Vec<PuzzleItem>,
}

/// A task, and what the learner has done about it.
#[derive(Debug)]
pub struct Task<'a> {
    /// Name of the lesson, or `None` if it is not of the course.
    pub name: Option<&'static str>,
    /// The lesson.
    pub lesson: Lesson,
    /// The learner's work, if there is any.
    pub solution: Option<&'a Solution>,
    /// Whether that work shows the behaviour.
    pub status: Status,
    /// The evidence, if the behaviour is shown.
    pub evidence: Option<Evidence<'a>>,
}

/// Whether a hand-in shows the behaviour of a task, or the solution of a puzzle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", content = "why", rename_all = "kebab-case")]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Status {
    /// It does.
    Shown,
    /// It has no run for this task.
    Missing,
    /// It has a run, which does not count for this reason.
    Rejected(String),
}

/// A run that shows a behaviour.
#[derive(Debug)]
pub struct Evidence<'a> {
    /// What was observed.
    pub observed: Cow<'a, Observed>,
    /// The moment at which each goal was reached, in the order of time.
    pub goals: Vec<Reached>,
    /// The results of an experiment, in place of goals. The run is then its first trial that shows the behaviour.
    pub results: Option<Results>,
    /// What the run says about each of [`Invariant::ALL`].
    pub(super) findings: [Finding; 3],
}

impl Status {
    /// Returns whether something was handed in that does not count.
    pub fn is_rejected(&self) -> bool {
        matches!(self, Status::Rejected(_))
    }
}

impl<'a> Review<'a> {
    /// Plays each session of a hand-in, and compares it with the goals of its task.
    ///
    /// # Errors
    ///
    /// If the hand-in exceeds a limit, or has a lesson with a mistake. A session with a mistake is no error: its task is
    /// [rejected](Status::Rejected).
    pub fn of(hand_in: &'a HandIn, cancel: &Cancel) -> Result<Review<'a>, Refused> {
        hand_in.validate()?;
        let seed = super::seed(&hand_in.name);

        let mut tasks = Vec::new();
        let mut solutions: Vec<_> = hand_in.solutions.iter().collect();
        for (name, lesson) in super::tasks() {
            let solution = solutions
                .extract_if(.., |solution| solution.lesson == name)
                .next();
            tasks.push(Task::new(Some(name), lesson, solution, seed, cancel));
        }
        for solution in solutions {
            let lesson = Lesson::open(&solution.lesson)?;
            if !lesson.guarantees.is_empty() {
                tasks.push(Task::new(None, lesson, Some(solution), seed, cancel));
            }
        }
        Ok(Review {
            hand_in,
            tasks,
            puzzles: puzzle::review(hand_in, cancel),
        })
    }

    /// Returns the tasks whose behaviours are shown, each with its evidence.
    pub fn shown(&self) -> impl Iterator<Item = (&Task<'a>, &Evidence<'a>)> {
        let tasks = self.tasks.iter();
        tasks.filter_map(|task| Some((task, task.evidence.as_ref()?)))
    }
}

impl<'a> Task<'a> {
    fn new(
        name: Option<&'static str>,
        lesson: Lesson,
        solution: Option<&'a Solution>,
        seed: u64,
        cancel: &Cancel,
    ) -> Task<'a> {
        let result = solution.map(|solution| {
            let evidence = Evidence::of(&solution.run, &lesson, seed, cancel)?;
            if name == Some(GROWTH) {
                Growth::of(&evidence.observed).check()?;
            }
            Ok(evidence)
        });
        let (status, evidence) = match result {
            None => (Status::Missing, None),
            Some(Ok(evidence)) => (Status::Shown, Some(evidence)),
            Some(Err(why)) => (Status::Rejected(why), None),
        };

        Task {
            name,
            lesson,
            solution,
            status,
            evidence,
        }
    }

    /// Returns whether the task is one of `required`.
    pub fn is_among(&self, required: &[String]) -> bool {
        self.name
            .is_some_and(|name| required.iter().any(|other| other == name))
    }

    /// Returns whether one of our scripts reached all goals before the learner acted. `None` if the file does not tell.
    pub fn is_scripted(&self) -> Option<bool> {
        let Source::Recorded(recording) = &self.solution?.run else {
            return Some(false);
        };
        let solved_at = self.evidence.as_ref()?.goals.last()?.at;
        Some(solved_at < recording.scripted_us?)
    }

    /// Returns where the run was made, if it was recorded and cannot be replayed.
    pub fn recorded_on(&self) -> Option<String> {
        let Source::Recorded(recording) = &self.solution?.run else {
            return None;
        };
        Some(
            match (&recording.observed.system, recording.backend.as_str()) {
                (Some(system), _) => system.clone(),
                (None, "sim") => "the simulator".into(),
                (None, _) => "raftlab's servers".into(),
            },
        )
    }
}

impl<'a> Evidence<'a> {
    /// Returns the evidence that a run gives for the task of `lesson`, for the learner with this `seed`.
    ///
    /// # Errors
    ///
    /// The reason why the run does not count, as a clause for people.
    pub fn of(
        run: &'a Source,
        lesson: &Lesson,
        seed: u64,
        cancel: &Cancel,
    ) -> Result<Evidence<'a>, String> {
        let (observed, reached) = match run {
            Source::Experiment(used_seed, settings) => {
                if *used_seed != seed {
                    return Err("the experiment was made under another name".into());
                }
                return Evidence::of_experiment(settings, lesson, seed, cancel);
            }
            Source::Session(text) => {
                let used = session::parse(text).map_err(unplayable)?.seed();
                if !used.is_some_and(|used| crate::lesson::seeds_from(seed).contains(&used)) {
                    return Err("the session was made under another name".into());
                }
                let session = session::play(text, cancel).map_err(unplayable)?;
                let reached = lesson.reached(&session);
                (Cow::Owned(session.observed), reached)
            }
            Source::Recorded(recording) => {
                if recording.seed != seed {
                    return Err(format!(
                        "the run was not made with this learner's seed, {seed}"
                    ));
                }
                let reached = lesson.reached_from(&recording.observed, 0);
                (Cow::Borrowed(&recording.observed), reached)
            }
        };

        let mut goals = Vec::new();
        for (goal, reached) in zip(&lesson.goals, reached) {
            let sentence = goal.text.trim_end_matches('.');
            goals.push(reached.ok_or_else(|| format!("it does not reach the goal “{sentence}”"))?);
        }
        goals.sort_by_key(|goal| goal.position);
        Evidence::checked(observed, goals, None)
    }

    fn of_experiment(
        settings: &[Setting],
        lesson: &Lesson,
        seed: u64,
        cancel: &Cancel,
    ) -> Result<Evidence<'a>, String> {
        let experiment = lesson.experiment.ok_or("the task is no experiment")?;
        let results = experiment
            .run(settings, &[], seed, cancel)
            .map_err(unplayable)?;

        let mut trials = results.trials.iter();
        let captured = trials
            .find(|trial| experiment.is_shown_by(trial))
            .filter(|_| !results.findings.contains(&None))
            .ok_or("the experiment is unfinished: too few settings were measured")?;
        let session = session::play(&captured.scenario, cancel).map_err(unplayable)?;
        Evidence::checked(Cow::Owned(session.observed), Vec::new(), Some(results))
    }

    /// Returns the evidence, unless its run breaks an assumption or an invariant of Raft.
    fn checked(
        observed: Cow<'a, Observed>,
        goals: Vec<Reached>,
        results: Option<Results>,
    ) -> Result<Evidence<'a>, String> {
        check_assumptions(&observed)?;
        let findings = Invariant::ALL.map(|invariant| invariant.examine(&observed));
        for finding in &findings {
            if let Finding::Violated(how) = finding {
                return Err(format!("it violates an invariant: {how}"));
            }
        }
        Ok(Evidence {
            observed,
            goals,
            results,
            findings,
        })
    }

    /// Returns the position of each event that reaches goals, and a line with its time and their evidence.
    pub fn moments(&self) -> impl Iterator<Item = (usize, String)> {
        let by_event = self.goals.chunk_by(|a, b| a.position == b.position);
        by_event.map(|goals| {
            let evidence: Vec<_> = goals.iter().map(|goal| goal.evidence.as_str()).collect();
            let line = format!("{}: {}", seconds(goals[0].at), evidence.join("; "));
            (goals[0].position, line)
        })
    }

    /// Returns the lines of the [moments](Evidence::moments), or the findings of an experiment.
    pub fn lines(&self) -> Vec<String> {
        match &self.results {
            Some(results) => results.findings.iter().flatten().cloned().collect(),
            None => self.moments().map(|(_, line)| line).collect(),
        }
    }
}

fn unplayable(Refused { error, .. }: Refused) -> String {
    format!("the session cannot be played: {error}")
}

/// Checks that a run stays within Raft's assumptions, and violates none of its safety properties.
fn check_assumptions(observed: &Observed) -> Result<(), String> {
    if let Some(replaced) = observed.replaced_disks.first() {
        return Err(format!(
            "the disk of {} was replaced, after which Raft promises nothing",
            replaced.server
        ));
    }

    // A violation in the answer to a client is a stale read, which the task about leases asks for.
    let mut of_servers = observed
        .stream
        .events
        .iter()
        .filter(|event| event.request.is_none());
    match of_servers.find_map(|event| event.violation.as_ref()) {
        Some(violation) => Err(format!("it violates “{}”", violation.property)),
        None => Ok(()),
    }
}
