//! Goals of a task, and the moments at which a session reaches them.
//!
//! A goal is a list of facts that are true at one moment. The goals of the course name no server, so a task can be
//! solved in many ways, and with any seed. A slide names the moment on which it rests with the same conditions.

mod behaviours;
mod facts;
mod milestones;
mod moment;
mod named;
mod optional;
mod situations;

use raftlab_common::suggest::unknown;
use raftlab_runner::spec;
use serde::Serialize;

use self::facts::{FACTS, Fact};
use self::milestones::Milestones;
use self::moment::Moment;
use self::named::NamedFact;
use crate::observed::{Observed, Transition};

/// A goal of a task.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Goal {
    /// The goal as a sentence for the learner.
    pub text: String,
    /// The actions that help to reach it. May be empty.
    pub hint: String,
    /// Place in the order of goals, from 1. Goals with the same rank can be reached in any order.
    pub rank: usize,
    #[serde(skip)]
    conditions: Conditions,
}

/// A hint for a learner who has gone astray, or whose next step is easy to miss.
#[derive(Debug)]
pub struct Advice {
    /// The hint.
    pub text: String,
    /// True if the learner is on the right way. Such a hint is shown only on request.
    pub(crate) is_next_step: bool,
    /// Index of the goal that it helps with. `None` if it helps with all.
    goal: Option<usize>,
    /// The situation that it fits.
    situation: Conditions,
}

/// A change of the advice that fits a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Advised {
    /// Position of the event in the stream.
    pub position: usize,
    /// The advice from this event on, if any fits.
    pub text: Option<String>,
    /// True if that advice is shown without a request, because the learner has gone astray.
    pub is_urgent: bool,
}

/// Facts and settings that must be true at the same moment.
#[derive(Debug, Default)]
pub(crate) struct Conditions {
    facts: Vec<Fact>,
    named_facts: Vec<NamedFact>,
    settings: Vec<Setting>,
}

/// A value that a flag of the servers must have, as in `with read-mode lease`.
#[derive(Debug)]
struct Setting {
    /// Name of the flag, without its dashes.
    name: String,
    value: String,
}

/// The moment at which a goal was reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Reached {
    /// Time in microseconds.
    pub at: u64,
    /// Position of the event in the stream.
    pub position: usize,
    /// The servers, entries and terms that made the goal true.
    pub evidence: String,
}

/// Returns the facts that a goal or a slide can name.
pub fn facts() -> impl Iterator<Item = &'static str> + Clone {
    FACTS
        .iter()
        .map(|(name, _)| *name)
        .chain(named::patterns())
        .chain(["with FLAG VALUE"])
}

impl Goal {
    /// Parses a goal of the form `SENTENCE | CONDITION, CONDITION`. Without a sentence, the conditions serve as one.
    pub(crate) fn parse(line: &str, rank: usize) -> Result<Goal, String> {
        let (sentence, conditions) = match line.split_once('|') {
            Some((sentence, conditions)) => (sentence.trim().into(), conditions),
            None => (format!("Show that {line}."), line),
        };
        Ok(Goal {
            text: sentence,
            hint: String::new(),
            rank,
            conditions: Conditions::parse(conditions)?,
        })
    }
}

impl Advice {
    /// Creates advice for the situation that `conditions` describe.
    pub(crate) fn new(text: &str, conditions: &str, goal: Option<usize>) -> Result<Advice, String> {
        Ok(Advice {
            text: text.trim().into(),
            is_next_step: false,
            goal,
            situation: Conditions::parse(conditions)?,
        })
    }

    fn fits(&self, open_goal: usize, now: &Moment<'_>) -> bool {
        self.goal.is_none_or(|goal| goal == open_goal) && self.situation.evidence(now).is_some()
    }
}

impl Conditions {
    /// Parses conditions that are separated by commas. Each is a fact, such as `a leader is elected` or `n1 is down`,
    /// or a setting that the servers must have, such as `with read-mode lease`.
    pub(crate) fn parse(text: &str) -> Result<Conditions, String> {
        let mut conditions = Conditions::default();
        for part in text.split(',').map(str::trim) {
            let words: Vec<_> = part.split(' ').collect();
            if let ["with", name, value] = words[..] {
                // Refuse a flag or a value that the servers do not know.
                spec::settings(&[format!("--{name}"), value.into()])
                    .map_err(|failure| failure.message)?;
                conditions.settings.push(Setting {
                    name: name.into(),
                    value: value.into(),
                });
            } else if let Some((_, fact)) = FACTS.iter().find(|(name, _)| *name == part) {
                conditions.facts.push(*fact);
            } else if let Some(fact) = NamedFact::parse(part) {
                conditions.named_facts.push(fact);
            } else {
                return Err(unknown("fact", part, facts()));
            }
        }
        Ok(conditions)
    }

