//! Chooses the failures that are explained, and shrinks and repeats them.
//!
//! Each kind of failure is first classified: can it happen with the course's faults? Only then are the most relevant ones
//! chosen. The others are still named.

use std::sync::atomic::{AtomicU64, Ordering};

use raftlab_common::Failure;
use raftlab_scenario::Scenario;

use super::{FailedRun, Part, Results, Search, TestResults, shows_with_course_faults};
use crate::judge::{Outcome, Problem};
use crate::plan::Detail;
use crate::random::Extra;
use crate::record::{Entry, Record};
use crate::shrink::{self, GoesOn};
use crate::solution::Solution;
use crate::trace::{SETTLING, Trace};

/// Number of the course's tests whose failures are explained. One bug often fails many tests.
const TESTS_MAX: usize = 3;

/// Number of failures of our own runs that are explained, and of those among them that are shrunk.
const EXPLAINED_MAX: usize = 10;
const SHRUNK_MAX: usize = 3;

/// Virtual microseconds at the end of a failed test whose steps are shown. The tester waits 10 s before it complains.
const TEST_TAIL: u64 = 15_000_000;

/// Number of commands at the end of a failed test that are recorded in detail.
const DETAILED_COMMANDS: usize = 100;

/// The answer to the question whether a failure can happen in the course's tests.
#[derive(Clone, PartialEq, Eq)]
pub enum Relevance {
    /// The failure has happened with only the course's faults.
    CostsPoints,
    /// The failure has happened with extra faults, and there is no evidence that it needs them.
    Unknown,
    /// Its run needs these extra faults, and so many new runs without any have passed.
    OnlyWith { extras: Vec<Extra>, runs: u64 },
}

/// A failed run that stands for all of its kind.
pub struct Case {
    /// Name of the test or scenario.
    pub name: String,
    /// Seed of the failed run, before it was shrunk.
    pub seed: u64,
    pub problem: Problem,
    pub relevance: Relevance,
    /// The simplest scenario that is known to fail. The course's tests have none.
    scenario: Option<Scenario>,
    can_shrink: bool,
    /// Virtual microsecond at which the problem showed.
    time: u64,
}

/// A failure that was repeated, to explain it.
pub struct Finding {
    /// Name of the test or scenario.
    pub name: String,
    /// Seed of the failed run, before it was shrunk.
    pub seed: u64,
    /// The scenario that fails, with its own seed. The course's tests have none.
    pub scenario: Option<Scenario>,
    pub(crate) relevance: Relevance,
    pub(crate) problem: Problem,
    pub(crate) record: Record,
    pub(crate) trace: Trace,
}

/// A function that returns a simpler scenario with the same problem.
type Simplify = fn(&Solution, Scenario, &Problem, GoesOn) -> Scenario;

/// Returns one failure of each kind of problem in our own runs.
pub(super) fn one_of_each_kind(rows: &[TestResults]) -> Vec<(&TestResults, &FailedRun)> {
    // Runs without extra faults come first. Among those that are alike in that, random runs do, because they shrink best.
    let mut candidates = Vec::new();
    for row in rows.iter().rev().filter(|row| row.part != Part::Course) {
        candidates.extend(row.shortest_failures().into_iter().map(|run| (row, run)));
    }
    candidates.sort_by_key(|(row, run)| (run.has_extras, row.is_recheck));

    let mut kinds: Vec<(&TestResults, &FailedRun)> = Vec::new();
    for (row, run) in candidates {
        if !kinds
            .iter()
            .any(|(_, other)| other.problem.is_like(&run.problem))
        {
            kinds.push((row, run));
        }
    }
    kinds
}

