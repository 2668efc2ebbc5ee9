//! What clients would notice, after a broken internal invariant or liveness property: a broken guarantee, or else a stuck
//! cluster. See [`Plan::damage`](crate::plan::Plan::damage).

use std::path::PathBuf;

use raftlab_actors::{Bounds, Class, Violation};
use raftlab_suites::samples::Subject;
use serde::Serialize;

use super::evidence::Evidence;
use super::guided::{self, Sampled};
use super::note::{noun, quoted_name};
use crate::plan::Gravity;
use crate::run::{GuidedResult, Results};

/// The damage of a violation, or the search for it.
#[derive(Default, Serialize)]
pub(crate) struct Damage {
    ending: Outcome,
    /// Explanation of the verdict, in a few sentences.
    pub explanation: String,
    /// Name of the first violation, under that of its class.
    invariant: Option<&'static str>,
    liveness: Option<&'static str>,
    /// Name of the guarantee that breaks, if one does.
    pub guarantee: Option<&'static str>,
    stuck: Option<Stuck>,
    /// The execution that shows the damage.
    pub trace: Option<PathBuf>,
    bounds: Option<Bounds>,
    search: Option<Sampled>,
    unexercised: Vec<&'static str>,
    /// Command that searches further, if nothing was found.
    pub longer: Option<String>,
}

#[derive(Clone, Copy, Default, Serialize)]
#[serde(rename_all = "lowercase")]
enum Outcome {
    #[serde(rename = "guarantee broken")]
    GuaranteeBroken,
    #[serde(rename = "cluster stuck")]
    ClusterStuck,
    #[serde(rename = "none found")]
    NoneFound,
    Undecided,
    #[default]
    Skipped,
}

#[derive(Serialize)]
struct Stuck {
    property: &'static str,
    why: String,
    lasting: Option<String>,
}

impl Damage {
    /// Says what clients would notice, if the `results` have a violation, but none of a guarantee. `evidence` shows that
    /// violation, and `searched` is the outcome of the second search, if there was one.
    pub fn of(
        results: &Results,
        evidence: Option<&Evidence>,
        searched: Option<Damage>,
    ) -> Option<Damage> {
        let (class, name) = results
            .broken()
            .filter(|(class, _)| *class != Class::Guarantee)?;
        let mut damage = match evidence.filter(|evidence| evidence.ending.is_of_guarantee()) {
            // The execution that was shown breaks a guarantee itself.
            Some(evidence) => Damage::shown(evidence),
            None if class == Class::Progress && results.plan.is_of_our_core() => return None,
            None => {
                // The whole search reports anything else only after it has looked for a broken guarantee.
                let whole = results.sample_of(Subject::Damage);
                let of_whole = whole.map(|whole| Damage::not_found(whole, results));
                let skipped = Damage {
                    explanation: "The search for the damage was skipped".into(),
                    ..Damage::default()
                };
                let damage = searched.or(of_whole).unwrap_or(skipped);
                damage.after(results, &format!("the {} “{name}”", noun(class)))
            }
        };
        damage.invariant = (class == Class::Invariant).then_some(name);
        damage.liveness = (class == Class::Progress).then_some(name);
        Some(damage)
    }

    /// Returns the outcome of a second search with this `result` and its `evidence`, after the `first` results.
    pub fn searched(result: &GuidedResult, evidence: Option<&Evidence>, first: &Results) -> Damage {
        let Some((found, evidence)) = result.found.as_ref().zip(evidence) else {
            return Damage::not_found(result, first);
        };

        let mut damage = Damage {
            bounds: Some(found.bounds.clone()),
            search: Some(Sampled::of(&result.covered, result.seed())),
            ..Damage::shown(evidence)
        };
        if damage.guarantee.is_none() {
            damage.explanation = format!("{}. {}", found.violation.why, no_guarantee(result).1);
        }
        if found.violation.property.is_liveness() {
            damage.note_stuck(&found.violation);
        }
        damage
    }

    fn shown(Evidence { ending, path, .. }: &Evidence) -> Damage {
        let name = ending.property.name;
        Damage {
            ending: Outcome::GuaranteeBroken,
            explanation: format!("{} is violated: {}", quoted_name(name), ending.why),
            guarantee: ending.is_of_guarantee().then_some(name),
            trace: Some(path.clone()),
            ..Damage::default()
        }
    }

    fn not_found(result: &GuidedResult, first: &Results) -> Damage {
        let covered = &result.covered;
        let (ending, mut explanation) = no_guarantee(result);
        if first.gravity() != Gravity::Stuck && covered.stopped_by.is_none() {
            explanation += ", and no cluster gets stuck";
        }
        Damage {
            ending,
            explanation,
            search: Some(Sampled::of(covered, result.seed())),
            unexercised: guided::unexercised(result),
            longer: Some(first.plan.longer_for_damage(covered.elapsed).to_string()),
            ..Damage::default()
        }
    }

    /// Completes the outcome of a second search with the first `results`, in which this is `broken`.
    ///
    /// Damage in an execution of its own stands alone: nothing has shown that the first violation is its cause.
    fn after(mut self, results: &Results, broken: &str) -> Damage {
        let violation = results.violation();
        let stuck = violation.filter(|found| found.property.is_about_stuck_cluster());
        let found = &self.explanation;
        self.explanation = match (stuck, &self.trace) {
            (Some(Violation { why, .. }), Some(_)) => {
                format!("{found}. In another execution, {why}")
            }
            (Some(Violation { why, .. }), None) => format!("{why}. {found}"),
            (None, Some(_)) => found.clone(),
            (None, None) => format!("{broken} is broken. {found}"),
        };
        if let Some(stuck) = stuck {
            self.note_stuck(stuck);
        }
        self
    }

    fn note_stuck(&mut self, stuck: &Violation) {
        self.stuck = Some(Stuck {
            property: stuck.property.name,
            why: stuck.why.clone(),
            lasting: stuck
                .property
                .drawn_faults()
                .map(|faults| faults.to_string()),
        });
        if self.guarantee.is_none() {
            self.ending = Outcome::ClusterStuck;
        }
    }
}

/// Returns the outcome of a search whose `result` has no broken guarantee, and a sentence about it.
fn no_guarantee(result: &GuidedResult) -> (Outcome, String) {
    match guided::undecided(&result.covered) {
        Some(why) => (
            Outcome::Undecided,
            format!("Whether a guarantee fails is undecided: {why}"),
        ),
        None => (
            Outcome::NoneFound,
            "No guarantee fails in this sample".into(),
        ),
    }
}

/// Says why a second search follows a violation of this `gravity`.
pub(crate) fn announcement(gravity: Gravity) -> String {
    let either =
        "the damage, which clients would notice: a broken guarantee, or else a stuck cluster";
    let (reason, aim) = match gravity {
        Gravity::Stuck => (
            "A stuck cluster may hide worse damage",
            "a broken guarantee",
        ),
        Gravity::Delay => ("This may only cost time", either),
        _ => (
            "An internal invariant only describes how our Raft works",
            either,
        ),
    };
    format!("{reason}. Now searching other executions for {aim}. Ctrl-C keeps the results so far.")
}
