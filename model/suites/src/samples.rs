//! The short random searches in every run of all suites. They reach worlds that are too large to search completely.
//!
//! A sample that passes shows little unless it could have failed. So it must reach its witnesses, and it must find the
//! damage when it is repeated without its rule.
//!
//! Short searches suffice for a core that has had long ones. Any other core also gets the [`WHOLE_SEARCH`].

use std::sync::Arc;

use raftlab_actors::witness::{
    COMMAND_COMMITTED, COMMIT_SURVIVED_CRASH, ELECTED_AFTER_GROWTH, LEARNER_JOINED,
    LEARNER_PROMOTED, OLDER_TERM_NOT_COMMITTED,
};
use raftlab_actors::{Bounds, Property, Witness};
use raftlab_common::{Failure, Verdict};
use raftlab_one_server::SHIPPED_FEATURES;
use raftlab_traces::gallery;

use raftlab_guided::{Aim, DEFAULT_BUDGET, GivenBounds, Guided, Probing, Work};
use raftlab_search::Method;

/// Further work that a sample may do until it has reached its witnesses, or has failed without its rule. Otherwise bad
/// luck would make it vacuous.
const PATIENCE: Work = DEFAULT_BUDGET / 8;

/// A guided search of certain worlds.
#[derive(Debug)]
pub struct Sample {
    /// Name in reports and files.
    pub name: &'static str,
    /// What it tests, in a few words.
    pub purpose: &'static str,
    /// The kind of its worlds.
    pub subject: Subject,
    /// Situations that it must reach.
    pub witnesses: &'static [&'static Witness],
    /// Name of a rule without which it must find a broken guarantee, or a stuck cluster.
    pub rule: Option<&'static str>,
    aim: Aim,
    budget: Work,
}

/// The worlds of a sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// Any worlds. The search checks every safety property, and progress.
    Anything,
    /// Any worlds. The search aims at a broken guarantee or a stuck cluster, to which broken invariants lead the way.
    Damage,
    /// Any worlds. The search aims at a stuck cluster.
    Progress,
    /// Any worlds. The search aims at using every two features together.
    PairsOfFeatures,
    /// Worlds with the default features of the servers, and with enough terms for the paper's Figure 8.
    ServerDefaults,
    /// Worlds in which three voters can become five.
    Growth,
}

/// The search with the whole budget.
pub static WHOLE_SEARCH: Sample = Sample {
    name: "whole",
    purpose: "guarantees and progress",
    subject: Subject::Damage,
    witnesses: &[],
    rule: None,
    aim: Aim::ViolationOrMistake,
    budget: DEFAULT_BUDGET,
};

/// The glance with which a run on a changed core begins. Most mistakes show as soon as their code runs.
pub static GLANCE: Sample = Sample {
    name: "glance",
    purpose: "a first look at safety and progress",
    subject: Subject::Anything,
    witnesses: &[],
    rule: None,
    aim: Aim::Violation,
    budget: DEFAULT_BUDGET / 200,
};

/// The search for a stuck cluster.
pub const PROGRESS: Sample = Sample {
    name: "progress",
    purpose: "progress on fair schedules, also while faults last",
    subject: Subject::Progress,
    witnesses: &[],
    rule: Some("leader-hears-majority"),
    aim: Aim::Violation,
    budget: DEFAULT_BUDGET / 12,
};

/// The short samples. All but the first check every safety property.
pub static SAMPLES: [Sample; 4] = [
    PROGRESS,
    Sample {
        name: "pairs",
        purpose: "safety, with every two features together",
        subject: Subject::PairsOfFeatures,
        witnesses: &[],
        rule: None,
        aim: Aim::Pairs,
        budget: DEFAULT_BUDGET / 18,
    },
    Sample {
        name: "server-defaults",
        purpose: "safety, with the servers' default settings",
        subject: Subject::ServerDefaults,
        witnesses: &[
            COMMAND_COMMITTED,
            COMMIT_SURVIVED_CRASH,
            OLDER_TERM_NOT_COMMITTED,
        ],
        rule: Some("commit-own-term"),
        aim: Aim::Situations {
            patience: PATIENCE,
            waypoints: &[],
        },
        budget: DEFAULT_BUDGET / 80,
    },
    Sample {
        name: "growth",
        purpose: "safety, while three voters become five",
        subject: Subject::Growth,
        witnesses: &[ELECTED_AFTER_GROWTH],
        rule: Some("one-server-at-a-time"),
        aim: Aim::Situations {
            patience: PATIENCE,
            waypoints: &[
                LEARNER_JOINED,
                LEARNER_PROMOTED,
                LEARNER_JOINED,
                LEARNER_PROMOTED,
            ],
        },
        budget: DEFAULT_BUDGET / 60,
    },
];

impl Sample {
    /// Returns the search, with the seed, the threads and the cancellation of `method`.
    pub fn guided(&self, method: Method) -> Guided {
        let is_for_damage = matches!(self.subject, Subject::Damage | Subject::Progress);
        let focus = Property::guarantees().filter(|_| is_for_damage);
        let probing = Probing {
            is_goal: self.subject == Subject::Progress,
            ..Probing::of_all_claims()
        };
        Guided {
            probing: if is_for_damage || self.subject == Subject::Anything {
                probing
            } else {
                Probing::default()
            },
            given: Arc::new(self.subject),
            situations: self.witnesses.to_vec(),
            budget: self.budget,
            aim: self.aim,
            ..Guided::new(focus.collect(), method)
        }
    }

    /// Repeats the search without its rule, for the damage. Returns VERIFIED if it finds some, or if there is no rule.
    ///
    /// # Errors
    ///
    /// Fails if the search has a bug.
    pub fn refute(&self, method: Method) -> Result<Verdict, Failure> {
        let Some(rule) = self.rule else {
            return Ok(Verdict::Verified);
        };
        let weakened = Guided {
            weakening: Some(gallery::find(rule)?.weakening),
            focus: Property::guarantees().collect(),
            situations: Vec::new(),
            budget: self.budget + PATIENCE,
            ..self.guided(method)
        };

        let (found, covered) = weakened.search(&|_| ())?;
        Ok(match (found, covered.stopped_by) {
            (Some(_), _) => Verdict::Verified,
            (None, Some(_)) => Verdict::Incomplete,
            (None, None) => Verdict::Vacuous,
        })
    }
}

impl GivenBounds for Subject {
    fn applied_to(&self, drawn: &Bounds) -> Option<Bounds> {
        let drawn = drawn.clone();
        Some(match self {
            Subject::Anything | Subject::Damage | Subject::Progress | Subject::PairsOfFeatures => {
                drawn
            }
            Subject::ServerDefaults => Bounds {
                servers: drawn.servers.max(3),
                max_term: drawn.max_term.max(4),
                features: SHIPPED_FEATURES,
                restart_reads: None,
                max_ticks: 0,
                max_skew: 0,
                ..drawn
            },
            // Each new server takes two changes: it joins as a learner, and is promoted. One message brings it the log.
            Subject::Growth => Bounds {
                servers: 5,
                initial_voters: Some(3),
                max_config_changes: 4,
                only_adds: true,
                has_stable_leader: true,
                max_entries: 8,
                ..drawn
            },
        })
    }

    fn allows(&self, _: &Bounds) -> bool {
        true
    }
}