impl Search<'_> {
    /// Adds each failed test, and each kind of failure in our own runs, to the results: explained, or at least named.
    pub(super) fn explain_all(&self, results: &mut Results) -> Result<(), Failure> {
        let rows = &results.rows;
        let mut of_tests = Vec::new();
        for row in rows.iter().filter(|row| row.part == Part::Course) {
            of_tests.extend(
                row.shortest_failures()
                    .first()
                    .map(|run| self.case(row, run, rows)),
            );
        }
        let of_own_runs = self.simplified_cases(rows);

        for (cases, explained_max) in [(of_tests, TESTS_MAX), (of_own_runs, EXPLAINED_MAX)] {
            for (position, case) in cases.into_iter().enumerate() {
                if position >= explained_max {
                    results.unexplained.push(case);
                    continue;
                }

                self.listener
                    .progress(&format!("repeating the failure of {}", case.name));
                match self.explain(&case) {
                    Ok(Some(finding)) => results.findings.push(finding),
                    Ok(None) => results.unrepeated.push((case.name, case.seed)),
                    Err(_) if self.solution.is_stopped() => results.unexplained.push(case),
                    Err(failure) => return Err(failure),
                }
            }
        }
        Ok(())
    }

    /// Returns a case for each kind of failure in our own runs, first those that can cost points.
    fn simplified_cases(&self, rows: &[TestResults]) -> Vec<Case> {
        let is_doubtful = |case: &Case| case.relevance != Relevance::CostsPoints;
        let kinds = one_of_each_kind(rows).into_iter();
        let mut cases: Vec<_> = kinds.map(|(row, run)| self.case(row, run, rows)).collect();

        let doubtful = cases.iter_mut().filter(|case| is_doubtful(case));
        for case in doubtful.take(EXPLAINED_MAX) {
            self.simplify(
                case,
                rows,
                "removing our faults from",
                shrink::without_extras,
            );
        }
        cases.sort_by_key(is_doubtful);

        let shrinkable = cases.iter_mut().filter(|case| case.can_shrink);
        for case in shrinkable.take(SHRUNK_MAX) {
            self.simplify(case, rows, "shrinking", shrink::shrink);
        }
        cases.sort_by_key(is_doubtful);
        cases
    }

    /// Returns the case for a failed run of `row`, which is one of all `rows`.
    fn case(&self, row: &TestResults, run: &FailedRun, rows: &[TestResults]) -> Case {
        let relevance = if shows_with_course_faults(rows, &run.problem) {
            Relevance::CostsPoints
        } else {
            Relevance::Unknown
        };
        Case {
            name: row.name.clone(),
            seed: run.seed,
            problem: run.problem.clone(),
            relevance,
            scenario: self.scenario(row, run.seed),
            can_shrink: self.can_shrink(row, &run.problem),
            time: run.time,
        }
    }

    /// Simplifies the scenario of a case, if that is allowed, and updates its relevance. The progress begins with `activity`.
    fn simplify(&self, case: &mut Case, rows: &[TestResults], activity: &str, simplify: Simplify) {
        let is_interrupted = || self.interrupted.load(Ordering::Relaxed);
        let Some(scenario) = case
            .scenario
            .take_if(|_| case.can_shrink && !is_interrupted())
        else {
            return;
        };

        let work = format!("{activity} seed {} of {}", case.seed, case.name);
        self.listener.note(&format!("{work}; Ctrl-C skips this"));
        let runs = AtomicU64::new(0);
        let goes_on = || {
            let count = runs.fetch_add(1, Ordering::Relaxed);
            self.listener.progress(&format!("{work} · {count} runs"));
            !is_interrupted()
        };
        let simpler = simplify(self.solution, scenario, &case.problem, &goes_on);

        // A run that has failed for another reason might have hidden this problem, so only those that passed are evidence.
        let recheck = rows.iter().find(|row| row.is_recheck);
        let runs = recheck.map_or(0, |row| row.passed);

        // One mistake can panic with several messages, for example if an index is too low in one run and too high in another.
        let mut failures = rows.iter().flat_map(|row| &row.failures);
        let may_be_known =
            failures.any(|run| !run.has_extras && run.problem.has_same_place(&case.problem));
        let was_sought_in_vain = runs > 0 && !may_be_known && !is_interrupted();

        let extras = Extra::all_in(&simpler);
        if extras.is_empty() {
            case.relevance = Relevance::CostsPoints;
        } else if case.relevance != Relevance::CostsPoints && was_sought_in_vain {
            case.relevance = Relevance::OnlyWith { extras, runs };
        }
        case.scenario = Some(simpler);
    }

    /// Repeats a failed run with a detailed record. Returns `None` if it passes now.
    fn explain(&self, case: &Case) -> Result<Option<Finding>, Failure> {
        let detailed_from = match case.scenario {
            Some(_) => 0,
            None => self.start_of_details(case)?,
        };
        let (record, outcome) = match &case.scenario {
            Some(scenario) => self.play(scenario, Detail::Trace)?,
            None => self.test(&case.name, case.seed, Some(detailed_from))?,
        };

        let Outcome::Failed(problem, length) = outcome else {
            return Ok(None);
        };
        let mut trace = Trace::new(&record, length, &problem);
        if case.scenario.is_none() {
            trace.keep_tail(detailed_from);
        }
        Ok(Some(Finding {
            name: case.name.clone(),
            seed: case.seed,
            scenario: case.scenario.clone(),
            relevance: case.relevance.clone(),
            problem,
            record,
            trace,
        }))
    }

    /// Returns the virtual microsecond from which a failed test is recorded in detail. For long logs, that is slow.
    fn start_of_details(&self, case: &Case) -> Result<u64, Failure> {
        let (outline, _) = self.test(&case.name, case.seed, Some(case.time + TEST_TAIL))?;
        let is_command = |(_, entry): &&(u64, Entry)| matches!(entry, Entry::Accepted { .. });
        let times: Vec<_> = outline
            .entries
            .iter()
            .filter(is_command)
            .map(|(time, _)| *time)
            .collect();
        if times.len() <= DETAILED_COMMANDS {
            return Ok(0);
        }

        let before_last_commands = times[times.len() - DETAILED_COMMANDS].saturating_sub(SETTLING);
        Ok(before_last_commands.max(case.time.saturating_sub(TEST_TAIL)))
    }
}
