//! The levels: one rule is disabled, and the learner chooses each step of the model until the violation happens. The model
//! checker is the coach.
//!
//! `levels.json` has the data. A level takes its world from the gallery, except that each message arrives at most once,
//! so that it leaves the picture when it is clicked.

use std::iter::zip;
use std::sync::LazyLock;

use raftlab_actors::{Bounds, NetworkKind, Property, RaftModel, Server, Setup, State, label};
use raftlab_search::{SearchResult, search};
use raftlab_traces::browse;
use raftlab_traces::execution::{Execution, Transition};
use raftlab_traces::gallery::{self, Counterexample};
use raftlab_viewer::stream::Stream;
use serde::{Deserialize, Serialize};

use crate::puzzle::Puzzle;
use crate::search::{ShownExecution, continued, method, show, violated};
use crate::{Cancel, Refused};

/// All levels, the easiest first.
pub static LEVELS: LazyLock<Vec<Level>> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../levels.json")).expect("the levels are valid")
});

/// The data of a level.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Level {
    /// Title.
    pub title: &'static str,
    /// Name of the lesson that teaches its rule.
    pub lesson: &'static str,
    /// Entry of the gallery whose rule is disabled. `None` in the last level.
    pub rule: Option<&'static str>,
    /// Sentence about the servers' behaviour without that rule.
    flaw: &'static str,
    /// Sentence that sets the learner's goal.
    goal: &'static str,
    /// Property that the learner must violate, if it is not that of the entry.
    violates: Option<&'static str>,
    /// Bounds that differ from those of the entry.
    limits: Option<&'static str>,
    /// Story from which the position is taken, in place of the entry's trace.
    story: Option<&'static str>,
    /// Short description of the damage that the rule prevents.
    prevents: &'static str,
    /// Number of steps of the story or trace that lead to the starting position.
    pub given: usize,
    /// A sentence about that position.
    position: &'static str,
    /// The method of a win, which comes with the second hint.
    idea: &'static str,
    /// Length of the shortest counterexample from there. A test compares it with a search.
    pub par: usize,
    /// Explanation of the step in which the rule prevents the violation.
    moral: &'static str,
}

/// A level, and the steps that a learner has taken in it.
pub struct Game {
    level: &'static Level,
    entry: Option<&'static Counterexample>,
    setup: Setup,
    model: RaftModel,
    /// The given steps, and then those of the learner.
    execution: Execution,
}

/// A game as the page shows it.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS), ts(rename = "Game"))]
pub struct ShownGame {
    level: &'static Level,
    /// The given steps, and then those of the learner.
    pub execution: ShownExecution,
    is_won: bool,
    /// Writes that their clients know to be safe.
    pub confirmed: Vec<String>,
    /// All levels, for the summary at the end.
    levels: &'static [Level],
    /// After a win, the same steps with the rule enabled, up to the one in which it prevents the violation.
    #[cfg_attr(test, ts(type = "Stream"))]
    pub with_rule: Option<Stream>,
    /// Name and address of each report of this bug.
    reports: Vec<(&'static str, &'static str)>,
}

/// Result of a search from the learner's position.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Hint {
    /// The level can be won.
    Open {
        /// Labels of the steps of a shortest way.
        steps: Vec<String>,
    },
    /// A complete search has found no way to win.
    Lost {
        /// Number of states that can still be reached.
        states: u64,
        /// Least number of steps to undo. `None` if the level cannot be won from its start either.
        undo: Option<usize>,
    },
}

/// Returns the levels as puzzles.
pub(crate) fn puzzles() -> Vec<Puzzle> {
    let puzzle = |(number, level): (usize, &Level)| Puzzle {
        name: format!("level-{number}"),
        title: format!("Level {number}: {}", level.title),
        lesson: level.lesson,
    };
    (1..).zip(LEVELS.iter()).map(puzzle).collect()
}

impl Level {
    fn setup(&self, entry: Option<&Counterexample>) -> Result<Setup, Refused> {
        let mut setup = entry.map_or_else(|| Setup::new(Bounds::default()), Counterexample::setup);
        setup.bounds.network = NetworkKind::Bag;

        if let Some(limits) = self.limits {
            setup.bounds = setup.bounds.changed_by(limits).map_err(Refused::bug)?;
        }
        if let Some(name) = self.violates {
            setup.focus = Vec::from_iter(Property::named(name));
        }
        Ok(setup)
    }
}

