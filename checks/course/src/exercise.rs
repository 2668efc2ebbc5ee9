//! Exercises in which the learner is the server n1, and decides about a vote, about entries, or about its commitIndex.
//!
//! An exercise is solved by a round of cases without a mistake. A mistake reveals the answer, so the learner then gets
//! the next round, with other logs in another order. `cases` generates these, and `server` asks the core for the answers.

mod cases;
mod server;

use raftlab_common::random::Rng;
use raftlab_viewer::decision::Decision;
use serde::Serialize;

use crate::puzzle::Puzzle;
use crate::{Refused, seed};

/// A log, as the terms of its entries.
pub type Terms = Vec<u64>;

/// The state of the learner's server, and what it has to decide.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Case {
    /// The server's term.
    pub term: u64,
    /// Its log.
    pub log: Terms,
    /// What the server has to decide.
    pub input: DecisionInput,
    /// True if the logs are those of Figure 7 of the Raft paper.
    pub is_figure_7: bool,
}

/// A question that a server has to decide.
#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum DecisionInput {
    /// n2 asks for a vote.
    Vote {
        /// The candidate's term.
        term: u64,
        /// The candidate's log.
        log: Terms,
        /// Number of the server for which n1 has voted in its own term.
        voted_for: Option<u64>,
    },
    /// n2 sends entries.
    Append {
        /// The sender's term.
        term: u64,
        /// The sender's log, up to the last entry that is sent.
        log: Terms,
        /// Index of the entry before those that are sent.
        previous: usize,
    },
    /// The server leads, and has heard from its followers.
    Commit {
        /// Its commitIndex before that.
        commit: usize,
        /// The matchIndex of n2, n3 and so on.
        matched: Vec<usize>,
    },
}

/// The decision about a [`DecisionInput`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub enum Answer {
    /// True if the vote is granted.
    Vote(bool),
    /// The log afterwards, or `None` if the entries are rejected.
    Append(Option<Terms>),
    /// The commitIndex afterwards.
    Commit(u64),
}

/// The cases of one attempt at an exercise.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct Round {
    /// The cases, in the order in which they are asked.
    pub cases: Vec<Case>,
    /// For each case, the core's answer.
    pub answers: Vec<Answer>,
    /// For each case, what the core has compared.
    #[cfg_attr(test, ts(type = "Decision[][]"))]
    pub decisions: Vec<Vec<Decision>>,
}

/// Returns the three exercises.
pub(crate) fn puzzles() -> Vec<Puzzle> {
    let puzzle = |name: &str, title: &str, lesson| Puzzle {
        name: name.into(),
        title: title.into(),
        lesson,
    };
    vec![
        puzzle(
            "exercise-append",
            "Do you accept these entries?",
            "truncated",
        ),
        puzzle("exercise-vote", "Do you grant this vote?", "survives"),
        puzzle("exercise-commit", "How far may you commit?", "figure-8"),
    ]
}

/// Returns a round of the exercise `id` for the learner with this seed.
///
/// # Errors
///
/// If there is no such exercise.
pub fn round(id: &str, round: u32, learner_seed: u64) -> Result<Round, Refused> {
    let seed = seed::from_text(&format!("{learner_seed}{id}{round}"));
    let cases = cases::generate(id, &mut Rng::for_walk(seed, 0))
        .ok_or_else(|| Refused::new("The exercises are `append`, `vote` and `commit`."))?;
    let (answers, decisions) = cases.iter().map(server::answer).unzip();
    Ok(Round {
        cases,
        answers,
        decisions,
    })
}
