//! The puzzles that the course offers between its lessons: levels, exercises and incidents.

use serde::Serialize;

use crate::{exercise, incident, level};

/// A level, an exercise or an incident.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Puzzle {
    /// Name in the form `KIND-ID`, such as `exercise-vote`. The puzzle's address is `#KIND=ID`.
    pub name: String,
    /// Title.
    pub title: String,
    /// Name of the lesson after which it is offered.
    pub lesson: &'static str,
}

/// Returns all puzzles.
pub fn all() -> Vec<Puzzle> {
    [level::puzzles(), exercise::puzzles(), incident::puzzles()].concat()
}
