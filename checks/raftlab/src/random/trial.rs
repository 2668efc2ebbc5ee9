//! Plays the scenario of one plan in the simulator, and shrinks a plan that fails.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raftlab_judge::clients::HistoryReport;
use raftlab_judge::journals::{self, Options, brief};
use raftlab_runner::judge::{Check, CheckResult, Replay, replay};
use raftlab_runner::record::{Samples, ServerFailure};
use raftlab_runner::{Journals, Record, Report, Run, Setup, Verdict, simulate};
use raftlab_scenario::plan::{LIVENESS, Plan};

use super::store::{self, Mismatch};
use crate::random::one_replica::FailedWalk;

/// Maximum number of runs in which smaller plans are tried.
const TRIES: usize = 300;

/// Maximum number of events of a failed walk that are shown.
const SHOWN_EVENTS_MAX: usize = 40;

/// Name of the property that a panic violates.
const NO_PANIC: &str = "no panic";

/// The first problem of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Name of the violated property, or of the check that failed.
    pub property: String,
    /// The problem, in one sentence.
    pub message: String,
    /// Further details, such as the place in the journals.
    pub details: Option<String>,
    /// `VIOLATED`, unless the run could not be judged.
    pub verdict: Verdict,
}

/// A plan that was played and judged.
#[derive(Debug, Default)]
pub struct Trial {
    /// The first problem, if there was one.
    pub problem: Option<Problem>,
    /// Virtual time that passed, in microseconds.
    pub passed_us: u64,
    /// Number of the clients' operations.
    pub operations: u64,
    /// Number of writes that the clients have seen acknowledged.
    pub writes: u64,
    /// Number of faults that took effect, by kind.
    pub faults: BTreeMap<String, u64>,
    /// Number of requests that servers handled, by their names in the API.
    pub requests: BTreeMap<&'static str, u64>,
    /// Rare moments that servers reached.
    pub moments: Vec<String>,
    /// Properties whose lines were played.
    pub properties: BTreeSet<&'static str>,
}

impl Trial {
    /// Plays a plan, which is a random scenario, in the simulator. Returns the run's first problem, and counts of what
    /// it has exercised. If `is_repeated`, plays the plan a second time to check that the record is the same.
    pub fn of(plan: &Plan, is_repeated: bool) -> Trial {
        let setup = Setup {
            samples: Samples::None,
            ..Setup::new(plan.scenario())
        };
        let run = match simulate(setup.clone()) {
            Ok(run) => run,
            // With valid flags, a simulation fails only if no leader is elected at its start.
            Err(failure) => return Trial::failed(violation(LIVENESS, failure.message)),
        };
        // `requests` counts what the servers have handled, by kind. The clients' operations are in `record.history`.
        // `moments` lists rare coincidences, such as a truncation while a snapshot is being written.
        let Run {
            record,
            journals,
            fired: mut faults,
            operations: requests,
            moments,
            ..
        } = run;

        // A server that ends by itself counts as one more kind of fault.
        let exits = record
            .changes
            .iter()
            .filter(|change| change.failure() == Some(ServerFailure::Ended));
        faults.insert("exit".into(), exits.count() as u64);

        // Each step of the plan tests a property. If the run stopped early, count only the steps that it completed and
        // the step at which it stopped.
        let mut tested = plan.properties();
        tested.truncate(record.steps.len() + usize::from(record.stopped.is_some()));
        let last_property = tested.last().unwrap_or(&LIVENESS);

        let is_deterministic =
            !is_repeated || simulate(setup).is_ok_and(|again| again.record == record);

        // Check the clients' history. `first_problem` consumes the result and the record, so copy what is needed later.
        let history = replay::history(&record, None);
        let writes = history.writes;
        let passed_us = record.end_us;
        let operations = record.history.len() as u64;
        let panic = record.panics.first().cloned();
        let mut problem = first_problem(record, &journals, history, last_property);
        if let Some(problem) = &mut problem
            && let Some(panic) = panic
            && problem.property == NO_PANIC
        {
            // The judge finds a panic by replaying the server, but only the recorded message says where it happened.
            problem.message = brief(&panic);
        }

        // A difference between the two runs is reported only if the first run had no problem of its own.
        if problem.is_none() && !is_deterministic {
            problem = Some(violation(
                "same seed, same run",
                "two runs of one scenario differ",
            ));
        }

        Trial {
            problem,
            passed_us,
            operations,
            writes,
            faults,
            requests,
            moments: moments.iter().map(ToString::to_string).collect(),
            properties: tested.into_iter().collect(),
        }
    }

    fn failed(problem: Problem) -> Trial {
        Trial {
            problem: Some(problem),
            ..Trial::default()
        }
    }
}

impl Problem {
    /// Returns the problem of a store that differs from its model.
    pub fn of_store(mismatch: Mismatch) -> Problem {
        Problem {
            details: Some(mismatch.details),
            ..violation(store::PROPERTY, mismatch.message)
        }
    }

    /// Returns the problem of a walk of one replica. Its details list the last events.
    pub(crate) fn of_walk(walk: FailedWalk) -> Problem {
        let mut lines = vec!["in a walk of one replica, without a cluster:".to_string()];
        let hidden = walk.events.len().saturating_sub(SHOWN_EVENTS_MAX);
        if hidden > 0 {
            lines.push("  …".into());
        }
        for (position, event) in walk.events.iter().enumerate().skip(hidden) {
            lines.push(format!("{:3} {}", position + 1, brief(&event.to_string())));
        }

        let property = match walk.check {
            Check::Panics => NO_PANIC.into(),
            check => check.to_string(),
        };
        Problem {
            details: Some(lines.join("\n")),
            ..violation(&property, walk.message)
        }
    }
}