impl Game {
    /// Plays the level with this number, from 1. `steps` has one [label] on each line.
    ///
    /// # Errors
    ///
    /// If there is no such level, or a step is not possible.
    pub fn new(number: &str, steps: &str) -> Result<Game, Refused> {
        let (_, level) = (1..)
            .zip(LEVELS.iter())
            .find(|(other, _)| other.to_string() == number)
            .ok_or_else(|| Refused::new(format!("There are the levels 1 to {}.", LEVELS.len())))?;
        let entry = level.rule.map(gallery::find).transpose()?;
        let setup = level.setup(entry)?;
        let model = browse::model(setup.clone());

        let start = match entry {
            Some(entry) => {
                let trace = gallery::trace(level.story.unwrap_or(entry.name))?;
                gallery::opening(trace, &model, level.given)?
            }
            None => Execution::at(&model, model.initial()),
        };
        Ok(Game {
            execution: continued(start, &model, steps)?,
            level,
            entry,
            setup,
            model,
        })
    }

    /// Returns whether the violation has happened.
    pub fn is_won(&self) -> bool {
        violated(&self.model, self.execution.last()).is_some()
    }

    /// Prepares the game for the page.
    pub fn show(&self) -> ShownGame {
        ShownGame {
            level: self.level,
            execution: show(None, &self.model, &self.execution),
            is_won: self.is_won(),
            confirmed: self
                .execution
                .confirmed()
                .map(|write| write.payload.to_string())
                .collect(),
            levels: &LEVELS,
            with_rule: self
                .with_rule()
                .map(|execution| execution.stream(self.level.title, None)),
            reports: self
                .entry
                .into_iter()
                .flat_map(Counterexample::reports)
                .collect(),
        }
    }

    /// Searches from the learner's position. If that is lost, also searches from the earlier ones.
    ///
    /// # Errors
    ///
    /// If a search is cancelled, or reaches its limit of time or memory.
    pub fn hint(&self, cancel: &Cancel) -> Result<Hint, Refused> {
        let result = self.search(self.execution.last(), cancel)?;
        if let Some(violation) = result.violation {
            return Ok(Hint::Open {
                steps: violation.actions.iter().map(label).collect(),
            });
        }

        Ok(Hint::Lost {
            states: result.report.progress.states,
            undo: self.steps_to_undo(cancel)?,
        })
    }

    fn steps_to_undo(&self, cancel: &Cancel) -> Result<Option<usize>, Refused> {
        let now = self.execution.steps.len();
        for moment in (self.level.given..now).rev() {
            let result = self.search(self.execution.before(moment), cancel)?;
            if result.violation.is_some() {
                return Ok(Some(now - moment));
            }
        }
        Ok(None)
    }

    /// Returns the result of a search that has found the violation, or is complete.
    fn search(&self, position: &State, cancel: &Cancel) -> Result<SearchResult, Refused> {
        let setup = Setup {
            position: Some(position.clone()),
            ..self.setup.clone()
        };
        let method = method(&setup, cancel);
        let result = search(self.level.title, setup, &method, &|_| ())?;
        if result.violation.is_none() && !result.is_complete() {
            return Err(Refused::new(
                "The search has ended early, so it cannot tell whether you can still win. Try again.",
            ));
        }
        Ok(result)
    }

    /// Replays a win with the rule enabled from its first faulty step on, until the difference is visible outside that server.
    fn with_rule(&self) -> Option<Execution> {
        let steps = &self.execution.steps;
        let mistake = steps
            .iter()
            .position(|step| step.mistake.is_some())
            .filter(|_| self.is_won())?;

        let correct = self.model.intact();
        let mut replay = self.execution.continued_in(&correct, mistake);
        for step in &steps[mistake..] {
            if !have_same_effect(replay.push(&correct, step.action.clone())?, step) {
                break;
            }
        }
        Some(replay)
    }
}

/// Compares what two steps mean to others: their messages, and the logs, commits and answered reads of all servers. A
/// vote that is missing on a disk makes no difference yet.
fn have_same_effect(first: &Transition, second: &Transition) -> bool {
    let are_alike = |(a, b): (&Server, &Server)| {
        a.raft().log() == b.raft().log()
            && a.raft().commit() == b.raft().commit()
            && a.ghosts.reads_answered == b.ghosts.reads_answered
    };
    let mut servers = zip(first.after.servers(), second.after.servers());
    first.done.sent == second.done.sent && servers.all(are_alike)
}
