//! Goals of a task, and the moments at which a session reaches them.
//!
//! A goal is a list of facts that are true at one moment. No fact names a server, so a task can be solved in many ways,
//! and with any number of servers.

mod facts;
mod moment;

use raftlab_runner::simulated::spec;
use raftlab_units::suggest::unknown;
use serde::Serialize;

use self::facts::{FACTS, Fact};
use self::moment::{Moment, States};
use crate::session::Session;

/// A goal of a task.
#[derive(Debug, Serialize)]
pub struct Goal {
    /// Facts as the lesson writes them.
    pub text: String,
    /// Place in the order of goals, from 1. Goals with the same rank can be reached in any order.
    pub rank: usize,
    #[serde(skip)]
    facts: Vec<Fact>,
    #[serde(skip)]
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
pub struct Reached {
    /// Time in microseconds.
    pub at: u64,
    /// The servers, entries and terms that made the goal true.
    pub evidence: String,
}

/// Returns the facts that a goal can name.
pub fn facts() -> impl Iterator<Item = &'static str> + Clone {
    FACTS
        .iter()
        .map(|(name, _)| *name)
        .chain(["with FLAG VALUE"])
}

impl Goal {
    /// Parses a goal, which is a list of conditions separated by commas. A condition is either the name of a fact, such
    /// as `a leader is elected`, or a setting that the servers must have, such as `with read-mode lease`.
    pub(crate) fn parse(text: &str, rank: usize) -> Result<Goal, String> {
        let mut goal = Goal {
            text: text.into(),
            rank,
            facts: Vec::new(),
            settings: Vec::new(),
        };

        for part in text.split(',').map(str::trim) {
            let words: Vec<_> = part.split(' ').collect();
            if let ["with", name, value] = words[..] {
                // Refuse a flag or a value that the servers do not know.
                spec::settings(&[format!("--{name}"), value.into()])
                    .map_err(|failure| failure.message)?;
                goal.settings.push(Setting {
                    name: name.into(),
                    value: value.into(),
                });
            } else if let Some((_, fact)) = FACTS.iter().find(|(name, _)| *name == part) {
                goal.facts.push(*fact);
            } else {
                return Err(unknown("fact", part, facts()));
            }
        }
        Ok(goal)
    }

    /// Returns the evidence for all facts and settings, or `None` if one of them is not true at this moment.
    fn evidence(&self, now: &Moment<'_>) -> Option<String> {
        let mut evidence = Vec::new();
        for fact in &self.facts {
            evidence.push(fact(now)?);
        }
        for Setting { name, value } in &self.settings {
            if now.flag(&format!("--{name}"))? != value {
                return None;
            }
            evidence.push(format!("{name} {value}"));
        }

        evidence.retain(|part| !part.is_empty());
        Some(evidence.join("; "))
    }
}

/// Returns for each goal the first moment at which a session reaches it, if it does. A goal counts only from the time
/// `from_us` on, and only after all goals of lower ranks have been reached.
pub(crate) fn reached(goals: &[Goal], session: &Session, from_us: u64) -> Vec<Option<Reached>> {
    let mut results = vec![None; goals.len()];
    let mut before = States::from_iter(&session.stream.initial);
    let mut commit = 0;

    for event in &session.stream.events {
        let Some(first_open) = results.iter().position(Option::is_none) else {
            break;
        };
        let mut after = before.clone();
        after.extend(&event.after);

        let now = Moment {
            session,
            event,
            before: &before,
            after: &after,
            commit,
        };
        // Only the open goals of the lowest rank can be reached by this event.
        for (goal, result) in goals.iter().zip(&mut results) {
            let is_due = result.is_none() && goal.rank == goals[first_open].rank;
            if is_due
                && event.at >= from_us
                && let Some(evidence) = goal.evidence(&now)
            {
                *result = Some(Reached {
                    at: event.at,
                    evidence,
                });
            }
        }

        for state in event.after.values() {
            commit = commit.max(state.commit);
        }
        before = after;
    }
    results
}