fn violation(property: &str, message: impl Into<String>) -> Problem {
    Problem {
        property: property.into(),
        message: message.into(),
        details: None,
        verdict: Verdict::Violated,
    }
}

/// Judges a run, and returns its first problem. If a line of the scenario has failed, that counts as a violation of
/// `last_property`, the property that the last played step tests.
///
/// A vacuous check, one that had nothing to test, is no problem: in a single run, a random fault may come too late to
/// have an effect.
fn first_problem(
    record: Record,
    journals: &Journals,
    history: HistoryReport,
    last_property: &str,
) -> Option<Problem> {
    // A journal has all inputs of one server. Replaying the journals checks Raft's properties after every step.
    let options = Options {
        is_verdict_only: true,
        ..replay::options(&record)
    };
    let replayed = match journals {
        Journals::Inputs(inputs) => Some(journals::judge(inputs, &options)),
        Journals::None | Journals::Disks(_) => None,
    };

    // If the replay has findings, report only the first, because the later ones are its consequences.
    if let Some(replayed) = &replayed
        && let Some(finding) = replayed.findings.first()
    {
        let problem = violation(finding.property.unwrap_or("replay"), &finding.message);
        let details = finding
            .place()
            .map(|place| format!("in the journal of {place}"));
        return Some(Problem {
            verdict: replayed.verdict,
            details,
            ..problem
        });
    }

    // The replay has found nothing, so go on to the clients' history and the other checks of a report.
    let contradiction = history
        .evidence
        .as_ref()
        .map(|evidence| brief(&evidence.why));
    let replay = replayed.map_or_default(Replay::of);
    let report = Report::of(record, Some(replay), Some(history));

    let mut checks = report.verdict.checks.into_iter();
    let CheckResult {
        check,
        verdict,
        message,
    } = checks.find(|result| !result.is_good() && result.verdict != Verdict::Vacuous)?;

    // The first three checks have names that are no properties, so name the property that their failure violates.
    Some(match check {
        Check::Scenario => violation(last_property, message),
        Check::Panics => violation(NO_PANIC, message),
        Check::Processes => violation("a server fails only because of a fault", message),
        Check::Linearizability => Problem {
            property: check.to_string(),
            message,
            details: contradiction,
            verdict,
        },
        check => Problem {
            property: check.to_string(),
            message,
            details: None,
            verdict,
        },
    })
}

/// Makes a failing plan as short as possible, with as few faults as possible, while it still violates the
/// same property. Returns the smaller plan and its problem.
pub fn shrink(plan: Plan, problem: Problem) -> (Plan, Problem) {
    let mut shrinker = Shrinker {
        plan,
        problem,
        tries: 0,
    };
    // What the first round removes can make more of the plan unnecessary.
    for _ in 0..2 {
        shrinker.remove_extras();
        shrinker.shorten();
        shrinker.remove_faults();
    }
    (shrinker.plan, shrinker.problem)
}

/// The smallest failing plan so far, with its problem.
struct Shrinker {
    plan: Plan,
    problem: Problem,
    /// Number of smaller plans that were proposed.
    tries: usize,
}

impl Shrinker {
    /// Replaces the plan by a smaller one if that violates the same property. Returns whether it did.
    fn try_plan(&mut self, smaller: Plan) -> bool {
        self.tries += 1;
        if self.tries > TRIES {
            return false;
        }

        let is_repeated = false;
        match Trial::of(&smaller, is_repeated).problem {
            Some(problem) if problem.property == self.problem.property => {
                self.plan = smaller;
                self.problem = problem;
                true
            }
            _ => false,
        }
    }

    /// Tries the plan without each of its optional parts.
    fn remove_extras(&mut self) {
        self.try_plan(Plan {
            check: None,
            ..self.plan.clone()
        });
        self.try_plan(Plan {
            loss: None,
            ..self.plan.clone()
        });
        self.try_plan(Plan {
            requests: Vec::new(),
            ..self.plan.clone()
        });
    }

    /// Cuts off the end of the plan, first in large steps and then in smaller ones.
    fn shorten(&mut self) {
        for share in [0.5, 0.75, 0.9] {
            while let Some(shorter) = shortened(&self.plan, share) {
                if !self.try_plan(shorter) {
                    break;
                }
            }
        }
    }

    fn remove_faults(&mut self) {
        raftlab_common::shrink::shrink(self.plan.faults.clone(), |faults| {
            self.try_plan(Plan {
                faults: faults.to_vec(),
                ..self.plan.clone()
            })
        });
    }
}

/// Returns the plan with a share of its duration, unless that is too short for anything to happen.
fn shortened(plan: &Plan, share: f64) -> Option<Plan> {
    let millis = u64::try_from(plan.duration.mul_f64(share).as_millis()).ok()?;
    if millis < 100 {
        return None;
    }

    let mut shorter = plan.clone();
    shorter.duration = Duration::from_millis(millis);
    shorter.faults.retain(|(time, _)| *time < shorter.duration);
    Some(shorter)
}