    /// Returns for each event of a run whether the conditions are true after it.
    pub(crate) fn truth_by_event(&self, observed: &Observed) -> Vec<bool> {
        let mut truth = Vec::new();
        for_each_moment(observed, |now| truth.push(self.evidence(now).is_some()));
        truth
    }

    /// Returns the evidence for all facts, or `None` if a condition is not true at this moment.
    fn evidence(&self, now: &Moment<'_>) -> Option<String> {
        let mut evidence = Vec::new();
        for fact in &self.facts {
            evidence.push(fact(now)?);
        }
        for fact in &self.named_facts {
            evidence.push(fact.evidence(now)?);
        }

        // Settings are no part of the evidence, because the goal's sentence names them.
        for Setting { name, value } in &self.settings {
            if now.observed.flag(&format!("--{name}"), now.event.at)? != value {
                return None;
            }
        }

        evidence.retain(|part| !part.is_empty());
        Some(evidence.join("; "))
    }
}

/// Returns for each goal the first moment at which a run reaches it, if it does. A goal counts only from the time
/// `from_us` on, and only after all goals of lower ranks have been reached.
pub(crate) fn reached(goals: &[Goal], observed: &Observed, from_us: u64) -> Vec<Option<Reached>> {
    let mut results = vec![None; goals.len()];
    for_each_moment(observed, |now| {
        if now.event.at >= from_us {
            reach_due_goals(goals, now, &mut results);
        }
    });
    results
}

/// Returns the events at which the advice for the first open goal changes.
pub(crate) fn advised(
    advice: &[Advice],
    observed: &Observed,
    reached: &[Option<Reached>],
) -> Vec<Advised> {
    let mut changes = Vec::new();
    let mut current = None;
    for_each_moment(observed, |now| {
        let is_open = |goal: &Option<Reached>| {
            goal.as_ref()
                .is_none_or(|goal| goal.position > now.position)
        };
        let open_goal = reached.iter().position(is_open);
        let fitting = open_goal.and_then(|goal| best_fit(advice, goal, now));

        if fitting != current {
            current = fitting;
            changes.push(Advised {
                position: now.position,
                text: fitting.map(|index| advice[index].text.clone()),
                is_urgent: fitting.is_some_and(|index| !advice[index].is_next_step),
            });
        }
    });
    changes
}

/// Returns the position of the first warning that fits, or else that of the last step that the learner has come to.
fn best_fit(advice: &[Advice], open_goal: usize, now: &Moment<'_>) -> Option<usize> {
    let mut last_step = None;
    for (position, advice) in advice.iter().enumerate() {
        if advice.fits(open_goal, now) {
            if !advice.is_next_step {
                return Some(position);
            }
            last_step = Some(position);
        }
    }
    last_step
}

/// Calls `visit` for each event of a run, in order.
fn for_each_moment(observed: &Observed, mut visit: impl FnMut(&Moment<'_>)) {
    let milestones = Milestones::of(observed);
    let mut commit = 0;

    observed.for_each_transition(|transition| {
        let Transition {
            position,
            event,
            before,
            after,
        } = transition;
        visit(&Moment {
            observed,
            milestones: &milestones,
            position,
            event,
            before,
            after,
            commit,
        });

        for state in event.after.values() {
            commit = commit.max(state.commit);
        }
    });
}

/// Enters into `results` the open goals that are true at this moment, unless an open goal has a lower rank. One event
/// can complete a rank and reach a goal of the next, but a goal that repeats another one needs an event of its own.
fn reach_due_goals(goals: &[Goal], now: &Moment<'_>, results: &mut [Option<Reached>]) {
    let mut open_rank = None;
    let mut evidence_used = Vec::new();
    for (goal, result) in goals.iter().zip(results) {
        if result.is_some() {
            continue;
        }
        if open_rank.is_some_and(|rank| rank < goal.rank) {
            return;
        }

        match goal.conditions.evidence(now) {
            Some(evidence) if !evidence_used.contains(&evidence) => {
                evidence_used.push(evidence.clone());
                *result = Some(Reached {
                    at: now.event.at,
                    position: now.position,
                    evidence,
                });
            }
            _ => open_rank = Some(goal.rank),
        }
    }
}
